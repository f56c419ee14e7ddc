"""
The operations that have budgets, on a swarm of one manager and one worker. Only the manager's daemon is counted.

The repetitions of a write are spread over one second of the daemon's clock, so the counts include what timers do
because of them. That second begins on a whole one, so that periodic work always falls into the same counts.
"""

import contextlib
import functools
import signal
import subprocess
import tempfile
from pathlib import Path

from hostlib import STEP_MS_MAX

TOP = Path(__file__).resolve().parents[2]
MANAGER, WORKER = "192.0.2.1", "192.0.2.2"
IMAGE = "budget:1"
STOCK, PENDING = 90, 65  # the services without tasks and the unplaceable tasks that exist beforehand
SERVICES, CONTAINERS, LISTS = 10, 5, 10
CONTAINER = {"Image": IMAGE, "Cmd": ["sleep", "1000"]}


@functools.cache
def image_archive():
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run([TOP / "deploy/mkimage", IMAGE, f"{directory}/image.tar"], check=True)
        return Path(directory, "image.tar").read_bytes()


def service(name, replicas=1, version="1", constraint="node.role==worker"):
    return {"Name": name, "Labels": {"com.docker.stack.namespace": "shop", "tier": "web"},
            "Mode": {"Replicated": {"Replicas": replicas}},
            "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "Command": ["sleep", "1000"],
                                               "Env": ["PORT=8080", "VERSION=" + version]},
                             "Placement": {"Constraints": [constraint]},
                             "RestartPolicy": {"Condition": "none"}}}


class Run:
    """`results` maps an operation to its counts, and `profiles` to the text of its profile."""

    def __init__(self, swarm):
        self.swarm, self.results, self.profiles = swarm, {}, {}
        self.manager, self.worker = swarm.add_host("manager"), swarm.add_host("worker")

    def record(self, name, times):
        counts, self.profiles[name] = self.manager.take_counts()
        self.results[name] = {counter: total / times for counter, total in counts.items()} | {"times": times}

    def count(self, name, operation, items, writes=True):
        self.manager.advance_to_second()
        self.manager.take_counts()
        for item in items:
            operation(item)
            if writes:
                self.swarm.advance(1000 // len(items), [self.manager])
        self.record(name, len(items))

    def tasks(self, state):
        return [task for task in self.manager.json("GET", "/tasks") if task["Status"]["State"] == state]

    def expect(self, what, found, wanted):
        if found != wanted:
            raise RuntimeError(f"expected {wanted} {what}, found {found}")

    def prepare(self):
        manager, worker = self.manager, self.worker
        self.swarm.link({manager: MANAGER, worker: WORKER})
        for host in manager, worker:
            host.start()
        for host in manager, worker:
            host.call("POST", "/images/load", image_archive())
        manager.call("POST", "/swarm/init", {"ListenAddr": MANAGER, "AdvertiseAddr": MANAGER, "Encrypt": False})
        for number in range(CONTAINERS):
            manager.call("POST", f"/containers/create?name=old{number}", CONTAINER)
        manager.call("POST", "/containers/old0/start")
        manager.keep_closed_flows()
        # A deployment's status grows when it is five seconds old. So nothing whose duration depends on the host may
        # advance the clock from here until the lists: neither a container's start nor the daemon's exit.
        for number in range(STOCK):
            manager.call("POST", "/services/create", service(f"stock{number:02}", 0))
        manager.call("POST", "/services/create", service("pending", PENDING, constraint="node.labels.absent==1"))
        self.swarm.until("the tasks are pending", lambda: len(self.tasks("pending")) == PENDING)
        stopped_ms = self.swarm.time_ms
        manager.stop()
        self.swarm.time_ms = stopped_ms

    def daemon(self):
        """From the loader's first instruction until the manager leads again and its controllers are idle."""
        self.manager.start(counted=True)
        for _ in range(10):
            self.swarm.advance(STEP_MS_MAX, [self.manager])
        self.record("daemon-start", 1)
        self.expect("node", self.manager.json("GET", "/info")["Swarm"]["Nodes"], 1)

    def lists(self):
        """The daemon caches JSON for a client that polls."""
        for kind in "service", "task":
            def get(_):
                self.manager.call("GET", f"/{kind}s")

            self.count(f"{kind}-render", get, [0], writes=False)
            get(0)
            self.count(f"{kind}-list", get, range(LISTS), writes=False)

    def containers(self):
        manager = self.manager

        def create(name):
            manager.call("POST", f"/containers/create?name={name}", CONTAINER)

        def execute(name):
            made = manager.json("POST", f"/containers/{name}/exec", {"Cmd": ["true"], "AttachStdout": True})
            with contextlib.closing(manager.connect()) as connection:
                manager.call("POST", f"/exec/{made['Id']}/start", {}, connection)
            self.swarm.wait_idle()
            self.expect("as the exit code", manager.json("GET", f"/exec/{made['Id']}/json")["ExitCode"], 0)

        def remove(name):
            with manager.network_namespaces_held():
                manager.call("DELETE", f"/containers/{name}?force=1")

        steps = {"container-create": create,
                 "container-start": lambda name: manager.call("POST", f"/containers/{name}/start"),
                 "container-exec": execute,
                 "container-remove": remove}
        for step in steps.values():  # The first container also initializes the engine.
            step("first")
        for name, step in steps.items():
            self.count(name, step, [f"web{number}" for number in range(CONTAINERS)])

    def reports(self):
        """The worker reports that a task has failed."""
        manager, worker = self.manager, self.worker
        token = manager.json("GET", "/swarm")["JoinTokens"]["Worker"]
        worker.call("POST", "/swarm/join", {"ListenAddr": WORKER, "AdvertiseAddr": WORKER, "RemoteAddrs": [MANAGER],
                                            "JoinToken": token})
        manager.call("POST", "/services/create", service("reports", CONTAINERS))
        self.swarm.advance(STEP_MS_MAX)
        self.swarm.until("the tasks run", lambda: len(self.tasks("running")) == CONTAINERS)

        def fail(container):
            with worker.network_namespaces_held():
                worker.call("POST", f"/containers/{container['Id']}/kill")
                self.swarm.advance(STEP_MS_MAX, [worker])

        self.count("task-report", fail, worker.json("GET", "/containers/json"))
        self.expect("failed tasks", len(self.tasks("failed")), CONTAINERS)

    def services(self):
        """The worker is stopped, so the tasks are assigned and sent to it, but never reported."""
        manager, names = self.manager, [f"web{number}" for number in range(SERVICES)]
        self.worker.signal(signal.SIGSTOP)

        def update_all(operation, **changes):
            versions = {one["Spec"]["Name"]: one["Version"]["Index"] for one in manager.json("GET", "/services")}
            self.count(operation, lambda name: manager.call(
                "POST", f"/services/{name}/update?version={versions[name]}", service(name, **changes)), names)

        self.count("service-create", lambda name: manager.call("POST", "/services/create", service(name)), names)
        self.expect("assigned tasks", len(self.tasks("assigned")), SERVICES)
        update_all("service-scale", replicas=3)
        self.expect("assigned tasks", len(self.tasks("assigned")), 3 * SERVICES)
        update_all("service-update", replicas=3, version="2")

    def run(self):
        for part in self.prepare, self.daemon, self.lists, self.containers, self.reports, self.services:
            part()
