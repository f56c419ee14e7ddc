"""`shoal volume export` and `import` copy a volume exactly, and a failure leaves it as it was."""

import contextlib
import gzip
import io
import json
import os
import socket
import stat
import struct
import subprocess
import tarfile

import needs
import pytest
import scopelib
from disklib import own_daemon
from enginelib import BUILD, IMAGE, kill
from pluginlib import SOCKETS, Plugin, plugin_root
from shoaldlib import Connection
from waiting import assert_stays, wait_for

pytestmark = needs.ENGINE
slow = pytest.mark.slow
MIB = 1 << 20
LIMIT_VOLUME_TRANSFERS = 16
LIMIT_TRANSFER_WINDOW = MIB
# user::rwx, user:1234:r-x, group::r-x, mask::r-x, other::---
ACL = struct.pack("<I" + "HHi" * 5, 2, 1, 7, -1, 2, 5, 1234, 4, 5, -1, 16, 5, -1, 32, 0, -1)


def command(daemon, *args):
    return [BUILD / "bin/shoal", "-H", f"unix://{daemon.sock}", *args]


def shoal(daemon, *args, data=b"", error=None):
    done = subprocess.run(command(daemon, *args), input=data, capture_output=True, timeout=60, check=False)
    assert bool(done.returncode) == (error is not None) and (error or "") in done.stderr.decode(), done.stderr
    return done.stdout


def data_of(daemon, name):
    return daemon.root / "data/volumes" / name / "_data"


def create(daemon, name, *flags, content=b"old"):
    shoal(daemon, "volume", "create", *flags, name)
    (data_of(daemon, name) / "file").write_bytes(content)
    return data_of(daemon, name)


def stages(daemon):
    return list(daemon.root.glob("data/volumes/.part-*"))


def describe(root):
    def one(path):
        st = path.lstat()
        xattrs = {key: os.getxattr(path, key, follow_symlinks=False)
                  for key in os.listxattr(path, follow_symlinks=False)}
        content = hash(path.read_bytes()) if stat.S_ISREG(st.st_mode) else path.is_symlink() and path.readlink()
        return st.st_mode, st.st_uid, st.st_gid, st.st_mtime_ns, st.st_nlink, st.st_rdev, xattrs, content

    return {str(path.relative_to(root)): one(path) for path in [root, *root.rglob("*")]}


def archive_of(*members):
    """A member is a name with its content, or with a link's type and target."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for name, content, *target in members:
            info = tarfile.TarInfo(name)
            if target:
                info.type, info.linkname = content, target[0]
            else:
                info.size = len(content)
            tar.addfile(info, io.BytesIO(content))
    return out.getvalue()


@contextlib.contextmanager
def half_import(daemon, name):
    """Yields the connection and the unsent rest of the archive."""
    archive, before = archive_of(("new", bytes(MIB))), len(stages(daemon))
    with contextlib.closing(Connection(daemon.sock)) as connection:
        connection.request("POST", f"/volumes/{name}/import?replace=1", archive[:MIB // 2],
                           {"Content-Length": len(archive)})
        wait_for("the import has begun", lambda: len(stages(daemon)) > before)
        yield connection, archive[MIB // 2:]


@contextlib.contextmanager
def stalled_export(daemon, name, *flags):
    with subprocess.Popen(command(daemon, "volume", "export", *flags, name), bufsize=0, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE) as process:
        yield process, process.stdout.read(1)


@pytest.fixture
def tmpfs(daemon):
    """Yields a function that puts the volumes on a tmpfs of the given size."""
    volumes = daemon.root / "data/volumes"

    def restart_after(*command):
        daemon.stop()  # It would exit if its volumes were replaced.
        subprocess.run([*command, volumes], check=True)
        daemon.start()

    yield lambda size: restart_after("mount", "-t", "tmpfs", "-o", f"size={size}", "none")
    restart_after("umount", "-l")


def populate(root):
    (root / "dir").mkdir()
    (root / "dir/older than the default ACL").write_text("x")
    (root / "dir" / os.fsdecode(b"\xff" + b"n" * 200)).touch()
    os.mkfifo(root / "dir/fifo")
    os.mknod(root / "device", stat.S_IFCHR | 0o640, os.makedev(1, 3))
    (root / "link").symlink_to("/missing")
    for name in "file", "dir/fifo", "link":
        os.chown(root / name, 3_000_000, 70, follow_symlinks=False)
        os.link(root / name, root / f"{name}.hard", follow_symlinks=False)
        os.setxattr(root / name, "trusted.note", b"\0\n", follow_symlinks=False)
    (root / "file").chmod(0o6751)
    os.setxattr(root / "file", "security.capability", struct.pack("<5I", 0x2000001, 1 << 10, 0, 0, 0))
    for name, offsets in ("sparse", (0, MIB)), ("tail", (4 * MIB,)), ("hole", ()):
        with open(root / name, "wb") as file:
            file.truncate(4 * MIB)
            for offset in offsets:
                os.pwrite(file.fileno(), b"data", offset)
    os.utime(root / "hole", ns=(0, -1_250_000_000))
    os.chown(root, 999, 999)
    for path in root, root / "dir":
        os.setxattr(path, "user.empty", b"")
        os.setxattr(path, "system.posix_acl_access", ACL)
        os.setxattr(path, "system.posix_acl_default", ACL)


@pytest.mark.parametrize("where", ["local", "node"])
def test_a_copy_is_exact(swarm, name, where, tmp_path):
    node = ["--node", shoal(swarm, "node", "ls", "-q").strip()] if where == "node" else []
    root = create(swarm, name, "--label", "a=b", content=os.urandom(3 * LIMIT_TRANSFER_WINDOW + 1))
    populate(root)
    shoal(swarm, "volume", "export", *node, "-o", tmp_path / "a.tar", name)
    shoal(swarm, "volume", "import", *node, "-i", tmp_path / "a.tar", f"{name}-copy")
    assert describe(data_of(swarm, f"{name}-copy")) == describe(root)
    assert (data_of(swarm, f"{name}-copy") / "sparse").stat().st_blocks < 1024
    assert shoal(swarm, "volume", "ls", "--all-nodes", "-f", f"name={name}-", "--format",
                 "{{.Node}} {{.Labels}}").decode() == f"{socket.gethostname()} a=b\n"
    subprocess.run(["tar", "--compare", "--numeric-owner", "-f", tmp_path / "a.tar", "-C", root], check=True)


@slow
def test_a_file_with_more_holes_than_a_map_holds_is_copied(daemon, name, tmpfs):
    tmpfs("1g")  # a disk can take minutes to discard so many extents
    root = create(daemon, name)
    with open(root / "file", "wb") as file:
        for block in range(16400):
            os.pwrite(file.fileno(), b"x", block * 8192)
    shoal(daemon, "volume", "import", f"{name}-copy", data=shoal(daemon, "volume", "export", name))
    assert describe(data_of(daemon, f"{name}-copy")) == describe(root)


@slow
def test_a_truncated_or_corrupt_archive_changes_nothing(daemon, name):
    root = create(daemon, name, content=b"content" * 100)
    before, archive = describe(root), shoal(daemon, "volume", "export", name)
    cuts = range(0, len(archive), 512)
    for bad in [*(archive[:cut] for cut in cuts), *(archive[:cut] + bytes(1024) for cut in cuts[:-2]), archive[:-1],
                archive.replace(b"content", b"Content", 1), archive + archive, gzip.compress(archive)[:-4],
                archive_of(("a", b"1"), ("b", b"2"))[:1024], b"text" * MIB]:
        for target in name, "absent":
            shoal(daemon, "volume", "import", "--replace", target, data=bad, error="cannot import volume")
    assert describe(root) == before and not stages(daemon) and not data_of(daemon, "absent").parent.exists()


@slow
def test_an_archive_cannot_write_outside_the_volume(daemon, name, tmp_path):
    (tmp_path / "file").write_text("outside")
    before, link = describe(tmp_path), ("link", tarfile.SYMTYPE, str(tmp_path))
    for members in ([("../volume.json", b"x")], [link, ("link/file", b"x")], [link, ("link/new/file", b"x")],
                    [("hard", tarfile.LNKTYPE, "../volume.json")], [link, ("hard", tarfile.LNKTYPE, "link/file")],
                    [("hard", tarfile.LNKTYPE, f"{tmp_path}/file")], [(".", *link[1:])]):
        shoal(daemon, "volume", "import", name, data=archive_of(*members), error="cannot import volume")
    shoal(daemon, "volume", "import", "../up", data=archive_of(("a", b"")), error="invalid characters")
    shoal(daemon, "volume", "export", "../volumes", error="no such volume")
    shoal(daemon, "volume", "import", name, data=archive_of(
        (f"{tmp_path}/file", b"x"), ("link", tarfile.SYMTYPE, f"{tmp_path}/file"), ("link", b"x")))
    assert describe(tmp_path) == before


@slow
def test_files_are_replaced_only_on_request_and_never_under_a_container(daemon, name):
    root, archive = create(daemon, name, "--label", "a=b"), gzip.compress(archive_of(("new", b"1")))
    os.chown(root, 70, 70)
    shoal(daemon, "volume", "import", name, data=bytes(8 * MIB), error="it is not empty; use --replace")
    shoal(daemon, "volume", "import", "--replace", "--node", "", name, data=archive, error="name is empty")
    for mode in "ro", "rw":
        daemon.run("rm", "-f", name)
        shoal(daemon, "run", "-d", "--name", name, "-v", f"{name}:/d:{mode}", IMAGE, "sleep", "1000")
        shoal(daemon, "volume", "import", "--replace", name, data=archive, error=f"container {name} is using it")
        shoal(daemon, "volume", "export", name, error="or use --live" if mode == "rw" else None)
        shoal(daemon, "volume", "export", "--live", name)
    shoal(daemon, "stop", "-t", "0", name)
    shoal(daemon, "volume", "import", "--replace", name, data=archive)
    shoal(daemon, "start", name)
    assert shoal(daemon, "exec", name, "ls", "/d") == b"new\n" and root.stat().st_uid == 70
    assert json.loads(shoal(daemon, "volume", "inspect", name))[0]["Labels"] == {"a": "b"}


@slow
def test_nothing_uses_or_removes_a_volume_during_its_import(daemon, name):
    root = create(daemon, name)
    shoal(daemon, "create", "--name", name, "-v", f"{name}:/d:ro", IMAGE, "true")
    with half_import(daemon, name) as (connection, rest), half_import(daemon, "absent"):
        shoal(daemon, "start", name, error="is being imported")
        shoal(daemon, "cp", f"{name}:/d", "-", error="is being imported")
        shoal(daemon, "rm", name)
        shoal(daemon, "create", "-v", "absent:/d", IMAGE, "true", error="is being imported")
        for verb in "rm", "export", "import":
            shoal(daemon, "volume", verb, name, error="import in progress")
        shoal(daemon, "volume", "prune", "-af")
        assert os.listdir(root) == ["file"]
        connection.send(rest)
        assert connection.getresponse().status == 204
    wait_for("the abandoned import is removed", lambda: not stages(daemon))
    assert os.listdir(root) == ["new"] and not data_of(daemon, "absent").exists()


@slow
def test_a_slow_reader_holds_back_an_export_and_its_writers(daemon, name):
    root = create(daemon, name, content=b"x" * 32 * MIB)
    with stalled_export(daemon, name) as (process, first):
        assert_stays("the export waits", lambda: daemon.run("volume", "rm", name).returncode, 1)
        shoal(daemon, "run", "--rm", "-v", f"{name}:/d", IMAGE, "true", error="is being exported")
        shoal(daemon, "run", "--rm", "-v", f"{name}:/d:ro", IMAGE, "true")
        os.truncate(root / "file", 0)
        rest, error = process.communicate(timeout=60)
    assert process.returncode == 1 and b"the archive is incomplete" in error and len(rest) < 8 * LIMIT_TRANSFER_WINDOW
    assert "file was truncated while it was being read" in daemon.log.read_text()
    assert error.endswith(b"file was truncated while it was being read\n")
    shoal(daemon, "volume", "import", "absent", data=first + rest, error="cannot import volume")
    shoal(daemon, "volume", "export", "-o", "/dev/full", name, error="cannot write /dev/full")


@slow
def test_a_volume_can_be_exported_once_its_service_is_scaled_to_0(swarm, name):
    shoal(swarm, "service", "create", "--name", name, "--no-resolve-image", "--update-monitor=100ms",
          "--stop-grace-period=3s", "--mount", f"src={name},dst=/d", IMAGE, "sh", "-c", "trap '' TERM; sleep 1000")
    assert b"still stopping" in shoal(swarm, "service", "scale", f"{name}=0")
    shoal(swarm, "volume", "export", name)
    shoal(swarm, "service", "rm", name)


@slow
def test_concurrent_transfers_are_limited(daemon):
    with contextlib.ExitStack() as stack:
        for i in range(LIMIT_VOLUME_TRANSFERS):
            stack.enter_context(half_import(daemon, f"many{i}"))
        shoal(daemon, "volume", "import", "more", error="too many exports and imports")
    wait_for("the imports are removed", lambda: not stages(daemon))


@slow
@pytest.mark.parametrize("stop", [kill, lambda daemon: daemon.stop()], ids=["kill", "stop"])
def test_a_daemon_that_exits_leaves_the_volume_as_it_was(daemon, name, stop):
    before = describe(create(daemon, name))
    create(daemon, f"{name}-large", content=b"x" * 16 * MIB)
    with half_import(daemon, name), stalled_export(daemon, f"{name}-large") as (export, _):
        stop(daemon)
        daemon.start()
        assert b"the archive is incomplete" in export.communicate(timeout=60)[1]
    wait_for("the import is removed", lambda: not stages(daemon))
    assert describe(data_of(daemon, name)) == before


@slow
def test_a_full_disk_leaves_the_volume_as_it_was(daemon, name, tmpfs):
    tmpfs("8m")
    before = describe(create(daemon, name))
    shoal(daemon, "volume", "import", "--replace", name, data=archive_of(("new", b"x" * 32 * MIB)),
          error="No space left")
    assert describe(data_of(daemon, name)) == before and not stages(daemon)


@slow
def test_an_idle_client_loses_its_claim(tmp_path_factory, monkeypatch):
    monkeypatch.setenv("SHOAL_TEST_TIMERS", "transfer-idle=3s")  # instead of LIMIT_TRANSFER_IDLE_MS
    with own_daemon(tmp_path_factory.mktemp("idle")) as daemon, half_import(daemon, "idle") as (connection, rest):
        wait_for("the volume is free", lambda: daemon.run("create", "-v", "idle:/d", IMAGE).returncode == 0)
        connection.send(rest[:1])
        assert b"idle for 3 seconds" in connection.getresponse().read()


@slow
def test_an_admin_token_transfers_over_tls(tmp_path_factory):
    content = os.urandom(8 * MIB)
    with scopelib.manager(tmp_path_factory.mktemp("tls"), image=False) as host:
        admin, query = host.caller("admin"), f"node={socket.gethostname()}"
        with admin.open("POST", f"/volumes/data/import?{query}", archive_of(("file", content))) as response:
            assert response.status == 204
        with admin.open("POST", f"/volumes/data/export?{query}") as response, \
                tarfile.open(fileobj=io.BytesIO(response.read())) as tar:
            assert tar.getnames() == [".", "./file", "."] and tar.extractfile("./file").read() == content


@slow
def test_volumes_outside_the_data_root_are_refused(daemon, tmp_path):
    plugin = Plugin(plugin_root(daemon.root / "exec") / SOCKETS / "fake.sock", tmp_path)
    plugin.start()
    shoal(daemon, "volume", "create", "-d", "fake", "remote")
    shoal(daemon, "volume", "create", "-o", "type=tmpfs", "-o", "device=tmpfs", "memory")
    for verb in "export", "import":
        shoal(daemon, "volume", verb, "remote", error="the plugin fake")
        shoal(daemon, "volume", verb, "memory", error='option "device"')
    shoal(daemon, "volume", "rm", "remote", "memory")
    plugin.stop()
