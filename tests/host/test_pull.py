"""How a pull resolves names, indexes and tag lists, what its errors say, and how pulls and pushes queue."""

import contextlib
import json
import os
import re
import selectors
import socket
import threading

import apilib
import pytest
import registrylib
from differentiallib import base_layer, image_archive, member, observe, output, tar
from enginelib import TOP
from fakeregistry import INDEX, FakeRegistry
from waiting import assert_stays, wait_for

pytestmark = registrylib.pytestmark + [pytest.mark.slow]
X = "127.0.0.1:5000/x"


def limit(name):
    text = "".join((TOP / "base/limits" / header).read_text() for header in ("image.h", "pull.h"))
    return int(re.search(rf"#define {name} +(\d+)", text).group(1))


@pytest.fixture(scope="module")
def shared_host(tmp_path_factory):
    with registrylib.host_in_memory(tmp_path_factory.mktemp("pull"), "64m") as host:
        host.fake = FakeRegistry(host, 5000)
        yield host


@pytest.fixture
def host(shared_host):
    yield shared_host
    shared_host.fake.forget()
    shared_host.docker("image", "prune", "-af")


def refusal(host, *args):
    result = host.run("pull", *args)
    assert result.returncode == 1, result.stdout
    return result.stderr


def error(message):
    return json.dumps({"errors": [{"code": "DENIED", "message": message}]}).encode()


def entry(host, architecture, variant=None, size=100):
    platform = {"os": "linux", "architecture": architecture, "variant": variant}
    return {**host.fake.image(layers=[size], architecture=architecture), "platform": platform}


def index(host, *entries, tags=("1",)):
    return host.fake.document({"manifests": entries}, INDEX, *tags)


def assert_has(host, descriptor):
    manifest = json.loads(host.fake.documents[descriptor["digest"]][1])
    assert apilib.get(host, f"/images/{X}:1/json")["Id"] == manifest["config"]["digest"]


# Layers


def test_a_task_reports_its_download_only_while_it_grows(host):
    image = host.fake.image("1", layers=[2_000_000])
    layer = json.loads(host.fake.documents[image["digest"]][1])["layers"][0]["digest"]
    more, ended = threading.Event(), threading.Event()

    def rule(request, _, name):
        if name != layer:
            return False
        data = host.fake.blobs[name]
        request.answer(200, data[:500_000], Content_Length=len(data))
        more.wait(60)
        request.give(data[500_000:1_000_000])
        ended.wait(60)
        return True

    def status():
        return next((task["Status"] for task in apilib.get(host, "/tasks")), {})

    def reported(size):
        return wait_for(f"{size} MB", lambda: f": {size} of 2.0 MB" in status().get("Message", "") and status(),
                        show=status)

    host.fake.rules.append(rule)
    host.docker("swarm", "init", "--advertise-addr=127.0.0.1")
    try:
        host.docker("service", "create", "--detach", "--no-resolve-image", f"{X}:1")
        first = reported(0.5)
        assert first["State"] == "preparing"
        assert_stays("the status of a stalled download", lambda: status() == first, 4)
        more.set()
        reported(1.0)
    finally:
        more.set()
        ended.set()
        host.docker("swarm", "leave", "--force")


def test_a_failed_layer_ends_the_pull_while_a_higher_one_stalls(host):
    image = host.fake.image("1", layers=[100_000, 200_000, 300])
    low, stalled, _ = (layer["digest"] for layer in json.loads(host.fake.documents[image["digest"]][1])["layers"])
    ingest, ended = host.root / "data/ingest", threading.Event()

    def rule(request, _, name):
        if name not in (low, stalled):
            return False
        data = host.fake.blobs[name]
        request.answer(200, data[:50_000], Content_Length=len(data))
        if name == low:
            wait_for("the top layer is unpacked", lambda: list(ingest.glob("*/layer-2/blob")))
            request.give(bytes(len(data) - 50_000))
        else:
            ended.wait()
        return True

    host.fake.rules = [rule]
    try:
        assert low in refusal(host, f"{X}:1")
    finally:
        ended.set()
    assert sorted(name for name in host.fake.asked_for("blobs") if name in (low, stalled)) == sorted([low, stalled])
    assert not list(ingest.glob("*/layer-*"))
    host.fake.rules = []
    host.docker("pull", f"{X}:1")
    assert_has(host, image)


# Manifests


@pytest.mark.parametrize("status", [403, 404, 412])
def test_the_reason_of_a_refusal_is_shown(host, status):
    host.fake.rules = [lambda request, kind, _: kind == "manifests" and not request.answer(status, error("by policy"))]
    assert "by policy" in refusal(host, f"{X}:1")


@pytest.mark.parametrize("status", [400, 404, 405])
def test_a_registry_without_head(host, status):
    host.fake.image("1")
    host.fake.rules = [lambda request, *_: request.command == "HEAD" and not request.answer(status)]
    host.docker("pull", f"{X}:1")
    assert "up to date" in host.docker("pull", f"{X}:1")


def test_generic_types_and_missing_sizes(host):
    def change(manifest):
        manifest["config"]["mediaType"] = manifest["layers"][0]["mediaType"] = "application/octet-stream"
        manifest["layers"][0]["size"] = -1
        manifest["layers"][0]["annotations"] = {"note": "\0"}
        manifest["mediaType"] = None

    host.fake.image("1", change=change)
    host.fake.documents["1"] = ("text/plain", host.fake.documents["1"][1])
    host.docker("pull", f"{X}:1")
    assert "digest: " in host.docker("push", f"{X}:1")


@pytest.mark.parametrize("which", [lambda m: m["config"], lambda m: m["layers"][0]], ids=["config", "layer"])
def test_a_missing_blob_is_named(host, which):
    host.fake.image("1")
    missing = which(json.loads(host.fake.documents["1"][1]))["digest"]
    del host.fake.blobs[missing]
    text = refusal(host, f"{X}:1")
    assert missing in text and "manifest for" not in text


def test_a_stored_image_of_a_lower_variant_is_replaced(host):
    old, new = entry(host, "arm", "v6", 100), entry(host, "arm", "v7", 200)
    index(host, old, new)
    for platform, wanted in (("linux/arm/6", old), ("armhf", new), ("linux/arm/v6", old), ("ARM64", new)):
        assert "newer image" in host.docker("pull", "--platform", platform, f"{X}:1")
        assert_has(host, wanted)
    host.fake.forget()
    assert "up to date" in host.docker("pull", "--platform", "arm64", f"{X}:1")
    assert not host.fake.asked_for("manifests")


def test_nested_indexes_are_searched(host):
    wanted = entry(host, "s390x")
    other = index(host, entry(host, "riscv64"))
    top = index(host, other, index(host, wanted))
    assert "only for: linux/riscv64 linux/s390x" in refusal(host, "--platform=ppc64le", f"{X}:1")
    for _ in range(limit("LIMIT_INDEX_DOCUMENTS") - 3):
        top = index(host, top)
    host.docker("pull", "--platform=s390x", f"{X}:1")
    assert_has(host, wanted)
    index(host, top)
    assert "nested documents" in refusal(host, "--platform=s390x", f"{X}:1")


def test_an_image_for_windows_is_refused_before_its_layers(host):
    config = {"os": "windows", "rootfs": {"diff_ids": ["sha256:" + "0" * 64]}}
    host.fake.image("1", change=lambda manifest: manifest.update(config=host.fake.blob(json.dumps(config).encode())))
    assert 'operating system "windows" cannot be used' in refusal(host, f"{X}:1")
    assert len(host.fake.asked_for("blobs")) == 1


def test_a_foreign_platform_causes_warnings(host):
    host.fake.image("1", architecture="s390x")
    for _ in range(2):
        assert "wanted linux/riscv64, actual: linux/s390x" in host.docker("pull", "--platform=riscv64", f"{X}:1")
    assert "platform (linux/s390x) does not match" in host.shoal("create", "--name=warned", f"{X}:1").stderr
    assert not host.shoal("create", "--name=silent", "--platform=s390x", f"{X}:1").stderr
    host.docker("rm", "warned", "silent")
    host.shoal("save", "--platform=s390x", "-o", host.root / "saved.tar", f"{X}:1")


def test_control_characters_in_documents_reach_no_terminal(host):
    host.fake.image("1", architecture="a\x1b[2J")
    assert "actual: linux/a?[2J" in host.docker("pull", "--platform=s390x", f"{X}:1")
    host.fake.image("1", change=lambda manifest: manifest["config"].update(mediaType="a\x1b[2J"))
    assert "its media type is a?[2J" in refusal(host, f"{X}:1")


@pytest.mark.skipif(os.uname().machine != "x86_64", reason="needs an amd64 host")
def test_a_swarm_node_pulls_the_variant_that_all_nodes_can_run(host):
    baseline, newer = entry(host, "amd64", None, 100), entry(host, "amd64", "v2", 200)
    index(host, baseline, newer)
    host.docker("swarm", "init", "--advertise-addr=127.0.0.1")
    try:
        wait_for("the node is ready", lambda: "Ready" in host.docker("node", "ls"))
        host.docker("pull", f"{X}:1")
        assert_has(host, baseline)
    finally:
        host.docker("swarm", "leave", "--force")
    host.docker("pull", f"{X}:1")
    assert_has(host, newer)


def test_root_needs_no_account_files(host):
    accounts = tar(member("etc/passwd/file", b""), member("etc/group/file", b""))
    seen = observe(host, image_archive(base_layer(), accounts), lambda daemon: output(daemon, "id", "-u"))
    assert seen.split() == ["0"]


def test_root_has_its_groups_and_the_last_variable_wins(host):
    accounts = tar(member("etc/passwd", b"root:x:0:0::/root:/bin/sh\n"), member("etc/group", b"wheel:x:10:root\r\n"))
    config = {"Env": ["PATH=/bin", "A=first", "A=last", "HOME="], "WorkingDir": "/a/../b", "Volumes": {"/a/../c": {}}}
    script = "id -G; busybox grep ^Groups /proc/self/status; pwd; echo $HOME; busybox grep -c A= /proc/$$/environ"
    seen = observe(host, image_archive(base_layer(), accounts, config=config),
                   lambda daemon: output(daemon, "sh", "-c", f"{script}; echo $A"))
    assert seen.split() == ["0", "10", "Groups:", "0", "10", "/b", "/root", "1", "last"]


@pytest.mark.parametrize("auth", ["bnVsbA==", "x", "placeholder"])
def test_names_and_credentials_of_api_clients(host, auth):
    digest = host.fake.image("1")["digest"]
    for path in (f"create?fromImage={X}:other&tag=1", f"create?fromImage={X}:&tag=1",
                 f"create?fromImage={X}:1@{digest}&tag={digest}", f"{X}:1/push?tag=1"):
        response = apilib.request(host, "POST", f"/images/{path}", headers={"X-Registry-Auth": auth})
        assert response.status == 200 and digest.encode() in response.data, response.data


# Tag lists


def pages(page):
    """Returns a rule that answers with page(number), a list of tags and whether more follow. It refuses `last`."""
    def rule(request, kind, name):
        if kind == "tags" and "last=" in name:
            request.answer(405, error("invalid token"))
        elif kind == "tags":
            number = int(name.partition("page=")[2] or 0)
            tags, more = page(number)
            link = {"Link": f'</v2/x/tags/list?page={number + 1}>; rel="next"'} if more else {}
            request.answer(200, json.dumps({"tags": tags}).encode(), **link)
        return kind == "tags"
    return rule


@pytest.mark.parametrize("listed", [[["a", "b", "c"]], [["b"], [], ["a", "b"], ["c"]]], ids=["one page", "links"])
def test_all_tags_are_pulled(host, listed):
    host.fake.image(*"abc")
    host.fake.rules = [pages(lambda number: (listed[number], number + 1 < len(listed)))]
    host.docker("pull", "-a", X)
    assert host.images() == [f"{X}:{tag}" for tag in "abc"]


def test_a_tag_list_cannot_name_other_paths(host):
    host.fake.rules = [pages(lambda _: (["../../y/manifests/1"], False))]
    assert "invalid tag" in refusal(host, "-a", X)


def test_an_endless_tag_list(host):
    host.fake.rules = [pages(lambda _: ([], True))]
    assert f"more than {limit('LIMIT_TAG_PAGES')} pages" in refusal(host, "-a", X)


# The queue


def send(host, ends, step, tag):
    """Starts a pull or push, and returns its connection."""
    path = f"create?fromImage={X}&tag={tag}" if step == "pull" else f"{X}/push?tag={tag}"
    connection = ends.enter_context(socket.socket(socket.AF_UNIX))
    connection.connect(str(host.sock))
    connection.settimeout(60)
    connection.sendall(f"POST /images/{path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n".encode())
    return connection


def outcome(connection):
    return b"".join(iter(lambda: connection.recv(65536), b"")).decode()


@contextlib.contextmanager
def saturated(host, step, ends):
    """Holds as many pulls or pushes as run at once, and yields their clients and a function that releases them."""
    tags = [f"held{i}" for i in range(limit("LIMIT_PULLS"))]
    go, held = threading.Event(), set()

    def hold(request, kind, name):
        if name in tags:
            held.add(name)
            go.wait()

    host.fake.image(*tags, "waits", "leaves")
    if step == "push":
        for tag in (*tags, "waits", "leaves"):
            outcome(send(host, ends, "pull", tag))
    host.fake.forget()
    host.fake.rules = [hold]
    try:
        clients = [send(host, ends, step, tag) for tag in tags]
        wait_for("all threads are busy", lambda: len(held) == len(tags), 60)
        yield clients, go.set
    finally:
        go.set()


def sockets(host):
    return len(os.listdir(f"/proc/{host.process.pid}/fd"))


@pytest.mark.parametrize("step", ["pull", "push"])
def test_transfers_wait_for_a_thread_and_can_leave(host, step):
    with contextlib.ExitStack() as ends, saturated(host, step, ends) as (clients, release):
        leaves, waits = send(host, ends, step, "leaves"), send(host, ends, step, "waits")
        assert_stays("they wait", lambda: not {"waits", "leaves"} & {asked[2] for asked in host.fake.asked}, 0.3)
        before = sockets(host)
        leaves.close()
        wait_for("the daemon notices", lambda: sockets(host) < before)
        release()
        assert all("igest: sha256:" in outcome(client) for client in (waits, *clients))
    assert "leaves" not in [asked[2] for asked in host.fake.asked]


def test_a_full_queue_refuses_and_does_not_delay_a_shutdown(host):
    with contextlib.ExitStack() as ends, saturated(host, "pull", ends):
        clients = [send(host, ends, "pull", i) for i in range(limit("LIMIT_TRANSFERS_WAITING") + 1)]
        with selectors.DefaultSelector() as answered:
            for client in clients:
                answered.register(client, selectors.EVENT_READ)
            (refused, _), = answered.select(60)
        assert "already waiting to be pulled" in outcome(refused.fileobj)
        host.stop()
        host.start()
