"""The flags of `shoal proxy enable` that would have no effect."""

import pytest
from fakedaemon import ANSWERS, daemon, shoal  # noqa: F401


@pytest.mark.parametrize("flag, is_sent", [("--acme-dns=a.test=dns", False), ("--trusted-proxy=10.0.0.1", False),
                                           ("--acme-email=me@a.test", True)])
def test_an_older_daemon_gets_only_settings_that_it_knows(daemon, monkeypatch, flag, is_sent):  # noqa: F811
    monkeypatch.setitem(ANSWERS, "GET /proxy", {"Enabled": True, "ACME": {}})
    monkeypatch.setitem(ANSWERS, "POST /proxy", None)
    result = shoal(daemon, "proxy", "enable", "-d", flag)
    assert ("POST /proxy" in daemon.requests()) == is_sent
    assert is_sent or (result.returncode != 0 and "too old" in result.stderr)


@pytest.mark.parametrize("zone, acme, advice", [
    ("corp.internal", {"Email": "me@a.test"}, "--acme-ca"), ("internal", {"Directory": "https://ca/"}, "--acme-ca"),
    ("example.com", {}, "--acme-email"), ("a.local", {"Email": "me@a.test", "CA": "PEM"}, "never"),
    ("corp.internal", {"Directory": "https://ca/", "CA": "PEM"}, None), ("example.com", {"Email": "me@a.test"}, None)])
def test_a_zone_without_effect_gets_a_warning(daemon, monkeypatch, zone, acme, advice):  # noqa: F811
    acme = {"Directory": "https://acme-v02.api.letsencrypt.org/directory", "DNS": [f"{zone}=dns"], **acme}
    monkeypatch.setitem(ANSWERS, "GET /proxy", {"Enabled": True, "ACME": acme, "Frontend": {}})
    monkeypatch.setitem(ANSWERS, "POST /proxy", None)
    result = shoal(daemon, "proxy", "enable", "-d")
    assert result.returncode == 0
    assert f"--acme-dns has no effect for {zone}:" in result.stderr and advice in result.stderr if advice else (
        not result.stderr)
