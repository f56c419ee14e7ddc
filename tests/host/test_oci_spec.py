"""config.json through shoal-oci, and through runc where it knows the property: what a container of
each property sees, and what is refused by name."""

import array
import errno
import json
import os
import pathlib
import shutil
import socket
import subprocess
import threading

import cgrouplib
import needs
import ocilib
import pytest
import shimlib
from ocilib import OCI, SLEEP, write_args
from speclib import both, mounting, namespace, seccomp, setter, without
from waiting import wait_for

pytestmark = [*needs.OCI, pytest.mark.slow]

BASE = 100000


def mapped(spec):
    namespace("user")(spec)
    maps = [{"containerID": 0, "hostID": BASE, "size": 65536}]
    spec["linux"].update(uidMappings=maps, gidMappings=maps)


@pytest.fixture(scope="session")
def mapped_root(tmp_path_factory):
    """A root that the user namespace owns, on a way that it may walk."""
    base = tmp_path_factory.mktemp("mapped")
    for p in [base, *base.parents]:
        if p != pathlib.Path("/tmp") and p != pathlib.Path("/"):
            p.chmod(p.stat().st_mode | 0o055)
    root = shimlib.make_rootfs(base / "root")
    for p in [root, *root.rglob("*")]:
        os.lchown(p, BASE, BASE)
    return root


# Processes


def test_a_umask_may_be_zero(oci, rootfs):
    assert oci.output("umask", rootfs, setter("process.user.umask", 0)) == "0000\n"


def test_user_groups_umask_and_environment(each, rootfs):
    user = {"uid": 33, "gid": 44, "additionalGids": [5, 6], "umask": 0o27}
    out = each.output("id -u; id -g; id -G; umask; pwd; echo $A", rootfs, both(
        setter("process.user", user), setter("process.cwd", "/tmp"),
        setter("process.env", ["PATH=/bin", "A=b c"])))
    assert out.splitlines() == ["33", "44", "44 5 6", "0027", "/tmp", "b c"]


def test_groups_of_the_caller_are_dropped(each, rootfs):
    """CVE-2022-36109."""
    assert each.output("id -G", rootfs, preexec_fn=lambda: os.setgroups([4, 24])).split() == ["0"]


def test_capabilities_are_those_of_the_configuration(each, rootfs):
    """CVE-2022-24769: and none is inheritable unless it says so."""
    def change(spec):
        spec["process"]["capabilities"] = {
            "bounding": ["CAP_CHOWN", "CAP_KILL"], "permitted": ["CAP_CHOWN"],
            "effective": ["CAP_CHOWN"]}
    lines = each.output("grep Cap /proc/self/status", rootfs, change).split()
    caps = {k: int(v, 16) for k, v in zip(lines[::2], lines[1::2])}
    # A program of root's gets what the bounding set has.
    assert caps == {"CapInh:": 0, "CapPrm:": 0x21, "CapEff:": 0x21, "CapBnd:": 0x21, "CapAmb:": 0}


def test_ambient_capabilities_reach_a_user(each, rootfs):
    sets = ("bounding", "permitted", "effective", "inheritable", "ambient")
    out = each.output("grep CapEff /proc/self/status", rootfs, both(
        setter("process.user", {"uid": 5, "gid": 5}),
        setter("process.capabilities", {s: ["CAP_NET_BIND_SERVICE"] for s in sets})))
    assert int(out.split()[1], 16) == 1 << 10


def test_an_unknown_capability_is_a_warning(each, rootfs):
    """One of a later kernel: the container, and what is executed in it, goes without."""
    caps = {s: ["CAP_NOSUCH", "CAP_KILL"] for s in ("bounding", "permitted", "effective")}
    r = each.run("grep CapBnd /proc/self/status", rootfs, setter("process.capabilities", caps), check=0)
    assert int(r.out.split()[1], 16) == 1 << 5 and r.err.count("CAP_NOSUCH") == 1 and "warning" in each.call(
        "exec", "--cap", "CAP_NOSUCH", each.start(SLEEP, rootfs), "true",
        options=["--log-format", "json"]).err


def test_rlimits_oom_score_and_no_new_privileges(each, rootfs):
    out = each.output("ulimit -n; ulimit -Hc; cat /proc/self/oom_score_adj; "
                      "grep NoNew /proc/self/status", rootfs, both(
                          setter("process.rlimits", [
                              {"type": "RLIMIT_NOFILE", "soft": 77, "hard": 99},
                              {"type": "RLIMIT_CORE", "soft": 0, "hard": 0}]),
                          setter("process.oomScoreAdj", 321),
                          setter("process.noNewPrivileges", True)))
    assert out.split() == ["77", "0", "321", "NoNewPrivs:", "1"]


@pytest.mark.parametrize("scheduler,policy,nice", [
    ({"policy": "SCHED_BATCH", "nice": 7}, 3, 7),
    ({"policy": "SCHED_IDLE"}, 5, 0),
    ({"policy": "SCHED_OTHER", "nice": 3, "flags": ["SCHED_FLAG_RESET_ON_FORK"]}, 0, 3),
])
def test_scheduler(oci, rootfs, scheduler, policy, nice):
    out = oci.output(["/bin/cat", "/proc/self/stat"], rootfs,
                     setter("process.scheduler", scheduler)).rsplit(")", 1)[1].split()
    assert (int(out[38]), int(out[16])) == (policy, nice)


@pytest.mark.parametrize("value,word", [
    ({"policy": "SCHED_WHAT"}, "SCHED_WHAT"),
    ({"policy": "SCHED_OTHER", "priority": 4}, "priority"),
    ({"policy": "SCHED_OTHER", "runtime": 4}, "runtime"),
    ({"policy": "SCHED_OTHER", "flags": ["X"]}, "X"),
    ({"policy": "SCHED_OTHER", "nice": 40}, "nice")])
def test_a_bad_scheduler_is_named(oci, rootfs, value, word):
    r = oci.run("true", rootfs, setter("process.scheduler", value))
    assert r.code == 1 and "process.scheduler" in r.err and word in r.err


def test_io_priority_and_personality(oci, rootfs):
    out = oci.output("ionice -p $$; uname -m", rootfs, both(
        setter("process.ioPriority", {"class": "IOPRIO_CLASS_BE", "priority": 6}),
        setter("linux.personality", {"domain": "LINUX32"})))
    assert "best-effort: prio 6" in out and out.split()[-1] in ("i686", "armv8l")
    r = oci.run("true", rootfs, setter("process.ioPriority", {"class": "IOPRIO_X"}))
    assert r.code == 1 and "IOPRIO_X" in r.err


@pytest.mark.parametrize("path,value", [
    ("process.apparmorProfile", "nosuch-profile"), ("process.selinuxLabel", "nosuch_u:x:y:z")])
def test_a_label_that_cannot_be_set_is_an_error(oci, rootfs, path, value):
    r = oci.run("true", rootfs, setter(path, value))
    assert r.code == 1 and path in r.err


def test_without_a_process_it_can_be_created_and_not_started(oci, rootfs):
    """Its namespaces and mounts are there for whatever is executed in it."""
    ident, path = oci.bundle(SLEEP, rootfs, lambda spec: spec.pop("process"))
    r = oci.call("run", "--bundle", path, ident, check=False)
    assert r.code == 1 and "process is missing" in r.err
    oci.create(ident, path)
    r = oci.call("start", ident, check=False)
    assert r.code == 1 and "has no process" in r.err
    assert oci.state(ident)["status"] == "created"
    assert oci.call("exec", ident, "/bin/sh", "-c", "pwd; hostname").out.split() == [
        "/", ident[:12]]
    oci.call("kill", ident, "KILL")
    wait_for("it has stopped", lambda: oci.state(ident)["status"] == "stopped")
    oci.call("delete", ident)
    assert ocilib.groups("/" + ident) == []


@pytest.mark.parametrize("process,word", [({"user": {"uid": 1}}, "process.args"),
                                          ({"args": ["/bin/sh"]}, "process.cwd")])
def test_a_bad_process_is_no_missing_one(oci, rootfs, process, word):
    ident, path = oci.bundle(SLEEP, rootfs, setter("process", process))
    r = oci.call("create", "--bundle", path, ident, check=False)
    assert r.code == 1 and word in r.err


# Names, sysctl, unknown properties


def test_names(each, rootfs):
    assert each.output("hostname", rootfs, setter("hostname", "some-host")).strip() == "some-host"


def test_domainname(oci, rootfs):
    assert oci.output("cat /proc/sys/kernel/domainname", rootfs,
                      setter("domainname", "example.org")).strip() == "example.org"


def test_sysctl(each, rootfs):
    out = each.output("cat /proc/sys/net/ipv4/ip_forward /proc/sys/kernel/shmmni", rootfs,
                      setter("linux.sysctl", {"net.ipv4.ip_forward": "1",
                                              "kernel.shmmni": "1234"}))
    assert out.split() == ["1", "1234"]


def test_sysctl_with_slashes(each, rootfs):
    out = each.output("cat /proc/sys/net/ipv4/ip_forward", rootfs, setter("linux.sysctl", {"net/ipv4/ip_forward": "1"}))
    assert out.split() == ["1"]


@pytest.mark.parametrize("key", ["vm.swappiness", "kernel.panic", "net/../vm/swappiness", "net//../vm/swappiness",
                                 "net.ipv4.../../../vm/swappiness", "fs.file-max"])
def test_sysctl_of_the_host_is_refused(each, rootfs, key):
    r = each.run("true", rootfs, setter("linux.sysctl", {key: "1"}))
    assert r.code == 1 and ("sysctl" in r.err or each.program != str(OCI))


@pytest.mark.parametrize("change", [
    without("network"), namespace("network", "/proc/self/ns/net")], ids=["none", "path"])
def test_sysctl_of_a_namespace_that_is_the_hosts_is_refused(oci, rootfs, change):
    r = oci.run("true", rootfs, both(change, setter("linux.sysctl", {"net.ipv4.ip_forward": "1"})))
    assert r.code == 1 and "net.ipv4.ip_forward" in r.err


@pytest.mark.parametrize("path,value,word", [
    ("linux.intelRdt", {"closID": "x"}, "linux.intelRdt"),
    ("linux.mountLabel", "x", "linux.mountLabel"),
    ("linux.personality", {"domain": "BSD"}, "linux.personality.domain"),
    ("linux.uidMappings", [{"containerID": 0, "hostID": 0, "size": 1}], "linux.uidMappings"),
    ("linux.timeOffsets", {"monotonic": {"secs": 1}}, "linux.timeOffsets"),
    ("linux.resources", {"unified": {"memory.nosuch" if cgrouplib.V2 else "memory.max": "1"}},
     "memory.nosuch" if cgrouplib.V2 else "unified"),
    ("linux.resources", {"rdma": {"mlx": {"hcaHandles": 1}}}, "rdma"),
    ("linux.resources", {"network": {"classID": 7}}, "network.classID" if cgrouplib.V2 else "net_cls"),
    ("linux.resources", {"hugepageLimits": [{"pageSize": "2 mb", "limit": 1}]}, "pageSize"),
    ("linux.seccomp", {"defaultAction": "SCMP_ACT_ALLOW", "flags": ["X"]}, "flags"),
    ("linux.seccomp", {"defaultAction": "SCMP_ACT_ALLOW", "defaultErrnoRet": 1}, "defaultErrnoRet"),
    ("linux.seccomp", {"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [
        {"names": ["mkdir"], "action": "SCMP_ACT_KILL", "errnoRet": 1}]}, "errnoRet"),
    ("hooks", {"poststop": [{"path": "rel"}]}, "hooks.poststop[0].path"),
    ("hooks", {"prestart": [{"path": "/x", "timeout": -1}]}, "timeout"),
])
def test_what_is_not_possible_is_named(oci, rootfs, path, value, word):
    r = oci.run("true", rootfs, setter(path, value))
    assert r.code == 1 and word in r.err and r.err.count("\n") == 1


def test_unknown_properties_are_ignored(each, rootfs):
    """What a later specification brings, or somebody's own, at each depth and in each document."""
    new = {"some": ["thing"]}
    ident = each.start(SLEEP, rootfs, both(
        setter("new", new), setter("process.new", new), setter("process.user.new", new),
        setter("linux.netDevices", {"eth9": {"name": "eth0"}} if each.program == str(OCI) else {}),
        setter("linux.resources.new", new), setter("hooks", {"new": [new]}),
        mounting("/mnt", ["bind"], source="/tmp", type="bind", new=new)))
    process = {"args": ["/bin/echo", "there"], "cwd": "/", "user": {"uid": 0, "gid": 0}, "new": new}
    (each.base / "process.json").write_text(json.dumps(process))
    assert each.call("exec", "--process", each.base / "process.json", ident).out == "there\n"
    (each.base / "resources.json").write_text(json.dumps({"new": new, "pids": {"limit": 77, "new": 1}}))
    each.call("update", "-r", each.base / "resources.json", ident)


# Namespaces


def test_own_namespaces(each, rootfs):
    host = {n: os.readlink("/proc/self/ns/" + n) for n in ("pid", "mnt", "net", "uts", "ipc")}
    out = each.output("cd /proc/self/ns; for n in pid mnt net uts ipc; do readlink $n; done",
                      rootfs).split()
    assert set(out) & set(host.values()) == set()


@pytest.mark.parametrize("kind,file", [("network", "net"), ("ipc", "ipc"), ("uts", "uts"),
                                       ("pid", "pid")])
def test_namespaces_are_joined_by_path(each, rootfs, kind, file):
    first = each.start(SLEEP, rootfs)
    path = "/proc/%d/ns/%s" % (each.state(first)["pid"], file)

    def change(spec):
        namespace(kind, path)(spec)
        spec.pop("hostname", None)
    assert each.output("readlink /proc/self/ns/" + file, rootfs,
                       change).strip() == os.readlink(path)


def test_the_caller_is_back_in_its_own_pid_namespace(oci, rootfs):
    """A hook of a container that joins another's pid namespace is the host's all the same."""
    first = oci.start(SLEEP, rootfs)

    def change(spec):
        namespace("pid", "/proc/%d/ns/pid" % oci.state(first)["pid"])(spec)
        spec["hooks"] = {"createRuntime": [{
            "path": "/bin/sh", "args": ["sh", "-c", "readlink /proc/self/ns/pid > %s/ns; cat > "
                                        "%s/stdin" % (oci.base, oci.base)]}]}
    oci.output("true", rootfs, change)
    assert (oci.base / "ns").read_text().strip() == os.readlink("/proc/self/ns/pid")


def test_time_namespace(oci, rootfs):
    out = oci.output("cat /proc/uptime; readlink /proc/self/ns/time", rootfs, both(
        namespace("time"), setter("linux.timeOffsets", {
            "boottime": {"secs": 1000000}, "monotonic": {"secs": 5, "nanosecs": 1}})))
    host = float(pathlib.Path("/proc/uptime").read_text().split()[0])
    assert float(out.split()[0]) > host + 900000
    assert out.split()[-1] != os.readlink("/proc/self/ns/time")


def test_user_namespace(each, mapped_root):
    out = each.output("id -u; cat /proc/self/uid_map; stat -c %u /bin; echo x > /dev/null; "
                      "test -c /dev/null && touch /tmp/made && echo ok; "
                      "cat /proc/kcore 2>/dev/null | head -c 1 | wc -c", mapped_root, mapped)
    assert out.split() == ["0", "0", "100000", "65536", "0", "ok", "0"]
    assert (mapped_root / "tmp/made").stat().st_uid == BASE
    (mapped_root / "tmp/made").unlink()


def test_a_user_of_a_user_namespace(each, mapped_root):
    out = each.output("id -u; id -G", mapped_root, both(
        mapped, setter("process.user", {"uid": 7, "gid": 8, "additionalGids": [9]})))
    assert out.split() == ["7", "8", "9"]


def test_exec_into_a_user_namespace(each, mapped_root):
    ident = each.start(SLEEP, mapped_root, mapped)
    pid = each.state(ident)["pid"]
    out = each.call("exec", ident, "sh", "-c", "id -u; readlink /proc/self/ns/user; "
                    "grep CapEff /proc/self/status").out.split()
    assert out[:2] == ["0", os.readlink("/proc/%d/ns/user" % pid)]


def test_a_user_namespace_and_one_joined_by_path(each, mapped_root):
    """The network belongs to the host: it is joined before the user namespace is made."""
    holder = each.start(SLEEP, mapped_root)
    net = "/proc/%d/ns/net" % each.state(holder)["pid"]
    out = each.output("readlink /proc/self/ns/net; id -u; cat /proc/self/uid_map", mapped_root,
                      both(mapped, namespace("network", net),
                           lambda s: s["mounts"].__setitem__(
                               slice(None), [m for m in s["mounts"] if m["type"] not in
                                             ("sysfs", "cgroup")])))
    assert out.split() == [os.readlink(net), "0", "0", "100000", "65536"]


def test_a_pod_shares_a_user_namespace(oci, mapped_root):
    first = oci.start(SLEEP, mapped_root, mapped)
    pid = oci.state(first)["pid"]

    def change(spec):
        for kind, file in (("user", "user"), ("network", "net"), ("ipc", "ipc"), ("pid", "pid")):
            namespace(kind, "/proc/%d/ns/%s" % (pid, file))(spec)
    out = oci.output("id -u; for n in user net ipc pid; do readlink /proc/self/ns/$n; done",
                     mapped_root, change).split()
    assert out == ["0"] + [os.readlink("/proc/%d/ns/%s" % (pid, f))
                           for f in ("user", "net", "ipc", "pid")]


def test_no_groups_namespace_shows_only_the_own_group(oci, rootfs):
    own = cgrouplib.directory("pids", "/")
    out = oci.output(f"ls /sys/fs/cgroup/; cat {own}/cgroup.procs | wc -l; "
                     f"ls -d {own}/*/ 2>/dev/null | wc -l", rootfs, without("cgroup"))
    assert "pids" in out and out.split()[-2] in "123" and out.split()[-1] == "0"


# Devices


def test_default_devices_without_a_mount_on_dev(each, tmp_path):
    """They are made in the image's folder, which may have some of its own; not where the host's is bound."""
    def change(spec):
        spec["mounts"] = [m for m in spec["mounts"] if not m["destination"].startswith("/dev")]
    root = shimlib.make_rootfs(tmp_path / "own")
    (root / "dev/zero").write_text("own\n")
    for _ in range(2):
        out = each.output("echo x > /dev/null; head -c 1 /dev/urandom | wc -c; cat /dev/zero; readlink /dev/fd", root,
                          change)
        assert out.split() == ["1", "own", "/proc/self/fd"]
    if each.program != str(OCI):
        return  # it needs a null device
    (tmp_path / "bound").mkdir()
    each.output("true", root, both(change, mounting("/dev", ["bind"], source=str(tmp_path / "bound"), type="bind")))
    assert list((tmp_path / "bound").iterdir()) == []


def test_devices_in_a_user_namespace_are_the_hosts(each, mapped_root):
    """They cannot be made there."""
    def change(spec):
        spec["linux"]["devices"] = [{"path": "/dev/loop-control", "type": "c", "major": 10, "minor": 237},
                                    {"path": "/dev/kmsg", "type": "c", "major": 1, "minor": 11}]
    out = each.output("stat -c %t:%T /dev/loop-control /dev/kmsg; grep -c ' /dev/kmsg ' /proc/self/mountinfo",
                      mapped_root, both(mapped, change))
    assert out.split() == ["a:ed", "1:b", "1"]


def test_devices(each, rootfs):
    def change(spec):
        spec["linux"]["devices"] = [
            {"path": "/dev/my-null", "type": "c", "major": 1, "minor": 3, "fileMode": 0o640,
             "uid": 5, "gid": 6}, {"path": "/dev/pipe", "type": "p"}]
    out = each.output("stat -c '%a %u %g %t:%T' /dev/my-null; echo x > /dev/my-null && echo wrote; "
                      "test -p /dev/pipe && echo pipe; ls -l /dev/ptmx | grep -c pts/ptmx", rootfs,
                      change)
    assert out.splitlines() == ["640 5 6 1:3", "wrote", "pipe", "1"]


def test_device_rules(each, rootfs):
    def change(spec):
        spec["process"]["capabilities"] = {s: ["CAP_MKNOD"] for s in
                                           ("bounding", "effective", "permitted")}
        spec["linux"]["resources"]["devices"] = [
            {"allow": False, "access": "rwm"},
            {"allow": True, "type": "c", "major": 200, "minor": 1, "access": "r"}]
    # Nobody serves these devices: who may open them is told so.
    out = each.output("mknod /tmp/a c 200 1; mknod /tmp/b b 200 1; cat /tmp/a 2>&1; "
                      "sh -c ': > /tmp/a' 2>&1; cat /tmp/b 2>&1; echo x > /dev/null && echo null; "
                      "rm /tmp/a /tmp/b", rootfs, change)
    assert [l.split(": ")[-1] for l in out.splitlines()] == [
        "No such device or address", "Operation not permitted", "Operation not permitted", "null"]


@pytest.mark.parametrize("rules", [None, []])
def test_without_rules_the_default_devices_alone_are_allowed(each, rootfs, rules):
    def change(spec):
        spec["process"]["capabilities"] = {s: ["CAP_MKNOD"] for s in ("bounding", "effective", "permitted")}
        spec["linux"]["resources"].pop("devices", None)
        if rules is not None:
            spec["linux"]["resources"]["devices"] = rules
    out = each.output("mknod /tmp/a c 1 1; cat /tmp/a 2>&1; head -c 1 /dev/zero | wc -c; rm /tmp/a", rootfs, change)
    assert "Operation not permitted" in out and out.split()[-1] == "1"


def test_a_link_for_dev_is_not_followed(oci, tmp_path):
    """CVE-2026-41579, CVE-2026-47766."""
    outside = tmp_path / "outside"
    outside.mkdir()
    (outside / "ptmx").write_text("host's\n")
    root = shimlib.make_rootfs(tmp_path / "own")
    shutil.rmtree(root / "dev")
    (root / "dev").symlink_to(outside)
    oci.run("true", root)
    assert (outside / "ptmx").read_text() == "host's\n" and len(list(outside.iterdir())) == 1


# Seccomp


def test_seccomp(each, rootfs):
    out = each.output("mkdir /tmp/d 2>&1; chmod 600 /bin/sh 2>/dev/null || echo refused; "
                      "grep -w Seccomp /proc/self/status", rootfs, seccomp(
                          {"names": ["mkdir"], "action": "SCMP_ACT_ERRNO", "errnoRet": 28},
                          {"names": ["chmod", "fchmodat"], "action": "SCMP_ACT_ERRNO"}))
    assert "No space left" in out and "refused" in out and out.split()[-2:] == ["Seccomp:", "2"]


def test_seccomp_with_conditions_and_flags(oci, rootfs):
    out = oci.output("kill -0 1 && echo zero; kill -9 77777 2>&1; true", rootfs, seccomp(
        {"names": ["kill"], "action": "SCMP_ACT_ERRNO", "errnoRet": 28,
         "args": [{"index": 1, "value": 9, "op": "SCMP_CMP_EQ"}]},
        flags=["SECCOMP_FILTER_FLAG_LOG"]))
    assert "zero" in out and "No space left" in out


CALLER = """
#include <stdio.h>
#include <stdlib.h>
int main(int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        int ret;
        __asm__ volatile("int $0x80" : "=a"(ret) : "a"(atoi(argv[i])), "b"(-1), "c"(0),
                 "d"(0), "S"(0) : "memory");
        printf("%d ", ret);
    }
    return 0;
}
"""


@pytest.mark.skipif(not shutil.which("gcc"), reason="needs gcc")
def test_seccomp_answers_32_bit_programs_alike(oci, rootfs, tmp_path):
    """A call that the policy's writer did not know is not there; one that he left out is refused."""
    (tmp_path / "caller.c").write_text(CALLER)
    subprocess.run(["gcc", "-static", "-o", tmp_path / "caller", tmp_path / "caller.c"], check=True)
    if subprocess.run([tmp_path / "caller", "20"], stdout=subprocess.DEVNULL).returncode != 0:
        pytest.skip("this kernel has no 32-bit calls")
    allowed = ("execve brk mmap munmap mprotect arch_prctl set_tid_address set_robust_list rseq "
               "prlimit64 readlink readlinkat getrandom uname fstat newfstatat write close_range "
               "getpid exit_group sendmsg fchmodat2")
    out = oci.run(["/caller", "20", "21", "600"], rootfs, both(
        mounting("/caller", ["bind"], source=str(tmp_path / "caller")),
        setter("process.noNewPrivileges", True),
        seccomp({"names": allowed.split(), "action": "SCMP_ACT_ALLOW"}, default="SCMP_ACT_ERRNO",
                architectures=["SCMP_ARCH_X86_64", "SCMP_ARCH_X86"])), check=0).out
    pid, mount, unknown = map(int, out.split())
    assert (pid, -mount, -unknown) == (1, errno.EPERM, errno.ENOSYS)


@pytest.mark.parametrize("flags", [[], ["SECCOMP_FILTER_FLAG_TSYNC"]])
def test_seccomp_listener(oci, rootfs, flags):
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(str(oci.base / "l.sock"))
    listener.listen(1)
    listener.settimeout(30)
    got = {}

    def serve():
        c, _ = listener.accept()
        text, anc, _, _ = c.recvmsg(65536, 100)
        fds = array.array("i")
        fds.frombytes(anc[0][2][:4])
        got.update(json.loads(text), fd=os.readlink("/proc/self/fd/%d" % fds[0]))
        os.close(fds[0])
    t = threading.Thread(target=serve)
    t.start()
    ident, path = oci.bundle(["/bin/true"], rootfs, both(
        seccomp({"names": ["getpriority"], "action": "SCMP_ACT_NOTIFY"},
                listenerPath=str(oci.base / "l.sock"), listenerMetadata="some data", flags=flags)))
    oci.call("run", "-b", path, ident)
    t.join()
    listener.close()
    assert got["fds"] == ["seccompFd"] and got["metadata"] == "some data"
    assert got["state"]["id"] == ident and got["pid"] > 0 and "seccomp" in got["fd"]


def test_a_listener_that_is_not_there(oci, rootfs):
    r = oci.run("true", rootfs, seccomp({"names": ["mkdir"], "action": "SCMP_ACT_NOTIFY"},
                                        listenerPath=str(oci.base / "nosuch")))
    assert r.code != 0 and "nosuch" in r.err
    r = oci.run("true", rootfs, seccomp({"names": ["mkdir"], "action": "SCMP_ACT_NOTIFY"}))
    assert r.code != 0 and "listenerPath" in r.err


# Control groups

CPU = ocilib.CGROUP / "cpu"


def created(oci, rootfs, resources):
    """Creates a container with these resources and returns its ID."""
    def change(spec):
        spec["linux"]["resources"].update(resources)
    ident, path = oci.bundle(SLEEP, rootfs, change)
    oci.create(ident, path)
    return ident


def values(oci, rootfs, resources, *files):
    """What the files of a container's group say while it is created."""
    ident = created(oci, rootfs, resources)
    group = lambda f: cgrouplib.directory(f.split("/")[0], f"{ocilib.PARENT}/{ident}") / f.split("/")[1]
    found = [group(f).read_text().strip() for f in files]
    oci.call("delete", "--force", ident)
    return found


def test_memory_cpu_and_pids(each, rootfs):
    ident = created(each, rootfs, {
        "memory": {"limit": 1 << 26, "reservation": 1 << 25, "swap": 1 << 27},
        "cpu": {"shares": 333, "quota": 20000, "period": 50000, "cpus": "0"},
        "pids": {"limit": 42}})
    found = [ocilib.setting(ident, name)
             for name in ("memory", "reservation", "swap", "quota", "period", "cpus", "pids")]
    soft = ocilib.soft_limit_shown(1 << 25)
    assert found == [str(1 << 26), soft, str(1 << 27), "20000", "50000", "0", "42"]
    assert ocilib.setting(ident, "shares") in cgrouplib.shares_shown(333, each.program == str(OCI))


def realtime(runtime, period=100000):
    return setter("linux.resources.cpu", {"realtimeRuntime": runtime, "realtimePeriod": period})


needs_realtime = pytest.mark.skipif(not (CPU / "cpu.rt_runtime_us").exists()
                                    or (CPU / "cpu.rt_runtime_us").read_text() == "0\n",
                                    reason="needs a kernel with real-time groups")


def cpu_group(oci, ident):
    line, = [x for x in pathlib.Path("/proc/%d/cgroup" % oci.state(ident)["pid"]).read_text()
             .splitlines() if "cpu" in x.split(":")[1].split(",")]
    return CPU / line.split(":")[2][1:]


@needs_realtime
def test_time_of_real_time_processes_in_the_default_group(each, rootfs):
    def change(spec):
        realtime(5000)(spec)
        del spec["linux"]["cgroupsPath"]
    ident = each.start(SLEEP, rootfs, change)
    group = cpu_group(each, ident)
    assert (group / "cpu.rt_runtime_us").read_text() == "5000\n"
    # Neither may be above the other on the way (runc does not mind the way down).
    for runtime, period in ((50000, 1000000), (1000, 20000))[:2 if each.program == str(OCI) else 1]:
        each.call("update", "--cpu-rt-runtime", runtime, "--cpu-rt-period", period, ident)
        assert (group / "cpu.rt_runtime_us").read_text() == "%d\n" % runtime
        assert (group / "cpu.rt_period_us").read_text() == "%d\n" % period
    each.call("delete", "--force", ident)
    assert not group.exists()


@needs_realtime
def test_time_of_real_time_processes_that_the_groups_above_have_not(oci, rootfs):
    r = oci.run("true", rootfs, realtime(5000))
    assert r.code == 1 and "the budget of a parent cgroup" in r.err
    # Zeros are what others write for "none".
    oci.run("true", rootfs, realtime(0, 0), check=0)


def test_an_update_moves_processes_that_end_meanwhile(oci, rootfs):
    """On cgroup v1, the first set of processors brings a group in one more hierarchy."""
    for _ in range(5):
        ident = oci.start("while :; do : | : | : | : | : | : | : | : | : | :; done", rootfs)
        oci.call("update", "--cpuset-cpus", "0", ident)
        oci.call("delete", "--force", ident)


def test_block_devices(oci, rootfs):
    dev = next(l.split() for l in pathlib.Path("/proc/partitions").read_text().splitlines()[2:])
    number = {"major": int(dev[0]), "minor": int(dev[1])}
    limits = {"blockIO": {
        "throttleReadBpsDevice": [{**number, "rate": 1048576}],
        "throttleWriteIOPSDevice": [{**number, "rate": 77}]}}
    if cgrouplib.V2:
        assert values(oci, rootfs, limits, "io/io.max") == [
            "%s:%s rbps=1048576 wbps=max riops=max wiops=77" % (dev[0], dev[1])]
        return
    found = values(
        oci, rootfs, limits, "blkio/blkio.throttle.read_bps_device", "blkio/blkio.throttle.write_iops_device")
    assert found == ["%s:%s 1048576" % (dev[0], dev[1]), "%s:%s 77" % (dev[0], dev[1])]


def test_huge_pages_in_the_v2_hierarchy(oci, rootfs):
    unified = cgrouplib.directory("unified", "/")
    if not (unified / "cgroup.controllers").exists() or \
            "hugetlb" not in (unified / "cgroup.controllers").read_text():
        pytest.skip("needs a cgroup v2 hierarchy with the hugetlb controller")
    before = (unified / "cgroup.subtree_control").read_text()
    try:
        found = values(oci, rootfs, {"hugepageLimits": [{"pageSize": "2MB", "limit": 4194304}]},
                       "unified/hugetlb.2MB.max")
        assert found == ["4194304"]
    finally:
        for group in ocilib.groups(""):
            for name in ("hugetlb",):
                try:
                    (group / "cgroup.subtree_control").write_text("-" + name)
                except OSError:
                    pass
        if before.strip() == "" and not cgrouplib.V2:
            for p in (unified / ocilib.PARENT[1:],):
                if p.is_dir():
                    p.rmdir()
            (unified / "cgroup.subtree_control").write_text("-hugetlb")


@pytest.mark.parametrize("form,path", [("a-b.slice:pre:%s", "a.slice/a-b.slice/pre-%s.scope")])
def test_systemd_form_of_the_groups_path(oci, rootfs, form, path):
    prefix = "shoaltest%d" % os.getpid()
    form, path = form.replace("a-b", prefix + "-b"), path.replace("a.", prefix + ".").replace(
        "a-b", prefix + "-b")

    def change(spec):
        spec["linux"]["cgroupsPath"] = form % "id"
    ident, where = oci.bundle(SLEEP, rootfs, change)
    try:
        with open(os.devnull, "wb") as null:
            subprocess.run([str(OCI), "--root", str(oci.root), "--systemd-cgroup", "create", "-b",
                            str(where), ident], stdin=null, stdout=null, stderr=null, check=True)
        pid = oci.state(ident)["pid"]
        assert "/" + path % "id" in pathlib.Path("/proc/%d/cgroup" % pid).read_text()
        oci.call("delete", "--force", ident)
    finally:
        if os.path.isdir("/run/systemd/system"):  # systemd owns the slices and keeps them active
            subprocess.run(["systemctl", "stop", prefix + ".slice"], check=True, timeout=60)
        cgrouplib.remove_tree(prefix + ".slice")
    r = oci.run("true", rootfs, options=["--systemd-cgroup"])
    assert r.code == 1 and "slice:prefix:name" in r.err


def test_an_oom_kill_ends_it_with_137(each, rootfs):
    def change(spec):
        spec["linux"]["resources"]["memory"] = {"limit": 8 << 20, "swap": 8 << 20}
    assert each.run("tail /dev/zero", rootfs, change).code == 137


# An ordinary user


def test_an_ordinary_user_runs_a_container(ordinary):
    write_args(ordinary, "/bin/sh", "-c", "id -u; cat /proc/self/uid_map; echo x > /dev/null; "
               "echo $$; touch /x 2>/dev/null || echo ro; grep NoNew /proc/self/status")
    assert ordinary("run", "u").split() == ["0", "0", "12345", "1", "1", "ro", "NoNewPrivs:", "1"]


@pytest.mark.skipif(not shutil.which("strace"), reason="needs strace")
def test_an_exec_whose_bridge_is_slow(ordinary):
    """The process that it clones into the user namespace must not speak before it."""
    write_args(ordinary, *SLEEP)
    quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    ordinary("create", "u", **quiet)
    ordinary("start", "u")
    slow = ["strace", "-f", "-o", "/dev/null", "-e", "trace=clone3", "-e",
            "inject=clone3:delay_exit=300000"]
    assert ordinary("exec", "u", "/bin/echo", "in", before=slow) == "in\n"


def test_the_life_of_an_ordinary_users_container(ordinary):
    write_args(ordinary, *SLEEP)
    quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    ordinary("create", "u", **quiet)
    ordinary("start", "u")
    assert json.loads(ordinary("state", "u"))["status"] == "running"
    assert ordinary("exec", "u", "sh", "-c", "id -u; cat /proc/1/comm").split() == ["0", "sleep"]
    ordinary("kill", "u", "KILL")
    wait_for("it has stopped", lambda: json.loads(ordinary("state", "u"))["status"] == "stopped")
    ordinary("delete", "u")
