"""A daemon of a test's own, for tests that damage its data root or cut its power."""

import contextlib
import os
import signal

import cgrouplib
import powerloss
from enginelib import IMAGE, Daemon, kill, shims
from sampleimage import write_image
from shimlib import is_gone


def kill_everything(daemon):
    """Kills the daemon, its shims and its containers, and empties the runtime directory."""
    if daemon.process and daemon.process.poll() is None:
        kill(daemon)
    pids = set(shims(daemon))
    for group in cgrouplib.find(f"{daemon.cgroup}/*"):
        with contextlib.suppress(FileNotFoundError):
            pids.update(map(int, (group / "cgroup.procs").read_text().split()))
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    assert all(is_gone(pid, 60) for pid in pids)
    cgrouplib.remove_tree(daemon.cgroup)
    powerloss.clear_runtime_directory(daemon.root / "exec")


@contextlib.contextmanager
def own_daemon(root):
    """Yields a running daemon that has IMAGE. The archive is root/image.tar."""
    (root / "daemon.json").write_text("{}")
    write_image(IMAGE, root / "image.tar")
    daemon = Daemon(root)
    try:
        daemon.start()
        daemon.docker("load", "-i", root / "image.tar")
        yield daemon
    finally:
        kill_everything(daemon)
        daemon.host.stdin.close()
        daemon.host.wait(30)
