"""The flags of `shoal proxy enable` with a daemon that would ignore them."""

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
