"""
Turns builds, ctest's tests and pytest's files into jobs, at the depth of a tier.

The quick tier leaves out the pytest tests that are marked `slow`, `peers` or `exclusive`, and the ctest tests that are
labelled `slow`. The slow tier has the files with such tests, and runs each of them whole. The full tier has everything.
"""

import importlib.util
import json
import os
import re
import subprocess
from collections import Counter
from functools import cache

from . import reaper, results
from .jobs import BACKGROUND, COMPUTES, TIMEOUT_S, TOP, WAITS, Job

UNUSED_PLUGINS = ("cacheprovider", "doctest", "legacypath", "nose", "pastebin", "unittest")
PYTEST = [*reaper.PYTHON_PYTEST, "-q", *(f"-pno:{name}" for name in UNUSED_PLUGINS)]
LIST_TESTS = [*PYTEST, "--collect-only", "--assert=plain"]  # Rewriting the assertions would take most of the time.
QUICK_MARKS = "not slow and not peers and not exclusive"
SLOW_MARKS = f"not ({QUICK_MARKS})"
CTEST_LABELS = {"quick": ["-LE", "slow"], "slow": ["-L", "slow"], "full": []}
QUICK_FILE_S = 900  # timeout of a pytest file in the quick tier
BACKGROUND_S = 3 * 3600  # timeout of a job that may get little CPU time until the others have ended
# The order in which jobs start. Builds unblock other jobs, and long jobs must not be left for the end.
RANK_BUILD, RANK_VM, RANK_LONG, RANK_CLUSTER, RANK_HOST, RANK_LAST = 6000, 5000, 4000, 3000, 2000, -1000


class Unavailable(Exception):
    """A part cannot run on this machine; the message says why."""


@cache
def build_obstacle():
    done = subprocess.run([TOP / "deploy/deps", "--check", "--for", "unit"], capture_output=True, text=True)
    return (done.stdout.strip() or done.stderr.strip()) if done.returncode else None


class Plan:
    """
    Collects the jobs of the chosen parts. `scratch` is a directory for the tests' temporary files, and `args` is the
    parsed command line.
    """

    def __init__(self, scratch, args):
        self.scratch, self.args = scratch, args
        self.full = args.tier != "quick"  # whether a file runs whole
        self.unit_target = "all-unit-tests" if self.full else "unit-tests"
        self.jobs, self.builds = [], {}

    def selects(self, name):
        """Returns whether --only selects the test job of this name."""
        return bool(self.args.only.search(name))

    def minutes(self, default):
        """Returns the duration for one of TIMED_PARTS."""
        return default if self.args.minutes is None else self.args.minutes

    def add(self, *args, **options):
        self.jobs.append(Job(*args, **options))
        return self.jobs[-1]

    def builds_in(self, directory):
        return tuple(job for (other, _), job in self.builds.items() if other == directory)

    def build(self, part, directory, target=None, *options, load=COMPUTES, rank=RANK_BUILD):
        """Returns the job that builds a target. Builds in one directory run one after the other."""
        if why := build_obstacle():
            raise Unavailable(why)
        if (directory, target) not in self.builds:
            earlier = self.builds_in(directory)
            argv = ["deploy/build", "--tests", "--werror", "--dir", directory, *(options or ("--cc", "gcc"))]
            if earlier:  # The directory is configured already.
                argv = ["cmake", "--build", directory, "--parallel", len(os.sched_getaffinity(0))]
            self.builds[directory, target] = self.add(
                part, f"{directory}: {target or 'all'}", argv + (["--target", target] if target else []),
                # CMake stores the paths of its tools, and the tests' PATH lasts for only one run.
                env={"PATH": os.environ["PATH"]}, needs=earlier, load=load, rank=rank, cleans_up=False,
                timeout=BACKGROUND_S if load == BACKGROUND else TIMEOUT_S)
        return self.builds[directory, target]

    def programs(self):
        return self.build("build", "build", "test-programs")

    def ctest(self, part, directory, build, prefix=(), env=None):
        """Adds one job for every test that CMake defines in the directory."""
        def job_of(test):
            properties = {entry["name"]: entry["value"] for entry in test["properties"]}
            variables = dict(entry.split("=", 1) for entry in properties.get("ENVIRONMENT", []))
            unit, cost = test["name"].startswith("unit/"), properties.get("COST", 0)
            return Job(
                part, test["name"], [*prefix, *test.get("command", ["false"])],
                results.of_cmocka if unit else results.of_program, {**variables, **(env or {})},
                properties["WORKING_DIRECTORY"], load=WAITS if unit else COMPUTES,
                rank=RANK_LONG + cost if cost else 0, timeout=properties["TIMEOUT"])

        self.add(part, f"list the tests of {directory}",
                 ["ctest", "--test-dir", directory, "--show-only=json-v1", *CTEST_LABELS[self.args.tier]],
                 needs=(build,), rank=RANK_BUILD,
                 then=lambda job: [job_of(test) for test in ctest_tests(job.output()) if self.selects(test["name"])])

    def pytest(self, part, path, needs=(), marks=None, prefix=(), rank=0, all_slow=False, **options):
        """
        Adds one job for every file under `path` that has a test of this tier. `all_slow` says that the quick tier
        has none of these tests, whatever their marks.
        """
        if not importlib.util.find_spec("pytest"):
            raise Unavailable("needs pytest (python3-pytest)")
        select = listed = ["-m", " and ".join(filter(None, [marks, None if self.full else QUICK_MARKS]))]
        if self.args.tier == "slow" and not all_slow:
            listed = ["-m", " and ".join(filter(None, [marks, SLOW_MARKS]))]
        if not self.full:
            options = {"timeout": QUICK_FILE_S, "is_whole": results.pytest_ran_whole_file, **options}

        def job_of(file, count):
            return Job(part, file, [*prefix, *PYTEST, *select, "--durations=5", "--junitxml={report}",
                                    f"--basetemp={self.scratch}/{{number}}", file],
                       results.of_pytest, needs=needs, rank=rank + min(count, 999), **options)

        self.add(part, f"list the tests of {path}", [*LIST_TESTS, "-rsE", *listed, path], results.of_pytest_listing,
                 rank=RANK_BUILD,
                 then=lambda job: [job_of(file, count) for file, count in pytest_files(job.output()).items()
                                   if self.selects(file)])


class Listing(Plan):
    """A plan that only names its tests. It configures a directory of its own for ctest, and builds nothing."""

    def build(self, part, directory, target=None, *options, **_):
        return self.add(part, f"{directory}: {target or 'all'}", ["true"])

    def ctest(self, part, directory, build, prefix=(), env=None):
        listed = self.scratch / directory
        sanitize = f"-DSHOAL_SANITIZE={'OFF' if directory == 'build' else 'ON'}"
        configure = self.add(part, "configure", ["cmake", "-S", TOP, "-B", listed, "-DSHOAL_TESTS=ON", sanitize],
                             env={"PATH": os.environ["PATH"]})
        super().ctest(part, listed, configure, prefix, env)


def ctest_tests(output):
    """ctest prints a line of its own before the JSON document."""
    return json.JSONDecoder().raw_decode(output, output.index("{"))[0]["tests"]


def pytest_files(output):
    """Returns {file: number of tests} from pytest's list, whose paths are relative to tests/."""
    return Counter("tests/" + name for name in re.findall(r"^([\w/]+\.py)::", output, re.M))
