"""
Servers that boot the real systemd with Shoal's real units, in namespaces, on a network of their own.

systemd sees only the units that are listed here, so it starts none of this host's services. Each boot has new
namespaces and a new /run, and keeps the data root, the settings, the journal and the directory /srv.
"""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import uuid
from pathlib import Path

import privileges
import pytest
from installlib import BUILD, IMAGE, TOP, run
from waiting import wait_for

SYSTEMD = Path("/lib/systemd/systemd")
ROUTER = "192.0.2.254"
STOCK_UNITS = """basic.target final.target local-fs.target multi-user.target network.target network-online.target
    network-pre.target reboot.target remote-fs.target shutdown.target slices.target sockets.target sysinit.target
    systemd-journald.service systemd-journald.socket systemd-reboot.service umount.target""".split()
SHOAL_UNITS = "shoald.service", "shoald.socket", "shoal.slice", "shoal-containers.service"
EVENTS = "/srv/events"  # the tests' containers append to it, and so do the units below, by its path on this host

# It has the dependencies of ifupdown's networking.service.
NETWORK_UNIT = """[Unit]
DefaultDependencies=no
Wants=network.target
Before=network.target network-online.target shutdown.target
Conflicts=shutdown.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -c 'ip address add {address}/24 dev eth0 && ip link set eth0 up && ip route add default via {router}'
ExecStop=/bin/sh -c 'ip link set eth0 down; echo network down >>{events}'
"""
# It has the dependencies of an NFS mount in /etc/fstab.
REMOTE_UNIT = """[Unit]
DefaultDependencies=no
Wants=network-online.target remote-fs.target
After=network-online.target
Before=remote-fs.target umount.target
Conflicts=umount.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/true
ExecStop=/bin/sh -c 'echo remote file systems down >>{events}'
"""

# $1 is the server's directory, $2 its name, and $3 lists its cgroup hierarchies as MOUNT-POINT:OPTIONS.
BOOT = f"""set -e
mount -t tmpfs none "$1/layers"
for directory in etc var/lib; do
    mkdir -p "$1/layers/$directory/upper" "$1/layers/$directory/work"
    mount -t overlay -o "lowerdir=/$directory,upperdir=$1/layers/$directory/upper" \\
        -o "workdir=$1/layers/$directory/work" none /$directory
done
for directory in /run /var/log /usr/local/bin; do mount -t tmpfs -o mode=755 none $directory; done
rm -rf /etc/fstab /etc/machine-id /etc/hostname /etc/shoal /etc/systemd/*
mkdir -p /etc/shoal /var/lib/shoal /var/log/journal /run/systemd/journal
cp "$1/machine-id" /etc/machine-id
echo "$2" >/etc/hostname
grep -q ^shoal: /etc/group || echo shoal:x:1999: >>/etc/group
printf '[Journal]\\nReadKMsg=no\\nAudit=\\n' >/etc/systemd/journald.conf
touch /run/systemd/journal/flushed
mount --bind "$1/settings" /etc/shoal
mount --bind "$1/data" /var/lib/shoal
mount --bind "$1/journal" /var/log/journal
mount --bind "$1/srv" /srv
mount --bind "$1/bin" /usr/local/bin

# systemd must change nothing that the namespaces share with this host.
mount --bind /proc/sys /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,ro /proc/sys
cat /proc/sys/kernel/random/uuid >/run/boot-id
mount --bind /run/boot-id /proc/sys/kernel/random/boot_id
for device in /dev/console /dev/kmsg; do [ ! -e $device ] || mount --bind /dev/null $device; done
mount -t tmpfs none /sys
mount -t sysfs -o ro none /sys
mount -t tmpfs none /sys/fs/cgroup
for hierarchy in $3; do
    mkdir -p "${{hierarchy%%:*}}"
    case $hierarchy in
    *:) mount -t cgroup2 none "${{hierarchy%:}}" ;;
    *) mount -t cgroup -o "${{hierarchy#*:}}" none "${{hierarchy%%:*}}" ;;
    esac
done
mount --make-rshared /
echo ready
read -r _
exec setpriv --bounding-set=-sys_boot,-sys_time,-sys_module env -i container=test \\
    SYSTEMD_UNIT_PATH="$1/units:/run/systemd/transient" \\
    SYSTEMD_GENERATOR_PATH=/nonexistent SYSTEMD_ENVIRONMENT_GENERATOR_PATH=/nonexistent \\
    {SYSTEMD} --unit=multi-user.target </dev/null >/dev/null 2>&1
"""


def cgroup_mounts():
    """Returns the mount point and the controllers of each hierarchy. Those of v2 are empty."""
    rows = (line.split() for line in Path("/proc/self/mounts").read_text().splitlines())
    return {point: "" if kind == "cgroup2" else ",".join(o for o in options.split(",") if o not in ("rw", "relatime"))
            for _, point, kind, options, *_ in rows if kind in ("cgroup", "cgroup2")}


NEEDS = [privileges.needs_privileges,
         pytest.mark.skipif(not (BUILD / "bin/shoald").exists(), reason="needs a build"),
         pytest.mark.skipif(not SYSTEMD.exists(), reason="needs systemd"),
         pytest.mark.skipif("" not in cgroup_mounts().values(), reason="needs cgroup v2")]


class Site(contextlib.ExitStack):
    """A router, and servers that are connected to its bridge. Leaving the context switches them off."""

    def __init__(self, scratch):
        super().__init__()
        self.scratch = scratch
        self.servers = []
        self.router = self.enter_context(subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec cat"],
                                                          stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.router.stdout.readline()
        self.sh(f"ip link add lan up type bridge; ip address add {ROUTER}/24 dev lan; ip link set lo up")
        self.image = scratch / "image.tar"
        run(TOP / "deploy/mkimage", IMAGE, self.image)

    def command(self, *argv):
        return ["nsenter", f"--net=/proc/{self.router.pid}/ns/net", *argv]

    def sh(self, script):
        return run(*self.command("sh", "-ec", script))

    def start(self, *argv, **options):
        """Runs a program on the router until the site ends."""
        process = self.enter_context(subprocess.Popen(self.command(*argv), **options))
        self.callback(process.kill)
        return process

    def server(self, hybrid=False, release=None):
        """Returns a server that has booted and has the image. `release` is for Server.install()."""
        server = Server(self, len(self.servers) + 1, hybrid)
        self.servers.append(server)
        self.callback(server.power_off)
        server.install(release)
        server.boot()
        server.sh(f"shoal load <{self.image}")
        return server


class Server:
    def __init__(self, site, number, hybrid):
        self.site, self.number = site, number
        self.name, self.address = f"s{number}", f"192.0.2.{number}"
        self.directory = site.scratch / self.name
        self.process = self.init = None
        self.boots = 0
        self.hierarchies = {point: options for point, options in cgroup_mounts().items()
                            if not options or (hybrid and options not in ("memory", "cpuset"))}
        self.cgroups = [Path(point, f"shoal-systemd-{os.getpid()}-{number}") for point in self.hierarchies]
        if not hybrid:
            self.hierarchies = {"/sys/fs/cgroup": ""}
        for name in "layers", "settings", "data", "journal", "srv", "bin", "units":
            (self.directory / name).mkdir(parents=True)
        (self.directory / "machine-id").write_text(uuid.uuid4().hex + "\n")
        self.settings = self.directory / "settings/daemon.json"
        self.settings.write_text("{}")
        self.units = self.directory / "units"
        for name in STOCK_UNITS:
            shutil.copy(SYSTEMD.parent / "system" / name, self.units)
        events = self.directory / EVENTS[1:]
        self.unit_add("test-network.service", NETWORK_UNIT.format(address=self.address, router=ROUTER, events=events))
        self.unit_add("test-remote.service", REMOTE_UNIT.format(events=events))
        self.unit_enable("systemd-journald.service", "multi-user.target")
        (self.units / "shoald.service.d").mkdir()
        (self.units / "shoald.service.d/test.conf").write_text("[Service]\nEnvironment=SHOAL_TEST_DISK_FULL_OK=1\n")

    def unit_add(self, name, text):
        (self.units / name).write_text(text)
        self.unit_enable(name, "multi-user.target")

    def unit_enable(self, name, wanted_by):
        link = self.units / f"{wanted_by}.wants" / name
        link.parent.mkdir(exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(f"../{name}")

    def install(self, release=None):
        """Installs this tree, or a release that is given as its commit and the directory of its programs."""
        commit, programs = release or (None, BUILD / "bin")
        for program in programs.glob("shoal*"):
            (self.directory / "bin" / program.name).unlink(missing_ok=True)
            (self.directory / "bin" / program.name).symlink_to(program)
        for name in SHOAL_UNITS:
            if not commit:
                shutil.copy(TOP / "deploy" / name, self.units)
            elif name in run("git", "-C", TOP, "ls-tree", f"{commit}:deploy"):
                (self.units / name).write_text(run("git", "-C", TOP, "show", f"{commit}:deploy/{name}"))
        for name in "shoald.service", "shoald.socket":
            for wanted_by in re.search("(?m)^WantedBy=(.*)", (self.units / name).read_text())[1].split():
                self.unit_enable(name, wanted_by)

    def boot(self):
        """Starts systemd, and waits until the daemon is ready."""
        self.boots += 1
        for cgroup in self.cgroups:
            cgroup.mkdir()
        join = "".join(f"echo 0 >{cgroup}/cgroup.procs; " for cgroup in self.cgroups)
        self.process = subprocess.Popen(
            ["sh", "-ec", join + 'exec "$@"', "sh", "unshare", "--mount", "--net", "--uts", "--ipc", "--cgroup",
             "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", BOOT, "sh", self.directory, self.name,
             " ".join(f"{point}:{options}" for point, options in self.hierarchies.items())],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        assert self.process.stdout.readline() == "ready\n", self.process.stderr.read()
        pid = self.process.pid
        self.init = int(Path(f"/proc/{pid}/task/{pid}/children").read_text())
        self.site.sh(f"ip link add {self.name}-{self.boots} up master lan type veth "
                     f"peer name eth0 address 02:00:00:00:00:{self.number:02x} netns {self.init}")
        print(file=self.process.stdin, flush=True)
        self.wait("the daemon", lambda: self.attempt("systemctl is-active shoald")[0] == 0)

    def shutdown_begin(self):
        os.kill(self.init, signal.SIGRTMIN + 5)

    def shut_down(self, seconds=120):
        """Does what `systemctl reboot` does, up to the restart of the kernel."""
        self.shutdown_begin()
        self.wait("the shutdown", lambda: self.process.poll() is not None, seconds)
        self.power_off()

    def power_off(self):
        if not self.process:
            return
        if self.process.poll() is None:
            os.kill(self.init or self.process.pid, signal.SIGKILL)
        self.process.communicate()
        self.process = self.init = None
        for cgroup in self.cgroups:
            wait_for("the server's cgroups to be removed", lambda: remove_cgroup(cgroup))

    def reboot(self):
        self.shut_down()
        self.boot()

    def attempt(self, script):
        """Runs a shell script, and returns its exit status and its output, including errors."""
        done = subprocess.run(["nsenter", "--target", str(self.init), "--mount", "--net", "--uts", "--pid", "--cgroup",
                               "sh", "-ec", script],
                              env={"PATH": f"/usr/local/bin:{os.environ['PATH']}", "HOME": "/run"},
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=300, check=False)
        return done.returncode, done.stdout.strip()

    def sh(self, script):
        status, output = self.attempt(script)
        assert status == 0, f"{script}\n{output}\n{self.journal()[-3000:]}"
        return output

    def wait(self, what, condition, seconds=60):
        __tracebackhide__ = True
        return wait_for(what, condition, seconds, show=self.journal)

    def journal(self):
        return run("journalctl", "--quiet", "--directory", self.directory / "journal", "--output=short-precise")

    def events(self):
        file = self.directory / EVENTS[1:]
        return file.read_text().splitlines() if file.exists() else []


def remove_cgroup(cgroup):
    for directory, _, _ in os.walk(cgroup, topdown=False):
        with contextlib.suppress(OSError):
            os.rmdir(directory)
    return not cgroup.exists()
