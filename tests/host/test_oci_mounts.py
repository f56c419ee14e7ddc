"""linux.mounts and what goes with them: binds, file systems, their options, propagation, the root."""

import ctypes
import os
import pathlib
import select
import shutil
import subprocess

import needs
import pytest
import shimlib
from ocilib import OCI, SLEEP
from speclib import both, mounting, setter

pytestmark = needs.OCI


def test_binds_of_files_and_folders(each, rootfs, tmp_path):
    (tmp_path / "dir").mkdir()
    (tmp_path / "dir/f").write_text("in folder\n")
    (tmp_path / "file").write_text("one file\n")
    out = each.output("cat /mnt/d/f /etc/new/file; echo x > /mnt/d/f || echo refused", rootfs, both(
        mounting("/mnt/d", ["bind", "ro"], source=str(tmp_path / "dir"), type="bind"),
        mounting("/etc/new/file", ["rbind"], source=str(tmp_path / "file"), type="none")))
    assert out.splitlines() == ["in folder", "one file", "refused"]


def test_a_relative_source_is_of_the_bundle(each, rootfs):
    def change(spec):
        (each.base / each.made[-1] if each.made else each.base).exists()
        mounting("/rel", ["bind"], source="stuff", type="bind")(spec)
    ident, path = each.bundle(["/bin/ls", "/rel"], rootfs, change)
    (path / "stuff").mkdir()
    (path / "stuff/here").touch()
    assert each.call("run", "-b", path, ident).out == "here\n"


@pytest.fixture
def tree(tmp_path):
    """A folder with a mount of its own below."""
    top = tmp_path / "tree"
    (top / "sub").mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "sub", top / "sub"], check=True)
    yield top
    subprocess.run(["umount", "-R", top / "sub"], check=True)


@pytest.mark.parametrize("option,top,sub", [("ro", "no", "yes"), ("rro", "no", "no"),
                                            ("rw", "yes", "yes")])
def test_recursive_attributes(each, rootfs, tree, option, top, sub):
    out = each.output("for d in /m /m/sub; do touch $d/x 2>/dev/null && echo yes || echo no; done",
                      rootfs, mounting("/m", ["rbind", option], source=str(tree), type="bind"))
    assert out.split() == [top, sub]


@pytest.mark.parametrize("option,flag", [
    ("rnosuid", "nosuid"), ("rnodev", "nodev"), ("rnoexec", "noexec"), ("rnoatime", "noatime"),
    ("rnodiratime", "nodiratime"), ("rnosymfollow", "nosymfollow")])
def test_recursive_flags(oci, rootfs, tree, option, flag):
    out = oci.output("grep ' /m' /proc/self/mountinfo", rootfs,
                     mounting("/m", ["rbind", option], source=str(tree), type="bind"))
    assert [flag in l.split()[5].split(",") for l in out.splitlines()] == [True, True]


def test_tmpcopyup(each, rootfs, tmp_path):
    root = shimlib.make_rootfs(tmp_path / "own")
    (root / "data/deep").mkdir(parents=True)
    (root / "data/deep/file").write_text("kept\n")
    (root / "data/deep/file").chmod(0o640)
    os.chown(root / "data/deep/file", 12, 34)
    (root / "data/link").symlink_to("deep/file")
    (root / "data").chmod(0o1777)
    out = each.output("cat /data/link; stat -c '%a %u %g' /data/deep/file; stat -c %a /data; "
                      "grep ' /data ' /proc/self/mountinfo | grep -c tmpfs; touch /data/new", root,
                      mounting("/data", ["tmpcopyup"], source="tmpfs", type="tmpfs"))
    assert out.splitlines() == ["kept", "640 12 34", "1777", "1"]
    assert not (root / "data/new").exists()


def test_a_bind_mount_takes_options_of_file_systems(each, rootfs, tree):
    """They change nothing; and a later bind does not take back that rbind was asked for."""
    options = ["rbind", "sync", "dirsync", "lazytime", "iversion", "acl", "mode=700", "size=1m", "ro", "bind"]
    out = each.output("grep -c ' /m' /proc/self/mountinfo; stat -c %a /m; touch /m/x || echo ro", rootfs,
                      mounting("/m", options, source=str(tree), type="bind"))
    assert out.split() == ["2", "755", "ro"]


def test_file_systems_and_their_options(each, rootfs):
    """Whatever the kernel has, at a destination that counts from the root if it is relative."""
    out = each.output("grep -E ' /(m|x/d) ' /proc/self/mountinfo", rootfs, both(
        mounting("m/", ["sync", "dirsync", "lazytime", "iversion", "acl", "noacl"], source="t", type="tmpfs"),
        mounting("/x/../x/d", ["nosuid"], source="d", type="devtmpfs")))
    first, second = (line.split() for line in out.splitlines())
    assert set(first[-1].split(",")) >= {"sync", "dirsync", "lazytime"} and first[4] == "/m"
    assert second[4] == "/x/d" and second[-3] == "devtmpfs" and "nosuid" in second[5]
    r = each.run("true", rootfs, mounting("/m", [], source="x", type="nosuchfs"))
    assert r.code == 1 and "nosuchfs" in r.err or each.program != str(OCI)


def test_remount(each, rootfs, tmp_path):
    """What is mounted there already is changed: its own options, and those of its file system."""
    out = each.output("grep -E ' /(m|b) ' /proc/self/mountinfo", rootfs, both(
        mounting("/m", ["size=2m"], source="t", type="tmpfs"),
        mounting("/m", ["remount", "ro", "size=1m"], source="t", type="tmpfs"),
        mounting("/b", ["bind"], source=str(tmp_path), type="bind"),
        mounting("/b", ["bind", "remount", "ro", "nosuid"], source=str(tmp_path), type="bind")))
    found = {line.split()[4]: line.split() for line in out.splitlines()}
    assert found["/m"][5].startswith("ro") and "size=1024k" in found["/m"][-1]
    assert found["/b"][5].startswith("ro,nosuid")
    r = each.run("true", rootfs, mounting("/m", ["remount", "ro"], source="t", type="tmpfs"))
    assert r.code == 1 and ("remount" in r.err or each.program != str(OCI))


def test_a_failed_remount_names_its_target(oci, rootfs):
    r = oci.run("true", rootfs, both(mounting("/m", [], source="t", type="tmpfs"),
                                     mounting("/m", ["remount", "nosuch=1"], source="t", type="tmpfs")))
    assert r.code == 1 and "cannot remount /m: Invalid argument" in r.err


def test_options_that_do_not_fit(oci, rootfs, tmp_path):
    r = oci.run("true", rootfs, mounting("/m", ["nosuch=1"], source="tmpfs", type="tmpfs"))
    assert r.code == 1 and "nosuch" in r.err
    r = oci.run("true", rootfs, mounting("/m", ["tmpcopyup", "bind"], source=str(tmp_path)))
    assert r.code == 1 and "tmpcopyup" in r.err
    r = oci.run("true", rootfs, mounting("/m", ["bind", "idmap"], source=str(tmp_path)))
    assert r.code == 1 and "idmap" in r.err


@pytest.mark.parametrize("option,word", [("rslave", "master:"), ("rshared", "shared:"),
                                         ("rprivate", "-")])
def test_propagation(each, rootfs, tree, option, word):
    subprocess.run(["mount", "--make-shared", tree / "sub"], check=True)
    out = each.output("grep ' /m ' /proc/self/mountinfo", rootfs, mounting(
        "/m", ["rbind", option], source=str(tree / "sub"), type="bind"))
    assert out.split()[6].startswith(word)


def test_propagation_carries_mounts_in(oci, rootfs, tree):
    subprocess.run(["mount", "--make-shared", tree / "sub"], check=True)
    (tree / "sub/late").mkdir()
    ident = oci.start(SLEEP, rootfs, mounting("/m", ["rbind", "rslave"], source=str(tree / "sub"),
                                              type="bind"))
    subprocess.run(["mount", "-t", "tmpfs", "late", tree / "sub/late"], check=True)
    assert " /m/late " in oci.call("exec", ident, "cat", "/proc/self/mountinfo").out
    subprocess.run(["umount", tree / "sub/late"], check=True)


@pytest.mark.parametrize("propagation,word", [("shared", "shared:"), ("private", "-")])
def test_root_propagation(oci, rootfs, propagation, word):
    out = oci.output("grep ' / / ' /proc/self/mountinfo; grep -m1 -E '^[0-9]+ [0-9]+ [0-9:]+ [^ ]+ "
                     "/ ' /proc/self/mountinfo", rootfs,
                     setter("linux.rootfsPropagation", propagation))
    assert out.splitlines()[-1].split()[6].startswith(word)


def test_mounts_of_the_host_arrive_below_a_slave_root(oci, tree):
    """At its top, and on a mount that was there."""
    subprocess.run(["mount", "--make-shared", tree / "sub"], check=True)
    root = shimlib.make_rootfs(tree / "sub/root")
    for name in ("below", "top"):
        (root / name).mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "below", root / "below"], check=True)
    (root / "below/late").mkdir()
    ident = oci.start(SLEEP, root, setter("linux.rootfsPropagation", "rslave"))
    for late in (root / "below/late", root / "top"):
        subprocess.run(["mount", "-t", "tmpfs", "late", late], check=True)
    seen = oci.call("exec", ident, "cat", "/proc/self/mountinfo").out
    assert " /below/late " in seen and " /top " in seen
    oci.call("exec", ident, "umount", "/top", check=False)
    assert os.path.ismount(root / "top")
    oci.call("delete", "--force", ident)


def test_readonly_root_and_paths(each, rootfs):
    out = each.output("touch /x 2>/dev/null || echo ro; ls /proc/acpi 2>/dev/null | wc -l; "
                      "cat /proc/kcore 2>/dev/null | head -c 1 | wc -c; "
                      "echo 1 > /proc/sys/kernel/panic 2>/dev/null || echo ro", rootfs,
                      both(setter("root.readonly", True)))
    assert out.split() == ["ro", "0", "0", "ro"]


def test_a_container_does_not_keep_the_hosts_file_systems_mounted(oci, rootfs, tmp_path):
    """Every inotify watch gets an event when the last mount of its file system is gone."""
    libc, in_delete_self, point = ctypes.CDLL(None), 0x400, tmp_path / "mounted"
    point.mkdir()
    ident, path = oci.bundle(SLEEP, rootfs)
    script = 'mount -t tmpfs none "$0" && echo && cat && "$@" </dev/null >/dev/null 2>&1'
    argv = ["unshare", "--mount", "sh", "-c", script, point, OCI, "--root", oci.root, "run", "-d", "-b", path, ident]
    with open(libc.inotify_init(), "rb") as events:
        with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as host:
            assert host.stdout.readline()
            assert libc.inotify_add_watch(events.fileno(), f"/proc/{host.pid}/root{point}".encode(), in_delete_self) > 0
        assert select.select([events], [], [], 30)[0]
    assert oci.state(ident)["status"] == "running"


def test_no_pivot(oci, rootfs):
    out = oci.output("ls /; ls /proc/1/root/; cat /proc/self/cgroup | wc -l", rootfs,
                     flags=["--no-pivot"])
    assert "bin" in out.split() and "lost+found" not in out


def test_a_mount_through_a_link_stays_inside(oci, tmp_path):
    """CVE-2019-18837, CVE-2021-30465: a link of the image as a target."""
    outside = tmp_path / "outside"
    outside.mkdir()
    root = shimlib.make_rootfs(tmp_path / "own")
    (root / "trap").symlink_to(outside)
    (root / "up").symlink_to("../" * 20 + str(outside)[1:])
    out = oci.output("ls %s" % outside, root, both(
        mounting("/trap/made", [], source="tmpfs", type="tmpfs"),
        mounting("/up/made2", [], source="tmpfs", type="tmpfs")))
    assert out.split() == ["made", "made2"] and list(outside.iterdir()) == []


def test_idmapped_mounts(oci, rootfs, tmp_path):
    source = pathlib.Path("/var/tmp/shoal-oci-idmap-%d" % os.getpid())
    source.mkdir()
    try:
        (source / "f").touch()
        os.chown(source / "f", 1000, 1000)
        maps = {"uidMappings": [{"containerID": 1000, "hostID": 2000, "size": 1}],
                "gidMappings": [{"containerID": 1000, "hostID": 3000, "size": 1}]}
        out = oci.output("stat -c '%u %g' /m/f", rootfs, mounting(
            "/m", ["bind", "idmap"], source=str(source), type="bind", **maps))
        assert out.split() == ["2000", "3000"]
    finally:
        shutil.rmtree(source)
