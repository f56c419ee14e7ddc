"""
Compares whole inspect and list documents with those of dockerd 26.1.

Both daemons get the same requests. Shoal must have every member that Docker has, with the same value. It may have
further members, and it may fill a string, list or map that Docker leaves empty. The manual lists all other differences.
"""

import io
import json
import re
import tarfile
import time

import needs
import pytest
from apilib import call, get, request
from differences import unexplained
from enginelib import IMAGE
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.peers]

V = "/v1.45"  # the newest version of dockerd 26.1

# Members whose values differ between two runs of one daemon. They must be empty in both daemons or in neither.
VARYING = re.compile(r"""(?x) \.( Pid | PID | Index | time | timeNano | Created | Status | Hostname | Mountpoint
    | \w+Path | SandboxKey | IPAddress | MacAddress | Worker | Manager | TrustRoot | CertIssuer\w+
    | DockerVersion | EngineVersion | execDuration )$""")
IDS = re.compile(r'(?<!": )' r"\b([0-9a-f]{64}|[0-9a-z]{25}|[0-9a-f]{12})\b")  # but no JSON number
TIMES = re.compile(r"\b2\d{3}-\d\d-\d\dT[\d:.]+(Z|[+-][\d:]+)")


def normal(document, daemon):
    """Replaces IDs, times and the daemon's directory with constants."""
    text = json.dumps(document).replace(str(daemon.root), "ROOT")
    return json.loads(IDS.sub("ID", TIMES.sub("TIME", text)))


def differences(ours, theirs, path):
    if isinstance(ours, dict) and isinstance(theirs, dict):
        for key in sorted({*ours, *theirs}):
            if key not in ours:
                yield f"{path}.{key}", "missing", theirs[key]
            elif key in theirs:
                yield from differences(ours[key], theirs[key], f"{path}.{key}")
    elif isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
        for one, other in zip(ours, theirs):
            yield from differences(one, other, path)
    elif theirs in (None, "", [], {}):
        if theirs is not None and type(ours) is not type(theirs):
            yield path, ours, theirs
    elif VARYING.search(path) and isinstance(ours, (str, int)) and not re.search(r"(State|Health)\.Status$", path):
        if bool(ours) != bool(theirs):
            yield path, ours, theirs
    elif ours != theirs:
        yield path, ours, theirs


def by_name(items, key="Name"):
    return {str(item[key]): item for item in items}


def container(d, name, **config):
    call(d, "POST", f"{V}/containers/create?name={name}", {"Image": IMAGE, "Cmd": ["sleep", "1000"], **config})


def containers(d):
    call(d, "POST", f"{V}/networks/create", {"Name": "net", "IPAM": {"Config": [{"Subnet": "10.7.0.0/24"}]}})
    container(d, "created")
    container(d, "plain")
    container(d, "exited", Cmd=["sh", "-c", "exit 3"])
    container(
        d, "full", Env=["A=b"], Labels={"k": "v"}, User="nobody", WorkingDir="/tmp",
        ExposedPorts={"80/tcp": {}, "81/udp": {}},
        Volumes={"/anonymous": {}}, StopSignal="SIGKILL", Healthcheck={"Test": ["CMD", "true"], "Interval": 10 ** 12},
        HostConfig={"NetworkMode": "net", "Memory": 64 << 20, "NanoCpus": 10 ** 8, "CapAdd": ["NET_ADMIN"],
                    "PortBindings": {"80/tcp": [{"HostIp": "127.0.0.1", "HostPort": "8080"}]},
                    "Binds": ["named:/named:ro"], "Tmpfs": {"/run": "size=1m"}, "RestartPolicy": {"Name": "always"},
                    "Mounts": [{"Type": "bind", "Source": str(d.root / "daemon.json"), "Target": "/bound"},
                               {"Type": "volume", "Source": "mounted", "Target": "/mounted"},
                               {"Type": "tmpfs", "Target": "/scratch"}]},
        NetworkingConfig={"EndpointsConfig": {
            "net": {"Aliases": ["alias"], "IPAMConfig": {"IPv4Address": "10.7.0.9"}}}})
    for name in ("plain", "exited", "full"):
        call(d, "POST", f"{V}/containers/{name}/start")
    call(d, "POST", f"{V}/containers/exited/wait")
    found = {name: get(d, f"{V}/containers/{name}/json") for name in ("created", "plain", "exited", "full")}
    found["list"] = by_name(get(d, f"{V}/containers/json?all=1"), "Names")
    for one in [found["full"], found["list"]["['/full']"]]:
        one["Mounts"] = by_name(one["Mounts"], "Destination")
    found["list"]["['/full']"]["Ports"].sort(key=str)

    run = call(d, "POST", f"{V}/containers/plain/exec", {"Cmd": ["sh", "-c", "exit 2"], "AttachStdout": True})["Id"]
    found["exec.created"] = get(d, f"{V}/exec/{run}/json")
    request(d, "POST", f"{V}/exec/{run}/start", {})
    wait_for("the exec exits", lambda: get(d, f"{V}/exec/{run}/json")["ExitCode"])
    found["exec.exited"] = get(d, f"{V}/exec/{run}/json")
    found["volume"] = get(d, f"{V}/volumes/named")
    found["volumes"] = by_name(get(d, f"{V}/volumes")["Volumes"])
    found["networks"] = by_name(get(d, f"{V}/networks"))
    found.update({f"network.{name}": get(d, f"{V}/networks/{name}") for name in ("net", "bridge", "host", "none")})
    d.docker("rm", "-fv", "created", "plain", "exited", "full")
    d.docker("volume", "rm", "named", "mounted")
    d.docker("network", "rm", "net")
    return found


def images(d):
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.addfile(tarfile.TarInfo("file"))
    request(d, "POST", f"{V}/images/create?fromSrc=-&repo=imported&changes=ENV+A%3Db", archive.getvalue())
    request(d, "POST", f"{V}/images/create?fromSrc=-&repo=empty", b"")
    container(d, "source", Cmd=["touch", "/tmp/new"], Env=["A=b"], Labels={"k": "v"}, AttachStdout=True)
    call(d, "POST", f"{V}/containers/source/start")
    call(d, "POST", f"{V}/containers/source/wait")
    call(d, "POST", f"{V}/commit?container=source&repo=committed&author=me&comment=why")
    found = {}
    for kind, name in {"loaded": IMAGE, "imported": "imported", "empty": "empty", "committed": "committed"}.items():
        found[kind] = get(d, f"{V}/images/{name}/json")
        found[f"history.{kind}"] = get(d, f"{V}/images/{name}/history")
    found["old"] = get(d, "/v1.41/images/committed/json")
    found["old.loaded"] = get(d, f"/v1.41/images/{IMAGE}/json")
    found["list"] = by_name(get(d, f"{V}/images/json"), "RepoTags")
    found["old.list"] = by_name(get(d, "/v1.41/images/json"), "RepoTags")
    d.docker("rm", "source")
    d.docker("rmi", "imported", "empty", "committed")
    return found


def events(d):
    since = time.time()
    d.docker("network", "create", "net")
    d.docker("volume", "create", "data")
    d.docker("run", "-d", "--name", "one", "--label", "k=v", "--network", "net", "-v", "data:/data", IMAGE,
             "sleep", "1000")
    for command in ("exec one sleep 0", "pause one", "unpause one", "update --cpu-shares 100 one", "rename one two",
                    "commit two made", "kill two", "wait two", "rm two",
                    "tag made other", "rmi other made", "volume rm data", "network rm net"):
        d.docker(*command.split())
    return events_since(d, since)


def events_since(d, since):
    """Returns the first event of each type and action."""
    lines = request(d, "GET", f"{V}/events?since={since:.6f}&until={time.time():.6f}").data.splitlines()
    return {f"{e['Type']}.{e['Action']}": e for e in map(json.loads, reversed(lines))}


def swarm_objects(d):
    d.docker("swarm", "init", "--advertise-addr", "127.0.0.1", "--listen-addr", "127.0.0.1:2377")
    since = time.time()
    secret = call(d, "POST", f"{V}/secrets/create", {"Name": "secret", "Data": "eA==", "Labels": {"k": "v"}})["ID"]
    config = call(d, "POST", f"{V}/configs/create", {"Name": "config", "Data": "eA=="})["ID"]
    call(d, "POST", f"{V}/networks/create",
         {"Name": "overlay", "Driver": "overlay", "IPAM": {"Config": [{"Subnet": "10.8.0.0/24"}]}})
    file = {"Name": "file", "UID": "0", "GID": "0", "Mode": 0o444}
    spec = {"Image": IMAGE, "Args": ["sleep", "1000"], "StopSignal": "SIGKILL"}
    call(d, "POST", f"{V}/services/create", {"Name": "plain", "TaskTemplate": {"ContainerSpec": spec}})
    call(d, "POST", f"{V}/services/create", {
        "Name": "full", "Labels": {"k": "v"}, "Mode": {"Global": {}}, "UpdateConfig": {"Parallelism": 2},
        "EndpointSpec": {"Mode": "dnsrr", "Ports": [{"TargetPort": 80, "PublishedPort": 8081, "PublishMode": "host"}]},
        "TaskTemplate": {
            "Networks": [{"Target": "overlay", "Aliases": ["alias"]}], "RestartPolicy": {"Condition": "on-failure"},
            "Resources": {"Limits": {"MemoryBytes": 64 << 20}}, "Placement": {"Constraints": ["node.role==manager"]},
            "ContainerSpec": {**spec, "Mounts": [{"Source": "data", "Target": "/data", "Type": "volume"}],
                              "Secrets": [{"SecretID": secret, "SecretName": "secret", "File": file}],
                              "Configs": [{"ConfigID": config, "ConfigName": "config", "File": file}]}}})
    call(d, "POST", f"{V}/services/create", {
        "Name": "job", "Mode": {"ReplicatedJob": {}}, "TaskTemplate": {"ContainerSpec": {**spec, "Args": ["true"]}}})
    found = {}
    for name, state in {"plain": "running", "full": "running", "job": "complete"}.items():
        path = f'{V}/tasks?filters={{"service":["{name}"]}}'
        wait_for(f"{name} is {state}", lambda: [t for t in get(d, path) if t["Status"]["State"] == state], 60,
                 show=lambda: json.dumps([t["Status"] for t in get(d, path)]))
        found[f"task.{name}"] = get(d, path)[0]
        found[f"service.{name}"] = get(d, f"{V}/services/{name}")
        found[f"defaults.{name}"] = get(d, f"{V}/services/{name}?insertDefaults=1")
    plain = found["task.plain"]["Status"]["ContainerStatus"]["ContainerID"]
    found["container"] = get(d, f"{V}/containers/{plain}/json")
    found["statuses"] = {s["Spec"]["Name"]: s["ServiceStatus"] for s in get(d, f"{V}/services?status=1")}
    found.update({name: get(d, f"{V}/{name}") for name in ("swarm", "nodes", "secrets", "configs", "networks/overlay")})
    found["info"] = get(d, f"{V}/info")["Swarm"]
    d.docker("service", "rm", "plain", "full", "job")
    found["events"] = {key: e for key, e in events_since(d, since).items() if e["scope"] == "swarm"}
    d.docker("swarm", "leave", "--force")
    return found


@pytest.mark.parametrize("collect", [containers, images, events, swarm_objects])
def test_the_documents_are_dockers(daemon, dockerd, collect):
    ours, theirs = (normal(collect(d), d) for d in (daemon, dockerd))
    found = unexplained("API documents", differences(ours, theirs, collect.__name__))
    assert not found, "\n".join(found)
