"""No path or mount that a user names can delay the API or other containers. What needs it fails with the reason."""

import os
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import cgrouplib
import needs
import pytest
from enginelib import IMAGE, docker_sdk, state
from fuselib import NetworkMount
from pluginlib import SOCKETS, Plugin, plugin_root
from servicelib import tasks
from waiting import wait_for

# The timer replaces LIMIT_MOUNT_CALL_MS, and scales LIMIT_MOUNT_SETUP_MS.
pytestmark = [*needs.ENGINE, pytest.mark.slow, pytest.mark.timers("mount-call=2s")]

LIMIT_COPIES_WITH_MOUNTS = 32
LIMIT_MOUNT_CALLS = 32
LIMIT_MOUNT_QUEUE_JOBS = 16
MANY = 40  # more than the thread pool has threads


@pytest.fixture
def api(daemon):
    return daemon.client(max_pool_size=2 * MANY).api


@pytest.fixture
def nfs(daemon, api, tmp_path):
    with NetworkMount(tmp_path / "nfs") as made:
        yield made
        made.heal()
        for container in api.containers(all=True):
            daemon.run("rm", "-fv", container["Id"])


def reason(nfs):
    return f"the file system at {nfs.path} does not respond"


def threads(daemon):
    return len(os.listdir(f"/proc/{daemon.process.pid}/task"))


def create(api, source, command=("sleep", "1000"), **options):
    config = api.create_host_config(binds=[f"{source}:/d"], network_mode="none")
    return api.create_container(IMAGE, list(command), host_config=config, **options)["Id"]


def error_of(call, *args, **kwargs):
    with pytest.raises(docker_sdk.errors.APIError) as raised:
        call(*args, **kwargs)
    return raised.value.explanation


def assert_others_work(daemon, healthy):
    assert daemon.client().api.info()
    assert daemon.docker("run", "--rm", "--net=none", "-v", f"{healthy}:/d", "--mount",
                         "dst=/t,volume-opt=type=tmpfs,volume-opt=device=tmpfs", IMAGE, "echo", "fine") == "fine"


def bind_volume(api, name, device):
    api.create_volume(name, driver_opts={"type": "none", "o": "bind", "device": str(device)})
    return name


@pytest.mark.parametrize("flags", [
    "-v {nfs}:/d", "-v {nfs}/a/b:/d", "-v {link}/a:/d", "--mount type=bind,src={nfs}/a,dst=/d",
    "--device {nfs}/a:/dev/a", "--mount dst=/d,volume-opt=type=none,volume-opt=o=bind,volume-opt=device={nfs}/a"])
def test_a_run_fails_with_the_reason_until_the_mount_responds(daemon, nfs, tmp_path, flags):
    (tmp_path / "link").symlink_to("nfs")
    argv = ["run", "--rm", "--net=none", *flags.format(nfs=nfs.path, link=tmp_path / "link").split(), IMAGE, "true"]
    nfs.die()
    assert reason(nfs) in daemon.run(*argv).stderr
    nfs.heal()
    wait_for("it is tried again", lambda: "does not respond" not in daemon.run(*argv).stderr)


def test_an_update_fails_with_the_reason(daemon, api, nfs, tmp_path):
    container = create(api, tmp_path / "healthy")
    nfs.die()
    response = api.post(f"{api.base_url}/containers/{container}/update",
                        json={"BlkioDeviceReadBps": [{"Path": f"{nfs.path}/a", "Rate": 1}]})
    assert response.status_code == 503 and reason(nfs) in response.text


def test_mounting_a_device_times_out(daemon, api, nfs, tmp_path):
    """The kernel's mount of an overlay waits for its layers, as that of NFS does for its server."""
    api.create_volume("layers", driver_opts={
        "type": "overlay", "device": "overlay", "o": f"lowerdir={nfs.path}/a:{nfs.path}/b"})
    container = create(api, "layers")
    nfs.die()
    with ThreadPoolExecutor() as pool:
        start = pool.submit(error_of, api.start, container)
        assert_others_work(daemon, tmp_path / "healthy")
        assert "volume 'layers'" in start.result() and "does not respond" in start.result()
    nfs.heal()
    wait_for("it starts", lambda: daemon.run("start", container).returncode == 0)


def test_a_slow_mount_works(daemon, nfs):
    nfs.slow(0.3)
    daemon.docker("run", "--rm", "--net=none", "-v", f"{nfs.path}/a/b:/d", IMAGE, "ls", "/d")


def test_many_paths_take_one_share_of_threads(daemon, api, nfs, tmp_path):
    before = threads(daemon)
    nfs.die()
    with ThreadPoolExecutor(2 * MANY) as pool:
        errors = pool.map(lambda n: error_of(create, api, nfs.path / str(n)), range(2 * MANY))
        assert_others_work(daemon, tmp_path / "healthy")
        assert all(reason(nfs) in error for error in errors)
    wait_for("few threads", lambda: threads(daemon) <= before + LIMIT_MOUNT_CALLS)
    assert reason(nfs) in daemon.log.read_text()
    nfs.heal()
    wait_for("the threads end", lambda: threads(daemon) <= before)


def test_a_new_mount_at_the_same_place_works_at_once(api, nfs):
    nfs.die()
    assert reason(nfs) in error_of(create, api, nfs.path / "a")
    nfs.unmount()
    with NetworkMount(nfs.path):
        api.remove_container(create(api, nfs.path / "a"))


def test_tasks_wait_with_the_reason_and_can_be_removed(swarm, api, nfs, tmp_path):
    def service(name, replicas):
        swarm.docker("service", "create", "-d", "--no-resolve-image", f"--name={name}", f"--replicas={replicas}",
                     "--label=shoal.placement.sticky=false",  # or the others would wait for the first replica
                     "--stop-grace-period=0s", "--mount", f"type=bind,src={nfs.path}/a,dst=/d", IMAGE, "sleep", "1000")
        wait_for("the reason", lambda: [reason(nfs) in t["Status"].get("Err", "") for t in tasks(swarm, name)] == [
            True] * replicas, show=lambda: tasks(swarm, name))

    nfs.die()
    service("many", MANY)
    assert reason(nfs) in swarm.docker("service", "ps", "--no-trunc", "many")
    assert_others_work(swarm, tmp_path / "healthy")
    swarm.docker("service", "rm", "many")
    wait_for("no tasks", lambda: not api.tasks())
    service("one", 1)
    nfs.heal()
    wait_for("it runs", lambda: [t["Status"]["State"] for t in tasks(swarm, "one")] == ["running"])
    swarm.docker("service", "rm", "one")


def test_a_mounted_volume_that_dies_delays_nothing_else(daemon, api, nfs, tmp_path):
    volume = bind_volume(api, "remote", nfs.path / "a")
    user = create(api, volume)
    api.start(user)
    nfs.die()
    assert api.df()["Volumes"] and api.inspect_volume(volume)
    for mount in (f"src={volume},dst=/etc", f"src={volume},dst=/d,volume-subpath=b"):
        assert "does not respond" in daemon.run("run", "--rm", "--net=none", "--mount", mount, IMAGE, "true").stderr
    assert "does not respond" in daemon.run("cp", f"{user}:/d/b", tmp_path).stderr
    daemon.docker("cp", f"{user}:/etc/passwd", tmp_path)
    daemon.docker("export", "-o", tmp_path / "export.tar", user)
    assert_others_work(daemon, tmp_path / "healthy")
    daemon.stop()
    daemon.start()
    api.remove_container(user, force=True)
    assert volume in api.prune_volumes({"all": True})["VolumesDeleted"]


def test_a_dead_mount_of_a_plugin_is_released(daemon, api, nfs, tmp_path):
    plugin = Plugin(plugin_root(daemon.root / "exec") / SOCKETS / "fake.sock", nfs.path).start()
    plugin.volumes["data"] = {}
    nfs.die()
    for target in ("/etc", "/d"):  # it is mounted at creation only to be populated
        assert reason(nfs) in daemon.run("run", "--volume-driver=fake", "-v", f"data:{target}", IMAGE, "true").stderr
        assert not plugin.mounts
    plugin.stop()


def test_a_copy_of_a_stopped_container_fails_with_the_reason(daemon, api, nfs, tmp_path):
    container = create(api, nfs.path / "a")
    nfs.die()
    assert reason(nfs) in daemon.run("cp", f"{container}:/d", tmp_path).stderr
    api.remove_container(container)


def test_stuck_copies_are_limited_and_do_not_prevent_a_removal(daemon, api, nfs, tmp_path):
    container = create(api, nfs.path / "a")
    api.start(container)
    before = threads(daemon)
    nfs.mute("stuck")
    with ThreadPoolExecutor(MANY) as pool:
        try:
            for n in range(LIMIT_COPIES_WITH_MOUNTS):
                pool.submit(api.get_archive, container, f"/d/{n}/stuck")
            wait_for("they are stuck", lambda: nfs.held() == LIMIT_COPIES_WITH_MOUNTS)
            assert f"limit {LIMIT_COPIES_WITH_MOUNTS}" in error_of(api.get_archive, container, "/d")
            api.remove_container(container, force=True)  # after LIMIT_COPY_ABANDON_MS
        finally:
            nfs.heal()
    wait_for("the threads end", lambda: threads(daemon) <= before)
    assert_others_work(daemon, tmp_path / "healthy")


@pytest.mark.parametrize("options", [{"working_dir": "/d/stuck"}, {"command": ["/d/stuck"]}])
def test_a_container_that_is_stuck_in_its_start_can_be_removed(daemon, api, nfs, options):
    container = create(api, nfs.path / "a", **options)
    nfs.mute("stuck")
    with ThreadPoolExecutor() as pool:
        try:
            start = pool.submit(error_of, api.start, container)
            wait_for("it is stuck", nfs.held)
            api.remove_container(container, force=True)
            assert "it is being removed" in start.result()
        finally:
            nfs.heal()
    # The process outlived SIGKILL, so the daemon could not remove its cgroup.
    wait_for("its process is gone", lambda: cgrouplib.remove(f"{daemon.cgroup}/{container}") or True, passing=OSError)


def test_stuck_execs_leave_the_thread_pool_free(daemon, api, nfs, tmp_path):
    container = create(api, nfs.path / "a")
    api.start(container)
    nfs.mute("stuck")
    with ThreadPoolExecutor(MANY) as pool:
        try:
            for n in range(MANY):
                pool.submit(api.exec_start, api.exec_create(container, ["true"], workdir=f"/d/{n}/stuck"), detach=True)
            wait_for("they are stuck", lambda: nfs.held() >= LIMIT_MOUNT_QUEUE_JOBS)
            assert_others_work(daemon, tmp_path / "healthy")
        finally:
            nfs.heal()


@pytest.mark.parametrize("number,status", [(signal.SIGTERM, 0), (signal.SIGKILL, -signal.SIGKILL)])
def test_the_next_daemon_starts_while_a_thread_of_the_last_is_stuck(daemon, api, nfs, number, status):
    container = create(api, nfs.path / "a")
    nfs.mute()
    assert reason(nfs) in error_of(api.start, container)
    old = daemon.process
    old.send_signal(number)
    wait_for("only that thread is left", lambda: len(os.listdir(f"/proc/{old.pid}/task")) == 2 and  # and the zombie
             "zombie" in Path(f"/proc/{old.pid}/status").read_text())
    daemon.start()
    assert reason(nfs) in state(daemon, container)["Error"]
    nfs.heal()
    assert old.wait(30) == status
