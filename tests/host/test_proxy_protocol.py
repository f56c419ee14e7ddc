"""
The label shoal.publish.proxy. The test is both ends: the client on the host, and the program in the container's network.
"""

import contextlib
import json
import os
import resource
import select
import signal
import socket
import struct
from pathlib import Path

import needs
import pytest
from enginelib import IMAGE, kill
from netnslib import assert_passes, network_of, read
from waiting import assert_stays, wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow]

LABEL = "shoal.publish.proxy"
RELAY_PORT = 64999
LIMIT_PROXY_PORTS, LIMIT_RELAY_CONNECTIONS = 64, 8192


def status(pid):
    return dict(line.split(":\t", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines() if ":\t" in line)


class Site:
    """A running container with the label; its sockets are closed with `ends`."""

    def __init__(self, daemon, ends, name):
        found = json.loads(daemon.docker("inspect", name))[0]
        (network,) = found["NetworkSettings"]["Networks"].values()
        self.host, self.ends, self.pid = daemon.host.pid, ends, found["State"]["Pid"]
        self.ip, self.ip6 = network["IPAddress"], network["GlobalIPv6Address"]
        pids = [line.split()[1] for line in daemon.docker("top", name).splitlines()[1:]]
        self.relays = [int(pid) for pid in pids if status(pid)["Name"] == "shoal-relay"]

    def keep(self, s):
        s.settimeout(30)
        return self.ends.enter_context(s)

    def listen(self, port):
        with network_of(self.pid):
            return self.keep(socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True))

    def dial(self, port, ip=None, inside=False):
        with network_of(self.pid if inside else self.host):
            return self.keep(socket.create_connection((ip or self.ip, port), 30))

    def accept(self, server, client):
        """The program's end, after a header that names this client, though it has sent nothing yet."""
        program = self.keep(server.accept()[0])
        ends = client.getsockname(), client.getpeername()
        body = b"".join(socket.inet_pton(client.family, e[0]) for e in ends) + struct.pack("!HH", *(e[1] for e in ends))
        transport = 0x11 if client.family == socket.AF_INET else 0x21
        header = b"\r\n\r\n\0\r\nQUIT\n\x21" + struct.pack("!BH", transport, len(body)) + body
        assert read(program, len(header)) == header
        return program

    def pair(self, server, ip=None):
        client = self.dial(server.getsockname()[1], ip)
        return client, self.accept(server, client)


@pytest.fixture(name="start")
def fixture_start(daemon, name):
    with contextlib.ExitStack() as ends:

        def start(value, *flags, command=("sleep", "1000")):
            daemon.docker("run", "-d", "--name", name, "-l", f"{LABEL}={value}", *flags, IMAGE, *command)
            return Site(daemon, ends, name)

        yield start


def test_both_families_and_either_side_closes_first(daemon, start):
    daemon.docker("network", "create", "--ipv6", "--subnet", "fd00:77::/64", "both")
    site = start("true", "--network", "both")
    server = site.listen(80)
    for first, second in (site.pair(server), reversed(site.pair(server, site.ip6))):
        assert_passes(first, second, os.urandom(16 << 20))
        assert_passes(second, first, os.urandom(16 << 20))


def test_other_connections_are_left_alone(start):
    site = start(",".join(map(str, range(1, LIMIT_PROXY_PORTS + 1))))
    listed, other = site.listen(LIMIT_PROXY_PORTS), site.listen(80)
    site.pair(listed)
    assert_passes(site.dial(80), site.keep(other.accept()[0]))
    assert_passes(site.dial(LIMIT_PROXY_PORTS, inside=True), site.keep(listed.accept()[0]))


def test_an_exec_starts_no_second_relay(daemon, name, start):
    start("true")
    assert daemon.docker("exec", name, "echo", "works") == "works"


def test_false_has_no_relay(start):
    assert start("false").relays == []


def test_failures_are_resets(start):
    site = start("true")
    server = site.listen(80)
    for port in (81, RELAY_PORT):
        with pytest.raises(ConnectionResetError):
            site.dial(port).recv(1)
    for breaks, learns in (site.pair(server), reversed(site.pair(server))):
        breaks.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        breaks.close()
        with pytest.raises(ConnectionResetError):
            learns.recv(1)


def test_a_client_that_does_not_read_holds_nobody_up(start):
    site = start("80,80")
    server = site.listen(80)
    client, program = site.pair(server)
    sent = 0
    # timing: expires when the socket is full
    while select.select([], [program], [], 0.2)[1]:
        sent += program.send(bytes(1 << 16))
    program.close()
    assert_passes(*site.pair(server))
    assert len(read(client)) == sent


def test_the_relay_outlives_the_daemon_and_ends_with_its_container(daemon, name, start):
    site = start("80")
    (relay,), server = site.relays, site.listen(80)
    has = status(relay)
    assert "0" not in has["Uid"].split() + has["Gid"].split() and int(has["CapPrm"], 16) == 0
    assert (has["NoNewPrivs"], has["Seccomp"]) == ("1", "2")
    assert Path(f"/proc/{relay}/cgroup").read_text() == Path(f"/proc/{site.pid}/cgroup").read_text()
    client, program = site.pair(server)
    kill(daemon)
    assert_passes(client, program)
    site.pair(server)
    daemon.start()
    daemon.docker("pause", name)
    daemon.docker("unpause", name)
    assert_passes(program, client)
    site.pair(server)
    daemon.docker("kill", name)
    wait_for("the relay is gone", lambda: not Path(f"/proc/{relay}").exists() or status(relay)["State"][0] == "Z")


def test_the_last_words_of_a_program_arrive(daemon, name, start):
    site = start("80", command=("nc", "-l", "-p", "80", "-e", "sh", "-c", "head -c 28 >/dev/null; echo bye"))
    wait_for("it listens", lambda: ":0050 " in Path(f"/proc/{site.pid}/net/tcp6").read_text())
    assert read(site.dial(80)) == b"bye\n"
    assert daemon.docker("wait", name) == "0"


def test_a_reply_that_is_cut_by_the_end_is_reset(daemon, name, start):
    site = start("80")
    client, program = site.pair(site.listen(80))
    program.sendall(b"half")
    assert read(client, 4) == b"half"
    daemon.docker("kill", name)
    with pytest.raises(ConnectionResetError):
        client.recv(1)


def test_a_container_ends_with_its_relay(daemon, name, start):
    os.kill(start("80").relays[0], signal.SIGKILL)
    assert daemon.docker("wait", name) == "137"


def test_connections_beyond_the_bound_wait(start):
    files = resource.getrlimit(resource.RLIMIT_NOFILE)
    if files[1] < 2 * LIMIT_RELAY_CONNECTIONS + 200:
        pytest.skip("needs more open files")
    site = start("80")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files[1], files[1]))
    site.ends.callback(resource.setrlimit, resource.RLIMIT_NOFILE, files)
    server = site.listen(80)
    pairs = [site.pair(server) for _ in range(LIMIT_RELAY_CONNECTIONS)]
    late = site.dial(80)
    assert_stays("it waits", lambda: not select.select([server], [], [], 0)[0], 0.3)
    for end in pairs[0]:
        end.close()
    assert_passes(late, site.accept(server, late))


def test_what_cannot_work_is_refused(swarm):
    many = ",".join(map(str, range(1, LIMIT_PROXY_PORTS + 2)))
    service = ("service", "create", "-d", "--no-resolve-image")
    for argv, value, text in [
        *((("create", "-l"), value, "like 80,443") for value in ("", "yes", "0", "65536", "80,", "53/udp")),
        (("create", "-l"), many, "use true to select all"),
        (("create", "-l"), RELAY_PORT, "reserved for the relay"),
        (("create", "--network", "host", "-l"), "true", "give the container its own network"),
        ((*service, "--container-label"), "yes", "like 80,443"),
        ((*service, "--label"), "true", "--container-label"),
    ]:
        done = swarm.run(*argv, f"{LABEL}={value}", IMAGE, "true")
        assert done.returncode != 0 and text in done.stderr, (value, done.stderr)
