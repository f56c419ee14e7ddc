"""
The swarm's folder of one manager is put back from an old copy: a backup of one machine, a snapshot. It
has forgotten what it had acknowledged, so it must not vote by it; it says so, and gets the state anew
from the others once most of them are there.
"""

import json
import re
import shutil

import pytest
from swarmlib import Refused
from waiting import assert_stays, let_pass, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.elections]


def copy(swarm, node):
    """As a backup of the machine would have it, taken while its daemon is stopped."""
    swarm.tool("stop", node)
    place = swarm.base / "copy"
    shutil.copytree(swarm.dir / node / "data/swarm", place, symlinks=True)
    swarm.tool("start", node)
    wait_for(f"{node} is back", lambda: swarm.get(node, "/services") is not None)
    return place


def put_back(swarm, node, place):
    folder = swarm.dir / node / "data/swarm"
    shutil.rmtree(folder)
    shutil.copytree(place, folder, symlinks=True)


def write(swarm, via, first, count):
    return {
        swarm.ask(via, "POST", "/services/create", {**SPEC, "Name": f"s{n}"})["ID"]
        for n in range(first, first + count)
    }


SPEC = {
    "TaskTemplate": {"ContainerSpec": {"Image": "sample:1"}},
    "Mode": {"Replicated": {"Replicas": 0}},
}


def services(swarm, node):
    return {s["ID"] for s in swarm.ask(node, "GET", "/services?consistent=1")}


@pytest.mark.parametrize("swarm", [(3, 0)], indirect=True)
def test_an_old_copy_among_others_gets_the_state_anew(swarm):
    kept = write(swarm, "m1", 0, 3)
    place = copy(swarm, "m3")
    kept |= write(swarm, "m1", 3, 20)
    swarm.kill_now("m3")
    swarm.wait_ended("m3")
    put_back(swarm, "m3", place)
    mark = len(swarm.log("m3"))
    swarm.tool("start", "m3")
    wait_for("m3 has all", lambda: services(swarm, "m3") == kept)
    assert re.search("may be outdated|an old copy", swarm.log("m3")[mark:])
    kept |= write(swarm, "m3", 30, 1)
    # It votes again, as another member: one of the others is enough.
    swarm.tool("stop", "m1")
    wait_for("m2 and m3 agree", lambda: services(swarm, "m2") == services(swarm, "m3") == kept)


@pytest.mark.parametrize("swarm", [(3, 0)], indirect=True)
def test_an_old_copy_and_one_that_was_away_are_no_majority(swarm):
    kept = write(swarm, "m1", 0, 3)
    place = copy(swarm, "m3")
    wait_for("m2 knows m3", lambda: services(swarm, "m2") == kept)
    swarm.tool("stop", "m2")
    kept |= write(swarm, "m1", 3, 20)  # acknowledged by m1 and m3 alone
    swarm.kill_now("m1")
    swarm.kill_now("m3")
    swarm.wait_ended("m1")
    swarm.wait_ended("m3")
    put_back(swarm, "m3", place)
    swarm.tool("start", "m2", "m3")
    wait_for("m3 says why", lambda: re.search("may be outdated|old copy", swarm.get("m3", "/info")["Swarm"]["Error"]))
    assert "swarm recover" in swarm.get("m3", "/info")["Swarm"]["Error"]

    def refuses():
        for name in ("m2", "m3"):
            with pytest.raises(Refused, match="^50[03]"):
                services(swarm, name)
        return True

    assert_stays("nobody serves without what was acknowledged", refuses, 5)
    swarm.tool("stop", "m3")
    swarm.tool("start", "m3")  # it knows it still
    assert refuses()
    swarm.tool("start", "m1")
    for name in swarm.managers:
        wait_for(f"{name} has all", lambda n=name: services(swarm, n) == kept)


@pytest.mark.parametrize("swarm", [(3, 0)], indirect=True)
def test_the_mark_rests_while_idle_and_reaches_the_others_after_a_write(swarm):
    def stored(node):
        return json.loads((swarm.dir / node / "data/swarm/standing.json").read_text())

    def known_to_m2():
        return next(other["Count"] for other in stored("m2")["Others"] if other["NodeID"] == m3)

    def rests():
        count = stored("m3")["Own"]["Count"]
        let_pass(75, "a mark can advance once a minute")
        return stored("m3")["Own"]["Count"] == count and count

    m3 = swarm.node_id("m3")
    idle = wait_for("a minute without a new mark", rests, 300)
    write(swarm, "m1", 0, 1)
    wait_for("m2 to store the next mark", lambda: known_to_m2() > idle)
