"""The routing mesh and overlays are repaired after another program changes their links, routes and rules."""

import pytest
from trafficlib import answering, host, inside, node_address, published, run, vip, wait_reached

MESH = "$(ip -o link | grep -o 'mesh-[0-9a-z]*' | head -1)"
PORT = "$(ip -o link | grep -o 'veth[0-9a-f]\\{7\\}' | head -1)"


@pytest.mark.slow
def test_traffic_returns_after_each_change(make_cluster):
    swarm = make_cluster(1, 1)
    network = swarm.ask("m1", "POST", "/networks/create", {"Name": "net", "Driver": "overlay"})["Id"]
    tasks = answering(swarm, "web", 2, ("net",), published(8080))
    overlay, = (swarm.dir / "w1").rglob(f"netns/{network}")
    enter = f"nsenter --mount={swarm.dir}/ns/w1.mnt nsenter --net={overlay}"
    for fault in ("true", f"ip link del {MESH}", f"ip link set {MESH} down", "ip route flush table 29544",
                  "while ip rule del table 29544; do :; done", "ip link del shoal_gwbridge",
                  "sysctl -w net.ipv4.ip_forward=0", f"{enter} ip link del br0", f"{enter} ip link del vxlan0",
                  f"{enter} sh -c 'ip link del {PORT.replace(chr(39), chr(34))}'"):
        run(host(swarm, "w1"), "sh", "-ec", fault)
        for node in swarm.nodes:
            wait_reached(tasks, host(swarm, "hub"), node_address(node), 8080)
        for task in tasks:
            wait_reached(tasks, inside(task), vip(swarm, "web"), 80)
        if fault == "true":
            assert not [log for log in swarm.dir.glob("*/*.log") if "repaired" in log.read_text()]
