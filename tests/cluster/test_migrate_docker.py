"""`shoal migrate` from a swarm of two real dockerd 26.1, which run beside Shoal on the same hosts."""

import json
import subprocess
from pathlib import Path

import outside
import pytest
from migratelib import SECRET, describe, fill, migrate
from swarmlib import BIN, TOOL
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.peers]

SHOAL = str(BIN / "shoal")

# Docker's virtual addresses need IPVS, which not every kernel has.
STACK = """
version: "3.8"
services:
  db:
    image: %(image)s
    volumes: ["data:/var/lib/postgresql/data", "files:/files"]
    secrets: [password]
    configs: [settings]
    deploy: {endpoint_mode: dnsrr, placement: {constraints: [node.labels.disk == ssd]}}
  client:
    image: %(image)s
    command: [sleep, "100000"]
    init: true
    deploy: {mode: global, endpoint_mode: dnsrr}
  monitor:
    image: %(image)s
    command: [sleep, "100000"]
    init: true
    networks: [outside]
    volumes: ["files:/files:ro"]
  schema:
    image: %(image)s
    command: ["true"]
    deploy: {mode: replicated-job, endpoint_mode: dnsrr}
networks: {outside: {external: true, name: host}}
volumes: {data: {}, files: {}}
secrets: {password: {file: password}}
configs: {settings: {file: stack.yml}}
"""
SUM = "SELECT count(*), md5(string_agg(note, '' ORDER BY id)) FROM orders"


class Hosts:
    """Runs dockerd on the hosts of a Shoal cluster, which removes its processes and cgroups."""

    def __init__(self, cluster, path, settings=None):
        self.cluster = cluster
        for node in cluster.nodes:
            cluster.tool("stop", node)
            cluster.inside(node, "mount", "-t", "tmpfs", "run", "/run")
            cluster.tool("start", node)
        self.address = cluster.inside("m1", "hostname", "-I").split()[0]
        self.registry = f"{self.address}:5000"
        for node in cluster.nodes:
            base = cluster.base / f"docker-{node}"
            base.mkdir()
            cgroup = open(f"/proc/{cluster.daemon(node)}/cmdline").read().split("\0")[-2]
            (base / "daemon.json").write_text(json.dumps({
                "data-root": f"{base}/data", "hosts": [f"unix://{self.socket(node)}"], "pidfile": f"{base}/pid",
                "cgroup-parent": f"{cgroup}/docker", "exec-opts": ["native.cgroupdriver=cgroupfs"],
                "insecure-registries": [self.registry], "proxies": {"no-proxy": self.address}, **(settings or {})}))
            self.spawn(node, f"PATH={path} dockerd --config-file {base}/daemon.json", base / "log")
        for node in cluster.nodes:
            wait_for("dockerd", lambda: self.docker(node, "version", check=False), 120, every=0.5,
                     show=(cluster.base / f"docker-{node}/log").read_text)

    def spawn(self, node, command, log):
        return self.cluster.inside(node, "sh", "-c", f"setsid env {command} >{log} 2>&1 & echo $!").strip()

    def socket(self, node):
        return self.cluster.base / f"docker-{node}/docker.sock"

    def docker(self, node, *argv, check=True):
        done = self.cluster.tool("in", node, "docker", "--host", f"unix://{self.socket(node)}", *map(str, argv),
                                 check=check)
        return done.returncode == 0 and done.stdout.strip()

    def sql(self, query):
        """Runs a query in Docker's database. Returns False while that is down."""
        container = self.docker("w1", "ps", "--quiet", "--filter", "name=shop_db")
        return container and self.docker("w1", "exec", container, "psql", "-U", "postgres", "-Atc", query, check=False)

    def specs(self):
        ids = self.docker("m1", "service", "ls", "--quiet").split()
        services = json.loads(self.docker("m1", "service", "inspect", *ids))
        return {s["ID"]: (s["Spec"], s.get("JobStatus")) for s in services}

    def migrate(self, *argv, status=0):
        nodes = self.cluster.nodes
        got, output = migrate([self.socket(n) for n in nodes], [self.cluster.socket(n) for n in nodes], *argv)
        print(output)
        assert got == status, output
        return output


def deploy_on_docker(hosts):
    """Deploys the stack from a registry, which is gone afterwards."""
    cluster, base, image = hosts.cluster, hosts.cluster.base, f"{hosts.registry}/postgres:1"
    (base / "registry.yml").write_text(json.dumps({
        "version": 0.1, "storage": {"filesystem": {"rootdirectory": f"{base}/registry"}}, "http": {"addr": ":5000"}}))
    registry = hosts.spawn("m1", f"docker-registry serve {base}/registry.yml", base / "registry.log")
    hosts.docker("m1", "import", "--change", "CMD /start", outside.postgres_archive(base / "postgres.tar"), image)
    wait_for("the push", lambda: hosts.docker("m1", "push", image, check=False), 120)
    hosts.docker("m1", "node", "update", "--label-add", "disk=ssd", "w1")
    (base / "password").write_bytes(SECRET)
    (base / "stack.yml").write_text(STACK % {"image": image})
    hosts.docker("m1", "stack", "deploy", "--compose-file", base / "stack.yml", "shop")
    wait_for("Docker's tasks",
             lambda: sorted(hosts.docker("m1", "service", "ls", "--format", "{{.Replicas}}").splitlines())
             == ["0/1 (1/1 completed)", "1/1", "1/1", "2/2"], 180, every=0.5,
             show=lambda: hosts.docker("m1", "stack", "ps", "--no-trunc", "shop"))
    cluster.inside("m1", "kill", registry)


def check_refusals(hosts):
    """Shoal's daemon, and not the command, knows what it lacks."""
    hosts.docker("m1", "secret", "create", "--template-driver", "golang", "template", hosts.cluster.base / "stack.yml")
    hosts.docker("m1", "service", "create", "--detach", "--name", "odd", "--replicas", "0", "--no-resolve-image",
                 "--log-driver", "splunk", "--secret", "template", f"{hosts.registry}/none")
    refused = [line for line in hosts.migrate("--dry-run", status=1).splitlines() if line.startswith("refused: ")]
    assert len(refused) == 2 and "secret template" in refused[0] and "splunk" in refused[1]
    hosts.docker("m1", "service", "rm", "odd")
    hosts.docker("m1", "secret", "rm", "template")


def test_a_database_moves_and_returns(make_cluster):
    outside.debian_program("docker-registry", "docker-registry")
    path = outside.docker_26()
    swarm = make_cluster(1, 1, formed=False)
    hosts = Hosts(swarm, path)
    hosts.docker("m1", "swarm", "init", "--advertise-addr", hosts.address)
    token = hosts.docker("m1", "swarm", "join-token", "--quiet", "worker")
    hosts.docker("w1", "swarm", "join", "--token", token, hosts.address)
    join = [SHOAL, "swarm", "join", "--listen-addr", "0.0.0.0:2378", "--token"]
    refusal = swarm.tool("in", "w1", *join, token, hosts.address, check=False).stderr
    assert "a Docker swarm, which Shoal cannot join" in refusal and "shoal migrate" in refusal
    swarm.inside("m1", SHOAL, "swarm", "init", "--advertise-addr", "eth0:2378", "--listen-addr", "0.0.0.0:2378",
                 "--data-path-port", "4791")
    refusal = swarm.tool("in", "w1", *join, token, f"{hosts.address}:2378", check=False).stderr
    assert "must come from `shoal swarm join-token`" in refusal
    swarm.inside("w1", *join, swarm.get("m1", "/swarm")["JoinTokens"]["Worker"], f"{hosts.address}:2378")

    deploy_on_docker(hosts)
    wait_for("the database", lambda: hosts.sql("SELECT 1"), 120, every=0.5)
    hosts.sql("CREATE TABLE orders AS SELECT id, md5(id::text) AS note FROM generate_series(1, 100000) id")
    rows, before = hosts.sql(SUM), hosts.specs()
    assert rows.startswith("100000|")
    files = hosts.docker("w1", "volume", "inspect", "--format", "{{.Mountpoint}}", "shop_files")
    fill(files)
    containers = [set(hosts.docker(node, "ps", "--all", "--quiet").split()) for node in swarm.nodes]

    check_refusals(hosts)
    assert hosts.migrate("--dry-run").endswith("Would move shop\n") and hosts.specs() == before
    assert hosts.migrate().endswith("Moved shop\n")
    assert [hosts.docker(node, "ps", "--quiet") for node in swarm.nodes] == ["", ""]
    assert [set(hosts.docker(node, "ps", "--all", "--quiet").split()) for node in swarm.nodes] == containers
    assert describe(swarm.get("w1", "/volumes/shop_files")["Mountpoint"]) == describe(files)
    assert "@sha256:" in swarm.get("m1", "/services/shop_db")["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"]
    assert not swarm.tasks("m1", "shop_schema", running=False)
    client = next(t["ID"] for t in swarm.tasks("m1", "shop_client") if t["NodeID"] == swarm.node_id("m1"))

    def query():
        return swarm.tool("in", "m1", SHOAL, "task", "exec", client, "psql", "-h", "db", "-U", "postgres",
                          "-Atc", SUM, check=False)

    wait_for("the rows, through the overlay", lambda: query().stdout.strip() == rows, 120, every=0.5, show=query)
    mounted = subprocess.run([TOOL, "--dir", swarm.dir, "in", "m1", SHOAL, "exec", "shop_db.1", "cat",
                              "/run/secrets/password", "/settings"], capture_output=True, check=True, timeout=60)
    assert mounted.stdout == SECRET + (swarm.base / "stack.yml").read_bytes()

    on_disk = subprocess.run(["grep", "-rlD", "skip", SECRET[-13:], swarm.base], capture_output=True, timeout=200)
    assert on_disk.stdout.decode() == f"{swarm.base}/password\n"

    hosts.migrate("--rollback")
    assert hosts.specs() == before and not swarm.get("m1", "/services")
    wait_for("the rows on Docker", lambda: hosts.sql(SUM) == rows, 120, every=0.5)

    # The manual's way back without Shoal's managers.
    hosts.migrate("--keep-volume=shop_data", "--keep-volume=shop_files")
    swarm.inside("m1", SHOAL, "stack", "rm", "--detach=false", "shop")
    hosts.docker("m1", "service", "update", "--detach", "--constraint-rm", "node.id==moved-to-shoal", "shop_db")
    wait_for("the rows on Docker", lambda: hosts.sql(SUM) == rows, 120, every=0.5)


def test_a_volume_of_a_remapped_dockerd_keeps_the_owners_that_its_task_sees(make_cluster):
    swarm = make_cluster(1, 0, formed=False)
    etc = swarm.base / "remap-etc"
    etc.mkdir()
    for name in ("subuid", "subgid"):
        (etc / name).write_text("daemon:300000:65536\n")
    swarm.inside("m1", "mount", "-t", "overlay", "-o", f"lowerdir={etc}:/etc", "etc", "/etc")
    hosts = Hosts(swarm, outside.docker_26(), {"userns-remap": "daemon", "data-root": "/run/remapped"})
    hosts.docker("m1", "swarm", "init", "--advertise-addr", hosts.address)
    swarm.inside("m1", SHOAL, "swarm", "init", "--advertise-addr", "eth0:2378", "--listen-addr", "0.0.0.0:2378",
                 "--data-path-port", "4791")
    image = f"{hosts.registry}/app:1"
    subprocess.run([Path(TOOL).with_name("mkimage"), image, swarm.base / "app.tar"], check=True)
    hosts.docker("m1", "load", "-i", swarm.base / "app.tar")
    hosts.docker("m1", "run", "--rm", "-v", "data:/v", image, "sh", "-c", "touch /v/f; chown 7:8 /v/f")
    hosts.docker("m1", "service", "create", "--name=app", "--no-resolve-image", "--stop-signal=KILL",
                 "--mount=src=data,dst=/v", image, "sleep", "1000")
    assert "only Docker has userns-remap" in hosts.migrate()
    volume = Path(swarm.get("m1", "/volumes/data")["Mountpoint"])
    assert [(path.stat().st_uid, path.stat().st_gid) for path in (volume, volume / "f")] == [(0, 0), (7, 8)]
