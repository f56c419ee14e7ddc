"""The tests in Python: they wait in one way, and what two files need stands in a library."""

import ast

from source import files, python_nodes, text_of

WAITING_ROOMS = ("host", "cluster", "chaos")
WAITING_NODES = {ast.Attribute, ast.Import, ast.ImportFrom, ast.Call, ast.While, ast.FunctionDef}
CLOCKS = {"time.monotonic", "time.time", "time.perf_counter"}
WAITS = {"wait_for", "wait_until", "eventually"}


def nodes(root, kinds, rooms=None):
    for path in files(root, under=("tests",)):
        if path.suffix == ".py" and (not rooms or path.parts[1] in rooms):
            yield from ((path, node) for node in python_nodes(text_of(root / path) or "") if type(node) in kinds)


def imported(node):
    if isinstance(node, ast.Import):
        return [alias.name for alias in node.names]
    return [node.module or ""] if isinstance(node, ast.ImportFrom) else []


def imported_tests(root):
    return [f"{path}:{node.lineno}: imports {name}: move what is shared to a library, fixtures to conftest.py"
            for path, node in nodes(root, {ast.Import, ast.ImportFrom}) for name in imported(node)
            if name.rpartition(".")[2].startswith("test_")]


def files_without_tests(root):
    """The runner takes its files from pytest's list of tests, so it would never run such a file."""
    tested = {path for path, node in nodes(root, {ast.FunctionDef}) if node.name.startswith("test")}
    return [f"{path}:1: it has no test function: add one, or rename the file"
            for path in files(root, under=("tests",)) if path.match("test_*.py") and path not in tested]


def within(node, *kinds):
    return [inner for inner in ast.walk(node) if isinstance(inner, kinds)]


def has_deadline(node):
    return any(ast.unparse(call.func) in CLOCKS
               for comparison in within(node, ast.Compare) for call in within(comparison, ast.Call))


def polls(loop):
    """It ends by a deadline or by something else. A loop that only works for a time is no wait."""
    if has_deadline(loop.test):
        return bool(within(loop, ast.Return, ast.Break))
    return any(map(has_deadline, loop.body))


def own_wait(node):
    if isinstance(node, ast.Attribute) and node.attr == "sleep" and ast.unparse(node) == "time.sleep":
        return "a sleep"
    if imported(node) == ["time"] and "sleep" in (alias.name for alias in node.names):
        return "a sleep"
    if isinstance(node, ast.Call) and getattr(node.func, "attr", "") == "select" and \
            ast.unparse(node).startswith("select.select([], [], []"):
        return "a sleep"
    if isinstance(node, ast.While) and polls(node):
        return "a loop with a deadline"
    if isinstance(node, ast.FunctionDef) and node.name in WAITS:
        return f"another {node.name}()"
    return None


def own_waits(root):
    return [f"{path}:{node.lineno}: {what}: take wait_for() of tests/waiting.py"
            for path, node in nodes(root, WAITING_NODES, WAITING_ROOMS) if (what := own_wait(node))]
