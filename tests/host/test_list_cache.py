"""
Lists of services and tasks come from a cache of JSON, and must always equal the objects as inspect shows them.
"""

import re
from pathlib import Path

import needs
import pytest
from enginelib import IMAGE
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.slow]


def get(swarm, path):
    with swarm.client(version="1.41").api as api:
        return api.get(api.base_url + path).json()


def listed(swarm, kind):
    """Returns the only object of a list, once two lists and inspect agree on it."""
    def agreed():
        first, second = get(swarm, f"/{kind}"), get(swarm, f"/{kind}")
        return len(first) == 1 and first == second == [get(swarm, f"/{kind}/{first[0]['ID']}")] and first[0]
    return wait_for(f"the list of {kind} equals inspect", agreed)


def test_lists_follow_changes_of_the_object_and_of_what_it_shows(swarm):
    swarm.docker("service", "create", "-d", "--no-resolve-image", "--name", "web", "--stop-signal", "KILL", IMAGE,
                 "sleep", "1000")
    wait_for("the task runs", lambda: listed(swarm, "tasks")["Status"]["State"] == "running")
    wait_for("the image is pinned", lambda: listed(swarm, "services").get("Images"))
    assert get(swarm, "/services?status=true")[0]["ServiceStatus"]["RunningTasks"] == 1
    assert "ServiceStatus" not in listed(swarm, "services")

    before = listed(swarm, "tasks")
    swarm.docker("pause", before["Status"]["ContainerStatus"]["ContainerID"])
    wait_for("the pause is reported", lambda: listed(swarm, "tasks")["Version"] != before["Version"])
    paused = listed(swarm, "tasks")
    assert "NoTraffic" not in paused

    # This changes the task's JSON, but not the stored task.
    swarm.docker("service", "update", "-d", "--label-add", "shoal.http.host=web.test", "web")
    assert get(swarm, "/services")[0]["Spec"]["Labels"] == {"shoal.http.host": "web.test"}
    assert get(swarm, "/tasks") == [{**paused, "NoTraffic": "paused"}]
    swarm.docker("unpause", before["Status"]["ContainerStatus"]["ContainerID"])
    swarm.docker("service", "rm", "web")


def test_the_memory_of_the_cache_is_released_once_lists_stop(swarm):
    def resident_mb():
        return int(re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{swarm.process.pid}/status").read_text())[1]) / 1024

    swarm.docker("service", "create", "-d", "--no-resolve-image", "--name", "large", "--replicas", "300",
                 "--constraint", "node.labels.here==no", "--env", "A=" + "a" * 50_000, IMAGE)
    wait_for("the tasks exist", lambda: len(get(swarm, "/tasks")) == 300)
    get(swarm, "/tasks")
    polled = resident_mb()
    wait_for("12 of the 15 MB are released", lambda: resident_mb() < polled - 12, 120)
