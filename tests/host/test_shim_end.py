"""How a shim ends its container when the host shuts down (SIGTERM), and where it keeps the exit status."""

import contextlib
import os
import signal
import socket
import time

import cgrouplib
import needs
import pytest
from shimlib import ATTACH, STDOUT, is_gone, wait_until_full
from waiting import check_latency, wait_for

pytestmark = needs.SHIM


def deaf(make, **shim):
    """A running container that takes no notice of its stop signal, and one of its clients."""
    c = make("trap '' TERM; echo up; while :; do sleep 0.05; done", shim=shim).create()
    a = c.connect()
    a.call(ATTACH, 2)
    c.start()
    assert a.frame()[0] == STDOUT
    return c, a


@pytest.mark.parametrize("grace", [0, 1])
def test_at_sigterm_to_the_shim_its_stop_timeout_holds(make, grace):
    c, a = deaf(make, stopTimeout=grace)
    begin = time.monotonic()
    os.kill(c.shim_pid, signal.SIGTERM)
    a.close()
    assert c.wait()["exit_code"] == 137
    assert time.monotonic() - begin >= grace
    check_latency(f"shim_stop_timeout_{grace}", time.monotonic() - begin, grace + 8)


def test_a_second_sigterm_gives_no_more_time(make):
    c, a = deaf(make, stopTimeout=2)

    def ends_at_another_signal():
        with contextlib.suppress(ProcessLookupError):
            os.kill(c.shim_pid, signal.SIGTERM)
        # timing: one attempt of a poll
        return is_gone(c.pid, 0.5)

    wait_for("the program's end", ends_at_another_signal, 30, every=0)
    a.close()
    assert c.wait()["exit_code"] == 137


def test_at_sigterm_a_frozen_container_is_let_go_first(make):
    c = make("trap 'exit 9' TERM; echo up; while :; do sleep 0.05; done", shim={"stopTimeout": 15}).create()
    a = c.connect()
    a.call(ATTACH, 2)
    c.start()
    assert a.frame()[0] == STDOUT
    group = c.spec["linux"]["cgroupsPath"]
    cgrouplib.freeze(group)
    wait_for("the container is frozen", lambda: cgrouplib.is_frozen(group))
    os.kill(c.shim_pid, signal.SIGTERM)
    a.close()
    assert c.wait()["exit_code"] == 9


@pytest.mark.slow
def test_after_sigterm_no_client_holds_the_shim(make):
    """One that has a rest to read, and reads nothing."""
    c = make("trap '' TERM; head -c 3000000 /dev/zero; sleep 1000", shim={"stopTimeout": 1}).create()
    a = c.connect()
    a.call(ATTACH, 7)
    c.start()
    wait_until_full(a.sock)
    os.kill(c.shim_pid, signal.SIGTERM)
    begin = time.monotonic()
    assert is_gone(c.shim_pid)
    check_latency("shim_exit_with_idle_client", time.monotonic() - begin, 15)
    a.close()
    assert c.exit()["exitCode"] == 137


def test_the_exit_status_is_kept_where_it_outlives_the_boot(make, tmp_path):
    kept = tmp_path / "kept"
    kept.mkdir()
    (kept / "exit.json").write_text("of an earlier life")
    c = make("exit 7", shim={"keep": str(kept)}).create()
    assert not list(kept.iterdir())
    c.start()
    assert c.wait()["exit_code"] == 7
    assert [p.name for p in kept.iterdir()] == ["exit.json"]
    assert (kept / "exit.json").read_text() == (c.dir / "exit.json").read_text()


def test_a_shim_exits_although_its_last_message_cannot_be_sent(make):
    """The daemon may die at the moment at which the container exits, before the shim has noticed."""
    c = make("exec sleep 1000").create().start()
    c.channel.sock.shutdown(socket.SHUT_RD)  # Sending to it fails, but poll() reports nothing.
    os.kill(c.pid, signal.SIGKILL)
    gone = is_gone(c.shim_pid)
    if not gone:
        os.kill(c.shim_pid, signal.SIGKILL)
    assert gone and c.exit()["exitCode"] == 137
