"""Network settings that Docker's users and their tools rely on."""

import json
import subprocess

import needs
import pytest
from bridgelib import HOST, SERVER
from enginelib import IMAGE
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow]

ISOLATED = ("-o", "com.docker.network.bridge.enable_icc=false")
IPV6_OFF = ("--sysctl", "net.ipv6.conf.all.disable_ipv6=1")
# Sends a UDP datagram to port 7 of ADDRESS in a frame with the VLAN ID 0, which br_netfilter does not filter.
TAGGED = """
import socket, struct, sys
mac, source, address = bytes.fromhex(sys.argv[1].replace(":", "")), *map(socket.inet_aton, sys.argv[2:])
words = struct.unpack("!10H", struct.pack("!BBHIBBH", 0x45, 0, 28, 0, 64, 17, 0) + source + address)
header = struct.pack("!10H", *words[:5], ~(sum(words) % 0xffff) & 0xffff, *words[6:])
with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as s:
    s.sendto(mac + b"\\2\\0\\0\\0\\0\\1\\x81\\0\\0\\0\\x08\\0" + header + struct.pack("!4H", 7, 7, 8, 0), ("eth0", 0))
"""


def tagged_frame_arrives(sender, receiver):
    def refused():
        return receiver.sh("awk '/^Udp: [0-9]/ { print $3 }' /proc/net/snmp")

    before = refused()
    subprocess.run([*sender.enter, "python3", "-c", TAGGED, receiver.endpoint["MacAddress"], sender.ip[4],
                    receiver.ip[4]], check=True, timeout=30)
    return refused() != before


@pytest.mark.parametrize("bridge_nf", [0, 1])
def test_isolated_containers_reach_only_each_others_published_ports(site, bridge_nf):
    site.host.sh(f"for f in /proc/sys/net/bridge/bridge-nf-call-ip*; do [ ! -e $f ] || echo {bridge_nf} >$f; done")
    network = site.network("--ipv6", *ISOLATED)
    server, other = site.box(network, "-p", "8080:80"), site.box(network)
    for version in 4, 6:
        assert server.seen_as(HOST[version], 8080) and other.seen_as(HOST[version], 8080)
    assert other.is_kept_from(server.ip[4]) and server.is_kept_from(other.ip[4])
    assert not tagged_frame_arrives(other, server) and not tagged_frame_arrives(server, other)


def test_isolation_is_restored_after_a_flush(site):
    open_network, network = site.network(), site.network(*ISOLATED)
    assert tagged_frame_arrives(site.box(open_network), site.box(open_network))
    server, other = site.box(network, "-p", "8080:80"), site.box(network)
    site.host.sh("nft flush ruleset")
    wait_for("the port answers", lambda: other.seen_as(HOST[4], 8080, 1))
    wait_for("the containers are isolated", lambda: not tagged_frame_arrives(other, server))


def test_a_sysctl_keeps_a_container_off_ipv6(site):
    box = site.box(site.network("--ipv6"), *IPV6_OFF, "-p", "8080:80")
    site.daemon.docker("network", "connect", site.network("--ipv6"), box.name)
    assert box.sh("ip -6 -o address") == "" and box.ip[6] == ""
    assert site.far.seen_as(HOST[4], 8080)
    only = site.daemon.client().api._post_json(
        "http+docker://localhost/networks/create", {"Name": "six", "EnableIPv4": False, "EnableIPv6": True})
    assert only.ok, only.text
    assert "has only IPv6" in site.refusal("run", "--network", "six", *IPV6_OFF, IMAGE, "true")


def test_connecting_a_stopped_container_again_replaces_its_settings(site, name):
    def aliases():
        return json.loads(site.daemon.docker("inspect", name))[0]["NetworkSettings"]["Networks"][network]["Aliases"]

    network = site.network()
    site.daemon.docker("create", "--name", name, "--network", network, "--network-alias", "one", IMAGE, "sleep", "99")
    site.daemon.docker("network", "connect", "--alias", "two", network, name)
    assert "no configured subnet" in site.refusal("network", "connect", "--ip", "9.9.9.9", network, name)
    assert "two" in aliases() and "one" not in aliases()
    site.daemon.docker("start", name)
    assert "already exists" in site.refusal("network", "connect", network, name)


def test_ports_are_shown_only_while_they_are_forwarded(site):
    def shown():
        return site.daemon.docker("port", box.name), site.daemon.docker("ps", "--format", "{{.Ports}}")

    network = site.network()
    box = site.box(network, "-p", "0.0.0.0:8080:80")
    site.daemon.docker("network", "disconnect", network, box.name)
    assert shown() == ("", "80/tcp")
    site.daemon.docker("network", "connect", site.network("--internal"), box.name)
    assert shown() == ("", "80/tcp")
    site.daemon.docker("network", "connect", network, box.name)
    assert shown() == ("80/tcp -> 0.0.0.0:8080", "0.0.0.0:8080->80/tcp")


def test_settings_without_effect_are_stored_with_a_warning(site):
    api = site.daemon.client().api
    pools = {"Config": [{"Subnet": "fd00:1::/64"}, {"Subnet": "fd00:2::/64"}], "Options": {"x": "y"}}
    warning = api.create_network("first", options={"a": "b"}, ipam=pools)["Warning"]
    assert all(text in warning for text in ("option a ", "IPAM option x ", "fd00:1::/64")), warning
    shown = site.inspect("first")
    assert (shown["Options"]["a"], shown["IPAM"]["Options"]) == ("b", {"x": "y"})
    site.network("--ipv6", "--subnet", "fd00:1::/64")
    endpoint = {"IPAMConfig": {"IPv6Address": "fd00:1::5"}, "DriverOpts": {"c": "d"}}
    created = api.create_container(IMAGE, "true", networking_config={"EndpointsConfig": {"first": endpoint}})
    option, address = created["Warnings"]
    assert "option c " in option and "fd00:1::5" in address
    api.start(created)


def test_a_service_gets_a_warning_about_an_unknown_endpoint_option(site, swarm):
    networks = [{"Target": site.network("-d", "overlay"), "DriverOpts": {"c": "d"}}]
    api = swarm.client().api
    created = api.create_service({"ContainerSpec": {"Image": IMAGE}, "Networks": networks},
                                 mode={"replicated": {"Replicas": 0}})
    api.remove_service(created["ID"])
    assert "endpoint option c has no effect" in str(created["Warnings"])


def test_a_network_named_docker_gwbridge_replaces_the_gateway_bridge(site, swarm):
    def router(box):
        return box.sh("ip route | awk '/^default/ { print $3 }'")

    overlay = site.network("-d", "overlay", "--attachable")
    before = site.box(overlay)
    swarm.docker("network", "create", "--subnet", "10.69.0.0/24", *ISOLATED, "docker_gwbridge")
    swarm.docker("network", "prune", "-f")
    after = site.box(overlay, "-p", "8080:80")
    assert router(before) != router(after) == "10.69.0.1"
    assert site.far.seen_as(HOST[4], 8080) and after.seen_as(HOST[4], 8080)
    for network, box in ("shoal_gwbridge", before), ("docker_gwbridge", after):
        assert "active endpoints" in site.refusal("network", "rm", network)
        swarm.docker("rm", "-f", box.name)
        swarm.docker("network", "rm", network)
    assert router(site.box(overlay)).startswith("172.")


def test_the_mesh_answers_its_own_host_in_a_swarm_on_loopback(site, swarm):
    swarm.docker("service", "create", "-d", "--no-resolve-image", "--name", "web", "-p", "8081:80", IMAGE, *SERVER)
    wait_for("the port answers", lambda: site.far.seen_as(HOST[4], 8081, 1))
    assert site.host.seen_as("127.0.0.1", 8081) and site.box("bridge").seen_as(HOST[4], 8081)
    swarm.docker("swarm", "leave", "--force")
    swarm.docker("swarm", "init", "--advertise-addr", "lo")
    assert swarm.docker("info", "-f", "{{.Swarm.NodeAddr}}") == "127.0.0.1"
