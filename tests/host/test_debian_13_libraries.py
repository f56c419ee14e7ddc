"""Runs the tests of registries and layers with shoald loaded against Debian 13's libcurl, OpenSSL and decompressors."""

import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import needs
import outside
import pytest
from enginelib import BUILD, SHOALD

pytestmark = needs.ENGINE + [pytest.mark.peers]
PACKAGES = ("libcurl4t64", "libisal2", "libzstd1", "liblzma5", "libbz2-1.0")
FILES = ("test_registry.py", "test_registry_push.py", "test_registry_wild.py", "test_pull.py",
         "test_layer_shapes.py", "test_image_import.py")


@pytest.fixture(scope="module")
def build(tmp_path_factory):
    """A build directory whose shoald runs under Debian 13's loader. Other libraries remain the host's."""
    if "libasan" in subprocess.check_output(["ldd", SHOALD], text=True):
        pytest.skip("a sanitizer's runtime needs the host's C library")
    libraries, programs = outside.debian_13_libraries(*PACKAGES), tmp_path_factory.mktemp("build") / "bin"
    programs.mkdir()
    for program in set((BUILD / "bin").iterdir()) - {SHOALD}:
        shutil.copy(program, programs)
    # shoald looks for the other programs beside the executable of its process, which is the loader.
    loader = [shutil.copy(next(libraries.glob("ld-linux*")), programs), "--library-path", str(libraries)]
    # As in a release, it then runs ../lib/shoal-unpack with the loader and the libraries of that directory.
    (programs.parent / "lib").mkdir()
    for file in (*libraries.iterdir(), BUILD / "bin/shoal-unpack"):
        (programs.parent / "lib" / file.name).symlink_to(file)
    (programs / "shoald").write_text(f'#!/bin/sh\nexec {shlex.join([*loader, str(SHOALD)])} "$@"\n')
    (programs / "shoald").chmod(0o755)
    loaded = subprocess.check_output([*loader, "--preload", "libcurl.so.4", "--list", SHOALD], text=True)
    assert all(f"{libraries}/{name}.so" in loaded for name in ("libcurl", "libzstd", "liblzma", "libssl")), loaded
    return programs.parent


@pytest.mark.parametrize("name", FILES)
def test_with_the_libraries_of_debian_13(build, tmp_path, name):
    result = subprocess.run([sys.executable, "-m", "pytest", "-q", "--tb=short", "-m", "not peers",
                             f"--basetemp={tmp_path.parent / str(FILES.index(name))}", Path(__file__).with_name(name)],
                            env={**os.environ, "SHOAL_BUILD": str(build)}, capture_output=True, text=True, timeout=900,
                            check=False)
    assert result.returncode == 0, result.stdout + result.stderr
