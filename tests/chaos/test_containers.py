"""
Containers on a host whose daemon is killed each second: each writes its numbered lines to its end, its log has all of
them once, its exit status is its own, and nothing is left of it once it was removed.
"""

import http.client
import struct
import threading

import pytest
from breaking import wait_between
from swarmlib import IMAGE, Connection, Refused
from waiting import wait_for

CONTAINERS = 12
ANSWER_S = 60
COUNT = (
    "i=0; while [ $i -lt {lines} ]; do echo line $i; i=$((i+1)); "
    "[ $((i % 50)) != 0 ] || sleep 0.1; done; exit {status}"
)


@pytest.fixture(name="host")
def host_fixture(make_cluster):
    return make_cluster(1, 0, formed=False)


def ask(host, method, path, body=None, settled=()):
    """Until a daemon that lives answers. `settled`: what an earlier try, whose answer was lost, may have led to."""

    def answer():
        try:
            return (host.ask("m1", method, path, body, ANSWER_S),)
        except Refused as error:
            if error.status in settled:
                return (None,)
            assert error.status == 503, error
            return None

    return wait_for(f"an answer to {method} {path}", answer, ANSWER_S)[0]


def start(host, name):
    """Once: a short container may have run to its end when the daemon died before it answered."""

    def started():
        if host.get("m1", f"/containers/{name}/json")["State"]["Status"] != "created":
            return True
        host.ask("m1", "POST", f"/containers/{name}/start", None, ANSWER_S)
        return True

    wait_for(f"the start of {name}", started, ANSWER_S)


def log_lines(host, name):
    def read():
        connection = Connection(host.socket("m1"), ANSWER_S)
        try:
            connection.request("GET", f"/containers/{name}/logs?stdout=1&stderr=1")
            return (connection.getresponse().read(),)
        finally:
            connection.close()

    (raw,) = wait_for(f"the log of {name}", read, ANSWER_S)
    text, at = b"", 0
    while at < len(raw):
        (size,) = struct.unpack(">I", raw[at + 4 : at + 8])
        text += raw[at + 8 : at + 8 + size]
        at += 8 + size
    return text.decode().splitlines()


class Life(threading.Thread):
    """One container after the other, each judged once it has ended."""

    def __init__(self, host, chance, number, stopping):
        super().__init__()
        self.host, self.number, self.stopping = host, number, stopping
        self.chance, self.lived, self.wrong = chance, 0, []

    def run(self):
        try:
            while not self.stopping.is_set():
                self.live(f"c{self.number}-{self.lived}")
                self.lived += 1
        except (AssertionError, OSError, http.client.HTTPException) as error:
            self.wrong.append(repr(error))

    def live(self, name):
        lines, status = self.chance.randrange(50, 1500), self.chance.randrange(1, 120)
        body = {
            "Image": IMAGE,
            "Cmd": ["sh", "-c", COUNT.format(lines=lines, status=status)],
            "HostConfig": {"NetworkMode": self.chance.choice(["none", "bridge"])},
        }
        ask(self.host, "POST", f"/containers/create?name={name}", body, settled=[409])
        start(self.host, name)
        state = wait_for(
            f"the end of {name}",
            lambda: (lambda s: None if s["Running"] or s["Status"] == "created" else s)(
                self.host.get("m1", f"/containers/{name}/json")["State"]
            ),
            120,
        )
        seen = log_lines(self.host, name)
        if state["ExitCode"] != status:
            self.wrong.append(f"{name} ended with {state}, not with {status}")
        if seen != [f"line {i}" for i in range(lines)]:
            self.wrong.append(f"{name}: {len(seen)} lines ({len(set(seen))} different) of {lines}")
        ask(self.host, "DELETE", f"/containers/{name}", settled=[404])


def test_a_daemon_that_dies_each_second(host, chance, seconds):
    stopping = threading.Event()
    lives = [Life(host, type(chance)(chance.random()), i, stopping) for i in range(CONTAINERS)]
    for life in lives:
        life.start()
    for _ in range(int(seconds)):
        wait_between(chance, 0.5, 1.5)
        host.tool("kill", "m1")
        host.tool("start", "m1")
    stopping.set()
    for life in lives:
        life.join()
    assert not [text for life in lives for text in life.wrong]
    assert sum(life.lived for life in lives) >= CONTAINERS
    assert host.containers("m1", everything=True) == []
    left = host.dir / "m1"
    assert not [*left.glob("data/containers/*"), *left.glob("run/containers/*")]
