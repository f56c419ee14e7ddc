"""Log drivers with external OCI runtimes. The shim starts the container only when its driver is ready."""

import json
import shutil

import needs
import ocilib
import pytest
from enginelib import IMAGE, shims
from loglib import Receiver, flags, private_daemon, run, tell
from waiting import wait_for

pytestmark = needs.ENGINE + needs.OCI + [pytest.mark.slow]


@pytest.fixture(scope="module")
def daemon(tmp_path_factory):
    paths = {"shoal-oci": str(ocilib.OCI), "runc": shutil.which("runc")}
    settings = {"runtimes": {f"test-{name}": {"path": path} for name, path in paths.items() if path}}
    with private_daemon(tmp_path_factory.mktemp("engine"), settings) as made:
        yield made


@pytest.fixture(params=needs.peers_after_first(["shoal-oci", "runc"]))
def runtime(daemon, request):
    if f"test-{request.param}" not in json.loads((daemon.root / "daemon.json").read_text())["runtimes"]:
        pytest.skip("needs runc and crun")
    return f"--runtime=test-{request.param}"


def test_the_container_logs_and_an_exec_does_not(daemon, name, runtime):
    receiver = Receiver(daemon, "tcp")
    run(daemon, name, flags("syslog", f"syslog-address={receiver.url}"), "echo first; read go; echo last; exit 3",
        runtime)
    receiver.expect(1)
    result = daemon.run("exec", name, "sh", "-c", "echo exec; exit 4")
    assert (result.stdout, result.returncode) == ("exec\n", 4), result.stderr
    tell(daemon, name)
    assert daemon.docker("wait", name) == "3"
    assert [line.split()[-1] for line in receiver.expect(2)] == [b"first", b"last"]
    assert daemon.docker("logs", name) == "first\nlast" and len(receiver.connections) == 1
    receiver.close()


def test_a_start_that_the_driver_fails_can_be_repeated(daemon, name, runtime):
    receiver = Receiver(daemon, "tcp")
    receiver.close()
    daemon.docker("create", "--name", name, "--network=none", runtime,
                  *flags("syslog", f"syslog-address={receiver.url}"), IMAGE, "echo", "ran")
    assert "failed to initialize logging driver" in daemon.run("start", name).stderr
    wait_for("no shim", lambda: not shims(daemon))
    receiver = Receiver(daemon, "tcp", receiver.where)
    assert daemon.docker("start", "-a", name) == daemon.docker("logs", name) == "ran"
    receiver.expect(1)
    receiver.close()
