"""Checks that a container's life cycle stays one phase with one table (docs/design/containers.md)."""

import re

from source import c_files, code_of, line_at

OWNER = "agent/container/state/container_phase.c"
LIVE = "agent/container/state/container_live.h"
BOOLEANS_MAX = 6


def phase_assignments(root):
    findings = []
    for path in c_files(root, "agent", "api"):
        code = code_of(root / path)
        if str(path) != OWNER:
            findings += [f"{path}:{line_at(code, match.start())}: sets the phase; call container_phase_apply()"
                         for match in re.finditer(r"(\bc->phase\s*=|\bphase\s*=\s*PHASE_)(?!=)", code)]
    return findings


def live_booleans(root):
    body = re.search(r"^struct container_live \{(.*?)^\};", code_of(root / LIVE), re.M | re.S)[1]
    names = [name.strip() for names in re.findall(r"bool\s([^;]*);", body) for name in names.split(",")]
    if len(names) <= BOOLEANS_MAX:
        return []
    return [f"{LIVE}: struct container_live has more than {BOOLEANS_MAX} booleans ({', '.join(names)}); add a phase"]
