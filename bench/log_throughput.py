"""
The measure of a container's log throughput with the drivers that write files.
"""

import statistics
import time
from collections.abc import Iterator
from typing import Any

from measures import FIGURES, NAMES, measure

DRIVERS = {"log_json_file": "json-file", "log_local": "local"}
LINE = '192.0.2.17 - - [26/Dec/2025:11:31:10 +0000] "GET /api/v1/orders?page=3 HTTP/1.1" 200 5123 "-" "curl"'
LINES, BRIEF_LINES = 1_000_000, 10_000
# Repeating a file costs the container far less than producing each line would.
SCRIPT = 'yes "$0" | head -n 10000 >/lines; for i in $(seq "$1"); do cat /lines; done'

FIGURES.update({name: ("lines/s", statistics.median) for name in DRIVERS})


def lines_per_second(target: Any, driver: str) -> float:
    """Times a container from its start until its exit is reported, by when its output is in the log."""
    api, name, lines = target.api, next(NAMES), BRIEF_LINES if target.brief else LINES
    api.ask("POST", f"/containers/create?name={name}", {
        "Image": target.image, "Entrypoint": ["sh", "-c", SCRIPT, LINE, str(lines // 10000)],
        "HostConfig": {"NetworkMode": "none", "LogConfig": {"Type": driver}}})
    try:
        start = time.perf_counter()
        api.ask("POST", f"/containers/{name}/start")
        status = api.ask("POST", f"/containers/{name}/wait")["StatusCode"]
        seconds = time.perf_counter() - start
        if status or LINE not in api.ask("GET", f"/containers/{name}/logs?stdout=1&tail=1"):
            raise RuntimeError(f"the container with the log driver {driver} did not log its lines (status {status})")
        return lines / seconds
    finally:
        api.ask("DELETE", f"/containers/{name}?force=1")


def logs(target: Any) -> Iterator[dict[str, float]]:
    """one container writes a million lines of 100 bytes to the log drivers json-file and local"""
    while True:
        yield {name: lines_per_second(target, driver) for name, driver in DRIVERS.items()}


measure(hosts=0, rounds=5)(logs)
