"""The linters for scripts find faults in new files only, and the C linters select what changed."""

import json
import shutil
import subprocess
from pathlib import Path

import analysers
import changes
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
    return changes.git(root, "rev-parse", "HEAD")


def choice(root, since=None):
    """Returns the files for the analysers, if they have time for two recent ones."""
    files = changes.choose(root, changes.ANALYSERS._replace(recent_files=2), since).files
    return files and " ".join(sorted(map(str, files)))


def test_a_fresh_clone_checks_the_latest_changes_and_a_branch_its_own_within_the_limit(tmp_path):
    origin, clone, body = tmp_path / "origin", tmp_path / "clone", "".join(f"int a{n};\n" for n in range(20))
    write(origin, {"old.c": "1", "includes.c": "int a;\n", "a.c": body, ".clang-tidy": "1"})
    first = commit(origin).strip()
    for files in {"older.c": "2"}, {"a.c": body + "int b;\n"}, {"newer.h": "3"}:
        write(origin, files)
        commit(origin)
    (origin / "a.c").rename(origin / "moved.c")
    write(origin, {"includes.c": '#include "newer.h"\n\nint a;\n'})
    commit(origin)
    subprocess.run(["git", "clone", "-q", origin, clone], check=True)
    assert choice(origin) == choice(clone) == "moved.c newer.h"
    assert "NOT checked" in changes.choose(clone, changes.ANALYSERS).description
    assert Path("includes.c") in changes.choose(clone, changes.FORMATTER._replace(recent_files=1)).files
    assert choice(clone, first) == "moved.c newer.h older.c"
    with pytest.raises(ValueError, match="git diff unknown"):
        choice(clone, "unknown")

    write(clone, {"b.c": "4", "c.c": "5"})
    commit(clone)
    write(clone, {"old.c": "6", "untracked.c": "7"})
    assert len(changes.choose(clone, changes.ANALYSERS).files) == 4
    assert choice(clone, "origin/HEAD") == "b.c c.c old.c untracked.c"
    assert choice(clone) == "old.c untracked.c"
    write(clone, {".clang-tidy": "2"})
    assert choice(clone) is None


def test_a_tree_without_history_is_checked_completely(tmp_path):
    write(tmp_path, {"origin/a.c": "1"})
    assert choice(tmp_path / "origin") is None
    commit(tmp_path / "origin")
    subprocess.run(["git", "clone", "-q", "--depth=1", f"file://{tmp_path}/origin", tmp_path / "clone"], check=True)
    assert choice(tmp_path / "clone") is None


@pytest.mark.parametrize("changed, expected", [
    (None, "a.c b.c c.c"), ("", ""), ("c.c gone.c", "c.c"), ("b.h", "b.c"), ("deep.h", "a.c"), ("a.c b.h", "a.c")])
def test_a_changed_header_is_checked_through_one_includer(tmp_path, changed, expected):
    write(tmp_path, {"a.c": '#include "b.h"\n', "b.c": '#include "b.h"\n', "c.c": "", "b.h": '#include "deep.h"\n',
                     "deep.h": "", "build/compile_commands.json": json.dumps(
                         [{"file": str(tmp_path / name)} for name in ("a.c", "b.c", "c.c", "c.c", "build/made.c")])})
    _, entries = analysers.select(tmp_path, tmp_path / "build", None if changed is None else map(Path, changed.split()))
    assert [Path(entry["file"]).name for entry in entries] == expected.split()
