"""
An ACME CA for cluster tests: pebble and a DNS server in the cluster's hub, which no other network reaches.

The nodes talk to pebble through a relay that records their requests and can alter the responses.
"""

import base64
import contextlib
import dataclasses
import http.client
import http.server
import json
import os
import shutil
import signal
import ssl
import subprocess
import threading

import pytest
from calib import Root
from proxylib import connect
from registrylib import listen_in
from trafficlib import HUB, dial, host
from waiting import wait_for

RELAY_PORT, ACME_PORT, ROOTS_PORT, DNS_CONTROL_PORT = 14000, 14001, 15000, 8055
DIRECTORY = f"https://{HUB}:{RELAY_PORT}/dir"
NAME = "www.example.com"


def unbase64(text):
    return base64.urlsafe_b64decode(text + "===")


def status(swarm, name=NAME, via="m1"):
    hosts = [host for route in swarm.get(via, "/proxy/routes") for host in route["Hosts"]]
    return next((host.get("Certificate", {}) for host in hosts if host["Name"] == name), {})


def presented(swarm, root, name=NAME, node="m1"):
    """Waits until the node presents a certificate that the PEM `root` verifies, and returns its serial number."""
    def serial():
        with contextlib.closing(connect(swarm, node, name, ca=root)) as connection:
            return connection.sock.getpeercert()["serialNumber"]

    return wait_for(f"a valid certificate for {name} on {node}", serial, 60, 0.1, passing=OSError,
                    show=lambda: status(swarm, name, swarm.alive_manager()))


def hub_connect(swarm, node, directory):
    """Sets the node's resolver, and exempts the hub from the tests' unreachable HTTP proxy."""
    resolver, settings = directory / "resolv.conf", swarm.dir / node / "daemon.json"
    resolver.write_text(f"nameserver {HUB}\n")
    swarm.inside(node, "mount", "--bind", str(resolver), "/etc/resolv.conf")
    if swarm.get(node, "/info").get("NoProxy") == HUB:  # The file must not repeat a flag.
        return
    settings.write_text(json.dumps({**json.loads(settings.read_text()), "no-proxy": HUB}))
    os.kill(int((swarm.dir / node / "process").read_text().split()[0]), signal.SIGHUP)
    wait_for(f"{node}'s new settings", lambda: swarm.get(node, "/info").get("NoProxy") == HUB)


@dataclasses.dataclass
class Exchange:
    """A request and its response. `kind` is the first part of pebble's path, such as "order-plz"."""

    kind: str
    payload: dict
    status: int = 0
    headers: dict = dataclasses.field(default_factory=dict)
    body: bytes = b""
    path: str = ""


class Relay(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        ca = self.server.ca
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        payload = body and unbase64(json.loads(body)["payload"])
        exchange = Exchange(self.path.partition("?")[0].split("/")[1], json.loads(payload or "{}"), path=self.path)
        with contextlib.suppress(OSError):
            ca.before(exchange)
            if not exchange.status:
                exchange.status, exchange.headers, exchange.body = ca.request(
                    ACME_PORT, self.command, self.path, body or None, dict(self.headers))
            if exchange.status < 300:
                ca.after(exchange)
            ca.exchanges.append(exchange)
            self.send_response_only(exchange.status)
            for name, value in exchange.headers.items():
                if name not in ("Content-Length", "Transfer-Encoding"):
                    self.send_header(name, value)
            self.send_header("Content-Length", str(len(exchange.body)))
            self.end_headers()
            self.wfile.write(exchange.body)

    do_HEAD = do_POST = do_GET


class Pebble:
    """
    Runs the CA during a `with` block, and makes the nodes use its DNS server. Pass `flags` to `shoal proxy enable`;
    the file `root` verifies the sites. `lifetime` is in seconds, and `eab` maps key IDs to keys.

    `before` and `after` are called with each Exchange. If `before` sets a status, pebble does not see the request.
    """

    def __init__(self, swarm, lifetime=90 * 86400, eab=None, program="pebble"):
        if not shutil.which(program):
            pytest.skip("pebble is not installed")
        self.swarm, self.hub, self.ends = swarm, host(swarm, "hub"), contextlib.ExitStack()
        self.tls = Root(swarm.base)
        self.root = self.tls.dir / "sites.pem"
        self.flags = ["--acme-directory", DIRECTORY, "--acme-ca", str(self.tls.cert_file)]
        self.exchanges, self.process, self.program = [], None, program
        self.before = self.after = lambda exchange: None
        cert, key = map(str, self.tls.server_files())
        self.config = {
            "listenAddress": f"{HUB}:{ACME_PORT}", "managementListenAddress": f"{HUB}:{ROOTS_PORT}",
            "certificate": cert, "privateKey": key, "httpPort": 80, "tlsPort": 443,
            "certificateValidityPeriod": lifetime,
            "externalAccountBindingRequired": bool(eab), "externalAccountMACKeys": eab or {},
        }

    def __enter__(self):
        with self.ends:
            self.start_dns()
            self.restart()
            self.start_relay()
            for node in self.swarm.nodes:
                self.connect(node)
            self.ends = self.ends.pop_all()
        return self

    def __exit__(self, *error):
        self.ends.close()

    def start_dns(self):
        self.spawn("pebble-challtestsrv", "-defaultIPv4=", "-defaultIPv6=", f"-dns01={HUB}:53", "-http01=",
                   "-https01=", "-tlsalpn01=", f"-management={HUB}:{DNS_CONTROL_PORT}")

    def spawn(self, *argv):
        # Pebble rejects a share of valid nonces, and every order needs a new validation.
        env = {"PATH": os.environ["PATH"], "PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "15",
               "PEBBLE_AUTHZREUSE": "0"}
        with open(self.tls.dir / f"{os.path.basename(argv[0])}.log", "ab") as log:
            process = subprocess.Popen(["nsenter", f"--net={self.hub}", *argv], env=env, stdin=subprocess.DEVNULL,
                                       stdout=log, stderr=log)
        self.ends.callback(process.wait)
        self.ends.callback(process.kill)
        return process

    def restart(self):
        """Starts pebble with a new root, and without accounts or orders."""
        if self.process:
            self.process.kill()
            self.process.wait()
        config = self.tls.dir / "pebble.json"
        config.write_text(json.dumps({"pebble": self.config}))
        self.process = self.spawn(self.program, "-strict", f"-config={config}", f"-dnsserver={HUB}:53")
        wait_for("pebble", lambda: self.request(ACME_PORT, "GET", "/dir"), 60, passing=OSError)
        self.root.write_bytes(wait_for("its root", lambda: self.request(ROOTS_PORT, "GET", "/roots/0")[2],
                                       passing=OSError))

    def start_relay(self):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.config["certificate"], self.config["privateKey"])
        server = http.server.ThreadingHTTPServer((HUB, RELAY_PORT), Relay, bind_and_activate=False)
        server.socket.close()
        server.socket = context.wrap_socket(listen_in(self.hub, HUB, RELAY_PORT), server_side=True,
                                            do_handshake_on_connect=False)
        server.ca = self
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.ends.callback(server.server_close)
        self.ends.callback(server.shutdown)

    def connect(self, node):
        hub_connect(self.swarm, node, self.tls.dir)

    def request(self, port, method, path, body=None, headers=None):
        with contextlib.closing(http.client.HTTPConnection(HUB, port)) as connection:
            connection.sock = dial(self.hub, HUB, port)
            if port != DNS_CONTROL_PORT:
                context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                context.load_verify_locations(cadata=self.tls.cert)
                connection.sock = context.wrap_socket(connection.sock, server_hostname=HUB)
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            return response.status, dict(response.headers), response.read()

    def point(self, name, *addresses):
        """Replaces the name's A records."""
        record = json.dumps({"host": name, "addresses": addresses})
        wait_for("the DNS server", lambda: self.request(DNS_CONTROL_PORT, "POST", "/clear-a", record), passing=OSError)
        assert not addresses or self.request(DNS_CONTROL_PORT, "POST", "/add-a", record)[0] == 200

    def accepted(self, kind):
        """Returns the successful exchanges of one kind."""
        return [e for e in self.exchanges if e.kind == kind and e.status < 300]

    def orders(self):
        """Returns the name of each order so far."""
        return [e.payload["identifiers"][0]["value"] for e in self.accepted("order-plz")]
