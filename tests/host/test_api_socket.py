"""The API at Docker's path, and API sockets that are mounted into containers."""

import contextlib
import os
import pathlib
import shutil
import signal
import socket
import stat
import subprocess

import needs
import outside
import pytest
from enginelib import IMAGE, kill, state
from shoaldlib import CGROUP, SHOALD, Connection, Daemon
from waiting import wait_for

pytestmark = needs.ENGINE

DOCKER_GID = 4242


def answers(path, server="Shoal/"):
    connection = Connection(path)
    try:
        connection.request("GET", "/_ping")
        return connection.getresponse().getheader("Server").startswith(server)
    except OSError:
        return False
    finally:
        connection.close()


class Host(Daemon):
    """A daemon with --docker-socket, in a mount namespace that has its own /run and /etc/group."""

    def __init__(self, tmp):
        super().__init__(tmp)
        self.groups = tmp / "group"
        self.groups.write_text(f"root:x:0:\ndocker:x:{DOCKER_GID}:\n")
        script = ('[ "$(readlink -f /var/run)" = /run ] && mount -t tmpfs none /run && '
                  f"mount --bind {self.groups} /etc/group && echo up && exec cat")
        self.holder = subprocess.Popen(["unshare", "--mount", "--propagation", "private", "sh", "-c", script],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert self.holder.stdout.readline() == "up\n"
        self.run = pathlib.Path(f"/proc/{self.holder.pid}/root/run")
        self.path = self.run / "docker.sock"
        self.log = tmp / "log"
        self.enter = ["nsenter", f"--mount=/proc/{self.holder.pid}/ns/mnt", "--"]

    def command(self, *flags):
        logged = ["sh", "-c", f'exec "$@" 2>{self.log}', "sh"]
        return self.enter + logged + super().command("--docker-socket", "--config-file", "/dev/null", *flags)

    def listen(self):
        """Binds the path as dockerd and systemd do, which replace whatever is there."""
        self.path.unlink(missing_ok=True)
        listener = socket.socket(socket.AF_UNIX)
        listener.bind(str(self.path))
        listener.listen()
        listener.setblocking(False)
        return listener

    @contextlib.contextmanager
    def dockerd(self):
        """Runs dockerd with its default socket and PID file, and in a network namespace of its own."""
        (self.dir / "docker.json").write_text("{}")
        with open(self.dir / "docker.log", "w") as log, subprocess.Popen(
                [*self.enter, "unshare", "--net", "dockerd", "--config-file", self.dir / "docker.json", "--data-root",
                 self.dir / "docker", "--bridge=none", "--iptables=false", "--storage-driver=vfs"],
                env={"PATH": outside.docker_26()}, stdout=log, stderr=log) as process:
            try:
                wait_for("dockerd answers", lambda: answers(self.path, "Docker/"),
                         show=(self.dir / "docker.log").read_text)
                yield
            finally:
                process.terminate()


@pytest.fixture
def host(tmp_path):
    made = Host(tmp_path)
    yield made
    made.end()
    made.holder.communicate(timeout=30)


@pytest.mark.parametrize("left", ["nothing", "stale socket", "empty directory", "stale PID file"])
def test_an_unused_path_is_served_for_the_group_docker(host, left):
    if left == "stale socket":
        host.listen().close()
    elif left == "empty directory":
        host.path.mkdir()
    elif left == "stale PID file":
        (host.run / "docker.pid").write_text(str(os.getpid()))
    host.start()
    assert answers(host.path) and answers(host.socket)
    assert (host.path.stat().st_gid, stat.S_IMODE(host.path.stat().st_mode)) == (DOCKER_GID, 0o660)
    assert host.stop() == 0
    assert not host.path.exists()


def test_the_path_is_served_again_after_a_crash_and_without_the_group(host):
    host.start()
    host.stop(signal.SIGKILL)
    host.groups.write_text("root:x:0:\n")
    host.start()
    assert answers(host.path) and host.path.stat().st_gid == 0
    assert "groupadd --system docker" in host.log.read_text()


def test_a_listener_is_neither_displaced_nor_activated(host):
    with host.listen() as docker:
        before = host.path.stat().st_ino
        host.start()
        assert "it is in use" in host.log.read_text() and answers(host.socket)
        assert host.stop() == 0
        assert host.path.stat().st_ino == before
        with pytest.raises(BlockingIOError):
            docker.accept()


def test_a_dockerd_that_does_not_listen_yet_is_not_displaced(host):
    program = shutil.copy(shutil.which("cat"), host.dir / "dockerd")
    with subprocess.Popen([program], stdin=subprocess.PIPE) as dockerd:
        (host.run / "docker.pid").write_text(str(dockerd.pid))
        host.start()
    assert "dockerd is running" in host.log.read_text() and not host.path.exists()


def test_a_docker_that_starts_later_keeps_the_path(host):
    host.start()
    with host.listen():
        assert host.stop() == 0
        assert host.path.is_socket()


@pytest.mark.peers
def test_a_real_dockerd_takes_the_path_keeps_it_and_gives_it_back(host):
    host.start()
    with host.dockerd():
        assert answers(host.socket) and host.stop() == 0
        host.start()
        assert "dockerd is running" in host.log.read_text()
        assert answers(host.socket) and host.stop() == 0
        assert answers(host.path, "Docker/")
    host.start()
    assert answers(host.path)


@pytest.mark.parametrize("kind", ["a symbolic link", "a file", "a directory that is not empty"])
def test_anything_else_is_left_alone(host, kind):
    if kind == "a symbolic link":
        host.path.symlink_to("podman.sock")
    elif kind == "a file":
        host.path.touch()
    else:
        (host.path / "inside").mkdir(parents=True)
    before = host.path.lstat().st_ino
    host.start()
    assert f"it is {kind}; remove it" in host.log.read_text() and host.path.lstat().st_ino == before


def test_the_path_is_served_beside_a_socket_from_systemd(host):
    with socket.socket(socket.AF_UNIX) as given:
        given.bind(str(host.socket))
        given.listen()
        script = (f"LISTEN_FDS=1 LISTEN_PID=$$ exec {SHOALD} --docker-socket --config-file /dev/null --bridge none "
                  f"--data-root {host.dir}/data --cgroup-parent /{CGROUP} 3<&0 </dev/null")
        host.process = subprocess.Popen([*host.enter, "unshare", "--net", "sh", "-c", script], stdin=given)
    assert answers(host.socket) and answers(host.path)


def inside(daemon, name, path):
    return pathlib.Path(f"/proc/{state(daemon, name)['Pid']}/root{path}")


def socket_mounts(daemon, name):
    """Returns the options of the container's mounts of sockets, by their mount points."""
    lines = pathlib.Path(f"/proc/{state(daemon, name)['Pid']}/mountinfo").read_text().splitlines()
    return sorted(tuple(line.split()[4:6]) for line in lines if line.split()[4].endswith(".sock"))


@pytest.mark.slow
def test_mounted_sockets_work_after_a_restart_and_a_crash(daemon, name):
    link = daemon.root / "link.sock"
    link.symlink_to(daemon.sock)
    other = daemon.root / "other.sock"
    with socket.socket(socket.AF_UNIX) as unrelated:
        unrelated.bind(str(other))
    daemon.docker("run", "-d", "--name", name, "--read-only", "-v", f"{daemon.sock}:/run/api.sock:ro", "-v",
                  f"{link}:/linked.sock", "-v", f"{other}:/other.sock", IMAGE, "sleep", "1000")
    before = socket_mounts(daemon, name)
    for end in daemon.stop, lambda: kill(daemon):
        end()
        daemon.start()
        for path in "/run/api.sock", "/linked.sock":
            wait_for(f"{path} answers", lambda: answers(inside(daemon, name, path)))
        assert socket_mounts(daemon, name) == before
        assert inside(daemon, name, "/other.sock").samefile(other)
    daemon.docker("exec", name, "test", "-S", "/linked.sock")


@pytest.mark.slow
def test_a_replacement_that_a_crash_interrupted_is_finished(daemon, name):
    daemon.docker("run", "-d", "--name", name, "-v", f"{daemon.sock}:/api.sock", IMAGE, "sleep", "1000")
    pid = state(daemon, name)["Pid"]
    daemon.docker("pause", name)
    kill(daemon)
    subprocess.run(["nsenter", f"--mount=/proc/{pid}/ns/mnt", "/bin/umount", "/api.sock"], check=True, timeout=30)
    daemon.start()
    wait_for("the socket answers", lambda: answers(inside(daemon, name, "/api.sock")))


def test_a_task_keeps_its_socket(swarm):
    swarm.docker("service", "create", "-d", "--name", "proxy", "--no-resolve-image", "--stop-signal", "KILL", "--mount",
                 f"type=bind,src={swarm.sock},dst=/api.sock", IMAGE, "sleep", "1000")
    task = wait_for("the task runs", lambda: swarm.docker("ps", "-q", "-f", "name=proxy"))
    kill(swarm)
    swarm.start()
    wait_for("the socket answers", lambda: answers(inside(swarm, task, "/api.sock")))
    wait_for("the service is removed", lambda: swarm.run("service", "rm", "proxy").returncode == 0)
