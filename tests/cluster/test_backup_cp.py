"""
`shoal backup cp` fetches files from a snapshot, with the host's restic and a release's.
"""

import base64
import contextlib
import io
import json
import os
import shutil
import subprocess
import tarfile
from hashlib import sha256

import outside
import pytest
from repositorylib import LONG_S, STACK_LABEL, Repository, fails, ok, shoal, volume_path
from storagelib import restics
from swarmlib import BIN, IMAGE
from tokenlib import LISTEN, Client, token
from waiting import wait_for

LIMIT_REPOSITORY_REQUESTS = 4
LIMIT_BACKUP_FILE_SPECIAL = 32
BIG = os.urandom(12 << 20)
ODD = b"-caf\xe9 *\n[a]"
LONG = "n" * 200


class Shop:
    """A service with a volume, another one inside it, a part of the first, a host's file and a tmpfs."""

    def __init__(self, swarm, directory):
        self.swarm, self.repository = swarm, Repository(directory).create().enable(swarm)
        self.settings = swarm.base / "settings"
        self.settings.write_text("debug")
        self.data, self.uploads = (self.volume(name) for name in ("shop_data", "shop_uploads"))
        for name in "uploads", "empty", "sub/deep":
            (self.data / name).mkdir(parents=True)
        self.files = {"a": b"monday", "zero": b"", "sub/big": BIG, f"sub/deep/{LONG}": b"long",
                      os.fsdecode(ODD): b"odd"}
        for name, content in self.files.items():
            (self.data / name).write_bytes(content)
        (self.data / "uploads/hidden").write_text("below the mount")
        (self.uploads / "photo").write_text("jpeg")
        (self.data / "link").symlink_to("a")
        for name in "fifo", "sub/fifo":
            os.mkfifo(self.data / name)
        os.chown(self.data / "a", 70, 71)
        os.chmod(self.data / "a", 0o640)
        os.utime(self.data / "a", (1e9, 1e9))
        ok(swarm, "m1", "service", "create", "--quiet", "--no-resolve-image", "--name=shop_db",
           "--stop-grace-period=0s", f"--label={STACK_LABEL}=shop", "--label=shoal.backup=off",
           "--mount=src=shop_data,dst=/srv/data/",
           "--mount=src=shop_uploads,dst=/srv/data/uploads", "--mount=src=shop_data,dst=/part,volume-subpath=sub/deep",
           f"--mount=type=bind,src={self.settings},dst=/srv/settings", "--mount=type=tmpfs,dst=/cache", IMAGE,
           "sleep", "9999")
        self.monday = self.back_up()
        (self.data / "a").write_text("tuesday")
        self.tuesday = self.back_up()
        (self.data / "a").write_text("today")

    def volume(self, name):
        self.swarm.ask("m1", "POST", "/volumes/create", {"Name": name, "Labels": {STACK_LABEL: "shop"}})
        return volume_path(self.swarm, "m1", name)

    def back_up(self):
        ok(self.swarm, "m1", "backup", "run", "shop_db")
        return self.swarm.get("m1", "/slots?service=shop_db&consistent=1")[0]["Backup"]["Snapshot"]

    def start(self, *argv):
        return subprocess.Popen([BIN / "shoal", "-H", f"unix://{self.swarm.socket('m1')}", "backup", "cp", *argv],
                                stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def tar(self, *argv):
        """Returns the exit status, the archive and the messages."""
        with self.start(*argv, "-") as process:
            archive, errors = process.communicate(timeout=LONG_S)
        return process.returncode, archive, errors.decode()

    def cp(self, *argv):
        return ok(self.swarm, "m1", "backup", "cp", *argv)

    def refusal(self, *argv):
        return fails(self.swarm, "m1", "backup", "cp", *argv)


@pytest.fixture(scope="module", params=outside.RESTICS)
def shop(request, make_shared_cluster, tmp_path_factory):
    directory = tmp_path_factory.mktemp("restic")
    shoald = outside.shoald_with_restic(request.param, BIN, directory)
    return Shop(make_shared_cluster(1, 0, LISTEN, "--tls-swarm", shoald=shoald), directory)


def files_in(directory):
    return {str(path.relative_to(directory)): path.read_bytes() for path in directory.rglob("*")
            if path.is_file() and not path.is_symlink()}


def test_a_file_and_a_directory_are_copied_as_the_container_saw_them(shop, tmp_path):
    done = shoal(shop.swarm, "m1", "backup", "cp", "shop_db:/srv/data/a", tmp_path)
    assert f"from snapshot {shop.tuesday[:8]} of 20" in done.stderr and (tmp_path / "a").read_text() == "tuesday"
    shop.cp("--archive", "--snapshot", shop.monday[:8], "shop_db.1:/srv/data/a", tmp_path / "a")
    stat = (tmp_path / "a").stat()
    assert (tmp_path / "a").read_text() == "monday"
    assert (stat.st_uid, stat.st_gid, stat.st_mode & 0o7777, stat.st_mtime) == (70, 71, 0o640, 1e9)

    shop.cp("shop_db:/srv/data", tmp_path / "copy")
    assert files_in(tmp_path / "copy") == {**shop.files, "a": b"tuesday", "uploads/photo": b"jpeg"}
    assert os.readlink(tmp_path / "copy/link") == "a" and (tmp_path / "copy/empty").is_dir()
    assert (shop.data / "a").read_text() == "today"


@pytest.mark.slow
def test_each_kind_of_mount_and_path_is_found(shop, tmp_path):
    for i, (path, content) in enumerate({"/srv/settings": b"debug", f"/part/{LONG}": b"long", "srv/data/zero": b"",
                                         f"/srv/data/{os.fsdecode(ODD)}": b"odd", "/srv/data/sub/big": BIG,
                                         "/cache/../srv//data/uploads/photo": b"jpeg"}.items()):
        shop.cp("-q", f"shop_db:{path}", tmp_path / str(i))
        assert (tmp_path / str(i)).read_bytes() == content
    (tmp_path / "into").mkdir()
    for path in "uploads/.", "empty", "uploads/":
        shop.cp(f"shop_db:/srv/data/{path}", tmp_path / "into")
    assert sorted(os.listdir(tmp_path / "into")) == ["empty", "photo", "uploads"]
    shop.cp("shop_db:/", tmp_path / "all")
    assert {"srv/settings", "srv/data/uploads/photo", f"part/{LONG}"} < set(files_in(tmp_path / "all"))

    status, archive, _ = shop.tar("shop_db:/srv/data/sub")
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        assert (status, tar.getnames()) == (0, ["sub", "sub/big", "sub/deep", f"sub/deep/{LONG}"])
        assert tar.extractfile("sub/big").read() == BIG


@pytest.mark.slow
def test_bad_input_is_explained_and_writes_nothing(shop, tmp_path):
    for source, why in {"shop_db:/srv/data/none": "has no /srv/data/none", "shop_db:/srv/data/a/b": "has no",
                        "shop_db:/etc/passwd": "but only /part, /srv/data, /srv/data/uploads, /srv/settings",
                        "shop_db:/srv/data/../../../../volumes": "but only", "shop_db:/cache/x": "but only",
                        "shop_db:/srv/data/link": "symbolic link", "shop_db:/srv/data/fifo": "special file",
                        "shop_db": "SERVICE:PATH", "shop_db:": "SERVICE:PATH", "shop_db.x:/a": "invalid slot",
                        "shop_db.2:/srv/data/a": "no snapshot of this slot", "none:/a": "none",
                        "shop_db:/" + "a" * 4095: "1 to 4095 bytes"}.items():
        assert why in shop.refusal(source, tmp_path / "out"), source
    assert "has no" in shop.refusal("shop_db:/srv/data/".ljust(len("shop_db:") + 4095, "a"), tmp_path / "out")
    assert "no snapshot" in shop.refusal("--snapshot=none", "shop_db:/srv/data/a", tmp_path / "out")
    assert "--snapshot is empty" in shop.refusal("--snapshot=", "shop_db:/srv/data/a", tmp_path / "out")
    assert not os.listdir(tmp_path)


@pytest.mark.slow
def test_it_works_while_the_service_is_down(shop, tmp_path):
    shop.swarm.scale("m1", "shop_db", 0)
    try:
        wait_for("the task's end", lambda: not shop.swarm.get("m1", "/containers/json"), LONG_S)
        shop.cp("shop_db:/srv/data/uploads/photo", tmp_path)
        assert (tmp_path / "photo").read_text() == "jpeg"
    finally:
        shop.swarm.scale("m1", "shop_db", 1)
        shop.swarm.wait_running("m1", "shop_db", 1, LONG_S)


@pytest.mark.slow
def test_a_file_is_put_back_through_cp_with_its_owner(shop):
    with shop.start("shop_db:/srv/data/a", "-") as source:
        subprocess.run([BIN / "shoal", "-H", f"unix://{shop.swarm.socket('m1')}", "cp", "-", "shop_db:/srv/data/empty"],
                       stdin=source.stdout, timeout=LONG_S, check=True)
    restored = shop.data / "empty/a"
    assert (source.returncode, restored.read_text(), restored.stat().st_uid) == (0, "tuesday", 70)


@pytest.mark.slow
def test_paused_readers_hold_up_only_other_copies(shop):
    readers = [shop.start("shop_db:/srv/data/sub/big", "-") for _ in range(LIMIT_REPOSITORY_REQUESTS)]
    try:
        assert all(reader.stdout.read(512) for reader in readers)
        assert "try again" in shop.tar("shop_db:/srv/data/a")[2]
        assert shop.monday[:8] in ok(shop.swarm, "m1", "backup", "ls")
        assert readers[0].stdout.read()[:len(BIG)] == BIG and readers[0].wait(LONG_S) == 0
    finally:
        for reader in readers:
            reader.kill()
            reader.communicate()
    wait_for("the end of restic", lambda: not restics(shop.swarm, "m1"), LONG_S)
    assert shop.tar("shop_db:/srv/data/a")[0] == 0


@pytest.mark.slow
@pytest.mark.parametrize("path", ["large/file", "large"])
def test_a_copy_survives_a_prune_that_moves_its_data(shop, path):
    """The reader pauses while the rest of the file is repacked, because an earlier snapshot shares its packs."""
    parts = [os.urandom(4 << 20) for _ in range(20)]
    (directory := shop.data / "large").mkdir()
    try:
        (directory / "file").write_bytes(b"".join(parts))
        earlier = shop.back_up()
        (directory / "file").write_bytes(content := b"".join(part[:-1] for part in parts))
        (directory / "last").mkdir()
        (directory / "last/note").write_text("end")
        later = shop.back_up()
    finally:
        shutil.rmtree(directory)
    wait_for("the end of restic", lambda: not restics(shop.swarm, "m1"), LONG_S)
    with shop.start(f"--snapshot={later}", f"shop_db:/srv/data/{path}", "-") as reader:
        archive = reader.stdout.read(1 << 20)
        wait_for("the prune", lambda: shop.repository.restic("forget", "--prune", "--max-unused=0", earlier), LONG_S,
                 passing=(AssertionError,))
        archive += reader.stdout.read()
        assert reader.wait(LONG_S) == 0, reader.stderr.read()
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        files = [tar.extractfile(member).read() for member in tar if member.isfile()]
    assert [sha256(file).digest() for file in files] == [
        sha256(file).digest() for file in [content, b"end"][:1 + (path == "large")]]
    wait_for("the removal", lambda: shop.repository.restic("forget", later) is not None, LONG_S,
             passing=(AssertionError,))


def packs_with(shop, kind, path):
    """Returns the pack of the last blob of a file, or of the tree of a directory, in Tuesday's snapshot."""
    def cat(*argv):
        return json.loads(shop.repository.restic("--no-lock", "cat", *argv))

    blob = cat("snapshot", shop.tuesday)["tree"]
    for name in f"volumes/shop_data/_data/{path}".split("/"):
        node, = (node for node in cat("blob", blob)["nodes"] if node["name"] == name)
        blob = node.get("subtree") or node["content"][-1]
    return [(shop.repository.path / "data" / pack["id"][:2] / pack["id"], entry["offset"])
            for index in shop.repository.files("index") for pack in cat("index", index)["packs"]
            for entry in pack["blobs"] if entry["id"] == blob and entry["type"] == kind]


@contextlib.contextmanager
def damaged(shop, kind, path):
    def flip():
        for pack, offset in places:
            content = bytearray(pack.read_bytes())
            content[offset + 20] ^= 1
            pack.write_bytes(content)
        for cached in (shop.swarm.dir / "m1/data/restic").glob("*/data"):
            shutil.rmtree(cached)
            cached.mkdir()

    places = packs_with(shop, kind, path)
    flip()
    try:
        yield
    finally:
        flip()


@pytest.mark.slow
def test_a_failure_in_the_middle_never_looks_complete(shop, tmp_path):
    (tmp_path / "big").write_text("before")
    with damaged(shop, "data", "sub/big"):
        assert "the copy is incomplete" in shop.refusal("shop_db:/srv/data/sub/big", tmp_path)
        assert files_in(tmp_path) == {"big": b"before"}
        assert "the copy is incomplete" in shop.refusal("shop_db:/srv/data/sub", tmp_path)
        assert files_in(tmp_path) == {"big": b"before"}
        for path in "sub/big", "sub":
            status, archive, _ = shop.tar(f"shop_db:/srv/data/{path}")
            assert status == 1 and subprocess.run(["tar", "-t"], input=archive, capture_output=True).returncode
    with damaged(shop, "tree", "sub/deep"):
        assert "restic ls" in shop.refusal("shop_db:/srv/data/sub", tmp_path / "other")
        assert not (tmp_path / "other").exists()


@pytest.mark.slow
def test_backup_run_names_the_services_with_data_of_a_stack(shop):
    assert "services with data: shop_db" in fails(shop.swarm, "m1", "backup", "run", "shop")
    assert "not found" in fails(shop.swarm, "m1", "backup", "run", "sho_p")


@pytest.mark.slow
def test_a_token_needs_its_own_stack_and_the_right_to_run_commands(shop):
    def status(name, role="deploy", service="shop_app", query="", **more):
        client = Client(shop.swarm, token(shop.swarm, name, role, **more))
        client.wait_status("m1", 200)
        return client, lambda: client.ask("m1", path=f"/services/{service}/snapshot-file?slot=1&path=/m/a{query}")

    mount = {"Type": "volume", "Source": "shop_app", "Target": "/m"}
    owner, read = status("owner", Stacks=["shop"], Grants=["exec"])
    assert owner.ask("m1", "POST", "/services/create", {
        "Name": "shop_app", "Labels": {STACK_LABEL: "shop", "shoal.backup": "off"},
        "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "Command": ["sleep", "9999"], "StopGracePeriod": 0,
                                           "Mounts": [mount]}}}).status == 201
    shop.swarm.wait_running("m1", "shop_app", 1, LONG_S)
    directory = volume_path(shop.swarm, "m1", "shop_app")
    (directory / "a").write_text("mine")
    for i in range(LIMIT_BACKUP_FILE_SPECIAL + 1):
        os.mkfifo(directory / f"fifo{i:02}")
    ok(shop.swarm, "m1", "backup", "run", "shop_app")
    answer = read()
    assert (answer.status, answer.body) == (200, "mine")
    assert json.loads(base64.b64decode(answer.headers["X-Shoal-Backup-File"]))["Size"] == 4
    assert "ServiceSnapshotFile" in ok(shop.swarm, "m1", "audit")
    with tarfile.open(fileobj=io.BytesIO(shop.tar("shop_app:/m")[1])) as tar:
        assert tar.getnames() == ["m", "m/a", f"m/fifo{LIMIT_BACKUP_FILE_SPECIAL}"]

    assert status("no-exec", Stacks=["shop"])[1]().status == 403
    assert status("reader", "read", Stacks=["shop"])[1]().status == 403
    assert status("other", Stacks=["other"], Grants=["exec"])[1]().status == 404
    assert status("no-bind", service="shop_db", Stacks=["shop"], Grants=["exec"])[1]().status == 403
