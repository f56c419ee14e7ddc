"""
Other databases, servers and versions of restic. See spoiledlib.py.
"""

import pytest
from spoiledlib import SITES, TIMERS, check_row, rows

pytestmark = [pytest.mark.slow, pytest.mark.timers(TIMERS)]


@rows([name for name in SITES if name != "rest"])
def test_a_recovery_gives_the_newest_data_or_a_problem_is_open(spoiled_sites, row):
    check_row(spoiled_sites, *row)
