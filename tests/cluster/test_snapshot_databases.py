"""
Databases recover from snapshots that were taken under write load, with every commit that they had acknowledged.

One task runs all of them, each with a client that logs its acknowledgements in another volume of the same slot. A
snapshot thus holds the exact list of the commits that it must have. That volume is copied last, so a snapshot that
is not of one instant lacks some. SHOAL_SNAPSHOTS is the number of snapshots for each file system.
"""

import os
import shutil
import subprocess

import outside
import pytest
from faultlib import HERE
from movelib import Slot, shoal
from snapshotlib import next_snapshot, volumes_on

pytestmark = pytest.mark.slow

SNAPSHOTS = int(os.environ.get("SHOAL_SNAPSHOTS", 2))
WRITERS = ("mapped", "mariadb", "postgres", "redis", "sqlite")
IMAGE = "localhost:1/databases:1"

SERVERS = """
mkdir -p /data/mariadb /data/redis
/start >/tmp/postgres.log 2>&1 &
mariadbd --no-defaults --user=root --datadir=/data/mariadb --socket=/tmp/mariadb --skip-grant-tables \\
    --skip-networking --innodb-log-file-size=8M --innodb-buffer-pool-size=8M >/tmp/mariadb.log 2>&1 &
redis-server --dir /data/redis --appendonly yes --appendfsync always --auto-aof-rewrite-min-size 32kb --save '' \\
    >/tmp/redis.log 2>&1 &
postgres() { psql -h /var/run/postgresql -U postgres -Atq -v ON_ERROR_STOP=1 "$@"; }
maria() { mariadb --no-defaults --socket=/tmp/mariadb --unbuffered --skip-column-names "$@"; }
sqlite() { sqlite3 -bail /data/sqlite.db "$@"; }
n=0
until postgres -c '' && maria -e '' && [ "$(redis-cli ping)" = PONG ]; do
    [ $((n += 1)) -lt 400 ] || { tail /tmp/*.log; exit 1; }
    sleep 0.3
done 2>/dev/null
"""

# Each transaction adds a row, and adds 1 to one of the accounts.
LOAD = SERVERS + """
repeat() {
    awk -v text="$1" 'BEGIN { for (n = 1; ; n++) { printf text "\\n", n, n, n; fflush()
                                                   if (n % 5 == 0) system("usleep 100000") } }'
}
transactions() {
    echo "CREATE TABLE entries (n int PRIMARY KEY, pad text); CREATE TABLE accounts (id int PRIMARY KEY, v int);"
    for id in $(seq 0 9); do echo "INSERT INTO accounts VALUES ($id, 0);"; done
    repeat "BEGIN; INSERT INTO entries VALUES (%d, '$(printf %01500d 0)'); \\
            UPDATE accounts SET v = v + 1 WHERE id = %d %% 10; COMMIT; SELECT %d;"
}
maria -e 'CREATE DATABASE d'
sqlite 'PRAGMA journal_mode=WAL'
transactions | postgres >/acks/postgres &
transactions | maria d >/acks/mariadb &
transactions | sqlite >/acks/sqlite &
repeat 'RPUSH entries %d' | redis-cli >/acks/redis &
mapped_writer /data/mapped >/acks/mapped &
while postgres -c CHECKPOINT; do sleep 2; done
"""

# Prints each name with three numbers that must be equal.
CHECK = SERVERS + """
totals='SELECT count(*), max(n), (SELECT sum(v) FROM accounts) FROM entries'
echo postgres $(postgres -F ' ' -c "$totals")
maria d -e 'CHECK TABLE entries, accounts' | grep -v 'OK$'
echo mariadb $(maria d -e "$totals")
sqlite 'PRAGMA integrity_check' | grep -v '^ok$'
echo sqlite $(sqlite "$totals" | tr '|' ' ')
echo redis $(redis-cli llen entries; redis-cli lindex entries -1; redis-cli lrange entries 0 -1 | sort -u | wc -l)
echo mapped $(for i in 1 2 3; do od -An -tu4 /data/mapped; done)
"""


@pytest.fixture(scope="module")
def archive(tmp_path_factory):
    base = tmp_path_factory.mktemp("databases")
    subprocess.run(["cc", "-O1", "-o", base / "mapped_writer", HERE / "mapped_writer.c"], check=True)
    postgres = outside.debian_program("postgresql", "/usr/lib/postgresql/*/bin/postgres").parent
    programs = [base / "mapped_writer", *(postgres / name for name in ("postgres", "initdb", "psql")),
                *(outside.debian_program(package, name) for package, name in (
                    ("mariadb-server", "/usr/sbin/mariadbd"), ("mariadb-server", "mariadb"), ("sqlite3", "sqlite3"),
                    ("redis-server", "redis-server"), ("redis-server", "redis-cli")))]
    trees = [postgres.parent / "lib", f"/usr/share/postgresql/{postgres.parent.name}", "/usr/share/zoneinfo/Etc"]
    yield outside.root_archive(base / "root.tar", programs, trees, {
        "start": outside.POSTGRES_START, "load": "#!/bin/sh" + LOAD, "check": "#!/bin/sh" + CHECK})
    shutil.rmtree(base)


def acknowledged(directory):
    """Returns the last complete line of each client's log."""
    return {name: int(["0", *(directory / name).read_text().split("\n")][-2]) if (directory / name).exists() else 0
            for name in WRITERS}


@pytest.mark.parametrize("kind, count", [("ext4", SNAPSHOTS), ("xfs", SNAPSHOTS), ("btrfs", 1)])
def test_every_acknowledged_commit_is_recovered(make_cluster, archive, kind, count):
    swarm = make_cluster(1, 2)
    swarm.update("m1", "/swarm", {"Dispatcher": {"HeartbeatPeriod": 60 * 10**9}})
    shoal(swarm, "import", archive, IMAGE)
    with volumes_on(swarm, "w1", kind, 2048), volumes_on(swarm, "w2", "ext4", 2048):
        slot = Slot(swarm, "w1", "--constraint=node.role==worker", "--restart-condition=none",
                    "--mount=source=postgres,target=/var/lib/postgresql/data", "--mount=source=witness,target=/acks",
                    script="exec /load", image=IMAGE)
        acks, trial = slot.data("w1", "witness"), swarm.base / "trial"
        slot.wait("all clients have committed", lambda: min(acknowledged(acks).values()) > 0, 180)
        slot.label("shoal.snapshot.max-pause", "1m")
        slot.label("shoal.standby", "1s")
        previous = dict.fromkeys(WRITERS, 0)
        for _ in range(count):
            before = acknowledged(acks)
            with next_snapshot(slot, "w2") as version:
                subprocess.run(["cp", "-a", version, trial], check=True)
            wanted = acknowledged(trial / "witness/_data")
            report = shoal(swarm, "run", "--rm", "-v", f"{trial}/{slot.name}/_data:/data",
                           "-v", f"{trial}/postgres/_data:/var/lib/postgresql/data", IMAGE, "/check")
            found = {name: set(numbers) for name, *numbers in map(str.split, report.splitlines())}
            assert sorted(found) == list(WRITERS) and all(len(numbers) == 1 for numbers in found.values()), report
            for name in WRITERS:
                assert int(*found[name]) >= wanted[name] >= before[name], (name, report)
                assert wanted[name] > previous[name], f"the client of {name} has stopped"
            previous = wanted
            shutil.rmtree(trial)
        assert not slot.standby().get("Error")
