"""The usage history of a swarm, through the API and `shoal`. Here a sample covers one second."""

import json
import re
import subprocess
import time

import outside
import pytest
from faultlib import paused
from proxylib import enable, fetch, wait_served, web_service
from releases import PREVIOUS_RELEASE
from swarmlib import BIN, IMAGE, Refused
from waiting import check_latency, let_pass, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(2, 1), pytest.mark.timers("history=1s")]

MB = 1 << 20
HOLDS_20_MB = ["sh", "-c", "head -c 20971520 /dev/zero >/dev/shm/held; trap exit TERM; sleep 600 & wait"]
ON_WORKER = {"Constraints": ["node.role==worker"]}
COMMIT = "4f2a9c1" + "0" * 33
STACK = f"""
services:
  web: {{image: '{IMAGE}', stop_grace_period: 0s, command: [sleep, '$SECONDS']}}
"""


def shoal(swarm, *args):
    return subprocess.run([BIN / "shoal", "-H", f"unix://{swarm.socket('m1')}", *args], text=True, capture_output=True)


def history(swarm, subject, query="since=5m", via="m1"):
    """Returns a response that no node has missed because the host is busy."""
    def timely():
        found = swarm.get(via, f"/usage/{subject}/history?{query}")
        return all(node["Reason"] not in ("timeout", "failed") for node in found["Missing"]) and found

    return wait_for(f"the history of {subject}", timely)


def missing(found):
    return {node["Hostname"]: node["Reason"] for node in found["Missing"]}


def wait_tasks(swarm, service, tasks, **how):
    def recorded():
        found = history(swarm, f"services/{service}", **how)
        return tasks in found["Series"]["Tasks"] and found

    return wait_for(f"a sample with {tasks} tasks of {service}", recorded)


def deploy(swarm, seconds, query=""):
    swarm.ask("m1", "PUT", f"/stacks/shop?resolve-image=never{query}",
              {"Files": {"compose.yaml": STACK}, "Variables": {"SECONDS": str(seconds)}}, 90,
              {"X-Shoal-Commit": COMMIT})
    wait_for("the deployment", lambda: swarm.get("m1", "/services/shop_web/history")["Versions"][0].get(
        "Result") == "succeeded", 90)


def test_any_manager_adds_up_the_nodes(swarm, mended):
    began = time.time()
    swarm.service("m1", "held", {"Global": {}}, HOLDS_20_MB, Resources={"Limits": {"MemoryBytes": 64 * MB}})
    for via in swarm.managers:
        wait_for("the sum", lambda: any(
            60 * MB < (value or 0) < 75 * MB for value in history(swarm, "services/held", via=via)["Series"]["Memory"]))
    found = wait_tasks(swarm, "held", 3)
    assert len({len(values) for values in found["Series"].values()}) == 1 and found["Series"]["CPU"][0] is None
    assert history(swarm, "services/held", "since=1h&step=3600")["Summary"]["Recorded"] < time.time() - began + 1
    assert 20 * MB < found["Summary"]["MemoryPeak"] < 30 * MB
    assert (found["Summary"]["MemoryLimit"], found["Summary"]["CPULimit"]) == (64 * MB, None)

    assert re.fullmatch(r"TIME +TASKS +CPU % +TASK PEAK +MEM USAGE +TASK PEAK / LIMIT +NET I/O +BLOCK I/O +NOTES\n"
                        r"[-\d: ]+ (-- +){7}no samples\n(.*\n)*[-\d: ]+ [\d.]+ .* 2\S+MiB / 64MiB .*\n(.*\n)*",
                        shoal(swarm, "service", "stats", "--since=1h", "held").stdout)
    assert re.search(r"^NAME +TASKS.*\nheld +[\d.]+ +[\d.]+% .* / 64MiB .* samples cover \d+[sm]\n",
                     shoal(swarm, "service", "stats", "--since=7d").stdout)
    assert re.fullmatch(r"([mw]\d \S+B / \S+B \S+B / \S+B\n){3}", shoal(
        swarm, "node", "stats", "--since=1m", "--format={{.Name}} {{.MemPeak}} {{.DiskUsage}}").stdout)
    rows = shoal(swarm, "node", "stats", "--until=1s", "--format=json", "self", "w1").stdout.splitlines()
    assert {json.loads(row)["Name"] for row in rows} == {"m1", "w1"}


def test_deployments_are_marked_and_a_new_service_continues_the_history(swarm, mended):
    deploy(swarm, 1000)
    deploy(swarm, 2000, "&message=Cache%20%3Cb%3E%C3%A9")
    swarm.ask("m1", "POST", "/stacks/shop/rollback")
    found = wait_tasks(swarm, "shop_web", 1)
    assert [(event["Kind"], event["Version"]) for event in found["Events"]] == [
        ("deployment", 1), ("deployment", 2), ("rollback", 3)]
    assert [(event["Commit"], event["Message"]) for event in found["Events"][:2]] == [
        (COMMIT, IMAGE), (COMMIT, "Cache <b>é")]
    assert "deployment (4f2a9c1 Cache <b>é)" in shoal(swarm, "service", "stats", "--since=5m", "shop_web").stdout

    swarm.ask("m1", "DELETE", "/stacks/shop")
    wait_for("no stack", lambda: not swarm.get("m1", "/stacks"))
    before = f"since={found['Start']}&until={found['End'] + 1}"
    assert wait_tasks(swarm, "shop_web", 1, query=before)["ID"] == found["ID"]
    wait_for("a new deployment", lambda: deploy(swarm, 1000) or True, 60)
    again = wait_tasks(swarm, "shop_web", 1, query=before)
    assert again["ID"] != found["ID"]


def test_crashes_and_kills_are_marked(swarm, mended):
    once = {"RestartPolicy": {"Condition": "none"}, "Placement": ON_WORKER}
    swarm.service("m1", "crashing", 1, ["sh", "-c", "sleep 1; exit 3"], **once)
    swarm.service("m1", "leaking", 1, ["sh", "-c", "sleep 1; exec tail /dev/zero"], **once,
                  Resources={"Limits": {"MemoryBytes": 16 * MB}, "SwapBytes": 0})
    for service, kind in ("crashing", "crash"), ("leaking", "oom"):
        event, = wait_for(f"the event of {service}", lambda: history(swarm, f"services/{service}")["Events"][1:])
        assert (event["Kind"], event["ServiceName"], event["Hostname"], event["Count"]) == (kind, service, "w1", 1)
        assert event in history(swarm, "nodes/w1")["Events"]
    assert re.fullmatch(r"crashing 1 crash.*\nleaking 1 OOM kill.*\n",
                        shoal(swarm, "service", "stats", "--since=5m", "--format={{.Name}} {{.Notes}}").stdout)
    assert "1 OOM kill" in shoal(swarm, "service", "stats", "--since=5m", "leaking").stdout


def test_the_requests_of_a_route_are_added_up(swarm, mended):
    enable(swarm)
    web_service(swarm, "site", "site.example.test", labels={"shoal.http.https": "off"})
    for node in "m1", "w1":
        wait_served(swarm, node, "site.example.test", tls=False)
    let_pass(2, "the requests so far are in earlier samples")
    since = int(time.time())
    for node in "m1", "w1", "w1":
        assert fetch(swarm, node, "site.example.test", tls=False).status == 200
    assert fetch(swarm, "m1", "site.example.test", "/absent", tls=False).status == 404
    wait_for("four requests", lambda: re.fullmatch(r"site.example.test 4 1 0 \d+ms\n", shoal(
        swarm, "proxy", "stats", f"--since={since}",
        "--format={{.Name}} {{.Requests}} {{.ClientErrors}} {{.ServerErrors}} {{.Latency}}").stdout))
    found = history(swarm, "routes", "since=5m&host=Site.example.test&path=/")
    assert found["Summary"]["Requests"] >= 6 and [event["ServiceName"] for event in found["Events"]] == ["site"]
    assert "REQUESTS" in shoal(swarm, "proxy", "stats", "http://site.example.test/").stdout
    assert "route site.example.test/api not found" in shoal(swarm, "proxy", "stats", "site.example.test/api").stderr


@pytest.mark.parametrize("query, message", [
    ("since=7d", "since"), ("since=1h&until=2h", "ends before it begins"), ("since=4000000000", "in the future"),
    ("until=200h", "keep it for 7 days"), ("step=0", "step"), ("step=60&points=5", "either step or points"),
    ("since=168h&step=1", "more than 20000 points")])
def test_a_bad_range_is_refused(swarm, query, message):
    with pytest.raises(Refused, match=f"^400: .*{message}"):
        swarm.get("m1", f"/usage/nodes/w1/history?{query}")


def test_a_range_is_limited_to_the_last_week(swarm):
    found = history(swarm, "nodes/w1", "since=1&until=4000000000&step=3600")
    assert (found["Step"], found["Start"] % 3600, len(found["Series"]["CPU"])) == (3600, 0, 169)
    assert found["End"] <= time.time()


def test_a_node_that_is_slow_down_or_removed_is_named(make_cluster):
    swarm = make_cluster(1, 1)
    swarm.service("m1", "web", {"Global": {}})
    wait_tasks(swarm, "web", 2)
    with paused(swarm.daemon("w1")):
        for path in "services/web/history?since=5m", "history?kind=services":
            start = time.monotonic()
            assert missing(swarm.get("m1", f"/usage/{path}"))["w1"] in ("timeout", "down")
            check_latency("history_with_stopped_node", time.monotonic() - start, 2)
    swarm.fast_heartbeats("m1")
    swarm.tool("stop", "w1")
    wait_for("w1 is down", lambda: swarm.node_state("m1", "w1") == "down", 60)
    assert missing(wait_tasks(swarm, "web", 1)) == {"w1": "down"}
    done = shoal(swarm, "service", "stats", "--since=5m")
    assert done.returncode == 1 and "\nweb " in done.stdout and "node w1 is down" in done.stderr
    assert set(history(swarm, "nodes/w1")["Series"]["CPU"]) == {None}

    let_pass(3, "the gap is longer than that of a new node")
    swarm.tool("start", "w1")
    wait_for("the gap", lambda: missing(history(swarm, "services/web")).get("w1") == "gap", 60)
    assert 2 in history(swarm, "services/web")["Series"]["Tasks"]
    wait_for("the node's own gap", lambda: re.search("x---+x", "".join(
        "-" if value is None else "x" for value in history(swarm, "nodes/w1")["Series"]["CPU"])))
    assert "no samples for " in shoal(swarm, "node", "stats", "--since=30s", "w1").stdout

    worker = swarm.node_id("w1")
    swarm.ask("m1", "DELETE", "/nodes/w1?force=1")
    assert missing(history(swarm, "services/web"))[worker] == "removed"
    swarm.service("m1", "later", 0)
    assert missing(history(swarm, "services/later")) == {}


def test_a_node_of_the_previous_release_is_named(make_cluster, tmp_path, monkeypatch):
    monkeypatch.delenv("SHOAL_TEST_TIMERS")
    link = tmp_path / "shoald"
    link.symlink_to(outside.release_programs(PREVIOUS_RELEASE) / "shoald")
    swarm = make_cluster(1, 1, shoald=link)
    swarm.service("m1", "web", {"Global": {}})
    assert "compare the versions" in shoal(swarm, "service", "stats", "--since=1h").stderr
    swarm.kill_now("m1")
    swarm.wait_ended("m1")
    link.unlink()
    link.symlink_to(BIN / "shoald")
    swarm.tool("start", "m1")
    swarm.leader()
    wait_for("the worker is named", lambda: missing(history(swarm, "services/web")) == {"w1": "too-old"})
    assert "node w1 runs Shoal 0.4.0, which keeps no history" in shoal(swarm, "node", "stats", "--since=1h").stderr
