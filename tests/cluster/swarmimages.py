"""Images for cluster tests, which can be loaded on a node or pushed to a registry in the cluster's hub."""

import io
import itertools
import json
import os
import shutil
import tarfile
from pathlib import Path

from fakeregistry import CONFIG, INDEX, digest, layer_tar
from registrylib import listen_in
from swarmlib import BIN

HUB, PORT = "10.200.255.254", 5000
REPOSITORY = f"{HUB}:{PORT}/x"
SIZE = 3_000_000
LONG_S = 90
NUMBERS = itertools.count()


class Hub:
    """What a FakeRegistry needs of its host."""

    def __init__(self, swarm, ends):
        self.namespace, self.ends = swarm.dir / "ns/hub.net", ends

    def listen(self, _address, port):
        return listen_in(self.namespace, HUB, port)


class Image:
    """One that no node has a layer of: random bytes, busybox, and more random bytes."""

    def __init__(self, name=None, created="2020-01-01T00:00:00Z", on=None):
        self.name = name or f"{REPOSITORY}:{next(NUMBERS)}"
        self.data = os.urandom(SIZE)
        self.tars = [layer_tar("data", self.data), layer_tar("busybox", Path(shutil.which("busybox")).read_bytes()),
                     layer_tar("more", os.urandom(SIZE))]
        if on:  # another one's layers, and more than the buffers of a stream hold
            self.data, self.tars = on.data, [*on.tars, layer_tar("top", os.urandom(5 * SIZE))]
        self.config = json.dumps({"architecture": "amd64", "os": "linux", "created": created, "rootfs": {
            "type": "layers", "diff_ids": [digest(tar) for tar in self.tars]}}).encode()

    def push(self, registry, with_config=False):
        """Behind an index, as most images are. Its name with the digest."""
        change = (lambda body: body.update(config=registry.blob(self.config, CONFIG))) if with_config else None
        manifest = {**registry.image(layers=self.tars, change=change),
                    "platform": {"os": "linux", "architecture": "amd64"}}
        index = registry.document({"manifests": [manifest]}, INDEX, self.name.rpartition(":")[2])
        return f"{self.name}@{index['digest']}"

    def load(self, swarm, node, pack=bytes):
        files = {f"{i}.tar": pack(tar) for i, tar in enumerate(self.tars)}
        files["manifest.json"] = json.dumps([{"Config": "c.json", "RepoTags": [self.name],
                                              "Layers": list(files)}]).encode()
        with tarfile.open(swarm.base / "own.tar", "w") as archive:
            for name, data in {**files, "c.json": self.config}.items():
                info = tarfile.TarInfo(name)
                info.size = len(data)
                archive.addfile(info, io.BytesIO(data))
        shoal(swarm, node, "load", "-i", swarm.base / "own.tar")

    def assert_runs(self, swarm, service, count):
        for task in swarm.wait_running("m1", service, count, LONG_S):
            seen = Path(f"/proc/{task['Status']['ContainerStatus']['PID']}/root/data").read_bytes()
            assert digest(seen) == digest(self.data)


def shoal(swarm, node, *args):
    return swarm.inside(node, str(BIN / "shoal"), *map(str, args))
