"""The shim at the limits of its input buffer, its queues and its spool."""

import contextlib
import fcntl
import pathlib
import select
import signal
import struct
import termios

import needs
import pytest
from shimlib import ATTACH, CLOSE_STDIN, EOF, GET_STATE, KILL, RUNNING, STDIN, parse_state
from waiting import assert_stays, wait_for

pytestmark = needs.SHIM + [pytest.mark.slow]

LIMIT_SHIM_STDIN = 64 << 10
LIMIT_SHIM_QUEUE = 4 << 20
LIMIT_SHIM_SPOOL = 1 << 30
HEADER = struct.Struct("<IHHI")
PIECE = 4096


def attach(container, streams):
    client = container.connect()
    client.call(ATTACH, streams)
    return client


def synchronize(container):
    """Returns once the shim has finished an iteration of its loop that began after this call."""
    for _ in range(2):
        assert parse_state(container.channel.call(GET_STATE)[1])["phase"] == RUNNING


@pytest.fixture(name="counter")
def stopped_counter(make):
    """A stopped container that will count the bytes of its input."""
    container = make(["/bin/wc", "-c"], shim={"openStdin": True}).create().start()
    container.channel.call(KILL, signal.SIGSTOP, 0)
    process = pathlib.Path(f"/proc/{container.pid}")
    wait_for("the process stops", lambda: "(stopped)" in (process / "status").read_text())
    with open(process / "fd/0", "rb") as pipe:
        container.pipe_size = fcntl.fcntl(pipe, fcntl.F_GETPIPE_SZ)
    return container


def unread(client):
    return struct.unpack("i", fcntl.ioctl(client.sock, termios.TIOCOUTQ, bytes(4)))[0]


def test_input_beyond_the_buffer_waits_in_the_socket(counter):
    client = attach(counter, 1)
    fits = counter.pipe_size + LIMIT_SHIM_STDIN
    for sent in range(PIECE, fits + PIECE + 1, PIECE):
        client.send(STDIN, bytes(PIECE), 0)
        synchronize(counter)
        assert bool(unread(client)) == (sent > fits)
    counter.channel.call(KILL, signal.SIGCONT, 0)
    client.call(CLOSE_STDIN)
    client.close()
    counter.wait()
    assert int(counter.output()) == fits + PIECE


def test_input_of_disconnected_clients_is_kept_up_to_the_limit(counter):
    fits = counter.pipe_size + LIMIT_SHIM_QUEUE
    for _ in range(fits // PIECE + 1):
        client = attach(counter, 1)
        client.send(STDIN, bytes(PIECE), 0)
        client.close()
    synchronize(counter)
    counter.channel.call(CLOSE_STDIN)
    counter.channel.call(KILL, signal.SIGCONT, 0)
    counter.wait()
    assert int(counter.output()) == fits


def test_a_client_that_reads_no_responses_is_disconnected(counter):
    client = counter.connect()
    fit = LIMIT_SHIM_QUEUE // (HEADER.size + len(client.call(GET_STATE)[1]))
    requests = HEADER.pack(0, GET_STATE, 0, 1) * fit
    hangup = select.poll()
    hangup.register(client.sock, select.POLLHUP)
    client.sock.sendall(requests)
    wait_for("the shim reads the requests", lambda: not unread(client))
    synchronize(counter)
    assert not hangup.poll(0)
    with contextlib.suppress(ConnectionError):
        client.sock.sendall(requests)
    wait_for("the shim disconnects the client", lambda: hangup.poll(0))
    client.close()
    synchronize(counter)


def test_a_full_spool_blocks_the_program_and_loses_nothing(make):
    mebibytes = (LIMIT_SHIM_SPOOL >> 20) + 8
    container = make("head -c 1048576 /dev/zero | tr '\\0' x >/dev/shm/x;"
                     f"for i in $(seq {mebibytes}); do echo /dev/shm/x; done | xargs cat")
    container.shim["log"].update(maxSize=1 << 20, maxFile=1)
    client = attach(container.create(), 2)
    container.start()

    def spooled():
        with contextlib.suppress(FileNotFoundError):  # the log is being rotated
            return max(fd.stat().st_size for fd in pathlib.Path(f"/proc/{container.shim_pid}/fd").iterdir())
        return 0

    wait_for("the spool is full", lambda: spooled() >= LIMIT_SHIM_SPOOL, 300)
    assert_stays("the spool stops growing", lambda: spooled() < LIMIT_SHIM_SPOOL + (1 << 20), 0.3)
    synchronize(container)
    received = 0
    while (frame := client.frame())[0] != EOF:
        received += len(frame[2])
    assert received == mebibytes << 20
    client.close()
    assert container.wait()["exit_code"] == 0
