"""
Measures image builds, from starting the client until it has exited.

Each engine is measured with its own client, which is `shoal build` or buildx, and Shoal also with buildx.
buildx must be in PATH as `docker-buildx`. It is called directly, which saves it the start of the docker CLI.
"""

import os
import shutil
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from engines import IMAGE
from measures import FIGURES, MEASURES, NAMES, Measure, since_ms, status_kb

STEPS, FILES, LOOPS, STAGES = 20, 50_000, 400_000, 4
BRIEF_STEPS, BRIEF_FILES, BRIEF_LOOPS = 2, 50, 10
FILES_PER_DIRECTORY = 100
TAG = "bench-built"
CASES = ("cold", "cached", "last_copy", "context", "one_stage", "four_stages")

FIGURES.update({f"build_{case}{client}": ("ms", statistics.median) for case in CASES for client in ("", "_buildx")})
FIGURES.update(build_memory_growth=("MB", max))


def contexts_write(top: Path, brief: bool) -> None:
    steps, files, loops = (BRIEF_STEPS, BRIEF_FILES, BRIEF_LOOPS) if brief else (STEPS, FILES, LOOPS)
    busy = f"RUN i=0; while [ $i -lt {loops} ]; do i=$((i+1)); done; echo"
    dockerfiles = {
        "steps": [f"FROM {IMAGE}", "ARG ROUND", *(f"RUN echo $ROUND >/file{i}" for i in range(steps)), "COPY app /app"],
        "files": [f"FROM {IMAGE}", "COPY . /source"],
        "stages": [*(f"FROM {IMAGE} AS s{i}\nARG ROUND\n{busy} {i} >/out{i}" for i in range(STAGES)), "FROM scratch",
                   *(f"COPY --from=s{i} /out{i} /" for i in range(STAGES))],
    }
    for name, lines in dockerfiles.items():
        (top / name).mkdir()
        (top / name / "Dockerfile").write_text("\n".join(lines) + "\n", encoding="ascii")
    for number in range(files):
        directory = top / "files" / str(number // FILES_PER_DIRECTORY)
        directory.mkdir(exist_ok=True)
        (directory / f"{number}.txt").write_text(f"{number}\n" * 100, encoding="ascii")


def cases(client: list[str], env: dict[str, str], top: Path) -> dict[str, float]:
    """Returns the milliseconds of each case. A new value of ROUND makes every RUN step miss the cache."""
    value = next(NAMES)

    def timed(context: str, *flags: str) -> float:
        start = time.perf_counter()
        done = subprocess.run([*client, "build", "--progress=plain", "-t", TAG, *flags, str(top / context)], env=env,
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if done.returncode:
            raise RuntimeError(f"{client[0]} build: {done.stderr}")
        return float(since_ms(start))

    argument = f"--build-arg=ROUND={value}"
    (top / "steps/app").write_text(value, encoding="ascii")
    found = {"cold": timed("steps", argument), "cached": timed("steps", argument)}
    (top / "steps/app").write_text(f"{value} changed", encoding="ascii")
    found["last_copy"] = timed("steps", argument)
    found["one_stage"] = timed("stages", f"{argument}-one", "--target=s0")
    found["four_stages"] = timed("stages", argument)
    found["context"] = timed("files")
    return found


def build(target: Any) -> Iterator[dict[str, float]]:
    """20 RUN steps, cold, cached and with a changed file; an unchanged context of 50,000 files; parallel stages"""
    buildx = shutil.which("docker-buildx")
    is_shoal = target.hosts.daemon == "shoald"
    if not is_shoal and not buildx:
        raise RuntimeError("measuring dockerd's builds needs docker-buildx in PATH; or pass --no-peer")
    pid = target.hosts.processes(target.hosts.nodes[0], target.hosts.daemon)[0]
    with tempfile.TemporaryDirectory(prefix="shoal-bench-build-", dir="/var/tmp") as directory:
        top = Path(directory)
        env = {"PATH": os.environ["PATH"], "HOME": directory, "DOCKER_HOST": f"unix://{target.api.path}"}
        contexts_write(top, target.brief)
        Path(f"/proc/{pid}/clear_refs").write_text("5", encoding="ascii")  # resets VmHWM
        before = status_kb(pid, "status", "VmRSS")
        while True:
            # This comes first to fail on a release without a builder, for which buildx would try to pull BuildKit.
            with_shoal = cases([str(target.cli)], env, top) if is_shoal else {}
            with_buildx = cases([buildx], env, top) if buildx else {}
            yield {**{f"build_{case}": ms for case, ms in (with_shoal or with_buildx).items()},
                   **{f"build_{case}_buildx": ms for case, ms in with_buildx.items()},
                   "build_memory_growth": (status_kb(pid, "status", "VmHWM") - before) / 1000}


MEASURES["build"] = Measure(build, hosts=1, rounds=5, alone=False, workers=lambda _: 0, balanced=False)
