"""
The rate of writes to a swarm under many concurrent clients, and beside that of etcd.

Every round starts without services, because the cost of a write may depend on how many exist.
"""

import base64
import contextlib
import shutil
import statistics
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

from engines import Api, wait_until
from measures import FIGURES, POLL_MANY_S, measure, wait_leader

CLIENTS = (16, 64)
SECONDS, BRIEF_SECONDS = 2, 0.2
ETCD = shutil.which("etcd")
ETCD_PEER_PORT = 2380
ETCD_SOCKET = "etcd:0"  # etcd accepts only names that look like HOST:PORT
Figures = Iterator[dict[str, float]]

FIGURES["services_alone_by_64"] = ("services/s", statistics.median)
for count in CLIENTS:
    FIGURES[f"services_by_{count}"] = ("services/s", statistics.median)
    if ETCD:
        FIGURES[f"etcd_services_by_{count}"] = ("services/s", statistics.median)
        FIGURES[f"etcd_puts_by_{count}"] = ("puts/s", statistics.median)
        FIGURES[f"services_to_puts_by_{count}"] = ("ratio", statistics.median)


def rate(target: Any, api: Any, clients: int, *mode: str) -> float:
    """Runs bench_services against the socket of `api` and returns the writes per second."""
    own, target.api = target.api, api
    try:
        target.wait_calm()
        seconds = BRIEF_SECONDS if target.brief else SECONDS
        (_, value, _), = target.program("bench_services", str(seconds), str(clients), *mode)
        return float(value)
    finally:
        target.api = own


def service_rate(target: Any, clients: int) -> float:
    """Measures the leader, and returns once every manager has applied the removal of the services."""
    hosts = target.hosts
    value = rate(target, hosts.api(wait_leader(hosts)), clients)
    for api in map(hosts.api, hosts.nodes):
        wait_until("the services are gone", lambda: api.ask("GET", "/services") == [], POLL_MANY_S)
    return value


def writes(target: Any) -> Figures:
    """services without tasks, created by 16 and by 64 clients at the leader of three managers"""
    while True:
        yield {f"services_by_{clients}": service_rate(target, clients) for clients in CLIENTS}


def writes_alone(target: Any) -> Figures:
    """the same by 64 clients at a sole manager"""
    while True:
        yield {"services_alone_by_64": service_rate(target, 64)}


def peer_url(node: Any) -> str:
    return f"http://{node.address}:{ETCD_PEER_PORT}"


@contextlib.contextmanager
def etcd_member(node: Any, nodes: list[Any]) -> Iterator[Any]:
    """Runs etcd with default settings in the namespaces of a manager and on its disk. Yields its API."""
    directory = node.dir / "etcd"
    directory.mkdir()
    with open(directory / "log", "wb") as log:
        process = subprocess.Popen(
            [*node.enter(), "env", "-i", f"--chdir={directory}", str(ETCD), "--name", node.name, "--data-dir", "data",
             "--listen-client-urls", f"unix://{ETCD_SOCKET}", "--advertise-client-urls", f"unix://{ETCD_SOCKET}",
             "--listen-peer-urls", peer_url(node), "--initial-advertise-peer-urls", peer_url(node),
             "--initial-cluster", ",".join(f"{member.name}={peer_url(member)}" for member in nodes)],
            stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    try:
        yield Api(directory / ETCD_SOCKET)
    finally:
        process.kill()
        process.wait()
        shutil.rmtree(directory)


def etcd_leads(api: Any) -> bool:
    status = api.ask("POST", "/v3/maintenance/status", "{}")
    return bool(status.get("leader") == status["header"]["member_id"])


def put_rate(target: Any, members: list[Any], clients: int) -> float:
    """Measures etcd's leader, and then deletes all keys with their history."""
    leader = wait_until("etcd has a leader", lambda: next(filter(etcd_leads, members), None), POLL_MANY_S)
    value = rate(target, leader, clients, "etcd")
    everything = base64.b64encode(b"\0").decode()
    deleted = leader.ask("POST", "/v3/kv/deleterange", {"key": everything, "range_end": everything})
    leader.ask("POST", "/v3/kv/compaction", {"revision": deleted["header"]["revision"], "physical": True})
    return value


def etcd(target: Any) -> Figures:
    """the same as `writes`, in turns with puts of the same specifications to three members of etcd"""
    if not ETCD:
        print("bench: etcd is not installed (Debian's etcd-server): left out", file=sys.stderr)
        while True:
            yield {}
    nodes = target.hosts.nodes
    with contextlib.ExitStack() as stack:
        members = [stack.enter_context(etcd_member(node, nodes)) for node in nodes]
        while True:
            figures: dict[str, float] = {}
            for clients in CLIENTS:
                services, puts = service_rate(target, clients), put_rate(target, members, clients)
                figures |= {f"etcd_services_by_{clients}": services, f"etcd_puts_by_{clients}": puts,
                            f"services_to_puts_by_{clients}": services / puts}
            yield figures


measure(hosts=3, rounds=5)(writes)
measure(hosts=1, rounds=5)(writes_alone)
measure(hosts=3, rounds=5, alone=True)(etcd)
