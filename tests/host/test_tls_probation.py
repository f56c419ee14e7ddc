"""What a TLS client can cost the daemon before it is authenticated, while valid clients are served."""

import contextlib
import math
import os
import re
import resource
import select
import socket
import ssl
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import accesslib
import needs
import pytest
import sanitizers
import shoaldlib
from netnslib import read
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow]

LIMIT_TLS_PROBATION, LIMIT_TLS_PROBATION_FILES = 256, 16
LIMIT_TLS_ADMITTED, LIMIT_TLS_ADMITTED_FILES = 512, 10
LIMIT_TLS_CREDENTIAL_SHARE = 3
LIMIT_HTTP_READ_ONLY_PART = 4  # of 1024 connections
LIMIT_TLS_PROBATION_MS, LIMIT_TLS_PATIENCE_MS = 10000, 5000
LIMIT_TLS_HANDSHAKE_BYTES = 64 << 10
LIMIT_TLS_HANDSHAKE_JOBS = 2
LIMIT_TLS_LONG_TARGETS = 8 << 20
LIMIT_TLS_FAILURES_LOGGED = 10
SPARE_FILES = 20  # that the daemon may open for other reasons
# The host's openssl.cnf may prefer P-384, whose handshakes are so slow that floods outlast the daemon's deadlines.
CURVE = "prime256v1"


@pytest.fixture(scope="module")
def daemon(tmp_path_factory):
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if hard < 16384:
        pytest.skip("needs 16384 descriptors")
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    root = tmp_path_factory.mktemp("probation")
    with accesslib.tls_daemon(root, "--bridge=none", f"--read-only-socket={root}/ro.sock", image=False) as d:
        d.valid, d.anonymous = d.remote(d.token("valid", "admin")), d.remote()
        for remote in d.valid, d.anonymous:
            remote.context.set_ecdh_curve(CURVE)
        d.files = files(d)
        yield d


@pytest.fixture
def held(daemon):
    """A stack for connections. Afterwards the daemon must have released all of them."""
    with contextlib.ExitStack() as stack:
        yield stack
    wait_for("the descriptors are released", lambda: files(daemon) <= daemon.files + SPARE_FILES)


@pytest.fixture
def few_files(daemon):
    before = resource.prlimit(daemon.process.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(daemon.process.pid, resource.RLIMIT_NOFILE, (1024, before[1]))
    yield 1024
    resource.prlimit(daemon.process.pid, resource.RLIMIT_NOFILE, before)


def files(daemon):
    return len(os.listdir(f"/proc/{daemon.process.pid}/fd"))


def memory(daemon):
    return int(re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{daemon.process.pid}/status").read_text())[1]) << 10


def assert_serves(daemon):
    """A client that this busy machine stalls may be evicted, so it may try again."""
    wait_for("TLS is served", lambda: daemon.valid.request("GET", "/services").status == 200, passing=(OSError,))
    assert daemon.local("GET", "/services").status == 200


def is_closed(s):
    poll = select.poll()
    poll.register(s, select.POLLRDHUP)
    return bool(poll.poll(0))


def client_hello():
    out, context = ssl.MemoryBIO(), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_ecdh_curve(CURVE)
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), out, server_hostname="a").do_handshake()
    return out.read()


def hold(daemon, held, count, first=b"", source="127.0.0.2"):
    made = [held.enter_context(daemon.anonymous.tcp(source)) for _ in range(count)]
    for s in made if first else ():
        with contextlib.suppress(ConnectionError):
            s.sendall(first)
    return made


def test_a_burst_of_valid_clients_waits_in_the_backlog(daemon, held):
    """It comes first, because the daemon is impatient for a while after a flood."""
    request = f"GET /_ping HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {daemon.valid.token}\r\n\r\n".encode()
    begin = time.monotonic()

    def send_hello():
        s = held.enter_context(daemon.valid.context.wrap_socket(
            daemon.valid.tcp(), server_hostname=daemon.valid.address, do_handshake_on_connect=False))
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        s.setblocking(False)
        with contextlib.suppress(ssl.SSLWantReadError):
            s.do_handshake()
        s.settimeout(30)
        return s

    def ping(s):
        with contextlib.suppress(OSError):
            s.do_handshake()
            s.sendall(request)
            if s.recv(4096).startswith(b"HTTP/1.1 200 OK\r\n"):
                return "served"
        # One thread computes all of these handshakes. On a busy host, it really is a slow client.
        return "slow" if time.monotonic() - begin >= LIMIT_TLS_PATIENCE_MS / 1000 else "lost"

    # They finish one by one. If they took turns, all of them would be slow on a busy host.
    clients = [send_hello() for _ in range(800)]
    results = [ping(s) for s in clients]
    assert "served" in results and "lost" not in results


@pytest.mark.parametrize("scarce", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_5000_idle_connections(daemon, held, scarce, request):
    limit = request.getfixturevalue("few_files") // LIMIT_TLS_PROBATION_FILES if scarce else LIMIT_TLS_PROBATION
    before = memory(daemon)
    for _ in range(20):
        hold(daemon, held, 250, source="127.0.0.1")
        assert_serves(daemon)
        assert files(daemon) <= daemon.files + limit + SPARE_FILES
    assert sanitizers.skips(sanitizers.MEMORY) or memory(daemon) - before < 4 << 20


def test_a_flood_of_stalled_handshakes_does_not_evict_a_slow_client_elsewhere(daemon, held):
    slow, before, hello = held.enter_context(daemon.valid.connection().sock), memory(daemon), client_hello()
    for first in hello[:40], hello:
        for _ in range(LIMIT_TLS_PROBATION // 50 + 1):
            hold(daemon, held, 50, first)
        assert_serves(daemon)
    assert sanitizers.skips(sanitizers.MEMORY) or memory(daemon) - before < 32 << 20
    slow.sendall(f"GET /_ping HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {daemon.valid.token}\r\n\r\n".encode())
    assert slow.recv(100).startswith(b"HTTP/1.1 200")


def test_concurrent_handshakes_wait_for_a_thread(daemon):
    with ThreadPoolExecutor(8 * LIMIT_TLS_HANDSHAKE_JOBS) as pool:
        assert set(pool.map(lambda _: daemon.valid.request("GET", "/_ping").status, range(100))) == {200}


def test_slow_headers_leave_descriptors_for_everybody_else(daemon, held, few_files):
    for _ in range(3 * few_files // LIMIT_TLS_PROBATION_FILES):
        held.enter_context(daemon.anonymous.socket()).sendall(b"GET /_ping HTTP/1.1\r\nHost: x\r\nX: " + b"a" * 30000)
    assert_serves(daemon)
    assert files(daemon) <= daemon.files + 3 * few_files // LIMIT_TLS_PROBATION_FILES + SPARE_FILES


def test_trickling_does_not_extend_the_deadline(daemon, held):
    silent, shaking = hold(daemon, held, 2)
    heading, admitted = held.enter_context(daemon.anonymous.socket()), held.enter_context(daemon.valid.socket())
    request = f"GET /_ping HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {daemon.valid.token}\r\n\r\n".encode()
    admitted.sendall(request)
    heading.sendall(b"GET /_ping HTTP/1.1\r\nX: ")
    hello = iter(client_hello())

    def trickle():
        for s, byte in (shaking, next(hello)), (heading, ord("a")):
            with contextlib.suppress(OSError):
                s.send(bytes([byte]))
        return all(map(is_closed, (silent, shaking, heading)))

    wait_for("all are closed", trickle, LIMIT_TLS_PROBATION_MS / 1000 + 30, every=0.2)
    assert not is_closed(admitted)


def test_oversized_headers_are_refused(daemon):
    for size in 40 << 10, 100 << 10:
        r = daemon.anonymous.request("GET", "/_ping", headers={"X": "a" * size})
        assert (r.status, r.headers["Server"]) == (431, None)


def test_an_oversized_handshake_is_closed(daemon, held):
    size = 2 * LIMIT_TLS_HANDSHAKE_BYTES - 1000
    message = b"\x01" + size.to_bytes(3, "big") + bytes(size - 1)
    records = (message[at:at + 1000] for at in range(0, len(message), 1000))
    s, = hold(daemon, held, 1, b"".join(b"\x16\x03\x01" + len(r).to_bytes(2, "big") + r for r in records))
    wait_for("it is closed", lambda: is_closed(s), LIMIT_TLS_PROBATION_MS / 1000)


def test_a_body_is_not_read_before_authentication(daemon, held):
    s = held.enter_context(daemon.anonymous.socket())
    s.sendall(b"POST /images/load HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000000\r\n\r\n" + bytes(100000))
    assert read(s).startswith(b"HTTP/1.1 401")
    s.settimeout(0.5)  # timing: the send must not finish, so running out of time passes
    with pytest.raises(OSError):
        s.sendall(bytes(64 << 20))
    assert daemon.anonymous.request("POST", "/services/create", {"Name": "a"}).status == 401


def test_long_urls_share_a_budget(daemon, held):
    target = "/_ping?" + "a" * 1000000
    assert daemon.valid.request("GET", target).status == 200
    stalled = [held.enter_context(daemon.anonymous.socket()) for _ in range(LIMIT_TLS_LONG_TARGETS // 1000000 + 4)]
    for s in stalled:
        with contextlib.suppress(OSError):
            s.sendall(f"GET {target}".encode())
    wait_for("some are closed", lambda: sum(map(is_closed, stalled)) >= 3, LIMIT_TLS_PROBATION_MS / 1000)
    assert_serves(daemon)


@pytest.mark.parametrize("scarce", [True, pytest.param(False, marks=pytest.mark.slow)])
def test_authenticated_clients_leave_room_for_others(daemon, held, scarce, request):
    limit = request.getfixturevalue("few_files") // LIMIT_TLS_ADMITTED_FILES if scarce else LIMIT_TLS_ADMITTED
    idle = held.enter_context(contextlib.closing(daemon.valid.connection()))
    assert accesslib.exchange(idle, "GET", "/_ping", None, daemon.valid.headers).status == 200
    streams = []
    while len(streams) < limit and (stream := held.enter_context(daemon.valid.stream("/events"))).status == 200:
        streams.append(stream)
    assert len(streams) == math.ceil(limit * LIMIT_TLS_CREDENTIAL_SHARE / (LIMIT_TLS_CREDENTIAL_SHARE + 1))
    assert stream.status == 503 and b"too many" in stream.read()
    assert is_closed(idle.sock)
    assert daemon.anonymous.request("GET", "/_ping").status == 401
    assert daemon.remote(daemon.token(f"other-{limit}", "read")).request("GET", "/_ping").status == 200
    assert daemon.local("GET", "/services").status == 200


def test_read_only_clients_leave_room_for_the_administrator(daemon, held):
    def stream():
        c = held.enter_context(contextlib.closing(shoaldlib.Connection(daemon.root / "ro.sock")))
        c.request("GET", "/events")
        return held.enter_context(c.getresponse()).status

    assert {stream() for _ in range(1024 // LIMIT_HTTP_READ_ONLY_PART)} == {200}
    assert stream() == 503
    assert_serves(daemon)


def test_failed_handshakes_are_logged_sparingly(daemon, held):
    def lines():
        return daemon.log.read_text().count("TLS handshake error from 127.0.0.")

    before = lines()
    for s in hold(daemon, held, 10 * LIMIT_TLS_FAILURES_LOGGED, b"\x16\x03\x01\x00\x04junk"):
        s.shutdown(socket.SHUT_WR)
        read(s)
    assert 0 < lines() <= before + 2 * LIMIT_TLS_FAILURES_LOGGED
