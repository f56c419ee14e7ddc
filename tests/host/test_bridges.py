"""The options of bridge networks, their subnets, and the daemon's settings for both."""

import contextlib
import ipaddress
import json
import re
import subprocess

import needs
import pytest
from bridgelib import FAR, HOST
from enginelib import IMAGE, SHOALD, kill
from waiting import wait_for

pytestmark = needs.ENGINE
LIMIT_BRIDGE_TRUSTED = 8
LIMIT_LINK_LOCAL = 16
LIMIT_LINK_OPENINGS = 8192


def opt(text):
    return f"--opt=com.docker.network.{text}"


def mode(name):
    return "--ipv6", opt(f"bridge.gateway_mode_ipv4={name}"), opt(f"bridge.gateway_mode_ipv6={name}")


@pytest.mark.slow
def test_a_routed_network_translates_nothing_and_opens_published_ports(site):
    box, other = site.box(site.network(*mode("routed")), "-p", "8080:80"), site.box(site.network("--ipv6"))
    assert box.ports == {"80/tcp": [("0.0.0.0", ""), ("::", "")]}
    kill(site.daemon)
    site.daemon.start()
    for v in 4, 6:
        assert box.seen_as(FAR[v]) == box.ip[v]
        assert site.far.seen_as(box.ip[v]) == FAR[v]
        assert other.seen_as(box.ip[v]) == other.ip[v]
        site.far.sh(f"busybox ping -c 1 -W 30 {box.ip[v]}")
        assert site.far.is_kept_from(box.ip[v], 81) and site.far.is_kept_from(HOST[v], 8080)
        assert box.is_kept_from(other.ip[v])
    site.daemon.docker("rm", "-f", box.name)
    wait_for("the ports to close", lambda: "tcp . 80" not in site.host.sh("nft list ruleset"))


def test_each_family_has_its_own_mode(site):
    box = site.box(site.network("--ipv6", opt("bridge.gateway_mode_ipv6=nat-unprotected")))
    assert site.far.seen_as(box.ip[6], 81) and site.far.is_kept_from(box.ip[4], 81)
    assert box.seen_as(FAR[6]) == HOST[6]


@pytest.mark.slow
def test_a_trusted_interface_reaches_published_ports_directly(site):
    names = ":".join(f"wire{i}" for i in range(LIMIT_BRIDGE_TRUSTED))
    box = site.box(site.network(opt(f"bridge.trusted_host_interfaces={names}")), "-p", "1:80", "-p", "2:80")
    assert site.far.seen_as(box.ip[4]) and site.far.seen_as(HOST[4], 1) and site.far.is_kept_from(box.ip[4], 81)
    assert "at most 8" in site.refusal("network", "create", opt(f"bridge.trusted_host_interfaces={names}:x"), "n")
    site.empty()
    wait_for("the rules to go", lambda: not re.search(r"wire0|tcp \. 80", site.host.sh("nft list ruleset")))


@pytest.mark.slow
def test_the_host_may_have_no_address_in_a_network(site):
    isolated = site.network("--internal", *mode("isolated"), opt("bridge.name=apart"))
    one, two = site.box(isolated), site.box(isolated)
    assert one.seen_as(two.ip[4]) and one.seen_as(two.ip[6])
    assert "inet" not in site.host.sh("ip addr show apart")
    box = site.box(site.network("--subnet", "10.9.0.0/24", opt("bridge.inhibit_ipv4=true"), opt("bridge.name=l2")))
    assert "inet" not in site.host.sh("ip addr show l2") and "default via 10.9.0.1" in box.sh("ip route")


def test_addresses_of_the_host_are_chosen(site):
    site.host.sh("ip addr add 192.0.2.7/24 dev wire0; ip addr add 2001:db8::7/64 dev wire0 nodad preferred_lft 0")
    network = site.network("--ipv6", opt("host_ipv4=192.0.2.7"), opt("host_ipv6=2001:db8::7"),
                           opt("bridge.host_binding_ipv4=192.0.2.7"), opt("container_iface_prefix=net"),
                           opt("driver.mtu=1300"))
    box = site.box(network, "-p", "8080:80")
    assert (box.seen_as(FAR[4]), box.seen_as(FAR[6])) == ("192.0.2.7", "2001:db8::7")
    assert site.far.seen_as("192.0.2.7", 8080) and site.far.is_kept_from(HOST[4], 8080)
    assert "mtu 1300" in box.sh("ip link show net0")
    site.daemon.docker("rm", "-f", box.name)
    site.daemon.docker("network", "rm", network)
    assert "2001:db8::7" not in site.host.sh("nft list ruleset")


@pytest.mark.slow
def test_without_masquerading_and_neighbours(site):
    network = site.network("--ipv6", opt("bridge.enable_icc=false"), opt("bridge.enable_ip_masquerade=false"))
    one, two = site.box(network), site.box(network)
    for v in 4, 6:
        assert one.seen_as(FAR[v]) == one.ip[v] and one.is_kept_from(two.ip[v])


@pytest.mark.slow
def test_a_network_with_ipv6_alone(site):
    site.shoal("network", "create", "--ipv4=false", "--ipv6", "--subnet", "fd00:1::/64",
               "--ip-range", "fd00:1::7:0:0:0/80", "--aux-address", "printer=fd00:1::7:0:0:0", "six")
    box, named = site.box("six", "-p", "8080:80"), site.box("six", "--ip6", "fd00:1::9:0:0:3")
    assert box.ip == {4: "", 6: "fd00:1::7:0:0:1"} and box.ports == {"80/tcp": [("::", "8080")]}
    assert site.far.seen_as(HOST[6], 8080) == FAR[6] and named.seen_as(box.ip[6]) == "fd00:1::9:0:0:3"
    four = site.box(site.network())
    site.daemon.docker("network", "connect", "six", four.name)
    assert (four.seen_as(FAR[4]), four.seen_as(FAR[6])) == (HOST[4], HOST[6])


@pytest.mark.slow
def test_link_local_addresses(site):
    network, most = site.network(), [f"--link-local-ip=169.254.7.{i + 1}" for i in range(LIMIT_LINK_LOCAL - 1)]
    one, two = site.box(network, *most, "--link-local-ip=fe80::7"), site.box("bridge")
    site.shoal("network", "connect", "--link-local-ip=169.254.8.1", "--link-local-ip=fe80::8", network, two.name)
    one.sh("ip route add 10.99.0.0/24 dev eth0 src 169.254.7.1")  # would go with its address
    kill(site.daemon)
    site.daemon.start()
    site.daemon.docker("network", "connect", "bridge", one.name)  # comes after its endpoint was looked over
    assert two.seen_as("169.254.7.15") == "169.254.8.1" and "10.99.0.0" in one.sh("ip route") and one.seen_as(FAR[4])
    two.sh("busybox ping -c 1 -W 30 fe80::7%eth1")
    assert "169.254.9.1/16" in site.shoal("run", "--link-local-ip=169.254.9.1", IMAGE, "ip", "addr").stdout
    for flags, text in ([*most, *most[:2]], "at most 16"), (["--link-local-ip=10.0.0.1"], "invalid link-local"):
        assert text in site.refusal("create", "--network", network, *flags, IMAGE)


def test_what_cannot_work_is_refused(site):
    for flags, text in (
            (mode("isolated"), "add --internal"), (mode("na"), "one of nat, nat-unprotected, routed, isolated"),
            (["--ipv6", opt("driver.mtu=1279")], "too small for IPv6"),
            ([opt("host_ipv6=10.0.0.1")], "takes an IPv6 address"),
            ([opt("enable_ipv4=false")], "IPv4 or IPv6 must be enabled"),
            ([opt("container_iface_prefix=abcdefghijkl")], "at most 11"),
            (["--subnet", "10.9.0.1/32"], "no address left"), (["--subnet", "239.1.0.0/24"], "multicast")):
        assert text in site.refusal("network", "create", *flags, "n")
    assert "overlaps this host's route to 192.0.2.0/24" in site.shoal(
        "network", "create", "--subnet", "192.0.2.128/25", "n").stderr
    site.host.sh("ip route add 198.51.100.0/24 dev wire0")
    said = site.shoal("network", "create", "--subnet", "198.51.100.0/24", "same").stderr
    site.host.sh("ip route del 198.51.100.0/24 dev wire0")
    assert "overlaps this host's route to 198.51.100.0/24" in said


@pytest.fixture
def machine(site):
    """Stands at 10.6.0.1 and fd00:6::1 on the operator's bridge `mine`, where the host has 2."""
    box = site.box("none")
    site.host.sh(f"""ip link add mine type bridge mcast_snooping 0; ip link set mine alias theirs group 7
        echo 0 >/proc/sys/net/ipv6/conf/mine/accept_dad
        ip link add port0 address fe:ff:00:00:00:01 mtu 1400 type veth peer name eth0 netns {box.pid}
        ip link set port0 master mine up; ip link set mine up
        ip addr add 10.6.0.2/24 dev mine; ip addr add 10.6.0.3/24 dev mine; ip addr add fd00:6::2/64 dev mine nodad""")
    box.sh("""echo 0 >/proc/sys/net/ipv6/conf/eth0/accept_dad; ip link set eth0 up; ip addr add 10.6.0.1/24 dev eth0
        ip addr add fd00:6::1/64 dev eth0 nodad; ip route add default via 10.6.0.2; ip route add default via fd00:6::2""")
    box.ip = {4: "10.6.0.1", 6: "fd00:6::1"}
    wait_for("the bridge to be up", lambda: "local fe80" in state_of_mine(site) and "state UP" in state_of_mine(site))
    yield box
    site.host.sh("ip link del port0; ip link del mine")


def state_of_mine(site):
    """But for what comes with IPv6 forwarding."""
    return site.host.sh("""ip link show mine; ip addr show mine; ip route show table all dev mine | grep -v anycast
        cat /proc/sys/net/ipv4/conf/mine/route_localnet""")


@pytest.mark.slow
def test_the_operators_bridge_is_shared_with_other_machines(site, machine):
    before, link = state_of_mine(site), site.host.sh("ip link show mine")
    assert not site.shoal("network", "create", opt("bridge.name=mine"), opt("driver.mtu=1300"), "--subnet=10.6.0.0/24",
                          "--aux-address=a=10.6.0.1", "--ipv6", "--subnet=fd00:6::/64", "--ip-range=fd00:6::100/120",
                          "--gateway=10.6.0.2", "lan").stderr
    box, other = site.box("lan", "-p", "8080:80"), site.box(site.network("--ipv6"), "-p", "8081:80")
    assert (box.ip[4], box.endpoint["Gateway"]) == ("10.6.0.4", "10.6.0.2") and "mtu 1300" in box.sh("ip link")
    assert "used by network lan" in site.refusal("network", "create", opt("bridge.name=mine"), "n")
    kill(site.daemon)
    site.daemon.start()
    site.network()  # comes after the sweep
    assert site.host.sh("ip link show mine") == link
    for v, host, loopback in (4, "10.6.0.2", "127.0.0.1"), (6, "fd00:6::2", "::1"):
        assert box.seen_as(machine.ip[v]) == box.ip[v] and machine.seen_as(box.ip[v], 81) == machine.ip[v]
        assert box.seen_as(FAR[v]) == HOST[v] and machine.seen_as(FAR[v]) == machine.ip[v]
        assert other.seen_as(machine.ip[v]) == host and machine.seen_as(host, 8081) == machine.ip[v]
        assert site.far.seen_as(HOST[v], 8080) == FAR[v] and site.host.seen_as(loopback, 8080)
        assert machine.seen_as(host, 8080)
        assert other.is_kept_from(box.ip[v]) and site.far.is_kept_from(box.ip[v]) and box.is_kept_from(other.ip[v])
    site.daemon.docker("rm", "-f", box.name, other.name)
    wait_for("its rules to go", lambda: box.ip[4] not in site.host.sh("nft list ruleset"))
    kill(site.daemon)
    site.daemon.start()
    site.daemon.docker("network", "rm", "lan")
    assert "ip daddr 127.0.0.0/8 drop" in site.host.sh("nft list ruleset")  # the other bridge still leads there
    assert state_of_mine(site) == before and "mine" not in site.host.sh("nft list ruleset")


@pytest.mark.slow
def test_the_operators_bridge_leads_to_the_loopback_only_while_it_has_ports(site, machine):
    before = state_of_mine(site)
    network = site.network(opt("bridge.name=mine"), "--subnet=10.6.0.0/24", "--aux-address=a=10.6.0.1", "--ipv6",
                           "--subnet=fd00:6::/64", "--ip-range=fd00:6::100/120", "--gateway=10.6.0.2")
    first, last, plain = site.box(network, "-p", "8080:80"), site.box(network, "-p", "8081:80"), site.box(network)
    site.daemon.docker("rm", "-f", first.name)
    wait_for("its rules to go", lambda: first.ip[4] not in site.host.sh("nft list ruleset"))
    assert site.host.seen_as("127.0.0.1", 8081) and site.host.seen_as("::1", 8081)
    site.daemon.docker("rm", "-f", last.name)
    wait_for("the bridge to be as it was", lambda: state_of_mine(site) == before)
    again = site.box(network, "-p", "8082:80")
    assert site.host.seen_as("127.0.0.1", 8082) and site.host.seen_as("::1", 8082)
    site.daemon.docker("rm", "-f", again.name, plain.name)
    site.daemon.docker("network", "rm", network)


@pytest.mark.slow
def test_the_operators_bridge_loses_only_what_it_was_given(site, machine):
    before = state_of_mine(site)
    assert "MTU is 1400" in site.refusal("network", "create", opt("bridge.name=mine"), opt("driver.mtu=1500"), "n")
    assert "already exists" in site.refusal("network", "create", opt("bridge.name=port0"), "n")
    for flags in (["--ipv6"], ["--subnet=10.6.0.0/24", "--gateway=10.6.0.1"],
                  ["--subnet=10.6.0.0/24", "--gateway=10.6.0.2", "--aux-address=DefaultGatewayIPv4=10.6.0.1"]):
        network = site.network(opt("bridge.name=mine"), *flags)
        box = site.box(network)
        if "--ipv6" in flags:
            assert (box.seen_as(FAR[4]), box.seen_as(FAR[6])) == (HOST[4], HOST[6])
        else:
            assert "default via 10.6.0.1" in box.sh("ip route") and state_of_mine(site) == before
        site.daemon.docker("rm", "-f", box.name)
        site.daemon.docker("network", "rm", network)
        assert state_of_mine(site) == before


@pytest.mark.slow
def test_the_operators_bridge_never_gets_its_routers_address(site, machine):
    network = site.network(opt("bridge.name=mine"), "--subnet=10.6.0.0/24", f"--gateway={machine.ip[4]}",
                           "--ipv6", "--subnet=fd00:6::/64", f"--gateway={machine.ip[6]}")
    kill(site.daemon)
    site.host.sh("ip addr flush dev mine scope global")  # as before DHCP has answered
    site.daemon.start()
    site.box(network)
    assert "scope global" not in site.host.sh("ip addr show mine")


@pytest.mark.slow
def test_the_operators_bridge_and_firewall_are_left_to_the_operator(site):
    def advice():
        return re.findall("`(nft [^`]* late accept)`", site.daemon.docker("info", "--format", "{{json .Warnings}}"))

    site.host.sh("ip link add late type bridge")
    network = site.network(opt("bridge.name=late"))
    kill(site.daemon)
    site.host.sh("ip link del late; nft 'add table ip wall; add chain ip wall fw { type filter hook forward priority 0;"
                 "policy drop; iifgroup != 0 accept; oifgroup != 0 accept; }'")
    site.daemon.start()
    assert "recreate the bridge" in site.refusal("run", "--network", network, IMAGE, "true")
    site.host.sh("ip link add late type bridge;" + ";".join(wait_for("a warning", advice)))
    assert site.box(network).seen_as(FAR[4]) == HOST[4]
    site.empty()
    site.host.sh("nft delete table ip wall; ip link del late")


@contextlib.contextmanager
def started_with(site, settings):
    def again(with_these):
        site.daemon.stop()
        (site.daemon.root / "daemon.json").write_text(json.dumps(with_these))
        site.daemon.start()

    again(settings)
    try:
        yield again
    finally:
        site.empty()
        again({})


@pytest.mark.slow
def test_settings_of_the_default_bridge(site):
    with started_with(site, {"bip": "10.8.0.9/16", "fixed-cidr": "10.8.1.0/24", "ipv6": True, "mtu": 1400,
                             "fixed-cidr-v6": "fd00:8::/64", "ip-masq": False, "ip": "127.0.0.1"}) as again:
        box = site.box("bridge", "-p", "8080:80")
        assert (box.seen_as(FAR[4]), box.seen_as(FAR[6])) == ("10.8.1.0", "fd00:8::2")
        assert box.endpoint["Gateway"] == "10.8.0.9" and "mtu 1400" in box.sh("ip link show eth0")
        assert box.ports == {"80/tcp": [("127.0.0.1", "8080")]}
        again({})
        assert "keeps its subnets while containers run" in site.daemon.log.read_text()
        wait_for("masquerading", lambda: box.seen_as(FAR[6]) == HOST[6])
    assert site.box("bridge").ip == {4: "172.17.0.2", 6: ""}


@pytest.mark.slow
def test_links_open_exposed_ports_where_neighbours_are_kept_apart(site):
    with started_with(site, {"icc": False}):
        db = site.box("bridge", "--expose=80", "--expose=81/udp")
        web = site.box("bridge", "--expose=80", f"--link={db.name}:store", f"--link={db.name}:spare")
        assert web.seen_as(db.ip[4]) == web.ip[4]
        assert web.is_kept_from(db.ip[4], 81) and db.is_kept_from(web.ip[4])
        assert site.box("bridge").is_kept_from(db.ip[4])
        site.daemon.docker("network", "disconnect", "bridge", db.name)
        wait_for("its address to be closed", lambda: db.ip[4] not in site.host.sh("nft list ruleset"))
        site.daemon.docker("network", "connect", "bridge", db.name)
        db = site.found(db.name)
        site.shoal("rm", "--link", f"/{web.name}/spare")
        hosts = site.daemon.docker("exec", web.name, "cat", "/etc/hosts")
        assert "store" in hosts and "spare" not in hosts
        kill(site.daemon)
        site.daemon.start()
        assert "has no link spare" in site.refusal("rm", "--link", f"{web.name}/spare")
        site.host.sh("nft flush ruleset")
        # Not by the chains: a change that is under way makes those again, with empty sets.
        wait_for("the rules to be back", lambda: "172.17.0.0/16" in site.host.sh("nft list ruleset"))
        assert web.seen_as(db.ip[4]) == web.ip[4]
        site.daemon.docker("rm", "--link", f"/{web.name}/store")
        assert web.is_kept_from(db.ip[4]) and site.host.seen_as(db.ip[4])

        wide = site.box("bridge", f"--expose=1-{LIMIT_LINK_OPENINGS // 8}")
        assert site.box("bridge", *(f"--link={wide.name}:w{i}" for i in range(8))).seen_as(wide.ip[4])
        assert "cannot reach all ports" not in site.daemon.log.read_text()
        site.box("bridge", f"--link={db.name}:last")
        assert "cannot reach all ports of last" in site.daemon.log.read_text()


@pytest.mark.destructive
@pytest.mark.slow
def test_the_host_may_be_a_router(site):
    """With more routes into the first pool than LIMIT_HOST_ROUTES."""
    site.host.sh("for i in $(seq 0 19999); do echo route add blackhole 172.31.$((i / 256)).$((i % 256)) proto 99; done "
                 "| ip -batch -")
    try:
        with started_with(site, {}):
            network = site.network()
            assert site.inspect(network)["IPAM"]["Config"][0]["Subnet"].startswith("192.168.")
            assert site.box(network).sh("ip route show default")
    finally:
        site.host.sh("ip route flush proto 99")


@pytest.mark.slow
def test_without_ip6tables_and_with_another_gateway(site):
    with started_with(site, {"ip6tables": False, "bip": "10.8.0.1/24", "default-gateway": "10.8.0.254"}):
        box, other = site.box(site.network("--ipv6"), "-p", "8080:80"), site.box(site.network("--ipv6"))
        assert box.seen_as(FAR[6]) == box.ip[6] and site.far.seen_as(box.ip[6], 81) and site.far.seen_as(HOST[6], 8080)
        assert site.far.is_kept_from(box.ip[4], 81) and other.is_kept_from(box.ip[6], 81)
        assert "via 10.8.0.254 " in site.box("bridge").sh("ip route show default")


def test_the_unspecified_address_requests_a_size(site):
    seen = []
    for _ in range(2):
        network = site.network("--subnet=0.0.0.0/24", "--ipv6", "--subnet=::/96")
        seen += [ipaddress.ip_network(c["Subnet"]) for c in site.inspect(network)["IPAM"]["Config"]]
    assert [subnet.prefixlen for subnet in seen] == [24, 96, 24, 96] and len(set(seen)) == 4
    assert all(subnet.is_private and int(subnet.network_address) for subnet in seen)
    addresses = site.box(network).sh("ip address show eth0")
    assert f" {seen[2][2]}/24 " in addresses and f" {seen[3][2]}/96 " in addresses
    for flags, text in ((["--subnet=0.0.0.0/8"], "have no free /8"), (["--ipv6", "--subnet=::/32"], "no free /32"),
                        (["--subnet=0.0.0.0/32"], "no address left"),
                        (["--subnet=0.0.0.0/24", "--gateway=0.0.0.1"], "cannot have a gateway")):
        assert text in site.refusal("network", "create", *flags, "n")


@pytest.mark.slow
def test_pools_and_default_options(site):
    with started_with(site, {
            "default-address-pools": [{"base": "192.0.2.0/24", "size": 25}, {"base": "10.7.0.0/24", "size": 24},
                                      {"base": "2001:db8::/56", "size": 64}],
            "default-network-opts": {"bridge": {"com.docker.network.enable_ipv6": "true"}}}):
        assert [c["Subnet"] for c in site.inspect(site.network())["IPAM"]["Config"]] == [
            "10.7.0.0/24", "2001:db8:0:1::/64"]
        assert "fully subnetted" in site.refusal("network", "create", "n")


@pytest.mark.parametrize("flags, text", [
    ("--bip=fd00::1/64", "--bip takes an IPv4"), ("--icc=no", "true or false"), ("--ipv6 --mtu=1000", "IPv6"),
    ("--bip=10.0.0.1/24 --fixed-cidr=10.1.0.0/25", "not within"), ("--default-network-opt=bridge=a", "DRIVER=KEY"),
    ("--default-address-pool=base=10.0.0.0/16,size=8", "a base subnet and a prefix length")])
def test_settings_that_cannot_work(flags, text):
    done = subprocess.run([SHOALD, "--validate", "--config-file=/dev/null", *flags.split()], capture_output=True,
                          text=True, timeout=30, check=False)
    assert done.returncode == 1 and text in done.stderr


@pytest.mark.slow
def test_what_stops_ipv6_is_named_in_info(site):
    def warnings():
        return site.daemon.docker("info", "--format", "{{json .Warnings}}")

    box = site.box(site.network("--ipv6"))
    site.host.sh("nft 'add table ip6 mine; add chain ip6 mine fw { type filter hook forward priority 0; };"
                 "add rule ip6 mine fw ip6 saddr fd00::/8 drop'; echo 0 >/proc/sys/net/ipv6/conf/all/forwarding")
    wait_for("a warning", lambda: "table ip6 mine" in warnings())
    wait_for("forwarding to be restored", lambda: "IPv6 forwarding is disabled" not in warnings())
    site.host.sh(";".join(re.findall("`(nft .*?)`", warnings())))
    assert box.seen_as(FAR[6])
    site.host.sh("nft delete table ip6 mine")
