"""
Changes of the password, the volumes and the image. See spoiledlib.py.
"""

import pytest
from spoiledlib import TABLE, TIMERS, check_row, damage, delete, refuse, rows

pytestmark = [pytest.mark.slow, pytest.mark.timers(TIMERS)]


@rows(["rest"], {row[0] for row in TABLE} - {damage, delete, refuse})
def test_a_recovery_gives_the_newest_data_or_a_problem_is_open(spoiled_sites, row):
    check_row(spoiled_sites, *row)
