"""A worker loses power, and with it all unsynced data, just after its tasks have started."""

import contextlib

import powerloss
import pytest
from recoverylib import lose_power, move_to_disk
from waiting import assert_stays, wait_for

pytestmark = pytest.mark.slow

ON_WORKER = {"Placement": {"Constraints": ["node.role==worker"]}}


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
