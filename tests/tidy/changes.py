"""
Finds the files that changed since the commit in last-lint.txt, up to which every change has passed the linters.
clang-tidy needs half an hour for the whole tree, so CI checks only these.
"""

import subprocess
from pathlib import Path

RECORD = "tests/tidy/last-lint.txt"
# A change of one of these can produce findings in any file.
SETTINGS = {Path(name) for name in (
    ".clang-format", ".clang-tidy", "tests/tidy/cppcheck.txt", "tests/tidy/hints.h", "tests/tidy/hints_cmocka.h")}


def git(root, *words):
    """Returns the output, or None if git fails. The tests often run as root in another user's checkout."""
    try:
        done = subprocess.run(["git", "-c", f"safe.directory={root}", *words], cwd=root, capture_output=True,
                              text=True)
    except FileNotFoundError:
        return None
    return None if done.returncode else done.stdout


def since_last_lint(root):
    """Returns the changed and new files, committed or not; None if the whole tree must be checked."""
    commit = (root / RECORD).read_text().strip()
    changed = git(root, "diff", "--name-only", "--no-renames", "-z", commit, "--")
    new = git(root, "ls-files", "--others", "--exclude-standard", "-z")
    if changed is None or new is None:
        return None  # This is not a clone, or a shallow one.
    paths = {Path(name) for name in (changed + new).split("\0") if name}
    return None if paths & SETTINGS else paths
