"""A volume plugin for tests. It records its calls, keeps count of mounts, and fails on demand."""

import json
import shutil
import socketserver
import threading
from http.server import BaseHTTPRequestHandler

SOCKETS = "run/docker/plugins"


def plugin_root(exec_root):
    """Returns the directory that stands for "/" in a daemon's search for plugins; see tests/conftest.py."""
    return exec_root / "root"


def response(body, status=200):
    """Returns a whole HTTP response."""
    return b"HTTP/1.1 %d X\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body)


class Refusal(Exception):
    """The plugin responds with this error."""


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])) or "{}")
        self.wfile.write(self.server.plugin.serve(self.path.split(".")[1], request))

    def log_message(self, *args):
        pass


class UnixServer(socketserver.ThreadingUnixStreamServer):
    daemon_threads = True
    request_queue_size = 1024

    def handle_error(self, request, client_address):
        """The daemon closes the connection of a call that it has given up."""


class TcpServer(UnixServer):
    address_family = socketserver.TCPServer.address_family


class Plugin:
    """
    Serves on a Unix socket at `address`, or on a listening socket, and keeps its volumes in the directory `data`.

    `faults` maps a method to what happens instead: a threading.Event delays the call until it is set, a string is an
    error to respond with, and bytes are sent in place of the response after the call was carried out.
    """

    def __init__(self, address, data, scope="global", implements="VolumeDriver"):
        self.address, self.data, self.scope, self.implements = address, data, scope, implements
        self.volumes, self.mounts, self.calls, self.faults = {}, {}, [], {}
        self.lock = threading.Lock()
        self.server = None

    def start(self):
        if hasattr(self.address, "accept"):
            self.server = TcpServer(None, Handler, bind_and_activate=False)
            self.server.socket.close()
            self.server.socket = self.address
        else:
            self.address.parent.mkdir(parents=True, exist_ok=True)
            self.address.unlink(missing_ok=True)
            self.server = UnixServer(str(self.address), Handler)
        self.server.plugin = self
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def crash(self):
        """Stops serving and leaves the socket file behind."""
        if self.server:
            self.server.shutdown()
            self.server.server_close()
        self.server = None

    def stop(self):
        self.heal()
        self.crash()
        if not hasattr(self.address, "accept"):
            self.address.unlink(missing_ok=True)

    def hang(self, method):
        self.faults[method] = threading.Event()

    def heal(self):
        faults, self.faults = self.faults, {}
        for fault in faults.values():
            if isinstance(fault, threading.Event):
                fault.set()

    def called(self, method):
        return [request for name, request in list(self.calls) if name == method]

    def path(self, name):
        return self.data / name.replace("/", "_")

    def add(self, name, options=None):
        self.path(name).mkdir(parents=True)
        self.volumes[name] = options or {}

    def serve(self, method, request):
        fault = self.faults.get(method)
        self.calls.append((method, request))
        if isinstance(fault, threading.Event):
            fault.wait()
        try:
            if isinstance(fault, str):
                raise Refusal(fault)
            with self.lock:
                result = response(json.dumps(self.carry_out(method, request)).encode())
        except Refusal as refusal:
            result = response(json.dumps({"Err": str(refusal)}).encode(), 500)
        return fault if isinstance(fault, bytes) else result

    def carry_out(self, method, request):
        name = (request or {}).get("Name")
        if method == "Activate":
            return {"Implements": [self.implements]}
        if method == "Capabilities":
            return {"Capabilities": {"Scope": self.scope}}
        if method == "List":
            return {"Volumes": [{"Name": volume} for volume in self.volumes]}
        if method == "Create":
            if name in self.volumes:
                raise Refusal("it already exists")
            self.add(name, request.get("Opts"))
            return {"Err": ""}
        if name not in self.volumes:
            raise Refusal(f"unknown volume {name}")
        if method == "Get":
            return {"Volume": {"Name": name, "CreatedAt": "2020-01-02T03:04:05Z", "Status": {"answer": 42}}}
        if method == "Mount":
            self.mounts[request["ID"]] = name
        elif method == "Unmount":
            if not self.mounts.pop(request["ID"], None):
                raise Refusal("not mounted")
        elif method == "Remove":
            if name in self.mounts.values():
                raise Refusal("still mounted")
            del self.volumes[name]
            shutil.rmtree(self.path(name))
        return {"Mountpoint": str(self.path(name))} if method in ("Mount", "Path") else {}
