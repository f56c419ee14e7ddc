"""HTTP, TCP and readiness probes on one daemon. The test itself is the server, in the container's network."""

import contextlib
import ctypes
import json
import os
import socket
import time

import needs
import pytest
from enginelib import IMAGE, kill
from waiting import wait_for

pytestmark = needs.ENGINE

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"


def state(daemon, name):
    return json.loads(daemon.docker("inspect", name))[0]["State"]


def run(daemon, name, label, *flags, image=IMAGE):
    daemon.docker("run", "-d", "--name", name, "--network", "none", "--label", label, "--health-interval", "50ms",
                  "--health-retries", "1", *flags, image, "sleep", "1000")


def wait_result(daemon, name, status, output, part="Health"):
    def arrived():
        now = state(daemon, name)[part]
        return now["Status"] == status and now["Log"] and now["Log"][-1]["Output"].startswith(output)

    wait_for(f"{status}: {output}", arrived, show=lambda: state(daemon, name))


def listen(daemon, name):
    setns = ctypes.CDLL(None).setns
    with open("/proc/thread-self/ns/net") as home, open(f"/proc/{state(daemon, name)['Pid']}/ns/net") as there:
        assert setns(there.fileno(), 0) == 0
        try:
            server = socket.create_server(("127.0.0.1", 80))
        finally:
            assert setns(home.fileno(), 0) == 0
    server.settimeout(30)
    return server


def accept(server):
    connection = server.accept()[0]
    connection.settimeout(30)
    assert connection.recv(4096).startswith(b"GET /up?a=1 HTTP/1.1\r\nHost: localhost:80\r\n")
    return connection


def test_an_http_probe_sets_the_health_without_a_process(daemon, name):
    since = str(time.time())
    run(daemon, name, "shoal.health.http=80/up?a=1")
    wait_result(daemon, name, "unhealthy", "nothing listens on 127.0.0.1:80")
    with listen(daemon, name) as server:
        for response, status, output in [
            (b"HTTP/1.0 302 Found\r\nLocation: /other\r\n\r\n", "healthy", "HTTP 302 Found"),
            (b"HTTP/1.0 503 Busy\r\n\r\nno database\n", "unhealthy", "HTTP 503 Busy: no database"),
            (b"", "unhealthy", "the connection was closed without a response"),
            (OK, "healthy", "HTTP 200 OK"),
        ]:
            with accept(server) as connection:
                connection.sendall(response)
            wait_result(daemon, name, status, output)
        actions = daemon.docker("events", "--since", since, "--until", str(time.time()), "--filter", "type=container",
                                "--filter", f"container={name}", "--format", "{{.Action}}").splitlines()
    assert actions == ["create", "start"] + ["health_status: unhealthy", "health_status: healthy"] * 2


@pytest.mark.slow
def test_unchanged_results_cost_no_writes_or_descriptors(daemon, name):
    def cost(server, count):
        for _ in range(count):
            accept(server).close()
        logs = {path: path.stat().st_mtime_ns for path in daemon.root.rglob("containers.db-wal")}
        assert logs
        return logs, len(os.listdir(f"/proc/{daemon.process.pid}/fd"))

    run(daemon, name, "shoal.health.http=80/up?a=1")
    with listen(daemon, name) as server:
        before, after = cost(server, 10), cost(server, 30)
    assert after[0] == before[0] and after[1] < before[1] + 10


@pytest.mark.slow
def test_a_flood_is_cut_off_and_a_hang_times_out(daemon, name):
    run(daemon, name, "shoal.health.http=80/up?a=1", "--health-timeout", "2s")
    with listen(daemon, name) as server:
        with accept(server) as connection, pytest.raises(ConnectionError):
            connection.sendall(b"HTTP/1.1 200 OK\r\n\r\n" + bytes(64 << 20))
        with accept(server) as connection, contextlib.suppress(ConnectionResetError):
            connection.sendall(OK[:-1])
            assert not connection.recv(1)
        wait_result(daemon, name, "unhealthy", "Health check exceeded timeout (2s)")
        assert "HTTP 200 OK" in [result["Output"] for result in state(daemon, name)["Health"]["Log"]]


@pytest.mark.slow
def test_a_tcp_probe_closes_cleanly_and_survives_pauses_and_restarts(daemon, name):
    run(daemon, name, "shoal.health.tcp=80", "--health-interval", "300ms")
    for disturb in (lambda: [daemon.docker(verb, name) for verb in ("pause", "unpause")],
                    lambda: daemon.docker("restart", "-t", "0", name),
                    lambda: (daemon.stop(), daemon.start())):
        disturb()
        wait_result(daemon, name, "unhealthy", "nothing listens")
        with listen(daemon, name) as server:
            with server.accept()[0] as connection:
                assert connection.recv(1) == b""
            wait_result(daemon, name, "healthy", "connected")


@pytest.mark.slow
def test_a_socket_that_connects_to_itself_does_not_pass(daemon, name):
    run(daemon, name, "shoal.ready.tcp=40000", "--sysctl", "net.ipv4.ip_local_port_range=40000 40000")
    wait_result(daemon, name, "starting", "nothing listens", "Readiness")


@pytest.mark.slow
def test_readiness_survives_a_crash_of_the_daemon(daemon, name):
    run(daemon, name, "shoal.ready.http=80/up?a=1", "--health-timeout", "60s")
    with listen(daemon, name) as server:
        with accept(server) as connection:
            connection.sendall(OK)
        wait_result(daemon, name, "ready", "HTTP 200", "Readiness")
        kill(daemon)
        daemon.start()
        assert state(daemon, name)["Readiness"]["Status"] == "ready"
    wait_result(daemon, name, "unready", "nothing listens", "Readiness")
    assert "Health" not in state(daemon, name)


@pytest.mark.slow
def test_shared_networks_and_conflicting_probes_are_refused(daemon, name):
    run(daemon, name, "a=b")
    for flags, message in [(["--network", "host"], "network mode host"),
                           (["--network", f"container:{name}"], "network mode container:"),
                           (["--label", "shoal.health.http=80"], "cannot be combined"),
                           (["--no-healthcheck"], "both the test NONE and the label"),
                           (["--health-cmd", "true"], "both a command and the label")]:
        result = daemon.run("create", "--label", "shoal.health.tcp=80", *flags, IMAGE)
        assert result.returncode and message in result.stderr


@pytest.mark.slow
def test_a_label_replaces_the_images_command_and_is_not_inherited(daemon, name):
    run(daemon, name, "shoal.ready.tcp=81", "--health-cmd", "true")
    image = daemon.docker("commit", name)
    daemon.docker("rm", "-f", name)
    assert "shoal.ready.tcp is not inherited" in daemon.run("run", "--rm", image, "true").stderr
    run(daemon, name, "shoal.health.tcp=80", image=image)
    wait_result(daemon, name, "unhealthy", "nothing listens")
    assert "Readiness" not in state(daemon, name)


@pytest.mark.slow
def test_the_hosts_network_is_not_probed_under_its_id(daemon, name):
    network = daemon.docker("network", "inspect", "-f", "{{.Id}}", "host")
    result = daemon.run("create", "--name", name, "--network", network, "--label", "shoal.health.tcp=80", IMAGE)
    assert result.returncode and "network mode host" in result.stderr
