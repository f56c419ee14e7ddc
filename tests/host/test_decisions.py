"""
With --debug the daemon's log says what the managers decide, and why: where a task goes, what follows
it, what an update does, what is allocated, who leads and who is in session. Without it, nothing.
"""

import json
import re
import subprocess

import needs
import pytest
from enginelib import IMAGE, TOP, Daemon
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.slow]

DECISIONS = {
    "the scheduler": r"task web\.1\.\w+ is assigned to node \w+: the best of 1 eligible, with 0 tasks",
    "a task that waits": r"task none\.1\.\w+ is waiting: no suitable node",
    "a restart": r"task web\.1\.\w+ is in state failed, .*: its replacement starts immediately",
    "an update": r"service web update in progress",
    "a place of it": r"task web\.1\.\w+ is created by the update to replace \w+",
    "the allocator": r"network wide is assigned VXLAN ID \d+ and subnet [\d./]+",
    "an address": r"task web\.1\.\w+ is assigned address [\d./]+ in network \w+",
    "who leads": r"raft: in term \d+ the leader is \w+",
    "members": r"raft: the members are \w+",
    "sessions": r"node \w+ opened a session from ",
    "libraft's own": r"libraft: ",
}


@pytest.mark.parametrize("debug", [True, False])
def test_decisions_are_in_the_log(tmp_path, debug):
    (tmp_path / "daemon.json").write_text(json.dumps({"debug": debug}))
    tar = tmp_path / "image.tar"
    subprocess.run([TOP / "deploy" / "mkimage", IMAGE, tar], check=True, timeout=60)
    d = Daemon(tmp_path)
    d.start()
    try:
        d.docker("load", "-i", str(tar))
        d.docker("swarm", "init", "--advertise-addr", "127.0.0.1", "--listen-addr", "127.0.0.1:2377")
        d.docker("network", "create", "-d", "overlay", "wide")
        d.docker("service", "create", "--detach", "--name", "none", "--constraint", "node.labels.no==1",
                 IMAGE, "sleep", "1000")
        d.docker("service", "create", "--detach", "--name", "web", "--network", "wide",
                 "--restart-delay", "0s", "--stop-grace-period", "0s", IMAGE, "sleep", "1000")
        task = wait_for("a container", lambda: d.docker("ps", "-q", "--filter", "name=web"))
        d.docker("kill", task.strip())
        wait_for("its successor",
                 lambda: d.docker("ps", "-q", "--filter", "name=web").strip() not in ("", task.strip()))
        d.docker("service", "update", "--detach", "--env-add", "A=1", "web")
        wait_for("the update", lambda: "completed" in d.docker(
            "service", "inspect", "web", "--format", "{{.UpdateStatus.State}}"))
        said = {what for what, line in DECISIONS.items() if re.search(line, d.log.read_text())}
        assert said == (set(DECISIONS) if debug else set())
        d.docker("swarm", "leave", "--force")
        wait_for("no containers", lambda: not d.docker("ps", "-aq"))
    finally:
        d.close()
