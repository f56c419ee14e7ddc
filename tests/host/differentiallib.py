"""
Gives the same image to shoald and to dockerd 26.1, and compares what a container sees.

    @pytest.fixture(scope="module")
    def engines(daemon, tmp_path_factory):
        with differentiallib.engines(daemon, tmp_path_factory.mktemp("peer")) as both:
            yield both

    ours, theirs = engines.outputs(image_archive(base_layer(), config={"Env": ["A=1"]}), "/bin/env")

Tests that use it need the mark `peers`. The functions that take one daemon also serve tests without dockerd.
"""

import contextlib
import functools
import hashlib
import json
import os
import stat
import tarfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import apilib
import outside

NAME = "differential:1"
MTIME = 1700000000
# The engines create these or mount something on them.
ENGINE_PATHS = {b".dockerenv", b"dev", b"proc", b"sys", b"etc/hostname", b"etc/hosts", b"etc/mtab", b"etc/resolv.conf"}


def member(name, data=b"", form=tarfile.PAX_FORMAT, **fields):
    """Returns one member of a tar. `fields` are attributes of tarfile.TarInfo; the default is a regular file."""
    info = tarfile.TarInfo(name)
    for key, value in {"size": len(data), "mtime": MTIME, **fields}.items():
        setattr(info, key, value)
    return info.tobuf(form, "utf-8", "surrogateescape") + data + bytes(-len(data) % tarfile.BLOCKSIZE)


def directory(name, **fields):
    return member(name, **{"type": tarfile.DIRTYPE, "mode": 0o755, **fields})


def symlink(name, target, **fields):
    return member(name, type=tarfile.SYMTYPE, linkname=target, **fields)


def hardlink(name, target, **fields):
    return member(name, type=tarfile.LNKTYPE, linkname=target, **fields)


def tar(*members):
    return b"".join(members) + bytes(2 * tarfile.BLOCKSIZE)


def digest(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


@functools.cache
def base_layer():
    """Returns a layer with busybox and a few of its commands in /bin."""
    commands = "cat echo env hostname id ls pwd sh sleep stat true".split()
    return tar(directory("bin"), member("bin/busybox", Path("/bin/busybox").read_bytes(), mode=0o755),
               *(symlink(f"bin/{command}", "busybox") for command in commands), directory("etc"))


def image_config(*layers, config=None, **fields):
    """Returns the configuration of an image as a dict. `config` and `fields` add to the defaults or replace them."""
    tars = [layer[0] if isinstance(layer, tuple) else layer for layer in layers]
    return {"architecture": {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine], "os": "linux",
            "created": "2024-01-01T00:00:00Z", "config": {"Env": ["PATH=/bin"], "Cmd": ["true"], **(config or {})},
            "rootfs": {"type": "layers", "diff_ids": [digest(data) for data in tars]}, **fields}


def image_archive(*layers, name=NAME, text=None, **fields):
    """
    Returns an archive for `docker load`. A layer is a tar, or a pair of a tar and its compressed form. The image's
    configuration is the bytes `text`, or else image_config() with `fields`.
    """
    blobs = {f"{i}.tar": layer[1] if isinstance(layer, tuple) else layer for i, layer in enumerate(layers)}
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": list(blobs)}]
    return tar(member("manifest.json", json.dumps(manifest).encode()),
               member("config.json", text or json.dumps(image_config(*layers, **fields)).encode()),
               *(member(path, blob) for path, blob in blobs.items()))


class Refused(str):
    """The error message of an engine that refused an image or a container. All refusals compare equal."""

    def __eq__(self, other):
        return isinstance(other, Refused)

    def __ne__(self, other):
        return not self == other

    __hash__ = None


def load(daemon, archive):
    """Returns None, or a Refused."""
    response = apilib.request(daemon, "POST", "/images/load?quiet=1", archive, {"Content-Type": "application/x-tar"})
    failed = response.status != 200 or b'"error' in response.data
    return Refused(response.data.decode(errors="replace")) if failed else None


def output(daemon, *command, flags=(), name=NAME):
    """Returns the standard output of `docker run`, or a Refused."""
    result = daemon.run("run", "--rm", "--pull=never", "--network=none", *flags, name, *command)
    return result.stdout if result.returncode == 0 else Refused(result.stderr)


def _describe(path, status):
    facts = {"mode": stat.filemode(status.st_mode), "owner": (status.st_uid, status.st_gid),
             "mtime": status.st_mtime_ns}
    if stat.S_ISREG(status.st_mode):
        with open(path, "rb") as file:
            facts["content"] = file.read() if status.st_size <= 64 else digest(file.read())
    elif stat.S_ISLNK(status.st_mode):
        facts["target"] = os.readlink(path)
    elif stat.S_ISCHR(status.st_mode) or stat.S_ISBLK(status.st_mode):
        facts["device"] = (os.major(status.st_rdev), os.minor(status.st_rdev))
    if names := os.listxattr(path, follow_symlinks=False):
        facts["xattrs"] = {name: os.getxattr(path, name, follow_symlinks=False) for name in names}
    return facts


def tree(root, since_ns):
    """Maps each path below `root` to what stat() and reading tell. Times from `since_ns` until now are "now"."""
    found, inodes, pending = {}, {}, [b"."]
    while pending:
        name = pending.pop()
        path = os.path.join(root, name)
        try:
            status = os.lstat(path)
        except FileNotFoundError:
            found[name] = {"mode": "listed, but missing"}
            continue
        found[name] = _describe(path, status)
        if stat.S_ISDIR(status.st_mode):
            pending += {os.path.normpath(os.path.join(name, entry)) for entry in os.listdir(path)} - ENGINE_PATHS
        elif status.st_nlink > 1:
            found[name]["links"] = inodes.setdefault((status.st_dev, status.st_ino), set())
            found[name]["links"].add(name)
        if name in (b".", b"etc") or 0 <= status.st_mtime_ns - since_ns < 86400 * 10**9:
            found[name]["mtime"] = "now"
    return found


def files(daemon, name=NAME):
    """Returns the tree() of a running container of the image, which must have /bin/sleep, or a Refused."""
    config = {"Image": name, "Entrypoint": ["/bin/sleep", "600"], "HostConfig": {"NetworkMode": "none"}}
    response = apilib.request(daemon, "POST", "/containers/create", config)
    if response.status >= 300:
        return Refused(response.data.decode(errors="replace"))
    path = f"/containers/{json.loads(response.data)['Id']}"
    try:
        response = apilib.request(daemon, "POST", f"{path}/start")
        if response.status >= 300:
            return Refused(response.data.decode(errors="replace"))
        pid = apilib.get(daemon, f"{path}/json")["State"]["Pid"]
        return tree(b"/proc/%d/root" % pid, (daemon.root / "daemon.json").stat().st_mtime_ns)
    finally:
        apilib.call(daemon, "DELETE", f"{path}?force=1&v=1")


def observe(daemon, archive, look, name=NAME):
    """Loads the archive and returns look(daemon), or a Refused. Removes the image afterwards."""
    try:
        return load(daemon, archive) or look(daemon)
    finally:
        apilib.request(daemon, "DELETE", f"/images/{name}?force=1")


class Engines:
    """shoald and dockerd. Each method returns the pair of shoald's result and dockerd's."""

    def __init__(self, shoald, dockerd):
        self.shoald, self.dockerd = shoald, dockerd

    def both(self, function):
        with ThreadPoolExecutor(2) as pool:
            return tuple(pool.map(function, (self.shoald, self.dockerd)))

    def observe(self, archive, look):
        return self.both(lambda daemon: observe(daemon, archive, look))

    def outputs(self, archive, *command, flags=()):
        return self.observe(archive, lambda daemon: output(daemon, *command, flags=flags))

    def files(self, archive):
        return self.observe(archive, files)


@contextlib.contextmanager
def engines(shoald, root):
    """Starts a dockerd in the empty directory `root`, and yields the Engines."""
    dockerd = apilib.Dockerd(root, outside.docker_26())
    dockerd.start()
    try:
        yield Engines(shoald, dockerd)
    finally:
        dockerd.run("system", "prune", "-af", timeout=300)
        dockerd.close()
