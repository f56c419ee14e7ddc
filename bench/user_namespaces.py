"""
The cost of a user namespace, from a container's creation to its removal.

Containers with and without one take turns, with a small image and with one of many layers and files.
"""

import statistics
import time
from collections.abc import Iterator
from typing import Any

from measures import FIGURES, MEASURES, NAMES, Measure, since_ms

PAIRS, LAYERS, FILES, FILE_BYTES = 30, 20, 500, 30_000

for size in ("small", "large"):
    FIGURES[f"userns_{size}"] = ("ms", statistics.median)
    FIGURES[f"userns_{size}_to_plain"] = ("ratio", statistics.median)


def run_container(api: Any, image: str, command: list[str], mode: str) -> str:
    name = str(next(NAMES))
    api.ask("POST", f"/containers/create?name={name}",
            {"Image": image, "Cmd": command, "HostConfig": {"UsernsMode": mode}})
    api.ask("POST", f"/containers/{name}/start")
    if api.ask("POST", f"/containers/{name}/wait")["StatusCode"]:
        raise RuntimeError(f"{command} failed in container {name}")
    return name


def life_ms(api: Any, image: str, mode: str) -> float:
    start = time.perf_counter()
    api.ask("DELETE", f"/containers/{run_container(api, image, ['true'], mode)}")
    return float(since_ms(start))


def large_image(target: Any) -> str:
    image, files = str(target.image), 10 if target.brief else FILES
    for layer in range(2 if target.brief else LAYERS):
        script = f"mkdir /{layer}; for i in $(seq {files}); do printf %{FILE_BYTES}s >/{layer}/$i; done"
        name = run_container(target.api, image, ["sh", "-ec", script], "")
        image = target.api.ask("POST", f"/commit?container={name}", {})["Id"]
        target.api.ask("DELETE", f"/containers/{name}")
    return image


def userns(target: Any) -> Iterator[dict[str, float]]:
    """a container's life with a user namespace, and its ratio to that without one"""
    images = {"small": target.image, "large": large_image(target)}
    try:
        while True:
            figures = {}
            for name, image in images.items():
                pairs = [(life_ms(target.api, image, "auto"), life_ms(target.api, image, ""))
                         for _ in range(2 if target.brief else PAIRS)]
                figures[f"userns_{name}"] = statistics.median(mapped for mapped, _ in pairs)
                figures[f"userns_{name}_to_plain"] = statistics.median(mapped / plain for mapped, plain in pairs)
            yield figures
    finally:
        target.api.ask("DELETE", f"/images/{images['large']}")


MEASURES["userns"] = Measure(userns, hosts=1, rounds=5, alone=True, workers=lambda _: 0, balanced=False)
