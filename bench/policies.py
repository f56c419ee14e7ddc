"""
What network policies cost in throughput and in new connections.

Each compared path has an overlay of its own, because one policy turns on the source guard for a whole overlay.
"""

import statistics
from collections.abc import Iterator
from typing import Any

from balancing import RATES, one_round, pin
from measures import FIGURES, measure
from traffic import PORT, Overlay, Way, on, wait_open

FEW, MANY = 10, 1000
FEW_BRIEF, MANY_BRIEF = 1, 3
BATCH = 20
FROM, TO = "shoal.allow-from", "shoal.allow-to"

# Maps a path to the path that its rates are divided by.
COST = {f"policy_{place}_{labels}": f"policy_{place}_open"
        for place in ("local", "remote") for labels in ("from", "both")}
GROWTH = {"policies_many": "policies_few"}

for PATH, BASE in (COST | GROWTH).items():
    for RATE, UNIT in RATES.items():
        FIGURES.update({f"{PATH}_{RATE}": (UNIT, statistics.median), f"{BASE}_{RATE}": (UNIT, statistics.median),
                        f"{PATH}_{RATE}_kept": ("ratio", statistics.median)})


def path_create(overlay: Any, node: Any, labels: str) -> Any:
    """Returns a path from the first node through a virtual IP. `labels` is "open", "from" or "both"."""
    client = overlay.service(1, on(overlay.nodes[0]), Labels={TO: f"*:{PORT}"} if labels == "both" else {})
    server = overlay.service(1, on(node), Labels={} if labels == "open" else {FROM: f"{client.name}:{PORT}"})
    pin(server.tasks[0].pid)
    return Way(client.tasks[0].netns, server.vip, PORT)


def rounds(target: Any, paths: dict[str, Any], compared: dict[str, str]) -> Iterator[dict[str, float]]:
    wait_open(paths.values())
    while True:
        found = one_round(target, paths)
        yield found | {f"{path}_{rate}_kept": found[f"{path}_{rate}"] / found[f"{base}_{rate}"]
                       for path, base in compared.items() for rate in RATES}


def policy(target: Any) -> Iterator[dict[str, float]]:
    """throughput and new connections with a network policy, and without one"""
    with Overlay(target) as plain, Overlay(target) as guarded:
        paths = {f"policy_{place}_{labels}": path_create(plain if labels == "open" else guarded, node, labels)
                 for place, node in zip(("local", "remote"), plain.nodes) for labels in ("open", "from", "both")}
        yield from rounds(target, paths, COST)


def path_among(overlay: Any, count: int) -> Any:
    """Adds services with one task each, which admit the previous service, until `count` have a policy."""
    peer = "none"
    for done in range(1, count, BATCH):
        batch = []
        for _ in range(min(BATCH, count - done)):
            request = overlay.creation(1, Labels={FROM: peer})
            peer = request[2]["Name"]
            batch.append(overlay.api.ask(*request)["ID"])
        overlay.services += batch
        for service in batch:
            overlay.wait_tasks(service, 1)
    return path_create(overlay, overlay.nodes[1], "from")


def policies(target: Any) -> Iterator[dict[str, float]]:
    """the same in an overlay with 1,000 policies and in one with 10"""
    few, many = (FEW_BRIEF, MANY_BRIEF) if target.brief else (FEW, MANY)
    with Overlay(target) as small, Overlay(target) as large:
        yield from rounds(target, {"policies_few": path_among(small, few), "policies_many": path_among(large, many)},
                          GROWTH)


measure(hosts=1, rounds=60, alone=True, workers=lambda _: 1)(policy)
measure(hosts=1, rounds=60, alone=True, workers=lambda _: 1, on_request=True)(policies)
