"""What the tests of a file cannot run without, for its `pytestmark`."""

import os
import shutil

import enginelib
import ocilib
import privileges
import pytest
import shimlib


def _need(there, what):
    return [pytest.mark.skipif(not there, reason=f"needs {what}")]


def _built(program):
    return _need(program.exists(), f"a built {program.name}")


ROOT = [privileges.needs_privileges]
BUSYBOX = _need(os.path.exists("/bin/busybox"), "busybox-static")
DOCKER = _need(shutil.which("docker"), "the docker CLI")
SHOAL = _built(enginelib.BUILD / "bin" / "shoal")
SHOALD = ROOT + _built(enginelib.SHOALD)
ENGINE = SHOALD + BUSYBOX + DOCKER + _need(enginelib.docker_sdk, "the docker SDK")
SHIM = ROOT + BUSYBOX + _built(shimlib.SHIM)
OCI = ROOT + BUSYBOX + _built(ocilib.OCI)


def peers_after_first(runtimes):
    """Returns parameters for a fixture: shoal-oci, followed by other runtimes, which the quick tier leaves out."""
    return [runtimes[0], *(pytest.param(runtime, marks=pytest.mark.peers) for runtime in runtimes[1:])]
