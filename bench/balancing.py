"""
Measures of what a balancer costs: throughput and new connections on ways with it and without. Client and task share
one processor, on which the kernel does all its work for them too, so a figure is the cost of the whole way. Each way
has a port of the task to itself, or its connections would clash with those that are still tracked of another.
"""

import os
import random
import shutil
import statistics
import sys
import time
from functools import partial

from engines import has_ipvs, wait_until
from measures import FIGURES, measure, since_ms
from reaching import newest_by, second_task_ms
from traffic import PORT, PUBLISHED, Overlay, Way, is_refused, on, publishing, run, wait_open

RATES = {"tcp": "Gbit/s", "connections": "1/s"}
PLACES = ("local", "remote")
TURN_S = 0.05
FEW = 10
USAGE_S = 11  # more than the time between two usage reports
HAS_IPVS = has_ipvs() and bool(shutil.which("ipvsadm"))
OTHERS = ("bridged", "routed", "dnat", *(["ipvs"] if HAS_IPVS else []))

# A way -> the end of a ratio's name -> the way that it is divided by
COMPARED = {f"{place}_vip": {other: f"{place}_{other}" for other in OTHERS} for place in PLACES}
COMPARED |= {"mesh": {"overlay": "remote_bridged"}, "many": {"few": "few"}}

for WAY, BESIDE in COMPARED.items():
    for RATE, UNIT in RATES.items():
        FIGURES.update({f"{way}_{RATE}": (UNIT, statistics.median) for way in (WAY, *BESIDE.values())})
        FIGURES.update({f"{WAY}_{RATE}_to_{name}": ("ratio", statistics.median) for name in BESIDE})
FIGURES.update({name: ("ms", statistics.median) for name in ("few_change", "many_change", "many_made")})
FIGURES.update({name: ("ns", statistics.median) for name in ("packet_overlay", "packet_mesh")})


def pin(pid):
    os.sched_setaffinity(pid, {max(os.sched_getaffinity(0))})


def one_round(target, ways):
    """The rates of all ways, taken in a new order each time, and their ratios."""
    found, allowed = {}, os.sched_getaffinity(0)
    pin(0)
    try:
        for name, way in random.sample(list(ways.items()), len(ways)):
            said = run(way.netns, target.build / "bench/web_client", way.address, way.port, TURN_S * target.sizes.slowness)
            found |= {f"{name}_{rate}": float(value) for rate, value, _ in map(str.split, said.splitlines())}
    finally:
        os.sched_setaffinity(0, allowed)
    return dict(sorted(found.items())) | {
        f"{way}_{rate}_to_{name}": found[f"{way}_{rate}"] / found[f"{other}_{rate}"]
        for way in ways for rate in RATES for name, other in COMPARED.get(way, {}).items()}


def dnat_by_hand(way, task):
    run(way.netns, "nft", "table ip bench { chain out { type nat hook output priority -100;"
        f" ip daddr {way.address} dnat to {task.address}; }}; }}")
    return way


def ipvs_by_hand(way, task):
    service = f"{way.address}:{way.port}"
    run(way.netns, "ipvsadm", "-A", "-t", service, "-s", "rr")
    run(way.netns, "ipvsadm", "-a", "-t", service, "-r", task.address, "-m")
    return way


def ways_to(service, clients, spare):
    """`spare` is an address that nothing has."""
    task, = service.tasks
    ways = {"vip": Way(clients["routed"], service.vip, PORT + 1),
            "routed": Way(clients["routed"], task.address, PORT + 2),
            "bridged": Way(clients["bridged"], task.address, PORT + 3),
            "dnat": dnat_by_hand(Way(clients["dnat"], spare, PORT + 4), task)}
    if HAS_IPVS:
        ways["ipvs"] = ipvs_by_hand(Way(clients["ipvs"], spare, PORT + 5), task)
    return ways


@measure(hosts=1, rounds=40, workers=lambda _: 1, balanced=True)
def vip(target):
    """throughput and new connections through a virtual address and the mesh, and without them"""
    if not HAS_IPVS:
        print("bench: vip: IPVS by hand needs it in the kernel, and ipvsadm: left out", file=sys.stderr)
    with Overlay(target) as overlay:
        here, there = overlay.nodes
        port = next(PUBLISHED)
        clients = dict(zip(OTHERS, overlay.clients(here, len(OTHERS))))
        services = overlay.service(1, on(here)), overlay.service(1, on(there), **publishing(port))
        ways = {}
        for place, service, spare in zip(PLACES, services, (overlay.subnet[-2], overlay.subnet[-3])):
            pin(service.tasks[0].pid)
            ways |= {f"{place}_{name}": way for name, way in ways_to(service, clients, str(spare)).items()}
        ways["mesh"] = Way(overlay.hub, here.address, port)
        wait_open(ways.values())
        while True:
            yield one_round(target, ways)


@measure(hosts=1, rounds=100, workers=lambda _: 1, balanced=True)
def packets(target):
    """CPU time for a UDP packet through an overlay, and through the routing mesh"""
    with Overlay(target) as overlay:
        here, there = overlay.nodes
        port = next(PUBLISHED)
        client, = overlay.clients(here)
        ports = [{"Protocol": name, "PublishedPort": port, "TargetPort": PORT} for name in ("tcp", "udp")]
        task, = overlay.service(1, on(there), EndpointSpec={"Ports": ports}).tasks
        ways = {"packet_overlay": Way(client, task.address, PORT), "packet_mesh": Way(overlay.hub, here.address, port)}
        wait_open(ways.values())
        # The tunnel tests begin with the first usage report, and must be part of the cost.
        time.sleep(0 if target.brief else USAGE_S)
        while True:
            yield {name: float(run(way.netns, target.build / "bench/udp_echo", *way, task.netns, PORT,
                                   TURN_S * target.sizes.slowness)) for name, way in ways.items()}


class Crowded:
    """An overlay of so many services: a way to one of them, and another one that changes."""

    def __init__(self, overlay, count):
        here, there = overlay.nodes
        self.overlay = overlay
        client, = overlay.clients(here)
        self.changing = overlay.service(1, on(there))
        self.probe = partial(newest_by, Way(client, self.changing.vip, PORT))
        begin = time.perf_counter()
        overlay.fill(count - 2)
        last = Way(client, overlay.service(0).vip, PORT)
        wait_until("the last service is in the node's tables", lambda: is_refused(last))
        self.made_ms = since_ms(begin)
        service = overlay.service(1, on(here))
        pin(service.tasks[0].pid)
        self.way = Way(client, service.vip, PORT)
        wait_open([self.way])

    def change(self, figure):
        return second_task_ms(self.overlay, self.changing, {figure: [self.probe]})


@measure(hosts=1, rounds=25, workers=lambda _: 1, alone=True)
def crowd(target):
    """the same, and one change, in a network of 10,000 services and in one of 10"""
    with Overlay(target) as small, Overlay(target) as large:
        few, many = Crowded(small, FEW), Crowded(large, target.sizes.services)
        while True:
            yield (one_round(target, {"few": few.way, "many": many.way}) | few.change("few_change")
                   | many.change("many_change") | {"many_made": many.made_ms})
