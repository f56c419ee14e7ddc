"""A git server that is only sometimes available. Here 5 minutes last 1.5 seconds, and an hour 18."""

import pytest
from followlib import NO_PROXY, served, store_version
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.timers("follow=5ms")]


def test_a_server_that_keeps_failing_and_returning_causes_no_more_writes(make_cluster, tmp_path):
    swarm = make_cluster(1, 0, NO_PROXY)

    def outage():
        shop.server.intercept = lambda handler, request: (503, {}, b"")
        wait_for("the failure", lambda: shop.state()["State"] == "failing", 120)
        wait_for("the problem", shop.problems, 120)
        assert_stays("the problem", shop.problems, 2)
        shop.server.intercept = lambda handler, request: None
        wait_for("a poll succeeds", lambda: shop.state()["State"] == "following", 120)

    def outage_writes_nothing():
        version = store_version(swarm)
        outage()
        return store_version(swarm) == version

    with served(swarm, tmp_path, name="shop") as shop:
        shop.follow("--interval=1m")
        outage()
        wait_for("the first problem ends", lambda: not shop.problems(), 120)
        assert any(outage_writes_nothing() for _ in range(5))
        shop.shoal("stack", "poll", "shop")
        wait_for("the problem ends", lambda: not shop.problems(), 120, every=0.5)
