"""Runs the pages of docs/tasks on updates, limits, scaling, placement, jobs and registries as they are printed."""

import contextlib
import http.client
import re
import time

import hubregistry
import pytest
import tasklib
from registrylib import HTPASSWD, PASSWORD, USER, Authority
from swarmimages import shoal
from trafficlib import HUB, dial, host, ids, node_address, requesting
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.peers]
task = tasklib.task
NGINX = ["nginx:alpine"]
MIB = 1024 * 1024


def front_page(network, address, port):
    """Returns the page's text. Any status but 200 is an error."""
    with contextlib.closing(http.client.HTTPConnection(address, port)) as connection:
        connection.sock = dial(network, address, port)
        connection.request("GET", "/")
        response = connection.getresponse()
        assert response.status == 200
        return response.read().decode()


def images_of(tasks):
    return [found["Spec"]["ContainerSpec"]["Image"] for found in tasks]


def limits_of(swarm, service):
    """Returns the bytes of memory and the CPUs to which the service's only container is limited."""
    running, = swarm.tasks("m1", service)
    settings = swarm.get("m1", f"/containers/{running['Status']['ContainerStatus']['ContainerID']}/json")["HostConfig"]
    return settings["Memory"], settings["NanoCpus"] / 1e9


def test_an_update_a_failed_release_and_a_rollback_lose_no_request(task):
    swarm = task.start("update-without-downtime", images=["nginx:1.27-alpine", "nginx:1.28-alpine"])
    task.run_next("curl")
    with requesting((host(swarm, "hub"), node_address("m1"), 8080), send=front_page):
        task.run_next("curl")
        updated = swarm.tasks("m1", "shop_web")
        assert images_of(updated) == ["nginx:1.28-alpine"] * 2
        task.run_next("stack deploy", status=1)
        assert ids(swarm.tasks("m1", "shop_web")) == ids(updated)
        task.follow()
    assert images_of(swarm.tasks("m1", "shop_web")) == ["nginx:1.27-alpine"] * 2


def test_a_process_beyond_the_memory_limit_is_killed_and_reported(task):
    swarm = task.start("limit-memory-and-cpu", images=NGINX)
    task.replacements += [(r"0\.15% +1\.645MiB", "...% ...iB")]
    task.follow("shoal exec")
    assert limits_of(swarm, "shop_web") == (128 * MIB, 0.5)
    task.step(status=137)
    task.follow()
    assert limits_of(swarm, "shop_web") == (256 * MIB, 0.5)


def test_scaling_keeps_the_running_replicas_and_the_autoscaler_removes_idle_ones(task):
    swarm = task.start("scale-a-service", 1, 2, images=NGINX)
    task.follow("service scale")
    first = ids(swarm.tasks("m1", "shop_web"))
    for node in swarm.nodes:
        assert "nginx" in front_page(host(swarm, "hub"), node_address(node), 8080)
    task.follow("stack deploy")
    assert first < ids(swarm.wait_running("m1", "shop_web", 5))
    task.follow()
    task.prepare("shoal service update --detach --label-add shoal.autoscale.window=1s shop_web")
    remaining = ids(swarm.wait_running("m1", "shop_web", 2, seconds=90))
    task.prepare("shoal stack deploy")
    assert ids(swarm.tasks("m1", "shop_web")) == remaining


def test_constrained_replicas_wait_until_a_server_has_the_label(task):
    swarm = task.start("pin-to-a-server", 1, 2, images=NGINX)
    task.run_next("service ps")
    assert not swarm.tasks("m1", "shop_web")
    task.follow()
    assert {found["NodeID"] for found in swarm.wait_running("m1", "shop_web", 2)} == {swarm.node_id("m1")}


def test_a_migration_runs_before_the_application_and_a_failed_one_stops_the_release(task):
    swarm = task.start("run-jobs", images=[*NGINX, "postgres:17"])
    # The job must not become due during the test.
    hour = (time.gmtime().tm_hour + 12) % 24
    task.replacements += [(re.escape("30 2 * * *"), f"30 {hour} * * *"), ("3h12m40s", "...")]
    task.follow("--force")
    task.prepare("shoal exec shop_web sh -c 'cd /uploads; touch new.tmp; touch -d 2020-01-01 old.tmp old.jpg'")
    task.follow()
    assert task.prepare("shoal exec shop_web ls /uploads").split() == ["new.tmp", "old.jpg"]
    migration, = swarm.tasks("m1", "shop_migrate", running=False)
    web, = swarm.tasks("m1", "shop_web")
    assert migration["Status"]["State"] == "complete"
    assert migration["Status"]["Timestamp"] < web["Status"]["Timestamp"]

    task.prepare(r"sed -i 's/CREATE TABLE/CREATE MISTAKE/; s/^  web:/&\n    hostname: next/' compose.yaml")
    failed = task.type("shoal stack deploy")
    assert failed.returncode == 1 and "syntax error" in failed.stdout, failed.stdout
    assert ids(swarm.tasks("m1", "shop_web")) == ids([web])


def test_a_worker_pulls_a_private_image_with_the_stored_credentials(task):
    certificates = task.home / "certs.d"
    swarm = task.start("use-a-private-registry", 1, 1, "--registry-certs", certificates, "--image-sharing=off",
                       f"--no-proxy={HUB}", images=NGINX)
    task.replacements += [(re.escape("registry.example.com"), hubregistry.REGISTRY),
                          ("--username deploy", f"--username {USER}"), ("/etc/docker/certs.d", str(certificates))]
    authority = Authority(task.home / "ca")
    (task.home / "registry-token").write_text(PASSWORD + "\n")
    task.write("ca.crt", (authority.root / "ca.crt").read_text())
    image = task.localized("registry.example.com/shop/web:1")

    with hubregistry.serving(swarm, authority.root, **authority.issue(HUB)) as registry:
        untrusted = task.type(task.localized(task.left[0][1]))
        assert untrusted.returncode == 1 and "certificate" in untrusted.stdout, untrusted.stdout
        task.left.insert(0, task.left.pop())  # this registry needs the page's last step first
        task.step()
        task.prepare(f"shoal tag {NGINX[0]} {image}")
        registry.run("push", image)
        image_id = swarm.get("m1", f"/images/{image}/json")["Id"]
        task.prepare(f"shoal rmi {NGINX[0]} {image}")
        task.follow()
        assert len({found["NodeID"] for found in swarm.wait_running("m1", "shop_web", 2)}) == 2

        # New credentials restart nothing, and the worker pulls with them after the client has logged out.
        before = ids(swarm.tasks("m1", "shop_web"))
        (authority.root / "htpasswd").write_text(HTPASSWD.replace(USER, "successor"))
        task.prepare(f"""shoal login --username successor --password-stdin {hubregistry.REGISTRY} <~/registry-token
                         shoal stack deploy --with-registry-auth
                         shoal logout {hubregistry.REGISTRY}""")
        assert ids(swarm.tasks("m1", "shop_web")) == before
        swarm.scale("m1", "shop_web", 0)
        wait_for("the worker's container is gone", lambda: not swarm.get("w1", "/containers/json?all=1"), 60)
        shoal(swarm, "w1", "rmi", "--force", image_id)
        swarm.scale("m1", "shop_web", 2)
        assert len({found["NodeID"] for found in swarm.wait_running("m1", "shop_web", 2, seconds=60)}) == 2
