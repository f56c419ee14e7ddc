"""A manager's memory for overlay networks that have a service but no task."""

import re
from pathlib import Path

import apilib
import needs
import pytest
import sanitizers
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.slow]

FIRST, COUNTED = 20, 400
# About 8 KB at this size, of which half is in the Raft log, the watch history and the audit log.
EACH_KB = 10
IMAGE = "example.invalid/web@sha256:" + "0" * 64  # never pulled or resolved: it has a digest and no task


def anonymous_kb(daemon):
    return int(re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{daemon.process.pid}/status").read_text())[1])


def create(swarm, numbers):
    for i in numbers:
        apilib.call(swarm, "POST", "/networks/create", {"Name": f"n{i}", "Driver": "overlay"})
        apilib.call(swarm, "POST", "/services/create", {
            "Name": f"s{i}", "Mode": {"Replicated": {"Replicas": 0}},
            "TaskTemplate": {"ContainerSpec": {"Image": IMAGE}, "Networks": [{"Target": f"n{i}"}]}})
    wait_for("the last service has its address",
             lambda: apilib.get(swarm, f"/services/s{numbers[-1]}")["Endpoint"].get("VirtualIPs"))


@pytest.mark.fresh
def test_a_network_without_tasks_is_small(swarm):
    create(swarm, range(FIRST))
    before = anonymous_kb(swarm)
    create(swarm, range(FIRST, FIRST + COUNTED))
    wait_for(f"each network takes at most {EACH_KB} KB",
             lambda: sanitizers.skips(sanitizers.MEMORY) or anonymous_kb(swarm) - before <= EACH_KB * COUNTED,
             show=lambda: f"{(anonymous_kb(swarm) - before) / COUNTED:.1f} KB")
    overlays = [n["Name"] for n in apilib.get(swarm, "/networks") if n["Driver"] == "overlay" and not n["Ingress"]]
    assert sorted(overlays) == sorted(f"n{i}" for i in range(FIRST + COUNTED))
