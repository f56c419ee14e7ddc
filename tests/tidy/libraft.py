"""
Checks that only manager/raft/libraft.c uses the members of `struct raft`, which are libraft's private state.

raft.h defines the struct, so the compiler accepts an access in every file that includes it, directly or not.
"""

import re

from source import FLOORS, c_files, code_of, includes, line_at

OWNER = "manager/raft/libraft.c"
DECLARATION = re.compile(r"\bstruct\s+raft\b([\s*]*\w[^;{]*)")
DECLARATOR = re.compile(r"(?:^|,)[\s*]*(?:const\s+)?(\w+)(?=\s*(?:[=,)]|$))")
UNNAMED = r"\(\s*\((?:const\s+)?struct\s+raft\s*\*\s*\)[^()]*\)\s*->|\boffsetof\s*\(\s*struct\s+raft\s*,"


def files_with_definition(root):
    """Returns the product files that include raft.h, directly or through other headers."""
    included = {str(path): {target for _, _, target in includes(root / path)} for path in c_files(root, *FLOORS)}
    found = {"raft.h"}
    while more := {name for name, targets in included.items() if targets & found} - found:
        found |= more
    return found - {"raft.h"}


def private_state(root):
    findings = []
    for name in sorted(files_with_definition(root) - {OWNER}):
        code = code_of(root / name)
        variables = {"raft"}  # the member of struct raft_node
        for declaration in DECLARATION.findall(code):
            variables.update(DECLARATOR.findall(declaration))
        variable = rf"\b(?:{'|'.join(sorted(variables))})\s*"
        access = rf"(?:(?<!<){variable}|(?<!\w)\([^(),]*{variable}\)\s*)(?:\.|->)|{UNNAMED}"
        findings += [f"{name}:{line_at(code, match.start())}: uses a private member of struct raft; "
                     "call libraft's public functions, or add an operation to manager/raft/libraft.h"
                     for match in re.finditer(access, code)]
    return findings
