"""
A FUSE file system for tests, which stands for a network mount. It can be made slow or dead.

Every name in it is an empty directory, and nothing is cached. The server is a process of its own, so that the test
cannot block it.
"""

import ctypes
import errno
import heapq
import os
import select
import struct
import subprocess
import sys
import time

LOOKUP, FORGET, GETATTR, STATFS, INIT, OPENDIR, READDIR, RELEASEDIR, INTERRUPT, BATCH_FORGET = (
    1, 2, 3, 17, 26, 27, 28, 29, 36, 42)
MNT_DETACH = 2


class NetworkMount:
    """Mounts it at `path`. Use it as a context manager."""

    def __init__(self, path, kind="fuse"):
        self.path, self.mounted = path, True
        path.mkdir(parents=True, exist_ok=True)
        # pylint: disable-next=consider-using-with
        self.server = subprocess.Popen([sys.executable, __file__, path, kind], stdin=subprocess.PIPE,
                                       stdout=subprocess.PIPE)
        assert self.server.stdout.readline() == b"0\n"

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self.server.kill()
        self.server.communicate()
        self.unmount()

    def unmount(self):
        if self.mounted:
            assert ctypes.CDLL(None).umount2(bytes(self.path), MNT_DETACH) == 0
        self.mounted = False

    def command(self, text):
        os.write(self.server.stdin.fileno(), text.encode())
        return int(self.server.stdout.readline())

    def slow(self, seconds):
        self.command(f"delay {seconds}")

    def heal(self):
        self.slow(0)

    def die(self):
        """Stops reading requests. As with NFS, SIGKILL ends a process that waits for one."""
        self.command("dead")

    def mute(self, name=""):
        """
        Reads requests without responding, as sshfs does without its server. Nothing ends a process that waits for one.
        With a name, this affects only the lookups of that name.
        """
        self.command(f"mute {name}")

    def held(self):
        """Returns the number of requests that were read while it was mute."""
        return self.command("count")


def attributes(node):
    return struct.pack("<6Q10I", node, 0, 0, 0, 0, 0, 0, 0, 0, 0o40755, 2, 0, 0, 0, 4096, 0)


def respond(request, nodes):
    """Returns the response to a request, or None if it needs none."""
    _, opcode, unique, node = struct.unpack_from("<IIQQ", request)
    if opcode in (FORGET, BATCH_FORGET, INTERRUPT):
        return None
    if opcode == LOOKUP:
        node = nodes.setdefault((node, request[40:]), len(nodes) + 2)
    body = {
        INIT: struct.pack("<4I2H2I2H32x", 7, 31, 0, 1 << 18, 16, 16, 4096, 1, 1, 0),  # with parallel lookups
        LOOKUP: struct.pack("<4Q2I", node, 0, 0, 0, 0, 0) + attributes(node),
        GETATTR: bytes(16) + attributes(node),
        STATFS: bytes(80),
        OPENDIR: bytes(16),
        READDIR: b"",
        RELEASEDIR: b"",
    }.get(opcode)
    return struct.pack("<IiQ", 16 + len(body or b""), -errno.ENOSYS if body is None else 0, unique) + (body or b"")


def serve(path, kind):
    device = os.open("/dev/fuse", os.O_RDWR | os.O_NONBLOCK)
    options = b"fd=%d,rootmode=40000,user_id=0,group_id=0,allow_other" % device
    print(ctypes.CDLL(None).mount(b"test", path.encode(), kind.encode(), 0, options), flush=True)
    mode, argument, nodes, due, held = "delay", "0", {}, [], []
    while True:
        timeout = max(due[0][0] - time.monotonic(), 0) if due else None
        ready = select.select([0] if mode == "dead" else [0, device], [], [], timeout)[0]
        if device in ready:
            try:
                request = os.read(device, 1 << 17)
            except BlockingIOError:  # its sender was killed
                continue
            response = respond(request, nodes)
            if response and mode == "mute" and (not argument or request[40:] == argument.encode() + b"\0"):
                held.append(response)
            elif response:
                heapq.heappush(due, (time.monotonic() + (float(argument) if mode == "delay" else 0), response))
        elif ready:
            word, _, rest = os.read(0, 300).decode().partition(" ")
            if not word:
                return
            print(len(held), flush=True)
            if word != "count":
                mode, argument = word, rest
            while mode == "delay" and held:
                heapq.heappush(due, (0, held.pop()))
        now = time.monotonic()
        while due and due[0][0] <= now:
            os.write(device, heapq.heappop(due)[1])


if __name__ == "__main__":
    serve(*sys.argv[1:])
