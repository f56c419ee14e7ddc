"""
The cost of one write to a swarm that has 20,000 objects of each kind, beside one that has 20.

Two daemons hold the two swarms and take turns, so that both meet the same noise. Each write has two
costs: the time until its response, and the daemon's CPU time, which includes what its controllers
and its agent do afterwards. Objects are named in turn by their ID, an ID prefix and their name.
"""

import contextlib
import ipaddress
import itertools
import json
import statistics
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import engines
from measures import FIGURES, measure, status_kb

FEW, MANY, MANY_BRIEF = 20, 20_000, 40
BATCH, BATCH_BRIEF = 12, 3  # objects that a round creates, updates and removes
CLIENTS = 32  # that fill a swarm
REAPER_S = 0.55  # A removed service is deleted 250 ms later, and its template after as long again.
QUIET_S = 0.005
IMAGE = "example.invalid/web@sha256:" + "0" * 64  # never pulled or resolved: it has a digest and no task
STACK = "com.docker.stack.namespace"
FIRST_PORT, SPARE_PORT, RANGE_PORTS = 1024, 40_000, 100
Json = dict[str, Any]


def subnet(number: int) -> str:
    return f"{ipaddress.ip_address('100.64.0.0') + 64 * number}/26"


def network(name: str, stack: str, given: int | None) -> Json:
    ipam = {} if given is None else {"IPAM": {"Config": [{"Subnet": subnet(given)}]}}
    return {"Name": name, "Driver": "overlay", "Labels": {STACK: stack}, **ipam}


def secret(name: str, stack: str) -> Json:
    return {"Name": name, "Labels": {STACK: stack}, "Data": "c2VjcmV0"}


def service(name: str, ports: Iterable[int] = ()) -> Json:
    """A service without tasks. Port 0 is chosen by the swarm."""
    return {"Name": name, "TaskTemplate": {"ContainerSpec": {"Image": IMAGE}},
            "Mode": {"Replicated": {"Replicas": 0}},
            "EndpointSpec": {"Ports": [{"TargetPort": port or 80, "PublishedPort": port} for port in ports]}}


class Swarm:
    """One daemon. Object `i` of each kind is called sJ_I and is in the stack sJ, which has ten of each."""

    def __init__(self, hosts: Any, size: int) -> None:
        self.api: Any = hosts.api()
        self.pid: int = hosts.processes(hosts.nodes[0], hosts.daemon)[0]
        self.size = size
        names = [(i, f"s{i // 10}_{i}", f"s{i // 10}") for i in range(size)]
        self.fill("networks", (network(name, stack, i if i % 2 else None) for i, name, stack in names))
        self.secrets = self.fill("secrets", (secret(name, stack) for _, name, stack in names))
        self.configs = self.fill("configs", (secret(name, stack) for _, name, stack in names))
        self.fill("services", (self.stack_service(name, i, [FIRST_PORT + i if i % 10 else 0]) for i, name, _ in names))
        self.token: str = self.api.ask("POST", "/tokens/create", {
            "Name": "deploy", "Role": "deploy", "Stacks": ["s0"],
            "Grants": ["image=example.invalid", "network=s1_10"]})["Token"]
        self.node: str = self.api.ask("GET", "/nodes")[0]["ID"]
        self.settle(0.1)

    def stack_service(self, name: str, like: int, ports: Iterable[int] = ()) -> Json:
        """A service as `stack deploy` creates it, with the network, the secret and the config `like`."""
        spec, stack, other = service(name, ports), f"s{like // 10}", f"s{like // 10}_{like}"
        file = {"Name": "file", "UID": "0", "GID": "0", "Mode": 0o444}
        spec["Labels"] = {STACK: stack, "tier": "web"}
        spec["TaskTemplate"]["Networks"] = [{"Target": other}]
        spec["TaskTemplate"]["ContainerSpec"] |= {
            "Secrets": [{"SecretID": self.secrets[like], "SecretName": other, "File": file}],
            "Configs": [{"ConfigID": self.configs[like], "ConfigName": other, "File": file}]}
        return spec

    def fill(self, kind: str, bodies: Iterator[Json]) -> list[str]:
        """Creates the objects through many connections, and returns their IDs."""
        ids: list[str] = []
        with contextlib.ExitStack() as stack:
            clients: list[Any] = [stack.enter_context(contextlib.closing(
                engines.Connection(self.api.path, engines.WAIT_S))) for _ in range(CLIENTS)]
            while batch := list(itertools.islice(bodies, CLIENTS)):
                for client, body in zip(clients, batch):
                    client.request("POST", f"/{kind}/create", json.dumps(body).encode(),
                                   {"Content-Type": "application/json"})
                ids += [created_id(response(client)) for client in clients[:len(batch)]]
        return ids

    def write(self, request: "Request", scoped: bool) -> tuple[float, Json]:
        """Returns the time until the response in ms, and its body."""
        headers = {"Content-Type": "application/json", **({"Authorization": f"Bearer {self.token}"} if scoped else {})}
        body = json.dumps(request.body).encode() if request.body else None
        start = time.perf_counter()
        self.api.connection.request(request.method, request.path, body, headers)
        answer = response(self.api.connection)
        return (time.perf_counter() - start) * 1000, answer

    def cpu_ms(self) -> float:
        """Reads the daemon's CPU clock (clock_getcpuclockid(3)), which includes threads that have exited."""
        return time.clock_gettime(~self.pid << 3 | 2) * 1000

    def settle(self, span: float = QUIET_S) -> float:
        """Waits until the daemon has been nearly idle for `span` seconds, and returns its CPU time in ms."""
        def is_idle() -> bool:
            before = self.cpu_ms()
            time.sleep(span)
            return self.cpu_ms() - before < span * 1000 / 20 and not is_runnable(self.pid)
        engines.wait_until("the daemon is idle", is_idle, 0)
        return self.cpu_ms()


def is_runnable(pid: int) -> bool:
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "R"


def response(connection: Any) -> Json:
    answer = connection.getresponse()
    text = answer.read()
    if answer.status >= 400:
        raise engines.Refused(f"{answer.status}: {text.decode(errors='replace')}")
    return dict(json.loads(text)) if text.strip() else {}


def created_id(answer: Json) -> str:
    return str(answer.get("ID") or answer["Id"])


@dataclass
class Request:
    method: str
    path: str
    body: Json | None = None


@dataclass
class Shape:
    """A kind of object, and the body that creates one from a swarm, a name and a number below BATCH."""
    kind: str
    body: Callable[[Swarm, str, int], Json]
    scoped: bool = False

    def writes(self) -> tuple[str, ...]:
        return ("create", "remove") if self.kind == "networks" else ("create", "update", "remove")


SHAPES = {
    "service": Shape("services", lambda swarm, name, i: service(name)),
    "stack_service": Shape("services", lambda swarm, name, i: swarm.stack_service(name, i)),
    "fixed_port": Shape("services", lambda swarm, name, i: service(name, [SPARE_PORT + i])),
    "chosen_port": Shape("services", lambda swarm, name, i: service(name, [0])),
    "port_range": Shape("services", lambda swarm, name, i: service(
        name, range(SPARE_PORT + i * RANGE_PORTS, SPARE_PORT + (i + 1) * RANGE_PORTS))),
    "scoped_service": Shape("services", lambda swarm, name, i: swarm.stack_service(name, i % 10), scoped=True),
    "network": Shape("networks", lambda swarm, name, i: network(name, "s0", None)),
    "subnet": Shape("networks", lambda swarm, name, i: network(name, "s0", swarm.size + i)),
    "secret": Shape("secrets", lambda swarm, name, i: secret(name, "s0")),
    "config": Shape("configs", lambda swarm, name, i: secret(name, "s0")),
}

for write in ["node_update", *(f"{name}_{verb}" for name, shape in SHAPES.items() for verb in shape.writes())]:
    for figure, unit in ("few", "ms"), ("many", "ms"), ("growth", "ratio"):
        FIGURES[f"crowded_{write}_{figure}"] = FIGURES[f"crowded_{write}_cpu_{figure}"] = (unit, statistics.median)


def relabel(swarm: Swarm, kind: str, ref: str) -> Request:
    """Returns the request that changes a label of an object."""
    now = swarm.api.ask("GET", f"/{kind}/{ref}")
    now["Spec"].setdefault("Labels", {})["version"] = str(now["Version"]["Index"])
    return Request("POST", f"/{kind}/{ref}/update?version={now['Version']['Index']}", now["Spec"])


def costs(swarm: Swarm, requests: Iterable[Request], scoped: bool = False,
          wait: float = 0) -> tuple[tuple[float, float], list[Json]]:
    """Returns the median time and the mean CPU time of the requests in ms, and their responses."""
    before = swarm.settle()
    times, answers = zip(*(swarm.write(request, scoped) for request in requests))
    time.sleep(wait)
    return (statistics.median(times), (swarm.settle() - before) / len(times)), list(answers)


def life(swarm: Swarm, shape: Shape, batch: int, wait: float) -> Iterator[tuple[float, float]]:
    """Yields the costs of each of the shape's writes."""
    names = [f"s0_new{i}" for i in range(batch)]
    cost, answers = costs(swarm, [Request("POST", f"/{shape.kind}/create", shape.body(swarm, name, i))
                                  for i, name in enumerate(names)], shape.scoped)
    yield cost
    refs = [(full, full[:12], names[i])[i % 3] for i, full in enumerate(map(created_id, answers))]
    if "update" in shape.writes():
        yield costs(swarm, [relabel(swarm, shape.kind, ref) for ref in refs], shape.scoped)[0]
    yield costs(swarm, [Request("DELETE", f"/{shape.kind}/{ref}") for ref in refs], shape.scoped,
                wait if shape.kind in ("services", "networks") else 0)[0]


def compare(write: str, few: tuple[float, float], many: tuple[float, float]) -> dict[str, float]:
    return {f"crowded_{write}{cost}_{figure}": value
            for cost, small, large in zip(("", "_cpu"), few, many)
            for figure, value in (("few", small), ("many", large), ("growth", large / small))}


def crowded(target: Any) -> Iterator[dict[str, float]]:
    """one service, network, secret, config or node is written among 20,000 of each kind, and among 20"""
    batch, wait = (BATCH_BRIEF, 0) if target.brief else (BATCH, REAPER_S)
    with contextlib.ExitStack() as stack:
        swarms = []
        for size in FEW, MANY_BRIEF if target.brief else MANY:
            hosts = engines.Hosts(1, target.daemon)
            stack.callback(hosts.down)
            swarms.append(Swarm(hosts, size))
        while True:
            figures: dict[str, float] = {}
            for name, shape in SHAPES.items():
                for verb, few, many in zip(shape.writes(), *(life(swarm, shape, batch, wait) for swarm in swarms)):
                    figures |= compare(f"{name}_{verb}", few, many)
            yield figures | compare("node_update", *(
                costs(swarm, (relabel(swarm, "nodes", swarm.node) for _ in range(batch)))[0] for swarm in swarms))


measure(hosts=1, rounds=9, alone=True, on_request=True)(crowded)

# Memory

NETWORKS_FEW = 1000  # The Raft log, the watch history and the audit log still have every change.
SETTLE_S = 12  # A quiet daemon returns freed memory within LIMIT_HEAP_TRIM_MS.
SETTLE_BRIEF_S = 4
FIGURES["network_memory_few"] = FIGURES["network_memory_many"] = ("KB", statistics.median)


def network_memory(target: Any) -> Iterator[dict[str, float]]:
    """a manager's resident memory for each of 1,000 and of 20,000 overlay networks with one service and no task"""
    counts = {"few": 200, "many": 400} if target.brief else {"few": NETWORKS_FEW, "many": MANY}
    while True:
        figures, made = {}, 0
        with contextlib.ExitStack() as stack:
            hosts = engines.Hosts(1, target.daemon)
            stack.callback(hosts.down)
            api, pid = hosts.api(), hosts.processes(hosts.nodes[0], hosts.daemon)[0]
            time.sleep(SETTLE_BRIEF_S if target.brief else SETTLE_S)
            before = status_kb(pid, "status", "VmRSS")
            for figure, count in counts.items():
                for i in range(made, count):
                    api.ask("POST", "/networks/create", {"Name": f"n{i}", "Driver": "overlay"})
                    spec = service(f"s{i}")
                    spec["TaskTemplate"]["Networks"] = [{"Target": f"n{i}"}]
                    api.ask("POST", "/services/create", spec)
                made = count
                engines.wait_until("the last service has its address",
                                   lambda: api.ask("GET", f"/services/s{made - 1}")["Endpoint"].get("VirtualIPs"))
                time.sleep(0 if target.brief else SETTLE_S)
                figures[f"network_memory_{figure}"] = (status_kb(pid, "status", "VmRSS") - before) / count
        yield figures


measure(hosts=1, rounds=1, alone=True, on_request=True)(network_memory)
