"""
DNS providers for cluster tests: Knot DNS in the cluster's hub, and mocks of Cloudflare's API and of acme-dns that
write to it. Knot is also the resolver of the nodes and of pebble.
"""

import base64
import contextlib
import http.server
import json
import re
import shutil
import socket
import struct
import subprocess
import tempfile
import threading
import urllib.parse
from pathlib import Path

import pytest
from acmelib import Pebble, hub_connect
from cloudflarelib import TOKEN, Cloudflare
from registrylib import listen_in
from trafficlib import HUB, UDP, dial, host, run
from waiting import wait_for

ZONES = ("example.com", "corp.internal")
KEYS = {algorithm: base64.b64encode(algorithm.encode() * 3).decode() for algorithm in ("hmac-sha256", "hmac-sha512")}
API_PORT = 8053
SECONDARY = "10.200.255.53"
CLOUDFLARE_URL = f"http://{HUB}:{API_PORT}/client/v4"
ACCOUNT = {"username": "c36f50e8-4632-44f0-83fe-e070fef28a10", "password": "htB9mR9DYgcu9bX_afHF62erXaH2TS7bg9KW3F7Z",
           "subdomain": "8e5700ea-a4bf-41c7-8a77-e990661dcc6a"}
FULL_DOMAIN = f"{ACCOUNT['subdomain']}.auth.example.com"


def credentials(provider, **changes):
    """Returns the text of a secret. The mocks' URLs are always set, so that no request leaves the hub."""
    keys = {
        "rfc2136": {"server": HUB, "key-name": "Hmac-SHA256.key", "secret": KEYS["hmac-sha256"]},
        "cloudflare": {"url": CLOUDFLARE_URL, "token": TOKEN},
        "acme-dns": {"url": f"http://{HUB}:{API_PORT}/", **ACCOUNT},
    }[provider]
    return "".join(f"{key}={value}\n" for key, value in {"provider": provider, **keys, **changes}.items())


class Api(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        dns, url = self.server.dns, urllib.parse.urlsplit(self.path)
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "null")
        with dns.lock:
            if url.path == "/update":
                status, headers, response = self.acme_dns(body)
            else:
                query = dict(urllib.parse.parse_qsl(url.query))
                status, headers, response = dns.cloudflare.serve(self.command, url.path, query, self.headers, body)
        text = json.dumps(response).encode()
        self.send_response_only(status)
        for name, value in {**headers, "Content-Length": str(len(text))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text)

    do_POST = do_DELETE = do_GET

    def acme_dns(self, body):
        dns = self.server.dns
        if (self.headers["X-Api-User"], self.headers["X-Api-Key"], body["subdomain"]) != tuple(ACCOUNT.values()):
            return 401, {}, {"error": "forbidden"}
        if len(body["txt"]) != 43:
            return 400, {}, {"error": "bad_txt"}
        dns.last_two = [*dns.last_two[-1:], body["txt"]]
        dns.replace(FULL_DOMAIN, "TXT", *dns.last_two)
        return 200, {}, {"txt": body["txt"]}


class Providers:
    """
    Runs Knot and the mocks in the network `hub` during a `with` block. The keys may change `update_types`.

    `cloudflare` has the first zone. While `held` is true, its changes do not reach Knot.
    """

    def __init__(self, hub, base, update_types="A, AAAA, TXT"):
        if not shutil.which("knotd"):
            pytest.skip("knot is not installed")
        self.hub, self.dir, self.ends = hub, Path(tempfile.mkdtemp(prefix="dns", dir=base)), contextlib.ExitStack()
        self.lock, self.last_two, self.held, self.published = threading.RLock(), [], False, set()
        self.knot_config, self.update_types = self.dir / "knot.conf", update_types
        self.cloudflare = Cloudflare(ZONES[0], self.cloudflare_publish)

    def __enter__(self):
        with self.ends:
            self.start_dns()
            self.ends = self.ends.pop_all()
        return self

    def __exit__(self, *error):
        self.ends.close()

    def start_dns(self):
        directory = self.dir
        keys = "".join(f"  - id: {name}.key\n    algorithm: {name}\n    secret: {key}\n" for name, key in KEYS.items())
        self.knot_config.write_text(
            f"server:\n  listen: {HUB}@53\n  rundir: {directory}\n  udp-workers: 1\n  tcp-workers: 1\n"
            f"  background-workers: 1\ndatabase:\n  storage: {directory}\nkey:\n{keys}"
            f"control:\n  listen: /proc/self/cwd/knot.sock\n"  # the full path may be too long for a socket
            f"acl:\n  - id: acme\n    key: [{', '.join(f'{name}.key' for name in KEYS)}]\n    action: update\n"
            f"    update-type: [{self.update_types}]\n"
            f"template:\n  - id: default\n    storage: {directory}\n    acl: acme\n    journal-content: none\n"
            f"    zonefile-sync: -1\n"
            f"zone:\n" + "".join(f"  - domain: {zone}\n" for zone in ZONES))
        for zone in ZONES:
            (directory / f"{zone}.zone").write_text(f"@ 60 SOA ns admin 1 60 60 60 60\n@ 60 NS ns\nns 60 A {HUB}\n")
        with open(directory / "knotd.log", "ab") as log:
            self.knotd = subprocess.Popen(["nsenter", f"--net={self.hub}", "knotd", "-c", self.knot_config],
                                          cwd=directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.ends.callback(self.knotd.wait)
        self.ends.callback(self.knotd.kill)
        wait_for("Knot", lambda: all(self.knotc("zone-read", zone) for zone in ZONES), 60,
                 passing=subprocess.CalledProcessError)
        server = http.server.ThreadingHTTPServer((HUB, API_PORT), Api, bind_and_activate=False)
        server.socket.close()
        server.socket, server.dns = listen_in(self.hub, HUB, API_PORT), self
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        self.ends.callback(server.server_close)
        self.ends.callback(server.shutdown)

    def knotc(self, *words, check=True, flags=()):
        return subprocess.run(["knotc", "-s", "knot.sock", *flags, "--", *words], cwd=self.dir, check=check, text=True,
                              capture_output=True, timeout=60).stdout

    def replace(self, name, kind, *values):
        """Replaces Knot's records of one name and type."""
        zone = next(zone for zone in ZONES if name.endswith(zone))
        with self.lock:
            self.knotc("zone-begin", zone)
            self.knotc("zone-unset", zone, f"{name}.", kind, check=False)
            for value in values:
                self.knotc("zone-set", zone, f"{name}.", "1", kind, value)
            self.knotc("zone-commit", zone)

    def addresses(self):
        """Returns the set of addresses of each name that has some in Knot, except for the name servers."""
        found = {}
        for zone in ZONES:
            for name, address in re.findall(r"(\S+)\. \d+ (?:A|AAAA) (\S+)$", self.knotc("zone-read", zone), re.M):
                if name not in (f"ns.{zone}", f"ns2.{zone}"):
                    found.setdefault(name, set()).add(address)
        return found

    def texts(self):
        """Returns all TXT records as pairs of name and value."""
        return {pair for zone in ZONES for pair in re.findall(r'(\S+)\. \d+ TXT "(.*)"', self.knotc("zone-read", zone))}

    def zone(self):
        """Returns the records of all zones, except those whose serial number changes."""
        return {line for zone in ZONES for line in self.knotc("zone-read", zone).splitlines() if " SOA " not in line}

    def resolves(self, name, address):
        """Returns whether the response to an A query ends with this address."""
        labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
        with dial(self.hub, HUB, 53, UDP) as server:
            server.send(struct.pack("!6H", 1, 0, 1, 0, 0, 0) + labels + struct.pack("!B2H", 0, 1, 1))
            return server.recv(512).endswith(b"\0\4" + socket.inet_aton(address))

    @contextlib.contextmanager
    def secondary(self):
        """Adds the name server ns2 to the first zone. Yields a function that copies the zone to it."""
        zone, directory = ZONES[0], Path(tempfile.mkdtemp(dir=self.dir))
        (directory / "knot.conf").write_text(
            f"server:\n  listen: {SECONDARY}@53\n  rundir: {directory}\ndatabase:\n  storage: {directory}\n"
            f"control:\n  listen: /proc/self/cwd/knot.sock\n"
            f"zone:\n  - domain: {zone}\n    storage: {directory}\n    journal-content: none\n")

        def transfer():
            (directory / f"{zone}.zone").write_text(re.sub(r"(?m)^\S+ ", "", self.knotc("zone-read", zone)))
            return subprocess.run(["knotc", "-s", "knot.sock", "--force", "--blocking", "zone-reload", zone],
                                  cwd=directory, check=True, capture_output=True, timeout=60)

        run(self.hub, "ip", "address", "replace", f"{SECONDARY}/32", "dev", "lo")
        self.replace(f"ns2.{zone}", "A", SECONDARY)
        self.replace(zone, "NS", f"ns.{zone}.", f"ns2.{zone}.")
        with subprocess.Popen(["nsenter", f"--net={self.hub}", "knotd", "-c", directory / "knot.conf"], cwd=directory,
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as knotd:
            try:
                wait_for("the secondary", transfer, 60, passing=subprocess.CalledProcessError)
                yield transfer
            finally:
                knotd.kill()

    def cloudflare_publish(self):
        """Copies Cloudflare's records to Knot, where proxied ones have their own addresses too."""
        with self.lock:
            if self.held:
                return
            zone, records = ZONES[0], self.cloudflare.records.values()
            sets = {(f"{r['name']}.", r["type"]) for r in records}
            replaced, self.published = self.published | sets, sets
            present = [line.split(" ", 4)[1:] for line in self.knotc("zone-read", zone).splitlines()]
            lines = [" ".join(words) for words in present if (words[0], words[2]) not in replaced]
            lines += [f"{r['name']}. {r['ttl']} {r['type']} {r['content']}{'.' * (r['type'] in ('CNAME', 'NS', 'MX'))}"
                      for r in records]
            (self.dir / f"{zone}.zone").write_text("\n".join(lines) + "\n")
            self.knotc("zone-reload", zone, flags=["--force", "--blocking"])


class Dns(Providers):
    """The providers in a cluster's hub. Knot becomes the resolver of the nodes, and they reach the mocks directly."""

    def __init__(self, swarm, **settings):
        super().__init__(host(swarm, "hub"), swarm.base, **settings)
        self.swarm = swarm

    def __enter__(self):
        with contextlib.ExitStack() as undo:
            undo.push(self)
            super().__enter__()
            for node in self.swarm.nodes:
                self.connect(node)
            undo.pop_all()
        return self

    def connect(self, node):
        hub_connect(self.swarm, node, self.dir)


class DnsPebble(Pebble, Providers):
    """Pebble with the providers."""

    def __init__(self, swarm, update_types="TXT", **settings):
        Providers.__init__(self, host(swarm, "hub"), swarm.base, update_types)
        Pebble.__init__(self, swarm, **settings)

    start_dns = Providers.start_dns
