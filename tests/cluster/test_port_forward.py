"""`shoal port-forward` over each kind of endpoint, to servers that the tests run in their tasks' network namespaces."""

import concurrent.futures
import contextlib
import hashlib
import json
import os
import socket
import struct
import subprocess
import time

import outside
import pytest
import sanitizers
from swarmlib import BIN, IMAGE, Refused, resident_mb
from tokenlib import LISTEN, PORT, Client, shoal, token
from trafficlib import dial, host, inside, node_address, run, socket_in, task_address
from waiting import wait_for

pytestmark = [pytest.mark.swarm(3, 1, LISTEN, "--tls-swarm"), pytest.mark.slow]

CONNECTIONS = 128  # LIMIT_FORWARD_CONNECTIONS
NODE_CONNECTIONS = 256  # LIMIT_NODE_FORWARDS
ON_WORKER = {"Constraints": ["node.role==worker"]}
PAYLOAD = bytes(range(256)) * 16384


class Forward:
    def __init__(self, swarm, log, argv, env):
        self.swarm, self.log = swarm, log
        with log.open("w") as err:
            self.process = subprocess.Popen(["nsenter", f"--net={host(swarm, 'hub')}", BIN / "shoal", *argv], env=env,
                                            stdout=subprocess.PIPE, stderr=err, text=True)
        line = self.process.stdout.readline()
        assert line.startswith("Forwarding 127.0.0.1:"), log.read_text()
        self.port = int(line.split()[1].split(":")[1])

    def connect(self):
        return dial(host(self.swarm, "hub"), "127.0.0.1", self.port, seconds=60)

    def assert_refuses(self, message):
        with pytest.raises(ConnectionResetError), self.connect() as sock:
            sock.recv(1)
        self.wait_reported(message)

    def wait_reported(self, message):
        wait_for(message, lambda: message in self.log.read_text(), show=self.log.read_text)


@pytest.fixture
def forward(swarm, tmp_path):
    made = []

    def start(name, port, *endpoint, env=None):
        endpoint = endpoint or ("-H", f"unix://{swarm.socket('m2')}")
        made.append(Forward(swarm, tmp_path / f"{len(made)}.log", [*endpoint, "port-forward", name, f"0:{port}"],
                            {**os.environ, **(env or {})}))
        return made[-1]

    yield start
    for one in made:
        one.process.kill()
        one.process.communicate()


@pytest.fixture(scope="module")
def db(shared_swarm):
    """A task on the worker, in an overlay."""
    shoal(shared_swarm, "m1", "network", "create", "--driver=overlay", "shop_net")
    shared_swarm.service("m1", "db", 1, networks=["shop_net"], Placement=ON_WORKER)
    wait_for("m2 sees it run", lambda: shared_swarm.tasks("m2", "db"))
    return shared_swarm.wait_running("m1", "db", 1)[0]


def listen(task, address="127.0.0.1", port=0, backlog=512):
    server = socket_in(inside(task), family=socket.AF_INET6 if ":" in address else socket.AF_INET)
    server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    server.bind((address, port))
    server.listen(backlog)
    server.settimeout(60)
    return server


def port_of(server):
    return server.getsockname()[1]


@contextlib.contextmanager
def connected(command, server):
    with command.connect() as client, server.accept()[0] as task:
        task.settimeout(60)
        yield client, task


def read_all(sock):
    digest = hashlib.sha256()
    while piece := sock.recv(1 << 20):
        digest.update(piece)
    return digest.digest()


def assert_sends_and_closes(sender, receiver):
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        received = thread.submit(read_all, receiver)
        sender.sendall(PAYLOAD)
        sender.shutdown(socket.SHUT_WR)
        assert received.result() == hashlib.sha256(PAYLOAD).digest()


def assert_half_closes(command, server):
    with connected(command, server) as (client, task):
        assert_sends_and_closes(client, task)
        assert_sends_and_closes(task, client)
    with connected(command, server) as (client, task):
        assert_sends_and_closes(task, client)
        assert_sends_and_closes(client, task)


def over_tls(swarm, tmp_path, name, *flags):
    shoal(swarm, "m1", "token", "create", name, *flags, "--cert-dir", tmp_path / name)
    Client(swarm, certs=tmp_path / name).wait_status("m2", 200)
    return ("-H", f"tcp://{node_address('m2')}:{PORT}", "--tlsverify", f"--tlscacert={tmp_path / name}/ca.pem",
            f"--tlscert={tmp_path / name}/cert.pem", f"--tlskey={tmp_path / name}/key.pem")


def test_either_side_can_close_first_and_a_refusal_is_reported(swarm, db, forward):
    with listen(db) as server:
        port = port_of(server)
        command = forward("db", port)
        assert_half_closes(command, server)
    assert command.log.read_text() == ""
    command.assert_refuses(f"cannot connect to port {port} of task {db['ID']}: connection refused")
    for address in "::1", task_address(db):
        with listen(db, address, port) as server, connected(command, server) as (client, task):
            task.sendall(b"hello")
            assert client.recv(5) == b"hello"
    listening = run(host(swarm, "hub"), "ss", "-Hltn", f"sport = {command.port}")
    assert [line.split()[3] for line in listening.splitlines()] == [f"127.0.0.1:{command.port}"]


def test_a_local_client_that_closes_is_no_error(db, forward):
    with listen(db) as server:
        command = forward("db", port_of(server))
        with connected(command, server) as (client, task):  # the client leaves a response unread
            task.sendall(b"+PONG")
            assert client.recv(1) == b"+"
            client.close()
            with contextlib.suppress(ConnectionResetError):
                assert task.recv(1) == b""
        with connected(command, server) as (client, task):  # the server responds to the close with a reset
            client.close()
            assert task.recv(1) == b""
            task.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        wait_for("both connections have ended", lambda: len(os.listdir(f"/proc/{command.process.pid}/task")) == 1)
    assert command.log.read_text() == ""


def test_tls_passes_both_half_closes(swarm, db, forward, tmp_path):
    with listen(db) as server:
        endpoint = over_tls(swarm, tmp_path, "laptop", "--role=admin")
        assert_half_closes(forward("db.1", port_of(server), *endpoint), server)


def test_openssh_passes_both_half_closes(swarm, db, forward, tmp_path):
    sshd = outside.debian_program("openssh-server", "/usr/sbin/sshd")
    for key in "host", "user":
        subprocess.check_call(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / key])
    (tmp_path / "config").write_text(
        f"ListenAddress 127.0.0.1:2222\nHostKey {tmp_path}/host\nAuthorizedKeysFile {tmp_path}/user.pub\n"
        f"StrictModes no\nPidFile none\nUsePAM yes\nLogLevel ERROR\n"
        f"ForceCommand {BIN}/shoal -H unix://{swarm.socket('m1')} system dial-stdio\n")
    (tmp_path / "ssh").write_text(f'#!/bin/sh\nexec /usr/bin/ssh -F none -i {tmp_path}/user -o UserKnownHostsFile='
                                  f'{tmp_path}/known -o StrictHostKeyChecking=accept-new "$@"\n')
    (tmp_path / "ssh").chmod(0o755)
    argv = ["nsenter", f"--net={host(swarm, 'hub')}", "unshare", "--mount", "sh", "-c",
            f"mount -t tmpfs none /run && mkdir /run/sshd && exec {sshd} -D -e -f {tmp_path}/config"]
    with listen(db) as server, subprocess.Popen(argv) as process:
        try:
            wait_for("sshd listens", lambda: run(host(swarm, "hub"), "ss", "-Hltn", "sport = 2222"))
            assert_half_closes(forward("db", port_of(server), "-H", "ssh://root@127.0.0.1:2222",
                                       env={"PATH": f"{tmp_path}:{os.environ['PATH']}"}), server)
        finally:
            process.kill()


def test_a_reader_that_stalls_stops_only_its_own_sender(swarm, db, forward):
    with listen(db) as server:
        command = forward("db", port_of(server))
        pids = command.process.pid, swarm.daemon("m2"), swarm.daemon("w1")
        before = {pid: resident_mb(pid) for pid in pids}
        with connected(command, server) as ends:
            sent = [0, 0]
            for i, sock in enumerate(ends):
                sock.settimeout(1)  # timing: an early timeout only makes the test send less
                with contextlib.suppress(TimeoutError):
                    while sent[i] < 200 << 20:
                        sent[i] += sock.send(PAYLOAD)
                sock.settimeout(60)
            assert max(sent) < 100 << 20
            assert sanitizers.skips(sanitizers.MEMORY) or all(resident_mb(pid) < before[pid] + 16 for pid in pids)
            assert_half_closes(command, server)
            for sock, size in zip(reversed(ends), sent):
                assert len(sock.makefile("rb").read(size)) == size


def test_connections_are_limited_for_a_command_and_for_a_node(db, forward):
    with listen(db) as server, contextlib.ExitStack() as held:
        commands = [forward("db", port_of(server)) for _ in range(3)]
        pairs = [held.enter_context(connected(commands[i // CONNECTIONS], server)) for i in range(NODE_CONNECTIONS)]
        commands[0].assert_refuses(f"{CONNECTIONS} are open already")
        commands[2].assert_refuses(f"already forwards {NODE_CONNECTIONS} connections")
        for i, (client, task) in enumerate(pairs):
            client.sendall(b"%03d" % i)
            assert task.recv(3) == b"%03d" % i
        held.close()
        server.settimeout(3)  # timing: the attempt is repeated

        def accepts():
            with commands[0].connect(), server.accept()[0]:
                return True

        wait_for("there is space again", accepts, passing=(OSError,))


def test_a_task_that_does_not_accept_is_given_up(db, forward):
    with listen(db, backlog=0) as server, dial(inside(db), "127.0.0.1", port_of(server)):
        forward("db", port_of(server)).assert_refuses("did not accept the connection in time")


def test_a_failure_resets_the_other_end(swarm, db, forward):
    with listen(db) as server:
        command = forward("db", port_of(server))
        with connected(command, server) as (client, task):
            client.sendall(b"x")
            assert task.recv(1) == b"x"
            task.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            task.close()
            with pytest.raises(ConnectionResetError):
                client.recv(1)
        command.wait_reported("broke: Connection reset by peer")
        for node, message in ("w1", "lost the connection to node w1"), ("m2", "lost the connection to the daemon"):
            with connected(command, server) as (client, task):
                client.sendall(b"x")
                assert task.recv(1) == b"x"
                swarm.tool("kill", node)
                with pytest.raises(ConnectionResetError):
                    client.recv(1)
            command.wait_reported(message)
            swarm.tool("start", node)
            for manager in swarm.managers:
                wait_for("the task is reachable", lambda manager=manager: subprocess.run(
                    [BIN / "shoal", "-H", f"unix://{swarm.socket(manager)}", "exec", "db.1", "true"],
                    capture_output=True, check=False).returncode == 0, 90)
        assert_half_closes(command, server)


def test_it_needs_the_permission_for_exec_and_ends_with_its_token(swarm, forward, tmp_path):
    common = "service", "create", "--label=com.docker.stack.namespace=shop", "--update-monitor=1ms"
    shoal(swarm, "m1", *common, "--name=shop_db", IMAGE)
    shoal(swarm, "m1", *common, "--name=shop_host", "--network=host", "--constraint=node.role==worker", IMAGE)
    task, = swarm.wait_running("m2", "shop_db", 1)
    on_host, = swarm.wait_running("m2", "shop_host", 1)
    for i, (role, grants, name, status) in enumerate([
            ("read", [], "shop_db", 403), ("deploy", [], "shop_db", 403), ("deploy", ["exec"], "shop_db", 204),
            ("deploy", ["exec"], "shop_host", 403)]):
        client = Client(swarm, token(swarm, f"t{i}", role, Stacks=["shop"], Grants=grants))
        client.wait_status("m2", 200)
        assert client.ask("m2", "POST", f"/tasks/{name}/forward?port=80&dry-run=1").status == status
        assert client.ask("m2", "POST", f"/tasks/{name}/forward?port=80").status == (503 if status == 204 else 403)
    with listen(on_host) as server:
        assert_half_closes(forward("shop_host", port_of(server)), server)
    with listen(task) as server:
        command = forward("shop_db", port_of(server),
                          *over_tls(swarm, tmp_path, "dev", "--role=deploy", "--stack=shop", "--grant=exec"))
        with connected(command, server) as (client, _):
            detail = f"port {port_of(server)} of task {task['ID']}"
            wait_for("the audit record", lambda: [
                line for line in shoal(swarm, "m2", "audit", "--format=json", "--filter=caller=dev").splitlines()
                if json.loads(line)["Operation"] == "TaskForward" and detail in line])
            shoal(swarm, "m1", "token", "rm", "dev")
            with pytest.raises(ConnectionResetError):
                client.recv(1)
        assert command.process.wait(60) == 1


def test_mistakes_end_the_command_at_once(swarm, db):
    swarm.service("m1", "idle", 0)
    with socket.create_server(("127.0.0.1", 0)) as taken:
        for name, ports, message in [
                ("missing", "80", "service missing not found"), ("db.2", "80", "has no slot 2"),
                *((name, "80", f'no service or task is named "{name}"') for name in ("svc/db", "", "..")),
                ("idle", "80", "idle has no running task"), ("db", f"{port_of(taken)}:80", "cannot listen on"),
                *(("db", ports, "invalid ports") for ports in ("0", "1:0", "65536", "1-2", "1:db:80", "80/udp", ""))]:
            done = subprocess.run([BIN / "shoal", "-H", f"unix://{swarm.socket('m1')}", "port-forward", name, ports],
                                  capture_output=True, text=True, timeout=60, check=False)
            assert done.returncode == 1 and message in done.stderr, done
    for query in "", "port=0", "port=80&address=127.0.0.2":
        with pytest.raises(Refused) as refusal:
            swarm.ask("m1", "POST", f"/tasks/db/forward?{query}")
        assert refusal.value.status == 400


def test_redis_is_reached_before_and_after_an_update(swarm, forward, tmp_path):
    server, client = (outside.debian_program("redis-server", name) for name in ("redis-server", "redis-cli"))
    shoal(swarm, "w1", "import", outside.root_archive(tmp_path / "root.tar", [server], []), "redis:1")
    shoal(swarm, "m1", "service", "create", "--name=redis", "--constraint=node.role==worker", "--update-monitor=1ms",
          "--no-resolve-image", "redis:1", "redis-server", "--bind", "127.0.0.1", "--save", "")
    swarm.wait_running("m2", "redis", 1)
    command = forward("redis.1", 6379)

    def redis(*words):
        return subprocess.run(["nsenter", f"--net={host(swarm, 'hub')}", client, "-p", str(command.port), *words],
                              capture_output=True, text=True, timeout=60, check=False).stdout.strip()

    wait_for("Redis responds", lambda: redis("set", "key", "old") == "OK")
    assert redis("get", "key") == "old"
    shoal(swarm, "m1", "service", "update", "--force", "redis")
    wait_for("the new task responds", lambda: redis("exists", "key") == "0")


def test_throughput(db, forward):
    """SHOAL_FORWARD_MB is the amount in each direction; run it with -s to see the result."""
    count = int(os.environ.get("SHOAL_FORWARD_MB", 32)) // 4
    with listen(db) as server, connected(forward("db", port_of(server)), server) as ends:
        for title, (sender, receiver) in ("to the task", ends), ("from the task", reversed(ends)):
            with concurrent.futures.ThreadPoolExecutor(1) as thread:
                start, left = time.monotonic(), count * len(PAYLOAD)
                thread.submit(lambda sender=sender: [sender.sendall(PAYLOAD) for _ in range(count)])
                while left:
                    piece = receiver.recv(1 << 20)
                    assert piece
                    left -= len(piece)
            print(f"{title}: {count * 4 / (time.monotonic() - start):.0f} MiB/s")
