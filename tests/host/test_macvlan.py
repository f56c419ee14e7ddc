"""macvlan, configuration networks, the swarm's networks that each node makes for itself, and prune."""

import os
import re
import signal
import subprocess
import time

import needs
import pytest
from bridgelib import FAR, SERVER
from enginelib import IMAGE, kill
from waiting import wait_for

pytestmark = needs.ENGINE
LIMIT_LAN_SUBNETS = 64
LAN = ("--subnet", "192.0.2.0/24", "--ip-range", "192.0.2.64/26", "--gateway", FAR[4], "-o", "parent=wire0")
LAN6 = ("--ipv6", "--subnet", "2001:db8::/64", "--ip-range", "2001:db8::100/120")


def kept(site):
    return list(site.daemon.root.glob("exec/netns/endpoint-*"))


def test_containers_stand_in_the_lan(site):
    network = site.network("-d", "macvlan", *LAN, *LAN6)
    box, other = site.box(network), site.box(network, "--ip", "192.0.2.9")
    for v in 4, 6:
        assert box.seen_as(FAR[v]) == box.ip[v] and site.far.seen_as(box.ip[v], 81) == FAR[v]
    assert f"default via {FAR[4]}" in box.sh("ip route")
    site.daemon.docker("restart", "-t", "0", other.name)
    assert "192.0.2.9" in site.daemon.docker("exec", box.name, "ping", "-4", "-c", "1", "-W", "20", other.name)
    assert "not published" in site.daemon.run("create", "--network", network, "-p", "80:80", IMAGE).stderr


@pytest.mark.docker_cli(26)
def test_a_container_has_the_mac_address_that_it_asks_for(site):
    box = site.box(site.network("-d", "macvlan", *LAN), "--mac-address", "02:00:00:00:00:09")
    assert "02:00:00:00:00:09" in box.sh("ip link") and box.seen_as(FAR[4]) == box.ip[4]


@pytest.mark.slow
def test_devices_outlive_the_daemon_and_go_with_their_endpoints(site):
    network = site.network("-d", "macvlan", *LAN)
    box, ending = site.box("bridge"), site.box(network)
    site.daemon.docker("network", "connect", "--ip", "192.0.2.9", network, box.name)
    device = box.sh("ip -o link show eth1").split()[:2]
    kill(site.daemon)
    os.kill(ending.pid, signal.SIGKILL)
    site.daemon.start()
    wait_for("the ended one's device to go", lambda: len(kept(site)) == 1)
    assert site.far.seen_as("192.0.2.9") and box.sh("ip -o link show eth1").split()[:2] == device
    site.daemon.docker("network", "disconnect", network, box.name)
    assert "eth1" not in box.sh("ip link")
    wait_for("no namespace to be kept", lambda: not kept(site))


@pytest.mark.slow
def test_several_subnets_of_one_family(site):
    site.far.sh("ip addr add 10.4.0.1/30 dev wire0; ip addr add fd00:4::1/64 dev wire0 nodad")
    site.shoal("network", "create", "-d", "macvlan", "--subnet=10.4.0.0/30", *LAN, *LAN6, "--subnet=fd00:4::/64", "lan")
    first, second = site.box("lan", "--ip6=fd00:4::9"), site.box("lan")
    assert (first.seen_as(FAR[4]), first.seen_as(FAR[6])) == ("10.4.0.2", "fd00:4::9")
    assert (first.endpoint["Gateway"], first.endpoint["IPv6Gateway"]) == ("10.4.0.1", "fd00:4::1")
    assert second.seen_as("10.4.0.1") == "192.0.2.64" and second.endpoint["Gateway"] == FAR[4]
    kill(site.daemon)
    site.daemon.start()
    for ip, text in ("192.0.2.64", "already in use"), (FAR[4], "is the gateway"), ("10.4.0.9", "no configured subnet"):
        assert text in site.refusal("run", "--network=lan", "--ip", ip, IMAGE, "true")
    site.daemon.docker("rm", "-f", second.name)
    site.box("lan", "--ip=192.0.2.64")
    site.far.sh("ip addr del 10.4.0.1/30 dev wire0; ip addr del fd00:4::1/64 dev wire0")


def test_subnets_that_do_not_go_together(site):
    subnets = [f"--subnet=10.4.{i}.0/24" for i in range(LIMIT_LAN_SUBNETS + 1)]
    assert "at most 64" in site.refusal("network", "create", "-d", "ipvlan", *subnets, "n")
    config = site.network("--config-only", *subnets[1:])
    for flags in subnets[:2], ["--config-from", config]:
        assert "bridge driver doesn't support multiple subnets" in site.refusal("network", "create", *flags, "n")
    assert len(site.inspect(site.network("-d", "macvlan", "--config-from", config))["IPAM"]["Config"]) == 64
    with pytest.raises(subprocess.CalledProcessError) as refused:
        site.shoal("network", "create", "-d", "macvlan", "--subnet=10.5.0.0/16", "--subnet=10.5.1.0/24", "n")
    assert "10.5.1.0/24 overlap" in refused.value.stderr


@pytest.mark.slow
def test_modes(site):
    network = site.network("-d", "macvlan", *LAN, "-o", "macvlan_mode=private")
    one, two = site.box(network), site.box(network)
    assert one.seen_as(FAR[4]) and one.is_kept_from(two.ip[4])
    passthru = ("-d", "macvlan", "-o", "parent=wire0", "-o", "macvlan_mode=passthru")
    assert f"{network} is already using parent" in site.refusal("network", "create", *passthru, "n")
    site.empty()
    network = site.network(*passthru)
    assert "mode passthru" in site.box(network).sh("ip -d link")
    assert "only one container" in site.refusal("run", "--network", network, IMAGE, "true")


@pytest.mark.slow
def test_without_a_parent_containers_reach_only_each_other(site):
    network = site.network("-d", "macvlan", "--ipv6")
    one, two = site.box(network), site.box(network)
    site.daemon.stop()
    site.daemon.start()
    site.box(network)  # comes after the sweep
    assert one.seen_as(two.ip[4]) and one.seen_as(two.ip[6]) and "default" not in one.sh("ip route")
    assert "dm-" in site.host.sh("ip link")
    site.empty()
    assert "dm-" not in site.host.sh("ip link")


def test_what_cannot_work_is_refused(site):
    for flags, text in (("-o parent=wire9.5", "no interface wire9"), ("-o parent=wire0.4095", "VLAN ID"),
                        ("-o parent=lo", "Ethernet"), ("-o macvlan_mode=l2", "takes one of"),
                        ("-o parent=wire0 -o com.docker.network.driver.mtu=9000", "whose MTU is 1500"),
                        ("--config-from none", "does not exist"), ("--config-only --internal", "only addresses"),
                        ("--config-from x --ipv6", "set addresses and options on x")):
        assert text in site.refusal("network", "create", "-d", "macvlan", *flags.split(), "n")


@pytest.mark.slow
def test_a_network_takes_a_configuration(site):
    site.shoal("network", "create", "--config-only", *LAN, "wires")
    site.shoal("network", "create", "-d", "macvlan", "--config-from", "wires", "lan")
    kill(site.daemon)
    site.daemon.start()
    assert site.inspect("wires")["ConfigOnly"] and site.inspect("lan")["ConfigFrom"] == {"Network": "wires"}
    assert site.box("lan").seen_as(FAR[4]) == "192.0.2.64"
    assert "in use by network lan" in site.refusal("network", "rm", "wires")
    assert "configuration-only" in site.refusal("run", "--network", "wires", IMAGE, "true")
    site.empty()
    assert re.search("not found|No such network", site.refusal("network", "inspect", "wires"))


@pytest.fixture
def serve(site, swarm):
    def create(name, network, *flags):
        swarm.docker("service", "create", "-d", "--name", name, "--network", network, "--restart-delay", "200ms",
                     "--stop-grace-period", "0s", "--no-resolve-image", *flags, IMAGE, *SERVER)

    yield create
    swarm.run("service", "rm", *swarm.docker("service", "ls", "-q").split())
    wait_for("the tasks to go", lambda: not site.daemon.docker("ps", "-aq", "-f", "label=com.docker.swarm.task"))


def task_of(site, service):
    return site.found(wait_for("a task", lambda: site.daemon.docker("ps", "-q", "-f", f"name={service}"),
                               show=lambda: site.daemon.docker("service", "ps", "--no-trunc", service)))


@pytest.mark.slow
def test_a_task_tells_what_its_node_lacks_until_that_is_mended(site, serve):
    def told(text):
        wait_for(text, lambda: text in site.daemon.docker("service", "ps", "--no-trunc", "web"))

    network = site.network("-d", "macvlan", "--scope", "swarm", "--config-from", "wires")
    serve("web", network)
    told("does not exist on this host")
    site.daemon.docker("network", "create", "--config-only", "-o", "parent=wire9", "wires")
    told("this host has no interface wire9")
    site.daemon.docker("network", "rm", "wires")
    site.daemon.docker("network", "create", "--config-only", *LAN, "wires")
    box = task_of(site, "web")
    kill(site.daemon)
    site.daemon.start()
    assert task_of(site, "web").pid == box.pid and box.seen_as(FAR[4]) == box.ip[4]
    wait_for("the manager", lambda: site.daemon.run("service", "ls").returncode == 0)
    assert site.inspect(network)["Options"] == {"parent": "wire0"}
    assert "in use" in site.refusal("network", "rm", "wires")


@pytest.mark.slow
def test_a_bridge_of_the_swarm_comes_and_goes_with_its_tasks(site, serve):
    assert "a has no effect" in site.shoal("network", "create", "--scope", "swarm", "-o", "a=b", "n").stderr
    site.daemon.docker("network", "rm", "n")
    network = site.network("--scope", "swarm", "--attachable", "-o", "com.docker.network.bridge.name=each")
    assert "runs no task in it" in site.refusal("run", "--rm", "--network", network, IMAGE, "true")
    assert "each" not in site.host.sh("ip link")
    serve("web", network)
    assert task_of(site, "web").seen_as(FAR[4]) and "each" in site.host.sh("ip link")
    site.daemon.docker("service", "rm", "web")
    wait_for("the bridge to go", lambda: "each" not in site.host.sh("ip link; nft list ruleset"))


@pytest.mark.slow
def test_a_bridge_of_the_swarm_may_be_the_operators(site, serve):
    site.host.sh("ip link add mine type bridge; ip addr add 10.6.0.9/24 dev mine")
    serve("web", site.network("--scope=swarm", "--subnet=10.6.0.0/24", "-o", "com.docker.network.bridge.name=mine"))
    assert task_of(site, "web").seen_as(FAR[4])
    site.daemon.docker("service", "rm", "web")
    wait_for("its rules to go", lambda: "mine" not in site.host.sh("nft list ruleset"))
    assert "10.6.0.9/24" in site.host.sh("ip addr show mine; ip link del mine")


@pytest.mark.slow
def test_only_tasks_of_an_overlay_with_ipv6_have_it_on_the_gateway_bridge(site, serve):
    plain = site.network("-d", "overlay")
    serve("early", plain)
    early = task_of(site, "early")
    assert "inet6" not in site.host.sh("ip addr show shoal_gwbridge")
    serve("six", site.network("-d", "overlay", "--ipv6"))
    six = task_of(site, "six")
    kill(site.daemon)
    site.daemon.start()
    wait_for("the manager", lambda: site.daemon.run("service", "ls").returncode == 0)
    serve("late", plain)
    for box in early, task_of(site, "late"):
        assert box.seen_as(FAR[4]) and not box.sh("ip -6 route show default; ip -6 addr show scope global")
    assert six.seen_as(FAR[6]) == "2001:db8::1"


@pytest.mark.slow
def test_prune_removes_what_nobody_uses(site, serve):
    def pruned(*filters):
        return set(site.daemon.docker("network", "prune", "-f", *(f"--filter={f}" for f in filters)).split()[2:])

    site.box(site.network())
    site.network("--config-only")
    serve("idle", site.network("-d", "overlay"), "--replicas", "0")
    unused = {site.network(), site.network("-d", "overlay"), site.network("-d", "macvlan")}
    marked = site.network("--label", "keep")
    assert not pruned("until=1h") and not pruned("label=other")
    assert pruned("label!=keep") == unused
    assert site.shoal("network", "prune", "-f").stdout == f"Deleted Networks:\n{marked}\n\n"
    assert "invalid filter" in site.refusal("network", "prune", "-f", "--filter", "name=x")


@pytest.mark.slow
def test_prune_of_containers_and_of_the_whole_system(site, serve):
    def pruned(*filters):
        return site.daemon.docker("container", "prune", "-f", *(f"--filter={f}" for f in filters)).split()[2:-4]

    def waiting():
        return docker("ps", "-aq", "-f", "status=created", "-f", "name=again")

    docker, network = site.daemon.docker, site.network()
    running, paused = site.box("bridge"), site.box("none")
    docker("pause", paused.name)
    ended = docker("run", "-d", "-v", "/data", IMAGE, "dd", "if=/dev/zero", "of=/file", "bs=1000", "count=2000")
    docker("wait", ended)
    marked, last = (docker("create", "--network", network, "--label", f"keep={v}", IMAGE) for v in "ab")
    assert not pruned("until=1h") and not pruned("label=other") and pruned("label=keep=a") == [marked]
    assert re.fullmatch(rf"Deleted Containers:\n{ended}\n\nTotal reclaimed space: 2(\.\d+)?MB\n",
                        site.shoal("container", "prune", "-f", "--filter", "label!=keep").stdout)
    assert "container prune  (reclaimed=2" in docker("events", "--since=1m", f"--until={time.time():.6f}")
    assert "invalid filter" in site.refusal("container", "prune", "-f", "--filter", "name=x")
    volume, = docker("volume", "ls", "-q").split()
    serve("again", "bridge", "--restart-delay", "1h")
    docker("kill", task_of(site, "again").name)
    task = wait_for("the next task to be ready", waiting)
    assert {last, network, volume, "Total"} <= set(docker("system", "prune", "-f", "--volumes").split())
    assert waiting() == task and len(docker("ps", "-aq").split()) == 3 and running.seen_as(FAR[4])
