"""The daemon's side of the Compose reader: its limits, and a reader that crashes, hangs or returns nonsense."""

import json
import re
import select
import shutil
import subprocess
from pathlib import Path

import clilib
import needs
import pytest
from shoaldlib import SHOALD, Connection
from waiting import wait_for

pytestmark = [*needs.SHOALD, pytest.mark.slow]
READER = SHOALD.with_name("shoal-compose")
WEB = "services: {web: {image: web}}\n"


class Copied(clilib.Bridged):
    """A copy of the daemon, so that the reader beside it can be replaced."""

    def command(self, *flags):
        return [str(self.dir / "shoald") if word == str(SHOALD) else word for word in super().command(*flags)]

    def replace_reader(self, script=f'exec {READER} "$@"'):
        (self.dir / READER.name).write_text(f"#!/bin/sh\ncd {self.dir}\n{script}\n")
        (self.dir / READER.name).chmod(0o755)

    def send(self, text=WEB):
        connection = Connection(self.socket)
        connection.request("PUT", "/stacks/app?dry-run=1&resolve-image=never", text,
                           {"Content-Type": "application/yaml"})
        return connection

    def refusal(self, text=WEB):
        response = self.send(text).getresponse()
        return f"{response.status} {json.load(response)['message']}"


@pytest.fixture(scope="module")
def daemon(tmp_path_factory):
    daemon = Copied(tmp_path_factory.mktemp("reader"))
    for name in "shoald", "shoal-shim", "shoal-init", "shoal-unpack":
        shutil.copy(SHOALD.with_name(name), daemon.dir)
    try:
        daemon.start()
        clilib.Shoal(daemon)("swarm", "init", "--advertise-addr", "127.0.0.1")
        yield daemon
        daemon.replace_reader("touch last; exec sleep 1")
        pending = [daemon.send() for _ in range(4)]
        wait_for("a reader runs while the daemon stops", (daemon.dir / "last").exists)
        assert daemon.stop() == 0, pending
    finally:
        daemon.end()


@pytest.mark.parametrize("script, message", [
    ("kill -KILL $$", "killed by signal 9"),
    ("kill -ABRT $$", "256 MiB of memory"),  # as after a failed allocation
    ("exit 1", "shoal-compose failed"),
    ("exec sleep 60", "longer than 10 seconds"),  # LIMIT_READER_MS
    ("exec yes", "more than 16 MiB"),  # LIMIT_READER_OUTPUT
    ("echo [; yes 1, | head -500001", "500000 JSON values"),  # LIMIT_READER_VALUES
    ("echo nonsense", "invalid result"),
    ("echo {}", "invalid result"),
    ("""echo '{"Services": [null]}'""", "invalid result"),
    ("""echo '{"Errors": [null]}'""", "invalid result"),
    (f"exec {READER} another", "invalid result"),
], ids=range(11))
def test_a_faulty_reader_fails_only_its_request(daemon, script, message):
    daemon.replace_reader(script)
    assert message in daemon.refusal()
    daemon.replace_reader()
    assert daemon.send().getresponse().status == 200


def test_a_missing_reader_is_named(daemon):
    (daemon.dir / READER.name).unlink(missing_ok=True)
    assert "cannot run shoal-compose" in daemon.refusal()


def test_a_failed_reader_has_a_code(daemon):
    daemon.replace_reader("exit 1")
    assert daemon.send().getresponse().headers["X-Shoal-Error"] == "compose-reader"


def test_the_client_deploys_in_steps_if_the_reader_fails(daemon, tmp_path):
    daemon.replace_reader("exit 1")
    (tmp_path / "stack.yml").write_text("services: {web: {image: web, scale: 0}}\n")
    assert "Creating service steps_web" in clilib.Shoal(daemon)(
        "stack", "deploy", "-d", "--resolve-image=never", "-c", str(tmp_path / "stack.yml"), "steps")


def test_the_readers_input_is_wiped(daemon):
    daemon.replace_reader("echo $$ >new; mv new pid; until [ -e opened ]; do sleep 0.1; done")
    request = daemon.send()
    wait_for("the reader runs", (daemon.dir / "pid").exists)
    with open(f"/proc/{int((daemon.dir / 'pid').read_text())}/fd/0", "rb") as source:
        (daemon.dir / "opened").touch()
        request.getresponse()
        assert set(source.read()) == {0}


def test_the_reader_gets_no_environment(daemon):
    daemon.replace_reader("wc -c </proc/$$/environ >size")
    daemon.refusal()
    assert (daemon.dir / "size").read_text() == "0\n"


def test_size_and_memory_are_limited(daemon):
    daemon.replace_reader()
    assert daemon.refusal(WEB + "\n" * (2 << 20)).startswith("413")  # LIMIT_READER_INPUT
    large = f"x-a: &a {'a' * 500000}\n"
    assert "16 MiB" in daemon.refusal(f"{large}services: {{web: {{image: web, command: [{'*a,' * 40}]}}}}")
    assert "100000 values" in daemon.refusal(f"{large}x-b: [{'*a,' * 2000}]")
    if b"__asan_init" not in READER.read_bytes():
        with subprocess.Popen([READER, "app"], stdin=subprocess.PIPE) as reader:
            limits = Path(f"/proc/{reader.pid}/limits")
            wait_for("LIMIT_READER_MEMORY", lambda: re.search(f"address space +{256 << 20} ", limits.read_text()))


def test_two_readers_run_and_32_requests_wait(daemon):
    """LIMIT_READERS and LIMIT_READERS_WAITING."""
    started = daemon.dir / "started"
    started.touch()
    daemon.replace_reader(f'echo >>started; until [ -e go ]; do sleep 0.1; done; exec {READER} "$@"')
    connections = {c.sock: c for c in (daemon.send() for _ in range(35))}
    refused, = select.select(connections, [], [], 30)[0]
    assert connections.pop(refused).getresponse().status == 503
    wait_for("two readers run", lambda: started.read_text() == "\n\n")
    running, *others, waiting = connections.values()
    running.close()
    waiting.close()
    (daemon.dir / "go").touch()
    assert {c.getresponse().status for c in others} == {200}
