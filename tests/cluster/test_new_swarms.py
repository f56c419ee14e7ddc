"""
A node's way into a swarm and out of it, as its user meets it: the address that others are told, what the node is
when its join is answered, and what it keeps of a swarm that it has left.
"""

import http.client
import subprocess
import threading

import pytest
from swarmlib import Refused
from waiting import wait_for

pytestmark = pytest.mark.slow

PORT = 12345


@pytest.fixture(scope="module", name="hosts")
def fixture_hosts(make_shared_cluster):
    return make_shared_cluster(2, 1, formed=False)


def docker(hosts, node, *argv):
    done = subprocess.run(
        ["docker", "-H", f"unix://{hosts.socket(node)}", *argv],
        stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False)  # fmt: skip
    assert done.returncode == 0, done
    return done.stdout


def overlays(hosts, node):
    return [n["Name"] for n in hosts.get(node, "/networks") if n["Scope"] == "swarm" and not n["Ingress"]]


def ready(hosts):
    """The names of the nodes that are there, as the first manager has it."""
    nodes = [n for n in hosts.get("m1", "/nodes") if n["Status"]["State"] == "ready"]
    return [n["Description"]["Hostname"] for n in nodes]


def leave(hosts, node):
    hosts.ask(node, "POST", "/swarm/leave?force=1", timeout=60)


def leave_if_it_lives(hosts, node):
    try:
        leave(hosts, node)
    except (OSError, http.client.HTTPException):
        pass


def test_another_port_is_what_others_are_told(hosts):
    docker(hosts, "m1", "swarm", "init", "--listen-addr", f"0.0.0.0:{PORT}")
    command = docker(hosts, "m1", "swarm", "join-token", "manager").split("\n")[2].split()
    assert command[-1].endswith(f":{PORT}")
    wait_for(
        "the node's own agent", lambda: hosts.get("m1", "/nodes")[0]["Status"]["State"] == "ready"
    )
    # As docker tells its user to do; what the node says of itself at once is what it was asked to be.
    said = docker(hosts, "m2", *command[1:])
    assert "joined a swarm as a manager" in said
    assert len(hosts.get("m2", "/nodes")) == 2
    command = docker(hosts, "m2", "swarm", "join-token", "worker").split("\n")[2].split()
    assert "joined a swarm as a worker" in docker(hosts, "w1", *command[1:])
    # It has its session by now; the managers write down that it is there.
    wait_for("w1 is ready", lambda: "w1" in ready(hosts), 30)


def test_networks_go_with_their_swarm(hosts):
    """Their names are free, whether the daemon lived through the leave or not."""
    for turn in range(3):
        if hosts.get("m1", "/info")["Swarm"]["LocalNodeState"] == "inactive":
            hosts.ask("m1", "POST", "/swarm/init", {})
        hosts.ask("m1", "POST", "/networks/create", {"Name": "of-it", "Driver": "overlay"})
        sid = hosts.service("m1", "user", {"Global": {}}, networks=["of-it"])
        wait_for("a task", lambda sid=sid: hosts.tasks("m1", sid))
        assert "of-it" in overlays(hosts, "m1")
        if turn == 0:
            for node in hosts.nodes[::-1]:
                if hosts.get(node, "/info")["Swarm"]["LocalNodeState"] == "active":
                    leave(hosts, node)
        else:
            left = threading.Thread(target=leave_if_it_lives, args=(hosts, "m1"))
            left.start()
            wait_for(
                "the swarm's folder is gone",
                lambda: not (hosts.dir / "m1/data/swarm/node.json").exists(),
            )
            hosts.tool("kill", "m1")
            left.join()
            hosts.tool("start", "m1")
        wait_for("no overlays", lambda: not overlays(hosts, "m1"), 30)
    with pytest.raises(Refused):
        hosts.get("m1", "/services")
