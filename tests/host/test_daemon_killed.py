"""
The daemon killed at any moment: neither a byte of a log nor an exit status is lost, what was begun
is finished or undone, and nothing is left behind.
"""

import json
import os
import random
import signal
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import needs
import pytest
from enginelib import IMAGE, kill, shims, state
from waiting import assert_stays, chosen_seed, let_pass, wait_for

pytestmark = needs.ENGINE

LINES = 30000


def wait_ended(daemon, name, seconds=60):
    return wait_for(f"the end of {name}", lambda: not (now := state(daemon, name))["Running"] and now, seconds,
                    show=lambda: state(daemon, name))


def test_a_log_has_each_line_once(daemon, name, tmp_path):
    """However fast the machine is, it writes until the daemon was killed three times."""
    rng = random.Random(chosen_seed())
    count = (f"i=0; while [ $i -lt {LINES} ] || [ ! -e /out/enough ]; do echo out $i; echo err $i >&2; i=$((i+1)); "
             "done; echo $i > /out/lines; exit 9")
    daemon.docker("run", "-d", "--name", name, "-v", f"{tmp_path}:/out", IMAGE, "sh", "-c", count)
    kills = 0
    while state(daemon, name)["Running"]:
        let_pass(rng.uniform(0, 0.05), "the moment of the kill")
        kill(daemon)
        daemon.start()
        kills += 1
        if kills == 3:
            (tmp_path / "enough").touch()
    assert state(daemon, name)["ExitCode"] == 9
    logs, lines = daemon.run("logs", name), int((tmp_path / "lines").read_text())
    assert logs.stdout.splitlines() == [f"out {i}" for i in range(lines)]
    assert logs.stderr.splitlines() == [f"err {i}" for i in range(lines)]


@pytest.mark.parametrize("delay_ms", [0, 2, 4, 6, 8, 10, 12, 15, 20, 30])
@pytest.mark.slow
def test_killed_while_it_starts(daemon, name, delay_ms):
    """Either it never ran, or it ran to its own end, once; then it starts as ever."""
    daemon.docker("create", "--name", name, IMAGE, "sh", "-c", "echo ran; exit 7")
    ident = daemon.docker("inspect", "-f", "{{.Id}}", name)
    with socket.socket(socket.AF_UNIX) as s:
        s.connect(str(daemon.sock))
        s.sendall(f"POST /containers/{ident}/start HTTP/1.1\r\nHost: x\r\n"
                  "Content-Length: 0\r\n\r\n".encode())
        let_pass(delay_ms / 1000, "the moment of the kill")
        kill(daemon)
    daemon.start()
    seen = wait_ended(daemon, name)
    lines = daemon.docker("logs", name).splitlines()
    assert lines == (["ran"] if seen["ExitCode"] == 7 else []), seen
    if not lines:
        assert (seen["Status"], seen["ExitCode"]) in [
            ("created", 0), ("created", 128), ("exited", 128), ("exited", 255), ("exited", 137)]
    done = daemon.run("start", "-a", name)
    assert (done.returncode, done.stdout) == (7, "ran\n")
    wait_for("no shims", lambda: not shims(daemon), 60)


def test_an_oom_kill_is_remembered(daemon, name):
    # Under its limit until the file is there, so that the daemon is away when it dies.
    daemon.docker("run", "-d", "--name", name, "-m", "8m", IMAGE, "sh", "-c",
                  "while [ ! -e /tmp/go ]; do sleep 0.02; done; "
                  "x=xxxxxxxx; while :; do x=$x$x$x$x; done")
    root = Path(f"/proc/{state(daemon, name)['Pid']}/root")
    shim, = shims(daemon)
    kill(daemon)
    (root / "tmp/go").touch()
    wait_for("the shim's end", lambda: not Path(f"/proc/{shim}").exists(), 60)
    daemon.start()
    seen = wait_ended(daemon, name)
    assert (seen["ExitCode"], seen["OOMKilled"]) == (137, True)


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.slow
def test_restarts_are_counted(daemon, name, tmp_path, seed):
    rng = random.Random(chosen_seed() + seed)
    daemon.docker("run", "-d", "--name", name, "--restart", "on-failure:7", "-v", f"{tmp_path}:/out",
                  IMAGE, "sh", "-c", "echo run >> /out/runs; exit 3")
    kills = 0
    while state(daemon, name)["Status"] != "exited":
        let_pass(rng.uniform(0, 0.25 + kills / 100), "the moment of the kill; a busy host needs longer for a start")
        kill(daemon)
        daemon.start()
        kills += 1
    assert kills >= 3, "it ended before the daemon could be killed"
    assert (tmp_path / "runs").read_text().splitlines() == ["run"] * 8
    assert daemon.client().api.inspect_container(name)["RestartCount"] == 7


def test_a_stop_is_finished_after_a_restart(daemon, name):
    daemon.docker("run", "-d", "--name", name, "--stop-signal", "TERM", IMAGE, "sh", "-c",
                  "trap '' TERM; echo ready; while :; do sleep 0.1; done")
    kill(daemon)
    daemon.start()
    assert state(daemon, name)["Running"]
    daemon.docker("stop", "-t", "1", name)
    assert state(daemon, name)["ExitCode"] == 137


@pytest.mark.slow
@pytest.mark.parametrize("end", [kill, lambda daemon: daemon.stop()], ids=["killed", "stopped"])
@pytest.mark.parametrize("command", ["stop", "restart"])
def test_the_next_daemon_completes_a_stop_or_restart(daemon, name, command, end):
    """Only the second USR1 ends the process, so the request is repeated with its signal and without a timeout."""
    daemon.docker("run", "-d", "--name", name, "--stop-timeout", "0", IMAGE, "sh", "-c",
                  "trap 'trap \"exit 7\" USR1; echo signalled' USR1; echo ready; while :; do sleep 0.1; done")
    wait_for("its start", lambda: "ready" in daemon.docker("logs", name))
    first = state(daemon, name)["Pid"]
    with ThreadPoolExecutor() as pool:
        pool.submit(daemon.request, "POST", f"/containers/{name}/{command}?signal=USR1&t=-1")
        wait_for("the signal", lambda: "signalled" in daemon.docker("logs", name))
        end(daemon)
    daemon.start()
    if command == "stop":
        assert wait_ended(daemon, name)["ExitCode"] == 7
        daemon.docker("start", name)
    second = wait_for("the next run", lambda: (pid := state(daemon, name)["Pid"]) != first and pid)
    end(daemon)
    daemon.start()
    assert_stays("nothing is repeated", lambda: state(daemon, name)["Pid"] == second, 0.5)
    os.kill(second, signal.SIGKILL)
    daemon.docker("wait", name)
    assert_stays("its exit is final", lambda: state(daemon, name)["Status"] == "exited", 0.5)


@pytest.mark.slow
@pytest.mark.parametrize("options", [[], ["-t"]], ids=["frames", "terminal"])
def test_a_followed_log_fails_when_the_daemon_stops(daemon, name, options):
    daemon.docker("run", "-d", *options, "--name", name, IMAGE, "sh", "-c", "echo ready; sleep 1000")
    with subprocess.Popen(["docker", "-H", f"unix://{daemon.sock}", "logs", "-f", name], stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL) as logs:
        assert logs.stdout.readline().strip() == b"ready"
        daemon.stop()
        daemon.start()
        assert logs.wait(30) != 0


def test_no_socket_without_a_file(daemon, name):
    """An abstract one could be reached from a container on the host's network (CVE-2020-15257)."""
    daemon.docker("run", "-d", "--name", name, "--network", "host", IMAGE, "sleep", "1000")
    daemon.docker("exec", "-d", name, "sleep", "1000")
    assert len(shims(daemon)) == 2
    sockets = daemon.docker("exec", name, "cat", "/proc/net/unix").splitlines()
    assert [s for s in sockets if "shim.sock" in s]
    assert not [s for s in sockets if "@" in s]


def test_the_data_root_is_closed_to_others(daemon):
    """CVE-2021-41091: whoever is neither root nor in its group gets to no container's files."""
    mode = (daemon.root / "data").stat().st_mode
    assert mode & 0o007 == 0
    assert (daemon.root / "data/containers").stat().st_mode & 0o007 == 0


def test_nothing_of_it_is_left(daemon, name):
    daemon.docker("run", "-d", "--name", name, IMAGE, "sleep", "1000")
    daemon.docker("exec", "-d", name, "sleep", "1000")
    pids = shims(daemon)
    kill(daemon)
    daemon.start()
    daemon.docker("rm", "-f", name)
    wait_for("no shims and no processes",
             lambda: not shims(daemon) and not [p for p in pids if Path(f"/proc/{p}").exists()], 60)
    assert not list(daemon.root.glob("exec/containers/*"))


@pytest.mark.parametrize("what", ["kill", "exec"])
@pytest.mark.slow
def test_asked_at_once_after_a_start(daemon, name, what):
    """While its shim is still being looked for, what is asked of a container waits."""
    daemon.docker("run", "-d", "--name", name, IMAGE, "sleep", "1000")
    client = daemon.client().api
    for _ in range(5):
        kill(daemon)
        daemon.start()
        if what == "kill":
            client.kill(name, "USR1")
        else:
            ident = client.exec_create(name, ["echo", "well"])["Id"]
            assert client.exec_start(ident) == b"well\n"


def everything(daemon):
    """What containers have on this host, by the names of the folders."""
    return {kind: {p.name for p in daemon.root.glob(f"data/{kind}/*")} for kind in ("containers", "volumes")}


@pytest.mark.slow
def test_a_creation_that_is_cut_short_leaves_nothing(daemon, name):
    """Killed at any moment of it; and once nothing is there, the image can go."""
    rng = random.Random(chosen_seed())
    before = everything(daemon)
    image = f"{name}:copy"
    daemon.docker("tag", IMAGE, image)
    cut = 0
    for i in range(100):
        if cut and i >= 16:  # a busy machine needs more tries, and later ones
            break
        body = json.dumps({"Image": image, "Cmd": ["true"], "Volumes": {"/made": {}}}).encode()
        with socket.socket(socket.AF_UNIX) as s:
            s.connect(str(daemon.sock))
            s.sendall(f"POST /containers/create?name={name}-{i} HTTP/1.1\r\nHost: x\r\n"
                      f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)
            let_pass(rng.uniform(0, 0.004 * (1 + i // 16)), "the moment of the kill")
            kill(daemon)
        cut += everything(daemon) != before
        daemon.start()
        made = daemon.client().api.containers(all=True, filters={"name": f"{name}-{i}"})
        if made:
            daemon.docker("rm", "-v", f"{name}-{i}")
        wait_for("all is as before", lambda: everything(daemon) == before, 60)
    assert cut, "it was never killed in the middle"
    daemon.docker("rmi", image)


@pytest.mark.slow
def test_a_removal_that_is_cut_short_takes_the_volumes_along(daemon, name):
    before = everything(daemon)
    for delay_ms in (0, 1, 2, 3, 4, 6, 8):
        daemon.docker("create", "--name", name, "-v", "/made", IMAGE, "true")
        with socket.socket(socket.AF_UNIX) as s:
            s.connect(str(daemon.sock))
            s.sendall(f"DELETE /containers/{name}?v=1 HTTP/1.1\r\nHost: x\r\n\r\n".encode())
            let_pass(delay_ms / 1000, "the moment of the kill")
            kill(daemon)
        daemon.start()
        daemon.run("rm", "-v", name)  # refused where it is gone, or going
        wait_for("all is as before", lambda: everything(daemon) == before, 60)


@pytest.mark.slow
def test_what_could_not_be_removed_goes_when_it_ends(daemon, name):
    """Its shim says nothing for longer than a removal waits."""
    daemon.docker("run", "-d", "--name", name, IMAGE, "sleep", "1000")
    shim, = shims(daemon)
    os.kill(shim, signal.SIGSTOP)
    try:
        refused = daemon.run("rm", "-f", name)
        assert refused.returncode != 0 and "did not exit" in refused.stderr, refused
    finally:
        os.kill(shim, signal.SIGCONT)
    wait_for("it is removed", lambda: daemon.run("inspect", name).returncode != 0, 60)
