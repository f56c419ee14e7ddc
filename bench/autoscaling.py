"""
How soon the autoscaler reacts to the measurements of a large service on simulated agents (bench_agents).
"""

import itertools
import statistics
import time
from collections.abc import Iterator
from typing import Any

from agents import POLL_S, Crowd, alone_again, drain, gone, ready, running
from engines import wait_until
from measures import FIGURES, NAMES, measure, since_ms, wait_leader

AGENTS, TASKS = 200, 10_000
BRIEF_AGENTS, BRIEF_TASKS = 5, 100
PERIOD_S = 5  # LIMIT_AUTOSCALE_MS
OVERLOAD = 505_000_000  # nano-CPUs; 1 % above the target

FIGURES.update({
    "autoscale_decision": ("ms", statistics.median),
    "autoscale_decision_max": ("ms", max),
})


def autoscale(target: Any) -> Iterator[dict[str, float]]:
    """from the measurement of 10,000 overloaded tasks on 200 simulated agents until the service is scaled"""
    def replicas() -> int:
        return int(api.ask("GET", f"/services/{made[0]}")["Spec"]["Mode"]["Replicated"]["Replicas"])

    count, tasks = (BRIEF_AGENTS, BRIEF_TASKS) if target.brief else (AGENTS, TASKS)
    api = target.hosts.api(wait_leader(target.hosts), 120)
    drain(api)
    crowd = Crowd(target, count)
    made: list[str] = []
    try:
        crowd.hear_times("joined", "open")
        crowd.tell("upgrade")
        wait_until("the agents are ready", lambda: ready(api, count), POLL_S)
        labels = {"shoal.autoscale.max": str(10 * tasks), "shoal.autoscale.cpu": "50", "shoal.autoscale.tolerance": "0"}
        made.append(api.ask("POST", "/services/create", {
            "Name": next(NAMES), "Labels": labels, "TaskTemplate": {"ContainerSpec": {"Image": target.image}},
            "Mode": {"Replicated": {"Replicas": tasks}}})["ID"])
        for second in itertools.cycle(range(PERIOD_S)):
            tasks = replicas()
            wait_until("all tasks run", lambda: running(api) == tasks, POLL_S)
            # Each round falls at another point of the leader's period, and at least 3 s after the last.
            time.sleep(3 + (second - time.monotonic()) % PERIOD_S)
            begin = time.perf_counter()
            crowd.tell(f"load {OVERLOAD}")
            wait_until("the service is scaled", lambda: replicas() > tasks, 0.002)
            ms = since_ms(begin)
            yield {"autoscale_decision": ms, "autoscale_decision_max": ms}
    finally:
        gone(api, made)
        crowd.close()
        alone_again(api)


measure(hosts=3, rounds=5, alone=True)(autoscale)
