"""
Registries for tests, in the network of a test's daemon and nowhere else: Debian's docker-registry as it is, with TLS,
logins and tokens. Used by test_registry*.py.
"""

import base64
import contextlib
import ctypes
import json
import os
import shutil
import socket
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

import needs
import pytest
from enginelib import BUILD, TOP, Daemon
from waiting import wait_for

TOOLS = ("docker-registry", "skopeo", "openssl")
pytestmark = needs.ENGINE + [
    pytest.mark.skipif(not all(map(shutil.which, TOOLS)), reason=f"needs {', '.join(TOOLS)}")]
USER, PASSWORD = "someone", "right"
HTPASSWD = f"{USER}:$2b$04$fFhV8wTYPgZL92n5yXDnjOqnhcp6kfatdyoS0A2aF/ACrdVWZ4NsO\n"  # of PASSWORD
CLONE_NEWNET = 0x40000000
READY_S = 30


def listen_in(network, address, port):
    """A socket in a network namespace: a thread goes there to make it."""
    made = []

    def make():
        with open(network, encoding="ascii") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET) == 0:
                made.append(socket.create_server((address, port)))

    thread = threading.Thread(target=make)
    thread.start()
    thread.join()
    return made[0]


class Host(Daemon):
    """A daemon with registries beside it, in one network namespace; `settings` are its daemon.json."""

    def __init__(self, root, **settings):
        super().__init__(root)
        self.settings = {"registry-certs": str(root / "certs.d"), "max-download-attempts": 3, **settings}
        self.ends = contextlib.ExitStack()  # of what is beside it
        self.configure()
        self.start()

    def close(self):
        self.ends.close()
        super().close()

    def configure(self, **settings):
        self.settings.update(settings)
        (self.root / "daemon.json").write_text(json.dumps(self.settings))

    def inside(self, *argv, **kw):
        """Runs a program in the daemon's network, where all addresses are of this test."""
        result = subprocess.run(["nsenter", f"--net=/proc/{self.host.pid}/ns/net", "--", *map(str, argv)],
                                env={**os.environ, "NO_PROXY": "*"}, capture_output=True, timeout=120, check=False,
                                **kw)
        assert result.returncode == 0, (argv, result.stderr)
        return result.stdout

    def shoal(self, *args, text=None, check=True, timeout=60, **env):
        result = subprocess.run(
            [BUILD / "bin" / "shoal", "-H", f"unix://{self.sock}", *map(str, args)], input=text,
            env={"PATH": "/usr/bin:/bin", "HOME": str(self.root), **env}, capture_output=True, text=True,
            timeout=timeout, check=False)
        assert not check or result.returncode == 0, (args, result.stdout, result.stderr)
        return result

    def listen(self, address, port=0):
        return listen_in(f"/proc/{self.host.pid}/ns/net", address, port)

    def connect(self, address, port):
        """Whether somebody listens there."""
        script = f"import socket; socket.create_connection(({address!r}, {port})).close()"
        return subprocess.run(["nsenter", f"--net=/proc/{self.host.pid}/ns/net", "--", "/usr/bin/python3", "-c",
                               script], capture_output=True, timeout=60, check=False).returncode == 0

    def images(self):
        return sorted(self.docker("images", "--format", "{{.Repository}}:{{.Tag}}").split())

    def leftovers(self):
        """What lies where images are on their way."""
        return [str(p) for folder in ("ingest", "trash") for p in (self.root / "data" / folder).glob("**/*")
                if not p.is_dir()]

    def forget(self, *names):
        self.docker("rmi", "-f", *names)


@contextlib.contextmanager
def host_in_memory(root, size, **settings):
    """One with a disk of its own, whose syncs do not wait for what other tests have written."""
    (root / "data").mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size},mode=710", "tmpfs", root / "data"], check=True)
    host = Host(root, **settings)
    try:
        yield host
    finally:
        host.stop()
        subprocess.run(["umount", root / "data"], check=True)
        host.close()


class Registry:
    """A docker-registry; `push()` brings it images with skopeo."""

    def __init__(self, host, root, port=5000, address="127.0.0.1", http=None, auth=None, proxy=None):
        self.host = host
        self.name = f"{address}:{port}"
        self.root = root
        self.secure = bool(http)
        root.mkdir(parents=True)
        config = {"version": 0.1, "log": {"level": "info"},
                  "storage": {"filesystem": {"rootdirectory": str(root / "data")}, "delete": {"enabled": True}},
                  "http": {"addr": self.name, **(http or {})}}
        if auth:
            config["auth"] = auth
        if proxy:
            config["proxy"] = {"remoteurl": proxy}
        (root / "config.yml").write_text(json.dumps(config))
        self.port, self.address = port, address
        self.process = None
        host.ends.callback(self.stop)
        self.start()

    def start(self):
        with open(self.root / "log", "ab") as log:
            # pylint: disable-next=consider-using-with
            self.process = subprocess.Popen(
                ["nsenter", f"--net=/proc/{self.host.host.pid}/ns/net", "--", "docker-registry", "serve",
                 self.root / "config.yml"], stdout=log, stderr=log)
        self.wait_ready()

    def wait_ready(self):
        def listens():
            assert self.process.poll() is None, self.log()
            return self.host.connect(self.address, self.port)

        wait_for("the registry listens", listens, READY_S, show=self.log)

    def log(self):
        return (self.root / "log").read_text()

    def stop(self):
        self.process.terminate()
        self.process.wait(30)

    def push(self, archive, name, *options):
        self.host.inside("skopeo", "copy", "--insecure-policy", "--dest-tls-verify=false", *options, archive,
                         f"docker://{self.name}/{name}")

    def digest(self, name, *options):
        return json.loads(self.host.inside("skopeo", "inspect", "--tls-verify=false", *options,
                                           f"docker://{self.name}/{name}"))["Digest"]


def make_image(root, name, *command):
    """An archive of a small image."""
    tar = root / (name.replace("/", "-").replace(":", "-") + ".tar")
    subprocess.run([TOP / "deploy" / "mkimage", name, tar, *command], check=True, timeout=60)
    return f"docker-archive:{tar}"


def make_layers(root, name, sizes):
    """An archive of an image with one layer for each size, of bytes that no compression makes less."""
    folder = root / "rootfs"
    folder.mkdir(exist_ok=True)
    layers, diff_ids = [], []
    for i, size in enumerate(sizes):
        (folder / f"file-{i}").write_bytes(random_bytes(i, size))
        tar = root / f"layer-{i}.tar"
        subprocess.run(["tar", "--sort=name", "--mtime=@0", "--owner=0", "--group=0", "-C", folder, "-cf", tar,
                        f"file-{i}"], check=True)
        diff_ids.append("sha256:" + subprocess.run(["sha256sum", tar], check=True, capture_output=True,
                                                   text=True).stdout.split()[0])
        layers.append(tar.name)
    (root / "config.json").write_text(json.dumps({
        "architecture": "amd64", "os": "linux", "config": {"Cmd": ["/file-0"]},
        "rootfs": {"type": "layers", "diff_ids": diff_ids}}))
    (root / "manifest.json").write_text(json.dumps([{"Config": "config.json", "RepoTags": [name], "Layers": layers}]))
    out = root / (name.replace("/", "-").replace(":", "-") + ".tar")
    subprocess.run(["tar", "-C", root, "-cf", out, "manifest.json", "config.json", *layers], check=True)
    return f"docker-archive:{out}"


def random_bytes(seed, size):
    """The same for the same seed."""
    key = f"{seed:032x}"
    return subprocess.run(["openssl", "enc", "-aes-128-ctr", "-K", key, "-iv", "0" * 32], input=bytes(size),
                          check=True, capture_output=True).stdout


class Authority:
    """Certificates for addresses."""

    def __init__(self, root):
        root.mkdir()
        self.root = root
        self.run("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "30",
                 "-subj", "/CN=authority", "-keyout", "ca.key", "-out", "ca.crt",
                 "-addext", "keyUsage=critical,keyCertSign,cRLSign")  # Python 3.13 requires it

    def run(self, *args, **kw):
        return subprocess.run(["openssl", *args], cwd=self.root, check=True, capture_output=True, **kw).stdout

    def issue(self, address):
        """For docker-registry's "http"."""
        name = address.replace(":", "-")
        self.run("req", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={name}", "-keyout", f"{name}.key",
                 "-out", f"{name}.csr")
        (self.root / "ext").write_text(f"subjectAltName=IP:{address}\n")
        self.run("x509", "-req", "-in", f"{name}.csr", "-CA", "ca.crt", "-CAkey", "ca.key", "-CAcreateserial",
                 "-days", "30", "-extfile", "ext", "-out", f"{name}.crt")
        return {"tls": {"certificate": str(self.root / f"{name}.crt"), "key": str(self.root / f"{name}.key")}}

    def trust(self, host, registry):
        folder = host.root / "certs.d" / registry
        folder.mkdir(parents=True, exist_ok=True)
        shutil.copy(self.root / "ca.crt", folder / "ca.crt")


def part(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=")


class Tokens:
    """A server of tokens for docker-registry's "token" authentication; `asked` are its requests."""

    def __init__(self, host, authority, port=5010, life=300):
        authority.issue("127.0.0.1")
        self.authority, self.life, self.asked = authority, life, []
        tokens = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                tokens.answer(self, parse_qs(urlsplit(self.path).query))

            def do_POST(self):
                tokens.answer(self, parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode()))

            def log_message(self, *args):
                pass

        self.server = ThreadingHTTPServer(("", 0), Handler, bind_and_activate=False)
        self.server.socket.close()
        self.server.socket = host.listen("127.0.0.1", port)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        host.ends.callback(self.close)
        self.auth = {"token": {"realm": f"http://127.0.0.1:{port}/token", "service": "tests", "issuer": "tests",
                               "rootcertbundle": str(authority.root / "ca.crt")}}

    def who(self, request, query):
        if query.get("grant_type") == ["refresh_token"]:
            return USER if query["refresh_token"] == ["for-ever"] else None
        kind, _, coded = request.headers.get("Authorization", "").partition(" ")
        if not kind:
            return ""
        return USER if base64.b64decode(coded) == f"{USER}:{PASSWORD}".encode() else None

    def answer(self, request, query):
        self.asked.append({"authorization": request.headers.get("Authorization"), **query})
        who = self.who(request, query)
        body = json.dumps({"token": self.token(who, query.get("scope", [])), "expires_in": self.life,
                           **({"refresh_token": "for-ever"} if "offline_token" in query else {})}).encode()
        if who is None:
            body = b'{"details": "incorrect username or password"}'
        request.send_response(401 if who is None else 200)
        request.send_header("Content-Length", str(len(body)))
        request.end_headers()
        request.wfile.write(body)

    def token(self, who, scopes):
        """What is public may be pulled by all, everything else by USER alone."""
        access = []
        for scope in " ".join(scopes).split():
            kind, name, actions = scope.split(":")
            allowed = actions.split(",") if who else ["pull"] if name.startswith("public/") else []
            access.append({"type": kind, "name": name, "actions": allowed})
        der = self.authority.run("x509", "-in", "127.0.0.1.crt", "-outform", "der")
        now = int(time.time())
        head = {"typ": "JWT", "alg": "RS256", "x5c": [base64.b64encode(der).decode()]}
        claims = {"iss": "tests", "sub": who or "", "aud": "tests", "exp": now + self.life, "nbf": now - 10,
                  "iat": now, "jti": str(now), "access": access}
        text = part(json.dumps(head).encode()) + b"." + part(json.dumps(claims).encode())
        signature = self.authority.run("dgst", "-sha256", "-sign", "127.0.0.1.key", input=text)
        return (text + b"." + part(signature)).decode()

    def close(self):
        self.server.shutdown()
        self.server.server_close()


def htpasswd(root):
    """docker-registry's "auth" for USER and PASSWORD."""
    (root / "htpasswd").write_text(HTPASSWD)
    return {"htpasswd": {"realm": "tests", "path": str(root / "htpasswd")}}


def events(host, since, **filters):
    words = [w for key, value in filters.items() for w in ("--filter", f"{key}={value}")]
    text = host.docker("events", "--since", str(since), "--until", str(int(time.time()) + 1), "--format", "{{json .}}",
                       *words)
    return [json.loads(line) for line in text.splitlines()]


def needs(tool):
    if not shutil.which(tool):
        pytest.skip(f"needs {tool}")
