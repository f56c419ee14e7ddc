"""The promises about data hold for a volume, whichever services use it and whatever they are called."""

import itertools
import json

import pytest
from movelib import shoal
from repositorylib import LONG_S, Repository, ok
from swarmlib import IMAGE
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 2), pytest.mark.usefixtures("mended")]

NUMBERS = itertools.count()
STICKY = {"shoal.placement.sticky": "true"}
STANDBY = {"shoal.standby": "1s"}
BACKUP = {"shoal.backup": "0 3 1 1 *"}
WORKERS = ["node.role==worker"]

# It records its start and its end, and takes as long to stop as the file `linger` exists.
SCRIPT = ("trap 'while [ -e /data/linger ]; do sleep 0.05; done; echo stop-$$0 >>/data/log; exit' TERM; "
          "echo start-$$0 >>/data/log; while :; do sleep 0.1; done")


def service(role, labels, *volumes, constraints=WORKERS):
    return {"image": IMAGE, "command": ["sh", "-c", SCRIPT, role], "volumes": ["data:/data", *volumes],
            "stop_grace_period": "2m",
            "deploy": {"labels": labels, "placement": {"constraints": constraints}, "restart_policy": {"delay": "0s"}}}


class Stack:
    def __init__(self, swarm, directory):
        self.swarm, self.name, self.file = swarm, f"shop{next(NUMBERS)}", directory / "compose.yaml"

    def deploy(self, *flags, **services):
        self.file.write_text(json.dumps({"services": services, "volumes": {"data": {}, "cache": {}}}))
        return shoal(self.swarm, "stack", "deploy", "--detach", "--resolve-image=never", "-c", self.file, *flags,
                     self.name)

    def node(self, name):
        return self.swarm.node_name(self.swarm.wait_running("m1", f"{self.name}_{name}", 1, LONG_S)[0]["NodeID"])

    def wait_on(self, node, *names):
        for name in names:
            wait_for(f"{name} runs on {node}", lambda name=name: self.node(name) == node, LONG_S)

    def waits(self, name):
        """Returns why the service's task does not run yet."""
        return " ".join(t["Status"].get("Err", "") for t in self.swarm.tasks("m1", f"{self.name}_{name}", False))

    def path(self, node, volume="data"):
        return self.swarm.dir / node / f"data/volumes/{self.name}_{volume}/_data"

    def log(self, node):
        log = self.path(node) / "log"
        return log.read_text().split() if log.exists() else []

    def standby(self, name):
        return (self.swarm.get("m1", f"/slots?service={self.name}_{name}") or [{}])[0].get("Standby") or {}

    def wait_copied(self, node, volume, file):
        copies = self.swarm.dir / node / "data/volumes/.mover"
        pattern = f"standby-*/current/{self.name}_{volume}/_data/{file}"
        return wait_for(f"{node} has a copy of {file}", lambda: list(copies.glob(pattern)), LONG_S)[0]

    def problems(self, code):
        return [p["Title"] + p["Message"] for p in self.swarm.get("m1", "/problems")["Problems"] or []
                if p["Code"] == code and p.get("Stack") == self.name]


@pytest.fixture
def stack(swarm, tmp_path):
    return Stack(swarm, tmp_path)


def other(node):
    return "w1" if node == "w2" else "w2"


def crash(swarm, node):
    node_id = swarm.node_id(node)
    swarm.tool("crash", node)
    wait_for(f"{node} is down", lambda: swarm.get("m1", f"/nodes/{node_id}")["Status"]["State"] == "down", LONG_S)


def test_a_renamed_service_starts_on_its_data_after_the_old_task_and_keeps_its_standby_copy(swarm, stack):
    stack.deploy(db=service("db", STANDBY))
    home = stack.node("db")
    copy = stack.wait_copied(other(home), "data", "log").parents[3]
    wait_for("the managers know the copy", lambda: stack.standby("db").get("TakenAt"))
    for old, new, change in (
            ("db", "postgres", lambda: stack.deploy("--prune", postgres=service("postgres", STANDBY))),
            ("postgres", "db", lambda: shoal(swarm, "stack", "rollback", "--detach", "--to=1", stack.name))):
        (stack.path(home) / "linger").touch()
        change()
        wait_for("the new task waits", lambda new=new: "still writes to" in stack.waits(new))
        (stack.path(home) / "linger").unlink()
        stack.wait_on(home, new)
        wait_for("its start", lambda old=old, new=new: stack.log(home)[-2:] == [f"stop-{old}", f"start-{new}"],
                 show=lambda: stack.log(home))
    (stack.path(home) / "later").touch()
    assert stack.wait_copied(other(home), "data", "later").parents[3] == copy
    assert not stack.path(other(home)).exists()


def test_a_service_that_is_renamed_without_prune_waits_for_the_old_one(swarm, stack):
    stack.deploy(db=service("db", STICKY))
    home = stack.node("db")
    stack.deploy("--prune=false", postgres=service("postgres", STICKY))
    wait_for("the explanation", lambda: f"shoal service rm {stack.name}_db" in stack.waits("postgres"))
    assert_stays("it does not start", lambda: "start-postgres" not in stack.log(home) + stack.log(other(home)), 2)
    shoal(swarm, "service", "rm", f"{stack.name}_db")
    wait_for("it starts", lambda: stack.log(home) == ["start-db", "stop-db", "start-postgres"], LONG_S)


def test_an_application_and_its_worker_are_placed_moved_and_failed_over_together(swarm, stack):
    stack.deploy(app=service("app", STANDBY), worker=service("worker", STICKY, "cache:/cache"))
    home = stack.node("app")
    away = other(home)
    assert stack.node("worker") == home
    (stack.path(home, "cache") / "queued").write_text("jobs")

    shoal(swarm, "service", "move", f"{stack.name}_worker.1", away)
    stack.wait_on(away, "app", "worker")
    assert (stack.path(away, "cache") / "queued").read_text() == "jobs"
    wait_for("both starts", lambda: len(stack.log(away)) == 6)
    assert [sorted(stack.log(away)[i:i + 2]) for i in (0, 2, 4)] == [
        ["start-app", "start-worker"], ["stop-app", "stop-worker"], ["start-app", "start-worker"]]

    (stack.path(away, "cache") / "more").write_text("later")
    stack.wait_copied(home, "cache", "more")
    wait_for("the managers know the copy", lambda: stack.standby("worker").get("TakenAt"))
    crash(swarm, away)
    shoal(swarm, "service", "failover", "--yes", f"{stack.name}_worker.1")
    stack.wait_on(home, "app", "worker")
    assert (stack.path(home, "cache") / "more").read_text() == "later"
    swarm.tool("start", away)
    wait_for("the old volumes are set aside",
             lambda: not stack.path(away).exists() and not stack.path(away, "cache").exists(), LONG_S)


def test_a_service_on_another_copy_is_a_problem_and_does_not_block_a_failover(swarm, stack):
    stack.deploy(db=service("db", STANDBY))
    home = stack.node("db")
    away = other(home)
    (stack.path(home) / "orders").write_text("42")
    stack.deploy(db=service("db", STANDBY),
                 report=service("report", {"shoal.placement.sticky": "prefer"}, constraints=[f"node.hostname=={away}"]))
    assert "separate copies" in wait_for("the problem", lambda: stack.problems("volume-split"), LONG_S)[0]
    stack.wait_copied(away, "data", "orders")
    wait_for("the managers know the copy", lambda: stack.standby("db").get("TakenAt"))
    crash(swarm, home)
    assert "its task is restarted" in shoal(swarm, "service", "failover", "--yes", f"{stack.name}_db.1")
    stack.wait_on(away, "db", "report")
    assert (stack.path(away) / "orders").read_text() == "42"
    wait_for("the report has the real volume", lambda: "start-report" in stack.log(away))
    assert not stack.problems("volume-split")


def test_a_missing_bind_source_blocks_the_standby_and_stops_no_task_of_a_move(swarm, stack):
    etc = swarm.base / f"{stack.name}-etc"
    etc.mkdir()

    def provide(node):
        swarm.inside(node, "sh", "-c", f"mount -t tmpfs none {etc} && touch {etc}/conf")

    provide("w1")
    stack.deploy(app=service("app", STANDBY, constraints=["node.hostname==w1"]))
    stack.wait_on("w1", "app")
    stack.deploy(app=service("app", STANDBY),
                 worker=service("worker", STICKY, {"type": "bind", "source": f"{etc}/conf", "target": "/conf",
                                                   "read_only": True}))
    stack.wait_on("w1", "worker")
    assert f"{etc}/conf" in wait_for("the problem", lambda: stack.problems("standby-blocked"), LONG_S)[0]
    assert f"{etc}/conf" in shoal(swarm, "service", "move", f"{stack.name}_app.1", "w2", status=1)
    assert not [line for line in stack.log("w1") if line.startswith("stop")]
    provide("w2")
    wait_for("the problem ends", lambda: not stack.problems("standby-blocked"), LONG_S)
    shoal(swarm, "service", "move", f"{stack.name}_app.1", "w2")
    stack.wait_on("w2", "app", "worker")


def test_a_rebuild_brings_back_all_services_of_a_volume_on_one_node(make_cluster, tmp_path):
    swarm = make_cluster(2, 0, formed=False)
    ok(swarm, "m1", "swarm", "init")
    repository = Repository(swarm.base).create().enable(swarm)
    stack = Stack(swarm, tmp_path)
    stack.deploy(app=service("app", BACKUP, constraints=[]), web=service("web", STICKY, constraints=[]),
                 worker=service("worker", BACKUP, "cache:/cache", constraints=[]))
    stack.wait_on("m1", "app", "web", "worker")
    (stack.path("m1", "cache") / "queued").write_text("jobs")
    for name, value in ("worker", "older"), ("app", "newer"):
        (stack.path("m1") / "value").write_text(value)
        ok(swarm, "m1", "backup", "run", f"{stack.name}_{name}")
    wait_for("the end of retention and its lock", lambda: swarm.get("m1", "/backup")["Prune"].get("EndedAt"), LONG_S)
    swarm.tool("crash", "m1")

    assert "has no backup" not in ok(swarm, "m2", "backup", "rebuild", *repository.flags)
    for name in "app", "web", "worker":
        swarm.wait_running("m2", f"{stack.name}_{name}", 1, LONG_S)
    assert (stack.path("m2") / "value").read_text() == "newer"
    assert (stack.path("m2", "cache") / "queued").read_text() == "jobs"


def test_a_renamed_service_is_restored_and_rebuilt_from_the_backup_of_its_old_name(make_cluster, tmp_path):
    swarm = make_cluster(2, 0, formed=False)
    ok(swarm, "m1", "swarm", "init")
    repository = Repository(swarm.base).create().enable(swarm)
    stack = Stack(swarm, tmp_path)
    other_volume = {**service("cache", BACKUP, constraints=[]), "volumes": ["cache:/data"]}
    stack.deploy(db=service("db", BACKUP, constraints=[]), cache=other_volume)
    stack.wait_on("m1", "db", "cache")
    (stack.path("m1") / "value").write_text("orders")
    ok(swarm, "m1", "backup", "run", f"{stack.name}_db")
    stack.deploy("--prune", postgres=service("postgres", BACKUP, constraints=[]), cache=other_volume)
    stack.wait_on("m1", "postgres")
    (stack.path("m1") / "value").write_text("deleted")
    ok(swarm, "m1", "backup", "restore", f"{stack.name}_postgres.1")
    assert (stack.path("m1") / "value").read_text() == "orders"
    assert "no snapshot" in shoal(swarm, "backup", "restore", f"{stack.name}_cache.1", status=1)

    def state():
        return swarm.get("m1", "/backup")

    saved = state()["SwarmState"].get("SucceededAt")
    ok(swarm, "m1", "backup", "run", f"{stack.name}_cache")
    ended = swarm.get("m1", f"/slots?service={stack.name}_cache")[0]["Backup"]["EndedAt"]
    wait_for("a state with the new name", lambda: state()["SwarmState"].get("SucceededAt") != saved, LONG_S)
    wait_for("the end of retention and its lock", lambda: state()["Prune"].get("EndedAt", "") > ended, LONG_S)
    swarm.tool("crash", "m1")
    assert f"{stack.name}_postgres.1 gets snapshot" in ok(swarm, "m2", "backup", "rebuild", *repository.flags)
    assert (stack.path("m2") / "value").read_text() == "orders"
