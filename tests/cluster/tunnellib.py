"""Sites, links and traffic for the tests of the tunnels between nodes."""

import contextlib
import json
import socket

from trafficlib import TCP, UDP, answering, ask, dial, host, inside, published, run, talk, task_address, vip
from waiting import wait_for

IP_MTU_DISCOVER, IP_PMTUDISC_DONT = 10, 0


def sh(swarm, name, script):
    return run(host(swarm, name), "sh", "-ec", script)


def route_through_hub(swarm, node, subnet, mtu=1500):
    """Moves a node from the shared link to its own, where it is SUBNET.1. Returns that address."""
    sh(swarm, "hub", f"sysctl -qw net.ipv4.ip_forward=1; ip link set {node} nomaster mtu {mtu}; "
                     f"ip addr add {subnet}.254/24 dev {node}")
    sh(swarm, node, f"ip -4 addr flush eth0; ip link set eth0 mtu {mtu}; ip addr add {subnet}.1/24 dev eth0; "
                    f"ip route add default via {subnet}.254")
    return f"{subnet}.1"


def found(swarm, address, **more):
    """Creates a swarm with plain tunnels, whatever the kernel has."""
    swarm.ask("m1", "POST", "/swarm/init",
              {"ListenAddr": "0.0.0.0:2377", "AdvertiseAddr": address, "Encrypt": False, **more})


def join(swarm, node, manager, **more):
    token = swarm.get("m1", "/swarm")["JoinTokens"]["Manager" if node[0] == "m" else "Worker"]
    swarm.ask(node, "POST", "/swarm/join",
              {"ListenAddr": "0.0.0.0:2377", "RemoteAddrs": [f"{manager}:2377"], "JoinToken": token, **more})


def overlay(swarm, name, **more):
    return swarm.ask("m1", "POST", "/networks/create", {"Name": name, "Driver": "overlay", **more})["Id"]


def server(swarm, node, networks=("net",), port=None):
    """Starts the service on-NODE, and returns its task."""
    return answering(swarm, f"on-{node}", 1, networks, published(port) if port else (), on=[f"=={node}"])[0]


def mtu_of(task, device="eth0"):
    return json.loads(run(inside(task), "ip", "-j", "link", "show", device))[0]["mtu"]


def carries(network, address, port, size):
    """Whether a datagram of this size and a megabyte over TCP get there and back."""
    # timing: one attempt of a poll
    with dial(network, address, port, UDP, seconds=1) as datagrams:
        datagrams.setsockopt(socket.IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_DONT)
        assert talk(datagrams, size).size == size
    return ask(network, address, port, TCP, size=1 << 19).size == 1 << 19


def assert_connected(swarm, tasks, sizes=(100,)):
    """Checks that each of {node: task} reaches the others by their addresses and virtual IPs."""
    for source, client in tasks.items():
        for target, task in tasks.items():
            for address in (task_address(task), vip(swarm, f"on-{target}", -1)) if source != target else ():
                for size in sizes:
                    wait_for(f"{size} bytes from {source} to {address} on {target}",
                             lambda c=client, a=address, s=size: carries(inside(c), a, 80, s))


def restart(swarm, node):
    swarm.tool("kill", node)
    swarm.tool("start", node)


@contextlib.contextmanager
def cloud_firewall(swarm, match):
    """Drops the matching packets between the hosts, where no host can see the rule."""
    sh(swarm, "hub", "nft 'add table bridge cloud; add chain bridge cloud f { type filter hook forward priority 0; }; "
                     f"add rule bridge cloud f {match} drop'")
    try:
        yield
    finally:
        sh(swarm, "hub", "nft delete table bridge cloud")


def tunnel_problems(swarm):
    return [p for p in swarm.get("m1", "/problems")["Problems"] if p["Code"].startswith("tunnel-")]


def tunnel_state(swarm, node):
    return swarm.get("m1", f"/usage/nodes/{node}").get("Tunnels")
