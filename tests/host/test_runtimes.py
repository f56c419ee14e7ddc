"""Containers under configured OCI runtimes: shoal-oci as an external program, runc and crun."""

import json
import os
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import cgrouplib
import needs
import ocilib
import pytest
from enginelib import IMAGE, kill, state
from waiting import assert_stays, wait_for

pytestmark = needs.ENGINE + needs.OCI + [pytest.mark.slow]

# Records each call. crun refuses a hybrid host with a controller in the v2 hierarchy, so that is hidden.
WRAPPER = """#!/bin/sh
echo "$@" >>{root}/calls
case "$*" in *" start "*) while [ -e {root}/hold-start ]; do sleep 0.1; done ;; esac
program=$1
shift
case $program in *crun) [ ! -d /sys/fs/cgroup/unified ] ||
    exec unshare --mount sh -c 'umount /sys/fs/cgroup/unified; exec "$@"' sh "$program" "$@" ;;
esac
exec "$program" "$@"
"""
PROGRAMS = {"own": str(ocilib.OCI), "debian-runc": shutil.which("runc"), "crun": shutil.which("crun")}


@pytest.fixture(scope="module", autouse=True)
def configured(daemon):
    wrapper = daemon.root / "wrapper"
    wrapper.write_text(WRAPPER.format(root=daemon.root))
    wrapper.chmod(0o755)
    runtimes = {name: {"path": str(wrapper), "runtimeArgs": [path]} for name, path in PROGRAMS.items() if path}
    runtimes |= {"missing": {"path": "no-such-runtime"}, "failing": {"path": "false"}, "silent": {"path": "true"},
                 "hanging": {"path": "sh", "runtimeArgs": ["-c", "sleep 1000"]}}
    (daemon.root / "daemon.json").write_text(json.dumps({"runtimes": runtimes, "cdi-spec-dirs": [str(daemon.root)]}))
    daemon.stop()
    daemon.start()


@pytest.fixture(name="run", params=needs.peers_after_first(list(PROGRAMS)))
def run_with_runtime(daemon, request):
    if not PROGRAMS[request.param]:
        pytest.skip("needs runc and crun")
    return lambda *args, **kwargs: daemon.run("run", "--runtime", request.param, *args, **kwargs)


def test_run(daemon, run, tmp_path):
    tmp_path.chmod(0o755)
    (tmp_path / "file").write_text("bound\n")
    script = ("cat; cat /v/file /proc/sys/kernel/domainname; id -u; id -G; echo $HOME $A; ls /.dockerenv; "
              "grep Seccomp: /proc/self/status; touch /v/file /file 2>&1 | grep -c Read-only; echo said >&2; exit 7")
    user = ["-u", "nobody", "--group-add", "77"]
    result = run("--rm", "-i", "--read-only", "-v", f"{tmp_path}:/v:ro", *user, "-e", "A=b", "--domainname", "example",
                 "--init", IMAGE, "sh", "-c", script, text="typed\n")
    assert (result.returncode, result.stderr) == (7, "said\n")
    identity = daemon.docker("run", "--rm", *user, IMAGE, "sh", "-c", "id -u; id -G; echo $HOME b")
    assert result.stdout == f"typed\nbound\nexample\n{identity}\n/.dockerenv\nSeccomp:\t2\n2\n"
    assert run("--rm", "-t", IMAGE, "tty").stdout.strip() == "/dev/pts/0"


@pytest.mark.parametrize("program, code", [("no-such-program", 127), ("/no/such", 127), ("/etc/passwd", 126)])
def test_a_program_that_cannot_be_executed(daemon, run, name, program, code):
    result = run("--name", name, "--network", "none", IMAGE, program)
    assert result.returncode != 0 and state(daemon, name)["ExitCode"] == code, result.stderr


def test_lifecycle(daemon, run, name):
    started = run("-d", "--name", name, "-m", "64m", IMAGE, "sh", "-c",
                  "trap 'exit 9' TERM; echo ready; while :; do sleep 0.1; done")
    ident = started.stdout.strip()
    assert started.returncode == 0, started.stderr
    wait_for("it is ready", lambda: daemon.docker("logs", name) == "ready")
    kill(daemon)
    daemon.start()
    result = daemon.run("exec", "-i", "-u", "7", name, "sh", "-c", "cat; id -u; exit 3", text="typed\n")
    assert (result.returncode, result.stdout) == (3, "typed\n7\n"), result.stderr
    assert daemon.docker("exec", "-t", name, "tty").startswith("/dev/pts/")
    assert daemon.run("exec", name, "no-such-program").returncode in (126, 127)
    daemon.docker("update", "-m", "96m", name)
    assert daemon.docker("stats", "--no-stream", "--format", "{{.MemUsage}}", name).endswith("/ 96MiB")
    daemon.docker("pause", name)
    assert cgrouplib.is_frozen(f"/{daemon.cgroup}/{ident}")
    daemon.docker("unpause", name)
    daemon.docker("stop", name)
    assert state(daemon, name)["ExitCode"] == 9 and not cgrouplib.find(f"{daemon.cgroup}/{ident}")
    assert ident not in Path("/proc/mounts").read_text()
    lines = (daemon.root / "calls").read_text().splitlines()
    calls = [line.split(" json ")[1].split()[0] for line in lines if ident in line]
    assert calls == ["create", "start", "exec", "exec", "exec", "delete"]
    daemon.docker("start", name)


def test_a_client_that_attaches_during_the_start_is_connected(daemon, name):
    ident = daemon.docker("create", "-i", "--runtime", "own", "--name", name, IMAGE, "head", "-n", "1")
    hold, calls = daemon.root / "hold-start", daemon.root / "calls"
    hold.touch()
    with ThreadPoolExecutor() as pool:
        started = pool.submit(daemon.docker, "start", name)
        try:
            wait_for("the runtime is called", lambda: calls.exists() and f" start {ident}" in calls.read_text())
            attached = pool.submit(daemon.hijack, f"/containers/{name}/attach?stream=1&stdin=1&stdout=1")
            assert_stays("the response waits for the shim", lambda: not attached.done(), 0.5)
        finally:
            hold.unlink()
        started.result()
        stream, _ = attached.result()
    with stream, stream.makefile("rb") as output:
        stream.sendall(b"typed\n")
        assert output.read()[8:] == b"typed\n"


def test_a_lost_shim_takes_the_container_along(daemon, run, name):
    ident = run("-d", "--name", name, IMAGE, "sleep", "1000").stdout.strip()
    process = Path(f"/proc/{state(daemon, name)['Pid']}/root")
    os.kill(int((daemon.root / "exec/containers" / ident / "shim.pid").read_text()), signal.SIGKILL)
    assert daemon.docker("wait", name) == "255" and not process.exists()
    daemon.docker("start", name)


def test_networks_and_shared_namespaces(daemon, run, name):
    daemon.docker("network", "create", name)
    server = run("-d", "--name", name, "--network", name, "--ipc", "shareable", IMAGE, "sh", "-c",
                 "echo served >/dev/shm/index.html; httpd -p 80 -h /dev/shm; echo ready; exec sleep 1000")
    assert server.returncode == 0, server.stderr
    wait_for("it is ready", lambda: daemon.docker("logs", name) == "ready")
    assert run("--rm", "--network", name, IMAGE, "wget", "-qO-", f"http://{name}").stdout == "served\n"
    joined = run("--rm", *(f"--{kind}=container:{name}" for kind in ("network", "ipc", "pid")), IMAGE, "sh", "-c",
                 "wget -qO- http://127.0.0.1; cat /dev/shm/index.html /proc/1/comm")
    assert joined.stdout.split() == ["served", "served", "sleep"], joined.stderr
    daemon.docker("rm", "-f", name)
    daemon.docker("network", "rm", name)


@pytest.mark.docker_cli(26)
def test_cdi_devices_and_hooks(daemon, run, tmp_path):
    hooks = [{"hookName": stage, "path": "/bin/sh", "args": ["sh", "-c", f"echo {stage} >>{tmp_path}/calls"]}
             for stage in ("createRuntime", "poststart", "poststop")]
    edits = {"deviceNodes": [{"path": "/dev/thing", "hostPath": "/dev/zero"}], "hooks": hooks}
    (daemon.root / "thing.json").write_text(json.dumps(
        {"cdiVersion": "0.7.0", "kind": "test.org/thing", "devices": [{"name": "one", "containerEdits": edits}]}))
    assert run("--rm", "--device", "test.org/thing=one", IMAGE, "stat", "-c", "%t:%T", "/dev/thing").stdout == "1:5\n"
    assert (tmp_path / "calls").read_text().split() == [hook["hookName"] for hook in hooks]


@pytest.mark.parametrize("runtime, text", [
    ("unknown", "unknown or invalid runtime name: unknown"),
    ("missing", "its program no-such-runtime is not installed"),
    ("failing", "OCI runtime create failed with exit status 1"),
    ("silent", "did not report a process ID"),
    pytest.param("hanging", "did not finish within 30 seconds", marks=pytest.mark.slow),  # LIMIT_RUNTIME_CALL_MS
])
def test_a_broken_runtime_gives_a_clear_error(daemon, runtime, text):
    assert text in daemon.run("run", "--rm", "--runtime", runtime, IMAGE, "true").stderr


def test_files_can_be_copied_after_the_runtime_is_gone(daemon, name, tmp_path):
    daemon.docker("create", "--name", name, "--runtime", "own", IMAGE, "true")
    wrapper = daemon.root / "wrapper"
    wrapper.chmod(0o644)
    try:
        daemon.docker("cp", f"{name}:/etc/passwd", str(tmp_path))
    finally:
        wrapper.chmod(0o755)
