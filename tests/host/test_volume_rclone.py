"""A real volume plugin: `rclone serve docker`, which mounts a directory of this host through FUSE."""

import os
import subprocess

import needs
import pytest
from enginelib import IMAGE, kill
from outside import conda_program, debian_program
from pluginlib import SOCKETS, plugin_root
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow,
              pytest.mark.skipif(not os.access("/dev/fuse", os.W_OK), reason="this kernel has no FUSE")]


@pytest.fixture
def rclone(daemon, tmp_path):
    """Runs the plugin in the daemon's network namespace, and returns the directory of its mounts."""
    program = conda_program("rclone", "rclone")
    debian_program("fuse3", "fusermount3")
    socket = plugin_root(daemon.root / "exec") / SOCKETS / "rclone.sock"
    socket.parent.mkdir(parents=True, exist_ok=True)
    with subprocess.Popen(
            ["nsenter", f"--net=/proc/{daemon.host.pid}/ns/net", "--", program, "serve", "docker", "--socket-addr",
             socket, "--base-dir", tmp_path / "mounts", "--cache-dir", tmp_path / "cache", "--config",
             tmp_path / "rclone.conf"], env={"PATH": os.environ["PATH"], "HOME": str(tmp_path)}) as process:
        try:
            wait_for("the plugin", lambda: "rclone" in daemon.client().info()["Plugins"]["Volume"], 60)
            yield tmp_path / "mounts"
        finally:
            process.terminate()


def test_containers_share_a_volume(daemon, rclone, tmp_path):
    remote = tmp_path / "remote"
    remote.mkdir()
    daemon.docker("volume", "create", "-d", "rclone", "-o", f"remote={remote}", "data")
    assert daemon.docker("volume", "ls", "--format", "{{.Driver}} {{.Name}}") == "rclone data"
    assert daemon.docker("volume", "inspect", "-f", "{{.Mountpoint}}", "data") == str(rclone / "data")
    assert "volume plugin rclone" in daemon.run("volume", "create", "-d", "rclone", "lacks-remote").stderr

    keeper = daemon.docker("run", "-d", "-v", "data:/d", IMAGE, "sleep", "1000")
    daemon.docker("run", "--rm", "-v", "data:/d", IMAGE, "sh", "-c", "echo hello >/d/file")
    wait_for("the file", lambda: (remote / "file").read_text() == "hello\n")
    kill(daemon)
    daemon.start()
    assert daemon.docker("exec", keeper, "cat", "/d/file") == "hello"
    daemon.docker("rm", "-f", keeper)
    assert not os.path.ismount(rclone / "data")
    daemon.docker("volume", "rm", "data")
    assert not daemon.docker("volume", "ls", "-q") and (remote / "file").exists()


def test_a_stack_populates_its_volume(swarm, rclone, tmp_path):
    remote = tmp_path / "remote"
    remote.mkdir()
    (tmp_path / "stack.yml").write_text(f"""
version: "3.8"
services:
  app:
    image: {IMAGE}
    command: sh -c 'echo hello >/etc/file; exec sleep 1000'
    stop_grace_period: 1s
    volumes: [data:/etc]
volumes:
  data: {{driver: "rclone:latest", driver_opts: {{remote: "{remote}", vfs-cache-mode: "off"}}}}
""")
    swarm.docker("stack", "deploy", "--resolve-image=never", "-c", tmp_path / "stack.yml", "s")
    wait_for("the file", (remote / "file").read_text, 60, show=lambda: swarm.docker("stack", "ps", "--no-trunc", "s"))
    assert "root" in (remote / "passwd").read_text()
    swarm.docker("stack", "rm", "s")
    wait_for("no containers", lambda: not swarm.docker("ps", "-aq"))
    swarm.docker("volume", "rm", "s_data")
