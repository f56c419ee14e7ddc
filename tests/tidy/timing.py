"""
Rejects upper bounds on wall time in tests, because they fail on a busy machine.

The check sees two forms: an assertion that a measured duration is small, and a timeout of less than DEADLINE_S.
It follows names within one file only. A short timeout that is expected to expire, or that limits one attempt of
a poll, is allowed by a comment "timing: REASON" on its line or on the line above.
"""

import ast
import re

from source import code_of, files, line_at, python_nodes, text_of

DIRECTORIES = tuple(f"tests/{name}" for name in ("unit", "host", "cluster", "deploy", "tidy"))
DEADLINE_S = 30
ALLOWED = re.compile(r"(#|/\*) timing: \w")
BOUND = "an upper bound on wall time: prove the claim without a clock, or call check_latency()"
TIMEOUT = f"a timeout of less than {DEADLINE_S} s: raise it, or explain it in a comment \"timing: REASON\""

CLOCKS = {f"time.{name}{unit}" for name in ("monotonic", "time", "perf_counter") for unit in ("", "_ns")}
TIMEOUT_NAMES = {"timeout", "seconds"}
# The index of the timeout among the positional arguments of these functions and methods.
TIMEOUT_POSITIONS = {"wait_for": 2, "wait": 0, "join": 0, "result": 0, "settimeout": 0, "select": 3,
                     "create_connection": 1, "is_gone": 1, "wait_running": 3, "Connection": 1}
# Their time is a minimum, not a timeout.
PAUSES = {"assert_stays", "let_pass"}

C_CLOCK = r"\b(?:clock_(?:mono|wall)_[mn]s|uv_now|uv_hrtime)\([^()]*\)"
C_SHORT = re.compile(
    r"clock_mono_ms\(\) \+ (\d+)\b|"
    r"#define \w*(?:WAIT|TIMEOUT|DEADLINE)_MS (\d+)\b|"
    r"(?:assert_true\(|!)\w*(?:until|wait)\w*\([^;]*?,\s+(\d+)\)\)")


def called(node):
    """Returns the last component of the name that a call calls."""
    return getattr(node.func, "attr", None) or getattr(node.func, "id", None)


class Module:
    """A Python file, with the names in it that hold numbers, clock readings and durations."""

    def __init__(self, text):
        self.nodes = python_nodes(text)
        self.numbers = {name: value.value for node in self.nodes[0].body for name, value in self.assigned(node)
                        if isinstance(value, ast.Constant)}
        nodes = self.nodes if any(clock in text for clock in CLOCKS) else []
        self.functions = [node for node in nodes if isinstance(node, ast.FunctionDef)]
        self.measuring = set()
        for function in self.functions:
            kinds = self.kinds_in(function)
            if any(isinstance(node, ast.Return) and self.kind(node.value, kinds) == "duration"
                   for node in ast.walk(function)):
                self.measuring.add(function.name)

    @staticmethod
    def assigned(node):
        """Yields (name, value) for an assignment, or for an append() to a list."""
        if isinstance(node, ast.Assign):
            target, value = node.targets[0], node.value
            if isinstance(target, ast.Tuple) and isinstance(value, ast.Tuple):
                yield from zip(map(ast.unparse, target.elts), value.elts)
            else:
                yield ast.unparse(target), value
        elif isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr == "append":
            yield from ((ast.unparse(node.func.value), value) for value in node.args)

    def kinds_in(self, function):
        kinds = {}
        for node in sorted(ast.walk(function), key=lambda node: getattr(node, "lineno", 0)):
            kinds.update({name: kind for name, value in self.assigned(node) if (kind := self.kind(value, kinds))})
        return kinds

    def kind(self, node, kinds):
        """Returns "instant", "deadline" (an instant in the near future), "duration" or None."""
        if isinstance(node, (ast.Name, ast.Attribute)):
            return kinds.get(ast.unparse(node))
        if isinstance(node, ast.Subscript):
            return self.kind(node.value, kinds)
        if isinstance(node, ast.Call):
            if ast.unparse(node.func) in CLOCKS:
                return "instant"
            if called(node) in self.measuring:
                return "duration"
            if called(node) in ("min", "max", "sum", "abs", "int", "round", "sorted") and node.args:
                return self.kind(node.args[0], kinds)
        if isinstance(node, ast.BinOp):
            left, right = self.kind(node.left, kinds), self.kind(node.right, kinds)
            if left == "instant" and isinstance(node.op, ast.Sub) and self.number(node.right) is None:
                return "duration"
            if left == "instant" and isinstance(node.op, ast.Add) and self.is_short(node.right):
                return "deadline"
            return left or (right if right == "duration" else None)
        return None

    def number(self, node):
        value = node.value if isinstance(node, ast.Constant) else self.numbers.get(getattr(node, "id", None))
        return value if type(value) in (int, float) else None

    def is_short(self, node):
        """A timeout of zero does not wait, so it is no bound."""
        return 0 < (self.number(node) or 0) < DEADLINE_S

    def is_bound(self, comparison, kinds):
        operands = [comparison.left, *comparison.comparators]
        for operator, left, right in zip(comparison.ops, operands, operands[1:]):
            if isinstance(operator, (ast.Lt, ast.LtE, ast.Gt, ast.GtE)):
                less, more = (left, right) if isinstance(operator, (ast.Lt, ast.LtE)) else (right, left)
                if self.kind(less, kinds) == "duration" or self.kind(more, kinds) == "deadline":
                    return True
        return False

    def bounds(self):
        """Yields the comparisons in assertions that limit a duration from above."""
        for function in self.functions:
            kinds = self.kinds_in(function)
            for statement in ast.walk(function):
                if isinstance(statement, ast.Assert):
                    yield from (node for node in ast.walk(statement.test)
                                if isinstance(node, ast.Compare) and self.is_bound(node, kinds))

    def timeouts(self):
        """Yields the arguments and parameter defaults that are short timeouts."""
        found = []
        for node in self.nodes:
            if isinstance(node, ast.Call) and called(node) not in PAUSES:
                found += [keyword.value for keyword in node.keywords if keyword.arg in TIMEOUT_NAMES]
                if (position := TIMEOUT_POSITIONS.get(called(node))) is not None:
                    found += node.args[position:position + 1]
            elif isinstance(node, ast.arguments):
                defaults = [*zip(node.args[::-1], node.defaults[::-1]), *zip(node.kwonlyargs, node.kw_defaults)]
                found += [default for parameter, default in defaults if parameter.arg in TIMEOUT_NAMES]
        return filter(self.is_short, found)


def in_python(text):
    module = Module(text)
    return [(node.lineno, BOUND) for node in module.bounds()] + [(node.lineno, TIMEOUT) for node in module.timeouts()]


def in_c(code):
    """`code` has no comments and no literals."""
    elapsed = rf"{C_CLOCK}\s+-\s+\w"
    timed = code if re.search(elapsed, code) else ""  # most files measure nothing
    names = re.findall(rf"\b(\w+) =\s+[^;,=]*{elapsed}", timed)
    duration = "(?:" + "|".join([elapsed, *(rf"\b{name}\b" for name in names)]) + ")"
    operand = r"(?:->|[^;,<>&|])*"
    bound = re.compile(rf"assert_in_range\([^;,]*{duration}|"
                       rf"assert_true\([^;]*{duration}{operand}<|"
                       rf"assert_true\([^;]*\s>=?\s{operand}{duration}|"
                       rf"assert_false\([^;]*{duration}{operand}\s>")
    found = [(line_at(code, match.start()), BOUND) for match in bound.finditer(timed)]
    return found + [(line_at(code, match.start()), TIMEOUT) for match in C_SHORT.finditer(code)
                    if 0 < int(match[match.lastindex]) < DEADLINE_S * 1000]


def wall_time_bounds(root):
    findings = []
    for path in files(root, ".py", ".c", ".h", under=DIRECTORIES):
        text = text_of(root / path) or ""
        lines = ["", *text.split("\n")]
        for line, what in sorted(set(in_python(text) if path.suffix == ".py" else in_c(code_of(root / path)))):
            if what == BOUND or not any(map(ALLOWED.search, lines[line - 1:line + 1])):
                findings.append(f"{path}:{line}: {what}")
    return findings
