"""
The command line of deploy/test: chooses a tier and its parts, installs what they need, and runs them.
tests/README.md describes the tiers.
"""

import argparse
import math
import os
import re
import secrets
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from runner import history, parts, programs, reaper
from runner.jobs import TOP, Job, Queue, default_capacity
from runner.report import Report
from runner.results import SKIPPED, Case

BUDGET_MINUTES = {"quick": 8, "full": 80}
TIME_LIMIT_MINUTES = 180
EXPECTED_SKIPS = TOP / "tests/expected-skips.txt"
USAGE = """\
Runs Shoal's tests. Tests that cannot run on this machine, for example without root, are reported as skipped.

  deploy/test                  the quick tier: 8 minutes on two CPUs
  deploy/test full             all tests of all parts, except those marked +: 80 minutes
  deploy/test PART...          all tests of these parts
  deploy/test quick PART...    only the quick tests of these parts"""


def pattern(text):
    try:
        return re.compile(text)
    except re.error as error:
        raise argparse.ArgumentTypeError(f"{text} is not a regular expression: {error}")


def arguments(argv):
    marks = dict.fromkeys(parts.QUICK_PARTS, "*") | dict.fromkeys(parts.ON_REQUEST_PARTS, "+")
    listed = [f"{marks.get(name, ' ')} {name:8} {part.__doc__}" for name, part in parts.PARTS.items()]
    listed += [f"  {name:8} the same as: {' '.join(others)}" for name, others in parts.ALIASES.items()]
    parser = argparse.ArgumentParser(
        prog="deploy/test", formatter_class=argparse.RawDescriptionHelpFormatter, description=USAGE,
        epilog="parts (* is in the quick tier, + runs only when it is named):\n" + "\n".join(listed))
    parser.add_argument("words", nargs="*", metavar="[quick|full] PART", help=argparse.SUPPRESS)
    parser.add_argument("--strict", action="store_true",
                        help="count a skip as a failure unless tests/expected-skips.txt lists its reason")
    parser.add_argument("--explore", action="store_true", help="give randomized tests a new seed instead of 1")
    parser.add_argument("--reverse", action="store_true", help="run the tests of each file in reverse order")
    parser.add_argument("--jobs", type=int, default=default_capacity(), metavar="N",
                        help="run up to N test files at once (default: %(default)s)")
    parser.add_argument("--minutes", type=float, metavar="N",
                        help="fuzz: run each fuzzer for at least N minutes; soak: run for N minutes; "
                             f"otherwise: stop the run after N minutes (default: {TIME_LIMIT_MINUTES})")
    parser.add_argument("--only", type=pattern, default="", metavar="REGEX",
                        help="run only the test files, test programs and fuzzers whose name contains a match")
    parser.add_argument("--since", default="", metavar="COMMIT",
                        help="lint: check all C files that changed since COMMIT")
    parser.add_argument("--uncovered", action="store_true", help="fuzz: print the lines that no input reached")
    parser.add_argument("--merge", action="store_true", help="fuzz: update the generated inputs in tests/fuzz/corpus")
    args = parser.parse_intermixed_args(argv)
    words = list(args.words) or ["quick"]
    args.tier = words.pop(0) if words[0] in BUDGET_MINUTES else "full"
    names = {name for word in words for name in parts.ALIASES.get(word, (word,))}
    if unknown := names - set(parts.PARTS):
        parser.error(f"unknown part: {', '.join(sorted(unknown))}; the parts are: {' '.join(parts.PARTS)}")
    args.parts_named = bool(names)
    names = names or (set(parts.PARTS) - set(parts.ON_REQUEST_PARTS) if args.tier == "full" else parts.QUICK_PARTS)
    args.parts = [name for name in parts.PARTS if name in names]
    if set(names) & set(parts.TIMED_PARTS):
        args.time_limit = math.inf  # Each job still has its own timeout.
    else:
        args.time_limit = 60 * (TIME_LIMIT_MINUTES if args.minutes is None else args.minutes)
    return args


def expected_skips():
    return [line for line in EXPECTED_SKIPS.read_text().splitlines() if line and not line.startswith("#")]


def install(groups):
    if subprocess.run([TOP / "deploy/deps", "--for", ",".join(groups)], stdin=subprocess.DEVNULL).returncode:
        print("Not all packages could be installed. Tests that need a missing one are skipped.", flush=True)


def hide_undeclared_programs(groups, directory):
    """Makes `directory` the PATH of the tests."""
    if not shutil.which("dpkg-query"):
        print("This host has no dpkg, so the tests can run programs that deploy/deps does not declare.", flush=True)
        return
    programs.link_declared(groups, directory)
    os.environ["PATH"] = str(directory)


def set_environment(args):
    if args.explore:
        os.environ["SHOAL_SEED"] = str(secrets.randbelow(1_000_000))
    print(f"Randomized tests use SHOAL_SEED={os.environ.setdefault('SHOAL_SEED', '1')}.", flush=True)
    if args.reverse:
        os.environ["SHOAL_TEST_REVERSE"] = "1"
    os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    # The docker SDK need not load setuptools where Python still has distutils.
    if sys.version_info < (3, 12):
        os.environ.setdefault("SETUPTOOLS_USE_DISTUTILS", "stdlib")


def plan_jobs(args, scratch, report):
    plan = parts.Plan(args.tier == "full", scratch, args)
    for name in args.parts:
        try:
            parts.PARTS[name](plan)
        except parts.Unavailable as why:
            report.add(Job(name, name, [], cases=[Case(name, SKIPPED, str(why))]))
    return plan.jobs


def main(argv=None):
    args = arguments(argv)
    report = Report(expected_skips() if args.strict else None)
    groups = parts.package_groups(args.parts, args.tier == "full")
    install(groups)
    set_environment(args)
    reaper.preload()
    scratch = Path(tempfile.mkdtemp(prefix="shoal-test-"))
    for name in ("logs", "images"):
        (scratch / name).mkdir()
    os.environ["SHOAL_TEST_IMAGES"] = str(scratch / "images")
    queue = Queue(scratch / "logs", report.add, args.jobs, args.time_limit)
    for number in reaper.STOP_SIGNALS:
        signal.signal(number, queue.interrupt)
    jobs = plan_jobs(args, scratch, report)
    with tempfile.TemporaryDirectory(prefix="shoal-path-") as directory:
        hide_undeclared_programs(groups, Path(directory))
        queue.run(jobs)
    # A mount that a test left behind could lead the removal to files outside the directory.
    if report.succeeded() and str(scratch) not in Path("/proc/self/mountinfo").read_text():
        shutil.rmtree(scratch, ignore_errors=True)
    else:
        print(f"\nThe logs and the tests' files are kept in {scratch}.")
    history.record(report.jobs, os.environ["SHOAL_SEED"])
    report.print_summary(None if args.parts_named else BUDGET_MINUTES[args.tier])
    return 0 if report.succeeded() else 1


if __name__ == "__main__":
    sys.exit(main())
