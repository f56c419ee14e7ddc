"""
A small site: two stock Debian machines on one LAN, and a router that is a network namespace of the host.

The machines have default kernel limits, udev, systemd-networkd, systemd-resolved and firewalld. The router runs their
DNS servers and holds the addresses of outside clients. It has no link to anywhere else.
"""

import contextlib
import fcntl
import os
import socket
import struct
import subprocess
import sys
import threading

from waiting import wait_for

import vmdisk
import vmimage
import vmlib
import vmpair

sys.path.append(str(vmimage.TOP / "tests/host"))
from netnslib import network_of  # noqa: E402

PACKAGES = ("firewalld", "iptables", "libpam-systemd", "systemd-resolved")
ROUTER = "192.0.2.254"
ROUTER6 = "2001:db8::fe"
VPN_DNS = "192.0.2.53"
SLOW_S = 400
TUNSETIFF, IFF_TAP, IFF_NO_PI = 0x400454CA, 0x0002, 0x1000


def missing():
    if not os.path.exists("/dev/net/tun"):
        return "needs /dev/net/tun"
    return vmlib.missing(vmdisk.recipe(vmimage.codename(), PACKAGES))


class Router:
    def __init__(self, stack):
        self.stack = stack
        self.process = stack.enter_context(subprocess.Popen(
            ["unshare", "--net", "sh", "-c", "echo up; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert self.process.stdout.readline() == b"up\n"
        self.network = f"/proc/{self.process.pid}/ns/net"
        self.sh(f"ip link set lo up; ip link add lan type bridge; ip link set lan up; ip addr add {ROUTER}/24 dev lan; "
                f"ip addr add {VPN_DNS}/24 dev lan; ip addr add {ROUTER6}/64 dev lan nodad")

    def sh(self, line):
        return vmimage.call("nsenter", "-t", self.process.pid, "--net", "sh", "-ec", line)

    def socket(self, family, kind):
        with network_of(self.process.pid):
            return socket.socket(family, kind)

    def port(self, name):
        """Returns an open TAP device on the LAN."""
        with network_of(self.process.pid):
            tap = self.stack.enter_context(open("/dev/net/tun", "r+b", buffering=0))
        fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TAP | IFF_NO_PI))
        self.sh(f"ip link set dev {name} master lan up")
        return tap

    def serve_dns(self, address, name, answer):
        """Answers A queries for one name, and NXDOMAIN for other names."""
        server = self.stack.enter_context(self.socket(socket.AF_INET, socket.SOCK_DGRAM))
        server.bind((address, 53))
        known = b"".join(bytes([len(label)]) + label.encode() for label in name.split(".")) + b"\0"
        record = b"\xc0\x0c\0\1\0\1\0\0\0\5\0\4" + socket.inet_aton(answer)

        def run():
            with contextlib.suppress(OSError):
                while True:
                    query, peer = server.recvfrom(4096)
                    question = query[12:query.index(b"\0", 12) + 5]
                    found = question == known + b"\0\1\0\1"
                    flags = 0x8180 if question.startswith(known) else 0x8183
                    server.sendto(query[:2] + struct.pack("!5H", flags, 1, found, 0, 0) + question + record * found,
                                  peer)

        threading.Thread(target=run, daemon=True).start()

    def fetch(self, source, address, port):
        """Returns the page that a client at `source` gets, or None."""
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        with self.socket(family, socket.SOCK_STREAM) as s, contextlib.suppress(OSError):
            s.settimeout(20)
            s.bind((source, 0))
            s.connect((address, port))
            s.sendall(b"GET / HTTP/1.0\r\n\r\n")
            with s.makefile() as response:
                return response.read().partition("\n\n")[2].strip() or None
        return None


class Node(vmpair.Host):
    """The functions of guest/check_site.py are its methods. Its disk outlives a reboot."""

    init = "init-disk.sh"

    def __init__(self, work, number, router):
        super().__init__(work, number)
        self.tap = router.port(self.name)
        self.stack = router.stack
        self.work.mkdir()
        vmimage.call("cp", "--sparse=always", self.prepare(["check_site:serve"]) / "disk", self.work / "disk")
        self.stack.callback((self.work / "disk").unlink)

    def image(self):
        return vmdisk.image(vmimage.codename(), PACKAGES)

    def add(self, into):
        vmimage.call(vmimage.TOP / "deploy/package", "--build", vmlib.BUILD, into / "shoal.deb")

    def hardware(self, _image):
        return ["-drive", f"file={self.work / 'disk'},format=raw,if=virtio,cache=unsafe"]

    def power_on(self):
        self.launch(self.stack, self.image(), f"tap,id=wire,fd={self.tap.fileno()}", self.tap)

    def reboot(self):
        """Asks systemd for a reboot, and returns when the machine is off. Call power_on() next."""
        self.sh("systemd-run --on-active=1 --timer-property=AccuracySec=1ms systemctl reboot")
        self.process.wait(SLOW_S)


class Site:
    def __init__(self, work, stack):
        self.router = Router(stack)
        self.a, self.b = self.both = Node(work / "a", 1, self.router), Node(work / "b", 2, self.router)
        for node in self.both:
            node.power_on()
        for node in self.both:
            node.answer()
            node.set_addresses(node.name, [f"{node.address(4)}/24", f"{node.address(6)}/64"], [ROUTER, ROUTER6])

    def wait(self, what, condition):
        return wait_for(what, condition, SLOW_S, 1, lambda: "\n".join(n.last_words()[-1900:] for n in self.both))
