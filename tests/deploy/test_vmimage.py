"""tests/vm/vmimage.py: what an interrupted making of the machine leaves does no harm."""

import subprocess
import sys
from pathlib import Path

import privileges
import pytest

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "vm"))
import vmimage  # noqa: E402  pylint: disable=wrong-import-position

pytestmark = pytest.mark.meta


@privileges.needs_privileges
def test_what_is_mounted_below_is_let_go_and_not_removed(tmp_path):
    kept, half = tmp_path / "kept", tmp_path / "half made"
    kept.mkdir()
    (kept / "file").write_text("of the machine itself")
    for place in (half / "root/proc", half / "root/proc/inner"):
        place.mkdir(parents=True, exist_ok=True)
        (kept / "inner").mkdir(exist_ok=True)
        subprocess.run(["mount", "--bind", kept, place], check=True)
    vmimage.clear(half)
    assert not half.exists() and (kept / "file").read_text() == "of the machine itself"
    vmimage.clear(half)  # there is none
