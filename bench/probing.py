"""
How fast an unready task leaves the load balancers, and the share of a weighted canary.
"""

import statistics
import time
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import engines
from measures import FIGURES, measure
from traffic import PORT, PUBLISHED, Overlay, Way, ask, on, publishing, wait_open

CONNECTIONS, CONNECTIONS_BRIEF = 10_000, 200
NS_PER_S = 10**9

FIGURES.update({
    "unready_withdrawn": ("ms", statistics.median),
    "unready_withdrawn_max": ("ms", max),
    "canary_vip": ("percent", statistics.median),
    "canary_port": ("percent", statistics.median),
})


def ways_to(overlay: Any, service: Any, port: int) -> list[Any]:
    """Returns the virtual address from each node, and then each node's published port."""
    ways = [Way(overlay.clients(node)[0], service.vip, PORT) for node in overlay.nodes]
    ways += [Way(overlay.hub, node.address, port) for node in overlay.nodes]
    wait_open(ways)
    return ways


def unready(target: Any) -> Iterator[dict[str, float]]:
    """from a failed readiness probe until no virtual address or published port of three nodes leads to its task"""
    def reach(count: int) -> bool:
        return all(len({ask(way) for _ in range(3)}) == count for way in ways)

    with Overlay(target) as overlay:
        port, node = next(PUBLISHED), overlay.nodes[-1]
        container = overlay.creation(0)[2]["TaskTemplate"]["ContainerSpec"]
        container["Labels"]["shoal.ready.cmd"] = "test ! -e /unready"
        container["Healthcheck"] = {"Interval": NS_PER_S // 2}
        service = overlay.service(2, {"ContainerSpec": container, **on(node)}, **publishing(port))
        ways = ways_to(overlay, service, port)
        status = target.api.tasks(service.id)[0]["Status"]["ContainerStatus"]
        marker = Path(f"/proc/{status['PID']}/root/unready")
        while True:
            overlay.wait("both tasks answer", lambda: reach(2))
            since = time.time()
            marker.touch()
            engines.wait_until("one task answers", lambda: reach(1), 0.002)
            removed = time.time()
            state = target.hosts.api(node).ask("GET", f"/containers/{status['ContainerID']}/json")["State"]
            ends = [datetime.fromisoformat(r["End"]).timestamp() for r in state["Readiness"]["Log"] if r["ExitCode"]]
            marker.unlink()
            ms = (removed - min(end for end in ends if end > since)) * 1000
            yield {"unready_withdrawn": ms, "unready_withdrawn_max": ms}


def canary(target: Any) -> Iterator[dict[str, float]]:
    """the share of 10,000 connections that a canary with weight 5 gets; a loss during its promotion is an error"""
    def share(way: Any) -> float:
        return 100 * sum(bool(ask(way) > since) for _ in range(count)) / count

    def is_promoted() -> bool:
        try:
            answers = [ask(way) for way in ways * 10]
        except OSError as error:
            raise RuntimeError("the promotion has lost a connection") from error
        return bool(min(answers) > since and api.ask("GET", path)["Deployment"]["State"] == "succeeded")

    with Overlay(target) as overlay:
        api, port, count = target.api, next(PUBLISHED), CONNECTIONS_BRIEF if target.brief else CONNECTIONS
        service = overlay.service(4, Labels={"shoal.canary": "1", "shoal.canary.weight": "5"},
                                  UpdateConfig={"Parallelism": 1, "Monitor": NS_PER_S // 10}, **publishing(port))
        ways, path = ways_to(overlay, service, port), f"/services/{service.id}"
        while True:
            overlay.wait("it has settled", lambda: api.ask("GET", path)["Deployment"]["State"] == "succeeded")
            since, now = time.monotonic_ns(), api.ask("GET", path)
            now["Spec"]["TaskTemplate"]["ForceUpdate"] += 1
            api.ask("POST", f"{path}/update?version={now['Version']['Index']}", now["Spec"])
            overlay.wait("it holds", lambda: api.ask("GET", path)["Deployment"]["State"] == "holding")
            overlay.wait("the canary answers", lambda: all(any(ask(way) > since for _ in range(40)) for way in ways))
            figures = {"canary_vip": share(ways[0]), "canary_port": share(ways[-1])}
            api.ask("POST", f"{path}/promote")
            engines.wait_until("the promotion ends", is_promoted, 0)
            yield figures


measure(hosts=1, rounds=20, alone=True, workers=lambda _: 2)(unready)
measure(hosts=1, rounds=1, alone=True, workers=lambda _: 2)(canary)
