"""A mount never has more rights than its source."""

import json
import subprocess

import apilib
import needs
import pytest
from enginelib import IMAGE
from pluginlib import SOCKETS, Plugin, plugin_root
from speclib import mounting
from waiting import wait_for

pytestmark = needs.ENGINE

RESTRICTIONS = {"ro", "nosuid", "nodev", "noexec"}
SHOW = "grep ' /m[ /]' /proc/self/mountinfo"


def mount(*args):
    subprocess.run(["mount", *args], check=True)


def restrictions(mountinfo):
    """Returns the restrictions of each mount."""
    return [RESTRICTIONS & set(line.split()[5].split(",")) for line in mountinfo.splitlines()]


@pytest.fixture
def tree(tmp_path):
    """A mount without restrictions, with a directory and a submount."""
    top = tmp_path / "tree"
    top.mkdir()
    mount("-t", "tmpfs", "top", top)
    (top / "part").mkdir()
    (top / "sub").mkdir()
    mount("-t", "tmpfs", "sub", top / "sub")
    yield top
    subprocess.run(["umount", "--lazy", top], check=True)


@pytest.fixture
def source(tree):
    """The same with all restrictions. They belong to the mounts, and the file systems stay writable."""
    for path in (tree, tree / "sub"):
        mount("-o", "remount,bind," + ",".join(RESTRICTIONS), path)
    return tree


def shown(daemon, *flags):
    return restrictions(daemon.docker("run", "--rm", "--net=none", *flags, IMAGE, "sh", "-c", SHOW))


def shown_through_api(daemon, version, **host_config):
    config = {"Image": IMAGE, "Cmd": ["sh", "-c", SHOW], "HostConfig": {"NetworkMode": "none", **host_config}}
    created = json.loads(apilib.request(daemon, "POST", f"{version}/containers/create", config).data)["Id"]
    output = daemon.docker("start", "--attach", created)
    daemon.docker("rm", created)
    return restrictions(output)


def bound(path, options):
    return f'dst=/m,volume-opt=type=none,volume-opt=device={path},"volume-opt=o={options}"'


@pytest.mark.parametrize("flags", [
    "-v {}:/m", "-v {}:/m:rw", "--privileged -v {}:/m", "--mount type=bind,src={},dst=/m",
    "--mount " + bound("{}", "rbind"), "--mount " + bound("{}", "rbind,rw,suid,dev,exec,rrw,rexec")])
def test_a_container_keeps_the_restrictions_of_the_source(daemon, source, flags):
    assert shown(daemon, *flags.format(source).split()) == [RESTRICTIONS] * 2


@pytest.mark.docker_cli(26)
def test_a_read_only_bind_covers_its_submounts_in_an_old_api_version(daemon, tree):
    assert shown_through_api(daemon, "/v1.43", Binds=[f"{tree}:/m:ro"]) == [{"ro"}, {"ro"}]


def test_the_restrictions_of_a_volume_reach_all_its_users(daemon, tree, name):
    daemon.docker("volume", "create", "-o", "type=none", "-o", f"device={tree}", "-o",
                  "o=rbind," + ",".join(RESTRICTIONS), name)
    daemon.docker("create", "--name", name, "-v", f"{name}:/m:rw", IMAGE, "true")
    assert shown(daemon, "--volumes-from", f"{name}:rw") == [RESTRICTIONS] * 2
    # The docker CLI 20.10 cannot ask for a subpath.
    part = {"Type": "volume", "Source": name, "Target": "/m", "VolumeOptions": {"Subpath": "part"}}
    assert shown_through_api(daemon, "", Mounts=[part]) == [RESTRICTIONS]


@pytest.mark.parametrize("running", [False, True])
def test_a_copy_cannot_write_to_a_read_only_source(daemon, source, name, running):
    daemon.docker(*(["run", "-d"] if running else ["create"]), "--net=none", "--name", name, "-v", f"{source}:/m",
                  IMAGE, "sleep", "1000")
    for target in ("/m", "/m/sub"):
        assert "read-only" in daemon.run("cp", __file__, f"{name}:{target}/file").stderr
    assert not list(source.rglob("file"))


def test_a_read_only_plugin_volume_is_neither_populated_nor_written(daemon, tmp_path):
    plugin = Plugin(plugin_root(daemon.root / "exec") / SOCKETS / "fake.sock", tmp_path / "data").start()
    plugin.add("data")
    mount("-o", "bind,ro", plugin.path("data"), plugin.path("data"))
    try:
        result = daemon.run("run", "--rm", "--net=none", "--volume-driver=fake", "-v", "data:/tmp", IMAGE,
                            "touch", "/tmp/x")
        assert "touch: /tmp/x: Read-only file system" in result.stderr and not list(plugin.path("data").iterdir())
    finally:
        subprocess.run(["umount", plugin.path("data")], check=True)
        plugin.stop()


@pytest.mark.docker_cli(26)
def test_a_privileged_container_keeps_its_own_read_only_mount_on_sys(daemon):
    out = daemon.docker("run", "--rm", "--net=none", "--privileged", "--mount",
                        "type=bind,src=/sys,dst=/sys,readonly,bind-recursive=disabled", IMAGE, "grep", " /sys ",
                        "/proc/self/mountinfo")
    assert "ro" in restrictions(out)[0]


def test_a_task_keeps_the_restrictions_of_the_source(swarm, source):
    swarm.docker("service", "create", "-d", "--no-resolve-image", "--name=s", "--restart-condition=none", "--mount",
                 f"type=bind,src={source},dst=/m", IMAGE, "sh", "-c", SHOW)
    out = wait_for("its output", lambda: (got := swarm.docker("service", "logs", "--raw", "s")).count("\n") and got)
    swarm.docker("service", "rm", "s")
    assert restrictions(out) == [RESTRICTIONS] * 2


@pytest.mark.parametrize("options", ["rw suid dev exec", "rrw rsuid rdev rexec"])
def test_shoal_oci_keeps_the_restrictions_of_the_source(oci, rootfs, source, options):
    out = oci.output(SHOW, rootfs, mounting("/m", ["rbind", *options.split()], source=str(source), type="bind"))
    assert restrictions(out) == [RESTRICTIONS] * 2


def test_removing_an_anonymous_volume_keeps_the_files_that_it_mounted(daemon, tmp_path, name):
    (tmp_path / "file").write_text("kept")
    daemon.docker("create", "--name", name, "--mount", bound(tmp_path, "bind"), IMAGE, "true")
    data = daemon.docker("inspect", "-f", "{{(index .Mounts 0).Source}}", name)
    mount("--bind", tmp_path, data)  # as a daemon leaves it that is killed before the unmount
    try:
        daemon.docker("rm", "-v", name)
    finally:
        subprocess.run(["umount", "--quiet", data], check=False)
    assert (tmp_path / "file").read_text() == "kept"
