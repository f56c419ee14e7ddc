"""
A machine that is gone is noticed within seconds, whoever it was, with the heartbeats as they are by default.
One whose daemon is away, or does not get to anything, is none: its containers run, and stay.
"""

import time

import pytest
from waiting import assert_stays, check_latency, wait_for

pytestmark = [pytest.mark.swarm(3, 3), pytest.mark.usefixtures("mended"), pytest.mark.slow, pytest.mark.elections]

NOTICED_S = 5
AWAY_S = 8  # of a daemon: shorter than three heartbeats, longer than a machine is waited for


def spread(swarm, via, name):
    """
    A service with a task on each node. New tasks avoid a node that has just returned, until the leader learns of its
    heartbeat, so the service starts with a limit of one task for each node.
    """
    service = swarm.service(via, name, len(swarm.nodes), Placement={"MaxReplicas": 1})
    tasks = swarm.wait_running(via, service, len(swarm.nodes))
    assert len({t["NodeID"] for t in tasks}) == len(swarm.nodes)
    swarm.update(via, f"/services/{service}", lambda spec: spec["TaskTemplate"].pop("Placement"))
    return service


def is_replaced(swarm, via, service, lost):
    wanted = swarm.wanted(via, service)
    return len(wanted) == len(swarm.nodes) and all(t.get("NodeID") != lost for t in wanted)


def times_found_silent(swarm, node_id):
    """How often a manager has marked the node down without waiting for its heartbeats to time out."""
    return sum(swarm.log(m).count(f"node {node_id} is down: its host is not responding") for m in swarm.managers)


@pytest.mark.parametrize("who", ["worker", "follower", "leader"])
def test_the_tasks_of_a_lost_machine_are_replaced_within_seconds(swarm, who):
    leader = swarm.leader()
    follower = next(m for m in swarm.managers if m != leader)
    victim = {"worker": "w1", "follower": follower, "leader": leader}[who]
    via = next(m for m in swarm.managers if m != victim)
    service = spread(swarm, via, f"of-{who}")
    lost = swarm.node_id(victim)
    earlier = times_found_silent(swarm, lost)
    start = time.monotonic()
    swarm.tool("partition", victim)  # first, so that no word of its end comes out
    swarm.tool("crash", victim)
    wait_for("other tasks in their places", lambda: is_replaced(swarm, via, service, lost))
    check_latency(f"lost_{who}_replaced", time.monotonic() - start, NOTICED_S)
    assert times_found_silent(swarm, lost) > earlier
    swarm.wait_running(via, service, len(swarm.nodes))


@pytest.mark.parametrize("how", ["killed", "paused"])
def test_a_daemon_that_is_away_costs_no_task(swarm, how):
    via = swarm.leader()
    service = spread(swarm, via, f"without-{how}")
    before = swarm.running(via, service)
    end = time.monotonic() + AWAY_S
    swarm.tool("kill" if how == "killed" else "pause", "w2")
    assert_stays(
        "all tasks are wanted as they are",
        lambda: {t["ID"] for t in swarm.wanted(via, service)} == set(before),
        end - time.monotonic(),
    )
    swarm.tool("start" if how == "killed" else "resume", "w2")
    wait_for("w2 is there", lambda: len(swarm.held("w2", service)) == 1)
    assert_stays(
        "the same processes run", lambda: swarm.running(via, service) == before, 3
    )


def test_a_machine_that_dies_after_its_daemon_is_noticed_too(swarm):
    """As when it is shut down: the daemon ends first, with a word, and the power goes later."""
    via = swarm.leader()
    service = spread(swarm, via, "shut-down")
    lost = swarm.node_id("w3")
    swarm.tool("stop", "w3")
    assert_stays(  # containers take their time to end; the host answers meanwhile
        "the tasks stay", lambda: not is_replaced(swarm, via, service, lost), 1.5
    )
    earlier = times_found_silent(swarm, lost)
    start = time.monotonic()
    swarm.tool("partition", "w3")
    swarm.tool("crash", "w3")
    wait_for("other tasks in their places", lambda: is_replaced(swarm, via, service, lost))
    check_latency("lost_after_shutdown_replaced", time.monotonic() - start, NOTICED_S)
    assert times_found_silent(swarm, lost) > earlier


def test_managers_that_hear_nobody_are_the_odd_ones(swarm):
    """The workers and one manager are cut off from the two others, who still have a majority."""
    via = swarm.leader()
    service = spread(swarm, via, "cut")
    before = {t["ID"] for t in swarm.wanted(via, service)}
    gone = [m for m in swarm.managers if m != via][:1]
    swarm.tool("partition", *gone, *swarm.workers)
    assert_stays(
        "all tasks are wanted as they are",
        lambda: {t["ID"] for t in swarm.wanted(via, service)} == before,
        6,
    )
    swarm.tool("heal")
    wait_for("all nodes are ready", lambda: all(swarm.node_state(via, n) == "ready" for n in swarm.nodes))
    assert {t["ID"] for t in swarm.wanted(via, service)} == before
