"""Tokens and the API's certificates through changes of role, recovery, wrong clocks and the operator's own CA."""

import os
import signal
import ssl
import subprocess

import pytest
from clocklib import DAY_S, ClockCluster
from recoverylib import form
from tokenlib import LISTEN, Client, is_closed, shoal, token, wait_closed
from waiting import wait_for

pytestmark = pytest.mark.slow


def test_demotion_and_leaving_end_a_managers_tokens(make_cluster):
    """A request that ends its own access has LIMIT_TOKEN_FAREWELL_MS for its response."""
    swarm = make_cluster(2, 0, LISTEN, "--tls-swarm")
    client = Client(swarm, token(swarm, "admin"))
    client.wait_status("m2", 200)
    streams = {"events": client.stream("m2", "GET", "/events")}
    shoal(swarm, "m1", "node", "demote", "m2")
    wait_closed(streams)
    with pytest.raises(OSError):
        client.ask("m2")
    assert any("--tls-swarm" in warning for warning in swarm.get("m2", "/info")["Warnings"])
    shoal(swarm, "m1", "node", "promote", "m2")
    client.wait_status("m2", 200)
    streams = {"events": client.stream("m2", "GET", "/events")}
    assert client.ask("m2", "POST", "/swarm/leave?force=true").status == 200
    wait_closed(streams)


def test_tokens_survive_restart_unlock_recovery_and_restore(make_cluster, tmp_path):
    names = [f"--tls-san=name{n}.test" for n in range(120)]  # leaves little of LIMIT_SERVER_NAMES
    swarm = make_cluster(3, 0, LISTEN, "--tls-swarm", *names, formed=False)
    form(swarm, "m1", "m2")
    secret = shoal(swarm, "m1", "token", "create", "ci", "--role=read", "--cert-dir", tmp_path / "certs")
    clients = Client(swarm, secret), Client(swarm, certs=tmp_path / "certs")

    def accepted(node):
        for client in clients:
            client.wait_status(node, 200, "/services")

    accepted("m2")
    swarm.ask("m1", "PUT", "/oidc/rules/jobs",
              {"Issuer": "https://127.0.0.1:9", "Audience": "swarm", "Claims": ["sub=job"], "Role": "read"})
    shoal(swarm, "m1", "swarm", "backup", "--key-file", tmp_path / "key", tmp_path / "backup")
    swarm.tool("kill", "m1", "m2")
    swarm.tool("start", "m1")
    assert "has revoked them: ci, jobs:*" in shoal(swarm, "m1", "swarm", "recover", "--force")
    accepted("m1")
    shoal(swarm, "m1", "swarm", "update", "--autolock=true")
    key = swarm.get("m1", "/swarm/unlockkey")
    swarm.tool("stop", "m1")
    swarm.tool("start", "m1")
    swarm.ask("m1", "POST", "/swarm/unlock", key)
    accepted("m1")
    restored = shoal(swarm, "m3", "swarm", "restore", "--key-file", tmp_path / "key", tmp_path / "backup")
    assert "API tokens:   ci, jobs:*\n" in restored and "`shoal token confirm`" in restored
    for client in clients:
        client.wait_status("m3", 403, "/services")
    shoal(swarm, "m3", "token", "confirm")
    accepted("m3")


def test_wrong_clocks(make_cluster):
    swarm = make_cluster(3, 0, LISTEN, "--tls-swarm", formed=False, kind=ClockCluster)
    swarm.restart(*swarm.nodes)
    form(swarm, "m1", "m2", "m3")
    slow = next(node for node in swarm.managers if node != swarm.leader())
    Client(swarm).wait_status(slow, 401)
    swarm.clock(slow, -1800)
    Client(swarm, token(swarm, "brief", ExpiresIn=10**9)).wait_status(slow, 401)

    client = Client(swarm)
    client.context.check_hostname = False
    client.context.verify_mode = ssl.CERT_NONE

    def certificate():
        with client.connect("m1") as sock:
            return sock.getpeercert(binary_form=True)

    swarm.clock(slow, 0)
    first = certificate()
    swarm.clocks(46 * DAY_S)
    wait_for("a renewed certificate", lambda: certificate() != first, 60)


def issue(directory, name, issuer, key, *extensions, subject=None, days=30):
    """Creates NAME/cert.pem, which includes the issuer's chain, and NAME/key.pem."""
    path = directory / name
    path.mkdir()
    signer = ["-CA", issuer / "cert.pem", "-CAkey", issuer / "key.pem"] if issuer else []
    subprocess.run(["openssl", "req", "-x509", "-config", os.devnull, "-nodes", "-newkey", key, "-days", str(days),
                    "-subj", subject or f"/CN={name}", "-keyout", path / "key.pem", "-out", path / "cert.pem", *signer,
                    *(f"-addext={extension}" for extension in extensions)], check=True, capture_output=True)
    if issuer:
        (path / "cert.pem").write_text((path / "cert.pem").read_text() + (issuer / "cert.pem").read_text())
    return path


def test_the_operators_ca(make_cluster, tmp_path):
    is_ca, for_clients = "basicConstraints=critical,CA:TRUE", "extendedKeyUsage=clientAuth"
    root, other = issue(tmp_path, "root", None, "rsa:2048", is_ca), issue(tmp_path, "other", None, "ed25519", is_ca)
    middle = issue(tmp_path, "middle", root, "ed25519", is_ca, days=2)
    roots = tmp_path / "roots.pem"
    roots.write_text((root / "cert.pem").read_text() + (other / "cert.pem").read_text())
    swarm = make_cluster(1, 0, LISTEN, "--tls-swarm", "--tlsverify", f"--tlscacert={roots}", formed=False,
                         kind=ClockCluster)
    swarm.restart("m1")
    form(swarm, "m1")

    def client(name, *args, bearer=None, **options):
        return Client(swarm, bearer, issue(tmp_path, name, *args, **options))

    chained, direct = client("chained", middle, "rsa:2048", for_clients), client("direct", other, "ed25519")
    chained.wait_status("m1", 200, "/tokens")
    assert client("server", root, "ed25519", "extendedKeyUsage=serverAuth").ask("m1").status == 401
    assert client("stranger", None, "ed25519", for_clients).ask("m1").status == 401
    assert client("by-leaf", tmp_path / "chained", "ed25519", for_clients).ask("m1").status == 401
    assert client("node", root, "ed25519", subject="/O=swarm/OU=swarm-worker/CN=node").ask("m1").status == 401
    reader = shoal(swarm, "m1", "token", "create", "reader", "--role=read", "--cert-dir", tmp_path / "reader")
    assert Client(swarm, reader, tmp_path / "direct").ask("m1", path="/tokens").status == 403

    kept, lost = chained.stream("m1", "GET", "/events"), direct.stream("m1", "GET", "/events")
    roots.write_text((root / "cert.pem").read_text() + (tmp_path / "reader/ca.pem").read_text())
    os.kill(swarm.daemon("m1"), signal.SIGHUP)
    wait_closed({"the client of the removed CA": lost})
    assert direct.ask("m1").status == 401 and not is_closed(kept)
    assert Client(swarm, certs=tmp_path / "reader").ask("m1", path="/tokens").status == 403

    swarm.clock("m1", 3 * DAY_S)
    wait_closed({"the client of the expired intermediate": kept})
    assert chained.ask("m1").status == 401
