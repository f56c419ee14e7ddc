"""No single failure of another node stops a task that runs under a lease, and none starts without the lease."""

import pytest
from failoverlib import LeasedSlot
from movelib import cut_link
from swarmlib import IMAGE, Refused
from waiting import assert_stays

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 2), pytest.mark.usefixtures("mended"),
              pytest.mark.timers("boot-wait=1s")]


def test_the_task_runs_on_without_a_quorum_while_both_daemons_restart(swarm):
    slot = LeasedSlot(swarm, "w1", "w2")
    alive = slot.process("w1")
    swarm.tool("kill", "m1", "w1")
    swarm.tool("start", "w1")
    swarm.tool("stop", "w2")
    swarm.tool("start", "w2")
    slot.assert_outlasts_lease(alive)
    swarm.tool("start", "m1")
    slot.wait_held("w2")
    assert alive() and "Operation" not in slot.state()


def test_the_task_runs_on_without_its_standby(swarm):
    slot = LeasedSlot(swarm, "w1", "w2")
    alive = slot.process("w1")
    swarm.tool("crash", "w2")
    slot.assert_outlasts_lease(alive)
    assert slot.lease()["State"] != "held"
    swarm.tool("start", "w2")
    slot.wait_held("w2")
    assert alive()


def test_a_cut_link_to_the_standby_ends_only_the_lease(swarm):
    slot = LeasedSlot(swarm, "w1", "w2")
    alive = slot.process("w1")
    with cut_link(swarm, "w2", "w1"):
        slot.wait("the lease has an error", lambda: "cannot get the lease" in slot.lease().get("Error", ""))
        slot.assert_outlasts_lease(alive)
        assert slot.lease()["State"] != "held"
    slot.wait_held("w2")
    assert alive() and "Operation" not in slot.state()


def test_nothing_writes_after_a_reboot_until_the_standby_responds(swarm):
    slot = LeasedSlot(swarm, "w1", "w2")
    swarm.tool("kill", "m1", "w2")
    swarm.tool("crash", "w1")
    writes = slot.writes("w1")
    swarm.tool("start", "w1")
    other = swarm.ask("w1", "POST", "/containers/create",
                      {"Image": IMAGE, "HostConfig": {"Binds": [f"{slot.name}:/data"]}})
    with pytest.raises(Refused, match="the lease on its volumes has expired"):
        swarm.ask("w1", "POST", f"/containers/{other['Id']}/start")
    swarm.ask("w1", "DELETE", f"/containers/{other['Id']}")
    assert_stays("nothing writes", lambda: slot.writes("w1") == writes, 5)
    swarm.tool("start", "w2")
    slot.wait("the task writes again, still without a manager", lambda: slot.writes("w1") != writes)


def test_a_task_that_outlives_its_lease_fails_with_that_reason_and_is_replaced(swarm):
    slot = LeasedSlot(swarm, "w1", "w2")
    task, alive = slot.wait_runs_on("w1")["ID"], slot.process("w1")
    swarm.tool("pause", "m1", "w2")
    swarm.tool("kill", "w1")
    slot.wait("the process is killed", lambda: not alive())
    swarm.tool("resume", "m1")
    swarm.tool("start", "w1")
    slot.wait("the task's error names the lease",
              lambda: "lease on its volumes has expired" in swarm.get("m1", f"/tasks/{task}")["Status"].get("Err", ""))
    slot.wait("a new container writes", lambda: len(slot.writes("w1")) == 2)
