"""
Managers that come, change their role and go, with nothing killed and nothing cut off: the swarm keeps all that it was
told, and goes on taking writes.
"""

import itertools

from breaking import set_role, wait_between, wait_mended
from waiting import wait_for

SERVICES = 50
SERVING_S = 20  # until the swarm takes a write after somebody left
numbers = itertools.count()


def fill(swarm, via):
    return {swarm.service(via, f"kept{i}", 0) for i in range(SERVICES)}


def held(swarm, node):
    return {s["ID"] for s in swarm.get(node, "/services")}


def wait_writable(swarm, node):
    wait_for(
        f"{node} takes a write",
        lambda: swarm.service(node, f"asked{next(numbers)}", 0),
        SERVING_S,
    )


def test_each_manager_is_a_worker_once(make_cluster, chance, seconds):
    """Who reads the log anew comes by the day on which the present leader was a worker."""
    swarm = make_cluster(3, 0)
    kept = fill(swarm, "m1")
    for _ in range(max(1, int(seconds / 15))):
        for name in chance.sample(swarm.managers, 3):
            set_role(swarm, name, "worker")
            set_role(swarm, name, "manager")
            wait_mended(swarm)
    for name in chance.sample(swarm.managers, 3):
        swarm.tool("kill", name)
        swarm.tool("start", name)
        wait_mended(swarm)
        assert held(swarm, name) >= kept
        wait_writable(swarm, name)


def test_a_second_manager_comes_and_goes(make_cluster, chance, seconds):
    """A swarm of one takes writes again soon after each visit, however short, and after a restart."""
    swarm = make_cluster(2, 0, formed=False)
    here, there = (f"10.200.0.{i}:2377" for i in (1, 2))
    swarm.ask("m1", "POST", "/swarm/init", {"ListenAddr": here, "AdvertiseAddr": here})
    kept = fill(swarm, "m1")
    token = swarm.get("m1", "/swarm")["JoinTokens"]["Manager"]
    visit = {"ListenAddr": there, "AdvertiseAddr": there, "RemoteAddrs": [here], "JoinToken": token}
    for i in range(max(4, int(seconds))):
        swarm.ask("m2", "POST", "/swarm/join", visit, 60)
        if i % 2:
            wait_for("m2 has the state", lambda: held(swarm, "m2") >= kept)
        wait_between(chance, 0, 0.1 if i % 4 < 2 else 1)
        swarm.ask("m2", "POST", "/swarm/leave?force=1", timeout=60)
        wait_writable(swarm, "m1")
    swarm.tool("kill", "m1")
    swarm.tool("start", "m1")
    wait_writable(swarm, "m1")
    assert held(swarm, "m1") >= kept
