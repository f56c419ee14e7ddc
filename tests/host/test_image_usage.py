"""
What images, containers and volumes take of the disk, how images came about, and what a prune leaves: by docker's
commands, by shoal's, which print the same, and with a daemon that is killed in between.
"""

import json
import random
import socket
import time

import needs
import pytest
from enginelib import IMAGE, kill
from imagelib import events, files, image, image_id, saved, shoal
from waiting import chosen_seed, let_pass, wait_for

pytestmark = needs.ENGINE



def load(daemon, ref, data):
    tar = daemon.root / "one.tar"
    tar.write_bytes(image(ref, data))
    daemon.docker("load", "-i", str(tar))


@pytest.mark.parametrize("args", [
    ["history", IMAGE],
    ["history", "--human=false", "--no-trunc", IMAGE],
    ["history", "-q", IMAGE],
    ["history", "--format", "{{.ID}} {{.CreatedBy}} {{.Size}}", IMAGE],
    *(pytest.param(["system", "df", *flags], marks=pytest.mark.docker_cli(26))
      for flags in ([], ["-v"], ["--format", "json"])),
    ["image", "prune", "--force", "--filter", "until=1h"],
])
def test_shoal_prints_what_docker_prints(daemon, name, args):
    daemon.docker("create", "--name", name, "-v", f"{name}:/v", IMAGE, "true")

    def both():
        """The container's age can change between two commands, so docker must print the same before and after."""
        before, ours, after = daemon.run(*args), shoal(daemon, *args), daemon.run(*args)
        return before.stdout == after.stdout and (after, ours)

    wants, is_now = wait_for("docker's output is stable", both)
    assert (is_now.returncode, is_now.stdout.decode()) == (wants.returncode, wants.stdout)
    daemon.docker("rm", name)
    daemon.docker("volume", "rm", name)


@pytest.mark.docker_cli(26)
def test_df_as_one_object(daemon, name):
    daemon.docker("volume", "create", name)
    args = ["system", "df", "-v", "--format", "json"]
    wants, is_now = json.loads(daemon.docker(*args)), json.loads(shoal(daemon, *args).stdout)
    assert is_now["Volumes"] == wants["Volumes"] and is_now["BuildCache"] == []
    assert is_now["Images"][0]["ID"] == wants["Images"][0]["ID"]
    daemon.docker("volume", "rm", name)


def test_df_counts_what_is_there(daemon, name):
    load(daemon, "usage:1", b"x" * 5000)
    daemon.docker("run", "--name", name, "-v", f"{name}:/v", IMAGE, "sh", "-c",
                  "head -c 70000 /dev/zero > /x; head -c 40960 /dev/zero > /v/x")
    df = daemon.client().df()
    images = {i["RepoTags"][0]: i for i in df["Images"]}
    assert (images["usage:1"]["Size"], images["usage:1"]["SharedSize"], images["usage:1"]["Containers"]) == (5000, 0, 0)
    assert images[IMAGE]["Containers"] == 1
    assert df["LayersSize"] == sum(i["Size"] for i in df["Images"])
    assert [(c["Names"], c["SizeRw"]) for c in df["Containers"]] == [([f"/{name}"], 70000)]
    volume = next(v for v in df["Volumes"] if v["Name"] == name)
    assert volume["UsageData"]["RefCount"] == 1 and volume["UsageData"]["Size"] >= 40960
    assert df["BuildCache"] == []
    daemon.docker("rm", name)
    daemon.docker("volume", "rm", name)
    daemon.docker("rmi", "usage:1")


def test_list_with_sizes_and_manifests(daemon):
    api = daemon.client().api
    seen = api._result(api._get(api._url("/images/json"), params={"shared-size": 1, "manifests": 1}), json=True)
    assert seen[0]["SharedSize"] == 0 and seen[0]["Containers"] == 0 and seen[0]["Manifests"] == []


def test_prune_takes_what_nobody_needs(daemon, name):
    load(daemon, "prune:1", b"a" * 1000)
    load(daemon, "prune:2", b"b" * 100)
    first, second = image_id(daemon, "prune:1"), image_id(daemon, "prune:2")
    daemon.docker("create", "--name", name, IMAGE, "true")
    daemon.docker("tag", "prune:2", "prune:1")  # the first has no name any more
    begin = time.time()
    out = daemon.docker("image", "prune", "-f")
    assert out == f"Deleted Images:\ndeleted: {first}\n" + out.splitlines()[2] + "\n\nTotal reclaimed space: 1kB"
    assert events(daemon, begin) == [("delete", first, first), ("prune", "", None)]
    out = daemon.docker("image", "prune", "-af")
    assert "untagged: prune:1\nuntagged: prune:2\n" in out and f"deleted: {second}" in out
    assert out.endswith("Total reclaimed space: 100B")
    assert image_id(daemon, IMAGE)  # a container has it


@pytest.mark.slow
def test_reclaimable_is_what_a_prune_frees(daemon, swarm, name, tmp_path):
    def check(size):
        row = shoal(daemon, "system", "df", "--format", "{{.Reclaimable}}").stdout.decode().splitlines()[0]
        assert row.split()[0] == size
        assert daemon.docker("image", "prune", "-af").endswith(f"Total reclaimed space: {size}")

    daemon.docker("create", "--name", name, IMAGE, "true")
    for tag, size in (("previous", 1000), ("current", 2000), ("unused", 300)):
        load(daemon, f"df:{tag}", b"a" * size)
    daemon.docker("service", "create", "-d", "--no-resolve-image", "--replicas=0", "--name", name, "df:previous", "x")
    daemon.docker("service", "update", "-d", "--no-resolve-image", "--image", "df:current", name)
    (tmp_path / "Dockerfile").write_text(f"FROM {IMAGE}\nCOPY Dockerfile /\n")
    assert shoal(daemon, "build", "-t", "df:cached", str(tmp_path)).returncode == 0
    check("300B")
    check("0B")
    daemon.docker("service", "rm", name)
    wait_for("the service is gone", lambda: not daemon.docker("service", "ls", "-q"))
    check("3kB")
    assert shoal(daemon, "builder", "prune", "-af").returncode == 0


@pytest.mark.slow
def test_a_prune_that_is_killed_leaves_images_whole_or_gone(daemon):
    rng = random.Random(chosen_seed())
    for _ in range(4):
        for i in range(12):
            load(daemon, f"kill:{i}", bytes([i]) * 200000)
        daemon.docker("create", "--name", "keeps", IMAGE, "true")
        api = daemon.client().api
        sock = socket.socket(socket.AF_UNIX)
        sock.connect(str(daemon.sock))
        sock.sendall(b'POST /images/prune?filters={"dangling":["0"]} HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n')
        let_pass(rng.random() * 0.03, "the moment of the kill")
        kill(daemon)
        sock.close()
        daemon.start()
        wait_for("an empty trash", lambda: not [*daemon.root.glob("data/trash/*")], 60)
        left = [tag for i in api.images() for tag in i["RepoTags"]]
        for tag in left:
            assert json.loads(files(saved(daemon, tag))["manifest.json"])[0]["RepoTags"] == [tag]
        layers = {p.name for p in daemon.root.glob("data/layers/*")} - {"0"}
        assert len(layers) == len(left)
        daemon.docker("rm", "keeps")
        daemon.run("rmi", *[tag for tag in left if tag != IMAGE])


@pytest.mark.parametrize("by_name, kept", [(True, "b"), (False, "c")])
def test_a_prune_removes_the_spare_tags_of_a_used_image(daemon, name, by_name, kept):
    api = daemon.client().api
    made = api.commit(api.create_container(IMAGE, "true", name=name), conf={"Labels": {name: ""}})["Id"]
    api.remove_container(name)
    for tag in "abc":
        api.tag(made, "spare", tag)
    api.create_container("spare:b" if by_name else made, "true", name=name)
    assert not api.prune_images({"label": name})["ImagesDeleted"]
    api.prune_images({"dangling": False, "label": name})
    assert api.inspect_image(made)["RepoTags"] == [f"spare:{kept}"]
    api.remove_container(name)
    api.remove_image(made)
