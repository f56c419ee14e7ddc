"""Bundles for shoal-oci and, where they are installed, for runc and crun; one class drives them all,
since their command lines are the same."""

import array
import contextlib
import ctypes
import json
import multiprocessing
import os
import pathlib
import select
import shutil
import socket
import subprocess
import time
import uuid

import cgrouplib
import shimlib
from shimlib import host_mounts
from waiting import wait_for

OCI = shimlib.BUILD / "bin" / "shoal-oci"
CGROUP = cgrouplib.ROOT
PARENT = "/shoal-oci-test-%d" % os.getpid()
TIMEOUT = 60
SLEEP = ["/bin/sleep", "1000"]
AT_FDCWD, RENAME_EXCHANGE = -100, 2


def programs():
    """shoal-oci and the others that are here, for tests that hold for all of them."""
    found = [str(OCI)]
    runc = shutil.which("runc")
    return found + ([runc] if runc else [])


def soft_limit_shown(size):
    """What a group of v1 shows once that soft limit is written: some kernels accept it and keep none."""
    if cgrouplib.V2:
        return str(size)
    group = CGROUP / "memory" / (PARENT[1:] + "-probe")
    group.mkdir()
    try:
        (group / "memory.soft_limit_in_bytes").write_text(str(size))
        return (group / "memory.soft_limit_in_bytes").read_text().strip()
    finally:
        group.rmdir()


def groups(part):
    """What is left of the control groups of a test or a container, in all hierarchies."""
    return cgrouplib.find(PARENT + part)


def setting(ident, name):
    """Returns a setting of a container's cgroup: see cgrouplib.read()."""
    return cgrouplib.read(PARENT + "/" + ident, name)


class Result:
    def __init__(self, process):
        self.code = process.returncode
        self.out = process.stdout.decode(errors="replace")
        self.err = process.stderr.decode(errors="replace")

    def json(self):
        return json.loads(self.out)


class Runtime:
    """One state directory and what is called with it."""

    def __init__(self, base, program=OCI):
        self.base = pathlib.Path(base)
        self.root = self.base / "state"
        self.program = str(program)
        self.made = []
        self.version = None  # of the specification, other than that of default_spec()

    def call(self, *argv, check=True, options=(), **kw):
        kw.setdefault("stdin", subprocess.DEVNULL)
        r = Result(subprocess.run(
            [self.program, "--root", str(self.root), *options, *map(str, argv)],
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=TIMEOUT, check=False, **kw))
        if check:
            assert r.code == 0, (argv, r.code, r.err, r.out)
        return r

    def popen(self, *argv, **kw):
        kw.setdefault("stdin", subprocess.DEVNULL)
        return subprocess.Popen([self.program, "--root", str(self.root), *map(str, argv)],
                                stdout=subprocess.PIPE, stderr=subprocess.PIPE, **kw)

    def bundle(self, args, rootfs, change=None):
        """A new bundle around a root; `change` gets its configuration before it is written."""
        ident = "t" + uuid.uuid4().hex[:12]
        path = self.base / ident
        path.mkdir()
        spec = shimlib.default_spec(ident, args, rootfs)
        spec["linux"]["cgroupsPath"] = "%s/%s" % (PARENT, ident)
        if self.version:
            spec["ociVersion"] = self.version
        if change:
            change(spec)
        (path / "config.json").write_text(json.dumps(spec))
        self.made.append(ident)
        return ident, path

    def run(self, args, rootfs, change=None, check=None, flags=(), options=(), **kw):
        """Runs a shell line, or a list of words, in a container to its end."""
        if isinstance(args, str):
            args = ["/bin/sh", "-c", args]
        ident, path = self.bundle(args, rootfs, change)
        r = self.call("run", "--bundle", path, *flags, ident, check=False, options=options, **kw)
        assert groups("/" + ident) == []
        assert not (self.root / ident).exists()
        if check is not None:
            assert r.code == check, (r.code, r.err, r.out)
        return r

    def output(self, *args, **kw):
        return self.run(*args, check=0, **kw).out

    def start(self, args, rootfs, change=None, flags=()):
        """A container that runs in the background."""
        if isinstance(args, str):
            args = ["/bin/sh", "-c", args]
        ident, path = self.bundle(args, rootfs, change)
        self.create(ident, path, *flags)
        self.call("start", ident)
        if self.program != str(OCI):
            self.wait_executed(ident)
        return ident

    def wait_executed(self, ident):
        """The others' start returns once their init has heard of it, a process with threads and a name of its own."""
        path = pathlib.Path("/proc/%d/comm" % self.state(ident)["pid"])

        def executed():
            try:
                return not path.read_text().startswith(("runc", "crun"))
            except OSError:  # it may have ended, too
                return True

        wait_for("the program is executed", executed, TIMEOUT, every=0.01)

    def create(self, ident, path, *flags, **kw):
        """As people do who call it from a script: the container does not keep our pipes open."""
        with open(path / "err", "wb") as err:
            r = subprocess.run(
                [self.program, "--root", str(self.root), "create", "--bundle", str(path),
                 *map(str, flags), ident],
                stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=err, timeout=TIMEOUT,
                check=False, **kw)
        assert r.returncode == 0, (path / "err").read_text()

    def state(self, ident):
        return self.call("state", ident).json()

    def destroy(self):
        for ident in self.made:
            self.call("delete", "--force", ident, check=False)


def runtime_at(path, program):
    mounts = host_mounts(path)
    r = Runtime(path, program)
    yield r
    r.destroy()
    assert not r.root.exists() or list(r.root.iterdir()) == []
    assert groups("/*") == []
    for group in groups(""):
        group.rmdir()
    assert host_mounts(path) == mounts


def terminal(spec):
    spec["process"]["terminal"] = True
    spec["process"]["consoleSize"] = {"height": 33, "width": 77}


def receive_console(path):
    s = socket.socket(socket.AF_UNIX)
    s.bind(str(path))
    s.listen(1)
    return s


def console_of(listener):
    listener.settimeout(30)
    c, _ = listener.accept()
    _, anc, _, _ = c.recvmsg(100, 100)
    fds = array.array("i")
    fds.frombytes(anc[0][2][:4])
    c.close()
    listener.close()
    return fds[0]


def read_until(fd, word, timeout=30):
    text = b""
    end = time.monotonic() + timeout
    while word not in text:
        assert select.select([fd], [], [], max(0, end - time.monotonic()))[0], text
        try:
            text += os.read(fd, 4096)
        except OSError:
            break
    return text


def write_args(ordinary, *args):
    ordinary.spec["process"]["args"] = list(args)
    (ordinary.base / "b/config.json").write_text(json.dumps(ordinary.spec))


def exchange(a, b, stop):
    libc = ctypes.CDLL(None, use_errno=True)
    while not stop.is_set():
        for _ in range(1000):
            libc.renameat2(AT_FDCWD, a, AT_FDCWD, b, RENAME_EXCHANGE)


@contextlib.contextmanager
def exchanging(a, b):
    """Somebody who exchanges a folder of the image for a link, all the time."""
    stop = multiprocessing.Event()
    other = multiprocessing.Process(target=exchange, args=(os.fsencode(a), os.fsencode(b), stop))
    other.start()
    try:
        yield
    finally:
        stop.set()
        other.join()
