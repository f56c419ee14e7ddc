"""
Unusual tars on every way into a container, and the limits of reading them.

test_layer_differential.py compares many more shapes with dockerd.
"""

import bz2
import gzip
import io
import json
import lzma
import struct
import tarfile
import zlib

import apilib
import differentiallib
import imagelib
import layershapes
import needs
import pytest
from differentiallib import NAME, base_layer, digest, directory, hardlink, image_archive, member, tar
from enginelib import IMAGE
from layershapes import BIND_SERVICE, pax, raw, xattrs, zstd

pytestmark = [*needs.ENGINE, pytest.mark.slow]

LIMIT_TAR_HEADER = 1 << 20
LIMIT_TAR_EXTENSIONS = 256
LIMIT_TAR_EXTENTS = 1 << 20
LIMIT_TAR_WINDOW_LOG = 29

# It ends with the last byte of its last file.
ODD = b"".join([
    directory("t"), member("t/a", b"z" * 700, mtime=1.5), hardlink("t/b", "t/a", size=700, mode=0o750, uid=9),
    member("t/x/../owner", uid=2**32 - 1), member("t/tag\U000e0041"),
    layershapes.sparse_member("t/hole", [(2, b"x")], 4),
    pax(b"SCHILY.acl.access=user::rw-,user:5:rwx,group::r--,mask::rwx,other::r--") + member("t/acl", mode=0o674),
    member("t/last", b"hello")[:-507]])
PLAIN = tar(member("plain"))
COMPRESSIONS = {"plain": bytes, "gzip": lambda data: layershapes.gzip_member(data, b"extra", b"name"),
                "zstd": lambda data: layershapes.skippable(b"x") + zstd(data, f"--long={LIMIT_TAR_WINDOW_LOG}"),
                "bzip2": bz2.compress, "xz": lzma.compress}


def members_of(data):
    with tarfile.open(fileobj=io.BytesIO(data)) as archive:
        return {m.name: (m, archive.extractfile(m).read() if m.isfile() else None) for m in archive}


def assert_odd_files(daemon, container):
    got = members_of(imagelib.get(daemon, f"/containers/{container}/archive?path=/t"))
    assert {name[2:]: (m.mode, m.uid, content) for name, (m, content) in got.items() if name != "t"} == {
        "a": (0o750, 9, b"z" * 700), "b": (0o750, 9, None), "owner": (0o644, 0, b""), "tag\U000e0041": (0o644, 0, b""),
        "hole": (0o644, 0, b"\0\0x\0"), "acl": (0o674, 0, b""), "last": (0o644, 0, b"hello")}


def post(daemon, path, data, method="POST"):
    response = apilib.request(daemon, method, path, data, {"Content-Type": "application/x-tar"})
    assert response.status == 200 and b'"error' not in response.data, response.data


def create(daemon, name, image):
    apilib.call(daemon, "POST", f"/containers/create?name={name}", {"Image": image, "Cmd": ["none"]})


def by_load(daemon, blob):
    assert differentiallib.load(daemon, image_archive((ODD, blob))) is None


def by_import(daemon, blob):
    post(daemon, f"/images/create?fromSrc=-&repo={NAME}", blob)


def by_add(daemon, blob):
    post(daemon, f"/build?t={NAME}&nocache=1", tar(member("Dockerfile", b"FROM scratch\nADD f /"), member("f", blob)))


@pytest.mark.parametrize("compression", COMPRESSIONS)
@pytest.mark.parametrize("way", [by_load, by_import, by_add, "cp"])
def test_an_odd_tar_arrives_by_every_way(daemon, name, way, compression):
    blob = COMPRESSIONS[compression](ODD)
    if way != "cp":
        way(daemon, blob)
    create(daemon, name, IMAGE if way == "cp" else NAME)
    if way == "cp":
        post(daemon, f"/containers/{name}/archive?path=/", blob, "PUT")
    assert_odd_files(daemon, name)
    apilib.call(daemon, "DELETE", f"/containers/{name}")
    apilib.request(daemon, "DELETE", f"/images/{NAME}")


@pytest.mark.parametrize("compress", [lzma.compress, bz2.compress])
@pytest.mark.parametrize("layer", [ODD, tar(member("f", b"old"), member("f", b"new"))], ids=["recipe", "no-recipe"])
def test_a_layer_without_a_media_type_is_saved_as_its_tar(daemon, layer, compress):
    archive = image_archive((layer, compress(layer)))
    saved = differentiallib.observe(daemon, archive, lambda _: imagelib.saved(daemon, NAME))
    assert imagelib.files(saved)["blobs/" + digest(layer).replace(":", "/")] == layer


def test_layers_stack_as_in_docker(daemon):
    shapes = layershapes.file_shapes() | layershapes.whiteout_shapes()
    layers = [*shapes["missing parents"], *shapes["aufs links"], *shapes["whiteout opaque attribute"]]
    files = differentiallib.observe(daemon, image_archive(base_layer(), *layers), differentiallib.files)
    assert (files[b"own"]["mode"], files[b"own"]["owner"]) == ("drwxr-xr-x", (0, 0))
    assert files[b"a"]["content"] == b"body"
    assert [path for path in files if path.startswith(b"d/")] == [b"d/new"]


def test_hard_links_repeat_the_capabilities(daemon, name):
    """Docker changes the owner for each link, which clears them."""
    def capable(data):
        return {path[2:] for path, (m, _) in members_of(data).items() if "xattr" in json.dumps(m.pax_headers)}

    files = tar(xattrs({"security.capability": BIND_SERVICE}) + member("t/a"), hardlink("t/b", "t/a"))
    by_add(daemon, files)
    create(daemon, name, NAME)
    saved = imagelib.files(imagelib.saved(daemon, NAME))
    assert capable(saved[json.loads(saved["manifest.json"])[0]["Layers"][0]]) == {"a", "b"}
    assert capable(imagelib.get(daemon, f"/containers/{name}/export")) == {"a", "b"}
    assert capable(imagelib.get(daemon, f"/containers/{name}/archive?path=/t")) == {"a", "b"}


def xz_with_window(data, log):
    """Edits the header of the first block, because compressing with such a window takes gigabytes."""
    blob = bytearray(lzma.compress(data, preset=0))
    blob[16] = (log - 12) * 2
    blob[20:24] = struct.pack("<I", zlib.crc32(blob[12:20]))
    return data, bytes(blob)


def many_extents(count):
    lines = b"%d\n" % count + b"0\n0\n" * count
    return tar(pax(b"GNU.sparse.major=1", b"GNU.sparse.minor=0") + member("f", lines + bytes(-len(lines) % 512)))


@pytest.mark.parametrize("layer, limit, text", [
    (lambda n: tar(raw("L", b"f".ljust(n, b"\0"), type=b"L"), member("f")), LIMIT_TAR_HEADER, "header is too large"),
    (lambda n: tar(pax(b"a=b") * n, member("f")), LIMIT_TAR_EXTENSIONS, "too many extended headers"),
    (many_extents, LIMIT_TAR_EXTENTS, "too many extents"),
    (lambda n: (PLAIN, zstd(PLAIN, f"--long={n}")), LIMIT_TAR_WINDOW_LOG, "more than 512 MiB of memory"),
    (lambda n: xz_with_window(PLAIN, n), LIMIT_TAR_WINDOW_LOG, "more than 512 MiB of memory"),
], ids=["header", "extensions", "extents", "zstd", "xz"])
def test_limits(daemon, layer, limit, text):
    assert text in differentiallib.observe(daemon, image_archive(layer(limit + 1)), lambda _: "")
    assert differentiallib.observe(daemon, image_archive(layer(limit)), lambda _: "loaded") == "loaded"


def test_compressed_data_may_end_early_only_if_a_digest_vouches_for_it(daemon):
    layer = tar(member("cut"))
    blob = gzip.compress(layer)[:-8]
    assert differentiallib.observe(daemon, image_archive((layer, blob)), lambda _: "loaded") == "loaded"
    assert "digest mismatch" in differentiallib.load(daemon, image_archive((layer, gzip.compress(layer, 0)[:527])))
    assert b"unexpected end of file" in apilib.request(daemon, "POST", "/images/create?fromSrc=-", blob).data
