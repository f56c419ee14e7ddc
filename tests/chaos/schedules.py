"""An actor with a scheduled job. Each run appends a line to a file, so the actor can count the runs."""

import datetime

from swarmlib import IMAGE
from world import DRAIN, LAST_GOOD_VERSION, LOSS, REPORTED, Actor, Inconclusive, require

JOB = "echo $VERSION >>/state/runs; trap 'exit 1' TERM; while [ -e /state/hang ]; do sleep 1; done"
EVERY_MINUTE = "shoal.cron=* * * * *"
NEXT_RUN_S = 100


class ScheduledJob(Actor):
    def __init__(self, world, name, chance):
        super().__init__(world, name, chance)
        self.services = [name]
        self.state = world.cluster.base / name
        self.state.mkdir()
        self.distant = f"shoal.cron=0 3 1 {(datetime.date.today().month + 5) % 12 + 1} *"
        self.expected = self.version = 0

    def runs(self):
        return len((self.state / "runs").read_text().split())

    def create(self):
        self.log("create")
        (self.state / "runs").write_text("")
        (self.state / "hang").unlink(missing_ok=True)
        self.expected = 0
        self.succeed(REPORTED, "service", "create", "-d", "--no-resolve-image", f"--name={self.name}",
                     "--mode=replicated-job", f"--label={self.distant}", "--env=VERSION=0",
                     "--label=shoal.placement.sticky=false",  # All nodes have the directory.
                     f"--mount=type=bind,source={self.state},target=/state", IMAGE, "sh", "-c", JOB)

    def remove(self):
        self.world.remove(self.name)

    def update(self, *flags, program="shoal"):
        self.succeed(REPORTED, "service", "update", "-d", "--no-resolve-image", *flags, self.name, program=program)

    def step(self):
        self.perform(self.chance.choice([self.force, self.change, self.roll_back, self.unschedule] * 3
                                        + [self.hang, self.time_out, self.suspend]))
        self.pause(3, 6)
        if self.runs() != self.expected and self.world.happened(self.begun, LOSS, DRAIN):
            raise Inconclusive("a task that loses its node may run twice")
        require(self.runs() == self.expected, LAST_GOOD_VERSION, "only --force and the schedule run a job",
                f"{self.runs()} runs instead of {self.expected}")

    def await_idle(self):
        def idle():
            tasks = self.world.get(f'/tasks?filters={{"service":["{self.name}"]}}')
            return all(task["Status"]["State"] in ("complete", "failed", "shutdown", "rejected", "orphaned")
                       for task in tasks)

        self.world.require_soon(idle, REPORTED, "a job's run ends", self.name)

    def force(self):
        self.log("run with --force")
        self.update("--force", program=self.chance.choice(("shoal", "docker")))
        self.expected += 1
        self.world.require_soon(lambda: self.runs() >= self.expected, REPORTED, "--force runs a job", self.name)
        if not (self.state / "hang").exists():
            self.await_idle()

    def change(self):
        self.version += 1
        self.log(f"change to version {self.version}")
        self.update(f"--env-add=VERSION={self.version}")

    def roll_back(self):
        self.change()
        self.force()
        program = self.chance.choice(("shoal", "docker"))
        self.log(f"roll back with {program}")
        self.succeed(LAST_GOOD_VERSION, "service", "rollback", "-d", self.name, program=program)

    def unschedule(self):
        self.log("remove the schedule, and add it again")
        self.update("--label-rm=shoal.cron")
        self.pause(1, 3)
        self.update(f"--label-add={self.distant}")

    def reset(self, *labels):
        self.update(f"--label-add={self.distant}", *(f"--label-rm={label}" for label in labels))
        (self.state / "hang").unlink(missing_ok=True)
        self.await_idle()
        self.expected = self.runs()

    def hang(self):
        self.log("let a run hang, so that the next one is skipped")
        (self.state / "hang").touch()
        self.force()
        self.update(f"--label-add={EVERY_MINUTE}")
        self.world.require_problem(self.name, "a skipped run", seconds=NEXT_RUN_S)
        self.reset()

    def time_out(self):
        self.log("let a run exceed its time limit")
        self.update("--label-add=shoal.cron.timeout=8s")
        (self.state / "hang").touch()
        self.force()
        self.await_idle()
        self.world.require_problem(self.name, "a run that has timed out")
        self.reset("shoal.cron.timeout")

    def suspend(self):
        self.log("suspend a schedule for a minute, and resume it")
        self.update("--label-add=shoal.cron.suspend=true", f"--label-add={EVERY_MINUTE}")
        if not self.world.stopping.wait(65):
            require(self.runs() == self.expected, REPORTED, "a suspended job does not run", f"{self.runs()} runs")
            self.update("--label-rm=shoal.cron.suspend")
            self.world.require_soon(lambda: self.runs() > self.expected or self.world.stopping.is_set(), REPORTED,
                                    "a resumed job runs", self.name, NEXT_RUN_S)
        self.reset("shoal.cron.suspend")
