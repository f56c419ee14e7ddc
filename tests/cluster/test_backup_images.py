"""
Images that came from no registry are saved in the backup repository, and `shoal backup rebuild` loads them.

m1 and w1 are the swarm. m2 and w2 are new servers, which get a copy of the repository.
"""

import json
import os
import shutil
from pathlib import Path

import outside
import pytest
from repositorylib import LONG_S, Ledger, Repository, fails, ok, shoal, snapshots
from swarmlib import BIN, IMAGE
from waiting import wait_for

pytestmark = pytest.mark.timers("image-backup=1s")
MB = 1 << 20


def join(swarm, worker, manager):
    address = swarm.get(manager, "/info")["Swarm"]["NodeAddr"]
    ok(swarm, worker, "swarm", "join", "--token", swarm.get(manager, "/swarm")["JoinTokens"]["Worker"], address)


@pytest.fixture(scope="module", params=outside.RESTICS)
def servers(request, make_shared_cluster, tmp_path_factory):
    shoald = outside.shoald_with_restic(request.param, BIN, tmp_path_factory.mktemp("restic"))
    swarm = make_shared_cluster(2, 2, formed=False, shoald=shoald)
    ok(swarm, "m1", "swarm", "init")
    join(swarm, "w1", "m1")
    return swarm


@pytest.fixture
def swarm(servers):
    yield servers
    shoal(servers, "m1", "backup", "disable")
    for service in servers.get("m1", "/services"):
        servers.ask("m1", "DELETE", f"/services/{service['ID']}")
    for node in "w2", "m2":
        shoal(servers, node, "swarm", "leave", "--force")


@pytest.fixture
def repository(tmp_path):
    return Repository(tmp_path).create()


def build(swarm, node, tag, directory, *layers):
    """Builds an image with one layer for each of the contents, and returns its ID."""
    (context := directory / "context").mkdir(exist_ok=True)
    for i, content in enumerate(layers):
        (context / str(i)).write_bytes(content)
    (context / "Dockerfile").write_text(f"FROM {IMAGE}\n" + "".join(f"COPY {i} /{i}\n" for i in range(len(layers))))
    ok(swarm, node, "build", "--tag", tag, context)
    return image_id(swarm, node, tag)


def image_id(swarm, node, name):
    return swarm.get(node, f"/images/{name}/json")["Id"]


def deploy(swarm, name, image, *flags):
    ok(swarm, "m1", "service", "create", "--detach", "--stop-grace-period=0s", "--name", name, *flags, image)
    swarm.wait_running("m1", name, 1, LONG_S)


def records(swarm):
    """Returns the leader's records by the images' IDs, or nothing while a state or an image is pending."""
    view = swarm.get("m1", "/backup?consistent=1")
    return {} if view["SwarmStatePending"] else {record["ID"]: record for record in view.get("Images", [])}


def saved(swarm, image):
    return wait_for("a snapshot of the image", lambda: records(swarm).get(image, {}).get("Snapshot"), LONG_S,
                    show=lambda: swarm.get("m1", "/backup"))


def listed(repository, tag):
    return [s["id"] for s in json.loads(repository.restic("snapshots", "--no-lock", "--json", "--tag", tag)) or []]


def copy_of(repository, directory):
    directory.mkdir()
    copy = Repository(directory)
    shutil.copytree(repository.path, copy.path)
    return copy


def problems(swarm):
    return [p for p in swarm.get("m1", "/problems")["Problems"] if p["Code"] == "image-not-saved"]


def test_a_rebuild_runs_an_image_that_only_a_worker_had(swarm, repository, tmp_path):
    repository.enable(swarm)
    image = build(swarm, "w1", "shop:1", tmp_path, os.urandom(100))
    deploy(swarm, "shop", "shop:1", "--constraint=node.role==worker")
    snapshot = saved(swarm, image)
    assert "Images:       1 of 1 saved" in ok(swarm, "m1", "backup", "status")
    assert {s["Name"] for s in snapshots(swarm, "m1")} == {"(swarm state)"}

    copy, label = copy_of(repository, tmp_path / "copy"), f"Image shop:1 ({image[7:19]})"
    plan = ok(swarm, "m2", "backup", "rebuild", *copy.flags, "--dry-run")
    assert f"{label} would be loaded from snapshot {snapshot[:8]}" in plan
    assert image not in [i["Id"] for i in swarm.get("m2", "/images/json")]
    assert f"{label} was loaded from snapshot {snapshot[:8]}" in ok(swarm, "m2", "backup", "rebuild", *copy.flags)
    assert image_id(swarm, "m2", "shop:1") == image
    assert f"{label} is on this node already" in ok(swarm, "m2", "backup", "rebuild", *copy.flags)
    join(swarm, "w2", "m2")
    wait_for("a task on the new worker", lambda: [c["ImageID"] for c in swarm.get("w2", "/containers/json")] == [image],
             LONG_S)


@pytest.mark.slow
def test_a_new_top_layer_is_all_that_is_uploaded_and_unchanged_images_are_not_saved_again(swarm, repository, tmp_path):
    def size():
        return sum(path.stat().st_size for path in (repository.path / "data").glob("*/*"))

    lower = os.urandom(3 * MB), os.urandom(MB // 4)
    first = build(swarm, "m1", "layers:1", tmp_path, *lower, os.urandom(MB // 8))
    deploy(swarm, "layers", "layers:1")
    repository.enable(swarm)
    snapshot, before = records(swarm)[first]["Snapshot"], size()
    second = build(swarm, "m1", "layers:2", tmp_path, *lower, os.urandom(MB // 8))
    deploy(swarm, "next", "layers:2")
    saved(swarm, second)
    assert MB // 8 < size() - before < MB // 4

    repository.enable(swarm)
    assert listed(repository, f"image={first}") == [snapshot]
    repository.restic("forget", snapshot)
    repository.enable(swarm)
    assert listed(repository, f"image={first}") == [records(swarm)[first]["Snapshot"]] != [snapshot]
    repository.restic("forget", saved(swarm, first))
    ok(swarm, "m1", "backup", "check")
    assert [saved(swarm, first)] == listed(repository, f"image={first}")
    (tmp_path / "image.tar").write_bytes(repository.restic("dump", saved(swarm, first), "/image.tar"))
    assert first in ok(swarm, "w2", "load", "--input", tmp_path / "image.tar")


@pytest.mark.slow
def test_an_image_that_cannot_be_saved_is_a_problem_and_the_state_is_saved(swarm, repository, tmp_path):
    image = build(swarm, "w1", "private:1", tmp_path, os.urandom(100))
    deploy(swarm, "private", "private:1", "--constraint=node.role==worker", "--image-sharing=off")
    enabled = shoal(swarm, "m1", "backup", "enable", *repository.flags)
    assert enabled.returncode == 0 and f"Image private:1 ({image[7:19]}) is not in the repository" in enabled.stderr
    assert "private:1" in wait_for("a problem", lambda: problems(swarm), LONG_S)[0]["Title"]
    assert f"lacks these images from no registry: private:1 ({image[7:19]})" in ok(
        swarm, "m2", "backup", "rebuild", *repository.flags, "--dry-run")

    ok(swarm, "w1", "save", "--output", tmp_path / "image.tar", "private:1")
    ok(swarm, "m1", "load", "--input", tmp_path / "image.tar")
    saved(swarm, image)
    wait_for("no problem", lambda: not problems(swarm), LONG_S)


@pytest.mark.slow
def test_an_image_with_a_damaged_layer_leaves_no_snapshot(swarm, repository, tmp_path):
    content = os.urandom(MB)
    image = build(swarm, "m1", "damaged:1", tmp_path, content)
    deploy(swarm, "damaged", "damaged:1")
    layers = Path(swarm.get("m1", "/info")["DockerRootDir"], "layers")
    file, = (path for path in layers.glob("*/diff/0") if path.read_bytes() == content)
    file.write_bytes(bytes(MB))
    assert "is not in the repository" in shoal(swarm, "m1", "backup", "enable", *repository.flags).stderr
    assert problems(swarm) and not listed(repository, f"image={image}")


@pytest.mark.slow
def test_a_rebuild_loads_nothing_from_a_snapshot_that_has_another_image(swarm, repository, tmp_path):
    other = build(swarm, "w1", "other:1", tmp_path, os.urandom(100))
    image = build(swarm, "m1", "wanted:1", tmp_path, os.urandom(100))
    deploy(swarm, "wanted", "wanted:1")
    repository.enable(swarm)
    copy = copy_of(repository, tmp_path / "copy")
    ok(swarm, "w1", "save", "--output", tmp_path / "image.tar", other)
    with open(tmp_path / "image.tar", "rb") as archive:
        copy.restic("backup", "--stdin", "--stdin-filename=image.tar", "--host=w1", f"--tag=shoal,image={image}",
                    stdin=archive)
    genuine = copy.path / "snapshots" / saved(swarm, image)
    hidden = genuine.rename(tmp_path / "hidden")

    assert "the archive has another image" in fails(swarm, "m2", "backup", "rebuild", *copy.flags)
    assert not {image, other} & {i["Id"] for i in swarm.get("m2", "/images/json")}
    hidden.rename(genuine)
    assert f"was loaded from snapshot {genuine.name[:8]}" in ok(swarm, "m2", "backup", "rebuild", *copy.flags)
    swarm.wait_running("m2", "wanted", 1, LONG_S)


@pytest.mark.slow
def test_retention_removes_an_image_after_the_last_state_that_needs_it(swarm, repository, tmp_path):
    def back_up():
        db.back_up("value")
        ended = swarm.get("m1", "/backup")["SwarmState"]["EndedAt"]
        wait_for("retention", lambda: swarm.get("m1", "/backup")["Prune"].get("SucceededAt", "") >= ended, LONG_S)

    image = build(swarm, "m1", "old:1", tmp_path, os.urandom(100))
    deploy(swarm, "old", "old:1")
    db = Ledger(swarm, "db", labels={"shoal.backup": "0 3 1 1 *"})
    repository.enable(swarm)
    ok(swarm, "m1", "service", "rm", "old")
    back_up()
    assert image not in records(swarm) and listed(repository, f"image={image}")
    repository.restic("forget", *listed(repository, f"needs={image[7:23]}"))
    back_up()
    assert not listed(repository, f"image={image}") and listed(repository, f"image={image_id(swarm, 'm1', IMAGE)}")
