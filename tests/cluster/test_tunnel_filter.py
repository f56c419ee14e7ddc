"""Who may send to the VXLAN port, and the repair of an overlay's devices. The hub plays a host outside the swarm."""

import ipaddress
import struct

import pytest
from swarmlib import Refused
from trafficlib import HUB, UDP, host, inside, node_address, socket_in, task_address
from tunnellib import assert_connected, overlay, server, sh
from waiting import wait_for

pytestmark = pytest.mark.swarm(1, 1)

VNIS = "com.docker.network.driver.overlay.vxlanid_list"
SOURCES = "shoal.tunnel.sources"
M1 = node_address("m1")


@pytest.fixture(scope="module")
def tasks(shared_swarm):
    overlay(shared_swarm, "net")
    made = {n: server(shared_swarm, n) for n in shared_swarm.nodes}
    assert_connected(shared_swarm, made)
    return made


def vni(swarm):
    return int(swarm.get("m1", "/networks/net")["Options"][VNIS])


def vxlan(number, address, text):
    """A VXLAN payload with a datagram to port 9000 of an endpoint."""
    to = ipaddress.ip_address(address).packed
    head = struct.pack("!BBHIBBH4s4s", 0x45, 0, 28 + len(text), 0, 64, 17, 0, to[:3] + b"\xf0", to)
    total = sum(struct.unpack("!10H", head))
    head = head[:10] + struct.pack("!H", ~(total % 0xffff) & 0xffff) + head[12:]
    return (struct.pack("!II", 8 << 24, number << 8) + b"\x02\x42" + to + b"\x02\0\0\0\0\1\x08\0" + head +
            struct.pack("!4H", 9000, 9000, 8 + len(text), 0) + text)


def send(swarm, sender, to, payload, source=""):
    with socket_in(host(swarm, sender), UDP) as out:
        out.bind((source, 0))
        out.sendto(payload, (to, 4789))


def admits(swarm, tasks, sender, to=M1):
    """Sends a frame to m1's task, and then a second one from w1, which marks the end of the wait."""
    with socket_in(inside(tasks["m1"]), UDP) as receiver:
        receiver.bind(("", 9000))
        receiver.settimeout(30)
        send(swarm, sender, to, vxlan(vni(swarm), task_address(tasks["m1"]), b"probe"))
        send(swarm, "w1", M1, vxlan(vni(swarm), task_address(tasks["m1"]), b"end"))
        return receiver.recv(100) == b"probe"


def table(swarm):
    return "inet " + next(word for word in sh(swarm, "m1", "nft list tables").split() if word.endswith("_tunnels"))


def label(swarm, value):
    swarm.update("m1", f"/nodes/{swarm.node_id('w1')}", {"Labels": {SOURCES: value}})


def test_the_vni_is_among_the_options(swarm, tasks):
    assert vni(swarm) >= 4096
    assert swarm.get("w1", "/networks/net")["Options"] == {VNIS: str(vni(swarm))}


def test_only_nodes_are_admitted_and_only_on_the_data_path_address(swarm, tasks):
    assert admits(swarm, tasks, "w1")
    assert not admits(swarm, tasks, "hub")
    assert HUB in sh(swarm, "m1", f"nft list set {table(swarm)} refused4")
    sh(swarm, "m1", "ip addr add 10.200.9.9/16 dev eth0")
    sh(swarm, "w1", "ping -c1 10.200.9.9 || true")
    assert not admits(swarm, tasks, "w1", "10.200.9.9")
    sh(swarm, "m1", "ip addr del 10.200.9.9/16 dev eth0")


def test_other_vnis_on_the_port_are_left_alone(swarm, tasks):
    sh(swarm, "m1", "ip link add other address 02:42:c0:00:02:01 type vxlan id 77 dstport 4789; "
                    "ip addr add 192.0.2.1/24 dev other; ip link set other up")
    with socket_in(host(swarm, "m1"), UDP) as receiver:
        receiver.bind(("", 9000))
        receiver.settimeout(30)
        send(swarm, "hub", M1, vxlan(77, "192.0.2.1", b"theirs"))
        assert receiver.recv(100) == b"theirs"
    sh(swarm, "m1", "ip link del other")


def test_a_label_adds_sources(swarm, tasks):
    for value, admitted in ((HUB, True), ("fd00::/8, 192.0.2.1", False), ("10.200.255.0/24,10.0.0.0/8", True),
                            ("", False)):
        label(swarm, value)
        wait_for(f"{value!r} applies", lambda a=admitted: admits(swarm, tasks, "hub") == a)
    with pytest.raises(Refused, match="400: .*item 2 is neither"):
        label(swarm, "192.0.2.1,router")
    with pytest.raises(Refused, match="400: .*more than 16 items"):  # LIMIT_TUNNEL_SOURCES
        label(swarm, ",".join(f"192.0.2.{i}" for i in range(17)))


def test_many_senders_are_all_refused(swarm, tasks):
    sh(swarm, "hub", "ip route add local 172.31.0.0/16 dev lo")
    for i in range(300):
        send(swarm, "hub", M1, vxlan(vni(swarm), task_address(tasks["m1"]), b"x"), f"172.31.{i // 200}.{i % 200 + 1}")
    assert not admits(swarm, tasks, "hub")
    assert sh(swarm, "m1", f"nft list set {table(swarm)} refused4").count("expires") == 256  # LIMIT_TUNNEL_REFUSED
    sh(swarm, "m1", f"nft flush set {table(swarm)} refused4")


@pytest.mark.slow
def test_the_filter_survives_restarts_and_reloads(swarm, tasks):
    number = vni(swarm)
    swarm.tool("kill", "m1")
    assert f"{number:#x}" in sh(swarm, "m1", f"nft list set {table(swarm)} vnis")
    swarm.tool("start", "m1")
    swarm.leader()
    assert not admits(swarm, tasks, "hub")
    for damage in ("flush ruleset", f"flush chain {table(swarm)} from_nodes", f"flush set {table(swarm)} vnis"):
        sh(swarm, "m1", f"nft {damage}")
        wait_for(f"the filter is back after {damage}", lambda: not admits(swarm, tasks, "hub"))
    sh(swarm, "m1", f"nft flush set {table(swarm)} nodes4")
    assert_connected(swarm, tasks)


@pytest.mark.slow
@pytest.mark.parametrize("damage", ["ip link del vxlan0", "ip link set vxlan0 nomaster", "ip link del br0",
                                    "ip link set vxlan0 down name renamed"])
def test_an_overlays_devices_are_repaired(swarm, tasks, damage):
    namespace = f"{swarm.dir}/m1/run/netns/{swarm.get('m1', '/networks/net')['Id']}"
    swarm.inside("m1", "nsenter", f"--net={namespace}", *damage.split())
    assert_connected(swarm, tasks)


@pytest.mark.slow
def test_a_removed_node_is_refused(make_cluster):
    swarm = make_cluster(1, 2)
    overlay(swarm, "net")
    tasks = {n: server(swarm, n) for n in swarm.nodes}
    assert_connected(swarm, tasks)
    assert admits(swarm, tasks, "w2")
    swarm.tool("kill", "w2")
    swarm.ask("m1", "DELETE", f"/nodes/{tasks['w2']['NodeID']}?force=1")
    wait_for("w2 is refused", lambda: not admits(swarm, tasks, "w2"))
    swarm.ask("m1", "POST", "/swarm/leave?force=1")
    wait_for("the filter is gone", lambda: "_tunnels" not in sh(swarm, "m1", "nft list tables"))
