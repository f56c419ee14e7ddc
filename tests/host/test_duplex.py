"""
Streams that are busy in both directions never stall, and input is not lost when its sender disconnects.
"""

import needs
import pytest
from duplex import assert_echoes, echo_command
from enginelib import IMAGE
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow]

TERMINAL = pytest.mark.parametrize("tty", [False, pytest.param(True, marks=pytest.mark.slow)], ids=["pipes", "tty"])


@TERMINAL
def test_exec(daemon, name, tty):
    daemon.docker("run", "-d", "--name", name, IMAGE, "sleep", "1000")
    made = daemon.client().api.exec_create(name, echo_command(tty), stdin=True, tty=tty)
    sock, early = daemon.hijack(f"/exec/{made['Id']}/start", {"Tty": tty})
    with sock:
        assert_echoes(sock, tty, early)


@TERMINAL
@pytest.mark.parametrize("log", ["json-file", "none"])
def test_attach(daemon, name, tty, log):
    daemon.docker("create", "-it" if tty else "-i", "--log-driver", log, "--name", name, IMAGE, *echo_command(tty))
    sock, early = daemon.hijack(f"/containers/{name}/attach?stream=1&stdin=1&stdout=1")
    with sock:
        daemon.docker("start", name)
        assert_echoes(sock, tty, early)


@pytest.mark.parametrize("talks", ["true", "echo waiting"], ids=["silent", "talking"])
def test_input_outlives_its_sender(daemon, name, talks):
    """The input fits into the buffers up to the shim's socket, so the daemon disconnects before it has been read."""
    size = 280000
    daemon.docker("run", "-d", "--name", name, IMAGE, "sleep", "1000")
    command = f"until [ -e /go ]; do {talks}; sleep 0.01; done; wc -c >/count; mv /count /size"
    made = daemon.client().api.exec_create(name, ["sh", "-c", command], stdin=True)
    sock, _ = daemon.hijack(f"/exec/{made['Id']}/start", {})
    with sock:
        wait_for("it runs", lambda: daemon.client().api.exec_inspect(made["Id"])["Running"])
        sock.sendall(bytes(size))
    daemon.docker("exec", name, "touch", "/go")
    assert wait_for("it has read its input", lambda: daemon.run("exec", name, "cat", "/size").stdout) == f"{size}\n"
