"""The linters for scripts find faults in new files only, and the C analysers check what has no clean result."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import analysers
import changes
import clean_results
import pytest
import scripts

ROOT = Path(__file__).resolve().parents[2]
RELEASE = "c94a4e5"  # the last commit without these linters

pytestmark = pytest.mark.lint


def write(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


def flagged(root, tool, text, names):
    """Returns those of the files, all with this text, that the tool finds a fault in. `old` is exempt."""
    if not scripts.is_installed(tool):
        pytest.skip(f"{tool} is not installed")
    write(root, {scripts.UNLINTED: "# exempt\nbench/old\n", **dict.fromkeys(["bench/old", *names], text)})
    for name in (".flake8", ".mypy.ini"):
        shutil.copy(ROOT / name, root)
    return sorted({finding.partition(":")[0] for finding in getattr(scripts, tool)(root)})


def test_flake8_checks_new_files_and_tests(tmp_path):
    names = ["bench/new.py", "deploy/new", "tests/test_new.py"]
    assert flagged(tmp_path, "flake8", "#!/usr/bin/python3\nimport os\n", names) == names


def test_mypy_checks_new_files_outside_tests(tmp_path):
    names = ["bench/new.py", "deploy/new", "tests/test_new.py"]
    assert flagged(tmp_path, "mypy", "#!/usr/bin/python3\ndef untyped(x):\n    return x\n", names) == names[:2]


def test_shellcheck_checks_new_scripts(tmp_path):
    names = ["deploy/new", "tests/new.sh"]
    assert flagged(tmp_path, "shellcheck", "#!/bin/bash\nrm $1\n", names) == names


def test_only_files_of_the_release_are_exempt():
    released = changes.git(ROOT, "ls-tree", "-r", "--name-only", RELEASE)
    if released is None:
        pytest.skip("needs the git history")
    assert not scripts.unlinted(ROOT) - set(map(Path, released.splitlines()))
    assert not [path for path in scripts.unlinted(ROOT) if not (ROOT / path).exists()]


def commit(root):
    for words in (["init", "-q"], ["add", "-A"], ["-c", "user.name=test", "-c", "user.email=test@example.com",
                                                  "commit", "-qm", "test"]):
        subprocess.run(["git", *words], cwd=root, check=True)
    return changes.git(root, "rev-parse", "HEAD").strip()


# Stands in for an analyser. It logs the source's name, and runs the shell commands of the source's "//" lines.
MOCK_ANALYSER = r"""#!/bin/sh
if [ "$2" = -p ]; then commands=$3/compile_commands.json; else commands=${2#--project=}; fi
source=$(sed 's/.*"file": "\([^"]*\)".*/\1/' "$commands")
basename "$source" >>analysed
eval "$(sed -n 's|^//||p' "$source")"
"""
BODY = "".join(f"int a{n};\n" for n in range(20))


class Tree:
    """A repository whose first commit is the release, with the mock analyser."""

    def __init__(self, root, tool):
        self.root, self.tool, self.results = root, tool, root.parent / "results"
        write(root, {name: "1" for names in analysers.SETTINGS.values() for name in names})
        self.write({"a.c": '#include "b.h"\n' + BODY, "b.c": '#include "b.h"\nint b;\n', "b.h": "int h;\n"})
        self.release = commit(root)

    def write(self, files):
        write(self.root / "base", files)

    def lint(self):
        """Returns the names of the sources that a tier analyses, and keeps the findings in `findings`."""
        entries = [{"file": str(path), "command": "cc"} for path in self.root.glob("base/*.c")]
        write(self.root, {"build/compile_commands.json": json.dumps(entries), "analysed": ""})
        files = changes.without_result(self.root, self.tool, self.results, self.release).files
        self.findings = analysers.analyse(self.root, self.root / "build", self.tool, self.results, files)
        return " ".join(sorted((self.root / "analysed").read_text().split()))


@pytest.fixture(params=analysers.SETTINGS)
def tree(request, tmp_path, monkeypatch):
    write(tmp_path, {f"bin/{request.param}": MOCK_ANALYSER})
    (tmp_path / "bin" / request.param).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}/bin:{os.environ['PATH']}")
    monkeypatch.setattr(analysers, "version_of", lambda tool: "1.0")
    return Tree(tmp_path / "tree", request.param)


def test_every_changed_file_is_analysed_once_for_all_clones(tree, tmp_path):
    assert tree.lint() == ""
    tree.write({f"new{n}.c": f"int n{n};\n" for n in range(70)})
    commit(tree.root)
    tree.write({"b.c": "int edited;\n", "untracked.c": "int u;\n"})
    assert len(tree.lint().split()) == 72
    subprocess.run(["git", "clone", "-q", tree.root, tmp_path / "other/clone"], check=True)
    tree.root = tmp_path / "other/clone"
    assert tree.lint() == ""
    tree.write({"new3.c": "int edited_again;\n"})
    assert tree.lint() == "new3.c"


def test_a_changed_header_selects_one_includer_and_moves_and_includes_select_nothing(tree):
    tree.write({"new.c": '#include "b.h"\nint n;\n'})
    assert tree.lint() == "new.c"
    tree.write({"b.h": "int edited;\n"})
    assert tree.lint() == "b.c"
    for name in "a.c", "new.c":
        tree.write({f"moved_{name}": "#include <stdio.h>\n" + (tree.root / "base" / name).read_text()})
        (tree.root / "base" / name).unlink()
    commit(tree.root)
    assert tree.lint() == ""


@pytest.mark.parametrize("action", ["echo base/b.c:1:1: error: bad", "kill -KILL $$", "exit 1"])
def test_a_finding_or_a_crash_leaves_no_clean_result(tree, action):
    tree.write({"b.c": f'#include "b.h"\n//{action}\n'})
    tree.release = commit(tree.root)
    tree.write({"b.h": "int edited;\n", "a.c": '#include "b.h"\nint edited_too;\n'})
    assert tree.lint() == "a.c b.c"
    assert tree.lint() == "b.c"
    assert [finding.partition(":")[0] for finding in tree.findings] == ["base/b.c"]


def test_a_finding_counts_in_a_clone_whose_path_has_a_space(tmp_path):
    """cppcheck exits with 0 despite findings, so one that is not recognized would leave a clean result."""
    root = tmp_path / "my clone"
    assert analysers.findings_in(root, f"{root}/base/b.c:1:2: warning: bad\n") == ["base/b.c:1: bad"]


def test_a_header_with_a_finding_through_another_includer_has_no_clean_result(tree):
    tree.write({"b.h": "int edited;\n", "a.c": '#include "b.h"\n//echo base/b.h:1:1: error: bad\n'})
    tree.lint()
    files = changes.without_result(tree.root, tree.tool, tree.results, tree.release).files
    assert files == {Path("base/a.c"), Path("base/b.h")}


def test_a_file_that_is_edited_during_its_analysis_has_no_clean_result(tree):
    for _ in range(2):
        tree.write({"a.c": "//echo 'int edited;' >base/a.c\n"})
        assert tree.lint() == "a.c"


def test_a_result_is_recorded_before_the_next_file_is_analysed(tree, monkeypatch):
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: {0})
    tree.write({"a.c": "int edited;\n", "b.c": "//ls ../results/*\n"})
    assert tree.lint() == "a.c b.c"
    assert not tree.findings


def test_new_settings_or_a_new_version_invalidate_the_results(tree, monkeypatch):
    tree.write({"a.c": "int edited;\n"})
    assert tree.lint() == "a.c"
    write(tree.root, {names[0]: "2" for tool, names in analysers.SETTINGS.items() if tool != tree.tool})
    assert tree.lint() == ""
    monkeypatch.setattr(analysers, "version_of", lambda tool: "1.1")
    assert tree.lint() == "a.c"
    write(tree.root, {analysers.SETTINGS[tree.tool][-1]: "2"})
    assert tree.lint() == "a.c b.c"
    assert tree.lint() == ""


def test_a_tree_without_history_is_analysed_completely_once(tree):
    shutil.rmtree(tree.root / ".git")
    assert tree.lint() == "a.c b.c"
    assert tree.lint() == ""


def test_since_and_the_whole_tree_ignore_the_results_for_content(tree, monkeypatch):
    tree.write({"a.c": "int edited;\n"})
    tree.lint()
    monkeypatch.setattr(clean_results, "user_directory", lambda: tree.results)
    monkeypatch.setenv("SHOAL_LINT", "changed")
    monkeypatch.setenv("SHOAL_LINT_SINCE", tree.release)
    assert changes.chosen(tree.root, tree.tool).files == {Path("base/a.c")}
    monkeypatch.setenv("SHOAL_LINT_SINCE", "unknown")
    with pytest.raises(ValueError, match="unknown is not a commit"):
        changes.chosen(tree.root, tree.tool)
    monkeypatch.setenv("SHOAL_LINT", "all")
    assert changes.chosen(tree.root, tree.tool).files is None


def test_a_clean_analysis_is_repeated_only_if_an_input_has_changed(tree):
    def analysed(command):
        write(tree.root, {"analysed": ""})
        entry = {"file": str(tree.root / "base/b.c"), "command": command}
        analysers.analyse_source(tree.root, tree.tool, tree.results, entry, [])
        return bool((tree.root / "analysed").read_text())

    assert analysed("/one/clang -O2") and not analysed("/other/clang -O2") and analysed("/one/clang -O1")
    tree.write({"b.h": "int edited;\n"})
    assert analysed("/one/clang -O2")


def test_the_least_recently_used_results_are_removed(tree, monkeypatch):
    monkeypatch.setattr(clean_results, "RESULTS_MAX", 2)
    for second, key in enumerate(["used", "old", "new"]):
        clean_results.record(tree.results, [key])
        os.utime(tree.results / key, (second, second))
    assert clean_results.has(tree.results, "used")
    tree.lint()
    assert sorted(os.listdir(tree.results)) == ["new", "used"]


@pytest.mark.parametrize("changed, expected", [
    ("", ""), ("c.c gone.c unused.h", "c.c"), ("b.h", "b.c"), ("deep.h", "a.c"), ("a.c b.h", "a.c b.c")])
def test_a_changed_header_is_checked_through_one_includer(tmp_path, changed, expected):
    write(tmp_path, {"a.c": '#include "b.h"\n', "b.c": '#include "b.h"\n', "c.c": "", "b.h": '#include "deep.h"\n',
                     "deep.h": "", "unused.h": "", "build/compile_commands.json": json.dumps(
                         [{"file": str(tmp_path / name)} for name in ("a.c", "b.c", "c.c", "c.c", "build/made.c")])})
    sources = analysers.sources_of(tmp_path / "build")
    assert [path.name for path in sources] == ["a.c", "b.c", "c.c"]
    assert [path.name for path in analysers.assign(tmp_path, sources, changed.split())] == expected.split()
