"""
Measures Docker Compose, which must be in PATH as `docker-compose`.
"""

import json
import os
import shutil
import statistics
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from engines import IMAGE
from measures import FIGURES, MEASURES, Measure, since_ms

SERVICES = 10

FIGURES.update(compose_up=("ms", statistics.median), compose_down=("ms", statistics.median))


def compose(target: Any) -> Iterator[dict[str, float]]:
    """`docker-compose up -d` and `down` of ten services in one network (if it is installed)"""
    service = {"image": IMAGE, "pull_policy": "never", "stop_signal": "SIGKILL"}
    project = json.dumps({"name": "bench", "services": {f"s{i}": service for i in range(SERVICES)}})
    program = shutil.which("docker-compose")

    def timed(*argv: str) -> float:
        start = time.perf_counter()
        subprocess.run([str(program), "-f", "-", *argv], input=project, text=True, capture_output=True, check=True,
                       env={**os.environ, "DOCKER_HOST": f"unix://{target.api.path}"})
        return float(since_ms(start))

    while True:
        yield {"compose_up": timed("up", "-d"), "compose_down": timed("down")} if program else {}


MEASURES["compose"] = Measure(compose, hosts=0, rounds=9, alone=False, workers=lambda _: 0, balanced=False)
