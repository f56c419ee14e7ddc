"""Details of networks and legacy links on which Docker's clients rely."""

import contextlib
import json
import socket

import needs
import pytest
import requests
from enginelib import IMAGE, kill
from netnslib import network_of
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow]

OPTION = "com.docker.network."


def call(site, method, path, body=None, version="1.51"):
    api = site.daemon.client().api
    return requests.Session.request(api, method, f"{api.base_url}/v{version}{path}", json=body)


def inspect(site, name):
    return call(site, "GET", f"/containers/{name}/json").json()


def run(site, name, *flags):
    return site.shoal("run", "-d", "--name", name, "--dns=127.0.0.1", *flags, IMAGE, "sleep", "1000").stdout.strip()


def resolves(site, name, target):
    return site.daemon.run("exec", name, "ping", "-c1", target).returncode == 0


@contextlib.contextmanager
def started_with(site, *flags):
    def restart(these):
        site.empty()
        site.daemon.stop()
        site.daemon.flags = these
        site.daemon.start()

    restart(flags)
    try:
        yield
    finally:
        restart([])


def test_status_codes_and_documents(site):
    site.shoal("network", "create", "--ipv6", "--subnet=fd00:7::/64", "dual")
    first = call(site, "GET", "/networks/dual").json()["IPAM"]["Config"][0]
    assert "." in first["Subnet"]
    assert call(site, "GET", "/networks/").json() == call(site, "GET", "/networks").json()
    for body in {"Name": "bridge"}, {"Name": "host"}, {"Name": "none"}, {"Name": "x", "IPAM": {"Config": [first]}}:
        assert call(site, "POST", "/networks/create", body).status_code == 403
    assert call(site, "POST", "/networks/create", {"Name": "dual"}).status_code == 409
    assert call(site, "GET", "/info").json()["FirewallBackend"] == {"Driver": "nftables"}
    assert "FirewallBackend" not in call(site, "GET", "/info", version="1.48").json()


def test_errors_have_the_phrases_that_clients_match(site):
    run(site, "web")
    assert "web is already attached to network bridge" in site.refusal("network", "connect", "bridge", "web")
    with network_of(site.host.pid), socket.create_server(("", 2377)):
        assert "address already in use" in site.refusal("run", "-p", "2377:80", IMAGE, "true")
        assert "address already in use" in site.refusal("swarm", "init", "--advertise-addr=127.0.0.1")


def test_config_has_only_a_requested_mac_address(site):
    run(site, "chosen", "--network=name=bridge,mac-address=02:00:00:00:00:07")
    run(site, "plain")
    assert inspect(site, "chosen")["Config"]["MacAddress"] == "02:00:00:00:00:07"
    assert not inspect(site, "plain")["Config"].get("MacAddress")


def test_the_owner_of_a_shared_network_may_be_created_later(site):
    site.shoal("create", "--name=guest", "--network=container:owner", IMAGE, "sh", "-c", "hostname; cat /etc/hostname")
    assert "No such container: owner" in site.refusal("start", "guest")
    run(site, "owner", "--hostname=shared")
    assert site.shoal("start", "-a", "guest").stdout.split() == ["shared", "shared"]
    assert "cannot join own network" in site.refusal("create", "--name=me", "--network=container:me", IMAGE)


def test_a_link_is_bound_to_one_container(site):
    db = run(site, "db")
    site.shoal("create", "--name=sidecar", "--network=container:db", IMAGE)
    run(site, "app", "--link=sidecar:store")
    site.shoal("rename", "db", "old")
    site.shoal("rename", "app", "web")
    run(site, "db")
    kill(site.daemon)
    site.daemon.start()
    assert inspect(site, "web")["HostConfig"]["Links"] == ["/old:/web/store"]
    assert inspect(site, "web/store")["Id"] == db == json.loads(site.daemon.docker("inspect", "/web/store"))[0]["Id"]
    assert ["/old", "/web/store"] in [c["Names"] for c in call(site, "GET", "/containers/json").json()]
    for command in "kill", "network disconnect bridge", "network connect bridge", "start":
        site.shoal(*command.split(), "old")
    address = inspect(site, "old")["NetworkSettings"]["IPAddress"]
    wait_for("one current line", lambda: site.shoal("exec", "web", "grep", "store", "/etc/hosts").stdout.split()
             == [address, "store", db[:12], "old"])
    site.shoal("rm", "-f", "old")
    run(site, "old")
    site.shoal("restart", "-t0", "web")
    assert not inspect(site, "web")["HostConfig"]["Links"] and not resolves(site, "web", "store")


def test_an_alias_is_bound_to_its_network(site):
    one, two = site.network(), site.network()
    run(site, "db", "--network", one, "--network", two)
    run(site, "web", "--network", one, "--link=db:First")
    site.shoal("network", "connect", "--link=db:second", two, "web")
    assert resolves(site, "web", "first")
    site.shoal("network", "disconnect", one, "db")
    assert resolves(site, "web", "second") and not resolves(site, "web", "first")


def test_a_range_without_free_addresses_leaves_static_ones(site):
    network = site.network("--subnet=10.7.0.0/29", "--ip-range=10.7.0.1/32")
    run(site, "fixed", "--network", network, "--ip=10.7.0.2")
    assert "no available IPv4" in site.refusal("run", "--network", network, IMAGE, "true")


@pytest.mark.parametrize("flag", [f"--opt={OPTION}bridge.inhibit_ipv4=true", "--driver=macvlan",
                                  f"--opt={OPTION}bridge.gateway_mode_ipv4=isolated"])
def test_two_containers_share_a_point_to_point_subnet(site, flag):
    network = site.network("--internal", "--subnet=10.7.0.0/31", flag)
    run(site, "left", "--network", network, "--ip=10.7.0.0")
    kill(site.daemon)
    site.daemon.start()
    run(site, "right", "--network", network)
    assert resolves(site, "left", "right")


def test_without_the_default_bridge_a_container_has_only_loopback(site):
    with started_with(site, "--bridge=none"):
        for flags in [], ["--network=bridge"]:
            assert "eth0" not in site.daemon.docker("run", *flags, IMAGE, "ip", "link")
        assert "--bridge=none" in site.shoal("run", "-p", "80", IMAGE, "true").stderr


def test_settings_of_the_daemon(site):
    site.host.sh("ip address add 10.6.0.9/24 dev wire0")
    with started_with(site, "--fixed-cidr=10.6.0.0/24", "--ipv6", "--fixed-cidr-v6=fd00:6::/64",
                      f"--default-network-opt=bridge={OPTION}enable_ipv4=false"):
        assert "overlaps a host route" in site.daemon.log.read_text()
        hosts = site.shoal("run", "--add-host=gw:host-gateway", IMAGE, "grep", "gw$", "/etc/hosts").stdout
        assert hosts.split() == ["10.6.0.1", "gw", "fd00:6::1", "gw"]
        for name, given in ("six", {}), ("both", {"EnableIPv4": True}):
            call(site, "POST", "/networks/create", {"Name": name, "EnableIPv6": True, **given})
            shown = call(site, "GET", f"/networks/{name}").json()
            assert shown["EnableIPv4"] == bool(given) == (f"{OPTION}enable_ipv4" not in shown["Options"])
    site.host.sh("ip address del 10.6.0.9/24 dev wire0")
