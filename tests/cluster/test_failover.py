"""With `shoal.standby.failover=auto`, a lost node's task starts on its standby copy, but never beside the old one."""

import pytest
from failoverlib import LeasedSlot

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 2)]


@pytest.mark.usefixtures("mended")
def test_a_hanging_daemon_loses_its_task_and_the_slot_fails_back_later(swarm):
    slot = LeasedSlot(swarm, "w1", "w2")
    slot.set_availability("pause", "m1")
    alive = slot.process("w1")
    swarm.tool("pause", "w1")
    writes = slot.wait_failed_over("w1", "w2")
    assert not alive()
    swarm.tool("resume", "w1")
    slot.assert_diverged("w1", writes)

    slot.wait_held("w1")
    swarm.tool("crash", "w2")
    writes = slot.wait_failed_over("w2", "w1")
    swarm.tool("start", "w2")
    slot.assert_diverged("w2", writes)
    slot.set_availability("active", "m1")


@pytest.mark.usefixtures("mended")
def test_an_isolated_node_stops_its_task_and_does_not_restart_it(swarm):
    slot = LeasedSlot(swarm, "w1", "w2")
    container = slot.wait_runs_on("w1")["Status"]["ContainerStatus"]["ContainerID"]
    swarm.tool("partition", "w1")
    slot.wait("the container's error names the lease", lambda: any(
        "lease on its volumes has expired" in swarm.get("w1", f"/containers/{c['Id']}/json")["State"]["Error"]
        for c in swarm.containers("w1", everything=True)))
    writes = slot.wait_failed_over("w1", "w2")
    assert list(writes) == [container[:12]]
    swarm.tool("heal")
    slot.assert_diverged("w1", writes)


@pytest.mark.elections
@pytest.mark.parametrize("swarm", [(3, 0)], indirect=True)
def test_the_task_of_a_dead_leader_starts_on_another_manager(swarm):
    leader = swarm.leader()
    standby = next(node for node in swarm.nodes if node != leader)
    slot = LeasedSlot(swarm, leader, standby)
    swarm.tool("crash", leader)
    writes = slot.wait_failed_over(leader, standby)
    swarm.tool("start", leader)
    slot.assert_diverged(leader, writes)
