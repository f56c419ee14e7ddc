"""
Imports every module that defines measures, which registers them in measures.MEASURES.
"""

import importlib
from pathlib import Path

PROGRAMS = {"encryption"}  # These modules run on their own.


def load() -> None:
    for path in sorted(Path(__file__).parent.glob("*.py")):
        if path.stem not in PROGRAMS:
            importlib.import_module(path.stem)
