"""
The actor of test_ordinary_life.py, who does only what operators do on purpose.

Its stack has PostgreSQL and a sticky worker on one volume, with backups and a standby with automatic failover. The
worker also has a volume of its own. It writes numbers to both, and acknowledges each in the database's journal
directory. At its start, it records there if a volume lacks an acknowledged number.
"""

import contextlib
import itertools
import json
import os
import signal

import database
from swarmlib import IMAGE
from waiting import wait_for
from world import BUDGET, LAST_GOOD_VERSION, NO_STALE_VOLUME, REPORTED, SAMPLE_S, Actor, require

# The database's names. Each has its own port, so that no conflict of ports keeps two servers apart.
PORTS = {"db": database.PORT, "postgres": database.PORT + 1}
PROTECTION = {"shoal.backup": "* * * * *", "shoal.standby": "1m", "shoal.standby.failover": "auto"}
SHUTDOWN_S = 150
SETTLE_S = 120
WORKER = """
trap exit TERM
n=$(tail -n 1 /journal/worker)
for file in /shared/numbers /own/numbers; do
    [ -z "$n" ] || grep -qx "$n" $file || echo "$file lacks $n" >>/journal/lost
done
while :; do
    n=$((n + 1))
    echo $n >>/shared/numbers && echo $n >>/own/numbers && echo $n >>/journal/worker
    usleep 200000
done
"""


class Owner(Actor):
    def __init__(self, world, name, chance):
        super().__init__(world, name, chance)
        self.cluster = world.cluster
        self.database = database.Database(world, PORTS.values())
        self.numbers = itertools.count(1)
        self.stack, self.db, self.version = None, "db", 0
        self.deck = []

    @property
    def services(self):
        """The database's service, and the worker's."""
        return [f"{self.stack}_{self.db}", f"{self.stack}_worker"]

    # The stack

    def compose(self, labels):
        def service(image, volumes, labels, **more):
            return {"image": image, "volumes": [*volumes, f"{self.database.journal}:/journal"],
                    "environment": {"VERSION": str(self.version)}, "stop_grace_period": "4s", **more,
                    "deploy": {"labels": labels,
                               "placement": {"constraints": ["node.role==worker"]}, "restart_policy": {"delay": "1s"},
                               "update_config": {"monitor": "1s"}, "rollback_config": {"monitor": "1s"}}}

        # After SIGTERM, PostgreSQL serves its open connections until it is killed.
        db = service(database.IMAGE, ["data:/var/lib/postgresql"], labels, ports=[f"{PORTS[self.db]}:{database.PORT}"],
                     stop_signal="SIGINT" if self.version % 2 else "SIGTERM")
        worker = service(IMAGE, ["data:/shared", "own:/own"], {}, entrypoint=["sh", "-c", WORKER.replace("$", "$$")])
        return {"services": {self.db: db, "worker": worker}, "volumes": {"data": {}, "own": {}}}

    def deploy(self, *flags, labels=PROTECTION):
        path = self.cluster.base / "compose.json"
        path.write_text(json.dumps(self.compose(labels)))
        return self.succeed(NO_STALE_VOLUME, "stack", "deploy", "-q", "--resolve-image=never", "-c", path,
                            *(flags or ("--prune", "--detach=false")), self.stack)

    def create(self):
        self.database.renew()
        for name in ("worker", "lost"):
            (self.database.journal / name).touch()
        self.stack = f"shop{next(self.numbers)}"
        self.log(f"deploy {self.stack}")
        self.deploy()
        self.await_writes()

    def remove(self):
        self.world.run("stack", "rm", self.stack)
        self.await_stopped()

    def step(self):
        """Draws without replacement, so that a short run has many different acts."""
        if not self.deck:
            self.deck = [self.rename, self.rename_without_prune, self.rename_and_roll_back, self.update_and_roll_back,
                         self.roll_back_to_no_protection, self.repeat_deployment, self.recreate, self.move, self.move,
                         self.drain, self.reboot, self.reboot, self.drain_and_reboot, self.scale_to_zero,
                         self.drain_standby, self.reboot_standby, self.back_up]
            self.chance.shuffle(self.deck)
        self.perform(self.deck.pop())
        self.await_writes()
        self.pause(0, 3)

    # Observations

    def worker_writes(self):
        return len((self.database.journal / "worker").read_text().split())

    def await_writes(self):
        """Waits until both services write on one node, and checks that they have lost nothing."""
        self.database.await_writes()
        before = self.worker_writes()
        self.world.require_soon(lambda: self.worker_writes() > before, NO_STALE_VOLUME, "the worker writes",
                                f"it stays at {before}", SETTLE_S)
        lost = (self.database.journal / "lost").read_text()
        require(not lost, NO_STALE_VOLUME, "no acknowledged write of the worker is lost", lost)
        self.home()

    def await_stopped(self):
        wait_for("the stack has stopped", lambda: not any(map(self.cluster.containers, self.cluster.workers)),
                 SETTLE_S, every=SAMPLE_S)

    def home(self):
        """Returns the node of both services, once they run."""
        def nodes():
            found = [[task.node for task in self.world.tasks(name) if task.ready] for name in self.services]
            return found if all(found) else None

        db, worker = self.world.require_soon(nodes, NO_STALE_VOLUME, "both services run", self.stack, SETTLE_S)
        require(db == worker, NO_STALE_VOLUME, "both services run on one node", f"{db} and {worker}")
        return db[0]

    def standby(self):
        """Returns the standby's node, once automatic failover is in force."""
        def rows():
            return self.world.run("service", "data", "--format={{.Lease}} {{.Standby}}").stdout.splitlines()

        def held():
            return next((row.split()[1] for row in rows() if row.startswith("held ")), None)

        return self.world.require_soon(held, REPORTED, "the standby grants its lease", rows, SETTLE_S)

    # Names and versions

    def other_name(self):
        return next(name for name in PORTS if name != self.db)

    def rename(self):
        self.db = self.other_name()
        self.log(f"rename the database to {self.db}, with --prune")
        self.deploy()

    def rename_without_prune(self):
        self.db = self.other_name()
        self.log(f"rename the database to {self.db}, and prune later")
        self.deploy("--detach", "--prune=false")
        self.pause(3, 8)
        self.database.check()
        self.deploy()

    def roll_back(self, *command):
        self.log(" ".join(command))
        self.succeed(LAST_GOOD_VERSION, *command)
        labels = self.world.get(f"/services/{self.services[0]}")["Spec"]["Labels"]
        require(PROTECTION.items() <= labels.items(), LAST_GOOD_VERSION, "a rollback keeps the protection", labels)

    def rename_and_roll_back(self):
        self.repeat_deployment()
        self.rename()
        self.await_writes()
        self.db = self.other_name()
        self.roll_back("stack", "rollback", self.stack)

    def update(self, **options):
        self.version = next(self.numbers)
        self.log(f"deploy version {self.version}")
        return self.deploy(**options)

    def update_and_roll_back(self):
        self.repeat_deployment()
        self.update()
        self.roll_back(*self.chance.choice([("stack", "rollback", self.stack),
                                            ("service", "rollback", self.chance.choice(self.services))]))

    def roll_back_to_no_protection(self):
        self.repeat_deployment()
        self.log("deploy a file that turns the protection off, and one with it")
        warnings = self.update(labels={"shoal.backup": "off", "shoal.standby": "off"}).stderr
        require("backup" in warnings and "standby" in warnings, NO_STALE_VOLUME, "the loss of protection is announced",
                warnings)
        self.update()
        self.roll_back(*self.chance.choice([("stack", "rollback", self.stack),
                                            ("service", "rollback", self.services[0])]))

    def repeat_deployment(self):
        self.log("deploy the file again")
        self.deploy()

    def recreate(self):
        self.log("remove the stack, and deploy it again")
        self.succeed(NO_STALE_VOLUME, "stack", "rm", "--detach=false", self.stack)
        self.db = self.chance.choice(list(PORTS))
        self.deploy()

    # Data

    def move(self):
        self.standby()
        home = self.home()
        target = self.chance.choice([node for node in self.cluster.workers if node != home])
        slot = f"{self.chance.choice(self.services)}.1"
        self.log(f"move {slot} from {home} to {target}")
        self.succeed(NO_STALE_VOLUME, "service", "move", "--force", slot, target)  # The journal is a bind mount.
        require(self.home() == target, NO_STALE_VOLUME, "a move takes both services", self.home())

    def back_up(self):
        self.log("back up")
        self.world.require_soon(lambda: self.world.run("backup", "run", self.services[0]).returncode == 0, REPORTED,
                                "a backup succeeds", self.stack, SETTLE_S)  # A scheduled one may be running.

    def scale_to_zero(self):
        self.standby()
        home = self.home()
        self.log("scale both services to 0")
        self.succeed(NO_STALE_VOLUME, "service", "scale", "-d", *(f"{name}=0" for name in self.services))
        self.await_stopped()
        with self.shut_down(home) if self.chance.random() < 0.7 else contextlib.nullcontext():
            self.pause(0, 20)
            self.succeed(NO_STALE_VOLUME, "service", "scale", "-d", *(f"{name}=1" for name in self.services))

    # Hosts

    @contextlib.contextmanager
    def drained(self, node):
        command = self.chance.choice([("drain",), ("update", "--availability=drain")])
        self.log(f"drain {node} with `node {command[0]}`")
        try:
            self.world.run("node", *command, node)
            yield
        finally:
            self.log(f"activate {node}")
            self.succeed(BUDGET, "node", "update", "--availability=active", node)

    @contextlib.contextmanager
    def shut_down(self, node):
        """Signals the daemon as its systemd unit does, and then ends all that remains on the host."""
        self.log(f"shut {node} down")
        os.kill(self.cluster.daemon(node), signal.SIGPWR)
        self.cluster.wait_ended(node, SHUTDOWN_S)
        self.cluster.tool("crash", node)
        try:
            yield
        finally:
            self.log(f"boot {node}")
            self.cluster.tool("start", node)
            wait_for(f"{node} is ready", lambda: self.cluster.node_state(self.world.gateway, node) == "ready", SETTLE_S)

    def stay_off(self, node):
        """Reboots the node, which often takes long enough for a failover."""
        with self.shut_down(node):
            self.pause(*self.chance.choice([(0, 3), (18, 25)]))

    def drain(self):
        with self.drained(self.home()):
            self.pause(0, 8)

    def reboot(self):
        if self.chance.random() < 0.8:
            self.standby()
        self.stay_off(self.home())

    def drain_and_reboot(self):
        self.standby()
        home = self.home()
        with self.drained(home):
            self.stay_off(home)

    def drain_standby(self):
        with self.drained(self.standby()):
            if self.chance.random() < 0.5:
                self.stay_off(self.home())
            self.pause(0, 5)

    def reboot_standby(self):
        self.stay_off(self.standby())
