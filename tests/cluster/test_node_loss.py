"""What moves when a node or a manager seems lost: nothing for a manager's own stall, and volumes only late or never."""

import time

import pytest
from recoverylib import on, running, shoal, succeed
from swarmlib import IMAGE
from waiting import assert_stays, let_pass, wait_for

STICKY = "shoal.placement.sticky"
VOLUME = ["--mount", "type=volume,source=data,target=/data"]


def create(swarm, name, *flags):
    return succeed(swarm, "m1", "service", "create", "--detach", "--no-resolve-image", "--stop-grace-period", "0s",
                   "--name", name, *flags, IMAGE)


def node_of(swarm, service):
    return swarm.node_name(swarm.wait_running("m1", service, 1, 60)[0]["NodeID"], "m1")


def session_manager(swarm, worker):
    peer = swarm.inside(worker, "ss", "-Htn", "state", "established", "dport", "=", ":2377").split()[-1]
    return "m" + peer.partition(":")[0].rpartition(".")[2]


@pytest.mark.slow
@pytest.mark.parametrize("managers", [1, 3])
def test_a_stalled_manager_replaces_no_task_on_a_healthy_worker(make_cluster, managers):
    swarm = make_cluster(managers, 2)
    swarm.update("m1", "/swarm", {"Dispatcher": {"HeartbeatPeriod": 2 * 10**9}})
    swarm.service("m1", "web", 2, **on("w1", "w2"))
    swarm.wait_running("m1", "web", 2)
    before = running(swarm, *swarm.workers)
    leader = swarm.leader()
    victim = next((m for m in (session_manager(swarm, w) for w in swarm.workers) if m != leader), leader)
    swarm.tool("pause", victim)
    let_pass(10, "the stall lasts five heartbeats")
    swarm.tool("resume", victim)
    assert_stays("the tasks stay", lambda: running(swarm, *swarm.workers) == before, 5)
    assert sorted(t["ID"] for t in swarm.wait_running(leader, "web", 2)) == before


@pytest.mark.slow
def test_a_task_with_a_volume_moves_later_than_a_stateless_one(make_cluster):
    swarm = make_cluster(1, 3)
    for node in ("m1", "w2", "w3"):
        succeed(swarm, "m1", "node", "update", "--availability", "pause", node)
    assert f"Add the label {STICKY}=true" in create(swarm, "db", *VOLUME)
    assert STICKY not in create(swarm, "web")
    assert node_of(swarm, "db") == node_of(swarm, "web") == "w1"
    succeed(swarm, "m1", "node", "update", "--availability", "active", "w2")
    begin = time.monotonic()
    swarm.tool("partition", "w1")
    wait_for("the stateless task has moved", lambda: running(swarm, "w2"))
    assert "0/1" in succeed(swarm, "m1", "service", "ls", "--filter", "name=db") or time.monotonic() - begin >= 15
    wait_for("both have moved", lambda: len(running(swarm, "w2")) == 2, 60)
    assert time.monotonic() - begin >= 15


def test_a_sticky_task_waits_for_its_node_until_it_is_released(make_cluster):
    swarm = make_cluster(1, 1)
    assert STICKY not in create(swarm, "db", *VOLUME, "--label", f"{STICKY}=true")
    home = node_of(swarm, "db")
    assert swarm.get("m1", "/services/db")["StickyPlacement"] == {"Slots": [{"Slot": 1, "NodeID": swarm.node_id(home)}]}
    assert "cannot be rebalanced" in shoal(swarm, "m1", "service", "rebalance", "db").stdout
    succeed(swarm, "m1", "node", "update", "--availability", "drain", home)
    wait_for("the task says why it waits", lambda: f"waiting for node {home}, which has the volumes of this slot: it "
             "is drained" in succeed(swarm, "m1", "service", "ps", "--no-trunc", "db"))
    succeed(swarm, "m1", "service", "update", "--detach", "--label-add", f"{STICKY}.reset=1", "db")
    assert node_of(swarm, "db") != home
