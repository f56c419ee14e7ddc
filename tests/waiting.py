"""
How tests wait. wait_for() is for all that announces itself by no event; no test has a loop of its own for that.
The other two are for tests in which the time that passes is the subject.

check_latency() and chosen_seed() keep the speed of the machine and chance out of a test's result.
"""

import http.client
import os
import time

SHOWN_MAX = 4000


class NotYet(Exception):
    """Raised in a condition: it is not true, and this says why."""


# What a daemon that is starting, or a file that is still to come, answers. Any other error ends a wait at once, a
# failed assertion too: that is how a condition checks what must hold on the way.
PASSING = (NotYet, ConnectionError, TimeoutError, BlockingIOError, FileNotFoundError, ProcessLookupError,
           http.client.HTTPException)


def wait_for(what, condition, seconds=30, every=None, show=None, passing=PASSING):
    """
    The first true value of condition(). It is asked once more after the time is over, so a machine that stood still
    fails no test. The failure names `what`, the last value or error, and what show() returns: a log, a state.
    Without `every`, the pause between two calls grows with the time waited, from 0.05 to 0.25 s, to save CPU time.
    """
    __tracebackhide__ = True  # pytest shows the line that waited
    end, asked = time.monotonic() + seconds, 0
    while True:
        late, error = time.monotonic() >= end, None
        asked += 1
        try:
            if last := condition():
                return last
        except passing as raised:
            last = error = raised
        except NotYet as raised:
            if not isinstance(raised.__cause__, passing):  # dial() wraps some of its OSErrors
                raise
            last = error = raised
        if late:
            raise AssertionError(f"{what}: not within {seconds:g} s (asked {asked} times, last: {last!r})"
                                 + _shown(show)) from error
        waited = seconds - (end - time.monotonic())
        time.sleep(min(max(0.05, waited / 5), 0.25) if every is None else every)


def _shown(show):
    try:
        return "\n" + str(show())[-SHOWN_MAX:] if show else ""
    except Exception as error:  # pylint: disable=broad-except
        return f"\nnothing to show: {error!r}"


def assert_stays(what, condition, seconds, every=0.1):
    """Asks again and again for that long: the condition must be true each time."""
    __tracebackhide__ = True
    begun = time.monotonic()
    while (passed := time.monotonic() - begun) < seconds:
        assert condition(), f"{what}: no longer so after {passed:.1f} of {seconds:g} s"
        time.sleep(every)


def let_pass(seconds, why):
    """Time as a test's input: the moment of a kill, the pace of a slow reader. Never to give something time to end."""
    assert why
    time.sleep(seconds)


def check_latency(name, seconds, limit):
    """
    Prints a measured wall time with its limit. Fails the test above the limit only if SHOAL_CHECK_LATENCY is set,
    as `bench/run latency` does. `name` is the figure's name there. Call it from the test function itself.
    """
    __tracebackhide__ = True
    assert name.isidentifier(), f"`bench/run latency` cannot read {name!r}; use letters, digits and underscores"
    print(f"latency: {name} {seconds * 1000:.1f} ms, limit {limit * 1000:g} ms")
    if os.environ.get("SHOAL_CHECK_LATENCY"):
        assert seconds <= limit, f"{name} took {seconds:.3f} s; the limit is {limit:g} s"


def chosen_seed():
    """Returns SHOAL_SEED, or 1 if it is unset. Prints the seed so that a failure can be repeated."""
    seed = int(os.environ.get("SHOAL_SEED") or 1)
    print(f"repeat with SHOAL_SEED={seed}")
    return seed
