"""
Runs one job's command and accounts for every process that it starts.

Tests start daemons that detach, so the resource usage of the command alone misses most of their CPU time. The
runner therefore forks a child subreaper for each job: orphans become its children, and their CPU time is added to
its own when it reaps them. Processes that outlive the command are killed and named in the output, and the job fails.

Importing pytest and the clients' libraries takes longer than many files of tests. The runner imports them once, and
a command that starts with PYTHON_PYTEST runs in a fork instead of a new interpreter.
"""

import contextlib
import ctypes
import gc
import importlib
import os
import signal
import sys
import traceback
from pathlib import Path

TESTS = str(Path(__file__).resolve().parents[1])
PYTHON_PYTEST = [sys.executable, "-m", "pytest"]
PRELOADED = ("pytest", "concurrent.futures.thread", "docker", "http.server", "tarfile", "uuid", "yaml")
PR_SET_CHILD_SUBREAPER = 36
EXIT_LEAKED = 125
EXIT_NOT_STARTED = 127
LINGER_S = 30  # for processes that are already exiting
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
LIBC = ctypes.CDLL(None)


def preload():
    """Imports what most files of tests need. A missing library is left to the tests, which skip."""
    importlib.invalidate_caches()  # The packages may just have been installed.
    for name in PRELOADED:
        with contextlib.suppress(ImportError):
            importlib.import_module(name)
    if config := sys.modules.get("_pytest.config"):
        for plugin in config.default_plugins:
            importlib.import_module(f"_pytest.{plugin}")


def read(pid, name):
    try:
        with open(f"/proc/{pid}/{name}", errors="replace") as file:
            return file.read()
    except OSError:
        return ""


def children():
    return [int(pid) for pid in filter(str.isdigit, os.listdir("/proc"))
            if read(pid, "stat").rpartition(")")[2].split()[1:2] == [str(os.getpid())]]


def describe(pid):
    command = read(pid, "cmdline").replace("\0", " ").strip() or read(pid, "comm").strip()
    return f"{pid}: {command[:300]} (waiting in {read(pid, 'wchan')})"


def fork(function, *args):
    """Returns the ID of a child that exits with the function's result, without the parent's exit handlers."""
    if pid := os.fork():
        return pid
    status = 1
    try:
        gc.freeze()  # A collection would copy the parent's pages, and could finalise its objects.
        status = function(*args)
    except BaseException:
        traceback.print_exc()
    finally:
        with contextlib.suppress(OSError, ValueError):
            sys.stdout.flush()
        os._exit(status)


def run_pytest(args, mask):
    """Runs pytest as `python3 -m pytest` would, without the runner's own modules and their directories."""
    for name, module in list(sys.modules.items()):
        if name != "__main__" and str(getattr(module, "__file__", "")).startswith(TESTS):
            del sys.modules[name]
    sys.path[:] = [os.getcwd(), *(path for path in sys.path if not path.startswith(TESTS))]
    sys.argv[:] = ["pytest", *args]
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.pthread_sigmask(signal.SIG_SETMASK, mask)
    return int(importlib.import_module("pytest").main(args))


def start_command(argv, mask):
    if argv[:len(PYTHON_PYTEST)] == PYTHON_PYTEST:
        return fork(run_pytest, argv[len(PYTHON_PYTEST):], mask)
    # Python ignores SIGPIPE and SIGXFSZ.
    return os.posix_spawnp(argv[0], argv, os.environ, setsigmask=mask, setsigdef=(signal.SIGPIPE, signal.SIGXFSZ))


def isolate(cwd, env, log, background):
    """Gives this process its own session, descriptors, signal handlers and environment."""
    os.setsid()
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(log, 1)
    os.dup2(log, 2)
    os.closerange(3, os.sysconf("SC_OPEN_MAX"))
    sys.stdout, sys.stderr = (open(fd, "w", buffering=1, errors="backslashreplace", closefd=False) for fd in (1, 2))
    for number in (*STOP_SIGNALS, signal.SIGQUIT):
        signal.signal(number, signal.SIG_DFL)
    os.chdir(cwd)
    os.environ.update(env)
    if background:
        os.nice(19)
        # With autogroup scheduling the kernel divides CPU time among sessions before it looks at nice values.
        with contextlib.suppress(OSError):
            Path("/proc/self/autogroup").write_text("19")
    LIBC.prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def supervise(argv, mask, *surroundings):
    isolate(*surroundings)
    try:
        command = start_command(argv, mask)
    except OSError as error:
        print(f"cannot run {argv[0]}: {error.strerror}")
        return EXIT_NOT_STARTED
    status, killed = None, {}

    def interrupt(*_):
        """pytest runs its teardown code on SIGINT."""
        if status is None:
            os.kill(command, signal.SIGINT)

    def kill_all(*_):
        """The children of a killed process become ours, so this repeats until none is left."""
        for pid in children():
            killed.setdefault(pid, describe(pid))
            os.kill(pid, signal.SIGKILL)
        signal.setitimer(signal.ITIMER_REAL, 0.1)

    signal.signal(signal.SIGINT, interrupt)
    signal.signal(signal.SIGTERM, kill_all)
    signal.signal(signal.SIGALRM, kill_all)
    signal.pthread_sigmask(signal.SIG_SETMASK, mask)
    with contextlib.suppress(ChildProcessError):
        while True:
            pid, result = os.wait()
            if pid == command:
                status = os.waitstatus_to_exitcode(result)
                signal.setitimer(signal.ITIMER_REAL, 0.1 if killed else LINGER_S)
    signal.setitimer(signal.ITIMER_REAL, 0)
    killed.pop(command, None)
    if killed:
        print("killed processes that the test left running:", *killed.values(), sep="\n  ")
    if status < 0:
        print(f"{argv[0]} was killed by signal {-status}")
        return 128 - status
    return status or (EXIT_LEAKED if killed else 0)


def start(argv, cwd, env, log, background):
    """
    Starts a command, and returns the process ID of its reaper. `env` is added to the environment, and the output
    goes to the descriptor `log`. SIGINT asks the command to clean up, and SIGTERM kills all its processes.
    """
    # A signal before the reaper has installed its handlers would orphan the command.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
    try:
        return fork(supervise, argv, mask, cwd, env, log, background)
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)
