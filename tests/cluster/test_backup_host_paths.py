"""
Host directories and single files in backups, restores, verifications and rebuilds.
"""

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest
from movelib import describe
from repositorylib import LONG_S, STACK_LABEL, Repository, fails, ok, snapshots, volume_path
from swarmlib import IMAGE
from tokenlib import LISTEN, Client, token
from waiting import wait_for

pytestmark = pytest.mark.slow

SHARES = (f"--label={STACK_LABEL}=shop", "--label=shoal.placement.sticky=true",
          "--label=shoal.placement.sticky.overlap=true")
YEARLY = "--label=shoal.backup=0 0 1 1 *"


@pytest.fixture(scope="module")
def swarm(make_shared_cluster):
    made = make_shared_cluster(1, 1, LISTEN, "--tls-swarm")
    made.repository = Repository(made.base).create().enable(made)
    made.update("m1", "/nodes/w1", {"Availability": "pause"})
    return made


@pytest.fixture
def host(swarm, request):
    (path := swarm.base / request.node.name[5:30]).mkdir()
    return path


def bind(source, target="/data"):
    return f"--mount=type=bind,source={source},target={target}"


def create(swarm, name, *flags, script="exec sleep 1000000"):
    ok(swarm, "m1", "service", "create", "--detach", "--no-resolve-image", "--name", name, "--stop-grace-period=0s",
       "--restart-delay=0s", YEARLY, *flags, IMAGE, "sh", "-c", script)
    return task(swarm, name)


def task(swarm, name):
    return swarm.wait_running("m1", name, 1, LONG_S)[0]


def fill(directory, **files):
    directory.mkdir(parents=True, exist_ok=True)
    for name, text in files.items():
        (directory / name).write_text(text)
    return directory


def restore(swarm, *argv):
    """Returns the places that keep the replaced files."""
    output = ok(swarm, "m1", "backup", "restore", "--yes", *argv)
    return [Path(line.split("kept as ")[1]) for line in output.splitlines() if "kept as /" in line]


def saved_files(swarm, service):
    listing = swarm.repository.restic("ls", "--no-lock", "--json", snapshots(swarm, "m1", service)[-1]["ID"])
    return {json.loads(line).get("name") for line in listing.splitlines()}


def test_a_restore_replaces_directories_files_and_links_and_keeps_the_old_files(swarm, host):
    outer, linked = fill(host / "my data", a="1"), fill(host / "disk/real", c="1")
    inner, device = fill(outer / "sub/inner", b="1"), fill(host / "device", d="1")
    (host / "link").symlink_to(linked)
    (host / "single").write_text("1")
    os.chown(outer, 70, 71)
    os.setxattr(outer, "user.a", b"1")
    create(swarm, "mixed", bind(f"{outer}/"), bind(inner, "/inner"), bind(host / "link", "/link"),
           bind(host / "single", "/single"), "--mount=source=mixed,target=/volume",
           f"--mount=source=lent,target=/lent,volume-opt=type=none,volume-opt=o=bind,volume-opt=device={device}",
           "--label=shoal.backup.verify.command=[ $(cat /data/a /inner/b /link/c /lent/d /single) = 11111 ]")
    volume = fill(volume_path(swarm, "m1", "mixed"), v="1")
    before = [describe(path) for path in (outer, linked, device)]
    ok(swarm, "m1", "backup", "run", "mixed")
    assert str(outer) in ok(swarm, "m1", "backup", "ls", "--no-trunc", "mixed")
    for file in (outer / "a", outer / "new", inner / "b", linked / "c", device / "d", host / "single", volume / "v"):
        file.write_text("2")
    os.chown(outer, 0, 0)
    ok(swarm, "m1", "backup", "verify", "mixed")

    kept = restore(swarm, "mixed")
    assert [describe(path) for path in (linked, device)] == before[1:] and (host / "link").is_symlink()
    assert [path.read_text() for path in (outer / "a", inner / "b", host / "single", volume / "v")] == ["1"] * 4
    assert (outer.stat().st_uid, os.getxattr(outer, "user.a")) == (70, b"1") and not (outer / "new").exists()
    old = [file for place in kept for file in (place, *place.rglob("*")) if file.is_file()]
    assert len(kept) == 5 and [file.read_text() for file in old] == ["2"] * 6
    wait_for("no stage is left", lambda: not list(host.rglob(".shoal-restore-*")))
    ok(swarm, "m1", "backup", "run", "mixed")
    assert not [name for name in saved_files(swarm, "mixed") if str(name).startswith(".shoal")]


def test_a_mount_point_is_restored_in_place_and_mounts_below_it_are_spared(swarm, host):
    swarm.inside("m1", "sh", "-ec", 'mount -t tmpfs t "$0"; mkdir "$0/below" "$0.below"; '
                 'mount --bind "$0.below" "$0/below"', str(host))
    seen = Path(f"/proc/{swarm.daemon('m1')}/root{host}")
    fill(seen, value="1")
    fill(seen / "below", foreign="1")
    create(swarm, "mounted", bind(host))
    ok(swarm, "m1", "backup", "run", "mounted")
    assert "foreign" not in saved_files(swarm, "mounted")
    assert f"{host}/below is another file system" in str(swarm.get("m1", "/problems"))
    fill(seen, value="2")
    kept, = restore(swarm, "mounted")
    assert (seen / "value").read_text() == (seen / "below/foreign").read_text() == "1"
    assert (seen / kept.relative_to(host) / "value").read_text() == "2"


def test_the_data_root_and_the_repository_are_not_saved(swarm, host):
    create(swarm, "spared", bind(swarm.dir / "m1"), bind(swarm.repository.path, "/repository"),
           bind(fill(host, value="1"), "/own"))
    ok(swarm, "m1", "backup", "run", "spared")
    assert {"value", ".mover", "keys"} & saved_files(swarm, "spared") == {"value"}
    ok(swarm, "m1", "service", "rm", "spared")


def test_a_restore_that_cannot_replace_one_path_changes_none(swarm, host):
    first, second = fill(host / "first", value="1"), fill(host / "second", value="1")
    create(swarm, "stuck", bind(first), bind(second, "/second"), "--mount=source=stuck,target=/volume")
    ok(swarm, "m1", "backup", "run", "stuck")
    volume = fill(volume_path(swarm, "m1", "stuck"), value="2")
    fill(first, value="2")
    subprocess.run(["chattr", "+i", fill(second, value="2") / "value"], check=True)
    try:
        assert f"cannot rename {second}/value" in fails(swarm, "m1", "backup", "restore", "--yes", "stuck")
    finally:
        subprocess.run(["chattr", "-i", second / "value"], check=True)
    assert [(path / "value").read_text() for path in (first, second, volume)] == ["2"] * 3
    wait_for("nothing else is left", lambda: sorted(os.listdir(host)) == ["first", "second"])


def test_another_writer_is_frozen_for_the_backup_and_restarted_by_the_restore(swarm, host):
    create(swarm, "web", bind(host), *SHARES)
    count = "while :; do i=$((i+1)); for f in a b; do echo $i >/data/t; mv /data/t /data/$f; done; sleep 0.01; done"
    writer = create(swarm, "worker", bind(host), *SHARES, script=count)
    wait_for("the worker writes", (host / "b").exists)
    ok(swarm, "m1", "backup", "run", "web")
    snapshot, = snapshots(swarm, "m1", "web")
    swarm.repository.restic("restore", "--no-lock", snapshot["ID"], "--target", out := swarm.base / "out")
    a, b = (int(next(out.rglob(name)).read_text()) for name in "ab")
    assert a - b in (0, 1)

    ok(swarm, "m1", "run", "-d", "--name=editor", "--network=none", "-v", f"{host}:/data", IMAGE, "sleep", "1000")
    assert "container editor on the target node is using" in fails(swarm, "m1", "backup", "restore", "--yes", "web")
    ok(swarm, "m1", "rm", "--force", "editor")
    restore(swarm, "web")
    assert task(swarm, "worker")["ID"] != writer["ID"]
    ok(swarm, "m1", "service", "rm", "worker")


def test_only_paths_of_the_present_specification_are_restored(swarm, host):
    old, new = fill(host / "old", value="1"), fill(host / "new", value="1")
    create(swarm, "changed", bind(old), "--mount=source=changed,target=/volume")
    ok(swarm, "m1", "backup", "run", "changed")
    snapshot, = snapshots(swarm, "m1", "changed")
    ok(swarm, "m1", "service", "update", "--quiet", "--mount-add", f"type=bind,source={new},target=/data", "changed")
    for path in (old, new):
        fill(path, value="2")
    output = ok(swarm, "m1", "backup", "restore", "--yes", "--snapshot", snapshot["ID"], "changed")
    assert (old / "value").read_text() == (new / "value").read_text() == "2" and "kept as /" not in output
    shutil.rmtree(new)
    assert f"cannot read the host path {new}" in fails(swarm, "m1", "backup", "run", "changed")


def test_another_service_s_directory_needs_a_grant_and_a_path_of_its_own(swarm, host):
    source, target = fill(host / "prod", value="prod"), fill(host / "staging", value="staging")
    create(swarm, "prod_app", bind(source), f"--label={STACK_LABEL}=prod")
    create(swarm, "same", bind(source), *SHARES)
    ok(swarm, "m1", "backup", "run", "prod_app")
    assert "uses the same" in fails(swarm, "m1", "backup", "restore", "--yes", "same", "--from", "prod_app")

    client = Client(swarm, token(swarm, "ci", "deploy", Stacks=["prod", "staging"], Grants=[f"bind={target}"]))
    client.wait_status("m1", 200)
    text = json.dumps({"services": {"app": {"image": IMAGE, "stop_grace_period": "0s", "volumes": [f"{target}:/d"]}}})
    answer = client.ask("m1", "PUT", "/stacks/staging?resolve-image=never", {"Files": {"compose.yaml": text}})
    assert answer.status == 201, answer.body
    task(swarm, "staging_app")
    answer = client.ask("m1", "POST", "/services/staging_app/restore?slot=1&from=prod_app")
    assert answer.status == 403 and f"bind-ro={source}" in str(answer.body), answer.body
    restore(swarm, "staging_app", "--from", "prod_app")
    assert (target / "value").read_text() == (source / "value").read_text() == "prod"


def test_a_rebuild_creates_the_paths_on_a_new_server(make_cluster):
    swarm = make_cluster(2, 0, formed=False)
    ok(swarm, "m1", "swarm", "init")
    repository = Repository(swarm.base).create().enable(swarm)
    shared, device = fill(swarm.base / "srv/app/uploads", value="1"), fill(swarm.base / "srv/device", value="1")
    create(swarm, "web", bind(shared), *SHARES)
    create(swarm, "worker", bind(shared), *SHARES,
           f"--mount=source=lent,target=/lent,volume-opt=type=none,volume-opt=o=bind,volume-opt=device={device}")
    for name in ("web", "worker"):
        ok(swarm, "m1", "backup", "run", name)
    wait_for("the end of retention and its lock", lambda: swarm.get("m1", "/backup")["Prune"].get("EndedAt"), LONG_S)
    swarm.tool("crash", "m1")
    shutil.rmtree(swarm.base / "srv")
    ok(swarm, "m2", "backup", "rebuild", *repository.flags)
    for name in ("web", "worker"):
        swarm.wait_running("m2", name, 1, LONG_S)
    assert (shared / "value").read_text() == (device / "value").read_text() == "1"
