"""
Chooses the C files that the linters check, because the analysers need hours for the whole tree.

These are all files that changed since a base: the commit in SHOAL_LINT_SINCE, or else the merge base with the
remote's default branch. In a fresh clone of that branch, or on a branch with too many changes for CI's time, they are a
fixed number of the most recently changed files. Run as a program, this prints the choice.
"""

import os
import re
import subprocess
from collections import namedtuple
from pathlib import Path

# A change of one of these can produce findings in any file.
SETTINGS = {Path(name) for name in (
    ".clang-format", ".clang-tidy", "tests/tidy/cppcheck.txt", "tests/tidy/hints.h", "tests/tidy/hints_cmocka.h")}
COMMITS_MAX = 300  # that are searched for recent changes
# `ignored` has options of `git diff` for changes that do not count.
Scope = namedtuple("Scope", "tools recent_files ignored")
FORMATTER = Scope("clang-format", 1000, ())
ANALYSERS = Scope("clang-tidy and cppcheck", 60, ("-I^#include", "-I^\n"))
Choice = namedtuple("Choice", "files description")  # `files` is None for the whole tree
NUMSTAT = re.compile(r"(\d+)\t(\d+)\t(?:\0([^\0]+)\0)?([^\0]+)\0")  # added, removed, previous name, name


def git(root, *words):
    """Returns the output, or None if git fails. The tests often run as root in another user's checkout."""
    try:
        done = subprocess.run(["git", "-c", f"safe.directory={root}", *words], cwd=root, capture_output=True,
                              text=True)
    except FileNotFoundError:
        return None
    return None if done.returncode else done.stdout


def diff(root, scope, *words):
    output = git(root, *words, "--numstat", "-z", "-M", *scope.ignored, "--", "*.c", "*.h", *map(str, SETTINGS))
    if output is None:
        raise ValueError(f"cannot choose the files to lint: `git {' '.join(words)}` failed")
    return output


def edited(root, numstat, renamed):
    """Returns the current paths of the files whose lines changed, and adds their previous names to `renamed`."""
    paths = []
    for added, removed, previous, name in NUMSTAT.findall(numstat):
        path = renamed.get(name, Path(name))
        if previous:
            renamed[previous] = path
        if int(added) + int(removed) and (root / path).exists():
            paths.append(path)
    return paths


def base_of(root):
    """Returns the commit after which the new work begins, or None if that is unknown."""
    base = (git(root, "merge-base", "HEAD", "origin/HEAD") or "").strip()
    return base if base and base != git(root, "rev-parse", "HEAD").strip() else None


def choose(root, scope, since=None):
    """Uncommitted and new files are always chosen. The choice depends on no cache, so it is the same on every host."""
    if git(root, "rev-parse", "--is-shallow-repository") != "false\n":
        return Choice(None, "the whole tree, because it has no history")
    base, renamed = since or base_of(root), {}
    new = git(root, "ls-files", "--others", "--exclude-standard", "-z", "--", "*.c", "*.h").split("\0")[:-1]
    files = {*map(Path, new), *edited(root, diff(root, scope, "diff", base or "HEAD"), renamed)}
    if files & SETTINGS:
        return Choice(None, "the whole tree, because a linter's settings have changed")
    if since or (base and len(files) <= scope.recent_files):
        return Choice(files, f"all {len(files)} files that changed since {base[:12]}")
    renamed = {}
    files = {*map(Path, new), *edited(root, diff(root, scope, "diff", "HEAD"), renamed)}
    commit = "HEAD"
    for entry in diff(root, scope, "log", f"-{COMMITS_MAX}", "--format=%x01%h%x00").split("\1")[1:]:
        commit, _, numstat = entry.partition("\0")
        more = [path for path in edited(root, numstat, renamed) if path not in files | SETTINGS]
        space = max(0, scope.recent_files - len(files))
        files.update(more[:space])
        if len(more) > space:
            break
    return Choice(files, f"the {len(files)} most recently changed files, which include all changes after {commit}. "
                         "Earlier changes are NOT checked: use --since COMMIT for those")


def chosen(root, scope):
    """Returns the choice that the runner has asked for."""
    if os.environ.get("SHOAL_LINT") != "changed":
        return Choice(None, "the whole tree")
    return choose(root, scope, os.environ.get("SHOAL_LINT_SINCE"))


if __name__ == "__main__":
    for each in FORMATTER, ANALYSERS:
        print(f"{each.tools}: {chosen(Path(__file__).resolve().parents[2], each).description}.")
