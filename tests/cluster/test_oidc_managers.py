"""The exchange of identity tokens on three managers."""

import contextlib
import json
import ssl

import pytest
from accesslib import OperatorCa, exchange
from oidclib import Issuer
from proxylib import NO_CA, connect, enable, fetch, wait_served
from tokenlib import LISTEN, Client, wait_closed
from trafficlib import HUB, TCP, host, node_address, socket_in

pytestmark = [pytest.mark.slow, pytest.mark.swarm(3, 0, LISTEN, "--tls-swarm", f"--no-proxy={HUB}")]
UI = "ui.localhost"


@pytest.fixture
def issuer(swarm, tmp_path):
    for node in swarm.managers:
        Client(swarm).wait_status(node, 401)
    listener = socket_in(host(swarm, "hub"), TCP)
    listener.bind((HUB, 0))
    listener.listen()
    with Issuer(listener, OperatorCa(tmp_path / "issuer")) as made:
        yield made


def test_every_manager_exchanges_at_once_and_revokes_with_the_rule(swarm, issuer):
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


@pytest.mark.exclusive
def test_invalid_exchanges_do_not_fill_a_followers_queue(swarm, issuer):
    """It runs alone, because all clients must connect within LIMIT_TLS_PROBATION_MS."""
    follower = next(node for node in swarm.managers if node != swarm.leader())
    swarm.ask(follower, "PUT", "/oidc/rules/ci", issuer.rule())
    token = issuer.token()
    assert Client(swarm, token).ask(follower, "POST", "/oidc/rules/ci/token").status == 201
    context = ssl.create_default_context(cadata=swarm.get("m1", "/access/ca")["Certificates"])
    address, tokens = node_address(follower), ["x"] * 180 + [token]  # more than LIMIT_TOKEN_WAITERS
    with contextlib.ExitStack() as stack:
        clients = []
        for i in range(len(tokens)):
            s = socket_in(host(swarm, follower), TCP)
            s.settimeout(30)
            s.bind((f"127.2.0.{1 + i % 25}", 0))
            s.connect((address, 2376))
            clients.append(stack.enter_context(context.wrap_socket(s, server_hostname=address)))
        for s, text in zip(clients, tokens):
            s.sendall(f"POST /oidc/rules/ci/token HTTP/1.1\r\nHost: m\r\nAuthorization: Bearer {text}\r\n\r\n".encode())
        assert [int(s.recv(12)[9:]) for s in clients] == [401] * 180 + [201]


def test_a_job_exchanges_under_the_proxys_ui_name(swarm, issuer):
    swarm.ask("m1", "POST", "/proxy", {"ACME": {"Directory": NO_CA}})
    swarm.ask("m1", "PUT", "/oidc/rules/proxied", issuer.rule())
    enable(swarm, "--ui-host", UI)
    wait_served(swarm, "m2", UI, "/ui/")
    with contextlib.closing(connect(swarm, "m2", UI)) as c:
        r = exchange(c, "POST", "/oidc/rules/proxied/token", None, {"Authorization": f"Bearer {issuer.token()}"})
    assert r.status == 201, r.body
    for token, status in (r.json["Token"], 200), (issuer.token(), 401):
        assert fetch(swarm, "m2", UI, "/services", {"Authorization": f"Bearer {token}"}).status == status
    callers = [record["Caller"] for record in swarm.get("m2", "/audit?tail=all")]
    assert [c["Address"].split(":")[0] for c in callers if c.get("Name") == "proxied"] == [HUB]
