"""
Whether this process may create namespaces, mounts, devices and cgroups. Being root is not enough: root in an
unprivileged container or in a user namespace may not.
"""

import os
from pathlib import Path

import pytest

CAP_NET_ADMIN, CAP_SYS_ADMIN = 12, 21
REASON = "needs root with full privileges"  # the same as NEEDS_PRIVILEGES in unit/skip.h


def _privileged():
    status = dict(line.split(":", 1) for line in Path("/proc/self/status").read_text().splitlines())
    wanted = 1 << CAP_NET_ADMIN | 1 << CAP_SYS_ADMIN
    uid_map = Path("/proc/self/uid_map")
    in_user_namespace = uid_map.exists() and uid_map.read_text().split() != ["0", "0", "4294967295"]
    return os.geteuid() == 0 and int(status["CapEff"], 16) & wanted == wanted and not in_user_namespace


PRIVILEGED = _privileged()
needs_privileges = pytest.mark.skipif(not PRIVILEGED, reason=REASON)
