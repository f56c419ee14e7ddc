"""
One container's life stays within a budget of processes and system calls, so that its cost cannot grow unnoticed.

The count covers the shim and the container's init until it executes the program. It leaves out what depends on the
layout of the host's cgroups. The budget has about a tenth to spare, for kernels that have more paths to mask or mount
the overlay in another way. Raise it only for a feature that every container needs.
"""

import collections
import re
import shutil
import subprocess

import needs
import pytest
import sanitizers
from enginelib import IMAGE
from waiting import wait_for

pytestmark = needs.ENGINE + [
    pytest.mark.timers("spares=1ms"),  # so that each container starts its own shim
    pytest.mark.skipif(not shutil.which("strace"), reason="needs strace")]

PROCESSES = 3  # the shim, the process that detaches it, and the init
MEMORY_COPIES = 2  # processes that get a copy of their parent's memory: the shim, while it is small, and the init
SYSTEM_CALLS = 550


def live(api):
    # The tmpfs replaces the mounts of the host's cgroup hierarchies.
    settings = api.create_host_config(network_mode="none", tmpfs={"/sys/fs/cgroup": ""})
    container = api.create_container(IMAGE, ["/bin/true"], host_config=settings)
    api.start(container)
    assert api.wait(container)["StatusCode"] == 0
    api.remove_container(container)


def traced_life(daemon, api, folder):
    """Returns the trace of each thread and process, or None if the daemon ran a firewall program meanwhile."""
    def traces():
        return [file.read_text() for file in folder.glob("trace.*")]

    for file in folder.glob("trace.*"):
        file.unlink()
    command = ["strace", "-ff", "-y", "-o", folder / "trace", "-e", "signal=none", "-p", str(daemon.process.pid)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as strace:
        try:
            assert "attached" in strace.stderr.readline()
            live(api)
            wait_for("the shim has exited", lambda: any('["shoal-shim"' in t and "exit_group(" in t for t in traces()))
        finally:
            strace.kill()  # On SIGTERM it can wait for ever for a thread that is in vfork().
            strace.communicate()
    found = traces()
    return None if re.search(r'^execve\("[^"]*/(ip6?tables|nft)"', "\n".join(found), re.M) else found


def test_the_cost_of_one_container(daemon, tmp_path):
    api = daemon.client().api
    live(api)  # the first container also compiles the seccomp filter
    # The daemon probes and lists the firewall in the background, mostly just after its start.
    traces = wait_for("a container's life without firewall programs", lambda: traced_life(daemon, api, tmp_path))

    created = [call for call in re.findall(r"^((?:clone3?|v?fork)\(.*) = \d+$", "\n".join(traces), re.M)
               if "CLONE_THREAD" not in call]
    assert len(created) == PROCESSES, created
    assert sum("CLONE_VM" not in line for line in created) <= MEMORY_COPIES, created

    init, = (text.split('execve("/bin/true"')[0] for text in traces if 'execve("/bin/true"' in text)
    shim = next(text for text in traces if '["shoal-shim"' in text and "exit_group(" in text)
    calls = collections.Counter(line.split("(")[0] for line in (shim + init).splitlines()
                                if not re.search(r"/sys/fs/cgroup|bpf", line))
    print(calls.total(), "system calls")
    assert sanitizers.skips(sanitizers.TIME) or calls.total() <= SYSTEM_CALLS, calls
