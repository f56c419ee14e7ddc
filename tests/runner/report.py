"""
Prints a line for every finished job, the output of those that failed, and the summary of a run.
"""

import textwrap
import time
from collections import Counter

from .results import FAILED, PASSED, SKIPPED, fail_unexpected_skips

OUTPUT_MAX = 20_000  # characters of a failed job's output; its log has all of it
SLOWEST = 3  # jobs of each part
FAILURES_MAX = 50  # listed at the end
PART_WIDTH = 13


def counts(cases):
    count = Counter(case.outcome for case in cases)
    return f"{count[PASSED]} passed, {count[FAILED]} failed, {count[SKIPPED]} skipped"


def times(seconds, cpu):
    return f"{seconds:6.1f} s {cpu:6.1f} s CPU"


def print_job(word, job):
    print(f"{word:7} {job.part:{PART_WIDTH}} {times(job.ended - job.started, job.cpu)}  {job.name}", flush=True)


def failure_output(job):
    return f"{job.output()[-OUTPUT_MAX:]}\nThe whole output is in {job.log}.\n"


def busy_seconds(jobs):
    """Returns how long at least one of the jobs was running."""
    total = end = 0
    for job in sorted(jobs, key=lambda job: job.started):
        total += max(0, job.ended - max(end, job.started))
        end = max(end, job.ended)
    return total


class Report:
    """`expected_skips` lists the reasons for which a test may skip; None allows every reason."""

    def __init__(self, expected_skips=None):
        self.expected_skips, self.jobs = expected_skips, []
        self.first_failures = []  # jobs whose second attempt counts instead
        self.flaky = []  # those of them whose second attempt passed
        self.passed_earlier = 0  # jobs that --resume left out
        self.started = time.monotonic()

    def apply_strictness(self, job):
        if self.expected_skips is not None:
            job.cases = fail_unexpected_skips(job.cases, self.expected_skips)

    def add(self, job):
        failed = job.has(FAILED)
        self.apply_strictness(job)
        self.jobs.append(job)
        outcomes = {case.outcome for case in job.cases}
        if job.log:
            print_job("FAILED" if FAILED in outcomes else "skipped" if outcomes == {SKIPPED} else "ok", job)
        if failed and job.log:
            print(failure_output(job), flush=True)
        elif job.show:
            print(job.output(), flush=True)

    def add_first_failure(self, job):
        """Indents the output, so that only the lines of failures that count start with FAILED."""
        self.first_failures.append(job)
        print_job("retry", job)
        print(textwrap.indent(failure_output(job), "    "), flush=True)

    def count_without_retry(self, job):
        self.first_failures.remove(job)
        self.jobs.append(job)

    def cases(self, outcome=None):
        return [case for job in self.jobs for case in job.cases if outcome in (None, case.outcome)]

    def succeeded(self):
        return bool(self.cases(PASSED) or self.passed_earlier) and not self.cases(FAILED)

    def print_parts(self):
        print("\nParts run side by side, so their times overlap. Each is followed by its slowest jobs.")
        for part in dict.fromkeys(job.part for job in self.jobs):
            jobs = [job for job in self.jobs if job.part == part]
            cases = [case for job in jobs for case in job.cases]
            print(f"{part:{PART_WIDTH}}{times(busy_seconds(jobs), sum(job.cpu for job in jobs))}",
                  f" {counts(cases)}" if cases else "")
            for job in sorted((job for job in jobs if job.log), key=lambda job: job.started - job.ended)[:SLOWEST]:
                print(f"{'':{PART_WIDTH}}{times(job.ended - job.started, job.cpu)}    {job.name}")

    def print_summary(self, budget_minutes=None, remarks=()):
        self.print_parts()
        print()
        for reason, count in Counter(case.reason for case in self.cases(SKIPPED)).most_common():
            print(f"skipped {count}: {reason or 'no reason given'}")
        for case in (case for job in self.flaky for case in job.cases if case.outcome == FAILED):
            print(f"FLAKY {case.name}: it failed, and then passed alone" + (f" ({case.reason})" if case.reason else ""))
        failures = self.cases(FAILED)
        for case in failures[:FAILURES_MAX]:
            print(f"FAILED {case.name}" + (f": {case.reason}" if case.reason else ""))
        if len(failures) > FAILURES_MAX:
            print(f"... and {len(failures) - FAILURES_MAX} more")
        if self.passed_earlier:
            print(f"{self.passed_earlier} files had passed on this tree, and did not run again.")
        elif not self.cases(PASSED) and not failures:
            print("No test could run on this machine." if self.cases() else "No test is selected; check --only.")
        for remark in remarks:
            print(remark)
        minutes = (time.monotonic() - self.started) / 60
        cpu_minutes = sum(job.cpu for job in self.jobs + self.first_failures) / 60
        line = f"The run took {minutes:.1f} minutes and {cpu_minutes:.1f} minutes of CPU"
        if budget_minutes:
            line += f", {'OVER' if minutes > budget_minutes else 'within'} its budget of {budget_minutes} minutes"
        print(line + ".")
        print(counts(self.cases()), flush=True)
