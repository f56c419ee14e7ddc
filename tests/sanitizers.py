"""
Collects the reports of programs that are built with a sanitizer, and checks daemons for leaks before they are killed.
With any other build it does nothing. See tests/sanitized/README.md.
"""

import contextlib
import ctypes
import os
import re
import signal
import subprocess
import sys
import warnings
from pathlib import Path

import pytest
from waiting import wait_for

TESTS = Path(__file__).resolve().parent
LOG_KEY, LOG_BYTES = 0x53686f61, 4 << 20  # as in tests/sanitized/reports.c
CLONE_NEWIPC, IPC_CREAT = 0x8000000, 0o1000
SHOWN_BYTES = 20000  # of the reports during one test
HEADER_BYTES = 1 << 18  # A program names its libraries within these.
# LeakSanitizer prints this if a process is killed during its check, as a log compressor can be by its shim.
INTERRUPTED_CHECKS = re.compile(rb"(==\d+==Unable to get registers from thread \d+\.\n)+")
MEMORY = "a sanitizer distorts the use of memory"
TIME = "a sanitizer distorts CPU time and system calls"
LIBC = ctypes.CDLL(None, use_errno=True)


def sanitizer_of_build():
    """Returns "asan", "tsan" or None."""
    programs = os.environ.get("SHOAL_BIN") or Path(os.environ.get("SHOAL_BUILD", TESTS.parent / "build"), "bin")
    with contextlib.suppress(OSError), open(Path(programs, "shoald"), "rb") as daemon:
        if found := re.search(rb"lib([at]san)\.so", daemon.read(HEADER_BYTES)):
            return found[1].decode()
    return None


SANITIZER = sanitizer_of_build()
INSTRUMENTED = bool(SANITIZER) or "SHOAL_COVERAGE" in os.environ  # Counters distort measurements too.


def skips(reason):
    """Returns whether a test must leave out one measurement, and logs why. `reason` is MEMORY or TIME."""
    if INSTRUMENTED:
        warnings.warn(f"measurement skipped: {reason}", stacklevel=2)
    return INSTRUMENTED


def skip_test(reason):
    """Returns the mark for a test that consists only of a measurement."""
    return pytest.mark.skipif(INSTRUMENTED, reason=reason)


def copy_libraries(program, root):
    """Lets a program run in the directory `root` that is static only in builds without sanitizers."""
    if SANITIZER:
        libraries = re.findall(r"(/\S+) \(0x", subprocess.check_output(["ldd", program], text=True))
        subprocess.run(["cp", "--parents", *libraries, root], check=True)


def thread_status(directory):
    """Returns the name and state of a thread, or empty strings if it has exited."""
    try:
        return re.match(r"\d+ \((.*)\) (\S)", (directory / "stat").read_text(errors="replace")).groups()
    except OSError:
        return "", ""


def check_leaks(*pids):
    """Makes these daemons report their leaks, and waits for that. Ignores other programs and suspended daemons."""
    if SANITIZER != "asan":
        return
    pending = {}
    for pid in pids:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            for thread in Path(f"/proc/{pid}/task").iterdir():
                name, state = thread_status(thread)
                if name.startswith("lsan-") and state != "T":
                    LIBC.tgkill(pid, int(thread.name), signal.SIGRTMAX)
                    pending[thread] = name
    try:
        wait_for("the leak check", lambda: all(thread_status(t)[0] != name for t, name in pending.items()), every=0.005)
    except AssertionError as error:
        # The caller must still kill the daemon.
        Reports.failures.append(f"{error}; a thread of one of the daemons {pids} may be blocked in the kernel")


def check_leaks_before_kill(event, arguments):
    """This audit hook sees os.kill() and Popen.kill()."""
    if event == "os.kill" and arguments[1] == signal.SIGKILL:
        check_leaks(arguments[0])


class Log(ctypes.Structure):
    _fields_ = [("length", ctypes.c_uint64), ("text", ctypes.c_ubyte * LOG_BYTES)]


class Reports:
    """A pytest plugin that fails the run if a sanitizer has printed anything in any process."""

    failures = []

    def __init__(self):
        # The IPC namespace separates the files that run at once, and the segment is freed with it.
        if LIBC.unshare(CLONE_NEWIPC) or (segment := LIBC.shmget(LOG_KEY, ctypes.sizeof(Log), IPC_CREAT | 0o666)) < 0:
            raise pytest.UsageError(f"cannot collect the sanitizers' reports: {os.strerror(ctypes.get_errno())}; "
                                    "run the tests as root")
        LIBC.shmat.restype = ctypes.POINTER(Log)
        self.log, self.collected = LIBC.shmat(segment, None, 0).contents, 0
        os.environ["TSAN_OPTIONS"] = (f"suppressions={TESTS}/sanitized/suppressions.txt:"
                                      + os.environ.get("TSAN_OPTIONS", ""))
        sys.addaudithook(check_leaks_before_kill)

    def collect(self, when):
        start, self.collected = self.collected, self.log.length
        if self.collected > start:
            text = bytes(self.log.text[start:min(self.collected, start + SHOWN_BYTES)])
            if not INTERRUPTED_CHECKS.fullmatch(text):
                self.failures.append(f"A sanitizer reported {when}:\n{text.decode(errors='replace')}")

    def pytest_runtest_logfinish(self, nodeid):
        self.collect(f"during {nodeid}")

    @pytest.hookimpl(trylast=True)
    def pytest_sessionfinish(self, session):
        # Shims exit, and check for leaks, after their daemon. The runner reports processes that stay.
        with contextlib.suppress(AssertionError):
            wait_for("the sanitized programs exit", lambda: attached_processes() == 1)
        self.collect("after the last test")
        if self.failures:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(self, terminalreporter):
        for failure in self.failures:
            terminalreporter.write_line(failure)


def attached_processes():
    header, *rows = map(str.split, Path("/proc/sysvipc/shm").read_text().splitlines())
    return next(int(row[header.index("nattch")]) for row in rows if row[0] == str(LOG_KEY))
