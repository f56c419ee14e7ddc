"""`shoal system prune`, `shoal system dial-stdio`, and ssh:// addresses with a real sshd in the daemon's namespace."""

import os
import shutil
import subprocess
import types

import needs
import pytest
from clilib import SHOAL, Shoal
from enginelib import IMAGE
from waiting import wait_for

pytestmark = needs.ENGINE + needs.SHOAL
PORT = 2222
DATA = bytes(range(251)) * 20_000


@pytest.fixture
def shoal(daemon):
    return Shoal(types.SimpleNamespace(socket=daemon.sock))


def test_system_prune_removes_what_it_announces(daemon, shoal):
    shoal("create", "--name", "holder", "--label", "keep", IMAGE)
    shoal("volume", "create", "named")
    network = "unused"
    shoal("network", "create", network)
    container = shoal("create", "-v", "/data", IMAGE).strip()
    (volume,) = set(shoal.lines("volume", "ls", "-q")) - {"named"}
    shoal("commit", "holder", "unused:1")
    dangling = shoal("commit", "-m", "another", "holder").strip()

    assert "system prune has been cancelled" in shoal("system", "prune", code=1, stdin="n\n")
    assert "not supported with" in shoal("system", "prune", "-f", "--volumes", "--filter", "until=0s", code=1)
    assert shoal("system", "prune", "-af", "--filter", "until=1h", "--filter", "label=none") == \
        "Total reclaimed space: 0B\n"
    assert shoal("system", "prune", "--filter", "label!=keep", stdin="y\n").startswith(
        "WARNING! This will remove:\n  - all stopped containers\n  - all networks not used by at least one container\n"
        "  - all dangling images\n  - unused build cache\n"
        "\n  Items to be pruned will be filtered with:\n  - label!=keep\n\n"
        f"Are you sure you want to continue? [y/N] Deleted Containers:\n{container}\n\n"
        f"Deleted Networks:\n{network}\n\n")
    said = shoal("system", "prune", "-f", "--volumes", "--filter", "label!=keep")
    assert said.startswith(f"Deleted Volumes:\n{volume}\n\nTotal reclaimed space: ")
    shoal("run", "-d", "--name", "runs", "--network", "none", IMAGE, "sleep", "1000")
    said = shoal("system", "prune", "-f")
    assert f"deleted: {dangling}" in said and "unused:1" not in said
    assert "untagged: unused:1" in shoal("system", "prune", "-af")
    assert (shoal.lines("volume", "ls", "-q"), len(shoal.lines("images", "-q"))) == (["named"], 1)
    shoal("rm", "-f", "runs")


def test_dial_stdio_relays_a_connection(shoal):
    assert " 200 OK\n" in shoal("system", "dial-stdio", stdin="GET /_ping HTTP/1.0\r\n\r\n")
    assert "cannot connect to shoald" in Shoal(types.SimpleNamespace(socket="/none"))("system", "dial-stdio", code=1)


def test_ssh_addresses_become_arguments_of_ssh(tmp_path):
    def run(address, path=tmp_path):
        done = subprocess.run([SHOAL, "-H", address, "ps"], env={"PATH": path}, capture_output=True, text=True,
                              timeout=60, check=False)
        assert done.returncode == 1
        return done.stderr

    (tmp_path / "ssh").write_text('#!/bin/sh\nIFS="|"; echo "$*" >&2; exit 127\n')
    (tmp_path / "ssh").chmod(0o755)
    assert run("ssh://me@[::1]:22/it's").splitlines() == [
        "-T|-o|RemoteCommand=none|-o|ConnectTimeout=30|-l|me|-p|22|--|::1|"
        "shoal --host 'unix:///it'\\''s' system dial-stdio",
        "cannot connect to shoald at ssh://me@[::1]:22/it's: the server has no `shoal` in its PATH"]
    assert "30|--|host|shoal system dial-stdio\n" in run("ssh://host/")
    assert "install an SSH client" in run("ssh://host", tmp_path / "none")
    for address in "ssh://", "ssh://-oX", "ssh://host:x", "ssh://host:", "ssh://host?x", "ssh://me:secret@host":
        said = run(address)
        assert said.startswith("cannot use ") and "secret" not in said


@pytest.fixture(scope="module")
def remote(daemon, tmp_path_factory):
    """Runs a client in the daemon's network namespace. There, sshd has `shoal`, and `docker` as a link to it."""
    sshd, ssh = shutil.which("sshd", path="/usr/sbin"), shutil.which("ssh")
    if not (sshd and ssh):
        pytest.skip("needs the package openssh-server")
    base = tmp_path_factory.mktemp("ssh")
    for name in "host", "user":
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", base / name], check=True)
    for name in "server", "client":
        (base / name).mkdir()
    for name in "shoal", "docker":
        (base / "server" / name).symlink_to(SHOAL)
    (base / "known").write_text(f"[127.0.0.1]:{PORT} " + (base / "host.pub").read_text())
    (base / "client/ssh").write_text(f'#!/bin/sh\nexec {ssh} -F none -i {base}/user -o BatchMode=yes '
                                     f'-o KexAlgorithms=curve25519-sha256 -o UserKnownHostsFile={base}/known "$@"\n')
    (base / "client/ssh").chmod(0o755)
    (base / "config").write_text(
        f"ListenAddress 127.0.0.1:{PORT}\nHostKey {base}/host\nAuthorizedKeysFile {base}/user.pub\nPidFile none\n"
        f"StrictModes no\nSetEnv PATH={base}/server HOME={base} SHOAL_HOST=unix://{daemon.sock}\n")
    enter = ["nsenter", f"--net=/proc/{daemon.host.pid}/ns/net", "--"]

    def client(*argv, code=0, data=b""):
        done = subprocess.run([*enter, *argv], input=data, capture_output=True, timeout=60, check=False,
                              env={"PATH": f"{base}/client:{os.environ['PATH']}", "HOME": base})
        assert done.returncode == code, done.stderr
        return done.stderr if code else done.stdout

    # sshd needs /run/sshd, which it gets in a mount namespace of its own.
    start = f"mount -t tmpfs tmpfs /run && mkdir /run/sshd && exec {sshd} -D -E {base}/log -f {base}/config"
    with subprocess.Popen([*enter, "unshare", "--mount", "sh", "-c", start], stdin=subprocess.DEVNULL) as server:
        try:
            wait_for("sshd listens", lambda: "Server listening" in (base / "log").read_text())
            yield client
        finally:
            server.terminate()


@pytest.mark.slow
@pytest.mark.parametrize("program", ["shoal", "docker"])
def test_a_client_works_over_ssh(daemon, remote, name, tmp_path, program):
    address = f"ssh://root@127.0.0.1:{PORT}"
    remote("docker", "context", "create", name, "--docker", f"host={address}")
    cli = ["docker" if program == "docker" else SHOAL, "--context", name]
    assert remote(*cli, "version") and remote(cli[0], "-H", address + str(daemon.sock), "version")
    assert remote(*cli, "run", "-i", "--name", name, "--network", "none", "--log-driver", "none", IMAGE, "tee",
                  "/tmp/f", data=DATA) == DATA
    remote(*cli, "cp", f"{name}:/tmp/f", tmp_path)
    remote(*cli, "cp", tmp_path / "f", f"{name}:/tmp/g")
    assert DATA in remote(*cli, "cp", f"{name}:/tmp/g", "-")
    assert b"Could not find" in remote(*cli, "cp", f"{name}:/none", "-", code=1)


@pytest.mark.slow
def test_failures_of_ssh_and_of_the_server_are_told_apart(remote):
    assert b"check that you can log in" in remote(SHOAL, "-H", f"ssh://127.0.0.1:{PORT + 1}", "ps", code=1)
    said = remote(SHOAL, "-H", f"ssh://127.0.0.1:{PORT}/none", "ps", code=1)
    assert b"unix:///none" in said and b"failed on the server" in said
