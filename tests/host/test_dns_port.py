"""Port 53 belongs to the container, while 127.0.0.11:53 reaches the embedded server."""

import socket
import subprocess

import needs
import pytest
from dnslib import Box
from enginelib import IMAGE, kill
from netnslib import network_of
from waiting import wait_for

pytestmark = needs.ENGINE

SERVER = "127.0.0.11"


def assert_resolves(client, target, server=SERVER):
    query = b"\0\7\1\0\0\1\0\0\0\0\0\0\x0c" + target.id[:12].encode() + b"\0\0\1\0\1"
    for kind, prefix in (socket.SOCK_DGRAM, b""), (socket.SOCK_STREAM, bytes([0, len(query)])):
        with client.socket(kind) as sock:
            sock.connect((server, 53))
            sock.send(prefix + query)
            assert sock.recv(512).endswith(socket.inet_aton(target.ip))


def shell(box, script, stdin=""):
    """Runs the host's programs in the container's network."""
    with network_of(box.pid):
        return subprocess.check_output(["sh", "-ec", script], input=stdin, text=True)


@pytest.mark.parametrize("late", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_a_container_listens_on_port_53_and_resolves_names_across_a_restart(daemon, name, late):
    daemon.docker("network", "create", name)
    target, box = Box(daemon, name), Box(daemon, "bridge" if late else name)
    if late:
        daemon.docker("network", "connect", name, box.id)
    with box.socket() as udp, box.socket(socket.SOCK_STREAM) as tcp:
        udp.bind(("0.0.0.0", 53))
        tcp.bind(("0.0.0.0", 53))
        tcp.listen()
        assert_resolves(box, target)
        with box.socket() as client:
            client.sendto(b"own", ("127.0.0.1", 53))
        assert udp.recv(512) == b"own"
        kill(daemon)
        daemon.start()
        for each in target, box:
            daemon.docker("exec", each.id, "true")
        assert_resolves(box, target)
    assert shell(box, "nft list tables") == "table ip shoal_dns\n"


def test_the_firewall_of_a_container_sees_the_server_on_port_53(daemon, name):
    daemon.docker("network", "create", name)
    box = Box(daemon, name, "--cap-add", "NET_ADMIN")
    shell(box, """for chain in INPUT OUTPUT; do
        iptables-nft -P $chain DROP
        iptables-nft -A $chain -m conntrack --ctstate ESTABLISHED -j ACCEPT
        for protocol in tcp udp; do iptables-nft -A $chain -p $protocol --dport 53 -j ACCEPT; done
    done""")
    assert_resolves(box, box)
    shell(box, "iptables-nft -t nat -F")
    assert_resolves(box, box)


def test_a_kubernetes_node_moves_the_server_to_an_address_that_its_pods_reach(daemon, name):
    daemon.docker("network", "create", name)
    node, pod = Box(daemon, name, "--cap-add", "NET_ADMIN"), Box(daemon, "none")
    gateway = shell(node, "ip route show default").split()[2]
    rules = shell(node, "iptables-nft-save").replace(f"-d {SERVER}", f"-d {gateway}")
    jump = f"-d {gateway}/32 -j DOCKER_OUTPUT\n"
    assert f"-A OUTPUT {jump}" in rules
    shell(node, "iptables-nft-restore", rules.replace(jump, f"{jump}-A PREROUTING {jump}"))
    shell(node, f"""ip link add pod type veth peer name eth0 netns {pod.pid}
        ip address add 192.0.2.1/24 dev pod; ip link set pod up
        echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet""")
    shell(pod, "ip address add 192.0.2.2/24 dev eth0; ip link set eth0 up; ip route add default via 192.0.2.1")
    assert_resolves(pod, node, gateway)
    kill(daemon)
    daemon.start()
    daemon.docker("exec", node.id, "true")
    assert_resolves(node, node, gateway)
    assert f"-d {SERVER}" not in shell(node, "iptables-nft-save")


@pytest.mark.slow
@pytest.mark.usefixtures("swarm")
def test_a_task_in_an_overlay_listens_on_port_53(daemon, name):
    daemon.docker("network", "create", "-d", "overlay", name)
    daemon.docker("service", "create", "-d", "--no-resolve-image", "--name", name, "--network", name, "--dns=127.0.0.1",
                  "--stop-signal=KILL", IMAGE, "httpd", "-f", "-p", "0.0.0.0:53")
    task = wait_for("the task", lambda: daemon.docker("ps", "-q", "-f", f"name={name}"))
    wait_for("its server", lambda: "404" in daemon.run("exec", task, "wget", f"http://tasks.{name}:53/none").stderr)
    daemon.docker("service", "rm", name)
