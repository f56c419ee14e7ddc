"""The status of tasks stays true when a node's or a manager's state loses its latest changes."""

import pytest
from recoverylib import copy_put, copy_take, directory, on, running, wait_true_status
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.swarm(1, 1), pytest.mark.usefixtures("mended"), pytest.mark.timers("boot-wait=8s")]


def delete(folder, pattern):
    for file in folder.glob(pattern):
        file.unlink()


def test_tasks_are_replaced_after_their_records_and_containers_are_lost(swarm):
    swarm.service("m1", "web", 2, **on("w1"))
    swarm.wait_running("m1", "web", 2)
    before = running(swarm, "w1")
    swarm.tool("crash", "w1")
    delete(directory(swarm, "w1"), "worker.db*")
    swarm.tool("start", "w1")
    assert not set(before) & set(running(swarm, "w1"))
    wait_true_status(swarm, "m1", ["w1"], 2)


@pytest.mark.slow
def test_running_tasks_survive_a_damaged_worker_database(swarm):
    swarm.service("m1", "web", 2, **on("w1"))
    swarm.wait_running("m1", "web", 2)
    before = running(swarm, "w1")
    swarm.tool("stop", "w1")
    (directory(swarm, "w1") / "worker.db").write_bytes(b"x" * 8192)
    swarm.tool("start", "w1")
    swarm.scale("m1", "web", 3)
    wait_true_status(swarm, "m1", ["w1"], 3)
    assert set(before) < set(running(swarm, "w1"))


@pytest.mark.slow
def test_the_only_manager_goes_back_to_an_old_copy(swarm):
    swarm.service("m1", "web", 1, **on("w1"))
    first = swarm.wait_running("m1", "web", 1)[0]["ID"]
    copy = copy_take(swarm, "m1")
    wait_for("m1 leads", lambda: swarm.get("m1", "/services"))
    swarm.scale("m1", "web", 0)
    wait_for("the task is forgotten", lambda: not swarm.containers("w1", everything=True))
    swarm.scale("m1", "web", 1)
    newer = swarm.wait_running("m1", "web", 1)[0]["Status"]["ContainerStatus"]["ContainerID"]
    copy_put(swarm, "m1", copy)
    wait_true_status(swarm, "m1", ["w1"], 1)
    assert running(swarm, "w1") != [first]
    swarm.ask("m1", "DELETE", "/services/web")
    wait_for("only the container that the copy never had is left",
             lambda: [(c["Id"], c["State"]) for c in swarm.containers("w1", everything=True)] == [(newer, "exited")])
    swarm.ask("w1", "DELETE", f"/containers/{newer}")


@pytest.mark.slow
def test_a_job_whose_container_has_vanished_is_not_complete(swarm):
    swarm.service("m1", "job", {"ReplicatedJob": {"TotalCompletions": 1}}, **on("w1"),
                  RestartPolicy={"Condition": "on-failure"})
    first = wait_for("the job runs", lambda: running(swarm, "w1"))[0]
    swarm.tool("crash", "w1")
    delete(swarm.dir / "w1/data", "containers.db*")
    swarm.tool("start", "w1")
    status = wait_for("the task has ended",
                      lambda: (s := swarm.get("m1", f"/tasks/{first}")["Status"])["State"] != "running" and s)
    assert status["State"] == "failed" and "its container is gone" in status["Err"]


@pytest.mark.slow
def test_after_a_boot_old_tasks_wait_for_a_manager_until_the_timeout(swarm):
    swarm.service("m1", "web", 1, **on("w1"))
    swarm.wait_running("m1", "web", 1)
    swarm.tool("partition", "w1")
    mark = len(swarm.log("w1"))
    swarm.tool("crash", "w1")
    swarm.tool("start", "w1")
    wait_for("the task waits", lambda: "waiting up to 8 s for a manager" in swarm.log("w1")[mark:])
    assert_stays("the task is not restarted", lambda: not running(swarm, "w1"), 2)
    wait_for("the task is restarted without a manager", lambda: running(swarm, "w1"))
