"""
No look-up of a service or a task fails while a daemon restarts, with or without a manager in reach.
"""

import pytest
from resolver import Resolver
from waiting import wait_for

pytestmark = pytest.mark.slow


def global_service(swarm, name):
    container = {"Image": "sample:1", "StopGracePeriod": 0, "DNSConfig": {"Nameservers": ["127.0.0.1"]}}
    service = swarm.service("m1", name, {"Global": {}}, networks=["sea"], ContainerSpec=container)
    return {swarm.node_name(t["NodeID"]): t for t in swarm.wait_running("m1", service, 2)}


@pytest.fixture(scope="module", name="swarm")
def fixture_swarm(make_shared_cluster):
    cluster = make_shared_cluster(1, 1)
    cluster.ask("m1", "POST", "/networks/create", {"Name": "sea", "Driver": "overlay"})
    return cluster


def resolver(service, tasks, node):
    names = {service: 1, f"tasks.{service}": 2, **{f"{service}.{t['NodeID']}.{t['ID']}": 1 for t in tasks.values()}}
    return Resolver(tasks[node]["Status"]["ContainerStatus"]["PID"], names)


def start(swarm, node):
    swarm.tool("start", node)
    wait_for("the manager answers", lambda: swarm.get("m1", "/nodes"))


@pytest.mark.parametrize("how", ["stop", "kill"])
@pytest.mark.parametrize("node", ["w1", "m1"])
def test_restart(swarm, node, how):
    """A new service each time, so that the table differs from the first one that the manager sent."""
    name = f"{node}-{how}"
    tasks = global_service(swarm, name)
    with resolver(name, tasks, "w1") as worker, resolver(name, tasks, "m1") as manager:
        for _ in range(3):
            swarm.tool(how, node)
            start(swarm, node)
            worker.wait_answered()
            manager.wait_answered()
    assert not worker.failures + manager.failures


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_restart_without_a_manager(swarm, how):
    """The worker stops before it would have stored the table that has the new service."""
    name = f"alone-{how}"
    with resolver(name, global_service(swarm, name), "w1") as worker:
        swarm.tool("stop", "m1")
        try:
            for _ in range(2):
                swarm.tool(how, "w1")
                swarm.tool("start", "w1")
                worker.wait_answered()
        finally:
            start(swarm, "m1")
        worker.wait_answered()
    assert not worker.failures
