"""A task never creates a volume that its Compose file declares as external."""

import json
import subprocess

import pytest
from deploylib import deploy, service, shoal, succeeds
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 1)]
NODES = "m1", "w1"


def holders(swarm, volume):
    return [node for node in NODES if volume in [v["Name"] for v in swarm.get(node, "/volumes")["Volumes"]]]


def errors(swarm, name):
    return [task["Status"].get("Err", "") for task in swarm.get("m1", "/tasks", service=name)]


@pytest.mark.parametrize("client", ["shoal", "docker"])
def test_tasks_wait_for_the_volume_and_run_where_it_appears(swarm, mended, client):
    services = {"db": service(volumes=["data:/data"]),
                "reader": service(volumes=["data:/data:ro"], deploy={"replicas": 2})}
    volumes = {"data": {"external": True, "name": client}}
    if client == "shoal":
        succeeds(deploy(swarm, client, services, "--detach", volumes=volumes))
    else:
        path = swarm.base / "docker.json"
        path.write_text(json.dumps({"version": "3.9", "services": services, "volumes": volumes}))
        subprocess.run(["docker", "-H", f"unix://{swarm.socket('m1')}", "stack", "deploy", "--resolve-image=never",
                        "-c", path, client], check=True, capture_output=True, timeout=60)
    waiting = f"no suitable node (external volume {client} not found on 2 nodes)"
    wait_for("the tasks' reason", lambda: set(errors(swarm, f"{client}_db")) == {waiting})
    assert holders(swarm, client) == []
    swarm.ask("w1", "POST", "/volumes/create", {"Name": client})
    tasks = swarm.wait_running("m1", f"{client}_db", 1) + swarm.wait_running("m1", f"{client}_reader", 2)
    assert {task["NodeID"] for task in tasks} == {swarm.node_id("w1")} and holders(swarm, client) == ["w1"]

    succeeds(shoal(swarm, "service", "scale", f"{client}_reader=0"))
    succeeds(shoal(swarm, "service", "move", f"{client}_db.1", "m1"))
    assert swarm.wait_running("m1", f"{client}_db", 1)[0]["NodeID"] == swarm.node_id("m1")

    # A volume that is added by hand is created, as in Docker.
    succeeds(shoal(swarm, "service", "update", f"--mount-add=source={client}-more,target=/more", f"{client}_db"))
    assert holders(swarm, f"{client}-more") == ["m1"]


def test_a_node_does_not_create_the_volume_if_the_managers_cannot_tell(swarm, mended):
    name = "v" * 64  # nodes do not report names of the length of an anonymous volume's
    app = service(volumes=["data:/data:ro"], deploy={"placement": {"constraints": ["node.hostname==w1"]}})
    succeeds(deploy(swarm, "late", {"app": app}, "--detach", volumes={"data": {"external": True, "name": name}}))
    wait_for("the task's reason", lambda: any("does not exist on this node" in e for e in errors(swarm, "late_app")))
    assert holders(swarm, name) == []
    swarm.ask("w1", "POST", "/volumes/create", {"Name": name})
    swarm.wait_running("m1", "late_app", 1)
    assert len(errors(swarm, "late_app")) == 1
