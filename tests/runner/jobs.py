"""
Runs jobs in parallel from one queue. A job is one command: a build, a test program or a pytest file.

Most tests wait for daemons and timers, so more jobs run than there are CPUs. Each job has a load, the share of
the machine that it is expected to use, and jobs start in order of rank while the loads fit. Background jobs
(linters and additional builds) have no load: they run at the lowest priority and use the CPU time that is left.
"""

import contextlib
import os
import re
import select
import signal
import time
from dataclasses import dataclass, field
from pathlib import Path

from . import reaper, results

TOP = Path(__file__).resolve().parents[2]
BACKGROUND, WAITS, COMPUTES, EXCLUSIVE = 0, 1, 2, 1_000_000  # loads
LOAD_PER_CPU = 3
LOAD_MAX = 12  # More clusters at once would exceed the kernel's default limits, such as the neighbour table's.
GRACE_S = 60  # for an interrupted job to clean up
TIMEOUT_S = 3600  # of a job that sets no timeout of its own


@dataclass(eq=False)
class Job:
    part: str
    name: str
    argv: list  # {report} becomes a file for a JUnit report, and {number} differs in every start
    read: object = results.of_step  # a function of results.py
    env: dict = field(default_factory=dict)
    cwd: Path = TOP
    needs: tuple = ()  # jobs that must succeed first
    then: object = None  # called after success; returns further jobs
    load: int = WAITS
    rank: float = 0  # The highest starts first.
    timeout: float = TIMEOUT_S
    stage: int = 0  # It starts when its part's jobs of lower stages have ended, even if they failed.
    show: bool = False  # whether its output is also printed after success
    cleans_up: bool = True  # Otherwise an interrupt kills it at once.
    is_whole: object = lambda job: True  # called after the end; returns whether it ran all tests of its file
    # Set by the queue:
    log: Path = None
    pid: int = 0
    status: int = None
    stopped: str = ""  # why the queue ended it
    aborted: bool = False  # whether the whole run was stopped before it had ended
    started: float = 0
    ended: float = 0
    cpu: float = 0
    cases: list = field(default_factory=list)

    def output(self):
        return self.log.read_text(errors="replace") if self.log else ""

    def has(self, outcome):
        return any(case.outcome == outcome for case in self.cases)

    def is_test(self):
        """Returns whether the job runs tests, as opposed to a step such as a build or a listing."""
        return self.read not in (results.of_step, results.of_pytest_listing)


def default_capacity():
    return min(LOAD_PER_CPU * len(os.sched_getaffinity(0)), LOAD_MAX)


class Queue:
    """Runs jobs while their loads fit into `capacity`, and stops them all after `seconds`."""

    def __init__(self, logs, capacity, seconds):
        self.logs, self.capacity = logs, capacity
        self.finished = self.admit = None
        self.deadline = time.monotonic() + seconds
        self.waiting, self.running = [], {}  # running: job -> (pidfd, deadline)
        self.interrupts = os.eventfd(0, os.EFD_CLOEXEC | os.EFD_SEMAPHORE)
        self.stopped, self.count = "", 0

    def interrupt(self, *_):
        """Safe to call from a signal handler."""
        os.eventfd_write(self.interrupts, 1)

    def run(self, jobs, finished, admit=lambda job: True):
        """
        Returns when all jobs have ended. When a job's turn has come, it is dropped unless `admit(job)` is true.
        `finished(job)` is called once for every other job, also for one that could not start.
        """
        self.waiting, self.finished, self.admit = list(jobs), finished, admit
        while True:
            while self.start_ready():
                pass
            if not self.running:
                assert not self.waiting, "a job needs one that is not in the queue"
                return
            wake = min(deadline for _, deadline in self.running.values())
            watched = [self.interrupts, *(pidfd for pidfd, _ in self.running.values())]
            readable = select.select(watched, [], [], max(0, wake - time.monotonic()))[0]
            if self.interrupts in readable:
                os.eventfd_read(self.interrupts)
                self.stop_all("interrupted")
            for job in [job for job, (pidfd, _) in self.running.items() if pidfd in readable]:
                self.collect(job)
            self.stop_overdue()

    def start_ready(self):
        """Starts the jobs whose turn has come. Returns whether it dropped one, which can make others ready."""
        while doomed := [(job, why) for job in self.waiting if (why := self.obstacle(job))]:
            for job, why in doomed:
                self.abandon(job, why)
        stages = {job.part: job.stage for job in sorted([*self.waiting, *self.running], key=lambda job: -job.stage)}
        ready = [job for job in self.waiting if job.stage == stages[job.part] and all(need.ended for need in job.needs)]
        dropped = blocked = False
        for job in sorted(ready, key=lambda job: -job.rank):
            used = sum(other.load for other in self.running)
            if any(other.load == BACKGROUND for other in self.running) if job.load == BACKGROUND else blocked:
                continue
            if not self.admit(job):
                self.waiting.remove(job)
                dropped = True
            elif job.load and used and used + job.load > self.capacity:
                blocked = True  # Smaller jobs must not overtake this one.
            else:
                self.start(job)
        return dropped

    def obstacle(self, job):
        """Returns why the job can never start, if that is so."""
        failed = [need.name for need in job.needs if need.ended and need.status != 0]
        return self.stopped or (f"{failed[0]} failed" if failed else "")

    def abandon(self, job, why):
        self.waiting.remove(job)
        if self.stopped and not self.admit(job):
            return
        job.started = job.ended = time.monotonic()
        job.cases = [results.Case(job.name, results.FAILED, f"not run: {why}")]
        self.finished(job)

    def start(self, job):
        self.waiting.remove(job)
        self.count += 1
        job.log = self.logs / (re.sub(r"\W+", "-", f"{self.count} {job.part} {job.name}") + ".log")
        report, number = str(job.log.with_suffix(".xml")), f"{self.count:x}"  # Paths of sockets must stay short.
        argv = [str(word).replace("{report}", report).replace("{number}", number) for word in job.argv]
        with open(job.log, "wb") as log:
            job.pid = reaper.start(argv, job.cwd, job.env, log.fileno(), job.load == BACKGROUND)
        job.started = time.monotonic()
        self.running[job] = os.pidfd_open(job.pid), min(self.deadline, job.started + job.timeout)

    def collect(self, job):
        os.close(self.running.pop(job)[0])
        _, status, usage = os.wait4(job.pid, 0)
        job.status, job.cpu = os.waitstatus_to_exitcode(status), usage.ru_utime + usage.ru_stime
        job.ended = time.monotonic()
        if job.stopped:
            job.status = job.status or 1
        job.cases = job.read(job)
        if job.then and job.status == 0:
            self.waiting += job.then(job)
        self.finished(job)

    def stop(self, job, why):
        """The first call interrupts the job so that it can clean up; the second kills all its processes."""
        pidfd = self.running[job][0]
        with contextlib.suppress(ProcessLookupError):
            signal.pidfd_send_signal(pidfd, signal.SIGTERM if job.stopped or not job.cleans_up else signal.SIGINT)
        job.stopped = job.stopped or why
        self.running[job] = pidfd, time.monotonic() + GRACE_S

    def stop_all(self, why):
        self.stopped = why
        for job in list(self.running):
            job.aborted = True
            self.stop(job, why)

    def stop_overdue(self):
        now = time.monotonic()
        if now >= self.deadline and not self.stopped:
            self.stop_all("the run's time limit (--minutes) was reached")
        for job, (_, deadline) in list(self.running.items()):
            if now >= deadline:
                self.stop(job, f"timed out after {job.timeout:g} s")
