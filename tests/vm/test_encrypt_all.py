"""
Swarm-wide encryption between two machines, with WireGuard and with ESP, and what the wire between them shows.

Each route from a to a task on b carries its own text over one connection. The tests of a cipher depend on each other.
"""

import socket
from functools import partial

import pytest

import vmlib
import vmpair
from vmcipher import ECHO, MARK, NO_WIREGUARD, VXLAN, WAYS, WIREGUARD, DiskHost, clear_frame, is_plain, port_of

pytestmark = pytest.mark.skipif(vmlib.missing() is not None, reason=vmlib.missing() or "")
BEAT = (MARK + "a datagram").ljust(777)
SEALED_BEAT = range(850, 950)  # bytes on the wire; no probe, handshake or small request has such a size
LARGE = 10000  # repetitions of a flow's text, which fill more than a hundred packets
SITE = "web.localhost"


def is_icmp(packet):
    return packet.protocol in (socket.IPPROTO_ICMP, socket.IPPROTO_ICMPV6)


class Swarm:
    def __init__(self, pair, cipher, family):
        self.pair, self.cipher, self.family = pair, cipher, family
        self.mtu = {4: 1390, 6: 1350}[family]
        self.plain_mtu = {4: 1450, 6: 1430}[family]
        self.silent_from = self.client = self.web = self.alone = None
        self.choose_cipher()

    def choose_cipher(self):
        self.pair.b.sh(f"modprobe -r wireguard; echo blacklist wireguard >{NO_WIREGUARD}" if self.cipher == "esp"
                       else f"rm -f {NO_WIREGUARD}")

    def is_sealed(self, packet):
        return packet.protocol == socket.IPPROTO_ESP if self.cipher == "esp" else port_of(packet) == WIREGUARD

    def cipher_close(self, host):
        """Installs a stateful firewall that lacks the cipher's rule."""
        match = "meta l4proto esp" if self.cipher == "esp" else f"udp dport {WIREGUARD}"
        host.sh("nft 'add table inet cloud; add chain inet cloud in { type filter hook input priority 0; }; "
                f"add rule inet cloud in ct state established accept; add rule inet cloud in {match} drop'")

    def deploy(self):
        """The standalone containers are in a network whose MTU is too large for encryption."""
        pair = self.pair
        pair.a.sh("shoal network create -d overlay back; shoal proxy enable; shoal network create -d overlay "
                  f"--attachable --opt com.docker.network.driver.mtu={self.plain_mtu} wide")
        pair.service("client", "back", "--constraint node.hostname==a")
        pair.service("web", "back",
                     f"--constraint node.hostname==b -p 8080:80 --http-host {SITE} -l shoal.http.port=80")
        self.client = pair.task(pair.a, "client")
        self.web_serve()
        for host in pair.both:
            host.sh(f"shoal run -d --name alone.{host.name} --stop-timeout 0 --network wide {vmlib.IMAGE} sleep 9999")
        self.alone = [pair.task(host, "alone") for host in pair.both]
        pair.b.listen_http(self.alone[1].where, 80)

    def web_serve(self):
        self.web = self.pair.task(self.pair.b, "web")
        self.pair.b.listen_http(self.web.where, 80)
        self.pair.b.listen(self.web.where, "udp", ECHO)

    def flows_begin(self, standalone=True):
        """The mesh has a forwarded client, because the host's own sockets do not learn of a smaller MTU."""
        a = self.pair.a
        vip = a.get("/services/web")["Endpoint"]["VirtualIPs"][-1]["Addr"].split("/")[0]
        routes = {"overlay": (self.client.where, self.web.address, 80), "vip": (self.client.where, vip, 80),
                  "mesh": (self.client.where, a.address(4), 8080), "proxy": (None, a.address(4), 443)}
        if standalone:
            routes["standalone"] = (self.alone[0].where, self.alone[1].address, 80)
        for name, route in routes.items():
            self.pair.wait(name, partial(a.flow_begin, name, *route, MARK + name, SITE if name == "proxy" else None))
        return routes

    def switch(self, outcome):
        """Repeats the command until it prints `outcome`, because on a busy host the nodes miss its deadline."""
        def attempt():
            output = self.pair.a.sh("shoal swarm update --encrypt 2>&1 || true")
            print(output)
            assert outcome in output or "nothing was changed" in output
            return outcome in output

        self.pair.wait(outcome, attempt)

    def containers(self):
        return [host.sh("shoal inspect -f '{{.Id}} {{.State.Pid}}' $(shoal ps -q) | sort") for host in self.pair.both]

    def assert_sealed(self):
        """Large transfers work on every route, and nothing has been plain since `silent_from`."""
        before = len(self.pair.packets())
        self.pair.a.flows_check(LARGE)
        packets = self.pair.packets()
        assert sum(self.is_sealed(p) and len(p.payload) > self.mtu for p in packets[before:]) > 500
        assert not any(p.fragment for p in packets[before:])
        assert not [p for p in packets[self.silent_from:] if is_plain(p)]
        assert not any(host.plain_sockets() for host in self.pair.both)

    def dissolve(self):
        self.pair.a.flows_end()
        for host in (self.pair.b, self.pair.a):
            host.sh("shoal rm -f $(shoal ps -aq -f name=alone) || true; shoal swarm leave --force")
        left = "ip xfrm state; find /run/shoal/netns -name 'encrypted*'"
        self.pair.wait("no key is left", lambda: not any(host.sh(left) for host in self.pair.both))


@pytest.fixture(scope="module", name="pair")
def fixture_pair(tmp_path_factory):
    with vmpair.booted(tmp_path_factory.mktemp("pair"), kind=DiskHost) as pair:
        yield pair


@pytest.fixture(scope="module", name="swarm", params=WAYS, ids=lambda way: "%s-ipv%d" % way)
def fixture_swarm(request, pair):
    swarm = Swarm(pair, *request.param)
    yield swarm
    swarm.dissolve()


def test_before_the_switch_every_route_is_readable(swarm, pair):
    """For all but the first cipher, this also shows that leaving a swarm ends its encryption."""
    before = len(pair.packets())
    pair.form(swarm.family)
    swarm.deploy()
    routes = swarm.flows_begin()
    pair.a.flows_check(LARGE)
    wire = b"".join(p.payload for p in pair.packets()[before:])
    assert [name for name in routes if (MARK + name).encode() in wire] == list(routes)
    assert all(host.plain_sockets() for host in pair.both)
    pair.a.send(pair.b.address(swarm.family), VXLAN, clear_frame(pair, (swarm.client, swarm.web), "back", "injected"))
    pair.wait("a plain packet is delivered", lambda: pair.b.heard("injected"))


def test_a_blocked_cipher_changes_nothing(swarm, pair):
    """With ESP, only the responding node's firewall fails the test, and either node may be that one."""
    for hosts in [pair.both] if swarm.cipher == "esp" else [[pair.a], [pair.b]]:
        for host in hosts:
            swarm.cipher_close(host)
        swarm.switch("IP protocol 50" if swarm.cipher == "esp" else f"UDP port {WIREGUARD}")
        for host in hosts:
            host.sh("nft delete table inet cloud")
    pair.wait("the endpoints are gone",
              lambda: not any(host.sh("find /run/shoal/netns -name 'encrypted*'") for host in pair.both))
    assert pair.a.mtu(swarm.client.where) == swarm.plain_mtu
    pair.a.flows_check(1)


def test_the_switch_keeps_connections_and_ends_plain_text(swarm, pair):
    containers, options = swarm.containers(), pair.a.get("/networks/wide")["Options"]
    before = len(pair.packets())
    pair.a.beat_begin(swarm.client.where, swarm.web.address, ECHO, BEAT)
    pair.wait("datagrams flow", lambda: any(BEAT.encode() in p.payload for p in pair.packets()[before:]))
    swarm.switch("All traffic between nodes is encrypted")
    swarm.silent_from = len(pair.packets())
    pauses = pair.a.flows_check(1)
    pair.wait("an echo", lambda: pair.a.ask(swarm.client.where, "udp", swarm.web.address, ECHO, BEAT))
    print("seconds without a datagram:", pair.a.stream_end()["gap"], "; slowest requests:", pauses)
    for host in pair.both:
        # A closed port's ICMP error quotes a packet that the other node has sent.
        sent = [p for p in pair.packets()[before:] if p.source == host.number and not is_icmp(p)]
        first = next(i for i, p in enumerate(sent) if swarm.is_sealed(p) and len(p.payload) in SEALED_BEAT)
        assert any(map(is_plain, sent[:first])) and not any(map(is_plain, sent[first:]))
    swarm.assert_sealed()
    assert swarm.containers() == containers
    assert pair.a.get("/networks/wide")["Options"] == options
    assert {pair.a.mtu(swarm.client.where), pair.b.mtu(swarm.web.where), pair.b.mtu(swarm.alone[1].where),
            pair.b.mtu("/run/shoal/netns/mesh", "br0")} == {swarm.mtu}


def test_without_daemons_and_firewall_nothing_plain_is_sent_or_accepted(swarm, pair):
    text = f"injected with {swarm.cipher} {swarm.family}"
    frame = clear_frame(pair, (swarm.client, swarm.web), "back", text)
    swarm.assert_sealed()
    pair.a.flows_end()
    for host in pair.both:
        host.kill()
        host.sh("nft flush ruleset")
    pair.a.send(pair.b.address(swarm.family), VXLAN, frame)
    assert pair.a.ask(swarm.client.where, "udp", swarm.web.address, ECHO, BEAT) == BEAT
    assert not pair.b.heard(text)
    packets = pair.packets()
    (injected,) = [p for p in packets[swarm.silent_from:] if is_plain(p)]
    assert text.encode() in injected.payload
    swarm.silent_from = len(packets)
    for host in pair.both:
        host.start()
    pair.wait("a manager", lambda: pair.a.get("/services/web"))
    swarm.flows_begin()
    swarm.assert_sealed()


def test_a_reboot_without_a_manager_sends_nothing_plain(swarm, pair):
    pair.a.flows_end()
    pair.a.kill()
    pair.b.reset()
    pair.b.configure()
    swarm.choose_cipher()
    pair.b.start()
    pair.wait("the mesh is back", lambda: pair.b.sh("ip -o link | grep -c NOARP || true") != "0")
    pair.b.ask(None, "tcp", pair.b.address(4), 8080)
    assert "vxlan" in pair.b.sh("nsenter --net=/run/shoal/netns/mesh ip -d link show up")
    assert not pair.b.plain_sockets()
    pair.a.start()
    swarm.web_serve()
    swarm.flows_begin(standalone=False)
    swarm.assert_sealed()


def test_encryption_can_be_turned_off(swarm, pair):
    before = len(pair.packets())
    pair.a.sh("shoal swarm update --encrypt=false")
    pair.wait("plain tunnels", lambda: all(host.plain_sockets() for host in pair.both))
    pair.a.flows_check(LARGE)
    assert pair.a.mtu(swarm.client.where) == swarm.plain_mtu
    assert any((MARK + "proxy").encode() in p.payload for p in pair.packets()[before:])


def test_a_new_swarm_sends_no_plain_packet(swarm, pair):
    swarm.dissolve()
    swarm.silent_from = len(pair.packets())
    pair.form(swarm.family, "")
    swarm.deploy()
    swarm.flows_begin()
    swarm.assert_sealed()
