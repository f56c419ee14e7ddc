"""Readers for the reference pages and the OpenAPI file."""

import functools
import re
from pathlib import Path

import pytest

try:
    import yaml
except ImportError:
    yaml = None

DOCS = Path(__file__).resolve().parents[2] / "docs/reference"
needs_yaml = pytest.mark.skipif(not yaml, reason="needs python3-yaml")


@functools.cache
def openapi():
    return yaml.safe_load((DOCS / "openapi.yaml").read_text())


def resolved(node):
    """Returns what a node of the OpenAPI file refers to, or the node itself if it is no reference."""
    if "$ref" not in node:
        return node
    return functools.reduce(dict.__getitem__, node["$ref"].split("/")[1:], openapi())


def operations():
    """Returns {operation ID: (method, path, operation)}."""
    return {operation["operationId"]: (method.upper(), path, operation)
            for path, methods in openapi()["paths"].items() for method, operation in methods.items()}


def routes(page, section):
    """Returns (method, path, operation ID, next column) for each route in a section of api-coverage.md."""
    text = page.read_text().split(f"\n## {section}\n")[1].split("\n## ")[0]
    return re.findall(r"^\| `(\w+) (\S+)` \| (\w+) \| ([^|]*) \|", text, re.M)
