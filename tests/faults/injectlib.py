"""Runs fault-tool, and turns the calls that it lists into named faults."""

import contextlib
import errno
import re
import shutil
import subprocess
from collections import Counter, defaultdict
from typing import NamedTuple

import needs
import pytest
from shoaldlib import BUILD

NEEDS = needs.SHOALD + needs.BUSYBOX + [
    pytest.mark.slow, pytest.mark.skipif(not (BUILD / "bin/fault-tool").exists(), reason="needs a built fault-tool")]
NAME_FRAMES = 4
NFT_CALLS = ("socket", "sendmsg", "recvmsg")  # They make nft fail before, during and after its transaction.


class Fault(NamedTuple):
    name: str  # README.md describes the format.
    site: str  # in fault-tool's format, which is valid for one build
    occurrence: int
    error: int  # 0 kills the daemon
    stack: str  # PROGRAM:CALL:FUNCTION<CALLER<...

    def matches(self, pattern):
        return bool(re.search(pattern, self.stack))


def path_of(program, directory=BUILD / "bin"):
    return shutil.which(program) if program == "nft" else f"{directory}/{program}"


@contextlib.contextmanager
def traced(box, programs, fault=None):
    """Traces the sandbox's processes. Yields a list, which receives the tool's output at the end."""
    options = [f"-x{path_of(program, '/mnt')}" for program in programs]
    if fault:
        options += [f"-s{fault.site}", f"-n{fault.occurrence}"] + ([] if fault.error else [f"-k{box.pid}"])
    lines = []
    with subprocess.Popen([*box.enter, "/mnt/fault-tool", *options, *box.pids()], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True) as tool:
        assert tool.stdout.readline() == "attached\n"
        yield lines
        box.wait_idle()
        tool.stdin.close()
        lines += tool.stdout.read().splitlines()
    assert tool.returncode == 0


def functions_at(program, offsets):
    """Returns {offset: functions}, inlined ones first. A statically linked library has no lines and is left out."""
    output = subprocess.run(["addr2line", "-afipe", path_of(program)], input="\n".join(offsets), text=True,
                            capture_output=True, check=True).stdout
    return {offset: re.findall(r"(\w+)\S* at \S+:[1-9]", text) for offset, text in zip(offsets, output.split("\n0x"))}


def faults_of(sites):
    """Returns the faults for the first and the last call at each site. `sites` counts the calls."""
    offsets = defaultdict(set)
    for site in sites:
        offsets[site.split()[1]].update(site.split(",")[1:])
    functions = {program: functions_at(program, sorted(some)) for program, some in offsets.items()}
    faults, namesakes = [], Counter()
    # The order of the code is the same in each run, unlike that of calls in several threads.
    for site in sorted(sites, key=lambda site: ([int(at, 16) for at in site.split(",")[1:]], site)):
        count = sites[site]
        call, program, error, writes, stack = site.split()
        if (program == "nft" and call not in NFT_CALLS) or stack.startswith("ld-linux"):
            continue
        library, *frames = stack.split(",")
        names = ([] if library == "-" else [library]) + [name for at in frames for name in functions[program][at]]
        names = [name for name in names if not is_wrapper(name, call)]
        short, full = (f"{program}:{call}:{'<'.join(some)}" for some in (names[:NAME_FRAMES], names))
        namesakes[short] += 1
        # Of a child's writes, only its messages depend on whether the daemon is alive.
        kills = writes == "1" and (program == "shoald" or int(error) == errno.ENOBUFS)
        # glibc has no unwind information inside clone(), so all of those calls share one site.
        for occurrence in range(1, count + 1) if call.startswith("clone") else sorted({1, count}):
            for effect in (int(error), 0) if kills else (int(error),):
                name = f"{short}:{namesakes[short]}#{occurrence}:{errno.errorcode.get(effect, 'kill')}"
                faults.append(Fault(name, site, occurrence, effect, full))
    return faults


def is_wrapper(function, call):
    """Recognizes the inline wrappers of _FORTIFY_SOURCE, such as open() for openat."""
    return call.startswith(function)
