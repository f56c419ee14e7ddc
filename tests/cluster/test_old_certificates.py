"""
Certificates that are not valid any more, or not yet: a swarm that was switched off for longer than they
live comes back by itself, a node that was removed meanwhile does not, nor one with a certificate that was
replaced long ago, and a manager that has given itself a certificate by a wrong clock gives itself another one
once the clock is right.
"""

import re
import shutil
import subprocess

import pytest
from clocklib import DAY_S, ClockCluster
from swarmlib import Refused
from waiting import wait_for

pytestmark = [pytest.mark.timers("cert-check=1s"), pytest.mark.slow]

LONG_S = 100 * DAY_S  # certificates live for 90 days
OLD_S = 80 * DAY_S  # and are renewed before the 72nd


def wait_whole(swarm, via, seconds=60):
    wait_for(
        "all nodes are ready",
        lambda: {n["Status"]["State"] for n in swarm.get(via, "/nodes")} == {"ready"}
        and len(swarm.get(via, "/nodes")) == len(swarm.nodes),
        seconds,
    )


def ends(swarm, node):
    """When the node's certificate ends, as openssl says it."""
    text = (swarm.dir / node / "data/swarm/identity.pem").read_text()
    done = subprocess.run(
        ["openssl", "x509", "-noout", "-enddate"],
        input=text,
        capture_output=True,
        text=True,
        check=True,
    )
    return done.stdout


@pytest.fixture(name="swarm")
def swarm_fixture(request, make_cluster):
    managers, workers, *formed = request.param
    return make_cluster(managers, workers, formed=all(formed), kind=ClockCluster)


@pytest.mark.parametrize("swarm", [(1, 1), (3, 1)], indirect=True)
def test_a_swarm_that_was_off_for_too_long_comes_back(swarm):
    service = swarm.service("m1", "kept", 2)
    swarm.wait_running("m1", service, 2)
    before = {n: ends(swarm, n) for n in swarm.nodes}
    swarm.tool("stop", *swarm.nodes)
    marks = {n: len(swarm.log(n)) for n in swarm.nodes}
    swarm.clocks(LONG_S)
    first, *others = swarm.nodes
    swarm.tool("start", first)
    if len(swarm.managers) > 1:  # it says what is wrong while it cannot mend it
        wait_for("it is said", lambda: "expired at" in swarm.get(first, "/info")["Swarm"]["Error"])
    swarm.tool("start", *others)
    for name in swarm.managers:
        wait_whole(swarm, name)
    swarm.wait_running("m1", service, 2)
    swarm.scale("m1", service, 3)
    swarm.wait_running("m1", service, 3)
    for name in swarm.nodes:
        wait_for(f"{name} has another certificate", lambda n=name: ends(swarm, n) != before[n])
        wait_for(
            f"{name} has no complaint", lambda n=name: not swarm.get(n, "/info")["Swarm"]["Error"]
        )
        said = swarm.log(name)[marks[name] :]
        assert re.search("the certificate of .* expired at .*renewed automatically", said), said


@pytest.mark.parametrize("swarm", [(1, 2)], indirect=True)
def test_a_removed_node_does_not_come_back_by_an_ended_certificate(swarm):
    swarm.tool("stop", "w2")
    gone = swarm.node_id("w2")
    swarm.ask("m1", "DELETE", f"/nodes/{gone}?force=true")
    swarm.nodes.remove("w2")
    swarm.tool("stop", "m1", "w1")
    swarm.clock("w2", LONG_S)
    swarm.clocks(LONG_S)
    swarm.tool("start", "m1", "w1", "w2")
    wait_whole(swarm, "m1")
    wait_for("w2 is refused", lambda: "was removed" in swarm.get("w2", "/info")["Swarm"]["Error"])
    with pytest.raises(Refused, match="404"):
        swarm.get("m1", f"/nodes/{gone}")
    assert "has received a new" not in swarm.log("w2")


@pytest.mark.parametrize("swarm", [(1, 1)], indirect=True)
def test_a_certificate_from_the_future_is_renewed_once_the_clock_is_right(swarm):
    right = ends(swarm, "m1")
    swarm.tool("stop", "m1")
    swarm.clock("m1", 2 * LONG_S)
    swarm.tool("start", "m1")
    wait_for("m1 has one from the future", lambda: ends(swarm, "m1") != right)
    future = ends(swarm, "m1")
    swarm.clock("m1", 0)
    wait_for("m1 has another one", lambda: ends(swarm, "m1") != future)
    assert "is not valid until" in swarm.log("m1")
    wait_whole(swarm, "m1")
    service = swarm.service("m1", "there", 1, Placement={"Constraints": ["node.hostname==w1"]})
    swarm.wait_running("m1", service, 1)


@pytest.mark.parametrize("swarm", [(1, 1)], indirect=True)
def test_a_replaced_certificate_does_not_come_back_once_it_has_ended(swarm):
    swarm.restart(*swarm.nodes)
    identity = swarm.dir / "w1/data/swarm/identity.pem"
    copied, kept = swarm.base / "copied.pem", swarm.base / "kept.pem"
    shutil.copy(identity, copied)
    before = ends(swarm, "w1")
    swarm.clocks(OLD_S)
    wait_for("w1 has another one", lambda: ends(swarm, "w1") != before)
    swarm.tool("stop", "w1")
    shutil.copy(identity, kept)
    shutil.copy(copied, identity)
    swarm.clocks(2 * LONG_S)
    swarm.tool("start", "w1")
    wait_for("it is said", lambda: "not the latest one" in swarm.get("w1", "/info")["Swarm"]["Error"])
    assert ends(swarm, "w1") == before
    swarm.tool("stop", "w1")
    shutil.copy(kept, identity)  # has ended, too
    swarm.tool("start", "w1")
    wait_whole(swarm, "m1")


@pytest.mark.parametrize("swarm", [(1, 0, False)], indirect=True)
def test_the_first_manager_renews_without_a_restart(swarm):
    swarm.restart("m1")
    address = "10.200.0.1:2377"
    swarm.ask("m1", "POST", "/swarm/init", {"ListenAddr": address, "AdvertiseAddr": address})
    before = ends(swarm, "m1")
    swarm.clocks(OLD_S)
    wait_for("m1 has another one", lambda: ends(swarm, "m1") != before)
