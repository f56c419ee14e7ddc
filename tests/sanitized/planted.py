"""Tests that pass although a program has the fault PLANTED_FAULT. Only test_detection.py runs them."""

import os
import subprocess

import pytest
from faultlib import cluster_maker
from swarmlib import BIN

LIBRARY = BIN.parent / "tests/sanitized/libplanted-faults.so"


@pytest.fixture
def cluster():
    for make in cluster_maker():
        cluster = make(1, 0, formed=False)
        cluster.tool("stop", "m1")
        cluster.environment("m1", LD_PRELOAD=LIBRARY)
        cluster.tool("start", "m1", check=False)
        yield cluster


def test_running(cluster):
    """The daemon runs until the cluster is removed."""


def test_crashed(cluster):
    cluster.tool("crash", "m1")


def test_killed(cluster):
    cluster.kill_now("m1")


def test_confined():
    subprocess.run([BIN / "shoal-compose", "stack"], input=b"{}", capture_output=True,
                   env={"LD_PRELOAD": LIBRARY, "PLANTED_FAULT": os.environ["PLANTED_FAULT"]})
