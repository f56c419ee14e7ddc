"""
Nodes change their role: a worker becomes a manager and votes, a manager becomes a worker and keeps
nothing of the swarm's state, the leader among them; what runs on them runs on.
"""

import shutil
import subprocess
import uuid

import pytest
from managerlib import all_vote, managers, promote, set_role, wait_manager, wait_worker
from swarmlib import Refused
from waiting import wait_for


@pytest.fixture
def swarm(make_cluster):
    return make_cluster(1, 2)


def subject(swarm, name):
    """The OU of a node's certificate: its role."""
    text = (swarm.dir / name / "data/swarm/identity.pem").read_text()
    done = subprocess.run(
        ["openssl", "x509", "-noout", "-subject"], input=text, capture_output=True, text=True, check=True
    )
    return done.stdout


@pytest.mark.slow
def test_promoted_workers_vote_and_survive_the_first_manager(swarm):
    service = swarm.service("m1", "lasting", 6)
    before = {t["ID"] for t in swarm.wait_running("m1", service, 6)}
    promote(swarm, "m1", "w1", "w2")
    assert "swarm-manager" in subject(swarm, "w1")
    assert {t["ID"] for t in swarm.tasks("w1", service)} == before, "a task was replaced"
    swarm.tool("crash", "m1")

    def led_by():
        """Whom both of the others know as leader."""
        seen = [{m for m, s in managers(swarm, via).items() if s.get("Leader")} for via in ("w1", "w2")]
        common = seen[0] & seen[1] - {"m1"}
        return common.pop() if common else None

    leader = wait_for("a new leader", led_by)
    swarm.managers.remove("m1")
    other = next(w for w in ("w1", "w2") if w != leader)
    swarm.scale(other, service, 9)
    swarm.wait_running(other, service, 9, 60)


@pytest.mark.slow
def test_a_demoted_manager_is_a_worker_without_state(swarm):
    promote(swarm, "m1", "w1", "w2")
    service = swarm.service("m1", "lasting", 6)
    before = {t["ID"] for t in swarm.wait_running("m1", service, 6)}
    set_role(swarm, "m1", "w1", "worker")
    swarm.managers.remove("w1")
    wait_worker(swarm, "m1", "w1")
    wait_for("its certificate says so", lambda: "swarm-worker" in subject(swarm, "w1"))
    with pytest.raises(Refused) as refusal:
        swarm.get("w1", "/nodes")
    assert refusal.value.status == 503
    assert {t["ID"] for t in swarm.tasks("m1", service)} == before, "a task was replaced"
    # And once more, and after a restart of its daemon.
    promote(swarm, "m1", "w1")
    swarm.tool("kill", "w1")
    swarm.tool("start", "w1")
    wait_manager(swarm, "m1", "w1")


@pytest.mark.slow
def test_what_starts_meanwhile_is_taken_over(swarm):
    """Every container is that of a task which runs, and none of them was started for nothing."""
    service = swarm.service("m1", "starting", 0)
    for i, role in enumerate(("manager", "worker"), 1):
        swarm.scale("m1", service, 12 * i)
        set_role(swarm, "m1", "w1", role)
        (wait_manager if role == "manager" else wait_worker)(swarm, "m1", "w1")
    running = swarm.wait_running("m1", service, 24, 60)
    wanted = sorted(t["ID"] for t in running)
    assert wanted == sorted(t["ID"] for t in swarm.tasks("m1", service, running=False)), "a task was replaced"
    there = [c for node in swarm.nodes for c in swarm.get(node, "/containers/json?all=1")]
    assert sorted(c["Labels"]["com.docker.swarm.task.id"] for c in there) == wanted
    assert {c["State"] for c in there} == {"running"}


@pytest.mark.slow
def test_a_worker_that_was_stopped_too_early_forgets_the_state(swarm):
    """It had noted that it is a worker, and its log and the log's key were still in their places."""
    promote(swarm, "m1", "w1")
    folder = swarm.dir / "w1/data/swarm"
    shutil.copytree(folder / "raft", swarm.base / "raft")
    shutil.copy(folder / "raft.key", swarm.base / "raft.key")
    set_role(swarm, "m1", "w1", "worker")
    swarm.managers.remove("w1")
    wait_worker(swarm, "m1", "w1")
    swarm.tool("kill", "w1")
    shutil.copytree(swarm.base / "raft", folder / "raft")
    shutil.copy(swarm.base / "raft.key", folder / "raft.key")
    swarm.tool("start", "w1")
    wait_worker(swarm, "m1", "w1")


@pytest.mark.slow
def test_the_leader_demotes_itself(swarm):
    promote(swarm, "m1", "w1", "w2")
    set_role(swarm, "m1", "m1", "worker")
    swarm.managers.remove("m1")
    wait_worker(swarm, "w1", "m1")
    service = swarm.service("w1", "after", 3)
    swarm.wait_running("w2", service, 3)


@pytest.mark.slow
def test_a_node_can_leave_right_after_its_own_demotion(swarm):
    """The request waits for the new role, for at most LIMIT_LEAVE_DEMOTION_MS."""
    promote(swarm, "m1", "w1", "w2")
    for name in ("w1", "m1"):  # a follower, and then the leader
        node = swarm.node_id(name)
        set_role(swarm, name, name, "worker")
        swarm.ask(name, "POST", "/swarm/leave")
        swarm.managers.remove(name)
        assert swarm.get(name, "/info")["Swarm"]["LocalNodeState"] == "inactive"
        wait_for("the node is down", lambda: swarm.get("w2", f"/nodes/{node}")["Status"]["State"] == "down")


@pytest.mark.slow
def test_the_leader_is_demoted_through_another_manager(swarm):
    promote(swarm, "m1", "w1", "w2")
    leader = swarm.leader()
    via = next(node for node in ("w1", "w2") if node != leader)
    node = swarm.get(via, f"/nodes/{leader}?consistent=1")
    swarm.ask(via, "POST", f"/nodes/{node['ID']}/update?version={node['Version']['Index']}",
              {**node["Spec"], "Role": "worker"})
    assert swarm.get(via, f"/nodes/{leader}")["Spec"]["Role"] == "worker"
    swarm.managers.remove(leader)
    wait_worker(swarm, via, leader)


def freeze(swarm, via, name):
    """A stopped daemon becomes unreachable once its socket buffers are full; large entries fill them sooner."""
    swarm.tool("pause", name)
    for _ in range(8):
        wait_for("a large entry", lambda: swarm.ask(
            via, "POST", "/configs/create", {"Name": uuid.uuid4().hex, "Data": "eHh4" * 300_000}))
    wait_for(f"{name} is unreachable", lambda: managers(swarm, via)[name]["Reachability"] == "unreachable", 60)


@pytest.mark.slow
def test_demoted_and_promoted_while_it_slept(swarm):
    """It never hears that it was a worker; its place in the group is another's by then."""
    promote(swarm, "m1", "w1", "w2")
    leader = swarm.leader()
    sleeper = next(w for w in ("w1", "w2") if w != leader)
    freeze(swarm, leader, sleeper)
    set_role(swarm, leader, sleeper, "worker")
    wait_for("it is no manager", lambda: sleeper not in managers(swarm, leader))
    set_role(swarm, leader, sleeper, "manager")
    swarm.tool("resume", sleeper)
    wait_manager(swarm, leader, sleeper)
    # It counts again: without one of the others it makes a majority.
    other = next(m for m in swarm.managers if m not in (leader, sleeper))
    wait_for("three vote", lambda: all_vote(swarm))
    swarm.tool("crash", other)
    swarm.managers.remove(other)
    service = swarm.service(swarm.leader(), "voted", 0)
    wait_for("it reads it", lambda: swarm.get(sleeper, f"/services/{service}"))


@pytest.mark.slow
def test_the_last_manager_stays(swarm):
    with pytest.raises(Refused) as refusal:
        set_role(swarm, "m1", "m1", "worker")
    assert "last manager" in refusal.value.message
    assert swarm.get("m1", "/nodes")


@pytest.mark.slow
def test_a_majority_is_not_demoted_away(swarm):
    promote(swarm, "m1", "w1", "w2")
    freeze(swarm, "m1", "w2")
    leader = swarm.leader()
    other = next(m for m in ("m1", "w1") if m != leader)
    with pytest.raises(Refused) as refusal:
        set_role(swarm, leader, other, "worker")
    assert "quorum" in refusal.value.message
    set_role(swarm, leader, "w2", "worker")  # the dead one may go
    swarm.tool("resume", "w2")
    swarm.managers.remove("w2")
    wait_worker(swarm, leader, "w2")


@pytest.mark.slow
def test_managers_change_their_role_one_after_the_other(make_cluster):
    """Each log tells of days on which the present leader was a worker; whoever reads it anew passes them."""
    swarm = make_cluster(3, 0)
    service = swarm.service("m1", "lasting", 0)
    for name in ("m3", "m1", "m2", "m1"):
        set_role(swarm, swarm.leader(), name, "worker")
        swarm.managers.remove(name)
        via = swarm.leader()
        wait_worker(swarm, via, name)
        promote(swarm, via, name)
        wait_for("three vote", lambda: all_vote(swarm))
    swarm.tool("kill", "m2")
    swarm.tool("start", "m2")
    for name in swarm.managers:
        wait_for(f"{name} has the service", lambda n=name: swarm.get(n, f"/services/{service}"))
        assert "may no longer be a manager" not in swarm.get(name, "/info")["Swarm"]["Error"]
    assert swarm.service("m2", "after", 0)
