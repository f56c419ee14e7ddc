"""The real units under a real systemd: the order of a shutdown, and what a stop, a kill or a bad setting leaves."""

import sys

import outside
import pytest
import systemdlib
from installlib import IMAGE
from releases import PREVIOUS_RELEASE
from systemdlib import EVENTS, ROUTER
from waiting import assert_stays

pytestmark = systemdlib.NEEDS
slow = pytest.mark.slow
DOWN = ["remote file systems down", "network down"]

# $1 is its name. On USR1, it lets its child finish, fetches the URL $2, and exits with 0. No SIGTERM may reach either.
APPLICATION = f"""log() {{ echo "$name $*" >>{EVENTS}; }}
name=$1
(trap 'log child got TERM; exit 1' TERM; until [ -e /finish ]; do sleep 0.1; done; sleep 0.5) &
child=$!
trap 'log got TERM' TERM
trap 'log stopping; touch /finish; stopping=1' USR1
httpd -h /srv
log started
while [ -z "$stopping" ]; do sleep 0.1; done
wait $child && wget -q -O /dev/null "$2" && log finished
"""
# Responds to every query with the address 192.0.2.77.
NAME_SERVER = """import socket, sys
s = socket.socket(type=socket.SOCK_DGRAM)
s.bind((sys.argv[1], 53))
while True:
    query, client = s.recvfrom(512)
    question = query[12:query.index(0, 12) + 5]
    s.sendto(query[:2] + bytes.fromhex("8180 0001 0001 0000 0000") + question
             + bytes.fromhex("c00c 0001 0001 00000005 0004 c000024d"), client)
"""
OPTIONS = "--stop-signal USR1 --mount type=bind,src=/srv,dst=/srv"


@pytest.fixture
def site(tmp_path):
    with systemdlib.Site(tmp_path) as created:
        created.start("busybox", "httpd", "-f", "-h", tmp_path)
        (tmp_path / "index.html").write_text("ok")
        yield created


def application(server, name, url=f"http://{ROUTER}/"):
    """Returns the image and the command."""
    (server.directory / "srv/index.html").write_text("ok")
    (server.directory / "srv/application").write_text(APPLICATION)
    return f"{IMAGE} sh /srv/application {name} {url}"


def container_start(server, name, options="--restart unless-stopped"):
    server.sh(f"shoal run -d --name {name} --stop-timeout 30 {OPTIONS} {options} {application(server, name)}")
    wait_started(server, name)


def service_start(server, name, options="", **url):
    server.sh(f"shoal service create -d --no-resolve-image --name {name} --restart-delay 0s --stop-grace-period 30s "
              f"{OPTIONS} {options} {application(server, name, **url)}")
    wait_started(server, name)


def wait_started(server, name, times=1):
    server.wait(f"start {times} of {name}", lambda: server.events().count(f"{name} started") == times)


def shutdown_events(server, shut_down=None):
    before = len(server.events())
    (shut_down or server.shut_down)()
    return server.events()[before:]


def pids(server):
    """Returns the process IDs of the running containers."""
    return server.sh("shoal inspect --format '{{.State.Pid}}' $(shoal ps -q)").split()


def test_a_reboot_stops_the_containers_in_order_while_the_network_is_up(site):
    server = site.server()
    server.sh(f"shoal swarm init --advertise-addr {server.address}; shoal network create -d overlay back")
    service_start(server, "db", "--network back")
    service_start(server, "web", "--network back --label shoal.depends_on=db:service_started "
                                 "--restart-condition on-failure", url="http://db/")
    container_start(server, "plain")

    events = shutdown_events(server)
    assert [e for e in events if not e.startswith("plain")] == [
        "web stopping", "web finished", "db stopping", "db finished", *DOWN]
    assert [e for e in events if not e.startswith(("web", "db"))] == ["plain stopping", "plain finished", *DOWN]

    server.boot()
    for name in "db", "web", "plain":
        wait_started(server, name, 2)
    assert "its host was restarted" in server.sh("shoal service ps --no-trunc web")
    assert "unclean termination" not in server.journal()


@pytest.mark.parametrize("layout", ["v2", pytest.param("hybrid", marks=slow)])
def test_nothing_that_is_done_to_the_daemon_ends_a_container(site, layout):
    if layout == "hybrid" and len(systemdlib.cgroup_mounts()) == 1:
        pytest.skip("needs a host with hybrid cgroups")
    server = site.server(hybrid=layout == "hybrid")
    server.sh(f"shoal swarm init --advertise-addr {server.address}; shoal proxy enable")
    container_start(server, "plain", options="")
    server.wait("the proxy", lambda: "listening on ports 80" in server.journal())
    before = pids(server)
    for act in "kill", "kill --signal KILL", "stop", "restart":
        server.sh(f"systemctl {act} shoald")
        server.sh("systemctl stop shoald")
        site.sh(f"curl -sS --noproxy '*' http://{server.address}/")
        server.sh("systemctl start shoald")
        assert pids(server) == before, act
    assert server.attempt("systemctl restart shoal-containers")[0] != 0
    server.sh("kill -KILL $(systemctl show --property=MainPID --value shoal-containers)")
    container_start(server, "later", options="")
    assert "(shoal-shim) in control group" not in server.journal()

    server.sh("systemctl stop shoald")
    events = shutdown_events(server)
    assert events[-2:] == DOWN and sorted(events[:-2]) == [
        "later finished", "later stopping", "plain finished", "plain stopping"]


def test_one_restart_repairs_both_units_after_a_bad_setting(site):
    server = site.server()
    as_member = "setpriv --reuid 1999 --regid shoal --clear-groups"
    server.settings.write_text('{"debug": true,}')
    for _ in range(8):  # more than systemd's default limit
        assert server.attempt("systemctl restart shoald")[0] != 0
    status, message = server.attempt("shoal ps")
    assert status != 0 and "shoald cannot start" in message and "/etc/shoal/daemon.json" in message
    server.sh("systemctl is-active shoald.socket; systemctl stop shoald.socket")
    server.settings.write_text("{}")
    server.sh("systemctl restart shoald; systemctl is-active shoald.socket")
    assert server.sh(f"{as_member} curl -sS --unix-socket /run/shoal/shoal.sock http://localhost/_ping") == "OK"


@slow
def test_the_daemon_starts_by_itself_once_a_bad_setting_is_corrected(site):
    server = site.server()
    server.settings.write_text('{"debug": true,}')
    server.attempt("systemctl restart shoald")
    server.wait("seven attempts", lambda: int(server.sh("systemctl show --property=NRestarts --value shoald")) > 6)
    server.settings.write_text("{}")
    server.wait("the daemon", lambda: server.attempt("systemctl is-active shoald")[0] == 0)


@slow
def test_stopping_the_slice_stops_everything_until_the_daemon_is_started(site):
    server = site.server()
    container_start(server, "plain")
    container_start(server, "stopped")
    server.sh("shoal stop stopped")
    events = shutdown_events(server, lambda: server.sh("systemctl stop shoal.slice"))
    assert events == ["plain stopping", "plain finished"]
    assert server.attempt("shoal ps")[0] != 0
    assert "shoal" not in server.sh("cat /proc/[0-9]*/comm || true")
    server.sh("systemctl start shoald")
    wait_started(server, "plain", 2)
    assert server.sh("shoal ps --format '{{.Names}}'") == "plain"


@slow
def test_compose_services_and_a_shared_network_stop_after_their_users(site):
    server = site.server()
    labels = "--label com.docker.compose.project={} --label com.docker.compose.service={} " \
             "--label com.docker.compose.depends_on={}".format
    container_start(server, "vpn", "")
    container_start(server, "db", "--network container:vpn " + labels("shop", "db", ""))
    container_start(server, "web", labels("shop", "web", "cache:service_started:false,db:service_healthy:true"))
    container_start(server, "hen", labels("cycle", "hen", "egg:service_started:false"))
    container_start(server, "egg", labels("cycle", "egg", "hen:service_started:false"))
    events = shutdown_events(server)
    assert events[:6] == [f"{name} {what}" for name in ("web", "db", "vpn") for what in ("stopping", "finished")]
    assert sorted(events[6:-2]) == ["egg finished", "egg stopping", "hen finished", "hen stopping"]


@slow
def test_a_grace_period_may_be_longer_than_the_timeout_of_the_unit(site):
    server = site.server()
    (server.units / "shoald.service.d/short.conf").write_text("[Service]\nTimeoutStopSec=3\n")
    server.sh("systemctl daemon-reload")
    server.sh(f"shoal run -d --name slow --stop-timeout 17 {IMAGE} sleep 1000")
    server.reboot()
    assert server.sh("shoal inspect --format '{{.State.ExitCode}} {{.State.Error}}' slow") == "137"
    assert "timed out" not in server.journal() and "waiting for containers to stop: slow" in server.journal()


@slow
@pytest.mark.parametrize("end", ["reboot", "reboot without the daemon", "power cut"])
def test_an_interrupted_job_runs_again_and_the_restart_is_named(site, end):
    server = site.server()
    server.sh(f"shoal swarm init --advertise-addr {server.address}")
    service_start(server, "job", "--mode replicated-job")
    service_start(server, "once", "--restart-condition none")
    server.wait("the tasks", lambda: server.sh("shoal service ps job once").count("Running") == 3)
    server.sh("systemctl stop shoald" if "without" in end else "sync -f /var/lib/shoal")
    server.power_off() if end == "power cut" else server.shut_down()
    server.boot()
    wait_started(server, "job", 2)
    status = server.wait("the problem", lambda: "once" in (text := server.attempt("shoal status")[1]) and text)
    assert "its host was restarted" in status and "foreground" not in status and "shim lost" not in status


@slow
def test_reboots_use_up_no_restart_attempts(site):
    server = site.server()
    server.sh(f"shoal swarm init --advertise-addr {server.address}")
    service_start(server, "limited", "--restart-max-attempts 1")
    service_start(server, "windowed", "--restart-max-attempts 1 --restart-window 1h")
    for boot in 2, 3, 4:
        server.reboot()
        wait_started(server, "limited", boot)
        wait_started(server, "windowed", boot)


@slow
def test_a_reboot_does_not_fail_an_update(site):
    server = site.server()
    server.sh(f"shoal swarm init --advertise-addr {server.address}")
    service_start(server, "web", "--update-monitor 10s --update-failure-action rollback")
    server.sh("shoal service update -d --env-add VERSION=2 web")
    wait_started(server, "web", 2)
    server.reboot()
    state = "shoal service inspect --format '{{.UpdateStatus.State}}' web"
    assert server.wait("the result", lambda: (result := server.attempt(state)[1]).endswith(("completed", "paused"))
                       and result) == "completed"
    assert server.sh("shoal exec web.1 sh -c 'echo $VERSION'") == "2"


@slow
def test_a_socket_that_the_settings_omit_tells_its_clients(site):
    server = site.server()
    server.settings.write_text('{"hosts": ["unix:///run/other.sock"]}')
    server.sh("systemctl restart shoald; shoal -H unix:///run/other.sock ps")
    status, message = server.attempt("timeout 30 shoal ps")
    assert status != 0 and "`hosts` does not list it" in message
    server.settings.write_text('{"hosts": ["unix:///run/other.sock", "fd://"]}')
    server.sh("systemctl restart shoald; shoal ps")


@slow
def test_a_container_uses_a_name_server_that_the_host_learns_later(site):
    site.start(sys.executable, "-c", NAME_SERVER, ROUTER)
    server = site.server()
    server.sh(f"""rm -f /etc/resolv.conf; touch /etc/resolv.conf
                  shoal network create own; shoal run -d --name early --network own {IMAGE} sleep 1000""")
    lookup = "shoal exec early nslookup -type=a late.test"
    assert "192.0.2.77" not in server.attempt(lookup)[1]
    server.sh(f"echo nameserver {ROUTER} >/etc/resolv.conf")
    server.wait("the name resolves", lambda: "192.0.2.77" in server.attempt(lookup)[1], 30)


@slow
def test_a_long_shutdown_lets_the_managers_replace_only_tasks_without_a_volume(site):
    manager, worker = site.server(), site.server()
    manager.sh(f"shoal swarm init --encrypt=false --advertise-addr {manager.address}")
    worker.sh(f"shoal swarm join --token {manager.sh('shoal swarm join-token -q worker')} {manager.address}:2377")
    manager.sh("shoal node update --availability pause s1")
    # Both write their events to a directory of the host, which is no data.
    for name, options in ("db", "--mount src=data,dst=/data"), ("web", "--label shoal.placement.sticky=false"):
        application(worker, name)
        manager.sh(f"shoal service create -q --no-resolve-image --name {name} --restart-delay 0s {OPTIONS} {options} "
                   f"{application(manager, name)}")
    manager.sh("shoal node update --availability active s1")
    worker.sh(f"shoal run -d --stop-timeout 600 {IMAGE} sleep 1000")
    worker.shutdown_begin()
    worker.wait("both stops", lambda: {"db finished", "web finished"} <= set(worker.events()))
    assert_stays("nothing is replaced", lambda: not manager.events(), 8)
    wait_started(manager, "web")
    assert_stays("db keeps its volume", lambda: manager.events() == ["web started"], 12)
    assert "network down" not in worker.events()


@slow
def test_the_containers_of_the_previous_release_get_the_same_shutdown(site):
    server = site.server(release=(PREVIOUS_RELEASE, outside.release_programs(PREVIOUS_RELEASE)))
    server.sh(f"shoal swarm init --advertise-addr {server.address}")
    service_start(server, "db")
    service_start(server, "web", "--label shoal.depends_on=db:service_started")
    before = pids(server)
    server.install()
    server.sh("systemctl daemon-reload; systemctl restart shoald; systemctl kill shoald; systemctl restart shoald")
    assert pids(server) == before
    assert shutdown_events(server) == ["web stopping", "web finished", "db stopping", "db finished", *DOWN]


@slow
def test_a_missing_disk_delays_only_the_daemon(site):
    server = site.server()
    server.sh("systemctl stop shoald multi-user.target")
    server.sh("echo 'LABEL=gone /var/lib/shoal/volumes ext4 nofail' >/etc/fstab")
    server.sh("timeout 30 systemctl start multi-user.target")  # cloud-init runs its users' commands after it
    server.wait("the reason", lambda: "is not mounted" in server.sh("systemctl show --property=StatusText shoald"))
    server.sh("rm /etc/fstab; systemctl start shoald; shoal ps")


@slow
def test_wireguard_outlasts_the_containers_and_does_not_delay_their_start(site):
    server = site.server()
    container_start(server, "plain")
    server.shut_down()
    # Like wg-quick, it waits without a limit for a name to resolve, and the DNS server may be a container.
    server.unit_add("wg-quick@wg0.service", f"""[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -c 'until [ -e /srv/resolved ]; do sleep 0.1; done'
ExecStop=/bin/sh -c 'echo VPN down >>{server.directory / EVENTS[1:]}'
""")
    server.boot()
    wait_started(server, "plain", 2)
    server.sh("touch /srv/resolved; systemctl start wg-quick@wg0; systemctl daemon-reload")
    assert [e for e in shutdown_events(server) if e not in DOWN] == ["plain stopping", "plain finished", "VPN down"]


@slow
def test_a_nofail_disk_of_the_volumes_stays_mounted_until_the_containers_have_stopped(site):
    server = site.server()
    server.shut_down()
    (server.directory / "disk").mkdir()
    server.unit_add("var-lib-shoal-volumes.mount", f"[Mount]\nWhat={server.directory}/disk\nOptions=bind,nofail\n")
    (server.units / "shoald.service.d/disk.conf").write_text(
        "[Service]\nExecStartPre=/bin/systemctl start var-lib-shoal-volumes.mount\n")  # After= would order the stop
    server.boot()
    server.sh(f"shoal swarm init --advertise-addr {server.address}")
    service_start(server, "db", "--mount src=data,dst=/data")
    service_start(server, "web", "--label shoal.depends_on=db:service_started")
    assert shutdown_events(server) == ["web stopping", "web finished", "db stopping", "db finished", *DOWN]
    assert "was replaced" not in server.journal()


@slow
def test_the_mount_point_of_a_partition_that_systemd_discovers_stays_empty(site):
    server = site.server()
    server.sh("mkdir -p /run/systemd/generator.late; touch /run/systemd/generator.late/var-lib-found.mount")
    for name, covered in ("found", ""), ("other", ".shoal-mount-point"):
        server.settings.write_text(f'{{"data-root": "/var/lib/{name}/shoal"}}')
        server.sh(f"mkdir /srv/{name} /var/lib/{name}; mount --bind /srv/{name} /var/lib/{name}")
        server.sh(f"systemctl restart shoald; systemctl stop shoald; umount /var/lib/{name}")
        assert server.sh(f"ls -A /var/lib/{name}") == covered
