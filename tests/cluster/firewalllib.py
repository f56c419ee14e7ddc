"""The real ufw on a node, and the findings of `shoald --check` about firewalls."""

import os
import re
import shutil
import subprocess

import outside
from swarmlib import BIN


def check(swarm, node="w1"):
    """Returns the level and the text of each finding of `shoald --check` about firewalls."""
    directory = swarm.dir / node
    done = swarm.tool("in", node, BIN / "shoald", "--check", f"--data-root={directory}/data",
                      f"--config-file={directory}/daemon.json", f"--pidfile={directory}/shoald.pid",
                      f"--host=unix://{swarm.socket(node)}")
    return re.findall(r"^(\w+) +firewall +(.*(?:\n +Remedy: .*)?)", done.stdout, re.MULTILINE)


def real_ufw(network, directory):
    """Returns a function that runs the real ufw in a network namespace; its settings are in `directory`."""
    root = outside.ufw_root()
    shutil.copytree(root / "etc", directory / "etc")
    for file in (*root.glob("usr/share/ufw/iptables/*.rules"), root / "usr/share/ufw/ufw.conf"):
        shutil.copy(file, directory / "etc/ufw")
    with open(directory / "etc/default/ufw", "a") as settings:
        settings.write('IPT_SYSCTL=""\nIPT_MODULES=""\n')
    (directory / "lib/ufw").mkdir(parents=True)
    for script in root.glob("**/lib/ufw/ufw-init*"):
        shutil.copy(script, directory / "lib/ufw")
    (directory / "usr").symlink_to(root / "usr")

    def ufw(*argv):
        done = subprocess.run(
            ["nsenter", f"--net={network}", "/usr/bin/python3", "-B", root / "usr/sbin/ufw",
             f"--rootdir={directory}", f"--datadir={directory}", *argv], capture_output=True, text=True, timeout=300,
            env={**os.environ, "PYTHONPATH": str(root / "usr/lib/python3/dist-packages")}, check=False)
        assert done.returncode == 0, done.stdout + done.stderr

    return ufw
