"""Changes of routes, tasks and certificates in a running HAProxy."""

import itertools
import json
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from haproxylib import NEEDS, certificate, connect, get, outcome, presented, route, running_proxy, send, user
from waiting import chosen_seed, wait_for

pytestmark = NEEDS
LIMIT_PROXY_SPARE_BACKENDS, LIMIT_PROXY_PEM = 64, 14 << 10
BY_SOURCE, LEAST_USED = 1, 2


@pytest.fixture
def proxy(tmp_path):
    with running_proxy(tmp_path) as proxy:
        yield proxy


def test_certificates_change_without_a_reload(proxy):
    first, second, wildcard = certificate("a.test"), certificate("renewed"), certificate("*.w.test")
    assert presented("a.test") is None
    proxy.update(certificates={"a.test": first, "x.w.test": wildcard})
    assert [presented(name) for name in ("a.test", "x.w.test", "y.w.test", "127.0.0.1")] == [
        first["chain"], wildcard["chain"], None, None]
    proxy.reload()
    assert presented("y.w.test") is presented("127.0.0.1") is None
    proxy.update(certificates={"a.test": second, "*.w.test": wildcard, "x.w.test": first})
    assert [presented(name) for name in ("a.test", "x.w.test", "y.w.test")] == [
        second["chain"], first["chain"], wildcard["chain"]]
    proxy.update(complete=True)
    assert presented("a.test") is presented("x.w.test") is None
    assert len(proxy.processes) == 2


@pytest.mark.slow
def test_a_bad_certificate_leaves_all_others_in_use(proxy):
    good, other = certificate("a.test"), certificate("renewed")
    copies = (LIMIT_PROXY_PEM - len(other["key"])) // len(other["chain"])
    proxy.update(certificates={"a.test": good})
    for bad in ({**other, "key": good["key"]}, {**other, "key": "x"}, {**other, "chain": "x"},
                {**other, "chain": other["chain"] + good["chain"][:200]}, certificate("weak", "rsa:1024"),
                {**other, "chain": other["chain"] * (copies + 1)}):
        steps = proxy.update(certificates={"a.test": bad, "b.test": bad, "c.test": good})
        assert "cannot load the certificate of a.test" in steps[0] and "b.test" in steps[1]
        proxy.reload()
        assert [presented(f"{name}.test") for name in "abc"] == [good["chain"], None, good["chain"]]
        assert "a.test" in proxy.call("error")
    annotated = {**other, "chain": "\n\ndisable frontend https\n" + other["chain"] * copies}
    proxy.update(certificates={"a.test": annotated, "b.test": None})
    assert presented("a.test") == other["chain"] and not proxy.call("error")


def test_access_rules_hold_after_every_command(proxy):
    proxy.serve("old", "a.test", allow="127.0.0.2,127.0.0.3")
    proxy.set_tasks("new", "new")
    for routes in ({"old": route("a.test", allow="127.0.0.2,127.0.0.8/29")},
                   {"old": None, "new": route("a.test", allow="127.0.0.2")}):
        proxy.call("update", {"routes": routes})
        for step in proxy.steps():
            assert (outcome("a.test"), get("a.test", source="127.0.0.2").status) == (403, 200), step
    proxy.collect()
    assert outcome("a.test", source="127.0.0.2") == "new"
    proxy.call("update", {"routes": {"new": route("a.test", auth="users", users=user("ann", "x"))}})
    assert [outcome("a.test") for _ in proxy.steps()] == [401]


def test_a_removed_task_finishes_its_response(proxy):
    proxy.serve("web", "a.test", ["old"])
    with connect() as connection, send(connection, "a.test", "/stream") as response:
        assert response.read(1) == b"["
        proxy.serve("web", "a.test", ["new"])
        proxy.collect()
        assert outcome("a.test") == "new"
        proxy.app("old").release.set()
        assert response.read().endswith(b"]")
    assert len(proxy.processes) == 1


def test_a_connection_from_before_a_reload_gets_the_current_route(proxy):
    proxy.update(certificates={"a.test": certificate("a.test")})
    proxy.serve("web", "a.test", ["old"])
    with connect("a.test", "127.0.0.2") as allowed, connect() as refused:
        for connection in allowed, refused:
            send(connection, "a.test").read()
        proxy.reload()
        proxy.serve("web", "a.test", ["new"], allow="127.0.0.2")
        response = send(allowed, "a.test")
        assert (response.headers["App"], response.headers["Connection"]) == ("new", "close")
        assert ["forwarded", "for=127.0.0.2;proto=https"] in json.load(response)
        assert send(refused, "a.test").status == 403
    assert proxy.processes[0].wait(30) == 0


@pytest.mark.slow
@pytest.mark.parametrize("reply", [None, "Out of memory.\n"])
def test_a_failed_command_causes_a_reload(proxy, reply):
    proxy.https_port = 8443
    proxy.call("update", {"routes": {"web": route("a.test", https="redirect")}})
    assert proxy.call("next").strip() in proxy.call("reply", reply)
    assert list(proxy.steps()) == ["reload"]
    assert get("a.test").headers["Location"] == "https://a.test:8443/"


@pytest.mark.slow
def test_backends_are_reused_and_grow_to_a_thousand(proxy):
    def replace(prefix, count):
        for n in range(count):
            proxy.set_tasks(f"{prefix}{n}", f"{prefix}{n % 3}")
        return proxy.update(complete=True, routes={f"{prefix}{n}": route(f"{n}.test") for n in range(count)})

    for prefix in "ab":
        proxy.update(complete=True)
        proxy.collect()
        assert "reload" not in replace(prefix, LIMIT_PROXY_SPARE_BACKENDS)
    assert replace("b", LIMIT_PROXY_SPARE_BACKENDS + 1) == replace("b", 1000) == ["reload"]
    assert replace("b", 1000) == []
    assert all(outcome(f"{n}.test") == f"b{n % 3}" for n in range(1000))
    assert len(proxy.update(routes={"b7": route("7.test", timeout="5s")})) == 2


@pytest.mark.slow
def test_balancing_methods(proxy):
    def by_client():
        return [outcome("a.test", source=f"127.0.1.{n}") for n in range(40)]

    tasks = [{**proxy.app(name, port).task, "weight": 16} for name, port in (("x", 81), ("y", 82))]
    proxy.serve("web", "a.test", tasks, BY_SOURCE)
    before = by_client()
    proxy.update(complete=True)
    proxy.serve("again", "a.test", tasks[1:], BY_SOURCE)
    assert "reload" not in proxy.serve("again", "a.test", tasks, BY_SOURCE)
    assert by_client() == before and set(before) == {"x", "y"}
    proxy.serve("again", "a.test", tasks, LEAST_USED)
    with connect() as connection, send(connection, "a.test", "/stream") as busy:
        assert by_client().count(busy.headers["App"]) < 15


@pytest.mark.slow
def test_interrupted_random_changes_converge(proxy):
    rng, owners, tasks, pairs = random.Random(chosen_seed()), {}, {}, {}
    hosts, paths = ["a.test", "a.test.x"], ["/", "/p", "/p/q", "/pq"]
    for turn in range(200):
        service, host, path = rng.choice("stuvw"), rng.choice(hosts), rng.choice(paths)
        owners = {place: owner for place, owner in owners.items() if owner != service}
        if rng.random() < 0.7:
            owners[host, path] = service
        tasks[service], pairs[host] = service + rng.choice("12"), rng.choice([None, *map(certificate, hosts)])
        in_flight = proxy.call("next")
        proxy.set_tasks(service, tasks[service])
        routes = {s: route(h, path=p, allow=f"127.0.0.0/{rng.randint(22, 24)}") for (h, p), s in owners.items()}
        assert not proxy.call("update", {"complete": True, "routes": routes, "certificates": pairs})
        proxy.call("collect")
        if in_flight:
            assert not proxy.call("reply", proxy.command(in_flight))
        if turn % 4:
            list(itertools.islice(proxy.steps(), rng.randrange(30)))
            continue
        list(proxy.steps())
        assert presented(host) == (pairs[host] and pairs[host]["chain"])
        for host, path in itertools.product(hosts, paths):
            matches = [p for h, p in owners if h == host and f"{path}/".startswith(p.rstrip("/") + "/")]
            assert outcome(host, path) == (tasks[owners[host, max(matches, key=len)]] if matches else 404)
    proxy.update(complete=True)
    wait_for("the deletion of all servers", lambda: not proxy.collect())
    assert "127.0.0.1" not in proxy.command("show servers state\n")
    assert not proxy.command("show map allow.map; show map http.map\n").strip()
    assert len(proxy.processes) == 1


@pytest.mark.slow
def test_changes_and_reloads_lose_no_request(proxy):
    done = threading.Event()

    def client():
        while not done.is_set():
            with connect("a.test") as connection:
                while not done.is_set():
                    response = send(connection, "a.test", headers=["Content-Length: 0"], method="POST")
                    assert response.status == 200 and response.read()
                    if response.will_close:
                        break

    proxy.update(certificates={"a.test": certificate("a.test")})
    proxy.serve("web", "a.test")
    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(client) for _ in range(4)]
        try:
            for n in range(24):
                proxy.serve("web", "a.test", [f"task{n % 5}"], allow=f"127.0.0.0/{8 + n % 9}")
                proxy.update(certificates={"a.test": certificate("a.test" if n % 2 else "renewed")})
                if n % 4 == 0:
                    proxy.reload()
        finally:
            done.set()
    for finished in clients:
        finished.result()
