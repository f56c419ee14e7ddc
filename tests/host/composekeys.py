"""The keys of the Compose schema, and their rows in docs/reference/compose.md."""

import functools
import re
from pathlib import Path

from referencelib import DOCS, yaml

KEYS = Path(__file__).parents[1] / "unit/model/compose_keys.txt"
PAGE = DOCS / "compose.md"
# The paths to which the keys of each table belong. The schema's documents call a service "a", and other objects "n".
SECTIONS = {"Top level": [()], "Services": [("services", "a")], "Deploy": [("services", "a", "deploy")],
            "Build": [("services", "a", "build")], "Networks": [("networks", "n")], "Volumes": [("volumes", "n")],
            "Secrets and configs": [("secrets", "n"), ("configs", "n")]}


def schema_paths():
    """Returns the path of each key. A 0 stands for the item of a list."""
    paths = []
    for line in KEYS.read_text().splitlines():
        node, path = yaml.safe_load(line), ()
        while node is not None:
            step = 0 if isinstance(node, list) else next(iter(node))
            node, path = node[step], (*path, step)
        paths.append(path)
    return paths


def keys_of(path):
    """Returns a path without the items of lists and the names of objects."""
    return tuple(step for step in path if step not in (0, "a", "n"))


@functools.cache
def rows():
    """Maps the path of each key that has a row to its support and its notes."""
    found = {}
    for title, text in re.findall(r"^## ([^\n]*)\n(.*?)(?=^## |\Z)", PAGE.read_text(), re.M | re.S):
        for names, support, notes in re.findall(r"^\| (`.*?) \| (\w+) \|(.*)\|$", text, re.M):
            for name in re.findall("`(.*?)`", names):
                for section in SECTIONS[title]:
                    path = (*section, *name.split("."))
                    assert path not in found, f"{name} has two rows"
                    found[path] = support, notes
    return found


def row_of(path):
    """Returns the keys, the support and the notes of the row for `path`, or for the nearest key above it."""
    keys = keys_of(path)
    return max(((keys_of(row), *cells) for row, cells in rows().items() if keys[:len(keys_of(row))] == keys_of(row)),
               key=lambda row: len(row[0]))
