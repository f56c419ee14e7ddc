"""
What the daemon has acknowledged survives power loss, and nothing is left half there. A sync for one object often
saves others too, so the power is cut directly after each operation under test.
"""

import contextlib
import hashlib
import io
import os
import subprocess
import tarfile

import imagelib
import needs
import powerloss
import pytest
from disklib import kill_everything, own_daemon
from enginelib import BUILD, IMAGE, state
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.slow, powerloss.LOSSES]

SLEEP = [IMAGE, "sleep", "1000"]


@pytest.fixture
def host(tmp_path, keep_metadata):
    """A daemon with the methods lose_power() and disk.sync()."""
    with contextlib.closing(powerloss.Disk(tmp_path / "data", tmp_path / "disk.img")) as disk, \
            own_daemon(tmp_path) as daemon:
        def lose_power():
            disk.cut(keep_metadata)
            kill_everything(daemon)
            disk.power_on()
            daemon.start()

        daemon.disk, daemon.lose_power = disk, lose_power
        yield daemon
        assert "has no record" not in daemon.log.read_text()


def entries(host, directory):
    return sorted(os.listdir(host.root / "data" / directory))


def names(host, *command):
    return host.docker(*command, "--format", "{{.Names}}" if command[0] == "ps" else "{{.Name}}").split()


def test_the_disk_really_loses_unsynced_data(host):
    file = host.root / "data/unsynced"
    file.write_text("text")
    host.lose_power()
    assert not file.exists() or file.read_text() == ""


def test_volume_imports(host):
    for text in "created", "replaced":
        (host.root / "file").write_text(text)
        subprocess.run([BUILD / "bin/shoal", "-H", f"unix://{host.sock}", "volume", "import", "--replace", "kept"],
                       input=subprocess.check_output(["tar", "-cC", host.root, "file"]), check=True, timeout=60)
        host.lose_power()
        assert (host.root / "data/volumes/kept/_data/file").read_text() == text


def test_images(host):
    data, api = os.urandom(100_000), host.client().api
    list(api.load_image(imagelib.image("new:1", data)))
    host.lose_power()
    host.docker("tag", "new:1", "new:2")
    host.lose_power()
    assert any(data in blob for blob in imagelib.files(imagelib.saved(host, "new:2")).values())
    host.docker("rmi", "new:1", "new:2")
    host.lose_power()
    assert host.docker("images", "--format", "{{.Repository}}:{{.Tag}}") == IMAGE
    assert entries(host, "layers") == ["0", "1"]


def test_a_committed_image_and_a_volume_filled_from_it(host):
    host.docker("run", "--name", "source", IMAGE, "sh", "-c", "mkdir /seed; echo content >/seed/file")
    host.docker("commit", "source", "seeded:1")
    host.lose_power()
    host.docker("create", "-v", "filled:/seed", "seeded:1")
    host.lose_power()
    assert host.docker("run", "--rm", "-v", "filled:/v", "seeded:1", "cat", "/seed/file", "/v/file") == \
        "content\ncontent"


def test_a_failed_load_leaves_no_layers(host):
    """The first layer is unpacked and recorded before the second turns out to be damaged."""
    good = io.BytesIO()
    with tarfile.open(fileobj=good, mode="w") as tar:
        imagelib.member(tar, "file", b"content")
    diff_ids = f'["sha256:{hashlib.sha256(good.getvalue()).hexdigest()}", "sha256:{"0" * 64}"]'
    with tarfile.open(host.root / "bad.tar", "w") as tar:
        imagelib.member(tar, "l.tar", good.getvalue())
        imagelib.member(tar, "c.json", ('{"architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", '
                                        f'"diff_ids": {diff_ids}}}}}').encode())
        imagelib.member(tar, "manifest.json", b'[{"Config": "c.json", "Layers": ["l.tar", "l.tar"]}]')
    assert host.run("load", "-i", host.root / "bad.tar").returncode != 0
    host.lose_power()
    assert entries(host, "layers") == ["0", "1"]


def test_volumes(host):
    host.docker("volume", "create", "--label", "a=b", "kept")
    host.lose_power()
    assert host.docker("volume", "inspect", "-f", "{{.Labels.a}}", "kept") == "b"
    host.docker("run", "--rm", "-v", "kept:/v", IMAGE, "touch", "/v/file")
    host.disk.sync()
    host.docker("volume", "rm", "kept")
    host.lose_power()
    assert names(host, "volume", "ls") == []
    wait_for("the volume's files are deleted", lambda: entries(host, "volumes") == [])


def test_networks(host):
    created = host.docker("network", "create", "kept")
    host.lose_power()
    assert host.docker("network", "inspect", "-f", "{{.Id}}", "kept") == created
    host.docker("run", "--rm", "--network", "kept", IMAGE, "true")
    host.docker("network", "rm", "kept")
    host.lose_power()
    assert "kept" not in names(host, "network", "ls")


def test_a_container_from_creation_to_removal(host):
    host.docker("create", "--name", "first", "-v", "/anonymous", *SLEEP)
    host.lose_power()
    assert host.run("rmi", IMAGE).returncode != 0
    host.docker("rename", "first", "pet")
    host.lose_power()
    host.docker("update", "--restart", "unless-stopped", "pet")
    host.lose_power()
    for end in ("stop", "-t", "0"), ("kill",):
        host.docker("start", "pet")
        host.lose_power()
        wait_for("the restart policy starts it", lambda: state(host, "pet")["Status"] == "running")
        assert "localhost" in host.docker("exec", "pet", "cat", "/etc/hosts")
        host.docker(*end, "pet")
        host.lose_power()
        assert (state(host, "pet")["Status"], state(host, "pet")["ExitCode"]) == ("exited", 137)
    host.docker("rm", "-v", "pet")
    host.lose_power()
    wait_for("the container is gone", lambda: names(host, "ps", "-a") == [])
    assert entries(host, "containers") == entries(host, "volumes") == []
    host.docker("rmi", IMAGE)


def test_containers_with_rm_leave_nothing_behind(host):
    for _ in range(3):
        host.docker("run", "-d", "--rm", *SLEEP)
    host.lose_power()
    wait_for("the containers are gone", lambda: names(host, "ps", "-a") == entries(host, "containers") == [])
    host.docker("rmi", IMAGE)
