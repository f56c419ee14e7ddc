"""Checks that each suppression of a sanitizer names a library and a reason, and that all are in one file."""

import re

from source import FLOORS, c_files

FILE = "tests/sanitized/suppressions.txt"
IN_CODE = re.compile(r"__\w+san_default_suppressions|__lsan_(ignore_object|disable)")
# libraft is linked statically, so its entries name one of its functions. Unlike ours, their names are in CamelCase.
IN_LIBRAFT = re.compile(r"\w+:\^Uv[A-Z][A-Za-z]+\$")


def library_of(entry):
    if IN_LIBRAFT.fullmatch(entry):
        return "libraft"
    shared = re.fullmatch(r"\w+:(lib[\w-]+)\.so[.\d]*", entry)
    return shared and shared[1]


def unexplained(root):
    findings = [f"{path}: suppresses a sanitizer's reports; fix the fault, or name the library in {FILE}"
                for path in c_files(root, *FLOORS, "tests/sanitized") if IN_CODE.search((root / path).read_text())]
    lines = (root / FILE).read_text().splitlines()
    for number, (before, line) in enumerate(zip(["", *lines], lines), 1):
        if not line or line.startswith("#"):
            continue
        library = library_of(line)
        if not library:
            findings.append(f"{FILE}:{number}: names no library; write KIND:LIBRARY.so or KIND:^UvFUNCTION$")
        elif not re.match(rf"# {library}: \S+ \S", before):
            findings.append(f'{FILE}:{number}: has no reason; put "# {library}: REASON" on the line before it')
    return findings
