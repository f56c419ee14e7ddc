"""
Staying with a container as a user of the command line does: attach, start -a, wait; signals, the
keys that leave it, and Ctrl-C when it does not listen; the process's own exit status.
"""

import json
import os
import re
import signal
import subprocess
import termios
from pathlib import Path

import clilib
import needs
import pytest
from clilib import IMAGE, SHOAL, Terminal
from waiting import wait_for

pytestmark = needs.SHOALD
daemon = clilib.daemon
shoal = clilib.shoal

DEAF = "trap '' INT TERM; echo ready; while :; do sleep 0.1; done"


@pytest.fixture
def name(shoal, request):
    yield (name := request.node.name.replace("[", "-").strip("]"))
    subprocess.run([str(SHOAL), "-H", shoal.host, "rm", "-f", name], check=False,
                   capture_output=True)


def press_thrice(process, number):
    """Each is taken before the next is sent: two at once are one."""
    for _ in range(3):
        process.send_signal(number)
        wait_for("the signal's way", lambda: process.poll() is not None or re.search(
            r"ShdPnd:\s0{16}\n", Path(f"/proc/{process.pid}/status").read_text()))


def is_raw(term):
    return not termios.tcgetattr(term.master)[3] & termios.ICANON


def state(shoal, name):
    return json.loads(shoal("inspect", name))[0]["State"]


def test_what_does_not_listen_can_be_left(shoal, name):
    run = shoal.start("run", "--name", name, IMAGE, "sh", "-c", DEAF)
    assert run.stdout.readline() == "ready\n"
    press_thrice(run, signal.SIGINT)
    assert run.wait(30) == 1
    assert "got 3 SIGTERM/SIGINTs" in run.stderr.read()
    assert state(shoal, name)["Running"]


def test_exec_is_left_at_once(shoal, name):
    shoal("run", "-d", "--name", name, IMAGE)
    process = shoal.start("exec", name, "sh", "-c", DEAF)
    assert process.stdout.readline() == "ready\n"
    process.send_signal(signal.SIGINT)
    assert process.wait(30) == 130
    assert "ready" in shoal("top", name)


@pytest.mark.parametrize("command", ["exec", "run"])
def test_unread_input_does_not_change_the_status(shoal, name, command):
    if command == "exec":
        shoal("run", "-d", "--name", name, IMAGE)
    words = ["exec", "-i", name] if command == "exec" else ["run", "-i", "--name", name, IMAGE]
    with open("/dev/zero", "rb") as zero:
        done = subprocess.run([str(SHOAL), "-H", shoal.host, *words, "sh", "-c", "exit 3"],
                              stdin=zero, capture_output=True, timeout=60, check=False)
    assert (done.returncode, done.stderr) == (3, b"")


def test_start_stays_with_it(shoal, name):
    shoal("create", "-i", "--name", name, IMAGE, "sh", "-c", "cat; echo err >&2; exit 6")
    assert shoal("start", "-a", "-i", name, code=6, stdin="in\n") == "err\n"
    done = subprocess.run([str(SHOAL), "-H", shoal.host, "start", "-ai", name], input=b"again\n",
                          capture_output=True, timeout=60, check=False)
    assert (done.stdout, done.returncode) == (b"again\n", 6)
    assert "multiple containers" in shoal("start", "-a", name, name, code=1)


def test_attach(shoal, name):
    assert "No such container" in shoal("attach", name, code=1)
    shoal("run", "-di", "--name", name, IMAGE, "sh", "-c", "read x; echo got $x; exit 4")
    attached = shoal.start("attach", name)
    attached.stdin.write("this\n")
    attached.stdin.flush()
    assert attached.stdout.readline() == "got this\n"
    assert attached.wait(30) == 4
    assert "start it first" in shoal("attach", name, code=1)
    shoal("start", name)
    shoal("pause", name)
    assert "unpause it first" in shoal("attach", name, code=1)


def test_signals_of_attach_go_to_the_container(shoal, name):
    shoal("run", "-d", "--name", name, IMAGE, "sh", "-c",
          "trap 'echo got it; exit 3' USR1; while :; do echo up; sleep 0.05; done")
    attached = shoal.start("attach", name)
    assert attached.stdout.readline() == "up\n"
    attached.send_signal(signal.SIGUSR1)
    assert "got it\n" in attached.stdout.read()
    assert attached.wait(30) == 3


def test_other_keys_leave_it(shoal, name):
    shoal("run", "-dit", "--name", name, IMAGE, "sh")
    for keys, typed in ("ctrl-x,a", b"\x18a"), ("q", b"q"):
        term = Terminal(shoal, "attach", "--detach-keys", keys, name)
        term.type(b"echo r$((1+1))y\n")
        term.until("r2y")
        term.type(typed)
        assert term.end() == 0
        assert state(shoal, name)["Running"]
    assert "invalid detach keys" in shoal(
        "start", "-a", "--detach-keys", "ctrl-1", name, code=1)


def test_the_terminal_is_set_back(shoal, name):
    term = Terminal(shoal, "run", "-it", "--name", name, IMAGE, "sh")
    term.type(b"echo r$((1+1))y\n")
    term.until("r2y")
    assert is_raw(term)
    press_thrice(term.process, signal.SIGTERM)
    assert term.process.wait(30) == 1
    assert not is_raw(term)
    os.close(term.master)


def test_wait_rename_restart_and_port(shoal, name):
    shoal("run", "-d", "--name", name, "-p", "127.0.0.1:18081:80", IMAGE, "sh", "-c",
          "trap 'exit 9' TERM; echo up; while :; do sleep 0.05; done")
    assert shoal("port", name) == "80/tcp -> 127.0.0.1:18081\n"
    assert shoal("port", name, "80") == shoal("port", name, "80/tcp") == "127.0.0.1:18081\n"
    assert "No public port '81' published" in shoal("port", name, "81", code=1)
    started = state(shoal, name)["StartedAt"]
    wait_for("its trap", lambda: shoal("logs", name))
    assert shoal("restart", "-t", "5", name) == name + "\n"
    assert state(shoal, name)["StartedAt"] > started
    waiting = shoal.start("wait", name)
    wait_for("its trap", lambda: shoal("logs", name).count("up") == 2)
    assert shoal("stop", name) == name + "\n"
    assert waiting.stdout.read() == "9\n"
    assert waiting.wait(30) == 0
    assert shoal("rename", name, name + "-new") == ""
    assert shoal("wait", name + "-new") == "9\n"
    assert "No such container" in shoal("wait", name, code=1)
    shoal("rename", name + "-new", name)


def test_volume_prune(shoal, name):
    shoal("volume", "create", "kept")
    lost = shoal("volume", "create").strip()
    assert "has been cancelled" in shoal("volume", "prune", code=1, stdin="n\n")
    assert lost in shoal("volume", "prune", stdin="y\n")
    assert shoal("volume", "prune", "-f") == "Total reclaimed space: 0B\n"
    assert shoal("volume", "ls", "-q") == "kept\n"
    assert "Deleted Volumes:\nkept\n" in shoal("volume", "prune", "-af")


def test_inspect_of_a_kind(shoal, name):
    shoal("create", "--name", name, IMAGE)
    assert json.loads(shoal("container", "inspect", "-s", name))[0]["SizeRootFs"] > 0
    assert json.loads(shoal("inspect", "--size", name))[0]["SizeRootFs"] > 0
    assert "SizeRootFs" not in json.loads(shoal("inspect", name))[0]
    assert json.loads(shoal("image", "inspect", IMAGE))[0]["RepoTags"] == [IMAGE]
    assert "No such image" in shoal("image", "inspect", name, code=1)


def test_what_run_is_told_is_done(shoal, name, tmp_path):
    (tmp_path / "seen").write_text("from here\n")
    for network in "first", "second":
        shoal("network", "create", network)
    try:
        done = subprocess.run(
            [str(SHOAL), "-H", shoal.host, "run", "--name", name, "--net", "first", "--network", "name=second,alias=x",
             "-v", "./seen:/seen:ro", "-p", "18090-18091:90-91", "--cidfile", "cid", "-a", "stdout", "--pull", "never",
             IMAGE, "sh", "-c", "cat /seen; echo lost >&2; ip -o -4 addr | wc -l"],
            cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False)
        assert (done.stdout, done.stderr, done.returncode) == ("from here\n3\n", "", 0)
        assert shoal("inspect", "-f", "{{.Id}}", name) == (tmp_path / "cid").read_text() + "\n"
        assert shoal("inspect", "-f", '{{range $p, $b := .HostConfig.PortBindings}}{{(index $b 0).HostPort}} {{end}}',
                     name) == "18090 18091 \n"
    finally:
        shoal("rm", "-f", name)
        shoal("network", "rm", "first", "second")
    assert shoal("network", "rm", "-f", "first") == ""
