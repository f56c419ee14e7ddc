"""
Reads the outcome of each test from what a job left behind: its exit status, its output and its JUnit report.

Every reader returns a list of Case. A job that fails without a failed test, or that reports no test at all, gets
one failed case of its own, so that neither can count as a success.
"""

import re
import xml.etree.ElementTree as xml
from collections import namedtuple

PASSED, FAILED, SKIPPED = "passed", "failed", "skipped"
EXIT_SKIPPED = 77  # of a unit test program in which no test ran
EXIT_NO_TESTS = 5  # of pytest, also when it skipped a whole file
Case = namedtuple("Case", "name outcome reason", defaults=("",))
CMOCKA = re.compile(r"\[ RUN      \] (\S+)\n(.*?)\[(       OK |  SKIPPED |  FAILED  |  ERROR   )\] \1$", re.S | re.M)


def checked(job, cases, normal=(0,)):
    if any(case.outcome == FAILED for case in cases):
        return cases
    if job.status not in normal:
        return cases + [Case(job.name, FAILED, job.stopped or f"exit status {job.status}")]
    return cases or [Case(job.name, FAILED, "it ran no test")]


def of_step(job):
    """A build or another step that is not a test counts only when it fails."""
    return checked(job, []) if job.status else []


def of_pytest_listing(job):
    """
    A listing may find no test. A file that skips itself when it is imported is not listed, so it is reported here.
    """
    skips = re.findall(r"^SKIPPED \[\d+\] (\S+?):\d+: (.*)$", job.output(), re.M)
    cases = [Case(file, SKIPPED, reason) for file, reason in skips]
    return cases if job.status in (0, EXIT_NO_TESTS) else checked(job, cases)


def of_program(job):
    """A program that is one test, such as a simulation."""
    return checked(job, [] if job.status else [Case(job.name, PASSED)])


def of_cmocka(job):
    cases = []
    for name, text, word in CMOCKA.findall(job.output()):
        outcome = {"OK": PASSED, "SKIPPED": SKIPPED}.get(word.strip(), FAILED)
        reason = re.search(r"^skipped: (.*)", text, re.M) if outcome == SKIPPED else None
        cases.append(Case(f"{job.name}::{name}", outcome, reason[1] if reason else ""))
    return checked(job, cases, (0, EXIT_SKIPPED))


def junit_case(job, element):
    name = f"{job.name}::{element.get('name')}"
    if element.find("failure") is not None or element.find("error") is not None:
        return Case(name, FAILED)
    skipped = element.find("skipped")
    if skipped is None:
        return Case(name, PASSED)
    return Case(name, SKIPPED, skipped.get("message", ""))


def of_pytest(job):
    try:
        elements = xml.parse(job.log.with_suffix(".xml")).getroot().iter("testcase")
    except (OSError, xml.ParseError):
        elements = []
    cases = [junit_case(job, element) for element in elements if element.get("name")]
    if job.status == 0 and re.search(r"^!+ _pytest\.outcomes\.Exit\b", job.output(), re.M):
        cases.append(Case(job.name, FAILED, "pytest.exit() ended it before its last test"))
    return checked(job, cases, (0, EXIT_NO_TESTS))


def pytest_ran_whole_file(job):
    return not re.search(r"^.*\b\d+ deselected\b.* in \d", job.output(), re.M)


def fail_unexpected_skips(cases, expected):
    """Turns every skip into a failure unless its reason starts with one of `expected`."""
    return [Case(case.name, FAILED, f"unexpected skip: {case.reason or 'no reason given'}")
            if case.outcome == SKIPPED and not case.reason.startswith(tuple(expected)) else case for case in cases]
