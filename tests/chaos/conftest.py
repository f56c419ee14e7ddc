"""
Options and the one source of chance of the tests that break clusters at random. A run is told again by its seed,
as far as a real machine's timing lets it: the seed decides what is broken, in which order and for how long.
"""

import random
import sys
from pathlib import Path

import pytest
from waiting import chosen_seed

TOP = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TOP / "tests/cluster"), str(TOP / "bench")]

from faultlib import cluster_maker  # pylint: disable=wrong-import-position


def pytest_addoption(parser):
    parser.addoption(
        "--seconds", type=float, default=15, help="how long each test breaks things (15)"
    )
    parser.addoption(
        "--seed", type=int, default=None, help="decides what is broken and when (SHOAL_SEED, or 1)"
    )
    parser.addoption(
        "--agents", type=int, default=200, help="simulated ones in test_turns.py (200)"
    )


@pytest.fixture(name="seconds")
def seconds_fixture(request):
    return request.config.getoption("--seconds")


@pytest.fixture(name="chance")
def chance_fixture(request):
    """Randomness of one test; its seed is shown when the test fails."""
    seed = request.config.getoption("--seed")
    if seed is None:
        seed = chosen_seed()
    print(f"again with: --seed {seed} --seconds {request.config.getoption('--seconds'):g}")
    return random.Random(seed)


@pytest.fixture
def make_cluster():
    """As in tests/cluster."""
    yield from cluster_maker()
