"""All nodes measure at the same moments, and the leader decides right after them."""

from datetime import datetime

import pytest
from swarmlib import IMAGE
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 2)]

PERIOD_S = 5


def test_the_decision_follows_the_measurement(swarm):
    def measured():
        return swarm.get("m1", "/services/web/autoscale")["State"] == "on target"

    swarm.ask("m1", "POST", "/services/create", {
        "Name": "web", "Mode": {"Replicated": {"Replicas": 3}},
        "Labels": {"shoal.autoscale.min": "3", "shoal.autoscale.max": "4", "shoal.autoscale.memory": "8M"},
        "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "StopSignal": "SIGKILL"}}})
    swarm.wait_running("m1", "web", 3)
    wait_for("all tasks are measured", measured)
    swarm.exec_in(swarm.tasks("m1", "web")[0], "dd", "if=/dev/zero", "of=/dev/shm/load", "bs=1M", "count=40")
    decision = wait_for("the service is scaled", lambda: swarm.get("m1", "/services/web").get("Autoscale"))
    assert datetime.fromisoformat(decision["DecidedAt"]).timestamp() % PERIOD_S < 1.5
