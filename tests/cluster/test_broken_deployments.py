"""
Breaks a deployment in many ways, and checks the exit status, the message, `shoal status` and the web UI for each.

All cases are deployed once, side by side, each as a stack with the service "app". The command has no deadline of its
own, except for jobs, so the verdict is that of the managers.
"""

import json
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import pytest
from browserlib import Browser, in_hub, own_socket, shoal_ui
from deploylib import IDLE, deploy, service, shoal, succeeds
from swarmlib import IMAGE
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 0)]


class Case(NamedTuple):
    broken: dict
    reason: str
    texts: list  # in the command's message
    before: dict = None  # the working version that is deployed first
    critical: bool = True
    flags: tuple = ()


def app(script=IDLE, update=None, deploy=None, **keys):
    """Returns a service whose tasks fail well within its monitor period, even on a busy host."""
    return service(script, {"monitor": "15s", **(update or {})}, {"restart_policy": {"delay": "10s"}, **(deploy or {})},
                   **keys)


def job(script, **settings):
    return {"image": IMAGE, "command": ["sh", "-c", script], "deploy": {"mode": "replicated-job", **settings}}


GOOD = service()
ONCE = {"restart_policy": {"condition": "none"}}
NOWHERE = {"placement": {"constraints": ["node.labels.absent==yes"]}}
HUGE = {"resources": {"reservations": {"memory": "9000g"}}}
FIRST = {"order": "start-first"}
BACK = {**FIRST, "failure_action": "rollback"}
SOON = {"interval": "1s", "retries": 1}
SICK = {**SOON, "test": "echo database is away; exit 1"}
ABSENT = "127.0.0.1:9/absent:1"  # nothing listens there in the node's network namespace
HOST_PORT = [{"target": 80, "published": 8099, "mode": "host"}]
CLOSED = "| nothing listens on"
CANARY = {"labels": {"shoal.canary": "1"}}

CASES = {
    "crash-loop": Case(app("echo DB_URL is unset >&2; exit 3"), "exited", ["Exit status: 3", "| DB_URL is unset"]),
    "no-restart": Case(app("seq 99; exit 4", deploy=ONCE), "exited", ["Exit status: 4", "lines:\n    | 80\n", "| 99"]),
    "control-codes": Case(app(r"printf '\033[2Jgone\a\342\200\256'; exit 5", deploy=ONCE), "exited",
                          [r"| \x1b[2Jgone"]),
    "terminal": Case(app("echo on a tty; exit 6", deploy=ONCE, tty=True), "exited", ["| on a tty\n"]),
    "no-log": Case(app("exit 7", deploy=ONCE, logging={"driver": "none"}), "exited", ["Exit status: 7", "Log:"]),
    "exits-at-once": Case(app("echo forked"), "completed", ["Exit status: 0", "| forked"], critical=False),
    "missing-image": Case(app(image=ABSENT), "image", [ABSENT]),
    "missing-command": Case(app(command=["/missing"]), "command", ["/missing"]),
    "missing-user": Case(app(user="nobody-here"), "start-failed", ["nobody-here"]),
    "missing-bind": Case(app(volumes=[{"type": "bind", "source": "/absent/images", "target": "/x"}]), "mount",
                         ["/absent/images"]),
    "out-of-memory": Case(app("exec tail /dev/zero", deploy={**ONCE, "resources": {"limits": {"memory": "8m"}}}),
                          "out-of-memory", ["Exit status: 137"]),
    "unhealthy": Case(app(healthcheck=SICK), "unhealthy", ["| database is away"]),
    "never-healthy": Case(app(healthcheck={**SICK, "start_period": "1h"}), "health-pending", ["| database is away"]),
    "http-probe": Case(app(healthcheck=SOON, labels={"shoal.health.http": "81/up"}), "unhealthy", [CLOSED]),
    "never-ready": Case(app(healthcheck=SOON, labels={"shoal.ready.tcp": "81"}), "unready", [CLOSED]),
    "constraint": Case(app(deploy=NOWHERE), "constraints", ["constraints not satisfied"]),
    "reservation": Case(app(deploy=HUGE), "insufficient-resources", ["insufficient resources"]),
    "replica-limit": Case(app(deploy={"replicas": 2, "placement": {"max_replicas_per_node": 1}}), "replica-limit",
                          ["max replicas"], critical=False),
    "affinity": Case(app(deploy={"labels": {"shoal.placement.with": "absent"}}), "affinity", ["affinity_absent not"]),
    "dependency": Case(app(deploy={"labels": {"shoal.depends_on": "absent:service_started"}}), "dependency",
                       ["for absent"]),
    "global-crash": Case(app("exit 8", deploy={"mode": "global"}), "exited", ["Exit status: 8"]),
    "job-fails": Case(job("echo bad SQL; exit 9", **ONCE), "exited", ["Exit status: 9", "| bad SQL"]),
    "global-job-fails": Case(job("exit 10", mode="global-job", **ONCE), "exited", ["Exit status: 10"]),
    "job-blocked": Case(job("true", **NOWHERE), "constraints", ["no progress"], critical=False,
                        flags=("--converge-deadline=15s",)),
    "update-pauses": Case(app("echo v2; exit 11"), "exited", ["update paused", "Exit status: 11", "| v2"], GOOD),
    "update-continues": Case(app("exit 12", {"failure_action": "continue"}), "exited", ["Exit status: 12"], GOOD),
    "update-rolls-back": Case(app("echo v2; exit 13", BACK), "exited", ["rolled back", "Exit status: 13", "| v2"],
                              GOOD, False),
    "update-image": Case(app(update=BACK, image=ABSENT), "image", ["rolled back", ABSENT], GOOD, False),
    "update-unhealthy": Case(app(update=BACK, healthcheck=SICK), "unhealthy", ["| database is away"], GOOD, False),
    "update-fits-nowhere": Case(app(update=BACK, deploy=HUGE), "insufficient-resources",
                                ["rolled back", "insufficient resources"], GOOD, False),
    "update-host-port": Case(app(f"httpd; : v2; {IDLE}", FIRST, ports=HOST_PORT), "port-in-use", ["update paused"],
                             service(f"httpd; {IDLE}", ports=HOST_PORT)),
    "canary-crashes": Case(app("echo v2; exit 14", deploy=CANARY), "exited", ["rolled back", "Exit status: 14", "| v2"],
                           GOOD, False),
    "canary-unready": Case(app(deploy=CANARY, healthcheck=SOON, labels={"shoal.ready.tcp": "81"}), "unready",
                           ["rolled back", CLOSED], GOOD, False),
}
OVERVIEW = "location.hash = '#/?more=1'"  # with all problems
each_case = pytest.mark.parametrize("name", CASES)


@pytest.fixture(scope="module", autouse=True)
def results(shared_swarm):
    def prepare(name):
        return CASES[name].before and succeeds(deploy(shared_swarm, name, {"app": CASES[name].before}))

    def attempt(name):
        return name, deploy(shared_swarm, name, {"app": CASES[name].broken}, *CASES[name].flags)

    with ThreadPoolExecutor(len(CASES)) as pool:
        list(pool.map(prepare, CASES))
        succeeds(shoal(shared_swarm, "swarm", "update", "--progress-deadline=30s"))
        return dict(pool.map(attempt, CASES))


@pytest.fixture(scope="module")
def page(shared_swarm, tmp_path_factory):
    with in_hub(shared_swarm), shoal_ui(*own_socket(shared_swarm)) as ui:
        with Browser(tmp_path_factory.mktemp("browser")) as browser:
            browser.driver.get(ui.stdout.readline())
            browser.sees("Live")
            browser.run(OVERVIEW)
            yield browser


def problems(swarm, name):
    return swarm.get("m1", f"/problems?service={name}_app")["Problems"]


@each_case
def test_the_command_fails_and_names_the_cause(results, name):
    done, case = results[name], CASES[name]
    assert done.returncode == 1, done.stdout
    for text in f"{name}_app: ", f"Reason:      {case.reason}\n", *case.texts:
        assert text in done.stderr, done.stderr
    assert (done.stdout + done.stderr).replace("\n", "").isprintable()


@each_case
def test_status_names_the_cause(swarm, name):
    def listed():
        done = shoal(swarm, "status", f"{name}_app")
        return done.returncode == CASES[name].critical and f", {CASES[name].reason}]" in done.stdout

    wait_for("the problem", listed, show=lambda: json.dumps(problems(swarm, name)))


@each_case
def test_the_overview_names_the_cause(swarm, page, name):
    def shown():
        text = page.text()
        return any(p.get("Reason") == CASES[name].reason and p["Title"] in text
                   and p["Advice"].replace("`", "") in text
                   for p in problems(swarm, name))

    wait_for("the problem", shown, show=page.text)


def test_a_job_that_has_not_run_yet_shows_its_schedule(swarm, page):
    succeeds(deploy(swarm, "leap", {"app": job("true", labels={"shoal.cron": "0 0 29 2 *"})}))
    assert not problems(swarm, "leap")
    page.run("location.hash = '#/services/' + arguments[0]", swarm.get("m1", "/services/leap_app")["ID"])
    page.sees("not run yet", "0 0 29 2 * (UTC)", "Next run")
    page.run(OVERVIEW)
