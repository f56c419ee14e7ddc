"""
Ports over IPv6 for containers that have only IPv4, which the daemon relays. The test is both ends: the client on
another machine, and the program in the container's network.
"""

import contextlib
import os
import re
import resource
import select
import socket
import subprocess

import needs
import pytest
from bridgelib import FAR, HOST
from enginelib import IMAGE, kill
from netnslib import assert_passes, network_of, read
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow]

TCP, UDP = socket.SOCK_STREAM, socket.SOCK_DGRAM
PORT, TARGET = 8080, 90
LIMIT_RELAY6TO4_CLIENTS = 4096


class Ends:
    """A container whose TARGET is published as PORT, and the sockets at both ends."""

    def __init__(self, site, sockets):
        self.site, self.sockets = site, sockets
        self.box = site.box("bridge", "-p", f"[::]:{PORT}:{TARGET}", "-p", f"[::]:{PORT}:{TARGET}/udp")
        self.servers = {kind: self.socket(self.box, socket.AF_INET, kind) for kind in (TCP, UDP)}
        for server in self.servers.values():
            server.bind(("", TARGET))
        self.servers[TCP].listen()

    def socket(self, place, family, kind):
        with network_of(place.pid):
            made = self.sockets.enter_context(socket.socket(family, kind))
        made.settimeout(30)
        return made

    def dial(self, kind=TCP, address=HOST[6]):
        client = self.socket(self.site.far, socket.AF_INET6, kind)
        client.connect((address, PORT))
        return client

    def pair(self):
        client = self.dial()
        program = self.sockets.enter_context(self.servers[TCP].accept()[0])
        program.settimeout(30)
        return client, program

    def echo(self, client, data=b"hello"):
        """A datagram there and back. Returns whom the program took for its sender."""
        client.send(data)
        got, sender = self.servers[UDP].recvfrom(1 << 16)
        self.servers[UDP].sendto(got, sender)
        assert client.recv(1 << 16) == data
        return sender

    def relayed(self):
        """The host's sockets for the port and towards the container, as long as a process has them."""
        wanted = f"sport = {PORT} or dport = {TARGET}"
        return [line for line in self.site.host.sh(f"ss -Htuanp {wanted}").splitlines() if "pid=" in line]


@pytest.fixture(name="ends")
def fixture_ends(site):
    with contextlib.ExitStack() as sockets:
        yield Ends(site, sockets)


@pytest.fixture(name="crowd")
def fixture_crowd(ends):
    files = resource.getrlimit(resource.RLIMIT_NOFILE)
    if files[1] < 4 * LIMIT_RELAY6TO4_CLIENTS:
        pytest.skip("needs more open files")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files[1], files[1]))
    yield ends
    resource.setrlimit(resource.RLIMIT_NOFILE, files)


def test_only_the_addresses_that_were_named_answer(site):
    box = site.box("bridge", "-p", "[::]:8080:80", "-p", "8080:80", "-p", "[::1]:8081:80", "-p",
                   "0.0.0.0:8082:80")
    assert sorted(box.ports["80/tcp"]) == [("0.0.0.0", "8080"), ("0.0.0.0", "8082"), ("::", "8080"), ("::1", "8081")]
    assert site.far.seen_as(HOST[4], 8080) == FAR[4]
    assert site.far.seen_as(HOST[6], 8080) == site.host.seen_as("::1", 8081) == box.endpoint["Gateway"]
    assert site.far.is_kept_from(HOST[6], 8081) and site.far.is_kept_from(HOST[6], 8082)
    assert f"allocated by container {box.name}" in site.refusal("run", "--rm", "-p", "[::1]:8080:80", IMAGE, "true")


def test_either_side_ends_its_direction_first(ends):
    data = os.urandom(20 << 20)
    for order in (1, -1):
        first, second = ends.pair()[::order]
        assert_passes(first, second, data)
        assert_passes(second, first, data)


def test_a_client_is_reset_when_nobody_listens(ends):
    ends.servers[TCP].close()
    with pytest.raises(ConnectionResetError):
        ends.dial().recv(1)


def test_a_trace_looks_behind_the_relay(ends):
    target = f"[{HOST[6]}]:{PORT}/tcp"
    assert f"is relayed over IPv4 to port {TARGET}" in ends.site.shoal("network", "trace", target).stdout
    ends.servers[TCP].close()
    with pytest.raises(subprocess.CalledProcessError) as failed:
        ends.site.shoal("network", "trace", target)
    assert re.search(r"FAILED +program", failed.value.stdout), failed.value.stdout


def test_datagrams_are_answered_from_the_address_that_was_asked(ends):
    ends.site.host.sh("ip addr add 2001:db8::7/64 dev wire0 nodad")
    ends.sockets.callback(ends.site.host.sh, "ip addr del 2001:db8::7/64 dev wire0")
    clients = [ends.dial(UDP, address) for address in (HOST[6], "2001:db8::7", HOST[6])]
    senders = [ends.echo(client) for client in clients]
    assert len(set(senders)) == len(clients)
    for data in (b"", os.urandom(60000)):
        assert [ends.echo(client, data) for client in clients] == senders


def test_the_port_comes_back_with_the_daemon_and_with_the_container(site):
    """Connections that have ended are still in the kernel then."""
    box = site.box("bridge", "-p", "[::]:8080:80", "--stop-signal=KILL")
    for again in (lambda: (kill(site.daemon), site.daemon.start()), lambda: (site.daemon.stop(), site.daemon.start()),
                  lambda: (site.daemon.docker("restart", box.name), site.found(box.name))):
        assert site.far.seen_as(HOST[6], 8080)
        again()
    assert site.far.seen_as(HOST[6], 8080)
    site.daemon.docker("rm", "-f", box.name)
    site.box(site.network("--ipv6"), "-p", "8080:80")
    assert site.far.seen_as(HOST[6], 8080) == FAR[6]


def test_it_follows_the_container_to_another_network(site):
    box, network = site.box("bridge", "-p", "[::]:8080:80"), site.network()
    site.daemon.docker("network", "connect", network, box.name)
    site.daemon.docker("network", "disconnect", "bridge", box.name)
    assert site.far.seen_as(HOST[6], 8080) == site.found(box.name).endpoint["Gateway"] != box.endpoint["Gateway"]


def test_a_client_of_udp_follows_it_too(ends):
    """The old address may be another container's soon."""
    client, network = ends.dial(UDP), ends.site.network()
    ends.echo(client)
    ends.site.daemon.docker("network", "connect", network, ends.box.name)
    ends.site.daemon.docker("network", "disconnect", "bridge", ends.box.name)
    ends.servers[UDP].settimeout(30)
    assert ends.echo(client)[0] == ends.site.found(ends.box.name).endpoint["Gateway"]


def test_ports_are_relayed_when_ipv6_is_lost(site):
    both = site.network("--ipv6")
    box = site.box(both, "-p", "8080:80", "-p", "[::]:8081:81", "-p", "0.0.0.0:8082:81")
    site.daemon.docker("network", "connect", "bridge", box.name)
    site.daemon.docker("network", "disconnect", both, box.name)
    for _ in "before a restart", "after it":
        assert site.far.seen_as(HOST[6], 8081) and site.far.seen_as(HOST[4], 8080) and site.far.seen_as(HOST[6], 8080)
        assert site.far.seen_as(HOST[6], 8082) is None
        kill(site.daemon)
        site.daemon.start()


def test_nothing_is_left_after_the_container(ends):
    (silent, _), (client, program) = ends.pair(), ends.pair()
    ends.echo(ends.dial(UDP))
    assert len(ends.relayed()) == 7
    program.sendall(b"bye")
    program.close()
    ends.site.daemon.docker("rm", "-f", ends.box.name)
    assert read(client) == b"bye"
    with pytest.raises(ConnectionResetError):
        silent.recv(1)
    wait_for("its sockets to be closed", lambda: not ends.relayed(), show=ends.relayed)


def test_connections_beyond_the_bound_are_reset(crowd):
    pairs = [crowd.pair() for _ in range(LIMIT_RELAY6TO4_CLIENTS)]
    with pytest.raises(ConnectionResetError):
        crowd.dial().recv(1)
    assert_passes(*pairs[0])
    assert_passes(*pairs[0][::-1])
    assert_passes(*crowd.pair())


def test_at_the_bound_the_longest_silent_client_is_forgotten(crowd):
    clients = [crowd.dial(UDP) for _ in range(LIMIT_RELAY6TO4_CLIENTS)]
    senders = [crowd.echo(client) for client in clients]
    assert crowd.echo(clients[0]) == senders[0]
    crowd.echo(crowd.dial(UDP))
    for sender in senders[1::-1]:
        crowd.servers[UDP].sendto(b"late", sender)
    assert clients[0].recv(9) == b"late" and not select.select([clients[1]], [], [], 0)[0]
