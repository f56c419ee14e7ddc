"""The stack of examples/traefik with a real Traefik: rolling updates under load lose no request."""

import json
import subprocess
import sys

import outside
import pytest
from swarmlib import BIN, TOOL, TOP
from waiting import NotYet, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.peers]

SHOAL = str(BIN / "shoal")

APPLICATION = """#!/bin/sh
mkdir /www
echo $VERSION $(hostname) >/www/index.html
trap exit TERM
httpd -f -h /www & wait
"""

# Sends requests to both applications until its input is closed, and prints how often it saw each outcome.
LOAD = """
import collections, http.client, json, select, sys
seen = collections.Counter()
while not select.select([sys.stdin], [], [], 0.02)[0]:
    for name in ("web", "sessions"):
        connection = http.client.HTTPConnection("127.0.0.1", 8000, timeout=30)
        try:
            connection.request("GET", "/", headers={"Host": name + ".example"})
            seen[f"{name} {connection.getresponse().status}"] += 1
        except (OSError, http.client.HTTPException) as error:
            seen[f"{name} {error!r}"] += 1
        connection.close()
print(json.dumps(seen))
"""


def test_rolling_updates_lose_no_request(make_cluster):
    traefik = outside.traefik()
    swarm = make_cluster(1, 1)
    # Traefik needs the dynamic loader, which ldd lists only for a program with libraries.
    root = outside.root_archive(swarm.base / "root.tar", [traefik, "/usr/bin/env"], files={"application": APPLICATION})
    swarm.inside("m1", SHOAL, "import", "-c", "CMD /application", "-c", "ENV VERSION=old", str(root), "edge:1")
    swarm.inside("m1", "env", "APP_IMAGE=edge:1", "TRAEFIK_IMAGE=edge:1", "HTTP_PORT=8000",
                 f"SHOAL_SOCKET={swarm.socket('m1')}", SHOAL, "stack", "deploy", "-d",
                 "--compose-file", str(TOP / "examples/traefik/stack.yml"), "edge")

    def all_tasks_answer(name, version):
        answers = swarm.inside("w1", "curl", "--silent", "--noproxy", "*", "--max-time", "10", "--header",
                               f"Host: {name}.example", "http://127.0.0.1:8000/?[1-12]", check=False).splitlines()
        if len(answers) != 12 or len(set(answers)) != 3 or not all(a.startswith(version) for a in answers):
            raise NotYet(answers)
        return True

    def is_updated(name):
        live = [t for t in swarm.tasks("m1", name, running=False) if t["Status"]["State"] == "running"]
        status = swarm.get("m1", f"/services/{name}").get("UpdateStatus", {})
        return status.get("State") == "completed" and all(t["DesiredState"] == "running" for t in live)

    for name in ("web", "sessions"):
        wait_for(f"three tasks of {name} behind Traefik", lambda: all_tasks_answer(name, "old"), 90, every=0.5,
                 show=lambda: swarm.tool("in", "m1", SHOAL, "service", "logs", "edge_traefik"))
    with subprocess.Popen([TOOL, "--dir", swarm.dir, "in", "w1", sys.executable, "-c", LOAD], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as load:
        for names in (("edge_web", "edge_sessions"), ("edge_traefik",)):
            for name in names:
                swarm.inside("m1", SHOAL, "service", "update", "--detach", "--env-add", "VERSION=new", name)
            wait_for(f"the update of {names}", lambda: all(map(is_updated, names)), 180, every=0.5)
        for name in ("web", "sessions"):
            wait_for(f"the new tasks of {name}", lambda: all_tasks_answer(name, "new"), 90, every=0.5)
        seen = json.loads(load.communicate(timeout=90)[0])
    print(seen)
    assert set(seen) == {"web 200", "sessions 200"} and min(seen.values()) > 50, seen
