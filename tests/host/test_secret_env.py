"""Secrets as environment variables: processes get the value, and nothing that is stored or shown has it."""

import contextlib
import os
import re
import shutil
import subprocess
import uuid
from pathlib import Path

import needs
import pytest
from enginelib import BUILD, IMAGE, kill
from waiting import wait_for

pytestmark = needs.ENGINE


def create(swarm, name, value, label, *flags):
    swarm.docker("secret", "create", name, "-", text=value)
    return swarm.run("service", "create", "-d", "--no-resolve-image", "--stop-grace-period=0s", f"--name={name}",
                     f"--secret=src={name},target=s", f"--container-label=shoal.secret-env={label}", *flags,
                     IMAGE, "sleep", "1000")


def container_of(swarm, name, *filters):
    return wait_for("a container", lambda: swarm.docker("ps", "-qf", f"name={name}", *filters),
                    show=lambda: swarm.docker("service", "ps", "--no-trunc", name))


def files_with(swarm, value):
    """Searches the data root, the exec root and the daemon's log, except for the containers' secret tmpfs."""
    found = []
    # Health checks remove their directories meanwhile, which os.walk() tolerates and Path.rglob() does not.
    for path in (Path(directory, name) for directory, _, names in os.walk(swarm.root) for name in names):
        with contextlib.suppress(FileNotFoundError):
            if not path.is_symlink() and path.is_file() and value.encode() in path.read_bytes():
                found.append(path)
    mounts = Path(f"/proc/{swarm.process.pid}/mounts").read_text()
    return [path for path in found if f" {path.parent} tmpfs " not in mounts]


def memory_of(pid):
    with open(f"/proc/{pid}/mem", "rb", buffering=0) as memory:
        for start, end in re.findall(r"^(\w+)-(\w+) rw.*\[heap\]", Path(f"/proc/{pid}/maps").read_text(), re.M):
            memory.seek(int(start, 16))
            yield memory.read(int(end, 16) - int(start, 16))


def test_only_the_processes_get_the_value(swarm):
    mark = uuid.uuid4().hex
    value = f"a=b, 'c'\n{{{{ é {mark}"
    done = create(swarm, "db", value, "A=db, B=s", "--env=A=plain", "--log-driver=json-file", "--log-opt=env=A,B",
                  '--health-cmd=test "$A" = "$(cat /run/secrets/s)"', "--health-interval=200ms")
    assert done.returncode == 0, done.stderr
    container = container_of(swarm, "db", "-f", "health=healthy")
    environment = swarm.docker("exec", container, "cat", "/proc/1/environ").split("\0")
    assert [entry for entry in environment if entry[:2] in ("A=", "B=")] == [f"A={value}", f"B={value}"]
    kill(swarm)
    swarm.start()
    assert swarm.docker("exec", "-e", "A=own", container, "sh", "-c", 'echo "$A $B"') == f"own {value}"
    swarm.docker("exec", "-d", container, "sleep", "1000")
    image = swarm.docker("commit", container)
    task = wait_for("the manager", lambda: swarm.run("service", "ps", "-q", "db").stdout.strip())
    assert mark not in swarm.docker("inspect", container, image, task) + swarm.docker("service", "inspect", "db")
    audit = subprocess.check_output([BUILD / "bin/shoal", "-H", f"unix://{swarm.sock}", "audit", "--format", "json"],
                                    text=True, timeout=60)
    assert "db" in audit and mark not in audit
    assert not files_with(swarm, mark)
    (shim,) = (int(path.read_text()) for path in swarm.root.glob(f"exec/*/{container}*/shim.pid"))
    assert not any(mark.encode() in part for part in memory_of(shim))
    swarm.docker("service", "rm", "db")


@pytest.mark.parametrize("value, label, message", [
    ("x", "A", "must be VARIABLE=SECRET"),
    ("x", "A=other", 'has no secret "other"'),
    ("x", "A=s,A=s", "sets A twice"),
    ("x\0y", "A=s", "NUL byte"),
    ("x" * 200000, "A=s", "too large"),
], ids=["syntax", "unknown", "twice", "nul", "large"])
def test_a_variable_that_cannot_be_set_is_refused(swarm, name, value, label, message):
    assert message in create(swarm, name, value, label).stderr


@pytest.mark.slow
def test_a_rotation_and_a_rollback_change_the_variable(swarm, tmp_path):
    def wait_value(value):
        wait_for(value, lambda: swarm.run("exec", container_of(swarm, "r_a"), "sh", "-c", "echo $A").stdout.strip()
                 == value)

    (tmp_path / "stack.yml").write_text(f"""
version: "3.9"
services:
  a:
    image: {IMAGE}
    command: sleep 1000
    stop_grace_period: 0s
    secrets: [{{source: word, target: elsewhere}}]
    labels: {{shoal.secret-env: A=word}}
secrets: {{word: {{file: word, labels: {{shoal.rotate: "true"}}}}}}
""")
    for value in "one", "two":
        (tmp_path / "word").write_text(value)
        swarm.docker("stack", "deploy", "--resolve-image=never", "-c", str(tmp_path / "stack.yml"), "r")
        wait_value(value)
    assert "--restore-secrets r_a" in swarm.run("service", "rollback", "-d", "r_a").stderr
    subprocess.run([BUILD / "bin/shoal", "-H", f"unix://{swarm.sock}", "service", "rollback", "-d", "--restore-secrets",
                    "--to=1", "r_a"], check=True, timeout=60)
    wait_value("one")
    swarm.docker("stack", "rm", "r")


@pytest.mark.peers
@pytest.mark.destructive
def test_an_external_runtime_does_not_write_the_value_to_a_disk(swarm):
    if not shutil.which("runc"):
        pytest.skip("needs runc")
    swarm.stop()
    swarm.flags = [f"--add-runtime=other={shutil.which('runc')}", "--default-runtime=other"]
    swarm.start()
    wait_for("the manager", lambda: swarm.run("node", "ls").returncode == 0)
    mark = uuid.uuid4().hex
    create(swarm, "external", mark, "A=s", "--restart-condition=none")
    if subprocess.check_output(["stat", "-fc%T", swarm.root], text=True).strip() == "tmpfs":
        assert swarm.docker("exec", container_of(swarm, "external"), "sh", "-c", "echo $A") == mark
    else:
        wait_for("the reason", lambda: "not a tmpfs" in swarm.docker("service", "ps", "--no-trunc", "external"))
        assert not files_with(swarm, mark)
