"""
A PostgreSQL on a sticky volume, and a client that writes numbered rows to it.

While a server's container runs, it appends its hostname to a journal outside the volume. If a name returns after
another one, two servers have run at once. The client checks on each new connection that all acknowledged rows exist.
"""

import itertools
import struct
import threading

import outside
from trafficlib import dial, host, node_address
from waiting import NotYet
from world import NO_STALE_VOLUME, ONE_WRITER, require

IMAGE = "localhost:1/postgres:1"
PORT = 5432
PROTOCOL_3 = 3 << 16
QUERY_S = 10
ROW_PAUSE_S = 0.2
START = "(while :; do echo $HOSTNAME >>/journal/writers; usleep 200000; done) & exec /start >>/journal/log 2>&1"


class QueryError(Exception):
    pass


class Session:
    """The simple query flow of PostgreSQL's protocol, for a server that trusts the user."""

    def __init__(self, connection):
        self.connection, self.stream = connection, connection.makefile("rb")

    def close(self):
        self.stream.close()
        self.connection.close()

    def read(self, size):
        if len(data := self.stream.read(size)) < size:
            raise ConnectionResetError("the server has closed the connection")
        return data

    def exchange(self, kind, body):
        """Returns the first column of the last row, once the server is ready for the next query."""
        self.connection.sendall(kind + struct.pack("!I", len(body) + 4) + body)
        value = None
        while True:
            kind, size = struct.unpack("!cI", self.read(5))
            body = self.read(size - 4)
            if kind == b"E":
                raise QueryError(body)
            if kind == b"D":
                value = body[6:].decode()
            if kind == b"Z":
                return value

    def log_in(self):
        self.exchange(b"", struct.pack("!I", PROTOCOL_3) + b"user\0postgres\0\0")

    def query(self, text):
        return self.exchange(b"Q", text.encode() + b"\0")


def load_image(cluster, run):
    archive = cluster.base / "postgres.tar"
    for args in (("import", "--change", f"CMD {START}", outside.postgres_archive(cluster.base / "root.tar"), IMAGE),
                 ("save", "-o", archive, IMAGE)):
        done = run(*args)
        assert done.returncode == 0, done.stderr
    cluster.tool("load", str(archive))


class Database:
    """The evidence about one volume's life. The client tries the published ports in turn."""

    def __init__(self, world, ports=(PORT,)):
        self.world, self.ports = world, itertools.cycle(ports)
        self.lock = threading.Lock()
        self.session = self.volume = self.journal = self.loss = None
        self.acknowledged = 0
        self.volume_numbers = itertools.count(1)
        world.repeat(self.write, ROW_PAUSE_S)

    def renew(self):
        """Starts again with a new volume. No server of the old one may run."""
        with self.lock:
            self.disconnect()
            self.volume = f"data{next(self.volume_numbers)}"
            self.journal = self.world.cluster.base / f"{self.volume}.sock"  # a name that backups leave out
            self.journal.mkdir()
            for name in ("writers", "log"):
                (self.journal / name).touch()
            self.acknowledged, self.loss = 0, None

    def disconnect(self):
        if self.session:
            self.session.close()
        self.session = None

    def connect(self):
        self.session = Session(dial(host(self.world.cluster, "hub"), node_address(self.world.gateway), next(self.ports),
                                    seconds=QUERY_S))
        self.session.log_in()
        self.session.query("create table if not exists rows (number integer primary key)")
        found = int(self.session.query(f"select count(*) from rows where number <= {self.acknowledged}"))
        if found != self.acknowledged:
            self.loss = self.loss or f"the database has {found} of {self.acknowledged} acknowledged rows"

    def write(self):
        with self.lock:
            try:
                if not self.session:
                    self.connect()
                self.session.query(f"insert into rows values ({self.acknowledged + 1}) on conflict do nothing")
                self.acknowledged += 1
            except (OSError, NotYet, QueryError):
                self.disconnect()

    def check(self):
        turns = [name for name, _ in itertools.groupby((self.journal / "writers").read_text().split())]
        require(len(turns) == len(set(turns)), ONE_WRITER, "one server runs at a time",
                f"the journal has {turns[-8:]}")
        panics = [line for line in (self.journal / "log").read_text().splitlines() if "PANIC" in line]
        require(not panics, ONE_WRITER, "PostgreSQL does not panic", panics[:3])
        require(not self.loss, NO_STALE_VOLUME, "no acknowledged row is lost", self.loss)

    def await_writes(self):
        """Waits for rows on a new connection, which has therefore checked the earlier ones."""
        with self.lock:
            self.disconnect()
            before = self.acknowledged

        def written():
            self.check()
            return self.acknowledged > before + 2

        self.world.require_soon(written, NO_STALE_VOLUME, "the database accepts writes",
                                lambda: (self.journal / "log").read_text()[-600:], seconds=90)
        self.check()
