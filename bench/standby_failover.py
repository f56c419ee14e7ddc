"""
An automatic failover of a sticky slot to its standby copy. No peer has the feature.
"""

import time
from collections.abc import Iterator
from typing import Any

from engines import wait_until
from measures import FIGURES, MEASURES, NAMES, Measure, since_ms, wait_leader

POLL_S = 0.02
LABELS = {"shoal.standby": "1m", "shoal.standby.failover": "auto"}

FIGURES.update({"standby_failover": ("ms", max)})


def leased(api: Any, service: str) -> Any:
    """Returns the service's slot once it holds its lease."""
    slots = api.ask("GET", f"/slots?service={service}")
    return slots and slots[0].get("Standby", {}).get("Lease", {}).get("State") == "held" and slots[0]


def runs_on(api: Any, service: str, node: str) -> bool:
    return any(task.get("NodeID") == node and task["Status"]["State"] == "running" for task in api.tasks(service))


def standby_failover(target: Any) -> Iterator[dict[str, float]]:
    """the host of a task with an automatic failover dies: until the task runs on its standby"""
    hosts, name = target.hosts, next(NAMES)
    nodes = {node.name: node for node in hosts.nodes}
    api = hosts.api(wait_leader(hosts))
    container = {"Image": target.image, "Mounts": [{"Type": "volume", "Source": name, "Target": "/data"}]}
    service = api.ask("POST", "/services/create",
                      {"Name": name, "Labels": LABELS, "TaskTemplate": {"ContainerSpec": container}})["ID"]
    try:
        while True:
            slot = wait_until("the lease is held", lambda: leased(api, service), POLL_S)
            standby = slot["Standby"]["NodeID"]
            dead = nodes[slot["Hostnames"][slot["NodeID"]]]
            api = hosts.api(nodes[slot["Hostnames"][standby]])
            begin = time.perf_counter()
            hosts.tool("partition", dead.name)  # The kernel of a crashed test host would still respond.
            dead.crash()
            wait_until("the task runs on the standby", lambda: runs_on(api, service, standby), POLL_S)
            taken = since_ms(begin)
            hosts.tool("heal")
            dead.start()
            wait_leader(hosts)
            yield {"standby_failover": taken}
    finally:
        hosts.api(wait_leader(hosts)).ask("DELETE", f"/services/{service}")


MEASURES["standby_failover"] = Measure(standby_failover, hosts=3, rounds=3, alone=True, workers=lambda _: 0,
                                       balanced=False, on_request=True)
