"""A join tests the node's tunnels, and a node whose tunnels fail gets no tasks."""

import pytest
from ciphers import can_encrypt
from recoverylib import shoal, succeed
from trafficlib import node_address
from tunnellib import cloud_firewall, found, restart, route_through_hub
from waiting import assert_stays, wait_for

M1, W1, W2 = (node_address(name) for name in ("m1", "w1", "w2"))


def join(swarm, node, manager=M1):
    token = swarm.get("m1", "/swarm")["JoinTokens"]["Worker"]
    return shoal(swarm, node, "swarm", "join", "--token", token, f"{manager}:2377")


def hosts_of(swarm, tasks):
    names = {node["ID"]: node["Description"]["Hostname"] for node in swarm.get("m1", "/nodes")}
    return sorted(names[task["NodeID"]] for task in tasks)


def test_a_blocked_node_names_the_port_and_gets_tasks_only_after_the_repair(make_cluster):
    swarm = make_cluster(1, 1, formed=False)
    found(swarm, M1)
    with cloud_firewall(swarm, "udp dport 4789"):
        done = join(swarm, "w1")
        assert done.returncode == 1 and f"cannot reach {M1} on UDP port 4789" in done.stdout, done.stdout
        restart(swarm, "w1")
        wait_for("a new session", lambda: swarm.log("w1").count("session with a manager is open") == 2)
        assert hosts_of(swarm, swarm.wait_running("m1", swarm.service("m1", "web", 2), 2)) == ["m1", "m1"]
        everywhere = swarm.service("m1", "agent", {"Global": {}})
        wait_for("the reason", lambda: any("tunnel test not passed on 1 node" in task["Status"].get("Err", "")
                                           for task in swarm.tasks("m1", everywhere, running=False)))
    assert hosts_of(swarm, swarm.wait_running("m1", everywhere, 2, 60)) == ["m1", "w1"]


def test_a_node_gets_tasks_as_soon_as_its_join_returns(make_cluster):
    swarm = make_cluster(1, 1, formed=False)
    found(swarm, M1)
    done = join(swarm, "w1")
    assert done.returncode == 0 and "is not encrypted" in done.stdout, done.stdout
    assert hosts_of(swarm, swarm.wait_running("m1", swarm.service("m1", "web", 2), 2)) == ["m1", "w1"]


@pytest.mark.slow
@pytest.mark.parametrize("rule, said", [
    (f"ip saddr {W1} ip daddr {W2}", f"cannot reach {W1} on UDP port 4789"),
    ("ip length gt 1400", "loses full-size packets"),
], ids=["one-worker", "large-packets"])
def test_a_join_fails_if_any_tunnel_does(make_cluster, rule, said):
    swarm = make_cluster(1, 2, formed=False)
    found(swarm, M1)
    assert join(swarm, "w1").returncode == 0
    with cloud_firewall(swarm, f"{rule} udp dport 4789"):
        done = join(swarm, "w2")
    assert done.returncode == 1 and said in done.stdout, done.stdout


@pytest.mark.slow
def test_a_stopped_daemon_on_another_node_does_not_fail_a_join(make_cluster):
    swarm = make_cluster(1, 2, formed=False)
    found(swarm, M1, Spec={"Dispatcher": {"HeartbeatPeriod": 60 * 10**9}})
    assert join(swarm, "w1").returncode == 0
    swarm.tool("kill", "w1")
    done = join(swarm, "w2")
    assert done.returncode == 0, done.stdout


@pytest.mark.slow
def test_failed_joins_do_not_count_against_the_other_nodes(make_cluster, monkeypatch):
    monkeypatch.setenv("SHOAL_TEST_TIMERS", "usage=250ms")
    swarm = make_cluster(1, 2, formed=False)
    found(swarm, M1)
    with cloud_firewall(swarm, "udp dport 4789"):
        for node in swarm.workers:
            assert join(swarm, node).returncode == 1
        assert_stays("m1 is not cut off", lambda: "CutOff" not in str(swarm.get("m1", "/nodes")), 8)


@pytest.mark.slow
def test_a_node_that_is_cut_off_gets_only_the_tasks_that_no_other_can_take(make_cluster, monkeypatch):
    def cut_off():
        return [node["Description"]["Hostname"] for node in swarm.get("m1", "/nodes")
                if node["Description"].get("CutOff")]

    monkeypatch.setenv("SHOAL_TEST_TIMERS", "usage=250ms")
    swarm = make_cluster(1, 3, formed=False)
    found(swarm, M1)
    for node in "w1", "w2":
        assert join(swarm, node).returncode == 0
    with cloud_firewall(swarm, f"ip daddr {W2} udp dport 4789"):
        wait_for("w2 is cut off", lambda: cut_off() == ["w2"], 60)
        assert hosts_of(swarm, swarm.wait_running("m1", swarm.service("m1", "web", 4), 4)) == ["m1", "m1", "w1", "w1"]
        succeed(swarm, "m1", "service", "rebalance", "web")
        assert_stays("none moves", lambda: "w2" not in hosts_of(swarm, swarm.tasks("m1", "web")), 1)
        assert "w2" in hosts_of(swarm, swarm.wait_running("m1", swarm.service("m1", "agent", {"Global": {}}), 3))
        done = join(swarm, "w3")
        assert done.returncode == 0, done.stdout
    wait_for("no node is cut off", lambda: not cut_off(), 60)


@pytest.mark.slow
@pytest.mark.parametrize("first, second", [("10.201.0", "203.0.113"), ("198.51.100", "10.201.0")])
def test_plain_traffic_to_a_public_address_needs_the_operators_choice(make_cluster, first, second):
    if can_encrypt():
        pytest.skip("this kernel can encrypt")
    swarm = make_cluster(1, 1, formed=False)
    manager = route_through_hub(swarm, "m1", first)
    worker = route_through_hub(swarm, "w1", second)
    assert "can join only while all addresses are private" in succeed(swarm, "m1", "swarm", "init")
    done = join(swarm, "w1", manager)
    public = worker if manager.startswith("10.") else manager
    assert done.returncode == 1 and f"public address {public}" in done.stdout and "--encrypt=false" in done.stdout
    assert len(swarm.get("m1", "/nodes")) == 1
    succeed(swarm, "m1", "swarm", "update", "--encrypt=false")
    succeed(swarm, "m1", "swarm", "recover")
    assert join(swarm, "w1", manager).returncode == 0
    assert "traffic-unencrypted" not in str(swarm.get("m1", "/problems"))
