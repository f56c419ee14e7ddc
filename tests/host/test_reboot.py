"""
A reboot of the host as its services see it: the daemon is stopped, what is mounted goes, everything gets SIGTERM, and
the next daemon finds none of what was in memory.
"""

import contextlib
import os
import shutil
import signal
import subprocess
import time
from pathlib import Path

import cgrouplib
import needs
import pytest
from enginelib import IMAGE, shims, state
from servicelib import tasks
from shimlib import is_gone
from waiting import check_latency, wait_for

pytestmark = needs.ENGINE

WAITS = "echo ready; while :; do sleep 0.05; done"


def unmount_all(root):
    mounts = [line.split()[4] for line in Path("/proc/self/mountinfo").read_text().splitlines()]
    for mount in sorted((m for m in mounts if m.startswith(f"{root}/")), reverse=True):
        subprocess.run(["umount", mount], check=True, timeout=30)


def shut_down(daemon, sig=signal.SIGTERM):
    """Returns the seconds that the containers took."""
    running = shims(daemon)
    daemon.stop()
    unmount_all(daemon.root)
    begin = time.monotonic()
    for pid in running:
        with contextlib.suppress(ProcessLookupError):  # the shim of a finished exec ends by itself
            os.kill(pid, sig)
    assert all(is_gone(pid, 60) for pid in running)
    return time.monotonic() - begin


def is_removed(group):
    try:
        group.rmdir()
    except FileNotFoundError:
        pass
    except OSError:
        return False  # the last of it are on their way out
    return True


def boot(daemon):
    shutil.rmtree(daemon.root / "exec")
    for group in cgrouplib.find(f"{daemon.cgroup}/*"):
        wait_for("the group is removed", lambda g=group: is_removed(g), 60)
    daemon.start()


def run(daemon, name, script, *options):
    daemon.docker("run", "-d", "--name", name, *options, IMAGE, "sh", "-c", script)
    wait_for("it is ready", lambda: "ready" in daemon.docker("logs", name), 60)


@pytest.mark.parametrize("log", ["json-file", "none"])
def test_a_clean_end_stays_one_and_is_not_started_again(daemon, name, log):
    daemon.docker("run", "-d", "--name", name, "--restart", "on-failure", "--log-driver", log, IMAGE,
                  "sh", "-c", "trap 'exit 0' TERM; touch /tmp/up; " + WAITS)
    wait_for("it is up", lambda: daemon.run("exec", name, "test", "-e", "/tmp/up").returncode == 0, 60)
    shut_down(daemon)
    boot(daemon)
    seen = state(daemon, name)
    assert (seen["Status"], seen["ExitCode"], seen["Error"]) == ("exited", 0, "")
    assert seen["FinishedAt"] > seen["StartedAt"]


@pytest.mark.slow
def test_who_ignores_the_signal_has_its_own_time(daemon, name):
    run(daemon, name, "trap '' TERM; " + WAITS, "--stop-timeout", "2")
    took = shut_down(daemon)
    assert took >= 2
    check_latency("shutdown_stop_timeout", took, 12)
    boot(daemon)
    assert state(daemon, name)["ExitCode"] == 137


def test_policies_hold_and_an_old_status_is_not_taken_for_the_last(daemon, name):
    """The second time the host goes down without a word."""
    run(daemon, name, "trap 'exit 0' TERM; " + WAITS, "--restart", "always")
    shut_down(daemon)
    boot(daemon)
    wait_for("it runs", lambda: state(daemon, name)["Status"] == "running", 60)
    daemon.docker("update", "--restart", "no", name)
    shut_down(daemon, signal.SIGKILL)
    boot(daemon)
    seen = state(daemon, name)
    assert (seen["Status"], seen["ExitCode"]) == ("exited", 255)


@pytest.mark.parametrize("upgraded", [False, True])
def test_the_status_of_an_exec_is_not_taken_for_the_containers(daemon, name, upgraded):
    run(daemon, name, WAITS)
    daemon.docker("exec", name, "true")
    if upgraded:  # Up to 0.2.0, an exec left its status in the container's directory.
        daemon.docker("run", "--name", f"{name}-later", IMAGE, "true")
        later, own = (Path(path).with_name("exit.json") for path in
                      daemon.docker("inspect", "-f", "{{.HostsPath}}", f"{name}-later", name).split())
        daemon.stop()
        shutil.copy(later, own)
        daemon.start()
        daemon.docker("rm", f"{name}-later")
    shut_down(daemon, signal.SIGKILL)
    boot(daemon)
    assert state(daemon, name)["ExitCode"] == 255


def test_secrets_stay_until_the_end_and_a_task_that_ended_well_has_not_failed(daemon, name, tmp_path):
    daemon.docker("swarm", "init", "--advertise-addr", "127.0.0.1", "--listen-addr", "127.0.0.1:2377")
    daemon.docker("secret", "create", name, "-", text="hidden")
    daemon.docker("service", "create", "-d", "--name", name, "--secret", name, "--mount",
                  f"type=bind,source={tmp_path},target=/out", IMAGE, "sh", "-c",
                  f"trap 'cat /run/secrets/{name} > /out/seen; exit 0' TERM; touch /out/up; {WAITS}")
    wait_for("it is up", (tmp_path / "up").exists, 60)
    wait_for("running", lambda: [t for t in tasks(daemon, name) if t["Status"]["State"] == "running"])
    shut_down(daemon)
    assert (tmp_path / "seen").read_text() == "hidden"
    boot(daemon)
    wait_for("the next task", lambda: [t for t in tasks(daemon, name) if t["Status"]["State"] == "running"])
    assert "failed" not in [t["Status"]["State"] for t in tasks(daemon, name)]
    daemon.docker("service", "rm", name)
    wait_for("no containers", lambda: not daemon.docker("ps", "-aq"))
    daemon.docker("swarm", "leave", "--force")
