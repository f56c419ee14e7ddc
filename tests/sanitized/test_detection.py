"""A fault that is planted in a real program fails a file whose tests all pass."""

import os
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import privileges
import pytest
import sanitizers

HERE = Path(__file__).resolve().parent
LEAK = "Direct leak of 4321 byte(s)"
CASES = {
    "asan": [("running", "leak", LEAK), ("crashed", "leak", LEAK), ("killed", "leak", LEAK),
             ("running", "overflow", "heap-buffer-overflow"), ("confined", "overflow", "heap-buffer-overflow"),
             ("running", "undefined", "signed integer overflow"), ("confined", "undefined", "signed integer overflow")],
    "tsan": [("killed", "race", "planted_race")],
}
pytestmark = [privileges.needs_privileges,
              pytest.mark.skipif(not sanitizers.SANITIZER, reason="needs a build with sanitizers")]


def run_planted(test, fault):
    return subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", f"{HERE}/planted.py::test_{test}"],
        env={**os.environ, "PLANTED_FAULT": fault, "PYTHONPATH": HERE.parent / "cluster"},
        capture_output=True, text=True)


@pytest.mark.parametrize("test, fault, report", CASES.get(sanitizers.SANITIZER, []))
def test_a_planted_fault_fails_the_file(test, fault, report):
    result = run_planted(test, fault)
    assert result.returncode == 1 and "\n1 passed in" in result.stdout and report in result.stdout, result.stdout


@pytest.mark.parametrize("test", ["killed", "confined"])
def test_the_file_passes_without_a_fault(test):
    result = run_planted(test, "none")
    assert result.returncode == 0, result.stdout


@pytest.mark.parametrize("rest, fails", [("", False), (LEAK, True)])
def test_an_interrupted_leak_check_hides_no_report(rest, fails):
    text = f"==12==Unable to get registers from thread 11.\n{rest}".encode()
    reports = SimpleNamespace(log=SimpleNamespace(text=text, length=len(text)), collected=0, failures=[])
    sanitizers.Reports.collect(reports, "now")
    assert bool(reports.failures) == fails
