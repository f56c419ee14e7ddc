"""
One row of a database that cannot be read, by a disk's fault or another's hand: it is left out with
a word in the log, and all others are there.
"""

import sqlite3

import needs
import pytest
from enginelib import IMAGE
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.slow]


def damage(daemon, file, sql, *values):
    with sqlite3.connect(next(daemon.root.glob(f"data/**/{file}"))) as db:
        assert db.execute(sql, values).rowcount > 0
    db.close()


@pytest.mark.parametrize("damaged", ["a", "bridge"])
def test_a_network(daemon, name, damaged):
    for one in "ab":
        daemon.docker("network", "create", f"{name}-{one}")
    row = damaged if damaged == "bridge" else f"{name}-{damaged}"
    found = daemon.docker("network", "inspect", "-f", "{{.Id}}", row).strip()
    daemon.stop()
    damage(daemon, "networks.db", "UPDATE networks SET doc = '{' WHERE id = ?", found)
    daemon.start()
    wait_for("a line in the log", lambda: f"ignoring stored network {found}" in daemon.log.read_text(), 60)
    there = daemon.docker("network", "ls", "--format", "{{.Name}}").split()
    assert {"bridge", "host", "none", f"{name}-b"} <= set(there)
    daemon.docker("run", "--rm", "--network", f"{name}-b", IMAGE, "true")
    daemon.docker("run", "--rm", IMAGE, "true")
    daemon.docker("network", "rm", *(n for n in there if n.startswith(name)))


def test_an_endpoint(daemon, name):
    daemon.docker("run", "-d", "--name", name, IMAGE, "sleep", "1000")
    daemon.stop()
    damage(daemon, "networks.db", "UPDATE endpoints SET doc = '[]'")
    daemon.start()
    wait_for("a line in the log", lambda: "ignoring stored endpoint" in daemon.log.read_text(), 60)
    daemon.docker("rm", "-f", name)
    daemon.docker("run", "--rm", IMAGE, "true")


def test_an_image(daemon):
    """It is listed, so that it can be removed."""
    image = daemon.docker("inspect", "-f", "{{.Id}}", IMAGE).strip()
    with sqlite3.connect(next(daemon.root.glob("data/**/images.db"))) as db:
        (whole,), = db.execute("SELECT data FROM content WHERE digest = ?", (image,))
    db.close()
    change = "UPDATE content SET data = ? WHERE digest = ?"
    damage(daemon, "images.db", change, b"{", image)
    try:
        assert daemon.docker("images", "-q", "--no-trunc").split() == [image]
    finally:
        damage(daemon, "images.db", change, whole, image)


def test_a_task(daemon, name):
    """The managers have it made anew."""
    daemon.docker("swarm", "init", "--advertise-addr", "127.0.0.1", "--listen-addr", "127.0.0.1:2377")
    try:
        daemon.docker("service", "create", "--no-resolve-image", "--name", name, "--replicas", "2", IMAGE, "sleep",
                      "1000")
        daemon.stop()
        damage(daemon, "worker.db", "UPDATE work SET record = x'ff' WHERE id IN (SELECT id FROM work LIMIT 1)")
        daemon.start()
        wait_for("a line in the log", lambda: "skipping task" in daemon.log.read_text(), 60)
        wait_for("two replicas",
                 lambda: daemon.docker("service", "ls", "--format", "{{.Replicas}}").strip() == "2/2", 60)
        wait_for("two containers", lambda: len(daemon.docker("ps", "-q", "--filter", f"name={name}").split()) == 2, 60)
    finally:
        daemon.docker("swarm", "leave", "--force")
