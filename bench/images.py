"""
Images from a registry and from archives: the same ones for each engine, made of this machine's own
programs and libraries, as those compress like people's images. The registry is Debian's
docker-registry, in the namespace of the host that is measured.
"""

import contextlib
import functools
import hashlib
import http.client
import itertools
import json
import os
import shutil
import statistics
import subprocess
import tarfile
import tempfile
import time
from pathlib import Path

from engines import Api, wait_until
from measures import FIGURES, measure, since_ms

SOURCE, SINK = "127.0.0.1:5000", "127.0.0.1:5001"  # registries to pull from and to push to
# Layers, bytes of each, gzip's level
SHAPES = {"big": (8, 37_500_000, 6), "many": (40, 250_000, 6)}
SENT, TAKEN = 32 << 10, 1 << 20  # bytes at a time; docker's client sends such chunks
STORES = ("layers", "overlay2", "image")  # where the engines have layers, below their data roots
BRIEF = 20_000  # bytes of a layer, where only a look is wanted
PATIENCE_S = 600
SOURCES = ("/usr/lib", "/usr/bin", "/usr/share")

TIMES = ("pull_300mb", "pull_again", "pull_40_layers", "pull_limit", "load_300mb", "save_loaded",
         "save_pulled", "push_loaded", "push_pulled")
SIZES = ("disk_pulled", "disk_loaded", "pushed_loaded")
FIGURES.update({name: ("ms", statistics.median) for name in TIMES})
FIGURES.update({name: ("MB", statistics.median) for name in SIZES})


def source_files():
    for top in SOURCES:
        for folder, _, names in os.walk(top):
            for name in sorted(names):
                path = Path(folder, name)
                if path.is_file() and not path.is_symlink():
                    yield path


def put_blob(layout, path):
    """Moves a file to its place in the layout; its descriptor."""
    with open(path, "rb") as file:
        digest = hashlib.file_digest(file, "sha256").hexdigest()
    size = path.stat().st_size
    path.rename(layout / "blobs/sha256" / digest)
    return {"digest": "sha256:" + digest, "size": size}


def put_json(layout, value, kind):
    path = layout / "new"
    path.write_text(json.dumps(value), encoding="ascii")
    return {"mediaType": kind, **put_blob(layout, path)}


def make_layer(layout, files, size, level):
    """A layer of about so many bytes: the digest of its tar, and the blob's descriptor."""
    path, done = layout / "layer", 0
    with tarfile.open(path, "w") as tar:
        while done < size:
            file = next(files)
            if done + file.stat().st_size <= size * 1.01:
                tar.add(file, file.as_posix().lstrip("/"), recursive=False)
                done += file.stat().st_size
    with open(path, "rb") as file:
        diff = hashlib.file_digest(file, "sha256").hexdigest()
    subprocess.run(["gzip", "-n", f"-{level}", str(path)], check=True)
    return "sha256:" + diff, put_blob(layout, path.with_suffix(".gz"))


def make_layout(layout, layers, size, level):
    (layout / "blobs/sha256").mkdir(parents=True)
    (layout / "oci-layout").write_text('{"imageLayoutVersion": "1.0.0"}', encoding="ascii")
    files = itertools.cycle(source_files())
    made = [make_layer(layout, files, size, level) for _ in range(layers)]
    kind = "application/vnd.oci.image."
    config = put_json(
        layout,
        {
            "architecture": "amd64",
            "os": "linux",
            "config": {"Cmd": ["true"]},
            "rootfs": {"type": "layers", "diff_ids": [diff for diff, _ in made]},
        },
        kind + "config.v1+json",
    )
    manifest = put_json(
        layout,
        {
            "schemaVersion": 2,
            "mediaType": kind + "manifest.v1+json",
            "config": config,
            "layers": [{"mediaType": kind + "layer.v1.tar+gzip", **blob} for _, blob in made],
        },
        kind + "manifest.v1+json",
    )
    manifest["annotations"] = {"org.opencontainers.image.ref.name": "1"}
    (layout / "index.json").write_text(
        json.dumps({"schemaVersion": 2, "manifests": [manifest]}), encoding="ascii"
    )
    return [blob["digest"] for _, blob in made]


def skopeo_copy(source, to, enter=()):
    subprocess.run([*enter, "skopeo", "copy", "-q", "--insecure-policy", "--dest-tls-verify=false",
                    source, to], stdin=subprocess.DEVNULL, check=True)


@functools.lru_cache
class Image:
    """One of SHAPES, made once in a run; its folder goes with the process."""

    def __init__(self, name, brief):
        self.folder = tempfile.TemporaryDirectory(prefix="shoal-bench-images-", dir="/var/tmp")
        self.name, self.layout = f"{SOURCE}/{name}:1", f"oci:{self.folder.name}:1"
        layers, size, level = SHAPES[name]
        blobs = make_layout(Path(self.folder.name), layers, BRIEF if brief else size, level)
        self.urls = [f"http://{SOURCE}/v2/{name}/blobs/{blob}" for blob in blobs]

    @functools.cached_property
    def archive(self):
        path = f"{self.folder.name}/archive.tar"
        skopeo_copy(self.layout, f"docker-archive:{path}:{self.name}")
        return path


def network_of(target):
    return ["nsenter", f"--net={target.hosts.nodes[0].namespace('net')}"]


@contextlib.contextmanager
def registry(target, address, *held, enter=None):
    """One in the host's network, or where `enter` leads, with these images; gives the folder of what it has."""
    if not shutil.which("docker-registry"):
        raise RuntimeError("bench: needs Debian's docker-registry (deploy/deps --tests)")
    enter = enter or network_of(target)
    with tempfile.TemporaryDirectory(prefix="shoal-bench-registry-", dir="/var/tmp") as folder:
        config = Path(folder, "config.yml")
        config.write_text(json.dumps({
            "version": "0.1", "log": {"level": "error", "accesslog": {"disabled": True}},
            "storage": {"filesystem": {"rootdirectory": folder + "/data"}},
            "http": {"addr": address}}), encoding="ascii")
        with subprocess.Popen([*enter, "docker-registry", "serve", config], stdin=subprocess.DEVNULL,
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            try:
                wait_until("the registry listens",
                           lambda: subprocess.check_output([*enter, "ss", "-Hltn", "src", address]))
                for image in held:
                    skopeo_copy(image.layout, f"docker://{image.name}", enter)
                yield Path(folder, "data")
            finally:
                process.terminate()


def disk_mb(*folders):
    return int(subprocess.check_output(["du", "-scxB1", *folders]).split()[-2]) / 1e6


class Steps:
    """What is asked of one engine; each gives its milliseconds."""

    def __init__(self, target):
        self.target = target
        self.api = Api(target.api.path, PATIENCE_S)
        self.api.connection.blocksize = SENT

    def begin(self):
        """What the step before has left to be written is not this one's to bear."""
        if not self.target.brief:
            os.sync()
        return time.perf_counter()

    def post(self, path, body=None):
        """A request that answers as it goes; what went wrong is in the answer."""
        start = self.begin()
        self.api.connection.request(
            "POST", path, body, {"Content-Type": "application/x-tar", "X-Registry-Auth": "e30="})
        answer = self.api.connection.getresponse()
        text = answer.read().decode()
        if answer.status != 200 or '"error"' in text:
            raise http.client.HTTPException(f"{path}: {answer.status}: {text[-500:]}")
        return since_ms(start)

    def pull(self, image):
        return self.post(f"/images/create?fromImage={image.name}")

    def load(self, image):
        with open(image.archive, "rb") as archive:
            return self.post("/images/load?quiet=1", archive)

    def save(self, image):
        room, start = bytearray(TAKEN), self.begin()
        self.api.connection.request("GET", f"/images/{image.name}/get")
        answer = self.api.connection.getresponse()
        if answer.status != 200:
            raise http.client.HTTPException(f"save: {answer.status}: {answer.read()}")
        while answer.readinto(room):
            pass
        return since_ms(start)

    def push(self, image, sink):
        shutil.rmtree(sink, ignore_errors=True)
        self.api.ask("POST", f"/images/{image.name}/tag?repo={SINK}/out&tag=1")
        return self.post(f"/images/{SINK}/out/push?tag=1")

    def limit(self, image):
        self.begin()
        return float(subprocess.check_output(
            [*network_of(self.target), self.target.build / "bench/bench_pull_limit",
             self.target.hosts.base, *image.urls]).split()[1])

    def remove(self, image):
        found = self.api.ask("GET", f"/images/{image.name}/json")
        self.api.ask("DELETE", f"/images/{found['Id']}?force=1")


@measure(hosts=1, rounds=5)
def images(target):
    """an image of 300 MB is pulled, loaded, saved and pushed, and one of 40 layers is pulled"""
    big, many, steps = Image("big", target.brief), Image("many", target.brief), Steps(target)
    data = [path for path in (target.hosts.nodes[0].dir / "data").iterdir() if path.name in STORES]
    with registry(target, SOURCE, big, many), registry(target, SINK) as sink:
        while True:
            empty = disk_mb(*data)
            figures = {"pull_limit": steps.limit(big), "pull_300mb": steps.pull(big),
                       "pull_again": steps.pull(big), "disk_pulled": disk_mb(*data) - empty,
                       "save_pulled": steps.save(big), "push_pulled": steps.push(big, sink)}
            steps.remove(big)
            figures |= {"load_300mb": steps.load(big), "disk_loaded": disk_mb(*data) - empty,
                        "save_loaded": steps.save(big), "push_loaded": steps.push(big, sink),
                        "pushed_loaded": disk_mb(sink)}
            steps.remove(big)
            figures["pull_40_layers"] = steps.pull(many)
            steps.remove(many)
            yield figures
