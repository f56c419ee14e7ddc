"""
Daemons that serve the API over TLS, their tokens, and clients that present them.

    with accesslib.tls_daemon(tmp_path) as d:               # a swarm of one node, with --tls-swarm
        token = d.token("ci", "deploy", stacks=["shop"])
        d.remote(token).request("GET", "/services").json    # HTTPS
        d.remote(cert_dir=d.cert_dir("ci")).docker("service", "ls")

Remote works for any daemon, such as a node of a test cluster.
"""

import collections
import contextlib
import http.client
import json
import os
import shutil
import socket
import ssl
import subprocess
import tempfile
from pathlib import Path

import shoaldlib
from enginelib import BUILD, Daemon
from netnslib import network_of
from registrylib import Authority
from waiting import wait_for

PORT = 2376
ADDRESSES = ("127.0.0.1", "192.0.2.1")  # the second is bridgelib.HOST[4]
KEYS = {"ec": ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"], "p384": ["ec", "-pkeyopt", "ec_paramgen_curve:P-384"],
        "rsa": ["rsa:2048"], "weak": ["rsa:1024"], "ed25519": ["ed25519"]}


class Response(collections.namedtuple("Response", "status body headers")):
    @property
    def json(self):
        return json.loads(self.body)


def exchange(connection, method, path, body=None, headers=None):
    """Sends one request. A body that is not bytes is sent as JSON."""
    headers = dict(headers or {})
    if body is not None and not isinstance(body, bytes):
        body = json.dumps(body).encode()
        headers.setdefault("Content-Type", "application/json")
    connection.request(method, path, body, headers)
    r = connection.getresponse()
    return Response(r.status, r.read(), r.headers)


class OperatorCa(Authority):
    """The operator's own CA, as for dockerd. Its certificate is `pem`."""

    def __init__(self, root):
        super().__init__(root)
        self.pem = root / "ca.crt"

    def sign(self, name, extensions, key="ec", issuer="ca", days=30, subject=None):
        """Returns the paths of a certificate, which is followed by its intermediates, and of its key."""
        self.run("req", "-newkey", *KEYS[key], "-nodes", "-subj", subject or f"/CN={name}", "-keyout", f"{name}.key",
                 "-out", f"{name}.csr")
        (self.root / "ext").write_text(extensions + "\n")
        pem = self.run("x509", "-req", "-in", f"{name}.csr", "-CA", f"{issuer}.crt", "-CAkey", f"{issuer}.key",
                       "-CAcreateserial", "-days", str(days), "-extfile", "ext")
        if issuer != "ca":
            pem += (self.root / f"{issuer}.crt").read_bytes()
        (self.root / f"{name}.crt").write_bytes(pem)
        return self.root / f"{name}.crt", self.root / f"{name}.key"

    def intermediate(self, name):
        self.sign(name, "basicConstraints=critical,CA:TRUE\nkeyUsage=keyCertSign")
        return name

    def server(self, name="server", **kw):
        names = ",".join(f"IP:{address}" for address in ADDRESSES)
        return self.sign(name, f"subjectAltName=DNS:localhost,{names}\nextendedKeyUsage=serverAuth", **kw)

    def client(self, name="operator", extensions="extendedKeyUsage=clientAuth", **kw):
        """Returns a directory for DOCKER_CERT_PATH."""
        cert, key = self.sign(name, extensions, **kw)
        directory = self.root / name
        directory.mkdir(exist_ok=True)
        for source, target in (self.pem, "ca.pem"), (cert, "cert.pem"), (key, "key.pem"):
            shutil.copy(source, directory / target)
        return directory


class Remote:
    """
    A client of the TLS API at `address`, in the network namespace of the process `pid`. It trusts the file `ca`, and
    presents `token` and the certificate in `cert_dir`, each if given.
    """

    def __init__(self, pid, ca, token=None, cert_dir=None, address="127.0.0.1", port=PORT):
        self.pid, self.ca, self.token, self.cert_dir = pid, Path(ca), token, cert_dir and Path(cert_dir)
        self.address, self.port = address, port
        self.host = f"tcp://{address}:{port}"
        self.enter = ["nsenter", f"--net=/proc/{pid}/ns/net", "--"]
        self.headers = {"Authorization": f"Bearer {token}"} if token else {}
        self.context = ssl.create_default_context(cafile=ca)
        if cert_dir:
            self.context.load_cert_chain(self.cert_dir / "cert.pem", self.cert_dir / "key.pem")
        self.home = None

    def tcp(self, source=None):
        """Returns a connection without TLS."""
        with network_of(self.pid):
            return socket.create_connection((self.address, self.port), 30, source and (source, 0))

    def socket(self):
        """Returns a TLS connection on which nothing has been sent."""
        return self.context.wrap_socket(self.tcp(), server_hostname=self.address)

    def connection(self):
        """Returns an HTTP connection for exchange(), which also needs `headers`."""
        c = http.client.HTTPConnection(self.address, self.port, timeout=30)
        c.auto_open = False
        c.sock = self.socket()
        c.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # as c.connect() would
        return c

    def request(self, method, path, body=None, headers=None):
        with contextlib.closing(self.connection()) as c:
            return exchange(c, method, path, body, {**self.headers, **(headers or {})})

    def stream(self, path):
        """Returns the http.client response of a GET, once its headers have arrived. The caller closes it."""
        c = self.connection()
        c.request("GET", path, headers=self.headers)
        response = c.getresponse()
        if c.sock:
            c.sock.close()  # the response keeps it open
        return response

    def env(self):
        """Returns the environment for the docker CLI, Compose and shoal. The token is in config.json."""
        if not self.home:
            self.home = Path(tempfile.mkdtemp(prefix="client-", dir=self.ca.parent))
            (self.home / "config.json").write_text(json.dumps({"HttpHeaders": self.headers}))
            shutil.copy(self.ca, self.home / "ca.pem")
            for name in ("cert.pem", "key.pem") if self.cert_dir else ():
                shutil.copy(self.cert_dir / name, self.home / name)
        return {"PATH": os.environ["PATH"], "HOME": str(self.home), "DOCKER_CONFIG": str(self.home),
                "DOCKER_HOST": self.host, "DOCKER_TLS_VERIFY": "1", "DOCKER_CERT_PATH": str(self.home)}

    def run(self, *argv, env=None, text=True, timeout=60, **kw):
        """Runs any program with env(), and returns its CompletedProcess."""
        return subprocess.run([*self.enter, *map(str, argv)], env={**self.env(), **(env or {})}, capture_output=True,
                              text=text, timeout=timeout, check=False, **kw)

    def output(self, *argv, **kw):
        done = self.run(*argv, **kw)
        assert done.returncode == 0, (argv, done.stdout[-4000:], done.stderr)
        return done.stdout.strip() if isinstance(done.stdout, str) else done.stdout

    def docker(self, *args, **kw):
        return self.output("docker", *args, **kw)

    def shoal(self, *args, **kw):
        return self.output(BUILD / "bin" / "shoal", *args, **kw)


class TlsDaemon(Daemon):
    """A daemon that listens on PORT too. `ca` is the file that verifies it, and `operator` the OperatorCa, if any."""

    def __init__(self, root):
        super().__init__(root)
        self.ca, self.operator = root / "ca.pem", None

    def local(self, method, path, body=None):
        """Sends a request over the Unix socket."""
        with contextlib.closing(shoaldlib.Connection(self.sock)) as c:
            return exchange(c, method, path, body)

    def token(self, name, role, stacks=(), grants=(), expires_s=0):
        """Creates a token and returns its secret text."""
        r = self.local("POST", "/tokens/create", {"Name": name, "Role": role, "Stacks": list(stacks),
                                                  "Grants": list(grants), "ExpiresIn": int(expires_s * 10**9)})
        assert r.status == 201, r.body
        return r.json["Token"]

    def cert_dir(self, name):
        """Returns a directory with a client certificate of the token `name`."""
        directory = Path(tempfile.mkdtemp(prefix="cert-", dir=self.root))
        subprocess.run([BUILD / "bin" / "shoal", "-H", f"unix://{self.sock}", "token", "cert", name, directory],
                       check=True, capture_output=True, timeout=60)
        return directory

    def remote(self, token=None, cert_dir=None, pid=None, address="127.0.0.1"):
        return Remote(pid or self.host.pid, self.ca, token, cert_dir, address)

    def await_swarm_certificate(self):
        def served():
            r = self.local("GET", "/access/ca")
            if r.status != 200:
                return False
            self.ca.write_text(r.json["Certificates"])
            self.remote().socket().close()
            return True

        wait_for("the swarm's certificate", served, passing=(ssl.SSLError, ConnectionError), show=self.log.read_text)


@contextlib.contextmanager
def tls_daemon(root, *flags, operator=False, swarm=True, image=True):
    """
    Yields a running TlsDaemon in the directory `root`. With `operator`, it has --tlsverify and files from an
    OperatorCa, and otherwise --tls-swarm. With `swarm` it is a swarm of one node, and with `image` it has IMAGE.
    """
    (root / "daemon.json").write_text("{}")
    d = TlsDaemon(root)
    d.flags = ["-H", f"tcp://0.0.0.0:{PORT}"]
    if operator:
        d.operator = OperatorCa(root / "operator")
        cert, key = d.operator.server()
        shutil.copy(d.operator.pem, d.ca)
        d.flags += ["--tlsverify", "--tlscacert", d.operator.pem, "--tlscert", cert, "--tlskey", key]
    else:
        d.flags += ["--tls-swarm", "--tls-san", ADDRESSES[1]]
    d.flags += map(str, flags)
    d.start()
    try:
        if image:
            d.load_image()
        if swarm:
            d.init_swarm()
        if swarm and not operator:
            d.await_swarm_certificate()
        yield d
    finally:
        if d.process.poll() is not None:
            d.start()
        d.run("swarm", "leave", "--force")
        wait_for("no containers", lambda: not (ids := d.run("ps", "-aq").stdout.split()) or not d.run("rm", "-f", *ids))
        # `swarm leave` returns before their namespaces, which are named by network ID, are removed.
        wait_for("no overlay networks", lambda: not list(d.root.glob("exec/netns/" + "?" * 25)))
        d.close()
