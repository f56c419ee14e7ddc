"""
Operators revert, clone and recover nodes at random, daemons stall and a worker loses power, while clients write and
deploy. No take-over flag is given, and two of the three managers are always intact, so no acknowledged write may be
lost. In the end tasks and containers must agree, and each service must run one image. A worker must still have
the container and the anonymous volume of a task that nobody has removed, and the task's crash must be in its history.
"""

import contextlib
import itertools
import subprocess
import time

import powerloss
import pytest
from breaking import wait_between
from recoverylib import (TIMERS, copy_put, copy_take, form, info, join, lose_power, move_to_disk, on, running,
                         shoal, succeed, task_containers, wait_true_status)
from swarmlib import IMAGE, TOP, Refused
from waiting import wait_for

pytestmark = pytest.mark.timers(TIMERS)

MANAGERS, WORKERS, SPARE = ["m1", "m2", "m3"], ["w1", "w2"], "m4"
MEMBERS = MANAGERS + WORKERS
REPLICAS = 4
REST_S = 120


class History:
    def __init__(self, swarm, chance, disk, longest_stall):
        self.swarm, self.chance, self.disk, self.longest_stall = swarm, chance, disk, longest_stall
        self.numbers = itertools.count()
        self.acknowledged = set()
        self.copies = {node: copy_take(swarm, node) for node in [*MANAGERS, "w1"]}
        self.backup = ["--key-file", swarm.base / "key", swarm.base / "backup"]
        self.rest()
        succeed(swarm, "m1", "swarm", "backup", *self.backup)

    def write(self, avoid=None):
        name = f"c{next(self.numbers)}"
        via = self.chance.choice([m for m in MANAGERS if m != avoid])
        with contextlib.suppress(Refused, OSError):
            self.swarm.ask(via, "POST", "/configs/create", {"Name": name, "Data": "eA=="})
            self.acknowledged.add(name)

    def rest(self):
        def is_whole():
            return all(all_manage_as(self.swarm, m) for m in MANAGERS)

        wait_for("three managers are one swarm", is_whole, REST_S, show=lambda: [info(self.swarm, n) for n in MEMBERS])

    def rejoin(self, node):
        """The operator gives up the swarm that was recovered on `node`."""
        old = info(self.swarm, node)["NodeID"]
        via = next(m for m in MANAGERS if m != node)
        succeed(self.swarm, node, "swarm", "leave", "--force")
        wait_for("the old node is removed",
                 lambda: shoal(self.swarm, via, "node", "rm", "--force", old).returncode == 0)
        join(self.swarm, node, via)
        self.rest()
        self.copies[node] = copy_take(self.swarm, node)

    # Operations

    def revert(self):
        copy_put(self.swarm, node := self.chance.choice(sorted(self.copies)), self.copies[node])

    def clone(self):
        copy_put(self.swarm, SPARE, self.copies[self.chance.choice(sorted(self.copies))])
        self.write()
        if self.chance.random() < 0.5:
            shoal(self.swarm, SPARE, "swarm", "init", "--force-new-cluster", "--advertise-addr", "10.200.0.4")
        wait_between(self.chance, 1, 4)
        wait_for("the clone leaves", lambda: shoal(self.swarm, SPARE, "swarm", "leave", "--force").returncode == 0)

    def restore(self):
        succeed(self.swarm, SPARE, "swarm", "restore", *self.backup)
        wait_between(self.chance, 0, 3)
        succeed(self.swarm, SPARE, "swarm", "leave", "--force")

    def recover_in_vain(self):
        command = self.chance.choice([["recover"], ["init", "--force-new-cluster"]])
        assert shoal(self.swarm, self.chance.choice(MEMBERS), "swarm", *command).returncode == 1

    def recover_cut_off(self):
        node = self.chance.choice(MANAGERS)
        self.swarm.tool("partition", node)
        before = len(self.acknowledged)
        wait_for("the others take a write", lambda: self.write(avoid=node) or len(self.acknowledged) > before, 60)
        wait_for("the recovery", lambda: shoal(self.swarm, node, "swarm", "recover").returncode == 0, 60)
        self.swarm.tool("heal")
        wait_between(self.chance, 2, 5)
        self.rejoin(node)

    def stall(self):
        node = self.chance.choice(MEMBERS)
        self.swarm.tool("pause", node)
        wait_between(self.chance, 0, self.longest_stall)
        self.swarm.tool("resume", node)

    def power_cut(self):
        self.deploy()
        wait_between(self.chance, 0, 1)
        lose_power(self.swarm, "w2", self.disk, self.chance.random() < 0.5)

    def deploy(self):
        """A new build gets the tag on one node, and may or may not be rolled out."""
        tar = self.swarm.base / "build.tar"
        subprocess.run([TOP / "deploy/mkimage", IMAGE, tar, "sleep", str(10**6 + next(self.numbers))], check=True)
        succeed(self.swarm, self.chance.choice(MEMBERS), "load", "-i", tar)
        if self.chance.random() < 0.7:
            shoal(self.swarm, self.chance.choice(MANAGERS), "service", "update", "--detach", "--force", "web")

    def operations(self):
        return [self.revert, self.clone, self.restore, self.recover_in_vain, self.recover_cut_off, self.stall,
                self.power_cut, self.deploy]


def all_manage_as(swarm, manager):
    nodes = swarm.get(manager, "/nodes?consistent=1")
    return [n["ManagerStatus"]["Reachability"] for n in nodes if "ManagerStatus" in n] == ["reachable"] * 3


def crash_without_managers(swarm):
    """Crashes the task of a new service on w1 while that node has no session. Returns its ID and container."""
    succeed(swarm, "m1", "swarm", "update", "--task-history-limit=-1")
    swarm.service("m1", "db", 1, **on("w1"), ContainerSpec={
        "Image": IMAGE, "Mounts": [{"Type": "volume", "Target": "/data"}], "StopGracePeriod": 0})
    task = swarm.wait_running("m1", "db", 1)[0]
    container = task["Status"]["ContainerStatus"]["ContainerID"]
    succeed(swarm, "w1", "exec", container, "sh", "-c", "echo rows >/data/table")
    swarm.tool("partition", "w1")
    swarm.tool("stop", "w1")
    swarm.tool("start", "w1")
    succeed(swarm, "w1", "kill", container)
    wait_for("w1 restarts the task", lambda: task["ID"] in running(swarm, "w1"))
    swarm.tool("heal")
    return task["ID"], container


def assert_crash_is_kept(swarm, task, container):
    assert "non-zero exit (137)" in swarm.get("m1", f"/tasks/{task}")["Status"]["Err"]
    assert swarm.get("w1", f"/containers/{container}/json")["State"]["ExitCode"] == 137
    assert [file.read_text() for file in swarm.dir.glob("w1/data/volumes/*/_data/table")] == ["rows\n"]


def test_no_write_is_lost_and_the_status_is_true(make_cluster, chance, seconds):
    powerloss.skip_unless_possible()
    swarm = make_cluster(4, 2, formed=False)
    with contextlib.closing(move_to_disk(swarm, "w2")) as disk:
        form(swarm, *MEMBERS)
        swarm.service("m1", "web", REPLICAS)
        history = History(swarm, chance, disk, min(60, seconds / 2))
        crashed = crash_without_managers(swarm)
        begin = time.monotonic()
        while time.monotonic() < begin + seconds:
            for operation in chance.sample(history.operations(), len(history.operations())):
                print(f"{time.monotonic() - begin:7.2f} {operation.__name__}")
                history.write()
                operation()
                history.write()
                history.rest()
        assert history.acknowledged
        assert history.acknowledged <= {c["Spec"]["Name"] for c in swarm.get("m1", "/configs?consistent=1")}
        wait_true_status(swarm, "m1", swarm.nodes, REPLICAS + 1, REST_S)
        assert_crash_is_kept(swarm, *crashed)
        images = {}
        for container in task_containers(swarm, *MEMBERS):
            task = swarm.get("m1", f"/tasks/{container['Labels']['com.docker.swarm.task.id']}")
            images.setdefault((task["ServiceID"], task["Spec"].get("ForceUpdate")), set()).add(container["ImageID"])
        assert all(len(ids) == 1 for ids in images.values()), images
