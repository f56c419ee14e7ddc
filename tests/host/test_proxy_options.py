"""The options of a route: response headers, compression, the rate limit and the cookie's SameSite attribute."""

import contextlib
import gzip
import http.client
import re
import socket
import subprocess
import time
import zlib

import outside
import pytest
from haproxylib import NEEDS, certificate, connect, get, outcome, route, running_proxy, send, user
from waiting import wait_for

pytestmark = NEEDS
LIMIT_ROUTE_HEADERS, LIMIT_ROUTE_HEADER_BYTES, LIMIT_ROUTE_RATE_CLIENTS = 32, 8 << 10, 50_000
LIMIT_ROUTE_HEADER_NAME = 255
HSTS, YEAR = "Strict-Transport-Security", "max-age=31536000; includeSubDomains"
TEXT = b"".join(b"line %d\n" % number for number in range(20_000))
GZIP = ["Accept-Encoding: gzip"]
slow = pytest.mark.slow


@pytest.fixture(name="proxy", params=outside.HAPROXIES)
def fixture_proxy(request, tmp_path):
    with running_proxy(tmp_path, request.param) as proxy:
        proxy.update(certificates={name: certificate(name) for name in ("a.test", "old.test")})
        yield proxy


def serve(proxy, headers=None, service="web", host="a.test", tasks=None, **labels):
    """Returns the steps of the change."""
    wanted = route(host, **labels)
    wanted["labels"].update({f"shoal.http.header.{name}": value for name, value in (headers or {}).items()})
    proxy.set_tasks(service, *([service] if tasks is None else tasks))
    return proxy.update(routes={service: wanted})


@pytest.fixture(name="task")
def fixture_task():
    """A listener that the test itself serves. It must be requested after `proxy`."""
    with socket.create_server(("127.0.0.1", 81)) as listener:
        listener.settimeout(30)
        yield listener


OWN_TASK = [{"port": 81, "weight": 1}]


def accept(listener):
    """Returns the connection of the next request, which has been read. Health checks are skipped."""
    while True:
        connection = listener.accept()[0]
        connection.settimeout(30)
        with contextlib.suppress(ConnectionError), connection.makefile("rb") as stream:
            if b"\r\n" in stream:
                return connection
        connection.close()


@contextlib.contextmanager
def exchange(listener, head, body=b"", status=200, request=GZIP):
    """Yields the client's response and the task's connection, on which it has sent these headers and `body`."""
    with connect() as client:
        client.sendall("\r\n".join(["GET / HTTP/1.1", "Host: a.test", *request, "", ""]).encode())
        with accept(listener) as server, http.client.HTTPResponse(client) as response:
            server.sendall("\r\n".join([f"HTTP/1.1 {status} X", "Connection: close", *head, "", ""]).encode() + body)
            response.begin()
            yield response, server


def chunk(data):
    return b"%x\r\n%s\r\n" % (len(data), data)


def test_header_values_arrive_unchanged_and_change_without_a_reload(proxy):
    serve(proxy, {"X-Value": "first", "Target": ""})
    serve(proxy, service="other", host="b.test")
    for value in ("default-src 'self'; report-uri /a?b=%20#c", '%[env(HOME)] ${HOME} "\\r\\n" \\', "a; show info", "-",
                  "<<", "if TRUE", "größer  ✓", "".join(map(chr, range(33, 127)))):
        assert "reload" not in serve(proxy, {"X-Value": value, "Target": ""})
        headers = get("a.test").headers
        assert [text.encode("latin-1").decode() for text in headers.get_all("X-Value")] == [value]
        assert sorted(map(str.lower, headers)) == ["app", "content-length", "x-value"]
    proxy.reload()
    assert get("a.test").headers["X-Value"] == value
    assert sorted(map(str.lower, get("b.test").headers)) == ["app", "content-length", "target"]
    serve(proxy, {"App": "replaced"})
    headers = get("a.test").headers
    assert (headers.get_all("App"), headers["Target"], headers["X-Value"]) == (["replaced"], "/", None)


def test_hsts_is_on_every_response_over_https_and_on_none_over_http(proxy):
    def check(status, host="a.test", **how):
        secure, plain = get(host, sni=host, **how), get(host, **how)
        assert (secure.status, secure.headers.get_all(HSTS), plain.headers[HSTS]) == (status, [YEAR], None)

    assert "reload" not in serve(proxy, {HSTS: YEAR}, redirect_from="old.test", allow="127.0.0.1")
    check(200)
    check(308, "old.test")
    check(403, source="127.0.0.2")
    serve(proxy, {HSTS: YEAR}, auth="missing")
    check(401)
    serve(proxy, {HSTS: YEAR}, tasks=[], https="redirect")
    check(503)
    serve(proxy)
    assert get("a.test", sni="a.test").headers[HSTS] is None


@slow
def test_headers_are_on_the_responses_of_the_proxy_itself(proxy):
    serve(proxy, {"X-Frame-Options": "DENY", HSTS: YEAR}, auth="users", users=user("ann", "word"), rate="2/m", tasks=[])
    for status, headers in (401, []), (503, ["Authorization: Basic YW5uOndvcmQ="]), (429, []):
        response = get("a.test", "/", headers, sni="a.test")
        assert (response.status, response.headers["X-Frame-Options"], response.headers[HSTS]) == (status, "DENY", YEAR)


@slow
def test_a_removed_route_leaves_no_option_to_the_next_one(proxy):
    serve(proxy, {"X-Value": "1", HSTS: YEAR}, rate="1/m")
    proxy.update(routes={"web": None})
    proxy.collect()
    serve(proxy, service="next")
    for _ in range(3):
        assert sorted(map(str.lower, get("a.test", sni="a.test").headers)) == ["app", "content-length", "target"]


@slow
def test_the_largest_headers_fit_beside_a_response_that_fills_the_buffer(proxy, task):
    headers = {f"x-{number:02}": "v" for number in range(LIMIT_ROUTE_HEADERS - 1)}
    headers["csp"] = "c" * (LIMIT_ROUTE_HEADER_BYTES - 3 - 5 * len(headers))
    serve(proxy, {**headers, "csp": "short"}, tasks=OWN_TASK)
    assert "reload" not in serve(proxy, headers, tasks=OWN_TASK)
    for cookie in 1, 29_000:
        with exchange(task, ["Content-Length: 60000", "Set-Cookie: " + "x" * cookie], TEXT[:60000]) as (response, _):
            assert {name: response.headers[name] for name in headers} == headers
            assert response.read() == TEXT[:60000]


@slow
def test_a_sticky_cookie_can_be_sent_from_other_sites(proxy):
    for labels, end in ({}, "; SameSite=Lax; Secure"), ({"same_site": "none"}, "; SameSite=None; Secure"):
        serve(proxy, sticky="true", https="redirect", **labels)
        assert get("a.test", sni="a.test").headers["Set-Cookie"].endswith(end)


def test_only_whole_plain_text_is_compressed(proxy, task):
    body, html = TEXT[:50_000], "Content-Type: text/html; charset=utf-8"
    length = f"Content-Length: {len(body)}"
    serve(proxy, tasks=OWN_TASK, compress="true")
    with exchange(task, [html, length, 'ETag: "1"'], body) as (response, _):
        data = response.read()
        assert gzip.decompress(data) == body and len(data) < len(body) / 2
        assert [response.headers[name] for name in ("Content-Encoding", "Vary", "ETag")] == [
            "gzip", "Accept-Encoding", 'W/"1"']
    for head, how in (([html], {"request": []}), ([html, "Cache-Control: no-transform"], {}),
                      ([html, "Content-Encoding: br"], {}), ([], {}),
                      ([html, f"Content-Range: bytes 0-{len(body) - 1}/99999"], {"status": 206}),
                      *(([f"Content-Type: {kind}"], {}) for kind in (
                          "image/png", "text/event-stream", "application/grpc", "application/grpc-web+json",
                          "application/x-ndjson"))):
        with exchange(task, [*head, length], body, **how) as (response, _):
            assert response.read() == body and response.headers["Content-Encoding"] != "gzip", head


def test_a_response_that_could_be_compressed_varies_by_encoding(proxy, task):
    def vary(*head, status=200, request=()):
        body = b"" if status == 304 else TEXT[:5000]
        with exchange(task, [*head, f"Content-Length: {len(body)}"], body, status, request) as (response, _):
            return [name.strip() for line in response.headers.get_all("Vary", []) for name in line.split(",")]

    html, added = "Content-Type: Text/HTML; charset=utf-8", ["Accept-Encoding"]
    serve(proxy, tasks=OWN_TASK, compress="true")
    assert vary(html) == vary(html, request=GZIP) == vary(html, request=["Accept-Encoding: br"]) == added
    assert vary(html, status=206) == vary(status=304) == added
    assert vary(html, "Vary: Origin") == ["Origin", *added]
    for own in ("Origin, accept-encoding", "*"):
        assert vary(html, f"Vary: {own}") == own.split(", ")
    assert vary() == vary("Content-Type: image/png") == vary("Content-Type: image/png", status=304) == []
    assert vary(html, status=404) == vary(html, "Cache-Control: public, no-transform") == []
    serve(proxy, {"Vary": "Cookie"}, tasks=OWN_TASK, compress="true")
    assert vary(html) == vary(html, request=GZIP) == ["Cookie", *added]


@slow
def test_common_types_are_compressed_with_status_200_to_203(proxy, task):
    def is_compressed(kind, status=200):
        head = [f"Content-Type: {kind}", "Content-Length: 5000"]
        with exchange(task, head, TEXT[:5000], status) as (response, _):
            compressed = response.headers["Content-Encoding"] == "gzip"
            assert ("Vary" in response.headers) == compressed
            return compressed

    serve(proxy, tasks=OWN_TASK, compress="true")
    flushes = not proxy.command("show version\n").startswith("2.")
    for kind in ("application/x-javascript", "application/vnd.ms-fontobject", "image/x-icon", "text/calendar"):
        assert is_compressed(kind), kind
    for kind in ("json", "vnd.api+json", "problem+json", "ld+json", "graphql-response+json", "soap+xml", "yaml"):
        assert is_compressed(f"application/{kind}") == flushes, kind
    assert [status for status in (200, 201, 202, 203, 207, 404, 500) if is_compressed("text/html", status)] == [
        200, 201, 202, 203]


@slow
@pytest.mark.parametrize("kind", ["text/event-stream", "application/json", "text/plain"])
def test_compression_holds_back_no_part_of_a_stream(proxy, task, kind):
    serve(proxy, tasks=OWN_TASK, compress="true")
    with exchange(task, [f"Content-Type: {kind}", "Transfer-Encoding: chunked"]) as (response, server):
        decode = zlib.decompressobj(31).decompress if response.headers["Content-Encoding"] else bytes
        for size in range(1, 200, 23):
            event, received = b"data: %s\n\n" % TEXT[:size], b""
            server.sendall(chunk(event))
            while len(received) < len(event):
                received += decode(response.read1())
            assert received == event


@slow
@pytest.mark.parametrize("version", ["--http1.1", "--http2"])
@pytest.mark.parametrize("framing", ["Content-Length: 999999", "Transfer-Encoding: chunked"])
def test_a_cut_compressed_response_does_not_look_complete(proxy, task, version, framing):
    serve(proxy, tasks=OWN_TASK, compress="true")
    command = ["curl", "-sSkN", "-m", "60", "--noproxy", "*", "--resolve", "a.test:443:127.0.0.1", "--compressed",
               version, "https://a.test/"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as curl:
        with accept(task) as server:
            server.sendall(f"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\n{framing}\r\n\r\n".encode())
            server.sendall(chunk(TEXT[:9000]) if "chunked" in framing else TEXT[:9000])
            assert curl.stdout.read(100) == TEXT[:100]
        curl.stdout.read()
    assert curl.returncode in (18, 56, 92)  # a partial file, a reset connection or a reset stream


def admitted(count, host="a.test", **how):
    outcomes = [outcome(host, **how) for _ in range(count)]
    assert set(outcomes) <= {"web", "other", 429}
    return count - outcomes.count(429)


def test_the_rate_is_limited_for_each_route_and_client(proxy):
    for address in "fd00:1::1", "fd00:1::2", "fd00:2::1":
        subprocess.run(["ip", "address", "add", address, "dev", "lo", "nodad"], check=True)
    serve(proxy, rate="5/m")
    serve(proxy, service="other", host="b.test", rate="3/m")
    # The window slides, so one more request passes if a period ends meanwhile.
    assert admitted(10) in (5, 6)
    response = get("a.test", "/", ["X-Forwarded-For: 192.0.2.1"], sni="a.test")
    assert (response.status, response.headers["Retry-After"]) == (429, "60")
    assert admitted(10, "b.test") in (3, 4)
    for source, least in ("127.0.0.2", 5), ("fd00:1::1", 5), ("fd00:1::2", 0), ("fd00:2::1", 5):
        assert admitted(10, source=source) in (least, least + 1), source
    assert "reload" not in serve(proxy, rate="15/m")
    assert admitted(20) in range(9, 13)


@slow
def test_the_counts_of_a_rate_limit_outlast_reloads_and_stay_with_their_route(proxy):
    serve(proxy, rate="2/m")
    assert admitted(5) in (2, 3)
    for number in range(4):
        assert "reload" in serve(proxy, {f"x-{number}": "1"}, service="other", host="b.test", rate="2/m")
    wait_for("the replaced processes to exit", lambda: all(old.poll() is not None for old in proxy.processes[:-1]))
    assert admitted(2, "b.test") == 2
    if not proxy.command("show version\n").startswith("2."):  # which passes nothing on in its first seconds
        assert admitted(2) < 2
    serve(proxy)
    serve(proxy, service="other", host="b.test")
    wait_for("the last one with a limit to exit", lambda: proxy.processes[-2].poll() is not None)


@slow
def test_a_header_may_be_named_like_a_keyword_or_be_long(proxy):
    for value in "1", "":
        headers = {name: value for name in ("if", "unless", "host", "x" * LIMIT_ROUTE_HEADER_NAME)}
        serve(proxy, headers)
        response = get("a.test")
        assert (response.status, {name: response.headers.get(name, "") for name in headers}) == (200, headers)
    longer = route("a.test", **{"header." + "x" * (LIMIT_ROUTE_HEADER_NAME + 1): "1"})
    assert "name is too long" in proxy.call("update", {"routes": {"web": longer}})


@slow
def test_refused_requests_do_not_prolong_the_limit(proxy):
    serve(proxy, rate="1/s")
    wait_for("a refusal", lambda: outcome("a.test") == 429, every=0.01)
    start = time.monotonic()
    for _ in range(3):
        wait_for("an admission", lambda: outcome("a.test") == "web", every=0.01)
    assert time.monotonic() - start > 1.9


@slow
def test_the_rate_limit_precedes_the_password_and_keeps_the_clients_address(proxy):
    subprocess.run(["ip", "address", "add", "fd00:1::1", "dev", "lo", "nodad"], check=True)
    serve(proxy, rate="2/m", auth="users", users=user("ann", "word"), allow="fd00:1::1")
    right, wrong = ["Authorization: Basic YW5uOndvcmQ="], ["Authorization: Basic YW5uOm5v"]
    with connect(source="fd00:1::1") as connection:
        for _ in range(2):
            with send(connection, "a.test", "/", right) as response:
                assert b'"fd00:1::1"' in response.read()
    statuses = [outcome("a.test", "/", wrong, source="fd00:1::1") for _ in range(5)]
    assert statuses.count(429) >= 4


@slow
def test_a_route_with_too_many_clients_denies_nobody_and_affects_no_other(proxy):
    serve(proxy, rate="1/m")
    serve(proxy, service="other", host="b.test", rate="1/m")
    assert admitted(3, "b.test") == 1
    table = re.search(r"table: (rates/\w+),.* used:0", proxy.command("show table\n"))[1]
    # Real clients would need a minute to fill the table, and then its entries expire.
    for first in range(0, LIMIT_ROUTE_RATE_CLIENTS + 1000, 250):
        keys = (f"fd00:{n:x}::" for n in range(first, first + 250))
        proxy.command(";".join(f"set table {table} key {key} data.gpc0 1" for key in keys) + "\n")
    used = int(re.search(rf"table: {table},.* used:(\d+)", proxy.command("show table\n"))[1])
    assert 0.9 * LIMIT_ROUTE_RATE_CLIENTS < used <= LIMIT_ROUTE_RATE_CLIENTS
    for number in range(1, 30):
        assert [outcome("a.test", source=f"127.1.0.{number}") for _ in range(2)] == ["web", 429]
    assert admitted(3, "b.test") == 0
