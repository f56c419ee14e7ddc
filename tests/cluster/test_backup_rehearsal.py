"""
Which data `shoal backup rebuild` chooses, and a rehearsal, which writes nothing to the repository.
"""

import json
import types

import pytest
from repositorylib import LONG_S, Ledger, Repository, fails, ok, shoal, snapshots
from waiting import assert_stays, wait_for

pytestmark = pytest.mark.slow


class Recreated(Ledger):
    """A service that is created before its node has reported the removal of the volumes waits for them."""
    started = False

    def starts(self):
        self.started |= bool(found := super().starts())
        if not self.started and "service bind" in str(self.swarm.tasks("m1", self.name, running=False)):
            ok(self.swarm, "m1", "service", "bind", f"{self.name}.1", "m1")
        return found


@pytest.fixture(scope="module")
def lost(make_shared_cluster):
    """A swarm whose volumes were deleted by mistake and then backed up again, before it was lost."""
    swarm = make_shared_cluster(3, 0, formed=False)
    ok(swarm, "m1", "swarm", "init")
    repository = Repository(swarm.base).create().enable(swarm)
    labels = {"shoal.backup": "0 3 1 1 *"}
    db = Ledger(swarm, "db", labels=labels)
    good = db.back_up("orders")
    state = snapshots(swarm, "m1")[-1]["ID"]
    db.remove()
    db = Recreated(swarm, "db", labels=labels)
    db.write("empty")
    # The node may report the new volumes only during a backup, which the leader then starts again.
    wait_for("a backup", lambda: shoal(swarm, "m1", "backup", "run", "db").returncode == 0, LONG_S)
    wait_for("the end of retention", lambda: swarm.get("m1", "/backup")["Prune"].get("SucceededAt", "") >
             db.slot()["Backup"]["EndedAt"], LONG_S)
    origin = swarm.get("m1", "/swarm")["ID"]
    swarm.tool("crash", "m1")
    empty = json.loads(repository.restic("--no-lock", "snapshots", "--json", "--tag=service=db"))[-1]["id"]
    return types.SimpleNamespace(swarm=swarm, repository=repository, db=db, good=good, empty=empty, state=state,
                                 origin=origin, rebuild=("backup", "rebuild", *repository.flags))


def modifications(repository):
    """A directory's time also reveals a lock that was removed again."""
    return {path: path.stat().st_mtime_ns for path in repository.path.rglob("*")}


def test_a_dry_run_claims_only_the_state(lost):
    said = ok(lost.swarm, "m2", *lost.rebuild, "--dry-run")
    assert "The swarm's state is intact" in said and "The volumes' data was not read" in said
    assert "The backup is intact" not in said


def test_a_recreated_volume_is_restored_only_on_request(lost):
    swarm, db = lost.swarm, lost.db
    db.log.write_text("")
    done = shoal(swarm, "m2", *lost.rebuild, "--rehearse")
    assert done.returncode == 1 and "db.1 waits, because a volume was recreated" in done.stdout
    assert all(f"shoal backup restore --snapshot {name[:8]} db.1" in done.stdout for name in (lost.good, lost.empty))
    assert_stays("the slot waits", lambda: not db.starts(), 1)
    ok(swarm, "m2", "backup", "restore", "--snapshot", lost.good[:8], "db.1")
    assert wait_for("a start", db.starts) == ["orders/orders"]
    ok(swarm, "m2", *lost.rebuild)
    swarm.tool("crash", "m2")


def test_a_rehearsal_of_an_earlier_state_writes_nothing_until_backups_are_enabled(lost):
    swarm, db, before = lost.swarm, lost.db, modifications(lost.repository)
    db.log.write_text("")
    db.via = "m3"
    assert "cannot take over" in fails(swarm, "m3", *lost.rebuild, "--rehearse", "--take-over")
    said = ok(swarm, "m3", *lost.rebuild, "--rehearse", "--snapshot", lost.state, "--detach", "--availability=drain")
    assert f"db.1 gets snapshot {lost.good[:8]}" in said and "This swarm is a rehearsal" in said

    # The command is repeated without its flags.
    ok(swarm, "m3", "service", "move", "--cancel", "db.1")
    wait_for("the end of the restore", lambda: db.slot()["Operation"]["Phase"] == "failed", LONG_S)
    ok(swarm, "m3", "node", "update", "--availability=active", swarm.node_id("m3"))
    assert "This swarm is a rehearsal" in ok(swarm, "m3", *lost.rebuild)
    assert wait_for("a start", db.starts) == ["orders/orders"]

    ok(swarm, "m3", "service", "update", "--detach", "--label-add", "shoal.backup=* * * * *", "db")
    (swarm.base / "new-password").write_text("another")
    passwords = ("--password-file", lost.repository.password, "--new-password-file", swarm.base / "new-password")
    for command in ("run", "db"), ("password", *passwords):
        assert "this swarm is a rehearsal" in fails(swarm, "m3", "backup", *command)
    ok(swarm, "m3", "backup", "check")
    ok(swarm, "m3", "backup", "verify", "--snapshot", lost.good, "db")
    assert "rehearsal" in ok(swarm, "m3", "backup", "status")
    wait_for("the problem", lambda: "This swarm is a rehearsal" in shoal(swarm, "m3", "status").stdout, LONG_S)
    assert modifications(lost.repository) == before

    assert "no longer a rehearsal" in shoal(swarm, "m3", "backup", "enable", *lost.repository.flags).stderr
    assert "Rehearsal" not in swarm.get("m3", "/backup")["Repository"]
    assert "is no rehearsal" in fails(swarm, "m3", *lost.rebuild, "--rehearse")
    own = swarm.get("m3", "/swarm")["ID"]
    assert f"swarm {own[:12]}, rebuilt from {lost.origin[:12]} at 20" in fails(swarm, "m3", *lost.rebuild, "--dry-run")

    # The manual's recipe gets the original swarm's data although the rebuilt one has later snapshots.
    wait_for("a backup", lambda: shoal(swarm, "m3", "backup", "run", "db").returncode == 0,
             LONG_S)
    latest, = json.loads(lost.repository.restic("--no-lock", "snapshots", "--json", "latest", "--host", lost.origin,
                                                "--tag", "shoal,service=db,slot=1"))
    assert latest["id"] == lost.empty
