"""The creation of a volume waits for a plugin that is still starting."""

import time
from concurrent.futures import ThreadPoolExecutor

import needs
import pytest
from enginelib import IMAGE
from pluginlib import SOCKETS, Plugin, plugin_root
from waiting import assert_stays

pytestmark = [*needs.ENGINE, pytest.mark.slow]

LIMIT_PLUGIN_WAIT_MS = 15000


def test_a_plugin_may_appear_after_the_request(daemon, tmp_path):
    plugin = Plugin(plugin_root(daemon.root / "exec") / SOCKETS / "late.sock", tmp_path)
    with ThreadPoolExecutor() as pool:
        run = pool.submit(daemon.docker, "run", "--rm", "--volume-driver=late", "-v", "data:/d", IMAGE, "true")
        assert_stays("the request waits", lambda: not run.done(), 2)
        plugin.start()
        try:
            run.result()
        finally:
            plugin.stop()
    assert plugin.called("Mount")


def test_the_wait_ends(daemon):
    begin = time.monotonic()
    assert 'plugin "never" not found' in daemon.run("volume", "create", "-d", "never").stderr
    assert time.monotonic() - begin >= LIMIT_PLUGIN_WAIT_MS / 1000
