"""
A container that is created with EndpointsConfig and without a network mode is on the named networks alone.
"""

import docker.errors
import needs
import pytest
from enginelib import IMAGE

pytestmark = [*needs.ENGINE, pytest.mark.slow]


@pytest.fixture(scope="module", autouse=True)
def networks(daemon):
    daemon.docker("network", "create", "--internal", "closed")
    daemon.docker("network", "create", "open")


def create(daemon, name, networks, mode=""):
    daemon.client().api.create_container_from_config(
        {"Image": IMAGE, "Cmd": ["sleep", "1000"], "HostConfig": {"NetworkMode": mode},
         "NetworkingConfig": {"EndpointsConfig": {n: {} for n in networks}}}, name)


def started_on(daemon, name):
    daemon.docker("start", name)
    return daemon.client().api.inspect_container(name)["NetworkSettings"]["Networks"]


@pytest.mark.parametrize("mode", ["", "default"])
def test_an_internal_network_has_no_route_out(daemon, name, mode):
    create(daemon, name, ["closed"], mode)
    assert set(started_on(daemon, name)) == {"closed"}
    assert "default" not in daemon.docker("exec", name, "ip", "route")


@pytest.mark.parametrize("named, expected", [
    ([], {"bridge"}),
    (["default"], {"bridge"}),
    (["none"], {"none"}),
    (["open", "closed"], {"open", "closed"}),
    (["default", "closed"], {"bridge", "closed"}),
])
def test_networks(daemon, name, named, expected):
    create(daemon, name, named)
    assert set(started_on(daemon, name)) == expected


def test_a_network_that_is_created_later(daemon, name):
    create(daemon, name, ["later"])
    daemon.docker("network", "create", "later")
    assert set(started_on(daemon, name)) == {"later"}


def test_namespaces_are_shared_only_by_the_mode(daemon, name):
    with pytest.raises(docker.errors.APIError, match="host"):
        create(daemon, name, ["host"])
    create(daemon, name, ["container:other"])
    assert "network container:other not found" in daemon.run("start", name).stderr
