"""
A disposable host for installing Shoal: this host's own files under overlays, in mount, network and PID namespaces.

The daemon, its containers, dpkg and rpm are real. systemctl.sh stands in for systemd.
"""

import contextlib
import os
import re
import shutil
import subprocess
from pathlib import Path

import outside
from waiting import wait_for

HERE = Path(__file__).resolve().parent
TOP = HERE.parents[1]
BUILD = Path(os.environ.get("SHOAL_BUILD", TOP / "build"))
IMAGE = "test:1"
STARTS = "/var/lib/shoal/volumes/data/_data/starts"  # a line for each start of the container `kept`
SETTINGS = "/etc/shoal/daemon.json"

# $1 is an empty directory, and $2 the name of the host's cgroup, which it sees as the root of each hierarchy.
BOOT = f"""set -e
mount -t tmpfs none "$1"
for directory in usr etc opt var/lib var/log var/cache; do
    mkdir -p "$1/$directory/upper" "$1/$directory/work"
    mount -t overlay -o "lowerdir=/$directory,upperdir=$1/$directory/upper,workdir=$1/$directory/work" none /$directory
done
mount -t tmpfs -o mode=755 none /run
mkdir -p /run/systemd/system /run/home /run/bin /var/lib/shoal
mount -t tmpfs none /var/lib/shoal
rm -rf /etc/shoal /opt/shoal /var/lib/dpkg/lock* /var/lib/man-db/auto-update
for hierarchy in $(findmnt -nl -t cgroup,cgroup2 -o TARGET); do
    mkdir "$hierarchy/$2"
    for file in cpuset.cpus cpuset.mems; do
        [ ! -e "$hierarchy/$file" ] || cat "$hierarchy/$file" >"$hierarchy/$2/$file"
    done
    mount --bind "$hierarchy/$2" "$hierarchy"
done
cp {HERE}/systemctl.sh /run/bin/systemctl
printf '#!/bin/sh\\ntail /run/systemd/journal\\n' | install /dev/stdin /run/bin/journalctl
ip link set lo up
echo up
cat # while it waits, the shell reaps orphans
exit
"""


def run(*argv, **options):
    done = subprocess.run([str(a) for a in argv], capture_output=True, text=True, timeout=300, check=False, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def release_tree(directory):
    """Returns the unpacked release of the current build."""
    run(TOP / "deploy/release", "--build", BUILD, "--programs", outside.programs_root(), "--tree",
        "--out", directory)
    return next(directory.glob("shoal-*-linux-*"))


def variant(tree, directory, **facts):
    """Returns a copy of a tree with other facts in share/release. It consists of hard links; see replace()."""
    copy = Path(shutil.copytree(tree, directory, symlinks=True, copy_function=os.link))
    text = (tree / "share/release").read_text()
    for key, value in facts.items():
        text = re.sub(f"(?m)^{key}=.*", f"{key}={value}", text)
    replace(copy / "share/release", text, 0o644)
    return copy


def replace(file, text, mode=0o755):
    file.unlink()
    file.write_text(text)
    file.chmod(mode)


class Host:
    def __init__(self, scratch):
        self.scratch = scratch
        self.cgroup = f"shoal-install-{os.getpid()}"
        self.env = {"PATH": f"/run/bin:/usr/local/bin:{os.environ['PATH']}:/usr/bin", "HOME": "/run/home",
                    "SHOAL_TEST_DISK_FULL_OK": "1"}
        (scratch / "layers").mkdir()
        self.init = subprocess.Popen(["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc",
                                      "sh", "-c", BOOT, "sh", scratch / "layers", self.cgroup],
                                     stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def __enter__(self):
        if self.init.stdout.readline() != "up\n":
            self.__exit__()
            raise AssertionError("cannot set up the host")
        return self

    def __exit__(self, *_):
        self.init.communicate()
        for hierarchy in run("findmnt", "-nl", "-t", "cgroup,cgroup2", "-o", "TARGET").split():
            wait_for("the host's cgroups to be removed", lambda: self._remove(Path(hierarchy, self.cgroup)))

    @staticmethod
    def _remove(cgroup):
        for directory, _, _ in os.walk(cgroup, topdown=False):
            with contextlib.suppress(OSError):
                os.rmdir(directory)
        return not cgroup.exists()

    def attempt(self, script):
        """Runs a shell script, and returns its exit status and its output, including errors."""
        spaces = f"/proc/{self.init.pid}/ns"
        done = subprocess.run(["nsenter", f"--mount={spaces}/mnt", f"--net={spaces}/net",
                               f"--pid={spaces}/pid_for_children", "sh", "-ec", script],
                              env=self.env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, timeout=300, check=False)
        return done.returncode, done.stdout.strip()

    def sh(self, script):
        status, output = self.attempt(script)
        assert status == 0, f"{script}\n{output}"
        return output

    def fails(self, script):
        status, output = self.attempt(script)
        assert status != 0, f"{script}\n{output}"
        return output

    def daemon(self):
        """Returns the PID and the program of the service."""
        pid = self.sh("systemctl show --property=MainPID --value shoald.service")
        return pid, self.attempt(f"readlink /proc/{pid}/exe")[1]

    def start_container(self, options=""):
        """Starts the container `kept`, which has a volume, and returns its state and PID."""
        self.sh(f"""{TOP}/deploy/mkimage {IMAGE} /run/image.tar; shoal load </run/image.tar
                    shoal run -d --name kept --restart always --stop-timeout 0 -v data:/data {options} {IMAGE} \\
                        sh -c 'echo $$ >>/data/starts; exec sleep 1000'""")
        wait_for("the container to write", lambda: self.attempt(f"test -s {STARTS}")[0] == 0)
        return self.container()

    def container(self):
        return self.sh("shoal inspect --format '{{.State.Status}} {{.State.Pid}}' kept")

    def stale_files(self):
        """Returns the processes, interfaces, nftables tables and runtime files that have Shoal's name."""
        found = self.sh("cat /proc/[0-9]*/comm 2>/dev/null || true; ip link; nft list tables; ls -d /run/*")
        return [line for line in found.splitlines() if "shoal" in line and not line.endswith(".lock")]

    def files(self):
        """Returns the files that have Shoal's name in their path and were added to /usr, /opt and /etc."""
        found = self.sh(f"cd {self.scratch}/layers; find usr/upper opt/upper etc/upper -path '*shoal*' ! -type c")
        return sorted("/" + line.replace("/upper", "", 1) for line in found.splitlines())
