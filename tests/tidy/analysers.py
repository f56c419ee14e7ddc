"""
The analysers that come from elsewhere: clang-format, cppcheck and clang-tidy, each as a checker that
gives findings. Their commands come from a build directory of their own.

A clean analysis leaves two kinds of result in clean_results.py. One is for a file's own content, and changes.py then
no longer chooses that file. The other is for all inputs of the analysis, which is then not repeated even if chosen.
"""

import hashlib
import json
import os
import re
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from functools import lru_cache
from pathlib import Path

import clean_results
from source import c_files, includes

# The versions of Debian 12: others find and format differently.
KNOWN = {"clang-format": "14.", "clang-tidy": "14.", "cppcheck": "2.10"}
HINTS = [Path(__file__).parent / name for name in ("hints.h", "hints_cmocka.h")]
# A change of one of these can produce findings in any file.
SETTINGS = {"clang-tidy": (".clang-tidy", "tests/tidy/hints.h", "tests/tidy/hints_cmocka.h"),
            "cppcheck": ("tests/tidy/cppcheck.txt",)}
CPPCHECK_OPTIONS = ("--enable=warning,performance,portability", "--inline-suppr")
INCLUDE_LINE = re.compile(rb"^#include.*\n", re.M)
TEST_STEPS = 40_000  # of the analyser in one function of tests and bench; the product keeps its 225,000
FINDING = re.compile(r"^(\S.*?):(\d+):(\d+): (warning|error|fatal error): (.*)$", re.M)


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


def failure(subject, out):
    """Returns a finding if the tool crashed, was killed or could not work."""
    if not out.returncode:
        return []
    return [f"{subject} failed with status {out.returncode}: {(out.stdout + out.stderr).strip()[-500:]}"]


def misformatted(root):
    names = [str(path) for path in c_files(root)]
    out = subprocess.run(["clang-format", "--dry-run", *names], cwd=root, capture_output=True,
                         text=True, check=False)
    return sorted({re.sub(r":\d+: .*", ": run clang-format -i on it", line)
                   for line in findings_in(root, out.stderr)}) or failure("clang-format", out)


def configure(root, build):
    """The compile commands of every C file, for clang; nothing is built."""
    # CMake caches the paths of tools, and the runner's PATH lasts for only one run.
    subprocess.run(
        ["cmake", "--fresh", "-S", root, "-B", build, "-DCMAKE_C_COMPILER=clang", "-DSHOAL_TESTS=ON"],
        check=True, capture_output=True, text=True)
    return json.loads((build / "compile_commands.json").read_text())


def sources_of(build):
    """Returns the compile command of each source file."""
    # A source of several programs is judged once: twice in one process, and va_start() is overlooked.
    entries = {Path(entry["file"]): entry for entry in json.loads((build / "compile_commands.json").read_text())}
    # Generated sources hold only data, and do not exist because nothing is built here.
    return {path: entry for path, entry in entries.items() if not path.is_relative_to(build)}


def assign(root, sources, files):
    """
    Maps each source that must be analysed to those of the files that it covers. A header's includer does not depend on
    the other files, so that a finding appears again in the next run.
    """
    reach = lru_cache(maxsize=None)(lambda source: with_headers(root, source, set()))
    covered = {}
    for path in sorted(root / name for name in files):
        nearest = [path] if path in sources else sorted(sources, key=lambda source: (
            source != path.with_suffix(".c"), source.parent != path.parent, source))
        if source := next((source for source in nearest if source == path or path in reach(source)), None):
            covered.setdefault(source, []).append(path)
    return covered


def with_headers(root, path, seen):
    """Adds to `seen` the file and those of ours that it includes, however deep. Returns `seen`."""
    if path in seen or not path.is_file():
        return seen
    seen.add(path)
    for _, kind, name in includes(path):
        if kind == '"':
            with_headers(root, root / name, seen)
            with_headers(root, root / "tests" / name, seen)
            with_headers(root, path.parent / name, seen)
    return seen


def settings_hash(root, tool, path):
    """Returns a hash object with the tool's version and its settings for this file."""
    sha = hashlib.sha256(version_of(tool).encode())
    for name in SETTINGS[tool]:
        sha.update((root / name).read_bytes())
    sha.update(" ".join(effort(root, path) if tool == "clang-tidy" else CPPCHECK_OPTIONS).encode())
    return sha


def content_key(root, tool, path):
    """Returns the key of the result for a file's own content. Its name and its #include lines do not count."""
    sha = settings_hash(root, tool, path)
    sha.update(b"\0" + INCLUDE_LINE.sub(b"", path.read_bytes()))
    return sha.hexdigest()


def inputs_key(root, tool, entry):
    """Returns the key of the result for a source with its compile command and all of our headers."""
    sha = settings_hash(root, tool, Path(entry["file"]))
    # The compiler's path does not count, because the runner's PATH differs in each run.
    sha.update(entry["command"].partition(" ")[2].replace(str(root), "").encode())
    for path in sorted(with_headers(root, Path(entry["file"]), set())):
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


def effort(root, path):
    """A test's long row of calls uses up any number of steps."""
    if not any(path.is_relative_to(root / folder) for folder in ("tests", "bench")):
        return []
    return [f"--extra-arg={word}" for word in ("-Xclang", "-analyzer-config", "-Xclang", f"max-nodes={TEST_STEPS}")]


def run(root, tool, entries, *options):
    """Returns the findings of one process of the tool in these sources."""
    with tempfile.TemporaryDirectory() as directory:
        commands, source = Path(directory, "compile_commands.json"), Path(entries[0]["file"])
        commands.write_text(json.dumps(entries))
        if tool == "clang-tidy":
            words = ["-p", directory, *hints(root, entries[0]), *effort(root, source), source]
        else:
            words = [f"--project={commands}", *CPPCHECK_OPTIONS, f"--suppressions-list={root / SETTINGS[tool][0]}",
                     "--template={file}:{line}:{column}: warning: {message} [{id}]"]
        out = subprocess.run([tool, "--quiet", *words, *options], cwd=root, capture_output=True, text=True, check=False)
    subject = f"{source.relative_to(root)}:1: {tool}" if len(entries) == 1 else tool
    return findings_in(root, out.stdout + out.stderr) or failure(subject, out)


def analyse_source(root, tool, results, entry, covered):
    """Returns the findings in one source, and records or removes the results of the files that it covers."""
    def current_keys():
        return [inputs_key(root, tool, entry), *(content_key(root, tool, path) for path in covered)]

    keys = current_keys()
    findings = [] if clean_results.has(results, keys[0]) else run(root, tool, [entry])
    if findings:
        clean_results.remove(results, keys)
    elif keys == current_keys():  # no file was edited meanwhile
        clean_results.record(results, keys)
    return findings


def analyse(root, build, tool, results, files=None):
    """Returns the findings of "clang-tidy" or "cppcheck" in the files, or in the whole tree."""
    clean_results.prune(results)
    sources = sources_of(build)
    covered = assign(root, sources, c_files(root) if files is None else files)
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        found = pool.map(lambda source: analyse_source(root, tool, results, sources[source], covered[source]), covered)
        findings = sorted({finding for one in found for finding in one})
    # A header that is clean through its own includer can have a finding through another.
    named = {root / finding.partition(":")[0] for finding in findings}
    clean_results.remove(results, [content_key(root, tool, path) for path in named if path.is_file()])
    return findings


def cppcheck_across_files(root, build):
    """Returns the findings of one cppcheck process for the whole tree, which also follows calls between files."""
    cache = build / "cppcheck"
    cache.mkdir(exist_ok=True)
    return run(root, "cppcheck", list(sources_of(build).values()), f"--cppcheck-build-dir={cache}",
               f"-j{os.cpu_count()}")
