"""The daemon and the nft program: which one it runs, and what it does when that fails."""

import os
import shutil
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import enginelib
import needs
import pytest
from enginelib import IMAGE
from waiting import assert_stays, wait_for

pytestmark = needs.ENGINE + [pytest.mark.timers("nft=5s,reconcile=200ms")]


class Release:
    """A directory with the layout of a release. Its libexec/nft runs `fault` first, if a test has set one."""

    def __init__(self, root):
        self.root = root
        shutil.copytree(enginelib.SHOALD.parent, root / "bin", ignore=lambda _, names: [
            name for name in names if not name.startswith(("shoald", "shoal-"))])
        self.nft = root / "libexec/nft"
        self.nft.parent.mkdir()
        (root / "runs").touch()
        self.set_fault("")
        self.nft.write_text(f'#!/bin/sh\ncd {root}\necho $$ >>runs\n. ./fault\nexec {shutil.which("nft")} "$@"\n')
        self.nft.chmod(0o755)

    def set_fault(self, commands):
        (self.root / "fault.new").write_text(commands)
        (self.root / "fault.new").rename(self.root / "fault")

    def runs(self):
        return (self.root / "runs").read_text().split()


@pytest.fixture(scope="module")
def release(daemon, tmp_path_factory):
    made = Release(tmp_path_factory.mktemp("release"))
    daemon.stop()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(enginelib, "SHOALD", made.root / "bin/shoald")
        daemon.start()
        yield made


@pytest.fixture
def nft(release):
    yield release
    release.set_fault("")


def ruleset(daemon):
    return subprocess.run(["nsenter", f"--net=/proc/{daemon.host.pid}/ns/net", "nft", "list", "ruleset"], check=True,
                          capture_output=True, text=True, timeout=30).stdout


def publish(daemon, name, port):
    return daemon.run("run", "-d", "--name", name, "-p", f"{port}:80", IMAGE, "sleep", "1000")


def test_the_nft_of_a_release_is_used_and_its_changes_are_not_taken_for_foreign_ones(daemon, nft, name):
    logged, before = len(daemon.log.read_text()), len(nft.runs())
    assert publish(daemon, name, 8081).returncode == 0
    assert "8081" in ruleset(daemon) and len(nft.runs()) > before
    daemon.docker("rm", "-f", name)
    assert_stays("no other program is blamed", lambda: "another program" not in daemon.log.read_text()[logged:], 0.5)


def test_the_dns_server_of_a_container_needs_no_nft(daemon, nft, name):
    daemon.docker("network", "create", name)
    nft.set_fault("grep -q shoal_dns /dev/stdin && exit 9")
    daemon.docker("run", "--rm", "--name", name, "--network", name, IMAGE, "ping", "-c", "1", name)
    daemon.docker("network", "rm", name)


@pytest.mark.slow
@pytest.mark.parametrize("commands", [["stop"], ["kill"], ["rm -f"], ["kill -s TERM", "wait"]], ids=lambda c: c[-1])
def test_the_ports_of_a_container_are_free_when_it_has_ended(daemon, nft, name, commands):
    daemon.docker("run", "-d", "--init", "--name", name, "-p", "8087:80", IMAGE, "sleep", "1000")
    nft.set_fault("sleep 1")
    for command in commands:
        daemon.docker(*command.split(), name)
    subprocess.run(["nsenter", f"--net=/proc/{daemon.host.pid}/ns/net", sys.executable, "-c",
                    "import socket; socket.create_server(('', 8087))"], check=True)
    assert "8087" not in ruleset(daemon)


@pytest.mark.slow
def test_an_exit_that_waits_for_ports_also_waits_for_volumes(daemon, name):
    daemon.docker("volume", "create", "-o", "type=tmpfs", "-o", "device=tmpfs", name)
    since = str(time.time())
    daemon.docker("run", "-d", "--name", name, "-p", "8090:80", "-v", f"{name}:/v", IMAGE, "sleep", "1000")
    daemon.docker("rm", "-f", name)
    events = daemon.docker("events", "--since", since, "--until", str(time.time()), "--format", "{{.Action}}")
    assert [event for event in events.split() if event in ("unmount", "die")] == ["unmount", "die"]


@pytest.mark.slow
def test_the_exit_code_is_known_when_an_attached_stream_ends(daemon, nft, name):
    daemon.docker("create", "-i", "--name", name, "-p", "8089:80", IMAGE, "sh", "-c", "read code; exit $code")
    for code in (7, 8):
        nft.set_fault("")
        stream, _ = daemon.hijack(f"/containers/{name}/attach?stream=1&stdin=1&stdout=1")
        with stream:
            daemon.docker("start", name)
            nft.set_fault("sleep 1")
            stream.sendall(b"%d\n" % code)
            assert stream.recv(1) == b""
        assert daemon.docker("inspect", "-f", "{{.State.Status}} {{.State.ExitCode}}", name) == f"exited {code}"


@pytest.mark.slow
@pytest.mark.parametrize("end", [enginelib.kill, enginelib.Daemon.stop], ids=["killed", "stopped"])
def test_the_daemon_ends_while_it_frees_the_ports_of_a_container(daemon, nft, name, end):
    daemon.docker("run", "-d", "--init", "--name", name, "-p", "8088:80", IMAGE, "sleep", "1000")
    nft.set_fault(f"if grep -q 'delete.*8088' /dev/stdin; then : >fault; : >{name}; exec sleep 1000; fi")
    daemon.docker("kill", "-s", "TERM", name)
    wait_for("nft runs", (nft.root / name).exists)
    end(daemon)
    daemon.start()
    assert daemon.docker("wait", name) == "143"
    wait_for("the port's rule is removed", lambda: "8088" not in ruleset(daemon), show=daemon.log.read_text)
    daemon.docker("start", name)
    assert "8088" in ruleset(daemon)
    daemon.docker("rm", "-f", name)


@pytest.mark.slow
@pytest.mark.parametrize("fault, message", [
    ("kill -KILL $$", "nft was ended by signal 9"),
    ("exec sleep 1000", "nft did not finish")])
def test_a_fault_fails_the_request_and_the_rules_are_corrected_afterwards(daemon, nft, name, fault, message):
    logged = len(daemon.log.read_text())
    assert publish(daemon, name, 8082).returncode == 0
    nft.set_fault(fault)
    daemon.docker("rm", "-f", name)
    assert message in publish(daemon, name, 8083).stderr
    assert "8082" in ruleset(daemon) and message in daemon.log.read_text()[logged:]
    nft.set_fault("")
    wait_for("the port's rule is removed", lambda: "8082" not in ruleset(daemon), show=daemon.log.read_text)
    daemon.docker("start", name)
    assert "8083" in ruleset(daemon) and "another program" not in daemon.log.read_text()[logged:]


@pytest.mark.slow
def test_a_daemon_starts_with_a_broken_nft_and_recovers_when_it_is_repaired(daemon, nft, name):
    daemon.stop()
    subprocess.run(["nsenter", f"--net=/proc/{daemon.host.pid}/ns/net", "nft", "flush", "ruleset"], check=True)
    nft.set_fault("echo 'libmnl.so.0: No such file or directory' >&2; exit 127")
    daemon.start()
    daemon.docker("run", "--rm", "--network", "none", IMAGE, "true")
    assert "nft exited with status 127: libmnl.so.0" in daemon.run("run", "--rm", IMAGE, "true").stderr
    nft.set_fault("")
    wait_for("the rules are back", lambda: "masquerade" in ruleset(daemon), show=daemon.log.read_text)
    assert publish(daemon, name, 8084).returncode == 0


@pytest.mark.slow
def test_no_daemon_starts_while_the_nft_of_a_killed_one_runs(daemon, nft, name):
    """The background process stands for an nft that is inside the kernel, where SIGKILL does not stop it."""
    pid = nft.root / "pid"
    nft.set_fault("if grep -q 8085 /dev/stdin; then sleep 1000 & echo $! >pid; exec sleep 1000; fi")
    with subprocess.Popen(["docker", "-H", f"unix://{daemon.sock}", "run", "--name", name, "-p", "8085:80", IMAGE,
                           "true"], stderr=subprocess.DEVNULL):
        wait_for("nft runs", lambda: pid.exists() and pid.read_text())
        enginelib.kill(daemon)
    try:
        before = nft.runs()
        daemon.start(wait=False)
        assert daemon.process.wait(30) != 0 and nft.runs() == before
    finally:
        os.kill(int(pid.read_text()), signal.SIGKILL)
    daemon.start()
    assert "8085" not in ruleset(daemon)


@pytest.mark.slow
def test_a_hung_nft_is_killed_at_the_limit_while_other_containers_run(daemon, nft, name, monkeypatch):
    """The daemon waits for LIMIT_NFT_RUN_MS."""
    monkeypatch.delenv("SHOAL_TEST_TIMERS")
    daemon.stop()
    daemon.start()
    pid = nft.root / "hung"
    nft.set_fault("if grep -q 8086 /dev/stdin; then echo $$ >hung; : >fault; exec sleep 1000; fi")
    with ThreadPoolExecutor() as pool:
        request = pool.submit(daemon.run, "run", "--name", name, "-p", "8086:80", IMAGE, "true", timeout=120)
        hung = int(wait_for("nft runs", lambda: pid.exists() and pid.read_text()))
        daemon.docker("run", "--rm", IMAGE, "true")
        assert "nft did not finish within 30s" in request.result().stderr
    wait_for("nft is gone", lambda: not os.path.exists(f"/proc/{hung}"))
    daemon.stop()
    monkeypatch.undo()
    daemon.start()
