"""
A client that does operations on containers, networks, volumes and images of its own, by chance, and
knows what must be true after each: whatever was acknowledged is so, whatever was refused is as before, and of what got
no answer it is one or the other. Used by test_operations.py, which ends the daemon meanwhile.
"""

import http.client
import struct
import threading
from dataclasses import dataclass, field

from swarmlib import IMAGE, Connection, Refused
from waiting import wait_for

ANSWER_S, SETTLED_S = 30, 30
TWICE_S = 0.3  # between two looks
DONE, REFUSED, UNKNOWN = "done", "refused", "unknown"
LIVE = ["running", "paused"]
JOINS = 0.2  # of the steps with a container: its second network
LINES = 20000  # at most, of what is executed: more than all buffers on its way hold
# Each start adds a line to the volume: a start that nobody asked for would be seen.
COMMAND = ["sh", "-c", "echo started >> /data/starts; exec sleep 100000"]


@dataclass
class Thing:
    """One name of a client's; `state` is None while there is nothing of that name."""

    kind: str
    name: str
    state: str | None = None
    uses: list = field(default_factory=list)  # of a container: its volume and its network
    # Of a container: that network, not a later one of its name; "" until it finds one at its start, None: unknown.
    network_id: str | None = ""
    joined: list = field(
        default_factory=list
    )  # of a container: (network, id) that it has joined since
    life: tuple = ()  # what is another if it was made, or started, again
    starts: int = 0  # of a volume: how often containers with it may have been started at most

    @property
    def path(self):
        return f"/{self.kind}s/{self.name}" + (
            "/json" if self.kind in ("container", "image") else ""
        )


def payload(stream):
    """What is in the frames of a raw stream."""
    text, at = b"", 0
    while at + 8 <= len(stream):
        size = struct.unpack(">I", stream[at + 4 : at + 8])[0]
        text += stream[at + 8 : at + 8 + size]
        at += 8 + size
    return text.decode()


class Operator(threading.Thread):
    """`cluster` has one host, m1. `wrong` are sentences about what was not as it must be."""

    def __init__(self, cluster, chance, number, stopping):
        super().__init__()
        self.cluster, self.chance, self.stopping = cluster, chance, stopping
        self.volumes = [Thing("volume", f"v{number}-{i}") for i in range(2)]
        self.networks = [Thing("network", f"n{number}-{i}") for i in range(2)]
        self.containers = [Thing("container", f"c{number}-{i}") for i in range(3)]
        self.images = [Thing("image", f"i{number}:latest")]  # more names of the one that there is
        self.done, self.wrong, self.history = 0, [], []

    def things(self):
        return [*self.volumes, *self.networks, *self.containers, *self.images]

    def run(self):
        try:
            while not self.stopping.is_set() and not self.wrong:
                self.step()
        except Exception as error:  # pylint: disable=broad-exception-caught  # shown by the test
            self.wrong.append(repr(error))

    # What the daemon says

    def ask(self, method, path, body=None):
        """(outcome, answer)"""
        try:
            return DONE, self.cluster.ask("m1", method, path, body, ANSWER_S)
        except Refused as error:
            return (REFUSED if error.status < 500 else UNKNOWN), error
        except (OSError, http.client.HTTPException, ValueError) as error:
            return UNKNOWN, error

    def read(self, thing):
        """(state, life), by a daemon that answers."""

        def answer():
            outcome, found = self.ask("GET", thing.path)
            if outcome == REFUSED and found.status == 404:
                return (None, ())
            if outcome != DONE:
                return None
            if thing.kind != "container":
                return ("there", (found["CreatedAt" if thing.kind == "volume" else "Id"],))
            state = found["State"]
            life = (state["Pid"], state["StartedAt"]) if state["Running"] else ()
            return (state["Status"], life)

        return wait_for(f"an answer about {thing.name}", answer, SETTLED_S)

    def settle(self, thing, allowed, what, twice=False):
        """
        The state is to become one of those, and is the known one from then on. `twice`: once two looks show the same,
        as what a daemon had begun may just be having its effect.
        """
        seen = []

        def settled():
            last, seen[:] = seen[:], self.read(thing)
            return seen[0] in allowed and (not twice or last == seen)

        before = (thing.state, thing.life)
        try:
            wait_for(what, settled, SETTLED_S, TWICE_S if twice else 0.05)
        except AssertionError:
            self.wrong.append(f"{what}: {thing.name} is {seen[0]}, not {allowed}")
            return
        thing.state, thing.life = seen
        if thing.state is None:
            thing.starts = 0
        if before[0] == thing.state and before[1] and before[1] != thing.life:
            self.wrong.append(f"{what}: {thing.name} is another: {before[1]} {thing.life}")

    # What is done

    def used(self, thing, states):
        return any(
            c.state in states and thing in [*c.uses, *(n for n, _ in c.joined)]
            for c in self.containers
        )

    @staticmethod
    def has_network(container):
        """None: that depends on how far a daemon had come."""
        own, known = container.uses[1], container.network_id
        if own.state is None or any(n.state is None for n, _ in container.joined):
            return False
        if not known:
            return True if known == "" else None
        return all(n.life[0] == ident for n, ident in [(own, known), *container.joined])

    @staticmethod
    def find_network(container, outcome):
        """One whose network was not there when it was made finds all of its networks by name at its start."""
        if container.network_id == "" and outcome == UNKNOWN:
            container.network_id = None
        elif container.network_id == "" and outcome == DONE:
            container.network_id = container.uses[1].life[0]
            container.joined = [(n, n.life[0]) for n, _ in container.joined]

    def body(self, thing):
        if thing.kind == "volume":
            return "/volumes/create", {"Name": thing.name}
        if thing.kind == "network":
            return "/networks/create", {"Name": thing.name}
        if thing.kind == "image":
            return f"/images/{IMAGE}/tag?repo={thing.name.split(':')[0]}", None
        volume, network = self.chance.choice(self.volumes), self.chance.choice(self.networks)
        thing.uses, thing.joined = [volume, network], []
        thing.network_id = network.life[0] if network.life else ""
        binds = [f"{volume.name}:/data"]
        host = {"Binds": binds, "NetworkMode": network.name}
        return f"/containers/create?name={thing.name}", {
            "Image": IMAGE,
            "Cmd": COMMAND,
            "HostConfig": host,
        }

    def make(self, thing):
        """(method, path, body, state if it succeeds, whether it can)"""
        path, body = self.body(thing)
        return "POST", path, body, "created" if thing.kind == "container" else "there", True

    def change(self, thing):
        path = f"/{thing.kind}s/{thing.name}"
        if thing.kind != "container":
            holders = LIVE if thing.kind == "network" else ["created", "exited", *LIVE]
            return "DELETE", path, None, None, not self.used(thing, holders)
        deed = self.chance.choice(["start", "stop", "restart", "remove", "pause", "unpause"])
        if deed == "remove":
            return "DELETE", path + "?force=1", None, None, True
        if deed == "stop":
            after = "exited" if thing.state in LIVE else thing.state
            return "POST", path + "/stop?t=0", None, after, True
        if deed in ("pause", "unpause"):
            before, after = ("running", "paused") if deed == "pause" else ("paused", "running")
            return "POST", f"{path}/{deed}", None, after, thing.state == before
        possible = self.has_network(thing)
        if (deed, thing.state) == ("start", "paused"):
            possible = False
        return "POST", f"{path}/{deed}?t=0", None, "running", possible

    def step(self):
        thing = self.chance.choice(self.things())
        if thing.kind == "container" and thing.state and self.chance.random() < JOINS:
            self.join_or_leave(thing)
            return
        before = thing.state
        method, path, body, after, possible = (
            self.make(thing) if before is None else self.change(thing)
        )
        if "/restart" in path:
            thing.life = ()
        if after == "running" and "/unpause" not in path:
            thing.uses[0].starts += 1
        outcome, answer = self.ask(method, path, body)
        what = f"{method} {path}: {outcome}"
        self.history.append(f"{what} {answer if outcome != DONE else ''}".strip())
        if outcome == REFUSED and possible:
            self.wrong.append(f"{what}, though nothing was in the way: {answer}")
        if outcome == DONE and possible is False:
            self.wrong.append(f"{what}, though it was not possible")
        if after == "running" and "/unpause" not in path:
            self.find_network(thing, outcome)
        allowed = {DONE: [after], REFUSED: [before], UNKNOWN: [before, after]}[outcome]
        if outcome == UNKNOWN and thing.kind == "container" and before:
            thing.life = ()
            allowed = [*allowed, "exited"]  # stopped, but not removed or started again
        self.settle(thing, allowed, what, twice=outcome == UNKNOWN)
        if thing.kind == "container":
            self.settle_volume(thing.uses[0], before is None and not thing.state, what)
            self.execute(thing)
        self.done += outcome == DONE

    def join_or_leave(self, thing):
        """Its second network, while it runs or not."""
        other = next(n for n in self.networks if n is not thing.uses[1])
        before = list(thing.joined)
        deed = "disconnect" if before else "connect"
        after = [] if before else [(other, other.life[0] if other.life else "")]
        what = f"{deed} {thing.name} and {other.name}"
        outcome, answer = self.ask(
            "POST", f"/networks/{other.name}/{deed}", {"Container": thing.name}
        )
        self.history.append(f"{what}: {outcome} {answer if outcome != DONE else ''}".strip())
        possible = before or other.state is not None  # a network that is gone can be left
        if outcome == (REFUSED if possible else DONE):
            self.wrong.append(f"{what}: {outcome}: {answer}")
        seen = self.networks_of(thing)
        allowed = {DONE: [after], REFUSED: [before], UNKNOWN: [before, after]}[outcome]
        thing.joined = next((j for j in allowed if seen == self.names(thing, j)), [])
        if seen != self.names(thing, thing.joined):
            self.wrong.append(f"{what}: {outcome}, and it is in {seen}")
        self.done += outcome == DONE

    @staticmethod
    def names(thing, joined):
        return {thing.uses[1].name, *(network.name for network, _ in joined)}

    def networks_of(self, thing):
        def answer():
            outcome, found = self.ask("GET", thing.path)
            return outcome == DONE and set(found["NetworkSettings"]["Networks"])

        return wait_for(f"the networks of {thing.name}", answer, SETTLED_S)

    def execute(self, thing):
        """
        In a container that runs: to the end with its own status, and all that it has said comes. Or the daemon has died
        and forgotten of it, or before it had begun.
        """
        if thing.state != "running":
            return
        status, lines = self.chance.randrange(1, 100), self.chance.randrange(LINES)
        attached = self.chance.random() < 0.5
        body = {"Cmd": ["sh", "-c", f"seq {lines}; exit {status}"], "AttachStdout": attached}
        daemon = self.cluster.daemon("m1")
        outcome, made = self.ask("POST", f"/containers/{thing.name}/exec", body)
        if outcome == DONE:
            ident = made["Id"]
            outcome, made = self.start_exec(ident, attached)
        if outcome != DONE:
            if outcome == REFUSED and made.status != 404:
                self.wrong.append(f"exec in {thing.name}, which runs: {made}")
            return

        def ended():
            outcome, found = self.ask("GET", f"/exec/{ident}/json")
            if outcome == REFUSED and found.status == 404:
                return (status,)
            return outcome == DONE and not found["Running"] and (found["ExitCode"],)

        found = wait_for(f"the end of what was executed in {thing.name}", ended, SETTLED_S)
        same = self.cluster.daemon("m1") == daemon  # as one that answers: it lives
        if attached and not same:
            return
        if found != (status,):
            self.wrong.append(f"exec in {thing.name}: it ended with {found[0]}, not {status}")
        if attached and payload(made) != "".join(f"{i + 1}\n" for i in range(lines)):
            self.wrong.append(f"exec in {thing.name}: {len(made)} bytes came of {lines} lines")

    def start_exec(self, ident, attached):
        """As `ask`; what it says until its end, if attached."""
        if not attached:
            return self.ask("POST", f"/exec/{ident}/start", {"Detach": True})
        connection = Connection(self.cluster.socket("m1"), ANSWER_S)
        headers = {"Content-Type": "application/json"}
        try:
            connection.request("POST", f"/exec/{ident}/start", '{"Detach": false}', headers)
            answer = connection.getresponse()
            got = answer.read()
        except (OSError, http.client.HTTPException) as error:
            return UNKNOWN, error
        finally:
            connection.close()
        if answer.status >= 400:
            return REFUSED, Refused(answer.status, got.decode())
        return DONE, got

    def settle_volume(self, volume, maybe, what):
        """A container makes the volume that it names, and never takes it along when it goes."""
        allowed = ["there", volume.state] if maybe else ["there"]
        self.settle(volume, allowed, f"{what}: its volume")
