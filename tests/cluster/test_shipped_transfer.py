"""
Shipped files reach each node that needs them, outlive the manager that received them, and go when nothing needs them.

The directory of a stack is deleted after each deployment, so no node can read it. m1 to m3 and w1 are the swarm, and w2
is a new server for a rebuild. All nodes have turned off the sharing of images.
"""

import contextlib
import json
import os
import shutil
import sqlite3
import time
from pathlib import Path

import pytest
from followlib import NEVER, NO_PROXY, compose, served
from managerlib import all_vote
from movelib import slow_link
from repositorylib import LONG_S, Repository, ok, shoal
from shippedlib import Shipped
from swarmlib import IMAGE, Connection, Refused
from waiting import assert_stays, check_latency, wait_for

pytestmark = pytest.mark.timers("shipped-idle=6s,disk-check=200ms,image-backup=100ms")
MANAGERS = "m1", "m2", "m3"
NODES = *MANAGERS, "w1"
SITE = {"volumes": ["./site:/site"]}


@pytest.fixture(scope="module")
def servers(make_shared_cluster):
    swarm = make_shared_cluster(3, 2, "--image-sharing=off")
    ok(swarm, "w2", "swarm", "leave")
    ok(swarm, "m1", "node", "rm", "--force", "w2")
    return swarm


@pytest.fixture
def swarm(servers):
    yield servers
    shoal(servers, "m1", "backup", "disable")
    for stack in ok(servers, "m1", "stack", "ls", "--format={{.Name}}").split():
        ok(servers, "m1", "stack", "rm", stack)
    shoal(servers, "w2", "swarm", "leave", "--force")


def deploy(swarm, stack, files, service, via="m1", **top):
    """Deploys the service `web` with files of the form {path: text} or {path: (text, mode)}."""
    root = swarm.base / "project"
    for name, content in files.items():
        text, mode = content if isinstance(content, tuple) else (content, 0o644)
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
        (root / name).chmod(mode)
    (root / "compose.yaml").write_text(json.dumps(
        {"services": {"web": {"image": IMAGE, "stop_grace_period": "0s", **service}}, **top}))
    try:
        ok(swarm, via, "stack", "deploy", "--ship-files", "--detach", "--resolve-image=never", "-c",
           root / "compose.yaml", stack)
    finally:
        shutil.rmtree(root)
    return sources(swarm, stack, via)


def sources(swarm, stack, via="m1"):
    mounts = swarm.get(via, f"/services/{stack}_web")["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"]
    return [m["Source"] for m in mounts if m["Type"] == "image"]


def stack_with(files):
    """Returns the body of a deployment that mounts files which it does not send."""
    return {"Files": {"compose.yaml": json.dumps({"services": {"web": {"image": IMAGE, "volumes": [
        {"type": "image", "source": files.source, "target": "/site"}]}}})}}


def root_of(task):
    return Path(f"/proc/{task['Status']['ContainerStatus']['PID']}/root")


def wait_served(swarm, stack, text, count=1, via="m1"):
    """Waits until that many tasks see the text in /site/index, and returns them."""
    def serving():
        with contextlib.suppress(OSError):
            tasks = swarm.tasks(via, f"{stack}_web")
            return tasks if [(root_of(t) / "site/index").read_text() for t in tasks] == [text] * count else None

    return wait_for(f"{count} tasks see {text}", serving, LONG_S, show=lambda: swarm.tasks(via, f"{stack}_web", False))


def stored(swarm, node, stack):
    """Returns the number of the stack's sources that the node has."""
    with contextlib.closing(sqlite3.connect(f"file:{swarm.dir / node}/data/images.db?mode=ro", uri=True)) as db:
        return db.execute("SELECT count(*) FROM shipped_images WHERE stack = ?", [stack]).fetchone()[0]


def wait_stored(swarm, nodes, stack, count):
    wait_for(f"{nodes} have {count} sources", lambda: all(stored(swarm, n, stack) == count for n in nodes), LONG_S)


def problems(swarm):
    return [p for p in swarm.get("m1", "/problems?consistent=1")["Problems"] if p["Code"] == "files-missing"]


def test_each_node_gets_the_files_and_a_change_and_a_rollback(swarm):
    service = {**SITE, "labels": {"shoal.image-sharing": "off"},
               "deploy": {"mode": "global", "update_config": {"parallelism": 0, "monitor": "0s"}}}
    deploy(swarm, "all", {"site/index": "one"}, service, via="m2")
    wait_served(swarm, "all", "one", len(NODES))
    began = time.monotonic()
    deploy(swarm, "all", {"site/index": "two"}, service, via="m3")
    wait_served(swarm, "all", "two", len(NODES))
    check_latency("ship_change_on_all_nodes", time.monotonic() - began, 3)
    ok(swarm, "m1", "stack", "rollback", "--detach", "--to=1", "all")
    wait_served(swarm, "all", "one", len(NODES))
    for node in NODES:
        assert [i["RepoTags"] for i in swarm.get(node, "/images/json?all=1")] == [[IMAGE]]
        assert swarm.get(node, "/info")["Images"] == 1


@pytest.mark.slow
@pytest.mark.parametrize("userns", ["host", "auto"])
def test_files_are_read_only_with_their_modes_and_take_mounts_below_them(swarm, userns):
    files = {"site/index": "one", "site/run": ("#!/bin/sh\necho ran", 0o755), "site/private": ("p", 0o600),
             "single": ("alone", 0o444), "inner/x": "inner", "conf": "config"}
    deploy(swarm, "modes", files, {
        "user": "1000", "labels": {"shoal.userns": userns}, "tmpfs": ["/site/tmp:mode=1777"],
        "volumes": ["./site:/site", "./single:/etc/single", "./single:/site/new/single", "./inner:/site/inner",
                    "/site/node_modules"],
        "configs": [{"source": "conf", "target": "/site/etc/conf"}],
        "deploy": {"placement": {"constraints": ["node.role==worker"]}}}, configs={"conf": {"file": "conf"}})
    task, = wait_served(swarm, "modes", "one")

    def run(script, user="1000"):
        return ok(swarm, "m1", "exec", f"--user={user}", "modes_web.1", "sh", "-c", f"cd /site; {script}").split()

    assert run("./run; for f in index /etc/single new/single inner/x etc/conf; do cat $f; echo; done") == [
        "ran", "one", "alone", "alone", "inner", "config"]
    assert run("stat -c %a:%u index run private /etc/single") == ["644:0", "755:0", "600:0", "444:0"]
    assert run("for f in index x /etc/single tmp/x node_modules/x; do touch $f 2>/dev/null && echo $f; done", "0") == [
        "tmp/x", "node_modules/x"]
    assert ok(swarm, "w1", "cp", f"{task['Status']['ContainerStatus']['ContainerID']}:/site/inner/x",
              swarm.base / "x") == "" and (swarm.base / "x").read_text() == "inner"


@pytest.mark.slow
def test_files_stay_while_a_version_needs_them_and_go_afterwards(swarm):
    service = {**SITE, "deploy": {"placement": {"constraints": ["node.role==worker"]}}}
    for text in "one", "two", "three":
        deploy(swarm, "kept", {"site/index": text}, service)
        wait_served(swarm, "kept", text)
    Shipped("unused", {"a": "b"}).load(swarm, "m2")
    assert stored(swarm, "m2", "unused") == 1
    wait_stored(swarm, NODES, "kept", 3)
    wait_stored(swarm, ["m2"], "unused", 0)
    for node in NODES:
        ok(swarm, node, "system", "prune", "--all", "--force")
    assert_stays("all versions are stored", lambda: all(stored(swarm, n, "kept") == 3 for n in NODES), 1.5)
    ok(swarm, "m1", "stack", "rm", "kept")
    wait_stored(swarm, NODES, "kept", 0)


@pytest.mark.slow
def test_files_outlive_a_manager_that_fails_right_after_their_deployment(swarm):
    """A copy takes a second on the slow link."""
    receiver = next(m for m in MANAGERS[1:] if m != swarm.leader())
    with slow_link(swarm, receiver):
        deploy(swarm, "safe", {"site/index": "one", "site/large": os.urandom(500_000).hex()}, {
            **SITE, "deploy": {"replicas": 0, "placement": {"constraints": ["node.role==worker"]}}}, via=receiver)
        swarm.kill_now(receiver)
    try:
        assert stored(swarm, "w1", "safe") == 0 and any(stored(swarm, m, "safe") for m in MANAGERS if m != receiver)
        swarm.scale("m1", "safe_web", 1)
        wait_served(swarm, "safe", "one")
        deploy(swarm, "safe", {"site/index": "two"}, SITE)  # Two of three managers suffice.
        wait_served(swarm, "safe", "two")
    finally:
        swarm.wait_ended(receiver)
        swarm.tool("start", receiver)


@pytest.mark.slow
def test_the_managers_confirm_the_most_sources_of_a_stack_with_the_longest_name(make_cluster, monkeypatch):
    """LIMIT_SHIP_SOURCES, and a network name of 63 characters. The second time, each manager has them all."""
    monkeypatch.delenv("SHOAL_TEST_TIMERS")  # On a busy host, the first uploads would expire before the last.
    swarm = make_cluster(3, 0, "--image-sharing=off")
    all_vote(swarm)
    stack, files = "s" * 55, {f"file{n}": str(n) for n in range(100)}
    for _ in range(2):
        root = swarm.base / "project"
        root.mkdir()
        for name, text in files.items():
            (root / name).write_text(text)
        (root / "compose.yaml").write_text(json.dumps({"services": {"w": {
            "image": IMAGE, "deploy": {"replicas": 0}, "volumes": [f"./{name}:/{name}:ro" for name in files]}}}))
        ok(swarm, "m1", "stack", "deploy", "--ship-files", "--detach", "--resolve-image=never", "-c",
           root / "compose.yaml", stack)
        shutil.rmtree(root)
        wait_stored(swarm, MANAGERS, stack, len(files))
    assert not any("malformed message" in swarm.log(manager) for manager in MANAGERS)


@pytest.mark.slow
def test_a_deployment_is_refused_until_a_majority_has_its_files(make_cluster, monkeypatch):
    monkeypatch.setenv("SHOAL_TEST_TIMERS", "shipped-copies=1s")  # LIMIT_SHIPPED_COPIES_S
    swarm, files = make_cluster(2, 0), Shipped("late", {"index": "one"})
    all_vote(swarm)
    body = stack_with(files)
    with pytest.raises(Refused, match="0 of 2 managers have received them, and a majority must"):
        swarm.ask("m1", "PUT", "/stacks/late?resolve-image=never", body)
    assert not swarm.get("m1", "/stacks")
    files.load(swarm, "m1")
    wait_for("the deployment", lambda: swarm.ask("m1", "PUT", "/stacks/late?resolve-image=never", body), LONG_S,
             passing=(Refused,))
    assert stored(swarm, "m2", "late") == 1


@pytest.mark.slow
def test_a_commit_waits_for_the_copies_and_a_waiting_deployment_outlasts_no_client_or_daemon(make_cluster, tmp_path):
    swarm = make_cluster(2, 0, NO_PROXY)
    all_vote(swarm)
    leader = swarm.leader()
    with served(swarm, tmp_path, name="shop") as shop, slow_link(swarm, leader):
        shop.repository.commit({**compose(1, volumes=["./site:/site:ro"]), "site/large": os.urandom(500_000).hex()})
        shop.follow(NEVER)
        assert stored(swarm, "m1", "shop") == stored(swarm, "m2", "shop") == 1

    body = json.dumps(stack_with(Shipped("never", {"index": "one"})))
    with (contextlib.closing(Connection(swarm.socket(leader), LONG_S)) as gone,
          contextlib.closing(Connection(swarm.socket(leader), LONG_S)) as waiting):
        for connection in gone, waiting:
            connection.request("PUT", "/stacks/never?resolve-image=never", body, {"Content-Type": "application/json"})
        for _ in range(2):
            assert_stays("no deployment", lambda: len(swarm.get(leader, "/stacks")) == 1, 1)
            gone.close()
        swarm.tool("stop", leader)
    swarm.tool("start", leader)
    assert [stack["Name"] for stack in swarm.get(swarm.leader(), "/stacks?consistent=1")] == ["shop"]


@pytest.mark.slow
def test_lost_files_are_a_problem_until_a_node_has_them_again(swarm):
    files = Shipped("lost", {"index": "one"})
    ok(swarm, "m1", "service", "create", "--detach", "--no-resolve-image", "--name=lost_web", "--stop-grace-period=0s",
       "--label=com.docker.stack.namespace=lost", "--restart-delay=200ms", "--constraint=node.role==manager",
       f"--mount=type=image,source={files.source},target=/site", IMAGE)
    problem, = wait_for("a critical problem", lambda: [p for p in problems(swarm) if p["Severity"] == "critical"],
                        LONG_S)
    assert problem["Message"] == "No available manager has the files for /site, so new tasks may fail to start."
    wait_for("a task's error", lambda: [t for t in swarm.tasks("m1", "lost_web", False)
                                        if "no reachable node has them" in t["Status"].get("Err", "")], LONG_S)
    files.load(swarm, "w1")
    wait_stored(swarm, MANAGERS, "lost", 1)
    wait_served(swarm, "lost", "one")
    wait_for("no problem", lambda: not problems(swarm), LONG_S)


@pytest.mark.slow
def test_a_move_a_verification_a_failover_and_a_rebuild_have_the_right_files(swarm, tmp_path):
    def version(text, replicas):
        labels = {"shoal.backup": "@yearly", "shoal.backup.verify.command": f"grep -x {text} /site/index"}
        deploy(swarm, "db", {"site/index": text}, {"volumes": ["./site:/site", "data:/data"], "deploy": {
            "replicas": replicas, "labels": labels, "update_config": {"monitor": "0s"}}}, volumes={"data": {}})

    repository = Repository(tmp_path).create().enable(swarm)
    ok(swarm, "m1", "node", "update", "--availability=pause", "w1")
    version("one", 1)
    task, = wait_served(swarm, "db", "one")
    (root_of(task) / "data/value").write_text("saved")
    ok(swarm, "m1", "node", "update", "--availability=active", "w1")
    ok(swarm, "m1", "service", "move", "db_web.1", "w1")
    assert swarm.node_name(wait_served(swarm, "db", "one")[0]["NodeID"]) == "w1"
    ok(swarm, "m1", "backup", "run", "db_web")
    version("two", 0)  # no task brings these files to w1
    ok(swarm, "m1", "backup", "verify", "db_web.1")
    version("two", 1)
    wait_served(swarm, "db", "two")

    def saved():
        view = swarm.get("m1", "/backup?consistent=1")
        records = [r for r in view.get("Images", []) if r["Name"].startswith("shipped:db:") and r.get("Snapshot")]
        return len(records) == 2 and not view["SwarmStatePending"]

    wait_for("snapshots of both versions", saved, LONG_S, show=lambda: swarm.get("m1", "/backup"))
    repository.enable(swarm)  # saves the state
    (tmp_path / "copy").mkdir()
    shutil.copytree(repository.path, (copy := Repository(tmp_path / "copy")).path)

    ok(swarm, "m1", "service", "update", "--detach", "--label-add=shoal.standby=1h", "db_web")
    wait_for("a standby copy", lambda: swarm.get("m1", "/slots?service=db_web")[0].get("Standby", {}).get("TakenAt"),
             LONG_S)
    ok(swarm, "m1", "service", "failover", "--yes", "--force", "db_web.1")
    assert swarm.node_name(wait_served(swarm, "db", "two")[0]["NodeID"]) != "w1"

    ok(swarm, "w2", "backup", "rebuild", *copy.flags)
    task, = wait_served(swarm, "db", "two", via="w2")
    assert (root_of(task) / "data/value").read_text() == "saved"
    ok(swarm, "w2", "stack", "rollback", "--detach", "--to=1", "db")
    wait_served(swarm, "db", "one", via="w2")

    ok(swarm, "w2", "swarm", "leave", "--force")
    wait_for("a prune removes them", lambda: ok(swarm, "w2", "system", "prune", "--force") and not stored(
        swarm, "w2", "db"), LONG_S)
