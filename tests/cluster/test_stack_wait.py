"""Waiting for a stack's verdict on a follower, and without a quorum."""

import concurrent.futures
import contextlib
import json
import os
import signal

import pytest
from managerlib import all_vote
from swarmlib import IMAGE, Refused
from waiting import wait_for

pytestmark = [pytest.mark.swarm(3, 0), pytest.mark.slow]
WAIT = "wait=1&progress=0"


def test_a_follower_reports_success_and_an_automatic_rollback(swarm):
    def deploy(command):
        web = {"image": IMAGE, "command": command, "stop_grace_period": "0s",
               "deploy": {"mode": "global", "update_config": {"monitor": "200ms", "failure_action": "rollback"},
                          "rollback_config": {"monitor": "200ms"}}}
        return swarm.ask(follower, "PUT", f"/stacks/shop?resolve-image=never&{WAIT}",
                         {"Files": {"compose.yaml": json.dumps({"services": {"web": web}})}})

    follower = next(node for node in swarm.managers if node != swarm.leader())
    assert deploy("sleep 1000")["Verdict"]["Services"][0]["Ready"] == 3
    with pytest.raises(Refused, match="rolled back") as refusal:
        deploy("/missing")
    assert refusal.value.status == 424
    assert swarm.get(follower, "/stacks/shop")["Drift"][0]["State"] == "changed"
    assert swarm.ask(follower, "POST", f"/stacks/shop/rollback?{WAIT}")["Verdict"]["State"] == "succeeded"
    assert swarm.get(follower, "/stacks/shop")["Drift"] == []


def test_a_new_leader_rolls_back_on_failure_and_a_wait_reports_it(swarm):
    def deploy(node, value, query, **deploy):
        web = {"image": IMAGE, "command": ["sh", "-c", f"[ {value} = good ] && exec sleep 1000"],
               "stop_grace_period": "0s", "deploy": {"update_config": {"monitor": "2s"}, **deploy}}
        return swarm.ask(node, "PUT", f"/stacks/guard?resolve-image=never&{query}",
                         {"Files": {"compose.yaml": json.dumps({"services": {"web": web}})}}, 120)

    def results(node):
        return [v["Result"] for v in swarm.get(node, "/stacks/guard/versions")]

    wait_for("all three managers vote", lambda: all_vote(swarm))
    old = swarm.leader()
    other = next(node for node in swarm.managers if node != old)
    deploy(other, "good", WAIT)
    with pytest.raises(Refused, match="the stack was rolled back to version 1") as refusal:
        deploy(other, "bad", f"rollback-on-failure=1&{WAIT}")
    assert refusal.value.status == 424 and results(other) == ["succeeded", "rolled-back", "succeeded"]

    # The new task cannot start, and so cannot fail, until the next leader has labelled a node.
    deploy(other, "bad", "rollback-on-failure=1", placement={"constraints": ["node.labels.guard==1"]})
    pid = int((swarm.dir / old / "shoald.pid").read_text())
    os.kill(pid, signal.SIGSTOP)
    try:
        wait_for("another manager leads", lambda: any(
            n.get("ManagerStatus", {}).get("Leader") and n["Description"]["Hostname"] != old
            for n in swarm.get(other, "/nodes")))
        swarm.update(other, f"/nodes/{swarm.get(other, '/info')['Swarm']['NodeID']}",
                     lambda spec: spec.update(Labels={"guard": "1"}))
        wait_for("the stack is rolled back", lambda: results(other)[1:3] == ["rolled-back", "succeeded"]
                 and len(results(other)) == 5, 90)
    finally:
        os.kill(pid, signal.SIGCONT)
    swarm.ask(other, "DELETE", "/stacks/guard")


@contextlib.contextmanager
def alone(swarm, node):
    """Suspends the other managers."""
    pids = [int((swarm.dir / other / "shoald.pid").read_text()) for other in swarm.managers if other != node]
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)
        wait_for("all three managers vote", lambda: all_vote(swarm))


def put(swarm, node, name, query="", **deploy):
    text = json.dumps({"services": {"web": {"image": IMAGE, "stop_grace_period": "0s", "deploy": deploy}}})
    return swarm.ask(node, "PUT", f"/stacks/{name}?resolve-image=never&{query}", {"Files": {"compose.yaml": text}}, 120)


@pytest.mark.parametrize("outage", ["short", "long"])
def test_a_wait_survives_only_a_short_loss_of_the_quorum(swarm, outage):
    wait_for("all three managers vote", lambda: all_vote(swarm))
    leader = swarm.leader()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        request = pool.submit(put, swarm, leader, outage, WAIT, update_config={"monitor": "200ms"},
                              placement={"constraints": [f"node.labels.{outage}==1"]})
        wait_for("the stack is deployed", lambda: swarm.get(leader, f"/stacks/{outage}"))
        with alone(swarm, leader):
            with pytest.raises(Refused, match="503"):
                swarm.get(leader, "/stacks?consistent=1")
            if outage == "long":  # LIMIT_PROGRESS_OUTAGE_S
                assert request.exception().status == 503 and "was deployed" in str(request.exception())
                return
        swarm.update(leader, f"/nodes/{swarm.node_id(leader)}", lambda spec: spec.update(Labels={outage: "1"}))
        assert request.result()["Verdict"]["State"] == "succeeded"
