"""The web UI passes ESLint, and its JSDoc annotations pass TypeScript's checker."""

import os
import subprocess
from pathlib import Path

import outside
import pytest

pytestmark = pytest.mark.lint

UI = Path(__file__).resolve().parents[2] / "ui"


def test_eslint():
    modules = outside.npm_modules("eslint")  # Debian 12's version cannot parse ES2020
    done = subprocess.run([outside.conda_program("nodejs", "bin/node"), modules / "eslint/bin/eslint.js", "."], cwd=UI,
                          env={**os.environ, "NODE_PATH": str(modules)}, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def test_types():
    done = subprocess.run([outside.debian_program("node-typescript", "tsc"), "-p", UI / "jsconfig.json"],
                          capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
