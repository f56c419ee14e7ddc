"""A layer that only Docker's reader accepts is pulled, sent to another node and pushed, in every compression."""

import bz2
import contextlib
import gzip
import lzma
import os
from pathlib import Path

import pytest
from differentiallib import base_layer, digest, hardlink, member
from fakeregistry import LAYER, FakeRegistry
from layershapes import zstd
from swarmimages import HUB, LONG_S, NUMBERS, PORT, REPOSITORY, Hub, shoal

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 1, f"--insecure-registry={HUB}:{PORT}", f"--no-proxy={HUB}")]

COMPRESSIONS = {"gzip": lambda data: gzip.compress(data)[:-8], "zstd": lambda data: zstd(data, "--long=29"),
                "bzip2": bz2.compress, "xz": lzma.compress}


@pytest.mark.parametrize("compression", COMPRESSIONS)
def test_an_odd_layer_travels(swarm, compression):
    content, tag = os.urandom(700), f"t{next(NUMBERS)}"
    layer = member("e\u0301", content, mtime=1.5) + hardlink("link", "e\u0301", size=700) + member("last", b"x")[:513]
    blob, image = COMPRESSIONS[compression](layer), f"{REPOSITORY}:{tag}"
    with contextlib.ExitStack() as ends:
        registry = FakeRegistry(Hub(swarm, ends), PORT)
        registry.image(tag, layers=[base_layer(), layer],
                       change=lambda body: body["layers"].__setitem__(1, registry.blob(blob, LAYER)))
        shoal(swarm, "m1", "pull", image)
        registry.blobs.clear()
        registry.documents.clear()

        shoal(swarm, "m1", "service", "create", "-d", "--no-resolve-image", "--constraint=node.role==worker",
              "--stop-grace-period=0s", "--name", tag, image, "/bin/sleep", "100000")
        [task] = swarm.wait_running("m1", tag, 1, LONG_S)
        root = Path(f"/proc/{task['Status']['ContainerStatus']['PID']}/root")
        assert (root / "e\u0301").read_bytes() == (root / "link").read_bytes() == content
        shoal(swarm, "m1", "service", "rm", tag)

        shoal(swarm, "m1", "push", image)
        if compression in ("gzip", "zstd"):
            assert digest(blob) in registry.blobs
        else:
            assert layer in [gzip.decompress(data) for data in registry.blobs.values() if data[:2] == b"\x1f\x8b"]
