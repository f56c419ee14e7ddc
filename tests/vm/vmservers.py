"""
Two Debian 13 servers as its installer leaves them, on the LAN of vmsite.py's router.

They use ifupdown, which takes the network down at shutdown; systemd-networkd would leave the addresses in place and
hide a wrong order. Each has ufw, git, an SSH server, an empty second disk, and an NFS server for the other one. /shoal
holds the package of the previous release, in dist/ that of this build, and the files of an image with Redis.
"""

import contextlib
import http.server
import os
import re
import shutil
import socket
import subprocess
import sys
import tarfile
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

from registrylib import listen_in
from releases import PREVIOUS_RELEASE
from waiting import wait_for

import vmdisk
import vmimage
import vmlib
import vmrelease
import vmsite

sys.path += [str(vmimage.TOP / "tests/host"), str(vmimage.TOP / "tests/cluster")]
import cgrouplib  # noqa: E402
import storagelib  # noqa: E402

DEBIAN = "trixie"
PACKAGES = ("busybox-static", "e2fsprogs", "git", "ifupdown", "iptables", "libpam-systemd", "nfs-kernel-server",
            "openssh-client", "openssh-server", "tzdata", "ufw")
SECOND_DISK = "/dev/vdb"
EXPORT = "/srv/share"
RECORDER_PORT = 7000
REPOSITORY_PORT = 8000


def missing():
    """Returns the reason why the servers cannot run here, or None."""
    if not os.path.exists("/dev/net/tun"):
        return "needs /dev/net/tun"
    if not shutil.which("redis-server"):
        return "needs redis-server (deploy/deps --tests)"
    if subprocess.run(["git", "-C", vmimage.TOP, "cat-file", "-e", PREVIOUS_RELEASE], capture_output=True).returncode:
        return f"needs the commit {PREVIOUS_RELEASE}; run git fetch --unshallow"
    return vmlib.missing(vmdisk.recipe(DEBIAN, PACKAGES))


def previous_package():
    """Returns the package of the previous release. Its own scripts build it once, and it is cached with the images."""
    def build(into):
        source = into / "source"
        vmimage.call("git", "clone", "--quiet", "--shared", "--no-checkout", vmimage.TOP, source)
        vmimage.call("git", "-C", source, "checkout", "--quiet", PREVIOUS_RELEASE)
        vmimage.call(source / "deploy/build")
        vmimage.call(source / "deploy/release", "--build", source / "build", "--out", source / "dist")
        shutil.copy(next(source.glob("dist/*.deb")), into / "shoal.deb")
        shutil.rmtree(source)

    return vmimage.kept(("package", PREVIOUS_RELEASE), build) / "shoal.deb"


def write_redis_files(path):
    """Writes an archive for `shoal import` with the host's Redis, its libraries and BusyBox."""
    redis = shutil.which("redis-server")
    files = {library: library for library in re.findall(r"(/\S+) \(0x", vmimage.call("ldd", redis))}
    with tarfile.open(path, "w", dereference=True) as archive:
        for name, source in {**files, "bin/redis-server": redis, "bin/busybox": shutil.which("busybox")}.items():
            archive.add(source, name)


def serve_repository(router, directory):
    """Serves a directory to restic from the router. Returns the repository's URL."""
    server = http.server.ThreadingHTTPServer(None, storagelib.RestHandler, bind_and_activate=False)
    server.repository = SimpleNamespace(path=directory, intercept=lambda *request: None)
    server.socket.close()
    server.socket = router.stack.enter_context(listen_in(router.network, vmsite.ROUTER, REPOSITORY_PORT))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    router.stack.callback(server.shutdown)
    return f"rest:http://user:{storagelib.SECRET}@{vmsite.ROUTER}:{REPOSITORY_PORT}/"


class Redis(contextlib.AbstractContextManager):
    """A connection from the router to the Redis behind a server's published port. Failures raise OSError."""

    def __init__(self, router, server, port):
        with router.socket(socket.AF_INET, socket.SOCK_STREAM) as connection:
            connection.settimeout(60)
            connection.connect((server.address(4), port))
            self.stream = connection.makefile("rw")

    def __exit__(self, *error):
        self.stream.close()

    def number(self, command, kind):
        """Sends a command, and returns the number in the first line of a response of that kind."""
        print(command, file=self.stream, flush=True)
        line = self.stream.readline()
        if not line.startswith(kind):
            raise ConnectionError(f"the response to {command} is {line!r}")
        return int(line[1:])

    def append(self, row):
        self.number(f"RPUSH rows {row}", ":")

    def rows(self):
        """Returns all rows. In the response, a line with its length precedes each."""
        return [self.stream.readline().strip() for _ in range(2 * self.number("LRANGE rows 0 -1", "*"))][1::2]


class Recorder:
    """A TCP server on the router. It keeps the one line that each client sends, and answers "ok"."""

    def __init__(self, router):
        self.lines = []
        self.server = router.stack.enter_context(router.socket(socket.AF_INET, socket.SOCK_STREAM))
        self.server.bind((vmsite.ROUTER, RECORDER_PORT))
        self.server.listen()
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while self.server.fileno() >= 0:
            with contextlib.suppress(OSError), self.server.accept()[0] as client, client.makefile() as stream:
                client.settimeout(30)
                if (line := stream.readline()).endswith("\n"):
                    self.lines.append(line.strip())
                    client.sendall(b"ok\n")


class Server(vmsite.Node):
    """Its console.log has the journal of all its boots."""

    def __init__(self, work, number, router):
        super().__init__(work, number, router)
        self.words = "net.ifnames=0 systemd.journald.forward_to_console=1 systemd.mask=serial-getty@ttyS0.service"
        vmimage.call("truncate", "-s", vmdisk.DISK, self.work / "second-disk")
        self.stack.callback((self.work / "second-disk").unlink)

    def image(self):
        return vmdisk.image(DEBIAN, PACKAGES)

    def add(self, into):
        shutil.copy(previous_package(), into / "previous.deb")
        write_redis_files(into / "redis.tar")
        (into / "dist").mkdir()
        shutil.copy(vmrelease.find("*amd64.deb"), into / "dist")

    def hardware(self, image):
        disk = self.work / "second-disk"
        return [*super().hardware(image), "-drive", f"file={disk},format=raw,if=virtio,cache=unsafe"]

    def write(self, path, text):
        self.sh(f"mkdir -p {os.path.dirname(path)}; cat >{path} <<'END'\n{text.strip()}\nEND")

    def set_up(self):
        """Gives the server its name and address, and exports a directory by NFS."""
        self.write("/etc/network/interfaces", "auto lo eth0\niface lo inet loopback\niface eth0 inet static\n"
                   f"address {self.address(4)}/24\ngateway {vmsite.ROUTER}")
        self.write("/etc/exports", f"{EXPORT} 192.0.2.0/24(rw,sync,fsid=0,no_root_squash,no_subtree_check)")
        self.write("/etc/nfs.conf.d/grace.conf", "[nfsd]\ngrace-time=10")
        self.sh(f"""echo {self.name} >/etc/hostname; hostname {self.name}; echo 127.0.1.1 {self.name} >>/etc/hosts
                    systemctl disable --now systemd-networkd.socket systemd-networkd; ip address flush eth0
                    mkdir -p {EXPORT}; systemctl restart networking nfs-server""")


class Witness:
    """A daemon `c` of this build in namespaces of the host. It runs no task, and serves as a third manager."""

    ADDRESS = "192.0.2.3"

    def __init__(self, work, router):
        stack = router.stack
        root = stack.enter_context(tempfile.TemporaryDirectory(prefix="shoal-"))  # a socket needs a short path
        cgroup = os.path.basename(root)
        self.host = f"unix://{root}/s.sock"
        script = f"""hostname c; ip link add eth0 type veth peer name c netns {router.process.pid}
                     ip address add {self.ADDRESS}/24 dev eth0; ip link set eth0 up; ip link set lo up
                     echo {{}} >{root}/daemon.json; echo up; exec "$@" """
        stack.callback(cgrouplib.remove_tree, cgroup)
        with open(work / "c.log", "wb") as log:
            process = stack.enter_context(subprocess.Popen(
                ["unshare", "--net", "--mount", "--uts", "sh", "-ec", script, "sh", vmlib.BUILD / "bin/shoald",
                 "--data-root", f"{root}/data", "--exec-root", f"{root}/run", "--host", self.host,
                 "--config-file", f"{root}/daemon.json", "--cgroup-parent", f"/{cgroup}"],
                stdout=subprocess.PIPE, stderr=log))
        stack.callback(process.terminate)
        assert process.stdout.readline() == b"up\n"
        router.sh("ip link set dev c master lan up")
        wait_for("the witness listens", lambda: os.path.exists(f"{root}/s.sock"), vmsite.SLOW_S)

    def shoal(self, *arguments):
        return vmimage.call(vmlib.BUILD / "bin/shoal", "--host", self.host, *arguments)


class Servers:
    """The servers `a` and `b`, and the witness. Root on `a` can log in to both servers with SSH."""

    def __init__(self, work, stack):
        self.router = vmsite.Router(stack)
        self.recorder = Recorder(self.router)
        self.witness = Witness(work, self.router)
        self.a, self.b = self.both = Server(work / "a", 1, self.router), Server(work / "b", 2, self.router)
        for server in self.both:
            server.power_on()
        self.on_both(lambda server: (server.answer(), server.set_up()))
        key = self.a.sh("ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519; cat ~/.ssh/id_ed25519.pub")
        self.on_both(lambda server: server.write("/root/.ssh/authorized_keys", key))
        self.a.write("/root/.ssh/config", "StrictHostKeyChecking accept-new")

    def on_both(self, function):
        with ThreadPoolExecutor() as pool:
            return list(pool.map(function, self.both))

    def other(self, server):
        return self.b if server is self.a else self.a

    def wait(self, what, condition):
        def show():
            return "\n".join(server.last_words()[-1900:] for server in self.both)

        return wait_for(what, condition, vmsite.SLOW_S, 3, show)
