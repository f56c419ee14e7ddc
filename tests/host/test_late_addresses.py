"""A daemon that starts before the host has the addresses that its settings and containers name."""

import json
import subprocess

import needs
import pytest
from enginelib import IMAGE, Daemon
from waiting import assert_stays, wait_for

pytestmark = needs.ENGINE
LATE = "10.9.0.1"
SERVE = ("sh", "-c", "echo served >/tmp/index.html; exec httpd -f -h /tmp")


@pytest.fixture(name="host")
def fixture_host(tmp_path):
    """A daemon that is not started yet, on a host whose interface `late` has no address."""
    (tmp_path / "daemon.json").write_text("{}")
    host = Daemon(tmp_path)
    on(host, "ip link add late type veth peer name far; ip link set late up; ip link set far up")
    yield host
    host.request("POST", "/swarm/leave?force=1")
    host.remove_containers()
    host.close()


def on(host, script, check=True):
    return subprocess.run(["nsenter", f"--net=/proc/{host.host.pid}/ns/net", "--", "sh", "-ec", script], check=check,
                          timeout=60, capture_output=True, text=True).stdout


def fetch(host, url):
    return on(host, f"busybox wget -Y off -q -O - 'http://{url}'", check=False)


def warnings(host, about):
    return [w for w in host.call("GET", "/info")["Warnings"] or [] if about in w]


def state(host):
    return host.call("GET", "/containers/web/json")


def test_listeners_open_when_their_addresses_appear(host):
    host.flags = ["--metrics-addr", f"{LATE}:9323", "-H", "tcp://[2001:db8::1]:2375", "-H", "tcp://10.9.9.9:2375"]
    host.start()
    assert len(warnings(host, "does not have the address")) == 3
    on(host, f"ip address add {LATE}/24 dev late; ip address add 2001:db8::1/64 dev late nodad")
    wait_for("the metrics", lambda: "shoal_" in fetch(host, f"{LATE}:9323/metrics"))
    wait_for("the API", lambda: fetch(host, "[2001:db8::1]:2375/_ping") == "OK")
    mistyped, = warnings(host, "does not have the address")
    assert "--host tcp://10.9.9.9:2375" in mistyped
    assert warnings(host, "http://[2001:db8::1]:2375 without encryption")
    assert "tcp://[2001:db8::1]:2375 has no TLS" in host.log.read_text()


@pytest.mark.slow
def test_a_tentative_address_is_awaited_and_is_a_problem_meanwhile(host):
    on(host, "ip link set far down; ip address add 2001:db8::1/64 dev late")  # no carrier, so it stays tentative
    host.flags = ["--metrics-addr", "[2001:db8::1]:9323"]
    host.start()
    host.init_swarm()
    wait_for("the problem", lambda: "--metrics-addr [2001:db8::1]:9323" in json.dumps(host.call("GET", "/problems")),
             60, every=0.5)
    on(host, "ip link set far up")
    wait_for("the metrics", lambda: "shoal_" in fetch(host, "[2001:db8::1]:9323/metrics"))
    assert not warnings(host, "--metrics-addr")


@pytest.mark.slow
def test_a_name_is_resolved_again_and_a_taken_port_is_reported(host, tmp_path):
    (hosts := tmp_path / "hosts").write_text("127.0.0.1 localhost\n")
    host.wrapper = ["unshare", "--mount", "sh", "-ec", f'mount --bind {hosts} /etc/hosts; exec "$@"', "sh"]
    host.flags = ["--metrics-addr", "late.test:9323", "-H", "tcp://127.0.0.2:9323"]
    host.start()
    assert warnings(host, "--metrics-addr late.test:9323")
    hosts.write_text("127.0.0.2 late.test\n")
    wait_for("the new reason", lambda: warnings(host, "already in use"))
    hosts.write_text("127.0.0.3 late.test\n")
    wait_for("the metrics", lambda: "shoal_" in fetch(host, "127.0.0.3:9323/metrics"))


@pytest.mark.slow
@pytest.mark.parametrize("policy", ["always", "on-failure:2"])
def test_a_container_waits_for_the_address_of_its_port(host, policy):
    on(host, f"ip address add {LATE}/24 dev late")
    host.start()
    host.load_image()
    host.docker("run", "-d", "--name=web", f"--restart={policy}", f"--publish={LATE}:8080:80", IMAGE, *SERVE)
    pid = state(host)["State"]["Pid"]
    host.stop()
    on(host, f"kill -KILL {pid}; ip address flush dev late")
    host.start()
    warning, = wait_for("a warning", lambda: warnings(host, "container web"))
    assert f"{LATE} is not an address of this host" in warning
    assert_stays("it keeps waiting", lambda: state(host)["State"]["Status"] == "restarting", 2)
    on(host, f"ip address add {LATE}/24 dev late")
    wait_for("the page", lambda: fetch(host, f"{LATE}:8080") == "served\n")
    assert state(host)["RestartCount"] <= 1 and not warnings(host, "container web")


@pytest.mark.slow
def test_a_container_waits_for_a_bridge_of_the_host(host):
    bridge = f"ip link add br0 type bridge; ip address add {LATE}/24 dev br0; ip link set br0 up"
    on(host, bridge)
    host.start()
    host.load_image()
    host.docker("network", "create", "--subnet=10.9.0.0/24", f"--gateway={LATE}",
                "--opt=com.docker.network.bridge.name=br0", "lan")
    host.docker("run", "-d", "--name=web", "--restart=always", "--network=lan", "--ip=10.9.0.2", IMAGE, *SERVE)
    pid = state(host)["State"]["Pid"]
    host.stop()
    on(host, f"kill -KILL {pid}; ip link delete br0")
    host.start()
    wait_for("a warning", lambda: warnings(host, "container web"))
    on(host, bridge)
    wait_for("the page", lambda: fetch(host, "10.9.0.2") == "served\n")


@pytest.mark.slow
def test_a_failed_start_by_a_restart_policy_is_retried_until_it_succeeds_or_is_stopped(host, tmp_path):
    late = tmp_path / "later"
    appear = f"mkdir -p {late}/bind {late}/nfs; ln -s /dev/null {late}/tty; ip link add lan up type veth"
    on(host, appear)
    host.start()
    host.load_image()
    host.docker("network", "create", "--driver=macvlan", "--opt=parent=lan", "--subnet=10.8.0.0/24", "lan")
    host.docker("volume", "create", "--opt=type=none", "--opt=o=bind", f"--opt=device={late}/nfs", "nfs")
    bind = f"--mount=type=bind,src={late}/bind,dst=/b"
    waiting = {"parent": ("--restart=always", "--network=lan"),
               "device": ("--restart=unless-stopped", f"--device={late}/tty:/dev/z"),
               "bind": ("--restart=on-failure:1", bind),
               "volume": ("--restart=always", "--volume=nfs:/n")}
    ended = {name: ("--restart=always", bind) for name in ("stopped", "started", "removed")}

    def inspect(name):
        return host.call("GET", f"/containers/{name}/json")["State"]

    for name, flags in (waiting | ended).items():
        host.docker("run", "-d", f"--name={name}", *flags, IMAGE, *SERVE)
    pids = " ".join(str(inspect(name)["Pid"]) for name in waiting | ended)
    host.stop()
    on(host, f"kill -KILL {pids}; rm -r {late}; ip link delete lan")
    host.start()
    for name in waiting | ended:
        warning, = wait_for(f"a warning about {name}", lambda: warnings(host, f"container {name} "))
        assert inspect(name)["Error"] in warning and f"start container {name}: " in host.log.read_text()
    host.docker("stop", "stopped")
    host.docker("rm", "--force", "removed")
    assert host.request("POST", "/containers/started/start")[0] >= 400
    assert_stays("they keep waiting", lambda: all(inspect(name)["Status"] == "restarting" for name in waiting), 1)
    on(host, appear)
    wait_for("they run", lambda: all(inspect(name)["Status"] == "running" for name in waiting), 60)
    assert inspect("stopped")["Status"] == inspect("started")["Status"] == "exited"
    assert not warnings(host, "restart policy")


@pytest.mark.slow
def test_the_warnings_name_ten_containers_that_cannot_start(host):
    host.start()
    host.load_image()
    for _ in range(12):
        host.docker("run", "-d", "--restart=always", "--network=none", IMAGE, "/bin/sh", "-c", "rm /bin/sh")
    wait_for("the count of the others", lambda: warnings(host, "2 more containers cannot start"))
    assert len(warnings(host, "its restart policy retries")) == 10


@pytest.mark.slow
def test_a_running_container_keeps_its_port_when_the_daemon_starts_without_the_address(host):
    on(host, f"ip address add {LATE}/24 dev late")
    host.start()
    host.load_image()
    host.docker("run", "-d", "--name=web", f"--publish={LATE}:8080:80", IMAGE, *SERVE)
    host.stop()
    on(host, "ip address flush dev late; nft flush ruleset")
    host.start()
    wait_for("the rules", lambda: "shoal_" in on(host, "nft list tables"))
    on(host, f"ip address add {LATE}/24 dev late")
    wait_for("the page", lambda: fetch(host, f"{LATE}:8080") == "served\n")
