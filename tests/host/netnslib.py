"""Sockets of the test's own process in the network of a container or of a test's host."""

import contextlib
import ctypes
import socket
from concurrent.futures import ThreadPoolExecutor

CLONE_NEWNET = 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)


@contextlib.contextmanager
def network_of(pid):
    """Sockets that this thread makes meanwhile belong to that process's network, and stay there."""
    with open("/proc/thread-self/ns/net", "rb") as home, open(f"/proc/{pid}/ns/net", "rb") as there:
        assert LIBC.setns(there.fileno(), CLONE_NEWNET) == 0, ctypes.get_errno()
        try:
            yield
        finally:
            assert LIBC.setns(home.fileno(), CLONE_NEWNET) == 0, ctypes.get_errno()


def read(s, count=1 << 30):
    """So many bytes, or all up to the end."""
    got = bytearray()
    while len(got) < count and (piece := s.recv(min(count - len(got), 1 << 20))):
        got += piece
    return got


def assert_passes(source, sink, data=b"hello"):
    """All of it, and then the end of this direction."""
    with ThreadPoolExecutor() as pool:
        got = pool.submit(read, sink)
        source.sendall(data)
        source.shutdown(socket.SHUT_WR)
        assert got.result() == data
