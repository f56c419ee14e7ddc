"""Everything that the tests download has a version in tests/pins.py, and tests/outside.py installs that version."""

import ast
import os
import re
from pathlib import Path

import outside
import pins
import pytest
from source import files

ROOT = Path(__file__).resolve().parents[2]
TABLES = {"conda_program": pins.CONDA, "npm_modules": pins.NPM, "debian_13_libraries": pins.DEBIAN_13}
# A command that downloads, as the first argument of a call or the first item of a list.
DOWNLOAD = re.compile(r"""[(\[]\s*["'](micromamba|conda|npm|npx|pip3?|apt|apt-get|debootstrap)["'],""")
MAY_DOWNLOAD = ("tests/outside.py",
                "tests/vm/",  # installs the current packages of the Debian suites that it names
                "tests/deploy/test_deps.py", "tests/runner/programs.py", "tests/tidy/test_pins.py")  # only name them


def unpinned(text):
    """Returns the downloads in a Python file that bypass the pins."""
    found = DOWNLOAD.findall(text)
    for node in ast.walk(ast.parse(text)) if any(name in text for name in TABLES) else ():
        if isinstance(node, ast.Call) and node.args and isinstance(node.args[0], ast.Constant):
            table = TABLES.get(ast.unparse(node.func).rpartition(".")[2])
            if table and node.args[0].value not in table:
                found.append(node.args[0].value)
    return found


def test_no_file_has_an_unpinned_download():
    found = {str(path): unpinned((ROOT / path).read_text()) for path in files(ROOT, ".py", under=("tests", "bench"))
             if not str(path).startswith(MAY_DOWNLOAD)}
    assert not {path: names for path, names in found.items() if names}, "use tests/outside.py and tests/pins.py"


@pytest.mark.parametrize("text, expected", [
    ('outside.conda_program("traefik", "traefik")', []), ('conda_program("new", "bin/new")', ["new"]),
    ('outside.npm_modules("eslint@9")', ["eslint@9"]), ('subprocess.run(["npm", "install", "new"])', ["npm"])])
def test_an_unpinned_download_is_found(text, expected):
    assert unpinned(text) == expected


def test_the_pins_are_versions_and_not_ranges():
    for table, pattern in (pins.CONDA, r"\d+(\.\d+)+"), (pins.NPM, r"\d+\.\d+\.\d+"), (pins.DEBIAN_13, r"\d+\.\d+"):
        assert not [name for name, version in table.items() if not re.fullmatch(pattern, version)]


@pytest.fixture
def mock(tmp_path, monkeypatch):
    """Returns a function that replaces a program with a shell script. The cache is empty."""
    def replace(name, script):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)

    monkeypatch.setattr(outside, "CACHE", tmp_path / "cache")
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setitem(outside.ENVIRONMENT, "PATH", os.environ["PATH"])
    for name in "micromamba", "apt-get":
        replace(name, "echo the mirror is unreachable >&2; exit 1")
    return replace


@pytest.mark.parametrize("download", [lambda: outside.conda_program("new", "new"), lambda: outside.npm_modules("new"),
                                      lambda: outside.debian_13_libraries("pebble", "new")])
def test_an_unpinned_package_fails_the_test(mock, download):
    with pytest.raises(pytest.fail.Exception, match="new has no version in tests/pins.py"):
        download()


def test_a_changed_pin_is_downloaded_beside_the_previous_version(mock, monkeypatch):
    mock("micromamba", 'mkdir "$5" && echo "$@" >"$5/traefik"')
    previous = outside.traefik()
    monkeypatch.setitem(pins.CONDA, "traefik", "1.2")
    assert outside.traefik().read_text().endswith(" traefik==1.2\n")
    assert previous.exists() and previous != outside.traefik()


def test_npm_gets_the_version_and_the_date(mock, monkeypatch, tmp_path):
    mock("node", f'echo "$@" >>{tmp_path}/calls')
    monkeypatch.setattr(outside, "conda_program", lambda package, program: tmp_path / "node")
    for date in "2020-01-01", "2020-01-01", "2020-01-02":
        monkeypatch.setattr(pins, "NPM_DATE", date)
        outside.npm_modules("eslint")
    assert [line.split()[-2:] for line in (tmp_path / "calls").read_text().splitlines()] == [
        [f"--before=2020-01-0{day}", f"eslint@{pins.NPM['eslint']}"] for day in (1, 2)]


def test_a_failed_download_skips_with_the_version_and_the_cause(mock):
    with pytest.raises(pytest.skip.Exception,
                       match=f"cannot download conda-traefik-{pins.CONDA['traefik']}: the mirror is unreachable"):
        outside.traefik()
    mock("apt-get", "")
    with pytest.raises(pytest.skip.Exception, match="cannot download debian-13-ufw-.*: apt knows no mirror"):
        outside.ufw_root()


@pytest.mark.parametrize("version, accepted", [("1:0.3.2-9+deb13u1", True), ("0.3-1", True), ("0.36.2-9", False)])
def test_a_debian_package_may_get_updates_within_its_pin(mock, monkeypatch, version, accepted):
    monkeypatch.setitem(pins.DEBIAN_13, "ufw", "0.3")
    mock("apt-get", 'case "$*" in *download*) touch ufw_1.deb ;; *) echo file:///mirror ;; esac')
    mock("dpkg-deb", f"echo {version}")
    if accepted:
        assert outside.ufw_root().is_dir()
    else:
        with pytest.raises(pytest.skip.Exception, match=f"Debian 13 has ufw {version}, but tests/pins.py requires 0.3"):
            outside.ufw_root()
