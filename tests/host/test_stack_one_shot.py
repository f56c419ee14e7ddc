"""Dependencies on one-shot services, written as for `docker compose up`."""

import clilib
import needs
import pytest
from clilib import IMAGE
from waiting import wait_for

pytestmark = needs.SHOALD
daemon = clilib.daemon
shoal = clilib.shoal

FILE = """
services:
  web:
    image: {image}
    command: sh -c 'echo web{version} >>/x/log; exec sleep 1000'
    stop_grace_period: 0s
    volumes: ['{dir}:/x']
    depends_on: {{init: {{condition: service_completed_successfully}}}}
    deploy: {{update_config: {{monitor: 1ms}}}}
  init:
    image: {image}
    command: sh -c 'echo init{version} >>/x/log; test ! -e /x/broken'
    volumes: ['{dir}:/x']
    {more}
"""


@pytest.fixture(scope="module")
def swarm(shoal):
    shoal("swarm", "init", "--advertise-addr", "127.0.0.1")
    return shoal


@pytest.fixture
def deploy(swarm, tmp_path):
    """Deploys the file, and waits until the tasks have written the expected words."""
    def run(version, more, expected, code=0):
        swarm("stack", "deploy", "-c", "-", "--resolve-image=never", "--detach=false", tmp_path.name,
              stdin=FILE.format(image=IMAGE, dir=tmp_path, version=version, more=more), code=code)
        wait_for(expected, lambda: log.read_text().split() == expected.split(), show=log.read_text)

    log = tmp_path / "log"
    log.touch()
    yield run
    swarm("stack", "rm", tmp_path.name)


@pytest.mark.parametrize("more", ["", *(pytest.param(more, marks=pytest.mark.slow) for more in (
    'restart: "no"', "restart: on-failure", "healthcheck: {test: 'false'}", "deploy: {update_config: {delay: 1s}}"))])
def test_a_one_shot_runs_once_for_each_version(deploy, more):
    deploy(1, more, "init1 web1")
    deploy(1, more, "init1 web1")
    deploy(2, more, "init1 web1 init2 web2")


@pytest.mark.slow
def test_a_failure_ends_the_deployment_and_the_next_one_retries(deploy, tmp_path):
    (tmp_path / "broken").touch()
    deploy(1, "", "init1", code=1)
    (tmp_path / "broken").unlink()
    deploy(1, "", "init1 init1 web1")


@pytest.mark.slow
def test_an_existing_replicated_service_keeps_its_mode(deploy):
    deploy(1, "deploy: {mode: replicated, restart_policy: {condition: none}}", "init1 web1")
    deploy(1, "", "init1 web1")
    deploy(2, "", "init1 web1 init2 web2")


@pytest.mark.slow
def test_an_existing_replicated_service_keeps_its_update_config(deploy, swarm, tmp_path):
    deploy(1, "deploy: {mode: replicated, restart_policy: {condition: none}}", "init1 web1")
    deploy(2, "deploy: {update_config: {failure_action: continue}}", "init1 web1 init2 web2")
    action = swarm("service", "inspect", "-f", "{{.Spec.UpdateConfig.FailureAction}}", f"{tmp_path.name}_init")
    assert action.strip() == "continue"
    (tmp_path / "broken").touch()
    deploy(3, "", "init1 web1 init2 web2 init3", code=1)
