"""A cluster whose daemons each see a wall clock that the test moves (clock_shim.c)."""

import time

from faultlib import FaultCluster, preload

HOUR_S = 3600
DAY_S = 24 * HOUR_S


class ClockCluster(FaultCluster):
    """The clocks can be moved from the next start of each daemon on."""

    def __init__(self, managers, workers, *flags, **options):
        super().__init__(managers, workers, *flags, **options)
        library = preload(self.preloads, "clock_shim.c")
        for node in self.nodes:
            self.clock(node, 0)
            self.environment(node, LD_PRELOAD=library, CLOCK_OFFSET=self.base / f"{node}.offset")

    def clock(self, node, seconds):
        """Ahead of the real one by so much."""
        file = self.base / f"{node}.new"
        file.write_text(f"{seconds}\n")
        file.rename(self.base / f"{node}.offset")

    def clocks(self, seconds):
        for node in self.nodes:
            self.clock(node, seconds)

    def restart(self, *nodes):
        self.tool("stop", *nodes)
        self.tool("start", *nodes)


def ahead_s(text):
    """How far a time of the API is ahead of the real one."""
    return time.mktime(time.strptime(text[:19], "%Y-%m-%dT%H:%M:%S")) - time.timezone - time.time()


def cluster_time_error(swarm):
    """Writes to the store, and returns how far cluster time is ahead of the real time."""
    config = swarm.ask("m1", "POST", "/configs/create", {"Name": f"at{time.monotonic_ns()}", "Data": "eA=="})
    return ahead_s(swarm.get("m1", f"/configs/{config['ID']}")["CreatedAt"])
