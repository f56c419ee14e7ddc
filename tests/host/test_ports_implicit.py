"""A port without a host address answers over IPv6 too, although its container has only IPv4."""

import contextlib
import json
import socket

import needs
import pytest
from bridgelib import FAR, HOST
from enginelib import IMAGE, kill
from netnslib import network_of
from waiting import wait_for

pytestmark = needs.ENGINE
slow = pytest.mark.slow

LIMIT_IMPLICIT_RELAYS = 1024
BOTH = [("0.0.0.0", "8080"), ("::", "8080")]


def socket_at(place, family, kind):
    with network_of(place.pid):
        made = socket.socket(family, kind)
    made.settimeout(30)
    return made


def is_refused(place, address, port):
    """Only a refusal makes a client try IPv4 next. A reset after the handshake does not."""
    with socket_at(place, socket.AF_INET6, socket.SOCK_STREAM) as client, contextlib.suppress(ConnectionResetError):
        try:
            client.connect((address, port))
        except ConnectionRefusedError:
            return True
    return False


def test_tcp_and_udp_answer_over_ipv6(site):
    box = site.box("bridge", "-p", "8080:80", "-p", "8080:90/udp", "-p", "0.0.0.0:8081:81", "-p", "127.0.0.1:8082:81")
    assert box.ports == {"80/tcp": BOTH, "90/udp": BOTH, "81/tcp": [("0.0.0.0", "8081"), ("127.0.0.1", "8082")]}
    assert site.host.seen_as("::1", 8080) == site.far.seen_as(HOST[6], 8080) == box.endpoint["Gateway"]
    assert site.far.seen_as(HOST[4], 8080) == FAR[4]
    assert is_refused(site.host, "::1", 8081) and is_refused(site.host, "::1", 8082)
    with socket_at(box, socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind(("", 90))
        for place, address in (site.host, "::1"), (site.far, HOST[6]):
            with socket_at(place, socket.AF_INET6, socket.SOCK_DGRAM) as client:
                client.connect((address, 8080))
                client.send(b"ping")
                server.sendto(b"pong", server.recvfrom(9)[1])
                assert client.recv(9) == b"pong"
    assert "is relayed over IPv4 to port 80" in site.shoal("network", "trace", "[::1]:8080/tcp").stdout
    site.daemon.docker("kill", box.name)
    assert is_refused(site.host, "::1", 8080)


@slow
@pytest.mark.peers
def test_the_ports_are_shown_as_by_dockerd(daemon, dockerd, name):
    def shown(engine):
        engine.docker("run", "-d", "--name", name, "-p", "8080:80", "-p", "8081-8082:81-82/udp",
                      "-p", "0.0.0.0:8084:84", "-p", "127.0.0.1:8085:85", IMAGE, "sleep", "600")
        ports = json.loads(engine.docker("inspect", "-f", "{{json .NetworkSettings.Ports}}", name))
        return ports, engine.docker("port", name), engine.docker("ps", "-f", f"name={name}", "--format", "{{.Ports}}")

    assert shown(daemon) == shown(dockerd)


@slow
def test_a_chosen_port_keeps_its_number_and_returns_with_the_daemon(site):
    box = site.box("bridge", "-p", "80", "-p", "[::1]:8081:80")
    (_, port), implicit, _ = box.ports["80/tcp"]
    assert implicit == ("::", port)
    assert site.host.seen_as("::1", port)
    kill(site.daemon)
    assert site.host.seen_as("127.0.0.1", port) and is_refused(site.host, "::1", int(port))
    site.daemon.start()
    assert site.host.seen_as("::1", port) and site.host.seen_as("::1", 8081)
    assert site.found(box.name).ports == box.ports


@slow
def test_another_program_keeps_its_ipv6_port(site, tmp_path):
    with site.host.serving(tmp_path, "[::1]:8080"):
        box = site.box("bridge", "-p", "8080:80", "-p", "8081:81")
        assert box.ports == {"80/tcp": BOTH[:1], "81/tcp": [("0.0.0.0", "8081"), ("::", "8081")]}
        assert site.host.seen_as("::1", 8080) == "::1" and site.far.seen_as(HOST[4], 8080) == FAR[4]
    assert "not relayed from IPv6: Bind for [::]:8080" in site.daemon.log.read_text()
    site.daemon.docker("restart", "-t0", box.name)
    site.daemon.stop()
    with site.host.serving(tmp_path, "[::1]:8080"):
        site.daemon.start()
        assert site.far.seen_as(HOST[4], 8080) == FAR[4] and site.far.seen_as(HOST[6], 8081)
        wait_for("the port to be unlisted", lambda: site.found(box.name).ports["80/tcp"] == BOTH[:1])


@slow
def test_a_container_that_names_the_ipv6_port_gets_it(site):
    first = site.box("bridge", "-p", "8080:80")
    second = site.box(site.network("--ipv6"), "-p", "[::]:8080:80")
    for _ in "before a restart", "after it":
        wait_for("the port to be unlisted", lambda: site.found(first.name).ports == {"80/tcp": BOTH[:1]})
        assert site.found(second.name).ports == {"80/tcp": BOTH[1:]}
        assert [site.far.seen_as(HOST[v], 8080) for v in (4, 6)] == [FAR[4], FAR[6]]
        kill(site.daemon)
        site.daemon.start()


@slow
def test_an_internal_network_reaches_no_relay(site):
    site.box("bridge", "-p", "8080:80", "-p", "[::]:8081:80")
    for flags, reaches in (("--ipv6", "--internal"), False), (("--ipv6",), True):
        network = site.network(*flags)
        gateway = site.inspect(network)["IPAM"]["Config"][1]["Gateway"].split("/")[0]
        client = site.box(network)
        for port in 8080, 8081:
            assert not is_refused(client, gateway, port)  # it does reach the host
            assert bool(client.seen_as(gateway, port)) == reaches


@slow
def test_only_the_first_ports_of_a_large_range_are_relayed(site):
    last = 10000 + LIMIT_IMPLICIT_RELAYS
    box = site.box("bridge", "-p", f"10000-{last}:10000-{last}")
    assert [len(box.ports[f"{port}/tcp"]) for port in (10000, last - 1, last)] == [2, 2, 1]
    assert not is_refused(site.host, "::1", last - 1) and is_refused(site.host, "::1", last)


@contextlib.contextmanager
def ipv6_disabled(site):
    site.host.sh("echo 1 >/proc/sys/net/ipv6/conf/lo/disable_ipv6")
    yield
    site.host.sh("echo 0 >/proc/sys/net/ipv6/conf/lo/disable_ipv6")


@contextlib.contextmanager
def relays_disabled(site):
    for settings in {"userland-proxy": False}, {}:
        site.daemon.stop()
        (site.daemon.root / "daemon.json").write_text(json.dumps(settings))
        site.daemon.start()
        if settings:
            yield


@slow
@pytest.mark.parametrize("disabled", [ipv6_disabled, relays_disabled])
def test_the_port_has_only_ipv4_where_ipv6_is_off(site, disabled):
    with disabled(site):
        assert site.box("bridge", "-p", "8080:80").ports == {"80/tcp": BOTH[:1]}
        assert site.far.seen_as(HOST[4], 8080) == FAR[4] and is_refused(site.far, HOST[6], 8080)
