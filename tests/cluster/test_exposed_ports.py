"""The warnings about published ports that bypass a node's ufw or DOCKER-USER chain. Only w1 has a firewall."""

import socket

import pytest
from firewalllib import check, real_ufw
from recoverylib import shoal, succeed
from swarmlib import IMAGE
from trafficlib import answering, ask, change, dial, host, is_refused, node_address, published, run, socket_in
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.timers("usage=500ms")]

W1 = node_address("w1")
MESH = "service db (5432/tcp, 5432/udp)"
HOST_MODE = "service cache (6379/tcp)"
CONTAINER = "container admin (8081/tcp)"
CAVEAT = "Do not rely on a rule that blocks them now: after a firewall reload or a reboot"
NOTICE_S = 120


@pytest.fixture(scope="module", name="swarm")
def fixture_swarm(make_shared_cluster):
    swarm = make_shared_cluster(1, 1)
    succeed(swarm, "m1", "network", "create", "--driver=overlay", "net")
    return swarm


def problems(swarm):
    return [p for p in swarm.get("m1", "/problems")["Problems"] if p["Code"] == "ports-exposed"]


def wait_exposed(swarm, *lists):
    def now():
        return {(p["Name"], p["Message"].partition(": ")[2].partition(". ")[0]) for p in problems(swarm)}

    wait_for(f"status lists {lists}", lambda: now() == {("w1", text) for text in lists}, NOTICE_S, show=now, every=0.2)


def wait_no_firewall(swarm):
    wait_for("w1 has no firewall", lambda: "BypassedFirewall" not in swarm.get("w1", "/info"), NOTICE_S, every=0.2)


def is_dropped(network, port):
    try:
        # timing: a firewall drops packets silently, and callers first make a connection that succeeds
        dial(network, W1, port, seconds=1).close()
    except TimeoutError:
        return True
    return False


def admin_start(swarm, publish):
    shoal(swarm, "w1", "rm", "--force", "admin")
    succeed(swarm, "w1", "run", "--detach", "--name=admin", f"--publish={publish}",
            f"--volume={swarm.base}/answer:/answer", IMAGE, "/answer")


@pytest.fixture(name="db")
def fixture_db(swarm):
    answering(swarm, "db", 1, ["net"], published(5432), StopSignal="SIGKILL")
    yield
    shoal(swarm, "w1", "rm", "--force", "admin")
    for service in swarm.get("m1", "/services"):
        swarm.ask("m1", "DELETE", f"/services/{service['ID']}")
    succeed(swarm, "m1", "swarm", "update", "--default-publish-on=")
    wait_exposed(swarm)


@pytest.fixture(name="ufw")
def fixture_ufw(swarm, tmp_path):
    ufw = real_ufw(host(swarm, "w1"), tmp_path)
    ufw("logging", "off")
    ufw("allow", "4789/udp")
    yield ufw
    ufw("disable")
    wait_no_firewall(swarm)


@pytest.mark.peers
def test_ports_that_bypass_ufw_are_reported_until_the_advice_is_followed(swarm, ufw, db):
    hub = host(swarm, "hub")
    answering(swarm, "cache", 1, ["net"], [{"PublishedPort": 6379, "TargetPort": 80, "PublishMode": "host"}],
              on=["==w1"], StopSignal="SIGKILL")
    admin_start(swarm, "8081:80")
    assert [level for level, _ in check(swarm)] == ["ok"] and not problems(swarm)

    ufw("allow", "5432")
    ufw("--force", "enable")
    wait_exposed(swarm, MESH, HOST_MODE, CONTAINER)
    for port in (5432, 6379, 8081):
        wait_for(f"the hub reaches port {port}", lambda port=port: ask(hub, W1, port))
    with socket_in(host(swarm, "w1"), socket.SOCK_STREAM) as listener:
        listener.bind((W1, 9000))
        listener.listen()
        assert is_dropped(hub, 9000), "ufw protects the host's own ports"
    status = " ".join(shoal(swarm, "m1", "status").stdout.split())
    assert "Published ports can bypass the firewall of w1 [ports-exposed]" in status
    assert "even if the firewall allows them, add 0.0.0.0,:: to the entries of shoal.publish.on" in status
    ufw("delete", "allow", "5432")
    found = check(swarm)
    assert [level for level, _ in found] == ["warning"] * 3
    for (_, finding), ports, remedy in zip(found, (MESH, HOST_MODE, CONTAINER),
                                           ("shoal.publish.on", "shoal.allow-from", "127.0.0.1:")):
        assert f"bypass ufw: {ports}." in finding and remedy in finding.partition("Remedy:")[2]
        assert " ".join(finding.replace("Remedy:", "").split()) in status

    change(swarm, "/services/db", Labels={"shoal.publish.on": "127.0.0.1"})
    wait_exposed(swarm, HOST_MODE, CONTAINER)
    change(swarm, "/services/cache", Labels={"shoal.allow-from": "192.0.2.0/24"})
    wait_exposed(swarm, CONTAINER)
    admin_start(swarm, "127.0.0.1:8081:80")
    wait_exposed(swarm)
    for port in (5432, 6379, 8081):
        wait_for(f"port {port} is closed", lambda port=port: is_dropped(hub, port))
    assert [level for level, _ in check(swarm)] == ["ok"]

    change(swarm, "/services/db", Labels={})
    wait_exposed(swarm, MESH)
    ufw("disable")
    wait_exposed(swarm)


@pytest.fixture(name="docker_user")
def fixture_docker_user(swarm, request):
    """Creates the chain as Docker does, and returns a function that runs the parameter's program on w1."""
    def iptables(arguments):
        run(host(swarm, "w1"), getattr(request, "param", "iptables-nft"), "-w", *arguments.split())

    iptables("-N DOCKER-USER")
    iptables("-A DOCKER-USER -j RETURN")
    yield iptables
    iptables("-F DOCKER-USER")
    iptables("-X DOCKER-USER")
    wait_no_firewall(swarm)


@pytest.mark.parametrize("docker_user", ["iptables-nft", "ip6tables-nft", "iptables-legacy"], indirect=True)
def test_a_rule_in_docker_user_is_noticed(swarm, db, docker_user):
    assert [level for level, _ in check(swarm)] == ["ok"]
    docker_user("-I DOCKER-USER -p tcp --dport 5432 -j DROP")
    assert [level for level, _ in check(swarm)] == ["warning"]
    wait_exposed(swarm, MESH)
    assert "bypass the chain DOCKER-USER" in problems(swarm)[0]["Message"]


def test_the_warning_explains_a_rule_that_blocks_only_until_a_reload(swarm, db, docker_user, tmp_path):
    hub, w1 = host(swarm, "hub"), host(swarm, "w1")
    admin_start(swarm, "8081:80")
    wait_for("the hub reaches both", lambda: ask(hub, W1, 5432) and ask(hub, W1, 8081))
    docker_user("-I DOCKER-USER -i eth0 -j DROP")
    docker_user("-I FORWARD -j DOCKER-USER")
    try:
        assert is_dropped(hub, 5432) and is_dropped(hub, 8081)
        wait_exposed(swarm, MESH, CONTAINER)
        for text in (shoal(swarm, "m1", "status").stdout, str(check(swarm))):
            assert " ".join(text.split()).count(CAVEAT) == 2 and "are open" not in text
        (tmp_path / "rules").write_text("*filter\n:DOCKER-USER - [0:0]\n-A FORWARD -j DOCKER-USER\n"
                                        "-A DOCKER-USER -i eth0 -j DROP\nCOMMIT\n")
        run(w1, "iptables-nft-restore", tmp_path / "rules")
        wait_for("the reload opens both", lambda: not is_dropped(hub, 5432) and not is_dropped(hub, 8081))
        wait_exposed(swarm, MESH, CONTAINER)
    finally:
        docker_user("-D FORWARD -j DOCKER-USER")


def test_a_port_that_is_declared_public_is_not_reported(swarm, docker_user, db):
    hub = host(swarm, "hub")
    docker_user("-I DOCKER-USER -i eth0 -j DROP")
    admin_start(swarm, "0.0.0.0:8081:80")
    for labels, reported in (({"shoal.publish.on": "0.0.0.0,::"}, []),
                             ({"shoal.publish.on": "127.0.0.1:5432/udp"}, ["service db (5432/tcp)"]),
                             ({"shoal.publish.on": "127.0.0.1:5432/udp,0.0.0.0,::"}, []), ({}, [MESH]),
                             ({"shoal.allow-from": "0.0.0.0/0, [::/0]"}, []), ({}, [MESH])):
        change(swarm, "/services/db", Labels=labels)
        wait_exposed(swarm, *reported)
        wait_for("the hub reaches both", lambda: ask(hub, W1, 5432) and ask(hub, W1, 8081))
    succeed(swarm, "m1", "swarm", "update", "--default-publish-on=127.0.0.1")
    wait_exposed(swarm)
    wait_for("the port is closed", lambda: is_refused(hub, W1, 5432))


def test_the_address_of_the_uplink_counts_as_public(swarm, docker_user, db):
    """A provider's 1:1 NAT delivers everybody's connections to that address, even if it is private."""
    hub, w1 = host(swarm, "hub"), host(swarm, "w1")
    run(w1, "sh", "-ec", "ip link add vpn type veth peer name peer; ip address add 10.9.0.1/24 dev vpn")
    try:
        docker_user("-I DOCKER-USER -i eth0 -j DROP")
        for on, reported in ((W1, [MESH]), ("10.9.0.1", []), (f"127.0.0.1,{W1}/24", [MESH]),
                             (f"{W1}:5432,0.0.0.0,::", []), (f"{W1}:5432/udp,127.0.0.1", ["service db (5432/udp)"])):
            change(swarm, "/services/db", Labels={"shoal.publish.on": on})
            wait_exposed(swarm, *reported)
        assert problems(swarm)[0]["Advice"].startswith("Add 127.0.0.1 ")
        change(swarm, "/services/db", Labels={"shoal.publish.on": W1, "shoal.allow-from": "192.0.2.0/24"})
        wait_exposed(swarm)
        admin_start(swarm, f"{W1}:8081:80")
        wait_for("the hub reaches the container", lambda: ask(hub, W1, 8081))
        wait_exposed(swarm, CONTAINER)
        admin_start(swarm, "10.9.0.1:8081:80")
        wait_exposed(swarm)
    finally:
        run(w1, "ip", "link", "delete", "vpn")


def test_the_warning_returns_with_a_restarted_daemon(swarm, docker_user, db):
    docker_user("-I DOCKER-USER -i eth0 -j DROP")
    admin_start(swarm, "8081:80")
    wait_exposed(swarm, MESH, CONTAINER)
    swarm.tool("stop", "w1")
    try:
        [(level, text)] = check(swarm)
        assert level == "warning" and "bypass the chain DOCKER-USER" in text and "shoal.publish.on" in text
        assert CAVEAT in text
    finally:
        swarm.tool("start", "w1")
    wait_for("both warnings",
             lambda: all(text in str(swarm.get("w1", "/info")["Warnings"]) for text in (MESH, CONTAINER)))


def test_the_check_does_not_wait_for_a_daemon_that_hangs(swarm, docker_user):
    docker_user("-I DOCKER-USER -i eth0 -j DROP")
    wait_for("w1 notices", lambda: "BypassedFirewall" in swarm.get("w1", "/info"))
    assert [level for level, _ in check(swarm)] == ["ok"]
    swarm.tool("pause", "w1")
    try:
        assert [level for level, _ in check(swarm)] == ["warning"]
    finally:
        swarm.tool("resume", "w1")
