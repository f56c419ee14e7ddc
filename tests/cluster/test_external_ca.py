"""External CAs: a real cfssl server, and a mock that fails in every way."""

import contextlib
import json
import shutil
import subprocess

import pytest
from calib import (MockCa, Root, behind, configure, docker, docker_ok, openssl, rotate, trust_root, wait_behind,
                   wait_connected, wait_rotated)
from clocklib import DAY_S, ClockCluster
from managerlib import set_role, wait_manager
from recoverylib import TIMERS, directory, form, join, shoal, succeed, wait_error
from swarmlib import Refused
from trafficlib import HUB, dial, host, node_address
from waiting import wait_for

pytestmark = pytest.mark.timers(TIMERS)

CFSSL_CONFIG = {"signing": {
    "default": {"expiry": "720h", "usages": ["digital signature", "server auth", "client auth"]},
    "profiles": {"CA": {"expiry": "87600h", "usages": ["cert sign", "crl sign"], "is_ca": True,
                        "ca_constraint": {"is_ca": True}}},
}}


def issuer(swarm, node):
    return openssl("x509", "-noout", "-issuer", "-in", directory(swarm, node) / "identity.pem")


def externals(swarm):
    return swarm.get("m1", "/swarm")["Spec"]["CAConfig"].get("ExternalCAs")


@contextlib.contextmanager
def cfssl(swarm, root, clients):
    """Yields the value of --external-ca for a cfssl server that demands a certificate from one of `clients`."""
    cert, key = root.server_files()
    (root.dir / "config.json").write_text(json.dumps(CFSSL_CONFIG))
    (root.dir / "clients.pem").write_text("".join(clients))
    with subprocess.Popen(["nsenter", f"--net={host(swarm, 'hub')}", "cfssl", "serve", "-address", HUB,
                           "-ca", root.cert_file, "-ca-key", root.key_file, "-config", root.dir / "config.json",
                           "-tls-cert", cert, "-tls-key", key, "-mutual-tls-ca", root.dir / "clients.pem"],
                          stdin=subprocess.DEVNULL) as server:
        try:
            wait_for("cfssl listens", lambda: dial(host(swarm, "hub"), HUB, 8888), passing=(OSError,)).close()
            yield f"protocol=cfssl,url=https://{HUB}:8888/api/v1/cfssl/sign"
        finally:
            server.kill()


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("cfssl"), reason="needs cfssl")
def test_rotation_to_and_from_cfssl(make_cluster):
    swarm = make_cluster(2, 1, formed=False)
    form(swarm, "m1", "m2")
    root = Root(swarm.base, "/CN=swarm-ca")
    with cfssl(swarm, root, [root.cert, trust_root(swarm, "m1")]) as flag:
        docker_ok(swarm, "m2", "swarm", "ca", "--rotate", "-q", "--ca-cert", root.cert_file, "--external-ca", flag)
        assert trust_root(swarm, "m1") == root.cert
        join(swarm, "w1", "m1")
        succeed(swarm, "m1", "swarm", "backup", "--key-file", swarm.base / "key", swarm.base / "backup")

        swarm.tool("kill", "m2")  # the recovered manager has no key to issue its certificate with
        wait_for("m1 is recovered", lambda: shoal(swarm, "m1", "swarm", "recover").returncode == 0, 60)
        swarm.tool("start", "m2")
        wait_connected(swarm, "m1", *swarm.nodes)

        other = Root(swarm.base)
        done = docker(swarm, "m1", "swarm", "ca", "--rotate", "--ca-cert", other.cert_file, "--external-ca", flag)
        assert "from one external CA to a different external CA" in done.stdout
        docker_ok(swarm, "m1", "swarm", "ca", "--rotate", "-q")
    assert trust_root(swarm, "m1") != root.cert and not behind(swarm, "m1") and not externals(swarm)

    restore = ("swarm", "restore", "--key-file", swarm.base / "key")
    succeed(swarm, "m2", "swarm", "leave", "--force")
    done = shoal(swarm, "m2", *restore, "--take-over", swarm.base / "backup")
    assert done.returncode and "only an external CA has the swarm's root key" in done.stdout
    succeed(swarm, "m2", *restore, swarm.base / "backup")
    assert trust_root(swarm, "m2") != root.cert
    wait_connected(swarm, "m2", "m2")


def test_an_external_ca_signs_although_the_swarm_has_the_key(make_cluster):
    swarm = make_cluster(1, 1, formed=False)
    root = Root(swarm.base)
    with MockCa(swarm, root, [root.cert]) as ca:
        entries = [ca.entry("/garbage", CACert=""), ca.entry(Options={"profile": "nodes"})]
        config = {"SigningCACert": root.cert, "SigningCAKey": root.key, "ExternalCAs": entries}
        swarm.ask("m1", "POST", "/swarm/init", {"ListenAddr": "0.0.0.0:2377", "Spec": {"CAConfig": config}})
        assert trust_root(swarm, "m1") == root.cert and externals(swarm) == entries
        join(swarm, "w1", "m1")
        node = swarm.node_id("w1")
        assert [path for path, _ in ca.requests] == ["/garbage", "/sign"]
        request = ca.requests[-1][1]
        assert request["profile"] == "nodes" and request["hosts"] == ["swarm-worker", node]
        names = [{"O": swarm.get("m1", "/swarm")["ID"], "OU": "swarm-worker"}]
        assert request["subject"] == {"CN": node, "names": names}

    docker_ok(swarm, "m1", "swarm", "update", "--task-history-limit", "3")
    version = swarm.get("m1", "/swarm")["Version"]["Index"]  # docker-py sends only what changes
    swarm.ask("m1", "POST", f"/swarm/update?version={version}", {"CAConfig": {"NodeCertExpiry": DAY_S * 10**9}})
    assert externals(swarm) == entries
    for reason, wrong in {
        "only cfssl": [ca.entry(Protocol="acme")],
        "https://HOST": [ca.entry(URL=f"http://{HUB}/")],
        "without credentials": [ca.entry(URL=f"https://user:word@{HUB}/")],
        "unknown option": [ca.entry(Options={"a": "b"})],
        "not a PEM": [ca.entry(CACert="x")],
        "at most 16": [ca.entry()] * 17,  # LIMIT_EXTERNAL_CAS
    }.items():
        with pytest.raises(Refused, match=reason):
            configure(swarm, "m1", ExternalCAs=wrong)
    configure(swarm, "m1", ExternalCAs=[])
    assert not externals(swarm)
    configure(swarm, "m1", ExternalCAs=entries)
    swarm.update("m1", "/swarm", lambda spec: spec["CAConfig"].pop("ExternalCAs"))  # as Go clients do
    assert not externals(swarm)


@pytest.mark.slow
def test_a_faulty_external_ca_changes_nothing(make_cluster):
    swarm = make_cluster(1, 0)
    root, before = Root(swarm.base), swarm.get("m1", "/swarm")["TLSInfo"]
    with MockCa(swarm, root, [before["TrustRoot"]]) as ca, MockCa(swarm, root, [root.cert]) as stranger, \
            MockCa(swarm, ca.other, [before["TrustRoot"]]) as impostor:
        for reason, entry in {
            "not JSON": ca.entry("/garbage"),
            "larger than": ca.entry("/huge"),
            "no valid certificate": ca.entry("/empty"),
            "another key": ca.entry("/other-key"),
            "its subject is not": ca.entry("/other-name"),
            "unusable certificate": ca.entry("/other-root"),
            "is a CA certificate": ca.entry("/ca"),
            "client and server": ca.entry("/client-only"),
            "within 5 s": ca.entry("/hang"),  # LIMIT_EXTERNAL_CA_MS
            "its TLS certificate": impostor.entry(CACert=root.cert),
            f"external CA https://{HUB}:{stranger.port}": stranger.entry(),
        }.items():
            with pytest.raises(Refused, match=reason) as refusal:
                configure(swarm, "m1", SigningCACert=root.cert, ExternalCAs=[entry])
            assert refusal.value.status == 400
        assert not impostor.requests and not stranger.requests
    assert swarm.get("m1", "/swarm")["TLSInfo"] == before and not externals(swarm)


@pytest.mark.slow
def test_nodes_wait_for_an_external_ca_that_is_down(make_cluster):
    swarm = make_cluster(1, 2, formed=False)
    form(swarm, "m1", "w1")
    root = Root(swarm.base)
    with MockCa(swarm, root, [root.cert, trust_root(swarm, "m1")]) as ca:
        configure(swarm, "m1", SigningCACert=root.cert, ExternalCAs=[ca.entry()])
        wait_rotated(swarm, "m1")
        wait_for("no cross-signed certificates", lambda: all(
            (directory(swarm, node) / "identity.pem").read_text().count("BEGIN CERT") == 1 for node in ("m1", "w1")))
        with pytest.raises(Refused, match="needs an external CA"):
            configure(swarm, "m1", ExternalCAs=[])
        # Each certificate now takes longer than a node waits before it asks again.
        configure(swarm, "m1", ExternalCAs=[ca.entry("/hang"), ca.entry()])

        ca.down = True
        set_role(swarm, "m1", "w1", "manager")
        token = swarm.get("m1", "/swarm")["JoinTokens"]["Worker"]
        done = docker(swarm, "w2", "swarm", "join", "--token", token, node_address("m1"))
        assert "all 2 external CAs failed" in done.stdout and "HSM ?[2Joffline" in done.stdout
        assert len(swarm.get("m1", "/nodes")) == 2
        wait_for("w1 says why", lambda: "offline" in swarm.log("w1"), 60)
        with pytest.raises(Refused, match="cannot cross-sign"):
            rotate(swarm, "m1")

        ca.down = False
        join(swarm, "w2", "m1")
        wait_manager(swarm, "m1", "w1")
        assert "Example Root" in issuer(swarm, "w1")

    configure(swarm, "m1", SigningCACert=root.cert, SigningCAKey=root.key, ExternalCAs=[])
    rotate(swarm, "m1")
    wait_rotated(swarm, "m1")


@pytest.mark.slow
def test_recovery_on_a_manager_that_missed_the_switch(make_cluster):
    swarm = make_cluster(3, 1)
    root, lost = Root(swarm.base), [swarm.node_id("m1"), swarm.node_id("m2")]
    with MockCa(swarm, root, [root.cert, trust_root(swarm, "m1")]) as ca:
        swarm.tool("kill", "w1")
        configure(swarm, "m1", SigningCACert=root.cert, ExternalCAs=[ca.entry()])
        wait_behind(swarm, "m3", "w1")
        swarm.tool("kill", "m3")
        swarm.tool("start", "w1")
        wait_for("w1 drops the old root", lambda: (directory(swarm, "w1") / "roots.pem").read_text() == root.cert, 60)
        swarm.tool("kill", "m1", "m2")
        ca.down = True  # it may also have stopped accepting clients of the old root
        swarm.tool("start", "m3")
        wait_for("m3 is recovered", lambda: shoal(swarm, "m3", "swarm", "recover").returncode == 0, 60)
        for node in lost:
            swarm.ask("m3", "DELETE", f"/nodes/{node}?force=1")
        wait_connected(swarm, "m3", "m3", "w1")
        ca.down = False
        wait_rotated(swarm, "m3")


@pytest.mark.slow
def test_init_with_a_root_whose_key_stays_outside(make_cluster):
    swarm = make_cluster(1, 1, formed=False)
    root = Root(swarm.base)
    with MockCa(swarm, root, [root.cert]) as ca:
        config = {"SigningCACert": root.cert, "ExternalCAs": [ca.entry()]}
        swarm.ask("m1", "POST", "/swarm/init", {"ListenAddr": "0.0.0.0:2377", "Spec": {"CAConfig": config}})
        assert swarm.get("m1", "/swarm")["RootRotationInProgress"]
        ca.context.load_verify_locations(cadata=trust_root(swarm, "m1"))
        wait_rotated(swarm, "m1")
        join(swarm, "w1", "m1")
        assert trust_root(swarm, "m1") == root.cert


@pytest.mark.slow
@pytest.mark.timers("cert-check=1s")
def test_the_key_revives_a_swarm_whose_certificates_have_expired(make_cluster):
    swarm = make_cluster(1, 1, kind=ClockCluster)
    root = Root(swarm.base)
    with MockCa(swarm, root, [root.cert, trust_root(swarm, "m1")]) as ca:
        configure(swarm, "m1", SigningCACert=root.cert, ExternalCAs=[ca.entry()])
        wait_rotated(swarm, "m1")
    swarm.tool("stop", *swarm.nodes)
    swarm.clocks(40 * DAY_S)
    swarm.tool("start", *swarm.nodes)
    wait_error(swarm, "m1", "expired")
    configure(swarm, "m1", SigningCACert=root.cert, SigningCAKey=root.key, ExternalCAs=[])
    wait_connected(swarm, "m1", *swarm.nodes)
