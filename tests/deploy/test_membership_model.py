"""spin checks the model of docs/design/membership.md, and finds each fault that is put into it."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

MODEL = Path(__file__).resolve().parents[2] / "docs/design/membership.pml"
pytestmark = [pytest.mark.model, pytest.mark.slow,
              pytest.mark.skipif(not shutil.which("spin"), reason="needs spin")]


def verify(directory, *defines):
    """Returns the report of an exhaustive search."""
    subprocess.run(["spin", *defines, "-a", MODEL], cwd=directory, check=True)
    subprocess.run(["gcc", "-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-o", "pan", "pan.c"], cwd=directory, check=True)
    return subprocess.run([directory / "pan", "-w22"], cwd=directory, check=True, text=True, capture_output=True).stdout


def test_the_invariants_hold_in_every_state(tmp_path):
    report = verify(tmp_path)
    assert "errors: 0" in report and "too small" not in report and "not completed" not in report, report
    assert int(re.search(r"(\d+) states, stored", report).group(1)) > 500_000, report


@pytest.mark.parametrize("fault, assertion", [
    ("BLIND_RECOVERY", "kept&acknowledged"),
    ("SINGLE_READ", "kept&acknowledged"),
    ("COPY_VOTES", "log&committed"),
    ("COPY_TAKES_OVER", "copied"),
    ("TAKEOVER_RIVAL", "order"),
])
def test_a_fault_violates_its_invariant(tmp_path, fault, assertion):
    report = verify(tmp_path, f"-D{fault}")
    assert re.search(f"assertion violated .*{assertion}", report), report
