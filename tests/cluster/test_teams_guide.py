"""Runs the commands of docs/operating/teams.md, with the test cluster's address and image."""

import manuallib
import pytest
from swarmlib import IMAGE, TOOL, TOP
from tokenlib import LISTEN, Client
from trafficlib import node_address

PAGE = TOP / "docs/operating/teams.md"
reader = manuallib.reader


@pytest.mark.slow
def test_a_team_is_admitted_deploys_and_leaves(reader, make_cluster):
    swarm = make_cluster(1, 1, LISTEN, "--tls-swarm")
    Client(swarm).wait_status("m1", 401)
    (reader.checkout / "stack.yml").write_text(manuallib.blocks(PAGE, "yaml")[0].replace("shop/web:1", IMAGE))
    reader.enter = [str(TOOL), "--dir", str(swarm.dir), "in", "m1", "env", "-i", f"PATH={reader.env['PATH']}",
                    f"DOCKER_HOST=unix://{swarm.socket('m1')}"]
    for command, expected in manuallib.steps(PAGE):
        reader.check(command.replace("swarm.example.com", node_address("m1"))
                     .replace("stack deploy", "stack deploy --resolve-image never"), expected)
    assert "StackDeploy" in reader.prepare("shoal audit --filter caller=shop")
    assert "node.role==worker --userns" in reader.prepare("shoal token create blog --role deploy --stack blog")
