"""
What a build pulls and where its result goes: base images, the store, files, registries and remote caches.

skopeo and umoci read the results independently. A second daemon sees the same registry data.
"""

import base64
import gzip
import json
import platform
import subprocess
import tarfile
import threading
import time
import uuid

import buildlib
import fakeregistry
import pytest
import registrylib
from buildlib import build, cached_steps, inspect, output_of, write_tree
from enginelib import IMAGE
from registrylib import PASSWORD, USER, Host, Registry, events, htpasswd, make_image
from waiting import wait_for

pytestmark = registrylib.pytestmark + [pytest.mark.slow]

PLAIN, GUARDED = "127.0.0.1:5000", "127.0.0.1:5001"
NATIVE = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
BOTH = f"--platform=linux/s390x,linux/{NATIVE}"
PER_PLATFORM = {"Dockerfile": "FROM scratch\nARG TARGETARCH\nCOPY <<EOF /arch\n$TARGETARCH\nEOF\n"}
BUILDKIT_CLIENTS = [client for client in buildlib.CLIENTS if client != "classic"]
RANDOM = "cat /proc/sys/kernel/random/uuid"
OCI_MANIFEST = "application/vnd.oci.image.manifest.v1+json"
OCI_INDEX = "application/vnd.oci.image.index.v1+json"
EPOCH = 1700000000


@pytest.fixture(scope="module", name="host")
def first_host(tmp_path_factory):
    root = tmp_path_factory.mktemp("export")
    host = Host(root)
    try:
        host.plain = Registry(host, root / "plain", 5000)
        host.guarded = Registry(host, root / "guarded", 5001, auth=htpasswd(root))
        host.fake = fakeregistry.FakeRegistry(host, 5002)
        host.archive = make_image(root, IMAGE)
        host.docker("load", "-i", host.archive.partition(":")[2])
        (host.plain.root / "data").mkdir(exist_ok=True)
        yield host
        assert not host.leftovers()
    finally:
        host.close()


@pytest.fixture(scope="module", name="second")
def second_host(host, tmp_path_factory):
    root = tmp_path_factory.mktemp("second")
    second = Host(root)
    try:
        second.plain = Registry(second, root / "plain", 5000)
        (second.plain.root / "data").symlink_to(host.plain.root / "data")
        second.docker("load", "-i", host.archive.partition(":")[2])
        yield second
    finally:
        second.close()


@pytest.fixture(name="repo")
def unique_repository():
    return f"r{uuid.uuid4().hex[:8]}"


@pytest.fixture(name="context")
def small_context(tmp_path):
    return write_tree(tmp_path / "context", {"Dockerfile": f"FROM {IMAGE}\nCOPY data /\nCMD cat /data\n",
                                             "data": uuid.uuid4().hex})


def raw(host, name, *options):
    """Returns the manifest or index that a name in a registry refers to."""
    return json.loads(host.inside("skopeo", "inspect", "--raw", "--tls-verify=false", *options, f"docker://{name}"))


def unpack(host, source, directory, *options):
    """Has skopeo verify and copy an image, has umoci unpack it, and returns its root directory."""
    directory.mkdir()
    host.inside("skopeo", "--insecure-policy", *options, "copy", "--src-tls-verify=false", source,
                f"oci:{directory}/layout:x")
    subprocess.run(["umoci", "unpack", "--image", f"{directory}/layout:x", directory / "bundle"], check=True,
                   capture_output=True, timeout=60)
    return directory / "bundle/rootfs"


def layout_document(path, digest=None):
    with tarfile.open(path) as archive:
        return json.load(archive.extractfile("blobs/" + digest.replace(":", "/") if digest else "index.json"))


def log_in(host, client, logged_in=True):
    buildlib.client_environment(host, client)
    auths = {GUARDED: {"auth": base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()}} if logged_in else {}
    (host.root / f"config-{client}/config.json").write_text(json.dumps({"auths": auths}))


def prune(host):
    buildlib.command(host, "shoal", "builder", "prune", "-af")


# The store


@pytest.mark.parametrize("client", buildlib.CLIENTS)
def test_an_image_gets_its_names_and_events(host, context, tmp_path, repo, client):
    begun = time.time()
    output = build(host, context, "-t", repo, "-t", f"{repo}:2", "--iidfile", tmp_path / "id", client=client)
    image = inspect(host, repo)
    assert image["RepoTags"] == [f"{repo}:2", f"{repo}:latest"]
    assert (tmp_path / "id").read_text() == image["Id"]
    assert sorted(event["Actor"]["Attributes"]["name"] for event in events(host, begun, event="tag")) == \
        image["RepoTags"]
    assert output_of(host, repo) == (context / "data").read_text()
    if client != "classic":
        assert f"writing image {image['Id']}" in output and f"naming to docker.io/library/{repo}:2" in output
    build(host, context, "-t", repo, client=client)
    again = inspect(host, repo)
    assert again["Id"] == image["Id"] and again["Metadata"] != image["Metadata"]


def test_a_build_can_leave_only_its_cache(host, context):
    before = host.docker("images", "-aq")
    build(host, context, "-o", "type=cacheonly")
    assert host.docker("images", "-aq") == before
    assert cached_steps(build(host, context)) >= {"COPY data /"}


def test_an_unknown_attribute_is_refused_before_anything_runs(host, context):
    output = build(host, context, "-o", "type=image,colour=red", fails=True)
    assert 'the attribute "colour" is not supported' in output and "COPY" not in output


# Base images


@pytest.mark.parametrize("client", buildlib.CLIENTS)
def test_a_base_image_is_pulled_with_the_clients_credentials(host, tmp_path, repo, client):
    host.guarded.push(host.archive, repo, "--dest-creds", f"{USER}:{PASSWORD}")
    write_tree(tmp_path, {"Dockerfile": f"FROM {GUARDED}/{repo}\nRUN true\n"})
    log_in(host, client, False)
    assert "pull access denied" in build(host, tmp_path, client=client, fails=True)
    log_in(host, client)
    build(host, tmp_path, client=client)
    log_in(host, client, False)
    build(host, tmp_path, client=client, fails=client != "classic")


def test_a_pulled_base_image_is_used_while_its_registry_is_down(host, tmp_path, repo):
    def down(request, kind, name):
        request.answer(429, Retry_After=0)
        return True

    host.fake.image(repo, layers=(1003,))
    build(host, write_tree(tmp_path, {"Dockerfile": f"FROM {host.fake.name}/x:{repo}\n"}))
    host.fake.rules.append(down)
    try:
        assert "that an earlier build pulled" in build(host, tmp_path)
        build(host, tmp_path, "--pull", fails=True)
    finally:
        host.fake.forget()


def test_a_pulled_base_image_is_only_in_the_cache(host, tmp_path, repo):
    def base_files(*flags):
        build(host, tmp_path, "-o", tmp_path / "out", *flags)
        return (tmp_path / "out/file-0").stat().st_size

    prune(host)
    images, layers = host.docker("images", "-aq"), set((host.root / "data/layers").iterdir())
    host.fake.image(repo, layers=(1001,))
    write_tree(tmp_path, {"Dockerfile": f"FROM {host.fake.name}/x:{repo}\n"})
    assert base_files() == 1001
    assert host.docker("images", "-aq") == images
    host.fake.forget()
    assert base_files() == base_files("--pull") == 1001 and not host.fake.asked_for("manifests")
    host.fake.image(repo, layers=(1002,))
    assert base_files() == 1002
    prune(host)
    assert set((host.root / "data/layers").iterdir()) == layers


def test_a_pull_for_another_platform_leaves_the_local_tag_alone(host, tmp_path, repo):
    name = f"{host.fake.name}/x:{repo}"
    entries = [{**host.fake.image(layers=(size,), architecture=architecture),
                "platform": {"os": "linux", "architecture": architecture}}
               for architecture, size in ((NATIVE, 2001), ("s390x", 2002))]
    host.fake.document({"manifests": entries}, OCI_INDEX, repo)
    host.docker("pull", name)
    before = inspect(host, name)
    build(host, write_tree(tmp_path, {"Dockerfile": f"FROM {name}\n"}), BOTH, "-o", tmp_path / "out")
    assert [(tmp_path / f"out/linux_{architecture}/file-0").stat().st_size
            for architecture in (NATIVE, "s390x")] == [2001, 2002]
    assert inspect(host, name) == before
    assert "no matching manifest" in build(host, tmp_path, "--platform=linux/ppc64le", fails=True)
    host.docker("pull", "--platform=linux/s390x", name)
    build(host, tmp_path, "-t", repo)
    assert inspect(host, repo)["RootFS"] == before["RootFS"]


def test_a_local_image_of_another_platform_is_used_only_by_a_classic_build(host, tmp_path, repo):
    name = f"{PLAIN}/{repo}"
    build(host, write_tree(tmp_path, PER_PLATFORM), "--platform=linux/s390x", "-t", name)
    write_tree(tmp_path, {"Dockerfile": f"FROM {name}\n"})
    assert 'was pulled with platform "linux/s390x"' in build(host, tmp_path, client="classic")
    assert "not found" in build(host, tmp_path, f"--platform=linux/{NATIVE}", client="classic", fails=True)
    assert "the local image is for linux/s390x" in build(host, tmp_path, fails=True)


def test_a_base_image_can_be_named_by_its_id(host, tmp_path):
    write_tree(tmp_path, {"Dockerfile": f"FROM {inspect(host, IMAGE)['Id']}\nRUN true\n"})
    build(host, tmp_path, "--pull")
    write_tree(tmp_path, {"Dockerfile": f"FROM sha256:{'0' * 64}\n"})
    assert "No such image" in build(host, tmp_path, fails=True)


@pytest.mark.parametrize("direction", ["pull", "push"])
def test_a_transfer_ends_when_the_client_leaves(host, context, repo, direction):
    stalled, hung_up = threading.Event(), threading.Event()

    def stall(request, kind, name):
        if kind != "blobs" or not (name == blobs[0] or request.command == "PATCH"):
            return False
        stalled.set()
        while request.connection.recv(65536):
            pass
        hung_up.set()
        request.close_connection = True
        return True

    blobs = []
    host.fake.image(repo, layers=(3001,), change=lambda body: blobs.append(body["layers"][0]["digest"]))
    if direction == "pull":
        write_tree(context, {"Dockerfile": f"FROM {host.fake.name}/x:{repo}\n"})
    host.fake.rules.append(stall)
    try:
        with buildlib.start(host, "shoal", "build", "--push", "-t", f"{host.fake.name}/x:out", context) as client:
            try:
                wait_for("the transfer has begun", stalled.is_set)
            finally:
                client.kill()
        wait_for("the daemon hangs up", hung_up.is_set)
        wait_for("its files are gone", lambda: not host.leftovers())
    finally:
        host.fake.forget()


# Files


@pytest.mark.parametrize("client", BUILDKIT_CLIENTS)
def test_the_files_go_to_a_directory_or_a_tar(host, tmp_path, client):
    context = write_tree(tmp_path / "context", {"Dockerfile": f"""
FROM {IMAGE} AS made
RUN mkdir -p /out/a /out/b && seq 100000 >/out/a/big && ln /out/a/big /out/b/hard && ln -s a/big /out/soft \\
 && chmod 750 /out/a/big && chown 7:8 /out/a/big
FROM scratch
COPY --from=made /out /
"""})
    expected = "".join(f"{i + 1}\n" for i in range(100000))
    build(host, context, "-o", tmp_path / "out", "-o", f"type=tar,dest={tmp_path}/out.tar", client=client)
    assert (tmp_path / "out/soft").read_text() == (tmp_path / "out/b/hard").read_text() == expected
    assert (tmp_path / "out/a/big").stat().st_mode & 0o7777 == 0o750
    with tarfile.open(tmp_path / "out.tar") as archive:
        assert archive.getnames() == ["a", "a/big", "b", "b/hard", "soft"]
        big = archive.getmember("a/big")
        assert (big.mode, big.uid, big.gid) == (0o750, 7, 8) and archive.getmember("b/hard").linkname == "a/big"
        assert archive.extractfile(big).read().decode() == expected


def test_each_platform_gets_a_directory(host, tmp_path):
    context = write_tree(tmp_path / "context", PER_PLATFORM)
    build(host, context, BOTH, "-o", f"type=tar,dest={tmp_path}/out.tar")
    with tarfile.open(tmp_path / "out.tar") as archive:
        assert archive.getnames() == [f"linux_{NATIVE}", f"linux_{NATIVE}/arch", "linux_s390x", "linux_s390x/arch"]
    build(host, context, "--platform=linux/s390x", "-o", f"type=local,dest={tmp_path}/one,platform-split=true")
    assert (tmp_path / "one/linux_s390x/arch").read_text() == "s390x\n"
    merge = (BOTH, "-o", f"type=local,dest={tmp_path}/merged,platform-split=false")
    assert "have /arch" in build(host, context, *merge, fails=True)
    write_tree(context, {"Dockerfile": PER_PLATFORM["Dockerfile"].replace("/arch", "/bin/$TARGETARCH")})
    build(host, context, *merge)
    assert {path.name for path in (tmp_path / "merged/bin").iterdir()} == {NATIVE, "s390x"}


@pytest.mark.parametrize("client", BUILDKIT_CLIENTS)
def test_oci_and_docker_archives_are_read_by_other_programs(host, context, tmp_path, repo, client):
    build(host, context, "-t", f"{repo}:1", "--metadata-file", tmp_path / "meta", "-o",
          f"type=oci,dest={tmp_path}/oci.tar,annotation.a=b,annotation-manifest-descriptor.c=d", client=client)
    build(host, context, "-t", f"{repo}:1", "-o", f"type=docker,dest={tmp_path}/docker.tar", client=client)
    assert host.run("inspect", f"{repo}:1").returncode != 0
    entry, = layout_document(tmp_path / "oci.tar")["manifests"]
    assert entry["digest"] == json.loads((tmp_path / "meta").read_text())["containerimage.digest"]
    assert entry["annotations"]["c"] == "d" and entry["mediaType"] == OCI_MANIFEST
    assert layout_document(tmp_path / "oci.tar", entry["digest"])["annotations"] == {"a": "b"}
    for kind in ("oci", "docker"):
        root = unpack(host, f"{kind}-archive:{tmp_path}/{kind}.tar", tmp_path / kind)
        assert (root / "data").read_text() == (context / "data").read_text()
        assert f"Loaded image: {repo}:1" in host.docker("load", "-i", f"{tmp_path}/{kind}.tar")


@pytest.mark.parametrize("options, suffixes", [
    ("compression=zstd,compression-level=22", ["+gzip", "+zstd"]),
    ("compression=uncompressed,force-compression=true", ["", ""]),
    ("compression=zstd,force-compression=true", ["+zstd", "+zstd"]),
    ("compression-level=0", ["+gzip", "+gzip"])])
def test_layers_are_compressed_as_requested(host, context, tmp_path, repo, options, suffixes):
    host.fake.image(repo, layers=(4001,))
    write_tree(context, {"Dockerfile": f"FROM {host.fake.name}/x:{repo}\nCOPY data /\n"})
    build(host, context, "-o", f"type=oci,dest={tmp_path}/oci.tar,{options}")
    manifest = layout_document(tmp_path / "oci.tar", layout_document(tmp_path / "oci.tar")["manifests"][0]["digest"])
    assert [layer["mediaType"].partition(".tar")[2] for layer in manifest["layers"]] == suffixes
    host.inside("skopeo", "--insecure-policy", "copy", "--dest-decompress", f"oci-archive:{tmp_path}/oci.tar",
                f"dir:{tmp_path}/plain")
    diff_ids = layout_document(tmp_path / "oci.tar", manifest["config"]["digest"])["rootfs"]["diff_ids"]
    assert all((tmp_path / "plain" / diff_id.partition(":")[2]).exists() for diff_id in diff_ids)


def test_several_platforms_give_an_index_in_a_file(host, tmp_path):
    context = write_tree(tmp_path / "context", PER_PLATFORM)
    build(host, context, BOTH, "-o",
          f"type=oci,dest={tmp_path}/oci.tar,annotation-index.a=b,annotation-manifest-descriptor[linux/s390x].c=d")
    index = layout_document(tmp_path / "oci.tar", layout_document(tmp_path / "oci.tar")["manifests"][0]["digest"])
    assert index["annotations"] == {"a": "b"}
    assert [(entry["platform"]["architecture"], entry.get("annotations")) for entry in index["manifests"]] == \
        [("s390x", {"c": "d"}), (NATIVE, None)]
    root = unpack(host, f"oci-archive:{tmp_path}/oci.tar", tmp_path / "s390x", "--override-arch=s390x")
    assert (root / "arch").read_text() == "s390x\n"
    assert "manifest lists" in build(host, context, BOTH, "-o", f"type=docker,dest={tmp_path}/d.tar", fails=True)
    assert "single platform" in build(host, context, "-o", "type=image,annotation-index.a=b", fails=True)


# Registries


@pytest.mark.parametrize("client", BUILDKIT_CLIENTS)
def test_an_image_is_pushed_with_the_clients_credentials(host, context, tmp_path, repo, client):
    name, creds = f"{GUARDED}/{repo}:1", ("--creds", f"{USER}:{PASSWORD}")
    log_in(host, client, False)
    assert "push access denied" in build(host, context, "--push", "-t", name, client=client, fails=True)
    log_in(host, client)
    build(host, context, "--push", "-t", name, "--metadata-file", tmp_path / "meta", client=client)
    digest = host.guarded.digest(f"{repo}:1", *creds)
    assert json.loads((tmp_path / "meta").read_text())["containerimage.digest"] == digest
    assert inspect(host, name)["RepoDigests"] == [f"{GUARDED}/{repo}@{digest}"]
    assert raw(host, name, *creds)["mediaType"] == "application/vnd.docker.distribution.manifest.v2+json"


@pytest.mark.parametrize("client", BUILDKIT_CLIENTS)
def test_several_platforms_give_an_index_in_a_registry(host, tmp_path, repo, client):
    name = f"{PLAIN}/{repo}:1"
    build(host, write_tree(tmp_path / "context", PER_PLATFORM), BOTH, "--push", "-t", name, client=client)
    assert inspect(host, name)["Architecture"] == NATIVE
    for architecture in (NATIVE, "s390x"):
        root = unpack(host, f"docker://{name}", tmp_path / architecture, f"--override-arch={architecture}")
        assert (root / "arch").read_text() == f"{architecture}\n"


@pytest.mark.parametrize("client", BUILDKIT_CLIENTS)
@pytest.mark.parametrize("last", ["FROM --platform=$BUILDPLATFORM scratch", "FROM pinned"])
def test_a_result_belongs_to_the_requested_platform_whatever_from_says(host, tmp_path, repo, client, last):
    name, context = f"{PLAIN}/{repo}:1", write_tree(tmp_path / "context", {"Dockerfile": PER_PLATFORM[
        "Dockerfile"].replace("FROM scratch", f"FROM --platform=linux/ppc64le scratch AS pinned\n{last}")})
    for output in (f"type=local,dest={tmp_path}/local", f"type=tar,dest={tmp_path}/out.tar", "type=registry",
                   f"type=oci,dest={tmp_path}/oci.tar,annotation-manifest-descriptor[linux/s390x].c=d"):
        build(host, context, BOTH, "-t", name, "-o", output, client=client)
    build(host, context, "--platform=linux/s390x", "-o", f"type=local,dest={tmp_path}/one,platform-split=true",
          client=client)
    assert (tmp_path / "one/linux_s390x/arch").read_text() == "s390x\n"
    with tarfile.open(tmp_path / "out.tar") as archive:
        archive.extractall(tmp_path / "tar")
    for arch in (NATIVE, "s390x"):
        roots = [tmp_path / f"local/linux_{arch}", tmp_path / f"tar/linux_{arch}",
                 unpack(host, f"docker://{name}", tmp_path / f"pushed-{arch}", f"--override-arch={arch}"),
                 unpack(host, f"oci-archive:{tmp_path}/oci.tar", tmp_path / f"oci-{arch}", f"--override-arch={arch}")]
        assert [(root / "arch").read_text() for root in roots] == [f"{arch}\n"] * 4
    index = layout_document(tmp_path / "oci.tar", layout_document(tmp_path / "oci.tar")["manifests"][0]["digest"])
    assert [entry["platform"]["architecture"] for entry in index["manifests"]
            if "c" in entry.get("annotations", {})] == ["s390x"]
    assert inspect(host, name)["Architecture"] == NATIVE


@pytest.mark.peers
def test_a_bake_target_gets_its_platform_of_a_target_with_a_pinned_from(host, tmp_path):
    platforms = BOTH.partition("=")[2].split(",")
    targets = {"first": {"dockerfile": "first", "platforms": platforms},
               "default": {"contexts": {"first": "target:first"}, "platforms": platforms, "output": ["out"]}}
    write_tree(tmp_path, {"first": PER_PLATFORM["Dockerfile"].replace("FROM", "FROM --platform=$BUILDPLATFORM"),
                          "Dockerfile": "FROM first", "docker-bake.json": json.dumps({"target": targets})})
    buildlib.command(host, "buildx", "buildx", "bake", cwd=tmp_path)
    for arch in (NATIVE, "s390x"):
        assert (tmp_path / f"out/linux_{arch}/arch").read_text() == f"{arch}\n"


def test_a_later_push_sends_the_whole_index(host, tmp_path, repo):
    name = f"{PLAIN}/{repo}"
    build(host, write_tree(tmp_path, PER_PLATFORM), BOTH, "-o", f"type=image,name={repo},annotation-index.a=b")
    prune(host)
    host.docker("tag", repo, f"{name}:index")
    host.docker("tag", inspect(host, repo)["Id"], f"{name}:single")
    host.docker("rmi", repo)
    host.docker("push", "--all-tags", name)
    index = raw(host, f"{name}:index")
    assert len(index["manifests"]) == 2 and index["annotations"] == {"a": "b"}
    assert "layers" in raw(host, f"{name}:single")
    assert "Image is up to date" in host.docker("pull", f"{name}:index")


def test_a_later_push_describes_an_uncompressed_layer_as_such(host, tmp_path, repo):
    name = f"{host.fake.name}/x:{repo}"
    write_tree(tmp_path, {"Dockerfile": "FROM scratch\nCOPY data /a\nCOPY data /b\n", "data": repo})
    build(host, tmp_path, "-t", name)
    build(host, tmp_path, "-o", f"type=registry,name={name}-plain,compression=uncompressed")
    del host.fake.blobs[inspect(host, name)["RootFS"]["Layers"][1]]
    host.docker("push", name)
    layers = json.loads(host.fake.documents[repo][1])["layers"]
    assert [layer["mediaType"].partition(".tar")[2] for layer in layers] == ["", ".gzip"]


def test_an_image_is_pushed_by_digest_and_its_base_is_mounted(host, context, tmp_path, repo):
    host.plain.push(registrylib.make_layers(tmp_path, "base:1", [5001]), f"{repo}-base")
    write_tree(context, {"Dockerfile": f"FROM {PLAIN}/{repo}-base\nCOPY data /\n"})
    before = host.docker("images", "-aq")
    build(host, context, "--metadata-file", tmp_path / "meta", "-o",
          f"type=registry,name={PLAIN}/{repo},push-by-digest=true,name-canonical=true,oci-mediatypes=true,"
          "store=false")
    digest = json.loads((tmp_path / "meta").read_text())["containerimage.digest"]
    assert raw(host, f"{PLAIN}/{repo}@{digest}")["mediaType"] == OCI_MANIFEST
    assert not list(host.plain.root.glob(f"data/**/{repo}/_manifests/tags/*"))
    assert f"from={repo}-base" in host.plain.log() and host.docker("images", "-aq") == before


# Remote caches


STAGED = {"tool": f"RUN {RANDOM} >/tool", "copy": "COPY --from=tools /tool /", "link": "COPY --link data /",
          "none": "RUN true", "last": f"RUN {RANDOM} >/last"}


def staged(tmp_path, **changes):
    """A context with two stages, whose RUN steps give other files whenever they run."""
    steps = {**STAGED, **changes}
    return write_tree(tmp_path, {"data": str(tmp_path), "Dockerfile": "\n".join([
        f"FROM {IMAGE} AS tools", f"ENV TEST={tmp_path.name}", steps["tool"], f"FROM {IMAGE}",
        *(steps[name] for name in ("copy", "link", "none", "last"))])})


@pytest.mark.parametrize("client", BUILDKIT_CLIENTS)
@pytest.mark.parametrize("kind", ["inline", pytest.param("min", marks=pytest.mark.slow), "max"])
def test_another_daemon_uses_the_cache(host, second, tmp_path, repo, kind, client):
    name, context = f"{PLAIN}/{repo}", staged(tmp_path)
    cache = name if kind == "inline" else f"{name}:cache"
    to = "type=inline" if kind == "inline" else f"type=registry,ref={cache},mode={kind}"
    flags = ("-t", name, "--cache-from", cache, "--cache-to", to)
    assert "not found" in build(host, context, "--push", *flags, client=client)
    image = inspect(host, name)["Id"]
    build(host, context, *flags, client=client)
    output = build(second, context, *flags, client=client)
    assert cached_steps(output) >= set(STAGED.values()) - {STAGED["tool"]}, output
    assert inspect(second, name)["Id"] == inspect(host, name)["Id"] == image
    assert output_of(second, name, "cat", "/tool", "/last") == output_of(host, name, "cat", "/tool", "/last")
    build(second, staged(tmp_path, copy="COPY --from=tools /tool /other"), "--cache-from", cache, "-t", repo)
    assert (output_of(second, repo, "cat", "/other") == output_of(host, name, "cat", "/tool")) == (kind == "max")


def test_each_platform_of_an_index_has_its_inline_cache(host, second, tmp_path, repo):
    name = f"{PLAIN}/{repo}"
    write_tree(tmp_path, {"Dockerfile": PER_PLATFORM["Dockerfile"].replace("/arch", f"/{repo}")})
    build(host, tmp_path, BOTH, "--push", "-t", name, "--cache-to=type=inline")
    second.docker("pull", name)  # only one platform
    assert build(second, tmp_path, BOTH, "--cache-from", name).count(" CACHED\n") == 2


def test_a_classic_build_uses_the_inline_cache_of_a_local_image(host, tmp_path, repo):
    staged(tmp_path, copy=f"RUN {RANDOM} >/first")  # a classic build runs all stages
    build(host, tmp_path, "-t", repo, "--build-arg", "BUILDKIT_INLINE_CACHE=1", client="classic")
    prune(host)
    output = build(host, tmp_path, "-t", f"{repo}:again", f"--cache-from={repo},{IMAGE}", client="classic")
    assert f"the cache {IMAGE} is skipped" in output
    assert inspect(host, f"{repo}:again")["RootFS"] == inspect(host, repo)["RootFS"]


def test_a_layer_that_a_local_cache_moves_is_unpacked_again(host, tmp_path, repo):
    """The cache's image has a link that redirects the layer's file. Another image has the layer without that link."""
    link = tarfile.TarInfo("etc")
    link.type, link.linkname = tarfile.SYMTYPE, "/"
    below, layer = link.tobuf() + bytes(1024), fakeregistry.layer_tar("etc/file", repo.encode())
    context = write_tree(tmp_path / "context", {"Dockerfile": "FROM scratch\nCOPY data /\n", "data": repo})
    build(host, context, "-o", "type=cacheonly", "--cache-to", f"type=registry,ref={host.fake.name}/x:{repo}")
    index = json.loads(host.fake.blobs[json.loads(host.fake.documents[repo][1])["config"]["digest"]])
    index["layers"] = [{"diff": fakeregistry.digest(layer), "blob": 1}]

    def add_cache(manifest):
        config = {**json.loads(host.fake.blobs[manifest["config"]["digest"]]), "shoal.cache.v1": index}
        manifest["config"] = host.fake.blob(json.dumps(config).encode(), fakeregistry.CONFIG)

    host.fake.image(f"{repo}-cache", layers=(below, layer), change=add_cache)
    host.fake.image(f"{repo}-base", layers=(layer,))
    host.docker("pull", f"{host.fake.name}/x:{repo}-cache")
    prune(host)
    assert "COPY data /" in cached_steps(build(host, context, "--cache-from", f"{host.fake.name}/x:{repo}-cache"))
    build(host, write_tree(context, {"Dockerfile": f"FROM {host.fake.name}/x:{repo}-base\n"}), "-o", tmp_path / "out")
    assert (tmp_path / "out/etc/file").read_text() == repo


def test_a_linked_layer_from_a_cache_is_unpacked_on_its_new_parent(host, tmp_path, repo):
    """The layer deletes a file, which has no effect where the cache puts it: on the empty state."""
    fake = host.fake
    below, layer = fakeregistry.layer_tar(repo, b""), fakeregistry.layer_tar(f".wh.{repo}", b"")
    fake.image(f"{repo}-base", layers=(below,))
    fake.image(f"{repo}-both", layers=(below, layer))
    context = write_tree(tmp_path / "context", {"Dockerfile": f"FROM {fake.name}/x:{repo}-base\nCOPY --link data /\n",
                                                "data": repo})
    build(host, context, "-o", "type=cacheonly", "--cache-to", f"type=registry,ref={fake.name}/x:{repo}")
    prune(host)
    manifest = json.loads(fake.documents[repo][1])
    index = json.loads(fake.blobs[manifest["config"]["digest"]])
    index["layers"] = [{"diff": fakeregistry.digest(layer), "blob": 0}]
    fake.document({"config": fake.blob(json.dumps(index).encode(), manifest["config"]["mediaType"]),
                   "layers": [fake.blob(gzip.compress(layer), fakeregistry.LAYER)]}, OCI_MANIFEST, repo)
    output = build(host, context, "--cache-from", f"{fake.name}/x:{repo}")
    assert "COPY --link data /" in cached_steps(output), output
    build(host, write_tree(context, {"Dockerfile": f"FROM {fake.name}/x:{repo}-both\n"}), "-o", tmp_path / "out")
    assert not list((tmp_path / "out").iterdir())


def test_a_failed_cache_export_fails_the_build_unless_that_is_ignored(host, context, repo):
    to = f"type=registry,ref={GUARDED}/{repo}"
    log_in(host, "shoal", False)
    assert "push access denied" in build(host, context, "--cache-to", to, fails=True)
    assert "push access denied" in build(host, context, "--cache-to", f"{to},ignore-error=true")
    log_in(host, "shoal")
    build(host, context, "--cache-to", to)
    prune(host)
    assert "COPY data /" in cached_steps(build(host, context, "--cache-from", to))
    log_in(host, "classic")
    assert "is not an image" in buildlib.command(host, "classic", "pull", f"{GUARDED}/{repo}", fails=True)


def test_a_cache_may_have_more_layers_than_an_image(host, tmp_path, repo):
    stages = "".join(f"FROM scratch AS s{s}\n" + "".join(f"COPY <<EOF /{i}\n{repo}{s}\nEOF\n" for i in range(65))
                     for s in range(2))
    write_tree(tmp_path, {"Dockerfile": f"{stages}COPY --from=s0 /0 /s0\n"})
    build(host, tmp_path, "-o", "type=cacheonly", "--cache-to", f"type=registry,ref={host.fake.name}/x:{repo},mode=max")
    assert len(json.loads(host.fake.documents[repo][1])["layers"]) == 131
    prune(host)
    output = build(host, tmp_path, "-o", "type=cacheonly", "--cache-from", f"{host.fake.name}/x:{repo}")
    assert output.count(" CACHED\n") >= 66


def test_caches_of_buildkit_are_skipped(host, context):
    fake, kind = host.fake, "application/vnd.buildkit.cacheconfig.v0"
    fake.document({"manifests": [fake.blob(b"{}", kind)]}, OCI_INDEX, "index")
    fake.document({"config": fake.blob(b"{}", kind), "layers": []}, OCI_MANIFEST, "manifest")
    config = fake.blob(b'{"moby.buildkit.cache.v0": "W10="}', "application/vnd.oci.image.config.v1+json")
    fake.document({"config": config, "layers": []}, OCI_MANIFEST, "inline")
    output = build(host, context, *(f"--cache-from={fake.name}/x:{tag}" for tag in ("index", "manifest", "inline")))
    assert all(f"x:{tag} is skipped: BuildKit wrote it" in output for tag in ("index", "manifest", "inline"))


@pytest.mark.parametrize("damage", ["missing blob", "other content", "circular index"])
def test_a_damaged_cache_is_a_miss(host, context, repo, damage):
    fake, flags = host.fake, ("-o", "type=cacheonly")
    build(host, context, *flags, "--cache-to", f"type=registry,ref={fake.name}/x:{repo}")
    prune(host)
    manifest = json.loads(fake.documents[repo][1])
    if damage == "missing blob":
        del fake.blobs[manifest["layers"][-1]["digest"]]
    elif damage == "other content":
        manifest["layers"][-1] = fake.blob(gzip.compress(bytes(1024)), manifest["layers"][-1]["mediaType"])
    else:
        index = json.loads(fake.blobs[manifest["config"]["digest"]])
        index["layers"][0]["parent"] = 2
        manifest["config"] = fake.blob(json.dumps(index).encode(), manifest["config"]["mediaType"])
    fake.document(manifest, OCI_MANIFEST, repo)
    output = build(host, context, "-t", repo, "--cache-from", f"{fake.name}/x:{repo}")
    assert "COPY data /" not in cached_steps(output)
    assert ("invalid cache" if damage == "circular index" else "cannot use the cache") in output
    assert output_of(host, repo) == (context / "data").read_text()


# Reproducible outputs


def test_two_daemons_give_the_same_bytes_with_an_epoch(host, second, tmp_path, repo):
    def outputs(daemon, directory):
        context = write_tree(directory / "context", {"src/a": repo, "Dockerfile": f"""
FROM {IMAGE}
WORKDIR /app/deep
COPY src /src
COPY --link src /linked/src
RUN mkdir made && cp /src/a made && ln -s made/a link && rm /src/a
ENV A=b
"""})
        build(daemon, context, f"--build-arg=SOURCE_DATE_EPOCH={EPOCH}", "--cache-to=type=inline",
              "-o", f"type=registry,name={PLAIN}/{repo}:{directory.name},rewrite-timestamp=true",
              *(f"--output=type={kind},dest={directory}/{kind}.tar" for kind in ("oci", "docker", "tar")))
        return [host.plain.digest(f"{repo}:{directory.name}"),
                *(fakeregistry.digest((directory / f"{kind}.tar").read_bytes()) for kind in ("oci", "docker", "tar"))]

    first = outputs(host, tmp_path / "first")
    finished = int(time.time())
    wait_for("a new second begins", lambda: int(time.time()) > finished)
    assert outputs(second, tmp_path / "second") == first
    with tarfile.open(tmp_path / "first/tar.tar") as archive:
        assert max(member.mtime for member in archive) == EPOCH
