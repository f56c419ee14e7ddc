"""Services on a swarm of one node: their tasks, and the service "web" for tests of updates and plans."""

import os
import subprocess

import pytest
from enginelib import BUILD, IMAGE
from waiting import wait_for

GOOD, BAD = ("sleep 1000", "sh -c 'exit 3'")


def tasks(daemon, service):
    client = daemon.client()
    found = client.api.tasks(filters={"service": service})
    return sorted(found, key=lambda t: t["CreatedAt"])


def running(swarm):
    return sum(task["DesiredState"] == task["Status"]["State"] == "running"
               for task in swarm.call("GET", '/tasks?filters={"service":["web"]}'))


def inspect(swarm):
    return swarm.call("GET", "/services/web?insertDefaults=true")


def shoal(swarm, *args):
    env = {"PATH": os.environ["PATH"], "DOCKER_HOST": f"unix://{swarm.sock}"}
    return subprocess.run([BUILD / "bin/shoal", "service", *args], env=env, capture_output=True,
                          text=True, timeout=60, check=False)


@pytest.fixture
def web(swarm):
    """Two tasks, updated one by one and watched for a moment each."""
    swarm.docker("service", "create", "--detach", "--no-resolve-image", "--name", "web", "--replicas",
                 "2", "--stop-grace-period", "100ms", "--restart-delay", "100ms",
                 "--update-monitor", "300ms", "--rollback-monitor", "300ms", IMAGE, *GOOD.split())
    wait_for("two run", lambda: running(swarm) == 2)
    yield "web"
    swarm.docker("service", "rm", "web")
    wait_for("no containers", lambda: not swarm.call("GET", "/containers/json?all=1"))
