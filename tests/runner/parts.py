"""
The parts of the test suite, and the jobs that each consists of.

A part is named after what it tests. A variant, PART:VARIANT, tests the same thing in another way or for longer. The
function part_NAME adds the jobs, and its docstring is the line in `deploy/test --help`.
"""

import os
import re
import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path

from releases import RELEASES

from . import fuzz, measuring, results
from .jobs import BACKGROUND, COMPUTES, EXCLUSIVE, LOAD_PER_CPU, TIMEOUT_S, TOP, WAITS, Job
from .plan import (BACKGROUND_S, LIST_TESTS, PYTEST, RANK_BUILD, RANK_CLUSTER, RANK_HOST, RANK_LAST, RANK_LONG, RANK_VM,
                   Unavailable)

SOAK_MINUTES = 120
FUZZ_MINUTES = 10  # for each fuzzer, unless --minutes is given
MMAP_RANDOM_BITS = 28  # With more, programs built with gcc's sanitizers fail at random.


@cache
def without_aslr():
    """Returns the command prefix that a program with a sanitizer needs on this kernel."""
    try:
        if int(Path("/proc/sys/vm/mmap_rnd_bits").read_text()) <= MMAP_RANDOM_BITS:
            return []
    except OSError:
        pass  # Only root may read it.
    return [] if subprocess.run(["setarch", "-R", "true"], capture_output=True).returncode else ["setarch", "-R"]


def part_unit(plan):
    """C code without real daemons: unit tests, simulations and fuzz corpora"""
    plan.programs()
    plan.ctest("unit", "build", plan.build("build", "build", plan.unit_target))


def part_unit_asan(plan):
    """the same under AddressSanitizer and UndefinedBehaviorSanitizer"""
    build = plan.build("unit:asan", "build-asan", plan.unit_target, "--cc", "gcc", "--sanitize", load=BACKGROUND)
    plan.ctest("unit:asan", "build-asan", build, without_aslr(), {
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


def part_unit_models(plan):
    """the formal models of recovery and of the standby's lease, checked by spin"""
    plan.pytest("unit:models", "tests/deploy", marks="model", load=COMPUTES)


def part_unit_fuzz(plan):
    """each fuzzer under libFuzzer, ASan and UBSan for 10 minutes, and longer while its coverage grows"""
    if why := fuzz.obstacle():
        raise Unavailable(why)
    names = [fuzzer.name for fuzzer in fuzz.fuzzers.all_fuzzers(TOP) if plan.selects(f"fuzz/{fuzzer.name}")]
    seconds = 60 * plan.minutes(FUZZ_MINUTES)
    options = [f"--{option}" for option in ("uncovered", "merge") if getattr(plan.args, option)]
    target = f"fuzz_{names[0]}" if len(names) == 1 else "fuzzers"
    for name in names:
        build = plan.build("unit:fuzz", "build-fuzz", target, "--cc", "clang", "--fuzz")
        plan.add("unit:fuzz", f"fuzz/{name}", [fuzz.__file__, name, "--seconds", seconds, "--extend", *options],
                 results.of_program, needs=(build,), load=LOAD_PER_CPU,
                 timeout=seconds * fuzz.EXTENSION_FACTOR_MAX + TIMEOUT_S, show=True)


def part_source(plan):
    """the sources and documents: layering, sizes, banned calls and links"""
    plan.pytest("source", "tests/tidy", marks="not lint")


def part_source_lint(plan):
    """the linters; in a tier, only for C files that have changed since their last clean result"""
    whole = plan.args.tier == "full" and plan.args.parts_named and not plan.args.since
    env = {"SHOAL_LINT": "all" if whole else "changed", "SHOAL_LINT_SINCE": plan.args.since}
    plan.add("source:lint", "choose the C files", [sys.executable, "tests/tidy/changes.py"], env=env, show=True)
    plan.pytest("source:lint", "tests/tidy", marks="lint", load=BACKGROUND, rank=RANK_HOST, timeout=BACKGROUND_S,
                env=env)


def part_source_clang(plan):
    """a build by clang with -Werror"""
    if not shutil.which("clang"):
        raise Unavailable("needs clang")
    build = plan.build("source:clang", "build-clang", None, "--cc", "clang", load=BACKGROUND, rank=0)
    build.read = results.of_program


def part_deploy(plan):
    """the scripts, packages and systemd units under deploy/"""
    plan.pytest("deploy", "tests/deploy", (plan.programs(),), "not meta and not model")


def part_host(plan):
    """one real daemon with real clients"""
    plan.pytest("host", "tests/host", (plan.programs(),), rank=RANK_HOST)


def sanitized_options(directory):
    """Returns the options of pytest jobs that run the programs of a build with sanitizers."""
    if subprocess.run(["unshare", "--ipc", "true"], capture_output=True).returncode:
        raise Unavailable("needs root with the right to create namespaces")
    return {"prefix": without_aslr(),
            "env": {"SHOAL_BUILD": str(TOP / directory), "SHOAL_BIN": str(TOP / directory / "bin")}}


def under_asan(plan, part, path, marks, **options):
    build = plan.build(part, "build-asan", "test-programs", "--cc", "gcc", "--sanitize")
    plan.pytest(part, path, (build,), marks, **{"load": COMPUTES, **sanitized_options("build-asan"), **options})


def part_host_asan(plan):
    """the same with programs under ASan, UBSan and LeakSanitizer"""
    for path, rank in (("tests/sanitized", RANK_LONG), ("tests/host", RANK_HOST)):
        under_asan(plan, "host:asan", path, "not exclusive", rank=rank)


def build_releases(plan):
    """
    Builds the earlier releases before the slow tier's files start. On a new host that can exceed a file's time
    limit. A failure is left to the tests that need the release, which skip in a shallow clone.
    """
    if plan.args.tier == "slow" and not plan.args.only.pattern:
        script = 'for commit; do deploy/build-commit "$commit" || true; done'
        plan.add("build", "the earlier releases", ["sh", "-c", script, "sh", *RELEASES], load=COMPUTES, cleans_up=False)


def part_cluster(plan):
    """clusters of real daemons in network namespaces"""
    build_releases(plan)
    plan.pytest("cluster", "tests/cluster", (plan.programs(),), "not exclusive", rank=RANK_CLUSTER)
    if plan.full:
        plan.pytest("cluster", "tests/cluster", (plan.programs(),), "exclusive", rank=RANK_LAST, load=EXCLUSIVE)


def part_cluster_asan(plan):
    """the same with programs under ASan, UBSan and LeakSanitizer"""
    under_asan(plan, "cluster:asan", "tests/cluster", "not exclusive", rank=RANK_CLUSTER)
    if plan.full:
        under_asan(plan, "cluster:asan", "tests/cluster", "exclusive", rank=RANK_LAST, load=EXCLUSIVE)


def part_chaos(plan):
    """clusters under random faults"""
    plan.pytest("chaos", "tests/chaos", (plan.programs(),), rank=RANK_LONG, load=COMPUTES, all_slow=True)


def part_chaos_tsan(plan):
    """the same with the daemon under ThreadSanitizer"""
    options = sanitized_options("build-races")
    programs = plan.programs()
    daemon = plan.build("chaos:tsan", "build-races", None, "--cc", "gcc", "--races", load=BACKGROUND)
    # That build has only the daemon, because static programs cannot use ThreadSanitizer.
    script = 'cp -sn "$PWD"/build/bin/* build-races/bin && ln -sfrt build-races/bench build/bench/bench_agents'
    links = plan.add("chaos:tsan", "link the other programs", ["sh", "-c", script], needs=(programs, daemon),
                     rank=RANK_BUILD)
    for path in ("tests/sanitized", "tests/chaos"):
        plan.pytest("chaos:tsan", path, (links,), rank=RANK_LONG, load=COMPUTES, **options)


def fault_programs(plan):
    return plan.programs(), plan.build("faults", "build", "fault-tool")


def part_faults(plan):
    """failing system calls: a sample, and the faults that once exposed a bug"""
    plan.pytest("faults", "tests/faults", fault_programs(plan), rank=RANK_LONG, load=COMPUTES, all_slow=True)


def part_faults_all(plan):
    """each system call of the main operations fails in turn, and the daemon is killed at each write"""
    def job_of(test, operation):
        return Job("faults:all", f"sweep/{operation}", [*PYTEST, "-s", "--junitxml={report}", f"tests/{test}"],
                   results.of_pytest, {"SHOAL_FAULTS": os.environ.get("SHOAL_FAULTS", ".")}, load=COMPUTES,
                   timeout=2 * 3600, show=True)

    plan.add("faults:all", "list the operations", [*LIST_TESTS, "tests/faults/test_faults.py"],
             needs=fault_programs(plan), rank=RANK_BUILD,
             then=lambda job: [job_of(*found) for found in re.findall(r"^(\S+\[(\S+)\])$", job.output(), re.M)
                               if plan.selects(f"sweep/{found[1]}")])


def part_uptime(plan):
    """real daemons whose clocks advance through a year"""
    plan.pytest("uptime", "tests/soak/test_year.py", (plan.programs(),), rank=RANK_LONG)


def part_uptime_soak(plan):
    """a cluster uses every feature, with faults, for two hours; no resource may keep growing"""
    minutes = plan.minutes(SOAK_MINUTES)
    plan.pytest("uptime:soak", "tests/soak/test_soak.py", (plan.programs(),), rank=RANK_VM,
                env={"SHOAL_SOAK_MINUTES": str(minutes)}, timeout=60 * minutes + 2 * TIMEOUT_S)


def in_virtual_machines(plan, part, marks):
    plan.pytest(part, "tests/vm", (plan.programs(),), f"{marks} and not exclusive", rank=RANK_VM, load=COMPUTES + WAITS)
    plan.pytest(part, "tests/vm", (plan.programs(),), f"{marks} and exclusive", rank=RANK_LAST, load=EXCLUSIVE)


def part_vm(plan):
    """cgroup v2, systemd and encryption, in virtual machines"""
    in_virtual_machines(plan, "vm", "not systems and not encryption")


def part_vm_encryption(plan):
    """a new swarm's encryption, in two virtual machines"""
    plan.pytest("vm:encryption", "tests/vm", (plan.programs(),), "encryption", rank=RANK_LAST, load=EXCLUSIVE,
                all_slow=True)


def part_vm_systems(plan):
    """the package and the tarball, installed on stock systems in virtual machines"""
    in_virtual_machines(plan, "vm:systems", "systems")


def part_meta(plan):
    """the tests themselves: the runner and the tools that measure them"""
    plan.pytest("meta", "tests/deploy", (plan.programs(),), "meta")


def part_meta_flaws(plan):
    """known vulnerabilities put back into a copy of the sources; a test must detect each"""
    plan.programs()
    # It copies the build, so this part follows all others that build there.
    plan.pytest("meta:flaws", "tests/flaws", plan.builds_in("build"), rank=RANK_LONG, load=COMPUTES)


def part_meta_coverage(plan):
    """the line and branch coverage of `unit`, `host` and `cluster`, by module"""
    measuring.add_coverage(plan)


def part_meta_mutants(plan):
    """200 random mutations of Raft, recovery, access control and the runtime; the tests must catch 90%"""
    if os.geteuid() != 0:
        raise Unavailable("needs root")
    measuring.add_mutants(plan)


PARTS = {name.removeprefix("part_").replace("_", ":"): part
         for name, part in list(globals().items()) if name.startswith("part_")}
QUICK_PARTS = ("unit", "source", "deploy", "host", "cluster", "meta")
SLOW_PARTS = (*QUICK_PARTS, "unit:models", "chaos", "faults", "uptime", "vm:encryption")
TIERS = {"quick": QUICK_PARTS, "slow": SLOW_PARTS,
         "full": (*SLOW_PARTS, "unit:asan", "source:lint", "source:clang", "vm", "meta:flaws")}
TIMED_PARTS = ("unit:fuzz", "uptime:soak")  # For these, --minutes is a duration instead of the run's time limit.
# These search or measure, so an earlier pass says nothing about the next run.
UNRECORDED_PARTS = (*TIMED_PARTS, "meta:coverage", "meta:mutants")
# The groups of `deploy/deps --for` that a variant needs, or else its part. `slow` is left out in the quick tier.
PACKAGE_GROUPS = {
    **dict.fromkeys(("deploy", "host", "cluster", "chaos", "uptime", "meta"), ("daemon", "slow")),
    "unit:models": ("slow",), "unit:fuzz": ("clang",), "source:lint": ("lint",), "source:clang": ("clang",),
    "faults": ("daemon", "faults"), "vm": ("daemon", "slow", "vm"), "meta:coverage": ("daemon", "slow", "clang")}


def package_groups(names, full):
    """Returns the groups of `deploy/deps --for` that the parts need."""
    groups = {"unit"}
    for name in names:
        groups.update(PACKAGE_GROUPS.get(name) or PACKAGE_GROUPS.get(name.partition(":")[0], ()))
    if full and "meta" in names:  # Its slow tests build a fuzzer.
        groups.add("clang")
    return sorted(groups if full else groups - {"slow"})
