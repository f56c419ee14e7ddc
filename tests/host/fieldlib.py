"""Runs a container with given fields on one engine, and records all that a client or the container can observe."""

import json
import re
from pathlib import Path

from apilib import call, get, request
from enginelib import IMAGE
from fieldcases import CONFIG
from insidelib import PROBE

V = "/v1.45"  # the newest version of dockerd 26.1

EFFECTS = r"""
for file in memory/memory.limit_in_bytes memory/memory.soft_limit_in_bytes memory/memory.memsw.limit_in_bytes \
            memory/memory.swappiness memory/memory.oom_control cpu/cpu.shares cpu/cpu.cfs_period_us \
            cpu/cpu.cfs_quota_us pids/pids.max devices/devices.list blkio/blkio.throttle.read_bps_device \
            blkio/blkio.throttle.write_bps_device blkio/blkio.throttle.read_iops_device \
            blkio/blkio.throttle.write_iops_device \
            memory.max memory.low memory.swap.max cpu.max pids.max io.max; do
    [ -r /sys/fs/cgroup/$file ] && while read -r line; do echo "resource.${file#*/} $line"; done </sys/fs/cgroup/$file
done
grep _allowed_list /proc/$$/status | sed 's/^/status./; s/:/ /'
echo process.arguments "$@"
echo process.domain $(cat /proc/sys/kernel/domainname)
echo process.mac $(grep -s :00:00:00:07 /sys/class/net/eth0/address)
[ -t 1 ] && echo process.terminal $(stty size)
"""


def prepare(engine):
    """Creates the image `probe` and the objects that the cases refer to."""
    (engine.root / "dir").mkdir()
    (engine.root / "probe").write_text("exec 2>/dev/null" + EFFECTS + PROBE)
    engine.docker("create", "--name", "stopped", "--ipc", "shareable", IMAGE, "sh", "/probe")
    engine.docker("cp", str(engine.root / "probe"), "stopped:/probe")
    engine.docker("commit", "stopped", "probe")
    engine.docker("network", "create", "net")
    engine.docker("run", "-d", "--name", "donor", "--ipc", "shareable", "-v", "/given", IMAGE, "sleep", "10000")


def placeholders(engine):
    disk = min(path for path in Path("/dev").iterdir() if path.is_block_device())
    return {"@DIR": f"{engine.root}/dir", "@DATA": f"{engine.root}/data", "@CGROUP": f"/{engine.cgroup}",
            "@DISK": str(disk)}


def create_body(engine, fields):
    body = {"Image": "probe", "Cmd": ["sh", "/probe"], "HostConfig": {"NetworkMode": "none"}}
    for name, value in fields.items():
        (body if name in CONFIG else body["HostConfig"])[name] = value
    known = placeholders(engine)
    return json.loads(re.sub("@[A-Z]+", lambda found: known[found[0]], json.dumps(body)))


def settings_of(engine, name):
    """Returns the parts of the inspect document that follow from the request."""
    found = get(engine, f"{V}/containers/{name}/json")
    return {**{key: found[key] for key in ("Path", "Args", "Config", "HostConfig")},
            "Mounts": {mount["Destination"]: mount for mount in found["Mounts"]}}


def post(engine, step, path, body, seen):
    """Records the status and any message under the step's name, and returns whether the request succeeded."""
    response = request(engine, "POST", V + path, body)
    document = json.loads(response.data or "{}")
    seen[step] = response.status
    seen["messages"][step] = document.get("message") or " ".join(document.get("Warnings") or [])
    return response.status < 300


def run(engine, seen):
    config = seen["created"]
    stream, output = engine.hijack(f"{V}/containers/subject/attach?stream=1&stdout=1")
    with stream:
        if not post(engine, "start", "/containers/subject/start", None, seen):
            return
        while piece := stream.recv(65536):
            output += piece
    if not config["Config"]["Tty"]:
        output = re.sub(rb"(?s)\x01\0\0\0....", b"", output)
    seen["output"] = output.decode().strip()
    condition = "removed" if config["HostConfig"]["AutoRemove"] else "not-running"
    request(engine, "POST", f"{V}/containers/subject/wait?condition={condition}")


def round_trip(engine, seen):
    """Sends the inspect document back to update, and then to create in place of the container."""
    found = get(engine, f"{V}/containers/subject/json")
    seen["exit"] = {key: found["State"][key] for key in ("Status", "ExitCode")}
    seen["exited"] = settings_of(engine, "subject")
    if post(engine, "update", "/containers/subject/update", found["HostConfig"], seen):
        seen["updated"] = settings_of(engine, "subject")
    call(engine, "DELETE", f"{V}/containers/subject?v=1")
    body = {**found["Config"], "HostConfig": found["HostConfig"],
            "NetworkingConfig": {"EndpointsConfig": found["NetworkSettings"]["Networks"]}}
    if post(engine, "recreate", "/containers/create?name=subject", body, seen):
        seen["recreated"] = settings_of(engine, "subject")


def observe(engine, fields):
    """Returns the result of each step, with IDs and the engine's own paths replaced by constants."""
    seen = {"messages": {}}
    try:
        if post(engine, "create", "/containers/create?name=subject", create_body(engine, fields), seen):
            seen["created"] = settings_of(engine, "subject")
            run(engine, seen)
            if not fields.get("AutoRemove"):
                round_trip(engine, seen)
    finally:
        request(engine, "DELETE", f"{V}/containers/subject?force=1&v=1")
    text = json.dumps(seen)
    for name, value in placeholders(engine).items():
        text = text if name == "@DISK" else text.replace(value, name)
    return json.loads(re.sub(r"\b([0-9a-f]{64}|[0-9a-f]{12})\b", "ID", text))
