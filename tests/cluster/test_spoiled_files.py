"""
Damaged and deleted files of the repository. See spoiledlib.py.
"""

import pytest
from spoiledlib import TIMERS, check_row, damage, delete, rows

pytestmark = [pytest.mark.slow, pytest.mark.timers(TIMERS)]


@rows(["rest"], [damage, delete])
def test_a_recovery_gives_the_newest_data_or_a_problem_is_open(spoiled_sites, row):
    check_row(spoiled_sites, *row)
