"""What the tests of user namespaces share."""

import contextlib
import io
import os
import platform
import re
import subprocess
import tarfile

import pytest
from enginelib import IMAGE, Daemon
from sampleimage import write_image

AUTO = "--label=shoal.userns=auto"
IDS = 65536  # LIMIT_USERNS_IDS
KERNEL = tuple(map(int, re.findall(r"\d+", platform.release())[:2]))
SUPPORTED = pytest.mark.skipif(KERNEL < (5, 19), reason="this kernel has no ID-mapped layers")


def with_etc(root, **files):
    """Returns a command prefix that adds files to /etc in a mount namespace of its own."""
    (root / "etc").mkdir(exist_ok=True)
    for name, text in files.items():
        (root / "etc" / name).write_text(text)
    return ["unshare", "--mount", "sh", "-ec", 'mount -t overlay -o "lowerdir=$0:/etc" etc /etc; exec "$@"',
            root / "etc"]


@contextlib.contextmanager
def mappable(root):
    """Mounts ext4 on `root` if that is on a tmpfs, which Linux cannot map before 6.3."""
    if subprocess.check_output(["stat", "-f", "-c", "%T", root], text=True) != "tmpfs\n":
        yield
        return
    if not os.path.exists("/sys/module/loop"):
        subprocess.run(["modprobe", "loop"], check=True)
    subprocess.run(["mkfs.ext4", "-q", root / "disk", "2G"], check=True)
    subprocess.run(["mount", "-o", "loop", root / "disk", root], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", root], check=True)


@contextlib.contextmanager
def running(root, config="{}", wrapper=()):
    """Runs a daemon that has the test image."""
    (root / "daemon.json").write_text(config)
    (root / "data").mkdir(exist_ok=True)
    write_image(IMAGE, root / "image.tar")
    daemon = Daemon(root)
    daemon.wrapper = list(wrapper)
    with contextlib.ExitStack() as stack:
        stack.callback(daemon.close)
        stack.enter_context(mappable(root / "data"))
        daemon.start()
        stack.callback(daemon.stop)  # before its data root is unmounted
        stack.callback(empty, daemon)
        daemon.docker("load", "-i", str(root / "image.tar"))
        yield daemon


def empty(daemon):
    api = daemon.client().api
    for container in api.containers(all=True):
        daemon.run("rm", "-f", container["Id"])


def sh(daemon, script, *options, image=IMAGE):
    """Runs a script in a new container, and returns the words of its output."""
    return daemon.docker("run", "--rm", *options, image, "sh", "-ec", script).split()


def sleeper(daemon, *options):
    return daemon.docker("run", "-d", "--stop-signal=KILL", *options, IMAGE, "sleep", "1000")


def inside(daemon, container, script, *options):
    return daemon.docker("exec", *options, container, "sh", "-ec", script).split()


def host_root(daemon, container):
    """Returns the host's ID of the container's root."""
    return int(inside(daemon, container, "cat /proc/self/uid_map")[1])


def refusal(daemon, *words):
    result = daemon.run(*words)
    assert result.returncode, result.stdout
    return result.stderr


def archive(name, uid, gid, xattrs=None):
    member, out = tarfile.TarInfo(name), io.BytesIO()
    member.uid, member.gid = uid, gid
    member.pax_headers = {f"SCHILY.xattr.{key}": value.decode(errors="surrogateescape")
                          for key, value in (xattrs or {}).items()}
    with tarfile.open(fileobj=out, mode="w") as tar:
        tar.addfile(member)
    return out.getvalue()


def members(chunks):
    with tarfile.open(fileobj=io.BytesIO(b"".join(chunks))) as tar:
        return {member.name: member for member in tar}
