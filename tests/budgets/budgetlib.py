"""
The file of budgets, and the comparison of counts with it. Both map an operation to the value of each counter.
"""

from pathlib import Path

COUNTERS = ("instructions", "allocations", "syscalls", "syncs", "raft-bytes")
ABOVE_PERCENT, BELOW_PERCENT = 2, 10
STRAY_SYSCALLS = 3  # in all repetitions together, such as those with which the heap grows
HEAD = "# The work of one operation. `sudo bench/run --budgets --record` writes this file; see README.md.\n"


def this_host():
    """Describes the features of the kernel that change what the daemon does for a container."""
    found = ["cgroup v2" if Path("/sys/fs/cgroup/cgroup.controllers").exists() else "cgroup v1"]
    found += ["AppArmor"] if Path("/sys/kernel/security/apparmor").exists() else []
    found += ["SELinux"] if Path("/sys/fs/selinux/enforce").exists() else []
    return " with ".join(found)


def depend_on_host(names):
    return [name for name in names if name.startswith(("container-", "daemon-", "shim-"))]


def number(value):
    return f"{value:.0f}" if value >= 10000 else f"{value:.1f}"


def rows(values, cell, width):
    lines = [["operation", *COUNTERS]] + [[name, *(cell(name, counter) for counter in COUNTERS)] for name in values]
    return "\n".join(f"{name:16}" + "".join(text.rjust(width) for text in cells) for name, *cells in lines)


def render(host, counts):
    return f"{HEAD}host {host}\n{rows(counts, lambda name, counter: number(counts[name][counter]), 14)}\n"


def parse(text):
    """Returns the description of the host, and the budgets."""
    lines = {line.split()[0]: line.split()[1:] for line in text.splitlines() if line and not line.startswith("#")}
    host, counters = " ".join(lines.pop("host", [])), lines.pop("operation", [])
    return host, {name: dict(zip(counters, map(float, values), strict=True)) for name, values in lines.items()}


def table(counts, budgets):
    """Shows each count, and by how much it differs from its budget."""
    def cell(name, counter):
        count, budget = counts[name][counter], budgets.get(name, {}).get(counter)
        return f"{number(count)} " + (f"{100 * (count / budget - 1):+.1f}%" if budget else "").rjust(7)

    return rows(counts, cell, 19)


def violations(counts, budgets):
    """Returns what is wrong with one operation's counts."""
    if counts is None or budgets is None:
        return ["it has no budget" if budgets is None else "there is no such operation"]
    found = []
    for counter in COUNTERS:
        count, budget = counts[counter], budgets[counter]
        if counter == "syscalls" and round(abs(count - budget) * counts["times"]) <= STRAY_SYSCALLS:
            continue
        if count * 100 > budget * (100 + ABOVE_PERCENT):
            found.append(f"{number(count)} {counter} are more than {ABOVE_PERCENT} % above {number(budget)}")
        elif count * 100 < budget * (100 - BELOW_PERCENT):
            found.append(f"{number(count)} {counter} are more than {BELOW_PERCENT} % below {number(budget)}, "
                         "so lower the budget to keep the gain")
    return found
