"""
Services and networks that are changed or removed while a worker hears nothing of it, and their labels: what
was removed can be made again at once, and what still runs of it out there never meets the new.
"""

import os
import signal
from pathlib import Path

import pytest
from faultlib import start_time
from swarmlib import IMAGE
from waiting import wait_for

pytestmark = pytest.mark.slow

SUBNET = "10.77.0.0/28"


@pytest.fixture(scope="module", name="swarm")
def swarm_fixture(make_shared_cluster):
    cluster = make_shared_cluster(1, 2)
    cluster.fast_heartbeats("m1")
    return cluster


def network_make(swarm):
    spec = {"Name": "sea", "Driver": "overlay", "IPAM": {"Config": [{"Subnet": SUBNET}]}}
    return swarm.ask("m1", "POST", "/networks/create", spec)["Id"]


def service_make(swarm, network, name="web", **labels):
    """Without a network it publishes no port either."""
    spec = {
        "Name": name,
        "Labels": labels,
        "TaskTemplate": {
            "ContainerSpec": {
                "Image": IMAGE,
                "StopGracePeriod": 1000000000,
                "Env": ["LABEL={{.Service.Labels.x}}"],
            },
            "RestartPolicy": {"Condition": "any", "Delay": 0},
            "Placement": {"Constraints": ["node.role==worker"]},
            "Networks": [{"Target": network}] if network else [],
        },
        "Mode": {"Replicated": {"Replicas": 2}},
        "EndpointSpec": {"Ports": [{"Protocol": "udp", "TargetPort": 80, "PublishedPort": 8080}] if network else []},
    }
    return swarm.ask("m1", "POST", "/services/create", spec)["ID"]


def pid_of(task):
    return task["Status"]["ContainerStatus"]["PID"]


def address_of(swarm, task):
    """In the overlay: the container's one address of its subnet."""
    done = swarm.tool("in", swarm.node_name(task["NodeID"]), "nsenter", "-t", str(pid_of(task)), "-n",
                      "ip", "-4", "-o", "addr")
    found = [word for word in done.stdout.split() if word.startswith("10.77.0.") and "/" in word]
    assert len(found) == 1, done.stdout
    return found[0].partition("/")[0]


def reaches(swarm, task, address):
    done = swarm.tool("in", swarm.node_name(task["NodeID"]), "nsenter", "-t", str(pid_of(task)), "-n",
                      "ping", "-c", "1", "-W", "1", address, check=False)
    return done.returncode == 0


def test_what_was_removed_is_free_while_a_worker_is_cut_off(swarm):
    network = network_make(swarm)
    tasks = swarm.wait_running("m1", service_make(swarm, network, x="old"), 2)
    lost = next(t for t in tasks if swarm.node_name(t["NodeID"]) == "w1")
    began = start_time(pid_of(lost))
    swarm.tool("partition", "w1")
    wait_for("w1 is down", lambda: swarm.node_state("m1", "w1") == "down")
    swarm.ask("m1", "DELETE", "/services/web")
    swarm.ask("m1", "DELETE", f"/networks/{network}")

    network = network_make(swarm)
    service = service_make(swarm, network, x="new")
    there = swarm.wait_running("m1", service, 2)
    assert start_time(pid_of(lost)) == began
    swarm.tool("heal")
    wait_for("w1 is ready", lambda: swarm.node_state("m1", "w1") == "ready")
    swarm.scale("m1", service, 4)
    tasks = swarm.wait_running("m1", service, 4)
    assert {swarm.node_name(t["NodeID"]) for t in tasks} == {"w1", "w2"}
    wait_for("the old container has ended", lambda: start_time(pid_of(lost)) != began)
    for task in tasks:
        if task["ID"] not in {t["ID"] for t in there}:
            address = address_of(swarm, task)
            wait_for("tasks of both workers reach it",
                     lambda address=address: all(reaches(swarm, t, address) for t in tasks))


def environment(task):
    return Path(f"/proc/{pid_of(task)}/environ").read_bytes().split(b"\0")


def test_new_tasks_get_the_labels_that_a_service_has_now(swarm):
    """A label replaces none of the service's tasks."""
    service = service_make(swarm, None, "labelled", x="new")
    before = {t["ID"] for t in swarm.wait_running("m1", service, 2)}
    now = swarm.get("m1", f"/services/{service}")
    now["Spec"]["Labels"]["x"] = "newest"
    swarm.ask("m1", "POST", f"/services/{service}/update?version={now['Version']['Index']}", now["Spec"])
    swarm.scale("m1", service, len(before) + 2)
    tasks = swarm.wait_running("m1", service, len(before) + 2)
    for task in tasks:
        label = b"LABEL=new" if task["ID"] in before else b"LABEL=newest"
        assert label in environment(task)
    victim = next(t for t in tasks if t["ID"] in before)
    os.kill(pid_of(victim), signal.SIGKILL)
    wait_for("one more has it", lambda: sum(
        b"LABEL=newest" in environment(t) for t in swarm.tasks("m1", service)) == 3)
