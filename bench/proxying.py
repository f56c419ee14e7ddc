"""
The built-in HTTP proxy: its request rate, the cost of a route, and the requests that changes lose.

Each measure has hosts of its own, with the HAProxy of a release. All names end in .localhost, so no CA is contacted.
"""

import base64
import collections
import contextlib
import http.client
import importlib
import itertools
import json
import shutil
import signal
import socket
import ssl
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import engines
from engines import CALL_S, wait_until
from measures import FIGURES, MEASURES, NAMES, POLL_S, Measure, since_ms
from reaching import replace_all, wrk_counts
from traffic import within

SITE = "site.localhost"
CONNECTIONS = 32
CHANGES = ("updates", "renewals", "changes")
PORTS = {"http": 80, "https": 443}
OFFSETS = {"shoal": 0, "haproxy": 7000, "traefik": 8000}  # of each proxy's ports
FEW_ROUTES, MANY_ROUTES, BRIEF_ROUTES = 10, 1000, 20
Figures = Iterator[dict[str, float]]

HAPROXY = """
global
    maxconn 400
    log stdout format raw local0
defaults
    mode http
    log global
    option httplog
    option forwardfor
    timeout connect 5s
    timeout client 60s
    timeout server 60s
frontend web
    bind :7080
    bind :7443 ssl crt {pem} alpn h2,http/1.1
    http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]
    use_backend site if {{ req.hdr(host),field(1,:) -i {site} }}
backend site
    balance roundrobin
"""

for kind in PORTS:
    FIGURES.update({f"proxy_{kind}_{name}": ("requests/s", statistics.median) for name in OFFSETS})
    FIGURES.update({f"proxy_{kind}_to_{name}": ("ratio", statistics.median) for name in ("haproxy", "traefik")})
for kind in CHANGES:
    FIGURES.update({f"proxy_{kind}": ("changes", sum), f"proxy_{kind}_requests": ("requests", sum),
                    f"proxy_{kind}_failed": ("requests", sum)})
for kind in "new", "change":
    FIGURES.update({f"route_{kind}_{size}": ("ms", statistics.median) for size in ("few", "many")})
FIGURES.update({"route_new_max": ("ms", max), "route_change_growth": ("ratio", statistics.median)})


def tests_module(name: str) -> Any:
    sys.path.append(str(Path(__file__).resolve().parents[1] / "tests"))
    return importlib.import_module(name)


def outside() -> Any:
    """Returns tests/outside.py, which needs pytest and is therefore imported only for these measures."""
    return tests_module("outside")


def traefik_program() -> str | None:
    """Returns the Traefik in PATH, or the one that tests/outside.py has installed."""
    installed = Path.home() / f".cache/shoal/programs/conda-traefik-{tests_module('pins').CONDA['traefik']}"
    return shutil.which("traefik") or shutil.which(f"{installed}/bin/traefik")


class Swarm(contextlib.ExitStack):
    """A swarm with the proxy. Clients connect from the hub to its first node."""

    def __init__(self, target: Any, workers: int = 0) -> None:
        super().__init__()
        daemon = Path(target.daemon)
        # A build would use the host's HAProxy. That of --against may lack a launcher, but needs the same HAProxy.
        if (target.build / "release/launcher").exists() and not (daemon.parent / "../lib/proxy").exists():
            copy = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="shoal-programs-", dir="/var/tmp")))
            daemon = outside().shoald_with_haproxy("release", daemon.parent, copy, target.build)
        self.target, self.hosts = target, engines.Hosts(1, daemon, f"--workers={workers}")
        self.callback(self.hosts.down)
        self.api, self.node = self.hosts.api(), self.hosts.nodes[0]
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.check_hostname, self.tls.verify_mode = False, ssl.CERT_NONE

    def enable(self, **settings: Any) -> None:
        self.api.ask("POST", "/proxy", {"ACME": {"Directory": "https://127.0.0.1:1/"}, **settings})

    def service(self, replicas: int, labels: dict[str, str]) -> str:
        program = (self.target.build / "bench/web_task").resolve()
        made: str = self.api.ask("POST", "/services/create", {
            "Name": next(NAMES), "Labels": labels, "Mode": {"Replicated": {"Replicas": replicas}},
            "TaskTemplate": {"ContainerSpec": {
                "Image": self.api.image(), "Command": ["/web_task"], "StopGracePeriod": 10**9,
                "Mounts": [{"Type": "bind", "Source": str(program), "Target": "/web_task", "ReadOnly": True}]}}})["ID"]
        wait_until("the tasks run", lambda: self.api.is_running(made, replicas))
        return made

    def update(self, path: str, **fields: object) -> None:
        now = self.api.ask("GET", path)
        self.api.ask("POST", f"{path}/update?version={now['Version']['Index']}", {**now["Spec"], **fields})

    def connect(self, name: str, port: int = 443) -> ssl.SSLSocket:
        with within(self.node.cluster.hub):
            plain = socket.create_connection((self.node.address, port), CALL_S)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return self.tls.wrap_socket(plain, server_hostname=name)

    def wait_served(self, name: str, port: int = 443, status: int = 200) -> None:
        def served() -> bool:
            with contextlib.closing(http.client.HTTPConnection(name)) as client:
                client.sock = self.connect(name, port)
                if name.encode() not in (client.sock.getpeercert(True) or b""):
                    return False  # the certificate for unknown names
                client.request("GET", "/")
                return client.getresponse().status == status

        wait_until(f"{name}:{port} responds with {status}", served, POLL_S)

    def reroute(self, service: str) -> float:
        """Gives the service a new name, and returns the ms until that responds over HTTPS."""
        name, begin = f"{next(NAMES)}.localhost", time.perf_counter()
        self.update(f"/services/{service}", Labels=route(name))
        self.wait_served(name)
        return float(since_ms(begin))

    @contextlib.contextmanager
    def load(self, scheme: str, port: int, counts: collections.Counter[str]) -> Iterator[None]:
        """Runs wrk meanwhile. It takes the server name from its URL, so it gets a hosts file of its own."""
        names = self.hosts.base / "hosts"
        names.write_text(f"{self.node.address} {SITE}\n")
        with within(self.node.cluster.hub):
            wrk = subprocess.Popen(
                ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec stdbuf -oL wrk "$@"', names,
                 "-t1", "-d1h", f"-c{CONNECTIONS}", "--timeout=10s", f"{scheme}://{SITE}:{port}/"],
                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
        try:
            if not wrk.stdout or not wrk.stdout.readline().startswith("Running"):
                raise RuntimeError(f"wrk does not start on port {port}")
            yield
        finally:
            wrk.send_signal(signal.SIGINT)
            report = wrk.communicate(timeout=CALL_S)[0]
        counts.update(wrk_counts(report))
        counts["rate"] = round(float(report.partition("Requests/sec:")[2].split()[0]))


def route(hosts: str, **more: str) -> dict[str, str]:
    return {f"shoal.http.{key}": value for key, value in {"host": hosts, "port": "80", **more}.items()}


def certificate() -> bytes:
    """Returns a new key and certificate for SITE."""
    return subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-",
         "-subj", f"/CN={SITE}", "-addext", f"subjectAltName=DNS:{SITE}", "-addext", "basicConstraints=CA:FALSE"],
        capture_output=True, check=True).stdout


def start_peers(swarm: Swarm) -> list[str]:
    """
    Starts the other proxies on the node. They reach its tasks directly over the bridge, the fastest path, and write
    their access logs to NAME.log through a pipe, which is faster for HAProxy than writing the file itself.
    """
    addresses = [network["IPAddress"] for container in swarm.api.ask("GET", "/containers/json")
                 for network in container["NetworkSettings"]["Networks"].values()]
    pem, haproxy, traefik = (swarm.hosts.base / name for name in ("site.pem", "haproxy.cfg", "traefik.yml"))
    pem.write_bytes(certificate())
    haproxy.write_text(HAPROXY.format(pem=pem, site=SITE) + "".join(f"    server s{a} {a}:80\n" for a in addresses))
    router = {"rule": f"Host(`{SITE}`)", "service": "site"}
    traefik.write_text(json.dumps({
        "tls": {"certificates": [{"certFile": str(pem), "keyFile": str(pem)}]},
        "http": {"routers": {"http": router, "https": {**router, "tls": {}}},
                 "services": {"site": {"loadBalancer": {"servers": [{"url": f"http://{a}"} for a in addresses]}}}}}))
    bundled = Path(f"/proc/{swarm.hosts.processes(swarm.node, 'haproxy')[0]}/root/lib/haproxy").is_file()
    commands = {"haproxy": [outside().haproxy("release" if bundled else "system"), "-db", "-f", str(haproxy)]}
    if program := traefik_program():
        commands["traefik"] = ["env", "-i", program, "--global.checknewversion=false",  # without HTTP_PROXY
                               "--global.sendanonymoususage=false", "--accesslog=true",
                               "--entrypoints.http.address=:8080", "--entrypoints.https.address=:8443",
                               f"--providers.file.filename={traefik}"]
    else:
        print("bench: Traefik is left out; tests/cluster/test_traefik.py installs it", file=sys.stderr)
    for name, argv in commands.items():
        with within(f"/proc/{swarm.hosts.processes(swarm.node, 'shoald')[0]}/ns/net"), \
                open(swarm.hosts.base / f"{name}.log", "ab") as log:
            saver = swarm.enter_context(subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=log))
            swarm.callback(swarm.enter_context(subprocess.Popen(argv, stdout=saver.stdin)).kill)
        swarm.wait_served(SITE, PORTS["https"] + OFFSETS[name])
    return list(commands)


def logged(swarm: Swarm, proxy: str) -> collections.Counter[Path]:
    """Returns the number of lines in each file of a proxy's access log."""
    own = (swarm.node.dir / "data/proxy-log").glob("*")
    files = own if proxy == "shoal" else [swarm.hosts.base / f"{proxy}.log"]
    return collections.Counter({file: file.read_bytes().count(b"\n") for file in files})


def check_log(swarm: Swarm, proxy: str, before: collections.Counter[Path], requests: int) -> None:
    """Checks that a proxy has done the work of logging. HAProxy may drop a few lines, and an older Shoal has no log."""
    if before:
        wait_until(f"{proxy} has logged its {requests} requests",
                   lambda: (logged(swarm, proxy) - before).total() >= 0.95 * requests - CONNECTIONS, 0.2)


def rate(swarm: Swarm, scheme: str, proxy: str) -> float:
    counts: collections.Counter[str] = collections.Counter()
    before = logged(swarm, proxy)
    for seconds in 0.5 if swarm.target.brief else 1.5, 10:  # a busy host may need the first turn for the handshakes
        with swarm.load(scheme, PORTS[scheme] + OFFSETS[proxy], counts):
            time.sleep(seconds)
        if counts["requests"] and not counts["failed"]:
            check_log(swarm, proxy, before, counts["requests"])
            return counts["rate"]
    raise RuntimeError(f"{proxy} failed {counts['failed']} of {counts['requests']} requests over {scheme}")


def proxy(target: Any) -> Figures:
    """requests through the built-in proxy, a hand-configured HAProxy and Traefik, each with its access log"""
    with Swarm(target) as swarm:
        swarm.enable()
        swarm.service(2, route(SITE, https="optional"))
        swarm.wait_served(SITE)
        peers = start_peers(swarm)
        while True:
            found = {}
            for scheme in PORTS:
                rates = {name: rate(swarm, scheme, name) for name in ("shoal", *peers)}
                found.update({f"proxy_{scheme}_{name}": value for name, value in rates.items()})
                found.update({f"proxy_{scheme}_to_{name}": rates["shoal"] / rates[name] for name in peers})
            yield found


def renew(swarm: Swarm) -> None:
    """Rotates the site's certificate, which reaches the proxy as a renewed one does."""
    def served() -> bytes | None:
        with swarm.connect(SITE) as connection:
            return connection.getpeercert(True)

    before = served()
    swarm.update("/secrets/site", Data=base64.b64encode(certificate()).decode())
    wait_until("the new certificate is served", lambda: served() != before)


def proxy_losses(target: Any) -> Figures:
    """the failures of 100,000 kept-alive HTTPS requests each, during updates, renewals and route changes"""
    with Swarm(target, workers=1) as swarm:
        swarm.api.ask("POST", "/secrets/create", {"Name": "site", "Labels": {"shoal.rotate": "true"},
                                                  "Data": base64.b64encode(certificate()).decode()})
        swarm.enable(Certificates=["site"])
        service, orders = swarm.service(4, route(SITE)), itertools.cycle(["start_first", "stop_first"])
        swarm.wait_served(SITE)
        timeouts = itertools.count(100)

        def change_route() -> None:
            name = f"{next(NAMES)}.localhost"
            labels = route(f"{SITE},{name}", timeout=f"{next(timeouts)}s")
            swarm.update(f"/services/{service}", Labels=labels)
            swarm.wait_served(name)

        actions: list[Callable[[], object]] = [
            lambda: replace_all(swarm.api, service, next(orders), target.sizes.slowness), lambda: renew(swarm),
            change_route]
        yield {}  # no warming up, in which failures would not count
        while True:
            found: dict[str, float] = collections.defaultdict(float)
            for name, action in zip(CHANGES, actions):
                counts: collections.Counter[str] = collections.Counter()
                while counts["requests"] + counts["failed"] < target.sizes.requests:
                    with swarm.load("https", 443, counts):
                        for _ in range(2):
                            time.sleep(0.2)
                            action()
                            found[f"proxy_{name}"] += 1
                        time.sleep(0.2)
                found.update({f"proxy_{name}_{what}": counts[what] for what in ("requests", "failed")})
            yield found


def routes(target: Any) -> Figures:
    """the time until a new or changed route responds over HTTPS, among 10 routes and among 1,000"""
    with Swarm(target) as few, Swarm(target) as many:
        swarms = {"few": few, "many": many}
        for swarm, count in (few, FEW_ROUTES), (many, BRIEF_ROUTES if target.brief else MANY_ROUTES):
            swarm.enable()
            names = [f"other-{number}.localhost" for number in range(count - 1)]
            for name in names:
                swarm.service(0, route(name))
            for name in names:
                swarm.wait_served(name, status=503)
        while True:
            found = {}
            for size, swarm in swarms.items():
                service = swarm.service(1, {})
                found[f"route_new_{size}"] = swarm.reroute(service)
                found[f"route_change_{size}"] = statistics.median(swarm.reroute(service) for _ in range(5))
                swarm.api.ask("DELETE", f"/services/{service}")
            yield {**found, "route_new_max": max(found["route_new_few"], found["route_new_many"]),
                   "route_change_growth": found["route_change_many"] / found["route_change_few"]}


for function, rounds in (proxy, 7), (proxy_losses, 1), (routes, 9):
    MEASURES[function.__name__] = Measure(function, hosts=1, rounds=rounds, alone=True, workers=lambda _: 0,
                                          balanced=False)
