"""The verdicts of `bench/run --budgets`: with given counts, and with a regression planted in a real daemon."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

TOP = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("SHOAL_BUILD", TOP / "build"))
sys.path.insert(0, str(TOP / "tests/budgets"))
sys.dont_write_bytecode = True

import budgetlib  # noqa: E402


@pytest.mark.parametrize("counter, budget, count, fails", [
    ("instructions", 1000, 1020, False), ("instructions", 1000, 1021, True),
    ("instructions", 1000, 900, False), ("instructions", 1000, 899, True),
    ("syscalls", 14, 14.3, False), ("syscalls", 14, 14.4, True), ("syncs", 0, 0.1, True)])
def test_a_count_fails_only_outside_the_tolerance(counter, budget, count, fails):
    zeros = dict.fromkeys(budgetlib.COUNTERS, 0)
    assert bool(budgetlib.violations(zeros | {counter: count, "times": 10}, zeros | {counter: budget})) == fails


@pytest.mark.slow
def test_a_planted_regression_fails_the_operations_that_it_affects(tmp_path):
    """See tests/budgets/planted*.c. The manager sends no HTTP response in daemon-start and task-report."""
    directory = tmp_path / "tests/budgets"
    directory.mkdir(parents=True)
    (directory / "liblockstep.so").symlink_to(BUILD / "tests/budgets/libplanted.so")
    for name in "file-name", "stepper":
        (directory / name).symlink_to(BUILD / "tests/budgets" / name)
    if (shim := BUILD / "tests/budgets/planted-shim").exists():
        shutil.copytree(BUILD / "bin", tmp_path / "bin")
        shutil.copy(shim, tmp_path / "bin/shoal-shim")
    done = subprocess.run([TOP / "tests/budgets/run", "--build", tmp_path], stdout=subprocess.PIPE, text=True)
    if done.stdout.startswith("skipped: "):
        pytest.skip(done.stdout.splitlines()[0].removeprefix("skipped: "))
    print(done.stdout)
    failures = dict(re.findall(r"^FAILED budget of (\S+): (.*)", done.stdout, re.M))
    assert done.returncode == 1
    assert re.findall(r"(\S+) are more than 2 % above", failures["task-list"]) == [
        "instructions", "allocations", "syscalls"]
    for name in () if "skipped daemon-start" in done.stdout else ("shim-container", "shim-exec"):
        assert re.findall(r"(\S+) are more than 2 % above", failures[name]) == ["instructions", "syscalls"]
    assert not {"daemon-start", "task-report"} & failures.keys()
