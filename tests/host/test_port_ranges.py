"""Large ranges of published ports, with fewer descriptors than ports."""

import os
import socket

import needs
import pytest
from bridgelib import HOST
from enginelib import IMAGE, kill
from netnslib import network_of
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow]

LIMIT_CONTAINER_PORTS = 32768
LIMIT_PORT_FILES_PERCENT = 50
FILES = 4096
RANGE = "10000-20000:10000-20000/udp"


@pytest.fixture(scope="module", autouse=True)
def few_files(daemon):
    daemon.stop()
    daemon.wrapper = ["prlimit", f"--nofile=1024:{FILES}"]
    daemon.start()


def assert_forwarded(site, box, port):
    with network_of(box.pid), socket.socket(type=socket.SOCK_DGRAM) as server:
        server.settimeout(30)
        server.bind(("", port))
        with network_of(site.far.pid), socket.socket(type=socket.SOCK_DGRAM) as client:
            client.sendto(b"rtp", (HOST[4], port))
        assert server.recv(9) == b"rtp"


def assert_published(site, box):
    for port in 10000, 20000:
        assert_forwarded(site, box, port)
        assert f"by container {box.name}" in site.refusal("run", "-p", f"127.0.0.1:{port}:1/udp", IMAGE, "true")
    assert len(os.listdir(f"/proc/{site.daemon.process.pid}/fd")) < FILES * LIMIT_PORT_FILES_PERCENT / 100 + 50


def test_a_range_is_forwarded_reserved_and_released(site):
    box = site.box("bridge", "-p", RANGE)
    assert len(box.ports) == 10001
    assert_published(site, box)
    assert "0.0.0.0:10000-20000->10000-20000/udp" in site.shoal("ps").stdout
    site.shoal("rm", "-f", box.name)
    assert_forwarded(site, site.box("bridge", "-p", "20000:20000/udp"), 20000)


def test_a_range_outlives_the_daemon_and_damage_to_its_rules(site):
    box = site.box(site.network("--ipv6"), "-p", RANGE)
    kill(site.daemon)
    assert_forwarded(site, box, 15000)
    site.host.sh("nft flush ruleset")
    site.daemon.start()
    site.shoal("exec", box.name, "true")
    assert_published(site, box)
    assert len(site.shoal("port", box.name).stdout.splitlines()) == 20002
    table = site.host.sh("nft list tables inet").split()[2]
    site.host.sh(f"nft 'delete element inet {table} ports {{ udp . 12000, udp . 13000 }};"
                 f"add element inet {table} ports {{ udp . 13000 : 192.0.2.9 . 1 }}'")
    site.shoal("rm", "-f", box.name)
    wait_for("the rules to go", lambda: "udp . 1" not in site.host.sh("nft list ruleset"), every=1)


def test_the_number_of_ports_is_limited(site):
    most = f"1-{LIMIT_CONTAINER_PORTS}:1-{LIMIT_CONTAINER_PORTS}/udp"
    assert_forwarded(site, site.box("bridge", "-p", most), LIMIT_CONTAINER_PORTS)
    assert "use --network host" in site.refusal("create", "-p", most, "-p", "80", IMAGE)


@pytest.mark.usefixtures("swarm")
def test_a_service_cannot_take_a_port_without_a_socket(site):
    box = site.box("bridge", "-p", RANGE)
    create = "service", "create", "-d", "--no-resolve-image", "--name=rtp", "--replicas=0", "-p"
    assert "in the network host" in site.refusal(*create, RANGE, IMAGE)
    site.shoal(*create, "20000:1/udp", IMAGE)
    wait_for("a warning", lambda: "port 20000/udp is unavailable" in site.daemon.docker("info", "-f", "{{.Warnings}}"))
    assert_forwarded(site, box, 20000)
    site.shoal("service", "rm", "rtp")
