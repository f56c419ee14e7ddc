"""linux.namespaces with a mount namespace that somebody else has made, or with none: what the container sees,
and that the host keeps its own root and nothing of the container's. Everything here happens in a mount
namespace of the test's own, which is "the host" to the runtimes."""

import os
import pathlib
import signal
import subprocess

import needs
import ocilib
import pytest
from ocilib import OCI, SLEEP
from speclib import namespace, without
from waiting import wait_for

pytestmark = [*needs.OCI, pytest.mark.slow]


def holder(setup="true", propagation="private", begin=()):
    """A process with a mount namespace of its own, in which `setup` was run."""
    p = subprocess.Popen([*begin, "unshare", "--mount", "--propagation", propagation, "sh", "-c",
                          setup + " && echo up && exec sleep 1000"], stdout=subprocess.PIPE)
    assert p.stdout.readline() == b"up\n"
    return p


def end(p):
    p.kill()
    p.communicate()


@pytest.fixture(scope="module", autouse=True)
def own_directory(tmp_path_factory):
    mounts.own = str(tmp_path_factory.getbasetemp()) + "/"


def mount_rows(pid):
    """Leaves out the mounts of other tests and services, which vanish here when their mount points are removed."""
    rows = map(str.split, pathlib.Path("/proc/%d/mountinfo" % pid).read_text().splitlines())
    return [row for row in rows if row[4].startswith(mounts.own) or not row[4].startswith(("/tmp/", "/var/", "/run/"))]


def mounts(p):
    return sorted(row[4] for row in mount_rows(p.pid))


@pytest.fixture(params=["private", "shared"])
def host(request):
    """Where systemd runs all mounts are shared: another service sees what is mounted on the host."""
    p = holder(propagation=request.param)
    service = holder(propagation="unchanged", begin=["nsenter", "--mount=/proc/%d/ns/mnt" % p.pid])
    before = mounts(service)
    yield p
    assert mounts(service) == before
    end(service)
    end(p)


@pytest.fixture
def oci(tmp_path, host):
    """shoal-oci on that host, by a script that every call goes through."""
    script = tmp_path / "oci"
    script.write_text("#!/bin/sh\nexec nsenter --mount=/proc/%d/ns/mnt %s \"$@\"\n" % (host.pid, OCI))
    script.chmod(0o755)
    r = ocilib.Runtime(tmp_path, script)
    yield r
    r.destroy()


def test_without_a_mount_namespace(oci, host, rootfs):
    """The root is mounted on the host, and is gone from there with the container."""
    before = mounts(host)
    out = oci.output("readlink /proc/self/ns/mnt; ls -d /home /bin; echo > /dev/null && pwd", rootfs,
                     without("mount"))
    assert out.split() == [os.readlink("/proc/%d/ns/mnt" % host.pid), "/bin", "/"]
    assert mounts(host) == before


def test_the_life_of_a_container_without_a_mount_namespace(oci, host, rootfs):
    before = mounts(host)
    ident, path = oci.bundle(SLEEP, rootfs, without("mount"))
    oci.create(ident, path)
    assert len(mounts(host)) > len(before)
    oci.call("start", ident)
    out = oci.call("exec", ident, "/bin/sh", "-c", "ls -d /home /etc/plain 2>/dev/null; pwd")
    assert out.out.split() == ["/etc/plain", "/"]
    oci.call("kill", ident, "KILL")
    wait_for("it has stopped", lambda: oci.state(ident)["status"] == "stopped")
    oci.call("delete", ident)
    assert mounts(host) == before


def test_a_creator_that_is_killed_leaves_no_mounts(oci, host, rootfs, tmp_path):
    def change(spec):
        without("mount")(spec)
        spec["hooks"] = {"createRuntime": [{"path": "/bin/sh", "args": [
            "sh", "-c", "echo $$ > %s/made; mv %s/made %s/hook; exec sleep 1000" % ((tmp_path,) * 3)]}]}
    before = mounts(host)
    ident, path = oci.bundle(SLEEP, rootfs, change)
    p = oci.popen("create", "--bundle", path, ident)
    wait_for("the hook has run", (tmp_path / "hook").exists)
    assert mounts(host) != before
    p.kill()
    p.communicate()
    os.kill(int((tmp_path / "hook").read_text()), signal.SIGKILL)
    oci.call("delete", "--force", ident)
    assert mounts(host) == before


def test_a_root_that_is_a_mount_itself_stays(oci, host, rootfs):
    def on_host(*words):
        subprocess.run(["nsenter", "--mount=/proc/%d/ns/mnt" % host.pid, *words], check=True)
    on_host("mount", "--bind", rootfs, rootfs)
    before = mounts(host)
    for _ in range(2):
        oci.output("true", rootfs, without("mount"))
        assert mounts(host) == before
    assert oci.run(["/no/such"], rootfs, without("mount")).code == 127
    assert mounts(host) == before
    on_host("umount", rootfs)


def test_the_hosts_own_root_is_no_root_without_a_mount_namespace(oci, host):
    before = mounts(host)
    r = oci.run("true", "/", without("mount"))
    assert r.code == 1 and "root.path cannot be /" in r.err
    assert mounts(host) == before


def test_a_mount_namespace_is_joined(oci, host, rootfs):
    """It becomes the container's: what was mounted there below its root is seen."""
    before = mounts(host)
    other = holder("mount -t tmpfs mine %s/tmp && touch %s/tmp/mark" % (rootfs, rootfs))
    try:
        out = oci.output("readlink /proc/self/ns/mnt; ls /tmp; ls -d /home; true", rootfs,
                         namespace("mount", "/proc/%d/ns/mnt" % other.pid))
        assert out.split() == [os.readlink("/proc/%d/ns/mnt" % other.pid), "mark"]
        # That root is the container's last one by now, and has a way to the next.
        r = oci.run("true", rootfs, namespace("mount", "/proc/%d/ns/mnt" % other.pid))
        assert r.code == 1 and "in the joined mount namespace" in r.err
    finally:
        end(other)
    assert mounts(host) == before


def test_the_life_of_a_container_in_a_joined_mount_namespace(oci, rootfs):
    other = holder()
    try:
        ident = oci.start(SLEEP, rootfs, namespace("mount", "/proc/%d/ns/mnt" % other.pid))
        out = oci.call("exec", ident, "/bin/sh", "-c", "ls -d /home /etc/plain 2>/dev/null; pwd").out
        assert out.split() == ["/etc/plain", "/"]
        oci.call("delete", "--force", ident)
    finally:
        end(other)


def test_the_hosts_own_mount_namespace_is_not_joined(oci, host, rootfs):
    before = mounts(host)
    for path in ("/proc/self/ns/mnt", "/proc/%d/ns/mnt" % host.pid):
        r = oci.run("true", rootfs, namespace("mount", path))
        assert r.code == 1 and "is the host's" in r.err
    assert mounts(host) == before


def test_nor_is_that_of_the_first_process(tmp_path, rootfs):
    """From a service with mounts of its own the host's namespace is that of pid 1."""
    host = holder(begin=["unshare", "--pid", "--fork", "--mount-proc", "--kill-child"])
    first = int(pathlib.Path("/proc/%d/task/%d/children" % (host.pid, host.pid)).read_text())
    before = mount_rows(first)
    script = tmp_path / "oci"
    script.write_text("#!/bin/sh\nexec nsenter --mount=/proc/%d/ns/mnt --pid=/proc/%d/ns/pid "
                      "unshare --mount %s \"$@\"\n" % (first, first, OCI))
    script.chmod(0o755)
    try:
        r = ocilib.Runtime(tmp_path, script).run("true", rootfs, namespace("mount", "/proc/1/ns/mnt"))
        assert r.code == 1 and "is the host's" in r.err
        assert mount_rows(first) == before
    finally:
        end(host)
