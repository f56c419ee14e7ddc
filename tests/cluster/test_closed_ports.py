"""
A node's firewall decides who reaches its published ports. Only w1 has a firewall.

The tests check a table from another host: the firewall's states, against each kind of port, protocol and family.
"""

import contextlib
import itertools
import shlex
import shutil
import socket
import threading

import outside
import pytest
from firewalllib import check, real_firewalld, real_ufw
from recoverylib import running, shoal, succeed
from swarmlib import BIN, IMAGE
from trafficlib import answering, ask, dial, host, node_address, published, run, talk
from waiting import NotYet, assert_stays, wait_for

pytestmark = pytest.mark.slow

W1, W1_6 = node_address("w1"), "fd00:200::1:1:1"
# The hub has two addresses of each family.
FRIEND = {W1: "10.200.255.1", W1_6: "fd00:200::f:1"}
STRANGER = {W1: "10.200.255.2", W1_6: "fd00:200::f:2"}
PORTS = {"mesh, task on this node": 5432, "mesh, task on another node": 5433, "host mode": 6379, "container": 8081,
         "container on one address": 8082}
ALL = set(PORTS.values())
LIMIT = 8  # LIMIT_CLOSED_PORTS


@pytest.fixture(name="swarm")
def fixture_swarm(make_cluster):
    return with_clients(make_cluster(1, 1))


def with_clients(swarm):
    run(host(swarm, "w1"), "ip", "address", "add", f"{W1_6}/64", "dev", "eth0", "nodad")
    device = run(host(swarm, "hub"), "ip", "-o", "route", "get", W1).split()[2]
    for address in (*FRIEND.values(), *STRANGER.values()):
        run(host(swarm, "hub"), "ip", "address", "add", address + ("/64" if ":" in address else "/16"), "dev", device,
            *["nodad"] * (":" in address))
    return swarm


def publish(swarm):
    """Publishes PORTS. The host-mode task has no IPv6 address, so the daemon relays that family's TCP connections."""
    succeed(swarm, "m1", "network", "create", "--driver=overlay", "--ipv6", "both")
    for name, port, node in ("near", 5432, "w1"), ("far", 5433, "m1"):
        answering(swarm, name, 1, ["both"], published(port), on=[f"=={node}"], StopSignal="SIGKILL")
    answering(swarm, "cache", 1, [], [{**port, "PublishMode": "host"} for port in published(6379)], on=["==w1"],
              StopSignal="SIGKILL")
    succeed(swarm, "w1", "network", "create", "--ipv6", "--subnet=fd00:7::/64", "six")
    ports = [f"--publish={at}:80/{protocol}" for at in ("8081", f"{W1}:8082", f"[{W1_6}]:8082")
             for protocol in ("tcp", "udp")]
    succeed(swarm, "w1", "run", "--detach", "--restart=always", "--stop-signal=KILL", "--network=six", *ports,
            f"--volume={swarm.base}/answer:/answer", IMAGE, "/answer")
    wait_table(swarm, ALL, ALL)


def cells():
    for port, address, kind in itertools.product(sorted(ALL), (W1, W1_6), (socket.SOCK_STREAM, socket.SOCK_DGRAM)):
        if address == W1 or kind == socket.SOCK_STREAM or port != 6379:
            yield port, address, kind


def reaches(swarm, client, port, address=W1, kind=socket.SOCK_STREAM):
    try:
        # timing: a firewall drops packets silently; a timeout is one attempt of a poll
        return bool(ask(host(swarm, "hub"), address, port, kind, source=(client[address], 0), seconds=0.5))
    except (OSError, NotYet):
        return False


def reached(swarm):
    """Returns the cells that answer, for each client."""
    found = set()

    def attempt(name, client, cell):
        if reaches(swarm, client, *cell):
            found.add((name, *cell))

    threads = [threading.Thread(target=attempt, args=(name, client, cell)) for cell in cells()
               for name, client in (("friend", FRIEND), ("stranger", STRANGER))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return found


def wait_table(swarm, for_friend, for_stranger):
    wanted = {(name, *cell) for name, ports in (("friend", for_friend), ("stranger", for_stranger))
              for cell in cells() if cell[0] in ports}
    wait_for(f"the friend reaches {for_friend} and the stranger {for_stranger}", lambda: reached(swarm) == wanted, 60,
             show=lambda: sorted(reached(swarm) ^ wanted))


class Watch:
    """Tries the stranger's connections to all ports without a pause, and fails if one succeeds."""

    def __init__(self, swarm):
        self.swarm, self.opened, self.running = swarm, set(), True
        self.threads = [threading.Thread(target=self.knock, args=(port,)) for port in ALL]

    def knock(self, port):
        while self.running:
            try:
                # timing: a connection that is admitted needs less, and the next attempt follows at once
                dial(host(self.swarm, "hub"), W1, port, source=(STRANGER[W1], 0), seconds=0.02).close()
                self.opened.add(port)
            except (OSError, NotYet):
                pass

    def __enter__(self):
        for thread in self.threads:
            thread.start()

    def __exit__(self, *_):
        self.running = False
        for thread in self.threads:
            thread.join()
        assert not self.opened


def nftables(swarm, *rules):
    """Loads rules as Debian's nftables service does, which removes Shoal's."""
    accepted = ["ct state established,related", "iif lo", "meta l4proto ipv6-icmp", "udp dport 4789", *rules]
    run(host(swarm, "w1"), "nft", "flush ruleset; table inet filter { chain input { type filter hook input priority 0; "
        f"policy drop; {''.join(f'{rule} accept; ' for rule in accepted)}}}; }}")


def iptables(swarm, program, *commands):
    for command in commands:
        run(host(swarm, "w1"), program, "-w", *command.split())


@pytest.mark.peers
def test_ufw(swarm, tmp_path):
    publish(swarm)
    ufw = real_ufw(host(swarm, "w1"), tmp_path)
    ufw("logging", "off")
    ufw("allow", "4789/udp")
    ufw("--force", "enable")
    wait_table(swarm, set(), set())
    assert ask(host(swarm, "w1"), "127.0.0.1", 5432) and ask(host(swarm, "hub"), node_address("m1"), 5432)
    for port in ALL:
        for address in FRIEND.values():
            ufw("allow", "from", address, "to", "any", "port", str(port))
    wait_table(swarm, ALL, set())
    ufw("default", "deny", "outgoing")
    ufw("allow", "out", "4789/udp")
    wait_for("a connection although outgoing ones are denied", lambda: reaches(swarm, FRIEND, 8081))
    ufw("default", "allow", "outgoing")
    swarm.tool("stop", "w1")
    ufw("allow", "8081")
    assert reaches(swarm, STRANGER, 8081), "the firewall needs no daemon"
    ufw("delete", "allow", "8081")
    with Watch(swarm):
        swarm.tool("start", "w1")
        wait_table(swarm, ALL, set())
    ufw("reload")
    wait_table(swarm, ALL, set())
    ufw("allow", "5432")
    ufw("allow", "6379")
    wait_table(swarm, ALL, {5432, 6379})
    ufw("disable")
    wait_table(swarm, ALL, ALL)


@pytest.mark.peers
def test_firewalld(swarm, tmp_path):
    publish(swarm)
    with real_firewalld(host(swarm, "w1"), tmp_path) as firewall_cmd:
        firewall_cmd("--permanent", "--add-port=4789/udp")
        firewall_cmd("--permanent", "--zone=work", *(f"--add-source={address}" for address in FRIEND.values()))
        firewall_cmd("--permanent", "--zone=work",
                     *(f"--add-port={port}/{protocol}" for port in ALL for protocol in ("tcp", "udp")))
        firewall_cmd("--reload")
        wait_table(swarm, ALL, set())
        with Watch(swarm):
            firewall_cmd("--reload")
            wait_table(swarm, ALL, set())
        create = "create", "--publish=7000:80/udp", IMAGE
        for command in succeed(swarm, "w1", *create).split("`")[1].split(" && "):
            firewall_cmd(*command.split()[1:])
        assert "closes port" not in succeed(swarm, "w1", *create)
        firewall_cmd("--add-port=5432/tcp", "--add-port=5432/udp")
        wait_table(swarm, ALL, {5432})


def test_nftables_through_reloads_and_a_reboot(swarm):
    publish(swarm)
    friend = [f"ip saddr {FRIEND[W1]}", f"ip6 saddr {FRIEND[W1_6]}"]
    nftables(swarm, *friend)
    wait_table(swarm, ALL, set())
    assert ask(host(swarm, "hub"), W1, 5433, source=(FRIEND[W1], 0)).client == FRIEND[W1]
    assert ask(host(swarm, "hub"), W1, 8081, socket.SOCK_DGRAM, source=(FRIEND[W1], 0), size=4000)
    with Watch(swarm):
        for _ in range(3):
            nftables(swarm, *friend)
            wait_table(swarm, ALL, set())
        run(host(swarm, "w1"), "tc", "qdisc", "delete", "dev", "lo", "clsact")
        wait_table(swarm, ALL, set())
        swarm.tool("crash", "w1")
        swarm.tool("start", "w1")
        nftables(swarm, *friend)
        wait_table(swarm, ALL, set())
    nftables(swarm, 'iifname "eth0" th dport { 5433, 8082 } meta mark 7')
    run(host(swarm, "w1"), "nft", "table inet marks { chain early { type filter hook prerouting priority mangle; "
        "ct state new fib daddr type local meta mark set 7; }; }")
    wait_table(swarm, {5433, 8082}, {5433, 8082})


@pytest.mark.parametrize("backend", ["nft", "legacy"])
def test_iptables(swarm, backend):
    publish(swarm)
    for program, address in (f"iptables-{backend}", W1), (f"ip6tables-{backend}", W1_6):
        iptables(swarm, program, f"-A INPUT -s {STRANGER[address]} -p tcp -m multiport ! --dports 6379 -j REJECT",
                 f"-A INPUT -s {STRANGER[address]} -p udp -m multiport ! --dports 6379 -j DROP",
                 "-t mangle -A PREROUTING -i eth0 -m conntrack --ctstate NEW -j CONNMARK --restore-mark")
    wait_table(swarm, ALL, {6379})


def test_all_ports_open_when_the_firewall_is_flushed(swarm):
    publish(swarm)
    for program in "iptables", "ip6tables":
        run(host(swarm, "w1"), program, "-A", "INPUT", "-p", "tcp", "--dport", "8081", "-j", "DROP")
    wait_for("the port is closed", lambda: not reaches(swarm, FRIEND, 8081, W1_6))
    run(host(swarm, "w1"), "nft", "flush", "ruleset")
    wait_table(swarm, ALL, ALL)


def test_a_port_on_some_addresses_follows_the_firewall(swarm):
    nftables(swarm, f"ip saddr {FRIEND[W1]}", "tcp sport 2377")
    wait_for("w1 has a firewall", lambda: swarm.get("w1", "/info").get("HostFirewall"))
    answering(swarm, "db", 1, [], published(5432), {"shoal.publish.on": "10.200.1.0/24"}, StopSignal="SIGKILL")
    wait_for("the friend is admitted", lambda: reaches(swarm, FRIEND, 5432))
    assert not reaches(swarm, STRANGER, 5432)


def test_docker_user_sees_the_interface_and_outlasts_a_reload(swarm, tmp_path):
    publish(swarm)
    rules = ["-A DOCKER-USER -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
             f"-A DOCKER-USER -i eth0 ! -s {FRIEND[W1]} -j DROP"]

    def is_restricted():
        return all(reaches(swarm, FRIEND, port) for port in ALL) and not any(
            reaches(swarm, STRANGER, port) for port in ALL)

    iptables(swarm, "iptables", *rules)
    wait_for("only the friend is admitted", is_restricted, 60)
    (tmp_path / "rules").write_text("\n".join(["*filter", ":FORWARD DROP", ":DOCKER-USER -", *rules, "COMMIT\n"]))
    with Watch(swarm):
        run(host(swarm, "w1"), "iptables-restore", tmp_path / "rules")
        wait_for("the friend is admitted again", is_restricted, 60)


@pytest.mark.peers
def test_beside_a_dockerd(swarm):
    publish(swarm)
    nftables(swarm, f"ip saddr {FRIEND[W1]}", f"ip6 saddr {FRIEND[W1_6]}")
    wait_table(swarm, ALL, set())
    base = swarm.base / "docker"
    with Watch(swarm):
        dockerd = f"exec dockerd --data-root {base} --pidfile {base}.pid --host unix://{base}.sock"
        swarm.inside("w1", "sh", "-c", f"PATH={outside.docker_26()} setsid unshare --mount "
                     f"sh -c 'mount -t tmpfs run /run; {dockerd}' >{base}.log 2>&1 &")
        wait_for("dockerd", lambda: "API listen on" in base.with_suffix(".log").read_text(), 120,
                 show=base.with_suffix(".log").read_text)
        wait_table(swarm, ALL, set())
    iptables(swarm, "iptables", "-I DOCKER-USER -m conntrack --ctorigdstport 8081 -p tcp -j DROP")
    assert not reaches(swarm, FRIEND, 8081) and reaches(swarm, FRIEND, 8082)


@pytest.mark.peers
def test_a_deployment_prints_the_command_that_opens_its_port(swarm, tmp_path):
    ufw = real_ufw(host(swarm, "m1"), tmp_path / "ufw")
    ufw("allow", "2377/tcp")
    ufw("allow", "8000/tcp")
    ufw("--force", "enable")
    wait_for("m1 has a firewall", lambda: swarm.get("m1", "/info").get("HostFirewall"))
    file = tmp_path / "stack.yml"
    file.write_text(
        f"services: {{db: {{image: {IMAGE}, ports: ['5432:80', '53:53/udp', '8000:80', '127.0.0.1:8001:80']}}}}")

    def advice(text):
        return [line.split("`")[1] for line in text.splitlines() if "closes port" in line]

    def deploy():
        return advice(succeed(swarm, "m1", "stack", "deploy", "-d", "--resolve-image=never", "-c", file, "shop"))

    assert deploy() == ["ufw allow 53/udp", "ufw allow 5432/tcp"]
    assert not advice(succeed(swarm, "m1", "service", "scale", "--detach", "shop_db=0"))
    for command in deploy():
        ufw(*shlex.split(command)[1:])
    assert not deploy()
    said = swarm.inside("m1", "sh", "-c", f"docker service create --detach --no-resolve-image -p 81:80 {IMAGE} 2>&1")
    assert advice(said) == ["ufw allow 81/tcp"]
    said = succeed(swarm, "m1", "create", f"--publish=9000-{9000 + LIMIT}:9000-{9000 + LIMIT}", IMAGE)
    assert len(advice(said)) == LIMIT and "further published ports are closed" in said
    assert not advice(succeed(swarm, "m1", "create", "--publish=127.0.0.1:9000:80", IMAGE))
    wait_for("the check lists the port", lambda: "ufw allow 81/tcp" in str(check(swarm, "m1")))
    assert {level for level, _ in check(swarm, "m1")} == {"ok"}
    assert "closes port" not in shoal(swarm, "m1", "status").stdout


def test_the_check_fails_while_a_port_in_use_would_close(swarm):
    publish(swarm)
    swarm.tool("stop", "w1")
    run(host(swarm, "w1"), "nft", "table inet mine { chain input { type filter hook input priority 0; "
        "udp dport 5433 drop; tcp dport { 6379, 8082 } drop; }; }")

    def errors():
        return [text for level, text in check(swarm) if level == "error"]

    assert [text.split("closes port ")[1].split()[0] for text in errors()] == ["5433/udp", "6379/tcp", "8082/tcp"]
    assert_stays("the port is open", lambda: reaches(swarm, STRANGER, 6379), 0.3)
    for text in errors()[:2]:
        run(host(swarm, "w1"), "sh", "-c", text.split("`")[1])
    iptables(swarm, "iptables", "-A DOCKER-USER -s 192.0.2.1 -j DROP")
    run(host(swarm, "w1"), "nft", "add set inet mine banned { type ipv4_addr; }; "
        "add rule inet mine input udp dport 8081 ip saddr @banned drop")
    uncertain, last, docker_user = errors()
    assert "may close port 8081/udp" in uncertain and "DOCKER-USER" in docker_user
    swarm.inside("w1", *last.split("`")[3].split())
    assert not errors()
    swarm.tool("start", "w1")
    wait_for("the last port closes", lambda: not reaches(swarm, STRANGER, 8082))
    assert reaches(swarm, STRANGER, 6379)


@pytest.mark.peers
@pytest.mark.parametrize("firewall", ["ufw", "firewalld"])
def test_the_check_passes_once_its_remedies_are_followed(swarm, tmp_path, firewall):
    def remedies():
        return [text.split("`")[1] for level, text in check(swarm) if level == "error"]

    succeed(swarm, "w1", "run", "--detach", "--stop-signal=KILL", "--publish=8081:80", IMAGE)
    swarm.tool("stop", "w1")
    with contextlib.ExitStack() as stack:
        if firewall == "ufw":
            program = real_ufw(host(swarm, "w1"), tmp_path / "ufw")
            program("--force", "enable")
        else:
            program = stack.enter_context(real_firewalld(host(swarm, "w1"), tmp_path))
        (remedy,) = remedies()
        for command in remedy.split(" && "):
            program(*command.split()[1:])
        assert not remedies(), check(swarm)
        swarm.tool("start", "w1")


@pytest.mark.peers
def test_an_upgrade_from_0_4_0_closes_only_what_the_check_has_named(make_cluster, tmp_path):
    programs = tmp_path / "bin"
    shutil.copytree(outside.release_programs("1d3b3e51"), programs)
    swarm = with_clients(make_cluster(1, 1, shoald=programs / "shoald"))
    ufw = real_ufw(host(swarm, "w1"), tmp_path / "ufw")
    ufw("allow", "4789/udp")
    publish(swarm)
    ufw("--force", "enable")
    before = running(swarm, "m1", "w1")
    commands = [text.split("`")[1] for level, text in check(swarm) if level == "error"]
    assert commands == [f"ufw allow {port}/{protocol}" for port in sorted(ALL) for protocol in ("tcp", "udp")]
    for command in commands[2:]:
        ufw(*command.split()[1:])
    assert [text.split("`")[1] for level, text in check(swarm) if level == "error"] == commands[:2]
    shutil.rmtree(programs)
    shutil.copytree(BIN, programs)
    with dial(host(swarm, "hub"), W1, 5432) as connection:
        swarm.tool("stop", "w1")
        swarm.tool("start", "w1")
        wait_table(swarm, ALL - {5432}, ALL - {5432})
        assert talk(connection)
    assert running(swarm, "m1", "w1") == before and {level for level, _ in check(swarm)} == {"ok"}


def test_the_check_does_not_wait_for_a_daemon_that_hangs(swarm):
    swarm.tool("pause", "w1")
    try:
        assert [level for level, _ in check(swarm)] == ["ok"]
    finally:
        swarm.tool("resume", "w1")
