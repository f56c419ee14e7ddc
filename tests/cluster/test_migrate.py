"""`shoal migrate` between two swarms of two nodes, with Shoal standing in for Docker."""

import base64
import contextlib
import json
import signal
from pathlib import Path

import pytest
from migratelib import SECRET, Killer, describe, fill, migrate
from swarmlib import IMAGE, Refused
from waiting import wait_for

DIGEST = "sha256:" + "ab" * 32
PINNED = f"registry.invalid/app:1@{DIGEST}"


class Swarms:
    def __init__(self, make):
        self.old, self.new = make(1, 1), make(1, 1, formed=False)
        self.new.ask("m1", "POST", "/swarm/init", {"AdvertiseAddr": "eth0", "DataPathPort": 4791})
        address = self.new.get("m1", "/info")["Swarm"]["NodeAddr"]
        token = self.new.get("m1", "/swarm")["JoinTokens"]["Worker"]
        self.new.ask("w1", "POST", "/swarm/join", {"RemoteAddrs": [f"{address}:2377"], "JoinToken": token})
        wait_for("both nodes", lambda: [n["Status"]["State"] for n in self.new.get("m1", "/nodes")] == ["ready"] * 2)
        self.sources, self.targets = ([c.socket(node) for node in c.nodes] for c in (self.old, self.new))
        for node in self.old.nodes:
            self.old.ask(node, "POST", f"/images/{IMAGE}/tag?repo=registry.invalid/app&digest={DIGEST}")
            self.new.ask(node, "DELETE", f"/images/{IMAGE}")

    def migrate(self, *argv, status=0):
        got, output = migrate(self.sources, self.targets, *argv)
        assert got == status, output
        return output

    def service(self, stack, name, mode=None, wait=1, container=None, task=None, **spec):
        name = f"{stack}_{name}"
        self.old.ask("m1", "POST", "/services/create", {
            "Name": name, "Labels": {"com.docker.stack.namespace": stack}, "Mode": mode or {"Replicated": {}}, **spec,
            "TaskTemplate": {"ContainerSpec": {"Image": PINNED, "StopSignal": "SIGKILL", **(container or {})},
                             **(task or {})}})
        return self.old.wait_running("m1", name, wait, 60) if wait else None

    def database(self, stack, replicas):
        """Creates a service with a volume for each slot, a secret, a config and a network. Returns the volumes."""
        def create(family, data):
            body = {"Name": f"{stack}_{family}", "Data": base64.b64encode(data).decode()}
            return self.old.ask("m1", "POST", f"/{family}s/create", body)["ID"]

        file = {"UID": "0", "GID": "0", "Mode": 0o444}
        self.old.ask("m1", "POST", "/networks/create", {"Name": f"{stack}_net", "Driver": "overlay"})
        tasks = self.service(stack, "db", {"Replicated": {"Replicas": replicas}}, replicas, {
            "Mounts": [{"Type": "volume", "Source": stack + "_data{{.Task.Slot}}", "Target": "/data"}],
            "Secrets": [{"SecretID": create("secret", SECRET), "SecretName": f"{stack}_secret",
                         "File": {"Name": "key", **file}}],
            "Configs": [{"ConfigID": create("config", b"a\nb"), "ConfigName": f"{stack}_config",
                         "File": {"Name": "/settings", **file}}],
        }, {"Networks": [{"Target": f"{stack}_net"}]}, UpdateConfig={"Order": "start-first", "Delay": 10**11})
        volumes = self.volumes(self.old, stack)
        assert len(volumes) == len(tasks)
        for slot, (_, directory) in volumes.items():
            fill(directory)
            (directory / "slot").write_text(str(slot))
        return {slot: (node, describe(directory)) for slot, (node, directory) in volumes.items()}

    @staticmethod
    def volumes(swarm, stack):
        """Returns the node and the volume's directory of each running slot."""
        nodes = {t["Slot"]: swarm.node_name(t["NodeID"]) for t in swarm.tasks("m1", f"{stack}_db")}
        return {slot: (node, Path(swarm.get(node, f"/volumes/{stack}_data{slot}")["Mountpoint"]))
                for slot, node in nodes.items()}

    def check_database(self, stack, expected):
        volumes = self.volumes(self.new, stack)
        assert {slot: (node, describe(path)) for slot, (node, path) in volumes.items()} == expected
        assert not self.old.tasks("m1", f"{stack}_db")
        for task in self.new.tasks("m1", f"{stack}_db"):
            seen = self.new.exec_in(task, "sh", "-c", "cat /data/slot /settings; base64 /run/secrets/key").stdout
            assert seen == f"{task['Slot']}a\nb{base64.b64encode(SECRET).decode()}\n"

    def check_no_helpers(self):
        for swarm in (self.old, self.new):
            lists = [swarm.get(n, path) for n in swarm.nodes for path in ("/containers/json?all=1", "/images/json")]
            names = [item.get("Names") or item["RepoTags"] for items in lists for item in items]
            assert "shoal-migrate" not in json.dumps([names, [s["Spec"]["Name"] for s in swarm.get("m1", "/services")]])


@pytest.fixture(scope="module")
def swarms(make_shared_cluster):
    return Swarms(make_shared_cluster)


def specs(swarm, stack):
    return {s["Spec"]["Name"]: s["Spec"] for s in swarm.get("m1", "/services", name=stack)}


def test_a_stack_moves_and_returns(swarms):
    old, new = swarms.old, swarms.new
    old.update("m1", f"/nodes/{old.node_id('w1')}", {"Labels": {"disk": "ssd"}})
    expected = swarms.database("shop", 3)
    swarms.service("shop", "agent", {"Global": {}}, EndpointSpec={"Ports": [{"TargetPort": 80}]}, task={
        "Placement": {"Constraints": ["node.labels.disk == ssd", f"node.id == {old.node_id('w1')}"]}})
    finished = {"job": {"ReplicatedJob": {}}, "everywhere": {"GlobalJob": {}}, "once": None}
    for name, mode in finished.items():
        swarms.service("shop", name, mode, 0, {"Command": ["true"]}, {"RestartPolicy": {"Condition": "none"}})

    def job_states():
        return [(t["ID"], t["Status"]["State"]) for name in finished for t in old.tasks("m1", f"shop_{name}", False)]

    wait_for("the jobs", lambda: [state for _, state in job_states()] == ["complete"] * 4, 60)
    before, jobs = specs(old, "shop"), job_states()

    output = swarms.migrate("--dry-run", "shop")
    assert "shop_job has finished" in output and output.endswith("Would move shop\n")
    assert specs(old, "shop") == before and not specs(new, "shop")

    assert swarms.migrate("shop").endswith("Moved shop\n")
    swarms.check_database("shop", expected)
    swarms.check_no_helpers()
    assert [t["NodeID"] for t in new.tasks("m1", "shop_agent")] == [new.node_id("w1")]
    assert len({c.get("m1", "/services/shop_agent")["Endpoint"]["Ports"][0]["PublishedPort"] for c in (old, new)}) == 1
    assert specs(new, "shop")["shop_db"]["TaskTemplate"]["ContainerSpec"]["Image"] == PINNED
    assert specs(new, "shop").keys() == before.keys()
    assert not [t for name in finished for t in new.tasks("m1", f"shop_{name}", False) if t.get("NodeID")]

    written = swarms.volumes(new, "shop")[1][1] / "written on Shoal"
    written.touch()
    assert swarms.migrate("shop").endswith("No service is left to move\n")
    swarms.migrate("--rollback", "shop")
    assert specs(old, "shop") == before and not specs(new, "shop") and job_states() == jobs
    assert len(old.tasks("m1", "shop_db")) == 3 and len(old.tasks("m1", "shop_agent")) == 1
    assert "refused: volume shop_data1 exists on Shoal's node" in swarms.migrate("shop", status=1)
    assert written.exists()


def test_everything_that_is_refused_is_listed(swarms):
    old, new = swarms.old, swarms.new
    socket = old.base / "docker.sock"
    socket.touch()
    old.ask("m1", "POST", "/networks/create", {"Name": "common", "Driver": "overlay"})
    old.inside("m1", "mkdir", "-p", str(old.base / "only-old"))
    common = {"Networks": [{"Target": "common"}]}
    swarms.service("other", "web", {"Replicated": {"Replicas": 0}}, 0, task=common)
    swarms.service("bad", "web", task=common, container={"Mounts": [
        {"Type": "bind", "Source": str(socket), "Target": "/socket"},
        {"Type": "bind", "Source": str(old.base / "only-old"), "Target": "/files"},
        {"Type": "volume", "Target": "/anonymous"},
        {"Type": "volume", "Source": "bad{{.Task.ID}}", "Target": "/unstable"}]})
    for swarm, zone in ((old, "a"), (new, "b")):
        swarm.update("m1", f"/nodes/{swarm.node_id('m1')}", {"Labels": {"zone": zone}})
    swarms.service("bad", "zoned", task={"Placement": {"Constraints": ["node.labels.zone==a"]}})
    swarms.service("bad", "job", {"ReplicatedJob": {}}, 0)
    swarms.service("bad", "port", {"Replicated": {"Replicas": 0}}, 0,
                   EndpointSpec={"Ports": [{"TargetPort": 80, "PublishedPort": 8080}]})
    new.ask("m1", "POST", "/services/create", {
        "Name": "holder", "Mode": {"Replicated": {"Replicas": 0}}, "TaskTemplate": {"ContainerSpec": {"Image": PINNED}},
        "EndpointSpec": {"Ports": [{"TargetPort": 80, "PublishedPort": 8080}]}})
    before = specs(old, "bad")
    for flags in (["--dry-run"], []):
        output = swarms.migrate(*flags, f"--bind={old.base}/only-old=/missing", "bad", status=1)
        refused = [line for line in output.splitlines() if line.startswith("refused: ")]
        for text in ("shares common with other", f"mounts {socket}, which belongs to Docker", "8080",
                     "does not exist: /missing", "anonymous volume at /anonymous", "would have another name",
                     "job that is still running", "only 0 of its 1 tasks would start"):
            assert sum(text in line for line in refused) == 1, (text, output)
        assert "8 items are refused, and nothing was changed" in output
    assert specs(old, "bad") == before and not specs(new, "bad")
    swarms.check_no_helpers()


def test_bad_arguments(swarms):
    status, output = migrate(swarms.sources[:1], swarms.targets[:1], "--dry-run")
    assert status == 1 and "add it with --from" in output and "add it with --to" in output
    for sources, text in (([], "give Docker's socket"), (swarms.sources[1:], "not a swarm manager"),
                          (swarms.targets, "in the same swarm"), ([swarms.old.base / "none"], "cannot reach Docker"),
                          ([swarms.sources[0], swarms.targets[1]], "not a working node")):
        status, output = migrate(sources, swarms.targets)
        assert status == 1 and text in output
    for argument, text in (("--node=m1=nobody", "invalid --node"), ("--bind=a=b", "invalid --bind"),
                           ("--timeout=0s", "--timeout must be"), ("nothing", "neither a stack nothing")):
        assert text in swarms.migrate(argument, status=1)


def test_a_digest_must_be_valid_and_free(swarms):
    old = swarms.old
    container = old.ask("m1", "POST", "/containers/create", {"Image": IMAGE})["Id"]
    other = old.ask("m1", "POST", f"/commit?container={container}", {})["Id"]
    old.ask("m1", "DELETE", f"/containers/{container}")
    for query, status in ((f"repo=registry.invalid/app&digest={DIGEST}", 409), ("repo=app&digest=sha256:12", 400),
                          (f"repo=app&tag=1&digest={DIGEST}", 400), (f"repo=app@{DIGEST}", 400)):
        with pytest.raises(Refused) as refusal:
            old.ask("m1", "POST", f"/images/{other}/tag?{query}")
        assert refusal.value.status == status


@pytest.mark.slow
def test_a_service_that_does_not_start_can_return(swarms):
    empty = swarms.old.base / "empty"
    empty.touch()
    swarms.service("broken", "app", container={
        "Command": ["/mnt/busybox", "sleep", "1000"], "Mounts": [
            {"Type": "bind", "Source": "/bin/busybox", "Target": "/mnt/busybox", "ReadOnly": True}]})
    output = swarms.migrate("--timeout=10s", f"--bind=/bin/busybox={empty}", "broken", status=1)
    assert "broken_app has 0 of 1 running tasks" in output and "--rollback" in output
    swarms.migrate("--rollback", "broken")
    assert swarms.old.tasks("m1", "broken_app") and not specs(swarms.new, "broken")


@pytest.mark.slow
def test_a_full_disk_starts_nothing(swarms):
    expected = swarms.database("full", 1)
    node = expected[1][0]
    volumes = str(swarms.new.dir / node / "data/volumes")
    swarms.new.inside(node, "sh", "-ec", f"mkdir -p {volumes}; mount -t tmpfs -o size=1m full {volumes}")
    try:
        output = swarms.migrate("full", status=1)
        assert "cannot copy volume full_data1" in output and "on Shoal: /bin/tar" in output
        assert not specs(swarms.new, "full")
        swarms.migrate("--rollback", "full")
        assert not swarms.new.get(node, "/volumes")["Volumes"]
    finally:
        swarms.new.inside(node, "umount", volumes)
    swarms.migrate("full")
    swarms.check_database("full", expected)


@pytest.mark.slow
def test_a_run_that_was_overtaken_changes_nothing(swarms):
    expected = swarms.database("twice", 1)

    def overtake(first):
        next(line for line in first.stdout if line.startswith(b"Stopping"))
        first.send_signal(signal.SIGSTOP)
        try:
            swarms.migrate("twice")
        finally:
            first.send_signal(signal.SIGCONT)

    assert migrate(swarms.sources, swarms.targets, "twice", started=overtake)[0] == 1
    swarms.check_database("twice", expected)


@pytest.mark.slow
def test_a_kept_volume_and_swapped_nodes(swarms):
    old, new = swarms.old, swarms.new
    mounts = [{"Type": "volume", "Source": "kept", "Target": "/kept"}, {"Type": "volume", "Target": "/anonymous"}]
    swarms.service("kept", "app", container={"Mounts": mounts},
                   task={"Placement": {"Constraints": ["node.hostname==w1"]}})
    flags = ["--node=w1=m1", "--node=m1=w1", "--keep-volume=kept", "--skip-anonymous-volumes", "kept"]
    assert "volume kept cannot be kept" in swarms.migrate(*flags, status=1)
    (Path(old.get("w1", "/volumes/kept")["Mountpoint"]) / "theirs").touch()
    (Path(new.ask("m1", "POST", "/volumes/create", {"Name": "kept"})["Mountpoint"]) / "ours").touch()
    swarms.migrate(*flags)
    task, = new.tasks("m1", "kept_app")
    assert task["NodeID"] == new.node_id("m1") and new.exec_in(task, "ls", "/kept").stdout == "ours\n"


@pytest.mark.slow
def test_local_networks_declared_volumes_and_credentials(swarms, tmp_path, monkeypatch):
    old, new = swarms.old, swarms.new
    options = {"type": "tmpfs", "device": "tmpfs"}
    for number, node in enumerate(old.nodes):
        old.ask(node, "POST", "/volumes/create", {"Name": "memory", "DriverOpts": options})
        old.ask(node, "POST", "/networks/create", {
            "Name": "lan-config", "ConfigOnly": True, "Options": {"parent": "eth0"},
            "IPAM": {"Config": [{"Subnet": f"192.168.{number}.0/24"}]}})
    old.ask("m1", "POST", "/networks/create",
            {"Name": "lan", "Driver": "macvlan", "Scope": "swarm", "ConfigFrom": {"Network": "lan-config"}})
    swarms.service("lan", "app", {"Global": {}}, 2,
                   {"Mounts": [{"Type": "volume", "Source": "memory", "Target": "/memory"}]},
                   {"Networks": [{"Target": "lan"}]})
    (tmp_path / "config.json").write_text(json.dumps({"auths": {"registry.invalid": {"auth": "dXNlcjpwYXNz"}}}))
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    requests = []
    with contextlib.ExitStack() as stack:
        recorder = Killer(stack)
        recorder.is_due = lambda path, data: requests.append(data)
        status, output = migrate(swarms.sources, [recorder.proxy(path) for path in swarms.targets],
                                 "--with-registry-auth", "lan")
    assert status == 0 and "memory is declared but not copied" in output, output
    assert [request.split()[1] for request in requests if b"X-Registry-Auth" in request] == [b"/services/create"]
    for number, node in enumerate(new.nodes):
        assert new.get(node, "/volumes/memory")["Options"] == options
        assert new.get(node, "/networks/lan-config")["IPAM"]["Config"][0]["Subnet"] == f"192.168.{number}.0/24"
    assert len(new.tasks("m1", "lan_app")) == 2


@pytest.mark.slow
def test_it_resumes_after_a_kill_at_every_request(swarms):
    expected = swarms.database("killed", 2)
    before = specs(swarms.old, "killed")
    with contextlib.ExitStack() as stack:
        killer = Killer(stack)
        sources, targets = ([killer.proxy(path) for path in paths] for paths in (swarms.sources, swarms.targets))

        def run_until_complete(*argv):
            killer.killed_at.clear()
            while (result := migrate(sources, targets, *argv, started=killer.started))[0] == -signal.SIGKILL:
                if "killed_db" in specs(swarms.new, "killed") and swarms.new.tasks("m1", "killed_db"):
                    assert not swarms.old.tasks("m1", "killed_db")
            assert result[0] == 0, result[1]
            return len(killer.killed_at)

        assert run_until_complete("killed") > 40
        swarms.check_database("killed", expected)
        assert run_until_complete("--rollback", "killed") > 5
    swarms.check_no_helpers()
    assert specs(swarms.old, "killed") == before and not specs(swarms.new, "killed")
    assert len(swarms.old.tasks("m1", "killed_db")) == 2
