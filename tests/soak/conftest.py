"""The soak uses the libraries of the cluster tests."""

import sys
from pathlib import Path

import pytest

sys.path.append(str(Path(__file__).resolve().parents[1] / "cluster"))

from faultlib import cluster_maker  # noqa: E402


@pytest.fixture
def make_cluster():
    """As in tests/cluster."""
    yield from cluster_maker()
