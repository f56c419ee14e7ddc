"""The routing mesh: a published port answers on every node, and the task sees the client's address."""

import concurrent.futures
import contextlib
import os
import threading

import pytest
from trafficlib import (HUB, TCP, UDP, answering, ask, change, dial, host, ids, inside, is_refused, node_address,
                        published, run, socket_in, spread, talk, vip, wait_reached)
from waiting import assert_stays, wait_for

pytestmark = pytest.mark.usefixtures("mended")
PORT = 8080


@pytest.fixture(scope="module", name="swarm")
def fixture_swarm(make_shared_cluster):
    cluster = make_shared_cluster(1, 2)
    cluster.ask("m1", "POST", "/networks/create", {"Name": "net", "Driver": "overlay"})
    for node in cluster.nodes:
        run(host(cluster, node), "sysctl", "net.ipv4.conf.all.rp_filter=1")
    return cluster


def outside(swarm, node, port=PORT):
    return host(swarm, "hub"), node_address(node), port


def web(swarm, replicas=2, networks=("net",), ports=(), on=("!=m1",), **more):
    tasks = answering(swarm, "web", replicas, networks, [*published(PORT), *ports], on=on, **more)
    for node in swarm.nodes:
        wait_reached(tasks, *outside(swarm, node))
    return tasks


def warnings(swarm, node):
    return "\n".join(swarm.get(node, "/info")["Warnings"] or [])


@pytest.mark.parametrize("networks", [["net"], []])
def test_every_node_answers_and_the_client_is_seen(swarm, networks):
    tasks = web(swarm, 3, networks, published(PORT + 1, 81))
    for node in swarm.nodes:
        assert spread(30, *outside(swarm, node)) == dict.fromkeys(ids(tasks), 10)
        for kind, size in [(TCP, 500000), (UDP, 1000)] * 3:
            assert ask(*outside(swarm, node), kind, size=size)[1:] == (HUB, 80, size)
        assert ask(*outside(swarm, node, PORT + 1)).port == 81
    # Each side learns the tunnel's MTU from its first datagram.
    wait_for("a datagram in fragments", lambda: ask(*outside(swarm, "m1"), UDP, size=9000, seconds=0.3).size == 9000)


def test_hosts_and_containers_are_clients_too(swarm):
    tasks = web(swarm)
    for kind in (TCP, UDP):
        for node in swarm.nodes:
            for address in ["127.0.0.1", *map(node_address, swarm.nodes)]:
                wait_reached(tasks, host(swarm, node), address, PORT, kind)
                assert ask(host(swarm, node), address, PORT, kind).client == node_address(node)
            wait_reached(tasks, inside(tasks[0]), node_address(node), PORT, kind)
    assert ask(host(swarm, "m1"), "127.0.0.1", PORT, size=500000).size == 500000


def test_one_port_of_a_client_through_all_nodes_at_once(swarm):
    web(swarm, 1)
    with contextlib.ExitStack() as ends:
        connections = [ends.enter_context(dial(*outside(swarm, n), source=(HUB, 25000))) for n in swarm.nodes]
        assert [talk(c, size).size for size, c in enumerate(connections * 2, 1)] == [1, 2, 3, 4, 5, 6]


def test_a_client_that_only_the_entry_can_reach(swarm):
    web(swarm, 1, on=["==w1"])
    run(host(swarm, "hub"), "ip", "address", "add", "192.0.2.9/32", "dev", "lo")
    run(host(swarm, "w1"), "ip", "route", "del", "default")
    try:
        assert ask(*outside(swarm, "m1"), source=("192.0.2.9", 0)).client == "192.0.2.9"
    finally:
        run(host(swarm, "w1"), "ip", "route", "add", "default", "via", HUB)


def test_labels(swarm):
    tasks = web(swarm)
    change(swarm, "/services/web", Labels={"shoal.publish.client": "translate"})
    for node in swarm.nodes:
        wait_for("the node is seen", lambda n=node: {ask(*outside(swarm, n)).client for _ in tasks} == {node_address(n)})
    change(swarm, "/services/web", Labels={"shoal.balance": "source"})
    wait_for("one task", lambda: len({task for n in swarm.nodes for task in spread(4, *outside(swarm, n))}) == 1)
    change(swarm, "/services/web", Labels={"shoal.balance.local": "true"})
    for task in tasks:
        wait_reached([task], *outside(swarm, swarm.node_name(task["NodeID"])))
    change(swarm, "/services/web", Labels={"shoal.publish.on": "127.0.0.1,10.200.1.0/24,10.200.1.1"})
    wait_for("not on other addresses", lambda: is_refused(*outside(swarm, "m1")))
    wait_reached(tasks, host(swarm, "m1"), "127.0.0.1", PORT)
    wait_reached(tasks, *outside(swarm, "w2"))


def test_a_port_of_another_program_is_left_to_it(swarm):
    with socket_in(host(swarm, "w1")) as other:
        other.bind(("", 8099))
        other.listen()
        tasks = answering(swarm, "web", 1, ports=published(8099), on=["==w1"])
        wait_reached(tasks, *outside(swarm, "m1", 8099))
        wait_for("a warning", lambda: "service web: port 8099/tcp does not answer" in warnings(swarm, "w1"))
        assert str(os.getpid()) in warnings(swarm, "w1") and "8099" not in warnings(swarm, "m1")
        other.settimeout(5)
        dial(*outside(swarm, "w1", 8099)).close()
        other.accept()[0].close()
    wait_reached(tasks, *outside(swarm, "w1", 8099))
    wait_for("no warning", lambda: "8099" not in warnings(swarm, "w1"))
    with socket_in(host(swarm, "w1")) as late, pytest.raises(OSError, match="in use"):
        late.bind(("", 8099))


def test_a_flow_follows_its_port(swarm):
    with dial(*outside(swarm, "m1"), UDP, seconds=0.3) as flow:
        def task():
            with contextlib.suppress(ConnectionRefusedError, TimeoutError):
                return talk(flow).task
            return None

        assert not task()
        for node in ("w1", "w2"):
            (now,) = web(swarm, 1, on=[f"=={node}"])
            wait_for("the flow has the task", lambda t=now: task() == t["ID"], 20)
            swarm.ask("m1", "DELETE", "/services/web")
            wait_for("the flow has none", lambda: not task())


def test_flushed_rules_come_back(swarm, tmp_path):
    tasks = web(swarm)
    saved = tmp_path / "nftables.conf"
    saved.write_text(run(host(swarm, "w1"), "nft", "list", "ruleset"))
    run(host(swarm, "hub"), "nft", "--check", "-f", saved)  # as at a boot, without our interfaces
    for node in swarm.nodes:
        run(host(swarm, node), "nft", "flush", "ruleset")
    for node in swarm.nodes:
        wait_reached(tasks, *outside(swarm, node))


def test_nothing_is_left_after_the_last_port(swarm):
    def state():
        return run(host(swarm, "m1"), "sh", "-c", "ip rule; ip -br link | grep -c mesh; nft list tables")

    web(swarm)
    assert "fwmark" in state()
    swarm.ask("m1", "DELETE", "/services/web")
    wait_for("no mesh", lambda: "\n0\n" in state(), show=state)
    assert "fwmark" not in state() and "table ip shoal" not in state() and state().count("lookup local") == 1


@pytest.mark.parametrize("how", ["kill", "stop"])
def test_traffic_needs_no_daemon(swarm, how):
    """They end before they have stored their tables, or after; the workers come back before the manager."""
    tasks = web(swarm)
    ways = [outside(swarm, n) for n in swarm.nodes] + [(inside(tasks[0]), vip(swarm, "web"), 80)]
    wait_reached(tasks, *ways[-1])
    over = threading.Event()

    def load(way):
        with dial(*way) as kept:
            first = talk(kept).task
            while not over.wait(0.002):
                assert talk(kept).task == first and ask(*way).task in ids(tasks)

    with concurrent.futures.ThreadPoolExecutor(len(ways)) as pool:
        loads = [pool.submit(load, way) for way in ways]
        try:
            swarm.tool(how, *swarm.nodes)
            for node in reversed(swarm.nodes):
                swarm.tool("start", node)
            swarm.leader()
            assert_stays("all is answered", lambda: not any(each.done() for each in loads), 2)
        finally:
            over.set()
            for each in loads:
                each.result()
    swarm.scale("m1", "web", 3)
    for way in ways:
        wait_reached(swarm.wait_running("m1", "web", 3), *way)
