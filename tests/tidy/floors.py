"""
The floors of the house and their rooms: which folder may include which, and which of them alone may
use a library or a part of the kernel. An arrow that runs upward, and a cycle, are findings.
"""

import re

from source import FLOORS, c_files, includes

# base files that need no library but libc and jansson: what the shim and the OCI command may use.
BASE_LIBC = {"err", "mem", "buf", "log", "clock", "id", "file", "signal", "addr", "pump", "parse",
             "spawn", "str", "utf8", "below", "lookup", "resolve", "create", "xattrs", "clock_boot", "version",
             "file_guard", "fnv", "hex", "json_memory"}
FREESTANDING = ("runtime/container", "runtime/oci", "main/shoal-shim", "main/shoal-oci")

# What stands below each folder, nearest last. The folder itself is always allowed.
BELOW = {
    "base": [],
    "model": ["base"],
    "scheduler": ["base", "model"],
    "net": ["base", "model"],
    "runtime/container": ["base"],
    "runtime/oci": ["base", "runtime/container"],
    "runtime/logging": ["base", "runtime/container"],
    "runtime/tool": ["base", "runtime/container"],
    "runtime/image": ["base", "model"],
    "runtime/registry": ["base", "model", "runtime/image"],
    "runtime": ["base", "model"],
    "builder": ["base", "model", "runtime/container", "runtime/tool", "runtime/image", "runtime/registry"],
    "manager": ["base", "model", "scheduler"],
    "agent": ["base", "model", "net", "runtime", "runtime/container", "runtime/tool", "runtime/image",
              "runtime/registry", "builder"],
    "api": ["base", "model", "builder"],
    "node": ["base", "model", "net", "builder", "manager", "agent", "api"],
    "cli": ["base", "model"],
}
# The rooms of a floor, and which of its other rooms each may include; "." is the floor's own folder.
ROOMS = {
    "base": {
        ".": [],
        "text": ["."],
        "time": ["."],
        "crypt": [".", "text"],
        "db": ["."],
        "nss": ["."],
        "http": [".", "crypt", "nss"],
        "table": [".", "crypt", "text"],
        "stream": [".", "crypt"],
        "template": [".", "crypt", "text", "table"],
        "fs": ["."],
        "tar": [".", "text", "fs"],
        "grpc": [".", "text", "table"],
        "path": [".", "text", "table"],
        "filesync": [".", "text", "http", "table", "fs", "tar", "path", "grpc"],
    },
    "model": {
        "value": [],
        "problem": [],
        "netpolicy": ["value"],
        "swarm": ["netpolicy", "value", "problem"],
        "service": ["value", "problem", "swarm"],
        "proxy": ["value", "swarm"],
        "oidc": ["value", "swarm"],
        "allocation": ["value", "swarm"],
        "host": ["value", "swarm"],
        "audit": ["value", "swarm", "host"],
        "wire": ["value", "netpolicy", "swarm", "proxy", "host"],
        "compose": ["value", "netpolicy", "swarm", "service", "host", "wire", "buildkit"],
        "buildkit": [],
    },
    "net": {
        "kernel": [],
        "firewall": ["kernel"],
        "dns": ["kernel", "firewall"],
        "bridge": ["kernel", "firewall"],
        "overlay": ["kernel", "firewall"],
        "policy": ["kernel", "firewall", "overlay"],
        "balance": ["kernel", "firewall", "bridge", "overlay"],
        ".": ["kernel", "firewall", "bridge", "overlay", "balance"],
    },
    "runtime/image": {
        "format": [],
        "unpack": [],
        "layer": ["format", "unpack"],
        "archive": ["format", "unpack", "layer"],
        "store": ["format", "layer", "archive"],
        "snapshot": ["format", "layer", "store"],
        "export": ["format", "layer", "store"],
    },
    "runtime/registry": {
        "policy": [],
        "http": ["policy"],
        ".": ["policy", "http"],
        "pull": [".", "policy", "http"],
        "push": [".", "policy", "http"],
    },
    "builder": {
        "dockerfile": [],
        "cache": [],
        "common": ["cache"],
        "plan": ["dockerfile", "cache", "common"],
        "files": ["cache", "common", "plan"],
        "source": ["cache", "common", "plan", "files"],
        "run": ["cache", "common", "plan", "files"],
        "export": ["cache", "common"],
        "solve": ["cache", "common", "plan", "files", "source", "run", "export"],
        ".": ["cache", "common", "run", "export", "solve"],
        "buildkit": [".", "cache", "common", "export"],
    },
    "manager": {
        "store": [],
        "world": [],
        "raft": ["store", "world"],
        "rules": ["store"],
        "rules/cluster": ["store"],
        "quota": ["store", "rules"],
        "access": ["store", "rules", "quota"],
        "audit": ["store"],
        "control": ["store", "rules", "rules/cluster", "quota", "access", "audit"],
        "controller": ["store", "rules", "quota", "audit"],
        "controller/allocator": ["store", "rules", "controller"],
        "plan": ["store", "world", "rules", "quota", "access", "control", "controller", "member"],
        "replica": ["store", "world", "raft", "control", "controller"],
        "member": ["store", "world", "raft", "rules", "rules/cluster", "control", "replica"],
        "share": ["store"],
        "netmap": ["store", "world", "rules"],
        "ca": ["store", "world", "member"],
        "liveness": ["store", "world", "member"],
        "join": ["store", "world", "rules", "rules/cluster", "member", "ca"],
        "data": ["store", "world", "rules", "rules/cluster", "access", "member"],
        "session": ["store", "world", "raft", "rules", "control", "member", "share", "netmap", "ca",
                    "liveness", "join", "data", "rules/cluster"],
        "acme": ["store", "world", "rules", "replica", "member"],
        "problems": ["store", "raft", "rules", "rules/cluster", "quota", "access", "member", "session"],
        "impact": ["store", "world", "raft", "rules", "control", "controller", "member", "liveness", "session"],
        ".": ["store", "raft", "rules", "access", "audit", "plan", "replica", "member", "ca", "join", "data",
              "session", "problems", "acme", "quota", "rules/cluster", "impact"],
    },
    "runtime/container": {
        "spec": [],
        ".": ["spec"],
        "cgroup": [".", "spec"],
        "root": [".", "spec", "cgroup"],
        "process": ["spec", "root"],
        "seccomp": [".", "spec", "process"],
        "launch": [".", "spec", "cgroup", "root", "process", "seccomp"],
        "jail": ["root", "process", "seccomp"],
        "relay": ["spec", "cgroup"],
        "shim": [".", "spec", "cgroup", "root", "process", "launch", "relay"],
    },
    "agent": {
        "engine": [],
        "probe": ["engine"],
        "audit": ["container/logs"],
        "share": ["engine"],
        "dns": [],
        "image": ["engine", "share", "dns"],
        "volume": ["engine"],
        "network/state": ["engine"],
        "network/local": ["engine", "network/state"],
        "network/overlay": ["engine", "network/state", "network/local"],
        "network/endpoint": ["engine", "network/state", "network/local", "network/overlay"],
        "network/trace": ["engine", "network/state", "network/local", "network/overlay", "network/endpoint"],
        "network": ["engine", "network/state", "network/local", "network/overlay", "network/endpoint"],
        "container/spec": ["engine", "probe", "volume"],
        "container/state": ["engine", "volume", "container/spec"],
        "container/mounts": ["engine", "volume", "network", "network/endpoint", "container/spec", "container/state"],
        "container/exec": ["engine", "network", "network/endpoint", "container/spec", "container/state"],
        "container/health": ["engine", "container/state", "container/exec"],
        "container/logs": ["engine", "container/spec", "container/state"],
        "container/usage": ["engine", "container/spec", "container/state"],
        "container": ["engine", "volume", "network", "network/endpoint", "container/spec", "container/state",
                      "container/mounts", "container/exec", "container/health", "container/logs", "container/usage"],
        "container/files": ["engine", "volume", "container/spec", "container/state", "container/mounts", "container"],
        "build": ["engine", "image", "volume", "network", "network/endpoint", "container/spec", "container/mounts",
                  "container"],
        "proxy/config": ["engine"],
        "proxy": ["engine", "proxy/config"],
        "history": ["engine"],
        "worker": ["engine"],
        "session": ["engine"],
        "mover/files": ["engine", "volume"],
        "unnamed": ["engine", "volume", "container/spec", "container/state", "mover/files"],
        "tool": ["engine"],
        "git": ["engine", "tool"],
        "restic": ["engine", "volume", "tool"],
        "mover": ["engine", "volume", "worker", "tool", "mover/files", "restic"],
        ".": ["engine", "probe", "image", "volume", "network", "network/overlay", "container", "build", "proxy",
              "mover", "git", "history"],
    },
    "api": {
        ".": [],
        "container": ["."],
        "cluster": [".", "container"],
        "build": [".", "audit"],
        "access": [".", "cluster"],
        "stack": [".", "cluster"],
        "backup": [".", "cluster"],
        "audit": [".", "cluster"],
        "host": [".", "cluster", "container", "build"],
        "events": [".", "cluster", "host"],
        "metrics": [".", "cluster", "host", "audit"],
        "ui": ["."],
    },
    "node": {
        "state": [],
        "relay": [],
        "leader": [],
        "leader/backup": ["leader"],
        "swarm": ["state", "relay", "leader"],
    },
    "cli": {
        ".": [],
        "format": ["."],
        "spec": ["."],
        "inspect": [".", "format"],
        "image": [".", "format", "ui"],
        "container": [".", "format", "spec", "image"],
        "host": [".", "format", "spec", "image", "container"],
        "service": [".", "format", "spec", "image", "container"],
        "swarm": [".", "format", "spec", "container", "service"],
        "provision": [".", "swarm"],
        "build": [".", "format", "spec", "image"],
        "stack": [".", "format", "image", "service", "provision", "build"],
        "migrate": [".", "image", "container"],
        "ui": ["."],
        "program": [".", "format", "spec", "inspect", "image", "container", "host", "swarm", "service",
                    "stack", "migrate", "provision", "build", "ui"],
    },
}
# A directory with one of these names groups a feature's files. It belongs to the module above it, unless ROOMS lists it.
FEATURE_DIRECTORIES = {"access", "backup", "balance", "container", "dispatcher", "dns", "follow", "history", "image",
                       "logs", "network", "placement", "proxy", "recovery", "service", "stack", "update", "volumes"}
# Single files of a higher floor: the API stands on the faces of the engine and the manager.
FACES = {"api": re.compile(r"^(agent/engine/(\w+/)?engine|manager/manager)(?!_impl)(_\w+)?\.h$")}

# Headers of the system that only these folders use. The rest (tests, bench) is free.
ONLY = [
    (re.compile(r"^(netlink/|libmnl/|nftables/|linux/(rt)?netlink\.h|linux/if_link\.h)"), ["net"]),
    (re.compile(r"^seccomp\.h|^linux/(seccomp|audit)\.h"), ["runtime/container"]),
    (re.compile(r"^linux/filter\.h"), ["runtime/container", "net/kernel"]),
    (re.compile(r"^raft(\.h|/)"), ["manager"]),
    (re.compile(r"^(microhttpd|sqlite3|pcre2)\.h|^nghttp2/"), ["base"]),
    (re.compile(r"^cjose/"), ["base/crypt/jose"]),
    (re.compile(r"^ldns/"), ["agent/dns/message"]),
    (re.compile(r"^curl/"), ["base/libcurl", "runtime/registry"]),
    (re.compile(r"^yaml\.h"), ["model/compose", "agent/container/spec/cdi_yaml"]),
    (re.compile(r"^(bzlib|lzma|zstd|zstd_errors)\.h|^isa-l/(?!crc\.h)"), ["runtime/image"]),
    (re.compile(r"^isa-l/crc\.h"), ["runtime/image", "manager/raft"]),
]
# And what these folders never use: the freestanding ones and the pure one.
NEVER = [
    (FREESTANDING, re.compile(r"^(uv|curl/|microhttpd|sqlite3|pcre2|openssl/|archive|zstd|raft|netlink/)"),
     "which is to be built from libc, libseccomp and jansson alone"),
    (("scheduler",), re.compile(r"^(uv|time|sys/|unistd|pthread|fcntl)"),
     "which has no clock, no loop and no input or output"),
    (("scheduler",), re.compile(r"^base/(clock|file|log|http|tls|sqlite|db)"),
     "which has no clock, no loop and no input or output"),
]


def folder_of(name):
    """The floor of "folder/file.h": the longest known folder that it starts with."""
    parts = name.split("/")[:-1]
    if parts and parts[0] == "main":
        return "main"
    while parts and "/".join(parts) not in BELOW:
        parts.pop()
    return "/".join(parts)


def room_of(name):
    """The room of "floor/room/file.h" within its floor; "." for a file of the floor's own folder."""
    room = name.rpartition("/")[0][len(folder_of(name)):].strip("/")
    parent, _, last = room.rpartition("/")
    if last in FEATURE_DIRECTORIES and room not in ROOMS.get(folder_of(name), ()):
        room = parent
    return room or "."


def room_arrow(name, target):
    """Why a file may not include one of another room of the same floor; None when it may."""
    rooms, here, there = ROOMS.get(folder_of(name)), room_of(name), room_of(target)
    if rooms is None or here == there or there in rooms.get(here, []):
        return None
    return f"runs from the module {here} to {there}, which it may not depend on"


def is_under(name, places):
    return any(name == place or name.startswith((place + "/", place + ".", place + "_"))
               for place in places)


def arrow(name, target):
    """Why the file `name` must not include "target"; None when it may."""
    here, there = folder_of(name), folder_of(target)
    if "/" not in target:
        return 'is not of the form "folder/file.h"'
    if target.startswith("base/limits/"):
        return None
    if is_under(name, FREESTANDING) and there == "base":
        stem = target.split("/")[-1].removesuffix(".h")
        return None if stem in BASE_LIBC else "is not of the libc-only part of base"
    if is_under(name, FREESTANDING) and here == "main" and there not in (
            "runtime/container", "runtime/oci"):
        return "stands above the runtime's own floor"
    if there == here:
        return room_arrow(name, target)
    if here == "main" or there in BELOW.get(here, []):
        return None
    if here in FACES and FACES[here].match(target):
        return None
    return f"runs upward from {here}"


def system_arrow(name, target):
    here = folder_of(name)
    for pattern, owners in ONLY:
        if pattern.match(target) and not is_under(name, owners):
            return f"is for {' and '.join(owners)} alone"
    for places, pattern, why in NEVER:
        if pattern.match(target) and is_under(name, places):
            return f"does not belong in {here}, {why}"
    return None


def upward(root):
    findings = []
    for path in c_files(root, *FLOORS):
        name = str(path)
        for line, kind, target in includes(root / path):
            why = None
            if kind == '"':
                why = arrow(name, target)
                if not why and not (root / target).is_file():
                    why = "does not exist"
            why = why or system_arrow(name, target)
            if why:
                findings.append(f"{path}:{line}: the include of {target} {why}")
    return findings


def graph_of(root):
    """Folder -> folders and header -> headers, in one graph (folders end with a slash)."""
    graph = {}
    for path in c_files(root, *FLOORS):
        name = str(path)
        for _, kind, target in includes(root / path):
            if kind != '"' or "/" not in target:
                continue
            here, there = folder_of(name) + "/", folder_of(target) + "/"
            if here != there:
                graph.setdefault(here, set()).add(there)
            if name.endswith(".h"):
                graph.setdefault(name, set()).add(target)
    return graph


def cycles(root):
    graph, done, findings = graph_of(root), set(), []

    def visit(node, path):
        if node in path:
            findings.append("a cycle: " + " -> ".join(path[path.index(node):] + [node]))
        elif node not in done:
            for target in sorted(graph.get(node, ())):
                visit(target, path + [node])
            done.add(node)

    for node in sorted(graph):
        visit(node, [])
    return findings


def wide_rebuild(root, header="model/swarm/service.h"):
    """A change to `struct service`, which most features make, may recompile at most a quarter of the product."""
    included_by, paths = {}, c_files(root, *FLOORS)
    for path in paths:
        for _, _, target in includes(root / path):
            included_by.setdefault(target, set()).add(str(path))
    affected, todo = set(), [header]
    while todo:
        new = included_by.get(todo.pop(), set()) - affected
        affected |= new
        todo += new
    count, total = sum(name.endswith(".c") for name in affected), sum(path.suffix == ".c" for path in paths)
    if 4 * count <= total:
        return []
    return [f"{header}:1: {count} of {total} source files include it, a quarter is allowed: "
            "in headers, include model/swarm/task_spec.h or declare the struct instead"]
