"""
Garbage collection of task images, pulls on a full disk, and the report of disk pressure. The worker's data root is a
small file system, which the tests fill with files of their own.
"""

import contextlib
import io
import json
import os
import re
import shutil
import signal
import subprocess
import tarfile
import time
from pathlib import Path

import pytest
from fakeregistry import FakeRegistry, digest, layer_tar
from swarmimages import HUB, LONG_S, NUMBERS, PORT, REPOSITORY, Hub, Image, shoal
from swarmlib import BIN, Refused
from waiting import assert_stays, wait_for

MB = 1 << 20
DISK_MB, INODES = 120, 4000
QUIET_S = 1.5  # 15 measurements, and two pauses of the collector

pytestmark = pytest.mark.timers("disk-check=100ms")


class Worker:
    """The node w1, with its disk and a registry."""

    def __init__(self, swarm, registry):
        self.swarm, self.registry = swarm, registry
        self.id = swarm.node_id("w1")
        self.busybox = layer_tar("busybox", Path(shutil.which("busybox")).read_bytes())

    @property
    def disk(self):
        return Path(f"/proc/{self.swarm.daemon('w1')}/root{self.swarm.dir}/w1/data")

    def configure(self, node="w1", **settings):
        settings = {"image_gc_min_age": "0s", "image_gc_high_threshold": 85, **settings}
        text = json.dumps({key.replace("_", "-"): value for key, value in settings.items() if value is not None})
        (self.swarm.dir / node / "daemon.json").write_text(text)
        before = self.swarm.log(node).count("reloaded the settings")
        os.kill(self.swarm.daemon(node), signal.SIGHUP)
        wait_for("the reload", lambda: self.swarm.log(node).count("reloaded the settings") > before)

    def fill(self, percent):
        with open(self.disk / "filler", "ab") as filler:
            fs = os.statvfs(self.disk)
            more = int(fs.f_blocks * percent / 100 - fs.f_blocks + fs.f_bfree) * fs.f_frsize
            if more > 0:
                os.posix_fallocate(filler.fileno(), filler.tell(), more)
            else:
                filler.truncate(filler.tell() + more)

    def fill_inodes(self, percent):
        (self.disk / "inodes").mkdir()
        for i in range(os.statvfs(self.disk).f_ffree - INODES * (100 - percent) // 100):
            (self.disk / "inodes" / str(i)).touch()

    def unfill(self):
        (self.disk / "filler").unlink(missing_ok=True)
        shutil.rmtree(self.disk / "inodes", ignore_errors=True)

    def publish(self, mb=2, tar=None):
        """Puts a new image into the registry. It takes twice `mb` on disk."""
        tag = f"t{next(NUMBERS)}"
        self.registry.image(tag, layers=[self.busybox, tar or layer_tar("data", os.urandom(mb * MB))])
        return f"{REPOSITORY}:{tag}"

    def deploy(self, image, *flags, replicas=1):
        name = f"s{next(NUMBERS)}"
        shoal(self.swarm, "m1", "service", "create", "-d", "--no-resolve-image", "--name", name, "--restart-delay=50ms",
              f"--replicas={replicas}", "--stop-grace-period=0s", "--constraint=node.hostname==w1", *flags, image,
              "/busybox", "sleep", "100000")
        return name

    def remove_services(self, *names):
        for name in names:
            self.swarm.ask("m1", "DELETE", f"/services/{name}")
        wait_for("no containers", lambda: not self.swarm.containers("w1", everything=True), LONG_S)

    def use(self, *images):
        """Runs and removes a task of each image, in this order."""
        for image in images:
            service = self.deploy(image)
            self.swarm.wait_running("m1", service, 1, LONG_S)
            self.remove_services(service)
        return images

    def has(self, *images):
        tags = {tag for image in self.swarm.get("w1", "/images/json") for tag in image["RepoTags"]}
        return [image in tags for image in images]

    def wait_has(self, images, expected):
        wait_for(f"the images are {expected}", lambda: self.has(*images) == expected, show=lambda: self.has(*images))

    def assert_has(self, images, expected):
        self.wait_has(images, expected)
        assert_stays(f"the images are {expected}", lambda: self.has(*images) == expected, QUIET_S)

    def node(self):
        return self.swarm.get("m1", f"/nodes/{self.id}")

    def wait_pressure(self, pressure):
        wait_for(f"the pressure is {pressure}", lambda: self.node()["Description"].get("DiskPressure") == pressure)

    def docker(self, node, *args):
        done = subprocess.run(["docker", "-H", f"unix://{self.swarm.socket(node)}", *args], capture_output=True,
                              text=True, timeout=LONG_S, check=True)
        return done.stdout + done.stderr

    def errors(self, service):
        return [t["Status"]["Err"] for t in self.swarm.tasks("m1", service, False) if t["Status"].get("Err")]


@pytest.fixture(scope="module")
def shared_worker(make_shared_cluster):
    swarm = make_shared_cluster(1, 1, f"--insecure-registry={HUB}:{PORT}", f"--no-proxy={HUB}",
                                "--max-download-attempts=1")
    data = swarm.dir / "w1/data"
    swarm.tool("stop", "w1")
    swarm.inside("w1", "sh", "-euc", f"mv {data} {data}.old; mkdir {data}; "
                 f"mount -t tmpfs -o size={DISK_MB}m,nr_inodes={INODES} tmpfs {data}; cp -a {data}.old/. {data}")
    swarm.tool("start", "w1")
    with contextlib.ExitStack() as ends:
        yield Worker(swarm, FakeRegistry(Hub(swarm, ends), PORT))


@pytest.fixture
def w1(shared_worker):
    worker = shared_worker
    worker.configure()
    yield worker
    worker.unfill()
    worker.swarm.ask("w1", "POST", "/containers/prune")
    worker.remove_services(*(service["ID"] for service in worker.swarm.get("m1", "/services")))
    shoal(worker.swarm, "w1", "image", "prune", "-af")
    worker.registry.forget()


def test_the_least_recently_used_images_go_until_the_low_threshold(w1):
    a, b, c = images = w1.use(w1.publish(), w1.publish(), w1.publish())
    w1.use(a)
    since = time.time()
    w1.fill(85.5)  # an image takes 3.3%
    w1.assert_has(images, [True, False, False])
    events = [json.loads(line) for line in w1.docker(
        "w1", "events", f"--since={since}", f"--until={time.time()}", "-f", "type=image", "--format", "{{json .}}"
    ).splitlines()]
    assert [e["Actor"]["Attributes"]["gc"] for e in events if e["Action"] == "delete"] == ["disk-usage"] * 2
    assert [e["Actor"]["Attributes"]["name"] for e in events if e["Actor"]["Attributes"]["name"] in images] == [b, c]
    assert f"({b}), which was unused for" in w1.swarm.log("w1")


@pytest.mark.slow
def test_images_of_users_containers_and_services_stay(w1):
    pulled, tagged, contained, current, previous, mounted, plain = images = w1.use(*(w1.publish(1) for _ in range(7)))
    only_pulled, loaded = w1.publish(1), Image()
    w1.docker("w1", "pull", pulled)
    w1.docker("w1", "pull", only_pulled)
    w1.docker("w1", "tag", tagged, "mine:1")
    container = w1.docker("w1", "create", contained).strip()
    loaded.load(w1.swarm, "w1")
    w1.deploy(current, f"--mount=type=image,source={mounted},target=/m", replicas=0)
    shoal(w1.swarm, "m1", "service", "update", "-d", "--no-resolve-image", "--image", current,
          w1.deploy(previous, replicas=0))
    w1.fill(95)
    w1.assert_has([*images, only_pulled, loaded.name], [image != plain for image in images] + [True, True])
    w1.docker("w1", "rm", container)
    w1.wait_has([contained], [False])


@pytest.mark.slow
def test_a_copy_without_a_registry_goes_only_while_a_manager_has_the_original(w1):
    last, spare = Image(), Image()
    for image in (last, spare):
        image.load(w1.swarm, "m1")
    images = w1.use(last.name, spare.name)
    w1.docker("m1", "rmi", last.name)
    w1.fill(97)
    w1.assert_has(images, [True, False])


@pytest.mark.slow
def test_copies_beyond_one_request_are_collected(w1):
    """LIMIT_DISK_ORIGINALS: 40 copies without an original do not hide the next one."""
    image, names = Image(), [f"{REPOSITORY}:{next(NUMBERS)}" for _ in range(41)]
    image.tars = [w1.busybox]
    for image.name in names:
        image.config = json.dumps({"architecture": "amd64", "os": "linux", "author": image.name,
                                   "rootfs": {"type": "layers", "diff_ids": [digest(w1.busybox)]}}).encode()
        image.load(w1.swarm, "m1")
    w1.use(*names)
    w1.docker("m1", "rmi", *names[:-1])
    w1.fill(90)
    w1.wait_has(names, [True] * 40 + [False])


@pytest.mark.slow
def test_nothing_goes_without_a_manager(w1):
    images = w1.use(w1.publish())
    w1.swarm.tool("stop", "m1")
    try:
        w1.fill(95)
        wait_for("a warning", lambda: "cannot garbage-collect images: no manager" in w1.swarm.log("w1"))
        assert w1.has(*images) == [True]
    finally:
        w1.swarm.tool("start", "m1")
    w1.wait_has(images, [False])


@pytest.mark.slow
@pytest.mark.parametrize("settings", [{"image_gc": "off"}, {"image_gc_min_age": "1h"}, {"image_gc_high_threshold": 95}])
def test_settings_keep_an_image(w1, settings):
    w1.configure(**settings)
    images = w1.use(w1.publish())
    w1.fill(90)
    w1.assert_has(images, [True])
    w1.configure()
    w1.wait_has(images, [False])


@pytest.mark.slow
def test_the_maximum_age_applies_on_an_empty_disk_and_after_a_restart(w1):
    images = w1.use(w1.publish())
    w1.swarm.tool("stop", "w1")
    w1.swarm.tool("start", "w1")
    w1.configure(image_gc_max_age="1h")
    w1.assert_has(images, [True])
    w1.configure(image_gc_max_age="1s")
    w1.wait_has(images, [False])


@pytest.mark.slow
def test_inodes_count(w1):
    images = w1.use(w1.publish())
    w1.fill_inodes(90)
    w1.wait_has(images, [False])
    w1.wait_pressure("inodes")
    assert "of its inodes in use" in w1.docker("w1", "info")


@pytest.mark.slow
def test_a_node_reports_low_space_once(w1):
    w1.wait_pressure(None)
    w1.fill(90)
    w1.wait_pressure("space")
    node = w1.node()
    assert node["Status"]["State"] == "ready" and node["Status"]["Message"] == "low disk space"
    assert "WARNING: low disk space" in w1.docker("w1", "info")
    for table in (w1.docker("m1", "node", "ls"), shoal(w1.swarm, "m1", "node", "ls")):
        assert [line.endswith("(low disk space)") for line in table.splitlines()] == [False, False, True]
    assert "low disk space" in shoal(w1.swarm, "m1", "node", "inspect", "--pretty", "w1")
    assert len({n["Description"]["Engine"]["EngineVersion"] for n in w1.swarm.get("m1", "/nodes")}) == 1
    for percent in (82, 95):
        w1.fill(percent)
        assert_stays("the node is not written", lambda: w1.node()["Version"] == node["Version"], 1)
    w1.fill(70)
    w1.wait_pressure(None)
    assert "low disk space" not in w1.docker("w1", "info") + w1.docker("m1", "node", "ls")


def test_the_daemons_of_other_tests_accept_a_nearly_full_disk(w1):
    w1.configure(image_gc_high_threshold=None)
    w1.fill(90)
    assert "low disk space" not in w1.docker("w1", "info")


def many_files(n):
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as tar:
        for i in range(n):
            tar.addfile(tarfile.TarInfo(f"{next(NUMBERS)}-{i}"))
    return data.getvalue()


@pytest.mark.slow
@pytest.mark.parametrize("short_of", ["space", pytest.param("inodes", marks=pytest.mark.slow)])
def test_a_pull_without_room_collects_and_succeeds(w1, short_of):
    if short_of == "space":
        old, new = w1.publish(12), w1.publish(16)
    else:
        old, new = w1.publish(tar=many_files(INODES // 2)), w1.publish(tar=many_files(INODES // 2))
    w1.use(old)
    w1.fill(78)
    service = w1.deploy(new)
    w1.swarm.wait_running("m1", service, 1, LONG_S)
    assert w1.errors(service) == [] and w1.has(old) == [False]


@pytest.mark.slow
def test_an_image_that_does_not_fit_is_not_fetched_for_each_task(w1):
    image = w1.publish(20)
    w1.fill(75)
    service, rejected = w1.deploy(image), set()

    def refused_without_a_pull():
        rejected.update(t["ID"] for t in w1.swarm.tasks("m1", service, False)
                        if "it did not fit into" in t["Status"].get("Err", ""))
        return len(rejected) >= 5

    wait_for("tasks fail without a pull", refused_without_a_pull, LONG_S)
    assert all("no space left for the image" in error for error in w1.errors(service))
    w1.unfill()
    w1.swarm.wait_running("m1", service, 1, LONG_S)


@pytest.mark.slow
def test_removals_do_not_reject_a_starting_task(w1):
    for _ in range(5):
        image = w1.publish(1)
        service = w1.deploy(image)

        def runs():
            for listed in w1.swarm.get("w1", "/images/json"):
                with contextlib.suppress(Refused):
                    w1.swarm.ask("w1", "DELETE", f"/images/{listed['Id']}")
            return w1.swarm.tasks("m1", service)

        wait_for("the task runs", runs, LONG_S, every=0)
        assert w1.errors(service) == []


def test_reported_sizes_include_the_blobs(w1):
    shoal(w1.swarm, "w1", "image", "prune", "-af")
    image = w1.publish(4)
    w1.docker("w1", "pull", image)
    listed, = w1.swarm.ask("w1", "GET", "/images/json?manifests=1")
    files = w1.swarm.get("w1", f"/images/{image}/json")["Size"]
    blobs = sum(blob.stat().st_size for blob in w1.disk.glob("layers/*/blob"))
    manifest, = listed["Manifests"]
    assert blobs > 4 * MB and listed["Size"] == files + blobs
    assert manifest["Size"]["Content"] == manifest["Descriptor"]["size"] + blobs
    assert w1.swarm.get("w1", "/system/df")["LayersSize"] == files + blobs
    pruned = w1.swarm.ask("w1", "POST", '/images/prune?filters={"dangling":["false"]}')
    assert pruned["SpaceReclaimed"] == files + blobs


@pytest.mark.parametrize("flag", ["image-gc=no", "image-gc-high-threshold=0", "image-gc-high-threshold=101",
                                  "image-gc-low-threshold=0", "image-gc-low-threshold=85", "image-gc-min-age=2",
                                  "image-gc-min-age=-1s", "image-gc-max-age=1m"])
def test_an_invalid_setting_is_refused_by_name(flag, monkeypatch):
    monkeypatch.delenv("SHOAL_TEST_DISK_FULL_OK")
    done = subprocess.run([BIN / "shoald", "--validate", "--config-file=/dev/null", f"--{flag}"], capture_output=True,
                          text=True, timeout=LONG_S, check=False)
    assert done.returncode == 1 and f"--{flag.partition('=')[0]} " in done.stderr


@pytest.mark.slow
def test_builds_go_once_no_version_of_a_service_or_stack_needs_them(w1, tmp_path):
    swarm, builds = w1.swarm, []
    web = {"build": ".", "stop_grace_period": "0s", "command": ["sleep", "100000"],
           "deploy": {"update_config": {"monitor": "10ms"}, "placement": {"constraints": ["node.hostname==w1"]}}}

    def deploy(**services):
        (tmp_path / "stack.json").write_text(json.dumps({"services": services}))
        shoal(swarm, "m1", "stack", "deploy", "--build", "--prune", "--detach=false", "--resolve-image=never", "-c",
              tmp_path / "stack.json", "shop")

    def remaining(node):
        ids = {image["Id"] for image in swarm.get(node, "/images/json")}
        return [number for number, build in enumerate(builds, 1) if build in ids]

    def assert_remaining(node, expected):
        wait_for(f"{node} has {expected}", lambda: remaining(node) == expected, show=lambda: remaining(node))
        assert_stays(f"{node} has {expected}", lambda: remaining(node) == expected, QUIET_S)

    (tmp_path / "busybox").write_bytes(Path(shutil.which("busybox")).read_bytes())
    for number in range(1, 14):
        (tmp_path / "Dockerfile").write_text(f"FROM scratch\nCOPY --chmod=755 busybox /bin/sleep\nLABEL n={number}")
        deploy(web=web)
        builds.append(swarm.get("m1", "/images/shop_web/json")["Id"])
    shoal(swarm, "m1", "tag", builds[0], "mine:1")
    try:
        w1.configure("m1", image_gc_high_threshold=None, image_gc_max_age="1ms")
        assert_remaining("m1", [1, *range(3, 14)])  # the stack's oldest version also names its predecessor's build

        deploy(other={"image": "mine:1", "deploy": {"replicas": 0}})  # only the stack's history is left
        assert_remaining("m1", [1, *range(4, 14)])
        shoal(swarm, "m1", "image", "prune", "-f")
        shoal(swarm, "m1", "stack", "rollback", "--to", "5", "shop")
        assert [task["ImageID"] for task in swarm.tasks("m1", "shop_web")] == [builds[4]]

        shoal(swarm, "m1", "stack", "rm", "shop")
        assert_remaining("m1", [1, 13])
        assert 7 in remaining("w1")
        w1.fill(97)
        wait_for("the copies without a name or an original are gone",
                 lambda: not [i for i in swarm.get("w1", "/images/json") if i["Id"] in builds and not i["RepoTags"]])
    finally:
        w1.configure("m1", image_gc_high_threshold=None)


@pytest.mark.slow
def test_the_log_archive_goes_before_any_image(w1):
    image, archive = w1.publish(1), w1.disk / "log-archive"
    shoal(w1.swarm, "m1", "service", "create", "-d", "--no-resolve-image", "--name=verbose", "--restart-condition=none",
          "--constraint=node.hostname==w1", image, "/busybox", "seq", "150000")  # 9% of the disk
    wait_for("its end", lambda: [t["Status"]["State"] for t in w1.swarm.tasks("m1", "verbose", False)] == ["complete"])
    w1.remove_services("verbose")
    assert len(list(archive.iterdir())) == 1
    w1.fill(85.5)
    wait_for("the archive is dropped", lambda: not archive.exists())
    w1.assert_has([image], [True])


@pytest.mark.slow
def test_a_log_is_rotated_by_default_and_otherwise_named_when_it_fills_the_disk(w1):
    swarm, image = w1.swarm, w1.publish(0)

    def chatty(name, *flags):
        script = "/busybox yes $(/busybox seq -s, 250) | /busybox head -c 130m; >/done; /busybox sleep 9999"
        shoal(swarm, "m1", "service", "create", "-q", "--no-resolve-image", "--name", name, "--stop-grace-period=0s",
              "--update-monitor=10ms", "--constraint=node.hostname==w1", *flags, image, "/busybox", "sh", "-c", script)
        return swarm.tasks("m1", name)[0]["Status"]["ContainerStatus"]["ContainerID"]

    def critical():
        return [p for p in swarm.get("m1", "/problems")["Problems"]
                if (p["Code"], p["Severity"]) == ("disk-pressure", "critical") and "unlimited.1." in p["Message"]]

    directory = w1.disk / "containers" / chatty("rotated")
    wait_for("the output has ended", (directory / "upper/done").exists, LONG_S)
    assert 40 * MB <= sum(log.stat().st_size for log in directory.glob("*-json.log*")) < 51 * MB
    assert re.search(r"^Container Logs +1 +1 +[45]\d(\.\d+)?MB +0B", shoal(swarm, "w1", "system", "df"), re.M)

    container = chatty("unlimited", "--log-opt=max-size=-1", "--log-driver=json-file")
    problem, = wait_for("the disk is full", critical, LONG_S, show=lambda: swarm.get("m1", "/problems"))
    assert problem["Title"] == "The disk of w1 is full" and "shoal rm --force" in problem["Advice"]
    verbose = shoal(swarm, "w1", "system", "df", "-v")
    assert re.search(r"LOG SIZE +NAMES\n.*MB +unlimited.1.\w+\n.*MB +rotated.1.", verbose)
    assert "Logs" not in shoal(swarm, "w1", "system", "df", "--format", "{{.Type}}")

    starved = w1.deploy(image, "--restart-condition=none")
    wait_for("its task has failed", lambda: w1.errors(starved), LONG_S)
    assert [task["Status"]["Reason"] for task in swarm.tasks("m1", starved, False)] == ["disk-full"]
    shoal(swarm, "w1", "rm", "--force", container)
    assert os.statvfs(w1.disk).f_bavail > 0
