"""Requests to a task whose node loses its network, with each HAProxy."""

import contextlib
import http.client
import json
import ssl
import subprocess

import outside
import pytest
from proxylib import answer_with, connect, enable, wait_served, web_service
from swarmimages import shoal
from swarmlib import BIN
from waiting import wait_for

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("haproxy", outside.HAPROXIES)
def test_a_request_ends_when_the_node_of_its_task_is_down(make_cluster, tmp_path, haproxy):
    swarm = make_cluster(1, 1, shoald=outside.shoald_with_haproxy(haproxy, BIN, tmp_path))
    enable(swarm, "--constraint", "node.role==manager")
    is_old = b"version 2." in subprocess.check_output([outside.haproxy(haproxy), "-v"])
    (node,) = json.loads(shoal(swarm, "m1", "proxy", "inspect"))["Nodes"]
    assert ("HTTP/2" in node.get("Warning", "")) == is_old

    script = answer_with(200, 'test "$REQUEST_METHOD" = GET || { touch /asked; sleep 1000; }; '
                              'test -z "$QUERY_STRING" || { echo HTTP/1.0 200 X; echo; echo part; sleep 1000; }')
    web_service(swarm, "web", "web.test", labels={"shoal.http.timeout": "1h"}, on=["==w1"],
                command=("sh", "-c", script))
    wait_served(swarm, "m1", "web.test")
    (container,) = swarm.get("w1", "/containers/json")
    swarm.fast_heartbeats("m1")
    download = connect(swarm, "m1", "web.test")
    download.sock.suppress_ragged_eofs = False
    download.sock.settimeout(120)
    download.request("GET", "/?endless")
    with contextlib.closing(connect(swarm, "m1", "web.test")) as client, download.getresponse() as unframed:
        assert unframed.readline() == b"part\n" and unframed.length is None and not unframed.chunked
        client.request("POST", "/", b"x", {"Content-Length": "2"})
        wait_for("the task has the request",
                 lambda: "asked" in shoal(swarm, "w1", "exec", container["Id"], "ls", "/"))
        swarm.tool("partition", "w1")
        client.send(b"x")  # TCP keep-alive does not probe a connection with unacknowledged data.
        client.sock.settimeout(120)
        with contextlib.suppress(ConnectionResetError, http.client.RemoteDisconnected):
            assert client.getresponse().status == 502
        with pytest.raises((ConnectionResetError, ssl.SSLEOFError)):  # The end of TLS would be a complete response.
            unframed.read()
    assert swarm.node_state("m1", "w1") == "down"
