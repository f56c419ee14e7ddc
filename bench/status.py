"""
The time of `shoal status` with 100,000 tasks.

No node is eligible for the tasks. That is the slow case, because a healthy service's tasks are not visited.
"""

import statistics
import subprocess
import time
from collections.abc import Iterator
from typing import Any

import engines
from measures import FIGURES, measure, since_ms

SERVICES = 100
REPLICAS, REPLICAS_BRIEF = 1000, 5
PING_PAUSE_S = 0.001

FIGURES.update({
    "status_100k": ("ms", statistics.median),
    "status_slowest_ping": ("ms", statistics.median),
})


def all_pending(api: Any) -> bool:
    """Returns whether every service is down and the managers have stopped writing."""
    def version() -> str:
        api.connection.request("GET", "/nodes")
        response = api.connection.getresponse()
        response.read()
        return str(response.getheader("X-Shoal-Version"))

    before = version()
    time.sleep(1)
    return version() == before and bool(api.ask("GET", "/problems")["Critical"] == SERVICES)


def status(target: Any) -> Iterator[dict[str, float]]:
    """`shoal status` with 100,000 pending tasks, and the slowest other request meanwhile"""
    hosts = engines.Hosts(1, target.daemon, "--workers=0")
    try:
        api = hosts.api()
        image, node = api.image(), hosts.nodes[0]
        for i in range(SERVICES):
            api.ask("POST", "/services/create", {
                "Name": f"s{i}", "Mode": {"Replicated": {"Replicas": REPLICAS_BRIEF if target.brief else REPLICAS}},
                "TaskTemplate": {"ContainerSpec": {"Image": image}, "Placement": {"Constraints": ["node.id==none"]}}})
        engines.wait_until("all tasks are pending", lambda: all_pending(api), 0.1)
        while True:
            target.wait_calm()
            begin, slowest = time.perf_counter(), 0.0
            with subprocess.Popen([target.cli, "-H", f"unix://{node.socket}", "status"], stdout=subprocess.PIPE) as cli:
                while cli.poll() is None:
                    sent = time.perf_counter()
                    api.ask("GET", "/access/self")
                    slowest = max(slowest, since_ms(sent))
                    time.sleep(PING_PAUSE_S)
                ms = since_ms(begin)
                if cli.communicate()[0].count(b"[service-down") != SERVICES:
                    raise RuntimeError("`shoal status` does not list every service")
            yield {"status_100k": ms, "status_slowest_ping": slowest}
    finally:
        hosts.down()


measure(hosts=1, rounds=10, alone=True, on_request=True)(status)
