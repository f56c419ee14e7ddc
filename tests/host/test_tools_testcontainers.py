"""Testcontainers for Node works on the host, and from inside a container as in CI."""

import subprocess
from pathlib import Path

import needs
import outside
import pytest
from bridgelib import Place
from enginelib import IMAGE

pytestmark = [*needs.ENGINE, pytest.mark.peers]

SCRIPT = Path(__file__).with_name("testcontainers.js")


@pytest.fixture(scope="module")
def node():
    return outside.conda_program("nodejs", "bin/node")  # Debian's is too old


@pytest.fixture(scope="module")
def environment():
    # The reaper's image is only in a public registry.
    return {"NODE_PATH": str(outside.npm_modules("testcontainers")), "TESTCONTAINERS_RYUK_DISABLED": "true"}


def test_on_the_host(daemon, node, environment, tmp_path):
    env = {**environment, "HOME": str(tmp_path), "PATH": "/usr/bin", "DOCKER_HOST": f"unix://{daemon.sock}"}
    done = subprocess.run([*Place(daemon.host.pid).enter, node, SCRIPT, IMAGE], env=env, capture_output=True,
                          text=True, timeout=180, check=False)
    assert done.stdout.startswith("reached through "), done.stderr
    assert daemon.docker("ps", "-aq") == ""


def test_inside_a_container(daemon, node, environment, tmp_path):
    daemon.docker("import", str(outside.root_archive(tmp_path / "node.tar", [node])), "node:test")
    modules = environment["NODE_PATH"]
    said = daemon.docker("run", "--rm", *(f"--env={key}={value}" for key, value in environment.items()),
                         "-v", f"{daemon.sock}:/var/run/docker.sock", "-v", f"{modules}:{modules}:ro",
                         "-v", f"{SCRIPT}:/test.js:ro", "node:test", str(node), "/test.js", IMAGE, timeout=180)
    assert said == "reached through " + daemon.docker("network", "inspect", "-f",
                                                      "{{(index .IPAM.Config 0).Gateway}}", "bridge")
    assert daemon.docker("ps", "-aq") == ""
