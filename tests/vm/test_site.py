"""
A swarm of 60 tasks on two stock Debian machines (vmsite.py), set up as the manual says, and used from outside.

The tests share the machines and run in order; each leaves the swarm working.
"""

import contextlib
import json
from concurrent.futures import ThreadPoolExecutor

import pytest

import vmlib
import vmsite

pytestmark = [pytest.mark.systems, pytest.mark.skipif(vmsite.missing() is not None, reason=vmsite.missing() or "")]

TASKS = 60
PORT = 8080
SERVE = "mkdir -p /srv; hostname >/srv/index.html; exec httpd -f -h /srv"
REQUEST = r'printf "GET / HTTP/1.0\r\n\r\n"'
# An ordinary client, one inside the overlay's subnet, and one with IPv6.
CLIENTS = ["198.51.100.7", "10.0.9.200", "2001:db8:c::7"]
HARDENING = "net.ipv4.conf.all.rp_filter = 1\nnet.ipv4.conf.default.rp_filter = 1\nnet.ipv4.conf.*.rp_filter = 1"
KERNEL_DEFAULT_NEIGHBOURS = 1024
FIREWALLD = "org.fedoraproject.FirewallD1"


def on_both(site, function):
    with ThreadPoolExecutor() as pool:
        return list(pool.map(function, site.both))


def install(node):
    assert node.sh("sysctl -n net.ipv4.neigh.default.gc_thresh3") == str(KERNEL_DEFAULT_NEIGHBOURS)
    assert node.sh("systemctl is-active firewalld systemd-resolved systemd-udevd").split() == ["active"] * 3
    node.sh(f"echo '{HARDENING}' >/etc/sysctl.d/50-hardening.conf; systemctl restart systemd-sysctl")
    # A reload of both emulated machines at once can exceed D-Bus's timeout.
    for scope in "", "--permanent":
        node.sh(f"firewall-cmd {scope} --add-port 2377/tcp --add-port 4790/udp --add-port {PORT}/tcp")
    node.sh("systemd-run -p StandardOutput=file:/dev/console journalctl -f -o cat -u shoald")
    node.sh("dpkg --install /shoal/shoal.deb")


@pytest.fixture(scope="module", name="site")
def fixture_site(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        site = vmsite.Site(tmp_path_factory.mktemp("site"), stack)
        a, b = site.both
        site.router.serve_dns(vmsite.ROUTER, "www.example.test", "192.0.2.80")
        site.router.serve_dns(vmsite.VPN_DNS, "db.corp.test", "192.0.2.54")
        for client in CLIENTS:
            site.router.sh(f"ip addr add {client} dev lo")
        on_both(site, install)
        a.sh(f"shoal load -i /shoal/image.tar; shoal swarm init --advertise-addr {a.address(4)} "
             "--dispatcher-heartbeat 1m")
        b.sh(f"shoal swarm join --token {a.sh('shoal swarm join-token -q worker')} {a.address(4)}:2377")
        a.sh("shoal network create -d overlay --ipv6 --subnet 10.0.9.0/24 --subnet fd00:9::/64 sea")
        b.sh("shoal load -i /shoal/image.tar")
        a.sh(f"shoal service create -d --no-resolve-image --name web --network sea --replicas {TASKS} "
             f"--replicas-max-per-node {TASKS // 2} -p {PORT}:80 --stop-grace-period 0s {vmlib.IMAGE} sh -c '{SERVE}'")
        running(site)
        yield site


def running(site):
    """Waits for all tasks, and returns those of each node."""
    def all_there():
        found = on_both(site, lambda node: node.tasks("web"))
        return found if [len(tasks) for tasks in found] == [TASKS // 2] * 2 else None

    site.wait("the managers count all tasks",
              lambda: site.a.sh("shoal service ls --format '{{.Replicas}}' || true").startswith(f"{TASKS}/{TASKS}"))
    return dict(zip(site.both, site.wait("all tasks run", all_there)))


def assert_all_tasks_talk(site):
    tasks = running(site)
    addresses = [task["addresses"]["sea"] for some in tasks.values() for task in some]
    namespaces = {node: [task["where"] for task in some] for node, some in tasks.items()}
    on_both(site, lambda node: node.listen(namespaces[node]))
    try:
        assert on_both(site, lambda node: node.connect_all(namespaces[node], addresses)) == [None, None]
    finally:
        on_both(site, lambda node: node.stop_listening())
    for node, some in tasks.items():
        entries, overflows = node.neighbours()
        assert entries > KERNEL_DEFAULT_NEIGHBOURS and overflows == 0
        page = node.sh(f"shoal exec {some[0]['id']} sh -c '{REQUEST} | nc -w 30 web 80 | tail -n 1'")
        assert page in {task["id"] for others in tasks.values() for task in others}


def assert_the_port_answers(site, wait=False):
    """Each client must reach tasks of both nodes through each node. Without `wait`, no request may fail."""
    homes = {task["id"]: node for node, some in running(site).items() for task in some}
    for node in site.both:
        for client in CLIENTS:
            def fetch(node=node, client=client):
                return site.router.fetch(client, node.address(6 if ":" in client else 4), PORT)

            reached = set()
            while wait and len(reached) < 2:
                reached.add(site.wait("the other node answers", lambda: {homes.get(fetch())} - reached - {None}).pop())
            pages = [fetch() for _ in range(30)]
            assert all(page in homes for page in pages), (node.name, client, pages)
            assert {homes[page] for page in pages} == set(site.both), (node.name, client)


def test_all_tasks_talk_to_each_other(site):
    assert_all_tasks_talk(site)


def test_the_published_port_answers_outside_clients(site):
    assert_the_port_answers(site)


def test_info_has_no_warning(site):
    for node in site.both:
        site.wait("no warning", lambda node=node: not json.loads(node.sh("shoal info --format json"))["Warnings"])


def test_tasks_use_split_dns(site):
    a = site.a
    link = a.sh("ip -o route get 192.0.2.53").split()[2]
    a.sh(f"resolvectl dns {link} {vmsite.VPN_DNS}; resolvectl domain {link} '~corp.test'")
    task = running(site)[a][0]["id"]
    assert "192.0.2.54" in a.sh(f"shoal exec {task} nslookup -type=a db.corp.test.")
    assert "192.0.2.80" in a.sh(f"shoal exec {task} nslookup -type=a www.example.test.")


@pytest.mark.parametrize("command", [
    # This is the call of `firewall-cmd --reload`, whose timeout of 25 s is too short for an emulated machine.
    f"busctl --timeout=10min call {FIREWALLD} /{FIREWALLD.replace('.', '/')} {FIREWALLD} reload",
    "systemctl restart systemd-networkd systemd-sysctl; udevadm trigger -s net -c add; udevadm settle",
], ids=["firewalld", "systemd"])
def test_the_port_answers_after_the_host_reloads(site, command):
    on_both(site, lambda node: node.sh(command))
    assert_the_port_answers(site, wait=True)


def test_the_proxy_reaches_the_tasks_of_both_nodes(site):
    homes = {task["id"]: node for node, some in running(site).items() for task in some}
    on_both(site, lambda node: node.sh("firewall-cmd --add-service http --add-service https"))
    site.a.sh("shoal proxy enable -d; shoal service update -d --http-host web.test --http-port 80 web")
    for node in site.both:
        for address in node.address(4), f"[{node.address(6)}]":
            command = (f"curl -sk -m 30 --noproxy '*' --resolve 'web.test:443:{address}' "
                       f"'https://web.test/?[1-{TASKS}]' || true")
            site.wait("both nodes answer", lambda command=command: set(site.both) == {
                homes.get(page) for page in site.router.sh(command).split()})


def test_a_node_reboots(site):
    a, b = site.both
    survivors = {task["id"] for task in running(site)[a]}
    b.reboot()
    pages = [site.router.fetch(CLIENTS[0], a.address(4), PORT) for _ in range(30)]
    b.power_on()
    b.answer()
    assert set(pages) <= survivors, "the other node serves all requests meanwhile"
    assert_the_port_answers(site, wait=True)
    assert_all_tasks_talk(site)
    assert {task["id"] for task in running(site)[a]} == survivors
    assert b.sh("systemctl list-units --failed --plain --no-legend") == ""
