"""POST /swarm/update and the filters of lists apply what they accept."""

import json

import needs
import pytest
from enginelib import IMAGE
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.usefixtures("swarm"), pytest.mark.slow]


def update(daemon, **spec):
    """Sends a partial spec, and returns the stored one."""
    daemon.call("POST", f"/swarm/update?version={daemon.call('GET', '/swarm')['Version']['Index']}", spec)
    return daemon.call("GET", "/swarm")["Spec"]


def test_an_empty_map_removes_the_last_label_and_an_omitted_one_does_not(daemon):
    update(daemon, Labels={"site": "a"})
    assert update(daemon)["Labels"] == update(daemon, Labels=None)["Labels"] == {"site": "a"}
    assert update(daemon, Labels={})["Labels"] == {}


def test_zero_selects_a_default(daemon):
    def settings(number, ns):
        return {"Raft": {"SnapshotInterval": number, "LogEntriesForSlowFollowers": number},
                "Dispatcher": {"HeartbeatPeriod": ns}, "CAConfig": {"NodeCertExpiry": 3600 * ns}}

    defaults = update(daemon)
    changed = update(daemon, **settings(77, 7 * 10**9))
    assert changed != defaults and update(daemon) == changed
    assert update(daemon, **settings(0, 0)) == defaults


def test_keeping_old_snapshots_is_refused(daemon):
    with pytest.raises(AssertionError, match="400.*--max-snapshots .* must be 0"):
        update(daemon, Raft={"KeepOldSnapshots": 2})
    assert update(daemon, Raft={"KeepOldSnapshots": 0})["Raft"]["KeepOldSnapshots"] == 0


def test_only_the_runtime_container_has_services_and_tasks(daemon, name):
    daemon.call("POST", "/services/create", {"Name": name, "TaskTemplate": {
        "ContainerSpec": {"Image": IMAGE}, "Placement": {"Constraints": ["node.labels.none==1"]}}})
    wait_for("the task", lambda: daemon.call("GET", "/tasks"))
    for path in "/services", "/tasks":
        for runtime, count in ("container", 1), ("plugin", 0):
            filters = json.dumps({"runtime": [runtime]}, separators=(",", ":"))
            assert len(daemon.call("GET", f"{path}?filters={filters}")) == count
