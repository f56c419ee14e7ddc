"""A swarm with a quorum gives way only to an explicit take-over, whatever is done with its other nodes or copies."""

import os
import time

import pytest
from recoverylib import (TIMERS, copy_put, copy_take, directory, form, info, join, on, running, services, shoal,
                         succeed, wait_error, wait_true_status)
from swarmlib import Refused
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.timers(TIMERS), pytest.mark.elections]


def deploy(swarm, via, name, *nodes):
    swarm.service(via, name, 1, **on(*nodes))
    swarm.wait_running(via, name, 1)


def assert_undisturbed(swarm, via, names, seconds):
    before = running(swarm, "w1")
    assert len(before) == len(names)
    assert_stays("the worker keeps its tasks", lambda: running(swarm, "w1") == before, seconds)
    wait_for("the swarm has all services", lambda: services(swarm, via) == names)
    wait_for("the worker is ready", lambda: swarm.node_state(via, "w1") == "ready", 60)
    assert running(swarm, "w1") == before


def wait_leaderless(swarm, node):
    def refuses():
        try:
            return not swarm.get(node, "/nodes")
        except Refused as refused:
            return refused.status == 503

    wait_for(f"{node} has no leader", refuses)


def test_a_damaged_manager_cannot_end_a_healthy_swarm_without_the_flag(make_cluster):
    swarm = make_cluster(3, 1)
    deploy(swarm, "m1", "old", "w1")
    swarm.tool("stop", "m3")
    with max(directory(swarm, "m3").glob("raft/0*-0*")).open("r+b") as log:
        log.seek(-40, os.SEEK_END)
        log.write(b"\xff" * 20)
    wait_for("m1 has a leader", lambda: swarm.get("m1", "/nodes?consistent=1"))
    deploy(swarm, "m1", "new", "w1")
    swarm.tool("start", "m3")
    assert "raft log" in shoal(swarm, "m3", "node", "ls").stdout
    for command in (["recover"], ["init", "--force-new-cluster"]):
        refused = shoal(swarm, "m3", "swarm", *command)
        assert refused.returncode == 1 and "this swarm has a quorum" in refused.stdout
    report = succeed(swarm, "m3", "swarm", "recover", "--force", "--dry-run")
    assert "Would lose:   service new, created since" in report
    assert services(swarm, "m1") == ["new", "old"]
    assert "Lost:         service new" in succeed(swarm, "m3", "swarm", "recover", "--force")
    wait_for("the others follow", lambda: not any(info(swarm, m)["ControlAvailable"] for m in ("m1", "m2")), 60)
    wait_true_status(swarm, "m3", swarm.nodes, 1)


@pytest.mark.parametrize("managers, isolated",
                         [(["m1", "m2", "m3"], True), (["m1", "m2", "m3"], False), (["m1"], True)],
                         ids=["isolated", "connected", "only manager"])
def test_a_restore_drill_does_not_disturb_the_original(make_cluster, managers, isolated):
    swarm = make_cluster(4, 1, formed=False)
    form(swarm, *managers, "w1")
    deploy(swarm, "m1", "old", "w1")
    copy = copy_take(swarm, managers[-1])
    wait_for("all managers are back", lambda: all(swarm.get(m, "/nodes?consistent=1") for m in managers))
    if isolated:
        swarm.tool("partition", "m4")
    copy_put(swarm, "m4", copy)
    succeed(swarm, "m4", "swarm", "init", "--force-new-cluster", "--advertise-addr", "10.200.0.4")
    assert services(swarm, "m4") == ["old"]
    swarm.tool("heal")
    # There are no newer writes, and the worker listens for calls while its managers are away.
    swarm.tool("stop", *managers)
    assert_stays("the worker stays", lambda: "10.200.0.4:2377" not in str(info(swarm, "w1")["RemoteManagers"]), 5)
    swarm.tool("start", *managers)
    assert_undisturbed(swarm, "m1", ["old"], 3)
    assert all(info(swarm, m)["ControlAvailable"] for m in managers)


def test_a_recovery_behind_a_partition_gets_neither_managers_nor_workers(make_cluster):
    swarm = make_cluster(3, 1)
    swarm.tool("partition", "m3")
    wait_leaderless(swarm, "m3")
    begin = time.monotonic()
    succeed(swarm, "m3", "swarm", "recover")
    assert time.monotonic() - begin >= 1.5  # It waits LIMIT_SURVEY_MS for the silent managers.
    assert [swarm.node_state("m3", m) for m in ("m1", "m2")] == ["down", "down"]
    deploy(swarm, "m1", "new", "w1")
    swarm.tool("heal")
    for node in swarm.managers:
        wait_error(swarm, node, "two swarms are running")
    swarm.tool("stop", "w1")
    state = directory(swarm, "w1") / "node.json"  # The next session is tried with the recovered manager first.
    padding = '{"NodeID":"x","Addr":"10.200.0.3:2377"},' * 8
    state.write_text(state.read_text().replace('"Managers":[', '"Managers":[' + padding))
    swarm.tool("start", "w1")
    assert_undisturbed(swarm, "m1", ["new"], 4)


@pytest.mark.parametrize("force", [[], ["--force"]], ids=["recovery", "take-over"])
def test_a_removed_manager_gets_no_worker(make_cluster, force):
    swarm = make_cluster(3, 1)
    swarm.tool("crash", "m3")
    wait_for("m3 is removed", lambda: shoal(swarm, "m1", "node", "rm", "--force", "m3").returncode == 0)
    deploy(swarm, "m1", "new", "w1")
    wait_for("the worker knows", lambda: len(info(swarm, "w1")["RemoteManagers"]) == 2)
    swarm.tool("partition", "m3")
    swarm.tool("start", "m3")
    succeed(swarm, "m3", "swarm", "recover", *force)
    swarm.tool("stop", "m2")
    swarm.tool("heal")
    wait_error(swarm, "w1", "no longer a manager of this one")
    swarm.tool("start", "m2")
    assert_undisturbed(swarm, "m1", ["new"], 2)


def test_a_take_over_wins_against_later_recoveries_and_keeps_removed_nodes_out(make_cluster):
    swarm = make_cluster(2, 2, formed=False)
    form(swarm, "m1", "w1", "w2")
    swarm.service("m1", "web", 2, **on("w1", "w2"))
    swarm.wait_running("m1", "web", 2)
    backup = ["--key-file", swarm.base / "key", swarm.base / "backup"]
    succeed(swarm, "m1", "swarm", "backup", *backup)
    for _ in range(2):
        succeed(swarm, "m1", "swarm", "init", "--force-new-cluster")
    wait_for("both workers follow", lambda: all('"Number":2' in (directory(swarm, w) / "node.json").read_text()
                                                for w in swarm.workers))
    succeed(swarm, "m1", "node", "rm", "--force", "w2")
    wait_for("the removed node stops its task", lambda: not running(swarm, "w2"))
    join(swarm, "m2", "m1")
    listed = succeed(swarm, "m2", "swarm", "restore", "--take-over", "--dry-run", *backup)
    assert "node w2, removed since" in listed and "node m2, created since" in listed
    succeed(swarm, "m2", "swarm", "leave", "--force")
    swarm.tool("crash", "m1")
    said = succeed(swarm, "m2", "swarm", "restore", "--take-over", *backup)
    assert "Nodes that joined since" in said and "Rotate them" in said
    wait_true_status(swarm, "m2", swarm.workers, 2, 90)
    assert not running(swarm, "w2") and "was removed" in info(swarm, "w2")["Error"]


def test_rivals_are_named_until_one_takes_over(make_cluster):
    swarm = make_cluster(2, 0)
    swarm.tool("partition", "m2")
    for node in swarm.managers:
        wait_leaderless(swarm, node)
        succeed(swarm, node, "swarm", "recover")
    succeed(swarm, "m1", "swarm", "recover")  # A higher number is no reason to give way.
    swarm.tool("heal")
    for node in swarm.managers:
        wait_error(swarm, node, "the swarm was recovered twice")
    succeed(swarm, "m2", "swarm", "recover", "--force")
    wait_for("m1 is a worker", lambda: not info(swarm, "m1")["ControlAvailable"]
             and swarm.node_state("m2", "m1") == "ready")
    assert [info(swarm, node)["Error"] for node in swarm.managers] == ["", ""]


def test_a_lost_manager_leaves_the_load_balancers_at_once(make_cluster):
    swarm = make_cluster(2, 0)
    swarm.service("m1", "web", {"Global": {}}, ["httpd", "-f", "-h", "/etc"])
    swarm.update("m1", "/services/web", {"EndpointSpec": {"Ports": [{"TargetPort": 80, "PublishedPort": 8080}]}})
    fetch = ["busybox", "wget", "-q", "-Y", "off", "-O", "/dev/null", "http://10.200.0.1:8080/group"]

    def all_succeed():
        return all(swarm.tool("in", "m1", "timeout", "1", *fetch, check=False).returncode == 0 for _ in range(6))

    swarm.wait_running("m1", "web", 2)
    wait_for("both tasks answer", all_succeed)
    swarm.update("m1", "/swarm", {"Dispatcher": {"HeartbeatPeriod": 60 * 10**9}})  # It is not missed in this test.
    swarm.tool("crash", "m2")
    wait_leaderless(swarm, "m1")
    succeed(swarm, "m1", "swarm", "recover")
    wait_for("six requests in a row succeed", all_succeed)


@pytest.mark.parametrize("original, clone", [("w1", "w2"), ("m3", "m4")], ids=["worker", "manager"])
def test_the_second_machine_with_an_identity_is_refused_and_named(make_cluster, original, clone):
    swarm = make_cluster(4, 2, formed=False)
    members = ["m1", "m2", "m3", "w1"]
    form(swarm, *members)
    deploy(swarm, "m1", "db", original)
    task = running(swarm, original)
    copy = copy_take(swarm, original)
    wait_for("the original is back", lambda: swarm.log(original).count("session with a manager is open") >= 2)
    copy_put(swarm, clone, copy)
    wait_error(swarm, clone, f"two machines have the identity of node {info(swarm, original)['NodeID']}")
    wait_for("a manager says so", lambda: any("two machines" in info(swarm, m)["Error"] for m in ("m1", "m2", "m3")))
    swarm.scale("m1", "db", 3)
    wait_true_status(swarm, "m1", [*members, clone], 3)
    assert not running(swarm, clone) and set(task) < set(running(swarm, original))
    succeed(swarm, clone, "swarm", "leave", "--force")
    assert swarm.node_state("m1", original) == "ready"


def test_a_swarm_whose_managers_were_all_moved_starts_by_itself(make_cluster):
    swarm = make_cluster(3, 0)
    swarm.service("m1", "kept", 0)
    swarm.tool("stop", *swarm.managers)
    for node in swarm.managers:
        copy_put(swarm, node, directory(swarm, node).rename(swarm.base / node))
    wait_for("all managers work", lambda: all(services(swarm, m) == ["kept"] for m in swarm.managers), 60)
