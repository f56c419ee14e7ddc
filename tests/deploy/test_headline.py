"""The decisions of `bench/run --short`, with given samples."""

import sys
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "bench"))
sys.dont_write_bytecode = True

import catalog  # noqa: E402
import headline  # noqa: E402
from measures import FIGURES, MEASURES  # noqa: E402

catalog.load()


def compare(figure, ours, theirs=100, **options):
    """`ours` has one value for each set of samples that may be taken. The rest is left in it."""
    def take(_):
        return [{figure: [ours.pop(0)]}, {figure: [theirs]}]

    return headline.compare(take, [headline.Headline("measure", 1, 0, (figure,))], **options)


@pytest.mark.parametrize("figure, value, worse", [
    ("start", 109, False), ("start", 111, True), ("start", 50, False),
    ("idle_memory", 111, True),
    ("dns_answers", 91, False), ("dns_answers", 89, True), ("dns_answers", 200, False)])
def test_a_figure_is_marked_if_it_is_more_than_a_tenth_worse(figure, value, worse, capsys):
    assert headline.report(compare(figure, [value] * 3), "the release") != worse
    _, row, summary = capsys.readouterr().out.splitlines()
    assert row.endswith("WORSE") == worse and summary.endswith(f"the release: {int(worse)} of 1")


def test_one_noisy_set_of_samples_marks_nothing():
    assert not compare("start", [200, 100, 100])[0].is_worse


def test_a_good_figure_is_measured_once():
    ours = [100, 200]
    assert not compare("start", ours)[0].is_worse and ours == [200]


def test_nothing_is_measured_again_beyond_the_budget():
    ours = [200, 100]
    assert compare("start", ours, budget_s=0)[0].is_worse and ours == [100]


def test_every_headline_can_be_measured_beside_another_build():
    for one in headline.HEADLINES:
        assert not MEASURES[one.measure].alone and set(one.figures) <= FIGURES.keys()
