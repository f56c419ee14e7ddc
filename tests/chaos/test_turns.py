"""
No turn of a manager's loop takes 20 ms of the processor, whatever agents and clients do meanwhile: heartbeats wait for
it. In short with 200 agents; by hand with `--agents 5000 --seconds 300`. The agents are simulated (bench_agents).
"""

import os
import re
from pathlib import Path
from types import SimpleNamespace

import agents
import engines
import pytest
import sanitizers
from measures import wait_leader
from waiting import NotYet, wait_for

BUILD = Path(os.environ.get("SHOAL_BIN", Path(__file__).resolve().parents[2] / "build/bin")).parent
TASKS = 20  # of an agent
SERVICES = 20


@pytest.fixture(name="target")
def target_fixture():
    hosts = engines.Hosts(3, BUILD / "bin/shoald", "--flag=--log-level=debug")
    yield SimpleNamespace(hosts=hosts, build=BUILD)
    hosts.down()


def long_turns(node, since):
    """What its log says of them behind the first `since` bytes."""
    return re.findall(r"busy for \d+ ms at a stretch", node.log.read_text()[since:])


def all_ready(api, count):
    try:
        return agents.ready(api, count)
    except engines.Refused as refused:
        raise NotYet(refused) from refused


def test_no_turn_of_a_managers_loop_is_long(target, seconds, request):
    count = request.config.getoption("--agents")
    api = target.hosts.api(wait_leader(target.hosts), 120)
    agents.drain(api)
    crowd = agents.Crowd(target, count)
    try:
        crowd.hear_times("joined", "open")
        wait_for("the agents are ready", lambda: all_ready(api, count), engines.WAIT_S, every=0.2)
        made, *_ = agents.place(api, crowd, api.image(), count * TASKS, SERVICES)
        since = {node: len(node.log.read_text()) for node in target.hosts.nodes}
        agents.live(api, made, seconds)
        turns = {node.name: long_turns(node, since[node]) for node in target.hosts.nodes}
    finally:
        crowd.close()
    assert sanitizers.skips(sanitizers.TIME) or not any(turns.values()), turns
