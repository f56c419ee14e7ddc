"""
Breaks a deployment in many ways, and checks the exit status, the message, `shoal status` and the web UI for each.

All cases are deployed once, side by side, each as a stack with the service "app". The command has no deadline of its
own, except for jobs, so the verdict is that of the managers. Every service but a job has a route, on which a
visitor keeps sending requests.
"""

import collections
import json
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import pytest
from browserlib import Browser, in_hub, own_socket, shoal_ui
from deploylib import IDLE, deploy, service, shoal, succeeds
from proxylib import answer_with, enable, status_of
from swarmlib import IMAGE
from waiting import check_latency, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 0)]

LISTEN = f"mkdir -p /www; echo >/www/index.html; httpd -h /www; {IDLE}"
OUTAGE_S = 30  # of mostly failing requests, after which the cause must be listed


class Case(NamedTuple):
    broken: dict
    reason: str
    texts: list  # in the command's message
    before: dict = None  # the working version that is deployed first
    critical: bool = True
    flags: tuple = ()
    serves: bool = False  # most requests still succeed
    deploys: bool = False  # only requests show the fault


def app(script=LISTEN, update=None, deploy=None, **keys):
    """Returns a service whose tasks fail well within its monitor period, even on a busy host."""
    return service(script, {"monitor": "15s", **(update or {})}, {"restart_policy": {"delay": "10s"}, **(deploy or {})},
                   **keys)


def job(script, **settings):
    return {"image": IMAGE, "command": ["sh", "-c", script], "deploy": {"mode": "replicated-job", **settings}}


def is_job(spec):
    return spec["deploy"].get("mode", "").endswith("job")


def routed(name, spec):
    """Adds a route to port 80, unless it is a job. A label that is None is left out."""
    if is_job(spec):
        return {"app": spec}
    labels = {"shoal.http.host": f"{name}.test", "shoal.http.port": "80", "shoal.http.https": "off",
              **spec["deploy"].get("labels", {})}
    return {"app": {**spec, "deploy": {**spec["deploy"], "labels": {k: v for k, v in labels.items() if v}}}}


GOOD = service(LISTEN)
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
AUTO_CANARY = {"labels": {"shoal.canary": "1", "shoal.canary.auto": "1m"}}
PATIENT = {"labels": {"shoal.update.deadline": "10m"}}  # so that only the route can fail it
NO_PORT = {"labels": {"shoal.http.port": None}}
LOOPBACK = f"httpd -p 127.0.0.1:80; {IDLE}"
ONLY_LOOPBACK = "listens on port 80 only at 127.0.0.1"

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
                          ["max replicas"], critical=False, serves=True),
    "affinity": Case(app(deploy={"labels": {"shoal.placement.with": "absent"}}), "affinity", ["affinity_absent not"]),
    "dependency": Case(app(deploy={"labels": {"shoal.depends_on": "absent:service_started"}}), "dependency",
                       ["for absent"]),
    "global-crash": Case(app("exit 8", deploy={"mode": "global"}), "exited", ["Exit status: 8"]),
    "job-fails": Case(job("echo bad SQL; exit 9", **ONCE), "exited", ["Exit status: 9", "| bad SQL"]),
    "global-job-fails": Case(job("exit 10", mode="global-job", **ONCE), "exited", ["Exit status: 10"]),
    "job-blocked": Case(job("true", **NOWHERE), "constraints", ["no progress"], critical=False,
                        flags=("--converge-deadline=15s",)),
    "update-pauses": Case(app("echo v2; exit 11"), "exited", ["update paused", "Exit status: 11", "| v2"], GOOD,
                          serves=True),
    "update-continues": Case(app("exit 12", {"failure_action": "continue"}), "exited", ["Exit status: 12"], GOOD),
    "update-rolls-back": Case(app("echo v2; exit 13", BACK), "exited", ["rolled back", "Exit status: 13", "| v2"],
                              GOOD, False, serves=True),
    "update-image": Case(app(update=BACK, image=ABSENT), "image", ["rolled back", ABSENT], GOOD, False, serves=True),
    "update-unhealthy": Case(app(update=BACK, healthcheck=SICK), "unhealthy", ["| database is away"], GOOD, False,
                             serves=True),
    "update-fits-nowhere": Case(app(update=BACK, deploy=HUGE), "insufficient-resources",
                                ["rolled back", "insufficient resources"], GOOD, False, serves=True),
    "update-host-port": Case(app(f"httpd; : v2; {IDLE}", FIRST, ports=HOST_PORT), "port-in-use", ["update paused"],
                             service(LISTEN, ports=HOST_PORT), serves=True),
    "canary-crashes": Case(app("echo v2; exit 14", deploy=CANARY), "exited", ["rolled back", "Exit status: 14", "| v2"],
                           GOOD, False, serves=True),
    "canary-unready": Case(app(deploy=CANARY, healthcheck=SOON, labels={"shoal.ready.tcp": "81"}), "unready",
                           ["rolled back", CLOSED], GOOD, False, serves=True),
    "never-listens": Case(app(IDLE), "not-listening", ["Error:       nothing listens on the route's port 80"]),
    "loopback": Case(app(LOOPBACK, deploy=PATIENT), "unreachable", ["cannot reach", ONLY_LOOPBACK]),
    "no-port": Case(app(deploy=NO_PORT), "unreachable", ["exposes no TCP port"]),
    "update-loopback": Case(app(LOOPBACK, BACK, PATIENT, labels={"shoal.ready.tcp": "80"}), "unreachable",
                            ["rolled back", ONLY_LOOPBACK], GOOD, False, serves=True),
    "update-other-port": Case(app(f"httpd -p 3000; {IDLE}", FIRST), "not-listening",
                              ["update paused", "on port 3000, but not on the route's port 80"], GOOD, serves=True),
    "update-no-port": Case(app(f": v2; {LISTEN}", deploy=NO_PORT), "unreachable",
                           ["update paused", "exposes no TCP port"], GOOD, serves=True),
    "canary-errors": Case(app(answer_with(500), deploy=AUTO_CANARY), "server-errors",
                          ["rolled back", "the canaries have failed", "the stable tasks 0 of"], GOOD, False,
                          serves=True),
    "server-errors": Case(service(answer_with(500)), "server-errors", [], GOOD, deploys=True),
    "no-response": Case(service(answer_with(200, "sleep 3"), deploy={"labels": {"shoal.http.timeout": "1s"}}),
                        "no-response", [], deploys=True),
    "stops-listening": Case(service(f"timeout 20 httpd -f; {IDLE}"), "no-connection", [], deploys=True),
}
SITES = [name for name, case in CASES.items() if not is_job(case.broken)]
OVERVIEW = "location.hash = '#/?more=1'"  # with all problems
each_case = pytest.mark.parametrize("name", CASES)


class Visitors:
    """Requests each site about twice a second, and notes when a cause is first listed for it."""

    def __init__(self, swarm):
        self.swarm, self.done = swarm, threading.Event()
        self.requests = collections.defaultdict(list)  # (time, whether it has failed)
        self.explained = {}

    def visit(self, name):
        # timing: the pace of a visitor
        while not self.done.wait(0.5):
            status = status_of(self.swarm, "m1", f"{name}.test")
            if status != 404 or self.requests[name]:  # until then, the proxy does not have the route
                self.requests[name].append((time.monotonic(), status >= 500))

    def watch(self):
        # timing: the resolution of the measurement
        while not self.done.wait(1):
            for problem in self.swarm.get("m1", "/problems")["Problems"]:
                if problem.get("Reason") and problem["Severity"] == "critical":
                    self.explained.setdefault(problem["Name"], time.monotonic())

    def mostly_fail(self, name, end):
        recent = [failed for at, failed in list(self.requests[name]) if end - OUTAGE_S <= at <= end]
        return 2 * sum(recent) > len(recent)

    def first_failure(self, name):
        return next(at for at, failed in self.requests[name] if failed)


@pytest.fixture(scope="module")
def visitors(shared_swarm):
    def prepare(name):
        return CASES[name].before and succeeds(deploy(shared_swarm, name, routed(name, CASES[name].before)))

    enable(shared_swarm)
    crowd = Visitors(shared_swarm)
    with ThreadPoolExecutor(len(CASES) + 1) as pool:
        list(pool.map(prepare, CASES))
        running = [pool.submit(crowd.watch), *(pool.submit(crowd.visit, name) for name in SITES)]
        yield crowd
        crowd.done.set()
    for each in running:
        each.result()


@pytest.fixture(scope="module", autouse=True)
def results(shared_swarm, visitors):
    def attempt(name):
        return name, deploy(shared_swarm, name, routed(name, CASES[name].broken), *CASES[name].flags)

    succeeds(shoal(shared_swarm, "swarm", "update", "--progress-deadline=30s"))
    with ThreadPoolExecutor(len(CASES)) as pool:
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


@pytest.mark.parametrize("name", [name for name, case in CASES.items() if not case.deploys])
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
        critical = [p["Code"] for p in problems(swarm, name) if p["Severity"] == "critical"]
        own = any(code != "route-failing" or case.deploys for code in critical)
        return (own == case.critical and done.returncode == (case.critical or (name in SITES and not case.serves))
                and f", {case.reason}]" in done.stdout)

    case = CASES[name]
    wait_for("the problem", listed, show=lambda: json.dumps(problems(swarm, name)))


@pytest.mark.parametrize("name", SITES)
def test_status_names_a_cause_whenever_most_requests_fail(swarm, visitors, name):
    requests = visitors.requests[name]
    wait_for("enough requests", lambda: requests and requests[-1][0] - requests[0][0] > OUTAGE_S, 2 * OUTAGE_S)
    if name == "update-pauses":  # Its only slot retries the new version first.
        wait_for("the last good version", lambda: not visitors.mostly_fail(name, requests[-1][0]), 90)
    if CASES[name].serves:
        assert not visitors.mostly_fail(name, requests[-1][0])
        wait_for("the route to count as working", lambda: "route-failing" not in str(problems(swarm, name)))
        return
    wait_for("most requests to fail", lambda: visitors.mostly_fail(name, requests[-1][0]))
    wait_for("the route's problem", lambda: "[route-failing, " in shoal(swarm, "status", f"{name}_app").stdout)
    explained = wait_for("the cause", lambda: visitors.explained.get(f"{name}_app"))
    check_latency(f"cause_of_{name.replace('-', '_')}", explained - visitors.first_failure(name), OUTAGE_S)


@pytest.mark.parametrize("name", ["update-loopback", "update-other-port", "update-no-port"])
def test_an_unreachable_version_stops_no_task_and_loses_no_request(swarm, visitors, name):
    first = min(swarm.get("m1", f'/tasks?filters={{"service":["{name}_app"]}}'), key=lambda t: t["CreatedAt"])
    assert (first["DesiredState"], first["Status"]["State"]) == ("running", "running")
    assert visitors.requests[name] and not any(failed for _, failed in visitors.requests[name])


def test_the_routes_page_marks_the_sites_that_fail(page):
    def tones():
        rows = page.run("return [...document.querySelectorAll('tbody tr')].filter(r => r.querySelector('.badge'))"
                        ".map(r => [r.cells[0].innerText, r.querySelector('.badge').classList.contains('bad')])")
        return {url: bad for url, bad in rows if ".test" in url}

    page.run("location.hash = '#/routes?more=1'")
    try:
        wait_for("the marks", lambda: tones() == {f"http://{name}.test/": not CASES[name].serves for name in SITES},
                 show=tones)
        page.sees("Most requests for server-errors_app fail")
    finally:
        page.run(OVERVIEW)


@each_case
def test_the_overview_names_the_cause(swarm, page, name):
    def shown():
        text = re.sub(r" \(or [^()]* page\)", "", page.text())  # The page names the control for a command.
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
