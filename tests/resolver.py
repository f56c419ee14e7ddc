"""
Watches a container's name resolution from outside while a test disturbs its daemon.
"""

import collections
import contextlib
import ctypes
import socket
import struct
import threading

from waiting import wait_for

_setns = ctypes.CDLL(None, use_errno=True).setns

RESEND_S = 15


def udp_socket_in(pid):
    with open("/proc/thread-self/ns/net", "rb") as home, open(f"/proc/{pid}/ns/net", "rb") as there:
        assert _setns(there.fileno(), 0) == 0
        try:
            return socket.socket(type=socket.SOCK_DGRAM)
        finally:
            assert _setns(home.fileno(), 0) == 0


def query(name):
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return b"\0\1\1\0\0\1" + bytes(6) + labels + b"\0\0\1\0\1"


def exchange(sock, name):
    """Repeats the query once, as resolvers do, because a daemon can be killed between reading and answering it."""
    with contextlib.suppress(TimeoutError):
        sock.sendto(query(name), ("127.0.0.11", 53))
        return sock.recv(512)
    sock.sendto(query(name), ("127.0.0.11", 53))
    return sock.recv(512)


class Resolver:
    """
    Keeps one query for each name in flight at 127.0.0.11 in the network namespace of `pid`. `names` maps each name
    to its number of IPv4 addresses; any other response is counted in `failures`. The container's upstream server
    must be 127.0.0.1, where nothing listens, so a forwarded query fails too.
    """

    def __init__(self, pid, names):
        self.answers = dict.fromkeys(names, 0)
        self.failures = collections.Counter()
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self.ask, args=(udp_socket_in(pid), *item)) for item in names.items()]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        try:
            self.wait_answered()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def ask(self, sock, name, count):
        with sock:
            sock.settimeout(RESEND_S)
            # timing: the pace of the loop
            while not self.stopping.wait(0.005):
                try:
                    _, flags, _, records = struct.unpack("!4H", exchange(sock, name)[:8])
                    problem = None if (flags & 15, records) == (0, count) else f"rcode {flags & 15}, {records} records"
                except OSError as error:
                    problem = repr(error)
                if not problem:
                    self.answers[name] += 1
                elif self.answers[name]:
                    self.failures[name, problem] += 1

    def wait_answered(self):
        """Waits until every name has been resolved many more times."""
        before = dict(self.answers)
        wait_for("all names resolve", lambda: all(self.answers[n] >= before[n] + 50 for n in before),
                 show=lambda: (self.answers, self.failures))
