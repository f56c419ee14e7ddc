"""`logs --tail` of a container that keeps writing."""

import needs
from enginelib import IMAGE
from waiting import wait_for

pytestmark = needs.ENGINE


def test_tail_returns_no_more_lines_than_requested(daemon, name):
    api = daemon.client().api
    daemon.docker("run", "-d", "--net=none", "--name", name, "--log-opt=max-size=1m", "--log-opt=max-file=3", IMAGE,
                  "sh", "-c", "while :; do echo line; done")
    wait_for("some lines", lambda: api.logs(name, tail=7).count(b"\n") >= 7)
    for tail in (0, 1, 7) * 5:
        assert api.logs(name, tail=tail) == b"line\n" * tail
