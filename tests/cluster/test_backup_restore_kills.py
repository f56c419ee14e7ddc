"""
A daemon is killed in each phase of a restore. The task starts only with the old or the restored volumes.
"""

import pytest
from repositorylib import LONG_S, Ledger, Repository, ok
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 2)]

PHASES = ["copying", "stopping", "installing", "succeeded", "failed"]


@pytest.fixture(scope="module")
def db(shared_swarm):
    Repository(shared_swarm.base).create().enable(shared_swarm)
    db = Ledger(shared_swarm, "db", "node.role==worker")
    db.back_up("saved")
    return db


@pytest.mark.parametrize("phase", PHASES[:3])
@pytest.mark.parametrize("in_place, victim", [(True, "leader"), (True, "target"),
                                              (False, "leader"), (False, "source"), (False, "target")])
def test_the_task_sees_the_old_or_the_restored_volumes(swarm, db, in_place, victim, phase):
    db.write("current")
    db.log.write_text("")
    source = db.node()
    target = source if in_place else next(node for node in swarm.workers if node != source)
    node = {"leader": "m1", "source": source, "target": target}[victim]
    wait_for("no leftovers", lambda: not db.slot().get("Leftovers"), LONG_S)
    swarm.ask("m1", "POST", f"/services/db/restore?slot=1&node={target}")
    wait_for(phase, lambda: PHASES.index(db.slot()["Operation"]["Phase"]) >= PHASES.index(phase), LONG_S, every=0.001)
    swarm.kill_now(node)
    swarm.wait_ended(node)
    swarm.tool("start", node)

    result = wait_for("the end", lambda: {db.slot()["Operation"]["Phase"]} & set(PHASES[3:]), LONG_S, show=db.slot)
    expected = "saved/saved" if result == {"succeeded"} else "current/current"
    wait_for("ready nodes", lambda: all(swarm.node_state("m1", name) == "ready" for name in swarm.nodes), LONG_S)
    assert (db.read(), db.node()) == (expected, target if result == {"succeeded"} else source)
    if result == {"failed"}:
        ok(swarm, "m1", "backup", "restore", "db", "--node", target)
    wait_for("a start with the snapshot", lambda: db.starts()[-1:] == ["saved/saved"], LONG_S, show=db.starts)
    assert db.starts() == sorted(db.starts()) and set(db.starts()) <= {expected, "saved/saved"}
