"""Changes to one route close no connection of another, although many of them reload HAProxy."""

import base64
import contextlib
import functools
import re
import subprocess
import time
from pathlib import Path

import pytest
from proxylib import connect, enable, fetch, haproxy_pids, request, wait_served, web_service
from trafficlib import dial, host, node_address
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.timers("proxy-check=1s")]
LIMIT_PROXY_OLD = 128
GAP_S = 0.5  # between reloads while two replaced processes run: half of that timer
DOWNLOAD = 50_000_000
PLAIN = {"shoal.http.https": "optional"}
CHAT = rf"""
read method path version || exit; while read line && [ ${{#line}} -gt 1 ]; do :; done
case $path in
/socket) printf 'HTTP/1.1 101 X\r\nConnection: upgrade\r\nUpgrade: websocket\r\n'
    printf 'Sec-WebSocket-Accept: ICX+Yqv66kxgM0FcWaLWlFLwTAI=\r\n\r\n'; exec cat;;
/download) printf 'HTTP/1.1 200 OK\r\nContent-Length: {DOWNLOAD}\r\n\r\n'; exec head -c {DOWNLOAD} /dev/zero;;
*) printf 'HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n';;
esac
"""


def listens(pid):
    """Returns whether the process has its listener. A replaced one may reuse the descriptor for a connection."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        inode = Path(f"/proc/{pid}/fd/3").stat().st_ino
        tables = "".join(Path(f"/proc/{pid}/net/{name}").read_text() for name in ("tcp", "tcp6"))
        return any(row[3] == "0A" and row[9] == str(inode) for row in map(str.split, tables.splitlines()))
    return False


class Site:
    """A node with the route chat.test, whose connections must stay open, and tool.test, which changes."""

    def __init__(self, swarm, stack):
        self.swarm, self.stack, self.user = swarm, stack, 0
        self.digest = subprocess.check_output(["openssl", "passwd", "-5", "word"], text=True)
        enable(swarm)
        swarm.ask("m1", "POST", "/secrets/create",
                  {"Name": "users", "Labels": {"shoal.rotate": "true"}, **self.users()})
        web_service(swarm, "chat", "chat.test", labels=PLAIN, command=["nc", "-ll", "-p", "80", "-e", "sh", "-c", CHAT])
        web_service(swarm, "tool", "tool.test", labels={**PLAIN, "shoal.http.auth": "users"})
        wait_served(swarm, "m1", "chat.test", tls=False)
        wait_served(swarm, "m1", "tool.test", headers=self.login(), tls=False)

    def users(self):
        return {"Data": base64.b64encode(f"u{self.user}:{self.digest}".encode()).decode()}

    def login(self):
        return {"Authorization": "Basic " + base64.b64encode(f"u{self.user}:word".encode()).decode()}

    def change_password(self, times=1):
        revoked, replaced = self.login(), haproxy_pids(self.swarm, "m1")[-1]
        for _ in range(times):
            self.user += 1
            self.swarm.update("m1", "/secrets/users", self.users())
        wait_served(self.swarm, "m1", "tool.test", headers=self.login(), tls=False)
        wait_for("the previous process to stop accepting", lambda: not listens(replaced))
        wait_served(self.swarm, "m1", "tool.test", headers=revoked, status=401, tls=False)

    def change_label(self, name, value):
        """Also changes the header X-Change, which shows when the node has the change."""
        labels = self.swarm.get("m1", "/services/tool")["Spec"]["Labels"]
        self.swarm.update("m1", "/services/tool", {"Labels": {
            **labels, f"shoal.http.{name}": value, "shoal.http.header.X-Change": name}})
        wait_for(f"the label {name}", lambda: name == wait_served(
            self.swarm, "m1", "tool.test", "/a", status=401, tls=False).headers["X-Change"])

    def websocket(self):
        connection = self.stack.enter_context(dial(host(self.swarm, "hub"), node_address("m1"), 80))
        connection.sendall(b"GET /socket HTTP/1.1\r\nHost: chat.test\r\nConnection: upgrade\r\nUpgrade: websocket\r\n"
                           b"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n\r\n")
        with connection.makefile("rb") as head:
            assert b" 101 " in head.readline() and b"\r\n" in head
        return connection

    def visitor(self):
        """Returns an idle connection that has had a response."""
        connection = self.stack.enter_context(contextlib.closing(connect(self.swarm, "m1", "chat.test", tls=False)))
        assert request(connection).status == 200
        return connection


@pytest.fixture(name="site")
def fixture_site(make_cluster):
    with contextlib.ExitStack() as stack:
        yield Site(make_cluster(1, 0, "--metrics-addr=:9323"), stack)


def is_open(websocket):
    with contextlib.suppress(ConnectionError):
        websocket.sendall(b"x")
        return websocket.recv(1) == b"x"
    return False


def test_no_label_or_password_of_one_route_closes_a_connection_of_another(site):
    labels = {"header.X-Frame-Options": "DENY", "header.Strict-Transport-Security": "max-age=1", "compress": "true",
              "rate": "9999/s", "host": "tool.test,more.test", "redirect-from": "old.test", "path": "/a",
              "strip-path": "true", "sticky": "true", "allow": "0.0.0.0/0", "timeout": "5m", "idle-timeout": "5m",
              "https": "off", "protocol": "h2c", "port": "81"}
    download = site.visitor()
    download.request("GET", "/download")
    body, websockets = download.getresponse(), []
    label_changes = [functools.partial(site.change_label, *item) for item in labels.items()]
    for change in [site.change_password] * 36 + label_changes:
        websockets.append(site.websocket())
        visitor = site.visitor()
        change()
        assert request(visitor).status == 200
        assert len(body.read(100_000)) == 100_000
    assert all(map(is_open, websockets))
    assert len(body.read()) == DOWNLOAD - 100_000 * len(websockets)
    site.stack.close()
    wait_for("the replaced processes to exit", lambda: len(haproxy_pids(site.swarm, "m1")) == 1)


def test_a_burst_of_changes_shares_its_reloads(site):
    def reloads():
        text = fetch(site.swarm, "m1", "m1", "/metrics", tls=False, port=9323).text
        return int(re.search(r"^shoal_proxy_reloads_total (\d+)", text, re.M)[1])

    for _ in range(2):
        site.websocket()
        site.change_password()
    start, before = time.monotonic(), reloads()
    site.change_password(times=100)
    assert reloads() - before <= (time.monotonic() - start) / GAP_S + 1


def test_the_limit_ends_idle_processes_first_and_then_the_one_with_the_fewest_streams(site):
    """Half of the processes are adopted. The host needs 6 GB, or else the limit on their memory applies first."""
    swarm, websockets, idle = site.swarm, [], None
    for number in range(LIMIT_PROXY_OLD + 2):
        if number == LIMIT_PROXY_OLD - 1:
            idle = site.visitor(), site.visitor(), site.visitor()
        else:
            websockets += [(number, site.websocket()) for _ in range(1 if number == 5 else 2)]
        if number == LIMIT_PROXY_OLD // 2:
            current = haproxy_pids(swarm, "m1")[-1]
            swarm.tool("stop", "m1")
            swarm.tool("start", "m1")
            swarm.leader()
            wait_for("a reload", lambda: not listens(current))
        site.change_password()
        wait_for("the limit", lambda: len(haproxy_pids(swarm, "m1")) <= LIMIT_PROXY_OLD + 1)
        if number == LIMIT_PROXY_OLD:
            assert [visitor.sock.recv(1) for visitor in idle] == [b""] * 3
            assert all(is_open(websocket) for _, websocket in websockets)
            assert "the fewest streams" not in swarm.log("m1")
    assert [number for number, websocket in websockets if not is_open(websocket)] == [5]
    assert "which has the fewest streams (1)" in swarm.log("m1")
