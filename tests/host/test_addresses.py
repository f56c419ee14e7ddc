"""
What leads to a container stays right over its restarts and the daemon's: its address, its MAC, the
ports of the host, and the clients of a port that speak without connections.
"""

import subprocess
import sys

import needs
import pytest
from enginelib import IMAGE

pytestmark = needs.ENGINE

ECHO = """
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(("0.0.0.0", 5300))
print("ready", flush=True)
while True:
    s.sendto(*s.recvfrom(100))
"""
# The same client each time; what is lost on the way is sent again.
ASK = """
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.settimeout(1)
s.bind(("127.0.0.1", 7813))
s.connect(("127.0.0.1", 7812))
for _ in range(10):
    try:
        s.send(b"well?")
        raise SystemExit(s.recv(100) != b"well?")
    except TimeoutError:
        pass
raise SystemExit("no answer")
"""


@pytest.fixture
def network(daemon, name):
    daemon.docker("network", "create", "--subnet", "10.199.7.0/24", name)
    yield name
    for one in daemon.client().api.containers(all=True, filters={"network": name}):
        daemon.docker("rm", "-f", one["Id"])
    daemon.docker("network", "rm", name)


def endpoint(daemon, name):
    found = daemon.client().api.inspect_container(name)["NetworkSettings"]["Networks"]
    one, = found.values()
    return one["IPAddress"], one["MacAddress"]


def restart(daemon):
    daemon.stop()
    daemon.start()


def run(daemon, name, network, *options):
    daemon.docker("run", "-d", "--name", name, "--network", network, *options, IMAGE, "sleep", "1000")


def test_a_container_keeps_its_address(daemon, network):
    run(daemon, f"{network}-a", network)
    run(daemon, f"{network}-b", network)
    seen = endpoint(daemon, f"{network}-a")
    for again in range(3):
        daemon.docker("stop", "-t", "0", f"{network}-a")
        assert endpoint(daemon, f"{network}-a")[0] == ""
        if again == 2:
            restart(daemon)
        daemon.docker("start", f"{network}-a")
        assert endpoint(daemon, f"{network}-a") == seen


@pytest.mark.slow
def test_no_two_have_one_mac(daemon, network):
    """Another has taken its address while it was down, and the daemon was started again."""
    run(daemon, f"{network}-a", network)
    address, mac = endpoint(daemon, f"{network}-a")
    daemon.docker("stop", "-t", "0", f"{network}-a")
    restart(daemon)
    run(daemon, f"{network}-b", network, "--ip", address)
    daemon.docker("start", f"{network}-a")
    assert endpoint(daemon, f"{network}-b") == (address, mac)
    other = endpoint(daemon, f"{network}-a")
    assert other[0] not in ("", address) and other[1] != mac


@pytest.mark.slow
def test_a_port_of_a_range_is_a_free_one(daemon, network):
    run(daemon, f"{network}-a", network, "-p", "7810-7811:80")
    daemon.docker("stop", "-t", "0", f"{network}-a")
    restart(daemon)
    run(daemon, f"{network}-b", network, "-p", "7810:80")
    daemon.docker("start", f"{network}-a")
    assert daemon.docker("port", f"{network}-a").split("\n")[0].endswith(":7811")


def python_in(pid, program):
    """In the network of that process: a container's image has no such service."""
    return ["nsenter", f"--net=/proc/{pid}/ns/net", sys.executable, "-c", program]


def ask(daemon, name):
    pid = daemon.client().api.inspect_container(name)["State"]["Pid"]
    with subprocess.Popen(python_in(pid, ECHO), stdout=subprocess.PIPE) as server:
        try:
            assert server.stdout.readline() == b"ready\n"
            subprocess.run(python_in(daemon.host.pid, ASK), check=True)
        finally:
            server.kill()


@pytest.mark.slow
def test_clients_of_a_udp_port_are_led_to_the_new_address(daemon, network):
    """The same client, which asks without a pause, gets answers again."""
    run(daemon, f"{network}-a", network, "-p", "7812:5300/udp")
    address, _ = endpoint(daemon, f"{network}-a")
    ask(daemon, f"{network}-a")
    daemon.docker("stop", "-t", "0", f"{network}-a")
    run(daemon, f"{network}-b", network, "--ip", address)
    daemon.docker("start", f"{network}-a")
    assert endpoint(daemon, f"{network}-a")[0] != address
    ask(daemon, f"{network}-a")
