"""
The steps of `deploy/test meta:mutants`; README.md describes the method.

usage: python3 -m measure.mutants prepare SEED | record NAME COMMAND... | try NUMBER | report
"""

import json
import os
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from runner.results import EXIT_SKIPPED

from . import areas, mutations, sandbox
from .areas import TOP

WORK = TOP / "build-mutants"
SOURCE, BUILD, RESULTS = WORK / "source", WORK / "source/build", WORK / "results"
GOAL_PERCENT = 90
CPU_PER_MUTANT_S = float(os.environ.get("SHOAL_MUTANT_CPU_S", 120))
STATE_SIZE = 256  # as in mutant.h


def load(path):
    return json.loads(path.read_text())


def store(path, value):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(value))


def chosen():
    return [mutations.Mutation(*row) for row in load(RESULTS / "mutations")]


def prepare(seed):
    """Updates the mutated copy of the sources. Unchanged files keep their times, so that they are not rebuilt."""
    mutants = mutations.choose(seed)
    if (RESULTS / "mutations").exists() and chosen() != mutants:
        sys.exit("The previous run had other mutations, so it cannot be continued; run without --only.")
    store(RESULTS / "mutations", mutants)
    listed = subprocess.check_output(["git", "ls-files", "-z", "-co", "--exclude-standard"], cwd=TOP, text=True)
    names = {name for name in listed.split("\0") if (TOP / name).is_file()}
    for name in names:
        data, copy = (TOP / name).read_bytes(), SOURCE / name
        if name.endswith(".c"):
            data = mutations.rewrite(name, data.decode(), mutants).encode()
        if not copy.exists() or copy.read_bytes() != data:
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(data)
            copy.chmod((TOP / name).stat().st_mode)
    for copy in SOURCE.rglob("*.c"):
        if not copy.is_relative_to(BUILD) and str(copy.relative_to(SOURCE)) not in names:
            copy.unlink()


def run_test(test, mutant, **options):
    """Returns whether the test passed with that mutant, or with none for 0, and the mutants that it reached."""
    with tempfile.TemporaryDirectory(prefix="shoal-mutant-") as tmp:
        os.chmod(tmp, 0o1777)
        state = Path(tmp, "mutant-state")
        state.write_bytes(bytes([mutant]).ljust(STATE_SIZE, b"\0"))
        state.chmod(0o666)
        with state.open("rb") as file:
            status = sandbox.run(test["argv"], tmp, cwd=test["cwd"], **options)
            return status in (0, EXIT_SKIPPED), [n for n, reached in enumerate(file.read()) if n and reached]


def record(name, *argv):
    """Runs a test without a mutant. One that fails even so is not used."""
    path = RESULTS / "tests" / name.replace("/", "-")
    path.unlink(missing_ok=True)
    test, begin = {"name": name, "argv": argv, "cwd": os.getcwd(), "recorded": time.time()}, os.times()
    passed, reached = run_test(test, 0)
    end = os.times()
    if passed:
        store(path, {**test, "reached": reached, "seconds": end.elapsed - begin.elapsed,
                     "cpu": end.children_user + end.children_system})
    return not passed


def likely_first(tests, number, mutants):
    """Sorts by cost, but prefers tests that are named like the mutated file or reach rare mutants near it."""
    file = Path(mutants[number - 1].file)
    words = [word[:5] for word in re.split("[/_]", f"{file.parent.name}/{file.stem}")]
    near = [n for n, other in enumerate(mutants, 1) if Path(other.file) == file]

    def cost(test):
        affinity = sum(word in test["name"] for word in set(words)) + sum(n in test["reached"] for n in near) / 2
        return test["cpu"] / 8 ** affinity

    return sorted((test for test in tests if number in test["reached"]), key=cost)


def catches(test, number):
    """A test must fail twice, so that a failure by chance does not count. A hang is a failure."""
    timeout = 10 + 4 * test["seconds"]
    return not any(run_test(test, number, timeout=timeout, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)[0]
                   for _ in range(2))


def try_mutant(number):
    number, path = int(number), RESULTS / "mutants" / number
    result = load(path) if path.exists() else {"caught": None, "passed": {}}
    tests, cpu = likely_first(map(load, RESULTS.glob("tests/*")), number, chosen()), 0
    for test in tests:
        if result["caught"] or cpu >= CPU_PER_MUTANT_S:
            break
        if result["passed"].get(test["name"]) == test["recorded"]:
            continue
        if catches(test, number):
            result["caught"] = test["name"]
        else:
            result["passed"][test["name"]] = test["recorded"]
        cpu += test["cpu"]
    store(path, {**result, "reaching": len(tests)})


def report():
    mutants, caught = chosen(), []
    for number, mutation in enumerate(mutants, 1):
        result = load(RESULTS / "mutants" / str(number))
        if result["caught"]:
            caught.append(mutation)
        else:
            print(f"{number}: survived {len(result['passed'])} of {result['reaching']} tests that reach it: {mutation}")
    for area in areas.AREAS:
        files = areas.sources(area)
        print(f"{area}: {sum(m.file in files for m in caught)} of {sum(m.file in files for m in mutants)} caught")
    print(f"The tests caught {len(caught)} of {len(mutants)} mutants. The goal is {GOAL_PERCENT}%.")
    return len(caught) * 100 < GOAL_PERCENT * len(mutants)


if __name__ == "__main__":
    sys.exit({"prepare": prepare, "record": record, "try": try_mutant, "report": report}[sys.argv[1]](*sys.argv[2:]))
