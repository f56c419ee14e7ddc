"""
A container that gets a spare shim and network namespace (agent/container/container_spares.h) is like any other, and
unused spares leave nothing behind. The timer keeps the spares from expiring.
"""

import contextlib
import os
import signal
import subprocess
from pathlib import Path

import needs
import pytest
from disklib import own_daemon
from enginelib import IMAGE, kill, state
from usernslib import AUTO, SUPPORTED
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.timers("spares=1h")]

DESCRIBE = ("cat /sys/class/net/*/flags /sys/class/net/*/mtu; ip route | grep default; ls /proc/self/fd; "
            "grep -E '^(Sig[BI]|Cap|Seccomp)' /proc/self/status; ulimit -n; cd /proc/sys/net; "
            "grep . ipv4/ping_group_range ipv4/ip_unprivileged_port_start ipv4/conf/*/arp_ignore "
            "ipv6/conf/*/disable_ipv6; true")


def netns_of(pid):
    return os.readlink(f"/proc/{pid}/ns/net")


def spare_shims(daemon):
    found, host = [], netns_of(daemon.host.pid)
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (process / "comm").read_text() == "shoal-spare\n" and netns_of(process.name) == host:
                found.append(int(process.name))
    return found


def open_namespaces(daemon):
    found = set()
    for fd in Path(f"/proc/{daemon.process.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            found.add(os.readlink(fd))
    return {link for link in found if link.startswith("net:")} - {netns_of(daemon.host.pid)}


def prepare(daemon):
    """Returns the PID of the spare shim and the name of the spare namespace. No container may be running."""
    for _ in range(0 if spare_shims(daemon) else 2):
        daemon.docker("run", "--rm", "--network", "none", IMAGE, "true")
    shim, = wait_for("a spare shim", lambda: spare_shims(daemon))
    netns, = wait_for("a spare namespace", lambda: len(found := open_namespaces(daemon)) == 1 and found)
    return shim, netns


def test_a_container_takes_the_spares(daemon, name):
    shim, netns = prepare(daemon)
    container = daemon.docker("run", "-d", "--name", name, IMAGE, "sleep", "600")
    pid = state(daemon, name)["Pid"]
    assert netns_of(pid) == netns
    assert f"PPid:\t{shim}\n" in Path(f"/proc/{pid}/status").read_text()
    assert Path(f"/proc/{shim}/comm").read_text() == "shoal-shim\n"
    assert container in Path(f"/proc/{shim}/cmdline").read_text()

    wait_for("the next spare", lambda: spare_shims(daemon))
    kill(daemon)
    wait_for("the unused spare has exited", lambda: not spare_shims(daemon))
    daemon.start()
    daemon.docker("exec", name, "sh", "-c", "ping -c1 $(ip route | awk '/default/ {print $3}')")


@pytest.mark.slow
@pytest.mark.parametrize("options", ["", "--network none", "--network host", pytest.param(AUTO, marks=SUPPORTED),
                                     "--sysctl net.ipv4.conf.default.arp_ignore=2"])
def test_spares_do_not_change_the_container(daemon, options):
    def describe():
        return daemon.docker("run", "--rm", *options.split(), IMAGE, "sh", "-c", DESCRIBE)

    daemon.stop()
    daemon.start()
    without = describe()
    assert not spare_shims(daemon), "a single start prepares nothing"
    prepare(daemon)
    assert describe() == without


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_start_succeeds_after_the_spare_has_died(daemon, number):
    os.kill(prepare(daemon)[0], number)
    wait_for("the spare has exited", lambda: not spare_shims(daemon))
    assert daemon.docker("run", "--rm", IMAGE, "echo", "started") == "started"


@pytest.mark.slow
def test_a_failed_start_removes_its_devices(daemon, name):
    prepare(daemon)
    assert "missing" in daemon.run("run", "--name", name, "--user", "missing", IMAGE, "true").stderr
    links = ["nsenter", f"--net=/proc/{daemon.host.pid}/ns/net", "ip", "link", "show", "type", "veth"]
    wait_for("no veth is left", lambda: not subprocess.check_output(links))


@pytest.mark.slow
@pytest.mark.parametrize("directory", ["short", "long" * 50], ids=["short", "above_SHIM_SPARE_DIR_MAX"])
def test_spares_expire_by_default(tmp_path, monkeypatch, directory):
    def run_leaves_spare():
        daemon.docker("run", "--rm", IMAGE, "true")
        return spare_shims(daemon)

    monkeypatch.delenv("SHOAL_TEST_TIMERS")
    with own_daemon(tmp_path) as daemon:
        daemon.stop()
        daemon.flags = [*daemon.flags, "--exec-root", tmp_path / directory]
        daemon.start()
        wait_for("a spare", run_leaves_spare)
        run_leaves_spare()
        wait_for("the spares have expired", lambda: not spare_shims(daemon) and not open_namespaces(daemon))
