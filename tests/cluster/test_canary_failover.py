"""Canaries and the managers' verdicts in a swarm with three managers."""

import time

import pytest
from calib import docker_ok
from deploylib import IDLE, deploy, service, shoal, succeeds
from managerlib import all_vote
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(3, 0), pytest.mark.usefixtures("mended"), pytest.mark.elections]


def version(number, script=IDLE, monitor="1s"):
    return {"app": service(script, {"monitor": monitor}, {"replicas": 3, "labels": {"shoal.canary": "1"}},
                           environment={"V": str(number)})}


def containers(swarm, name, via="m1"):
    return {t["Status"]["ContainerStatus"]["ContainerID"] for t in swarm.tasks(via, name)}


def test_a_hold_survives_the_leader_and_a_failing_canary_touches_no_old_task(swarm):
    succeeds(deploy(swarm, "s", version(1)))
    old = containers(swarm, "s_app")
    succeeds(deploy(swarm, "s", version(2)))
    canary, = containers(swarm, "s_app") - old
    held = swarm.get("m1", "/services/s_app")["Deployment"]
    assert held["State"] == "holding"

    leader = swarm.leader()
    swarm.kill_now(leader)
    swarm.wait_ended(leader)
    successor, = wait_for("another leader", lambda: {swarm.leader()} - {leader})
    assert_stays("all tasks run", lambda: containers(swarm, "s_app", successor) == old | {canary}, 1)
    swarm.tool("start", leader)
    wait_for("all managers vote", lambda: all_vote(swarm), 30)
    succeeds(deploy(swarm, "s", version(2)))
    assert swarm.get("m1", "/services/s_app")["Deployment"] == held

    succeeds(shoal(swarm, "service", "promote", "s_app"))
    promoted = containers(swarm, "s_app")
    assert len(promoted) == 3 and canary in promoted and not old & promoted

    done = deploy(swarm, "s", version(3, "exit 3", "1m"))
    assert done.returncode == 1 and "rolled back" in done.stderr and "Exit status: 3" in done.stderr, done
    assert_stays("the old tasks run", lambda: containers(swarm, "s_app") == promoted, 1)


def test_a_canary_that_fails_on_a_rotated_secret_touches_no_old_task(swarm):
    def deploy_key(text):
        (swarm.base / "key").write_text(text)
        stack = version(1, f"grep good /run/secrets/key || exit 3; {IDLE}", "1s" if text == "good" else "1m")
        stack["app"]["secrets"] = ["key"]
        return deploy(swarm, "r", stack, secrets={"key": {"file": "key", "labels": {"shoal.rotate": "true"}}})

    succeeds(deploy_key("good"))
    old = containers(swarm, "r_app")
    for _ in range(2):
        done = deploy_key("bad")
        assert done.returncode == 1 and "rolled back" in done.stderr, done
        assert containers(swarm, "r_app") == old
    succeeds(shoal(swarm, "service", "scale", "r_app=4"))


def test_a_verdict_does_not_look_like_an_update(swarm):
    path = f"/services/{swarm.service('m1', 'quiet', 1)}"
    swarm.wait_running("m1", "quiet", 1)
    before, since = swarm.get("m1", path), time.time()
    wait_for("the verdict", lambda: swarm.get("m1", path)["Deployment"]["State"] == "succeeded")
    assert swarm.get("m1", path)["UpdatedAt"] == before["UpdatedAt"]
    assert not docker_ok(swarm, "m1", "events", "--since", since, "--until", time.time(), "--filter", "service=quiet")
    swarm.ask("m1", "POST", f"{path}/update?version={before['Version']['Index']}", before["Spec"])


def test_a_service_without_replicas_succeeds_at_its_creation(swarm):
    created = swarm.get("m1", f"/services/{swarm.service('m1', 'empty', 0)}")
    assert created["Deployment"].get("CompletedAt") == created["CreatedAt"]
