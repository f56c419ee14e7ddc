"""
`swarm init --encrypt` and `swarm update --encrypt`, as far as this kernel allows. tests/vm checks the traffic.
"""

import subprocess
from contextlib import closing

import outside
import pytest
from ciphers import can_encrypt
from faultlib import preload
from managerlib import all_vote
from recoverylib import info, join, shoal, succeed
from repositorylib import LONG_S, Repository
from swarmlib import Connection
from tunnellib import overlay, restart, route_through_hub
from waiting import wait_for

UNCHANGED = "cannot turn on encryption, and nothing was changed: "
NO_CIPHER = "neither WireGuard nor ESP"
SHOWN = "Traffic Between Nodes: encrypted"


def refusal(swarm, node, *argv):
    done = shoal(swarm, node, *argv)
    assert done.returncode == 1, done.stdout
    return done.stdout


def is_encrypted(swarm, node):
    return swarm.get(node, "/swarm").get("Encrypted", False)


def problem(swarm, code):
    return next((p for p in swarm.get("m1", "/problems")["Problems"] if p["Code"] == code), None)


def pretend_ciphers(swarm, *nodes):
    """These hosts can then create or join an encrypted swarm, even if their tunnels cannot work."""
    library = preload(swarm.base, "cipher_shim.c")
    for node in nodes:
        swarm.environment(node, LD_PRELOAD=library)
        restart(swarm, node)


def join_pretending(swarm, node):
    """Joins m1's swarm. Without a real cipher the node becomes a member, but fails its tunnel test."""
    token = swarm.get("m1", "/swarm")["JoinTokens"]["Manager" if node[0] == "m" else "Worker"]
    done = shoal(swarm, node, "swarm", "join", "--token", token, info(swarm, "m1")["NodeAddr"])
    assert done.returncode == 0 if can_encrypt() else "has joined" in done.stdout and NO_CIPHER in done.stdout
    wait_for(f"{node} is ready", lambda: swarm.node_state("m1", node) == "ready")


def test_the_switch_succeeds_or_changes_nothing(make_cluster):
    swarm = make_cluster(1, 1)
    done = shoal(swarm, "m1", "swarm", "update", "--encrypt", "--task-history-limit=9")
    assert "Testing the encrypted tunnel between each pair of nodes" in done.stdout
    if can_encrypt():
        assert done.returncode == 0 and "all 2 nodes have confirmed it" in done.stdout, done.stdout
    else:
        assert done.returncode == 1 and UNCHANGED in done.stdout and NO_CIPHER in done.stdout, done.stdout
    limit = swarm.get("m1", "/swarm")["Spec"]["Orchestration"]["TaskHistoryRetentionLimit"]
    assert is_encrypted(swarm, "m1") == (SHOWN in succeed(swarm, "m1", "info")) == (limit == 9) == can_encrypt()
    overlay(swarm, "net")
    near, far = swarm.wait_running("m1", swarm.service("m1", "pair", {"Global": {}}, networks=["net"]), 2, 60)
    address = far["NetworksAttachments"][0]["Addresses"][0].partition("/")[0]
    wait_for("a reply", lambda: swarm.exec_in(near, "ping", "-c1", "-W1", address).returncode == 0, 60)
    wait_for("no problem", lambda: not swarm.get("m1", "/problems")["Problems"], 60,
             show=lambda: swarm.get("m1", "/problems"))
    assert "not a swarm manager" in refusal(swarm, "w1", "swarm", "update", "--encrypt")


@pytest.mark.slow
def test_a_node_that_is_down_prevents_the_switch(make_cluster):
    swarm = make_cluster(1, 1)
    swarm.fast_heartbeats("m1")
    swarm.tool("kill", "w1")
    wait_for("w1 is down", lambda: swarm.node_state("m1", "w1") == "down", 60)
    assert UNCHANGED + "w1 is down" in refusal(swarm, "m1", "swarm", "update", "--encrypt")


@pytest.mark.slow
def test_a_waiting_request_outlives_the_leader_and_another_client(make_cluster):
    """It turns encryption off, because every kernel can. The paused worker keeps the requests waiting."""
    swarm = make_cluster(3, 1, formed=False)
    pretend_ciphers(swarm, *swarm.nodes)
    swarm.ask("m1", "POST", "/swarm/init", {"ListenAddr": "0.0.0.0:2377", "Encrypt": True})
    for node in swarm.nodes[1:]:
        join_pretending(swarm, node)
    all_vote(swarm)
    leader = swarm.leader()
    via = next(node for node in swarm.managers if node != leader)
    shoal(swarm, via, "swarm", "update", "--encrypt")  # waits until all nodes have switched
    swarm.tool("pause", "w1")
    with closing(Connection(swarm.socket(via), 120)) as waiting, closing(Connection(swarm.socket(via), 120)) as gone:
        waiting.request("DELETE", "/swarm/encryption")
        wait_for("the stored setting", lambda: not is_encrypted(swarm, via))
        gone.request("DELETE", "/swarm/encryption")
        swarm.get(via, "/nodes?consistent=1")
        gone.close()
        swarm.kill_now(leader)
        swarm.tool("resume", "w1")
        response = waiting.getresponse()
        assert (response.status, response.read().strip()) == (200, b'{"Nodes":4}')


@pytest.mark.slow
def test_a_host_without_a_cipher_is_refused(make_cluster):
    if can_encrypt():
        pytest.skip("this kernel can encrypt")
    swarm = make_cluster(1, 1, formed=False)
    assert NO_CIPHER in refusal(swarm, "m1", "swarm", "init", "--encrypt")
    assert info(swarm, "m1")["LocalNodeState"] == "inactive"
    pretend_ciphers(swarm, "m1")
    swarm.ask("m1", "POST", "/swarm/init", {"ListenAddr": "0.0.0.0:2377", "Encrypt": True})
    token = swarm.get("m1", "/swarm")["JoinTokens"]["Worker"]
    said = refusal(swarm, "w1", "swarm", "join", "--token", token, info(swarm, "m1")["NodeAddr"])
    assert "cannot join a swarm that encrypts all traffic" in said and NO_CIPHER in said
    assert info(swarm, "w1")["LocalNodeState"] == "inactive" and len(swarm.get("m1", "/nodes")) == 1

    # The manager has passed the check, but its tunnel fails.
    assert NO_CIPHER in wait_for("the problem", lambda: problem(swarm, "encryption-failing"))["Message"]
    assert "m1 cannot encrypt" in refusal(swarm, "m1", "swarm", "update", "--encrypt")
    swarm.wait_running("m1", swarm.service("m1", "alone", 1), 1)
    pretend_ciphers(swarm, "w1")
    join_pretending(swarm, "w1")
    service = swarm.service("m1", "waits", 1)
    wait_for("the task says why", lambda: any("encryption not working on 2 nodes" in t["Status"].get("Err", "")
                                              for t in swarm.tasks("m1", service, running=False)))
    succeed(swarm, "m1", "swarm", "update", "--encrypt=false")
    swarm.wait_running("m1", service, 1)
    assert not problem(swarm, "encryption-failing")
    swarm.wait_running("m1", swarm.service("m1", "everywhere", {"Global": {}}), 2, 60)


@pytest.mark.slow
def test_docker_and_every_recovery_keep_the_setting(make_cluster):
    swarm = make_cluster(3, 1, formed=False)
    pretend_ciphers(swarm, "m1", "w1")
    swarm.ask("m1", "POST", "/swarm/init", {"ListenAddr": "0.0.0.0:2377", "Encrypt": True})
    join_pretending(swarm, "w1")
    subprocess.run(["docker", "-H", f"unix://{swarm.socket('m1')}", "swarm", "update", "--task-history-limit=9"],
                   stdin=subprocess.DEVNULL, check=True, timeout=60)
    assert is_encrypted(swarm, "m1") and SHOWN in succeed(swarm, "m1", "info")
    backup = ("--key-file", swarm.base / "backup.key", swarm.base / "backup")
    succeed(swarm, "m1", "swarm", "backup", *backup)
    repository = Repository(swarm.base).create().enable(swarm)
    wait_for("a backup of the state", lambda: repository.files("snapshots"), LONG_S)
    assert "--encrypt" in refusal(swarm, "m1", "swarm", "init", "--force-new-cluster", "--encrypt=false")
    succeed(swarm, "m1", "swarm", "recover")
    assert is_encrypted(swarm, "m1")
    swarm.tool("crash", "m1", "w1")
    succeed(swarm, "m2", "swarm", "restore", *backup)
    succeed(swarm, "m3", "backup", "rebuild", *repository.flags, "--detach")
    assert is_encrypted(swarm, "m2") and is_encrypted(swarm, "m3")


@pytest.mark.slow
def test_a_backup_that_accepts_plain_text_does_not_end_the_encryption_of_a_node(make_cluster):
    """Not every kernel can turn encryption on after the backup, so w1 misses that it was turned off before."""
    def is_plain():
        return "now encrypts only the networks" in swarm.log("w1")

    swarm = make_cluster(2, 1, formed=False)
    pretend_ciphers(swarm, "m1", "w1")
    swarm.ask("m1", "POST", "/swarm/init", {"ListenAddr": "0.0.0.0:2377", "Encrypt": True})
    join_pretending(swarm, "w1")
    wait_for("w1 encrypts", lambda: "now encrypts all" in swarm.log("w1"))
    swarm.tool("kill", "w1")
    backup = ("--key-file", swarm.base / "backup.key", swarm.base / "backup")
    with closing(Connection(swarm.socket("m1"), 120)) as waiting:
        waiting.request("DELETE", "/swarm/encryption")
        wait_for("the stored setting", lambda: not is_encrypted(swarm, "m1"))
        succeed(swarm, "m1", "swarm", "backup", *backup)
    swarm.tool("crash", "m1")
    swarm.tool("start", "w1")
    succeed(swarm, "m2", "swarm", "restore", "--take-over", *backup)
    wait_for("the problem", lambda: is_plain() or "w1 encrypts all traffic, but the swarm does not" in str(
        swarm.get("m2", "/problems")), 90)
    assert not is_plain()
    shoal(swarm, "m2", "swarm", "update", "--encrypt=false")
    wait_for("w1 obeys the operator", is_plain)


@pytest.mark.slow
@pytest.mark.peers
def test_an_upgraded_swarm_with_public_addresses_encrypts_or_says_why_not(make_cluster):
    def run_release(program):
        for node in swarm.nodes:
            (swarm.preloads / f"{node}.env").write_text(f'exec {program}/shoald "$@"\n' if program else "")
            restart(swarm, node)

    swarm = make_cluster(1, 1, formed=False)
    route_through_hub(swarm, "m1", "198.51.100")
    route_through_hub(swarm, "w1", "203.0.113")
    run_release(outside.release_programs("1d3b3e51"))
    swarm.ask("m1", "POST", "/swarm/init", {"ListenAddr": "0.0.0.0:2377"})
    join(swarm, "w1", "m1")
    run_release(None)
    if can_encrypt():
        wait_for("encryption", lambda: is_encrypted(swarm, "m1"), 60)
        return
    wait_for("the reason", lambda: NO_CIPHER in shoal(swarm, "m1", "status").stdout, 60)
    assert problem(swarm, "traffic-unencrypted")["Severity"] == "warning"
    swarm.wait_running("m1", swarm.service("m1", "pair", {"Global": {}}), 2)
    assert "Only networks with --opt encrypted" in succeed(swarm, "m1", "swarm", "update", "--encrypt=false")
    assert not problem(swarm, "traffic-unencrypted")
