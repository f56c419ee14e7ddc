"""Stacks that expire: when the managers remove them, and which volumes the nodes delete."""

import json
import subprocess

import pytest
from clocklib import DAY_S, ClockCluster
from expirylib import VOLUMES, command, compose, deploy, expire, on, pending, problems, stacks, start, volumes
from followlib import NO_PROXY, served
from swarmlib import IMAGE, Refused
from tokenlib import LISTEN, Client, shoal, token
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.swarm(1, 2, LISTEN, "--tls-swarm", NO_PROXY), pytest.mark.slow]

LABEL = "com.docker.stack.namespace"
ON_WORKERS = {"mode": "global", "placement": {"constraints": ["node.role==worker"]}}


def removals(swarm, stack):
    records = map(json.loads, command(swarm, "audit", "--format=json").splitlines())
    return [json.dumps(r) for r in records if r["Operation"] == "StackDelete" and r["Object"] == stack]


def test_only_the_volumes_that_the_stack_has_created_are_deleted(swarm, tmp_path):
    swarm.ask("w1", "POST", "/volumes/create", {"Name": "a_before", "Labels": {LABEL: "a"}})
    for node in "w1", "w2":
        swarm.ask(node, "POST", "/volumes/create", {"Name": "a_outer"})
    (tmp_path / "file").write_text("stays")
    text = compose(ON_WORKERS, {
        "data": {}, "before": {}, "borrowed": {}, "held": {}, "outer": {"external": True, "name": "a_outer"},
        "named": {"name": "a-cache"},
        "device": {"driver_opts": {"type": "none", "o": "bind", "device": str(tmp_path)}}}, [f"{tmp_path}:/bind"])
    output = deploy(swarm, "a", text, "--expires=3d", VOLUMES)
    assert "a-cache will not be deleted" in output and "a_device will not be deleted" in output
    tasks = swarm.wait_running("m1", "a_app", 2, 60)
    assert "in 2 days, with volumes" in command(swarm, "stack", "ls").replace("in 3 days", "in 2 days")
    plan = command(swarm, "stack", "plan", "--resolve-image=never", "-c", "-", "a", text=text)
    assert "Mounts" not in plan
    common = "--constraint=node.hostname==w1", "--restart-condition=none", "--mode=replicated-job"
    command(swarm, "service", "create", "--name=other", *common, "--mount=source=a_borrowed,target=/m", IMAGE, "true")
    command(swarm, "service", "rm", "other")
    shoal(swarm, "w1", "create", "--volume=a_held:/m", IMAGE)
    command(swarm, "volume", "export", "--node=w1", "--live", "-o", tmp_path / "saved.tar", "a_data")
    command(swarm, "volume", "import", "--node=w1", "-i", tmp_path / "saved.tar", "a_saved")
    deploy(swarm, "a", text, "--expires=4d", VOLUMES)
    assert {t["ID"] for t in swarm.tasks("m1", "a_app")} == {t["ID"] for t in tasks}
    expire(swarm, "a", text, VOLUMES)
    assert volumes(swarm, "w2", "a") == {"a_outer", "a-cache", "a_device"}
    assert volumes(swarm, "w1", "a") == volumes(swarm, "w2", "a") | {"a_before", "a_borrowed", "a_held", "a_saved"}
    assert (tmp_path / "file").read_text() == "stays"
    record, = removals(swarm, "a")
    assert "expired, with volumes" in record and "swarm" in record
    assert "EXPIRES" not in command(swarm, "stack", "ls")


def test_a_volume_that_is_declared_external_later_stays_where_no_task_has_mounted_it_since(swarm):
    volume_names = {"data": {}, "kept": {}, "wanted": {}}
    start(swarm, "ext", compose(ON_WORKERS, volume_names), 2)
    command(swarm, "service", "create", "--name=idle", "--replicas=0", "--mount=source=ext_wanted,target=/m", IMAGE)
    nowhere = {**ON_WORKERS, **on("none")}
    expire(swarm, "ext", compose(nowhere, {**volume_names, "kept": {"external": True, "name": "ext_kept"}}), VOLUMES)
    command(swarm, "service", "rm", "idle")
    assert volumes(swarm, "w1", "ext_") == volumes(swarm, "w2", "ext_") == {"ext_kept", "ext_wanted"}


def test_a_one_off_job_and_a_pruned_service_do_not_protect_volumes(swarm):
    start(swarm, "job", compose())
    command(swarm, "service", "run", "job_app", "true")
    text = compose(volumes={"next": {}}).replace('"app"', '"next"')
    deploy(swarm, "job", text, "--prune")
    swarm.wait_running("m1", "job_next", 1, 60)
    assert volumes(swarm, "w1", "job_") == {"job_data", "job_next"}
    expire(swarm, "job", text, VOLUMES)
    assert not volumes(swarm, "w1", "job_")


def test_only_the_first_flag_and_other_clients_replace_tasks(swarm):
    def replaces(*flags, **options):
        def template():
            return swarm.get("m1", "/services/r_app")["Spec"]["TaskTemplate"]["ContainerSpec"]

        before = template()
        output = deploy(swarm, "r", text, *flags, **options)
        wait_for("the task is current", lambda: [t["Spec"]["ContainerSpec"]["Mounts"] for t in swarm.tasks(
            "m1", "r_app")] == [template()["Mounts"]], 60)
        return template()["Mounts"] != before["Mounts"] and output

    deploy(swarm, "r", compose(volumes={"old": {}}))
    swarm.wait_running("m1", "r_app", 1, 60)
    text = json.dumps({"version": "3.8", **json.loads(compose(volumes={"old": {}, "new": {}}))})
    assert "are replaced this once" in replaces("--expires=3d", VOLUMES)
    assert not replaces() and not replaces("--expires=never") and not replaces("--expires=3d", VOLUMES)
    assert replaces(program="docker") and stacks(swarm)["r"]["Volumes"]
    assert replaces()
    expire(swarm, "r", text, VOLUMES)
    assert volumes(swarm, "w1", "r_") == {"r_old", "r_new"}


def test_a_rollback_to_before_the_flag_replaces_no_task(swarm):
    deploy(swarm, "s", compose({"replicas": 0}))
    start(swarm, "s", compose())
    mounts = swarm.get("m1", "/services/s_app")["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"]
    command(swarm, "stack", "rollback", "--to=1", "s")
    assert swarm.get("m1", "/services/s_app")["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"] == mounts
    expire(swarm, "s", compose({"replicas": 0}), VOLUMES)
    assert not volumes(swarm, "w1", "s_")


def test_a_commit_keeps_the_expiry_and_the_tasks(swarm, tmp_path):
    with served(swarm, tmp_path, name="git") as followed:
        task, = start(swarm, "git", compose())
        expiry = stacks(swarm)["git"]
        commit = followed.repository.commit({"compose.yaml": compose()}, "Add the volume")
        followed.follow("--interval=24h")
        followed.wait_commit(commit)
        assert stacks(swarm)["git"] == expiry and [t["ID"] for t in swarm.tasks("m1", "git_app", False)] == [task["ID"]]
        expire(swarm, "git", compose(), VOLUMES)
        assert not followed.state() and not volumes(swarm, "w1", "git_")


def test_a_token_that_sets_the_label_reaches_no_other_stack(swarm):
    """The names of the other stack's volumes begin with the token's stack, and a grant lets it mount one."""
    client = Client(swarm, token(swarm, "shop", "deploy", Stacks=["t"], Grants=["volume=t_x_data"]))
    client.wait_status("m1", 200)
    start(swarm, "t_x", compose(volumes={"data": {}, "more": {}}))
    start(swarm, "t", compose())
    mount, = swarm.get("m1", "/services/t_app")["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"]
    assert "shoal.expires-with" in mount["VolumeOptions"]["Labels"]
    for name, state in ("data", "running"), ("more", "rejected"):
        task = {
            "ContainerSpec": {"Image": IMAGE, "StopGracePeriod": 0, "Mounts": [{**mount, "Source": f"t_x_{name}"}]},
            "Placement": {"Constraints": ["node.hostname==w1"]}}
        made = client.ask("m1", "POST", "/services/create",
                          {"Name": f"t_{name}", "Labels": {LABEL: "t"}, "TaskTemplate": task})
        assert made.status == 201, made
        wait_for(state, lambda: state in [t["Status"]["State"] for t in swarm.tasks("m1", f"t_{name}", False)], 60,
                 show=lambda: swarm.tasks("m1", f"t_{name}", False))
    command(swarm, "stack", "rm", "t_x")
    expire(swarm, "t", compose(), VOLUMES)
    assert volumes(swarm, "w1", "t_") == {"t_x_data", "t_x_more"}


def test_volumes_stay_unless_the_last_expiry_names_them(swarm):
    start(swarm, "b", compose())
    expire(swarm, "b", compose())
    assert volumes(swarm, "w1", "b_") == {"b_data"}
    start(swarm, "b", compose())
    expire(swarm, "b", compose(), VOLUMES)
    assert volumes(swarm, "w1", "b_") == {"b_data"}


def test_only_a_deployment_with_the_flag_changes_an_expiry(swarm):
    first, second = (compose({"replicas": 0}, hostname=name) for name in ("first", "second"))
    deploy(swarm, "c", first, "--expires=3d")
    expiry = stacks(swarm)["c"]
    assert expiry == swarm.get("m1", "/stacks/c")["Expiry"] and not expiry["Volumes"]
    assert "still expires" in deploy(swarm, "c", second)
    command(swarm, "stack", "rollback", "--to=1", "c")
    assert stacks(swarm)["c"] == expiry
    deploy(swarm, "c", first, "--expires=3d")
    assert stacks(swarm)["c"]["At"] > expiry["At"]
    deploy(swarm, "c", second, "--expires=never")
    command(swarm, "stack", "rollback", "--to=1", "c")
    assert stacks(swarm)["c"] is None
    for flags in [VOLUMES], ["--expires=never", VOLUMES], ["--expires=0"], ["--expires=-1h"], ["--expires="]:
        assert "expires" in deploy(swarm, "c", first, *flags, status=1)
    swarm.ask("m1", "PUT", "/stacks/c?dry-run=1&expires=1ms&resolve-image=never", {"Files": {"compose.yaml": first}})
    assert stacks(swarm)["c"] is None


@pytest.mark.parametrize("network_stays", [False, True])
def test_a_stack_that_the_docker_cli_creates_again_inherits_nothing(swarm, network_stays):
    name, text = f"d{network_stays:d}", json.dumps({"version": "3.8", **json.loads(compose({"replicas": 0}))})
    deploy(swarm, name, text, "--expires=3d", VOLUMES)
    if network_stays:
        swarm.service("m1", "user", 0, networks=[f"{name}_default"])
    subprocess.run(["docker", "-H", f"unix://{swarm.socket('m1')}", "stack", "rm", name], capture_output=True,
                   check=not network_stays)
    assert (name in stacks(swarm)) == network_stays
    deploy(swarm, name, text, program="docker")
    assert stacks(swarm)[name] is None


@pytest.mark.parametrize("node", ["w1", "w2"])
def test_a_node_that_returns_deletes_only_what_no_newer_stack_uses(swarm, node):
    """The newer stack has a volume of the same name, on another node or on the one that returns."""
    name = f"e{node}"
    swarm.fast_heartbeats("m1")
    start(swarm, name, compose(ON_WORKERS), 2)
    swarm.tool("kill", "w2")
    wait_for("w2 is down", lambda: swarm.node_state("m1", "w2") == "down", 60)
    expire(swarm, name, compose(ON_WORKERS), VOLUMES, waiting=["w2"])
    assert (volumes(swarm, "w1", name), volumes(swarm, "w2", name)) == (set(), {f"{name}_data"})
    deploy(swarm, name, compose(on(node), command=["sh", "-c", "echo new >/data/file; exec sleep 1000"]),
           "--expires=3d", VOLUMES)
    swarm.tool("start", "w2")
    file = f"*/volumes/{name}_data/_data/file"
    wait_for("the new stack has written", lambda: list((swarm.dir / node).glob(file)), 90)
    wait_for("w2 has finished", lambda: not pending(swarm, name), 90, show=lambda: swarm.get("m1", "/slots"))
    assert [n for n in swarm.workers if volumes(swarm, n, name)] == [node]
    assert list((swarm.dir / node).glob(file))


def test_a_moved_slot_and_its_standby_copy_are_deleted_and_its_binding_ends(swarm):
    text = compose({"labels": {"shoal.placement.sticky": "true", "shoal.standby": "1s"},
                    "placement": {"constraints": ["node.role==worker"]}})
    task, = start(swarm, "f", text)
    source, target = sorted(swarm.workers, key=lambda n: n != swarm.node_name(task["NodeID"]))

    def copies(node):
        return list((swarm.dir / node).glob("*/volumes/.mover/standby-*/current/f_data"))

    wait_for("a standby copy", lambda: copies(target), 90)
    command(swarm, "service", "move", "f_app.1", target)
    wait_for("a standby copy on the former node", lambda: copies(source), 90)
    expire(swarm, "f", text, VOLUMES)
    assert not volumes(swarm, target, "f_") and not copies(source) and not copies(target)
    stale, = volumes(swarm, source, "f_")
    assert stale.startswith("f_data.stale-")
    start(swarm, "f", compose({"labels": {"shoal.placement.sticky": "true"}, **on(source)}))


def test_a_token_needs_the_right_to_remove_the_stack_only_when_it_asks(swarm):
    client = Client(swarm, token(swarm, "ci", "deploy", Stacks=["pr-*"]))
    client.wait_status("m1", 200)

    def put(stack, lifetime):
        return client.ask("m1", "PUT", f"/stacks/{stack}?resolve-image=never&expires={lifetime}&expire-volumes",
                          {"Files": {"compose.yaml": compose()}})

    assert put("production", "1ms").status == 403
    command(swarm, "service", "create", "-d", "--name=admins", f"--label={LABEL}=pr-1", "--replicas=0", IMAGE)
    refused = put("pr-1", "1ms")
    assert refused.status == 403 and "cannot expire" in refused.body and stacks(swarm)["pr-1"] is None
    assert put("pr-2", "3d").status == 201
    swarm.wait_running("m1", "pr-2_app", 1, 60)
    assert put("pr-2", "2s").status == 200
    shoal(swarm, "m1", "token", "rm", "ci")
    wait_for("the volume is deleted", lambda: not volumes(swarm, "w1", "pr-2_"), 90)


@pytest.mark.elections
def test_a_new_leader_removes_the_stack_once(make_cluster):
    swarm = make_cluster(3, 0)
    deploy(swarm, "g", compose({"replicas": 0}), "--expires=3s")
    leader = swarm.leader()
    swarm.tool("kill", leader)
    wait_for("the stack is removed", lambda: "g" not in stacks(swarm), 90, passing=(AssertionError, Refused))
    deploy(swarm, "g", compose({"replicas": 0}))
    swarm.tool("start", leader)
    assert_stays("the new stack stays", lambda: "g" in stacks(swarm), 2)
    assert len(removals(swarm, "g")) == 1


def test_a_recovery_suspends_the_expiry(make_cluster):
    swarm = make_cluster(1, 0, kind=ClockCluster)
    text = compose({"replicas": 0})
    swarm.restart("m1")
    wait_for("m1 leads", swarm.alive_manager, passing=(AssertionError,))
    deploy(swarm, "i", text, "--expires=15s")
    shoal(swarm, "m1", "swarm", "recover", "--force")
    wait_for("it is suspended", lambda: stacks(swarm)["i"]["Suspended"], 60, passing=(AssertionError, Refused))
    assert "suspended by a recovery" in command(swarm, "stack", "ls")
    assert problems(swarm) == {("expiry-suspended", "i")}
    swarm.clocks(2 * DAY_S)
    swarm.restart("m1")
    wait_for("m1 leads", swarm.alive_manager, passing=(AssertionError,))
    assert_stays("the stack stays", lambda: "i" in stacks(swarm), 17)
    deploy(swarm, "i", text, "--expires=1ms")
    wait_for("a new expiry counts", lambda: "i" not in stacks(swarm))
