"""Shoal's HAProxy, nginx and Traefik, each with a route for every exchange. They yield how to report a lost node."""

import contextlib
import json
import os
import subprocess
import threading
from pathlib import Path

import outside
from haproxylib import certificate, connect, outcome, route, running_proxy
from netnslib import CLONE_NEWNET, LIBC, network_of
from waiting import wait_for

NAMES = "*.x.test"


@contextlib.contextmanager
def tasks_listening(exchanges):
    """Opens the tasks' ports in this thread's network namespace, with buffers that a stalled client soon fills."""
    for name in "tcp_rmem", "tcp_wmem":
        Path("/proc/sys/net/ipv4", name).write_text("4096 131072 131072")
    with contextlib.ExitStack() as stack:
        for x in exchanges:
            stack.enter_context(x.listen())
        yield


@contextlib.contextmanager
def shoal(directory, exchanges, haproxy):
    lock = threading.Lock()

    def report_lost(x):
        with lock:
            proxy.set_tasks(f"s{x.port}", {"port": x.port, "weight": 0, "lost": True})
            list(proxy.steps())

    with running_proxy(directory, haproxy) as proxy, tasks_listening(exchanges):
        for x in exchanges:
            proxy.set_tasks(f"s{x.port}", {"port": x.port, "weight": 1})
        proxy.update(certificates={NAMES: certificate(NAMES)}, routes={
            f"s{x.port}": route(x.host, protocol="h2c" if x.h2c else "http1", timeout=f"{x.timeout_s}s",
                                idle_timeout=f"{x.idle_timeout_s}s") for x in exchanges})
        yield report_lost


@contextlib.contextmanager
def peer(directory, exchanges, argv):
    for name, text in certificate(NAMES).items():
        (directory / name).write_text(text)
    with network_of(os.getpid()):
        assert LIBC.unshare(CLONE_NEWNET) == 0
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        with tasks_listening(exchanges), subprocess.Popen(argv, cwd=directory) as process:
            try:
                wait_for("the listener", lambda: connect("ready.x.test").close() is None, passing=OSError)
                wait_for("the routes", lambda: outcome("ready.x.test", sni="ready.x.test") == 502)
                yield lambda _: None
            finally:
                process.kill()


def nginx(directory, exchanges):
    """Streams in both directions and reuses connections, as the other two do by default."""
    def server(x):
        module, scheme = ("grpc", "grpc") if x.h2c and not x.is_websocket else ("proxy", "http")
        return f"""
            upstream u{x.port} {{ server 127.0.0.1:{x.port}; keepalive 1; }}
            server {{ listen 443; server_name {x.host}; location / {{
                {module}_pass {scheme}://u{x.port}; {module}_connect_timeout 2s;
                {module}_read_timeout {x.timeout_s}s; {module}_send_timeout {x.timeout_s}s; }} }}"""

    (directory / "nginx.conf").write_text(f"""
        daemon off; master_process off; pid pid; error_log log;
        events {{ worker_connections 1000; }}
        http {{
            access_log off; server_names_hash_max_size 8192;
            {"".join(f"{kind}_temp_path tmp;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))}
            ssl_certificate chain; ssl_certificate_key key;
            proxy_http_version 1.1; proxy_buffering off; proxy_request_buffering off;
            map $http_upgrade $connection_upgrade {{ default upgrade; "" ""; }}
            proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $connection_upgrade;
            server {{ listen 443 ssl http2 default_server; return 502; }}
            {"".join(map(server, exchanges))}
        }}""")
    return peer(directory, exchanges, ["nginx", "-p", directory, "-e", "log", "-c", "nginx.conf"])


def traefik(directory, exchanges):
    def service(scheme, port, seconds):
        return {"loadBalancer": {"servers": [{"url": f"{scheme}://127.0.0.1:{port}"}],
                                 "serversTransport": f"t{seconds}"}}

    services = {x.host: service("h2c" if x.h2c else "http", x.port, x.timeout_s) for x in exchanges}
    services["ready.x.test"] = service("http", 9, exchanges[0].timeout_s)
    (directory / "routes.yml").write_text(json.dumps({
        "tls": {"certificates": [{"certFile": "chain", "keyFile": "key"}]},
        "http": {
            "routers": {host: {"rule": f"Host(`{host}`)", "service": host, "tls": {}} for host in services},
            "services": services,
            "serversTransports": {f"t{x.timeout_s}": {"forwardingTimeouts": {
                "dialTimeout": "2s", "responseHeaderTimeout": f"{x.timeout_s}s"}} for x in exchanges}}}))
    return peer(directory, exchanges, [outside.traefik(), "--entrypoints.https.address=:443", "--log.filepath=log",
                                       "--providers.file.filename=routes.yml", "--global.checknewversion=false"])
