"""The ingress network: what discovery tools see of it, and how it configures the routing mesh."""

import ipaddress
import json
import subprocess

import pytest
from swarmlib import BIN, IMAGE, Refused
from trafficlib import HUB, answering, ask, host, ids, node_address, published, run, task_address, vip, wait_reached
from waiting import wait_for

pytestmark = pytest.mark.swarm(1, 1)
PORT = 8080
MTU = "com.docker.network.driver.mtu"


def shoal(swarm, *argv):
    return subprocess.run([BIN / "shoal", "-H", f"unix://{swarm.socket('m1')}", *argv], capture_output=True, text=True,
                          input="y\n", timeout=60, check=True).stdout


def ingress(swarm, node="m1"):
    return next((n for n in swarm.get(node, "/networks") if n["Ingress"]), None)


def recreate(swarm, *flags):
    if old := ingress(swarm):
        shoal(swarm, "network", "rm", old["Id"])
    return shoal(swarm, "network", "create", "--driver", "overlay", "--ingress", *flags, "ingress").strip()


def subnets(network):
    return [pool["Subnet"] for pool in network["IPAM"]["Config"]]


def outside(swarm, node):
    return host(swarm, "hub"), node_address(node), PORT


def web(swarm):
    """Starts two tasks on w1, and waits until they answer through w1."""
    tasks = answering(swarm, "web", 2, (), published(PORT), on=("==w1",))
    wait_reached(tasks, *outside(swarm, "w1"))
    return tasks


def mesh_mtu(swarm, node):
    links = json.loads(run(host(swarm, node), "ip", "-json", "link"))
    return next((link["mtu"] for link in links if link["ifname"].startswith("mesh-")), None)


def has_plain_tunnel(swarm, node):
    return bool(run(host(swarm, node), "ss", "-Hlun", "sport", "4789"))


def warnings(swarm, node):
    return "\n".join(swarm.get(node, "/info")["Warnings"] or ())


@pytest.fixture(autouse=True)
def default_ingress(swarm):
    """After a test, there is an ingress network without options, and no service."""
    yield
    for service in swarm.get("m1", "/services"):
        swarm.ask("m1", "DELETE", f"/services/{service['ID']}")
    wait_for("no tasks", lambda: not swarm.get("m1", "/tasks"), 60)
    recreate(swarm)


def test_its_peers_are_the_nodes_of_the_mesh(swarm):
    web(swarm)
    for node in swarm.nodes:
        wait_for("peers", lambda n=node: {p["IP"] for p in swarm.get(n, "/networks/ingress?verbose=1").get("Peers", ())}
                 == {node_address(each) for each in swarm.nodes})


@pytest.mark.slow
def test_init_creates_it_and_prune_leaves_it(make_cluster):
    swarm = make_cluster(1, 0, formed=False)
    shoal(swarm, "swarm", "init")
    seen = swarm.get("m1", "/networks/ingress")
    assert (seen["Ingress"], seen["Driver"], seen["Scope"], seen["Attachable"]) == (True, "overlay", "swarm", False)
    assert seen["IPAM"]["Config"] == [{"Subnet": "10.248.0.0/24", "Gateway": "10.248.0.1"}]
    assert not swarm.ask("m1", "POST", "/networks/prune")["NetworksDeleted"]
    assert not swarm.get("m1", "/networks", dangling="true")


def test_a_service_that_only_publishes_has_addresses(swarm):
    tasks = web(swarm)
    network = ingress(swarm)  # it has its subnet once a task has an address
    wait_for("the worker lists it", lambda: (ingress(swarm, "w1") or {}).get("Id") == network["Id"])
    (address,) = swarm.get("m1", "/services/web")["Endpoint"]["VirtualIPs"]
    assert address["NetworkID"] == network["Id"]
    for task in tasks:
        (attachment,) = task["NetworksAttachments"]
        assert (attachment["Network"]["ID"], attachment["Network"]["Spec"]["Ingress"]) == (network["Id"], True)

    def addresses():
        return {ipaddress.ip_address(a) for a in (vip(swarm, "web"), *map(task_address, swarm.tasks("m1", "web")))}

    taken = ipaddress.ip_network(subnets(network)[0])
    assert len(addresses()) == 3 and all(a in taken for a in addresses())
    shoal(swarm, "network", "create", "--driver", "overlay", "--subnet", str(taken), "mine")
    wait_for("the addresses move", lambda: not any(a in taken for a in addresses()))
    assert subnets(swarm.get("m1", "/networks/mine")) == [str(taken)] != subnets(ingress(swarm))
    assert ids(swarm.tasks("m1", "web")) == ids(tasks)
    shoal(swarm, "network", "rm", "mine")
    with pytest.raises(Refused, match="ingress network cannot be removed because service .* depends on it"):
        swarm.ask("m1", "DELETE", "/networks/ingress")


def test_nothing_attaches_to_it(swarm):
    with pytest.raises(Refused, match='400: .*cannot be explicitly attached to the ingress network "ingress"'):
        swarm.service("m1", "attached", 1, networks=["ingress"])
    for node in swarm.nodes:
        with pytest.raises(Refused, match="not manually attachable"):
            swarm.ask(node, "POST", "/containers/create?name=single",
                      {"Image": IMAGE, "HostConfig": {"NetworkMode": "ingress"}})
            swarm.ask(node, "POST", "/containers/single/start")


def test_publishing_needs_it(swarm):
    def create(**spec):
        swarm.ask("m1", "POST", "/networks/create", {"Name": "other", "Driver": "overlay", "Ingress": True, **spec})

    with pytest.raises(Refused, match="409: .*already present"):
        create()
    swarm.ask("m1", "DELETE", "/networks/ingress")
    with pytest.raises(Refused, match="400: .*no ingress network is present"):
        answering(swarm, "web", 0, (), published(PORT))
    answering(swarm, "web", 0, (), [{"TargetPort": 80, "PublishMode": "host"}])
    with pytest.raises(Refused, match="400: .*no ingress network is present"):
        swarm.update("m1", "/services/web", {"EndpointSpec": {"Ports": published(PORT)}})
    for spec, why in (({"Attachable": True}, "400: .*attachable"), ({"Internal": True}, "400: .*internal"),
                      ({"EnableIPv6": True}, "501: .*IPv6"), ({"Options": {MTU: "12"}}, "400: .*mtu"),
                      ({"Driver": "bridge", "Scope": "swarm"}, "400: .*only an overlay")):
        with pytest.raises(Refused, match=why):
            create(**spec)
    create()
    swarm.update("m1", "/services/web", {"EndpointSpec": {"Ports": published(PORT)}})


def test_a_local_network_keeps_the_name(swarm):
    swarm.ask("m1", "DELETE", "/networks/ingress")
    wait_for("the worker drops it", lambda: not ingress(swarm, "w1"))
    local = swarm.ask("w1", "POST", "/networks/create", {"Name": "ingress"})["Id"]
    recreate(swarm)
    wait_for("the worker lists it", lambda: ingress(swarm, "w1"))
    assert swarm.get("w1", "/networks/ingress")["Id"] == local
    swarm.ask("w1", "DELETE", "/networks/ingress")


def test_another_subnet_and_mtu(swarm):
    recreate(swarm, "--subnet", "10.11.0.0/16", "--gateway", "10.11.0.2", "--opt", f"{MTU}=1200")
    assert ingress(swarm)["IPAM"]["Config"] == [{"Subnet": "10.11.0.0/16", "Gateway": "10.11.0.2"}]
    with pytest.raises(Refused, match="overlaps 10.11.0.0/16 of network ingress"):
        swarm.ask("m1", "POST", "/networks/create",
                  {"Name": "mine", "Driver": "overlay", "IPAM": {"Config": [{"Subnet": "10.11.1.0/24"}]}})
    tasks = web(swarm)
    assert all(task_address(t).startswith("10.11.") for t in tasks)
    wait_reached(tasks, *outside(swarm, "m1"))
    assert ask(*outside(swarm, "m1"), size=500000)[1:] == (HUB, 80, 500000)
    assert [mesh_mtu(swarm, node) for node in swarm.nodes] == [1200, 1200]
    shoal(swarm, "service", "rm", "web")
    recreate(swarm, "--opt", f"{MTU}=1451")
    web(swarm)
    wait_for("a warning", lambda: "has an MTU of 1451, but this node's uplink allows" in warnings(swarm, "w1"))


@pytest.mark.slow
def test_an_encrypted_mesh_never_sends_plain_text(swarm):
    """The worker misses the steps in between, so it has to convert a mesh that exists."""
    wait_reached(web(swarm), *outside(swarm, "m1"))
    assert has_plain_tunnel(swarm, "w1")
    swarm.tool("stop", "w1")
    swarm.update("m1", "/services/web", {"EndpointSpec": {}})
    recreate(swarm, "--opt", "encrypted")
    swarm.update("m1", "/services/web", {"EndpointSpec": {"Ports": published(PORT)}})
    swarm.tool("start", "w1")
    for node in swarm.nodes:
        wait_for(f"{node} has an encrypted mesh", lambda n=node: mesh_mtu(swarm, n) == 1390)
        wait_for(f"{node} closes the VXLAN port", lambda n=node: not has_plain_tunnel(swarm, n))
    tasks = swarm.wait_running("m1", "web", 2)
    wait_reached(tasks, *outside(swarm, "w1"))

    def has_keys():
        return all((n["Description"].get("Encryption") or {}).get("KeyEpoch") for n in swarm.get("m1", "/nodes"))

    wait_for("keys or a warning", lambda: has_keys() or "neither WireGuard nor ESP" in warnings(swarm, "m1"))
    if has_keys():
        wait_reached(tasks, *outside(swarm, "m1"))
        assert ask(*outside(swarm, "m1"), size=500000)[1:] == (HUB, 80, 500000)
    else:
        with pytest.raises(TimeoutError):
            # timing: nothing must answer
            ask(*outside(swarm, "m1"), seconds=0.5)
    shoal(swarm, "service", "rm", "web")
    recreate(swarm)
    wait_reached(web(swarm), *outside(swarm, "m1"))
    assert mesh_mtu(swarm, "m1") == 1450
    wait_for("the warning goes", lambda: "WireGuard" not in warnings(swarm, "m1"))
