"""The leader applies a token's permissions to writes that arrive through another manager."""

import json

from swarmlib import IMAGE
from tokenlib import LISTEN, Client, token
from waiting import wait_for

LABELS = {"com.docker.stack.namespace": "shop"}


def spec_with(*mounts):
    return {"Name": "shop_web", "Labels": LABELS, "TaskTemplate": {"ContainerSpec": {
        "Image": IMAGE, "StopGracePeriod": 0, "Mounts": [{"Target": "/m", **mount} for mount in mounts]}}}


def test_a_write_through_a_follower_is_checked(make_cluster):
    swarm = make_cluster(2, 0, LISTEN, "--tls-swarm")
    leader = swarm.leader()
    follower = next(node for node in swarm.managers if node != leader)
    swarm.service(leader, "blog_db", 0)
    ci = Client(swarm, token(swarm, "ci", "deploy", Stacks=["shop"]))
    ci.wait_status(follower, 200)

    def update(spec, query=""):
        version = swarm.get(leader, "/services/shop_web")["Version"]["Index"]
        return ci.ask(follower, "POST", f"/services/shop_web/update?version={version}{query}", spec)

    def refused(answer):
        assert answer.status == 403, answer
        assert json.loads(answer.body)["message"].endswith("Mounts[0].Source needs the grant bind=/srv")

    bind, own = spec_with({"Type": "bind", "Source": "/srv"}), spec_with({"Type": "volume", "Source": "shop_data"})
    refused(ci.ask(follower, "POST", "/services/create", bind))
    assert ci.ask(follower, "POST", "/services/create", own).status == 201
    swarm.wait_running(leader, "shop_web", 1)
    refused(update(bind))
    swarm.update(follower, "/services/shop_web", {**bind, "UpdateConfig": {"Monitor": 10**8}})
    wait_for("the bind is the last good version",
             lambda: swarm.get(leader, "/services/shop_web")["Deployment"]["State"] == "succeeded")
    swarm.scale(follower, "shop_web", 0)
    assert update(own).status == 200
    assert "GoodVersion" not in swarm.get(leader, "/services/shop_web")["Deployment"]  # a failure would start the bind
    refused(update(own, "&rollback=previous"))
    assert ci.ask(follower, "DELETE", "/services/blog_db").status == 404
    assert ci.ask(follower, "DELETE", "/services/shop_web").status == 200
    assert [s["Spec"]["Name"] for s in swarm.get(leader, "/services")] == ["blog_db"]
