"""A slot's unnamed volumes outlast its tasks once they hold data, and otherwise follow the image."""

import json
import os
import shutil

import pytest
from expirylib import VOLUMES, compose, expire, on, start
from fuselib import NetworkMount
from recoverylib import shoal, succeed
from repositorylib import Repository
from swarmlib import IMAGE
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.swarm(1, 0), pytest.mark.slow]

STACK = "com.docker.stack.namespace"
REPORTS = 32  # LIMIT_TASK_MOUNT_REPORTS


@pytest.fixture(scope="module", autouse=True)
def images(shared_swarm):
    """site:1 and site:2 have their tag in /data/version."""
    for tag in "12":
        context = shared_swarm.base / f"site{tag}"
        context.mkdir()
        (context / "version").write_text(tag)
        (context / "Dockerfile").write_text(f"FROM {IMAGE}\nCOPY version /data/\nVOLUME /data /var/cache\n")
        succeed(shared_swarm, "m1", "build", "--quiet", f"--tag=site:{tag}", context)


def create(swarm, name, *flags, script="sleep 1000000"):
    succeed(swarm, "m1", "service", "create", "--detach", "--no-resolve-image", f"--name={name}", "--restart-delay=0s",
            "--stop-grace-period=0s", "--update-monitor=1ms", *flags, "site:1", "sh", "-c", script)


def update(swarm, name, *flags):
    succeed(swarm, "m1", "service", "update", "--quiet", "--no-resolve-image", *flags, name)


def remove(swarm, name):
    succeed(swarm, "m1", "service", "rm", name)
    wait_for("its containers are gone",
             lambda: not succeed(swarm, "m1", "ps", "--all", "--quiet", f"--filter=name=^/?{name}\\."))


def run(swarm, name, script, slot=1):
    task, = wait_for("the slot runs", lambda: [t for t in swarm.tasks("m1", name) if t["Slot"] == slot],
                     show=lambda: [t["Status"] for t in swarm.tasks("m1", name, running=False)])
    return succeed(swarm, "m1", "exec", task["Status"]["ContainerStatus"]["ContainerID"], "sh", "-c", script)


def volumes(swarm, name=""):
    return sorted(path for path in (swarm.dir / "m1/data/volumes").glob(f"{name}*") if path.name[0] != ".")


def wait_failure(swarm, name, text):
    wait_for(f"a task fails with {text}",
             lambda: any(text in t["Status"].get("Err", "") for t in swarm.tasks("m1", name, running=False)),
             show=lambda: [t["Status"] for t in swarm.tasks("m1", name, running=False)])


def test_data_survives_a_crash_an_update_and_a_removal(swarm):
    flags = "--replicas=2", "--mount=type=volume,target=/rows"
    create(swarm, "db", *flags)
    for slot in 1, 2:
        run(swarm, "db", f"for d in /data /rows /var/cache; do echo {slot} >$d/slot; done", slot)

    def assert_kept():
        for slot in 1, 2:
            assert run(swarm, "db", "cat /data/slot /rows/slot /data/version; ls /var/cache", slot) == \
                f"{slot}\n{slot}\n1"

    old = {t["ID"]: t["Status"]["ContainerStatus"]["ContainerID"] for t in swarm.tasks("m1", "db")}
    succeed(swarm, "m1", "kill", *old.values())
    wait_for("the tasks are replaced", lambda: not old.keys() & {t["ID"] for t in swarm.tasks("m1", "db")})
    assert_kept()
    update(swarm, "db", "--image=site:2")
    assert_kept()
    remove(swarm, "db")
    assert [path.name for path in volumes(swarm, "db.")] == [
        "db.data-3a6eb0.1", "db.data-3a6eb0.2", "db.rows-bc51e9.1", "db.rows-bc51e9.2"]
    create(swarm, "db", *flags)
    assert_kept()


@pytest.mark.parametrize("order", ["stop-first", "start-first"])
def test_an_unchanged_volume_follows_the_image_and_leaves_with_its_tasks(swarm, order):
    before = volumes(swarm)
    create(swarm, "web", f"--update-order={order}", script="chown -R 7 /data; sleep 1000000")
    assert run(swarm, "web", "cat /data/version") == "1"
    update(swarm, "web", "--image=site:2")
    assert run(swarm, "web", "cat /data/version") == "2"
    wait_for("the new task has the slot's volume",
             lambda: [(path / "_data/version").read_text() for path in volumes(swarm, "web.")] == ["2"])
    remove(swarm, "web")
    assert volumes(swarm) == before


def test_data_that_is_first_written_at_the_exit_reaches_the_next_task(swarm):
    create(swarm, "saver", "--stop-grace-period=1m",
           script="trap 'echo saved >>/data/dump; exit' TERM; touch /up; sleep 1000000 & wait")
    run(swarm, "saver", "until [ -e /up ]; do sleep 0.1; done")
    update(swarm, "saver", "--image=site:2")
    assert run(swarm, "saver", "cat /data/dump") == "saved\n"


def test_two_overlapping_tasks_that_both_write_lose_nothing(swarm):
    create(swarm, "both", "--update-order=start-first", "--stop-grace-period=1m",
           script="trap 'echo old >/data/who; exit' TERM; touch /up; sleep 1000000 & wait")
    run(swarm, "both", "until [ -e /up ]; do sleep 0.1; done")
    update(swarm, "both", "--image=site:2")
    run(swarm, "both", "echo new >/data/who")
    wait_for("the older data is set aside", lambda: [
        (".diverged-" in path.name, (path / "_data/who").read_text()) for path in volumes(swarm, "both.")
    ] == [(False, "new\n"), (True, "old\n")], passing=(OSError,))


def test_a_cache_starts_empty_until_its_label_is_removed(swarm):
    create(swarm, "cache", "--label=shoal.placement.sticky=false")
    run(swarm, "cache", "touch /data/first")
    update(swarm, "cache", "--force")
    assert run(swarm, "cache", "touch /data/second; ls /data") == "second\nversion\n"
    assert not volumes(swarm, "cache.")
    update(swarm, "cache", "--force", "--label-rm=shoal.placement.sticky")
    assert run(swarm, "cache", "ls /data") == "second\nversion\n"


def test_a_volume_of_another_stack_is_not_mounted(swarm):
    create(swarm, "shop_x_db", f"--label={STACK}=shop_x")
    run(swarm, "shop_x_db", "touch /data/private")
    remove(swarm, "shop_x_db")
    volume, = volumes(swarm, "shop_x_db.")
    assert json.loads((volume / "volume.json").read_text())["Labels"] == {STACK: "shop_x"}
    create(swarm, "shop_x_db", f"--label={STACK}=shop", "--restart-condition=none")
    wait_failure(swarm, "shop_x_db", f"it exists on this node without the label {STACK}=shop;")


def test_a_rename_is_refused_until_the_file_mounts_the_unnamed_volume(swarm, tmp_path):
    def deploy(name, **mounts):
        service = {"image": "site:1", "command": ["sleep", "1000000"], "stop_grace_period": "0s",
                   "volumes": [f"{volume}:/data" for volume in mounts],
                   "deploy": {"update_config": {"monitor": "1ms"}}}
        (file := tmp_path / "compose.json").write_text(json.dumps({"services": {name: service}, "volumes": mounts}))
        return shoal(swarm, "m1", "stack", "deploy", "--prune", "--resolve-image=never", "-c", file, "renamed")

    assert deploy("db").returncode == 0
    run(swarm, "renamed_db", "echo kept >/data/rows")
    wait_for("the slot has data", lambda: swarm.get("m1", "/services/renamed_db").get("WaitsForData"))
    refused, volume = deploy("postgres"), "renamed_db.data-3a6eb0.1"
    assert refused.returncode and f"unnamed volume {volume}" in refused.stdout, refused.stdout
    done = deploy("postgres", data={"external": True, "name": volume})
    assert done.returncode == 0, done.stdout
    assert run(swarm, "renamed_postgres", "cat /data/rows") == "kept\n"


def test_the_volumes_of_an_expiring_stack_are_deleted_with_it(swarm):
    text = compose(on("m1"), {}, image="site:1")
    start(swarm, "preview", text)
    run(swarm, "preview_app", "touch /data/rows")
    expire(swarm, "preview", text, VOLUMES)
    assert not volumes(swarm, "preview_")


def test_a_local_restart_keeps_the_data(make_cluster):
    swarm = make_cluster(1, 1)
    swarm.fast_heartbeats("m1")
    succeed(swarm, "m1", "service", "create", "--detach", "--no-resolve-image", "--name=db", "--restart-delay=0s",
            "--constraint=node.role==worker", "--mount=type=volume,target=/data", IMAGE, "sh", "-c",
            "echo started >>/data/log; sleep 1000000")
    task, = swarm.wait_running("m1", "db", 1)
    log = swarm.dir / "w1/data/volumes/db.data-3a6eb0.1/_data/log"
    wait_for("the first start", lambda: log.read_text() == "started\n", passing=(OSError,))
    swarm.tool("kill", "m1")
    succeed(swarm, "w1", "kill", task["Status"]["ContainerStatus"]["ContainerID"])
    wait_for("the second start", lambda: log.read_text() == "started\n" * 2)
    wait_for("the daemon knows of it", lambda: succeed(swarm, "w1", "ps", "--quiet"))
    shutil.rmtree(log.parents[1])
    succeed(swarm, "w1", "kill", succeed(swarm, "w1", "ps", "--quiet").strip())
    wait_for("a third container", lambda: len(succeed(swarm, "w1", "ps", "--all", "--quiet").split()) == 3)
    assert_stays("the volume is not created empty", lambda: not log.parents[1].exists(), 1)


def test_only_a_slot_with_data_waits_for_its_node_and_needs_its_volume(make_cluster):
    swarm = make_cluster(1, 1)
    many = [f"--mount=type=volume,target=/data/{i}" for i in range(REPORTS + 1)]
    succeed(swarm, "m1", "node", "update", "--availability=pause", "m1")
    for name, script, mounts in (
            ("db", "for d in /data/*; do touch $d/rows; done", many),
            ("web", "true", ["--mount=type=volume,target=/data"])):
        succeed(swarm, "m1", "service", "create", "--quiet", "--no-resolve-image", f"--name={name}", *mounts,
                "--stop-grace-period=0s", "--restart-delay=0s", "--update-monitor=1ms", IMAGE, "sh", "-c",
                f"{script}; sleep 1000000")
    root = swarm.dir / "w1/data/volumes"
    wait_for("the writes", lambda: len(list(root.glob("db.*/_data/rows"))) == len(many))
    succeed(swarm, "m1", "node", "update", "--availability=active", "m1")
    wait_for("the node has noticed them", lambda: not list(root.glob("db.*/baseline")))
    succeed(swarm, "m1", "service", "scale", "db=0")
    wait_for("its container is gone", lambda: "db." not in succeed(swarm, "w1", "ps", "--all"))
    assert len(list(root.glob("db.*/_data/rows"))) == len(many)
    succeed(swarm, "m1", "node", "update", "--availability=drain", "w1")
    succeed(swarm, "m1", "service", "scale", "--detach", "db=1")
    wait_for("web has moved", lambda: [t["NodeID"] for t in swarm.tasks("m1", "web")] == [swarm.node_id("m1")])
    wait_for("db waits", lambda: [t["Status"].get("Reason") for t in swarm.tasks("m1", "db", False)] == ["sticky-node"])
    succeed(swarm, "w1", "volume", "rm", next(root.glob("db.data-0-*")).name)
    succeed(swarm, "m1", "node", "update", "--availability=active", "w1")
    wait_failure(swarm, "db", "node w1 no longer has a volume that this slot had there")


def test_only_mounts_on_a_local_disk_keep_a_task_on_its_node(make_cluster, tmp_path):
    os.mkfifo(tmp_path / "pipe")
    with NetworkMount(tmp_path / "remote", "fuse.sshfs"), NetworkMount(tmp_path / "pool", "fuse.mergerfs"):
        swarm = make_cluster(1, 1)
        external = ["volume", "create", "--opt=type=none", "--opt=o=bind", f"--opt=device={tmp_path}/remote/external",
                    "external"]
        succeed(swarm, "w1", *external)
        mounts = {name: f"type=bind,source={tmp_path / name}" for name in ("pipe", "remote", "pool")}
        succeed(swarm, "m1", "node", "update", "--availability=pause", "m1")
        for name, mount in {**mounts, "external": "source=external"}.items():
            succeed(swarm, "m1", "service", "create", "--quiet", "--no-resolve-image", f"--name={name}",
                    f"--mount={mount},target=/m", "--stop-grace-period=0s", "--update-monitor=1ms", IMAGE)
        succeed(swarm, "m1", *external)  # only now, because a new service waits if several nodes have its volume
        succeed(swarm, "m1", "node", "update", "--availability=active", "m1")
        succeed(swarm, "m1", "node", "update", "--availability=drain", "w1")
        for name in "pipe", "remote", "external":
            wait_for(f"{name} has moved",
                     lambda name=name: [t["NodeID"] for t in swarm.tasks("m1", name)] == [swarm.node_id("m1")])
        wait_for("pool waits", lambda: "sticky-node" in [
            t["Status"].get("Reason") for t in swarm.tasks("m1", "pool", running=False)])


def test_a_task_does_not_wait_because_all_nodes_have_its_nfs_volume(make_cluster):
    swarm = make_cluster(1, 1)
    for node in swarm.nodes:
        succeed(swarm, node, "volume", "create", "--opt=type=nfs", "--opt=o=addr=127.0.0.1", "--opt=device=:/x", "nfs")
        succeed(swarm, node, "volume", "create", "disk")
        succeed(swarm, node, "volume", "create", "last")
        succeed(swarm, node, "volume", "rm", "last")  # The node reports a removal at once.

    def first_task(name):
        succeed(swarm, "m1", "service", "create", "--detach", "--no-resolve-image", f"--name={name}",
                f"--mount=source={name},target=/m", IMAGE)
        return lambda: (swarm.tasks("m1", name, running=False) or [{"Status": {}}])[0]

    local, remote = first_task("disk"), first_task("nfs")
    wait_for("the local volume is ambiguous", lambda: "several nodes" in local()["Status"].get("Err", ""))
    wait_for("the other task has a node", lambda: remote().get("NodeID"))


def test_a_directory_that_is_no_longer_on_a_network_file_system_keeps_its_task(make_cluster, tmp_path):
    (tmp_path / "share").symlink_to("remote")
    (tmp_path / "local").mkdir()
    with NetworkMount(tmp_path / "remote", "fuse.sshfs"):
        swarm = make_cluster(1, 1)
        succeed(swarm, "m1", "node", "update", "--availability=pause", "m1")
        succeed(swarm, "m1", "service", "create", "--quiet", "--no-resolve-image", "--name=app", "--update-monitor=1ms",
                f"--mount=type=bind,source={tmp_path}/share,target=/m", "--stop-grace-period=0s", IMAGE)
        assert "app" not in succeed(swarm, "m1", "service", "data")
        (tmp_path / "share").unlink()
        (tmp_path / "share").symlink_to("local")
        update(swarm, "app", "--force")
        succeed(swarm, "m1", "node", "update", "--availability=active", "m1")
        succeed(swarm, "m1", "node", "update", "--availability=drain", "w1")
        wait_for("app waits", lambda: "sticky-node" in [
            t["Status"].get("Reason") for t in swarm.tasks("m1", "app", running=False)])


def test_an_unnamed_volume_is_moved_and_restored_like_a_named_one(make_cluster):
    swarm = make_cluster(1, 1)
    Repository(swarm.base).create().enable(swarm)
    succeed(swarm, "m1", "node", "update", "--availability=pause", "w1")
    succeed(swarm, "m1", "service", "create", "--quiet", "--no-resolve-image", "--name=db", "--update-monitor=1ms",
            "--stop-grace-period=0s", "--mount=type=volume,target=/data", f"--label={STACK}=shop", IMAGE)
    succeed(swarm, "m1", "node", "update", "--availability=active", "w1")
    succeed(swarm, "m1", "exec", "db.1", "sh", "-c", "echo saved >/data/rows")
    back_up = swarm, "m1", "backup", "run", "db"
    wait_for("the managers know of the data", lambda: shoal(*back_up).returncode == 0,
             show=lambda: shoal(*back_up).stdout)
    succeed(swarm, "m1", "exec", "db.1", "sh", "-c", "echo later >>/data/rows")
    succeed(swarm, "m1", "service", "move", "db.1", "w1")
    task, = swarm.wait_running("m1", "db", 1)
    assert task["NodeID"] == swarm.node_id("w1") and swarm.exec_in(task, "cat", "/data/rows").stdout == "saved\nlater\n"
    succeed(swarm, "m1", "backup", "restore", "db")
    assert swarm.exec_in(swarm.wait_running("m1", "db", 1)[0], "cat", "/data/rows").stdout == "saved\n"
