"""The exchange of identity tokens on three managers."""

import json

import pytest
from accesslib import OperatorCa
from oidclib import Issuer
from tokenlib import LISTEN, Client, wait_closed
from trafficlib import HUB, TCP, host, socket_in

pytestmark = [pytest.mark.slow, pytest.mark.swarm(3, 0, LISTEN, "--tls-swarm", f"--no-proxy={HUB}")]


def test_every_manager_exchanges_at_once_and_revokes_with_the_rule(swarm, tmp_path):
    for node in swarm.managers:
        Client(swarm).wait_status(node, 401)
    listener = socket_in(host(swarm, "hub"), TCP)
    listener.bind((HUB, 0))
    listener.listen()
    with Issuer(listener, OperatorCa(tmp_path / "issuer")) as issuer:
        job, csr = Client(swarm, issuer.token()), (issuer.ca.root / "issuer.csr").read_text()
        for node in swarm.managers:
            swarm.ask("m2", "PUT", "/oidc/rules/ci", issuer.rule())
            answer = job.ask(node, "POST", "/oidc/rules/ci/token", {"CSR": csr})
            assert answer.status == 201, answer
            client = Client(swarm, json.loads(answer.body)["Token"])
            streams = {other: client.stream(other, "GET", "/events") for other in swarm.managers}
            swarm.ask("m3", "DELETE", "/oidc/rules/ci")
            assert job.ask(node, "POST", "/oidc/rules/ci/token").status == 401
            wait_closed(streams)
