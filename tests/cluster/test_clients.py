"""
What clients of a swarm send and read, as docker's clients do it: parts of specifications, empty and
missing values, defaults that are written out. Each row is a request and what its answer is to be.
"""

import json
import subprocess
import urllib.parse

import pytest
from swarmlib import Refused
from waiting import wait_for

pytestmark = [pytest.mark.swarm(1, 1), pytest.mark.slow]


def docker(swarm, *argv, node="m1"):
    return subprocess.run(
        ["docker", "-H", f"unix://{swarm.socket(node)}", *argv],
        stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False)  # fmt: skip


def refusal(swarm, method, path, body=None):
    with pytest.raises(Refused) as refused:
        swarm.ask("m1", method, path, body)
    return refused.value.status, refused.value.message


def job(swarm, name, **task):
    return swarm.service("m1", name, {"ReplicatedJob": {"TotalCompletions": 2}}, ["true"], **task)


def update(swarm, service, change=lambda spec: None, query=""):
    """Sends back what was read; what it answers."""
    now = swarm.get("m1", f"/services/{service}")
    change(now["Spec"])
    path = f"/services/{service}/update?version={now['Version']['Index']}{query}"
    return swarm.ask("m1", "POST", path, now["Spec"])


def test_a_node_says_what_it_is_to_be(swarm):
    """Without a role a manager would become a worker, without an availability a drained node active."""
    worker = swarm.node_id("w1")
    version = swarm.get("m1", f"/nodes/{worker}")["Version"]["Index"]
    path = f"/nodes/{worker}/update?version={version}"
    whole = {"Role": "worker", "Availability": "drain"}
    for part in ({}, {"Role": "worker"}, {"Availability": "active"}, {**whole, "Role": ""},
                 {**whole, "Availability": None}, {"Labels": {"a": "b"}}):  # fmt: skip
        status, message = refusal(swarm, "POST", path, part)
        assert status == 400 and ("Role" in message or "Availability" in message), part
    assert swarm.get("m1", f"/nodes/{worker}")["Spec"]["Availability"] == "active"


def test_settings_that_are_left_out_stay(swarm):
    def ask(body, query=""):
        version = swarm.get("m1", "/swarm")["Version"]["Index"]
        swarm.ask("m1", "POST", f"/swarm/update?version={version}{query}", body)
        return swarm.get("m1", "/swarm")

    changed = {
        "Labels": {"a": "b"},
        "Orchestration": {"TaskHistoryRetentionLimit": 0},
        "Dispatcher": {"HeartbeatPeriod": 3_000_000_000},
        "CAConfig": {"NodeCertExpiry": 7_200_000_000_000},
        "Raft": {"SnapshotInterval": 20000},
    }
    before = ask(changed)
    after = ask({}, "&rotateWorkerToken=1")
    assert after["Spec"] == before["Spec"]
    assert after["JoinTokens"]["Worker"] != before["JoinTokens"]["Worker"]
    assert after["JoinTokens"]["Manager"] == before["JoinTokens"]["Manager"]
    last = ask({"Dispatcher": {"HeartbeatPeriod": 5_000_000_000}})["Spec"]
    assert last["Dispatcher"]["HeartbeatPeriod"] == 5_000_000_000
    assert {k: v for k, v in last.items() if k != "Dispatcher"} == {
        k: v for k, v in before["Spec"].items() if k != "Dispatcher"}  # fmt: skip


def test_defaults_are_written_out_for_who_asks(swarm):
    sid = swarm.ask("m1", "POST", "/services/create", {
        "Name": "plain", "TaskTemplate": {"ContainerSpec": {"Image": "sample:1"}},
        "EndpointSpec": {"Mode": "vip"}})["ID"]  # fmt: skip
    plain = swarm.get("m1", f"/services/{sid}")["Spec"]
    assert "UpdateConfig" not in plain and plain["EndpointSpec"] == {"Mode": "vip"}
    spec = swarm.get("m1", f"/services/{sid}?insertDefaults=true")["Spec"]
    rules = {"Parallelism": 1, "FailureAction": "pause", "Monitor": 5_000_000_000,
             "MaxFailureRatio": 0, "Order": "stop-first"}  # fmt: skip
    assert spec["UpdateConfig"] == spec["RollbackConfig"] == rules
    task = spec["TaskTemplate"]
    assert task["RestartPolicy"] == {
        "Condition": "any", "Delay": 5_000_000_000, "MaxAttempts": 0}  # fmt: skip
    assert task["ContainerSpec"]["StopGracePeriod"] == 10_000_000_000
    assert task["Resources"] == task["Placement"] == {}
    shown = docker(swarm, "service", "inspect", "-f", "{{.Spec.UpdateConfig.Parallelism}}", "plain")
    assert shown.stdout == "1\n", shown
    pretty = docker(swarm, "service", "inspect", "--pretty", "plain")
    assert pretty.returncode == 0 and "Parallelism:\t1" in pretty.stdout, pretty


# A task template's member, or one of the specification beside it, and what is said of it.
HARMLESS = [
    ({"RestartPolicy": {"Condition": ""}}, {}, ""),
    ({"RestartPolicy": {}}, {}, ""),
    ({"Placement": {"Preferences": [{"Spread": {"SpreadDescriptor": "rack"}}]}}, {}, "rack"),
    ({"Placement": {"Preferences": [{}]}}, {}, ""),
    ({}, {"EndpointSpec": {"Mode": ""}}, ""),
    ({}, {"EndpointSpec": {"Ports": [{"TargetPort": 81, "PublishedPort": 8081}]}}, ""),
    ({}, {"EndpointSpec": {"Ports": [
        {"TargetPort": 81, "PublishedPort": 8082, "PublishMode": "host", "Protocol": ""}]}}, ""),
    ({}, {"UpdateConfig": {"FailureAction": "", "Order": ""}}, ""),
]  # fmt: skip


def test_harmless_values_are_taken(swarm):
    for i, (task, beside, warning) in enumerate(HARMLESS):
        container = {"Image": "sample:1", "Hosts": ["host-gateway host.docker.internal"]}
        answer = swarm.ask("m1", "POST", "/services/create", {
            "Name": f"h{i}", "TaskTemplate": {"ContainerSpec": container, **task}, **beside})  # fmt: skip
        said = " ".join(answer["Warnings"] or [])
        assert warning in said and bool(warning) == bool(said), (task, beside, said)
        swarm.wait_running("m1", answer["ID"], 1)
        swarm.ask("m1", "DELETE", f"/services/{answer['ID']}")


def test_networks_stay_where_they_were_put(swarm):
    """The old place, which SDKs still use: read, changed and sent back nothing is replaced."""
    swarm.ask("m1", "POST", "/networks/create", {"Name": "old", "Driver": "overlay"})
    sid = swarm.ask("m1", "POST", "/services/create", {
        "Name": "place", "TaskTemplate": {"ContainerSpec": {"Image": "sample:1"}},
        "Networks": [{"Target": "old"}]})["ID"]  # fmt: skip
    [task] = swarm.wait_running("m1", sid, 1)
    assert len(task["NetworksAttachments"]) == 1
    for _ in range(2):
        spec = swarm.get("m1", f"/services/{sid}")["Spec"]
        assert len(spec["Networks"]) == 1 and not spec["TaskTemplate"].get("Networks")
        update(swarm, sid, lambda spec: spec.update(Labels={"a": "b"}))
    assert [t["ID"] for t in swarm.tasks("m1", sid, False)] == [task["ID"]]


def test_tasks_by_their_services_labels(swarm):
    sid = swarm.ask("m1", "POST", "/services/create", {
        "Name": "tagged", "Labels": {"tier": "web"},
        "TaskTemplate": {"ContainerSpec": {"Image": "sample:1", "Labels": {"inner": "1"}}}})["ID"]  # fmt: skip
    [task] = swarm.wait_running("m1", sid, 1)
    assert [t["ID"] for t in swarm.get("m1", "/tasks", label="tier=web")] == [task["ID"]]
    assert swarm.get("m1", "/tasks", label="inner=1") == []
    for key in ("service", "node"):
        query = urllib.parse.quote(json.dumps({key: ["nosuch"]}))
        assert refusal(swarm, "GET", f"/tasks?filters={query}") == (404, f"{key} nosuch not found")


def test_each_update_runs_a_job_again(swarm):
    sid = job(swarm, "migrate")

    def done(iteration):
        found = [
            t for t in swarm.tasks("m1", sid, False) if t["JobIteration"]["Index"] == iteration
        ]
        return [t["Status"]["State"] for t in found] == ["complete"] * 2

    def listed():
        found = swarm.get("m1", "/services?status=true")
        return next(s["ServiceStatus"] for s in found if s["ID"] == sid)

    wait_for("the first run", lambda: done(0))
    assert listed() == {"RunningTasks": 0, "DesiredTasks": 1, "CompletedTasks": 2}
    update(swarm, sid)
    wait_for("a run without a change", lambda: done(1))
    update(swarm, sid, lambda spec: spec.update(Labels={"a": "b"}))
    wait_for("a run after another label", lambda: done(2))
    update(swarm, sid, lambda spec: spec.update(Labels={"a": "c"}), "&rerun=false")
    assert swarm.get("m1", f"/services/{sid}")["JobStatus"]["JobIteration"]["Index"] == 2


def test_a_task_whose_container_is_restarted_is_one(swarm):
    """By hand, as its user would do with any container."""
    sid = swarm.service("m1", "restarted", 1, Placement={"Constraints": ["node.hostname==m1"]})
    [task] = swarm.wait_running("m1", sid, 1)
    for command in ("restart", "start"):
        container = task["Status"]["ContainerStatus"]["ContainerID"]
        docker(swarm, command, container)  # which may be gone, as its task has ended

        def one():
            label = f"label=com.docker.swarm.service.id={sid}"
            here = docker(swarm, "ps", "-q", "--no-trunc", "-f", label).stdout.split()
            tasks = swarm.tasks("m1", sid)
            wanted = [t["Status"]["ContainerStatus"]["ContainerID"] for t in tasks]
            return len(here) == 1 and here == wanted

        wait_for(f"one container after {command}", one)


def test_networks_as_docker_takes_them(swarm):
    """Names with a space on one host; an IPv6 subnet that waits for IPv6, wherever the network is."""
    names = {"bridge": "six bridge", "overlay": "six-overlay"}
    for driver in ("bridge", "overlay"):
        made = docker(
            swarm, "network", "create", "-d", driver, "--subnet", "fd00:77::/64", names[driver]
        )
        assert made.returncode == 0, made
        if driver == "overlay":
            sid = swarm.service("m1", "six", 1, networks=[names[driver]])
            [task] = swarm.wait_running("m1", sid, 1)
            [address] = task["NetworksAttachments"][0]["Addresses"]
            swarm.ask("m1", "DELETE", f"/services/{sid}")
        else:
            made = docker(swarm, "create", "--network", names[driver], "sample:1")
            started = docker(swarm, "start", made.stdout.strip())
            assert started.returncode == 0, started
            form = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
            address = docker(swarm, "inspect", "-f", form, made.stdout.strip()).stdout.strip()
            docker(swarm, "rm", "-f", made.stdout.strip())
        assert address.count(".") == 3, address
        wait_for(
            "it is free",
            lambda d=driver: docker(swarm, "network", "rm", names[d]).returncode == 0,
        )


# What a network of the swarm may ask for: the status, and what is said.
NETWORKS = [
    ({}, 201, ""),
    ({"ConfigFrom": {"Network": ""}, "EnableIPv4": True}, 201, ""),
    ({"Attachable": True}, 201, ""),
    (
        {"Options": {"com.docker.network.driver.mtu": "1400", "other": "1"}},
        201,
        "other has no effect",
    ),
    ({"ConfigFrom": {"Network": "x"}}, 400, "ConfigFrom"),
    ({"EnableIPv4": False}, 400, "IPv4 or IPv6 must be enabled"),
]


def test_what_a_network_asks_for_is_done_or_said(swarm):
    for i, (wish, status, text) in enumerate(NETWORKS):
        body = {"Name": f"wish{i}", "Driver": "overlay", **wish}
        if status == 201:
            said = swarm.ask("m1", "POST", "/networks/create", body)["Warning"]
            assert text in said and bool(text) == bool(said), (wish, said)
            run = docker(swarm, "run", "--rm", "--network", body["Name"], "sample:1", "true")
            assert run.returncode == 0 if "Attachable" in wish else "not manually attachable" in run.stderr, run
        else:
            code, said = refusal(swarm, "POST", "/networks/create", body)
            assert code == status and text in said, (wish, said)
