"""
Images saved by the daemon: what docker, skopeo, podman and shoal itself make of the archive, and what becomes of a
save whose reader is slow or leaves, or whose daemon is killed.
"""

import bz2
import hashlib
import json
import lzma
import os
import shutil
import socket
import subprocess
import tempfile
import threading
import time
from pathlib import Path

import needs
import pytest
from enginelib import IMAGE, kill
from imagelib import events, files, image, image_id, saved, shoal
from waiting import wait_for

pytestmark = needs.ENGINE

BIG = "save-test/big:1"
BIG_BYTES = 24 << 20
LIMIT_ARCHIVES = 64


@pytest.fixture(name="big", scope="module")
def big_image(daemon, tmp_path_factory):
    """An image that is larger than all buffers on the way."""
    tar = tmp_path_factory.mktemp("big") / "big.tar"
    tar.write_bytes(image(BIG, os.urandom(BIG_BYTES)))
    daemon.docker("load", "-i", str(tar))
    return BIG


def connect(daemon, path):
    s = socket.socket(socket.AF_UNIX)
    s.settimeout(60)
    s.connect(str(daemon.sock))
    s.sendall(f"GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n".encode())
    return s


def test_the_archive_has_both_forms(daemon, big):
    held = files(saved(daemon, IMAGE, big))
    for name, data in held.items():
        if name.startswith("blobs/"):
            assert name == "blobs/sha256/" + hashlib.sha256(data).hexdigest()
    assert json.loads(held["oci-layout"]) == {"imageLayoutVersion": "1.0.0"}
    items = json.loads(held["manifest.json"])
    assert [i["RepoTags"] for i in items] == [[IMAGE], [big]]
    layers = json.loads(daemon.docker("inspect", "-f", "{{json .RootFS.Layers}}", IMAGE))
    assert items[0]["Layers"] == ["blobs/sha256/" + d.split(":")[1] for d in layers]
    assert items[0]["Config"] == "blobs/sha256/" + image_id(daemon, IMAGE).split(":")[1]
    index = json.loads(held["index.json"])["manifests"]
    assert [d["annotations"]["io.containerd.image.name"] for d in index] == [
        f"docker.io/library/{IMAGE}", f"docker.io/{big}"]
    manifest = json.loads(held["blobs/sha256/" + index[0]["digest"].split(":")[1]])
    assert manifest["config"]["digest"] == image_id(daemon, IMAGE)
    assert [d["digest"] for d in manifest["layers"]] == layers


def test_docker_saves_and_loads_the_same_image(daemon, tmp_path):
    before = image_id(daemon, IMAGE)
    daemon.docker("save", "-o", str(tmp_path / "a.tar"), IMAGE)
    daemon.docker("tag", IMAGE, "save-test/kept:1")  # its layers stay: only the name comes back
    daemon.docker("rmi", IMAGE)
    assert f"Loaded image: {IMAGE}" in daemon.docker("load", "-i", str(tmp_path / "a.tar"))
    assert image_id(daemon, IMAGE) == before
    daemon.docker("rmi", "save-test/kept:1")
    result = daemon.run("save", "-o", str(tmp_path / "b.tar"), "no-such-image")
    assert result.returncode == 1 and "No such image: no-such-image:latest" in result.stderr


@pytest.mark.skipif(not shutil.which("skopeo"), reason="needs skopeo")
@pytest.mark.parametrize("form", ["docker-archive", "oci-archive"])
def test_skopeo_reads_it(daemon, tmp_path, form):
    archive = tmp_path / "a.tar"
    archive.write_bytes(saved(daemon, IMAGE))
    subprocess.run(["skopeo", "copy", f"{form}:{archive}", f"dir:{tmp_path}/out"], check=True, timeout=60,
                   capture_output=True)
    manifest = json.loads((tmp_path / "out/manifest.json").read_text())
    assert manifest["config"]["digest"] == image_id(daemon, IMAGE)


@pytest.mark.skipif(not shutil.which("podman"), reason="needs podman")
@pytest.mark.peers
def test_podman_loads_it(daemon, tmp_path):
    archive = tmp_path / "a.tar"
    archive.write_bytes(saved(daemon, IMAGE))
    state = Path(tempfile.mkdtemp(prefix="podman-"))  # podman takes no longer paths than this
    podman = ["podman", "--root", state / "root", "--runroot", state / "run", "--storage-driver", "vfs"]
    try:
        loaded = subprocess.run([*podman, "load", "-i", archive], timeout=120, capture_output=True, check=False)
        assert loaded.returncode == 0, loaded.stderr
        out = subprocess.run([*podman, "images", "--no-trunc", "--format", "{{.ID}}"], check=True, timeout=60,
                             capture_output=True, text=True).stdout
        assert out.split() == [image_id(daemon, IMAGE)]
    finally:
        subprocess.run([*podman, "rmi", "-af"], timeout=60, check=False, capture_output=True)
        shutil.rmtree(state)


def test_shoal_saves_to_a_file_or_none(daemon, tmp_path):
    out = tmp_path / "a.tar"
    assert shoal(daemon, "save", "-o", out, IMAGE).returncode == 0
    assert out.read_bytes() == saved(daemon, IMAGE) == shoal(daemon, "image", "save", IMAGE).stdout
    result = shoal(daemon, "save", "-o", tmp_path / "b.tar", "no-such-image")
    assert (result.returncode, result.stderr) == (
        1, b"Error response from daemon: No such image: no-such-image:latest\n")
    assert os.listdir(tmp_path) == ["a.tar"]
    result = shoal(daemon, "save", "--platform", "linux/s390x", IMAGE)
    assert result.returncode == 1 and b"does not match the specified platform (linux/s390x)" in result.stderr


@pytest.mark.slow
def test_many_readers_at_once_and_slow_ones(daemon, big):
    """More that take nothing than the pool has threads; others are served meanwhile."""
    idle = [connect(daemon, f"/images/{big}/get") for _ in range(10)]
    for s in idle:
        assert s.recv(12) == b"HTTP/1.1 200"
    sums = []
    threads = [threading.Thread(target=lambda: sums.append(hashlib.sha256(saved(daemon, big)).digest()))
               for _ in range(10)]
    for t in threads:
        t.start()
    for t in threads:
        t.join(120)
    assert len(sums) == 10 and len(set(sums)) == 1
    for s in idle:
        s.close()


@pytest.mark.slow
def test_there_is_a_bound_to_archives(daemon, big):
    idle = []

    def opened():  # those of others before may still be on their way out
        s = connect(daemon, f"/images/{big}/get")
        if s.recv(12) == b"HTTP/1.1 200":
            idle.append(s)
        else:
            s.close()
        return len(idle) == LIMIT_ARCHIVES

    wait_for("a save is accepted", opened, 60)
    with connect(daemon, f"/images/{big}/get") as s:
        assert s.recv(12) == b"HTTP/1.1 503"
    for s in idle:
        s.close()


@pytest.mark.parametrize("compression", [bz2, lzma], ids=["bzip2", "xz"])
def test_a_compressed_archive_is_loaded(daemon, compression):
    assert "Loaded image: packed:1" in str(list(daemon.client().api.load_image(
        compression.compress(image("packed:1", b"content")))))
    daemon.docker("rmi", "packed:1")


def test_a_save_is_an_event(daemon):
    begin = time.time()
    saved(daemon, IMAGE)
    ident = image_id(daemon, IMAGE)
    assert events(daemon, begin) == [("save", ident, ident)]


@pytest.mark.destructive
@pytest.mark.slow
def test_a_killed_daemon_cuts_the_archive_and_leaves_nothing(daemon, big):
    with connect(daemon, f"/images/{big}/get") as s:
        assert s.recv(12) == b"HTTP/1.1 200"
        kill(daemon)
        daemon.start()
        n = 0
        while piece := s.recv(1 << 20):
            n += len(piece)
        assert n < BIG_BYTES
    wait_for("no leftovers", lambda: not [*daemon.root.glob("data/ingest/*"), *daemon.root.glob("data/trash/*")], 60)
    daemon.docker("rmi", big)
