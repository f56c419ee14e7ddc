"""The operations into which faults are injected, each with its preparation, its visible result and its undoing."""

import contextlib
import functools
import io
import json
import os
import re
import socket
import tarfile
from pathlib import Path

import cgrouplib
from fakeregistry import FakeRegistry
from netnslib import network_of
from netnslib import read as receive
from sandboxlib import DEADLINE_S, VARYING, ApiError, Sandbox, read, until
from waiting import NotYet

IMAGE = "127.0.0.1:5000/base:1"
SERVER = ["/bin/busybox", "httpd", "-f"]
PORT, BYSTANDER_PORT = 8080, 8081
CONFINED = {
    "Memory": 64 << 20, "MemorySwap": 64 << 20, "NanoCpus": 900_000_000, "PidsLimit": 50, "OomScoreAdj": 500,
    "ReadonlyRootfs": True, "CapDrop": ["NET_RAW"], "SecurityOpt": ["no-new-privileges"], "GroupAdd": ["77"],
    "Ulimits": [{"Name": "nofile", "Soft": 200, "Hard": 300}], "Sysctls": {"net.ipv4.ip_default_ttl": "33"},
    "Tmpfs": {"/tmp": "size=1m"}, "Binds": ["/run/shared:/shared:ro", "data:/data"], "NetworkMode": "front",
}
STATUS = re.compile(r"^(Umask|[UG]id|Groups|Cap\w+|NoNewPrivs|Seccomp\w*|SigBlk):\s*(.*)", re.M)
TAR = {"Content-Type": "application/x-tar"}
DIRECTORY = {"type": tarfile.DIRTYPE}
TREE = {
    "tree": {**DIRECTORY, "mode": 0o750, "uid": 5},
    "tree/file": {"data": b"content" * 999, "mode": 0o4750, "uid": 5, "gid": 6},
    "tree/hard": {"type": tarfile.LNKTYPE, "linkname": "tree/file", "mode": 0o4750, "uid": 5, "gid": 6},
    "tree/link": {"type": tarfile.SYMTYPE, "linkname": "file"},
    "tree/sub": DIRECTORY,
    "tree/sub/ping": {"data": b"x", "pax_headers": {"SCHILY.xattr.security.capability": "\1\0\0\2\0 " + "\0" * 14}},
}


def tar_of(members):
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for name, fields in members.items():
            info, fields = tarfile.TarInfo(name), {"mode": 0o755, "mtime": 1_000_000_000, **fields}
            data = fields.pop("data", b"")
            for field, value in {**fields, "size": len(data)}.items():
                setattr(info, field, value)
            tar.addfile(info, io.BytesIO(data))
    return out.getvalue()


def members_of(archive):
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        return {m.name: (m.type, m.mode, m.uid, m.gid, m.linkname,
                         m.isfile() and (m.mtime, hash(tar.extractfile(m).read())),
                         {key: value for key, value in m.pax_headers.items() if "xattr" in key}) for m in tar}


@functools.cache
def base_tar():
    return tar_of({"bin/busybox": {"data": Path("/bin/busybox").read_bytes()},
                   "etc/passwd": {"data": b"root:x:0:0::/root:\napp:x:1000:1001::/home/app:\n"},
                   "etc/group": {"data": b"root:x:0:\napp:x:1001:\nstaff:x:50:app\n"},
                   "data/seed": {"data": b"seed"}})


def serves(box, port, address="127.0.0.1"):
    with network_of(box.init), socket.create_connection((address, port), DEADLINE_S / 4) as connection:
        connection.sendall(b"GET /data/seed HTTP/1.0\r\n\r\n")
        return receive(connection).endswith(b"seed")


def confinement(box, pid):
    """Returns what the kernel reports about a container's process."""
    proc = f"{box.proc}/{pid}"
    found = dict(STATUS.findall(read(f"{proc}/status")))
    for name in ("limits", "oom_score_adj", "environ", "uid_map", "root/etc/resolv.conf"):
        found[name] = read(f"{proc}/{name}")
    for name in ("cgroup", "root/etc/hosts", "net/route"):
        found[name] = VARYING.sub("N", read(f"{proc}/{name}").lower())
    for row in map(str.split, read(f"{proc}/mountinfo").splitlines()):
        found[f"mount {row[4]}"] = VARYING.sub("N", " ".join(row[5:row.index("-") + 2]))
    for name in ("cgroup", "ipc", "mnt", "net", "pid", "user", "uts"):
        found[f"own {name}"] = os.readlink(f"{proc}/ns/{name}") != os.readlink(f"{box.proc}/1/ns/{name}")
    group = re.search(f"/{box.cgroup}/.*", read(f"{proc}/cgroup"))[0]
    for setting in ("memory", "swap", "quota", "pids"):
        found[setting] = cgrouplib.file(group, setting).exists() and cgrouplib.read(group, setting)
    if not cgrouplib.V2:
        found["devices"] = read(cgrouplib.directory("devices", group) / "devices.list")
    with network_of(f"{box.init}/root/proc/{pid}"):
        for name in ("ip_default_ttl", "ip_unprivileged_port_start", "ping_group_range"):
            found[name] = read(f"/proc/sys/net/ipv4/{name}")
    found["descriptors"] = sorted(VARYING.sub("N", target) for target in box.descriptors(pid))
    found["files"] = {name: sorted(os.listdir(f"{proc}/root/{name}")) for name in ("dev", "data")}
    return found


class Scenario:
    """A sandbox with an image and a running container, the bystander, which no fault may affect."""

    programs = ("shoald", "shoal-shim", "shoal-unpack", "nft")
    timers = "spares=1ms,overlay-unmount=1ms"
    changes_rules = True
    expected = {}  # a part of observe()'s result, so that the run without a fault is checked too

    def __init__(self):
        self.box = Sandbox(self.timers)

    def setup(self):
        """Creates what all runs share."""
        self.box.start()
        self.box.post(f"/images/create?fromSrc=-&repo={IMAGE}", base_tar(), headers=TAR)
        self.box.post("/networks/create", {"Name": "front"})
        self.create("bystander", BYSTANDER_PORT, **CONFINED)
        self.box.post("/containers/bystander/start")
        self.bystander = self.state("bystander")

    def prepare(self):
        """Creates what one run needs."""

    def run(self):
        """Performs the operation. Raises ApiError if the daemon reports a failure."""
        raise NotImplementedError

    def settle(self):
        """Waits for the work that the daemon does after it has acknowledged the operation."""

    def repeat(self, refused):
        """Performs the operation again, after an error (`refused`) or after a lost response."""
        self.run()

    def observe(self):
        """Returns the operation's result as a dictionary, which must be the same after every success."""
        raise NotImplementedError

    def undo(self):
        """Removes what prepare() and run() have created."""

    def check_bystander(self):
        assert self.state("bystander") == self.bystander, "another container has changed"
        until("another container still serves its port", lambda: serves(self.box, BYSTANDER_PORT))

    def create(self, name, port, **host):
        self.box.post(f"/containers/create?name={name}", {
            "Image": IMAGE, "Cmd": SERVER, "User": "app", "Hostname": "box", "ExposedPorts": {"80/tcp": {}},
            "HostConfig": {"PortBindings": {"80/tcp": [{"HostPort": str(port)}]}, **host}})

    def state(self, name="subject"):
        return self.box.get(f"/containers/{name}/json")["State"]

    def remove(self, name="subject"):
        self.box.request("DELETE", f"/containers/{name}?force=1&v=1")

    def tree_in(self, name):
        return members_of(self.box.request("GET", f"/containers/{name}/archive?path=/tree"))


class Start(Scenario):
    host = CONFINED
    expected = {"NoNewPrivs": "1", "Seccomp": "2", "pids": "50", "own pid": True, "serves": True}

    def prepare(self):
        self.create("subject", PORT, **self.host)

    def run(self):
        self.box.post("/containers/subject/start")

    def repeat(self, refused):
        assert not (refused and self.state()["Running"]), "the container runs although its start has failed"
        self.run()

    def observe(self):
        state = self.state()
        assert state["Running"], f"the container does not run: {state}"
        return {**confinement(self.box, state["Pid"]), "serves": serves(self.box, PORT)}

    def undo(self):
        self.remove()


class StartWithSpares(Start):
    timers = "spares=1h,overlay-unmount=1ms"

    def prepare(self):
        def has_spare():
            self.box.wait_idle()
            return "shoal-spare" in self.box.programs() or self.box.post("/containers/subject/restart?t=0")

        super().prepare()
        until("the daemon keeps a spare shim", has_spare)
        self.box.post("/containers/subject/stop?t=0")


class StartInUserNamespace(Start):
    host = {**CONFINED, "UsernsMode": "auto"}
    expected = {**Start.expected, "own user": True}

    def observe(self):
        """Each container has another range of host IDs."""
        return {key: re.sub(r"\d{10}", lambda id: f"base+{int(id[0]) % 65536}", value) if isinstance(value, str)
                else value for key, value in super().observe().items()}


class Stop(Scenario):
    expected = {"Status": "exited", "ExitCode": 143}

    def prepare(self):
        self.create("subject", PORT, **CONFINED, Init=True)
        self.box.post("/containers/subject/start")
        until("the container serves its port", lambda: serves(self.box, PORT))

    def run(self):
        self.box.post("/containers/subject/stop?t=600")

    def observe(self):
        state = self.state()
        return {"servers": self.box.programs().count("busybox"), **{key: state[key] for key in self.expected}}

    def undo(self):
        self.remove()


class Exec(Scenario):
    changes_rules = False
    expected = {"exit code": 7, "NoNewPrivs": "1", "Seccomp": "2"}
    SCRIPT = "cd /proc/self; busybox cat limits oom_score_adj cgroup status; echo fd/* /* $HOME; " \
             "for n in ns/*; do [ $n -ef ../1/$n ] || echo other $n; done; exit 7"

    def prepare(self):
        self.create("subject", PORT, **{**CONFINED, "NetworkMode": "none", "PortBindings": {}})
        self.box.post("/containers/subject/start")

    def run(self):
        path = "/exec/" + self.box.post("/containers/subject/exec", {
            "Cmd": ["busybox", "sh", "-c", self.SCRIPT], "AttachStdout": True, "AttachStderr": True})["Id"]
        stream, self.output = io.BytesIO(self.box.request("POST", f"{path}/start", {})), ""
        while header := stream.read(8):
            text = stream.read(int.from_bytes(header[4:], "big")).decode()
            if header[0] == 3:
                raise ApiError(None, text)
            self.output += text
        self.exit_code = self.box.get(f"{path}/json")["ExitCode"]
        if self.exit_code in (126, 127, 128):  # As in Docker, the output then has the message.
            raise ApiError(None, self.output)

    def observe(self):
        return {"exit code": self.exit_code, **dict(STATUS.findall(self.output)),
                "output": re.sub(r"(?m)^\w+:\t.*\n|[0-9a-f]{64}", "", self.output)}

    def undo(self):
        self.remove()


class CopyIn(Scenario):
    changes_rules = False

    def prepare(self):
        self.create("subject", PORT, Binds=["data:/data"])
        self.killed = False

    def repeat(self, refused):
        self.killed = not refused
        self.run()

    def run(self):
        self.box.request("PUT", "/containers/subject/archive?path=/", tar_of(TREE), TAR)

    def observe(self):
        """The manual says that a kill may leave a temporary file."""
        return {name: member for name, member in self.tree_in("subject").items()
                if not (self.killed and "/.shoal-cp-" in name)}

    def undo(self):
        self.remove()


class CopyInAsUser(CopyIn):
    """For a numeric user, an unreadable /etc/passwd would give the wrong group instead of an error."""

    def prepare(self):
        self.box.post("/containers/create?name=subject", {"Image": IMAGE, "Cmd": SERVER, "User": "1000"})
        self.killed = False

    def run(self):
        self.box.request("PUT", "/containers/subject/archive?path=/&copyUIDGID=1", tar_of({"tree": DIRECTORY}), TAR)


class CopyOut(Scenario):
    changes_rules = False

    def setup(self):
        super().setup()
        self.create("subject", PORT)
        self.box.post("/containers/subject/start")
        self.box.request("PUT", "/containers/subject/archive?path=/", tar_of(TREE), TAR)

    def run(self):
        self.members = self.tree_in("subject")

    def observe(self):
        return self.members


class Pull(Scenario):
    changes_rules = False
    image = "127.0.0.1:5000/x:1"

    def setup(self):
        super().setup()
        FakeRegistry(self.box, 5000).image("1", layers=[
            tar_of({**TREE, "tree/old": {}, "tree/opaque/old": {}}),
            tar_of({"tree/.wh.old": {}, "tree/opaque/.wh..wh..opq": {}, "tree/new": {"data": b"new"}})])

    def run(self):
        self.box.post(f"/images/create?fromImage={self.image}")

    def observe(self):
        self.box.post("/containers/create?name=subject", {"Image": self.image, "Cmd": ["none"]})
        try:
            saved = members_of(self.box.request("GET", f"/images/{self.image}/get"))
            return {**self.tree_in("subject"), "saved": len(saved)}
        finally:
            self.remove()

    def undo(self):
        self.box.request("DELETE", f"/images/{self.image}")


class Build(Pull):
    programs = ("shoald", "shoal-unpack")
    image = "built:1"
    DOCKERFILE = f"""FROM {IMAGE}
COPY tree /tree
RUN ["busybox", "sh", "-ec", "cd /tree; busybox rm link; busybox cp -p file copy"]
"""

    def setup(self):
        Scenario.setup(self)

    def run(self):
        context = {**TREE, "tree/secret": {}, ".dockerignore": {"data": b"tree/secret"},
                   "Dockerfile": {"data": self.DOCKERFILE.encode()}}
        self.box.post(f"/build?t={self.image}&networkmode=none", tar_of(context), headers=TAR)

    def undo(self):
        super().undo()
        self.box.post("/images/prune")
        self.box.post("/build/prune?all=1")


class NetworkCreate(Scenario):
    expected = {"networks": 1}

    def run(self, allow=()):
        self.box.post("/networks/create", {
            "Name": "subject", "IPAM": {"Config": [{"Subnet": "10.9.0.0/24"}]},
            "Options": {"com.docker.network.bridge.name": "subject0", "com.docker.network.driver.mtu": "1400"}},
            allow=allow)

    def repeat(self, refused):
        self.run(allow=() if refused else (409,))

    def observe(self):
        links = [(link["mtu"], "UP" in link["flags"], [a["local"] for a in link["addr_info"]])
                 for link in json.loads(self.box.run("ip", "-j", "-4", "address")) if link["ifname"] == "subject0"]
        with network_of(self.box.init):
            settings = {str(path): read(path) for name in ("route_localnet", "accept_ra", "disable_ipv6")
                        for path in Path("/proc/sys/net").glob(f"ipv?/conf/subject0/{name}")}
        return {"networks": [n["Name"] for n in self.box.get("/networks")].count("subject"), "links": links, **settings,
                "rules": sorted(rule for rule in self.box.rules() if "subject0" in rule or "10.9.0." in rule)}

    def undo(self):
        self.box.request("DELETE", "/networks/subject")


class VolumeFill(Scenario):
    """Creating a container copies the image's files into its empty volume."""

    changes_rules = False
    image = "127.0.0.1:5000/tree:1"
    expected = {"tree": (tarfile.DIRTYPE, 0o750, 5, 0, False), "tree/sub": (tarfile.DIRTYPE, 0o755, 0, 0, False)}

    def setup(self):
        super().setup()
        self.box.post(f"/images/create?fromSrc=-&repo={self.image}", tar_of(TREE), headers=TAR)

    def prepare(self):
        self.box.post("/volumes/create", {"Name": "empty"})

    def run(self):
        self.box.post("/containers/create?name=subject",
                      {"Image": self.image, "Cmd": SERVER, "HostConfig": {"Binds": ["empty:/tree"]}})

    def repeat(self, refused):
        if refused or "/subject" not in str(self.box.get("/containers/json?all=1")):
            self.run()

    def observe(self):
        return {name: (*member[:4], member[5] and member[5][1]) for name, member in self.tree_in("subject").items()}

    def undo(self):
        self.remove()
        self.box.request("DELETE", "/volumes/empty")


class VolumePrune(Scenario):
    changes_rules = False
    expected = {"volumes": ["data", "precious"]}

    def setup(self):
        super().setup()
        self.box.post("/volumes/create", {"Name": "precious", "Labels": {"keep": ""}})

    def run(self):
        self.box.post('/volumes/prune?filters={"all":["true"],"label!":["keep"]}')

    def observe(self):
        return {"volumes": [volume["Name"] for volume in self.box.get("/volumes")["Volumes"]]}


def link_up(box, address):
    box.run("ip", "address", "add", f"{address}/24", "dev", "lan")
    box.run("ip", "link", "set", "lan", "up")


class Join(Scenario):
    expected = {"state": "active", "node": "ready"}

    def setup(self):
        super().setup()
        self.manager = self.box.ends.enter_context(contextlib.closing(Sandbox(self.timers)))
        self.box.run("ip", "link", "add", "lan", "type", "veth", "peer", "lan", "netns", str(self.manager.init))
        link_up(self.manager, "192.0.2.1")
        link_up(self.box, "192.0.2.2")
        self.manager.start()
        self.manager.post("/swarm/init", {"ListenAddr": "192.0.2.1", "Encrypt": False})
        self.token = self.manager.get("/swarm")["JoinTokens"]["Worker"]

    def run(self):
        self.box.post("/swarm/join", {"ListenAddr": "0.0.0.0", "RemoteAddrs": ["192.0.2.1"], "JoinToken": self.token})

    def repeat(self, refused):
        if refused or self.box.get("/info")["Swarm"]["LocalNodeState"] == "inactive":
            self.run()

    def observe(self):
        swarm = self.box.get("/info")["Swarm"]
        nodes = {node["ID"]: node["Status"]["State"] for node in self.manager.get("/nodes")}
        return {"state": swarm["LocalNodeState"], "address": swarm["NodeAddr"], "node": nodes.get(swarm["NodeID"])}

    def undo(self):
        self.box.post("/swarm/leave")
        for node in self.manager.get("/nodes"):
            if node["Spec"]["Role"] == "worker":
                self.manager.request("DELETE", f"/nodes/{node['ID']}?force=1")


class OnManager(Scenario):
    def setup(self):
        super().setup()
        self.box.run("ip", "link", "add", "lan", "type", "bridge")
        link_up(self.box, "192.0.2.1")
        self.box.post("/swarm/init", {"ListenAddr": "192.0.2.1"})
        self.box.post("/secrets/create", {"Name": "password", "Data": "c2VjcmV0"})

    def check_bystander(self):
        super().check_bystander()
        until("the swarm still has its secret", lambda: self.box.get("/secrets/password"), passing=ApiError)


class Deploy(OnManager):
    programs = ("shoald", "shoal-compose")
    timers = Scenario.timers + ",reconcile=2s"
    expected = {"secret": "secret", "serves": True, "memory": str(64 << 20)}
    COMPOSE = json.dumps({"secrets": {"password": {"external": True}}, "services": {"web": {
        "image": IMAGE, "command": SERVER, "hostname": "box", "user": "app", "stop_signal": "SIGKILL",
        "ports": [f"{PORT}:80"], "secrets": ["password"],
        "deploy": {"restart_policy": {"delay": "10ms"}, "resources": {"limits": {"memory": "64M"}}}}}})

    def run(self):
        self.box.request("PUT", "/stacks/app?resolve-image=never", self.COMPOSE, {"Content-Type": "application/yaml"})

    def task_pid(self):
        tasks = [task["Status"] for task in self.box.get("/tasks") if task["DesiredState"] == "running"]
        if [task["State"] for task in tasks] != ["running"] or not tasks[0]["ContainerStatus"]["PID"]:
            raise NotYet(tasks)
        return tasks[0]["ContainerStatus"]["PID"]

    def settle(self):
        """It sends no requests, because their calls would count as the operation's."""
        until("the task runs", lambda: not self.box.is_alive() or self.box.programs().count("busybox") == 2)

    def observe(self):
        pid = self.task_pid()
        return {**confinement(self.box, pid), "net/route": len(read(self.box.proc / f"{pid}/net/route")),
                "secret": read(self.box.proc / f"{pid}/root/run/secrets/password"),
                "serves": serves(self.box, PORT, "192.0.2.1")}

    def undo(self):
        self.box.request("DELETE", "/stacks/app")
        until("the stack is removed", lambda: len(self.box.get("/containers/json?all=1")) == 1
              and "app_default" not in [network["Name"] for network in self.box.get("/networks")])


class Backup(OnManager):
    changes_rules = False
    KEY = {"X-Shoal-Backup-Key": "SWMKEY-1-" + "A" * 43}

    def run(self):
        self.backup = self.box.request("POST", "/swarm/backup", headers=self.KEY)

    def observe(self):
        """A restore verifies the whole file."""
        report = self.box.post("/swarm/restore?dryRun=1&listenAddr=192.0.2.1", self.backup, headers=self.KEY)
        return {"report": sorted(report)}


class Restore(OnManager):
    programs = ("shoald",)
    timers = Scenario.timers + ",manager-retry=200ms"
    changes_rules = False
    expected = {"secrets": ["password"]}
    check_bystander = Scenario.check_bystander

    def setup(self):
        super().setup()
        self.backup = self.box.request("POST", "/swarm/backup", headers=Backup.KEY)
        self.undo()

    def run(self):
        self.box.post("/swarm/restore?listenAddr=192.0.2.1", self.backup, headers=Backup.KEY)

    def repeat(self, refused):
        """If only the start of the manager has failed, the state is already in place."""
        if self.box.get("/info")["Swarm"]["LocalNodeState"] == "inactive":
            self.run()

    def observe(self):
        secrets = until("the manager runs", lambda: self.box.get("/secrets"), passing=ApiError)
        return {"secrets": [secret["Spec"]["Name"] for secret in secrets]}

    def undo(self):
        self.box.post("/swarm/leave?force=1")


class Recover(OnManager):
    """Each run has a write that is only in the end of the log, and a write that follows a failed attempt."""

    programs = ("shoald",)
    timers = Scenario.timers + ",manager-retry=200ms"
    changes_rules = False
    expected = {"has the write": True, "leader": True}
    runs = 0

    def write(self, name):
        until("the swarm accepts a write", passing=ApiError,
              condition=lambda: self.box.post("/configs/create", {"Name": name, "Data": "eA=="}, allow=(409,)))

    def prepare(self):
        self.runs += 1
        self.write(f"run{self.runs}")

    def run(self):
        self.box.post("/swarm/recover")

    def repeat(self, refused):
        self.write("after")
        self.box.restart()
        self.check_bystander()
        self.box.request("DELETE", "/configs/after")
        self.run()

    def observe(self):
        return {"has the write": [config["Spec"]["Name"] for config in self.box.get("/configs")] == [f"run{self.runs}"],
                "leader": self.box.get("/nodes")[0]["ManagerStatus"]["Leader"]}

    def undo(self):
        self.box.request("DELETE", f"/configs/run{self.runs}")


SCENARIOS = {"start": Start, "start-spares": StartWithSpares, "start-userns": StartInUserNamespace, "stop": Stop,
             "exec": Exec, "cp-in": CopyIn, "cp-out": CopyOut, "pull": Pull, "build": Build, "network": NetworkCreate,
             "volume-prune": VolumePrune, "join": Join, "deploy": Deploy, "backup": Backup,
             "cp-as-user": CopyInAsUser, "volume-fill": VolumeFill, "restore": Restore, "recover": Recover}
