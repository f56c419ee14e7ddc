"""
Drives an attached stream in both directions at once, starting from the state in which every buffer is full.
"""

import random
import select
import struct

from waiting import chosen_seed

SIZE = 24 << 20  # more than all pipes, sockets and queues on the way hold


def echo_command(tty):
    """Prints R when it is ready, and then copies SIZE bytes."""
    return ["sh", "-c", f"{'stty raw -echo; ' * tty}printf R; head -c {SIZE}"]


def unframe(data):
    parts, at = [], 0
    while at < len(data):
        size, = struct.unpack_from("!4xI", data, at)
        parts.append(data[at + 8:at + 8 + size])
        at += 8 + size
    return b"".join(parts)


def assert_echoes(sock, tty, early=b""):
    """`sock` is attached to echo_command(tty); `early` is the output that came with the response header."""
    while not early.endswith(b"R"):
        piece = sock.recv(1)
        assert piece, early
        early += piece
    data = random.Random(chosen_seed()).randbytes(SIZE // 2).hex().encode()
    unsent, received = memoryview(data), bytearray()
    sock.setblocking(False)
    # timing: expires when the socket is full
    while unsent and select.select([], [sock], [], 0.2)[1]:
        unsent = unsent[sock.send(unsent[:65536]):]
    while True:
        readable, writable, _ = select.select([sock], [sock] if unsent else [], [], 30)
        assert readable or writable, f"stalled after {SIZE - len(unsent)} bytes in and {len(received)} bytes out"
        if writable:
            unsent = unsent[sock.send(unsent[:65536]):]
        if readable:
            if not (piece := sock.recv(65536)):
                break
            received += piece
    output = received if tty else unframe(received)
    assert len(output) == SIZE
    intact = output == data
    assert intact
