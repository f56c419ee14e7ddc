"""
Root file systems that become images: by docker, by the SDK and by shoal; compressed, hostile, many at once, and with a
daemon that is killed meanwhile.
"""

import io
import json
import lzma
import random
import shutil
import subprocess
import tarfile
import threading
import time

import needs
import pytest
from enginelib import docker_sdk, kill
from imagelib import events, image_id, member, shoal
from waiting import chosen_seed, let_pass, wait_for

pytestmark = needs.ENGINE

LIMIT_LONG_JOBS = 12


@pytest.fixture(name="tar", scope="module")
def root_tar(tmp_path_factory):
    """What `docker export` gives of a container with busybox."""
    root = tmp_path_factory.mktemp("root")
    (root / "bin").mkdir()
    shutil.copy("/bin/busybox", root / "bin/busybox")
    (root / "bin/sh").symlink_to("busybox")
    (root / "bin/cat").symlink_to("busybox")
    (root / "text").write_text("here\n")
    out = root.parent / "root.tar"
    subprocess.run(["tar", "-C", root, "-cf", out, "."], check=True)
    return out


def test_docker_imports_and_runs_it(daemon, tar):
    begin = time.time()
    ident = daemon.docker("import", "-c", 'CMD ["cat", "/text"]', "-c", "ENV A=b", "-m", "mine", str(tar), "import:1")
    assert ident == image_id(daemon, "import:1")
    assert events(daemon, begin) == [("tag", ident, "import:1"), ("import", ident, ident)]
    assert daemon.docker("run", "--rm", "import:1") == "here"
    seen = json.loads(daemon.docker("inspect", "import:1"))[0]
    assert seen["Comment"] == "mine" and seen["Config"]["Env"] == ["A=b"] and len(seen["RootFS"]["Layers"]) == 1
    assert daemon.docker("history", "--format", "{{.Comment}}", "import:1") == "mine"
    daemon.docker("rmi", "import:1")


@pytest.mark.slow
def test_shoal_imports_from_a_file_and_from_its_input(daemon, tar, tmp_path):
    result = shoal(daemon, "import", "--platform", "linux/arm64", tar, "import:2")
    assert (result.returncode, result.stdout.decode().strip()) == (0, image_id(daemon, "import:2"))
    assert daemon.docker("inspect", "-f", "{{.Architecture}}", "import:2") == "arm64"
    packed = tmp_path / "root.tar.xz"
    packed.write_bytes(lzma.compress(tar.read_bytes(), preset=0))
    with open(packed, "rb") as data:
        result = shoal(daemon, "import", "-c", "CMD cat /text", "-", "import:3", stdin=data)
    assert result.returncode == 0, result.stderr
    assert daemon.docker("run", "--rm", "import:3") == "here"
    result = shoal(daemon, "import", "http://a.example/root.tar")
    assert result.returncode == 1 and b"download it first" in result.stderr
    result = shoal(daemon, "import", "-c", "RUN x", tar)
    assert result.returncode == 1 and b"RUN is not a valid change command" in result.stderr
    daemon.docker("rmi", "import:2", "import:3")


def test_the_sdk_imports(daemon, tar):
    api = daemon.client().api
    api.import_image_from_file(str(tar), repository="import", tag="sdk")
    assert image_id(daemon, "import:sdk")
    daemon.docker("rmi", "import:sdk")


def test_what_leads_out_is_refused_and_leaves_nothing(daemon):
    evil = io.BytesIO()
    with tarfile.open(fileobj=evil, mode="w") as out:
        link = tarfile.TarInfo("x")
        link.type, link.linkname = tarfile.LNKTYPE, "../../../../images.db"
        out.addfile(link)
    for data in (evil.getvalue(), b"no tar" * 10000):
        with pytest.raises(docker_sdk.errors.APIError):
            daemon.client().api.import_image_from_data(data, repository="evil")
    assert not [*daemon.root.glob("data/ingest/*")]
    assert daemon.docker("images", "-q", "evil") == ""


@pytest.mark.slow
def test_more_at_once_than_run_at_once(daemon, tar):
    failed = []

    def one(i):
        result = daemon.run("import", "-c", f"LABEL n={i}", str(tar), f"many:{i}")
        if result.returncode:
            failed.append(result.stderr)

    threads = [threading.Thread(target=one, args=(i,)) for i in range(LIMIT_LONG_JOBS + 4)]
    for t in threads:
        t.start()
    for t in threads:
        t.join(120)
    assert not failed
    assert len(daemon.docker("images", "-q", "many").split()) == LIMIT_LONG_JOBS + 4
    assert len([*daemon.root.glob("data/layers/*")]) == 3  # the empty one, that of the daemon's image, and this
    daemon.docker("rmi", *[f"many:{i}" for i in range(LIMIT_LONG_JOBS + 4)])


@pytest.mark.slow
def test_a_killed_import_is_whole_or_nothing(daemon, tar):
    rng = random.Random(chosen_seed())
    for i in range(8):
        client = threading.Thread(target=daemon.run, args=("import", "-c", "CMD cat /text", str(tar), f"kill:{i}"))
        client.start()
        let_pass(0.02 + rng.random() * 0.08, "the moment of the kill")
        kill(daemon)
        client.join(60)
        daemon.start()
        wait_for("no leftovers",
                 lambda: not [*daemon.root.glob("data/ingest/*"), *daemon.root.glob("data/trash/*")], 60)
        if daemon.docker("images", "-q", f"kill:{i}"):
            assert daemon.docker("run", "--rm", f"kill:{i}") == "here"
            daemon.docker("rmi", f"kill:{i}")
        assert len([*daemon.root.glob("data/layers/*")]) == 2
