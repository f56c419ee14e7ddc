"""
What a container has written, as an archive and as an image, while it runs: by docker, the SDK and shoal, many at once,
and with a daemon that is killed while it has a container frozen.
"""

import contextlib
import fcntl
import io
import json
import os
import random
import signal
import tarfile
import threading
import time
from pathlib import Path

import needs
import pytest
from enginelib import IMAGE, kill
from imagelib import files, image_id, saved, shoal
from waiting import chosen_seed, let_pass, wait_for

pytestmark = needs.ENGINE

TURNS = 12  # LIMIT_LONG_JOBS
CHANGES = ("rm /bin/wget; mkdir -p /d/e; echo text > /d/e/f; ln /d/e/f /d/hard; ln -s /etc/shadow /d/link; "
           "chmod 4711 /d/e/f; chown 7:8 /d/e; mkfifo /d/pipe; echo secret > /v/not-here; echo ready; ")


@pytest.fixture(name="running")
def running_container(daemon, name):
    """One that has changed things and goes on writing."""
    daemon.docker("run", "-d", "--name", name, "-v", "/v", "-e", "A=b", "--label", "l=1", IMAGE, "sh", "-c",
                  CHANGES + "while :; do echo x >> /d/log; done")
    assert next(daemon.client().containers.get(name).logs(stream=True)) == b"ready\n"
    return name


def exported(daemon, name):
    return tarfile.open(fileobj=io.BytesIO(b"".join(daemon.client().api.export(name))))


def test_export_has_what_the_container_sees(daemon, running):
    with exported(daemon, running) as tar:
        seen = {m.name: m for m in tar}
        assert tar.extractfile("d/e/f").read() == b"text\n"
        assert set(tar.extractfile("d/log").read()) <= set(b"x\n\0")
    assert "bin/wget" not in seen and "v/not-here" not in seen and "bin/busybox" in seen
    assert (seen["d/e/f"].mode, seen["d/e"].uid, seen["d/e"].gid) == (0o4711, 7, 8)
    assert seen["d/hard"].islnk() and seen["d/hard"].linkname == "d/e/f"
    assert seen["d/link"].issym() and seen["d/link"].linkname == "/etc/shadow"
    assert seen["d/pipe"].isfifo()
    inside = daemon.docker("exec", running, "find", "/", "-xdev", "-path", "/v", "-prune", "-o", "-print").split("\n")
    assert {"/" + n for n in seen if n != "v"} | {"/"} == set(inside)


@pytest.mark.slow
def test_an_export_is_imported_again(daemon, running, tmp_path):
    assert shoal(daemon, "export", "-o", tmp_path / "x.tar", running).returncode == 0
    daemon.docker("import", str(tmp_path / "x.tar"), "again:1")
    assert daemon.docker("run", "--rm", "again:1", "cat", "/d/hard") == "text"
    daemon.docker("rmi", "again:1")
    assert shoal(daemon, "export", "no-such-container").returncode == 1


def test_commit_makes_an_image_that_shows_the_same(daemon, running):
    ident = daemon.docker("commit", "-a", "me", "-m", "mine", "-c", "CMD cat /d/hard", "-c", "ENV C=$A", running,
                          "made:1")
    assert ident == image_id(daemon, "made:1")
    seen = json.loads(daemon.docker("inspect", "made:1"))[0]
    assert (seen["Author"], seen["Comment"], seen["Config"]["Labels"]) == ("me", "mine", {"l": "1"})
    assert "A=b" in seen["Config"]["Env"] and "C=b" in seen["Config"]["Env"]
    assert seen["RootFS"]["Layers"][:-1] == json.loads(daemon.docker("inspect", IMAGE))[0]["RootFS"]["Layers"]
    assert daemon.docker("run", "--rm", "made:1") == "text"
    assert daemon.run("run", "--rm", "made:1", "ls", "/bin/wget").returncode != 0
    assert daemon.docker("diff", running).count("wget") == 1
    layer = files(saved(daemon, "made:1"))[f"blobs/sha256/{seen['RootFS']['Layers'][-1].split(':')[1]}"]
    with tarfile.open(fileobj=io.BytesIO(layer)) as tar:
        names = tar.getnames()
    assert "bin/.wh.wget" in names and "dev/console" not in names and "v/not-here" not in names
    assert daemon.docker("inspect", "-f", "{{.State.Paused}}", running) == "false"
    daemon.docker("rmi", "made:1")


@pytest.mark.slow
def test_commit_is_told(daemon, running):
    begin = time.time()
    made = daemon.client().containers.get(running).commit("made", "2", conf={"User": "7"}, changes="WORKDIR /d")
    text = daemon.docker("events", "--since", f"{begin:.6f}", "--until", f"{time.time():.6f}", "--format", "{{json .}}")
    told = [json.loads(line) for line in text.splitlines()]
    assert [e["Action"] for e in told] == ["pause", "unpause", "tag", "commit"]
    attributes = told[-1]["Actor"]["Attributes"]
    assert (attributes["imageID"], attributes["imageRef"]) == (made.id, "made:2")
    assert daemon.docker("run", "--rm", "made:2", "sh", "-c", "id -u; pwd") == "7\n/d"
    assert shoal(daemon, "commit", "--pause=false", running, "made:3").returncode == 0
    daemon.docker("rmi", "made:2", "made:3")


def test_nothing_new_is_no_layer(daemon, name):
    daemon.docker("create", "--name", name, IMAGE, "true")
    ident = daemon.docker("commit", name)
    layers = "{{json .RootFS.Layers}}"
    assert daemon.docker("inspect", "-f", layers, ident) == daemon.docker("inspect", "-f", layers, IMAGE)
    assert daemon.docker("history", "--format", "{{.Size}}", ident).split("\n")[0] == "0B"
    daemon.docker("rmi", ident)


@pytest.mark.slow
def test_ten_at_once(daemon, running):
    results = []

    def one(i):
        results.append(daemon.run("commit", running, f"many:{i}").returncode)
        results.append(len(b"".join(daemon.client().api.export(running))) > 0)

    threads = [threading.Thread(target=one, args=(i,)) for i in range(10)]
    for t in threads:
        t.start()
    for t in threads:
        t.join(120)
    assert sorted(results) == [0] * 10 + [True] * 10
    assert daemon.docker("inspect", "-f", "{{.State.Paused}}", running) == "false"
    daemon.docker("rmi", *[f"many:{i}" for i in range(10)])


def paused(daemon, name):
    return daemon.docker("inspect", "-f", "{{.State.Paused}}", name) == "true"


def marks(daemon):
    return [*daemon.root.glob("exec/*/*/commit*")]


@contextlib.contextmanager
def lease(daemon, name):
    """On a file of a container: until it is closed, whoever reads that file has to wait."""
    daemon.docker("exec", name, "sh", "-c", "echo x > /held")
    ident = daemon.docker("inspect", "-f", "{{.Id}}", name)
    before = signal.signal(signal.SIGIO, signal.SIG_IGN)  # which asks for the lease
    with open(daemon.root / f"data/containers/{ident}/upper/held", "r+b") as held:
        fcntl.fcntl(held, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        yield held
    signal.signal(signal.SIGIO, before)


def start_commit(daemon, *args):
    client = threading.Thread(target=daemon.run, args=("commit", *args))
    client.start()
    return client


def layers_written(daemon):
    """How many files without a name the daemon has open below its data."""
    count = 0
    for fd in Path(f"/proc/{daemon.process.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):  # closed meanwhile
            count += "/data/#" in os.readlink(fd)
    return count


@pytest.fixture(name="commit")
def commit_that_waits(daemon, running):
    """One that has the container frozen until the lease is given back."""
    with lease(daemon, running) as held:
        client = start_commit(daemon, running, "held:1")
        wait_for("it is paused", lambda: paused(daemon, running), 60)
        yield client, held
    client.join(60)
    daemon.run("rmi", "held:1")


@pytest.mark.slow
def test_the_image_has_its_base_though_the_container_goes(daemon, running, commit, name):
    """It goes after its files were read, while others have all turns to make an image."""
    busy = name + "-busy"
    daemon.docker("run", "-d", "--name", busy, IMAGE, "sleep", "1000")
    with lease(daemon, busy):
        others = [start_commit(daemon, "--pause=false", busy) for _ in range(TURNS)]
        wait_for("all layers are written", lambda: layers_written(daemon) == TURNS + 1, 60)
        commit[1].close()
        wait_for("it goes on", lambda: not paused(daemon, running), 60)
        daemon.docker("rm", "-f", running)
    for client in [commit[0], *others]:
        client.join(60)
    layers = [json.loads(daemon.docker("inspect", i))[0]["RootFS"]["Layers"] for i in ("held:1", IMAGE)]
    assert layers[0][:-1] == layers[1]
    daemon.docker("rm", "-f", busy)
    daemon.docker("image", "prune", "-f")


@pytest.mark.slow
def test_a_daemon_that_stops_thaws_what_it_commits(daemon, running, commit):
    client, held = commit
    daemon.process.terminate()
    client.join(60)  # cut off: the daemon takes no more requests
    held.close()
    assert daemon.process.wait(30) == 0
    assert not marks(daemon)
    daemon.start()
    assert not paused(daemon, running)
    assert daemon.docker("exec", running, "echo", "lives") == "lives"


@pytest.mark.slow
def test_a_second_kill_leaves_nothing_frozen(daemon, running, commit):
    """At the moment at which the next daemon has removed the mark."""
    kill(daemon)
    commit[1].close()
    mark, = marks(daemon)
    daemon.start(False)
    wait_for("the mark is removed", lambda: not mark.exists() or daemon.process.poll() is not None, 120, every=0)
    assert daemon.process.poll() is None
    kill(daemon)
    daemon.start()
    wait_for("it goes on", lambda: not paused(daemon, running), 30)


@pytest.mark.slow
def test_each_commit_has_a_mark_of_its_own(daemon, running, commit):
    daemon.docker("unpause", running)
    second = start_commit(daemon, running, "held:1")
    wait_for("it is paused", lambda: paused(daemon, running), 60)
    assert len(marks(daemon)) == 2
    commit[1].close()
    second.join(60)
    commit[0].join(60)
    assert not marks(daemon) and not paused(daemon, running)


@pytest.mark.slow
def test_a_killed_commit_leaves_nothing_frozen(daemon, running):
    daemon.docker("exec", running, "sh", "-c", "for i in $(seq 2000); do echo $i > /d/$i; done")
    rng = random.Random(chosen_seed())
    # However fast the machine is, each part of a commit is hit: the lease holds it while the container is frozen.
    for i, moment in enumerate(["from the start", "while frozen", "from the thaw"] * 3):
        with lease(daemon, running) as held:
            client = start_commit(daemon, running, f"kill:{i}")
            if moment != "from the start":
                wait_for("it is paused", lambda: paused(daemon, running), 60)
            if moment != "while frozen":
                held.close()
            let_pass(rng.random() * 0.1, "the moment of the kill")
            kill(daemon)
        assert marks(daemon) or moment != "while frozen"
        client.join(60)
        daemon.start()
        wait_for("it goes on", lambda: daemon.docker("inspect", "-f", "{{.State.Paused}}", running) == "false", 60)
        assert daemon.docker("exec", running, "echo", "lives") == "lives"
        wait_for("no leftovers",
                 lambda: not [*daemon.root.glob("data/ingest/*"), *daemon.root.glob("data/trash/*")], 60)
        assert not marks(daemon)
        if daemon.docker("images", "-q", f"kill:{i}"):
            assert daemon.docker("run", "--rm", f"kill:{i}", "cat", "/d/2000") == "2000"
            daemon.docker("rmi", f"kill:{i}")
