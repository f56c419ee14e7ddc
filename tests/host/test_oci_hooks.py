"""Hooks: when they run, where and with what, what they may change, and what becomes of a container whose hook
fails."""

import json
import os

import needs
import ocilib
import pytest
from ocilib import OCI, SLEEP
from shimlib import is_gone
from speclib import KINDS, mounting, setter

pytestmark = [*needs.OCI, pytest.mark.slow]


def test_hooks_are_run_in_order_with_the_state(each, rootfs):
    log = each.base / "log"
    log.touch()

    def change(spec):
        spec["annotations"] = {"k": "v"}
        mounting("/log", ["bind"], source=str(log))(spec)
        spec["hooks"] = {
            k: [{"path": "/bin/sh", "env": ["KIND=" + k], "args": [
                "sh", "-c", "echo $KIND $(cat) >> %s" % ("/log" if k == "startContainer" else log)]}]
            for k in KINDS}
    assert each.output("echo main >> /log", rootfs, change) == ""
    lines = log.read_text().splitlines()
    order = [l.split()[0] for l in lines if not l.startswith(("main", "poststart"))]
    assert order == ["prestart", "createRuntime", "createContainer", "startContainer", "poststop"]
    assert sorted(l.split()[0] for l in lines) == sorted(KINDS + ["main"])
    for line in lines:
        if line != "main":
            state = json.loads(line.split(" ", 1)[1])
            assert state["id"] == each.made[-1] and state["bundle"] and \
                state["annotations"]["k"] == "v"
    status = {l.split()[0]: json.loads(l.split(" ", 1)[1])["status"] for l in lines if l != "main"}
    if each.program != str(OCI):
        status["poststart"] = "running"  # runc 1.1 says "created"
    assert status == {"prestart": "creating", "createRuntime": "creating",
                      "createContainer": "creating", "startContainer": "created",
                      "poststart": "running", "poststop": "stopped"}


def test_create_container_hooks_see_the_mounts_of_the_container(each, rootfs, tmp_path):
    log = each.base / "log"

    def change(spec):
        spec["hooks"] = {"createContainer": [{"path": "/bin/sh", "args": [
            "sh", "-c", "readlink /proc/self/ns/mnt > %s" % log]}]}
    each.output("true", rootfs, change)
    assert log.read_text().strip() != os.readlink("/proc/self/ns/mnt")


@pytest.mark.parametrize("kind", ["prestart", "createRuntime", "createContainer", "startContainer"])
def test_a_hook_that_fails_ends_it(oci, rootfs, kind):
    def change(spec):
        spec["hooks"] = {kind: [{"path": "/bin/sh", "args": ["sh", "-c", "echo why >&2; exit 3"]}]}
    r = oci.run("echo started", rootfs, change)
    assert r.code != 0 and r.out == "" and kind in r.err and "status 3: why" in r.err


def test_a_hook_that_takes_too_long_is_killed(oci, rootfs):
    def change(spec):
        spec["hooks"] = {"createRuntime": [{"path": "/bin/sh", "timeout": 1, "args": [
            "sh", "-c", "echo $$ > %s/pid; sleep 100 & wait" % oci.base]}]}
    r = oci.run("echo started", rootfs, change)
    assert r.code == 1 and r.out == "" and "1000 ms" in r.err
    assert is_gone(int((oci.base / "pid").read_text()))


def shell_hook(line, **members):
    return {"path": "/bin/sh", "args": ["sh", "-c", line], **members}


def test_hooks_inherit_no_descriptors(oci, rootfs):
    oci.output("true", rootfs, setter("hooks", {"createRuntime": [
        shell_hook("ls /proc/self/fd > %s/fds" % oci.base)]}))
    assert (oci.base / "fds").read_text().split() == ["0", "1", "2", "3"]


def test_hooks_begin_in_the_bundle_with_the_environment_of_the_caller(each, rootfs):
    """But for those in the container, which have its own; and runc counts createContainer's among them."""
    log = each.base / "log"
    log.touch()
    kinds = [k for k in KINDS if k != "createContainer" or each.program == str(OCI)]

    def change(spec):
        spec["process"]["env"] = ["WHO=container", "PATH=/bin"]
        mounting("/log", ["bind"], source=str(log))(spec)
        for k in kinds:
            to = "/log" if k == "startContainer" else log
            spec.setdefault("hooks", {})[k] = [shell_hook("echo %s $WHO $(pwd) >> %s" % (k, to)),
                                               shell_hook("echo $WHO $OWN >> %s" % to, env=["OWN=own"])]
    each.output("true", rootfs, change, env={**os.environ, "WHO": "caller"})
    bundle = str(each.base / each.made[-1])
    lines = log.read_text().splitlines()
    assert sorted(l for l in lines if l != "own") == sorted(
        "%s container /" % k if k == "startContainer" else "%s caller %s" % (k, bundle) for k in kinds)
    assert lines.count("own") == len(kinds)


@pytest.mark.parametrize("kind,enter", [
    ("prestart", "nsenter -m -t $pid "), ("createRuntime", "nsenter -m -t $pid "), ("createContainer", "")])
def test_what_hooks_mount_and_change_below_the_root_is_in_the_container(each, rootfs, tmp_path, kind, enter):
    """As the hooks for graphics cards do it: below the root's own path, when all mounts are there."""
    (tmp_path / "driver").mkdir()
    (tmp_path / "driver/lib").write_text("found\n")
    line = ("set -e; pid=$(sed 's/.*\"pid\": *\\([0-9]*\\).*/\\1/'); %ssh -c 'set -e; cd %s; "
            "test -c dev/null; test -e proc/stat; echo changed > dev/shm/f; mount --bind %s hooked'"
            % (enter, rootfs, tmp_path / "driver"))
    (rootfs / "hooked").mkdir(exist_ok=True)
    out = each.output("cat /hooked/lib /dev/shm/f", rootfs, setter("hooks", {kind: [shell_hook(line)]}))
    assert out.split() == ["found", "changed"] and list((rootfs / "hooked").iterdir()) == []


@pytest.mark.parametrize("kind", KINDS[:-2])
def test_poststop_hooks_follow_a_creation_that_failed(oci, rootfs, kind):
    """All of them, whatever becomes of one."""
    log = oci.base / "log"
    r = oci.run("true", rootfs, setter("hooks", {
        kind: [shell_hook("exit 3")],
        "poststop": [shell_hook("exit 4"), shell_hook("cat > %s" % log)]}))
    assert r.code != 0 and "status 3" in r.err and "status 4" in r.err
    assert json.loads(log.read_text())["status"] == "stopped"


def test_a_poststart_hook_that_fails_leaves_no_container(oci, rootfs):
    log = oci.base / "log"
    ident, path = oci.bundle(SLEEP, rootfs, setter("hooks", {
        "poststart": [shell_hook("exit 3")],
        "poststop": [shell_hook("exit 4"), shell_hook("echo after > %s" % log)]}))
    oci.create(ident, path)
    r = oci.call("start", ident, check=False)
    assert r.code == 1 and "status 3" in r.err and "status 4" in r.err and log.read_text() == "after\n"
    assert oci.call("list", "-q").out == "" and ocilib.groups("/" + ident) == []
