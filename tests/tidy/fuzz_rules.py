"""
The rules for fuzzers: each parser has one, a table lists them, and their corpora stay small.
Run as a program, it updates that table in tests/fuzz/README.md.
"""

import re
from pathlib import Path

import fuzzers
from fuzzers import DeclarationError, all_fuzzers, functions_of, select_functions
from source import FLOORS, c_files, code_of

PARSER_WORDS = ("parse", "parser", "decode", "unescape", "unquote")
SPLITTERS = ("sscanf(", "fscanf(", "strsep(", "strtok_r(", "strptime(")
EXEMPT = "tests/fuzz/exempt.txt"
README = "tests/fuzz/README.md"
TABLE_HEAD = "| Input | Parsed by | Fuzzer |\n|---|---|---|\n"
TABLE = re.compile(re.escape(TABLE_HEAD) + r"(\|.*\n)*")


def parsers(root):
    """Returns (path, function) for each function of the product that looks like a parser."""
    found = set()
    for path in (root / name for name in c_files(root, *FLOORS)):
        code = code_of(path)
        if not any(word in code for word in PARSER_WORDS + SPLITTERS):
            continue
        lines = code.split("\n")
        for function in functions_of(path):
            name, first, count = function
            body = "".join(lines[first - 1:first - 1 + count])
            if set(name.split("_")) & set(PARSER_WORDS) or any(call in body for call in SPLITTERS):
                found.add((path, function))
    return found


def pairs(selected):
    return {(path, function) for path, functions in selected.items() for function in functions}


def exemptions(root):
    """Yields (line number, entry, whether its paragraph opens with a comment)."""
    has_reason = False
    for number, line in enumerate((root / EXEMPT).read_text().splitlines(), 1):
        if not line or line.startswith("#"):
            has_reason = bool(line)
        else:
            yield number, line, has_reason


def parsers_without_fuzzer(root):
    missing, findings = parsers(root), []
    for fuzzer in all_fuzzers(root):
        try:
            missing -= pairs(fuzzer.covered())
            fuzzer.dictionary_sources()
        except DeclarationError as error:
            findings.append(f"{fuzzer.source.relative_to(root)}:1: {error}")
    for number, entry, has_reason in exemptions(root):
        try:
            exempt = pairs(select_functions(root, [entry]))
        except DeclarationError as error:
            findings.append(f"{EXEMPT}:{number}: {error}")
            continue
        if not has_reason:
            findings.append(f"{EXEMPT}:{number}: {entry} has no reason; put a comment above it")
        if not exempt & missing:
            findings.append(f"{EXEMPT}:{number}: {entry} needs no exemption; remove it")
        missing -= exempt
    return findings + [f"{path.relative_to(root)}:{line}: no fuzzer covers {name}(); see tests/fuzz/README.md"
                       for path, (name, line, _) in sorted(missing)]


def fuzzer_faults(fuzzer):
    for key in ("Input", "Runs in", "Covers"):
        if not fuzzer.field(key):
            yield f"the opening comment lacks the field {key}"
    if fuzzer.goal < fuzzers.GOAL_PERCENT and fuzzer.source.parent.name != "stateful":
        yield "only a stateful fuzzer may have a lower goal"
    sizes = [seed.stat().st_size for seed in fuzzer.seeds.glob("*")]
    if not 0 < len(sizes) <= fuzzers.SEED_FILES_MAX:
        yield f"{len(sizes)} seeds, 1 to {fuzzers.SEED_FILES_MAX} are allowed"
    if sum(sizes) > fuzzers.SEED_BYTES_MAX:
        yield f"{sum(sizes)} bytes of seeds, {fuzzers.SEED_BYTES_MAX} are allowed"
    if fuzzer.generated.exists() and fuzzer.generated.stat().st_size > fuzzers.GENERATED_BYTES_MAX:
        yield f"{fuzzer.generated.name} has more than {fuzzers.GENERATED_BYTES_MAX} bytes"


def invalid_fuzzers(root):
    known = all_fuzzers(root)
    used = {path for fuzzer in known for path in (fuzzer.seeds, fuzzer.generated)}
    unused = sorted(set(root.glob("tests/fuzz/corpus/*")) - used)
    return [f"{fuzzer.source.relative_to(root)}:1: {fault}" for fuzzer in known for fault in fuzzer_faults(fuzzer)] + \
        [f"{path.relative_to(root)}:1: this corpus belongs to no fuzzer" for path in unused]


def parser_table(root):
    return TABLE_HEAD + "".join(
        f"| {fuzzer.field('Input')} | {fuzzer.field('Runs in')} | `{fuzzer.name}` |\n" for fuzzer in all_fuzzers(root))


def outdated_parser_table(root):
    table = TABLE.search((root / README).read_text())
    if table and table[0] == parser_table(root):
        return []
    return [f"{README}:1: the table of parsers is out of date; run python3 tests/tidy/fuzz_rules.py"]


def update_parser_table(root):
    (root / README).write_text(TABLE.sub(lambda _: parser_table(root), (root / README).read_text()))


if __name__ == "__main__":
    update_parser_table(Path(__file__).resolve().parents[2])
