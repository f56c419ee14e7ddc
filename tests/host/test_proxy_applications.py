"""What real applications need of the proxy: large headers, uploads and event streams."""

import contextlib
import http.client
import json
import socket
import struct
import subprocess

import outside
import pytest
from haproxylib import NEEDS, certificate, connect, get, outcome, running_proxy
from waiting import assert_stays

pytestmark = [*NEEDS, pytest.mark.slow]
LIMIT_PROXY_HEADER_BYTES, LIMIT_PROXY_HEADERS, LIMIT_PROXY_H2_WINDOW = 32 << 10, 256, 512 << 10
LIMIT_PROXY_H2_STREAMS = 512
CURL = ["curl", "-fsSk", "--noproxy", "*", "--resolve", "a.test:443:127.0.0.1"]
VERSIONS = pytest.mark.parametrize("version", ["--http1.1", "--http2"])


@pytest.fixture(name="proxy", params=outside.HAPROXIES)
def fixture_proxy(request, tmp_path):
    with running_proxy(tmp_path, request.param) as proxy:
        proxy.update(certificates={"a.test": certificate("a.test")})
        yield proxy


@pytest.fixture(name="task")
def fixture_task(proxy):
    """A listener that the test itself serves, behind a route with a short timeout."""
    with socket.create_server(("127.0.0.1", 81)) as listener:
        listener.settimeout(30)
        proxy.serve("web", "a.test", [{"port": 81, "weight": 1}], timeout="1s")
        yield listener


def accept_request(listener):
    """Returns a stream at the start of the next request's body. Health checks are skipped."""
    while True:
        with listener.accept()[0] as connection:
            connection.settimeout(30)
            stream = connection.makefile("rwb")
        try:
            if b"\r\n" in stream:
                return stream
        except ConnectionError:
            pass
        stream.close()


@VERSIONS
def test_large_cookies_reach_a_sticky_task(proxy, version):
    proxy.serve("web", "a.test", ["one", "two"], sticky="true")
    first = get("a.test")
    cookie = "".join(f"c{n}={'x' * 3900}; " for n in range(7)) + first.headers["Set-Cookie"].split(";")[0]
    for _ in range(2):
        body = subprocess.check_output([*CURL, version, "-H", f"Cookie: {cookie}", "https://a.test/"])
        assert dict(json.loads(body))["cookie"] == cookie
    assert len(proxy.app(first.headers["App"]).methods) == 3
    assert outcome("a.test", "/", ["Cookie: " + "x" * LIMIT_PROXY_HEADER_BYTES]) in (400, 431)


@VERSIONS
@pytest.mark.parametrize("count, size, status",
                         [(7, 3900, b"200"), (200, 10, b"200"), (LIMIT_PROXY_HEADERS, 1, b"502")])
def test_a_response_may_set_many_cookies(task, version, count, size, status):
    with subprocess.Popen([*CURL, version, "-w", "%{http_code}", "https://a.test/"], stdout=subprocess.PIPE) as curl:
        with accept_request(task) as stream:
            cookies = b"Set-Cookie: c=%s\r\n" % (b"x" * size) * count
            stream.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n%s\r\n" % cookies)
        assert curl.stdout.read() == status


@VERSIONS
def test_an_upload_outlasts_the_timeout_and_a_reload(proxy, task, version, tmp_path):
    data = bytes(range(256)) * (32 << 10)
    (tmp_path / "upload").write_bytes(data)
    with subprocess.Popen([*CURL, version, "-HExpect:", "--limit-rate", "4M", "-T", tmp_path / "upload",
                           "https://a.test/"]) as curl, accept_request(task) as stream:
        proxy.reload()
        assert stream.read(len(data)) == data
        stream.write(b"HTTP/1.1 204 No Content\r\n\r\n")
    assert curl.returncode == 0


@VERSIONS
def test_events_arrive_one_by_one_beyond_the_timeout_and_a_reload(proxy, task, version):
    with subprocess.Popen([*CURL, version, "-N", "https://a.test/"], stdout=subprocess.PIPE) as curl, \
            accept_request(task) as stream:
        stream.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n")
        for n in range(8):
            stream.write(b"9\r\ndata: %d\n\n\r\n" % n)
            stream.flush()
            assert curl.stdout.read(9) == b"data: %d\n\n" % n
            if n == 0:
                proxy.reload()
            assert_stays("the stream", lambda: curl.poll() is None, 0.2)
        stream.write(b"0\r\n\r\n")
    assert curl.returncode == 0


def test_an_http2_client_may_open_many_streams_with_large_windows(proxy):
    with connect() as connection, connection.makefile("rb") as stream:
        connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0]))
        settings = dict(struct.iter_unpack("!HI", stream.read(int.from_bytes(stream.read(9)[:3], "big"))))
    assert settings.get(3) == LIMIT_PROXY_H2_STREAMS  # SETTINGS_MAX_CONCURRENT_STREAMS
    assert settings.get(4) == LIMIT_PROXY_H2_WINDOW  # SETTINGS_INITIAL_WINDOW_SIZE (RFC 9113, section 6.5.2)


def test_a_sticky_client_moves_when_its_task_crashes(proxy):
    with socket.create_server(("127.0.0.1", 81)) as task, connect() as client:
        crashed = {"port": 81, "weight": 1}
        proxy.serve("web", "a.test", [crashed], sticky="true")
        client.sendall(b"GET / HTTP/1.1\r\nHost: a.test\r\n\r\n")
        with accept_request(task) as stream:
            stream.write(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
        with http.client.HTTPResponse(client) as response:
            response.begin()
    proxy.serve("web", "a.test", [crashed, "one"], sticky="true")
    assert outcome("a.test", "/", ["Cookie: " + response.headers["Set-Cookie"].split(";")[0]]) == "one"


def test_common_headers_reach_a_task_in_their_usual_spelling(proxy):
    sent = [b"Host: a.test", b"Origin: https://a.test", b"Upgrade: websocket", b"Sec-WebSocket-Version: 13",
            b"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==", b"Connection: Upgrade"]
    with socket.create_server(("127.0.0.1", 81)) as listener, connect() as client:
        listener.settimeout(30)
        proxy.serve("web", "a.test", [{"port": 81, "weight": 1}])
        client.sendall(b"\r\n".join([b"GET / HTTP/1.1", *sent, b"", b""]))
        head = b""
        while not head:  # A probe may connect first.
            with listener.accept()[0] as task, contextlib.suppress(ConnectionError):
                head = task.recv(4096)
    names = {line.split(b":")[0] for line in head.splitlines()}
    assert {line.split(b":")[0] for line in sent} | {b"X-Forwarded-For"} <= names


def test_a_request_line_must_be_ascii_and_header_names_tokens(proxy):
    """The one option with which HAProxy accepts the first would also accept the second."""
    proxy.serve("web", "a.test")
    assert outcome("a.test", "/?q=caf%C3%A9") == "web"
    assert outcome("a.test", "/?q=caf\u00e9") == outcome("a.test", "/", ["Transfer-Encoding : chunked"]) == 400
