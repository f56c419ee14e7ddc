"""
Ways to spoil a recovery. After each, either a recovery gives the newest data that was backed up, or `shoal status` has
a problem by the next scheduled check or verification.

m1 is the swarm, and m2 the new server of a rebuild. Each row begins with a new order in the database, a backup of it,
and no problem. It also names its outcome, so that an unrelated problem cannot make it pass. The files
test_spoiled_*.py share the rows, so that none of them takes long.
"""

import contextlib
import http.client
import itertools
import json
import shutil
import subprocess
import types

import outside
import pytest
from repositorylib import LONG_S, Repository, ok, shoal
from storagelib import SECRET, RestRepository, s3_server, serving, sftp_server
from swarmlib import BIN
from trafficlib import HUB, dial, host
from waiting import wait_for

TIMERS = "backup-check=1s,restic-stall=15s,verification=100ms"
REGISTRY_PORT = 5000
SCHEDULE = "shoal.backup.verify"
NUMBERS = itertools.count(1)

DATABASES = {
    "postgres": types.SimpleNamespace(archive=outside.postgres_archive, directory="/var/lib/postgresql/data",
                                      sql="psql -h 127.0.0.1 -U postgres -Atc"),
    "mariadb": types.SimpleNamespace(archive=outside.mariadb_archive, directory="/data/mariadb",
                                     sql="mariadb --no-defaults --socket=/tmp/mariadb -Ne"),
}


# ---- The storage. Each yields a repository that Shoal reaches through a server. ----

class Files:
    """The files of a repository in a directory, and plain restic."""

    def __init__(self, repository, flags):
        self.repository, self.flags = repository, flags

    def read(self, name):
        return (self.repository.path / name).read_bytes()

    def write(self, name, content):
        (self.repository.path / name).write_bytes(content)

    def delete(self, name):
        (self.repository.path / name).unlink()

    def restic(self, *argv):
        return self.repository.restic("--no-lock", *argv).decode()

    def ids(self, kind):
        return set(self.restic("list", kind).split())


class Bucket(Files):
    """The same for a bucket of SeaweedFS, through its filer."""

    def __init__(self, swarm, repository, flags):
        super().__init__(repository, flags)
        self.hub = host(swarm, "hub")

    def request(self, method, name, body=None):
        with contextlib.closing(http.client.HTTPConnection(HUB, 8888)) as connection:
            connection.sock = dial(self.hub, HUB, 8888)
            connection.request(method, f"/buckets/backups/{name}", body)
            response = connection.getresponse()
            assert response.status < 300, response.read()
            return response.read()

    def read(self, name):
        return self.request("GET", name)

    def write(self, name, content):
        self.request("PUT", name, content)

    def delete(self, name):
        self.request("DELETE", name)

    def restic(self, *argv):
        return subprocess.run(["nsenter", f"--net={self.hub}", "env", "AWS_ACCESS_KEY_ID=user-of-s3",
                               f"AWS_SECRET_ACCESS_KEY={SECRET}", f"no_proxy={HUB}", f"NO_PROXY={HUB}", "restic",
                               "--no-cache", "--no-lock", "--repo", *self.flags[1:4], *argv],
                              capture_output=True, text=True, timeout=LONG_S, check=True).stdout


@contextlib.contextmanager
def rest(swarm, directory):
    with RestRepository(swarm, directory) as repository:
        yield Files(repository.create(), repository.flags)


@contextlib.contextmanager
def sftp(swarm, directory):
    repository = Repository(directory).create()
    with sftp_server(swarm, directory):
        yield Files(repository, ("--repository", f"sftp://root@{HUB}:2222/{repository.path}", "--password-file",
                                 repository.password, "--ssh-key", directory / "user", "--known-hosts",
                                 directory / "known_hosts"))


@contextlib.contextmanager
def s3(swarm, directory):
    repository = Repository(directory).create()
    (env := directory / "env").write_text(f"AWS_ACCESS_KEY_ID=user-of-s3\nAWS_SECRET_ACCESS_KEY={SECRET}\n")
    with s3_server(swarm, directory):
        bucket = Bucket(swarm, repository, ("--repository", f"s3:http://{HUB}:8333/backups", "--password-file",
                                            repository.password, "--env-file", env))
        for name in ("config", *(f"keys/{key}" for key in repository.files("keys"))):
            bucket.write(name, (repository.path / name).read_bytes())
        yield bucket


# ---- The site ----

def codes(problems):
    return [problem["Code"] for problem in problems]


class Site:
    """A swarm with one database, whose image came from no registry."""

    def __init__(self, swarm, database, files):
        self.swarm, self.database, self.files = swarm, DATABASES[database], files
        self.image, self.name = f"localhost:1/{database}:1", None
        self.saved = self.snapshot = self.old_indexes = None
        self.archive = self.database.archive(swarm.base / "database.tar")
        ok(swarm, "m1", "import", self.archive, self.image)
        ok(swarm, "m1", "swarm", "init")
        self.user_key, = (key["id"] for key in json.loads(files.restic("key", "list", "--json")) if key["current"])
        self.deploy()
        self.enable()
        self.back_up()  # The first retention prunes, which rewrites the index.

    def enable(self):
        ok(self.swarm, "m1", "backup", "enable", *self.files.flags)

    def deploy(self):
        """Replaces the service with a new one, which has no snapshots."""
        if self.name:
            ok(self.swarm, "m1", "service", "rm", self.name)
        self.name, sql = f"db{next(NUMBERS)}", self.database.sql
        ok(self.swarm, "m1", "service", "create", "--quiet", "--no-resolve-image", f"--name={self.name}",
           f"--mount=source={self.name},target={self.database.directory}", "--stop-signal=KILL",
           "--update-monitor=1ms", f"--health-cmd={sql} 'SELECT 1'", "--health-interval=1h",
           "--health-start-period=10m", "--health-start-interval=300ms", "--label=shoal.backup=@yearly",
           "--label=shoal.backup.keep=2", f"--label={SCHEDULE}=@yearly",
           f"--label={SCHEDULE}.command={sql} 'SELECT max(n) FROM shop.orders'",
           self.image, "sh", "-c", "/start; exec sleep 1000000")
        self.query("m1", "CREATE SCHEMA shop; CREATE TABLE shop.orders (n int)")

    def update(self, *flags):
        ok(self.swarm, "m1", "service", "update", "--quiet", "--no-resolve-image", *flags, self.name)

    def run(self, node, script):
        return ok(self.swarm, node, "exec", f"{self.name}.1", "sh", "-c", script).strip()

    def query(self, node, statement):
        return self.run(node, f"{self.database.sql} '{statement}'")

    def order(self):
        self.query("m1", f"INSERT INTO shop.orders VALUES ({(number := next(NUMBERS))})")
        return number

    def slot(self):
        return self.swarm.get("m1", f"/slots?service={self.name}&consistent=1")[0]

    def status(self):
        return self.swarm.get("m1", "/backup?consistent=1")

    def problems(self):
        self.status()  # a read barrier
        return json.loads(shoal(self.swarm, "m1", "status", "--format=json").stdout)["Problems"] or []

    def wait(self, what, condition):
        return wait_for(what, condition, 2 * LONG_S, show=lambda: (self.status(), self.problems()))

    def wait_for_retention(self):
        ended = self.slot()["Backup"]["EndedAt"]
        self.wait("retention", lambda: self.status()["Prune"].get("EndedAt", "") > ended)

    def back_up(self):
        """Saves a new order. The database then gets a later one, which no recovery has."""
        self.saved, self.old_indexes = self.order(), self.files.ids("index")
        ok(self.swarm, "m1", "backup", "run", self.name)
        self.snapshot = self.slot()["Backup"]["Snapshot"]
        self.wait_for_retention()
        self.order()

    def make_healthy(self):
        self.wait("a passing check", lambda: not {"Damage", "Error"} & set(self.status()["Check"]))
        self.back_up()
        self.wait("no problem", lambda: not self.problems())

    def path(self, kind):
        """Returns the name of a file of that kind that the newest backup needs."""
        def full(directory, prefix):
            return next(f"{directory}/{name}" for name in self.files.ids(directory) if name.startswith(prefix))

        if kind == "config":
            return kind
        if kind.endswith("key"):
            user = full("keys", self.user_key)
            return user if kind == "user key" else ({f"keys/{key}" for key in self.files.ids("keys")} - {user}).pop()
        if kind.endswith("snapshot"):
            status = self.status()
            return full("snapshots", {"slot": self.snapshot, "state": status["SwarmState"]["Snapshot"],
                                      "image": status["Images"][0]["Snapshot"]}[kind.split()[0]])
        tree = json.loads(self.files.restic("cat", "snapshot", self.snapshot))["tree"]
        index, text = next((name, text) for name in self.files.ids("index") - self.old_indexes
                           if tree in (text := self.files.restic("cat", "index", name)))
        if kind == "index":
            return f"index/{index}"
        pack = next(pack["id"] for pack in json.loads(text)["packs"] if f"{pack['blobs'][0]['type']} pack" == kind)
        return f"data/{pack[:2]}/{pack}"

    def problems_after_a_check(self, code):
        """The first check to end may have begun too early, so a second one follows unless this problem is open."""
        for _ in range(2):
            before = self.status()["Check"].get("EndedAt")
            self.wait("a scheduled check", lambda: self.status()["Check"].get("EndedAt") != before)
            self.wait("the upload of a lost image", lambda: not self.status()["SwarmStatePending"])
            if code in codes(problems := self.problems()):
                break
        return problems

    def problems_after_a_verification(self):
        self.update(f"--label-add={SCHEDULE}=* * * * *")
        self.wait("a scheduled verification", lambda: self.slot()["Verification"].get("EndedAt"))
        return self.problems()

    def newest_order(self, node):
        self.swarm.wait_running(node, self.name, 1, LONG_S)
        return int(self.query(node, "SELECT max(n) FROM shop.orders"))

    def rebuild(self):
        """Returns the newest order on a new server. A real rebuild would add a second swarm to the repository."""
        swarm = self.swarm
        try:
            ok(swarm, "m2", "backup", "rebuild", "--rehearse", *self.files.flags)
            return self.newest_order("m2")
        finally:
            shoal(swarm, "m2", "swarm", "leave", "--force")
            wait_for("an empty server", lambda: shoal(swarm, "m2", "system", "prune", "--all", "--force") and
                     not swarm.get("m2", "/images/json"), LONG_S)
            ok(swarm, "m2", "volume", "prune", "--all", "--force")
            shutil.rmtree(f"{swarm.get('m2', '/info')['DockerRootDir']}/restic", ignore_errors=True)

    def restore(self):
        ok(self.swarm, "m1", "backup", "restore", self.name)
        return self.newest_order("m1")


# ---- The ways to spoil a recovery. Each is a generator, which undoes its work after the yield. ----

def nothing(site):
    yield


def damage(site, kind):
    content = site.files.read(name := site.path(kind))
    at = len(content) // 2 if kind != "user key" else len(content) - 40  # in the encrypted master key
    site.files.write(name, content[:at] + (b"B" if content[at:at + 1] == b"A" else b"A") + content[at + 1:])
    yield
    site.files.write(name, content)


def delete(site, kind):
    content = site.files.read(name := site.path(kind))
    site.files.delete(name)
    yield
    site.files.write(name, content)


def refuse(site, method, kind):
    """Refuses a request of all nodes. If no check sends it, a backup follows, which counts if it reports success."""
    def intercept(address, command, path):
        listing = "LIST" if path.endswith("/") else command
        if listing == method and path.startswith(f"/{kind}"):
            refused.append(path)
            return 403
        return None

    repository, refused = site.files.repository, []
    repository.intercept = intercept
    if method in ("POST", "DELETE") or kind == "locks":
        number = site.order()
        if shoal(site.swarm, "m1", "backup", "run", site.name).returncode == 0:
            site.saved = number
            site.wait_for_retention()
        site.order()
    yield
    del repository.intercept
    for lock in repository.files("locks") if (method, kind) == ("DELETE", "locks") else ():
        (repository.path / "locks" / lock).unlink(missing_ok=True)
    if any("Error" in site.status()[run] for run in ("SwarmState", "Prune")):
        site.enable()  # which ends the delay before the next attempt
    assert refused, "nothing has sent this request"


def change_the_password(site):
    files, keys = site.files, site.files.ids("keys")
    content, password = files.read(name := site.path("user key")), files.repository.password.read_text()
    (new := site.swarm.base / "new-password").write_text("another password\n")
    files.restic("key", "passwd", "--new-password-file", new)
    files.repository.password.write_text(new.read_text())
    yield
    files.write(name, content)
    files.repository.password.write_text(password)
    files.delete(f"keys/{(files.ids('keys') - keys).pop()}")


def add_a_volume(site):
    site.update(f"--mount-add=source={site.name}_more,target=/more")
    site.wait("the backup that follows", lambda: site.slot()["Backup"].get("Snapshot") not in (None, site.snapshot))
    site.run("m1", "echo invoice >/more/file")
    site.back_up()
    yield
    site.deploy()


def empty_the_directory(site):
    """The database then initialises itself again, is healthy, and is backed up."""
    site.run("m1", f"killall -STOP postgres mariadbd; rm -rf {site.database.directory}/*")
    site.update("--force")
    ok(site.swarm, "m1", "backup", "run", site.name)
    yield
    site.deploy()


def lose_the_image_on_the_node(site):
    """The service is stopped meanwhile, so no task reports the loss, and only a rebuild can start it."""
    ok(site.swarm, "m1", "save", "--output", site.archive, site.image)
    ok(site.swarm, "m1", "service", "scale", "--detach", f"{site.name}=0")
    site.wait("an unused image", lambda: shoal(site.swarm, "m1", "container", "prune", "--force") and
              shoal(site.swarm, "m1", "rmi", site.image).returncode == 0)
    yield
    ok(site.swarm, "m1", "load", "--input", site.archive)
    ok(site.swarm, "m1", "service", "scale", f"{site.name}=1")


def lose_the_image_in_its_registry(site):
    (root := site.swarm.base / "registry").mkdir()
    (root / "config.yml").write_text(json.dumps({"version": 0.1, "http": {"addr": f"{HUB}:{REGISTRY_PORT}"},
                                                 "storage": {"filesystem": {"rootdirectory": str(root / "data")}}}))
    with serving(site.swarm, REGISTRY_PORT, root / "log", outside.debian_program("docker-registry", "docker-registry"),
                 "serve", root / "config.yml"):
        ok(site.swarm, "m1", "tag", site.image, image := f"{HUB}:{REGISTRY_PORT}/database:1")
        ok(site.swarm, "m1", "push", image)
        ok(site.swarm, "m1", "service", "update", "--quiet", f"--image={image}", site.name)
        site.make_healthy()
        shutil.rmtree(root / "data")
        yield
        site.deploy()


# ---- The table ----

RECOVERS, UNVERIFIED = "recovers", "verification-failed"
DAMAGED, FAILING, MISSING = "repository-damaged", "repository-failing", "backup-missing"
KEY, UNSAVED = "repository-key-changed", "backup-failed"

# The database, the storage and the restic of each site. The first has every row, and the others those that name them.
SITES = {"rest": ("mariadb", rest, "release"), "rest-0.14": ("postgres", rest, "system"),
         "sftp-0.14": ("mariadb", sftp, "system"), "s3": ("postgres", s3, "release")}
TABLE = [
    (nothing, (), RECOVERS, "rest-0.14 sftp-0.14 s3"),
    (damage, ("config",), DAMAGED, ""),
    (delete, ("config",), FAILING, "sftp-0.14"),
    (damage, ("user key",), KEY, "rest-0.14"),
    (delete, ("user key",), KEY, "s3"),
    (damage, ("node key",), KEY, ""),
    (delete, ("node key",), KEY, ""),
    (damage, ("index",), DAMAGED, ""),
    (delete, ("index",), DAMAGED, "sftp-0.14"),
    (damage, ("slot snapshot",), DAMAGED, "rest-0.14"),
    (delete, ("slot snapshot",), MISSING, ""),
    (damage, ("state snapshot",), DAMAGED, ""),
    (delete, ("state snapshot",), MISSING, ""),
    (damage, ("image snapshot",), DAMAGED, ""),
    (delete, ("image snapshot",), RECOVERS, "sftp-0.14"),
    (damage, ("tree pack",), DAMAGED, ""),
    (delete, ("tree pack",), DAMAGED, "s3"),
    (damage, ("data pack",), DAMAGED, "sftp-0.14 s3"),
    (delete, ("data pack",), DAMAGED, ""),
    (refuse, ("HEAD", "config"), FAILING, ""),
    (refuse, ("GET", "config"), FAILING, ""),
    (refuse, ("GET", "keys"), FAILING, ""),
    (refuse, ("GET", "index"), FAILING, ""),
    (refuse, ("GET", "snapshots"), FAILING, "rest-0.14"),
    (refuse, ("GET", "data"), FAILING, ""),
    (refuse, ("LIST", "keys"), FAILING, ""),
    (refuse, ("LIST", "index"), FAILING, ""),
    (refuse, ("LIST", "snapshots"), FAILING, ""),
    (refuse, ("LIST", "data"), FAILING, ""),
    (refuse, ("LIST", "locks"), UNSAVED, ""),
    (refuse, ("POST", "locks"), UNSAVED, ""),
    (refuse, ("POST", "data"), UNSAVED, ""),
    (refuse, ("POST", "index"), UNSAVED, ""),
    (refuse, ("POST", "snapshots"), UNSAVED, ""),
    (refuse, ("DELETE", "snapshots"), FAILING, ""),
    (refuse, ("DELETE", "locks"), FAILING, ""),
    (change_the_password, (), KEY, "sftp-0.14"),
    (lose_the_image_on_the_node, (), RECOVERS, ""),
    (add_a_volume, (), UNVERIFIED, ""),
    (empty_the_directory, (), UNVERIFIED, "rest-0.14"),
    (lose_the_image_in_its_registry, (), UNVERIFIED, ""),
]


def rows(names, spoils=None):
    """Returns a mark that runs a test for the rows of these sites, and optionally only for these ways to spoil."""
    return pytest.mark.parametrize("row", [
        pytest.param((site, spoil, arguments, outcome),
                     id="-".join([site, spoil.__name__, *arguments]).replace(" ", "_"))
        for site in names for spoil, arguments, outcome, others in TABLE
        if site in ("rest", *others.split()) and (spoils is None or spoil in spoils)])


@contextlib.contextmanager
def running_sites(make_shared_cluster, tmp_path_factory):
    """Returns a function that returns a site by its name. Only one runs at a time."""
    def get(name):
        if name not in current:
            stack.close()
            database, storage, restic = SITES[name]
            shoald = outside.shoald_with_restic(restic, BIN, tmp_path_factory.mktemp("restic"))
            swarm = make_shared_cluster(2, 0, f"--insecure-registry={HUB}/32", f"--no-proxy={HUB}", formed=False,
                                        shoald=shoald)
            stack.callback(current.clear)
            stack.callback(swarm.down)
            (directory := swarm.base / "storage").mkdir()
            current[name] = Site(swarm, database, stack.enter_context(storage(swarm, directory)))
        return current[name]

    current = {}
    with contextlib.ExitStack() as stack:
        yield types.SimpleNamespace(get=get, discard=stack.close)


def check_row(sites, name, spoil, arguments, outcome):
    site = sites.get(name)
    try:
        site.make_healthy()
        with contextlib.contextmanager(spoil)(site, *arguments):
            problems = site.problems_after_a_check(outcome)
            if not problems and outcome == UNVERIFIED:
                problems = site.problems_after_a_verification()
            if not problems:
                assert site.rebuild() == site.saved, "there is no problem, but a rebuild has other data"
            if not problems and spoil is not lose_the_image_on_the_node:
                assert site.restore() == site.saved, "there is no problem, but a restore has other data"
    except BaseException:
        sites.discard()  # so that the next row does not inherit the fault
        raise
    assert outcome in (codes(problems) or [RECOVERS]), json.dumps(problems)
