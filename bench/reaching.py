"""
Measures of traffic while tasks come and go: how soon a new one is reached, and what an update loses.
"""

import collections
import contextlib
import re
import signal
import socket
import statistics
import struct
import subprocess
import time
from functools import partial
from pathlib import Path

import traffic
from engines import CALL_S, wait_until
from measures import FIGURES, POLL_S, measure, p99, since_ms
from services import set_replicas
from traffic import PORT, PUBLISHED, Overlay, Way, ask, publishing, wait_open, within

ORDERS = ("start_first", "stop_first")
LOADS = (["-c8", "-H", "Connection: close"], ["-c2"])  # a connection for each request, and kept ones
UPDATE_S = 600
CONNECT_S = 0.005  # a probe does not wait until a lost SYN is sent again

FIGURES.update({f"reach_{by}": ("ms", statistics.median) for by in ("name", "vip", "port", "all")})
FIGURES["reach_all_p99"] = ("ms", p99)
for ORDER in ORDERS:
    FIGURES.update({f"{ORDER}_{name}": ("requests", sum) for name in ("requests", "failed", "delayed")})
    FIGURES[f"{ORDER}_update"] = ("ms", statistics.median)


def resolve(netns, name):
    """The addresses of a name. Each follows its type, class, time to live and length."""
    question = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    query = struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + question + struct.pack("!B2H", 0, 1, 1)
    with within(netns), socket.socket(type=socket.SOCK_DGRAM) as server:
        server.settimeout(traffic.ANSWER_S)
        server.sendto(query, ("127.0.0.11", 53))
        records = server.recv(512)[len(query):]
    return map(socket.inet_ntoa, re.findall(rb"\x00\x01\x00\x01....\x00\x04(....)", records, re.S))


def newest_by_name(netns, service, connect_s):
    return max((ask(Way(netns, address, PORT), connect_s) for address in resolve(netns, f"tasks.{service.name}")), default=0)


def newest_by(way, connect_s):
    return max(ask(way, connect_s), ask(way, connect_s))


def second_task_ms(overlay, service, probes):
    """
    A service of one task gets another: for each list of probes, the time from when that listens until all have reached
    it. Only the first probe of a list that has not yet is repeated, which leaves the processors to the daemons.
    """
    left, found, begin = {name: list(some) for name, some in probes.items()}, {}, time.monotonic_ns()
    slowness = overlay.target.sizes.slowness

    def all_reach():
        for name, some in left.items():
            with contextlib.suppress(OSError):
                while some and (since := some[0](CONNECT_S * slowness)) > begin:
                    found[name] = (time.monotonic_ns() - since) / 1e6
                    del some[0]
        return not any(left.values())

    set_replicas(overlay.api, service.id, 2)
    wait_until("the new task is reached", all_reach, POLL_S * slowness)
    overlay.wait_tasks(service.id, 2)
    set_replicas(overlay.api, service.id, 1)
    overlay.wait_tasks(service.id, 1)
    return {name: found[name] for name in probes}


@measure(hosts=1, rounds=30, workers=lambda sizes: sizes.nodes - 1, balanced=True)
def reach(target):
    """a task listens, until it is reached by name, virtual address and port on each of 5 nodes"""
    with Overlay(target) as overlay:
        port = next(PUBLISHED)
        service = overlay.service(1, **publishing(port))
        clients = [overlay.clients(node)[0] for node in overlay.nodes]
        ways = {"reach_vip": [Way(client, service.vip, PORT) for client in clients],
                "reach_port": [Way(overlay.hub, node.address, port) for node in overlay.nodes]}
        probes = {"reach_name": [partial(newest_by_name, client, service) for client in clients]}
        for name, some in ways.items():
            wait_open(some)
            probes[name] = [partial(newest_by, way) for way in some]
        while True:
            found = second_task_ms(overlay, service, probes)
            yield found | dict.fromkeys(("reach_all", "reach_all_p99"), max(found.values()))


def timeouts(netns):
    """How often TCP has waited in vain and sent again, which wrk does not notice."""
    with within(netns):
        names, values = Path("/proc/thread-self/net/netstat").read_text().splitlines()[:2]
    return int(values.split()[names.split().index("TCPTimeouts")])


def wrk_counts(report):
    errors = re.findall(r"(?:connect|read|write|timeout|3xx responses:) (\d+)", report)
    return {"requests": int(re.search(r"(\d+) requests in", report)[1]), "failed": sum(map(int, errors))}


@contextlib.contextmanager
def under_wrk(way, counts):
    """Adds to `counts` what happens to requests on that way meanwhile."""
    before = timeouts(way.netns)
    with contextlib.ExitStack() as stack:
        running = []
        with within(way.netns):
            # wrk would wait for ever on a connection that leads nowhere. Now the kernel fails it within seconds.
            Path("/proc/sys/net/ipv4/tcp_syn_retries").write_text("1")
            Path("/proc/sys/net/ipv4/tcp_retries2").write_text("3")
            for load in LOADS:
                running.append(stack.enter_context(subprocess.Popen(
                    ["stdbuf", "-oL", "wrk", "-t1", "-d1h", *load, f"http://{way.address}:{way.port}/"],
                    stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)))
                stack.callback(running[-1].kill)
                if not running[-1].stdout.readline().startswith("Running"):
                    raise RuntimeError(f"wrk does not start on {way}")
        yield
        for wrk in running:
            wrk.send_signal(signal.SIGINT)
            counts.update(wrk_counts(wrk.communicate(timeout=CALL_S)[0]))
    counts["delayed"] += timeouts(way.netns) - before


def replace_all(api, service, order, slowness):
    """Updates a fifth of the tasks at a time, and returns when only new ones run."""
    now, old = api.ask("GET", f"/services/{service}"), {task["ID"] for task in api.tasks(service)}
    replicas = now["Spec"]["Mode"]["Replicated"]["Replicas"]
    now["Spec"]["TaskTemplate"]["ForceUpdate"] += 1
    now["Spec"]["UpdateConfig"] = {"Parallelism": max(1, replicas // 5), "Monitor": 1, "Order": order.replace("_", "-")}
    api.ask("POST", f"/services/{service}/update?version={now['Version']['Index']}", now["Spec"])

    def is_done():
        if api.ask("GET", f"/services/{service}").get("UpdateStatus", {}).get("State") != "completed":
            return False
        running = {task["ID"] for task in api.tasks(service) if task["Status"]["State"] == "running"}
        return len(running) == replicas and not running & old

    wait_until("the update completes", is_done, traffic.POLL_S * slowness, UPDATE_S * slowness)


@measure(hosts=1, rounds=1, workers=lambda _: 1, balanced=True)
def rolling(target):
    """20 tasks are updated under wrk, start-first and stop-first: the failures of 100,000 requests"""
    with Overlay(target) as overlay:
        port, entry = next(PUBLISHED), overlay.nodes[0]
        service = overlay.service(target.sizes.replicas, **publishing(port))
        ways = Way(overlay.clients(entry)[0], service.vip, PORT), Way(overlay.hub, entry.address, port)
        wait_open(ways)
        yield {}  # no warming up, in which failures would not count
        while True:
            found = {}
            for order in ORDERS:
                counts, times = collections.Counter(), []
                while counts["requests"] + counts["failed"] < target.sizes.requests:
                    with under_wrk(ways[0], counts), under_wrk(ways[1], counts):
                        begin = time.perf_counter()
                        replace_all(target.api, service.id, order, target.sizes.slowness)
                        times.append(since_ms(begin))
                found |= {f"{order}_{name}": count for name, count in counts.items()}
                found[f"{order}_update"] = statistics.median(times)
            yield found
