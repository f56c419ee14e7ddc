"""Lifetimes and the stored uptime while managers of earlier releases take part."""

import shutil
import subprocess

import outside
import pytest
from clocklib import DAY_S, ClockCluster, ahead_s, cluster_time_error
from expirylib import compose, deploy, stacks
from managerlib import set_raft, snapshot
from swarmlib import BIN, Refused
from tokenlib import shoal, token
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.elections]

STEP_S = 1800
NEAR_S = 300


def install(source, target):
    for program in source.glob("shoal*"):
        (target / program.name).unlink(missing_ok=True)
        shutil.copy(program, target)


def elect(swarm, wanted):
    """Restarts leaders until one of `wanted` leads."""
    def leads():
        leader = swarm.leader()
        if leader not in wanted:
            swarm.tool("stop", leader)
            swarm.tool("start", leader)
        return leader in wanted

    wait_for(f"the election of one of {wanted}", leads, 180)


@pytest.mark.parametrize("release", ["e6cdb6cd", "3c72b06d", "4b21d13e"])
def test_lifetimes_survive_leaders_snapshots_and_backups_of_a_release(make_cluster, tmp_path, release):
    """The clocks step under an upgraded leader, so only the stored uptime keeps the earlier lifetimes whole."""
    old, names = outside.release_programs(release), []
    backup = "--key-file", tmp_path / "key", tmp_path / "backup"
    install(old, tmp_path)
    swarm = make_cluster(3, 1, kind=ClockCluster, shoald=tmp_path / "shoald")

    def run(programs, *nodes):
        install(programs, tmp_path)
        for node in nodes:
            swarm.restart(node)
            swarm.leader()

    def add(name):
        names.append(name)
        token(swarm, name, "read", ExpiresIn=DAY_S * 10**9)
        if release == "e6cdb6cd":
            deploy(swarm, name, compose({"replicas": 0}), "--expires=24h")

    def tokens(node):
        return {t["Spec"]["Name"]: t["ExpiresAt"] for t in swarm.get(node, "/tokens?consistent=1")}

    def have_a_day_left(node):
        assert sorted(tokens(node)) == sorted(names)
        for name, end in tokens(node).items():
            assert abs(ahead_s(end) - STEP_S - DAY_S) < NEAR_S, name
        for stack in swarm.get(node, "/stacks") if release == "e6cdb6cd" else ():
            late_s = STEP_S if stack["Name"] == "old-leader" else 0
            assert -NEAR_S < ahead_s(stack["Expiry"]["At"]) - STEP_S - DAY_S < late_s + NEAR_S, stack
        return True

    add("before")
    run(BIN, "m2", "m3")
    install(old, tmp_path)
    elect(swarm, ("m2", "m3"))
    add("new-leader")
    swarm.clocks(STEP_S)
    wait_for("cluster time follows", lambda: cluster_time_error(swarm) > NEAR_S)
    cluster_time_error(swarm)  # The checkpoint follows the first write, and so precedes this one.

    before = snapshot(swarm, "m1")
    set_raft(swarm, "m2", SnapshotInterval=1, LogEntriesForSlowFollowers=0)
    wait_for("a snapshot that the release has written", lambda: snapshot(swarm, "m1") > before)
    run(old, "m1")
    install(BIN, tmp_path)
    elect(swarm, ("m1",))
    add("old-leader")
    assert have_a_day_left("m2")
    shoal(swarm, "m1", "swarm", "backup", *backup)
    run(BIN, "m1")
    assert all(have_a_day_left(node) for node in swarm.managers)

    for programs, check in ((old, tokens), (BIN, have_a_day_left)):
        shoal(swarm, "w1", "swarm", "leave", "--force")
        run(programs, "w1")
        subprocess.run([programs / "shoal", "-H", f"unix://{swarm.socket('w1')}", "swarm", "restore",
                        "--advertise-addr", "10.200.1.1", *backup], check=True, stdin=subprocess.DEVNULL)
        wait_for("the restored swarm", lambda check=check: check("w1"), passing=(Refused,))


@pytest.mark.timers("clock-confirm=1s")
def test_a_stack_stays_after_an_older_leader_has_set_the_time_back(make_cluster, tmp_path):
    old = outside.release_programs("e6cdb6cd")
    install(old, tmp_path)
    swarm = make_cluster(3, 0, kind=ClockCluster, shoald=tmp_path / "shoald")
    for node, programs in (("m2", BIN), ("m3", BIN), ("m1", old)):
        install(programs, tmp_path)
        swarm.restart(node)
        swarm.leader()
    elect(swarm, ("m2", "m3"))
    swarm.clocks(STEP_S)
    wait_for("cluster time follows", lambda: cluster_time_error(swarm) > NEAR_S)
    deploy(swarm, "pr", compose({"replicas": 0}), "--expires=20m")
    install(BIN, tmp_path)
    elect(swarm, ("m1",))
    swarm.clocks(0)
    wait_for("the correction", lambda: ahead_s(stacks(swarm)["pr"]["At"]) < STEP_S, 60)
    swarm.restart("m1")
    swarm.leader()
    assert_stays("the stack stays", lambda: "pr" in stacks(swarm), 3)
    assert abs(ahead_s(stacks(swarm)["pr"]["At"]) - 1200) < NEAR_S
