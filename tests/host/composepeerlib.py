"""Runs one Compose file with Compose on dockerd and as a stack on Shoal, and reports what each container sees.

A second file replaces each service's image and process with an idle BusyBox, so any project can be compared.
"""

import json
import os
import re
import subprocess

import outside
from enginelib import BUILD, IMAGE
from waiting import wait_for

# Each line of output is "KIND<tab>NAME<tab>VALUE". The arguments are mount targets, "--", and names to resolve.
PROBE = r"""
row() { printf '%s\t%s\t%s\n' "$@"; }
row user id "$(id -u):$(id -g):$(id -G | tr ' ' '\n' | sort -nu | xargs)"
row user directory "$PWD"
row name hostname "$(hostname)"
grep -E '^(Cap(Eff|Bnd)|NoNewPrivs|Seccomp):' /proc/self/status | while read -r k v; do row user "$k" "$v"; done
sed 1d /proc/self/limits | while IFS= read -r line; do
    row limit "$(echo "$line" | cut -c1-25 | xargs)" "$(echo "$line" | cut -c26- | xargs)"
done
for f in memory.max memory.swap.max cpu.max pids.max memory/memory.limit_in_bytes cpu/cpu.cfs_quota_us pids/pids.max; do
    [ -r /sys/fs/cgroup/$f ] && row limit $f "$(cat /sys/fs/cgroup/$f)"
done
awk '$2 !~ "^/(proc|sys)" && $2 != "/sbin/docker-init" && $2 != "/usr/sbin/docker-init" {
    size = match($4, /size=[0-9a-z]+/) ? substr($4, RSTART, RLENGTH) : ""
    printf "mount\t%s\t%s %s\n", $2, substr($4, 1, 2), $2 ~ "^/run/secrets" ? "" : size }' /proc/mounts
while [ "$1" != -- ]; do
    row content "$1" "$(stat -c '%F %u:%g %a' "$1") $( (ls -A "$1/" || cat "$1") 2>/dev/null | md5sum | cut -c1-8)"
    shift
done
shift
for name; do
    { tr '\t' ' ' </etc/hosts | tr ' ' '\n' | grep -qxF "$name" || nslookup -type=a "$name." | grep -q ^Name:; } \
        2>/dev/null && row name "$name" resolves
done
"""


def _run(argv, file, env):
    done = subprocess.run(argv, cwd=file.parent, env={"PATH": os.environ["PATH"], **env}, capture_output=True,
                          text=True, timeout=180, check=False)
    assert done.returncode == 0, (argv, done.stderr)
    return done.stdout


def _stand_in(services):
    """Returns the text of the overriding file. Names that are unknown go to a closed port of the container."""
    lines = ["services:"]
    for name, service in services.items():
        started = {other: {"condition": "service_started"} for other in service.get("depends_on", {})}
        values = {"image": IMAGE, "entrypoint": ["sleep", "100000"], "stop_grace_period": "0s", "depends_on": started}
        lines += [f"  {json.dumps(name)}:", *(f"    {key}: {json.dumps(value)}" for key, value in values.items()),
                  "    healthcheck: !override {disable: true}", "    dns: !override [127.0.0.1]",
                  *(f"    {key}: !reset null" for key in ("build", "command", "platform", "ports", "pull_policy"))]
    return "\n".join(lines) + "\n"


def _names(services):
    for name, service in services.items():
        yield from (name, service.get("container_name"), service.get("hostname"))
        yield from (link.split(":")[-1] for link in service.get("links", []))
        yield from (re.split("[:=]", host)[0] for host in service.get("extra_hosts", []))
        for network in service.get("networks", {}).values():
            yield from (network or {}).get("aliases", [])


def _targets(service):
    yield from (mount["target"] for mount in service.get("volumes", []))
    yield from (path.split(":")[0] for path in service.get("tmpfs", []))
    for kind, directory in ("secrets", "/run/secrets"), ("configs", "/"):
        yield from (os.path.join(directory, item.get("target", item["source"])) for item in service.get(kind, []))


def _view(engine, label, service, names):
    path = "/containers/json?filters=" + json.dumps({"label": label}, separators=(",", ":"))
    container = wait_for(f"a container with {label}", lambda: engine.call("GET", path))[0]["Id"]
    output = engine.docker("exec", container, "sh", "-c", f"{PROBE}\necho ENV; cat /proc/self/environ", "sh",
                           *_targets(service), "--", *names)
    rows, variables = output.split("\nENV\n", 1)
    view = {f"{kind} {name}": value.strip() for kind, name, value in (row.split("\t") for row in rows.splitlines())}
    view.update((f"variable {name}", value) for name, _, value in (v.partition("=") for v in variables.split("\0")))
    return {key: value.replace(container[:12], "ID") for key, value in view.items()}


def views(dockerd, shoald, file, project, env):
    """Returns what each service's container sees under Compose, and what it sees in a stack."""
    compose = [outside.docker_plugin("compose"), "-p", project, "-f", file]
    compose_env = {**env, "DOCKER_HOST": f"unix://{dockerd.sock}"}
    shoal = [BUILD / "bin/shoal", "-H", f"unix://{shoald.sock}", "stack"]
    services = json.loads(_run([*compose, "config", "--format=json"], file, compose_env))["services"]
    services = {name: service for name, service in services.items() if service.get("deploy", {}).get("replicas", 1)}
    names = sorted(set(filter(None, _names(services))))
    override = file.with_name("stand-in.yaml")
    override.write_text(_stand_in(services))
    try:
        # Shoal is first, because Compose creates the missing sources of bind mounts.
        _run([*shoal, "deploy", "--resolve-image=never", "-c", file, "-c", override, project], file, env)
        ours = {name: _view(shoald, [f"com.docker.swarm.service.name={project}_{name}"], service, names)
                for name, service in services.items()}
        _run([*compose, "-f", override, "up", "--detach", "--pull=never"], file, compose_env)
        theirs = {name: _view(dockerd, [f"com.docker.compose.project={project}", f"com.docker.compose.service={name}"],
                              service, names) for name, service in services.items()}
    finally:
        shoald.run("stack", "rm", project)
        _run([*compose, "-f", override, "down", "--volumes"], file, compose_env)
    return theirs, ours


def differences(theirs, ours):
    """Returns {"SERVICE: KIND NAME": (under Compose, in a stack)}."""
    return {f"{name}: {key}": (theirs[name].get(key), ours[name].get(key)) for name in theirs
            for key in sorted({*theirs[name], *ours[name]}) if theirs[name].get(key) != ours[name].get(key)}
