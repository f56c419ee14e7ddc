"""
`shoal node add` and `shoal node upgrade` on two stock Debian machines, with sshd, sudo and the release tarball.

The tests share the machines and run in order. tests/cluster/test_node_upgrade.py has larger swarms and more failures.
"""

import contextlib
import hashlib
import os
import shlex
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from waiting import wait_for

import vmdisk
import vmimage
import vmlib
import vmrelease
import vmsite

PACKAGES = ("openssh-server", "sudo")
MISSING = (vmlib.missing(vmdisk.recipe(vmimage.codename(), PACKAGES)) if os.path.exists("/dev/net/tun")
           else "needs /dev/net/tun")
pytestmark = [pytest.mark.systems, pytest.mark.skipif(MISSING is not None, reason=MISSING or "")]

NEWER_MAJOR = "9"
PORT = 8080
SERVE = "mkdir -p /srv; hostname >/srv/index.html; exec httpd -f -h /srv"
ADD = "shoal node add --timeout 20m admin@192.0.2.2"
UPGRADE = "shoal node upgrade --timeout 20m --release /shoal/dist"
SLOW_S = 1200


def versions():
    """Returns the version of the release, and the newer one that the tests derive from it."""
    version = vmrelease.tarball().name.split("-")[1]
    return version, NEWER_MAJOR + version[1:]


def make_newer_release(dist):
    """Writes a tarball that differs from the release only in the version that it reports."""
    old, new = (version.encode() for version in versions())
    name = vmrelease.tarball().name.replace(*versions())
    tree = dist / name.removesuffix(".tar.gz")
    tree.mkdir(parents=True)
    vmimage.call("tar", "-xzf", vmrelease.tarball(), "--strip-components=1", "-C", tree)
    for file, end in ("lib/shoald", b"\0"), ("lib/shoal", b"\0"), ("share/release", b"\n"):
        (tree / file).write_bytes((tree / file).read_bytes().replace(old + end, new + end))
    vmimage.call("tar", "-I", "gzip -1", "-cf", dist / name, "-C", dist, tree.name)
    shutil.rmtree(tree)
    (dist / "SHA256SUMS").write_text(f"{hashlib.sha256((dist / name).read_bytes()).hexdigest()}  {name}\n")


class Server(vmsite.Node):
    """Only the first one has release files."""

    def __init__(self, work, number, router):
        super().__init__(work, number, router)
        self.words += " systemd.default_timeout_start_sec=20min"  # for a busy host

    def image(self):
        return vmdisk.image(vmimage.codename(), PACKAGES)

    def add(self, into):
        if self.number == 1:
            shutil.copy(vmrelease.tarball(), into)
            make_newer_release(into / "dist")

    def wait(self, what, condition):
        return wait_for(what, condition, SLOW_S, 1, lambda: self.sh("cat /run/output || true"))

    def start(self, command):
        """Starts a command in the background. Its output goes to /run/output, and its exit status after that."""
        line = f"sh -c 'echo $$ >/run/pid; exec {command}'; echo status $?"
        self.sh(f": >/run/output; HOME=/root setsid sh -c {shlex.quote(line)} >>/run/output 2>&1 </dev/null &")

    def printed(self, text):
        output = self.sh("cat /run/output")
        assert text in output or "\nstatus " not in f"\n{output}", output
        return output if text in output else None

    def complete(self, command, status=0):
        self.start(command)
        output = self.wait(f"{command} exits", lambda: self.printed(f"status {status}"))
        print(output)
        return output

    def interrupt(self, command, text):
        """Kills the command once it has printed `text`. Its connections break, and nothing is cleaned up."""
        self.start(command)
        self.sh(f"until grep -qE '{text}|^status' /run/output; do sleep 0.2; done; kill -KILL $(cat /run/pid)")
        print(self.wait(f"{command} is killed", lambda: self.printed("status 137")))

    def has_no_upload(self):
        return "upload" not in self.sh("ls -A /opt")


@pytest.fixture(scope="module", name="site")
def fixture_site(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        work, router = tmp_path_factory.mktemp("nodes"), vmsite.Router(stack)
        a, b = Server(work / "a", 1, router), Server(work / "b", 2, router)
        for server in a, b:
            server.power_on()
        for server in a, b:
            server.answer()
            server.sh(f"hostname {server.name}; echo 127.0.1.1 {server.name} >>/etc/hosts; "
                      f"sed -i 's/10.88.0.11/{server.address(4)}/; s/10.88.0.1$/{vmsite.ROUTER}/' "
                      "/etc/systemd/network/uplink.network; systemctl restart systemd-networkd")
        key = a.sh("ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519; cat /root/.ssh/id_ed25519.pub")
        b.sh(f"useradd -m admin; mkdir ~admin/.ssh; echo {key} >~admin/.ssh/authorized_keys; systemctl start ssh")
        a.sh(f"echo {b.address(4)} {b.sh('cat /etc/ssh/ssh_host_ed25519_key.pub')} >/root/.ssh/known_hosts")
        a.complete("tar -xzf /shoal/shoal-*.tar.gz -C /root")
        a.complete("/root/shoal-*/install.sh")
        a.sh("rm -r /root/shoal-*; shoal load -i /shoal/image.tar; "
             f"shoal swarm init --advertise-addr {a.address(4)} --autolock --dispatcher-heartbeat 2m")
        yield router, a, b


@contextlib.contextmanager
def requests_flowing(router, servers, pages):
    """Requests the published port of each server in turn, and fails if any response is missing."""
    stop, responses = threading.Event(), []

    def send():
        while not stop.wait(0.1):
            responses.extend(router.fetch(vmsite.ROUTER, server.address(4), PORT) for server in servers)

    with ThreadPoolExecutor() as pool:
        sender = pool.submit(send)
        try:
            yield
        finally:
            stop.set()
        sender.result()
    print(f"{len(responses)} requests, {responses.count(None)} lost")
    assert set(responses) == pages


def test_a_user_without_sudo_cannot_add_the_host(site):
    _, a, b = site
    assert "allow sudo without a password" in a.complete(ADD, status=1)
    assert b.sh("ls -A /opt") == ""


def test_the_installed_release_is_added_to_a_host_through_interruptions(site):
    _, a, b = site
    b.sh("echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin")
    a.interrupt(f"{ADD} --release /shoal", "Sending")
    a.interrupt(f"{ADD} --release /shoal", "Installing")
    assert f"is ready as a worker, with Shoal {versions()[0]}." in a.complete(ADD)
    assert "already in this swarm" in a.complete(ADD)
    assert a.sh("shoal node ls --format '{{.Hostname}} {{.Status}}'").splitlines() == ["a Ready", "b Ready"]
    assert b.sh("systemctl is-enabled shoald") == "enabled"
    b.wait("the uploads are removed", b.has_no_upload)
    secret = a.sh("shoal swarm join-token -q worker").rpartition("-")[2]
    assert b.sh(f"grep -rlsF -D skip {secret} /etc /home /opt /root /run /tmp /var || true") == ""


def test_an_interrupted_upgrade_loses_no_request(site):
    router, a, b = site
    b.sh("shoal load -i /shoal/image.tar")
    a.sh(f"shoal service create -d --no-resolve-image --name web --mode global -p {PORT}:80 {vmlib.IMAGE} "
         f"sh -c '{SERVE}'")
    tasks = {server: server.wait("a task", lambda server=server: server.tasks("web")) for server in (a, b)}
    pages = {task["id"] for some in tasks.values() for task in some}
    for server in a, b:
        a.wait("both tasks respond",
               lambda server=server: {router.fetch(vmsite.ROUTER, server.address(4), PORT) for _ in range(8)} == pages)
    with requests_flowing(router, (a, b), pages):
        a.interrupt(UPGRADE, "Installing")  # the only manager, which restarts locked
        a.wait("the manager's installer finishes", a.has_no_upload)
        a.interrupt(UPGRADE, "Installing")  # the worker
        assert f"Shoal {versions()[1]} runs on 2 of 2 nodes." in a.complete(UPGRADE)
    for server in a, b:
        assert server.tasks("web") == tasks[server]
        assert server.sh("shoald --version").split()[-1] == versions()[1]
        server.wait("the uploads are removed", server.has_no_upload)
