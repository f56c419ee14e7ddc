"""
Registries that misbehave: what can still be had is had, and everything else is told apart, leaves nothing behind and
is over once the registry behaves again.
"""

import json
import random
import subprocess
import threading
import time

import pytest
import registrylib
from enginelib import BUILD
from fakeregistry import INDEX, FakeRegistry, digest, layer_tar
from registrylib import Host, random_bytes
from waiting import chosen_seed, wait_for

pytestmark = registrylib.pytestmark + [pytest.mark.slow]
BIG = 3_000_000


@pytest.fixture(scope="module", name="place")
def a_place(tmp_path_factory):
    host = Host(tmp_path_factory.mktemp("wild"))
    try:
        host.wild, host.other = FakeRegistry(host, 5000), FakeRegistry(host, 5001)
        yield host
    finally:
        host.close()


@pytest.fixture(name="host")
def one_host(place):
    place.wild.forget()
    place.other.forget()
    yield place
    for name in place.images():
        place.run("rmi", "-f", name)
    assert not place.leftovers() and not layers(place)


def layers(host):
    """The layers that the store has; 0 is none."""
    return [p.name for p in (host.root / "data" / "layers").iterdir() if p.name != "0"]


def pull(host, tag="1"):
    return host.run("pull", f"{host.wild.name}/x:{tag}")


def good(host, tag="1"):
    got = pull(host, tag)
    assert got.returncode == 0, got.stderr
    return got.stdout


def bad(host, *words, tag="1"):
    got = pull(host, tag)
    assert got.returncode == 1 and all(word in got.stderr for word in words), got.stderr
    assert host.images() == []


def once(rule):
    """The rule, for the first request that it answers."""
    done = []

    def only(request, kind, name):
        if done or not rule(request, kind, name):
            return False
        done.append(True)
        return True
    return only


def breaks(after):
    """A layer that ends in the middle, while the connection is open."""
    def rule(request, kind, name):
        data = request.server.registry.blobs.get(name, b"")
        if kind != "blobs" or len(data) < BIG // 2:
            return False
        request.answer(200, data[:after], Content_Length=len(data))
        request.hang_up()
        return True
    return rule


# What can still be had


def test_a_layer_goes_on_where_it_stopped(host):
    host.wild.image("1", layers=[BIG])
    size = sum(len(blob) for blob in host.wild.blobs.values() if len(blob) > BIG // 2)
    host.wild.rules = [once(breaks(1_000_000))]
    good(host)
    ranges = [headers.get("Range") for _, kind, name, headers in host.wild.asked
              if kind == "blobs" and len(host.wild.blobs[name]) > BIG // 2]
    assert ranges == [None, "bytes=1000000-"]
    assert size <= host.wild.sent < size + 10_000
    host.wild.blobs.clear()


def test_one_that_knows_no_ranges_begins_again(host):
    host.wild.image("1", layers=[BIG])

    def whole(request, kind, name):
        if kind != "blobs":
            return False
        request.answer(200, host.wild.blobs[name])
        return True
    host.wild.rules = [once(breaks(1_000_000)), whole]
    good(host)
    host.wild.blobs.clear()


def test_many_breaks_do_not_end_it(host):
    """More than there may be attempts, as each brings a part."""
    host.wild.image("1", layers=[BIG])

    def piece(request, kind, name):
        data, at = host.wild.blobs.get(name, b""), request.part()
        if kind != "blobs" or len(data) < BIG // 2:
            return False
        request.answer(206, data[at:at + 600_000], Content_Length=len(data) - at,
                       Content_Range=f"bytes {at}-{len(data) - 1}/{len(data)}")
        request.hang_up()
        return True
    host.wild.rules = [piece]
    good(host)
    host.wild.blobs.clear()


def test_a_stall_is_given_up(host):
    """After half a minute without a byte; the test is as long."""
    host.wild.image("1", layers=[BIG])
    over, stalled = threading.Event(), []

    def stall(request, kind, name):
        if kind != "blobs" or len(host.wild.blobs[name]) < BIG // 2 or stalled:
            return False
        stalled.append(name)
        request.answer(200, host.wild.blobs[name][:1000], Content_Length=len(host.wild.blobs[name]))
        over.wait(60)
        return True
    host.wild.rules = [stall]
    good(host)
    over.set()
    host.wild.blobs.clear()


def test_it_waits_as_long_as_it_is_told(host):
    host.wild.image("1")
    host.wild.rules = [once(lambda request, kind, name: request.answer(429, b"slowly", Retry_After=2) or True)]
    begun = time.monotonic()
    good(host)
    assert time.monotonic() - begun >= 2


def test_a_fault_passes(host):
    host.wild.image("1")
    host.wild.rules = [once(lambda request, kind, name: kind == which and (request.answer(503) or True))
                       for which in ("manifests", "blobs")]
    good(host)


def test_a_tag_that_changes_meanwhile(host):
    """What is pulled is whole, and has the digest that it has."""
    host.wild.image("1", layers=[1000])

    def change(request, kind, _):
        if kind == "manifests" and request.command == "GET":
            host.wild.rules.clear()
            host.wild.image("1", layers=[2000])
        return False
    host.wild.rules = [change]
    good(host)
    has = json.loads(host.docker("inspect", "-f", "{{json .RepoDigests}}", f"{host.wild.name}/x:1"))
    assert has == [f"{host.wild.name}/x@{digest(host.wild.documents['1'][1])}"]


def test_a_layer_that_is_there_twice(host):
    tar = layer_tar("file-0", random_bytes(1, BIG))
    host.wild.image("1", layers=[tar, layer_tar("other", b"x"), tar])
    good(host)
    assert len(host.wild.asked_for("blobs")) == 3  # with the configuration
    host.wild.blobs.clear()


def test_ten_clients_share_a_download(host):
    host.wild.image("1", layers=[BIG, BIG + 1])
    began, go = threading.Event(), threading.Event()

    def hold(request, kind, name):
        if kind == "blobs" and len(host.wild.blobs[name]) > BIG // 2:
            began.set()
            go.wait(30)
        return False
    host.wild.rules = [hold]
    clients = [subprocess.Popen(["docker", "-H", f"unix://{host.sock}", "pull", f"{host.wild.name}/x:1"],
                                env={"PATH": "/usr/bin:/bin:/usr/local/bin", "HOME": str(host.root)},
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) for _ in range(10)]
    assert began.wait(30)
    for client in clients:  # all are told of it before it goes on
        assert "Pulling from x" in client.stdout.readline()
    go.set()
    assert [client.wait(60) for client in clients] == [0] * 10
    for client in clients:
        client.stdout.close()
    assert len(host.wild.asked_for("blobs")) == 3
    host.wild.blobs.clear()


def test_a_client_that_leaves(host):
    """Without anybody who wants it a download ends."""
    host.wild.image("1", layers=[BIG])
    began, ended = threading.Event(), threading.Event()

    def drip(request, kind, name):
        if kind != "blobs" or len(host.wild.blobs[name]) < BIG // 2:
            return False
        data = host.wild.blobs[name]
        try:
            request.answer(200, data[:1000], Content_Length=len(data))
            began.set()
            while request.connection.recv(1):
                pass
        finally:
            ended.set()
        return True
    host.wild.rules = [drip]
    # pylint: disable-next=consider-using-with
    client = subprocess.Popen([BUILD / "bin" / "shoal", "-H", f"unix://{host.sock}",
                               "pull", f"{host.wild.name}/x:1"], stdout=subprocess.DEVNULL)
    assert began.wait(30)
    client.kill()
    client.wait()
    assert ended.wait(30)
    assert host.images() == []
    host.wild.forget()
    good(host)
    host.wild.blobs.clear()


# Where the login goes


def led_to(host, status=307):
    def rule(request, kind, name):
        if kind != "blobs":
            return False
        request.answer(status, Location=f"http://{host.other.name}/v2/x/blobs/{name}")
        return True
    return rule


def test_the_login_stays_with_its_registry(host):
    host.wild.image("1", layers=[BIG])
    host.other.blobs = host.wild.blobs

    def guard(request, _kind, _name):
        if "Authorization" in request.headers:
            return False
        request.answer(401, WWW_Authenticate='Basic realm="x"')
        return True
    host.wild.rules = [guard, led_to(host)]
    host.other.rules = [once(breaks(1_000_000))]
    host.docker("login", "-u", "me", "--password-stdin", host.wild.name, text="secret")
    good(host)
    host.docker("logout", host.wild.name)
    assert host.other.asked and not [1 for *_, headers in host.other.asked if "Authorization" in headers]
    host.other.blobs, host.wild.blobs = {}, {}


def test_tokens_that_end_early(host):
    """Each is taken twice only, whatever was said of its life."""
    host.wild.image("1", layers=[1000, 2000, 3000])
    given, taken = [], []

    def guard(request, _kind, _name):
        token = request.headers.get("Authorization", "").removeprefix("Bearer ")
        if token in given and taken.count(token) < 2:
            taken.append(token)
            return False
        request.answer(401, WWW_Authenticate=f'Bearer realm="http://{host.other.name}/token",service="x"')
        return True

    def issue(request, _kind, _name):
        given.append(f"token-{len(given)}")
        request.answer(200, json.dumps({"token": given[-1], "expires_in": 3600}).encode())
        return True
    host.wild.rules, host.other.rules = [guard], [issue]
    good(host)
    assert len(given) >= 3


def test_a_slow_registry(host):
    """As long as something comes it is waited for, and what has come can be looked at."""
    host.wild.image("1", layers=[BIG])
    seen = threading.Event()

    def drip(request, kind, name):
        data = host.wild.blobs.get(name, b"")
        if kind != "blobs" or len(data) < BIG // 2:
            return False
        request.answer(200, data[:BIG // 2], Content_Length=len(data))
        assert seen.wait(30)
        request.give(data[BIG // 2:], 200_000)
        return True
    host.wild.rules = [drip]
    for line in host.client().api.pull(f"{host.wild.name}/x", "1", stream=True, decode=True):
        if line.get("progressDetail", {}).get("current") == BIG // 2:
            seen.set()
        assert "error" not in line
    assert seen.is_set() and host.images()
    host.wild.blobs.clear()


def test_a_circle_of_redirects(host):
    """It ends at LIMIT_REGISTRY_REDIRECTS."""
    host.wild.image("1")
    host.wild.rules = [led_to(host)]
    host.other.rules = [lambda request, kind, name: request.answer(
        302, Location=f"http://{host.wild.name}/v2/x/blobs/{name}") or True]
    bad(host, "too many redirects (limit 10)", "is misconfigured")


# What cannot be had, and why


def spoil(**members):
    return lambda body: body["layers"][0].update(members)


def test_lengths_that_are_wrong(host):
    host.wild.image("1", layers=[BIG], change=lambda body: body["layers"][0].update(size=1000))
    bad(host, "is larger than its declared size of 1000 bytes", "push it again")
    host.wild.image("1", layers=[BIG], change=lambda body: body["layers"][0].update(size=2 * BIG))
    bad(host, "the registry has only", "of the declared")


def test_what_is_no_image(host):
    host.wild.rules = [lambda request, kind, name: request.answer(
        200, b"<html>Log in to this network</html>", Content_Type="text/html") or True]
    bad(host, "expected a manifest, but the registry sent text/html")
    host.wild.forget()
    host.wild.documents["1"] = ("application/vnd.docker.distribution.manifest.v1+prettyjws",
                                b'{"schemaVersion": 1, "name": "x", "tag": "1", "fsLayers": []}')
    bad(host, "schema 1", "push the image again")
    host.wild.document({"config": host.wild.blob(b"{}", "application/vnd.cncf.helm.config.v1+json"), "layers": []},
                       "application/vnd.oci.image.manifest.v1+json", "1")
    bad(host, "is not an image: its media type is application/vnd.cncf.helm")
    bad(host, "manifest for", "not found", tag="none")


def test_contents_that_are_wrong(host):
    host.wild.image("1", layers=[BIG])

    def other(which, small):
        def rule(request, kind, name):
            data = host.wild.blobs.get(name, b"") if kind == "blobs" else b""
            if kind != which or (kind == "blobs" and (len(data) < BIG // 2) != small):
                return False
            request.answer(200, bytes(len(data)) if data else b'{"schemaVersion": 2}')
            return True
        return rule
    host.wild.rules = [other("blobs", False)]
    bad(host, "verification failed for digest")
    host.wild.rules = [other("blobs", True)]
    bad(host, "the registry sent", "for blob")
    name = digest(host.wild.documents["1"][1])
    host.wild.rules = [other("manifests", False)]
    got = host.run("pull", f"{host.wild.name}/x@{name}")
    assert got.returncode == 1 and "the registry sent" in got.stderr and "for manifest" in got.stderr
    host.wild.blobs.clear()


def test_platforms(host):
    arm = dict(host.wild.image(architecture="arm64"), platform={"os": "linux", "architecture": "arm64"})
    seen = dict(host.wild.image(architecture="amd64"), platform={"os": "unknown", "architecture": "unknown"},
                annotations={"vnd.docker.reference.type": "attestation-manifest"})
    host.wild.document({"manifests": [arm, seen]}, INDEX, "1")
    bad(host, "no matching manifest for linux/amd64", "only for: linux/arm64")
    own = dict(host.wild.image(layers=[500]), platform={"os": "linux", "architecture": "amd64"})
    host.wild.document({"manifests": [seen, arm, own]}, INDEX, "1")
    good(host)
    assert host.docker("inspect", "-f", "{{.Architecture}}", f"{host.wild.name}/x:1") == "amd64"


def test_more_layers_than_a_mount_takes(host):
    host.wild.image("1", layers=[100 + i for i in range(126)])
    bad(host, "125 layers")
    host.wild.image("1", layers=[100 + i for i in range(125)])
    good(host)


def test_a_registry_that_fails(host):
    host.wild.image("1")
    for status, words in ((500, "try again later"), (429, "use a mirror"), (403, "access denied")):
        host.wild.rules = [lambda request, kind, name, s=status: request.answer(s, Retry_After=0) or True]
        bad(host, words)
    host.wild.forget()


# Ends in the middle


def test_a_full_disk(tmp_path):
    (tmp_path / "data").mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=40m,mode=710", "tmpfs", tmp_path / "data"], check=True)
    host = Host(tmp_path)
    try:
        host.wild = FakeRegistry(host, 5000)
        host.wild.image("1", layers=[1_000_000, 30_000_000])
        bad(host, "no space left for the image")
        assert not host.leftovers() and not layers(host)
        host.wild.image("1", layers=[1_000_000])
        good(host)
        host.forget(f"{host.wild.name}/x:1")
        host.stop()
        subprocess.run(["umount", tmp_path / "data"], check=True)
        host.start()
    finally:
        host.close()


def test_a_daemon_that_is_killed(host):
    """At any point: there is the whole image or none, and what was begun is swept."""
    chance = random.Random(chosen_seed())
    sizes = [400_000 + i for i in range(6)]
    host.wild.image("1", layers=sizes)
    total = sum(map(len, host.wild.blobs.values()))
    for _ in range(8):
        host.wild.forget()
        end, reached = chance.randrange(total + 100_000), threading.Event()

        def count(request, kind, name, end=end, reached=reached):
            if host.wild.sent >= end:
                reached.set()
            return False
        host.wild.rules = [count]
        # pylint: disable-next=consider-using-with
        client = subprocess.Popen(["docker", "-H", f"unix://{host.sock}", "pull", f"{host.wild.name}/x:1"],
                                  env={"PATH": "/usr/bin:/bin:/usr/local/bin"}, stdout=subprocess.DEVNULL,
                                  stderr=subprocess.DEVNULL)
        # timing: one attempt of a poll
        wait_for("so much is sent, or all", lambda r=reached, c=client: r.wait(0.01) or c.poll() is not None, 120,
                 every=0)
        host.process.kill()
        host.process.wait()
        client.wait(30)
        host.start()
        there = host.images()
        assert there in ([], [f"{host.wild.name}/x:1"])
        wait_for("nothing that was begun is left", lambda: not host.leftovers())
        assert len(layers(host)) == (len(sizes) if there else 0)
        if there:
            host.forget(*there)
    good(host)
    host.wild.blobs.clear()
