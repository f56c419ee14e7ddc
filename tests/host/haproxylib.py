"""The real HAProxy, configured by agent/proxy/config without a daemon, and applications behind it."""

import collections
import contextlib
import functools
import http.client
import http.server
import json
import os
import shutil
import signal
import socket
import ssl
import subprocess
import threading

import enginelib
import needs
import outside
import pytest
from netnslib import CLONE_NEWNET, LIBC, network_of, read
from waiting import wait_for

TOOL = enginelib.BUILD / "bin" / "proxy-config-tool"
HAPROXY = os.environ.get("SHOAL_TEST_HAPROXY", "haproxy")
NEEDS = [*needs.ROOT, pytest.mark.skipif(not shutil.which(HAPROXY), reason="needs haproxy")]
Response = collections.namedtuple("Response", "status headers body")


def openssl(*args):
    return subprocess.run(["openssl", *args], check=True, capture_output=True, text=True).stdout


@functools.cache
def certificate(name, key="ec -pkeyopt ec_paramgen_curve:P-256"):
    text = openssl("req", "-x509", "-newkey", *key.split(), "-nodes", "-keyout", "-", "-subj", f"/CN={name}")
    split = text.index("-----BEGIN CERTIFICATE")
    return {"key": text[:split], "chain": text[split:]}


def user(name, password):
    return f"{name}:{openssl('passwd', '-5', password)}"


def route(host, users="", **labels):
    labels = {"host": host, "https": "optional", **labels}
    return {"labels": {"shoal.http." + key.replace("_", "-"): value for key, value in labels.items()}, "users": users}


class Handler(http.server.BaseHTTPRequestHandler):
    """Responds with the request's headers. The paths /silent and /stream wait for the application's `release`."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    requests = 0  # on this connection; /once responds only to the first

    def do_GET(self):
        self.server.methods.append(self.command)
        self.requests += 1
        if self.server.drops or self.path.startswith("/once") and self.requests > 1:
            self.close_connection = True
            return
        if self.path == "/silent":
            self.server.release.wait()
        body = json.dumps([(name.lower(), value) for name, value in self.headers.items()]).encode()
        self.send_response_only(200)
        self.send_header("App", self.server.name)
        self.send_header("Target", self.requestline.split()[1])
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body[:1])
        if self.path == "/stream":
            self.server.release.wait()
        self.wfile.write(body[1:])

    do_POST = do_GET

    def handle(self):
        with contextlib.suppress(ConnectionError):
            super().handle()


class App(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, name, port):
        super().__init__(("127.0.0.1", port), Handler)
        self.name, self.methods, self.drops, self.release = name, [], False, threading.Event()
        self.task = {"port": self.socket.getsockname()[1], "weight": 1}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def server_bind(self):
        self.socket.bind(self.server_address)  # The inherited method looks up a name.

    def close(self):
        self.release.set()
        self.socket.shutdown(socket.SHUT_RDWR)
        self.shutdown()
        self.server_close()


class Proxy:
    def __init__(self, directory, stack, program):
        self.program = program
        self.dir, self.stack, self.processes, self.apps, self.https_port = directory, stack, [], {}, 443
        self.front, self.connections, self.http_port = {}, 0, 80  # `front` is the API's Frontend; see reload()
        self.listeners = [stack.enter_context(socket.create_server(("::", port), family=socket.AF_INET6,
                                                                   dualstack_ipv6=True)) for port in (80, 443)]
        self.tool = stack.enter_context(subprocess.Popen([TOOL], cwd=directory, text=True, stdin=subprocess.PIPE,
                                                         stdout=subprocess.PIPE))
        self.reload()

    def call(self, operation, argument=None):
        print(json.dumps([operation, argument]), file=self.tool.stdin, flush=True)
        return json.loads(self.tool.stdout.readline())

    def command(self, text):
        with socket.create_connection(self.admin, timeout=30) as connection:
            connection.sendall(text.encode())
            return read(connection).decode()

    def reload(self):
        with socket.create_server(("127.0.0.1", 0)) as admin:
            fds = [s.fileno() for s in (admin, *self.listeners)]
            assert not self.call("render", {"global": f" stats socket fd@{fds[0]} level admin\n maxconn 200\n",
                                            "http": f"fd@{fds[1]}", "https": f"fd@{fds[2]}",
                                            "front": json.dumps(self.front), "connections": self.connections,
                                            "http_port": self.http_port, "https_port": self.https_port})
            with open(self.dir / "access.log", "ab") as log:
                process = subprocess.Popen([self.program, "-db", "-f", "haproxy.cfg"], cwd=self.dir, pass_fds=fds,
                                           stdout=log)
            self.stack.callback(self.stack.enter_context(process).kill)
            self.admin = admin.getsockname()
        self.processes.append(process)
        assert "Uptime" in self.command("show info\n")
        if len(self.processes) > 1:
            self.processes[-2].send_signal(signal.SIGUSR1)
            wait_for("the old HAProxy to stop listening", lambda: not self.is_listening(self.processes[-2]))

    def is_listening(self, process):
        with contextlib.suppress(FileNotFoundError):
            fd = self.listeners[0].fileno()
            return os.path.samestat(os.stat(f"/proc/{process.pid}/fd/{fd}"), os.fstat(fd))
        return False

    def steps(self):
        """Applies the pending changes, and yields each command, "reload" or result of a check after it."""
        while step := self.call("next") or self.call("check"):
            if step == "reload":
                self.reload()
            elif step.endswith("\n"):
                assert not self.call("reply", self.command(step))
            yield step

    def update(self, **update):
        assert not self.call("update", update)
        return list(self.steps())

    def collect(self):
        """Deletes all that is out of use, and returns the commands."""
        steps = []
        for _ in range(3):
            self.call("collect")
            steps += self.steps()
        return steps

    def app(self, name, port=0):
        if name not in self.apps:
            self.apps[name] = App(name, port)
            self.stack.callback(self.apps[name].close)
        return self.apps[name]

    def set_tasks(self, service, *tasks, method=0):
        """Sets a service's tasks, each the name of an application or a dictionary, without applying them."""
        self.call("servers", {"id": service, "method": method,
                              "tasks": [self.app(task).task if isinstance(task, str) else task for task in tasks]})

    def serve(self, service, host, tasks=None, method=0, **labels):
        """Routes a service, by default to an application of the same name."""
        self.set_tasks(service, *([service] if tasks is None else tasks), method=method)
        return self.update(routes={service: route(host, **labels)})


@contextlib.contextmanager
def running_proxy(directory, haproxy="system"):
    """Moves this thread into a new network namespace with one of outside.HAPROXIES on ports 80 and 443."""
    program = HAPROXY if haproxy == "system" else outside.haproxy(haproxy)
    with network_of(os.getpid()), contextlib.ExitStack() as stack:
        assert LIBC.unshare(CLONE_NEWNET) == 0
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        proxy = Proxy(directory, stack, program)
        yield proxy
        assert proxy.processes[-1].poll() is None
    assert proxy.tool.returncode == 0


def connect(sni=None, source="127.0.0.1"):
    connection = socket.create_connection(("::1" if ":" in source else "127.0.0.1", 443 if sni else 80), timeout=30,
                                          source_address=(source, 0))
    if not sni:
        return connection
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context.wrap_socket(connection, server_hostname=sni)


def send(connection, host, path="/", headers=(), method="GET"):
    """Sends a request exactly as given, and returns the response with its body unread."""
    connection.sendall("\r\n".join([f"{method} {path} HTTP/1.1", f"Host: {host}", *headers, "", ""]).encode())
    response = http.client.HTTPResponse(connection)
    response.begin()
    return response


def get(host, path="/", headers=(), method="GET", **how):
    with connect(**how) as connection, send(connection, host, path, headers, method) as response:
        return Response(response.status, response.headers, response.read())


def outcome(*request, **how):
    """Returns the name of the application that responds, or the status with which the proxy does."""
    response = get(*request, **how)
    return response.headers["App"] or response.status


def presented(name):
    """Returns the certificate that a client gets for this name, or None if it is the one for unknown hosts."""
    with connect(name) as connection:
        der = connection.getpeercert(True)
    return None if b"unknown-host.invalid" in der else ssl.DER_cert_to_PEM_cert(der)
