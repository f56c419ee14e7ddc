"""
Traffic for tests of virtual addresses and the routing mesh: services whose tasks say who they are and whom they see
(answer_server.c), and sockets of the test's own process in the network of a host, a task or the hub.
"""

import collections
import contextlib
import ctypes
import errno
import socket
import subprocess
import threading
from pathlib import Path

from swarmlib import IMAGE
from waiting import NotYet, wait_for

TCP, UDP = socket.SOCK_STREAM, socket.SOCK_DGRAM
HUB = "10.200.255.254"
Answer = collections.namedtuple("Answer", "task client port size")
_setns = ctypes.CDLL(None).setns
_setfsuid = ctypes.CDLL(None).setfsuid


def host(swarm, name):
    """The network of a node, or of "hub", which is outside of all."""
    return swarm.dir / "ns" / f"{name}.net"


def inside(task):
    return Path(f"/proc/{task['Status']['ContainerStatus']['PID']}/ns/net")


def run(network, *command):
    return subprocess.run(["nsenter", f"--net={network}", *command], check=True, capture_output=True, text=True).stdout


def node_address(name):
    return f"10.200.{int(name[0] == 'w')}.{name[1:]}"


def task_address(task):
    return task["NetworksAttachments"][0]["Addresses"][0].split("/")[0]


def vip(swarm, service, index=0):
    def given():
        return swarm.get("m1", f"/services/{service}").get("Endpoint", {}).get("VirtualIPs", [])[index:]

    return wait_for(f"an address of {service}", given)[0]["Addr"].split("/")[0]


def ids(tasks):
    return {t["ID"] for t in tasks}


def socket_in(network, kind=TCP, family=socket.AF_INET, uid=0):
    with open("/proc/thread-self/ns/net", "rb") as home, open(network, "rb") as there:
        assert _setns(there.fileno(), 0) == 0
        try:
            _setfsuid(ctypes.c_uint(uid))
            return socket.socket(family, kind)
        finally:
            _setfsuid(0)
            assert _setns(home.fileno(), 0) == 0


def dial(network, address, port, kind=TCP, source=None, seconds=30):
    made = socket_in(network, kind, socket.AF_INET6 if ":" in address else socket.AF_INET)
    try:
        made.settimeout(seconds)
        if source:
            made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            made.bind(source)
        made.connect((address, port))
    except OSError as error:
        made.close()
        if error.errno == errno.EHOSTUNREACH:
            raise NotYet(f"{address}: {error}") from error
        raise
    return made


def talk(connection, size=1):
    connection.sendall(b"\n".rjust(size))
    said = b""
    while not said.endswith(b"\n"):
        if not (more := connection.recv(1 << 16)):
            raise ConnectionResetError("closed without an answer")
        said += more
    task, client, port, got = said.decode().split()
    return Answer(task, client.removeprefix("::ffff:"), int(port), int(got))


def ask(*where, size=1, **how):
    with dial(*where, **how) as connection:
        return talk(connection, size)


@contextlib.contextmanager
def requesting(*places, send=ask):
    """Keeps sending requests to each place during the block, and fails if any of them has failed."""
    done, answers, failures = threading.Event(), [], []

    def client():
        while not done.wait(0.01):  # timing: the pause between two requests
            for place in places:
                try:
                    answers.append(send(*place))
                except Exception as error:  # the main thread reports it
                    failures.append(error)

    thread = threading.Thread(target=client)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
    assert not failures and answers, failures


def spread(count, *where, **how):
    """How many of so many connections each task got."""
    return collections.Counter(ask(*where, **how).task for _ in range(count))


def is_refused(*where):
    try:
        # timing: the kernel refuses at once; a timeout is one attempt of a poll
        ask(*where, seconds=1)
    except ConnectionRefusedError:
        return True
    return False


def wait_reached(tasks, *where, seconds=30):
    """Until connections reach all of these and no other."""
    # timing: one attempt of a poll
    wait_for(f"{where} leads to {ids(tasks)}", lambda: set(spread(8 * len(tasks), *where, seconds=1)) == ids(tasks),
             seconds)


def published(port, target=80):
    return [{"Protocol": p, "PublishedPort": port, "TargetPort": target} for p in ("tcp", "udp")]


def answering(swarm, name, replicas, networks=(), ports=(), labels=None, on=(), **container):
    """Makes a service and returns its tasks. `on`: constraints of the host's name, as "!=m1"."""
    server = swarm.base / "answer"
    if not server.exists():
        subprocess.run(["cc", "-O1", "-static", "-o", server, Path(__file__).with_name("answer_server.c")], check=True)
    spec = {
        "Name": name,
        "Labels": labels or {},
        "TaskTemplate": {
            "ContainerSpec": {"Image": IMAGE, "Command": ["/answer"], "Hostname": "{{.Task.ID}}",
                              "Mounts": [{"Type": "bind", "Source": str(server), "Target": "/answer",
                                          "ReadOnly": True}],
                              **container},
            "Networks": [{"Target": n} for n in networks],
            "Placement": {"Constraints": [f"node.hostname{c}" for c in on]},
            "RestartPolicy": {"Condition": "any", "Delay": 0},
        },
        "Mode": {"Replicated": {"Replicas": replicas}},
        "EndpointSpec": {"Ports": list(ports)},
    }
    swarm.ask("m1", "POST", "/services/create", spec)
    return swarm.wait_running("m1", name, replicas) if replicas else []


def change(swarm, path, **fields):
    """Sets fields in the specification of a service or node, whatever else writes it meanwhile."""
    swarm.update("m1", path, fields)
