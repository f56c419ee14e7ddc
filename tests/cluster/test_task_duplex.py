"""
A command in a task on another node can be busy in both directions without stalling.
"""

import json
import socket

import pytest
from duplex import assert_echoes, echo_command

pytestmark = [pytest.mark.swarm(1, 1), pytest.mark.slow]


@pytest.mark.parametrize("tty", [False, True], ids=["pipes", "tty"])
def test_exec_on_another_node(swarm, tty):
    service = swarm.service("m1", f"far-{int(tty)}", 1, Placement={"Constraints": ["node.role==worker"]})
    task, = swarm.wait_running("m1", service, 1)
    made = swarm.ask("m1", "POST", f"/tasks/{task['ID']}/exec",
                     {"Cmd": echo_command(tty), "AttachStdin": True, "AttachStdout": True, "Tty": tty})
    body = json.dumps({"Tty": tty})
    with socket.socket(socket.AF_UNIX) as sock:
        sock.settimeout(30)
        sock.connect(str(swarm.socket("m1")))
        sock.sendall(f"POST /exec/{made['Id']}/start HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n"
                     f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        head = b""
        while not head.endswith(b"\r\n\r\n"):
            piece = sock.recv(1)
            assert piece, head
            head += piece
        assert head.startswith(b"HTTP/1.1 101"), head
        assert_echoes(sock, tty)
