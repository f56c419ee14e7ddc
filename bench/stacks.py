"""
Measures how fast a stack is accepted. Its services have no replicas, so that starting tasks takes no CPU from that.
"""

import json
import statistics
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from engines import IMAGE
from measures import FIGURES, MEASURES, NAMES, Measure, since_ms

SERVICES = 50
SETTLE_S = 0.5  # for the controllers' writes that follow a deploy

FIGURES.update(stack_deploy=("ms", statistics.median), stack_unchanged=("ms", statistics.median),
               stack_unchanged_writes=("writes", statistics.median))


def next_index(api: Any) -> int:
    """Writes twice, and returns the index of the first write."""
    config = api.ask("POST", "/configs/create", {"Name": next(NAMES), "Data": "eA=="})["ID"]
    index = api.ask("GET", f"/configs/{config}")["Version"]["Index"]
    api.ask("DELETE", f"/configs/{config}")
    return int(index)


def stack(target: Any) -> Iterator[dict[str, float]]:
    """`stack deploy` of 50 services with the engine's own client, and again without a change"""
    service = {"image": IMAGE, "environment": {"MODE": "bench"}, "deploy": {"replicas": 0}}
    project = json.dumps({"version": "3.8", "services": {f"s{i}": service for i in range(SERVICES)}})

    def timed(*argv: str) -> float:
        start = time.perf_counter()
        subprocess.run([target.cli, "-H", f"unix://{target.api.path}", "stack", *argv], input=project, text=True,
                       capture_output=True, check=True)
        elapsed = float(since_ms(start))
        time.sleep(SETTLE_S)
        return elapsed

    while True:
        name = next(NAMES)
        deploy = ("deploy", "--detach", "-c", "-", "--resolve-image=never", name)
        first, before = timed(*deploy), next_index(target.api)
        again, after = timed(*deploy), next_index(target.api)
        timed("rm", name)
        yield {"stack_deploy": first, "stack_unchanged": again, "stack_unchanged_writes": after - before - 2}


MEASURES["stack"] = Measure(stack, hosts=0, rounds=9, alone=False, workers=lambda _: 0, balanced=False)
