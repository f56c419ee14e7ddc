"""
Records which tests have failed, across the runs and checkouts of one user, so that rare failures can be counted.
Each line of the file has the time, the commit, the seed and the test, separated by tabs.
"""

import time
from collections import Counter

from .record import cache_path
from .report import FAILURES_MAX
from .results import FAILED

FILE = "shoal/failures.tsv"  # in the user's cache directory
LINES_MAX = 10_000  # The oldest are dropped.


def record(jobs, revision, seed):
    """Adds the failures of jobs that started and were not aborted, and prints how often each test has failed."""
    failed = [case.name for job in jobs if job.log and not job.aborted for case in job.cases if case.outcome == FAILED]
    if not failed:
        return
    path = cache_path(FILE)
    run = f"{time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime())}\t{revision}\t{seed}"
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        lines = path.read_text().splitlines() if path.exists() else []
        lines = [*lines, *(f"{run}\t{name}" for name in failed)][-LINES_MAX:]
        path.write_text("\n".join(lines) + "\n")
    except OSError as error:
        print(f"cannot record the failures in {path}: {error.strerror}")
        return
    counts = Counter(line.split("\t", 3)[-1] for line in lines)
    print(f"\nHow often these tests have failed, according to {path}:")
    for name in list(dict.fromkeys(failed))[:FAILURES_MAX]:
        print(f"{counts[name]:3} {name}")
