"""
Values for every field of a ServiceSpec.

A field is named by its path, which starts at the specification, its TaskTemplate or its ContainerSpec. Each has the
cases `usual`, `zero` and `invalid`, and may have more. In a value, @DIR stands for a directory of the test, and @IMAGE,
@SECRET and @CONFIG for IDs. The overlay `net` exists.
"""

import base64

MB = 1 << 20
SECOND = 10 ** 9


def field(usual, invalid=None, **more):
    """Returns a field's cases. If every value of its type is valid, the invalid one has another type."""
    if invalid is None:
        invalid = 1 if isinstance(usual, (str, list)) else "text"
    return {"usual": usual, "zero": type(usual)(), "invalid": invalid, **more}


def mount(kind, source="", target="/x", **more):
    return [{"Type": kind, "Source": source, "Target": target, **more}]


def port(**more):
    return [{"TargetPort": 80, "PublishMode": "host", **more}]


def files(kind):
    def one(identity="@" + kind.upper(), name=kind.lower(), **file):
        return [{f"{kind}ID": identity, f"{kind}Name": name,
                 "File": {"Name": kind, "UID": "1", "GID": "2", "Mode": 0o440, **file}}]

    return field(one(), one(identity="missing"), absolute=one(Name="/etc/file"), mode_zero=one(Mode=0),
                 invalid_name=one(name="other"), invalid_twice=one() * 2, invalid_target=one(Name=""),
                 invalid_owner=one(UID="nobody"), no_owner=one(UID="", GID=""),
                 invalid_no_file=[{**one()[0], "File": None}])


def seccomp(mode, profile=b""):
    return {"Mode": mode, "Profile": base64.b64encode(profile).decode()}


CONTAINER = {
    "Image": field("@IMAGE", "Not A Name"),
    "Labels": field({"k": "v"}, reserved={"com.docker.swarm.task.name": "x"}, empty_key={"": "v"}),
    "Command": field(["sh", "-c", "exec sleep 1000"], missing=["/missing"]),
    "Args": {**field(["sleep", "999"]), "zero": ["sh", "-c", "exec sleep 1000", ""]},
    "Hostname": field("host", "{{.Unknown}}", template="h{{.Task.Slot}}", too_long="h" * 65),
    "Env": field(["A=b"], ["A={{"], twice=["A=1", "A=2"], no_value=["A"], empty=[""], no_name=["=x"],
                 template=["A={{.Task.Slot}}"]),
    "Dir": field("/tmp", "relative", new="/new/dir/"),
    "User": field("12:34", missing="missing"),
    "Groups": field(["56"], missing=["missing"]),
    "Privileges.CredentialSpec": field({"File": "file"}, {"File": "file", "Registry": "key"}),
    "Privileges.SELinuxContext": field({"Disable": True}, label={"Type": "container_t"}),
    "Privileges.Seccomp": field(seccomp("unconfined"), seccomp("other"), default=seccomp("default"),
                                custom=seccomp("custom", b'{"defaultAction":"SCMP_ACT_ALLOW"}'),
                                invalid_profile=seccomp("custom", b"{")),
    "Privileges.AppArmor": field({"Mode": "disabled"}, {"Mode": "other"}),
    "Privileges.NoNewPrivileges": field(True),
    "Init": field(True),
    "TTY": field(True),
    "OpenStdin": field(True),
    "ReadOnly": field(True),
    "Mounts": field(
        mount("volume", "data", ReadOnly=True, VolumeOptions={"NoCopy": True, "Labels": {"k": "v"}}), mount("other"),
        anonymous=mount("volume"), no_type=mount("", "@DIR"), upper_case=mount("BIND", "@DIR"),
        bind=mount("bind", "@DIR", Consistency="cached", BindOptions={"Propagation": "rprivate", "NonRecursive": True}),
        missing=mount("bind", "@DIR/missing"), tmpfs=mount("tmpfs", TmpfsOptions={"SizeBytes": MB, "Mode": 0o700}),
        template=mount("volume", "v{{.Task.Slot}}", "/x{{.Task.Slot}}"),
        invalid_target=mount("tmpfs", target="x"), invalid_root=mount("tmpfs", target="/"),
        invalid_twice=mount("tmpfs") * 2, invalid_source=mount("bind", "relative"),
        invalid_options=mount("tmpfs", VolumeOptions={}),
        invalid_propagation=mount("bind", "@DIR", BindOptions={"Propagation": "other"})),
    "StopSignal": field("SIGUSR1", "SIGNONE", number="9"),
    "StopGracePeriod": field(SECOND, -1),
    "Healthcheck.Test": field(["NONE"]),
    **{f"Healthcheck.{name}": field(SECOND, -1, invalid_short=1)
       for name in ("Interval", "Timeout", "StartPeriod", "StartInterval")},
    "Healthcheck.Retries": field(2, -1),
    "Hosts": field(["192.0.2.1 a"], ["text a"], aliases=["192.0.2.1 a b"], invalid_form=["a:192.0.2.1"],
                   ipv6=["2001:db8::1 a"], gateway=["host-gateway a"], spaces=[" 192.0.2.1  a"]),
    "DNSConfig.Nameservers": field(["192.0.2.1"], ["text"]),
    "DNSConfig.Search": field(["example.test"]),
    "DNSConfig.Options": field(["ndots:2"]),
    "Secrets": files("Secret"),
    "Configs": files("Config"),
    "Isolation": field("default", "other", upper_case="Default"),
    "Sysctls": field({"net.core.somaxconn": "99"}, missing={"net.missing": "1"}),
    "CapabilityAdd": field(["CAP_NET_ADMIN"], ["CAP_NONE"], short=["net_admin"]),
    "CapabilityDrop": field(["ALL"], ["CAP_NONE"]),
    "Ulimits": field([{"Name": "nofile", "Soft": 100, "Hard": 200}], [{"Name": "other", "Soft": 1, "Hard": 1}],
                     invalid_order=[{"Name": "nofile", "Soft": 200, "Hard": 100}]),
    "OomScoreAdj": field(10, 1001),
}

TASK = {
    **{f"Resources.{kind}.NanoCPUs": field(SECOND // 20, 1, invalid_negative=-1)
       for kind in ("Limits", "Reservations")},
    "Resources.Limits.MemoryBytes": field(64 * MB, 1, invalid_negative=-1),
    "Resources.Limits.Pids": field(50, unlimited=-1),
    "Resources.Reservations.MemoryBytes": field(32 * MB, 1, smallest=4 * MB, too_much=MB ** 3),
    "Resources.Reservations.GenericResources": field(
        [{"DiscreteResourceSpec": {"Kind": "gpu", "Value": 1}}],
        [{"NamedResourceSpec": {"Kind": "gpu", "Value": "a"}}]),
    "Resources": {"above_limit": {"Limits": {"MemoryBytes": 32 * MB}, "Reservations": {"MemoryBytes": 64 * MB}}},
    "RestartPolicy.Condition": field("on-failure", "always", upper_case="ANY"),
    "RestartPolicy.Delay": field(SECOND, -1),
    "RestartPolicy.MaxAttempts": field(2, -1),
    "RestartPolicy.Window": field(SECOND, -1),
    "Placement.Constraints": field(["node.role == manager"], ["node.role"], unmet=["node.role!=manager"],
                                   upper_case=["Node.Role==MANAGER"], unknown=["other==x"]),
    "Placement.Preferences": field([{"Spread": {"SpreadDescriptor": "node.labels.zone"}}], empty=[{}],
                                   unknown=[{"Spread": {"SpreadDescriptor": "other"}}]),
    "Placement.MaxReplicas": field(1, -1),
    "Placement.Platforms": field([{"OS": "linux"}], unmet=[{"OS": "windows"}], empty=[{}]),
    "ForceUpdate": field(3, -1),
    "Runtime": field("container", "other"),
    "PluginSpec": {"zero": None, "invalid": {"Name": "plugin"}},
    "NetworkAttachmentSpec": {"zero": None, "invalid": {"ContainerID": "x"}},
    "Networks": field([{"Target": "net", "Aliases": ["alias"]}], [{"Target": "missing"}], host=[{"Target": "host"}],
                      bridge=[{"Target": "bridge"}], invalid_local=[{"Target": "local"}],
                      invalid_ingress=[{"Target": "ingress"}], twice=[{"Target": "net"}] * 2),
    "LogDriver": field({"Name": "json-file", "Options": {"max-size": "1m"}},
                       {"Name": "json-file", "Options": {"x": "y"}},
                       none={"Name": "none"}, no_name={"Options": {"max-size": "1m"}}),
}

UPDATE = {
    "Parallelism": field(2, -1),
    "Delay": field(SECOND, -1),
    "FailureAction": field("continue", "other", rollback="rollback"),
    "Monitor": field(SECOND, -1),
    "MaxFailureRatio": field(0.5, 1.5),
    "Order": field("start-first", "other"),
}

SERVICE = {
    "Name": field("a_b-C", "a.b", longest="n" * 63, invalid_long="n" * 64),
    "Labels": field({"k": "v"}),
    "Mode": field({"Global": {}}, {"Global": {}, "Replicated": {}}, no_count={"Replicated": {}},
                  no_tasks={"Replicated": {"Replicas": 0}}, invalid_count={"Replicated": {"Replicas": -1}},
                  job={"ReplicatedJob": {}}, global_job={"GlobalJob": {}},
                  job_counts={"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 3}},
                  job_total={"ReplicatedJob": {"TotalCompletions": 3}}),
    **{f"{kind}.{name}": cases for kind in ("UpdateConfig", "RollbackConfig") for name, cases in UPDATE.items()},
    "EndpointSpec.Mode": field("dnsrr", "other", vip="vip"),
    "EndpointSpec.Ports": field(
        port(Name="web", Protocol="udp"), port(Protocol="other"), fixed=port(PublishedPort=8080),
        upper_case=port(Protocol="UDP", PublishMode="HOST"), invalid_target=port(TargetPort=65536),
        invalid_published=port(PublishedPort=65536), invalid_twice=port(PublishedPort=8081) * 2,
        invalid_ingress=port(PublishMode="ingress")),
}

FIELDS = {**SERVICE, **{f"TaskTemplate.{name}": cases for name, cases in TASK.items()},
          **{f"TaskTemplate.ContainerSpec.{name}": cases for name, cases in CONTAINER.items()}}
