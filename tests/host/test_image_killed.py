"""
SIGKILL at random moments of pull, push, load, save and prune. After each an image is whole or absent, what was there
or was answered for is still there, and nothing else lies in the store. SHOAL_KILLS=N kills each that often (6), and
SHOAL_SEED chooses other moments.
"""

import gzip
import io
import json
import os
import random
import re
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import registrylib
from enginelib import kill
from fakeregistry import FakeRegistry, digest
from imagelib import files, member
from waiting import chosen_seed, let_pass, wait_for

pytestmark = registrylib.pytestmark + [pytest.mark.slow]
KILLS = int(os.environ.get("SHOAL_KILLS", "6"))
SEARCH_KILLS = 100  # further kills at most, to find a moment at which the daemon is at work
NAME, KEPT = "127.0.0.1:5000/x:1", "kept:1"


def tar_of(contents):
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for name, data in contents.items():
            member(tar, name, data)
    return out.getvalue()


def archive_of(name, tars):
    layers = {f"{i}.tar": tar for i, tar in enumerate(tars)}
    config = {"architecture": "amd64", "os": "linux", "config": {"Cmd": ["none"]},
              "rootfs": {"type": "layers", "diff_ids": [digest(tar) for tar in tars]}}
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": list(layers)}]
    return tar_of({**layers, "config.json": json.dumps(config).encode(),
                   "manifest.json": json.dumps(manifest).encode()})


def plain(blob):
    return gzip.decompress(blob) if blob.startswith(b"\x1f\x8b") else blob


def layers_in(archive):
    members = files(archive)
    return [digest(plain(members[name])) for name in json.loads(members["manifest.json"])[0]["Layers"]]


class Store:
    """A daemon that has KEPT, with a container. NAME stands on KEPT's layer, and comes and goes."""

    def __init__(self, host):
        self.host, self.registry = host, FakeRegistry(host, 5000)
        self.contents = [{f"{i}/{n}": random.Random(f"{i}/{n}").randbytes(20_000) for n in range(20)} for i in range(5)]
        self.tars = [tar_of(contents) for contents in self.contents]
        self.archive, self.diff_ids = archive_of(NAME, self.tars), [digest(tar) for tar in self.tars]
        self.registry.image("1", layers=self.tars)
        self.api = host.client(version="1.41").api
        list(self.api.load_image(archive_of(KEPT, self.tars[:1])))
        self.api.create_container(KEPT, name="keeper")

    def names(self):
        return sorted(tag for image in self.api.images() for tag in image["RepoTags"] or ["<none>"])

    # Each of the five says whether it was answered to its end.

    def pull(self):
        return "Status: Downloaded" in self.api.pull(NAME)

    def push(self):
        return "digest: sha256" in self.api.push(NAME)

    def load(self):
        return "Loaded image" in str(list(self.api.load_image(self.archive)))

    def save(self):
        assert layers_in(b"".join(self.api.get_image(NAME))) == self.diff_ids, "a cut archive passes for a whole one"
        return True

    def prune(self):
        return bool(self.api.prune_images({"dangling": False})["ImagesDeleted"])

    def prepare(self, step):
        if step != "save":
            self.prune()
        if step not in ("pull", "load") and NAME not in self.names():
            assert self.load()
        if step == "push":
            self.registry.forget()
            self.registry.blobs.clear()
            self.registry.documents.clear()

    def check(self):
        """Whether NAME is there."""
        data, names = self.host.root / "data", self.names()
        assert names in ([KEPT], [NAME, KEPT])
        wait_for("what was begun is swept", lambda: not [*data.glob("ingest/*/*"), *data.glob("trash/*")], 60)
        folders = sorted(data.glob("layers/*"), key=lambda folder: int(folder.name))[1:]
        assert len(folders) == (len(self.tars) if NAME in names else 1)
        for folder, contents in zip(folders, self.contents):
            assert {path.name for path in folder.iterdir()} <= {"diff", "blob", "recipe", "packed", "digest"}
            assert {str(path.relative_to(folder / "diff")): digest(path.read_bytes())
                    for path in folder.glob("diff/*/*")} == {name: digest(text) for name, text in contents.items()}
        assert layers_in(b"".join(self.api.get_image(KEPT))) == self.diff_ids[:1]
        return NAME in names and self.save()

    def check_registry(self):
        """Whether it has the tag; then it has all that belongs to it."""
        if "1" not in self.registry.documents:
            return False
        manifest, blobs = json.loads(self.registry.documents["1"][1]), self.registry.blobs
        assert manifest["config"]["digest"] in blobs
        assert [digest(plain(blobs[layer["digest"]])) for layer in manifest["layers"]] == self.diff_ids
        return True

    def killed_in(self, step, seconds):
        """Whether the kill came "before" the daemon had taken the request, "during" the step, or "after" its answer."""
        with ThreadPoolExecutor(1) as pool:
            client = pool.submit(getattr(self, step))
            let_pass(seconds, "the moment of the kill")
            kill(self.host)
        ingesting = [*self.host.root.glob("data/ingest/*/*")]
        wait_for("the registry has seen it go", lambda: not self.host.inside("ss", "-Htn", "sport", ":5000"))
        self.host.start()
        assert not [*self.host.root.glob("data/ingest/*")]
        self.api.close()
        self.api = self.host.client(version="1.41").api
        assert not isinstance(client.exception(), (AssertionError, tarfile.TarError)), client.exception()
        error = client.exception()
        if not error and client.result():
            return "after"
        # The client is refused or reset if the daemon has not read the whole request; otherwise it sees an end of file.
        unread = re.search("ConnectionRefused|ConnectionReset|BrokenPipe", repr(error))
        return "before" if unread and not ingesting else "during"


@pytest.fixture(name="store")
def a_store(tmp_path):
    with registrylib.host_in_memory(tmp_path, "64m") as host:
        yield Store(host)
        host.docker("rm", "keeper")


@pytest.mark.parametrize("step", ["pull", "push", "load", "save", "prune"])
def test_a_kill_at_any_moment(store, step):
    chance, moments = random.Random(chosen_seed()), []
    store.prepare(step)
    begun = time.monotonic()
    assert getattr(store, step)()
    whole = time.monotonic() - begun
    for number in range(KILLS + SEARCH_KILLS):
        if number < KILLS:
            # One kill in each of so many equal parts of the step's time, and of a little more.
            delay = whole * 1.1 * (number + chance.random()) / KILLS
        elif "during" in moments:
            break
        else:
            # The step's time varies with the load, and all kills have missed it: move towards it.
            delay *= chance.uniform(0.4, 0.9) if moments[-1] == "after" else chance.uniform(1.1, 2)
            delay = min(delay, 1)
        store.prepare(step)
        moments.append(store.killed_in(step, delay))
        answered = moments[-1] == "after"
        there = store.check()
        if answered or step in ("push", "save"):
            assert there == (step != "prune")
        if step == "push":
            assert store.check_registry() or not answered
            assert store.push() and store.check_registry()
    print(f"{step}: {moments}")
    assert "during" in moments, "no kill interrupted the daemon"
    store.prepare(step)
    assert getattr(store, step)() and store.check() == (step != "prune")
