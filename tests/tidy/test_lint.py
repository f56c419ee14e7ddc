"""
Runs the linters over this tree. With SHOAL_LINT=changed the C linters check only the files that changes.py
chooses. test_checkers.py and test_linters.py show that each linter finds what it is there for.
"""

from pathlib import Path

import analysers
import changes
import pytest
import scripts

ROOT = Path(__file__).resolve().parents[2]

pytestmark = pytest.mark.lint


def require(tool):
    if why := analysers.unfit(tool):
        pytest.skip(why)


@pytest.fixture(scope="module")
def changed():
    return changes.chosen(ROOT, changes.ANALYSERS).files


@pytest.fixture(scope="module")
def build():
    require("clang-tidy")
    analysers.configure(ROOT, ROOT / "build-tidy")
    return ROOT / "build-tidy"


@pytest.mark.parametrize("tool", scripts.COMMANDS)
def test_scripts(tool):
    if not scripts.is_installed(tool):
        pytest.skip(f"{tool} is not installed")
    findings = getattr(scripts, tool)(ROOT)
    assert not findings, "\n" + "\n".join(findings)


def test_clang_format():
    require("clang-format")
    findings = analysers.misformatted(ROOT, changes.chosen(ROOT, changes.FORMATTER).files)
    assert not findings, "\n" + "\n".join(findings)


def test_cppcheck(build, changed):
    require("cppcheck")
    findings = analysers.cppcheck(ROOT, build, changed)
    assert not findings, "\n" + "\n".join(findings)


def test_clang_tidy(build, changed):
    findings = analysers.clang_tidy(ROOT, build, analysers.user_memory(), changed)
    assert not findings, "\n" + "\n".join(findings)
