"""Sends requests to containers whose start is held up by a volume plugin."""

import json
import re
import socket
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from apilib import Dockerd, call, get, request
from enginelib import IMAGE
from pluginlib import SOCKETS, Plugin, plugin_root
from waiting import let_pass, wait_for

V = "/v1.45"
STATES = ["being-started", "being-restarted", "failing-to-start"]
# @ stands for the container's ID.
REQUESTS = {
    "start": "POST /containers/@/start",
    "stop": "POST /containers/@/stop",
    "restart": "POST /containers/@/restart",
    "kill": "POST /containers/@/kill",
    "signal": "POST /containers/@/kill?signal=WINCH",
    "pause": "POST /containers/@/pause",
    "remove": "DELETE /containers/@",
    "force": "DELETE /containers/@?force=1",
    "exec": 'POST /containers/@/exec {"Cmd":["true"]}',
    "update": 'POST /containers/@/update {"CpuShares":100}',
    "resize": "POST /containers/@/resize?h=10&w=10",
    "rename": "POST /containers/@/rename?name=renamed-@",
    "top": "GET /containers/@/top",
    "stats": "GET /containers/@/stats?stream=0&one-shot=1",
    "commit": "POST /commit?container=@",
    "copy": "GET /containers/@/archive?path=/data",
    "wait": "POST /containers/@/wait",
    "log": "GET /containers/@/logs?stdout=1&follow=1",
    "attach": "POST /containers/@/attach?stdout=1&stream=1",
}
STREAMS = ("wait", "log", "attach")  # these end with the run
SCRIPT = "until [ -e /data/end ]; do sleep 0.5; done; echo last; exit 7"


def start_plugin(engine):
    own_run = isinstance(engine, Dockerd)
    root = Path(f"/proc/{engine.process.pid}/root") if own_run else plugin_root(engine.root / "exec")
    return Plugin(root / SOCKETS / "fake.sock", engine.root / "plugin").start()


def send(engine, line, container):
    method, path, *body = line.replace("@", container).split()
    body = "".join(body)
    client = socket.socket(socket.AF_UNIX)
    client.settimeout(120)
    client.connect(str(engine.sock))
    client.sendall(f"{method} {V}{path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Type: application/json\r\n"
                   f"Content-Length: {len(body)}\r\n\r\n{body}".encode())
    return client


def response(client, whole=True):
    """Returns the status, and the exit code, output or sign of a process that the body has."""
    with client, client.makefile("rb") as stream:
        data = (stream.read() if whole else stream.readline()).decode("latin-1")
    words = re.findall(r'(?<=HTTP/1.1 )\d+|(?<="StatusCode":)-?\d+|last\n|(?<="pids_stats":\{")current', data)
    return " ".join(map(str.strip, words))


def observe_start(engine, state, names=REQUESTS):
    """Returns the response to each request, and the status of its container after it."""
    def create(name):
        container = call(engine, "POST", f"{V}/containers/create", {
            "Image": IMAGE, "Cmd": ["/missing"] if state == "failing-to-start" else ["sh", "-c", SCRIPT],
            "StopSignal": "KILL", "HostConfig": {"Binds": [f"{state}-{name}:/data"], "VolumeDriver": "fake"}})["Id"]
        if state == "being-restarted":
            call(engine, "POST", f"{V}/containers/{container}/start")
        return container

    def result(name):
        response(starts[name])
        if name in STREAMS:
            (plugin.path(f"{state}-{name}") / "end").touch()
        # dockerd does not end the attachment if the start fails.
        text = response(clients[name], whole=(state, name) != ("failing-to-start", "attach"))
        if name in STREAMS:
            call(engine, "POST", f"{V}/containers/{containers[name]}/wait")
        found = json.loads(request(engine, "GET", f"{V}/containers/{containers[name]}/json").data)
        return f"{text}, {found.get('State', {}).get('Status', 'absent')}"

    plugin, containers = start_plugin(engine), {}
    try:
        with ThreadPoolExecutor(len(names)) as pool:
            containers = dict(zip(names, pool.map(create, names)))
            mounts = len(plugin.called("Mount"))
            plugin.hang("Mount")
            verb = "restart" if state == "being-restarted" else "start"
            starts = {name: send(engine, REQUESTS[verb], containers[name]) for name in names}
            wait_for("every start to mount", lambda: len(plugin.called("Mount")) == mounts + len(names), 120)
            clients = {name: send(engine, REQUESTS[name], containers[name]) for name in names}
            get(engine, "/version")
            let_pass(0.5, "nothing shows that a request is waiting")
            plugin.heal()
            return dict(zip(names, pool.map(result, names)))
    finally:
        plugin.heal()
        for container in containers.values():
            request(engine, "DELETE", f"{V}/containers/{container}?force=1")
        plugin.stop()
