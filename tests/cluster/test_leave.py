"""
Nodes that leave the swarm on purpose: the swarm knows at once and does not wait for missed heartbeats.
"""

import http.client
import threading
import time

import pytest
from swarmlib import IMAGE, Refused
from waiting import check_latency, let_pass, wait_for

pytestmark = [pytest.mark.swarm(2, 2), pytest.mark.slow, pytest.mark.elections]


def node_of(swarm, name):
    return swarm.get("m1", f"/nodes/{swarm.node_id(name)}")


@pytest.mark.parametrize("name", ["w1", "m2"])
def test_tasks_of_a_node_that_leaves_are_replaced_at_once(swarm, name):
    service = swarm.service("m1", f"on-{name}", 6)
    swarm.wait_running("m1", service, 6)
    node = swarm.node_id(name)
    old = [t["ID"] for t in swarm.tasks("m1", service) if t["NodeID"] == node]
    assert old
    start = time.monotonic()
    swarm.ask(name, "POST", "/swarm/leave" + ("?force=1" if name[0] == "m" else ""))
    wait_for("the node is down", lambda: swarm.get("m1", f"/nodes/{node}")["Status"]["State"] == "down")
    check_latency("leave_noticed", time.monotonic() - start, 5)
    down = time.monotonic()
    status = swarm.get("m1", f"/nodes/{node}")["Status"]
    assert status["Message"] == "the node has left the swarm"
    swarm.wait_running("m1", service, 6)
    check_latency("leave_replaced", time.monotonic() - down, 5)
    assert all(swarm.get("m1", f"/tasks/{t}")["Status"]["State"] == "orphaned" for t in old)
    assert all(t["NodeID"] != node for t in swarm.tasks("m1", service))
    swarm.ask("m1", "DELETE", f"/nodes/{node}")
    with pytest.raises(Refused):
        swarm.get("m1", f"/nodes/{node}")


def test_the_leader_leaves(make_cluster):
    """Its session ends on the way, as it hands its leadership over."""
    swarm = make_cluster(2, 1)
    service = swarm.service("m1", "led", 4)
    swarm.wait_running("m1", service, 4)
    leader = swarm.leader()
    other = next(m for m in swarm.managers if m != leader)
    swarm.ask(leader, "POST", "/swarm/leave?force=1")
    assert swarm.get(leader, "/info")["Swarm"]["LocalNodeState"] == "inactive"
    swarm.managers.remove(leader)
    assert swarm.leader() == other
    swarm.wait_running(other, service, 4)


def test_who_became_the_last_manager_meanwhile_stays(make_cluster):
    """Its tasks take their time to end; while they do, the other manager leaves as well."""
    swarm = make_cluster(2, 1)
    asked = []

    def leave():
        try:
            asked.append(swarm.ask("m1", "POST", "/swarm/leave?force=1"))
        except Refused as refusal:
            asked.append(refusal)

    slow = {"Image": IMAGE, "StopGracePeriod": 8_000_000_000}
    placement = {"Constraints": ["node.hostname==m1"]}
    service = swarm.service("m1", "slow", 1, ContainerSpec=slow, Placement=placement)
    swarm.wait_running("m1", service, 1)
    asking = threading.Thread(target=leave)
    asking.start()
    wait_for("it is leaving", lambda: not swarm.get("m1", "/info")["Swarm"]["NodeID"])
    swarm.ask("m2", "POST", "/swarm/leave?force=1")
    asking.join()
    assert isinstance(asked[0], Refused) and "this is the last one" in asked[0].message
    swarm.managers.remove("m2")
    swarm.wait_running("m1", service, 1)
    wait_for("the worker is ready", lambda: node_of(swarm, "w1")["Status"]["State"] == "ready")
    swarm.ask("m1", "POST", "/swarm/leave?force=1")  # who knows that it is the last may go
    assert swarm.get("m1", "/info")["Swarm"]["LocalNodeState"] == "inactive"


def test_a_node_leaves_though_no_manager_answers(swarm):
    """It waits LIMIT_WITHDRAW_MS and two seconds for the managers, and no longer."""
    swarm.tool("pause", "m1")
    try:
        swarm.ask("w2", "POST", "/swarm/leave")
        assert swarm.get("w2", "/info")["Swarm"]["LocalNodeState"] == "inactive"
    finally:
        swarm.tool("resume", "m1")


def attempt(swarm, *request):
    """Its daemon may be killed meanwhile."""
    try:
        swarm.ask("m1", *request)
    except (OSError, http.client.HTTPException, Refused):
        pass


def test_a_daemon_that_stops_while_its_node_leaves_ends_in_order(make_cluster):
    """The other manager is gone, so that the leave waits for its word."""
    swarm = make_cluster(2, 0)
    log = swarm.dir / "m1/shoald.log"
    swarm.tool("kill", "m2")
    asking = threading.Thread(target=attempt, args=(swarm, "POST", "/swarm/leave?force=1"))
    asking.start()
    wait_for("it waits", lambda: "cannot tell the leader that node" in log.read_text())
    swarm.tool("stop", "m1")
    asking.join()
    assert "is leaving its swarm anyway" not in log.read_text(), "it was stopped twice"
    swarm.tool("start", "m1", "m2")
    assert swarm.get("m1", "/info")["Swarm"]["LocalNodeState"] == "active"
    wait_for("there is a leader", swarm.leader)


def ask_then_kill(swarm, after_s, *request):
    """What becomes of the node when its daemon dies so long after it was asked."""
    asking = threading.Thread(target=attempt, args=(swarm, *request))
    asking.start()
    let_pass(after_s, "the moment of the kill")
    swarm.kill_now("m1")
    asking.join()
    swarm.wait_ended("m1")
    swarm.tool("start", "m1")
    return swarm.get("m1", "/info")["Swarm"]["LocalNodeState"]


def test_an_init_that_is_cut_short_counts_as_not_made(make_cluster):
    swarm = make_cluster(1, 0, formed=False)
    folder = swarm.dir / "m1/data/swarm"
    init = ("POST", "/swarm/init", {"ListenAddr": "10.200.0.1:2377"})
    seen = set()
    for step in range(16):
        state = ask_then_kill(swarm, 0.004 * step, *init)
        seen.add(state)
        if state == "inactive":
            assert not folder.exists()
            swarm.ask("m1", *init)
        wait_for("it leads", lambda: swarm.get("m1", "/nodes")[0]["ManagerStatus"]["Leader"])
        if ask_then_kill(swarm, 0.01 * step, "POST", "/swarm/leave?force=1") == "inactive":
            assert not folder.exists()
        else:
            wait_for("it leads", lambda: swarm.get("m1", "/nodes")[0]["ManagerStatus"]["Leader"])
            swarm.ask("m1", "POST", "/swarm/leave?force=1")
    assert "inactive" in seen
