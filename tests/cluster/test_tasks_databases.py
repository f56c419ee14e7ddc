"""Runs the task pages on dumps, imports and upgrades, with PostgreSQL 15 and 17 and with MariaDB."""

import functools

import outside
import pytest
import tasklib
from provisionlib import Hosts
from proxylib import fetch, wait_served
from repositorylib import snapshots, wait_retention
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.peers]
task = tasklib.task
HOST = "shop.example.com"
FILES = {
    "Dockerfile": 'FROM postgres:17\nCOPY --chmod=755 app index.cgi /www/cgi-bin/\nEXPOSE 8000\nSTOPSIGNAL SIGKILL\n'
                  'ENTRYPOINT ["/www/cgi-bin/app"]\nCMD []\n',
    # The worker migrates as soon as it can, which would spoil an import into an empty database.
    "app": """#!/bin/sh
test "$1" = worker || exec httpd -f -p 8000 -h /www
until psql "$DATABASE_URL" -c 'CREATE TABLE IF NOT EXISTS orders (id serial PRIMARY KEY)'; do sleep 0.2; done
exec sleep 1d
""",
    "index.cgi": """#!/bin/sh
test -z "$QUERY_STRING" || psql "$DATABASE_URL" -qc 'INSERT INTO orders DEFAULT VALUES'
row=$(psql "$DATABASE_URL" -Atc "SELECT count(*), left(current_setting('server_version'), 2) FROM orders")
printf 'Content-Type: text/plain\\r\\n\\r\\n%s' "$row"
""",
}


def start_shop(task, page, major):
    """Runs the page's database on the worker, so that the dumps pass between nodes."""
    swarm = task.start(page, 1, 1, images=sorted({"postgres:17", f"postgres:{major}"}), proxy=True, backups=True)
    for name, text in FILES.items():
        task.write(f"app/{name}", text)
    task.step()  # writes compose.yaml
    task.prepare("""
        git init --quiet && git add compose.yaml
        shoal build --quiet --tag shop:1 app
        shoal node update --availability pause m1""")
    return swarm


def sql(task, query):
    return task.prepare(f"shoal exec shop_db psql -U postgres -d shop -Atc '{query}'")


def assert_site(swarm, orders, major):
    def shown():
        return wait_served(swarm, "m1", HOST).text

    wait_for(f"{orders} orders on version {major}", lambda: shown() == f"{orders}|{major}", 60, 0.2, show=shown)


def assert_paused(swarm):
    assert [fetch(swarm, node, HOST, "/?order").status for node in swarm.nodes] == [503, 503]


def start_mariadb(task):
    programs = [outside.debian_program("mariadb-server", name)
                for name in ("/usr/sbin/mariadbd", "mariadb", "mariadb-dump")]
    archive = outside.root_archive(task.swarm.base / "mariadb.tar", programs, files={
        "start": outside.MARIADB_START, "etc/my.cnf": "[client]\nsocket=/tmp/mariadb\n"})
    task.prepare(f"""
        shoal import --change 'CMD ["/start"]' {archive} mariadb
        shoal service create --quiet --name blog_db --env MARIADB_ROOT_PASSWORD=example \\
            --health-cmd 'mariadb -e "SELECT 1"' --health-interval 1s --health-start-period 2m mariadb""")


def test_dump_a_database(task):
    def blog(query):
        return task.prepare(f"shoal exec blog_db mariadb -Ne '{query}'")

    task.make_cluster = functools.partial(task.make_cluster, kind=Hosts)
    swarm = start_shop(task, "dump-a-database", 17)
    task.use_ssh()
    task.run_next("stack deploy")
    sql(task, "CREATE TABLE orders AS SELECT generate_series(1, 1000) AS id")
    task.run_next("dump complete")
    assert "\n999\n1000\n" in (task.checkout / "shop.sql").read_text()
    sql(task, "DELETE FROM orders WHERE id > 10")
    task.follow("pg_restore")
    assert_paused(swarm)
    importing = task.left[0][1]
    task.prepare("head -c -500 shop.dump >damaged.dump")
    assert task.type(importing.replace("shop.dump", "damaged.dump")).returncode == 1
    assert sql(task, "SELECT count(*) FROM orders") == "10"
    task.run_next("proxy resume")
    assert_site(swarm, 1000, 17)

    sql(task, "INSERT INTO orders VALUES (1001)")
    task.run_next("backup run")
    wait_retention(swarm)
    task.run_next("backup cp")
    sql(task, "DROP TABLE orders")
    task.prepare(importing.replace("shop.dump", "nightly.dump"))
    assert_site(swarm, 1001, 17)

    start_mariadb(task)
    blog("CREATE DATABASE blog; CREATE TABLE blog.posts AS SELECT 42 AS id")
    task.run_next("mariadb-dump")
    blog("DROP TABLE blog.posts")
    task.follow()
    assert blog("SELECT id FROM blog.posts") == "42"


def test_upgrade_postgresql(task):
    def repeat(*parts):
        for _, command, expected in (step for part in parts for step in part):
            task.check(command, expected)

    swarm = start_shop(task, "upgrade-postgresql", 15)
    stop, switch, back = task.left[:3], task.left[3:4], task.left[-7:-3]
    task.prepare("cp compose.yaml earlier.yaml; shoal stack deploy shop")
    assert_site(swarm, 0, 15)
    sql(task, "INSERT INTO orders SELECT FROM generate_series(1, 1000)")
    task.prepare("shoal backup run shop_db")

    # The first attempt is given up before the import.
    repeat(stop, switch)
    assert_paused(swarm)
    repeat(back)
    assert_site(swarm, 1000, 15)

    task.follow("proxy resume")
    assert_paused(swarm)
    task.run_next("proxy resume")
    assert_site(swarm, 1000, 17)
    assert fetch(swarm, "m1", HOST, "/?order").text == "1001|17"
    assert len({snapshot["History"] for snapshot in snapshots(swarm, "m1", "shop_db")}) == 2
    task.run_next("backup verify")
    refused = task.type("shoal stack deploy -c earlier.yaml shop")
    assert refused.returncode == 1 and "shop_db17" in refused.stdout, refused.stdout
    task.prepare("shoal stack rollback shop")
    assert_site(swarm, 1001, 17)

    del task.left[:len(back)]  # These steps have run above.
    repeat(stop[:2])
    task.follow()
    repeat(back[1:])
    assert_site(swarm, 1001, 15)
    assert fetch(swarm, "m1", HOST, "/?order").text == "1002|15"
