"""
Hosts that get another address, as by DHCP, or get theirs only after the daemon has started. What was not named
by hand follows, and nobody else has to do anything.
"""

import subprocess

import pytest
from waiting import wait_for

pytestmark = [pytest.mark.timers("worker-listen=2s,manager-call=1s"), pytest.mark.slow]

WILDCARD = "0.0.0.0:2377"
GATEWAY = "10.200.255.254"


def ip(swarm, node, *lines):
    """Changes the addresses of a host, all at once."""
    subprocess.run(
        ["nsenter", f"--net={swarm.dir}/ns/{node}.net", "ip", "-batch", "-"],
        input="\n".join(lines) + "\n",
        text=True,
        check=True,
    )


def readdress(swarm, node, old, new):
    ip(
        swarm,
        node,
        f"address del {old}/16 dev eth0",
        f"address add {new}/16 dev eth0",
        f"route replace default via {GATEWAY}",
    )


def address_of(swarm, via, name):
    nodes = {n["Description"]["Hostname"]: n for n in swarm.get(via, "/nodes")}
    return nodes[name]["Status"]["State"], nodes[name]["Status"].get("Addr")


def overlay_service(swarm, via, name, replicas):
    swarm.ask(via, "POST", "/networks/create", {"Name": f"{name}-net", "Driver": "overlay"})
    service = swarm.service(via, name, replicas, networks=[f"{name}-net"])
    swarm.wait_running(via, service, replicas)
    return service


def all_reach_all(swarm, via, service, count):
    """From each task to the address of each other one."""
    tasks = swarm.wait_running(via, service, count)
    addresses = [t["NetworksAttachments"][0]["Addresses"][0].split("/")[0] for t in tasks]
    return all(
        swarm.exec_in(t, "ping", "-c1", "-W1", address, via=via).returncode == 0
        for t in tasks
        for address in addresses
    )


@pytest.fixture(name="lone")
def lone_fixture(make_cluster):
    """As `docker swarm init` makes it, with no address named."""
    cluster = make_cluster(1, 0, formed=False)
    cluster.ask("m1", "POST", "/swarm/init", {"ListenAddr": WILDCARD, "AdvertiseAddr": ""})
    return cluster


def test_a_swarm_of_one_follows_its_host(lone):
    service = overlay_service(lone, "m1", "web", 2)
    before = lone.running("m1", service)
    readdress(lone, "m1", "10.200.0.1", "10.200.0.77")
    wait_for("its new address", lambda: address_of(lone, "m1", "m1") == ("ready", "10.200.0.77"))
    assert lone.running("m1", service) == before
    lone.tool("crash", "m1")  # and another one over a reboot
    readdress(lone, "m1", "10.200.0.77", "10.200.0.78")
    lone.tool("start", "m1")
    wait_for("its newest address", lambda: address_of(lone, "m1", "m1") == ("ready", "10.200.0.78"))
    wait_for("all reach all", lambda: all_reach_all(lone, "m1", service, 2))
    manager = lone.get("m1", "/nodes")[0]["ManagerStatus"]
    assert manager["Addr"] == "10.200.0.78:2377"


@pytest.mark.parametrize("over_a_reboot", [False, True])
def test_workers_follow_their_only_manager(pair, over_a_reboot):
    """They know it by the address that is gone, and nobody else could tell them the new one."""
    service = overlay_service(pair, "m1", "web", 2)
    if over_a_reboot:
        pair.tool("stop", "m1")
    readdress(pair, "m1", "10.200.0.1", "10.200.0.77")
    if over_a_reboot:
        pair.tool("start", "m1")

    def found():  # nothing stands there while it goes from one to the other
        managers = pair.get("w1", "/info")["Swarm"]["RemoteManagers"] or [{}]
        return managers[0].get("Addr") == "10.200.0.77:2377"

    wait_for("w1 has found m1", found, 120)
    wait_for("w1 is ready", lambda: address_of(pair, "m1", "w1")[0] == "ready")
    wait_for("all reach all", lambda: all_reach_all(pair, "m1", service, 2))


@pytest.fixture(name="pair")
def pair_fixture(make_cluster):
    cluster = make_cluster(1, 1, formed=False)
    cluster.ask("m1", "POST", "/swarm/init", {"ListenAddr": WILDCARD, "AdvertiseAddr": ""})
    token = cluster.get("m1", "/swarm")["JoinTokens"]["Worker"]
    cluster.ask(
        "w1",
        "POST",
        "/swarm/join",
        {"ListenAddr": WILDCARD, "RemoteAddrs": ["10.200.0.1:2377"], "JoinToken": token},
    )
    return cluster


@pytest.fixture(scope="module", name="swarm")
def swarm_fixture(make_shared_cluster):
    """As `docker swarm join` makes it, with no address named."""
    cluster = make_shared_cluster(3, 1, formed=False)
    cluster.ask(
        "m1", "POST", "/swarm/init", {"ListenAddr": WILDCARD, "AdvertiseAddr": "10.200.0.1"}
    )
    tokens = cluster.get("m1", "/swarm")["JoinTokens"]
    for node in cluster.nodes[1:]:
        token = tokens["Manager" if node[0] == "m" else "Worker"]
        cluster.ask(
            node,
            "POST",
            "/swarm/join",
            {"ListenAddr": WILDCARD, "RemoteAddrs": ["10.200.0.1:2377"], "JoinToken": token},
        )
    return cluster


@pytest.mark.parametrize(
    "node, old, new", [("w1", "10.200.1.1", "10.200.1.77"), ("m3", "10.200.0.3", "10.200.0.77")]
)
def test_a_member_follows_its_host(swarm, node, old, new):
    for name in swarm.nodes:
        wait_for(f"{name} is ready", lambda name=name: address_of(swarm, "m1", name)[0] == "ready")
    service = overlay_service(swarm, "m1", f"with-{node}", 4)
    before = swarm.running("m1", service)
    readdress(swarm, node, old, new)
    wait_for("its new address", lambda: address_of(swarm, "m1", node) == ("ready", new))
    wait_for("all reach all", lambda: all_reach_all(swarm, "m1", service, 4))
    assert swarm.running("m1", service) == before, "no task has moved or was started again"
    swarm.tool("crash", node)
    swarm.tool("start", node)
    wait_for("all reach all after a reboot", lambda: all_reach_all(swarm, "m1", service, 4), 60)
    if node[0] == "m":
        assert swarm.get(node, "/nodes"), "it takes part again"


def test_a_daemon_starts_before_its_network(swarm):
    """A manager that was told where to listen: the engine works, and the manager once it can."""
    state = swarm.dir / "m2/data/swarm/node.json"
    swarm.tool("stop", "m2")
    state.write_text(state.read_text().replace(WILDCARD, "10.200.0.2:2377"))
    ip(swarm, "m2", "address del 10.200.0.2/16 dev eth0")
    swarm.tool("start", "m2")
    assert swarm.get("m2", "/containers/json?all=1") is not None
    said = swarm.get("m2", "/info")["Swarm"]["Error"]
    assert "cannot listen on 10.200.0.2:2377" in said
    ip(swarm, "m2", "address add 10.200.0.2/16 dev eth0", f"route replace default via {GATEWAY}")
    wait_for("m2 takes part", lambda: swarm.get("m2", "/nodes"))
    wait_for("nothing is amiss", lambda: not swarm.get("m2", "/info")["Swarm"].get("Error"))
