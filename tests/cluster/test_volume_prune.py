"""No prune removes a volume of a service that exists, or a copy with writes of its own."""

import json
import urllib.parse

import pytest
from repositorylib import fails, ok
from swarmlib import IMAGE
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 1)]

QUERY_NAMES = 1000  # LIMIT_VOLUME_QUERY_NAMES
TIME = "20270102T062026Z"


def create(swarm, *names):
    for name in names:
        swarm.ask("w1", "POST", "/volumes/create", {"Name": name})


def listed(swarm, **filters):
    query = urllib.parse.quote(json.dumps({key: [value] for key, value in filters.items()}))
    return {volume["Name"] for volume in swarm.get("w1", f"/volumes?filters={query}")["Volumes"]}


def prune(swarm):
    """Prunes in every way, and returns the volumes that remain."""
    ok(swarm, "w1", "system", "prune", "--force", "--volumes")
    swarm.ask("w1", "POST", "/v1.41/volumes/prune")
    ok(swarm, "w1", "volume", "prune", "--force", "--all")
    return listed(swarm)


def service_create(swarm, name, volume, *flags, script="exec sleep 1000000"):
    ok(swarm, "m1", "service", "create", "--detach", "--no-resolve-image", f"--name={name}", "--stop-signal=KILL",
       "--constraint=node.hostname==w1", f"--mount=source={volume},target=/data", *flags, IMAGE, "sh", "-c", script)


@pytest.fixture(autouse=True)
def no_volumes(swarm, mended):
    for name in listed(swarm):
        ok(swarm, "w1", "volume", "rm", name)


def test_the_volumes_of_services_without_tasks_stay_until_the_services_are_removed(swarm):
    service_create(swarm, "db", "db-{{.Task.Slot}}", "--replicas=3")
    service_create(swarm, "cache", "cache", "--label=shoal.placement.sticky=false")
    service_create(swarm, "agent", "agent-{{.Node.Hostname}}", "--mode=global")
    service_create(swarm, "job", "job", "--mode=replicated-job", script="true")
    used = {"db-1", "db-2", "db-3", "cache", "agent-w1", "job"}
    # A prune keeps the container of a task that was stopped before its start.
    wait_for("all tasks have started", lambda: sorted(t["Status"]["State"] for t in swarm.get("m1", "/tasks")) ==
             ["complete"] + ["running"] * 5, show=lambda: swarm.get("m1", "/tasks"))
    assert listed(swarm) == used
    ok(swarm, "m1", "service", "scale", "--detach", "db=0")
    ok(swarm, "m1", "node", "update", "--availability=drain", "w1")
    wait_for("no container", lambda: prune(swarm) and not swarm.get("w1", "/containers/json?all=1"))

    unused = {"db-1-old", "db-x", "agent-m1", "db.dump"}
    create(swarm, *unused)
    assert (listed(swarm, dangling="true"), listed(swarm, dangling="false")) == (unused, used)
    assert prune(swarm) == used
    ok(swarm, "w1", "volume", "rm", "cache")
    ok(swarm, "m1", "service", "rm", "db", "job")
    assert prune(swarm) == {"agent-w1"}


def test_a_volume_stays_for_a_rollback_and_an_unnamed_one_for_its_service(swarm):
    anonymous = swarm.ask("w1", "POST", "/volumes/create", {})["Name"]
    unnamed = "web.var-lib-web-0a1b2c.2"
    create(swarm, "second", unnamed, "gone.var-lib-web-0a1b2c.2")
    service_create(swarm, "web", anonymous, "--replicas=0")
    update = ("service", "update", "--detach", "--no-resolve-image", "web")
    ok(swarm, "m1", *update, "--mount-add=source=second,target=/data")
    assert prune(swarm) == {anonymous, "second", unnamed}
    ok(swarm, "m1", *update, "--env-add=LATER=1")
    assert prune(swarm) == {"second", unnamed}


def test_of_the_kept_volumes_only_stale_ones_are_pruned(swarm):
    create(swarm, *(f"data.{kind}-{TIME}" for kind in ("stale", "diverged", "replaced")))
    assert listed(swarm, dangling="true") == {f"data.stale-{TIME}"}
    assert prune(swarm) == {f"data.diverged-{TIME}", f"data.replaced-{TIME}"}


def test_more_volumes_than_fit_into_one_query_are_pruned(swarm):
    create(swarm, "last")
    root = swarm.get("w1", "/info")["DockerRootDir"]
    swarm.inside("w1", "sh", "-c", f"cd {root}/volumes && seq -f a%g/_data {QUERY_NAMES + 1} | xargs mkdir -p")
    service_create(swarm, "many", "last", "--replicas=0")
    assert len(listed(swarm, dangling="true")) == QUERY_NAMES + 1
    assert prune(swarm) == {"last"}


def test_a_node_without_a_manager_prunes_nothing(swarm):
    create(swarm, "data", "unused", "named")
    swarm.tool("stop", "w1")
    service_create(swarm, "late", "data", "--replicas=0")  # the node cannot know of this service
    swarm.tool("stop", "m1")
    swarm.tool("start", "w1")
    error = fails(swarm, "w1", "volume", "prune", "--force", "--all")
    assert "cannot tell which volumes the swarm's services use, because no manager has responded" in error
    ok(swarm, "w1", "volume", "rm", "named")
    assert listed(swarm) == {"data", "unused"}
    sessions = swarm.log("w1").count("session with a manager is open")
    swarm.tool("start", "m1")
    wait_for("a session", lambda: swarm.log("w1").count("session with a manager is open") > sessions)
    assert prune(swarm) == {"data"}
