"""
Clients while the managers elect a leader: each question is answered a moment later, none is refused. Without a
leader for longer the reason is said at once.
"""

import http.client
import threading
import time

import pytest
from swarmlib import Refused
from waiting import check_latency, wait_for

pytestmark = [pytest.mark.swarm(3, 0), pytest.mark.slow, pytest.mark.elections]

PATIENCE_S = 2.5  # a bit less than the managers have for clients
QUESTIONS = [
    ("GET", "/nodes", None),
    ("GET", "/services?status=true", None),
    ("GET", "/swarm", None),
    ("POST", "/networks/create", {"Driver": "overlay"}),
]


def all_follow(swarm):
    nodes = [n for m in swarm.managers for n in swarm.get(m, "/nodes")]
    return all(n["ManagerStatus"]["Reachability"] == "reachable" for n in nodes)


def leads(swarm, managers):
    return any(
        n["ManagerStatus"].get("Leader") and n["Description"]["Hostname"] in managers
        for n in swarm.get(managers[0], "/nodes"))  # fmt: skip


def ask_on(swarm, nodes, turn, until, refusals):
    """One question after the other; how many there were."""
    asked = 0
    while not until.is_set() or asked <= len(QUESTIONS):
        method, path, body = QUESTIONS[asked % len(QUESTIONS)]
        try:
            name = f"n{turn}-{asked}"
            swarm.ask(nodes[asked % 2], method, path, body and {**body, "Name": name})
        except Refused as refused:
            # A write that was on its way to the old leader may have arrived.
            if not body or "outcome" not in refused.message:
                refusals.append((time.monotonic(), method, path, str(refused)))
        except (OSError, http.client.HTTPException) as error:
            refusals.append((time.monotonic(), method, path, repr(error)))
            return
        asked += 1


@pytest.mark.parametrize("ends, begins", [("kill", "start"), ("pause", "resume")])
def test_an_election_refuses_nobody(swarm, ends, begins):
    """On a machine that is starved an election may outlast the clients' patience: only then are they refused."""
    elections = []
    for turn in range(3):
        refusals = []
        leader = swarm.leader()
        others = [m for m in swarm.managers if m != leader]
        over = threading.Event()
        asking = threading.Thread(
            target=ask_on, args=(swarm, others, f"{ends}{turn}", over, refusals)
        )
        asking.start()
        begin = time.monotonic()
        swarm.tool(ends, leader)
        wait_for("another leader", lambda: leads(swarm, others))
        elections.append(time.monotonic() - begin)
        over.set()
        asking.join()
        swarm.tool(begins, leader)
        wait_for("all managers", lambda: all_follow(swarm), 30)
        assert all(at - begin >= PATIENCE_S for at, *_ in refusals), (begin, refusals)
    check_latency(f"election_after_{ends}", min(elections), PATIENCE_S)


def refused_at_once(swarm, node):
    """For wait_for(): one quick refusal is enough, and a request that waits for an election is never quick."""
    begin = time.monotonic()
    try:
        swarm.get(node, "/nodes")
    except Refused as refused:
        return refused.status == 503 and time.monotonic() - begin < 1
    return False


def test_without_a_majority_the_reason_comes_at_once(swarm):
    """Who asks in the first moments still waits for an election, and only they."""
    gone = swarm.managers[:2]
    swarm.tool("kill", *gone)
    wait_for("an answer at once", lambda: refused_at_once(swarm, "m3"), 30)
    swarm.tool("start", *gone)
    wait_for("all managers", lambda: all_follow(swarm), 30)
