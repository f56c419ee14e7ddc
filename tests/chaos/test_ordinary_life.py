"""
Ordinary acts never lose data. Nothing crashes and no node is cut off here, so every acknowledged write must survive.

ordinary.py has the acts, world.py explains the terms, and README.md the variables.
"""

import contextlib

import database
from ordinary import Owner
from world import World


def test_ordinary_acts_lose_no_write(make_cluster, chance, seconds):
    cluster = make_cluster(1, 3)
    with contextlib.closing(World(cluster)) as world:
        database.load_image(cluster, world.run)
        password = cluster.base / "password"
        password.write_text("ordinary life")
        done = world.run("backup", "enable", "--repository", cluster.base / "repository", "--password-file", password)
        assert done.returncode == 0, done.stderr
        owner = Owner(world, "owner", chance)
        world.play([owner], seconds)
        print(f"acknowledged: {owner.database.acknowledged} commits, and {owner.worker_writes()} writes of the worker")
