"""
Published ports answer clients at awkward addresses and on hardened or multi-homed hosts.

Every interface of both nodes has strict rp_filter, and both have firewalld's reverse path filter for IPv6. All servers
run on w1. The hub is the client, from addresses that it gets for the length of a test.
"""

import contextlib
import ipaddress
import json

import pytest
from swarmlib import IMAGE
from trafficlib import (HUB, TCP, UDP, answering, ask, change, dial, host, inside, is_refused, node_address, published,
                        run, socket_in, talk)
from waiting import wait_for

pytestmark = pytest.mark.slow

MESH, HOST_MODE, CONTAINER = 8080, 8081, 8082
WAYS = [("m1", MESH), ("w1", MESH), ("w1", HOST_MODE), ("w1", CONTAINER)]
NODES6 = {"m1": "fd00:200::1:0:1", "w1": "fd00:200::1:1:1"}
HUB6 = "fd00:200::ffff"
FIREWALLD = """table inet strict { chain filter_PREROUTING { type filter hook prerouting priority filter + 10
    icmpv6 type { nd-router-advert, nd-neighbor-solicit } accept
    meta nfproto ipv6 fib saddr . mark . iif oif missing drop; }; }"""
families = pytest.mark.parametrize("family", [4, 6])


def shell(swarm, node, script):
    return run(host(swarm, node), "sh", "-ec", script)


def harden(swarm):
    for node in swarm.nodes:
        shell(swarm, node, "for f in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 1 >$f || true; done")


def create_network(swarm, node, name, driver, number):
    config = [{"Subnet": f"10.{number}.0.0/24"}, {"Subnet": f"fd00:{number}::/64"}]
    swarm.ask(node, "POST", "/networks/create", {"Name": name, "Driver": driver, "EnableIPv6": True,
                                                 "Attachable": driver == "overlay", "IPAM": {"Config": config}})


def start_container(swarm, name, port, network):
    bindings = {f"80/{protocol}": [{"HostPort": str(port)}] for protocol in ("tcp", "udp")}
    swarm.ask("w1", "POST", f"/containers/create?name={name}", {
        "Image": IMAGE, "Cmd": ["/answer"], "Hostname": name,
        "HostConfig": {"Binds": [f"{swarm.base}/answer:/answer"], "NetworkMode": network, "PortBindings": bindings}})
    swarm.ask("w1", "POST", f"/containers/{name}/start")


@pytest.fixture(scope="module", name="swarm")
def fixture_swarm(make_shared_cluster):
    swarm = make_shared_cluster(1, 1, family="both")
    for name, number in [("net", 61), ("later", 62), ("other", 63)]:
        create_network(swarm, "m1", name, "overlay", number)
    for node in swarm.nodes:
        create_network(swarm, node, "local", "bridge", 64)
        run(host(swarm, node), "nft", FIREWALLD)
    ports = published(MESH) + [{**port, "PublishMode": "host"} for port in published(HOST_MODE)]
    answering(swarm, "web", 1, ["net"], ports, on=["==w1"])
    answering(swarm, "bystander", 1, ["other"], on=["==w1"])
    start_container(swarm, "plain", CONTAINER, "net")
    for family in (4, 6):
        wait_answered(swarm, family)
    harden(swarm)
    return swarm


def address_of(node, family):
    return NODES6[node] if family == 6 else node_address(node)


def client_seen(network, address, port, source=None):
    """Waits until both protocols are answered, and returns the client's address as the server sees it."""
    def attempt():
        # timing: one attempt of a poll
        tcp, udp = (ask(network, address, port, kind, source=source and (source, 0), size=size, seconds=1).client
                    for kind, size in [(TCP, 20000), (UDP, 1)])
        return tcp == udp and tcp

    return wait_for(f"{address} port {port} answers {source or network}", attempt)


def wait_answered(swarm, family, source=None):
    """Returns the set of addresses that the servers see."""
    return {client_seen(host(swarm, "hub"), address_of(node, family), port, source) for node, port in WAYS}


@contextlib.contextmanager
def extra_address(swarm, node, address, device="lo"):
    run(host(swarm, node), "ip", "address", "add", address, "dev", device, *(["nodad"] if ":" in address else []))
    try:
        yield address
    finally:
        run(host(swarm, node), "ip", "address", "del", str(ipaddress.ip_interface(address)), "dev", device)


@contextlib.contextmanager
def routed_to(swarm, node, address):
    """The hub sends packets for the address to the node."""
    via = address_of(node, ipaddress.ip_address(address).version)
    shell(swarm, "hub", f"ip route add {address} via {via}")
    try:
        yield
    finally:
        shell(swarm, "hub", f"ip route del {address}")


def in_subnet(swarm, network, family, index):
    subnets = [ipaddress.ip_network(c["Subnet"]) for c in swarm.get("w1", f"/networks/{network}")["IPAM"]["Config"]]
    return str(next(s for s in subnets if s.version == family)[index])


def in_gateway_bridge(swarm, family, index):
    (task,) = swarm.tasks("m1", "web")
    (route,) = json.loads(run(inside(task), "ip", "-j", f"-{family}", "route", "show", "default"))
    return str(ipaddress.ip_address(route["gateway"]) + index - 1)


@families
def test_reverse_path_filters_pass_and_clients_keep_their_address(swarm, family):
    assert wait_answered(swarm, family) == {HUB6 if family == 6 else HUB}
    for network in ("other", "ingress")[:1 if family == 6 else 2]:
        with extra_address(swarm, "hub", in_subnet(swarm, network, family, 200)) as client:
            assert wait_answered(swarm, family, client) == {client}


@families
@pytest.mark.parametrize("index", [1, 2, 200])  # the gateway's address, a container's, and a free one
@pytest.mark.parametrize("network", ["net", "local", "gateway"])
def test_a_client_inside_a_subnet_of_the_task_or_of_a_bridge(swarm, network, index, family):
    client = (in_gateway_bridge(swarm, family, index) if network == "gateway" else
              in_subnet(swarm, network, family, index))
    with extra_address(swarm, "hub", client):
        wait_answered(swarm, family, client)


def test_a_network_that_is_attached_later(swarm):
    with extra_address(swarm, "hub", "10.62.0.200") as four, extra_address(swarm, "hub", "fd00:62::200") as six:
        for verb, kept in [("connect", False), ("disconnect", True)]:
            swarm.ask("w1", "POST", f"/networks/later/{verb}", {"Container": "plain"})
            for family, client in [(4, four), (6, six)]:
                assert (client_seen(host(swarm, "hub"), address_of("w1", family), CONTAINER, client) == client) == kept
                assert client_seen(host(swarm, "hub"), address_of("w1", family), MESH, client) == client


@families
def test_the_task_and_the_hosts_are_clients(swarm, family):
    (task,) = swarm.tasks("m1", "web")
    plain = f"/proc/{swarm.get('w1', '/containers/plain/json')['State']['Pid']}/ns/net"
    for network in (inside(task), plain, host(swarm, "m1"), host(swarm, "w1")):
        for node, port in WAYS:
            client_seen(network, address_of(node, family), port)
    for port in (MESH, HOST_MODE, CONTAINER):
        for network in (inside(task), plain):
            for address in (in_gateway_bridge(swarm, family, 1), in_subnet(swarm, "local", family, 1)):
                client_seen(network, address, port)
    for node, port in WAYS:
        client_seen(host(swarm, node), "::1" if family == 6 else "127.0.0.1", port)


@pytest.mark.parametrize("address", ["198.51.100.7", "2001:db8:7::7"])
@pytest.mark.parametrize("how", ["address add {} dev eth0", "address add {} dev lo",
                                 "route add local {} dev eth0 table local"])
def test_a_load_balancers_address(swarm, how, address):
    for node, port in WAYS:
        shell(swarm, node, "ip " + how.format(address) + (" nodad" if ":" in address and "address" in how else ""))
        try:
            with routed_to(swarm, node, address):
                assert client_seen(host(swarm, "hub"), address, port) in (HUB, HUB6)
        finally:
            shell(swarm, node, "ip " + how.replace("add ", "del ").format(ipaddress.ip_interface(address)))


@pytest.mark.parametrize("family, public", [(4, "198.51.100.8"), (6, "2001:db8:8::8")])
def test_nat_in_front(swarm, family, public):
    hub, table = host(swarm, "hub"), "ip6" if family == 6 else "ip"
    for node, port in WAYS:
        run(hub, "nft", f"table {table} front {{ chain c {{ type nat hook output priority -100; "
                        f"{table} daddr {public} dnat to {address_of(node, family)}; }}; }}")
        try:
            with routed_to(swarm, node, public):
                assert client_seen(hub, public, port) in (HUB, HUB6)
        finally:
            run(hub, "nft", f"delete table {table} front")


@contextlib.contextmanager
def second_interface(swarm, node):
    """The node's eth1 leads to the hub, and has 198.51.100.2 and 2001:db8:1::2."""
    shell(swarm, "hub", f"""ip link add second type veth peer name eth1 netns {host(swarm, node)}
        echo 0 >/proc/sys/net/ipv6/conf/second/accept_dad; ip link set second up
        ip address add 198.51.100.1/24 dev second; ip address add 2001:db8:1::1/64 dev second nodad""")
    try:
        shell(swarm, node, """echo 0 >/proc/sys/net/ipv6/conf/eth1/accept_dad; ip link set eth1 up
            ip address add 198.51.100.2/24 dev eth1; ip address add 2001:db8:1::2/64 dev eth1 nodad""")
        yield
    finally:
        shell(swarm, "hub", "ip link del second")


@pytest.mark.parametrize("node", ["m1", "w1"])
def test_source_routing_on_a_second_interface(swarm, node):
    hub = host(swarm, "hub")
    with second_interface(swarm, node), extra_address(swarm, "hub", "203.0.113.9") as four, \
            extra_address(swarm, "hub", "2001:db8:9::9") as six:
        run(hub, "nft", "table inet wrong { chain c { type filter hook prerouting priority 0; iifname != second "
                        "ip saddr 198.51.100.2 drop; iifname != second ip6 saddr 2001:db8:1::2 drop; }; }")
        shell(swarm, node, """ip route add default via 198.51.100.1 table 100; ip rule add from 198.51.100.2 lookup 100
            ip route add default via 2001:db8:1::1 table 100; ip -6 rule add from 2001:db8:1::2 lookup 100""")
        try:
            for port in [port for where, port in WAYS if where == node]:
                assert client_seen(hub, "198.51.100.2", port, four) == four
                assert client_seen(hub, "2001:db8:1::2", port, six) == six
            client_seen(host(swarm, node), "198.51.100.2", MESH)
            assert wait_answered(swarm, 4, four) == {four}
            change(swarm, "/services/web", Labels={"shoal.publish.client": "translate"})
            wait_for("the node is seen", lambda: client_seen(hub, "198.51.100.2", MESH, four) == node_address(node))
        finally:
            change(swarm, "/services/web", Labels={})
            shell(swarm, node, "ip rule del from 198.51.100.2; ip -6 rule del from 2001:db8:1::2")
            run(hub, "nft", "delete table inet wrong")
    wait_for("our rules are gone", lambda: "0x7369" not in shell(swarm, node, "ip rule; ip -6 rule; nft list ruleset"))
    wait_for("the client is seen", lambda: wait_answered(swarm, 4) == {HUB})


def test_more_source_rules_than_the_limit(swarm):
    def followed():
        return shell(swarm, "m1", "nft list ruleset").count("ct mark set 0x7369")

    with second_interface(swarm, "m1"):
        rules = "for i in $(seq 300); do echo rule {} from 2001:db8:2::$i lookup 100; done | ip -6 -batch -"
        shell(swarm, "m1", "ip route add default via 2001:db8:1::1 table 100;" + rules.format("add"))
        try:
            wait_for("LIMIT_SOURCE_ROUTES rules", lambda: followed() == 256, show=followed)
            wait_for("a message", lambda: "only the first 256 source routing rules" in swarm.log("m1"))
        finally:
            shell(swarm, "m1", rules.format("del"))
    wait_for("no rules", lambda: not followed())


def test_a_listed_address_is_served_only_on_its_interface(swarm):
    hub = host(swarm, "hub")
    change(swarm, "/services/web", Labels={"shoal.publish.on": "198.51.100.0/24,2001:db8:1::/64,203.0.113.7"})
    try:
        wait_for("other addresses are closed", lambda: is_refused(hub, node_address("m1"), MESH))
        with second_interface(swarm, "m1"):
            for address, source in [("198.51.100.2", HUB), ("2001:db8:1::2", HUB6)]:
                client_seen(hub, address, MESH)
                client_seen(host(swarm, "m1"), address, MESH)
                with routed_to(swarm, "m1", address):
                    wait_for("eth0 is closed", lambda a=address, s=source: is_refused(hub, a, MESH, TCP, (s, 0)))
        with extra_address(swarm, "m1", "203.0.113.7") as balancer, routed_to(swarm, "m1", balancer):
            client_seen(hub, balancer, MESH)
    finally:
        change(swarm, "/services/web", Labels={})
    wait_answered(swarm, 4)


def test_the_rules_of_wg_quick_get_their_usual_order(swarm):
    def in_order(ip):
        rules = shell(swarm, "w1", f"{ip} rule")
        return rules.count("lookup 51820") == 1 and "lookup 51820" in rules.partition("suppress_prefixlength 0")[2]

    for ip in ("ip -4", "ip -6"):
        shell(swarm, "w1", f"""{ip} rule add not fwmark 51820 table 51820
                               {ip} rule add table main suppress_prefixlength 0""")
        try:
            wait_for("the main table comes first", lambda: in_order(ip))
        finally:
            shell(swarm, "w1", f"{ip} rule delete table 51820; {ip} rule delete table main suppress_prefixlength 0")
    for family in (4, 6):
        wait_answered(swarm, family)


@pytest.mark.parametrize("damage", [
    "ip link del $mesh", "ip link set $mesh down", "ip address flush dev $mesh", "ip route flush dev $mesh",
    "ip route flush table 29544; ip -6 route flush table 29544", "ip -6 route del local 100::1 dev $mesh",
    "ip rule del table 29544; ip -6 rule del iif $mesh", "echo 0 >/proc/sys/net/ipv4/conf/$mesh/src_valid_mark",
])
def test_the_mesh_is_repaired(swarm, damage):
    def policy():
        return shell(swarm, "w1", "ip rule; ip -6 rule")

    # Without a priority, the operator's rule gets 0. It must stay behind the rule for the local table.
    shell(swarm, "w1", "ip rule add not fwmark 7 lookup 77 suppress_prefixlength 0")
    before = policy()
    shell(swarm, "w1", f"mesh=$(ip -o link | grep -o 'mesh-[0-9a-z]*' | head -1); {damage}")
    for family, loopback in [(4, "127.0.0.1"), (6, "::1")]:
        wait_answered(swarm, family)
        client_seen(host(swarm, "w1"), loopback, MESH)
    wait_for("the same policy rules", lambda: policy() == before, show=policy)
    shell(swarm, "w1", "ip rule del lookup 77")


@families
@pytest.mark.parametrize("kind", ["ingress", "host", "container"])
def test_a_flow_that_the_old_server_began_moves_on(swarm, kind, family):
    """The old server's datagram leaves through the published port, so its entry captures the client's datagrams."""
    port, client = 8090, HUB6 if family == 6 else HUB

    def start():
        if kind == "container":
            start_container(swarm, "game", port, "local")
            return f"/proc/{swarm.get('w1', '/containers/game/json')['State']['Pid']}/ns/net"
        ports = [{**each, "PublishMode": kind} for each in published(port)]
        return inside(answering(swarm, "game", 1, ["net"], ports, on=["==w1"])[0])

    def stop():
        if kind == "container":
            swarm.ask("w1", "DELETE", "/containers/game?force=1")
        else:
            swarm.ask("m1", "DELETE", "/services/game")
        wait_for("it is gone", lambda: "/game" not in str(swarm.get("w1", "/containers/json?all=1")))

    # timing: one attempt of a poll
    with dial(host(swarm, "hub"), address_of("w1", family), port, UDP, source=(client, 25000), seconds=0.3) as flow:
        with socket_in(start(), UDP, flow.family) as server:
            server.bind(("", port))
            wait_for("its datagram arrives", lambda: server.sendto(b"push", (client, 25000)) and flow.recv(9))
            flow.send(b"\n")
        stop()
        start()
        try:
            wait_for("the new server answers", lambda: talk(flow))
        finally:
            stop()


def test_one_node_that_advertises_the_loopback(make_cluster):
    swarm = make_cluster(1, 0, formed=False, family="both")
    swarm.inside("m1", "docker", "swarm", "init", "--advertise-addr", "127.0.0.1")
    create_network(swarm, "m1", "net", "overlay", 61)
    (task,) = answering(swarm, "web", 1, ["net"], published(MESH))
    client_seen(host(swarm, "m1"), "127.0.0.1", MESH)
    harden(swarm)
    for family, loopback in [(4, "127.0.0.1"), (6, "::1")]:
        client_seen(host(swarm, "m1"), loopback, MESH)
        for network in (host(swarm, "hub"), host(swarm, "m1"), inside(task)):
            client_seen(network, address_of("m1", family), MESH)
