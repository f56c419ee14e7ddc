"""
A failed deployment never makes things worse: the last good version keeps serving, and ready tasks are given up only
within the update's parallelism. The tests look only at commands' results, tasks and responses.
"""

import contextlib
import itertools
import os
import signal
import threading

import pytest
from clocklib import HOUR_S, ClockCluster
from deploylib import deploy, service, shoal, start_deploy, succeeds
from fakeregistry import FakeRegistry
from releaselib import MIGRATION, MISSING_IMAGE, SERVER, responding_version
from swarmimages import HUB, PORT, Hub, Image
from swarmlib import BIN, IMAGE
from waiting import assert_stays, let_pass, wait_for

pytestmark = pytest.mark.usefixtures("mended")
slow = pytest.mark.slow

WEB_PORT, API_PORT = 8080, 8081
SETTLE_S = 3  # A wrong decision of the managers would have stopped a task by then.
MIGRATED = {"migrate": {"condition": "service_completed_successfully"}}
ON_W1 = "--constraint=node.hostname==w1"
NUMBERS = itertools.count()


@pytest.fixture(scope="module", name="swarm")
def swarm_fixture(make_shared_cluster):
    return make_shared_cluster(1, 1, f"--insecure-registry={HUB}:{PORT}", f"--no-proxy={HUB}", kind=ClockCluster)


@pytest.fixture(name="stack")
def stack_fixture():
    """A new name, because a stack's versions outlive its services."""
    return f"shop{next(NUMBERS)}"


@pytest.fixture(name="state")
def state_fixture(swarm):
    directory = swarm.base / f"state{next(NUMBERS)}"
    directory.mkdir()
    return directory


def create(swarm, *flags, replicas=2, publish=f"{WEB_PORT}:80"):
    succeeds(shoal(swarm, "service", "create", "-q", "--no-resolve-image", "--name=web", f"--replicas={replicas}",
                   f"--publish={publish}", "--env=VERSION=v1", "--env=KIND=good", "--ready-http=80/ready",
                   "--health-interval=200ms", "--update-monitor=100ms", "--rollback-monitor=100ms",
                   "--restart-delay=200ms", *flags, IMAGE, "sh", "-c", SERVER))
    return ready(swarm)


def update(swarm, version, kind="good", *flags):
    return shoal(swarm, "service", "update", "-q", "--no-resolve-image", f"--env-add=VERSION={version}",
                 f"--env-add=KIND={kind}", *flags, "web")


def web(version, kind="good", port=WEB_PORT, replicas=1, labels=None, depends_on=None, **update_config):
    return service(SERVER, update_config, {"replicas": replicas, "labels": labels or {},
                                           "restart_policy": {"delay": "200ms"}},
                   environment={"VERSION": version, "KIND": kind}, ports=[f"{port}:80"], depends_on=depends_on or {},
                   labels={"shoal.ready.http": "80/ready"}, healthcheck={"interval": "200ms"})


def with_migration(state, number, kind="good", **update_config):
    return {"web": web(f"v{number}", depends_on=MIGRATED, **update_config),
            "migrate": {"image": IMAGE, "command": ["sh", "-c", MIGRATION.replace("$", "$$")],
                        "environment": {"NUMBER": str(number), "KIND": kind}, "volumes": [f"{state}:/state"]}}


def with_api(version, kind="good", **api):
    return {"api": web(version, kind, API_PORT, order="start-first", **api),
            "web": web(version, depends_on={"api": {"condition": "service_healthy"}})}


def fails(done):
    assert done.returncode != 0, (done.stdout, done.stderr)


def version_of(task):
    return dict(entry.split("=") for entry in task["Spec"]["ContainerSpec"]["Env"])["VERSION"]


def ready_tasks(swarm, name="web"):
    return [task for task in swarm.tasks("m1", name) if not task["Status"].get("Unready")]


def ready(swarm, name="web"):
    """Returns the version of each ready task, by its ID."""
    return {task["ID"]: version_of(task) for task in ready_tasks(swarm, name)}


def inspect(swarm, name="web"):
    return swarm.get("m1", f"/services/{name}")


def kill(task):
    os.kill(task["Status"]["ContainerStatus"]["PID"], signal.SIGKILL)


def wait_serving(swarm, versions, name="web", port=WEB_PORT, without=None):
    """Waits until the ready tasks have exactly these versions, and the first of them responds."""
    def serving():
        tasks = ready(swarm, name)
        return sorted(tasks.values()) == versions and without not in tasks

    wait_for(f"{name} runs {versions}", serving, 60, show=lambda: shoal(swarm, "service", "ps", "--no-trunc", name))
    wait_for(f"{versions[0]} responds", lambda: responding_version(swarm, "m1", port) == versions[0])


def assert_untouched(swarm, tasks, name="web"):
    assert_stays(f"{tasks} stay ready", lambda: tasks.items() <= ready(swarm, name).items(), SETTLE_S)


# The last good version


def test_a_second_abort_fails_and_keeps_the_old_version(swarm):
    old = create(swarm, "--canary=1")
    succeeds(update(swarm, "v2"))
    succeeds(shoal(swarm, "service", "rollback", "-q", "web"))
    before = inspect(swarm)["Spec"]
    fails(shoal(swarm, "service", "rollback", "-q", "web"))
    assert inspect(swarm)["Spec"] == before
    wait_serving(swarm, ["v1", "v1"])
    assert ready(swarm) == old


@slow
def test_an_automatic_rollback_skips_a_version_that_never_got_ready(swarm):
    old = create(swarm, "--update-order=start-first", "--update-failure-action=rollback", replicas=1)
    succeeds(update(swarm, "v2", "never-ready", "--detach"))
    wait_for("v2 starts", lambda: "v2" in map(version_of, swarm.wanted("m1", "web")))
    fails(update(swarm, "v3", "crashing"))
    assert_untouched(swarm, old)
    assert "VERSION=v1" in inspect(swarm)["Spec"]["TaskTemplate"]["ContainerSpec"]["Env"]


@slow
def test_tasks_that_turn_unready_in_the_monitor_period_are_rolled_back(swarm):
    create(swarm, "--update-order=start-first", "--update-failure-action=rollback")
    succeeds(update(swarm, "v2", "turning-unready", "--update-monitor=5m", "--detach"))
    wait_for("the rollback", lambda: inspect(swarm)["Deployment"].get("RolledBack"), 60)
    wait_serving(swarm, ["v1", "v1"])


@slow
def test_an_abort_keeps_the_canary_label_for_the_next_update(swarm):
    old = create(swarm)
    succeeds(update(swarm, "v2", "good", "--canary=1"))
    succeeds(shoal(swarm, "service", "rollback", "-q", "web"))
    succeeds(update(swarm, "v3"))
    wait_serving(swarm, ["v1", "v1", "v3"])
    assert_untouched(swarm, old)


# Dependencies


@slow
@pytest.mark.parametrize("action", ["pause", "rollback"])
def test_a_crashed_task_is_replaced_after_a_failed_migration(swarm, stack, state, action):
    succeeds(deploy(swarm, stack, with_migration(state, 1, failure_action=action)))
    fails(deploy(swarm, stack, with_migration(state, 2, "crashing", failure_action=action)))
    [task] = ready_tasks(swarm, f"{stack}_web")
    kill(task)
    wait_serving(swarm, ["v1"], f"{stack}_web", without=task["ID"])


@slow
def test_a_dependent_keeps_its_version_while_canaries_are_held_and_after_their_abort(swarm, stack):
    succeeds(deploy(swarm, stack, with_api("v1")))
    succeeds(deploy(swarm, stack, with_api("v2", labels={"shoal.canary": "1"})))
    [task] = ready_tasks(swarm, f"{stack}_web")
    kill(task)
    wait_serving(swarm, ["v1"], f"{stack}_web", without=task["ID"])
    replacement = ready(swarm, f"{stack}_web")
    succeeds(shoal(swarm, "service", "rollback", "-q", f"{stack}_api"))
    wait_for("web fails too", lambda: inspect(swarm, f"{stack}_web")["Deployment"]["State"] == "failed")
    assert_untouched(swarm, replacement, f"{stack}_web")


@slow
def test_a_dependent_fails_when_its_dependency_is_rolled_back(swarm, stack):
    succeeds(deploy(swarm, stack, with_api("v1")))
    old = ready(swarm, f"{stack}_web")
    fails(deploy(swarm, stack, with_api("v2", "crashing", failure_action="rollback")))
    wait_serving(swarm, ["v1"], f"{stack}_api", API_PORT)
    wait_for("web fails too", lambda: inspect(swarm, f"{stack}_web")["Deployment"]["State"] == "failed")
    assert_untouched(swarm, old, f"{stack}_web")


@slow
def test_a_stack_rollback_does_not_rerun_the_old_migration(swarm, stack, state):
    for number in (1, 2):
        succeeds(deploy(swarm, stack, with_migration(state, number)))
    runs = {task["ID"] for task in swarm.tasks("m1", f"{stack}_migrate", running=False)}
    succeeds(shoal(swarm, "stack", "rollback", stack))
    wait_serving(swarm, ["v1"], f"{stack}_web")
    assert {task["ID"] for task in swarm.tasks("m1", f"{stack}_migrate", running=False)} <= runs


# The budget


@slow
def test_retries_of_a_failed_stack_deployment_stop_no_further_task(swarm, stack):
    succeeds(deploy(swarm, stack, {"web": web("v1", replicas=3)}))
    old = ready(swarm, f"{stack}_web")
    for _ in range(3):
        fails(deploy(swarm, stack, {"web": web("v2", "crashing", replicas=3)}))
        assert len(old.keys() & ready(swarm, f"{stack}_web").keys()) >= 2
    assert_untouched(swarm, dict(old.items() & ready(swarm, f"{stack}_web").items()), f"{stack}_web")


@slow
def test_resuming_a_paused_update_never_leaves_fewer_tasks_than_the_first_attempt(swarm):
    create(swarm, replicas=3)
    fails(update(swarm, "v2", "crashing"))
    for flag in ("--label-add=note=1", "--label-add=note=2", "--force"):
        succeeds(update(swarm, "v2", "crashing", flag, "--detach"))
        assert_stays("two tasks are ready", lambda: len(ready(swarm)) >= 2, SETTLE_S)


@slow
def test_scaling_a_paused_service_adds_the_last_good_version_and_resumes_nothing(swarm):
    create(swarm)
    fails(update(swarm, "v2", "crashing"))
    deployment = swarm.get("m1", "/services/web")["Deployment"]["Version"]
    for replicas in (2, 3):
        succeeds(shoal(swarm, "service", "scale", "--detach", f"web={replicas}"))
    wait_for("three tasks of v1", lambda: len(ready(swarm)) == 3)
    assert {version_of(task) for task in swarm.wanted("m1", "web")} == {"v1"}
    assert swarm.get("m1", "/services/web")["Deployment"]["Version"] == deployment


@slow
@pytest.mark.parametrize("slot", [1, 2])
def test_an_update_replaces_the_unready_task_first(swarm, slot):
    create(swarm)
    succeeds(shoal(swarm, "exec", f"web.{slot}", "rm", "/www/ready"))
    wait_for("one task is unready", lambda: len(ready(swarm)) == 1)
    last = ready(swarm)
    succeeds(update(swarm, "v2", "never-ready", "--detach"))
    [new] = wait_for("v2 starts", lambda: [task for task in swarm.wanted("m1", "web") if version_of(task) == "v2"])
    assert new["Slot"] == slot
    assert_untouched(swarm, last)


@slow
@pytest.mark.parametrize("flag", [f"--image={MISSING_IMAGE}", "--constraint-add=node.hostname==absent",
                                  "--reserve-memory=1000000G"], ids=["image", "constraint", "reservation"])
def test_stop_first_keeps_the_old_task_if_the_new_one_cannot_be_prepared(swarm, flag):
    old = create(swarm, replicas=1)
    fails(update(swarm, "v2", "good", flag, "--update-deadline=3s"))
    assert_untouched(swarm, old)
    assert responding_version(swarm, "m1", WEB_PORT) == "v1"


@slow
def test_a_slow_pull_outlasts_the_deadline_while_the_old_task_serves(swarm):
    deadline_s, pieces, pause_s = 8, 100, 0.2
    started, finish = threading.Event(), threading.Event()

    def trickle(request, kind, name):
        data = registry.blobs.get(name, b"")
        if kind != "blobs" or request.command != "GET" or data is not largest:
            return False
        started.set()
        request.answer(200, Content_Length=len(data))
        size = len(data) // pieces
        for at in range(0, len(data), size):
            request.give(data[at:at + size])
            finish.wait(pause_s)
        return True

    old = create(swarm, ON_W1, replicas=1)
    with contextlib.ExitStack() as ends:
        registry = FakeRegistry(Hub(swarm, ends), PORT)
        ends.callback(finish.set)
        image = Image().push(registry)
        largest = max(registry.blobs.values(), key=len)
        registry.rules.append(trickle)
        succeeds(update(swarm, "v2", "good", "--detach", f"--image={image}", f"--update-deadline={deadline_s}s",
                        "--args=/busybox httpd -f -p 80 -h /", "--ready-http=80/more"))
        wait_for("the download begins", started.is_set)
        let_pass(deadline_s + 2 - SETTLE_S, "the download outlasts the deadline")
        assert_untouched(swarm, old)
        assert inspect(swarm)["Deployment"]["State"] == "progressing"
        finish.set()
        wait_for("the update succeeds", lambda: inspect(swarm)["Deployment"]["State"] == "succeeded", 60,
                 show=lambda: inspect(swarm))
    assert list(ready(swarm).values()) == ["v2"]


@slow
@pytest.mark.parametrize("resource", ["host port", "reservation"])
def test_stop_first_counts_what_the_old_task_will_free(swarm, resource):
    if resource == "host port":
        create(swarm, ON_W1, replicas=1, publish=f"mode=host,published={WEB_PORT},target=80")
    else:
        memory = swarm.get("m1", "/nodes/w1")["Description"]["Resources"]["MemoryBytes"]
        create(swarm, ON_W1, f"--reserve-memory={memory * 2 // 3}", replicas=1)
    succeeds(update(swarm, "v2", "good", "--update-deadline=60s"))
    wait_for("v2 responds", lambda: responding_version(swarm, "w1", WEB_PORT) == "v2")


# Canaries and clocks


@slow
def test_a_canary_that_crashes_without_a_manager_is_rolled_back(swarm):
    old = create(swarm, ON_W1, "--canary=1", replicas=1)
    succeeds(update(swarm, "v2"))
    [canary] = [task for task in ready_tasks(swarm) if task.get("Canary")]

    def processes():
        return {swarm.get("w1", f"/containers/{container['Id']}/json")["State"]["Pid"]
                for container in swarm.containers("w1")} - {0}

    before = processes()
    swarm.tool("stop", "m1")
    kill(canary)
    wait_for("the worker restarts the canary", lambda: processes() - before, 60)
    swarm.tool("start", "m1")
    wait_for("the rollback", lambda: inspect(swarm)["Deployment"].get("RolledBack"), 60, show=lambda: inspect(swarm))
    wait_serving(swarm, ["v1"])
    assert ready(swarm) == old


@slow
@pytest.mark.destructive
def test_a_clock_jump_neither_promotes_a_canary_nor_fails_an_update(swarm, stack):
    swarm.restart("m1")  # From now on, its clock can be set.
    wait_for("w1 is ready", lambda: swarm.node_state("m1", "w1") == "ready")
    old = create(swarm, "--canary=1", "--canary-auto=30m")
    succeeds(deploy(swarm, stack, {"api": web("v1", port=API_PORT)}))
    succeeds(update(swarm, "v2", "good", "--detach"))
    wait_for("the hold", lambda: inspect(swarm)["Deployment"]["State"] == "holding")
    starting = web("v2", "never-ready", API_PORT, labels={"shoal.update.deadline": "30m"}, failure_action="rollback")
    with start_deploy(swarm, stack, {"api": starting}) as command:
        try:
            [task] = wait_for("v2 starts", lambda: [task for task in swarm.wanted("m1", f"{stack}_api")
                                                    if version_of(task) == "v2"
                                                    and task["Status"]["State"] == "starting"])
            swarm.clocks(2 * HOUR_S)
            # Timers that are already set may only notice the jump when something else changes.
            succeeds(shoal(swarm, "node", "update", "--label-add=clock=ahead", "w1"))
            assert_stays("both deployments wait", lambda: [
                inspect(swarm, name)["Deployment"]["State"] for name in ("web", f"{stack}_api")
            ] == ["holding", "progressing"], 15)
            [container] = swarm.held(node := swarm.node_name(task["NodeID"]), task["ServiceID"])
            swarm.inside(node, str(BIN / "shoal"), "exec", container, "touch", "/www/ready")
            assert command.wait(60) == 0, command.communicate()
        finally:
            command.kill()
    assert_untouched(swarm, old)


# Scheduled jobs


@slow
def test_only_force_runs_a_scheduled_job(swarm, state):
    def runs():
        return len((state / "runs").read_text().split())

    succeeds(shoal(swarm, "service", "create", "-d", "--no-resolve-image", "--name=billing", "--mode=replicated-job",
                   "--label=shoal.cron=0 3 29 2 *", f"--mount=type=bind,source={state},target=/state", IMAGE,
                   "sh", "-c", "echo run >>/state/runs"))
    succeeds(shoal(swarm, "service", "update", "-q", "--no-resolve-image", "--force", "billing"))
    wait_for("the forced run", runs)
    for command in (["update", "--no-resolve-image", "--env-add=VERSION=v2"], ["rollback", "--to=1"],
                    ["update", "--no-resolve-image", "--label-rm=shoal.cron"]):
        succeeds(shoal(swarm, "service", *command, "-d", "billing"))
        assert_stays(f"no run after {command}", lambda: runs() == 1, SETTLE_S)
