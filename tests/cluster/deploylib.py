"""Runs `shoal` against the first manager of a cluster, and deploys stacks with it."""

import json
import subprocess

from swarmlib import BIN, IMAGE

IDLE = "trap exit TERM; sleep 9999 & wait"


def start(swarm, *args, text=True):
    return subprocess.Popen([BIN / "shoal", "-H", f"unix://{swarm.socket('m1')}", *args], text=text,
                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def finish(process):
    try:
        out, err = process.communicate(timeout=180)
    finally:
        process.kill()
    return subprocess.CompletedProcess(process.args, process.returncode, out, err)


def shoal(swarm, *args, text=True):
    return finish(start(swarm, *args, text=text))


def succeeds(done):
    assert done.returncode == 0, (done.stdout, done.stderr)
    return done


def service(script=IDLE, update=None, deploy=None, **keys):
    """Returns a Compose service that runs a shell script."""
    return {"image": IMAGE, "command": ["sh", "-c", script.replace("$", "$$")], "stop_grace_period": "1s", **keys,
            "deploy": {"update_config": {"monitor": "1s", **(update or {})}, "rollback_config": {"monitor": "1s"},
                       **(deploy or {})}}


def start_deploy(swarm, stack, services, *flags, **sections):
    path = swarm.base / f"{stack}.json"
    path.write_text(json.dumps({"services": services, **sections}))
    return start(swarm, "stack", "deploy", "--resolve-image=never", *flags, "-c", path, stack)


def deploy(*args, **sections):
    return finish(start_deploy(*args, **sections))
