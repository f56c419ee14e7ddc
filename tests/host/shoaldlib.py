"""shoald as a process in a network namespace of its own, asked by plain HTTP. Used in tests/vm as well."""

import http.client
import os
import pathlib
import resource
import signal
import socket
import subprocess

import cgrouplib

BUILD = pathlib.Path(os.environ.get("SHOAL_BUILD", pathlib.Path(__file__).parents[2] / "build"))
SHOALD = BUILD / "bin" / "shoald"
CGROUP = f"shoal-test-{os.getpid()}"


class Connection(http.client.HTTPConnection):
    def __init__(self, path):
        super().__init__("shoal", timeout=30)
        self.path = str(path)

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)


class Daemon:
    STOP_S = 30

    def __init__(self, tmp):
        self.dir, self.process = tmp, None
        self.socket = tmp / "s.sock"

    def command(self, *flags):
        return ["unshare", "-n", str(SHOALD), "--data-root", str(self.dir / "data"), "--exec-root",
                str(self.dir / "run"), "--host", f"unix://{self.socket}", *flags]

    def refused(self, *flags):
        r = subprocess.run(self.command(*flags), capture_output=True, text=True, timeout=30)
        assert r.returncode == 1
        return r.stderr

    def start(self, *flags, files=None):
        """`files`: the soft and hard limit of descriptors that the daemon is given."""
        path = self.dir / "notify"
        path.unlink(missing_ok=True)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
            notify.bind(str(path))
            notify.settimeout(30)
            self.process = subprocess.Popen(
                self.command("--bridge", "none", "--cgroup-parent", f"/{CGROUP}",
                             *flags),
                env={**os.environ, "NOTIFY_SOCKET": str(path)}, stderr=subprocess.DEVNULL,
                preexec_fn=files and (lambda: resource.setrlimit(resource.RLIMIT_NOFILE, files)))
            assert b"READY=1" in notify.recv(4096)

    def get(self, path):
        c = Connection(self.socket)
        c.request("GET", path)
        r = c.getresponse()
        return r.status, r.read()

    def stop(self, number=signal.SIGTERM):
        self.process.send_signal(number)
        code, self.process = self.process.wait(self.STOP_S), None
        return code

    def mounts(self):
        """The deepest first."""
        lines = pathlib.Path("/proc/self/mounts").read_text().splitlines()
        return sorted((p for p in (line.split()[1] for line in lines)
                       if p.startswith(f"{self.dir}/")), reverse=True)

    def end(self):
        """Whatever a test has left: the process, namespaces of networks, and the group that a daemon leaves empty."""
        if self.process:
            self.stop(signal.SIGKILL)
        # One that was killed has kept them for the next one.
        for place in self.mounts():
            subprocess.run(["umount", "--lazy", place], check=True)
        cgrouplib.remove_tree(CGROUP)
