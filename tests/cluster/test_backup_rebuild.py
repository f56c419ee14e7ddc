"""
All servers are lost, and `shoal backup rebuild` brings the applications back from the repository and its password.
"""

import json
import subprocess

import pytest
from repositorylib import LONG_S, NO_DATA, PASSWORD, Ledger, Repository, fails, ok, snapshots, volume_path
from samplerepository import write_key
from swarmlib import BIN, IMAGE
from waiting import assert_stays, wait_for

pytestmark = pytest.mark.slow

STACK = """
services:
  db:
    image: {image}
    stop_grace_period: 0s
    command: [sh, -c, 'echo "$$(cat /run/secrets/key)/$$(cat /data/value)" >>/log; exec sleep 1000000']
    volumes: ["data:/data", "{log}:/log"]
    secrets: [key]
    deploy:
      labels: {{shoal.backup: "0 3 1 1 *"}}
      placement: {{constraints: [node.role == worker]}}
  web: {{image: {image}, stop_grace_period: 0s}}
volumes: {{data: {{}}}}
secrets: {{key: {{file: key}}}}
"""
SECRET = "a-secret-that-only-managers-know"


@pytest.fixture
def swarm(make_cluster):
    return make_cluster(3, 2, formed=False)


def join(swarm, worker, manager):
    address = swarm.get(manager, "/info")["Swarm"]["NodeAddr"]
    ok(swarm, worker, "swarm", "join", "--token", swarm.get(manager, "/swarm")["JoinTokens"]["Worker"], address)


def is_inactive(swarm, node):
    return swarm.get(node, "/info")["Swarm"]["LocalNodeState"] == "inactive"


def test_a_stack_with_a_secret_and_a_database_comes_back(swarm, tmp_path):
    ok(swarm, "m1", "swarm", "init", "--autolock")
    join(swarm, "w1", "m1")
    repository = Repository(swarm.base).create().enable(swarm)
    log = swarm.base / f"starts{NO_DATA}"
    log.write_text("")
    (tmp_path / "key").write_text(SECRET)
    (tmp_path / "compose.yaml").write_text(STACK.format(image=IMAGE, log=log))
    ok(swarm, "m1", "stack", "deploy", "-d", "--resolve-image=never", "-c", tmp_path / "compose.yaml", "shop")
    wait_for("the first start", log.read_text, LONG_S)
    ok(swarm, "m1", "token", "create", "ci", "--role=read")
    scratch = Ledger(swarm, "scratch")
    (volume_path(swarm, "w1", "shop_data") / "value").write_text("orders")
    ok(swarm, "m1", "backup", "run", "shop_db")
    wait_for("the end of retention and its lock", lambda: swarm.get("m1", "/backup")["Prune"].get("EndedAt"), LONG_S)
    unlock_key = ok(swarm, "m1", "swarm", "unlock-key", "-q").strip()
    swarm.tool("crash", "m1", "w1")
    log.write_text("")

    # The repository is somewhere else now, and a worker's password opens everything but the state.
    repository.path = repository.path.rename(swarm.base / "elsewhere")
    flags = ("--repository", repository.path, "--password-file", repository.password)
    (tmp_path / "worker").write_text(repository.node_password)
    state = repository.restic("dump", "--tag=swarm-state", "latest", "/swarm.backup", password=tmp_path / "worker")
    assert state.startswith(b"SHOALBAK") and SECRET.encode() not in state
    assert "the state needs the one" in fails(swarm, "m2", "backup", "rebuild", *flags[:3], tmp_path / "worker")
    assert "there is no repository" in fails(swarm, "m2", "backup", "rebuild", *repository.flags)
    plan = ok(swarm, "m2", "backup", "rebuild", *flags, "--dry-run")
    assert "shop_db.1 gets snapshot" in plan and unlock_key not in plan
    assert is_inactive(swarm, "m2") and not repository.flags[1].exists()

    # The database needs a worker, so its restore waits. The client and the daemon are interrupted meanwhile.
    said = ok(swarm, "m2", "backup", "rebuild", *flags, "--detach")
    assert unlock_key in said and "shoal swarm join-token" in said
    assert "`shoal token confirm`" in said and ok(swarm, "m2", "token", "confirm") == "Confirmed token ci\n"
    assert "scratch.1 has no backup, and waits" in said and f"Image {IMAGE} (" in said
    swarm.wait_running("m2", "shop_web", 1, LONG_S)
    data = ("service", "data", "--format={{.Node}}|{{.LastBackup}}|{{.Operation}}", "shop_db")
    assert ok(swarm, "m2", *data) == "(removed)||restore: waiting for a node\n"
    assert not any(SECRET.encode() in path.read_bytes() for path in (swarm.dir / "m2").rglob("*")
                   if path.is_file() and "swarm" in path.parts)
    swarm.tool("kill", "m2")
    swarm.tool("start", "m2")
    swarm.ask("m2", "POST", "/swarm/unlock", {"UnlockKey": unlock_key})
    with subprocess.Popen([BIN / "shoal", "-H", f"unix://{swarm.socket('m2')}", "backup", "rebuild", *flags],
                          stdout=subprocess.PIPE, text=True) as again:
        try:
            assert "restored already" in again.stdout.readline()
            assert "It came from snapshot" in again.stdout.readline()
            join(swarm, "w2", "m2")
            assert "shop_db.1: runs on node w2; the restore took" in again.communicate(timeout=LONG_S)[0]
            assert again.returncode == 0
        finally:
            again.kill()
    assert wait_for("a start", log.read_text) == f"{SECRET}/orders\n"
    assert ok(swarm, "m2", *data).endswith(" ago|restore to w2: succeeded\n")
    assert_stays("a slot without a backup waits", lambda: not scratch.starts(), 1)
    assert swarm.get("m2", "/backup")["Repository"]["Location"] == str(repository.path)
    ok(swarm, "m2", "backup", "run", "shop_db")
    assert len({snapshot["History"] for snapshot in snapshots(swarm, "m2", "shop_db")}) == 1


def test_of_several_swarms_the_user_chooses_and_a_rebuilt_one_can_be_rebuilt(swarm):
    ok(swarm, "m1", "swarm", "init")
    repository = Repository(swarm.base).create().enable(swarm)
    db = Ledger(swarm, "db")
    db.back_up("production")
    assert "already part of a swarm" in fails(swarm, "m1", "backup", "rebuild", *repository.flags)
    state = snapshots(swarm, "m1")[-1]["ID"]
    swarm.tool("crash", "m1")

    # A fresh swarm restores what another one has saved, and then has data of its own.
    ok(swarm, "w1", "swarm", "init")
    repository.enable(swarm, "w1")
    staging = Ledger(swarm, "db", via="w1")
    ok(swarm, "w1", "backup", "restore", "db")
    assert wait_for("a start", staging.starts) == ["production/production"]
    staging.back_up("staging")
    swarm.tool("crash", "w1")
    db.log.write_text("")

    refusal = fails(swarm, "m2", "backup", "rebuild", *repository.flags)
    assert "2 different swarms" in refusal and state[:8] in refusal and is_inactive(swarm, "m2")
    ok(swarm, "m2", "backup", "rebuild", *repository.flags, "--snapshot", state[:8])
    assert wait_for("a start", db.starts) == ["production/production"]
    assert "already part of" in fails(swarm, "m2", "backup", "rebuild", *repository.flags, "--snapshot=00000000")
    assert "choose one with --snapshot" in fails(swarm, "m2", "backup", "restore", "db")

    wait_for("a backup of the state", lambda: not swarm.get("m2", "/backup")["SwarmStatePending"], LONG_S)
    own = json.loads(repository.restic("snapshots", "--json", "--tag=swarm-state", "--host",
                                       swarm.get("m2", "/swarm")["ID"]))
    swarm.tool("crash", "m2")
    db.log.write_text("")
    ok(swarm, "m3", "backup", "rebuild", *repository.flags, "--snapshot", own[-1]["id"])
    assert wait_for("a start", db.starts) == ["production/production"]


def test_a_take_over_keeps_running_slots_and_restores_those_of_removed_nodes(make_cluster):
    swarm = make_cluster(2, 1, formed=False)
    swarm.environment("w1", SHOAL_TEST_TIMERS="worker-listen=1s")
    swarm.tool("stop", "w1")
    swarm.tool("start", "w1")
    ok(swarm, "m1", "swarm", "init")
    join(swarm, "w1", "m1")
    repository = Repository(swarm.base).create().enable(swarm)
    lost, alive = Ledger(swarm, "lost", "node.role==manager"), Ledger(swarm, "alive", "node.role==worker")
    for db in (lost, alive):
        db.back_up("saved")
        db.write("newer")
        db.via = "m2"
    old = swarm.node_id("m1")
    swarm.tool("crash", "m1")

    assert "gets snapshot" not in ok(swarm, "m2", "backup", "rebuild", *repository.flags, "--take-over")
    wait_for("a session", lambda: "a manager is open" in swarm.log("w1").partition("generation")[2], LONG_S)
    ok(swarm, "m2", "node", "rm", "--force", old)
    ok(swarm, "m2", "backup", "rebuild", *repository.flags, "--take-over")
    assert wait_for("a start", lost.starts) == ["saved/saved"]
    assert alive.read() == "newer/newer"


def test_a_standby_copy_is_updated_again_after_a_take_over(swarm):
    ok(swarm, "m1", "swarm", "init")
    for worker in "w1", "w2":
        join(swarm, worker, "m1")
    repository = Repository(swarm.base).create().enable(swarm)
    db = Ledger(swarm, "db", "node.role==worker", {"shoal.standby": "1s"})
    wait_for("a standby copy", lambda: db.slot().get("Standby", {}).get("TakenAt"), LONG_S)
    db.back_up("saved")
    swarm.tool("crash", "m1")

    db.via = "m2"
    ok(swarm, "m2", "backup", "rebuild", *repository.flags, "--take-over")
    now = swarm.get("m2", "/info")["SystemTime"]
    wait_for("a new standby copy", lambda: db.slot()["Standby"].get("TakenAt", "") > now, LONG_S)
    ok(swarm, "m2", "service", "update", "--detach", "--label-rm", "shoal.standby", "db")
    ok(swarm, "m2", "service", "move", "--force", "db.1")
    assert db.read() == "saved/saved"


def test_a_new_leader_continues_the_backups_of_the_state(make_cluster):
    swarm = make_cluster(3, 0)
    leader = swarm.leader()
    follower = next(node for node in swarm.managers if node != leader)
    repository = Repository(swarm.base).create().enable(swarm, follower)
    db = Ledger(swarm, "db", f"node.hostname=={follower}", via=follower)
    swarm.tool("kill", leader)
    wait_for("another leader", lambda: swarm.leader() != leader and db.slot(), LONG_S)
    db.back_up("saved")
    assert [snapshot["Name"] for snapshot in snapshots(swarm, follower)] == ["(swarm state)", "db.1", "(swarm state)"]
    assert "1 services" in ok(swarm, follower, "backup", "rebuild", *repository.flags, "--dry-run")


def test_a_replaced_key_that_has_rebuilt_the_swarm_is_no_fault(make_cluster):
    swarm = make_cluster(2, 0, formed=False)
    ok(swarm, "m1", "swarm", "init")
    repository = Repository(swarm.base).create().enable(swarm)
    swarm.tool("crash", "m1")
    listed = json.loads(repository.restic("key", "list", "--json"))
    recorded, = (repository.path / "keys").glob(next(key["id"] for key in listed if key["current"]) + "*")
    recorded.unlink()
    write_key(repository.path, repository.master, PASSWORD)
    ok(swarm, "m2", "backup", "rebuild", *repository.flags)
    wait_for("the check of the keys", lambda: swarm.get("m2", "/backup")["SwarmState"].get("EndedAt"), LONG_S)
    assert not swarm.get("m2", "/backup").get("Keys")
