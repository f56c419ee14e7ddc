"""A manager reads and writes the volumes of other nodes."""

import contextlib
import http.client
import os
import shlex
import signal
import subprocess

import pytest
from swarmlib import BIN, IMAGE, Connection, Refused

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 2)]


def sh(swarm, command, node="m1", status=0):
    env = {"PATH": f"{BIN}:{os.environ['PATH']}", "HOME": swarm.base, "DOCKER_HOST": f"unix://{swarm.socket(node)}"}
    done = subprocess.run(["bash", "-eo", "pipefail", "-c", command], env=env, cwd=swarm.base, text=True, timeout=120,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    assert status in (None, done.returncode), (command, done.stdout)
    return done.stdout


def in_volume(swarm, node, volume, script):
    return sh(swarm, f"shoal run --rm --network none -v {volume}:/d -w /d {IMAGE} sh -c {shlex.quote(script)}", node)


def test_a_manager_returns_the_inventory_of_a_worker(swarm):
    for i in range(3):  # together they exceed the window
        swarm.ask("w1", "POST", "/volumes/create", {"Name": f"listed{i}", "Labels": {"text": "x" * 500_000}})
    assert swarm.get("m1", "/nodes/w1/df") == swarm.get("w1", "/system/df")
    assert swarm.get("m1", "/nodes/w1/volumes") == swarm.get("w1", "/volumes")
    assert swarm.get("m1", "/nodes/w1/df?type=image")["Volumes"] is None
    with pytest.raises(Refused, match="400: node w1: unknown object type"):
        swarm.get("m1", "/nodes/w1/df?type=other")
    assert "not a swarm manager" in sh(swarm, "shoal volume export --node w1 listed0", "w2", status=1)
    assert sh(swarm, "shoal volume ls --all-nodes -f other=1", status=1).count("\n") == 1
    sh(swarm, "shoal volume prune -af", "w1")


def test_a_pipe_that_is_cut_imports_nothing_and_both_requests_are_audited(swarm):
    in_volume(swarm, "w1", "cut", "echo 1 >a; echo 2 >b")
    assert "the archive is incomplete" in sh(
        swarm, "shoal volume export --node w1 cut | head -c 3584 | shoal volume import --node w2 cut", status=1)
    assert sh(swarm, "shoal volume ls --all-nodes -f name=cut --format '{{.Node}}'") == "w1\n"
    audit = sh(swarm, "shoal audit")
    assert all(text in audit for text in ("VolumeExport", "w1:cut", "VolumeImport", "w2:cut")), audit


@pytest.mark.parametrize("victim", ["w1", "w2", "m1"])
def test_a_copy_fails_if_a_daemon_is_killed(swarm, mended, victim):
    in_volume(swarm, "w1", "large", "head -c 32000000 /dev/zero >file")
    in_volume(swarm, "w2", "large", "echo old >file")
    output = sh(swarm, "shoal volume export --node w1 large | "
                f"(head -c 8000000; kill -9 {swarm.daemon(victim)}; cat) | "
                "shoal volume import --replace --node w2 large", status=1)
    assert {"w1": "the archive is incomplete: lost the connection to node w1",
            "w2": "lost the connection to node w2", "m1": "lost"}[victim] in output
    swarm.wait_ended(victim)
    swarm.tool("start", victim)
    assert in_volume(swarm, "w2", "large", "head -c 9 file") == "old\n"


def test_a_frozen_node_is_named_and_its_transfers_end(swarm, mended):
    sh(swarm, "shoal volume create seen", "w2")
    in_volume(swarm, "w1", "large", "head -c 32000000 /dev/zero >file")
    with contextlib.closing(Connection(swarm.socket("m1"), 90)) as connection:
        connection.request("POST", "/volumes/large/export?node=w1")
        response = connection.getresponse()
        os.kill(swarm.daemon("w1"), signal.SIGSTOP)
        try:
            output = sh(swarm, "shoal volume ls --all-nodes", status=1)  # takes LIMIT_TRANSFER_CONNECT_MS
            assert "node w1 did not respond" in output and "seen" in output
            with pytest.raises(http.client.IncompleteRead):
                response.read()
            assert "node w1 is down" in sh(swarm, "shoal volume ls --all-nodes", status=1)
        finally:
            os.kill(swarm.daemon("w1"), signal.SIGCONT)


def test_a_frozen_node_does_not_delay_the_requests_to_others(swarm, mended):
    frozen = [swarm.daemon(node) for node in ("w1", "w2")]
    for pid in frozen:
        os.kill(pid, signal.SIGSTOP)
    try:  # one after the other, they take twice LIMIT_TRANSFER_CONNECT_MS
        assert sh(swarm, "timeout 19 shoal volume ls --all-nodes", status=1).count("did not respond") == 2
    finally:
        for pid in frozen:
            os.kill(pid, signal.SIGCONT)
