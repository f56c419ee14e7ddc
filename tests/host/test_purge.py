"""What the package's purge deletes from a data root that a real daemon has used."""

import os
import subprocess
from pathlib import Path

import needs
import pytest
from enginelib import IMAGE

pytestmark = [*needs.ENGINE, pytest.mark.slow]

SETUP = Path(__file__).resolve().parents[2] / "deploy/setup.sh"
# The script gets its own /run, /var/lib and /etc. $1 is the data root to copy.
HOST = """set -e
for directory in /run /var/lib; do mount -t tmpfs none $directory; done
mkdir /run/upper /run/work
mount -t overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work none /etc
rm -rf /etc/shoal; mkdir /etc/shoal; echo {} >/etc/shoal/daemon.json
cp -ax "$1" /var/lib/shoal
. "$0"
"""


def on_a_host(daemon, script):
    root = daemon.call("GET", "/info")["DockerRootDir"]
    done = subprocess.run(["unshare", "--mount", "sh", "-c", HOST + script, SETUP, root], capture_output=True,
                          text=True, timeout=60, env={"PATH": os.environ["PATH"]}, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.split(), done.stderr


def test_a_purge_leaves_volumes_and_foreign_files_and_says_so(daemon, swarm):
    daemon.docker("run", "--network=none", "-v", "orders:/data", IMAGE, "sh", "-c", "echo paid >/data/1")
    found, output = on_a_host(daemon, """
        mkdir /var/lib/shoal/dumps; touch /var/lib/shoal/images.db.saved /etc/shoal/key.pem
        data_purge
        ls -A /var/lib/shoal; ls -A /etc/shoal; cat /var/lib/shoal/volumes/orders/_data/1""")
    assert found == ["dumps", "images.db.saved", "volumes", "key.pem", "paid"]
    assert "deleting /etc/shoal/daemon.json, and the images, containers, logs and swarm state" in output
    assert "kept the volumes in /var/lib/shoal/volumes" in output
    assert "kept other files in /etc/shoal: key.pem" in output


def test_a_purge_without_volumes_leaves_nothing(daemon):
    found, output = on_a_host(daemon, """
        find /var/lib/shoal/volumes -mindepth 1 -delete
        data_purge
        find /var/lib /etc -maxdepth 1 -name shoal""")
    assert not found and "kept" not in output


def test_a_purge_spares_what_is_mounted_in_a_data_root_behind_a_link(daemon):
    found, _ = on_a_host(daemon, """
        mv /var/lib/shoal /var/lib/disk; ln -s disk /var/lib/shoal
        mkdir -p /var/lib/own /var/lib/disk/containers/mounted; touch /var/lib/own/file
        mount --bind /var/lib/own /var/lib/disk/containers/mounted
        data_purge
        ls /var/lib/own""")
    assert found == ["file"]
