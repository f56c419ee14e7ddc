"""shoal-unpack under a real daemon: its privileges, its death, and an upgrade. tests/unit/unpack tests its limits."""

import contextlib
import gzip
import os
import random
import shutil
import signal
from pathlib import Path

import copylib
import enginelib
import imagelib
import needs
import pytest
from disklib import own_daemon
from enginelib import IMAGE, SHOALD
from shimlib import is_gone
from shoaldlib import Connection
from waiting import assert_stays, wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow]
DATA = random.Random(0).randbytes(1 << 20)
BODY = copylib.archive(copylib.file("big", DATA), copylib.file("Dockerfile", b"FROM scratch\nCOPY big /\n"),
                       compression="gz")
SENT = len(BODY) - 2000  # this ends within the first file
FILE_CAPABILITIES = sum(1 << bit for bit in (0, 1, 3, 4, 27, 31))  # CHOWN, DAC_OVERRIDE, FOWNER, FSETID, MKNOD, SETFCAP
CAP_SYS_ADMIN = 1 << 21
REQUESTS = {
    "copy": ("PUT", "/containers/{}/archive?path=/"),
    "volume": ("POST", "/volumes/{}/import"),
    "context": ("POST", "/build?t={}"),
}


def status(pid):
    return dict(line.split(":\t", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines() if ":\t" in line)


def unpackers(daemon):
    """Returns the daemon's confined processes by their tasks. A zombie has the task ""."""
    found = {}
    for thread in os.listdir(f"/proc/{daemon.process.pid}/task"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            for pid in Path(f"/proc/{daemon.process.pid}/task/{thread}/children").read_text().split():
                if {("Name", "shoal-unpack"), ("NoNewPrivs", "1"), ("Seccomp", "2")} <= status(pid).items():
                    found[(Path(f"/proc/{pid}/cmdline").read_text() + "\0").split("\0")[1]] = int(pid)
    return found


def send(daemon, task, name, n=len(BODY)):
    method, path = REQUESTS[task]
    connection = Connection(daemon.sock)
    connection.request(method, path.format(name), BODY[:n], {"Content-Length": len(BODY)})
    return connection


def begin(daemon, task, name):
    """Sends most of the body, and returns the connection and the processes that wait for the rest."""
    if task == "copy":
        daemon.docker("create", "--name", name, IMAGE, "true")
    connection = send(daemon, task, name, SENT)
    wait_for("both processes run", lambda: set(unpackers(daemon)) == {task, "decompress"})
    return connection, unpackers(daemon)


def files_of(daemon):
    return {Path(top, name) for top, dirs, names in os.walk(daemon.root / "data") for name in dirs + names
            if name == "big" or name.startswith(".part-")}


@pytest.mark.parametrize("task", REQUESTS)
def test_the_processes_are_confined_and_end_when_the_client_leaves(daemon, name, task):
    before = files_of(daemon)
    Path(f"/proc/{daemon.process.pid}/oom_score_adj").write_text("1")
    connection, pids = begin(daemon, task, name)
    assert {Path(f"/proc/{pid}/oom_score_adj").read_text() for pid in pids.values()} == {"0\n"}
    decoder, extractor = status(pids["decompress"]), status(pids[task])
    assert decoder["Uid"].split() == ["65534"] * 4 and int(decoder["CapPrm"], 16) == 0
    assert int(extractor["CapPrm"], 16) == FILE_CAPABILITIES | (CAP_SYS_ADMIN if task == "volume" else 0)
    assert {os.readlink(fd).split(":")[0] for fd in Path(f"/proc/{pids['decompress']}/fd").iterdir()
            if fd.name != "2"} == {"socket", "pipe"}  # a sanitized build keeps its standard error
    assert not any(Path(f"/proc/{pid}/root").samefile("/") for pid in pids.values())
    connection.close()
    wait_for("nothing is left", lambda: not unpackers(daemon) and files_of(daemon) <= before)


@pytest.mark.parametrize("task", REQUESTS)
@pytest.mark.parametrize("victim", ["decoder", "extractor"])
def test_a_killed_process_fails_one_operation(daemon, name, task, victim):
    before = files_of(daemon)
    connection, pids = begin(daemon, task, name)
    os.kill(pids["decompress" if victim == "decoder" else task], signal.SIGKILL)
    with contextlib.suppress(ConnectionError):
        connection.send(BODY[SENT:])
    assert b"shoal-unpack was killed by signal 9" in connection.getresponse().read()
    wait_for("nothing is left", lambda: not unpackers(daemon) and files_of(daemon) <= before)
    response = send(daemon, task, name).getresponse()
    assert response.status < 300 and b"error" not in response.read()


def test_a_cancelled_copy_gets_time_to_clean_up(daemon, name):
    connection, pids = begin(daemon, "copy", name)
    os.kill(pids["copy"], signal.SIGSTOP)  # as if it waited for a slow file system
    connection.close()
    assert_stays("it outlives LIMIT_UNPACK_STOP_MS", Path(f"/proc/{pids['copy']}").exists, 3)
    os.kill(pids["copy"], signal.SIGCONT)
    wait_for("the processes have exited", lambda: not unpackers(daemon))


def test_the_largest_block_of_bzip2_is_accepted(daemon, name):
    zeros = copylib.file("zeros", bytes(70 << 20))  # more than LIMIT_UNPACK_EXPANSION
    daemon.docker("create", "--name", name, IMAGE, "true")
    assert copylib.put(daemon, name, "/", copylib.archive(zeros, compression="bz2")) == (200, "")


def test_even_stopped_processes_die_with_the_daemon(daemon, name):
    connection, pids = begin(daemon, "volume", name)
    for pid in pids.values():
        os.kill(pid, signal.SIGSTOP)
    enginelib.kill(daemon)
    assert all(is_gone(pid, 30) for pid in pids.values())
    connection.close()
    daemon.start()


def test_the_daemon_keeps_its_own_program_after_an_upgrade(tmp_path, monkeypatch):
    for program in "shoald", "shoal-shim", "shoal-init", "shoal-unpack":
        shutil.copy(SHOALD.with_name(program), tmp_path)
    monkeypatch.setattr(enginelib, "SHOALD", tmp_path / "shoald")
    archive = tmp_path / "image.tgz"
    archive.write_bytes(gzip.compress(imagelib.image("upgraded:1", b"text")))
    with own_daemon(tmp_path) as daemon:
        (tmp_path / "shoal-unpack").unlink()
        daemon.docker("load", "-i", archive)
        daemon.stop()
        daemon.start()
        assert "install it, and restart shoald" in daemon.run("load", "-i", archive).stderr
