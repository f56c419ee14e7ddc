"""
API handlers reach the swarm's objects only through functions that know the caller.

A handler that resolves a name itself would show a token another stack's object, and one that sends a control request
itself would bypass the leader's authorisation and the audit log.
"""

import re
from pathlib import Path

import pytest

from source import c_files, code_of, line_at

ROOT = Path(__file__).resolve().parents[2]

# A function, what handlers call instead, and the files that implement that or act for the daemon itself.
BYPASSES = [
    ("store_resolve", "api_resolve()", {"api/audit/audit.c"}),
    ("manager_control", "api_control() or api_control_send()",
     {"api/cluster/swarm_common.c", "api/access/api_ca.c", "api/access/last_use.c", "api/access/oidc.c",
      "api/audit/replicate.c", "api/backup/check.c"}),
    ("engine_networks", "networks_walk()", {"api/host/networks_view.c"}),
    ("history_at", "struct watcher", {"api/events/watch_lines.c"}),
]


@pytest.mark.parametrize("function, instead, allowed", BYPASSES, ids=[row[0] for row in BYPASSES])
def test_handlers_do_not_bypass_the_caller(function, instead, allowed):
    findings, callers = [], set()
    for path in c_files(ROOT):
        if path.parts[0] != "api":
            continue
        code = code_of(ROOT / path)
        for call in re.finditer(rf"\b{function}\s*\(", code):
            callers.add(str(path))
            if str(path) not in allowed:
                findings.append(f"{path}:{line_at(code, call.start())}: use {instead} instead of {function}()")
    assert not findings, "\n" + "\n".join(findings)
    assert callers == allowed
