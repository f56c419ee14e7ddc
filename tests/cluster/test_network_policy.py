"""Network policy: what shoal.allow-from and shoal.allow-to let through, also with forged addresses and under faults."""

import contextlib
import hashlib
import http.client
import ipaddress
import json
import os
import re
import shutil
import socket
import struct
from pathlib import Path

import pytest
from calib import docker_ok
from proxylib import enable, wait_served, web_service
from swarmlib import BIN, IMAGE, Refused
from tokenlib import LISTEN, Client, token
from trafficlib import (HUB, TCP, UDP, answering, ask, change, dial, host, inside, is_refused, node_address, published,
                        run, socket_in, talk, task_address, vip, wait_reached)
from waiting import NotYet, wait_for

pytestmark = [pytest.mark.usefixtures("mended"), pytest.mark.timers("reconcile=1s")]
slow = pytest.mark.slow

FROM, TO, STACK = "shoal.allow-from", "shoal.allow-to", "com.docker.stack.namespace"
METRICS_PORT = 9323
NODES = "m1", "w1"


@pytest.fixture(scope="module", name="swarm")
def fixture_swarm(make_shared_cluster):
    cluster = make_shared_cluster(1, 1, LISTEN, "--tls-swarm", f"--metrics-addr=:{METRICS_PORT}")
    cluster.ask("m1", "POST", "/networks/create",
                {"Name": "net", "Driver": "overlay", "EnableIPv6": True, "Attachable": True})
    return cluster


def one(swarm, name, node, labels=None, network="net", ports=(), **container):
    return answering(swarm, name, 1, [network], ports, labels, [f"=={node}"], **container)[0]


def shoal(swarm, *args, node="m1"):
    done = swarm.tool("in", node, str(BIN / "shoal"), *args, check=False)
    return done.stdout + done.stderr


def relabel(swarm, service, labels):
    change(swarm, f"/services/{service}", Labels=labels)


def addresses(task):
    return [address.split("/")[0] for address in task["NetworksAttachments"][0]["Addresses"]]


def link(task, name="eth0"):
    return json.loads(run(inside(task), "ip", "-json", "address", "show", name))[0]


def reaches(client, address, port=80, kind=TCP):
    with contextlib.suppress(TimeoutError, PermissionError, NotYet):
        # timing: one attempt of a poll, or a connection that is expected to be dropped
        return ask(client if isinstance(client, Path) else inside(client), address, port, kind, seconds=0.15)
    return None


def wait_open(client, *to):
    wait_for(f"a connection to {to}", lambda: reaches(client, *to))


def wait_closed(client, *to):
    wait_for(f"drops on the way to {to}", lambda: not any(reaches(client, *to) for _ in range(3)))


def drops(swarm, node, direction):
    connection = http.client.HTTPConnection(node_address(node))
    with dial(host(swarm, "hub"), node_address(node), METRICS_PORT) as connection.sock:
        connection.request("GET", "/metrics")
        text = connection.getresponse().read().decode()
    counts = re.findall(rf'^shoal_network_policy_drops_total.*direction="{direction}".* (\d+)$', text, re.M)
    return sum(map(int, counts))


def overlay_namespace(swarm, node):
    """Returns the namespace of the network `net`, as the node's daemon has mounted it."""
    pid, network = swarm.daemon(node), swarm.get("m1", "/networks/net")["Id"]
    mounts = Path(f"/proc/{pid}/mountinfo").read_text().split()
    return f"/proc/{pid}/root" + next(word for word in mounts if word.endswith(network))


def test_only_named_services_and_ports_are_admitted(swarm):
    web, other = one(swarm, "web", "m1"), one(swarm, "other", "m1")
    one(swarm, "db", "w1", {FROM: "web:80"})
    wait_open(web, vip(swarm, "db"))
    assert not reaches(web, vip(swarm, "db"), 81) and not reaches(other, vip(swarm, "db"))
    assert drops(swarm, "w1", "in") >= 2


@slow
@pytest.mark.parametrize("node", NODES)
def test_every_path_is_filtered_and_replies_pass(swarm, node):
    web, other = one(swarm, "web", node), one(swarm, "other", node)
    db = one(swarm, "db", "w1", {FROM: "web:80,web:70-80/udp"}, Labels={"shoal.ready.tcp": "81"})
    for kind in TCP, UDP:
        for address in *addresses(db), vip(swarm, "db"), vip(swarm, "db", 1):
            wait_open(web, address, 80, kind)
            wait_open(db, address, 81, kind)
            assert ask(inside(web), address, 80, kind, size=5000).size == 5000
            assert not reaches(other, address, 80, kind) and not reaches(web, address, 81, kind)
        for address in *addresses(other), vip(swarm, "other"):
            wait_open(db, address, 80, kind)
    assert not reaches(host(swarm, "w1"), link(db, "eth1")["addr_info"][0]["local"])


@slow
def test_labels_and_scaling_apply_to_running_tasks(swarm):
    web, db = one(swarm, "web", "m1"), one(swarm, "db", "w1")
    address = task_address(db)
    wait_open(web, address)
    with dial(inside(web), address, 80) as stream, dial(inside(web), address, 80, UDP) as flow:
        assert talk(flow)
        shoal(swarm, "service", "update", "-d", "--allow-from=none", "db")
        wait_closed(web, address)
        assert talk(stream)
        flow.settimeout(0.15)  # timing: it is expected to be dropped
        pytest.raises(TimeoutError, talk, flow)
    relabel(swarm, "db", {FROM: "web"})
    swarm.scale("m1", "web", 3)
    for task in swarm.wait_running("m1", "web", 3):
        wait_open(task, address)
    shoal(swarm, "service", "update", "-d", "--allow-from=", "db")
    for network in inside(db), *(overlay_namespace(swarm, node) for node in NODES):
        wait_for("no rules", lambda at=network: "shoal_policy" not in run(at, "nft", "list", "tables"))
    assert reaches(web, address).task == db["ID"]


@slow
def test_allow_to_limits_services_and_ranges_but_not_dns(swarm):
    dbs, other = answering(swarm, "db", 2, ["net"]), one(swarm, "other", "m1", ports=published(8080) + published(8081))
    web = one(swarm, "web", "w1", {TO: "db:80,10.0.0.0/8:8080,0.0.0.0/0:81"})
    wait_reached(dbs, inside(web), vip(swarm, "db"), 80)
    wait_open(web, addresses(dbs[0])[1])
    wait_open(web, node_address("m1"), 8080)
    assert not reaches(web, node_address("m1"), 8081)
    for kind in TCP, UDP:
        wait_open(other, task_address(web), 80, kind)
        assert not any(reaches(web, address, 81, kind) for address in (*addresses(other), vip(swarm, "db")))
    assert drops(swarm, "w1", "out") >= 7
    container = web["Status"]["ContainerStatus"]["ContainerID"]
    assert vip(swarm, "db") in shoal(swarm, "exec", container, "nslookup", "db.", node="w1")
    for process in "1", "self":
        bounding = shoal(swarm, "exec", container, "grep", "CapBnd", f"/proc/{process}/status", node="w1")
        assert not int(bounding.split()[1], 16) & 1 << 13, "CAP_NET_RAW"
    assert "update --force other" in shoal(swarm, "service", "update", "-d", "--allow-to=none", "other")


@slow
def test_a_policy_precedes_the_first_packet_and_covers_one_off_jobs(swarm):
    db = one(swarm, "db", "m1", {FROM: "web"})
    answering(swarm, "web", 0, ["net"], labels={TO: "db:80"}, on=["==m1"])
    script = f"echo | nc -w 1 {task_address(db)} 81; echo | nc -w 20 {task_address(db)} 80"
    output = shoal(swarm, "service", "run", "--entrypoint", "sh", "web", "-c", script)
    assert re.findall(rf"{db['ID']} \S+ (\d+)", output) == ["80"], output


@slow
def test_a_relative_peer_admits_only_its_own_stack(swarm):
    own, production = one(swarm, "pr_web", "m1", {STACK: "pr"}), one(swarm, "shop_web", "m1", {STACK: "shop"})
    one(swarm, "pr_db", "w1", {STACK: "pr", FROM: "./*:80"})
    wait_open(own, vip(swarm, "pr_db"))
    assert not reaches(production, vip(swarm, "pr_db")) and not reaches(own, vip(swarm, "pr_db"), 81)


@slow
def test_published_ports_need_an_address_rule(swarm):
    ports = [*published(8080), {"PublishedPort": 8081, "TargetPort": 80, "PublishMode": "host"}]
    one(swarm, "web", "w1", {FROM: f"{HUB}:80"}, ports=ports)
    other, hub = one(swarm, "other", "w1"), host(swarm, "hub")
    paths = (node_address("m1"), 8080), (node_address("w1"), 8080), (node_address("w1"), 8081)
    for path in paths:
        wait_open(hub, *path)
        assert not reaches(other, *path)
    assert "closes a published port" in shoal(swarm, "service", "update", "-d", "--allow-from=other", "web")
    for path in paths:
        wait_closed(hub, *path)
    assert "no rule admits an address" in shoal(swarm, "network", "trace", f"{node_address('m1')}:8080")


@slow
def test_the_proxy_protocol_relay_is_behind_the_filter(swarm):
    one(swarm, "web", "w1", {FROM: f"{HUB}:80"}, ports=published(8080) + published(8081, 81),
        Labels={"shoal.publish.proxy": "true"})

    def relayed():
        # timing: one attempt of a poll
        with dial(host(swarm, "hub"), node_address("w1"), 8080, seconds=1) as connection:
            return talk(connection).size > 1  # the line includes the header

    wait_for("a relayed connection", relayed)
    # timing: it is expected to be dropped
    pytest.raises(TimeoutError, dial, host(swarm, "hub"), node_address("w1"), 8081, seconds=0.15)


@slow
def test_the_proxy_reaches_its_route(swarm):
    enable(swarm)
    web_service(swarm, "web", "web.test", labels={"shoal.http.https": "off"}, on=["==w1"])
    shoal(swarm, "service", "update", "--update-monitor=1ms", "--network-add=net", "--allow-from=none", "web")
    web, = swarm.wait_running("m1", "web", 1)
    for node in NODES:
        wait_served(swarm, node, "web.test", tls=False)
    assert not reaches(one(swarm, "other", "w1"), task_address(web))
    assert not reaches(host(swarm, "w1"), link(web, "eth1")["addr_info"][0]["local"], 81)
    shoal(swarm, "proxy", "disable")


@slow
def test_a_standalone_container_is_admitted_only_by_address(swarm):
    db = one(swarm, "db", "w1", {FROM: "web,*"})
    shoal(swarm, "run", "-d", "--name=web", "--network=net", "--label=com.docker.swarm.service.name=web", IMAGE,
          "sleep", "600")
    container = swarm.get("m1", "/containers/web/json")
    network = Path(f"/proc/{container['State']['Pid']}/ns/net")
    wait_for("a drop", lambda: not reaches(network, task_address(db)) and drops(swarm, "w1", "in"))
    relabel(swarm, "db", {FROM: container["NetworkSettings"]["Networks"]["net"]["IPAddress"]})
    wait_open(network, task_address(db))
    shoal(swarm, "rm", "-f", "web")


@slow
def test_a_stack_file_names_its_own_services_and_no_other_stack_captures_them(swarm, tmp_path):
    web = one(swarm, "shop_web", "m1", {STACK: "shop"})
    intruder = one(swarm, "shop_eu_web", "m1", {STACK: "shop_eu"})
    (tmp_path / "stack.yml").write_text(json.dumps({"networks": {"net": {"external": True}}, "services": {"db": {
        "image": IMAGE, "entrypoint": "/answer", "volumes": [f"{swarm.base}/answer:/answer"], "networks": ["net"],
        "deploy": {"endpoint_mode": "dnsrr", "labels": {FROM: "web:80, shop_*:81, shop_eu_web"}}}}}))
    output = shoal(swarm, "stack", "deploy", "-d", "--resolve-image=never", "-c", str(tmp_path / "stack.yml"), "shop")
    assert "write shop_eu/web" in output
    address = task_address(swarm.wait_running("m1", "shop_db", 1)[0])
    for port in 80, 81:
        wait_open(web, address, port)
        assert not reaches(intruder, address, port)


@slow
def test_a_scoped_token_restricts_a_service_without_networks(swarm):
    one(swarm, "other", "m1", ports=published(8080) + published(8081))
    team = Client(swarm, token(swarm, "team", "deploy", Stacks=["shop"],
                               Grants=[f"image={IMAGE.rpartition(':')[0] or IMAGE}"]))
    team.wait_status("m1", 200)
    response = team.ask("m1", "POST", "/services/create", {
        "Name": "shop_job", "Labels": {STACK: "shop", FROM: "none", TO: f"{node_address('m1')}:8080"},
        "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "Command": ["sleep", "600"], "StopGracePeriod": 0}}})
    assert response.status == 201, response.body
    job, = swarm.wait_running("m1", "shop_job", 1)
    wait_open(job, node_address("m1"), 8080)
    assert not reaches(job, node_address("m1"), 8081)


@slow
@pytest.mark.destructive
def test_without_nft_no_task_starts_and_a_change_is_retried(swarm, tmp_path):
    broken, wrapper = tmp_path / "broken", tmp_path / "nft"
    wrapper.write_text(f'#!/bin/sh\n[ -e {broken} ] && exit 9\nexec {shutil.which("nft")} "$@"\n')
    wrapper.chmod(0o755)
    swarm.environment("w1", PATH=f"{tmp_path}:{os.environ['PATH']}")
    swarm.tool("kill", "w1")
    swarm.tool("start", "w1")
    web, db = one(swarm, "web", "m1"), one(swarm, "db", "w1", {FROM: "web"})
    wait_open(web, task_address(db))
    broken.touch()
    relabel(swarm, "db", {FROM: "none"})
    shoal(swarm, "service", "create", "-d", "--no-resolve-image", "--name=late", "--network=net", "--allow-from=none",
          "--restart-condition=none", "--constraint=node.hostname==w1", IMAGE)
    wait_for("the failure", lambda: [t for t in swarm.tasks("m1", "late", False)
                                     if t["Status"]["State"] == "failed" and "nft" in t["Status"]["Err"]])
    broken.unlink()
    wait_closed(web, task_address(db))


def mac_of(task, name="eth0"):
    return bytes.fromhex(link(task, name)["address"].replace(":", ""))


def checksum(data):
    return struct.pack("!H", 0xffff - int.from_bytes(data, "big") % 0xffff)


def packet(source, target, protocol, before, after):
    """Returns an EtherType and an IP packet, whose payload has its checksum between `before` and `after`."""
    ends = ipaddress.ip_address(source).packed + ipaddress.ip_address(target).packed
    size = len(before + after) + 2
    payload = before + checksum(ends + struct.pack("!HH", protocol, size) + before + after) + after
    if ":" in source:
        return b"\x86\xdd" + struct.pack("!IHBB", 6 << 28, size, protocol, 255) + ends + payload
    head = struct.pack("!HHIBB", 0x4500, 20 + size, 0, 64, protocol)
    return b"\x08\0" + head + checksum(head + ends) + ends + payload


def arp_announcement(mac, address):
    return b"\x08\x06\0\1\x08\0\6\4\0\1" + (mac + socket.inet_aton(address)) * 2


def send_frame(task, frame, device="eth0"):
    with socket_in(inside(task), socket.SOCK_RAW, socket.AF_PACKET) as raw:
        raw.sendto(frame, (device, 0))


@slow
@pytest.mark.parametrize("node", NODES)
def test_forged_source_addresses_are_dropped(swarm, node):
    web, other, db = one(swarm, "web", node), one(swarm, "other", node), one(swarm, "db", "w1", {FROM: "web"})
    wait_open(web, task_address(db))
    before = drops(swarm, node, "forged")
    with socket_in(inside(db), UDP, socket.AF_INET6) as listener:
        listener.bind(("::", 90))
        listener.settimeout(30)
        for source, target in zip(addresses(web), addresses(db)):
            wait_open(web, target)
            forged, real = (packet(source, target, 17, struct.pack("!HHH", 90, 90, 10), text)
                            for text in (b"no", b"ok"))
            for sender in mac_of(other), mac_of(web):
                for vlan in b"", b"\x81\0\0\0", b"\x81\0\0\0" * 2:
                    send_frame(other, mac_of(db) + sender + vlan + forged)
            send_frame(web, mac_of(db) + mac_of(web) + real)
            assert listener.recv(10) == b"ok"
    assert drops(swarm, node, "forged") == before + 12


@slow
def test_forged_announcements_take_no_traffic(swarm):
    web, other, db = one(swarm, "web", "w1"), one(swarm, "other", "w1"), one(swarm, "db", "w1", {FROM: "web,0.0.0.0/0"})
    (four, six), thief = addresses(db), mac_of(other)
    outside = host(swarm, "w1"), link(db, "eth1")["addr_info"][0]["local"]
    for path in (web, four), (web, six), outside:
        wait_open(*path)
    advertisement = b"\x20\0\0\0" + ipaddress.ip_address(six).packed + b"\2\1" + thief
    send_frame(other, mac_of(web) + thief + arp_announcement(thief, four))
    send_frame(other,
               mac_of(web) + thief + packet(addresses(other)[1], addresses(web)[1], 58, b"\x88\0", advertisement))
    send_frame(other, b"\xff" * 6 + mac_of(db, "eth1") + arp_announcement(thief, outside[1]), "eth1")
    for network in inside(web), outside[0]:
        assert thief.hex(":") not in run(network, "ip", "neighbour")
    assert re.search(mac_of(db, "eth1").hex(":") + ".*sticky", run(outside[0], "bridge", "fdb"))
    swarm.ask("m1", "DELETE", "/services/db")
    wait_for("no binding", lambda: "PERMANENT" not in run(outside[0], "ip", "neighbour", "show", outside[1]))


def bridge_port(network, mac):
    return [entry["ifname"] for entry in json.loads(run(network, "bridge", "-json", "fdb"))
            if entry["mac"] == mac.hex(":")]


@slow
def test_link_local_frames_move_no_mac_address(swarm):
    web, other, db = one(swarm, "web", "w1"), one(swarm, "other", "w1"), one(swarm, "db", "w1", {FROM: "web"})
    wait_open(web, task_address(db))
    overlay, mac = overlay_namespace(swarm, "w1"), mac_of(db)
    port = bridge_port(overlay, mac)
    for group in range(16):
        send_frame(other, b"\1\x80\xc2\0\0" + bytes([group]) + mac + b"\x88\xcc" + bytes(46))
    assert bridge_port(overlay, mac) == port


@slow
def test_a_task_without_a_policy_keeps_its_gateway_address(swarm):
    def is_kept():
        wait_open(node, address)
        port = bridge_port(node, mac)
        send_frame(other, b"\xff" * 6 + mac + arp_announcement(thief, address), "eth1")
        return mac.hex(":") in run(node, "ip", "neighbour", "show", address) and bridge_port(node, mac) == port

    web, other, node = one(swarm, "web", "w1"), one(swarm, "other", "w1"), host(swarm, "w1")
    address, mac, thief = link(web, "eth1")["addr_info"][0]["local"], mac_of(web, "eth1"), mac_of(other, "eth1")
    assert is_kept()
    for damage in (f"link set {bridge_port(node, mac)[0]} nomaster", "link set shoal_gwbridge down",
                   "neighbour flush dev shoal_gwbridge nud permanent"):
        run(node, "ip", *damage.split())
        wait_for(f"the repair after {damage}", is_kept)
    swarm.ask("m1", "DELETE", "/services/web")
    wait_for("no binding", lambda: "PERMANENT" not in run(node, "ip", "neighbour", "show", address))


@slow
def test_a_task_with_net_admin_may_change_its_gateway_mac_address(swarm):
    router = one(swarm, "router", "w1", CapabilityAdd=["CAP_NET_ADMIN"])
    run(inside(router), "ip", "link", "set", "eth1", "address", "02:00:00:00:00:07")
    one(swarm, "web", "w1", ports=published(8080))
    wait_open(router, node_address("w1"), 8080)


@slow
@pytest.mark.parametrize("node", NODES)
def test_a_task_cannot_pose_as_an_outside_client(swarm, node):
    ports = [{"PublishedPort": port, "TargetPort": 90, "Protocol": "udp", "PublishMode": mode}
             for port, mode in ((8090, "ingress"), (8091, "host"))]
    db, other = one(swarm, "db", "w1", {FROM: f"{HUB}:90/udp"}, ports=ports), one(swarm, "other", node)
    bridge = json.loads(run(host(swarm, node), "ip", "-json", "link", "show", "shoal_gwbridge"))[0]["address"]
    head = bytes.fromhex(bridge.replace(":", "")) + mac_of(other, "eth1")

    def arrives(port):
        send_frame(other, head + packet(HUB, node_address("w1"), 17, struct.pack("!HHH", 9, port, 10), b"no"), "eth1")
        with dial(host(swarm, "hub"), node_address("w1"), port, UDP) as client:
            client.send(b"ok")
        return listener.recv(10)

    with socket_in(inside(db), UDP, socket.AF_INET) as listener:
        listener.bind(("", 90))
        listener.settimeout(1)  # timing: one attempt of a poll
        assert [wait_for("a datagram", lambda at=port: arrives(at)) for port in (8090, 8091)] == [b"ok"] * 2


@slow
def test_a_node_that_has_missed_the_first_policy_is_not_trusted(swarm):
    web, other, db = one(swarm, "web", "w1"), one(swarm, "other", "m1"), one(swarm, "db", "m1")
    for task in db, other:
        wait_open(web, task_address(task))
    wait_for("no guard", lambda: "shoal_policy" not in run(overlay_namespace(swarm, "w1"), "nft", "list", "tables"))
    with dial(inside(web), task_address(db), 80) as stream:
        swarm.tool("kill", "w1")
        relabel(swarm, "db", {FROM: "web"})
        wait_for("the guard", lambda: "shoal_policy" in run(overlay_namespace(swarm, "m1"), "nft", "list", "tables"))
        assert not any(reaches(web, address, 80, kind) for address in addresses(db) for kind in (TCP, UDP))
        assert talk(stream)
    wait_open(web, task_address(other))
    swarm.tool("start", "w1")
    wait_open(web, task_address(db))


@slow
def test_a_policy_works_in_a_user_namespace(swarm):
    web, other = one(swarm, "web", "m1"), one(swarm, "other", "m1")
    db = one(swarm, "db", "w1", {FROM: "web:80,web:80/udp", TO: "other"}, Labels={"shoal.userns": "auto"})
    for kind in TCP, UDP:
        for at in 0, 1:
            wait_open(web, addresses(db)[at], 80, kind)
            wait_open(db, vip(swarm, "other", at), 80, kind)
            assert not reaches(other, addresses(db)[at], 80, kind) and not reaches(db, addresses(web)[at], 80, kind)
    assert drops(swarm, "w1", "in") >= 4
    query = struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + b"\3web\0\0\1\0\1"
    for kind, length in (UDP, b""), (TCP, struct.pack("!H", len(query))):
        with dial(inside(db), "127.0.0.11", 53, kind) as resolver:
            resolver.send(length + query)
            assert socket.inet_aton(vip(swarm, "web")) in resolver.recv(512)


@slow
def test_allow_to_lets_a_task_reach_its_own_virtual_ip_only_by_name(swarm):
    web = one(swarm, "web", "w1", {TO: "web:80,web:80/sctp,[::/0]:1-65535,::ffff:1.2.3.4,web,web", FROM: "none"})
    wait_open(web, vip(swarm, "web"))
    relabel(swarm, "web", {TO: "none"})
    wait_closed(web, vip(swarm, "web"))
    wait_open(web, task_address(web))


@slow
@pytest.mark.skipif(not shutil.which("docker"), reason="needs the docker CLI")
def test_docker_deploys_changes_and_rolls_back_a_policy(swarm, tmp_path):
    def deploy(allowed):
        labels = {"web": {FROM: "none", TO: "db:80, 0.0.0.0/0:443"}, "db": {FROM: allowed, TO: "none"}, "other": {}}
        (tmp_path / "stack.yml").write_text(json.dumps({"version": "3.8", "services": {name: {
            "image": IMAGE, "entrypoint": "/answer", "volumes": [f"{swarm.base}/answer:/answer"],
            "deploy": {"labels": labels[name]}} for name in labels}}))
        docker_ok(swarm, "m1", "stack", "deploy", "--resolve-image=never", "-c", tmp_path / "stack.yml", "blog")

    answering(swarm, "unused", 0)  # builds /answer
    deploy("web:80")
    web, other, db = (swarm.wait_running("m1", f"blog_{name}", 1)[0] for name in ("web", "other", "db"))
    address = vip(swarm, "blog_db")
    assert not reaches(other, task_address(db)) and not reaches(db, task_address(other))
    wait_open(web, address)
    # A node refuses connections to a virtual IP until it has learned of a running task.
    outcome = wait_for("an attempt that is not refused", lambda: reaches(other, address) or "dropped")
    assert outcome == "dropped"
    deploy("other")
    wait_open(other, address)
    assert not reaches(web, address)
    docker_ok(swarm, "m1", "service", "rollback", "-d", "blog_db")
    wait_open(web, task_address(db))
    assert not reaches(other, address)
    docker_ok(swarm, "m1", "stack", "rm", "blog")


@slow
def test_a_policy_outlives_the_daemon_and_the_hosts_rules(swarm):
    def check():
        wait_open(web, task_address(db))
        assert not reaches(other, task_address(db))
        assert not reaches(other, link(db, "eth1")["addr_info"][0]["local"])
        assert "shoal_policy" in run(overlay, "nft", "list", "tables")

    web, other, db = one(swarm, "web", "w1"), one(swarm, "other", "w1"), one(swarm, "db", "w1", {FROM: "web"})
    with open(overlay_namespace(swarm, "w1"), "rb") as held:
        overlay = Path("/proc/self").resolve() / f"fd/{held.fileno()}"
        check()
        swarm.tool("kill", "w1")
        run(host(swarm, "w1"), "nft", "flush", "ruleset")
        check()
        swarm.tool("partition", "w1")
        swarm.tool("start", "w1")
        check()
        relabel(swarm, "db", {FROM: "other"})
        swarm.tool("heal")
        wait_open(other, task_address(db))
        assert not reaches(web, task_address(db))
        run(overlay, "nft", "delete table bridge shoal_policy")
        wait_for("the guard's return", lambda: "shoal_policy" in run(overlay, "nft", "list", "tables"))


@slow
@pytest.mark.parametrize("outdated", [False, True])
def test_a_reassigned_address_is_not_admitted(swarm, outdated):
    web, db = one(swarm, "web", "m1"), one(swarm, "db", "w1", {FROM: "web"})
    wait_open(web, task_address(db))
    if outdated:
        swarm.tool("kill", "w1")
    swarm.ask("m1", "DELETE", "/services/web")
    shoal(swarm, "create", "--name=heir", "--network=net", f"--ip={task_address(web)}", IMAGE, "sleep", "600")
    wait_for("the address", lambda: shoal(swarm, "start", "heir") == "heir\n")
    heir = Path(f"/proc/{swarm.get('m1', '/containers/heir/json')['State']['Pid']}/ns/net")
    assert not any(reaches(heir, task_address(db), 80, kind) for kind in (TCP, UDP, TCP))
    if outdated:  # Only the identity stands in its way.
        identity = (b"\6" + hashlib.sha256(web["ServiceID"].encode()).digest()[:5]).hex(":")
        run(overlay_namespace(swarm, "m1"), "nft",
            f"insert rule bridge shoal_policy to_tunnel ip protocol tcp ether saddr set {identity} accept")
        wait_open(heir, task_address(db))
    shoal(swarm, "rm", "-f", "heir")


@slow
def test_a_trace_names_the_rule(swarm):
    def trace(client, target):
        return shoal(swarm, "network", "trace", "--from", client, target)

    web, _ = one(swarm, "web", "m1", {TO: "db:80"}), one(swarm, "other", "m1")
    one(swarm, "db", "w1", {FROM: "web:80-81"})
    wait_open(web, vip(swarm, "db"))
    allowed, dropped = trace("web", "db:80"), trace("other", "db:80")
    assert "the rule web:80-81 in shoal.allow-from of db allows it" in allowed and "FAILED" not in allowed
    assert "shoal.allow-from=web:80-81 of db drops it" in dropped and "add other:80/tcp" in dropped
    assert not re.search("FAILED +tunnel", dropped)
    assert "shoal.allow-to=db:80 of web drops it" in trace("web", "db:81")
    assert "shoal.allow-to=db:80 drops it" in trace("web", f"{HUB}:443")
    assert "trace on the client's node" in trace("db", "web")
    swarm.ask("m1", "POST", "/networks/create", {"Name": "apart", "Driver": "overlay"})
    one(swarm, "outsider", "m1", {}, "apart")
    outside = trace("outsider", "web:80")
    assert "because outsider is not in it" in outside and "client's node" not in outside


def test_what_cannot_be_enforced_is_refused(swarm):
    for networks, labels, container, message in (
            (["host"], {FROM: "none"}, {}, "in the network host"),
            ([], {TO: "none"}, {}, "in the network bridge"),
            (["net"], {FROM: "none"}, {"CapabilityAdd": ["net_admin"]}, "net_admin could bypass"),
            (["net"], {TO: "none"}, {"CapabilityAdd": ["CAP_NET_RAW"]}, "CAP_NET_RAW could bypass"),
            (["net"], {FROM: "none"}, {"Labels": {"shoal.privileged": "true"}}, "shoal.privileged could bypass"),
            (["net"], {}, {"Labels": {FROM: "none"}}, "deploy.labels"),
            (["net"], {FROM: ""}, {}, "has 0 rules"),
            (["net"], {TO: "example.com"}, {}, "host names are not supported")):
        with pytest.raises(Refused, match=message):
            answering(swarm, "db", 0, networks, labels=labels, **container)


@slow
def test_the_ipv6_relays_admit_no_client_past_a_policy(swarm):
    """Relayed clients have the gateway's address, which the rule for IPv4 clients includes."""
    swarm.ask("m1", "POST", "/networks/create", {"Name": "four", "Driver": "overlay"})
    hub, node, address = host(swarm, "hub"), host(swarm, "w1"), "2001:db8:7::1"
    run(hub, "ip", "link", "add", "six", "up", "type", "veth", "peer", "name", "six", "netns", str(node))
    for network, own in (hub, "2001:db8:7::2"), (node, address):
        run(network, "sh", "-ec", f"ip link set six up; ip address add {own}/64 dev six nodad")

    def start(name, port, labels):
        ports = [{**each, "PublishMode": "host"} for each in published(port)] + published(port + 1)
        one(swarm, name, "w1", labels, "four", ports)

    start("later", 8080, {})
    for kind in TCP, UDP:
        wait_open(hub, address, 8080, kind)
    relabel(swarm, "later", {FROM: "0.0.0.0/0"})
    wait_for("remote clients to be refused", lambda: is_refused(hub, address, 8080))
    wait_open(node, "::1", 8080, UDP)
    with pytest.raises(ConnectionRefusedError):
        reaches(hub, address, 8080, UDP)
    start("first", 8090, {FROM: "0.0.0.0/0"})
    for port in 8080, 8081, 8090, 8091:
        wait_open(node, "::1", port)
    assert all(is_refused(hub, address, port) for port in (8081, 8090, 8091))
    relabel(swarm, "first", {FROM: HUB})
    for port in 8090, 8091:
        wait_closed(node, "::1", port, UDP)
    for name, port in ("first", 8090), ("later", 8080):
        relabel(swarm, name, {})
        for kind in TCP, UDP:
            wait_open(hub, address, port, kind)
            wait_open(node, "::1", port, kind)
