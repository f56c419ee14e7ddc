"""A commit's files are shipped to all nodes, and `stack deploy` warns if they are not."""

import json
import re
import time

import pytest
from deploylib import deploy, service, shoal, succeeds
from followlib import NEVER, NO_PROXY, served
from gitlib import Executable, Link
from swarmlib import IMAGE
from tokenlib import LISTEN, Client, answer_of
from trafficlib import dial, host, node_address
from waiting import NotYet, check_latency, let_pass, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 2, NO_PROXY, LISTEN, "--tls-swarm")]
NODES = ("m1", "w1", "w2")
PORT = 8087
LIMIT_FOLLOW_GAP_S = 2


def site(*volumes):
    web = service("/start", update={"parallelism": 0, "monitor": "100ms"}, deploy={"mode": "global"},
                  volumes=["./static:/www:ro", "../start:/start", *volumes], stop_grace_period="0s",
                  ports=[{"target": 80, "published": PORT, "mode": "host"}])
    return {"deploy/compose.yaml": json.dumps({"services": {"web": web}})}


def pages(swarm):
    """Returns the text that each node serves, or None."""
    def page(node):
        try:
            with dial(host(swarm, "hub"), node_address(node), PORT) as connection:
                connection.sendall(b"GET /home.html HTTP/1.0\r\n\r\n")
                return connection.makefile().read().partition("\n\n")[2]
        except (OSError, NotYet):
            return None

    return {page(node) for node in NODES}


@pytest.fixture
def shop(swarm, tmp_path):
    with served(swarm, tmp_path) as made:
        made.repository.commit({**site(), "deploy/static/index.html": "one",
                                "deploy/static/home.html": Link("index.html"),
                                "start": Executable("#!/bin/sh\nexec httpd -f -p 80 -h /www\n")})
        yield made
        made.shoal("stack", "rm", "--detach=false", made.name)


def test_a_pushed_file_is_served_on_three_nodes(swarm, shop):
    output = shop.follow(NEVER, "--webhook", "--file=deploy/compose.yaml")
    key = re.search(r"Webhook key: +(\w+)", output)[1]
    assert "../start is shipped read-only, so writes to /start fail" in output
    wait_for("the first page is served", lambda: pages(swarm) == {"one"})
    tasks = {task["ID"] for task in swarm.tasks("m1", f"{shop.name}_web")}
    shop.push({"README": "Not mounted"})
    assert {task["ID"] for task in swarm.tasks("m1", f"{shop.name}_web")} == tasks

    client = Client(swarm)
    client.wait_status("m1", 401)
    shop.repository.commit({"deploy/static/index.html": "two"})
    let_pass(LIMIT_FOLLOW_GAP_S, "a webhook waits this long after the previous poll")
    start = time.monotonic()
    with client.connect("m1") as sock:
        client.send(sock, "POST", f"/follows/{shop.name}/webhook", {}, **{"X-Gitlab-Token": key})
        assert answer_of(sock).status == 202
    wait_for("the second page is served", lambda: pages(swarm) == {"two"}, every=0.05, show=shop.state)
    check_latency("ship_push_to_served", time.monotonic() - start, 3)


def test_a_commit_cannot_ship_a_file_of_the_manager_or_an_empty_directory(shop):
    shop.repository.commit({**site("./data:/data:ro", "./etc:/e:ro"), "deploy/data/.gitkeep": "",
                            "deploy/etc": Link("/etc"), "deploy/static/up": Link("../../..")})
    output = shop.follow(NEVER, "--file=deploy/compose.yaml", status=1)
    assert "cannot ship ./static: up is a link that leads outside" in output
    assert "cannot ship ./etc: it does not lead to a file within" in output
    assert "cannot ship ./data: it is empty" in output and "named volume" in output


def test_a_directory_for_data_is_one_volume_for_all_commits(swarm, shop):
    def files(value):
        db = service(environment={"V": value}, volumes=["./data:/data", "../../files/uploads:/uploads"])
        return {"deploy/compose.yaml": json.dumps({"services": {"db": db}})}

    def run(script):
        return wait_for("the task runs", lambda: shoal(swarm, "exec", f"{shop.name}_db.1", "sh", "-c", script).stdout)

    shop.repository.commit({**files("1"), "deploy/data/.gitkeep": ""})
    assert f"becomes the volume {shop.name}_data-3a6eb079" in shop.follow(NEVER, "--file=deploy/compose.yaml")
    run("echo rows >/data/a; echo photo >/uploads/b; echo written")
    assert "the files in ./data are not used" in shop.push({**files("2"), "deploy/data/seed": "1"})[1]
    assert run("test $V = 2 && cat /data/* /uploads/*") == "rows\nphoto\n"


def test_a_directory_keeps_services_and_jobs_on_the_deploying_node(swarm):
    (swarm.base / "uploads").mkdir()
    volumes = ["./uploads:/uploads"]
    services = {"web": service(volumes=volumes, deploy={"replicas": 3}),
                "job": {"image": IMAGE, "command": "true", "volumes": volumes, "deploy": {"mode": "replicated-job"}}}
    assert "warning" not in succeeds(deploy(swarm, "homed", services)).stderr
    nodes = {task["NodeID"] for name in services for task in swarm.tasks("m1", f"homed_{name}")}
    assert nodes == {swarm.get("m1", "/info")["Swarm"]["NodeID"]}


def test_a_directory_that_tasks_use_on_another_node_does_not_draw_them_to_this_one(swarm):
    (swarm.base / "rows").mkdir()
    succeeds(deploy(swarm, "away", {"db": service(volumes=[f"{swarm.base}/rows:/rows"],
                                                  deploy={"placement": {"constraints": ["node.role==worker"]}})}))
    node, = {task["NodeID"] for task in swarm.tasks("m1", "away_db")}
    services = {name: service(volumes=["./rows:/rows"]) for name in ("db", "added")}
    assert "service away_added does not run on this node" in succeeds(deploy(swarm, "away", services)).stderr
    assert {task["NodeID"] for name in services for task in swarm.tasks("m1", f"away_{name}")} == {node}


@pytest.mark.parametrize("keys", [{"volumes": ["./site:/www:ro"]}, {"env_file": [{"path": "a", "required": False}]}])
def test_a_built_service_can_use_files_that_need_another_reading(shop, keys):
    web = service(build="img", image=f"{shop.name}_web", deploy={"replicas": 0}, **keys)
    shop.repository.commit({"compose.yaml": json.dumps({"services": {"web": web}}), "site/s": "1",
                            "img/Dockerfile": "FROM scratch\nCOPY Dockerfile /\n"})
    assert "is version 1" in shop.follow(NEVER, "--build")


def test_a_warning_names_the_flag_if_a_task_can_run_on_another_node(swarm):
    def web(*constraints):
        return service(volumes=["./conf:/conf:ro"], deploy={"replicas": 0, "placement": {"constraints": constraints}})

    done = succeeds(deploy(swarm, "binds", {"anywhere": web(), "here": web("node.role==manager")}))
    warning, = [line for line in done.stderr.splitlines() if "--ship-files" in line]
    assert "service binds_anywhere can run on a node that lacks ./conf" in warning
