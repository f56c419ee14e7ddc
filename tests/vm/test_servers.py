"""
A swarm on two Debian 13 servers (vmservers.py) goes through an upgrade, reboots and an operator's mistakes.

The manager `a` has its data root on a disk of its own, and `b` is a worker. The previous release creates the swarm and
is then upgraded. Automatic failover needs three managers, so `b` and the witness are managers during its reboots.
The tests share the servers, and any selection of them can run.
"""

import contextlib
import json
import re
import threading
from datetime import datetime
from types import SimpleNamespace

import pytest
from waiting import let_pass

import vmlib
import vmservers
import vmsite

WHY_NOT = vmservers.missing()
pytestmark = [pytest.mark.systems, pytest.mark.skipif(WHY_NOT is not None, reason=WHY_NOT or "")]

DAY_S = 86400
WEB_PORT = 8080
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
def requests_to(servers, server):
    """Requests the page of `web` from a server twice a second. Yields the list of the results."""
    pages, done = [], threading.Event()

    def run():
        while not done.wait(0.5):
            pages.append(servers.router.fetch(vmsite.ROUTER, server.address(4), WEB_PORT))

    client = threading.Thread(target=run)
    client.start()
    try:
        yield pages
    finally:
        done.set()
        client.join()


def install_previous_release(servers):
    a, b = servers.both
    a.sh(f"""mkfs.ext4 -q {vmservers.SECOND_DISK}; mkdir /var/lib/shoal
             echo {vmservers.SECOND_DISK} /var/lib/shoal ext4 nofail,x-systemd.device-timeout=infinity 0 2 >>/etc/fstab
             systemctl daemon-reload; mount /var/lib/shoal""")
    servers.on_both(lambda server: server.sh(
        "dpkg --install /shoal/previous.deb; shoal load -i /shoal/image.tar; shoal volume create -o type=nfs "
        f"-o o=addr={servers.other(server).address(4)},nfsvers=4 -o device=:/ nfs"))
    a.sh(f"shoal swarm init --advertise-addr {a.address(4)} --dispatcher-heartbeat 1m")
    b.sh(f"shoal swarm join --token {a.sh('shoal swarm join-token -q worker')} {a.address(4)}:2377")
    a.sh(f"echo {SECRET} | shoal secret create password -")
    create_apps(servers, "previous")
    create(servers, "web", f"--replicas 2 --replicas-max-per-node 1 --publish {WEB_PORT}:80", WEB)
    a.sh("shoal node update --availability pause a")
    create(servers, "db", "--mount src=data,dst=/data --stop-grace-period 1m --label shoal.standby=30s", DATABASE)
    a.sh("shoal node update --availability active a")


@pytest.fixture(scope="module", name="upgrade")
def fixture_upgrade(tmp_path_factory):
    """Upgrades `a` with apt, and `b` with `node upgrade`. Returns the servers, and their state before and after."""
    with contextlib.ExitStack() as stack:
        servers = vmservers.Servers(tmp_path_factory.mktemp("servers"), stack)
        install_previous_release(servers)
        before = servers.on_both(lambda server: (package(server), processes(server)))
        with requests_to(servers, servers.a) as pages:
            servers.a.sh("apt-get install --yes /shoal/dist/*.deb")
            wait_settled(servers)
            servers.a.sh("shoal node upgrade --release /shoal/dist")
        after = servers.on_both(lambda server: (package(server), processes(server)))
        yield SimpleNamespace(servers=servers, before=before, after=after, pages=pages)


@pytest.fixture(scope="module", name="servers")
def fixture_servers(upgrade):
    create_apps(upgrade.servers, "current")
    return upgrade.servers


def test_the_upgrade_installs_a_later_package(upgrade):
    for server, ((_, old), _), ((status, new), _) in zip(upgrade.servers.both, upgrade.before, upgrade.after):
        assert status == "installed"
        server.sh(f"dpkg --compare-versions '{new}' gt '{old}'; dpkg --verify shoal; test ! -e /opt/shoal")
    client = upgrade.servers.a.sh("shoal version --format '{{.Client.Version}}'")
    assert upgrade.servers.a.sh("shoal node ls --format '{{.EngineVersion}}'").split() == [client] * 2


def test_the_upgrade_keeps_the_containers_and_fails_no_request(upgrade):
    assert [running for _, running in upgrade.after] == [running for _, running in upgrade.before]
    assert set(upgrade.pages) == {"hello"}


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
        a.sh("shoal node rm --force c")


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
    servers.a.sh(f"ip address add {LATE_ADDRESS}/24 dev eth0")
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
    a.sh("shoal proxy enable -d; shoal service update -d --http-host web.test --http-port 80 web")
    servers.wait("the proxy serves the page", lambda: page() == "hello")
    assert not blocked()
    a.sh(f"ufw allow from {servers.b.address(4)}; ufw --force enable")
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
    def snapshots():
        return a.sh("shoal backup ls -q notes || true").split()

    a = servers.a
    a.sh("echo password-0123456789 >/root/password; "
         "shoal backup enable --repository /srv/backups --password-file /root/password")
    create(servers, "notes", "--constraint node.hostname==a --mount src=notes,dst=/data "
           "--label 'shoal.backup=0 3 * * *' --label shoal.backup.keep=2", IDLE)
    a.sh("shoal exec notes.1 sh -c 'echo old >/data/note'")

    def back_up(note):
        a.sh(f"shoal exec notes.1 sh -c 'echo {note} >/data/note'")
        return re.search(r"saved snapshot (\w+)", a.sh("shoal backup run notes 2>&1"))[1]

    with wrong_clock(a, 100):
        (scheduled,) = servers.wait("the jump starts the scheduled backup", snapshots)
        servers.wait("its end", lambda: "backup" not in a.sh("shoal service data --format '{{.Operation}}' notes"))
        postdated = back_up("ahead")
    first = back_up("new")
    a.sh("shoal exec notes.1 rm /data/note; shoal backup restore --yes notes.1")
    assert a.sh("shoal exec notes.1 cat /data/note") == "new"
    second = back_up("newer")
    servers.wait("retention has removed a snapshot", lambda: len(snapshots()) == 3)
    assert set(snapshots()) == {scheduled, first, second}, f"the postdated snapshot is {postdated}"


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
