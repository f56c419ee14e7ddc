"""
Runs docs/guide and the page on upgrading as they are printed, with pebble as the CA and Chromium as the visitor.
SeaweedFS is the S3 provider, and a mock of Cloudflare's API writes to Knot. Between the servers, only the ports that
the guide lists are open.

The hosts have no registry or mirror, so the base images are made from Debian's packages, and loaded on the
server that builds the application. BusyBox stands in for nginx.
"""

import contextlib
import re
import time

import pytest
from browserlib import ENTER, Browser, in_hub
from dnslib import DnsPebble
from guidelib import (APPLICATION, BREAKS, CHAT_PORT, CLUSTER, DATA, INSTALL, INSTALLATION, LATER, NO_DOMAIN, OPTIONS,
                      OTHER_DNS, UPGRADE, Admin, Servers, build_base_images, chat_server, closed_ports, load_nginx)
from repositorylib import snapshots
from storagelib import s3_server
from trafficlib import HUB, node_address
from tunnellib import cloud_firewall
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.peers]
NAME = "guestbook.example.com"
ENTRY, LATER_ENTRY = "Ada was here", "Grace came after the first backup"

OWN_FILE = "services: {site: {image: 'nginx:alpine', restart: always, ports: ['8081:80']}}"


def problems(swarm, node):
    return [p for p in swarm.get(node, "/problems")["Problems"] if p["Code"] != "node-warning"]


def publish(admin, *nodes):
    """Does what the guide says for private addresses, which are all that the test's servers have."""
    for node in nodes:
        admin.prepare(f"sudo shoal node update --label-add shoal.dns.addresses={node_address(node)} {node}")


def wait_records(ca, *nodes):
    wait_for(f"records for exactly {nodes}", lambda: ca.addresses().get(NAME) == set(map(node_address, nodes)), 120,
             every=0.5, show=ca.addresses)


def entries(admin):
    """Returns the site's page, once it has the visitor's entry."""
    return wait_for("the entry", lambda: ENTRY in (text := admin.type(f"curl -s https://{NAME}").stdout) and text, 90)


def slot(swarm):
    return swarm.get("m1", "/slots?consistent=1")[0]


def wait_placed(admin, node, standby):
    """Waits until the database runs on `node`, with a lease from `standby`."""
    def placed():
        return admin.prepare("sudo shoal service data --format '{{.Node}} {{.Standby}} {{.Lease}}'")

    wait_for(f"the database on {node}", lambda: re.fullmatch(f"{node} {standby} held", placed()), 180, every=0.5,
             show=placed)


def move(admin, node):
    if admin.prepare("sudo shoal service data --format '{{.Node}}'") != node:
        admin.prepare(f"sudo shoal service move guestbook_db.1 {node}")


@contextlib.contextmanager
def providers(swarm, directory):
    """Installs Shoal on m1, and starts the CA, the DNS and S3 providers and the firewall. Yields (admin, CA)."""
    swarm.prepare()
    swarm.install("m1", swarm.version)
    build_base_images(swarm, directory)
    (bucket := swarm.base / "s3").mkdir()
    with DnsPebble(swarm) as ca, s3_server(swarm, bucket), cloud_firewall(swarm, closed_ports()):
        (roots := swarm.base / "roots.pem").write_bytes(ca.root.read_bytes())
        yield Admin(swarm, {"CURL_CA_BUNDLE": str(roots)}), ca


def wait_https(admin):
    wait_for("HTTPS", lambda: admin.type(f"curl -sf https://{NAME}").returncode == 0, 180, every=0.5)


def install(swarm, admin):
    load_nginx(swarm, "m1")
    admin.prepare(f'git init --quiet origin; mkdir myapp; echo "{OWN_FILE}" >myapp/compose.yaml')
    admin.read(INSTALLATION, *OPTIONS)
    admin.read(INSTALL)
    admin.follow()
    assert admin.prepare("findmnt --noheadings --output FSTYPE /var/lib/shoal") == "xfs"
    admin.log_in("m1")


def run_six_commands(admin, ca):
    admin.read(CLUSTER)
    admin.run_next("node add")
    publish(admin, "m1", "m2", "m3")
    admin.run_next("proxy enable", *ca.flags)
    admin.follow()
    assert admin.prepare("stat -c '%U %a' backup-password") == "admin 600"
    admin.read(APPLICATION)
    admin.follow("proxy ls")
    assert admin.prepare("grep -o 'shoal[.a-z]*' compose.yaml") == "shoal.http.host"
    wait_records(ca, "m1", "m2", "m3")
    wait_https(admin)


def check_protection(admin):
    """Checks that the data has a backup and fails over, although no command or label has named it."""
    admin.check("sudo shoal node impact", "...\nNo site would stay down.\n")
    assert "until you act" not in admin.prepare("sudo shoal node impact")
    admin.check("sudo shoal backup ls guestbook_db", "...\n... guestbook_db.1 ...\n")


def sign_and_update(swarm, admin, page):
    database = swarm.tasks("m1", "guestbook_db")[0]["ID"]
    admin.follow("curl")
    page.driver.get(f"http://{NAME}/")
    page.type("[name=body]", ENTRY + ENTER)
    page.sees("Hello", ENTRY)
    assert page.driver.current_url == f"https://{NAME}/"
    assert page.run("return performance.getEntriesByType('navigation')[0].nextHopProtocol") == "h2"
    admin.follow("import flsak/' app")
    serving = swarm.running("m1", "guestbook_web")
    admin.follow("stack history")
    assert swarm.running("m1", "guestbook_web") == serving
    admin.follow("stack rm")
    wait_for("the reader's own stack", lambda: "nginx" in admin.type("curl -s http://127.0.0.1:8081").stdout, 90)
    admin.follow()
    page.driver.refresh()
    page.sees("Hello", ENTRY)
    assert swarm.tasks("m1", "guestbook_db")[0]["ID"] == database


def restore_and_move(admin):
    check_protection(admin)
    move(admin, "m1")  # The page shows it there.
    admin.read(DATA)
    admin.run_next("psql")
    assert ENTRY not in admin.prepare(f"curl -sf https://{NAME}")
    admin.follow("service move")
    admin.prepare(f"curl -sf --data 'body={LATER_ENTRY}' https://{NAME}")
    admin.follow()
    assert LATER_ENTRY in entries(admin)


def upgrade(swarm, admin):
    admin.read(UPGRADE)
    admin.follow("apt install")
    swarm.copy_home(f"{swarm.deb(swarm.newer)}/*.deb", "m1", "")
    swarm.install("m1", swarm.newer)
    wait_for("the managers know m1's new version", lambda: swarm.versions()["m1"] == swarm.newer, 90)
    admin.follow()
    assert set(swarm.versions().values()) == {swarm.newer}


def lose_the_database_s_server(swarm, admin, ca, chat):
    admin.prepare(f"echo http://{HUB}:{CHAT_PORT}/hook | sudo shoal webhook set")
    admin.read(BREAKS)
    admin.follow("journalctl")
    assert problems(swarm, "m1") == []
    move(admin, "m2")  # A slow restart of its daemon may have caused a failover.
    wait_placed(admin, "m2", r"m\d")
    swarm.switch_off("m2")
    wait_records(ca, "m1", "m3")
    admin.follow("node rm")
    wait_for("a notification", lambda: any("node-down" in message for message in chat), 90, show=lambda: chat)
    assert LATER_ENTRY in entries(admin)
    admin.follow("shoal status")
    publish(admin, "m4")
    wait_records(ca, "m1", "m3", "m4")
    wait_for("a new standby copy", lambda: "StandbyAge" in slot(swarm), 120, show=lambda: slot(swarm))


def lose_the_quorum(swarm, admin, ca):
    """The page supposes that the lost servers have the database and its standby copy."""
    admin.prepare("sudo shoal node update --availability pause m1")
    move(admin, "m3")
    wait_placed(admin, "m3", "m4")
    admin.prepare("sudo shoal node update --availability active m1")
    swarm.switch_off("m3", "m4")
    admin.follow("curl")
    wait_records(ca, "m1")
    admin.follow("apt install")
    assert LATER_ENTRY in entries(admin), "the backup before the upgrade has it"


def copy_keys(swarm, node):
    """Gives a new server the two files that a rebuild needs, and none of the application's source."""
    for name in "backup-password", "s3.env":
        swarm.copy_home(swarm.base / "home-m1/admin" / name, node, name)


def lose_everything(swarm, admin, ca):
    swarm.switch_off("m1")
    swarm.install("m5", swarm.newer)
    copy_keys(swarm, "m5")
    admin.log_in("m5")
    admin.follow("curl")
    publish(admin, "m5")
    wait_records(ca, "m5")
    admin.follow("node add")
    assert LATER_ENTRY in entries(admin)
    # The guide expects these.
    early_start = [(code, "guestbook_web", "warning") for code in ("tasks-failing", "task-crashed")]
    wait_for("only the standby copy is missing",
             lambda: [p["Code"] for p in problems(swarm, "m5")
                      if (p["Code"], p.get("Name"), p["Severity"]) not in early_start] == ["standby-missing"], 120,
             show=lambda: problems(swarm, "m5"))


def lose_the_worker_of_two(swarm, admin):
    admin.follow("shoal status")
    swarm.switch_off("m6")
    admin.follow("node add")
    assert LATER_ENTRY in entries(admin)


def lose_the_manager_of_two(swarm, admin, ca):
    admin.follow("backup run")
    publish(admin, "m7")
    earlier = {s["ID"] for s in snapshots(swarm, "m5")}
    admin.follow("--take-over")
    admin.env["STATE"] = wait_for("a state with the worker", lambda: [
        s["ID"] for s in snapshots(swarm, "m5") if s["ID"] not in earlier and s["Name"] == "(swarm state)"
    ], 120, every=2)[-1]
    swarm.switch_off("m5")
    swarm.install("m8", swarm.newer)
    copy_keys(swarm, "m8")
    admin.log_in("m8")
    admin.follow("curl")
    publish(admin, "m8")
    wait_records(ca, "m7", "m8")
    admin.follow()
    assert LATER_ENTRY in entries(admin)
    wait_for("both nodes are ready", lambda: admin.prepare("sudo shoal node ls --format '{{.Hostname}} {{.Status}}'")
             == "m7 Ready\nm8 Ready", 120)


@pytest.mark.elections
def test_skipped_steps_can_be_added_later_and_the_site_survives_its_first_server(make_cluster, tmp_path):
    swarm = make_cluster(3, 0, formed=False, kind=Servers)
    with providers(swarm, tmp_path) as (admin, ca):
        admin.read(CLUSTER, "1. Start a swarm", NO_DOMAIN)
        admin.read(APPLICATION, "Copy the example", "6. Deploy it")
        admin.follow()
        admin.check(f"curl -s --cacert ~/root.pem --resolve {NAME}:443:127.0.0.1 https://{NAME} | grep -o '<h1>.*'",
                    "<h1>Hello</h1>\n")
        assert ca.orders() == [], "the site has worked without a domain"
        database = swarm.tasks("m1", "guestbook_db")[0]["ID"]

        admin.log_in("m1")
        ca.cloudflare.add(NAME, "A", node_address("m1"))
        admin.read(CLUSTER, OTHER_DNS)
        admin.run_next("proxy enable", *ca.flags)
        wait_https(admin)

        admin.read(CLUSTER, "2. Add two servers", "3. Turn on HTTPS", "4. Turn on backups", "5. Turn on failover")
        admin.run_next("node add")
        publish(admin, *swarm.nodes)
        admin.run_next("proxy enable", *ca.flags)
        admin.read(APPLICATION, LATER)
        admin.follow()
        admin.check("sudo shoal service ps --filter desired-state=running --format '{{.Node}}' guestbook_web | sort -u",
                    "m1\nm2\nm3\n")
        wait_records(ca, *swarm.nodes)
        assert swarm.tasks("m1", "guestbook_db")[0]["ID"] == database
        check_protection(admin)

        admin.prepare(f"curl -sf --data 'body={ENTRY}' https://{NAME}")
        written = time.monotonic()
        admin.check(f"curl -s --resolve {NAME}:443:{node_address('m2')} https://{NAME} | grep -o '{ENTRY}'", ENTRY)
        wait_for("a copy with the entry", lambda: slot(swarm)["StandbyAge"] / 1e9 < time.monotonic() - written - 2, 180,
                 every=0.5)
        admin.log_in("m2")
        swarm.switch_off("m1")
        wait_records(ca, "m2", "m3")
        entries(admin)
        assert ca.orders() == [NAME]


def test_the_guide_works_as_printed(make_cluster, tmp_path):
    swarm = make_cluster(8, 0, formed=False, kind=Servers)
    with providers(swarm, tmp_path) as (admin, ca), chat_server(swarm) as chat:
        install(swarm, admin)
        run_six_commands(admin, ca)
        with in_hub(swarm), Browser(tmp_path, {NAME: node_address("m1")}) as page:
            sign_and_update(swarm, admin, page)
        restore_and_move(admin)
        upgrade(swarm, admin)
        lose_the_database_s_server(swarm, admin, ca, chat)
        lose_the_quorum(swarm, admin, ca)
        lose_everything(swarm, admin, ca)
        lose_the_worker_of_two(swarm, admin)
        lose_the_manager_of_two(swarm, admin, ca)
        assert ca.orders() == [NAME]
