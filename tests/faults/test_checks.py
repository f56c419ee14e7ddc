"""The injector reaches the call that it names, and each check of the sweep can fail."""

import errno
import socket
import subprocess

import cgrouplib
import pytest
import sweeplib
from injectlib import NEEDS
from sandboxlib import ApiError
from scenariolib import CONFINED, Start

pytestmark = NEEDS


@pytest.fixture
def sweep():
    made = sweeplib.Sweep(Start)
    yield made
    made.close()


def first(faults, prefix, error):
    return next(fault for fault in faults if fault.name.startswith(prefix) and fault.error == error)


def test_faults_reach_the_daemons_threads_and_the_static_shim(sweep):
    faults = sweep.list_faults()
    assert sweep.inject(first(faults, "shoald:write:file_write_fd<write_file", errno.ENOSPC)) == "reported"
    assert sweep.inject(first(faults, "shoald:write:file_write_fd<write_file", 0)) == "died"
    pivot = first(faults, "shoal-shim:pivot_root", errno.ENOMEM)
    assert sweep.inject(pivot) == "reported"
    assert sweep.inject(pivot._replace(occurrence=2)) == "not reached"
    for error in (ApiError(500, "failed"), ApiError(404, "Cannot allocate memory"), ConnectionResetError()):
        with pytest.raises(AssertionError, match="unclear error"):
            sweep.check_error(pivot, error)


def test_an_exit_of_the_daemon_is_detected(sweep):
    # Other callers run on timers, so they may not be reached during the start.
    fault = first(sweep.list_faults(), "shoald:setns:netns_leave<net_ports_add", errno.ENOMEM)
    with pytest.raises(AssertionError, match="the daemon exited"):
        sweep.inject(fault._replace(stack="without an exception"))


def test_weaker_confinement_is_detected(sweep, monkeypatch):
    fault = first(sweep.list_faults(), "shoal-shim:pivot_root", errno.ENOMEM)
    sweep.scenario.host = {**CONFINED, "SecurityOpt": ["seccomp=unconfined"], "CapDrop": [], "PidsLimit": 0,
                           "ReadonlyRootfs": False, "IpcMode": "host", "MaskedPaths": []}
    monkeypatch.setattr(sweeplib, "DEADLINE_S", 1)
    with pytest.raises(AssertionError, match="the result is complete") as raised:
        sweep.inject(fault)
    for key in ("Seccomp_filters", "NoNewPrivs", "CapBnd", "pids", "mount /", "own ipc", "mount /proc/keys"):
        assert f"{key} is " in str(raised.value)


def test_each_kind_of_leak_is_detected(sweep, monkeypatch):
    fault = first(sweep.list_faults(), "shoal-shim:pivot_root", errno.ENOMEM)
    box = sweep.box
    subprocess.run([*box.enter, "sh", "-ec", "mkdir /run/data/left; mount -t tmpfs left /run/data/left; "
                    "ip link add left type bridge; nft add table left; sleep 600 &"], check=True)
    cgrouplib.directory("pids", f"{box.cgroup}/left").mkdir()
    monkeypatch.setattr(sweeplib, "DEADLINE_S", 1)
    with socket.socket(socket.AF_UNIX) as client, pytest.raises(AssertionError, match="nothing is left") as raised:
        client.connect(str(box.root / "run/api.sock"))
        sweep.inject(fault)
    for name in ("file /data/left", "mount /run/data/left", "link lef", "rule table ip left", "process sleep",
                 "cgroup ", "descriptor socket"):
        assert name in str(raised.value)


def test_harm_to_another_container_is_detected(sweep):
    fault = first(sweep.list_faults(), "shoal-shim:pivot_root", errno.ENOMEM)
    sweep.box.post("/containers/bystander/restart?t=0")
    with pytest.raises(AssertionError, match="another container has changed"):
        sweep.inject(fault)
