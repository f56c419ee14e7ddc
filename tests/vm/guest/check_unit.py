"""The daemon under its own systemd units, whose settings must not reach containers."""

import contextlib
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

IMAGE = "vm:1"
UNITS = Path("/run/systemd/system")


def sh(script, cwd=None):
    done = subprocess.run(["sh", "-ec", script], cwd=cwd, env=os.environ | {"LD_LIBRARY_PATH": "/shoal/lib"},
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=900, check=False)
    assert done.returncode == 0, (script, done.stdout, done.stderr)
    return done.stdout.strip()


@contextlib.contextmanager
def service():
    shutil.copytree("/shoal/units", UNITS, dirs_exist_ok=True)
    (UNITS / "shoald.service.d").mkdir(exist_ok=True)
    (UNITS / "shoald.service.d/test.conf").write_text(
        "[Service]\nEnvironment=LD_LIBRARY_PATH=/shoal/lib\n"
        "ExecStart=\nExecStart=/shoal/bin/shoald --data-root /tmp/unit\n")
    sh("groupadd -f shoal; systemctl daemon-reload; systemctl start shoald.socket shoald.service")
    try:
        sh("gzip -1 </shoal/image.tar | shoal load")
        yield
    finally:
        sh("shoal ps -aq | xargs -r shoal rm -f; systemctl stop shoald.socket shoald.service")


def check_a_privileged_container_is_unrestricted_and_survives_a_restart():
    restrictions = "grep -E '^(CapBnd|NoNewPrivs|Seccomp):' /proc/1/status"
    with service():
        assert sh("stat -c %a /run/shoal /run/shoal/shoal.sock").split() == ["711", "660"]
        sh(f"""mkdir -p /home/shared/inner; mount --bind --make-shared /home/shared /home/shared
               shoal run -d --name kept --network none --privileged -v /home/shared:/shared:rshared {IMAGE} sleep 9999
               systemctl restart shoald.service
               shoal exec kept mount -t tmpfs none /shared/inner; umount /home/shared/inner""")
        assert sh(f"shoal exec kept {restrictions}") == sh(restrictions)


def check_archives_are_unpacked():
    """This kernel cannot copy a detached mount, and its overlayfs has no unnamed files."""
    with service(), tempfile.TemporaryDirectory() as work:
        Path(work, "Dockerfile").write_text(f"FROM {IMAGE}\nADD files.tgz /added/\n")
        sh("""echo text >file; ln file link; mkfifo fifo; tar czf files.tgz file link fifo
              tar cz Dockerfile files.tgz | shoal build -t added -
              shoal volume import data <files.tgz
              shoal create --name copied --network none -v data:/data added sleep 9999
              shoal cp - copied:/ <files.tgz; shoal start copied; shoal cp - copied:/bin <files.tgz""", work)
        assert sh("shoal exec copied cat /added/link /data/link /link /bin/link").split() == ["text"] * 4


check_a_privileged_container_is_unrestricted_and_survives_a_restart.seconds = check_archives_are_unpacked.seconds = 600
