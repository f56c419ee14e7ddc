"""What users and engines rely on, asked of shoal-oci, runc and crun alike: refusals in every state,
hooks that fail, files and descriptors, formats. Where they differ among themselves the test says how."""

import json
import os
import pathlib
import shutil
import socket
import subprocess

import cgrouplib
import needs
import ocilib
import pytest
from ocilib import OCI, SLEEP, runtime_at, terminal
from shimlib import is_gone
from speclib import KINDS

pytestmark = needs.OCI
# crun refuses a hybrid host that has a controller in the tree of v2: it does not see that tree.
CRUN = """#!/bin/sh
exec unshare -m sh -c 'if mountpoint -q /sys/fs/cgroup/unified; then umount /sys/fs/cgroup/unified; fi
exec %s "$@"' sh "$@"
"""
NAMES = [os.path.basename(p) for p in ocilib.programs()] + (["crun"] if shutil.which("crun") else [])


@pytest.fixture(params=needs.peers_after_first(NAMES))
def peer(request, tmp_path):
    program = dict(zip(NAMES, ocilib.programs())).get(request.param)
    if request.param == "crun":
        program = tmp_path / "crun"
        program.write_text(CRUN % shutil.which("crun"))
        program.chmod(0o755)
    for r in runtime_at(tmp_path, program):
        r.name = request.param
        r.version = "1.0.2"  # all of them know it
        yield r


def refused(r, *argv, **kw):
    got = r.call(*argv, check=False, **kw)
    assert got.code != 0 and got.err, (argv, got.out)
    return got


def test_refusals_of_a_created_container(peer, rootfs):
    ident, path = peer.bundle(SLEEP, rootfs)
    peer.create(ident, path)
    assert peer.state(ident)["status"] == "created"
    refused(peer, "create", "--bundle", path, ident)
    if peer.name != "crun":
        refused(peer, "resume", ident)
    peer.call("start", ident)
    refused(peer, "start", ident)
    refused(peer, "delete", ident)
    assert peer.state(ident)["status"] == "running"


def test_refusals_of_a_stopped_container(peer, rootfs):
    ident = peer.start(SLEEP, rootfs)
    pid = peer.state(ident)["pid"]
    peer.call("kill", ident, "KILL")
    assert is_gone(pid)
    assert (peer.state(ident)["status"], peer.state(ident)["pid"]) == ("stopped", 0)
    for words in (["start", ident], ["exec", ident, "true"], ["pause", ident], ["kill", ident],
                  ["update", "--pids-limit", "5", ident]):
        if (peer.name, words[0]) != ("crun", "update"):
            refused(peer, *words)
    peer.call("delete", ident)
    for words in (["state"], ["start"], ["kill"], ["delete"], ["ps"], ["pause"], ["resume"]):
        refused(peer, *words, ident)


def test_a_paused_container(peer, rootfs):
    ident = peer.start(SLEEP, rootfs)
    peer.call("pause", ident)
    assert peer.state(ident)["status"] == "paused"
    listed = json.loads(peer.call("list", "-f", "json").out)
    assert [(c["id"], c["status"]) for c in listed] == [(ident, "paused")]
    assert peer.state(ident)["pid"] == listed[0]["pid"] > 0
    refused(peer, "delete", ident)
    peer.call("resume", ident)
    peer.call("delete", "--force", ident)


@pytest.mark.parametrize("kind", KINDS)
def test_a_failing_hook(peer, rootfs, kind):
    """Up to the program nothing is left of it; poststart's failure ends the program or is told, and poststop's
    is told alone."""
    def change(spec):
        spec["hooks"] = {kind: [{"path": "/bin/sh", "args": ["sh", "-c", "exit 3"]}]}
    ident, path = peer.bundle(["/bin/sh", "-c", "sleep 0.2; echo ran"], rootfs, change)
    r = peer.call("run", "--bundle", path, ident, check=False)
    if kind in ("poststart", "poststop"):
        # runc and crun differ, and each has changed its mind: it is told in any case.
        if peer.name == "shoal-oci":
            assert (r.code == 0) == (kind == "poststop") and kind in r.err and "status 3" in r.err
    else:
        assert r.code != 0 and "ran" not in r.out
    peer.call("delete", "--force", ident, check=False)
    assert ocilib.groups("/" + ident) == []


def test_a_pid_file_that_cannot_be_written(peer, rootfs):
    ident, path = peer.bundle(SLEEP, rootfs)
    refused(peer, "create", "--pid-file", "/no/such/folder/pid", "--bundle", path, ident)
    peer.call("delete", "--force", ident, check=False)
    assert json.loads(peer.call("list", "-f", "json").out or "null") in (None, [])


def test_relative_paths_are_those_of_the_caller(peer, rootfs):
    ident, path = peer.bundle(["/bin/true"], rootfs)
    (path / "here").mkdir()
    peer.call("run", "--bundle", path, "--pid-file", "pid", ident, options=["--log", "log"], cwd=path / "here")
    assert (path / "here/log").exists() or peer.name == "crun"  # which makes it with the first word
    assert int(next(path.rglob("pid")).read_text()) > 1
    assert (path / "here/pid").exists() or peer.name == "crun"  # which is in the bundle by then


def test_a_log_that_cannot_be_opened(peer, rootfs):
    ident, path = peer.bundle(["/bin/true"], rootfs)
    refused(peer, "run", "--bundle", path, ident, options=["--log", "/no/such/folder/log"])


@pytest.mark.parametrize("command,word", [("create", b"standard"), ("exec", b"setns")])
def test_a_descriptor_of_the_process_is_passed(tmp_path, rootfs, command, word):
    """The older ones of the others do not know it."""
    for r in runtime_at(tmp_path, OCI):
        ident, path = r.bundle(SLEEP, rootfs)
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(str(path / "s"))
            listener.listen(1)
            listener.settimeout(30)
            flags = ["--pidfd-socket", path / "s"]
            r.create(ident, path, *(flags if command == "create" else []))
            r.call("start", ident)
            if command == "exec":
                r.call("exec", *flags, ident, "true")
            with listener.accept()[0] as c:
                said, fds, _, _ = socket.recv_fds(c, 100, 1)
        info = pathlib.Path("/proc/self/fdinfo/%d" % fds[0]).read_text()
        os.close(fds[0])
        assert said == word and "Pid:" in info
        assert command == "exec" or "Pid:\t%d\n" % r.state(ident)["pid"] in info


def test_console_sockets_that_do_not_fit(peer, rootfs):
    ident, path = peer.bundle(["/bin/true"], rootfs, terminal)
    refused(peer, "create", "--bundle", path, "--console-socket", path / "nosuch", ident)
    (path / "plain").touch()
    refused(peer, "create", "--bundle", path, "--console-socket", path / "plain", ident)
    peer.call("delete", "--force", ident, check=False)
    assert ocilib.groups("/" + ident) == []


def test_descriptors_that_are_passed(peer, rootfs):
    r, w = os.pipe()
    ident, path = peer.bundle(["/bin/sh", "-c", "echo three >&3; echo $LISTEN_FDS"], rootfs)

    def place():
        os.dup2(w, 3, inheritable=True)
    out = peer.call("run", "--bundle", path, "--preserve-fds", "1", ident, close_fds=False,
                    preexec_fn=place).out
    os.close(w)
    assert os.read(r, 99) == b"three\n" and out == "\n"
    os.close(r)


def test_formats(peer, rootfs):
    ident = peer.start(SLEEP, rootfs)
    pid = peer.state(ident)["pid"]
    assert peer.call("list", "--quiet").out.split() == [ident]
    table = peer.call("list").out.splitlines()
    assert [l.split()[:3] for l in table] in (
        [[c, "PID", "STATUS"], [ident, str(pid), "running"]] for c in ("ID", "NAME"))
    assert peer.call("ps", "--format", "json", ident).json() == [pid]
    refused(peer, "list", "--format", "xml")
    assert str(pid) in peer.call("ps", "--format", "table", ident).out


def test_state_has_what_the_specification_asks_for(peer, rootfs):
    def mark(spec):
        spec["annotations"] = {"org.example.key": "value"}
    ident = peer.start(SLEEP, rootfs, mark)
    s = peer.state(ident)
    assert s["ociVersion"].startswith("1.") and s["id"] == ident and s["status"] == "running"
    assert s["bundle"] == str(peer.base / ident)
    assert s["annotations"]["org.example.key"] == "value"
    assert pathlib.Path("/proc/%d/status" % s["pid"]).exists()


@pytest.mark.parametrize("flag,setting,value", [
    (["--memory", "67108864"], "memory", "67108864"),
    (["--memory-reservation", "33554432"], "reservation", "33554432"),
    (["--cpu-period", "50000", "--cpu-quota", "20000"], "quota", "20000"),
    (["--cpu-share", "333"], "shares", "333"),
    (["--cpuset-cpus", "0"], "cpus", "0"),
    (["--pids-limit", "55"], "pids", "55")])
def test_flags_of_update(peer, rootfs, flag, setting, value):
    ident = peer.start(SLEEP, rootfs)
    peer.call("update", *flag, ident)
    if setting == "reservation" and ocilib.soft_limit_shown(value) != value:
        pytest.skip("this kernel keeps no soft limits")
    expected = cgrouplib.shares_shown(int(value), peer.program == str(OCI)) if setting == "shares" else [value]
    assert ocilib.setting(ident, setting) in expected


@pytest.mark.parametrize("flags,script,out", [
    (["--cwd", "/etc"], "pwd", "/etc"),
    (["--env", "A=b", "--env", "C=d e"], "echo $A $C", "b d e"),
    (["--user", "33:44"], "id -u; id -g", "33 44"),
    (["--no-new-privs"], "grep NoNew /proc/self/status", "NoNewPrivs: 1"),
    (["--cap", "CAP_NET_ADMIN"], "grep CapInh /proc/self/status", "CapInh: 0000000000000000")])
def test_flags_of_exec(peer, rootfs, flags, script, out):
    if peer.name == "crun" and "--cap" in flags:
        pytest.skip("crun 1.8 makes it inheritable, CVE-2022-27650's like")
    ident = peer.start(SLEEP, rootfs)
    assert peer.call("exec", *flags, ident, "/bin/sh", "-c", script).out.split() == out.split()


def test_a_process_that_was_executed_may_end_after_the_container(peer, rootfs):
    ident = peer.start(SLEEP, rootfs)
    with subprocess.Popen([peer.program, "--root", str(peer.root), "exec", ident, "sh", "-c",
                           "echo up; sleep 100"], stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as p:
        assert p.stdout.readline() == b"up\n"
        peer.call("delete", "--force", ident)
        assert p.wait(timeout=30) == 137
