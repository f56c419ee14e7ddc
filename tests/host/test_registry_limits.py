"""The bounds of pulls and pushes, each at its figure and one beyond."""

import contextlib
import json
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import parse_qs, urlsplit

import pytest
import registrylib
from enginelib import TOP
from fakeregistry import FakeRegistry, layer_tar
from waiting import assert_stays, wait_for

pytestmark = registrylib.pytestmark + [pytest.mark.slow]
X = "127.0.0.1:5000/x"


def limit(name):
    return int(re.search(rf"#define {name} (\d+)", (TOP / "base/limits/image.h").read_text()).group(1))


@pytest.fixture(name="host")
def a_host(tmp_path):
    with registrylib.host_in_memory(tmp_path, "64m", **{"max-concurrent-downloads": 1000,
                                                        "max-concurrent-uploads": 1000}) as host:
        host.wild = FakeRegistry(host, 5000)
        yield host


@contextlib.contextmanager
def held(host, step, tags, which):
    """Pulls or pushes whose requests wait, if `which` says so, until the block ends. Then all of them succeed."""
    go, waiting = threading.Event(), set()

    def hold(request, kind, name):
        if which(kind, name):
            waiting.add(name)
            go.wait()

    host.wild.rules = [hold]
    with ThreadPoolExecutor(len(tags)) as pool:
        try:
            clients = [pool.submit(getattr(host.client(version="1.41").api, step), X, tag) for tag in tags]
            yield waiting
        finally:
            go.set()
    for client in clients:
        assert "igest: sha256:" in client.result() and "error" not in client.result()


def test_blobs_at_once_whatever_is_set(host):
    most = limit("LIMIT_FETCHES")
    host.wild.image("1", layers=[layer_tar(str(i), b"x") for i in range(most + 1)])
    layers = {layer["digest"] for layer in json.loads(host.wild.documents["1"][1])["layers"]}
    with held(host, "pull", ["1"], lambda kind, name: name in layers) as waiting:
        wait_for("so many are fetched", lambda: len(waiting) >= most, 60)
        assert_stays("and no more", lambda: len(waiting) == most, 0.3)
    assert waiting == layers


def test_further_layers_of_a_push_wait_for_a_thread(host):
    most = limit("LIMIT_PUSHERS")
    host.wild.image("1", layers=[layer_tar(str(i), b"x") for i in range(most + 1)])
    host.docker("pull", f"{X}:1")
    host.wild.blobs.clear()
    with held(host, "push", ["1"], lambda kind, name: re.match(r"uploads/\d", name or "")) as waiting:
        wait_for("all threads upload", lambda: len(waiting) >= most, 60)
        assert_stays("the last layer waits", lambda: len(waiting) == most, 0.3)
    assert len(host.wild.blobs) == most + 2  # the layers and the configuration


def lists(tags, page):
    """The rule of a registry that gives at most `page` tags at a time."""
    def rule(request, kind, name):
        if kind == "tags":
            last = parse_qs(urlsplit(request.path).query).get("last", [""])[0]
            request.answer(200, json.dumps({"tags": [tag for tag in tags if tag > last][:page] or None}).encode())
        return kind == "tags"
    return rule


@pytest.mark.parametrize("page", [1000, 1_000_000])
def test_tags_of_a_repository(host, page):
    most = limit("LIMIT_REPOSITORY_TAGS")
    tags = [f"{i:06}" for i in range(most + 1)]
    host.wild.image(tags[0])
    host.wild.rules = [lists(tags, page)]
    assert f"more than {most} tags: pull the tags that you need" in host.run("pull", "-a", X).stderr
    assert host.images() == []
    tags.pop()
    # The list is taken, and worked through up to the first tag that is not there.
    assert f"{X}:{tags[1]} not found" in host.run("pull", "-a", X).stderr
    assert host.images() == [f"{X}:{tags[0]}"]


def test_pages_of_tags_that_are_smaller_than_asked_for(host):
    host.wild.image(*"abcde")
    host.wild.rules = [lists("abcde", 2)]
    host.docker("pull", "-a", X)
    assert host.images() == [f"{X}:{tag}" for tag in "abcde"]


def test_a_bomb_is_refused_and_leaves_nothing(host):
    host.wild.image("1", layers=[layer_tar("zeros", bytes(70 << 20))])
    assert "no space left for the image" in host.run("pull", f"{X}:1").stderr
    assert host.images() == []
    wait_for("nothing is left", lambda: not host.leftovers())
