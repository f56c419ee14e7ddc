"""
The programs that a tier declares.

A test that runs a program which only another tier installs passes on a developer's host and fails on a fresh one.
The runner therefore gives tests a PATH with only the programs that a minimal Debian has after `deploy/deps --for`.
"""

import os
import re
import shutil
import subprocess
from pathlib import Path

from .jobs import TOP

DIRECTORIES = ("/usr/sbin", "/usr/bin", "/sbin", "/bin")
BASE_PACKAGES = ("apt", "mount")  # in every Debian installation, but not marked as essential
# Programs that a group uses wherever the host has them, because they need not come from Debian's packages.
FROM_ANYWHERE = {"unit": ("ccache",), "daemon": ("docker",), "lint": ("micromamba",),
                 "slow": ("containerd", "dockerd", "micromamba", "runc")}
FIELDS = "${db:Status-Status}\t${binary:Package}\t${Essential}\t${Provides}\t${Pre-Depends}, ${Depends}\n"


def query(*args):
    return subprocess.run(["dpkg-query", *args], capture_output=True, text=True, errors="replace").stdout.splitlines()


def package_names(text, separator):
    """Returns the names in a list such as "gcc (>= 12) | python3:any"."""
    return [found[0] for entry in text.split(separator) if (found := re.search(r"[^\s:(]+", entry))]


def with_dependencies(wanted):
    """Returns the installed packages among `wanted` and the essential ones, with everything that they depend on."""
    providers, dependencies, pending = {}, {}, list(wanted)
    for line in query("--show", "--showformat", FIELDS):
        status, package, essential, provides, depends = line.split("\t")
        if status != "installed":
            continue
        name = package.partition(":")[0]
        providers[name], dependencies[package] = package, depends
        for virtual in package_names(provides, ","):
            providers.setdefault(virtual, package)
        if essential == "yes":
            pending.append(name)
    found = set()
    while pending:
        package = providers.get(pending.pop())
        if package and package not in found:
            found.add(package)
            for alternatives in dependencies[package].split(","):
                pending += [name for name in package_names(alternatives, "|") if name in providers][:1]
    return found


def declared(groups):
    """Returns {name: path} of the installed programs that the groups of `deploy/deps --for` declare."""
    anywhere = {name: path for group in groups for name in FROM_ANYWHERE.get(group, ()) if (path := shutil.which(name))}
    owners = [line.partition(":")[0] for line in query("--search", *anywhere.values())]
    listed = subprocess.run([TOP / "deploy/deps", "--list", "--for", ",".join(groups)], check=True,
                            capture_output=True, text=True).stdout.split()
    files = set(query("--listfiles", *with_dependencies([*BASE_PACKAGES, *listed, *owners])))
    programs = {os.path.basename(file): file for file in sorted(files) if os.path.dirname(file) in DIRECTORIES}
    # No package lists the links that update-alternatives creates, such as cc, awk and iptables.
    for link in (path for directory in DIRECTORIES for path in Path(directory).glob("*") if path.is_symlink()):
        alternative = link.readlink()
        if alternative.parent == Path("/etc/alternatives") and alternative.is_symlink() and \
                str(alternative.readlink()) in files:
            programs.setdefault(link.name, str(link))
    return programs | anywhere


def link_declared(groups, directory):
    """Fills the directory with links to the declared programs. Tests run some of them as other users."""
    directory.chmod(0o755)
    for name, path in declared(groups).items():
        (directory / name).symlink_to(path)
