"""
Chooses the C files that clang-tidy and cppcheck check, because they need hours for the whole tree.

These are all files whose present content has no clean result. A file that has not changed since the commit LINTED
needs none. SHOAL_LINT_SINCE instead chooses all files that changed since another commit. Run as a program, this prints
the choice.
"""

import os
import re
import subprocess
from collections import namedtuple
from pathlib import Path

import analysers
import clean_results
from source import c_files

# A commit that passed the linters, so that each of its files had a clean result. A host without the results would
# otherwise need over an hour for the files that have changed since the latest release.
LINTED = "d013f2276"

Choice = namedtuple("Choice", "files description")  # `files` is None for the whole tree
NUMSTAT = re.compile(r"(\d+)\t(\d+)\t(?:\0[^\0]+\0)?([^\0]+)\0")  # added, removed, previous name if moved, name


def git(root, *words):
    """Returns the output, or None if git fails. The tests often run as root in another user's checkout."""
    try:
        done = subprocess.run(["git", "-c", f"safe.directory={root}", *words], cwd=root, capture_output=True,
                              text=True)
    except FileNotFoundError:
        return None
    return None if done.returncode else done.stdout


def changed_since(root, tool, commit):
    """
    Returns the C files that are new or edited since the commit, or all if the tool's settings have changed. Moves and
    #include lines do not count. Returns None if git does not know the commit.
    """
    settings = git(root, "diff", "--name-only", commit, "--", *analysers.SETTINGS[tool])
    if settings is None:
        return None
    if settings:
        return set(c_files(root))
    numstat = git(root, "diff", "--numstat", "-z", "-M", "-I^#include", "-I^\n", commit, "--", "*.c", "*.h")
    edited = [name for added, removed, name in NUMSTAT.findall(numstat) if int(added) + int(removed)]
    new = git(root, "ls-files", "--others", "--exclude-standard", "-z", "--", "*.c", "*.h").split("\0")[:-1]
    return {Path(name) for name in edited + new if (root / name).exists()}


def without_result(root, tool, results, linted):
    """Chooses the files that have changed since `linted` and have no clean result in the directory `results`."""
    changed = changed_since(root, tool, linted)
    among = f"changed since {linted}"
    if changed is None:
        changed, among = c_files(root), f"are in the tree, whose history lacks {linted},"
    files = {path for path in changed if not clean_results.has(results, analysers.content_key(root, tool, root / path))}
    return Choice(files, f"{len(changed)} files {among} and {len(files)} of them have no clean result")


def chosen(root, tool):
    """Returns the choice that the runner has asked for."""
    if os.environ.get("SHOAL_LINT") != "changed":
        return Choice(None, "the whole tree")
    since = os.environ.get("SHOAL_LINT_SINCE")
    if not since:
        return without_result(root, tool, clean_results.user_directory(), LINTED)
    files = changed_since(root, tool, since)
    if files is None:
        raise ValueError(f"cannot choose the files to lint: {since} is not a commit of this repository")
    return Choice(files, f"all {len(files)} files that changed since {since}")


if __name__ == "__main__":
    for each in analysers.SETTINGS:
        print(f"{each}: {analysers.unfit(each) or chosen(Path(__file__).resolve().parents[2], each).description}.")
