"""A worker loses power, and with it all unsynced data, just after its tasks have started."""

import contextlib
import uuid

import powerloss
import pytest
from waiting import assert_stays, wait_for

pytestmark = pytest.mark.slow

ON_WORKER = {"Placement": {"Constraints": ["node.role==worker"]}}


def enter(swarm, node):
    return ["nsenter", f"--mount={swarm.dir}/ns/{node}.mnt", "--"]


def move_to_disk(swarm, node):
    """Moves the node's data root to a disk that can lose power."""
    data = swarm.dir / node / "data"
    swarm.tool("stop", node)
    data.rename(data.with_name("data-before"))
    disk = powerloss.Disk(data, swarm.base / f"{node}.img", enter(swarm, node))
    swarm.inside(node, "cp", "-a", f"{data}-before/.", str(data))
    disk.sync()
    swarm.tool("start", node)
    return disk


def lose_power(swarm, node, disk, keep_metadata):
    swarm.tool("pause", node)  # it must not tell the managers that its disk has failed
    disk.cut(keep_metadata)
    swarm.tool("crash", node)
    powerloss.clear_runtime_directory(swarm.dir / node / "run", enter(swarm, node))
    boot_id = swarm.base / f"boot-{uuid.uuid4()}"
    boot_id.write_text(f"{uuid.uuid4()}\n")
    swarm.inside(node, "mount", "--bind", str(boot_id), "/proc/sys/kernel/random/boot_id")
    disk.power_on()
    swarm.tool("start", node)


@powerloss.LOSSES
def test_every_running_task_has_exactly_one_container(make_cluster, keep_metadata):
    powerloss.skip_unless_possible()
    swarm = make_cluster(1, 1)
    # The worker must return before it is declared down, which would replace its tasks anyway.
    swarm.update("m1", "/swarm", {"Dispatcher": {"HeartbeatPeriod": 60 * 10**9}})
    with contextlib.closing(move_to_disk(swarm, "w1")) as disk:
        swarm.service("m1", "old", 1, **ON_WORKER)
        swarm.wait_running("m1", "old", 1)
        disk.sync()
        swarm.service("m1", "new", 3, **ON_WORKER)
        swarm.wait_running("m1", "new", 3)
        lose_power(swarm, "w1", disk, keep_metadata)
        assert "has no record in containers.db and is kept" not in (swarm.dir / "w1/shoald.log").read_text()

        def seen():
            shown = sorted(t["ID"] for service in ("old", "new") for t in swarm.tasks("m1", service))
            return shown, sorted(c["Labels"]["com.docker.swarm.task.id"] for c in swarm.containers("w1"))

        def agree():
            shown, running = seen()
            return len(shown) == 4 and shown == running

        wait_for("one running container for each running task", agree, 60, show=seen)
        assert_stays("one running container for each running task", agree, 2)
