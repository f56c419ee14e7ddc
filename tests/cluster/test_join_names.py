"""
Nodes join by the managers' host names, as with docker: the names are looked up where the node is,
and each address that one has is tried.
"""

import pytest
from swarmlib import Refused
from waiting import wait_for

pytestmark = pytest.mark.slow


@pytest.fixture(name="nodes")
def some_nodes(make_cluster):
    return make_cluster(1, 2, formed=False)


def address(cluster, node):
    text = cluster.tool("in", node, "hostname", "-I").stdout.split()
    return next(a for a in text if a.startswith("10."))


def hosts(cluster, node, *lines):
    """A file of its own, in its mount namespace; the daemon is started anew in it."""
    path = cluster.dir / node / "hosts"
    path.write_text("127.0.0.1 localhost\n" + "".join(f"{line}\n" for line in lines))
    cluster.tool("in", node, "mount", "--bind", str(path), "/etc/hosts")


def test_by_name(nodes):
    manager = address(nodes, "m1")
    nodes.ask("m1", "POST", "/swarm/init", {"ListenAddr": "0.0.0.0:2377", "AdvertiseAddr": manager})
    token = wait_for("tokens", lambda: nodes.get("m1", "/swarm"))["JoinTokens"]["Worker"]

    def join(node, *remotes):
        request = {"ListenAddr": "0.0.0.0:2377", "RemoteAddrs": list(remotes), "JoinToken": token}
        nodes.ask(node, "POST", "/swarm/join", request, 60)

    # Nobody listens at the first address of the name.
    hosts(nodes, "w1", f"{address(nodes, 'w2')} harbour", f"{manager} harbour")
    join("w1", "harbour")
    hosts(nodes, "w2", f"{manager} quay")
    with pytest.raises(Refused, match='cannot resolve the host "nowhere.invalid"'):
        join("w2", "nowhere.invalid:2377")
    assert nodes.get("w2", "/info")["Swarm"]["LocalNodeState"] == "inactive"
    join("w2", "nowhere.invalid", "quay:2377")
    wait_for("three nodes", lambda: len(nodes.get("m1", "/nodes")) == 3)
