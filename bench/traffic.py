"""
What the measures of balancing stand on: an overlay with services of web_task.c, and ways to them from the network
namespace of a task or of the hub, which is outside of all nodes.
"""

import collections
import contextlib
import ctypes
import ipaddress
import itertools
import os
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from engines import TOOL_MODULE, WAIT_S, Api, wait_until
from measures import NAMES

PORT = 80  # the first of a task's eight
PUBLISHED = itertools.count(8000)
SUBNETS = ipaddress.ip_network("10.64.0.0/10").subnets(new_prefix=16)
ANSWER_S = 2
POLL_S = 0.1  # for what is not timed
WRITERS = 8
LIBC = ctypes.CDLL(None, use_errno=True)

Way = collections.namedtuple("Way", "netns address port")
Task = collections.namedtuple("Task", "pid netns address")
Service = collections.namedtuple("Service", "id name vip tasks")


@contextlib.contextmanager
def within(netns):
    """Sockets and processes that are made meanwhile belong to that network namespace."""
    def enter(file):
        if LIBC.setns(file.fileno(), 0):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), file.name)

    with open("/proc/thread-self/ns/net", "rb") as home, open(netns, "rb") as there:
        enter(there)
        try:
            yield
        finally:
            enter(home)


def run(netns, *argv):
    with within(netns):
        return subprocess.check_output(list(map(str, argv)), stdin=subprocess.DEVNULL, text=True)


def ask(way, connect_s=ANSWER_S):
    """Since when the task that answers has listened, by time.monotonic_ns()."""
    with within(way.netns), socket.create_connection((way.address, way.port), connect_s) as connection:
        connection.settimeout(ANSWER_S)
        connection.sendall(b"GET / HTTP/1.1\r\n\r\n")
        if not (answer := connection.recv(256)):
            raise ConnectionResetError(f"{way}: no answer")
        return int(answer.split()[-1])


def wait_open(ways):
    for way in ways:
        wait_until(f"{way} answers", lambda way=way: ask(way))


def is_refused(way):
    try:
        ask(way)
    except ConnectionRefusedError:
        return True
    return False


def on(node):
    return {"Placement": {"Constraints": [f"node.hostname=={node.name}"]}}


def publishing(port, target=PORT):
    return {"EndpointSpec": {"Ports": [{"Protocol": "tcp", "PublishedPort": port, "TargetPort": target}]}}


class Overlay(contextlib.AbstractContextManager):
    """A network and its services, which are removed with it."""

    def __init__(self, target):
        self.target, self.api, self.nodes = target, target.api, target.hosts.nodes
        self.hub = self.nodes[0].cluster.hub
        self.subnet, self.services = next(SUBNETS), []
        slowness = target.sizes.slowness
        self.wait = partial(wait_until, every=POLL_S * slowness, seconds=WAIT_S * slowness)
        self.id = self.api.ask("POST", "/networks/create", {
            "Name": next(NAMES), "Driver": "overlay", "IPAM": {"Config": [{"Subnet": str(self.subnet)}]}})["Id"]

    def __exit__(self, *_):
        self.ask_all([("DELETE", f"/services/{service}") for service in self.services])
        self.wait("the network is removed", lambda: not self.api.ask("DELETE", f"/networks/{self.id}"))
        for api in map(self.target.hosts.api, self.nodes):
            self.wait("its containers are gone", lambda api=api: not any(
                self.id in c["Labels"].values() for c in api.ask("GET", "/containers/json?all=1")))

    def ask_all(self, requests):
        def one(request):
            api = Api(self.api.path)
            with contextlib.closing(api.connection):
                return api.ask(*request)

        with ThreadPoolExecutor(WRITERS) as pool:
            return list(pool.map(one, requests))

    def creation(self, replicas, task=None, **spec):
        program = (self.target.build / "bench/web_task").resolve()
        container = {"Image": self.target.image, "Command": ["/web_task"], "Labels": {"bench": self.id},
                     "DNSConfig": {"Nameservers": [TOOL_MODULE.GATEWAY]},
                     "Mounts": [{"Type": "bind", "Source": str(program), "Target": "/web_task", "ReadOnly": True}]}
        return "POST", "/services/create", {
            "Name": next(NAMES), "Mode": {"Replicated": {"Replicas": replicas}},
            "TaskTemplate": {"ContainerSpec": container, "Networks": [{"Target": self.id}], **(task or {})}, **spec}

    def service(self, replicas, task=None, **spec):
        """A new one, once its tasks run. `task` and `spec` are further fields of its template and of itself."""
        request = self.creation(replicas, task, **spec)
        made = self.api.ask(*request)["ID"]
        self.services.append(made)
        tasks = self.wait_tasks(made, replicas)
        return Service(made, request[2]["Name"], wait_until("it has an address", lambda: self.vip(made)), tasks)

    def fill(self, count):
        """Adds services without tasks, until there are so many."""
        self.services += [s["ID"] for s in self.ask_all([self.creation(0) for _ in range(len(self.services), count)])]

    def clients(self, node, count=1):
        return [task.netns for task in self.service(count, on(node)).tasks]

    def vip(self, service):
        vips = self.api.ask("GET", f"/services/{service}").get("Endpoint", {}).get("VirtualIPs") or []
        return next((vip["Addr"].split("/")[0] for vip in vips if vip["NetworkID"] == self.id), None)

    def wait_tasks(self, service, count):
        def running():
            return [t for t in self.api.tasks(service) if t["Status"]["State"] == "running"]

        def described(task):
            pid = task["Status"]["ContainerStatus"]["PID"]
            address, = (a["Addresses"][0] for a in task["NetworksAttachments"] if a["Network"]["ID"] == self.id)
            return Task(pid, f"/proc/{pid}/ns/net", address.split("/")[0])

        self.wait(f"{count} tasks run", lambda: len(running()) == count)
        return list(map(described, running()))
