"""What other requests, containers and tasks see while a plugin or a file system is slow."""

import os
import signal
from concurrent.futures import ThreadPoolExecutor

import needs
import pytest
from enginelib import IMAGE, docker_sdk, state
from fuselib import NetworkMount
from pluginlib import SOCKETS, Plugin, plugin_root
from servicelib import tasks
from waiting import assert_stays, wait_for

pytestmark = needs.ENGINE

HOLD_S = 0.4  # the first restart delay is 0.1 s
MANY = 40  # more than LIMIT_MOUNT_CALLS


@pytest.fixture
def api(daemon):
    return daemon.client(max_pool_size=MANY).api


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


def create(api, volume="data", command=("sleep", "1000"), **host):
    config = api.create_host_config(binds=[f"{volume}:/d"], network_mode="none", **host)
    return api.create_container(IMAGE, list(command), host_config=config)["Id"]


def started(api, *args, **host):
    container = create(api, *args, **host)
    api.start(container)
    return container


def crash_into_release(plugin, pid):
    plugin.hang("Unmount")
    os.kill(pid, signal.SIGKILL)
    wait_for("the Unmount", lambda: plugin.called("Unmount"))


def test_requests_for_the_processes_of_a_releasing_container(daemon, api, plugin):
    container = started(api, volume_driver="fake")
    crash_into_release(plugin, state(daemon, container)["Pid"])
    assert not api.stats(container, stream=False)["pids_stats"]
    with pytest.raises(docker_sdk.errors.APIError, match="409.*is not running"):
        api.top(container)
    with ThreadPoolExecutor() as pool:
        commit = pool.submit(api.commit, container)
        assert_stays("it waits", lambda: not commit.done(), HOLD_S)
        plugin.heal()
        api.remove_image(commit.result()["Id"])


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["--pid", "--network"])
def test_a_restart_policy_waits_for_a_releasing_owner_of_its_namespace(daemon, api, plugin, mode):
    def namespace(container):
        return os.readlink(f"/proc/{state(daemon, container)['Pid']}/ns/{mode[2:5]}")

    owner = started(api, volume_driver="fake", restart_policy={"Name": "always"})
    sidecar = daemon.docker("run", "-d", "--restart=always", f"{mode}=container:{owner}", IMAGE, "sleep", "1000")
    pid = state(daemon, sidecar)["Pid"]
    crash_into_release(plugin, state(daemon, owner)["Pid"])
    if mode == "--network":
        os.kill(pid, signal.SIGKILL)
    wait_for("its exit", lambda: state(daemon, sidecar)["Pid"] != pid)
    assert_stays("it waits", lambda: state(daemon, sidecar)["Status"] == "restarting", HOLD_S)
    plugin.heal()
    wait_for("its restart", lambda: state(daemon, sidecar)["Status"] == "running")
    assert namespace(sidecar) == namespace(owner)


def test_a_hanging_mount_call_delays_only_its_container(daemon, api, plugin):
    container = create(api, volume_driver="fake")
    plugin.hang("Mount")
    with ThreadPoolExecutor() as pool:
        try:
            pool.submit(api.start, container)
            wait_for("the Mount", lambda: plugin.called("Mount"))
            removal = pool.submit(api.remove_container, container, force=True)
            assert daemon.docker("run", "--rm", "--net=none", "-v", "/d", IMAGE, "echo", "fine") == "fine"
            assert api.df() and api.volumes() and api.inspect_volume("data") and api.inspect_container(container)
            api.remove_container(create(api, volume_driver="fake"))
            assert not pool.submit(api.prune_containers).result(30)["ContainersDeleted"]
            assert not removal.done()
        finally:
            plugin.heal()
        removal.result()
    assert not plugin.mounts


@pytest.mark.slow
def test_a_crashed_task_gets_no_traffic_during_its_release(swarm, api, plugin):
    def addresses():
        lookup = swarm.run("exec", client, "nslookup", "-type=a", "tasks.db.").stdout
        return {a for a in own.values() if a in lookup.split()}

    def running():
        return [t for t in tasks(swarm, "db") if t["Status"]["State"] == "running"]

    swarm.docker("network", "create", "-d", "overlay", "--attachable", "back")
    swarm.docker("service", "create", "-d", "--no-resolve-image", "--name=db", "--stop-grace-period=0s", "--replicas=2",
                 "--restart-condition=none", "--network=back", "--mount", "src=data,dst=/d,volume-driver=fake", IMAGE,
                 "sleep", "1000")
    try:
        wait_for("they run", lambda: len(running()) == 2)
        client = swarm.docker("run", "-d", "--network=back", IMAGE, "sleep", "1000")
        crashed, other = running()
        own = {t["ID"]: t["NetworksAttachments"][0]["Addresses"][0].split("/")[0] for t in (crashed, other)}
        wait_for("both addresses", lambda: len(addresses()) == 2)
        crash_into_release(plugin, crashed["Status"]["ContainerStatus"]["PID"])
        wait_for("one address", lambda: addresses() == {own[other["ID"]]}, 30)
        assert {t["ID"]: t.get("NoTraffic") for t in running()} == {
            crashed["ID"]: "releasing its volumes", other["ID"]: None}
        plugin.heal()
        wait_for("its failure", lambda: api.inspect_task(crashed["ID"])["Status"].get("Err") ==
                 "task: non-zero exit (137)")
    finally:
        swarm.docker("service", "rm", "db")


@pytest.mark.slow
@pytest.mark.parametrize("driver", ["bridge", "overlay"])
def test_a_container_has_no_names_during_its_release(swarm, api, plugin, driver):
    def address(container):
        return api.inspect_container(container)["NetworkSettings"]["Networks"][network]["IPAddress"]

    def resolves(name, container):
        return address(container) in swarm.run("exec", other, "nslookup", "-type=a", f"{name}.").stdout.split()

    def check_released(name):
        wait_for("only the other's address", lambda: resolves("db", other) and not resolves("db", crashed), 30)
        assert not resolves(name, crashed) and not resolves("host", crashed)
        assert state(swarm, crashed)["Status"] == "running"

    network = f"names-{driver}"
    swarm.docker("network", "create", "-d", driver, "--attachable", network)
    run = ("run", "-d", f"--network={network}", "--network-alias=db")
    other = swarm.docker(*run, IMAGE, "sleep", "1000")
    crashed = swarm.docker(*run, "--name=first", "--hostname=host", "--restart=always", "--volume-driver=fake",
                           "--volume=data:/d", IMAGE, "sleep", "1000")
    wait_for("its names", lambda: all(resolves(name, crashed) for name in ("db", "first", "host")))
    crash_into_release(plugin, state(swarm, crashed)["Pid"])
    check_released("first")
    swarm.docker("rename", crashed, "second")
    assert_stays("its new name is unknown", lambda: not resolves("second", crashed), HOLD_S)
    swarm.stop()
    swarm.start()
    check_released("second")
    plugin.heal()
    wait_for("its restart", lambda: api.inspect_container(crashed)["RestartCount"] and
             state(swarm, crashed)["Status"] == "running")
    wait_for("its names", lambda: all(resolves(name, crashed) for name in ("db", "second", "host")))


@pytest.mark.slow
@pytest.mark.parametrize("order", [1, -1])
def test_a_shared_volume_stays_mounted_if_a_user_exited_while_the_daemon_was_down(daemon, api, order):
    api.create_volume("memory", driver_opts={"type": "tmpfs", "device": "tmpfs"})
    first, second = sorted(started(api, "memory") for _ in range(2))[::order]
    daemon.docker("exec", first, "touch", "/d/file")
    pid = state(daemon, first)["Pid"]
    daemon.stop()
    os.kill(pid, signal.SIGKILL)
    wait_for("its exit", lambda: not os.path.exists(f"/proc/{pid}"))
    daemon.start()
    api.wait(first)
    listing = daemon.docker("run", "--rm", "--net=none", "-v", "memory:/d", IMAGE, "ls", "/d")
    daemon.docker("rm", "-f", first, second)
    assert listing == "file"


@pytest.mark.slow
def test_a_container_whose_root_is_a_dead_mount_is_restored(daemon, api, tmp_path):
    with NetworkMount(tmp_path / "nfs") as nfs, ThreadPoolExecutor() as pool:
        nfs.mute("stuck")
        container = started(api, nfs.path, ["chroot", "/d", "/stuck"])
        try:
            wait_for("its new root", nfs.held)
            daemon.stop()
            nfs.die()
            daemon.start()
            pool.submit(api.update_container, container, restart_policy={"Name": "no"}).result(30)  # after the restore
        finally:
            nfs.heal()
        api.remove_container(container, force=True)


@pytest.mark.slow
def test_many_containers_on_a_slow_mount_are_created(daemon, api, tmp_path):
    with NetworkMount(tmp_path / "nfs") as nfs, ThreadPoolExecutor(MANY) as pool:
        nfs.slow(2)
        for container in list(pool.map(lambda n: create(api, nfs.path / str(n)), range(MANY))):
            api.remove_container(container)
