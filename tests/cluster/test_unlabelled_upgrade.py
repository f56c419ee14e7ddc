"""The upgrade from 0.4.0 binds each slot with data where it runs, and restarts nothing."""

import json
import shutil

import outside
import pytest
from recoverylib import running, succeed
from swarmlib import BIN, IMAGE
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.peers]
RELEASE = "1d3b3e51"


def service(volume, **deploy):
    return {"image": IMAGE, "stop_grace_period": "0s", "volumes": [volume],
            "deploy": {"update_config": {"monitor": "1ms"}, **deploy}}


def test_the_upgrade_binds_slots_where_they_run(make_cluster, tmp_path):
    def shoal(*argv):
        return succeed(swarm, "m1", *argv)

    def availability(node, value):
        shoal("node", "update", "--availability", value, node)

    def bound():
        return {s["Spec"]["Name"] for s in swarm.get("m1", "/services") if s.get("WaitsForData")}

    programs, file = tmp_path / "bin", tmp_path / "compose.json"
    shutil.copytree(outside.release_programs(RELEASE), programs)
    swarm = make_cluster(1, 1, shoald=programs / "shoald")
    services = {"db": service("data:/data"), "unnamed": service("/data")}
    for node, other in ("w1", "m1"), ("m1", "w1"):  # The reader and one replica get copies of their own.
        file.write_text(json.dumps({"services": services, "volumes": {"data": {}, "uploads": {}}}))
        availability(other, "pause")
        shoal("stack", "deploy", "--detach=false", "--resolve-image=never", "-c", file, "shop")
        availability(other, "active")
        services["reader"] = service("data:/data:ro")
    shoal("service", "create", "--quiet", "--no-resolve-image", "--update-monitor=1ms", "--name=web", "--replicas=2",
          "--mount=source=uploads,target=/data", IMAGE)
    for name in "db", "unnamed":
        shoal("exec", f"shop_{name}.1", "sh", "-c", "echo orders >/data/rows")
    before = running(swarm, "m1", "w1")

    shutil.rmtree(programs)
    shutil.copytree(BIN, programs)
    for node in "w1", "m1":
        swarm.tool("stop", node)
        swarm.tool("start", node)
    swarm.leader()
    wait_for("all slots are bound", lambda: bound() == {"shop_db", "shop_unnamed", "shop_reader", "web"}, 60,
             show=bound)
    assert_stays("no task restarts", lambda: running(swarm, "m1", "w1") == before, 3)
    wait_for("the separate copies are reported", lambda: {"shop_reader", "web"} == {
        p["Name"] for p in swarm.get("m1", "/problems")["Problems"] or [] if p["Code"] == "volume-split"}, 60)

    for name in "db", "unnamed", "reader":
        shoal("service", "update", "--quiet", "--force", f"shop_{name}")
        assert shoal("exec", f"shop_{name}.1", "cat", "/data/rows").strip() == "orders"
