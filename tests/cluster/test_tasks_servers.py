"""Runs the pages on maintaining a server, on disk space and on recovery as they are printed."""

import functools
import re
import shutil

import pytest
import tasklib
from manuallib import blocks
from provisionlib import Hosts
from repositorylib import ok
from swarmlib import BIN, IMAGE, TOP
from waiting import wait_for

pytestmark = pytest.mark.slow
task = tasklib.task

SHOP = f"""
services:
  web:
    image: {IMAGE}
    stop_signal: SIGKILL
    deploy: {{replicas: 3}}
  db:
    image: {IMAGE}
    stop_signal: SIGKILL
    volumes: ["data:/data"]
volumes:
  data:
"""


def deploy_shop(task, node):
    """Deploys the stack that the pages take for granted, with its database on `node` and one order in it."""
    task.write("compose.yaml", SHOP)
    task.prepare("shoal stack deploy")
    move_database(task, node)
    task.prepare("shoal exec shop_db.1 sh -c 'echo paid >/data/orders'")


def nodes_of(task, service):
    """Returns the sorted names of the nodes on which the service's tasks run."""
    lines = task.prepare(f"shoal service ps --filter desired-state=running --format "
                         f"'{{{{.Node}}}} {{{{.CurrentState}}}}' {service}").splitlines()
    return sorted(line.split()[0] for line in lines if " Running" in line)


def move_database(task, node):
    if nodes_of(task, "shop_db") != [node]:
        task.prepare(f"shoal service move shop_db.1 {node}")


def wait_managers(swarm, *names):
    def reachable():
        return {name for name, node in swarm.listed().items()
                if node.get("ManagerStatus", {}).get("Reachability") == "reachable"}

    wait_for(f"the managers {names}", lambda: reachable() == set(names), 90, show=reachable)


def wait_orders(task):
    wait_for("the order", lambda: task.type("shoal exec shop_db.1 cat /data/orders").stdout == "paid\n", 90, every=0.5)


def wait_state(swarm, node, state):
    wait_for(f"{node} is {state}", lambda: swarm.node_state("m1", node) == state, 90)


def make_spare(swarm, *nodes):
    """Takes workers out of the swarm, so that they can serve as new servers."""
    for node in nodes:
        ok(swarm, node, "swarm", "leave")
        ok(swarm, "m1", "node", "rm", "--force", node)


def log_in(task, node):
    task.enter[-1] = node


def test_maintain_a_server(task):
    task.make_cluster = functools.partial(task.make_cluster, kind=Hosts)
    swarm = task.start("maintain-a-server", 3, 2)
    make_spare(swarm, "w1", "w2")
    release = swarm.tree(swarm.version) / "bin"  # `node add` installs the release that the client is a part of.
    release.mkdir()
    shutil.copy(BIN / "shoal", release)
    task.env["PATH"] = f"{release}:{swarm.base}/client:{task.env['PATH']}"
    task.enter = [swarm.base / "enter", "m1"]
    deploy_shop(task, "m2")
    assert nodes_of(task, "shop_web") == ["m1", "m2", "m3"]

    # The scheduler chooses the replica and the targets, and the services come in any order.
    task.replacements += [(r"shop_web.1: would move.*\nshop_db.1: would stop", "..."), (r"on node m3;", "on node ...;")]
    task.run_next("--dry-run")
    task.run_next("--move-data")
    assert "m2" not in nodes_of(task, "shop_web") + nodes_of(task, "shop_db")
    wait_orders(task)
    task.follow("node add")
    assert nodes_of(task, "shop_web") == ["m1", "m2", "m3"]

    # During a plain reboot, the web replica is replaced, and the database waits for its server.
    move_database(task, "m3")
    swarm.shut_down("m3")
    wait_for("three replicas elsewhere", lambda: len(found := nodes_of(task, "shop_web")) == 3 and "m3" not in found,
             90, every=0.5)
    wait_for("the database waits", lambda: "waiting for node m3" in task.prepare("shoal service ps --no-trunc shop_db"),
             90, every=0.5)
    swarm.tool("start", "m3")
    wait_orders(task)
    assert nodes_of(task, "shop_db") == ["m3"]
    wait_managers(swarm, "m1", "m2", "m3")

    task.follow("swarm leave")
    wait_for("m3 is a worker", lambda: not swarm.get("m3", "/info")["Swarm"]["ControlAvailable"], 90)
    log_in(task, "m3")
    task.step()
    log_in(task, "m1")
    wait_state(swarm, "m3", "down")
    task.step()
    wait_orders(task)

    wait_managers(swarm, "m1", "m2", "w1")
    move_database(task, "m1")
    swarm.switch_off("m2")
    wait_state(swarm, "m2", "down")
    task.follow()
    wait_managers(swarm, "m1", "w1", "w2")
    assert len(swarm.listed()) == 3
    wait_orders(task)


def test_free_disk_space(task):
    swarm = task.start("free-disk-space", images=["unused:1"], backups=True)
    deploy_shop(task, "m1")
    task.prepare("shoal backup run shop_db; shoal backup restore --yes shop_db; shoal volume create blog_data")
    kept = task.prepare("shoal volume ls --quiet --filter label=shoal.kept")
    task.replacements.append((r"shop_data\.replaced-\w+", kept))
    task.replacements.append((r"(?m)^([A-Z][a-z]+(?: [A-Z][a-z]+)?)  +\d.*|(?<=space:) .*", r"\1 ..."))  # sizes vary
    task.follow()
    assert [image["RepoTags"] for image in swarm.get("m1", "/images/json")] == [[IMAGE]]
    assert task.prepare("shoal volume ls --quiet") == "shop_data"
    wait_orders(task)


def test_recovery(task):
    swarm = task.start("../recovery", 2, 2, backups=True)
    make_spare(swarm, "w1", "w2")
    deploy_shop(task, "m2")
    deleted, dead, _, _ = blocks(TOP / "docs/recovery.md", "sh")

    task.prepare("shoal stack rm shop; shoal stack deploy")
    wait_orders(task)
    snapshot = re.search(r"saved snapshot (\w+)", task.prepare("shoal backup run shop_db"))[1]
    task.prepare("shoal exec shop_db.1 rm /data/orders")
    task.prepare(deleted.replace("336e1866", snapshot))
    wait_orders(task)

    task.replacements += [(r"\d+ tasks", "... tasks"), (r"(Last entry: +)\d+", r"\1..."), (r"[\d.]+kB", "...")]
    swarm.switch_off("m2")
    wait_for("the loss of the quorum", lambda: "no-quorum" in task.type("shoal status").stdout, 90, every=0.5)
    task.follow("backup rebuild")
    wait_state(swarm, "m2", "down")
    task.prepare(dead.splitlines()[1])
    wait_orders(task)
    assert nodes_of(task, "shop_db") == ["m1"]

    task.prepare("shoal node rm --force m2; shoal backup run shop_db")
    task.prepare(f"shoal backup enable {' '.join(map(str, task.repository.flags))}")  # saves the state at once
    swarm.switch_off("m1")
    log_in(task, "w1")
    task.prepare(f"cp {task.repository.password} backup-password; touch s3.env")
    task.replacements.append((r"s3:https://\S+", str(task.repository.path)))
    task.follow("swarm restore")
    wait_orders(task)

    log_in(task, "w2")
    task.follow()
    assert task.prepare("shoal service ls --format '{{.Name}}'").split() == ["shop_db", "shop_web"]
