"""
Names that are not Shoal's own: from where `--dns` servers are asked, search domains and options, and the daemon's
defaults for them. The test itself is the server, inside a container's network.
"""

import json
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import needs
import pytest
from dnslib import QUERY, Box, answer_to, serve_one
from enginelib import IMAGE, SHOALD, kill

pytestmark = needs.ENGINE


def asked_by_udp(client, upstream, address):
    with upstream.socket() as server, client.socket() as asker:
        server.bind((address, 53))
        asker.sendto(QUERY, ("127.0.0.11", 53))
        peer = serve_one(server)
        assert asker.recv(512) == answer_to(QUERY)
        return peer


def asked_by_tcp(client, upstream):
    with upstream.socket(socket.SOCK_STREAM) as server, client.socket(socket.SOCK_STREAM) as asker:
        server.bind((upstream.ip, 53))
        server.listen()
        asker.connect(("127.0.0.11", 53))
        asker.sendall(bytes([0, len(QUERY)]) + QUERY)
        taken, peer = server.accept()
        with taken:
            answer = answer_to(taken.recv(512)[2:])
            taken.sendall(bytes([0, len(answer)]) + answer)
        assert asker.recv(512)[2:] == answer_to(QUERY)
        return peer[0]


@pytest.mark.parametrize("internal", ["false", "true"])
def test_a_server_is_asked_from_the_container(daemon, name, internal):
    daemon.docker("network", "create", f"--internal={internal}", name)
    upstream = Box(daemon, name)
    client = Box(daemon, name, "--dns", upstream.ip)
    assert asked_by_udp(client, upstream, upstream.ip) == client.ip
    assert asked_by_tcp(client, upstream) == client.ip
    kill(daemon)
    daemon.start()
    daemon.docker("exec", client.id, "true")
    assert asked_by_udp(client, upstream, upstream.ip) == client.ip


def test_loopback_is_the_containers_own_and_the_server_does_not_ask_itself(daemon, name):
    daemon.docker("network", "create", name)
    client = Box(daemon, name, "--dns", "127.0.0.11", "--dns", "127.0.0.1")
    with client.socket() as server, client.socket() as asker:
        server.bind(("127.0.0.1", 53))
        asker.sendto(QUERY, ("127.0.0.11", 53))
        query, peer = server.recvfrom(512)
        sockets = daemon.docker("exec", client.id, "cat", "/proc/net/udp")
        assert len(sockets.splitlines()) <= 5, "a heading, the two servers and their two clients"
        assert query[2:] == QUERY[2:] and peer[0] == "127.0.0.1"


@pytest.mark.slow
def test_the_daemon_has_defaults(daemon, name):
    daemon.docker("network", "create", name)
    upstream = Box(daemon, name)
    daemon.stop()
    (daemon.root / "daemon.json").write_text(
        json.dumps({"dns": [upstream.ip], "dns-search": ["corp.test"], "dns-opts": ["ndots:2"]}))
    daemon.start()
    client = Box(daemon, name)
    with upstream.socket() as server, ThreadPoolExecutor() as pool:
        server.bind((upstream.ip, 53))
        asker = pool.submit(serve_one, server)
        assert "127.0.0.77" in daemon.docker("exec", client.id, "ping", "-4", "-c1", "db")
        assert asker.result() == client.ip
    text = daemon.docker("run", "--rm", "--dns-search", "own.test", IMAGE, "cat", "/etc/resolv.conf")
    assert text.splitlines() == [f"nameserver {upstream.ip}", "search own.test", "options ndots:2"]


@pytest.mark.parametrize("flag, value", [("--dns", "name.test"), ("--dns-search", ""), ("--dns-opt", "a\nb")])
def test_bad_defaults_are_refused(tmp_path, flag, value):
    (tmp_path / "daemon.json").write_text("{}")
    done = subprocess.run([SHOALD, "--validate", "--config-file", tmp_path / "daemon.json", flag, value],
                          capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1 and flag in done.stderr
