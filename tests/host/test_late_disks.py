"""Disks that are mounted late, and a data root that is replaced while the daemon runs."""

import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import urllib.parse

import needs
import pytest
from enginelib import BUILD, IMAGE, Daemon, kill
from waiting import wait_for

pytestmark = needs.ENGINE
slow = pytest.mark.slow

MARKER = ".shoal-mount-point"
PRUNE_ALL = "/volumes/prune?filters=" + urllib.parse.quote('{"all":["true"]}')
IDLE = ["sh", "-c", "trap exit TERM; sleep 999 & wait"]


class Host(Daemon):
    """A daemon with its own /etc/fstab. Its disks are bind mounts, which reach it through a shared mount."""

    def __init__(self, root):
        super().__init__(root)
        self.data = root / "data"
        (root / "daemon.json").write_text("{}")
        self.fstab()
        self.wrapper = ["unshare", "--mount", "--propagation=unchanged", "sh", "-ec",
                        'mount --make-private /; mount --bind "$0/fstab" /etc/fstab; exec "$@"', root]

    def fstab(self, *points):
        lines = [f"LABEL=disk {str(point).replace(' ', chr(92) + '040')} ext4 nofail 0 2\n" for point in points]
        (self.root / "fstab").write_text("# comment\n/dev/sda2 none swap sw 0 0\n" + "".join(lines))

    def disk(self, name="disk"):
        (self.root / name).mkdir(exist_ok=True)
        return self.root / name

    def mount(self, point, name="disk"):
        point.mkdir(parents=True, exist_ok=True)
        subprocess.run(["mount", "--bind", self.disk(name), point], check=True)
        subprocess.run(["mount", "--make-private", point], check=True)

    def await_waiting(self, text):
        def refused():
            with contextlib.suppress(ConnectionError, FileNotFoundError):
                status, body = self.request("GET", "/info")
                return status == 503 and text in json.loads(body)["message"]
        wait_for(f"the daemon reports {text}", refused, show=self.log.read_text)

    def await_serving(self):
        wait_for("the daemon serves", lambda: self.request("GET", "/info")[0] == 200, show=self.log.read_text)

    def await_exit(self):
        assert self.process.wait(30) == 1
        assert f"stopping, because the data root {self.data} was replaced" in self.log.read_text()

    def volumes(self):
        return [volume["Name"] for volume in self.call("GET", "/volumes")["Volumes"]]

    def secrets(self):
        wait_for("the manager leads", lambda: self.request("GET", "/secrets")[0] == 200, show=self.log.read_text)
        return [secret["Spec"]["Name"] for secret in self.call("GET", "/secrets")]

    def make_swarm(self, secret):
        self.init_swarm()
        self.call("POST", "/secrets/create", {"Name": secret, "Data": "eA=="})

    def state(self, name):
        return self.call("GET", f"/containers/{name}/json")["State"]


def unmount(point):
    subprocess.run(["umount", "--lazy", point], check=True)


def shoal(host, *args, fails=False):
    result = subprocess.run([BUILD / "bin/shoal", "-H", f"unix://{host.sock}", *args], stdout=subprocess.PIPE,
                            stderr=subprocess.STDOUT, text=True, timeout=120, check=False)
    assert bool(result.returncode) == fails, result.stdout
    return result.stdout


def password(host):
    (host.root / "password").write_text("password-0123456789")
    return host.root / "password"


@contextlib.contextmanager
def neighbour(host):
    """Runs a second daemon in the host's network namespace."""
    other = Daemon(host.disk("other"))
    (other.root / "daemon.json").write_text("{}")
    other.wrapper, other.flags = ["nsenter", f"--net=/proc/{host.host.pid}/ns/net"], ["--bridge=none"]
    other.start()
    try:
        yield other
    finally:
        other.request("POST", "/swarm/leave?force=1")
        other.close()


@pytest.fixture
def host(tmp_path):
    subprocess.run(["mount", "--bind", "--make-private", tmp_path, tmp_path], check=True)
    subprocess.run(["mount", "--make-shared", tmp_path], check=True)
    h = Host(tmp_path)
    yield h
    try:
        if h.process.poll() is not None:
            h.start()
        h.request("POST", "/swarm/leave?force=1")
        h.remove_containers()
    finally:
        h.process.terminate()
        h.process.wait(30)
        unmount(tmp_path)
        h.close()


def test_daemon_waits_for_the_disk_that_it_had_last_time(host):
    host.mount(host.data)
    host.start()
    host.make_swarm("kept")
    host.stop()
    unmount(host.data)
    host.start()
    host.await_waiting(f"the disk at {host.data} is not mounted")
    assert host.request("POST", "/swarm/init", {})[0] == 503
    assert [file.name for file in host.data.iterdir()] == [MARKER]
    host.mount(host.data)
    host.await_serving()
    assert host.secrets() == ["kept"]


@slow
@pytest.mark.parametrize("point", ["my disk", "my disk/shoal", "my disk/shoal/volumes"])
def test_daemon_waits_for_a_disk_in_fstab_behind_a_link(host, point):
    host.data.symlink_to("my disk/shoal")
    (host.disk() / "shoal").mkdir()
    host.fstab(f"{host.root}//{point}/", host.root / "unrelated")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
        notify.bind(str(host.root / "notify"))
        notify.settimeout(30)
        host.wrapper += ["env", f"NOTIFY_SOCKET={host.root}/notify"]
        host.start()
        status = notify.recv(4096).decode()
        assert status.startswith("STATUS=waiting") and f"{host.root / point} is not mounted" in status
        assert not (host.root / "my disk").exists()
        host.mount(host.root / point)
        assert [notify.recv(4096), notify.recv(4096)] == [b"STATUS=", b"READY=1"]
    assert host.log.read_text().count("is not mounted") == 1


@slow
def test_waiting_daemon_ends_on_sigterm_and_starts_once_fstab_is_corrected(host):
    host.fstab(host.data)
    host.start()
    host.await_waiting("remove its line from /etc/fstab")
    host.stop()
    assert not host.data.exists()
    host.start()
    host.fstab()
    host.await_serving()


@slow
@pytest.mark.parametrize("point", ["mnt/disk", "disk-link"])
def test_a_mount_point_that_fstab_names_through_a_link_is_waited_for(host, point):
    real = host.root / "var/mnt/disk"
    (real / "db").mkdir(parents=True)
    (host.disk() / "db").mkdir()
    (host.root / "mnt").symlink_to("var/mnt")
    (host.root / "disk-link").symlink_to(real)
    host.fstab(host.root / point)
    host.start()
    host.load_image()
    run = ("run", "--rm", "--network=none", f"--volume={host.root}/mnt/disk/db:/data", IMAGE, "touch", "/data/written")
    assert f"the disk at {real} is not mounted" in shoal(host, *run, fails=True)
    host.mount(real)
    shoal(host, *run)
    assert (host.disk() / "db/written").exists()


@slow
def test_old_copy_under_the_mount_point_is_used_only_on_request(host):
    host.start()
    host.call("POST", "/volumes/create", {"Name": "old"})
    host.stop()
    shutil.copytree(host.data, host.disk(), dirs_exist_ok=True)
    host.mount(host.data)
    host.start()
    host.call("POST", "/volumes/create", {"Name": "new"})
    host.stop()
    unmount(host.data)
    host.start()
    host.await_waiting(f"delete {host.data / MARKER}")
    (host.data / MARKER).unlink()
    host.await_serving()
    assert host.volumes() == ["old"]


@slow
def test_daemon_waits_for_the_disk_above_its_root_that_it_had_last_time(host):
    host.flags = ["--data-root", host.root / "pool/shoal"]
    host.mount(host.root / "pool")
    host.start()
    host.stop()
    unmount(host.root / "pool")
    host.start()
    host.await_waiting(f"the disk at {host.root}/pool is not mounted")
    host.mount(host.root / "pool")
    host.await_serving()


@slow
def test_disk_over_the_root_stops_the_daemon_and_loses_nothing(host):
    host.start()
    host.load_image()
    host.make_swarm("kept")
    host.docker("create", "--name=owner", "-v", "data:/data", IMAGE, *IDLE)
    host.stop()
    host.data.rename(host.root / "disk")
    host.start()
    host.load_image()
    host.docker("run", "-d", "--name=early", "--network=none", IMAGE, *IDLE)
    early = host.root / "exec/containers" / host.call("GET", "/containers/early/json")["Id"]
    host.mount(host.data)
    host.await_exit()
    assert (early / "shim.sock").exists()
    host.start()
    host.await_waiting("has since been replaced or mounted over")
    os.kill(int((early / "shim.pid").read_text()), signal.SIGTERM)
    assert host.secrets() == ["kept"]
    assert host.call("POST", PRUNE_ALL)["VolumesDeleted"] == []
    wait_for("the container from the empty directory is removed", lambda: not early.exists())


@slow
@pytest.mark.parametrize("path", ["/swarm/init", PRUNE_ALL])
def test_request_changes_nothing_in_a_root_that_was_swapped_unnoticed(host, path):
    host.start()
    host.load_image()
    host.make_swarm("kept")
    host.docker("create", "-v", "data:/data", IMAGE, *IDLE)
    host.stop()
    host.data.rename(host.root / "real")
    host.wrapper += ["env", "SHOAL_TEST_TIMERS=disk-check=1h"]
    host.start()
    host.data.rename(host.root / "empty")
    (host.root / "real").rename(host.data)
    with pytest.raises(ConnectionError):
        host.request("POST", path, {"AdvertiseAddr": "127.0.0.1", "ListenAddr": "127.0.0.1:2377"})
    host.await_exit()
    host.start()
    assert (host.secrets(), host.volumes()) == (["kept"], ["data"])


@slow
@pytest.mark.parametrize("how", ["renamed", "unmounted"])
def test_containers_outlive_a_root_that_is_taken_away(host, how):
    if how == "unmounted":
        host.mount(host.data)
    host.wrapper += ["env", "SHOAL_TEST_TIMERS=disk-check=200ms"]
    host.start()
    host.load_image()
    host.docker("run", "-d", "--name=app", IMAGE, *IDLE)
    pid = host.state("app")["Pid"]
    if how == "unmounted":
        unmount(host.data)
    else:
        host.data.rename(host.root / "moved")
    host.await_exit()
    host.start()
    host.await_waiting("is not mounted" if how == "unmounted" else "put the data back")
    if how == "unmounted":
        host.mount(host.data)
    else:
        (host.root / "moved").rename(host.data)
    host.await_serving()
    assert (host.state("app")["Status"], host.state("app")["Pid"]) == ("running", pid)


@slow
def test_init_sets_a_complete_state_aside_and_keeps_three(host):
    host.start()
    host.make_swarm("kept")
    host.stop()
    (host.data / "swarm").rename(host.root / "state")
    host.start()
    for number in (8, 9, 10):
        (host.data / f"swarm.old-{number}").mkdir()
    (host.root / "state").rename(host.data / "swarm")
    host.make_swarm("new")
    assert {old.name for old in host.data.glob("swarm.old-*")} == {"swarm.old-9", "swarm.old-10", "swarm.old-11"}
    assert f"is kept as {host.data}/swarm.old-11" in host.log.read_text()
    host.call("POST", "/swarm/leave?force=1")
    host.stop()
    (host.data / "swarm.old-11").rename(host.data / "swarm")
    host.start()
    assert host.secrets() == ["kept"]


@slow
def test_init_refuses_a_state_that_it_cannot_set_aside(host):
    host.start()
    host.make_swarm("kept")
    host.stop()
    (host.data / "swarm").rename(host.root / "disk")
    host.start()
    host.mount(host.data / "swarm")
    status, text = host.request("POST", "/swarm/init", {"AdvertiseAddr": "127.0.0.1"})
    assert status >= 400 and "restart shoald to use it" in text
    host.stop()
    host.start()
    assert host.secrets() == ["kept"]


@slow
@pytest.mark.parametrize("command", ["join", "restore"])
def test_join_and_restore_set_a_complete_state_aside(host, command):
    host.start()
    host.make_swarm("kept")
    shoal(host, "swarm", "backup", "--key-file", host.root / "key", host.root / "backup")
    host.stop()
    (host.data / "swarm").rename(host.root / "state")
    host.start()
    before = (host.root / "state/node.json").read_text()
    (host.root / "state").rename(host.data / "swarm")
    if command == "restore":
        shoal(host, "swarm", "restore", "--advertise-addr=127.0.0.1", "--key-file", host.root / "key",
              host.root / "backup")
    else:
        with neighbour(host) as manager:
            manager.init_swarm()
            host.call("POST", "/swarm/join", {"RemoteAddrs": ["127.0.0.1:2377"], "ListenAddr": "127.0.0.1:2378",
                                              "JoinToken": manager.call("GET", "/swarm")["JoinTokens"]["Worker"]})
            host.call("POST", "/swarm/leave")
    assert (host.data / "swarm.old-1/node.json").read_text() == before
    assert any((host.data / "swarm.old-1/raft").iterdir())


@slow
def test_archived_log_outlives_a_lost_node_json(host):
    (host.data / "swarm/raft.old-20270101T000000Z-1").mkdir(parents=True)
    host.start()
    host.init_swarm()
    assert (host.data / "swarm.old-1/raft.old-20270101T000000Z-1").exists()


@slow
def test_prune_deletes_no_volume_while_a_container_has_no_record(host):
    host.start()
    host.load_image()
    lost = host.docker("create", "-v", "data:/data", IMAGE, *IDLE)
    host.stop()
    for file in host.data.glob("containers.db*"):
        file.unlink()
    host.start()
    status, text = host.request("POST", PRUNE_ALL)
    assert status == 409 and f"{lost} has no record" in text
    assert host.volumes() == ["data"]
    host.stop()
    shutil.rmtree(host.data / "containers" / lost)
    host.start()
    assert host.call("POST", PRUNE_ALL)["VolumesDeleted"] == ["data"]


@slow
def test_removing_a_volume_spares_a_bind_mount_inside_it(host):
    host.start()
    host.call("POST", "/volumes/create", {"Name": "outer"})
    (host.disk() / "note").write_text("on the disk")
    host.mount(host.data / "volumes/outer/_data/inner")
    assert host.request("DELETE", "/volumes/outer")[0] >= 400
    assert (host.disk() / "note").exists()


@slow
@pytest.mark.skipif(not shutil.which("restic"), reason="needs restic")
def test_backups_use_no_directory_under_a_missing_disk(host):
    host.fstab(host.root / "mnt")
    host.start()
    host.load_image()
    host.init_swarm()
    enable = ["backup", "enable", "--repository", host.root / "mnt/repo", "--password-file", password(host)]
    assert "is not mounted" in shoal(host, *enable, fails=True)
    assert not (host.root / "mnt").exists()
    host.mount(host.root / "mnt")
    shoal(host, *enable)
    shoal(host, "service", "create", "--no-resolve-image", "--name=db", "--mount=src=data,dst=/data",
          "--label=shoal.backup=@yearly", IMAGE, *IDLE)
    host.fstab(host.data / "volumes/data/_data")
    assert "is not mounted" in shoal(host, "backup", "run", "db", fails=True)


def late_mount(host, kind):
    """Returns the mount point of a disk that has the file "note", and the value of --mount for it."""
    point = host.root / "mnt"
    for directory in (host.disk(), host.disk() / "sub"):
        directory.mkdir(exist_ok=True)
        (directory / "note").write_text("on the disk")
    if kind == "bind":
        return point, f"type=bind,src={point}/sub,dst=/data"
    options = {"type": "none", "o": "bind", "device": f"{point}/sub"} if kind == "device" else {}
    host.call("POST", "/volumes/create", {"Name": "late", "DriverOpts": options})
    data = host.data / "volumes/late/_data"
    if kind == "link":
        data.rmdir()
        data.symlink_to(point / "sub")
    return data if kind in ("mounted", "unlisted") else point, "src=late,dst=/data"


@slow
@pytest.mark.parametrize("kind", ["bind", "device", "link", "mounted", "unlisted"])
def test_restart_policy_waits_for_the_disk_of_a_mount(host, kind):
    host.start()
    host.load_image()
    point, mount = late_mount(host, kind)
    (point / "sub").mkdir(parents=True)  # An old copy, on which the container could start.
    host.fstab(*[] if kind == "unlisted" else [point])
    host.mount(point)
    host.docker("run", "-d", "--name=app", "--restart=always", "--mount", mount, IMAGE, *IDLE)
    host.docker("run", "-d", "--name=other", "--restart=always", "-v", "other:/data", IMAGE, *IDLE)
    host.docker("stop", "app", "other")
    kill(host)
    unmount(point)
    host.start()
    wait_for("the other container runs", lambda: host.state("other")["Status"] == "running")
    wait_for("the container waits", lambda: f"the disk at {point} is not mounted" in host.state("app")["Error"],
             show=lambda: host.state("app"))
    host.mount(point)
    wait_for("the container runs", lambda: host.state("app")["Status"] == "running", show=lambda: host.state("app"))
    assert host.docker("exec", "app", "cat", "/data/note") == "on the disk"


@slow
@pytest.mark.parametrize("kind", ["bind", "device", "link", "mounted"])
def test_task_waits_for_the_disk_of_a_mount_without_failing(host, kind):
    host.start()
    host.load_image()
    host.init_swarm()
    point, mount = late_mount(host, kind)
    host.fstab(point)
    host.docker("service", "create", "-d", "--no-resolve-image", "--name=app", "--restart-condition=none",
                "--mount", mount, IMAGE, *IDLE)
    wait_for("the task waits", lambda: "is not mounted" in json.dumps(host.call("GET", "/tasks")),
             show=lambda: host.call("GET", "/tasks"))
    if kind == "mounted":
        status, text = host.request("POST", "/volumes/late/export")
        assert status == 503 and "is not mounted" in text
    host.mount(point)
    wait_for("the task runs", lambda: [t["Status"]["State"] for t in host.call("GET", "/tasks")] == ["running"],
             show=lambda: host.call("GET", "/tasks"))
    assert host.docker("exec", host.docker("ps", "-q"), "cat", "/data/note") == "on the disk"


@slow
def test_missing_disk_gets_no_directory_for_a_bind_mount(host):
    host.fstab(host.root / "mnt")
    host.start()
    host.load_image()
    result = host.run("run", "-v", f"{host.root}/mnt/app:/data", IMAGE, "true")
    assert result.returncode and "is not mounted" in result.stderr
    assert not (host.root / "mnt").exists()
    host.docker("run", "-v", f"{host.root}:/above", IMAGE, "true")
