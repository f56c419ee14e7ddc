"""`shoal backup restore --kept` starts a slot on a copy of the volumes that a node has set aside."""

import os

import pytest
from movelib import Slot, describe, shoal, small_disk
from repositorylib import STACK_LABEL, Ledger, Repository, snapshots, volume_path
from swarmlib import IMAGE
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 2)]

SUFFIX = ".stale-20270102T062026Z"


def restore(swarm, service, volume, *flags, status=0):
    return shoal(swarm, "backup", "restore", "--kept", volume, *flags, service, status=status)


def replaced(said):
    return [line.split()[-1] for line in said.splitlines() if "is kept as volume" in line]


@pytest.mark.parametrize("removed", [False, True])
def test_a_slot_returns_to_its_diverged_volume_when_its_new_node_dies(make_cluster, removed):
    swarm = make_cluster(1, 2)
    swarm.fast_heartbeats("m1")
    slot = Slot(swarm, "w1")
    slot.set_availability("pause", "m1")
    slot.label("shoal.standby", "1h")
    slot.wait("a standby copy", lambda: slot.standby().get("TakenAt"))
    (late := slot.data("w1") / "late").mkdir()
    (late / "file").write_text("only on w1")
    os.link(late / "file", late / "link")
    os.chown(late / "file", 70, 71)
    swarm.tool("crash", "w1")
    slot.wait("w1 is down", lambda: swarm.node_state("m1", "w1") == "down")
    shoal(swarm, "service", "failover", "--yes", slot.name)
    assert not (slot.data("w2") / "late").exists()
    (slot.data("w2") / "later").write_text("only on w2")
    swarm.tool("crash", "w2")
    slot.wait("w2 is down", lambda: swarm.node_state("m1", "w2") == "down")
    if removed:
        shoal(swarm, "node", "rm", "--force", "w2")
    swarm.tool("start", "w1")
    diverged = slot.wait_kept("w1", "diverged")
    before, name = describe(diverged), diverged.parent.name
    slot.wait("the advice", lambda: "backup restore --kept" in shoal(swarm, "service", "ps", "--no-trunc", slot.name))
    slot.wait("w1 has reported the volume", lambda: swarm.ask(
        "m1", "POST", f"/services/{slot.name}/restore?slot=1&kept={name}&dry-run=1"))

    assert "runs on node w1" in restore(swarm, slot.name, name)
    slot.assert_writes_on("w1", len((diverged / "log").read_text().split()))
    assert describe(slot.data("w1") / "late") == describe(diverged / "late") and describe(diverged) == before
    assert "shoal.kept" not in (swarm.get("w1", f"/volumes/{slot.name}")["Labels"] or {})
    if not removed:
        swarm.tool("start", "w2")
        assert (slot.wait_kept("w2", "diverged") / "later").exists()
        slot.wait("a new standby copy", lambda: any((copy / "late").exists() for copy in slot.copies("w2")))


def test_a_restore_is_undone_with_all_volumes_and_their_history(swarm, mended):
    Repository(swarm.base).create().enable(swarm)
    db = Ledger(swarm, "undone")
    db.back_up("saved")
    db.write("newer")
    kept = replaced(shoal(swarm, "backup", "restore", "undone"))
    assert wait_for("a start", db.starts) == ["saved/saved"]
    db.write("third")
    again = replaced(restore(swarm, "undone", kept[1], "--node", db.node()))
    assert wait_for("a start", lambda: db.starts()[1:]) == ["newer/newer"]
    db.back_up("fourth")
    assert [(volume_path(swarm, db.node(), name) / "value").read_text()
            for name in kept + again] == ["newer", "newer", "third", "third"]
    assert len({snapshot["History"] for snapshot in snapshots(swarm, "m1", "undone")}) == 1
    assert f"kept volume {kept[1]}" in shoal(swarm, "audit", "--filter=object=undone", "--format=json")


def test_a_group_returns_to_the_volumes_that_were_set_aside_together(swarm, mended, tmp_path):
    def values():
        return [(volume_path(swarm, app.node(), name) / "value").read_text() for name in volumes]

    def write(value):
        for name in volumes:
            (volume_path(swarm, app.node(), name) / "value").write_text(value)

    def wait_reported(name):
        wait_for("the node's report", lambda: swarm.ask(
            "m1", "POST", f"/services/app/restore?slot=1&kept={name}&dry-run=1")["Warnings"], 60)
        return name

    Repository(tmp_path).create().enable(swarm)
    app = Ledger(swarm, "app", labels={STACK_LABEL: "shop"})
    volumes, first = [*app.volumes, "cache"], app.node()
    shoal(swarm, "service", "create", "--quiet", "--no-resolve-image", "--name=worker", f"--label={STACK_LABEL}=shop",
          "--label=shoal.placement.sticky=true", "--stop-grace-period=0s", "--mount=source=app_data,target=/data",
          "--mount=source=cache,target=/cache", IMAGE)
    write("saved")
    shoal(swarm, "backup", "run", "app")
    write("newer")
    kept = replaced(shoal(swarm, "backup", "restore", "app"))
    write("third")
    assert "such as cache, have no kept copy" in restore(swarm, "app", wait_reported(kept[0]))
    assert values() == ["newer", "newer", "third"]

    shoal(swarm, "service", "move", "--force", "app")
    write("fourth")
    stale, = wait_for("the stale volume", lambda: [v["Name"] for v in swarm.get(first, "/volumes")["Volumes"]
                                                   if v["Name"].startswith("cache.stale-")], 60)
    assert "no kept copy" not in restore(swarm, "worker", wait_reported(stale))
    assert (app.node(), values()) == (first, ["newer", "newer", "third"])
    assert swarm.wait_running("m1", "worker", 1)[0]["NodeID"] == swarm.node_id(first)


def test_unsuitable_volumes_replace_nothing(swarm, mended):
    def refusal():
        return restore(swarm, "safe", data, "--node=w1", status=1)

    db = Ledger(swarm, "safe")
    db.write("current")
    data, wal = (volume + SUFFIX for volume in db.volumes)
    assert "no node has reported" in restore(swarm, "safe", data, status=1)
    assert "not a kept copy" in restore(swarm, "safe", "other" + SUFFIX, status=1)
    assert "needs a volume's name" in restore(swarm, "safe", "", status=1)
    assert "excludes --snapshot" in restore(swarm, "safe", data, "--snapshot=1234", status=1)
    shoal(swarm, "volume", "create", data, via="w1")
    assert f"has no volume {wal}" in refusal()
    shoal(swarm, "volume", "create", f"--label={STACK_LABEL}=other", wal, via="w1")
    assert "belongs to another stack" in refusal()
    shoal(swarm, "volume", "rm", wal, via="w1")
    shoal(swarm, "run", "-d", "--name=user", "-v", f"{wal}:/wal", IMAGE, via="w1")
    assert f"is using volume {wal}" in refusal()
    shoal(swarm, "rm", "-f", "user", via="w1")
    shoal(swarm, "volume", "rm", data, wal, via="w1")
    assert (db.read(), db.starts()) == ("current/current", [])


def test_a_copy_that_does_not_fit_fails_and_frees_its_space(swarm, mended):
    slot = Slot(swarm, "w1")
    with small_disk(swarm, "w2", 200) as disk:
        shoal(swarm, "volume", "create", slot.name + SUFFIX, via="w2")
        large = disk / (slot.name + SUFFIX) / "_data/large"
        large.write_bytes(b"x" * (110 << 20))
        assert "no space for a copy" in restore(swarm, slot.name, slot.name + SUFFIX, "--node=w2", status=1)
        assert large.stat().st_size == 110 << 20 and not list(disk.glob(".mover/*/next"))
    slot.assert_writes_on("w1")
    assert not (slot.data("w1") / "stops").exists()
