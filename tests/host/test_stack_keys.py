"""Each key of a Compose file takes effect on a deployed stack, or is refused by name.

The keys are those of the Compose schema. A case deploys a base file, changes one key and deploys again. A container's
settings are read from the running container, because a specification can hold what no node applies.
"""

import collections
import json
import platform
import re

import needs
import pytest
import scopelib
from composekeys import row_of, schema_paths
from enginelib import IMAGE
from referencelib import needs_yaml

pytestmark = [*needs.ENGINE, needs_yaml, pytest.mark.slow]
MOUNTS = ["volume", "bind", "tmpfs", "image"]
FILES = {"a.env": "A=1\n", "b.env": "B='2'\n", "value.txt": "other", "other.yaml": "services: {t: {tty: true}}",
         "common.yaml": "services: {t: {init: false}, u: {tty: true}}",
         "more.yaml": f"services: {{more: {{image: '{IMAGE}', deploy: {{replicas: 0}}}}}}"}
# An error about a wrong type would name the key too, but would show nothing.
REFUSAL = re.compile("not supported|not implemented|cannot change|cannot be used with|only updates to Labels|"
                     "exactly one of|cannot be specified|overlaps|remove the mode|unknown key|must be .spread|"
                     "set mem_limit")

# The new value of each key, by the longest matching end of its path. Other keys are unsupported, and get "x".
VALUES = {
    **dict.fromkeys(["init", "tty", "stdin_open", "read_only", "privileged", "nocopy", "create_host_path", "disable",
                     "internal", "attachable", "enable_ipv6", "external", "depends_on.n.restart"], True),
    **dict.fromkeys(["required", "enable_ipv4"], False),
    **dict.fromkeys(["parallelism", "max_attempts", "retries", "replicas", "scale", "max_replicas_per_node", "value",
                     "oom_score_adj", "uid", "gid", "user"], 2),
    **dict.fromkeys(["pids", "pids_limit", "soft", "hard", "ports.target"], 500),
    **dict.fromkeys(["delay", "monitor", "window", "interval", "timeout", "start_period", "start_interval",
                     "stop_grace_period"], "1s"),
    **dict.fromkeys(["memory", "mem_limit", "mem_reservation", "shm_size", "size"], "32m"),
    **dict.fromkeys(["cpus", "max_failure_ratio"], 0.5),
    **dict.fromkeys(["labels", "driver_opts", "options", "a.environment"], {"k": "v"}),
    **dict.fromkeys(["target", "working_dir"], "/other"),
    **dict.fromkeys(["cap_add", "cap_drop"], ["KILL", "SYS_NICE"]),
    **dict.fromkeys(["aliases", "dns_search", "profiles"], ["other"]),
    "deploy.mode": "global", "endpoint_mode": "dnsrr", "failure_action": "continue", "order": "start-first",
    "restart_policy.condition": "on-failure", "restart": "on-failure", "n.condition": "service_healthy",
    "constraints": ["node.role==manager"], "spread": "node.labels.zone", "mode": 0o400, "ports.mode": "ingress",
    "published": 8081, "protocol": "udp", "host_ip": "127.0.0.1", "command": ["sleep", "999"], "entrypoint": ["env"],
    "test": ["CMD", "sleep", "0"], "dns": ["127.0.0.2"], "dns_opt": ["ndots:2"], "extra_hosts": ["other:127.0.0.3"],
    "a.image": IMAGE + "-2", "group_add": ["7"], "logging.driver": "none", "logging.options": {"max-size": "1m"},
    "security_opt": ["no-new-privileges"], "sysctls": {"net.core.somaxconn": 99}, "stop_signal": "SIGINT",
    "a.tmpfs": ["/scratch"], "userns_mode": "host", "isolation": "process", "env_file.path": "b.env", "format": "raw",
    "label_file": ["a.env"], "extends.service": "u", "extends.file": "other.yaml", "devices.source": "/dev/zero",
    "devices.target": "/dev/other", "permissions": "r", "configs.source": "m", "secrets.source": "m",
    "volumes.source": "m", "volumes.type": "tmpfs", "consistency": "cached", "propagation": "rslave",
    "recursive": "disabled", "selinux": "z", "subpath": "bin", "networks.n.driver": "macvlan",
    "volumes.n.driver": "plugin", "volumes.n.driver_opts": {"type": "tmpfs", "device": "tmpfs"},
    "subnet": "10.77.0.0/24", "ip_range": "10.66.0.0/25", "gateway": "10.66.0.9", "aux_addresses": {"k": "10.66.0.8"},
    "n.name": "other-name", "external.name": "shared", "file": "value.txt", "n.environment": "VALUE",
    "template_driver": "golang", "include": ["more.yaml"], "version": "3.9",
    "cpu_quota": 50000, "cpu_period": 50000, "mem_swappiness": 10, "memswap_limit": "128m",
    "links": ["n:other"], "external_links": ["outside:other"],
    "a.platform": f"linux/{platform.machine()}",
}

# The keys that rightly change nothing.
WITHOUT_EFFECT = {
    "version": "the Compose specification calls it obsolete",
    "name": "the request names the stack",
    "services.a.depends_on.n.restart": "it applies when the dependency gets new tasks",
    "services.a.env_file.required": "the file exists",
    "services.a.volumes.bind.selinux": "its values ask for nothing without SELinux",
    "services.a.expose": "services on a network reach all of each other's ports",
    "services.a.ports.app_protocol": "it is a hint that nothing acts on",
    "services.a.pull_refresh_after": "each deployment resolves the tag again",
    "services.a.(attach|develop.*)": "it concerns only a command of Compose",
}
EFFECTIVE_ELSEWHERE = {"name", "services.a.depends_on.n.restart", "services.a.env_file.required"}

# The keys for which a warning is enough.
WARNED = {
    "services.a.build.*": "as with Compose, the image is built only on request",
    "services.a.mem_swappiness": "it applies only on nodes with cgroup v1",
    "services.a.(profiles|volumes.source)": "it applies, and leaves an object unused",
    "volumes.n.external.*": "the tasks wait for the volume",
    "volumes.n.labels|services.a.volumes.volume.labels": "they apply where the volume is created",
}


def base_file(directory):
    sleeper = {"image": IMAGE, "command": ["sleep", "1000"], "stop_grace_period": "0s",
               "deploy": {"update_config": {"monitor": "1ms"}}}
    return {
        "services": {"n": sleeper, "a": {
            **sleeper, "hostname": "a", "extends": {"service": "t", "file": "common.yaml"},
            "env_file": [{"path": "a.env"}, {"path": "b.env"}], "networks": {"n": {}},
            "depends_on": {"n": {"condition": "service_started"}}, "devices": [{"source": "/dev/null"}],
            "ports": [{"target": 80, "published": 8080, "mode": "host"}], "logging": {"driver": "json-file"},
            "secrets": [{"source": "n"}], "configs": [{"source": "n"}], "ulimits": {"n": {"soft": 400, "hard": 600}},
            "volumes": [{"type": "volume", "source": "n", "target": "/usr/volume"},
                        {"type": "bind", "source": str(directory), "target": "/bind"},
                        {"type": "tmpfs", "target": "/tmpfs"}, {"type": "image", "source": IMAGE, "target": "/image"},
                        {"type": "volume", "source": "m", "target": "/m"}],
            "healthcheck": {"interval": "100ms"},
            "deploy": {"update_config": {"monitor": "1ms"}, "resources": {"reservations": {
                "generic_resources": [{"discrete_resource_spec": {"kind": "unit", "value": 1}}]}}}}},
        "networks": {"n": {"ipam": {"config": [{"subnet": "10.66.0.0/24"}]}}},
        "volumes": {"n": {}, "m": {}},
        "secrets": {"n": {"content": "one"}, "m": {"content": "two"}},
        "configs": {"n": {"content": "one"}, "m": {"content": "two"}}}


def leaves():
    """Returns the path of each key that has no keys below it."""
    paths = schema_paths()
    return [path for path in paths if not any(other[:len(path)] == path != other for other in paths)]


def unknown_keys():
    """Returns a path with an unknown key for each map that has keys of its own."""
    return sorted({(*path[:i], "misspelt") for path in leaves() for i, step in enumerate(path)
                   if step not in (0, "a", "n")}, key=str)


def pruned(node):
    """Drops empty values, so that a section without effective keys is no change."""
    if isinstance(node, dict):
        return {key: value for key, value in zip(node, map(pruned, node.values())) if value}
    return list(map(pruned, node)) if isinstance(node, list) else node


def name_of(path):
    return ".".join(step for step in path if step != 0)


def changed(file, path):
    """Returns a copy of the file with a new value for one key."""
    ends = [end for end in VALUES if f".{name_of(path)}".endswith(f".{end}")]
    node = ret = json.loads(json.dumps(file))
    for step, below in zip(path, path[1:]):
        if step == 0:
            step = MOUNTS.index(below) if path[2] == "volumes" and below in MOUNTS else 0
            step = -1 if path[2] == "env_file" and below == "format" else step
        elif not node.get(step) or node[step] is True:
            node[step] = [{}] if below == 0 else {}
        node = node[step]
    node[path[-1]] = VALUES[max(ends, key=len)] if ends else "x"
    return ret


def with_externals(file):
    for section in "networks", "volumes", "secrets", "configs":
        file[section]["n"] = {"external": True, "name": "outside"}


def with_unused_objects(file):
    del file["services"]["a"]["networks"], file["services"]["a"]["volumes"]


# In some files, one key can make another ineffective. Each row has an edit of the base file and the keys to change.
VARIANTS = {
    "plain": (lambda file: None, ".*"),
    "external": (with_externals, r"(networks|volumes|secrets|configs)\.n\.(?!name|external).*"),
    "unused": (with_unused_objects, r"(networks|volumes)\.n\.(?!external).*"),
}


class Stack:
    def __init__(self, caller, name):
        self.caller, self.name = caller, name

    def deploy(self, file, query=""):
        text = json.dumps(file).replace('"ulimits": {"n"', '"ulimits": {"nofile"')
        status, body = self.caller.ask("PUT", f"/stacks/{self.name}?resolve-image=never&{query}",
                                       {"Files": {**FILES, "compose.yaml": text}, "Variables": {"VALUE": "other"}})
        return status, json.loads(body)

    def objects(self):
        """Returns what the managers apply themselves."""
        found = [self.caller.get(f"/{kind}") for kind in ("secrets", "configs")]
        found.append(sorted(network["Id"] for network in self.caller.get("/networks", scope=["swarm"])))
        for service in self.caller.get("/services", label=[f"com.docker.stack.namespace={self.name}"]):
            spec, task = service["Spec"], service["Spec"].pop("TaskTemplate")
            found.append([spec, task.get("Resources", {}).get("Reservations"),
                          *map(task.get, ("Placement", "RestartPolicy", "Networks")),
                          *map(task["ContainerSpec"].get, ("Secrets", "Configs"))])
        return pruned(found)

    def container(self, file):
        """Waits for the file's task, and returns its container without what differs between any two."""
        status, result = self.deploy(file, "wait=1&progress=0&progress-timeout=25")
        if status != 200:
            return result["message"]
        task, = self.caller.get("/tasks", service=[f"{self.name}_a"], **{"desired-state": ["running"]})
        container = self.caller.get(f"/containers/{task['Status']['ContainerStatus']['ContainerID']}/json")
        for mount in container["HostConfig"].get("Mounts", []):
            for applied_only_once in "Labels", "DriverConfig":
                mount.get("VolumeOptions", {}).pop(applied_only_once, None)
        if container["Config"]["Healthcheck"].get("Test", [""])[0] == "NONE":
            container["Config"]["Healthcheck"] = "disabled"
        text = json.dumps(pruned([container["Config"], container["HostConfig"]]))
        return json.loads(text.replace(task["ID"], "").replace(container["Id"], ""))


def outcome(stack, base, base_container, path):
    status, before = stack.deploy(base, "prune=1")
    assert status == 200, before
    objects, file = stack.objects(), changed(base, path)
    status, result = stack.deploy(file)
    keys = "|".join(re.sub("s$", "s?", step) for step in path[2:] or path if step not in (0, "n"))
    unused = f"the {path[0][:-1]} n is not created"
    naming = [m["Message"] for m in result.get("Errors") or result["Warnings"]
              if re.search(rf"\b({keys})\b", m["Message"], re.I) or unused in m["Message"]]
    if status != 200 and (path[0], path[-1]) == ("volumes", "name") and "would leave its data" in result["message"]:
        return "refused"
    if status != 200:
        return "refused" if any(map(REFUSAL.search, naming)) else f"unclear: {result['message']}"
    if stack.objects() != objects:
        return "applied"
    if set(naming) - {m["Message"] for m in before["Warnings"] if unused not in m["Message"]}:
        return "warned"
    container = stack.container(file)
    if isinstance(container, str):
        return "refused" if re.search(keys, container, re.I) else f"unclear: {container}"
    return "applied" if container != base_container else "ignored"


def permitted(variant, key):
    if re.fullmatch("|".join(WITHOUT_EFFECT), key) or (variant, key) == ("external", "networks.n.attachable"):
        return ["ignored"]
    return ["applied", "refused", *["warned"] * bool(variant == "unused" or re.fullmatch("|".join(WARNED), key))]


@pytest.fixture(scope="module")
def caller(tmp_path_factory):
    with scopelib.manager(tmp_path_factory.mktemp("keys"), "--allow-privileged-tasks", "--allow-task-device=/dev/null",
                          "--allow-task-device=/dev/zero", "--node-generic-resource=unit=9") as host:
        made = scopelib.Caller(host, path=host.sock)
        host.docker("tag", IMAGE, VALUES["a.image"])
        for name in "outside", "shared", "n":
            made.post("/networks/create", {"Name": name, "Driver": "overlay"})
            for kind in "secrets", "configs":
                made.post(f"/{kind}/create", {"Name": name, "Data": "eA=="})
        made.post("/volumes/create", {"Name": "outside"})
        yield made


@pytest.mark.parametrize("variant", VARIANTS)
def test_a_changed_key_is_applied_or_refused(caller, tmp_path, variant):
    stack, base, (edit, selection) = Stack(caller, variant), base_file(tmp_path), VARIANTS[variant]
    edit(base)
    try:
        status, result = stack.deploy(base)
        assert status == 201, result
        container = stack.container(base)
        assert not isinstance(container, str), container
        outcomes = {name_of(path): outcome(stack, base, container, path)
                    for path in leaves() + unknown_keys() if re.fullmatch(selection, name_of(path))}
        assert stack.container(changed(base, ("services", "a", "tty"))) != container == stack.container(base)
    finally:
        caller.ask("DELETE", f"/stacks/{variant}")
    print(variant, dict(collections.Counter(result.split(":")[0] for result in outcomes.values())))
    faults = [f"{key}: {result}" for key, result in outcomes.items() if result not in permitted(variant, key)]
    assert not faults, "\n".join(faults)
    if variant == "plain":
        ignored = {key for key, result in outcomes.items() if result == "ignored" and "misspelt" not in key}
        documented = {name_of(path) for path in leaves() if row_of(path)[1] == "Ignored"}
        assert ignored == documented | EFFECTIVE_ELSEWHERE, "docs/reference/compose.md lists other keys as ignored"
