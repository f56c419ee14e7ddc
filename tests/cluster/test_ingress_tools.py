"""Prometheus and Traefik discover a service that only publishes a port, through the ingress network."""

import contextlib
import json
import re
import subprocess

import pytest
from outside import conda_program, debian_program
from swarmlib import IMAGE, TOP
from trafficlib import host, node_address, task_address, vip
from waiting import wait_for

pytestmark = [pytest.mark.swarm(1, 1), pytest.mark.slow]
SERVE = 'echo "up_here 1" >/var/www/metrics; echo ".:text/plain" >/etc/httpd.conf; exec httpd -f -p 80 -h /var/www'


@pytest.fixture(scope="module", name="tasks")
def fixture_tasks(shared_swarm):
    shared_swarm.ask("m1", "POST", "/services/create", {
        "Name": "web",
        "Labels": {"traefik.http.services.web.loadbalancer.server.port": "80", "shoal.balance.local": "true"},
        "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "Command": ["sh", "-c", SERVE]}},
        "Mode": {"Global": {}},
        "EndpointSpec": {"Ports": [{"PublishedPort": 8080, "TargetPort": 80}]}})
    return shared_swarm.wait_running("m1", "web", 2)


@contextlib.contextmanager
def running(swarm, *argv):
    with subprocess.Popen(["nsenter", f"--net={host(swarm, 'm1')}", *argv], stdout=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


def fetch(swarm, port, path):
    """Returns the JSON from a port on m1, or an empty object."""
    done = subprocess.run(["nsenter", f"--net={host(swarm, 'm1')}", "curl", "-sf", "--noproxy", "*",
                           f"http://127.0.0.1:{port}{path}"], capture_output=True, timeout=60, check=False)
    return json.loads(done.stdout or "{}")


def test_prometheus(swarm, tasks, tmp_path):
    """The job `published` is the one in the manual. The other two are not scraped, so that no packet goes astray."""
    manual = re.search(r"```yaml\n(.*?)```", (TOP / "docs/reference/published-ports.md").read_text(), re.S)[1]
    plain = "".join(f"- {{job_name: {role}, dockerswarm_sd_configs: [{{host: 'unix:///var/run/docker.sock', role: "
                    f"{role}}}], relabel_configs: [{{action: drop}}]}}\n" for role in ("tasks", "services"))
    jobs = (manual + plain).replace("/var/run/docker.sock", str(swarm.socket("m1")))
    (tmp_path / "config.yml").write_text(f"global: {{scrape_interval: 1s}}\nscrape_configs:\n{jobs}")

    def targets(kind):
        return fetch(swarm, 9090, "/api/v1/targets").get("data", {}).get(kind, [])

    def scraped():
        return {t["labels"]["instance"] for t in targets("activeTargets") if t["health"] == "up"}

    def discovered():
        return {(t["discoveredLabels"]["job"], t["discoveredLabels"]["__address__"]) for t in targets("droppedTargets")}

    expected = {("services", f"{vip(swarm, 'web')}:8080"), *(("tasks", f"{task_address(t)}:8080") for t in tasks)}
    with running(swarm, debian_program("prometheus", "prometheus"), f"--config.file={tmp_path}/config.yml",
                 f"--storage.tsdb.path={tmp_path}/data", "--web.listen-address=127.0.0.1:9090"):
        wait_for("all targets", lambda: discovered() == expected, 60, show=discovered)
        wait_for("both tasks are scraped", lambda: scraped() == {f"{node_address(n)}:8080" for n in swarm.nodes}, 60,
                 show=lambda: targets("activeTargets"))


def test_traefik(swarm, tasks):
    def servers():
        found = fetch(swarm, 9000, "/api/http/services/web@swarm").get("loadBalancer", {}).get("servers", [])
        return {server["url"] for server in found}

    with running(swarm, conda_program("traefik", "traefik"), "--global.checknewversion=false", "--api.insecure",
                 "--global.sendanonymoususage=false", "--entrypoints.traefik.address=127.0.0.1:9000",
                 "--entrypoints.web.address=127.0.0.1:9001", f"--providers.swarm.endpoint=unix://{swarm.socket('m1')}"):
        wait_for("both tasks", lambda: servers() == {f"http://{task_address(t)}:80" for t in tasks}, 60, show=servers)
