"""
A site with host names, a private CA and a proxy, all in the network namespace of one test daemon.
"""

import base64
import contextlib
import ctypes
import json
import select
import shutil
import signal
import socket
import ssl
import threading
from http.server import ThreadingHTTPServer
from unittest import mock

import enginelib
from fakeregistry import FakeRegistry, Handler
from registrylib import CLONE_NEWNET, Authority, Host
from waiting import wait_for

ADDRESS = "10.99.0.1"
NAMES = ["reg.corp.test", "auth.corp.test", "cdn.corp.test", "mirror.corp.test", "registry-1.docker.io"]
BASIC = "Basic " + base64.b64encode(b"me:secret").decode()
DEFAULTS = {"insecure-registries": [], "registry-mirrors": [], "proxies": {}, "max-download-attempts": 3}


class Site(Host):
    """A daemon to which NAMES resolve to ADDRESS. It has its own /etc/hosts, and does not use DNS."""

    def __init__(self, root):
        (root / "hosts").write_text(f"127.0.0.1 localhost local.test\n{ADDRESS} {' '.join(NAMES)}\n")
        (root / "nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files\n")
        (root / "shoald").write_text(f"""#!/bin/sh
exec env -i PATH="$PATH" unshare --mount sh -ec '
    mount --bind {root}/hosts /etc/hosts
    mount --bind {root}/nsswitch.conf /etc/nsswitch.conf
    exec "$0" "$@"' {enginelib.SHOALD} "$@"
""")
        (root / "shoald").chmod(0o755)
        with mock.patch.object(enginelib, "SHOALD", root / "shoald"):
            super().__init__(root, **DEFAULTS)
        self.inside("ip", "address", "add", ADDRESS + "/32", "dev", "lo")
        self.ca = Authority(root / "ca")
        self.issue("server", "subjectAltName=" + ",".join("DNS:" + name for name in NAMES))
        self.issue("client", "extendedKeyUsage=clientAuth")

    def issue(self, name, extension):
        self.ca.run("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
                    f"/CN={name}", "-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE",
                    "-addext", extension, "-keyout", f"{name}.key", "-out", f"{name}.cert")

    def trust(self, *names, client=False):
        for name in names:
            self.ca.trust(self, name)
            for file in ("client.cert", "client.key") if client else ():
                shutil.copy(self.ca.root / file, self.root / "certs.d" / name)

    def reload(self, **settings):
        """Applies the settings, whose names have `_` for `-`. All others get their defaults."""
        def reloads():
            return self.log.read_text().count("reloaded the ")

        before = reloads()
        self.configure(**{**DEFAULTS, **{key.replace("_", "-"): value for key, value in settings.items()}})
        self.process.send_signal(signal.SIGHUP)
        wait_for("the settings are reloaded", lambda: reloads() > before, show=self.log.read_text)

    def log_in(self, server):
        """Stores the credentials without a request."""
        (self.root / ".docker").mkdir(exist_ok=True)
        (self.root / ".docker" / "config.json").write_text(json.dumps({"auths": {server: {"auth": BASIC[6:]}}}))

    def reset(self):
        self.ends.close()
        for directory in ("certs.d", ".docker"):
            shutil.rmtree(self.root / directory, ignore_errors=True)
        self.shoal("image", "prune", "--all", "--force")
        self.reload()


class SiteHandler(Handler):
    def setup(self):
        self.disable_nagle_algorithm = self.request.family != socket.AF_UNIX
        tls = self.server.registry.tls
        if tls:
            self.request = tls.wrap_socket(self.request, server_side=True, do_handshake_on_connect=False)
        elif self.request.recv(1, socket.MSG_PEEK) == b"\x16":  # a TLS handshake
            self.request.recv(65536)
            self.request.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")
            raise OSError
        self.server.open.append(self.request)
        super().setup()

    def parse_request(self):
        parsed = super().parse_request()
        if parsed:
            self.path = self.path.replace("/v2/library/x/", "/v2/x/")
        return parsed

    def finish(self):
        super().finish()
        # Closing with unread data would reset the connection, and could discard a TLS alert.
        with contextlib.suppress(OSError):
            socket.socket.shutdown(self.request, socket.SHUT_WR)
            while socket.socket.recv(self.request, 65536):
                pass
        self.request.close()

    def refuse(self, status, message, **headers):
        self.answer(status, json.dumps({"errors": [{"code": "DENIED", "message": message}]}).encode(), **headers)
        return True

    do_CONNECT = Handler.do_GET


class Server(FakeRegistry):
    """A FakeRegistry on all addresses that can use TLS, require a client certificate, and restart."""

    def __init__(self, site, port, tls=True, mutual=False):
        self.site, self.port, self.server, self.tls = site, port, None, None
        self.blobs, self.documents, self.lock = {}, {}, threading.Lock()
        self.forget()
        site.ends.callback(self.close)
        self.start(tls, mutual)

    def start(self, tls=True, mutual=False):
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER) if tls else None
        if tls:
            self.tls.load_cert_chain(self.site.ca.root / "server.cert", self.site.ca.root / "server.key")
        if mutual:
            self.tls.verify_mode = ssl.CERT_REQUIRED
            self.tls.load_verify_locations(self.site.ca.root / "ca.crt")
        server = ThreadingHTTPServer(("", 0), SiteHandler, bind_and_activate=False)
        server.socket.close()
        server.socket = self.site.listen("0.0.0.0", self.port)
        server.registry, server.open, server.handle_error = self, [], lambda *_: None
        self.server = server
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()

    def close(self):
        server, self.server = self.server, None
        if server:
            server.shutdown()
            server.server_close()
            for connection in server.open:
                with contextlib.suppress(OSError):
                    socket.socket.shutdown(connection, socket.SHUT_RDWR)

    def authorizations(self):
        return {headers["Authorization"] for *_, headers in self.asked if "Authorization" in headers}


def forward(client, server, most=float("inf")):
    """Copies both ways until one side closes. Returns True if it stopped because `most` bytes had passed."""
    other = {client: server, server: client}
    with contextlib.suppress(OSError):
        while most > 0 and (data := (source := select.select(list(other), [], [])[0][0]).recv(65536)):
            other[source].sendall(data)
            most -= len(data)
    return most <= 0


def relay(site, port, target, cut_after):
    """Forwards `port` to `target`, and cuts the first connection that gets long. Returns the list of cuts."""
    listener, cuts = site.listen("127.0.0.1", port), []

    def serve(client):
        with open(f"/proc/{site.host.pid}/ns/net", encoding="ascii") as namespace:
            assert ctypes.CDLL(None).setns(namespace.fileno(), CLONE_NEWNET) == 0
        with client, socket.create_connection(("127.0.0.1", target)) as server:
            if forward(client, server, float("inf") if cuts else cut_after):
                cuts.append(client)

    def accept():
        with listener, contextlib.suppress(OSError):
            while True:
                threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()
    threading.Thread(target=accept, daemon=True).start()
    site.ends.callback(listener.shutdown, socket.SHUT_RDWR)
    return cuts


# Rules for a Server


def basic(request, *_):
    return request.headers.get("Authorization") != BASIC and request.refuse(
        401, "log in", WWW_Authenticate='Basic realm="test"')


def bearer(realm, token):
    def rule(request, *_):
        return request.headers.get("Authorization") != f"Bearer {token}" and request.refuse(
            401, "log in", WWW_Authenticate=f'Bearer realm="{realm}",service="test"')
    return rule


def tokens(token, public=False):
    """Issues `token` at /token, with a lifetime that keeps it out of later tests."""
    def rule(request, *_):
        if not request.path.startswith("/token"):
            return False
        if not public and request.headers.get("Authorization") != BASIC:
            return request.refuse(401, "unknown user")
        request.answer(200, json.dumps({"token": token, "expires_in": 1}).encode())
        return True
    return rule


def redirect(to, only=""):
    def rule(request, *_):
        if only not in request.path:
            return False
        request.answer(307, Location=to + request.path)
        return True
    return rule


def tunnel(target):
    """A proxy that requires BASIC, and connects every tunnel to the Server `target`."""
    def rule(request, *_):
        if request.headers.get("Proxy-Authorization") != BASIC:
            return request.refuse(407, "who are you", Proxy_Authenticate='Basic realm="proxy"')
        near, far = socket.socketpair(socket.AF_UNIX)
        with near:
            target.server.process_request(far, ("proxy", 0))
            request.send_response(200)
            request.end_headers()
            forward(request.connection, near)
        request.hang_up()
        return True
    return rule
