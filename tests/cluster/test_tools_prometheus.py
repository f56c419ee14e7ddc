"""Prometheus, running as a service, discovers nodes, services, tasks and containers, and scrapes them."""

import collections
import json
import subprocess

import outside
import pytest
from swarmlib import IMAGE
from waiting import wait_for

pytestmark = [pytest.mark.peers, pytest.mark.swarm(1, 1)]

EXPORTER = ["sh", "-c", 'echo "demo_up 1" >/tmp/metrics; echo ".:text/plain" >/etc/httpd.conf; exec httpd -f -h /tmp']
API = {"host": "unix:///var/run/docker.sock", "refresh_interval": "1s"}
SETTINGS = {
    "global": {"scrape_interval": "1s"},
    "scrape_configs": [
        *({"job_name": role, "dockerswarm_sd_configs": [{**API, "role": role}]}
          for role in ("nodes", "services", "tasks")),
        {"job_name": "containers", "docker_sd_configs": [API]},
        {"job_name": "dns", "dns_sd_configs": [{"names": ["tasks.inner"], "type": "A", "port": 80,
                                                "refresh_interval": "1s"}]},
    ],
}
# The number of targets for each job, name and network. "up" means that they must also be scraped.
EXPECTED = {
    ("nodes", "", "", ""): 2,
    ("tasks", "inner", "metrics", "up"): 2,
    ("services", "inner", "metrics", "up"): 1,
    ("tasks", "published", "ingress", ""): 2,
    ("services", "published", "ingress", ""): 1,
    ("tasks", "local", "", "up"): 2,
    ("containers", "/single", "metrics", "up"): 1,
    ("dns", "", "", "up"): 2,
}


def count_targets(swarm):
    address = swarm.get("m1", "/info")["Swarm"]["NodeAddr"]
    url = f"http://{address}:9090/api/v1/targets"
    text = swarm.inside("m1", "curl", "-sfm", "5", "--noproxy", "*", url, check=False)
    counts = collections.Counter()
    for target in json.loads(text)["data"]["activeTargets"] if text else []:
        labels = target["discoveredLabels"]
        name = labels.get("__meta_dockerswarm_service_name") or labels.get("__meta_docker_container_name", "")
        network = labels.get("__meta_dockerswarm_network_name") or labels.get("__meta_docker_network_name", "")
        counts.update((labels["job"], name, network, health) for health in ("", target["health"]))
    return counts


def test_everything_is_discovered(swarm, tmp_path):
    def docker(*args, text=None):
        subprocess.run(["docker", "-H", f"unix://{swarm.socket('m1')}", *args], input=text, text=True, check=True)

    def service(name, *args):
        docker("service", "create", "-d", "--init", "--no-resolve-image", "--name", name, *args)

    program = outside.debian_program("prometheus", "prometheus")
    docker("import", outside.root_archive(tmp_path / "image.tar", [program]), "prometheus:test")
    docker("network", "create", "-d", "overlay", "--attachable", "metrics")
    service("inner", "--replicas=2", "--network=metrics", IMAGE, *EXPORTER)
    service("published", "--replicas=2", "-p", "8081:80", IMAGE, *EXPORTER)
    service("local", "--mode=global", "-p", "mode=host,published=8082,target=80", IMAGE, *EXPORTER)
    docker("run", "-d", "--init", "--name=single", "--network=metrics", "--expose=80", IMAGE, *EXPORTER)
    docker("config", "create", "settings", "-", text=json.dumps(SETTINGS))
    service("prometheus", "--network=metrics", "--constraint=node.role==manager", "--config=settings",
            "-p", "mode=host,published=9090,target=9090",
            f"--mount=type=bind,src={swarm.socket('m1')},dst=/var/run/docker.sock",
            "prometheus:test", str(program), "--config.file=/settings", "--storage.tsdb.path=/tmp/data")

    def all_found():
        counts = count_targets(swarm)
        return all(counts[key] == count for key, count in EXPECTED.items())

    wait_for("all targets are found", all_found, 120, show=lambda: count_targets(swarm))
