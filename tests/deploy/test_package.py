"""deploy/package: packages with all that the daemon needs, and nothing of this checkout."""

import os
import re
import shutil
import subprocess
import time
from pathlib import Path

import installlib
import privileges
import pytest

TOP = Path(__file__).resolve().parents[2]
BUILD = TOP / "build"
PROGRAMS = {"shoal", "shoald", "shoal-shim", "shoal-init", "shoal-log", "shoal-compose", "shoal-oci"}

pytestmark = [pytest.mark.skipif(
     not shutil.which("dpkg-deb") or not (BUILD / "bin/shoald").exists(),
     reason="needs dpkg and a build"), pytest.mark.slow]


def run(*argv, **kw):
    done = subprocess.run([str(a) for a in argv], capture_output=True, text=True, timeout=600, check=False, **kw)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.fixture(scope="module", name="package")
def package_fixture(tmp_path_factory):
    """(the package, a folder with its files, one with what dpkg is told)"""
    folder = tmp_path_factory.mktemp("package")
    file = folder / "shoal.deb"
    run(TOP / "deploy/package", "--build", BUILD, file)
    run("dpkg-deb", "-x", file, folder / "root")
    run("dpkg-deb", "-e", file, folder / "control")
    return file, folder / "root", folder / "control"


def test_the_programs_run_from_where_they_are_put(package):
    _, root, _ = package
    assert {p.name for p in (root / "usr/bin").iterdir()} == PROGRAMS
    version = run(root / "usr/bin/shoald", "--version")
    assert version == run(BUILD / "bin/shoald", "--version")
    assert run(root / "usr/bin/shoald", "--validate") == "configuration OK\n"


def test_the_units_name_the_installed_daemon(package):
    _, root, _ = package
    units = root / "usr/lib/systemd/system"
    assert {p.name for p in units.iterdir()} == {"shoald.service", "shoald.socket", "shoal.slice", "shoal-containers.service"}
    assert "\nExecStart=/usr/bin/shoald\n" in (units / "shoald.service").read_text()


def test_documentation_and_completion_are_where_debian_looks(package):
    _, root, _ = package
    for name in ("man/man1/shoal.1.gz", "man/man8/shoald.8.gz", "man/man8/shoal-oci.8.gz", "doc/shoal/licences.md",
                 "doc/shoal/openapi.yaml", "doc/shoal/third-party/libseccomp-dev/copyright",
                 "doc/shoal/third-party/built-using/golang-github-pkg-sftp/copyright",
                 "shoal/monitoring/alerts.yml", "shoal/examples/guestbook/compose.yaml"):
        assert (root / "usr/share" / name).stat().st_mode & 0o777 == 0o644, name
    for shell, name in {"bash": "bash-completion/completions/shoal", "zsh": "zsh/vendor-completions/_shoal",
                        "fish": "fish/vendor_completions.d/shoal.fish"}.items():
        assert (root / "usr/share" / name).read_text() == run(root / "usr/bin/shoal", "completion", shell)


@pytest.mark.skipif(not shutil.which("lexgrog"), reason="needs man-db")
@pytest.mark.parametrize("name", ["shoal", "shoald", "shoal-oci"])
def test_man_finds_and_indexes_the_page(package, name):
    man = ["man", "--manpath", package[1] / "usr/share/man"]
    assert "SEE ALSO" in run(*man, name)
    assert f'"{name} - ' in run("lexgrog", run(*man, "--where", name).strip())


def test_the_package_needs_the_host_s_data_and_no_library(package):
    assert run("dpkg-deb", "-f", package[0], "Depends") == "ca-certificates, tzdata, iproute2, procps\n"


@pytest.mark.skipif(not shutil.which("rpmbuild"), reason="needs rpm")
@pytest.mark.parametrize("arch, machine", [("amd64", "x86_64"), ("arm64", "aarch64")])
def test_packages_are_reproducible_and_hold_the_tree_unchanged(package, tmp_path, arch, machine):
    first = installlib.variant(package[1] / "usr/lib/shoal", tmp_path / "first", ARCH=arch)
    run(TOP / "deploy/package", first, tmp_path / "a")
    run("sh", "-c", 'umask 077; cp -r first "other tree"; TZ=Asia/Tokyo "$0" "other tree" b', TOP / "deploy/package",
        cwd=tmp_path)
    run("diff", "-r", tmp_path / "a", tmp_path / "b")
    deb, rpm = next(tmp_path.glob(f"a/*_{arch}.deb")), next(tmp_path.glob(f"a/*.{machine}.rpm"))
    assert run("dpkg-deb", "-f", deb, "Architecture") == arch + "\n"
    query = ["rpm", "--dbpath", tmp_path / "database", "--query", "--package", rpm]
    assert run(*query, "--queryformat", "%{ARCH}") == machine
    assert [line for line in run(*query, "--requires").splitlines() if not line.startswith("rpmlib(")] == []
    run("sh", "-c", 'mkdir rpm; rpm2archive - <"$0" | tar -xz -C rpm', rpm, cwd=tmp_path)
    run("dpkg-deb", "-x", deb, tmp_path / "deb")
    for kind in "deb", "rpm":
        run("diff", "-r", first, tmp_path / kind / "usr/lib/shoal")


def test_a_later_build_is_an_upgrade(package, tmp_path):
    file, _, _ = package
    built = time.gmtime((BUILD / "bin/shoald").stat().st_mtime)
    version = run(BUILD / "bin/shoald", "--version").split()[1]
    assert run("dpkg-deb", "-f", file, "Version").strip() == version + time.strftime("-%Y%m%d%H%M%S", built)
    # The same programs, built one second later.
    for name in "CMakeCache.txt", "release", "reference":
        (tmp_path / name).symlink_to(BUILD / name)
    shutil.copytree(BUILD / "bin", tmp_path / "bin", ignore=shutil.ignore_patterns("*-tool"))
    later = (BUILD / "bin/shoald").stat().st_mtime + 1
    os.utime(tmp_path / "bin/shoald", (later, later))
    run(TOP / "deploy/package", "--build", tmp_path, tmp_path / "later.deb")
    old, new = (run("dpkg-deb", "-f", deb, "Version").strip() for deb in (file, tmp_path / "later.deb"))
    assert subprocess.run(["dpkg", "--compare-versions", new, "gt", old], check=False).returncode == 0, (old, new)


def test_the_guide_s_pattern_matches_only_the_new_package(package, tmp_path):
    arch = run("dpkg-deb", "-f", package[0], "Architecture").strip()
    version = run(BUILD / "bin/shoald", "--version").split()[1]
    (tmp_path / f"shoal_0.3.0_{arch}.deb").touch()
    run(TOP / "deploy/package", "--build", BUILD, cwd=tmp_path)
    assert set(os.listdir(tmp_path)) == {f"shoal_{version}_{arch}.deb", f"shoal_0.3.0_{arch}.deb.old"}


@pytest.mark.parametrize("name", ["preinst", "postinst", "prerm", "postrm"])
def test_what_runs_around_it_is_sound(package, name):
    _, _, control = package
    run("sh", "-n", control / name)
    run("sh", control / name, "abort-upgrade")  # nothing is to be done


# A host without systemd, whose folders, mounts and network are the test's own.
HOST = """set -e
for folder in /run /var/lib /opt /sys/fs/cgroup; do mount -t tmpfs none "$folder"; done
[ ! -d /etc/shoal ] || mount -t tmpfs -o ro none /etc/shoal
mkdir -p /var/lib/shoal "/run/shoal/containers/a b\\\\c"
cd /run/shoal/containers
begin() { # a program that holds the lock on FILE, as ours do
	flock --no-fork "$1" sh -c 'echo $$ >"$0"; exec sleep 1000' "$2" &
	while ! [ -s "$2" ]; do sleep 0.01; done
}
"""


def on_a_host(control, script):
    done = subprocess.run(["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc",
                           "sh", "-c", HOST + script], cwd=control, capture_output=True, text=True, timeout=60,
                          env={"PATH": os.environ["PATH"], "D": str(control)}, check=False)
    return done.returncode, done.stdout, done.stderr


needs_root = privileges.needs_privileges


@needs_root
def test_a_removal_without_systemd_ends_containers(package):
    code, out, err = on_a_host(package[2], """
mkdir one; begin one one/shim.pid; shim=$(cat one/shim.pid)
sh "$D/prerm" remove
! kill -0 "$shim" 2>/dev/null && echo ended
sh "$D/postrm" remove
[ ! -e /run/shoal ]""")
    assert (code, out) == (0, "ended\n"), err


@needs_root
def test_a_removal_waits_for_the_daemon_and_containers(package):
    code, out, err = on_a_host(package[2], """
begin /var/lib/shoal/engine.lock daemon.pid
sh "$D/prerm" remove || echo refused
mkdir one; begin one one/shim.pid
sh "$D/postrm" purge || echo refused
kill -0 "$(cat one/shim.pid)"; ls one""")
    assert (code, out) == (0, "refused\nrefused\nshim.pid\n"), err
    assert "shoald is still running" in err and "a container is still running" in err


@needs_root
def test_a_removal_deletes_nothing_in_volumes(package, tmp_path):
    (tmp_path / "kept").touch()
    code, out, err = on_a_host(package[2], f"""
mount --bind '{tmp_path}' 'a b\\c'
cd /
sh "$D/prerm" remove
[ ! -e /run/shoal ]""")
    assert (code, out) == (0, ""), err
    assert (tmp_path / "kept").exists()


def test_without_a_prefix_of_its_own(tmp_path):
    """As people install from a checkout."""
    run("cmake", "--install", BUILD, "--prefix", tmp_path / "local")
    unit = (tmp_path / "local/lib/systemd/system/shoald.service").read_text()
    assert f"\nExecStart={tmp_path}/local/bin/shoald\n" in unit
    run(tmp_path / "local/bin/shoal", "--version")
