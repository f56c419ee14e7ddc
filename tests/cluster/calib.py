"""Root certificates made with openssl, the state of a root rotation, and an external CA that can misbehave."""

import contextlib
import http.server
import json
import ssl
import subprocess
import tempfile
import threading
from pathlib import Path

from trafficlib import HUB, host, socket_in
from waiting import wait_for

CA_EXTENSIONS = ("basicConstraints=critical,CA:TRUE", "keyUsage=critical,keyCertSign,cRLSign")
P256 = ("-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256")


def openssl(*argv, stdin=""):
    done = subprocess.run(["openssl", *map(str, argv)], input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


class Root:
    """A self-signed CA in a new directory under `base`."""

    def __init__(self, base, subject="/CN=Example Root", key=P256, extensions=CA_EXTENSIONS, days=3650):
        self.dir = Path(tempfile.mkdtemp(dir=base))
        self.cert_file, self.key_file = self.dir / "ca.pem", self.dir / "ca.key"
        self.key = key if isinstance(key, str) else openssl("genpkey", *key)
        self.key_file.write_text(self.key)
        config = self.dir / "req.cnf"
        config.write_text("[req]\ndistinguished_name=dn\nx509_extensions=ext\n[dn]\n[ext]\n" + "\n".join(extensions))
        self.cert = openssl("req", "-x509", "-config", config, "-key", self.key_file, "-subj", subject, "-days", days)
        self.cert_file.write_text(self.cert)

    def sign(self, csr, subject, *extensions):
        with tempfile.NamedTemporaryFile("w", dir=self.dir) as file:
            file.write("\n".join(("subjectKeyIdentifier=hash", *extensions)))
            file.flush()
            return openssl("x509", "-req", "-CA", self.cert_file, "-CAkey", self.key_file, "-days", 30,
                           "-extfile", file.name, *(("-subj", subject) if subject else ()), stdin=csr)

    def server_files(self):
        """Returns the files of a TLS certificate and key for the hub's address."""
        cert, key = self.dir / "server.pem", self.dir / "server.key"
        key.write_text(openssl("genpkey", *P256))
        csr = openssl("req", "-new", "-key", key, "-subj", "/CN=ca")
        cert.write_text(self.sign(csr, None, f"subjectAltName=IP:{HUB}"))
        return cert, key


def docker(swarm, node, *argv):
    return subprocess.run(["docker", "-H", f"unix://{swarm.socket(node)}", *map(str, argv)], text=True, timeout=120,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)


def docker_ok(swarm, node, *argv):
    done = docker(swarm, node, *argv)
    assert done.returncode == 0, done.stdout
    return done.stdout


def configure(swarm, via, **fields):
    swarm.update(via, "/swarm", lambda spec: spec["CAConfig"].update(fields))


def rotate(swarm, via):
    """Starts a rotation to a generated root, and returns the swarm's TLSInfo."""
    configure(swarm, via, ForceRotate=swarm.get(via, "/swarm")["Spec"]["CAConfig"].get("ForceRotate", 0) + 1)
    return swarm.get(via, "/swarm")["TLSInfo"]


def trust_root(swarm, via):
    return swarm.get(via, "/swarm")["TLSInfo"]["TrustRoot"]


def behind(swarm, via):
    """The names of the nodes whose TLSInfo is not the swarm's."""
    wanted = swarm.get(via, "/swarm")["TLSInfo"]
    return {n["Description"]["Hostname"] for n in swarm.get(via, "/nodes") if n["Description"]["TLSInfo"] != wanted}


def wait_behind(swarm, via, *names):
    wait_for(f"only {names} have to renew", lambda: behind(swarm, via) == set(names), 60,
             show=lambda: behind(swarm, via))


def wait_rotated(swarm, via):
    wait_for("the rotation is complete",
             lambda: not swarm.get(via, "/swarm")["RootRotationInProgress"] and not behind(swarm, via), 90,
             show=lambda: behind(swarm, via))


def wait_connected(swarm, via, *names):
    """The nodes have a session now, which a status from before a restart does not prove."""
    service = swarm.service(via, "connected", {"Global": {}})
    wait_for(f"{names} run a new task", lambda: all(swarm.held(name, service) for name in names), 90)
    swarm.ask(via, "DELETE", f"/services/{service}")


class MockCa(contextlib.AbstractContextManager):
    """
    A cfssl signing endpoint on the hub. The path selects a fault, and `down` makes it answer 503. It asks for a
    client certificate from one of the PEM roots in `clients`.
    """

    def __init__(self, swarm, root, clients):
        self.root, self.down, self.requests = root, False, []
        self.stopping = threading.Event()
        self.other = Root(swarm.base)
        self.context = context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*root.server_files())
        context.load_verify_locations(cadata="".join(clients))
        context.verify_mode = ssl.CERT_REQUIRED
        mock = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                mock.requests.append((self.path, request))
                status, body = mock.respond(self.path, request)
                with contextlib.suppress(OSError):
                    self.send_response(status)
                    self.send_header("Content-Length", str(len(body)))
                    self.end_headers()
                    self.wfile.write(body.encode())

            def log_message(self, *args):
                pass

        self.server = http.server.ThreadingHTTPServer((HUB, 0), Handler, bind_and_activate=False)
        self.server.socket.close()
        self.server.socket = context.wrap_socket(socket_in(host(swarm, "hub")), server_side=True)
        self.server.socket.bind((HUB, 0))
        self.server.server_activate()
        self.port = self.server.socket.getsockname()[1]
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def __exit__(self, *error):
        self.stopping.set()
        self.server.shutdown()
        self.server.server_close()

    def entry(self, path="/sign", **fields):
        return {"Protocol": "cfssl", "URL": f"https://{HUB}:{self.port}{path}", "CACert": self.root.cert, **fields}

    def certificate(self, path, request):
        csr = request["certificate_request"]
        if request.get("profile") == "CA" or path == "/ca":
            names = request.get("subject")
            return self.root.sign(csr, names and self.subject(names), *CA_EXTENSIONS)
        if path == "/other-key":
            csr = openssl("req", "-new", "-key", self.other.key_file, "-subj", "/CN=x")
        subject = "/CN=somebody" if path == "/other-name" else self.subject(request["subject"])
        usage = "clientAuth" if path == "/client-only" else "serverAuth,clientAuth"
        return (self.other if path == "/other-root" else self.root).sign(csr, subject, f"extendedKeyUsage={usage}")

    @staticmethod
    def subject(given):
        return f"/O={given['names'][0]['O']}/OU={given['names'][0]['OU']}/CN={given['CN']}"

    def respond(self, path, request):
        if path == "/hang":
            self.stopping.wait()
        if self.down or path == "/hang":
            return 503, json.dumps({"success": False, "errors": [{"code": 1, "message": "HSM \x1b[2Joffline"}]})
        if path == "/garbage":
            return 200, "<html>"
        if path == "/huge":
            return 200, " " * ((1 << 20) + 1)  # LIMIT_EXTERNAL_CA_RESPONSE
        certificate = "none" if path == "/empty" else self.certificate(path, request)
        return 200, json.dumps({"success": True, "result": {"certificate": certificate}})
