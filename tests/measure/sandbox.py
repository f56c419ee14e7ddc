"""
Runs a test of mutated code, which may remove the wrong directory, signal the wrong process or leave anything behind.

The test gets namespaces and cgroups of its own. The host's file systems are read-only, and /tmp is a given directory.
This protects against accidents, not against hostile code: the test still runs as root.
"""

import contextlib
import ctypes
import os
import re
import shutil
import subprocess
import sys
import uuid
from pathlib import Path

from waiting import wait_for

from .areas import TOP

MEMORY_MAX, PIDS_MAX = 6 << 30, 8192
CLONE_NEWCGROUP = 0x2000000
MOUNT = os.path.realpath(shutil.which("mount") or "/bin/mount")  # PATH may lead through /tmp, which gets covered.


def mounts():
    """Returns {mount point: type}."""
    rows = (line.split() for line in Path("/proc/mounts").read_text().splitlines())
    return {Path(re.sub(r"\\(\d{3})", lambda code: chr(int(code[1], 8)), row[1])): row[2] for row in rows}


def hierarchies():
    return [point for point, kind in mounts().items()
            if kind in ("cgroup", "cgroup2") and point.is_relative_to("/sys/fs/cgroup")]


def create_cgroup(group):
    group.mkdir()
    settings = {"memory.max": MEMORY_MAX, "memory.limit_in_bytes": MEMORY_MAX, "pids.max": PIDS_MAX}
    for name in ("cpuset.cpus", "cpuset.mems"):  # On cgroup v1 they start empty.
        if (group.parent / name).exists():
            settings[name] = (group.parent / name).read_text()
    for name, value in settings.items():
        if (group / name).exists():
            (group / name).write_text(str(value))


def remove_cgroups(groups):
    """Returns whether they are gone. On cgroup v1, a killed process exits only once it is thawed."""
    for group in [Path(path) for top in groups for path, _, _ in os.walk(top, topdown=False)]:
        with contextlib.suppress(OSError):
            if (group / "freezer.state").exists():
                (group / "freezer.state").write_text("THAWED")
            group.rmdir()
    return not any(top.exists() for top in groups)


def run(argv, tmp, timeout=None, **options):
    """Returns the exit status, or None after the timeout. `options` are those of subprocess.run()."""
    name = f"shoal-sandbox-{uuid.uuid4().hex[:8]}"
    groups = [point / name for point in hierarchies()]

    def join():
        for group in groups:
            (group / "cgroup.procs").write_text("0")
        assert ctypes.CDLL(None).unshare(CLONE_NEWCGROUP) == 0
        for group in groups:
            if (group / "cgroup.controllers").exists():  # On v2, a cgroup with processes cannot pass these on.
                (group / "init").mkdir()
                (group / "init/cgroup.procs").write_text("0")

    try:
        for group in groups:
            create_cgroup(group)
        return subprocess.run(["unshare", "--mount", "--net", "--ipc", "--uts", "--pid", "--kill-child",
                               "--mount-proc", "env", f"PYTHONPATH={TOP / 'tests'}", sys.executable, "-Sm", __name__,
                               name, tmp, *argv],
                              preexec_fn=join, start_new_session=True, timeout=timeout, **options).returncode
    except subprocess.TimeoutExpired:
        return None
    finally:
        wait_for(f"the removal of the cgroups {name}", lambda: remove_cgroups(groups))


def mount(*args):
    subprocess.run([MOUNT, "--no-mtab", "--no-canonicalize", *args], check=True)


def isolate(cgroup, tmp):
    """Sets up the new namespaces."""
    cwd, original = os.getcwd(), mounts()
    needed = {path: os.open(path, os.O_PATH) for path in (TOP, *map(Path, os.get_exec_path())) if path.is_dir()}
    for point in hierarchies():
        mount("--bind", point / cgroup, "/run")
        subprocess.run(["umount", "--no-mtab", "--lazy", point], check=True)  # Some tests unmount a hierarchy.
        mount("--move", "/run", point)
    mount("--bind", tmp, "/tmp")
    mount("--bind", "/tmp", "/var/tmp")
    for path in ("/run", "/dev/shm"):
        mount("--types", "tmpfs", "tmpfs", path)
    for path, fd in needed.items():
        if path.is_relative_to("/tmp") or path.is_relative_to("/var/tmp"):
            path.mkdir(parents=True, exist_ok=True)
            mount("--bind", "--read-only", f"/proc/1/fd/{fd}", path)
    for point in original:
        if not any(map(point.is_relative_to, ("/proc", "/sys", "/dev/pts", "/dev/shm", "/run", "/tmp", "/var/tmp"))):
            mount("--options", "remount,bind,ro", point)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    os.chdir(cwd)


def init(cgroup, tmp, *argv):
    """Runs as PID 1 of the sandbox."""
    assert os.getpid() == 1
    isolate(cgroup, Path(tmp))
    test = subprocess.Popen(argv)
    while (ended := os.wait())[0] != test.pid:
        pass
    return os.waitstatus_to_exitcode(ended[1])


if __name__ == "__main__":
    sys.exit(init(*sys.argv[1:]))
