"""
Containers on a bridge network resolve each other throughout a restart of the daemon.
"""

import needs
import pytest
from enginelib import IMAGE, kill, state
from resolver import Resolver

pytestmark = needs.ENGINE + [pytest.mark.slow]


def test_names_on_a_bridge(daemon):
    names = [f"peer{i}" for i in range(6)]
    daemon.docker("network", "create", "lake")
    for name in names:
        daemon.docker("run", "-d", "--name", name, "--network", "lake", "--network-alias", "all", "--dns", "127.0.0.1",
                      IMAGE, "sleep", "1000")
    expected = {**dict.fromkeys(names, 1), "all": len(names)}
    with Resolver(state(daemon, names[0])["Pid"], expected) as first, \
            Resolver(state(daemon, names[-1])["Pid"], expected) as last:
        for stop in [daemon.stop, lambda: kill(daemon)] * 2:
            stop()
            daemon.start()
            first.wait_answered()
            last.wait_answered()
    assert not first.failures + last.failures
