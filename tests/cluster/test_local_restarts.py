"""A task that crashes while no manager is reachable keeps its containers, logs and volumes, and reports the crashes."""

import pytest
from recoverylib import on, shoal, succeed
from swarmlib import IMAGE
from waiting import wait_for

pytestmark = [pytest.mark.swarm(1, 1), pytest.mark.usefixtures("mended"), pytest.mark.slow]

LIMIT_TASK_KEPT = 5
# Each run exits once, with the code that it is given, and leaves that code in its log and its volume.
PROGRAM = "until [ -s /code ]; do sleep 0.1; done; c=$(cat /code); rm /code; echo crash $c | tee /data/$c; exit $c"


def deploy_and_stop_the_manager(swarm, network):
    swarm.ask("m1", "POST", "/networks/create", {"Name": network, "Driver": "overlay"})
    swarm.service("m1", "db", 1, networks=[network], **on("w1"), ContainerSpec={
        "Image": IMAGE, "Command": ["sh", "-c", PROGRAM], "Mounts": [{"Type": "volume", "Target": "/data"}],
        "StopGracePeriod": 0})
    task = swarm.wait_running("m1", "db", 1)[0]["ID"]
    mark = len(swarm.log("w1"))
    swarm.tool("stop", "m1")
    wait_for("w1 has no session", lambda: "session with a manager was lost" in swarm.log("w1")[mark:])
    return task


def crash(swarm, task, code):
    def pid():
        return swarm.get("w1", f"/containers/db.1.{task}/json")["State"]["Pid"]

    before = pid()
    shoal(swarm, "w1", "exec", f"db.1.{task}", "sh", "-c", f"echo {code} >/code")  # may be killed with the container
    wait_for("the task runs again", lambda: pid() not in (0, before))


def assert_history(swarm, task, codes):
    def restarts():
        return swarm.get("m1", f"/tasks/{task}")["Status"].get("LocalRestarts", {})

    swarm.tool("start", "m1")
    wait_for("the crashes are reported", lambda: restarts().get("Count") == len(codes), 60, show=restarts)
    assert [failure["ExitCode"] for failure in restarts()["Failures"]] == codes
    assert [t["ID"] for t in swarm.tasks("m1", "db")] == [task]
    table = succeed(swarm, "m1", "service", "ps", "--no-trunc", "db")
    assert all(f"task: non-zero exit ({code})" in table for code in codes), table
    assert succeed(swarm, "m1", "service", "logs", "--raw", "db").splitlines() == [f"crash {code}" for code in codes]
    assert sorted(int(file.name) for file in swarm.dir.glob("w1/data/volumes/*/_data/*")) == codes


def assert_removal_leaves_only_the_data(swarm):
    succeed(swarm, "m1", "service", "rm", "db")
    wait_for("no containers", lambda: not swarm.containers("w1", everything=True))
    assert succeed(swarm, "w1", "volume", "ls", "--quiet") == "db.data-3a6eb0.1\n"
    succeed(swarm, "w1", "volume", "rm", "db.data-3a6eb0.1")


def test_crashes_reach_the_history_across_a_restart_of_the_daemon(swarm):
    task = deploy_and_stop_the_manager(swarm, "first")
    crash(swarm, task, 7)
    swarm.kill_now("w1")
    swarm.wait_ended("w1")
    swarm.tool("start", "w1")
    crash(swarm, task, 9)
    assert_history(swarm, task, [7, 9])
    names = sorted(c["Names"][0] for c in swarm.containers("w1", everything=True))
    assert names == [f"/db.1.{task}{suffix}" for suffix in ("", ".1", ".2")]
    assert_removal_leaves_only_the_data(swarm)


def test_beyond_the_limit_the_last_container_is_started_again(swarm):
    task = deploy_and_stop_the_manager(swarm, "second")
    codes = list(range(1, LIMIT_TASK_KEPT + 3))
    for code in codes:
        crash(swarm, task, code)
    assert_history(swarm, task, codes)
    assert len(swarm.containers("w1", everything=True)) == LIMIT_TASK_KEPT + 1
    assert_removal_leaves_only_the_data(swarm)


def test_a_kept_container_that_someone_starts_is_stopped(swarm):
    swarm.service("m1", "db", 1, **on("w1"))
    task = swarm.wait_running("m1", "db", 1)[0]["ID"]
    mark = len(swarm.log("w1"))
    swarm.tool("stop", "m1")
    wait_for("w1 has no session", lambda: "session with a manager was lost" in swarm.log("w1")[mark:])
    succeed(swarm, "w1", "kill", f"db.1.{task}")
    wait_for("a new container", lambda: len(swarm.containers("w1", everything=True)) == 2 and swarm.containers("w1"))
    succeed(swarm, "w1", "start", f"db.1.{task}.1")
    wait_for("one container runs", lambda: [c["Names"] for c in swarm.containers("w1")] == [[f"/db.1.{task}"]])
