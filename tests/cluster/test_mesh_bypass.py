"""The routing mesh's packets bypass its bridge, and are treated as the bridge would treat them."""

import contextlib
import itertools
import os
import re
import socket
import struct

import pytest
from proxylib import enable
from trafficlib import HUB, answering, ask, dial, host, node_address, published, run, socket_in, talk, wait_reached
from tunnellib import restart
from waiting import wait_for

pytestmark = pytest.mark.slow
PORT = 8080
SOURCE_PORTS = range(49152, 49216)  # as in docs/reference/firewalls.md
ETH_P_IP, ETH_P_ALL = 0x0800, 3
SO_RCVBUFFORCE = 33
EXPERIMENTAL = 253  # an IP protocol number (RFC 3692)


@pytest.fixture(scope="module", name="swarm")
def fixture_swarm(make_shared_cluster):
    swarm = make_shared_cluster(1, 1)
    wait_reached(answering(swarm, "web", 1, ports=published(PORT), on=["==w1"]), *entry(swarm))
    return swarm


def entry(swarm):
    return host(swarm, "hub"), node_address("m1"), PORT


def overlay(swarm, node):
    return f"/proc/{swarm.daemon(node)}/root{swarm.dir / node}/run/netns/mesh"


def bridged_packets(swarm):
    """Makes one request, and returns how many packets the nodes' bridges saw."""
    overlays = [overlay(swarm, node) for node in swarm.nodes]
    for each in overlays:
        run(each, "nft", "table bridge seen; delete table bridge seen; table bridge seen {"
            " chain c { type filter hook prerouting priority -300; ip protocol tcp counter; }; }")
    assert ask(*entry(swarm), size=100000).client == HUB
    return sum(int(re.search(r"packets (\d+)", run(each, "nft", "list table bridge seen"))[1]) for each in overlays)


def test_the_bridge_carries_connections_only_without_the_programs(swarm):
    assert bridged_packets(swarm) == 0
    with dial(*entry(swarm)) as kept:
        for device in ("host0", "vxlan0"):
            run(overlay(swarm, "w1"), "tc", "qdisc", "del", "dev", device, "ingress")
        assert bridged_packets(swarm) > 0 and talk(kept)
        swarm.tool("kill", "w1")
        swarm.tool("start", "w1")
        wait_for("the programs", lambda: bridged_packets(swarm) == 0)
        assert talk(kept)


@pytest.mark.parametrize("device", ["host0", "vxlan0"])
def test_the_programs_follow_a_replaced_device(swarm, device):
    run(overlay(swarm, "w1"), "ip", "link", "del", device)
    wait_reached(swarm.tasks("m1", "web"), *entry(swarm))
    wait_for("the programs", lambda: bridged_packets(swarm) == 0)


def test_only_pair_addresses_without_a_loopback_address_reach_the_host(swarm):
    device, mac = mesh_device(swarm, "w1")
    pair = "240.0.64.2"
    refused = [("127.0.0.1", pair), (pair, "127.0.0.1"), (HUB, node_address("w1"))]
    admitted = [(HUB, pair), (pair, HUB)]
    with (socket_in(overlay(swarm, "m1"), socket.SOCK_DGRAM, socket.AF_PACKET) as sender,
          socket_in(host(swarm, "w1"), socket.SOCK_DGRAM, socket.AF_PACKET) as receiver):
        receiver.bind((device, ETH_P_IP))
        receiver.settimeout(30)
        for addresses in refused + admitted:
            header = struct.pack("!BxH4xBB2x4s4s", 0x45, 20, 1, EXPERIMENTAL, *map(socket.inet_aton, addresses))
            sender.sendto(header, ("vxlan0", ETH_P_IP, 0, 0, mac))
        seen = set()
        while not seen >= set(admitted):
            if (header := receiver.recv(20))[9] == EXPERIMENTAL:
                seen.add((socket.inet_ntoa(header[12:16]), socket.inet_ntoa(header[16:])))
    assert seen == set(admitted)


def mesh_device(swarm, node):
    """Returns the name and the MAC address of a host's mesh interface."""
    name, mac = re.search(r"(mesh-\w+)\S* +\S+ +(\S+)", run(host(swarm, node), "ip", "-br", "link")).groups()
    return name, bytes.fromhex(mac.replace(":", ""))


def forwarded(entrance, exits, frames, last):
    """
    Sends frames, each a destination MAC, a source and a destination address, into a device of a namespace. Returns
    those that the devices `exits` send, each with its device. `last` is a frame that the first of them sends.
    """
    with contextlib.ExitStack() as stack:
        stack.callback(os.sched_setaffinity, 0, os.sched_getaffinity(0))
        os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})  # one CPU's queues keep the order
        sender = stack.enter_context(socket_in(entrance[0], socket.SOCK_DGRAM, socket.AF_PACKET))
        taps = [stack.enter_context(socket_in(netns, socket.SOCK_RAW, socket.AF_PACKET)) for netns, _ in exits]
        for tap, (_, device) in zip(taps, exits):
            tap.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 1 << 23)
            tap.bind((device, ETH_P_ALL))
            tap.settimeout(30)

        def send(frame, number=0):
            mac, source, dest = frame
            header = struct.pack("!BxHH2xBB2xII", 0x45, 20, number, 1, EXPERIMENTAL, source, dest)
            sender.sendto(header, (entrance[1], ETH_P_IP, 0, 0, mac))

        def receive(tap):
            """Returns the number of a frame that `send` has sent."""
            data, (device, _, kind, *_) = tap.recvfrom(34)
            if data[23] != EXPERIMENTAL or (device == "vxlan0") != (kind == socket.PACKET_OUTGOING):
                return None
            seen.add((device, data[:6], *struct.unpack("!II", data[26:])))
            return data[19]

        seen = set()
        for one in frames:
            send(one)
        for number in 1, 2:  # the first can overtake a frame on the bridge
            send(last, number)
            while receive(taps[0]) != number:
                pass
        for tap in taps:
            tap.setblocking(False)
            with contextlib.suppress(BlockingIOError):
                while True:
                    receive(tap)
        return seen


def test_the_programs_forward_the_same_packets_as_the_bridge(swarm):
    def pair(entry_node, exit_node):
        return 0xf0000000 | entry_node << 14 | exit_node

    def both_directions():
        sent = forwarded((host(swarm, "w1"), device), [(overlay(swarm, "w1"), "vxlan0"), (host(swarm, "w1"), device)],
                         frames, (mac, client, pair(own, peer)))
        received = forwarded((overlay(swarm, "m1"), "vxlan0"), [(host(swarm, "w1"), device)],
                             frames, (mac, client, pair(peer, own)))
        # The tunnel drops a frame for a node that does not exist.
        return {frame for frame in sent if frame[1] in (mac, peer_mac)}, received

    enable(swarm)
    answering(swarm, "site", 0, labels={"shoal.http.host": "web.test", "shoal.http.port": "80"})
    wait_for("the rules for the proxy's paths", lambda: "0.0.0.0/8" in run(overlay(swarm, "w1"), "nft", "list ruleset"))
    (device, mac), (_, peer_mac) = mesh_device(swarm, "w1"), mesh_device(swarm, "m1")
    own, peer = int.from_bytes(mac[4:], "big"), int.from_bytes(peer_mac[4:], "big")
    client = 0xc0000201
    addresses = [client, 0, own, peer, 0x00ffffff, 0x01000000, 0x7effffff, 0x7f000000, 0x7fffffff, 0x80000000,
                 0xefffffff, 0xffffffff, *itertools.starmap(pair, itertools.product((0, own, peer), repeat=2))]
    frames = list(itertools.product((mac, peer_mac), addresses, addresses))
    assert bridged_packets(swarm) == 0
    with_programs = both_directions()
    for port in "host0", "vxlan0":
        run(overlay(swarm, "w1"), "tc", "qdisc", "del", "dev", port, "ingress")
    try:
        assert with_programs == both_directions()
    finally:
        restart(swarm, "w1")
        wait_for("the programs", lambda: bridged_packets(swarm) == 0)


@pytest.mark.parametrize("client", ["hub", "m1"])
def test_the_segment_size_fits_the_tunnel(swarm, client):
    run(host(swarm, "w1"), "nft", "table ip seen; delete table ip seen; table ip seen { chain c {"
        " type filter hook forward priority 0; tcp flags == syn tcp option maxseg size 1410 counter; }; }")
    with dial(host(swarm, client), node_address("m1"), PORT) as connection:
        assert connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG) <= 1410
    assert "packets 0" not in run(host(swarm, "w1"), "nft", "list table ip seen")


def test_connections_share_the_tunnels_tracked_flows(swarm):
    run(host(swarm, "w1"), "nft", "table ip flows { set ports { type inet_service; flags dynamic; }; chain c {"
        " type filter hook input priority 0; udp dport 4789 add @ports { udp sport }; }; }")
    for _ in range(10 * len(SOURCE_PORTS)):
        ask(*entry(swarm))
    ports = re.findall(r"\d+", run(host(swarm, "w1"), "nft", "list set ip flows ports").partition("elements")[2])
    assert len(ports) > len(SOURCE_PORTS) / 2 and set(map(int, ports)) <= set(SOURCE_PORTS)
