"""The jobs of `meta:coverage` and `meta:mutants`, which run the other parts' tests against a build of their own."""

import os
import sys

from measure import areas, coverage, mutants, mutations

from . import results
from .jobs import COMPUTES, TOP

COVERAGE, MUTANTS = "meta:coverage", "meta:mutants"
PYTHON_PATH = {"PYTHONPATH": str(TOP / "tests")}


def step(module, *args):
    return [sys.executable, "-m", f"measure.{module}", *args]


def clear(plan, part, directory):
    """A run with --only adds to the results of the previous one."""
    if not plan.args.only.pattern:
        plan.add(part, "remove the previous results", ["rm", "-rf", directory], stage=-1)


def add_tests(plan, part, directory, build, **env):
    """Returns the jobs that list the unit, simulation, host and cluster tests."""
    first = len(plan.jobs)
    env |= {"SHOAL_BUILD": str(directory), "SHOAL_BIN": str(directory / "bin")}
    plan.ctest(part, str(directory.relative_to(TOP)), build)
    for path in ("tests/host", "tests/cluster"):
        plan.pytest(part, path, (build,), "not exclusive", env=env)
    return plan.jobs[first:]


def add_coverage(plan):
    clear(plan, COVERAGE, coverage.PROFILES)
    for target in ("test-programs", plan.unit_target):
        build = plan.build(COVERAGE, coverage.BUILD.name, target, "--cc", "clang", "--coverage")
    add_tests(plan, COVERAGE, coverage.BUILD, build, SHOAL_COVERAGE="1")
    plan.add(COVERAGE, "report", step("coverage"), results.of_program, PYTHON_PATH, needs=(build,), stage=1,
             show=True)


def recorded(job, env):
    """Changes a test's job so that it runs in the sandbox, which hides the runner's temporary directories."""
    argv = [word for word in job.argv if not word.startswith(("--junitxml=", "--basetemp="))]
    settings = {**job.env, "PYTEST_ADDOPTS": "--exitfirst"}
    job.argv = step("mutants", "record", job.name, "env", *(f"{name}={value}" for name, value in settings.items()),
                    *argv)
    job.read, job.env = results.of_step, env
    return job


def add_mutants(plan):
    env = {**PYTHON_PATH, "PATH": os.environ["PATH"]}

    def record_all(list_jobs):
        return lambda listing: [recorded(job, env) for job in list_jobs(listing)]

    clear(plan, MUTANTS, mutants.RESULTS)
    build = plan.add(MUTANTS, "mutate the sources", step("mutants", "prepare", os.environ.get("SHOAL_SEED", "1")),
                     env=env)
    for target in ("test-programs", plan.unit_target):
        build = plan.add(MUTANTS, f"build-mutants: {target}",
                         [mutants.SOURCE / "deploy/build", "--tests", "--cc", "gcc", "--target", target],
                         env=env, needs=(build,), load=COMPUTES)
    for listing in add_tests(plan, MUTANTS, mutants.BUILD, build):
        listing.then = record_all(listing.then)
    for number in range(1, mutations.PER_AREA * len(areas.AREAS) + 1):
        plan.add(MUTANTS, f"mutant {number}", step("mutants", "try", number), env=env, needs=(build,), stage=1)
    plan.add(MUTANTS, "report", step("mutants", "report"), results.of_program, env, needs=(build,), stage=2,
             show=True)
