"""Tasks with a plugin's volume run only on the nodes that have the plugin."""

import pytest
from movelib import shoal
from pluginlib import SOCKETS, Plugin, plugin_root
from swarmlib import IMAGE
from waiting import wait_for


@pytest.mark.slow
def test_a_global_service_follows_the_plugin(make_cluster, tmp_path):
    swarm = make_cluster(1, 1)
    plugins = {node: Plugin(plugin_root(swarm.dir / node / "run") / SOCKETS / "fake.sock", tmp_path / node)
               for node in ("m1", "w1")}
    mount = {"Type": "volume", "Source": "data", "Target": "/d", "VolumeOptions": {"DriverConfig": {"Name": "fake"}}}
    plugins["w1"].start()
    swarm.service("m1", "db", {"Global": {}}, ContainerSpec={"Image": IMAGE, "StopGracePeriod": 0, "Mounts": [mount]})
    assert swarm.wait_running("m1", "db", 1)[0]["NodeID"] == swarm.node_id("w1")
    wait_for("the reason", lambda: "no suitable node (missing plugin on 1 node)" in [
        task["Status"].get("Err") for task in swarm.tasks("m1", "db", running=False)])
    plugins["m1"].start()
    swarm.wait_running("m1", "db", 2)
    assert len(swarm.tasks("m1", "db", running=False)) == 2
    swarm.ask("m1", "DELETE", "/services/db")
    for plugin in plugins.values():
        wait_for("no mounts", lambda: not plugin.mounts)
        plugin.stop()


@pytest.mark.slow
def test_a_sticky_slot_restarts_on_a_plugins_volume_whose_driver_it_does_not_name(make_cluster, tmp_path):
    swarm = make_cluster(1, 0)
    plugin = Plugin(plugin_root(swarm.dir / "m1/run") / SOCKETS / "fake.sock", tmp_path / "m1")
    plugin.start()
    swarm.ask("m1", "POST", "/volumes/create", {"Name": "data", "Driver": "fake"})
    shoal(swarm, "service", "create", "--detach", "--no-resolve-image", "--name=db", "--restart-delay=0s",
          "--label=shoal.placement.sticky=true", "--mount=source=data,target=/d", "--stop-grace-period=0s", IMAGE,
          "sleep", "1000000")
    first, = swarm.wait_running("m1", "db", 1)
    swarm.ask("m1", "POST", f"/containers/{first['Status']['ContainerStatus']['ContainerID']}/kill")
    wait_for("the next task", lambda: [task for task in swarm.tasks("m1", "db") if task["ID"] != first["ID"]
                                       and task["Status"]["State"] == "running"],
             show=lambda: swarm.tasks("m1", "db", running=False))
    assert plugin.mounts and not (swarm.dir / "m1/data/volumes/data").exists()
    swarm.ask("m1", "DELETE", "/services/db")
    wait_for("no mounts", lambda: not plugin.mounts)
    plugin.stop()
