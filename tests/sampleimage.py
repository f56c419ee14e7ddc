"""The sample images of deploy/mkimage. Most files of tests need the same one, so a run of deploy/test makes it once."""

import hashlib
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

MKIMAGE = Path(__file__).resolve().parents[1] / "deploy/mkimage"


def write_image(name, tar, *command):
    """Writes the archive of an image to `tar`, and returns that path."""
    shared = os.environ.get("SHOAL_TEST_IMAGES", "")
    cached = Path(shared, hashlib.sha256(repr((name, command)).encode()).hexdigest())
    if shared and cached.exists():
        shutil.copyfile(cached, tar)
        return tar
    subprocess.run([MKIMAGE, name, tar, *command], stdin=subprocess.DEVNULL, check=True, timeout=60)
    if os.path.isdir(shared):
        with tempfile.NamedTemporaryFile(dir=shared, delete=False) as partial:
            partial.write(Path(tar).read_bytes())
        os.rename(partial.name, cached)
    return tar
