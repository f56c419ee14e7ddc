"""What `swarm init` leaves behind, and which of its flags a recovery accepts."""

import pytest
from swarmimages import shoal
from swarmlib import Refused
from waiting import assert_stays

pytestmark = [pytest.mark.swarm(1, 0), pytest.mark.slow]


def test_the_node_is_settled_when_init_returns(swarm):
    for _ in range(5):
        shoal(swarm, "m1", "swarm", "leave", "--force")
        node = swarm.ask("m1", "POST", "/swarm/init", {"AdvertiseAddr": "10.200.0.1", "ListenAddr": "0.0.0.0"})
        first = swarm.get("m1", f"/nodes/{node}")
        assert first["Status"]["State"] == "ready"
        assert_stays("the node's version",
                     lambda: swarm.get("m1", f"/nodes/{node}")["Version"] == first["Version"], 0.3)


@pytest.mark.parametrize("flag, fields", [
    ("--data-path-port", {"DataPathPort": 4999}),
    ("--default-addr-pool", {"DefaultAddrPool": ["10.77.0.0/16"]}),
    ("--availability", {"Availability": "drain"}),
    ("--task-history-limit", {"Spec": {"Orchestration": {"TaskHistoryRetentionLimit": 9}}})])
def test_a_recovery_refuses_a_flag_that_it_would_ignore(swarm, flag, fields):
    with pytest.raises(Refused, match=f"{flag} cannot be used with --force-new-cluster"):
        swarm.ask("m1", "POST", "/swarm/init", {"ForceNewCluster": True, **fields})


def test_a_recovery_accepts_the_present_values(swarm):
    shoal(swarm, "m1", "swarm", "init", "--force-new-cluster", "--data-path-port=4789", "--task-history-limit=5")
    assert swarm.get("m1", "/info")["Swarm"]["ControlAvailable"]
