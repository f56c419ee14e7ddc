"""The judge of histories: it sees each kind of lie, and calls no honest history one."""

import random

import pytest
from chain import DONE, GONE, READ, REFUSED, REMOVE, UNKNOWN, WRITE, Operation, faults, steps_back
from waiting import chosen_seed


def read(begin, end, value, manager="m1"):
    return Operation(READ, begin, end, value, manager=manager)


def write(begin, end, old, value, outcome=DONE, manager="m1"):
    return Operation(WRITE, begin, end, value, old, outcome, manager)


def removal(begin, end, outcome=DONE):
    return Operation(REMOVE, begin, end, outcome=outcome)


HONEST = {
    "one after the other": [
        write(0, 1, "a", "b"),
        read(2, 3, "b"),
        write(4, 5, "b", "c"),
        read(6, 7, "c"),
    ],
    "a read beside a write shows either": [write(0, 9, "a", "b"), read(1, 2, "a"), read(3, 4, "b")],
    "a refused write": [write(0, 1, "a", "b", REFUSED), read(2, 3, "a")],
    "an unknown write that was carried out late": [
        write(0, 1, "a", "b", UNKNOWN),
        read(2, 3, "a"),
        read(4, 5, "b"),
    ],
    "an unknown write that never was": [
        write(0, 1, "a", "b", UNKNOWN),
        read(2, 3, "a"),
        write(4, 5, "a", "c"),
    ],
    "a removal": [read(0, 1, "a"), removal(2, 5), read(3, 4, "a"), read(6, 7, GONE)],
    "a removal that nobody is sure of": [removal(0, 1, UNKNOWN), read(2, 3, "a"), read(4, 5, GONE)],
}

LIES = {
    "a lost write": [write(0, 1, "a", "b"), read(2, 3, "a")],
    "a write replaced twice": [write(0, 1, "a", "b"), write(0, 1, "a", "c")],
    "a value before it was written": [read(0, 1, "b"), write(2, 3, "a", "b")],
    "a read that goes back": [write(0, 9, "a", "b"), read(1, 2, "b"), read(3, 4, "a")],
    "a value from nowhere": [read(0, 1, "z")],
    "a register that vanishes": [read(0, 1, GONE)],
    "a removed one that comes back": [removal(0, 1), read(2, 3, "a")],
    "an unknown write that comes and goes": [
        write(0, 1, "a", "b", UNKNOWN),
        read(2, 3, "b"),
        read(4, 5, "a"),
    ],
}


@pytest.mark.parametrize("name", HONEST)
def test_honest(name):
    assert not faults("a", HONEST[name])


@pytest.mark.parametrize("name", LIES)
def test_lie(name):
    assert faults("a", LIES[name])


def test_a_manager_may_lag_but_not_go_back():
    writes = [write(0, 1, "a", "b", manager="m1"), write(2, 3, "b", "c", manager="m1")]
    assert not steps_back("a", [*writes, read(4, 5, "a", "m2"), read(6, 7, "c", "m2")])
    assert steps_back("a", [*writes, read(4, 5, "b", "m2"), read(6, 7, "a", "m2")])
    assert steps_back("a", [*writes, read(4, 5, "b", "m1")]), "what it acknowledged itself"
    assert not steps_back("a", [read(0, 1, GONE, "m2"), read(2, 3, "a", "m2")]), "not there yet"
    assert steps_back("a", [read(0, 1, "a"), read(2, 3, GONE), read(4, 5, "a")]), "it was there"


def test_made_histories():
    """Clients of a real register are believed; of one that forgets a write now and then they are not."""
    caught = 0
    first = chosen_seed()
    for seed in range(first, first + 200):
        rng = random.Random(seed)
        forgets = seed % 2
        history, value, now = [], "0", 0.0
        for i in range(1, 60):
            now += 1
            if rng.random() < 0.5:
                history.append(write(now - rng.random(), now + rng.random(), value, str(i)))
                value = value if forgets and i == 30 else str(i)
            else:
                history.append(read(now - rng.random(), now + rng.random(), value))
        wrong = faults("0", history)
        assert forgets or not wrong, wrong
        caught += bool(wrong)
    assert caught > 20
