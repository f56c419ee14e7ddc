"""
The parts of the test suite, and the jobs that each consists of.

A part runs at one of two depths. `quick` leaves out the pytest tests that are marked `slow`, `peers` or
`exclusive`, and the ctest tests that are labelled `slow`; `full` runs everything.
"""

import importlib.util
import json
import os
import re
import shutil
import subprocess
import sys
from collections import Counter
from functools import cache
from pathlib import Path

from . import fuzz, measuring, reaper, results
from .jobs import BACKGROUND, COMPUTES, EXCLUSIVE, LOAD_PER_CPU, TIMEOUT_S, TOP, WAITS, Job

UNUSED_PLUGINS = ("cacheprovider", "doctest", "legacypath", "nose", "pastebin", "unittest")
PYTEST = [*reaper.PYTHON_PYTEST, "-q", *(f"-pno:{name}" for name in UNUSED_PLUGINS)]
LIST_TESTS = [*PYTEST, "--collect-only", "--assert=plain"]  # Rewriting the assertions would take most of the time.
QUICK_MARKS = "not slow and not peers and not exclusive"
QUICK_FILE_S = 900  # timeout of a pytest file in the quick tier
BACKGROUND_S = 3 * 3600  # timeout of a job that may get little CPU time until the others have ended
SOAK_MINUTES = 120
FUZZ_MINUTES = 10  # for each fuzzer, unless --minutes is given
MMAP_RANDOM_BITS = 28  # With more, programs built with gcc's sanitizers fail at random.
# The order in which jobs start. Builds unblock other jobs, and long jobs must not be left for the end.
RANK_BUILD, RANK_VM, RANK_LONG, RANK_CLUSTER, RANK_HOST, RANK_LAST = 6000, 5000, 4000, 3000, 2000, -1000


class Unavailable(Exception):
    """A part cannot run on this machine; the message says why."""


@cache
def build_obstacle():
    done = subprocess.run([TOP / "deploy/deps", "--check", "--for", "unit"], capture_output=True, text=True)
    return (done.stdout.strip() or done.stderr.strip()) if done.returncode else None


@cache
def without_aslr():
    """Returns the command prefix that a program with a sanitizer needs on this kernel."""
    try:
        if int(Path("/proc/sys/vm/mmap_rnd_bits").read_text()) <= MMAP_RANDOM_BITS:
            return []
    except OSError:
        pass  # Only root may read it.
    return [] if subprocess.run(["setarch", "-R", "true"], capture_output=True).returncode else ["setarch", "-R"]


class Plan:
    """
    Collects the jobs of the chosen parts. `scratch` is a directory for the tests' temporary files, and `args` is the
    parsed command line.
    """

    def __init__(self, full, scratch, args):
        self.full, self.scratch, self.args = full, scratch, args
        self.unit_target = "all-unit-tests" if full else "unit-tests"
        self.jobs, self.builds, self.files = [], {}, 0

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
                env={"PATH": os.environ["PATH"]}, needs=earlier, load=load, rank=rank,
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
                 ["ctest", "--test-dir", directory, "--show-only=json-v1", *([] if self.full else ["-LE", "slow"])],
                 needs=(build,), rank=RANK_BUILD,
                 then=lambda job: [job_of(test) for test in ctest_tests(job.output()) if self.selects(test["name"])])

    def pytest(self, part, path, needs=(), marks=None, prefix=(), rank=0, **options):
        """Adds one job for every file under `path` that has a test of this depth."""
        if not importlib.util.find_spec("pytest"):
            raise Unavailable("needs pytest (python3-pytest)")
        select = ["-m", " and ".join(filter(None, [marks, None if self.full else QUICK_MARKS]))]
        if not self.full:
            options.setdefault("timeout", QUICK_FILE_S)

        def job_of(file, count):
            self.files += 1
            return Job(part, file, [*prefix, *PYTEST, *select, "--durations=5", "--junitxml={report}",
                                    f"--basetemp={self.scratch / str(self.files)}", file],
                       results.of_pytest, needs=needs, rank=rank + min(count, 999), **options)

        self.add(part, f"list the tests of {path}", [*LIST_TESTS, *select, path], rank=RANK_BUILD,
                 then=lambda job: [job_of(file, count) for file, count in pytest_files(job.output()).items()
                                   if self.selects(file)])


def ctest_tests(output):
    """ctest prints a line of its own before the JSON document."""
    return json.JSONDecoder().raw_decode(output, output.index("{"))[0]["tests"]


def pytest_files(output):
    """Returns {file: number of tests} from pytest's list, whose paths are relative to tests/."""
    return Counter("tests/" + name for name in re.findall(r"^([\w/]+\.py)::", output, re.M))


def part_gcc(plan):
    """unit tests, simulations and fuzz corpora, built by gcc with -Werror"""
    plan.programs()
    plan.ctest("gcc", "build", plan.build("build", "build", plan.unit_target))


def part_rules(plan):
    """layering, file sizes, banned calls, links in documents and rules for tests"""
    plan.pytest("rules", "tests/tidy", marks="not lint")


def part_deploy(plan):
    """the scripts under deploy/ and the test runner"""
    plan.pytest("deploy", "tests/deploy", (plan.programs(),))


def part_host(plan):
    """one real daemon with real clients"""
    plan.pytest("host", "tests/host", (plan.programs(),), rank=RANK_HOST)


def part_cluster(plan):
    """clusters of real daemons in network namespaces"""
    plan.pytest("cluster", "tests/cluster", (plan.programs(),), "not exclusive", rank=RANK_CLUSTER)
    if plan.full:
        plan.pytest("cluster", "tests/cluster", (plan.programs(),), "exclusive", rank=RANK_LAST, load=EXCLUSIVE)


def part_asan(plan):
    """the tests of `gcc` under AddressSanitizer and UndefinedBehaviorSanitizer"""
    build = plan.build("asan", "build-asan", plan.unit_target, "--cc", "gcc", "--sanitize", load=BACKGROUND)
    plan.ctest("asan", "build-asan", build, without_aslr(), {
        "ASAN_OPTIONS": f"detect_leaks={int(leak_check_works(plan))}:detect_stack_use_after_return=1",
        "UBSAN_OPTIONS": "print_stacktrace=1:halt_on_error=1"})


def leak_check_works(plan):
    """Some containers deny LeakSanitizer the use of ptrace()."""
    program = plan.scratch / "leak-check"
    subprocess.run(["gcc", "-fsanitize=address", "-o", program, "-xc", "-"], input=b"int main(void) { return 0; }")
    works = program.exists() and subprocess.run([*without_aslr(), program], capture_output=True).returncode == 0
    if not works:
        print("LeakSanitizer does not work on this machine, so leaks are not detected.")
    return works


def sanitized_options(directory):
    """Returns the options of pytest jobs that run the programs of a build with sanitizers."""
    if subprocess.run(["unshare", "--ipc", "true"], capture_output=True).returncode:
        raise Unavailable("needs root with the right to create namespaces")
    return {"prefix": without_aslr(),
            "env": {"SHOAL_BUILD": str(TOP / directory), "SHOAL_BIN": str(TOP / directory / "bin")}}


def part_memory(plan):
    """the tests of `host` and `cluster` with programs under ASan, UBSan and LeakSanitizer"""
    options = sanitized_options("build-asan")
    needs = (plan.build("memory", "build-asan", "test-programs", "--cc", "gcc", "--sanitize"),)
    for path, rank in (("tests/sanitized", RANK_LONG), ("tests/cluster", RANK_CLUSTER), ("tests/host", RANK_HOST)):
        plan.pytest("memory", path, needs, "not exclusive", rank=rank, load=COMPUTES, **options)
    if plan.full:
        plan.pytest("memory", "tests/cluster", needs, "exclusive", rank=RANK_LAST, load=EXCLUSIVE, **options)


def part_lint(plan):
    """clang-format, clang-tidy, cppcheck, flake8, mypy and shellcheck; the tiers check changed C files only"""
    whole = plan.full and plan.args.parts_named and not plan.args.since
    env = {"SHOAL_LINT": "all" if whole else "changed", "SHOAL_LINT_SINCE": plan.args.since}
    plan.add("lint", "choose the C files", [sys.executable, "tests/tidy/changes.py"], env=env, show=True)
    plan.pytest("lint", "tests/tidy", marks="lint", load=BACKGROUND, rank=RANK_HOST, timeout=BACKGROUND_S, env=env)


def part_clang(plan):
    """a build by clang with -Werror"""
    if not shutil.which("clang"):
        raise Unavailable("needs clang")
    plan.build("clang", "build-clang", None, "--cc", "clang", load=BACKGROUND, rank=0).read = results.of_program


def part_chaos(plan):
    """clusters under random faults"""
    plan.pytest("chaos", "tests/chaos", (plan.programs(),), rank=RANK_LONG, load=COMPUTES)


def part_races(plan):
    """the tests of `chaos` with the daemon under ThreadSanitizer"""
    options = sanitized_options("build-races")
    programs = plan.programs()
    daemon = plan.build("races", "build-races", None, "--cc", "gcc", "--races", load=BACKGROUND)
    # That build has only the daemon, because static programs cannot use ThreadSanitizer.
    script = 'cp -sn "$PWD"/build/bin/* build-races/bin && ln -sfrt build-races/bench build/bench/bench_agents'
    links = plan.add("races", "link the other programs", ["sh", "-c", script], needs=(programs, daemon),
                     rank=RANK_BUILD)
    for path in ("tests/sanitized", "tests/chaos"):
        plan.pytest("races", path, (links,), rank=RANK_LONG, load=COMPUTES, **options)


def part_vm(plan):
    """cgroup v2, systemd and encryption, in virtual machines"""
    plan.pytest("vm", "tests/vm", (plan.programs(),), "not systems", rank=RANK_VM, load=COMPUTES + WAITS)


def part_systems(plan):
    """the package and the tarball, installed on stock systems in virtual machines"""
    plan.pytest("systems", "tests/vm", (plan.programs(),), "systems", rank=RANK_VM, load=COMPUTES + WAITS)


def part_year(plan):
    """real daemons whose clocks advance through a year"""
    plan.pytest("year", "tests/soak/test_year.py", (plan.programs(),), rank=RANK_LONG)


def part_soak(plan):
    """a cluster uses every feature, with faults, for two hours; no resource may keep growing"""
    minutes = plan.minutes(SOAK_MINUTES)
    plan.pytest("soak", "tests/soak/test_soak.py", (plan.programs(),), rank=RANK_VM,
                env={"SHOAL_SOAK_MINUTES": str(minutes)}, timeout=60 * minutes + 2 * TIMEOUT_S)


def fault_programs(plan):
    return plan.programs(), plan.build("faults", "build", "fault-tool")


def part_faults(plan):
    """a sample of `sweep`, and the faults that once exposed a bug"""
    plan.pytest("faults", "tests/faults", fault_programs(plan), rank=RANK_LONG, load=COMPUTES)


def part_sweep(plan):
    """each system call of the main operations fails in turn, and the daemon is killed at each write"""
    def job_of(test, operation):
        return Job("sweep", f"sweep/{operation}", [*PYTEST, "-s", "--junitxml={report}", f"tests/{test}"],
                   results.of_pytest, {"SHOAL_FAULTS": os.environ.get("SHOAL_FAULTS", ".")}, load=COMPUTES,
                   timeout=2 * 3600, show=True)

    plan.add("sweep", "list the operations", [*LIST_TESTS, "tests/faults/test_faults.py"],
             needs=fault_programs(plan), rank=RANK_BUILD,
             then=lambda job: [job_of(*found) for found in re.findall(r"^(\S+\[(\S+)\])$", job.output(), re.M)
                               if plan.selects(f"sweep/{found[1]}")])


def part_flaws(plan):
    """known vulnerabilities put back into a copy of the sources; a test must detect each"""
    plan.programs()
    # It copies the build, so this part follows all others that build there.
    plan.pytest("flaws", "tests/flaws", plan.builds_in("build"), rank=RANK_LONG, load=COMPUTES)


def part_fuzz(plan):
    """each fuzzer under libFuzzer, ASan and UBSan for 10 minutes, and longer while its coverage grows"""
    if why := fuzz.obstacle():
        raise Unavailable(why)
    names = [fuzzer.name for fuzzer in fuzz.fuzzers.all_fuzzers(TOP) if plan.selects(f"fuzz/{fuzzer.name}")]
    seconds = 60 * plan.minutes(FUZZ_MINUTES)
    options = [f"--{option}" for option in ("uncovered", "merge") if getattr(plan.args, option)]
    target = f"fuzz_{names[0]}" if len(names) == 1 else "fuzzers"
    for name in names:
        plan.add("fuzz", f"fuzz/{name}", [fuzz.__file__, name, "--seconds", seconds, "--extend", *options],
                 results.of_program, needs=(plan.build("fuzz", "build-fuzz", target, "--cc", "clang", "--fuzz"),),
                 load=LOAD_PER_CPU, timeout=seconds * fuzz.EXTENSION_FACTOR_MAX + TIMEOUT_S, show=True)


def part_coverage(plan):
    """the line and branch coverage of `gcc`, `host` and `cluster`, by module"""
    measuring.add_coverage(plan)


def part_mutants(plan):
    """200 random mutations of Raft, recovery, access control and the runtime; the tests must catch 90%"""
    if os.geteuid() != 0:
        raise Unavailable("needs root")
    measuring.add_mutants(plan)


PARTS = {name.removeprefix("part_"): part for name, part in list(globals().items()) if name.startswith("part_")}
ALIASES = {"tidy": ("rules", "lint")}
QUICK_PARTS = ("gcc", "rules", "deploy", "host", "cluster")
# These are in no tier, and run only when they are named.
ON_REQUEST_PARTS = ("systems", "sweep", "memory", "races", "fuzz", "soak", "coverage", "mutants")
TIMED_PARTS = ("fuzz", "soak")  # For these, --minutes is a duration instead of the run's time limit.


def package_groups(names, full):
    """Returns the groups of `deploy/deps --for` that the parts need."""
    groups = {"unit"} | {"lint", "clang", "vm"} & set(names)
    if {"deploy", "host", "cluster", "chaos", "races", "memory", "vm", "flaws", "coverage", "mutants",
            "year", "soak", "systems"} & set(names):
        groups |= {"daemon", "slow"} if full else {"daemon"}
    if "systems" in names:
        groups.add("vm")
    if {"coverage", "fuzz"} & set(names):
        groups.add("clang")
    if {"faults", "sweep"} & set(names):
        groups |= {"daemon", "faults"}
    return sorted(groups)
