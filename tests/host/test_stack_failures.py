"""What follows a stack's failed deployment: repeats, rollbacks, dependencies and rejected builds."""

import json
import signal
import subprocess

import clilib
import needs
import pytest
from clilib import IMAGE, SHOAL
from waiting import wait_for

pytestmark = needs.SHOALD
daemon = clilib.daemon
shoal = clilib.shoal

FAST = {"monitor": "500ms"}
SERVE = '[ "$$V" != bad ] && [ "$$(cat /build)" != bad ] && exec sleep 1000'


def service(value, image=IMAGE, after=None, labels=None, replicas=1, **update):
    return {"image": image, "command": ["sh", "-c", SERVE], "environment": {"V": value}, "stop_grace_period": "0s",
            "depends_on": after or {},
            "deploy": {"replicas": replicas, "labels": labels or {}, "update_config": {**FAST, **update},
                       "rollback_config": FAST}}


class Stack:
    def __init__(self, shoal, name):
        self.shoal, self.name = shoal, name

    def run(self, *argv, code=0, stdin=""):
        done = subprocess.run([SHOAL, "-H", self.shoal.host, *argv], input=stdin, capture_output=True, text=True,
                              timeout=90)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def deploy(self, *flags, code=0, **services):
        return self.run("stack", "deploy", "-q", "--detach=false", "--resolve-image=never", *flags, "-c", "-",
                        self.name, code=code, stdin=json.dumps({"services": services}))

    def plan(self, **services):
        return self.run("stack", "plan", "--resolve-image=never", "-c", "-", self.name,
                        stdin=json.dumps({"services": services}))

    def results(self):
        return self.shoal.lines("stack", "history", self.name, "--format", "{{.Result}}")[::-1]

    def containers(self, name):
        return sorted(self.shoal.lines("ps", "-q", "-f", f"label=com.docker.swarm.service.name={self.name}_{name}"))

    def serves(self, name, what="echo $V"):
        return [self.shoal("exec", c, "sh", "-c", what).strip() for c in self.containers(name)]


@pytest.fixture(scope="module")
def swarm(shoal):
    shoal("swarm", "init", "--advertise-addr", "127.0.0.1")
    return shoal


@pytest.fixture
def stack(swarm, request):
    made = Stack(swarm, "s" + str(request.node.location[1]))
    yield made
    swarm("stack", "rm", made.name)


def test_a_failure_returns_the_whole_stack_to_its_last_good_version(stack):
    stack.deploy(web=service("1"), worker=service("1"))
    said = stack.deploy("--rollback-on-failure", web=service("bad"), worker=service("2"), extra=service("2"), code=1)
    assert "the stack was rolled back to version 1" in said
    assert stack.results() == ["succeeded", "rolled-back", "succeeded"]
    assert stack.serves("web") == stack.serves("worker") == ["1"]
    assert "extra" not in stack.run("stack", "services", stack.name)
    assert f"{stack.name}_web exited with status 1" in stack.run("stack", "history", stack.name)
    assert f"{stack.name}_web: update paused" in stack.run("stack", "history", "--format={{.Message}}", stack.name)
    assert "was rolled back with its stack" in stack.run("status", f"{stack.name}_web")


@pytest.mark.slow
def test_a_rollback_on_failure_obeys_the_quota_and_reports_its_refusal(stack):
    assert "will not be rolled back" in stack.deploy("--rollback-on-failure", web=service("1"))
    stack.deploy("--rollback-on-failure", web=service("2"), side=service("2"))
    stack.run("quota", "set", "--tasks", "1", stack.name)
    said = stack.deploy("--rollback-on-failure", "--prune", web=service("bad"), code=1)
    assert "the stack was not rolled back" in said and "quota" in said
    assert stack.results() == ["succeeded", "succeeded", "failed"]
    stack.run("quota", "rm", stack.name)
    assert "rolled back to version 2" in stack.deploy("--rollback-on-failure", web=service("bad"), code=1)
    assert stack.serves("web") == stack.serves("side") == ["2"]


@pytest.mark.slow
def test_a_stack_succeeds_after_its_migration_and_its_api_have_each_failed_once(stack):
    def failing_once(value, then, **more):
        script = f"echo $$V >>/data/log; [ $$V = 1 -o $$(grep -c $$V /data/log) -gt 1 ] || exit 1; {then}"
        return {**service(value, **more), "command": ["sh", "-c", script], "restart": "on-failure"}

    def release(value):
        return {"migrate": {**failing_once(value, "true"), "volumes": [f"{stack.name}_migrate:/data"]},
                "api": {**failing_once(value, "exec sleep 1000",
                                       after={"migrate": {"condition": "service_completed_successfully"}}),
                        "volumes": [f"{stack.name}_api:/data"]},
                "web": service(value, after=["api"], replicas=2)}

    def deploy(value, code):
        volumes = {f"{stack.name}_{name}": {"name": f"{stack.name}_{name}"} for name in ("migrate", "api")}
        stack.run("stack", "deploy", "-q", "--detach=false", "--resolve-image=never", "-c", "-", stack.name, code=code,
                  stdin=json.dumps({"services": release(value), "volumes": volumes}))

    deploy("1", 0)
    deploy("2", 1)
    wait_for("the stack succeeds", lambda: stack.results() == ["succeeded"] * 2, seconds=90,
             show=lambda: stack.run("stack", "ps", stack.name))
    assert stack.serves("web") == ["2", "2"]
    for name in ("migrate", "api"):
        log = stack.shoal.lines("run", "--rm", "-v", f"{stack.name}_{name}:/data", IMAGE, "cat", "/data/log")
        assert log == ["1", "2", "2"]
    assert "paused" not in stack.run("status", f"{stack.name}_api")


@pytest.mark.slow
def test_repeating_a_failed_deployment_changes_nothing(stack):
    stack.deploy(web=service("1", replicas=3), other=service("1"))
    stack.deploy(web=service("bad", replicas=3), other=service("1"), code=1)
    paused = stack.run("service", "inspect", "-f", "{{.UpdateStatus.StartedAt}}", f"{stack.name}_web")
    for _ in range(2):
        said = stack.deploy(web=service("bad", replicas=3), other=service("1"), code=1)
        assert "update paused" in said and f"`shoal service update {stack.name}_web`" in said
    said = stack.deploy(web=service("bad", replicas=3), other=service("2"))
    assert f"`shoal service update {stack.name}_web`" in said
    assert stack.run("service", "inspect", "-f", "{{.UpdateStatus.StartedAt}}", f"{stack.name}_web") == paused
    assert stack.results() == ["succeeded", "failed", "succeeded"]
    assert "Returning to version 1" in stack.run("stack", "rollback", "-q", stack.name)
    assert "nothing was changed" in stack.run("stack", "rollback", "-q", stack.name, code=1)
    assert stack.serves("web") == ["1"] * 3 and len(stack.results()) == 4


@pytest.mark.slow
def test_a_dependent_waits_for_held_canaries_and_resumes_after_their_failure(stack):
    def deploy(api, web, **more):
        return stack.deploy(api=service(api, labels={"shoal.canary": "1"}),
                            web=service(web, after={"api": {"condition": "service_started"}}), **more)

    deploy("1", "1")
    assert f"waits until the canaries of {stack.name}_api are promoted" in deploy("2", "2")
    assert stack.results() == ["succeeded", "holding"]
    stack.run("service", "rollback", "-q", f"{stack.name}_api")
    wait_for("web has failed", lambda: "dependency-failed" in stack.run("service", "inspect", f"{stack.name}_web"))
    assert stack.results() == ["succeeded", "rolled-back"] and stack.serves("web") == ["1"]
    deploy("3", "2")
    stack.run("service", "promote", "-q", f"{stack.name}_api")
    wait_for("the version has succeeded", lambda: stack.results()[-1] == "succeeded", show=stack.results)
    assert stack.serves("web") == ["2"]


@pytest.mark.slow
def test_an_update_that_waits_warns_that_its_old_port_closes(stack):
    def deploy(version, port):
        return stack.deploy(api=service(version), web={**service(version, after=["api"]), "ports": [f"{port}:80"]})

    deploy("1", 18471)
    assert "closes at once" not in deploy("2", 18471)
    assert "port 18471 of service" in deploy("3", 18472)


@pytest.mark.slow
def test_a_rollback_neither_runs_nor_blames_a_migration(stack):
    def deploy(migration, web, **more):
        job = {"image": IMAGE, "command": ["sh", "-c", f"[ {migration} != bad ]"]}
        return stack.deploy(migrate=job, **more,
                            web=service(web, after={"migrate": {"condition": "service_completed_successfully"}}))

    def runs():
        return json.loads(stack.run("service", "inspect", f"{stack.name}_migrate"))[0]["JobStatus"]["JobIteration"]

    deploy("1", "1")
    deploy("bad", "2", code=1)
    before = runs()
    assert f"--force {stack.name}_migrate" in stack.run("stack", "rollback", "-q", stack.name)
    assert stack.results() == ["succeeded", "rolled-back", "succeeded"] and runs() == before
    deploy("1", "3")
    assert stack.serves("web") == ["3"] and runs() == before
    deploy("2", "2")
    assert runs() != before
    stack.run("stack", "rollback", "-q", stack.name)
    before = runs()
    deploy("1", "hotfix")
    assert stack.serves("web") == ["hotfix"] and runs() == before
    assert stack.results()[-1] == "succeeded"


@pytest.mark.slow
def test_a_rejected_build_returns_only_when_it_is_tagged_again(stack, tmp_path):
    def build(text):
        (tmp_path / "build").write_text(text)
        (tmp_path / "Dockerfile").write_text(f"FROM {IMAGE}\nCOPY build /\n")
        return stack.shoal("build", "-q", "-t", tag, str(tmp_path)).strip()

    def web(value):
        return {"web": service(value, tag, failure_action="rollback")}

    tag, name = "localhost/app:1", f"{stack.name}_web"
    build("good")
    stack.deploy(**web("1"))
    build("bad")
    stack.deploy(**web("1"), code=1)
    assert "the same files and build have failed as version 2" in stack.deploy(**web("1"), code=1)
    buggy = build("buggy")
    assert buggy in stack.plan(**web("1"))
    stack.deploy(**web("1"))
    stack.run("stack", "rollback", "-q", stack.name)
    assert stack.results() == ["succeeded", "rolled-back", "succeeded", "succeeded"]

    assert buggy not in stack.run("service", "plan", "--force", name)
    assert "was rolled back" in stack.run("service", "update", "-q", "--force", name)
    stack.deploy(**web("1"))
    stack.deploy(**web("2"))
    assert stack.serves("web", "echo $V $(cat /build)") == ["2 good"]

    stack.run("tag", tag, tag)
    plan = stack.run("service", "plan", "--force", name)
    assert buggy in plan and f"of stack {stack.name}, which was rolled back" in plan
    stack.deploy(**web("2"))
    assert stack.serves("web", "cat /build") == ["buggy"]


@pytest.mark.slow
def test_a_return_to_earlier_settings_reports_no_new_image(stack):
    for value in "1", "2":
        stack.deploy(web=service(value))
    said = stack.run("stack", "rollback", stack.name)
    assert said.startswith("Returning to version 1\nUpdating service")
    assert f"Changed {stack.name}_web: Env.V\n" in said
    assert f"Changed {stack.name}_web: Env.V\n" in stack.run(
        "stack", "deploy", "--resolve-image=never", "-c", "-", stack.name,
        stdin=json.dumps({"services": {"web": service("2")}}))


def notes(stack):
    return stack.shoal.lines("stack", "history", stack.name, "--format", "{{.Version}} {{.Note}}")[::-1]


def test_a_rollback_undoes_only_the_last_update_of_a_service(stack):
    web = f"{stack.name}_web"
    stack.deploy(web=service("1"), side=service("1"))
    for value in "2", "3":
        stack.run("service", "update", "-q", "--env-add", f"V={value}", web)
        stack.run("service", "scale", "-d", f"{stack.name}_side={value}")
    assert notes(stack)[1:] == [f"2 update of {web}", f"3 update of {web}"]
    assert stack.results() == ["succeeded"] * 3
    exported = stack.run("stack", "export", stack.name)
    assert '"V": "1"' in exported and f"the service {web} differs from the source" in exported
    stack.run("stack", "rollback", "-q", stack.name)
    assert stack.serves("web") == ["2"]
    assert notes(stack)[3:] == ["4 rollback to 2"]


@pytest.mark.slow
def test_a_stack_has_one_current_version_and_any_version_can_be_exported(stack):
    web = f"{stack.name}_web"
    for side in "12":
        stack.deploy(web=service("1"), side=service(side, replicas=0))
    stack.run("service", "update", "-q", "--env-add", "V=2", web)
    assert stack.shoal.lines("service", "history", "--format", "{{.Version}} {{.StackVersion}}", web) == ["2 3", "1 1"]
    assert "STACK VERSION" in stack.run("service", "history", web)
    assert "--generate" in stack.run("stack", "export", "--version=3", stack.name, code=1)
    old, new = (stack.run("stack", "export", "--generate", f"--version={n}", stack.name).splitlines() for n in (2, 3))
    assert [line.strip() for line in old if line not in new] == ['V: "1"']
    stack.deploy(web=service("bad", failure_action="rollback"), side=service("2", replicas=0), code=1)
    assert notes(stack)[2] == f"3 current again; update of {web}"


@pytest.mark.slow
def test_a_rollback_shows_its_plan_and_keeps_the_scale(stack):
    web = f"{stack.name}_web"
    stack.deploy(web=service("1"))
    stack.run("service", "scale", f"{web}=0")
    stack.deploy(web=service("2", replicas=2), side=service("1"))
    plan = stack.run("stack", "rollback", "--dry-run", stack.name)
    assert "would return to version 1" in plan and "~ Env.V: 2 -> 1" in plan and f"{stack.name}_side: remove" in plan
    assert plan.count("keeps its current number of replicas, 2") == 1
    assert stack.results() == ["succeeded"] * 2 and stack.serves("web") == ["2", "2"]
    index = plan.split("--check-index ")[1].split()[0]
    stack.run("stack", "rollback", "-q", "--check-index", index, stack.name)
    assert stack.serves("web") == ["1", "1"]


@pytest.mark.slow
def test_a_service_that_stays_paused_neither_fails_nor_joins_later_deployments(stack):
    side = f"{stack.name}_side"
    stack.deploy(web=service("1"), side=service("1"))
    stack.deploy(web=service("1"), side=service("bad"), code=1)
    said = stack.deploy("--rollback-on-failure", web=service("2"), side=service("bad"))
    assert f"the update of service {side} has failed and stays paused" in said
    said = stack.deploy("--rollback-on-failure", web=service("bad"), side=service("bad"), code=1)
    assert "the stack was rolled back to version 3" in said
    assert stack.results() == ["succeeded", "failed", "succeeded", "rolled-back", "succeeded"]
    assert stack.serves("web") == ["2"]
    assert json.loads(stack.shoal("service", "inspect", side))[0]["UpdateStatus"]["State"] == "paused"


@pytest.mark.slow
def test_an_interrupted_wait_exits_with_130_and_the_deployment_continues(stack, tmp_path):
    (tmp_path / "c.yml").write_text(json.dumps({"services": {"web": service("1", monitor="1h")}}))
    with subprocess.Popen([SHOAL, "-H", stack.shoal.host, "stack", "deploy", "--resolve-image=never", "-c",
                           tmp_path / "c.yml", "--rollback-on-failure", stack.name],
                          stdout=subprocess.PIPE, text=True) as client:
        try:
            assert any("overall progress" in line for line in client.stdout)
            client.send_signal(signal.SIGINT)
            assert "continuing in background" in client.communicate(timeout=60)[0] and client.returncode == 130
        finally:
            client.kill()
    wait_for("the task runs", lambda: stack.containers("web"))


@pytest.mark.slow
def test_a_rollback_names_its_version_and_a_secret_of_another_name(stack, tmp_path):
    web = f"{stack.name}_web"
    (tmp_path / "key").write_text("value")
    for name in "k_v1", "k_v2":
        file = {"services": {"web": {**service("1", replicas=0), "secrets": ["k"]}},
                "secrets": {"k": {"file": str(tmp_path / "key"), "name": name}}}
        stack.run("stack", "deploy", "--resolve-image=never", "-c", "-", stack.name, stdin=json.dumps(file))
    warning = f"service {web} gets the earlier secret k_v1 in place of k_v2, as the file k;"
    assert stack.run("stack", "rollback", "--dry-run", stack.name).count(warning) == 1
    assert warning in stack.run("service", "plan", "--rollback", web)
    assert warning in stack.run("stack", "rollback", stack.name)
    assert "Returning to version 2 of the service (version 2 of its stack)" in stack.run("service", "rollback", web)


@pytest.mark.slow
def test_a_repeated_deployment_fails_while_the_tasks_keep_crashing(stack):
    def deploy(code, **others):
        file = json.dumps({"services": {"web": web, **others}})
        return stack.run("stack", "deploy", "--resolve-image=never", "-c", "-", stack.name, code=code, stdin=file)

    web = {**service("1"), "command": ["sh", "-c", "sleep 4; exit 1"]}
    web["deploy"]["restart_policy"] = {"delay": "100ms"}
    deploy(0)
    wait_for("the crash loop", lambda: "keep failing" in subprocess.run(
        [SHOAL, "-H", stack.shoal.host, "status"], capture_output=True, text=True, timeout=60).stdout, seconds=90)
    said = deploy(1)
    assert "its tasks keep failing" in said and "verify: Service" not in said
    assert f"{stack.name}_web: not verified" in deploy(0, side=service("1", replicas=0))
    web["deploy"]["labels"] = {"commit": "2"}
    assert "its tasks keep failing" in deploy(1)
    assert "not verified" in stack.run("service", "update", "--label-add", "commit=3", f"{stack.name}_web")
