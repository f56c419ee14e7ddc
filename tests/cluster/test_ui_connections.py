"""The connections to the web UI's host name: each token's share, callers without a token, and heartbeats."""

import contextlib
import json
import re
import socket
import statistics
import time

import pytest
from faultlib import parent
from proxylib import connect, enable, fetch, haproxy_pids, request, wait_served
from swarmlib import IMAGE
from tokenlib import token
from waiting import check_latency, let_pass, wait_for

pytestmark = [pytest.mark.swarm(1, 1), pytest.mark.timers("stream-heartbeat=200ms")]

UI = "ui.localhost"
SHARE = 384  # three quarters of LIMIT_TLS_ADMITTED
LIMIT_TLS_PROBATION = 256
LIMIT_RELAYS = 1024
EMPTY_FRAME = b"\1" + bytes(7)


@pytest.fixture(autouse=True)
def enabled(swarm, mended):
    enable(swarm, "--ui-host", UI)
    for node in "m1", "w1":
        wait_served(swarm, node, UI, "/ui/")


def bearer(swarm, name, role="read", **fields):
    return {"Authorization": f"Bearer {token(swarm, name, role, **fields)}"}


def open_stream(stack, swarm, node, headers, path, method="GET", body=None):
    """Returns the response once its headers have arrived. `stack` closes it."""
    connection = stack.enter_context(contextlib.closing(connect(swarm, node, UI)))
    connection.sock.settimeout(60)
    connection.request(method, path, body, headers)
    return stack.enter_context(connection.getresponse())


def median_seconds(swarm, node, headers):
    """Each request needs a new connection to the daemon. The client's own TLS handshake is not counted."""
    times = []
    for _ in range(31):
        with contextlib.closing(connect(swarm, node, UI)) as connection:
            begin = time.monotonic()
            assert request(connection, "/services", headers).status == 200
            times.append(time.monotonic() - begin)
    return statistics.median(times)


@pytest.mark.slow
@pytest.mark.parametrize("node", ["m1", "w1"])
def test_a_token_at_its_limit_gets_503_and_others_are_served(swarm, node):
    busy, other = bearer(swarm, f"busy-{node}", Stacks=["shop"]), bearer(swarm, f"other-{node}")
    usual = median_seconds(swarm, node, other)
    with contextlib.ExitStack() as stack:
        for _ in range(SHARE):
            wait_for("a stream", lambda: open_stream(stack, swarm, node, busy, "/watch").status == 200)
        for entry in "m1", "w1":
            refused = fetch(swarm, entry, UI, "/_ping", busy)
            assert refused.status == 503 and "has used its share" in json.loads(refused.text)["message"]
        assert re.search(r"token busy-\w+ has used its share", (swarm.dir / "m1" / "shoald.log").read_text())
        assert fetch(swarm, node, UI, "/ui/").status == 200
        check_latency(f"ui_beside_full_token_{node}", median_seconds(swarm, node, other), 2 * usual)
        assert {open_stream(stack, swarm, node, other, "/watch").status for _ in range(12 * 3)} == {200}  # 12 tabs
    wait_served(swarm, node, UI, "/_ping", headers=busy)


def hold_connections(stack, swarm, node, count, head):
    """Takes HAProxy's place at the daemon's socket, for clients that stall. Returns the connections."""
    path = f"/proc/{parent(haproxy_pids(swarm, node)[-1])}/root{swarm.dir}/{node}/run/proxy/daemon"
    held = []
    with contextlib.chdir(path):  # The whole path is too long for an address.
        for _ in range(count):
            held.append(stack.enter_context(socket.socket(socket.AF_UNIX)))
            held[-1].connect("ui.sock")
            held[-1].settimeout(60)
            with contextlib.suppress(BrokenPipeError):  # It was refused.
                held[-1].sendall(b"PROXY TCP4 192.0.2.1 192.0.2.2 1 443\r\n" + head)
    return held


@pytest.mark.slow
def test_unfinished_requests_without_a_token_lock_nobody_out(swarm):
    headers = bearer(swarm, "patient")
    with contextlib.ExitStack() as stack:
        hold_connections(stack, swarm, "m1", LIMIT_TLS_PROBATION + 10, b"GET /ui/ HTTP/1.1\r\n")
        let_pass(1, "the daemon does not evict the newest connections")
        assert fetch(swarm, "m1", UI, "/_ping", headers).status == 200


@pytest.mark.slow
def test_unread_responses_without_a_token_do_not_fill_a_workers_relay(swarm):
    headers = bearer(swarm, "relayed")
    with contextlib.ExitStack() as stack:
        watch = open_stream(stack, swarm, "w1", headers, "/watch?heartbeat=1")
        held = []
        while len(held) <= LIMIT_RELAYS:  # Each burst has more than LIMIT_RELAYS_CONNECTING.
            burst = hold_connections(stack, swarm, "w1", 80, b"GET /ui/ HTTP/1.1\r\nHost: x\r\n\r\n")
            assert {sock.recv(12) for sock in burst} == {b"HTTP/1.1 200"}
            held += burst
        with pytest.raises(ConnectionError):  # The oldest was evicted.
            held[0].send(b"x")
        assert fetch(swarm, "w1", UI, "/_ping", headers).status == 200
        swarm.service("m1", "later", 0)
        assert any(b"later" in line for line in watch)


def test_silent_streams_send_heartbeats_only_on_request(swarm):
    headers = bearer(swarm, "listener", "admin")
    for name, tty in ("quiet", False), ("terminal", True):
        swarm.service("m1", name, 0, ContainerSpec={"Image": IMAGE, "TTY": tty})
    logs = "logs?follow=1&stdout=1"
    beats = {"/watch?": b"\n", "/events?type=plugin": b"\n", "/proxy/logs?follow=1&service=quiet": b"\n",
             f"/services/quiet/{logs}": EMPTY_FRAME, f"/services/terminal/{logs}": b"\n"}
    with contextlib.ExitStack() as stack:
        plain = open_stream(stack, swarm, "w1", headers, "/services/quiet/logs?follow=1&stdout=1")
        streams = {path: open_stream(stack, swarm, "w1", headers, f"{path}&heartbeat=1") for path in beats}
        assert any(line == b"\n" for line in streams.pop("/watch?"))
        for path, stream in streams.items():
            assert (stream.headers["X-Accel-Buffering"], stream.headers["X-Shoal-Warning"]) == ("no", None), path
            if path.startswith("/proxy/logs"):  # It also reports what the log has lost in other tests' bursts.
                lines = (line for line in stream if not line.startswith(b'{"Reason":"lost"'))
                assert next(lines) + next(lines) == 2 * beats[path]
            else:
                assert stream.read(2 * len(beats[path])) == 2 * beats[path], path
        swarm.ask("m1", "DELETE", "/services/quiet")
        assert plain.read() == b""


@pytest.mark.slow
def test_a_silent_terminal_and_a_waiting_deployment_send_heartbeats(swarm):
    headers = bearer(swarm, "worker", "admin")
    task, = swarm.wait_running("m1", swarm.service("m1", "shell", 1), 1)
    with contextlib.ExitStack() as stack:
        created = open_stream(stack, swarm, "w1", {**headers, "Content-Type": "application/json"},
                              f"/tasks/{task['ID']}/exec", "POST",
                              json.dumps({"Cmd": ["sleep", "1000"], "Tty": True, "AttachStdout": True}))
        upgraded = open_stream(stack, swarm, "w1", {
            **headers, "Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
            "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA=="}, f"/exec/{json.load(created)['Id']}/ws?heartbeat=1")
        assert (upgraded.status, upgraded.fp.read(4)) == (101, b"\x82\0" * 2)  # two empty binary messages

        stuck = {"services": {"web": {"image": IMAGE, "deploy": {"placement": {"constraints": ["node.id==none"]}}}}}
        waiting = open_stream(stack, swarm, "w1", {**headers, "Content-Type": "application/yaml"},
                              "/stacks/stuck?wait=1&resolve-image=never&heartbeat=1", "PUT", json.dumps(stuck))
        assert waiting.status == 200 and any(line == b"\n" for line in waiting)


@pytest.mark.slow
def test_no_cache_may_store_a_response_of_the_api_but_the_uis_files_stay_cacheable(swarm):
    admin = bearer(swarm, "cached", "admin")
    wait_served(swarm, "w1", UI, "/_ping", headers=admin)
    for path, headers, status in [("/swarm", admin, 200), ("/services", admin, 200), ("/watch", admin, 200),
                                  ("/services/none", admin, 404), ("/swarm", {}, 401), ("/", {}, 302)]:
        with contextlib.ExitStack() as stack:
            response = open_stream(stack, swarm, "w1", headers, path)
            assert (response.status, response.headers.get_all("Cache-Control")) == (status, ["no-store"]), path
    page = fetch(swarm, "w1", UI, "/ui/")
    script = fetch(swarm, "w1", UI, "/ui/" + re.search(r'src="(?:/ui/)?([^"]+\.js)"', page.text)[1])
    assert page.headers.get_all("Cache-Control") == ["no-cache"]
    assert script.headers.get_all("Cache-Control") == ["max-age=31536000, immutable"]
