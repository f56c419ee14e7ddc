"""tests/waiting.py, on which the other tests' verdicts rest."""

from unittest.mock import Mock

import pytest
from waiting import NotYet, assert_stays, let_pass, wait_for


def test_the_first_true_value_is_returned():
    assert wait_for("it", Mock(side_effect=[[], ConnectionRefusedError(), NotYet(), 7]), every=0) == 7


@pytest.mark.parametrize("error", [AssertionError, KeyError, OSError])
def test_other_errors_end_the_wait(error):
    with pytest.raises(error, match="wrong"):
        wait_for("it", Mock(side_effect=[error("wrong"), True]))


def test_a_failure_says_what_was_seen():
    with pytest.raises(AssertionError, match=r"a leader: not within 0 s .*NotYet\('503'\)\)\nthe log"):
        wait_for("a leader", Mock(side_effect=NotYet("503")), 0, show=lambda: "the log")
    with pytest.raises(AssertionError, match=r"last: \[\]\)\nnothing to show: KeyError"):
        wait_for("a leader", list, 0, show=Mock(side_effect=KeyError))


def test_a_look_that_took_all_the_time_is_not_the_last():
    looks = iter([lambda: let_pass(1.1, "the machine stands still"), lambda: True])
    # timing: expected to expire
    assert wait_for("it", lambda: next(looks)(), 1)


def test_what_does_not_stay_fails():
    with pytest.raises(AssertionError, match="it runs: no longer so"):
        assert_stays("it runs", Mock(side_effect=[True, True, False]), 60, every=0)
