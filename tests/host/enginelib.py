"""A real shoald in a network namespace and folders of its own, with the docker CLI and SDK as its clients."""

import contextlib
import json
import os
import signal
import socket
import subprocess
import uuid
from pathlib import Path

import cgrouplib
from sampleimage import write_image
from shoaldlib import Connection
from waiting import wait_for

try:
    import docker as docker_sdk
except ImportError:
    docker_sdk = None  # needs.ENGINE skips

TOP = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("SHOAL_BUILD", TOP / "build"))
SHOALD = BUILD / "bin" / "shoald"
IMAGE = "engine-test:1"
READY_S = 30


class Daemon:
    """One shoald; `docker()` runs the CLI against it."""

    def __init__(self, root):
        self.root = root
        self.sock = root / "api.sock"
        self.log = root / "shoald.log"
        self.cgroup = "shoal-test-" + uuid.uuid4().hex[:8]
        self.process = None
        self.flags = []
        self.wrapper = []
        # Lives as long as its standard input is open, and the namespace with it.
        # pylint: disable-next=consider-using-with
        self.host = subprocess.Popen(
            ["unshare", "--net", "--", "sh", "-c", "ip link set lo up && echo up && exec cat"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert self.host.stdout.readline() == "up\n"

    def start(self, wait=True):
        with open(self.log, "ab") as log:
            # pylint: disable-next=consider-using-with
            self.process = subprocess.Popen(
                ["nsenter", f"--net=/proc/{self.host.pid}/ns/net", "--", *self.wrapper, SHOALD,
                 "--data-root", self.root / "data", "--exec-root", self.root / "exec",
                 "--cgroup-parent", f"/{self.cgroup}", "-H", f"unix://{self.sock}",
                 "--config-file", self.root / "daemon.json", *self.flags],
                stdout=log, stderr=log)
        if wait:
            self.wait_ready()

    def wait_ready(self):
        def answers():
            assert self.process.poll() is None, self.log.read_text()
            with socket.socket(socket.AF_UNIX) as s:
                s.connect(str(self.sock))
                s.sendall(b"GET /_ping HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
                return s.recv(100)  # nothing: it was the socket of the daemon before, on its way out

        wait_for("shoald answers", answers, READY_S, every=0.02, show=self.log.read_text)

    def stop(self):
        self.process.terminate()
        assert self.process.wait(30) == 0, self.log.read_text()

    def close(self):
        self.stop()
        if (self.root / "exec/proxy").is_mount():
            subprocess.run(["sh", "-ec", '. "$0"; proxy_stop "$1"; umount --lazy "$1/proxy"', TOP / "deploy/setup.sh",
                            self.root / "exec"], check=True)
        self.host.stdin.close()
        self.host.wait(30)
        cgrouplib.remove(self.cgroup)  # empty, or something was left behind
        assert str(self.root) not in Path("/proc/mounts").read_text()

    def run(self, *args, text=None, timeout=60):
        env = {"PATH": os.environ["PATH"], "HOME": str(self.root), "GOMAXPROCS": "1"}  # It starts faster with one.
        return subprocess.run(["docker", "-H", f"unix://{self.sock}", *args], input=text, env=env,
                              capture_output=True, text=True, timeout=timeout, check=False)

    def docker(self, *args, **kwargs):
        result = self.run(*args, **kwargs)
        assert result.returncode == 0, (args, result.stdout, result.stderr)
        return result.stdout.strip()

    def request(self, method, path, body=None, kind="application/json"):
        """Returns the status and the body of a response. Fixtures use this, because starting the CLI takes 25 ms."""
        with contextlib.closing(Connection(self.sock)) as connection:
            connection.timeout = 60
            connection.request(method, path, json.dumps(body) if isinstance(body, dict) else body,
                               {"Content-Type": kind})
            response = connection.getresponse()
            return response.status, response.read().decode()

    def call(self, method, path, body=None):
        """Returns the JSON of a response that must succeed, or None if it has no body."""
        status, text = self.request(method, path, body)
        assert status < 300, (method, path, status, text)
        return json.loads(text) if text else None

    def load_image(self):
        """Loads IMAGE, and leaves its archive in root/image.tar."""
        archive = write_image(IMAGE, self.root / "image.tar").read_bytes()
        status, text = self.request("POST", "/images/load?quiet=1", archive, "application/x-tar")
        assert status == 200 and f"Loaded image: {IMAGE}" in text, text

    def init_swarm(self):
        self.call("POST", "/swarm/init", {"AdvertiseAddr": "127.0.0.1", "ListenAddr": "127.0.0.1:2377"})

    def remove_containers(self):
        for container in self.call("GET", "/containers/json?all=1"):
            self.request("DELETE", f"/containers/{container['Id']}?force=1")

    def hijack(self, path, body=None):
        """
        A connection that has become a stream, and what came of it with the answer: the SDK loses
        that, as it is in the buffer of its reader.
        """
        s = socket.socket(socket.AF_UNIX)
        s.settimeout(30)
        s.connect(str(self.sock))
        text = json.dumps(body) if body is not None else ""
        s.sendall((f"POST {path} HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n"
                   "Connection: Upgrade\r\nUpgrade: tcp\r\n"
                   f"Content-Length: {len(text)}\r\n\r\n{text}").encode())
        got = b""
        while b"\r\n\r\n" not in got:
            piece = s.recv(4096)
            assert piece, got
            got += piece
        head, got = got.split(b"\r\n\r\n", 1)
        assert head.startswith(b"HTTP/1.1 101"), head
        return s, got

    def client(self, **kwargs):
        return docker_sdk.DockerClient(base_url=f"unix://{self.sock}", timeout=60, **kwargs)


def kill(daemon):
    daemon.process.send_signal(signal.SIGKILL)
    daemon.process.wait()


def state(daemon, name):
    return daemon.client().api.inspect_container(name)["State"]


def shims(daemon):
    """Of this daemon's containers, by their pid files."""
    return [int(p.read_text()) for p in daemon.root.glob("exec/*/*/shim.pid")]
