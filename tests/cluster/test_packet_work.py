"""
Budgets for the kernel's work on each packet of an established flow.

The counts do not depend on the speed of the host. `bench/run packets` measures the CPU time.
"""

import collections
import contextlib
import json
import socket

import pytest
from faultlib import paused
from trafficlib import UDP, dial, host, inside, node_address, run, talk, task_address, wait_reached
from tunnellib import overlay, server, sh, tunnel_problems, tunnel_state
from waiting import wait_for

pytestmark = [pytest.mark.swarm(1, 1), pytest.mark.timers("usage=250ms")]

PORT = 8080
ROUND_TRIPS = 500  # so many that other packets do not change the rounded counts
LOOKUP = '"@'  # a set or map in nft's JSON

# For one request and its response, on both nodes together. Raising a budget needs a reason in the commit.
BUDGETS = {
    "overlay": {"base chains": 14, "rules": 32, "rules with lookups": 16},
    "mesh": {"base chains": 26, "rules": 63, "rules with lookups": 10},
}


@pytest.fixture(scope="module", name="paths")
def fixture_paths(shared_swarm):
    overlay(shared_swarm, "net")
    client, task = server(shared_swarm, "m1"), server(shared_swarm, "w1", port=PORT)
    paths = {"overlay": (inside(client), task_address(task), 80),
             "mesh": (host(shared_swarm, "hub"), node_address("m1"), PORT)}
    for path in paths.values():
        wait_reached([task], *path)
    return paths


def namespaces(swarm):
    for node in swarm.nodes:
        yield host(swarm, node)
        for name in "mesh", swarm.get("m1", "/networks/net")["Id"]:
            yield f"/proc/{swarm.daemon(node)}/root{swarm.dir / node}/run/netns/{name}"


def listed(netns, kind):
    """Returns the chains or rules in Shoal's own tables."""
    return [item[kind] for item in json.loads(run(netns, "nft", "-j", "list", "ruleset"))["nftables"]
            if kind in item and item[kind]["table"].startswith("shoal")]


def counters_insert(netns):
    """Inserts a counter before each rule and at the start of each base chain. Its comment names the budget."""
    commands = []
    for rule in listed(netns, "rule"):
        for budget in "rules", *["rules with lookups"] * (LOOKUP in json.dumps(rule["expr"])):
            commands.append(f"insert rule {rule['family']} {rule['table']} {rule['chain']} "
                            f"position {rule['handle']} counter comment \"{budget}\"")
    commands += [f"insert rule {chain['family']} {chain['table']} {chain['name']} counter comment \"base chains\""
                 for chain in listed(netns, "chain") if "hook" in chain]
    if commands:
        run(netns, "nft", "; ".join(commands))


def counts(all_netns):
    total = collections.Counter()
    for netns in all_netns:
        for rule in listed(netns, "rule"):
            if rule.get("comment") in BUDGETS["mesh"]:
                total[rule["comment"]] += rule["expr"][0]["counter"]["packets"]
    return total


def test_the_rules_that_a_packet_passes_are_within_the_budget(swarm, paths):
    all_netns, found = list(namespaces(swarm)), {}
    with contextlib.ExitStack() as stack:
        for node in swarm.nodes:  # a daemon could rewrite its rules, and its sessions would count
            stack.enter_context(paused(swarm.daemon(node)))
        for netns in all_netns:
            counters_insert(netns)
        for name, path in paths.items():
            flow = stack.enter_context(dial(*path, UDP))
            talk(flow)
            before = counts(all_netns)
            for _ in range(ROUND_TRIPS):
                talk(flow)
            found[name] = {budget: n // ROUND_TRIPS for budget, n in (counts(all_netns) - before).items()}
    assert all(0 < found[name][budget] <= limit for name in paths for budget, limit in BUDGETS[name].items()), found


def cloning_sockets(swarm, node):
    """Returns the raw UDP sockets for which the kernel clones each tunnel packet to the node."""
    own = socket.inet_aton(node_address(node))[::-1].hex().upper()
    rows = (line.split() for line in sh(swarm, node, "cat /proc/net/raw").splitlines())
    return [row for row in rows if row[1] in (f"{own}:0011", "00000000:0011") and row[2] == "00000000:0000"]


def test_tunnel_tests_clone_no_packet_and_still_pass_the_hosts_firewall(swarm, paths):
    wait_for("no socket clones tunnel packets", lambda: not any(cloning_sockets(swarm, node) for node in swarm.nodes))
    sh(swarm, "w1", "nft 'table ip late { chain input { type filter hook input priority 1000000; "
                    f"ip daddr {node_address('w1')} udp dport 4789 drop; }}; }}'")
    try:
        wait_for("a problem", lambda: tunnel_problems(swarm), 60)
    finally:
        sh(swarm, "w1", "nft delete table ip late")
    wait_for("the tunnel tests pass", lambda: all(tunnel_state(swarm, node) == "passed" for node in swarm.nodes), 60)
    assert not any(cloning_sockets(swarm, node) for node in swarm.nodes)
