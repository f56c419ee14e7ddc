"""
The cost of the metrics endpoint: a daemon's memory with it, and its CPU time for scraping 1,000 running containers.
"""

import statistics
import subprocess
import time
from collections.abc import Iterator
from typing import Any

import engines
from measures import FIGURES, create_running, measure, status_kb

CONTAINERS, CONTAINERS_BRIEF = 1000, 5
SCRAPES = 10
TRIM_S = 12  # until the daemon has returned the memory that loading the image took
INTERVAL_MS = 15_000
ADDRESS = "127.0.0.1:9323"

FIGURES.update({
    "scrape_idle_memory": ("MB", statistics.median),
    "scrape_size": ("MB", statistics.median),
    "scrape_cpu": ("ms", statistics.median),
    "scrape_share": ("percent", statistics.median),
})


def scrape(hosts: Any) -> bytes:
    url = f"http://{ADDRESS}/metrics"
    return subprocess.check_output(["nsenter", f"--net=/proc/{hosts.nodes[0].daemon()[0]}/ns/net",
                                    "curl", "-sf", "--noproxy", "*", url])


def scraping(target: Any) -> Iterator[dict[str, float]]:
    """the CPU time of a scrape of 1,000 running containers, and an idle daemon's memory with metrics"""
    hosts = engines.Hosts(1, target.daemon, "--workers=0", f"--flag=--metrics-addr={ADDRESS}")
    try:
        pid, api = hosts.nodes[0].daemon()[0], hosts.api()
        clock = ~pid << 3 | 2  # the CPU time of all its threads, as in clock_getcpuclockid(3)
        containers = CONTAINERS_BRIEF if target.brief else CONTAINERS
        scrape(hosts)
        time.sleep(0 if target.brief else TRIM_S)
        memory = status_kb(pid, "status", "VmRSS") / 1000
        create_running(api, api.image(), containers)
        while True:
            target.wait_calm()
            before = time.clock_gettime(clock)
            texts = [scrape(hosts) for _ in range(SCRAPES)]
            cpu_ms = (time.clock_gettime(clock) - before) * 1000 / SCRAPES
            if (found := texts[-1].count(b"\ncontainer_last_seen{")) != containers:
                raise RuntimeError(f"the scrape has {found} of {containers} containers")
            yield {"scrape_idle_memory": memory, "scrape_size": len(texts[-1]) / 1e6, "scrape_cpu": cpu_ms,
                   "scrape_share": 100 * cpu_ms / INTERVAL_MS}
    finally:
        hosts.down()


measure(hosts=1, rounds=3, alone=True, on_request=True)(scraping)
