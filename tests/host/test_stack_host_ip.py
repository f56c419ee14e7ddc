"""Host addresses of ports in stack files, which become the label shoal.publish.on."""

import json
import socket
import subprocess

import needs
import pytest
from bridgelib import HOST, SERVER
from enginelib import IMAGE
from netnslib import network_of
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.usefixtures("swarm"), pytest.mark.slow]

LABEL = "shoal.publish.on"


@pytest.fixture
def deploy(site, name, tmp_path):
    """Deploys what `stack config` prints for a service with these ports, and returns its label."""
    def run(ports, replicas=0, labels=()):
        file = tmp_path / "stack.yml"
        file.write_text(json.dumps({"services": {"web": {
            "image": IMAGE, "command": [word.replace("$", "$$") for word in SERVER], "stop_signal": "KILL",
            "ports": ports, "deploy": {"replicas": replicas, "labels": ["other=1", *labels]}}}}))
        file.write_text(site.shoal("stack", "config", "-c", file).stdout)
        site.shoal("stack", "deploy", "--detach", "--resolve-image=never", "-c", file, name)
        return json.loads(site.shoal("service", "inspect", f"{name}_web").stdout)[0]["Spec"]["Labels"].get(LABEL)

    yield run
    site.daemon.run("service", "rm", f"{name}_web")
    wait_for("the task to go", lambda: not site.shoal("ps", "-aq").stdout)


def test_addresses_become_the_label(deploy):
    assert deploy(["127.0.0.1::80", {"target": 81, "host_ip": "127.0.0.1"}]) == "127.0.0.1"
    assert deploy(["90", "127.0.0.1:1-40:1-40/udp", "[::1]:1-40:1-40/udp"]) == "127.0.0.1:1-40/udp,[::1]:1-40/udp"
    assert deploy(["0.0.0.0:80:80", "[::]:81:81", ":82:82"]) is None


def test_an_address_that_cannot_be_applied_is_refused(deploy):
    for ports, labels, text in [
            ([{"target": 80, "host_ip": "::1", "mode": "host"}], [], "remove the mode or host_ip"),
            ([{"target": 80, "host_ip": "localhost"}], [], "must be an IP address"),
            (["80", "127.0.0.1::81"], [], "needs a published number"),
            ([f"127.0.0.{i}:{i}:80" for i in range(1, 34)], [], "at most 32"),
            (["127.0.0.1:80:80"], [f"{LABEL}=::1"], "is also set"),
            (["80:80"], [f"{LABEL}=127.0.0.1:80,10.0.0.0/8:81"], "is neither")]:
        with pytest.raises(subprocess.CalledProcessError) as refused:
            deploy(ports, labels=labels)
        assert text in refused.value.stderr


def test_each_port_is_open_only_on_its_address(site, deploy):
    def answering():
        return [[port for port in (8080, 8081, 8082) if place.seen_as(address, port)]
                for place, address in ((site.host, "127.0.0.1"), (site.far, HOST[4]))]

    deploy(["8080:80", "127.0.0.1:8081:80", f"{HOST[4]}:8082:81"], 1)
    wait_for("the ports", lambda: answering() == [[8080, 8081], [8080, 8082]])
    for port in 8080, 8081:
        site.shoal("network", "trace", f"127.0.0.1:{port}")
    with network_of(site.host.pid), socket.socket() as other:
        other.bind((HOST[4], 8081))
    deploy(["127.0.0.1:8080:80", "0.0.0.0:8081:80", "[::1]:8082:81"], 1)
    wait_for("the change", lambda: answering() == [[8080, 8081], [8081]])
