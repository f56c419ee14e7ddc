"""
Names within overlays, as clusters of databases and proxies use them: host names, tasks.ALIAS, and the same alias in
two networks. The tasks are on both nodes, so that tables travel.
"""

import errno
import re
import sys

import pytest
from trafficlib import vip
from waiting import check_latency, wait_for


@pytest.fixture(scope="module", name="swarm")
def fixture_swarm(make_shared_cluster):
    cluster = make_shared_cluster(1, 1)
    for name in ("inner", "shared"):
        cluster.ask("m1", "POST", "/networks/create", {"Name": name, "Driver": "overlay"})
    return cluster


def service(swarm, name, networks, replicas=2, **container):
    """`networks`: each with its aliases. Spread over the nodes."""
    spec = {
        "Name": name,
        "TaskTemplate": {
            "ContainerSpec": {"Image": "sample:1", "StopGracePeriod": 0, **container},
            "Networks": [{"Target": n, "Aliases": a} for n, a in networks.items()],
            "Placement": {"MaxReplicas": 1},
        },
        "Mode": {"Replicated": {"Replicas": replicas}},
    }
    return swarm.wait_running(
        "m1", swarm.ask("m1", "POST", "/services/create", spec)["ID"], replicas
    )


def address(task, network=0):
    return task["NetworksAttachments"][network]["Addresses"][0].split("/")[0]


def asked(swarm, task, name):
    """The addresses that a task is told."""
    said = swarm.exec_in(task, "nslookup", name, "127.0.0.11").stdout
    return set(re.findall(r"Address(?: \d+)?: ([\d.]+)$", said.split("Name:", 1)[-1], re.M))


def wait_told(swarm, task, name, want):
    wait_for(f"{name} is {want}", lambda: asked(swarm, task, name) == want, 30)


def test_host_names(swarm):
    member = "db-{{.Task.Slot}}-{{.Service.Name}}"
    tasks = service(swarm, "db", {"inner": []}, Hostname=member)
    plain = service(swarm, "plain", {"inner": []})
    for t in tasks:
        for asker in plain:
            wait_told(swarm, asker, f"db-{t['Slot']}-db", {address(t)})
    for t in plain:
        wait_told(swarm, tasks[0], t["Status"]["ContainerStatus"]["ContainerID"][:12], {address(t)})


def test_an_alias_has_tasks(swarm):
    tasks = service(swarm, "long", {"inner": ["short"]})
    both = {address(t) for t in tasks}
    for name in ("short", "long"):
        wait_told(swarm, tasks[0], name, {vip(swarm, "long")})
        wait_told(swarm, tasks[0], f"tasks.{name}", both)


def test_the_first_network_that_has_a_name_answers(swarm):
    """Two stacks, each with a "web" of its own, share a network with a proxy. First is by name, in any order."""
    own = service(swarm, "a-web", {"shared": ["web"], "inner": ["web"]})
    others = service(swarm, "b-web", {"shared": ["web"]})
    wait_told(swarm, others[0], "web", {vip(swarm, "b-web"), vip(swarm, "a-web")})
    wait_told(swarm, own[0], "web", {vip(swarm, "a-web", 1)})


@pytest.mark.slow
def test_named_ports_have_srv_records(swarm):
    tasks = service(swarm, "shop", {"inner": ["store"]})

    def publish(*ports):
        return swarm.update("m1", "/services/shop", {"EndpointSpec": {"Ports": ports}})

    def wait_offered(name, port):
        def offered():
            said = swarm.exec_in(tasks[0], "nslookup", "-type=SRV", name).stdout
            return set(re.findall(r"service = 0 1 (\d+) (\S+)", said))

        want = {(str(port), f"shop.{t['Slot']}.{t['ID']}.inner") for t in tasks}
        wait_for(f"{name} is {want}", lambda: offered() == want, show=offered)

    publish({"Name": "Http", "TargetPort": 80}, {"Name": "http", "TargetPort": 443, "Protocol": "udp"})
    for name in ("shop", "store", "shop.inner"):
        wait_offered(f"_http._tcp.{name}", 80)
    wait_offered("_http._udp.shop", 443)
    wait_told(swarm, tasks[0], f"shop.{tasks[1]['Slot']}.{tasks[1]['ID']}.inner", {address(tasks[1])})
    wait_for("the update is taken", lambda: publish({"Name": "http", "TargetPort": 81}))
    wait_offered("_http._tcp.shop", 81)


CONNECT = """
import socket, sys, time
begin = time.monotonic()
try:
    socket.create_connection((sys.argv[1], 80), timeout=30)
except OSError as error:
    print(error.errno, time.monotonic() - begin)
"""


def connect(swarm, task, target):
    """From the task's network: the errno, and after how long it came."""
    pid = str(task["Status"]["ContainerStatus"]["PID"])
    node = swarm.node_name(task["NodeID"])
    python = [sys.executable, "-c", CONNECT, target]
    said = swarm.tool("in", node, "nsenter", "-t", pid, "-n", *python).stdout.split()
    return (int(said[0]) if said[0] != "None" else None), float(said[1])


@pytest.mark.slow
def test_who_has_gone_keeps_nobody_waiting(swarm):
    askers = service(swarm, "askers", {"inner": []})
    gone = service(swarm, "gone", {"inner": []})
    for asker in askers:
        for t in gone:
            refused, _ = connect(swarm, asker, address(t))
            assert refused == errno.ECONNREFUSED
    swarm.ask("m1", "DELETE", "/services/gone")
    ids = {t["ID"] for t in gone}
    wait_for("no tasks", lambda: not [t for t in swarm.get("m1", "/tasks") if t["ID"] in ids])
    for asker in askers:
        for t in gone:
            said, seconds = connect(swarm, asker, address(t))
            assert said == errno.EHOSTUNREACH
            check_latency("removed_task_unreachable", seconds, 4)
