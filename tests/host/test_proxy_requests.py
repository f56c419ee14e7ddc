"""What the proxy's rules do with a request."""

import base64
import collections
import contextlib
import ipaddress
import json
import socket
import subprocess

import pytest
from haproxylib import NEEDS, certificate, connect, get, outcome, running_proxy, user
from netnslib import read
from waiting import wait_for

pytestmark = NEEDS
LIMIT_PROXY_ROUTE_LOGINS, LIMIT_PROXY_CLIENT_LOGINS = 50, 20
CLOSED = {"port": 9, "weight": 1}


@pytest.fixture(scope="module")
def proxy(tmp_path_factory):
    with running_proxy(tmp_path_factory.mktemp("proxy")) as proxy:
        proxy.update(certificates={"a.test": certificate("a.test")})
        proxy.serve("root", "a.test,b.test")
        proxy.serve("api", "a.test", path="/api")
        proxy.serve("v2", "a.test", path="/api/v2", strip_path="true")
        proxy.serve("admin", "a.test", path="/admin", allow="127.0.0.9")
        proxy.serve("any", "*.w.test")
        proxy.serve("exact", "x.w.test")
        yield proxy


def login(name, password):
    return ["Authorization: Basic " + base64.b64encode(f"{name}:{password}".encode()).decode()]


def test_the_longest_path_of_whole_segments_wins(proxy):
    expected = {"/": "root", "/api": "api", "/api?x=/v2": "api", "/api/": "api", "/apis": "root", "/api/v2/x": "v2",
                "/api/v22": "api", "/API": "root", "http://a.test/api": "api"}
    assert {path: outcome("a.test", path) for path in expected} == expected
    assert outcome("b.test", "/api") == "root"


def test_hosts_match_exactly_or_by_one_wildcard_label(proxy):
    expected = {"A.Test": "root", "a.test:80": "root", "a.test.": "root", "a.tes": 404, "a.test.x": 404, "xa.test": 404,
                "y.w.test": "any", "X.w.test:80": "exact", "w.test": 404, "z.y.w.test": 404, "[::1]": 404, "": 400,
                "a.test/api": 400, "a.test:80@b.test": 400, "a.test,b.test": 400}
    assert {host: outcome(host) for host in expected} == expected


def test_a_wildcard_gets_no_path_of_a_host_with_its_own_routes(proxy):
    proxy.serve("first", "own.w.test", path="/first")
    proxy.serve("second", "own.w.test", path="/second")
    for name in "first", "second":
        assert outcome("own.w.test", f"/{name}") == name
        assert outcome("own.w.test") == outcome("Own.w.test.:443", "/%41", sni="a.test") == 404
        assert outcome("owner.w.test") == "any"
        proxy.update(routes={name: None})
    assert outcome("own.w.test") == "any"


def test_no_spelling_of_a_restricted_path_reaches_an_application(proxy):
    for path in ("//admin", "/./admin", "/x/../admin", "/api/%2e%2E/admin", "/%61dmin", "/admin%2fx", "/admin;x",
                 "/api/..;/admin", "/api/..%5cadmin", "/\\admin", "/admin%00", "/admin#", "/%zz/../admin", "/api/..",
                 "/api/%0a/../../admin", "/api/%3f/../../admin", "/;x/admin", "/.;/admin", "admin", "/api/v2/../x"):
        assert outcome("a.test", path) == 400, path
    for host in "a.test", "A.TEST", "a.test:80", "a.test.":
        assert outcome(host, "/admin/%41", ["X-Forwarded-For: 127.0.0.9"]) == 403
        assert outcome(host, "/admin/%41", source="127.0.0.9") == "admin"


def test_unambiguous_paths_arrive_unchanged(proxy):
    for path in "/api/a%2Fb", "/api//x", "/api/x;y=1", "/.well-known/x", "/a..b/...", "/%C3%A9%20?q=/../%zz":
        assert get("a.test", path).headers["Target"] == path


def test_the_path_is_stripped(proxy):
    expected = {"/api/v2": "/", "/api/v2/": "/", "/api/v2?q=1": "/?q=1", "/api/v2/api/v2:a%20b?q": "/api/v2:a%20b?q"}
    assert {path: get("a.test", path).headers["Target"] for path in expected} == expected
    assert ["x-forwarded-prefix", "/api/v2"] in json.loads(get("a.test", "/api/v2").body)


@pytest.mark.parametrize("source, node, sni, scheme, port", [("127.0.0.7", "127.0.0.7", None, "http", "80"),
                                                             ("::1", '"[::1]"', "a.test", "https", "443")])
def test_clients_cannot_forge_forwarding_headers(proxy, source, node, sni, scheme, port):
    forged = [f"{name}: forged" for name in ("X-Forwarded-For", "x-forwarded-for", "X_Forwarded_For", "X-Real-IP",
                                             "X_Real_IP", "Forwarded", "X-Forwarded-Proto", "X-Forwarded-Host",
                                             "X-Forwarded-Port", "X-Forwarded-Prefix", "X-Forwarded-User")]
    assert sorted(json.loads(get("a.test", "/", forged, source=source, sni=sni).body)) == [
        ["forwarded", f"for={node};proto={scheme}"], ["host", "a.test"], ["x-forwarded-for", source],
        ["x-forwarded-host", "a.test"], ["x-forwarded-port", port], ["x-forwarded-proto", scheme],
        ["x-real-ip", source]]
    assert b"h2c" not in get("a.test", "/", ["Connection: upgrade", "Upgrade: h2c"]).body


def test_redirects_keep_the_path_and_query(proxy):
    proxy.serve("secure", "s.test,t.test", https="redirect", redirect_from="www.s.test")
    proxy.serve("plain", "p.test", https="off", redirect_from="www.p.test")
    for host, sni, target in (("T.test:80", None, "https://t.test"), ("www.s.test", None, "https://s.test"),
                              ("www.s.test", "a.test", "https://s.test"), ("www.p.test", None, "http://p.test")):
        response = get(host, "/x%20?y=1", sni=sni)
        assert (response.status, response.headers["Location"]) == (308, target + "/x%20?y=1")
    assert outcome("s.test", sni="a.test") == "secure"
    assert (outcome("p.test"), outcome("p.test", sni="a.test")) == ("plain", 404)


def test_a_challenge_is_answered_before_redirects_and_access_rules(proxy):
    proxy.serve("closed", "c.test", https="redirect", allow="127.0.0.9")
    path = "/.well-known/acme-challenge/a-_1"
    proxy.update(challenges={"a-_1": "a-_1.key"})
    assert get("c.test", path).body == get("a.test", path).body == b"a-_1.key"
    assert outcome("c.test", path + "/x") == 308
    proxy.update(challenges={"a-_1": None})
    assert outcome("c.test", path) == 308


def test_only_addresses_in_the_subnets_are_allowed(proxy):
    for subnet in ("0.0.0.0/0", "::/0", "::1/128", "::/127", "7f00::/8", "0.0.0.0/8", "0.0.0.0/1",
                   *(f"127.0.0.160/{bits}" for bits in range(27, 33))):
        proxy.serve("subnet", "n.test", allow=f"10.0.0.0/8,{subnet}")
        for source in "::1", *(f"127.0.0.{n}" for n in (159, 160, 161, 162, 167, 168, 191, 192)):
            allowed = ipaddress.ip_address(source) in ipaddress.ip_network(subnet)
            assert outcome("n.test", source=source) == ("subnet" if allowed else 403), (subnet, source)


def test_an_ipv6_client_cannot_pose_as_the_ipv4_address_within_its_own(proxy):
    source = "2002:7f00:9::1"  # 6to4 for 127.0.0.9
    subprocess.run(["ip", "address", "add", source, "dev", "lo", "nodad"], check=True)
    assert outcome("a.test", "/admin", source=source) == 403
    assert ["x-real-ip", source] in json.loads(get("a.test", source=source).body)


def test_a_password_opens_only_its_own_route(proxy):
    proxy.serve("one", "one.test", auth="users", users=user("ann", "secret") + user("bob", "a:b c"))
    proxy.serve("two", "two.test", auth="users", users=user("ann", "other"))
    proxy.serve("none", "none.test", auth="missing")
    assert get("one.test").headers["WWW-Authenticate"].startswith("Basic ")
    for _ in range(2):
        seen = dict(json.loads(get("one.test", "/", login("ann", "secret")).body))
        assert seen["x-forwarded-user"] == "ann" and "authorization" not in seen
        assert outcome("one.test", "/", login("bob", "a:b c") + login("ann", "other")) == "one"
        assert outcome("one.test", "/", login("ann", "other")) == 401
        assert outcome("two.test", "/", login("ann", "secret")) == 401
        assert outcome("none.test", "/", login("ann", "secret")) == 401
    proxy.serve("one", "one.test", auth="users", users=user("bob", "new"))
    assert outcome("one.test", "/", login("ann", "secret")) == 401


@pytest.mark.slow
def test_wrong_passwords_are_limited_without_locking_out_known_users(proxy):
    proxy.serve("limited", "l.test", auth="users", users=user("ann", "secret"))
    right, wrong = login("ann", "secret"), login("ann", "wrong")
    assert {outcome("l.test", "/", right) for _ in range(LIMIT_PROXY_ROUTE_LOGINS + 1)} == {"limited"}
    one = [outcome("l.test", "/", wrong, source="127.0.0.2") for _ in range(2 * LIMIT_PROXY_CLIENT_LOGINS)]
    assert one.index(429) >= LIMIT_PROXY_CLIENT_LOGINS - 1
    many = [outcome("l.test", "/", wrong, source=f"127.0.1.{n}") for n in range(2 * LIMIT_PROXY_ROUTE_LOGINS)]
    assert many[0] == 401 and 429 in many
    assert outcome("l.test", "/", right, source="127.0.0.2") == "limited"


@pytest.mark.slow
def test_a_slower_hash_allows_fewer_attempts(proxy):
    users = user("bob", "other") + "ann:$2y$10$abcdefghijklmnopqrstuuqflPDzB6gcMhKa1rZqKiun2YGL5sa2u\n"
    proxy.serve("costly", "h.test", auth="users", users=users)
    assert outcome("h.test", "/", login("ann", "secret")) == "costly"
    assert 429 in [outcome("h.test", "/", login("ann", "wrong")) for _ in range(LIMIT_PROXY_CLIENT_LOGINS // 2)]


def test_a_sticky_session_moves_only_when_its_task_leaves(proxy):
    settings = {"sticky": "true", "path": "/shop", "https": "redirect"}
    proxy.serve("sticky", "k.test", ["k1", "k2"], **settings)
    first = get("k.test", "/shop", ["Cookie: shoal_task=unknown"], sni="a.test")
    cookie, attributes = first.headers["Set-Cookie"].split("; ", 1)
    assert attributes == "Path=/shop; HttpOnly; SameSite=Lax; Secure"
    headers = [f"Cookie: a=b,c; {cookie}; shoal_task=outer"]
    proxy.serve("sticky", "k.test", ["k3", {**proxy.app(first.headers["App"]).task, "backup": True}], **settings)
    for _ in range(4):
        again = get("k.test", "/shop", headers, sni="a.test")
        assert (again.headers["App"], again.headers["Set-Cookie"]) == (first.headers["App"], None)
        assert outcome("k.test", "/shop", sni="a.test") == "k3"
    proxy.serve("sticky", "k.test", ["k3"], **settings)
    moved = get("k.test", "/shop", headers, sni="a.test")
    assert moved.headers["App"] == "k3" and cookie not in moved.headers["Set-Cookie"]
    assert get("a.test").headers["Set-Cookie"] is None


def test_weights_divide_the_requests(proxy):
    proxy.serve("weighted", "g.test", ["g1", "g2"])
    proxy.serve("weighted", "g.test", ["g1", {**proxy.app("g2").task, "weight": 9}, {**CLOSED, "backup": True}])
    assert 4 <= collections.Counter(outcome("g.test") for _ in range(50))["g1"] <= 6


def test_a_request_goes_to_another_task_only_if_none_has_received_it(proxy):
    proxy.serve("retry", "r.test", [CLOSED, "good"])
    assert {outcome("r.test", method="POST") for _ in range(4)} == {"good"}
    proxy.app("bad").drops = True
    proxy.serve("retry", "r.test", ["bad", "good"])
    for method in "GET", "POST":
        outcomes = [outcome("r.test", method=method) for _ in range(4)]
        assert outcomes.count(502) == proxy.app("bad").methods.count(method) > 0
    proxy.serve("retry", "r.test", [])
    assert outcome("r.test") == 503


@pytest.mark.slow
@pytest.mark.parametrize("version", ["--http1.1", "--http2"])
def test_curl_gets_its_response_when_a_task_closes_a_reused_connection(proxy, version):
    proxy.serve("closing", "a.test", [version], path="/once")
    statuses = subprocess.check_output(["curl", "-sSk", version, "--noproxy", "*", "--resolve", "a.test:443:127.0.0.1",
                                        "-o", "/dev/null", "-w", "%{http_code} ", "https://a.test/once?[1-3]"])
    assert statuses.split() == [b"200"] * 3 and len(proxy.app(version).methods) > 3


@pytest.mark.slow
def test_a_task_that_refuses_connections_is_excluded_until_it_listens(proxy):
    proxy.serve("local", "f.test", [{"port": 81, "weight": 1}, {**proxy.app("remote").task, "backup": True}])
    wait_for("the backup task", lambda: outcome("f.test") == "remote")
    proxy.app("local", 81)
    wait_for("the local task", lambda: outcome("f.test") == "local")


@pytest.mark.slow
def test_a_silent_task_times_out(proxy):
    proxy.serve("silent", "q.test", timeout="1s")
    assert outcome("q.test", "/silent") == 504
    assert proxy.app("silent").methods == ["GET"]


@pytest.mark.slow
def test_a_silent_upgraded_connection_times_out(proxy):
    upgrade = b"Connection: upgrade\r\nUpgrade: test\r\n\r\n"
    proxy.serve("tunnel", "u.test", [{"port": 82, "weight": 1}], idle_timeout="1s")
    with socket.create_server(("127.0.0.1", 82)) as server, connect() as client, contextlib.ExitStack() as stack:
        server.settimeout(30)
        client.sendall(b"GET / HTTP/1.1\r\nHost: u.test\r\n" + upgrade)

        def request():  # A probe may connect first.
            task = stack.enter_context(server.accept()[0])
            return task.recv(4096) and task

        wait_for("the request", request).sendall(b"HTTP/1.1 101 Switching Protocols\r\n" + upgrade)
        assert read(client).startswith(b"HTTP/1.1 101")


def test_the_web_ui_gets_the_address_of_the_client(proxy, monkeypatch):
    proxy.serve("ui", "ui.test", [], https="redirect")
    assert outcome("ui.test") == 308
    monkeypatch.chdir(proxy.dir)
    with socket.create_server("ui.sock", family=socket.AF_UNIX) as ui, connect("a.test", "127.0.0.7") as client:
        client.sendall(b"GET / HTTP/1.1\r\nHost: ui.test\r\n\r\n")
        ui.settimeout(30)
        with ui.accept()[0] as accepted:
            words = accepted.recv(200).split()
    assert words[0] == b"PROXY" and words[2].endswith(b"127.0.0.7")
