"""
Listings of many tasks: what is kept between one task and the next must not get into another's answer.
"""

import sys

import needs
import pytest
from enginelib import TOP
from waiting import wait_for

sys.path.insert(0, str(TOP / "bench"))
sys.dont_write_bytecode = True

from engines import WAIT_S, Api  # noqa: E402

pytestmark = needs.ENGINE + [pytest.mark.slow]

SERVICES, EACH = 1100, 2


@pytest.fixture(scope="module", name="api")
def api_fixture(swarm):
    return Api(swarm.sock)


def test_each_task_has_its_own_specification(api):
    made = {}
    for number in range(SERVICES):
        answer = api.ask("POST", "/services/create", {
            "Name": f"many-{number}", "Mode": {"Replicated": {"Replicas": EACH}},
            "TaskTemplate": {"ContainerSpec": {"Image": "none:1", "Hostname": f"host-{number}"},
                             "Placement": {"Constraints": ["node.labels.here == no"]}}})
        made[answer["ID"]] = f"host-{number}"
    wait_for("all tasks are made", lambda: len(api.ask("GET", "/tasks")) == SERVICES * EACH, WAIT_S, every=0.1)
    tasks = api.ask("GET", "/tasks")
    assert {t["ServiceID"] for t in tasks} == made.keys()
    for task in tasks:
        assert task["Spec"]["ContainerSpec"]["Hostname"] == made[task["ServiceID"]]
    for task in tasks[:: len(tasks) // 7]:
        assert api.ask("GET", f"/tasks/{task['ID']}")["Spec"] == task["Spec"]
