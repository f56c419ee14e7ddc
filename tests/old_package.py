"""The Debian packages of earlier releases, built by their own deploy/package from their own programs and scripts."""

import os
import subprocess
from pathlib import Path

TOP = Path(__file__).resolve().parents[1]
RELEASES = {"0.1.0": "c94a4e5", "0.2.0": "4b21d13e"}

# deploy/build-commit keeps only the programs of a build, so this stands in for the build's own installation rules.
INSTALL = """
set(usr ${CMAKE_INSTALL_PREFIX})
set(deploy ${CMAKE_CURRENT_LIST_DIR}/deploy)
file(INSTALL ${CMAKE_CURRENT_LIST_DIR}/bin/ DESTINATION ${usr}/bin USE_SOURCE_PERMISSIONS)
file(INSTALL ${deploy}/shoal.slice ${deploy}/shoald.socket DESTINATION ${usr}/lib/systemd/system)
file(READ ${deploy}/shoald.service unit)
string(REPLACE /usr/local/bin /usr/bin unit "${unit}")
file(WRITE $ENV{DESTDIR}${usr}/lib/systemd/system/shoald.service "${unit}")
file(WRITE $ENV{DESTDIR}${usr}/share/man/man1/shoal.1 "")
file(WRITE $ENV{DESTDIR}${usr}/share/zsh/site-functions/_shoal "")
"""


def _run(*argv, **options):
    return subprocess.run(argv, stdout=subprocess.PIPE, check=True, **options).stdout


def is_available():
    """Returns whether the checkout has the history of the releases."""
    return all(subprocess.run(["git", "-C", TOP, "cat-file", "-e", commit], capture_output=True).returncode == 0
               for commit in RELEASES.values())


def build(version, scratch):
    """Returns the package of a version. It is built in `scratch`, an empty directory."""
    commit = RELEASES[version]
    programs = Path(_run(TOP / "deploy/build-commit", commit, text=True).strip())
    _run("tar", "-x", "-C", scratch, input=_run("git", "-C", TOP, "archive", commit, "deploy"))
    _run("cp", "-a", programs / "bin", scratch)
    (scratch / "cmake_install.cmake").write_text(INSTALL)
    _run(scratch / "deploy/package", "--build", scratch, scratch / "old.deb",
         env=os.environ | {"DPKG_DEB_COMPRESSOR_TYPE": "none"})
    return scratch / "old.deb"
