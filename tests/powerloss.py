"""
Power loss for tests: a file system whose unsynced data can really be discarded.

SIGKILL leaves the page cache intact, so it cannot show a missing fsync. A Disk is ext4 on a loop device, and cut()
stops it with the shutdown ioctl, after which nothing more is written. Used by tests/host and tests/cluster.

Always cut the disk before killing processes: after a container's exit, unmounting its overlay syncs the file system.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

EXT4_IOC_SHUTDOWN = 0x8004587D
FLUSH_JOURNAL, FLUSH_NOTHING = 1, 2
SHUTDOWN = ("import fcntl, os, struct, sys; "
            f"fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), {EXT4_IOC_SHUTDOWN}, struct.pack('I', int(sys.argv[2])))")

# What survives besides synced data. The second is the case in which new files exist but are empty.
LOSSES = pytest.mark.parametrize("keep_metadata", [False, True], ids=["all-unsynced-lost", "metadata-kept"])


def skip_unless_possible():
    if not shutil.which("mkfs.ext4"):
        pytest.skip("needs e2fsprogs")
    if not os.path.exists("/dev/loop-control"):
        pytest.skip("this kernel has no loop devices")


class Disk:
    """A file system that is mounted at `path` and stored in the file `image`."""

    def __init__(self, path, image, enter=(), megabytes=256):
        """`enter` is a command prefix that enters the mount namespace in which the disk is used."""
        skip_unless_possible()
        self.path, self.image, self.enter, self.mounted = Path(path), Path(image), list(enter), False
        with open(self.image, "wb") as file:
            file.truncate(megabytes << 20)
        subprocess.run(["mkfs.ext4", "-q", "-b", "4096", self.image], check=True, timeout=60)
        self.path.mkdir(exist_ok=True)
        self._mount()

    def _run(self, *command):
        subprocess.run([*self.enter, *map(str, command)], check=True, timeout=60, stdin=subprocess.DEVNULL)

    def _mount(self):
        # The long commit interval keeps the journal from saving anything by itself during a test.
        self._run("mount", "-t", "ext4", "-o", "loop,commit=600,noinit_itable", self.image, self.path)
        self.mounted = True

    def sync(self):
        self._run("sync", "--file-system", self.path)

    def cut(self, keep_metadata=False):
        """Discards unsynced data. All access fails from now on; kill the disk's users and call power_on()."""
        self._run(sys.executable, "-c", SHUTDOWN, self.path, FLUSH_JOURNAL if keep_metadata else FLUSH_NOTHING)

    def power_on(self):
        """Mounts a copy of the image, because other mount namespaces may keep the dead file system alive."""
        self.close()
        copy = self.image.with_suffix(".copy")
        subprocess.run(["cp", "--sparse=always", self.image, copy], check=True, timeout=60)
        copy.replace(self.image)
        self._mount()

    def close(self):
        """Unmounts the disk. The kernel frees the loop device with its last user."""
        if self.mounted:
            self._run("umount", "--lazy", self.path)
            self.mounted = False


def clear_runtime_directory(path, enter=()):
    """Empties a daemon's --exec-root, as a reboot does."""
    mounts = subprocess.run([*enter, "cat", "/proc/self/mounts"], check=True, capture_output=True, text=True).stdout
    for mount in sorted((line.split()[1] for line in mounts.splitlines()), reverse=True):
        if mount.startswith(f"{path}/"):
            subprocess.run([*enter, "umount", "--lazy", mount], check=True, timeout=60)
    subprocess.run([*enter, "find", path, "-mindepth", "1", "-delete"], check=True, timeout=60)
