"""`shoal network trace`: each fault is made for real, and the trace has to name it."""

import concurrent.futures
import contextlib
import json
import os
import subprocess
from pathlib import Path

import pytest
from swarmlib import BIN
from trafficlib import UDP, answering, change, host, inside, node_address, published, run, socket_in, task_address, vip
from waiting import wait_for

LIMIT_TRACES, LIMIT_TRACE_WAYS, LIMIT_TRACE_TASKS = 4, 8, 16
W1, W2 = node_address("w1"), node_address("w2")


@pytest.fixture(scope="module", name="swarm")
def fixture_swarm(make_shared_cluster):
    """A client on w1, the service web on w2, and nothing on m1."""
    cluster = make_shared_cluster(1, 2)
    cluster.ask("m1", "POST", "/networks/create", {"Name": "net", "Driver": "overlay", "EnableIPv6": True})
    answering(cluster, "client", 1, ["net"], on=["==w1"])
    answering(cluster, "web", 2, ["net"], published(8080)[:1], on=["==w2"])
    return cluster


@pytest.fixture(autouse=True)
def sound(swarm):
    remote = {"m1": ["as seen from w2 ok tables"], "w1": [f"as seen from {W2} ok tables"], "w2": []}
    for node in swarm.nodes:
        reached(swarm, node, "web", *remote[node])
    yield
    for service in swarm.get("m1", "/services"):
        if service["Spec"]["Name"] not in ("client", "web"):
            swarm.ask("m1", "DELETE", f"/services/{service['ID']}")


def shoal(swarm, node, *args):
    return subprocess.run([BIN / "shoal", "-H", f"unix://{swarm.socket(node)}", *args], capture_output=True, text=True,
                          timeout=60, check=False)


def says(swarm, node, target, *words, status=1):
    """Waits until a trace ends so and has all these words, and returns it with single spaces."""
    seen = []

    def look():
        done = shoal(swarm, node, "network", "trace", target)
        seen.append(done.stdout + done.stderr)
        text = " ".join(seen[-1].split())
        return done.returncode == status and all(w in text for w in words) and text

    return wait_for(f"a trace of {target} on {node} says {words}", look, show=lambda: seen[-1])


def reached(swarm, node, target, *words):
    return says(swarm, node, target, "is reachable", *words, status=0)


def overlay(swarm, node, network=None):
    network = network or swarm.get("m1", "/networks/net")["Id"]
    mounts = Path(f"/proc/{swarm.daemon(node)}/mounts").read_text(encoding="utf-8").split()
    return f"/proc/{swarm.daemon(node)}/root" + next(m for m in mounts if network[:12] in m)


@contextlib.contextmanager
def fault(network, make, mend):
    run(network, *make.split())
    try:
        yield
    finally:
        run(network, *mend.split())


def firewall(swarm, node, hook, rule):
    return fault(host(swarm, node), f"nft table inet wall {{ chain c {{ type filter hook {hook} priority 0; {rule}; }}; }}",
                 "nft delete table inet wall")


def test_every_hop_of_what_works(swarm):
    report = json.loads(shoal(swarm, "w1", "network", "trace", "--format", "json", "web").stdout)
    assert report["Verdict"] == "reachable"
    assert [[h["Kind"] for h in way["Hops"] if h["State"] == "ok"] for way in report["Ways"]] == [
        ["name", "tasks", "tables", "firewall", "tunnel", "mtu", "program", "program", "vip"],
        ["tables", "firewall", "program", "program"],
        ["tasks", "port", "tables", "firewall", "tunnel", "mtu", "program", "connection"],
        ["tables", "firewall", "program", "program"]]
    assert [way.get("NodeID") for way in report["Ways"]] == [None, swarm.tasks("m1", "web")[0]["NodeID"]] * 2
    assert [[h["Kind"] for h in way["Hops"] if h.get("Unchecked")] for way in report["Ways"]] == [["probe"], []] * 2
    reached(swarm, "m1", "web:8080", "packets of 1450 bytes reach w2", "not checked: the path of clients on other hosts")
    reached(swarm, "w1", "client", "only pings were sent")
    reached(swarm, "w2", "web:81/udp", "listens on port 81")


@pytest.mark.slow
def test_addresses(swarm):
    task = swarm.tasks("m1", "web")[0]
    six = task["NetworksAttachments"][0]["Addresses"][1].split("/")[0]
    reached(swarm, "w1", f"{vip(swarm, 'web')}:81", "ok vip port 81")
    for target in (f"{task_address(task)}:80", f"[{six}]:80", six):
        reached(swarm, "w1", target, task["ID"], "ok mtu")
    for address in ("127.0.0.1", W1, W2):
        reached(swarm, "w1", f"{address}:8080", f"port 8080 of {address} answers")
    with fault(host(swarm, "w1"), "ip address add fd00:9::1/64 dev eth0 nodad", "ip address del fd00:9::1/64 dev eth0"):
        reached(swarm, "w1", "[fd00:9::1]:8080", "ok tables", "ok connection")
    reached(swarm, "w1", "[::1]:8080", "port 8080 of ::1 answers")


@pytest.mark.slow
def test_what_a_node_cannot_know(swarm):
    says(swarm, "m1", "client", "or on w1, which has a task", status=2)
    says(swarm, "m1", vip(swarm, "client"), "Service client", status=2)
    says(swarm, "w1", "10.200.255.254:8080", "no probe is sent to it", status=2)
    answering(swarm, "private", 0)
    for target in ("private", "nothing", f"{node_address('m1')}:2377"):
        says(swarm, "w1", target, "knows no service, container address or published port")
    for target in ("", ":80", "web:", "web:0", "web:65536", "web:-1", "web:80/x", "[web]:80", "[::1", "[::1]80", "x" * 256):
        says(swarm, "w1", target, "cannot trace")


@pytest.mark.slow
def test_a_blocked_tunnel_and_the_bound_of_traces(swarm):
    with firewall(swarm, "w2", "input", "udp dport 4789 drop"):
        text = says(swarm, "w1", "web", "its host answers a ping", "is not reachable")
        assert text.count("FAILED tunnel") == 2 and "FAILED program" not in text
        assert text.count("FAILED firewall another program's") == 2 and "inet wall" not in text
        says(swarm, "w2", "client", "FAILED firewall", "nft insert rule inet wall c udp dport 4789 accept")
        with concurrent.futures.ThreadPoolExecutor(LIMIT_TRACES + 1) as pool:
            def one_is_refused():
                errors = pool.map(lambda _: shoal(swarm, "w1", "network", "trace", "web").stderr, range(LIMIT_TRACES + 1))
                return sum("traces are already running" in e for e in errors) == 1

            wait_for("one trace too many is refused", one_is_refused)


@pytest.mark.slow
def test_a_narrow_path(swarm):
    with firewall(swarm, "w2", "input", "udp dport 4789 meta length > 1400 drop"):
        text = says(swarm, "w1", "web", "com.docker.network.driver.mtu=1350", "1350 bytes get through", "only partly")
        assert text.count("FAILED") == text.count("FAILED mtu") == 2


@pytest.mark.slow
def test_hosts_that_do_not_forward(swarm):
    with firewall(swarm, "m1", "forward", "policy drop"):
        says(swarm, "m1", "web", "FAILED firewall", "table inet wall")
    with firewall(swarm, "m1", "forward", "policy drop; ct status dnat accept"):
        reached(swarm, "m1", "web")
    with firewall(swarm, "w2", "forward", "policy drop"):
        says(swarm, "m1", "web", "as seen from w2", "FAILED firewall", "table inet wall")


@pytest.mark.slow
def test_a_kernel_that_has_lost_entries(swarm):
    """Each loss is found before the earlier ones. Then the advice has to help."""
    router, address = overlay(swarm, "w1"), task_address(swarm.tasks("m1", "web")[0])
    table = run(router, "nft", "list", "tables", "ip").split()[-1]
    mac = "02:42:" + ":".join(f"{int(b):02x}" for b in address.split("."))
    for command, words in ((f"nft flush map ip {table} shares", "map shares has no entry for"),
                           (f"nft flush map ip {table} vips", "map vips has no entry for the service"),
                           (f"bridge fdb del {mac} dev vxlan0 self", f"forwarding entry of {mac} is missing"),
                           (f"ip neigh del {address} dev vxlan0", f"neighbour entry of {address} is missing")):
        run(router, *command.split())
        says(swarm, "w1", "web:81", "FAILED tables", words, "restart shoald")
    swarm.tool("stop", "w1")
    swarm.tool("start", "w1")
    reached(swarm, "w1", "web:81")


@pytest.mark.slow
def test_a_kernel_on_the_other_side_that_has_lost_entries(swarm):
    mesh = overlay(swarm, "w2", "netns/mesh")
    table = run(mesh, "nft", "list", "tables", "bridge").split()[-1]
    run(mesh, "nft", f"flush map bridge {table} nodes_ip")
    says(swarm, "m1", "web", "as seen from w2 FAILED tables", "has no entry for the return path")
    run(overlay(swarm, "w2"), "ip", "neigh", "del", task_address(swarm.tasks("m1", "client")[0]), "dev", "vxlan0")
    says(swarm, "w1", "web:81", f"as seen from {W2} FAILED tables", "for the details")
    swarm.tool("stop", "w2")
    swarm.tool("start", "w2")
    reached(swarm, "w1", "web", f"as seen from {W2} ok tables")


@pytest.mark.slow
def test_programs_that_listen_elsewhere(swarm):
    says(swarm, "w1", "web:82", "ok tunnel", "Connection refused", "not listen on port 82, but on 8", "is not reachable")
    says(swarm, "w2", "web:82/udp", "does not listen on port 82, but on 8")
    task, = answering(swarm, "mute", 1, ports=published(8081)[:1], on=["==w2"], Command=["sleep", "1000"], StopSignal="KILL")
    says(swarm, "w2", "mute", "nothing listens on port 80 in mute.1")
    with socket_in(inside(task)) as listener:
        listener.bind(("127.0.0.1", 80))
        listener.listen()
        says(swarm, "w2", "mute", "listens on port 80 of 127.0.0.1 only", "make it listen on 0.0.0.0")
        says(swarm, "w1", "mute", f"task {task['ID']} listens on port 80 of 127.0.0.1 only")
    with socket_in(inside(task)) as unpublished:
        unpublished.bind(("0.0.0.0", 7777))
        unpublished.listen()
        says(swarm, "m1", "mute", "but on 7777")
        assert "7777" not in says(swarm, "w1", "mute", "nothing listens on port 80 in task")
        run(inside(task), "nft", "table ip own { chain c { type nat hook prerouting priority 0; tcp dport 80 dnat to :7777; }; }")
        reached(swarm, "m1", "mute", "note program")


@pytest.mark.slow
def test_a_relay_is_not_the_program(swarm):
    task, = answering(swarm, "relayed", 1, ports=published(8085)[:1], on=["==w2"], Command=["sleep", "1000"],
                      StopSignal="KILL", Labels={"shoal.publish.proxy": "true"})
    says(swarm, "w2", "relayed", "nothing listens on port 80 in relayed.1", "is not reachable")
    says(swarm, "m1", "relayed", "ok tunnel", "Connection reset", "nothing listens on port 80 in relayed.1", "is not reachable")
    with socket_in(inside(task)) as listener:
        listener.bind(("0.0.0.0", 80))
        listener.listen()
        reached(swarm, "m1", "relayed")


@pytest.mark.slow
def test_ports_that_are_not_the_services(swarm):
    with socket_in(host(swarm, "m1")) as other:
        other.bind(("0.0.0.0", 8082))
        other.listen()
        answering(swarm, "late", 1, ports=published(8082) + published(8083), on=["==w2"])
        says(swarm, "m1", "late:8082", "FAILED port", f"(pid {os.getpid()})", "is not reachable")
        reached(swarm, "m1", "late:8083")
    change(swarm, "/services/late", Labels={"shoal.publish.on": f"{W1}/32"})
    says(swarm, "m1", "late:8083", "not published on any address of this node", "shoal.publish.on")
    says(swarm, "w1", "127.0.0.1:8083", "not published on 127.0.0.1")
    reached(swarm, "w1", "late:8083", "ok tables")


@pytest.mark.slow
def test_host_mode_and_bridges(swarm):
    task, = answering(swarm, "own", 1, ports=[published(8084)[0] | {"PublishMode": "host"}], on=["==w1"])
    container = swarm.get("w1", f"/containers/{task['Status']['ContainerStatus']['ContainerID']}/json")
    for target in ("own", f"{W1}:8084", container["NetworkSettings"]["Networks"]["bridge"]["IPAddress"] + ":80"):
        reached(swarm, "w1", target, f"{task['ID']} answers on port 80")


@pytest.mark.slow
def test_tasks_without_traffic_and_the_bounds_of_a_report(swarm):
    answering(swarm, "sick", 0, ["net"], on=["==w1"], Healthcheck={"Test": ["CMD", "false"], "StartPeriod": 600 * 10**9})
    change(swarm, "/services/sick", Mode={"Replicated": {"Replicas": 1}})
    says(swarm, "w1", "sick:80", "FAILED tasks 0 of 1", "it has not passed its health check")
    says(swarm, "m1", "sick", "waiting for its health check")
    answering(swarm, "many", 0, ports=[published(9000 + i)[0] for i in range(LIMIT_TRACE_WAYS + 1)], on=["==none"])
    change(swarm, "/services/many", Mode={"Replicated": {"Replicas": LIMIT_TRACE_TASKS + 1}})
    text = says(swarm, "m1", "many", "no suitable node", f"0 of {LIMIT_TRACE_TASKS + 1}", "1 more were not tried")
    assert text.count("receives no traffic") == LIMIT_TRACE_TASKS


@pytest.mark.slow
def test_a_manager_that_stops_during_a_trace_and_a_worker_without_it(swarm):
    try:
        with firewall(swarm, "w2", "input", "udp dport 4789 counter drop"), concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(shoal, swarm, "m1", "network", "trace", "web")
            wait_for("probes", lambda: "packets 0 " not in run(host(swarm, "w2"), "nft", "list table inet wall"))
            swarm.tool("stop", "m1")
        assert all(line.startswith("time=") for line in (swarm.dir / "m1" / "shoald.log").read_text().splitlines())
        reached(swarm, "w1", "web", "its tables may be out of date", "its side, because this node has no session")
    finally:
        swarm.tool("start", "m1")
        wait_for("the manager answers", lambda: swarm.get("m1", "/services"))


@pytest.mark.exclusive
@pytest.mark.destructive
def test_a_full_table_of_connections(swarm):
    """The bound is the whole machine's and stays as it is, but each namespace has its own count."""
    most = int(Path("/proc/sys/net/netfilter/nf_conntrack_max").read_text(encoding="ascii"))
    if not 0 < most <= 1 << 18:
        pytest.skip("this machine's table is too large to fill")
    router = overlay(swarm, "w1")
    run(router, "sysctl", "net.netfilter.nf_conntrack_udp_timeout=300")
    with socket_in(router, UDP) as sender:
        sender.bind(("0.0.0.0", 9))
        for i in range(most * 99 // 100):
            sender.sendto(b"", (f"127.{1 + (i >> 16)}.{i >> 8 & 255}.{i & 255}", 9))
    says(swarm, "w1", "web:81", "FAILED conntrack the network's router", "nf_conntrack_max")
