"""Rotation of the swarm's root certificate, while nodes fail, restart, join and change their roles."""

import base64
import re
import ssl

import docker as docker_py
import pytest
from calib import (CA_EXTENSIONS, Root, behind, configure, docker, docker_ok, openssl, rotate, trust_root, wait_behind,
                   wait_connected, wait_rotated)
from managerlib import promote, set_role, wait_worker
from recoverylib import TIMERS, directory, form, info, join, succeed, wait_error
from swarmlib import Refused
from trafficlib import answering, dial, host, inside, node_address, published, talk, vip, wait_reached
from waiting import wait_for

pytestmark = [pytest.mark.swarm(1, 1), pytest.mark.timers(TIMERS)]

RSA = ("-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048")


def curve(name):
    return "-algorithm", "EC", "-pkeyopt", f"ec_paramgen_curve:{name}"


def huge_rsa_key(bits):
    """Returns a well-formed PKCS#1 key that cannot sign, because generating a real one takes minutes."""
    modulus = b"\0" + b"\xff" * (bits // 8)
    body = b"\2\1\0\2\x82" + len(modulus).to_bytes(2, "big") + modulus + b"\2\1\3" * 7
    text = base64.encodebytes(b"\x30\x82" + len(body).to_bytes(2, "big") + body).decode()
    return f"-----BEGIN RSA PRIVATE KEY-----\n{text}-----END RSA PRIVATE KEY-----\n"


def stored_roots(swarm, node):
    return (directory(swarm, node) / "roots.pem").read_text()


def test_docker_rotates_the_root_while_tasks_serve(swarm):
    swarm.ask("m1", "POST", "/networks/create", {"Name": "net", "Driver": "overlay"})
    tasks = answering(swarm, "web", 2, networks=["net"], ports=published(8080))
    wait_reached(tasks, host(swarm, "hub"), node_address("w1"), 8080)
    before, processes = swarm.get("m1", "/swarm"), swarm.running("m1", "web")
    old = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    old.check_hostname, old.verify_mode = False, ssl.CERT_NONE
    old.load_cert_chain(directory(swarm, "w1") / "identity.pem")

    with dial(host(swarm, "hub"), node_address("w1"), 8080) as connection:
        served = talk(connection).task
        output = docker_ok(swarm, "m1", "swarm", "ca", "--rotate")
        assert talk(connection).task == served

    after = swarm.get("m1", "/swarm")
    root = after["TLSInfo"]["TrustRoot"]
    assert root != before["TLSInfo"]["TrustRoot"] and output.endswith(root)
    assert not after["RootRotationInProgress"] and not behind(swarm, "m1")
    assert not set(after["JoinTokens"].values()) & set(before["JoinTokens"].values())
    assert [stored_roots(swarm, node) for node in swarm.nodes] == [root, root]
    assert docker_ok(swarm, "m1", "node", "ls", "--format", "{{.TLSStatus}}").split() == ["Ready", "Ready"]
    assert swarm.running("m1", "web") == processes
    wait_reached(tasks, inside(tasks[0]), vip(swarm, "web", -1), 80)
    with pytest.raises(ssl.SSLError, match="ALERT"):
        with old.wrap_socket(dial(host(swarm, "hub"), node_address("m1"), 2377)) as connection:
            connection.recv(1)
    swarm.ask("m1", "DELETE", "/services/web")


@pytest.mark.slow
def test_shoal_shows_the_node_that_blocks_a_rotation(swarm):
    def statuses():
        return succeed(swarm, "m1", "node", "ls", "--format", "{{.TLSStatus}}").splitlines()

    swarm.tool("kill", "w1")
    succeed(swarm, "m1", "swarm", "ca", "--rotate", "--detach", "--cert-expiry", "867240h")  # longer than the root
    wait_for("only w1 is behind", lambda: statuses() == ["Ready", "Needs Rotation"], show=statuses)
    swarm.tool("start", "w1")
    wait_rotated(swarm, "m1")
    assert statuses() == ["Ready", "Ready"]
    wait_for("the log asks for a backup", lambda: "take a new backup" in swarm.log("m1"))


@pytest.mark.slow
def test_docker_py_rotates_once(swarm):
    client = docker_py.DockerClient(f"unix://{swarm.socket('m1')}", version="auto")
    before = trust_root(swarm, "m1")
    client.swarm.update(name="default", ca_force_rotate=77)
    wait_rotated(swarm, "m1")
    assert (root := trust_root(swarm, "m1")) != before
    client.swarm.reload()
    client.swarm.update(name="default", snapshot_interval=5000)  # omits ForceRotate
    assert not swarm.get("m1", "/swarm")["RootRotationInProgress"] and trust_root(swarm, "m1") == root


@pytest.mark.slow
@pytest.mark.parametrize("key, traditional, options", [
    (RSA, True, {"subject": "/O=Example/OU=One/OU=Two/CN=Example RSA"}),
    (curve("P-384"), True, {"subject": "/CN=swarm-ca"}),
    (curve("P-521"), False, {"extensions": ("basicConstraints=CA:TRUE,pathlen:1", "subjectKeyIdentifier=none")}),
    (RSA, False, {"extensions": (*CA_EXTENSIONS, "nameConstraints=excluded;DNS:example.com")}),
])
def test_the_operators_own_root(swarm, key, traditional, options):
    root = Root(swarm.base, key=key, **options)
    if traditional:  # PKCS#1 or SEC1, from a host with other line endings
        root.key_file.write_text(openssl("pkey", "-traditional", stdin=root.key), newline="\r\n")
        root.cert_file.write_text(openssl("x509", "-text", stdin=root.cert), newline="\r\n")
    docker_ok(swarm, "m1", "swarm", "ca", "--rotate", "-q", "--ca-cert", root.cert_file, "--ca-key", root.key_file)
    shown = swarm.get("m1", "/swarm")
    assert shown["TLSInfo"]["TrustRoot"] == root.cert and not behind(swarm, "m1")
    assert not {"SigningCACert", "SigningCAKey"} & set(shown["Spec"]["CAConfig"])
    assert root.key.splitlines()[1] not in swarm.log("m1")
    configure(swarm, "m1", SigningCACert=root.cert, SigningCAKey=root.key)
    assert not swarm.get("m1", "/swarm")["RootRotationInProgress"]
    with pytest.raises(Refused, match="same key"):
        configure(swarm, "m1", SigningCACert=Root(swarm.base, "/CN=Again", root.key).cert, SigningCAKey=root.key)


@pytest.mark.slow
def test_unusable_roots_are_refused(swarm):
    def made(*extra, **options):
        root = Root(swarm.base, **{"extensions": (*CA_EXTENSIONS, *extra), **options})
        return root.cert, root.key

    good, other = Root(swarm.base), Root(swarm.base, "/CN=Other")
    intermediate = other.sign(openssl("req", "-new", "-key", good.key_file, "-subj", "/CN=Sub"), None, *CA_EXTENSIONS)
    before = swarm.get("m1", "/swarm")["TLSInfo"]
    for reason, (cert, key) in {
        "not in PEM format": (good.cert[:200], good.key),
        "not a private key": (good.cert, good.cert),
        "2 certificates": (good.cert + other.cert, good.key),
        "does not match": (good.cert, other.key),
        "needs its certificate": ("", good.key),
        "needs an external CA": (good.cert, ""),
        "is encrypted": (good.cert, openssl("pkey", "-aes128", "-passout", "pass:word", stdin=good.key)),
        "not self-signed": (intermediate, good.key),
        "not a CA": made(extensions=("basicConstraints=CA:FALSE",)),
        "does not allow signing": made(extensions=("basicConstraints=CA:TRUE", "keyUsage=digitalSignature")),
        "path length is 0": made(extensions=("basicConstraints=CA:TRUE,pathlen:0",)),
        "name constraints": made("nameConstraints=critical,permitted;DNS:example.com"),
        "client and server": made("extendedKeyUsage=serverAuth"),
        "critical extension": made("1.2.3.4=critical,ASN1:NULL"),
        "at most 12288 bytes": made("1.2.3.4=ASN1:UTF8:" + "x" * (12 << 10)),  # LIMIT_ROOT_CERT
        "expires too soon": made(days=300),
        "use 2048 to 8192": made(key=("-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:1024")),
        "has 8200 bits": (good.cert, huge_rsa_key(8200)),  # LIMIT_ROOT_KEY_BITS
        "not supported": made(key=("-algorithm", "ED25519")),
    }.items():
        with pytest.raises(Refused, match=reason) as refusal:
            configure(swarm, "m1", SigningCACert=cert, SigningCAKey=key)
        assert refusal.value.status == 400
    assert swarm.get("m1", "/swarm")["TLSInfo"] == before


@pytest.mark.slow
def test_a_rotation_survives_changes_of_the_swarm(make_cluster):
    swarm = make_cluster(3, 3, formed=False)
    form(swarm, "m1", "m2", "m3", "w1", "w2")
    first, tokens = trust_root(swarm, "m1"), swarm.get("m1", "/swarm")["JoinTokens"]
    swarm.tool("kill", "w1")
    assert rotate(swarm, "m2")["TrustRoot"] == first
    wait_behind(swarm, "m1", "w1")
    assert swarm.get("m1", "/swarm")["RootRotationInProgress"]
    assert info(swarm, "m3")["Cluster"]["RootRotationInProgress"]
    assert "w1 Needs Rotation" in docker_ok(swarm, "m1", "node", "ls", "--format", "{{.Hostname}} {{.TLSStatus}}")
    wait_for("the log names w1", lambda: "waiting for 1 node: w1" in swarm.log(swarm.leader()), 60)

    swarm.tool("kill", "w2")  # with a certificate from a root that is about to be abandoned
    configure(swarm, "m1", SigningCACert=first)
    assert not swarm.get("m1", "/swarm")["RootRotationInProgress"]
    wait_behind(swarm, "m1", "w2")
    assert stored_roots(swarm, "m3") == first and swarm.get("m1", "/swarm")["JoinTokens"] == tokens

    assert rotate(swarm, "m1") != rotate(swarm, "m1")
    join(swarm, "w3", "m2")
    swarm.tool("start", "w2")
    promote(swarm, "m1", "w3")
    leader = swarm.leader()
    swarm.tool("kill", leader)
    swarm.tool("start", leader)
    wait_for("m3 is demoted", lambda: set_role(swarm, "m1", "m3", "worker") or True, 60)
    wait_worker(swarm, "m1", "m3")
    wait_behind(swarm, "m1", "w1")

    swarm.tool("kill", "w2", "m2")  # between their renewal and the switch
    swarm.ask("m1", "DELETE", f"/nodes/{swarm.node_id('w1')}?force=1")
    wait_behind(swarm, "m1", "w2", "m2")
    assert (last := trust_root(swarm, "m1")) != first
    swarm.tool("kill", "m1", "m3", "w3")
    swarm.tool("start", "m2", "w2", "m1", "m3", "w3")
    wait_rotated(swarm, "m1")
    wait_connected(swarm, "m1", "m1", "m2", "m3", "w2", "w3")
    assert {stored_roots(swarm, node) for node in ("m1", "m2", "m3", "w2", "w3")} == {last}


@pytest.mark.slow
def test_a_node_that_cannot_store_the_new_root_blocks_the_switch(make_cluster):
    swarm = make_cluster(1, 1)
    roots = directory(swarm, "w1") / "roots.pem"
    swarm.inside("w1", "mount", "--bind", str(roots), str(roots))  # it cannot be replaced
    rotate(swarm, "m1")
    wait_for("w1 is named", lambda: "waiting for 1 node: w1" in swarm.log("m1"), 60)
    swarm.tool("kill", "w1")  # with the new certificate and only the old root
    swarm.inside("w1", "umount", str(roots))
    swarm.tool("start", "w1")
    wait_rotated(swarm, "m1")


@pytest.mark.slow
def test_recovery_and_restore_during_a_rotation(make_cluster):
    swarm = make_cluster(4, 2, formed=False)
    form(swarm, "m1", "m2", "w1", "w2")
    restore = ("swarm", "restore", "--key-file", swarm.base / "key")
    early, during = swarm.base / "early", swarm.base / "during"
    succeed(swarm, "m1", "swarm", "backup", "--key-file", swarm.base / "key", early)
    swarm.tool("kill", "w2")
    wanted = rotate(swarm, "m1")["CertIssuerPublicKey"]
    wait_behind(swarm, "m1", "w2")
    succeed(swarm, "m1", "swarm", "backup", "--key-file", swarm.base / "key", during)

    succeed(swarm, "m3", *restore, during)
    wait_rotated(swarm, "m3")
    assert swarm.get("m3", "/swarm")["TLSInfo"]["CertIssuerPublicKey"] == wanted
    succeed(swarm, "m3", "swarm", "leave", "--force")

    swarm.tool("kill", "m1")
    wait_for("m2 is recovered", lambda: docker(swarm, "m2", "swarm", "init", "--force-new-cluster").returncode == 0, 60)
    swarm.tool("start", "m1", "w2")
    wait_rotated(swarm, "m2")
    wait_connected(swarm, "m2", "m1", "m2", "w1", "w2")

    lost = info(swarm, "m2")["NodeID"]
    swarm.tool("kill", "m2")  # the backup from the middle of the rotation has the new root's key
    succeed(swarm, "m3", *restore, "--take-over", during)
    swarm.ask("m3", "DELETE", f"/nodes/{lost}?force=1")
    wait_rotated(swarm, "m3")
    wait_connected(swarm, "m3", "m1", "m3", "w1", "w2")

    def rehearse(backup):
        return succeed(swarm, "m4", *restore, "--take-over", "--dry-run", backup)

    assert "No node responded" in rehearse(early)  # workers that have a manager accept no calls
    swarm.tool("kill", "m3")
    wait_for("the workers reject the early backup", lambda: re.search("Rejected by: .*w1", rehearse(early)))
    assert "but running nodes would reject it" in rehearse(early) and "reject" not in rehearse(during)
    succeed(swarm, "m4", *restore, "--take-over", early)
    wait_error(swarm, "m4", "If the root was rotated")
