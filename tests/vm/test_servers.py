"""
A swarm on two Debian 13 servers (vmservers.py) goes through an upgrade, reboots and an operator's mistakes.

The manager `a` has its data root on a disk of its own, and `b` is a worker. The previous release creates the swarm
behind ufw, and is then upgraded. Automatic failover needs three managers, so `b` and the witness are managers during
its reboots. The tests share the servers, and any selection of them can run.
"""

import contextlib
import itertools
import json
import re
import shutil
import threading
import time
from datetime import datetime
from functools import partial
from types import SimpleNamespace

import pytest
from gitlib import GitRepository, HttpsServer
from waiting import let_pass, wait_for

import vmlib
import vmservers
import vmsite

WHY_NOT = vmservers.missing()
pytestmark = [pytest.mark.systems, pytest.mark.exclusive, pytest.mark.skipif(WHY_NOT is not None, reason=WHY_NOT or "")]

DAY_S = 86400
WEB_PORT = 8080
HOST_PORT = 8081
CONTAINER_PORT = 8082
NEW_PORT = 8083
LEDGER_PORT = 6379
ORDERS_PORT = 6380
ENCRYPTED_PORT = 4790
NODES = "192.0.2.0/29"  # the router, which is the outside client, is not among them
SHOP_IMAGE = "localhost:1/redis:1"
LATE_ADDRESS = "192.0.2.101"
SECRET = "only on the late disk"
SETTINGS = "/etc/shoal/daemon.json"
RELEASES = "previous", "current"
SEND = f"nc -w 20 {vmsite.ROUTER} {vmservers.RECORDER_PORT}"
IDLE = "trap 'exit 0' TERM; sleep 99999 & wait"
WEB = "mkdir /srv; echo hello >/srv/index.html; trap 'exit 0' TERM; httpd -f -h /srv & wait"
# Its stop signal is USR1. It then lets its worker finish, and needs the network and the NFS volume once more.
APP = f"""
log() {{ echo "$*" >>/log/$HOSTNAME; }}
(
    trap 'log worker got TERM; exit 1' TERM
    until [ -e /tmp/finish ]; do echo working >>/nfs/$HOSTNAME; sleep 2; done
    sleep 5; log worker finished
) &
trap 'log main got TERM' TERM
trap 'log main got USR1; touch /tmp/finish' USR1
while kill -0 $! 2>/dev/null; do wait $!; done
echo bye from $HOSTNAME | {SEND} | grep -q ok && log network ok
echo final >>/nfs/$HOSTNAME && sync /nfs/$HOSTNAME && log saved
"""
CLEAN_STOP = ["main got USR1", "worker finished", "network ok", "saved"]
# It acknowledges each row to the recorder once the row is on the disk, also for three more rows after its stop signal.
DATABASE = f"""
trap 'last=$((n + 3))' TERM
while [ $((n += 1)) -le ${{last:-$n}} ]; do
    echo row $HOSTNAME $n >>/data/rows && sync /data/rows && echo row $HOSTNAME $n | {SEND} >/dev/null
    sleep 1
done
"""
SLOW_FSCK = """
[Service]
ExecStartPre=/bin/sh -c 'until systemctl is-active -q network-online.target; do sleep 2; done; sleep 45'
"""


def create(servers, name, flags, script):
    """Creates a service that runs a shell script, and waits for its tasks."""
    servers.a.write("/root/script", script)
    servers.a.sh(f"timeout {vmsite.SLOW_S} shoal service create --quiet --no-resolve-image --name {name} {flags} "
                 f'{vmlib.IMAGE} sh -c "$(cat /root/script)"')


def create_apps(servers, release):
    """Runs APP on each server, with a volume on the other one's NFS server."""
    for server in servers.both:
        create(servers, f"{release}-{server.name}", f"--constraint node.hostname=={server.name} --stop-signal USR1 "
               "--stop-grace-period 2m --mount src=log,dst=/log --mount src=nfs,dst=/nfs", APP)


def container_of(server, service):
    """Returns the short ID of the service's running container, which is also its host name, or ""."""
    return server.sh(f"shoal ps -q --filter label=com.docker.swarm.service.name={service}")


def processes(server):
    """Returns the ID and the PID of each running container."""
    return sorted(server.sh("shoal inspect --format '{{.Id}} {{.State.Pid}}' $(shoal ps -q)").splitlines())


def problems(servers):
    """Returns the title, message and advice of each problem as one text."""
    listed = json.loads(servers.a.sh("shoal status --format json || true") or "{}")
    return ["\n".join([p["Title"], p["Message"], p["Advice"]]) for p in listed.get("Problems", [])]


def slot(servers, field):
    return servers.a.sh(f"shoal service data --format '{{{{.{field}}}}}' db || true")


def snapshots(servers, service):
    return servers.a.sh(f"shoal backup ls -q {service} || true").split()


def is_backing_up(servers, service):
    return "backup" in servers.a.sh(f"shoal service data --format '{{{{.Operation}}}}' {service}")


def package(server):
    """Returns the status and the version that dpkg has for Shoal."""
    return server.sh("dpkg-query --show --showformat '${db:Status-Status} ${Version}' shoal").split()


def wait_settled(servers):
    """Waits until all nodes are ready, and all services but `once` have their replicas."""
    def settled():
        nodes = set(servers.a.sh("shoal node ls --format '{{.Status}} {{.ManagerStatus}}' || true").split())
        services = servers.a.sh("shoal service ls --format '{{.Name}} {{.Replicas}}' || true")
        counts = re.findall(r"(?m)^(?!once )\S+ (\d+)/(\d+)", services)
        return nodes - {"Reachable"} == {"Ready", "Leader"} and counts and all(have == want for have, want in counts)

    servers.wait("all nodes and services are up", settled)


@contextlib.contextmanager
def repeating(function):
    """Calls a function up to twice a second in a thread. Yields the list of its results and of its OSErrors."""
    results, done = [], threading.Event()

    def run():
        pause = 0.5
        while not done.wait(pause):
            start = time.monotonic()
            try:
                results.append(function())
            except OSError as error:
                results.append(error)
            pause = max(0.5, 4 * (time.monotonic() - start))  # On a busy host, the clients would starve the daemons.

    client = threading.Thread(target=run)
    client.start()
    try:
        yield results
    finally:
        done.set()
        client.join()


def page_of(router, server, port):
    return router.fetch(vmsite.ROUTER, server.address(4), port)


def requests_to(servers, server, port=WEB_PORT):
    """Requests a page from a server repeatedly. Yields the list of the results."""
    return repeating(lambda: page_of(servers.router, server, port))


@contextlib.contextmanager
def writes_to(servers, port):
    """Appends rows through one lasting connection and new ones to each server. Yields the results by client."""
    numbers = itertools.count()

    def append(connection):
        connection.append(row := str(next(numbers)))
        return row

    def connect_and_append(server):
        with vmservers.Redis(servers.router, server, port) as connection:
            return append(connection)

    with contextlib.ExitStack() as stack:
        lasting = stack.enter_context(vmservers.Redis(servers.router, servers.a, port))
        clients = {"lasting": partial(append, lasting),
                   **{server.name: partial(connect_and_append, server) for server in servers.both}}
        yield {name: stack.enter_context(repeating(client)) for name, client in clients.items()}


def rows_of(router, server, port):
    with vmservers.Redis(router, server, port) as connection:
        return connection.rows()


def shop(text, ports=()):
    """Returns a commit of the stack `shop`. Only `orders` has a label. `site` serves `text` on `ports`."""
    def redis(name, port, **deploy):
        return {"image": SHOP_IMAGE, "volumes": [f"{name}:/data"], "ports": [f"{port}:6379"], "deploy": deploy,
                "command": "redis-server --dir /data --protected-mode no --appendonly yes --appendfsync always"}

    services = {"ledger": redis("ledger", LEDGER_PORT),
                "orders": redis("orders", ORDERS_PORT, labels={"shoal.backup": "0 3 * * *"}),
                "site": {"image": SHOP_IMAGE, "init": True, "ports": ports,
                         "command": ["busybox", "sh", "-c", f"echo {text} >/index.html; exec busybox httpd -f"]}}
    return {"compose.yaml": json.dumps({"services": services, "volumes": {"ledger": {}, "orders": {}}})}


def install_previous_release(servers):
    """Creates the swarm behind ufw, which admits only the other nodes, to the ports that the previous release needs."""
    a, b = servers.both
    a.sh(f"""mkfs.ext4 -q {vmservers.SECOND_DISK}; mkdir /var/lib/shoal
             echo {vmservers.SECOND_DISK} /var/lib/shoal ext4 nofail,x-systemd.device-timeout=infinity 0 2 >>/etc/fstab
             systemctl daemon-reload; mount /var/lib/shoal""")
    servers.on_both(lambda server: server.sh(f"""
        ufw allow proto tcp from {NODES} to any port 22,2049,2377; ufw allow proto udp from {NODES} to any port 4789
        ufw --force enable
        dpkg --install /shoal/previous.deb; shoal load -i /shoal/image.tar
        shoal volume create -o type=nfs -o o=addr={servers.other(server).address(4)},nfsvers=4 -o device=:/ nfs"""))
    a.sh(f"shoal import /shoal/redis.tar {SHOP_IMAGE}; shoal save {SHOP_IMAGE} | ssh {b.address(4)} shoal load")
    a.sh(f"shoal swarm init --advertise-addr {a.address(4)} --dispatcher-heartbeat 1m")
    b.sh(f"shoal swarm join --token {a.sh('shoal swarm join-token -q worker')} {a.address(4)}:2377")
    a.sh(f"echo {SECRET} | shoal secret create password -")
    create_apps(servers, "previous")
    create(servers, "web", f"--replicas 2 --replicas-max-per-node 1 --publish {WEB_PORT}:80", WEB)
    create(servers, "local", f"--constraint node.hostname==a --publish mode=host,published={HOST_PORT},target=80", WEB)
    b.write("/root/script", WEB)
    b.sh(f'shoal run --detach --name single --publish {CONTAINER_PORT}:80 {vmlib.IMAGE} sh -c "$(cat /root/script)"')


def start_databases(servers, git_server):
    """Follows the stack `shop`, and creates `db`. All databases run on `b`."""
    a = servers.a
    a.write("/root/credential", git_server.credential)
    a.sh(f"""shoal node update --availability pause a; shoal secret create shop_git /root/credential
             shoal stack follow --detach --interval 1m --credential shop_git shop {git_server.url}""")
    create(servers, "db", "--mount src=data,dst=/data --stop-grace-period 1m --label shoal.standby=30s", DATABASE)
    servers.wait("Redis runs", lambda: all(container_of(servers.b, f"shop_{name}") for name in ("ledger", "orders")))
    a.sh("shoal node update --availability active a")
    wait_settled(servers)


def repository_flags(server, router, directory):
    """Serves the directory as a backup repository. Returns the flags with which the server opens it."""
    server.write("/root/password", "password-0123456789")
    return f"--repository {vmservers.serve_repository(router, directory)} --password-file /root/password"


def follow_remedies(server, refusal):
    """Runs the commands with which a refused upgrade says to keep ports open. Returns those ports."""
    commands = re.findall(r"ufw allow (\d+)/tcp", refusal)
    server.sh("; ".join(f"ufw allow {port}/tcp" for port in commands))
    return set(map(int, commands))


def failure_of(server, command):
    """Returns the output of a command that must fail."""
    return server.sh(f"if {command} 2>&1; then exit 1; fi")


def versions(servers):
    return servers.a.sh("shoal node ls --format '{{.EngineVersion}}'").split()


def upgrade_servers(servers):
    """Upgrades `a` with apt, and `b` with `node upgrade`. Returns the versions and the ports at each one's refusal."""
    a, b = servers.both
    refusals = []
    for server, command, retry in ((a, "apt-get install --yes /shoal/dist/*.deb", "dpkg --configure shoal"),
                                   (b, *["shoal node upgrade --timeout 20m --release /shoal/dist"] * 2)):
        refusal = failure_of(a, command)
        refusals.append(SimpleNamespace(versions=versions(servers), ports=follow_remedies(server, refusal)))
        a.sh(retry)
        servers.wait("the swarm knows the new version", lambda: versions(servers) != refusals[-1].versions)
        wait_settled(servers)
    return refusals


def open_encrypted_port(servers):
    """Opens the port for which a problem asks, and waits until the swarm has switched to encryption by itself."""
    def reports():
        return [text for text in problems(servers) if str(ENCRYPTED_PORT) in text]

    servers.wait("a problem names the port", reports)
    servers.on_both(lambda server: server.sh(f"ufw allow proto udp from {NODES} to any port {ENCRYPTED_PORT}"))
    servers.wait("the swarm encrypts", lambda: servers.a.get("/swarm").get("Encrypted") and not reports())


@pytest.fixture(scope="module", name="hosts")
def fixture_hosts(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        yield vmservers.Servers(tmp_path_factory.mktemp("servers"), stack)


@pytest.fixture(scope="module", name="previous")
def fixture_previous(hosts, tmp_path_factory):
    """Runs the swarm with the previous release. Returns the git repository, a copy of the backups, and their rows."""
    work = tmp_path_factory.mktemp("previous")
    git = GitRepository(work / "shop.git")
    git.commit(shop("first"), "Add the shop")
    install_previous_release(hosts)
    start_databases(hosts, hosts.router.stack.enter_context(HttpsServer(git, hosts.router.network, vmsite.ROUTER)))
    (work / "backups").mkdir()
    hosts.a.sh("shoal backup enable " + repository_flags(hosts.a, hosts.router, work / "backups"))
    with writes_to(hosts, ORDERS_PORT) as writes:
        hosts.wait("each client has written", lambda: all(writes.values()))
        rows = [row for results in writes.values() for row in results]
        hosts.a.sh("shoal backup run shop_orders")
    shutil.copytree(work / "backups", work / "copy", ignore=shutil.ignore_patterns("locks", ".*"))
    return SimpleNamespace(git=git, backups=work / "copy", rows=rows)


@pytest.fixture(scope="module", name="upgrade")
def fixture_upgrade(hosts, previous):
    """Upgrades the swarm under load, lets it encrypt and back up, and pushes a commit. Returns what was observed."""
    a, b = hosts.both
    seen = SimpleNamespace(before=hosts.on_both(lambda server: (package(server), processes(server))),
                           versions=versions(hosts))
    ledger = container_of(b, "shop_ledger")
    with writes_to(hosts, LEDGER_PORT) as seen.writes:
        with contextlib.ExitStack() as stack:
            seen.pages = {f"{server.name}:{port}": stack.enter_context(requests_to(hosts, server, port))
                          for server, port in ((a, WEB_PORT), (b, WEB_PORT), (a, HOST_PORT), (b, CONTAINER_PORT))}
            seen.refusals = upgrade_servers(hosts)
            hosts.wait("the ledger is backed up without a label", lambda: snapshots(hosts, "shop_ledger"))
        open_encrypted_port(hosts)
        seen.after = hosts.on_both(lambda server: (package(server), processes(server)))
        previous.git.commit(shop("second", [f"{NEW_PORT}:80"]), "Publish the site")
        hosts.wait("the commit is deployed",
                   lambda: a.sh(f"busybox wget -qO- -T 10 http://127.0.0.1:{NEW_PORT}/ || true") == "second")
    seen.kept_ledger = container_of(b, "shop_ledger") == ledger
    seen.stored = rows_of(hosts.router, a, LEDGER_PORT)
    seen.new_port = [page_of(hosts.router, a, NEW_PORT)]
    a.sh(f"ufw allow {NEW_PORT}/tcp")
    seen.new_port.append(page_of(hosts.router, a, NEW_PORT))
    return seen


@pytest.fixture(scope="module", name="servers")
def fixture_servers(hosts, upgrade):  # pylint: disable=unused-argument
    """Removes what only the upgrade needs, because it would slow down the emulated machines."""
    hosts.a.sh("shoal stack rm shop; shoal backup disable")
    hosts.b.sh("shoal rm --force single")
    create_apps(hosts, "current")
    return hosts


def test_the_upgrade_installs_a_later_package(hosts, upgrade):
    for server, ((_, old), _), ((status, new), _) in zip(hosts.both, upgrade.before, upgrade.after):
        assert status == "installed"
        server.sh(f"dpkg --compare-versions '{new}' gt '{old}'; dpkg --verify shoal; test ! -e /opt/shoal")
    assert versions(hosts) == [hosts.a.sh("shoal version --format '{{.Client.Version}}'")] * 2


def test_the_upgrade_stops_before_ufw_closes_a_port_in_use(upgrade):
    on_a, on_b = upgrade.refusals
    mesh = {WEB_PORT, LEDGER_PORT, ORDERS_PORT}
    assert (on_a.versions, on_a.ports) == (upgrade.versions, {*mesh, HOST_PORT})
    assert (on_b.versions[1], on_b.ports) == (upgrade.versions[1], {*mesh, CONTAINER_PORT})


def test_the_upgrade_keeps_the_containers_and_fails_no_request(upgrade):
    assert [running for _, running in upgrade.after] == [running for _, running in upgrade.before]
    assert {target: set(pages) for target, pages in upgrade.pages.items()} == dict.fromkeys(upgrade.pages, {"hello"})


def test_the_upgrade_loses_and_refuses_no_write_to_a_database_without_labels(upgrade):
    stored = set(upgrade.stored)
    for client, results in upgrade.writes.items():
        assert results and [result for result in results if result not in stored] == [], client


def test_the_first_commit_after_the_upgrade_keeps_the_database_running(upgrade):
    assert upgrade.kept_ledger


def test_ufw_closes_a_port_that_is_published_after_the_upgrade(upgrade):
    assert upgrade.new_port == [None, "second"]


def test_a_new_server_rebuilds_the_swarm_from_the_backups_of_the_previous_release(previous, tmp_path):
    with contextlib.ExitStack() as stack:
        router = vmsite.Router(stack)  # on a LAN of its own, so the old servers are lost to it
        server = vmservers.Server(tmp_path / "a", 1, router)
        server.power_on()
        server.answer()
        server.set_up()
        server.sh("apt-get install --yes /shoal/dist/*.deb")
        flags = repository_flags(server, router, previous.backups)
        report = server.sh(f"shoal backup rebuild {flags} --advertise-addr {server.address(4)}")
        for port in HOST_PORT, WEB_PORT:
            assert wait_for(f"a page on {port}", partial(page_of, router, server, port), vmsite.SLOW_S, 3) == "hello"
        rows = wait_for("Redis responds", lambda: rows_of(router, server, ORDERS_PORT), vmsite.SLOW_S, 3)
        assert previous.rows and set(previous.rows) <= set(rows)
        # The previous release could not back up a service without labels, which must not start empty.
        assert "shop_ledger.1 has no backup, and waits" in report and not container_of(server, "shop_ledger")
        assert [follow["Stack"] for follow in server.get("/follows")] == ["shop"]


def test_killing_the_daemon_ends_no_container(servers):
    b = servers.b
    before = processes(b)
    for signal in "TERM", "KILL":
        daemon = b.sh("systemctl show --value -p MainPID shoald")
        b.sh(f"systemctl kill --signal {signal} shoald")
        servers.wait("a new daemon runs", lambda daemon=daemon: b.sh(
            "! systemctl is-active -q shoald || systemctl show --value -p MainPID shoald") not in ("", daemon))
        let_pass(10, "a container that got its stop signal would exit in this time")
        assert processes(b) == before, signal


@contextlib.contextmanager
def three_managers(servers):
    a, witness = servers.a, servers.witness
    a.sh("shoal swarm update --encrypt=false")  # the witness's kernel may lack WireGuard
    token = a.sh("shoal swarm join-token -q manager")
    witness.shoal("swarm", "join", "--availability=drain", "--token", token, f"{a.address(4)}:2377")
    a.sh("shoal node promote b")

    def managers():
        return len(a.sh("shoal node ls --format '{{.ManagerStatus}}' || true").split())

    servers.wait("the swarm has three managers", lambda: managers() == 3)
    try:
        yield
    finally:
        a.sh("shoal service update --detach --label-add shoal.standby.failover=manual db")
        for left, name in (2, "b"), (1, "c"):
            a.sh(f"shoal node demote {name}")
            servers.wait(f"{name} is a worker", lambda left=left: managers() == left)
        witness.shoal("swarm", "leave", "--force")
        a.sh("shoal node rm --force c; shoal swarm update --encrypt")


def reboot_under_load(servers, server, failover):
    """Reboots the server while it runs `db`. Returns what the tests need to know of that."""
    a, other = servers.a, servers.other(server)
    wait_settled(servers)
    create(servers, "once", f"--constraint node.hostname=={server.name} --restart-condition none", IDLE)
    if slot(servers, "Node") != server.name:
        a.sh(f"shoal service move db.1 {server.name}")
    if failover:
        a.sh("shoal service update --detach --label-add shoal.standby.failover=auto db")
        servers.wait("the lease is held", lambda: slot(servers, "Lease") == "held")
    apps = {release: container_of(server, f"{release}-{server.name}") for release in RELEASES}
    database = container_of(server, "db")
    with requests_to(servers, other) as pages:
        server.reboot()
        if failover:
            servers.wait("db has failed over", lambda: container_of(other, "db"))
        server.power_on()
        server.answer()
        wait_settled(servers)
    reports = servers.wait("a problem", lambda: [text for text in problems(servers) if text.startswith("once ")])
    a.sh("shoal service rm once")
    return SimpleNamespace(server=server, apps=apps, database=database, pages=pages, reports=reports,
                           failed_units=server.sh("systemctl list-units --failed --plain --no-legend"))


@pytest.fixture(scope="module", name="failovers")
def fixture_failovers(servers):
    """Reboots `b` and then `a`, with automatic failover."""
    with three_managers(servers):
        return {server.name: reboot_under_load(servers, server, failover=True) for server in (servers.b, servers.a)}


@pytest.fixture(scope="module", name="late_boot")
def fixture_late_boot(servers):
    """Reboots the only manager. Its data root's disk is late, and the address for its metrics is missing."""
    servers.a.write("/etc/systemd/system/systemd-fsck@dev-vdb.service.d/slow.conf", SLOW_FSCK)
    servers.a.write(SETTINGS, json.dumps({"metrics-addr": f"{LATE_ADDRESS}:9323"}))
    return reboot_under_load(servers, servers.a, failover=False)


@pytest.fixture(scope="module", name="reboot", params=["failover-b", "failover-a", "late-a"])
def fixture_reboot(request):
    kind, name = request.param.split("-")
    return request.getfixturevalue("late_boot") if kind == "late" else request.getfixturevalue("failovers")[name]


@pytest.mark.parametrize("release", RELEASES)
def test_a_reboot_stops_a_container_as_an_ordinary_stop_does(servers, reboot, release):
    app = reboot.apps[release]
    assert reboot.server.sh(f"cat /var/lib/shoal/volumes/log/_data/{app}").splitlines() == CLEAN_STOP
    assert f"bye from {app}" in servers.recorder.lines
    *writes, last = servers.other(reboot.server).sh(f"cat {vmservers.EXPORT}/{app}").splitlines()
    assert (set(writes), last) == ({"working"}, "final")


def test_a_reboot_loses_no_acknowledged_commit(servers, reboot):
    def rows():
        return [line for line in servers.recorder.lines if line.startswith("row ")]

    servers.wait("a new task commits", lambda: reboot.database not in rows()[-1])
    acknowledged = rows()
    assert any(reboot.database in row for row in acknowledged)
    server = getattr(servers, slot(servers, "Node"))
    stored = set(server.sh(f"shoal exec {container_of(server, 'db')} cat /data/rows").splitlines())
    assert [row for row in acknowledged if row not in stored] == []


def test_a_reboot_fails_no_request_to_the_other_server(reboot):
    assert set(reboot.pages) == {"hello"}, f"{reboot.pages.count(None)} of {len(reboot.pages)} requests failed"


def test_status_names_the_restart_of_the_host(reboot):
    (text,) = reboot.reports
    assert re.search(r"host.*(restart|reboot|shut)", text) and "foreground" not in text, text


def test_a_reboot_leaves_no_failed_unit(reboot):
    assert reboot.failed_units == ""


@pytest.mark.usefixtures("late_boot")
def test_the_secret_is_there_after_a_late_disk(servers):
    network, disk = (int(servers.a.sh(f"systemctl show --value -p ActiveEnterTimestampMonotonic {unit}")) / 1e6
                     for unit in ("network-online.target", "var-lib-shoal.mount"))
    assert disk > network + 45, "the disk was not late"
    create(servers, "reader", "--secret password --constraint node.hostname==a", IDLE)
    assert servers.a.sh("shoal exec reader.1 cat /run/secrets/password; shoal service rm reader >/dev/null") == SECRET


@pytest.mark.usefixtures("late_boot")
def test_metrics_are_served_on_a_late_address(servers):
    daemon = servers.a.sh("systemctl show -p MainPID -p NRestarts shoald")
    assert "NRestarts=0" in daemon.split()
    servers.a.sh(f"ip address add {LATE_ADDRESS}/24 dev eth0; ufw allow 9323/tcp")
    servers.wait("the metrics are served", lambda: "shoal_" in servers.router.sh(
        f"curl -s -m 20 --noproxy '*' http://{LATE_ADDRESS}:9323/metrics || true"))
    assert servers.a.sh("systemctl show -p MainPID -p NRestarts shoald") == daemon


def test_a_problem_names_the_proxy_ports_that_ufw_blocks(servers):
    def blocked():
        return [text for text in problems(servers) if re.search(r"\b80\b.*\b443\b", text)]

    def page():
        return servers.router.sh(f"curl -skL -m 10 --noproxy '*' --resolve web.test:80:{a.address(4)} "
                                 f"--resolve web.test:443:{a.address(4)} http://web.test/ || true").strip()

    a = servers.a
    servers.b.sh("ufw allow 80,443/tcp")
    a.sh("ufw disable; shoal proxy enable -d; shoal service update -d --http-host web.test --http-port 80 web")
    servers.wait("the proxy serves the page", lambda: page() == "hello")
    assert not blocked()
    a.sh("ufw --force enable")
    assert page() == ""
    (text,) = servers.wait("a problem names the ports", blocked)
    a.sh(re.search(r"ufw allow [^\s`\"']*\w", text)[0])
    assert page() == "hello"
    servers.wait("the problem has ended", lambda: not blocked())


@contextlib.contextmanager
def wrong_clock(server, days):
    """Shifts the clock of the virtual machine for the duration of the block."""
    server.sh(f"date -s '{days:+} days'")
    try:
        yield
    finally:
        server.sh(f"date -s '{-days:+} days'")
    let_pass(25, "the manager acts on the correction in this time")


def days_left(server):
    """Returns the days until the stack `preview` and the token `ci` expire."""
    stack, token = server.get("/stacks/preview"), server.get("/tokens/ci")
    now = int(server.sh("date +%s"))
    return [round((datetime.fromisoformat(at[:19] + "+00:00").timestamp() - now) / DAY_S, 1)
            for at in (stack["Expiry"]["At"], token["ExpiresAt"])]


@pytest.fixture(scope="module", name="expiring")
def fixture_expiring(servers):
    """Creates a stack that expires with its volume in 3 days, and a token that expires in 5."""
    service = {"image": vmlib.IMAGE, "command": ["sh", "-c", IDLE], "volumes": ["files:/files"],
               "deploy": {"placement": {"constraints": ["node.hostname==a"]}}}
    servers.a.write("/root/stack.yml", json.dumps({"services": {"app": service}, "volumes": {"files": {}}}))
    servers.a.sh("shoal stack deploy --detach=false --resolve-image never --expires 3d --expire-volumes "
                 "-c /root/stack.yml preview; shoal token create --role read --expires 5d ci")


@pytest.mark.usefixtures("expiring")
@pytest.mark.parametrize("days", [-10, 100], ids=["behind", "ahead"])
def test_a_passing_clock_error_shortens_no_lifetime(servers, days):
    a = servers.a
    with wrong_clock(a, days):
        let_pass(45, "the clock stays wrong for long enough that the manager acts on it")
    assert days_left(a) == [3, 5]
    assert a.sh("shoal volume ls -q --filter name=preview_files") == "preview_files"
    assert not [text for text in problems(servers) if "preview" in text]
    wait_settled(servers)


def test_backups_keep_their_order_after_a_clock_that_was_ahead(servers):
    a, notes = servers.a, partial(snapshots, servers, "notes")
    a.sh("echo password-0123456789 >/root/password; "
         "shoal backup enable --repository /srv/backups --password-file /root/password")
    create(servers, "notes", "--constraint node.hostname==a --mount src=notes,dst=/data "
           "--label 'shoal.backup=0 3 * * *' --label shoal.backup.keep=2", IDLE)
    a.sh("shoal exec notes.1 sh -c 'echo old >/data/note'")

    def back_up(note):
        a.sh(f"shoal exec notes.1 sh -c 'echo {note} >/data/note'")
        return re.search(r"saved snapshot (\w+)", a.sh("shoal backup run notes 2>&1"))[1]

    with wrong_clock(a, 100):
        (scheduled,) = servers.wait("the jump starts the scheduled backup", notes)
        servers.wait("its end", lambda: not is_backing_up(servers, "notes"))
        postdated = back_up("ahead")
    first = back_up("new")
    a.sh("shoal exec notes.1 rm /data/note; shoal backup restore --yes notes.1")
    assert a.sh("shoal exec notes.1 cat /data/note") == "new"
    second = back_up("newer")
    servers.wait("retention has removed a snapshot", lambda: len(notes()) == 3)
    assert set(notes()) == {scheduled, first, second}, f"the postdated snapshot is {postdated}"


def test_one_restart_repairs_a_bad_setting(servers):
    b = servers.b
    before = processes(b)
    b.write(SETTINGS, '{"debug": false,}')
    try:
        b.sh("useradd --groups shoal ada; ! timeout 60 systemctl restart shoald")
        let_pass(20, "the operator looks for the mistake, while systemd starts the daemon again and again")
    finally:
        b.write(SETTINGS, '{"debug": false}')
    b.sh("systemctl restart shoald")
    assert b.sh("systemctl is-active shoald.service shoald.socket").split() == ["active"] * 2
    assert len(b.sh("runuser -u ada -- shoal ps -q").split()) == len(before)
    assert processes(b) == before
