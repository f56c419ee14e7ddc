"""The proxy speaks each task's own protocol, with or without TLS."""

import json
import select
import subprocess

import outside
import pytest
from haproxylib import NEEDS, certificate, connect, get, outcome, running_proxy, send
from waiting import wait_for

pytestmark = [*NEEDS, pytest.mark.slow]
HTTP1, H2C, HTTPS, H2 = range(4)  # enum route_protocol
PORT = 8443
# If `strict`, it refuses a handshake without a name, as many servers do. Node.js then ignores ALPN.
SERVER = """
const [key, cert, port, strict] = process.argv.slice(1);
const SNICallback = (name, done) => done(null, require("tls").createSecureContext({key, cert}));
const options = {allowHTTP1: true, ...strict ? {SNICallback} : {key, cert}};
const server = require("http2").createSecureServer(options, (q, r) =>
  r.end(JSON.stringify([q.httpVersion, q.socket.servername, q.socket.remotePort])));
server.on("upgrade", (q, s) => s.end("HTTP/1.1 101 OK\\r\\nConnection: upgrade\\r\\nUpgrade: websocket\\r\\n" +
  "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\\r\\n\\r\\n"));
server.listen(+port, "127.0.0.1", () => console.log("listening"));
"""
H2C_SERVER = """
require("http2").createServer((q, r) => r.end(JSON.stringify(q.socket.remotePort)))
  .listen(+process.argv[3], "127.0.0.1", () => console.log("listening"));
"""


@pytest.fixture(scope="module", name="node")
def fixture_node():
    return outside.conda_program("nodejs", "bin/node")


@pytest.fixture(params=outside.HAPROXIES, name="proxy")
def fixture_proxy(request, tmp_path):
    with running_proxy(tmp_path, request.param) as proxy:
        yield proxy


def server_start(proxy, node, strict="", script=SERVER):
    pem = certificate("unrelated.test")
    server = proxy.stack.enter_context(subprocess.Popen(
        [node, "-e", script, "--", pem["key"], pem["chain"], str(PORT), strict], stdout=subprocess.PIPE))
    proxy.stack.callback(server.kill)
    assert select.select([server.stdout], [], [], 60)[0] and server.stdout.readline()


def seen(connection, host):
    with send(connection, host) as response:
        assert response.status == 200
        return json.loads(response.read())


@pytest.mark.parametrize("protocol, version", [("https", "1.1"), ("h2", "2.0")])
def test_a_task_gets_tls_with_the_host_as_its_name(node, proxy, protocol, version):
    server_start(proxy, node)
    assert "reload" not in proxy.serve("web", "a.test,b.test", [{"port": PORT, "weight": 1}], protocol=protocol)
    is_old = "Version: 2." in proxy.command("show info\n")
    for server in ("added at run time", "loaded"):
        with connect() as connection:
            requests = [seen(connection, host) for host in ["a.test:80", "b.test"] * 10]
        assert [r[:2] for r in requests] == [[version, "a.test"], [version, "b.test"]] * 10
        if not (is_old and protocol == "h2" and server == "added at run time"):  # see docs/limitations.md
            assert len({r[2] for r in requests}) <= 6, "connections are not reused"
        assert get("a.test", headers=["Connection: upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13",
                                      "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=="]).status == 101
        proxy.reload()


def test_h2c_connections_are_reused(node, proxy):
    server_start(proxy, node, script=H2C_SERVER)
    assert "reload" not in proxy.serve("web", "a.test", [{"port": PORT, "weight": 1}], protocol="h2c")
    if "Version: 2." in proxy.command("show info\n"):  # see docs/limitations.md
        proxy.reload()
    with connect() as connection:
        assert len({seen(connection, "a.test") for _ in range(20)}) <= 3


def test_a_task_with_tls_is_used_again_after_it_refused_connections(node, proxy):
    proxy.serve("web", "a.test", [{"port": PORT, "weight": 1}], protocol="https")
    assert outcome("a.test") == 503
    wait_for("the task's exclusion", lambda: ",DOWN" in proxy.command("show stat -1 4 -1\n"))
    server_start(proxy, node, "strict")
    wait_for("the task's return", lambda: outcome("a.test") == 200)


def test_each_task_keeps_its_protocol(node, proxy):
    server_start(proxy, node)
    tasks = [{**proxy.app("old").task, "protocol": HTTP1}, {"port": PORT, "weight": 1, "protocol": H2}]
    proxy.serve("web", "a.test", tasks, protocol="h2")
    assert {outcome("a.test") for _ in range(8)} == {"old", 200}
