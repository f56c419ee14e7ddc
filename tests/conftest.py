"""For all tests: no daemon that they start asks a registry outside of this machine."""

import functools
import os
import re
import shutil
import subprocess
from pathlib import Path

import outside
import pytest
import sanitizers

# A failed assertion in a library shows its values, as one in a test does.
pytest.register_assert_rewrite(*(path.stem for path in Path(__file__).parent.glob("*/*lib.py")))

NOBODY = "http://127.0.0.1:9"  # the port that discards

os.environ.update(HTTP_PROXY=NOBODY, HTTPS_PROXY=NOBODY, NO_PROXY="")
# Each daemon looks for volume plugins below its own exec root, never in the host's directories.
os.environ["SHOAL_TEST_PLUGIN_ROOT"] = "root"
# A nearly full disk on this host causes neither warnings nor image garbage collection.
os.environ["SHOAL_TEST_DISK_FULL_OK"] = "1"


def pytest_configure(config):
    if sanitizers.SANITIZER:
        config.pluginmanager.register(sanitizers.Reports())


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items):
    """A test that depends on an earlier one fails in reverse order: `deploy/test --reverse`."""
    if "SHOAL_TEST_REVERSE" in os.environ:
        items.reverse()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item, nextitem):
    """Tears down the file's shared fixtures after a `destructive` test and before a `fresh` one."""
    if nextitem and (item.get_closest_marker("destructive") or nextitem.get_closest_marker("fresh")):
        return item.ihook.pytest_runtest_protocol(item=item, nextitem=None)
    return None


@pytest.fixture(scope="module", autouse=True)
def _short_timers(request):
    """Passes a file's `timers` mark to the daemons that its tests start."""
    with pytest.MonkeyPatch.context() as patch:
        if mark := request.node.get_closest_marker("timers"):
            patch.setenv("SHOAL_TEST_TIMERS", *mark.args)
        yield


@pytest.fixture(scope="session", autouse=True)
def _release_restic():
    """With SHOAL_RESTIC=release, all tests and their daemons run the restic that a release bundles."""
    with pytest.MonkeyPatch.context() as patch:
        if os.environ.get("SHOAL_RESTIC") == "release":
            patch.setenv("PATH", str(outside.restic("release").parent), prepend=":")
        yield


@functools.cache
def docker_cli_version():
    """Returns the major version, or 0 without a docker CLI."""
    said = shutil.which("docker") and subprocess.run(["docker", "--version"], capture_output=True, text=True).stdout
    found = re.match(r"Docker version (\d+)", said or "")
    return int(found[1]) if found else 0


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    """Debian 12 has the docker CLI 20.10 and Debian 13 has 26. The command `shoal` follows 28."""
    for mark in item.iter_markers("docker_cli"):
        oldest, newest = (*mark.args, 1000)[:2]
        if not oldest <= docker_cli_version() <= newest:
            wanted = oldest if oldest == newest else f"{oldest} or later" if newest == 1000 else f"{oldest} to {newest}"
            pytest.skip(f"needs the docker CLI {wanted}")
