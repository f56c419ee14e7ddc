"""
The records of `proxy enable --dns-records` follow the nodes through deaths, lost quorums, drains and shutdowns.

Knot serves the zone. test_unattended.py measures the times, with the default timers.
"""

import concurrent.futures
import contextlib
import socket
import threading
import time

import pytest
from dnslib import Dns, credentials
from faultlib import paused
from proxylib import enable, status_of, wait_served, web_service
from swarmimages import shoal
from swarmlib import BIN
from trafficlib import node_address
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.timers("dns-records=300ms")]
NAME, TTL_S = "www.example.com", 5
RETURN_S = 15 * 0.3  # LIMIT_DNS_RETURN_S
ELECTION_S, PROPAGATION_S = 5, 5  # LIMIT_DNS_ELECTION_S, LIMIT_DNS_PROPAGATION_S


class Site:
    """A routed service, and its name in the zone."""

    def __init__(self, swarm, dns, directory, provider="rfc2136", **service):
        self.swarm, self.dns = swarm, dns
        (directory / "dns").write_text(credentials(provider))
        shoal(swarm, "m1", "secret", "create", "dns", directory / "dns")
        for node in swarm.nodes:
            shoal(swarm, "m1", "node", "update", "--label-add", f"shoal.dns.addresses={node_address(node)}", node)
        enable(swarm, "--dns-records", "example.com=dns", "--dns-ttl", TTL_S)
        web_service(swarm, "www", NAME, labels={"shoal.http.https": "off"}, **service)
        self.wait(*swarm.nodes)

    def nodes(self):
        addresses = self.dns.addresses().get(NAME, ())
        return {node for node in self.swarm.nodes if node_address(node) in addresses}

    def wait(self, *nodes):
        """Waits until the name has exactly these nodes. None of them may lose its record meanwhile."""
        kept = self.nodes() & set(nodes)

        def found():
            now = self.nodes()
            assert now >= kept
            return now == set(nodes)

        wait_for(f"records for {nodes}", found, 120, 0.1,
                 show=lambda: (self.nodes(), [self.swarm.log(node)[-2000:] for node in self.swarm.managers]))

    def switch_on(self, *nodes):
        self.swarm.tool("heal")
        self.swarm.tool("start", *nodes)

    @contextlib.contextmanager
    def visited(self):
        """Fails unless each node serves every request for as long as any resolver may have its address."""
        stop, seen = threading.Event(), {}

        def visit():
            seen.update(dict.fromkeys(self.nodes(), time.monotonic()))
            for node, moment in seen.items():
                if time.monotonic() < moment + TTL_S:
                    assert status_of(self.swarm, node, NAME) == 200, node
            return stop.is_set()

        for node in self.nodes():
            wait_served(self.swarm, node, NAME, tls=False)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            visitor = pool.submit(wait_for, "the end of the visits", visit, 900, 0.1, passing=())
            try:
                yield
            finally:
                stop.set()
            visitor.result()


def test_dead_nodes_leave_the_records_and_return_later_each_time_but_only_with_a_quorum(make_cluster, tmp_path):
    swarm = make_cluster(3, 0)
    with Dns(swarm) as dns:
        site = Site(swarm, dns, tmp_path, replicas=0)
        leader = swarm.leader()
        follower, other = sorted(set(swarm.nodes) - {leader})
        for failures in 1, 2:
            swarm.switch_off(follower)
            site.wait(leader, other)
            began = time.monotonic()
            site.switch_on(follower)
            site.wait(*swarm.nodes)
            assert time.monotonic() - began >= RETURN_S * 2 ** (failures - 1)

        leader = swarm.leader()
        swarm.switch_off(leader)
        site.wait(*set(swarm.nodes) - {leader})

        # The remaining node still reaches Knot.
        survivor, lost = sorted(set(swarm.nodes) - {leader}, key=lambda node: node != swarm.leader())
        zone = dns.zone()
        swarm.switch_off(lost)
        assert_stays("the zone", lambda: dns.zone() == zone, 15, 0.5)
        site.switch_on(leader)
        site.wait(survivor, leader)


def test_no_request_fails_during_a_restart_a_drain_a_shutdown_and_a_leave(make_cluster, tmp_path):
    swarm = make_cluster(1, 2)
    with Dns(swarm) as dns:
        site = Site(swarm, dns, tmp_path, on=["==m1"])
        web_service(swarm, "shop", "shop.example.com", 0)
        wait_for("the records of a new route", lambda: len(dns.addresses().get("shop.example.com", ())) == 3)
        with site.visited():
            for node in "w1", "m1":
                swarm.tool("stop", node)
                swarm.tool("start", node)
            assert_stays("the records", lambda: site.nodes() == set(swarm.nodes), 5)

            assert "Waiting for the DNS records of node w1 to expire." in shoal(swarm, "m1", "node", "drain", "w1")
            swarm.tool("crash", "w1")  # after a drain, even a power cut is safe
            assert site.nodes() == {"m1", "w2"}
            swarm.tool("start", "w1")
            shoal(swarm, "m1", "node", "update", "--availability", "active", "w1")

            swarm.shut_down("w2")
            site.wait("m1", "w1")
            swarm.tool("start", "w2")

            shoal(swarm, "w1", "swarm", "leave")
            site.wait("m1", "w2")

            shoal(swarm, "m1", "node", "update", "--label-rm", "shoal.dns.addresses", "m1")
            site.wait("w2")

        # Waiting does not help the last node.
        swarm.shut_down("w2")
        assert "have not expired in time" not in swarm.log("w2")
        swarm.tool("start", "w2")
        drain = swarm.tool("in", "m1", BIN / "shoal", "node", "drain", "w2", check=False)
        assert drain.returncode == 1 and "DNS records still send visitors to node w2" in drain.stderr
        assert site.nodes() == {"w2"}


def test_a_shutdown_of_the_leader_fails_no_request_and_none_hangs_without_a_provider_or_quorum(make_cluster, tmp_path):
    swarm = make_cluster(3, 0)
    with Dns(swarm) as dns, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        site = Site(swarm, dns, tmp_path, replicas=3)
        first = swarm.leader()
        second, third = sorted(set(swarm.nodes) - {first})
        with site.visited():
            swarm.shut_down(first)
            assert site.nodes() == {second, third}
            swarm.tool("start", first)
            site.wait(*swarm.nodes)

        systemd.bind(str(swarm.dir / first / "notify"))  # the daemon's NOTIFY_SOCKET
        with paused(dns.knotd.pid):
            swarm.shut_down(first)
        # The daemon extends systemd's timeout during the wait of 20 s, and again when it stops the containers.
        systemd.setblocking(False)
        extensions = 0
        with contextlib.suppress(BlockingIOError):
            while True:
                extensions += b"EXTEND_TIMEOUT_USEC" in systemd.recv(4096)
        assert extensions >= 2
        site.wait(second, third)

        swarm.switch_off(second)
        swarm.shut_down(third)
        assert "no manager can remove this node's DNS records" in swarm.log(third)  # LIMIT_DNS_NO_MANAGER_S


def test_a_leaving_node_serves_while_a_secondary_gives_out_its_address(make_cluster, tmp_path):
    swarm = make_cluster(1, 1)
    with Dns(swarm) as dns, concurrent.futures.ThreadPoolExecutor(1) as pool:
        site = Site(swarm, dns, tmp_path, on=["==m1"])
        wait_served(swarm, "w1", NAME, tls=False)
        with dns.secondary() as transfer:
            leave = pool.submit(shoal, swarm, "w1", "swarm", "leave")
            site.wait("m1")
            assert_stays("w1's proxy", lambda: status_of(swarm, "w1", NAME) == 200, TTL_S + PROPAGATION_S + 5, 0.5)
            assert "for the name server ns2.example.com" in swarm.log("m1") and not leave.done()
            transfer()
            leave.result()
        assert "the wait for this node's DNS records has ended" in swarm.log("w1")


def test_a_new_leader_changes_no_record_at_first(make_cluster, tmp_path):
    swarm = make_cluster(1, 0)
    with Dns(swarm) as dns:
        site = Site(swarm, dns, tmp_path)
        swarm.tool("kill", "m1")
        swarm.environment("m1", SHOAL_TEST_TIMERS="dns-records=1s")  # so that no other delay is as long
        dns.replace(NAME, "A")
        began = time.monotonic()
        swarm.tool("start", "m1")
        site.wait("m1")
        assert time.monotonic() - began >= ELECTION_S


def test_a_death_among_500_names_stays_within_the_rate_limit_of_cloudflare(make_cluster, tmp_path):
    swarm = make_cluster(1, 2)
    names = [f"site{i:03}.example.com" for i in range(499)]
    with Dns(swarm) as dns:
        site = Site(swarm, dns, tmp_path, "cloudflare", replicas=0)

        def wait_all(*nodes):
            expected = dict.fromkeys([NAME, *names], set(map(node_address, nodes)))
            wait_for(f"500 names at {nodes}", lambda: dns.addresses() == expected, 120, 0.5)

        for at in range(0, len(names), 10):
            web_service(swarm, f"web{at}", ",".join(names[at:at + 10]), 0, {"shoal.http.https": "off"})
        wait_all(*swarm.nodes)
        created = len(dns.cloudflare.requests)
        swarm.switch_off("w2")
        wait_all("m1", "w1")
        site.switch_on("w2")
        wait_all(*swarm.nodes)
        print(f"requests: {created} for the new names, {len(dns.cloudflare.requests) - created} for the node")
        assert len(dns.cloudflare.requests) - created <= 40
        assert len(dns.cloudflare.requests) <= dns.cloudflare.rate_limit / 2
