"""
buildx's docker-container driver, which runs buildkitd in a privileged container and reaches it through an exec.

Debian has no package of buildkitd, so the test with the real one needs SHOAL_BUILDKIT: a directory with buildkitd
and buildctl. The other test makes the driver's calls itself.
"""

import io
import os
import socket
import struct
import tarfile
from pathlib import Path

import needs
import outside
import pytest
from buildlib import command, output_of, write_tree
from enginelib import IMAGE, docker_sdk

pytestmark = needs.ENGINE + [pytest.mark.slow]

BUILDKIT = "127.0.0.1:1/buildkit:1"  # the driver falls back to the local image if the pull fails
NAME = "buildx_buildkit_ci0"


def test_the_calls_of_the_driver(daemon):
    api = daemon.client().api
    api.tag(IMAGE, *BUILDKIT.rsplit(":", 1))
    for call, argument in ((api.inspect_container, NAME), (api.pull, BUILDKIT)):
        with pytest.raises(docker_sdk.errors.APIError):
            call(argument)
    assert api.inspect_image(BUILDKIT) and api.info()["CgroupDriver"] == "cgroupfs"
    api.create_container_from_config({"Image": BUILDKIT, "Cmd": ["sleep", "1000"], "HostConfig": {
        "Privileged": True, "Init": True, "RestartPolicy": {"Name": "unless-stopped"},
        "CgroupParent": f"/{daemon.cgroup}",
        "Mounts": [{"Type": "volume", "Source": f"{NAME}_state", "Target": "/var/lib/buildkit"}]}}, NAME)
    settings = io.BytesIO()
    with tarfile.open(fileobj=settings, mode="w") as archive:
        archive.addfile(tarfile.TarInfo("buildkit/buildkitd.toml"))
    for data in (bytes(1024), settings.getvalue()):  # the archive is empty without a configuration
        assert api.put_archive(NAME, "/etc", data)
    api.start(NAME)
    ready = api.exec_create(NAME, ["sh", "-ec", """test -f /etc/buildkit/buildkitd.toml; cd /var/lib/buildkit
        mkdir l u w m; unshare -m mount -t overlay -o lowerdir=l,upperdir=u,workdir=w overlay m"""], stdin=True)
    assert api.exec_start(ready) == b"" and api.exec_inspect(ready)["ExitCode"] == 0
    # `buildctl dial-stdio` carries gRPC, so both sides take turns on one stream.
    with api.exec_start(api.exec_create(NAME, ["cat"], stdin=True), socket=True) as stream:
        frames, message = io.BufferedReader(stream), bytes(range(256))
        for _ in range(3):
            stream._sock.sendall(message)
            assert frames.read(8 + len(message)) == struct.pack(">BxxxI", 1, len(message)) + message
        stream._sock.shutdown(socket.SHUT_WR)
        assert frames.read() == b""
    api.stop(NAME)
    api.remove_container(NAME, v=True)
    api.remove_volume(f"{NAME}_state")


@pytest.mark.peers
@pytest.mark.skipif("SHOAL_BUILDKIT" not in os.environ, reason="by hand: SHOAL_BUILDKIT")
@pytest.mark.parametrize("client", ["buildx", "buildx-newest"])
def test_a_real_buildkitd(daemon, tmp_path, client):
    def buildx(*args):
        return command(daemon, client, "buildx", *args)

    programs = [Path(os.environ["SHOAL_BUILDKIT"], name) for name in ("buildkitd", "buildctl")]
    root = outside.root_archive(tmp_path / "root.tar", [*programs, outside.debian_program("runc", "runc")])
    daemon.docker("import", "-c", 'ENTRYPOINT ["buildkitd"]', "-c", "VOLUME /var/lib/buildkit", str(root), BUILDKIT)
    context = write_tree(tmp_path / "context", {
        "Dockerfile": 'FROM scratch\nCOPY --chmod=755 busybox /\nRUN ["/busybox", "sh", "-c", "echo built >/f"]\n',
        "busybox": Path("/bin/busybox").read_bytes(), "buildkitd.toml": '[worker.oci.labels]\nconfigured = "yes"\n'})
    buildx("create", "--name=ci", "--driver=docker-container", f"--driver-opt=image={BUILDKIT}",
           f"--driver-opt=cgroup-parent=/{daemon.cgroup}", "--config", context / "buildkitd.toml", "--use")
    try:
        assert "configured:" in buildx("inspect", "--bootstrap")
        buildx("build", "--load", "-t", client, context)
        assert output_of(daemon, client, "/busybox", "cat", "/f") == "built"
        buildx("stop")
        assert "CACHED" in buildx("build", "--output", tmp_path / "out", context)
        assert (tmp_path / "out/f").read_text() == "built\n"
    finally:
        buildx("rm")
    assert NAME not in daemon.docker("ps", "-a") + daemon.docker("volume", "ls")
