"""
A manager that was away needs the whole state, over a slow line that breaks once on the way. Meanwhile the others take
writes under the same leader, no manager takes twice the memory that it has at rest, and the one that was away has it in
the end.
"""

import subprocess
from pathlib import Path

import pytest
import sanitizers
from breaking import wait_between, wait_mended
from swarmlib import Refused
from waiting import wait_for

SERVICES, LABEL = 27, "x" * 450000  # a state of 12 MB
RATE = "100mbit"
GROWN = 2


@pytest.fixture(name="swarm")
def swarm_fixture(make_cluster):
    return make_cluster(3, 0)


def write(swarm, via, name, number):
    now = swarm.get(via, f"/services/{name}")
    spec = {**now["Spec"], "Labels": {**now["Spec"].get("Labels", {}), "number": str(number)}}
    version = now["Version"]["Index"]
    swarm.ask(via, "POST", f"/services/{name}/update?version={version}", spec)


def label(swarm, node, name):
    return swarm.get(node, f"/services/{name}")["Spec"]["Labels"].get("number")


def resident_mib(swarm, node):
    status = Path(f"/proc/{swarm.daemon(node)}/status").read_text()
    return int(status.partition("VmRSS:")[2].split()[0]) // 1024


def slow_down(swarm):
    for node in swarm.managers:
        subprocess.run(
            ["nsenter", f"--net={swarm.dir}/ns/{node}.net", "tc", "qdisc", "add", "dev", "eth0", "root",
             "tbf", "rate", RATE, "burst", "256kb", "latency", "100ms"],
            check=True,
        )  # fmt: skip


def snapshots_soon(swarm):
    """A snapshot each 20 writes, and nearly nothing kept behind it."""
    now = swarm.get("m1", "/swarm")
    now["Spec"]["Raft"] |= {"SnapshotInterval": 20, "LogEntriesForSlowFollowers": 5}
    swarm.ask("m1", "POST", f"/swarm/update?version={now['Version']['Index']}", now["Spec"])


def test_a_slow_snapshot_disturbs_nobody(swarm, chance, seconds):
    for i in range(SERVICES):
        swarm.ask(
            "m1", "POST", "/services/create",
            {"Name": f"large{i}", "Labels": {"x": LABEL}, "Mode": {"Replicated": {"Replicas": 0}},
             "TaskTemplate": {"ContainerSpec": {"Image": "none:1"}}},
        )  # fmt: skip
    swarm.service("m1", "small", 0)
    snapshots_soon(swarm)
    leader = swarm.leader()
    away = chance.choice([m for m in swarm.managers if m != leader])
    for node in swarm.managers:  # Their memory at rest includes the large services.
        swarm.get(node, "/services/small?consistent=1")
    swarm.tool("partition", away)
    for number in range(60):
        write(swarm, leader, "small", number)
    slow_down(swarm)
    before = {node: resident_mib(swarm, node) for node in swarm.managers}
    # The partition may have come before its first snapshot, whose buffers the other follower already has.
    before[away] = max(mib for node, mib in before.items() if node != leader)
    swarm.tool("heal")
    wait_between(chance, 0.1, 0.8)
    swarm.tool("partition", away)
    wait_between(chance, 0.1, 1)
    swarm.tool("heal")

    most, refused = dict(before), []

    def caught_up():
        write.number += 1
        try:
            write(swarm, leader, "small", write.number)
        except Refused as error:
            refused.append(error)
        for node in most:
            most[node] = max(most[node], resident_mib(swarm, node))
        return label(swarm, away, "small") == str(write.number)

    write.number = 1000
    wait_for(f"{away} has the state", caught_up, max(30, seconds))
    assert not refused, refused
    assert swarm.leader() == leader
    for node, mib in most.items():
        assert sanitizers.skips(sanitizers.MEMORY) or mib < GROWN * before[node], (before, most)
    wait_mended(swarm)
