"""
Measures what the nodes of a cluster use. It counts only their own namespaces, cgroups and directories, so other work on
the host does not change a sample.
"""

import collections
import contextlib
import errno
import hashlib
import os
import re
import socket
import struct
from pathlib import Path

from trafficlib import host, run, socket_in

CGROUPS = Path("/sys/fs/cgroup")
CLUSTER_PORT = 2377
NLM_DUMP_REQUEST, NLMSG_ERROR, NLMSG_DONE = 0x301, 2, 3
RTM_GETNEIGH, NUD_PERMANENT = 30, 0x80
# The type and the address family of each rtnetlink dump.
DUMPS = {"links": (18, 0), "addresses": (22, 0), "routes": (26, 0), "routing rules": (34, 0), "qdiscs": (38, 0),
         "neighbours": (RTM_GETNEIGH, 0), "forwarding entries": (RTM_GETNEIGH, socket.AF_BRIDGE)}


@contextlib.contextmanager
def unless_gone():
    """Skips a process, file or namespace that disappears while it is measured."""
    try:
        yield
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.ESRCH, errno.ENOTDIR, errno.EINVAL, errno.EACCES):
            raise


def cgroup_name(swarm):
    """Returns the cgroup that deploy/cluster gives the cluster."""
    return "shoal-cluster-" + hashlib.sha256(str(swarm.dir).encode()).hexdigest()[:8]


def cgroup_roots(swarm):
    name = cgroup_name(swarm)
    return {path.resolve() for pattern in (name, f"*/{name}") for path in CGROUPS.glob(pattern)}


def stat_fields(pid):
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()


def processes(swarm):
    """Returns the process IDs of each node: those in its namespaces or cgroups, and their children and zombies."""
    owners = {f"{kind}:[{(swarm.dir / 'ns' / f'{node}.{kind}').stat().st_ino}]": node
              for node in swarm.nodes for kind in ("net", "uts")}
    nodes, parents, cgroup = {}, {}, re.compile(cgroup_name(swarm) + r"/(\w+)")
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with unless_gone():
            parents[pid] = int(stat_fields(pid)[1])
            member = cgroup.search(Path(f"/proc/{pid}/cgroup").read_text())
            nodes[pid] = member[1] if member else (owners.get(os.readlink(f"/proc/{pid}/ns/net"))
                                                   or owners.get(os.readlink(f"/proc/{pid}/ns/uts")))
    return {node: [pid for pid in parents if node in (nodes.get(pid), nodes.get(parents[pid]))] for node in swarm.nodes}


def process_usage(pid):
    status = dict(re.findall(r"^(\w+):\s+(\d+)", Path(f"/proc/{pid}/status").read_text(), re.M))
    kib = sum(int(status.get(field, 0)) for field in ("RssAnon", "RssShmem", "VmSwap"))
    return {"resident bytes": 1024 * kib, "locked bytes": 1024 * int(status.get("VmLck", 0)),
            "threads": int(status["Threads"]), "descriptors": len(os.listdir(f"/proc/{pid}/fd")),
            "mappings": Path(f"/proc/{pid}/maps").read_bytes().count(b"\n")}


def dump_count(sock, kind, family):
    """Counts the objects of an rtnetlink dump, without the neighbours that the kernel learns and expires by itself."""
    sock.send(struct.pack("=IHHIIB19x", 36, kind, NLM_DUMP_REQUEST, 0, 0, family))
    count = 0
    while True:
        data = memoryview(sock.recv(1 << 16))
        while data:
            length, reply = struct.unpack_from("=IH", data)
            assert reply != NLMSG_ERROR, f"the kernel refused the rtnetlink dump {kind}"
            if reply == NLMSG_DONE:
                return count
            count += kind != RTM_GETNEIGH or bool(struct.unpack_from("=H", data, 24)[0] & NUD_PERMANENT)
            data = data[(length + 3) & ~3:]


def network_usage(name, path):
    """Counts the objects in one network namespace."""
    with open(path, "rb") as file:
        pinned = f"/proc/{os.getpid()}/fd/{file.fileno()}"
        if name != f"net:[{os.stat(pinned).st_ino}]":  # The descriptor was reused, or the mount was removed.
            return {}
        with socket_in(pinned, socket.SOCK_RAW, socket.AF_NETLINK) as sock:
            usage = {kind: dump_count(sock, *dump) for kind, dump in DUMPS.items()}
        return {**usage, "nftables words": len(run(pinned, "nft", "--stateless", "list", "ruleset").split())}


def own_mounts(swarm, node, process):
    """Returns the fields of a process's mounts, without those that its node has inherited from the host."""
    mounts = map(str.split, (process / "mountinfo").read_text(errors="replace").splitlines())
    return [fields for fields in mounts if fields[4].removesuffix("//deleted") not in swarm.inherited_mounts[node]]


def kernel_usage(swarm, node, pids):
    """Counts the kernel objects that a node's processes, descriptors and mounts keep alive."""
    daemon, uplink = Path(f"/proc/{swarm.daemon(node)}"), host(swarm, node)
    mounts = own_mounts(swarm, node, daemon)
    held = {fields[3]: f"{daemon}/root{fields[4]}" for fields in mounts if "nsfs" in fields}
    usage = collections.Counter()
    for link in (f"/proc/{pid}/{kind}" for kind in ("ns", "fd") for pid in pids):
        with unless_gone():
            for entry in list(os.scandir(link)):
                with unless_gone():
                    target = os.readlink(entry)
                    usage["BPF objects"] += target.startswith("anon_inode:bpf")
                    if re.match(r"(net|mnt|uts|ipc|pid|user|cgroup):\[", target):
                        held.setdefault(target, entry.path)
    usage["namespaces"] = len(held)
    for name, path in held.items():
        with unless_gone():
            if name.startswith("net:"):
                usage.update(network_usage(name, path))
            elif path.endswith("/ns/mnt"):
                usage["mounts"] += len(own_mounts(swarm, node, Path(path).parents[1]))
    usage["BPF objects"] += run(uplink, "tc", "filter", "show", "dev", "eth0", "ingress").count(" tag ")
    if swarm.encrypts:
        usage["IPsec lines"] = run(uplink, "sh", "-c", "ip xfrm state; ip xfrm policy; true").count("\n")
    with unless_gone():
        usage["conntrack entries"] = int((daemon / "net/stat/nf_conntrack").read_text().splitlines()[1].split()[0], 16)
    usage["cgroups"] = sum(1 for root in cgroup_roots(swarm) for _ in os.walk(root / node))
    return usage


def disk_usage(directory):
    """Returns the files and bytes of each entry of a node's data root and exec root."""
    usage = collections.Counter()
    for parent, directories, files in (found for root in ("data", "run") for found in os.walk(directory / root)):
        above = Path(parent).relative_to(directory).parts
        for name in directories + files:
            with unless_gone():
                size = os.lstat(f"{parent}/{name}").st_blocks * 512
                if name.endswith("-wal"):
                    usage["largest WAL bytes"] = max(usage["largest WAL bytes"], size)
                    continue
                group = "Raft directory" if above[1:3] == ("swarm", "raft") else "/".join((*above, name)[:2])
                usage.update({f"{group} files": 1, f"{group} bytes": size, f"{above[0]} entries": len(above) == 1})
    return usage


def heap_usage(swarm, node):
    """Returns the bytes that a daemon has allocated. The Raft log is in memory too, and is counted separately."""
    log = int(swarm.metrics(node).get("shoal_raft_log_bytes", 0))
    with socket.socket(socket.AF_UNIX) as probe:
        probe.settimeout(60)
        probe.connect(str(swarm.dir / node / "heap.sock"))
        return {"heap bytes": int(probe.recv(32)) - log, "Raft log bytes": log}


def peer_connections(pid):
    """Counts a daemon's open connections on the cluster port."""
    rows = map(str.split, Path(f"/proc/{pid}/net/tcp").read_text().splitlines()[1:])
    return sum(f":{CLUSTER_PORT:04X}" in row[1] + " " + row[2] and row[9] != "0" for row in rows)


def sample(swarm):
    """Returns a sample for trend.py. A node's helpers are all of its processes other than the daemon."""
    result = {}
    for node, pids in processes(swarm).items():
        usage = kernel_usage(swarm, node, pids)
        usage.update(disk_usage(swarm.dir / node), processes=len(pids))
        for pid in set(pids) - {swarm.daemon(node)}:
            with unless_gone():
                usage.update({f"helpers' {name}": value for name, value in process_usage(pid).items()})
        usage.update({**process_usage(swarm.daemon(node)), **heap_usage(swarm, node)})
        usage["peer connections"] = peer_connections(swarm.daemon(node))
        usage["descriptors"] -= usage["peer connections"]
        result.update({f"{node} {name}": value for name, value in usage.items()})
    return result


class CpuMeter:
    """Adds up the CPU time of the test, the daemons, their finished children and the containers."""

    def __init__(self, swarm):
        self.swarm, self.ticks = swarm, {}

    def seconds(self):
        for pid in filter(None, map(self.swarm.daemon, self.swarm.nodes)):
            self.ticks[pid] = sum(map(int, stat_fields(pid)[11:15]))
        containers = 0
        for root in cgroup_roots(self.swarm):
            if (root / "cpuacct.usage").exists():
                containers = int((root / "cpuacct.usage").read_text()) / 1e9
            elif root.parent == CGROUPS:
                containers = int((root / "cpu.stat").read_text().split()[1]) / 1e6
        return sum(os.times()[:4]) + sum(self.ticks.values()) / os.sysconf("SC_CLK_TCK") + containers
