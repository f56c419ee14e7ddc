"""
Stopped containers look and behave the same once the daemon has compacted them, at startup or because others were used.
"""

import contextlib
import json
import sqlite3

import needs
import pytest
from enginelib import IMAGE
from waiting import wait_for

EXPANDED = 64  # LIMIT_STOPPED_EXPANDED

pytestmark = needs.ENGINE + [pytest.mark.slow]


def crowd_out(daemon):
    api = daemon.client().api
    for _ in range(2 * EXPANDED):
        api.create_container(IMAGE, ["true"])


def restart(daemon):
    daemon.process.kill()
    daemon.process.wait()
    daemon.start()


def listed(daemon, **filters):
    return [{**one, "Status": ""} for one in daemon.client().api.containers(all=True, filters=filters)]


def inspect(daemon, name):
    return json.loads(daemon.docker("inspect", "--type", "container", name))[0]


@pytest.mark.parametrize("compact", [crowd_out, restart])
def test_a_compact_container_is_unchanged(daemon, name, compact):
    daemon.docker("create", "--name", f"{name}-first", "-e", "OTHER=1", IMAGE, "true")
    done = daemon.run("run", "--name", name, "-l", f"{name}=\u00e9\n", "-v", f"{name}:/v", "-p", "80", IMAGE,
                      "sh", "-c", "echo out; exit 7")
    assert done.returncode == 7
    daemon.docker("create", "--name", f"{name}-web", "--link", f"{name}:db", IMAGE, "true")
    daemon.docker("stop", name)  # waits for the cleanup
    before, rows = inspect(daemon, name), listed(daemon, label=name)
    assert rows[0]["Names"] == [f"/{name}", f"/{name}-web/db"]

    compact(daemon)
    for filters in {"label": name}, {"volume": name}, {"id": before["Id"][:12]}, {"exited": "7", "network": "bridge"}:
        assert listed(daemon, **filters) == rows
    assert listed(daemon, since=f"{name}-first", before=f"{name}-web") == rows
    assert before["Id"] in [one["Id"] for one in daemon.client().api.df()["Containers"]]
    assert before["Id"] in daemon.run("volume", "rm", name).stderr
    assert before["Id"] in daemon.run("create", "--name", name, IMAGE, "true").stderr
    assert "conflict" in daemon.run("rmi", IMAGE).stderr
    assert inspect(daemon, name) == before
    assert daemon.run("start", "-a", name).returncode == 7
    assert daemon.docker("logs", name) == "out\nout"

    compact(daemon)
    assert daemon.client().api.prune_containers({"label": name})["ContainersDeleted"] == [before["Id"]]
    daemon.docker("volume", "rm", name)
    daemon.docker("container", "prune", "-f")


def test_a_restart_policy_set_on_a_compact_container_applies_at_startup(daemon, name):
    daemon.docker("run", "-d", "--name", name, IMAGE, "sleep", "1000")
    daemon.docker("kill", name)
    restart(daemon)
    daemon.docker("update", "--restart", "always", name)
    restart(daemon)
    wait_for("the container runs", lambda: inspect(daemon, name)["State"]["Running"])


def test_the_newer_of_two_records_keeps_their_name(daemon, name):
    older, newer = (daemon.docker("create", "--name", one, IMAGE, "true") for one in (f"{name}-old", name))
    daemon.stop()
    with contextlib.closing(sqlite3.connect(daemon.root / "data/containers.db")) as db, db:
        db.execute("UPDATE containers SET doc = replace(doc, ?, ?)", (f"{name}-old", name))
    daemon.start()
    assert inspect(daemon, name)["Id"] == newer
    assert inspect(daemon, older)["Name"] == f"/{older}"
