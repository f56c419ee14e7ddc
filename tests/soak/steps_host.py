"""The soak's steps for containers, local networks, volumes, images and builds."""

import contextlib
import json
import os
import shutil
import signal
import socket

from fakeregistry import layer_tar
from soaklib import SECOND, SYSLOG, eventually, step
from swarmimages import REPOSITORY
from swarmlib import IMAGE, Connection
from trafficlib import node_address

DOCKERFILE = f"""
FROM {IMAGE} AS build
COPY data /
RUN --mount=type=cache,target=/cache --mount=type=secret,id=key,required --mount=type=ssh,required \\
    cp /data /cache/ && cat /data /run/secrets/key >/result
FROM scratch
COPY --from=build /result /
"""


@step("run", "exec", "attach", "logs", "stats", "cp", "resource limits")
def container_life_cycle(swarm):
    node = swarm.alternate("container", "m1", "w1")
    config = {"Volumes": {"/data": {}}, "Healthcheck": {"Test": ["CMD", "true"], "Interval": SECOND}}
    path = swarm.start_container(node, "seq 2000; exec sleep 1000", config, Memory=64 << 20, PidsLimit=50)
    with swarm.stream(node, "GET", "/events"), swarm.stream(node, "GET", f"{path}/stats"), \
            swarm.stream(node, "POST", f"{path}/attach?stream=1&stdout=1"), \
            swarm.stream(node, "GET", f"{path}/logs?follow=1&stdout=1") as log:
        assert log.read(8)
        swarm.raw(node, "PUT", f"{path}/archive?path=/tmp", layer_tar("file", b"copied"))
        for tty in False, True:
            assert b"copied" in swarm.execute(node, path, "cat /tmp/file", tty)
    swarm.read(node, *(f"{path}/{what}" for what in ("archive?path=/tmp", "json?size=1", "changes")))
    swarm.post(node, f"{path}/update", {"NanoCpus": SECOND})
    for action in "pause", "unpause", "restart", "kill", f"rename?name={swarm.name()}":
        swarm.post(node, f"{path}/{action}")


@step("shared namespaces", "user namespaces", "GPUs", "other OCI runtimes", "log drivers",
      "The container runtime as an OCI command")
def container_options(swarm):
    node = swarm.alternate("options", "m1", "w1")
    first = swarm.start_container(node, "seq 100; exec sleep 1000", IpcMode="shareable",
                                  LogConfig={"Type": "syslog", "Config": {"syslog-address": SYSLOG}})
    shared = first.replace("/containers/", "container:")
    swarm.run_container(node, "seq 100", NetworkMode=shared, PidMode=shared, IpcMode=shared,
                        LogConfig={"Type": "local"})
    swarm.run_container(node, "grep 65536 /proc/self/uid_map", UsernsMode="auto")
    swarm.run_container(node, "test -c /dev/nvidia0", DeviceRequests=[{"Count": -1, "Capabilities": [["gpu"]]}])
    swarm.run_container(node, "true", Runtime="oci")
    swarm.start_container(node, "true", AutoRemove=True)
    swarm.start_container(node, "false", RestartPolicy={"Name": "on-failure", "MaximumRetryCount": 2})


@step("bridge, macvlan and ipvlan", "IPv6")
def local_networks(swarm):
    node, bridge = swarm.alternate("networks", "m1", "w1"), swarm.name()
    swarm.post(node, "/networks/create", {"Name": bridge, "EnableIPv6": True})
    path = swarm.start_container(node, config={"ExposedPorts": {"80/tcp": {}}}, NetworkMode=bridge,
                                 PublishAllPorts=True)
    container = swarm.get(node, f"{path}/json")
    port = int(container["NetworkSettings"]["Ports"]["80/tcp"][0]["HostPort"])
    eventually("a response from the published port", lambda: swarm.http_get("hub", node_address(node), port))
    for driver in swarm.vlan_drivers:
        name = swarm.name()
        swarm.post(node, "/networks/create", {"Name": name, "Driver": driver, "Options": {"parent": "eth0"}})
        for action in "connect", "disconnect":
            swarm.post(node, f"/networks/{name}/{action}", {"Container": container["Id"]})
        swarm.raw(node, "DELETE", f"/networks/{name}")


@step("volume plugins")
def volumes(swarm):
    remote, local, archive = swarm.name(), swarm.name(), swarm.base / "volume.tar"
    swarm.post("w1", "/volumes/create", {"Name": remote, "Driver": "disks"})
    swarm.run_container("w1", "seq 9999 | tee /a/file >/b/file", Binds=[f"{remote}:/a", f"{local}:/b"])
    swarm.shoal("m1", "volume", "export", "--node", "w1", "-o", archive, local)
    swarm.shoal("m1", "volume", "import", "--node", "m2", "-i", archive, swarm.name())
    archive.unlink()


@step("commit", "export", "load", "save", "import", "tag", "history", "rmi", "push", "pull", "registries")
def images(swarm):
    node, committed, imported = swarm.alternate("images", "m1", "w1"), swarm.name(), swarm.name()
    path = swarm.start_container(node)
    swarm.post(node, f"/commit?container={path.rpartition('/')[2]}&repo={committed}")
    swarm.read(node, f"{path}/export", f"/images/{committed}/history", "/system/df")
    swarm.raw(node, "POST", f"/images/create?fromSrc=-&repo={imported}", layer_tar("data", os.urandom(200_000)))
    swarm.raw("m2", "POST", "/images/load", swarm.raw(node, "GET", f"/images/{imported}/get"))
    swarm.post(node, f"/images/{imported}/tag?repo={REPOSITORY}&tag={imported}")
    swarm.raw(node, "POST", f"/images/{REPOSITORY}/push?tag={imported}")
    for name in imported, f"{REPOSITORY}:{imported}":
        swarm.raw(node, "DELETE", f"/images/{name}")
    swarm.raw(node, "POST", f"/images/create?fromImage={REPOSITORY}&tag={imported}")
    swarm.raw(node, "DELETE", f"/images/{REPOSITORY}:{imported}")
    swarm.registry.forget()


@step("Dockerfiles", "shoal build", "cache, secret and SSH mounts", "several platforms", "remote caches",
      "reproducible images")
def build(swarm):
    context = swarm.base / "context"
    shutil.rmtree(context, ignore_errors=True)
    context.mkdir()
    (context / "Dockerfile").write_text(DOCKERFILE)
    (context / "platforms").write_text("FROM scratch\nCOPY data /\n")
    (context / "data").write_bytes(os.urandom(200_000))
    with socket.socket(socket.AF_UNIX) as agent:
        agent.bind(str(context / "agent"))
        agent.listen()
        swarm.shoal("m1", "build", "-t", swarm.name(), f"--secret=id=key,src={context}/platforms",
                    f"--ssh=default={context}/agent", "--build-arg=SOURCE_DATE_EPOCH=1",
                    f"--cache-from={REPOSITORY}:cache", f"--cache-to={REPOSITORY}:cache", context)
    swarm.shoal("m1", "build", "--platform=linux/amd64,linux/arm64", "-f", context / "platforms",
                f"--output=type=oci,dest={context}/image.tar", context)


@step("docker build", "the SDKs", "prune")
def classic_build(swarm):
    label = swarm.name()
    dockerfile = f"FROM {IMAGE}\nRUN head -c 800000 /dev/urandom >/{label}\nLABEL {label}=1\n"
    swarm.raw("w1", "POST", "/build", layer_tar("Dockerfile", dockerfile.encode()))
    assert swarm.post("w1", f'/images/prune?filters={{"label":["{label}"]}}')["ImagesDeleted"]
    with swarm.stream("w1", "POST", "/build", layer_tar("Dockerfile", f"FROM {IMAGE}\nRUN exit 1".encode())) as failed:
        assert b"errorDetail" in failed.read()
    slow = f"FROM {IMAGE}\nRUN seq 4711 4713; sleep 1000"
    with swarm.stream("w1", "POST", "/build", layer_tar("Dockerfile", slow.encode())) as cancelled:
        assert any(b"4712\\n" in line for line in cancelled)


@step("API 1.24 to 1.55", "daemon.json and /var/run/docker.sock")
def docker_compatibility(swarm):
    for version in range(24, 56):
        with contextlib.closing(Connection(f"/proc/{swarm.daemon('m1')}/root/run/docker.sock", 60)) as connection:
            connection.request("GET", f"/v1.{version}/containers/json")
            assert json.load(connection.getresponse())[0]["Id"]
    for node in "m1", "w1":
        os.kill(swarm.daemon(node), signal.SIGHUP)
