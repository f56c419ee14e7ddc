"""Volume plugins on one daemon: discovery, volumes, containers, services, and plugins or daemons that fail."""

import ctypes
import json
import os
import signal
import socket
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import needs
import pytest
from enginelib import BUILD, IMAGE, docker_sdk, kill, state
from pluginlib import SOCKETS, Plugin, plugin_root, response
from servicelib import tasks
from waiting import wait_for

# Exits must not wait long for a plugin that a test has stopped.
pytestmark = [*needs.ENGINE, pytest.mark.timers("volume-release=2s,plugin-wait=100ms")]

LIMIT_PLUGINS = 64
LIMIT_PLUGIN_CALLS = 256
LIMIT_PLUGIN_FILE = 64 << 10
LIMIT_PLUGIN_REFUSALS = 8
LIMIT_PLUGIN_RESPONSE = 4 << 20
LIMIT_VOLUME_NAME = 255


@pytest.fixture
def api(daemon):
    return daemon.client().api


@pytest.fixture
def root(daemon):
    return plugin_root(daemon.root / "exec")


@pytest.fixture
def plugin(daemon, api, root, tmp_path):
    """The plugin "fake". In the end it must have no mounts, and removing its volumes must leave no record."""
    made = Plugin(root / SOCKETS / "fake.sock", tmp_path / "data").start()
    yield made
    try:
        made.heal()
        if not made.server:
            made.start()
        for container in api.containers(all=True):
            api.remove_container(container["Id"], force=True, v=True)
        wait_for("no mounts", lambda: not made.mounts, show=daemon.log.read_text)
        for volume in wait_for("a list", lambda: not (got := api.volumes())["Warnings"] and got)["Volumes"]:
            api.remove_volume(volume["Name"])
        assert not made.volumes and all("Remove" in entry.read_text() for entry in journal(daemon))
        assert not list(daemon.root.glob("data/plugins/volumes/*"))
    finally:
        made.stop()


@pytest.fixture
def impatient(daemon, monkeypatch):
    """Shortens LIMIT_PLUGIN_CALL_MS, and with it LIMIT_PLUGIN_QUERY_MS and the delays between retries."""
    daemon.stop()
    with monkeypatch.context() as patch:
        patch.setenv("SHOAL_TEST_TIMERS", "plugin-call=3s")
        daemon.start()
    yield
    daemon.stop()
    daemon.start()


def journal(daemon):
    return list(daemon.root.glob("data/plugins/journal/*"))


def drivers(api):
    return api.info()["Plugins"]["Volume"]


def failure(call, *args, **kwargs):
    """Returns the status and message with which the call fails."""
    with pytest.raises(docker_sdk.errors.APIError) as raised:
        call(*args, **kwargs)
    return raised.value.status_code, raised.value.explanation


def create(api, bind="data:/d", command="sleep 1000", driver="fake", **host):
    config = api.create_host_config(binds=[bind], volume_driver=driver, network_mode="none", **host)
    return api.create_container(IMAGE, ["sh", "-c", command], host_config=config)["Id"]


def run(api, *args, **kwargs):
    """Runs a container to its end, removes it and returns its output."""
    container = create(api, *args, **kwargs)
    api.start(container)
    assert api.wait(container)["StatusCode"] == 0
    output = api.logs(container).decode()
    api.remove_container(container, v=True)
    return output


def shoal(daemon, *args):
    result = subprocess.run([BUILD / "bin/shoal", "-H", f"unix://{daemon.sock}", *args], capture_output=True, text=True,
                            timeout=60, check=False)
    assert result.returncode == 0, result.stderr
    return result


# ---- Volumes and containers ----

def test_a_volume_from_creation_to_removal(daemon, api, plugin):
    shoal(daemon, "volume", "create", "-d", "fake:latest", "-o", "size=25", "--label", "a=b", "data")
    # The periodic scan may activate the plugin at the same time as the request.
    assert list(dict.fromkeys(method for method, _ in plugin.calls))[:2] == ["Activate", "Capabilities"]
    assert plugin.volumes == {"data": {"size": "25"}}
    assert api.inspect_volume("data") == {
        "CreatedAt": "2020-01-02T03:04:05Z", "Driver": "fake:latest", "Labels": {"a": "b"}, "Name": "data",
        "Mountpoint": str(plugin.path("data")), "Options": {"size": "25"}, "Scope": "global", "Status": {"answer": 42}}
    assert [v["Name"] for v in api.volumes({"label": "a=b"})["Volumes"]] == ["data"]

    container = create(api, command="echo kept >/d/file; exec sleep 1000", driver=None)
    assert not plugin.called("Mount")
    api.start(container)
    (mount,) = api.inspect_container(container)["Mounts"]
    assert (mount["Driver"], mount["Source"]) == ("fake:latest", str(plugin.path("data")))
    wait_for("the file", (plugin.path("data") / "file").read_text)
    assert run(api, command="cat /d/file") == "kept\n"
    assert list(plugin.mounts.values()) == ["data"]
    assert failure(api.remove_volume, "data")[0] == 409
    api.restart(container, timeout=0)
    assert len(plugin.mounts) == 1 and len(plugin.called("Mount")) == 3
    api.remove_container(container, force=True, v=True)
    assert not plugin.mounts

    assert not api.prune_volumes({"all": "true"})["VolumesDeleted"] and not api.df()["Volumes"]
    api.remove_volume("data")
    assert not plugin.volumes and failure(api.inspect_volume, "data")[0] == 404
    events = api.events(since=1, until=int(time.time()) + 1, filters={"volume": "data"}, decode=True)
    assert {e["Action"] for e in events if e["Actor"]["Attributes"]["driver"].startswith("fake")} == {
        "create", "mount", "unmount", "destroy"}


def test_an_empty_volume_is_populated(daemon, plugin):
    mount = "type=volume,src=etc,dst=/etc,volume-driver=fake,volume-opt=a=b"
    shoal(daemon, "create", "--mount", mount + ",volume-nocopy", IMAGE, "true")
    assert plugin.volumes == {"etc": {"a": "b"}} and not plugin.called("Mount")
    shoal(daemon, "create", "--mount", mount, IMAGE, "true")
    assert "root" in (plugin.path("etc") / "passwd").read_text() and not plugin.mounts
    (plugin.path("etc") / "passwd").unlink()
    shoal(daemon, "create", "--mount", mount, IMAGE, "true")
    assert not (plugin.path("etc") / "passwd").exists()


def test_a_subpath_is_mounted(daemon, plugin):
    plugin.add("data")
    (plugin.path("data") / "part/inner").mkdir(parents=True)
    assert shoal(daemon, "run", "--network=none", "--mount", "src=data,dst=/d,volume-subpath=part", IMAGE, "ls",
                 "/d").stdout == "inner\n"


def test_anonymous_volumes_go_with_their_container(daemon, api, plugin):
    container = shoal(daemon, "run", "-d", "--network=none", "--volume-driver", "fake", "-v", "/a", "--mount",
                      "dst=/b", IMAGE, "sleep", "1000").stdout.strip()
    assert {m["Destination"]: m["Driver"] for m in api.inspect_container(container)["Mounts"]} == {
        "/a": "fake", "/b": "local"}
    assert len(plugin.volumes) == 1
    api.remove_container(container, force=True, v=True)
    assert not plugin.volumes and not api.volumes()["Volumes"]


def test_volumes_from_another_container(daemon, api, plugin):
    config = api.create_host_config(binds=["data:/d"], volume_driver="fake", network_mode="none")
    donor = api.create_container(IMAGE, ["sh", "-c", "echo 1 >/d/f; echo 2 >/a/f"], volumes=["/a"], host_config=config)
    heir = create(api, "other:/o", "cat /d/f /a/f; ! touch /d/new 2>/dev/null", "local",
                  volumes_from=[donor["Id"] + ":ro"])
    api.start(donor)
    api.wait(donor)
    api.remove_container(donor, v=True)
    assert len(plugin.volumes) == 2 and failure(api.remove_volume, "data")[0] == 409
    api.start(heir)
    assert api.wait(heir)["StatusCode"] == 0 and api.logs(heir) == b"1\n2\n"
    assert {m["Destination"]: m["Driver"] for m in api.inspect_container(heir)["Mounts"]} == {
        "/d": "fake", "/a": "fake", "/o": "local"}
    api.remove_container(heir, v=True)
    assert not plugin.mounts and "data" in plugin.volumes


def test_copying_mounts_the_volume_of_a_stopped_container(daemon, api, plugin, tmp_path):
    container = create(api)
    (tmp_path / "file").write_text("copied")
    daemon.docker("cp", str(tmp_path / "file"), f"{container}:/d/")
    assert (plugin.path("data") / "file").read_text() == "copied"
    wait_for("no mounts", lambda: not plugin.mounts)


def test_a_volume_that_another_host_created_is_found(api, plugin):
    plugin.add("pool/data")
    (plugin.path("pool/data") / "file").write_text("shared")
    assert [(v["Name"], v["Driver"]) for v in api.volumes()["Volumes"]] == [("pool/data", "fake")]
    assert run(api, "pool/data:/d", "cat /d/file", None) == "shared"
    assert not plugin.called("Create")
    del plugin.volumes["pool/data"]  # and removed there
    assert not api.volumes()["Volumes"] and failure(api.inspect_volume, "pool/data")[0] == 404
    assert failure(api.remove_volume, "pool/data")[0] == 404


def test_names(api, plugin):
    api.create_volume("here")
    api.create_volume("there", "fake")
    for name, driver in ("here", "fake"), ("there", "local"):
        for status, message in (failure(api.create_volume, name, driver),
                                failure(create, api, f"{name}:/d", driver=driver)):
            assert status == 409 and "must be unique" in message
    assert api.create_volume("there")["Driver"] == "fake"
    del plugin.volumes["there"]
    assert api.create_volume("there", "local")["Driver"] == "local"

    api.create_volume("n" * LIMIT_VOLUME_NAME, "fake")
    for name in "n" * (LIMIT_VOLUME_NAME + 1), "../up", "a\nb":
        assert failure(api.create_volume, name, "fake")[0] == 400
    status, message = failure(create, api, "a/../../b:/d", driver=None)
    assert status == 400 and "invalid characters" in message


def test_concurrent_containers_create_one_volume(daemon, plugin):
    plugin.hang("Create")
    with ThreadPoolExecutor() as pool:
        made = [pool.submit(create, daemon.client().api, "etc:/etc") for _ in range(3)]
        wait_for("three calls", lambda: len(plugin.called("Create")) == 3)
        plugin.heal()
        assert all(future.result() for future in made)
    assert (plugin.path("etc") / "passwd").exists()


def test_optional_parts_of_the_protocol(api, plugin):
    plugin.stop()
    plugin.faults.update(Capabilities=response(b"404 page not found", 404), Mount=response(b"{}"))
    plugin.start()
    assert api.create_volume("data", "fake")["Scope"] == "local"
    run(api, command="touch /d/file")
    assert (plugin.path("data") / "file").exists()


# ---- Discovery ----

@pytest.mark.parametrize("file, text, driver", [
    (SOCKETS + "/other/other.sock", None, "other"),
    ("etc/docker/plugins/other.spec", "unix://{}\n", "other"),
    ("usr/lib/docker/plugins/other/other.json", '{{"Name": "other", "Addr": "unix://{}"}}', "other"),
    ("etc/docker/plugins/vendor/other.spec", "unix://{}", "vendor/other:latest"),
])
def test_discovery(api, root, tmp_path, file, text, driver):
    path = root / file
    other = Plugin(root / "other" if text else path, tmp_path).start()
    if text:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text.format(other.address))
    api.create_volume("found", driver)
    assert "found" in other.volumes
    api.remove_volume("found")
    other.stop()
    path.unlink(missing_ok=True)


def test_a_plugin_on_tcp(daemon, api, root, tmp_path):
    def listen():  # in a thread, which alone enters the daemon's network namespace
        with open(f"/proc/{daemon.host.pid}/ns/net") as namespace:
            assert ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0
        return socket.create_server(("127.0.0.1", 0))

    with ThreadPoolExecutor(1) as pool:
        other = Plugin(pool.submit(listen).result(), tmp_path).start()
    spec = root / "etc/docker/plugins/tcp.spec"
    spec.parent.mkdir(parents=True, exist_ok=True)
    spec.write_text(f"tcp://127.0.0.1:{other.address.getsockname()[1]}")
    api.create_volume("found", "tcp")
    api.remove_volume("found")
    other.stop()
    assert "Connection refused" in failure(api.create_volume, "found", "tcp")[1]
    spec.unlink()


@pytest.mark.parametrize("file, text, reason", [
    ("bad.spec", "", "is not supported"),
    ("bad.spec", "https://127.0.0.1:1", "is not supported"),
    ("bad.spec", "x" * (LIMIT_PLUGIN_FILE + 1), "cannot read"),
    ("bad.json", "{", "cannot read"),
    ("bad.json", '{"Addr": "tcp://127.0.0.1:1", "TLSConfig": {}}', "TLSConfig"),
], ids=["empty", "https", "large", "syntax", "tls"])
def test_a_bad_file_is_named(api, root, file, text, reason):
    path = root / "etc/docker/plugins" / file
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    message = failure(api.create_volume, "data", "bad")[1]
    path.unlink()
    assert reason in message and str(path) in message


def test_what_is_no_volume_plugin(api, root, tmp_path):
    status, message = failure(api.create_volume, "data", "nosuch")
    assert status == 404 and 'plugin "nosuch" not found' in message
    assert failure(create, api, driver="nosuch")[0] == 400
    other = Plugin(root / SOCKETS / "net.sock", tmp_path, implements="NetworkDriver").start()
    assert "is not a volume driver" in failure(api.create_volume, "data", "net")[1]
    assert not api.volumes()["Warnings"] and not other.called("List")
    other.stop()


def test_the_number_of_plugins_is_limited(api, root):
    specs = [root / f"etc/docker/plugins/p{i:03}.spec" for i in range(LIMIT_PLUGINS + 1)]
    specs[0].parent.mkdir(parents=True, exist_ok=True)
    for spec in specs:
        spec.write_text(f"unix://{root}/nobody")
    assert [failure(api.create_volume, "data", spec.stem)[0] for spec in specs[-2:]] == [503, 404]
    for spec in specs:
        spec.unlink()


def test_a_response_of_null_is_a_success(api, plugin):
    plugin.faults["Create"] = response(b"null\n")
    container = create(api)
    api.start(container)
    assert plugin.called("Create") and plugin.called("Mount")


def test_a_volume_is_created_although_get_returns_none(api, plugin):
    plugin.faults["Get"] = response(b"{}")
    created = api.create_volume("data", "fake", labels={"a": "b"})
    assert (created["Name"], created["Driver"], created["Labels"]) == ("data", "fake", {"a": "b"})
    assert list(plugin.volumes) == ["data"] and failure(api.inspect_volume, "data")[0] == 404


# ---- Plugins that fail ----

def test_a_mount_with_an_error_status_is_not_unmounted(daemon, api, plugin):
    container = create(api)
    plugin.faults["Mount"] = response(b"error mounting\n", 500)
    assert 'status 500: "error mounting"' in failure(api.start, container)[1]
    assert not journal(daemon) and not plugin.called("Unmount")
    plugin.mounts.clear()


@pytest.mark.parametrize("fault, reason", [
    ("no space\nleft", "no space left"),
    (response(b'{"Err": "quota"}'), "quota"),
    (b"", "connection was lost"),
    (b"\xff\x00garbage\r\n\r\n", "not HTTP"),
    (response(b"<html>"), "invalid response"),
    (response(b'{"Mountpoint": 7}'), "invalid response"),
    (response(b'{"Mountpoint": "relative"}'), "not an absolute path"),
    (response(b" " * (LIMIT_PLUGIN_RESPONSE + 1)), "larger than 4 MiB"),
], ids=["refusal", "status 200", "crash", "binary", "html", "type", "relative", "large"])
def test_a_failed_mount_leaks_nothing(api, plugin, fault, reason):
    container = create(api)
    plugin.faults["Mount"] = fault
    message = failure(api.start, container)[1]
    assert "volume 'data'" in message and "plugin fake" in message and reason in message
    if reason == "quota":  # the plugin says that it has not mounted the volume
        plugin.mounts.clear()
    plugin.heal()
    api.start(container)
    wait_for("one mount", lambda: len(plugin.mounts) == 1)


@pytest.mark.slow
def test_a_hanging_plugin_blocks_nothing_else(daemon, api, plugin):
    containers = [create(api) for _ in range(20)]  # more than the thread pool has threads
    plugin.hang("Mount")
    plugin.hang("Create")
    with ThreadPoolExecutor(len(containers)) as pool:
        starts = [pool.submit(daemon.client().api.start, container) for container in containers]
        wait_for("all hang", lambda: len(plugin.called("Mount")) == len(containers))
        assert run(api, "other:/d", "echo fine", None) == "fine\n"
        assert len(api.volumes()["Volumes"]) == 2 and not any(start.done() for start in starts)

        waiting = [socket.socket(socket.AF_UNIX) for _ in range(LIMIT_PLUGIN_CALLS - len(containers))]
        body = b'{"Driver": "fake"}'
        for client in waiting:
            client.connect(str(daemon.sock))
            client.sendall(b"POST /volumes/create HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n"
                           b"Content-Length: %d\r\n\r\n%s" % (len(body), body))
        wait_for("the limit", lambda: len(plugin.called("Create")) == len(waiting) + 1)
        status, message = failure(api.create_volume, "more", "fake")
        assert status == 503 and f"{LIMIT_PLUGIN_CALLS} calls" in message

        plugin.heal()
    for client in waiting:
        with client:
            assert client.recv(100).startswith(b"HTTP/1.1 201")


@pytest.mark.slow
def test_a_mount_that_completes_after_its_timeout_is_undone(impatient, daemon, api, plugin):
    container = create(api)
    plugin.hang("Mount")
    status, message = failure(api.start, container)
    assert status == 503 and "VolumeDriver.Mount: no response within 3 seconds" in message
    wait_for("the first Unmount", lambda: plugin.called("Unmount"))
    plugin.heal()
    wait_for("the second Unmount", lambda: len(plugin.called("Unmount")) == 2 and not plugin.mounts)


@pytest.mark.slow
def test_a_silent_plugin_is_asked_once(impatient, api, plugin):
    api.create_volume("data", "fake")
    plugin.hang("List")
    plugin.hang("Activate")
    for _ in range(2):
        listed = api.volumes()
        assert [v["Name"] for v in listed["Volumes"]] == ["data"] and "fake" in listed["Warnings"][0]
    assert len(plugin.called("List")) == 1
    wait_for("it is withdrawn", lambda: drivers(api) == ["local"])
    assert failure(api.create_volume, "other")[0] == 503
    assert failure(api.inspect_volume, "other")[0] == 404
    assert api.create_volume("other", "local")["Driver"] == "local"


@pytest.mark.slow
def test_a_volume_of_a_hanging_plugin_is_not_replaced_by_a_local_one(impatient, api, plugin):
    plugin.add("data")
    (plugin.path("data") / "file").write_text("kept")
    plugin.hang("Get")
    status, message = failure(create, api, driver=None)
    assert status == 503 and "volume plugin fake may have this volume" in message
    plugin.heal()
    wait_for("it responds", lambda: not api.volumes()["Warnings"])
    assert run(api, command="cat /d/file", driver=None) == "kept"


@pytest.mark.slow
def test_a_refused_unmount_is_retried_and_then_given_up(impatient, daemon, api, plugin):
    plugin.faults["Unmount"] = "busy"
    run(api, command="true")
    wait_for("it is given up", lambda: not journal(daemon), 60)
    assert len(plugin.called("Unmount")) == LIMIT_PLUGIN_REFUSALS and "giving up" in daemon.log.read_text()
    plugin.mounts.clear()


@pytest.mark.slow
def test_calls_that_a_crashed_plugin_missed_are_made_later(daemon, api, plugin):
    api.create_volume("data", "fake", labels={"a": "b"})
    config = api.create_host_config(binds=["data:/d"], volume_driver="fake", network_mode="none")
    container = api.create_container(IMAGE, ["sleep", "1000"], volumes=["/anonymous"], host_config=config)["Id"]
    api.start(container)
    plugin.crash()
    api.remove_container(container, force=True, v=True)
    listed = shoal(daemon, "volume", "ls", "-q")
    assert listed.stdout == "data\n" and "WARNING: volume plugin fake is not available" in listed.stderr
    assert failure(api.inspect_volume, "data")[0] == failure(api.remove_volume, "data")[0] == 503
    assert failure(api.start, create(api, driver=None))[0] == 503  # instead of an empty local volume
    wait_for("it is withdrawn", lambda: drivers(api) == ["local"])
    plugin.start()
    wait_for("the calls", lambda: not plugin.mounts and list(plugin.volumes) == ["data"])
    assert api.inspect_volume("data")["Labels"] == {"a": "b"}


def test_force_forgets_the_volume_of_a_missing_plugin(daemon, api, plugin):
    api.create_volume("data", "fake")
    plugin.stop()
    daemon.docker("volume", "rm", "--force", "data")
    assert not api.volumes()["Volumes"] and "data" in plugin.volumes


def test_a_damaged_record_is_named(daemon, api, plugin):
    api.create_volume("data", "fake")
    (record,) = daemon.root.glob("data/plugins/volumes/*")
    record.write_text("{")
    assert f"{record} is damaged" in failure(create, api, driver=None)[1]
    record.unlink()
    assert api.inspect_volume("data")["Driver"] == "fake"


# ---- A daemon that stops ----

def test_containers_that_exit_while_the_daemon_is_down(daemon, api, plugin):
    exits, stays = create(api), create(api)
    api.start(stays)
    mounts = dict(plugin.mounts)
    api.start(exits)
    pid = state(daemon, exits)["Pid"]
    kill(daemon)
    os.kill(pid, signal.SIGKILL)
    plugin.stop()
    daemon.start()
    wait_for("its exit", lambda: state(daemon, exits)["Status"] == "exited")
    plugin.start()
    wait_for("its Unmount", lambda: plugin.mounts == mounts)


@pytest.mark.parametrize("method", [
    "Create", "Mount", "Unmount", pytest.param("Remove", marks=pytest.mark.destructive)])
def test_a_daemon_that_is_killed_during_a_call(daemon, api, plugin, method):
    def use():
        config = api.create_host_config(volume_driver="fake", network_mode="none")
        container = api.create_container(IMAGE, ["true"], volumes=["/d"], host_config=config)["Id"]
        api.start(container)
        api.wait(container)
        api.remove_container(container, v=True)

    plugin.hang(method)
    with ThreadPoolExecutor() as pool:
        pool.submit(use)
        wait_for("the call", lambda: plugin.called(method))
        kill(daemon)
    done = {"Create": lambda: plugin.volumes, "Mount": lambda: plugin.mounts, "Unmount": lambda: not plugin.mounts,
            "Remove": lambda: not plugin.volumes}[method]
    plugin.heal()
    wait_for("the plugin has carried it out", done)
    daemon.start()
    wait_for("no mounts", lambda: not plugin.mounts, show=daemon.log.read_text)
    if method in ("Create", "Remove"):
        wait_for("nothing is left", lambda: not plugin.volumes and not api.containers(all=True))


@pytest.mark.slow
def test_the_daemon_stops_while_a_plugin_hangs(daemon, api, plugin):
    container = create(api)
    plugin.hang("Mount")
    with ThreadPoolExecutor() as pool:
        pool.submit(api.start, container)
        wait_for("the call", lambda: plugin.called("Mount"))
        daemon.stop()
    plugin.heal()
    wait_for("the mount", lambda: plugin.mounts)
    daemon.start()


def test_a_restart_policy_waits_for_the_plugin(daemon, api, plugin):
    container = create(api, restart_policy={"Name": "always"})
    api.start(container)
    api.stop(container, timeout=0)
    daemon.stop()
    plugin.stop()
    daemon.start()
    wait_for("a failed start", lambda: "not found" in state(daemon, container)["Error"])
    plugin.start()
    wait_for("it runs", lambda: state(daemon, container)["Status"] == "running")


# ---- Stacks ----

STACK = """
services:
  db:
    image: %s
    command: sh -c 'echo $$ROLE >/d/file; exec sleep 1000'
    environment: ['ROLE={{if eq .Task.Slot "1"}}primary{{else}}replica{{end}}']
    stop_grace_period: 0s
    volumes: [data:/d]
    deploy: {replicas: 2}
volumes:
  data:
    name: "pool/{{.Service.Name}}-{{.Task.Slot}}"
    driver: fake:latest
    driver_opts: {size: 25, share: "/export/{{.Task.Slot}}"}
""" % IMAGE


def test_tasks_wait_for_a_node_with_the_plugin(swarm, api, plugin, tmp_path):
    def advertised():
        return {"Type": "Volume", "Name": "fake"} in api.nodes()[0]["Description"]["Engine"]["Plugins"]

    wait_for("it is advertised", advertised)
    plugin.crash()
    wait_for("it is withdrawn", lambda: not advertised())
    (tmp_path / "stack.yml").write_text(STACK)
    deployed = shoal(swarm, "stack", "deploy", "--detach", "--resolve-image=never", "-c", tmp_path / "stack.yml", "s")
    assert "local volume" not in deployed.stdout + deployed.stderr
    wait_for("the reason", lambda: [t["Status"].get("Err") for t in tasks(swarm, "s_db")] == [
        "no suitable node (missing plugin on 1 node)"] * 2)
    plugin.start()
    wait_for("both run", lambda: [file.read_text() for file in sorted(plugin.data.glob("*/file"))] == [
        "primary\n", "replica\n"], show=lambda: tasks(swarm, "s_db"))
    assert drivers(api) == ["local", "fake"]
    assert plugin.volumes == {f"pool/s_db-{n}": {"size": "25", "share": f"/export/{n}"} for n in (1, 2)}
    shoal(swarm, "stack", "rm", "s")
    wait_for("no containers", lambda: not api.containers(all=True))


def test_a_size_without_quotas_fails_the_task_and_not_the_deployment(swarm, api):
    try:
        api.create_volume("probe", driver_opts={"size": "1g"})
    except docker_sdk.errors.APIError:
        shoal(swarm, "service", "create", "--detach", "--no-resolve-image", "--name", "sized", "--mount",
              "src=sized,dst=/d,volume-opt=size=1g", "--restart-condition=none", IMAGE, "true")
        wait_for("the reason", lambda: "no quota support" in json.dumps(tasks(swarm, "sized")))
        api.remove_service("sized")
    else:
        api.remove_volume("probe")
    api.create_volume("unlimited", driver_opts={"size": "0"})
    api.remove_volume("unlimited")
