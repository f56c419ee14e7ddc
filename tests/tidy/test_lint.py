"""
Runs the linters over this tree. With SHOAL_LINT=changed the C analysers check only the files that changes.py
chooses. test_checkers.py and test_linters.py show that each linter finds what it is there for.
"""

from pathlib import Path

import analysers
import changes
import clean_results
import pytest
import scripts

ROOT = Path(__file__).resolve().parents[2]

pytestmark = pytest.mark.lint


def require(tool):
    if why := analysers.unfit(tool):
        pytest.skip(why)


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
    findings = analysers.misformatted(ROOT)
    assert not findings, "\n" + "\n".join(findings)


def test_cppcheck(build):
    require("cppcheck")
    files = changes.chosen(ROOT, "cppcheck").files
    if files is None:
        findings = analysers.cppcheck_across_files(ROOT, build)
    else:
        findings = analysers.analyse(ROOT, build, "cppcheck", clean_results.user_directory(), files)
    assert not findings, "\n" + "\n".join(findings)


def test_clang_tidy(build):
    files = changes.chosen(ROOT, "clang-tidy").files
    findings = analysers.analyse(ROOT, build, "clang-tidy", clean_results.user_directory(), files)
    assert not findings, "\n" + "\n".join(findings)
