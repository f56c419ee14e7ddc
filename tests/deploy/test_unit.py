"""deploy/shoald.service and shoal.slice: systemd takes them as they are meant."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

UNIT = Path(__file__).resolve().parents[2] / "deploy/shoald.service"


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="no systemd-analyze")
def test_systemd_finds_no_fault(tmp_path):
    text = UNIT.read_text()
    assert "ExecStart=/usr/local/bin/shoald\n" in text
    there = tmp_path / UNIT.name
    (tmp_path / "shoal.slice").write_text((UNIT.parent / "shoal.slice").read_text())
    containers = shutil.copy(UNIT.with_name("shoal-containers.service"), tmp_path)
    socket = shutil.copy(UNIT.with_suffix(".socket"), tmp_path)
    there.write_text(text.replace("/usr/local/bin/shoald", "/bin/true"))
    told = subprocess.run(["systemd-analyze", "verify", "--recursive-errors=no", "--man=no", there, socket, containers],
                          capture_output=True, text=True, timeout=60, check=False)
    assert told.returncode == 0 and told.stderr.strip() == "", told.stderr


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="no systemd-analyze")
def test_the_service_has_only_the_restrictions_that_leave_containers_alone():
    report = subprocess.check_output(["systemd-analyze", "security", "--offline=true", "--json=short", UNIT])
    restrictions = {row["json_field"] for row in json.loads(report) if row["set"]}
    assert restrictions == {"AmbientCapabilities", "KeyringMode", "NotifyAccess"}
