"""
Chooses random mutations of C sources, and writes sources that contain all of them.

Each mutation is compiled in beside the original code and is switched on at run time (mutant.h), so one build serves
all mutants. The sources are matched as text, which works because clang-format has formatted them.
"""

import hashlib
import re
from collections import Counter
from typing import NamedTuple

from . import areas

PER_AREA = 50
NOT_CODE = re.compile(r"""/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|^#(?:\\\n|[^\n])*""", re.S | re.M)
REPLACEMENTS = {"<": "<=", "<=": "<", ">": ">=", ">=": ">", "&&": "||", "||": "&&"}
# Deleting these calls changes only the log or leaks memory, which the sanitizers detect.
KEPT_CALLS = re.compile(r"log_(debug|info|warn|error)|\w*assert|va_\w+|(\w+_)?free|(buf|strs|strmap|table)_done")


class Mutation(NamedTuple):
    file: str
    line: int
    start: int  # the offset of `original` in the file
    original: str  # an expression
    mutated: str

    def __str__(self):
        return " ".join(f"{self.file}:{self.line}: `{self.original}` becomes `{self.mutated}`".split())


def closing_parenthesis(code, start):
    """Returns the offset of the parenthesis that closes the one before `start`."""
    depth = 1
    for found in re.compile(r"[()]").finditer(code, start):
        depth += 1 if found[0] == "(" else -1
        if depth == 0:
            return found.start()
    raise ValueError(f"unbalanced parenthesis at offset {start}")


def candidates(file, text):
    """Yields all mutations: a negated condition, one replaced operator in a condition, or a deleted call."""
    code = NOT_CODE.sub(lambda found: " " * len(found[0]), text)

    def mutation(start, end, mutated):
        return Mutation(file, text.count("\n", 0, start) + 1, start, text[start:end], mutated)

    for keyword in re.finditer(r"\b(?:if|while) \(", code):
        start, end = keyword.end(), closing_parenthesis(code, keyword.end())
        yield mutation(start, end, f"!({text[start:end]})")
        for operator in re.compile(r"(?<=\s)([<>]=?|&&|\|\|)(?=\s)").finditer(code, start, end):
            yield mutation(start, end,
                           text[start:operator.start()] + REPLACEMENTS[operator[0]] + text[operator.end():end])
    for call in re.finditer(r"(?:[;{})]|else|(?<! ):)\s*\n\t+((?:\(void\))?([a-z]\w*)\()", code):
        end = closing_parenthesis(code, call.end()) + 1
        if code[end] == ";" and not KEPT_CALLS.fullmatch(call[2]):
            yield mutation(call.start(1), end, "(void)0")


def sample(mutations, seed, count):
    """Picks mutations at distinct places. They are ranked by a hash, so an edit elsewhere keeps the sample."""
    seen, chosen = Counter(), {}

    def rank(mutation):
        key = f"{seed} {mutation.file} {mutation.original} {mutation.mutated}"
        seen[key] += 1
        return hashlib.sha256(f"{key} {seen[key]}".encode()).digest()

    for mutation in sorted(mutations, key=rank):
        if len(chosen) < count:
            chosen.setdefault((mutation.file, mutation.start), mutation)
    return sorted(chosen.values())


def choose(seed):
    """Returns the mutations of all areas. A mutant's number is its index plus one."""
    chosen = []
    for area in areas.AREAS:
        chosen += sample([mutation for file in areas.sources(area)
                          for mutation in candidates(file, (areas.TOP / file).read_text())], seed, PER_AREA)
    return chosen


def rewrite(file, text, mutations):
    """Returns the source with those of the mutations that belong to it."""
    own = sorted((mutation, number) for number, mutation in enumerate(mutations, 1) if mutation.file == file)
    for mutation, number in reversed(own):
        cast = "(void)" if mutation.mutated == "(void)0" else "!!"
        switch = f"mutant_is_on({number}) ? {cast}({mutation.mutated}) : {cast}({mutation.original})"
        text = text[:mutation.start] + switch + text[mutation.start + len(mutation.original):]
    return '#include "tests/measure/mutant.h"\n#line 1\n' + text if own else text
