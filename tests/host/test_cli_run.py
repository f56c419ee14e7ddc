"""
The flags of `run` and `create`: both command lines ask the same daemon for the same container. No root
is needed.
"""

import os
import subprocess

import fakedaemon
import needs
import pytest
from fakedaemon import ID, SHOAL, needs_docker, plain, run, shoal

pytestmark = needs.SHOAL
daemon = fakedaemon.daemon

SAME = {
    "plain": ["web:1"],
    "command": ["--entrypoint", "a", "web:1", "sh", "-c", "x"],
    "folders": ["-v", "./data:/d", "-v", ".:/here:ro", "-v", "../up:/up", "-v", "named:/n", "-v", "/anon",
                "-v", "./a/../b/:/c", "-v", "/abs/./x:/y", "web:1"],
    "mounts": ["--mount", "type=bind,src=./data,dst=/d", "--mount", "type=bind,src=..,dst=/up,ro",
               "--mount", "Type=volume,SRC=v,Dst=/v,ReadOnly", "--mount", "type=tmpfs,dst=/t,tmpfs-size=1m", "web:1"],
    "ports": ["-p", "80", "-p", "8080:81/udp", "-p", "127.0.0.1:8081:82", "-p", "[::1]:8082:83",
              "-p", "8090-8092:90-92", "-p", "127.0.0.1::84", "-p", "9000-9010:85", "-p", "100-101", "web:1"],
    "long-port": ["-p", "published=8080,target=80,protocol=tcp", "web:1"],
    "ipv6": ["-p", "[::]:80:80", "web:1"],
    "expose": ["--expose", "80", "--expose", "90-92/udp", "-p", "80:80", "-P", "web:1"],
    "network": ["--network", "net9", "--network-alias", "a", "--ip", "10.0.0.9", "--ip6", "fd00::9",
                "--mac-address", "92:d0:c6:0a:29:33", "web:1"],
    "networks": ["--net", "name=net9,alias=a,alias=b,ip=10.0.0.9", "--network", "net10", "web:1"],
    "host-network": ["--net", "host", "--dns-opt", "x", "web:1"],
    "streams": ["-i", "-a", "stdout", "-a", "stdin", "web:1"],
    "terminal": ["-it", "-a", "stderr", "web:1"],
    "limits": ["--cpu-period", "100000", "--cpu-quota", "50000", "-c", "512", "--memory-swappiness", "9",
               "--oom-kill-disable", "-m", "64m", "--memory-swap", "-1", "--pids-limit", "7", "--cpus", "1.5",
               "--memory-reservation", "32m", "--shm-size", "1g", "--cpuset-cpus", "0-1", "web:1"],
    "names": ["--annotation", "a=b", "-l", "x=y", "-l", "z", "--hostname", "h", "--domainname", "d",
              "--add-host", "a:1.2.3.4", "-u", "1:2", "-w", "/w", "--group-add", "g", "web:1"],
    "modes": ["--cgroupns", "host", "--userns", "host", "--runtime", "runc", "--pid", "host", "--ipc", "private",
              "--uts", "host", "--init", "--read-only", "--privileged", "--disable-content-trust", "web:1"],
    "block-io": ["--blkio-weight", "300", "--blkio-weight-device", "/dev/sda:200", "--device-read-bps", "/dev/sda:1mb",
                 "--device-write-bps", "/dev/sdb:2k", "--device-read-iops", "/dev/sda:7", "--device-write-iops",
                 "/dev/sda:8", "--volumes-from", "a:ro", "--volumes-from", "b", "web:1"],
    "gpus": ["--gpus", "all", "--gpus", "2", "--gpus", 'driver=nvidia,"capabilities=compute,utility"', "--gpus",
             '"device=0,GPU-3a",options=a=b', "--device", "a.com/bus=c", "--device", "a.com/bus=d", "web:1"],
    "image-mount": ["--mount", "type=image,src=tools:1,dst=/t,image-subpath=bin", "web:1"],
    "health": ["--health-cmd", "x", "--health-interval", "2s", "--health-retries", "3", "web:1"],
    "no-health": ["--no-healthcheck", "web:1"],
    "restart": ["--restart", "on-failure:3", "--stop-signal", "INT", "--stop-timeout", "5", "web:1"],
    "security": ["--cap-add", "CAP_NET_ADMIN", "--cap-drop", "ALL", "--security-opt", "no-new-privileges",
                 "--device", "/dev/null:/dev/x:r", "--device-cgroup-rule", "c 1:3 r", "--ulimit", "nofile=1:2",
                 "--sysctl", "net.a=1", "--tmpfs", "/t:size=1m", "--log-opt", "max-size=1m", "web:1"],
}


@needs_docker
@pytest.mark.parametrize("args", SAME.values(), ids=SAME.keys())
@pytest.mark.docker_cli(28, 28)
def test_a_container_is_asked_for_as_docker_does(daemon, args):
    sent = []
    for program in SHOAL, "docker":
        daemon.seen.clear()
        result = run(program, daemon, "create", *args)
        assert (result.returncode, result.stdout) == (0, ID + "\n"), (program, result.stderr)
        sent.append(asked(daemon.sent("POST /containers/create")))
    assert sent[0] == sent[1]


def asked(body):
    """Without what means the same, and what has no order in it."""
    host = body["HostConfig"]
    for key, nothing in ("ConsoleSize", [0, 0]), ("MemorySwappiness", -1), \
            ("RestartPolicy", {"Name": "no", "MaximumRetryCount": 0}):
        if host.get(key) == nothing:
            del host[key]
    host["Binds"] = sorted(host.get("Binds") or [])
    sets = {key: sorted(body.pop(key, None) or []) for key in ("ExposedPorts", "Volumes")}
    return plain(body) | sets


def test_what_else_a_container_gets(daemon, tmp_path):
    (tmp_path / "labels").write_text("a=b\n# no\nc=d\n")
    cid = tmp_path / "cid"
    words = ["create", "--label-file", str(tmp_path / "labels"), "-l", "c=e", "--cidfile", str(cid),
             "--platform", "linux/arm64", "--name", "n", "web:1"]
    assert shoal(daemon, *words).returncode == 0
    assert daemon.sent("POST /containers/create")["Labels"] == {"a": "b", "c": "e"}
    assert daemon.query("POST /containers/create") == {"name": "n", "platform": "linux/arm64"}
    assert cid.read_text() == ID
    again = shoal(daemon, *words)
    assert again.returncode == 1 and f"or delete {cid}" in again.stderr


@pytest.mark.parametrize("args, text", [
    (["--gpus", "many", "i"], "the count must be"), (["--gpus", "1,2", "i"], "only once"),
    (["--device-read-bps", "sda:1", "i"], "it must be like /dev/sda:10mb"),
    (["--storage-opt", "size=1g", "i"], "--storage-opt is not supported"),
    (["--pull", "now", "i"], "invalid pull option: 'now'"),
    (["-a", "none", "i"], "it must be stdin, stdout or stderr"),
    (["-d", "-a", "stdout", "i"], "Conflicting options"),
    (["-p", "82-80", "i"], "invalid port 82-80"), (["-p", "1-2:3-5", "i"], "invalid port"),
    (["-p", "x:80", "i"], "invalid port"), (["-p", "80/", "i"], "invalid port"),
    (["-p", "70000:80", "i"], "invalid port"), (["-p", "", "i"], "invalid port"),
    (["--expose", "80:80", "i"], "invalid port 80:80 for --expose"),
    (["--network", "a", "--network", "a", "i"], "network a is specified more than once"),
    (["--network", "ip=1", "i"], "name is required"), (["--network", "name=a,x=y", "i"], "invalid field x"),
])
def test_what_makes_no_sense_ends_with_125(daemon, args, text):
    result = shoal(daemon, "run", *args)
    assert (result.returncode, daemon.requests()) == (125, []), result.stderr
    assert text in result.stderr


def test_folders_are_named_from_here_on(daemon, tmp_path):
    for here, name, wanted in (tmp_path, "./a", f"{tmp_path}/a"), ("/", "./a", "/a"), ("/", "..", "/"), \
            (tmp_path, ".hidden", f"{tmp_path}/.hidden"), (tmp_path, "..", str(tmp_path.parent)):
        daemon.seen.clear()
        subprocess.run([SHOAL, "-H", f"unix://{daemon.path}", "create", "-v", f"{name}:/x", "i"], cwd=here,
                       env={"PATH": os.environ["PATH"]}, check=True, capture_output=True)
        assert daemon.sent("POST /containers/create")["HostConfig"]["Binds"] == [f"{wanted}:/x"]
