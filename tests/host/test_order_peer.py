"""
Compares the consequences of each operation in each container state with those on dockerd 26.1.

Before the operation, clients wait for the container, follow its log, attach to it and run an exec in it. The comparison
covers the response, the state right after it, the order of events and of volume plugin calls, and which clients ended.
"""

import json
import re
import select
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import needs
import pytest
import startinglib
from apilib import call, get, request
from differences import unexplained
from enginelib import IMAGE
from waiting import let_pass, wait_for

pytestmark = [*needs.ENGINE, pytest.mark.peers]

V = "/v1.45"
STATES = ["created", "running", "paused", "restarting", "exited", "autoremove"]
SCRIPT = "trap 'echo last; exit 7' TERM; echo first; sleep 1000 & wait"
RUNS = 9  # after which the delay is 25 seconds

# The requests of each operation. @ stands for the container's name, and EXEC for an exec that has not been started.
OPERATIONS = {
    "start": ["POST /containers/@/start"],
    "stop": ["POST /containers/@/stop?t=25"],
    "timeout": ["POST /containers/@/stop?t=1&signal=WINCH"],
    "restart": ["POST /containers/@/restart?t=25"],
    "kill": ["POST /containers/@/kill"],
    "terminate": ["POST /containers/@/kill?signal=TERM"],
    "signal": ["POST /containers/@/kill?signal=WINCH"],
    "pause": ["POST /containers/@/pause"],
    "unpause": ["POST /containers/@/unpause"],
    "remove": ["DELETE /containers/@"],
    "force": ["DELETE /containers/@?force=1&v=1"],
    "exec": ['POST /containers/@/exec {"Cmd":["true"]}', 'POST /exec/EXEC/start {"Detach":true}'],
    "change": ['POST /containers/@/update {"CpuShares":100}', "POST /containers/@/resize?h=10&w=10",
               "POST /containers/@/rename?name=@-renamed"],
    "read": ["GET /containers/@/top", "GET /containers/@/stats?stream=0&one-shot=1", "GET /containers/@/changes",
             "GET /containers/@/logs?stdout=1", "GET /containers/@/export", "POST /commit?container=@"],
    "copy": ["GET /containers/@/archive?path=/data", "PUT /containers/@/archive?path=/data"],
}
# The events whose order is defined. dockerd reports an exit concurrently with a stop, a thaw and the exits of execs.
SEQUENCES = {
    "events": "(?!exec_|stop|unpause|connect|disconnect)",
    "stop-events": "kill|stop|start|restart",
    "pause-events": "pause|unpause|commit",
    "network-events": "connect|disconnect|start|destroy",
    "exec-events": "exec_",
}
CLIENTS = {
    **{f"wait-{c}": f"POST /containers/@/wait?condition={c}" for c in ("not-running", "next-exit", "removed")},
    "log": "GET /containers/@/logs?stdout=1&follow=1",
    "attach": "POST /containers/@/attach?stdout=1&stream=1",
}


class Scenario:
    """One container, with a plugin's volume of the same name."""

    def __init__(self, engine, plugin, name):
        self.engine, self.plugin, self.name = engine, plugin, name
        self.id, self.path, self.execs = None, None, {}

    def enter(self, state):
        engine = self.engine
        self.id = call(engine, "POST", f"{V}/containers/create?name={self.name}", {
            "Image": IMAGE, "Cmd": ["sh", "-c", f"[ -e /data/fail ] && exit 3; {SCRIPT}"], "HostConfig": {
                "Binds": [f"{self.name}:/data"], "VolumeDriver": "fake",
                "AutoRemove": state == "autoremove",
                "RestartPolicy": {"Name": "always" if state == "restarting" else "no"}}})["Id"]
        self.path = f"{V}/containers/{self.id}"
        if state == "created":
            return
        if state == "restarting":
            fail = self.plugin.path(self.name) / "fail"
            fail.touch()
            before = self.unmounts()
            call(engine, "POST", f"{self.path}/start")
            wait_for("a long restart delay", lambda: self.unmounts() >= before + RUNS, 300, every=0.5)
            wait_for("the exit", lambda: "restarting" in self.state())
            fail.unlink()
            return
        call(engine, "POST", f"{self.path}/start")
        wait_for("the trap", lambda: b"first" in request(engine, "GET", f"{self.path}/logs?stdout=1").data)
        for kind, command in {"running": ["sleep", "1000"], "created": ["true"]}.items():
            self.execs[kind] = call(engine, "POST", f"{self.path}/exec", {"Cmd": command})["Id"]
        call(engine, "POST", f"{V}/exec/{self.execs['running']}/start", {"Detach": True})
        wait_for("the exec", lambda: get(engine, f"{V}/exec/{self.execs['running']}/json")["Pid"])
        if state in ("paused", "exited"):
            call(engine, "POST", f"{self.path}/{'pause' if state == 'paused' else 'stop'}")

    def unmounts(self):
        return sum(body["Name"] == self.name for body in self.plugin.called("Unmount"))

    def expand(self, line):
        method, path, *body = line.replace("@", self.name).replace("EXEC", self.execs.get("created", "none")).split()
        return method, V + path, "".join(body).encode()

    def connect(self, line):
        client = socket.socket(socket.AF_UNIX)
        client.connect(str(self.engine.sock))
        method, path, _ = self.expand(line)
        client.sendall(f"{method} {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n".encode())
        assert select.select([client], [], [], 60)[0], line
        return client

    def members(self, path, names):
        response = request(self.engine, "GET", f"{path}/json")
        found = json.loads(response.data)
        return [{**found, **found.get("State", {})}[name] for name in names] if response.status == 200 else "absent"

    def state(self):
        return self.members(self.path, ["Status", "Running", "Paused", "Restarting", "ExitCode"])

    def events(self, since):
        lines = request(self.engine, "GET", f"{V}/events?since={since:.6f}&until={time.time():.6f}").data.splitlines()
        return [" ".join([e["Action"].split(":")[0], *filter(None, map(e["Actor"]["Attributes"].get,
                                                                       ("signal", "exitCode")))])
                for e in map(json.loads, lines) if self.id in (e["Actor"]["ID"], *e["Actor"]["Attributes"].values())]

    def operate(self, operation):
        with ExitStack() as stack:
            clients = {name: stack.enter_context(self.connect(line)) for name, line in CLIENTS.items()}
            let_pass(1, "dockerd reports some events after its response")
            since, calls = time.time(), len(self.plugin.calls)
            seen = {"status": [request(self.engine, *self.expand(line)).status for line in OPERATIONS[operation]]}
            if operation != "terminate" and "autoremove" not in self.name:  # these take effect after the response
                seen["state-at-response"] = self.state()
            let_pass(3, "no event shows that a client will stay connected")
            if "removing" in self.state():
                wait_for("the removal", lambda: "destroy" in self.events(since))
                let_pass(1, "dockerd reports some events after its response")
            seen["state"] = self.state()
            events = self.events(since)
            for name, pattern in SEQUENCES.items():
                seen[name] = [event for event in events if re.match(pattern, event)]
            seen["restart-count"] = self.members(self.path, ["RestartCount"])
            seen["plugin"] = [method for method, body in self.plugin.calls[calls:]
                              if method not in ("Get", "Path") and (body or {}).get("Name") == self.name]
            for kind, run in self.execs.items():
                seen[f"exec-{kind}"] = self.members(f"{V}/exec/{run}", ["Running", "ExitCode"])
            return {**seen, **{name: received(client) for name, client in clients.items()}}


def received(client):
    """Returns the status, exit code and output that the client has received, and whether its response has ended."""
    data, piece = b"", True
    while piece and select.select([client], [], [], 0)[0]:
        piece = client.recv(65536)
        data += piece
    words = re.findall(r'(?<=HTTP/1.1 )\d+|(?<="StatusCode":)-?\d+|first|last', data.decode("latin-1"))
    return " ".join([*words, "open" if piece else "ended"])


def observe(engine, state):
    """Runs all operations at once, each on a container of its own."""
    def run(operation):
        scenario = Scenario(engine, plugin, f"{state}-{operation}")
        try:
            scenario.enter(state)
            return {f"{state}.{operation}.{name}": value for name, value in scenario.operate(operation).items()}
        finally:
            request(engine, "DELETE", f"{scenario.path}?force=1")

    plugin = startinglib.start_plugin(engine)
    try:
        with ThreadPoolExecutor(len(OPERATIONS)) as pool:
            return {name: value for seen in pool.map(run, OPERATIONS) for name, value in seen.items()}
    finally:
        plugin.stop()


@pytest.mark.parametrize("state", STATES)
def test_each_operation_has_the_same_consequences(daemon, dockerd, state):
    ours, theirs = observe(daemon, state), observe(dockerd, state)
    lines = unexplained("Container operations", [(n, ours[n], theirs[n]) for n in theirs if ours[n] != theirs[n]])
    assert not lines, "\n".join(lines)


@pytest.mark.parametrize("state", startinglib.STATES)
def test_each_request_during_a_start_has_the_same_result(daemon, dockerd, state):
    ours, theirs = startinglib.observe_start(daemon, state), startinglib.observe_start(dockerd, state)
    found = [(f"{state}.{n}.result", ours[n], theirs[n]) for n in theirs if ours[n] != theirs[n]]
    lines = unexplained("Container operations", found)
    assert not lines, "\n".join(lines)
