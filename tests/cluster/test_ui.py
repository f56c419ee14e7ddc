"""The web UI's pages and actions in headless Chromium."""

import base64
import subprocess
import time
from contextlib import ExitStack

import pytest
from browserlib import ENTER, FIREFOX, Browser, in_hub, own_socket, shoal_ui, sign_in
from recoverylib import succeed
from swarmlib import BIN, IMAGE
from tokenlib import LISTEN, PORT, token
from trafficlib import node_address
from waiting import check_latency, wait_for

FLAGS = LISTEN, "--tls-swarm", "--ui"
pytestmark = [pytest.mark.swarm(1, 1, *FLAGS), pytest.mark.timers("usage=1s")]

MARKUP = "<img src=x onerror=alert(1)>"
TALKS = ["sh", "-c", f"trap exit TERM; echo 'hello {MARKUP}'; echo other line; sleep 600 & wait"]


def terminal_exits_with_42(page):
    keys = page.terminal()
    keys.send_keys("stty size" + ENTER)
    page.screenshot("terminal")
    keys.send_keys("exit $((6 * 7))" + ENTER)
    page.sees("exited with status 42")


def test_an_admin_finds_a_problem_and_uses_a_service(swarm, mended, tmp_path):
    swarm.service("m1", "web", 2, TALKS)
    swarm.service("m1", "huge", 1, Resources={"Reservations": {"MemoryBytes": 1 << 50}})
    with in_hub(swarm), shoal_ui(*own_socket(swarm)) as ui, Browser(tmp_path) as page:
        page.driver.get(ui.stdout.readline())
        page.sees("Live", "huge runs 0 of 1 replica", "insufficient resources", "Lower the service's reservations")
        assert "login" not in page.driver.current_url
        assert page.run("return performance.getEntriesByType('resource').filter(r => r.name.includes('/ui/'))"
                        ".reduce((n, r) => n + r.encodedBodySize, 0)") < 90_000

        page.driver.switch_to.active_element.send_keys("/")
        page.driver.switch_to.active_element.send_keys("web" + ENTER)
        page.sees("2/2 running")
        page.act("Scale", value="3")
        page.sees("3/3 running", "web.3")

        page.click("Logs")
        page.sees(f"web.1hello {MARKUP}", f"web.3hello {MARKUP}", "other line")
        page.type("main [type=search]", "hello")
        page.loses("other line")
        assert page.driver.current_url.endswith("/logs?q=hello")
        assert not page.run("return document.querySelector('main img')")

        page.click("web.1")
        terminal_exits_with_42(page)


@pytest.mark.slow
def test_a_port_is_shown_with_its_addresses(swarm, mended, tmp_path):
    for name, port, label in ("named", 8030, "127.0.0.1:8030, [::1]:8029-8030/tcp"), ("open", 8040, "0.0.0.0,::"):
        swarm.service("m1", name, 0)
        swarm.update("m1", f"/services/{name}", {"Labels": {"shoal.publish.on": label}, "EndpointSpec": {
            "Ports": [{"PublishedPort": port + i, "TargetPort": 80 + i} for i in range(2)]}})
    succeed(swarm, "m1", "swarm", "update", "--default-publish-on=10.200.0.0/16")
    try:
        with in_hub(swarm), shoal_ui(*own_socket(swarm)) as ui, Browser(tmp_path) as page:
            page.driver.get(ui.stdout.readline())
            page.click("Services")
            page.sees("127.0.0.1:8030:80, [::1]:8030:80, 10.200.0.0/16:8031:81", "8040:80, 8041:81")
    finally:
        succeed(swarm, "m1", "swarm", "update", "--default-publish-on=")


@pytest.mark.slow
def test_a_stack_token_through_the_cli_and_a_log_that_floods(swarm, mended, tmp_path):
    swarm.service("m1", "hidden", 0)
    swarm.service("m1", "shop_flood", 1, ["sh", "-c", "trap exit TERM; seq 300000; sleep 600 & wait"],
                  LogDriver={"Name": "json-file"})
    swarm.update("m1", "/services/shop_flood", {"Labels": {"com.docker.stack.namespace": "shop"}})
    (tmp_path / "ca.pem").write_text(swarm.get("m1", "/access/ca")["Certificates"])
    options = "-H", f"tcp://{node_address('m1')}:{PORT}", "--tlsverify", "--tlscacert", tmp_path / "ca.pem"
    env = {"SHOAL_TOKEN": token(swarm, "shop", "deploy", Stacks=["shop"]), "NO_PROXY": "*"}
    with in_hub(swarm), shoal_ui(*options, env=env) as ui, Browser(tmp_path) as page:
        page.driver.get(ui.stdout.readline())
        page.click("Services")
        page.sees("shop (deploy)", "shop_flood")
        assert "hidden" not in page.text()
        page.click("shop_flood")
        page.click("Logs")
        page.sees("300000")
        page.act("Scale", value="2")
        page.sees("shop_flood.2300000", "Showing the last 500 of 5000 lines", seconds=120)
        page.click("Tasks")
        page.click("shop_flood.2")
        page.click("Terminal")
        page.click("Connect")
        page.sees("token shop needs the grant exec")
        ui.kill()
        page.sees("Stale", "The daemon does not respond")


@pytest.mark.slow
@pytest.mark.skipif(bool(FIREFOX), reason="it uses Chromium's debugging protocol")
def test_the_overview_of_a_large_swarm(make_cluster, tmp_path):
    """1,000 simulated nodes run 10,000 tasks."""
    swarm = make_cluster(1, 0)
    swarm.update("m1", "/nodes/m1", {"Availability": "drain"})
    agents = [BIN.parent / "bench/bench_agents", "1000", swarm.get("m1", "/swarm")["JoinTokens"]["Worker"],
              f"{node_address('m1')}:2377"]
    note_when_shown = """const text = arguments[0];
        new MutationObserver((_, observer) => document.body?.textContent.includes(text) &&
            (observer.disconnect(), requestAnimationFrame(() => setTimeout(() => { window.shown = Date.now(); }))))
        .observe(document, {childList: true, subtree: true, characterData: true});"""
    with in_hub(swarm), subprocess.Popen(agents, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as crowd, \
            shoal_ui(*own_socket(swarm)) as ui, ExitStack() as stack:
        assert [crowd.stdout.readline().split()[0] for _ in range(2)] == [b"joined", b"open"]
        # On a busy host, a browser that starts earlier takes so much CPU time that the joins' handshakes time out.
        page = stack.enter_context(Browser(tmp_path))
        for i in range(100):
            swarm.service("m1", f"s{i}", 100)
        page.driver.get(ui.stdout.readline())
        page.sees("10000 / 10000", seconds=120)
        page.driver.execute_cdp_cmd("Network.clearBrowserCache", {})
        page.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument",
                                    {"source": f"(function () {{ {note_when_shown} }})('10000 / 10000')"})
        page.driver.refresh()
        shown = wait_for("the overview", lambda: page.run("return window.shown"), every=0.5)
        check_latency("ui_overview", (shown - page.run("return performance.timeOrigin")) / 1000, 1)
        page.screenshot("large")

        page.run("window.shown = 0; " + note_when_shown, "huge runs 0 of 1")
        begin = time.time()
        swarm.service("m1", "huge", 1, Resources={"Reservations": {"MemoryBytes": 1 << 50}})
        check_latency("ui_change", wait_for("the change", lambda: page.run("return window.shown")) / 1000 - begin, 0.2)


@pytest.mark.slow
def test_every_page_and_action_while_nodes_die(make_cluster, tmp_path):
    swarm = make_cluster(3, 2, *FLAGS)
    swarm.fast_heartbeats("m1")
    leader = swarm.leader()
    via, third = (m for m in swarm.managers if m != leader)
    network = swarm.ask(via, "POST", "/networks/create", {"Name": "shop_back", "Driver": "overlay"})["Id"]
    for kind in "secrets", "configs":
        swarm.ask(via, "POST", f"/{kind}/create", {"Name": "unused", "Data": base64.b64encode(b"x").decode()})
    for name, replicas in ("shop_web", 6), ("shop_api", 4), ("shop_cache", 2):
        swarm.service(via, name, replicas, TALKS, networks=[network])
        swarm.update(via, f"/services/{name}", {"Labels": {"com.docker.stack.namespace": "shop"}})
    swarm.service(via, "reports", 1, Resources={"Reservations": {"MemoryBytes": 1 << 50}})
    swarm.ask(via, "POST", f"/images/{IMAGE}/tag?repo=shop/web&tag=2")
    admin, reader = token(swarm, "ops", via=via), token(swarm, "viewer", "read", via=via)

    with in_hub(swarm), Browser(tmp_path) as page:
        sign_in(page, via, "wrong")
        page.sees("This token is not valid")
        sign_in(page, via, admin)
        page.sees("ops (admin)", "5 / 5", "12 / 13")
        page.click("Services")
        page.sees("6/6 running")
        page.screenshot("services")
        page.click("shop_web")
        page.act("Change image", "Show plan", "shop/web:2")
        page.sees("Replaces", "6 tasks")
        page.screenshot("plan")
        page.click("Update")
        page.sees("tasks replaced")
        page.click("Specification")
        page.sees("Changes from the previous", "shop/web:2")
        page.click("Tasks")
        page.loses("updating", 90)
        page.screenshot("service")
        page.act("Roll back")
        wait_for("the rollback", lambda: swarm.get(via, "/services/shop_web")["UpdateStatus"]["State"] ==
                 "rollback_completed", 90)
        page.loses("updating", 90)
        page.done()
        page.act("Rebalance")
        page.sees("Latest rebalance")
        page.done()
        page.act("Restart")
        page.done()
        assert swarm.get(via, "/services/shop_web")["Spec"]["TaskTemplate"]["ForceUpdate"] == 1
        page.click("Logs")
        page.sees("hello")
        page.screenshot("logs")
        page.click("Services")
        page.click("shop_cache")
        page.click("shop_cache.1")
        terminal_exits_with_42(page)

        page.click("Services")
        page.click("shop_cache")
        swarm.update(via, "/services/shop_cache",
                     lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Command=["false"]))
        page.sees("The update of shop_cache is paused", "non-zero exit (1)", "outdated", seconds=90)
        page.act("Roll back")
        page.sees("2/2 running", seconds=90)
        page.done()

        page.click("Nodes")
        page.click("w1")
        page.act("Edit labels", "Save", f"zone={MARKUP}")
        page.sees(f"zone={MARKUP}")
        page.done()
        page.act("Drain")
        page.done()
        assert swarm.get(via, "/nodes/w1")["Spec"]["Availability"] == "drain"
        page.act("Activate")
        page.done()
        page.click("Networks")
        page.sees("shop_back", "shop_api")
        for title, path in ("Secrets", "/secrets"), ("Configs", "/configs"):
            page.click(title)
            page.sees(f"{title}\n", "unused")
            page.act("Remove")
            page.loses("unused")
            assert swarm.get(via, path) == []
        page.click("Activity")
        page.sees("Audit log")
        page.type("main [type=search]", "service")  # the events of the failing tasks can fill the first page
        page.sees("shop_web")
        page.click("Audit log")
        page.sees("token ops", "SecretDelete")
        page.screenshot("audit")

        page.driver.get(f"https://{node_address(via)}:{PORT}/ui/#/")
        swarm.kill_now("w2")
        page.sees("Node w2 is down", seconds=60)
        page.screenshot("overview")
        page.click("Theme")
        page.driver.set_window_size(390, 844)
        page.screenshot("phone")
        assert page.run("return document.documentElement.scrollWidth <= innerWidth")
        page.driver.set_window_size(1280, 900)
        swarm.kill_now(leader)
        page.sees("One more manager failure loses the quorum", "Live", seconds=60)
        page.click("Services")
        page.click("reports")
        page.act("Remove")
        page.loses("reports")

        page.click("Sign out")
        page.type("[name=value]", reader + ENTER)
        page.sees("viewer (read)")
        for section in "Networks", "Secrets", "Configs", "Activity":
            page.click(section)
            wait_for(section, lambda: page.driver.title.startswith(section))
            assert "Remove" not in page.text() and "Audit log" not in page.text()
        for section, item in ("Nodes", "w1"), ("Services", "shop_api"):
            page.click(section)
            page.click(item)
            page.sees("Details")
            assert not page.run("return document.querySelector('main button')")
        page.click("Logs")
        page.sees("hello")
        swarm.kill_now(third)
        page.sees("Stale", "This page shows the state of", seconds=60)
        swarm.tool("start", third)
        page.sees("Live", seconds=60)
        swarm.ask(via, "DELETE", "/tokens/viewer")
        page.sees("The session has ended")
