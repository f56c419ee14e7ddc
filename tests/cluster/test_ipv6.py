"""
IPv6 in a swarm: overlays with both families and with IPv6 alone, on hosts that have no IPv4 and whose swarm was formed
with the clients' defaults; pools; and what is said of addresses that cannot work.
"""

import ipaddress
import re
import socket

import pytest
from swarmlib import BIN, IMAGE, Refused
from trafficlib import (HUB, TCP, UDP, answering, ask, dial, host, inside, is_refused, node_address, published, run,
                        socket_in, wait_reached)
from waiting import wait_for

HOSTS = {"m1": "fd00:200::1:0:1", "m2": "fd00:200::1:0:2", "w1": "fd00:200::1:1:1"}
SHOAL = str(BIN / "shoal")
MTU = "com.docker.network.driver.mtu"
HUB6 = "fd00:200::ffff"


def join(cluster, node, role, *flags):
    """With the command that the manager prints."""
    told = re.search(r"swarm join .*", cluster.inside("m1", SHOAL, "swarm", "join-token", role))[0]
    cluster.inside(node, "docker", *told.split(), *flags)
    wait_for(f"{node} is ready", lambda: cluster.node_state("m1", node) == "ready")


@pytest.fixture(scope="module", name="swarm")
def fixture_swarm(make_shared_cluster):
    cluster = make_shared_cluster(2, 1, formed=False, family="ipv6")
    cluster.inside("m1", "docker", "swarm", "init")
    join(cluster, "m2", "manager")
    join(cluster, "w1", "worker")
    return cluster


def network(swarm, name, *subnets, **spec):
    config = [s if isinstance(s, dict) else {"Subnet": s} for s in subnets]
    body = {"Name": name, "Driver": "overlay", "IPAM": {"Config": config}, **spec}
    return swarm.ask("m1", "POST", "/networks/create", body)


def subnets_of(swarm, name):
    config = wait_for("subnets", lambda: swarm.get("m1", f"/networks/{name}")["IPAM"]["Config"])
    return [ipaddress.ip_network(c["Subnet"]) for c in config]


def addresses(task):
    return [ipaddress.ip_interface(a).ip for a in task["NetworksAttachments"][0]["Addresses"]]


def asked(swarm, task, kind, name):
    said = swarm.exec_in(task, "nslookup", f"-type={kind}", name).stdout.partition("Name:")[2]
    return {ipaddress.ip_address(a) for a in re.findall(r"Address: (\S+)", said)}


def wait_warning(swarm, node, text):
    def warnings():
        return swarm.get(node, "/info")["Warnings"] or []

    wait_for(text, lambda: any(text in w for w in warnings()), show=warnings)


def assert_carries(tasks, client, *where):
    """To all of them, by both protocols and in more than one packet, and they see the client's address."""
    wait_reached(tasks, *where)
    for kind, size in [(TCP, 50000), (UDP, 1)] * len(tasks):
        answer = ask(*where, kind, size=size)
        assert (answer.client, answer.size) == (str(client), size)


def wait_error(swarm, service, text):
    def errors():
        return [t["Status"].get("Err", "") for t in swarm.tasks("m1", service, running=False)]

    wait_for(text, lambda: any(text in e for e in errors()), show=errors)


def test_hosts_without_ipv4_form_a_swarm(swarm):
    nodes = {n["Description"]["Hostname"]: n for n in swarm.get("m1", "/nodes")}
    assert {name: n["Status"]["Addr"] for name, n in nodes.items()} == HOSTS
    assert nodes["m2"]["ManagerStatus"]["Addr"] == f"[{HOSTS['m2']}]:2377"
    wait_for("m2 writes", lambda: swarm.ask("m2", "POST", "/configs/create", {"Name": "c", "Data": "eA=="}))


@pytest.mark.parametrize("name, versions", [("dual", [4, 6]), ("six", [6])])
def test_tasks_find_and_reach_each_other(swarm, name, versions):
    network(swarm, name, EnableIPv6=True, EnableIPv4=4 in versions)
    subnets = subnets_of(swarm, name)
    assert [s.version for s in subnets] == versions
    assert subnets[-1].prefixlen == 64 and subnets[-1].subnet_of(ipaddress.ip_network("fd00::/8"))
    near, far = answering(swarm, name, 2, [name])
    assert near["NodeID"] != far["NodeID"]
    vips = [ipaddress.ip_interface(v["Addr"]) for v in swarm.get("m1", f"/services/{name}")["Endpoint"]["VirtualIPs"]]
    assert [v.network for v in vips] == subnets
    assert [ip.version for ip in addresses(far)] == versions
    for own, ip, vip in zip(addresses(near), addresses(far), vips):
        kind = "A" if ip.version == 4 else "AAAA"
        wait_for(kind, lambda k=kind, want={own, ip}: asked(swarm, near, k, f"tasks.{name}") == want)
        assert f"{far['ID']}.{name}" in swarm.exec_in(near, "nslookup", str(ip)).stdout
        assert_carries([far], own, inside(near), str(ip), 80)
        wait_reached([near, far], inside(near), str(vip.ip), 80)
        assert asked(swarm, near, kind, name) == {vip.ip}
    assert bool(asked(swarm, near, "A", name)) == (4 in versions)


@pytest.mark.slow
def test_a_container_without_ipv6_is_not_announced_with_it(swarm):
    network(swarm, "mixed", EnableIPv6=True, Attachable=True)
    off = "net.ipv6.conf.all.disable_ipv6"
    (client,) = answering(swarm, "mixed", 1, ["mixed"])
    swarm.service("m1", "task-off", 1, networks=["mixed"],
                  ContainerSpec={"Image": IMAGE, "StopGracePeriod": 1, "Sysctls": {off: "1"}})
    swarm.inside("w1", "docker", "run", "-d", "--name", "alone-off", "--net", "mixed", "--sysctl", f"{off}=1", IMAGE)
    for name in "task-off", "tasks.task-off", "alone-off":
        wait_for(name, lambda n=name: asked(swarm, client, "A", n))
        assert not asked(swarm, client, "AAAA", name)


def test_a_virtual_address_keeps_the_client(swarm):
    network(swarm, "front", EnableIPv6=True, EnableIPv4=False)
    tasks = answering(swarm, "front", 3, ["front"])
    (client,) = answering(swarm, "client", 1, ["front"])
    (vip,) = wait_for("a name", lambda: asked(swarm, client, "AAAA", "front"))
    assert_carries(tasks, addresses(client)[0], inside(client), str(vip), 80)


@pytest.mark.slow
@pytest.mark.parametrize("port, spec", [(8002, {"EnableIPv4": False}), (8003, {"Internal": True})])
def test_the_mesh_answers_on_every_host(swarm, port, spec):
    name = f"p{port}"
    network(swarm, name, EnableIPv6=True, **spec)
    tasks = answering(swarm, name, 2, [name], published(port), on=["!=m1"])
    for address in HOSTS.values():
        assert_carries(tasks, HUB6, host(swarm, "hub"), address, port)
    for source in (host(swarm, "m1"), host(swarm, "w1"), inside(tasks[0])):
        wait_reached(tasks, source, HOSTS["m1"], port)
    wait_reached(tasks, host(swarm, "m1"), "127.0.0.1", port)
    for node, address in HOSTS.items():
        assert_carries(tasks, address, host(swarm, node), "::1", port)


@pytest.mark.slow
def test_a_port_on_the_loopback_alone(swarm):
    """A neighbour reaches neither it nor a program at ::1 by the address under which answers to ::1 are routed."""
    network(swarm, "own", EnableIPv6=True)
    tasks = answering(swarm, "own", 1, ["own"], published(8009), {"shoal.publish.on": "::1"}, on=["==w1"])
    wait_reached(tasks, host(swarm, "m1"), "::1", 8009)
    assert is_refused(host(swarm, "hub"), HOSTS["m1"], 8009)
    run(host(swarm, "hub"), "ip", "route", "add", "100::1", "via", HOSTS["m1"])
    with socket_in(host(swarm, "m1"), UDP, socket.AF_INET6) as program:
        program.bind(("::1", 8019))
        program.settimeout(30)
        for source, address in ("hub", "100::1"), ("m1", "::1"):
            with dial(host(swarm, source), address, 8019, UDP) as flow:
                flow.send(source.encode())
        assert program.recv(8) == b"m1"


@pytest.mark.slow
def test_the_proxy_protocol_names_a_client_of_the_mesh(swarm):
    network(swarm, "edge", EnableIPv6=True)
    (task,) = answering(swarm, "edge", 1, ["edge"], published(8010) + published(8011, 7000), on=["==w1"],
                        Labels={"shoal.publish.proxy": "7000"})
    wait_reached([task], host(swarm, "hub"), HOSTS["m1"], 8010)
    with socket_in(inside(task), TCP, socket.AF_INET6) as server:
        server.settimeout(30)
        server.bind(("::", 7000))
        server.listen()
        with dial(host(swarm, "hub"), HOSTS["m1"], 8011), server.accept()[0] as program:
            program.settimeout(30)
            assert program.recv(52)[12:32] == b"\x21\x21\0\x24" + ipaddress.ip_address(HUB6).packed


@pytest.mark.slow
def test_a_stack_asks_for_families(swarm):
    file = swarm.base / "stack.yml"
    file.write_text(f"services: {{a: {{image: '{IMAGE}', networks: [n]}}}}\n"
                    "networks: {n: {enable_ipv4: false, enable_ipv6: true, ipam: {config: [subnet: 'fd00:5::/64']}}}\n")
    swarm.inside("m1", SHOAL, "stack", "deploy", "-d", "--resolve-image", "never", "-c", str(file), "s")
    (task,) = swarm.wait_running("m1", "s_a", 1)
    assert [ip in ipaddress.ip_network("fd00:5::/64") for ip in addresses(task)] == [True]


@pytest.mark.slow
def test_a_family_without_addresses_is_told(swarm):
    """The gateway and the service leave one address of IPv6."""
    network(swarm, "tiny", "fd00:6::/126", EnableIPv6=True)
    swarm.service("m1", "tiny", 2, networks=["tiny"])
    wait_error(swarm, "tiny", "no free address is left in network tiny for IPv6")
    (task,) = swarm.wait_running("m1", "tiny", 1)
    assert len(addresses(task)) == 2


@pytest.mark.slow
def test_networks_that_cannot_work_are_refused(swarm):
    network(swarm, "there", "fd00:7::/64", EnableIPv6=True)
    for subnets, options, text in [
        (["fd00:7::/48"], {}, "overlaps fd00:7::/64 of network there"),
        (["10.7.0.0/16", "10.7.1.0/24"], {}, "overlaps 10.7.1.0/24 of network bad"),
        (["fd00:8::/64", "fd00:9::/64"], {}, "one IPv6 subnet"),
        (["fd00:8::/128"], {}, "no address left"),
        ([{"Subnet": "10.7.0.0/24", "IPRange": "10.7.0.0/31"}], {}, "no address left"),
        ([], {MTU: "1279"}, "with IPv6 needs 1280 to 65535"),
        ([], {MTU: "65536"}, "65535"),
        ([], {MTU: "large"}, "65535"),
    ]:
        with pytest.raises(Refused, match=f"400: .*{text}"):
            network(swarm, "bad", *subnets, EnableIPv6=True, Options=options)
    network(swarm, "least", EnableIPv6=True, Options={MTU: "1280"})


@pytest.mark.slow
def test_pools_and_hosts_with_both_families(make_cluster):
    swarm = make_cluster(1, 2, formed=False, family="both")
    most = 64  # LIMIT_DEFAULT_POOLS
    pools = ["10.199.255.0/24", "10.200.0.0/22", "fd00:aa::/56"] + [f"10.200.{i}.0/24" for i in range(4, most + 1)]
    for bad, text in [(["fd00::/80"], "too small for a /64"), (["10.1.0.0/25"], "too small for a /24"),
                      (["10.1.0.0"], "invalid"), (pools + ["10.99.0.0/16"], f"more than {most}")]:
        with pytest.raises(Refused, match=f"400: .*{text}"):
            swarm.ask("m1", "POST", "/swarm/init", {"ListenAddr": "0.0.0.0:2377", "DefaultAddrPool": bad})
    swarm.inside("m1", "docker", "swarm", "init", "--listen-addr", "[::]:2377",
                 *(f"--default-addr-pool={p}" for p in pools))
    with pytest.raises(AssertionError, match="gets no tasks .* another IP family than 10.200.0.1"):
        join(swarm, "w1", "worker", "--data-path-addr", HOSTS["w1"])
    join(swarm, "w2", "worker")
    # An earlier release has accepted such a node.
    swarm.tool("stop", "w1")
    (state,) = (swarm.dir / "w1").glob("*/swarm/node.json")
    state.write_text(state.read_text().replace("TunnelsUntested", "Ignored"))
    swarm.tool("start", "w1")
    wait_for("w1 takes tasks", lambda: not swarm.get("m1", "/nodes/w1")["Description"].get("TunnelsUntested"))
    status = swarm.get("m1", "/nodes/w1")["Status"]
    assert status["Addr"] == "10.200.1.1" and "--data-path-addr of the same IP family" in status["Message"]
    assert not swarm.get("m1", "/nodes/w2")["Status"].get("Message")

    network(swarm, "n", EnableIPv6=True)
    assert [str(s) for s in subnets_of(swarm, "n")] == ["10.200.2.0/24", "fd00:aa:0:1::/64"], "no node lies in them"
    tasks = {swarm.node_name(t["NodeID"]): t for t in answering(swarm, "n", 3, ["n"])}
    for ip in addresses(tasks["w2"]):
        wait_reached([tasks["w2"]], inside(tasks["m1"]), str(ip), 80)
    wait_warning(swarm, "w2", f"address 10.200.1.2 to the node at {HOSTS['w1']}")
    wait_warning(swarm, "w1", "--data-path-addr of the same address family")
    wait_warning(swarm, "w2", "overlay network n overlaps 10.200.0.0/16")
    assert "contains the address 10.200.0.1 of node m1" in network(swarm, "over", "10.200.0.0/24")["Warning"]

    behind = answering(swarm, "behind", 1, ["n"], published(8000), on=["==w2"])
    assert_carries(behind, HUB, host(swarm, "hub"), node_address("m1"), 8000)
    assert_carries(behind, HUB6, host(swarm, "hub"), HOSTS["m1"], 8000)


@pytest.mark.slow
def test_an_interface_that_is_too_narrow_for_ipv6_still_carries_ipv4(make_cluster):
    swarm = make_cluster(1, 1)
    for node in swarm.nodes:
        run(host(swarm, node), "ip", "link", "set", "eth0", "mtu", "1329")
    network(swarm, "narrow", EnableIPv6=True)
    swarm.inside("m1", "docker", "service", "create", "-d", "--no-resolve-image", "--name", "narrow", "-p", "8001:80",
                 "--network", "narrow", "--restart-condition", "none", IMAGE)
    wait_error(swarm, "narrow", "IPv6 needs an MTU of at least 1280, but the network's MTU on this host is 1279")
    network(swarm, "four")
    near, far = answering(swarm, "four", 2, ["four"], published(8000))
    assert_carries([far], addresses(near)[0], inside(near), str(addresses(far)[0]), 80)
    assert_carries([near, far], HUB, host(swarm, "hub"), node_address("m1"), 8000)
