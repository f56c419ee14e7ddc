"""The API over TLS, used by real clients on another host; and the read-only socket."""

import contextlib
import hashlib
import io
import json
import random
import shutil
import socket
import ssl
import stat
import subprocess
import sys
import tarfile
from pathlib import Path

import accesslib
import bridgelib
import buildlib
import needs
import pytest
import shoaldlib
from enginelib import IMAGE, docker_sdk, kill, state
from netnslib import network_of, read
from waiting import chosen_seed, wait_for

pytestmark = needs.ENGINE

BOX = "box"
READERS_GID = 4243


@pytest.fixture(scope="module")
def daemon(tmp_path_factory):
    root = tmp_path_factory.mktemp("tls")
    with accesslib.tls_daemon(root, "--read-only-socket", root / "monitor", "--read-only-group", READERS_GID,
                              operator=True) as d:
        d.docker("run", "-d", "--name", BOX, "--network", "none", "--stop-signal", "KILL", IMAGE, "sleep", "1000")
        d.admin = d.token("root", "admin")
        yield d


@pytest.fixture(scope="module")
def far(daemon, wire):
    """A client on another host, with an admin token."""
    return daemon.remote(daemon.admin, pid=wire.far.pid, address=bridgelib.HOST[4])


def noise(size):
    return random.Random(chosen_seed()).randbytes(size)


def pings(remote):
    return remote.request("GET", "/_ping").status == 200


def exec_stream(daemon, remote, *command):
    """Returns a TLS connection that is attached to a new exec."""
    made = daemon.local("POST", f"/containers/{BOX}/exec", {"Cmd": command, "AttachStdin": True, "AttachStdout": True})
    s = remote.socket()
    s.sendall(f"POST /exec/{made.json['Id']}/start HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {remote.token}\r\n"
              "Connection: Upgrade\r\nUpgrade: tcp\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}"
              .encode())
    head = b""
    while not head.endswith(b"\r\n\r\n"):
        head += s.recv(1) or pytest.fail(head)
    assert head.startswith(b"HTTP/1.1 101"), head
    return s


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=lambda v: v.name)
@pytest.mark.parametrize("key", ["ec", "rsa"])
def test_a_certificate_of_the_operator_is_admin(daemon, version, key):
    ca = daemon.operator
    directory = ca.client(key, key=key, issuer=ca.intermediate("clients"), subject="/O=a/OU=b/OU=c/CN=operator")
    remote = daemon.remote(cert_dir=directory)
    remote.context.maximum_version = version
    assert remote.request("GET", "/swarm").json["JoinTokens"]["Worker"]
    with remote.socket() as first:
        first.sendall(b"GET /_ping HTTP/1.1\r\nHost: x\r\n\r\n")
        assert first.recv(100).startswith(b"HTTP/1.1 200")
        with remote.context.wrap_socket(remote.tcp(), server_hostname=remote.address, session=first.session) as again:
            assert not again.session_reused


def test_missing_and_foreign_credentials_get_401_and_learn_nothing(daemon, tmp_path):
    foreign = accesslib.OperatorCa(tmp_path / "other").client()
    for remote in daemon.remote(), daemon.remote(cert_dir=foreign), daemon.remote(daemon.admin, foreign):
        r = remote.request("GET", "/_ping")
        assert (r.status, r.headers["Connection"], r.headers["Server"]) == (401, "close", None)


def test_plain_http_is_told_about_tls(far):
    done = far.run("docker", "ps", env={"DOCKER_TLS_VERIFY": "", "DOCKER_CERT_PATH": ""})
    assert "Client sent an HTTP request to an HTTPS server" in done.stderr


def test_tls_1_1_is_refused(far):
    done = far.run("openssl", "s_client", "-connect", f"{far.address}:{far.port}", "-tls1_1", "-cipher",
                   "DEFAULT@SECLEVEL=0", input="")
    assert "alert protocol version" in done.stderr


def test_exec_and_attach_pass_half_closes(far):
    data = noise(8 << 20)
    assert far.docker("exec", "-i", BOX, "cat", input=data, text=False) == data
    assert far.docker("run", "--rm", "-i", "--network", "none", IMAGE, "sh", "-c", "wc -c; echo end",
                      input="12345").split() == ["5", "end"]
    assert far.run("docker", "exec", BOX, "sh", "-c", "exit 7").returncode == 7


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=lambda v: v.name)
@pytest.mark.parametrize("end", ["close_notify", "FIN"])
def test_output_follows_the_end_of_input(daemon, version, end):
    remote = daemon.remote(daemon.admin)
    remote.context.maximum_version = version
    script = f"wc -c >/tmp/count; until rm /{end} 2>/dev/null; do sleep 0.05; done; cat /tmp/count"
    with exec_stream(daemon, remote, "sh", "-c", "mkdir -p /tmp; " + script) as s:
        s.sendall(b"12345")
        if end == "FIN":
            socket.socket.shutdown(s, socket.SHUT_WR)
        else:
            s.setblocking(False)
            with pytest.raises(ssl.SSLWantReadError):
                s.unwrap()
            s.settimeout(30)
        daemon.docker("exec", BOX, "touch", f"/{end}")
        assert s.recv(100)[8:] == b"5\n"


def test_curl_uploads_and_follows(far, tmp_path):
    curl = ["curl", "-sSf", "--noproxy", "*", "--cacert", far.ca, "-H", f"Authorization: Bearer {far.token}"]
    url = f"https://{far.address}:{far.port}"
    with tarfile.open(tmp_path / "in.tar", "w") as tar:
        tar.add("/bin/busybox", "from-curl")
    far.output(*curl, "-T", tmp_path / "in.tar", f"{url}/containers/{BOX}/archive?path=/")
    got = far.output(*curl, f"{url}/containers/{BOX}/archive?path=/from-curl", text=False)
    assert tarfile.open(fileobj=io.BytesIO(got)).extractfile("from-curl").read() == Path("/bin/busybox").read_bytes()
    assert json.loads(far.output(*curl, "--http1.0", f"{url}/services")) == []


@pytest.mark.slow
def test_copy_save_and_load(far, tmp_path):
    (tmp_path / "up").write_bytes(noise(16 << 20))
    far.docker("cp", tmp_path / "up", f"{BOX}:/copied")
    far.docker("cp", f"{BOX}:/copied", tmp_path / "down")
    assert (tmp_path / "down").read_bytes() == (tmp_path / "up").read_bytes()
    far.docker("save", "-o", tmp_path / "image.tar", IMAGE)
    assert IMAGE in far.docker("load", "-i", tmp_path / "image.tar")


@pytest.mark.parametrize("client", ["classic", pytest.param("buildx", marks=pytest.mark.peers),
                                    pytest.param("buildx-newest", marks=pytest.mark.peers)])
def test_builds(daemon, far, tmp_path, client):
    data = noise(4 << 20)
    (tmp_path / "data").write_bytes(data)
    (tmp_path / "Dockerfile").write_text(f"FROM {IMAGE}\nCOPY data /{client}\nRUN sha256sum /{client} >/sum\n")
    config = Path(buildlib.client_environment(daemon, client)["DOCKER_CONFIG"])
    shutil.copy(Path(far.env()["DOCKER_CONFIG"], "config.json"), config)
    # buildx leaves the headers of config.json out of its upgrade requests, so it needs a certificate.
    remote = far if client == "classic" else daemon.remote(None, daemon.cert_dir("root"), far.pid, far.address)
    remote.docker("build", "--network", "none", "-t", client, tmp_path,
                  env={"DOCKER_CONFIG": str(config), "DOCKER_BUILDKIT": str(int(client != "classic"))})
    assert hashlib.sha256(data).hexdigest() in far.docker("run", "--rm", "--network", "none", client, "cat", "/sum")


@pytest.mark.slow
def test_the_python_sdk_runs_execs_and_reads_logs(daemon, far, name, monkeypatch):
    for variable in "https_proxy", "HTTPS_PROXY", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE":
        monkeypatch.delenv(variable, raising=False)
    env = daemon.remote(cert_dir=daemon.cert_dir("root"), address=far.address).env()
    with network_of(far.pid), contextlib.closing(docker_sdk.from_env(environment=env)) as client:
        box = client.containers.run(IMAGE, ["seq", "50000"], name=name, network_mode="none", detach=True)
        assert b"".join(box.logs(stream=True, follow=True)).split()[-1] == b"50000"
        assert client.containers.get(BOX).exec_run(["echo", "hello"]).output == b"hello\n"


@pytest.mark.slow
def test_streams_deliver_at_once_and_notice_a_disconnect(daemon, far):
    def connections():
        return bridgelib.Place(daemon.host.pid).sh("ss -Htn state established state close-wait sport = :2376")

    with far.stream("/events?filters=%7B%22type%22%3A%5B%22volume%22%5D%7D") as events, far.stream("/watch") as watch:
        assert connections()
        daemon.docker("volume", "create", "seen")
        assert json.loads(events.readline())["Actor"]["ID"] == "seen"
        assert watch.status == 200 and json.loads(watch.readline())
    wait_for("the streams end", lambda: not connections())


@pytest.mark.slow
def test_a_client_that_stops_reading_holds_the_container_back(daemon, far):
    size = 64 << 20

    def unsent():
        line = bridgelib.Place(daemon.host.pid).sh("ss -Htn state established sport = :2376")
        return max(int(fields.split()[1]) for fields in line.splitlines())

    with exec_stream(daemon, far, "sh", "-c", f"head -c {size} /dev/zero; touch /written") as s:
        wait_for("the socket is full", lambda: unsent() > 30000)
        assert pings(far) and daemon.run("exec", BOX, "ls", "/written").returncode != 0
        assert read(s).count(0) >= size


def test_revoking_a_token_resets_its_exec(daemon):
    with exec_stream(daemon, daemon.remote(daemon.token("brief", "admin")), "cat") as s:
        assert daemon.local("DELETE", "/tokens/brief").status == 204
        with contextlib.suppress(ConnectionResetError):
            assert s.recv(1) == b""


def test_the_read_only_socket_survives_in_a_container_and_tls_streams_end_at_a_stop(daemon, far, name):
    path = daemon.root / "monitor"
    assert (path.stat().st_gid, stat.S_IMODE(path.stat().st_mode)) == (READERS_GID, 0o660)
    daemon.docker("run", "-d", "--name", name, "--network", "none", "-v", f"{path}:/api", IMAGE, "sleep", "1000")
    inside = f"/proc/{state(daemon, name)['Pid']}/root/api"

    def status(method, target):
        with contextlib.closing(shoaldlib.Connection(inside)) as c:
            return accesslib.exchange(c, method, target).status

    with far.stream("/events") as events, exec_stream(daemon, far, "cat") as s, far.socket(), far.tcp():
        daemon.stop()
        events.read()
        read(s)
    assert not path.exists()
    for restart in daemon.start, lambda: (kill(daemon), daemon.start()):
        restart()
        wait_for("the socket answers", lambda: status("GET", "/containers/json") == 200)
        assert status("POST", f"/containers/{name}/kill") == 403
    wait_for("TLS is served", lambda: pings(far))


# Passes the descriptors in its first argument to the rest of its arguments, as systemd does.
ACTIVATE = """
import fcntl, os, sys
given = [fcntl.fcntl(int(fd), fcntl.F_DUPFD_CLOEXEC, 100) for fd in sys.argv[1].split()]
for number, fd in enumerate(given, 3):
    os.dup2(fd, number)
os.execve(sys.argv[2], sys.argv[2:], {**os.environ, "LISTEN_FDS": str(len(given)), "LISTEN_PID": str(os.getpid())})
"""


@pytest.mark.slow
@pytest.mark.parametrize("hosts", ["fd://", "unix://{} 0.0.0.0:2376", "fd:// unix://{}"])
def test_the_swarms_certificate_on_sockets_from_systemd(tmp_path, hosts):
    d, monitor = accesslib.TlsDaemon(tmp_path), tmp_path / "monitor.sock"
    (tmp_path / "daemon.json").write_text(json.dumps({
        "hosts": hosts.format(d.sock).split(), "read-only-socket": str(monitor), "tls-swarm": True, "bridge": "none"}))
    with network_of(d.host.pid), contextlib.ExitStack() as stack, open(d.log, "w") as log:
        given = [socket.create_server(("", accesslib.PORT), family=socket.AF_INET6, dualstack_ipv6=True),
                 *(socket.create_server(str(path), family=socket.AF_UNIX) for path in (d.sock, monitor))]
        fds = [stack.enter_context(s).fileno() for s in given]
        d.process = subprocess.Popen(
            [sys.executable, "-c", ACTIVATE, " ".join(map(str, fds)), shoaldlib.SHOALD, "--data-root",
             tmp_path / "data", "--exec-root", tmp_path / "exec", "--cgroup-parent", f"/{d.cgroup}", "--config-file",
             tmp_path / "daemon.json"], pass_fds=fds, stderr=log)
    try:
        d.wait_ready()
        assert "certificate" in d.run("info").stderr
        with network_of(d.host.pid), socket.create_connection(("127.0.0.1", accesslib.PORT), 30) as s:
            with pytest.raises(ssl.SSLError, match="internal error"):
                ssl.create_default_context().wrap_socket(s, server_hostname="localhost")
        d.docker("swarm", "init", "--advertise-addr", "127.0.0.1", "--listen-addr", "127.0.0.1:2377")
        d.await_swarm_certificate()
        assert pings(d.remote(d.token("monitor", "read"))) and not pings(d.remote())
        assert "certificate" not in d.run("info").stderr
        with contextlib.closing(shoaldlib.Connection(monitor)) as c:
            assert accesslib.exchange(c, "POST", "/swarm/leave").status == 403
    finally:
        d.close()
    assert d.sock.is_socket() and monitor.is_socket()
