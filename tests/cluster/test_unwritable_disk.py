"""A worker whose data root is read-only, full or without free inodes is reported, and avoided until that ends."""

import contextlib
import os
from pathlib import Path

import powerloss
import pytest
from recoverylib import lose_power, move_to_disk, on, shoal, succeed
from waiting import wait_for

pytestmark = [pytest.mark.timers("disk-check=100ms"), pytest.mark.slow]

LIMIT_TASK_FREE_INODES = 64
LIMIT_TASK_FREE_BYTES = 64 << 20
METRICS = "--metrics-addr=:9323"


def assert_reported_and_avoided(swarm, words, warning):
    wait_for("the node is reported", lambda: f"({words})" in succeed(swarm, "m1", "node", "ls"))
    assert warning in succeed(swarm, "w1", "info")
    metrics = swarm.inside("m1", "curl", "-sf", "--noproxy", "*", "http://127.0.0.1:9323/metrics").splitlines()
    for name in ("shoal_node_disk_pressure", "shoal_node_disk_unwritable"):
        assert [line[-2:] for line in metrics if line.startswith(name) and '"w1"' in line] == [" 1"]
    swarm.service("m1", "anywhere", 2)
    swarm.wait_running("m1", "anywhere", 2)
    assert {t["NodeID"] for t in swarm.tasks("m1", "anywhere", running=False)} == {swarm.node_id("m1")}
    swarm.service("m1", "there", 1, **on("w1"))
    wait_for("the task waits", lambda: "disk read-only or out of inodes on 1 node" in
             succeed(swarm, "m1", "service", "ps", "--no-trunc", "there"))


def assert_recovered(swarm):
    swarm.wait_running("m1", "there", 1)
    assert len(swarm.tasks("m1", "there", running=False)) == 1
    assert "disk" not in succeed(swarm, "m1", "node", "ls")


def test_a_disk_that_turns_read_only_after_an_error(make_cluster):
    powerloss.skip_unless_possible()
    swarm = make_cluster(1, 1, METRICS)
    with contextlib.closing(move_to_disk(swarm, "w1")) as disk:
        wait_for("w1 has a session", lambda: swarm.log("w1").count("session with a manager is open") >= 2)
        swarm.inside("w1", "mount", "-o", "remount,errors=remount-ro", str(disk.path))
        device = swarm.inside("w1", "findmnt", "-no", "SOURCE", str(disk.path)).split()[-1]
        Path("/sys/fs/ext4", Path(device).name, "trigger_fs_error").write_text("a test")
        assert_reported_and_avoided(swarm, "read-only disk", "WARNING: read-only disk")
        lose_power(swarm, "w1", disk, True)
        assert_recovered(swarm)


def test_a_disk_without_free_inodes(make_cluster):
    swarm = make_cluster(1, 1, METRICS)
    data = swarm.dir / "w1/data"
    swarm.tool("stop", "w1")
    swarm.inside("w1", "sh", "-euc", f"mv {data} {data}.old; mkdir {data}; "
                 f"mount -t tmpfs -o nr_inodes=3000 tmpfs {data}; cp -a {data}.old/. {data}")
    swarm.tool("start", "w1")
    disk = Path(f"/proc/{swarm.daemon('w1')}/root{data}")
    files = []

    def fill():
        """This is repeated, because the daemon may free the inode of a temporary file after the count."""
        while os.statvfs(disk).f_ffree >= LIMIT_TASK_FREE_INODES:
            files.append(disk / f"filler-{len(files)}")
            files[-1].touch()
        return "has no free inodes" in succeed(swarm, "w1", "info")

    wait_for("the node notices", fill)
    assert_reported_and_avoided(swarm, "low disk space: no free inodes", "has no free inodes")
    for file in files:
        file.unlink()
    assert_recovered(swarm)


def test_a_full_disk_gets_only_tasks_that_can_run_nowhere_else(make_cluster):
    def is_full():
        return swarm.get("m1", f"/nodes/{swarm.node_id('w1')}")["Description"].get("DiskFull")

    def leave_free(size):
        filler.write_bytes(b"")
        with filler.open("wb") as file:
            os.posix_fallocate(file.fileno(), 0, os.statvfs(filler).f_bavail * os.statvfs(filler).f_frsize - size)

    swarm = make_cluster(1, 1)
    data = swarm.dir / "w1/data"
    swarm.tool("stop", "w1")
    swarm.inside("w1", "sh", "-euc", f"mv {data} {data}.old; mkdir {data}; "
                 f"mount -t tmpfs -o size={2 * LIMIT_TASK_FREE_BYTES} tmpfs {data}; cp -a {data}.old/. {data}")
    swarm.tool("start", "w1")
    filler = Path(f"/proc/{swarm.daemon('w1')}/root{data}/filler")
    leave_free(0)
    wait_for("the node is reported", is_full)
    assert "new tasks prefer other nodes" in shoal(swarm, "m1", "status").stdout
    swarm.service("m1", "anywhere", 2)
    swarm.wait_running("m1", "anywhere", 2)
    assert {t["NodeID"] for t in swarm.tasks("m1", "anywhere", running=False)} == {swarm.node_id("m1")}
    swarm.service("m1", "there", 1, **on("w1"))
    wait_for("the advice", lambda: "Free space on the node" in shoal(swarm, "m1", "status", "there").stdout,
             show=lambda: shoal(swarm, "m1", "status").stdout)
    filler.unlink()
    wait_for("the node has space", lambda: not is_full())
    swarm.wait_running("m1", "there", 1)
