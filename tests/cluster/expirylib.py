"""Deploying stacks that expire, and finding their volumes."""

import json
import subprocess

from swarmlib import BIN, IMAGE
from waiting import wait_for

VOLUMES = "--expire-volumes"


def on(node):
    return {"placement": {"constraints": [f"node.hostname=={node}"]}}


def compose(deploy=None, volumes=None, mounts=(), **service):
    volumes = {"data": {}} if volumes is None else volumes
    return json.dumps({"volumes": volumes, "services": {"app": {
        "image": IMAGE, "stop_grace_period": "0s", "volumes": [*(f"{name}:/{name}" for name in volumes), *mounts],
        "deploy": {"update_config": {"monitor": "1ms"}, **(deploy or on("w1"))}, **service}}})


def command(swarm, *argv, text="", status=0, program=BIN / "shoal"):
    done = subprocess.run([program, "-H", f"unix://{swarm.socket(swarm.alive_manager())}", *argv], input=text,
                          capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == status, done
    return done.stdout + done.stderr


def deploy(swarm, stack, text, *flags, **options):
    return command(swarm, "stack", "deploy", "-d", "--resolve-image=never", "-c", "-", *flags, stack, text=text,
                   **options)


def start(swarm, stack, text, tasks=1):
    deploy(swarm, stack, text, "--expires=3d", VOLUMES)
    return swarm.wait_running("m1", f"{stack}_app", tasks, 60)


def stacks(swarm):
    return {stack["Name"]: stack.get("Expiry") for stack in swarm.get(swarm.alive_manager(), "/stacks")}


def volumes(swarm, node, prefix):
    return {path.name for path in (swarm.dir / node).glob(f"*/volumes/{prefix}*")}


def pending(swarm, stack):
    return {swarm.node_name(left["NodeID"]) for slot in swarm.get("m1", "/slots") if slot["ServiceName"] == stack
            for left in slot.get("Leftovers", [])}


def expire(swarm, stack, text, *flags, waiting=()):
    deploy(swarm, stack, text, "--expires=1ms", *flags)
    wait_for("the stack is removed", lambda: stack not in stacks(swarm), 60)
    wait_for("the nodes have finished", lambda: pending(swarm, stack) == set(waiting), 90,
             show=lambda: swarm.get("m1", "/slots"))


def problems(swarm):
    return {(p["Code"], p["Name"]) for p in swarm.get("m1", "/problems")["Problems"] if p["Kind"] == "stack"}
