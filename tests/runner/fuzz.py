#!/usr/bin/python3
"""
Runs one fuzzer of build-fuzz in a sandbox, and reports which lines of its parser it reached.
`deploy/test unit:fuzz` builds the fuzzers and runs this program for each; see tests/fuzz/README.md.
"""

import argparse
import contextlib
import gzip
import io
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tests/tidy"))

import fuzzers  # noqa: E402
import source  # noqa: E402

EXTENSION_FACTOR_MAX = 3  # A fuzzer whose coverage keeps growing runs for this many times the requested time.
ROUNDS = 5  # in the requested time
GROWTH_MIN = 0.005  # The coverage still grows if a round adds more than this share of edges.
INPUT_TIMEOUT_S = 60  # An input that takes longer counts as a hang.
INPUT_SLOW_S = 2  # An input that takes longer is kept for a review.
TMP_BYTES_MAX = 1 << 30  # of the sandbox's /tmp
OUTPUT_MAX = 8000  # characters that are shown of a failed fuzzer's output
WORD = re.compile(r'"((?:[!#$&-\[\]-~]|\\["\\]){2,64})"')  # a C string without spaces, formats or control characters
SYSTEM_PATHS = ("/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc", "/sys")
# Unpacking a layer creates files of any owner and type, with trusted.* attributes, in a confined process.
# LeakSanitizer needs ptrace().
CAPABILITIES = ("CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "MKNOD", "SETFCAP", "SYS_ADMIN", "SYS_CHROOT", "SETUID",
                "SETGID", "SETPCAP", "IPC_LOCK", "SYS_PTRACE")


class Failure(Exception):
    """The fuzzer found a fault or could not run; the message says which."""


def sandbox(readable=(), writable=()):
    """Returns a command prefix that hides the host's network, processes and devices, and most of its files."""
    argv = ["bwrap", "--die-with-parent", "--unshare-net", "--unshare-pid", "--unshare-ipc", "--unshare-uts",
            "--dev", "/dev", "--proc", "/proc", "--ro-bind", "/proc/sys", "/proc/sys",
            "--size", str(TMP_BYTES_MAX), "--perms", "1777", "--tmpfs", "/tmp", "--chdir", "/tmp",
            "--setenv", "TMPDIR", "/tmp", "--setenv", "PATH", "/usr/sbin:/usr/bin", "--cap-drop", "ALL"]
    for name in CAPABILITIES if os.geteuid() == 0 else ():
        argv += ["--cap-add", f"CAP_{name}"]
    for path in (*SYSTEM_PATHS, *readable):
        argv += ["--ro-bind-try", path, path]
    for path in writable:
        argv += ["--bind", path, path]
    # Sanitizers fail at random with the address randomization of newer kernels.
    return [*argv, "--remount-ro", "/", "setarch", "-R"]


def obstacle():
    """Returns why this host cannot run fuzzers, or None."""
    for program in ("clang", "llvm-cov", "llvm-profdata", "bwrap"):
        if not shutil.which(program):
            return f"needs {program}"
    done = subprocess.run([*sandbox(), "true"], capture_output=True, text=True)
    return f"needs namespaces: {done.stderr.strip()}" if done.returncode else None


def dictionary(paths):
    """Returns the words among the string literals of C files, in their order and in libFuzzer's format."""
    literals = dict.fromkeys(literal for path in paths
                             for literal in source.LITERALS.findall(source.INCLUDE.sub("", path.read_text())))
    return "".join(f"{literal}\n" for literal in literals if WORD.fullmatch(literal))


def pack(paths):
    """Returns a reproducible .tar.gz of the files. It leaves out the largest ones if it would exceed its limit."""
    inputs = sorted((path.read_bytes() for path in paths), key=lambda data: (len(data), data))
    while True:
        plain = io.BytesIO()
        with tarfile.open(fileobj=plain, mode="w") as archive:
            for number, data in enumerate(inputs):
                member = tarfile.TarInfo(str(number))
                member.size = len(data)
                archive.addfile(member, io.BytesIO(data))
        packed = gzip.compress(plain.getvalue(), mtime=0)
        if len(packed) <= fuzzers.GENERATED_BYTES_MAX:
            return packed
        inputs = inputs[:len(inputs) * 19 // 20]


def unpack(path, directory):
    with tarfile.open(path) as archive:
        for number, member in enumerate(archive):
            (directory / str(number)).write_bytes(archive.extractfile(member).read())


def run_rounds(run_round, seconds, extend):
    """
    Calls run_round(seconds), which returns the number of edges reached so far, until the time is over.
    With `extend` it adds rounds while the coverage grows. Returns whether the limit ended that.
    """
    if not extend:
        run_round(seconds)
        return False
    reached = run_round(seconds - seconds / ROUNDS)
    for _ in range(1 + ROUNDS * (EXTENSION_FACTOR_MAX - 1)):
        before, reached = reached, run_round(seconds / ROUNDS)
        if reached <= before * (1 + GROWTH_MIN):
            return False
    return True


class Campaign:
    """One run of a fuzzer. `work` holds what later runs need, and `scratch` everything else."""

    def __init__(self, fuzzer, work, scratch):
        self.fuzzer, self.work, self.scratch, self.log = fuzzer, work, scratch, work / "log"
        self.executions, self.growing = 0, False
        self.program = fuzzer.root / "build-fuzz/bin" / fuzzer.source.stem
        if not self.program.exists():
            raise Failure(f"{self.program} does not exist; build it with deploy/test unit:fuzz --only {fuzzer.name}")
        self.corpus = [work / "corpus", scratch / "generated"]  # libFuzzer writes to the first.
        for directory in (*self.corpus, work / "findings"):
            directory.mkdir(parents=True, exist_ok=True)
        if fuzzer.generated.exists():
            unpack(fuzzer.generated, scratch / "generated")
        # libFuzzer refuses an empty file.
        (scratch / "dictionary").write_text("# words\n" + dictionary(fuzzer.dictionary_sources()))

    def execute(self, *arguments, watch=subprocess.Popen.wait):
        """Runs the program, calls watch(process) meanwhile, and returns its output."""
        log = self.log
        argv = [*sandbox([self.fuzzer.root], [self.work, self.scratch]), self.program, f"-timeout={INPUT_TIMEOUT_S}",
                f"-artifact_prefix={self.work}/findings/", f"-report_slow_units={INPUT_SLOW_S}", "-print_funcs=0",
                *self.fuzzer.field("Options").split()]
        env = {"UBSAN_OPTIONS": "print_stacktrace=1", **os.environ, "LLVM_PROFILE_FILE": f"{self.scratch}/%m.profraw"}
        with open(log, "wb") as file:
            process = subprocess.Popen([*argv, *arguments], env=env, stdin=subprocess.DEVNULL, stdout=file, stderr=file)
        watch(process)
        status = process.wait()
        output = log.read_text(errors="replace")
        if status:
            print(re.sub(r"^(#\d+\t|INFO: |stat::).*\n", "", output, flags=re.M)[-OUTPUT_MAX:])
            kept = re.findall(r"Test unit written to (\S+)", output)
            raise Failure(f"the input {kept[-1]} fails" if kept else f"exit status {status}; see {log}")
        return output

    def edges_after(self, process, seconds):
        """Waits while the process runs, and returns the number of edges that it last reported."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(seconds)
        return max(map(int, re.findall(rb"^#\d+\t\w+ +cov: (\d+)", self.log.read_bytes(), re.M)), default=0)

    def fuzz(self, seconds, extend):
        """All rounds share one process and begin after the corpus, which takes a stateful fuzzer minutes to run."""
        stop = self.scratch / "stop"

        def watch(process):
            while process.poll() is None and b"\tINITED " not in self.log.read_bytes():
                self.edges_after(process, 0.2)
            self.growing = run_rounds(lambda length: self.edges_after(process, length), seconds, extend and seconds)
            stop.write_text("stop")

        output = self.execute(f"-stop_file={stop}" if seconds else "-runs=0", "-reload=0",
                              f"-dict={self.scratch}/dictionary", *self.corpus, self.fuzzer.seeds, watch=watch)
        done = re.search(r"#(\d+)\tDONE ", output)
        if not done:
            raise Failure(f"the fuzzer exited before its time was over; see {self.log}")
        self.executions = int(done[1])

    def coverage(self):
        """Returns {path: {line: whether it ran}} for the functions that the fuzzer covers."""
        covered, profile = self.fuzzer.covered(), self.scratch / "profile"
        subprocess.run(["llvm-profdata", "merge", "-o", profile, *self.scratch.glob("*.profraw")], check=True)
        report = subprocess.run(["llvm-cov", "export", "-format=lcov", "-skip-functions", f"-instr-profile={profile}",
                                 self.program], check=True, capture_output=True, text=True).stdout
        records = re.findall(r"^SF:(.*?)\n(.*?)^end_of_record", report, re.M | re.S)
        result = {}
        for path, functions in covered.items():
            # With ccache, an object can name the sources of another copy of the tree.
            name = path.relative_to(self.fuzzer.root)
            record = next((text for file, text in records if file.endswith(f"/{name}")), None)
            wanted = {line for _, first, count in functions for line in range(first, first + count)}
            if record is None and str(name) in self.fuzzer.field("Covers"):
                raise Failure(f"the fuzzer declares that it covers {name}, but calls nothing in it")
            if record is None:  # The linker has left out a file of a declared directory.
                result[name] = dict.fromkeys(sorted(wanted), False)
                continue
            result[name] = {int(line): count != "0" for line, count in re.findall(r"^DA:(\d+),(\d+)", record, re.M)
                            if int(line) in wanted}
        return result

    def merge(self):
        """Replaces the committed generated inputs with a small set that reaches the edges which the seeds miss."""
        merged = shutil.copytree(self.fuzzer.seeds, self.scratch / "merged")
        seeds = set(merged.iterdir())
        self.execute("-set_cover_merge=1", "-use_counters=0", "-use_value_profile=0", merged, *self.corpus)
        if added := set(merged.iterdir()) - seeds:
            self.fuzzer.generated.write_bytes(pack(added))
        else:
            self.fuzzer.generated.unlink(missing_ok=True)


def percent(lines):
    return 100 * sum(lines) // max(len(lines), 1)


def print_coverage(root, coverage, uncovered):
    for name, lines in coverage.items():
        print(f"{percent(lines.values()):3} % of {len(lines):4} lines  {name}")
        text = (root / name).read_text().split("\n")
        for number, ran in lines.items():
            if uncovered and not ran:
                print(f"{number:9}: {text[number - 1].strip()}")


def run(campaign, args):
    """Returns the summary."""
    if args.replay:
        campaign.execute(shutil.copy(args.replay, campaign.scratch / "input"))
        return f"the input {args.replay} passes"
    started, fuzzer = time.monotonic(), campaign.fuzzer
    campaign.fuzz(args.seconds, args.extend)
    seconds, coverage = time.monotonic() - started, campaign.coverage()
    print_coverage(fuzzer.root, coverage, args.uncovered)
    if args.merge:
        campaign.merge()
    lines = [ran for file in coverage.values() for ran in file.values()]
    return (f"{campaign.executions:,} executions in {seconds:.0f} s, {percent(lines)} % of {len(lines):,} lines"
            + (f", BELOW the goal of {fuzzer.goal} %" if percent(lines) < fuzzer.goal else "")
            + (", still growing" if campaign.growing else ""))


def main(argv=None, root=TOP):
    known = {fuzzer.name: fuzzer for fuzzer in fuzzers.all_fuzzers(root)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("name", choices=known, metavar="NAME")
    parser.add_argument("--seconds", type=float, default=0, help="fuzz for this long (default: only run the corpus)")
    parser.add_argument("--extend", action="store_true", help="continue while the coverage grows")
    parser.add_argument("--uncovered", action="store_true", help="print the lines that no input reached")
    parser.add_argument("--merge", action="store_true", help="update tests/fuzz/corpus/NAME.tar.gz")
    parser.add_argument("--replay", metavar="FILE", help="run only this input")
    args = parser.parse_args(argv)
    work = Path(os.environ.get("SHOAL_FUZZ_DIR") or Path.home() / ".cache/shoal/fuzz").resolve() / args.name
    try:
        with tempfile.TemporaryDirectory(prefix="shoal-fuzz-") as scratch:
            print(run(Campaign(known[args.name], work, Path(scratch)), args))
    except (Failure, fuzzers.DeclarationError) as error:
        print(error)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
