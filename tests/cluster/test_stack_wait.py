"""Waiting for a stack's verdict on a manager that is not the leader."""

import json

import pytest
from swarmlib import IMAGE, Refused

pytestmark = [pytest.mark.swarm(3, 0), pytest.mark.slow]
WAIT = "wait=1&progress=0"


def test_a_follower_reports_success_and_an_automatic_rollback(swarm):
    def deploy(command):
        web = {"image": IMAGE, "command": command, "stop_grace_period": "0s",
               "deploy": {"mode": "global", "update_config": {"monitor": "200ms", "failure_action": "rollback"},
                          "rollback_config": {"monitor": "200ms"}}}
        return swarm.ask(follower, "PUT", f"/stacks/shop?resolve-image=never&{WAIT}",
                         {"Files": {"compose.yaml": json.dumps({"services": {"web": web}})}})

    follower = next(node for node in swarm.managers if node != swarm.leader())
    assert deploy("sleep 1000")["Verdict"]["Services"][0]["Ready"] == 3
    with pytest.raises(Refused, match="rolled back") as refusal:
        deploy("/missing")
    assert refusal.value.status == 424
    assert swarm.get(follower, "/stacks/shop")["Drift"][0]["State"] == "changed"
    assert swarm.ask(follower, "POST", f"/stacks/shop/rollback?{WAIT}")["Verdict"]["State"] == "succeeded"
    assert swarm.get(follower, "/stacks/shop")["Drift"] == []
