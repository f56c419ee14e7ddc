"""
A git repository that tests commit to, and real servers for it in a test's network namespace.

    repository = GitRepository(tmp_path / "shop.git")
    commit = repository.commit({"compose.yaml": "services: ..."}, "Add the shop")
    with HttpsServer(repository, network, address) as server:  # or SshServer
        follow(server.url, server.credential)

`network` is the path of a namespace. A cluster's nodes reach host(swarm, "hub") at HUB (see trafficlib). A single
daemon reaches f"/proc/{daemon.host.pid}/ns/net" at 127.0.0.1, which scoped tokens may not use.
"""

import base64
import contextlib
import gzip
import http.server
import os
import ssl
import subprocess
import tempfile
import threading
from pathlib import Path

import outside
from loglib import certificate
from registrylib import listen_in
from waiting import wait_for

TOKEN = "t0ken-of-the-git-server"


class Link(str):
    """The target of a symbolic link, as the content of a file."""


class Executable(str):
    """The content of an executable file."""


def environment(**more):
    return {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1", "GIT_AUTHOR_NAME": "A", "GIT_COMMITTER_NAME": "A",
            "GIT_AUTHOR_EMAIL": "a@example.test", "GIT_COMMITTER_EMAIL": "a@example.test", **more}


def encoded(text):
    return text if isinstance(text, bytes) else text.encode()


class GitRepository:
    """A bare repository whose default branch is main."""

    def __init__(self, path, *init_flags):
        self.path = path
        path.mkdir(parents=True)
        self.git("init", "--quiet", "--bare", "--template=", "--initial-branch=main", *init_flags)

    def git(self, *args, text=b"", check=True):
        result = subprocess.run(["git", *args], cwd=self.path, input=encoded(text), env=environment(),
                                capture_output=True, check=False, timeout=120)
        assert not check or result.returncode == 0, (args, result.stderr)
        return result.stdout.decode().strip()

    def tip(self, branch="main"):
        """Returns the ID of the branch's last commit, or "" if there is no such branch."""
        return self.git("rev-parse", "--verify", "--quiet", f"refs/heads/{branch}", check=False)

    def commit(self, files, message="Change the files", branch="main"):
        """Adds a commit and returns its ID. `files` maps paths to their new content, or to None to delete them."""
        def data(content):
            return b"data %d\n%s\n" % (len(encoded(content)), encoded(content))

        parent = self.tip(branch)
        stream = f"commit refs/heads/{branch}\ncommitter A <a@example.test> now\n".encode() + data(message)
        stream += f"from {parent}\n".encode() if parent else b""
        for path, content in files.items():
            mode = {Link: "120000", Executable: "100755"}.get(type(content), "100644")
            change = f"D {path}\n" if content is None else f"M {mode} inline {path}\n"
            stream += change.encode() + (b"" if content is None else data(content))
        self.git("fast-import", "--quiet", "--date-format=now", text=stream)
        return self.tip(branch)

    def reset(self, commit, branch="main"):
        """Moves or creates a branch, as a forced push does."""
        self.git("update-ref", f"refs/heads/{branch}", commit)


class HttpsHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *args):
        pass

    def handle(self):
        with contextlib.suppress(OSError):  # tests kill clients
            super().handle()

    def backend(self, request):
        path, _, query = self.path.partition("?")
        env = environment(GIT_PROJECT_ROOT=str(self.server.repository.path.parent), GIT_HTTP_EXPORT_ALL="1",
                          REQUEST_METHOD=self.command, PATH_INFO=path, QUERY_STRING=query,
                          CONTENT_TYPE=self.headers.get("Content-Type", ""),
                          GIT_PROTOCOL=self.headers.get("Git-Protocol", ""))
        head, body = subprocess.run(["git", "http-backend"], env=env, input=request, capture_output=True, check=False,
                                    timeout=120).stdout.split(b"\r\n\r\n", 1)
        headers = dict(line.split(": ", 1) for line in head.decode().split("\r\n"))
        return int(headers.pop("Status", "200")[:3]), headers, body

    def respond(self, request):
        login = base64.b64decode(self.headers.get("Authorization", "").removeprefix("Basic ")).decode()
        self.server.requests.append((self.command, self.path, login))
        if response := self.server.intercept(self, request):
            return response
        if self.server.token and login.partition(":")[2] != self.server.token:
            return 401, {"WWW-Authenticate": 'Basic realm="git"'}, b""
        return self.backend(request)

    def serve(self):
        request = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, headers, body = self.respond(gzip.decompress(request) if self.headers["Content-Encoding"] else request)
        self.send_response(status)
        for name, value in {**headers, "Content-Length": len(body)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = serve


class HttpsServer(http.server.ThreadingHTTPServer):
    """
    git-http-backend behind TLS, for the repository and its siblings. `credential` has the token and the certificate.

    `token` is the password of any user, or None for a public repository. `requests` lists (method, path, login).
    `intercept(handler, request)` may block, or return (status, headers, body). `name` is also in the certificate.
    """

    def __init__(self, repository, network, address, token=TOKEN, name="git.test"):
        super().__init__(None, HttpsHandler, bind_and_activate=False)
        self.repository, self.token, self.requests = repository, token, []
        self.intercept = lambda handler, request: None
        files = certificate(Path(tempfile.mkdtemp(dir=repository.path.parent)), name, f"IP:{address},DNS:{name}")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*files)
        self.socket.close()
        self.socket = context.wrap_socket(listen_in(network, address, 0), server_side=True,
                                          do_handshake_on_connect=False)
        self.port = self.socket.getsockname()[1]
        self.url = f"https://{address}:{self.port}/{repository.path.name}"
        self.certificate = files[0].read_text()
        self.credential = f"{token or ''}\n{self.certificate}"

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *error):
        self.shutdown()
        self.server_close()

    @contextlib.contextmanager
    def holding(self, word=b""):
        """Delays the requests with `word` in their body, such as b"want ", until the end. Yields a wait for one."""
        arrived, ended, before = threading.Event(), threading.Event(), self.intercept

        def hold(handler, request):
            if word in request:
                arrived.set()
                ended.wait()

        self.intercept = hold
        try:
            yield lambda: wait_for("a request of git", arrived.is_set, 120)
        finally:
            self.intercept = before
            ended.set()


def ssh_key(path, *flags):
    """Returns a new private key and its public key."""
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", *flags, "-f", path], check=True, timeout=120)
    return path.read_text(), Path(f"{path}.pub").read_text()


class SshServer:
    """sshd, which only slow tests have. `credential` has `key` and `known_hosts`."""

    def __init__(self, repository, network, address, port=2222):
        self.directory = Path(tempfile.mkdtemp(dir=repository.path.parent))
        self.network, self.process = network, None
        self.url = f"ssh://root@{address}:{port}{repository.path}"
        self.key = ssh_key(self.directory / "user")[0]
        self.known_hosts = f"{address if port == 22 else f'[{address}]:{port}'} {ssh_key(self.directory / 'host')[1]}"
        self.credential = self.key + self.known_hosts
        (self.directory / "config").write_text(
            f"ListenAddress {address}:{port}\nHostKey {self.directory}/host\n"
            f"AuthorizedKeysFile {self.directory}/user.pub\nStrictModes no\nPidFile none\nUsePAM yes\n"
            f"AcceptEnv GIT_PROTOCOL\nSetEnv HOME={self.directory}\n")

    def __enter__(self):
        sshd, log = outside.debian_program("openssh-server", "/usr/sbin/sshd"), self.directory / "log"
        private = 'mount -t tmpfs none /run && mkdir /run/sshd && exec "$@"'
        with open(log, "wb") as output:
            self.process = subprocess.Popen(
                ["nsenter", f"--net={self.network}", "unshare", "--mount", "sh", "-c", private, "sh", sshd, "-De", "-f",
                 self.directory / "config"], stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment())
        wait_for("sshd listens", lambda: "Server listening" in log.read_text(), 60, show=log.read_text)
        return self

    def __exit__(self, *error):
        self.process.kill()
        self.process.wait()
