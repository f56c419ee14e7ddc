"""A rolling upgrade from the programs of the last release, and what the swarm refuses until it is complete."""

import base64
import shutil
import subprocess

import outside
import pytest
from managerlib import set_role
from swarmlib import BIN, Refused
from waiting import wait_for

RELEASE = "c94a4e5"

pytestmark = [pytest.mark.slow, pytest.mark.peers]


def install(source, target):
    """Replaces the programs as a package manager does. Running daemons keep the old ones."""
    for program in source.glob("shoal*"):
        (target / program.name).unlink(missing_ok=True)
        shutil.copy(program, target)


def secret(text):
    return {"Name": "key", "Labels": {"shoal.rotate": "true"}, "Data": base64.b64encode(text).decode()}


def test_the_release_serves_no_tls():
    """It could not check tokens, so it must not start with the settings that a swarm with tokens has."""
    for flag in ("--tls", "--tlsverify", "--tls-swarm", "--read-only-socket=/run/read.sock"):
        done = subprocess.run([outside.release_programs(RELEASE) / "shoald", "--validate", flag], timeout=60,
                              capture_output=True, text=True, check=False)
        assert done.returncode and flag.partition("=")[0] in done.stderr


def test_tasks_survive_and_new_features_wait_for_the_last_node(make_cluster, tmp_path):
    install(outside.release_programs(RELEASE), tmp_path)
    swarm = make_cluster(3, 2, shoald=tmp_path / "shoald")
    web = swarm.service("m1", "web", 5)
    swarm.wait_running("m1", web, 5)
    swarm.ask("m1", "POST", "/secrets/create", secret(b"one"))
    tasks = swarm.running("m1", web)
    install(BIN, tmp_path)

    def upgrade(node):
        swarm.kill_now(node)
        swarm.wait_ended(node)
        swarm.tool("start", node)
        swarm.leader()
        swarm.wait_running("m1", swarm.service("m1", f"after-{node}", 5), 5)
        assert swarm.running("m1", web) == tasks

    def shoal(*args):
        """Runs this version's client on the first manager to be upgraded, and returns its error or ""."""
        done = swarm.tool("in", "m3", str(BIN / "shoal"), *args, check=False)
        return done.stderr if done.returncode else ""

    def secret_rotate():
        version = swarm.get("m3", "/secrets/key?consistent=1")["Version"]["Index"]
        swarm.ask("m3", "POST", f"/secrets/key/update?version={version}", secret(b"two"))

    token = ("token", "create", "ci", "--role", "deploy", "--stack", "shop")
    autolock = ("swarm", "update", "--autolock")
    rotate = ("swarm", "ca", "--rotate", "--quiet")

    for node in ("m3", "w1", "m1"):
        upgrade(node)
        for command in (token, autolock, rotate):
            error = shoal(*command)
            assert any(reason in error for reason in ("newer version", "older", "not implemented")), error
        with pytest.raises(Refused):
            secret_rotate()

    upgrade("m2")
    wait_for("all managers to report their version", lambda: not shoal(*token))
    secret_rotate()
    assert swarm.node_id("w2") in shoal(*rotate)
    with pytest.raises(Refused, match="version"):
        set_role(swarm, "m1", "w2", "manager")

    upgrade("w2")
    wait_for("a root rotation", lambda: not shoal(*rotate), 60)
    assert not shoal(*autolock)
    assert swarm.running("m1", web) == tasks
    created = {record.get("Object") for record in swarm.get("m2", "/audit?consistent=1")}
    assert {"after-m1", "after-m2", "after-w2"} <= created
    for node in swarm.nodes:
        assert not swarm.get(node, "/info")["Swarm"]["Error"]
