"""What the tests of `shoal migrate` share: a volume with every kind of metadata, and a proxy that kills the client."""

import collections
import contextlib
import hashlib
import os
import re
import select
import socket
import socketserver
import stat
import struct
import subprocess
import threading
from pathlib import Path

from swarmlib import BIN

SECRET = b"\x00\xffbinary\nsecret-4f1c9a"
ACL = struct.pack("<I" + "HHi" * 5, 2, 1, 7, -1, 2, 5, 1234, 4, 5, -1, 16, 5, -1, 32, 0, -1)
CAPABILITY = struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0)


def fill(directory):
    """Creates files of all types, with owners, modes, links, holes and extended attributes."""
    directory = Path(directory)
    (directory / "shared").mkdir()
    (directory / "shared/plain").write_bytes(bytes(range(256)) * 9000)
    (directory / os.fsdecode(b"not utf-8 \xff " + b"long" * 50)).touch()
    (directory / "program").write_text("#!/bin/sh\n")
    with open(directory / "sparse", "wb") as sparse:
        sparse.seek(16 << 20)
        sparse.write(b"end")
    os.link(directory / "shared/plain", directory / "hard")
    os.symlink("/etc/passwd", directory / "soft")
    os.mkfifo(directory / "fifo")
    for number, name in enumerate((".", "shared", "hard", "soft", "program")):
        os.chown(directory / name, 3000000 + number, 70, follow_symlinks=False)
    (directory / "program").chmod(0o4751)
    directory.chmod(0o2775)
    os.setxattr(directory, "user.root", b"yes")
    os.setxattr(directory / "hard", "user.binary", b"\x00\n=\xff")
    os.setxattr(directory / "hard", "trusted.note", b"root only")
    os.setxattr(directory / "program", "security.capability", CAPABILITY)
    os.setxattr(directory / "shared", "system.posix_acl_access", ACL)
    os.setxattr(directory / "shared", "system.posix_acl_default", ACL)


def describe(directory):
    """Returns everything about the files that a copy must preserve."""
    found = {}
    for path in (Path(directory), *Path(directory).rglob("*")):
        s = path.lstat()
        content = hashlib.sha256(path.read_bytes()).hexdigest() if stat.S_ISREG(s.st_mode) else None
        attributes = {name: os.getxattr(path, name, follow_symlinks=False)
                      for name in os.listxattr(path, follow_symlinks=False)}
        found[str(path.relative_to(directory))] = (
            s.st_mode, s.st_uid, s.st_gid, s.st_nlink, s.st_mtime_ns, attributes, s.st_blocks * 1024 < s.st_size,
            os.readlink(path) if path.is_symlink() else content)
    return found


def migrate(sources, targets, *argv, started=lambda process: None, monitor=("--monitor", "0s")):
    """Runs `shoal migrate` between these sockets. Returns its exit status and its output."""
    words = [BIN / "shoal", "--host", f"unix://{targets[0]}", "migrate", "--timeout", "90s", *monitor]
    words += [f"--from={path}" for path in sources] + [f"--to={path}" for path in targets[1:]]
    with subprocess.Popen([*words, *argv], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT) as process:
        started(process)
        try:
            output = process.communicate(timeout=400)[0]
        finally:
            process.kill()
    assert SECRET[-13:] not in output
    return process.returncode, output.decode()


class Killer:
    """Proxies sockets, and kills the client at the first changing request at which it has not been killed before."""

    def __init__(self, stack: contextlib.ExitStack):
        self.stack = stack
        self.process = None
        self.seen = collections.Counter()
        self.killed_at = set()

    def started(self, process):
        self.process = process
        self.seen.clear()

    def is_due(self, path, data):
        request = re.match(rb"(POST|DELETE) ([^ ?]*)", data)
        if not request or request[2] == b"/plan":
            return False
        kind = (path, request[1], re.sub(rb"[0-9a-z]{25,}", b"ID", request[2]))
        self.seen[kind] += 1
        due = (kind, self.seen[kind]) not in self.killed_at
        self.killed_at.add((kind, self.seen[kind]))
        return due

    def edit(self, data):
        """Returns what to forward in place of these bytes. It must have the same length."""
        return data

    def relay(self, client, path):
        with socket.socket(socket.AF_UNIX) as server, contextlib.suppress(OSError):
            server.connect(str(path))
            sources, due = {client: server, server: client}, False
            while server in sources:
                for source in select.select(list(sources), [], [])[0]:
                    data = source.recv(1 << 18)
                    if due and source is server:  # the request has taken effect
                        self.process.kill()
                        return
                    if data:
                        due = due or (source is client and self.is_due(path, data))
                        sources[source].sendall(self.edit(data))
                    else:
                        sources.pop(source).shutdown(socket.SHUT_WR)

    def proxy(self, path):
        """Returns the path of a socket that leads to `path`."""
        server = socketserver.ThreadingUnixStreamServer(f"{path}.proxy", lambda client, *_: self.relay(client, path))
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.stack.callback(os.unlink, server.server_address)
        self.stack.callback(server.server_close)
        self.stack.callback(server.shutdown)
        return server.server_address
