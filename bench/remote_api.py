"""The request rate over kept-alive TLS with a token, beside that of the Unix socket."""

import os
import statistics
import subprocess
from collections.abc import Iterator
from typing import Any

import engines
from measures import FIGURES, MEASURES, Measure

PORT = 2376
CONNECTIONS = 8
SERVICES = 50
PATHS = {"ping": "/_ping", "inspect": "/services/service-0", "list": "/services"}

for kind in PATHS:
    FIGURES[f"{kind}_unix"] = FIGURES[f"{kind}_tls"] = ("requests/s", statistics.median)
    FIGURES[f"{kind}_tls_share"] = ("ratio", statistics.median)


def rate(target: Any, node: Any, token: str, path: str, socket: object) -> float:
    """Returns the requests per second for `path` on `socket`, which is a path or the TLS port."""
    argv = [target.build / "bench/bench_requests", 0.1 if target.brief else 1, CONNECTIONS, path, socket]
    done = subprocess.run([*node.enter(), *map(str, argv)], env={**os.environ, "SHOAL_TOKEN": token},
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, check=True)
    return float(done.stdout.split()[1])


def tls(target: Any) -> Iterator[dict[str, float]]:
    """a ping, a service and 50 services are read over the Unix socket and over TLS (bench_requests)"""
    hosts = engines.Hosts(1, target.daemon, "--flag=--tls-swarm", f"--flag=--host=tcp://127.0.0.1:{PORT}")
    try:
        api, node = hosts.api(), hosts.nodes[0]
        for number in range(SERVICES):
            api.service(f"service-{number}", api.image(), 0)
        token = api.ask("POST", "/tokens/create", {"Name": "bench", "Role": "read"})["Token"]
        engines.wait_until("the API has its certificate",
                           lambda: "certificate" not in str(api.ask("GET", "/info")["Warnings"]))
        while True:
            figures = {}
            for name, path in PATHS.items():
                local, remote = (rate(target, node, token, path, socket) for socket in (node.socket, PORT))
                figures.update({f"{name}_unix": local, f"{name}_tls": remote, f"{name}_tls_share": remote / local})
            yield figures
    finally:
        hosts.down()


MEASURES["tls"] = Measure(tls, hosts=1, rounds=7, alone=True, workers=lambda _: 0, balanced=False)
