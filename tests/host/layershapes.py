"""
Layers of unusual shapes, for comparison with dockerd.

A shape is the list of layers above base_layer(). A layer is a tar, or a pair of a tar and its compressed form.
dockerd refuses a layer that has a name twice, but "f", "/f" and "../f" count as different names.
"""

import bz2
import gzip
import lzma
import struct
import subprocess
import tarfile
import zlib

from differentiallib import MTIME, directory, hardlink, member, symlink, tar

GNU, USTAR = tarfile.GNU_FORMAT, tarfile.USTAR_FORMAT
LONG = "/".join(["d" * 90] * 3) + "/" + "f" * 200
# The offset and size of each field of a header block.
FIELDS = {"name": (0, 100), "mode": (100, 8), "uid": (108, 8), "gid": (116, 8), "size": (124, 12), "mtime": (136, 12),
          "type": (156, 1), "magic": (257, 8), "major": (329, 8), "minor": (337, 8), "prefix": (345, 155),
          "extents": (386, 97), "realsize": (483, 12), "trailer": (508, 4)}
BIND_SERVICE = struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0)
# The owner and user 5 have rwx, and the others r.
ACL = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in
                                      [(1, 7, -1), (2, 7, 5), (4, 4, -1), (16, 7, -1), (32, 4, -1)])


def raw(name, data=b"", form=USTAR, signed=False, **fields):
    """Returns a member whose header has the given bytes in its fields."""
    whole = bytearray(member(name, data, form))
    for field, value in fields.items():
        at, size = FIELDS[field]
        whole[at:at + size] = value.ljust(size, b"\0")
    whole[148:156] = b" " * 8
    whole[148:155] = b"%06o\0" % sum(struct.unpack("512b" if signed else "512B", whole[:512]))
    return bytes(whole)


def pax(*records, flag=b"x", name="PaxHeader"):
    """Returns an extended header with the given records, which are b"KEY=VALUE"."""
    def framed(record):
        size = len(record) + 2
        return b"%d %s\n" % (size + len(str(size + len(str(size)))), record)

    return raw(name, b"".join(map(framed, records)), type=flag)


def xattrs(values):
    return pax(*(b"SCHILY.xattr.%s=%s" % (name.encode(), value) for name, value in values.items()))


def node(name, kind, major=0, minor=0, **fields):
    return member(name, type=kind, devmajor=major, devminor=minor, **fields)


def gzip_member(data, extra=None, name=None, comment=None, header_crc=False):
    flags = header_crc << 1 | (extra is not None) << 2 | (name is not None) << 3 | (comment is not None) << 4
    header = b"\x1f\x8b\x08" + bytes([flags]) + bytes(6)
    header += b"" if extra is None else struct.pack("<H", len(extra)) + extra
    header += b"".join(text + b"\0" for text in (name, comment) if text is not None)
    header += struct.pack("<H", zlib.crc32(header) & 0xffff) if header_crc else b""
    return header + gzip.compress(data, 0)[10:]


def zstd(data, *flags):
    return subprocess.run(["zstd", "-qc", *flags], input=data, capture_output=True, check=True, timeout=60).stdout


def skippable(data, kind=0):
    return struct.pack("<II", 0x184d2a50 + kind, len(data)) + data


def header_shapes():
    def each_kind(form):
        return [tar(directory("d", form=form, mode=0o750, uid=3), member("d/f", b"text", form, uid=4, gid=5),
                    symlink("d/s", "f", form=form), hardlink("d/h", "d/f", form=form, uid=4, gid=5))]

    after = member("after", b"after")
    return {
        "ustar": each_kind(USTAR),
        "gnu": each_kind(GNU),
        "pax": each_kind(tarfile.PAX_FORMAT),
        "v7": [tar(raw("d/", type=b"\0", magic=b"", mode=b"   755 "), raw("d/f", b"v7", type=b"\0", magic=b""),
                   raw("g", magic=b"", prefix=b"ignored"), raw("c", type=b"3", magic=b"", major=b"1", minor=b"3"))],
        "star": [tar(raw("f", prefix=b"p" * 131 + b"00000000001 00000000002 ", trailer=b"tar"))],
        "ustar prefix": [tar(member("p" * 150 + "/" + "n" * 100, b"x", USTAR), raw("f", prefix=b"/a/"))],
        "gnu times in the prefix": [tar(raw("f", form=GNU, prefix=b"00000000001\0" * 2))],
        "gnu prefix of old go": [tar(raw("f", form=GNU, prefix=b"usr/share"))],
        "file with a slash": [tar(raw("f/", b"x"), directory("d//"), after)],
        "old directory with a size": [tar(raw("d/", type=b"\0", size=b"1000"), after)],
        "signed checksum": [tar(raw("\xe9\xe9", b"x", signed=True))],
        "padded numbers": [tar(raw("f", b"12345", mode=b"\0 644 \0", uid=b"", gid=b"        ", size=b"000000000005"))],
        "type bits in the mode": [tar(raw("f", mode=b"0040644"), raw("d", type=b"5", mode=b"0100755"))],
        "sizes without content": [tar(member("f", b"z" * 700, mtime=1.5), hardlink("h", "f", size=700),
                                      directory("d", size=4096), symlink("s", "f", size=1),
                                      node("p", tarfile.FIFOTYPE, size=9), after)],
        "base-256": [tar(member("f", b"x", GNU, uid=3000000, gid=2**32 - 2, mtime=2**33),
                         raw("g", b"abc", size=b"\x80" + bytes(10) + b"\3"), after)],
        "odd owners": [tar(member("a", uid=2**32 - 1, gid=2**32 - 1, mode=0o4755), member("b", uid=2**32 + 7),
                           member("c", form=GNU, uid=-2), member("d", uid=7, uname="root", gname="nobody"))],
        "odd times": [tar(*(pax(b"mtime=" + text) + member(f"f{i}") for i, text in enumerate(
            [b"0", b"-1", b"-1.5", b"1.123456789123", b"5.", b"+7", b"4102444800", b"9300000000", b"99999999999999"])),
            member("g", form=GNU, mtime=-5), directory("d", mtime=-5), symlink("s", "g", mtime=-5.25),
            pax(b"atime=1", b"ctime=2") + member("h"))],
        "long names": [tar(member(LONG, b"pax"), member("g" + LONG, b"gnu", GNU), symlink("s", LONG),
                           symlink("t", LONG, form=GNU), hardlink("h", LONG), hardlink("i", "g" + LONG, form=GNU))],
        "longest names": [tar(member("/".join(["n" * 255] * 15), b"x"), symlink("s", "t" * 4095))],
        "deep": [tar(member("d/" * 127 + "f"))],
        "names are bytes": [tar(*(member(name, name.encode(errors="surrogateescape"), form) + symlink(
            name + "l", name, form=form) for form in (tarfile.PAX_FORMAT, GNU) for name in (
            f"{form}{text}" for text in ["e\u0301", "\xe9", "\u1112\u1161\u11ab", "\udce9\udcff", "a\U000e0041", "a\nb",
                                         "a\\b", " ", "c:d", "\x1b[m"])))],
        "declared character set": [tar(pax(b"hdrcharset=ISO-IR 8859 1 1998", b"path=\xe9") + member("f"))],
        "name like bzip2 later": [tar(member("a"), member("BZh91AY&SY"))],
        "unclean names": [tar(directory("d"), member("d/../a"), member("/b"), member("./d/.//c"), member("/../e"),
                              member("../f"), member("x/y/../../../../g"), hardlink("h", "/d/../../a"),
                              member("..."), member("..a"))],
        "global headers": [tar(pax(b"uid=9", b"path=other", b"mtime=1", flag=b"g"), member("f"), pax(b"path=lost"),
                               pax(b"comment=x", flag=b"g", name="2"), member("g"), pax(flag=b"g", name="3"))],
        "pax overrides": [tar(pax(b"size=3") + raw("f", b"abc", size=b"0"), pax(b"path=", b"uid=") + member("g", uid=4),
                              pax(b"path=a", b"path=b") + member("h"), pax(b"uid=1") + pax(b"gid=2") + member("i"),
                              pax(b"path=j", b"path=") + member("k"), pax() + member("l"),
                              pax(b"VENDOR.key=\0=\n", b"SCHILY.fflags=schg", b"SCHILY.realsize=9") + member("m"))],
        "pax and gnu names": [tar(pax(b"path=pax") + raw("L", b"gnu\0junk", type=b"L") + member("f"),
                                  raw("L", b"first", type=b"L") + pax(b"path=second") + member("g"),
                                  raw("L", b"", type=b"L") + member("h"))],
        "largest pax header": [tar(pax(b"comment=" + b"x" * ((1 << 20) - 17)) + member("f"))],
        "sparse 0.0": [tar(pax(b"GNU.sparse.size=9000", b"GNU.sparse.numblocks=2", b"GNU.sparse.offset=10",
                               b"GNU.sparse.numbytes=3", b"GNU.sparse.offset=8000", b"GNU.sparse.numbytes=2")
                           + member("f", b"abcde"), after)],
        "sparse 0.1": [tar(pax(b"GNU.sparse.size=9000", b"GNU.sparse.numblocks=3", b"GNU.sparse.name=real",
                               b"GNU.sparse.map=0,3,5,0,8998,2") + member("f", b"abcde"), after)],
        "sparse 1.0": [tar(sparse_member("many", [(i * 1000, b"%d" % i) for i in range(300)], 400000),
                           sparse_member("hole", [], 5000), after)],
        "sparse of an unknown version": [tar(pax(b"GNU.sparse.major=2", b"GNU.sparse.name=x") + member("f", b"1"))],
    }


def sparse_member(name, extents, size):
    lines = b"%d\n" % len(extents) + b"".join(b"%d\n%d\n" % (at, len(data)) for at, data in extents)
    content = lines + bytes(-len(lines) % 512) + b"".join(data for _, data in extents)
    return pax(b"GNU.sparse.major=1", b"GNU.sparse.minor=0", b"GNU.sparse.name=" + name.encode(),
               b"GNU.sparse.realsize=%d" % size) + member("GNUSparseFile.0/f", content)


def old_sparse_member(name, extents, size):
    """Returns a member of type 'S' with between 5 and 25 extents."""
    fields = [b"%011o\0%011o\0" % (at, len(data)) for at, data in extents]
    whole = raw(name, b"".join(data for _, data in extents), GNU, type=b"S", extents=b"".join(fields[:4]) + b"\1",
                realsize=b"%011o" % size)
    return whole[:512] + b"".join(fields[4:]).ljust(512, b"\0") + whole[512:]


KINDS = {"file": lambda name: member(name, b"new"), "directory": lambda name: directory(name, mode=0o711),
         "symlink": lambda name: symlink(name, "target"), "fifo": lambda name: node(name, tarfile.FIFOTYPE),
         "device": lambda name: node(name, tarfile.CHRTYPE, 1, 3), "hardlink": lambda name: hardlink(name, "target")}


def file_shapes():
    pairs = [(f"{old}-{new}", old, new) for old in KINDS for new in KINDS]
    olds = [member("target"), *(KINDS[old](name) + (member(f"{name}/in") if old == "directory" else b"")
                                for name, old, _ in pairs)]
    news = [KINDS[new](f"/{name}") for name, _, new in pairs]
    capable = xattrs({"security.capability": BIND_SERVICE})
    return {
        "devices": [tar(node("c", tarfile.CHRTYPE, 1, 3, mode=0o666), node("b", tarfile.BLKTYPE, 4095, 2**20 - 1),
                        node("p", tarfile.FIFOTYPE, 1, 2, uid=3), node("big", tarfile.BLKTYPE, 4097, 2**20 + 1),
                        node("zero", tarfile.BLKTYPE), hardlink("h", "c"))],
        "special modes": [tar(*(member(f"f{mode:o}", mode=mode, uid=1, gid=2) + directory(f"d{mode:o}", mode=mode)
                                for mode in (0, 0o4755, 0o2755, 0o2644, 0o1777, 0o7777)),
                              symlink("s", "f0", mode=0o600, uid=3))],
        "setgid parent": [tar(directory("d", mode=0o2775, gid=7), member("d/implied/deeper/f"), directory("d/e"),
                              member("d/g", gid=2**32 - 1))],
        "attributes": [tar(xattrs({"user.a": b"\0\xff\n", "user.empty": b"", "user.\xe9 %41": b"1"}) + member("f"),
                           xattrs({"user.d": b"1"}) + directory("d"), xattrs({"user.e": b"2"}) + directory("/d"),
                           xattrs({"user.s": b"1"}) + symlink("s", "f"), xattrs({"user.h": b"1"}) + hardlink("h", "f"),
                           pax(b"LIBARCHIVE.xattr.user.b=YQ") + member("g"))],
        "capabilities": [tar(capable + member("f", b"x", uid=5, mode=0o4755),
                             capable + hardlink("h", "f", uid=5, mode=0o4755),
                             capable + member("g"), hardlink("i", "g", uid=6))],
        "acls": [tar(xattrs({"system.posix_acl_access": ACL}) + member("f", mode=0o640),
                     xattrs({"system.posix_acl_access": ACL}) + node("p", tarfile.FIFOTYPE),
                     xattrs({"system.posix_acl_default": ACL}) + directory("d"), member("d/f"), directory("d/e"),
                     member("d/implied/f"),
                     pax(b"SCHILY.acl.access=user::rw-,user:5:rwx,group::r--,mask::rwx,other::r--")
                     + member("text", mode=0o674))],
        "root": [tar(directory("./", mode=0o700, uid=4), member("./f")), tar(directory("/", mode=0o777), member("g"))],
        "root of another type": [tar(member(".", b"content"), member("f")), tar(symlink("./", "bin")),
                                 tar(member("a/.."))],
        "missing parents": [tar(directory("tmp", mode=0o1777), directory("own", mode=0o700, uid=5), member("own/old")),
                            tar(member("tmp/f"), member("own/a/b"), member("late/f"), directory("late", mode=0o710))],
        "replaced in one layer": [tar(*olds, *news)],
        "replaced in the next layer": [tar(*olds), tar(member("target"), *news)],
        "replaced target of a link": [tar(member("f", b"old"), hardlink("h", "f"), member("/f", b"new"))],
        "metadata of hard links": [tar(member("f", mode=0o4755), hardlink("h", "f", mode=0o750, uid=9, mtime=5),
                                       symlink("s", "f"), hardlink("t", "s", mode=0o600, uid=3),
                                       hardlink("i", "h", mode=0o4711, uid=9))],
        "link in a lower layer": [tar(member("f", b"old"), hardlink("h", "f")), tar(member("f", b"new"))],
        "through links of the layer": [tar(directory("usr"), directory("usr/lib"), symlink("lib", "usr/lib"),
                                           symlink("abs", "/usr"), symlink("usr/up", "../../../usr"), member("lib/a"),
                                           member("abs/lib/b"), member("usr/up/new/c"), hardlink("h", "lib/a"),
                                           directory("lib/d", mode=0o700))],
        "through links of a lower layer": [tar(member("usr/lib/old"), member("usr/lib/gone"), symlink("lib", "usr/lib"),
                                               symlink("run", "/var/run"), member("file")),
                                           tar(member("lib/new"), member("run/pid"), member("file/in"))],
        "aufs links": [tar(directory(".wh..wh.plnk"), member(".wh..wh.plnk/1.2", b"body"), member(".wh..wh.aufs"),
                           hardlink("a", ".wh..wh.plnk/1.2"), directory(".wh..wh.orph"))],
        "deepest stack": [tar(member(f"d/{i}", b"%d" % i), member(f"d/.wh.{i - 2}"), member("top", b"%d" % i))
                          for i in range(120)],
        "repeated layer": [tar(member("f")), tar(member(".wh.f")), tar(member("f")), tar(member("f"))],
    }


def whiteout_shapes():
    below = tar(directory("d"), member("d/old"), directory("d/sub"), member("d/sub/old"), member("f"), member("g"),
                symlink("s", "d"))
    above = {
        "of each type": [member(".wh.d"), member(".wh.f"), member(".wh.s")],
        "in other forms": [member(".wh.f", b"content"), hardlink(".wh.g", ".wh.f"), directory(".wh.d"),
                           symlink(".wh.s", "x")],
        "of nothing": [member(".wh.none"), member("new/.wh.none"), member("d/.wh..wh.none")],
        "as a device": [node("f", tarfile.CHRTYPE), hardlink("g", "f"), member("s"), node("/s", tarfile.CHRTYPE)],
        "before a file": [member(".wh.f"), member("f", b"new"), member(".wh.d"), symlink("d", "f")],
        "before a directory": [member(".wh.d"), directory("d"), member("d/new")],
        "below a lower link": [member("s/.wh.old")],
        "as a parent": [member(".wh.d/f")],
        "opaque first": [directory("d"), member("d/.wh..wh..opq"), member("d/new"), member("d/sub/new")],
        "opaque last": [member("d/sub/new"), member("d/.wh..wh..opq"), directory("d", mode=0o700)],
        "opaque as a directory": [directory("d/.wh..wh..opq")],
        "opaque with a whiteout": [member("d/.wh..wh..opq"), member("d/.wh.old")],
        "opaque root": [member(".wh..wh..opq"), member("new")],
        "opaque attribute": [xattrs({"trusted.overlay.opaque": b"y"}) + directory("d"), member("d/new")],
        "opaque attribute unset": [xattrs({"trusted.overlay.opaque": b"n"}) + directory("d"), member("d/new")],
    }
    return {f"whiteout {name}": [below, tar(*members), tar(member("d/later") if "each" in name else b"")]
            for name, members in above.items()}


def ending_shapes():
    last = member("f", b"hello")
    return {"empty": [tar(), b"", bytes(512), bytes(10240), (b"", gzip.compress(b""))],
            "no end marker": [last], "half an end marker": [last + bytes(512)], "no padding": [last[:517]],
            "half the padding": [last[:600]], "dangling extension": [last + pax(b"path=x")],
            "garbage after the end": [tar(last) + b"garbage" * 50000],
            "second archive": [tar(last) + tar(member("ignored"))]}


def compression_shapes():
    """Each shape has a tar of its own, so that no engine can reuse a layer."""
    def halves(compress, between=b""):
        return lambda data: compress(data[:700]) + between + compress(data[700:])

    def across_blocks(data):
        padding = (256 << 10) - 20 - len(gzip_member(data, extra=b""))
        return gzip_member(data, extra=bytes(padding)) + gzip_member(b"", b"e" * 26, b"name", b"comment")

    forms = {"gzip": gzip.compress, "gzip members": halves(gzip.compress, gzip.compress(b"")),
             "gzip header fields": halves(lambda data: gzip_member(data, b"extra", b"name", b"", True)),
             "gzip header across blocks": across_blocks, "zstd": zstd, "zstd frames": halves(zstd, skippable(b"x")),
             "zstd skippable frames": lambda data: skippable(b"", 15) + zstd(data) + skippable(bytes(300000)),
             "zstd long window": lambda data: zstd(data, "--long=29"), "bzip2": bz2.compress,
             "bzip2 streams": halves(bz2.compress), "xz": lzma.compress, "xz streams": halves(lzma.compress, bytes(4)),
             "gzip without its trailer": lambda data: gzip.compress(data)[:-8],
             "xz without its end": lambda data: lzma.compress(data)[:-3],
             "gzip before garbage": lambda data: gzip.compress(data) + b"\x1f garbage" * 9,
             "zstd before garbage": lambda data: zstd(data) + b"garbage" * 9,
             "bzip2 before garbage": lambda data: bz2.compress(data) + b"garbage" * 9,
             "xz before garbage": lambda data: lzma.compress(data) + b"garbage" * 9,
             "gzip wrong checksum": lambda data: gzip.compress(data)[:-8] + bytes(8)}
    tars = {name: tar(member("name", name.encode()), member("fill", bytes(range(256)) * 800)) for name in forms}
    twice = tar(member("f", b"old"), member("/f", b"new"))
    return {"xz without a recipe": [(twice, lzma.compress(twice))],
            **{name: [(tars[name], compress(tars[name]))] for name, compress in forms.items()}}


def shapes():
    return {**header_shapes(), **file_shapes(), **whiteout_shapes(), **ending_shapes(), **compression_shapes()}


def broken_shapes():
    """Returns shapes that both engines refuse."""
    whole = tar(member("f", b"x" * 1000))
    layers = {
        "text": b"not a tar" * 100, "cut in a header": whole[:300], "cut in the content": whole[:1000],
        "wrong checksum": b"g" + whole[1:], "data in the end marker": member("f") + bytes(512) + member("g"),
        "invalid number": tar(raw("f", mode=b"9")), "negative size": tar(pax(b"size=-1") + member("f")),
        "invalid record": tar(raw("x", b"9 path=a\n\0", type=b"x"), member("f")),
        "NUL in a path": tar(pax(b"path=a\0b") + member("f")), "invalid time": tar(pax(b"mtime=1e3") + member("f")),
        "huge pax header": tar(pax(b"comment=" + b"x" * (1 << 20)) + member("f")),
        "unknown type": tar(raw("f", type=b"Z")), "long component": tar(member("n" * 256)),
        "overlapping extents": tar(sparse_member("f", [(0, b"abc"), (1, b"d")], 9)),
        "link to nothing": tar(hardlink("h", "f")), "link to a lower layer": tar(hardlink("h", "bin/busybox")),
        "link to a directory": tar(directory("d"), hardlink("h", "d")), "empty symlink": tar(symlink("s", "")),
        "link to itself": tar(member("f"), hardlink("f", "f")), "below a file": tar(member("f"), member("f/g")),
        "link loop": tar(symlink("s", "s"), member("s/f")), "whiteout without a name": tar(member("d/.wh.")),
        "invalid capability": tar(xattrs({"security.capability": b"x"}) + member("f")),
        "cut gzip": (whole, gzip.compress(whole, 0)[:1000]), "cut xz": (whole, lzma.compress(whole)[:40]),
        "cut bzip2": (whole, bz2.compress(whole)[:40]), "zstd window": (whole, zstd(whole, "--long=30")),
    }
    return {name: [layer] for name, layer in layers.items()}


def random_layer(rng):
    """Returns a layer that dockerd accepts. Its few names collide with each other and with those of other layers."""
    kinds, members, names = {}, [], set()

    for _ in range(rng.randrange(30)):
        parts = rng.choices(["a", "b", "e\u0301", "n" * 120], k=rng.randint(1, 3))
        path, parents = "/".join(parts), ["/".join(parts[:i]) for i in range(1, len(parts))]
        name = rng.choice(["", "/", "../"]) + path
        kind = rng.choice(["file", "file", "directory", "symlink", "hardlink", "fifo", "whiteout", "opaque"])
        targets = [other for other, was in kinds.items() if was == "file" and other != path]
        is_directory = kind in ("directory", "opaque")
        if name in names or any(kinds.get(parent, "directory") != "directory" for parent in parents):
            continue
        if path in kinds and (kind in ("whiteout", "opaque") or kinds[path] == "directory" and not is_directory):
            continue
        if kind == "hardlink" and not targets:
            continue
        names.add(name)
        fields = {"form": rng.choice([GNU, tarfile.PAX_FORMAT]), "mode": rng.randrange(0o10000),
                  "uid": rng.choice([0, 1000, 2**31]), "gid": rng.randrange(3), "mtime": MTIME - rng.randrange(99) / 4}
        members.append({
            "file": lambda: member(name, rng.randbytes(rng.choice([0, 1, 511, 512, 513, 70000])), **fields),
            "directory": lambda: directory(name, **fields),
            "symlink": lambda: symlink(name, rng.choice(["a", "/b", "..", "none"]), **fields),
            "hardlink": lambda: hardlink(name, rng.choice(targets), **fields),
            "fifo": lambda: node(name, tarfile.FIFOTYPE, **fields),
            "whiteout": lambda: member("/".join([*parts[:-1], ".wh." + parts[-1]])),
            "opaque": lambda: member(f"{name}/.wh..wh..opq"),
        }[kind]())
        kinds.update({**dict.fromkeys(parents, "directory"), path: "directory" if is_directory else kind})
    data = b"".join(members) + bytes(rng.choice([0, 512, 1024]))
    return data, rng.choice([bytes, gzip.compress, bz2.compress, zstd])(data)
