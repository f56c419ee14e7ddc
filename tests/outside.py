"""
Programs of other projects that the tests of the full tier use, and images that contain them.

Debian's packages are installed by deploy/deps. Everything else is downloaded on first use into
~/.cache/shoal/programs, in the versions of pins.py. Each function skips the calling test if it cannot provide the
program.
"""

import fcntl
import os
import re
import shlex
import shutil
import subprocess
import tarfile
from pathlib import Path

import pins
import pytest

CACHE = Path.home() / ".cache/shoal/programs"
TOP = Path(__file__).resolve().parents[1]
DOWNLOAD_S = 900
BUILD_S = 3600
# Captured on import, because tests/conftest.py points the proxy variables at a closed port.
ENVIRONMENT = {key: value for key, value in os.environ.items() if value != "http://127.0.0.1:9"}


class _DownloadError(Exception):
    pass


def _run(*argv, cwd=None):
    return subprocess.run(argv, cwd=cwd, env=ENVIRONMENT, check=True, timeout=DOWNLOAD_S, text=True,
                          stdin=subprocess.DEVNULL, capture_output=True).stdout


def _cached(name, install):
    """Returns the cache directory `name`. The first caller fills it with install(directory)."""
    CACHE.mkdir(parents=True, exist_ok=True)
    directory, complete = CACHE / name, CACHE / f"{name}.complete"
    with open(CACHE / f"{name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not complete.exists():
            shutil.rmtree(directory, ignore_errors=True)
            try:
                install(directory)
            except subprocess.CalledProcessError as error:
                pytest.skip(f"cannot download {name}: {error.stderr.strip() or error}")
            except (subprocess.TimeoutExpired, FileNotFoundError, _DownloadError) as error:
                pytest.skip(f"cannot download {name}: {error}")
            complete.touch()
    return directory


def _pin(table, package):
    return table.get(package) or pytest.fail(f"{package} has no version in tests/pins.py")


def debian_program(package, program):
    """Returns the path of a program of an installed package. `program` is a name or a pattern for an absolute path."""
    found = shutil.which(program) or program.startswith("/") and max(Path("/").glob(program[1:]), default=None)
    path = Path(found or pytest.skip(f"needs the package {package}"))
    declared = re.sub(rf"^{re.escape(str(CACHE))}[^:]*:", "", os.environ["PATH"])  # without SHOAL_RESTIC's directory
    return path.readlink() if str(path.parent) == declared else path  # see runner/programs.py


def conda_program(package, program):
    """Returns the path of a program from a conda-forge package."""
    def install(directory):
        if not shutil.which("micromamba"):
            pytest.skip(f"needs micromamba to install {package}")
        with open(CACHE / "micromamba.lock", "w") as lock:  # Its runs share one cache of packages.
            fcntl.flock(lock, fcntl.LOCK_EX)
            _run("micromamba", "create", "-q", "-y", "-p", directory, "-c", "conda-forge", f"{package}=={version}")

    version, package = _pin(pins.CONDA, package), package.partition("@")[0]
    directory = _cached(f"conda-{package}-{version}", install)
    return next(path for path in sorted(directory.rglob(program)) if path.is_file())


def npm_modules(package):
    """Returns a node_modules directory with the package and its dependencies."""
    def install(directory):
        directory.mkdir()
        _run(conda_program("nodejs", "bin/node"), conda_program("nodejs", "bin/npm"), "install", "--ignore-scripts",
             "--omit=optional", "--prefix", directory, f"--before={pins.NPM_DATE}", f"{package}@{version}")

    version = _pin(pins.NPM, package)
    return _cached(f"npm-{package.replace('/', '-')}-{version}-{pins.NPM_DATE}", install) / "node_modules"


def release_programs(commit):
    """Returns the directory with the programs of an earlier release of Shoal, built from the repository's history."""
    done = subprocess.run([TOP / "deploy/build-commit", commit], env=ENVIRONMENT, timeout=BUILD_S, text=True,
                          stdin=subprocess.DEVNULL, capture_output=True)
    if "is not a commit of this repository" in done.stderr:
        pytest.skip(done.stderr.strip())
    assert done.returncode == 0, f"cannot build {commit}: {done.stderr}"
    return Path(done.stdout.strip()) / "bin"


def _debian_mirror():
    mirrors = _run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Origin: Debian", "Label: Debian").split()
    if not mirrors:
        raise _DownloadError("apt knows no mirror of Debian; run apt-get update")
    if mirrors[0].startswith("mirror+file:"):  # Debian's cloud images have such a list; debootstrap needs a URL.
        return re.search(r"^[^#\s]\S*", Path(mirrors[0].partition(":")[2]).read_text(), re.M)[0]
    return mirrors[0]


def debian_archive(*packages):
    """Returns a root file system for `docker import`: a minimal Debian 12 with the packages, made by debootstrap."""
    def install(directory):
        root = directory / "root"
        (root / "etc/dpkg/dpkg.cfg.d").mkdir(parents=True)
        (root / "etc/dpkg/dpkg.cfg.d/images").write_text("force-unsafe-io\npath-exclude=/usr/share/doc/*\n")
        apart = ("unshare", "--mount", "--pid", "--fork")
        _run(*apart, debian_program("debootstrap", "debootstrap"), "--variant=minbase", pins.IMAGE_SUITE, root,
             _debian_mirror())
        # debootstrap cannot resolve alternative dependencies, so apt installs the packages. No service may start.
        (root / "usr/sbin/policy-rc.d").write_text("#!/bin/sh\nexit 101\n")
        (root / "usr/sbin/policy-rc.d").chmod(0o755)
        _run(*apart, "chroot", root, "/usr/bin/env", "PATH=/usr/sbin:/usr/bin", "DEBIAN_FRONTEND=noninteractive",
             "apt-get", "install", "-y", "--no-install-recommends", *packages)
        _run("tar", "-C", root, "--exclude=./var/cache/apt/*", "--exclude=./var/lib/apt/lists/*", "--numeric-owner",
             "-cf", directory / "root.tar", ".")
        shutil.rmtree(root)

    return _cached("-".join(["debootstrap", pins.IMAGE_SUITE, *packages]), install) / "root.tar"


def _check_debian_version(package, version):
    if not re.match(rf"(\d+:)?{re.escape(pins.DEBIAN_13[package])}(?!\d)", version):
        raise _DownloadError(f"Debian 13 has {package} {version}, but tests/pins.py requires {pins.DEBIAN_13[package]}")


def _debian_13_name(*packages):
    return "-".join(["debian-13", *(f"{package}-{_pin(pins.DEBIAN_13, package)}" for package in packages)])


def _unpack_debian_13(directory, packages, dependencies):
    mirror = _debian_mirror()
    for name in ("lists/partial", "archives/partial", "empty"):
        (directory / name).mkdir(parents=True)
    (directory / "sources.list").write_text(
        f"deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] {mirror} {pins.DEBIAN_13_SUITE} main\n")
    settings = {"Dir::Etc::SourceList": directory / "sources.list", "Dir::Etc::SourceParts": directory / "empty",
                "Dir::State::Lists": directory / "lists", "Dir::Cache": directory, "APT::Sandbox::User": "root"}
    apt = ["apt-get", *(f"--option={key}={value}" for key, value in settings.items())]
    _run(*apt, "update", "--error-on=any")
    if dependencies:  # with an empty status file, apt takes nothing as installed
        (directory / "status").touch()
        _run(*apt, f"--option=Dir::State::Status={directory}/status", f"--option=Dir::Cache::Archives={directory}",
             "install", "-y", "--download-only", "--no-install-recommends", *packages)
    else:
        _run(*apt, "download", *packages, cwd=directory)
    for package in directory.glob("*.deb"):
        if (name := package.name.partition("_")[0]) in packages:
            _check_debian_version(name, _run("dpkg-deb", "--field", package, "Version").strip())
        _run("dpkg-deb", "--extract", package, directory)
        package.unlink()


def _debian_13_root(*packages, dependencies=False):
    """Returns a directory with the files of these packages of Debian 13."""
    name = _debian_13_name(*packages) + ("-with-dependencies" if dependencies else "")
    return _cached(name, lambda directory: _unpack_debian_13(directory, packages, dependencies))


def docker_26():
    """Returns a PATH that starts with Debian 13's dockerd 26.1, containerd and docker-compose 2.26."""
    directory = _debian_13_root("docker.io", "containerd", "docker-compose")
    return f"{directory}/usr/sbin:{directory}/usr/bin:{os.environ['PATH']}"


def debian_13_libraries(*packages):
    """Returns a directory with the packages of Debian 13 and all that they depend on, including the dynamic loader."""
    return _debian_13_root(*packages, dependencies=True) / f"usr/lib/{os.uname().machine}-linux-gnu"


def programs_root():
    """Returns a directory with the packages of Debian 13's HAProxy and restic, for `deploy/release --programs`."""
    def install(directory):
        _run(TOP / "deploy/sysroot", "--programs", _run("dpkg", "--print-architecture").strip(), directory)
        shutil.rmtree(directory / "apt")
        for package in ("haproxy", "restic"):
            _check_debian_version(package, _run("dpkg-query", "--admindir", directory / "var/lib/dpkg", "--show",
                                                "--showformat=${Version}", package))

    return _cached(f"{_debian_13_name('haproxy', 'restic')}-root-with-notices", install)


def _haproxy_3():
    """Returns a directory with the script `haproxy`, and lib/ with that program, its libraries and their loader."""
    def install(directory):
        libraries, program = root / f"usr/lib/{os.uname().machine}-linux-gnu", root / "usr/sbin/haproxy"
        loader, lib = next(libraries.glob("ld-linux*")), directory / "lib"
        needed = re.findall(r"=> (/.*) \(0x", _run(loader, "--library-path", libraries, "--list", program))
        lib.mkdir(parents=True)
        for file in {program, loader, *map(Path, needed)}:
            os.link(file.resolve(), lib / file.name)
        # A release's HAProxy uses glibc's allocator. Any library without malloc() can replace jemalloc.
        (lib / "libjemalloc.so.2").unlink()
        os.link(lib / "libz.so.1", lib / "libjemalloc.so.2")
        command = shlex.join(map(str, [lib / loader.name, "--library-path", lib, lib / "haproxy"]))
        (directory / "haproxy").write_text(f'#!/bin/sh\nexec {command} "$@"\n')
        (directory / "haproxy").chmod(0o755)

    root = programs_root()
    return _cached(f"{_debian_13_name('haproxy')}-glibc", install)


# For parametrising a test or fixture; haproxy() takes the values.
HAPROXIES = ["system", pytest.param("release", marks=pytest.mark.slow)]


def haproxy(origin):
    """Returns the path of the "system" HAProxy (2.6 on Debian 12), or of the 3.0 that a "release" bundles."""
    return debian_program("haproxy", "haproxy") if origin == "system" else _haproxy_3() / "haproxy"


def shoald_with_haproxy(origin, programs, directory, build=None):
    """
    Returns a shoald that runs this HAProxy in its jail. It may copy a build's `programs` into `directory`, and take
    the launcher from another `build`.
    """
    if origin == "system":
        return programs / "shoald"
    launcher = (build or programs.parent) / "release/launcher"
    if not launcher.exists():
        pytest.skip("needs the target launcher of a build without sanitizers")
    (directory / "bin").mkdir(parents=True)
    for program in programs.glob("shoal*"):
        shutil.copy(program, directory / "bin")
    (directory / "lib/proxy/libexec").mkdir(parents=True)
    shutil.copy(launcher, directory / "lib/proxy/libexec/haproxy")
    (directory / "lib/proxy/lib").symlink_to(_haproxy_3() / "lib")
    return directory / "bin/shoald"


# For parametrising a test or fixture; restic() and shoald_with_restic() take the values.
RESTICS = ["system", pytest.param("release", marks=pytest.mark.slow)]


def restic(origin):
    """Returns the path of the "system" restic (0.14 on Debian 12), or of the 0.18 that a "release" bundles."""
    return debian_program("restic", "restic") if origin == "system" else _debian_13_root("restic") / "usr/bin/restic"


def shoald_with_restic(origin, programs, directory):
    """Returns a shoald that runs this restic. It may put a script and links to a build's `programs` in `directory`."""
    if origin == "system":
        return programs / "shoald"
    (directory / "bin").mkdir(parents=True)
    for program in (programs / "shoal", restic(origin)):
        (directory / "bin" / program.name).symlink_to(program)
    script = directory / "bin/shoald"
    script.write_text(f'#!/bin/sh\nPATH={shlex.quote(str(script.parent))}:$PATH '
                      f'exec {shlex.quote(str(programs / "shoald"))} "$@"\n')
    script.chmod(0o755)
    return script


def ufw_root():
    """Returns a directory with the files of Debian's ufw. Installing the package would change this machine's /etc."""
    return _debian_13_root("ufw")


def firewalld_root():
    """Returns a directory with Debian 13's firewalld and all that it needs, to run it in with chroot."""
    return _debian_13_root("firewalld", dependencies=True)


def traefik():
    return conda_program("traefik", "traefik")


def docker_plugin(name, newest=False):
    """Returns the docker CLI's plugin "buildx" (0.13) or "compose" (2.26), or conda-forge's much newer version."""
    program = f"docker-{name}"
    if newest:
        return conda_program(program, program)
    return _debian_13_root(program) / "usr/libexec/docker/cli-plugins" / program


def root_archive(path, programs=(), trees=(), files=None):
    """
    Writes a root file system for `docker import` to `path`, and returns `path`. It has busybox, and the `programs`
    and directory `trees` at their paths on this machine. Each program has its libraries, and a link in /usr/local/bin.
    `files` maps further paths to their text.
    """
    root = path.with_suffix(".root")

    def copy(source):
        target = root / str(source).lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, target)

    for name in ("etc", "tmp", "usr/local/bin"):
        (root / name).mkdir(parents=True)
    (root / "tmp").chmod(0o1777)
    copy("/bin/busybox")
    for applet in set(_run("/bin/busybox", "--list").split()) - {"busybox"}:
        (root / "bin" / applet).symlink_to("busybox")
    for tree in trees:
        shutil.copytree(tree, root / str(tree).lstrip("/"), dirs_exist_ok=True, ignore_dangling_symlinks=True,
                        ignore=shutil.ignore_patterns("bitcode", "man", "llvmjit*"))
    for program in programs:
        copy(program)
        if not (link := root / "usr/local/bin" / Path(program).name).exists():
            link.symlink_to(program)
        libraries = subprocess.run(["ldd", program], capture_output=True, text=True, check=False).stdout
        for library in re.findall(r"(/\S+) \(0x", libraries):
            copy(os.path.normpath(library))
    users = {"etc/passwd": "root:x:0:0::/:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\npostgres:x:70:70::/tmp:/bin/sh\n",
             "etc/group": "root:x:0:\nnogroup:x:65534:\npostgres:x:70:\n"}
    for name, text in {**users, **(files or {})}.items():
        target = root / name.lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(text)
        target.chmod(0o755 if text.startswith("#!") else 0o644)
    with tarfile.open(path, "w") as archive:
        archive.add(root, ".")
    shutil.rmtree(root)
    return path


POSTGRES_START = """#!/bin/sh
set -e
export PGDATA=/var/lib/postgresql/data
mkdir -p $PGDATA /var/run/postgresql
chown postgres: $PGDATA /var/run/postgresql
if [ ! -e $PGDATA/PG_VERSION ]; then
    su -p postgres -c '/usr/local/bin/initdb --auth=trust --no-sync --locale=C'
    echo 'host all all all trust' >>$PGDATA/pg_hba.conf
fi
exec start-stop-daemon -S -c postgres:postgres -x /usr/local/bin/postgres -- -c 'listen_addresses=*' -c jit=off
"""


def postgres_archive(path):
    """
    Like root_archive(), for PostgreSQL. The command `/start` keeps the database in /var/lib/postgresql/data, creates
    it if necessary, and trusts the user `postgres`. The image also has `psql` and `pg_isready`.
    """
    programs = debian_program("postgresql", "/usr/lib/postgresql/*/bin/postgres").parent
    version = programs.parent.name
    return root_archive(path, [programs / name for name in ("postgres", "initdb", "psql", "pg_isready")],
                        [programs.parent / "lib", f"/usr/share/postgresql/{version}", "/usr/share/zoneinfo/Etc"],
                        {"start": POSTGRES_START})


POSTGRES_IMAGE_START = """#!/bin/sh
set -e
export PGDATA=/var/lib/postgresql/data
mkdir -p $PGDATA
chown postgres: $PGDATA
chmod 700 $PGDATA
if [ ! -e $PGDATA/PG_VERSION ]; then
    echo "$POSTGRES_PASSWORD" >/tmp/password
    [ -z "$POSTGRES_PASSWORD_FILE" ] || cp "$POSTGRES_PASSWORD_FILE" /tmp/password
    su -p postgres -c "/usr/local/bin/initdb --auth=trust --no-sync --locale=C --pwfile=/tmp/password &&
        echo 'CREATE DATABASE $POSTGRES_DB' | /usr/local/bin/postgres --single postgres"
    echo 'host all all all scram-sha-256' >>$PGDATA/pg_hba.conf
fi
exec start-stop-daemon -S -c postgres:postgres -x /usr/local/bin/postgres -- -c 'listen_addresses=*' -c jit=off
"""


def postgres_major_archive(path, major):
    """
    Like postgres_archive(), for this major version, and with the programs for dumps. As in the official image, `/start`
    creates POSTGRES_DB, and other hosts need POSTGRES_PASSWORD.
    """
    top = conda_program(f"postgresql@{major}", "bin/postgres").parents[1]
    programs = [top / "bin" / name for name in ("postgres", "initdb", "psql", "pg_isready", "pg_dump", "pg_restore")]
    modules = [top / "lib" / name for name in ("plpgsql.so", "dict_snowball.so")]
    return root_archive(path, programs + modules, [top / "share"], {"start": POSTGRES_IMAGE_START})


MARIADB_START = """#!/bin/sh
mkdir -p /data/mariadb
exec mariadbd --no-defaults --user=root --datadir=/data/mariadb --socket=/tmp/mariadb --skip-grant-tables \\
    --skip-networking --innodb-log-file-size=8M --innodb-buffer-pool-size=8M
"""


def mariadb_archive(path):
    """Like postgres_archive(), for MariaDB in /data/mariadb. The client `mariadb` needs --socket=/tmp/mariadb."""
    programs = [debian_program("mariadb-server", name) for name in ("/usr/sbin/mariadbd", "mariadb")]
    return root_archive(path, programs, files={"start": MARIADB_START})
