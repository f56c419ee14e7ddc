"""
Builds for a platform that binfmt_misc emulates.

Registering an emulator affects the whole machine, so only tests/vm/test_host_tests.py runs this file.
"""

import shutil
import struct
import subprocess
from pathlib import Path

from buildlib import build, write_tree

BINFMT = Path("/proc/sys/fs/binfmt_misc")
ARM64_HEADER = b"\x7fELF\x02\x01\x01" + bytes(9) + struct.pack("<HH", 2, 183)


def test_a_foreign_program_runs_in_its_emulator(daemon, tmp_path):
    """busybox's echo stands in for QEMU."""
    assert Path("/shoal/host-tests").exists(), "this test must run in a VM"
    subprocess.run(["modprobe", "binfmt_misc"], check=True)
    if not (BINFMT / "register").exists():
        subprocess.run(["mount", "-t", "binfmt_misc", "none", BINFMT], check=True)
    emulator = shutil.copy("/bin/busybox", tmp_path / "echo")
    context = write_tree(tmp_path / "context", {
        "Dockerfile": 'FROM scratch\nCOPY --chmod=755 program /\nRUN ["/program", "emulated"]\n',
        "program": ARM64_HEADER + bytes(108)})
    magic = "".join(f"\\x{byte:02x}" for byte in ARM64_HEADER)

    def build_with(flags, **options):
        (BINFMT / "register").write_text(f":test:M::{magic}::{emulator}:{flags}")
        try:
            return build(daemon, context, "--platform", "linux/arm64", **options)
        finally:
            (BINFMT / "test").write_text("-1")

    assert "this host has no emulator for linux/arm64" in build_with("", fails=True)
    assert "/program emulated" in build_with("F")
