"""Signing in with the CLI under the web UI's name, where the proxy terminates TLS."""

import os
import re
import subprocess

import pytest
from accesslib import OperatorCa
from proxylib import enable, wait_served
from registrylib import listen_in
from ssolib import Provider, cli_login
from swarmlib import BIN
from tokenlib import shoal
from trafficlib import HUB, host, node_address

pytestmark = pytest.mark.slow
UI = "ui.localhost"


def test_the_printed_setting_works_for_docker_under_the_uis_name(make_cluster, tmp_path):
    swarm, config, hosts = make_cluster(1, 0, f"--no-proxy={HUB}"), tmp_path / "ann's docker", tmp_path / "hosts"
    enable(swarm, "--ui-host", UI)
    wait_served(swarm, "m1", UI, "/ui/")
    config.mkdir()
    (config / "ca.pem").write_text(shoal(swarm, "m1", "proxy", "ca"))
    hosts.write_text(f"{node_address('m1')} {UI}\n")
    enter = ["nsenter", f"--net={host(swarm, 'm1')}", "unshare", "--mount", "sh", "-c",
             'mount --bind "$0" /etc/hosts && exec "$@"', hosts]
    env = {"PATH": os.environ["PATH"], "DOCKER_CONFIG": str(config), "DOCKER_TLS_VERIFY": "1",
           "DOCKER_HOST": f"tcp://{UI}:443"}
    with Provider(listen_in(host(swarm, "hub"), HUB, 8443), OperatorCa(tmp_path / "provider")) as provider:
        swarm.ask("m1", "PUT", "/oidc/rules/shop", provider.rule())
        with cli_login([*enter, BIN / "shoal"], env) as (process, link):
            out, errors = process.communicate(provider.approve(link) + "\n", timeout=60)
    assert process.returncode == 0, errors
    setting = re.search("For docker.*, set (.*)", out)[1]
    for program in "docker", BIN / "shoal":
        done = subprocess.run([*enter, "sh", "-c", f'export {setting}; "$0" config ls', program], env=env, text=True,
                              capture_output=True, timeout=60, check=False)
        assert done.returncode == 0, done.stderr
