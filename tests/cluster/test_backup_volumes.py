"""
What a backup of a slot's volumes saves, and what a restore accepts from a repository in a directory.
"""

import json
import os
import re
import shutil
import stat
import subprocess

import pytest
from movelib import describe, small_disk
from repositorylib import LONG_S, STACK_LABEL, Ledger, Repository, fails, ok, volume_path
from waiting import wait_for

pytestmark = [pytest.mark.swarm(1, 1), pytest.mark.timers("backup-command=5s")]

ON_M1 = "node.hostname==m1"
MIB = 1 << 20
YEARLY = {"shoal.backup": "0 0 1 1 *"}


@pytest.fixture(scope="module")
def repository(shared_swarm):
    repository = Repository(shared_swarm.base)
    ok(shared_swarm, "m1", "backup", "enable", *repository.flags)
    return repository


def series(snapshot):
    """Returns the tags without those that differ for each snapshot."""
    return [tag for tag in snapshot["tags"] if not tag.startswith(("sequence=", "uptime="))]


def saved(repository, service):
    return json.loads(repository.restic("snapshots", "--no-lock", "--json", "--tag", f"service={service}"))


def label(swarm, db, key, value):
    swarm.update("m1", f"/services/{db.name}", lambda spec: spec["Labels"].update({key: value}))


def test_plain_restic_reads_a_backup(swarm, repository):
    db = Ledger(swarm, "plain", ON_M1)
    snapshot = db.back_up("first")
    assert repository.restic("dump", "--no-lock", snapshot, "/volumes/plain_wal/_data/value") == b"first"


def files_add(data):
    (data / "dir/empty").mkdir(parents=True)
    (data / "dir/private").write_bytes(os.urandom(MIB))
    os.chown(data / "dir/private", 100999, 200999)
    (data / "dir/private").chmod(0o4700)
    os.link(data / "dir/private", data / "hard")
    os.setxattr(data / "hard", "user.a", b"\0\1")
    os.setxattr(data / "dir", "trusted.overlay.opaque", b"y")
    subprocess.run(["setfacl", "-m", "u:1234:rx,d:g:99:r", data / "dir"], check=True)
    (data / "soft").symlink_to("/etc/passwd")
    (data / os.fsdecode(b"line\nbreak \xff")).touch()
    os.mkfifo(data / "fifo")
    os.mknod(data / "null", stat.S_IFCHR | 0o600, os.makedev(1, 3))
    for name in ("sparse", "capable"):
        with open(data / name, "wb") as file:
            file.seek(20 * MIB + 5)
            file.write(b"x")
            file.truncate(40 * MIB + 7)
    (data / "sparse").chmod(0o6755)
    os.setxattr(data / "capable", "security.capability", bytes.fromhex("0100000200040000" + "00" * 12))
    os.chown(data, 70, 70)
    data.chmod(0o750)


@pytest.mark.slow
def test_a_restore_and_plain_restic_reproduce_the_files(swarm, repository):
    db = Ledger(swarm, "exact", ON_M1, {STACK_LABEL: "shop"})
    data = volume_path(swarm, "m1", "exact_data")
    files_add(data)
    snapshot = db.back_up("exact")
    before = describe(data)
    repository.restic("restore", "--no-lock", snapshot, "--target", swarm.base / "restored")
    assert describe(swarm.base / "restored/volumes/exact_data/_data") == before

    shutil.rmtree(data / "dir")
    ok(swarm, "m1", "backup", "restore", "exact")
    assert describe(data) == before and (data / "sparse").stat().st_blocks * 512 < MIB
    db.back_up("again")
    first, second = saved(repository, "exact")
    assert first["hostname"] == swarm.get("m1", "/swarm")["ID"] and series(first) == series(second)
    named = {re.sub("^(history|stack-life)=.+", r"\1", tag) for tag in series(first)}
    assert named == {"shoal", "service=exact", "slot=1", "stack=shop", "history", "stack-life", "manual"}


@pytest.mark.slow
def test_a_link_that_restic_would_change_fails_every_backup(swarm, repository):
    if not subprocess.check_output(["restic", "version"], text=True).startswith("restic 0.14"):
        pytest.skip("the host's restic saves such links")
    db = Ledger(swarm, "latin", ON_M1, YEARLY)
    (link := volume_path(swarm, "m1", "latin_data") / "link").symlink_to(os.fsdecode(b"caf\xe9"))
    for _ in range(2):
        assert "latin_data/_data/link, whose target is not UTF-8" in fails(swarm, "m1", "backup", "run", "latin")
    link.unlink()
    db.back_up("saved")


@pytest.mark.slow
def test_the_parent_is_the_last_snapshot_of_this_node_unless_it_is_gone(swarm, repository):
    db = Ledger(swarm, "parent", None, YEARLY)
    first = db.back_up("one")
    second = db.back_up("two")
    assert [s.get("parent") for s in saved(repository, "parent") if s["id"] == second] == [first]
    (repository.path / "snapshots" / second).unlink()
    third = db.back_up("333")
    ok(swarm, "m1", "service", "move", "--force", "parent.1", "w1" if db.node() == "m1" else "m1")
    fourth = db.back_up("444")
    found = {s["id"]: s for s in saved(repository, "parent")}
    assert "parent" not in found[fourth] and series(found[fourth]) == series(saved(repository, "parent")[0])
    assert third != fourth
    assert repository.restic("dump", "--no-lock", fourth, "/volumes/parent_wal/_data/value") == b"444"


@pytest.mark.slow
def test_the_command_runs_first_and_its_failure_fails_the_backup(swarm, repository):
    db = Ledger(swarm, "dump", ON_M1, {**YEARLY, "shoal.backup.command": "sleep 0.5; cp /0/value /1/dump"})
    snapshot = db.back_up("dumped")
    assert repository.restic("dump", "--no-lock", snapshot, "/volumes/dump_wal/_data/dump") == b"dumped"
    label(swarm, db, "shoal.backup.command", "seq 100000 >&2; echo no such table >&2; exit 7")
    error = fails(swarm, "m1", "backup", "run", "dump")
    assert "exited with status 7" in error and "100000 no such table" in error

    def sleeps():
        return "sleep 777" in swarm.exec_in(swarm.tasks("m1", "dump")[0], "ps").stdout

    label(swarm, db, "shoal.backup.command", "sleep 777 | cat")
    assert "took too long" in fails(swarm, "m1", "backup", "run", "dump")
    wait_for("the command's end", lambda: not sleeps())

    label(swarm, db, "shoal.backup.command", "[ -e /1/second ] || { touch /1/second; sleep 777; }")
    ok(swarm, "m1", "backup", "run", "--detach", "dump")
    wait_for("the command", sleeps)
    swarm.tool("kill", "m1")
    swarm.tool("start", "m1")
    wait_for("the next daemon's backup", lambda: db.slot()["Backup"]["Snapshot"] != snapshot, LONG_S, show=db.slot)
    assert not sleeps()

    ok(swarm, "m1", "service", "scale", "--detach", "dump=0")
    wait_for("no task", lambda: not swarm.tasks("m1", "dump", running=False))
    assert "saved snapshot" in ok(swarm, "m1", "backup", "run", "dump")  # No task is left to run the command in.
    swarm.ask("m1", "DELETE", "/services/dump")


def forged(swarm, repository, service, change, volumes=("data", "wal")):
    """Saves a snapshot with plain restic, after change() has edited the directory of the first volume."""
    root = swarm.base / "forged"
    shutil.rmtree(root, ignore_errors=True)
    for volume in volumes:
        (root / f"volumes/{service}_{volume}/_data").mkdir(parents=True)
        (root / f"volumes/{service}_{volume}/_data/value").write_text("forged")
    change(root / f"volumes/{service}_data")
    script = ('for d in usr lib lib64 var; do mkdir -p $0/$d; [ ! -e /$d ] || mount --rbind /$d $0/$d; done; '
              'mkdir -p $0/tmp; exec chroot $0 "$@"')
    argv = ["unshare", "--mount", "sh", "-c", script, root, "/usr/bin/restic", "--no-cache", "--repo", repository.path,
            "--password-file", repository.password, "backup", "--host", swarm.get("m1", "/swarm")["ID"], "--tag",
            f"shoal,service={service},slot=1,history=0", *(f"/volumes/{service}_{volume}" for volume in volumes)]

    def back_up():
        """A backup always takes a lock, and fails while the leader's retention has the exclusive one."""
        done = subprocess.run(argv, capture_output=True, text=True, timeout=LONG_S, check=False)
        assert done.returncode == 0 or "lock" in done.stderr, done.stderr
        return done.returncode == 0

    wait_for("a backup by plain restic", back_up, LONG_S, passing=())
    return saved(repository, service)[-1]["id"]


@pytest.mark.slow
def test_a_restore_takes_nothing_but_plain_volumes_from_the_repository(swarm, repository):
    db = Ledger(swarm, "wary", ON_M1)
    db.write("own")
    (outside := swarm.base / "outside").mkdir()

    def about(**fields):
        return lambda volume: (volume / "volume.json").write_text(json.dumps(fields))

    def link_data(volume):
        shutil.rmtree(volume / "_data")
        (volume / "_data").symlink_to(outside)

    for change, volumes, reason in [
            (about(Options={"type": "", "o": "bind", "device": str(outside)}), ("data", "wal"), '"device"'),
            (lambda volume: os.mkfifo(volume / "volume.json"), ("data", "wal"), "volume.json is damaged"),
            (link_data, ("data", "wal"), "cannot open its directory _data"),
            (about(), ("data",), "wary_wal")]:
        snapshot = forged(swarm, repository, "wary", change, volumes)
        assert reason in fails(swarm, "m1", "backup", "restore", "wary", "--snapshot", snapshot)
        assert db.read() == "own/own" and db.starts() == []

    snapshot = forged(swarm, repository, "wary", about(Name="../x", Driver="plugin", Labels={STACK_LABEL: "other"}))
    ok(swarm, "m1", "backup", "restore", "wary", "--snapshot", snapshot)
    volume = swarm.get("m1", "/volumes/wary_data")
    assert (volume["Name"], volume["Driver"], volume["Labels"] or {}) == ("wary_data", "local", {})
    assert db.read() == "forged/forged"


@pytest.mark.slow
def test_a_restore_that_does_not_fit_or_is_damaged_changes_nothing(swarm, repository):
    db = Ledger(swarm, "large", ON_M1)
    (volume_path(swarm, "m1", "large_data") / "file").write_bytes(os.urandom(10 * MIB))
    db.back_up("saved")
    db.write("later")
    swarm.update("m1", "/services/large", lambda spec: spec["TaskTemplate"].update(Placement={}))
    with small_disk(swarm, "w1", 10) as disk:
        assert "cannot restore 10 MiB" in fails(swarm, "m1", "backup", "restore", "large", "--node", "w1")
        assert not list(disk.rglob("file"))
    pack = max((repository.path / "data").glob("*/*"), key=lambda path: path.stat().st_size)
    with open(pack, "r+b") as file:
        file.seek(MIB)
        file.write(b"damaged")
    assert "restic restore" in fails(swarm, "m1", "backup", "restore", "large")
    assert db.read() == "later/later" and not list((swarm.dir / "m1/data/volumes/.mover").glob("*/restored"))


@pytest.mark.slow
def test_the_label_schedules_a_backup(swarm, repository):
    db = Ledger(swarm, "timed", ON_M1, {"shoal.backup": "* * * * *"})
    snapshot = wait_for("a backup", lambda: db.slot()["Backup"].get("Snapshot"), LONG_S, every=1)
    swarm.ask("m1", "DELETE", "/services/timed")
    assert (repository.path / "snapshots" / snapshot).exists()
