"""Quotas with a real daemon, its containers and both clients."""

import itertools
import json

import needs
import pytest
import scopelib
from clilib import SHOAL
from enginelib import IMAGE
from waiting import wait_for

pytestmark = needs.ENGINE


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    with scopelib.manager(tmp_path_factory.mktemp("quotas")) as made:
        made.admin = made.caller("admin")
        yield made


def run(caller, command, ok=True):
    client, *args = command.split()
    done = caller.remote.run(SHOAL if client == "shoal" else client, *args, timeout=120)
    assert (done.returncode == 0) == ok, done.stdout + done.stderr
    return (done.stdout + done.stderr).strip()


def compose(**replicas):
    return json.dumps({"version": "3.8", "services": {
        name: {"image": IMAGE, "command": "sleep 1000", "stop_signal": "SIGKILL",
               "deploy": {"replicas": n, "update_config": {"monitor": "1ms"}}} for name, n in replicas.items()}})


def put(caller, stack, query="", **replicas):
    return caller.ask("PUT", f"/stacks/{stack}?resolve-image=never&{query}",
                      {"Files": {"compose.yaml": compose(**replicas)}})


def running(host, service):
    return wait_for(f"a task of {service} runs", lambda: [
        t for t in host.admin.get("/tasks", service=[service]) if t["Status"]["State"] == t["DesiredState"] == "running"
    ])[0]


def test_a_quota_limits_a_stack_and_its_containers(host):
    run(host.admin, "shoal quota set shop --tasks 2 --memory 1g --default-memory 64m")
    run(host.admin, "shoal quota set shop --default-cpus 0.25 --default-pids 50")
    assert put(host.admin, "shop", web=1)[0] == 201
    task = running(host, "shop_web")
    assert task["Quota"] == {"NanoCPUs": 250000000, "MemoryBytes": 64 << 20, "Pids": 50}
    config = host.admin.get(f"/containers/{task['Status']['ContainerStatus']['ContainerID']}/json")["HostConfig"]
    assert [config[key] for key in ("NanoCpus", "Memory", "PidsLimit")] == list(task["Quota"].values())
    assert "shop 1/2 0.25/- 64MiB/1GiB optional all" in " ".join(run(host.admin, "shoal quota ls").split())
    assert "allows 2 tasks; its services request 1, and this change needs 3" in run(
        host.admin, "shoal service scale -d shop_web=3", ok=False)
    assert run(host.admin, "shoal quota inspect -f {{.Used.Tasks}} shop") == "1"
    run(host.admin, "shoal quota rm shop")
    assert "quota shop not found" in run(host.admin, "shoal quota rm shop", ok=False)


@pytest.mark.slow
def test_settings_are_removed_one_by_one(host):
    run(host.admin, "shoal quota set wiki --tasks 0 --cpus 1.5 --default-pids 9 --userns --constraint node.id!=x")
    for flag in "--tasks=1k", "--tasks=-1", "--tasks=", "--cpus=-1", "--memory=much":
        assert "invalid argument" in run(host.admin, f"shoal quota set wiki {flag}", ok=False)
    run(host.admin, "shoal quota set wiki --cpus unlimited --default-pids 0 --userns=false --constraint=")
    assert host.admin.get("/quotas/wiki")["Spec"] == {"Tasks": 0}


@pytest.mark.slow
def test_a_stack_is_checked_as_a_whole(host, tmp_path):
    run(host.admin, "shoal quota set blog --tasks 2")
    for query in "dry-run=1", "":
        status, text = put(host.admin, "blog", query, a=1, b=2)
        assert status == 403 and "needs 3" in text, text
    assert host.admin.ask("GET", "/stacks/blog")[0] == 404
    assert put(host.admin, "blog", "wait=1&progress=0", a=0, b=2)[0] == 201
    (tmp_path / "f").write_text(compose(a=2, b=0))
    plan = f"shoal stack plan --resolve-image never -c {tmp_path}/f blog"
    assert "allows" not in run(host.admin, plan)
    (tmp_path / "f").write_text(compose(a=2, b=1))
    assert "request 2, and this change needs 3" in run(host.admin, plan, ok=False)
    assert put(host.admin, "blog", "wait=1&progress=0", a=2, b=0)[0] == 200
    assert "needs 3" in run(host.admin, "shoal service run blog_a true", ok=False)
    assert put(host.admin, "blog", a=1, b=0)[0] == 200
    run(host.admin, "shoal quota set blog --tasks 1")
    assert put(host.admin, "blog", "prune=1", b=0)[0] == 200
    assert "needs 2" in run(host.admin, "shoal stack rollback --to 2 blog", ok=False)


@pytest.mark.slow
@pytest.mark.parametrize("client", ["shoal", "docker"])
def test_a_repeated_deployment_changes_nothing(host, client, tmp_path):
    def deploy(replicas, ok=True):
        (tmp_path / "file").write_text(compose(web=replicas))
        return run(host.admin, f"{client} stack deploy -d --resolve-image never -c {tmp_path}/file {client}", ok)

    run(host.admin, f"shoal quota set {client} --tasks 1 --default-memory 64m")
    deploy(1)
    task = running(host, f"{client}_web")
    assert "WARNING" in run(host.admin, f"shoal quota set {client} --tasks 0 --cpus 1 --default-memory 32m")
    deploy(1)
    assert "requires a CPU limit" in deploy(2, ok=False)
    assert [t["ID"] for t in host.admin.get("/tasks", service=[f"{client}_web"])] == [task["ID"]]
    assert not host.admin.get(f"/stacks/{client}").get("Drift")


@pytest.mark.slow
def test_a_token_with_a_pattern_has_one_quota_and_sees_no_other(host):
    for name in "pr-*", "pr-big", "private":
        run(host.admin, f"shoal quota set {name} --tasks 1")
    ci = host.caller("deploy", "pr-*", grants=[f"image={IMAGE.split(':')[0]}"])
    assert put(ci, "pr-1", web=1)[0] == 201
    status, text = put(ci, "pr-2", web=1)
    assert status == 403 and "quota pr-* allows 1 task" in text, text
    assert run(ci, "shoal quota ls -q").split() == ["pr-*", "pr-big"]
    assert run(host.caller("read", "pr-1"), "shoal quota ls -q") == "pr-*"
    assert ci.ask("GET", "/quotas/private")[0] == 404 and not ci.get("/quotas?stack=private")
    assert "admin" in run(ci, "shoal quota set pr-2 --tasks 9", ok=False)


@pytest.mark.slow
def test_a_required_user_namespace_reaches_every_task(host):
    if not host.admin.get("/nodes")[0]["Description"].get("UserNamespaces"):
        pytest.skip("this host cannot run containers in user namespaces")
    assert put(host.admin, "team", web=1)[0] == 201
    running(host, "team_web")
    assert "has no user namespace" in run(host.admin, "shoal quota set team --userns")
    assert "A task of team_web has no user namespace" in host.admin.remote.run(SHOAL, "status").stdout
    run(host.admin, "shoal service update --force team_web")
    for command in "task exec team_web.1", "service run team_web":
        assert int(run(host.admin, f"shoal {command} cat /proc/self/uid_map").split()[1]) > 0
    assert "requires a user namespace" in run(host.admin, "shoal service update --userns host team_web", ok=False)
    assert not host.admin.get("/problems?service=team_web")["Problems"]


@pytest.mark.slow
def test_a_token_cannot_lift_the_limits_with_unusual_numbers(host):
    def create(replicas=1, **resources):
        return ci.ask("POST", "/services/create", {
            "Name": "odd_web", "Labels": {"com.docker.stack.namespace": "odd"},
            "Mode": {"Replicated": {"Replicas": replicas}},
            "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "Command": ["sleep", "1000"], "StopSignal": "SIGKILL"},
                             "Resources": resources}})[0]

    run(host.admin, "shoal quota set odd --cpus 1 --memory 1g --default-cpus 0.1 --default-memory 64m --default-pids 9")
    ci = host.caller("deploy", "odd", grants=[f"image={IMAGE.split(':')[0]}"])
    for kind, key in itertools.product(("Limits", "Reservations"), ("NanoCPUs", "MemoryBytes")):
        for value in -1, 1, 1 << 62, (1 << 63) - 1, 1 << 63, 1 << 64:
            assert create(4, **{kind: {key: value}}) in (400, 403), (kind, key, value)
    for replicas in -1, 1 << 38, 1 << 63, (1 << 64) - 1:
        assert create(replicas) in (400, 403)
    assert create(Limits={"MemoryBytes": 64 << 20}, SwapBytes=-1) == 403
    assert create(Limits={"Pids": -1, "MemoryBytes": 0}, Reservations={"MemoryBytes": 128 << 20}) == 201
    container = running(host, "odd_web")["Status"]["ContainerStatus"]["ContainerID"]
    config = host.admin.get(f"/containers/{container}/json")["HostConfig"]
    assert [config[key] for key in ("NanoCpus", "Memory", "PidsLimit")] == [10 ** 8, 128 << 20, 9]
    assert ci.ask("POST", f"/containers/{container}/update", {"PidsLimit": -1})[0] == 403
