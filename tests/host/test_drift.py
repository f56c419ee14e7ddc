"""Kernel state that another program changes is repaired: links, addresses, routes, sysctls and conntrack entries."""

import json
import signal
import socket

import needs
import pytest
from bridgelib import FAR, HOST, Place
from netnslib import network_of
from waiting import wait_for

pytestmark = needs.ENGINE
BRIDGE = "ip -o link show dev drift0 | grep -o 'mtu [0-9]*\\|group [0-9]*\\|ether [^ ]*\\|,UP'"
SYSCTLS = "cd /proc/sys/net; cat ipv4/ip_forward ipv4/conf/drift0/forwarding ipv6/conf/all/forwarding " \
          "ipv6/conf/drift0/accept_ra ipv6/conf/wire0/accept_ra; grep -cv ^0 ipv4/conf/drift0/route_localnet"
FAULTS = {
    "bridge deleted": "ip link del drift0",
    "bridge down": "ip link set drift0 down",
    "bridge renamed": "ip link set drift0 down; ip link set drift0 name other0 up",
    "bridge changed": "ip link set drift0 mtu 1200 address 02:00:00:00:00:77 group 5",
    "addresses flushed": "ip addr flush dev drift0 scope global",
    "routes flushed": "ip route flush dev drift0; ip -6 route del fd00:77::/64; ip -6 route del local 100::1",
    "forwarding off": "sysctl -w net.ipv4.ip_forward=0 net.ipv6.conf.all.forwarding=0",
    "bridge forwarding off": "sysctl -w net.ipv4.conf.drift0.forwarding=0",
    "IPv6 disabled": "sysctl -w net.ipv6.conf.drift0.disable_ipv6=1",
    "port detached": "ip link set {port} nomaster",
    "port renamed": "ip link set {port} down; ip link set {port} name other1 mtu 1300",
    "port deleted": "ip link del {port}",
}


def start(site, *flags):
    network = site.network("--ipv6", "--subnet", "10.77.0.0/24", "--subnet", "fd00:77::/64", "-o",
                           "com.docker.network.bridge.name=drift0", *flags)
    box = site.box(network, "-p", "8080:80")
    return box, json.loads(site.host.sh("ip -j link show master drift0"))[0]["ifname"]


def state(site):
    return site.host.sh(f"""exec 2>&1; set +e; {BRIDGE}; {SYSCTLS}
        ip -o addr show dev drift0 scope global | awk '{{print $4}}'
        ip route show dev drift0 | cut -d' ' -f1; ip -6 route show table all dev drift0 | grep -c '^fd00:77::/\\|100::1'
        ip -d -o link show master drift0 | grep -o 'veth[0-9a-f]\\+@\\|mtu [0-9]* q\\|,UP\\|hairpin o.\\|isolated o.'
        true""")


def assert_repaired(site, box, fault):
    before = state(site)
    site.host.sh(fault)
    wait_for(f"the repair after {fault}", lambda: state(site) == before, show=lambda: f"{before}\n\n{state(site)}")
    for version in 4, 6:
        wait_for("the published port", lambda v=version: site.far.seen_as(HOST[v], 8080, 2) == FAR[v])
    assert site.host.seen_as("127.0.0.1", 8080) and site.host.seen_as("::1", 8080)
    assert box.seen_as(FAR[4]) == HOST[4]


def warnings(site):
    return "\n".join(json.loads(site.daemon.docker("info", "-f", "{{json .Warnings}}")) or [])


def test_a_deleted_bridge_comes_back_with_its_containers(site):
    known = len(site.daemon.log.read_text())
    box, _ = start(site, "-o", "com.docker.network.bridge.enable_icc=false")
    assert_repaired(site, box, "ip link del drift0")
    log = site.daemon.log.read_text()[known:]
    assert log.count("interface drift0 is missing; repaired") == 1 and "cannot" not in log, log


@pytest.mark.slow
def test_each_change_is_repaired(site):
    box, port = start(site)
    for fault in FAULTS.values():
        assert_repaired(site, box, fault.format(port=port))


@pytest.mark.slow
def test_sysctls_without_notifications_are_repaired(site):
    box, _ = start(site)
    assert_repaired(site, box, "sysctl -w net.ipv4.conf.drift0.route_localnet=0 net.ipv6.conf.drift0.accept_ra=1 "
                               "net.ipv6.conf.wire0.accept_ra=1")


@pytest.mark.slow
def test_our_own_changes_and_those_in_a_container_are_no_drift(site):
    known = len(site.daemon.log.read_text())
    box, _ = start(site)
    box.sh("ip route del default")
    site.host.sh("ip addr add 10.78.0.1/24 dev drift0")
    site.daemon.docker("rm", "-f", site.box(box.endpoint["NetworkID"], "-p", "8081:80").name)
    site.host.sh("ip link set drift0 group 5")
    wait_for("a repair", lambda: "repaired" in site.daemon.log.read_text()[known:])
    assert site.daemon.log.read_text()[known:].count("repaired") == 1
    assert "10.78.0.1" in site.host.sh("ip addr show drift0") and not box.sh("ip route show default")


@pytest.mark.slow
def test_a_program_that_undoes_the_repair_is_reported(site):
    start(site)
    known = len(site.daemon.log.read_text())
    wait_for("a warning", lambda: site.host.sh("ip link set drift0 mtu 1400") or "keeps undoing" in warnings(site))
    assert "interface drift0 has the MTU 1400 instead of 1500, and another program" in warnings(site)
    wait_for("the delayed repair", lambda: "mtu 1500" in site.host.sh(BRIDGE))
    assert site.daemon.log.read_text()[known:].count("has the MTU 1400") == 6


@pytest.mark.slow
def test_a_repair_that_fails_is_reported_and_retried(site):
    box, _ = start(site)
    site.daemon.process.send_signal(signal.SIGSTOP)
    site.host.sh("ip link del drift0; ip link add drift0 type veth peer name drift1")
    site.daemon.process.send_signal(signal.SIGCONT)
    wait_for("a warning", lambda: "drift0 already exists" in warnings(site))
    site.host.sh("ip link del drift0")
    # timing: one step of a poll
    wait_for("the network", lambda: box.seen_as(FAR[4], seconds=1) == HOST[4] and "drift0" not in warnings(site))


@pytest.mark.slow
def test_the_operators_bridge_and_a_parent_interface_may_be_recreated(site):
    create = "ip link add mine up type bridge; ip link add lan0 up type veth peer name lan1; ip link set lan1 up"
    site.host.sh(create)
    guest = site.box(site.network("--subnet", "10.79.0.0/24", "-o", "com.docker.network.bridge.name=mine"))
    lan = site.box(site.network("-d", "macvlan", "--subnet", "10.80.0.0/24", "-o", "parent=lan0"))
    site.host.sh(f"ip link del mine; ip link del lan0; {create}")
    # timing: one step of a poll
    wait_for("the bridge's container", lambda: site.host.seen_as(guest.ip[4], seconds=1))
    wait_for("the macvlan device", lambda: lan.ip[4] in lan.sh("ip addr"))
    site.empty()
    site.host.sh("ip link del mine; ip link del lan0")


def udp(place, version, port=0):
    with network_of(place.pid):
        s = socket.socket(socket.AF_INET if version == 4 else socket.AF_INET6, socket.SOCK_DGRAM)
    s.bind(("", port))
    s.settimeout(0.1)  # timing: one step of a poll
    return s


def arrives_from(source, address, sink):
    source.sendto(b"x", address)
    try:
        return sink.recvfrom(1)[1][0]
    except TimeoutError:
        return None


@pytest.mark.slow
@pytest.mark.parametrize("version, restart", [(4, False), pytest.param(6, True, marks=pytest.mark.slow)])
def test_flows_that_begin_without_the_rules_recover(site, version, restart):
    box = site.box(site.network("--ipv6"), "-p", "5001:5000/udp")
    host, far = Place(site.host.pid), site.far
    with udp(far, version) as client, udp(box, version, 5000) as server, udp(box, version) as caller, \
            udp(far, version, 5002) as called:
        if restart:
            site.daemon.stop()
        else:
            site.daemon.process.send_signal(signal.SIGSTOP)
        try:
            host.sh("nft 'flush ruleset; table inet mine { chain in { type filter hook input priority 0;"
                    "ct state established accept; }; }'")
            assert arrives_from(client, (HOST[version], 5001), server) is None
            wait_for("a flow without NAT", lambda: arrives_from(caller, (FAR[version], 5002), called))
        finally:
            if restart:
                site.daemon.start()
            else:
                site.daemon.process.send_signal(signal.SIGCONT)
        wait_for("the flow to the port", lambda: arrives_from(client, (HOST[version], 5001), server))
        wait_for("the outgoing flow", lambda: arrives_from(caller, (FAR[version], 5002), called) == HOST[version])


@pytest.mark.slow
def test_the_routes_of_a_routing_daemon_do_not_wake_the_daemon(site):
    def wakeups():
        with open(f"/proc/{site.daemon.process.pid}/status", encoding="ascii") as status:
            return next(int(line.split()[1]) for line in status if line.startswith("voluntary"))

    box, _ = start(site)
    before = wakeups()
    site.host.sh("""awk 'BEGIN { for (i = 0; i < 50000; i++) print "route replace 100.64." int(i / 256) "." i % 256 \\
        " dev wire0 proto bgp" }' | ip -batch -""")
    assert wakeups() - before < 200
    assert_repaired(site, box, "ip route del 10.77.0.0/24")
    site.host.sh("ip route flush proto bgp")
