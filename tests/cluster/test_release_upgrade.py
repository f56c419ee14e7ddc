"""A rolling upgrade from the programs of each release, and what the swarm refuses until it is complete."""

import base64
import itertools
import os
import shutil
import signal
import subprocess

import outside
import pytest
from managerlib import set_raft, set_role, snapshot, wait_worker
from movelib import Slot, describe
from releases import PREVIOUS_RELEASE
from repositorylib import Repository
from swarmlib import BIN, IMAGE, Refused
from waiting import assert_stays, wait_for

RELEASE_WITHOUT_PATCHING = "e6cdb6cd"
RELEASE_0_3 = "3c72b06d"
RELEASE_0_2 = "4b21d13e"
RELEASE_0_1 = "c94a4e5"

pytestmark = [pytest.mark.slow, pytest.mark.peers, pytest.mark.elections]


def install(source, target):
    """Replaces the programs as a package manager does. Running daemons keep the old ones."""
    for program in source.glob("shoal*"):
        (target / program.name).unlink(missing_ok=True)
        shutil.copy(program, target)


def restart(swarm, node, web):
    """Restarts a daemon with the installed programs. The service's tasks must stay, and new ones must start."""
    tasks = swarm.running("m1", web)
    swarm.kill_now(node)
    swarm.wait_ended(node)
    swarm.tool("start", node)
    swarm.leader()
    swarm.wait_running("m1", swarm.service("m1", f"after-{node}", 5), 5)
    assert swarm.running("m1", web) == tasks


def run_client(swarm, *args, node="m3"):
    """Runs this version's client, by default on the first manager to be upgraded."""
    return swarm.tool("in", node, str(BIN / "shoal"), *args, check=False)


def test_a_large_file_moves_to_and_from_a_node_that_cannot_patch_it(make_cluster, tmp_path):
    install(outside.release_programs(RELEASE_WITHOUT_PATCHING), tmp_path)
    swarm = make_cluster(1, 1, shoald=tmp_path / "shoald")
    install(BIN, tmp_path)
    restart(swarm, "m1", swarm.service("m1", "web", 0))
    slot = Slot(swarm, "m1")
    (slot.data("m1") / "table").write_bytes(os.urandom(4 << 20))
    for source, target in ("m1", "w1"), ("w1", "m1"):
        with slot.stopping(source, target), open(slot.data(source) / "table", "r+b") as file:
            file.write(os.urandom(100))
        stale = slot.assert_moved(source, target)
        assert describe(slot.data(target) / "table") == describe(stale / "table")


def test_from_the_previous_release_a_protected_volume_stays_protected(make_cluster, tmp_path):
    install(outside.release_programs(PREVIOUS_RELEASE), tmp_path)
    swarm = make_cluster(1, 2, shoald=tmp_path / "shoald")
    Repository(swarm.base).create().enable(swarm)

    def succeed(*args):
        done = run_client(swarm, *args, node="m1")
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def standby():
        return swarm.get("m1", "/slots?service=shop_db")[0].get("Standby") or {}

    def value(node):
        return swarm.dir / node / "data/volumes/shop_data/_data/value"

    def nodes():
        return {swarm.node_name(task["NodeID"]) for name in ("shop_db", "shop_worker")
                for task in swarm.wait_running("m1", name, 1, 120)}

    (tmp_path / "stack.yml").write_text(f"""
services:
  db:
    image: {IMAGE}
    volumes: ["data:/data"]
    stop_grace_period: 0s
    deploy:
      labels: {{shoal.backup: "0 3 1 1 *", shoal.standby: 1h, shoal.standby.failover: auto}}
      placement: {{constraints: [node.role == worker]}}
  worker:
    image: {IMAGE}
    volumes: ["data:/data"]
    stop_grace_period: 0s
    deploy:
      labels: {{shoal.placement.sticky: "true"}}
      placement: {{constraints: [node.role == worker]}}
volumes: {{data: {{}}}}
""")
    succeed("node", "update", "--availability", "pause", "w2")
    succeed("stack", "deploy", "-d", "-q", "--resolve-image", "never", "-c", str(tmp_path / "stack.yml"), "shop")
    assert nodes() == {"w1"}  # With that release, a start during the first snapshot fails it.
    succeed("node", "update", "--availability", "active", "w2")
    wait_for("the lease", lambda: standby().get("Lease", {}).get("State") == "held", 120, show=standby)
    value("w1").write_text("backed up")
    succeed("backup", "run", "shop_db")
    tasks = {name: swarm.running("m1", name) for name in ("shop_db", "shop_worker")}
    copies = list((swarm.dir / "w2/data/volumes/.mover").glob("standby-*"))

    install(BIN, tmp_path)
    for node in ("m1", "w2", "w1"):
        swarm.kill_now(node)
        swarm.wait_ended(node)
        swarm.tool("start", node)
        wait_for("the nodes", lambda: run_client(swarm, "node", "ls", "--format", "{{.Status}}",
                                                 node="m1").stdout.split() == ["Ready"] * 3)
    assert_stays("the tasks outlast a lease", lambda: {name: swarm.running("m1", name) for name in tasks} == tasks, 16)
    wait_for("the lease again", lambda: standby()["Lease"]["State"] == "held", 120)
    assert list((swarm.dir / "w2/data/volumes/.mover").glob("standby-*")) == copies

    value("w1").write_text("written last")
    os.kill(swarm.daemon("w1"), signal.SIGPWR)
    swarm.wait_ended("w1", 150)
    swarm.tool("crash", "w1")
    wait_for("the failover of both", lambda: nodes() == {"w2"}, 120)
    assert value("w2").read_text() == "written last"
    succeed("backup", "restore", "shop_db.1")
    assert value("w2").read_text() == "backed up" and nodes() == {"w2"}


def test_from_the_previous_release_running_tasks_keep_their_unnamed_volumes(make_cluster, tmp_path):
    install(outside.release_programs(PREVIOUS_RELEASE), tmp_path)
    swarm = make_cluster(1, 0, shoald=tmp_path / "shoald")
    volumes = swarm.dir / "m1/data/volumes"

    def succeed(*args):
        done = run_client(swarm, *args, node="m1")
        assert done.returncode == 0, done.stderr
        return done.stdout

    def run(name, script):
        return swarm.exec_in(swarm.wait_running("m1", name, 1)[0], "sh", "-c", script).stdout

    for tag in "12":
        (swarm.base / tag).mkdir()
        (swarm.base / tag / "version").write_text(tag)
        (swarm.base / tag / "Dockerfile").write_text(f"FROM {IMAGE}\nCOPY version /data/\nVOLUME /data\n")
        succeed("build", "--quiet", f"--tag=site:{tag}", str(swarm.base / tag))
    for name, script in ("db", "[ -e /data/rows ] || echo first $HOSTNAME >/data/rows"), ("web", "true"):
        swarm.service("m1", name, 1, ContainerSpec={
            "Image": "site:1", "StopGracePeriod": 0, "Command": ["sh", "-c", f"{script}; sleep 1000000"]})
    rows = wait_for("the first write", lambda: run("db", "cat /data/rows"))
    swarm.wait_running("m1", "web", 1)
    install(BIN, tmp_path)
    restart(swarm, "m1", "db")
    wait_for("the volumes have their names", lambda: sorted(path.name for path in volumes.glob("[!.]*")) == [
        "db.data-3a6eb0.1", "web.data-3a6eb0.1"])
    run("db", "echo second >>/data/rows")
    for name in "db", "web":
        succeed("service", "update", "--quiet", "--no-resolve-image", "--update-monitor=1ms", "--image=site:2", name)
    assert run("db", "cat /data/rows /data/version") == f"{rows}second\n1"
    assert run("web", "cat /data/version") == "2"


def test_from_0_3_open_deployments_continue(make_cluster, tmp_path):
    install(outside.release_programs(RELEASE_0_3), tmp_path)
    swarm = make_cluster(1, 1, shoald=tmp_path / "shoald")

    def succeed(*args):
        done = run_client(swarm, *args, node="m1")
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def deploy(version, status):
        (tmp_path / "stack.yml").write_text(f"""
services:
  web:
    image: {IMAGE}
    command: [sh, -c, '[ {version} != bad ] && exec sleep 600']
    stop_grace_period: 0s
    deploy: {{replicas: 2, update_config: {{monitor: 2s}}, rollback_config: {{monitor: 1s}}}}
""")
        done = run_client(swarm, "stack", "deploy", "-q", "--detach=false", "--resolve-image", "never", "-c",
                          str(tmp_path / "stack.yml"), "shop", node="m1")
        assert done.returncode == status, done.stderr

    def field(service, name):
        return succeed("service", "inspect", "--format", "{{" + name + "}}", service)

    deploy("good", 0)
    deploy("bad", 1)
    succeed("service", "create", "-q", "--no-resolve-image", "--name", "db", "--label", "shoal.placement.sticky=true",
            "--constraint", "node.role==worker", "--update-monitor", "1s", "--mount", "source=data,target=/data", IMAGE)
    succeed("service", "create", "-q", "--no-resolve-image", "--name", "api", "--canary", "1", "--update-monitor", "1s",
            "--stop-grace-period", "0s", IMAGE)
    succeed("service", "update", "-q", "--no-resolve-image", "--env-add", "V=2", "api")
    succeed("service", "update", "-q", "--label-add", "note=1", "db")
    assert "knows no last good version" in run_client(swarm, "service", "rollback", "-q", "db", node="m1").stderr
    assert "note" not in field("db", ".Spec.Labels")
    tasks = {name: swarm.running("m1", name) for name in ("db", "api")}

    install(BIN, tmp_path)
    for node in ("w1", "m1"):
        swarm.kill_now(node)
        swarm.wait_ended(node)
        swarm.tool("start", node)
    swarm.leader()
    wait_for("the worker", lambda: succeed("node", "ls", "--format", "{{.Status}}").split() == ["Ready", "Ready"])
    assert {name: swarm.running("m1", name) for name in tasks} == tasks
    assert field("shop_web", ".UpdateStatus.State") == "paused" and field("api", ".Deployment.State") == "holding"
    assert succeed("stack", "history", "--format", "{{.Result}}", "shop").split() == ["failed", "succeeded"]

    succeed("stack", "rollback", "-q", "shop")
    assert "good" in field("shop_web", ".Spec.TaskTemplate.ContainerSpec.Args")
    swarm.wait_running("m1", "shop_web", 2)
    succeed("service", "rollback", "-q", "api")
    assert "V=2" not in field("api", ".Spec.TaskTemplate.ContainerSpec.Env")
    succeed("service", "update", "-q", "--force", "db")


def test_from_0_2_data_survives_and_bind_waits_for_the_last_manager(make_cluster, tmp_path):
    install(outside.release_programs(RELEASE_0_2), tmp_path)
    swarm = make_cluster(3, 2, shoald=tmp_path / "shoald")

    def succeed(*args, **where):
        done = run_client(swarm, *args, **where)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def kept_on_w1():
        return {c["Id"] for c in swarm.containers("w1", everything=True)}, succeed("volume", "ls", "-q", node="w1")

    web = swarm.service("m1", "web", 5)
    create = ("service", "create", "--detach", "--no-resolve-image", "--stop-grace-period", "0s")
    succeed(*create, "--name", "db", "--label", "shoal.placement.sticky=true", "--constraint", "node.role==worker",
            "--mount", "type=volume,source=data,target=/data", IMAGE)
    succeed(*create, "--name", "job", "--mode", "replicated-job", "--constraint", "node.hostname==w1",
            "--mount", "type=volume,target=/anonymous", IMAGE, "echo", "done")
    succeed("token", "create", "ci", "--role", "deploy", "--stack", "shop")
    swarm.wait_running("m1", web, 5)
    db, = swarm.wait_running("m1", "db", 1)
    wait_for("the job's end", lambda: [t for t in swarm.tasks("m1", "job", running=False)
                                       if t["Status"]["State"] == "complete"])
    succeed("swarm", "backup", "--key-file", str(tmp_path / "key"), str(tmp_path / "backup"))
    containers, volumes = kept_on_w1()
    home = swarm.node_name(db["NodeID"], "m1")
    install(BIN, tmp_path)

    for node in ("m3", "w1", "m1"):
        restart(swarm, node, web)
        error = run_client(swarm, "service", "bind", "db.1", home).stderr
        assert any(reason in error for reason in ("newer version", "older", "upgrade")), error
        assert "node w2 runs a version of Shoal that is too old" in run_client(
            swarm, "volume", "ls", "--all-nodes").stderr
        succeed("service", "update", "-d", "--label-add", f"upgraded={node}", "web")
        assert "upgrade all managers" in run_client(swarm, "service", "rollback", "--to=1", "web").stderr
        assert "upgrade" in run_client(swarm, "service", "run", "web", "true").stderr
    restart(swarm, "m2", web)
    wait_for("all managers to report their version",
             lambda: run_client(swarm, "service", "bind", "db.1", home).returncode == 0)
    with pytest.raises(Refused, match="version"):
        set_role(swarm, "m1", "w2", "manager")
    swarm.service("m1", "on-old", 0, Placement={"Constraints": ["node.hostname==w2"]})
    once = succeed("service", "run", "--detach", "on-old", "echo", "ran").strip()
    wait_for("the job's output", lambda: succeed("service", "logs", "--raw", once) == "ran\n")
    succeed("service", "rm", once)
    swarm.service("m1", "old-log", 1, ["sh", "-c", "seq 20; sleep 600"],
                  Placement={"Constraints": ["node.hostname==w2"]})
    wait_for("a match on the old node", lambda: succeed("service", "logs", "--raw", "--search=17", "old-log") == "17\n")
    succeed("service", "rm", "old-log")
    wait_for("its container's removal", lambda: "old-log" not in str(swarm.containers("w2", everything=True)))
    restart(swarm, "w2", web)

    assert [t["ID"] for t in swarm.tasks("m1", "db")] == [db["ID"]]
    assert containers <= kept_on_w1()[0] and volumes == kept_on_w1()[1]
    assert succeed("service", "logs", "--raw", "job") == "done\n"
    assert "ci" in succeed("token", "ls").split()
    succeed("service", "update", "-d", "--label-add", "upgraded=all", "db")
    succeed("service", "rollback", "-d", "--to=1", "db")
    assert succeed("service", "history", "-q", "db").split() == ["3", "2", "1"]
    succeed("service", "rm", "job")
    wait_for("the removal of a container that the release created", lambda: not containers <= kept_on_w1()[0])
    for node in swarm.nodes:
        assert not swarm.get(node, "/info")["Swarm"]["Error"]

    succeed("swarm", "leave", "--force", node="w2")
    succeed("swarm", "restore", "--availability", "drain", "--advertise-addr", "10.200.1.2", "--key-file",
            str(tmp_path / "key"), str(tmp_path / "backup"), node="w2")
    wait_for("the services of the release's backup",
             lambda: sorted(s["Spec"]["Name"] for s in swarm.get("w2", "/services")) == ["db", "job", "web"])
    assert succeed("service", "history", "-q", "web", node="w2") == "1\n"


def test_0_2_preserves_volume_reports(make_cluster, tmp_path):
    """
    m1 runs the release until it is the only manager. w1 reports to an upgraded leader, which stores an object of a kind
    that m1 does not know, and w2 reports to m1. Both are then down, so they cannot repeat their reports.
    """
    release = outside.release_programs(RELEASE_0_2)
    install(release, tmp_path)
    swarm = make_cluster(3, 2, shoald=tmp_path / "shoald")

    def stop(node):
        swarm.kill_now(node)
        swarm.wait_ended(node)

    def start(node, programs):
        install(programs, tmp_path)
        swarm.tool("start", node)

    def report_and_stop(worker, via):
        swarm.ask(worker, "POST", "/volumes/create", {"Name": f"on-{worker}"})
        stop(worker)
        start(worker, BIN)
        service = swarm.service(via, f"after-{worker}", 1, Placement={"Constraints": [f"node.hostname=={worker}"]})
        swarm.wait_running(via, service, 1)  # the task's status follows the report
        stop(worker)

    def bind(service, worker):
        done = run_client(swarm, "service", "bind", f"{service}.1", worker, node="m1")
        return done.returncode == 0 and done

    for worker in ("w1", "w2"):
        done = run_client(swarm, "service", "create", "--detach", "--no-resolve-image", "--replicas", "0", "--name",
                          f"db-{worker}", "--label", "shoal.placement.sticky=true",
                          "--mount", f"type=volume,source=on-{worker},target=/data", IMAGE)
        assert done.returncode == 0, done.stderr
    for node in ("m2", "m3"):
        stop(node)
        start(node, BIN)
        swarm.leader()
    stop("m1")
    wait_for("an upgraded leader", lambda: swarm.leader() != "m1")
    start("m1", release)
    report_and_stop("w1", "m2")

    version = swarm.get("m2", "/services/after-w1?consistent=1")["Version"]["Index"]
    before = snapshot(swarm, "m1")
    set_raft(swarm, "m2", SnapshotInterval=1, LogEntriesForSlowFollowers=0)
    wait_for("a snapshot that the release has written", lambda: snapshot(swarm, "m1") > max(before, version))
    stop("m1")
    start("m1", release)
    for node in ("m2", "m3"):
        swarm.leader()
        set_role(swarm, "m1", node, "worker")
        wait_worker(swarm, "m1", node)
        swarm.managers.remove(node)
    report_and_stop("w2", "m1")

    stop("m1")
    start("m1", BIN)
    for service, worker in itertools.product(("db-w1", "db-w2"), ("w1", "w2")):
        done = wait_for("the binding", lambda service=service, worker=worker: bind(service, worker))
        assert ("reported no volume" in done.stderr) == (service != f"db-{worker}"), (service, worker, done.stderr)


def test_a_policy_and_an_older_node_exclude_each_other(make_cluster, tmp_path):
    def succeed(*args):
        done = run_client(swarm, *args, node="m1")
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    install(outside.release_programs(RELEASE_0_2), tmp_path)
    swarm = make_cluster(1, 1, shoald=tmp_path / "shoald")
    swarm.kill_now("m1")
    swarm.wait_ended("m1")
    install(BIN, tmp_path)
    swarm.tool("start", "m1")
    swarm.leader()
    succeed("network", "create", "--driver=overlay", "net")
    swarm.service("m1", "db", 0, networks=["net"])
    protect = "service", "update", "-d", "--allow-from=none", "db"
    assert "shoal.allow-from requires a newer version" in run_client(swarm, *protect, node="m1").stderr
    swarm.ask("w1", "POST", "/swarm/leave")
    succeed("node", "rm", "--force", "w1")
    wait_for("the policy", lambda: run_client(swarm, *protect, node="m1").returncode == 0)
    join = "swarm", "join", "--token", succeed("swarm", "join-token", "-q", "worker"), "10.200.0.1:2377"
    assert "cannot enforce the label shoal.allow-from" in run_client(swarm, *join, node="w1").stderr
    succeed("service", "update", "-d", "--allow-from=", "db")
    assert run_client(swarm, *join, node="w1").returncode == 0


def test_what_an_older_leader_would_ignore_is_refused(make_cluster, tmp_path):
    install(outside.release_programs(RELEASE_0_2), tmp_path)
    swarm = make_cluster(3, 0, shoald=tmp_path / "shoald")
    follower = next(node for node in swarm.nodes if node != swarm.leader())
    web = swarm.service(follower, "web", 1)
    tasks = swarm.wait_running(follower, web, 1)
    install(BIN, tmp_path)
    swarm.kill_now(follower)
    swarm.wait_ended(follower)
    swarm.tool("start", follower)
    wait_for("it forwards", lambda: run_client(swarm, "service", "update", "-d", web, node=follower).returncode == 0)
    for flags in ["--canary=1", "--canary-weight=0"], ["--ready-tcp=80"], ["--allow-from=none"]:
        done = run_client(swarm, "service", "update", "-d", "--force", *flags, web, node=follower)
        assert done.returncode == 1 and "upgrade all managers first" in done.stderr, done
    assert swarm.wait_running(follower, web, 1)[0]["ID"] == tasks[0]["ID"]


def test_an_older_worker_gets_no_task_that_it_would_run_unmapped_or_unlimited(make_cluster, tmp_path):
    def shoal(*args):
        return run_client(swarm, *args, node="m1")

    def upgrade(node):
        swarm.kill_now(node)
        swarm.wait_ended(node)
        install(BIN, tmp_path)
        swarm.tool("start", node)
        swarm.leader()

    def create(name, *flags):
        return shoal("service", "create", "-d", "--no-resolve-image", "--constraint=node.role==worker", *flags,
                     f"--name={name}", f"--label=com.docker.stack.namespace={name}", "--stop-signal=KILL", IMAGE)

    install(outside.release_programs(RELEASE_0_2), tmp_path)
    swarm = make_cluster(1, 1, shoald=tmp_path / "shoald")
    upgrade("m1")
    wait_for("quotas", lambda: shoal("quota", "set", "counted", "--tasks=1").returncode == 0)
    assert shoal("quota", "set", "mapped", "--userns").returncode == 0
    assert shoal("quota", "set", "limited", "--default-pids=50").returncode == 0
    for done in (create("counted"), create("mapped", "--mode=global"), create("limited"),
                 create("labelled", "--userns=auto")):
        assert done.returncode == 0, done.stderr
    assert "requires a newer version" in create("filtered", "--allow-to=none").stderr
    swarm.wait_running("m1", "counted", 1)
    assert shoal("service", "update", "--force", "--update-monitor=1ms", "counted").returncode == 0
    wait_for("the reasons", lambda: shoal("service", "ps", "--no-trunc", "mapped", "limited", "labelled").stdout.count(
        "a newer version of Shoal is needed") == 3)
    assert len(swarm.containers("w1")) == 1
    upgrade("w1")
    assert swarm.wait_running("m1", "limited", 1)[0]["Quota"] == {"Pids": 50}
    for name in "mapped", "labelled":
        task, = swarm.wait_running("m1", name, 1)
        assert shoal("task", "exec", task["ID"], "cat", "/proc/self/uid_map").stdout.split()[2] == "65536"


def secret(text):
    return {"Name": "key", "Labels": {"shoal.rotate": "true"}, "Data": base64.b64encode(text).decode()}


def test_release_0_1_serves_no_tls():
    """It could not check tokens, so it must not start with the settings that a swarm with tokens has."""
    for flag in ("--tls", "--tlsverify", "--tls-swarm", "--read-only-socket=/run/read.sock"):
        done = subprocess.run([outside.release_programs(RELEASE_0_1) / "shoald", "--validate", flag], timeout=60,
                              capture_output=True, text=True, check=False)
        assert done.returncode and flag.partition("=")[0] in done.stderr


def test_from_0_1_tasks_survive_and_new_features_wait_for_the_last_node(make_cluster, tmp_path):
    install(outside.release_programs(RELEASE_0_1), tmp_path)
    swarm = make_cluster(3, 2, shoald=tmp_path / "shoald")
    web = swarm.service("m1", "web", 5)
    swarm.wait_running("m1", web, 5)
    swarm.ask("m1", "POST", "/secrets/create", secret(b"one"))
    tasks = swarm.running("m1", web)
    install(BIN, tmp_path)

    def shoal(*args):
        """Returns the client's error, or ""."""
        done = run_client(swarm, *args)
        return done.stderr if done.returncode else ""

    def secret_rotate():
        version = swarm.get("m3", "/secrets/key?consistent=1")["Version"]["Index"]
        swarm.ask("m3", "POST", f"/secrets/key/update?version={version}", secret(b"two"))

    token = ("token", "create", "ci", "--role", "deploy", "--stack", "shop")
    autolock = ("swarm", "update", "--autolock")
    rotate = ("swarm", "ca", "--rotate", "--quiet")

    for node in ("m3", "w1", "m1"):
        restart(swarm, node, web)
        for command in (token, autolock, rotate):
            error = shoal(*command)
            assert any(reason in error for reason in ("newer version", "older", "not implemented")), error
        with pytest.raises(Refused):
            secret_rotate()

    restart(swarm, "m2", web)
    wait_for("all managers to report their version", lambda: not shoal(*token))
    secret_rotate()
    assert swarm.node_id("w2") in shoal(*rotate)
    with pytest.raises(Refused, match="version"):
        set_role(swarm, "m1", "w2", "manager")

    restart(swarm, "w2", web)
    wait_for("a root rotation", lambda: not shoal(*rotate), 60)
    assert not shoal(*autolock)
    assert swarm.running("m1", web) == tasks
    created = {record.get("Object") for record in swarm.get("m2", "/audit?consistent=1")}
    assert {"after-m1", "after-m2", "after-w2"} <= created
    for node in swarm.nodes:
        assert not swarm.get(node, "/info")["Swarm"]["Error"]


def test_a_stack_of_the_previous_release_is_deployed_throughout_an_upgrade_and_rolled_back(make_cluster, tmp_path):
    old = outside.release_programs(RELEASE_0_2)
    install(old, tmp_path)
    swarm = make_cluster(3, 1, shoald=tmp_path / "shoald")

    def deploy(client, value):
        (tmp_path / "stack.yml").write_text(f"""
services:
  db: {{image: {IMAGE}, secrets: [s], configs: [c], volumes: [data:/data], deploy: {{replicas: 4}}}}
  web: {{image: {IMAGE}, environment: [V={value}], ports: ["8080:80"], deploy: {{replicas: 0}}}}
volumes: {{data: }}
secrets: {{s: {{file: content}}}}
configs: {{c: {{file: content}}}}
""")
        done = swarm.tool("in", "m3", str(client / "shoal"), "stack", "deploy", "-d", "--resolve-image=never",
                          "-c", str(tmp_path / "stack.yml"), "shop")
        assert task_spec("web")["ContainerSpec"]["Env"] == [f"V={value}"]
        return done.stdout

    def task_spec(name):
        return swarm.get("m3", f"/services/shop_{name}")["Spec"]["TaskTemplate"]

    (tmp_path / "content").write_text("text")
    deploy(old, "first")
    tasks = {t["ID"] for t in swarm.wait_running("m3", "shop_db", 4)}
    output = deploy(old, "second")
    install(BIN, tmp_path)
    for node in "m3", "m1", "m2":
        assert deploy(BIN, node) == output
        assert "upgrade" in run_client(swarm, "stack", "rollback", "shop").stderr
        restart(swarm, node, "shop_db")
    wait_for("the route is enabled", lambda: swarm.ask("m3", "DELETE", "/stacks/shop?dry-run=1"))
    before = task_spec("web")
    assert deploy(BIN, "last") == output
    assert run_client(swarm, "stack", "rollback", "shop").returncode == 0
    assert task_spec("web") == before
    assert {t["ID"] for t in swarm.tasks("m3", "shop_db")} == tasks
