"""`shoal node drain` waits until a node is empty, loses no request, and names what cannot move."""

import threading

import pytest
from recoverylib import running, shoal, succeed
from swarmlib import IMAGE, Refused
from trafficlib import answering, ask, host, node_address, published, wait_reached

CREATE = ("service", "create", "--detach", "--no-resolve-image", "--stop-grace-period=0s")


def availability(swarm, node, value):
    return succeed(swarm, "m1", "node", "update", f"--availability={value}", node)


def test_a_drain_loses_no_request(make_cluster):
    swarm = make_cluster(1, 1)
    availability(swarm, "m1", "pause")
    answering(swarm, "none", 0)
    mounts = [{"Type": "bind", "Source": str(swarm.base / "answer"), "Target": "/answer", "ReadOnly": True}]
    places = []
    for replicas in 1, 2:
        places.append((host(swarm, "hub"), node_address("m1"), 8080 + replicas))
        wait_reached(answering(swarm, f"web{replicas}", replicas, ports=published(8080 + replicas)[:1], Mounts=mounts,
                               StopGracePeriod=10**8), *places[-1])
    availability(swarm, "m1", "active")
    done, answers, failures = threading.Event(), [], []

    def client():
        while not done.wait(0.01):  # timing: the pause between two requests
            for place in places:
                try:
                    answers.append(ask(*place).task)
                except Exception as error:  # the main thread reports it
                    failures.append(error)

    thread = threading.Thread(target=client)
    thread.start()
    try:
        said = succeed(swarm, "m1", "node", "drain", "w1")
    finally:
        done.set()
        thread.join()
    assert not failures and answers
    assert {"web1.1: moved", "web2.1: moved", "web2.2: moved", "Node w1 is drained."} <= set(said.splitlines())
    assert not running(swarm, "w1") and len(running(swarm, "m1")) == 3


@pytest.mark.slow
def test_a_drain_names_what_cannot_move(make_cluster):
    swarm = make_cluster(1, 1)
    availability(swarm, "m1", "pause")
    succeed(swarm, "m1", *CREATE, "--name=db", "--label=shoal.placement.sticky=true", "--mount=source=data,target=/d",
            IMAGE)
    succeed(swarm, "m1", *CREATE, "--name=agent", "--mode=global", IMAGE)
    succeed(swarm, "m1", *CREATE, "--name=pinned", "--constraint=node.hostname==w1", IMAGE)
    for name in "db", "agent", "pinned":
        swarm.wait_running("m1", name, 1)
    availability(swarm, "m1", "active")
    lines = succeed(swarm, "m1", "node", "drain", "--quiet", "w1").splitlines()
    assert lines[0].startswith("warning: db.1 stops and does not move")
    assert sorted(line.split(": ")[:2] for line in lines[1:]) == [["db.1", "cannot move"], ["pinned.1", "cannot move"]]
    assert not running(swarm, "w1")
    assert swarm.get("m1", "/nodes/w1")["DrainStartsFirst"]
    assert succeed(swarm, "m1", "node", "drain", "--detach", "--keep-order", "w1") == "w1\n"
    assert "DrainStartsFirst" not in swarm.get("m1", "/nodes/w1")
    with pytest.raises(Refused, match="use start-first or service"):
        swarm.ask("m1", "POST", "/nodes/w1/update?version=1&drainOrder=fast", {})


@pytest.mark.slow
def test_a_drain_fails_without_a_replacement_or_after_its_timeout(make_cluster):
    swarm = make_cluster(1, 1)
    succeed(swarm, "m1", *CREATE, "--name=once", "--restart-condition=none", "--constraint=node.role==worker", IMAGE)
    succeed(swarm, "m1", *CREATE, "--name=slow", "--stop-grace-period=20s", "--constraint=node.role==manager", IMAGE)
    for name in "once", "slow":
        swarm.wait_running("m1", name, 1)
    late = shoal(swarm, "m1", "node", "drain", "--timeout=1s", "m1")
    assert late.returncode == 1 and "has not finished in time" in late.stdout and "slow.1: " in late.stdout
    lost = shoal(swarm, "m1", "node", "drain", "w1")
    assert lost.returncode == 1 and "once.1: cannot move: its restart policy" in lost.stdout
