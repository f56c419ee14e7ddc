"""GET /containers/{id}/attach/ws, with the SDK's WebSocket client and with frames built by hand."""

import http.client
import os
import random
import signal
import socket
import struct
import threading
from concurrent.futures import ThreadPoolExecutor

import needs
import pytest
from copylib import connect
from enginelib import IMAGE
from waiting import assert_stays, chosen_seed, wait_for

websocket = pytest.importorskip("websocket", reason="needs python3-websocket")
pytestmark = [*needs.ENGINE, pytest.mark.slow]
ALL = "stream=1&stdin=1&stdout=1&stderr=1"
CONTINUATION, TEXT, BINARY, CLOSE, PING, PONG = 0, 1, 2, 8, 9, 10


def run(daemon, name, script, *flags):
    daemon.docker("run", "-di", "--name", name, "--network", "none", *flags, IMAGE, "sh", "-c", script)


def attach(daemon, name, query=ALL, version="1.51", **options):
    return websocket.create_connection(f"ws://x/v{version}/containers/{name}/attach/ws?{query}", socket=connect(daemon),
                                       **options)


def frame(opcode, payload=b"", fin=1):
    return websocket.ABNF.create_frame(payload, opcode, fin).format()


def receive(ws):
    got = ws.recv_frame()
    return got.opcode, got.data


def closed(status):
    return CLOSE, struct.pack("!H", status)


def read(ws, n):
    data = bytearray()
    while len(data) < n:
        opcode, piece = receive(ws)
        assert opcode == BINARY
        data += piece
    return data


@pytest.fixture(scope="module")
def echo(daemon):
    run(daemon, "echo", "exec cat")
    return "echo"


def test_the_streams_are_carried_until_the_container_exits(daemon, name):
    run(daemon, name, "read line; echo out $line; read line; echo err $line >&2")
    ws, errors = attach(daemon, name), attach(daemon, name, "stream=1&stderr=1")
    ws.send("one\n")
    assert read(ws, 8) == b"out one\n"
    errors.send("ignored\n")
    ws.send_binary(b"two\n")
    for client in ws, errors:
        assert (read(client, 8), receive(client), client.sock.recv(1)) == (b"err two\n", closed(1000), b"")
    replay = attach(daemon, name, "logs=1&stdout=1")
    assert (read(replay, 8), receive(replay)) == (b"out one\n", closed(1000))


@pytest.mark.parametrize("version, opcode", [("1.27", TEXT), ("1.41", BINARY)])
def test_older_versions_have_all_streams(daemon, echo, version, opcode):
    ws = attach(daemon, echo, "stream=1", version, subprotocols=["first", "second"])
    ws.send("x")
    assert (ws.subprotocol, receive(ws)) == ("first", (opcode, b"x"))
    ws.close()


def test_the_response_waits_until_no_output_can_be_missed(daemon, name):
    run(daemon, name, "trap 'echo signalled; exit' USR1; echo ready; while true; do read line; done")
    api = daemon.client().api
    wait_for("the signal handler", lambda: api.logs(name))
    shim = int(next(daemon.root.glob(f"exec/*/{api.inspect_container(name)['Id']}/shim.pid")).read_text())
    with ThreadPoolExecutor() as pool:
        os.kill(shim, signal.SIGSTOP)
        try:
            attaching = pool.submit(attach, daemon, name)
            with connect(daemon) as impatient:
                impatient.sendall(f"POST /containers/{name}/attach?{ALL} HTTP/1.1\r\nHost: x\r\n\r\n".encode())
                assert_stays("no response", lambda: not attaching.done(), 0.3)
        finally:
            os.kill(shim, signal.SIGCONT)
        ws = attaching.result()
    os.kill(api.inspect_container(name)["State"]["Pid"], signal.SIGUSR1)
    assert (read(ws, 10), receive(ws)) == (b"signalled\n", closed(1000))


def test_fragments_and_pings_may_arrive_byte_by_byte(daemon, echo):
    ws = attach(daemon, echo)
    for byte in frame(TEXT, b"", 0) + frame(PING, b"p" * 125) + frame(PONG) + frame(CONTINUATION, b"a" * 200, 0):
        ws.sock.send(bytes([byte]))
    assert (receive(ws), read(ws, 200)) == ((PONG, b"p" * 125), b"a" * 200)
    ws.sock.sendall(frame(PING, b"1") + frame(PING) + frame(CONTINUATION, b"b"))
    assert [receive(ws) for _ in range(3)] == [(PONG, b"1"), (PONG, b""), (BINARY, b"b")]
    ws.send_close(4000)
    assert (receive(ws), ws.sock.recv(1)) == (closed(4000), b"")


@pytest.mark.parametrize("garbage", [
    b"\x82\x01x", b"GET / HTTP/1.1\r\n\r\n", b"\xc2\x80\0\0\0\0", b"\x83\x80\0\0\0\0", b"\x8b\x80\0\0\0\0",
    b"\x82\xff" + b"\xff" * 12, frame(CONTINUATION), frame(TEXT, fin=0) + frame(TEXT), frame(PING, fin=0),
    frame(PING, b"x" * 126), frame(CLOSE, b"x"), frame(CLOSE, struct.pack("!H", 1005))], ids=range(12))
def test_garbage_closes_the_connection(daemon, echo, garbage):
    ws = attach(daemon, echo)
    ws.sock.sendall(garbage)
    assert (receive(ws), ws.sock.recv(1)) == (closed(1002), b"")


def test_bad_handshakes_are_refused(daemon, echo):
    good = {"Upgrade": "WebSocket", "Connection": "keep-alive, Upgrade", "Sec-WebSocket-Version": "13",
            "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ=="}

    def ask(container, query="", **changes):
        connection = http.client.HTTPConnection("x")
        connection.sock = connect(daemon)
        connection.request("GET", f"/containers/{container}/attach/ws?{query}", headers={**good, **changes})
        return connection.getresponse()

    assert ask(echo).getheader("Sec-WebSocket-Accept") == "s3pPLMBiTxaQ9kYGzzhZRbK+xOo="  # RFC 6455, section 1.3
    assert [ask("none").status, ask(echo, "detachKeys=nonsense").status] == [404, 400]
    assert [ask(echo, **{name: "AAAA"}).status for name in good] == [400] * 4


def test_backpressure_loses_nothing_in_either_direction(daemon, name):
    run(daemon, name, "exec cat", "--log-driver", "none")
    data = random.Random(chosen_seed()).randbytes(12_000_000)
    ws = attach(daemon, name)
    head = b"\x82\xff" + struct.pack("!Q", len(data)) + b"\0\0\0\0"
    ws.sock.settimeout(0.3)  # timing: it only decides when the test begins to read
    left = memoryview(head + data)
    with pytest.raises(socket.timeout):
        while left:
            left = left[ws.sock.send(left):]
    ws.sock.settimeout(60)
    sender = threading.Thread(target=ws.sock.sendall, args=[left])
    sender.start()
    assert read(ws, len(data)) == data
    sender.join()


def test_pings_of_a_client_that_does_not_read_are_not_queued(daemon, echo):
    ws, count = attach(daemon, echo), 30_000
    ws.sock.sendall(frame(PING, b"p" * 125) * count + frame(PING, b"last"))
    answered = sum(1 for _ in iter(lambda: receive(ws), (PONG, b"last")))
    assert 0 < answered < count
    ws.close()


def test_detach_keys_leave_the_container_running(daemon, name):
    run(daemon, name, "stty -echo; echo ready; exec cat", "-t")
    ws = attach(daemon, name, ALL + "&detachKeys=ctrl-x")
    ws.send_binary(b"\x18")
    while (last := receive(ws))[0] != CLOSE:
        pass
    assert last == closed(1000) and daemon.docker("inspect", "-f", "{{.State.Running}}", name) == "true"


def test_closing_ends_the_input_of_a_container_with_stdin_once(daemon, name):
    daemon.docker("create", "-i", "--name", name, "--network", "none", IMAGE, "wc", "-c")
    ws = attach(daemon, name)
    daemon.docker("start", name)
    ws.sock.sendall(frame(BINARY, b"12345") + frame(CLOSE))
    assert receive(ws) == closed(1000)
    wait_for("the container has counted", lambda: daemon.docker("logs", name) == "5")


def test_a_stopping_daemon_says_so(daemon, echo):
    ws = attach(daemon, echo)
    daemon.stop()
    daemon.start()
    assert receive(ws) == closed(1001)
