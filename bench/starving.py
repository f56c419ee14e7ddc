"""Large writes to three managers on a host whose CPUs are overloaded."""

import base64
import contextlib
import json
import os
import struct
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from engines import Refused, wait_until
from measures import FIGURES, MEASURES, NAMES, Measure, wait_leader

SPINNERS_PER_CPU, SECONDS = 50, 14
BRIEF_SPINNERS, BRIEF_SECONDS = 1, 1
CLIENTS_PER_MANAGER = 2
PAUSE_S = 0.2  # after each write, so that quick refusals do not outnumber slow successes
DATA = base64.b64encode(bytes(490_000))
LABEL = "bench-starved"

FIGURES.update({
    "starved_writes": ("writes", sum),
    "starved_failed": ("writes", sum),
    "starved_elections": ("elections", sum),
})


@contextlib.contextmanager
def overload(count: int) -> Iterator[None]:
    """Runs busy processes, which exit with this one. Each has a session, as Linux may share CPUs by session."""
    gate, opener = os.pipe()
    spinners = [subprocess.Popen(["sh", "-c", "read _; while kill -0 $PPID; do :; done"], stdin=gate,
                                 start_new_session=True) for _ in range(count)]
    try:
        os.close(gate)
        os.close(opener)
        yield
    finally:
        for spinner in spinners:
            spinner.kill()
        for spinner in spinners:
            spinner.wait()


def term(hosts: Any) -> int:
    """Returns the highest term in libraft's metadata files, which all releases have."""
    return max(int(struct.unpack("<4Q", path.read_bytes())[2])
               for node in hosts.nodes for path in (node.dir / "data/swarm/raft").glob("metadata[12]"))


def write_until(api: Any, prefix: str, end: float) -> list[bool]:
    """Returns for each write whether it succeeded."""
    results: list[bool] = []
    while not results or time.monotonic() < end:
        head = json.dumps({"Name": f"{prefix}-{len(results)}", "Labels": {LABEL: ""}}).encode()
        try:
            api.ask("POST", "/configs/create", b'%s, "Data": "%s"}' % (head[:-1], DATA))
            results.append(True)
        except (OSError, Refused):
            results.append(False)
        time.sleep(PAUSE_S)
    return results


def remove_configs(api: Any) -> bool:
    for config in api.ask("GET", "/configs"):
        if LABEL in (config["Spec"].get("Labels") or {}):
            api.ask("DELETE", f"/configs/{config['ID']}")
    return True


def starved(target: Any) -> Iterator[dict[str, float]]:
    """large writes to three managers beside 50 busy processes per CPU"""
    hosts = target.hosts
    count = BRIEF_SPINNERS if target.brief else SPINNERS_PER_CPU * len(os.sched_getaffinity(0))
    yield {}  # A warm-up would let the managers adapt in advance.
    while True:
        wait_leader(hosts)
        before = term(hosts)
        apis = [hosts.api(node, 60) for node in hosts.nodes * CLIENTS_PER_MANAGER]
        with overload(count), ThreadPoolExecutor(len(apis)) as pool:
            end = time.monotonic() + (BRIEF_SECONDS if target.brief else SECONDS)
            clients = [pool.submit(write_until, api, next(NAMES), end) for api in apis]
        results = [result for client in clients for result in client.result()]
        wait_leader(hosts)
        elections = term(hosts) - before
        wait_until("the configs are removed", lambda: remove_configs(hosts.api()))
        for node in hosts.nodes:  # Whatever runs next starts with the configured timeout.
            hosts.kill(node)
            node.start()
        wait_leader(hosts)
        yield {"starved_writes": results.count(True), "starved_failed": results.count(False),
               "starved_elections": elections}


MEASURES["starved"] = Measure(starved, hosts=3, rounds=3, alone=True, workers=lambda _: 0, balanced=False,
                              on_request=True)
