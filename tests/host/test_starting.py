"""A request that arrives during a start is answered after it. test_order_peer.py compares that with dockerd."""

import needs
import pytest
from startinglib import observe_start

pytestmark = needs.ENGINE

AFTER_A_START = {
    "stop": "204, exited", "kill": "204, exited", "exec": "201, running", "resize": "200, running",
    "top": "200, running", "stats": "200 current, running", "wait": "200 7, exited", "log": "200 last, exited",
    "attach": "200 last, exited",
}
AFTER_A_FAILURE = {
    "stop": "304, created", "kill": "409, created", "exec": "409, created", "wait": "200 127, created",
    "log": "200, created",
}


@pytest.mark.parametrize("state", ["being-started", pytest.param("being-restarted", marks=pytest.mark.slow)])
def test_a_request_sees_the_started_container(daemon, state):
    assert observe_start(daemon, state, AFTER_A_START) == AFTER_A_START


def test_a_request_sees_that_the_start_has_failed(daemon):
    assert observe_start(daemon, "failing-to-start", AFTER_A_FAILURE) == AFTER_A_FAILURE
