"""Name resolution on a host with systemd-resolved. The test itself is the stub at 127.0.0.53."""

import socket

import enginelib
import needs
import pytest
from dnslib import QUERY, Box, answer_to, serve_one
from enginelib import IMAGE
from netnslib import network_of

pytestmark = [*needs.ENGINE, pytest.mark.slow]

STUB = "nameserver 127.0.0.53\nsearch corp.test\noptions edns0 trust-ad\n"
BEHIND = "nameserver 192.0.2.53\nsearch corp.test\n"
WRAPPER = """#!/bin/sh -e
[ -n "$INSIDE" ] || INSIDE=1 exec unshare --mount "$0" "$@"
mount -t tmpfs run /run
mkdir -p /run/systemd/resolve "$(dirname "$(realpath -m /etc/resolv.conf)")"
cp {root}/behind.conf /run/systemd/resolve/resolv.conf
[ -e /etc/resolv.conf ] || touch /etc/resolv.conf
mount --bind {root}/stub.conf /etc/resolv.conf
exec {shoald} "$@"
"""


@pytest.fixture(scope="module", autouse=True)
def with_resolved(tmp_path_factory):
    root = tmp_path_factory.mktemp("resolved")
    (root / "stub.conf").write_text(STUB)
    (root / "behind.conf").write_text(BEHIND)
    wrapper = root / "shoald"
    wrapper.write_text(WRAPPER.format(root=root, shoald=enginelib.SHOALD))
    wrapper.chmod(0o755)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(enginelib, "SHOALD", wrapper)
        yield


def test_the_embedded_server_asks_the_stub(daemon, name):
    daemon.docker("network", "create", name)
    client = Box(daemon, name)
    with network_of(daemon.host.pid):
        stub = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    with stub, client.socket() as asker:
        stub.settimeout(30)
        stub.bind(("127.0.0.53", 53))
        asker.sendto(QUERY, ("127.0.0.11", 53))
        serve_one(stub)
        assert asker.recv(512) == answer_to(QUERY)


@pytest.mark.parametrize("flags, server", [
    ([], "192.0.2.53"),
    (["--network", "host"], "127.0.0.53"),
    (["--network", "host", "--dns-search", "own.test"], "127.0.0.53"),
])
def test_other_containers_get_a_server_that_they_can_reach(daemon, flags, server):
    lines = daemon.docker("run", "--rm", *flags, IMAGE, "cat", "/etc/resolv.conf").splitlines()
    assert [line for line in lines if line.startswith("nameserver")] == [f"nameserver {server}"]
