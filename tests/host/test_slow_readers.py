"""
Whoever reads slowly gets every byte, and then the true exit status: a backup through a slow line is whole, or ends
with an error. The log has all of it meanwhile.
"""

import array
import fcntl
import hashlib
import os
import signal
import subprocess
import termios

import needs
import pytest
from enginelib import IMAGE
from waiting import let_pass, wait_for

pytestmark = needs.ENGINE + [pytest.mark.slow]

SIZE = 1500000  # more than what lies in pipes, sockets and queues on the way
PIECE = 64 << 10
SPEAK = f"head -c {SIZE} /dev/urandom | tee /copy; exit 7"


def begin(daemon, *args):
    """docker, whose output is taken by nobody yet."""
    # pylint: disable-next=consider-using-with
    return subprocess.Popen(
        ["docker", "-H", f"unix://{daemon.sock}", *args],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        env={"PATH": os.environ["PATH"], "HOME": str(daemon.root)},
    )


def read_slowly(client, pause):
    """All of its output, a piece at a time."""
    data = b""
    while piece := os.read(client.stdout.fileno(), PIECE):
        data += piece
        let_pass(pause, "the reader's pace")
    return data


def sum_of_copy(daemon, name):
    return daemon.docker("exec", name, "sha256sum", "/copy").split()[0]


@pytest.mark.parametrize("pause", [0.15, 0], ids=["slow", "late"])
def test_exec(daemon, name, pause):
    """Late: it takes nothing until long after the program's end."""
    daemon.docker("run", "-d", "--name", name, IMAGE, "sleep", "1000")
    client = begin(daemon, "exec", name, "sh", "-c", SPEAK)
    if not pause:
        let_pass(7, "longer than whatever might lose its patience")
    data = read_slowly(client, pause)
    assert client.wait(30) == 7, client.stderr.read()
    assert len(data) == SIZE
    assert hashlib.sha256(data).hexdigest() == sum_of_copy(daemon, name)


@pytest.mark.parametrize("options", [[], ["--rm"]], ids=["kept", "removed"])
def test_run(daemon, name, options):
    command = f"head -c {SIZE} /dev/zero; exit 7"
    client = begin(daemon, "run", "--name", name, *options, IMAGE, "sh", "-c", command)
    assert len(read_slowly(client, 0.15)) == SIZE
    assert client.wait(30) == 7, client.stderr.read()


def test_the_log_is_whole_while_nobody_takes_the_output(daemon, name):
    lines = [f"{i:01000}" for i in range(1000)]
    command = "i=0; while [ $i -lt 1000 ]; do printf '%01000d\\n' $i; i=$((i+1)); done"
    client = begin(daemon, "run", "--name", name, IMAGE, "sh", "-c", command)
    try:
        wait_for("it has exited", lambda: "exited" in daemon.run("inspect", "-f", "{{.State.Status}}", name).stdout, 60)
        assert daemon.docker("wait", name) == "0"
        assert daemon.docker("logs", name).splitlines() == lines
    finally:
        client.kill()
        client.communicate()


def wait_full(client):
    """Until the client's pipe takes no more, and soon nothing before it does."""
    waiting = array.array("i", [0])

    def is_full():
        fcntl.ioctl(client.stdout.fileno(), termios.FIONREAD, waiting)
        return waiting[0] == PIECE

    wait_for("the pipe is full", is_full, 60)


@pytest.mark.parametrize("full", [False, True], ids=["at once", "full"])
def test_what_is_cut_off_is_an_error(daemon, name, full):
    """Also where the client takes nothing before the daemon has gone, and everything on the way is full."""
    daemon.docker("run", "-d", "--name", name, IMAGE, "sleep", "1000")
    client = begin(daemon, "exec", name, "head", "-c", str(8 * SIZE), "/dev/zero")
    os.read(client.stdout.fileno(), PIECE)
    if full:
        wait_full(client)
    daemon.process.send_signal(signal.SIGTERM)
    daemon.process.wait(30)
    daemon.start()
    rest = client.stdout.read()
    assert client.wait(30) != 0
    assert len(rest) < 8 * SIZE - PIECE
    assert b"cut off" in client.stderr.read()


def test_what_is_cut_off_of_a_program_that_has_ended(daemon, name):
    """Its status is known, and what it said is not: that is no success."""
    daemon.docker("run", "-d", "--name", name, IMAGE, "sh", "-c", "trap 'go=1' USR1; until [ $go ]; do echo; "
                  f"sleep 0.05; done; head -c {8 * SIZE} /dev/zero")
    client = begin(daemon, "attach", name)
    assert os.read(client.stdout.fileno(), 1) == b"\n"  # it is attached
    daemon.docker("kill", "-s", "USR1", name)
    assert daemon.docker("wait", name) == "0"
    daemon.process.send_signal(signal.SIGTERM)
    data = read_slowly(client, 0.05)
    daemon.process.wait(30)
    daemon.start()
    status, said = client.wait(30), client.stderr.read()
    assert len(data) < 8 * SIZE, "nothing was cut off: this tries nothing"
    assert status != 0 and b"cut off" in said, (status, said)
