"""A host on which Shoal enabled forwarding is no router until its operator makes it one."""

import shutil
import subprocess

import needs
import pytest
from bridgelib import FAR, Place
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.skipif(not shutil.which("iptables"), reason="needs iptables")]
LAPTOP = {4: "198.51.100.2", 6: "2001:db8:1::2"}
SYSCTL = {4: "net.ipv4.ip_forward", 6: "net.ipv6.conf.all.forwarding"}


@pytest.fixture(name="laptop")
def fixture_laptop(site):
    """A host behind vpn0. Shoal has enabled forwarding, and `laptop.box` is a container."""
    with subprocess.Popen(["unshare", "--net", "--", "sh", "-c", "echo up && exec cat"], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout.readline() == "up\n"
        laptop = Place(process.pid)
        site.host.sh(f"""ip link add vpn0 type veth peer name eth0 netns {process.pid}
            sysctl -w net.ipv6.conf.vpn0.accept_dad=0 {SYSCTL[4]}=0 {SYSCTL[6]}=0; ip link set vpn0 up
            ip addr add 198.51.100.1/24 dev vpn0; ip addr add 2001:db8:1::1/64 dev vpn0 nodad""")
        laptop.sh(f"""sysctl -w net.ipv6.conf.eth0.accept_dad=0; ip link set eth0 up
            ip addr add {LAPTOP[4]}/24 dev eth0; ip addr add {LAPTOP[6]}/64 dev eth0 nodad
            ip route add default via 198.51.100.1; ip route add default via 2001:db8:1::1""")
        laptop.box = site.box(site.network("--ipv6"))
        assert laptop.is_kept_from(FAR[4]) and laptop.is_kept_from(FAR[6])
        yield laptop
        site.host.sh("ip link del vpn0")


def assert_routed(laptop, version):
    # timing: one step of a poll
    wait_for("forwarding", lambda: laptop.seen_as(FAR[version], seconds=0.5) == LAPTOP[version])
    assert laptop.is_kept_from(laptop.box.ip[version])


@pytest.mark.parametrize("version", [4, pytest.param(6, marks=pytest.mark.slow)])
def test_an_accept_rule_in_iptables_opens_what_it_names(site, laptop, version):
    iptables = "iptables" if version == 4 else "ip6tables"
    site.host.sh(f"""{iptables} -N vpn; {iptables} -A FORWARD -i vpn+ -p tcp -j vpn
        {iptables} -A vpn -p udp --dport 53 -j ACCEPT; {iptables} -A vpn ! -p tcp -j ACCEPT
        {iptables} -A vpn -m mark --mark 7 -j ACCEPT
        {iptables} -A vpn -p tcp -m multiport --dports 81,82:90,85 -m tcp --sport 1:9 -j ACCEPT
        {iptables} -A vpn -i other0 -p icmp -j ACCEPT; {iptables} -A vpn -p tcp ! --dport 1:1024 -j ACCEPT""")
    wait_for("the exemptions", lambda: "other0" in site.host.sh("nft list ruleset").partition("chain guard")[2]
             .partition(" drop")[0])
    assert laptop.is_kept_from(FAR[version])
    site.host.sh(f"{iptables} -A vpn -s {LAPTOP[version]} -p tcp --dport 80 -j ACCEPT")
    assert_routed(laptop, version)
    assert laptop.is_kept_from(FAR[10 - version])
    site.host.sh(f"{iptables} -D FORWARD -i vpn+ -p tcp -j vpn; {iptables} -F vpn; {iptables} -X vpn")
    wait_for("the guard", lambda: laptop.is_kept_from(FAR[version]))


@pytest.mark.slow
def test_enabling_forwarding_lifts_the_guard_of_that_family_for_good(site, laptop):
    site.host.sh(f"sysctl -w {SYSCTL[4]}=1")
    assert_routed(laptop, 4)
    assert laptop.is_kept_from(FAR[6])
    site.host.sh(f"sysctl -w {SYSCTL[6]}=1")
    assert_routed(laptop, 6)
    site.daemon.stop()
    site.daemon.start()
    site.network()
    assert "chain guard" not in site.host.sh("nft list ruleset")


@pytest.mark.slow
def test_the_setting_removes_the_guard(site, laptop):
    site.daemon.stop()
    site.daemon.flags = ["--ip-forward-no-drop"]
    site.daemon.start()
    assert_routed(laptop, 4)
    assert_routed(laptop, 6)
    site.daemon.stop()
    site.daemon.flags = []
    site.daemon.start()
    wait_for("the guard", lambda: laptop.is_kept_from(FAR[4]))
