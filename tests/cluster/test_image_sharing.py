"""
Nodes send each other images. The registry lives in the cluster's hub and counts what it sends; where a test needs a
transfer that is under way, the registry holds back the second half of a layer.
"""

import contextlib
import gzip
import json
import threading
from pathlib import Path

import pytest
from fakeregistry import FakeRegistry, digest
from swarmimages import HUB, LONG_S, NUMBERS, PORT, REPOSITORY, SIZE, Hub, Image, shoal
from swarmlib import Refused
from waiting import wait_for

LIMIT_SHARE_SENDS = 32

pytestmark = [pytest.mark.swarm(3, 4, f"--insecure-registry={HUB}:{PORT}", f"--no-proxy={HUB}",
                                "--max-download-attempts=2"),
              pytest.mark.usefixtures("mended")]


@pytest.fixture
def registry(swarm):
    with contextlib.ExitStack() as ends:
        yield FakeRegistry(Hub(swarm, ends), PORT)


def deploy(swarm, ref, nodes, *flags):
    """One task on each of these nodes. None is tried again, so that no failure is hidden."""
    name = f"s{next(NUMBERS)}"
    others = [f"--constraint=node.hostname!={node}" for node in swarm.nodes if node not in nodes]
    shoal(swarm, "m1", "service", "create", "-d", "--no-resolve-image", "--mode=global", "--restart-condition=none",
          "--stop-grace-period=0s", "--name", name, *others, *flags, ref, "/busybox", "sleep", "100000")
    return name


def errors(swarm, service, count):
    def all_there():
        found = [t["Status"]["Err"] for t in swarm.tasks("m1", service, False) if t["Status"]["State"] == "rejected"]
        return found if len(found) >= count else None

    return wait_for("the tasks are rejected", all_there, LONG_S, show=lambda: swarm.tasks("m1", service, False))


def copies(registry):
    return registry.sent / sum(map(len, registry.blobs.values()))


def has(swarm, node, image):
    return any(image.name in (one["RepoTags"] or ()) for one in swarm.get(node, "/images/json"))


@contextlib.contextmanager
def halfway(swarm, registry, image, nodes):
    """The image is deployed, and half of its first layer has reached all nodes: the service, and who pulls."""
    ref, go_on, askers = image.push(registry), threading.Event(), []
    first = gzip.compress(image.tars[0], 1, mtime=0)

    def hold(request, _kind, name):
        if name != digest(first) or askers:
            return False
        askers.append(request.client_address[0].split("."))
        request.answer(200, first[:SIZE // 2], Content_Length=len(first))
        go_on.wait(2 * LONG_S)
        request.give(first[SIZE // 2:])
        return True

    def reached(node):
        return any(blob.stat().st_size == SIZE // 2 for blob in (swarm.dir / node / "data/ingest").glob("*/blob-*"))

    registry.rules.append(hold)
    try:
        service = deploy(swarm, ref, nodes)
        wait_for("all have half of the layer", lambda: all(map(reached, nodes)), LONG_S)
        yield service, "mw"[int(askers[0][2])] + askers[0][3]
    finally:
        go_on.set()


@pytest.mark.parametrize("holder", [pytest.param("m2", marks=pytest.mark.slow), "w1"])
def test_what_one_node_has_runs_on_all(swarm, registry, holder):
    image = Image()
    image.load(swarm, holder)
    image.assert_runs(swarm, deploy(swarm, image.name, swarm.nodes), 7)
    assert all(swarm.get(node, f"/images/{image.name}/json")["Id"] == digest(image.config) for node in swarm.nodes)
    assert bool(registry.asked) == (holder == "w1"), "a manager's word is enough, a worker's is not"


@pytest.mark.slow
def test_an_image_may_be_named_by_its_id(swarm):
    image = Image()
    image.load(swarm, "w1")
    image.assert_runs(swarm, deploy(swarm, digest(image.config), ["m1", "w2"]), 2)
    assert not swarm.get("w2", f"/images/{digest(image.config)}/json")["RepoTags"]
    assert "No such image: sha256:" in errors(swarm, deploy(swarm, digest(b"none"), ["w2"]), 1)[0]


@pytest.mark.slow
@pytest.mark.parametrize("pinned", [True, False])
def test_the_registry_sends_it_once(swarm, registry, pinned):
    image = Image()
    ref = image.push(registry)
    image.assert_runs(swarm, deploy(swarm, ref if pinned else image.name, swarm.nodes), 7)
    assert 1 <= copies(registry) < 1.1
    assert all(swarm.get(node, f"/images/{ref}/json") for node in swarm.nodes)


@pytest.mark.slow
def test_what_was_pulled_before_is_passed_on_with_its_proof(swarm, registry):
    image, other = Image(), Image()
    ref = image.push(registry)
    shoal(swarm, "w1", "pull", image.name)
    other.load(swarm, "w1")
    shoal(swarm, "w1", "rmi", other.name)  # what nothing needs is collected
    registry.forget()
    image.assert_runs(swarm, deploy(swarm, ref, ["m1", "w2"]), 2)
    assert not registry.asked


@pytest.mark.slow
def test_a_worker_does_not_decide_what_a_tag_of_the_registry_stands_for(swarm, registry):
    image = Image()
    image.push(registry)
    Image(image.name, "2030-01-01T00:00:00Z").load(swarm, "w1")
    image.assert_runs(swarm, deploy(swarm, image.name, ["m1", "w2"]), 2)


@pytest.mark.slow
def test_a_registry_in_trouble_does_not_leave_the_tag_to_workers(swarm, registry):
    image = Image()
    image.load(swarm, "w1")
    registry.rules.append(lambda request, *_: not request.answer(503, Retry_After=0))
    assert "an error in the registry" in errors(swarm, deploy(swarm, image.name, ["w2"]), 1)[0]


@pytest.mark.slow
def test_nodes_that_keep_layers_in_different_forms(swarm):
    image = Image()
    image.load(swarm, "m1")
    image.load(swarm, "w1", lambda tar: gzip.compress(tar, 1))
    image.assert_runs(swarm, deploy(swarm, image.name, swarm.nodes), 7)


@pytest.mark.slow
def test_images_with_a_common_layer_at_once(swarm, registry):
    images = [Image() for _ in range(4)]
    for image in images[1:]:
        image.data, image.tars[0] = images[0].data, images[0].tars[0]
    refs = [image.push(registry) for image in images]
    go_on = threading.Event()
    registry.rules.append(lambda *_: not go_on.wait(LONG_S))
    services = [deploy(swarm, ref, swarm.nodes[i:]) for i, ref in enumerate(refs)]
    go_on.set()
    for i, service in enumerate(services):
        images[i].assert_runs(swarm, service, 7 - i)


@pytest.mark.slow
def test_when_the_node_that_pulls_dies_another_goes_on(swarm, registry):
    image = Image()
    with halfway(swarm, registry, image, swarm.workers) as (service, puller):
        swarm.tool("kill", puller)
        image.assert_runs(swarm, service, 3)
        assert f"bytes={SIZE // 2}-" in [headers.get("Range") for *_, headers in registry.asked]
        swarm.tool("start", puller)
        image.assert_runs(swarm, service, 4)
        assert copies(registry) < 1.9  # what had not been passed on yet comes again


@pytest.mark.slow
def test_a_node_that_restarts_at_once_and_its_takers_do_not_wait_for_each_other(swarm, registry):
    image = Image()
    with halfway(swarm, registry, image, swarm.workers) as (service, puller):
        swarm.tool("kill", puller)
        swarm.tool("start", puller)
        image.assert_runs(swarm, service, 4)


@contextlib.contextmanager
def slow(swarm, node):
    swarm.inside(node, *"tc qdisc replace dev eth0 root tbf rate 4mbit burst 32kb latency 20ms".split())
    try:
        yield
    finally:
        swarm.inside(node, *"tc qdisc delete dev eth0 root".split())


def arrived(swarm, node):
    return sum(blob.stat().st_size for blob in (swarm.dir / node / "data/ingest").glob("*/blob-*"))


@pytest.mark.slow
def test_an_image_may_be_removed_while_its_top_layer_is_sent(swarm):
    base = Image()
    image = Image(on=base)
    base.load(swarm, "w2")
    image.load(swarm, "w1")
    with slow(swarm, "w1"):
        service = deploy(swarm, image.name, ["w2"])
        wait_for("it is on its way", lambda: arrived(swarm, "w2"), LONG_S)
        shoal(swarm, "w1", "rmi", image.name)
    image.assert_runs(swarm, service, 1)


@pytest.mark.slow
def test_a_tar_goes_on_after_its_sender_has_restarted(swarm):
    image = Image(on=Image())
    image.load(swarm, "w1")
    image.load(swarm, "w3")
    with slow(swarm, "w1"), slow(swarm, "w3"):
        service = deploy(swarm, image.name, ["w2"])
        wait_for("it is on its way", lambda: arrived(swarm, "w2") > SIZE // 2, LONG_S)
        swarm.tool("kill", "w1")
        swarm.tool("start", "w1")
    image.assert_runs(swarm, service, 1)
    said = [line for line in swarm.log("w2").splitlines() if f"image {image.name}: " in line]
    assert not any("sha256:" in line for line in said), "the two parts did not fit"


@pytest.mark.slow
def test_transfers_outlive_the_leader(swarm, registry):
    image = Image()
    with halfway(swarm, registry, image, swarm.workers) as (service, _):
        leader = swarm.leader()
        swarm.tool("kill", leader)
        wait_for("another leader", lambda: swarm.leader() != leader, LONG_S)
        swarm.tool("start", leader)
    image.assert_runs(swarm, service, 4)
    assert copies(registry) < 1.1


@pytest.mark.slow
def test_only_who_has_to_run_it_may_have_it_and_nothing_stays_open(swarm, registry):
    def ask(node, ref, times=1):
        return json.loads(swarm.inside(node, "/usr/bin/python3", "-B", str(Path(__file__).with_name("taker.py")),
                                       f"10.200.1.{puller[1:]}", str(swarm.dir / node / "data/swarm"), ref, str(times)))

    image, private, takers = Image(), Image().push(registry), swarm.workers[:2]
    for node in takers:
        shoal(swarm, node, "pull", private)
    with halfway(swarm, registry, image, takers) as (service, puller):
        [taker] = set(takers) - {puller}
        assert "the managers have not authorized node" in ask("w4", image.push(registry))[0]
        assert "the managers have not authorized node" in ask(taker, private)[0]
        answers = ask(taker, image.push(registry), LIMIT_SHARE_SENDS)
        assert set(answers) == {"offered", f"the node is already sending {LIMIT_SHARE_SENDS} layers"}
        swarm.tool("stop", taker)  # in the middle, too
        shoal(swarm, "m1", "service", "rm", service)
        for node in takers:
            wait_for(f"{node} has nothing left of it", lambda node=node: not (
                list((swarm.dir / node / "data/ingest").glob("*/*")) or
                swarm.inside(node, "ss", "-Hltn", "sport", "=", "2377")), LONG_S, 0.5)


@pytest.mark.slow
def test_damaged_layers_are_refused_and_had_from_the_registry(swarm, registry):
    image = Image()
    ref = image.push(registry)
    before = set((swarm.dir / "w1/data/layers").glob("*/blob"))
    shoal(swarm, "w1", "pull", image.name)
    for blob in set((swarm.dir / "w1/data/layers").glob("*/blob")) - before:
        with blob.open("r+b") as file:
            file.seek(100_000)
            file.write(b"damaged")
    image.assert_runs(swarm, deploy(swarm, ref, ["w2"]), 1)
    assert f"image {ref}: node {swarm.node_id('w1')} has the image but did not deliver" in swarm.log("w2")


@pytest.mark.usefixtures("registry")
@pytest.mark.slow
def test_a_node_that_cannot_be_reached_is_named(swarm):
    image = Image()
    image.load(swarm, "w1")
    swarm.inside("w1", "nft", "add table inet wall; add chain inet wall in { type filter hook input priority 0; }; "
                 "add rule inet wall in tcp dport 2377 drop")
    try:
        [error] = errors(swarm, deploy(swarm, image.name, ["w2"]), 1)
    finally:
        swarm.inside("w1", "nft", "delete table inet wall")
    assert swarm.node_id("w1") in error and "10.200.1.1:2377" in error and "not found" in error


@pytest.mark.usefixtures("registry")
@pytest.mark.slow
def test_all_learn_why_nobody_has_it(swarm):
    found = errors(swarm, deploy(swarm, f"{REPOSITORY}@{digest(b'none')}", swarm.nodes), 7)
    assert all("not found" in error for error in found), found


@pytest.mark.slow
def test_a_service_may_keep_out_of_it(swarm, registry):
    image = Image()
    image.assert_runs(swarm, deploy(swarm, image.push(registry), ["w1", "w2"], "--image-sharing=off"), 2)
    assert copies(registry) >= 2
    with pytest.raises(Refused, match='shoal.image-sharing must be "on" or "off", not "no"'):
        swarm.service("m1", "bad", 1, ContainerSpec={"Image": "x", "Labels": {"shoal.image-sharing": "no"}})


@pytest.mark.usefixtures("registry")
@pytest.mark.slow
def test_a_node_may_keep_out_of_it(swarm):
    def restart(settings):
        (swarm.dir / "w4/daemon.json").write_text(json.dumps(settings))
        swarm.tool("stop", "w4")
        swarm.tool("start", "w4")

    its, theirs = Image(), Image()
    its.load(swarm, "w4")
    theirs.load(swarm, "m1")
    restart({"image-sharing": "off"})
    try:
        assert "not found" in errors(swarm, deploy(swarm, theirs.name, ["w4"]), 1)[0]
        assert "no node offers the image" in errors(swarm, deploy(swarm, its.name, ["w1"]), 1)[0]
        assert not has(swarm, "w4", theirs) and not has(swarm, "w1", its)
    finally:
        restart({})
