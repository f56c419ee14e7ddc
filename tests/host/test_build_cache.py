"""
The build cache through real clients: hits and misses, its size, pruning, and what removals, crashes and a full disk
leave of it.
"""

import contextlib
import hashlib
import json
import os
import random
import shutil
import signal
import subprocess
import time
import urllib.parse
import uuid

import apilib
import buildlib
import imagelib
import needs
import powerloss
import pytest
from disklib import kill_everything, own_daemon
from enginelib import IMAGE, SHOALD, kill
from waiting import chosen_seed, let_pass, wait_for

pytestmark = needs.ENGINE

KILLS = int(os.environ.get("SHOAL_KILLS", 12))
MB = 1 << 20
# Waits until the test creates the file "go" in a cache mount. See gate().
GATE = "RUN --mount=type=cache,id={0},target=/gate touch /gate/{0}; until [ -e /gate/go ]; do sleep 0.02; done"


def unique():
    return "u" + uuid.uuid4().hex[:10]


def project(directory, *lines, base=IMAGE, **files):
    return buildlib.write_tree(directory, {"Dockerfile": "\n".join([f"FROM {base}", *lines]), **files})


def build(daemon, context, *flags, **options):
    return buildlib.build(daemon, context, "--network", "none", *flags, **options)


def start(daemon, context, *flags):
    return buildlib.start(daemon, "shoal", "build", "--network", "none", *flags, context)


def finish(process):
    output = process.communicate(timeout=buildlib.TIMEOUT_S)[0].decode()
    assert process.returncode == 0, output
    return output


def gate(daemon, name):
    """Waits until a build has reached GATE, and returns the file that lets it continue."""
    found = wait_for("the step runs", lambda: list(daemon.root.glob(f"data/build-cache/dirs/*/{name}")))
    return found[0].with_name("go")


def entries(daemon, version="1.51"):
    return apilib.get(daemon, f"/v{version}/system/df?type=build-cache")["BuildCache"]


def wait_idle(daemon):
    wait_for("no build uses the cache", lambda: not any(entry["InUse"] for entry in entries(daemon)))


def prune(daemon, query="", **filters):
    text = urllib.parse.quote(json.dumps({key: [value] for key, value in filters.items()}))
    return apilib.call(daemon, "POST", f"/build/prune?{query}&filters={text}")


def names_in(daemon, directory):
    return sorted(os.listdir(daemon.root / "data" / directory))


def assert_only_the_base_is_left(daemon):
    """Removes all other images and the cache, and checks that this leaves no files."""
    wait_idle(daemon)
    others = set(daemon.docker("images", "-q", "--no-trunc").split()) - {imagelib.image_id(daemon, IMAGE)}
    if others:
        daemon.docker("rmi", "-f", *others)
    prune(daemon, "all=1")
    assert entries(daemon) == []
    assert names_in(daemon, "layers") == ["0", "1"]
    assert names_in(daemon, "ingest") == names_in(daemon, "build-cache/dirs") == []
    wait_for("the trash is empty", lambda: not names_in(daemon, "trash"))
    assert "has no record" not in daemon.log.read_text()


def assert_intact(daemon, image):
    """Checks that the image's files still give the tars that its configuration names."""
    members = imagelib.files(imagelib.saved(daemon, image))
    layers = json.loads(members["manifest.json"])[0]["Layers"]
    assert ([f"sha256:{hashlib.sha256(members[name]).hexdigest()}" for name in layers] ==
            buildlib.inspect(daemon, image)["RootFS"]["Layers"])


@pytest.fixture
def host(tmp_path):
    """A daemon of the test's own."""
    with own_daemon(tmp_path) as daemon:
        yield daemon


@contextlib.contextmanager
def host_on_disk(root, megabytes):
    with contextlib.closing(powerloss.Disk(root / "data", root / "disk.img", megabytes=megabytes)) as disk, \
            own_daemon(root) as daemon:
        daemon.disk = disk
        yield daemon


# ---- Hits and misses ----

@pytest.mark.parametrize("client", buildlib.CLIENTS)
def test_a_change_invalidates_only_the_later_steps(daemon, tmp_path, client):
    name, steps = unique(), [f"RUN echo {unique()} >/first", "COPY file /file", "RUN cat /file /first >/both"]
    project(tmp_path, *steps, file="1", other="1")

    def cached(*flags):
        return buildlib.cached_steps(build(daemon, tmp_path, "-t", name, *flags, client=client)) & set(steps)

    assert cached() == set()
    first = imagelib.image_id(daemon, name)
    buildlib.write_tree(tmp_path, {"file": "1", "other": "2"})
    assert cached() == set(steps)
    assert imagelib.image_id(daemon, name) == first
    buildlib.write_tree(tmp_path, {"file": "2"})
    assert cached() == {steps[0]}
    assert buildlib.output_of(daemon, name, "cat", "/both").startswith("2u")
    assert cached("--no-cache") == set()


@pytest.mark.slow
def test_a_saved_image_loads_with_the_same_files(daemon, tmp_path):
    name = unique()
    project(tmp_path, f"RUN mkdir -p /d/sub /e && echo {name} >/d/a && touch /d/sub/b /e/c /gone",
            "RUN rm -r /gone /e && mkdir /e && mv /d /moved && ln /moved/a /e/link && chmod 4755 /e/link && "
            "ln -s nowhere /symlink && chown -h 7:8 /symlink && mkfifo /fifo",
            "COPY --link file /moved/sub/file", file="linked")
    build(daemon, tmp_path, "-t", name)

    def files():
        return {path: (m.get_info(), m.pax_headers) for path, m in buildlib.image_files(daemon, name).items()
                if path.split("/")[0] in ("d", "e", "gone", "moved", "symlink", "fifo")}

    before, image, archive = files(), imagelib.image_id(daemon, name), imagelib.saved(daemon, name)
    assert sorted(before) == ["e", "e/link", "fifo", "moved", "moved/a", "moved/sub", "moved/sub/b", "moved/sub/file",
                              "symlink"]
    assert_only_the_base_is_left(daemon)
    list(daemon.client().api.load_image(archive))
    assert (imagelib.image_id(daemon, name), files()) == (image, before)


def test_concurrent_builds(daemon, tmp_path):
    common, mount = unique(), f"--mount=type=cache,id={unique()},target=/c,sharing=locked"
    builds = [start(daemon, project(tmp_path / str(i), f"RUN echo {common} >/common",
                                    f"RUN {mount} mkdir /c/busy && echo {i} >>/c/log && cp /c/log / && rmdir /c/busy"),
                    "-t", f"{common}:{i}") for i in range(4)]
    for process in builds:
        finish(process)
    logs = [buildlib.output_of(daemon, f"{common}:{i}", "cat", "/log").split() for i in range(4)]
    assert sorted(map(len, logs)) == [1, 2, 3, 4]


@pytest.mark.slow
def test_too_many_layers(daemon, tmp_path):
    steps = [f"COPY file /{i}" for i in range(125)]
    assert "at most 125 layers" in build(daemon, project(tmp_path, *steps, file=unique()), fails=True)
    build(daemon, project(tmp_path, *steps[:123], "RUN cp /0 /last"), "-t", "deep")
    assert buildlib.output_of(daemon, "deep", "cat", "/last") == (tmp_path / "file").read_text()


# ---- Disk usage and pruning ----

def test_disk_usage_and_pruning(daemon, tmp_path):
    name = unique()
    project(tmp_path, f"RUN head -c {MB} /dev/urandom >/big", "RUN --mount=type=cache,target=/c echo 1234 >/c/file",
            f"FROM {IMAGE}", "COPY --from=0 /etc/passwd /copy")
    build(daemon, tmp_path)
    assert_only_the_base_is_left(daemon)
    base_size = apilib.get(daemon, "/system/df")["LayersSize"]
    build(daemon, tmp_path, "-t", name)
    wait_idle(daemon)
    listed = entries(daemon)
    big = next(entry for entry in listed if "urandom" in entry["Description"])
    assert (big["Type"], big["Size"], big["Shared"], len(big["Parents"])) == ("regular", MB, False, 1)
    assert [entry["Size"] for entry in listed if entry["Type"] == "exec.cachemount"] == [5]
    assert next(entry for entry in entries(daemon, "1.41") if entry["ID"] == big["ID"])["Parent"] == big["Parents"][0]
    total, private = sum(e["Size"] for e in listed), sum(e["Size"] for e in listed if not e["Shared"])
    assert apilib.get(daemon, "/v1.39/system/df")["BuilderSize"] == total
    assert apilib.get(daemon, "/v1.52/system/df")["BuildCacheUsage"] == {
        "TotalCount": len(listed), "ActiveCount": 0, "TotalSize": total, "Reclaimable": private}
    assert apilib.get(daemon, "/system/df")["LayersSize"] - base_size < MB

    nothing = {"CachesDeleted": None, "SpaceReclaimed": 0}
    for query in (f"keep-storage={private}", f"reserved-space={private}", f"max-used-space={private}",
                  "min-free-space=1"):
        assert prune(daemon, query) == nothing
    assert prune(daemon, until="1h") == prune(daemon, label="a") == prune(daemon, description='",') == nothing
    assert prune(daemon, type="exec.cachemount")["SpaceReclaimed"] == 5
    assert prune(daemon, id=big["ID"][:10]) == {"CachesDeleted": [big["ID"]], "SpaceReclaimed": MB}
    buildlib.command(daemon, "classic", "builder", "prune", "-f")
    assert {entry["Shared"] for entry in entries(daemon)} == {True}
    assert buildlib.output_of(daemon, name, "ls", "/copy") == "/copy"


@pytest.mark.parametrize("query", ["keep-storage=x", 'filters={"size":["1"]}', 'filters={"until":["soon"]}',
                                   'filters={"until":["1h"],"unused-for":["1h"]}', 'filters={"type":["a","b"]}'])
def test_an_invalid_prune_is_refused(daemon, query):
    assert apilib.request(daemon, "POST", "/build/prune?" + urllib.parse.quote(query, "=")).status == 400


def test_removals_do_not_disturb_a_running_build(daemon, tmp_path):
    base, name = unique(), unique()
    build(daemon, project(tmp_path / "base", f"RUN echo {base} >/base"), "-t", base)
    steps = ["RUN cp /base /before", GATE.format(name), "COPY file /", "RUN cat /before /base /file >/after"]
    process = start(daemon, project(tmp_path / "top", *steps, base=base, file="file"), "-t", name)
    go = gate(daemon, name)
    daemon.docker("rmi", base)
    prune(daemon, "all=1")
    daemon.docker("system", "prune", "-f")
    assert {entry["InUse"] for entry in entries(daemon)} == {True}
    go.touch()
    finish(process)
    assert buildlib.output_of(daemon, name, "cat", "/after").split() == [base, base, "file"]
    assert_intact(daemon, name)
    assert_only_the_base_is_left(daemon)


@pytest.mark.slow
def test_the_cache_outlives_the_image_and_the_daemon(host, tmp_path):
    assert entries(host) == [] and prune(host)["CachesDeleted"] is None
    assert "build-cache" not in names_in(host, ".")
    steps = ["COPY file /", "RUN head -c 99 /dev/urandom >/random"]
    context = project(tmp_path / "context", *steps, file="1")
    build(host, context, "-t", "result")
    image = imagelib.image_id(host, "result")
    host.docker("rmi", "result")
    host.stop()
    host.start()
    assert "source.local" in {entry["Type"] for entry in entries(host)}
    assert buildlib.cached_steps(build(host, context, "-t", "result")) >= set(steps)
    assert imagelib.image_id(host, "result") == image
    assert_only_the_base_is_left(host)


@pytest.mark.slow
def test_the_least_recently_used_steps_are_evicted(host, tmp_path):
    def is_cached(name):
        step = f"RUN head -c {MB} /dev/urandom >/{name}"
        return step in buildlib.cached_steps(build(host, project(tmp_path / "context", step), "-o", "type=cacheonly"))

    def kept():
        return sorted(entry["Description"][-1] for entry in entries(host) if entry["Size"] == MB)

    assert [is_cached(name) for name in "abca"] == [False, False, False, True]
    (tmp_path / "daemon.json").write_text('{"builder": {"gc": {"enabled": true, "defaultKeepStorage": "3.5MB"}}}')
    host.process.send_signal(signal.SIGHUP)
    wait_for("the daemon reloads", lambda: "reloaded" in host.log.read_text())
    assert not is_cached("d")
    wait_for("b is evicted", lambda: kept() == ["a", "c", "d"], show=lambda: entries(host))
    assert "ignoring" not in host.log.read_text()


@pytest.mark.parametrize("settings, status, message", [
    ({"build-cache-max": "unlimited"}, 0, None),
    ({"builder": {"gc": {"enabled": False}}}, 0, None),
    ({"builder": {"gc": {"defaultMaxUsedSpace": "2GB", "defaultReservedSpace": "1GB"}}}, 0, None),
    ({"builder": {"gc": {"policy": [{"all": True}]}}}, 0, "ignoring the setting builder"),
    ({"builder": {"entitlements": {"network-host": True, "security-insecure": True}}}, 0, None),
    ({"builder": {"entitlements": {"network-host": False, "security-insecure": True}}}, 0, None),
    ({"builder": {"Entitlements": {"security-insecure": False}}, "build-deny": ["network.host"]}, 0, None),
    ({"build-deny": ["network-host"]}, 1, 'not "network-host"'),
    ({"builder": {"gc": {"defaultKeepStorage": "much"}}}, 1, 'not "much"')])
def test_the_settings_are_validated(tmp_path, settings, status, message):
    (tmp_path / "daemon.json").write_text(json.dumps(settings))
    result = subprocess.run([SHOALD, "--validate", "--config-file", tmp_path / "daemon.json"], capture_output=True,
                            text=True, timeout=60, check=False)
    assert (result.returncode != 0) == bool(status)
    assert message in result.stderr.replace("\\", "") if message else "ignoring" not in result.stderr


# ---- Faults ----

def checked_project(directory):
    """Each step verifies the files of the earlier ones, so an incomplete layer or context fails the build."""
    data = os.urandom(200_000)
    return project(directory, "COPY data sum /", "RUN sha256sum -c sum && cp data a && sed -i s/data/a/ sum",
                   "RUN --mount=type=cache,target=/c sha256sum -c sum && cp a /c && cp a b && sed -i 's/a$/b/' sum",
                   f"FROM {IMAGE}", "COPY --from=0 /b /sum /", "RUN sha256sum -c sum && touch checked",
                   data=data, sum=f"{hashlib.sha256(data).hexdigest()}  data\n")


def crash_repeatedly(host, context, crash):
    """Calls `crash` at moments that are spread over a build, and checks the result and the cache each time."""
    chance, begun = random.Random(chosen_seed()), time.monotonic()
    build(host, checked_project(context))
    whole = time.monotonic() - begun
    for number in range(KILLS):
        name = f"crashed:{number}"
        with start(host, checked_project(context), "-t", name) as process:
            let_pass(whole * 1.2 * (number + chance.random()) / KILLS, "the moment of the crash")
            crash()
            process.communicate(timeout=60)
        host.start()
        if process.returncode == 0 or host.docker("images", "-q", name):
            assert_intact(host, name)
        build(host, context, "-t", name)
        assert_intact(host, name)
    assert_only_the_base_is_left(host)


@pytest.mark.slow
def test_a_kill_at_any_moment(host, tmp_path):
    crash_repeatedly(host, tmp_path / "context", lambda: kill(host))


def lose_power(host, keep_metadata):
    # A host without power sends no response, whatever a sync that overlaps the shutdown of the disk returns.
    host.process.send_signal(signal.SIGSTOP)
    host.disk.cut(keep_metadata)
    kill_everything(host)
    host.disk.power_on()


@pytest.mark.slow
@powerloss.LOSSES
def test_a_power_failure_at_any_moment(tmp_path, keep_metadata):
    with host_on_disk(tmp_path, 128) as host:
        crash_repeatedly(host, tmp_path / "context", lambda: lose_power(host, keep_metadata))


@pytest.mark.slow
@powerloss.LOSSES
def test_a_power_failure_during_a_step_and_after_a_build(tmp_path, keep_metadata):
    with host_on_disk(tmp_path, 128) as host:
        context, name = checked_project(tmp_path / "context"), unique()
        (context / "gated").write_text((context / "Dockerfile").read_text() + "\n" + GATE.format(name))
        with start(host, context, "-f", context / "gated") as process:
            gate(host, name)
            lose_power(host, keep_metadata)
            process.communicate(timeout=60)
        host.start()
        build(host, context, "-t", name)
        lose_power(host, keep_metadata)
        host.start()
        assert_intact(host, name)
        assert_only_the_base_is_left(host)


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("strace"), reason="needs strace")
def test_steps_do_not_sync(host, tmp_path):
    def syncs(context):
        trace = tmp_path / "trace"
        command = ["strace", "-f", "-y", "-o", trace, "-e", "trace=fsync,fdatasync,syncfs,sync", "-e", "signal=none",
                   "-p", str(host.process.pid)]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as strace:
            try:
                assert "attached" in strace.stderr.readline()
                build(host, context, "-t", "traced")
                wait_idle(host)
                prune(host, until="1h")  # waits for the cache's thread
            finally:
                strace.kill()  # On SIGTERM it can wait for ever for a thread that is in vfork().
                strace.communicate()
        return [line for line in trace.read_text().splitlines() if "sync" in line and "resumed" not in line]

    context = tmp_path / "context"
    build(host, project(context, "COPY file /", file="1"))
    project(context, *(f"COPY file /{i}" for i in range(20)))
    # A new daemon syncs this table two seconds after its start, and then removes the journal.
    wait_for("the routing mesh's table is stored",
             lambda: (host.root / "data/overlays/mesh").exists() and not (host.root / "exec/behind-mesh").exists())
    assert 0 < len(syncs(context)) < 10
    assert syncs(context) == []


@pytest.mark.slow
@pytest.mark.parametrize("mount", ["", "--mount=type=cache,target=/fill"], ids=["layer", "cache-mount"])
def test_a_step_that_fills_the_disk_leaves_nothing(tmp_path, mount):
    """A cache mount is evicted, because it exceeds LIMIT_BUILD_CACHE_PERCENT of the file system."""
    with host_on_disk(tmp_path, 96) as host:
        context = project(tmp_path / "context", "RUN echo kept >/kept")
        build(host, context, "-t", "small")
        free = shutil.disk_usage(tmp_path / "data").free
        project(context, "RUN echo kept >/kept", f"RUN {mount} mkdir -p /fill && cat /dev/zero >/fill/file")
        assert "no space left on device" in build(host, context, fails=True).lower()
        assert names_in(host, "ingest") == []
        wait_for("the space is free", lambda: shutil.disk_usage(tmp_path / "data").free > free - MB)
        project(context, "RUN echo kept >/kept", f"RUN head -c {20 * MB} /dev/zero >/fits")
        assert "RUN echo kept >/kept" in buildlib.cached_steps(build(host, context, "-t", "large"))
        assert_only_the_base_is_left(host)


@pytest.mark.slow
def test_a_prune_frees_a_full_disk(tmp_path):
    with host_on_disk(tmp_path, 96) as host:
        context = project(tmp_path / "context", f"RUN head -c {4 * MB} /dev/urandom >/big")
        build(host, context, "-o", "type=cacheonly")
        host.stop()
        host.start()
        subprocess.run(["dd", "if=/dev/zero", f"of={tmp_path}/data/filler", "bs=4k"], capture_output=True, timeout=60,
                       check=False)
        assert "space" in build(host, context, "--no-cache", fails=True)
        wait_idle(host)
        assert prune(host)["SpaceReclaimed"] >= 4 * MB
        assert names_in(host, "layers") == ["0", "1"]
