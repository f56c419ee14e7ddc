"""Which tasks get connections and DNS names: readiness probes, shoal.dns.unready and the weight of canaries."""

import collections
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path

import pytest
from swarmlib import BIN, IMAGE, Refused
from trafficlib import (HUB, UDP, answering, dial, host, ids, inside, is_refused, node_address, published, spread, talk,
                        task_address, vip, wait_reached)
from waiting import assert_stays, check_latency, wait_for

pytestmark = pytest.mark.usefixtures("mended")

MS = 1_000_000
PORT = 8080
PROBE = {"Labels": {"shoal.ready.cmd": '["cat", "/ready"]'}, "Healthcheck": {"Interval": 200 * MS}}


@pytest.fixture(scope="module", name="swarm")
def fixture_swarm(make_shared_cluster):
    cluster = make_shared_cluster(1, 1)
    cluster.ask("m1", "POST", "/networks/create", {"Name": "net", "Driver": "overlay"})
    return cluster


@pytest.fixture(name="client")
def fixture_client(swarm):
    return answering(swarm, "client", 1, ["net"], on=["==m1"], DNSConfig={"Nameservers": [HUB]})[0]


def shoal(swarm, *args):
    return swarm.tool("in", "m1", str(BIN / "shoal"), "service", *args).stdout


def paths(swarm, client):
    mesh = [(host(swarm, "hub"), node_address(node), PORT) for node in ("m1", "w1")]
    return [(inside(client), vip(swarm, "web"), 80), *mesh]


def resolve(client, name):
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    query = b"\0\1\1\0\0\1" + bytes(6) + labels + b"\0\0\1\0\1"
    with dial(inside(client), "127.0.0.11", 53, UDP) as resolver:
        resolver.send(query)
        response = resolver.recv(512)
    return {socket.inet_ntoa(response[len(query) + 16 * i + 12:][:4]) for i in range(response[7])}


def wait_resolves(client, name, tasks):
    wait_for(f"the addresses of {name}", lambda: resolve(client, name) == set(map(task_address, tasks)))


def wait_served(swarm, client, tasks):
    for path in paths(swarm, client):
        wait_reached(tasks, *path)


def ready_file(task):
    return Path(f"/proc/{task['Status']['ContainerStatus']['PID']}/root/ready")


def status(swarm, task):
    return swarm.get("m1", f"/tasks/{task['ID']}")["Status"]


def starting(swarm, **more):
    """Creates a service, and returns its two tasks once their probes have failed."""
    def failing():
        tasks = [t for t in swarm.tasks("m1", "web", False) if "HealthOutput" in t["Status"].get("ContainerStatus", {})]
        return len(tasks) == 2 and tasks

    answering(swarm, "web", 0, ["net"], published(PORT), **PROBE, **more)
    swarm.scale("m1", "web", 2)
    return wait_for("two failing probes", failing)


def serving(swarm, client, **more):
    tasks = starting(swarm, **more)
    for task in tasks:
        assert (task["Status"]["State"], task["NoTraffic"]) == ("starting", "waiting until it is ready")
        ready_file(task).touch()
    wait_served(swarm, client, tasks)
    return tasks


def test_an_unready_task_loses_its_traffic_and_gets_it_back(swarm, client):
    tasks = serving(swarm, client)
    with dial(*paths(swarm, client)[0]) as established:
        first = talk(established).task
        good, bad = sorted(tasks, key=lambda t: t["ID"] == first)
        ready_file(bad).unlink()
        wait_resolves(client, "tasks.web", [good])
        wait_served(swarm, client, [good])
        assert talk(established).task == bad["ID"]
    assert status(swarm, bad)["Unready"] and "not ready: cat: can't open '/ready'" in shoal(swarm, "ps", "web")
    ready_file(bad).touch()
    wait_resolves(client, "tasks.web", tasks)
    wait_served(swarm, client, tasks)
    assert "Unready" not in status(swarm, bad) and "HealthOutput" not in status(swarm, bad)["ContainerStatus"]


@pytest.mark.slow
def test_an_unready_task_leaves_the_balancers_at_once(swarm, client):
    good, bad = serving(swarm, client, on=["==w1"])
    every, since = paths(swarm, client), time.time()
    ready_file(bad).unlink()
    wait_for("its removal", lambda: all(set(spread(4, *path)) == {good["ID"]} for path in every), every=0.005)
    removed = time.time()
    container = bad["Status"]["ContainerStatus"]["ContainerID"]
    log = swarm.get("w1", f"/containers/{container}/json")["State"]["Readiness"]["Log"]
    ends = [datetime.fromisoformat(result["End"]).timestamp() for result in log if result["ExitCode"]]
    failed = since if len(ends) == len(log) else min(end for end in ends if end > since)
    check_latency("unready_withdrawn", removed - failed, 0.2)


@pytest.mark.slow
def test_a_new_daemon_keeps_readiness_and_reports_nothing_new(swarm, client):
    good, bad = tasks = serving(swarm, client, on=["==w1"])
    ready_file(bad).unlink()
    wait_for("the report", lambda: status(swarm, bad).get("Unready"))
    before = [status(swarm, task) for task in tasks]
    swarm.tool("kill", "w1")
    swarm.tool("start", "w1")
    assert_stays("the statuses", lambda: [status(swarm, task) for task in tasks] == before, 2)
    wait_served(swarm, client, [good])
    ready_file(bad).touch()
    wait_served(swarm, client, tasks)


@pytest.mark.slow
def test_without_a_manager_an_unready_task_takes_only_forwarded_connections(make_cluster):
    swarm = make_cluster(1, 2)
    swarm.ask("m1", "POST", "/networks/create", {"Name": "net", "Driver": "overlay"})
    first, second = sorted(starting(swarm, on=["!=m1"]), key=lambda t: swarm.node_name(t["NodeID"]))
    via_w1, via_w2 = ((host(swarm, "hub"), node_address(node), PORT) for node in ("w1", "w2"))
    for task in first, second:
        ready_file(task).touch()
    wait_reached([first, second], *via_w2)
    ready_file(second).unlink()
    wait_for("the report", lambda: status(swarm, second).get("Unready"))
    wait_reached([first], *via_w1)
    swarm.tool("stop", "m1")
    ready_file(second).touch()
    wait_reached([first, second], *via_w2)
    ready_file(first).unlink()
    wait_for("w1 avoids its own task", lambda: is_refused(*via_w1))
    assert set(spread(16, *via_w2)) == ids([first, second])


@pytest.mark.slow
def test_changing_output_is_reported_ever_less_often(swarm):
    def count():
        return int(Path(f"{ready_file(task)}.count").stat().st_size)

    answering(swarm, "web", 0, Labels={"shoal.ready.cmd": "echo >>/ready.count; wc -l </ready.count; false"},
              Healthcheck={"Interval": 50 * MS})
    swarm.scale("m1", "web", 1)
    task, = wait_for("an output", lambda: [t for t in swarm.tasks("m1", "web", False)
                                           if "HealthOutput" in t["Status"].get("ContainerStatus", {})])
    wait_for("24 probes", lambda: count() >= 24)
    assert int(status(swarm, task)["ContainerStatus"]["HealthOutput"]).bit_count() == 1


@pytest.mark.slow
def test_unready_tasks_resolve_only_with_the_label(swarm, client):
    tasks = starting(swarm, labels={"shoal.dns.unready": "true"})
    wait_resolves(client, "tasks.web", tasks)
    for task in tasks:
        wait_resolves(client, f"web.{task['Slot']}", [task])
        wait_resolves(client, task["ID"], [task])  # its hostname
    assert len(resolve(client, "web") - set(map(task_address, tasks))) == len(resolve(client, "web")) == 1
    ready_file(tasks[0]).touch()
    wait_served(swarm, client, tasks[:1])
    shoal(swarm, "update", "-d", "--dns-unready=false", "web")
    wait_resolves(client, "tasks.web", tasks[:1])


@pytest.mark.slow
@pytest.mark.parametrize("program", ["docker", str(BIN / "shoal")], ids=["docker", "shoal"])
def test_probes_come_from_a_stack_file_and_an_update_waits_for_them(swarm, program):
    stack = swarm.base / "probes.yml"
    stack.write_text(f"""
version: "3.8"
services:
  web:
    image: {IMAGE}
    command: httpd -f -h /etc
    stop_signal: SIGKILL
    labels: {{shoal.health.tcp: 80, shoal.ready.http: 80/hostname}}
    healthcheck: {{interval: 200ms, retries: 100}}
    deploy: {{update_config: {{order: start-first, monitor: 100ms}}}}
""")
    swarm.tool("in", "m1", program, "stack", "deploy", "-d", "--resolve-image=never", "-c", str(stack), "shop")
    old = swarm.wait_running("m1", "shop_web", 1)
    shoal(swarm, "update", "-d", "--ready-http=80/missing", "shop_web")
    wait_for("the reason", lambda: "waiting until it is ready: HTTP 404 Not Found" in shoal(swarm, "ps", "shop_web"))
    assert ids(swarm.tasks("m1", "shop_web")) == ids(old)
    shoal(swarm, "update", "--ready-http=", "shop_web")
    labels = swarm.get("m1", "/services/shop_web")["Spec"]["TaskTemplate"]["ContainerSpec"]["Labels"]
    assert "shoal.ready.http" not in labels


@pytest.mark.slow
def test_the_managers_refuse_a_probe_that_could_reach_another_program(swarm):
    with pytest.raises(Refused, match="without a host"):
        answering(swarm, "web", 0, Labels={"shoal.ready.http": "db:80/up"})
    with pytest.raises(Refused, match="network mode host"):
        answering(swarm, "web", 0, ["host"], Labels={"shoal.health.tcp": "80"})


def with_canary(swarm, weight, ports=published(PORT), labels=None):
    """Creates a service of three tasks, and returns them and their canary."""
    old = answering(swarm, "web", 3, ["net"], ports, labels)
    shoal(swarm, "update", "-d", "--force", "--canary=1", f"--canary-weight={weight}", "--update-monitor=100ms", "web")
    canary, = (t for t in swarm.wait_running("m1", "web", 4) if t["ID"] not in ids(old))
    return old, canary


@pytest.mark.slow
@pytest.mark.parametrize("labels", [{}, {"shoal.balance": "least-used", "shoal.balance.local": "true"}], ids=str)
def test_a_canary_gets_its_weight_and_its_promotion_loses_nothing(swarm, client, labels):
    def connect_until_done():
        # timing: the pace of the loop
        while not done.wait(0.002):
            for path in every:
                spread(1, *path)

    old, canary = with_canary(swarm, 5, labels={"shoal.balance.drain": "500ms", **labels})
    every, done = paths(swarm, client), threading.Event()
    for path in every:
        wait_for("the canary answers", lambda: canary["ID"] in spread(40, *path))
    for path in every:
        total = 1000 if labels else 10_000
        percent = {task: 100 * count / total for task, count in spread(total, *path).items()}
        assert 4 <= percent[canary["ID"]] <= 6 and all(30 <= percent[i] <= 33.5 for i in ids(old)), percent
    with ThreadPoolExecutor(1) as pool:
        clients = pool.submit(connect_until_done)
        try:
            shoal(swarm, "promote", "web")
            wait_for("the old tasks exit", lambda: all(status(swarm, t)["State"] != "running" for t in old))
        finally:
            done.set()
        clients.result()
    if not labels:
        wait_served(swarm, client, swarm.wait_running("m1", "web", 3))


@pytest.mark.slow
def test_weights_0_and_100_switch_all_traffic(swarm, client):
    old, canary = with_canary(swarm, 0)
    assert canary["NoTraffic"] == "canary with weight 0"
    wait_resolves(client, f"web.{canary['Slot']}.{canary['ID']}", [canary])
    assert resolve(client, "tasks.web") == set(map(task_address, old))
    for path in paths(swarm, client):
        assert set(spread(200, *path)) == ids(old)
    shoal(swarm, "update", "-d", "--canary-weight=100", "web")
    wait_served(swarm, client, [canary])
    shoal(swarm, "rollback", "-d", "web")
    wait_served(swarm, client, old)


@pytest.mark.slow
def test_dns_round_robin_follows_the_weight(swarm, client):
    old, canary = with_canary(swarm, 20, ports=())
    address = vip(swarm, "web")
    swarm.update("m1", "/services/web", {"EndpointSpec": {"Mode": "dnsrr"}})
    wait_for("no virtual address", lambda: address not in resolve(client, "web"))
    wait_resolves(client, "tasks.web", [*old, canary])
    counts = collections.Counter(frozenset(resolve(client, "web")) for _ in range(2000))
    assert len(counts) == 2 and 280 <= counts[frozenset([task_address(canary)])] <= 520, counts
