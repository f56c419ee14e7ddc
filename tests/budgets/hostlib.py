"""
Hosts whose daemons run in lockstep with the caller. See lockstep.c.

A step is a request or an advance of the clock. The next one begins only when every process of every host sleeps.
"""

import contextlib
import json
import os
import re
import select
import shutil
import signal
import struct
import subprocess
import time
from pathlib import Path

from sandboxlib import ApiError, Sandbox, child_of, read
from shoaldlib import Connection
from waiting import wait_for

DEADLINE_S = 300
TICK_MS = 50
TICKS_MAX = 1000
DUMP, PAUSE = 0, -1  # commands
STEP_MS_MAX = 200  # The daemon would take a longer step for a stall.
CALLGRIND = ["valgrind", "--tool=callgrind", "--quiet", "--vgdb=no", "--read-inline-info=no", "--collect-systime=yes",
             "--callgrind-out-file=/run/profile"]
ENVIRONMENT = {
    "PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "TMPDIR": "/run", "LD_PRELOAD": "/run/lockstep.so",
    "OPENSSL_CONF": "/dev/null",
    # These checks are rare and cost more than an operation, so they would distort the one that they interrupt.
    "SHOAL_TEST_TIMERS": "autoscale=10m,cert-check=10m,disk-check=10m,reconcile=10m,usage=10m,webhook=10m",
    # Valgrind emulates the same CPU on every host with AVX2, except for RDRAND and RDSEED, which this hides.
    "OPENSSL_ia32cap": "~0x4000000000000000:~0x40000",
    # Callgrind counts each byte of `rep stosb` and `rep movsb` as an instruction.
    "GLIBC_TUNABLES": "glibc.cpu.x86_rep_stosb_threshold=0x40000000:glibc.cpu.x86_rep_movsb_threshold=0x40000000",
}
# The daemon reads these files, so they must be the same everywhere.
FILES = {"/etc/resolv.conf": "nameserver 192.0.2.53\n", "/etc/hosts": "127.0.0.1 localhost\n"}


class Host(Sandbox):
    def __init__(self, swarm, name, library):
        super().__init__(timers="")
        self.swarm, self.name = swarm, name
        self.starts, self.profiles, self.commands, self.connection, self.uptime_ms = 0, 0, None, None, 0
        shutil.copy(library, self.root / "run/lockstep.so")
        self.shell(f"echo {name} >/proc/sys/kernel/hostname")
        for path, text in FILES.items():
            (self.root / "run" / Path(path).name).write_text(text)
            self.shell(f"[ ! -e {path} ] || mount --bind /run/{Path(path).name} {path}")

    def shell(self, script):
        subprocess.run([*self.enter, "sh", "-ec", script], check=True)

    def start(self, counted=False):
        self.starts += 1
        fifo = f"run/{self.name}.{self.starts}"
        os.mkfifo(self.root / fifo)
        self.commands = self.ends.enter_context(open(self.root / fifo, "r+b", buffering=0))
        variables = {**ENVIRONMENT, "LOCKSTEP_FIFO": "/" + fifo, "LOCKSTEP_TIME": self.swarm.time_ms // 1000 + 1}
        with open(self.log, "ab") as log:
            self.daemon = subprocess.Popen(
                [*self.enter, "env", "-i", *(f"{name}={value}" for name, value in variables.items()),
                 *(CALLGRIND if counted else []), "/mnt/shoald", "--data-root=/run/data", "--exec-root=/run/exec",
                 "--host=unix:///run/api.sock", f"--cgroup-parent=/{self.cgroup}", "--config-file=/run/daemon.json"],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

        def listens():
            if self.daemon.poll() is not None:
                raise RuntimeError(f"the daemon of the {self.name} has exited")
            return read(self.log).count("serves the API") == self.starts

        wait_for("the daemon listens", listens, DEADLINE_S)
        self.swarm.wait_idle()
        self.connection, self.uptime_ms = self.connect(), 0

    def stop(self):
        self.connection.close()
        self.signal(signal.SIGTERM)
        self.swarm.until("the daemon exits", lambda: not self.is_running())
        self.daemon.wait()

    def close(self):
        if self.daemon and self.daemon.poll() is None:
            self.daemon.send_signal(signal.SIGCONT)  # nsenter stops with its child, and then would not reap it.
        super().close()

    def is_running(self):
        with contextlib.suppress(OSError, ValueError):
            return bool(os.readlink(f"/proc/{child_of(self.daemon)}/exe"))
        return False

    def signal(self, number):
        os.kill(child_of(self.daemon), number)

    def connect(self):
        connection = Connection(self.root / "run/api.sock")
        connection.timeout = DEADLINE_S
        connection.connect()
        self.swarm.wait_idle()
        return connection

    def advance_to_second(self):
        while self.uptime_ms % 1000:
            self.swarm.advance(min(STEP_MS_MAX, -self.uptime_ms % 1000), [self])

    def command(self, number):
        self.commands.write(struct.pack("q", number))

    @contextlib.contextmanager
    def paused(self):
        """Each read of a response would wake the daemon, as often as the scheduler happens to allow."""
        self.command(PAUSE)
        self.swarm.wait_idle()
        yield
        self.command(PAUSE)
        self.swarm.wait_idle()

    def call(self, method, path, body=None, connection=None):
        """Returns the response's body, which must fit into the socket. The clock advances until it begins."""
        connection = connection or self.connection
        data = json.dumps(body).encode() if isinstance(body, dict) else body
        head = f"{method} {path} HTTP/1.1\r\nHost: shoal\r\nContent-Type: application/json\r\n"
        # In one piece, so that the daemon never reads a part of it.
        connection.sock.sendall(f"{head}Content-Length: {len(data or b'')}\r\n\r\n".encode() + (data or b""))
        self.swarm.until(f"a response to {method} {path}", lambda: select.select([connection.sock], [], [], 0)[0])
        with self.paused(), connection.response_class(connection.sock, method=method) as response:
            response.begin()
            data = response.read()
        if response.status >= 400:
            raise ApiError(response.status, data.decode())
        return data

    def json(self, method, path, body=None):
        return json.loads(self.call(method, path, body) or "null")

    def threads(self):
        """Returns the state of each thread, and how often it has run."""
        found = []
        for pid in self.pids():
            for tid in os.listdir(f"{self.proc}/{pid}/task"):
                status = read(f"{self.proc}/{pid}/task/{tid}/status")
                found.append((status[status.index("State:\t") + 7], status[status.index("voluntary_ctxt"):]))
        return found

    def take_counts(self):
        """Returns the counts since the last call, and their profile."""
        self.command(DUMP)
        self.swarm.wait_idle()
        self.profiles += 1
        text = read(self.root / f"run/profile.{self.profiles}")
        counts = {name: int(value) for name, value in re.findall(r"(\S+)=(-?\d+)", re.search("Request: .*", text)[0])}
        instructions, syscalls = re.search(r"^totals: (\d+) ?(\d*)", text, re.M).groups()
        counts["instructions"] = int(instructions)
        counts["syscalls"] += int(syscalls or 0)
        # callgrind_annotate takes the cost of a call that began before the profile for the caller's own.
        return counts, text.replace("\ncalls=0 ", "\ncalls=1 ")


class Swarm(contextlib.ExitStack):
    """Two hosts on one link. `time_ms` is their wall clock."""

    def __init__(self, library):
        super().__init__()
        self.library, self.hosts, self.time_ms = library, [], int(time.time()) * 1000

    def add_host(self, name):
        host = Host(self, name, self.library)
        self.callback(host.close)
        self.hosts.append(host)
        return host

    def link(self, addresses):
        one, other = addresses
        one.run("ip", "link", "add", "eth0", "type", "veth", "peer", "name", "eth0", "netns", str(other.init))
        for host, address in addresses.items():
            # IPv6 would add addresses after a delay in real time.
            host.shell("for all in /proc/sys/net/ipv6/conf/*/disable_ipv6; do [ ! -e $all ] || echo 1 >$all; done\n"
                       f"ip address add {address}/24 dev eth0; ip link set eth0 up")

    def wait_idle(self):
        """Waits until all threads sleep, and none has run between two looks."""
        def is_idle():
            threads = [thread for host in self.hosts for thread in host.threads()]
            return (all(state in "SZT" for state, _ in threads)
                    and threads == [thread for host in self.hosts for thread in host.threads()])

        wait_for("all processes are idle", is_idle, DEADLINE_S, every=0.02, passing=(OSError, ValueError))

    def advance(self, ms, hosts=None):
        self.time_ms += ms
        for host in hosts or self.hosts:
            host.command(ms)
            host.uptime_ms += ms
            self.wait_idle()

    def until(self, what, condition, hosts=None):
        """Advances the clocks until the condition holds."""
        self.wait_idle()
        for _ in range(TICKS_MAX):
            if result := condition():
                return result
            self.advance(TICK_MS, hosts)
        raise RuntimeError(f"{what}: not within {TICKS_MAX * TICK_MS // 1000} s of the daemons' time")
