"""
A container that uses the spares (agent/container/container_spares.h) is like any other, and unused spares leave nothing
behind. The timer keeps the spares from expiring.
"""

import contextlib
import ctypes
import os
import re
import select
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import needs
import pytest
from disklib import own_daemon
from enginelib import IMAGE, kill, state
from usernslib import AUTO, SUPPORTED
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.timers("spares=1h")]

DESCRIBE = ("cat /sys/class/net/*/flags /sys/class/net/*/mtu; ip route | grep default; ls /proc/self/fd; "
            "grep -E '^(Sig[BI]|Cap|Seccomp)' /proc/self/status; ulimit -n; cd /proc/sys/net; "
            "grep . ipv4/ping_group_range ipv4/ip_unprivileged_port_start ipv4/conf/*/arp_ignore "
            "ipv6/conf/*/disable_ipv6; true")
FORKS = 32  # LIMIT_SPARE_FORKS
IN_DELETE_SELF = 0x400
# Older kernels take an overlay's layers only in mount(2), which needs a copy of the host's mounts.
BY_LAYERS = pytest.mark.skipif([int(n) for n in re.findall(r"\d+", os.uname().release)[:2]] < [6, 7],
                               reason="needs Linux 6.7")


def netns_of(pid):
    return os.readlink(f"/proc/{pid}/ns/net")


def spare_shims(daemon):
    found, host = [], netns_of(daemon.host.pid)
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (process / "comm").read_text() == "shoal-spare\n" and netns_of(process.name) == host:
                found.append(int(process.name))
    return found


def open_namespaces(daemon):
    found = set()
    for fd in Path(f"/proc/{daemon.process.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            found.add(os.readlink(fd))
    return {link for link in found if link.startswith("net:")} - {netns_of(daemon.host.pid)}


def parent_of(pid):
    return int(re.search(r"^PPid:\t(\d+)", Path(f"/proc/{pid}/status").read_text(), re.M)[1])


def mounts_of(pid):
    """Returns the lines of mountinfo, with the parent's mount point and without the numbers that vary."""
    rows = [line.split() for line in Path(f"/proc/{pid}/mountinfo").read_text().splitlines()]
    points = {row[0]: row[4] for row in rows}
    return sorted(" ".join([points.get(row[1], "-"), *row[3:]]) for row in rows)


def isolation_of(pid):
    """Describes a container from the outside."""
    process = Path(f"/proc/{pid}")
    # setns() leads to the root of the namespace, which is where an escape from a chroot would lead.
    root = subprocess.check_output(["nsenter", f"--target={pid}", "--mount", "/bin/ls", "/"], text=True)
    return {"mounts": mounts_of(pid), "root": root,
            "namespaces of the host": sorted(link.name for link in (process / "ns").iterdir()
                                             if os.readlink(link) == os.readlink(f"/proc/self/ns/{link.name}")),
            "status": re.findall(r"^(?:Cap|Seccomp|NoNewPrivs|Sig[BI]|Uid|Gid|Groups|Umask).*",
                                 (process / "status").read_text(), re.M),
            "descriptors": sorted(os.listdir(process / "fd")),
            **{name: (process / name).read_text() for name in ("cgroup", "limits", "oom_score_adj", "uid_map")}}


@contextlib.contextmanager
def tmpfs(path):
    path.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", path], check=True)
    try:
        yield path
    finally:
        subprocess.run(["umount", "--lazy", path], check=True)


def prepare(daemon):
    """Returns the PID of the spare shim and the name of the spare namespace. No container may be running."""
    for _ in range(0 if spare_shims(daemon) else 2):
        daemon.docker("run", "--rm", "--network", "none", IMAGE, "true")
    shim, = wait_for("a spare shim", lambda: spare_shims(daemon))
    netns, = wait_for("a spare namespace", lambda: len(found := open_namespaces(daemon)) == 1 and found)
    return shim, netns


def assert_same_isolation(daemon, name):
    """Starts the container without spares and with them."""
    def describe():
        daemon.docker("start", name)
        pid = state(daemon, name)["Pid"]
        found = isolation_of(pid), parent_of(parent_of(pid))
        daemon.docker("kill", name)
        return found

    describe()  # An overlay shows other options when it is mounted for the first time.
    daemon.stop()
    daemon.start()
    without, _ = describe()
    assert not spare_shims(daemon)
    spare, _ = prepare(daemon)
    found, grandparent = describe()
    assert grandparent == spare
    for key, value in without.items():
        assert found[key] == value, key


def test_a_container_takes_the_spares(daemon, name):
    spare, netns = prepare(daemon)
    container = daemon.docker("run", "-d", "--name", name, IMAGE, "sleep", "600")
    pid = state(daemon, name)["Pid"]
    shim = parent_of(pid)
    assert netns_of(pid) == netns
    assert parent_of(shim) == spare
    assert os.getsid(shim) == shim
    assert Path(f"/proc/{shim}/comm").read_text() == "shoal-shim\n"
    assert container in Path(f"/proc/{shim}/cmdline").read_text()

    kill(daemon)
    wait_for("the spare has exited", lambda: not spare_shims(daemon))
    daemon.start()
    daemon.docker("exec", name, "sh", "-c", "ping -c1 $(ip route | awk '/default/ {print $3}')")


@pytest.mark.slow
@pytest.mark.parametrize("options", ["", "--network none", "--network host", pytest.param(AUTO, marks=SUPPORTED),
                                     "--sysctl net.ipv4.conf.default.arp_ignore=2"])
def test_spares_do_not_change_the_container(daemon, options):
    def describe():
        return daemon.docker("run", "--rm", *options.split(), IMAGE, "sh", "-c", DESCRIBE)

    daemon.stop()
    daemon.start()
    without = describe()
    assert not spare_shims(daemon), "a single start prepares nothing"
    prepare(daemon)
    assert describe() == without


@pytest.mark.parametrize("options", ["", *(pytest.param(options, marks=pytest.mark.slow) for options in [
    "--privileged", "--read-only --user nobody --tmpfs /tmp --security-opt no-new-privileges", "--tty --init",
    "--pid host --ipc host --network host", "--cgroupns host", "--tty --tmpfs /dev", "--cpuset-cpus 0 --memory 64m",
    "-v {0}/file:/file:ro", "-v {0}/file:/file:rshared", "-v {0}:/shared:rslave"]),
    pytest.param(AUTO, marks=[SUPPORTED, pytest.mark.slow])])
def test_spares_do_not_change_the_isolation(daemon, name, tmp_path, options):
    with tmpfs(tmp_path / "source") as source:
        subprocess.run(["mount", "--make-shared", source], check=True)
        (source / "file").touch()
        daemon.docker("create", "--name", name, *options.format(source).split(), IMAGE, "sleep", "600")
        assert_same_isolation(daemon, name)


@pytest.mark.slow
@pytest.mark.skipif(not Path("/sys/fs/cgroup/unified/cgroup.procs").exists(), reason="needs a hybrid cgroup layout")
def test_spares_do_not_change_the_isolation_with_cgroup_v2(tmp_path):
    with own_daemon(tmp_path) as daemon:
        daemon.stop()
        daemon.wrapper = ["unshare", "--mount", "sh", "-c",
                          'mount --bind /sys/fs/cgroup/unified /sys/fs/cgroup && exec "$@"', "sh"]
        daemon.start()
        daemon.docker("create", "--name", "subject", IMAGE, "sleep", "600")
        assert_same_isolation(daemon, "subject")


@pytest.mark.slow
@BY_LAYERS
@pytest.mark.parametrize("options, call", [("", "chroot"), ("-v /usr:/host:ro", "pivot_root")])
def test_a_container_without_directories_of_the_host_gets_no_copy_of_its_mounts(daemon, tmp_path, options, call):
    command = ["strace", "-f", "-o", tmp_path / "trace", "-e", "trace=chroot,pivot_root", "-e", "signal=none",
               "-p", str(prepare(daemon)[0])]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as strace:
        try:
            assert "attached" in strace.stderr.readline()
            daemon.docker("run", "--rm", *options.split(), IMAGE, "true")
        finally:
            strace.kill()
    assert re.findall(r"^\d+ +(\w+)\(", (tmp_path / "trace").read_text(), re.M) == [call]


@pytest.mark.slow
def test_the_spare_keeps_no_file_system_in_use(tmp_path):
    """The daemon has a mount namespace of its own, so that no other test can copy the mount."""
    libc, early = ctypes.CDLL(None), tmp_path / "early"
    early.mkdir()
    with own_daemon(tmp_path) as daemon, open(libc.inotify_init1(os.O_CLOEXEC), "rb", buffering=0) as events:
        daemon.stop()
        daemon.wrapper = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs tmpfs "$0" && exec "$@"', early]
        daemon.start()
        spare, _ = prepare(daemon)
        pid = daemon.process.pid
        assert libc.inotify_add_watch(events.fileno(), f"/proc/{pid}/root{early}".encode(), IN_DELETE_SELF) >= 0
        subprocess.run(["nsenter", f"--target={pid}", "--mount", "umount", early], check=True)
        # The kernel sends IN_UNMOUNT when the last copy of the mount is gone.
        wait_for("the file system is released", lambda: select.select([events], [], [], 0)[0])
        assert spare_shims(daemon) == [spare]


@pytest.mark.slow
@pytest.mark.parametrize("propagation", ["private", "unbindable"])
def test_a_container_sees_a_mount_that_is_newer_than_the_spare(daemon, tmp_path, propagation):
    def read():
        result = daemon.run("run", "--rm", "-v", f"{late}/file:/file", IMAGE, "cat", "/file")
        return result.returncode, result.stdout

    prepare(daemon)
    with tmpfs(tmp_path / "late") as late:
        subprocess.run(["mount", f"--make-{propagation}", late], check=True)
        (late / "file").write_text("late")
        with_spare = read()
        daemon.stop()
        daemon.start()
        assert with_spare == read()
        assert with_spare == (0, "late") or propagation == "unbindable"


@pytest.mark.slow
def test_the_spare_replaces_itself_at_its_limit_of_forks(daemon):
    api, stacks = daemon.client().api, []
    daemon.stop()
    daemon.start()
    prepare(daemon)
    for _ in range(2 * FORKS):
        container = api.create_container(IMAGE, ["sleep", "600"], host_config={"NetworkMode": "none"})
        api.start(container)
        shim = parent_of(api.inspect_container(container)["State"]["Pid"])
        stacks.append(re.search(r"-(\w+) .*\[stack\]", Path(f"/proc/{shim}/maps").read_text())[1])
        api.remove_container(container, force=True)
    assert max(map(stacks.count, stacks)) == FORKS, "the shims of one spare share their address space layout"


@pytest.mark.slow
def test_a_shim_with_a_relay_is_not_forked_from_the_spare(daemon, name):
    spare = prepare(daemon)[0]
    daemon.docker("run", "-d", "--name", name, "--label=shoal.publish.proxy=80", "-p", "80", IMAGE, "sleep", "600")
    assert parent_of(parent_of(state(daemon, name)["Pid"])) != spare


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_start_succeeds_after_the_spare_has_died(daemon, number):
    os.kill(prepare(daemon)[0], number)
    wait_for("the spare has exited", lambda: not spare_shims(daemon))
    assert daemon.docker("run", "--rm", IMAGE, "echo", "started") == "started"
    wait_for("the next spare", lambda: spare_shims(daemon))


@pytest.mark.slow
def test_a_start_succeeds_if_the_spare_dies_with_its_assignment(daemon):
    spare = prepare(daemon)[0]
    os.kill(spare, signal.SIGSTOP)
    with ThreadPoolExecutor() as pool:
        try:
            run = pool.submit(daemon.docker, "run", "--rm", IMAGE, "echo", "started")
            wait_for("the assignment", lambda: any(int(count) for fd in Path(f"/proc/{spare}/fdinfo").iterdir()
                                                   for count in re.findall(r"scm_fds: (\d+)", fd.read_text())))
        finally:
            os.kill(spare, signal.SIGKILL)
        assert run.result() == "started"


@pytest.mark.slow
def test_a_failed_start_removes_its_devices(daemon, name):
    prepare(daemon)
    assert "missing" in daemon.run("run", "--name", name, "--user", "missing", IMAGE, "true").stderr
    links = ["nsenter", f"--net=/proc/{daemon.host.pid}/ns/net", "ip", "link", "show", "type", "veth"]
    wait_for("no veth is left", lambda: not subprocess.check_output(links))


@pytest.mark.slow
@pytest.mark.parametrize("directory", ["short", "long" * 50], ids=["short", "above_SHIM_SPARE_DIR_MAX"])
def test_spares_expire_by_default(tmp_path, monkeypatch, directory):
    def run_leaves_spare():
        daemon.docker("run", "--rm", IMAGE, "true")
        return spare_shims(daemon)

    monkeypatch.delenv("SHOAL_TEST_TIMERS")
    with own_daemon(tmp_path) as daemon:
        daemon.stop()
        daemon.flags = [*daemon.flags, "--exec-root", tmp_path / directory]
        daemon.start()
        wait_for("a spare", run_leaves_spare)
        run_leaves_spare()
        wait_for("the spares have expired", lambda: not spare_shims(daemon) and not open_namespaces(daemon))
