"""
The linters for Python and shell: flake8 for all Python files, mypy for those outside tests/, and shellcheck.
Files that are older than these checks are listed in unlinted.txt. Each function returns a list of findings.
"""

import re
import subprocess
import sys
from pathlib import Path

from source import files, text_of

UNLINTED = "tests/tidy/unlinted.txt"
LANGUAGES = {"python": (".py", re.compile(r"#!.*\bpython")), "shell": (".sh", re.compile(r"#!.*\b(ba|da)?sh\b"))}
COMMANDS = {
    "flake8": [sys.executable, "-m", "flake8"],
    "mypy": [sys.executable, "-m", "mypy"],
    "shellcheck": ["shellcheck"],
}


def is_installed(tool):
    try:
        return subprocess.run([*COMMANDS[tool], "--version"], capture_output=True).returncode == 0
    except FileNotFoundError:
        return False


def unlinted(root):
    return {Path(line) for line in (root / UNLINTED).read_text().splitlines() if not line.startswith("#")}


def written_in(root, language):
    """Returns the files of a language, recognized by their suffix or their first line."""
    suffix, first_line = LANGUAGES[language]
    return [path for path in files(root) if path.parts[:3] != ("tests", "fuzz", "corpus")
            and (path.suffix == suffix or first_line.match(text_of(root / path) or ""))]


def to_lint(root, language):
    return sorted(set(written_in(root, language)) - unlinted(root))


def run(root, tool, options, paths):
    if not paths:
        return []
    done = subprocess.run([*COMMANDS[tool], *options, *paths], cwd=root, capture_output=True, text=True)
    if not done.returncode:
        return []
    return (done.stdout + done.stderr).splitlines() or [f"{tool} failed with exit status {done.returncode}"]


def flake8(root):
    return run(root, "flake8", [], to_lint(root, "python"))


def mypy(root):
    """Checks one directory at a time, because two directories may have modules of the same name."""
    paths = [path for path in to_lint(root, "python") if path.parts[0] != "tests"]
    return [finding for directory in sorted({path.parent for path in paths})
            for finding in run(root, "mypy", ["--no-error-summary", "--cache-dir=/dev/null"],
                               [path for path in paths if path.parent == directory])]


def shellcheck(root):
    return run(root, "shellcheck", ["--format=gcc"], to_lint(root, "shell"))
