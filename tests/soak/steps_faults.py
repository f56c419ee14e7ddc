"""The soak's faults, and its steps that change the cluster's members and keys."""

import os
import signal
import socket

import pytest
from calib import MockCa, Root, configure, rotate, trust_root, wait_rotated
from faultlib import parent
from migratelib import migrate
from proxylib import haproxy_pids, wait_served
from soaklib import CYCLE, LONG_LIVED, SITE, eventually, step
from swarmlib import IMAGE, Refused
from tokenlib import PORT
from trafficlib import dial, host, node_address, run


@step()
def failing_requests(swarm):
    for node in LONG_LIVED:
        for path in "/services/create", "/containers/create", "/networks/%s/connect", "/containers/%s/start":
            with pytest.raises(Refused):
                swarm.post(node, path.replace("%s", swarm.name()), {"Name": swarm.name(), "Image": swarm.name()})
        for path in "/images/load", "/build", "/containers/create":
            with socket.socket(socket.AF_UNIX) as upload:
                upload.connect(str(swarm.socket(node)))
                upload.sendall(f"POST {path} HTTP/1.1\r\nHost: shoal\r\nContent-Length: 9999\r\n\r\n{{".encode())
    with pytest.raises(Refused):
        swarm.start_container(swarm.alternate("failing", "m1", "w1"), config={"User": "missing"})
    for port in 2377, PORT:
        with dial(host(swarm, "hub"), node_address("m1"), port) as connection:
            connection.sendall(b"not TLS\n")


@step(every=CYCLE)
def helper_crashes(swarm):
    task = swarm.wait_tasks("app", 1)[0]
    os.kill(parent(task["Status"]["ContainerStatus"]["PID"]), signal.SIGKILL)
    os.kill(haproxy_pids(swarm, "w1")[-1], signal.SIGKILL)
    run(host(swarm, "m2"), "nft", "flush", "ruleset")
    eventually("a new task", lambda: any(other["ID"] != task["ID"] for other in swarm.tasks("m1", "app")))
    wait_served(swarm, "w1", SITE)


@step("autolock", "containers keep running while the daemon restarts", every=CYCLE)
def manager_crash(swarm):
    path = swarm.start_container("m3")
    swarm.update("m3", "/swarm", {"EncryptionConfig": {"AutoLockManagers": True}})
    key = swarm.get("m3", "/swarm/unlockkey")
    swarm.tool("kill", "m3")
    swarm.tool("start", "m3")
    if swarm.get("m3", "/info")["Swarm"]["LocalNodeState"] == "locked":  # unless it was killed before it had the key
        swarm.post("m3", "/swarm/unlock", key)
    swarm.wait_ready()
    swarm.update("m1", "/swarm", {"EncryptionConfig": {"AutoLockManagers": False}})
    assert swarm.get("m3", f"{path}/json")["State"]["Running"]


@step("several managers with Raft", every=CYCLE)
def node_outages(swarm):
    """Isolates a follower and a worker, and crashes another worker, until the leader has marked them as down."""
    swarm.tool("partition", "m2", "w1")
    try:
        swarm.tool("crash", "w2")
        eventually("the nodes are down", lambda: all(swarm.node_state("m1", node) == "down" for node in swarm.workers))
    finally:
        swarm.tool("heal")
        swarm.tool("start", "w2")
    swarm.wait_ready()
    swarm.wait_tasks("app", 1)
    swarm.wait_tasks("site", len(swarm.nodes))


@step("mutual TLS", "root rotation and external CAs", every=CYCLE)
def root_rotation(swarm):
    root = Root(swarm.base)
    with MockCa(swarm, root, [root.cert, trust_root(swarm, "m1")]) as ca:
        configure(swarm, "m1", SigningCACert=root.cert, SigningCAKey=root.key, ExternalCAs=[ca.entry()])
        wait_rotated(swarm, "m1")
        assert ca.requests
        configure(swarm, "m1", ExternalCAs=[])
    rotate(swarm, "m1")
    wait_rotated(swarm, "m1")


@step("node add", "backup and recovery", "shoal migrate", every=CYCLE)
def node_replacement(swarm):
    """Before w2 returns as a new node, it restores a backup, and is the source of a migration."""
    backup, stack = (f"--key-file={swarm.base}/backup.key", swarm.base / swarm.name()), swarm.name()
    swarm.post("w2", "/swarm/leave")
    try:
        swarm.raw("m1", "DELETE", "/nodes/w2?force=1")
        swarm.shoal("m1", "swarm", "backup", *backup)
        swarm.shoal("w2", "swarm", "restore", "--availability=drain", "--advertise-addr=eth0", *backup)
        backup[1].unlink()
        swarm.post("w2", "/swarm/leave?force=1")
        swarm.post("w2", "/swarm/init", {"AdvertiseAddr": "eth0", "DataPathPort": 4791})
        swarm.post("w2", "/swarm/recover", {"Force": True})
        swarm.post("w2", "/services/create", {
            "Name": f"{stack}_web", "Labels": {"com.docker.stack.namespace": stack},
            "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "Init": True}}})
        eventually("the task to migrate", lambda: swarm.tasks("w2", f"{stack}_web"))
        targets = [swarm.socket(node) for node in swarm.nodes if node != "w2"]
        status, output = migrate([swarm.socket("w2")], targets, "--node=w2=w1", stack)
        assert status == 0, output
        for journal in swarm.get("m1", "/configs", name="shoal-migrate"):  # It is kept for a rollback.
            swarm.raw("m1", "DELETE", f"/configs/{journal['ID']}")
    finally:
        if swarm.get("w2", "/info")["Swarm"]["LocalNodeState"] != "inactive":
            swarm.post("w2", "/swarm/leave?force=1")
        swarm.node_command("add", "--release", swarm.dist(swarm.version), "w2")
    swarm.wait_tasks("site", len(swarm.nodes))
