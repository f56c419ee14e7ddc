"""Other firewalls of the host beside a running daemon: what they drop, and what they remove of ours."""

import json
import re
import shutil
import subprocess
from pathlib import Path

import needs
import pytest
from enginelib import IMAGE
from waiting import wait_for

pytestmark = needs.ENGINE + [
    pytest.mark.skipif(not shutil.which("iptables"), reason="needs iptables"), pytest.mark.slow]


def on_host(daemon, *args, text=None):
    return subprocess.run(["nsenter", f"--net=/proc/{daemon.host.pid}/ns/net", "--", *args], check=True, timeout=30,
                          input=text, capture_output=True, text=True).stdout


@pytest.fixture(scope="module")
def outside(daemon):
    """Another machine, 192.0.2.2, that the host knows as 192.0.2.1: what begins a command in it."""
    with subprocess.Popen(["unshare", "--net", "--", "sh", "-c", "ip link set lo up && echo up && exec cat"],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as far:
        assert far.stdout.readline() == "up\n"
        enter = ["nsenter", f"--net=/proc/{far.pid}/ns/net", "--"]
        on_host(daemon, "ip", "link", "add", "wire0", "type", "veth", "peer", "name", "wire1", "netns", str(far.pid))
        on_host(daemon, "sh", "-ec", "ip addr add 192.0.2.1/24 dev wire0; ip link set wire0 up")
        subprocess.run([*enter, "sh", "-ec", "ip addr add 192.0.2.2/24 dev wire1; ip link set wire1 up"], check=True)
        yield enter
        far.stdin.close()


def words(text):
    """The order of a set's elements says nothing."""
    return sorted(re.findall(r"[^\s,{}]+", text))


def rules(daemon):
    """What a firewall has of Shoal's: its own table, and its part of iptables' chains."""
    table = re.search(r"shoal_\w+", on_host(daemon, "nft", "list", "tables"))
    own = on_host(daemon, "nft", "list", "table", "inet", table[0]) if table else ""
    every = on_host(daemon, "nft", "list", "ruleset")
    return words(own), [len(re.findall(f"[io]ifgroup (0x73680001|{0x73680001}) counter", chain))
                        for chain in re.findall(r"(?s)chain FORWARD .*?}", every)]


@pytest.fixture
def echo(daemon, outside, name):
    """A container with a published port that says what it hears, and a connection to it from outside."""
    daemon.docker("run", "-d", "--name", name, "-p", "8081:81", IMAGE, "nc", "-ll", "-p", "81", "-e", "cat")
    before = rules(daemon)
    assert before[1] == [2, 2]
    with subprocess.Popen([*outside, "busybox", "nc", "192.0.2.1", "8081"], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True, bufsize=1) as client:
        assert says(client, "before") == "before\n"
        yield client, before
        client.kill()
    daemon.docker("rm", "-f", name)


def says(client, text):
    client.stdin.write(text + "\n")
    return client.stdout.readline()


def heard_anew(outside):
    return subprocess.run([*outside, "busybox", "nc", "-w", "5", "192.0.2.1", "8081"], input="anew\n", timeout=30,
                          capture_output=True, text=True, check=False).stdout


def test_containers_of_a_network_reach_each_other_where_iptables_drops(daemon, name):
    """Also frames that are not routed go through iptables, where br_netfilter is loaded."""
    on_host(daemon, "iptables", "-P", "FORWARD", "DROP")
    daemon.docker("network", "create", name)
    try:
        daemon.docker("run", "-d", "--name", name, "--network", name, IMAGE, "sleep", "1000")
        daemon.docker("run", "--rm", "--network", name, IMAGE, "ping", "-c", "1", "-W", "5", name)
    finally:
        daemon.docker("rm", "-f", name)
        daemon.docker("network", "rm", name)


def test_a_restart_adds_no_second_rule(daemon):
    before = on_host(daemon, "iptables", "-S", "FORWARD")
    assert before.count("devgroup") == 2
    daemon.stop()
    daemon.start()
    assert on_host(daemon, "iptables", "-S", "FORWARD") == before


@pytest.mark.parametrize("flush", ["nft flush ruleset", "nft flush ruleset; iptables -P FORWARD DROP",
                                   "nft flush table inet $(nft list tables | grep -o 'shoal_.*')",
                                   "nft delete table inet $(nft list tables | grep -o 'shoal_.*')",
                                   "iptables -F; ip6tables -F FORWARD", "iptables -F FORWARD; iptables -X"])
def test_what_others_flush_is_back_without_a_restart(daemon, outside, name, echo, flush):
    client, before = echo
    on_host(daemon, "sh", "-ec", flush)
    wait_for("the rules to be back", lambda: rules(daemon) == before)
    assert says(client, "after") == "after\n"
    assert heard_anew(outside) == "anew\n"
    daemon.docker("exec", name, "ping", "-c", "1", "-W", "5", "192.0.2.2")


def test_what_is_flushed_while_no_daemon_runs_is_back_with_the_next(daemon, outside, echo):
    daemon.stop()
    on_host(daemon, "nft", "flush", "ruleset")
    daemon.start()
    wait_for("the rules to be back", lambda: rules(daemon) == echo[1])
    assert heard_anew(outside) == "anew\n"


def test_an_old_copy_of_the_rules_does_not_stay(daemon, outside, name):
    """`nft list ruleset >/etc/nftables.conf`, and the service is started again later."""
    old = on_host(daemon, "nft", "list", "ruleset")
    daemon.docker("run", "-d", "--name", name, "-p", "8081:81", IMAGE, "nc", "-ll", "-p", "81", "-e", "cat")
    try:
        before = rules(daemon)
        assert "8081" in before[0]
        on_host(daemon, "nft", "-f", "-", text="flush ruleset\n" + old)
        wait_for("the rules to be back", lambda: rules(daemon) == before)
        assert heard_anew(outside) == "anew\n"
        on_host(daemon, "nft", "flush", "ruleset")  # iptables reads no rules that nft wrote
        wait_for("the rules to be back", lambda: rules(daemon) == before)
    finally:
        daemon.docker("rm", "-f", name)
    assert "8081" not in rules(daemon)[0]


def test_many_flushes_while_containers_come_and_go(daemon, outside, name, echo):
    """None is lost to the one that is being mended, and none puts back what has gone."""
    storm = "i=0; while [ $i -lt 300 ]; do nft flush ruleset; nft add table ip t$i; i=$((i+1)); done"
    with subprocess.Popen(["nsenter", f"--net=/proc/{daemon.host.pid}/ns/net", "--", "sh", "-c", storm]) as others:
        while others.poll() is None:
            daemon.docker("run", "--rm", "--name", f"{name}-more", "-p", "8082:82", IMAGE, "true")
        assert others.returncode == 0
    wait_for("the rules to be back", lambda: rules(daemon) == echo[1])
    assert heard_anew(outside) == "anew\n"


def cpu_ticks(daemon):
    return sum(int(n) for n in Path(f"/proc/{daemon.process.pid}/stat").read_text().rpartition(")")[2].split()[11:13])


def test_changes_by_others_cost_little(daemon):
    """A list of banned addresses that is written again and again."""
    elements = ", ".join(f"10.{i >> 8}.{i & 255}.1" for i in range(2000))
    script = f"flush set ip crowd banned\nadd element ip crowd banned {{ {elements} }}\n"
    on_host(daemon, "nft", "add table ip crowd; add set ip crowd banned { type ipv4_addr; }")
    before, log = cpu_ticks(daemon), daemon.log.read_text()
    for _ in range(100):
        on_host(daemon, "nft", "-f", "-", text=script)
    on_host(daemon, "nft", "delete", "table", "ip", "crowd")
    assert cpu_ticks(daemon) - before < 50  # hundredths of a second
    assert "restored them" not in daemon.log.read_text()[len(log):]


def warnings(daemon, about):
    """Of `docker info`, those that hold this."""
    return [w for w in json.loads(daemon.docker("info", "--format", "{{json .Warnings}}")) or [] if about in w]


def reaches_outside(daemon):
    return daemon.run("run", "--rm", IMAGE, "ping", "-c", "1", "-W", "1", "192.0.2.2").returncode == 0


@pytest.mark.usefixtures("outside")
def test_who_drops_what_containers_send_is_named_with_what_helps(daemon):
    before = daemon.log.read_text()
    on_host(daemon, "nft", "add table inet mine; add chain inet mine fw "
            "{ type filter hook forward priority 0; policy drop; }")
    try:
        line, = wait_for("a warning", lambda: warnings(daemon, "chain fw in the host's nftables table inet mine"))
        assert not reaches_outside(daemon)
        for command in re.findall("`(.*?)`", line):
            on_host(daemon, "sh", "-ec", command)
        assert reaches_outside(daemon)
        wait_for("no warning", lambda: not warnings(daemon, "table inet mine"))
        assert daemon.log.read_text()[len(before):].count("table inet mine") == 1
    finally:
        on_host(daemon, "nft", "delete table inet mine")


@pytest.mark.usefixtures("outside")
def test_forwarding_that_is_switched_off_comes_back(daemon):
    assert reaches_outside(daemon)  # so the daemon has switched forwarding on
    on_host(daemon, "sh", "-ec", "echo 0 >/proc/sys/net/ipv4/ip_forward")
    wait_for("forwarding", lambda: on_host(daemon, "cat", "/proc/sys/net/ipv4/ip_forward") == "1\n")
    assert reaches_outside(daemon)
    assert not warnings(daemon, "forward")
