"""
Runs the tests of tests/host that /shoal/host-tests lists, with pytest inside the VM.

This file is also a pytest plugin, which reports each test over the second serial port in the format of run.py.
"""

import json
import os
import pathlib
import subprocess

# A daemon loads these on demand. Under emulation that can take longer than the tests wait for a daemon.
MODULES = ["bridge", "br_netfilter", "veth", "vxlan", "nf_tables", "nft_chain_nat", "nft_ct", "nft_masq", "nft_nat",
           "nf_conntrack_netlink", "ip_vs", "wireguard", "xfrm_user", "esp4"]
TEXT_MAX = 6000
results = {}


def pytest_runtest_logreport(report):
    """Combines the setup, call and teardown of a test into one result, so that a leak fails the test."""
    result = results.setdefault(report.nodeid,
                                {"name": report.nodeid, "ok": True, "skip": "", "text": "", "seconds": 0})
    result["seconds"] = round(result["seconds"] + report.duration, 1)
    if report.failed:
        result["ok"] = False
        result["text"] += f"{report.when}: {report.longreprtext[-TEXT_MAX:]}\n"
    elif report.skipped:
        result["skip"] = report.longreprtext
    if report.when == "teardown":
        with open("/dev/ttyS1", "w", encoding="utf-8") as port:
            print(json.dumps(result), file=port)


def cgroups_of_tests():
    return sorted(str(path) for path in pathlib.Path("/sys/fs/cgroup").glob("shoal*"))


def check_pytest():
    """Fails if the VM is not the intended one, if pytest cannot run the tests, or if they leave a cgroup behind."""
    assert pathlib.Path("/proc/1/comm").read_text() == "systemd\n"
    assert pathlib.Path("/sys/fs/cgroup/cgroup.controllers").exists()
    subprocess.run(["modprobe", "-a", *MODULES], check=True)
    print("starting pytest", flush=True)
    link = pathlib.Path(pathlib.Path("/shoal/src-on-host").read_text(encoding="utf-8"))
    link.parent.mkdir(parents=True)
    link.symlink_to("/shoal/src")
    tests = pathlib.Path("/shoal/host-tests").read_text(encoding="utf-8").splitlines()
    status = subprocess.call(
        ["python3", "-m", "pytest", "-q", "--tb=short", "-p", "no:cacheprovider", "-p", "check_host_tests", *tests],
        cwd="/shoal/src/tests", env={**os.environ, "PYTHONPATH": "/shoal/checks"}, stdin=subprocess.DEVNULL)
    assert status in (0, 1), f"pytest exited with status {status}"  # 1: a test failed, and has reported that itself
    assert cgroups_of_tests() == []


check_pytest.seconds = 0  # no alarm: the host limits the run time of the VM
