"""A deploy token on a follower, whose tasks run on the leader. tests/host/test_visibility.py has the details."""

import http.client
import json

import pytest
from swarmlib import IMAGE
from tokenlib import LISTEN, Client, token

pytestmark = [pytest.mark.swarm(2, 0, LISTEN, "--tls-swarm"), pytest.mark.slow]


def test_a_follower_serves_only_the_tokens_stack(swarm):
    leader = swarm.leader()
    follower, = set(swarm.managers) - {leader}
    node = swarm.get(leader, "/info")["Swarm"]["NodeID"]
    start = swarm.get(leader, "/nodes/" + node)["Version"]["Index"]
    clients, ids = {}, {}
    for stack in ("bank", "shop"):
        client = clients[stack] = Client(swarm, token(swarm, stack, "deploy", Stacks=[stack], Grants=["exec"]))
        for manager in swarm.managers:
            client.wait_status(manager, 200)
        created = client.ask(follower, "POST", "/services/create", {
            "Name": f"{stack}_web",
            "Labels": {"com.docker.stack.namespace": stack, "shoal.autoscale.max": "1", "shoal.autoscale.cpu": "70"},
            "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "Command": ["sh", "-c", f"echo {stack}; sleep 1000"]},
                             "Resources": {"Reservations": {"NanoCPUs": 10**7}},
                             "Placement": {"Constraints": [f"node.id=={node}"]}}})
        assert created.status == 201, created.body
        ids[stack] = json.loads(created.body)["ID"]
        swarm.wait_running(follower, f"{stack}_web", 1)

    shop = clients["shop"]
    for method, path, body, status in [("GET", "/services/{}_web/autoscale", None, 200),
                                       ("GET", "/services/{}_web/logs?stdout=1", None, 200),
                                       ("POST", "/tasks/{}_web.1/exec", {"Cmd": ["true"]}, 201),
                                       ("DELETE", "/services/{}_web", None, 200)]:
        assert shop.ask(follower, method, path.format("bank"), body).status == 404, path
        assert shop.ask(follower, method, path.format("shop"), body).status == status, path

    for manager in swarm.managers:
        with shop.connect(manager) as sock, http.client.HTTPResponse(sock) as watch:
            shop.send(sock, "GET", f"/watch?from={start}")
            watch.begin()
            line = {}
            while (line.get("kind"), line.get("action")) != ("service", "remove"):
                text = watch.readline().decode()
                assert "bank" not in text and ids["bank"] not in text
                line = json.loads(text)
            assert line["id"] == ids["shop"]
