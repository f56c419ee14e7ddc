"""A manager with TLS and a read-only socket, and one interface for all kinds of its callers."""

import contextlib
import itertools
import json
import ssl
import time
from urllib.parse import quote

import accesslib
import shoaldlib
from registrylib import listen_in


class Caller:
    """A client of the Unix socket `path`, or else of the TLS port, with `token` if there is one."""

    def __init__(self, host, token=None, path=None):
        self.host, self.path, self.remote = host, path, host.daemon.remote(token)
        self.idle = []

    @contextlib.contextmanager
    def open(self, method, path, body=None, headers=None):
        """Yields the response as soon as its headers have arrived. A body that is not bytes is sent as JSON."""
        if body is not None and not isinstance(body, bytes):
            body = json.dumps(body).encode()
        headers = {"Content-Type": "application/json", **self.remote.headers, **(headers or {})}
        c, response = self.send(method, path, body, headers)
        with contextlib.ExitStack() as stack:
            stack.callback(c.close)
            with response:
                yield response
                if response.length is None or response.will_close or response.status < 200:
                    return
                response.read()
            stack.pop_all()
            self.idle.append(c)

    def send(self, *request):
        """Uses an idle connection unless the daemon has closed it, because a TLS handshake takes 15 ms of CPU time."""
        if self.idle:
            c = self.idle.pop()
            try:
                c.request(*request)
                return c, c.getresponse()
            except (ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError):
                c.close()
        c = shoaldlib.Connection(self.path) if self.path else self.remote.connection()
        c.request(*request)
        return c, c.getresponse()

    def ask(self, method, path, body=None, headers=None):
        """Returns the status and the text of the response."""
        with self.open(method, path, body, headers) as response:
            return response.status, response.read().decode(errors="replace")

    def text(self, path):
        status, text = self.ask("GET", path)
        assert status == 200, (path, status, text)
        return text

    def get(self, path, **filters):
        return json.loads(self.text(f"{path}?filters={quote(json.dumps(filters))}" if filters else path))

    def post(self, path, body, headers=None):
        status, text = self.ask("POST", path, body, headers)
        assert status < 300, (path, status, text)
        return json.loads(text) if text else None

    def past_events(self):
        return self.text(f"/events?since=1&until={time.time():.6f}")

    def docker(self, *args):
        """Runs the docker CLI over TLS, and returns its standard output and error."""
        done = self.remote.run("docker", *args, timeout=120)
        assert done.returncode == 0, (args, done.stdout[-4000:], done.stderr)
        return (done.stdout + done.stderr).strip()


class Host:
    """The manager. `listen` and `ends` are for FakeRegistry."""

    def __init__(self, daemon, read_only, ends):
        self.daemon, self.read_only, self.ends = daemon, read_only, ends
        self.root, self.sock, self.docker = daemon.root, daemon.sock, daemon.docker
        self.numbers = itertools.count()
        self.first_version = daemon.local("GET", "/nodes").headers["X-Shoal-Version"]

    def caller(self, role, *stacks, grants=()):
        """Returns the client of a new token."""
        return Caller(self, self.daemon.token(f"token-{next(self.numbers)}", role, stacks, grants))

    def listen(self, address, port):
        return listen_in(f"/proc/{self.daemon.host.pid}/ns/net", address, port)


@contextlib.contextmanager
def manager(root, *flags, image=True):
    read_only = root / "read-only.sock"
    with accesslib.tls_daemon(root, "--read-only-socket", read_only, *flags, image=image) as daemon, \
            contextlib.ExitStack() as ends:
        yield Host(daemon, read_only, ends)
