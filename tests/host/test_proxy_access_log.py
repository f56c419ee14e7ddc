"""The lines that the real HAProxy writes to the access log, as the daemon's parser reads them."""

import contextlib
import json
import re
import socket
import struct
import subprocess

import outside
import pytest
from haproxylib import HAPROXY, NEEDS, certificate, connect, get, route, running_proxy, send, user
from waiting import wait_for

pytestmark = NEEDS
HOST = "web.test"
HEALTH = "/.shoal/health"


@pytest.fixture(params=outside.HAPROXIES)
def proxy(request, tmp_path):
    with running_proxy(tmp_path, request.param) as made:
        made.seen, made.is_old = 0, request.param == "system" and "version 2." in version()
        made.serve("web", HOST)
        yield made


def version():
    return subprocess.run([HAPROXY, "-v"], check=True, capture_output=True, text=True).stdout


def task_of(proxy, name):
    """The configuration tool names a task after its port."""
    return str(proxy.app(name).task["port"])


def stored(proxy):
    return (proxy.dir / "access.log").read_bytes()


def entries(proxy):
    parsed = (proxy.call("parse", line.decode("ascii")) for line in stored(proxy).split(b"\n")[:-1])
    return [json.loads(text) for text in parsed if text]


def logged(proxy, *names):
    """Waits for the next entry, which must be the only new one, and returns these of its fields."""
    new = wait_for("a line", lambda: entries(proxy)[proxy.seen:], show=lambda: stored(proxy))
    assert len(new) == 1, stored(proxy)
    proxy.seen += 1
    return tuple(new[0][name] for name in names)


def exchange(data):
    with connect() as connection:
        connection.sendall(data)
        return int(connection.recv(4096).split()[1])


def curl_h2(proxy, target):
    proxy.update(certificates={HOST: certificate(HOST)})
    subprocess.run(["curl", "-sk", "--noproxy", "*", "--http2", "--resolve", f"{HOST}:443:127.0.0.1",
                    f"https://{HOST}{target}"], check=True, capture_output=True)


def test_a_line_names_the_service_also_for_the_proxys_own_responses(proxy):
    get(HOST, "/a/b", method="POST", source="127.0.0.9")
    assert logged(proxy, "client", "method", "host", "path", "status", "service", "task", "error") == (
        "127.0.0.9", "POST", HOST, "/a/b", 200, "web", task_of(proxy, "web"), "")
    proxy.serve("sticky", "sticky.test", sticky="true")
    assert re.match("shoal_task=[0-9a-f]{32};", get("sticky.test").headers["Set-Cookie"])
    assert logged(proxy, "service", "task") == ("sticky", task_of(proxy, "sticky"))
    cases = {"empty": (503, {}), "moved": (308, {"https": "redirect"}), "closed": (403, {"allow": "192.0.2.0/24"}),
             "login": (401, {"auth": "users", "users": user("a", "b")}), "nobody": (401, {"auth": "users"})}
    for name, (status, labels) in cases.items():
        proxy.update(routes={name: route(f"{name}.test", **labels)})
        assert get(f"{name}.test").status == status
        assert logged(proxy, "status", "service", "task", "error") == (
            status, name, "", "no task was ready" if status == 503 else "")
    get("unknown.test", source="::1")
    assert logged(proxy, "client", "status", "service") == ("::1", 404, "")


def test_the_client_behind_a_trusted_proxy_is_logged_and_its_health_checks_are_not(proxy):
    proxy.front = {"TrustedProxies": ["127.0.0.9/32"]}
    proxy.reload()
    proxy.serve("slow.admin", "slow.test", ["web"], rate="1/m")
    assert get("127.0.0.1", HEALTH).status == 200
    for status in 200, 429:
        assert get("slow.test", headers=["X-Forwarded-For: 2001:db8::7"], source="127.0.0.9").status == status
        assert logged(proxy, "client", "status", "service") == ("2001:db8::7", status, "slow")


@pytest.mark.slow
def test_the_client_in_a_proxy_header_is_logged_also_through_a_replaced_process(proxy):
    proxy.front = {"TrustedProxies": ["127.0.0.9/32"], "ProxyProtocol": True}
    proxy.reload()
    header = b"PROXY TCP4 203.0.113.5 127.0.0.1 4000 80\r\n"
    for probe in b"", header:  # load balancers that only connect
        with connect(source="127.0.0.9") as connection:
            connection.sendall(probe)
    with connect(source="127.0.0.9") as checker, connect(source="127.0.0.9") as visitor:
        checker.sendall(header)
        visitor.sendall(header)
        for _ in range(2):
            assert send(checker, "127.0.0.1", HEALTH).read() == b"OK\n"
            send(visitor, HOST, headers=["X-Forwarded-For: 192.0.2.1"]).read()
            assert logged(proxy, "client", "service") == ("203.0.113.5", "web")
            proxy.reload()
    assert HEALTH.encode() not in stored(proxy)


@pytest.mark.slow
def test_a_sticky_route_names_its_task_after_another_route_or_the_task_was_removed(proxy):
    for name in "web.a", "web.b":
        proxy.serve(name, f"{name}.test", ["web"], sticky="true")
    proxy.update(routes={"web.b": None})
    proxy.collect()
    get("web.a.test")
    assert logged(proxy, "service", "task") == ("web", task_of(proxy, "web"))
    with connect() as connection, send(connection, "web.a.test", "/stream") as response:
        proxy.set_tasks("web.a")
        proxy.collect()
        proxy.app("web").release.set()
        response.read()
    assert logged(proxy, "path", "task") == ("/stream", task_of(proxy, "web"))
    wait_for("the task is forgotten", lambda: any("del map tasks.map" in step for step in proxy.collect()), 90)


def test_no_query_is_written_by_default(proxy):
    get(HOST, "/plain?secret")
    assert logged(proxy, "path") == ("/plain",)
    get(HOST, f"http://{HOST}/absolute?secret")
    assert logged(proxy, "path") == ("/absolute",)
    curl_h2(proxy, "/two?secret")
    assert logged(proxy, "host", "path") == (HOST, "/two")
    for target in f"http://{HOST}?a=/secret", f"http://user:secret@{HOST}/", "/a b?secret", "/%00?secret", "?/secret":
        exchange(f"GET {target} HTTP/1.1\r\nHost: {HOST}\r\n\r\n".encode())
        logged(proxy)
    assert b"secret" not in stored(proxy)


def test_queries_are_written_on_request_except_for_the_ui(proxy):
    proxy.front = {"AccessLog": "query"}
    proxy.update(routes={"ui": route("ui.test")})
    proxy.reload()
    for target in "/none", "/a?b=%20+c&d=/?", "/dash?-":
        get(HOST, target)
        assert logged(proxy, "path") == (target,)
    get(HOST, "/long?" + "=" * 20_000)
    assert logged(proxy, "path") == ("/long?" + "=" * 694 + " [cut]",)
    for name in "ui.test", "UI.test.:80":
        get(name, "/events?token=secret")
        assert logged(proxy, "service", "path") == ("ui", "/events")
    assert b"secret" not in stored(proxy)


def test_nothing_is_written_while_the_log_is_off(proxy):
    proxy.front = {"AccessLog": "off"}
    proxy.reload()
    get(HOST, "/off")
    proxy.front = {}
    proxy.reload()
    get(HOST, "/on")
    assert logged(proxy, "path") == ("/on",)


def test_a_client_cannot_forge_a_field_and_long_texts_are_cut(proxy):
    exchange(b"GET /x HTTP/1.1\r\nHost: a} POST /forged {|#41\x1b[2J\xff\t.\r\n\r\n")
    # Later versions refuse such a request before they have parsed it.
    assert logged(proxy, "service", "method", "host", "path") == (
        ("", "GET", "a}%20POST%20/forged%20{|#41%1B[2J%FF%09.", "/x") if proxy.is_old else ("", "", "", ""))
    assert exchange(b"\x1b[2J\n200 1 web 10.0.0.1 1 1 1 -- - - {h} GET /\n\n") == 400
    assert logged(proxy, "service", "method", "path", "error") == ("", "", "", "the request was not valid")
    get(HOST, "/" + "p" * 699)
    assert logged(proxy, "path") == ("/" + "p" * 699,)
    get("h" * 5000, "/" + '"' * 5000, method="M" * 33)
    assert logged(proxy, "method", "host", "path") == (
        "M" * 32 + " [cut]", "h" * 260 + " [cut]", "/" + '"' * 699 + " [cut]")
    assert max(map(len, stored(proxy).split(b"\n"))) < 4096


def reset(connection):
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()


def test_a_bad_end_is_put_into_words(proxy):
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(30)
        task = {"port": server.getsockname()[1], "weight": 1}
        proxy.serve("raw", "raw.test", [task])
        proxy.serve("hasty", "hasty.test", [task], timeout="1s")

        @contextlib.contextmanager
        def begun(name, response=b""):
            with connect() as client:
                client.sendall(f"POST / HTTP/1.1\r\nHost: {name}\r\nContent-Length: 0\r\n\r\n".encode())
                with server.accept()[0] as accepted:
                    accepted.recv(4096)
                    if response:
                        accepted.sendall(response)
                        client.recv(4096)
                    yield client, accepted

        part = b"HTTP/1.1 200 OK\r\nContent-Length: 9000000\r\n\r\npart"
        if not proxy.is_old:  # which notices that an HTTP/1.1 client has left only when it writes
            with begun("raw.test") as (client, _):
                reset(client)
                assert logged(proxy, "status", "bytes", "error") == (0, 0, "the client left before the response")
        with begun("raw.test", part) as (client, accepted):
            reset(client)
            with contextlib.suppress(ConnectionError):
                accepted.sendall(b"x" * (1 << 20))
            assert logged(proxy, "status", "error") == (200, "the client left during the transfer")
        with begun("raw.test") as (_, accepted):
            accepted.close()
            assert logged(proxy, "status", "error") == (502, "the task closed the connection without a response")
        with begun("raw.test", part) as (_, accepted):
            accepted.close()
            assert logged(proxy, "status", "error") == (200, "the task broke off the transfer")
        with begun("hasty.test"):
            status, error, duration = logged(proxy, "status", "error", "duration_ms")
            assert (status, error) == (504, "timeout: the task did not respond") and duration >= 900


@pytest.mark.parametrize("response", [
    b"", b"HTTP/1.1 103 Early Hints\r\n\r\n", b"HTTP/1.1 206 Partial Content\r\nContent-Length: 9\r\n\r\npart",
    b"HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: chat\r\n\r\n"],
    ids=["silence", "interim", "stream", "tunnel"])
def test_the_status_of_a_request_to_a_lost_task_is_the_one_that_the_client_got(proxy, response):
    with socket.create_server(("127.0.0.1", 0)) as server, connect() as client:
        server.settimeout(30)
        task = {"port": server.getsockname()[1], "weight": 1}
        proxy.serve("raw", "raw.test", [task])
        client.sendall(b"GET / HTTP/1.1\r\nHost: raw.test\r\nConnection: upgrade\r\nUpgrade: chat\r\n\r\n")
        with server.accept()[0] as accepted:
            accepted.recv(4096)
            accepted.sendall(response)
            received = client.recv(4096) if response else b""
            proxy.serve("raw", "raw.test", [{**task, "weight": 0, "lost": True}])
            with contextlib.suppress(ConnectionError):
                received += client.recv(4096)
            final = re.search(rb"HTTP/1.1 (?!103)(\d+)", received)
            assert logged(proxy, "status", "error") == (
                int(final[1]) if final else 0, "the proxy closed the connection, because the task was lost")


@pytest.mark.slow
def test_a_failed_handshake_with_a_task_differs_from_a_refused_connection(proxy):
    proxy.serve("plain", "plain.test", protocol="https")
    assert get("plain.test").status == 503
    assert logged(proxy, "error") == ("the TLS handshake with the task failed: check shoal.http.protocol",)
    proxy.serve("closed", "closed.test", [{"port": 9, "weight": 1}], protocol="https")
    assert get("closed.test").status == 503
    assert logged(proxy, "error") == ("the task refused the connection",)


def test_a_path_that_could_mean_another_route_belongs_to_no_service(proxy):
    proxy.serve("admin", HOST, path="/admin")
    for path in "/x/../admin", "/admin/../x", "//admin/x", "/%61dmin":
        assert get(HOST, path).status == 400
        assert logged(proxy, "path", "service") == (path, "")


def test_a_relayed_request_is_logged_once(proxy):
    with connect(source="127.0.0.9") as connection:
        send(connection, HOST, "/before").read()
        logged(proxy)
        proxy.reload()
        send(connection, HOST, "/relayed").read()
    wait_for("the old HAProxy to exit", lambda: proxy.processes[0].poll() is not None)
    assert logged(proxy, "client", "path", "task") == ("127.0.0.9", "/relayed", task_of(proxy, "web"))
