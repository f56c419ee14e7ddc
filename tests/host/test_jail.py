"""The jail in which the daemon runs HAProxy."""

import subprocess

import needs
import pytest
from shoaldlib import BUILD

pytestmark = [*needs.ENGINE, pytest.mark.slow]


def jailed(tmp_path, *arguments):
    (tmp_path / "pid").touch()
    return subprocess.run([BUILD / "bin/shoal-shim", "--jail", tmp_path / "pid", "ro", "/bin/busybox", "/busybox",
                           *arguments], capture_output=True, text=True)


def test_a_source_that_the_host_lacks_is_skipped(tmp_path):
    done = jailed(tmp_path, "ro", tmp_path / "missing", "/lib64", "--", "/", "/busybox", "ls")
    assert (done.stdout, done.stderr) == ("busybox\n", "")


@pytest.mark.parametrize("arguments, message", [
    ("ro /bin/busybox/x /x -- / /busybox true", "Not a directory"),
    ("-- /missing /busybox true", "No such file"),
    ("-- / /missing", "cannot execute /missing"),
    ("-- /", "invalid arguments")])
def test_any_other_failure_is_reported(tmp_path, arguments, message):
    done = jailed(tmp_path, *arguments.split())
    assert done.returncode and message in done.stderr
