"""
The analysers that come from elsewhere: clang-format, cppcheck and clang-tidy, each as a checker that
gives findings. Their commands come from a build directory of their own. What clang-tidy has found clean
is remembered by content, so that a second run is quick.
"""

import hashlib
import json
import os
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from functools import lru_cache
from pathlib import Path

from source import c_files, includes

# The versions of Debian 12: others find and format differently.
KNOWN = {"clang-format": "14.", "clang-tidy": "14.", "cppcheck": "2.10"}
HINTS = [Path(__file__).parent / name for name in ("hints.h", "hints_cmocka.h")]
TEST_STEPS = 40_000  # of the analyser in one function of tests and bench; the product keeps its 225,000
FINDING = re.compile(r"^(\S+?):(\d+):(\d+): (warning|error|fatal error): (.*)$", re.M)


@lru_cache(maxsize=None)
def version_of(tool):
    """The version as text; None where the tool is not there."""
    try:
        out = subprocess.run([tool, "--version"], capture_output=True, text=True, check=False)
    except FileNotFoundError:
        return None
    match = re.search(r"\d+\.\d+[\d.]*", out.stdout)
    return match.group() if match else None


def unfit(tool):
    """Why a tool cannot judge here; None where it can."""
    version = version_of(tool)
    if not version:
        return f"{tool} is not installed"
    if not version.startswith(KNOWN[tool]):
        return f"{tool} is {version}; the tree is kept by {KNOWN[tool].rstrip('.')}"
    return None


def findings_in(root, output):
    found = []
    for name, line, _, _, text in FINDING.findall(output):
        path = os.path.relpath(root / name, root)
        found.append(f"{path}:{line}: {text}")
    return sorted(set(found))


def misformatted(root, changed=None):
    names = [str(path) for path in c_files(root) if changed is None or path in changed]
    if not names:
        return []
    out = subprocess.run(["clang-format", "--dry-run", *names], cwd=root, capture_output=True,
                         text=True, check=False)
    return sorted({re.sub(r":\d+: .*", ": run clang-format -i on it", line)
                   for line in findings_in(root, out.stderr)})


def configure(root, build):
    """The compile commands of every C file, for clang; nothing is built."""
    # CMake caches the paths of tools, and the runner's PATH lasts for only one run.
    subprocess.run(
        ["cmake", "--fresh", "-S", root, "-B", build, "-DCMAKE_C_COMPILER=clang", "-DSHOAL_TESTS=ON"],
        check=True, capture_output=True, text=True)
    return json.loads((build / "compile_commands.json").read_text())


def select(root, build, changed=None):
    """
    Returns a directory with the compile commands to check, and those commands: of all C files, or of the `changed`
    ones and of one includer of each changed header.
    """
    # A source of several programs is judged once: twice in one process, and va_start() is overlooked.
    entries = {Path(entry["file"]): entry for entry in json.loads((build / "compile_commands.json").read_text())}
    # Generated sources hold only data, and do not exist because nothing is built here.
    entries = {path: entry for path, entry in entries.items() if not path.is_relative_to(build)}
    if changed is not None:
        entries = {path: entries[path] for path in affected(root, entries, {root / path for path in changed})}
    selected = build / "selected"
    selected.mkdir(exist_ok=True)
    (selected / "compile_commands.json").write_text(json.dumps(list(entries.values())))
    return selected, list(entries.values())


def affected(root, sources, changed):
    chosen = [path for path in sources if path in changed]
    headers = sorted(path for path in changed if path.suffix == ".h")
    reach = {path: set() for path in (sources if headers else ())}
    for path, seen in reach.items():
        with_headers(root, path, seen)
    for header in headers:
        includers = [path for path, seen in reach.items() if header in seen]
        if includers and not set(includers) & set(chosen):
            chosen.append(header.with_suffix(".c") if header.with_suffix(".c") in includers else includers[0])
    return chosen


def cppcheck(root, build, changed=None):
    selected, entries = select(root, build, changed)
    if not entries:
        return []
    cache = build / "cppcheck"
    cache.mkdir(parents=True, exist_ok=True)
    out = subprocess.run(
        ["cppcheck", f"--project={selected / 'compile_commands.json'}", "--quiet",
         "--enable=warning,performance,portability", "--inline-suppr",
         f"--suppressions-list={Path(__file__).parent / 'cppcheck.txt'}",
         f"--cppcheck-build-dir={cache}", f"-j{os.cpu_count()}",
         "--template={file}:{line}:{column}: warning: {message} [{id}]"],
        cwd=root, capture_output=True, text=True, check=False)
    findings = findings_in(root, out.stdout + out.stderr)
    if out.returncode and not findings:
        findings = [f"cppcheck failed: {(out.stdout + out.stderr).strip()}"]
    return findings


def with_headers(root, path, seen):
    """Adds to `seen` the file and those of ours that it includes, however deep."""
    if path in seen or not path.is_file():
        return
    seen.add(path)
    for _, kind, name in includes(path):
        if kind == '"':
            with_headers(root, root / name, seen)
            with_headers(root, root / "tests" / name, seen)
            with_headers(root, path.parent / name, seen)


def fingerprint(root, entry):
    """Of all that clang-tidy's verdict on one file depends on."""
    seen = set()
    with_headers(root, Path(entry["file"]), seen)
    sha = hashlib.sha256(version_of("clang-tidy").encode())
    sha.update((root / ".clang-tidy").read_bytes())
    for hint in HINTS:
        sha.update(hint.read_bytes())
    sha.update(" ".join(effort(root, entry)).encode())
    sha.update(entry["command"].replace(str(root), "").encode())
    for path in sorted(seen):
        sha.update(str(path.relative_to(root)).encode() + b"\0" + path.read_bytes())
    return sha.hexdigest()


def hints(root, entry):
    """Options that show clang-tidy what err.c and cmocka do, for every file but err.c itself."""
    given = []
    if (root / "base/err.h").exists() and not entry["file"].endswith("/err.c"):
        given = [HINTS[0]]
        if "tests/unit/" in entry["file"]:
            given.append(HINTS[1])
    return [f"--extra-arg=-include{hint}" for hint in given] + [
        f"--extra-arg=-I{root / folder}" for folder in ("", "tests") if given]


def effort(root, entry):
    """A test's long row of calls uses up any number of steps."""
    if not any(Path(entry["file"]).is_relative_to(root / folder) for folder in ("tests", "bench")):
        return []
    return [f"--extra-arg={word}" for word in ("-Xclang", "-analyzer-config", "-Xclang", f"max-nodes={TEST_STEPS}")]


def clang_tidy_one(root, selected, memory, entry):
    clean = memory / fingerprint(root, entry)
    if clean.exists():
        return []
    out = subprocess.run(["clang-tidy", "--quiet", "-p", selected, *hints(root, entry),
                          *effort(root, entry), entry["file"]],
                         cwd=root, capture_output=True, text=True, check=False)
    findings = findings_in(root, out.stdout)
    if out.returncode and not findings:
        findings = [f"{entry['file']}:1: clang-tidy failed: {out.stderr.strip()[-500:]}"]
    if not findings:
        memory.mkdir(parents=True, exist_ok=True)
        clean.touch()
    return findings


def user_memory():
    """For all checkouts of this user, as ccache's is."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "shoal/tidy-clean")


def clang_tidy(root, build, memory, changed=None):
    selected, entries = select(root, build, changed)
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        found = pool.map(lambda entry: clang_tidy_one(root, selected, memory, entry), entries)
        return sorted({finding for one in found for finding in one})
