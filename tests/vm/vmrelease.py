"""
The release files of the current build, for the tests that install Shoal as a user does.

SHOAL_DIST names a directory with finished release files, such as dist/. They are then tested instead.
"""

import functools
import os
import pathlib
import subprocess
import tempfile

import vmimage
import vmlib

_scratch = []  # removed when the tests exit


@functools.cache
def directory(arch="amd64", packages=True):
    """Returns the directory that deploy/release has filled. The amd64 files hold the programs of vmlib.BUILD."""
    if os.environ.get("SHOAL_DIST"):
        return pathlib.Path(os.environ["SHOAL_DIST"]).resolve()
    _scratch.append(tempfile.TemporaryDirectory(prefix="shoal-release-"))
    source = ["--build", vmlib.BUILD] if arch == "amd64" else ["--arch", arch]
    source += [] if packages else ["--no-packages"]
    done = subprocess.run([vmimage.TOP / "deploy/release", *source, "--out", _scratch[-1].name], text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    assert done.returncode == 0, f"deploy/release failed:\n{done.stdout[-3000:]}"
    return pathlib.Path(_scratch[-1].name)


def find(pattern, arch="amd64"):
    """Returns the one release file that matches a pattern, such as "*amd64.deb"."""
    files = directory(arch, packages=not pattern.endswith(".tar.gz"))
    found = list(files.glob(pattern))
    assert len(found) == 1, f"{files} has {len(found)} files that match {pattern}"
    return found[0]


def tarball(arch="amd64"):
    return find(f"shoal-[0-9]*-linux-{arch}.tar.gz", arch)
