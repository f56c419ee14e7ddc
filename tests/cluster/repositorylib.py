"""
A backup repository in a directory, and a service whose tasks record the data that they start with.
"""

import json
import subprocess
from pathlib import Path

from samplerepository import write_repository
from swarmlib import BIN, IMAGE
from waiting import let_pass, wait_for

PASSWORD = "correct horse battery staple"
STACK_LABEL = "com.docker.stack.namespace"
LONG_S = 120
NO_DATA = ".sock"  # a host path with this suffix is no data of its service, so restores leave it alone


def shoal(swarm, node, *argv):
    return subprocess.run([BIN / "shoal", "-H", f"unix://{swarm.socket(node)}", *map(str, argv)], text=True,
                          stdin=subprocess.DEVNULL, capture_output=True, timeout=2 * LONG_S, check=False)


def ok(swarm, node, *argv):
    done = shoal(swarm, node, *argv)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def fails(swarm, node, *argv):
    done = shoal(swarm, node, *argv)
    assert done.returncode == 1, done.stdout + done.stderr
    return done.stderr


class Repository:
    def __init__(self, directory):
        self.path, self.password = directory / "repository", directory / "password"
        self.password.write_text(PASSWORD + "\n")
        self.flags = ("--repository", self.path, "--password-file", self.password)

    def create(self):
        self.master, self.node_password = write_repository(self.path, PASSWORD)
        return self

    def enable(self, swarm, node="m1"):
        ok(swarm, node, "backup", "enable", *self.flags)
        return self

    def restic(self, *argv, password=None, stdin=subprocess.DEVNULL):
        done = subprocess.run(["restic", "--no-cache", "--repo", self.path, "--password-file",
                               password or self.password, *argv],
                              stdin=stdin, capture_output=True, timeout=LONG_S, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def files(self, kind):
        return {path.name for path in (self.path / kind).rglob("*") if path.is_file()}


class Ledger:
    """
    A sticky service with two volumes. `starts()` returns what each of its tasks has found in them.

    It has only the backups that the test takes, unless `labels` give it a schedule.
    """

    def __init__(self, swarm, name, node=None, labels=None, via="m1"):
        self.swarm, self.name, self.via = swarm, name, via
        self.volumes = [f"{name}_data", f"{name}_wal"]
        self.log = swarm.base / f"{name}.starts{NO_DATA}"
        self.log.write_text("")
        mounts = [{"Type": "volume", "Source": volume, "Target": f"/{i}"} for i, volume in enumerate(self.volumes)]
        swarm.ask(via, "POST", "/services/create", {
            "Name": name, "Labels": {"shoal.placement.sticky": "true", "shoal.backup": "off", **(labels or {})},
            "TaskTemplate": {
                "ContainerSpec": {
                    "Image": IMAGE, "StopGracePeriod": 200_000_000,
                    "Command": ["sh", "-c", 'echo "$(cat /0/value)/$(cat /1/value)" >>/log; exec sleep 1000000'],
                    "Mounts": [*mounts, {"Type": "bind", "Source": str(self.log), "Target": "/log"}]},
                "RestartPolicy": {"Condition": "any", "Delay": 0},
                "Placement": {"Constraints": [node] if node else []}}})
        wait_for("the first start", self.starts, LONG_S)
        self.node()
        self.log.write_text("")

    def node(self):
        return self.swarm.node_name(self.swarm.wait_running(self.via, self.name, 1, LONG_S)[0]["NodeID"], self.via)

    def write(self, value):
        node = self.node()
        for volume in self.volumes:
            (volume_path(self.swarm, node, volume) / "value").write_text(value)

    def read(self):
        node = self.node()
        return "/".join((volume_path(self.swarm, node, volume) / "value").read_text() for volume in self.volumes)

    def starts(self):
        return self.log.read_text().split()

    def slot(self):
        return self.swarm.get(self.via, f"/slots?service={self.name}&consistent=1")[0]

    def back_up(self, value):
        """Writes the value, and returns the ID of a snapshot that has it."""
        self.write(value)
        ok(self.swarm, self.via, "backup", "run", self.name)
        return self.slot()["Backup"]["Snapshot"]

    def remove(self):
        """Removes the service and its volumes."""
        node = self.node()
        self.swarm.ask(self.via, "DELETE", f"/services/{self.name}")
        for volume in self.volumes:
            wait_for("an unused volume", lambda: self.swarm.ask(node, "DELETE", f"/volumes/{volume}") is None, LONG_S)
        let_pass(0.3, "the node reports the removal at once, but no request shows that")


def volume_path(swarm, node, volume):
    return Path(swarm.get(node, f"/volumes/{volume}")["Mountpoint"])


def snapshots(swarm, node, *argv):
    listing = ok(swarm, node, "backup", "ls", "--no-trunc", "--format=json", *argv)
    return [json.loads(line) for line in listing.splitlines()]


def wait_retention(swarm):
    """Waits for the retention that follows the latest backup."""
    ended = max(slot.get("Backup", {}).get("EndedAt", "") for slot in swarm.get("m1", "/slots?consistent=1"))[:23]
    wait_for("the retention", lambda: swarm.get("m1", "/backup")["Prune"].get("SucceededAt", "")[:23] > ended, LONG_S)
