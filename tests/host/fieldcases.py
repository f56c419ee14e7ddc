"""
Values for every field of a container's Config and HostConfig.

Each field has the cases `usual`, `zero` and `invalid`, and may have more. The name of every invalid case starts with
"invalid". In a value, @DIR stands for a directory of the test, @DATA for the engine's data root, @CGROUP for its cgroup
parent and @DISK for a block device. The containers `donor` and `stopped` and the network `net` exist.
"""

import json
from typing import NamedTuple

MB = 1 << 20


class With(NamedTuple):
    """A value that needs other fields too."""
    value: object
    others: dict


def field(usual, invalid=None, needs=None, **more):
    """Returns a field's cases. If every value of its type is valid, the invalid one has another type."""
    if invalid is None:
        invalid = 1 if isinstance(usual, (str, list)) else "text"
    cases = {"usual": usual, "zero": type(usual)(), "invalid": invalid, **more}
    return {kind: value if isinstance(value, With) else With(value, needs or {}) for kind, value in cases.items()}


def device(host, inside="/dev/other", permissions="rwm"):
    return [{"PathOnHost": host, "PathInContainer": inside, "CgroupPermissions": permissions}]


def mount(kind, source="", target="/m", **more):
    return [{"Type": kind, "Source": source, "Target": target, **more}]


def ulimit(name, soft, hard):
    return [{"Name": name, "Soft": soft, "Hard": hard}]


BRIDGE = {"NetworkMode": "bridge"}
RATE = field([{"Path": "@DISK", "Rate": 100 * MB}], [{"Path": "/absent", "Rate": 1}])
NO_SYNC = json.dumps({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{"names": ["sync"], "action": "SCMP_ACT_ERRNO"}]})

CONFIG = {
    "Hostname": field("name", "n" * 65, dotted="a.b.test"),
    "Domainname": field("example.test", "n" * 65),
    "User": field("nobody", "absent", ids="12:34", group=":34", colon="nobody:", invalid_group="0:absent",
                  invalid_id="-1"),
    "AttachStdin": field(True),
    "AttachStdout": field(True),
    "AttachStderr": field(True),
    "ExposedPorts": field({"80/tcp": {}}, {"x/tcp": {}}, BRIDGE,
                          invalid_mode=With({"80/tcp": {}}, {"NetworkMode": "container:donor"})),
    "Tty": field(True),
    "OpenStdin": field(True),
    "StdinOnce": field(True),
    "Env": field(["A=b", "EMPTY="], ["=x"], invalid_empty=[""], repeated=["A=1", "A=2"], unset=["HOSTNAME", "B"],
                 defaults=["HOME=/tmp", "PATH=/bin", "HOSTNAME=other"]),
    "Cmd": field(["sh", "/probe", "argument"], ["absent"], empty=[""], text="true", invalid_directory=["/tmp"],
                 invalid_mode=["/etc/passwd"], environment=["env"]),
    "Healthcheck": field({"Test": ["CMD", "true"], "Interval": 10 ** 12}, {"Interval": 1}, none={"Test": ["NONE"]},
                         invalid_retries={"Retries": -1}, invalid_test={"Test": ["OTHER"]}),
    "ArgsEscaped": field(True),
    "Image": field("probe:latest", "UPPER", invalid_absent="absent"),
    "Volumes": field({"/anonymous": {}}, {"/": {}}, slash={"/x/": {}}, relative={"x": {}}, dots={"/y/../x": {}},
                     invalid_file={"/etc/passwd": {}}),
    "WorkingDir": field("/work/here", "relative", slash="/x/", dots="/tmp/../x", invalid_file="/etc/passwd",
                        invalid_parent="/etc/passwd/x", owner=With("/x", {"User": "nobody"})),
    "Entrypoint": field(["env", "A=entry"], ["/absent"], empty=[""], text="env"),
    "NetworkDisabled": field(True, needs=BRIDGE),
    "MacAddress": field("02:00:00:00:00:07", "mac", BRIDGE),
    "OnBuild": field(["RUN true"]),
    "Labels": field({"k": "v", "empty": ""}, unnamed={"": "v"}),
    "StopSignal": field("SIGUSR1", "SIGNOTHING", number="9", realtime="RTMIN+3", invalid_zero="0"),
    "StopTimeout": field(3, unlimited=-1),
    "Shell": field(["sh", "-ec"]),
}

HOST_CONFIG = {
    "CpuShares": field(512, -1, invalid_small=1, invalid_large=1 << 20),
    "Memory": field(64 * MB, 1024, unlimited=-1),
    "CgroupParent": field("@CGROUP"),
    "BlkioWeight": field(300, 70000),
    "BlkioWeightDevice": field([{"Path": "@DISK", "Weight": 300}]),
    "BlkioDeviceReadBps": RATE,
    "BlkioDeviceWriteBps": RATE,
    "BlkioDeviceReadIOps": RATE,
    "BlkioDeviceWriteIOps": RATE,
    "CpuPeriod": field(50000, 1),
    "CpuQuota": field(90000, 1, unlimited=-1),
    "CpuRealtimePeriod": field(1000000),
    "CpuRealtimeRuntime": field(1000),
    "CpusetCpus": field("0", "x", invalid_absent="4000"),
    "CpusetMems": field("0", "x", invalid_absent="900"),
    "Devices": field(device("/dev/null"), device("/absent"), invalid_directory=device("@DIR"),
                     invalid_mode=device("/dev/null", permissions="x"), read=device("@DISK", permissions="r")),
    "DeviceCgroupRules": field(["c 42:* rw"], ["rule"]),
    "DeviceRequests": field([{"Count": -1, "Capabilities": [["gpu"]]}], [{"Driver": "absent"}]),
    "MemoryReservation": field(32 * MB, 1024, unlimited=-1, invalid_large=With(64 * MB, {"Memory": 32 * MB})),
    "MemorySwap": field(96 * MB, 32 * MB, {"Memory": 64 * MB}, unlimited=-1, invalid_alone=With(96 * MB, {})),
    "MemorySwappiness": field(10, 101, default=-1, invalid_negative=-2),
    "NanoCpus": field(9 * 10 ** 8, -1, invalid_large=10 ** 13, invalid_quota=With(10 ** 9, {"CpuQuota": 5000}),
                      no_quota=With(10 ** 9, {"CpuQuota": -1})),
    "OomKillDisable": field(True, needs={"Memory": 64 * MB}, alone=With(True, {})),
    "Init": field(True),
    "PidsLimit": field(50, unlimited=-1),
    "Ulimits": field(ulimit("nofile", 100, 200), ulimit("absent", 1, 1), invalid_order=ulimit("nofile", 200, 100),
                     unlimited=ulimit("cpu", -1, -1)),
    "CpuCount": field(1),
    "CpuPercent": field(50),
    "IOMaximumIOps": field(100, -1),
    "IOMaximumBandwidth": field(100, -1),
    "Binds": field(["@DIR:/bound:ro", "named:/named"], ["@DIR:relative"], anonymous=["/x"], slash=["@DIR/:/x/"],
                   dots=["@DIR:/y/../x"], nocopy=["other:/x:nocopy"], invalid_mode=["@DIR:/x:mode"],
                   invalid_nocopy=["@DIR:/x:nocopy"], invalid_shared=["named:/x:shared"], invalid_root=["@DIR:/"],
                   invalid_twice=["@DIR:/x", "named:/x"], invalid_name=["a b:/x"], invalid_empty=[""],
                   data=With(["@DATA:/x:ro"], {"Cmd": ["true"]}),
                   invalid_data=With(["@DATA:/x:ro,rprivate"], {"Cmd": ["true"]})),
    "ContainerIDFile": field("@DIR/id"),
    "LogConfig": field({"Type": "json-file", "Config": {"max-size": "1m"}}, {"Type": "json-file", "Config": {"a": "b"}},
                       local={"Type": "local"}, none={"Type": "none"}, invalid_mode={"Config": {"mode": "x"}},
                       invalid_size={"Config": {"max-size": "x"}}),
    "NetworkMode": field("net", "absent", host="host", default="default", donor="container:donor",
                         invalid_stopped="container:stopped"),
    "PortBindings": field({"80/tcp": [{"HostIp": "127.0.0.1", "HostPort": "8080"}]}, {"80/tcp": [{"HostPort": "x"}]},
                          {**BRIDGE, "ExposedPorts": {"80/tcp": {}}}),
    "RestartPolicy": field({"Name": "on-failure", "MaximumRetryCount": 2}, {"Name": "x"},
                           invalid_count={"Name": "always", "MaximumRetryCount": 2}, unnamed={"MaximumRetryCount": 2}),
    "AutoRemove": field(True, invalid_restart=With(True, {"RestartPolicy": {"Name": "always"}})),
    "VolumeDriver": field("local", needs={"Volumes": {"/anonymous": {}}}),
    "VolumesFrom": field(["donor"], ["absent"], read_only=["donor:ro"], label=["donor:ro,z"],
                         invalid_mode=["donor:nocopy"]),
    "Mounts": field(mount("volume", "mounted"), mount("other"), anonymous=mount("volume"),
                    bind=mount("bind", "@DIR", ReadOnly=True), read_only=mount("volume", "mounted", ReadOnly=True),
                    tmpfs=mount("tmpfs", target="/x", TmpfsOptions={"SizeBytes": MB, "Mode": 0o700}),
                    invalid_source=mount("bind", "/absent"), invalid_target=mount("volume", target=""),
                    invalid_options=mount("bind", "@DIR", VolumeOptions={}), invalid_tmpfs=mount("tmpfs", "source")),
    "ConsoleSize": field([30, 100], "text", {"Tty": True}),
    "Annotations": field({"k": "v"}, {"": "v"}),
    "CapAdd": field(["NET_ADMIN", "cap_sys_nice"], ["ABSENT"], all=With(["ALL"], {"CapDrop": ["KILL"]}),
                    both=With(["KILL"], {"CapDrop": ["KILL"]}), all_both=With(["ALL"], {"CapDrop": ["ALL"]})),
    "CapDrop": field(["CHOWN"], ["ABSENT"], all=["all"], privileged=With(["CHOWN"], {"Privileged": True})),
    "CgroupnsMode": field("host", "other", private="private"),
    "Dns": field(["192.0.2.1"], ["name"], BRIDGE),
    "DnsOptions": field(["ndots:2"]),
    "DnsSearch": field(["example.test"], none=["."]),
    "ExtraHosts": field(["a:192.0.2.2", "b:2001:db8::1"], ["a"], BRIDGE, invalid_address=["a:b"]),
    "GroupAdd": field(["56", "nogroup"], ["absent"]),
    "IpcMode": field("shareable", "other", none="none", host="host", donor="container:donor",
                     invalid_absent="container:absent", invalid_stopped="container:stopped"),
    "Cgroup": field("container:donor", "other"),
    "Links": field(["donor:alias"], ["absent:alias"], BRIDGE),
    "OomScoreAdj": field(10, 1001),
    "PidMode": field("container:donor", "other", host="host", invalid_absent="container:absent",
                     invalid_stopped="container:stopped", invalid_empty="container:"),
    "Privileged": field(True),
    "PublishAllPorts": field(True, needs={**BRIDGE, "ExposedPorts": {"80/tcp": {}}}),
    "ReadonlyRootfs": field(True),
    "SecurityOpt": field(["no-new-privileges"], ["other=1"], off=["no-new-privileges=0"], label=["label=disable"],
                         level=["label=level:s0"], disable=["disable"], unconfined=["seccomp:unconfined"],
                         profile=[f"seccomp={NO_SYNC}"], invalid_profile=["seccomp={"],
                         invalid_flag=["no-new-privileges=x"]),
    "StorageOpt": field({"size": "1G"}),
    "Tmpfs": field({"/scratch": "size=1m,exec"}, {"relative": ""}, invalid_option={"/x": "other"},
                   invalid_root={"/": ""}, read_only={"/x": "ro,uid=12,mode=700"}, shm={"/dev/shm": "size=1m"}),
    "UTSMode": field("host", "other", invalid_name=With("host", {"Hostname": "name"})),
    "UsernsMode": field("host", "other"),
    "ShmSize": field(MB, -1),
    "Sysctls": field({"net.ipv4.ip_unprivileged_port_start": "80"}, {"absent.key": "1"},
                     invalid_absent={"net.absent": "1"}, invalid_value={"net.ipv4.ip_forward": "x"}),
    "Runtime": field("runc", "absent", shim="io.containerd.runc.v2"),
    "Isolation": field("default", "hyperv"),
    "MaskedPaths": field(["/proc/version"]),
    "ReadonlyPaths": field(["/tmp"]),
}

FIELDS = {**CONFIG, **HOST_CONFIG}


def settings(name, kind):
    """Returns the fields that a case sets."""
    value, others = FIELDS[name][kind]
    return {**others, name: value}
