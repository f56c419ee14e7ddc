"""
Runs the task pages on backups and on moving a database with PostgreSQL, and then the examples of their reference pages.
A directory replaces the bucket.
"""

import re
import shlex

import pytest
import tasklib
from manuallib import blocks, steps
from repositorylib import wait_retention
from swarmlib import TOOL, TOP
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.peers]
task = tasklib.task
REFERENCE = TOP / "docs/reference"
UPLOAD = "/usr/share/nginx/html/uploads/invoice.pdf"


def follow_reference(task, page, containing=""):
    found = [("run", *step) for step in steps(REFERENCE / page) if containing in step[0]]
    assert found, f"{page} has no command with `{containing}`"
    task.left[:0] = found
    for _ in found:
        task.step()


def sql(task, query, service="shop_db"):
    ready = f"shoal exec {service} pg_isready -h 127.0.0.1"
    wait_for("the database", lambda: task.type(ready).returncode == 0, 120, every=0.5)
    return task.prepare(f"shoal exec {service} psql -h 127.0.0.1 -U postgres -Atc {shlex.quote(query)}")


def create_orders(task):
    sql(task, "CREATE TABLE orders AS SELECT generate_series(1, 1000) AS id")


def sum_of_orders(task, service="shop_db"):
    return int(sql(task, "SELECT sum(id) FROM orders", service))


def slots(swarm):
    return swarm.get("m1", "/slots?consistent=1")


def test_back_up_and_restore(task):
    swarm = task.start("back-up-and-restore", 1, 1, images=["nginx", "postgres:17"])
    repository, photos = swarm.base / "repository", swarm.base / "srv/photos"
    kept_name = re.sub(r"[-_]", lambda found: f"-{ord(found[0]):02x}", str(photos)).replace("/", "_")
    task.replacements += [("s3:https://s3.example.com/backups", str(repository)), ("/srv/", f"{photos.parent}/"),
                          ("_srv_photos", kept_name)]
    task.prepare(f"shoal -H unix://{swarm.socket('w1')} swarm leave; shoal node rm --force w1")  # for the rebuild
    task.run_next("stack deploy shop")
    create_orders(task)
    task.prepare(f"shoal exec shop_web sh -c 'echo paid >{UPLOAD}; chown 33 {UPLOAD}'")
    task.run_next("backup enable")
    wait_for("the first backups", lambda: sum("Snapshot" in s.get("Backup", {}) for s in slots(swarm)) == 2, 120,
             show=lambda: slots(swarm))

    task.follow("backup restore")
    follow_reference(task, "backups.md", "verify")
    task.prepare("echo another >~/new-password")
    follow_reference(task, "repositories.md")
    task.prepare("mv ~/new-password ~/backup-password")
    sql(task, "DROP TABLE orders; ALTER USER postgres PASSWORD 'later'")
    task.run_next("backup restore")
    assert sum_of_orders(task) == 500500
    login = "shoal exec -e PGPASSWORD=later shop_db psql -h tasks.db -U postgres -c 'SELECT 1'"
    wait_for("the later password is refused", lambda: "authentication failed" in task.type(login).stdout, 60, every=0.5)

    task.replacements.append(("5c2e81fa", task.prepare("shoal backup ls --quiet shop_web").split()[0]))
    task.prepare(f"shoal exec shop_web rm {UPLOAD}; shoal backup run shop_web")  # The newest snapshot lacks the file.
    wait_retention(swarm)
    task.follow("stack deploy staging")
    assert task.prepare("cat invoice.pdf") == "paid"
    assert task.prepare(f"shoal exec shop_web sh -c 'cat {UPLOAD}; stat -c %u {UPLOAD}'") == "paid\n33"

    plain_restic, = (block for block in blocks(REFERENCE / "repositories.md", "sh") if "restic --repo" in block)
    plain_restic = task.localized(plain_restic).replace("SWARM_ID", swarm.get("m1", "/swarm")["ID"])
    wait_for("restic, which a check can lock out", lambda: task.type(plain_restic).returncode == 0, 120, every=1)
    task.prepare("test -s out/volumes/shop_data/_data/PG_VERSION")

    on_manager, task.enter = task.enter, [str(TOOL), "--dir", str(swarm.dir), "in", "w1"]
    rebuilt = task.prepare(f"shoal backup rebuild --repository {repository} --password-file ~/backup-password")
    assert re.search(r"^Image postgres:17 \(\w+\) was loaded from snapshot", rebuilt, re.M), rebuilt
    assert re.search(r"^shop_db.1 gets snapshot (.*\n)+shop_db.1: runs on node", rebuilt, re.M), rebuilt
    assert sum_of_orders(task) == 500500
    task.enter = on_manager

    task.follow()
    assert sum_of_orders(task, "staging_db") == 500500
    follow_reference(task, "backups.md", "shoal.backup=off")

    task.prepare(f"""
        mkdir -p {photos} && touch {photos}/cat.jpg
        shoal service create --quiet --name photos --mount type=bind,source={photos},target=/data nginx
        shoal backup run photos
        rm {photos}/cat.jpg""")
    follow_reference(task, "backups.md", "photos.1")
    assert (photos / "cat.jpg").exists()


def test_move_a_database(task):
    def crash(node):
        swarm.tool("crash", node)
        state = f"shoal node inspect --format '{{{{.Status.State}}}}' {node}"
        wait_for(f"{node} is down", lambda: task.type(state).stdout.strip() == "down", 90)

    def bound_to():
        return task.type("shoal service ps --filter desired-state=running --format '{{.Node}}' shop_db").stdout.strip()

    swarm = task.start("move-a-database", 3, images=["postgres:17"])
    task.prepare("for node in m1 m2; do shoal node update --availability pause $node; done")
    task.run_next("stack deploy")
    task.prepare("for node in m1 m2; do shoal node update --availability active $node; done")
    follow_reference(task, "data-placement.md")  # binds the database to m1
    remove, = (block for block in blocks(REFERENCE / "data-placement.md", "sh") if "volume rm" in block)
    remove = "(" + remove.replace("shoal ", f"shoal -H unix://{swarm.socket('m3')} ") + ")"
    wait_for("the first volume is removed", lambda: task.type(remove).returncode == 0, 60, every=0.5)
    create_orders(task)
    task.run_next("service move")
    assert sum_of_orders(task) == 500500

    sql(task, "DELETE FROM orders WHERE id > 100")
    task.prepare("shoal node update --availability pause m1")  # leaves one choice for each standby
    task.follow("service failover")
    crash("m2")
    task.run_next("service failover")
    assert sum_of_orders(task) == 5050
    swarm.tool("start", "m2")
    follow_reference(task, "volumes.md", "volume ls")

    task.follow()
    crash("m3")
    wait_for("the automatic failover", lambda: bound_to() == "m2", 120, every=0.5, show=bound_to)
    assert sum_of_orders(task) == 5050

    stale, = task.prepare("shoal volume ls --quiet --filter label=shoal.kept=stale").split()
    task.replacements.append((r"shop_data\.stale-\w+", stale))
    task.prepare("""
        shoal swarm update --standby off --standby-failover manual
        shoal node update --availability active m1""")
    sql(task, "DROP TABLE orders")
    follow_reference(task, "volumes.md", "--kept")
    assert sum_of_orders(task) == 500500
