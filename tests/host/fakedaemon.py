"""
A daemon that only records what it is asked and answers with objects of docker's shapes, for tests of the command
line. A file takes the fixture `daemon` from here, in place of that of conftest.py.
"""

import http.server
import json
import os
import re
import shutil
import socketserver
import subprocess
import threading
import time
import urllib.parse
from pathlib import Path

import pytest

BUILD = Path(os.environ.get("SHOAL_BUILD", Path(__file__).resolve().parents[2] / "build"))
SHOAL = BUILD / "bin" / "shoal"
HOUR_AGO = int(time.time()) - 3 * 3600 - 60
ID = "f00dcafe" * 8
TOKEN = "SWMTKN-1-" + "1" * 50 + "-" + "2" * 25

needs_docker = pytest.mark.skipif(not shutil.which("docker"), reason="needs the docker CLI")


def stamp(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


def service(name, ident, replicas):
    return {
        "ID": ident, "Version": {"Index": 21}, "CreatedAt": stamp(HOUR_AGO),
        "UpdatedAt": stamp(HOUR_AGO), "Endpoint": {"Spec": {}},
        "Spec": {"Name": name, "Labels": {}, "TaskTemplate": {
            "ContainerSpec": {"Image": "web:1"}, "ForceUpdate": 0, "Runtime": "container"},
            "UpdateConfig": {"Parallelism": 1, "Monitor": 1000000, "MaxFailureRatio": 0},
            "Mode": {"Replicated": {"Replicas": replicas}}},
        "ServiceStatus": {"RunningTasks": replicas, "DesiredTasks": replicas,
                          "CompletedTasks": 0}}


def task(ident, slot, state, created=HOUR_AGO, desired="running", err=""):
    return {"ID": ident, "Version": {"Index": 30}, "CreatedAt": stamp(created),
            "UpdatedAt": stamp(created), "ServiceID": SERVICE, "Slot": slot, "NodeID": NODE,
            "Spec": {"ContainerSpec": {"Image": "web:1"}, "ForceUpdate": 0},
            "DesiredState": desired,
            "Status": {"Timestamp": stamp(HOUR_AGO), "State": state, "Message": "m", "Err": err}}


SERVICE, NODE, WORKER = "s" * 25, "n" * 25, "w" * 25


def node(ident, name, manager):
    found = {"ID": ident, "Version": {"Index": 9}, "CreatedAt": stamp(HOUR_AGO),
             "UpdatedAt": stamp(HOUR_AGO),
             "Spec": {"Role": "worker", "Availability": "active", "Labels": {}},
             "Description": {"Hostname": name, "Platform": {}, "Resources": {},
                             "Engine": {"EngineVersion": "28.2.2"}, "TLSInfo": {}},
             "Status": {"State": "ready", "Addr": "10.0.0.1"}}
    if manager:
        found["Spec"]["Role"] = "manager"
        found["ManagerStatus"] = {"Leader": True, "Reachability": "reachable",
                                  "Addr": "10.0.0.1:2377"}
    return found


CONTAINERS = [
    {"Id": ID, "Names": ["/web", "/other/link"], "Image": "web:1", "ImageID": "sha256:" + ID,
     "Command": "sh -c 'while true; do sleep 1; done'", "Created": HOUR_AGO,
     "Ports": [{"IP": "0.0.0.0", "PrivatePort": 80, "PublicPort": 8080, "Type": "tcp"},
               {"IP": "::", "PrivatePort": 80, "PublicPort": 8080, "Type": "tcp"},
               {"IP": "0.0.0.0", "PrivatePort": 443, "PublicPort": 443, "Type": "tcp"},
               {"PrivatePort": 9001, "Type": "udp"}, {"PrivatePort": 9000, "Type": "udp"}],
     "Labels": {"a": "b"}, "State": "running", "Status": "Up 3 hours", "HostConfig": {},
     "NetworkSettings": {"Networks": {"bridge": {}}}, "Mounts": []},
    {"Id": ID[::-1], "Names": ["/db"], "Image": "db", "ImageID": "sha256:" + ID, "Command": 'say "a\\b\n\x1b[2J"',
     "Created": HOUR_AGO - 400000, "Ports": [], "Labels": {}, "State": "exited",
     "Status": "Exited (0) 2 hours ago", "HostConfig": {}, "Mounts": [],
     "NetworkSettings": {"Networks": {}}},
]
IMAGES = [
    {"Id": "sha256:" + ID, "RepoTags": ["web:1", "reg:5000/web:2"], "RepoDigests": [],
     "Created": HOUR_AGO, "Size": 4261234, "SharedSize": -1, "Containers": -1, "Labels": None},
    {"Id": "sha256:" + ID[::-1], "RepoTags": [], "RepoDigests": [], "Created": HOUR_AGO,
     "Size": 999, "SharedSize": -1, "Containers": -1, "Labels": None},
]
NETWORKS = [
    {"Id": ID[::-1], "Name": "net10", "Driver": "overlay", "Scope": "swarm", "Labels": {},
     "Created": stamp(HOUR_AGO), "EnableIPv4": True, "EnableIPv6": False, "Internal": False},
    {"Id": ID, "Name": "net9", "Driver": "bridge", "Scope": "local", "Labels": {"x": "y"},
     "Created": stamp(HOUR_AGO), "EnableIPv4": True, "EnableIPv6": False, "Internal": False},
]
TASKS = [task("t1" + "a" * 23, 1, "running"),
         task("t2" + "a" * 23, 1, "failed", HOUR_AGO - 60, "shutdown",
              "task: non-zero exit (1): a long reason"),
         task("t3" + "a" * 23, 2, "running")]
WEB = {
    "Id": ID, "Created": stamp(HOUR_AGO), "Path": "sh", "Args": ["-c", "x"], "Name": "/web",
    "RestartCount": 2, "Platform": "linux", "SizeRootFs": 12, "ExecIDs": None,
    "State": {"Status": "running", "Running": True, "Pid": 7, "ExitCode": 0, "Error": ""},
    "Config": {"Hostname": "h", "Tty": False, "Env": ["A=1", "B=<2>"], "Cmd": None, "Image": "web:1",
               "Labels": {"a": "x", "com.example.b-c": "y"}, "Entrypoint": None},
    "HostConfig": {"NetworkMode": "bridge", "Binds": ["/a:/b"], "Memory": 1 << 30,
                   "PortBindings": {"80/tcp": [{"HostIp": "", "HostPort": "8080"}]}},
    "NetworkSettings": {
        "Ports": {"80/tcp": [{"HostIp": "0.0.0.0", "HostPort": "8080"},
                             {"HostIp": "::", "HostPort": "8080"}],
                  "443/tcp": None, "9/udp": [{"HostIp": "127.0.0.1", "HostPort": "10009"}]},
        "Networks": {"bridge": {"IPAddress": "172.17.0.2", "Aliases": None},
                     "net9": {"IPAddress": "10.0.0.2", "Aliases": ["web"]}}},
    "Mounts": [{"Type": "bind", "Source": "/a", "Destination": "/b", "RW": True},
               {"Type": "volume", "Name": "v", "Source": "/v", "Destination": "/c", "RW": False}]}
SECRETS = [{"ID": "e" * 25, "Version": {"Index": 4}, "CreatedAt": stamp(HOUR_AGO), "UpdatedAt": stamp(HOUR_AGO),
            "Spec": {"Name": "key", "Labels": {"x": "y"}}}]
READING = {
    "id": ID, "name": "/web", "pids_stats": {"current": 3}, "memory_stats": {"usage": 9 << 20, "limit": 1 << 30,
                                                                             "stats": {"inactive_file": 1 << 20}},
    "cpu_stats": {"cpu_usage": {"total_usage": 500}, "system_cpu_usage": 9000, "online_cpus": 2},
    "precpu_stats": {"cpu_usage": {"total_usage": 500}, "system_cpu_usage": 9000, "online_cpus": 2},
    "blkio_stats": {"io_service_bytes_recursive": [{"op": "read", "value": 4096}, {"op": "write", "value": 1}]},
    "networks": {"eth0": {"rx_bytes": 1500, "tx_bytes": 20}}}
OUT_OF_SEQUENCE = {"message": "rpc error: code = Unknown desc = update out of sequence: read it again"}
ANSWERS = {
    "GET /_ping": "OK",
    f"POST /nodes/{WORKER}/update": [OUT_OF_SEQUENCE],
    "GET /nodes/" + WORKER: node(WORKER, "node10", False),
    "GET /volumes": {"Volumes": [{"Name": "v10", "Driver": "local", "Mountpoint": "/m", "Scope": "local",
                                  "Labels": {"x": "y"}, "CreatedAt": stamp(HOUR_AGO)},
                                 {"Name": "v9", "Driver": "local", "Mountpoint": "/n", "Scope": "local",
                                  "Labels": None}], "Warnings": None},
    "GET /secrets": SECRETS, "GET /configs": SECRETS,
    "GET /containers/web/stats": READING,
    "GET /containers/web/top": {"Titles": ["PID", "CMD"], "Processes": [["1", "sh -c x"], ["12", "sleep"]]},
    "GET /containers/web/changes": [{"Path": "/a", "Kind": 0}, {"Path": "/a/b", "Kind": 1}],
    "GET /containers/web/json": WEB,
    "GET /containers/json": CONTAINERS,
    "GET /images/json": IMAGES,
    "GET /networks": NETWORKS,
    "GET /networks/n": {"Id": "n", "Name": "n", "Driver": "overlay", "Scope": "swarm"},
    "GET /nodes": [node(WORKER, "node10", False), node(NODE, "node2", True)],
    "GET /nodes/" + NODE: node(NODE, "node2", True),
    "GET /info": {"Swarm": {"NodeID": NODE, "LocalNodeState": "active"}, "NCPU": 2,
                  "ServerVersion": "28.2.2", "MemTotal": 1 << 30, "Name": "host"},
    "GET /version": {"Version": "0.3.0", "ApiVersion": "1.51", "MinAPIVersion": "1.24",
                     "Os": "linux", "Arch": "amd64", "KernelVersion": "6.1"},
    "GET /services": [service("web10", "x" * 25, 1), service("web2", SERVICE, 2)],
    "GET /services/" + SERVICE: service("web2", SERVICE, 2),
    "GET /services/web2": service("web2", SERVICE, 2),
    "GET /tasks": TASKS,
    "GET /swarm": {"ID": "c" * 25, "Version": {"Index": 7}, "Spec": {"Name": "default"},
                   "JoinTokens": {"Worker": TOKEN, "Manager": TOKEN[::-1]}},
    "POST /swarm/init": NODE,
    "POST /swarm/join": None,
    "POST /swarm/leave": None,
    "POST /services/create": {"ID": SERVICE},
    "POST /containers/create": {"Id": ID, "Warnings": []},
    f"POST /services/{SERVICE}/update": {"Warnings": None},
    "GET /services/slow": dict(service("slow", "z" * 25, 2), RebalanceStatus={
        "State": "moving", "Moved": 1, "Failed": 0, "Message": "rebalance in progress"}),
    "POST /services/slow/rebalance": {"Warnings": None},
    "POST /networks/create": {"Id": ID, "Warning": ""},
    "POST /images/load": {"stream": "Loaded image: web:1\n"},
    "DELETE /services/web2": None,
    "DELETE /containers/web": None,
    "POST /volumes/prune": {"VolumesDeleted": ["a", "b"], "SpaceReclaimed": 123456},
    "POST /containers/web/stop": None,
}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *args):
        pass

    def body(self):
        if self.headers.get("Transfer-Encoding") != "chunked":
            return self.rfile.read(int(self.headers.get("Content-Length") or 0))
        parts = b""
        while size := int(self.rfile.readline(), 16):
            parts += self.rfile.read(size)
            self.rfile.readline()
        self.rfile.readline()
        return parts

    def answer(self):
        url = urllib.parse.urlsplit(self.path)
        path = re.sub(r"^/v1\.\d+", "", urllib.parse.unquote(url.path))
        key = f"{self.command} {path}".replace("HEAD", "GET")
        body = self.body()
        query = dict(urllib.parse.parse_qsl(url.query))
        self.server.seen.append((f"{self.command} {path}", query, body))
        found = key in ANSWERS
        value = ANSWERS.get(key, {"message": f"no such thing: {path}"})
        if isinstance(value, list) and value and value[0] is OUT_OF_SEQUENCE:
            # The second try finds what is there now.
            found = sum(name == key for name, _, _ in self.server.seen) > 1
            value = None if found else OUT_OF_SEQUENCE
        data = b"" if value is None else (json.dumps(value) + "\n").encode()
        self.send_response(200 if found else 404)
        self.send_header("Api-Version", "1.50")
        self.send_header("OSType", "linux")
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(data)

    do_GET = do_POST = do_PUT = do_DELETE = do_HEAD = answer  # noqa: N815


class Server(socketserver.ThreadingUnixStreamServer):
    daemon_threads = True

    def __init__(self, path):
        super().__init__(str(path), Handler)
        self.path, self.seen = path, []

    def get_request(self):
        request, _ = super().get_request()
        return request, ("client", 0)

    def requests(self):
        return [request for request, _, _ in self.seen if "_ping" not in request]

    def sent(self, request):
        return next(json.loads(body) for name, _, body in self.seen if name == request)

    def query(self, request):
        return next(query for name, query, _ in self.seen if name == request)


@pytest.fixture
def daemon(tmp_path):
    with Server(tmp_path / "d.sock") as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.05,))
        thread.start()
        yield server
        server.shutdown()
        thread.join()


def run(program, daemon, *args, data=None):
    env = {"PATH": os.environ["PATH"], "HOME": str(daemon.path.parent), "TZ": "UTC"}
    return subprocess.run([program, "-H", f"unix://{daemon.path}", *args], input=data, env=env,
                          capture_output=True, text=True, timeout=30, check=False)


def shoal(daemon, *args, data=None):
    return run(SHOAL, daemon, *args, data=data)


def plain(value):
    """Without what is empty, which means the same as what is missing."""
    if isinstance(value, dict):
        kept = {key: plain(item) for key, item in value.items()}
        return {key: item for key, item in kept.items() if item not in (None, {}, [], "", False, 0)
                or key in ("Replicated",)}
    return [plain(item) for item in value] if isinstance(value, list) else value
