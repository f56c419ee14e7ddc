"""A slot with an automatic failover, whose tasks record when they write."""

from faultlib import start_time
from movelib import Slot
from waiting import assert_stays

LEASE_S = 13  # LIMIT_WRITER_LEASE_MS
LAPSE_S = 15  # with LIMIT_WRITER_MARGIN_MS

# Each line has the container's name and the time since the boot, which all hosts of a test share.
STAMPER = "trap exit TERM; while :; do read now _ </proc/uptime; echo $HOSTNAME $now >>/data/log; sleep 0.1; done"


class LeasedSlot(Slot):
    """It runs on `node`, and holds the lease of `standby`."""

    def __init__(self, swarm, node, standby, script=STAMPER):
        super().__init__(swarm, node, script=script)
        others = set(swarm.nodes) - {node, standby}
        self.set_availability("pause", *others)
        try:
            self.label("shoal.standby", "1s")
            self.label("shoal.standby.failover", "auto")
            self.wait_held(standby)
        finally:
            self.set_availability("active", *others)

    def lease(self):
        return self.standby().get("Lease", {})

    def wait_held(self, standby):
        self.wait(f"the lease of {standby} is held",
                  lambda: self.lease().get("State") == "held" and self.standby()["NodeID"] == self.ids[standby])

    def writes(self, node, volume=None):
        """Returns the times of the writes in a node's volume by container, in order. Its daemon need not run."""
        times = {}
        log = self.swarm.dir / node / "data/volumes" / (volume or self.name) / "_data/log"
        for line in log.read_text().split("\n")[:-1]:
            container, time = line.split()
            times.setdefault(container, []).append(float(time))
        return times

    def process(self, node):
        """Returns a function that tells whether the process that the task has now is still alive."""
        pid = self.wait_runs_on(node)["Status"]["ContainerStatus"]["PID"]
        started = start_time(pid)
        assert started
        return lambda: start_time(pid) == started

    def assert_outlasts_lease(self, alive):
        assert_stays("the task keeps running", alive, LAPSE_S + 1)

    def wait_failed_over(self, old, new):
        """Checks that the new task continues a part of the old one's writes, and began after the last of them."""
        container = self.wait_runs_on(new)["Status"]["ContainerStatus"]["ContainerID"][:12]
        self.wait("the new task writes", lambda: container in self.writes(new))
        before, after = self.writes(old), self.writes(new)
        began = after.pop(container)[0]
        assert after and all(times == before[name][:len(times)] for name, times in after.items())
        assert max(times[-1] for times in before.values()) < began
        assert self.state()["Operation"]["Automatic"]
        return before

    def assert_diverged(self, node, writes):
        """The returning node keeps exactly these writes."""
        self.wait_kept(node, "diverged")
        kept = self.kept(node, "diverged")
        assert len(kept) == 1 and self.writes(node, kept[0]) == writes
