"""
Asks a node for an image as another node would, and prints the answers as JSON. Run inside a host's network by
test_image_sharing.py: taker.py ADDRESS FOLDER-OF-A-CERTIFICATE NAME@DIGEST TIMES. All streams stay open to the end.
"""

import json
import socket
import struct
import sys

from stranger import WAIT_S, answer_of, greet

REQUEST, ALIVE = 1, 4  # of model/wire/share.h


def field(number, data):
    length = [len(data)] if len(data) < 128 else [len(data) % 128 + 128, len(data) // 128]
    return bytes([number << 3 | 2, *length]) + data


def ask(connection, ref):
    """The refusal, or "offered"."""
    answer = answer_of(connection)
    if answer.get("hello"):
        request = field(1, field(1, ref) + field(2, ref.partition(b"@")[2]) + field(3, b"linux/amd64"))
        connection.sendall(struct.pack("<IHH", len(request), REQUEST, 0) + request)
        while (answer := answer_of(connection)).get("frame") == ALIVE:
            pass
    return answer.get("bye", "closed" if "closed" in answer else "offered")


def main(address, folder, ref, times):
    streams, answers = [], []
    for _ in range(int(times)):
        streams.append(greet(socket.create_connection((address, 2377), WAIT_S), "image", folder))
        answers.append(ask(streams[-1], ref.encode()))
    print(json.dumps(answers))


if __name__ == "__main__":
    main(*sys.argv[1:])
