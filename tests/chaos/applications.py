"""
Actors that deploy web applications, as services and as stacks.

Each *release* has a new version, which its tasks send in every response, and a *kind*, which decides whether it works.
An actor knows which of its releases were good, and derives from that alone what it must observe.
"""

import collections
import dataclasses
import http.client
import itertools
import json
import time

from releaselib import MIGRATION, MISSING_IMAGE, SERVER, responding_version
from swarmlib import IMAGE
from waiting import NotYet, wait_for
from world import BUDGET, DRAIN, LAST_GOOD_VERSION, LOSS, REPORTED, SAMPLE_S, Actor, Inconclusive, output, require

WORKING = ("good", "slow")
UNPREPARED = ("missing-image", "unplaceable")  # No task of these kinds gets as far as its start.
KINDS = ("good", "good", "good", "slow", "crashing", "crashing", "never-ready", "turning-unready", *UNPREPARED)
PARALLELISM = 1
REQUEST_S = 10
REQUEST_PAUSE_S = 0.25


@dataclasses.dataclass
class Release:
    number: int
    kind: str = "good"
    action: str = "pause"
    canary: bool = False
    program: str = "shoal"
    timed: bool = False  # The canary is promoted after an hour, which no test lasts unless a clock jump counts.
    culprit: str = "web"  # The service of a stack that has the kind and the canary.
    whole: bool = False  # The stack is deployed with --rollback-on-failure.

    def __str__(self):
        options = [name for name in ("canary", "timed", "whole") if getattr(self, name)]
        return " ".join([self.version, self.kind, self.culprit, self.action, self.program, *options])

    @property
    def version(self):
        return f"v{self.number}"

    @property
    def works(self):
        return self.kind in WORKING

    @property
    def image(self):
        return MISSING_IMAGE if self.kind == "missing-image" else IMAGE

    @property
    def memory(self):
        return "1000000G" if self.kind == "unplaceable" else "4M"

    @property
    def monitor(self):
        return "30s" if self.kind == "turning-unready" else "1s"

    @property
    def labels(self):
        return {"shoal.update.deadline": "6s" if self.kind in ("never-ready", *UNPREPARED) else "90s",
                "shoal.canary": str(int(self.canary)), "shoal.canary.auto": "1h" if self.timed else "0",
                "shoal.balance.drain": "1s"}


class Web:
    """One web service: what its actor expects of it, and what the clients have observed during an operation."""

    def __init__(self, world, name, port, order):
        self.world, self.name, self.port, self.order = world, name, port, order
        self.id = None
        self.good = None  # The version that the regular tasks must have.
        self.canary = None  # The version of the canary that is held.
        self.retried = None  # The version that a paused update may try again.
        self.held_at = 0.0
        self.slack = 0  # How many slots a paused update may have left without a ready task.
        self.samples, self.responses = [], []
        world.watchers.append(lambda at, services: self.samples.append((at, services[self.id])))
        world.repeat(self.request, REQUEST_PAUSE_S)

    def request(self):
        begun = time.monotonic()
        try:
            version = responding_version(self.world.cluster, self.world.gateway, self.port, REQUEST_S)
            self.responses.append((begun, version, None))
        except (OSError, NotYet, http.client.HTTPException) as error:
            self.responses.append((begun, None, f"{begun - self.world.begun:.1f}: {error!r}"))

    def inspect(self):
        service = self.world.get(f"/services/{self.name}")
        if not service:
            audit = self.world.run("audit", "--since=2m", node=self.world.gateway).stdout
            require(False, LAST_GOOD_VERSION, "the service exists", f"{self.name} is gone:\n{audit}")
        return service

    def replicas(self):
        return self.inspect()["Spec"]["Mode"]["Replicated"]["Replicas"]

    def update_state(self):
        return self.inspect().get("UpdateStatus", {}).get("State")

    def ready(self, canary=False):
        return [task for task in self.world.tasks(self.name) if task.ready and task.canary == canary]

    def observe(self):
        """Begins a period of observation. The operation then widens or narrows what may happen in it."""
        self.id = self.inspect()["ID"]
        self.replicas_before = self.replicas()
        self.before = self.world.tasks(self.name)
        self.since = time.monotonic()
        self.samples, self.responses = [], []
        self.allowed = {self.good, self.retried}  # The versions of new regular tasks.
        self.canaries = {self.canary}  # The versions of new canaries.
        self.spends = self.order == "stop-first"  # Whether the operation may give up a ready task.
        self.breaks = False  # Whether tasks stop being ready by themselves.

    def check(self):
        samples = [(at, tasks) for at, tasks in self.samples if at >= self.since]
        responses = [response for response in self.responses if response[0] >= self.since]
        known = {task.id for task in self.before}
        for task in (task for _, tasks in samples for task in tasks if task.id not in known):
            require(task.version in (self.canaries if task.canary else self.allowed), LAST_GOOD_VERSION,
                    "new tasks have an expected version", f"{self.name} got {task}; expected {self.allowed}")
        if self.world.happened(self.since, LOSS):
            return
        versions = {version for _, version, _ in responses if version}
        require(versions <= self.allowed | self.canaries | {task.version for task in self.before},
                LAST_GOOD_VERSION, "only expected versions respond", f"{self.name} responded with {versions}")
        if self.breaks:
            return
        spends = self.spends or (self.order == "stop-first" and self.world.happened(self.since, DRAIN))
        floor = min(sum(task.ready and not task.canary for task in self.before),
                    min(self.replicas_before, self.replicas()) - PARALLELISM * spends)
        for at, tasks in samples:
            require(sum(task.ready and not task.canary for task in tasks) >= floor, BUDGET,
                    "ready tasks stay within the budget",
                    f"{self.name} must keep {floor}, but at {at - self.world.begun:.1f} it had {tasks}")
        errors = [error for _, _, error in responses if error]
        require(not errors or floor == 0 or self.world.happened(self.since - REQUEST_S, LOSS), BUDGET,
                "no request is lost", f"{self.name} lost {len(errors)} of {len(responses)}: {errors[:3]}")

    def is_settled(self):
        service, tasks = self.inspect(), self.world.tasks(self.name)
        regular = collections.Counter(task.version for task in tasks if task.ready and not task.canary)
        canaries = [(task.version, task.ready) for task in tasks if task.canary]
        replicas = service["Spec"]["Mode"]["Replicated"]["Replicas"]
        if self.canary and service["Deployment"]["State"] == "failed" and self.world.happened(self.held_at, LOSS):
            raise Inconclusive("the canary may have crashed with its node")
        if (service.get("UpdateStatus", {}).get("State") == "rollback_paused" and self.world.happened(self.since, LOSS)
                and "shim lost" in service["Deployment"].get("TaskError", "")):
            raise Inconclusive("a task of the rollback has crashed with its node")
        return (set(regular) <= {self.good} and replicas - self.slack <= regular[self.good] <= replicas
                and canaries == ([(self.canary, True)] if self.canary else [])
                and service.get("UpdateStatus", {}).get("State") != "rollback_started")

    def settle(self):
        self.world.require_soon(self.is_settled, LAST_GOOD_VERSION, "the service runs its last good version",
                                lambda: f"{self.name} must run {self.good} with the canary {self.canary}, but has "
                                        f"{self.world.tasks(self.name)}")
        self.world.require_soon(lambda: len(self.ready()) >= self.replicas() or self.world.problems(self.name),
                                REPORTED, "a service below its replicas is listed as a problem", self.name)

    def await_verdict(self, *states):
        self.world.require_soon(lambda: self.inspect()["Deployment"]["State"] in states, LAST_GOOD_VERSION,
                                "the deployment gets its verdict", f"{self.name} is not {' or '.join(states)}")

    def await_responses(self):
        """Waits until the gateway's load balancer has caught up with the managers."""
        def current():
            return [version in (self.good, self.canary) and not error
                    for _, version, error in self.responses[-4:]] == [True] * 4

        self.world.require_soon(current, LAST_GOOD_VERSION, "the last good version responds",
                                lambda: f"{self.name} must run {self.good}: {self.responses[-4:]}")


class Application(Actor):
    """The operations that services and stacks share. `webs` maps short names to services, dependencies first."""

    def __init__(self, world, name, chance, webs):
        super().__init__(world, name, chance)
        self.webs = webs
        self.services = [web.name for web in webs.values()]
        self.numbers = itertools.count(1)
        self.succeeded = []  # The versions of the good releases, oldest first.
        self.failed = None  # The latest release, if it has failed.
        self.held = None  # The latest release, if its canary is held.
        self.recorded = False  # Whether the latest change was a deployment with `shoal`.

    def create(self):
        release = Release(next(self.numbers))
        self.log(f"create {release.version}")
        self.check_verdict(release, self.submit(release, first=True))
        self.succeeded = []
        self.accept(release.version)
        for web in self.webs.values():
            web.settle()
            web.await_responses()

    def step(self):
        for web in self.webs.values():
            web.observe()
        self.perform(self.chance.choice(self.operations()))
        for web in self.webs.values():
            web.check()
            web.settle()
            web.await_responses()
            web.check()

    def operations(self):
        always = [self.deploy, self.deploy, self.kill_task, self.wait]
        if self.held:
            return [*always, self.promote, self.promote, self.abort, self.abort, self.kill_canary]
        if self.failed:
            return [*always, self.deploy, self.retry, self.retry, self.roll_back]
        return [*always, self.deploy, self.deploy, self.deploy_canary, self.roll_back, self.deploy_over_unready_task,
                self.supersede]

    def accept(self, version):
        self.succeeded.append(version)
        self.failed = self.held = None
        for web in self.webs.values():
            web.good, web.canary, web.retried, web.slack = version, None, None, 0
            web.await_verdict("succeeded")

    def reject_held(self):
        self.failed, self.held = self.held, None
        for web in self.webs.values():
            web.canary = None

    def random_release(self, **fixed):
        release = Release(next(self.numbers), self.chance.choice(KINDS), self.chance.choice(("pause", "rollback")),
                          self.chance.random() < 0.15, self.chance.choice(("shoal", "shoal", "docker")),
                          culprit=self.chance.choice(list(self.webs)))
        release = dataclasses.replace(release, **fixed)
        if release.kind == "turning-unready":  # It may replace every task first, so only a rollback has one outcome.
            release.action, release.canary = "rollback", False
        if release.canary or not self.suits_docker(release):
            release.program = "shoal"
        return release

    def check_verdict(self, release, done):
        if release.works and done.returncode != 0 and self.world.happened(self.begun, LOSS):
            raise Inconclusive(output(done))
        require(done.returncode is not None, REPORTED, "a deployment ends with a verdict", output(done))
        if release.works:
            require(done.returncode == 0, LAST_GOOD_VERSION, "a good release succeeds", output(done))
        elif (release.program, release.kind) != ("docker", "turning-unready"):
            # In that case, docker stops waiting when the rollback restores the shorter monitor period.
            require(done.returncode != 0, REPORTED, "a bad release fails", output(done))

    def expect(self, release):
        """Sets what may happen while `release` is deployed. Returns the services that are updated before it fails."""
        names = list(self.webs)
        position = names.index(release.culprit) if release.culprit in names else -1
        completes = release.works and not release.canary
        passed = [self.webs[name] for name in (names if completes else names[:max(position, 0)])]
        for web in passed:
            web.allowed.add(release.version)
        if culprit := self.webs.get(release.culprit):
            (culprit.canaries if release.canary else culprit.allowed).add(release.version)
            culprit.breaks |= release.kind == "turning-unready"
            if release.kind in UNPREPARED and not self.failed and not self.held:
                culprit.spends = False
        return passed

    def release(self, release):
        self.log(f"deploy {release}")
        passed = self.expect(release)
        self.check_verdict(release, self.submit(release, detach=release.timed))
        self.recorded = release.program == "shoal"
        if release.works and not release.canary:
            self.accept(release.version)
            return
        self.held, self.failed = (release, None) if release.works else (None, release)
        for web in self.webs.values():
            web.canary = None
        for web in passed:
            if not release.whole:
                web.good, web.slack = release.version, 0
                web.await_verdict("succeeded")
        culprit = self.webs.get(release.culprit)
        if release.whole:
            self.restored(self.succeeded[-1])
        elif release.works:
            culprit.await_verdict("holding")
            culprit.canary, culprit.held_at = release.version, self.begun
            self.world.require_problem(culprit.name, "a held canary")
        elif culprit:
            culprit.await_verdict("failed")
            if not release.canary:
                culprit.retried = release.version if release.action == "pause" else None
                culprit.slack = PARALLELISM * (release.action == "pause" and culprit.order == "stop-first")
            self.world.require_problem(culprit.name, "a failed deployment")

    def restored(self, version):
        for web in self.webs.values():
            web.allowed.add(version)
            web.good, web.canary, web.retried, web.slack = version, None, None, 0
        self.succeeded.append(version)
        self.failed = self.held = None
        self.recorded = False

    # Operations

    def deploy(self):
        self.release(self.random_release())

    def deploy_canary(self):
        self.release(self.random_release(kind="good", canary=True, timed=self.chance.random() < 0.5))

    def retry(self):
        """Repeats a failed deployment, as a CI job does."""
        if not self.failed.works:
            self.release(self.failed)

    def supersede(self):
        """Replaces a release that never gets ready with one that fails and is rolled back."""
        first = self.random_release(kind="never-ready", action="pause", canary=False, program="shoal", whole=False,
                                    culprit=next(iter(self.webs)))
        self.log(f"deploy without waiting {first}")
        self.expect(first)
        self.check_verdict(Release(first.number), self.submit(first, detach=True))
        self.pause(0, 4)
        self.release(self.random_release(kind="crashing", action="rollback", canary=False, culprit=first.culprit))

    def deploy_over_unready_task(self):
        web = self.chance.choice(list(self.webs.values()))
        if self.disturb(web, web.ready(), "exec", "rm", "/www/ready"):
            self.release(self.random_release(kind="slow", canary=False))

    def disturb(self, web, tasks, command, *args):
        """Runs a command on the container of one of these tasks, and waits until that task is not ready."""
        choice = self.chance.random()
        if not tasks:
            return False
        task = tasks[int(choice * len(tasks))]
        self.log(" ".join([command, web.name, *args, str(task)]))
        done = self.world.run(command, task.container, *args, node=task.node)
        if done.returncode != 0:
            raise Inconclusive(output(done))
        self.world.require_soon(lambda: task not in web.ready(task.canary), REPORTED, "a broken task is unready", task)
        if command == "kill":
            web.await_responses()
        web.observe()
        return True

    def kill_task(self):
        web = self.chance.choice(list(self.webs.values()))
        self.disturb(web, web.ready(), "kill")
        web.breaks = True  # A load balancer may still have the task.

    def kill_canary(self):
        web = self.webs[self.held.culprit]
        if self.disturb(web, web.ready(canary=True), "kill"):
            web.breaks = True
            web.await_verdict("failed")
            self.reject_held()

    def wait(self):
        self.log("wait")
        self.pause(2, 8)

    def promote(self):
        web, version = self.webs[self.held.culprit], self.held.version
        self.log(f"promote {version}")
        for each in self.webs.values():
            each.allowed.add(version)

        def promoted():
            done = self.world.run("service", "promote", web.name)
            require(done.returncode == 0 or self.world.happened(web.since, LOSS, DRAIN), LAST_GOOD_VERSION,
                    "a ready canary can be promoted", output(done))
            return done.returncode == 0

        self.world.require_soon(promoted, LAST_GOOD_VERSION, "a ready canary can be promoted", web.name)
        self.accept(version)

    def abort(self):
        web = self.webs[self.held.culprit]
        self.log(f"abort {self.held.version}")
        self.succeed(LAST_GOOD_VERSION, "service", "rollback", "-q", web.name)
        self.reject_held()
        if self.chance.random() < 0.5:
            self.log("abort again")
            self.world.run("service", "rollback", "-q", web.name)

    def roll_back(self):
        """Undoes the latest deployment. If that is undone already, any good version is right, and so is an error."""
        if self.is_broken():
            target = self.succeeded[-1:]
        else:
            target = self.succeeded[-2:-1] if self.recorded and not self.failed else []
        targets = set(target or self.succeeded)
        self.log(f"roll back to one of {sorted(targets)}")
        for web in self.webs.values():
            web.allowed |= targets
        if target:
            self.succeed(LAST_GOOD_VERSION, *self.rollback_command)
        else:
            self.world.run(*self.rollback_command)
        template = next(iter(self.webs.values())).inspect()["Spec"]["TaskTemplate"]
        version = dict(entry.split("=") for entry in template["ContainerSpec"]["Env"])["VERSION"]
        require(version in targets, LAST_GOOD_VERSION, "a rollback returns to a good version",
                f"it returned to {version}, not to one of {targets}")
        self.restored(version)


class Service(Application):
    """Uses `shoal service` and `docker service`."""

    def __init__(self, world, name, chance, port, order):
        self.web = Web(world, name, port, order)
        super().__init__(world, name, chance, {"web": self.web})
        self.rollback_command = ("service", "rollback", "-q", name)

    def remove(self):
        self.world.remove(self.name)

    def suits_docker(self, _release):
        return True

    def is_broken(self):
        return bool(self.failed) and self.failed.action == "pause" and not self.failed.canary

    def submit(self, release, first=False, detach=False):
        add = "" if first else "-add"
        flags = ["-d" if detach else "-q", "--no-resolve-image", f"--env{add}=VERSION={release.version}",
                 f"--env{add}=KIND={release.kind}", f"--reserve-memory={release.memory}",
                 f"--update-failure-action={release.action}", f"--update-monitor={release.monitor}",
                 *(f"--label{add}={name}={value}" for name, value in release.labels.items())]
        if not first:
            return self.world.run("service", "update", *flags, f"--image={release.image}", self.name,
                                  program=release.program)
        return self.world.run("service", "create", *flags, f"--name={self.name}", "--replicas=3",
                              f"--publish={self.web.port}:80", "--ready-http=80/ready", "--health-interval=1s",
                              f"--update-order={self.web.order}", f"--rollback-order={self.web.order}",
                              "--rollback-monitor=1s", "--restart-delay=1s", IMAGE, "sh", "-c", SERVER)

    def operations(self):
        extra = self.add_label if self.failed or self.held else self.roll_back_with_docker
        return [*super().operations(), self.scale, extra]

    def scale(self):
        # The current count would be an update without changes, which resumes a paused one.
        replicas = self.chance.choice([count for count in (2, 3, 4) if count != self.web.replicas_before])
        self.log(f"scale to {replicas}")
        self.succeed(LAST_GOOD_VERSION, "service", "scale", "-d", f"{self.name}={replicas}",
                     program=self.chance.choice(("shoal", "docker")))

    def add_label(self):
        """Any update resumes a paused one, as in Docker."""
        self.log("add a label")
        resumes = self.failed and self.web.update_state() == "paused"
        if resumes:
            self.expect(self.failed)
        self.succeed(BUDGET, "service", "update", "-d", f"--label-add=note={next(self.numbers)}", self.name,
                     program="docker")
        if resumes:
            self.world.require_soon(lambda: self.web.update_state() != "updating", REPORTED,
                                    "a resumed update ends", self.name)

    def roll_back_with_docker(self):
        """Docker's rollback returns to the previous specification."""
        previous = self.web.good
        self.release(self.random_release(kind="good", canary=False))
        self.web.settle()
        self.log(f"roll back with docker to {previous}")
        self.succeed(LAST_GOOD_VERSION, "service", "rollback", "-d", self.name, program="docker")
        self.restored(previous)


class Stack(Application):
    """Uses `shoal stack`. The service `web` depends on `api`, and both depend on a migration."""

    def __init__(self, world, name, chance, ports, orders):
        webs = {short: Web(world, f"{name}_{short}", port, orders[short]) for short, port in ports.items()}
        super().__init__(world, name, chance, webs)
        self.rollback_command = ("stack", "rollback", name)
        self.state = world.cluster.base / name
        self.state.mkdir()
        self.rolls_back_whole = world.offers("--rollback-on-failure", "stack", "deploy")

    def remove(self):
        wait_for(f"the removal of {self.name}", lambda: (
            self.world.run("stack", "rm", self.name, node=self.world.gateway).returncode == 0
            or not self.world.get(f"/stacks/{self.name}")), 300, every=SAMPLE_S)

    def suits_docker(self, _release):
        return False

    def is_broken(self):
        return bool(self.failed)

    def random_release(self, **fixed):
        migration_fails, whole = self.chance.random() < 0.15, self.chance.random() < 0.3
        if migration_fails and not fixed and "api" in self.webs:
            fixed = {"kind": "crashing", "culprit": "migrate", "canary": False}
        release = super().random_release(**fixed)
        release.whole = fixed.get("whole", whole and self.rolls_back_whole and not release.works)
        return release

    def expect(self, release):
        for web in self.webs.values():
            if release.whole:
                web.allowed.add(self.succeeded[-1])
        return super().expect(release)

    def retry(self):
        if self.failed.action == "pause" and not self.failed.canary:  # The stack still has this specification.
            for web in self.webs.values():
                web.spends = False
        super().retry()

    def web_service(self, short, release):
        web = self.webs[short]
        own = release if short == release.culprit else Release(release.number, action=release.action)
        return {"image": own.image, "command": ["sh", "-c", SERVER.replace("$", "$$")], "ports": [f"{web.port}:80"],
                "environment": {"VERSION": own.version, "KIND": own.kind}, "labels": {"shoal.ready.http": "80/ready"},
                "healthcheck": {"interval": "1s"},
                "deploy": {"replicas": 2, "labels": own.labels, "restart_policy": {"delay": "1s"},
                           "resources": {"reservations": {"memory": own.memory}},
                           "update_config": {"order": web.order, "failure_action": own.action, "monitor": own.monitor},
                           "rollback_config": {"order": web.order, "monitor": "1s"}}}

    def compose(self, release):
        migrated = {"migrate": {"condition": "service_completed_successfully"}}
        return {"migrate": {"image": IMAGE, "command": ["sh", "-c", MIGRATION.replace("$", "$$")],
                            "environment": {"NUMBER": str(release.number),
                                            "KIND": release.kind if release.culprit == "migrate" else "good"},
                            "volumes": [f"{self.state}:/state"],  # All nodes have this directory.
                            "deploy": {"labels": {"shoal.placement.sticky": "false"}}},
                "api": {**self.web_service("api", release), "depends_on": migrated},
                "web": {**self.web_service("web", release),
                        "depends_on": {**migrated, "api": {"condition": "service_healthy"}}}}

    def submit(self, release, first=False, detach=False):
        path = self.state.with_suffix(".json")
        path.write_text(json.dumps({"services": self.compose(release)}))
        return self.world.run("stack", "deploy", "-q", "--resolve-image=never", f"--detach={str(detach).lower()}",
                              *["--rollback-on-failure"] * release.whole, "-c", path, self.name,
                              program=release.program)


class AutoscaledStack(Stack):
    """One start-first service that always wants more replicas than its quota allows."""

    def __init__(self, world, name, chance, port):
        super().__init__(world, name, chance, {"web": port}, {"web": "start-first"})

    def create(self):
        self.succeed(BUDGET, "quota", "set", self.name, "--tasks=4")
        super().create()

    def suits_docker(self, release):
        return release.works

    def compose(self, release):
        web = self.web_service("web", release)
        web["deploy"]["labels"].update({"shoal.autoscale.min": "2", "shoal.autoscale.max": "6",
                                        "shoal.autoscale.memory": "4k"})
        return {"web": web}

    def wait(self):
        super().wait()
        self.world.require_problem(self.services[0], "an autoscaler that cannot add replicas",
                                   lambda problem: problem["Code"].startswith(("quota", "autoscal")))
