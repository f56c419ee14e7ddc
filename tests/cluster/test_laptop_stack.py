"""
A laptop's Compose file, whose only label is its host name, survives the loss of each server and a rebuild.

PostgreSQL is real. The application is BusyBox's web server with psql, a worker, a migration and a nightly job.
"""

import http.client

import outside
import pytest
from proxylib import enable, fetch, wait_served
from repositorylib import Repository, ok, shoal
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.elections, pytest.mark.timers("image-backup=1s")]
NAME = "shop.example.com"
LONG_S = 120
COMPOSE = f"""
services:
  db:
    build: ./db
    healthcheck: {{test: pg_isready -h 127.0.0.1 -U postgres, interval: 1s, start_period: 2m}}
  migrate:
    build: ./app
    command: migrate
    volumes: ["./uploads:/uploads"]
    depends_on: {{db: {{condition: service_healthy}}}}
  web:
    build: ./app
    command: serve
    volumes: ["./uploads:/uploads"]
    depends_on: {{migrate: {{condition: service_completed_successfully}}}}
    environment: {{RELEASE: "${{RELEASE}}"}}
    deploy:
      replicas: 2
      labels: {{shoal.http.host: {NAME}}}
  worker:
    build: ./app
    command: work
    volumes: ["./uploads:/uploads"]
    depends_on: {{migrate: {{condition: service_completed_successfully}}}}
  nightly:
    build: ./app
    command: report
    volumes: ["./uploads:/uploads:ro", "reports:/reports"]
volumes:
  reports:
"""
# `/cgi-bin/order?N` stores an order and its invoice. Without a number, it lists the orders and the files.
FILES = {
    "db/Dockerfile": "FROM postgres-root\nVOLUME /var/lib/postgresql/data\nSTOPSIGNAL SIGINT\nCMD [\"/start\"]\n",
    "app/Dockerfile": "FROM postgres-root\nCOPY --chmod=755 app order /www/cgi-bin/\nEXPOSE 8000\nVOLUME /tmp\n"
                      "ENV PGHOST=db PGUSER=postgres PGCONNECT_TIMEOUT=2\nENTRYPOINT [\"/www/cgi-bin/app\"]\n",
    "app/app": """#!/bin/sh
trap exit TERM
case $1 in
migrate) psql -c 'create table if not exists orders (n integer)' && mkdir -p /uploads/invoices /uploads/done; exit ;;
serve) echo shop >/www/index.html; httpd -p 8000 -h /www ;;
esac
while sleep 0.5; do
    case $1 in
    work) cp -n /uploads/invoices/* /uploads/done 2>/dev/null ;;
    report) for n in $(ls /uploads/done); do [ -e /reports/$n ] || echo $HOSTNAME >/reports/$n; done ;;
    esac
done
""",
    "app/order": """#!/bin/sh
printf 'Content-Type: text/plain\\r\\n\\r\\n'
n=$QUERY_STRING
[ -z "$n" ] || { psql -qc "insert into orders values ($n)"; touch /uploads/invoices/$n; }
echo orders $(psql -Atc 'select n from orders order by n') invoices $(ls /uploads/invoices) done $(ls /uploads/done)
""",
    "compose.yaml": COMPOSE,
}


class Shop:
    def __init__(self, swarm, directory):
        self.swarm, self.directory, self.via, self.orders, self.authors = swarm, directory, "m1", [], ""
        for name, text in FILES.items():
            (directory / name).parent.mkdir(exist_ok=True)
            (directory / name).write_text(text)
        self.shoal("import", outside.postgres_archive(swarm.base / "postgres.tar"), "postgres-root")

    def shoal(self, *words):
        return ok(self.swarm, self.via, *words)

    def deploy(self, release):
        (self.directory / ".env").write_text(f"RELEASE={release}\n")
        self.shoal("stack", "deploy", "--build", "--detach=false", "-c", self.directory / "compose.yaml", "shop")

    def wait(self, what, condition):
        def state():
            return "".join(shoal(self.swarm, self.via, *command.split()).stdout
                           for command in ("stack ps --no-trunc shop", "service data", "status"))

        return wait_for(what, condition, LONG_S, show=state)

    def page(self, query=""):
        try:
            return fetch(self.swarm, self.via, NAME, f"/cgi-bin/order?{query}").text
        except (OSError, http.client.HTTPException) as error:
            return str(error)

    def reports(self):
        """Returns each report with the container that wrote it, which would change if the reports were lost."""
        return shoal(self.swarm, self.via, "exec", "shop_nightly.1", "sh", "-c", "grep -H . /reports/*").stdout

    def wait_whole(self):
        numbers = " ".join(self.orders)
        self.wait(f"the site has the orders {numbers}",
                  lambda: self.page() == f"orders {numbers} invoices {numbers} done {numbers}")
        self.wait("the nightly job has its reports", lambda: self.reports().count("\n") == len(self.orders))
        self.wait("the earlier reports are unchanged", lambda: self.reports().startswith(self.authors))
        self.wait("the reports are read", self.note_reports)

    def note_reports(self):
        self.authors = self.reports()
        return self.authors.count("\n") == len(self.orders)

    def order(self):
        self.orders.append(str(len(self.orders) + 1))
        self.page(self.orders[-1])
        self.wait_whole()

    def state_is_saved(self):
        view = self.swarm.get(self.via, "/backup?consistent=1")
        images = view.get("Images")
        return images and all(image.get("Snapshot") for image in images) and not view["SwarmStatePending"]

    def wait_protected(self):
        """Waits until all standby copies have the last order, and no server's loss would end the site."""
        def copies():
            standbys = [slot.get("Standby", {}) for slot in self.swarm.get(self.via, "/slots")]
            return all(s.get("Lease", {}).get("State") == "held" for s in standbys) and {s["TakenAt"] for s in standbys}

        def newer_copies(before):
            return (now := copies()) and not now & before and now

        taken = self.wait("every slot has a standby", copies)
        for _ in range(2):  # The first copy may have begun before the order.
            taken = self.wait("newer copies", lambda: newer_copies(taken))
        self.wait("no loss would end the site", lambda: not self.swarm.get(self.via, "/impact")["SiteDown"])


def test_a_laptop_file_survives_the_loss_of_each_server_and_a_rebuild(make_cluster, tmp_path):
    swarm = make_cluster(3, 0)
    shop, repository = Shop(swarm, tmp_path), Repository(swarm.base).create()
    enable(swarm)
    shop.shoal("swarm", "update", "--standby", "2s", "--standby-failover", "auto")
    shop.deploy(1)
    wait_served(swarm, "m1", NAME)
    shop.order()
    shop.deploy(2)
    for node in swarm.nodes:
        shop.wait_protected()
        shop.via = next(other for other in swarm.nodes if other != node)
        swarm.tool("partition", node)
        swarm.tool("crash", node)
        shop.wait_whole()
        shop.order()
        swarm.tool("heal")
        swarm.tool("start", node)

    shop.wait_protected()
    repository.enable(swarm, shop.via)
    shop.wait("all data has a backup", lambda: all(
        part in shop.shoal("backup", "ls") for part in ("var-lib-postgresql", "uploads", "reports")))
    shop.wait("the images and the swarm's state are saved", shop.state_is_saved)
    swarm.tool("crash", *swarm.nodes)

    shop.swarm, shop.via = make_cluster(1, 0, formed=False), "m1"
    shop.shoal("backup", "rebuild", "--advertise-addr", "10.200.0.1", *repository.flags)
    shop.wait_whole()
