"""Virtual addresses: one name and one address for a service's tasks, from containers of its network."""

import collections
import contextlib

import pytest
from trafficlib import (TCP, UDP, answering, ask, change, dial, host, ids, inside, is_refused, node_address, published,
                        spread, talk, task_address, vip, wait_reached)
from waiting import wait_for

pytestmark = pytest.mark.usefixtures("mended")


@pytest.fixture(scope="module", name="swarm")
def fixture_swarm(make_shared_cluster):
    cluster = make_shared_cluster(1, 2)
    cluster.ask("m1", "POST", "/networks/create", {"Name": "net", "Driver": "overlay"})
    return cluster


@pytest.fixture(name="client")
def fixture_client(swarm):
    return answering(swarm, "client", 1, ["net"], on=["==w1"])[0]


def web(swarm, client, replicas=3, **more):
    """Its tasks, and the way from the client to them."""
    tasks = answering(swarm, "web", replicas, ["net"], **more)
    way = (inside(client), vip(swarm, "web"), 80)
    wait_reached(tasks, *way)
    return tasks, way


def test_tasks_take_turns_and_see_their_client(swarm, client):
    tasks, way = web(swarm, client)
    assert spread(30, *way) == dict.fromkeys(ids(tasks), 10)
    assert set(spread(30, *way, UDP)) == ids(tasks)
    for kind, size in [(TCP, 500000), (UDP, 9000)] * 3:
        assert ask(*way, kind, size=size)[1:] == (task_address(client), 80, size)
    assert f"bytes from {way[1]}" in swarm.exec_in(client, "ping", "-c1", "web").stdout
    for task in tasks:
        assert ask(way[0], task_address(task), 81)[:3] == (task["ID"], task_address(client), 81)


def test_a_service_reaches_itself(swarm, client):
    tasks, (_, address, _) = web(swarm, client)
    for task in tasks:
        for kind in (TCP, UDP):
            wait_reached(tasks, inside(task), address, 80, kind)


@pytest.mark.slow
def test_connections_stay_and_flows_move_on(swarm, client):
    (first,), way = web(swarm, client, 1)
    with dial(*way) as connection, dial(*way, UDP) as flow:
        assert talk(connection).task == talk(flow).task == first["ID"]
        swarm.scale("m1", "web", 4)
        wait_reached(swarm.wait_running("m1", "web", 4), *way)
        assert talk(connection).task == talk(flow).task == first["ID"]
        container = first["Status"]["ContainerStatus"]["ContainerID"]
        swarm.ask(swarm.node_name(first["NodeID"]), "POST", f"/containers/{container}/kill")
        flow.settimeout(1)  # timing: one attempt of a poll
        wait_for("another task has the flow", lambda: talk(flow).task != first["ID"], 20)


@pytest.mark.slow
def test_without_a_task_connections_are_refused(swarm, client):
    _, way = web(swarm, client, 1)
    swarm.scale("m1", "web", 0)
    wait_for("no task", lambda: all(t["Status"]["State"] != "running" for t in swarm.tasks("m1", "web", False)))
    wait_for("refusals", lambda: is_refused(*way) and is_refused(*way, UDP))


@pytest.mark.slow
def test_a_paused_task_is_passed_over_unless_all_are(swarm, client):
    def set_all(action, tasks):
        for task in tasks:
            container = task["Status"]["ContainerStatus"]["ContainerID"]
            swarm.ask(swarm.node_name(task["NodeID"]), "POST", f"/containers/{container}/{action}")

    def wait_paused(tasks):
        wait_for("the managers to know", lambda: ids(tasks) == ids(
            t for t in swarm.tasks("m1", "web") if t.get("NoTraffic") == "paused"))

    tasks, way = web(swarm, client, ports=published(8080))
    ways = [way, *((host(swarm, "hub"), node_address(node), 8080) for node in ("m1", "w1", "w2"))]
    set_all("pause", tasks[:1])
    wait_paused(tasks[:1])
    for each in ways:
        wait_reached(tasks[1:], *each)
    set_all("pause", tasks[1:])
    wait_paused(tasks)
    with dial(*way) as by_address, dial(*ways[1]) as by_port:
        set_all("unpause", tasks)
        assert {talk(by_address).task, talk(by_port).task} <= ids(tasks)
    wait_paused([])
    for each in ways:
        wait_reached(tasks, *each)


@pytest.mark.slow
def test_labels_choose_the_task(swarm, client):
    tasks, way = web(swarm, client)
    at = {swarm.node_name(t["NodeID"]): t for t in tasks}
    change(swarm, "/services/web", Labels={"shoal.balance.local": "true"})
    wait_reached([at["w1"]], *way)
    change(swarm, f"/nodes/{at['w2']['NodeID']}", Labels={"size": "3"})
    change(swarm, "/services/web", Labels={"shoal.balance.weight": "size"})
    wait_for("weights", lambda: spread(50, *way) == {at["m1"]["ID"]: 10, at["w1"]["ID"]: 10, at["w2"]["ID"]: 30})
    change(swarm, "/services/web", Labels={"shoal.balance": "source"})
    wait_for("one task for one client", lambda: len(spread(30, *way)) == 1)
    assert ids(swarm.tasks("m1", "web")) == ids(tasks)


@pytest.mark.slow
def test_the_least_used_task_catches_up(swarm, client):
    (busy,), way = web(swarm, client, 1, labels={"shoal.balance": "least-used"})
    with contextlib.ExitStack() as ends:
        for _ in range(60):
            ends.enter_context(dial(*way))
        swarm.scale("m1", "web", 2)
        wait_for("the idle task takes nearly all", lambda: spread(30, *way)[busy["ID"]] <= 2, every=0.2)
    wait_for("both take turns", lambda: min(spread(30, *way).values()) in range(10, 16), every=0.2)


@pytest.mark.slow
def test_more_services_than_take_turns(swarm, client):
    """Beyond LIMIT_BALANCE_TURNS tasks are drawn by chance."""
    swarm.ask("m1", "POST", "/networks/create", {"Name": "wide", "Driver": "overlay",
                                                 "IPAM": {"Config": [{"Subnet": "10.77.0.0/22"}]}})
    (asker,) = answering(swarm, "asker", 1, ["wide"])
    for i in range(256):
        answering(swarm, f"idle{i}", 0, ["wide"])
    wait_for("the last is known", lambda: is_refused(inside(asker), vip(swarm, "idle255"), 80))
    tasks = answering(swarm, "late", 2, ["wide"])
    way = (inside(asker), vip(swarm, "late"), 80)
    wait_reached(tasks, *way)
    drawn = [ask(*way).task for _ in range(400)]
    assert min(collections.Counter(drawn).values()) > 130 and len(set(drawn[::2])) == 2


@pytest.mark.slow
def test_a_dead_node_leaves_the_tables(swarm, client):
    tasks, way = web(swarm, client)
    swarm.tool("partition", "w2")
    wait_for("it is down", lambda: swarm.node_state("m1", "w2") == "down")
    gone = swarm.node_id("w2")
    living = wait_for("three elsewhere", lambda: len(t := [t for t in swarm.tasks("m1", "web")
                                                            if t["NodeID"] != gone]) == len(tasks) and t)
    wait_reached(living, *way)
