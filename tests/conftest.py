"""For all tests: no daemon that they start asks a registry outside of this machine."""

import os
from pathlib import Path

import pytest

# A failed assertion in a library shows its values, as one in a test does.
pytest.register_assert_rewrite(*(path.stem for path in Path(__file__).parent.glob("*/*lib.py")))

NOBODY = "http://127.0.0.1:9"  # the port that discards

os.environ.update(HTTP_PROXY=NOBODY, HTTPS_PROXY=NOBODY, NO_PROXY="")
