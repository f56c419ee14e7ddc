"""
Words that must not stand in the tree: calls that overrun or cannot fail cleanly, marks of unfinished
work, sleeps in tests where an event can be awaited, names of places that are not the project's. And
bounds that nobody uses.
"""

import re
from pathlib import Path

from floors import is_under
from pytests import WAITING_ROOMS
from source import FLOORS, c_files, code_of, files, functions, line_at, text_of

BANNED = {
    "strcpy": "snprintf() or struct buf", "stpcpy": "snprintf() or struct buf",
    "strcat": "struct buf", "strncat": "struct buf", "strncpy": "snprintf() or memcpy()",
    "sprintf": "snprintf() or struct buf", "vsprintf": "vsnprintf() or struct buf",
    "gets": "getline()", "strtok": "strsep() or strcspn()",
    "atoi": "strtol() with its errors", "atol": "strtol() with its errors",
    "atoll": "strtoll() with its errors", "atof": "strtod() with its errors",
    "system": "base/spawn.h", "popen": "base/spawn.h", "alloca": "struct buf",
    "rand": "base/id.h", "srand": "base/id.h", "random": "base/id.h", "srandom": "base/id.h",
    "tmpnam": "base/file.h", "tempnam": "base/file.h", "mktemp": "base/file.h",
    "gmtime": "gmtime_r()", "localtime": "localtime_r()", "ctime": "base/clock.h",
    "asctime": "base/clock.h", "readdir_r": "readdir()",
}
SHELL = {"system", "popen"}  # in a test the words are our own
CALL = re.compile(r"(?<![\w.>])(" + "|".join(BANNED) + r")[ \t]*\(")
EXECUTES = re.compile(
    r"(?<![\w.>])(?:(?:posix_spawnp?|uv_spawn|vfork|fexecve|execveat|exec[lv]p?e?)(?=[ \t]*\()|(?:SYS|__NR)_execve\w*)")
# Besides the spawn helper, these execute a container's or a jail's program, or the runtime's own binary again.
EXECUTORS = {"base/spawn.c", "runtime/container/process/process.c", "main/shoal-init.c",
             "runtime/container/launch/self.c", "main/entry_oci.c", "runtime/container/jail/jail.c",
             "runtime/container/jail/jail_tool.c"}
# This code handles untrusted file names, so it leaves these calls to base/fs.
UNTRUSTED_NAMES = ("base/tar", "base/filesync", "runtime/image/layer", "runtime/container/root/rootfs_copy",
                   "builder/files", "builder/source/archive")
CREATING_CALL = re.compile(r"(?<![\w.>])((?:mknod|mkfifo|mkdir|symlink|link|[fl]?chown|f?chmod)(?:at)?|[fl]?setxattr|"
                           r"utimensat|futimens|sendfile|copy_file_range)[ \t]*\(")
CREATING_ALLOWED = {
    ("runtime/image/layer/layer.c", "mkdirat"),  # the store's own name "diff"
    ("runtime/image/layer/layer.c", "linkat"),  # and "blob"
    ("runtime/image/layer/adopt_link.c", "link"),  # the same, or the recipe
    ("runtime/image/layer/adopt.c", "utimensat"),  # restores both times of an existing directory
    ("runtime/image/layer/tree_whiteout.c", "fsetxattr"),  # overlayfs' mark, on an open directory
}
MARKS = ("TO" "DO", "FIX" "ME", "XX" "X", "HA" "CK", "WI" "P")
UNFINISHED = re.compile(rf"\b({'|'.join(MARKS)})\b(?!\.md)")
# Words of an earlier dialect. Released messages and API names keep them, so string literals are not searched.
RETIRED = {"errand": "activity", "upkeep": "maintenance", "chore": "maintenance", "leftover": "cleanup or stale"}
RETIRED_WORD = re.compile(r'"(?:\\.|[^"\\\n])*"|(?<![a-z])(' + "|".join(RETIRED) + ")", re.I)
# Of the machine of whoever builds; package archives come from the user's own settings.
FOREIGN = re.compile(
    r"(?<![\w/])/work/(?:main|wt|tmp|shared|\.ccache)\b|"
    r"\b(?:deb|ftp|security|snapshot)\.debian\.org|pypi\.org|pythonhosted\.org|npmjs\.org|"
    r"crates\.io|proxy\.golang\.org")
C_SLEEP = re.compile(r"(?<![\w.>])(?:u|nano|clock_nano)?sleep[ \t]*\(")
PY_SLEEP = re.compile(r"\btime\.sleep\(|\bfrom time import .*\bsleep\b")
SH_SLEEP = re.compile(r"(?:^|[;&|]|\bdo\b|\bthen\b)[ \t]*sleep[ \t]+[\d.$]", re.M)
# A wait that polls what nothing announces is one function of this name, with a bound.
POLLS = re.compile(r"^(?:wait|poll)(?:_|$)")
LIMIT = re.compile(r"\bLIMIT_\w+")
LIMIT_DEFINITION = re.compile(r"^#define (LIMIT_\w+)", re.M)


def banned_calls(root):
    findings = []
    for path in c_files(root):
        code = code_of(root / path)
        for match in CALL.finditer(code) if any(call in code for call in BANNED) else ():
            call = match.group(1)
            if call in SHELL and path.parts[0] == "tests":
                continue
            findings.append(f"{path}:{line_at(code, match.start())}: {call}() is not used here:"
                            f" take {BANNED[call]}")
    return findings


def own_spawns(root):
    findings = []
    for path in c_files(root, *FLOORS):
        code = "" if str(path) in EXECUTORS else code_of(root / path)
        findings += [f"{path}:{line_at(code, m.start())}: {m.group()} starts a program: use base/spawn.h"
                     for m in (EXECUTES.finditer(code) if "exec" in code or "spawn" in code or "fork" in code else ())]
    return findings


def creating_calls(root):
    findings = []
    for path in c_files(root, *FLOORS):
        code = code_of(root / path) if is_under(str(path), UNTRUSTED_NAMES) else ""
        findings += [f"{path}:{line_at(code, m.start())}: {m.group(1)}() is not used here: use base/fs/create.h"
                     for m in CREATING_CALL.finditer(code) if (str(path), m.group(1)) not in CREATING_ALLOWED]
    return findings


def matches(root, pattern, hints, why):
    """A file without one of the words `hints` cannot match, and is not searched."""
    findings = []
    for path in files(root):
        if path.parts[:2] == ("tests", "tidy"):
            continue
        text = text_of(root / path) or ""
        findings += [f"{path}:{line_at(text, m.start())}: {m.group()!r} {why}"
                     for m in (pattern.finditer(text) if any(hint in text for hint in hints) else ())]
    return findings


def unfinished(root):
    return matches(root, UNFINISHED, MARKS, "marks work that is not done")


def foreign(root):
    return matches(root, FOREIGN, ("/work/", ".org", ".io"), "is a place of somebody's machine or network")


def retired_words(root):
    findings = []
    for path in files(root, ".c", ".h", ".md"):
        text = text_of(root / path) or ""
        lower = text.lower()
        findings += [f"{path}:{line_at(text, m.start())}: {m[1]!r} is not used here: write {RETIRED[m[1].lower()]}"
                     for m in (RETIRED_WORD.finditer(text) if any(word in lower for word in RETIRED) else ()) if m[1]]
    return findings


def c_sleeps(root, path):
    code, spans = code_of(root / path), functions(root / path)
    for match in C_SLEEP.finditer(code):
        line = line_at(code, match.start())
        inside = [name for name, start, count in spans if start <= line < start + count]
        if not any(POLLS.match(name) for name in inside):
            yield line


def py_sleeps(text):
    inside = []
    for number, line in enumerate(text.splitlines(), 1):
        indent = len(line) - len(line.lstrip())
        if line.strip():
            inside = [(at, name) for at, name in inside if at < indent]
        match = re.match(r"\s*(?:async )?def (\w+)", line)
        if match:
            inside.append((indent, match.group(1)))
        if PY_SLEEP.search(line) and not any(POLLS.match(name) for _, name in inside):
            yield number


def sh_sleeps(text):
    """As in C and Python, a function may poll if its name says so."""
    polling = [range(*m.span()) for m in re.finditer(r"^(\w+)\(\) \{\n.*?^\}", text, re.M | re.S) if POLLS.match(m[1])]
    return [line_at(text, m.start()) for m in SH_SLEEP.finditer(text) if not any(m.end() in r for r in polling)]


def sleeps(root):
    findings = []
    for path in files(root, under=("tests",)):
        text = text_of(root / path)
        if text is None or path.parts[:2] in (("tests", "tidy"), ("tests", "waiting.py")):
            continue
        lines = []
        if path.suffix in (".c", ".h"):
            lines = c_sleeps(root, path) if "sleep" in text else []
        elif path.suffix == ".py":
            lines = [] if path.parts[1] in WAITING_ROOMS else py_sleeps(text)  # those have a stricter rule
        elif path.suffix == ".sh" or text.startswith(("#!/bin/bash", "#!/bin/sh")):
            lines = sh_sleeps(text)
        findings += [f"{path}:{line}: a sleep: await the event, or poll in a function named"
                     " wait_..." for line in lines]
    return findings


def unused_limits(root):
    """A use is in the product's code or in the value of another limit; tests and comments do not count."""
    used = {name for path in files(root, ".c", ".h", ".def", under=FLOORS) if "LIMIT_" in (code := code_of(root / path))
            for name in LIMIT.findall(LIMIT_DEFINITION.sub("", code))}
    return [f"{name} is used nowhere: remove it" for path in c_files(root, "base/limits")
            for name in LIMIT_DEFINITION.findall(code_of(root / path)) if name not in used]
