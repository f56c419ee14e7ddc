"""
The actor that operates the database and the nodes, and causes all incidents.

These operations share an actor because a sticky database is down while its node is, so their order decides what the
database must do. The other actors continue meanwhile.
"""

import contextlib
import itertools

import database
from swarmlib import IMAGE
from waiting import let_pass, wait_for
from world import (API_ERRORS, BUDGET, DRAIN, LOSS, NO_STALE_VOLUME, ONE_WRITER, REPORTED, RESTART, SAMPLE_S, Actor,
                   output, require)

GIVEN_UP_S = 18  # above LIMIT_VOLUME_WAIT_MS
MENDED_S = 120
JUMP_S = 2 * 3600
IDLE = ("sh", "-c", "trap exit TERM; sleep 1000000 & wait")


def warns(done):
    return "volume" in done.stderr or "data" in done.stderr


class Administrator(Actor):
    def __init__(self, world, name, chance):
        super().__init__(world, name, chance)
        self.cluster = world.cluster
        self.database = database.Database(world)
        self.numbers = itertools.count(1)
        self.service = self.home = None  # The database's service, and the node that has its data.
        self.deck = []
        self.has_drain_command = world.offers("drain", "node")

    @property
    def services(self):
        return [self.service]

    def create(self):
        self.database.renew()
        self.create_service()
        self.database.await_writes()
        self.home = self.world.tasks(self.service)[0].node

    def create_service(self, name=None):
        self.service = name or f"db{next(self.numbers)}"
        self.log(f"create {self.service} on the volume {self.database.volume}")
        self.succeed(NO_STALE_VOLUME, "service", "create", "-d", "--no-resolve-image", f"--name={self.service}",
                     "--constraint=node.role==worker",
                     f"--mount=source={self.database.volume},target=/var/lib/postgresql/data",
                     f"--mount=type=bind,source={self.database.journal},target=/journal",
                     f"--publish={database.PORT}:{database.PORT}", f"--ready-tcp={database.PORT}",
                     "--stop-grace-period=4s", "--restart-delay=1s", "--update-monitor=1s", "--rollback-monitor=1s",
                     database.IMAGE)

    def remove(self):
        self.world.remove(self.service, "neighbour", "once")
        self.await_no_server()

    def await_no_server(self):
        def servers():
            return [container for node in self.cluster.workers for container in self.cluster.containers(node)
                    if container["Labels"].get("com.docker.swarm.service.name", "").startswith("db")]

        wait_for("the database has stopped", lambda: not servers(), MENDED_S, every=SAMPLE_S)

    def step(self):
        """Draws without replacement, so that a short run has many different operations."""
        if not self.deck:
            self.deck = [self.update, self.update_start_first, self.run_second_server, self.kill_server, self.recreate,
                         self.bind_elsewhere, self.stop_beside_neighbour, self.drain, self.drain, self.drain_home,
                         self.cut_off_home, self.cut_off_briefly, self.crash_worker, self.restart_worker,
                         self.restart_leader, self.restart_leader, self.jump_clock, self.drain_unrestarted_service]
            self.chance.shuffle(self.deck)
        self.perform(self.deck.pop())
        self.database.await_writes()
        self.pause(0, 4)

    # The database

    def update(self, order="stop-first"):
        program = self.chance.choice(("shoal", "docker"))
        self.log(f"update the database with {program}, {order}")
        done = self.world.run("service", "update", "-q", "--no-resolve-image", f"--update-order={order}",
                              f"--env-add=VERSION={next(self.numbers)}", self.service, program=program)
        self.database.check()
        require(done.returncode == 0, ONE_WRITER, "an update of the database succeeds", output(done))

    def update_start_first(self):
        self.update("start-first")

    def run_second_server(self):
        self.log("start the database's own command with `service run`")
        self.world.run("service", "run", "--timeout=5s", self.service)

    def kill_server(self):
        self.log("kill the database")
        self.succeed(ONE_WRITER, "kill", self.world.tasks(self.service)[0].container, node=self.home)

    def recreate(self):
        """A service with another name inherits no binding, so only the nodes' reports lead it to the data."""
        self.log(f"remove {self.service}")
        self.world.remove(self.service)
        same_name = self.chance.random() < 0.3
        if not same_name:
            self.await_no_server()
        self.create_service(self.service if same_name else None)

    def scale(self, replicas):
        self.succeed(NO_STALE_VOLUME, "service", "scale", "-d", f"{self.service}={replicas}")

    def bind_elsewhere(self):
        other = next(node for node in self.cluster.workers if node != self.home)
        self.log(f"stop the database, bind it to {other} and back, and start it")
        self.scale(0)
        done = self.world.run("service", "bind", f"{self.service}.1", other)
        require(warns(done) or done.returncode, NO_STALE_VOLUME, "`bind` warns of an empty volume", output(done))
        self.succeed(NO_STALE_VOLUME, "service", "bind", f"{self.service}.1", self.home)
        self.scale(1)

    def stop_beside_neighbour(self):
        self.log("stop the database, create a service that avoids it, and start it")
        self.scale(0)
        self.await_no_server()
        self.succeed(NO_STALE_VOLUME, "service", "create", "-q", "--no-resolve-image", "--name=neighbour",
                     "--replicas=2", "--constraint=node.role==worker", f"--placement-avoid={self.service}",
                     "--update-monitor=1s", IMAGE, *IDLE)
        self.scale(1)
        self.database.await_writes()
        self.world.remove("neighbour")

    # Drains

    @contextlib.contextmanager
    def drained(self, node, waits):
        """Yields the result of the command once the node is empty."""
        waits = waits and self.has_drain_command
        self.log(f"drain {node} with `node {'drain' if waits else 'update'}`")
        with self.world.incident(DRAIN):
            try:
                done = self.world.run("node", *(["drain"] if waits else ["update", "--availability=drain"]), node)
                # Another actor may be deploying a release that cannot replace the node's tasks.
                require(done.returncode == 0 or "not all of its tasks were replaced" in done.stderr, BUDGET,
                        "a drain succeeds", output(done))
                require(not waits or not self.cluster.containers(node), BUDGET, "`node drain` waits for an empty node",
                        f"{node} runs {[container['Names'] for container in self.cluster.containers(node)]}")
                self.world.require_soon(lambda: not self.cluster.containers(node), BUDGET, "a drained node empties",
                                        lambda: [found["Names"] for found in self.cluster.containers(node)], 120)
                yield done
                self.pause(1, 4)
            finally:
                self.log(f"activate {node}")
                wait_for(f"{node} is active", lambda: not self.world.run(
                    "node", "update", "--availability=active", node, node=self.world.gateway).returncode, MENDED_S)

    def other_node(self):
        return self.chance.choice([node for node in self.cluster.nodes if node != self.home])

    def drain(self):
        with self.drained(self.other_node(), waits=True):
            pass

    def drain_unrestarted_service(self):
        node = self.other_node()
        self.succeed(BUDGET, "service", "create", "-q", "--no-resolve-image", "--name=once", "--update-monitor=1s",
                     "--restart-condition=none", f"--constraint=node.hostname=={node}", IMAGE, *IDLE)
        with self.drained(node, waits=False):
            pass
        self.world.require_soon(lambda: any(task.ready for task in self.world.tasks("once"))
                                or self.world.problems("once"), REPORTED,
                                "a service that a drain has stopped for good is listed as a problem", "once")
        self.world.remove("once")

    def drain_home(self):
        with self.drained(self.home, waits=self.chance.random() < 0.5) as done:
            require(warns(done), NO_STALE_VOLUME, "a drain warns that it stops the database", output(done))
            self.world.require_problem(self.service, "a database that waits for its node")

    # Incidents

    def mend(self):
        """Waits until all nodes are back, and lets the clients use a manager that the next election spares."""
        def mended():
            with contextlib.suppress(*API_ERRORS):
                return all(node["Status"]["State"] == "ready"
                           and node.get("ManagerStatus", {}).get("Reachability", "reachable") == "reachable"
                           for manager in self.cluster.managers
                           for node in self.cluster.get(manager, "/nodes?consistent=1"))
            return False

        wait_for("all nodes are ready", mended, MENDED_S, every=SAMPLE_S)
        self.leader()

    def leader(self):
        leader = self.cluster.leader()
        if self.world.gateway == leader:
            self.world.gateway = next(node for node in self.cluster.managers if node != leader)
        return leader

    @contextlib.contextmanager
    def partition(self, node):
        with self.world.incident(LOSS, RESTART):
            self.cluster.tool("partition", node)
            try:
                yield
            finally:
                self.cluster.tool("heal")
                self.mend()

    def cut_off_home(self):
        self.log(f"cut off {self.home} until the database's task is given up")
        with self.partition(self.home):
            wait_for(f"{self.home} is down", lambda: self.cluster.node_state(self.world.gateway, self.home) == "down",
                     MENDED_S, every=SAMPLE_S)
            let_pass(GIVEN_UP_S, "the managers must give the task up")
            self.world.require_problem(self.service, "a database on a lost node")
        let_pass(6, "an overlap would last for the old server's grace period")

    def cut_off_briefly(self):
        node = self.chance.choice([self.leader(), *self.cluster.workers])
        self.log(f"cut off {node} briefly")
        with self.partition(node):
            self.pause(1, 8)

    def interrupt(self, node, how, *kinds):
        self.log(f"{how} {node}, and start it")
        with self.world.incident(*kinds):
            self.cluster.tool(how, node)
            self.pause(0, 3)
            self.cluster.tool("start", node)
            self.mend()

    def crash_worker(self):
        self.interrupt(self.chance.choice(self.cluster.workers), "crash", LOSS, RESTART)

    def restart_worker(self):
        self.interrupt(self.chance.choice(self.cluster.workers), self.chance.choice(("stop", "kill")), RESTART)

    def restart_leader(self):
        self.interrupt(self.leader(), self.chance.choice(("stop", "kill")), RESTART)

    def jump_clock(self):
        leader = self.leader()
        self.log(f"set the clock of {leader} two hours ahead, and back")
        self.cluster.clock(leader, JUMP_S)
        self.pause(5, 12)
        self.cluster.clock(leader, 0)
