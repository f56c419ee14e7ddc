"""A cluster uses every feature, with faults, and none of its resources may keep growing. See README.md."""

import itertools
import json
import os
import shutil
import time
import traceback
from pathlib import Path

import resources
import trend
from soaklib import CYCLE, LONG_LIVED, SoakCluster
from steps import STEPS
from steps_swarm import access, sign_in
from swarmlib import TOP
from waiting import let_pass

SECONDS = 60 * float(os.environ.get("SHOAL_SOAK_MINUTES", 0))
OUTPUT = Path(os.environ.get("SHOAL_SOAK_OUTPUT", TOP / "build/soak"))
CPU_SHARE = 0.25
SETTLE_S = 2
FAILURES_MAX = 10
AUDIT_FILL_ROUNDS = 256  # the records of each class of the shortened log; a round adds one anonymous record
# Each phase's name, its share of the run, and its least number of cycles.
PHASES = (("warm-up", 0.2, 3), ("elections", 0.3, 1), ("one leader", 0.5, 2))


class Soak:
    def __init__(self, swarm, journal):
        self.swarm, self.journal, self.meter = swarm, journal, resources.CpuMeter(swarm)
        self.pids = {node: swarm.daemon(node) for node in LONG_LIVED}
        self.began, self.samples, self.failures = time.monotonic(), {}, []

    def record(self, **fields):
        print(json.dumps({"seconds": round(time.monotonic() - self.began), **fields}), file=self.journal, flush=True)

    def attempt(self, action):
        """A failure is reported at the end of the run, so that it does not cost the remaining samples."""
        try:
            action(self.swarm)
        except Exception:
            self.failures.append(f"{action.__name__} failed: {traceback.format_exc()}")
            self.record(failure=self.failures[-1])
        for node, pid in self.pids.items():
            assert self.swarm.daemon(node) == pid, f"the daemon of {node} exited:\n{self.swarm.log(node)[-3000:]}"
        assert len(self.failures) < FAILURES_MAX, "\n".join(self.failures)

    def run_round(self, phase, number):
        began, cpu = time.monotonic(), self.meter.seconds()
        if number == 0 and phase != "one leader":
            self.swarm.depose("m1")
        self.swarm.elect_m1()
        for index, step in enumerate(STEPS):
            if (number + index) % step.every == 0:
                self.attempt(step.run)
        self.attempt(SoakCluster.sweep)
        let_pass(SETTLE_S, "spare shims and namespaces expire")
        sample = resources.sample(self.swarm)
        self.samples.setdefault(phase, []).append(sample)
        self.record(phase=phase, cpu=round(self.meter.seconds()), term=self.swarm.metrics("m1")["shoal_raft_term"],
                    sample=sample)
        let_pass(max(0, began + (self.meter.seconds() - cpu) / CPU_SHARE - time.monotonic()), "the pace of the run")

    def fill_audit_log(self):
        """Fills every class before the first sample, with new callers: their larger records displace the others."""
        for _ in range(AUDIT_FILL_ROUNDS):
            self.attempt(access)
            self.attempt(sign_in)
        self.attempt(SoakCluster.sweep)

    def run(self):
        end = self.began
        self.fill_audit_log()
        for phase, share, least in PHASES:
            end += share * SECONDS
            for cycles in itertools.count(1):
                for number in range(CYCLE):
                    self.run_round(phase, number)
                if cycles >= least and time.monotonic() >= end:
                    break

    def growth(self):
        """Checks the phases after the warm-up together, and each one that has a cycle for every window."""
        spans = {phase: self.samples[phase] for phase, *_ in PHASES[1:]}
        spans["whole run"] = sum(spans.values(), [])
        return [f"{span}: {name} {how}" for span, samples in spans.items() if len(samples) >= trend.WINDOWS * CYCLE
                for name, how in trend.growing(samples).items()]


def test_a_planted_leak_is_detected(make_cluster):
    swarm, samples = make_cluster(1, 1, kind=SoakCluster), []
    swarm.instrument(leaky="w1")
    for n in range(3 * trend.WINDOWS):
        swarm.start_container("w1", NetworkMode="bridge", PublishAllPorts=True, config={"ExposedPorts": {"80/tcp": {}}})
        swarm.sh("w1", f"ip neighbour add 10.200.9.{n} lladdr 2:0:0:0:0:1 dev eth0; "
                       f"head -c 99999 /dev/zero >>{swarm.dir}/w1/data/planted")
        samples.append(resources.sample(swarm))
    found = trend.growing(samples)
    for name in ("heap bytes", "descriptors", "processes", "helpers' threads", "mounts", "links", "cgroups",
                 "namespaces", "nftables words", "neighbours", "data/planted bytes"):
        assert f"w1 {name}" in found and f"m1 {name}" not in found, (name, found)


def test_no_resource_keeps_growing(make_cluster):
    OUTPUT.mkdir(parents=True, exist_ok=True)
    swarm = make_cluster(3, 2, kind=SoakCluster)
    try:
        swarm.instrument(SHOAL_TEST_TIMERS="autoscale=2s,acme=2s,oidc=1s,cert-check=2s,disk-check=1s")
        swarm.start_servers()
        swarm.deploy_permanent()
        with open(OUTPUT / "samples.jsonl", "w") as journal:
            soak = Soak(swarm, journal)
            soak.record(encryption=swarm.encrypts, vlan_drivers=swarm.vlan_drivers)
            soak.run()
    finally:
        for node in swarm.nodes:
            shutil.copy(swarm.dir / node / "shoald.log", OUTPUT / f"{node}.log")
    problems = soak.growth() + soak.failures
    assert not problems, "\n".join([f"The samples and the daemons' logs are in {OUTPUT}.", *problems])
