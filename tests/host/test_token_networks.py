"""What the tasks of a deploy token reach in the network, and which names they can take from others."""

import re

import accesslib
import needs
import pytest
from enginelib import IMAGE
from waiting import wait_for

pytestmark = needs.ENGINE

LABEL = "com.docker.stack.namespace"


@pytest.fixture(scope="module", name="d")
def daemon_fixture(tmp_path_factory):
    flags = "--mtu=1400", "--ip=192.0.2.1", "--ipv6", "--fixed-cidr-v6=fd00:5::/64"
    with accesslib.tls_daemon(tmp_path_factory.mktemp("token-networks"), *flags) as daemon:
        daemon.remote().output("ip", "address", "add", "192.0.2.1/32", "dev", "lo")
        yield daemon


def create(send, name, networks=(), container=None, **service):
    """Creates a service that serves its name on port 80."""
    command = ["sh", "-c", f"echo {name} >/tmp/index.html; exec httpd -f -h /tmp"]
    response = send("POST", "/services/create", {
        "Name": name, "Labels": {LABEL: name.split("_")[0]}, **service,
        "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "Command": command, "StopGracePeriod": 0,
                                           **(container or {})}, "Networks": list(networks)}})
    assert response.status == 201, response.body


def container_of(d, service):
    return wait_for(f"{service} runs", lambda: d.docker("ps", "-q", "-f", f"name=^{service}[.]"),
                    show=lambda: d.run("service", "ps", "--no-trunc", service))


def networks_of(d, service):
    return d.local("GET", f"/containers/{container_of(d, service)}/json").json["NetworkSettings"]["Networks"]


def fetch(d, service, address):
    return d.run("exec", container_of(d, service), "timeout", "1", "wget", "-qO-", f"http://{address}/").stdout.strip()


@pytest.mark.slow
def test_a_service_without_networks_reaches_no_neighbour(d):
    ci = d.remote(d.token("isolated", "deploy", ["shop"], ["publish=8080-8081"]))
    create(d.local, "bank_db")
    create(ci.request, "shop_a", EndpointSpec={"Ports": [
        {"TargetPort": 80, "PublishedPort": 8080}, {"TargetPort": 80, "PublishedPort": 8081, "PublishMode": "host"}]})
    create(ci.request, "shop_b")
    bank = networks_of(d, "bank_db")["bridge"]["IPAddress"]
    wait_for("the bank serves", lambda: fetch(d, "bank_db", bank) == "bank_db")

    def check():
        own = networks_of(d, "shop_a")["shoal_gwbridge"]
        for port in 8080, 8081:
            wait_for(f"port {port} answers", lambda port=port: fetch(d, "shop_b", f"192.0.2.1:{port}") == "shop_a")
        assert fetch(d, "shop_a", own["IPAddress"]) == "shop_a"
        assert fetch(d, "shop_b", bank) == fetch(d, "shop_b", own["IPAddress"]) == ""
        assert own["GlobalIPv6Address"]
        assert d.docker("exec", container_of(d, "shop_a"), "cat", "/sys/class/net/eth0/mtu") == "1400"
        assert d.docker("port", container_of(d, "shop_a")) == "80/tcp -> 192.0.2.1:8081"
        assert own["IPAddress"] in d.docker("exec", container_of(d, "shop_a"), "hostname", "-i")

    check()
    before = networks_of(d, "shop_a")
    d.stop()
    d.start()
    check()
    assert networks_of(d, "shop_a") == before
    resolvers = [d.docker("exec", container_of(d, name), "cat", "/etc/resolv.conf") for name in ("shop_b", "bank_db")]
    assert resolvers[0] == resolvers[1]


@pytest.mark.slow
def test_an_isolated_task_has_no_name_in_the_operators_gateway_bridge(tmp_path):
    with accesslib.tls_daemon(tmp_path, "--dns=127.0.0.1") as d:
        d.docker("network", "create", "-o", "com.docker.network.bridge.enable_icc=false", "docker_gwbridge")
        ci = d.remote(d.token("ci", "deploy", ["shop"]))
        create(ci.request, "shop_a", container={"Hostname": "vault"})
        create(ci.request, "shop_b")
        address = networks_of(d, "shop_a")["docker_gwbridge"]["IPAddress"]
        answer = d.run("exec", container_of(d, "shop_b"), "nslookup", "-type=a", "vault").stdout
        assert "127.0.0.11" in answer and address not in answer
        assert "shoal_gwbridge" not in d.docker("network", "ls")


@pytest.mark.slow
def test_a_stacks_own_names_win_over_a_shared_network(d):
    d.docker("network", "create", "-d", "overlay", "proxy")
    d.docker("network", "create", "-d", "overlay", f"--label={LABEL}=wiki", "wiki_default")
    ci = d.remote(d.token("sharing", "deploy", ["blog"], ["network=proxy"]))
    create(ci.request, "blog_db", [{"Target": "proxy", "Aliases": ["db"]}])
    create(d.local, "wiki_db", [{"Target": "wiki_default", "Aliases": ["db"]}])
    create(d.local, "wiki_web", [{"Target": "proxy"}, {"Target": "wiki_default"}])

    def resolves(name):
        return d.run("exec", container_of(d, "wiki_web"), "nslookup", "-type=a", name).stdout

    def addresses(name):
        return re.findall(r"^Address: ([\d.]+)$", resolves(name), re.M)

    def check(expected):
        for name in "blog_db", "db.proxy":
            wait_for(f"{name} answers", lambda name=name: fetch(d, "wiki_web", name) == "blog_db")
        for name, own in ("db", "wiki_db"), ("tasks.db", "tasks.wiki_db"):
            wait_for(f"{name} is the wiki's", lambda name=name, own=own: fetch(d, "wiki_web", name) == expected
                     if expected else addresses(name) == addresses(own), show=lambda name=name: resolves(name))
        if not expected:
            wait_for("no task", lambda: not addresses("tasks.db"))

    check("wiki_db")
    d.stop()
    d.start()
    check("wiki_db")
    wait_for("the manager accepts writes", lambda: d.run("service", "scale", "-d", "wiki_db=0").returncode == 0)
    wait_for("the task is gone", lambda: not d.docker("ps", "-aq", "-f", "name=^wiki_db[.]"))
    check(None)

    d.docker("service", "update", "-d", "--endpoint-mode=dnsrr", "--replicas=1", "wiki_db")
    check("wiki_db")
    d.docker("service", "scale", "-d", "wiki_db=0")
    wait_for("the task is gone", lambda: not d.docker("ps", "-aq", "-f", "name=^wiki_db[.]"))
    check(None)


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["vip", "dnsrr"])
@pytest.mark.parametrize("home", ["shared", "private", "external"])
def test_a_stacks_own_names_win_in_a_network_that_it_shares(d, home, mode):
    """The stack's db is in the network that it shares, in another of its own, or in one outside any stack."""
    stack, guest = f"{home}{mode}", f"guest{home}{mode}"
    networks = {"shared": f"{stack}_a", "private": f"{stack}_b", "external": f"{stack}-c"}
    for kind, network in networks.items():
        d.docker("network", "create", "-d", "overlay", "--attachable", network,
                 *[f"--label={LABEL}={stack}"] * (kind != "external"))
    ci = d.remote(d.token(guest, "deploy", [guest], [f"network={networks['shared']}"]))
    create(ci.request, f"{guest}_db", [{"Target": networks["shared"], "Aliases": ["db"]}])
    alone = d.docker("run", "-d", f"--network={networks['shared']}", "--network-alias=db", IMAGE, "sleep", "1000")
    create(d.local, f"{stack}_web", [{"Target": network} for network in networks.values()])

    def addresses(name):
        answer = d.run("exec", container_of(d, f"{stack}_web"), "nslookup", "-type=a", f"{name}.").stdout
        return set(re.findall(r"^Address: ([\d.]+)$", answer, re.M))

    wait_for("the guests have the name while the stack lacks it", lambda: len(addresses("db")) == 2)
    create(d.local, f"{stack}_db", [{"Target": networks[home], "Aliases": ["db"]}], EndpointSpec={"Mode": mode})
    for prefix in "tasks.", "":
        own = wait_for("its address", lambda prefix=prefix: addresses(f"{prefix}{stack}_db"))
        assert addresses(f"{prefix}db") == own
    assert fetch(d, f"{stack}_web", f"{guest}_db") == f"{guest}_db"

    d.docker("service", "scale", "-d", f"{stack}_db=0")
    wait_for("no task", lambda: addresses("db") == addresses(f"{stack}_db") and not addresses("tasks.db"))
    assert len(addresses("db")) == (mode == "vip")
    d.docker("service", "update", "-d", f"--label-add={LABEL}=other", "--replicas=1", f"{stack}_db")
    wait_for("the guests have the name again", lambda: len(addresses("db")) >= 2)
    d.docker("rm", "-f", alone)
    d.docker("service", "rm", f"{guest}_db", f"{stack}_db", f"{stack}_web")


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["vip", "dnsrr"])
def test_a_stacks_own_names_win_in_a_network_outside_all_stacks(d, mode):
    edge, prod, staging = f"edge{mode}", f"prod{mode}", f"staging{mode}"
    d.docker("network", "create", "-d", "overlay", edge)
    create(d.local, f"{staging}_web", [{"Target": edge}])
    for stack in staging, prod:
        create(d.local, f"{stack}_db", [{"Target": edge, "Aliases": ["db"]}], EndpointSpec={
            "Mode": mode, "Ports": [{"Name": "http", "TargetPort": 80, "PublishMode": "host"}]})

    def lookup(name, kind="a"):
        return d.run("exec", container_of(d, f"{staging}_web"), "nslookup", f"-type={kind}", f"{name}.").stdout

    def addresses(name):
        return set(re.findall(r"^Address: ([\d.]+)$", lookup(name), re.M))

    def trace(*flags):
        response = d.local("POST", "/networks/trace?" + "&".join(["target=db:80", *flags]))
        return str(response.body)

    for prefix in "tasks.", "":
        own, other = (wait_for("its address", lambda name=f"{prefix}{stack}_db": addresses(name))
                      for stack in (staging, prod))
        assert addresses(f"{prefix}db") == own
        assert addresses(f"{prefix}db.{edge}") == own | other
    records = lookup("_http._tcp.db", "srv")
    assert f"{staging}_db.1" in records and prod not in records
    report = trace(f"from={staging}_web")
    assert f"Service {staging}_db" in report and prod not in report
    assert "several services have that alias" in trace()

    d.docker("service", "scale", "-d", f"{staging}_db=0")
    wait_for("no task", lambda: addresses("db") == addresses(f"{staging}_db") and not addresses("tasks.db"))
    assert len(addresses("db")) == (mode == "vip")
    assert prod not in lookup("_http._tcp.db", "srv")
    assert f"Service {staging}_db" in trace(f"from={staging}_web")
    d.docker("service", "rm", f"{staging}_db")
    wait_for("the other stack has the name", lambda: fetch(d, f"{staging}_web", "db") == f"{prod}_db")
    d.docker("service", "rm", f"{prod}_db", f"{staging}_web")
