"""
Hosts for `shoal node add` and `shoal node upgrade`: a cluster whose nodes each have their own /opt and /run, and can be
reached with `ssh`. The releases have a stand-in for install.sh, which needs no systemd. tests/vm/test_nodes.py has the
real one.
"""

import hashlib
import os
import shutil
import subprocess
import tarfile

import pytest
from faultlib import FaultCluster
from swarmlib import BIN, TOOL
from trafficlib import node_address
from waiting import wait_for

ARCH = {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine]
SSHD = "/usr/sbin/sshd"

# A hook can delay the installation, or fail it. The daemon restarts if its programs change.
INSTALLER = """set -e
host=$(uname -n)
echo "$host${{1:+:package}}" >>{base}/installed
[ ! -e {base}/hook ] || . {base}/hook
echo "the installer prints a line"
before=$(readlink /opt/bin || echo {built})
ln -sfn {programs} /opt/bin
if [ "$before" != {programs} ]; then
    echo 'exec {programs}/shoald "$@"' >{preloads}/$host.env
    for verb in stop start; do nsenter --mount=/proc/{pid}/ns/mnt {tool} --dir {dir} $verb "$host"; done
fi
"""


def script(path, text):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


class Hosts(FaultCluster):
    """`first` is the directory of the programs that the hosts start with."""

    def __init__(self, managers, workers, *flags, first=BIN, **options):
        super().__init__(managers, workers, *flags, shoald=first / "shoald", **options)
        self.version = subprocess.check_output([BIN / "shoal", "--version"], text=True).split()[-1]
        self.newer = "9" + self.version[1:]
        self.path = f"/opt/bin:{os.environ['PATH']}"
        (self.base / "client").mkdir()
        (self.base / "installed").touch()
        files = f"/proc/{os.getpid()}/root{self.dir}/ns"
        names = "".join(f"{n} | {node_address(n)}) host={n} ;;\n" for n in self.nodes)
        script(self.base / "enter", f'case $1 in\n{names}*) echo "no route to $1" >&2; exit 255 ;;\nesac\nshift\n'
               f'exec nsenter --net={files}/$host.net --mount={files}/$host.mnt --uts={files}/$host.uts -- "$@"')
        self.ssh(f'while [ "$1" != -- ]; do shift; done; exec {self.base}/enter "$2" sh -c "$3"')
        for node in self.nodes:
            self.sh(node, "mount -t tmpfs tmpfs /opt; mount -t tmpfs tmpfs /run; mkdir /run/shoal /run/sshd; "
                    f"ln -s {self.socket(node)} /run/shoal/shoal.sock")
            if options.get("formed", True) or node == "m1":
                self.sh(node, f"ln -s {first} /opt/bin")
        if not options.get("formed", True):
            self.sh("m1", f"shoal swarm init --advertise-addr {node_address('m1')}")

    def ssh(self, text):
        """Replaces the client's `ssh` with a script."""
        script(self.base / "client/ssh", f'echo "$*" >>{self.base}/logins\n{text}')

    def use_sshd(self):
        """Makes `ssh` the real client, which reaches a real sshd on each host."""
        if not (os.path.exists(SSHD) and shutil.which("ssh")):
            pytest.skip("needs the package openssh-server")
        base = self.base
        for name in "host", "user":
            subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", base / name], check=True)
        (base / "known").write_text("* " + (base / "host.pub").read_text())
        (base / "sshd_config").write_text(f"HostKey {base}/host\nAuthorizedKeysFile {base}/user.pub\nStrictModes no\n"
                                          f"SetEnv PATH={self.path} HOME={base}\n")
        (base / "ssh_config").write_text(
            f"IdentityFile {base}/user\nUserKnownHostsFile {base}/known\nBatchMode yes\n"
            f"KexAlgorithms curve25519-sha256\n"
            f"ProxyCommand {base}/enter %h {SSHD} -i -E {base}/sshd.log -f {base}/sshd_config\n")
        self.ssh(f'exec {shutil.which("ssh")} -F {base}/ssh_config "$@"')

    def programs(self, version):
        """Returns a directory with the programs of this build, which report `version` as theirs."""
        directory = BIN if version == self.version else self.base / f"bin-{version}"
        if not directory.exists():
            directory.mkdir()
            for name in "shoal", "shoald", "shoal-shim", "shoal-init", "shoal-log", "shoal-compose", "shoal-unpack":
                (directory / name).write_bytes((BIN / name).read_bytes().replace(
                    self.version.encode() + b"\0", version.encode() + b"\0"))
                (directory / name).chmod(0o755)
        return directory

    def tree(self, version):
        """Returns an unpacked release."""
        tree = self.base / f"shoal-{version}-linux-{ARCH}"
        tree.mkdir(exist_ok=True)
        (tree / "install.sh").write_text(INSTALLER.format(
            base=self.base, programs=self.programs(version), built=BIN, preloads=self.preloads, pid=os.getpid(),
            tool=TOOL, dir=self.dir))
        return tree

    def dist(self, version):
        """Returns a directory with a release tarball and its checksum."""
        dist, tree = self.base / f"dist-{version}", self.tree(version)
        dist.mkdir(exist_ok=True)
        tarball = dist / f"{tree.name}.tar.gz"
        with tarfile.open(tarball, "w:gz") as tar:
            tar.add(tree, tree.name)
        (dist / "SHA256SUMS").write_text(f"{hashlib.sha256(tarball.read_bytes()).hexdigest()}  {tarball.name}\n")
        return dist

    def deb(self, version):
        """Returns a directory with only the .deb of a release."""
        directory, root = self.base / f"deb-{version}", self.base / f"root-{version}"
        shutil.copytree(self.tree(version), root / "usr/lib/shoal")
        (root / "DEBIAN").mkdir(mode=0o755)
        (root / "DEBIAN/control").write_text(f"Package: shoal\nVersion: {version}\nArchitecture: {ARCH}\n")
        directory.mkdir()
        subprocess.run(["dpkg-deb", "-Znone", "--build", root, directory], capture_output=True, check=True)
        return directory

    def register_deb(self, node, status="install ok installed"):
        """Makes dpkg on one host list the package shoal."""
        self.sh(node, f"printf 'Package: shoal\\nStatus: {status}\\nVersion: 1\\nArchitecture: {ARCH}\\n' "
                ">/run/status; mount --bind /run/status /var/lib/dpkg/status")

    def hook(self, text):
        """Sets shell commands that the installer runs first, with the node's name in $host."""
        (self.base / "hook").write_text(text + "\n")

    def installed(self):
        """Returns the hosts on which an installer has started since the last call, as HOST or HOST:package."""
        hosts = (self.base / "installed").read_text().split()
        (self.base / "installed").write_text("")
        return hosts

    def spawn(self, node, *command):
        return subprocess.Popen([self.base / "enter", node, *command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, text=True,
                                env={"PATH": f"{self.base}/client:{self.path}", "HOME": self.base})

    def run(self, node, *command, code=0):
        with self.spawn(node, *command) as process:
            try:
                output = process.communicate(timeout=600)[0]
            finally:
                process.kill()
        assert process.returncode == code, output
        return output

    def sh(self, node, line):
        return self.run(node, "sh", "-ec", line).strip()

    def node_command(self, *words, code=0):
        """Runs `shoal node WORDS` on m1, and returns its output."""
        return self.run("m1", BIN / "shoal", "node", *words, code=code)

    def interrupt(self, text, *words, meanwhile=None):
        """Runs `shoal node WORDS` on m1, and kills it once it has printed `text` and meanwhile() is true."""
        with self.spawn("m1", BIN / "shoal", "node", *words) as process:
            try:
                lines = []
                while not lines or text not in lines[-1]:
                    lines.append(process.stdout.readline())
                    assert lines[-1], "".join(lines)
                if meanwhile:
                    wait_for(f"the step after {text}", meanwhile, 120)
            finally:
                process.kill()

    def listed(self):
        """Returns the swarm's nodes by their names."""
        nodes = wait_for("the list of nodes", lambda: self.get("m1", "/nodes?consistent=1"), 60)
        by_name = {n["Description"]["Hostname"]: n for n in nodes}
        assert len(by_name) == len(nodes)
        return by_name

    def versions(self):
        return {name: n["Description"]["Engine"]["EngineVersion"] for name, n in self.listed().items()}

    def wait_clean(self):
        for node in self.nodes:
            wait_for(f"no upload is left on {node}", lambda node=node: "upload" not in self.sh(node, "ls -A /opt"))
