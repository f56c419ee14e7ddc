"""Encrypted overlays between two machines at different sites, each behind 1:1 NAT, with WireGuard and with ESP."""

import contextlib
import functools
import os

import pytest

import vmlib
import vmpair
import vmsite

WHY_NOT = vmlib.missing() or (None if os.path.exists("/dev/net/tun") else "needs /dev/net/tun")
pytestmark = pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT or "")

ECHO = 7
NAT = """table ip sites {
    counter via_wireguard {}
    counter via_esp {}
    chain inbound {
        type nat hook prerouting priority dstnat
        dnat to ip daddr map { 192.0.2.1 : 10.77.1.1, 192.0.2.2 : 10.77.2.1 }
    }
    chain outbound {
        type nat hook postrouting priority srcnat
        snat to ip saddr map { 10.77.1.1 : 192.0.2.1, 10.77.2.1 : 192.0.2.2 }
    }
    chain forward {
        type filter hook forward priority filter; policy drop
        udp dport 4789 drop
        udp dport 4790 counter name via_wireguard
        meta l4proto 50 counter name via_esp
        ct status dnat accept
    }
}"""


@pytest.fixture(scope="module", name="sites")
def fixture_sites(tmp_path_factory):
    """The private addresses do not reach each other, and plain VXLAN does not pass."""
    with contextlib.ExitStack() as stack:
        pair, router = vmpair.Pair(tmp_path_factory.mktemp("nat")), vmsite.Router(stack)
        router.sh(f"sysctl -qw net.ipv4.ip_forward=1; nft '{NAT}'")
        for host in pair.both:
            tap = router.port(host.name)
            router.sh(f"ip link set dev {host.name} nomaster; ip addr add 10.77.{host.number}.254/24 dev {host.name}")
            host.work.mkdir()
            host.launch(stack, host.prepare(["check_remote:serve"]), f"tap,id=wire,fd={tap.fileno()}", tap)
        for host in pair.both:
            host.answer()
            host.sh(f"hostname {host.name}; modprobe virtio_net; ip link set eth0 up; "
                    f"ip addr add 10.77.{host.number}.1/24 dev eth0; ip route add default via 10.77.{host.number}.254")
            host.start()
        for host in pair.both:
            pair.wait("a daemon", functools.partial(host.get, "/version"))
            host.sh("shoal load -i /shoal/image.tar")
        yield pair, router


@pytest.mark.parametrize("cipher", ["wireguard", "esp"])
def test_tasks_reach_each_other(sites, cipher):
    pair, router = sites
    a, b = pair.both
    if cipher == "esp":
        b.sh("modprobe -r wireguard; echo blacklist wireguard >/etc/modprobe.d/no-wireguard.conf")
    a.sh(f"shoal swarm init --advertise-addr {a.address(4)} --dispatcher-heartbeat 2m")
    try:
        token = pair.wait("a swarm", lambda: a.get("/swarm"))["JoinTokens"]["Worker"]
        b.sh(f"shoal swarm join --advertise-addr {b.address(4)} --token {token} {a.address(4)}:2377")
        a.sh("shoal network create -d overlay --opt encrypted safe")
        pair.service("safe", "safe")
        here, there = (pair.task(host, "safe") for host in pair.both)
        b.listen(there.where, "udp", ECHO)
        for text in ("short", "long" * 1000):
            pair.wait("an echo", lambda text=text: a.ask(here.where, "udp", there.address, ECHO, text) == text)
        assert "packets 0 " not in router.sh(f"nft list counter ip sites via_{cipher}")
    finally:
        for host in (b, a):
            host.sh("shoal swarm leave --force || true")
