"""A manager reads and writes the volumes of other nodes, and the manual's recipes work with PostgreSQL and restic."""

import contextlib
import http.client
import os
import shlex
import signal
import subprocess

import outside
import pytest
from manuallib import blocks, matches, steps
from swarmlib import BIN, IMAGE, TOP, Connection, Refused
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 2)]
PAGE = TOP / "docs/deploying/volumes.md"


def sh(swarm, command, node="m1", status=0):
    env = {"PATH": f"{BIN}:{os.environ['PATH']}", "HOME": swarm.base, "DOCKER_HOST": f"unix://{swarm.socket(node)}"}
    done = subprocess.run(["bash", "-eo", "pipefail", "-c", command], env=env, cwd=swarm.base, text=True, timeout=120,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    assert status in (None, done.returncode), (command, done.stdout)
    return done.stdout


def in_volume(swarm, node, volume, script):
    return sh(swarm, f"shoal run --rm --network none -v {volume}:/d -w /d {IMAGE} sh -c {shlex.quote(script)}", node)


def test_a_manager_returns_the_inventory_of_a_worker(swarm):
    for i in range(3):  # together they exceed the window
        swarm.ask("w1", "POST", "/volumes/create", {"Name": f"listed{i}", "Labels": {"text": "x" * 500_000}})
    assert swarm.get("m1", "/nodes/w1/df") == swarm.get("w1", "/system/df")
    assert swarm.get("m1", "/nodes/w1/volumes") == swarm.get("w1", "/volumes")
    assert swarm.get("m1", "/nodes/w1/df?type=image")["Volumes"] is None
    with pytest.raises(Refused, match="400: node w1: unknown object type"):
        swarm.get("m1", "/nodes/w1/df?type=other")
    assert "not a swarm manager" in sh(swarm, "shoal volume export --node w1 listed0", "w2", status=1)
    assert sh(swarm, "shoal volume ls --all-nodes -f other=1", status=1).count("\n") == 1
    sh(swarm, "shoal volume prune -af", "w1")


def test_a_pipe_that_is_cut_imports_nothing_and_both_requests_are_audited(swarm):
    in_volume(swarm, "w1", "cut", "echo 1 >a; echo 2 >b")
    assert "the archive is incomplete" in sh(
        swarm, "shoal volume export --node w1 cut | head -c 3584 | shoal volume import --node w2 cut", status=1)
    assert sh(swarm, "shoal volume ls --all-nodes -f name=cut --format '{{.Node}}'") == "w1\n"
    audit = sh(swarm, "shoal audit")
    assert all(text in audit for text in ("VolumeExport", "w1:cut", "VolumeImport", "w2:cut")), audit


@pytest.mark.parametrize("victim", ["w1", "w2", "m1"])
def test_a_copy_fails_if_a_daemon_is_killed(swarm, mended, victim):
    in_volume(swarm, "w1", "large", "head -c 32000000 /dev/zero >file")
    in_volume(swarm, "w2", "large", "echo old >file")
    output = sh(swarm, "shoal volume export --node w1 large | "
                f"(head -c 8000000; kill -9 {swarm.daemon(victim)}; cat) | "
                "shoal volume import --replace --node w2 large", status=1)
    assert {"w1": "the archive is incomplete: lost the connection to node w1",
            "w2": "lost the connection to node w2", "m1": "lost"}[victim] in output
    swarm.wait_ended(victim)
    swarm.tool("start", victim)
    assert in_volume(swarm, "w2", "large", "head -c 9 file") == "old\n"


def test_a_frozen_node_is_named_and_its_transfers_end(swarm, mended):
    sh(swarm, "shoal volume create seen", "w2")
    in_volume(swarm, "w1", "large", "head -c 32000000 /dev/zero >file")
    with contextlib.closing(Connection(swarm.socket("m1"), 90)) as connection:
        connection.request("POST", "/volumes/large/export?node=w1")
        response = connection.getresponse()
        os.kill(swarm.daemon("w1"), signal.SIGSTOP)
        try:
            output = sh(swarm, "shoal volume ls --all-nodes", status=1)  # takes LIMIT_TRANSFER_CONNECT_MS
            assert "node w1 did not respond" in output and "seen" in output
            with pytest.raises(http.client.IncompleteRead):
                response.read()
            assert "node w1 is down" in sh(swarm, "shoal volume ls --all-nodes", status=1)
        finally:
            os.kill(swarm.daemon("w1"), signal.SIGCONT)


def test_a_frozen_node_does_not_delay_the_requests_to_others(swarm, mended):
    frozen = [swarm.daemon(node) for node in ("w1", "w2")]
    for pid in frozen:
        os.kill(pid, signal.SIGSTOP)
    try:  # one after the other, they take twice LIMIT_TRANSFER_CONNECT_MS
        assert sh(swarm, "timeout 19 shoal volume ls --all-nodes", status=1).count("did not respond") == 2
    finally:
        for pid in frozen:
            os.kill(pid, signal.SIGCONT)


def test_the_manual_moves_backs_up_and_restores_a_database(swarm, mended):
    def localized(text):
        return text.replace("node2", "w1").replace("node3", "w2")

    def follow(commands):
        for command, expected in commands:
            output = sh(swarm, localized(command))
            assert matches(localized(expected), output), (command, output)

    def sql(query, status=0):
        return sh(swarm, f"shoal task exec shop_db.1 psql -U postgres -Atc {shlex.quote(query)}", status=status)

    def wait_for_database(node):
        wait_for("the database responds", lambda: sql("select 1", None) == "1\n", 120, every=0.5)
        assert swarm.wait_running("m1", "shop_db", 1)[0]["NodeID"] == swarm.node_id(node)

    postgres = outside.debian_program("postgresql", "/usr/lib/postgresql/*/bin/postgres").parent
    outside.postgres_archive(swarm.base / "db.tar")
    outside.root_archive(swarm.base / "backup.tar", [outside.debian_program("restic", "restic"),
                                                     postgres / "pg_dump", postgres / "pg_restore"])
    sh(swarm, "shoal import -c 'CMD [\"/start\"]' db.tar shop-db:1; shoal import backup.tar shop-backup:1; "
       "echo one >db-password; echo two >restic-password; mkdir repository")
    stack = localized(blocks(PAGE, "yaml")[0]).replace("/mnt/backup", str(swarm.base / "repository"))
    (swarm.base / "shop.yaml").write_text(stack.replace("postgres:17", "shop-db:1"))
    move, deploy, restore = steps(PAGE)[:5], steps(PAGE)[5:7], steps(PAGE)[7:]

    sh(swarm, "for node in m1 w2; do shoal node update --availability pause $node; done")
    follow((command.replace("--detach", "--detach --resolve-image never"), shown) for command, shown in deploy)
    wait_for_database("w1")
    sh(swarm, "for node in m1 w2; do shoal node update --availability active $node; done")
    sql("create table orders as select generate_series(1, 1000) as id")
    in_volume(swarm, "w1", "shop_uploads", "echo picture >photo")
    follow(move)
    wait_for_database("w2")
    assert sql("select sum(id) from orders") == "500500\n"

    assert "saved" in sh(swarm, "shoal service run shop_backup")
    sql("delete from orders where id > 100")
    sh(swarm, "shoal service update -d --label-add 'shoal.cron=* * * * *' shop_backup")
    wait_for("a scheduled backup", lambda: [task for task in swarm.tasks("m1", "shop_backup", running=False)
                                            if task["Status"]["State"] == "complete"], 180, every=0.5)
    sh(swarm, "shoal service update -d --label-add shoal.cron=@yearly shop_backup")
    sql("drop table orders")
    in_volume(swarm, "w1", "shop_uploads", "rm photo")
    follow(restore)
    assert sql("select sum(id) from orders") == "5050\n"
    assert in_volume(swarm, "w1", "shop_uploads", "cat photo") == "picture\n"
