"""A daemon that starts with another data root or exec root than the one with which its containers were started."""

import contextlib
import json
import os
import shutil
import signal
import subprocess
from pathlib import Path

import cgrouplib
import needs
import pytest
from enginelib import IMAGE, Daemon, shims
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.slow]

# It logs to its volume. After the stop signal, it exits only once the test has created /data/go.
WRITER = ["sh", "-c", "trap 'echo stopping >>/data/log; until [ -e /data/go ]; do sleep 0.1; done; "
          "echo stopped >>/data/log; exit 0' USR1; echo started >>/data/log; while :; do sleep 1 & wait $!; done"]
OPTIONS = ["--stop-signal=USR1", "--mount=src=data,dst=/data"]
WAITING = "started with another data root"


@pytest.fixture
def host(tmp_path):
    daemon = Daemon(tmp_path)
    (tmp_path / "daemon.json").write_text("{}")
    daemon.start()
    daemon.load_image()
    yield daemon
    if daemon.process.poll() is not None or daemon.request("GET", "/info")[0] != 200:
        restart(daemon)
    for volume in tmp_path.glob("*/volumes/data/_data"):
        (volume / "go").touch()
    daemon.request("POST", "/swarm/leave?force=1")
    daemon.remove_containers()
    daemon.stop()
    for line in reversed(Path("/proc/mounts").read_text().splitlines()):
        if line.split()[1].startswith(f"{tmp_path}/"):
            subprocess.run(["umount", "--lazy", line.split()[1]], check=False)
    daemon.close()


def restart(host, *flags):
    if host.process.poll() is None:
        host.stop()
    host.flags = list(flags)
    host.start()


def state(host, name="app"):
    return host.call("GET", f"/containers/{name}/json")["State"]


def await_log(host, *lines):
    log = host.root / "data/volumes/data/_data/log"
    wait_for(f"the volume's log is {lines}", lambda: log.exists() and tuple(log.read_text().split()) == lines,
             show=lambda: log.read_text() + host.log.read_text())


def run_writer(host, *options):
    host.docker("run", "-d", "--name=app", *OPTIONS, *options, IMAGE, *WRITER)
    await_log(host, "started")
    return state(host)["Pid"]


def allow_exit(host):
    (host.root / "data/volumes/data/_data/go").touch()


def is_running(pid):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return "State:\tZ" not in Path(f"/proc/{pid}/status").read_text()
    return False


def assert_waits(host):
    status, text = host.request("GET", "/info")
    assert status == 503, text
    message = json.loads(text)["message"]
    assert WAITING in message and f"{host.root}/data" in message and "systemctl stop shoal.slice" in message


def forget_root(host):
    """Leaves the exec root as release e6cdb6cd does."""
    (host.root / "exec/data-root").unlink(missing_ok=True)


def copy(source, target):
    subprocess.run(["cp", "-a", source, target], check=True)


@pytest.mark.parametrize("upgrade", [False, True])
@pytest.mark.parametrize("other", ["copy", "empty"])
def test_daemon_waits_and_spares_containers_of_another_data_root(host, other, upgrade):
    pid = run_writer(host)
    host.stop()
    if other == "copy":
        copy(host.root / "data", host.root / "new")
    if upgrade:
        forget_root(host)
    restart(host, "--data-root", host.root / "new")
    assert_waits(host)
    assert (host.root / "new").exists() == (other == "copy")
    restart(host)
    assert (state(host)["Status"], state(host)["Pid"]) == ("running", pid) and is_running(pid)


@pytest.mark.parametrize("part", ["data", "data/volumes", "data/containers"])
def test_daemon_waits_for_a_copy_at_the_same_path_until_the_containers_have_stopped(host, part):
    run_writer(host, "--restart=always")
    allow_exit(host)
    host.stop()
    (host.root / part).rename(host.root / "old")
    copy(host.root / "old", host.root / part)
    host.start()
    assert_waits(host)
    os.kill(shims(host)[0], signal.SIGTERM)
    wait_for("the container runs again", lambda: host.request("GET", "/info")[0] == 200 and
             state(host)["Status"] == "running", show=host.log.read_text)
    host.docker("exec", "app", "touch", "/data/new")
    assert (host.root / "data/volumes/data/_data/new").exists()
    restart(host)
    assert state(host)["Status"] == "running"


@pytest.mark.parametrize("upgrade", [False, True])
@pytest.mark.parametrize("how", ["renamed", "linked", "bound"])
def test_daemon_adopts_containers_if_the_same_data_root_has_another_path(host, how, upgrade):
    pid = run_writer(host)
    host.stop()
    old, new = host.root / "data", host.root / "new"
    if how == "renamed":
        old.rename(new)
    elif how == "linked":
        new.symlink_to(old)
    else:
        new.mkdir()
        subprocess.run(["mount", "--bind", old, new], check=True)
    if upgrade:
        forget_root(host)
    restart(host, "--data-root", new)
    assert (state(host)["Status"], state(host)["Pid"]) == ("running", pid)


@pytest.mark.parametrize("old", ["kept", "deleted"])
def test_stopped_containers_use_only_the_new_data_root_after_a_move(host, old):
    host.docker("run", "--name=app", "-v", "data:/data", "-v", "/anonymous", IMAGE, "sh", "-c",
                "echo run | tee -a /own /anonymous/log /data/log; cat /own /anonymous/log")
    host.stop()
    copy(host.root / "data", host.root / "new")
    if old == "deleted":
        shutil.rmtree(host.root / "data")
    restart(host, "--data-root", host.root / "new")
    assert host.docker("start", "-a", "app").split() == ["run"] * 5
    assert host.docker("logs", "app").split() == ["run"] * 8
    assert [log.read_text() for log in host.root.glob("new/volumes/*/_data/log")] == ["run\nrun\n"] * 2
    assert f"{host.root}/data" not in host.docker("inspect", "app")
    assert (host.root / "data").exists() == (old == "kept")


def lose_exec_root(host, how, *flags):
    host.stop()
    if how == "deleted":
        shutil.rmtree(host.root / "exec", ignore_errors=True)  # The mounts of secrets remain.
    restart(host, *(["--exec-root", host.root / "other"] if how == "changed" else []), *flags)


@pytest.mark.parametrize("how", ["changed", "deleted"])
def test_container_without_a_runtime_directory_is_stopped_before_its_exit_is_recorded(host, how):
    pid = run_writer(host, "--stop-timeout=-1")
    host.docker("pause", "app")
    lose_exec_root(host, how)
    await_log(host, "started", "stopping")
    assert state(host)["Status"] == "running"
    restart(host, *host.flags)
    assert state(host)["Status"] == "running" and is_running(pid)
    allow_exit(host)
    assert host.docker("wait", "app") == "0"
    assert not is_running(pid) and "exec root" in state(host)["Error"]


def test_container_that_ignores_the_signal_is_killed_also_under_another_cgroup_parent(host):
    pid = run_writer(host, "--stop-timeout=1")
    lose_exec_root(host, "changed", "--cgroup-parent", f"/{host.cgroup}-new")
    assert host.docker("wait", "app") == "137"
    assert not is_running(pid)
    cgrouplib.remove(f"{host.cgroup}-new")


def test_exit_is_recorded_if_the_shim_cannot_save_the_status(host):
    pid = run_writer(host, "--stop-timeout=0")
    next(host.root.glob("data/containers/*")).joinpath("exit.json.tmp").mkdir()
    lose_exec_root(host, "deleted")
    assert host.docker("wait", "app") == "255"
    assert not is_running(pid) and "exec root" in state(host)["Error"]


def test_second_daemon_on_a_copy_leaves_the_containers_of_the_first_alone(host):
    pid = run_writer(host, "--stop-timeout=0")
    (host.root / "second").mkdir()
    for name in ("data", "daemon.json"):
        copy(host.root / name, host.root / "second")
    second = Daemon(host.root / "second")
    second.start()
    try:
        second.docker("wait", "app")
    finally:
        second.close()
    assert is_running(pid)


def test_forced_removal_ends_the_wait_for_a_container_without_a_runtime_directory(host):
    pid = run_writer(host, "--stop-timeout=-1")
    lose_exec_root(host, "deleted")
    await_log(host, "started", "stopping")
    host.docker("rm", "-f", "app")
    assert not is_running(pid)


def test_container_restarts_once_after_each_change_of_the_exec_root(host):
    run_writer(host, "--restart=always")
    allow_exit(host)
    lose_exec_root(host, "changed")
    await_log(host, "started", "stopping", "stopped", "started")
    wait_for("the start is recorded", lambda: state(host)["Status"] == "running")
    restart(host)  # The first exec root still has the directory of the first run.
    await_log(host, *["started", "stopping", "stopped"] * 2, "started")


@pytest.mark.parametrize("how", ["changed", "deleted"])
def test_task_without_a_runtime_directory_is_replaced_only_after_it_has_stopped(host, how):
    host.init_swarm()
    host.call("POST", "/secrets/create", {"Name": "key", "Data": "eA=="})
    host.docker("service", "create", "-d", "--no-resolve-image", "--name=db", "--secret=key", "--restart-delay=0s",
                "--restart-condition=on-failure", "--stop-grace-period=5m", *OPTIONS, IMAGE, *WRITER)
    await_log(host, "started")
    wait_for("the task runs", lambda: host.call("GET", "/tasks")[0]["Status"]["State"] == "running")
    lose_exec_root(host, how)
    await_log(host, "started", "stopping")
    wait_for("the manager leads", lambda: host.request("GET", "/tasks")[0] == 200)
    assert [task["Status"]["State"] for task in host.call("GET", "/tasks")] == ["running"]
    allow_exit(host)
    await_log(host, "started", "stopping", "stopped", "started")
    errors = "".join(task["Status"].get("Err", "") for task in host.call("GET", "/tasks"))
    assert "exec root" in errors and "host" not in errors
