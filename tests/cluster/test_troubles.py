"""
Whatever keeps a node or a swarm from working is told in one sentence, in the log and in `docker info`, with
what to do; and it is gone from there once it is mended. Certificates, clocks and full disks have tests of
their own, which ask for the same (test_old_certificates.py, test_swarm_time.py, test_disks.py).
"""

import sqlite3

import pytest
from waiting import wait_for

pytestmark = [pytest.mark.timers("no-session-log=1s"), pytest.mark.slow, pytest.mark.elections]


@pytest.fixture(name="swarm")
def swarm_fixture(request, make_cluster):
    managers, workers, *formed = request.param
    return make_cluster(managers, workers, formed=not formed)


def trouble(swarm, node):
    return swarm.get(node, "/info")["Swarm"].get("Error", "")


def wait_told(swarm, node, *words):
    """By `docker info` at once; by the log when it lasts."""

    def told(text):
        return all(w in text for w in words)

    wait_for(f"{node} tells why", lambda: told(trouble(swarm, node)))
    wait_for("its log as well", lambda: any(map(told, swarm.log(node).splitlines())), 40)


def wait_mended(swarm, *nodes):
    for node in nodes:
        wait_for(f"nothing is amiss on {node}", lambda n=node: not trouble(swarm, n))


@pytest.mark.parametrize("swarm", [(3, 1)], indirect=True)
def test_too_few_managers(swarm):
    wait_mended(swarm, *swarm.nodes)
    swarm.tool("stop", "m2", "m3")
    wait_told(swarm, "m1", "Make sure more than half of the managers are online.", "cannot connect to 10.200.0.")
    swarm.tool("stop", "m1")
    wait_told(swarm, "w1", "no session with a manager", "cannot connect to 10.200.0.", "a manager must be running")
    swarm.tool("start", *swarm.managers)
    wait_mended(swarm, *swarm.nodes)


@pytest.mark.parametrize("swarm", [(1, 1, "not formed")], indirect=True)
def test_an_address_that_is_not_there(swarm):
    """It was named for the tunnels, so no other is taken in its place."""

    def address(verb):
        swarm.inside("w1", "ip", "address", verb, "10.200.9.9/16", "dev", "eth0")

    at = {"ListenAddr": "0.0.0.0:2377"}
    swarm.ask("m1", "POST", "/swarm/init", {**at, "AdvertiseAddr": "10.200.0.1"})
    token = swarm.get("m1", "/swarm")["JoinTokens"]["Worker"]
    address("add")
    there = {"DataPathAddr": "10.200.9.9", "RemoteAddrs": ["10.200.0.1:2377"], "JoinToken": token}
    swarm.ask("w1", "POST", "/swarm/join", {**at, **there})
    wait_mended(swarm, "w1")
    address("del")
    wait_told(swarm, "w1", "10.200.9.9 is not on this host", "leave the swarm and join again")
    address("add")
    wait_mended(swarm, "w1")


@pytest.mark.parametrize("swarm", [(1, 1)], indirect=True)
def test_what_a_newer_version_has_stored(swarm):
    """The engine works, and the swarm's part once the newer version is there again."""
    path = swarm.dir / "w1/data/swarm/worker.db"

    def version(change=None):
        with sqlite3.connect(path) as db:
            was = db.execute("PRAGMA user_version").fetchone()[0]
            db.execute(f"PRAGMA user_version = {change or was}")
        db.close()
        return was

    swarm.tool("stop", "w1")
    known = version(1000)
    swarm.tool("start", "w1")
    assert swarm.get("w1", "/containers/json?all=1") is not None
    wait_told(swarm, "w1", "a newer version has used it; run that version again")
    version(known)
    wait_mended(swarm, "w1")
    wait_for("w1 is ready", lambda: swarm.node_state("m1", "w1") == "ready")
