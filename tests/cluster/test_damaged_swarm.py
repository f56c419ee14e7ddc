"""A damaged file in the swarm directory never stops the daemon, and the advice in `info` works."""

import pytest
from recoverylib import directory, info, join, on, running, services, shoal, succeed, wait_true_status
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 1), pytest.mark.usefixtures("mended")]

DAMAGE = {
    "zeros": lambda file: file.write_bytes(bytes(100)),
    "garbled": lambda file: file.write_text(file.read_text().replace("MI", "??")),
    "missing": lambda file: file.unlink(),
}


def damage(swarm, node, name, how):
    swarm.service("m1", "web", 1, **on(node))
    swarm.wait_running("m1", "web", 1)
    swarm.tool("stop", node)
    DAMAGE[how](directory(swarm, node) / name)
    swarm.tool("start", node)
    return running(swarm, node)


def test_a_damaged_progress_file_is_written_anew(swarm):
    damage(swarm, "m1", "standing.json", "zeros")
    wait_for("the manager works", lambda: services(swarm, "m1") == ["web"])
    assert "standing.json is damaged" in swarm.log("m1")


@pytest.mark.parametrize("name, how", [("node.json", "zeros"), ("identity.pem", "garbled"), ("identity.pem", "missing"),
                                       ("roots.pem", "zeros")])
def test_the_only_manager_is_recovered_from_its_log(swarm, name, how):
    node = info(swarm, "m1")["NodeID"]
    task = damage(swarm, "m1", name, how)
    said = info(swarm, "m1")
    assert said["LocalNodeState"] == "error" and name in said["Error"] and "swarm recover" in said["Error"]
    assert name in shoal(swarm, "m1", "node", "ls").stdout
    assert "already part of a swarm" in shoal(swarm, "m1", "swarm", "init").stdout
    succeed(swarm, "m1", "swarm", "recover")
    wait_true_status(swarm, "m1", swarm.nodes, 1)
    assert running(swarm, "m1") == task and info(swarm, "m1")["NodeID"] == node


def test_a_worker_leaves_and_joins_again(swarm):
    node = info(swarm, "w1")["NodeID"]
    assert damage(swarm, "w1", "node.json", "zeros")
    assert "swarm leave --force" in info(swarm, "w1")["Error"]
    succeed(swarm, "w1", "swarm", "leave", "--force")
    assert not swarm.containers("w1", everything=True) and not info(swarm, "w1")["Error"]
    succeed(swarm, "m1", "node", "rm", "--force", node)
    join(swarm, "w1", "m1")
    wait_true_status(swarm, "m1", swarm.nodes, 1)


def test_a_backup_replaces_no_key(swarm):
    key, link, other = (swarm.base / name for name in ("key", "link", "other"))
    succeed(swarm, "m1", "swarm", "backup", "--key-file", key, swarm.base / "monday")
    link.symlink_to(key)
    before = key.read_bytes()
    for named, target in ((key, key), (link, key), (other, key), (swarm.base / "new", swarm.base / "new")):
        refused = shoal(swarm, "m1", "swarm", "backup", "--key-file", named, target)
        assert refused.returncode == 1 and "contains a backup key" in refused.stdout
    assert key.read_bytes() == before


def test_a_trial_restore_can_start_no_task(swarm, make_cluster):
    swarm.service("m1", "web", 1)
    backup = ["--key-file", swarm.base / "trial.key", swarm.base / "trial"]
    succeed(swarm, "m1", "swarm", "backup", *backup)
    trial = make_cluster(1, 0, formed=False)
    succeed(trial, "m1", "swarm", "restore", "--availability", "drain", *backup)
    wait_for("the task waits", lambda: any("no suitable node" in t["Status"].get("Err", "")
                                           for t in trial.get("m1", "/tasks")))
    assert trial.get("m1", "/nodes")[0]["Spec"]["Availability"] == "drain"
