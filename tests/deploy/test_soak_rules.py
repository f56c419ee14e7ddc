"""The soak uses every feature that docs/features.md lists, and its check of trends tells leaks from noise."""

import random
import re
import sys

import pytest
from runner.jobs import TOP
from waiting import chosen_seed

sys.path += [str(TOP / "tests/cluster"), str(TOP / "tests/soak")]

from steps import STEPS, UNUSED  # noqa: E402
from trend import KIB, MIB, growing  # noqa: E402

pytestmark = pytest.mark.meta

ROUNDS = 90
CONNECTIVES = {"and", "with", "from", "over", "for"}


def test_every_feature_has_a_step_or_a_reason():
    section = (TOP / "docs/features.md").read_text()
    rows = [line.split("|")[2] for line in section.splitlines() if line.startswith("| ")][1:]
    text = re.sub(r"\]\(.*?\)|[\[`]", "", "\n".join(rows))
    phrases = {phrase for group in (*(step.features for step in STEPS), *UNUSED.values()) for phrase in group}
    for phrase in sorted(phrases, key=lambda phrase: (-len(phrase), phrase)):
        text, count = re.subn(rf"\b{re.escape(phrase)}\b", ",", text)
        assert count, f"docs/features.md no longer lists {phrase!r}"
    assert not set(re.findall(r"\w+", text)) - CONNECTIVES, "add a step for these features to tests/soak"


def is_reported(name, value_of):
    return f"m1 {name}" in growing([{f"m1 {name}": value_of(n)} for n in range(ROUNDS)])


@pytest.mark.parametrize("value_of", [
    pytest.param(lambda n: 0, id="constant"),
    pytest.param(lambda n: n % 25, id="sawtooth"),
    pytest.param(lambda n: min(n, 29), id="filled buffer"),
    pytest.param(lambda n: 50 * (n > 40), id="one step"),
    pytest.param(lambda n: n * (n % 7 == 0), id="spikes"),
    pytest.param(lambda n: n if n % 30 == 5 else 100, id="dips"),
])
def test_a_bounded_pattern_passes_and_hides_no_leak(value_of):
    assert not is_reported("mounts", value_of)
    assert is_reported("mounts", lambda n: value_of(n) + n // 6)


def test_a_small_leak_of_memory_is_found_in_noise():
    noise = random.Random(chosen_seed())
    assert not is_reported("heap bytes", lambda n: 9 * MIB + noise.randrange(100 * KIB))
    assert is_reported("heap bytes", lambda n: 9 * MIB + noise.randrange(100 * KIB) + n * 6 * KIB)


def test_growth_must_exceed_the_tolerance():
    assert not is_reported("heap bytes", lambda n: n // 30 * 64 * KIB)
    assert is_reported("heap bytes", lambda n: n // 30 * (64 * KIB + 1))


def test_a_resource_with_a_ceiling_may_grow_up_to_it():
    assert not is_reported("largest WAL bytes", lambda n: n * 8 * MIB // (ROUNDS - 1))
    assert is_reported("largest WAL bytes", lambda n: 8 * MIB + (n == 5))


def test_a_resource_that_appears_late_starts_at_zero():
    assert growing([{}, {"m1 links": 1}, {"m1 links": 2}]) == {"m1 links": "rose from 0 to 1 to 2 in 3 rounds"}


def test_too_few_samples_are_an_error():
    with pytest.raises(ValueError, match="at least 3 samples"):
        growing([{}, {}])
