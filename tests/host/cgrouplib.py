"""
The host's cgroups, on cgroup v1 and v2.

With v1 (and on hybrid hosts) each controller has its own hierarchy below /sys/fs/cgroup. With v2 there is one
hierarchy, and most interface files have other names. A `path` here is a cgroup's path within a hierarchy, as in
/proc/PID/cgroup; the leading slash is optional.
"""

import math
from pathlib import Path

ROOT = Path("/sys/fs/cgroup")
V2 = (ROOT / "cgroup.controllers").exists()

# Setting: (controller, v1 file, v2 file).
FILES = {
    "memory": ("memory", "memory.limit_in_bytes", "memory.max"),
    "reservation": ("memory", "memory.soft_limit_in_bytes", "memory.low"),
    "swap": ("memory", "memory.memsw.limit_in_bytes", "memory.swap.max"),
    "shares": ("cpu", "cpu.shares", "cpu.weight"),
    "quota": ("cpu", "cpu.cfs_quota_us", "cpu.max"),
    "period": ("cpu", "cpu.cfs_period_us", "cpu.max"),
    "cpus": ("cpuset", "cpuset.cpus", "cpuset.cpus"),
    "pids": ("pids", "pids.max", "pids.max"),
}


def hierarchies():
    """Returns the root of each hierarchy once: systemd adds symbolic links such as cpu -> cpu,cpuacct."""
    return [ROOT] if V2 else [p for p in sorted(ROOT.glob("*")) if p.is_dir() and not p.is_symlink()]


def find(pattern):
    """Returns the directories of the cgroups whose path matches a glob pattern, in all hierarchies."""
    return [p for top in hierarchies() for p in top.glob(pattern.lstrip("/")) if p.is_dir()]


def directory(controller, path):
    """Returns the directory that holds a controller's files for a cgroup. It need not exist."""
    return (ROOT if V2 else ROOT / controller) / path.lstrip("/")


def path_of(pid, controller):
    """Returns the path of the cgroup in which a controller accounts for a process."""
    rows = [line.split(":", 2) for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines()]
    path, = [path for _, names, path in rows if ("" if V2 else controller) in names.split(",")]
    return path


def file(path, setting):
    """Returns the interface file of one of FILES. With the path "/", a container finds its own setting there."""
    controller, v1, v2 = FILES[setting]
    return directory(controller, path) / (v2 if V2 else v1)


def read(path, setting):
    """Returns one of FILES as text. As on v1, "swap" is memory plus swap. For "shares", see shares_shown()."""
    text = file(path, setting).read_text().strip()
    if V2 and setting in ("quota", "period"):
        return text.split()[setting == "period"]
    if V2 and setting == "swap" and text != "max":
        return str(int(text) + int(read(path, "memory")))
    return text


def _weight(shares):
    """Converts v1 shares to a v2 weight on the curve that maps 2, 1024 and 262144 to 1, 100 and 10000."""
    log = math.log2(shares)
    return math.ceil(10 ** ((log * log + 125 * log - 126) / 612))


def shares_shown(shares, by_shoal=True):
    """
    Returns the values that read() may give for "shares" after a runtime has set that many.

    v2 has weights instead of shares. Shoal interpolates _weight() between powers of two. Other runtimes use _weight()
    or map the two ranges linearly, depending on their version.
    """
    if not V2:
        return [str(shares)]
    if not by_shoal:
        return [str(_weight(shares)), str(1 + (shares - 2) * 9999 // 262142)]
    low = 1 << (shares.bit_length() - 1)
    return [str(_weight(low) + (_weight(2 * low) - _weight(low)) * (shares - low) // low)]


def is_frozen(path):
    """Returns whether the kernel has frozen all processes of a cgroup."""
    if V2:
        return "frozen 1" in (directory("freezer", path) / "cgroup.events").read_text().splitlines()
    return (directory("freezer", path) / "freezer.state").read_text().strip() == "FROZEN"


def freeze(path):
    """Asks the kernel to freeze a cgroup, without waiting for it."""
    name, value = ("cgroup.freeze", "1") if V2 else ("freezer.state", "FROZEN")
    (directory("freezer", path) / name).write_text(value)


def remove(path):
    """Removes a cgroup from all hierarchies. Raises OSError if a process or a child cgroup was left in it."""
    for group in find(path):
        group.rmdir()


def remove_tree(path):
    """Removes a cgroup and its descendants from all hierarchies. Raises OSError if a process was left in one."""
    for group in sorted(find(path + "/**"), reverse=True):
        group.rmdir()
