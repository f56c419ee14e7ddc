"""
A new swarm of two machines with default settings. It is short enough for CI.

test_encrypt_all.py has the switch and ESP. The tests depend on each other.
"""

import pytest

import vmlib
import vmpair
from vmcipher import ECHO, MARK, WIREGUARD, DiskHost, is_plain, port_of

pytestmark = [pytest.mark.skipif(vmlib.missing() is not None, reason=vmlib.missing() or ""), pytest.mark.encryption]
KEYS = "/run/data/tunnel-keys"


@pytest.fixture(scope="module", name="pair")
def fixture_pair(tmp_path_factory):
    with vmpair.booted(tmp_path_factory.mktemp("pair"), kind=DiskHost) as pair:
        yield pair


def assert_nothing_is_plain(pair):
    packets = pair.packets()
    assert any(port_of(packet) == WIREGUARD for packet in packets) and not any(map(is_plain, packets))


def test_a_join_names_the_closed_port_and_the_node_gets_no_task(pair):
    created = pair.a.sh(f"shoal swarm init --advertise-addr {pair.a.address(4)} --dispatcher-heartbeat 2m")
    assert "All traffic between nodes will be encrypted" in created
    pair.a.sh("nft 'add table inet cloud; add chain inet cloud in { type filter hook input priority 0; }; "
              f"add rule inet cloud in udp dport {WIREGUARD} drop'")
    token = pair.a.sh("shoal swarm join-token -q worker")
    said = pair.b.sh(f"! shoal swarm join --token {token} {pair.a.address(4)}:2377 2>&1")
    assert f"cannot reach {pair.a.address(4)} on UDP port {WIREGUARD} (WireGuard)" in said
    pair.a.sh("shoal network create -d overlay back")
    pair.service("app", "back")
    pair.wait("the reason", lambda: "tunnel test not passed" in pair.a.sh("shoal service ps --no-trunc app"))
    assert not pair.b.get("/containers/json?all=1")


def test_after_the_repair_tasks_talk_and_nothing_is_plain(pair):
    pair.a.sh("nft delete table inet cloud")
    near, far = (pair.task(host, "app") for host in pair.both)
    pair.b.listen(far.where, "udp", ECHO)
    pair.wait("an echo", lambda: pair.a.ask(near.where, "udp", far.address, ECHO, MARK) == MARK)
    assert_nothing_is_plain(pair)


def test_a_worker_that_reboots_without_a_manager_runs_its_task_and_reaches_the_other(pair):
    def is_published():
        return pair.b.ask(None, "udp", pair.b.address(4), 8080, MARK) == MARK

    pair.service("echo", "back", f"--constraint node.hostname==a -p 8080:{ECHO}/udp")
    pair.a.listen(pair.task(pair.a, "echo").where, "udp", ECHO)
    pair.wait("the published port", is_published)
    pair.wait("the tables are stored", lambda: not pair.b.sh("find /run/shoal -maxdepth 1 -name 'behind-*'"))
    assert pair.wait("the saved keys", lambda: pair.b.sh(f"stat -c %a {KEYS} || true")) == "600"
    pair.b.sh("sync")
    pair.a.kill()
    pair.b.reset()
    pair.b.configure()
    pair.b.start("boot-wait=1s")
    pair.task(pair.b, "app")
    pair.wait("the published port", is_published)
    assert_nothing_is_plain(pair)


def test_no_key_stays_on_the_disk_with_autolock_or_after_leaving(pair):
    pair.a.start()
    pair.wait("a manager", lambda: pair.a.get("/services/app"))
    pair.a.sh(f"test -e {KEYS}; shoal swarm update --autolock")
    pair.b.sh("shoal swarm leave")
    pair.wait("the files are gone", lambda: not any(host.sh(f"ls {KEYS} || true") for host in pair.both))
