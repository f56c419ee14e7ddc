"""
The cache of what the C analysers found clean, shared by all clones of one user.

A result is an empty file that is named after its key. Its modification time is that of its last use.
"""

import os
from pathlib import Path

RESULTS_MAX = 50_000  # the whole tree has about 6,000


def user_directory():
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "shoal/tidy-clean")


def has(directory, key):
    """Returns whether the result exists, and marks it as used."""
    try:
        os.utime(directory / key)
    except FileNotFoundError:
        return False
    return True


def record(directory, keys):
    directory.mkdir(parents=True, exist_ok=True)
    for key in keys:
        (directory / key).touch()


def remove(directory, keys):
    for key in keys:
        (directory / key).unlink(missing_ok=True)


def last_use(path):
    try:
        return path.stat().st_mtime_ns
    except FileNotFoundError:  # another run has removed it
        return 0


def prune(directory):
    """Removes all but the RESULTS_MAX most recently used results."""
    results = sorted(directory.glob("*"), key=last_use, reverse=True)
    remove(directory, [path.name for path in results[RESULTS_MAX:]])
