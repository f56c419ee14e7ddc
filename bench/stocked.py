"""
The cost of one operation on a host with 20,000 stopped containers, and on one with 20.

The two hosts take turns, so that both see the same disk and the same load. All containers use the same image, volume
and network as the one that is measured. A result whose name ends in `_growth` is the first cost divided by the second.
"""

import contextlib
import statistics
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import engines
from measures import FIGURES, NAMES, measure, status_kb

FEW, MANY, MANY_BRIEF = 20, 20_000, 40
CLIENTS = 16
TURNS, TURNS_BRIEF = 40, 2
IDLE_S, IDLE_BRIEF_S = 20, 0.1  # The daemon's periodic checks come every 10 s.
VOLUME = "stock"
OPERATIONS = ("create", "update", "rename", "connect", "start", "remove", "volume_create", "volume_remove",
              "network_create", "network_inspect", "network_remove", "ps", "info")

for operation in OPERATIONS:
    FIGURES[f"stocked_{operation}"] = ("ms", statistics.median)
    FIGURES[f"stocked_{operation}_growth"] = ("ratio", statistics.median)
    FIGURES[f"stocked_{operation}_cpu_growth"] = ("ratio", statistics.median)
for size in ("few", "many"):
    FIGURES[f"stocked_{size}_idle"] = ("percent", statistics.median)
    FIGURES[f"stocked_{size}_startup"] = ("ms", statistics.median)
    FIGURES[f"stocked_{size}_memory"] = ("MB", statistics.median)


class Host:
    """A host with stopped containers, and the costs that were measured on it, in milliseconds."""

    def __init__(self, hosts: Any, containers: int) -> None:
        self.hosts, self.node, self.api = hosts, hosts.nodes[0], hosts.api()
        self.body = {"Image": self.api.image(), "Labels": {"kind": "stock"}, "HostConfig": {"Binds": [f"{VOLUME}:/v"]}}
        self.wall: dict[str, list[float]] = defaultdict(list)
        self.cpu: dict[str, list[float]] = defaultdict(list)
        self.api.ask("POST", "/volumes/create", {"Name": VOLUME})
        with ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(self.stock, (len(range(i, containers, CLIENTS)) for i in range(CLIENTS))))
        self.pid: int = self.node.daemon()[0]

    def stock(self, containers: int) -> None:
        api = self.hosts.api()
        for _ in range(containers):
            api.ask("POST", "/containers/create", self.body)

    def cpu_ms(self) -> float:
        """Returns the CPU time of all of the daemon's threads, from the clock that clock_getcpuclockid(3) names."""
        return time.clock_gettime(~self.pid << 3 | 2) * 1000

    def timed(self, operation: str, method: str, path: str, body: Any = None) -> Any:
        cpu, start = self.cpu_ms(), time.perf_counter()
        answer = self.api.ask(method, path, body)
        self.wall[operation].append((time.perf_counter() - start) * 1000)
        self.cpu[operation].append(self.cpu_ms() - cpu)
        return answer

    def turn(self) -> None:
        """Does each operation once, and leaves the host as it was."""
        name = next(NAMES)
        self.timed("volume_create", "POST", "/volumes/create", {"Name": name})
        self.timed("volume_remove", "DELETE", f"/volumes/{name}")
        self.timed("network_create", "POST", "/networks/create", {"Name": name})
        container = "/containers/" + self.timed("create", "POST", "/containers/create", self.body)["Id"][:12]
        self.timed("update", "POST", f"{container}/update", {"CpuShares": 512})
        self.timed("rename", "POST", f"{container}/rename?name={name}")
        self.timed("start", "POST", f"{container}/start")
        self.timed("connect", "POST", f"/networks/{name}/connect", {"Container": name})
        self.timed("network_inspect", "GET", f"/networks/{name}")
        self.timed("ps", "GET", "/containers/json")
        self.timed("info", "GET", "/info")
        self.timed("remove", "DELETE", f"{container}?force=1")
        self.timed("network_remove", "DELETE", f"/networks/{name}")

    def restart(self) -> float:
        """Returns the time from starting the killed daemon until it has listed its running containers."""
        self.hosts.kill(self.node)
        start = time.perf_counter()
        self.node.start()
        self.api.ask("GET", "/containers/json")
        self.pid = self.node.daemon()[0]
        return (time.perf_counter() - start) * 1000


def operation_costs(few: Host, many: Host, turns: int) -> dict[str, float]:
    for host in few, many:
        host.wall.clear()
        host.cpu.clear()
    for _ in range(turns):
        few.turn()
        many.turn()
    found = {}
    for operation in OPERATIONS:
        name, wall = f"stocked_{operation}", statistics.median(many.wall[operation])
        found[name] = wall
        found[f"{name}_growth"] = wall / statistics.median(few.wall[operation])
        found[f"{name}_cpu_growth"] = statistics.median(many.cpu[operation]) / statistics.median(few.cpu[operation])
    return found


def daemon_costs(hosts: dict[str, Host], idle_s: float) -> dict[str, float]:
    before = {size: host.cpu_ms() for size, host in hosts.items()}
    time.sleep(idle_s)
    found = {f"stocked_{size}_idle": (host.cpu_ms() - before[size]) / idle_s / 10 for size, host in hosts.items()}
    for size, host in hosts.items():
        found[f"stocked_{size}_memory"] = status_kb(host.pid, "status", "VmRSS") / 1000
        found[f"stocked_{size}_startup"] = host.restart()
    return found


def stocked(target: Any) -> Iterator[dict[str, float]]:
    """one operation, the idle daemon and its startup with 20,000 stopped containers, and with 20"""
    with contextlib.ExitStack() as stack:
        hosts = {}
        for size, containers in ("few", FEW), ("many", MANY_BRIEF if target.brief else MANY):
            made = engines.Hosts(1, target.daemon, "--workers=0")
            stack.callback(made.down)
            hosts[size] = Host(made, containers)
        while True:
            target.wait_calm()
            yield {**operation_costs(hosts["few"], hosts["many"], TURNS_BRIEF if target.brief else TURNS),
                   **daemon_costs(hosts, IDLE_BRIEF_S if target.brief else IDLE_S)}


measure(hosts=1, rounds=1, alone=True, on_request=True)(stocked)
