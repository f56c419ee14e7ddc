"""The ports that serve the web UI: their guards, their limits, and clients that do not read."""

import http.client
import json
import os
import re
import select
import socket
import subprocess
import urllib.parse

import pytest
import sanitizers
from browserlib import ENTER, Browser, in_hub, own_socket, shoal_ui
from swarmlib import BIN, resident_mb
from tokenlib import LISTEN, PORT, Client, token
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.swarm(1, 0, LISTEN, "--tls-swarm", "--ui"), pytest.mark.slow]

CONNECTIONS = 64  # LIMIT_UI_CONNECTIONS
IDLE_S = 30  # LIMIT_UI_IDLE_MS
HEAD = 32 << 10  # LIMIT_UI_HEAD


def log_in(link, *prefix):
    """Redeems a login link with curl, and returns the response."""
    url = urllib.parse.urlsplit(link.strip())
    return json.loads(subprocess.check_output([*prefix, "curl", "-s", "--noproxy", "*", "-XPOST", "--oauth2-bearer",
                                               url.fragment.removeprefix("login="), f"http://{url.netloc}/ui/login"]))


def script(path, text):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def test_a_link_on_the_browsers_command_line_is_useless_to_other_users(swarm, tmp_path):
    script(tmp_path / "xdg-open", f'echo "$1" >{tmp_path}/link')
    with in_hub(swarm), shoal_ui(*own_socket(swarm), env={"DISPLAY": ":0", "PATH": str(tmp_path)}, opens=True):
        link = wait_for("the browser starts", (tmp_path / "link").read_text)
        assert "only for the user" in log_in(link, "setpriv", "--reuid=65534")["message"]
        assert log_in(link)["Key"]


def test_the_loopback_port_relays_through_ssh(swarm, tmp_path):
    script(tmp_path / "ssh", f"exec {BIN}/shoal -H unix://{swarm.socket('m1')} system dial-stdio")
    with in_hub(swarm), shoal_ui("-H", "ssh://m1", env={"PATH": str(tmp_path)}) as ui:
        link = ui.stdout.readline()
        url = urllib.parse.urljoin(link, "/nodes")
        command = ["curl", "-s", "--noproxy", "*", "--oauth2-bearer", log_in(link)["Key"], url]
        assert json.loads(subprocess.check_output(command))[0]["Description"]["Hostname"] == "m1"
        script(tmp_path / "ssh", "exit 255")
        assert "ssh has exited" in json.loads(subprocess.check_output(command))["message"]


@pytest.mark.skipif(not os.path.exists("/usr/sbin/sshd"), reason="needs openssh-server")
def test_a_browser_uses_the_ui_through_openssh(swarm, mended, tmp_path):
    for key in "host", "user":
        subprocess.check_call(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / key])
    (tmp_path / "config").write_text(
        f"ListenAddress 127.0.0.1:2222\nHostKey {tmp_path}/host\nAuthorizedKeysFile {tmp_path}/user.pub\n"
        f"StrictModes no\nPidFile none\nUsePAM yes\nLogLevel ERROR\n"
        f"ForceCommand {BIN}/shoal -H unix://{swarm.socket('m1')} system dial-stdio\n")
    script(tmp_path / "ssh", f'exec /usr/bin/ssh -F none -i {tmp_path}/user -o StrictHostKeyChecking=accept-new '
                             f'-o UserKnownHostsFile={tmp_path}/known "$@"')
    server = ["unshare", "--mount", "sh", "-c",
              f"mount -t tmpfs none /run && mkdir /run/sshd && exec /usr/sbin/sshd -D -e -f {tmp_path}/config"]
    swarm.service("m1", "web", 1)
    with in_hub(swarm), subprocess.Popen(server) as sshd:
        try:
            wait_for("sshd listens", lambda: subprocess.check_output(["ss", "-Hltn", "sport = 2222"]))
            with (shoal_ui("-H", "ssh://root@127.0.0.1:2222", env={"PATH": str(tmp_path)}) as ui,
                  Browser(tmp_path) as page):
                page.driver.get(ui.stdout.readline())
                page.click("Services")
                page.click("web")
                page.sees("1/1 running")
                page.click("web.1")
                page.terminal().send_keys("exit 7" + ENTER)
                page.sees("The command exited with status 7")
        finally:
            sshd.kill()


def test_a_terminal_that_is_closed_while_it_starts_leaves_no_process(swarm, mended):
    """The delays cover the moments before, during and after the start of the process."""
    def ps():
        return swarm.exec_in(task, "ps", "-o", "stat,args").stdout

    swarm.service("m1", "web", 1)
    task, = swarm.wait_running("m1", "web", 1)
    body = {"Cmd": ["sleep", "777"], "Tty": True, "AttachStdin": True, "AttachStdout": True}
    for step in range(100):
        exec_id = swarm.ask("m1", "POST", f"/tasks/{task['ID']}/exec", body)["Id"]
        with socket.socket(socket.AF_UNIX) as s:
            s.connect(str(swarm.socket("m1")))
            s.sendall(f"GET /exec/{exec_id}/ws HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                      f"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {'A' * 22}==\r\n\r\n".encode())
            if select.select([s], [], [], step / 2000 if step < 99 else 30)[0]:
                assert s.recv(12) == b"HTTP/1.1 101"
    wait_for("all have ended", lambda: not re.search(r"(?m)^[^Z].* sleep 777$", ps()), show=ps)


def test_a_browser_that_stops_reading_a_flood_costs_little_memory(swarm, mended):
    swarm.service("m1", "flood", 1, ["sh", "-c", "yes $(printf %01000d 0) & trap exit TERM; wait"],
                  LogDriver={"Name": "json-file", "Options": {"max-size": "20m"}})
    swarm.wait_running("m1", "flood", 1)
    with in_hub(swarm), shoal_ui(*own_socket(swarm)) as ui:
        link = ui.stdout.readline()
        key, url = log_in(link)["Key"], urllib.parse.urlsplit(link)
        before = {pid: resident_mb(pid) for pid in (ui.pid, swarm.daemon("m1"))}
        with socket.create_connection((url.hostname, url.port), 30) as browser:
            browser.sendall(f"GET /services/flood/logs?follow=1&stdout=1 HTTP/1.1\r\nHost: {url.netloc}\r\n"
                            f"Authorization: Bearer {key}\r\n\r\n".encode())
            assert b"0" * 1000 in browser.makefile("rb").read(10000)
            assert_stays("the memory stays", lambda: sanitizers.skips(sanitizers.MEMORY)
                         or all(resident_mb(pid) < mb + 16 for pid, mb in before.items()), 10)


def test_the_loopback_port_admits_only_the_holder_of_the_link(swarm):
    with in_hub(swarm), shoal_ui(*own_socket(swarm)) as ui:
        link = urllib.parse.urlsplit(ui.stdout.readline().strip())

        def ask(method, path, **headers):
            connection = http.client.HTTPConnection(link.netloc, timeout=30)
            connection.request(method, path, headers=headers)
            with connection.getresponse() as response:
                return response.status, response.read(), response.headers

        def raw(data):
            with socket.create_connection((link.hostname, link.port), 30) as s:
                s.sendall(data)
                return s.makefile("rb").read()

        code = {"Authorization": "Bearer " + link.fragment.removeprefix("login=")}
        assert ask("POST", "/ui/login", Origin="http://example.test", **code)[0] == 403
        assert ask("GET", "/info", **code)[0] == 401
        key = {"Authorization": "Bearer " + json.loads(ask("POST", "/ui/login", **code)[1])["Key"]}
        assert ask("POST", "/ui/login", **code)[0] == ask("POST", "/ui/login")[0] == 401

        assert ask("GET", "/info", **key)[0] == 200
        assert ask("GET", "/info", Host=f"example.test:{link.port}", **key)[0] == 403
        assert ask("GET", "/info", Origin="http://127.0.0.1:1", **key)[0] == 403
        for path in "/info", "/ui/../info", "/ui/%2e%2e/info":
            assert ask("GET", path)[0] == 401
        status, body, headers = ask("GET", "/ui/")
        assert status == 200 and b"<title>" in body and "default-src 'none'" in headers["Content-Security-Policy"]

        # Neither a body nor a later request on a connection for a file reaches the API unchecked.
        hidden = f"GET /version HTTP/1.1\r\nHost: {link.netloc}\r\n\r\n".encode()
        for header in ("", f"Content-Length: {len(hidden)}\r\n", "Transfer-Encoding: chunked\r\n",
                       "Upgrade: websocket\r\n"):
            answer = raw(f"GET /ui/ HTTP/1.1\r\nHost: {link.netloc}\r\n{header}\r\n".encode() + hidden)
            assert re.search(rb"HTTP/1.1 40[01]", answer) and b"ApiVersion" not in answer
        assert raw(b"GET /" + b"a" * (HEAD - 5)) == b""

        ui.stdin.write("\n")
        ui.stdin.flush()
        assert ask("POST", "/ui/login", Authorization="Bearer " + ui.stdout.readline().strip().split("=")[1])[0] == 200

        idle = [socket.create_connection((link.hostname, link.port), 30) for _ in range(CONNECTIONS + 1)]
        assert idle[-1].recv(1) == b""
        for s in idle:
            s.close()


def test_the_loopback_port_closes_a_silent_connection(swarm):
    with in_hub(swarm), shoal_ui(*own_socket(swarm)) as ui:
        link = urllib.parse.urlsplit(ui.stdout.readline())
        with socket.create_connection((link.hostname, link.port), IDLE_S + 30) as silent:
            assert silent.recv(1) == b""


def test_the_tls_port_serves_only_files_without_a_token(swarm):
    def status(client, path, **headers):
        with client.connect("m1") as s:
            lines = "".join(f"{name}: {value}\r\n" for name, value in {**client.headers, **headers}.items())
            s.sendall(f"GET {path} HTTP/1.1\r\nHost: m1:{PORT}\r\n{lines}\r\n".encode())
            return int(s.recv(4096).split()[1])

    nobody, reader = Client(swarm), Client(swarm, token(swarm, "guards", "read"))
    assert [status(nobody, path) for path in ("/ui/", "/ui/nothing", "/access/self")] == [200, 401, 401]
    browser = {"User-Agent": "Mozilla/5.0"}
    assert status(reader, "/access/self", Origin=f"https://m1:{PORT}", **browser) == 200
    assert status(reader, "/access/self", Origin="https://example.test", **browser) == 403
    assert status(reader, "/access/self", Origin="http://localhost") == 200  # as WebSocket libraries send it
    assert status(reader, "/access/self", **{"Sec-Fetch-Site": "cross-site"}) == 403


def test_a_stack_token_sees_only_the_usage_of_its_stack(swarm, mended):
    hidden = swarm.service("m1", "bank_db", 1)
    swarm.service("m1", "shop_web", 0)
    swarm.update("m1", "/services/shop_web", {"Labels": {"com.docker.stack.namespace": "shop"}})
    task, = swarm.wait_running("m1", "bank_db", 1)
    shop = Client(swarm, token(swarm, "usage", "read", Stacks=["shop"]))
    assert [service["Name"] for service in json.loads(shop.ask("m1", "GET", "/usage/services")[2])] == ["shop_web"]
    for query in "", "?filters=" + urllib.parse.quote(json.dumps({"service": [hidden]})):
        assert json.loads(shop.ask("m1", "GET", f"/usage/tasks{query}")[2]) == []
    for path in f"services/{hidden}", f"tasks/{task['ID']}":
        assert shop.ask("m1", "GET", f"/usage/{path}")[0] == 404
