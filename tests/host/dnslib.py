"""A DNS query, its answer, and containers in whose network a test can open sockets."""

import json
import socket

from enginelib import IMAGE
from netnslib import network_of

QUERY = b"\0\7\1\0\0\1\0\0\0\0\0\0\2db\4corp\4test\0\0\1\0\1"
RECORD = b"\xc0\x0c\0\1\0\1\0\0\0\5\0\4" + socket.inet_aton("127.0.0.77")


def answer_to(query):
    records = [RECORD] if query[12:] == QUERY[12:] else []
    return query[:2] + b"\x81\x80\0\1\0" + bytes([len(records), 0, 0, 0, 0]) + query[12:] + b"".join(records)


class Box:
    """A running container in one network."""

    def __init__(self, daemon, network, *flags):
        self.id = daemon.docker("run", "-d", "--network", network, *flags, IMAGE, "sleep", "1000")
        found = json.loads(daemon.docker("inspect", self.id))[0]
        self.pid, self.ip = found["State"]["Pid"], found["NetworkSettings"]["Networks"][network]["IPAddress"]

    def socket(self, kind=socket.SOCK_DGRAM):
        with network_of(self.pid):
            made = socket.socket(socket.AF_INET, kind)
        made.settimeout(30)
        return made


def serve_one(server):
    """Who has asked."""
    query, peer = server.recvfrom(512)
    server.sendto(answer_to(query), peer)
    return peer[0]
