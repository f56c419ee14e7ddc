"""ipvlan and VLANs, which the kernels of developers' machines often lack."""

import subprocess

from check_engine import engine
from guestlib import PLAIN


def sh(pid, script):
    return subprocess.run(["nsenter", f"--net=/proc/{pid}/ns/net", "sh", "-ec", script], env=PLAIN, check=True,
                          capture_output=True, text=True).stdout


def check_ipvlan_on_a_vlan():
    def network(name, subnet, status=201, **options):
        d.call("POST", "/networks/create", {"Name": name, "Driver": "ipvlan", "EnableIPv6": True, "Options": options,
                                            "IPAM": {"Config": [{"Subnet": subnet}]}}, status)

    def run(name):
        ids.append(d.create(["sleep", "1000"], NetworkMode=name)[0])
        d.call("POST", f"/containers/{ids[-1]}/start")
        return d.call("GET", f"/containers/{ids[-1]}/json")["State"]["Pid"]

    ids = []
    subprocess.run(["modprobe", "-a", "ipvlan", "8021q", "veth"], env=PLAIN, check=True)
    with engine() as d:
        host = d.process.pid
        sh(host, "ip link add wire0 up type veth peer name wire1; ip link set wire1 up;"
                 "ip link add far link wire1 up type vlan id 10; ip addr add 192.0.2.1/24 dev far;"
                 "echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore")
        network("flat", "192.0.2.0/24", parent="wire0.10")
        network("mixed", "10.3.0.0/24", 400, parent="wire0.10", ipvlan_mode="l3")
        sh(run("flat"), "busybox ping -c 1 -W 30 192.0.2.1")
        network("one", "10.1.0.0/24", parent="wire0.20", ipvlan_mode="l3")
        network("two", "10.2.0.0/24", parent="wire0.20", ipvlan_mode="l3")
        run("one")
        routes = sh(run("two"), "busybox ping -c 1 -W 30 10.1.0.2; ip route; ip -6 route")
        assert routes.count("default dev eth0") == 2
        for ident in ids:
            d.call("DELETE", f"/containers/{ident}?force=1")
        d.call("DELETE", "/networks/one")
        assert "wire0.20" in sh(host, "ip link")
        d.call("POST", "/networks/prune")
        assert "wire0." not in sh(host, "ip link")
