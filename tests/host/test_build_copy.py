"""COPY, ADD and WORKDIR: the files, owners and modes that they produce, and their errors."""

import io
import os
import subprocess
import tarfile

import needs
import outside
import pytest
from apilib import Dockerd
from buildlib import CLIENTS, build, cached_steps, image_files, write_tree
from enginelib import IMAGE, TOP
from registrylib import host_in_memory

pytestmark = needs.ENGINE + needs.SHOAL + [pytest.mark.slow]

DIR, FILE = "dir 755 0:0", "644 0:0 "
APP_DIR = "dir 755 1200:1300"
TREE = {"sub": "dir 750 0:0", "sub/c.md": FILE + "c", "link": "0:0 -> run.sh", "run.sh": "755 0:0 #!"}
ARCHIVE = {"d": "dir 711 5:6", "d/f": "4755 5:6 f", "d/h": "4755 5:6 f", "d/l": "5:6 -> /x", "p": DIR,
           "p/q": "600 5:6 q"}
PREPARE = ("RUN mkdir -p /etc /s/d && echo app:x:1200:1300::/: >>/etc/passwd && echo web:x:1400: >>/etc/group"
           " && cd /s/d && printf f >f && ln f h && mkfifo -m 640 p && mknod -m 600 null c 1 3 && ln -s /s/d/f l"
           " && chown -h 7:8 . f l && chmod 6750 f && chmod 1700 .")

# Each case runs in a directory of its own, which "@" stands for. It maps to all that the directory then contains.
CASES = {
    "COPY a.txt @/new": {"new": FILE + "a"},
    "COPY a.txt @/x/y/": {"x": DIR, "x/y": DIR, "x/y/a.txt": FILE + "a"},
    "COPY a.txt @": {"a.txt": FILE + "a"},
    "COPY ../../a.txt /b.txt ./": {"a.txt": FILE + "a", "b.txt": FILE + "b"},
    "COPY tree .": TREE,
    "COPY tree/sub new": {"new": DIR, "new/c.md": FILE + "c"},
    "COPY tree/* ./": {"c.md": FILE + "c", "link": "755 0:0 #!", "run.sh": "755 0:0 #!"},
    "COPY t*/*/?.md [a].txt none* ./": {"c.md": FILE + "c", "a.txt": FILE + "a"},
    "COPY none* x/": {},
    "COPY *.txt last": {"last": FILE + "b"},
    "COPY to-a to-sub ./": {"to-a": FILE + "a", "c.md": FILE + "c"},
    "COPY to-sub/*.md ./": {"c.md": FILE + "c"},
    "COPY foreign .": {"foreign": FILE + "x"},
    "COPY --chown=app a.txt x/y": {"x": APP_DIR, "x/y": "644 1200:1300 a"},
    "COPY --chown=app:web tree/sub x": {"x": "dir 755 1200:1400", "x/c.md": "644 1200:1400 c"},
    "COPY --chown=1200 a.txt .": {"a.txt": "644 1200:1200 a"},
    "COPY --chown=5:web a.txt .": {"a.txt": "644 5:1400 a"},
    "COPY --chmod=600 a.txt ./": {"a.txt": "600 0:0 a"},
    "COPY --chmod=4755 --chown=1:2 a.txt .": {"a.txt": "4755 1:2 a"},
    "COPY --from=base /s .": {"d": "dir 1700 7:8", "d/f": "6750 7:8 f", "d/h": "6750 7:8 f", "d/p": "fifo 640 0:0",
                              "d/null": "char 600 0:0", "d/l": "7:8 -> /s/d/f"},
    "COPY --from=base s/d/l .": {"l": "6750 7:8 f"},
    "COPY --from=base --chown=app /s/d/f .": {"f": "6750 1200:1300 f"},
    "RUN mkdir real && ln -s @/real l\nCOPY a.txt l": {"real": DIR, "l": "0:0 -> @/real", "real/a.txt": FILE + "a"},
    "RUN ln -s x/y l\nCOPY a.txt l": {"l": "0:0 -> x/y", "x": DIR, "x/y": FILE + "a"},
    "RUN ln -s ../../..@/x l\nCOPY tree/sub l/": {"l": "0:0 -> ../../..@/x", "x": DIR, "x/c.md": FILE + "c"},
    "RUN mkdir -m 700 sub && ln -s /etc/passwd run.sh && chown 3 sub\nCOPY tree .": TREE,
    "RUN mkdir -m 700 x && chown 3 x\nCOPY --chown=9 tree/sub x": {"x": "dir 700 3:0", "x/c.md": "644 9:9 c"},
    "COPY <<END x/file\ntext\nEND": {"x": DIR, "x/file": FILE + "text\n"},
    "COPY --chmod=755 --chown=app <<one <<two ./\n1\none\n2\ntwo": {"one": "755 1200:1300 1\n",
                                                                    "two": "755 1200:1300 2\n"},
    "COPY --link a.txt x/": {"x": DIR, "x/a.txt": FILE + "a"},
    "COPY --link --chown=app a.txt x/": {"x": APP_DIR, "x/a.txt": "644 1200:1300 a"},
    "COPY --link --chown=1:2 a.txt ./": {"a.txt": "644 1:2 a"},
    "COPY --link a.txt @": {"a.txt": FILE + "a"},
    "COPY --link none* x/": {},
    "COPY --link a.txt tree/sub @": {"a.txt": FILE + "a", "c.md": FILE + "c"},
    "RUN mkdir -m 1777 x\nCOPY --link a.txt x/": {"x": "dir 1777 0:0", "x/a.txt": FILE + "a"},
    "RUN mkdir x && ln -s x l\nCOPY --link a.txt l/": {"x": DIR, "l": "0:0 -> x", "x/a.txt": FILE + "a"},
    "RUN mkdir -m 700 p\nADD --link archive .": {**ARCHIVE, "p": "dir 700 0:0"},
    **{f"ADD archive{suffix} .": ARCHIVE for suffix in ("", ".gz", ".bz2", ".xz")},
    "ADD archive.x? a.txt ./": {**ARCHIVE, "a.txt": FILE + "a"},
    "ADD tree/sub not-an-archive.tar.gz ./": {"c.md": FILE + "c", "not-an-archive.tar.gz": FILE + "text"},
    "WORKDIR x/y": {"x": DIR, "x/y": DIR},
    "USER app\nWORKDIR x/y\nUSER root": {"x": APP_DIR, "x/y": APP_DIR},
    "RUN ln -s real l\nWORKDIR l/x": {"l": "0:0 -> real", "real": DIR, "real/x": DIR},
}
NOT_CLASSIC = {"COPY none* x/", "COPY --link none* x/", "COPY *.txt last"}  # see test_build_classic_rules.py
# dockerd 26.1 is too old for these.
NEWER_CASES = {
    "COPY a.txt x/.": {"x": DIR, "x/a.txt": FILE + "a"},
    "COPY --chmod=770 a.txt x/y/": {"x": "dir 770 0:0", "x/y": "dir 770 0:0", "x/y/a.txt": "770 0:0 a"},
    "COPY --chmod=700 tree x": {"x": "dir 700 0:0", "x/sub": "dir 700 0:0", "x/sub/c.md": "700 0:0 c",
                                "x/run.sh": "700 0:0 #!", "x/link": TREE["link"]},
    "COPY --link --chmod=4777 a.txt x/": {"x": "dir 777 0:0", "x/a.txt": "4777 0:0 a"},
    "COPY --chmod=go= a.txt x/": {"x": DIR, "x/a.txt": "600 0:0 a"},
    "COPY --chmod=go-rX,u+x tree .": {**TREE, "sub": "dir 700 0:0", "sub/c.md": "700 0:0 c", "run.sh": "700 0:0 #!"},
    "COPY --parents tree/sub/c.md a.txt ./": {"tree": DIR, "tree/sub": TREE["sub"], "tree/sub/c.md": FILE + "c",
                                              "a.txt": FILE + "a"},
    "COPY --parents tree/./**/*.md ./": {"sub": TREE["sub"], "sub/c.md": FILE + "c"},
    "COPY --exclude=**/*.md --exclude=link tree .": {"sub": TREE["sub"], "run.sh": TREE["run.sh"]},
    "COPY --exclude=* --exclude=!sub/c.md tree .": {"sub": TREE["sub"], "sub/c.md": FILE + "c"},
    "COPY --exclude=a* *.txt ./": {"b.txt": FILE + "b"},
    "ADD --chown=app archive x": {"x": APP_DIR, **{f"x/{path}": text.replace("5:6", "1200:1300")
                                                   for path, text in ARCHIVE.items()}},
}
ERRORS = {
    "COPY missing /": '"/missing": not found',
    "COPY a.txt/x /": "not found",
    "COPY to-host /": "not found",
    "COPY tree /bin/sh": "cannot copy to non-directory",
    "RUN mkdir /x && ln -s /tmp /x/sub\nCOPY tree /x": "cannot copy to non-directory",
    "RUN mkdir /x && ln -s /tmp /x/sub\nCOPY --link tree /x": "cannot copy to non-directory",
    "RUN mkdir -p /x/run.sh\nCOPY tree /x": "cannot replace",
    "COPY a.txt /bin/sh/x": "ot a directory",
    "WORKDIR /bin/sh/x": "ot a directory",
    "COPY missing/* /": "missing",
    "ADD truncated /": "",
}


def archive_of(members, compression=""):
    """Returns a tar archive of (name, type, mode, content or link target) that belong to 5:6."""
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode=f"w:{compression}") as archive:
        for name, kind, mode, text in members:
            member = tarfile.TarInfo(name)
            member.type, member.mode, member.uid, member.gid = kind, mode, 5, 6
            member.size, member.linkname = (len(text), "") if member.isreg() else (0, text)
            archive.addfile(member, io.BytesIO(text.encode()))
    return data.getvalue()


def make_context(directory):
    members = [("./", tarfile.DIRTYPE, 0o700, ""), ("d", tarfile.DIRTYPE, 0o711, ""),
               ("d/f", tarfile.REGTYPE, 0o4755, "f"), ("d/h", tarfile.LNKTYPE, 0o4755, "d/f"),
               ("d/l", tarfile.SYMTYPE, 0o777, "/x"), ("/p/q", tarfile.REGTYPE, 0o600, "q")]
    write_tree(directory, {
        "a.txt": "a", "b.txt": "b", "foreign": "x", "tree/run.sh": "#!", "tree/sub/c.md": "c",
        "not-an-archive.tar.gz": "text", "truncated": archive_of([("f", tarfile.REGTYPE, 0o644, "x" * 9000)])[:4096],
        **{f"archive.{kind}".rstrip("."): archive_of(members, kind) for kind in ("", "gz", "bz2", "xz")}})
    (directory / "tree").chmod(0o755)
    (directory / "tree/sub").chmod(0o750)
    os.chown(directory / "foreign", 1000, 1000)
    host_file = write_tree(directory.parent / "host", {"file": "outside"}) / "file"
    for link, target in {"tree/link": "run.sh", "to-a": "/a.txt", "to-sub": "tree/sub", "to-host": host_file}.items():
        (directory / link).symlink_to(target)
    return directory


@pytest.fixture
def context(tmp_path):
    return make_context(tmp_path / "context")


@pytest.fixture(scope="module")
def dockerd(tmp_path_factory):
    peer = Dockerd(tmp_path_factory.mktemp("peer"), outside.docker_26())
    subprocess.run([TOP / "deploy/mkimage", IMAGE, peer.root / "image.tar"], check=True, timeout=60)
    peer.start()
    try:
        peer.docker("load", "-i", str(peer.root / "image.tar"))
        yield peer
    finally:
        peer.run("system", "prune", "-af", timeout=300)
        peer.close()


def described(member):
    owner = f"{member.uid}:{member.gid}"
    if member.issym():
        return f"{owner} -> {member.linkname}"
    if "content" in member.pax_headers:
        return f"{member.mode & 0o7777:o} {owner} {member.pax_headers['content'].decode()}"
    return f"{'dir' if member.isdir() else 'fifo' if member.isfifo() else 'char'} {member.mode & 0o7777:o} {owner}"


def check_cases(daemon, context, cases, client):
    """Builds all cases as one image, and compares each case's directory with the table."""
    steps = [f"WORKDIR /c{i}\n" + case.replace("@", f"/c{i}") for i, case in enumerate(cases)]
    write_tree(context, {"Dockerfile": "\n".join([f"FROM {IMAGE} AS base", PREPARE, "FROM base", *steps, ""])})
    build(daemon, context, "-t", "cases", client=client)
    files = image_files(daemon, "cases")
    found = {case: {name.partition("/")[2]: described(member).replace(f"/c{i}", "@")
                    for name, member in files.items() if name.partition("/")[0] == f"c{i}"}
             for i, case in enumerate(cases)}
    assert {case: found[case] for case in cases if found[case] != {"": DIR, **cases[case]}} == {}
    assert all(member.islnk() for name, member in files.items() if name.endswith("/d/h"))


def check_errors(daemon, context, client):
    for case, message in ERRORS.items():
        write_tree(context, {"Dockerfile": f"FROM {IMAGE}\n{case}\n"})
        assert message in build(daemon, context, client=client, fails=True), case


@pytest.mark.parametrize("client", CLIENTS[:3])
def test_cases(daemon, context, client):
    cases = {case: files for case, files in CASES.items() if client != "classic" or case not in NOT_CLASSIC}
    check_cases(daemon, context, cases, client)
    check_cases(daemon, context, NEWER_CASES, client)


def test_errors(daemon, context):
    check_errors(daemon, context, "shoal")
    write_tree(context, {"Dockerfile": "FROM scratch\nCOPY --chmod=x+u a.txt /\n"})
    assert "invalid chmod parameter" in build(daemon, context, fails=True)


@pytest.mark.peers
def test_dockerd_gives_the_same(dockerd, context):
    check_cases(dockerd, context, CASES, "buildx")
    check_errors(dockerd, context, "buildx")


@pytest.mark.parametrize("client", ["shoal", "classic"])
@pytest.mark.parametrize("step, message", [
    ("COPY --chown=nobody:7 a.txt /", "--chown=nobody:7 names a user or group that the image lacks"),
    ("COPY --link --chown=7:staff a.txt /", "--chown=7:staff names a user or group that the image lacks"),
    ("ADD --chmod=700 archive /", "cannot apply --chmod to the members of the archive /archive"),
    ("ADD --exclude=d archive /", "cannot apply --exclude to the members of the archive /archive")])
def test_an_option_that_cannot_be_applied_is_refused(daemon, context, client, step, message):
    write_tree(context, {"Dockerfile": f"FROM scratch\n{step}\n"})
    assert message in build(daemon, context, client=client, fails=True)


def test_a_cached_linked_layer_is_only_used_where_it_fits(daemon, context):
    step = "ADD --link archive /"
    write_tree(context, {"Dockerfile": f"FROM {IMAGE}\nARG MODE N\nRUN mkdir -m $MODE /p; echo $N >/n\n{step}\n"})
    for n, (mode, cached) in enumerate([("755", False), ("700", False), ("755", True)]):
        output = build(daemon, context, "-t", "linked", "--build-arg", f"MODE={mode}", "--build-arg", f"N={n}")
        assert (step in cached_steps(output)) == cached
        assert described(image_files(daemon, "linked")["p"]) == f"dir {mode} 0:0"


@pytest.mark.parametrize("client", CLIENTS[:2])
def test_only_selected_files_invalidate_a_step(daemon, context, client):
    steps = ["COPY *.txt /", "COPY --exclude=sub tree /t", "COPY tree /u"]
    write_tree(context, {"Dockerfile": "\n".join(["FROM scratch", *steps, ""])})
    build(daemon, context, client=client)
    os.utime(context / "a.txt", (1, 1))
    write_tree(context, {"tree/sub/c.md": "changed"})
    assert cached_steps(build(daemon, context, client=client)) == set(steps[:2])
    assert cached_steps(build(daemon, context, client=client)) == set(steps)


def test_an_archive_stays_in_its_destination(daemon, tmp_path):
    context = write_tree(tmp_path / "context", {
        "links": archive_of([("up", tarfile.SYMTYPE, 0o777, "../.."), ("up/f", tarfile.REGTYPE, 0o644, ""),
                             ("host", tarfile.SYMTYPE, 0o777, str(tmp_path)), ("host/g", tarfile.REGTYPE, 0o644, "")]),
        "dots": archive_of([("../f", tarfile.REGTYPE, 0o644, "")]),
        "Dockerfile": "FROM scratch\nARG NAME\nADD $NAME /x/y/\n"})
    build(daemon, context, "-t", "links", "--build-arg", "NAME=links")
    assert {"x/y/f", f"x/y{tmp_path}/g"} <= set(image_files(daemon, "links")) and not (tmp_path / "g").exists()
    assert "outside of the destination" in build(daemon, context, "--build-arg", "NAME=dots", fails=True)


def test_large_files_zstd_and_capabilities(daemon, tmp_path):
    capability = bytes.fromhex("0100000200040000000000000000000000000000")  # cap_net_bind_service=ep
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as archive:
        member = tarfile.TarInfo("server")
        member.pax_headers = {"SCHILY.xattr.security.capability": capability.decode()}
        archive.addfile(member)
    tar, large = data.getvalue(), bytes(range(251)) * 20000
    # A Zstandard frame with a window of 128 KiB and one raw block (RFC 8878, section 3.1.1).
    zstd = b"\x28\xb5\x2f\xfd\x00\x38" + (len(tar) << 3 | 1).to_bytes(3, "little") + tar
    build(daemon, write_tree(tmp_path, {"large": large, "archive": zstd, "Dockerfile": (
        "FROM scratch AS one\nADD large archive /\nFROM scratch\nCOPY --from=one --chown=1:2 / /x\n")}), "-t", "large")
    files = image_files(daemon, "large")
    assert files["x/large"].pax_headers["content"] == large
    assert files["x/server"].pax_headers["SCHILY.xattr.security.capability"].encode() == capability


def test_a_deep_tree(daemon, tmp_path):
    path = "a/" * 120
    build(daemon, write_tree(tmp_path, {"Dockerfile": (
        f"FROM {IMAGE} AS deep\nRUN mkdir -p /s/{path} && touch /s/{path}f\n"
        f"FROM {IMAGE}\nCOPY --from=deep /s /d\nRUN test -f /d/{path}f\n")}))
    write_tree(tmp_path, {f"{path}f": "", "Dockerfile": f"FROM scratch\nCOPY a /{path}\n"})
    assert "directories deep" in build(daemon, tmp_path, fails=True)


def test_a_full_disk_fails_only_the_step(tmp_path):
    context = write_tree(tmp_path / "context", {
        "bomb": archive_of([("f", tarfile.REGTYPE, 0o644, "x" * (40 << 20))], "gz"), "large": "x" * (12 << 20)})
    with host_in_memory(tmp_path, "32m") as host:
        for step in ("ADD bomb /", "COPY large /a/\nCOPY large /b"):
            write_tree(context, {"Dockerfile": f"FROM scratch\n{step}\n"})
            assert "No space left on device" in build(host, context, fails=True)
        build(host, write_tree(context, {"Dockerfile": "FROM scratch\nCOPY bomb /\n"}))
