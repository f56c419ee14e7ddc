"""The proxy on a node whose firewall blocks its ports, or whose address appears late."""

import re

import pytest
from firewalllib import check, real_ufw
from proxylib import enable, wait_served, web_service
from recoverylib import shoal
from trafficlib import answering, ask, dial, host, node_address, published, run
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.timers("usage=500ms,proxy-check=300ms,reconcile=500ms")]
M1 = node_address("m1")
DROP_ALL = ("table inet mine { chain input { type filter hook input priority 0; policy drop; iif lo accept; "
            "ct state established accept; tcp dport 2377 accept; }; }")


@pytest.fixture(name="swarm")
def fixture_swarm(make_cluster):
    return make_cluster(1, 0)


def blocked(swarm):
    return [p for p in swarm.get("m1", "/problems")["Problems"] if p["Code"] == "proxy-port-blocked"]


def wait_command(swarm, command):
    """Waits until the problem advises this command, or has ended if that is None."""
    wait_for(f"the advice is {command}",
             lambda: [re.findall("`(.*?)`", p["Advice"]) for p in blocked(swarm)] == ([[command]] if command else []),
             60, every=0.2, show=lambda: blocked(swarm))


def connects(swarm, port, address=M1, source="hub"):
    try:
        # timing: a firewall drops packets silently, and callers wait for connections that must succeed
        dial(host(swarm, source), address, port, seconds=1).close()
    except OSError:
        return False
    return True


def warnings(swarm, about):
    return [w for w in swarm.get("m1", "/info")["Warnings"] or [] if about in w]


@pytest.mark.peers
def test_ports_that_ufw_blocks_are_a_problem_until_its_command_opens_them(swarm, tmp_path):
    ufw = real_ufw(host(swarm, "m1"), tmp_path)
    enable(swarm)
    ufw("allow", "22,8000:8100/tcp")
    ufw("limit", "2222/tcp")
    ufw("allow", "from", "172.16.0.0/12")  # the other nodes
    ufw("--force", "enable")
    wait_command(swarm, "ufw allow 80,443/tcp")
    assert not connects(swarm, 80)
    status = " ".join(shoal(swarm, "m1", "status").stdout.split())
    assert "The firewall of m1 blocks the proxy [proxy-port-blocked]" in status and "TCP ports 80 and 443" in status
    assert any(level == "warning" and "`ufw allow 80,443/tcp`" in text for level, text in check(swarm, "m1"))

    ufw("allow", "80,443/tcp")
    wait_command(swarm, None)
    wait_for("both ports are open", lambda: connects(swarm, 80) and connects(swarm, 443))
    assert [level for level, _ in check(swarm, "m1")] == ["ok"]

    ufw("delete", "allow", "80,443/tcp")
    ufw("deny", "443")
    ufw("deny", "80,443/tcp")  # ufw does not prepend a rule that differs from this one only in its action
    advice = "ufw allow 80,443/tcp && ufw delete allow 80,443/tcp && ufw prepend allow 80,443/tcp"
    wait_command(swarm, advice)
    for command in advice.split(" && "):
        ufw(*command.split()[1:])
    wait_command(swarm, None)
    wait_for("the denied port is open", lambda: connects(swarm, 443))

    ufw("delete", "deny", "443")
    ufw("delete", "allow", "80,443/tcp")
    wait_command(swarm, "ufw allow 80,443/tcp")
    ufw("allow", "proto", "tcp", "from", "198.51.100.0/24", "to", "any", "port", "80,443")  # a CDN
    wait_command(swarm, None)


@pytest.mark.peers
def test_denied_outgoing_connections_are_a_problem_until_its_command_allows_them(swarm, tmp_path):
    ufw = real_ufw(host(swarm, "m1"), tmp_path)
    enable(swarm)
    web_service(swarm, "web", "web.test")
    wait_served(swarm, "m1", "web.test")
    ufw("allow", "80,443,2377/tcp")
    ufw("allow", "out", "53,80,443/tcp")
    ufw("default", "deny", "outgoing")
    ufw("--force", "enable")
    advice = "ufw prepend allow out to 0.0.0.0/8"
    wait_command(swarm, advice)
    assert "drops the proxy's connections to services" in blocked(swarm)[0]["Message"]
    ufw(*advice.split()[1:])
    wait_command(swarm, None)
    web_service(swarm, "new", "new.test")  # the proxy has no connection to it yet
    wait_served(swarm, "m1", "new.test")


def test_enabling_the_proxy_names_its_blocked_ports(swarm):
    run(host(swarm, "m1"), "nft", DROP_ALL)
    done = shoal(swarm, "m1", "proxy", "enable", "--http-port=8080", "--https-port=8443")
    assert done.returncode == 0 and "m1: The host's firewall (nftables) drops" in done.stdout, done.stdout
    command, = re.findall("`(nft .*?)`", done.stdout)
    swarm.tool("stop", "m1")
    swarm.tool("start", "m1")
    wait_for("the new daemon's warning", lambda: warnings(swarm, "TCP ports 8080 and 8443"))
    run(host(swarm, "m1"), "sh", "-c", command)
    wait_command(swarm, None)
    wait_for("both ports are open", lambda: connects(swarm, 8080) and connects(swarm, 8443))
    assert not warnings(swarm, "HTTP proxy")


def test_ipv6_matters_once_the_node_has_such_an_address(swarm):
    """No event reports the address, so this is the periodic check."""
    run(host(swarm, "m1"), "ip6tables", "-A", "INPUT", "-p", "tcp", "--dport", "443", "-j", "REJECT")
    enable(swarm)
    assert_stays("no problem", lambda: not blocked(swarm), 3)
    run(host(swarm, "m1"), "ip", "address", "add", "2001:db8:9::1/64", "dev", "eth0", "nodad")
    wait_command(swarm, "ip6tables -I INPUT -p tcp -m multiport --dports 443 -j ACCEPT")
    assert "drops IPv6 connections to TCP port 443." in blocked(swarm)[0]["Message"]


def test_the_tunnel_port_matters_only_with_a_second_node(make_cluster):
    swarm = make_cluster(1, 1)
    answering(swarm, "web", 1, [], published(8080), on=["==m1"], StopSignal="SIGKILL")
    run(host(swarm, "m1"), "nft", DROP_ALL)
    wait_for("the warning", lambda: warnings(swarm, "UDP port 4789"))
    swarm.tool("stop", "w1")
    assert shoal(swarm, "m1", "node", "rm", "--force", "w1").returncode == 0
    wait_for("no warning", lambda: not warnings(swarm, "UDP port 4789"), 60)


def test_the_proxy_and_the_mesh_use_an_address_that_appears_late(swarm):
    answering(swarm, "web", 1, [], published(8080), StopSignal="SIGKILL")
    assert shoal(swarm, "m1", "service", "update", "-d", "--label-add=shoal.publish.on=10.9.0.1", "web").returncode == 0
    enable(swarm, "--listen-address=10.9.0.1", "--listen-address=127.0.0.1")
    assert connects(swarm, 80, "127.0.0.1", "m1")
    run(host(swarm, "m1"), "ip", "address", "add", "10.9.0.1/32", "dev", "eth0")
    run(host(swarm, "hub"), "ip", "route", "add", "10.9.0.1", "via", M1)
    wait_for("the proxy has moved", lambda: connects(swarm, 80, "10.9.0.1"))
    wait_for("the published port", lambda: ask(host(swarm, "hub"), "10.9.0.1", 8080))
