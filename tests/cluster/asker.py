"""
Asks a web server again and again, each time on a new connection, until its standard input ends: `asker.py ADDRESS
PORT [HOST]`. Prints "ready" after the first answer, and at the end JSON: who has answered how often, and what failed
since.
"""

import collections
import json
import select
import socket
import sys


def resolve(name):
    """The first address that the container's resolver gives."""
    question = b"\0\1\1\0\0\1" + bytes(6) + bytes([len(name)]) + name.encode() + b"\0\0\1\0\1"
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        s.settimeout(30)
        s.sendto(question, ("127.0.0.11", 53))
        answer = s.recv(512)
    if not answer[7]:
        raise OSError(f"{name} has no address")
    return socket.inet_ntoa(answer[len(question) + 12:][:4])


def ask(address, port, host):
    with socket.create_connection((address if "." in address else resolve(address), port), timeout=30) as s:
        s.sendall(f"GET /hostname HTTP/1.0\r\nHost: {host}\r\n\r\n".encode())
        head, _, body = s.makefile("rb").read().partition(b"\r\n\r\n")
    if b" 200 " not in head or not body:
        raise OSError(f"the answer is {head!r}")
    return body.decode().strip()


def main(address, port, host="web"):
    answers, failures = collections.Counter(), collections.Counter()
    # timing: the pace of the loop
    while not select.select([sys.stdin], [], [], 0.002)[0]:
        try:
            answers[ask(address, int(port), host)] += 1
            if answers.total() == 1:
                print("ready", flush=True)
        except OSError as error:
            if answers:
                failures[str(error)] += 1
    json.dump({"answers": answers, "failures": failures}, sys.stdout)


if __name__ == "__main__":
    main(*sys.argv[1:])
