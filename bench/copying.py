"""
`cp` of one large file into and out of a running container.

Both engines are measured with the docker CLI, and then each with its own client. Every copy creates a new file, and
starts after the previous one has been written to disk.
"""

import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from engines import peer_cli
from measures import FIGURES, MEASURES, NAMES, Measure, since_ms, status_kb

MEGABYTES, BRIEF_MEGABYTES = 500, 5

FIGURES.update({name: ("ms", statistics.median) for name in ("cp_in", "cp_out", "cp_in_own_cli", "cp_out_own_cli")})
FIGURES.update({name: ("MB", max) for name in ("cp_memory_before", "cp_memory")})


def timed_copy(target: Any, cli: str, source: str, destination: str) -> float:
    if not target.brief:
        os.sync()
    start = time.perf_counter()
    subprocess.run([cli, "-H", f"unix://{target.api.path}", "cp", source, destination], stdin=subprocess.DEVNULL,
                   check=True)
    return float(since_ms(start))


def round_trip(target: Any, cli: str, file: Path) -> tuple[float, float]:
    """Returns the milliseconds of the copy into a new container, and of the copy back."""
    name, back = next(NAMES), file.with_name("back")
    target.api.ask("POST", f"/containers/create?name={name}",
                   {"Image": target.image, "HostConfig": {"NetworkMode": "none"}})
    try:
        target.api.ask("POST", f"/containers/{name}/start")
        times = (timed_copy(target, cli, str(file), f"{name}:/tmp"),
                 timed_copy(target, cli, f"{name}:/tmp/{file.name}", str(back)))
        subprocess.run(["cmp", file, back], check=True)
        back.unlink()
        return times
    finally:
        target.api.ask("DELETE", f"/containers/{name}?force=1")


def cp(target: Any) -> Iterator[dict[str, float]]:
    """`cp` of 500 MB in each direction, and the daemon's resident memory before and at its peak"""
    pid = target.hosts.processes(target.hosts.nodes[0], target.hosts.daemon)[0]
    with tempfile.TemporaryDirectory(prefix="shoal-bench-cp-", dir="/var/tmp") as directory:
        file = Path(directory, "file")
        with file.open("wb") as out:
            for _ in range(BRIEF_MEGABYTES if target.brief else MEGABYTES):
                out.write(os.urandom(1_000_000))
        while True:
            Path(f"/proc/{pid}/clear_refs").write_text("5", encoding="ascii")  # resets VmHWM
            before = status_kb(pid, "status", "VmRSS")
            # A hypervisor may take free memory back while the machine idles, and the first copy would pay for that.
            round_trip(target, target.cli, file)
            figures = dict(zip(("cp_in_own_cli", "cp_out_own_cli"), round_trip(target, target.cli, file)))
            if peer_cli():
                figures.update(zip(("cp_in", "cp_out"), round_trip(target, peer_cli(), file)))
            yield {**figures, "cp_memory_before": before / 1000, "cp_memory": status_kb(pid, "status", "VmHWM") / 1000}


MEASURES["cp"] = Measure(cp, hosts=1, rounds=5, alone=False, workers=lambda _: 0, balanced=False)
