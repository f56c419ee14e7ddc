"""The routing mesh: a published port answers on every node, and the task sees the client's address."""

import concurrent.futures
import contextlib
import os
import resource
import signal
import socket
import threading
from pathlib import Path

import pytest
from swarmlib import BIN, IMAGE, Refused
from trafficlib import (HUB, TCP, UDP, answering, ask, change, dial, host, ids, inside, is_refused, node_address,
                        published, run, socket_in, spread, talk, vip, wait_reached)
from waiting import assert_stays, let_pass, wait_for

pytestmark = pytest.mark.usefixtures("mended")
PORT = 8080
LIMIT_LOOPBACK_RELAYS = 32


@pytest.fixture(scope="module", name="swarm")
def fixture_swarm(make_shared_cluster):
    cluster = make_shared_cluster(1, 2)
    cluster.ask("m1", "POST", "/networks/create", {"Name": "net", "Driver": "overlay"})
    cluster.ask("m1", "POST", "/networks/create", {"Name": "closed", "Driver": "overlay", "Internal": True})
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


def all_ways(swarm, tasks):
    """Through each node's port, and by the virtual address."""
    by_vip = (inside(tasks[0]), vip(swarm, "web"), 80)
    wait_reached(tasks, *by_vip)
    return [outside(swarm, n) for n in swarm.nodes] + [by_vip]


def warnings(swarm, node):
    return "\n".join(swarm.get(node, "/info")["Warnings"] or [])


@pytest.mark.parametrize("networks", [["net"], ["closed"], []])
def test_every_node_answers_and_the_client_is_seen(swarm, networks):
    tasks = web(swarm, 3, networks, published(PORT + 1, 81))
    for node in swarm.nodes:
        assert spread(30, *outside(swarm, node)) == dict.fromkeys(ids(tasks), 10)
        for kind, size in [(TCP, 500000), (UDP, 1000)] * 3:
            assert ask(*outside(swarm, node), kind, size=size)[1:] == (HUB, 80, size)
        assert ask(*outside(swarm, node, PORT + 1)).port == 81
        for kind in TCP, UDP:
            assert ask(host(swarm, node), "::1", PORT, kind)[1:3] == (node_address(node), 80)
    # Each side learns the tunnel's MTU from its first datagram.
    # timing: one attempt of a poll
    wait_for("a datagram in fragments", lambda: ask(*outside(swarm, "m1"), UDP, size=9000, seconds=0.3).size == 9000)


@pytest.mark.slow
def test_hosts_and_containers_are_clients_too(swarm):
    tasks = web(swarm)
    for kind in (TCP, UDP):
        for node in swarm.nodes:
            for address in ["127.0.0.1", *map(node_address, swarm.nodes)]:
                wait_reached(tasks, host(swarm, node), address, PORT, kind)
                assert ask(host(swarm, node), address, PORT, kind).client == node_address(node)
            wait_reached(tasks, inside(tasks[0]), node_address(node), PORT, kind)
    assert ask(host(swarm, "m1"), "127.0.0.1", PORT, size=500000).size == 500000


@pytest.mark.slow
def test_one_port_of_a_client_through_all_nodes_at_once(swarm):
    web(swarm, 1)
    with contextlib.ExitStack() as ends:
        connections = [ends.enter_context(dial(*outside(swarm, n), source=(HUB, 25000))) for n in swarm.nodes]
        assert [talk(c, size).size for size, c in enumerate(connections * 2, 1)] == [1, 2, 3, 4, 5, 6]


@pytest.mark.slow
def test_a_client_that_only_the_entry_can_reach(swarm):
    web(swarm, 1, on=["==w1"])
    run(host(swarm, "hub"), "ip", "address", "add", "192.0.2.9/32", "dev", "lo")
    run(host(swarm, "w1"), "ip", "route", "del", "default")
    try:
        assert ask(*outside(swarm, "m1"), source=("192.0.2.9", 0)).client == "192.0.2.9"
    finally:
        run(host(swarm, "w1"), "ip", "route", "add", "default", "via", HUB)


def test_a_default_keeps_ports_private(swarm):
    change(swarm, "/swarm", ServiceDefaults={"PublishOn": "127.0.0.1"})
    try:
        tasks = answering(swarm, "web", 1, ports=published(PORT), on=["==w1"], StopSignal="SIGKILL")
        wait_reached(tasks, host(swarm, "w1"), "127.0.0.1", PORT)
        assert is_refused(*outside(swarm, "w1"))
    finally:
        change(swarm, "/swarm", ServiceDefaults={})
    wait_reached(tasks, *outside(swarm, "w1"))


def test_the_firewall_decides_who_reaches_a_port(make_cluster):
    swarm = make_cluster(1, 0)
    tasks = answering(swarm, "web", 1, ports=published(PORT), StopSignal="SIGKILL")
    wait_reached(tasks, *outside(swarm, "m1"))
    run(host(swarm, "m1"), "iptables", "-A", "INPUT", "-p", "tcp", "--dport", str(PORT), "-j", "REJECT")
    wait_for("the port is closed", lambda: is_refused(*outside(swarm, "m1")))
    run(host(swarm, "m1"), "iptables", "-F", "INPUT")
    wait_reached(tasks, *outside(swarm, "m1"))


@pytest.mark.slow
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


@pytest.mark.slow
def test_a_port_of_another_program_is_left_to_it(swarm):
    with socket_in(host(swarm, "w1")) as other:
        other.bind(("", 8099))
        other.listen()
        tasks = answering(swarm, "web", 1, ports=published(8099), on=["==w1"])
        wait_reached(tasks, *outside(swarm, "m1", 8099))
        wait_for("a warning", lambda: "service web: port 8099/tcp is unavailable" in warnings(swarm, "w1"))
        assert str(os.getpid()) in warnings(swarm, "w1") and "8099" not in warnings(swarm, "m1")
        other.settimeout(30)
        dial(*outside(swarm, "w1", 8099)).close()
        other.accept()[0].close()
    wait_reached(tasks, *outside(swarm, "w1", 8099))
    wait_for("no warning", lambda: "8099" not in warnings(swarm, "w1"))
    with socket_in(host(swarm, "w1")) as late, pytest.raises(OSError, match="in use"):
        late.bind(("", 8099))


@pytest.mark.parametrize("protocol", ["tcp", "udp"])
@pytest.mark.slow
def test_containers_and_services_name_each_other_at_a_port(swarm, protocol):
    def is_free():
        with socket_in(host(swarm, "w1"), TCP if protocol == "tcp" else UDP) as probe:
            probe.bind(("", 8098))
        return True

    def start(name):
        swarm.ask("w1", "POST", f"/containers/create?name={name}", {
            "Image": IMAGE, "Cmd": ["sleep", "600"],
            "HostConfig": {"PortBindings": {f"80/{protocol}": [{"HostPort": "8098"}]}}})
        swarm.ask("w1", "POST", f"/containers/{name}/start")

    # The other protocol's test has removed its service, but the node may not have applied that yet.
    wait_for("a free port", is_free, passing=(OSError,))
    start("early")
    tasks = answering(swarm, "web", 1, ports=published(8098))
    text = f"8098/{protocol} is unavailable on this node: it is in use by container early"
    wait_for("a warning", lambda: text in warnings(swarm, "w1"))
    swarm.ask("w1", "DELETE", "/containers/early?force=1")
    wait_for("no warning", lambda: "8098" not in warnings(swarm, "w1"))
    wait_reached(tasks, *outside(swarm, "w1", 8098))
    with pytest.raises(Refused, match="port is already allocated by service web"):
        start("late")
    swarm.ask("w1", "DELETE", "/containers/late?force=1")


@pytest.mark.slow
def test_a_subnet_among_the_addresses_of_the_mesh_is_told(swarm):
    web(swarm, 1)
    run(host(swarm, "w1"), "ip", "route", "add", "250.2.0.0/24", "via", HUB)
    swarm.ask("w1", "POST", "/networks/create", {"Name": "plain"})  # the routes are looked at with each new bridge
    wait_for("a warning", lambda: "250.2.0.0/24 on this host is inside" in warnings(swarm, "w1"))
    run(host(swarm, "w1"), "ip", "route", "del", "250.2.0.0/24")
    swarm.ask("w1", "POST", "/networks/create", {"Name": "class-e", "IPAM": {"Config": [{"Subnet": "250.1.0.0/24"}]}})
    wait_for("a warning", lambda: "250.1.0.0/24 on this host is inside" in warnings(swarm, "w1"))
    for name in ("plain", "class-e"):
        swarm.ask("w1", "DELETE", f"/networks/{name}")
    assert "routing mesh" not in warnings(swarm, "w1")


@pytest.mark.slow
def test_a_flow_follows_its_port(swarm):
    # timing: one attempt of a poll
    with dial(*outside(swarm, "m1"), UDP, seconds=0.3) as flow:
        def task():
            with contextlib.suppress(ConnectionRefusedError, TimeoutError):
                return talk(flow).task
            return None

        assert not task()
        for node in ("w1", "w2"):
            (now,) = web(swarm, 1, on=[f"=={node}"])
            wait_for("the flow has the task", lambda t=now: task() == t["ID"], 30)
            swarm.ask("m1", "DELETE", "/services/web")
            wait_for("the flow has none", lambda: not task())


@pytest.mark.slow
def test_old_tasks_keep_their_target_until_they_are_replaced(swarm):
    """The update stays half done, with an old and a new task on one node."""
    old = ids(web(swarm, on=["==w1"]))
    ways = [(*outside(swarm, n), kind) for n in ("m1", "w1") for kind in (TCP, UDP)]
    ways.append((host(swarm, "w1"), "127.0.0.1", PORT, TCP))
    over = threading.Event()

    def wait_ports(*ports):
        for way in ways:
            # timing: one attempt of a poll
            wait_for(f"{way} leads to {ports}", lambda w=way: {ask(*w, seconds=1).port for _ in range(16)} == {*ports})

    def load():
        # timing: the pace of the loop
        while not over.wait(0.005):
            for answer in (ask(*way) for way in ways if way[3] == TCP):
                assert answer.port == (81 if answer.task in old else 80)

    change(swarm, "/services/web", EndpointSpec={"Ports": published(PORT, 81)}, Labels={"shoal.balance.drain": "500ms"})
    wait_ports(81)
    template = swarm.get("m1", "/services/web")["Spec"]["TaskTemplate"]
    template["ContainerSpec"]["Healthcheck"] = {
        "Test": ["CMD-SHELL", "netstat -ltn | grep -q :80"], "Interval": 200_000_000, "Retries": 100}
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        loaded = pool.submit(load)
        try:
            change(swarm, "/services/web", EndpointSpec={"Ports": published(PORT)}, TaskTemplate=template,
                   UpdateConfig={"Parallelism": 1, "Delay": 3600 * 10**9})
            wait_ports(80, 81)
            assert "listens on port 81" in swarm.tool("in", "m1", str(BIN / "shoal"), "network", "trace", f"web:{PORT}").stdout
            swarm.tool("kill", "m1", "w1")
            swarm.tool("start", "w1", "m1")
            swarm.leader()
            change(swarm, "/services/web", Mode={"Replicated": {"Replicas": 3}})
            wait_reached(swarm.wait_running("m1", "web", 3), *ways[0][:3])
        finally:
            over.set()
            loaded.result()


@pytest.mark.slow
def test_flushed_rules_come_back(swarm, tmp_path):
    tasks = web(swarm)
    saved = tmp_path / "nftables.conf"
    saved.write_text(run(host(swarm, "w1"), "nft", "list", "ruleset"))
    run(host(swarm, "hub"), "nft", "--check", "-f", saved)  # as at a boot, without our interfaces
    for node in swarm.nodes:
        run(host(swarm, node), "nft", "flush", "ruleset")
    for node in swarm.nodes:
        wait_reached(tasks, *outside(swarm, node))


@pytest.mark.slow
def test_nothing_is_left_after_the_last_port(swarm):
    def state():
        return run(host(swarm, "m1"), "sh", "-c", "ip rule; ip -br link | grep -c mesh; nft list tables")

    web(swarm)
    assert "fwmark" in state()
    swarm.ask("m1", "DELETE", "/services/web")
    wait_for("no mesh", lambda: "\n0\n" in state(), show=state)
    assert "fwmark" not in state() and "table ip shoal" not in state() and state().count("lookup local") == 1


@pytest.mark.parametrize("how", ["kill", "stop"])
@pytest.mark.slow
def test_traffic_needs_no_daemon(swarm, how):
    """They end before they have stored their tables, or after; the workers come back before the manager."""
    tasks = web(swarm)
    ways = all_ways(swarm, tasks)
    over = threading.Event()

    def load(way):
        with dial(*way) as kept:
            first = talk(kept).task
            # timing: the pace of the loop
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


@pytest.mark.slow
def test_ranges_of_more_ports_than_sockets(swarm):
    """Beyond LIMIT_MESH_SOCKETS ports answer all the same. nftables works beyond select()'s 1024 descriptors."""
    for first in range(10000, 14000, 1000):
        answering(swarm, f"range{first}", 0, ports=[published(p)[0] for p in range(first, first + 1000)])
    tasks = web(swarm, ports=[published(p)[0] for p in range(14000, 14900)])
    wait_reached(tasks, *outside(swarm, "m1", 14899))
    assert 1024 < len(os.listdir(f"/proc/{swarm.daemon('m1')}/fd")) < 4500


@pytest.mark.slow
def test_a_drained_node_with_a_new_address_answers(swarm):
    tasks = web(swarm, 1, on=["==w1"])
    node, network = f"/nodes/{swarm.node_id('w2')}", host(swarm, "w2")
    change(swarm, node, Availability="drain")
    for old, new in [("10.200.1.2", "10.200.1.77"), ("10.200.1.77", "10.200.1.2")]:
        run(network, "sh", "-c", f"ip address del {old}/16 dev eth0; ip address add {new}/16 dev eth0;"
                                 f"ip route add default via {HUB}")
        # A node waits 30 seconds for an address that the user has named to return.
        wait_reached(tasks, host(swarm, "hub"), new, PORT, seconds=90)
    change(swarm, node, Availability="active")
    wait_for("no node is cut off", lambda: not any(n["Description"].get("CutOff") for n in swarm.get("m1", "/nodes")), 60)


@pytest.mark.slow
def test_a_node_without_managers_still_leads_to_what_lives(swarm):
    tasks = web(swarm)
    lost = next(t for t in tasks if swarm.node_name(t["NodeID"]) == "w2")
    run(host(swarm, "w2"), "ip", "route", "add", "blackhole", node_address("m1"))
    try:
        living = wait_for("its task is replaced",
                          lambda: len(now := swarm.tasks("m1", "web")) == 2 and lost["ID"] not in ids(now) and now)
        wait_reached(living, *outside(swarm, "w1"))
        wait_reached([lost, *living], *outside(swarm, "w2"))
    finally:
        run(host(swarm, "w2"), "ip", "route", "del", "blackhole", node_address("m1"))
    wait_reached(living, *outside(swarm, "w2"))


@pytest.mark.slow
def test_idle_connections_live_on(swarm):
    """SHOAL_IDLE_S=3700 waits that long; without it, the kernel's word that it would is taken."""
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    tasks = web(swarm, 4)
    with contextlib.ExitStack() as ends:
        idle = [ends.enter_context(dial(*way)) for way in all_ways(swarm, tasks) * 750]
        before = [talk(c) for c in idle]
        swarm.scale("m1", "web", 5)
        wait_reached(swarm.wait_running("m1", "web", 5), *outside(swarm, "m1"))
        let_pass(int(os.environ.get("SHOAL_IDLE_S", "0")), "the connections are idle")
        flows = [line.split() for line in run(host(swarm, "m1"), "cat", "/proc/net/nf_conntrack").splitlines()]
        assert sum(f"dport={PORT}" in flow and int(flow[4]) > 86400 for flow in flows) >= 700
        assert [talk(c) for c in idle] == before


@pytest.mark.skipif("SHOAL_FLOOD" not in os.environ, reason="slows all namespaces of the machine: set SHOAL_FLOOD=1")
@pytest.mark.slow
def test_a_flood_fills_the_table_of_connections(swarm):
    tasks = web(swarm)
    way = outside(swarm, "m1")
    run(host(swarm, "m1"), "sysctl", "net.netfilter.nf_conntrack_udp_timeout=120")
    most = int(run(host(swarm, "m1"), "sysctl", "-n", "net.netfilter.nf_conntrack_max"))
    with dial(*way) as kept:
        before = talk(kept)
        for _ in range(most // 50000 + 2):
            with socket_in(way[0], UDP) as flood:
                for port in range(10000, 60000):
                    flood.sendto(b"", (way[1], port))
        assert int(run(host(swarm, "m1"), "sysctl", "-n", "net.netfilter.nf_conntrack_count")) > most * 0.99
        assert "nf_conntrack_max" in warnings(swarm, "m1")
        assert talk(kept) == before and set(spread(20, *way)) == ids(tasks)


@pytest.mark.slow
def test_a_task_without_a_health_check_gets_connections_once_it_listens(swarm):
    def let_listen(task):
        Path(f"/proc/{task['Status']['ContainerStatus']['PID']}/root/go").touch()

    def waiting():
        return [t for t in swarm.tasks("m1", "web", False) if t.get("NoTraffic") == "waiting until it listens"]

    first = answering(swarm, "web", 1, ["net"], published(PORT), on=["!=m1"], StopSignal="SIGKILL",
                      Command=["sh", "-c", "until [ -e /go ]; do sleep 0.1; done; exec /answer"])
    let_listen(first[0])
    for node in swarm.nodes:
        wait_reached(first, *outside(swarm, node))
    ways = all_ways(swarm, first)
    change(swarm, "/services/web", Mode={"Replicated": {"Replicas": 3}})
    wait_for("two tasks wait", lambda: len(waiting()) == 2)
    late, never = waiting()
    for way in ways:
        assert set(spread(6, *way)) == ids(first)
    let_listen(late)
    wait_reached([*first, late], *ways[0])
    swarm.wait_running("m1", "web", 3)  # after LIMIT_MESH_LISTEN_MS
    logs = "".join(map(swarm.log, swarm.nodes))
    assert [t for t in (*first, late, never) if f"task {t['ID']} is not listening on any" in logs] == [never]


def assert_tunnels_closed(swarm, task, node, source=""):
    network = host(swarm, node)
    run(network, "nft", "table ip seen { chain c { type filter hook input priority 9; udp sport 777 counter; }; }")
    with dial(inside(task), node_address(node), 4789, UDP, source=(source, 777)) as sender:
        for vni, size in [(4095, 100), (4097, 110), (1 << 16, 120), (1, 200)]:
            sender.send((b"\x08\0\0\0" + vni.to_bytes(3, "big")).ljust(size, b"\0"))
    wait_for("only the last", lambda: "packets 1 bytes 228" in run(network, "nft", "list table ip seen"), 30)
    run(network, "nft", "delete table ip seen")


@pytest.mark.slow
def test_containers_cannot_send_into_a_tunnel(swarm):
    (task,) = answering(swarm, "plain", 1, on=["==w1"])
    for node in ("w1", "m1"):
        assert_tunnels_closed(swarm, task, node)


@pytest.fixture(name="borrowing")
def fixture_borrowing(make_cluster):
    """A node with the network `lan` on its operator's bridge, and a task in it."""
    swarm = make_cluster(1, 0)
    run(host(swarm, "m1"), "sh", "-ec", """ip link add mine address 02:00:00:00:00:01 type bridge
        ip address add 10.6.0.1/24 dev mine
        sysctl -e net.bridge.bridge-nf-call-iptables=0 net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.mine.rp_filter=0""")
    swarm.ask("m1", "POST", "/networks/create", {
        "Name": "here", "ConfigOnly": True, "Options": {"com.docker.network.bridge.name": "mine"},
        "IPAM": {"Config": [{"Subnet": "10.6.0.0/24"}]}})
    swarm.ask("m1", "POST", "/networks/create",
              {"Name": "lan", "Driver": "bridge", "Scope": "swarm", "ConfigFrom": {"Network": "here"}})
    return swarm, answering(swarm, "guest", 1, ["lan"])[0]


@pytest.mark.slow
def test_tunnels_are_closed_to_containers_on_the_operators_bridge(borrowing):
    swarm, guest = borrowing
    assert_tunnels_closed(swarm, guest, "m1")
    run(inside(guest), "ip", "address", "add", "169.254.7.1/16", "dev", "eth0")
    assert_tunnels_closed(swarm, guest, "m1", "169.254.7.1")


@pytest.mark.slow
def test_a_port_answers_its_tasks_neighbours_on_the_operators_bridge(borrowing):
    swarm, guest = borrowing
    wait_reached(answering(swarm, "web", 1, ["lan"], published(PORT)), inside(guest), node_address("m1"), PORT)


@pytest.mark.slow
def test_a_node_that_withdrew_serves_its_tasks_again_without_a_manager(make_cluster, monkeypatch):
    monkeypatch.setenv("SHOAL_TEST_TIMERS", "boot-wait=1s")
    swarm = make_cluster(1, 1)
    tasks = web(swarm, 1, networks=())
    os.kill(swarm.daemon("w1"), signal.SIGPWR)
    swarm.wait_ended("w1")
    assert is_refused(*outside(swarm, "m1"))
    swarm.tool("stop", "m1")
    for mark in (swarm.dir / "w1/run").glob("behind-*"):  # they do not outlast a boot
        mark.unlink()
    swarm.tool("start", "w1")
    wait_reached(tasks, *outside(swarm, "w1"))


@pytest.mark.slow
def test_a_node_without_bridges_is_no_router_after_a_restart(make_cluster):
    swarm = make_cluster(1, 0, "--bridge=none")
    network = host(swarm, "m1")
    run(network, "sysctl", "net.ipv4.ip_forward=0")
    for port in (8081, 8082):
        answering(swarm, f"web{port}", 0, ports=published(port))
        wait_for("the port's rules", lambda p=port: f"tcp . {p}" in run(network, "nft", "list ruleset"))
        assert "chain guard" in run(network, "nft", "list ruleset")
        swarm.tool("stop", "m1")
        swarm.tool("start", "m1")
        swarm.leader()


@pytest.mark.slow
def test_the_ipv6_loopback_follows_the_service(swarm):
    here = host(swarm, "m1"), "::1"
    tasks = web(swarm)
    wait_reached(tasks, *here, PORT)
    assert "FAILED" not in swarm.inside("m1", str(BIN / "shoal"), "network", "trace", f"[::1]:{PORT}/tcp")
    with dial(*here, PORT) as kept:
        talk(kept)
        beyond = PORT + LIMIT_LOOPBACK_RELAYS // 2
        change(swarm, "/services/web", EndpointSpec={"Ports": sum(map(published, range(PORT, beyond + 1)), [])})
        wait_reached(tasks, *here, beyond - 1)
        wait_reached(tasks, here[0], "127.0.0.1", beyond)
        assert is_refused(*here, beyond)
        talk(kept)
    change(swarm, "/services/web", EndpointSpec={"Ports": published(PORT)})
    wait_for("the removed port to close", lambda: is_refused(*here, PORT + 1))
    for on, is_open in ("127.0.0.1", False), ("127.0.0.1,::1", True), (f"{node_address('m1')},::1", False), ("", True):
        change(swarm, "/services/web", Labels={"shoal.publish.on": on} if on else {})
        wait_for(f"::1 to follow {on}", lambda: is_refused(*here, PORT) != is_open)
    swarm.kill_now("m1")
    swarm.wait_ended("m1")
    swarm.tool("start", "m1")
    wait_reached(tasks, *here, PORT)
    wait_for("the removal", lambda: not swarm.ask("m1", "DELETE", "/services/web"), passing=Refused)
    wait_for("the port to be free", lambda: f":{PORT} " not in run(host(swarm, "m1"), "ss", "-Hlntu"))


@pytest.mark.slow
def test_the_mesh_names_the_holder_of_the_ipv6_loopback_and_takes_it_when_it_is_free(swarm):
    def shoal(*words):
        done = swarm.tool("in", "m1", str(BIN / "shoal"), *words, check=False)
        return done.stdout + done.stderr

    def conflicts():
        return " ".join(text for text in swarm.get("m1", "/info")["Warnings"] or () if "::1" in text)

    here = host(swarm, "m1"), "::1", PORT
    with socket_in(here[0], TCP, socket.AF_INET6) as six:
        six.bind(here[1:])
        six.listen()
        tasks = web(swarm)
        wait_for("the process is named", lambda: f"(pid {os.getpid()})" in conflicts(), show=conflicts)
        answering(swarm, "other", 0, ports=published(9100))
        wait_for("the other port's relay", lambda: "[::1]:9100 " in run(here[0], "ss", "-Hlnt"))
        assert "service web" in conflicts()
        assert f"(pid {os.getpid()})" in shoal("network", "trace", f"[::1]:{PORT}/tcp")
    wait_for("the warning ends", lambda: not conflicts())
    assert f"[::1]:{PORT} " in run(here[0], "ss", "-Hlnt")
    shoal("run", "-d", "--name=holder", "-p", f"[::1]:{PORT}:80", IMAGE, "sleep", "600")
    wait_for("the container is named", lambda: "container holder" in conflicts(), show=conflicts)
    shoal("rm", "-f", "holder")
    wait_reached(tasks, *here)
    assert not conflicts()
    assert f"only the first {LIMIT_LOOPBACK_RELAYS} of the 33 ports" in shoal(
        "service", "update", "-d", "--publish-add=9000-9030:9000-9030", "other")
    assert "IPv6 rules match no client" in shoal("service", "update", "-d", "--allow-from=[::/0]:80", "web")


@pytest.mark.slow
def test_the_ipv6_loopback_takes_no_port_from_others(swarm):
    here = host(swarm, "m1"), "::1"
    with socket_in(here[0], TCP, socket.AF_INET6) as six, socket_in(here[0]) as four:
        six.bind(("::1", PORT + 1))
        four.bind(("127.0.0.1", PORT + 2))
        four.listen()
        tasks = web(swarm, ports=published(PORT + 1) + published(PORT + 2))
        wait_reached(tasks, *here, PORT)
        wait_reached(tasks, *outside(swarm, "m1", PORT + 1))
        assert is_refused(*here, PORT + 1) and is_refused(*here, PORT + 2)
    container = swarm.inside("m1", str(BIN / "shoal"), "run", "-d", "-p", f"[::]:{PORT}:80", IMAGE, "sleep", "600")
    swarm.ask("m1", "DELETE", f"/containers/{container.split()[-1]}?force=1")
    swarm.ask("m1", "POST", "/networks/create", {"Name": "both", "Driver": "overlay", "EnableIPv6": True})
    swarm.inside("m1", str(BIN / "shoal"), "service", "update", "--update-monitor=1ms", "--network-add=both", "web")
    # timing: one attempt of a poll
    wait_for("the kernel to forward ::1", lambda: ":" in ask(*here, PORT, UDP, seconds=1).client)
