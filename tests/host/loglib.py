"""
A daemon whose /run and /dev are private, and receivers for its log drivers.

The drivers' default sockets, such as /dev/log and journald's, therefore never lead to those of the real host.
"""

import contextlib
import json
import socket
import subprocess
import threading
import time
import uuid
import zlib

from enginelib import IMAGE, SHOALD, Daemon
from netnslib import network_of
from sampleimage import write_image
from waiting import wait_for

PRIVATE_HOST = """
set -e
ip link set lo up
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/log
mkdir /run/dev
mount -t tmpfs tmpfs /run/dev
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty /dev/ptmx /run/dev
mkdir /run/dev/pts /run/dev/shm
mount --bind /dev/pts /run/dev/pts
mount -n --move /run/dev /dev
echo up
exec cat
"""


class PrivateDaemon(Daemon):
    def __init__(self, root):
        super().__init__(root)
        self.host.communicate(timeout=30)
        self.host = subprocess.Popen(["unshare", "--net", "--mount", "--propagation", "private", "sh", "-c",
                                      PRIVATE_HOST], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert self.host.stdout.readline() == "up\n"

    def inside(self, *argv):
        """Returns a command that runs in the daemon's namespaces."""
        return ["nsenter", "--net", "--mount", "--target", str(self.host.pid), "--", *argv]

    def path(self, path):
        """Returns where the test finds a file of the daemon's mount namespace."""
        return f"/proc/{self.host.pid}/root{path}"

    def start(self, wait=True):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                self.inside(SHOALD, "--data-root", self.root / "data", "--exec-root", self.root / "exec",
                            "--cgroup-parent", f"/{self.cgroup}", "-H", f"unix://{self.sock}",
                            "--config-file", self.root / "daemon.json"), stdout=log, stderr=log)
        self.wait_ready()


@contextlib.contextmanager
def private_daemon(root, settings=None):
    (root / "daemon.json").write_text(json.dumps(settings or {}))
    write_image(IMAGE, root / "image.tar")
    daemon = PrivateDaemon(root)
    daemon.start()
    try:
        daemon.docker("load", "-i", str(root / "image.tar"))
        yield daemon
    finally:
        if ids := daemon.run("ps", "-aq").stdout.split():
            daemon.run("rm", "-f", *ids)
        daemon.close()


def flags(driver, *options):
    return ["--log-driver", driver, *(f"--log-opt={option}" for option in options)]


def run(daemon, name, log, script, *more):
    """Starts a container that keeps its stdin open, so that the script can wait with `read`. Returns its ID."""
    return daemon.docker("run", "-di", "--name", name, "--network", "none", *log, *more, IMAGE, "sh", "-c", script)


def run_to_end(daemon, name, log, script, *more):
    container = run(daemon, name, log, script, *more)
    assert daemon.docker("wait", name) == "0"
    return container


def tell(daemon, name, text="\n"):
    """Writes to the container's stdin."""
    stream, _ = daemon.hijack(f"/containers/{name}/attach?stream=1&stdin=1")
    with stream:
        stream.sendall(text.encode())
        stream.shutdown(socket.SHUT_WR)


def drops(daemon, name):
    """Returns the attributes of the container's log_drop events so far."""
    lines = daemon.docker("events", "--since", "0", "--until", f"{time.time():.6f}", "--filter", f"container={name}",
                          "--filter", "event=log_drop", "--format", "{{json .Actor.Attributes}}")
    return [json.loads(line) for line in lines.splitlines()]


def certificate(directory, name, alternative="IP:127.0.0.1"):
    """Returns the paths of a new self-signed certificate and its key."""
    cert, key = directory / f"{name}.crt", directory / f"{name}.key"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", f"/CN={name}", "-addext", f"subjectAltName={alternative}", "-out", cert, "-keyout", key],
                   check=True, capture_output=True, timeout=60)
    return cert, key


class Receiver:
    """
    Listens in the daemon's network. `pieces` holds the datagrams, or the reads of all connections. It does not read
    while `reading` is clear. `respond` is called with each piece, and returns the bytes to send back.
    """

    def __init__(self, daemon, transport, where=None, tls=None, respond=None, address="127.0.0.1"):
        self.pieces, self.connections, self.tls, self.respond = [], [], tls, respond
        self.reading = threading.Event()
        self.reading.set()
        is_unix, is_stream = transport.startswith("unix"), transport in ("tcp", "unix")
        with network_of(daemon.host.pid):
            self.socket = socket.socket(socket.AF_UNIX if is_unix else socket.AF_INET,
                                        socket.SOCK_STREAM if is_stream else socket.SOCK_DGRAM)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if is_unix:
            self.where = where or f"/run/{uuid.uuid4().hex[:8]}"
            self.socket.bind(daemon.path(self.where))
        else:
            self.socket.bind((address, where or 0))
            self.where = self.socket.getsockname()[1]
        self.address = self.where if is_unix else f"{address}:{self.where}"
        self.url = f"{transport}://{self.address}"
        if is_stream:
            self.socket.listen()
        threading.Thread(target=self._accept if is_stream else self._read, args=[self.socket], daemon=True).start()

    def _accept(self, listener):
        with contextlib.suppress(OSError):
            while True:
                connection = listener.accept()[0]
                if self.tls:
                    connection = self.tls.wrap_socket(connection, server_side=True, do_handshake_on_connect=False)
                self.connections.append(connection)
                threading.Thread(target=self._read, args=[connection], daemon=True).start()

    def _read(self, connection):
        with contextlib.suppress(OSError), connection:
            while self.reading.wait() and (piece := connection.recv(1 << 18)):
                self.pieces.append(piece)
                if self.respond:
                    connection.sendall(self.respond(piece))

    def data(self):
        return b"".join(self.pieces)

    def expect(self, count, parse=bytes.splitlines):
        """Returns parse(data) once that has `count` items."""
        wait_for(f"{count} messages", lambda: len(parse(self.data())) >= count, show=lambda: self.data()[-500:])
        return parse(self.data())

    def close(self):
        for each in [self.socket, *self.connections]:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
            each.close()
        self.reading.set()


def gelf_datagrams(pieces):
    """Joins the chunks of GELF datagrams. Returns the complete messages, still compressed."""
    messages, chunks = [], {}
    for piece in list(pieces):
        assert len(piece) <= 1420
        if piece[:2] != b"\x1e\x0f":
            messages.append(piece)
            continue
        parts = chunks.setdefault(piece[2:10], {})
        parts[piece[10]] = piece[12:]
        if len(parts) == piece[11]:
            messages.append(b"".join(parts[number] for number in range(len(parts))))
    return messages


def gelf_decode(message):
    return json.loads(message if message[:1] == b"{" else zlib.decompress(message, zlib.MAX_WBITS + 32))
