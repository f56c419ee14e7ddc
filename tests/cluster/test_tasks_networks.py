"""Runs the pages of docs/tasks on the proxy, published ports and networks as they are printed."""

import pytest
import tasklib
from acmelib import Pebble, presented
from calib import P256, Root, openssl
from firewalllib import real_ufw
from proxylib import fetch, wait_served
from trafficlib import HUB, dial, host, node_address
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.peers]
task = tasklib.task
SITE = "shop.example.com"


def task_ids(swarm, service):
    return {found["ID"] for found in swarm.tasks("m1", service)}


def write_certificate(task):
    """Writes a certificate of a new CA and its key, and returns the CA's root."""
    root = Root(task.swarm.base)
    task.write("key.pem", openssl("genpkey", *P256))
    request = openssl("req", "-new", "-key", task.checkout / "key.pem", "-subj", f"/CN={SITE}")
    task.write("fullchain.pem", root.sign(request, None, f"subjectAltName=DNS:{SITE}"))
    return root.cert


def test_serve_https(task):
    swarm = task.start("serve-https", images=["nginx:alpine", "postgres:17"])
    with Pebble(swarm) as ca:
        ca.point(SITE, node_address("m1"))
        (task.home / "root.pem").write_bytes(ca.root.read_bytes())
        task.replacements += [("--acme-email", " ".join([*ca.flags, "--acme-email"])),
                              (r"198\.51\.100\.0/24", f"{HUB}/32")]
        task.follow("secret create")
        login = ". ./.env; shoal exec -e PGPASSWORD=$DB_PASSWORD shop_db psql -h tasks.db -U postgres -c 'select 1'"
        wait_for("the database's password", lambda: task.type(login).returncode == 0, 120, every=0.5)
        assert fetch(swarm, "m1", SITE, tls=False).headers["Location"] == f"https://{SITE}/"
        for until in "secret update", "--trusted-proxy":
            root = write_certificate(task)
            task.follow(until)
            presented(swarm, root, SITE)
        from_cdn = {"X-Forwarded-For": "203.0.113.7", "X-Forwarded-Proto": "https"}
        assert fetch(swarm, "m1", SITE, headers=from_cdn, tls=False).status == 308
        task.follow()
        wait_served(swarm, "m1", SITE, headers=from_cdn, tls=False)
        wait_for("the client in the log", lambda: " 203.0.113.7 GET " in task.prepare("shoal proxy logs"))


def test_password_protect_a_site(task):
    swarm = task.start("password-protect-a-site", images=["nginx:alpine"], proxy=True)
    task.replacements.append((r"203\.0\.113\.7", HUB))
    task.follow("bob:")
    before = task_ids(swarm, "shop_web")
    for login in "ada:wrong", "bob:battery staple":
        task.check(f"curl -s -o /dev/null -w '%{{http_code}}' --user '{login}' https://{SITE}", "401\n")
    task.run_next("/admin/orders")
    task.check(f"curl -s -o /dev/null -w '%{{http_code}}' https://{SITE}", "200\n")
    task.check("curl -s --user 'ada:correct horse' https://staging.example.com", "<h1>Welcome to nginx!</h1>\n")
    task.follow()
    assert fetch(swarm, "m1", SITE).status == 200
    assert fetch(swarm, "m1", SITE, "/admin").status == 401
    assert task_ids(swarm, "shop_web") == before


def test_redirect_and_route_paths(task):
    swarm = task.start("redirect-and-route-paths", images=["nginx:alpine", "traefik/whoami"], proxy=True)
    task.follow("/api/users")
    before = task_ids(swarm, "shop_api")
    assert fetch(swarm, "m1", "www.example.com").status == 308
    assert "nginx" in fetch(swarm, "m1", "example.com", "/apiary").text
    task.follow()
    assert task_ids(swarm, "shop_api") == before


def test_show_a_maintenance_page(task):
    swarm = task.start("show-a-maintenance-page", images=["nginx:alpine"], proxy=True)
    task.follow("proxy pause")
    before = task_ids(swarm, "shop_web")
    task.follow("proxy resume")
    page = fetch(swarm, "m1", SITE)
    assert (page.status, page.headers["Retry-After"], page.headers["Cache-Control"]) == (503, "60", "no-store")
    task.follow()
    assert task_ids(swarm, "shop_web") == before


def test_rate_limit_a_site(task):
    swarm = task.start("rate-limit-a-site", images=["traefik/whoami"], proxy=True)
    task.follow()
    assert fetch(swarm, "m1", SITE, "/login").status == 200, "another client has its own limit"
    assert task.type(f"curl -sf https://{SITE}/").returncode == 0, "the other route has its own limit"
    wait_for("the refusals in the log", lambda: " /login 429 " in task.prepare("shoal proxy logs shop_web"))


def test_publish_a_port(task, tmp_path):
    swarm = task.start("publish-a-port", images=["nginx:alpine", "redis:7"])
    ufw = real_ufw(host(swarm, "m1"), tmp_path)
    ufw("allow", "6379/tcp")
    ufw("--force", "enable")
    wait_for("m1 has a firewall", lambda: swarm.get("m1", "/info").get("HostFirewall"))

    def reachable(client, address, port):
        try:
            # timing: expected to expire for a closed port; the test waits for open ones
            dial(host(swarm, client), address, port, seconds=3).close()
        except OSError:
            return False
        return True

    task.follow("ufw allow")
    for port in 8080, 6379:
        wait_for(f"port {port} on the server itself", lambda: reachable("m1", "127.0.0.1", port))
        assert not reachable("hub", node_address("m1"), port)
    ufw(*task.left.pop(0)[1].split()[1:])
    on_server, task.enter = task.enter, ["nsenter", f"--net={host(swarm, 'hub')}"]
    (task.home / ".curlrc").write_text('noproxy = "*"\n')
    task.run_next("curl")
    task.enter = on_server
    task.follow()
    assert not reachable("hub", node_address("m1"), 6379)


def test_connect_stacks(task):
    swarm = task.start("connect-stacks", images=["nginx:alpine", "redis:7", "postgres:17"])

    def connects(client, name, port):
        return task.type(f"shoal exec {client}.1 nc -w 3 {name} {port}").returncode == 0

    task.follow("shoal exec")
    for client, name, port in ("shop_web", "cache", 6379), ("shop_web", "db", 5432), ("shop_worker", "data_db", 5432):
        wait_for(f"a connection from {client} to {name}", lambda: connects(client, name, port))
    assert not connects("data_db", "shop_cache", 6379)
    before = task_ids(swarm, "data_db")
    task.follow("shop_worker.1")
    wait_for("the policy", lambda: not connects("shop_worker", "data_db", 5432))
    task.follow()
    assert connects("shop_web", "data_db", 5432) and task_ids(swarm, "data_db") == before
    trace = task.type("shoal network trace --from shop_worker data_db:5432")
    assert trace.returncode == 1 and "shoal.allow-from=shop_web:5432 of data_db drops it" in trace.stdout
