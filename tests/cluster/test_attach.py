"""
Single containers in attachable overlays, on managers and on workers that have never heard of the network.
"""

import json
import os
import subprocess
import uuid

import pytest
from swarmlib import BIN, IMAGE
from waiting import wait_for

pytestmark = pytest.mark.slow

SERVE = ["sh", "-c", "mkdir -p /w; echo well >/w/index.html; exec httpd -f -p 80 -h /w"]
LIMIT_NODE_LEASES = 512


@pytest.fixture(scope="module", name="swarm")
def fixture_swarm(make_shared_cluster):
    return make_shared_cluster(1, 2)


@pytest.fixture(name="net")
def fixture_net(swarm):
    """A network with the container `anchor` on the manager. Afterwards nothing may hold on to it."""
    name = "n" + uuid.uuid4().hex[:8]
    docker(swarm, "m1", "network", "create", "-d", "overlay", "--attachable", "--subnet", "10.77.0.0/24", name)
    run(swarm, "m1", "anchor", "--network", name, "--ip", "10.77.0.200")
    yield name
    for node in swarm.nodes:
        for one in swarm.get(node, "/containers/json?all=1"):
            if not one["Labels"]:
                swarm.ask(node, "DELETE", f"/containers/{one['Id']}?force=1")
    wait_for("the network is free", lambda: not refusal(swarm, "m1", "network", "rm", name))


def attempt(swarm, node, *argv, client="docker"):
    return subprocess.run([client, "-H", f"unix://{swarm.socket(node)}", *argv], stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=60, check=False)


def docker(swarm, node, *argv):
    done = attempt(swarm, node, *argv)
    assert done.returncode == 0, done
    return done.stdout.strip()


def refusal(swarm, node, *argv):
    return attempt(swarm, node, *argv).stderr


def run(swarm, node, name, *options):
    docker(swarm, node, "run", "-d", "--name", name, "--dns", "127.0.0.1", *options, IMAGE, *SERVE)


def wait_reaches(swarm, node, name, host):
    argv = ["exec", name, "timeout", "3", "wget", "-qO-", f"http://{host}/"]
    wait_for(f"{name} reaches {host}", lambda: attempt(swarm, node, *argv).stdout == "well\n", 60)


def wait_members(swarm, net, *names):
    def members():
        return {t["Name"] for t in swarm.get("m1", f"/networks/{net}?verbose=1")["Services"][""]["Tasks"]}

    wait_for(f"the manager knows {names}", lambda: members() == {"anchor", *names})


@pytest.mark.docker_cli(26)
def test_a_container_on_a_worker(swarm, net):
    first = attempt(swarm, "w2", "run", "--rm", "--network", net, IMAGE, "nslookup", "-type=a", "anchor.")
    assert "10.77.0.200" in first.stdout, "it knows the others from its first moment on"
    run(swarm, "w1", "one", "--network", net, "--network-alias", "nick", "--ip", "10.77.0.9",
        "--mac-address", "06:00:00:00:00:09")
    wait_reaches(swarm, "m1", "anchor", "nick")
    twin = ("run", "--network", net, "--mac-address", "06:00:00:00:00:09", IMAGE, "true")
    for node in ("w1", "w2"):
        assert "06:00:00:00:00:09 is in use by container one" in refusal(swarm, node, *twin)
    docker(swarm, "w1", "restart", "-t", "0", "one")
    wait_reaches(swarm, "w1", "one", "anchor")
    docker(swarm, "w1", "rename", "one", "two")
    wait_reaches(swarm, "m1", "anchor", "two")
    docker(swarm, "w1", "stop", "-t", "0", "two")
    wait_members(swarm, net)
    docker(swarm, "w2", *twin)
    run(swarm, "w2", "heir", "--network", net, "--ip", "10.77.0.9")
    assert "Address already in use" in refusal(swarm, "w1", "start", "two")


def test_a_build_step_forgets_a_removed_neighbour(swarm, net, tmp_path):
    """The kernel would keep the entry as STALE, with its link-layer address."""
    run(swarm, "w1", "peer", "--network", net, "--ip", "10.77.0.9")
    (tmp_path / "Dockerfile").write_text(f"""FROM {IMAGE}
RUN for _ in $(seq 20); do timeout 3 wget -qO- http://10.77.0.9/ && break; sleep 1; done; \\
    ip neigh | grep '10.77.0.9 .*lladdr' || exit; \\
    for _ in $(seq 300); do ip neigh | grep -q '10.77.0.9 .*lladdr' || exit 0; sleep 0.1; done; false
""")
    argv = ["docker", "-H", f"unix://{swarm.socket('m1')}", "build", "--network", net, tmp_path]
    with subprocess.Popen(argv, env={**os.environ, "DOCKER_BUILDKIT": "0"}, stdout=subprocess.PIPE, text=True) as build:
        assert any(line.startswith("10.77.0.9 dev") for line in build.stdout)
        docker(swarm, "w1", "rm", "-f", "peer")
        assert "Successfully built" in build.communicate(timeout=120)[0]


def test_connecting_brings_and_takes_the_gateway_bridge(swarm, net):
    run(swarm, "w1", "one", "-p", "7851:80")
    docker(swarm, "w1", "network", "connect", swarm.get("m1", f"/networks/{net}")["Id"], "one")
    wait_reaches(swarm, "w1", "one", "anchor")
    docker(swarm, "w1", "network", "disconnect", "bridge", "one")
    assert "dev eth2" in docker(swarm, "w1", "exec", "one", "sh", "-c", "ip route | grep default")
    assert docker(swarm, "w1", "run", "--network", "host", IMAGE, "wget", "-qO-", "http://127.0.0.1:7851/") == "well"
    docker(swarm, "w1", "network", "disconnect", net, "one")
    assert not docker(swarm, "w1", "exec", "one", "ip", "route")
    wait_members(swarm, net)
    wait_for("the worker forgets the network", lambda: net not in docker(swarm, "w1", "network", "ls"))


@pytest.mark.docker_cli(26)
def test_refusals(swarm, net):
    docker(swarm, "m1", "network", "create", "-d", "overlay", "closed")
    for options, words in [
        (["closed"], "network closed not manually attachable"),
        (["nowhere"], "network nowhere not found"),
        ([net, "--ip", "10.77.0.1"], "already in use"),
        ([net, "--ip", "10.78.0.5"], "no configured subnet"),
        ([net, "--mac-address", "02:42:0a:4d:00:c8"], "is reserved for 10.77.0.200"),
        ([net, *(f"--network-alias={'a' * 60}{i}" for i in range(17))], "use fewer aliases"),
    ]:
        assert words in refusal(swarm, "w1", "run", "--network", *options, IMAGE, "true")
    many = {"EndpointsConfig": {f"net{i}": {} for i in range(LIMIT_NODE_LEASES + 1)}}
    swarm.ask("w1", "POST", "/containers/create?name=many", {"Image": IMAGE, "NetworkingConfig": many})
    assert f"reached the limit of {LIMIT_NODE_LEASES} overlay endpoints" in refusal(swarm, "w1", "start", "many")
    assert "in use by container anchor on node m1" in refusal(swarm, "m1", "network", "rm", net)


def test_verbose_inspect_and_options_of_a_service(swarm, net):
    attachment = {"Target": net, "DriverOpts": {"com.docker.network.endpoint.ifname": "back0"}}
    made = swarm.ask("m1", "POST", "/services/create", {
        "Name": "web",
        "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "Command": SERVE, "StopGracePeriod": 0},
                         "Networks": [attachment], "Placement": {"Constraints": ["node.role==worker"]}},
        "EndpointSpec": {"Ports": [{"TargetPort": 80, "PublishedPort": 7852}]}})
    task, = swarm.wait_running("m1", made["ID"], 1)
    wait_reaches(swarm, "m1", "anchor", "web")
    seen, = json.loads(attempt(swarm, "m1", "network", "inspect", "-v", net, client=BIN / "shoal").stdout)
    vip, = swarm.get("m1", "/services/web")["Endpoint"]["VirtualIPs"]
    web = seen["Services"]["web"]
    assert web["Tasks"][0]["EndpointIP"] + "/24" in swarm.exec_in(task, "ip", "address", "show", "back0").stdout
    docker(swarm, "m1", "service", "rm", "web")
    assert len(seen["Peers"]) == 2 and [c["Name"] for c in seen["Containers"].values()] == ["anchor"]
    assert "Services" not in swarm.get("m1", f"/networks/{net}")
    assert web["VIP"] + "/24" == vip["Addr"] and web["Ports"] == ["Target: 80, Publish: 7852"]


def test_daemons_and_hosts_die(swarm, net):
    run(swarm, "w1", "back", "--network", net, "--restart", "always", "--ip", "10.77.0.9")
    run(swarm, "w1", "lost", "--network", net)
    run(swarm, "w2", "stays", "--network", net, "--ip", "10.77.0.10")
    swarm.tool("kill", "m1", "w2")
    swarm.tool("crash", "w1")
    swarm.tool("start", "w1", "w2")
    wait_reaches(swarm, "w2", "stays", "10.77.0.200")
    swarm.tool("start", "m1")
    wait_reaches(swarm, "w2", "stays", "back")
    wait_members(swarm, net, "back", "stays")
    assert "already in use" in refusal(swarm, "m1", "run", "--network", net, "--ip", "10.77.0.10", IMAGE, "true")


@pytest.mark.destructive
def test_nodes_leave_and_are_removed(swarm, net):
    run(swarm, "w1", "leaves", "--network", net, "--ip", "10.77.0.9")
    run(swarm, "w2", "removed", "--network", net, "--ip", "10.77.0.10")
    swarm.ask("w1", "POST", "/swarm/leave")
    assert not swarm.get("w1", '/networks?filters={"scope":["swarm"]}')
    swarm.ask("w1", "POST", "/networks/create", {"Name": net})
    assert not docker(swarm, "w1", "exec", "leaves", "ip", "route")
    docker(swarm, "m1", "node", "rm", "--force", swarm.node_id("w2"))
    wait_members(swarm, net)
    for address in ("10.77.0.9", "10.77.0.10"):
        wait_for("its address is free", lambda a=address: not refusal(
            swarm, "m1", "run", "--network", net, "--ip", a, IMAGE, "true"))
