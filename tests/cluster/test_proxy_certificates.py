"""The proxy's certificates from pebble, the local CA and secrets, as its clients see them."""

import base64
import contextlib
import json
import os
import signal
import threading

import pytest
from acmelib import NAME, Pebble, presented, status, unbase64
from calib import CA_EXTENSIONS, P256, Root, openssl
from memlib import places
from proxylib import NO_CA, connect, enable, fetch, wait_served, web_service
from swarmimages import shoal
from swarmlib import BIN, Refused
from trafficlib import HUB, node_address
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.timers("acme=1s")]
CHALLENGES = "/.well-known/acme-challenge/"


def wait_status(swarm, name=NAME, via="m1", **fields):
    wait_for(f"{fields} for {name}", lambda: fields.items() <= status(swarm, name, via).items(), 60, 0.1,
             show=lambda: (status(swarm, name, via), swarm.log(via)[-2000:]))


def wait_error(swarm, text):
    wait_for(text, lambda: text in status(swarm).get("Error", ""), 60, 0.1, show=lambda: status(swarm))


def issue(swarm, ca, name=NAME, node="m1"):
    ca.point(name, node_address(node))
    web_service(swarm, name.split(".")[0], name, 0)
    return presented(swarm, ca.root.read_text(), name, node)


def problem(exchange, code, kind, **headers):
    exchange.status, exchange.headers = code, headers
    exchange.body = json.dumps({"type": f"urn:ietf:params:acme:error:{kind}", "detail": kind}).encode()


def test_only_routes_cause_orders_and_certificates_are_reused(make_cluster):
    swarm = make_cluster(1, 1)
    long_name = "x" * 60 + ".example.com"
    with Pebble(swarm) as ca:
        root = ca.root.read_text()
        enable(swarm, *ca.flags)
        serial = issue(swarm, ca, node="w1")
        assert presented(swarm, root) == serial
        web_service(swarm, "plain", "plain.example.com", 0, {"shoal.http.https": "off"})
        web_service(swarm, "local", "app.localhost,*.apps.example.com", 0)
        for name in ("app.localhost", "a.apps.example.com"):
            presented(swarm, shoal(swarm, "m1", "proxy", "ca"), name)
        with contextlib.closing(connect(swarm, "m1", "unknown.example.com")) as unknown:
            assert b"unknown-host.invalid" in unknown.sock.getpeercert(True)

        swarm.ask("m1", "DELETE", "/services/www")
        wait_served(swarm, "m1", NAME, status=404, tls=False)
        assert issue(swarm, ca) == serial
        shoal(swarm, "m1", "proxy", "disable")
        shoal(swarm, "m1", "proxy", "enable", *ca.flags, "--acme-email", "new@example.com")
        assert presented(swarm, root) == serial
        update, = wait_for("the new contact", lambda: ca.accepted("my-account"))
        assert update.payload == {"contact": ["mailto:new@example.com"]}
        issue(swarm, ca, long_name)
        assert ca.orders() == [NAME, long_name] and len(ca.accepted("sign-me-up")) == 1
    assert "PRIVATE KEY" not in json.dumps([swarm.get("m1", f"/proxy{p}") for p in ("", "/routes", "/ca")])


def test_ca_is_notified_only_when_every_node_has_the_challenge(make_cluster):
    swarm = make_cluster(1, 1)
    with Pebble(swarm) as ca:
        enable(swarm, *ca.flags)
        ca.point(NAME, node_address("w1"))
        os.kill(swarm.daemon("w1"), signal.SIGSTOP)
        try:
            web_service(swarm, "www", NAME, 0)
            offered = json.loads(wait_for("the challenge", lambda: ca.accepted("authZ"))[0].body)["challenges"]
            path = CHALLENGES + next(c["token"] for c in offered if c["type"] == "http-01")
            wait_served(swarm, "m1", NAME, path, tls=False)
            assert_stays("no validation", lambda: not ca.accepted("chalZ") or swarm.node_state("m1", "w1") == "down", 2)
        finally:
            os.kill(swarm.daemon("w1"), signal.SIGCONT)
        presented(swarm, ca.root.read_text())
        wait_for("the challenge's removal", lambda: fetch(swarm, "w1", NAME, path, tls=False).status != 200)


def test_short_lived_certificate_is_renewed_even_if_the_account_is_lost(make_cluster):
    swarm = make_cluster(1, 0)
    with Pebble(swarm, lifetime=12) as ca:
        enable(swarm, *ca.flags)
        first = issue(swarm, ca)
        wait_for("a renewal", lambda: presented(swarm, ca.root.read_text()) != first, every=0.3)
        ca.restart()
        presented(swarm, ca.root.read_text())
        assert len(ca.accepted("sign-me-up")) == 2


def test_external_account_binding(make_cluster):
    swarm = make_cluster(1, 0)
    key, file = base64.urlsafe_b64encode(bytes(range(208, 256))).decode(), swarm.base / "eab"
    with Pebble(swarm, eab={"kid": key}) as ca:
        enable(swarm, *ca.flags)
        ca.point(NAME, node_address("m1"))
        web_service(swarm, "www", NAME, 0)
        wait_error(swarm, "requires an external account binding")
        file.write_text("wrongkey")
        enable(swarm, *ca.flags, "--acme-eab-kid", "kid", "--acme-eab-key-file", file)
        wait_error(swarm, "the CA reports")
        assert status(swarm)["Failure"] == "account"
        file.write_text(key + "\n")
        enable(swarm, *ca.flags, "--acme-eab-kid", "kid", "--acme-eab-key-file", file)
        presented(swarm, ca.root.read_text())
    assert key not in swarm.log("m1")


def test_certificate_follows_the_repair_of_dns_and_port_80(make_cluster, monkeypatch):
    monkeypatch.delenv("SHOAL_TEST_TIMERS")
    swarm = make_cluster(1, 0)
    with Pebble(swarm) as ca:
        enable(swarm, *ca.flags)
        web_service(swarm, "www", NAME, 0)
        wait_status(swarm, Failure="dns", Source="local")
        ca.point(NAME, HUB)
        wait_status(swarm, Failure="connection")
        (swarm.base / "empty").mkdir()
        ca.spawn("busybox", "httpd", "-f", "-p", f"{HUB}:80", "-h", swarm.base / "empty")
        wait_status(swarm, Failure="wrong-server")
        assert "another server responds" in json.dumps(swarm.get("m1", "/problems"))
        ca.point(NAME, node_address("m1"))
        presented(swarm, ca.root.read_text())
        assert len(ca.orders()) == 4 and "Failure" not in status(swarm)


def test_leader_that_cannot_reach_its_public_address_gets_a_certificate(make_cluster):
    swarm, public = make_cluster(1, 1), "10.200.9.9"
    swarm.inside("w1", "ip", "address", "add", f"{public}/32", "dev", "eth0")
    swarm.inside("m1", "ip", "route", "add", "unreachable", public)
    with Pebble(swarm) as ca:
        enable(swarm, *ca.flags)
        ca.point(NAME, public)
        web_service(swarm, "www", NAME, 0)
        presented(swarm, ca.root.read_text())
        assert ca.orders() == [NAME]


def test_new_leader_resumes_the_order_and_obeys_retry_after(make_cluster):
    swarm = make_cluster(3, 1)
    reached, released = threading.Event(), threading.Event()

    def limit(exchange):
        if "limited" in str(exchange.payload.get("identifiers")):
            problem(exchange, 429, "rateLimited", **{"Retry-After": "Fri, 01 Jan 2100 00:00:00 GMT"})

    def hold(exchange):
        if exchange.kind == step and not reached.is_set():
            reached.set()
            released.wait(60)

    with Pebble(swarm) as ca:
        step, ca.before, ca.after = None, limit, hold
        enable(swarm, *ca.flags, "--constraint", "node.role==worker")
        web_service(swarm, "limited", "limited.example.com", 0)
        wait_status(swarm, "limited.example.com", Failure="rate-limited")
        for step in ("authZ", "chalZ", "finalize-order"):
            name = f"{step.lower()}.example.com"
            reached.clear()
            ca.point(name, node_address("w1"))
            web_service(swarm, step.lower(), name, 0)
            assert reached.wait(60)
            leader = swarm.leader()
            swarm.kill_now(leader)
            presented(swarm, ca.root.read_text(), name, "w1")
            assert ca.orders().count(name) == 1
            swarm.tool("start", leader)
            wait_status(swarm, name, leader, Source="acme")
        released.set()
        assert [e.status for e in ca.exchanges].count(429) == 1


def test_backup_restores_certificates_account_and_local_ca(make_cluster):
    swarm = make_cluster(2, 0, formed=False)
    files = ("--key-file", swarm.base / "key", swarm.base / "backup")
    shoal(swarm, "m2", "swarm", "init")
    with Pebble(swarm) as ca:
        root = ca.root.read_text()
        ca.point(NAME, node_address("m2"))
        shoal(swarm, "m2", "proxy", "enable", *ca.flags)
        shoal(swarm, "m2", "service", "create", "-d", "--no-resolve-image", "--replicas=0", "--http-host", NAME,
              "--http-port=80", "sample:1")
        serial, local = presented(swarm, root, node="m2"), shoal(swarm, "m2", "proxy", "ca")
        shoal(swarm, "m2", "swarm", "backup", *files)
        assert b"PRIVATE KEY" not in files[2].read_bytes()
        shoal(swarm, "m2", "swarm", "leave", "--force")
        shoal(swarm, "m1", "swarm", "restore", *files)
        assert presented(swarm, root) == serial and shoal(swarm, "m1", "proxy", "ca") == local
        issue(swarm, ca, "new.example.com")
        assert ca.orders() == [NAME, "new.example.com"] and len(ca.accepted("sign-me-up")) == 1


def test_faulty_ca_leaves_the_current_certificate_in_use(make_cluster):
    swarm = make_cluster(1, 0)
    forger = Root(swarm.base)

    def forged(name, days=30):
        der = unbase64(ca.accepted("finalize-order")[-1].payload["csr"])
        (forger.dir / "csr").write_bytes(der)
        (forger.dir / "ext").write_text(f"subjectAltName=DNS:{name}")
        return openssl("x509", "-req", "-inform", "DER", "-in", forger.dir / "csr", "-CA", forger.cert_file,
                       "-CAkey", forger.key_file, "-days", days, "-extfile", forger.dir / "ext")

    faults = {
        "not a JSON object": ("dir", lambda: "<html>"),
        "larger than": ("dir", lambda: " " * 100_000),
        "not in PEM format": ("certZ", lambda: "garbage"),
        "no certificate matches the private key": ("certZ", lambda: forger.cert),
        "for another name": ("certZ", lambda: forged("other.example.com")),
        "expired": ("certZ", lambda: forged(NAME, 0)),
        "not signed by": ("certZ", lambda: forged(NAME) + ca.tls.cert),
    }

    def alter(exchange):
        if exchange.kind == faults[error][0]:
            exchange.body = faults[error][1]().encode()

    with Pebble(swarm) as ca:
        root, other = ca.root.read_text(), ca.flags[1] + "?other"
        enable(swarm, *ca.flags)
        serial = issue(swarm, ca)
        enable(swarm)  # Another directory makes the certificate due, and this one is down.
        wait_status(swarm, Failure="ca-failed", Source="acme")
        assert "renewal-failing" in json.dumps(swarm.get("m1", "/problems"))
        enable(swarm, "--acme-ca", forger.cert_file, directory=other)
        wait_error(swarm, "SSL certificate")
        for error in faults:
            ca.after = alter
            enable(swarm, *ca.flags[2:], directory=other)
            wait_error(swarm, error)
            assert presented(swarm, root) == serial
        ca.after = lambda exchange: None
        enable(swarm, directory=other)
        wait_for("a certificate from the other directory", lambda: presented(swarm, root) != serial, every=0.2)


def test_own_wildcard_certificate_is_validated_and_rotated(make_cluster):
    swarm = make_cluster(1, 0)
    old, new = Root(swarm.base), Root(swarm.base, "/CN=New Root")

    def bundle(root, key, other_key=None, extension="subjectAltName=DNS:*.example.com"):
        csr = openssl("req", "-new", "-key", "/dev/stdin", "-subj", "/CN=site", stdin=key)
        text = f"{other_key or key}\nComment\n\n{root.sign(csr, None, extension)}{root.cert}"
        return base64.b64encode(text.replace("\n", "\r\n").encode()).decode()

    rsa, ec = openssl("genrsa", "-traditional", 2048), openssl("genpkey", *P256)
    for name, data in (("site", bundle(old, rsa)), ("bad", bundle(old, rsa, ec))):
        swarm.ask("m1", "POST", "/secrets/create", {"Name": name, "Labels": {"shoal.rotate": "true"}, "Data": data})
    with pytest.raises(AssertionError, match="secret bad .* no certificate matches the private key"):
        enable(swarm, "--certificate", "bad")
    enable(swarm, "--certificate", "site")
    web_service(swarm, "www", f"{NAME},*.example.com,a.b.example.com", 0)
    assert presented(swarm, old.cert) == presented(swarm, old.cert, "any.example.com")
    wait_status(swarm, Source="secret", Issuer="Example Root")
    wait_status(swarm, "a.b.example.com", Source="local", Wanted="acme")
    with pytest.raises(Refused, match="no subject alternative name"):
        swarm.update("m1", "/secrets/site", {"Data": bundle(new, ec, extension="")})
    swarm.update("m1", "/secrets/site", {"Data": bundle(new, ec)})
    serial = presented(swarm, new.cert)
    found = places(swarm.daemon("m1"), {"key": ec.splitlines()[2].encode()})
    assert found and all(locked for _, _, locked in found), found
    enable(swarm, "--certificate", "")
    wait_status(swarm, Source="secret", Wanted="acme", Failure="ca-failed")
    assert presented(swarm, new.cert) == serial


def test_own_chain_is_sorted_and_an_incomplete_one_gets_a_warning(make_cluster):
    swarm = make_cluster(1, 0)
    root, middle, other = Root(swarm.base), Root(swarm.base, "/CN=Middle"), Root(swarm.base, "/CN=Other")
    csr = openssl("req", "-new", "-key", middle.key_file, "-subj", "/CN=Middle")
    intermediate, key = root.sign(csr, None, *CA_EXTENSIONS), openssl("genpkey", *P256)
    web_service(swarm, "www", NAME, 0)

    def leaf():
        request = openssl("req", "-new", "-key", "/dev/stdin", "-subj", "/CN=site", stdin=key)
        return middle.sign(request, None, f"subjectAltName=DNS:{NAME}")

    def use(name, text):
        swarm.ask("m1", "POST", "/secrets/create", {"Name": name, "Data": base64.b64encode(text.encode()).decode()})
        printed = swarm.tool("in", "m1", str(BIN / "shoal"), "proxy", "enable", "--acme-directory", NO_CA,
                             "--certificate", name).stderr
        return "".join(line for line in printed.splitlines(True) if "HAProxy is older than 3.0" not in line)

    for name, layout in {"reversed": "{key}{root}{ca}{leaf}", "repeated": "{leaf}{leaf}{ca}{key}",
                         "joined": "{leaf}{ca}{key}", "joined-key-first": "{key}{ca}{leaf}"}.items():
        parts = {"key": key, "root": root.cert, "ca": intermediate, "leaf": leaf()}
        serial = openssl("x509", "-noout", "-serial", stdin=parts["leaf"]).strip().partition("=")[2]
        if "joined" in name:
            parts = {part: text.strip() for part, text in parts.items()}
        assert use(name, layout.format(**parts)) == ""
        wait_for(f"the certificate of {name}", lambda: presented(swarm, root.cert) == serial)
    warning = use("alone", leaf() + key)
    assert 'warning: the chain in secret alone lacks the certificate of its issuer "Middle"' in warning
    with pytest.raises(AssertionError, match="is not signed by the one that follows it"):
        use("foreign", leaf() + other.cert + key)
