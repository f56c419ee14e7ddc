"""
No request is lost while tasks are replaced. The servers' stop signal is SIGKILL, so whatever reaches one too late
fails. They run on w1 and w2; clients ask by the virtual address and by the published port.
"""

import contextlib
import json
import os
import select
import signal
import subprocess
import sys
from pathlib import Path

import pytest
import trafficlib
from swarmlib import BIN, IMAGE
from waiting import let_pass, wait_for

PORT = 8080
REPLICAS = 2
MS = 1_000_000
WEB = {
    "Name": "web",
    "Labels": {"shoal.balance.drain": "500ms"},  # a busy machine is slow to answer what it has accepted
    "TaskTemplate": {
        "ContainerSpec": {
            "Image": IMAGE,
            "Command": ["httpd", "-f", "-h", "/etc"],
            "StopSignal": "SIGKILL",
            "Healthcheck": {
                "Test": ["CMD-SHELL", "netstat -ltn | grep -q :80"],
                "Interval": 200 * MS,
                "Retries": 100,
            },
        },
        "Networks": [{"Target": "front"}],
        "RestartPolicy": {"Delay": 0},
        "Placement": {"Constraints": ["node.role==worker", "node.hostname!=w3", "node.labels.web!=no"]},
    },
    "Mode": {"Replicated": {"Replicas": REPLICAS}},
    "EndpointSpec": {"Ports": [{"TargetPort": 80, "PublishedPort": PORT}]},
}


@pytest.fixture(scope="module", name="swarm")
def fixture_swarm(make_shared_cluster):
    swarm = make_shared_cluster(3, 3)
    swarm.ask("m1", "POST", "/networks/create", {"Name": "front", "Driver": "overlay"})
    swarm.ask("m1", "POST", "/services/create", WEB)
    swarm.service("m1", "client", {"Global": {}}, networks=["front"])
    swarm.wait_running("m1", "web", REPLICAS)
    swarm.wait_running("m1", "client", len(swarm.nodes))
    return swarm


def asker(pid, address, port):
    """In the network namespace of that process."""
    argv = ["nsenter", "-t", str(pid), "-n", sys.executable, Path(__file__).with_name("asker.py"), address, str(port)]
    return subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


@contextlib.contextmanager
def no_request_lost(swarm, via, nodes=("w1", "w3"), replaced=True, by_name=False):
    endpoint = swarm.get(via, "/services/web")["Endpoint"]
    address = "web" if by_name else endpoint["VirtualIPs"][0]["Addr"].split("/")[0]
    clients = {t["NodeID"]: t["Status"]["ContainerStatus"]["PID"] for t in swarm.tasks(via, "client")}
    old = {t["Status"]["ContainerStatus"]["ContainerID"][:12] for t in swarm.tasks(via, "web")}
    with contextlib.ExitStack() as stack:
        askers = {}
        for node in nodes:
            askers[f"{address} on {node}"] = stack.enter_context(asker(clients[swarm.node_id(node)], address, 80))
            if not by_name:
                askers[f"port of {node}"] = stack.enter_context(asker(swarm.daemon(node), "127.0.0.1", PORT))
        for way, p in askers.items():
            assert select.select([p.stdout], [], [], 30)[0] and p.stdout.readline() == "ready\n", way
        yield
        results = {way: json.loads(p.communicate(timeout=30)[0]) for way, p in askers.items()}
    print(results)
    for way, result in results.items():
        assert not result["failures"], way
        assert not replaced or set(result["answers"]) - old, f"{way}: no new task has answered"


def change(swarm, via, edit):
    def write():
        now = swarm.get(via, "/services/web?consistent=1")
        edit(now["Spec"])
        swarm.ask(via, "POST", f"/services/web/update?version={now['Version']['Index']}", now["Spec"])
        return True

    wait_for("the change is taken", write)


def update(swarm, via, order, meanwhile=lambda: None):
    def force(spec):
        spec["TaskTemplate"]["ForceUpdate"] = spec["TaskTemplate"].get("ForceUpdate", 0) + 1
        spec["UpdateConfig"] = {"Order": order, "Parallelism": 1, "Monitor": MS}

    def running():
        return {t["ID"] for t in swarm.tasks(via, "web", False) if t["Status"]["State"] == "running"}

    old = running()
    change(swarm, via, force)
    meanwhile()
    wait_for("the old tasks have ended", lambda: not old & running(), 60)
    swarm.wait_running(via, "web", REPLICAS)


@pytest.mark.slow
@pytest.mark.parametrize("order", ["start-first", "stop-first"])
def test_an_update(swarm, order):
    with no_request_lost(swarm, "m1"):
        update(swarm, "m1", order)


@pytest.mark.slow
def test_an_update_without_a_virtual_address(swarm):
    change(swarm, "m1", lambda spec: spec.update(EndpointSpec={"Mode": "dnsrr"}))
    update(swarm, "m1", "stop-first")  # all nodes have confirmed the change by its end
    with no_request_lost(swarm, "m1", by_name=True):
        update(swarm, "m1", "stop-first")
    change(swarm, "m1", lambda spec: spec.update(EndpointSpec=WEB["EndpointSpec"]))


@pytest.mark.slow
def test_service_ps_says_why_a_task_takes_no_traffic(swarm):
    def ps(*flags):
        return swarm.tool("in", "m1", str(BIN / "shoal"), "service", "ps", *flags, "web").stdout

    assert "NO TRAFFIC" not in ps()
    assert not ps("--format", "{{.NoTraffic}}").strip()
    change(swarm, "m1", lambda spec: spec["Labels"].update({"shoal.balance.drain": "1h"}))
    change(swarm, "m1", lambda spec: spec.update(Mode={"Replicated": {"Replicas": 1}}))
    wait_for("a task that is held", lambda: "leaving the balancers" in ps(), show=ps)
    change(swarm, "m1", lambda spec: spec.update(Labels=WEB["Labels"], Mode=WEB["Mode"]))
    swarm.wait_running("m1", "web", REPLICAS)
    wait_for("its end", lambda: "NO TRAFFIC" not in ps(), show=ps)


@pytest.mark.slow
def test_a_node_that_is_frozen_for_a_moment_is_waited_for(swarm):
    """Its kernel goes on sending requests to the old task."""

    def thaw():
        let_pass(1, "longer than the task would take to stop")
        os.kill(frozen, signal.SIGCONT)

    with no_request_lost(swarm, "m1"):
        frozen = swarm.daemon("w3")
        os.kill(frozen, signal.SIGSTOP)
        update(swarm, "m1", "stop-first", thaw)


@pytest.mark.slow
def test_a_node_that_stays_frozen_holds_no_update_up(swarm):
    with no_request_lost(swarm, "m1", ["w1"]):
        swarm.tool("pause", "w3")
        update(swarm, "m1", "start-first")
    swarm.tool("resume", "w3")
    assert any(f"node {swarm.node_id('w3')} has not confirmed" in swarm.log(m) for m in swarm.managers)


def spread(swarm):
    """Until w1 and w2 have a task each. Returns the process of that on w2."""
    def pids():
        return {t["NodeID"]: t["Status"]["ContainerStatus"]["PID"] for t in swarm.wait_running("m1", "web", REPLICAS)}

    if len(pids()) < REPLICAS:
        update(swarm, "m1", "stop-first")
    return pids()[swarm.node_id("w2")]


@pytest.mark.slow
def test_a_node_that_was_frozen_for_long_takes_its_task_out_before_it_stops_it(swarm):
    """It hears of both at once."""
    node = swarm.node_id("w2")

    def complaints():
        return sum(swarm.log(m).count(f"node {node} has not confirmed") for m in swarm.managers)

    def label(labels):
        trafficlib.change(swarm, f"/nodes/{node}", Labels=labels)

    pid, before = spread(swarm), complaints()
    with no_request_lost(swarm, "m1", ["w2"], replaced=False):
        frozen = swarm.daemon("w2")
        os.kill(frozen, signal.SIGSTOP)
        try:
            label({"web": "no"})
            wait_for("it is not waited for", lambda: complaints() > before)
            let_pass(1, "longer than the task would take to stop")
        finally:
            os.kill(frozen, signal.SIGCONT)
        wait_for("the task has ended", lambda: not Path(f"/proc/{pid}").exists())
    label({})


@pytest.mark.slow
def test_a_host_goes_down(swarm):
    pid = spread(swarm)
    with no_request_lost(swarm, "m1", replaced=False):
        os.kill(swarm.daemon("w2"), signal.SIGPWR)
        swarm.wait_ended("w2")
        assert not Path(f"/proc/{pid}").exists()
        let_pass(0.3, "requests that would find no program")
    swarm.tool("start", "w2")
    wait_for("the task's end is known", lambda: pid not in
             {t["Status"]["ContainerStatus"]["PID"] for t in swarm.tasks("m1", "web")})


@pytest.mark.destructive
@pytest.mark.slow
def test_a_node_leaves(swarm):
    spread(swarm)
    assert not any(t.get("NoTraffic") for t in swarm.tasks("m1", "web"))
    with no_request_lost(swarm, "m1", replaced=False):
        swarm.ask("w2", "POST", "/swarm/leave")
        wait_for("both tasks on w1", lambda: [t["NodeID"] for t in swarm.tasks("m1", "web")] == 2 * [swarm.node_id("w1")])


@pytest.mark.destructive
@pytest.mark.slow
def test_the_leader_is_lost_during_an_update(swarm):
    leader = swarm.leader()
    via = next(m for m in swarm.managers if m != leader)
    with no_request_lost(swarm, via, ["w1"]):
        update(swarm, via, "stop-first", lambda: swarm.kill_now(leader))
