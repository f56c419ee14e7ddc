"""
A service that names only a tag runs one image on all nodes, a forced update or a redeployment moves it to the tag's
current image, and a prune leaves that image alone.
"""

import contextlib
import json
import urllib.parse

import pytest
from fakeregistry import MANIFEST, FakeRegistry, digest
from swarmimages import HUB, LONG_S, NUMBERS, PORT, Hub, Image, shoal
from waiting import assert_stays, wait_for

PRUNE_ALL = "/images/prune?filters=" + urllib.parse.quote(json.dumps({"dangling": ["false"]}))

pytestmark = [pytest.mark.swarm(3, 2, f"--insecure-registry={HUB}:{PORT}", f"--no-proxy={HUB}",
                                "--max-download-attempts=1"),
              pytest.mark.usefixtures("mended")]


@pytest.fixture
def registry(swarm):
    with contextlib.ExitStack() as ends:
        yield FakeRegistry(Hub(swarm, ends), PORT)


def two_versions():
    """The second has the earlier creation time: the order of loading counts, not that of building."""
    old = Image()
    return old, Image(old.name, "2010-01-01T00:00:00Z")


def create(swarm, image, *nodes, replicas=None):
    name = f"s{next(NUMBERS)}"
    others = [f"--constraint=node.hostname!={node}" for node in swarm.nodes if node not in nodes]
    mode = "--mode=global" if replicas is None else f"--replicas={replicas}"
    shoal(swarm, "m1", "service", "create", "-d", "--no-resolve-image", mode, "--restart-delay=100ms",
          "--stop-grace-period=0s", "--update-parallelism=0", "--update-monitor=100ms", "--rollback-parallelism=0",
          "--name", name, *others, image.name, "/busybox", "sleep", "100000")
    return name


def update(swarm, service, *flags, via="m1"):
    shoal(swarm, via, "service", "update", "-d", *flags, service)


def running(swarm, service):
    """Returns the ID and the bottom layer of each running task's image, by task ID."""
    nodes = {node["ID"]: node["Description"]["Hostname"] for node in swarm.get("m1", "/nodes")}
    found = {}
    for task in swarm.tasks("m1", service):
        node, container = nodes[task["NodeID"]], task["Status"]["ContainerStatus"]["ContainerID"]
        image_id = swarm.get(node, f"/containers/{container}/json")["Image"]
        found[task["ID"]] = image_id, swarm.get(node, f"/images/{image_id}/json")["RootFS"]["Layers"][0]
    return found


def wait_image(swarm, service, image, count, replacing=()):
    """Waits for `count` running tasks, none of them in `replacing`, and checks their image."""
    def settled():
        found = running(swarm, service)
        return found if len(found) == count and not set(found) & set(replacing) else None

    found = wait_for(f"{count} new tasks", settled, LONG_S, show=lambda: swarm.tasks("m1", service, False))
    assert [layer for _, layer in set(found.values())] == [digest(image.tars[0])]
    return found


def image_ids(swarm, node):
    return {image["Id"] for image in swarm.get(node, "/images/json")}


def remove_ended_containers(swarm, node):
    wait_for("no containers", lambda: swarm.ask(node, "POST", "/containers/prune") and
             not swarm.get(node, "/containers/json?all=1"), LONG_S)


@pytest.mark.usefixtures("registry")
@pytest.mark.parametrize("first,second", [
    ("m1", "m1"),
    *(pytest.param(*nodes, marks=pytest.mark.slow) for nodes in [
        ("m1", "m2"), ("m2", "m3"), ("w1", "w1"), ("w1", "w2"), ("w1", "m2"), ("m1 m2 w1", "m2"),
        ("m1 m2 m3 w1 w2", "m1 m2 m3 w1 w2")])])
def test_a_forced_update_runs_the_image_that_was_loaded_last(swarm, first, second):
    old, new = two_versions()
    for node in first.split():
        old.load(swarm, node)
    service = create(swarm, old, "m1", "w1", "w2")
    tasks = wait_image(swarm, service, old, 3)
    for node in second.split():
        new.load(swarm, node)
    update(swarm, service, "--force", via="m2")
    wait_image(swarm, service, new, 3, tasks)
    assert swarm.get("m1", f"/services/{service}")["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"] == old.name
    assert {c["Image"] for c in swarm.get("w2", "/containers/json")} <= {old.name, digest(new.config)}


def test_a_followed_tag_is_deployed_when_it_moves(swarm, registry):
    name, tag = f"s{next(NUMBERS)}", f"{HUB}:{PORT}/x:followed"

    def push():
        return f"{tag}@{registry.document({'layers': [], 'number': next(NUMBERS)}, MANIFEST, 'followed')['digest']}"

    old, new = push(), push()
    shoal(swarm, "m1", "service", "create", "-d", "--no-resolve-image", f"--name={name}", "--mode=replicated-job",
          "--label=shoal.cron=@yearly", "--image-follow=update", old)
    wait_for("the service has the new digest", lambda: swarm.get(
        "m1", f"/services/{name}")["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"] == new)


@pytest.mark.slow
def test_a_worker_cannot_override_a_manager_and_logs_that(swarm):
    old, new = two_versions()
    old.load(swarm, "m2")
    new.load(swarm, "w1")
    wait_image(swarm, create(swarm, old, "w1", "w2"), old, 2)
    wait_for("a warning", lambda: f"this node has a newer image under the tag {old.name}" in swarm.log("w1"))
    assert swarm.get("w1", f"/images/{old.name}/json")["Id"] == digest(new.config)


@pytest.mark.slow
def test_another_name_for_an_old_image_does_not_make_it_the_latest(swarm):
    old, new = two_versions()
    old.load(swarm, "m1")
    new.load(swarm, "m2")
    service = create(swarm, old, "w1")
    tasks = wait_image(swarm, service, new, 1)
    shoal(swarm, "m1", "tag", old.name, f"backup-of-{service}")
    update(swarm, service, "--force")
    wait_image(swarm, service, new, 1, tasks)


@pytest.mark.slow
def test_a_worker_without_the_registry_runs_a_loaded_copy_but_no_other_image(swarm, registry):
    old, new = two_versions()
    new.push(registry, with_config=True)
    new.load(swarm, "w1")
    for node in ("w1", "w2"):
        swarm.inside(node, "nft", "add table inet wall; add chain inet wall out { type filter hook output priority 0; }"
                     f"; add rule inet wall out tcp dport {PORT} reject with tcp reset")
    try:
        wait_image(swarm, create(swarm, new, "w1"), new, 1)
        old.load(swarm, "w2")
        service = create(swarm, new, "w2")
        wait_for("an error", lambda: any("is pinned" in task["Status"].get("Err", "")
                                         for task in swarm.tasks("m1", service, False)), LONG_S)
        assert not running(swarm, service)
    finally:
        for node in ("w1", "w2"):
            swarm.inside(node, "nft", "delete table inet wall")


@pytest.mark.slow
def test_a_forced_update_follows_the_registry_and_survives_its_failure(swarm, registry):
    old, new = two_versions()
    old.push(registry)
    shoal(swarm, "m1", "pull", old.name)
    service = create(swarm, old, "w1")
    tasks = wait_image(swarm, service, old, 1)
    new.push(registry)
    update(swarm, service, "--force")
    tasks = wait_image(swarm, service, new, 1, tasks)
    wait_image(swarm, create(swarm, old, "w2"), new, 1)  # not the manager's stale copy

    registry.rules.append(lambda request, *_: not request.answer(503, Retry_After=0))
    update(swarm, service, "--force")
    wait_image(swarm, service, new, 1, tasks)


@pytest.mark.slow
def test_a_registry_that_only_workers_reach_still_resolves_the_tag(swarm, registry):
    old, new = two_versions()
    old.push(registry)
    managers = ("m1", "m2", "m3")
    for node in managers:
        swarm.inside(node, "nft", "add table inet wall; add chain inet wall out { type filter hook output priority 0; }"
                     f"; add rule inet wall out tcp dport {PORT} reject with tcp reset")
    try:
        service = create(swarm, old, "w1", "w2")
        tasks = wait_image(swarm, service, old, 2)
        new.push(registry)
        update(swarm, service, "--force")
        wait_image(swarm, service, new, 2, tasks)
    finally:
        for node in managers:
            swarm.inside(node, "nft", "delete table inet wall")


@pytest.mark.slow
def test_a_tag_is_pinned_when_the_registry_recovers_during_the_first_pull(swarm, registry):
    def busy_until_a_worker_asks(request, *_):
        if request.client_address[0].split(".")[2] == "1":
            recovered.append(True)
        return not recovered and not request.answer(503, Retry_After=0)

    (old, new), recovered = two_versions(), []
    old.push(registry)
    registry.rules.append(busy_until_a_worker_asks)
    service = create(swarm, old, "w1", replicas=1)
    wait_image(swarm, service, old, 1)
    new.push(registry)
    swarm.scale("m1", service, 2)
    wait_image(swarm, service, old, 2)


@pytest.mark.slow
@pytest.mark.parametrize("source", ["load", "push"])
def test_later_tasks_keep_the_image_after_the_tag_and_the_leader_have_changed(swarm, registry, source):
    old, new = two_versions()
    if source == "load":
        old.load(swarm, "m1")
    else:
        old.push(registry)
    service = create(swarm, old, "w1", replicas=1)
    wait_image(swarm, service, old, 1)
    new.push(registry)
    for node in ("m1", "w1", "w2"):
        new.load(swarm, node)
    leader = swarm.leader()
    swarm.tool("kill", leader)
    wait_for("another leader", lambda: swarm.leader() != leader, LONG_S)
    swarm.tool("start", leader)
    wait_for("m1 serves", lambda: swarm.get("m1", "/nodes?consistent=1"), LONG_S)

    update(swarm, service, "--constraint-rm=node.hostname!=w2", "--replicas=4")
    tasks = wait_image(swarm, service, old, 4)
    for node in ("w1", "w2"):
        for container in swarm.get(node, "/containers/json"):
            swarm.ask(node, "POST", f"/containers/{container['Id']}/kill")
    wait_image(swarm, service, old, 4, tasks)
    assert swarm.get("w2", f"/images/{old.name}/json")["Id"] == digest(new.config)


@pytest.mark.slow
def test_a_rollback_returns_to_the_old_image_and_the_next_update_does_not(swarm):
    old, bad = two_versions()
    fixed = Image(old.name)
    old.load(swarm, "m1")
    service = create(swarm, old, "w1")
    tasks = wait_image(swarm, service, old, 1)
    bad.load(swarm, "m1")
    update(swarm, service, "--force")
    tasks = wait_image(swarm, service, bad, 1, tasks)
    update(swarm, service, "--rollback")
    tasks = wait_image(swarm, service, old, 1, tasks)
    fixed.load(swarm, "m1")
    update(swarm, service, "--force")
    wait_image(swarm, service, fixed, 1, tasks)


@pytest.mark.slow
@pytest.mark.parametrize("source", ["load", "push"])
def test_a_redeployment_replaces_tasks_only_if_the_tag_has_moved(swarm, registry, source):
    def publish(image):
        return image.load(swarm, "m2") if source == "load" else image.push(registry)

    def deploy():
        shoal(swarm, "m1", "stack", "deploy", "-d", "--resolve-image=never", "-c", file, "app")

    old, new = two_versions()
    file = swarm.base / "stack.yml"
    file.write_text(json.dumps({"services": {"web": {
        "image": old.name, "command": ["/busybox", "sleep", "100000"], "stop_grace_period": "0s",
        "deploy": {"replicas": 2, "update_config": {"parallelism": 0}}}}}))
    publish(old)
    deploy()
    tasks = wait_image(swarm, "app_web", old, 2)
    deploy()
    assert_stays("the tasks", lambda: running(swarm, "app_web") == tasks, 1)
    publish(new)
    swarm.scale("m1", "app_web", 3)
    tasks = wait_image(swarm, "app_web", old, 3)
    deploy()
    wait_image(swarm, "app_web", new, 2, tasks)


@pytest.mark.slow
@pytest.mark.usefixtures("registry")
def test_a_lost_image_is_reported_with_the_remedy(swarm):
    old, new = two_versions()
    old.load(swarm, "m1")
    service = create(swarm, old, "m1", replicas=1)
    wait_image(swarm, service, old, 1)
    swarm.scale("m1", service, 0)
    remove_ended_containers(swarm, "m1")
    new.load(swarm, "m1")
    shoal(swarm, "m1", "rmi", digest(old.config))
    swarm.scale("m1", service, 1)
    error = wait_for("an error", lambda: "".join(t["Status"].get("Err", "") for t in swarm.tasks("m1", service, False)))
    assert digest(old.config)[:19] in error and f"docker service update --force {service}" in error
    update(swarm, service, "--force")
    wait_image(swarm, service, new, 1)


@pytest.mark.slow
@pytest.mark.usefixtures("registry")
@pytest.mark.parametrize("holder", ["m2", pytest.param("w1", marks=pytest.mark.slow)])
def test_a_prune_keeps_the_images_of_services(swarm, holder):
    def prune():
        swarm.ask(holder, "POST", PRUNE_ALL)
        return image_ids(swarm, holder) & {digest(image.config) for image in (old, new, unused)}

    (old, new), unused = two_versions(), Image()
    old.load(swarm, holder)
    unused.load(swarm, holder)
    service = create(swarm, old, holder, replicas=0)
    wait_for("all managers have it", lambda: all(swarm.get(m, f"/services/{service}") for m in ("m1", "m2", "m3")))
    assert prune() == {digest(old.config)}

    swarm.scale("m1", service, 1)
    wait_image(swarm, service, old, 1)
    swarm.scale("m1", service, 0)
    remove_ended_containers(swarm, holder)
    new.load(swarm, holder)
    assert prune() == {digest(old.config), digest(new.config)}

    shoal(swarm, "m1", "service", "rm", service)
    wait_for("both are pruned", lambda: not prune())


@pytest.mark.slow
def test_a_prune_without_a_manager_keeps_what_cannot_be_pulled_again(swarm, registry):
    loaded, pulled = Image(), Image()
    loaded.load(swarm, "w1")
    pulled.push(registry)
    shoal(swarm, "w1", "pull", pulled.name)
    swarm.tool("pause", "m1", "m2", "m3")
    swarm.ask("w1", "POST", PRUNE_ALL)
    assert image_ids(swarm, "w1") & {digest(loaded.config), digest(pulled.config)} == {digest(loaded.config)}
