"""The real ufw and firewalld on a node, and the findings of `shoald --check` about firewalls."""

import contextlib
import os
import re
import shutil
import subprocess

import outside
from swarmlib import BIN
from waiting import wait_for

BUS = """<busconfig><type>system</type><listen>unix:path=/run/dbus/system_bus_socket</listen>
<policy context="default"><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy>
</busconfig>"""
FIREWALLD = """mount -t overlay -o "lowerdir=$1,upperdir=upper,workdir=work" root root
mount --rbind /dev root/dev; mount -t proc proc root/proc
chroot root dbus-daemon --config-file=/etc/bus.conf --fork --nopidfile --nosyslog
exec chroot root /usr/sbin/firewalld --nofork --nopid --log-target console"""


def check(swarm, node="w1"):
    """Returns the level and the text of each finding of `shoald --check` about firewalls."""
    directory = swarm.dir / node
    done = swarm.tool("in", node, BIN / "shoald", "--check", f"--data-root={directory}/data",
                      f"--config-file={directory}/daemon.json", f"--pidfile={directory}/shoald.pid",
                      f"--exec-root={directory}/run", f"--host=unix://{swarm.socket(node)}", check=False)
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


@contextlib.contextmanager
def real_firewalld(network, directory):
    """Runs the real firewalld in a network namespace, and gives a function that runs firewall-cmd."""
    for name in "root", "work", "upper/etc", "upper/run/dbus":
        (directory / name).mkdir(parents=True)
    (directory / "upper/etc/bus.conf").write_text(BUS)
    for name in "passwd", "group":
        shutil.copy(f"/etc/{name}", directory / "upper/etc")
    env = {**os.environ, "PATH": os.environ["PATH"] + ":/usr/sbin:/usr/bin"}  # The runner's is not in the chroot.
    with open(directory / "log", "w") as log:
        outer = subprocess.Popen(["nsenter", f"--net={network}", "unshare", "--mount", "--pid", "--kill-child", "sh",
                                  "-ec", FIREWALLD, "sh", outside.firewalld_root()],
                                 cwd=directory, env=env, stdout=log, stderr=log)

    def command(*argv, check=True):
        done = subprocess.run(["nsenter", f"--mount=/proc/{outer.pid}/ns/mnt", "chroot", directory / "root",
                               "/usr/bin/firewall-cmd", *argv], capture_output=True, text=True, timeout=300)
        assert done.returncode == 0 or not check, done.stdout + done.stderr
        return done.returncode == 0

    try:
        wait_for("firewalld", lambda: command("--state", check=False), 120, every=0.5,
                 show=(directory / "log").read_text)
        yield command
    finally:
        outer.kill()
        outer.wait()
