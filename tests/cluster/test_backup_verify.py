"""
`shoal backup verify` proves a recovery, fails where a restore would, and touches nothing outside its container.
"""

import contextlib
import json
import os
import socket

import outside
import pytest
from movelib import small_disk
from proxylib import fetch
from repositorylib import LONG_S, NO_DATA, Repository, fails, ok, shoal, snapshots, volume_path
from swarmlib import IMAGE
from waiting import wait_for

pytestmark = [pytest.mark.swarm(1, 1, "--metrics-addr=:9323"), pytest.mark.timers("verification=100ms")]

COMMAND = "shoal.backup.verify.command"
IDLE = "exec sleep 1000000"
MIB = 1 << 20


@pytest.fixture(scope="module")
def repository(shared_swarm):
    return Repository(shared_swarm.base).create().enable(shared_swarm)


class Service:
    """A service with backups, and a volume of its own name at /data that has a file."""

    def __init__(self, swarm, name, *flags, script=IDLE, image=IMAGE, node="w1"):
        self.swarm, self.name, self.node = swarm, name, node
        ok(swarm, "m1", "service", "create", "--quiet", "--no-resolve-image", f"--name={name}",
           "--label=shoal.backup=@yearly", f"--mount=source={name},target=/data", "--stop-signal=KILL",
           f"--constraint=node.hostname=={node}", *flags, image, "sh", "-c", script)
        self.data = volume_path(swarm, node, name)
        self.exec("echo saved >/data/value")

    def exec(self, script):
        return ok(self.swarm, "m1", "exec", f"{self.name}.1", "sh", "-c", script)

    def update(self, *flags):
        ok(self.swarm, "m1", "service", "update", "--quiet", "--no-resolve-image", *flags, self.name)

    def slot(self):
        return self.swarm.get("m1", f"/slots?service={self.name}&consistent=1")[0]

    def back_up(self):
        ok(self.swarm, "m1", "backup", "run", self.name)
        return self.slot()["Backup"]["Snapshot"]

    def passes(self, *flags):
        return ok(self.swarm, "m1", "backup", "verify", *flags, self.name)

    def fails(self, *flags):
        return fails(self.swarm, "m1", "backup", "verify", *flags, self.name)

    def problems(self):
        return [p["Code"] for p in self.swarm.get("m1", "/problems?consistent=1")["Problems"]
                if p["Code"].startswith("verification-") and p.get("Name") == self.name]

    def containers(self):
        return ok(self.swarm, self.node, "ps", "-aq", "--filter=name=shoal-verify-").split()

    def remains(self):
        return self.containers() + list(self.data.parents[1].glob(".mover/verify-*"))

    def start_waiting(self):
        """Starts a verification whose command does not end."""
        self.update(f"--label-add={COMMAND}=sleep 1000000")
        self.passes("--detach")
        wait_for("the command", lambda: "command" in self.slot()["Verification"].get("Activity", ""), LONG_S,
                 show=self.slot)


def test_a_backup_is_verified_beside_the_running_task(swarm, repository):
    db = Service(swarm, "plain", "--health-cmd=test -d /data", "--health-interval=200ms",
                 f"--label={COMMAND}=grep -x saved /data/value && echo spoiled >/data/value")
    assert "no snapshot of plain.1; take one with `shoal backup run plain`" in db.fails()
    snapshot, task = db.back_up(), swarm.tasks("m1", "plain")[0]["ID"]
    db.exec("echo later >/data/value")
    output = db.passes()
    assert "the health check has passed" in output and "the verification command has passed" in output
    assert f"verified snapshot {snapshot[:8]}" in output and "a recovery takes" in output
    assert db.exec("cat /data/value") == "later\n" and swarm.tasks("m1", "plain")[0]["ID"] == task
    assert not db.remains()
    row = json.loads(ok(swarm, "m1", "service", "data", "--format=json", "plain"))
    assert row["LastVerified"].endswith(" ago") and row["RecoveryTime"]
    metrics = fetch(swarm, "m1", "m1", "/metrics", tls=False, port=9323).text
    assert 'shoal_slot_recovery_seconds{service="plain"' in metrics

    db.back_up()
    assert f"the command of {COMMAND} exited with status 1" in db.fails()
    assert db.problems() == ["verification-failed"] and not db.remains()
    warnings = swarm.ask("m1", "POST", "/services/plain/restore?slot=1&dry-run=1")["Warnings"]
    assert f"Snapshot {snapshot[:8]} was the last to pass" in str(warnings)
    wait_for("a saved state", lambda: not swarm.get("m1", "/backup?consistent=1")["SwarmStatePending"], LONG_S)
    plan = shoal(swarm, "m1", "backup", "rebuild", "--dry-run", *repository.flags)
    assert f"Snapshot {snapshot[:8]} was the last to pass" in plan.stderr
    assert f"verified snapshot {snapshot[:8]}" in db.passes(f"--snapshot={snapshot[:8]}")
    assert db.problems() == ["verification-failed"]


@pytest.mark.slow
def test_the_container_has_the_settings_of_a_task_and_no_way_out(swarm, repository):
    host = swarm.base / "host"
    for name in ("writable", "plain", "sockets", "many", "deep/" + "d/" * 32):
        (host / name).mkdir(parents=True)
        (host / name / "file").write_text("host\n")
    for n in range(10000):
        (host / "many" / str(n)).touch()
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(host / "sockets/listener"))
    (host / "secret").write_text("hush")
    ok(swarm, "m1", "secret", "create", "key", host / "secret")
    ok(swarm, "m1", "config", "create", "settings", host / "secret")
    # The node stores this command with its order, so the command must not contain the secret.
    checks = """set -ex
        [ "$(ls /sys/class/net)" = lo ]; ping -c 1 closed; ping -c 1 $(hostname)
        [ "$SLOT $(cat /run/secrets/key /settings | tr a-z A-Z) $(ulimit -n)" = "1 HUSHHUSH 777" ]
        [ $(awk '{print $2}' /proc/self/uid_map) != 0 ]; [ $(stat -c %u /data/value) = 0 ]; touch /data/new
        [ "$(cat /plain/file /single)" = "$(echo host; echo host)" ]; ! (echo x >/plain/file) || exit 1
        [ -e /writable/file ]; touch /single
        [ -z "$(find /sockets /many /deep /other -mindepth 1)" ]; [ ! -e /socket ]; touch /writable/new"""
    binds = {"writable": "writable", "single": "writable/file", "plain": "plain,readonly", "many": "many,readonly",
             "deep": "deep,readonly", "sockets": "sockets,readonly", "socket": "sockets/listener,readonly"}
    db = Service(swarm, "closed", "--secret=key", "--config=settings", "--env=SLOT={{.Task.Slot}}",
                 "--ulimit=nofile=777", "--publish=mode=host,published=8123,target=80",
                 "--container-label=shoal.userns=auto",
                 "--container-label=shoal.ready.tcp=80", "--mount=source=other,target=/other,readonly",
                 *(f"--mount=type=bind,target=/{target},source={host}/{source}" for target, source in binds.items()),
                 f"--label={COMMAND}={checks}", script="exec httpd -f")
    (volume_path(swarm, "w1", "other") / "file").touch()
    db.back_up()
    ok(swarm, "m1", "service", "scale", "closed=0")  # the node then has neither the secret nor the config
    touched = (host / "writable/file").stat().st_mtime_ns
    output = db.passes()
    assert (host / "writable/file").stat().st_mtime_ns == touched
    assert {line.split()[3] for line in output.splitlines() if "ran without" in line} == {
        f"/{name}," for name in ("sockets", "socket", "many", "deep", "other")}
    assert "the readiness probe has passed" in output and os.listdir(host / "writable") == ["file"]
    assert b"hush" not in (db.data.parents[1] / ".mover/.orders").read_bytes()


@pytest.mark.slow
def test_a_failure_of_the_application_shows_its_last_lines(swarm, repository):
    (swarm.base / f"conf{NO_DATA}").mkdir()
    db = Service(swarm, "broken", f"--mount=type=bind,source={swarm.base}/conf{NO_DATA},target=/conf",
                 script=f"[ ! -e /data/torn ] || {{ seq 1000; echo torn page >&2; exit 3; }}; {IDLE}")
    db.back_up()
    assert "nothing has checked its data" in db.passes()
    db.exec("touch /data/torn")
    db.back_up()
    error = db.fails()
    assert "exited with status 3; it ran without /conf" in error and "999 | 1000" in error and "torn page" in error
    db.exec("mv /data/torn /data/sick")
    db.back_up()
    db.exec("rm /data/sick")
    db.update("--health-cmd=! ls /data/sick", "--health-interval=200ms", "--health-retries=1")
    assert "the health check has failed: /data/sick" in db.fails()
    assert not db.remains()


@pytest.mark.slow
def test_a_health_check_that_passes_before_the_data_is_loaded_decides_nothing(swarm, repository):
    # The first health check lets the application go on, so it is always healthy before it has loaded its data.
    script = f"until [ -e /checked ]; do sleep 0.05; done; sleep 0.2; [ ! -e /data/torn ] || exit 3; {IDLE}"
    db = Service(swarm, "loading", "--health-cmd=touch /checked", "--health-interval=200ms", script=script)
    db.update(f"--label-add={COMMAND}=[ -e /tried ] || ! touch /tried")
    db.back_up()
    assert "the verification command has passed" in db.passes()
    db.update(f"--label-rm={COMMAND}")
    db.exec("sleep 1; touch /data/torn")
    db.back_up()
    assert "exited with status 3" in db.fails()


@pytest.mark.slow
def test_the_aliases_of_a_service_lead_to_the_container(swarm, repository):
    ok(swarm, "m1", "network", "create", "--driver=overlay", "members")
    db = Service(swarm, "member", "--network=name=members,alias=mongo1", f"--label={COMMAND}=ping -c 1 mongo1")
    db.back_up()
    db.passes()


@pytest.mark.slow
def test_the_verified_snapshot_stays_and_is_marked_while_it_exists(swarm, repository):
    db = Service(swarm, "proven", "--label=shoal.backup.keep=1")

    def marks():
        return {s["ID"]: s["Verified"] for s in snapshots(swarm, "m1", "proven")}

    verified = db.back_up()
    db.passes()
    displaced, latest = db.back_up(), db.back_up()
    wait_for("the retention", lambda: displaced not in marks(), LONG_S)
    assert (marks()[verified], marks()[latest]) == ("yes", "")
    (repository.path / "snapshots" / verified).unlink()
    wait_for("a check", lambda: shoal(swarm, "m1", "backup", "check").returncode == 0, LONG_S)
    assert "LastSuccess" not in db.slot()["Verification"]


@pytest.mark.slow
def test_an_unnamed_volume_comes_from_the_snapshot_once_it_has_data(swarm, repository):
    ok(swarm, "m1", "create", "--name=base", IMAGE)
    ok(swarm, "m1", "commit", "--change=VOLUME /data/db", "base", "nested:1")
    db = Service(swarm, "nested", "--mount=target=/uploads", f"--label={COMMAND}=true", image="nested:1", node="m1")
    db.back_up()
    db.passes()  # as with the postgres image, if PGDATA is beside its VOLUME
    db.update(f"--label-add={COMMAND}=touch /data/db/initialised")
    assert "own volume at /data/db, which the snapshot lacks" in db.fails() and not db.remains()
    db.exec("echo paid >/data/db/orders; echo scan >/uploads/invoice")
    db.update(f"--label-add={COMMAND}=grep -x paid /data/db/orders && grep -x scan /uploads/invoice")
    snapshot = wait_for("a snapshot with all volumes", lambda: next(
        (s["ID"] for s in swarm.get("m1", "/backup/snapshots?service=nested") if len(s["Volumes"]) == 3), None), LONG_S)
    assert "ran without" not in db.passes(f"--snapshot={snapshot}")
    ok(swarm, "m1", "service", "rm", "nested")


@contextlib.contextmanager
def spoiled(path, delete):
    content = path.read_bytes()
    if delete:
        path.unlink()
    else:
        path.write_bytes(bytes(byte ^ 1 for byte in content))
    yield
    path.write_bytes(content)


@pytest.mark.slow
def test_damage_is_found_although_the_node_has_cached_the_file(swarm, repository):
    db = Service(swarm, "damaged", f"--label={COMMAND}=true")
    db.back_up()
    (db.data / "large").write_bytes(os.urandom(MIB))
    before = set(repository.path.rglob("*"))
    snapshot = db.back_up()
    db.passes()
    new = set(repository.path.rglob("*")) - before
    pack = max((path for path in new if path.is_file()), key=lambda path: path.stat().st_size)
    index, = (path for path in new if path.parent.name == "index"
              and pack.name.encode() in repository.restic("cat", "--no-lock", "index", path.name))
    for path in (pack, index, repository.path / "snapshots" / snapshot):
        for delete in (False, True):
            with spoiled(path, delete):
                assert "cannot restore the snapshot" in db.fails()
            assert db.problems() == ["verification-failed"] and not db.remains()
    db.passes()
    assert not db.problems()


@pytest.mark.slow
def test_an_added_volume_needs_a_new_snapshot_whose_history_the_user_accepts(swarm, repository):
    db = Service(swarm, "grown", f"--label={COMMAND}=true")
    first = db.back_up()
    db.passes()
    db.update("--mount-add=source=grown_more,target=/more")
    assert "lacks the volume grown_more" in db.fails(f"--snapshot={first}")
    snapshot = wait_for("a new snapshot", lambda: (new := db.slot()["Backup"].get("Snapshot")) != first and new, LONG_S)
    assert f"--snapshot {snapshot[:8]} {db.name}.1`" in db.fails()
    db.passes(f"--snapshot={snapshot[:8]}")
    db.back_up()
    db.passes()
    assert not db.problems()


@pytest.mark.slow
def test_everything_is_removed_after_a_cancel_a_crash_and_a_removal(swarm, repository):
    db = Service(swarm, "ended")
    db.back_up()
    db.start_waiting()
    first, = db.containers()
    swarm.tool("kill", "w1")
    swarm.tool("start", "w1")
    wait_for("a new container", lambda: db.containers() not in ([], [first]), LONG_S, show=db.slot)
    swarm.tool("kill", "w1")
    ok(swarm, "m1", "service", "move", "--cancel", "ended.1")
    swarm.tool("start", "w1")
    wait_for("the cleanup after the cancel", lambda: not db.remains(), LONG_S, show=db.remains)
    assert not db.problems()
    wait_for("the node", lambda: swarm.get("m1", "/nodes/w1")["Status"]["State"] == "ready", LONG_S)
    db.start_waiting()
    ok(swarm, "m1", "service", "rm", "ended")
    wait_for("the cleanup after the removal", lambda: not db.remains(), LONG_S, show=db.remains)


@pytest.mark.slow
def test_the_last_free_space_is_left_to_the_task(swarm, repository):
    with small_disk(swarm, "m1", 200):
        db = Service(swarm, "full", node="m1")
        db.back_up()
        db.update(f"--label-add={COMMAND}=while head -c 1000000 /dev/zero >>/data/fill; do sleep 0.05; done")
        assert "stopped to keep free space" in db.fails()
        about = db.data.parent / "volume.json"
        swarm.inside("m1", "sh", "-c", 'echo "$1" >"$0"', str(about),
                     json.dumps({"Name": "full", "Driver": "local", "Options": {"size": "1m"}}))
        snapshot = db.back_up()  # this file system has no quotas, so the attempt to set one is visible
        assert "cannot limit the size of volume full" in db.fails(f"--snapshot={snapshot}")
        ok(swarm, "m1", "service", "rm", "full")
        wait_for("no container", lambda: not ok(swarm, "m1", "ps", "-aq", "--filter=name=full"), LONG_S)


@pytest.mark.slow
@pytest.mark.parametrize("name, archive, directory, sql, prepare", [
    ("postgres", outside.postgres_archive, "/var/lib/postgresql/data", "psql -h 127.0.0.1 -U postgres -Atc",
     "CREATE SCHEMA shop"),
    ("mariadb", outside.mariadb_archive, "/data/mariadb", "mariadb --no-defaults --socket=/tmp/mariadb -Ne",
     "CREATE DATABASE shop")], ids=["postgres", "mariadb"])
def test_a_database_recovers_and_an_emptied_one_is_refused(swarm, repository, name, archive, directory, sql, prepare):
    ok(swarm, "m1", "import", path := archive(swarm.base / f"{name}.tar"), f"{name}:1")
    path.unlink()
    db = Service(swarm, name, f"--mount=source={name}_files,target={directory}", f"--health-cmd={sql} 'SELECT 1'",
                 "--health-interval=1h", "--health-start-period=10m", "--health-start-interval=300ms",
                 f"--label={COMMAND}={sql} 'SELECT sum(n) FROM shop.orders' | grep -x 3",
                 script="/start; exec sleep 1000000", image=f"{name}:1", node="m1")
    db.exec(f"{sql} '{prepare}; CREATE TABLE shop.orders (n int); INSERT INTO shop.orders VALUES (1), (2)'")
    db.back_up()
    assert "the verification command has passed" in db.passes()

    db.update(f"--label-rm={COMMAND}")
    db.exec(f"killall -STOP postgres mariadbd; rm -rf {directory}/*")
    db.back_up()
    assert f"volume {name}_files is empty in snapshot" in db.fails()
    db.exec("rm /data/value")
    assert "have no data" in shoal(swarm, "m1", "backup", "run", name).stderr
    assert "are empty" in db.fails() and db.problems() == ["verification-failed"]
    ok(swarm, "m1", "service", "rm", name)
