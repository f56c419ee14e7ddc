"""
The record of each test file's results, which all checkouts of one user share. The slow tier takes its order from it,
--resume leaves out what it lists as passed, and --last-pass prints it.

A result has a fingerprint of everything in the tree and the environment that the file's outcome can depend on. It is
stored as soon as the file has ended, so a run that is killed loses only the files that were running.
"""

import contextlib
import hashlib
import os
import re
import sqlite3
import subprocess
import time
from collections import namedtuple
from pathlib import Path

from .jobs import EXCLUSIVE, TOP
from .results import FAILED, fail_unexpected_skips

FILE = "shoal/results.sqlite"  # in the user's cache directory
RESULTS_MAX = 20  # passes of each file, and as many failures; the oldest are dropped
EDIT_CHECK_S = 2  # between two checks whether the tree has been edited during the run
LOCK_WAIT_S = 60  # for another run that writes the record
SETTING_PREFIXES = ("SHOAL_", "PEER_", "CHURN_")  # of the variables that change what the tests do
# With one of these, a job tests other programs than the tree's, or only some of its cases.
PARTIAL_RUN_VARIABLES = ("PYTEST_ADDOPTS", "SHOAL_BIN", "SHOAL_BUILD", "SHOAL_FAULTS", "SHOAL_TEST_NAME")
# No test imports a test file, so a change of one leaves the results of the others valid, except in the parts that
# read or run other parts' test files.
TEST_FILE = re.compile(r"tests/\w+/test_\w+\.py")
PARTS_THAT_READ_TESTS = ("source", "meta", "vm")
SCHEMA = """
    CREATE TABLE IF NOT EXISTS results (
        key TEXT, fingerprint TEXT, file_digest TEXT, time REAL, revision TEXT, passed INT, flaky INT, seconds REAL);
    CREATE INDEX IF NOT EXISTS results_by_key ON results (key, passed);
    PRAGMA synchronous = OFF;"""
Result = namedtuple("Result", "fingerprint file_digest time revision passed flaky seconds")


def cache_path(name):
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", name)


def git(top, *words):
    """Returns the output, or None if git fails. The tests often run as root in another user's checkout."""
    try:
        done = subprocess.run(["git", "-c", f"safe.directory={top}", *words], cwd=top, capture_output=True)
    except FileNotFoundError:
        return None
    return None if done.returncode else os.fsdecode(done.stdout)


def digest(value):
    return hashlib.sha256(repr(value).encode()).hexdigest()


def file_digest(path):
    if path.is_symlink():
        return digest(os.readlink(path))
    if not path.is_file():
        return None  # It is deleted, but git still lists it.
    return digest((hashlib.sha256(path.read_bytes()).digest(), os.access(path, os.X_OK)))


def stamp(path):
    try:
        status = os.lstat(path)
    except OSError:
        return None
    return status.st_mtime_ns, status.st_size


class Tree:
    """The sources as they are when a run starts, with uncommitted and new files. `files` is empty without git."""

    def __init__(self, top=TOP):
        names = (git(top, "ls-files", "-z", "--cached", "--others", "--exclude-standard") or "").split("\0")[:-1]
        self.top, self.stamps = top, {name: stamp(top / name) for name in names}
        self.edited, self.checked = set(), time.monotonic()
        self.files = {name: value for name in sorted(names) if (value := file_digest(top / name))}
        self.revision = (git(top, "describe", "--always", "--dirty") or "unknown").strip()
        self.whole = digest(self.files)
        self.without_tests = digest([item for item in self.files.items() if not TEST_FILE.fullmatch(item[0])])

    def edited_files(self):
        """Returns the files that have been written since the run began."""
        if time.monotonic() - self.checked >= EDIT_CHECK_S:
            self.edited |= {name for name, value in self.stamps.items() if stamp(f"{self.top}/{name}") != value}
            self.checked = time.monotonic()
        return self.edited


def key_of(job):
    """Returns the job's name in the record. A file's exclusive tests are a job of their own."""
    return f"{job.part} {job.name}" + (" (exclusive)" if job.load == EXCLUSIVE else "")


def reads_tests(job):
    return job.part.partition(":")[0] in PARTS_THAT_READ_TESTS


class Record:
    """A file counts as passed only if every skip in it starts with one of `expected_skips`."""

    def __init__(self, tree, expected_skips):
        self.tree, self.expected_skips, self.path = tree, expected_skips, cache_path(FILE)
        self.settings = sorted(item for item in os.environ.items() if item[0].startswith(SETTING_PREFIXES))
        self.writable = not any(os.environ.get(name) for name in PARTIAL_RUN_VARIABLES)
        self.results = {}  # key -> [Result], the latest last
        with self.database() as database:
            for key, *values in database.execute("SELECT * FROM results ORDER BY rowid"):
                self.results.setdefault(key, []).append(Result(*values))

    @contextlib.contextmanager
    def database(self):
        """Opens a transaction. Tests also run without a usable record, so a failure is only reported, once."""
        try:
            self.path.parent.mkdir(parents=True, exist_ok=True)
            connection = sqlite3.connect(self.path, LOCK_WAIT_S)
            connection.executescript(SCHEMA)
        except (OSError, sqlite3.Error) as error:
            self.give_up(error)
            connection = sqlite3.connect(":memory:")
            connection.executescript(SCHEMA)
        try:
            with contextlib.closing(connection), connection:
                yield connection
        except sqlite3.Error as error:
            self.give_up(error)

    def give_up(self, error):
        print(f"cannot use the record of results in {self.path}: {error}. This run's results are not recorded. "
              "If the file is damaged, remove it.", flush=True)
        self.writable = False

    def fingerprint(self, job):
        variables = sorted((name, value.replace(str(TOP), "")) for name, value in job.env.items() if name != "PATH")
        return digest([self.tree.whole if reads_tests(job) else self.tree.without_tests,
                       self.tree.files.get(job.name), self.settings, variables])

    def was_edited_under(self, job):
        """Returns whether the job may have run on another tree than the one with which the run began."""
        return any(reads_tests(job) or name == job.name or not TEST_FILE.fullmatch(name)
                   for name in self.tree.edited_files())

    def add(self, job, flaky=False):
        """Stores the result of a job that ran to its end or timed out. A pass counts only if it ran the whole file."""
        if not self.writable or not job.log or job.aborted:
            return
        passed = all(case.outcome != FAILED for case in fail_unexpected_skips(job.cases, self.expected_skips))
        failed = any(case.outcome == FAILED for case in job.cases)
        if not failed and not (passed and job.is_whole(job)):
            return
        key = key_of(job)
        fingerprint = None if passed and self.was_edited_under(job) else self.fingerprint(job)
        result = Result(fingerprint, self.tree.files.get(job.name), time.time(), self.tree.revision, passed, flaky,
                        job.ended - job.started)
        self.results.setdefault(key, []).append(result)
        with self.database() as database:
            database.execute("INSERT INTO results VALUES (?, ?, ?, ?, ?, ?, ?, ?)", (key, *result))
            database.execute("DELETE FROM results WHERE rowid IN (SELECT rowid FROM results WHERE key = ? AND "
                             "passed = ? ORDER BY rowid DESC LIMIT -1 OFFSET ?)", (key, passed, RESULTS_MAX))

    def of(self, job):
        return self.results.get(key_of(job), [])

    def last_pass(self, job):
        return next((result for result in reversed(self.of(job)) if result.passed), None)

    def has_failed(self, job):
        """Returns whether the file's latest result, on any tree, is a failure."""
        return bool(self.of(job)) and not self.of(job)[-1].passed

    def has_changed(self, job):
        """Returns whether the test file itself differs from the one that last passed."""
        last = self.last_pass(job)
        return bool(last) and last.file_digest != self.tree.files.get(job.name)

    def has_passed_here(self, job):
        """Returns whether the file's latest result on this tree is a pass."""
        fingerprint = self.fingerprint(job)
        here = [result for result in self.of(job) if result.fingerprint == fingerprint]
        return bool(self.tree.files and here and here[-1].passed)

    def print_last_passes(self, jobs):
        """Prints a line for each job, the least recently passed first."""
        lines = [f"{'LAST PASS (UTC)':16}  {'COMMIT':14}  {'TIME':>6}  {'NOTE':12}  FILE"]
        for job in sorted(jobs, key=lambda job: (getattr(self.last_pass(job), "time", 0), key_of(job))):
            last = self.last_pass(job)
            when = time.strftime("%Y-%m-%d %H:%M", time.gmtime(last.time)) if last else "never"
            revision, seconds = (last.revision, f"{last.seconds:.0f} s") if last else ("", "")
            note = "failed" if self.has_failed(job) else "flaky" if last and last.flaky else \
                "this tree" if self.has_passed_here(job) else ""
            lines.append(f"{when:16}  {revision:14}  {seconds:>6}  {note:12}  {key_of(job)}")
        lines.append(f"{sum(map(self.has_passed_here, jobs))} of {len(jobs)} files have passed on this tree.")
        print("\n".join(lines), flush=True)
