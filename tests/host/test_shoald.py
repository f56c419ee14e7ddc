"""shoald as a process: its flags and file, being ready, stopping, and starting again. Each daemon
runs in a network namespace of its own, without the network "bridge"."""

import json
import pathlib
import signal
import subprocess

import needs
import pytest
from shoaldlib import BUILD, CGROUP, SHOALD, Connection, Daemon

pytestmark = needs.SHOALD


@pytest.fixture
def daemon(tmp_path):
    d = Daemon(tmp_path)
    yield d
    d.end()


def test_ready_and_stop(daemon):
    daemon.start()
    assert daemon.get("/_ping") == (200, b"OK")
    pidfile = daemon.dir / "run" / "shoald.pid"
    assert int(pidfile.read_text()) == daemon.process.pid
    assert daemon.stop() == 0
    assert not pidfile.exists()
    assert not daemon.socket.exists()


def test_again_after_kill(daemon):
    daemon.start()
    daemon.stop(signal.SIGKILL)
    daemon.start()
    assert daemon.get("/_ping")[0] == 200
    assert daemon.stop(signal.SIGINT) == 0


@pytest.mark.slow
def test_one_daemon_a_data_root(daemon, tmp_path):
    daemon.start()
    text = daemon.refused("--pidfile", str(tmp_path / "other.pid"), "--host",
                          f"unix://{tmp_path}/other.sock", "--bridge", "none")
    assert "sock" in text or "another daemon" in text
    assert "a running shoald" in daemon.refused("--bridge", "none")


def test_file(daemon):
    file = daemon.dir / "daemon.json"
    file.write_text(json.dumps({"labels": ["rack=1"], "log-level": "warn"}))
    daemon.start("--config-file", str(file))
    assert json.loads(daemon.get("/info")[1])["Labels"] == ["rack=1"]


def test_an_unknown_test_timer_is_refused(daemon, monkeypatch):
    monkeypatch.setenv("SHOAL_TEST_TIMERS", "autoscale=1s,nonsense=1s")
    assert 'SHOAL_TEST_TIMERS: unknown timer "nonsense"' in daemon.refused()


def test_bad_settings(daemon):
    file = daemon.dir / "daemon.json"
    file.write_text('{"labels": ["a=b"]}')
    assert "both as a flag and in" in daemon.refused("--config-file", str(file), "--label", "c=d")
    file.write_text('{"no-such": 1}')
    assert 'unknown setting "no-such"' in daemon.refused("--config-file", str(file))
    file.write_text("[")
    assert "not a JSON object" in daemon.refused("--config-file", str(file))
    assert "cannot read" in daemon.refused("--config-file", str(daemon.dir / "missing"))
    assert "unknown flag" in daemon.refused("--nonsense")
    assert "needs a value" in daemon.refused("--label")
    assert "KEY=VALUE" in daemon.refused("--label", "novalue")
    assert "unknown level" in daemon.refused("--log-level", "loud")
    assert "unexpected argument" in daemon.refused("more")


SETTINGS = '{"labels": ["a=b"], "storage-driver": "overlay2", "log-level": "warn"}'


@pytest.mark.parametrize("text, told", [
    (SETTINGS.encode(), ""),
    (SETTINGS.replace(", ", ",\r\n\t").encode("utf-8-sig"), ""),
    (SETTINGS.encode("utf-16"), ""),
    (b"", ""),
    (b" \n", ""),
    (b'{"labels": ["caf\xe9=1"]}', "daemon.json:1: this line is not UTF-8"),
    (b'{"live-restore": true, "Exec-Opts": ["native.cgroupdriver=systemd"], "features": {"a": true}}', ""),
    (b'{"graph": "/srv"}', 'does not support this value of "graph": remove the setting; write data-root instead'),
    (b'{"log-drivers": "json-file"}', 'unknown setting "log-drivers"'),
    (b'{"labels": ["a=b"],}', "line 1"),
])
def test_settings_as_people_save_them(tmp_path, text, told):
    file = tmp_path / "daemon.json"
    file.write_bytes(text)
    done = subprocess.run([SHOALD, "--validate", "--config-file", file], capture_output=True, text=True, check=False)
    assert done.returncode == (1 if told else 0)
    assert told in done.stderr if told else done.stdout == "configuration OK\n"


def test_a_socket_passed_to_another_process_is_not_ours(tmp_path):
    """It inherits the words for the service that has started it, and makes its own socket as ever."""
    (tmp_path / "none.json").touch()
    begin = f"mount -t tmpfs none /run && LISTEN_FDS=1 LISTEN_PID=1 exec {SHOALD} --data-root {tmp_path}/data "
    with subprocess.Popen(["unshare", "--mount", "--net", "sh", "-c",
                           begin + f"--bridge none --cgroup-parent /{CGROUP} --config-file {tmp_path}/none.json"],
                          stderr=subprocess.PIPE, text=True) as process:
        said = process.stderr.readline()
        process.terminate()
        assert process.wait(30) == 0, said
    assert "serves the API on unix:///run/shoal/shoal.sock" in said


def test_help_and_version(daemon):
    out = subprocess.run([SHOALD, "--help"], capture_output=True, text=True, check=True).stdout
    for flag in ("--data-root", "--exec-root", "--pidfile", "--host", "--config-file", "--label"):
        assert flag in out
    out = subprocess.run([SHOALD, "--version"], capture_output=True, text=True, check=True).stdout
    assert out.startswith("shoald ")


def limits_of(pid):
    """(soft, hard) of the descriptors of a process."""
    for line in pathlib.Path(f"/proc/{pid}/limits").read_text().splitlines():
        if line.startswith("Max open files"):
            return tuple(int(n) for n in line.split()[3:5])
    raise AssertionError(f"{pid}: no limit")


def post(daemon, path, body=None):
    c = Connection(daemon.socket)
    c.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
    r = c.getresponse()
    text = r.read()
    assert r.status < 300, text
    return json.loads(text) if text else None


def run_to_end(daemon, **more):
    """What the container writes in its one line of log."""
    made = post(daemon, "/containers/create", {
        "Image": "limits:1", "Cmd": ["sh", "-c", "echo $(ulimit -Sn) $(ulimit -Hn)"],
        "HostConfig": {"NetworkMode": "none", **more}})["Id"]
    post(daemon, f"/containers/{made}/start")
    assert post(daemon, f"/containers/{made}/wait")["StatusCode"] == 0
    status, log = daemon.get(f"/containers/{made}/logs?stdout=1")
    assert status == 200
    return log[8:].decode().split() # without the head of the frame


@pytest.mark.slow
def test_descriptors_are_the_daemons_and_not_the_containers(daemon, tmp_path):
    """It takes all that it may; what it starts has what was set, unless it asks for other limits."""
    tar = tmp_path / "image.tar"
    subprocess.run([str(BUILD.parent / "deploy/mkimage"), "limits:1", str(tar)], check=True,
                   stdin=subprocess.DEVNULL)
    daemon.start(files=(72, 4096))
    assert limits_of(daemon.process.pid) == (4096, 4096)
    held = []
    for _ in range(200): # more than it was given
        held.append(Connection(daemon.socket))
        held[-1].request("GET", "/_ping")
        assert held[-1].getresponse().read() == b"OK"
    c = Connection(daemon.socket)
    c.request("POST", "/images/load", tar.read_bytes(), {"Content-Type": "application/x-tar"})
    assert c.getresponse().status == 200
    assert run_to_end(daemon) == ["72", "4096"]
    assert run_to_end(daemon, Ulimits=[{"Name": "nofile", "Soft": 99, "Hard": 123}]) == ["99", "123"]
    made = post(daemon, "/containers/create", {"Image": "limits:1", "Cmd": ["sleep", "1000"],
                                               "HostConfig": {"NetworkMode": "none"}})["Id"]
    post(daemon, f"/containers/{made}/start")
    pid = json.loads(daemon.get(f"/containers/{made}/json")[1])["State"]["Pid"]
    shim = int(pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])
    assert limits_of(pid) == limits_of(shim) == (72, 4096)
    ran = post(daemon, f"/containers/{made}/exec", {
        "AttachStdout": True, "Cmd": ["sh", "-c", "echo $(ulimit -Sn) $(ulimit -Hn)"]})["Id"]
    c = Connection(daemon.socket)
    c.request("POST", f"/exec/{ran}/start", json.dumps({"Detach": False}),
              {"Content-Type": "application/json"})
    assert c.getresponse().read()[8:].decode().split() == ["72", "4096"]
    for c in held:
        c.close()
    c = Connection(daemon.socket)
    c.request("DELETE", f"/containers/{made}?force=1")
    assert c.getresponse().status == 204
    assert daemon.stop() == 0


def test_short_flags_may_have_an_equals_sign(daemon):
    daemon.start(f"-H=unix://{daemon.dir}/other.sock", "-b=none")
    connection = Connection(daemon.dir / "other.sock")
    connection.request("OPTIONS", "/")
    response = connection.getresponse()
    assert response.status == 200 and not response.getheader("Access-Control-Allow-Origin")


def test_the_directory_of_the_default_socket_is_created(daemon):
    command = daemon.command
    daemon.command = lambda *flags: ["unshare", "-m", "sh", "-ec", 'mount -t tmpfs run /run; exec "$@"', "-",
                                     *command()[:-2], *flags]
    daemon.start()
    assert pathlib.Path(f"/proc/{daemon.process.pid}/root/run/shoal/shoal.sock").is_socket()


def test_a_repeated_host_is_served_once(daemon):
    daemon.start(*daemon.command()[-2:])
    assert daemon.get("/_ping")[0] == 200


def test_the_feature_cdi_can_be_turned_off(daemon):
    (daemon.dir / "daemon.json").write_text(json.dumps({"features": {"cdi": False}}))
    daemon.start("--config-file", str(daemon.dir / "daemon.json"), "--cdi-spec-dir=/opt/cdi")
    assert json.loads(daemon.get("/info")[1])["CDISpecDirs"] == []


def test_tlsverify_false_alone_warns_that_tls_is_off(daemon):
    done = subprocess.run(daemon.command("--validate", "--tlsverify=false"), capture_output=True, text=True, timeout=30)
    assert done.returncode == 0 and "TLS is off" in done.stderr
