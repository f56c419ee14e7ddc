"""Checks that each suppression of a sanitizer names a library and a reason, and that all are in one file."""

import re

from source import FLOORS, c_files

FILE = "tests/sanitized/suppressions.txt"
IN_CODE = re.compile(r"__\w+san_default_suppressions|__lsan_(ignore_object|disable)")


def unexplained(root):
    findings = [f"{path}: suppresses a sanitizer's reports; fix the fault, or name the library in {FILE}"
                for path in c_files(root, *FLOORS, "tests/sanitized") if IN_CODE.search((root / path).read_text())]
    lines = (root / FILE).read_text().splitlines()
    for number, (before, line) in enumerate(zip(["", *lines], lines), 1):
        if not line or line.startswith("#"):
            continue
        library = re.fullmatch(r"\w+:(lib[\w-]+)\.so[.\d]*", line)
        if not library:
            findings.append(f"{FILE}:{number}: names no shared library; write KIND:LIBRARY.so")
        elif not re.match(rf"# {library[1]}: \S+ \S", before):
            findings.append(f'{FILE}:{number}: has no reason; put "# {library[1]}: REASON" on the line before it')
    return findings
