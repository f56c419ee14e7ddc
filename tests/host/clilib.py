"""
`shoal` against a real daemon with a bridge. A file takes the fixtures `daemon` and `shoal` from here, in place of
those of conftest.py.
"""

import json
import os
import pty
import select
import subprocess
from pathlib import Path

import pytest
from sampleimage import write_image
from shoaldlib import BUILD, Connection, Daemon

SHOAL = BUILD / "bin" / "shoal"
TOP = Path(__file__).resolve().parents[2]
IMAGE = "sample:1"


class Bridged(Daemon):
    """A daemon whose namespace has a loopback interface and room for a bridge."""

    def command(self, *flags):
        words = super().command(*flags)
        if "--bridge" in words:
            at = words.index("--bridge")
            del words[at:at + 2]
        return [*words[:2], "sh", "-c", 'ip link set lo up; exec "$@"', "sh", *words[2:]]

    def post(self, path, body):
        c = Connection(self.socket)
        c.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
        r = c.getresponse()
        return r.status, r.read()


class Shoal:
    def __init__(self, daemon):
        self.host = f"unix://{daemon.socket}"

    def __call__(self, *argv, code=0, stdin=""):
        """What the command printed; stderr when it was to fail."""
        done = subprocess.run([str(SHOAL), "-H", self.host, *argv], input=stdin, timeout=60,
                              capture_output=True, text=True, check=False)
        assert done.returncode == code, (argv, done.returncode, done.stdout, done.stderr)
        return done.stderr if code else done.stdout

    def lines(self, *argv):
        return self(*argv).splitlines()

    def start(self, *argv):
        return subprocess.Popen([str(SHOAL), "-H", self.host, *argv], stdin=subprocess.PIPE,
                                stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


class Terminal:
    """`shoal` in a terminal of its own."""

    def __init__(self, shoal, *argv):
        self.master, slave = pty.openpty()
        self.process = subprocess.Popen([str(SHOAL), "-H", shoal.host, *argv], stdin=slave,
                                        stdout=slave, stderr=slave, start_new_session=True)
        os.close(slave)
        self.text = ""

    def type(self, keys):
        os.write(self.master, keys)

    def until(self, text):
        while text not in self.text:
            assert select.select([self.master], [], [], 30)[0], self.text
            self.text += os.read(self.master, 4096).decode()

    def end(self):
        status = self.process.wait(30)
        os.close(self.master)
        return status


@pytest.fixture(scope="module")
def daemon(tmp_path_factory):
    daemon = Bridged(tmp_path_factory.mktemp("cli"))
    try:
        daemon.start()
        yield daemon
        assert daemon.stop() == 0
    finally:
        daemon.end()


@pytest.fixture(scope="module")
def shoal(daemon):
    tar = daemon.dir / "sample.tar"
    write_image(IMAGE, str(tar), "sleep", "1000000")
    run = Shoal(daemon)
    try:
        assert run("load", "-i", str(tar)) == f"Loaded image: {IMAGE}\n"
        yield run
    finally:
        subprocess.run([str(SHOAL), "-H", run.host, "swarm", "leave", "--force"], check=False,
                       capture_output=True)
        for ident in run.lines("ps", "-aq"):
            run("rm", "-f", ident)
