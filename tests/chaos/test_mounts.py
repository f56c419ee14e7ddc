"""
Services on network mounts that turn slow or dead at random, and a database on the volume of a slow plugin.

* A volume is mounted for a task only after the previous task's unmount has finished, on whichever node.
* No mount or plugin delays the API, writes to the swarm or other containers. A task that needs one shows the reason.
* No task writes to a read-only source.
"""

import contextlib
import itertools
import os
import random
import signal
import time
from pathlib import Path

import pytest
from fuselib import NetworkMount
from pluginlib import SOCKETS, Plugin, plugin_root
from swarmlib import IMAGE
from waiting import let_pass, wait_for

pytestmark = pytest.mark.timers("mount-call=3s")

MANY = 40  # more than the thread pool has threads
SETTLE_S = 120  # a start that a mount's death interrupts ends after about 70 s


def pid_of(task):
    return task["Status"]["ContainerStatus"]["PID"]


def kill_daemon(pid):
    """
    SIGKILL does not end a thread that waits for another process's lookup of the same name in a dead mount. The next
    daemon must start although such threads remain.
    """
    def is_exiting(thread):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            return "(zombie)" not in (thread / "status").read_text() and \
                (thread / "wchan").read_text() != "d_alloc_parallel"

    threads = list(Path(f"/proc/{pid}/task").iterdir())
    os.kill(pid, signal.SIGKILL)
    wait_for("the daemon's exit", lambda: not any(map(is_exiting, threads)))


class Disk(Plugin):
    """One node's plugin for a disk that only one task at a time may have mounted. All nodes share `history`."""

    def __init__(self, swarm, node, data, history, chance):
        super().__init__(plugin_root(swarm.dir / node / "run") / SOCKETS / "disk.sock", data)
        self.node, self.history, self.chance = node, history, chance
        self.volumes["db"] = {}

    def serve(self, method, request):
        if method == "Unmount":
            self.history.append(("unmounting", self.node, request["ID"]))
            let_pass(self.chance.uniform(0.3, 2), "the disk is detached")
        return super().serve(method, request)

    def carry_out(self, method, request):
        if method in ("Mount", "Unmount"):
            self.history.append(("mount" if method == "Mount" else "unmounted", self.node, request["ID"]))
            self.mounts.setdefault(request["ID"], "db")  # a repeated Unmount succeeds
        return super().carry_out(method, request)


class Site:
    """The swarm with its mounts. The public methods, other than the checks, are the faults."""

    def __init__(self, swarm, mounts, protected, history, chance):
        self.swarm, self.mounts, self.protected, self.history, self.chance = swarm, mounts, protected, history, chance
        self.dead, self.services, self.numbers = set(), [], itertools.count()

    def _create(self, name, replicas, mount):
        options = {"type": "none", "device": str(self.protected), "o": "bind,ro"}
        protected = {"Type": "volume", "Source": "protected", "Target": "/ro",
                     "VolumeOptions": {"DriverConfig": {"Options": options}}}
        self.swarm.service("m1", name, replicas, ContainerSpec={
            "Image": IMAGE, "StopGracePeriod": 0, "Mounts": [{"Target": "/d", **mount}, protected],
            "Command": ["sh", "-c", "rm /ro/file; touch /ro/new; exec sleep 100000"]})

    def _remove(self, name):
        self.swarm.ask("m1", "DELETE", f"/services/{name}")
        wait_for(f"the containers of {name} are gone", lambda: not [
            c for node in self.swarm.nodes for c in self.swarm.containers(node, True)
            if c["Labels"]["com.docker.swarm.service.name"] == name], SETTLE_S)

    @contextlib.contextmanager
    def _replacing_db(self):
        (old,) = self.swarm.wait_running("m1", "db", 1, SETTLE_S)
        yield old
        wait_for("the next task", lambda: {*map(pid_of, self.swarm.tasks("m1", "db"))} - {pid_of(old)}, SETTLE_S)

    def start_db(self):
        self._create("db", 1, {"Type": "volume", "Source": "db", "VolumeOptions": {"DriverConfig": {"Name": "disk"}}})

    def crash_db(self):
        with self._replacing_db() as task:
            os.kill(pid_of(task), signal.SIGKILL)

    def update_db(self):
        with self._replacing_db():
            self.swarm.update("m1", "/services/db", lambda spec: spec["TaskTemplate"].update(
                ForceUpdate=next(self.numbers) + 1))

    def drain_db(self):
        with self._replacing_db() as task:
            self.swarm.update("m1", f"/nodes/{task['NodeID']}", {"Availability": "drain"})
        self.swarm.update("m1", f"/nodes/{task['NodeID']}", {"Availability": "active"})

    def kill_daemon_during_unmount(self):
        with self._replacing_db() as task:
            node, seen = self.swarm.node_name(task["NodeID"]), len(self.history)
            os.kill(pid_of(task), signal.SIGKILL)
            wait_for("the Unmount", lambda: len(self.history) > seen, every=0.01)
            kill_daemon(self.swarm.daemon(node))
            self.swarm.tool("start", node)

    def change_mount(self):
        mount, delay = self.chance.choice(self.mounts), self.chance.choice([None, None, 0, 0.02, 0.2])
        self.dead.discard(mount)
        if delay is None:
            self.dead.add(mount)
            mount.die()
        else:
            mount.slow(delay)

    def add_service(self):
        name, mount = f"s{next(self.numbers)}", self.chance.choice(self.mounts)
        path = str(mount.path / name)
        options = {"type": "none", "o": "bind", "device": path}
        self._create(name, MANY if mount in self.dead else 2, self.chance.choice([
            {"Type": "bind", "Source": path},
            {"Type": "volume", "Source": name, "VolumeOptions": {"DriverConfig": {"Options": options}}}]))
        self.services.append(name)
        if mount in self.dead:
            wait_for("the reason", lambda: any(f"{mount.path} does not respond" in t["Status"].get("Err", "")
                                               for t in self.swarm.tasks("m1", name, False)), SETTLE_S)
            self.check()
            self._remove(self.services.pop())

    def remove_service(self):
        if self.services:
            self._remove(self.services.pop(self.chance.randrange(len(self.services))))

    def check(self):
        mounted = set()
        for event, _, reference in list(self.history):
            assert event != "mount" or not mounted, f"the disk is mounted twice: {self.history}"
            if event != "unmounting":
                (mounted.add if event == "mount" else mounted.discard)(reference)
        assert [path.name for path in self.protected.iterdir()] == ["file"]
        for node in self.swarm.nodes:
            assert self.swarm.get(node, "/info") and self.swarm.get(node, "/system/df")
        self._create("healthy", {"Global": {}}, {"Type": "bind", "Source": str(self.protected.with_name("healthy"))})
        self.swarm.wait_running("m1", "healthy", len(self.swarm.nodes), 60)
        self._remove("healthy")

    def finish(self):
        for name in [*self.services, "db"]:
            self._remove(name)
        self.check()


def test_slow_and_dead_mounts(make_cluster, chance, seconds, tmp_path):
    (tmp_path / "protected").mkdir()
    (tmp_path / "protected/file").touch()
    (tmp_path / "disk/db").mkdir(parents=True)
    (tmp_path / "healthy").mkdir()
    history = []
    with contextlib.ExitStack() as stack:
        mounts = [stack.enter_context(NetworkMount(tmp_path / name)) for name in ("one", "two")]
        swarm = make_cluster(1, 1)  # its nodes get copies of the mounts
        plugins = [Disk(swarm, node, tmp_path / "disk", history, random.Random(chance.random())).start()
                   for node in swarm.nodes]
        for plugin in plugins:
            stack.callback(plugin.stop)
        site = Site(swarm, mounts, tmp_path / "protected", history, chance)
        faults = [site.crash_db, site.update_db, site.drain_db, site.kill_daemon_during_unmount, site.add_service,
                  site.add_service, site.remove_service]
        site.start_db()
        end = time.monotonic() + seconds
        while time.monotonic() < end:  # each round has every fault
            for fault in chance.sample(faults, len(faults)):
                site.change_mount()
                print(fault.__name__, "with", len(site.dead), "dead mounts")
                fault()
                site.check()
        site.finish()
        wait_for("no mounts", lambda: not any(plugin.mounts for plugin in plugins))
