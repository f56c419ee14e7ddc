"""Tasks that get their user namespaces and nodes from a quota, in a swarm of several nodes."""

from pathlib import Path

import outside
import pytest
from managerlib import set_role
from proxylib import enable, wait_served, web_service
from swarmlib import BIN, IMAGE
from tokenlib import shoal
from trafficlib import TCP, UDP, answering, host, inside, node_address, published, task_address, vip, wait_reached
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 2)]

STACK = "com.docker.stack.namespace"
CREATE = "service", "create", "--detach", "--no-resolve-image"


def host_root(task):
    return int(Path(f"/proc/{task['Status']['ContainerStatus']['PID']}/uid_map").read_text().split()[1])


def test_overlays_virtual_ips_and_the_mesh_reach_mapped_tasks(swarm):
    shoal(swarm, "m1", "quota", "set", "net", "--userns")
    shoal(swarm, "m1", "network", "create", "--driver=overlay", "net")
    server, = answering(swarm, "server", 1, ["net"], labels={STACK: "net"}, on=["==w1"])
    client, = answering(swarm, "client", 1, ["net"], published(8080), labels={STACK: "net"}, on=["==w2"])
    assert host_root(server) and host_root(client)
    for kind in TCP, UDP:
        for address in task_address(server), vip(swarm, "server"):
            wait_reached([server], inside(client), address, 80, kind)
        for node in swarm.nodes:
            wait_reached([client], host(swarm, "hub"), node_address(node), 8080, kind)
    assert vip(swarm, "server") in shoal(swarm, "m1", "task", "exec", "client.1", "nslookup", "-type=a", "server.")


def test_the_proxy_reaches_a_mapped_task(swarm):
    shoal(swarm, "m1", "quota", "set", "site", "--userns")
    enable(swarm)
    task, = web_service(swarm, "web", "web.test", labels={STACK: "site", "shoal.http.https": "off"}, on=["==w1"])
    assert host_root(task)
    for node in swarm.nodes:
        wait_served(swarm, node, "web.test", tls=False)
    shoal(swarm, "m1", "proxy", "disable")


@pytest.mark.peers
def test_postgresql_keeps_its_data_with_and_without_a_user_namespace(swarm):
    def sql(query):
        return swarm.tool("in", "m1", str(BIN / "shoal"), "task", "exec", "db.1", "psql", "-U", "postgres", "-Atc",
                          query, check=False).stdout.strip()

    shoal(swarm, "m1", "import", outside.postgres_archive(swarm.base / "db.tar"), "db:1")
    shoal(swarm, "m1", *CREATE, "--name=db", f"--label={STACK}=db", "--constraint=node.hostname==m1", "--replicas=0",
          "--update-monitor=1ms", "--mount=source=db,target=/var/lib/postgresql/data", "db:1", "/start")
    for rows, mapped in enumerate((True, False, True), 1):
        shoal(swarm, "m1", "quota", "set", "db", f"--userns={str(mapped).lower()}")
        shoal(swarm, "m1", "service", "update", "--force", "--replicas=1", "db")
        wait_for("the database responds", lambda: sql("select 1") == "1", 120, every=0.5)
        assert bool(host_root(swarm.wait_running("m1", "db", 1)[0])) == mapped
        sql("create table if not exists t (n int); insert into t values (1)")
        assert sql("select count(*) from t") == str(rows)
    data = Path(swarm.get("m1", "/volumes/db")["Mountpoint"])
    assert set(swarm.tool("in", "m1", "find", str(data), "-printf", "%U:%G ").stdout.split()) == {"70:70"}


def test_a_slot_cannot_be_bound_to_an_excluded_node(swarm):
    shoal(swarm, "m1", "quota", "set", "sticky", "--userns", "--tasks=1", "--constraint=node.role==worker")
    shoal(swarm, "m1", *CREATE, "--name=sticky", f"--label={STACK}=sticky", "--label=shoal.placement.sticky=true",
          "--stop-signal=KILL", IMAGE)
    first, = swarm.wait_running("m1", "sticky", 1)
    done = swarm.tool("in", "m1", str(BIN / "shoal"), "service", "bind", "sticky.1", "m1", check=False)
    assert done.returncode and "quota does not permit that node" in done.stderr
    other, = {swarm.node_id("w1"), swarm.node_id("w2")} - {first["NodeID"]}
    shoal(swarm, "m1", "service", "bind", "sticky.1", other)
    moved, = wait_for("the move", lambda: [t for t in swarm.tasks("m1", "sticky") if t["NodeID"] == other])
    assert host_root(moved)


def test_tasks_for_workers_leave_a_promoted_node(swarm):
    shoal(swarm, "m1", "quota", "set", "team", "--tasks=2", "--constraint=node.role==worker")
    assert len({t["NodeID"] for t in answering(swarm, "team", 2, labels={STACK: "team"}, StopSignal="SIGKILL")}) == 2
    set_role(swarm, "m1", "w2", "manager")
    wait_for("both tasks on w1", lambda: [t["NodeID"] for t in swarm.tasks("m1", "team")] == [swarm.node_id("w1")] * 2)
