"""The API's TLS settings and certificate files: errors at startup, and reloading."""

import datetime
import http.client
import json
import signal
import ssl
import subprocess

import accesslib
import needs
import pytest
import shoaldlib
from enginelib import SHOALD
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow]

LIMIT_TLS_EXPIRY_NOTICE_DAYS = 14


@pytest.fixture(scope="module")
def ca(tmp_path_factory):
    made = accesslib.OperatorCa(tmp_path_factory.mktemp("files") / "ca")
    made.server("good")
    made.server("other")
    made.server("expired", days=-1)
    made.server("weak", key="weak")
    (made.root / "index").touch()
    (made.root / "ca.cnf").write_text("[ca]\ndefault_ca=a\n[a]\nserial=n\ndatabase=index\npolicy=p\n"
                                      "[p]\ncommonName=supplied\n")
    start = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(days=77)
    made.run("ca", "-batch", "-config", "ca.cnf", "-cert", "ca.crt", "-keyfile", "ca.key", "-md", "sha256", "-notext",
             "-rand_serial", "-outdir", ".", "-in", "good.csr", "-out", "aging.crt",
             "-startdate", f"{start:%y%m%d%H%M%SZ}", "-days", str(LIMIT_TLS_EXPIRY_NOTICE_DAYS - 1))
    made.run("pkey", "-in", "good.key", "-aes128", "-passout", "pass:secret", "-out", "encrypted.key")
    made.run("x509", "-in", "good.crt", "-outform", "DER", "-out", "der.crt")
    pem = (made.root / "good.crt").read_text()
    for name, text in {"empty": "", "cut": pem[:200], "huge": pem * 200, "cut-chain": pem + pem[:200]}.items():
        (made.root / f"{name}.crt").write_text(text)
    return made


@pytest.fixture
def plain(tmp_path):
    made = shoaldlib.Daemon(tmp_path)
    yield made
    made.end()


@pytest.mark.parametrize("settings, flags, advice", [
    ({"tlscert": "/a", "tlskey": "/b"}, [], "do not turn TLS on"),
    ({"tls-swarm": True, "tlscert": "/a"}, [], "conflicts with --tlscert"),
    ({"tls": True}, ["--tls-san", "m1"], "add --tls-swarm"),
    ({"tls-swarm": True, "tls-sans": ["https://m1"]}, [], "neither a DNS name nor"),
    ({"tls": False}, ["--tls"], "both as a flag and"),
    ({}, ["--tlsverify=yes"], "true or false"),
    ({"read-only-socket": "unix:///run/ro.sock"}, [], "absolute path"),
    ({"read-only-socket": "/run/a.sock", "hosts": ["unix:///run/a.sock"]}, [], "also a --host"),
    ({"read-only-group": "adm"}, [], "needs --read-only-socket"),
], ids=json.dumps)
def test_contradictory_settings_are_refused(tmp_path, settings, flags, advice):
    (tmp_path / "daemon.json").write_text(json.dumps(settings))
    done = subprocess.run([SHOALD, "--validate", "--config-file", tmp_path / "daemon.json", *flags],
                          capture_output=True, text=True, timeout=30, check=False)
    assert done.returncode == 1 and advice in done.stderr


@pytest.mark.parametrize("flag, file, message", [
    ("--tlscert", "missing.crt", "No such file"),
    ("--tlscert", ".", "Is a directory"),
    ("--tlscert", "empty.crt", "is empty"),
    ("--tlscert", "der.crt", "not in PEM format"),
    ("--tlscert", "cut.crt", "invalid PEM certificate"),
    ("--tlscert", "cut-chain.crt", "invalid PEM certificate"),
    ("--tlscert", "huge.crt", "is larger than"),
    ("--tlscert", "good.key", "invalid PEM certificate"),
    ("--tlscert", "weak.crt", "key too small"),
    ("--tlskey", "other.key", "does not match"),
    ("--tlskey", "encrypted.key", "is encrypted"),
    ("--tlskey", "good.crt", "no valid private key"),
    ("--tlscacert", "missing.crt", "No such file"),
])
def test_an_unusable_file_is_named_at_startup(ca, plain, flag, file, message):
    files = {"--tlscacert": "ca.crt", "--tlscert": "good.crt", "--tlskey": "good.key", flag: file}
    said = plain.refused("--config-file", "/dev/null", "--tlsverify", *(f"{f}={ca.root}/{n}" for f, n in files.items()))
    assert f"{flag} {ca.root}/{file}" in said and message in said


@pytest.mark.parametrize("name, key, message", [("expired", "expired", "expired at"), ("aging", "good", "expires at")])
def test_expiry_is_a_warning_and_the_daemon_starts(ca, tmp_path, name, key, message):
    file = ca.root / f"{name}.crt"
    with accesslib.tls_daemon(tmp_path, "--bridge=none", f"--tlscacert={file}", f"--tlscert={file}",
                              f"--tlskey={ca.root}/{key}.key", operator=True, swarm=False, image=False) as d:
        for warning in f"--tlscert {file} {message}", f"--tlscacert {file} {message}":
            assert warning in str(d.local("GET", "/info").json["Warnings"])
            wait_for("the warning is logged", lambda w=warning: w in d.log.read_text())


def test_the_default_files_are_those_of_dockerd(plain, monkeypatch):
    monkeypatch.setenv("DOCKER_CERT_PATH", str(plain.dir))
    assert f"--tlscert {plain.dir}/cert.pem" in plain.refused("--config-file", "/dev/null", "--tls")


@pytest.mark.parametrize("host", ["tcp://0.0.0.0:2375", "0.0.0.0:2375"])
def test_plain_tcp_is_warned_about(plain, host):
    (plain.dir / "daemon.json").write_text(json.dumps({"tls": False, "tlsverify": False}))
    plain.start("--config-file", str(plain.dir / "daemon.json"), "-H", host)
    assert "API is accessible on http://0.0.0.0:2375 without encryption" in plain.get("/info")[1].decode()


@pytest.fixture(scope="module")
def daemon(tmp_path_factory):
    with accesslib.tls_daemon(tmp_path_factory.mktemp("reload"), "--bridge=none", operator=True, swarm=False,
                              image=False) as d:
        yield d


@pytest.mark.parametrize("extensions, days, status", [
    ("extendedKeyUsage=anyExtendedKeyUsage", 30, 200), ("extendedKeyUsage=anyExtendedKeyUsage", -1, 401),
    ("extendedKeyUsage=serverAuth", 30, 401), ("nsCertType=server", 30, 401),
    ("extendedKeyUsage=anyExtendedKeyUsage\nkeyUsage=keyEncipherment", 30, 401)])
def test_a_client_certificate_must_allow_client_authentication(daemon, extensions, days, status):
    remote = daemon.remote(cert_dir=daemon.operator.client(extensions=extensions, days=days))
    assert remote.request("GET", "/_ping").status == status


def served_name(daemon):
    with daemon.remote().socket() as s:
        return dict(part[0] for part in s.getpeercert()["subject"])["commonName"]


def link(path, target):
    """Swaps a symbolic link, as certbot does."""
    path.with_suffix(".new").symlink_to(target)
    path.with_suffix(".new").replace(path)


def test_a_renewal_is_noticed_and_half_of_it_changes_nothing(daemon):
    ca = daemon.operator
    remote, before = daemon.remote(cert_dir=ca.client()), served_name(daemon)
    cert, key = ca.server("renewed", key="rsa", issuer=ca.intermediate("servers"))
    kept = remote.connection()
    assert accesslib.exchange(kept, "GET", "/_ping").status == 200
    link(ca.root / "server.crt", cert)
    wait_for("the mismatch is logged", lambda: "keeping the current one" in daemon.log.read_text())
    assert served_name(daemon) == before and "does not match" in daemon.run("info").stderr
    link(ca.root / "server.key", key)
    wait_for("the new certificate", lambda: served_name(daemon) == "renewed", show=daemon.log.read_text)
    assert "does not match" not in daemon.run("info").stderr
    assert accesslib.exchange(kept, "GET", "/access/ca").json["Certificates"] == ca.pem.read_text()
    kept.close()


def test_an_expired_certificate_does_not_replace_a_valid_one(daemon):
    ca, before = daemon.operator, served_name(daemon)
    for name, target in zip(("server.crt", "server.key"), ca.server("stale", days=-1)):
        link(ca.root / name, target)
    wait_for("the warning", lambda: "expired at" in str(daemon.local("GET", "/info").json["Warnings"]))
    assert served_name(daemon) == before


def test_sighup_reports_a_setting_that_needs_a_restart(plain):
    (plain.dir / "daemon.json").write_text(json.dumps({"tls-swarm": True}))
    plain.start("--config-file", str(plain.dir / "daemon.json"))
    (plain.dir / "daemon.json").write_text(json.dumps({"tls-swarm": True, "tlscacert": "/a"}))
    plain.process.send_signal(signal.SIGHUP)
    wait_for("the warning", lambda: b"changed setting: --tlscacert" in plain.get("/info")[1])


@pytest.mark.parametrize("key, version", [("p384", ssl.TLSVersion.TLSv1_2), ("rsa", ssl.TLSVersion.TLSv1_2),
                                          ("ed25519", ssl.TLSVersion.TLSv1_3)])
def test_sighup_loads_one_file_with_both_parts_from_windows(daemon, key, version):
    ca = daemon.operator
    both = ca.root / f"{key}.pem"
    text = b"".join(path.read_bytes() for path in reversed(ca.server(key, key=key)))
    both.write_bytes(b"\xef\xbb\xbf" + text.replace(b"\n", b"\r\n") + b"friendlyName: M\xfcller\r\n")
    link(ca.root / "server.crt", both)
    link(ca.root / "server.key", both)
    daemon.process.send_signal(signal.SIGHUP)
    wait_for("the new certificate", lambda: served_name(daemon) == key, show=daemon.log.read_text)
    remote = daemon.remote()
    remote.context.maximum_version = version
    assert remote.request("GET", "/_ping").status == 401


def test_replacing_the_ca_ends_the_access_of_its_clients(daemon, tmp_path):
    successor, original = accesslib.OperatorCa(tmp_path / "next"), daemon.operator.pem.read_bytes()
    old, new = (daemon.remote(cert_dir=ca.client()) for ca in (daemon.operator, successor))
    try:
        with old.stream("/events") as events:
            daemon.operator.pem.write_bytes(successor.pem.read_bytes())
            wait_for("the new CA is trusted", lambda: new.request("GET", "/_ping").status == 200)
            assert old.request("GET", "/_ping").status == 401
            with pytest.raises((ConnectionError, http.client.IncompleteRead)):
                events.read()
    finally:
        daemon.operator.pem.write_bytes(original)
    wait_for("the old CA is trusted", lambda: old.request("GET", "/_ping").status == 200)
