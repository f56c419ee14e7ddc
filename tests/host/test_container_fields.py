"""
Posts every field of Config and HostConfig, and finds it carried out or refused by name.

The rows are the fields of API 1.24 to 1.55. They must match the tables in model/host/container.c, because the daemon
would silently drop a field that those lack.
"""

import json
import os
import re
import stat
from pathlib import Path

import cgrouplib
import needs
import ocilib
import pytest
from enginelib import IMAGE, TOP, docker_sdk
from waiting import wait_for

pytestmark = needs.ENGINE + needs.OCI + [pytest.mark.slow]


class Inside:
    """The field takes effect if the shell command, run as the container's process, prints the text."""

    def __init__(self, value, command, text, **more):
        self.value, self.command, self.text, self.more = value, command, text, more


class Outside:
    """The field takes effect if check(api, ID) becomes true after the start."""

    def __init__(self, value, check, command="sleep 1000", **more):
        self.value, self.check, self.command, self.more = value, check, command, more


class Stored:
    """Docker's daemon also only stores the field, for clients or for images that are committed."""

    def __init__(self, value):
        self.value = value


class Refused:
    """Creation fails with a message that names the field."""

    def __init__(self, value):
        self.value = value


class Discarded:
    """A limit that Linux or this kernel lacks causes a warning."""

    def __init__(self, value):
        self.value = value


V2 = Path("/sys/fs/cgroup/cgroup.controllers").exists()
DISK = "<disk>"  # replaced with the path of a block device


def limit(value, v1, v2, text, v2_text=None, **more):
    return Inside(value, f"cat /sys/fs/cgroup/{v2 if V2 else v1}", v2_text if V2 and v2_text else text, **more)


def throttle(kind):
    return limit([{"Path": DISK, "Rate": 7654321}], f"blkio/blkio.throttle.{kind}_device", "io.max", "7654321")


def weight(value, per_device):
    """A weight for one device also needs a scheduler with weights on that device, so it is not started."""
    if not V2 and not any(Path("/sys/fs/cgroup/blkio", f).exists() for f in ("blkio.weight", "blkio.bfq.io_serviced")):
        return Discarded(value)
    return Stored(value) if per_device else limit(value, "blkio/blkio.*weight", "io*.weight", "1000")


def shared(kind):
    return Inside("host", f"readlink /proc/self/ns/{kind}", os.readlink(f"/proc/self/ns/{kind}"))


def has_port(api, ident):
    return api.inspect_container(ident)["NetworkSettings"]["Ports"].get("80/tcp")


def stops_with(code):
    def check(api, ident):
        if b"ready" not in api.logs(ident):
            return False
        api.stop(ident)
        return api.wait(ident)["StatusCode"] == code
    return check


BRIDGE = {"NetworkMode": "bridge"}
TRAP = "trap 'exit 9' USR1; trap 'exit 8' TERM; echo ready; while :; do sleep 0.05; done"
CONFIG = {
    "Hostname": Inside("named", "hostname", "named"),
    "Domainname": Inside("example", "cat /proc/sys/kernel/domainname", "example"),
    "User": Inside("77", "id -u", "77"),
    "AttachStdin": Stored(True),
    "AttachStdout": Stored(True),
    "AttachStderr": Stored(True),
    "ExposedPorts": Outside({"80/tcp": {}}, has_port, PublishAllPorts=True, **BRIDGE),
    "Tty": Inside(True, "readlink /proc/self/fd/0", "/dev/pts/0"),
    "OpenStdin": Inside(True, "test -c /proc/self/fd/0 || echo open", "open"),
    "StdinOnce": Stored(True),  # see test_attach.py for its effect
    "Env": Inside(["A=given"], "echo $A", "given"),
    "Cmd": Inside(["echo", "given"], "", "given"),
    "Healthcheck": Outside({"Test": ["CMD", "true"], "Interval": 10**7},
                           lambda api, i: api.inspect_container(i)["State"]["Health"]["Status"] == "healthy"),
    "ArgsEscaped": Stored(True),
    "Image": Inside(IMAGE, "echo runs", "runs"),
    "Volumes": Inside({"/data": {}}, "cat /proc/mounts", " /data "),
    "WorkingDir": Inside("/work", "pwd", "/work"),
    "Entrypoint": Inside(["echo", "first"], "", "first sh -c"),
    "NetworkDisabled": Inside(True, "echo /sys/class/net/*", "/sys/class/net/lo\n", NetworkMode=""),
    "MacAddress": Inside("02:00:00:00:00:01", "cat /sys/class/net/eth0/address", "02:00:00:00:00:01", **BRIDGE),
    "OnBuild": Stored(["RUN true"]),
    "Labels": Outside({"given": "1"}, lambda api, i: api.containers(filters={"label": "given=1"})),
    "StopSignal": Outside("SIGUSR1", stops_with(9), TRAP),
    "StopTimeout": Outside(0, stops_with(137), "echo ready; exec sleep 1000"),
    "Shell": Stored(["sh", "-c"]),
}
HOST = {
    "CpuShares": limit(2, "cpu/cpu.shares", "cpu.weight", "2\n", "1\n"),
    "Memory": limit(64 << 20, "memory/memory.limit_in_bytes", "memory.max", "67108864"),
    "CgroupParent": Inside("<cgroup>", "cat /proc/self/cgroup", "-parent/", CgroupnsMode="host"),
    "BlkioWeight": weight(1000, False),
    "BlkioWeightDevice": weight([{"Path": DISK, "Weight": 100}], True),
    "BlkioDeviceReadBps": throttle("read_bps"),
    "BlkioDeviceWriteBps": throttle("write_bps"),
    "BlkioDeviceReadIOps": throttle("read_iops"),
    "BlkioDeviceWriteIOps": throttle("write_iops"),
    "CpuPeriod": limit(54321, "cpu/cpu.cfs_period_us", "cpu.max", "54321"),
    "CpuQuota": limit(54321, "cpu/cpu.cfs_quota_us", "cpu.max", "54321"),
    "CpuRealtimePeriod": Refused(1000000),
    "CpuRealtimeRuntime": Refused(1000),
    "CpusetCpus": Inside("0", "cat /proc/self/status", "Cpus_allowed_list:\t0\n"),
    "CpusetMems": Inside("0", "cat /proc/self/status", "Mems_allowed_list:\t0\n"),
    "Devices": Inside([{"PathOnHost": "/dev/zero", "PathInContainer": "/dev/given", "CgroupPermissions": "r"}],
                      "stat -c %t:%T /dev/given", "1:5"),
    "DeviceCgroupRules": Stored(["c 240:7 r"]) if V2 else limit(["c 240:7 r"], "devices/devices.list", "", "c 240:7 r"),
    "DeviceRequests": Inside([{"Driver": "cdi", "DeviceIDs": ["test.org/thing=one"]}], "echo $THING", "given"),
    "KernelMemory": Discarded(64 << 20),
    "KernelMemoryTCP": Discarded(64 << 20),
    "CpuCount": Discarded(1),
    "CpuPercent": Discarded(50),
    "IOMaximumIOps": Refused(100),
    "IOMaximumBandwidth": Refused(100),
    "MemoryReservation": Stored(32 << 20),  # see test_update.py; some kernels keep no soft limits
    "MemorySwap": limit(96 << 20, "memory/memory.memsw.limit_in_bytes", "memory.swap.max", "100663296", "33554432",
                        Memory=64 << 20),
    "MemorySwappiness": Discarded(17) if V2 else limit(17, "memory/memory.swappiness", "", "17"),
    "NanoCpus": limit(543210000, "cpu/cpu.cfs_quota_us", "cpu.max", "54321"),
    "OomKillDisable": Discarded(True) if V2 else limit(True, "memory/memory.oom_control", "", "oom_kill_disable 1"),
    "Init": Inside(True, "cat /proc/1/cmdline", "/sbin/docker-init\0--"),
    "PidsLimit": limit(77, "pids/pids.max", "pids.max", "77"),
    "Ulimits": Inside([{"Name": "nofile", "Soft": 777, "Hard": 777}], "ulimit -n", "777"),
    "Binds": Inside(["bound:/data"], "cat /proc/mounts", " /data "),
    "ContainerIDFile": Stored("/id"),
    "LogConfig": Outside({"Type": "none", "Config": {}}, lambda api, i: not api.inspect_container(i)["LogPath"]),
    "NetworkMode": Inside("bridge", "ls /sys/class/net", "eth0"),
    "PortBindings": Outside({"80/tcp": [{"HostPort": "8077"}]}, has_port, **BRIDGE),
    "RestartPolicy": Outside({"Name": "always"}, lambda api, i: api.inspect_container(i)["RestartCount"], "true"),
    "AutoRemove": Outside(True, lambda api, i: not api.containers(all=True, filters={"id": i}), "true"),
    "VolumeDriver": Stored("other"),  # see test_volume_plugins.py for its effect
    "VolumesFrom": Inside(["donor"], "cat /proc/mounts", " /donated "),
    "Mounts": Inside([{"Type": "tmpfs", "Target": "/data"}], "cat /proc/mounts", " /data tmpfs"),
    "ConsoleSize": Inside([33, 77], "stty size", "33 77"),
    "Annotations": Stored({"a": "b"}),
    "CapAdd": Inside(["CHOWN"], "cat /proc/self/status", "CapEff:\t0000000000000001", CapDrop=["ALL"]),
    "CapDrop": Inside(["ALL"], "cat /proc/self/status", "CapEff:\t0000000000000000"),
    "CgroupnsMode": shared("cgroup"),
    "Dns": Inside(["192.0.2.1"], "cat /etc/resolv.conf", "nameserver 192.0.2.1", **BRIDGE),
    "DnsOptions": Inside(["ndots:7"], "cat /etc/resolv.conf", "ndots:7", **BRIDGE),
    "DnsSearch": Inside(["given.test"], "cat /etc/resolv.conf", "search given.test", **BRIDGE),
    "ExtraHosts": Inside(["given:192.0.2.1"], "cat /etc/hosts", "192.0.2.1\tgiven", **BRIDGE),
    "GroupAdd": Inside(["777"], "id -G", "777"),
    "IpcMode": shared("ipc"),
    "Cgroup": Refused("container:other"),
    "Links": Inside(["donor:alias"], "cat /etc/hosts", "alias", **BRIDGE),
    "OomScoreAdj": Inside(777, "cat /proc/self/oom_score_adj", "777"),
    "PidMode": shared("pid"),
    "Privileged": Inside(True, "grep ' /sys ' /proc/mounts", "sysfs rw"),
    "PublishAllPorts": Outside(True, has_port, **BRIDGE),
    "ReadonlyRootfs": Inside(True, "touch /file", "Read-only"),
    "SecurityOpt": Inside(["no-new-privileges"], "cat /proc/self/status", "NoNewPrivs:\t1"),
    "StorageOpt": Refused({"size": "1g"}),
    "Tmpfs": Inside({"/data": ""}, "cat /proc/mounts", " /data tmpfs"),
    "UTSMode": shared("uts"),
    "UsernsMode": Refused("private"),
    "ShmSize": Inside(1 << 20, "grep /dev/shm /proc/mounts", "size=1024k"),
    "Sysctls": Inside({"kernel.shmmni": "777"}, "cat /proc/sys/kernel/shmmni", "777"),
    "Runtime": Inside("other", "echo $THROUGH", "runtime"),
    "Isolation": Refused("hyperv"),
    "MaskedPaths": Inside(["/proc/version"], "test -c /proc/version && echo masked", "masked"),
    "ReadonlyPaths": Inside(["/etc"], "touch /etc/file", "Read-only"),
}
NEEDS_CONFIG = {"ConsoleSize": {"Tty": True}, "PublishAllPorts": {"ExposedPorts": {"80/tcp": {}}}}


def table_fields(table):
    text = (TOP / "model/host/container.c").read_text()
    return set(re.findall(r'FIELD_\w+\(T, 0, \w+, "(\w+)"', text.split(f" {table}_fields[] = ")[1].split("};")[0]))


def test_every_field_has_a_row():
    assert set(CONFIG) == table_fields("container_config")
    assert set(HOST) == table_fields("host_config") | {"KernelMemory", "KernelMemoryTCP"}  # dropped from the API


@pytest.fixture(scope="module", name="disk")
def prepared_host(daemon):
    """Sets up a runtime, a CDI device and a donor container, and returns the path of a block device."""
    runtime = daemon.root / "runtime"
    runtime.write_text(f"""#!/bin/sh
sed -i 's/"env":\\[/&"THROUGH=runtime",/' bundle/config.json
exec {ocilib.OCI} "$@"
""")
    runtime.chmod(0o755)
    (daemon.root / "thing.json").write_text(json.dumps({"cdiVersion": "0.7.0", "kind": "test.org/thing", "devices": [
        {"name": "one", "containerEdits": {"env": ["THING=given"]}}]}))
    (daemon.root / "daemon.json").write_text(json.dumps(
        {"runtimes": {"other": {"path": str(runtime)}}, "cdi-spec-dirs": [str(daemon.root)]}))
    daemon.stop()
    daemon.start()
    daemon.docker("run", "-d", "--name", "donor", "-v", "/donated", IMAGE, "sleep", "1000")
    numbers = sorted(Path("/sys/block").glob("*/dev"))[-1].read_text().split(":")
    os.mknod(daemon.root / "disk", stat.S_IFBLK, os.makedev(*map(int, numbers)))
    return str(daemon.root / "disk")


@pytest.mark.parametrize("field", [*CONFIG, *HOST])
def test_a_field_is_carried_out_or_refused_by_name(daemon, disk, request, field):
    api, case = daemon.client(version="1.51").api, {**CONFIG, **HOST}[field]
    value = case.value
    if field.startswith("Blkio") and isinstance(value, list):
        value = [{**value[0], "Path": disk}]
    if field == "CgroupParent":
        value = f"/{daemon.cgroup}/other-parent"
        request.addfinalizer(lambda: cgrouplib.remove(value))
    body = {"Image": IMAGE, "Cmd": ["sh", "-c", getattr(case, "command", "true")], **NEEDS_CONFIG.get(field, {}),
            "HostConfig": {"NetworkMode": "none", **getattr(case, "more", {})}}
    (body if field in CONFIG else body["HostConfig"])[field] = value
    if isinstance(case, Refused):
        with pytest.raises(docker_sdk.errors.APIError) as caught:
            api.create_container_from_config(body)
        assert caught.value.status_code == 501 and field in caught.value.explanation
        return
    created = api.create_container_from_config(body)
    ident = created["Id"]
    if isinstance(case, Discarded):
        assert "discarded" in created["Warnings"][0]
    elif isinstance(case, Stored):
        assert api.inspect_container(ident)["Config" if field in CONFIG else "HostConfig"][field] == value
    elif isinstance(case, Outside):
        api.start(ident)
        wait_for(f"{field} takes effect", lambda: case.check(api, ident))
    else:
        api.start(ident)
        api.wait(ident)
        assert case.text in api.logs(ident).decode()
