"""
A daemon on an imitation of another distribution. Its mount namespace has a private, writable /etc.

One HTTPS server stands in for a registry, a web server, a git server and a remote daemon.
"""

import contextlib
import json
import os
import ssl
import subprocess
import uuid

import loglib
from enginelib import BUILD, IMAGE
from registrylib import Authority, listen_in
from registrysite import Server
from sampleimage import write_image

ADDRESS = "192.0.2.1"  # the daemon does not verify registries on loopback addresses
PORT = 5000
NAME = "server.test"
MODULE_NAME = "server.local"  # only the module in nss_module.c knows this name


class System(loglib.PrivateDaemon):
    def __init__(self, root, programs):
        super().__init__(root)
        self.programs, self.environment, self.ends = programs, {}, contextlib.ExitStack()
        self.ca = Authority(root / "ca")
        self.ca.run("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
                    "/CN=server", "-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE",
                    "-addext", f"subjectAltName=DNS:{NAME},DNS:{MODULE_NAME}", "-keyout", "server.key",
                    "-out", "server.cert")
        self.authority = self.ca.root / "ca.crt"
        self.overlay("/etc")
        self.sh(f"ip address add {ADDRESS}/32 dev lo")
        self.write("/etc/hosts", f"127.0.0.1 localhost\n{ADDRESS} {NAME}\n")
        self.write("/etc/resolv.conf", "nameserver 127.0.0.1\n")
        self.write("/etc/nsswitch.conf", "hosts: files dns\n")
        self.server = Server(self, PORT)
        self.server.image("1")

    def sh(self, script, text=""):
        done = subprocess.run(self.inside("sh", "-ec", script), input=text, capture_output=True, text=True,
                              timeout=60, check=False)
        assert done.returncode == 0, (script, done.stderr)
        return done.stdout

    def overlay(self, directory):
        """Makes changes below a directory private to this system."""
        layer = f"/run/{uuid.uuid4().hex}"
        self.sh(f"mkdir -p {layer}/upper {layer}/work; mount -t overlay overlay "
                f"-o lowerdir={directory},upperdir={layer}/upper,workdir={layer}/work {directory}")

    def write(self, path, text):
        self.sh(f"mkdir -p {os.path.dirname(path)}; rm -f {path}; cat >{path}", text)

    def listen(self, address, port):
        return listen_in(f"/proc/{self.host.pid}/ns/net", address, port)

    def variables(self):
        return {**{key: value for key, value in os.environ.items()
                   if not key.startswith("SSL_CERT_") and not key.lower().endswith("_proxy")},
                "HOME": str(self.root), **self.environment}

    def start(self, wait=True):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                self.inside(self.programs / "shoald", "--data-root", self.root / "data", "--exec-root",
                            self.root / "exec", "--cgroup-parent", f"/{self.cgroup}", "-H", f"unix://{self.sock}",
                            "--config-file", self.root / "daemon.json", *self.flags),
                env=self.variables(), stdout=log, stderr=log)
        self.wait_ready()

    def stop(self):
        if self.process.poll() is None:  # it may have refused to start
            super().stop()

    def restart(self, *flags, **environment):
        self.stop()
        self.flags, self.environment = flags, {key: str(value) for key, value in environment.items()}
        self.start()

    def reset(self):
        self.sh(f"rm -rf /etc/ssl/certs /etc/ssl/*.pem /etc/pki {self.root}/certs.d")
        if self.flags or self.environment:
            self.restart()

    def shoal(self, *args, host=None, text=""):
        return subprocess.run(self.inside(self.programs / "shoal", "-H", host or f"unix://{self.sock}", *args),
                              env=self.variables(), input=text, capture_output=True, text=True, timeout=120,
                              check=False)

    # Each user of TLS returns None if it has reached the server, and otherwise its error.

    def _reached(self, *args, **options):
        self.server.forget()
        done = self.shoal(*args, **options)
        return None if self.server.asked else done.stdout + done.stderr

    def pull(self, name=NAME):
        done = self.shoal("pull", f"{name}:{PORT}/x:1")
        return done.stderr if done.returncode else None

    def download(self, name=NAME):
        return self._reached("build", "--no-cache", "-", text=f"FROM scratch\nADD https://{name}:{PORT}/file /\n")

    def git(self, name=NAME):
        return self._reached("build", f"https://{name}:{PORT}/project.git")

    def client(self, name=NAME):
        return self._reached("--tlsverify", "--tlscacert", "", "ps", host=f"tcp://{name}:{PORT}")

    def syslog(self, name=NAME):
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.ca.root / "server.cert", self.ca.root / "server.key")
        with contextlib.closing(loglib.Receiver(self, "tcp", tls=tls, address=ADDRESS)) as receiver:
            done = self.shoal("run", "--rm", "--network", "none", *loglib.flags(
                "syslog", f"syslog-address=tcp+tls://{name}:{receiver.where}"), IMAGE, "echo", "sent")
            if done.returncode:
                return done.stderr
            assert receiver.expect(1)[0].endswith(b"sent")
        return None


@contextlib.contextmanager
def running(root, programs=BUILD / "bin"):
    (root / "daemon.json").write_text(json.dumps({"registry-certs": str(root / "certs.d"), "max-download-attempts": 1}))
    write_image(IMAGE, root / "image.tar")
    system = System(root, programs)
    system.start()
    try:
        system.docker("load", "-i", str(root / "image.tar"))
        yield system
    finally:
        system.ends.close()
        system.close()
