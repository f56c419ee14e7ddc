"""
Two machines, a and b, with one wire between them that leads nowhere else. The host drives them, and records the wire
outside of both.
"""

import collections
import contextlib
import functools
import json
import socket
import struct
import subprocess

from waiting import wait_for

import vmlib

SLOW_S = 180  # for anything, on a loaded host
TRANSIT = "nsenter --net=/run/shoal/netns/encrypted-transit "
Task = collections.namedtuple("Task", "where address")
Packet = collections.namedtuple("Packet", "protocol fragment payload source")


class Host(vmlib.Machine):
    """The functions of guest/check_remote.py are its methods."""

    def __init__(self, work, number):
        super().__init__(work, processors=1)
        self.name, self.number = work.name, number
        self.line = self.process = None

    def switch_on(self, stack, wire, *more):
        self.work.mkdir()
        with wire:
            self.launch(stack, self.prepare(["check_remote:serve"]), f"socket,id=wire,fd={wire.fileno()}", wire, *more)

    def launch(self, stack, image, netdev, wire, *more):
        ours, theirs = socket.socketpair()
        with ours, theirs, open(self.work / "qemu.log", "wb") as log:
            self.process = process = stack.enter_context(subprocess.Popen(
                [*self.command(image, self.work / "results"),
                 "-chardev", f"socket,id=calls,fd={theirs.fileno()}", "-serial", "chardev:calls",
                 "-netdev", netdev,
                 "-device", f"virtio-net-pci,netdev=wire,romfile=,mac=02:00:00:00:00:0{self.number}", *more],
                pass_fds=(theirs.fileno(), wire.fileno()), stdin=subprocess.DEVNULL, stdout=log, stderr=log))
            stack.callback(process.kill)
            ours.settimeout(vmlib.BOOT_S)
            self.line = stack.enter_context(ours.makefile("rw"))

    def answer(self):
        line = self.line.readline()
        assert line, f"{self.name} has ended\n" + self.last_words()
        answer = json.loads(line)
        assert "error" not in answer, f"{self.name}: {answer['error']}"
        return answer.get("value")

    def call(self, *words):
        print(json.dumps(words), file=self.line, flush=True)
        return self.answer()

    def __getattr__(self, name):
        if name.startswith("_"):
            raise AttributeError(name)
        return functools.partial(self.call, name)

    def address(self, family):
        return f"192.0.2.{self.number}" if family == 4 else f"2001:db8::{self.number}"

    def addresses(self, verb):
        self.sh(f"ip addr {verb} {self.address(4)}/24 dev eth0; ip addr {verb} {self.address(6)}/64 dev eth0 nodad")

    def configure(self):
        """Does what the daemon needs after each boot."""
        self.sh(f"hostname {self.name}; modprobe virtio_net; ip link set eth0 up")
        self.addresses("add")


class Pair:
    def __init__(self, work, kind=Host):
        self.a, self.b = self.both = kind(work / "a", 1), kind(work / "b", 2)
        self.capture = work / "wire.pcap"

    def wait(self, what, condition):
        return wait_for(what, condition, SLOW_S, 0.3, lambda: "\n".join(h.last_words()[-1900:] for h in self.both))

    def form(self, family, flags="--encrypt=false"):
        """No node is declared down for being slow, or for the moments without its daemon."""
        at = self.a.address(family)
        self.a.sh(f"shoal swarm init --advertise-addr {at} --dispatcher-heartbeat 2m {flags}")
        token = self.wait("a swarm", lambda: self.a.get("/swarm"))["JoinTokens"]["Worker"]
        self.b.sh(f"shoal swarm join --token {token} '{at if family == 4 else f'[{at}]'}:2377'")

    def service(self, name, network, flags="--mode global"):
        self.a.sh(f"shoal service create -d --no-resolve-image --name {name} --network {network} {flags} "
                  f"--stop-grace-period 0s {vmlib.IMAGE} sleep 9999")

    def task(self, host, service):
        found = self.wait(f"{service} runs on {host.name}", lambda: [
            c for c in host.get("/containers/json") or () if c["Names"][0].startswith(f"/{service}.")])
        c = host.get(f"/containers/{found[0]['Id']}/json")
        (network,) = c["NetworkSettings"]["Networks"].values()
        return Task(f"/proc/{c['State']['Pid']}/ns/net", network["IPAddress"])

    def packets(self, capture=None):
        """All of IP that has crossed the wire. `source` is the sender's number."""
        data, at, found = (capture or self.capture).read_bytes(), 24, []
        while at + 16 <= len(data) and (end := at + 16 + struct.unpack_from("I", data, at + 8)[0]) <= len(data):
            kind, ip, at = data[at + 28:at + 30], data[at + 30:end], end
            if kind == b"\x08\x00":
                found.append(Packet(ip[9], bool(ip[6] & 0x3f or ip[7]), ip[20:], ip[15]))
            elif kind == b"\x86\xdd":
                found.append(Packet(ip[6], ip[6] == socket.IPPROTO_FRAGMENT, ip[40:], ip[23]))
        return found


@contextlib.contextmanager
def booted(work, record=True, kind=Host):
    """With a daemon and the image on each."""
    pair, wire = Pair(work, kind), socket.socketpair()
    recorder = ["-object", f"filter-dump,id=dump,netdev=wire,file={pair.capture}"] if record else []
    with contextlib.ExitStack() as stack:
        pair.a.switch_on(stack, wire[0], *recorder)
        pair.b.switch_on(stack, wire[1])
        for host in pair.both:
            host.answer()
            host.configure()
            host.start()
        for host in pair.both:
            pair.wait("a daemon", functools.partial(host.get, "/version"))
            host.sh("shoal load -i /shoal/image.tar")
        yield pair
