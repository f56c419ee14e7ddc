"""A container or task has ended only when its volumes are released, or a bounded wait has expired and is reported."""

import os
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import needs
import pytest
from enginelib import IMAGE, docker_sdk, kill, state
from pluginlib import SOCKETS, Plugin, plugin_root
from servicelib import tasks
from waiting import assert_stays, wait_for

pytestmark = needs.ENGINE

HOLD_S = 0.4  # for which an Unmount hangs; the first restart delay is 0.1 s


@pytest.fixture
def api(daemon):
    return daemon.client().api


@pytest.fixture
def plugin(daemon, api, tmp_path):
    made = Plugin(plugin_root(daemon.root / "exec") / SOCKETS / "fake.sock", tmp_path / "data").start()
    yield made
    made.heal()
    for container in api.containers(all=True):
        daemon.run("rm", "-f", container["Id"])
    wait_for("no mounts", lambda: not made.mounts, show=daemon.log.read_text)
    daemon.run("volume", "rm", "data")
    made.stop()


@pytest.fixture
def impatient(daemon, monkeypatch):
    """Shortens LIMIT_VOLUME_RELEASE_MS, and with it LIMIT_VOLUME_RETRY_MS."""
    daemon.stop()
    with monkeypatch.context() as patch:
        patch.setenv("SHOAL_TEST_TIMERS", "volume-release=1s")
        daemon.start()
    yield
    daemon.stop()
    daemon.start()


def create(api, command=("sleep", "1000"), **host):
    config = api.create_host_config(binds=["data:/d"], volume_driver="fake", network_mode="none", **host)
    return api.create_container(IMAGE, list(command), host_config=config)["Id"]


def started(api, **host):
    container = create(api, **host)
    api.start(container)
    return container


def crash(daemon, container):
    os.kill(state(daemon, container)["Pid"], signal.SIGKILL)


def assert_waits_for_unmount(plugin, waits):
    """Checks `waits` and that no Mount follows while the Unmount hangs, and then lets that finish."""
    wait_for("the Unmount", lambda: plugin.called("Unmount"))
    assert_stays("it waits", lambda: waits() and len(plugin.called("Mount")) == 1, HOLD_S)
    plugin.heal()


@pytest.mark.parametrize("end", ["stop", "kill", "restart", "remove", "crash"])
def test_an_exit_waits_for_the_unmount(daemon, api, plugin, end):
    container = started(api)
    other = daemon.client().api
    plugin.hang("Unmount")
    with ThreadPoolExecutor() as pool:
        request = pool.submit({
            "stop": lambda: other.stop(container, timeout=0), "kill": lambda: other.kill(container),
            "restart": lambda: other.restart(container, timeout=0),
            "remove": lambda: other.remove_container(container, force=True),
            "crash": lambda: (crash(daemon, container), other.wait(container))}[end])
        assert_waits_for_unmount(plugin, lambda: not request.done() and state(daemon, container)["Status"] == "running")
        request.result()
    assert len(plugin.mounts) == (end == "restart")


def test_a_restart_policy_waits_for_the_unmount(daemon, api, plugin):
    container = started(api, restart_policy={"Name": "always"})
    plugin.hang("Unmount")
    crash(daemon, container)
    assert_waits_for_unmount(plugin, lambda: state(daemon, container)["Status"] == "running")
    wait_for("the restart", lambda: len(plugin.called("Mount")) == 2)


def test_a_stop_during_the_unmount_cancels_the_restart(daemon, api, plugin):
    container = started(api, restart_policy={"Name": "always"})
    plugin.hang("Unmount")
    crash(daemon, container)
    wait_for("the Unmount", lambda: plugin.called("Unmount"))
    assert "is not running" in daemon.run("exec", container, "true").stderr
    with ThreadPoolExecutor() as pool:
        stop = pool.submit(daemon.client().api.stop, container)
        assert_waits_for_unmount(plugin, lambda: not stop.done())
        stop.result()
    assert state(daemon, container)["Status"] == "exited"


def test_a_failed_start_waits_for_the_unmount(daemon, api, plugin):
    container = create(api, ["no-such-command"])
    plugin.hang("Unmount")
    with ThreadPoolExecutor() as pool:
        start = pool.submit(daemon.client().api.start, container)
        assert_waits_for_unmount(plugin, lambda: not start.done())
        assert isinstance(start.exception(), docker_sdk.errors.APIError) and not plugin.mounts


@pytest.mark.slow
def test_an_exit_waits_for_the_retry_of_a_refused_unmount(api, plugin):
    container = started(api)
    plugin.faults["Unmount"] = "busy"
    with ThreadPoolExecutor() as pool:
        stop = pool.submit(api.stop, container, timeout=0)
        assert_waits_for_unmount(plugin, lambda: not stop.done())
        stop.result()
    assert not plugin.mounts


@pytest.mark.slow
@pytest.mark.parametrize("how", ["killed", "stopped", "down"])
def test_the_next_daemon_waits_for_the_unmount(daemon, api, plugin, how):
    container = started(api)
    pid = state(daemon, container)["Pid"]
    plugin.hang("Unmount")
    if how != "down":
        os.kill(pid, signal.SIGKILL)
        wait_for("the Unmount", lambda: plugin.called("Unmount"))
    (kill if how == "killed" else type(daemon).stop)(daemon)
    if how == "down":
        os.kill(pid, signal.SIGKILL)
    calls = len(plugin.called("Unmount"))
    first = plugin.faults["Unmount"]  # the calls of the first daemon keep hanging
    plugin.hang("Unmount")
    daemon.start()
    wait_for("its Unmount", lambda: len(plugin.called("Unmount")) > calls)
    assert_waits_for_unmount(plugin, lambda: state(daemon, container)["Status"] == "running")
    assert api.wait(container)["StatusCode"] == 137 and not plugin.mounts
    first.set()


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["hangs", "is down"])
def test_the_wait_is_bounded_and_reported(impatient, daemon, api, plugin, fault):
    container = started(api)
    (old,) = plugin.mounts
    plugin.hang("Unmount")
    if fault == "is down":
        plugin.crash()
    api.stop(container, timeout=0)
    name = api.inspect_container(container)["Name"][1:]
    assert f"container {name}: volume data was not released in time" in daemon.log.read_text()
    if fault == "is down":
        plugin.start()
    api.start(container)
    plugin.heal()
    wait_for("the late Unmount", lambda: old not in plugin.mounts)
    assert_stays("the new run keeps its mount", lambda: len(plugin.mounts) == 1, HOLD_S)


def test_a_local_volume_is_unmounted_before_its_last_user_has_ended(daemon, api):
    api.create_volume("memory", driver_opts={"type": "tmpfs", "device": "tmpfs"})
    config = api.create_host_config(binds=["memory:/d"], network_mode="none")
    containers = [api.create_container(IMAGE, ["sleep", "1000"], host_config=config)["Id"] for _ in range(2)]
    for container in containers:
        api.start(container)
    events = api.events(decode=True, filters={"event": ["unmount", "die"]})
    with ThreadPoolExecutor() as pool:
        list(pool.map(api.kill, containers))
    assert "volumes/memory" not in Path("/proc/mounts").read_text()
    assert next(events)["Action"] == "unmount"
    events.close()


@pytest.mark.slow
def test_the_next_daemon_unmounts_what_an_interrupted_start_has_mounted(daemon, api, plugin):
    early = Path(api.create_volume("early", driver_opts={"type": "tmpfs", "device": "tmpfs"})["Mountpoint"])
    api.create_volume("data", driver="fake")
    config = api.create_host_config(binds=["early:/a", "data:/d"], network_mode="none")
    container = api.create_container(IMAGE, ["sleep", "1000"], host_config=config)["Id"]
    calls = len(plugin.called("Mount"))
    plugin.hang("Mount")
    with ThreadPoolExecutor() as pool:
        pool.submit(daemon.client().api.start, container)
        wait_for("the Mount", lambda: len(plugin.called("Mount")) > calls)
        assert early.is_mount()
        kill(daemon)
    plugin.heal()
    daemon.start()
    wait_for("the unmount", lambda: not early.is_mount())


@pytest.mark.slow
@pytest.mark.parametrize("end", ["stop", "kill"])
def test_cancelling_an_interrupted_restart_removes_a_container_with_rm(daemon, api, plugin, end):
    container = started(api, auto_remove=True)
    with ThreadPoolExecutor() as pool:
        plugin.hang("Unmount")
        pool.submit(daemon.client().api.restart, container, timeout=0)
        wait_for("the Unmount", lambda: plugin.called("Unmount"))
        kill(daemon)
        calls, first = len(plugin.called("Unmount")), plugin.faults["Unmount"]
        plugin.hang("Unmount")
        daemon.start()
        wait_for("the next daemon's Unmount", lambda: len(plugin.called("Unmount")) > calls)
        request = pool.submit(getattr(daemon.client().api, end), container)
        assert_waits_for_unmount(plugin, lambda: not request.done())
        request.result()
    first.set()
    wait_for("its removal", lambda: not api.containers(all=True))


@pytest.fixture
def private_mounts(daemon, monkeypatch):
    """A mount namespace that another test creates would copy the daemon's mounts, and keep their file systems open."""
    daemon.stop()
    with monkeypatch.context() as patch:
        patch.setattr(daemon, "wrapper", ["unshare", "--mount"])
        daemon.start()
    yield
    daemon.remove_containers()
    daemon.stop()
    daemon.start()


@pytest.mark.slow
@pytest.mark.usefixtures("private_mounts")
def test_an_exit_waits_until_a_local_volume_has_written_its_data(daemon, api, tmp_path):
    """The volume's device is a file on a frozen file system, so its unmount cannot finish."""
    def run(*argv):
        return subprocess.run(argv, check=True, capture_output=True, text=True).stdout.strip()

    outer = tmp_path / "outer"
    outer.mkdir()
    run("mkfs.ext4", "-q", tmp_path / "outer.img", "32M")
    run("mount", "-o", "loop", tmp_path / "outer.img", outer)
    run("mkfs.ext4", "-q", outer / "inner.img", "8M")
    device = run("losetup", "--find", "--show", outer / "inner.img")
    api.create_volume("disk", driver_opts={"type": "ext4", "device": device})
    container = daemon.docker("run", "-d", "--net=none", "-v", "disk:/d", IMAGE, "sleep", "1000")
    daemon.docker("exec", container, "touch", "/d/file")
    run("fsfreeze", "--freeze", outer)
    with ThreadPoolExecutor() as pool:
        try:
            stop = pool.submit(api.kill, container)
            daemon.docker("run", "--rm", "--net=none", "--mount",
                          "dst=/d,volume-opt=type=tmpfs,volume-opt=device=tmpfs", IMAGE, "true")
            assert_stays("it waits", lambda: not stop.done(), HOLD_S)
        finally:
            run("fsfreeze", "--unfreeze", outer)
            run("losetup", "--detach", device)
            run("umount", "--lazy", outer)
        stop.result()


@pytest.mark.parametrize("end", ["update", "crash"])
def test_the_next_task_mounts_after_the_unmount(swarm, api, plugin, end):
    """The image has files at the mount point, so each task also tries to populate the volume."""
    def running():
        return [t["Status"]["ContainerStatus"] for t in tasks(swarm, "db") if t["Status"]["State"] == "running"]

    swarm.docker("service", "create", "-d", "--no-resolve-image", "--name=db", "--stop-grace-period=0s",
                 "--restart-delay=0s", "--mount", "src=data,dst=/etc,volume-driver=fake", IMAGE, "sleep", "1000")
    try:
        (old,) = wait_for("it runs", running)
        assert (plugin.path("data") / "passwd").exists()
        plugin.hang("Unmount")
        if end == "update":
            swarm.docker("service", "update", "-d", "--force", "db")
        else:
            os.kill(old["PID"], signal.SIGKILL)
        assert_waits_for_unmount(plugin, lambda: running() == [old])
        wait_for("the next task", lambda: running() not in ([], [old]))
    finally:
        swarm.docker("service", "rm", "db")


@pytest.mark.slow
def test_a_task_reports_a_volume_that_was_not_released(swarm, impatient, plugin):
    def first():
        return min(tasks(swarm, "db"), key=lambda t: t["CreatedAt"], default={"Status": {}})["Status"]

    wait_for("the service", lambda: swarm.run(
        "service", "create", "-d", "--no-resolve-image", "--name=db", "--stop-grace-period=0s", "--mount",
        "src=data,dst=/d,volume-driver=fake", IMAGE, "sleep", "1000").returncode == 0)
    try:
        wait_for("it runs", lambda: first().get("State") == "running")
        plugin.hang("Unmount")
        swarm.docker("service", "update", "-d", "--force", "db")
        wait_for("it has ended", lambda: first()["State"] == "shutdown")
        assert "volume data was not released in time" in first().get("Err", "")
    finally:
        swarm.docker("service", "rm", "db")
