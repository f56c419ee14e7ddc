"""A wrong clock on the only manager shortens no lifetime, and deletes nothing."""

import pytest
from clocklib import DAY_S, ClockCluster, ahead_s, cluster_time_error
from expirylib import VOLUMES, compose, deploy, on, problems, stacks, volumes
from swarmlib import Refused
from tokenlib import token
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.timers("clock-confirm=1s,disk-check=200ms"), pytest.mark.slow]

NEAR_S = 120


@pytest.fixture(name="swarm")
def swarm_fixture(make_cluster):
    swarm = make_cluster(1, 0, kind=ClockCluster)
    restart(swarm, 0)
    deploy(swarm, "pr", compose(on("m1")), "--expires=3d", VOLUMES)
    token(swarm, "ci", "read", ExpiresIn=5 * DAY_S * 10**9)
    swarm.wait_running("m1", "pr_app", 1)
    service = swarm.service("m1", "gone", 1, ["sh", "-c", "trap exit TERM; echo hello; sleep 1000 & wait"])
    swarm.wait_running("m1", service, 1)
    swarm.ask("m1", "DELETE", f"/services/{service}")
    wait_for("its log is archived", lambda: archived(swarm))
    return swarm


def archived(swarm):
    return list((swarm.dir / "m1").glob("*/log-archive/*"))


def restart(swarm, error_s):
    swarm.tool("stop", "m1")
    swarm.clock("m1", error_s)
    swarm.tool("start", "m1")
    wait_for("m1 leads", swarm.alive_manager, passing=(AssertionError, Refused))


def clock_set(swarm, error_s):
    swarm.clock("m1", error_s)
    wait_for("cluster time follows", lambda: abs(cluster_time_error(swarm) - error_s) < NEAR_S)


def assert_data_stays(swarm, error_s):
    assert_stays("the stack, its volume and the log stay",
                 lambda: "pr" in stacks(swarm) and volumes(swarm, "m1", "pr_") and archived(swarm), 2)
    assert abs(ahead_s(stacks(swarm)["pr"]["At"]) - error_s - 3 * DAY_S) < NEAR_S
    assert not problems(swarm)


def assert_nothing_is_shortened(swarm, error_s):
    assert_data_stays(swarm, error_s)
    ci = swarm.get("m1", "/tokens/ci")
    assert not ci["Expired"] and abs(ahead_s(ci["ExpiresAt"]) - error_s - 5 * DAY_S) < NEAR_S


@pytest.mark.parametrize("error_s", [-10 * DAY_S, 100 * DAY_S])
def test_an_error_that_is_repeated_across_restarts_shortens_nothing(swarm, error_s):
    for restarts in (False, True):
        for now_s in (error_s, 0):
            clock_set(swarm, now_s)
            assert_nothing_is_shortened(swarm, now_s)
            if restarts:
                restart(swarm, now_s)
                assert_nothing_is_shortened(swarm, now_s)


def test_a_start_with_a_clock_that_is_ahead_deletes_nothing(swarm):
    clock_set(swarm, 10)  # A step makes the node store its history at once.
    wait_for("the history", lambda: list((swarm.dir / "m1").glob("*/clock-history")))
    restart(swarm, 60 * DAY_S)
    token(swarm, "prunes-old-tokens")
    assert_data_stays(swarm, 60 * DAY_S)
    assert swarm.get("m1", "/tokens/ci")["Expired"], "it may have been real downtime"
    clock_set(swarm, 0)
    assert_nothing_is_shortened(swarm, 0)


def test_a_start_with_a_clock_that_is_minutes_ahead_deletes_no_volume(swarm):
    deploy(swarm, "pr", compose(on("m1")), "--expires=5m", VOLUMES)
    at = stacks(swarm)["pr"]["At"]
    restart(swarm, 600)
    assert_stays("the stack and its volume stay", lambda: "pr" in stacks(swarm) and volumes(swarm, "m1", "pr_"), 3)
    assert stacks(swarm)["pr"]["At"] == at and not problems(swarm)


def test_a_damaged_clock_history_proves_no_age(swarm):
    swarm.tool("stop", "m1")
    (archived(swarm)[0].parents[1] / "clock-history").write_bytes(b"")
    swarm.clock("m1", 60 * DAY_S)
    swarm.tool("start", "m1")
    wait_for("m1 leads", swarm.alive_manager, passing=(AssertionError, Refused))
    assert_data_stays(swarm, 60 * DAY_S)


def test_a_stack_expires_after_a_week_of_downtime(swarm):
    deploy(swarm, "pr", compose(on("m1")), "--expires=20s", VOLUMES)
    restart(swarm, 7 * DAY_S)
    wait_for("the stack and its volume are removed",
             lambda: "pr" not in stacks(swarm) and not volumes(swarm, "m1", "pr_"), 180)
    assert swarm.get("m1", "/tokens/ci")["Expired"]
