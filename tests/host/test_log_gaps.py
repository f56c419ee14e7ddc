"""A log that is rotated while its reader pauses: the reader gets every line, or fails where lines are missing."""

import subprocess

import needs
import pytest
from enginelib import BUILD, IMAGE
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.slow, pytest.mark.usefixtures("swarm")]
SHOAL = BUILD / "bin/shoal"


def flood(rounds):
    """Returns a script that prints line 0, and after /go exists, rounds of 1,000 numbered lines of 1 kB."""
    return (f"echo 0; until [ -e /go ]; do sleep 0.1; done; pad=$(printf %01000d 0); for i in $(seq 0 {rounds - 1}); "
            "do seq $((i * 1000 + 1)) $((i * 1000 + 1000)) | sed \"s/$/ $pad/\"; sleep 0.05; done; touch /done; "
            "sleep 9999")


@pytest.fixture
def paused(daemon, name):
    """Returns a function that follows a log, and begins to read it only when all lines are written."""
    def follow(client, kind, rounds, *flags):
        if kind == "service":
            daemon.docker("service", "create", "-d", "--no-resolve-image", "--name", name, "--stop-grace-period=0s",
                          *flags, IMAGE, "sh", "-c", flood(rounds))
        else:
            daemon.docker("run", "-d", "--net=none", "--name", name, *flags, IMAGE, "sh", "-c", flood(rounds))
        container = wait_for("the container", lambda: daemon.docker("ps", "-q", "-f", f"name={name}"))
        reader = subprocess.Popen([client, "-H", f"unix://{daemon.sock}", kind, "logs", "-f",
                                   *(["--raw"] if kind == "service" else []), name],
                                  stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        readers.append(reader)
        assert reader.stdout.readline() == "0\n"
        daemon.docker("exec", container, "touch", "/go")
        wait_for("the last line", lambda: not daemon.run("exec", container, "ls", "/done").returncode, 120)
        return reader

    readers = []
    yield follow
    for reader in readers:
        reader.kill()
        reader.communicate()
    daemon.run("service", "rm", name)
    daemon.run("rm", "-f", name)


@pytest.mark.parametrize("client, kind, flags", [
    (SHOAL, "container", ["--log-opt=max-file=1"]),
    (SHOAL, "container", ["--tty"]),
    (SHOAL, "service", ["--log-driver=local"]),
    ("docker", "container", ["--log-opt=max-file=3", "--log-opt=compress=true"]),
    ("docker", "container", ["--tty"]),
    ("docker", "service", ["--log-driver=json-file", "--log-opt=max-file=2"]),
])
def test_a_follower_fails_at_the_first_missing_line(paused, client, kind, flags):
    reader = paused(client, kind, 30, "--log-opt=max-size=100k", *flags)
    out, err = reader.communicate(timeout=120)
    numbers = [int(line.split()[0]) for line in out.splitlines() if line[0].isdigit()]
    assert numbers == list(range(1, len(numbers) + 1)) and len(numbers) < 30000
    assert reader.returncode == 1 and "rotated faster than it was read" in (out[-300:] if "--tty" in flags else err)


@pytest.mark.parametrize("kind, files", [("container", 1), ("service", 2)])
def test_a_follower_gets_files_that_were_deleted_while_it_paused(paused, kind, files):
    reader = paused(SHOAL, kind, 30, "--log-driver=json-file", "--log-opt=max-size=4m", f"--log-opt=max-file={files}")
    assert [int(reader.stdout.readline().split()[0]) for _ in range(30000)] == list(range(1, 30001))


def test_an_attach_ends_with_an_error_frame_if_its_replay_lacks_lines(daemon, name):
    container = daemon.docker("run", "-d", "--net=none", "--name", name, IMAGE, "echo", "last")
    daemon.docker("wait", name)
    (daemon.root / "data/containers" / container / f"{container}-json.log.1.gz").write_text("damaged\n")
    sock, got = daemon.hijack(f"/containers/{name}/attach?logs=1&stdout=1")
    with sock, sock.makefile("rb") as rest:
        got += rest.read()
    assert got.startswith(b"\1\0\0\0\0\0\0\5last\n\3\0\0\0") and b"is damaged" in got
    daemon.docker("rm", name)


@pytest.mark.parametrize("flags, files", [([], 5), (["--log-opt=max-file=2"], 2), (["--log-opt=max-size=-1"], 1)])
def test_a_log_is_rotated_by_default(daemon, name, flags, files):
    script = "yes $(printf %01000d 0) | head -c 60m"
    container = daemon.docker("run", "-d", "--net=none", "--name", name, *flags, IMAGE, "sh", "-c", script)
    daemon.docker("wait", name)
    sizes = [file.stat().st_size for file in (daemon.root / "data/containers" / container).glob("*-json.log*")]
    assert len(sizes) == files and max(sizes) >> 20 == (10 if files > 1 else 64)
    daemon.docker("rm", name)
