"""
The soak's cluster, the servers that it talks to, and the list of steps.

Steps name their objects with `swarm.name()`, and sweep() removes those. No name is used twice, so that a table which is
keyed by name cannot hide a leak.
"""

import collections
import contextlib
import http.client
import http.server
import itertools
import json
import subprocess
import threading
import uuid
from pathlib import Path

from accesslib import OperatorCa
from acmelib import Pebble
from fakeregistry import FakeRegistry
from faultlib import preload
from oidclib import Issuer
from pluginlib import SOCKETS, Plugin, plugin_root
from provisionlib import Hosts
from proxylib import SERVE, enable
from registrylib import listen_in
from ssolib import Provider
from swarmimages import PORT, Hub
from swarmlib import BIN, IMAGE, Connection, Refused
from tokenlib import LISTEN
from trafficlib import HUB, UDP, dial, host, node_address, socket_in
from waiting import wait_for

LONG_LIVED = ("m1", "m2", "w1")  # Their daemons never restart. Those of m3 and w2 do.
CYCLE = 6  # rounds in which every step runs at least once
WAIT_S = 120
SECOND = 10**9
PREFIX = "tmp"
SITE = "www.example.com"
METRICS_PORT, WEBHOOK_PORT, ISSUER_PORT, PROVIDER_PORT = 9323, 8000, 8443, 8444
SYSLOG = f"udp://{HUB}:514"
FLAGS = (LISTEN, "--tls-swarm", "--ui", f"--metrics-addr=127.0.0.1:{METRICS_PORT}",
         "--election-ms=2000", "--heartbeat-ms=250", f"--insecure-registry={HUB}:{PORT}",
         f"--no-proxy={HUB}",
         "--log-opt=max-size=8k", "--log-opt=max-file=2", "--build-cache-max=4m",
         "--log-archive-max-logs=50", "--log-archive-max-size=1m",
         "--image-gc-min-age=5s", "--image-gc-max-age=10s", "--cdi-spec-dir=/run/cdi",
         "--audit-log-driver=syslog", f"--audit-log-opt=syslog-address={SYSLOG}",
         "--node-generic-resource=SSD=4", "--allow-task-device=/dev/zero", f"--add-runtime=oci={BIN}/shoal-oci")
GPU = {"cdiVersion": "0.7.0", "kind": "nvidia.com/gpu", "devices": [
    {"name": "all", "containerEdits": {"deviceNodes": [{"path": "/dev/nvidia0", "hostPath": "/dev/zero"}]}}]}

Step = collections.namedtuple("Step", "run features every")
STEPS = []


def step(*features, every=1):
    """Registers a step that runs once in `every` rounds. `features` are phrases of docs/features.md."""
    assert CYCLE % every == 0

    def register(function):
        STEPS.append(Step(function, features, every))
        return function

    return register


def eventually(what, condition, **options):
    """Like wait_for(), for a busy host and with less polling."""
    return wait_for(what, condition, WAIT_S, every=0.5, **options)


def kernel_supports(link):
    script = f"ip link add type veth && ip link add name probe {link}"
    return subprocess.run(["unshare", "-n", "sh", "-c", script], capture_output=True).returncode == 0


class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response_only(204)
        self.end_headers()


class SoakCluster(Hosts):
    def __init__(self, managers, workers, *flags):
        self.ends, self.turns, self.inherited_mounts = contextlib.ExitStack(), {}, {}
        self.encrypts = kernel_supports("type wireguard") or kernel_supports("type xfrm dev lo if_id 1")
        self.vlan_drivers = [kind for kind in ("macvlan", "ipvlan") if kernel_supports(f"link veth0 type {kind}")]
        super().__init__(managers, workers, *FLAGS, *flags)

    def down(self):
        with self.ends:
            super().down()

    def instrument(self, leaky=None, library="", **variables):
        """
        Restarts the daemons with the heap probe, a further preloaded library and these environment variables. The
        daemon of the node `leaky` gets a planted leak. Docker's socket is served in each node's private /run.
        """
        self.ends.enter_context(socket_in(host(self, "hub"), UDP)).bind((HUB, 514))
        probe = preload(self.base, Path(__file__).with_name("heap_probe.c"))
        for node in self.nodes:
            points = self.sh(node, "cut -d ' ' -f 5 /proc/self/mountinfo").split()
            self.inherited_mounts[node] = {point for point in points if not point.startswith(f"{self.dir}/{node}/")}
            (self.dir / node / "daemon.json").write_text(json.dumps({"docker-socket": True}))
            self.sh(node, f"mkdir /run/cdi; echo '{json.dumps(GPU)}' >/run/cdi/gpu.json")
            # malloc counts the free blocks in a thread's cache as allocated.
            self.environment(node, LD_PRELOAD=f"{probe} {library}", SOAK_HEAP_SOCKET=self.dir / node / "heap.sock",
                             GLIBC_TUNABLES="glibc.malloc.tcache_count=0", SHOAL_TEST_SHORT_RETENTION=1,
                             **({"SOAK_PLANT_LEAK": 1} if node == leaky else {}), **variables)
        self.tool("stop", *self.nodes)
        self.tool("start", *self.nodes)
        self.wait_ready()

    def start_servers(self):
        hub, enter = host(self, "hub"), self.ends.enter_context
        self.registry = FakeRegistry(Hub(self, self.ends), PORT)
        self.issuer = enter(Issuer(listen_in(hub, HUB, ISSUER_PORT), OperatorCa(self.base / "issuer")))
        self.provider = enter(Provider(listen_in(hub, HUB, PROVIDER_PORT), OperatorCa(self.base / "provider")))
        self.acme = enter(Pebble(self, lifetime=240))
        self.acme.point(SITE, node_address("w1"))
        self.plugin = Plugin(plugin_root(self.dir / "w1/run") / SOCKETS / "disks.sock", self.base / "disks").start()
        self.ends.callback(self.plugin.crash)
        webhook = enter(http.server.ThreadingHTTPServer((HUB, WEBHOOK_PORT), Webhook, bind_and_activate=False))
        webhook.socket.close()
        webhook.socket = listen_in(hub, HUB, WEBHOOK_PORT)
        threading.Thread(target=webhook.serve_forever, daemon=True).start()
        self.ends.callback(webhook.shutdown)

    def deploy_permanent(self):
        """Configures the swarm, and creates what stays for the whole run."""
        self.update("m1", "/swarm", lambda spec: spec["Raft"].update(SnapshotInterval=200,
                                                                     LogEntriesForSlowFollowers=20))
        self.update("m1", "/swarm", {"Orchestration": {"TaskHistoryRetentionLimit": 2}})
        self.post("m1", "/swarm/webhook", {"URL": f"http://{HUB}:{WEBHOOK_PORT}/", "Key": "k" * 16})
        enable(self, *self.acme.flags, "--constraint", "node.hostname==w1")
        self.post("m1", "/networks/create", {"Name": "back", "Driver": "overlay", "Attachable": True})
        self.create_service("site", {"Global": {}}, networks=["back"], port=8080,
                            labels={"shoal.http.host": SITE, "shoal.http.port": "80"},
                            Labels={"shoal.health.http": "80", "shoal.ready.tcp": "80"},
                            Healthcheck={"Interval": 2 * SECOND, "Timeout": WAIT_S * SECOND})
        self.create_service("app", on="w1", networks=["back"], port=8081)
        self.create_service("cron", {"ReplicatedJob": {}}, "echo ran", on="w1",
                            labels={"shoal.cron": "* * * * *", "shoal.cron.history": "1"})
        self.create_service("crashing", command="seq 3000; exit 1", on="m1",
                            task={"RestartPolicy": {"Condition": "any", "Delay": 20 * SECOND}})
        self.wait_tasks("site", len(self.nodes))
        self.wait_tasks("app", 1)

    # Requests

    def name(self):
        return PREFIX + uuid.uuid4().hex[:10]

    def alternate(self, key, *choices):
        """Returns the next of the choices each time that it is called with this key."""
        return next(self.turns.setdefault(key, itertools.cycle(choices)))

    @contextlib.contextmanager
    def stream(self, node, method, path, body=None, kind="application/x-tar"):
        """Yields a response, and closes its connection whether or not it was read. `kind` is the type of bytes."""
        if isinstance(body, dict):
            body, kind = json.dumps(body), "application/json"
        with contextlib.closing(Connection(self.socket(node), WAIT_S)) as connection:
            connection.request(method, path, body, {"Content-Type": kind} if body else {})
            with connection.getresponse() as response:
                if response.status >= 400:
                    raise Refused(response.status, f"{method} {path} on {node}: {response.read().decode()}")
                yield response

    def raw(self, *request):
        with self.stream(*request) as response:
            data = response.read()
        assert b'"errorDetail"' not in data, data[-1000:]
        return data

    def post(self, node, path, body=None):
        return json.loads(self.raw(node, "POST", path, body) or "null")

    def read(self, node, *paths):
        for path in paths:
            self.raw(node, "GET", path)

    def shoal(self, node, *argv):
        return self.run(node, BIN / "shoal", "-H", f"unix://{self.socket(node)}", *argv)

    def http_get(self, network, address, port, path="/"):
        with contextlib.closing(http.client.HTTPConnection(address)) as connection:
            connection.sock = dial(host(self, network), address, port)
            connection.request("GET", path)
            return connection.getresponse().read().decode()

    def metrics(self, node):
        lines = self.http_get(node, "127.0.0.1", METRICS_PORT, "/metrics").splitlines()
        return {name: float(value) for name, value in (line.rsplit(" ", 1) for line in lines if line[0] != "#")}

    # Objects

    def create_service(self, name=None, mode=1, command=SERVE, on=None, networks=(), port=None, labels=None, task=None,
                       **container):
        """Returns the service's name. `mode` is a number of replicas or a Mode, and the port 0 is any port."""
        name = name or self.name()
        self.post("m1", "/services/create", {
            "Name": name, "Labels": labels,
            "Mode": mode if isinstance(mode, dict) else {"Replicated": {"Replicas": mode}},
            "UpdateConfig": {"Monitor": SECOND, "Order": "start-first"} if mode == 1 else None,
            "EndpointSpec": {"Ports": [] if port is None else [{"TargetPort": 80, "PublishedPort": port}]},
            "TaskTemplate": {
                "ContainerSpec": {"Image": IMAGE, "Command": ["sh", "-c", command], "Init": True, **container},
                "Networks": [{"Target": network} for network in networks],
                "Placement": {"Constraints": [f"node.hostname=={on}"] if on else []}, **(task or {})}})
        return name

    def wait_tasks(self, service, count):
        return eventually(f"{count} running tasks of {service}",
                          lambda: len(tasks := self.tasks("m1", service)) == count and tasks,
                          show=lambda: [task["Status"] for task in self.tasks("m1", service, False)])

    def wait_state(self, service, state):
        eventually(f"a {state} task of {service}",
                   lambda: any(task["Status"]["State"] == state for task in self.tasks("m1", service, False)),
                   show=lambda: [task["Status"] for task in self.tasks("m1", service, False)])

    def start_container(self, node, command=SERVE, config=None, **host_config):
        """Returns the container's path in the API."""
        name = self.name()
        self.post(node, f"/containers/create?name={name}", {
            "Image": IMAGE, "Cmd": ["sh", "-c", command], "HostConfig": {"Init": True, **host_config},
            **(config or {})})
        self.post(node, f"/containers/{name}/start")
        return f"/containers/{name}"

    def run_container(self, node, command, **host_config):
        path = self.start_container(node, command, **host_config)
        assert self.post(node, f"{path}/wait")["StatusCode"] == 0, self.raw(node, "GET", f"{path}/logs?stderr=1")

    def execute(self, node, path, command, tty=False):
        """Runs a command in the container or task at `path`, and returns its output."""
        made = self.post(node, f"{path}/exec", {"Cmd": ["sh", "-c", command], "AttachStdout": True, "Tty": tty})
        return self.raw(node, "POST", f"/exec/{made['Id']}/start", {"Tty": tty})

    def sweep(self):
        """Removes the objects of the steps by name. It prunes nothing, which could hide a leak."""
        def remove(node, kind, listed=None):
            found = self.get(node, listed or f"/{kind}")
            names = [name.lstrip("/") for item in (found["Volumes"] if kind == "volumes" else found)
                     for name in item.get("Names") or item.get("RepoTags") or [item.get("Spec", item).get("Name", "")]]
            names = [name for name in names if name.startswith(PREFIX)]
            for name in names:
                if "." not in name or kind == "volumes":  # The container of a task must disappear by itself.
                    self.raw(node, "DELETE", f"/{kind}/{name}" + "?force=1&v=1" * (kind == "containers"))
            return not names

        for kind in "stacks", "services", "secrets", "configs", "oidc/rules", "tokens", "quotas":
            eventually(f"the removal of the {kind}", lambda: remove("m1", kind))
        for kind in ("containers", "/containers/json?all=1"), ("networks",), ("volumes",), ("images", "/images/json"):
            for node in self.nodes:
                eventually(f"the removal of the {kind[0]} on {node}", lambda: remove(node, *kind))

    # The cluster

    def wait_ready(self):
        for via in self.managers:
            eventually(f"{via} lists all nodes as ready", lambda: all(
                node["Status"]["State"] == "ready" for node in self.get(via, "/nodes?consistent=1")))

    def wait_elected(self, nodes):
        eventually("a new leader", lambda: any(self.metrics(node).get("swarm_manager_leader") for node in nodes))

    def depose(self, leader):
        """Suspends the leader until another is elected."""
        self.tool("pause", leader)
        try:
            self.wait_elected(set(self.managers) - {leader})
        finally:
            self.tool("resume", leader)
        self.wait_ready()

    def elect_m1(self):
        """Makes m1 the leader. The third manager cannot win the election, because it misses a write."""
        def leads():
            if (leader := self.leader(WAIT_S)) == "m1":
                return True
            third = "m3" if leader == "m2" else "m2"
            try:
                self.tool("partition", third)
                self.update("m1", "/swarm", {"Labels": {"election": self.name()}})
                self.tool("partition", leader)
                self.tool("heal", third)
                self.wait_elected(["m1", third])
            finally:
                self.tool("heal")
            self.wait_ready()
            return False

        eventually("m1 leads", leads)
