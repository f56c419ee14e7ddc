"""
Requests that the repository refuses. See spoiledlib.py.
"""

import pytest
from spoiledlib import TIMERS, check_row, refuse, rows

pytestmark = [pytest.mark.slow, pytest.mark.timers(TIMERS)]


@rows(["rest"], [refuse])
def test_a_recovery_gives_the_newest_data_or_a_problem_is_open(spoiled_sites, row):
    check_row(spoiled_sites, *row)
