"""A user's mount replaces the default mounts below it, and nothing is created in its source."""

import os
import stat

import needs
import pytest
from enginelib import IMAGE
from usernslib import AUTO, SUPPORTED

pytestmark = needs.ENGINE
slow = pytest.mark.slow

RUN = "run", "--rm", "--network=none"
MOUNT_POINTS = "cut", "-d ", "-f5", "/proc/self/mountinfo"


@pytest.fixture
def dev(tmp_path):
    """Stands in for the host's /dev."""
    for directory in "shm", "pts":
        (tmp_path / directory).mkdir()
        (tmp_path / directory / "7").write_text("the host's\n")
    os.mknod(tmp_path / "null", stat.S_IFCHR | 0o666, os.makedev(1, 3))
    before = sorted(tmp_path.rglob("*"))
    yield tmp_path
    assert sorted(tmp_path.rglob("*")) == before


@pytest.mark.parametrize("mode, flag", [("ro", "--shm-size=1m"), ("rw", "--privileged"), ("rw", "--tty"),
                                        ("rw", "--device=/dev/zero:/dev/other")])
def test_a_bind_on_dev_shows_its_source_and_changes_nothing(daemon, dev, mode, flag):
    output = daemon.docker(*RUN, flag, "-v", f"{dev}:/dev:{mode}", IMAGE, "cat", "/dev/shm/7", "/dev/pts/7")
    assert output.splitlines() == ["the host's"] * 2


def test_a_bind_on_sys_shows_its_own_cgroup_directory(daemon, tmp_path):
    (tmp_path / "fs/cgroup/mine").mkdir(parents=True)
    assert daemon.docker(*RUN, "-v", f"{tmp_path}:/sys:ro", IMAGE, "ls", "/sys/fs/cgroup") == "mine"


@slow
@pytest.mark.parametrize("flag", ["--user=0", "--user=1000", pytest.param(AUTO, marks=SUPPORTED)])
def test_terminals_work_with_the_hosts_dev(daemon, name, flag):
    daemon.docker("run", "-dt", "--name", name, "--network=none", flag, "-v", "/dev:/dev:ro", IMAGE, "sleep", "600")
    assert daemon.docker("exec", "-t", name, "tty").startswith("/dev/pts/")


@slow
@pytest.mark.peers
@pytest.mark.parametrize("flags", [
    "-v {}:/dev", "-v {}:/dev --ipc=host", "-v {}:/dev --ipc=shareable", "-v {}:/dev --ipc=none",
    "-v {}:/dev --tmpfs /dev/shm", "-v {}:/devices", "-v {}:/dev/shm", "--tmpfs /dev:dev"])
def test_the_mounts_below_dev_are_those_of_dockerd(daemon, dockerd, dev, flags):
    def mounts(engine):
        points = engine.docker(*RUN, *flags.format(dev).split(), IMAGE, *MOUNT_POINTS).split()
        return {point for point in points if point.startswith("/dev")}

    assert mounts(daemon) == mounts(dockerd)
