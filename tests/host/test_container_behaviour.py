"""What programs expect of Docker's containers, checked without dockerd. Some of it is newer than dockerd 26.1."""

import json
import os
from pathlib import Path

import cgrouplib
import needs
import pytest
from apilib import call, get, request
from enginelib import IMAGE
from imagelib import shoal
from shoaldlib import Connection
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.slow]


def create(daemon, name, script="exec sleep 1000", config=None, version="", **host):
    body = {"Image": IMAGE, "Cmd": ["sh", "-c", script], **(config or {}),
            "HostConfig": {"NetworkMode": "none", **host}}
    return call(daemon, "POST", f"{version}/containers/create?name={name}", body)


def post(daemon, name, action, body=None):
    return call(daemon, "POST", f"/containers/{name}/{action}", body)


def inspect(daemon, name):
    return get(daemon, f"/containers/{name}/json")


def output(daemon, name, script, config=None, **host):
    create(daemon, name, script, config, **host)
    return daemon.run("start", "-a", name).stdout.strip()


def begin(daemon, method, path):
    """Returns a response whose body has not been read."""
    connection = Connection(daemon.sock)
    connection.request(method, path, headers={"Connection": "close"})
    return connection.getresponse()


# ---- Cgroups ----

def test_any_user_can_read_the_limits(daemon, name):
    script = f"cat {cgrouplib.file('/', 'memory')}"
    assert output(daemon, name, script, {"User": "nobody"}, Memory=64 << 20) == str(64 << 20)


@pytest.mark.parametrize("host", [{"Privileged": True}, {"SecurityOpt": ["writable-cgroups"]}])
def test_every_writable_hierarchy_has_a_cgroup_of_the_container(daemon, name, host):
    made = create(daemon, name, **host)["Id"]
    post(daemon, name, "start")
    lines = Path(f"/proc/{inspect(daemon, name)['State']['Pid']}/cgroup").read_text().splitlines()
    assert all(made in line for line in lines if cgrouplib.V2 == line.startswith("0::")), lines
    daemon.docker("exec", name, "mkdir", str(cgrouplib.directory("cpuset", "child")))
    daemon.docker("rm", "-f", name)
    assert not cgrouplib.find(f"{daemon.cgroup}/{made}")


def test_a_privileged_container_can_have_read_only_cgroups(daemon, name):
    script = f"mkdir {cgrouplib.directory('pids', 'child')} 2>&1"
    assert "Read-only" in output(daemon, name, script, Privileged=True, SecurityOpt=["writable-cgroups=false"])


@pytest.mark.parametrize("settings", [{"Privileged": True}, {"version": "/v1.40"}])
def test_the_hosts_cgroup_namespace_is_a_default_only_on_v1(daemon, name, settings):
    create(daemon, name, **settings)
    assert inspect(daemon, name)["HostConfig"]["CgroupnsMode"] == ("private" if cgrouplib.V2 else "host")


def test_statistics_have_the_usage_of_each_cpu_on_v1(daemon, name):
    create(daemon, name)
    post(daemon, name, "start")
    usage = get(daemon, f"/containers/{name}/stats?stream=0&one-shot=1")["cpu_stats"]["cpu_usage"].get("percpu_usage")
    assert usage is None if cgrouplib.V2 else len(usage) >= os.cpu_count() and sum(usage) > 0


@pytest.mark.parametrize("added", [[], ["NET_ADMIN"]])
def test_the_tun_device_comes_with_net_admin(daemon, name, added):
    shown = output(daemon, name, "exec 2>&1; mknod /dev/tun c 10 200; true </dev/tun", CapAdd=added)
    assert ("not permitted" in shown) == (not added)


# ---- Creation ----

@pytest.mark.parametrize("mode", ["default", "host"])
def test_network_disabled_overrides_the_network_mode(daemon, name, mode):
    config = {"NetworkDisabled": True, "NetworkingConfig": {"EndpointsConfig": {mode: {}}}}
    assert output(daemon, name, "echo /sys/class/net/*/", config, NetworkMode=mode) == "/sys/class/net/lo/"


def test_a_working_directory_cannot_be_a_file_unless_it_is_hidden(daemon, name):
    refused = daemon.run("create", "-w", "/etc/passwd", IMAGE, "true")
    assert "Cannot mkdir: /etc/passwd is not a directory" in refused.stderr
    assert output(daemon, name, "rm /bin/vi; pwd", {"WorkingDir": "/x/"}) == "/x"
    assert inspect(daemon, name)["Config"]["WorkingDir"] == "/x"
    daemon.docker("commit", name, name)
    assert daemon.docker("run", "--rm", "--network", "none", "-w", "/bin/vi", name, "pwd") == "/bin/vi"
    daemon.docker("create", "-w", "/bin/ls", "--tmpfs", "/bin", IMAGE, "true")


def test_a_container_with_an_empty_command_offers_its_files(daemon, name):
    create(daemon, name, config={"Cmd": [""]})
    daemon.stop()
    daemon.start()
    assert name in daemon.docker("ps", "-a")
    assert b"nobody" in request(daemon, "GET", f"/containers/{name}/archive?path=/etc/passwd").data
    assert "executable file not found" in daemon.run("start", name).stderr


@pytest.mark.parametrize("remove_donor", [False, True])
def test_the_last_user_removes_an_inherited_anonymous_volume(daemon, name, remove_donor):
    named = name.encode().hex().ljust(64, "0")
    create(daemon, f"{name}-donor", Binds=["/anonymous", f"{named}:/named"],
           Mounts=[{"Type": "volume", "Source": name, "Target": "/mounted"}])
    create(daemon, name, VolumesFrom=[f"{name}-donor"])
    mounts = inspect(daemon, name)["Mounts"]
    if remove_donor:
        daemon.docker("rm", "-v", f"{name}-donor")
    daemon.docker("rm", "-v", name)
    gone = [m["Destination"] for m in mounts if request(daemon, "GET", f"/volumes/{m['Name']}").status == 404]
    assert gone == (["/anonymous"] if remove_donor else [])


def test_a_mount_of_the_data_root_follows_the_hosts_unmounts(daemon, name):
    data = daemon.root / "data"
    made = create(daemon, name, Binds=["/:/a:ro", f"{data}/volumes:/b", f"{data}2:/c", f"{data}:/d:private"])
    assert [m["Propagation"] for m in inspect(daemon, name)["Mounts"]] == ["rslave", "rslave", "rprivate", "private"]
    assert len(made["Warnings"]) == 1 and "/d: its source overlaps the data root" in made["Warnings"][0]


def test_an_update_accepts_fixed_settings_only_unchanged(daemon, name):
    create(daemon, name, IpcMode="none", PidsLimit=10)
    post(daemon, name, "update", {**inspect(daemon, name)["HostConfig"], "PidsLimit": -1})
    assert inspect(daemon, name)["HostConfig"]["PidsLimit"] == 0
    assert request(daemon, "POST", f"/containers/{name}/update", {"IpcMode": "host"}).status == 501


# ---- Execs, waits and logs ----

def test_an_exec_needs_a_known_user_and_belongs_to_one_run(daemon, name):
    create(daemon, name)
    post(daemon, name, "start")
    for user in "absent", "0:absent":
        refused = request(daemon, "POST", f"/containers/{name}/exec", {"Cmd": ["true"], "User": user})
        assert refused.status == 400 and b"absent: no matching entries" in refused.data
    daemon.docker("exec", name, "sh", "-c", "echo new:x:7:7::/: >>/etc/passwd")
    run = post(daemon, name, "exec", {"Cmd": ["true"], "User": "new"})["Id"]
    assert request(daemon, "POST", f"/exec/{run}/resize?h=high&w=80").status == 400
    post(daemon, name, "restart?t=0")
    assert request(daemon, "POST", f"/exec/{run}/start", {"Detach": True}).status == 404


def test_a_followed_log_ends_with_the_run(daemon, name):
    create(daemon, name)
    path = f"/containers/{name}/logs?stdout=1&follow=1"
    assert request(daemon, "GET", path).data == b""
    post(daemon, name, "start")
    with begin(daemon, "GET", path) as log:
        post(daemon, name, "restart?t=0")
        assert log.read() == b""


def test_a_wait_ends_if_a_restart_fails(daemon, name):
    create(daemon, name, "[ -e /a ] || exec touch /a; [ -e /b ] || exec touch /b; rm /bin/sh",
           RestartPolicy={"Name": "always"})
    post(daemon, name, "start")
    while not inspect(daemon, name)["State"]["Error"]:
        post(daemon, name, "wait")
    assert post(daemon, name, "wait")["StatusCode"] == 127  # the policy keeps trying
    assert inspect(daemon, name)["State"]["Restarting"]


def test_a_wait_ends_if_a_restart_is_cancelled(daemon, name):
    create(daemon, name, "exit 3", RestartPolicy={"Name": "always"})
    post(daemon, name, "start")
    wait_for("a long delay", lambda: post(daemon, name, "wait") and inspect(daemon, name)["RestartCount"] >= 4)
    with begin(daemon, "POST", f"/containers/{name}/wait") as wait:
        post(daemon, name, "stop")
        assert json.load(wait)["StatusCode"] == 3


# ---- Programs that were written against earlier releases ----

def test_shoal_exec_exits_with_126_for_an_unusable_user(daemon, name):
    create(daemon, name)
    post(daemon, name, "start")
    for user in "ghost", "root:ghost", "root:4294967296":
        assert shoal(daemon, "exec", "-u", user, name, "true").returncode == 126, user
    assert shoal(daemon, "exec", "-d", "-u", "ghost", name, "true").returncode == 1
