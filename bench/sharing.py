"""
Ten nodes need an image that none has: beside one node, and beside ten that do not share. The registry is in the hub
between the hosts. All nodes unpack on this machine's processors and disk, so it is measured behind a slow line as well.
"""

import json
import os
import shutil
import statistics
import subprocess
import time

import images
from engines import TOOL_MODULE, Hosts, wait_until
from measures import FIGURES, NAMES, measure, since_ms

REGISTRY = f"{TOOL_MODULE.GATEWAY}:5000"
IMAGE = f"{REGISTRY}/shared:1"
LAYERS, LAYER = 8, 25_000_000
LINES = {"": "pfifo limit 1000", "_line": "tbf rate 100mbit burst 256kb latency 100ms"}

for LINE in LINES:
    FIGURES.update({f"share_{name}{LINE}": ("ms", statistics.median) for name in ("one", "ten", "ten_off")})
    FIGURES[f"share_copies{LINE}"] = ("copies", max)


def hub_of(hosts):
    return ["nsenter", f"--net={hosts.dir}/ns/hub.net"]


def sent(hosts):
    """By the hub itself: what it passes from node to node is not counted."""
    shown = subprocess.check_output([*hub_of(hosts), "ip", "-json", "-stats", "link", "show", "hub"])
    return json.loads(shown)[0]["stats64"]["tx"]["bytes"]


def spread(hosts, nodes, setting):
    """Milliseconds until it runs on these nodes, and bytes from the registry. They have nothing of it afterwards."""
    api, before, begin = hosts.api(), sent(hosts), time.perf_counter()
    service = api.ask("POST", "/services/create", {"Name": next(NAMES), "Mode": {"Global": {}}, "TaskTemplate": {
        "Placement": {"Constraints": [f"node.hostname!={node.name}" for node in hosts.nodes if node not in nodes]},
        "ContainerSpec": {
            "Image": IMAGE, "Command": ["/busybox", "sleep", "100000"], "StopGracePeriod": 0,
            "Labels": {"shoal.image-sharing": setting},
            "Mounts": [{"Type": "bind", "Source": shutil.which("busybox"), "Target": "/busybox", "ReadOnly": True}]}}})["ID"]
    wait_until("all run", lambda: api.is_running(service, len(nodes)), 0.02, images.PATIENCE_S)
    found = since_ms(begin), sent(hosts) - before
    api.remove(service)
    for api in map(hosts.api, nodes):
        wait_until("its container is gone", lambda api=api: not api.ask("GET", "/containers/json?all=1"))
        api.ask("DELETE", f"/images/{IMAGE}")
    return found


def one_round(hosts, brief):
    found = {}
    for line, queue in LINES.items():
        subprocess.run([*hub_of(hosts), "tc", "qdisc", "replace", "dev", "hub", "root", *queue.split()], check=True)
        taken = {}
        for name, nodes, setting in (("one", hosts.nodes[-1:], "off"), ("ten", hosts.nodes, "on"),
                                     ("ten_off", hosts.nodes, "off")):
            if not brief:
                os.sync()
            found[f"share_{name}{line}"], taken[name] = spread(hosts, nodes, setting)
        found[f"share_copies{line}"] = taken["ten"] / taken["one"]
    return found


@measure(hosts=1, rounds=3, alone=True)
def sharing(target):
    """ten nodes that need an image of 200 MB, beside one"""
    hosts = Hosts(1, target.daemon, f"--workers={2 if target.brief else 9}", f"--flag=--insecure-registry={REGISTRY}",
                  f"--flag=--no-proxy={TOOL_MODULE.GATEWAY}")
    try:
        images.make_layout(hosts.base / "layout", LAYERS, images.BRIEF if target.brief else LAYER, 6)
        with images.registry(target, REGISTRY, enter=hub_of(hosts)):
            images.skopeo_copy(f"oci:{hosts.base}/layout:1", f"docker://{IMAGE}", [*hub_of(hosts), "env", "NO_PROXY=*"])
            while True:
                yield one_round(hosts, target.brief)
    finally:
        hosts.down()
