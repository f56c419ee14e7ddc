"""Quotas with several managers: concurrent requests, a new leader, backups and the web UI."""

import concurrent.futures

import pytest
from browserlib import Browser, in_hub, own_socket, shoal_ui
from swarmlib import IMAGE, Refused
from tokenlib import shoal
from waiting import wait_for

pytestmark = pytest.mark.slow


def create(swarm, node, name):
    """Returns the new service's ID, or None if the quota refuses it."""
    try:
        return swarm.ask(node, "POST", "/services/create", {
            "Name": f"shop_{name}", "Labels": {"com.docker.stack.namespace": "shop"},
            "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "StopSignal": "SIGKILL"}, "RestartPolicy": {"Delay": 0}},
        })["ID"]
    except Refused as error:
        if error.status != 403:
            raise
        return None


def test_a_quota_holds_for_concurrent_requests_a_new_leader_and_a_restore(make_cluster, tmp_path):
    swarm = make_cluster(3, 1)
    shoal(swarm, "m2", "quota", "set", "shop", "--tasks=3", "--constraint=node.role==worker", "--default-memory=32m")
    with concurrent.futures.ThreadPoolExecutor(18) as pool:
        services = list(filter(None, pool.map(lambda i: create(swarm, swarm.managers[i % 3], i), range(18))))
    assert len(services) == 3
    tasks = [swarm.wait_running("m1", service, 1)[0] for service in services]
    assert {task["NodeID"] for task in tasks} == {swarm.node_id("w1")}

    shoal(swarm, "m3", "quota", "set", "shop", "--tasks=1")
    leader = swarm.leader()
    via = next(node for node in swarm.managers if node != leader)
    swarm.kill_now(leader)
    assert wait_for("the new leader responds", lambda: [create(swarm, via, "late")]) == [None]
    shoal(swarm, "w1", "rm", "-f", tasks[0]["Status"]["ContainerStatus"]["ContainerID"])
    wait_for("the task is replaced", lambda: [t for t in swarm.tasks(via, services[0]) if t["ID"] != tasks[0]["ID"]])
    assert shoal(swarm, via, "quota", "ls", "--format", "{{.Tasks}}") == "3/1"

    shoal(swarm, via, "swarm", "backup", "--key-file", tmp_path / "key", tmp_path / "backup")
    shoal(swarm, "w1", "swarm", "leave")
    shoal(swarm, "w1", "swarm", "restore", "--key-file", tmp_path / "key", tmp_path / "backup")
    assert swarm.get("w1", "/quotas/shop")["Spec"] == swarm.get(via, "/quotas/shop")["Spec"]
    assert not create(swarm, "w1", "restored")
    shoal(swarm, "w1", "quota", "set", "shop", "--constraint=")
    for service in services:
        swarm.wait_running("w1", service, 1)


def test_the_web_ui_shows_the_usage(make_cluster, tmp_path):
    swarm = make_cluster(1, 0)
    shoal(swarm, "m1", "quota", "set", "shop", "--tasks=3", "--cpus=2", "--default-cpus=0.5")
    create(swarm, "m1", "web")
    with in_hub(swarm), shoal_ui(*own_socket(swarm)) as ui, Browser(tmp_path) as page:
        page.driver.get(ui.stdout.readline())
        page.click("Stacks")
        page.sees("Quotas", "1 of 3", "0.5 of 2")
        page.click("shop")
        create(swarm, "m1", "db")
        page.sees("shop_db", "2 of 3")
        page.screenshot("quota")
