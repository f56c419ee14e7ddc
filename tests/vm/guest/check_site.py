"""
Lets the host drive a stock Debian machine (vmsite.py), in the way of check_remote.py.
"""

import contextlib
import json
import pathlib
import socket
import subprocess

import check_remote
import shoaldlib
from guestlib import PLAIN

PORT = 7
listeners = {}


def sh(line):
    done = subprocess.run(["sh", "-ec", line], capture_output=True, text=True, check=False, env=PLAIN)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.strip()


def get(path):
    """Returns the daemon's response to a request that must succeed."""
    with contextlib.closing(shoaldlib.Connection("/run/shoal/shoal.sock")) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        assert response.status == 200, response.read()
        return json.load(response)


def set_addresses(name, addresses, gateways):
    """Gives the machine its name and addresses. The first gateway is its DNS server."""
    lines = [f"Address={a}" for a in addresses] + [f"Gateway={g}" for g in gateways]
    pathlib.Path("/etc/systemd/network/uplink.network").write_text(
        "[Match]\nDriver=virtio_net\n\n[Network]\n" + "\n".join(lines) + "\n")
    pathlib.Path("/etc/systemd/resolved.conf").write_text(f"[Resolve]\nDNS={gateways[0]}\n")
    sh(f"echo {name} >/etc/hostname; hostname {name}; echo 127.0.1.1 {name} >>/etc/hosts; "
       "systemctl restart systemd-networkd systemd-resolved")


def tasks(service):
    """Returns the short ID, network namespace and addresses of each running task of the service."""
    ids = sh(f"shoal ps -q --filter label=com.docker.swarm.service.name={service}").split()
    return [{"id": c["Id"][:12], "where": f"/proc/{c['State']['Pid']}/ns/net",
             "addresses": {name: n["IPAddress"] for name, n in c["NetworkSettings"]["Networks"].items()}}
            for c in (json.loads(sh("shoal inspect " + " ".join(ids))) if ids else [])]


def listen(namespaces):
    """The kernel completes connections to these listeners, so nothing needs to accept them."""
    for where in namespaces:
        listeners[where] = check_remote.opened(where, "tcp")
        listeners[where].setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listeners[where].bind(("", PORT))
        listeners[where].listen(1000)


def stop_listening():
    while listeners:
        listeners.popitem()[1].close()


def connect_all(namespaces, addresses):
    """Connects from each namespace to each address. Returns the first failure, or None."""
    for where in namespaces:
        with contextlib.ExitStack() as stack:
            for address in addresses:
                s = stack.enter_context(check_remote.opened(where, "tcp"))
                s.settimeout(30)
                try:
                    s.connect((address, PORT))
                except OSError as error:
                    return f"from {where} to {address}: {error}"
    return None


def neighbours():
    """Returns the number of IPv4 neighbour entries in all namespaces, and how often the table was full."""
    names, *rows = (line.split() for line in pathlib.Path("/proc/net/stat/arp_cache").read_text().splitlines())
    return int(rows[0][names.index("entries")], 16), sum(int(row[names.index("table_fulls")], 16) for row in rows)


def check_serve():
    check_remote.serve(globals())


check_serve.seconds = 3600
