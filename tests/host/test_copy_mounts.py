"""`docker cp` with a stopped container whose files come from plugins, images, devices and other containers."""

import concurrent.futures
import json
import os
import stat as modes
from pathlib import Path

import needs
import pytest
from copylib import archive, begin_put, file, get, put, read, stat
from enginelib import IMAGE, kill
from pluginlib import SOCKETS, Plugin, plugin_root
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow]
OK = (200, "")


def create(daemon, name, command=("cat", "/v/f"), **host_config):
    daemon.client().api.create_container(IMAGE, command, name=name, host_config={"NetworkMode": "none", **host_config})


def wait_released(daemon):
    wait_for("nothing is left mounted", lambda: not list(daemon.root.glob("exec/containers/*"))
             and f"{daemon.root}/data/volumes" not in Path("/proc/mounts").read_text(), show=daemon.log.read_text)


def image_mounts():
    return [{"Type": "image", "Source": IMAGE, "Target": "/all"},
            {"Type": "image", "Source": IMAGE, "Target": "/part", "ImageOptions": {"Subpath": "etc"}}]


@pytest.fixture
def plugin(daemon, name, tmp_path):
    """The plugin "fake", and the container `name` with one of its volumes at /v."""
    made = Plugin(plugin_root(daemon.root / "exec") / SOCKETS / "fake.sock", tmp_path / "data").start()
    try:
        create(daemon, name, Binds=[f"{name}:/v"], VolumeDriver="fake")
        yield made
        wait_for("the volume is unmounted", lambda: not made.mounts, show=daemon.log.read_text)
        wait_released(daemon)
        daemon.docker("rm", name)
        daemon.docker("volume", "rm", name)
    finally:
        made.stop()


def test_a_plugins_volume_is_mounted_once_for_each_copy(daemon, name, plugin):
    assert put(daemon, name, "/v", archive(file("f"))) == OK
    assert (plugin.path(name) / "f").read_text() == "text"
    for _ in range(6):
        assert read(daemon, name, "/v/f") == b"text" and len(plugin.mounts) <= 1
    assert daemon.docker("start", "-a", name) == "text"


def test_a_plugin_that_fails_fails_the_copy(daemon, name, plugin):
    plugin.faults["Mount"] = "the disk is on fire"
    status, text = put(daemon, name, "/v", archive(file("f")))
    assert status >= 500 and "the disk is on fire" in text
    plugin.heal()
    assert put(daemon, name, "/v", archive(file("f"))) == OK


@pytest.mark.parametrize("during", ["Mount", "upload"])
def test_a_killed_daemon_unmounts_the_plugins_volume_afterwards(daemon, name, plugin, during):
    if during == "upload":
        with begin_put(daemon, name, "/v", archive(file("f")), 513):
            kill(daemon)
    else:
        calls = len(plugin.called("Mount"))
        plugin.hang("Mount")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(stat, daemon, name, "/v")
            wait_for("the plugin is called", lambda: len(plugin.called("Mount")) > calls)
            kill(daemon)
        plugin.heal()
    wait_for("the volume is mounted", lambda: plugin.mounts)
    daemon.start()


def test_image_mounts_are_visible_and_read_only(daemon, name):
    create(daemon, name, ("true",), Mounts=image_mounts())
    passwd = read(daemon, name, "/etc/passwd")
    for _ in range(6):
        assert read(daemon, name, "/all/etc/passwd") == read(daemon, name, "/part/passwd") == passwd
    assert put(daemon, name, "/all", archive(file("f")))[0] == 403
    with concurrent.futures.ThreadPoolExecutor() as pool:
        runs = pool.submit(lambda: [daemon.docker("start", "-a", name) for _ in range(3)])
        while not runs.done():
            assert read(daemon, name, "/part/passwd") == passwd
        runs.result()
    wait_released(daemon)


def test_volumes_with_options_are_inherited(daemon, name, tmp_path):
    daemon.docker("volume", "create", "-o", "type=none", "-o", "o=bind", "-o", f"device={tmp_path}", name)
    create(daemon, f"{name}-donor", Binds=[f"{name}:/v"])
    create(daemon, name, VolumesFrom=[f"{name}-donor"])
    create(daemon, f"{name}-reader", VolumesFrom=[f"{name}:ro"])
    daemon.docker("rm", f"{name}-donor")
    assert put(daemon, name, "/v", archive(file("f"))) == OK
    assert (tmp_path / "f").read_bytes() == read(daemon, f"{name}-reader", "/v/f") == b"text"
    assert put(daemon, f"{name}-reader", "/v", archive(file("f")))[0] == 403
    wait_released(daemon)


def test_namespaces_of_a_removed_container_are_not_needed(daemon, name):
    donor = daemon.docker("run", "-d", "--network", "none", "--ipc", "shareable", IMAGE, "sleep", "1000")
    joined = dict.fromkeys(("NetworkMode", "PidMode", "IpcMode", "UTSMode"), f"container:{donor}")
    create(daemon, name, ("true",), **joined)
    daemon.docker("start", "-a", name)
    daemon.docker("rm", "-f", donor)
    assert put(daemon, name, "/tmp", archive(file("f"))) == OK
    assert {"/tmp/f", "/.dockerenv", "/etc/mtab"} <= set(get(daemon, name, "/"))
    assert daemon.docker("diff", name).splitlines() == ["C /tmp", "A /tmp/f"]


def test_the_hosts_shared_memory_is_not_mounted(daemon, name):
    create(daemon, name, IpcMode="host")
    assert stat(daemon, name, "/dev/shm") == 404


def test_devices_and_runtimes_that_are_gone_are_not_needed(daemon, name, tmp_path):
    (tmp_path / "thing.json").write_text(json.dumps({"cdiVersion": "0.7.0", "kind": "test.org/thing", "devices": [
        {"name": "one", "containerEdits": {"deviceNodes": [{"path": "/dev/thing", "hostPath": "/dev/zero"}]}}]}))
    os.mknod(tmp_path / "disk", modes.S_IFBLK, os.makedev(7, 0))
    settings = daemon.root / "daemon.json"
    settings.write_text(json.dumps({"cdi-spec-dirs": [str(tmp_path)], "runtimes": {"other": {"path": "/bin/true"}}}))
    daemon.stop()
    daemon.start()
    wanted = {"DeviceRequests": [{"Driver": "cdi", "DeviceIDs": ["test.org/thing=one"]}], "Runtime": "other",
              "BlkioDeviceReadBps": [{"Path": str(tmp_path / "disk"), "Rate": 1 << 20}]}
    for key, value in wanted.items():
        create(daemon, name + key, **{key: value})
    (tmp_path / "disk").unlink()
    settings.write_text("{}")
    daemon.stop()
    daemon.start()
    assert {key: put(daemon, name + key, "/tmp", archive(file("f"))) for key in wanted} == dict.fromkeys(wanted, OK)
