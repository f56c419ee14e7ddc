"""A node or the only manager has lost a part of its state, and still no task writes to the wrong volume."""

import shutil
import subprocess

import pytest
from failoverlib import LeasedSlot
from managerlib import set_role, wait_manager
from movelib import Slot, shoal
from swarmlib import IMAGE, Refused
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 2), pytest.mark.usefixtures("mended"),
              pytest.mark.timers("boot-wait=1s")]


def errors(slot):
    return " ".join(t["Status"].get("Err", "") for t in slot.swarm.get("m1", "/tasks") or [])


def standby_reconnect(slot):
    """Ends the partition, and waits until w2 has noticed the old copy. Its log also covers the earlier tests."""
    before = slot.swarm.log("w2").count("older than")
    slot.swarm.tool("heal")
    slot.wait("the standby notices", lambda: slot.swarm.log("w2").count("older than") > before)


def failover_lose(slot):
    """Fails over to w2, cuts that off, and starts w1 and an older copy of m1. Returns the writes on w1."""
    swarm = slot.swarm
    slot.set_availability("pause", "m1")
    state, copy = swarm.dir / "m1/data/swarm", swarm.base / f"copy-{slot.name}"
    swarm.tool("stop", "m1")
    shutil.copytree(state, copy, symlinks=True)
    swarm.tool("start", "m1")
    swarm.tool("crash", "w1")
    writes = slot.wait_failed_over("w1", "w2")

    swarm.tool("partition", "w2")
    swarm.tool("stop", "m1")
    subprocess.run(["rsync", "-aI", "--delete", f"{copy}/", state], check=True)
    swarm.tool("start", "m1", "w1")
    return writes


def wait_promotion_waits(slot):
    text = f"node w2 has not confirmed the lease of {slot.name}.1"
    slot.wait("a problem says why the promotion waits", lambda: text in str(slot.swarm.get("m1", "/problems")))


def test_a_node_without_its_orders_starts_no_task_until_it_has_the_lease_again(swarm):
    slot = LeasedSlot(swarm, "w1", "w2")
    swarm.tool("kill", "m1", "w2")
    swarm.tool("crash", "w1")
    writes = slot.writes("w1")
    (swarm.dir / "w1/data/volumes/.mover/.orders").unlink()
    swarm.tool("start", "w1")
    assert_stays("nothing writes", lambda: slot.writes("w1") == writes, 8)
    swarm.tool("start", "w2", "m1")
    slot.wait("the task writes again", lambda: slot.writes("w1") != writes)
    slot.wait_held("w2")


def test_an_assigned_task_does_not_create_a_lost_volume_again(swarm):
    slot = Slot(swarm, "w1")
    volume = swarm.dir / "w1/data/volumes" / slot.name
    slot.move("w2")
    slot.move("w1")
    slot.assert_writes_on("w1")
    slot.wait_kept("w2", "stale")
    prepared = swarm.ask("w1", "POST", "/containers/create", {
        "Image": IMAGE, "HostConfig": {"Mounts": [{"Type": "volume", "Source": slot.name, "Target": "/data"}]}})["Id"]
    swarm.tool("pause", "w1")
    shoal(swarm, "service", "update", "--detach", "--force", slot.name)
    slot.wait("a task is assigned", lambda: any(t["Status"]["State"] == "assigned" for t in swarm.get("m1", "/tasks")))
    swarm.tool("crash", "w1")
    shutil.rmtree(volume)
    swarm.tool("start", "w1")
    slot.wait("the slot waits", lambda: volume.exists() or "waiting for its data" in errors(slot))
    with pytest.raises(Refused, match=slot.name):
        swarm.ask("w1", "POST", f"/containers/{prepared}/start")
    swarm.ask("w1", "DELETE", f"/containers/{prepared}")
    assert_stays("there is no empty volume", lambda: not volume.exists(), 3)
    shoal(swarm, "service", "bind", f"{slot.name}.1", "w1")
    slot.assert_writes_on("w1")


def test_a_volume_that_is_lost_before_its_first_report_is_not_created_again(swarm):
    """The paused manager never reads what w1 sends about the first task."""
    def tasks():
        return swarm.tasks("m1", "early", running=False)

    volume = swarm.dir / "w1/data/volumes/early"
    swarm.tool("pause", "w1")
    shoal(swarm, "service", "create", "--detach", "--no-resolve-image", "--name=early", "--restart-delay=0s",
          "--label=shoal.placement.sticky=true", "--constraint=node.hostname==w1", "--mount=source=early,target=/data",
          "--stop-grace-period=0s", IMAGE, "sh", "-c", "touch /data/written; exec sleep 1000000")
    wait_for("the assignment", lambda: [t["Status"]["State"] for t in tasks()] == ["assigned"])
    swarm.tool("pause", "m1")
    swarm.tool("resume", "w1")
    wait_for("the write", (volume / "_data/written").exists, 60, show=lambda: swarm.log("w1"))
    swarm.tool("crash", "w1")
    swarm.tool("kill", "m1")
    shutil.rmtree(volume)
    swarm.tool("start", "m1")
    shoal(swarm, "service", "update", "--detach", "--force", "early")
    swarm.tool("start", "w1")
    wait_for("the slot waits", lambda: volume.exists() or "waiting for its data" in str(tasks()), 90, show=tasks)
    assert not volume.exists()
    shoal(swarm, "service", "bind", "early.1", "w1")
    wait_for("a task on a new volume", (volume / "_data/written").exists, 60, show=tasks)


def test_a_restarted_only_manager_keeps_the_lease_of_a_lost_standby_until_told(swarm):
    slot = LeasedSlot(swarm, "w1", "w2")
    alive = slot.process("w1")
    swarm.tool("kill", "m1", "w2")
    swarm.tool("start", "m1")
    slot.wait("the task is killed", lambda: not alive())
    writes = slot.writes("w1")
    slot.wait("a problem says why", lambda: "w2 has not confirmed the lease" in str(swarm.get("m1", "/problems")))
    slot.label("shoal.standby.failover", "manual")
    slot.wait("the task writes again", lambda: slot.writes("w1") != writes)


def test_an_old_copy_of_the_only_manager_does_not_undo_a_failover(swarm):
    slot = LeasedSlot(swarm, "w1", "w2")
    writes = failover_lose(slot)
    assert_stays("only the new task writes", lambda: slot.writes("w1") == writes, 12)

    standby_reconnect(slot)
    assert_stays("the former node does not write", lambda: slot.writes("w1") == writes, 8)

    newer = slot.writes("w2")
    shoal(swarm, "service", "bind", f"{slot.name}.1", "w2")
    wait_for("the task says what to do", lambda: "swarm recover --force" in errors(slot), 90,
             show=lambda: swarm.tasks("m1", slot.name, running=False))
    shoal(swarm, "swarm", "recover", "--force")
    slot.wait("a new task continues the newer data", lambda: set(slot.writes("w2")) > set(newer))
    assert slot.writes("w1") == writes
    slot.set_availability("active", "m1")


def test_a_copy_of_the_only_manager_from_during_a_failover_does_not_give_it_up(swarm):
    def is_down(node):
        return swarm.get("m1", f"/nodes/{slot.ids[node]}")["Status"]["State"] == "down"

    slot = LeasedSlot(swarm, "w1", "w2")
    slot.set_availability("pause", "m1")
    state, copy = swarm.dir / "m1/data/swarm", swarm.base / f"copy-{slot.name}"
    swarm.tool("crash", "w1")
    swarm.tool("kill", "w2")
    swarm.tool("start", "w2")  # a restarted standby delays the automatic failover by two minutes
    slot.wait("only w1 is down", lambda: is_down("w1") and not is_down("w2"))
    swarm.tool("pause", "w2")  # so that it cannot finish before the copy
    shoal(swarm, "service", "failover", "--yes", "--detach", f"{slot.name}.1")
    slot.wait_phase("installing")
    swarm.tool("stop", "m1")
    shutil.copytree(state, copy, symlinks=True)
    swarm.tool("resume", "w2")
    swarm.tool("start", "m1")
    slot.wait_runs_on("w2")
    writes = slot.writes("w1")

    swarm.tool("partition", "w2")
    swarm.tool("stop", "m1")
    subprocess.run(["rsync", "-aI", "--delete", f"{copy}/", state], check=True)
    swarm.tool("start", "m1", "w1")
    slot.wait("only w2 is down", lambda: is_down("w2") and not is_down("w1"))
    assert_stays("the former node does not write", lambda: slot.writes("w1") == writes, 12)
    assert slot.state()["Operation"]["Phase"] == "installing"

    standby_reconnect(slot)
    newer = slot.writes("w2")
    shoal(swarm, "swarm", "recover", "--force")  # first, because no slot can be bound during an operation
    slot.wait_phase("failed")
    assert_stays("the slot waits to be bound", lambda: slot.writes("w1") == writes, 5)
    shoal(swarm, "service", "bind", f"{slot.name}.1", "w2")
    slot.wait("a new task continues the newer data", lambda: set(slot.writes("w2")) > set(newer))
    assert slot.writes("w1") == writes
    slot.set_availability("active", "m1")


@pytest.mark.parametrize("swarm", [(1, 3)], indirect=True)
def test_an_old_copy_of_the_only_manager_adds_no_manager_until_the_standby_is_removed(swarm):
    slot = LeasedSlot(swarm, "w1", "w2")
    slot.set_availability("pause", "w3")
    writes = failover_lose(slot)
    slot.wait("w2 is down", lambda: swarm.get("m1", f"/nodes/{slot.ids['w2']}")["Status"]["State"] == "down")
    set_role(swarm, "m1", "w3", "manager")
    assert_stays("the former node does not write", lambda: slot.writes("w1") == writes, 15)
    wait_promotion_waits(slot)

    swarm.tool("crash", "w2")
    shoal(swarm, "node", "rm", "w2")
    swarm.nodes.remove("w2")
    wait_manager(swarm, "m1", "w3")
    # A shell that has not yet set its trap ignores SIGTERM as PID 1, and would delay the cleanup.
    slot.wait("the task writes again", lambda: slot.writes("w1") != writes)


@pytest.mark.parametrize("swarm", [(1, 2)], indirect=True)
@pytest.mark.parametrize("promoted", ["w1", "w2"])
def test_a_promotion_after_a_restart_waits_for_the_standby_or_the_label(swarm, promoted):
    slot = LeasedSlot(swarm, "w1", "w2")
    swarm.tool("kill", "m1", "w2")
    swarm.tool("start", "m1")
    set_role(swarm, "m1", promoted, "manager")
    wait_promotion_waits(slot)
    if promoted == "w2":
        swarm.tool("start", "w2")
    else:
        slot.label("shoal.standby.failover", "manual")
    wait_manager(swarm, "m1", promoted)
    assert "managers-unreachable" not in str(swarm.get("m1", "/problems"))
    writes = slot.writes("w1")
    slot.wait("the task writes", lambda: slot.writes("w1") != writes)
