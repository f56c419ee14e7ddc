"""
The pause of a snapshot under pgbench, and what it costs to get reflinks from an XFS image.

One database has its volume on the file system of /var/tmp, which is usually ext4. The other has it in a preallocated
XFS image on that file system, on a loop device with direct I/O.
"""

import contextlib
import importlib
import os
import re
import statistics
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from engines import TOP, Hosts, wait_until
from measures import FIGURES, MEASURES, Measure
from moving import PATIENCE_S, sticky_service, wait_update

SCALE_MB = 15  # what each unit of pgbench's scale adds to the database
SNAPSHOTS = 3
# It mounts the volume, so it is frozen with the database. It prints how long each sleep of 5 ms took, in 10 ms.
TICKER = "b=; while read t _ </proc/uptime; do t=${t/./}; echo $((t - ${b:-t})); b=$t; usleep 5000; done"

for place in ("plain", "image"):
    FIGURES[f"snapshot_pause_{place}"] = ("ms", statistics.median)
    FIGURES[f"snapshot_tps_{place}"] = ("1/s", statistics.median)
FIGURES["snapshot_tps_image_to_plain"] = ("ratio", statistics.median)


class Database:
    """PostgreSQL on the manager of two nodes."""

    def __init__(self, target: Any, hosts: Any) -> None:
        sys.path.append(str(TOP / "tests"))
        outside = importlib.import_module("outside")
        self.api, self.image, self.seconds = hosts.api(), target.image, 1 if target.brief else 30
        self.api.ask("POST", "/images/create?fromSrc=-&repo=postgres&tag=bench",
                     outside.postgres_archive(hosts.base / "postgres.tar").read_bytes(), "application/x-tar")
        self.set_worker("pause")
        self.service, task = sticky_service(self.api, "postgres:bench", ["/start"], "/var/lib/postgresql/data")
        self.set_worker("active")
        root = Path(f"/proc/{task['Status']['ContainerStatus']['PID']}/root")
        self.pgbench = [outside.debian_program("postgresql", "/usr/lib/postgresql/*/bin/pgbench"), "-U", "postgres",
                        "--host", root / "var/run/postgresql"]
        wait_until("the server is ready",
                   lambda: "ready" in (root / "var/lib/postgresql/data/postmaster.pid").read_text(), 0.1)
        self.run("--initialize", f"--scale={max(1, target.sizes.megabytes // SCALE_MB)}")

    def run(self, *options: str) -> str:
        done = subprocess.run([*self.pgbench, *options, "postgres"], capture_output=True, text=True, check=False)
        if done.returncode:
            raise RuntimeError(f"pgbench: {done.stderr[-500:]}")
        return done.stdout

    def set_worker(self, availability: str) -> None:
        node = next(node for node in self.api.ask("GET", "/nodes") if node["Spec"]["Role"] == "worker")
        self.api.ask("POST", f"/nodes/{node['ID']}/update?version={node['Version']['Index']}",
                     {**node["Spec"], "Availability": availability})

    def set_interval(self, interval: str) -> None:
        now = self.api.ask("GET", f"/services/{self.service}")
        now["Spec"]["Labels"].update({"shoal.standby": interval, "shoal.snapshot.max-pause": "10m"})
        self.api.ask("POST", f"/services/{self.service}/update?version={now['Version']['Index']}", now["Spec"])

    def tps(self) -> float:
        os.sync()
        return float(re.findall(r"tps = ([\d.]+)", self.run("--client=4", f"--time={self.seconds}"))[0])

    def pause_ms(self) -> float:
        """Returns the longest time for which the ticker stood still during some snapshots."""
        self.set_interval("1s")
        wait_update(self.api, self.service)
        ticker = self.api.ask("POST", "/containers/create", {
            "Image": self.image, "Cmd": ["sh", "-c", TICKER], "Tty": True,
            "HostConfig": {"Binds": [f"{self.service}:/data"], "NetworkMode": "none"}})["Id"]
        with subprocess.Popen([*self.pgbench, "--client=4", f"--time={PATIENCE_S}", "postgres"],
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as load:
            try:
                self.api.ask("POST", f"/containers/{ticker}/start")
                for _ in range(SNAPSHOTS):
                    wait_update(self.api, self.service)
                if load.poll() is not None:
                    raise RuntimeError("pgbench ended before the snapshots")
            finally:
                load.terminate()
        ticks = self.api.ask("GET", f"/containers/{ticker}/logs?stdout=1")
        self.api.ask("DELETE", f"/containers/{ticker}?force=1")
        self.set_interval("24h")
        return 10.0 * max(map(int, ticks.split()))


def image_mount(hosts: Any, megabytes: int) -> None:
    """The loop device goes with the node's mount namespace."""
    node, image = hosts.nodes[0], hosts.base / "volumes.xfs"
    subprocess.run(["fallocate", "--length", f"{megabytes}M", image], check=True)
    subprocess.run(["mkfs.xfs", "-q", "-K", "-s", "size=4096", image], check=True)
    hosts.tool("stop", node.name)
    hosts.tool("in", node.name, "sh", "-ec",
               'mount -o loop "$1" "$2"; losetup --direct-io=on "$(findmnt -no SOURCE "$2")"',
               "sh", str(image), str(node.dir / "data/volumes"))
    hosts.tool("start", node.name)


def snapshot(target: Any) -> Iterator[dict[str, float]]:
    """the pause of a snapshot and pgbench's rate, on the host's file system and in an XFS image"""
    with contextlib.ExitStack() as ends:
        databases = {}
        for name in ("plain", "image"):
            hosts = Hosts(1, target.daemon, "--workers=1")
            ends.callback(hosts.down)
            if name == "image":
                image_mount(hosts, 3 * target.sizes.megabytes + 800)
            databases[name] = Database(target, hosts)
        while True:
            rates = {name: database.tps() for name, database in databases.items()}
            yield {**{f"snapshot_tps_{name}": rate for name, rate in rates.items()},
                   **{f"snapshot_pause_{name}": database.pause_ms() for name, database in databases.items()},
                   "snapshot_tps_image_to_plain": rates["image"] / rates["plain"]}


MEASURES["snapshot"] = Measure(snapshot, hosts=1, rounds=3, alone=True, workers=lambda _: 0, balanced=False,
                               on_request=True)
