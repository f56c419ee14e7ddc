"""
Scheduled checks of the repository, its repair, append-only servers, and what LAST BACKUP vouches for.
"""

import json
import os
import subprocess
from datetime import datetime, timezone

import outside
import pytest
from repositorylib import LONG_S, Ledger, Repository, fails, ok, shoal, snapshots, volume_path
from storagelib import RestRepository, lock_add
from swarmlib import BIN
from waiting import wait_for

pytestmark = pytest.mark.timers("backup-check=2s,restic-stall=10s")
CODES = ("backup-", "repository-")
DAMAGED = ("repository-damaged", "critical")
ONE_RESTIC = pytest.mark.parametrize("origin", ["system"], indirect=True)


@pytest.fixture(scope="module", params=outside.RESTICS)
def origin(request):
    return request.param


@pytest.fixture(scope="module")
def cluster(origin, make_shared_cluster, tmp_path_factory):
    return make_shared_cluster(2, 0, shoald=outside.shoald_with_restic(origin, BIN, tmp_path_factory.mktemp("restic")))


@pytest.fixture
def swarm(cluster):
    return cluster


@pytest.fixture
def repository(swarm, tmp_path):
    with RestRepository(swarm, tmp_path) as repository:
        yield repository.create().enable(swarm)
        ok(swarm, "m1", "backup", "disable")


@pytest.fixture
def db(swarm, repository):
    db = Ledger(swarm, "db", "node.hostname==m2", {"shoal.backup": "@yearly", "shoal.backup.keep": "1"})
    yield db
    db.remove()


def problems(swarm):
    found = swarm.get("m1", "/problems?consistent=1")["Problems"]
    return {(p["Code"], p["Severity"]): p for p in found if p["Code"].startswith(CODES)}


def wait_for_problems(swarm, *expected):
    wait_for(f"the problems {expected}", lambda: set(problems(swarm)) == set(expected), LONG_S,
             show=lambda: problems(swarm))
    return problems(swarm)


def status(swarm):
    return swarm.get("m1", "/backup?consistent=1")


def wait_for_a_new_check(swarm):
    """Waits for the result of a scheduled check that has begun after this call."""
    for _ in range(2):
        before = status(swarm)["Check"].get("EndedAt")
        wait_for("a check", lambda: status(swarm)["Check"].get("EndedAt") != before, LONG_S)
    return status(swarm)["Check"]


def largest(repository, kind):
    return max((path for path in (repository.path / kind).rglob("*") if path.is_file()), key=os.path.getsize)


def corrupt(path):
    content = path.read_bytes()
    path.write_bytes(content[:50] + bytes([content[50] ^ 1]) + content[51:])


def run_restic(origin, repository, *argv):
    """Runs plain restic, once the leader's retention does not hold the lock."""
    def attempt():
        done = subprocess.run([outside.restic(origin), "--no-cache", "--repo", repository.path, "--password-file",
                               repository.password, *argv], stdin=subprocess.DEVNULL, capture_output=True,
                              timeout=LONG_S, check=False)
        return b"already locked" not in done.stderr and done

    return wait_for("the lock", attempt, LONG_S)


@ONE_RESTIC
def test_a_vanished_snapshot_is_a_problem_until_the_next_backup(swarm, repository, db):
    snapshot = db.back_up("saved")
    (repository.path / "snapshots" / snapshot).unlink()
    assert snapshot[:8] in wait_for_problems(swarm, ("backup-missing", "critical")).popitem()[1]["Message"]
    assert "never" in ok(swarm, "m1", "service", "data")
    db.back_up("again")
    wait_for_problems(swarm)


@pytest.mark.slow
def test_damage_is_critical_until_the_manuals_repair_has_passed_a_check(origin, swarm, repository, db):
    # The file is older than the snapshots, so that restic takes it from the parent.
    table = volume_path(swarm, db.node(), db.volumes[0]) / "table"
    table.write_bytes(content := os.urandom(1 << 20))
    db.back_up("first")
    db.back_up("second")
    # The largest pack is that of the service's image.
    corrupt(pack := min((repository.path / "data").glob("*/*"), key=lambda p: abs(p.stat().st_size - len(content))))
    assert "a file is corrupt" in wait_for_problems(swarm, DAMAGED)[DAMAGED]["Message"]
    assert "Damage:" in ok(swarm, "m2", "backup", "status")

    assert "is damaged" in shoal(swarm, "m2", "backup", "enable", *repository.flags).stderr
    assert "earlier check of the data" in fails(swarm, "m2", "backup", "check")
    before = {s["ID"] for s in snapshots(swarm, "m1", "db")}
    assert "may not be restorable" in fails(swarm, "m1", "backup", "run", "db")
    leader = swarm.leader()
    swarm.tool("kill", leader)
    for lock in repository.files("locks"):  # of the state's backup; plain restic would wait until it is stale
        (repository.path / "locks" / lock).unlink(missing_ok=True)
    swarm.tool("start", leader)
    swarm.leader(LONG_S)
    assert wait_for_a_new_check(swarm)["Damage"] and DAMAGED in problems(swarm)
    assert before < {s["ID"] for s in snapshots(swarm, "m1", "db")}, "retention has run"

    assert pack.name[:8] in run_restic(origin, repository, "check", "--read-data").stderr.decode()
    pack.unlink()
    old = b"restic 0.14" in run_restic(origin, repository, "version").stdout
    assert run_restic(origin, repository, *(["rebuild-index"] if old else ["repair", "index"])).returncode == 0
    db.write("repaired")
    assert "saved snapshot" in shoal(swarm, "m1", "backup", "run", "db").stdout
    for snapshot in json.loads(run_restic(origin, repository, "snapshots", "--json").stdout):
        if run_restic(origin, repository, "dump", "--no-lock", snapshot["id"], "/").returncode:
            run_restic(origin, repository, "forget", snapshot["id"])
    wait_for("a passing check", lambda: shoal(swarm, "m2", "backup", "check", "--read-data").returncode == 0, LONG_S)
    wait_for_problems(swarm)
    table.unlink()
    ok(swarm, "m1", "backup", "restore", "db")
    assert table.read_bytes() == content and db.read() == "repaired/repaired"


@pytest.mark.slow
def test_each_kind_of_lost_file_is_noticed(swarm, repository):
    state = next((repository.path / "snapshots").iterdir())
    cases = [(largest(repository, kind), spoil, DAMAGED)
             for kind, spoil in [("data", os.unlink), ("index", corrupt), ("index", os.unlink), ("snapshots", corrupt)]]
    for path, spoil, expected in [*cases, (state, os.unlink, ("backup-missing", "critical"))]:
        content = path.read_bytes()
        spoil(path)
        wait_for(f"{expected} for {path}", lambda: expected in problems(swarm), LONG_S, show=lambda: status(swarm))
        path.write_bytes(content)
        wait_for_problems(swarm)


@pytest.mark.slow
@ONE_RESTIC
def test_a_large_repository_is_read_in_turn_without_a_lock(swarm, repository):
    wait_for("the first check", lambda: "AllDataReadAt" in status(swarm)["Check"], LONG_S)
    for _ in range(64):  # restic counts them as packs that no index lists
        name = os.urandom(32).hex()
        (repository.path / "data" / name[:2]).mkdir(exist_ok=True)
        (repository.path / "data" / name[:2] / name).write_bytes(b"unused")
    lock = lock_add(repository, datetime.now(timezone.utc))
    rounds = [wait_for_a_new_check(swarm)]
    while len(rounds) < 3:
        rounds.append(wait_for("a check", lambda: (c := status(swarm)["Check"]) != rounds[-1] and c, LONG_S))
    assert {c["AllDataReadAt"] == c["EndedAt"] for c in rounds} == {True, False} and not problems(swarm)
    assert repository.files("locks") == {lock.name}


@pytest.mark.slow
def test_a_server_that_refuses_reads_is_not_damaged(swarm, repository):
    with repository.answering(swarm.leader(), "GET /data/", lambda: 403):
        wait_for_problems(swarm, ("repository-failing", "warning"))
    wait_for_problems(swarm)


@pytest.mark.slow
@ONE_RESTIC
def test_an_append_only_server_keeps_its_snapshots_without_a_problem(swarm, repository, db):
    removals = []

    def refuse(address, method, path):
        if method == "DELETE" and not path.startswith("/locks/"):
            removals.append(path)
            return 403
        return None

    repository.intercept = refuse
    db.back_up("first")
    db.back_up("second")
    assert "--append-only" in wait_for_problems(swarm, ("repository-failing", "warning")).popitem()[1]["Advice"]
    ok(swarm, "m1", "backup", "enable", *repository.flags, "--append-only")
    assert "It is append-only" in ok(swarm, "m2", "backup", "enable", *repository.flags)
    removals.clear()
    db.back_up("third")
    assert "Error" not in wait_for_a_new_check(swarm)
    assert not removals and not problems(swarm) and len(snapshots(swarm, "m1", "db")) == 3


@pytest.mark.slow
@ONE_RESTIC
def test_another_repository_and_a_recreated_volume_are_backed_up_at_once(swarm, repository, db, tmp_path):
    def wait_for_renewal(earlier):
        snapshot = wait_for("a new backup", lambda: (s := db.slot()["Backup"].get("Snapshot")) != earlier and s, LONG_S,
                            show=db.slot)
        assert snapshot in other.files("snapshots")
        return snapshot

    snapshot = db.back_up("saved")
    (tmp_path / "other").mkdir()
    other = Repository(tmp_path / "other").create().enable(swarm)
    snapshot = wait_for_renewal(snapshot)
    swarm.scale("m1", "db", 0)
    wait_for("an unused volume", lambda: swarm.ask("m2", "DELETE", f"/volumes/{db.volumes[0]}") is None, LONG_S)
    swarm.ask("m2", "POST", "/volumes/create", {"Name": db.volumes[0]})
    wait_for("never", lambda: "never" in ok(swarm, "m1", "service", "data"), LONG_S)
    swarm.scale("m1", "db", 1)
    wait_for_renewal(snapshot)
    wait_for_problems(swarm)
