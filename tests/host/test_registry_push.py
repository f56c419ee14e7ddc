"""
Images to registries: the same digests as they came with, nothing that is there already, and what other programs make
of it.
"""

import json
import shutil
import signal
import subprocess
import threading
import time

import pytest
import registrylib
from fakeregistry import FakeRegistry
from registrylib import PASSWORD, USER, Authority, Host, Registry, Tokens, events, htpasswd, make_image, make_layers
from waiting import wait_for

pytestmark = registrylib.pytestmark


@pytest.fixture(scope="module", name="place")
def a_place(tmp_path_factory):
    root = tmp_path_factory.mktemp("push")
    host = Host(root)
    try:
        host.plain = Registry(host, root / "plain", 5000)
        host.other = Registry(host, root / "other", 5001)
        host.basic = Registry(host, root / "basic", 5002, auth=htpasswd(root))
        host.token = Registry(host, root / "token", 5003, auth=Tokens(host, Authority(root / "authority")).auth)
        host.wild = FakeRegistry(host, 5004)
        host.image = make_image(root, "small:1", "sh", "-c", "echo it runs")
        yield host
    finally:
        host.close()


@pytest.fixture(name="host")
def one_host(place):
    yield place
    for name in place.images():
        place.run("rmi", "-f", name)
    assert not place.leftovers()


def load(host, image, name):
    host.docker("load", "-i", image.partition(":")[2])
    host.docker("tag", "small:1", name)


def test_the_events_of_a_push_and_a_pull_have_the_labels(host):
    name = f"{host.plain.name}/labelled:1"
    load(host, host.image, "base")
    ident = host.docker("create", "base").strip()
    begun = time.time()
    host.docker("commit", "--change", "LABEL k=v", ident, name)
    host.docker("rm", ident)
    host.docker("push", name)
    host.docker("rmi", name)
    host.docker("pull", name)
    assert [e["Action"] for e in events(host, begun, label="k=v")] == ["tag", "push", "pull"]


@pytest.mark.parametrize("client", ["docker", "shoal"])
def test_what_was_loaded_is_pushed(host, client):
    name = f"{host.plain.name}/{client}/loaded:1"
    load(host, host.image, name)
    begun = time.time()
    run = host.docker if client == "docker" else lambda *a: host.shoal(*a).stdout
    said = run("push", name)
    digest = host.plain.digest(f"{client}/loaded:1")
    assert f"The push refers to repository [{host.plain.name}/{client}/loaded]" in said
    assert ": Pushed" in said and f"1: digest: {digest} size: " in said
    assert json.loads(host.docker("inspect", "-f", "{{json .RepoDigests}}", name)) == [
        f"{host.plain.name}/{client}/loaded@{digest}"]
    assert [e["Actor"]["ID"] for e in events(host, begun, event="push")] == [name]
    assert "Layer already exists" in run("push", name)
    host.forget(name, "small:1")
    assert host.docker("run", "--rm", name) == "it runs"


@pytest.mark.slow
def test_the_same_tar_gives_the_same_digest(host):
    """Also after the layers were forgotten and made again, and in another registry."""
    digests = set()
    for i, registry in enumerate((host.plain, host.other, host.other)):
        name = f"{registry.name}/same:{i}"
        load(host, host.image, name)
        host.docker("push", name)
        digests.add(registry.digest(f"same:{i}"))
        host.forget(name, "small:1")
    assert len(digests) == 1


@pytest.mark.parametrize("options", [(), ("--format", "oci"), ("--format", "v2s2"),
                                     ("--format", "oci", "--dest-compress-format", "zstd")], ids="-".join)
@pytest.mark.slow
def test_what_was_pulled_keeps_its_digest(host, options):
    host.plain.push(host.image, "kept:1", *options)
    digest = host.plain.digest("kept:1")
    host.docker("pull", f"{host.plain.name}/kept:1")
    host.docker("tag", f"{host.plain.name}/kept:1", f"{host.other.name}/kept:1")
    said = host.docker("push", f"{host.other.name}/kept:1")
    assert digest in said and host.other.digest("kept:1") == digest


@pytest.mark.slow
def test_a_registry_takes_layers_over(host):
    """From another of its repositories, also where that needs a token for both."""
    for registry, login in ((host.plain, False), (host.token, True)):
        if login:
            host.docker("login", "-u", USER, "--password-stdin", registry.name, text=PASSWORD)
        image = make_layers(host.root, "mounted:1", [300_000])
        registry.push(image, "mounted/from:1", *([f"--dest-creds={USER}:{PASSWORD}"] if login else []))
        host.docker("pull", f"{registry.name}/mounted/from:1")
        host.docker("tag", f"{registry.name}/mounted/from:1", f"{registry.name}/mounted/to:1")
        assert "Mounted from mounted/from" in host.docker("push", f"{registry.name}/mounted/to:1")


@pytest.mark.slow
def test_layers_are_taken_from_where_they_were_pushed(host):
    """Not from a name that this host alone knows."""
    load(host, host.image, f"{host.plain.name}/from/a:1")
    for name in "bc":
        host.docker("tag", "small:1", f"{host.plain.name}/from/{name}:1")
    host.docker("push", f"{host.plain.name}/from/b:1")
    assert "Mounted from from/b" in host.docker("push", f"{host.plain.name}/from/c:1")


@pytest.mark.slow
def test_a_digest_stays_though_the_layer_was_here_in_another_form(host):
    host.plain.push(host.image, "form/from:1")
    load(host, host.image, "small:2")
    host.docker("pull", f"{host.plain.name}/form/from:1")
    host.docker("tag", f"{host.plain.name}/form/from:1", f"{host.plain.name}/form/to:1")
    assert host.plain.digest("form/from:1") in host.docker("push", f"{host.plain.name}/form/to:1")


@pytest.mark.docker_cli(28)
def test_another_platform_is_refused(host):
    name, archive = f"{host.plain.name}/platform:1", host.image.partition(":")[2]
    load(host, host.image, name)
    ours = host.docker("inspect", "-f", "{{.Os}}/{{.Architecture}}", name)
    for command in (["push", name], ["inspect", name], ["load", "-i", archive]):
        got = host.run("image", *command, "--platform", "linux/s390x")
        assert got.returncode == 1 and "does not match the specified platform" in got.stderr, command
        host.docker("image", *command, "--platform", ours)


def test_all_tags(host):
    load(host, host.image, f"{host.plain.name}/many:1")
    host.docker("tag", "small:1", f"{host.plain.name}/many:2")
    said = host.shoal("push", "-a", f"{host.plain.name}/many").stdout
    assert "\n1: digest: " in said and "\n2: digest: " in said
    assert host.plain.digest("many:1") == host.plain.digest("many:2")
    assert host.shoal("push", "-q", f"{host.plain.name}/many:1").stdout == f"{host.plain.name}/many:1\n"


def test_refusals(host):
    load(host, host.image, f"{host.basic.name}/x:1")
    got = host.run("push", f"{host.basic.name}/x:1")
    assert got.returncode == 1 and "push access denied" in got.stderr and "docker login" in got.stderr
    got = host.run("push", f"{host.basic.name}/y:1")
    assert got.returncode == 1 and "An image does not exist locally with the tag" in got.stderr
    got = host.run("push", "127.0.0.1:9/x:1")
    assert got.returncode == 1
    host.docker("tag", "small:1", "127.0.0.1:9/x:1")
    got = host.run("push", "127.0.0.1:9/x:1")
    assert got.returncode == 1 and "127.0.0.1:9" in got.stderr


@pytest.fixture(name="wild")
def a_fake(place):
    place.wild.forget()
    place.wild.blobs, place.wild.documents = {}, {}
    return place.wild


def big(host, wild):
    """An image with one layer to be pushed to the fake registry, and the size of that."""
    host.docker("load", "-i", make_layers(host.root, "big:1", [3_000_000]).partition(":")[2])
    host.docker("tag", "big:1", f"{wild.name}/x:1")
    return f"{wild.name}/x:1"


def sent(wild):
    return [int(headers["Content-Length"]) for how, _, _, headers in wild.asked if how == "PATCH"]


@pytest.mark.slow
@pytest.mark.parametrize("read", [1_000_000, None])
def test_an_upload_goes_on_where_it_stopped(host, wild, read):
    """The connection breaks while the layer is sent, or while the answer is awaited."""
    name, broken = big(host, wild), []

    def breaks(request, _kind, _name):
        if request.command != "PATCH" or broken:
            return False
        broken.append(True)
        wild.uploads[request.path] += request.body(read)[:1_000_000]
        request.hang_up()
        return True
    wild.rules = [breaks]
    assert ": Pushed" in host.docker("push", name)
    first, second = sent(wild)
    assert second == first - 1_000_000
    host.forget(name, "big:1")
    host.docker("pull", name)


def test_what_the_registry_forgot_begins_anew(host, wild):
    name, broken = big(host, wild), []

    def breaks(request, _kind, path):
        if request.command == "PATCH" and not broken:
            broken.append(True)
            request.body(1_000_000)
            request.hang_up()
            return True
        if request.command == "GET" and path.startswith("uploads/"):
            request.answer(404)
            return True
        return False
    wild.rules = [breaks]
    host.docker("push", name)
    first, second = sent(wild)
    assert first == second


@pytest.mark.slow
def test_a_registry_that_takes_small_pieces(host, wild):
    """More than 32 MiB, and it refuses what is larger."""
    host.docker("load", "-i", make_layers(host.root, "big:1", [40_000_000]).partition(":")[2])
    host.docker("tag", "big:1", f"{wild.name}/x:1")

    def refuses(request, _kind, _name):
        if request.command != "PATCH" or int(request.headers["Content-Length"]) <= 32 << 20:
            return False
        request.body()
        request.answer(413)
        return True
    wild.rules = [refuses]
    host.docker("push", f"{wild.name}/x:1")
    assert sent(wild)[1] == 32 << 20 and sum(sent(wild)[1:]) == sent(wild)[0]


@pytest.mark.slow
def test_a_registry_that_refuses(host, wild):
    name = big(host, wild)
    for status, words in ((500, "returned HTTP status 500"), (403, "push access denied"), (429, "toomanyrequests")):
        wild.rules = [lambda request, kind, path, s=status: request.command == "POST" and (
            request.answer(s, Retry_After=0) or True)]
        got = host.run("push", name)
        assert got.returncode == 1 and words in got.stderr
    assert not wild.documents


@pytest.mark.slow
def test_many_layers_at_once(host):
    """More layers than a push has threads (16), each whole."""
    image = make_layers(host.root, "layers:1", [100_000 + i for i in range(18)])
    host.docker("load", "-i", image.partition(":")[2])
    name = f"{host.plain.name}/layers:1"
    host.docker("tag", "layers:1", name)
    host.docker("push", name)
    host.forget(name, "layers:1")
    host.docker("pull", name)
    made = host.docker("create", "--name", "layers", name)
    assert made
    host.docker("rm", "layers")


def most_at_once(wild, which):
    """A rule that lets such requests wait for one another, and how many came together."""
    together, lock = {"now": 0, "most": 0}, threading.Condition()

    def meet(request, kind, name):
        if not which(request, kind, name):
            return False
        with lock:
            together["now"] += 1
            together["most"] = max(together["most"], together["now"])
            lock.notify_all()
            # timing: expected to expire
            lock.wait_for(lambda: together["now"] > 2, timeout=0.5)  # a third would show within that time
        wild.serve(request, kind, name)
        with lock:
            together["now"] -= 1
        return True
    wild.rules = [meet]
    return together


@pytest.mark.slow
def test_no_more_at_once_than_is_set(host, wild):
    begun = time.time()
    host.configure(**{"max-concurrent-uploads": 2, "max-concurrent-downloads": 2})
    host.process.send_signal(signal.SIGHUP)
    wait_for("the settings", lambda: events(host, begun, event="reload"))
    wild.image("1", layers=[100_000 + i for i in range(6)])
    name = f"{wild.name}/x:1"
    together = most_at_once(wild, lambda request, kind, name: len(wild.blobs.get(name, b"")) > 50_000)
    host.docker("pull", name)
    assert together["most"] == 2
    wild.forget()
    wild.blobs = {}
    together = most_at_once(wild, lambda request, kind, name: request.command == "HEAD" and kind == "blobs")
    host.docker("push", name)
    assert together["most"] == 2


def archive_of(host, tool, store):
    """An image that the tool has made itself, pushed to the registry."""
    name = f"{host.plain.name}/{tool}:1"
    if tool == "podman":
        host.inside(tool, *store, "import", "--change", 'CMD ["/bin/sh", "-c", "echo it runs"]',
                    rootfs(host), name)
    else:
        made = host.inside(tool, *store, "from", "scratch").decode().strip()
        host.inside(tool, *store, "add", made, rootfs(host), "/")
        host.inside(tool, *store, "config", "--cmd", '["/bin/sh", "-c", "echo it runs"]', made)
        host.inside(tool, *store, "commit", "--rm", made, name)
    host.inside(tool, *store, "push", "--tls-verify=false", name)
    return name


def rootfs(host):
    folder, tar = host.root / "shell", host.root / "shell.tar"
    if not tar.exists():
        (folder / "bin").mkdir(parents=True)
        shutil.copy("/bin/busybox", folder / "bin" / "sh")
        subprocess.run(["tar", "-C", folder, "-cf", tar, "."], check=True)
    return tar


@pytest.mark.parametrize("tool", ["podman", "buildah"])
@pytest.mark.peers
def test_what_other_programs_made(host, tool):
    registrylib.needs(tool)
    name = archive_of(host, tool, storage(host, tool))
    assert host.docker("run", "--rm", name) == "it runs"


def storage(host, tool):
    return ["--root", host.root / tool / "root", "--runroot", host.root / tool / "run", "--storage-driver", "vfs"]


@pytest.mark.parametrize("tool", ["skopeo", "podman", "buildah"])
@pytest.mark.peers
def test_other_programs_take_it(host, tool):
    registrylib.needs(tool)
    name = f"{host.plain.name}/others:1"
    load(host, host.image, name)
    host.docker("push", name)
    if tool == "skopeo":
        host.inside("skopeo", "copy", "--insecure-policy", "--src-tls-verify=false", f"docker://{name}",
                    f"dir:{host.root / 'copied'}")
        return
    store = storage(host, tool)
    host.inside(tool, *store, "pull", "--tls-verify=false", name)
    assert name in host.inside(tool, *store, "images", "--format", "{{.Repository}}:{{.Tag}}" if tool == "podman"
                               else "{{.Name}}:{{.Tag}}").decode()
