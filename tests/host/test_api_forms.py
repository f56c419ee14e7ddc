"""Less common requests that Docker accepts, and the flags of `shoal` that send them."""

import json
import os
import stat
import time
from pathlib import Path

import imagelib
import needs
import pytest
import servicelib
from apilib import call, get, request
from enginelib import IMAGE
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow]

BLKIO = Path("/sys/fs/cgroup/blkio")
SLEEP = ["--stop-signal", "KILL", IMAGE, "sleep", "1000"]


def shoal(daemon, *args, reply=""):
    return imagelib.shoal(daemon, *args, input=reply, text=True)


def host_config(daemon, name):
    return get(daemon, f"/containers/{name}/json")["HostConfig"]


def task_host_config(swarm, service):
    task = wait_for("a task runs", lambda: [t for t in servicelib.tasks(swarm, service)
                                            if t["Status"]["State"] == "running"])[0]
    return host_config(swarm, task["Status"]["ContainerStatus"]["ContainerID"])


def set_task_defaults(swarm, defaults):
    old = get(swarm, "/swarm")
    return request(swarm, "POST", f"/swarm/update?version={old['Version']['Index']}",
                   {**old["Spec"], "TaskDefaults": defaults})


def test_the_default_log_driver_of_the_swarm(swarm):
    refused = set_task_defaults(swarm, {"LogDriver": {"Name": "local", "Options": {"max-size": "much"}}})
    assert refused.status == 400 and b"invalid TaskDefaults" in refused.data
    assert set_task_defaults(swarm, {"LogDriver": {"Name": "local", "Options": {"max-size": "1m"}}}).status == 200
    try:
        for name, flags, log in [("plain", [], {"Type": "local", "Config": {"max-size": "1m"}}),
                                 ("own", ["--log-driver", "json-file"], {"Type": "json-file", "Config": {}})]:
            swarm.docker("service", "create", "-d", "--no-resolve-image", "--name", name, *flags, *SLEEP)
            assert task_host_config(swarm, name)["LogConfig"] == log
            swarm.docker("service", "rm", name)
    finally:
        assert set_task_defaults(swarm, {}).status == 200
    assert get(swarm, "/swarm")["Spec"]["TaskDefaults"] == {}


def test_block_io_limits_are_updated(daemon, name, tmp_path):
    disk = sorted(Path("/sys/block").glob("*/dev"))[-1].read_text().strip()
    os.mknod(tmp_path / "disk", stat.S_IFBLK, os.makedev(*map(int, disk.split(":"))))
    os.mknod(tmp_path / "absent", stat.S_IFBLK, os.makedev(4000, 0))
    ident = daemon.docker("create", "--name", name, *SLEEP)
    file = BLKIO / daemon.cgroup / ident / "blkio.throttle.read_bps_device" if BLKIO.exists() else \
        BLKIO.parent / daemon.cgroup / ident / "io.max"

    def update(rates, version="1.55"):
        return request(daemon, "POST", f"/v{version}/containers/{name}/update", {"BlkioDeviceReadBps": rates}).status

    def rate(n, device="disk"):
        return [{"Path": str(tmp_path / device), "Rate": n}]

    assert update(rate(1, "missing")) == 400 and update(rate(70000001)) == 200
    daemon.docker("start", name)
    assert "70000001" in file.read_text()
    assert update(rate(70000002)) == update(None) == update([], "1.54") == 200
    assert update(rate(70000003) + rate(70000004, "absent")) >= 400  # the kernel refuses the second
    assert "70000002" in file.read_text() and host_config(daemon, name)["BlkioDeviceReadBps"] == rate(70000002)
    assert update([]) == 200
    assert "7000000" not in file.read_text() and not host_config(daemon, name)["BlkioDeviceReadBps"]


def test_the_block_io_weight_is_stored_or_discarded_with_a_warning(daemon, name):
    daemon.docker("create", "--name", name, *SLEEP)
    done = shoal(daemon, "update", "--blkio-weight", "300", name)
    assert done.returncode == 0
    assert host_config(daemon, name)["BlkioWeight"] == (0 if "Weight discarded" in done.stderr else 300)
    assert "Range of blkio weight" in shoal(daemon, "update", "--blkio-weight", "5", name).stderr


def test_logs_as_json(daemon, name):
    daemon.docker("run", "--name", name, "--label", "k=a b,c", "--log-opt", "labels=k", "-d", IMAGE, "sh", "-c",
                  "echo '\"out\"'; echo err >&2")
    daemon.docker("wait", name)
    path = f"/containers/{name}/logs?"
    response = request(daemon, "GET", f"/v1.54{path}stdout=1&format=json&details=1")
    entry = json.loads(response.data)
    assert response.getheader("Content-Type") == "application/x-ndjson" and entry.pop("Timestamp").endswith("Z")
    assert entry == {"Line": '"out"\n', "Source": "stdout", "Attrs": [{"Key": "k", "Value": "a b,c"}]}
    accept = {"Accept": "application/json-seq"}
    assert request(daemon, "GET", f"/v1.54{path}stderr=1", headers=accept).data.startswith(
        b'\x1e{"Line":"err\\n","Source":"stderr"')
    assert request(daemon, "GET", f"/v1.53{path}stderr=1&format=json", headers=accept).data[8:] == b"err\n"


def test_swap_flags_of_services(swarm):
    done = servicelib.shoal(swarm, "create", "-d", "--no-resolve-image", "--name", "swap", "--limit-memory", "64m",
                            "--memory-swap", "8m", "--memory-swappiness", "0", *SLEEP)
    assert done.returncode == 0, done.stderr
    assert task_host_config(swarm, "swap")["MemorySwap"] == 72 << 20
    assert "--memory-swap" in servicelib.shoal(swarm, "update", "-d", "--memory-swap", "lots", "swap").stderr
    assert servicelib.shoal(swarm, "update", "-d", "--memory-swap", "-1", "swap").returncode == 0
    resources = get(swarm, "/services/swap")["Spec"]["TaskTemplate"]["Resources"]
    assert (resources["SwapBytes"], resources["MemorySwappiness"]) == (-1, 0)
    swarm.docker("service", "rm", "swap")


def test_the_protocol_of_a_port_has_any_case(daemon, name):
    call(daemon, "POST", f"/containers/create?name={name}", {
        "Image": IMAGE, "Cmd": ["sleep", "1000"], "ExposedPorts": {"80/TCP": {}, "80/tcp": {}, "53/Udp": {}},
        "HostConfig": {"PortBindings": {"80/TCP": [{"HostPort": ""}]}}})
    daemon.docker("start", name)
    ports = get(daemon, f"/containers/{name}/json")["NetworkSettings"]["Ports"]
    assert sorted(ports) == ["53/udp", "80/tcp"] and ports["80/tcp"][0]["HostPort"]
    assert daemon.docker("ps", "--filter", "expose=53/UDP", "--format", "{{.Names}}") == name


def test_data_as_an_array_of_numbers(swarm):
    call(swarm, "POST", "/configs/create", {"Name": "numbers", "Data": [0, 104, 255]})
    assert get(swarm, "/configs/numbers")["Spec"]["Data"] == "AGj/"
    call(swarm, "POST", "/secrets/create", {"Name": "numbers", "Data": [1]})
    for item in (256, -1, 1.5, "private"):
        response = request(swarm, "POST", "/secrets/create", {"Name": "bad", "Data": [1, item]})
        assert response.status == 400 and b"Data[1]" in response.data and b"private" not in response.data


def test_empty_mount_options_of_other_types(swarm):
    empty = {"BindOptions": {}, "VolumeOptions": {}, "TmpfsOptions": {}, "ImageOptions": {}}
    mounts = [{"Type": "bind", "Source": "/tmp", "Target": "/a", **empty}, {"Type": "volume", "Target": "/b", **empty},
              {"Type": "tmpfs", "Target": "/c", **empty}]
    call(swarm, "POST", "/services/create", {
        "Name": "mounts", "EndpointSpec": {"Ports": [{"Protocol": "TCP", "TargetPort": 80, "PublishMode": "host"}]},
        "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "Args": ["sleep", "1000"], "StopSignal": "SIGKILL",
                                           "Mounts": mounts}}})
    assert len(task_host_config(swarm, "mounts")["Mounts"]) == 3
    swarm.docker("service", "rm", "mounts")


def test_image_events_have_the_labels(daemon):
    since = time.time()
    call(daemon, "POST", "/images/create?fromSrc=-&repo=labelled&changes=LABEL+k%3Dv", b"")
    daemon.docker("tag", "labelled", "second")
    daemon.docker("rmi", "second")
    call(daemon, "POST", "/images/load", request(daemon, "GET", "/images/labelled/get").data)
    daemon.docker("rmi", "labelled")
    actions = daemon.docker("events", "--since", str(since), "--until", str(time.time()), "--filter", "label=k=v",
                            "--format", "{{.Action}}")
    assert sorted(actions.split()) == ["import", "load", "save", "tag", "tag", "untag"]


def test_removing_the_ingress_network_needs_confirmation(swarm):
    wait_for("the ingress network", lambda: request(swarm, "GET", "/networks/ingress").status == 200)
    declined = shoal(swarm, "network", "rm", "-f", "ingress")
    assert declined.returncode == 0 and "[y/N]" in declined.stdout and get(swarm, "/networks/ingress")
    assert shoal(swarm, "network", "rm", "ingress", reply="y\n").stdout.endswith("ingress\n")
    assert request(swarm, "GET", "/networks/ingress").status == 404
    swarm.docker("network", "create", "-d", "overlay", "--ingress", "ingress")


@pytest.mark.parametrize("line", ["links: [b]", "external_links: [b:c]", "domainname: d",
                                  "mac_address: '02:00:00:00:00:01'", "cgroup_parent: p", "cgroupns_mode: host"])
def test_keys_that_docker_stack_ignores_are_refused_if_they_cannot_apply(daemon, line):
    done = shoal(daemon, "stack", "config", "-c", "-", reply=f"services: {{a: {{image: i, {line}}}}}")
    assert done.returncode == 1 and line.split(":")[0] in done.stderr


def test_flags_that_name_the_only_choice(daemon, name):
    assert shoal(daemon, "network", "create", "--ipam-driver", "default", "--ipam-opt", "k=v", name).returncode == 0
    assert get(daemon, f"/networks/{name}")["IPAM"]["Options"] == {"k": "v"}
    daemon.docker("network", "rm", name)
    assert shoal(daemon, "network", "create", "--ipam-driver", "other", name).returncode == 1
    assert "Isolation" in shoal(daemon, "create", "--isolation", "hyperv", IMAGE).stderr
    assert shoal(daemon, "create", "--name", name, "--isolation", "default", IMAGE).returncode == 0
