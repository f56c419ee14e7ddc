"""spin checks the model of the lease in docs/design/volumes.md, and finds each safeguard that is removed from it."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

MODEL = Path(__file__).resolve().parents[2] / "docs/design/lease.pml"
SAFEGUARDS = re.findall(r"^ \*   ([A-Z_]+)  ", MODEL.read_text().partition("With ONE_FAILURE")[0], re.M)
# The paragraphs "With MODE, these ...", as (mode, macro, what the violated assertion mentions).
PLANNED_SAFEGUARDS = [
    (mode, macro, "writes" if effect == "allow two writers" else "(predates_stop|unsent)")
    for mode, effect, lines in re.findall(r"With (\w+), these (.*):\n \*\n((?: \*   .*\n)+)", MODEL.read_text())
    for macro in re.findall(r"^ \*   ([A-Z_]+)", lines, re.M)]
pytestmark = [pytest.mark.model, pytest.mark.slow,
              pytest.mark.skipif(not shutil.which("spin"), reason="needs spin")]


def verify(directory, *macros):
    """Returns the report of an exhaustive search."""
    subprocess.run(["spin", *(f"-D{macro}" for macro in macros), "-a", MODEL], cwd=directory, check=True)
    exhaustive = macros in ((), ("SHUTDOWNS",), ("DRAINS",))
    subprocess.run(["gcc", "-O1" if exhaustive else "-O0", "-w", "-DSAFETY", "-DNOREDUCE", "-o", "pan", "pan.c"],
                   cwd=directory, check=True)
    return subprocess.run([directory / "pan", "-w22", "-m100000"], cwd=directory, check=True, text=True,
                          capture_output=True).stdout


def assert_holds(report, states):
    assert "errors: 0" in report and "too small" not in report and "not completed" not in report, report
    assert int(re.search(r"(\d+) states, stored", report).group(1)) > states, report


def test_no_state_has_two_writers(tmp_path):
    assert_holds(verify(tmp_path), 500_000)
    assert len(SAFEGUARDS) == 16


@pytest.mark.parametrize("fault", SAFEGUARDS)
def test_a_missing_safeguard_allows_two_writers(tmp_path, fault):
    report = verify(tmp_path, fault)
    assert re.search("assertion violated .*writes", report), report


def test_losing_the_quorum_or_the_standby_stops_no_task(tmp_path):
    assert_holds(verify(tmp_path, "ONE_FAILURE"), 100)


def test_a_dead_standby_stops_the_task_unless_the_leader_ends_the_lease(tmp_path):
    report = verify(tmp_path, "ONE_FAILURE", "NEVER_ENDED")
    assert re.search("assertion violated .*deadline", report), report


@pytest.mark.parametrize("mode", ["SHUTDOWNS", "DRAINS"])
def test_a_planned_absence_leaves_one_writer_and_loses_nothing(tmp_path, mode):
    assert_holds(verify(tmp_path, mode), 500_000)
    assert len(PLANNED_SAFEGUARDS) == 13


@pytest.mark.parametrize("mode, fault, violated", PLANNED_SAFEGUARDS)
def test_a_planned_absence_needs_each_safeguard(tmp_path, mode, fault, violated):
    report = verify(tmp_path, mode, fault)
    assert re.search(f"assertion violated .*{violated}", report), report
