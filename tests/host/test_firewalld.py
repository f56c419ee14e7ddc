"""A host with firewalld, whose firewall-cmd is a script that fails until the test allows it to succeed."""

import subprocess

import enginelib
import needs
import pytest
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.timers("reconcile=200ms")]

COMMAND = """#!/bin/sh
echo "$2" >>{root}/calls
[ -e {root}/ready ] && echo "$2" >>{root}/added
"""
WRAPPER = """#!/bin/sh -e
[ -n "$INSIDE" ] || INSIDE=1 exec unshare --mount "$0" "$@"
mount -t overlay -o lowerdir={root}/bin:/usr/bin programs /usr/bin
exec {shoald} "$@"
"""


@pytest.fixture(scope="module", autouse=True, name="root")
def with_firewall_cmd(tmp_path_factory):
    root = tmp_path_factory.mktemp("firewalld")
    (root / "bin").mkdir()
    for path, text in (("bin/firewall-cmd", COMMAND), ("shoald", WRAPPER)):
        (root / path).write_text(text.format(root=root, shoald=enginelib.SHOALD))
        (root / path).chmod(0o755)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(enginelib, "SHOALD", root / "shoald")
        yield root


def test_a_failed_firewall_cmd_is_tried_again(root, daemon):
    subprocess.run(["nsenter", "-t", str(daemon.host.pid), "--net", "nft", "add table inet firewalld"], check=True)
    wait_for("several attempts", lambda: len((root / "calls").read_text().split()) >= 4, 30)
    assert daemon.log.read_text().count("through firewalld") <= 2
    (root / "ready").touch()
    wait_for("the bridge is added", lambda: "--add-interface=shoal0" in (root / "added").read_text(), 30)
