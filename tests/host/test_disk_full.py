"""
A disk on which a container takes each free byte at once: all that makes room works, with docker's
own commands and after a restart of the daemon as well, and nothing new is begun.
"""

import os
import subprocess

import needs
import pytest
from enginelib import IMAGE, TOP, Daemon
from imagelib import image
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.slow]

GREEDY = "while :; do cat /dev/zero >> /f; done 2>/dev/null"


@pytest.fixture(name="small")
def small_disk(tmp_path):
    (tmp_path / "daemon.json").write_text("{}")
    (tmp_path / "data").mkdir()
    tar = tmp_path / "image.tar"
    subprocess.run([TOP / "deploy" / "mkimage", IMAGE, tar], check=True, timeout=60)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=60m,mode=710", "tmpfs", tmp_path / "data"],
                   check=True)
    daemon = Daemon(tmp_path)
    try:
        daemon.start()
        daemon.docker("load", "-i", str(tar))
        yield daemon
    finally:
        ids = daemon.run("ps", "-aq").stdout.split()
        if ids:
            daemon.run("rm", "-f", *ids)
        daemon.stop()
        subprocess.run(["umount", tmp_path / "data"], check=True)
        daemon.start()
        daemon.close()


def free(daemon):
    about = os.statvfs(daemon.root / "data")
    return about.f_bfree * about.f_bsize


def wait_full(daemon):
    daemon.docker("run", "-d", "--name", "greedy", IMAGE, "sh", "-c", GREEDY)
    wait_for("the disk is full", lambda: free(daemon) == 0, show=lambda: f"{free(daemon)} bytes are free")


def test_holes_do_not_fill_the_disk(small):
    """The file is three times as large as the disk."""
    small.docker("run", "--name", "holes", IMAGE, "sh", "-c",
                 "echo a >/f; truncate -s 90000001 /f; echo b >>/f; truncate -s 180000000 /f")
    before = free(small)
    small.docker("commit", "holes", "holes:1")
    assert free(small) > before - (1 << 20)
    assert small.docker("run", "--rm", "holes:1", "sh", "-c",
                        "stat -c %s /f; head -c 2 /f; dd if=/f bs=1 skip=90000001 count=1") == "180000000\na\nb"
    assert sum(map(len, small.client().api.get_image("holes:1"))) > 180000000  # a save checks the digest


def test_a_hole_beyond_a_layer_is_refused_at_once(small):
    small.docker("run", "--name", "holes", IMAGE, "truncate", "-s", str((1 << 40) + 1), "/f")  # LIMIT_LAYER_BYTES
    assert "file /f exceeds the layer size limit" in small.run("commit", "holes").stderr


def test_images_leave_a_little_of_a_large_disk(small):
    """LIMIT_BULK_SPARES, which is less than LIMIT_BULK_PART of this one."""
    (small.root / "extra.tar").write_bytes(image("extra:1", os.urandom(2 << 20)))
    subprocess.run(["mount", "-o", "remount,size=800m", small.root / "data"], check=True)
    with open(small.root / "data/filler", "wb") as filler:
        size = free(small) - (32 << 20)
        os.posix_fallocate(filler.fileno(), 0, size)
        for room in (1, 3):  # MiB: not for the archive; for it, but not for its files
            filler.truncate(size - (room << 20))
            assert "no space left for the image" in small.run("load", "-i", str(small.root / "extra.tar")).stderr
        filler.truncate(size - (6 << 20))
        small.docker("load", "-i", str(small.root / "extra.tar"))


def test_all_can_be_removed(small):
    (small.root / "extra.tar").write_bytes(image("extra:1", os.urandom(4 << 20)))
    small.docker("load", "-i", str(small.root / "extra.tar"))
    for i in range(12):
        small.docker("create", "--name", f"c{i}", IMAGE, "true")
        small.docker("volume", "create", f"v{i}")
    small.docker("network", "create", "net")
    small.docker("run", "-d", "--name", "sleeper", IMAGE, "sleep", "1000")
    wait_full(small)

    made = 0
    while (last := small.run("create", "--name", f"new{made}", IMAGE, "true")).returncode == 0:
        made += 1
        assert made < 500, "what is there to remove things is given to new ones"
    assert "no space left" in last.stderr.lower()
    assert small.run("inspect", f"new{made}").returncode != 0
    small.docker("stop", "-t", "0", "sleeper")
    for i in range(6):
        small.docker("rm", f"c{i}")
        small.docker("volume", "rm", f"v{i}")
    small.docker("rmi", "extra:1")

    small.stop()
    small.start()
    assert "Exited (137)" in small.docker("ps", "-a", "--filter", "name=sleeper",
                                          "--format", "{{.Status}}")
    small.docker("network", "rm", "net")
    small.docker("rm", "sleeper", *(f"c{i}" for i in range(6, 12)), *(f"new{i}" for i in range(made)))
    assert small.docker("ps", "-a", "--format", "{{.Names}}") == "greedy"
    for i in range(6, 12):
        small.docker("volume", "rm", f"v{i}")
    small.docker("rm", "-f", "greedy")
    assert free(small) > 30 << 20

    small.stop()
    small.start()  # and nothing of it comes back
    assert small.docker("ps", "-aq") == small.docker("volume", "ls", "-q") == ""
    assert small.docker("images", "--format", "{{.Repository}}:{{.Tag}}") == IMAGE
    assert "net" not in small.docker("network", "ls", "--format", "{{.Name}}").split()
    assert small.docker("run", "--rm", IMAGE, "echo", "well") == "well"
