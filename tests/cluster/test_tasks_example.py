"""Runs the pages of docs/tasks on TOPIC as they are printed."""

import pytest
import tasklib

pytestmark = [pytest.mark.slow, pytest.mark.peers]
task = tasklib.task


def test_example(task):
    swarm = task.start("example", images=["nginx:alpine", "redis:7"], proxy=True)
    task.run_next("curl")
    assert len(swarm.tasks("m1", "shop_web")) == 1
    task.follow()
    assert len(swarm.tasks("m1", "shop_web")) == 2
