"""
Where tests get their clusters. Each is taken down whatever has failed, its setup included; without root or a built
shoald the test is skipped.
"""

import os

import pytest
import spoiledlib
from faultlib import cluster_maker
from waiting import wait_for

LOG_SHOWN = 3000  # characters
ELECTION_MS = 2000


def election_ms(request):
    """A long timeout keeps a busy host from changing the leader. Tests of elections and of latency have the default."""
    return None if request.node.get_closest_marker("elections") or "SHOAL_CHECK_LATENCY" in os.environ else ELECTION_MS


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    """A test that fails shows the ends of its daemons' logs, which go with the cluster."""
    report = (yield).get_result()
    cluster = getattr(item, "funcargs", {}).get("swarm")
    if report.when == "call" and report.failed and hasattr(cluster, "dir"):
        for log in sorted(cluster.dir.glob("*/shoald.log")):
            report.sections.append((f"log of {log.parent.name}", log.read_text(errors="replace")[-LOG_SHOWN:]))


@pytest.fixture
def make_cluster(request):
    """make_cluster(managers, workers, *flags, formed=True, kind=FaultCluster): a cluster for this test alone."""
    yield from cluster_maker(election_ms(request))


@pytest.fixture(scope="module")
def make_shared_cluster(request):
    """The same for a fixture that the tests of a file share."""
    yield from cluster_maker(election_ms(request))


@pytest.fixture(scope="module")
def shared_swarm(request, make_shared_cluster):
    """The cluster of a file that says `pytestmark = pytest.mark.swarm(managers, workers)`."""
    mark = request.node.get_closest_marker("swarm")
    assert mark, "the file has no `pytestmark = pytest.mark.swarm(managers, workers)`"
    return make_shared_cluster(*mark.args, **mark.kwargs)


@pytest.fixture
def swarm(request, make_cluster):
    """The file's cluster, or the test's own with `parametrize("swarm", [(managers, workers)], indirect=True)`."""
    if hasattr(request, "param"):
        return make_cluster(*request.param)
    return request.getfixturevalue("shared_swarm")


@pytest.fixture
def mended(swarm):
    """After the test all hosts of `swarm` are connected, running and ready again, and there are no services."""
    yield
    swarm.tool("heal")
    for node in swarm.nodes:
        if not swarm.daemon(node):
            swarm.tool("start", node)
    swarm.tool("resume", *swarm.nodes, check=False)
    via = swarm.leader()

    def emptied():
        services = swarm.get(via, "/services?consistent=1")
        for service in services:
            swarm.ask(via, "DELETE", f"/services/{service['ID']}")
        return not services

    wait_for("no services", emptied, 60)
    wait_for("no tasks", lambda: not swarm.get(via, "/tasks"), 60, show=lambda: swarm.get(via, "/tasks"))
    wait_for("all nodes are ready", lambda: all(n["Status"]["State"] == "ready" for n in swarm.get(via, "/nodes")), 60)


@pytest.fixture(scope="module")
def spoiled_sites(make_shared_cluster, tmp_path_factory):
    with spoiledlib.running_sites(make_shared_cluster, tmp_path_factory) as sites:
        yield sites
