"""
Containers that enter and leave networks, share another's network, or have links: routes, ports, files and names follow.
"""

import contextlib
import subprocess
import threading

import needs
import pytest
import requests
from enginelib import IMAGE, SHOALD, kill, state
from waiting import let_pass, wait_for

pytestmark = needs.ENGINE

IFNAME = "com.docker.network.endpoint.ifname"
SYSCTLS = "com.docker.network.endpoint.sysctls"
LIMIT_CONTAINER_LINKS = 64
LIMIT_LINK_PORTS = 32
SERVE = ["sh", "-c", "mkdir -p /w; echo well >/w/index.html; exec httpd -f -p 80 -h /w"]


@pytest.fixture(scope="module", autouse=True)
def networks(daemon):
    daemon.docker("network", "create", "--subnet", "10.198.1.0/24", "one")
    daemon.docker("network", "create", "--subnet", "10.198.2.0/24", "--ipv6", "--subnet", "fd00:198::/64", "two")
    run(daemon, "peer", "--network", "one", "--ip", "10.198.1.200")


def run(daemon, name, *options):
    daemon.docker("run", "-d", "--name", name, "--dns", "127.0.0.1", *options, IMAGE, *SERVE)
    wait_for("it serves", lambda: reaches(daemon, name, "127.0.0.1"))


def shoal(daemon, *args):
    subprocess.run([SHOALD.parent / "shoal", "-H", f"unix://{daemon.sock}", *args], check=True, timeout=60)


def inside(daemon, name, script):
    return daemon.docker("exec", name, "sh", "-c", script)


def reaches(daemon, name, host):
    return daemon.run("exec", name, "wget", "-qO-", f"http://{host}/").stdout == "well\n"


def published(daemon, port):
    return daemon.run("run", "--rm", "--network", "host", IMAGE, "wget", "-qO-", f"http://127.0.0.1:{port}/").stdout


def joined(daemon, name):
    return daemon.client().api.inspect_container(name)["NetworkSettings"]["Networks"]


def interfaces(daemon, name):
    return set(inside(daemon, name, "cd /sys/class/net; grep -lx 1 */type; true").replace("/type", "").split())


def test_names_and_files_follow(daemon, name):
    run(daemon, name)
    inside(daemon, name, "echo '192.0.2.9 mine' >>/etc/hosts")
    events = daemon.client().events(decode=True, filters={"type": "network"})
    daemon.docker("network", "connect", "--ip", "10.198.1.77", "--alias", "nick", "--link", "peer:friend", "one", name)
    assert reaches(daemon, name, "peer") and reaches(daemon, name, "friend") and reaches(daemon, "peer", "nick")
    assert "10.198.1.77" in inside(daemon, name, "cat /etc/hosts")
    assert "dev eth0" in inside(daemon, name, "ip route | grep default")
    daemon.docker("network", "disconnect", "one", name)
    hosts = inside(daemon, name, "cat /etc/hosts")
    assert "mine" in hosts and "10.198.1.77" not in hosts
    assert interfaces(daemon, name) == {"eth0"} and list(joined(daemon, name)) == ["bridge"]
    assert [(e["Action"], e["Actor"]["Attributes"]["name"]) for e in (next(events), next(events))] == [
        ("connect", "one"), ("disconnect", "one")]
    events.close()

    daemon.docker("network", "connect", "one", name)
    kill(daemon)
    daemon.start()
    wait_for("the new daemon answers its questions", lambda: reaches(daemon, name, "peer"))


@pytest.mark.slow
def test_the_route_and_the_ports_move(daemon, name):
    run(daemon, name, "--network", "one", "-p", "7841:80")
    shoal(daemon, "network", "connect", "--gw-priority", "5", "--ip6", "fd00:198::77", "two", name)
    assert "default via 10.198.2.1" in inside(daemon, name, "ip route")
    assert "fd00:198::77" in inside(daemon, name, "ip address")
    assert published(daemon, 7841) == "well\n"
    shoal(daemon, "network", "disconnect", "--force", "two", name)
    assert "default via 10.198.1.1" in inside(daemon, name, "ip route")
    assert published(daemon, 7841) == "well\n"
    shoal(daemon, "network", "disconnect", "one", name)
    assert not interfaces(daemon, name)
    shoal(daemon, "network", "connect", "bridge", name)
    assert published(daemon, 7841) == "well\n"
    daemon.docker("restart", "-t", "0", name)
    assert list(joined(daemon, name)) == ["bridge"] and interfaces(daemon, name) == {"eth0"}


def test_a_stopped_container_leaves_a_network_that_is_gone(daemon, name):
    daemon.docker("network", "create", name)
    daemon.docker("create", "--name", name, "--network", name, IMAGE, *SERVE)
    daemon.docker("network", "rm", name)
    daemon.docker("network", "disconnect", name, name)
    daemon.docker("network", "connect", "one", name)
    daemon.docker("start", name)
    assert reaches(daemon, name, "peer")


def test_several_networks_with_options(daemon, name):
    shoal(daemon, "run", "-d", "--name", name,
          "--network", f"name=one,ip=10.198.1.78,driver-opt={SYSCTLS}=net.ipv4.conf.IFNAME.arp_ignore=2",
          "--network", f"name=two,gw-priority=1,driver-opt={IFNAME}=eth0", IMAGE, *SERVE)
    assert "default via 10.198.2.1 dev eth0" in inside(daemon, name, "ip route")
    assert "10.198.1.78" in inside(daemon, name, "ip address show eth1")
    assert inside(daemon, name, "cat /proc/sys/net/ipv4/conf/eth1/arp_ignore") == "2"


def test_what_is_refused_changes_nothing(daemon, name):
    run(daemon, name, "-p", "7842:80")
    api = daemon.client().api
    links = [f"peer:a{i}" for i in range(LIMIT_CONTAINER_LINKS + 1)]
    for network, endpoint, words in [
        ("nowhere", {}, "not found"),
        ("bridge", {}, "already exists in network bridge"),
        ("host", {}, "host network"),
        ("none", {}, "other networks"),
        ("one", {"IPAMConfig": {"IPv4Address": "10.198.1.200"}}, "already in use"),
        ("one", {"IPAMConfig": {"IPv4Address": "10.9.9.9"}}, "no configured subnet"),
        ("one", {"DriverOpts": {IFNAME: "eth0"}}, "already has an interface eth0"),
        ("one", {"DriverOpts": {IFNAME: "a/b"}}, "invalid interface name"),
        ("one", {"DriverOpts": {SYSCTLS: "net.ipv4.ip_forward=1"}}, "unrecognised"),
        ("one", {"DriverOpts": {SYSCTLS: "net.ipv4.conf.IFNAME.nothing=1"}, "GwPriority": 9}, "no sysctl"),
        ("one", {"Links": links}, "more than"),
    ]:
        said = api.post(f"{api.base_url}/networks/{network}/connect", json={"Container": name, "EndpointConfig": endpoint})
        assert not said.ok and words in said.text, (endpoint, said.text)
    assert "is not connected" in daemon.run("network", "disconnect", "one", name).stderr
    assert list(joined(daemon, name)) == ["bridge"] and interfaces(daemon, name) == {"eth0"}
    assert "default" in inside(daemon, name, "ip route") and published(daemon, 7842) == "well\n"
    shoal(daemon, "network", "connect", *(f"--link={link}" for link in links[1:]), "one", name)


@pytest.mark.slow
def test_the_daemon_dies_in_the_middle(daemon, name):
    def churn(api):
        with contextlib.suppress(requests.RequestException):
            while True:
                for deed in ("connect", "disconnect"):
                    api.post(f"{api.base_url}/networks/two/{deed}",
                             json={"Container": name, "EndpointConfig": {"GwPriority": 1}})

    def consistent():
        has = "two" in joined(daemon, name)
        seen = inside(daemon, name, "ip route; cat /etc/hosts")
        return ("10.198.2." in seen) == has and f"default via 10.198.{1 + has}.1" in seen

    run(daemon, name, "--network", "one", "-p", "7843:80")
    for moment in (0.01, 0.03, 0.07, 0.13):
        thread = threading.Thread(target=churn, args=[daemon.client().api])
        thread.start()
        let_pass(moment, "the moment of the kill")
        kill(daemon)
        thread.join()
        daemon.start()
        wait_for("it has what inspect says", consistent)
        wait_for("its port answers", lambda: published(daemon, 7843))


@pytest.mark.slow
def test_the_network_of_another_container(daemon, name):
    run(daemon, name, "--network", "one", "--hostname", "owner")
    guest = ["--network", f"container:{name}"]
    script = "hostname; wget -qO- http://127.0.0.1/ http://peer/"
    assert daemon.docker("run", "--name", "guest", *guest, IMAGE, "sh", "-c", script).split() == ["owner", "well", "well"]
    assert "conflicting options" in daemon.run("create", *guest, "-p", "80", IMAGE).stderr
    assert "sharing network namespace" in daemon.run("network", "connect", "two", "guest").stderr
    daemon.docker("stop", "-t", "0", name)
    assert "non running container" in daemon.run("start", "guest").stderr
    gone = daemon.docker("inspect", "-f", "{{.Id}}", name)
    daemon.docker("rm", name)
    daemon.docker("rename", "guest", gone)  # its mode leads to itself now
    assert "No such container" in daemon.run("run", "--network", f"container:{gone}", IMAGE).stderr


@pytest.mark.slow
def test_restart_policies_wait_for_the_containers_that_they_need(daemon, name):
    names = [name, f"{name}-guest", f"{name}-linked"]
    for one, option in zip(names, ["--network=bridge", f"--network=container:{name}", f"--link={name}"]):
        daemon.docker("run", "-d", "--name", one, "--restart", "always", option, IMAGE, "sleep", "1000")
    daemon.docker("stop", "-t", "0", *names)
    daemon.stop()
    daemon.start()
    wait_for("all run", lambda: all(state(daemon, one)["Status"] == "running" for one in names))
    daemon.docker("rm", "-f", *names)


@pytest.mark.slow
def test_links_in_the_default_network(daemon, name):
    run(daemon, "db", "--expose", f"100-{100 + LIMIT_LINK_PORTS}", "-e", "KIND=good")
    run(daemon, name, "--link", "db:my-db")
    address = joined(daemon, "db")["bridge"]["IPAddress"]
    for script in ("env", r"tr '\0' '\n' </proc/1/environ"):
        env = inside(daemon, name, script)
        assert f"MY_DB_PORT=tcp://{address}:100" in env and "MY_DB_ENV_KIND=good" in env
        assert env.count("_TCP_ADDR=") == LIMIT_LINK_PORTS
    assert reaches(daemon, name, "my-db")
    daemon.docker("stop", "-t", "0", "db")
    assert "non running container" in daemon.run("run", "--rm", "--link", "db", IMAGE, "true").stderr
    for deed in ("disconnect", "connect"):  # so that it forgets its address
        daemon.docker("network", deed, "bridge", "db")
    daemon.docker("start", "db")
    moved = joined(daemon, "db")["bridge"]["IPAddress"]
    assert moved != address
    wait_for("the link follows", lambda: inside(daemon, name, "grep my-db /etc/hosts | cut -f1") == moved)
    for deed in ("disconnect", "connect"):
        daemon.docker("network", deed, "bridge", "db")
    again = joined(daemon, "db")["bridge"]["IPAddress"]
    assert again != moved
    wait_for("the link follows a running container",
             lambda: inside(daemon, name, "grep my-db /etc/hosts | cut -f1") == again)
    assert "could not get container" in daemon.run("create", "--link", "nobody", IMAGE).stderr
