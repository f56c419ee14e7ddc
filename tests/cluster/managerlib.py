"""The managers of a cluster: who votes, changes of role, raft's settings and snapshots."""

import http.client
import re

from swarmlib import Refused
from waiting import wait_for


def all_vote(swarm):
    """Every manager has contact with a leader, and the leader with every manager."""
    for node in swarm.managers:
        try:
            managers = [n["ManagerStatus"] for n in swarm.get(node, "/nodes") if "ManagerStatus" in n]
        except (OSError, http.client.HTTPException, Refused):
            return False
        if sum(m.get("Leader", False) for m in managers) != 1:
            return False
        if [m["Reachability"] for m in managers] != ["reachable"] * len(swarm.managers):
            return False
    return True


def set_role(swarm, via, name, role):
    swarm.update(via, f"/nodes/{swarm.node_id(name)}", {"Role": role})


def managers(swarm, via):
    return {
        n["Description"]["Hostname"]: n["ManagerStatus"]
        for n in swarm.get(via, "/nodes")
        if "ManagerStatus" in n
    }


def wait_manager(swarm, via, name):
    """It is reachable, reads the swarm itself, and is known to be a manager."""
    wait_for(
        f"{name} is a manager",
        lambda: managers(swarm, via).get(name, {}).get("Reachability") == "reachable"
        and len(swarm.get(name, "/nodes")) == len(swarm.nodes),
    )


def promote(swarm, via, *names):
    for name in names:
        set_role(swarm, via, name, "manager")
        wait_manager(swarm, via, name)
        swarm.managers.append(name)


def wait_worker(swarm, via, name):
    def is_worker():
        info = swarm.get(name, "/info")["Swarm"]
        return (
            info["LocalNodeState"] == "active"
            and not info["ControlAvailable"]
            and name not in managers(swarm, via)
            and not (swarm.dir / name / "data/swarm/raft").exists()
            and not (swarm.dir / name / "data/swarm/raft.key").exists()
            and not (swarm.dir / name / "data/swarm/left").exists()
        )

    wait_for(f"{name} is a worker", is_worker)
    wait_for(
        f"{name} is ready",
        lambda: swarm.get(via, f"/nodes/{swarm.node_id(name)}")["Status"]["State"] == "ready",
    )


def set_raft(swarm, node, **settings):
    swarm.update(node, "/swarm", lambda spec: spec["Raft"].update(settings))


def snapshot(swarm, node):
    """The index of a manager's last snapshot on its disk; 0: it has none."""
    names = [f.name for f in (swarm.dir / node / "data/swarm/raft").glob("snapshot-*.meta")]
    return max((int(re.match(r"snapshot-\d+-(\d+)-", n).group(1)) for n in names), default=0)


def wait_snapshots(swarm, after):
    for node in swarm.managers:
        wait_for(f"{node} has a newer snapshot than {after}", lambda n=node: snapshot(swarm, n) > after)
