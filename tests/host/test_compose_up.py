"""`docker compose up` must see the exit of a short container, although it subscribes to events while it starts it."""

import contextlib
import http.client
import json
import select
import socket
import socketserver
import threading
import time

import needs
import pytest
from buildlib import command
from enginelib import IMAGE
from waiting import let_pass

pytestmark = [*needs.ENGINE, pytest.mark.slow]

PROJECT = "com.docker.compose.project"
SUBSCRIBE_S = 5  # LIMIT_COMPOSE_SUBSCRIBE_MS


def forward(source, target):
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            if data.startswith(b"GET ") and b"/events" in data.splitlines()[0]:
                let_pass(0.3, "the delay of the subscription")
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)


@pytest.fixture
def late_events(daemon):
    """Returns the address of a proxy for the daemon that delays GET /events."""
    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.socket(socket.AF_UNIX) as upstream:
                upstream.connect(str(daemon.sock))
                threading.Thread(target=forward, args=(self.request, upstream), daemon=True).start()
                forward(upstream, self.request)

    path = daemon.root / "late.sock"
    with socketserver.ThreadingUnixStreamServer(str(path), Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"unix://{path}"
        server.shutdown()
    path.unlink()


@pytest.mark.peers
@pytest.mark.parametrize("client", ["buildx", "buildx-newest"])
def test_compose_sees_an_immediate_exit(daemon, late_events, client, tmp_path):
    service = {"image": IMAGE, "pull_policy": "never", "network_mode": "none", "command": ["echo", "composed"]}
    (tmp_path / "compose.yml").write_text(json.dumps({"services": {"app": service}}))
    for _ in range(2):
        output = command(daemon, client, "compose", "up", cwd=tmp_path, env={"DOCKER_HOST": late_events}, timeout=30)
        assert "composed" in output and "exited with code 0" in output
    command(daemon, client, "compose", "down", cwd=tmp_path)


@contextlib.contextmanager
def starting(daemon, agent="compose/2", oneoff=False, attach=True):
    """Requests the start of a new container of the project "p". Yields its ID and the connection."""
    ident = daemon.docker("create", "--network=none", f"--label={PROJECT}=p",
                          f"--label=com.docker.compose.oneoff={oneoff}", IMAGE, "true")
    with contextlib.ExitStack() as stack:
        stack.callback(daemon.run, "rm", "-f", ident)
        if attach:
            stack.enter_context(daemon.hijack(f"/containers/{ident}/attach?stream=1&stdout=1")[0])
        sock = stack.enter_context(socket.socket(socket.AF_UNIX))
        sock.connect(str(daemon.sock))
        sock.sendall(f"POST /containers/{ident}/start HTTP/1.1\r\nHost: h\r\nUser-Agent: {agent}\r\n\r\n".encode())
        yield ident, sock


def status(sock, seconds=SUBSCRIBE_S - 1):
    """Returns the status of the response, or None if there is none in time."""
    if not select.select([sock], [], [], seconds)[0]:
        return None
    with http.client.HTTPResponse(sock) as response:
        response.begin()
        return response.status


def subscription(daemon, **filters):
    return contextlib.closing(daemon.client().events(filters=filters))


@pytest.mark.parametrize("options", [{"agent": "Docker-Client/28"}, {"oneoff": True}, {"attach": False}], ids=str)
def test_other_starts_do_not_wait(daemon, options):
    with starting(daemon, **options) as (_, sock):
        assert status(sock) == 204


def test_a_subscription_ends_the_wait(daemon):
    with starting(daemon) as (_, first):
        assert status(first, 0.2) is None
        with subscription(daemon, label=f"{PROJECT}=p"):
            assert status(first) == 204
            with starting(daemon) as (_, second):
                assert status(second) == 204


def test_with_unrelated_subscriptions_a_start_waits_until_the_limit(daemon):
    began = time.monotonic()
    with subscription(daemon), starting(daemon) as (_, sock), subscription(daemon, label=f"{PROJECT}=other"):
        assert status(sock, 60) == 204
        assert time.monotonic() - began > SUBSCRIBE_S - 0.1


def test_the_client_or_the_container_goes_away_during_the_wait(daemon):
    with starting(daemon) as (abandoned, first):
        assert status(first, 0.2) is None
        first.close()
        with starting(daemon) as (removed, second):
            assert status(second, 0.2) is None
            daemon.docker("rm", removed)
            assert status(second, 60) == 404
        assert daemon.docker("inspect", "-f", "{{.State.Status}}", abandoned) == "created"


def test_the_daemon_stops_during_the_wait(daemon):
    with starting(daemon) as (_, sock):
        assert status(sock, 0.2) is None
        daemon.stop()
        daemon.start()
