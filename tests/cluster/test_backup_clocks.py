"""
The order of snapshots and their retention, in a repository with wrong dates, earlier snapshots and damage.
"""

import hashlib
import json
import os
import random
import time
from datetime import datetime, timedelta, timezone

import pytest
from clocklib import DAY_S, ClockCluster, ahead_s
from repositorylib import LONG_S, Ledger, Repository, ok, shoal, snapshots
from samplerepository import encrypt
from waiting import chosen_seed, wait_for

pytestmark = [pytest.mark.swarm(1, 1), pytest.mark.slow]

FORGET_IDS = 500  # LIMIT_FORGET_IDS


@pytest.fixture(scope="module")
def repository(shared_swarm):
    return Repository(shared_swarm.base).create().enable(shared_swarm)


def ids(swarm, *argv):
    return [snapshot["ID"] for snapshot in snapshots(swarm, "m1", *argv)]


def status(swarm):
    return shoal(swarm, "m1", "status").stdout


def keeping(keep):
    return {"shoal.backup": "@yearly", "shoal.backup.keep": keep}


def back_up(swarm, db, value):
    """Returns the ID of a new snapshot once the retention that follows it has ended."""
    snapshot = db.back_up(value)
    ended = db.slot()["Backup"]["EndedAt"][:23]
    wait_for("the retention", lambda: swarm.get("m1", "/backup")["Prune"].get("SucceededAt", "")[:23] > ended,
             LONG_S, show=lambda: swarm.get("m1", "/backup"))
    return snapshot


def read(repository, snapshot):
    return json.loads(repository.restic("cat", "snapshot", "--no-lock", snapshot))


def write(repository, content, offset, numbered=True):
    """Adds a snapshot whose date differs from now by the offset, and returns its ID."""
    tags = [tag for tag in content["tags"] if numbered or not tag.startswith(("sequence=", "uptime="))]
    date = (datetime.now(timezone.utc) + offset).isoformat()
    data = encrypt(repository.master, json.dumps({**content, "tags": tags, "time": date}).encode())
    snapshot = hashlib.sha256(data).hexdigest()
    (repository.path / "snapshots" / snapshot).write_bytes(data)
    return snapshot


def redate(repository, snapshot, days, numbered=True):
    """Replaces the snapshot with the one that a wrong clock, and possibly an older release, would have taken."""
    replacement = write(repository, read(repository, snapshot), timedelta(days=days), numbered)
    (repository.path / "snapshots" / snapshot).unlink()
    return replacement


@pytest.mark.parametrize("numbered", [True, False])
def test_a_restore_takes_the_last_snapshot_and_a_future_date_is_a_problem(swarm, repository, numbered):
    db = Ledger(swarm, f"restored{numbered:d}", "node.hostname==m1", keeping("5"))
    ahead = redate(repository, back_up(swarm, db, "ahead"), 100, numbered)
    ok(swarm, "m1", "service", "update", "--quiet", "--constraint-rm", "node.hostname==m1", db.name)
    ok(swarm, "m1", "service", "move", "--force", f"{db.name}.1", "w1")  # the next snapshot has no parent
    last = back_up(swarm, db, "last")
    assert ids(swarm, db.name) == [ahead, last]
    wait_for("the problem", lambda: f"Snapshot {ahead[:8]} is dated" in status(swarm), LONG_S)

    db.write("later")
    ok(swarm, "m1", "backup", "restore", db.name)
    assert db.read() == "last/last"

    repository.restic("forget", ahead)
    back_up(swarm, db, "again")
    wait_for("the problem's end", lambda: "is dated" not in status(swarm), LONG_S)


def test_a_restore_passes_over_a_later_date_that_an_older_release_has_given(swarm, repository):
    db = Ledger(swarm, "older", labels=keeping("5"))
    first = back_up(swarm, db, "ahead")
    back_up(swarm, db, "last")
    ahead = redate(repository, first, 100, numbered=False)
    warnings = shoal(swarm, "m1", "backup", "rebuild", "--dry-run", *repository.flags).stderr
    assert f"Snapshot {ahead[:8]} is dated in the future" in warnings
    ok(swarm, "m1", "backup", "restore", "older")
    assert db.read() == "last/last"
    wait_for("a backup that follows the postdated one", lambda: ids(swarm, "older")[-1] != ahead, LONG_S)
    back_up(swarm, db, "again")  # restic needs the lock that the retention holds
    repository.restic("forget", ahead)


def test_retention_keeps_the_last_snapshot_after_a_postdated_one(swarm, repository):
    db = Ledger(swarm, "single", labels=keeping("1"))
    redate(repository, back_up(swarm, db, "ahead"), 100)
    last = back_up(swarm, db, "last")
    assert ids(swarm, "single") == [last]


def test_a_rebuild_takes_the_last_state_and_snapshot(swarm, repository):
    db = Ledger(swarm, "rebuilt", labels=keeping("5"))
    first = back_up(swarm, db, "ahead")
    ahead = [redate(repository, ids(swarm)[-1], 100), redate(repository, first, 100)]
    last = back_up(swarm, db, "last")
    state = snapshots(swarm, "m1")[-1]
    assert state["Name"] == "(swarm state)" and state["ID"] not in ahead
    plan = ok(swarm, "m1", "backup", "rebuild", "--dry-run", *repository.flags)
    assert f"Snapshot:     {state['ID'][:8]}" in plan and f"rebuilt.1 gets snapshot {last[:8]}" in plan
    repository.restic("forget", *ahead)


@pytest.mark.parametrize("keep", ["last=3,daily=7,weekly=4,monthly=6", "hourly=30,weekly=70,yearly=3"])
def test_with_right_clocks_retention_keeps_what_restic_would(swarm, repository, keep):
    db = Ledger(swarm, f"compared{len(keep)}", labels=keeping(keep))
    model, chance = read(repository, back_up(swarm, db, "first")), random.Random(chosen_seed())
    for _ in range(FORGET_IDS + 200):
        write(repository, model, -timedelta(days=1500 * chance.random() ** 3 + 1), numbered=False)
    # A pause before a recent boot of this host would make the dates doubtful.
    write(repository, model, -timedelta(seconds=time.clock_gettime(time.CLOCK_BOOTTIME)), numbered=False)
    directory = repository.path / "snapshots"
    before = {path: path.read_bytes() for path in directory.iterdir()}
    back_up(swarm, db, "second")
    kept = set(ids(swarm, db.name))

    removed = [path for path in before if not path.exists()]
    assert len(removed) > FORGET_IDS
    for path in removed:
        path.write_bytes(before[path])
    rules = [f"--keep-{rule}" for rule in keep.split(",")]
    group, = json.loads(repository.restic("forget", "--dry-run", "--no-lock", "--json", "--group-by=host",
                                          f"--tag=service={db.name}", *rules))
    for path in removed:
        path.unlink()
    # Newer versions of restic also keep the oldest snapshot for a rule that has periods left.
    assert kept == {snapshot["id"] for snapshot, reason in zip(group["keep"], group["reasons"])
                    if not all(match.startswith("oldest") for match in reason["matches"])}


def test_an_unreadable_snapshot_stops_retention_but_not_backups(swarm, repository):
    db = Ledger(swarm, "damaged", labels=keeping("1"))
    first, data = back_up(swarm, db, "first"), os.urandom(300)
    damaged = repository.path / "snapshots" / hashlib.sha256(data).hexdigest()
    damaged.write_bytes(data)
    try:
        second = db.back_up("second")
        wait_for("the problem", lambda: "cannot read all snapshots" in status(swarm), LONG_S)
    finally:
        damaged.unlink()
    assert ids(swarm, "damaged") == [first, second]
    repository.enable(swarm)  # retention would otherwise be repeated only after 10 minutes
    last = back_up(swarm, db, "last")
    assert ids(swarm, "damaged") == [last]


def test_a_passing_clock_error_removes_nothing_and_backups_resume(make_cluster):
    swarm = make_cluster(1, 0, kind=ClockCluster)
    swarm.restart("m1")
    Repository(swarm.base).create().enable(swarm)
    db = Ledger(swarm, "db", labels=keeping("daily=1"))
    before = back_up(swarm, db, "before")

    swarm.clock("m1", 400 * DAY_S)
    wait_for("the backup that the jump starts", lambda: db.slot()["Backup"]["Snapshot"] != before, LONG_S)
    scheduled = db.slot()["Backup"]["Snapshot"]
    ahead = back_up(swarm, db, "ahead")
    assert ids(swarm, "db") == [before, scheduled, ahead]

    swarm.clock("m1", 0)
    wait_for("the problem", lambda: "is dated in the future" in status(swarm), LONG_S)
    db.write("after")
    ok(swarm, "m1", "service", "update", "--quiet", "--label-add", "shoal.backup=* * * * *", "db")
    wait_for("a scheduled backup", lambda: db.slot()["Backup"]["Snapshot"] != ahead, LONG_S)
    ok(swarm, "m1", "service", "update", "--quiet", "--label-add", "shoal.backup=@yearly", "db")
    wait_for("the state", lambda: snapshots(swarm, "m1")[-1]["Name"] == "(swarm state)", LONG_S)
    assert abs(ahead_s(swarm.get("m1", "/backup/snapshots")[-1]["CreatedAt"])) < DAY_S
    db.write("later")
    ok(swarm, "m1", "backup", "restore", "db")
    assert db.read() == "after/after"
