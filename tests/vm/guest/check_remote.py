"""
Lets the host drive this machine (vmpair.py): each line on the third serial port calls a function of this file, and a
line goes back. `where` is the path of a network namespace, or None for the machine's own.
"""

import contextlib
import ctypes
import http.client
import http.server
import io
import json
import os
import socket
import ssl
import subprocess
import threading
import time
import traceback
import tty

import shoaldlib

SOCKET = "/run/s.sock"
KINDS = {"udp": (socket.SOCK_DGRAM, 0), "tcp": (socket.SOCK_STREAM, 0), "sctp": (socket.SOCK_STREAM, 132)}
SO_RCVBUFFORCE = 33
libc = ctypes.CDLL(None)
daemons, streams, heard_texts, flows = [], [], set(), {}


def sh(line):
    done = subprocess.run(["sh", "-ec", line], capture_output=True, text=True, check=False,
                          env={**os.environ, "DOCKER_HOST": "unix://" + SOCKET})
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.strip()


def start(timers=None):
    daemons.append(subprocess.Popen(["shoald", "--data-root", "/run/data", "--exec-root", "/run/shoal",
                                     "--host", "unix://" + SOCKET],
                                    env={**os.environ, "SHOAL_TEST_TIMERS": timers} if timers else None))


def kill():
    daemons[-1].kill()
    daemons.pop().wait()


def get(path):
    """None while the daemon has no answer."""
    with contextlib.closing(shoaldlib.Connection(SOCKET)) as c, contextlib.suppress(OSError):
        c.request("GET", path)
        r = c.getresponse()
        return json.load(r) if r.status == 200 else None
    return None


def opened(where, kind, address=""):
    with open("/proc/1/ns/net", "rb") as home, open(where or home.name, "rb") as there:
        assert libc.setns(there.fileno(), 0) == 0
        try:
            s = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, *KINDS[kind])
        finally:
            assert libc.setns(home.fileno(), 0) == 0
    if kind == "udp":
        s.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 8 << 20)
    return s


def spawn(function):
    thread = threading.Thread(target=function, daemon=True)
    thread.start()
    return thread


def listen(where, kind, port):
    """Datagrams are sent back. A connection is told the address that it comes from, and read to its end."""
    s = opened(where, kind)
    s.bind(("", port))

    def echo():
        while True:
            data, sender = s.recvfrom(65536)
            heard_texts.add(data.decode())
            s.sendto(data, sender)

    def accept():
        while True:
            c, sender = s.accept()
            with c, contextlib.suppress(OSError):
                c.sendall(sender[0].encode())
                while c.recv(1 << 20):
                    pass

    if kind != "udp":
        s.listen()
    spawn(echo if kind == "udp" else accept)


def heard(text):
    return text in heard_texts


def ask(where, kind, address, port, text=""):
    """What listen() answers, or None."""
    with opened(where, kind) as s, contextlib.suppress(OSError):
        s.settimeout(2)
        s.connect((address, port))
        if text:
            s.send(text.encode())
        return s.recv(65536).decode()
    return None


def send(address, port, digits):
    with opened(None, "udp", address) as s:
        s.sendto(bytes.fromhex(digits), (address, port))


def stream_begin(where, address, port, text):
    """Sends up to a hundred datagrams a second, as fast as they come back, until stream_end()."""
    s, stop, count = opened(where, "udp"), threading.Event(), {"sent": 0, "back": 0}
    s.connect((address, port))
    s.settimeout(60)

    def run():
        with s, contextlib.suppress(OSError):
            while not stop.wait(0.01) or count["back"] < count["sent"]:
                while not stop.is_set() and count["sent"] - count["back"] < 4:
                    count["sent"] += 1
                    s.send(text.encode())
                if count["back"] < count["sent"]:
                    s.recv(65536)
                    count["back"] += 1

    streams.append((spawn(run), stop, count))


def stream_end():
    thread, stop, count = streams.pop()
    stop.set()
    thread.join()
    return count


class Echo(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response_only(200)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)


def listen_http(where, port):
    """The body of each POST is sent back."""
    server = http.server.ThreadingHTTPServer(("", port), Echo, bind_and_activate=False)
    server.socket.close()
    server.socket = opened(where, "tcp")
    server.socket.bind(("", port))
    server.socket.listen()
    spawn(server.serve_forever)


class Flow:
    """Posts a text every second over one connection, which is never opened again."""

    def __init__(self, s, host, text):
        self.client = http.client.HTTPConnection(host, blocksize=1 << 20)
        self.client.sock, self.client.auto_open = s, False
        self.text, self.lock, self.error, self.pause = text, threading.Lock(), None, 0
        self.stop = threading.Event()

    def post(self, times=1):
        with self.lock:
            begun, body = time.monotonic(), self.text.encode() * times
            # A file is sent in blocks, so the socket's timeout limits a stall and not the whole upload.
            self.client.request("POST", "/", io.BytesIO(body), {"Content-Length": len(body)})
            response = self.client.getresponse()
            if (response.read(), response.status) != (body, 200):
                raise OSError(f"status {response.status}")
            return time.monotonic() - begun

    def run(self):
        try:
            while not self.stop.wait(1):
                self.pause = max(self.post(), self.pause)
        except (OSError, http.client.HTTPException) as e:
            self.error = repr(e)


def page(tls_host, path):
    """Returns the page that this machine's proxy serves, or None."""
    with contextlib.suppress(OSError, http.client.HTTPException), socket.create_connection(("127.0.0.1", 443), 10) as s:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        client = http.client.HTTPConnection(tls_host)
        client.sock = context.wrap_socket(s, server_hostname=tls_host)
        with contextlib.closing(client):
            client.request("GET", path)
            return client.getresponse().read().decode()
    return None


def flow_begin(name, where, address, port, text, tls_host=None):
    """Returns whether listen_http() has responded. The flow then runs until flows_end()."""
    s = opened(where, "tcp")
    try:
        s.settimeout(5)
        s.connect((address, port))
        if tls_host:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.load_verify_locations(cadata=sh("shoal proxy ca"))
            s = context.wrap_socket(s, server_hostname=tls_host)
        flow = Flow(s, tls_host or address, text)
        flow.post()
    except (OSError, http.client.HTTPException):
        s.close()
        return False
    if not flow.client.sock:  # a proxy that is being reloaded responds with "Connection: close"
        return False
    s.settimeout(120)
    flows[name] = flow
    spawn(flow.run)
    return True


def flows_check(times):
    """Posts the text `times` times at once in each flow. Returns the slowest request of each since the last call."""
    pauses = {}
    for name, flow in flows.items():
        assert not flow.error, f"{name}: {flow.error}"
        flow.post()
        pauses[name] = round(flow.pause, 2)
        flow.post(times)
    for flow in flows.values():
        flow.pause = 0
    return pauses


def flows_end():
    while flows:
        flow = flows.popitem()[1]
        flow.stop.set()
        with flow.lock:
            flow.client.close()


def beat_begin(where, address, port, text):
    """Sends twenty datagrams a second, whether or not they come back, until stream_end()."""
    s, stop, result = opened(where, "udp"), threading.Event(), {"gap": 0}
    s.connect((address, port))
    s.setblocking(False)

    def run():
        last = time.monotonic()
        with s:
            while not stop.wait(0.05):
                with contextlib.suppress(OSError):
                    s.send(text.encode())
                    while s.recv(65536):
                        last = time.monotonic()
                result["gap"] = round(max(result["gap"], time.monotonic() - last), 2)

    streams.append((spawn(run), stop, result))


def reset():
    """Restarts the machine without writing its caches, as a power cut does. The response is that of its boot."""
    with open("/proc/sysrq-trigger", "w", encoding="ascii") as trigger:
        trigger.write("b")


def pour(where, address, port, seconds):
    """Bytes a second over TCP, until the other side has read them all."""
    with opened(where, "tcp") as s:
        s.settimeout(60)
        s.connect((address, port))
        s.recv(100)
        begun, total, block = time.monotonic(), 0, bytes(1 << 18)
        while time.monotonic() - begun < seconds:
            total += s.send(block)
        s.shutdown(socket.SHUT_WR)
        s.recv(1)
        return total / (time.monotonic() - begun)


def serve(functions):
    with open("/dev/ttyS2", "rb") as calls, open("/dev/ttyS2", "w", encoding="ascii") as answers:
        tty.setraw(calls)
        print("{}", file=answers, flush=True)
        for line in calls:
            name, *arguments = json.loads(line)
            try:
                answer = {"value": functions[name](*arguments)}
            except Exception:  # pylint: disable=broad-except
                answer = {"error": traceback.format_exc()}
            print(json.dumps(answer), file=answers, flush=True)


def check_serve():
    serve(globals())


check_serve.seconds = 3600
