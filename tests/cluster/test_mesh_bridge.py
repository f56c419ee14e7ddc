"""The routing mesh's bridge and tunnel: which packets they carry, and how."""

import re
import socket
import struct

import pytest
from trafficlib import HUB, answering, ask, dial, host, node_address, published, run, socket_in, talk, wait_reached
from waiting import wait_for

pytestmark = pytest.mark.slow
PORT = 8080
DEVICES = ("host0", "vxlan0")
SOURCE_PORTS = range(49152, 49216)  # as in docs/networking/firewalls.md
ETH_P_IP = 0x0800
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


def test_a_restart_removes_the_programs_of_an_earlier_release(swarm):
    def filters():
        return [run(overlay(swarm, "w1"), "tc", "filter", "show", "dev", device, "ingress") for device in DEVICES]

    with dial(*entry(swarm)) as kept:
        for device in DEVICES:
            run(overlay(swarm, "w1"), "tc", "qdisc", "add", "dev", device, "ingress")
            run(overlay(swarm, "w1"), "tc", "filter", "add", "dev", device, "ingress", "bpf", "bytecode", "1,6 0 0 0")
        assert all(filters())
        swarm.tool("kill", "w1")
        swarm.tool("start", "w1")
        wait_for("the programs to be removed", lambda: not any(filters()))
        assert talk(kept)


@pytest.mark.parametrize("device", DEVICES)
def test_a_deleted_port_of_the_bridge_is_replaced(swarm, device):
    run(overlay(swarm, "w1"), "ip", "link", "del", device)
    wait_reached(swarm.tasks("m1", "web"), *entry(swarm))


def test_only_pair_addresses_without_a_loopback_address_reach_the_host(swarm):
    device, mac = re.search(r"(mesh-\w+)\S* +\S+ +(\S+)", run(host(swarm, "w1"), "ip", "-br", "link")).groups()
    pair = "240.0.64.2"
    refused = [("127.0.0.1", pair), (pair, "127.0.0.1"), (HUB, node_address("w1"))]
    admitted = [(HUB, pair), (pair, HUB)]
    with (socket_in(overlay(swarm, "m1"), socket.SOCK_DGRAM, socket.AF_PACKET) as sender,
          socket_in(host(swarm, "w1"), socket.SOCK_DGRAM, socket.AF_PACKET) as receiver):
        receiver.bind((device, ETH_P_IP))
        receiver.settimeout(30)
        for addresses in refused + admitted:
            header = struct.pack("!BxH4xBB2x4s4s", 0x45, 20, 1, EXPERIMENTAL, *map(socket.inet_aton, addresses))
            sender.sendto(header, ("vxlan0", ETH_P_IP, 0, 0, bytes.fromhex(mac.replace(":", ""))))
        seen = set()
        while not seen >= set(admitted):
            if (header := receiver.recv(20))[9] == EXPERIMENTAL:
                seen.add((socket.inet_ntoa(header[12:16]), socket.inet_ntoa(header[16:])))
    assert seen == set(admitted)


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
