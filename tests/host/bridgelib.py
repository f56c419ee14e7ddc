"""A daemon's host with another machine on a wire, and containers that tell who is calling."""

import contextlib
import ipaddress
import json
import subprocess
import uuid

from enginelib import BUILD, IMAGE
from waiting import wait_for

HOST = {4: "192.0.2.1", 6: "2001:db8::1"}
FAR = {4: "192.0.2.2", 6: "2001:db8::2"}
# A page for busybox's httpd that answers with the caller's address.
SERVE = r"""mkdir -p cgi-bin; printf '#!/bin/sh\necho; echo $REMOTE_ADDR\n' >cgi-bin/who; chmod +x cgi-bin/who"""
SERVER = ["sh", "-ec", f"{SERVE}; httpd -p 81; exec httpd -f -p 80"]


class Place:
    """The network namespace of a process."""

    def __init__(self, pid):
        self.pid = pid
        self.enter = ["nsenter", f"--net=/proc/{pid}/ns/net", "--"]

    def sh(self, script):
        done = subprocess.run([*self.enter, "sh", "-ec", script], capture_output=True, text=True, timeout=30,
                              check=False)
        assert done.returncode == 0, (script, done.stderr)
        return done.stdout.strip()

    def seen_as(self, address, port=80, seconds=30):
        """The address by which the server there knows a caller from here; None without an answer."""
        host = f"[{address}]" if ":" in address else address
        said = subprocess.run([*self.enter, "timeout", str(seconds), "busybox", "wget", "-Y", "off", "-qO-",
                               f"http://{host}:{port}/cgi-bin/who"], capture_output=True, text=True, check=False)
        if not said.stdout:
            return None
        ip = ipaddress.ip_address(said.stdout.strip("[]\r\n"))
        return str(getattr(ip, "ipv4_mapped", None) or ip)

    def is_kept_from(self, address, port=80):
        return self.seen_as(address, port, 0.3) is None

    def await_port(self, port):
        wait_for(f"a server on {port}", lambda: f":{port} " in self.sh("busybox netstat -ltn"), every=0.02)

    @contextlib.contextmanager
    def serving(self, folder, port):
        with subprocess.Popen([*self.enter, "sh", "-ec", f"{SERVE}; exec busybox httpd -f -p {port}"],
                              cwd=folder) as server:
            try:
                self.await_port(str(port).rpartition(":")[2])
                yield server
            finally:
                server.kill()


class Box(Place):
    """A running container."""

    def __init__(self, daemon, name):
        shown, = json.loads(daemon.docker("inspect", name))
        super().__init__(shown["State"]["Pid"])
        self.name = name
        self.endpoint = next(iter(shown["NetworkSettings"]["Networks"].values()))
        self.ip = {4: self.endpoint["IPAddress"], 6: self.endpoint["GlobalIPv6Address"]}
        self.ports = {key: [(b["HostIp"], b["HostPort"]) for b in bound or []]
                      for key, bound in (shown["NetworkSettings"]["Ports"] or {}).items()}


class Site:
    """`far` has FAR, serves on port 80, and routes everything to `host`, which has HOST on wire0."""

    def __init__(self, daemon, far):
        self.daemon, self.host, self.far = daemon, Place(daemon.host.pid), far

    def network(self, *flags):
        name = "n" + uuid.uuid4().hex[:8]
        self.daemon.docker("network", "create", *flags, name)
        return name

    def inspect(self, network):
        return json.loads(self.daemon.docker("network", "inspect", network))[0]

    def box(self, network, *flags):
        """A container that serves on the ports 80 and 81."""
        name = "c" + uuid.uuid4().hex[:8]
        self.daemon.docker("run", "-d", "--name", name, "--network", network, *flags, IMAGE, *SERVER)
        return self.found(name)

    def found(self, name):
        box = Box(self.daemon, name)
        box.await_port(80)
        return box

    def shoal(self, *args):
        return subprocess.run([BUILD / "bin" / "shoal", "-H", f"unix://{self.daemon.sock}", *args],
                              capture_output=True, text=True, timeout=60, check=True)

    def refusal(self, *args):
        done = self.daemon.run(*args)
        assert done.returncode != 0, args
        return done.stderr

    def empty(self):
        if ids := self.daemon.docker("ps", "-aq").split():
            self.daemon.docker("rm", "-f", *ids)
        for _ in "those with a configuration", "the configurations":
            if ids := self.daemon.docker("network", "ls", "-q", "-f", "type=custom").split():
                self.daemon.run("network", "rm", *ids)


@contextlib.contextmanager
def wired(daemon, folder):
    with subprocess.Popen(["unshare", "--net", "--", "sh", "-c", "ip link set lo up && echo up && exec cat"],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as far:
        assert far.stdout.readline() == "up\n"
        site = Site(daemon, Place(far.pid))
        site.host.sh(f"ip link add wire0 type veth peer name wire0 netns {far.pid}")
        for place, own in (site.host, HOST), (site.far, FAR):
            place.sh(f"echo 0 >/proc/sys/net/ipv6/conf/wire0/accept_dad; ip addr add {own[4]}/24 dev wire0;"
                     f"ip addr add {own[6]}/64 dev wire0 nodad; ip link set wire0 up")
        site.far.sh(f"ip route add default via {HOST[4]}; ip route add default via {HOST[6]}")
        with site.far.serving(folder, 80):
            yield site
