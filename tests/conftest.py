"""For all tests: no daemon that they start asks a registry outside of this machine."""

import os
from pathlib import Path

import pytest

# A failed assertion in a library shows its values, as one in a test does.
pytest.register_assert_rewrite(*(path.stem for path in Path(__file__).parent.glob("*/*lib.py")))

NOBODY = "http://127.0.0.1:9"  # the port that discards

os.environ.update(HTTP_PROXY=NOBODY, HTTPS_PROXY=NOBODY, NO_PROXY="")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items):
    """A test that depends on an earlier one fails in reverse order: `deploy/test --reverse`."""
    if "SHOAL_TEST_REVERSE" in os.environ:
        items.reverse()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item, nextitem):
    """Tears down the file's shared fixtures after a `destructive` test and before a `fresh` one."""
    if nextitem and (item.get_closest_marker("destructive") or nextitem.get_closest_marker("fresh")):
        return item.ihook.pytest_runtest_protocol(item=item, nextitem=None)
    return None


@pytest.fixture(scope="module", autouse=True)
def _short_timers(request):
    """Passes a file's `timers` mark to the daemons that its tests start."""
    with pytest.MonkeyPatch.context() as patch:
        if mark := request.node.get_closest_marker("timers"):
            patch.setenv("SHOAL_TEST_TIMERS", *mark.args)
        yield
