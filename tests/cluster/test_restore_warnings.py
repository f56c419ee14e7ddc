"""A restore says what it gives up before it starts, and does not overlap with a task that has a lease."""

import os
import subprocess

import pytest
from failoverlib import LeasedSlot
from movelib import Slot, cut_link, shoal, shoal_argv
from repositorylib import Repository

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 2), pytest.mark.usefixtures("repository", "mended")]


@pytest.fixture(scope="module")
def repository(shared_swarm):
    shared_swarm.fast_heartbeats("m1")
    return Repository(shared_swarm.base).create().enable(shared_swarm)


def on_terminal(swarm, reply, *argv):
    """Returns the status and the output of a command whose user gives this reply."""
    master, terminal = os.openpty()
    with open(master, "r+b", buffering=0) as screen, open(terminal, "r+b", buffering=0) as tty:
        screen.write(reply.encode())
        done = subprocess.run(shoal_argv(swarm, *argv), stdin=tty, stdout=tty, stderr=tty, timeout=240, check=False)
        tty.write(b"\0")
        said = b""
        while not said.endswith(b"\0"):
            said += screen.read(4096)
    return done.returncode, said.decode()


def test_a_restore_asks_only_on_a_terminal(swarm):
    slot = Slot(swarm, "w1")
    shoal(swarm, "backup", "run", slot.name)
    (slot.data("w1") / "late").touch()
    status, said = on_terminal(swarm, "n\n", "backup", "restore", slot.name)
    assert status == 1 and "loses all later writes" in said and "not confirmed" in said
    assert "Operation" not in slot.state() and (slot.data("w1") / "late").exists()
    assert "ServiceRestore" not in shoal(swarm, "audit", f"--filter=object={slot.name}", "--format=json")
    status, said = on_terminal(swarm, "y\n", "backup", "restore", slot.name)
    assert status == 0 and said.count("loses all later writes") == 1 and not (slot.data("w1") / "late").exists()
    status, said = on_terminal(swarm, "n\n", "backup", "restore", "--yes", slot.name)
    assert status == 0 and "loses all later writes" in said and "[y/N]" not in said


def test_a_restore_warns_of_a_second_writer_and_a_newer_standby_copy(swarm):
    slot = Slot(swarm, "w1")
    shoal(swarm, "backup", "run", slot.name)
    slot.label("shoal.standby", "1s")
    slot.wait_standby()
    swarm.tool("partition", "w1")
    slot.wait("w1 is down", lambda: swarm.node_state("m1", "w1") == "down")
    said = shoal(swarm, "backup", "restore", slot.name)
    warnings = said[:said.index("restoring snapshot")]
    assert "Make sure that node w1 is off" in warnings and f"service failover {slot.name}.1` loses less" in warnings


def test_a_restore_waits_for_the_lease_of_a_task_that_only_its_standby_reaches(swarm):
    slot = LeasedSlot(swarm, "w1", "w2")
    shoal(swarm, "backup", "run", slot.name)
    alive = slot.process("w1")
    with cut_link(swarm, "m1", "w1"):
        slot.wait("w1 is down", lambda: swarm.node_state("m1", "w1") == "down")
        assert alive()
        shoal(swarm, "backup", "restore", slot.name)
        container = slot.wait_runs_on("w2")["Status"]["ContainerStatus"]["ContainerID"][:12]
        began = slot.wait("the new task writes", lambda: slot.writes("w2").get(container))[0]
        assert not alive() and max(times[-1] for times in slot.writes("w1").values()) < began
