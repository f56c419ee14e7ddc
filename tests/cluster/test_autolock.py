"""
Autolock: the keys on a manager's disk are encrypted with an unlock key that only the operator has.
"""

import base64
import os
import re
import shutil
import subprocess

import docker as docker_py
import pytest
from managerlib import all_vote, promote, set_role, wait_worker
from recoverylib import TIMERS, directory, info, join, on, running, services, succeed, wait_true_status
from resolver import Resolver
from swarmlib import IMAGE, Refused
from trafficlib import answering, ask, host, node_address, published
from waiting import wait_for

pytestmark = pytest.mark.timers(TIMERS)

KEY = re.compile(r"SWMKEY-1-[A-Za-z0-9+/]{43}")
WRONG = "SWMKEY-1-" + "A" * 43
LOCKED = "Swarm is encrypted and needs to be unlocked before it can be used"


def docker(swarm, node, *argv, stdin="", check=True):
    done = subprocess.run(["docker", "-H", f"unix://{swarm.socket(node)}", *argv], input=stdin, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=90, check=False)
    assert (done.returncode == 0) == check, done.stdout
    return done.stdout


def refusal(swarm, node, method, path, body=None):
    with pytest.raises(Refused) as caught:
        swarm.ask(node, method, path, body)
    return caught.value


def key_of(swarm, node):
    return wait_for("the unlock key", lambda: swarm.get(node, "/swarm/unlockkey"))["UnlockKey"]


def set_autolock(swarm, node, value):
    swarm.update(node, "/swarm", {"EncryptionConfig": {"AutoLockManagers": value}})
    return key_of(swarm, node)


def rotate(swarm, node):
    return KEY.search(docker(swarm, node, "swarm", "unlock-key", "--rotate", "-q"))[0]


def restart(swarm, node):
    swarm.tool("kill", node)
    swarm.tool("start", node)
    return info(swarm, node)["LocalNodeState"]


def unlock(swarm, node, key):
    swarm.ask(node, "POST", "/swarm/unlock", {"UnlockKey": key})


def exposed(swarm, node, *keys):
    """Returns the files that hold a key in the clear."""
    needles = [b"PRIVATE KEY", b" plain "]
    for key in keys:
        raw = base64.b64decode(key[len("SWMKEY-1-"):] + "=")
        needles += [key.encode(), raw, raw.hex().encode()]
    found = []
    for path in [*directory(swarm, node).rglob("*"), swarm.dir / node / "shoald.log"]:
        try:
            data = path.read_bytes()
        except (IsADirectoryError, FileNotFoundError):
            continue
        found += [path.name for needle in needles if needle in data]
    return found


def wait_rekeyed(swarm, node, times):
    wait_for(f"the log of {node} has only its new key",
             lambda: swarm.log(node).count("encrypted only with its new key") >= times)


def test_the_docker_cli_locks_unlocks_and_rotates(make_cluster):
    swarm = make_cluster(1, 0, formed=False)
    assert refusal(swarm, "m1", "POST", "/swarm/unlock", {"UnlockKey": WRONG}).status == 503
    key = KEY.search(docker(swarm, "m1", "swarm", "init", "--autolock"))[0]
    assert not exposed(swarm, "m1", key)
    assert refusal(swarm, "m1", "POST", "/swarm/unlock", {"UnlockKey": key}).status == 409
    service = swarm.service("m1", "web", 1)
    (task,) = swarm.wait_running("m1", service, 1)
    token = swarm.get("m1", "/swarm")["JoinTokens"]["Worker"]

    assert restart(swarm, "m1") == "locked"
    assert "Swarm: locked" in docker(swarm, "m1", "info")
    assert running(swarm, "m1") == [task["ID"]]
    for path in ("/swarm", "/swarm/unlockkey", "/services", "/nodes"):
        error = refusal(swarm, "m1", "GET", path)
        assert error.status == 503 and error.message.startswith(LOCKED)
    assert LOCKED in refusal(swarm, "m1", "POST", "/swarm/recover", {}).message
    assert LOCKED in docker(swarm, "m1", "swarm", "init", "--force-new-cluster", check=False)
    assert "already part of a swarm" in docker(swarm, "m1", "swarm", "init", check=False)
    assert "already part of a swarm" in docker(swarm, "m1", "swarm", "join", "--token", token, node_address("m1"),
                                               check=False)
    assert "encrypted and locked" in docker(swarm, "m1", "swarm", "leave", check=False)
    for body in (None, {}, [key], {"UnlockKey": 5}, {"UnlockKey": key[:-1]}, {"UnlockKey": key * 1000}):
        error = refusal(swarm, "m1", "POST", "/swarm/unlock", body)
        assert error.status == 400 and key[9:20] not in error.message
    for _ in range(30):
        assert refusal(swarm, "m1", "POST", "/swarm/unlock", {"UnlockKey": WRONG}).status == 401
    docker(swarm, "m1", "swarm", "unlock", stdin=key + "\n")
    assert [t["ID"] for t in swarm.wait_running("m1", service, 1)] == [task["ID"]]

    rotated = rotate(swarm, "m1")
    assert restart(swarm, "m1") == "locked"
    assert "invalid key" in docker(swarm, "m1", "swarm", "unlock", stdin=key, check=False)
    docker(swarm, "m1", "swarm", "unlock", stdin=rotated)
    assert key_of(swarm, "m1") == rotated and not exposed(swarm, "m1", key, rotated)

    swarm.update("m1", "/swarm", lambda spec: spec.pop("EncryptionConfig"))
    assert key_of(swarm, "m1") == rotated
    docker(swarm, "m1", "swarm", "update", "--autolock=false")
    assert key_of(swarm, "m1") == "" and restart(swarm, "m1") == "active"
    version = wait_for("the swarm", lambda: swarm.get("m1", "/swarm"))["Version"]["Index"]
    assert refusal(swarm, "m1", "POST", f"/swarm/update?version={version}&rotateManagerUnlockKey=1", {}).status == 400

    assert KEY.search(docker(swarm, "m1", "swarm", "update", "--autolock"))[0] not in (key, rotated)
    assert restart(swarm, "m1") == "locked"
    assert running(swarm, "m1") == [task["ID"]]
    docker(swarm, "m1", "swarm", "leave", "--force")
    assert not running(swarm, "m1") and not directory(swarm, "m1").exists()
    docker(swarm, "m1", "swarm", "init")
    assert restart(swarm, "m1") == "active"


@pytest.mark.slow
def test_docker_py_and_a_copy_of_the_old_key(make_cluster):
    swarm = make_cluster(1, 0)
    client = docker_py.DockerClient(f"unix://{swarm.socket('m1')}", version="auto")
    old_key = (directory(swarm, "m1") / "raft.key").read_bytes()
    assert client.swarm.get_unlock_key() == {"UnlockKey": ""}
    client.swarm.update(autolock_managers=True)
    key = client.swarm.get_unlock_key()
    client.swarm.reload()
    client.swarm.update(task_history_retention_limit=3)
    assert client.swarm.get_unlock_key() == key
    wait_rekeyed(swarm, "m1", 1)
    assert restart(swarm, "m1") == "locked"
    assert client.swarm.unlock(key)
    assert key_of(swarm, "m1") == key["UnlockKey"]
    client.close()

    (directory(swarm, "m1") / "raft.key").write_bytes(old_key)
    (directory(swarm, "m1") / "identity.pem").unlink()
    assert restart(swarm, "m1") == "error"
    assert "cannot read" in refusal(swarm, "m1", "POST", "/swarm/recover", {"DryRun": True}).message


@pytest.mark.slow
def test_managers_join_catch_up_and_are_demoted(make_cluster):
    swarm = make_cluster(3, 1, formed=False)
    docker(swarm, "m1", "swarm", "init")
    discarded = set_autolock(swarm, "m1", True)
    set_autolock(swarm, "m1", False)
    first = set_autolock(swarm, "m1", True)
    for node in ("m2", "m3", "w1"):
        join(swarm, node, "m1")
    promote(swarm, "m1", "w1")
    for node in ("m2", "m3", "w1"):
        assert key_of(swarm, node) == first and not exposed(swarm, node, discarded, first)
        assert "this manager's keys are" not in swarm.log(node), "it followed the history of the key"
    assert restart(swarm, "w1") == "locked"
    unlock(swarm, "w1", first)
    wait_for("all managers vote", lambda: all_vote(swarm))
    set_role(swarm, "m1", "w1", "worker")
    swarm.managers.remove("w1")
    wait_worker(swarm, "m1", "w1")
    assert restart(swarm, "w1") == "active"

    swarm.tool("kill", "m3")
    key_of(swarm, "m2")
    second = rotate(swarm, "m2")
    swarm.tool("start", "m3")
    assert refusal(swarm, "m3", "POST", "/swarm/unlock", {"UnlockKey": second}).status == 401
    unlock(swarm, "m3", first)
    for node in swarm.managers:
        assert key_of(swarm, node) == second
    for node in swarm.managers:
        swarm.tool("kill", node)
    for node in swarm.managers:
        swarm.tool("start", node)
        assert not exposed(swarm, node, first, second)
        unlock(swarm, node, second)
    wait_for("all managers vote", lambda: all_vote(swarm))

    swarm.tool("kill", "m3")
    set_autolock(swarm, "m1", False)
    swarm.tool("start", "m3")
    unlock(swarm, "m3", second)
    assert key_of(swarm, "m3") == ""
    assert restart(swarm, "m3") == "active"


@pytest.mark.slow
def test_recovery_and_restore_keep_the_swarm_locked(make_cluster):
    swarm = make_cluster(3, 0)
    swarm.service("m1", "web", 0)
    first = set_autolock(swarm, "m1", True)
    backup = ["--key-file", swarm.base / "backup.key", swarm.base / "backup"]
    succeed(swarm, "m1", "swarm", "backup", *backup)
    second = rotate(swarm, "m1")
    for node in ("m2", "m3"):
        assert key_of(swarm, node) == second
    for node in ("m2", "m3"):
        swarm.tool("kill", node)
    assert restart(swarm, "m1") == "locked"
    unlock(swarm, "m1", second)
    assert second in succeed(swarm, "m1", "swarm", "recover")
    third = rotate(swarm, "m1")
    assert third in docker(swarm, "m1", "swarm", "init", "--force-new-cluster", "--autolock")
    assert len(list(directory(swarm, "m1").glob("raft.old-*/raft.key"))) == 2
    assert not exposed(swarm, "m1", first, second, third)

    swarm.tool("start", "m2")  # it steps down once it is unlocked
    unlock(swarm, "m2", second)
    wait_for("m2 is an unlocked worker", lambda: exposed(swarm, "m2") == ["identity.pem"])
    assert restart(swarm, "m2") == "active"

    for name in ("identity.pem", "node.json"):
        (directory(swarm, "m1") / name).write_bytes(os.urandom(100))
    assert restart(swarm, "m1") == "locked"
    unlock(swarm, "m1", third)
    assert info(swarm, "m1")["LocalNodeState"] == "error"
    succeed(swarm, "m1", "swarm", "recover")
    assert services(swarm, "m1") == ["web"] and not exposed(swarm, "m1", third)

    shutil.rmtree(directory(swarm, "m3"))
    swarm.tool("start", "m3")
    assert first in succeed(swarm, "m3", "swarm", "restore", *backup)
    assert not exposed(swarm, "m3", first)
    assert restart(swarm, "m3") == "locked"
    unlock(swarm, "m3", first)
    assert wait_for("the services", lambda: services(swarm, "m3")) == ["web"]


@pytest.mark.slow
def test_tasks_keep_their_network_and_secrets_while_locked(make_cluster):
    swarm = make_cluster(1, 1)
    key = set_autolock(swarm, "m1", True)
    swarm.ask("m1", "POST", "/networks/create", {"Name": "sea", "Driver": "overlay", "Attachable": True})
    secret = swarm.ask("m1", "POST", "/secrets/create", {"Name": "pw", "Data": "aHVzaA=="})["ID"]
    files = [{"SecretID": secret, "SecretName": "pw", "File": {"Name": "pw", "UID": "0", "GID": "0", "Mode": 256}}]
    (task,) = answering(swarm, "web", 1, ["sea"], published(8080), on=["==m1"], Secrets=files,
                        DNSConfig={"Nameservers": ["127.0.0.1"]})
    pid = task["Status"]["ContainerStatus"]["PID"]

    def served():
        return all(ask(host(swarm, "w1"), node_address(node), 8080) for node in ("m1", "w1"))

    wait_for("both nodes serve the port", served, passing=(OSError,))
    with Resolver(pid, {"web": 1, "tasks.web": 1}) as resolver:
        assert restart(swarm, "m1") == "locked"
        resolver.wait_answered()
        assert served()
        with open(f"/proc/{pid}/root/run/secrets/pw", encoding="ascii") as file:
            assert file.read() == "hush"
        docker(swarm, "m1", "run", "--rm", IMAGE, "sleep", "0")
        assert "unlock" in docker(swarm, "m1", "run", "--rm", "--network", "sea", IMAGE, check=False)
        unlock(swarm, "m1", key)
        resolver.wait_answered()
    assert not resolver.failures and served()

    assert restart(swarm, "m1") == "locked"
    docker(swarm, "m1", "stop", "-t", "0", task["Status"]["ContainerStatus"]["ContainerID"])
    assert not running(swarm, "m1")
    unlock(swarm, "m1", key)
    wait_for("the task is replaced", lambda: running(swarm, "m1"))

    docker(swarm, "m1", "run", "-d", "--name", "alone", "--restart", "always", "--network", "sea", IMAGE)
    swarm.tool("crash", "m1")
    swarm.tool("start", "m1")
    assert info(swarm, "m1")["LocalNodeState"] == "locked" and not running(swarm, "m1")
    unlock(swarm, "m1", key)
    wait_for("the container runs again", lambda: swarm.get("m1", "/containers/alone/json")["State"]["Pid"])
    wait_for("the service runs again", lambda: running(swarm, "m1"))
    wait_for("both nodes serve the port", served, passing=(OSError,))


@pytest.mark.slow
def test_a_damaged_raft_key_is_reported_after_unlocking(make_cluster):
    swarm = make_cluster(1, 0)
    key = set_autolock(swarm, "m1", True)
    swarm.tool("kill", "m1")
    path = directory(swarm, "m1") / "raft.key"
    text = path.read_text()
    path.write_text(text[:-2] + ("1" if text[-2] == "0" else "0") + "\n")
    swarm.tool("start", "m1")
    assert refusal(swarm, "m1", "POST", "/swarm/unlock", {"UnlockKey": WRONG}).status == 401
    unlock(swarm, "m1", key)
    assert "raft.key is damaged" in info(swarm, "m1")["Error"]


@pytest.mark.slow
def test_a_key_file_that_cannot_be_replaced_is_reported_and_retried(make_cluster):
    swarm = make_cluster(1, 0)
    first = set_autolock(swarm, "m1", True)
    identity = str(directory(swarm, "m1") / "identity.pem")
    swarm.inside("m1", "mount", "--bind", identity, identity)
    second = rotate(swarm, "m1")
    assert "keep the previous unlock key" in info(swarm, "m1")["Error"]
    assert restart(swarm, "m1") == "locked"
    unlock(swarm, "m1", second)
    swarm.service("m1", "web", 0)
    swarm.inside("m1", "umount", identity)
    wait_for("the error is gone", lambda: not info(swarm, "m1")["Error"])
    assert not (directory(swarm, "m1") / "unlock.before").exists() and not exposed(swarm, "m1", first, second)


@pytest.mark.slow
def test_a_locked_swarm_is_recovered_and_restored_during_a_root_rotation(make_cluster):
    swarm = make_cluster(3, 1, formed=False)
    key = KEY.search(succeed(swarm, "m1", "swarm", "init", "--autolock"))[0]
    for node in ("m2", "w1"):
        join(swarm, node, "m1")
    service = swarm.service("m1", "web", 1, **on("w1"))
    tasks = [t["ID"] for t in swarm.wait_running("m1", service, 1)]
    root = swarm.get("m1", "/swarm")["TLSInfo"]["TrustRoot"]
    gone = [info(swarm, node)["NodeID"] for node in ("m1", "m2")]
    swarm.tool("stop", "w1")
    swarm.update("m1", "/swarm", {"CAConfig": {"ForceRotate": 1}})
    wait_for("m2 has a new certificate", lambda: "new manager certificate" in swarm.log("m2"))
    assert not exposed(swarm, "m2", key)

    swarm.tool("kill", "m2")
    assert restart(swarm, "m1") == "locked"
    unlock(swarm, "m1", key)
    succeed(swarm, "m1", "swarm", "recover")
    backup = ["--key-file", swarm.base / "backup.key", swarm.base / "backup"]
    succeed(swarm, "m1", "swarm", "backup", *backup)
    swarm.tool("kill", "m1")
    swarm.tool("start", "w1")
    succeed(swarm, "m3", "swarm", "restore", "--take-over", *backup)
    assert swarm.get("m3", "/swarm")["RootRotationInProgress"]
    for node in gone:
        swarm.ask("m3", "DELETE", f"/nodes/{node}?force=1")
    wait_for("the rotation finishes", lambda: swarm.get("m3", "/swarm")["TLSInfo"]["TrustRoot"] != root, 60)
    assert restart(swarm, "m3") == "locked" and not exposed(swarm, "m3", key)
    unlock(swarm, "m3", key)
    wait_true_status(swarm, "m3", ["w1"], 1)
    assert running(swarm, "w1") == tasks
