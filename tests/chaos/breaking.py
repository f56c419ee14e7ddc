"""
What can happen to the managers of a cluster, each as something that begins and is mended again. The order and the
lengths come from the caller's source of chance. Used by tests beside clients, whose answers are judged elsewhere.
"""

import time

from swarmlib import Refused
from waiting import let_pass, wait_for

MENDED_S = 60  # until every manager answers again


def wait_between(chance, least, most):
    let_pass(chance.uniform(least, most), "how long a fault lasts is what a run varies")


def victim(cluster, chance):
    """The leader more often than chance would have it."""
    if chance.random() < 0.5:
        try:
            return cluster.leader(seconds=2)
        except AssertionError:
            pass
    return chance.choice(cluster.managers)


def killed(cluster, chance):
    name = victim(cluster, chance)
    yield f"{name} is killed"
    cluster.tool("kill", name)
    wait_between(chance, 0, 3)
    cluster.tool("start", name)


def most_killed(cluster, chance):
    names = chance.sample(cluster.managers, len(cluster.managers) // 2 + 1)
    yield f"{' '.join(names)} are killed"
    cluster.tool("kill", *names)
    wait_between(chance, 0, 2)
    cluster.tool("start", *names)


def all_killed(cluster, chance):
    names = chance.sample(cluster.managers, len(cluster.managers))
    yield "all are killed"
    cluster.tool("kill", *names)
    cluster.tool("start", *names)


def killed_as_it_starts(cluster, chance):
    name = victim(cluster, chance)
    yield f"{name} is killed again and again as it starts"
    for _ in range(4):
        cluster.tool("kill", name)
        cluster.tool("start", name)
        wait_between(chance, 0, 0.3)


def stopped_for_a_while(cluster, chance):
    name = victim(cluster, chance)
    yield f"{name} stands still"
    cluster.tool("pause", name)
    wait_between(chance, 0.2, 4)
    cluster.tool("resume", name)


def cut_off(cluster, chance):
    name = victim(cluster, chance)
    yield f"{name} is cut off"
    cluster.tool("partition", name)
    wait_between(chance, 0.5, 5)
    cluster.tool("heal")


def cut_off_and_killed(cluster, chance):
    """What it took meanwhile must not come back with it."""
    name = victim(cluster, chance)
    yield f"{name} is cut off and dies, and comes back to the others"
    cluster.tool("partition", name)
    wait_between(chance, 0.1, 2)
    cluster.tool("kill", name)
    cluster.tool("heal")
    cluster.tool("start", name)


def worker_for_a_while(cluster, chance):
    name = chance.choice(cluster.managers)
    yield f"{name} is a worker for a while"
    set_role(cluster, name, "worker")
    wait_between(chance, 0, 2)
    set_role(cluster, name, "manager")


FAULTS = [
    killed,
    most_killed,
    all_killed,
    killed_as_it_starts,
    stopped_for_a_while,
    cut_off,
    cut_off_and_killed,
    worker_for_a_while,
]


def role_of(node):
    return node["Spec"]["Role"]


def set_role(cluster, name, role):
    """Asked at the others until the swarm says that it is so: a leader hands over first."""
    others = [m for m in cluster.managers if m != name]

    def ask():
        for via in others:
            try:
                nodes = cluster.ask(via, "GET", "/nodes?consistent=1")
                node = next(n for n in nodes if n["Description"]["Hostname"] == name)
                if role_of(node) == role:
                    return True
                path = f"/nodes/{node['ID']}/update?version={node['Version']['Index']}"
                cluster.ask(via, "POST", path, {**node["Spec"], "Role": role})
            except (OSError, Refused):
                continue
        return False

    wait_for(f"{name} is a {role}", ask, MENDED_S, every=0.2)


def all_manage(cluster):
    """Each manager reads the swarm, knows one leader, and is reachable for the others."""
    for name in cluster.managers:
        found = [n["ManagerStatus"] for n in cluster.get(name, "/nodes") if "ManagerStatus" in n]
        if [m["Reachability"] for m in found] != ["reachable"] * len(cluster.managers):
            return False
        if sum(m.get("Leader", False) for m in found) != 1:
            return False
    return True


def wait_mended(cluster):
    wait_for("all managers are one swarm again", lambda: all_manage(cluster), MENDED_S)


def break_things(cluster, chance, seconds):
    """One fault after the other, each mended before the next, for so long; says what it does."""
    begin = time.monotonic()
    while time.monotonic() < begin + seconds:
        fault = chance.choice(FAULTS)(cluster, chance)
        print(f"{time.monotonic() - begin:7.2f} {next(fault)}")
        next(fault, None)
        wait_between(chance, 0, 2)
        wait_mended(cluster)
