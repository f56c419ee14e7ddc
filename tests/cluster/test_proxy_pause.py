"""`shoal proxy pause` and `resume`: the maintenance page, and what it outlasts."""

import base64
import http.client
import json
import os
import shutil
import signal
import subprocess
import threading

import outside
import pytest
from acmelib import NAME, Pebble, presented
from deploylib import shoal
from followlib import NO_PROXY, served
from proxylib import SERVE, enable, fetch, haproxy_pids, program_replaced, status_of, wait_served, web_service
from releases import PREVIOUS_RELEASE
from repositorylib import Repository, ok
from swarmlib import BIN, IMAGE, Refused
from trafficlib import node_address
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.swarm(1, 1, NO_PROXY), pytest.mark.timers("usage=1s,acme=1s,proxy-check=1s")]
HOST, DEFAULT = "web.test", "Down for maintenance"
PLAIN = {"shoal.http.https": "optional"}
LIMIT, TOTAL = 1000 << 10, 32 << 20


@pytest.fixture(name="site")
def fixture_site(swarm, mended):
    enable(swarm)
    return swarm


@pytest.fixture(name="page")
def fixture_page(tmp_path):
    logo = base64.b64encode(bytes(range(256)) * 900).decode()
    (tmp_path / "page.html").write_text(f'<h1>Back at 10 – 100%</h1><img src="data:image/png;base64,{logo}">')
    return tmp_path / "page.html"


def proxy(swarm, *argv, status=0):
    done = shoal(swarm, "proxy", *argv)
    assert done.returncode == status, done
    return done.stdout + done.stderr


def pages(swarm, host=HOST):
    return {(r.status, r.text) for r in (fetch(swarm, node, host, tls=False) for node in swarm.nodes)}


def problems(swarm):
    return [p["Code"] for p in swarm.get("m1", "/problems?consistent=1")["Problems"] if p["Code"] != "node-warning"]


def wait_site(swarm, host=HOST):
    for node in swarm.nodes:
        wait_served(swarm, node, host, tls=False)


def compose(value, name="web"):
    return json.dumps({"version": "3.8", "services": {name: {
        "image": IMAGE, "command": ["sh", "-c", SERVE], "environment": {"V": str(value)}, "init": True,
        "deploy": {"labels": {"shoal.http.host": HOST, "shoal.http.port": "80", **PLAIN},
                   "update_config": {"monitor": "100ms"}}}}})


def test_a_paused_service_shows_a_page_until_it_is_resumed(site, page):
    (task,) = web_service(site, "web", HOST, labels=PLAIN)
    assert "until `shoal proxy resume web`" in proxy(site, "pause", "web")
    ((status, text),) = pages(site)
    assert status == 503 and DEFAULT in text
    assert "your maintenance page" in proxy(site, "pause", "web", "--page", page)
    assert "your maintenance page" in proxy(site, "pause", "web")
    assert pages(site) == {(503, page.read_text())}
    assert "web is paused [route-paused]" in ok(site, "m1", "status") and "1/1, paused" in proxy(site, "ls")
    assert ok(site, "m1", "status").count("End the pause") == 1
    assert site.get("m1", "/proxy/routes")[0]["PausedAt"] == site.get("m1", "/proxy/pauses/web")["PausedAt"]
    proxy(site, "resume", "web")
    assert pages(site) == {(200, task["ID"])}
    assert problems(site) == [] and "paused" not in proxy(site, "ls")


@pytest.mark.slow
def test_no_request_reaches_the_task_after_the_command(site):
    web_service(site, "web", HOST, labels=PLAIN)
    wait_site(site)
    paused, stop, late, failed = threading.Event(), threading.Event(), [], []

    def visit(node):
        while not stop.is_set():
            after = paused.is_set()
            try:
                response = fetch(site, node, HOST, tls=False)
            except (OSError, http.client.HTTPException) as error:
                failed.append(error)
                continue
            if response.status != 200 and not (response.status == 503 and DEFAULT in response.text):
                failed.append((response.status, response.text))
            if after and paused.is_set():
                late.append(response.status)

    for _ in range(3):
        visitors = [threading.Thread(target=visit, args=(node,)) for node in site.nodes]
        for visitor in visitors:
            visitor.start()
        try:
            proxy(site, "pause", "web")
            paused.set()
            count = len(late)
            wait_for("further requests", lambda count=count: len(late) > count + 20)
        finally:
            stop.set()
            for visitor in visitors:
                visitor.join()
        paused.clear()
        stop.clear()
        proxy(site, "resume", "web")
        assert {status for status, _ in pages(site)} == {200}
    assert set(late) == {503} and not failed
    # The state SC comes from wait_site(), if it asked before the task listened.
    assert not [line for line in site.log("w1").splitlines() if "status 503" in line and "state SC" not in line]


@pytest.mark.slow
def test_a_pause_outlasts_every_kind_of_deployment(site, page, tmp_path):
    file = tmp_path / "compose.yaml"

    def deploy(*args, flags=()):
        file.write_text(compose(*args))
        done = shoal(site, "stack", "deploy", "--detach=false", "--resolve-image=never", *flags, "-c", file, "shop")
        assert done.returncode == 0, done
        return done.stdout + done.stderr

    def assert_paused():
        assert_stays("the page", lambda: pages(site) == {(503, page.read_text())}, 0.5)

    web = "shop_web"
    deploy(1)
    proxy(site, "pause", web, "--page", page)
    assert f"{web} is paused" in deploy(2)
    assert_paused()
    ok(site, "m1", "stack", "rollback", "shop")
    assert_paused()
    file.write_text(compose(3))
    site.inside("m1", "docker", "-H", f"unix://{site.socket('m1')}", "stack", "deploy", "--resolve-image=never",
                "-c", str(file), "shop")
    assert site.get("m1", f"/services/{web}")["Spec"]["TaskTemplate"]["ContainerSpec"]["Env"] == ["V=3"]
    ok(site, "m1", "service", "rollback", web)
    assert_paused()
    ok(site, "m1", "service", "scale", f"{web}=0")
    assert_paused()
    assert problems(site) == ["route-paused"]
    deploy(4, "app", flags=["--prune"])  # a rename
    assert_paused()
    ok(site, "m1", "stack", "rm", "shop")
    deploy(6, "app")
    wait_site(site)


@pytest.mark.slow
def test_a_commit_keeps_the_pause(site, tmp_path):
    with served(site, tmp_path) as shop:
        shop.repository.commit({"compose.yaml": compose(1)})
        shop.follow()
        proxy(site, "pause", f"{shop.name}_web")
        shop.wait_commit(shop.push({"compose.yaml": compose(2)})[0])
        assert shop.value() == "2" and {status for status, _ in pages(site)} == {503}
        ok(site, "m1", "stack", "rm", shop.name)


@pytest.mark.slow
def test_bad_requests_are_refused_and_change_nothing(site, tmp_path):
    web_service(site, "web", HOST, labels=PLAIN, EndpointSpec={"Ports": [{"TargetPort": 80}]})
    site.service("m1", "db", 0)
    file = tmp_path / "page"
    assert "not found" in proxy(site, "pause", "missing", status=1)
    assert "it has no route" in proxy(site, "pause", "db", status=1)
    assert "cannot read" in proxy(site, "pause", "web", "--page", file, status=1)
    for size, message in ((0, "is empty"), (LIMIT + 1, "limit of 1000 KiB")):
        file.write_bytes(b"x" * size)
        assert message in proxy(site, "pause", "web", "--page", file, status=1)
    with pytest.raises(Refused, match="limit of 1000 KiB"):
        site.ask("m1", "POST", "/proxy/pauses/web", {"Page": base64.b64encode(b"x" * 3 * LIMIT).decode()})
    proxy(site, "resume", "web")
    wait_site(site)

    for i in range(TOTAL // LIMIT):
        web_service(site, f"full{i}", f"full{i}.test", 0, {"shoal.http.https": "off"})
        site.ask("m1", "POST", f"/proxy/pauses/full{i}", {"Page": base64.b64encode(b"x" * LIMIT).decode()})
    file.write_bytes(b"y" * (TOTAL % LIMIT + 1))
    assert "limit of 32 MiB" in proxy(site, "pause", "web", "--page", file, status=1)
    done = subprocess.run([BIN / "shoal", "-H", f"unix://{site.socket('m1')}", "proxy", "pause", "web", "--page=-"],
                          input="y" * (TOTAL % LIMIT), text=True, capture_output=True, timeout=90, check=True)
    assert "publishes ports, which stay open" in done.stderr
    proxy(site, "disable")
    assert "the proxy is disabled" in proxy(site, "pause", "web", status=1)
    enable(site)  # The nodes get all pages in one update.
    assert pages(site) == {(503, "y" * (TOTAL % LIMIT))} and pages(site, "full0.test") == {(503, "x" * LIMIT)}
    assert "ProxyPause" in ok(site, "m1", "audit", "--filter", "object=web")


@pytest.mark.slow
def test_the_command_fails_while_a_proxy_serves_as_before(site):
    web_service(site, "web", HOST, labels=PLAIN)
    wait_site(site)
    with program_replaced(site, "/bin/false"):
        said = proxy(site, "pause", "web", status=1)
        assert "w1: cannot start HAProxy" in said and "1 node may still serve web" in said
        assert status_of(site, "w1", HOST) == 200
    proxy(site, "pause", "web")
    assert status_of(site, "w1", HOST) == 503


@pytest.mark.slow
@pytest.mark.parametrize("haproxy", outside.HAPROXIES)
def test_a_pause_outlasts_daemons_and_proxies(make_cluster, page, tmp_path, haproxy):
    swarm = make_cluster(1, 1, shoald=outside.shoald_with_haproxy(haproxy, BIN, tmp_path))
    swarm.fast_heartbeats("m1")
    enable(swarm)
    web_service(swarm, "web", HOST, labels=PLAIN, on=["==m1"])
    proxy(swarm, "pause", "web", "--page", page)
    swarm.tool("kill", "m1", "w1")
    assert pages(swarm) == {(503, page.read_text())}
    for pid in haproxy_pids(swarm, "w1"):
        os.kill(pid, signal.SIGKILL)
    swarm.tool("start", "w1")  # It has no manager.
    assert wait_served(swarm, "w1", HOST, status=503, tls=False).text == page.read_text()
    swarm.tool("kill", "w1")
    swarm.tool("start", "m1")
    swarm.leader()
    assert_stays("the page", lambda: pages(swarm) == {(503, page.read_text())}, 2)
    wait_for("w1 is down", lambda: swarm.node_state("m1", "w1") == "down", 90)
    assert "w1: the node is down" in proxy(swarm, "resume", "web")
    assert [status_of(swarm, node, HOST) for node in ("m1", "w1")] == [200, 503]
    swarm.tool("start", "w1")
    wait_site(swarm)


@pytest.mark.slow
def test_a_certificate_is_issued_and_renewed_during_a_pause(make_cluster):
    swarm = make_cluster(1, 0)
    with Pebble(swarm, lifetime=12) as ca:
        enable(swarm, *ca.flags)
        web_service(swarm, "www", NAME, 0)
        proxy(swarm, "pause", "www")
        ca.point(NAME, node_address("m1"))
        first = presented(swarm, ca.root.read_text())
        wait_for("a renewal", lambda: presented(swarm, ca.root.read_text()) != first, every=0.3)
        assert DEFAULT in fetch(swarm, "m1", NAME).text


@pytest.mark.slow
def test_a_rebuilt_swarm_is_still_paused(make_cluster, page):
    swarm = make_cluster(2, 0, formed=False)
    ok(swarm, "m1", "swarm", "init")
    enable(swarm)
    web_service(swarm, "web", HOST, labels=PLAIN)
    proxy(swarm, "pause", "web", "--page", page)
    repository = Repository(swarm.base).create().enable(swarm)
    swarm.tool("crash", "m1")
    ok(swarm, "m2", "backup", "rebuild", *repository.flags)
    assert wait_served(swarm, "m2", HOST, status=503, tls=False).text == page.read_text()
    swarm.wait_running("m2", "web", 1)
    ok(swarm, "m2", "proxy", "resume", "web")
    wait_served(swarm, "m2", HOST, tls=False)


@pytest.mark.slow
@pytest.mark.peers
def test_a_pause_is_refused_while_a_node_would_ignore_it(make_cluster, tmp_path):
    programs = tmp_path / "bin"
    shutil.copytree(outside.release_programs(PREVIOUS_RELEASE), programs)
    swarm = make_cluster(1, 1, shoald=programs / "shoald")
    enable(swarm)
    web_service(swarm, "web", HOST, labels=PLAIN)
    shutil.rmtree(programs)
    shutil.copytree(BIN, programs)
    swarm.tool("kill", "m1")
    swarm.tool("start", "m1")
    swarm.leader()
    wait_for("only w1 is old", lambda: "upgrade or remove: w1" in proxy(swarm, "pause", "web", status=1))
    swarm.tool("kill", "w1")
    swarm.tool("start", "w1")
    wait_for("the pause is accepted", lambda: shoal(swarm, "proxy", "pause", "web").returncode == 0)
    assert {status for status, _ in pages(swarm)} == {503}
