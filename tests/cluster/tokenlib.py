"""Clients that reach a cluster's API over TLS, from the network outside of all nodes."""

import collections
import http.client
import json
import select
import ssl
import subprocess

from swarmlib import BIN
from trafficlib import dial, host, node_address
from waiting import wait_for

PORT = 2376
LISTEN = f"--host=tcp://0.0.0.0:{PORT}"
Answer = collections.namedtuple("Answer", "status headers body")


def token(swarm, name, role="admin", via="m1", **fields):
    return swarm.ask(via, "POST", "/tokens/create", {"Name": name, "Role": role, **fields})["Token"]


def shoal(swarm, node, *argv):
    """Returns the standard output of a command on the node's Unix socket."""
    done = subprocess.run([BIN / "shoal", "-H", f"unix://{swarm.socket(node)}", *map(str, argv)], text=True,
                          stdin=subprocess.DEVNULL, capture_output=True, timeout=90, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


class Client:
    """`certs` is a directory with cert.pem and key.pem. Without `ca`, it trusts the swarm's API CA."""

    def __init__(self, swarm, bearer=None, certs=None, ca=None):
        self.swarm = swarm
        self.headers = {} if bearer is None else {"Authorization": f"Bearer {bearer}"}
        self.context = ssl.create_default_context(cadata=ca or swarm.get("m1", "/access/ca")["Certificates"])
        self.context.verify_flags |= ssl.VERIFY_X509_STRICT
        if certs:
            self.context.load_cert_chain(certs / "cert.pem", certs / "key.pem")

    def connect(self, node, name=None):
        return self.context.wrap_socket(dial(host(self.swarm, "hub"), node_address(node), PORT),
                                        server_hostname=name or node_address(node))

    def send(self, sock, method, path, body=None, **headers):
        text = "" if body is None else json.dumps(body)
        fields = {"Host": "shoal", "Content-Type": "application/json", "Content-Length": len(text), **self.headers,
                  **headers}
        head = "".join(f"{name}: {value}\r\n" for name, value in fields.items())
        sock.sendall(f"{method} {path} HTTP/1.1\r\n{head}\r\n{text}".encode())

    def ask(self, node, method="GET", path="/_ping", body=None):
        with self.connect(node) as sock:
            self.send(sock, method, path, body)
            return answer_of(sock)

    def wait_status(self, node, status, path="/_ping"):
        wait_for(f"{node} answers {status}", lambda: self.ask(node, path=path).status == status, 60,
                 show=lambda: self.ask(node, path=path), passing=(OSError,))

    def stream(self, node, method, path, body=None, **headers):
        """Returns the connection once the response's headers have arrived."""
        sock = self.connect(node)
        self.send(sock, method, path, body, **headers)
        head = b""
        while not head.endswith(b"\r\n\r\n"):
            piece = sock.recv(1)
            assert piece, head
            head += piece
        assert head.split()[1] in (b"200", b"101"), head + sock.recv(1000)
        return sock


def answer_of(sock):
    response = http.client.HTTPResponse(sock)
    response.begin()
    with response:
        return Answer(response.status, {k: v for k, v in response.getheaders() if k != "Date"},
                      response.read().decode())


def is_closed(sock):
    """Discards what has arrived, and returns whether the server has closed the connection."""
    sock.setblocking(False)
    try:
        while select.select([sock], [], [], 0)[0] or sock.pending():
            if not sock.recv(65536):
                return True
    except ssl.SSLWantReadError:
        return False
    except OSError:
        return True
    return False


def wait_closed(streams):
    """`streams` maps names to connections."""
    left = dict(streams)

    def all_closed():
        for name in [name for name, sock in left.items() if is_closed(sock)]:
            left.pop(name).close()
        return not left

    wait_for("the server closes the connections", all_closed, 60, show=lambda: list(left))
