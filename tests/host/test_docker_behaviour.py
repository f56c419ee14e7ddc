"""
Behaviour that programs expect of Docker. The quick tier checks it on Shoal, and the full tier also on dockerd 26.1,
which shows that the expectations are right.
"""

import json
import os
import re
import signal
import socket

import needs
import pytest
from apilib import Dockerd, call, get, request
from enginelib import IMAGE
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow]
V = "/v1.45"


@pytest.fixture(scope="module", params=["daemon", pytest.param("dockerd", marks=pytest.mark.peers)])
def engine(request):
    made = request.getfixturevalue(request.param)
    made.docker("swarm", "init", "--advertise-addr", "127.0.0.1", "--listen-addr", "127.0.0.1:2377")
    yield made
    made.run("rm", "-f", *made.run("ps", "-aq").stdout.split())
    made.docker("swarm", "leave", "--force")


def shell(engine, script, *flags, image=IMAGE):
    return engine.docker("run", "--rm", "--network", "none", *flags, image, "sh", "-c", script)


def sleeper(engine, name, *flags):
    engine.docker("run", "-d", "--name", name, "--stop-timeout", "0", *flags, IMAGE, "sleep", "1000")


def inspect(engine, name):
    return get(engine, f"{V}/containers/{name}/json")


# ---- Mounts ----

def test_read_only_covers_the_generated_files(engine):
    script = "for f in hosts hostname resolv.conf; do (echo >>/etc/$f) 2>/dev/null && echo $f; done; true"
    assert shell(engine, script, "--read-only") == ""
    assert shell(engine, script).split() == ["hosts", "hostname", "resolv.conf"]


@pytest.mark.parametrize("source", ["/tmp", "volume"])
def test_a_mount_cannot_hide_a_tmpfs(engine, source):
    refused = engine.run("create", "--tmpfs", "/x", "-v", f"{source}:/x/", IMAGE, "true")
    assert refused.returncode and "Duplicate mount point: /x" in refused.stderr


def test_only_an_empty_subpath_is_filled_from_the_image(engine, name):
    shell(engine, "mkdir /v/empty /v/used && touch /v/used/own", "-v", f"{name}:/v")

    def listing(subpath):
        mount = {"Type": "volume", "Source": name, "Target": "/etc", "VolumeOptions": {"Subpath": subpath}}
        made = call(engine, "POST", f"{V}/containers/create", {"Image": IMAGE, "Cmd": ["ls", "/etc"], "HostConfig": {
            "NetworkMode": "none", "Mounts": [mount]}})
        return engine.docker("start", "-a", made["Id"]).split()

    assert "passwd" in listing("empty") and "passwd" not in listing("used")
    assert shell(engine, "ls /v", "-v", f"{name}:/v").split() == ["empty", "used"]


def test_a_bind_volume_may_have_an_empty_type(engine, name, tmp_path):
    (tmp_path / "file").write_text("bound")
    call(engine, "POST", f"{V}/volumes/create",
         {"Name": name, "DriverOpts": {"type": "", "o": "bind", "device": str(tmp_path)}})
    assert shell(engine, "cat /v/file", "-v", f"{name}:/v") == "bound"


def test_the_volume_filter_matches_the_source_of_a_bind_mount(engine, name, tmp_path):
    made = engine.docker("create", "-v", f"{tmp_path}:/x", IMAGE, "true")
    assert engine.docker("ps", "-aq", "--no-trunc", "--filter", f"volume={tmp_path}") == made


def test_files_can_be_copied_into_the_working_directory_before_the_start(engine, name, tmp_path):
    (tmp_path / "src").mkdir()
    (tmp_path / "src/main").touch()
    engine.docker("create", "--name", name, "--network", "none", "-w", "/new/app", IMAGE, "ls", "src")
    engine.docker("cp", str(tmp_path / "src"), f"{name}:/new/app")
    assert engine.docker("start", "-a", name) == "main"


# ---- Logs ----

@pytest.mark.parametrize("damage", [bytes(3000), b'{"log":"half'], ids=["zeros", "half a record"])
def test_the_first_line_after_a_damaged_end_is_shown(daemon, name, damage):
    """Only on Shoal, because dockerd loses the rest of such a log."""
    daemon.docker("run", "--name", name, "--network", "none", IMAGE, "echo", "started")
    with open(inspect(daemon, name)["LogPath"], "ab") as log:
        log.write(damage)
    daemon.docker("start", "-a", name)
    assert daemon.docker("logs", name).split() == ["started", "started"]


# ---- Execs ----

@pytest.mark.parametrize("connection", ["Connection: Upgrade\r\n", ""], ids=["both headers", "only Upgrade"])
def test_an_exec_runs_from_its_upgrade_until_it_has_an_exit_code(engine, name, connection):
    sleeper(engine, name, "--network", "none")
    made = call(engine, "POST", f"{V}/containers/{name}/exec",
                {"AttachStdin": True, "AttachStdout": True, "Cmd": ["cat"]})["Id"]
    with socket.socket(socket.AF_UNIX) as stream:
        stream.connect(str(engine.sock))
        stream.sendall(f"POST {V}/exec/{made}/start HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n"
                       f"Content-Length: 2\r\n{connection}Upgrade: tcp\r\n\r\n{{}}".encode())
        assert stream.recv(4096).startswith(b"HTTP/1.1 101")
        if isinstance(engine, Dockerd):  # It upgrades the connection before it marks the exec as running.
            wait_for("the start", lambda: get(engine, f"{V}/exec/{made}/json")["Running"])
        assert get(engine, f"{V}/exec/{made}/json")["Running"]
        assert inspect(engine, name)["ExecIDs"] == [made]
        stream.shutdown(socket.SHUT_WR)
        wait_for("the exit", lambda: get(engine, f"{V}/exec/{made}/json")["ExitCode"] == 0)
    wait_for("no exec is listed", lambda: not inspect(engine, name)["ExecIDs"])


# ---- Networks ----

def test_the_mode_bridge_adds_no_network_to_those_that_are_named(engine, name):
    engine.docker("network", "create", "--internal", name)
    call(engine, "POST", f"{V}/containers/create?name={name}", {
        "Image": IMAGE, "Cmd": ["cat", "/proc/net/route"], "HostConfig": {"NetworkMode": "bridge"},
        "NetworkingConfig": {"EndpointsConfig": {name: {}}}})
    assert len(engine.docker("start", "-a", name).splitlines()) == 2  # the heading and the subnet
    assert list(inspect(engine, name)["NetworkSettings"]["Networks"]) == [name]


def test_only_a_stopped_container_can_leave_and_rejoin_the_network_host(engine, name):
    sleeper(engine, name, "--network", "host")
    assert engine.run("network", "disconnect", "host", name).returncode
    engine.docker("stop", name)
    engine.docker("network", "disconnect", "host", name)
    assert not inspect(engine, name)["NetworkSettings"]["Networks"]
    engine.docker("network", "connect", "host", name)
    engine.docker("start", name)
    assert list(inspect(engine, name)["NetworkSettings"]["Networks"]) == ["host"]


def test_a_container_on_an_overlay_is_recreated_from_its_inspect_document(engine, name):
    engine.docker("network", "create", "-d", "overlay", "--attachable", name)
    sleeper(engine, f"{name}-keep", "--network", name)
    sleeper(engine, name, "--network", name)
    old = inspect(engine, name)
    networks = old["NetworkSettings"]["Networks"]
    engine.docker("rm", "-f", name)
    call(engine, "POST", f"{V}/containers/create?name={name}",
         {**old["Config"], "HostConfig": old["HostConfig"], "NetworkingConfig": {"EndpointsConfig": networks}})
    engine.docker("start", name)
    engine.docker("network", "disconnect", name, name)
    call(engine, "POST", f"{V}/networks/{name}/connect", {"Container": name, "EndpointConfig": networks[name]})


# ---- Swarm ----

@pytest.mark.parametrize("kind", ["config", "secret"])
def test_a_file_with_an_execute_bit_can_be_the_entrypoint(engine, name, kind):
    engine.docker(kind, "create", name, "-", text="#!/bin/sh\necho ran\n")
    engine.docker("service", "create", "-d", "--no-resolve-image", "--name", name, "--restart-condition", "none",
                  f"--{kind}", f"src={name},target=/entry,mode=0555", IMAGE, "/entry")
    wait_for("the script's output", lambda: engine.run("service", "logs", "--raw", name).stdout == "ran\n")
    engine.docker("service", "rm", name)


@pytest.mark.parametrize("addresses", [{"AdvertiseAddr": "0.0.0.0"}, {"AdvertiseAddr": "[::]:2377"},
                                       {"AdvertiseAddr": "127.0.0.1", "DataPathAddr": "0.0.0.0"}], ids=json.dumps)
def test_a_swarm_cannot_advertise_a_wildcard_address(engine, addresses):
    engine.docker("swarm", "leave", "--force")
    try:
        refused = request(engine, "POST", f"{V}/swarm/init", {"ListenAddr": "0.0.0.0:2377", **addresses})
        assert refused.status == 400 and b"non-zero IP address" in refused.data
    finally:
        engine.run("swarm", "init", "--advertise-addr", "127.0.0.1", "--listen-addr", "127.0.0.1:2377")


# ---- The daemon ----

def test_a_reload_names_the_settings_that_it_does_not_apply(daemon):
    """Only on Shoal, because dockerd applies these."""
    def reload(settings):
        before = len(daemon.log.read_text())
        (daemon.root / "daemon.json").write_text(json.dumps(settings))
        daemon.process.send_signal(signal.SIGHUP)
        wait_for("the reload", lambda: "reloaded the settings" in daemon.log.read_text()[before:])
        return re.findall(r"the new value of (\S+) is not in effect", daemon.log.read_text()[before:])

    assert sorted(reload({"labels": ["zone=west"], "init": True, "log-level": "info"})) == ["init", "labels"]
    assert reload({}) == []


def test_a_reload_that_blocks_delays_neither_requests_nor_the_next_reload(daemon):
    config, before = daemon.root / "daemon.json", len(daemon.log.read_text())
    config.unlink(missing_ok=True)
    os.mkfifo(config)
    daemon.process.send_signal(signal.SIGHUP)
    with open(config, "w") as pipe:  # The daemon reads until this is closed.
        config.unlink()
        config.write_text('{"init": true}')
        daemon.process.send_signal(signal.SIGHUP)
        daemon.docker("version")
        pipe.write("{}")
    wait_for("both reloads", lambda: daemon.log.read_text()[before:].count("reloaded the settings") == 2)
    assert "the new value of init is not in effect" in daemon.log.read_text()[before:]
    config.write_text("{}")
