"""
An operator's life: deployments of good and bad releases, among drains, partitions, restarts and clock jumps.

The checks are the promises of docs/design/tasks.md. world.py explains the terms, and README.md the variables.
"""

import contextlib
import random
import shutil

import database
import pytest
from applications import AutoscaledStack, Service, Stack
from clocklib import ClockCluster
from incidents import Administrator
from schedules import ScheduledJob
from world import SAMPLE_S, World


def make_actors(world, chance):
    """Each actor has its own random numbers, so that its operations do not depend on the others' timing."""
    def own():
        return random.Random(chance.getrandbits(64))

    orders = dict(zip(("api", "web"), chance.sample(["stop-first", "start-first"], 2)))
    return [Administrator(world, "admin", own()),
            Service(world, "stopping", own(), 8001, "stop-first"),
            Service(world, "starting", own(), 8002, "start-first"),
            Stack(world, "shop", own(), {"api": 8003, "web": 8004}, orders),
            AutoscaledStack(world, "scaled", own(), 8005),
            ScheduledJob(world, "nightly", own())]


@pytest.mark.skipif(not shutil.which("docker"), reason="needs the docker CLI")
@pytest.mark.docker_cli(26)
def test_deployments_keep_their_promises(make_cluster, chance, seconds):
    cluster = make_cluster(3, 2, kind=ClockCluster)
    with contextlib.closing(World(cluster)) as world:
        database.load_image(cluster, world.run)
        cluster.restart(*cluster.managers)  # From now on, their clocks can be set.
        actors = make_actors(world, chance)
        actors[0].mend()
        world.repeat(world.sample, SAMPLE_S)
        world.play(actors, seconds)
