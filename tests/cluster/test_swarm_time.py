"""
The swarm's time where clocks are wrong: one leader's clock does not move it, and where a manager alone had
a wrong clock it comes back, with what was written for later.
"""

import pytest
from clocklib import HOUR_S, ClockCluster, ahead_s
from swarmlib import IMAGE
from waiting import wait_for

pytestmark = [pytest.mark.timers("clock-confirm=2s"), pytest.mark.slow]

NEAR_S = 30


@pytest.fixture(name="swarm")
def swarm_fixture(request, make_cluster):
    cluster = make_cluster(*request.param, kind=ClockCluster)
    cluster.restart(*cluster.nodes)
    cluster.leader()
    return cluster


def made(swarm, via, name):
    """How far ahead a new service is stamped."""
    service = swarm.service(via, name, 0)
    return ahead_s(swarm.get(via, f"/services/{service}")["CreatedAt"])


@pytest.mark.parametrize("swarm", [(3, 0)], indirect=True)
def test_a_leader_whose_clock_is_ahead_does_not_take_the_swarm_along(swarm):
    leader = swarm.leader()
    assert abs(made(swarm, leader, "before")) < NEAR_S
    swarm.clock(leader, 5 * HOUR_S)
    wait_for("it is said", lambda: "the clock of this manager is" in swarm.log(leader))
    assert "correct the clock that is wrong" in swarm.get(leader, "/info")["Swarm"]["Error"]
    assert swarm.leader() == leader
    assert abs(made(swarm, leader, "during")) < NEAR_S
    swarm.kill_now(leader)
    swarm.wait_ended(leader)
    swarm.managers.remove(leader)
    after = wait_for("another leader", lambda: (lambda now: now != leader and now)(swarm.leader()))
    assert abs(made(swarm, after, "after")) < NEAR_S


@pytest.mark.parametrize("swarm", [(1, 0)], indirect=True)
def test_the_time_comes_back_with_what_waits_for_it(swarm):
    swarm.clock("m1", 5 * HOUR_S)
    swarm.restart("m1")
    wait_for("the swarm's time is ahead", lambda: made(swarm, "m1", "early") > 4 * HOUR_S)
    job = swarm.ask(
        "m1",
        "POST",
        "/services/create",
        {
            "Name": "each-minute",
            "Labels": {"shoal.cron": "* * * * *"},
            "TaskTemplate": {
                "ContainerSpec": {"Image": IMAGE, "Command": ["true"]},
                "RestartPolicy": {"Condition": "none"},
            },
            "Mode": {"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 1}},
        },
    )["ID"]
    swarm.clock("m1", 0)

    def times():
        return [ahead_s(s["UpdatedAt"]) for s in swarm.get("m1", "/services")]

    wait_for("no service is of the future", lambda: max(times()) < NEAR_S)
    assert "setting it back" in swarm.log("m1")
    assert abs(made(swarm, "m1", "later")) < NEAR_S
    wait_for("the job runs in its minute", lambda: swarm.tasks("m1", job, False), 90)
