"""Copies of a node's swarm directory, power cuts, and the comparison of tasks with the containers that really run."""

import shutil
import subprocess
import uuid

import powerloss
from swarmlib import BIN, Refused
from waiting import wait_for

TIMERS = "worker-listen=2s,manager-call=1s"


def on(*names):
    """The placement that allows the nodes with these names."""
    others = {"m1", "m2", "m3", "m4", "w1", "w2"} - set(names)
    return {"Placement": {"Constraints": [f"node.hostname!={name}" for name in sorted(others)]}}


def shoal(swarm, node, *argv):
    return subprocess.run([BIN / "shoal", "-H", f"unix://{swarm.socket(node)}", *map(str, argv)], text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=90)


def succeed(swarm, node, *argv):
    done = shoal(swarm, node, *argv)
    assert done.returncode == 0, done.stdout
    return done.stdout


def form(swarm, first, *others):
    """Forms a swarm of some hosts of a cluster that was created with formed=False."""
    succeed(swarm, first, "swarm", "init")
    for node in others:
        join(swarm, node, first)
    managers = [first, *(node for node in others if node.startswith("m"))]
    wait_for("all managers follow", lambda: all(swarm.get(node, "/nodes?consistent=1") for node in managers))


def join(swarm, node, via):
    token = swarm.get(via, "/swarm")["JoinTokens"]["Manager" if node.startswith("m") else "Worker"]
    succeed(swarm, node, "swarm", "join", "--token", token, info(swarm, via)["NodeAddr"])
    wait_for(f"{node} is ready", lambda: swarm.node_state(via, node) == "ready", passing=(KeyError, Refused))


def info(swarm, node):
    return swarm.get(node, "/info")["Swarm"]


def wait_error(swarm, node, text):
    wait_for(f"`info` on {node} says '{text}'", lambda: text in info(swarm, node)["Error"], 60,
             show=lambda: info(swarm, node))


def services(swarm, node):
    return sorted(service["Spec"]["Name"] for service in swarm.get(node, "/services"))


def directory(swarm, node):
    return swarm.dir / node / "data/swarm"


def copy_take(swarm, node):
    """Stops the daemon for the copy, as Docker's guide does."""
    copy = swarm.base / f"copy-of-{node}"
    swarm.tool("stop", node)
    shutil.rmtree(copy, ignore_errors=True)
    shutil.copytree(directory(swarm, node), copy)
    swarm.tool("start", node)
    return copy


def copy_put(swarm, node, copy):
    swarm.tool("kill", node, check=False)
    shutil.rmtree(directory(swarm, node), ignore_errors=True)
    shutil.copytree(copy, directory(swarm, node))
    swarm.tool("start", node)


def task_containers(swarm, *nodes):
    return [c for node in nodes for c in swarm.containers(node) if "com.docker.swarm.task.id" in c["Labels"]]


def running(swarm, *nodes):
    """The IDs of the tasks whose containers run on these hosts."""
    return sorted(c["Labels"]["com.docker.swarm.task.id"] for c in task_containers(swarm, *nodes))


def wait_true_status(swarm, via, nodes, count, seconds=60):
    """`count` tasks are shown as running, and exactly their containers run on `nodes`."""
    def shown():
        return sorted(t["ID"] for t in swarm.get(via, "/tasks")
                      if t["Status"]["State"] == t["DesiredState"] == "running")

    wait_for("the running tasks are those with running containers",
             lambda: len(tasks := shown()) == count and tasks == running(swarm, *nodes), seconds,
             show=lambda: {"shown": shown(), **{node: running(swarm, node) for node in nodes}})


def enter(swarm, node):
    return ["nsenter", f"--mount={swarm.dir}/ns/{node}.mnt", "--"]


def move_to_disk(swarm, node):
    """Moves the node's data root to a disk that can lose power."""
    data = swarm.dir / node / "data"
    swarm.tool("stop", node)
    data.rename(data.with_name("data-before"))
    disk = powerloss.Disk(data, swarm.base / f"{node}.img", enter(swarm, node))
    swarm.inside(node, "cp", "-a", f"{data}-before/.", str(data))
    disk.sync()
    swarm.tool("start", node)
    return disk


def lose_power(swarm, node, disk, keep_metadata):
    swarm.tool("pause", node)  # it must not tell the managers that its disk has failed
    disk.cut(keep_metadata)
    swarm.tool("crash", node)
    powerloss.clear_runtime_directory(swarm.dir / node / "run", enter(swarm, node))
    boot_id = swarm.base / f"boot-{uuid.uuid4()}"
    boot_id.write_text(f"{uuid.uuid4()}\n")
    swarm.inside(node, "mount", "--bind", str(boot_id), "/proc/sys/kernel/random/boot_id")
    disk.power_on()
    swarm.tool("start", node)
