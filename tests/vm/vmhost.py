"""
A VM that runs tests of tests/host on cgroup v2, with systemd as PID 1, as on a stock Debian.

Test IDs are relative to tests/, such as "host/test_pause.py::test_top".
"""

import os
import re
import shutil
import subprocess
import sys

import enginelib
import vmimage
import vmlib

TESTS = vmimage.TOP / "tests"
RUNNER = "check_host_tests:pytest"
TOOLS = ["shim-tool", "leak-tool"]
OTHER_RUNTIME = re.compile(r"\[.*\b(runc|crun)\b")  # test parameters for programs that the VM does not have
# deploy/mkimage starts hundreds of processes, which is slow under emulation. The VM gets its output instead.
MKIMAGE = '#!/bin/sh\nexec cp "/shoal/images/$1" "$2"\n'


def missing():
    """Returns the reason why this VM cannot run here, or None."""
    for name in TOOLS:
        if not (vmlib.BUILD / "bin" / name).exists():
            return f"needs a built {name} (deploy/build --tests)"
    if not shutil.which("docker"):
        return "needs the docker CLI"
    return vmlib.missing()


def collect(selection, directory=TESTS, env=None):
    """Expands files and test functions to test IDs. Fails if an entry does not exist or has no tests."""
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "--collect-only", "-q", "-p", "no:cacheprovider", *selection],
        cwd=directory, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"cannot collect the host tests:\n{done.stdout}{done.stderr}"
    found = [line for line in done.stdout.splitlines()
             if re.match(r"\w+/\w+\.py::", line) and not OTHER_RUNTIME.search(line)]
    for entry in selection:
        assert any(test.startswith(entry) for test in found), f"{entry} has no tests"
    return list(dict.fromkeys(found))


class Machine(vmlib.Machine):
    """Has the test sources at /shoal/src, the test tools and this host's docker CLI."""

    limit_s = 3600

    def __init__(self, work, tests):
        super().__init__(work, systemd=True)
        self.tests = tests

    def add(self, into):
        for source in [*TESTS.glob("*.py"), *TESTS.glob("host/*.py"), TESTS / "pytest.ini"]:
            copy = into / "src" / source.relative_to(vmimage.TOP)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, copy)
        # Collecting here leaves bytecode in the copy, which the VM would be slow to compile. Tracebacks then name the
        # path that the copy has on the host, so the VM links that path to /shoal/src.
        collect(self.tests, into / "src/tests", {**os.environ, "SHOAL_BUILD": str(vmlib.BUILD.resolve()),
                                                 "PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": ""})
        (into / "src-on-host").write_text(str(into / "src"), encoding="utf-8")
        for name in ("images", "src/deploy"):
            (into / name).mkdir()
        vmimage.call(vmimage.TOP / "deploy/mkimage", enginelib.IMAGE, into / "images" / enginelib.IMAGE)
        (into / "src/deploy/mkimage").write_text(MKIMAGE, encoding="ascii")
        (into / "src/deploy/mkimage").chmod(0o755)
        for program in [shutil.which("docker"), *(vmlib.BUILD / "bin" / name for name in TOOLS)]:
            shutil.copy(program, into / "bin")
            vmlib.copy_libraries(program, into / "lib")
        (into / "host-tests").write_text("".join(test + "\n" for test in self.tests), encoding="utf-8")
