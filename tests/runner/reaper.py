"""
Runs one job's command and accounts for every process that it starts.

Tests start daemons that detach, so the resource usage of the command alone misses most of their CPU time. This
process is a child subreaper: orphans become its children, and their CPU time is added to its own when it reaps
them. Processes that outlive the command are killed and named in the output, and the job fails.

usage: reaper.py COMMAND [ARG...]
"""

import contextlib
import ctypes
import os
import signal
import sys

PR_SET_CHILD_SUBREAPER = 36
EXIT_LEAKED = 125
EXIT_NOT_STARTED = 127
LINGER_S = float(os.environ.get("SHOAL_TEST_LINGER_S", 30))  # for processes that are already exiting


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


def main():
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    # A signal between the spawn and the installation of the handlers would orphan the command.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGINT, signal.SIGTERM))
    try:
        # Python ignores SIGPIPE and SIGXFSZ, and a shell ignores SIGINT for a background command.
        command = os.posix_spawnp(sys.argv[1], sys.argv[1:], os.environ, setsigmask=mask,
                                  setsigdef=(signal.SIGINT, signal.SIGQUIT, signal.SIGPIPE, signal.SIGXFSZ))
    except OSError as error:
        print(f"cannot run {sys.argv[1]}: {error.strerror}")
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
        print(f"{sys.argv[1]} was killed by signal {-status}")
        return 128 - status
    return status or (EXIT_LEAKED if killed else 0)


if __name__ == "__main__":
    sys.exit(main())
