"""curl, WebSocket and gRPC clients reach tasks through the proxy of each of three nodes."""

import base64
import contextlib
import importlib.util
import json
import subprocess
import sys
from pathlib import Path

import pytest
from proxylib import connect, enable, request, wait_served, web_service
from swarmimages import shoal
from swarmlib import IMAGE
from trafficlib import HUB, host, ids, node_address, run
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 2),
              pytest.mark.skipif(not all(map(importlib.util.find_spec, ("grpc", "websockets"))),
                                 reason="needs python3-grpcio and python3-websockets")]
PEER = Path(__file__).with_name("protocol_peer.py")


def peer_service(swarm, protocol, replicas, labels):
    """Runs the server with the host's Python, on the workers."""
    mounts = [{"Type": "bind", "Source": str(source), "Target": str(target), "ReadOnly": True}
              for source, target in ((PEER, "/peer.py"), *((d, d) for d in ("/usr", "/lib", "/lib64")))
              if Path(source).exists()]
    return web_service(swarm, protocol, f"{protocol}.test", replicas, labels, TaskTemplate={
        "ContainerSpec": {"Image": IMAGE, "Command": ["/usr/bin/python3", "/peer.py", protocol], "Init": True,
                          "Hostname": "{{.Task.ID}}", "Mounts": mounts},
        "Placement": {"Constraints": ["node.role==worker"]}})


@pytest.fixture(scope="module")
def tasks(shared_swarm):
    swarm = shared_swarm
    enable(swarm)
    tasks = {"grpc": ids(peer_service(swarm, "grpc", 1, {"shoal.http.protocol": "h2c"})),
             "websocket": ids(peer_service(swarm, "websocket", 2, {"shoal.http.sticky": "true"}))}
    for node in swarm.nodes:
        wait_for(f"both tasks through {node}", lambda: tasks["websocket"] == {
            json.loads(wait_served(swarm, node, "websocket.test").text)["task"] for _ in range(4)})
    (swarm.base / "ca.pem").write_text(shoal(swarm, "m1", "proxy", "ca"))
    return tasks


def curl(swarm, node, name, *flags):
    """Requests http://NAME/ and follows the redirect. Returns the body, and the status."""
    resolve = [word for port in (80, 443) for word in ("--resolve", f"{name}:{port}:{node_address(node)}")]
    return run(host(swarm, "hub"), "curl", "-sSL", "--noproxy", "*", "-m", "30", "--cacert", swarm.base / "ca.pem",
               "-w", "\n%{http_code}", *resolve, *flags, f"http://{name}/").rsplit("\n", 1)


def client(swarm, node, protocol):
    return subprocess.Popen(["nsenter", f"--net={host(swarm, 'hub')}", "timeout", "120", sys.executable, PEER, protocol,
                             node_address(node), f"{protocol}.test", swarm.base / "ca.pem"],
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def exchange(process, message):
    """Sends a message, and returns the task that echoes it."""
    print(message, file=process.stdin, flush=True)
    task, echoed = process.stdout.readline().strip().split(" ", 1)
    assert echoed == message
    return task


def protect(swarm, name):
    """Creates a route with the user ann:secret, which reloads each node's HAProxy."""
    digest = subprocess.check_output(["openssl", "passwd", "-6", "secret"])
    swarm.ask("m1", "POST", "/secrets/create", {"Name": name, "Data": base64.b64encode(b"ann:" + digest).decode()})
    web_service(swarm, name, f"{name}.test", labels={"shoal.http.auth": name})
    for node in swarm.nodes:
        wait_served(swarm, node, f"{name}.test", status=401)


def test_curl_gets_one_task_through_all_nodes(swarm, tasks, tmp_path):
    seen = set()
    for node in [*swarm.nodes] * 3:
        body, result = curl(swarm, node, "websocket.test", "-b", tmp_path / "jar", "-c", tmp_path / "jar",
                            "-H", "X-Forwarded-For: 192.0.2.1")
        page = json.loads(body)
        assert (result, page["x-forwarded-for"], page["x-forwarded-proto"]) == ("200", HUB, "https")
        seen.add(page["task"])
    assert len(seen) == 1


@pytest.mark.parametrize("protocol, ending", [("websocket", ""), ("grpc", f"OUT_OF_RANGE {HUB}\n")])
def test_streams_work_in_both_directions_and_survive_a_reload(swarm, tasks, protocol, ending):
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(client(swarm, node, protocol)) for node in swarm.nodes]
        before = [exchange(process, "hello") for process in clients]
        assert set(before) <= tasks[protocol]
        protect(swarm, f"beside-{protocol}")
        assert [exchange(process, "x" * 200_000) for process in clients] == before
        for process in clients:
            assert (process.communicate()[0], process.returncode) == (ending, 0)


def test_a_new_password_applies_to_connections_that_were_already_open(swarm, tasks):
    with contextlib.closing(connect(swarm, "w1", "websocket.test")) as connection:
        assert request(connection, headers={"Host": "private.test"}).status == 404
        protect(swarm, "private")
        wait_for("the new route", lambda: request(connection, headers={"Host": "private.test"}).status == 401)
    for node in swarm.nodes:
        wait_for("a login", lambda: curl(swarm, node, "private.test", "--location-trusted", "-u", "ann:secret")[1]
                 == "200")
        assert curl(swarm, node, "private.test", "--location-trusted", "-u", "ann:wrong")[1] == "401"
