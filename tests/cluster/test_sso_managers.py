"""Signing in across a change of leader, and in a swarm that is restored from a backup."""

import json

import pytest
from accesslib import OperatorCa
from registrylib import listen_in
from ssolib import SECRET, Provider
from swarmlib import Refused
from tokenlib import LISTEN, Client, shoal
from trafficlib import HUB, host
from waiting import wait_for

pytestmark = pytest.mark.slow
FLAGS, VERIFIER = (LISTEN, "--tls-swarm", f"--no-proxy={HUB}"), "v" * 43


def provider_of(swarm, tmp_path):
    return Provider(listen_in(host(swarm, "hub"), HUB, 8443), OperatorCa(tmp_path / "provider"))


def begin(swarm, provider, node, ca):
    """Returns the path that finishes a sign-in, once the node can start one."""
    stranger = Client(swarm, ca=ca)
    wait_for(f"{node} knows the provider",
             lambda: provider.url in stranger.ask(node, path="/oidc/login/providers").body, 60, passing=(OSError,))
    return provider.login_path(lambda path: stranger.ask(node, path=path).body, VERIFIER)


def test_a_sign_in_outlives_the_leader_that_started_it(make_cluster, tmp_path):
    swarm = make_cluster(3, 0, *FLAGS)
    with provider_of(swarm, tmp_path) as provider:
        ca, old = swarm.get("m1", "/access/ca")["Certificates"], swarm.leader()
        swarm.ask(old, "PUT", "/oidc/rules/shop", provider.rule())
        others = [node for node in swarm.managers if node != old]
        for node in others:
            Client(swarm, ca=ca).wait_status(node, 401)
        paths = [begin(swarm, provider, old, ca) for _ in others]
        swarm.tool("kill", old)
        for node, path in zip(others, paths):
            wait_for(f"{node} has a new leader", lambda n=node: any(
                m["ManagerStatus"].get("Leader") and m["Description"]["Hostname"] != old
                for m in swarm.get(n, "/nodes")), 90, passing=(Refused, OSError))
            issued = Client(swarm, VERIFIER, ca=ca).ask(node, "POST", path)
            assert issued.status == 201, issued
            assert Client(swarm, json.loads(issued.body)["Token"], ca=ca).ask(node).status == 200


def test_a_backup_keeps_the_client_secret_and_nobody_signs_in_before_the_confirmation(make_cluster, tmp_path):
    swarm, file, key = make_cluster(2, 0, *FLAGS, formed=False), tmp_path / "backup", tmp_path / "key"
    swarm.ask("m1", "POST", "/swarm/init", {"ListenAddr": "0.0.0.0:2377"}, 60)
    with provider_of(swarm, tmp_path) as provider:
        swarm.ask("m1", "PUT", "/oidc/rules/shop", provider.rule())
        ca = swarm.get("m1", "/access/ca")["Certificates"]
        issued = Client(swarm, VERIFIER, ca=ca).ask("m1", "POST", begin(swarm, provider, "m1", ca))
        ann = Client(swarm, json.loads(issued.body)["Token"], ca=ca)
        assert ann.ask("m1", "PUT", "/follows/shop", {"Spec": {"URL": f"{provider.url}/shop.git"}}).status == 200
        shoal(swarm, "m1", "swarm", "backup", "--key-file", str(key), str(file))
        assert SECRET.encode() not in file.read_bytes()
        restore = "swarm", "restore", "--key-file", str(key), str(file)
        assert "`shoal token confirm`" in shoal(swarm, "m2", *restore, "--dry-run")
        assert "`shoal token confirm`" in shoal(swarm, "m2", *restore)
        ca = swarm.get("m2", "/access/ca")["Certificates"]

        def sign_in():
            return Client(swarm, VERIFIER, ca=ca).ask("m2", "POST", begin(swarm, provider, "m2", ca))

        for refused in sign_in(), ann.ask("m2"):
            assert refused.status == 403 and "`shoal token confirm`" in refused.body, refused
        follow, = swarm.get("m2", "/follows")
        assert follow["State"] == "blocked" and "`shoal token confirm`" in follow["Message"]
        shoal(swarm, "m2", "token", "confirm")
        assert sign_in().status == 201 and swarm.get("m2", "/follows")[0]["State"] != "blocked"
