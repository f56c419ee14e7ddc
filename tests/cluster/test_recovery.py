"""
A swarm that has lost most of its managers goes on with one of them: tasks run on, workers follow, and
what comes back of the earlier managers gives way and keeps what it had.
"""

import os
import subprocess
import time

import pytest
from swarmlib import BIN, Refused
from waiting import check_latency, wait_for

pytestmark = [pytest.mark.timers("worker-listen=2s,manager-call=1s"), pytest.mark.elections]


def containers(swarm, via, service):
    """Which container runs each task: what was restarted has another."""
    return {
        t["ID"]: (
            t["Status"]["ContainerStatus"]["ContainerID"],
            t["Status"]["ContainerStatus"]["PID"],
        )
        for t in swarm.tasks(via, service)
    }


def nodes(swarm, via):
    return {n["Description"]["Hostname"]: n for n in swarm.get(via, "/nodes") if n["Description"]}


def recover(swarm, via, **request):
    return swarm.ask(via, "POST", "/swarm/recover", request, 60)


def lose_leader(swarm, *names):
    """Until the others have gone the manager that is left may still believe in them."""

    def is_lost():
        for name in names:
            try:
                swarm.get(name, "/nodes")
                return False
            except Refused as refused:
                if refused.status != 503:
                    raise
        return True

    wait_for("no leader is left", is_lost)


def wait_ready(swarm, via, *names):
    wait_for(
        f"{names} are ready",
        lambda: all(nodes(swarm, via)[n]["Status"]["State"] == "ready" for n in names),
        60,
    )


def managers_known(swarm, name):
    """Where a node looks for managers; nothing while it changes its role."""
    return {m["Addr"] for m in swarm.get(name, "/info")["Swarm"]["RemoteManagers"] or []}


def is_worker_of(swarm, via, name):
    """Both sides say so, and the node is connected."""
    info = swarm.get(name, "/info")["Swarm"]
    leader = nodes(swarm, via)[via]["ManagerStatus"]["Addr"]
    return (
        info["LocalNodeState"] == "active"
        and not info["ControlAvailable"]
        and managers_known(swarm, name) == {leader}
        and nodes(swarm, via)[name]["Spec"]["Role"] == "worker"
        and nodes(swarm, via)[name]["Status"]["State"] == "ready"
    )


def old_logs(swarm, name):
    return [p.name for p in (swarm.dir / name / "data/swarm").glob("raft.old-*")]


def wait_gives_way(swarm, via, *names):
    for name in names:
        wait_for(f"{name} gives way to {via}", lambda n=name: is_worker_of(swarm, via, n), 60)
        kept = old_logs(swarm, name)
        assert len(kept) == 1, f"{name} has thrown its log away: {kept}"
        assert (swarm.dir / name / "data/swarm" / kept[0] / "raft.key").exists()
        assert not (swarm.dir / name / "data/swarm/raft").exists()


def promote(swarm, via, name):
    swarm.update(via, f"/nodes/{nodes(swarm, via)[name]['ID']}", {"Role": "manager"})
    wait_for(
        f"{name} is a manager",
        lambda: len(swarm.get(name, "/nodes")) == len(swarm.get(via, "/nodes")),
        60,
    )


@pytest.mark.parametrize("swarm", [(3, 1)], indirect=True)
def test_one_manager_of_three_goes_on_and_the_lost_come_back(swarm):
    service = swarm.service("m1", "lasting", 8)
    swarm.wait_running("m1", service, 8)
    before = containers(swarm, "m1", service)
    swarm.ask("m1", "POST", "/secrets/create", {"Name": "key", "Data": "aGVsbG8="})
    # While the swarm works nothing is recovered by mistake.
    with pytest.raises(Refused, match="this swarm has a quorum"):
        recover(swarm, "m2")
    told = recover(swarm, "m2", DryRun=True)
    assert told["Leader"] and told["Kept"]["Services"] == 1 and told["Kept"]["Secrets"] == 1
    assert {m["Hostname"] for m in told["GivenUp"]} == {"m1", "m3"}

    swarm.tool("kill", "m1")
    swarm.tool("kill", "m3")
    lose_leader(swarm, "m2")
    told = recover(swarm, "m2", DryRun=True)
    assert "Leader" not in told and not any(m["Reachable"] for m in told["GivenUp"])
    with pytest.raises(Refused):  # it has only told
        swarm.get("m2", "/nodes")
    done = recover(swarm, "m2")
    assert done["Generation"]["Number"] == 1 and old_logs(swarm, "m2") == [
        done["LogKeptAt"].rsplit("/", 1)[1]
    ]
    wait_ready(swarm, "m2", "m2", "w1")
    assert containers(swarm, "m2", service) == before, "a task was restarted"
    assert [s["Spec"]["Name"] for s in swarm.get("m2", "/secrets")] == ["key"]
    swarm.scale("m2", service, 10)
    swarm.wait_running("m2", service, 10, 60)

    # Two of the three old managers: a majority of the group that they remember.
    swarm.tool("start", "m1", "m3")
    wait_gives_way(swarm, "m2", "m1", "m3")
    swarm.wait_running("m2", service, 10, 60)
    assert [n for n, v in nodes(swarm, "m2").items() if "ManagerStatus" in v] == ["m2"]
    # And they can be managers again.
    promote(swarm, "m2", "m1")


@pytest.mark.parametrize("swarm", [(3, 2)], indirect=True)
@pytest.mark.slow
def test_two_sides_that_both_went_on_meet_again(swarm):
    shared = swarm.service("m1", "shared", 4)
    swarm.wait_running("m1", shared, 4)
    # m1 and m3 are a majority and go on; somebody who sees m2 alone recovers it there.
    swarm.tool("partition", "m2", "w2")
    lose_leader(swarm, "m2")
    recover(swarm, "m2")
    wait_ready(swarm, "m2", "w2")
    other = swarm.service("m1", "other-side", 2)
    swarm.wait_running("m1", other, 2, 60)
    here = swarm.service("m2", "this-side", 2)
    swarm.wait_running("m2", here, 2, 60)
    swarm.tool("heal")
    wait_for("m1 refuses", lambda: "two swarms are running" in swarm.get("m1", "/info")["Swarm"]["Error"], 60)
    assert [lost["Name"] for lost in recover(swarm, "m2", Force=True)["Lost"] if lost["Change"] == "created"] == [
        "other-side"
    ]
    wait_gives_way(swarm, "m2", "m1", "m3")
    wait_ready(swarm, "m2", "m1", "m2", "m3", "w1", "w2")
    names = {s["Spec"]["Name"] for s in swarm.get("m2", "/services")}
    assert names == {"shared", "this-side"}
    wait_for(
        "what the other side began has ended",
        lambda: not any(
            "other-side" in name
            for n in swarm.nodes
            for c in swarm.get(n, "/containers/json")
            for name in c["Names"]
        ),
    )
    swarm.wait_running("m2", shared, 4, 60)


AGENTS = BIN.parent / "bench/bench_agents"


def add_dead_nodes(swarm, via, count):
    """Nodes that joined, were there, and have gone with their host."""
    token = swarm.get(via, "/swarm")["JoinTokens"]["Worker"]
    address = swarm.get(via, "/info")["Swarm"]["NodeAddr"]
    hub = f"--net={swarm.dir / 'ns/hub.net'}"
    with subprocess.Popen(
        ["nsenter", hub, str(AGENTS), str(count), token, f"{address}:2377"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as agents:
        said = [agents.stdout.readline().split()[0] for _ in range(2)]
        assert said == ["joined", "open"]
        agents.stdin.close()


@pytest.mark.skipif(not AGENTS.exists(), reason="needs a build with tests")
@pytest.mark.parametrize("swarm", [(1, 2)], indirect=True)
@pytest.mark.slow
def test_old_managers_do_not_wait_behind_a_thousand_dead_workers(swarm):
    add_dead_nodes(swarm, "m1", 1000)
    promote(swarm, "m1", "w1")
    promote(swarm, "m1", "w2")
    swarm.tool("kill", "m1")
    swarm.tool("kill", "w1")
    lose_leader(swarm, "w2")
    recover(swarm, "w2")
    # Two of three find each other, so that they look for nobody else: they have to be called.
    swarm.tool("partition", "w2")
    swarm.tool("start", "m1", "w1")
    wait_ready(swarm, "m1", "m1", "w1")
    swarm.tool("heal")
    begin = time.monotonic()
    for name in ("m1", "w1"):
        wait_for(f"{name} gives way", lambda n=name: is_worker_of(swarm, "w2", n), 120)
    check_latency("recovery_behind_dead_workers", time.monotonic() - begin, 20)


@pytest.mark.parametrize("swarm", [(2, 2)], indirect=True)
@pytest.mark.slow
def test_workers_find_a_manager_that_has_another_address(swarm):
    service = swarm.service("m1", "lasting", 6)
    swarm.wait_running("m1", service, 6)
    swarm.tool("crash", "m2")
    lose_leader(swarm, "m1")
    on_workers = {
        t: c for t, c in containers_here(swarm, "w1", "w2").items() if t.startswith("lasting.")
    }
    assert on_workers
    swarm.tool("in", "m1", "ip", "address", "del", "10.200.0.1/16", "dev", "eth0")
    swarm.tool("in", "m1", "ip", "address", "add", "10.200.7.7/16", "dev", "eth0")
    swarm.tool("in", "m1", "ip", "route", "replace", "default", "via", "10.200.255.254")
    with pytest.raises(Refused, match="--advertise-addr"):
        recover(swarm, "m1")
    recover(swarm, "m1", AdvertiseAddr="10.200.7.7")
    wait_for(
        "both workers have followed",
        lambda: all(managers_known(swarm, w) == {"10.200.7.7:2377"} for w in ("w1", "w2")),
        60,
    )
    wait_ready(swarm, "m1", "m1", "w1", "w2")
    swarm.wait_running("m1", service, 6, 90)
    now = containers_here(swarm, "w1", "w2")
    assert {t: now.get(t) for t in on_workers} == on_workers, "a task was restarted"


def containers_here(swarm, *names):
    return {
        c["Names"][0].lstrip("/"): c["Id"] for n in names for c in swarm.get(n, "/containers/json")
    }


@pytest.mark.parametrize("swarm", [(3, 0)], indirect=True)
@pytest.mark.slow
def test_two_recovered_swarms_leave_each_other_alone_until_somebody_decides(swarm):
    service = swarm.service("m1", "lasting", 3)
    swarm.wait_running("m1", service, 3)
    swarm.tool("crash", "m2")
    swarm.tool("partition", "m3")
    lose_leader(swarm, "m1", "m3")
    recover(swarm, "m1")
    recover(swarm, "m3")
    swarm.tool("heal")
    said = "the swarm was recovered twice"
    wait_for(
        "they have met",
        lambda: all(said in (swarm.dir / n / "shoald.log").read_text() for n in ("m1", "m3")),
        60,
    )
    for name in ("m1", "m3"):
        assert nodes(swarm, name)[name]["ManagerStatus"]["Leader"]
    done = recover(swarm, "m3", Force=True)
    assert done["Generation"]["Number"] == 2
    wait_for("m1 gives way", lambda: is_worker_of(swarm, "m3", "m1"), 60)
    assert len(old_logs(swarm, "m1")) == 2


@pytest.mark.parametrize("swarm", [(1, 0)], indirect=True)
@pytest.mark.slow
def test_a_log_with_a_damaged_end_is_read_as_far_as_it_goes(swarm):
    service = swarm.service("m1", "lasting", 2)
    swarm.wait_running("m1", service, 2)
    before = containers(swarm, "m1", service)
    swarm.tool("stop", "m1")
    log = max((swarm.dir / "m1/data/swarm/raft").glob("0*-0*"))
    with log.open("r+b") as file:
        file.seek(-40, os.SEEK_END)
        file.write(b"\xff" * 20)
    swarm.tool("start", "m1")
    info = swarm.get("m1", "/info")["Swarm"]
    assert "raft log" in info["Error"] and not info["ControlAvailable"], info
    told = recover(swarm, "m1", DryRun=True)
    assert "damaged" in told["Damage"] and told["Kept"]["Services"] == 1 and not told["ManagerRuns"]
    recover(swarm, "m1")
    swarm.wait_running("m1", service, 2, 60)
    assert containers(swarm, "m1", service) == before, "a task was restarted"
    assert swarm.get("m1", "/info")["Swarm"]["ControlAvailable"]
