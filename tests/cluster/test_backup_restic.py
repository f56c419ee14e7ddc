"""
Shoal's contract with restic, with the host's version and a release's. Work that restic does in part is a failure.
"""

import contextlib
import hashlib
import json
import os
import threading
from datetime import datetime, timedelta, timezone

import outside
import pytest
from repositorylib import LONG_S, STACK_LABEL, Ledger, Repository, fails, ok, shoal, snapshots, volume_path
from samplerepository import encrypt
from storagelib import SECRET, RestRepository, lock_add, sftp_server
from swarmlib import BIN
from tokenlib import LISTEN, Client, token
from trafficlib import HUB
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.timers("restic-stall=6s,restic-lock=3s")]

LIST_REPEATS = 4  # LIMIT_RESTIC_LIST_REPEATS
OPEN_ATTEMPTS = 3  # LIMIT_RESTIC_OPEN_ATTEMPTS


@pytest.fixture(scope="module", params=outside.RESTICS)
def swarm(request, make_shared_cluster, tmp_path_factory):
    """m1 is a swarm, and m2 is a new server."""
    shoald = outside.shoald_with_restic(request.param, BIN, tmp_path_factory.mktemp("restic"))
    cluster = make_shared_cluster(2, 0, LISTEN, "--tls-swarm", shoald=shoald, formed=False)
    ok(cluster, "m1", "swarm", "init")
    cluster.origin = request.param
    return cluster


@pytest.fixture(scope="module")
def db(swarm):
    return Ledger(swarm, "db", labels={STACK_LABEL: "shop", "shoal.backup": "0 3 1 1 *", "shoal.backup.keep": "100"})


@pytest.fixture
def repository(swarm, db, tmp_path):
    """Each test's first backup thus follows a change of the repository, which lacks the parent snapshot."""
    with RestRepository(swarm, tmp_path).create() as server:
        yield server.enable(swarm)
        ok(swarm, "m1", "backup", "disable")


def retention(swarm):
    return swarm.get("m1", "/backup")["Prune"]


def back_up(swarm, db, value):
    """Returns the new snapshot's ID once the retention that follows it has ended."""
    snapshot = db.back_up(value)
    ended = db.slot()["Backup"]["EndedAt"][:23]
    wait_for("the retention", lambda: retention(swarm).get("EndedAt", "")[:23] >= ended, LONG_S)
    return snapshot


@contextlib.contextmanager
def keeping_one(swarm):
    swarm.update("m1", "/services/db", lambda spec: spec["Labels"].update({"shoal.backup.keep": "1"}))
    yield
    swarm.update("m1", "/services/db", lambda spec: spec["Labels"].update({"shoal.backup.keep": "100"}))


def cached(swarm, pattern):
    return [path for path in (swarm.dir / "m1/data/restic").glob(f"*/{pattern}") if path.is_file()]


def once(status):
    statuses = [status]
    return lambda: statuses and statuses.pop()


def test_an_unreadable_snapshot_is_named_and_no_older_one_is_chosen(swarm, db, repository):
    monday = back_up(swarm, db, "monday")
    tuesday = back_up(swarm, db, "tuesday")
    state = [s["ID"] for s in snapshots(swarm, "m1") if s["Name"] == "(swarm state)"][-1]
    os.truncate(repository.path / "snapshots" / tuesday, 100)
    for path in cached(swarm, "snapshots/*/*"):
        path.unlink()
    named = f"cannot read snapshot {tuesday[:8]}"

    listing = shoal(swarm, "m1", "backup", "ls", "db")
    assert (listing.returncode, monday[:8] in listing.stdout, named in listing.stderr) == (1, True, True), listing
    error = fails(swarm, "m1", "backup", "restore", "db")
    assert named in error and f"--snapshot, such as {monday[:8]}" in error
    assert named in fails(swarm, "m1", "backup", "restore", "db", "--snapshot", tuesday)
    assert db.read() == "tuesday/tuesday"

    for stack, seen in ("shop", [monday]), ("other", []):
        client = Client(swarm, token(swarm, stack, "deploy", Stacks=[stack]))
        client.wait_status("m1", 200)
        whole, part = (client.ask("m1", path=f"/backup/snapshots{query}") for query in ("", "?partial=1"))
        assert whole.status == 500 and [s["ID"] for s in json.loads(part.body)] == seen
        assert "cannot read all snapshots" in part.headers["X-Shoal-Incomplete"]
        refusal = client.ask("m1", "POST", "/services/db/restore?slot=1")
        assert refusal.status == (409 if seen else 404) and tuesday[:8] not in f"{whole} {part.headers} {refusal}"

    ok(swarm, "m1", "backup", "restore", "db", "--snapshot", monday)
    assert db.read() == "monday/monday"

    rebuild = ("backup", "rebuild", *repository.flags)
    error = fails(swarm, "m2", *rebuild)
    assert named in error and "--snapshot, such as" in error
    assert swarm.get("m2", "/info")["Swarm"]["LocalNodeState"] == "inactive"
    try:
        done = shoal(swarm, "m2", *rebuild, "--snapshot", state)
        assert done.returncode == 0 and named in done.stderr, done
        assert (volume_path(swarm, "m2", "db_data") / "value").read_text() == "monday"
        error = fails(swarm, "m2", *rebuild)
        assert named in error and f"add --snapshot {state[:8]}" in error
    finally:
        shoal(swarm, "m2", "swarm", "leave", "--force")

    db.back_up("wednesday")  # although its parent is the unreadable one


def test_a_snapshot_that_the_server_keeps_failing_hides_no_other(swarm, db, repository):
    saved = back_up(swarm, db, "saved")
    db.write("later")
    (repository.path / "snapshots" / (failing := "f" * 64)).write_bytes(b"x" * 100)
    with repository.answering("m1", f"GET /snapshots/{failing}", lambda: 500):
        swarm.ask("m1", "POST", f"/services/db/restore?slot=1&snapshot={saved}")
        wait_for("the restore", lambda: db.slot()["Operation"]["Phase"] == "succeeded", LONG_S, show=db.slot)
    assert db.read() == "saved/saved"


def test_a_failed_listing_does_not_look_empty(swarm, db, repository):
    with repository.answering("m1", "GET /snapshots/", lambda: 403):
        done = shoal(swarm, "m1", "backup", "ls", "db")
    assert (done.returncode, done.stdout) == (1, "") and "403" in done.stderr and "no snapshots" not in done.stderr
    with repository.answering("m1", "GET /snapshots/", once(404)):
        assert snapshots(swarm, "m1")


def test_a_brief_404_is_no_damage(swarm, repository):
    respond = once(404)
    repository.intercept = lambda address, method, path: path == "/data/" and respond()
    ok(swarm, "m1", "backup", "check")
    assert not respond()


def test_a_snapshot_that_is_removed_during_a_listing_fails_nothing(swarm, db, repository):
    def vanish():
        path.unlink(missing_ok=True)
        return 404

    requests = []
    (path := repository.path / "snapshots" / hashlib.sha256(b"x" * 100).hexdigest()).write_bytes(b"x" * 100)
    if swarm.origin == "release":  # restic 0.14 takes a minute for the last attempt
        with repository.answering("m1", f"GET /snapshots/{path.name}", lambda: requests.append(1) or 404):
            assert f"cannot read snapshot {path.name[:8]}" in fails(swarm, "m1", "backup", "ls")
        assert len(requests) > LIST_REPEATS
    with repository.answering("m1", f"GET /snapshots/{path.name}", vanish):
        assert snapshots(swarm, "m1")


@pytest.mark.parametrize("request_line", ["GET /index/", "GET /data/"])
def test_a_restore_survives_a_prune(swarm, db, repository, request_line):
    def prune(address, method, path):
        if f"{method} {path}".startswith(request_line) and not path.endswith("/") and pending.acquire(blocking=False):
            repository.restic("forget", "--prune", "--max-unused=0", first)
            pruned.set()
        return pending.locked() and not pruned.wait(LONG_S) and 500

    pending, pruned = threading.Lock(), threading.Event()
    (volume_path(swarm, "m1", "db_data") / "constant").write_bytes(os.urandom(1000))
    first, second = back_up(swarm, db, "first"), back_up(swarm, db, "second")
    db.write("later")
    for path in cached(swarm, "index/*/*") if "index" in request_line else []:
        path.unlink()
    repository.intercept = prune
    ok(swarm, "m1", "backup", "restore", "db", "--snapshot", second)
    del repository.intercept
    assert pruned.is_set() and db.read() == "second/second"


def test_retention_removes_snapshots_and_fails_if_that_is_refused(swarm, db, repository):
    with keeping_one(swarm):
        first, second = back_up(swarm, db, "first"), back_up(swarm, db, "second")
        assert repository.files("snapshots") & {first, second} == {second} and not retention(swarm).get("Error")
        with repository.answering("m1", "DELETE /snapshots/", lambda: 403):
            back_up(swarm, db, "third")
        assert "403" in retention(swarm)["Error"] and second in repository.files("snapshots")


@pytest.mark.parametrize("swarm", ["release"], indirect=True)
def test_a_prune_that_finds_no_snapshots_deletes_nothing(swarm, db, repository):
    """restic 0.14 does not take a 404 for an empty directory."""
    def intercept(address, method, path):
        """Only `prune` lists the snapshots right after the index."""
        if path.endswith("/"):
            listings.append(path)
            return listings[-2:] == ["/index/", "/snapshots/"] and 404

    listings = []
    back_up(swarm, db, "saved")
    ok(swarm, "m1", "backup", "disable")  # Only the first retention of a day prunes.
    repository.intercept = intercept
    repository.enable(swarm)
    db.back_up("saved")
    wait_for("the failure", lambda: "the list is empty" in retention(swarm).get("Error", ""), LONG_S,
             show=lambda: (retention(swarm), listings))
    assert "PrunedAt" not in swarm.get("m1", "/backup")
    del repository.intercept
    wait_for("the removal of the lock", lambda: not repository.files("locks"), LONG_S)
    db.write("later")
    ok(swarm, "m1", "backup", "restore", "db")
    assert db.read() == "saved/saved"


@pytest.mark.parametrize("swarm", ["release"], indirect=True)
def test_a_prune_that_cannot_list_the_locks_spares_a_running_backup(swarm, db, repository):
    """A backup of another host has a lock, and has uploaded a pack that no index names yet."""
    def intercept(address, method, path):
        """Spares the backups of the slot and of the state."""
        return (path == "/locks/" and not db.slot()["Backup"].get("Running")
                and not swarm.get("m1", "/backup")["SwarmStatePending"] and 404)

    ok(swarm, "m1", "backup", "disable")  # Only the first retention of a day prunes.
    lock = lock_add(repository, datetime.now(timezone.utc), exclusive=False)
    (pack := repository.path / "data/ab" / ("ab" * 32)).parent.mkdir(exist_ok=True)
    pack.write_bytes(b"x" * 100)
    repository.enable(swarm)
    repository.intercept = intercept
    db.back_up("saved")
    wait_for("the prune", lambda: not pack.exists() or "locks with 404" in retention(swarm).get("Error", ""), LONG_S,
             show=lambda: retention(swarm))
    del repository.intercept
    assert pack.exists() and lock.exists()


@pytest.mark.parametrize("swarm", ["release"], indirect=True)
def test_a_backup_that_cannot_list_the_locks_does_not_run_beside_a_prune(swarm, db, repository):
    first, lock = back_up(swarm, db, "first"), lock_add(repository, datetime.now(timezone.utc))
    db.write("second")
    with repository.answering("m1", "GET /locks/", lambda: 404):
        assert "listing of locks with 404" in fails(swarm, "m1", "backup", "run", "db")
    assert repository.files("locks") == {lock.name} and db.slot()["Backup"]["Snapshot"] == first
    lock.unlink()
    statuses = [404, 404]
    with repository.answering("m1", "GET /locks/", lambda: statuses and statuses.pop()):
        assert db.back_up("second") in repository.files("snapshots") - {first} and not statuses


def test_a_damaged_cache_fails_no_backup(swarm, db, repository):
    def spoil(pattern):
        for path in cached(swarm, pattern):
            path.write_bytes(bytes(path.stat().st_size))

    back_up(swarm, db, "first")
    assert all(cached(swarm, pattern) for pattern in ("index/*/*", "data/*/*", "snapshots/*/*", "version"))
    spoil("**/*")
    back_up(swarm, db, "second")
    late = ["index/*/*"]  # after the cache has been verified
    with repository.answering("m1", "POST /locks/", lambda: late and spoil(late.pop())):
        db.back_up("third")
    db.write("later")
    ok(swarm, "m1", "backup", "restore", "db")
    assert db.read() == "third/third"
    ok(swarm, "m1", "backup", "check", "--read-data")


def test_a_backup_does_without_a_parent_that_is_forgotten_after_its_listing(swarm, db, repository):
    parent = repository.path / "snapshots" / back_up(swarm, db, "first")

    def forget():
        for path in [parent, *cached(swarm, f"snapshots/*/{parent.name}")]:
            path.unlink(missing_ok=True)

    with repository.answering("m1", "POST /locks/", forget):
        assert db.back_up("second") in repository.files("snapshots")


def test_a_stale_lock_is_removed_and_a_live_one_is_named_in_plain_text(swarm, db, repository):
    stale = lock_add(repository, datetime.now(timezone.utc) - timedelta(minutes=91))
    back_up(swarm, db, "first")
    assert not stale.exists()
    lock_add(repository, datetime.now(timezone.utc))
    error = fails(swarm, "m1", "backup", "run", "db")
    assert "locked exclusively by PID 7 on elsewhere" in error and "message_type" not in error


def test_failures_to_open_a_repository_have_their_reasons(swarm, repository, tmp_path):
    (wrong := tmp_path / "wrong").write_text("wrong")
    assert "the password is wrong" in fails(swarm, "m1", "backup", "enable", *repository.flags[:3], wrong)

    def rebuild(url):
        return fails(swarm, "m2", "backup", "rebuild", "--repository", url, "--password-file", repository.password)

    assert "there is no repository" in rebuild(repository.url + "absent/")
    error = rebuild(f"rest:http://user:{SECRET}@{HUB}:9/")
    assert "connection refused" in error and "in time" not in error and SECRET not in error
    requests = []
    with repository.answering("m2", "HEAD /config", lambda: requests.append(1) or 503):
        assert "503" in rebuild(repository.url)
    assert len(requests) >= (OPEN_ATTEMPTS if swarm.origin == "release" else 1)

    config = {"version": 2, "id": "0" * 64, "chunker_polynomial": "25b468838dcb75"}
    (repository.path / "config").write_bytes(encrypt(repository.master, json.dumps(config).encode()))
    assert "it is not the repository" in fails(swarm, "m1", "backup", "ls")


def test_sftp_works_and_a_wrong_host_key_is_named(swarm, db):
    (directory := swarm.base / "sftp").mkdir()
    repository = Repository(directory).create()
    enable = ("backup", "enable", "--repository", f"sftp://root@{HUB}:2222/{repository.path}", "--password-file",
              repository.password, "--ssh-key", directory / "user", "--known-hosts")
    with sftp_server(swarm, directory):
        assert "Host key verification failed" in fails(swarm, "m1", *enable, directory / "other_hosts")
        ok(swarm, "m1", *enable, directory / "known_hosts")
        db.back_up("saved")
        db.write("later")
        ok(swarm, "m1", "backup", "restore", "db")
        assert db.read() == "saved/saved"
        ok(swarm, "m1", "backup", "disable")


@pytest.mark.parametrize("swarm", ["release"], indirect=True)
def test_a_link_whose_target_is_not_utf8_is_saved_and_restored(swarm, db, repository):
    (link := volume_path(swarm, "m1", "db_data") / "link").symlink_to(target := os.fsdecode(b"caf\xe9"))
    saved = back_up(swarm, db, "saved")
    link.unlink()
    ok(swarm, "m1", "backup", "restore", f"--snapshot={saved}", "db")
    assert os.readlink(link) == target
    link.unlink()
