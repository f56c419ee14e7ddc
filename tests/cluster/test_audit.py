"""
The audit log of a swarm: every manager shows every record, and no failure or recovery loses those of writes.
"""

import json

import pytest
from managerlib import all_vote
from recoverylib import form, shoal, succeed
from swarmlib import Refused
from waiting import wait_for

pytestmark = pytest.mark.swarm(3, 1)


def records(swarm, node, operation):
    return swarm.get(node, "/audit", operation=operation)


def objects(swarm, node, operation):
    return [r["Object"] for r in records(swarm, node, operation)]


def volume(swarm, node, name):
    swarm.ask(node, "POST", "/volumes/create", {"Name": name})


def config(swarm, node, name):
    swarm.ask(node, "POST", "/configs/create", {"Name": name, "Data": "eA=="})


def test_records_of_writes_survive_the_leader(swarm, mended):
    wait_for("all managers vote", lambda: all_vote(swarm))
    leader, ids = swarm.leader(), {node: swarm.node_id(node) for node in swarm.managers}
    for node in swarm.managers:
        config(swarm, node, f"via-{node}")
    swarm.kill_now(leader)
    for node in set(swarm.managers) - {leader}:
        found = wait_for("a new leader", lambda: swarm.ask(node, "GET", "/audit?consistent=1"))
        found = [r for r in found if r.get("Object", "").startswith("via-")]
        assert [(r["Object"], r["Caller"]["NodeID"], r["Caller"]["Name"], r["Status"]) for r in found] == [
            (f"via-{via}", ids[via], "uid 0", 201) for via in swarm.managers]
        # An object's version is that of the Raft entry that wrote it.
        assert all(r["Version"] == swarm.get(node, f"/configs/{r['ObjectID']}")["Version"] for r in found)


@pytest.mark.slow
def test_managers_replicate_their_other_records_and_workers_keep_theirs(swarm):
    for node in swarm.nodes:
        for i in range(10):
            volume(swarm, node, f"on-{node}-{i}")
    with pytest.raises(Refused):
        swarm.ask("m2", "DELETE", "/services/absent")
    expected = [f"on-{node}-{i}" for node in swarm.managers for i in range(10)]
    for node in swarm.managers:
        wait_for("the records of all managers, once each",
                 lambda: [o for o in objects(swarm, node, "VolumeCreate") if o.startswith("on-")] == expected)
        wait_for("the failure", lambda: "absent" in objects(swarm, node, "ServiceDelete"))
    listed = succeed(swarm, "m1", "audit", "--filter", "node=m2", "--format", "{{.NodeID}}")
    assert set(listed.split()) == {swarm.node_id("m2")}
    assert objects(swarm, "w1", "VolumeCreate") == [f"on-w1-{i}" for i in range(10)]
    assert "only its own records" in succeed(swarm, "w1", "audit")
    assert "WARNING" not in succeed(swarm, "m1", "audit")


@pytest.mark.slow
def test_a_manager_without_a_quorum_records_and_replicates_later(swarm, mended):
    swarm.tool("partition", "m3")
    wait_for("the warning", lambda: "no contact with a leader" in shoal(swarm, "m3", "audit").stdout)
    assert swarm.get("m3", "/info")["Swarm"]["ControlAvailable"]  # it is still a manager
    volume(swarm, "m3", "alone")
    swarm.kill_now("m3")
    swarm.wait_ended("m3")
    swarm.tool("start", "m3")
    assert "alone" in objects(swarm, "m3", "VolumeCreate")
    swarm.tool("heal")
    wait_for("the record on another manager", lambda: "alone" in objects(swarm, "m1", "VolumeCreate"), 60)


@pytest.mark.slow
def test_the_log_survives_recovery_and_restore(make_cluster, tmp_path):
    swarm = make_cluster(3, 0, formed=False)
    form(swarm, "m1", "m2")
    config(swarm, "m2", "kept")
    volume(swarm, "m2", "kept")
    wait_for("the replicated record", lambda: objects(swarm, "m1", "VolumeCreate"))
    succeed(swarm, "m1", "swarm", "backup", "--key-file", tmp_path / "key", tmp_path / "backup")
    swarm.kill_now("m2")
    wait_for("the recovery", lambda: shoal(swarm, "m1", "swarm", "recover").returncode == 0, every=0.5)
    succeed(swarm, "m3", "swarm", "restore", "--key-file", tmp_path / "key", tmp_path / "backup")
    for node, last in (("m1", "SwarmRecover"), ("m3", "SwarmRestore")):
        assert objects(swarm, node, "ConfigCreate") == objects(swarm, node, "VolumeCreate") == ["kept"]
        # Repeated refusals are counted in a later record.
        assert [r["Status"] for r in records(swarm, node, last) if r["Status"] != 409] == [200]


@pytest.mark.slow
def test_every_manager_streams_the_writes_even_those_that_it_missed(make_cluster, tmp_path):
    path = tmp_path / "audit.log"
    swarm = make_cluster(3, 1, "--audit-log-driver=file", f"--audit-log-opt=path={path}")
    wait_for("all managers vote", lambda: all_vote(swarm))
    leader = swarm.leader()
    absent = next(node for node in swarm.managers if node != leader)

    def ids(name):
        return [json.loads(line)["ID"] for line in path.read_text().split("\n")[:-1] if f'"{name}"' in line]

    swarm.kill_now(absent)
    config(swarm, leader, "missed")
    volume(swarm, "w1", "on-worker")
    swarm.wait_ended(absent)
    swarm.tool("start", absent)
    wait_for("the records", lambda: (len(ids("missed")), len(ids("on-worker"))) == (3, 1))
    assert len(set(ids("missed"))) == 1
