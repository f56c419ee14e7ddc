"""`docker cp`: HEAD, GET and PUT /containers/{id}/archive."""

import concurrent.futures
import http.client
import os
import random
import re
import subprocess
import tarfile
import time
from pathlib import Path

import needs
import pytest
from copylib import (MTIME, archive, begin_put, connect, contents, directory, file, get, hardlink, member, put, read,
                     request, response, stat, symlink, target)
from enginelib import IMAGE, kill
from waiting import chosen_seed, wait_for

pytestmark = needs.ENGINE
OK = (200, "")
BIG = random.Random(chosen_seed()).randbytes(3_000_001)
CAPABILITY = "\x01\x00\x00\x02\x00\x20" + "\x00" * 14  # cap_net_raw=ep


def create(daemon, name, *flags, state="running", command=("sleep", "1000")):
    daemon.docker("create", "--name", name, "--network", "none", "--stop-timeout", "0", *flags, IMAGE, *command)
    for step in {"created": [], "running": ["start"], "paused": ["start", "pause"], "exited": ["start", "stop"]}[state]:
        daemon.docker(step, name)


@pytest.fixture(scope="module")
def shared(daemon):
    create(daemon, "shared", "--tmpfs", "/mem:size=1m", "--user", "nobody")
    return "shared"


@pytest.fixture
def place(daemon, shared, request):  # pylint: disable=redefined-outer-name
    """A new directory in the shared container."""
    name = re.sub(r"\W", "_", request.node.name)[:100]
    assert put(daemon, shared, "/tmp", archive(directory(name))) == OK
    return f"/tmp/{name}"


def wait_idle(daemon):
    """Waits until nothing is mounted or left for any stopped container."""
    running = set(daemon.docker("ps", "-q", "--no-trunc").split())
    wait_for("the runtime directories are gone",
             lambda: {path.name for path in daemon.root.glob("exec/containers/*")} <= running)


@pytest.mark.parametrize("state", ["created", "running", "paused", "exited"])
def test_files_go_in_and_out_with_the_docker_cli(daemon, name, tmp_path, state):
    source, bound = tmp_path / "source", tmp_path / "bound"
    (source / "sub").mkdir(parents=True)
    bound.mkdir()
    (source / "sub/big").write_bytes(BIG)
    (source / "link").symlink_to("sub/big")
    create(daemon, name, "-v", f"{bound}:/bound", "-v", "/volume", state=state)
    for where in ("/tmp", "/volume", "/bound"):
        daemon.docker("cp", str(source), f"{name}:{where}/in")
    assert (bound / "in/link").read_bytes() == BIG
    daemon.docker("cp", f"{name}:/volume/in", str(tmp_path / "out"))
    assert (tmp_path / "out/link").is_symlink() and (tmp_path / "out/link").read_bytes() == BIG
    assert {"/bound/in/sub/big", "/volume/in/sub/big", "/tmp/in/sub/big"} <= set(get(daemon, name, "/"))
    changes = daemon.docker("diff", name).splitlines()
    assert "A /tmp/in/sub/big" in changes and "A /volume/in" not in changes
    wait_idle(daemon)
    daemon.docker("unpause" if state == "paused" else "start", name)
    daemon.docker("exec", name, "cmp", "/tmp/in/link", "/volume/in/link")


def test_metadata_and_every_type_survive(daemon, shared, place):
    long = "d/" + "é" * 100
    members = [directory("d", mode=0o2750, uid=5, gid=6),
               file("d/f", mode=0o4711, uid=3_000_000, gid=8, pax_headers={
                   "SCHILY.xattr.security.capability": CAPABILITY, "SCHILY.xattr.trusted.overlay.opaque": "y"}),
               member("d/h", tarfile.LNKTYPE, linkname="d/f", mode=0o4711, uid=3_000_000, gid=8),
               symlink("d/s", "/" + "x" * 200), file(long), file("d/\udcff", b""),
               member("d/null", tarfile.CHRTYPE, devmajor=1, devminor=3, mode=0o666), member("d/p", tarfile.FIFOTYPE)]
    assert put(daemon, shared, place, archive(*members)) == OK
    got = get(daemon, shared, f"{place}/d")
    assert set(got) == {info.name for info, _ in members}
    for info, _ in members:
        fields = ["type", "linkname", "mtime", "devmajor", "devminor"]
        fields += [] if info.islnk() or info.issym() else ["mode", "uid", "gid", "size"]
        assert [getattr(got[info.name], key) for key in fields] == [getattr(info, key) for key in fields], info.name
    assert {key: value for key, value in got["d/f"].pax_headers.items() if "xattr" in key} == {
        "SCHILY.xattr.security.capability": CAPABILITY}


def test_paths_are_described_and_named_as_by_docker(daemon, shared, place):
    assert put(daemon, shared, place, archive(directory("d"), file("d/f", mode=0o4644), symlink("l", "m"),
                                              symlink("m", f"/../..{place}/d"), symlink("gone", "m/x/../y"),
                                              symlink("loop", "loop"))) == OK
    assert stat(daemon, shared, f"{place}/l/f") == {
        "name": "f", "size": 4, "mode": 1 << 23 | 0o644, "mtime": "2020-09-13T12:26:40Z", "linkTarget": ""}
    link = stat(daemon, shared, f"{place}/l")
    assert (link["mode"], link["linkTarget"]) == (1 << 27 | 0o777, f"{place}/d")
    assert stat(daemon, shared, f"{place}/gone")["linkTarget"] == f"{place}/d/y"
    assert stat(daemon, shared, "/../..")["name"] == "/"
    for path, names in {"d": ["d", "d/f"], "d/.": [".", "./f"], "l": ["l"], "l/": ["l", "l/f"], "l/.": [".", "./f"],
                        "d/../d/f": ["f"], "d/./": [".", "./f"]}.items():
        assert list(get(daemon, shared, f"{place[1:]}/{path}")) == names
    for path, status in {"none": 404, "gone/": 404, "d/f/": 400, "d/f/x": 400, "loop": 400, "x" * 5000: 400}.items():
        assert stat(daemon, shared, f"{place}/{path}") == status, path


def test_errors_have_dockers_statuses(daemon, shared):
    assert [stat(daemon, "none", "/"), stat(daemon, shared, "")] == [404, 400]
    missing = request(daemon, "GET", shared, "/none")
    assert missing.status == 404 and b"Could not find the file /none in container shared" in missing.read()
    assert put(daemon, shared, "/none", archive(file("f", BIG)))[0] == 404
    assert put(daemon, shared, "/etc/passwd", archive()) == (400, '{"message":"extraction point is not a directory"}\n')
    assert put(daemon, shared, "/tmp", b"") == OK
    assert put(daemon, shared, "/tmp", BIG)[0] == 400


@pytest.mark.parametrize("size, early", [(0, 0), (4, 0), (4, 700), (4, None), (len(BIG), 1), (len(BIG), None)])
def test_http_1_0_works_as_nginx_sends_it(daemon, shared, place, size, early):
    """The first `early` bytes of the body arrive with the headers, and the rest once the daemon waits for it."""
    body = archive(file("f", BIG[:size])) if size else b""
    with connect(daemon) as s:
        s.sendall(f"PUT {target(shared, place)} HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n".encode()
                  + body[:early])
        if early is not None and body:
            assert stat(daemon, shared, place)
            s.sendall(body[early:])
        assert response(s) == OK
    with connect(daemon) as s:
        s.sendall(f"GET {target(shared, place + '/.')} HTTP/1.0\r\n\r\n".encode())
        head, data = s.makefile("rb").read().split(b"\r\n\r\n", 1)
    assert b" 200 OK" in head and b"chunked" not in head and len(data) % 512 == 0
    assert [info.pax_headers["data"] for info in contents(data).values()][1:] == [BIG[:size]] * bool(size)


def test_an_http_1_0_client_may_leave_at_any_time(daemon, shared, place):
    whole = f"PUT {target(shared, place)} HTTP/1.0\r\nContent-Length: 9999\r\n\r\n".encode() + archive(file("f"))[:514]
    for n in range(40):
        with connect(daemon) as s:
            s.sendall(whole)
            if n % 2:
                assert stat(daemon, shared, place)
    assert list(get(daemon, shared, f"{place}/.")) == ["."]


@pytest.mark.parametrize("state", ["created", "running"])
def test_read_only_roots_and_mounts_are_refused(daemon, name, tmp_path, state):
    create(daemon, name, "--read-only", "-v", f"{tmp_path}:/rw/ro:ro", "-v", "/rw", state=state)
    one = archive(file("f"))
    assert put(daemon, name, "/tmp", one) == (403, '{"message":"container rootfs is marked read-only"}\n')
    assert put(daemon, name, "/rw/ro", one) == (403, '{"message":"mounted volume is marked read-only"}\n')
    assert put(daemon, name, "/rw", archive(file("ro/f")))[0] == 403
    assert put(daemon, name, "/rw", archive(symlink("l", "/tmp"), file("l/f")))[0] == 403
    assert put(daemon, name, "/rw", one) == OK
    assert not list(tmp_path.iterdir())


def test_a_stopped_container_has_its_volume_subpaths_and_options(daemon, name, tmp_path):
    (tmp_path / "sub").mkdir()
    daemon.docker("volume", "create", "-o", "type=none", "-o", "o=bind", "-o", f"device={tmp_path}", name)
    daemon.client().api.create_container(IMAGE, name=name, host_config={"Mounts": [
        {"Type": "volume", "Source": name, "Target": "/v", "VolumeOptions": {"Subpath": "sub"}}]})
    assert put(daemon, name, "/v", archive(file("f"))) == OK
    assert (tmp_path / "sub/f").read_text() == "text"
    wait_for("the volume is unmounted", lambda: name not in Path("/proc/mounts").read_text())
    wait_idle(daemon)


def test_tmpfs_is_visible_and_the_kernels_file_systems_are_not(daemon, shared):
    assert put(daemon, shared, "/mem", archive(file("f"))) == OK
    assert daemon.docker("exec", shared, "cat", "/mem/f") == "text"
    names = set(get(daemon, shared, "/"))
    assert {"/mem/f", "/proc", "/sys", "/dev"} <= names
    assert not [name for name in names if name.startswith(("/proc/", "/sys/", "/dev/"))]
    for path in ("/proc/1/environ", "/sys/kernel"):
        assert stat(daemon, shared, path) == 404
    assert stat(daemon, shared, "/proc/1/root/etc") == 400
    assert put(daemon, shared, "/", archive(file("proc/sys/f")))[0] == 403


def test_directories_of_the_kernels_file_systems_are_not_changed_or_entered(daemon, shared):
    """An archive of a whole root has these directories."""
    proc, sys = directory("proc", mode=0o555), directory("sys", mode=0o555)
    assert put(daemon, shared, "/", archive(proc, sys)) == OK
    assert daemon.docker("exec", shared, "stat", "-c", "%Y", "/proc") != str(MTIME)
    status, text = put(daemon, shared, "/", archive(proc, directory("proc/none")))
    assert status == 403 and "cannot open the directory of proc/none" in text


def test_a_full_file_system_keeps_the_old_file(daemon, shared):
    assert put(daemon, shared, "/mem", archive(file("kept"))) == OK
    status, text = put(daemon, shared, "/mem", archive(file("kept", BIG)))
    assert status == 503 and "No space left" in text
    assert read(daemon, shared, "/mem/kept") == b"text"


def test_a_file_that_shrinks_is_padded(daemon, shared, place):
    assert put(daemon, shared, place, archive(file("a", BIG * 3), file("b"))) == OK
    download = request(daemon, "GET", shared, place)
    data = download.read(10_000)
    daemon.docker("exec", "-u", "0", shared, "truncate", "-s", "5000000", f"{place}/a")
    _, shrunk, after = contents(data + download.read()).values()
    assert shrunk.pax_headers["data"] == (BIG * 3)[:5_000_000].ljust(3 * len(BIG), b"\0")
    assert after.pax_headers["data"] == b"text"


def test_a_mount_point_is_not_replaced(daemon, shared):
    for path, one in (("/etc", file("hosts")), ("/", file("mem")), ("/etc", directory("hosts"))):
        status, text = put(daemon, shared, path, archive(one))
        assert status == 409 and "mount point" in text
    assert " /etc/hosts " in daemon.docker("exec", shared, "cat", "/proc/mounts")


def test_kinds_are_replaced_unless_that_is_forbidden(daemon, shared, place):
    assert put(daemon, shared, place, archive(file("d/sub/f"), file("f"), symlink("d/out", "/etc"))) == OK
    for one, text in ((file("d"), "cannot overwrite directory"), (directory("f"), "cannot overwrite non-directory")):
        status, said = put(daemon, shared, place, archive(one), noOverwriteDirNonDir="true")
        assert status == 500 and text in said
    assert put(daemon, shared, place, archive(file("d"), directory("f"), hardlink("d", "d"))) == OK
    assert {name: info.type for name, info in get(daemon, shared, f"{place}/.").items()} == {
        ".": tarfile.DIRTYPE, "./d": tarfile.REGTYPE, "./f": tarfile.DIRTYPE}
    assert stat(daemon, shared, "/etc/passwd")["size"]


def test_copy_uid_gid_gives_files_to_the_containers_user(daemon, shared, place):
    assert put(daemon, shared, place, archive(directory(".", uid=9), file("f", uid=7)), copyUIDGID="1") == OK
    got = get(daemon, shared, f"{place}/.")
    assert (got["."].uid, got["./f"].uid, got["./f"].gid) == (0, 65534, 65534)


@pytest.mark.parametrize("compression", ["gz", "bz2", "xz"])
def test_uploads_may_be_compressed(daemon, shared, place, compression):
    assert put(daemon, shared, place, archive(file("f", BIG[:300_000]), compression=compression)) == OK
    assert read(daemon, shared, f"{place}/f") == BIG[:300_000]


@pytest.mark.parametrize("length", [516, 600, 1024])
def test_an_archive_needs_no_padding_or_end_marker(daemon, shared, place, length):
    assert put(daemon, shared, place, archive(file("f"))[:515])[0] == 400
    assert put(daemon, shared, place, archive(file("f"))[:length]) == OK
    assert read(daemon, shared, f"{place}/f") == b"text"


def test_a_sparse_member_keeps_its_holes(daemon, shared, place, tmp_path):
    with open(tmp_path / "f", "wb") as sparse:
        sparse.seek(1 << 20)
        sparse.write(b"middle")
        sparse.truncate(2 << 20)
    assert put(daemon, shared, place, subprocess.check_output(["tar", "cS", "-C", tmp_path, "f"])) == OK
    assert read(daemon, shared, f"{place}/f") == (tmp_path / "f").read_bytes()


def test_chunks_of_any_size_are_decoded_and_garbage_is_refused(daemon, shared, place):
    def send(body):
        with connect(daemon) as s:
            s.sendall(f"PUT {target(shared, place)} HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n".encode()
                      + body)
            return response(s)[0]

    data, chunks, rng = archive(file("f", BIG[:400_000])), [], random.Random(chosen_seed())
    while data:
        n = min(len(data), rng.choice([1, 2, 31, 32, 33, 5000, 70_000]))
        chunks.append(b"%x;a=b\r\n%s\r\n" % (n, data[:n]))
        data = data[n:]
    assert send(b"".join(chunks) + b"0\r\nTrailer: x\r\n\r\n") == 200
    assert read(daemon, shared, f"{place}/f") == BIG[:400_000]
    for garbage in (b"-1\r\n", b"x\r\n", b"\r\n", b"f" * 17 + b"\r\n", b"1\r\nab\r\n", b"1" * 5000):
        assert send(garbage) == 400, garbage


def test_names_and_links_stay_inside_the_container(daemon, shared, place, tmp_path):
    (tmp_path / "secret").write_text("host")
    climb = "../" * 20 + str(tmp_path)[1:]
    for one in (file(f"{climb}/new"), file("a/../../new"), hardlink("h", f"{climb}/secret"),
                hardlink("h", tmp_path / "secret"), file(".")):
        assert put(daemon, shared, place, archive(one))[0] == 400, one[0].name
    assert put(daemon, shared, place, archive(
        file(f"{tmp_path}/absolute"), symlink("a", tmp_path), file("a/secret"), symlink("r", climb), file("r/new"),
        symlink("s", tmp_path / "secret"), file("s", b"replaced"), symlink("d", tmp_path), directory("d", mode=0o777),
        member("zero", tarfile.CHRTYPE, devmajor=1, devminor=5), file("zero", b"replaced"))) == OK
    assert read(daemon, shared, f"{tmp_path}/new") == read(daemon, shared, f"{place}/r/secret") == b"text"
    assert read(daemon, shared, f"{place}/{tmp_path}/absolute") == b"text"
    assert read(daemon, shared, f"{place}/s") == read(daemon, shared, f"{place}/zero") == b"replaced"
    assert os.listdir(tmp_path) == ["secret"] and (tmp_path / "secret").read_text() == "host"
    assert tmp_path.stat().st_mode & 0o777 == 0o700


@pytest.mark.slow
def test_a_directory_that_is_swapped_for_a_link_leads_nowhere_outside(daemon, name, tmp_path):
    """CVE-2018-15664 and CVE-2021-41089."""
    (tmp_path / "secret").write_text("host")
    before = tmp_path.stat(), (tmp_path / "secret").stat()
    swap = f"cd /tmp; mkdir real; ln -s {tmp_path} link; while :; do mv -T real d; mv -T d real; mv -T link d; " \
           "mv -T d link; rm -rf d; mkdir -p real; done 2>/dev/null"
    create(daemon, name, command=("sh", "-c", swap))
    upload = archive(directory("d", mode=0o777, uid=1), file("d/secret", mode=0o666), member("d/p", tarfile.FIFOTYPE))
    for _ in range(60):
        put(daemon, name, "/tmp", upload)
        put(daemon, name, "/tmp/d", archive(file("new")))
        for path in ("/tmp", "/tmp/d/secret"):
            assert b"host\0" not in request(daemon, "GET", name, path).read()
    assert (tmp_path.stat(), (tmp_path / "secret").stat()) == before


def test_mount_points_of_a_stopped_container_stay_inside_it(daemon, name, tmp_path):
    """CVE-2026-41568 and CVE-2026-42306."""
    bound, outside = tmp_path / "bound", tmp_path / "outside"
    bound.write_text("bound")
    outside.mkdir()
    create(daemon, name, "-v", f"{bound}:/parent/file", "-v", "/parent/volume")
    daemon.docker("exec", name, "sh", "-c", f"mv /parent /moved && mkdir -p {outside} && ln -s {outside} /parent")
    daemon.docker("stop", name)
    assert put(daemon, name, "/parent/volume", archive(file("f"))) == OK
    assert read(daemon, name, f"{outside}/file") == b"bound"
    assert not list(outside.iterdir())


def test_no_program_or_library_of_the_container_is_used(daemon, name):
    """CVE-2019-14271 and CVE-2026-41567. The copies would fail with these files."""
    create(daemon, name, "--user", "nobody")
    broken = [file(f"{where}/{program}", mode=0o755) for where in ("bin", "usr/bin")
              for program in ("xz", "gzip", "unpigz", "bzip2", "tar", "getent")]
    broken += [file("etc/nsswitch.conf", b"passwd: broken\ngroup: broken\n"), file("lib/libnss_broken.so.2")]
    assert put(daemon, name, "/", archive(*broken)) == OK
    for compression in ("gz", "bz2", "xz"):
        assert put(daemon, name, "/tmp", archive(file(compression), compression=compression), copyUIDGID="1") == OK
        assert get(daemon, name, f"/tmp/{compression}")[compression].uid == 65534


def test_depth_is_limited(daemon, shared, place):
    """LIMIT_COPY_DEPTH"""
    status, text = put(daemon, shared, place, archive(*(directory("d/" * n) for n in range(1, 270))))
    assert status == 400 and "256 directories deep" in text
    with pytest.raises(http.client.IncompleteRead):
        request(daemon, "GET", shared, place).read()
    assert "256 directories deep" in daemon.log.read_text()
    daemon.docker("exec", "-u", "0", shared, "rm", "-r", place)


@pytest.mark.slow
def test_the_memory_for_names_is_limited(daemon, name):
    """LIMIT_COPY_LINKS and LIMIT_COPY_NAMES"""
    create(daemon, name, "--tmpfs", "/mem:nr_inodes=0")
    deep = "/".join(["d" * 250] * 15)
    mem = Path(f"/proc/{daemon.docker('inspect', '-f', '{{.State.Pid}}', name)}/root/mem")
    (mem / deep).mkdir(parents=True)
    for n in range(18_000):
        (mem / deep / f"{n}a").touch()
        os.link(mem / deep / f"{n}a", mem / deep / f"{n}b")
    with tarfile.open(fileobj=request(daemon, "GET", name, "/mem"), mode="r|") as tar:
        links = [info.islnk() for info in tar if info.name.endswith("b")]
    assert len(links) == 18_000 and links[0] and not links[-1]
    for n in range((64 << 20) // 256):
        os.mknod(f"{mem}/{n:0255}")
    answer = request(daemon, "GET", name, "/mem")
    assert answer.status == 413 and b"has too many files" in answer.read()


def test_an_interrupted_upload_keeps_the_old_file(daemon, shared, place):
    body = archive(file("first"), file("f", BIG))
    assert put(daemon, shared, place, archive(file("f", b"old"))) == OK
    assert put(daemon, shared, place, body[:2_000_000])[0] == 400
    with begin_put(daemon, shared, place, body, 2_000_000) as s:
        s.shutdown(1)
        status, text = response(s)
    assert status == 400 and "in the middle of its request" in text
    assert list(get(daemon, shared, f"{place}/.")) == [".", "./f", "./first"]
    assert read(daemon, shared, f"{place}/f") == b"old"


@pytest.mark.parametrize("state", ["created", "running"])
def test_a_removal_ends_stalled_copies(daemon, name, state):
    create(daemon, name, state=state)
    assert put(daemon, name, "/tmp", archive(*(file(str(n), BIG) for n in range(3)))) == OK
    download = request(daemon, "GET", name, "/tmp")
    with begin_put(daemon, name, "/tmp", archive(file("f", BIG)), 1_000_000) as s:
        daemon.docker("rm", "-f", name)
        status, text = response(s)
    assert status == 409 and "removed during the copy" in text
    with pytest.raises(http.client.IncompleteRead):
        download.read()
    wait_idle(daemon)


def test_a_copy_outlasts_a_stop_and_delays_a_start(daemon, name):
    create(daemon, name)
    body = archive(file("f", BIG))
    with begin_put(daemon, name, "/tmp", body, 1_000_000) as s, connect(daemon) as start:
        daemon.docker("stop", name)
        assert stat(daemon, name, "/tmp/f") == 404
        start.sendall(f"POST /containers/{name}/start HTTP/1.1\r\nHost: x\r\n\r\n".encode())
        assert daemon.docker("inspect", "-f", "{{.State.Status}}", name) == "exited"
        s.sendall(body[1_000_000:])
        assert (response(s), response(start)) == (OK, (204, ""))
    assert daemon.docker("exec", name, "stat", "-c", "%s %Y", "/tmp/f") == f"{len(BIG)} {MTIME}"


@pytest.mark.slow
def test_copies_succeed_while_the_container_starts_and_exits(daemon, name):
    create(daemon, name, state="created", command=("true",))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        def copy():
            while not runs.done():
                assert put(daemon, name, "/tmp", archive(file("f"))) == OK and read(daemon, name, "/tmp/f") == b"text"

        runs = pool.submit(lambda: [daemon.docker("start", "-a", name) for _ in range(8)])
        for task in pool.submit(copy), pool.submit(copy), runs:
            task.result()
    wait_idle(daemon)


@pytest.mark.slow
def test_a_start_does_not_wait_for_ever(daemon, name):
    """LIMIT_COPY_START_MS"""
    create(daemon, name, state="created")
    with begin_put(daemon, name, "/tmp", archive(file("f", BIG)), 1000) as s:
        daemon.docker("start", name)
        status, text = response(s)
    assert status == 409 and "did not finish within 10 seconds" in text


def test_the_number_of_copies_is_limited(daemon, shared):
    """LIMIT_COPIES"""
    uploads = [begin_put(daemon, shared, "/tmp", archive(), 0) for _ in range(128)]
    assert stat(daemon, shared, "/") == 503
    for s in uploads:
        s.close()
    wait_for("a copy is accepted", lambda: stat(daemon, shared, "/") != 503)


def test_copies_are_events(daemon, name):
    create(daemon, name, state="created")
    assert put(daemon, name, "/tmp", archive(file("f"))) == OK
    assert stat(daemon, name, "/tmp/f") and read(daemon, name, "/tmp/f")
    assert daemon.docker("events", "--since", "1", "--until", str(time.time()), "--filter", f"container={name}",
                         "--format", "{{.Action}}").split() == ["create", "extract-to-dir", "archive-path"]


@pytest.mark.parametrize("how", ["killed", "stopped"])
def test_a_daemon_that_ends_in_mid_copy_loses_nothing(daemon, name, how):
    create(daemon, name, state="created")
    assert put(daemon, name, "/tmp", archive(file("f", b"old"))) == OK
    with begin_put(daemon, name, "/tmp", archive(file("f", BIG)), 2_000_000) as s:
        if how == "killed":
            kill(daemon)
        else:
            daemon.stop()
            assert response(s) == (503, '{"message":"the daemon is shutting down"}\n')
    daemon.start()
    assert read(daemon, name, "/tmp/f") == b"old"
    daemon.docker("start", name)
