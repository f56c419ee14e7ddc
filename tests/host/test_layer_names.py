"""Names in layers are bytes on every path in and out, and a layer does not decide who may enter "/"."""

import io
import os
import subprocess
import tarfile
from pathlib import Path

import imagelib
import needs
import pytest
from enginelib import IMAGE

pytestmark = needs.ENGINE

NAMES = [name.encode() for name in ("e\u0301", "\u00e9", "\u1112\u1161\u11ab" * 20, "a %41")] + [
    b"latin-\xe9-e\xcc\x81", b"cesu-\xed\xa0\xbd\xed\xb8\x80"]


def header(name, kind=tarfile.REGTYPE, **fields):
    info = tarfile.TarInfo(name)
    info.type = kind
    for key, value in fields.items():
        setattr(info, key, value)
    return info.tobuf(tarfile.USTAR_FORMAT)


def padded(data):
    return data + bytes(-len(data) % 512)


def pax(records):
    """Writes an extended header as Go does: raw bytes, without hdrcharset."""
    text = b""
    for key, value in records.items():
        rest = b" %s=%s\n" % (key, value)
        text += next(b"%d%s" % (n, rest) for n in range(len(rest), len(rest) + 9) if len(str(n)) + len(rest) == n)
    return header("pax", tarfile.XHDTYPE, size=len(text)) + padded(text)


def import_image(daemon, name, members):
    busybox = Path("/bin/busybox").read_bytes()
    layer = members + header("busybox", size=len(busybox), mode=0o755) + padded(busybox) + bytes(1024)
    assert imagelib.shoal(daemon, "import", "-", name, input=layer).returncode == 0


def graph(daemon, name, part):
    """Returns a container's upper directory, or its top layer."""
    upper = daemon.root / "data/containers" / daemon.docker("inspect", "-f", "{{.Id}}", name) / "upper"
    return upper if part == "upper" else max(daemon.root.glob("data/layers/*"), key=lambda p: int(p.name)) / "diff"


def assert_names_on_disk(directory):
    root = os.fsencode(directory)
    for name in NAMES:
        file = root + b"/f/" + name
        assert Path(os.fsdecode(file)).read_bytes() == name
        assert os.getxattr(file, b"user." + name) == name
        assert os.readlink(root + b"/s/" + name) == name
        assert os.path.samefile(file, root + b"/h/" + name)


def assert_names_in_tar(data):
    with tarfile.open(fileobj=io.BytesIO(data), encoding="utf-8") as tar:
        for name in NAMES:
            text = name.decode("utf-8", "surrogateescape")
            assert tar.extractfile(f"h/{text}").read() == name
            assert tar.getmember(f"f/{text}").pax_headers[f"SCHILY.xattr.user.{text}"] == text
            assert tar.getmember(f"s/{text}").linkname == text


def test_names_are_bytes(daemon, name):
    members = b"".join(
        pax({b"path": b"f/" + n, b"SCHILY.xattr.user." + n: n}) + header("f", size=len(n)) + padded(n) +
        pax({b"path": b"s/" + n, b"linkpath": n}) + header("s", tarfile.SYMTYPE, linkname="x") +
        pax({b"path": b"h/" + n, b"linkpath": b"f/" + n}) + header("h", tarfile.LNKTYPE, linkname="x") for n in NAMES)
    import_image(daemon, name, members)
    saved = imagelib.saved(daemon, name)
    assert any(blob.startswith(members) for blob in imagelib.files(saved).values())
    daemon.docker("rmi", name)
    list(daemon.client().api.load_image(saved))
    daemon.docker("create", "--name", name, name, "/busybox", "true")
    assert_names_on_disk(graph(daemon, name, "layer"))
    assert_names_in_tar(imagelib.shoal(daemon, "export", name).stdout)


def test_commit_keeps_names(daemon, name):
    daemon.docker("create", "--name", name, IMAGE, "true")
    root = os.fsencode(graph(daemon, name, "upper"))
    for directory in b"/f", b"/s", b"/h":
        os.mkdir(root + directory)
    for n in NAMES:
        Path(os.fsdecode(root + b"/f/" + n)).write_bytes(n)
        os.setxattr(root + b"/f/" + n, b"user." + n, n)
        os.symlink(n, root + b"/s/" + n)
        os.link(root + b"/f/" + n, root + b"/h/" + n)
    os.setxattr(root + b"/f", "user.a=b", b"\0value")
    os.chown(root + b"/f", 3_000_000, 4_000_000)
    os.utime(root + b"/f", (2**33, 2**33))
    daemon.docker("commit", name)
    layer = graph(daemon, name, "layer")
    assert_names_on_disk(layer)
    assert os.getxattr(layer / "f", "user.a=b") == b"\0value"
    about = (layer / "f").stat()
    assert (about.st_uid, about.st_gid, about.st_mtime) == (3_000_000, 4_000_000, 2**33)


def root_of(daemon, name):
    return daemon.docker("start", "-a", name)


STAT_ROOT = ["/busybox", "stat", "-c", "%a %u:%g", "/"]


@pytest.mark.parametrize("mode", [0o700, 0o777])
def test_a_layer_does_not_change_the_root_directory(daemon, name, mode):
    import_image(daemon, name, header("./", tarfile.DIRTYPE, mode=mode, uid=7, gid=8))
    daemon.docker("create", "--name", name, "-u", "1000", name, *STAT_ROOT)
    assert root_of(daemon, name) == "755 0:0"


def test_root_directories_that_an_earlier_release_has_created(daemon, name):
    import_image(daemon, name, header(name))
    daemon.docker("create", "--name", name, name, *STAT_ROOT)
    layer, upper = graph(daemon, name, "layer"), graph(daemon, name, "upper")
    subprocess.run(["install", "-d", "-m", "700", "-o", "7", layer, upper], check=True)
    assert daemon.docker("run", "--rm", "-u", "1000", name, *STAT_ROOT) == "755 0:0"
    assert root_of(daemon, name) == "755 0:0"
    upper.chmod(0o750)  # as the container itself might
    assert root_of(daemon, name) == "750 0:0"
