"""Overlays and the routing mesh between nodes whose uplinks have different MTUs."""

import pytest
from trafficlib import host, inside, run
from tunnellib import (assert_connected, carries, found, join, mtu_of, overlay, restart, route_through_hub, server, sh)
from waiting import wait_for

pytestmark = pytest.mark.slow

MTU = "com.docker.network.driver.mtu"
SIZES = (1300, 1422, 2000, 8000)


def wait_mtu(tasks, mtu):
    wait_for(f"an MTU of {mtu}", lambda: {mtu_of(t) for t in tasks.values()} == {mtu},
             show=lambda: {n: mtu_of(t) for n, t in tasks.items()})


def assert_mesh(swarm, addresses, port):
    for node, address in addresses.items():
        for size in SIZES:
            wait_for(f"{size} bytes through {node}", lambda a=address, s=size: carries(host(swarm, "hub"), a, port, s))


def test_running_tasks_follow_the_smallest_uplink(make_cluster):
    swarm = make_cluster(1, 1, formed=False)
    addresses = {"m1": route_through_hub(swarm, "m1", "10.201.0", 9000),
                 "w1": route_through_hub(swarm, "w1", "10.202.0")}
    found(swarm, addresses["m1"])
    overlay(swarm, "net")
    tasks = {"m1": server(swarm, "m1", port=8000)}
    assert mtu_of(tasks["m1"]) == 8950
    join(swarm, "w1", addresses["m1"])
    tasks["w1"] = server(swarm, "w1")
    wait_mtu(tasks, 1450)
    assert_connected(swarm, tasks, SIZES)
    assert_mesh(swarm, addresses, 8000)
    swarm.ask("w1", "POST", "/swarm/leave")
    swarm.ask("m1", "DELETE", f"/nodes/{tasks.pop('w1')['NodeID']}?force=1")
    wait_mtu(tasks, 8950)


def test_a_node_that_starts_before_its_data_path_keeps_its_mtu(make_cluster):
    swarm = make_cluster(1, 1, formed=False)
    address = route_through_hub(swarm, "m1", "10.201.0")
    route_through_hub(swarm, "w1", "10.202.0")
    sh(swarm, "w1", "ip link add vpn mtu 1420 up type veth; ip addr add 10.203.0.1/24 dev vpn")
    sh(swarm, "hub", "ip route add 10.203.0.0/24 via 10.202.0.1")
    found(swarm, address)
    join(swarm, "w1", address, DataPathAddr="10.203.0.1")
    path = f"/nodes/{swarm.node_id('w1')}"
    wait_for("the uplink's MTU", lambda: swarm.get("m1", path)["Description"].get("UplinkMTU") == 1420)
    swarm.tool("kill", "w1")
    # The new address shows when the manager has the new daemon's description.
    sh(swarm, "w1", "ip link del vpn; ip addr flush eth0; ip addr add 10.202.0.2/24 dev eth0; "
                    "ip route add default via 10.202.0.254")
    swarm.tool("start", "w1")
    wait_for("the new session", lambda: swarm.get("m1", path)["Status"]["Addr"] == "10.202.0.2")
    assert swarm.get("m1", path)["Description"]["UplinkMTU"] == 1420


def test_small_uplinks_restarts_and_a_configured_mtu(make_cluster):
    swarm = make_cluster(1, 2, formed=False)
    addresses = {n: route_through_hub(swarm, n, f"10.{201 + i}.0") for i, n in enumerate(swarm.nodes)}
    found(swarm, addresses["m1"])
    for node in swarm.workers:
        join(swarm, node, addresses["m1"])
    overlay(swarm, "net")
    tasks = {n: server(swarm, n, port=8000 + i) for i, n in enumerate(swarm.nodes)}
    overlay(swarm, "fixed", Options={MTU: "1400"})
    overlay(swarm, "dual", EnableIPv6=True)
    fixed, dual = (swarm.wait_running("m1", swarm.service("m1", n, 1, networks=[n], Placement={
        "Constraints": ["node.hostname==m1"]}), 1)[0] for n in ("fixed", "dual"))
    for uplink in (1460, 1420, 1280):
        if uplink == 1420:  # this one learns of the change at its start
            swarm.tool("kill", "w1")
        sh(swarm, "hub", f"ip link set w2 mtu {uplink}")
        sh(swarm, "w2", f"ip link set eth0 mtu {uplink}")
        if uplink == 1420:
            swarm.tool("start", "w1")
        wait_mtu(tasks, uplink - 50)
        assert_connected(swarm, tasks, SIZES)
        assert_mesh(swarm, addresses, 8000)
        assert_mesh(swarm, addresses, 8002)
    restart(swarm, "m1")
    swarm.leader()
    assert_connected(swarm, tasks, SIZES)
    assert (mtu_of(fixed), mtu_of(dual)) == (1400, 1280)
    assert "scope global" in run(inside(dual), "ip", "-6", "addr", "show", "eth0")
    sh(swarm, "w2", "ip link set eth0 mtu 500")
    wait_mtu({"m1": tasks["m1"]}, 576 - 50)  # LIMIT_UPLINK_MTU_MIN
