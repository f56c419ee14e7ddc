"""The OpenAPI file passes Redocly's linter."""

import json
import os
import subprocess
from pathlib import Path

import outside
import pytest

pytestmark = pytest.mark.lint

OPENAPI = Path(__file__).resolve().parents[2] / "docs/reference/openapi.yaml"
OFFLINE = {"REDOCLY_TELEMETRY": "off", "REDOCLY_SUPPRESS_UPDATE_NOTICE": "true"}
# Redocly's advice on style, which does not affect a generated client. Any other warning fails the test.
STYLE = {
    "info-license",
    "no-ambiguous-paths",  # /services/plan and /services/{id} follow the form of Docker's routes
    "operation-2xx-response",  # a WebSocket responds with 101
    "operation-4xx-response",  # `default` covers them
}


def test_redocly_reports_no_error():
    cli = outside.npm_modules("@redocly/cli") / "@redocly/cli/bin/cli.js"
    done = subprocess.run([outside.conda_program("nodejs", "bin/node"), cli, "lint", "--format=json",
                           "--max-problems=1000", OPENAPI], env={**os.environ, **OFFLINE}, capture_output=True,
                          text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert [problem for problem in json.loads(done.stdout)["problems"] if problem["ruleId"] not in STYLE] == []
