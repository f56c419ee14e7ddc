"""Canaries and the progress deadline on one node, with `shoal`, the docker CLI and a stack file."""

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor

import needs
import pytest
import servicelib
from enginelib import BUILD, IMAGE
from servicelib import BAD, running, shoal
from waiting import assert_stays, wait_for

pytestmark = needs.ENGINE
web = servicelib.web


def command(swarm, *args):
    done = subprocess.run([BUILD / "bin/shoal", "-H", f"unix://{swarm.sock}", *args], capture_output=True, text=True,
                          timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def deployment(swarm, name="web"):
    return json.loads(command(swarm, "service", "inspect", "-f", "{{json .Deployment}}", name))


def wanted(swarm, name="web"):
    return set(swarm.docker("service", "ps", "-q", "--filter", "desired-state=running", name).split())


def test_shoal_holds_and_promotes(swarm, web):
    old = wanted(swarm)
    sent = servicelib.inspect(swarm)["Version"]["Index"]
    done = shoal(swarm, "update", "--canary", "1", "--canary-weight", "5", "--env-add", "A=1", web)
    assert done.returncode == 0 and "shoal service promote web" in done.stdout, done
    assert deployment(swarm)["Version"] > deployment(swarm)["RequestVersion"] >= sent
    canary, = wanted(swarm) - old
    assert running(swarm) == 3 and "Running (canary)" in shoal(swarm, "ps", web).stdout
    command(swarm, "service", "promote", web)
    assert canary in wanted(swarm) and not old & wanted(swarm)
    assert deployment(swarm)["State"] == "succeeded"
    assert "it has no canaries" in shoal(swarm, "promote", web).stderr


def test_a_plan_ends_at_the_hold(swarm, web):
    plan = command(swarm, "service", "plan", "--canary", "1", "--env-add", "A=1", web)
    assert "1 created, 0 replaced, 2 unchanged" in plan and "1 of 1 canaries are ready" in plan, plan


@pytest.mark.slow
def test_a_failing_canary_is_rolled_back(swarm, web):
    old = wanted(swarm)
    assert shoal(swarm, "update", "--canary", "100%", "--update-monitor", "30s", "--args", BAD, web).returncode == 1
    result = deployment(swarm)
    assert (result["Reason"], result["ExitCode"], result["RolledBack"]) == ("task-failed", 3, True)
    wait_for("only the old tasks are left", lambda: wanted(swarm) == old)


@pytest.mark.slow
def test_docker_waits_until_a_label_promotes(swarm, web):
    old = wanted(swarm)
    with ThreadPoolExecutor() as pool:
        update = pool.submit(swarm.run, "service", "update", "--label-add", "shoal.canary=100%", "--force", web)
        wait_for("the hold", lambda: deployment(swarm)["State"] == "holding")
        assert_stays("docker waits", lambda: not update.done(), 1.5)
        swarm.docker("service", "update", "--label-add", "shoal.canary.promote=1", web)
        assert update.result().returncode == 0 and "shoal.canary.promote" in update.result().stderr
    assert running(swarm) == 2 and not old & wanted(swarm)


@pytest.mark.slow
def test_the_old_tasks_keep_their_secret_until_an_abort(swarm, web, tmp_path):
    (tmp_path / "key").write_text("key")
    swarm.docker("secret", "create", "key", str(tmp_path / "key"))
    command(swarm, "service", "update", "--secret-add", "key", web)
    old = wanted(swarm)
    command(swarm, "service", "update", "--canary", "1", "--secret-rm", "key", web)
    assert "in use" in swarm.run("secret", "rm", "key").stderr
    command(swarm, "service", "rollback", web)
    assert wanted(swarm) == old


@pytest.mark.slow
def test_a_stack_is_promoted_automatically(swarm, tmp_path):
    seen = set()
    for version in "12":
        (tmp_path / "s.yml").write_text(f"""
services:
  a:
    image: {IMAGE}
    command: sleep 100{version}
    stop_grace_period: 100ms
    deploy:
      update_config: {{monitor: 300ms}}
      labels: {{shoal.canary: 100%, shoal.canary.weight: 0, shoal.canary.auto: 1s}}
""")
        command(swarm, "stack", "deploy", "--resolve-image", "never", "--detach=false", "-c", tmp_path / "s.yml", "s")
        assert deployment(swarm, "s_a")["State"] == "succeeded" and not seen & wanted(swarm, "s_a")
        seen = wanted(swarm, "s_a")
    swarm.docker("stack", "rm", "s")


@pytest.mark.slow
def test_the_deadline_survives_docker_and_ends_its_wait(swarm, web):
    assert "Progress Deadline: 10m0s" in command(swarm, "info")
    for value, shown in ("0", "none"), ("1s", "1s"):
        assert command(swarm, "swarm", "update", "--progress-deadline", value) == "Swarm updated.\n"
        swarm.docker("swarm", "update", "--task-history-limit", "4")
        assert f"Progress Deadline: {shown}" in command(swarm, "info")
    done = swarm.run("service", "update", "--reserve-memory", "5000G", web)
    command(swarm, "swarm", "update", "--progress-deadline", "10m")
    assert done.returncode == 1 and "no progress for 1s" in done.stderr and "insufficient resources" in done.stderr
