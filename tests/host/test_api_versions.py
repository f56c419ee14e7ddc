"""Each version of the Engine API has its own shapes, and accepts the requests that Docker accepts at that version."""

import json
import subprocess
import time

import imagelib
import needs
import outside
import pytest
import servicelib
from apilib import call, get, request
from enginelib import IMAGE
from waiting import wait_for

pytestmark = needs.ENGINE

MB = 1 << 20
SLEEP = {"Image": IMAGE, "Cmd": ["sleep", "1000"]}


def create(daemon, version, name, **body):
    """Returns the warnings and the new container, in the shape of API 1.51."""
    warnings = call(daemon, "POST", f"/v{version}/containers/create?name={name}", {**SLEEP, **body})["Warnings"]
    return warnings, get(daemon, f"/containers/{name}/json")


def refusal(daemon, method, path, body=None):
    response = request(daemon, method, path, body)
    return response.status, json.loads(response.data)["message"]


@pytest.fixture(scope="module")
def running(daemon):
    create(daemon, "1.55", "running", Healthcheck={"Test": ["CMD", "true"], "Interval": 10 ** 12},
           HostConfig={"Annotations": {"k": "v"}, "Binds": ["used:/used"]})
    call(daemon, "POST", "/containers/running/start")
    return "running"


@pytest.fixture
def service(swarm):
    """Returns a function that creates the service "web" with these members in its TaskTemplate."""
    def create_service(version="1.55", container=None, **task):
        spec = {"Image": IMAGE, "Args": ["sleep", "1000"], "StopSignal": "SIGKILL", **(container or {})}
        return request(swarm, "POST", f"/v{version}/services/create",
                       {"Name": "web", "UpdateConfig": {}, "TaskTemplate": {"ContainerSpec": spec, **task}})

    yield create_service
    swarm.run("service", "rm", "web")
    wait_for("no task is left", lambda: not swarm.docker("ps", "-aq", "--filter", "is-task=true"))


def running_task(swarm):
    return wait_for("a task runs", lambda: [t for t in servicelib.tasks(swarm, "web")
                                            if t["Status"]["State"] == "running"])[0]


# ---- Responses ----

def test_a_request_without_a_version_has_the_shapes_of_1_51(daemon, running):
    assert request(daemon, "GET", "/_ping").getheader("Api-Version") == "1.55"
    for path in (f"/containers/{running}/json", f"/images/{IMAGE}/json", "/networks/bridge", "/networks"):
        assert get(daemon, path) == get(daemon, "/v1.51" + path) != get(daemon, "/v1.52" + path)
    assert list(get(daemon, "/system/df")) == ["LayersSize", "Images", "Containers", "Volumes", "BuildCache"]


def test_programs_of_the_python_sdk_keep_the_shapes_of_1_51(daemon, running):
    assert daemon.client(version="auto").api.inspect_container(running)["NetworkSettings"]["IPAddress"]
    assert daemon.client(version="1.55").version()["ApiVersion"] == get(daemon, "/version")["ApiVersion"] == "1.55"


def test_containers(daemon, running):
    old, new = (get(daemon, f"/v{v}/containers/{running}/json") for v in ("1.51", "1.52"))
    assert old["NetworkSettings"]["IPAddress"] and old["Config"]["OnBuild"] is None
    assert list(new["NetworkSettings"]) == ["SandboxID", "SandboxKey", "Ports", "Networks"]
    assert "OnBuild" not in new["Config"]
    oldest, old, new = (get(daemon, f"/v{v}/containers/json")[0] for v in ("1.45", "1.51", "1.52"))
    assert "Annotations" not in oldest["HostConfig"] and old["HostConfig"]["Annotations"] == {"k": "v"}
    assert "Health" not in old and new["Health"] == {"Status": "starting", "FailingStreak": 0}
    stats = [get(daemon, f"/v{v}/containers/{running}/stats?stream=0&one-shot=1") for v in ("1.51", "1.52")]
    assert [one.get("os_type") for one in stats] == [None, "linux"]


def test_images(daemon):
    shapes = {v: get(daemon, f"/v1.{v}/images/{IMAGE}/json") for v in (43, 44, 45, 49, 50, 51, 52)}

    def having(member, inside=lambda image: image):
        return [v for v, image in shapes.items() if member in inside(image)]

    assert having("VirtualSize") == [43] and having("ContainerConfig") == [43, 44]
    assert having("Hostname", lambda image: image["Config"]) == [43, 44, 45, 49]
    assert having("Parent") == having("Volumes", lambda image: image["Config"]) == [43, 44, 45, 49, 50, 51]
    assert (shapes[51]["Config"]["Volumes"], shapes[51]["Config"]["User"]) == (None, "")
    assert shapes[52]["Config"]["Cmd"] == ["sh"]


def test_an_image_without_names_is_listed_with_none_before_1_43(daemon):
    image = call(daemon, "POST", "/images/create?fromSrc=-", b"")["status"]
    old, new = (get(daemon, f'/v{v}/images/json?filters={{"dangling":["true"]}}')[0] for v in ("1.42", "1.44"))
    assert (old["RepoTags"], old["VirtualSize"]) == (["<none>:<none>"], 0)
    assert new["RepoTags"] == [] and "VirtualSize" not in new
    daemon.docker("rmi", image)


@pytest.mark.parametrize("version, accept, content_type", [
    ("1.51", "application/json-seq", "application/json"),
    ("1.52", "*/*", "application/x-ndjson"),
    ("1.53", "text/plain", "application/jsonl"),
    ("1.55", "application/json-seq", "application/json-seq"),
    ("1.55", "application/jsonl;q=0.2, application/x-ndjson ; q=0.5,application/json-seq;q=0", "application/x-ndjson"),
])
def test_events(daemon, running, version, accept, content_type):
    response = request(daemon, "GET", f'/v{version}/events?until={time.time():.6f}&filters={{"event":["start"]}}',
                       headers={"Accept": accept})
    assert response.getheader("Content-Type") == content_type
    assert response.data.startswith(b"\x1e{" if content_type.endswith("seq") else b"{")
    event = json.loads(response.data.split(b"\n")[0].lstrip(b"\x1e"))
    assert {"status", "id", "from"} & set(event) == ({"status", "id", "from"} if version == "1.51" else set())


def test_disk_usage(daemon, running, name):
    daemon.docker("run", "--name", name, "-v", "/anonymous", IMAGE, "sh", "-c", "head -c 5000 /dev/zero >/tmp/file")
    daemon.docker("run", "--rm", "-v", "unused:/v", IMAGE, "sh", "-c", "head -c 3000 /dev/zero >/v/file")
    summaries = ["ImageUsage", "ContainerUsage", "VolumeUsage", "BuildCacheUsage"]
    lists, brief, verbose = (get(daemon, path) for path in (
        "/v1.51/system/df?verbose=1", "/v1.52/system/df", "/v1.52/system/df?verbose=1"))
    assert set(brief) == {*lists, *summaries} and list(verbose) == summaries
    assert brief["ImageUsage"] == {
        "TotalCount": 1, "ActiveCount": 1, "TotalSize": lists["LayersSize"], "Reclaimable": 0}
    stopped, = [c["SizeRw"] for c in lists["Containers"] if c["State"] == "exited"]
    assert [brief["ContainerUsage"][key] for key in ("TotalCount", "ActiveCount", "Reclaimable")] == [2, 1, stopped]
    unused, = [v["UsageData"]["Size"] for v in lists["Volumes"] if v["Name"] == "unused"]
    assert [brief["VolumeUsage"][key] for key in ("TotalCount", "ActiveCount", "Reclaimable")] == [3, 2, unused]
    assert [len(verbose[key]["Items"]) for key in summaries] == [1, 2, 3, 0]
    assert list(get(daemon, "/v1.55/system/df?type=volume&verbose=1")) == ["VolumeUsage"]


def subnets(daemon, network):
    status = get(daemon, f"/v1.52/networks/{network}")["Status"]["IPAM"]["Subnets"]
    return {subnet: (s["IPsInUse"], s["DynamicIPsAvailable"]) for subnet, s in status.items()}


def test_the_status_of_a_bridge(daemon, name):
    daemon.docker("network", "create", "--subnet", "10.7.0.0/24", "--ip-range", "10.7.0.128/25", "--gateway",
                  "10.7.0.1", "--aux-address", "a=10.7.0.130", "--ipv6", "--subnet", "fd07::/120", name)
    assert subnets(daemon, name) == {"10.7.0.0/24": (4, 126), "fd07::/120": (2, 254)}
    daemon.docker("run", "-d", "--name", name, "--network", name, "--ip", "10.7.0.9", IMAGE, "sleep", "1000")
    assert subnets(daemon, name) == {"10.7.0.0/24": (5, 126), "fd07::/120": (3, 253)}
    assert subnets(daemon, "host") == {}
    assert ["Containers" in get(daemon, f"/v{v}/networks")[0] for v in ("1.51", "1.52")] == [True, False]
    assert [len(n["Containers"]) for n in get(daemon, "/v1.27/networks") if n["Name"] == name] == [1]
    daemon.docker("rm", "-f", name)
    assert subnets(daemon, name)["10.7.0.0/24"] == (4, 126)
    daemon.docker("network", "rm", name)


def test_the_status_of_an_overlay_counts_services_tasks_and_containers(swarm, service, name):
    swarm.docker("network", "create", "-d", "overlay", "--attachable", "--subnet", "10.8.0.0/24", "overlay")
    service(Networks=[{"Target": "overlay"}])
    running_task(swarm)
    swarm.docker("run", "-d", "--name", name, "--network", "overlay", IMAGE, "sleep", "1000")
    assert subnets(swarm, "overlay") == {"10.8.0.0/24": (6, 250)}


def test_additions_that_shoal_lacks_are_refused_by_name(daemon, running):
    two = "platform=" + "&platform=".join(f'{{"os":"linux","architecture":"{a}"}}' for a in ("amd64", "arm64"))
    for method, path, status, text in [
        ("GET", f"/v1.55/images/{IMAGE}/attestations", 501, "ImageAttestations"),
        ("GET", f"/v1.52/images/{IMAGE}/get?{two}", 501, "multiple platforms"),
        ("POST", f"/v1.52/images/load?{two}", 501, "multiple platforms"),
        ("DELETE", f'/v1.50/images/{IMAGE}?platforms={{"os":"linux","architecture":"s390x"}}', 404, "linux/s390x"),
        ("GET", "/v1.54/images/json?identity=1", 400, "requires manifests=1"),
        ("GET", f"/v1.54/containers/{running}/logs?stdout=1&format=xml", 400, "log format"),
        ("POST", f"/v1.55/containers/{running}/start?checkpoint=c", 501, "checkpoint"),
    ]:
        got, message = refusal(daemon, method, path)
        assert got == status and text in message, path
    assert get(daemon, "/v1.54/images/json?identity=1&manifests=1")


# ---- Services ----

@pytest.mark.parametrize("swap, total", [(0, 64 * MB), (16 * MB, 80 * MB), (-1, -1)])
def test_swap_settings_reach_the_container(swarm, service, swap, total):
    resources = {"Limits": {"MemoryBytes": 64 * MB}, "SwapBytes": swap, "MemorySwappiness": 0}
    assert service(Resources=resources).status == 201
    task = running_task(swarm)
    assert task["Spec"]["Resources"] == resources
    host = get(swarm, f"/containers/{task['Status']['ContainerStatus']['ContainerID']}/json")["HostConfig"]
    cgroup_v1 = get(swarm, "/info")["CgroupVersion"] == "1"
    assert (host["MemorySwap"], host["MemorySwappiness"]) == (total, 0 if cgroup_v1 else None)
    assert servicelib.shoal(swarm, "update", "--detach", "--label-add", "k=v", "web").returncode == 0
    assert get(swarm, "/services/web")["Spec"]["TaskTemplate"]["Resources"] == resources


@pytest.mark.parametrize("resources, text", [
    ({"SwapBytes": 0}, "requires a memory limit"),
    ({"Limits": {"MemoryBytes": 64 * MB}, "SwapBytes": -2}, "invalid Resources.SwapBytes"),
    ({"Limits": {"MemoryBytes": 64 * MB}, "SwapBytes": 2 ** 63 - 1}, "invalid Resources.SwapBytes"),
    ({"MemorySwappiness": 101}, "invalid Resources.MemorySwappiness"),
])
def test_invalid_swap_settings(service, resources, text):
    response = service(Resources=resources)
    assert response.status == 400 and text in response.data.decode()


def test_sending_back_the_defaults_of_a_response_changes_nothing(swarm, service):
    service(RestartPolicy={"Condition": "any"})
    shown = get(swarm, "/services/web")
    task = shown["Spec"]["TaskTemplate"]
    assert (task["Runtime"], task["ContainerSpec"]["Isolation"], task["RestartPolicy"]["MaxAttempts"],
            shown["Spec"]["UpdateConfig"]["Order"]) == ("container", "default", 0, "stop-first")
    call(swarm, "POST", f"/services/web/update?version={shown['Version']['Index']}", shown["Spec"])
    assert swarm.run("service", "rollback", "-d", "web").stderr.count("does not have a previous spec") == 1


def test_zero_values_in_swarm_requests_mean_not_set(swarm, service):
    mounts = [{"Target": "/v", "Type": "volume", "TmpfsOptions": {"Mode": 0}},
              {"Target": "/b", "Source": str(swarm.root / "daemon.json")},
              {"Target": "/t", "Type": "tmpfs", "VolumeOptions": {"Labels": {}}}]
    response = service("1.41", {"Mounts": mounts}, PluginSpec={"Name": "", "Env": []}, NetworkAttachmentSpec={})
    assert response.status == 201, response.data
    assert [m["Type"] for m in running_task(swarm)["Spec"]["ContainerSpec"]["Mounts"]] == ["volume", "bind", "tmpfs"]
    assert service(PluginSpec={"Name": "x"}).status == 501
    call(swarm, "POST", "/configs/create", {"Name": "zero", "Data": "YWJj\r\nZA==\n", "Templating": {"Name": ""}})
    assert get(swarm, "/configs/zero")["Spec"] == {"Name": "zero", "Labels": {}, "Data": "YWJjZA=="}
    cluster = get(swarm, "/swarm")
    cluster["Spec"]["CAConfig"].update(ExternalCAs=[], SigningCACert="", SigningCAKey="", ForceRotate=0)
    call(swarm, "POST", f"/swarm/update?version={cluster['Version']['Index']}", cluster["Spec"])


# ---- Requests of older versions and of SDKs ----

@pytest.mark.parametrize("version, warned", [("1.41", False), ("1.44", True), ("1.52", True)])
def test_the_container_wide_mac_address(daemon, name, version, warned):
    mac = "02:00:00:00:00:07"
    warnings, _ = create(daemon, version, name, MacAddress=mac, Cmd=["cat", "/sys/class/net/eth0/address"])
    assert bool(warnings) == warned and daemon.docker("start", "-a", name) == mac
    assert "MacAddress" not in get(daemon, f"/v1.52/containers/{name}/json")["Config"]


def test_host_config_at_the_top_level_until_1_45(daemon, name):
    top = {"Memory": 64 * MB, "Cpuset": "0", "ReadonlyRootfs": True}
    for version, body, wanted in [("1.45", {}, (64 * MB, "0", True)), ("1.46", {}, (0, "", False)),
                                  ("1.24", {"HostConfig": {}}, (64 * MB, "0", False)),
                                  ("1.24", {"HostConfig": {"Memory": 32 * MB}}, (32 * MB, "0", False))]:
        host = create(daemon, version, name, **top, **body)[1]["HostConfig"]
        assert (host["Memory"], host["CpusetCpus"], host["ReadonlyRootfs"]) == wanted
        daemon.docker("rm", name)


def test_older_members_of_host_config(daemon, name):
    warnings, made = create(daemon, "1.39", name, HostConfig={
        "KernelMemory": 64 * MB, "CapAdd": "NET_ADMIN", "Sysctls": {"net.ipv4.conf.eth0.log_martians": "1"},
        "Mounts": [{"Type": "tmpfs", "Target": "/t", "VolumeOptions": {"NoCopy": True}}]}, Entrypoint=[None],
        Cmd=["cat", "/proc/sys/net/ipv4/conf/eth0/log_martians"])
    assert ["KernelMemory is discarded" in text for text in warnings] == [True]
    assert (made["HostConfig"]["IpcMode"], made["HostConfig"]["CapAdd"]) == ("shareable", ["NET_ADMIN"])
    assert daemon.docker("start", "-a", name) == "1"
    assert call(daemon, "POST", f"/v1.41/containers/{name}/update", {"KernelMemoryTCP": MB})["Warnings"]


def test_an_empty_list_of_port_bindings_publishes_the_port(daemon, name):
    for version, warned in [("1.51", False), ("1.52", True)]:
        warnings, _ = create(daemon, version, name, ExposedPorts={"80/tcp": {}},
                             HostConfig={"PortBindings": {"80/tcp": []}})
        daemon.docker("start", name)
        assert bool(warnings) == warned and daemon.docker("port", name, "80")
        daemon.docker("rm", "-f", name)


def test_requests_that_docker_refuses_at_that_version(daemon, running):
    endpoint = {"EndpointsConfig": {"bridge": {"MacAddress": "02:00:00:00:00:01"}}}
    mac = {**SLEEP, "MacAddress": "02:00:00:00:00:02"}
    for path, body, text in [
        (f"/v1.24/containers/{running}/start", {"Binds": ["/a:/b"]}, "removed in v1.24"),
        ("/v1.40/containers/create", {**SLEEP, "HostConfig": {"Capabilities": ["CAP_KILL"]}}, "Capabilities"),
        ("/v1.43/containers/create", {**mac, "HostConfig": {"NetworkMode": "host"}}, "conflicting options"),
        ("/v1.44/containers/create", {**mac, "HostConfig": {"NetworkMode": "bridge"}, "NetworkingConfig": endpoint},
         "differs"),
    ]:
        status, message = refusal(daemon, "POST", path, body)
        assert status == 400 and text in message, path
    assert request(daemon, "POST", f"/containers/{running}/start", {}).status == 304


def test_empty_forms_of_requests(daemon, running, name):
    assert get(daemon, "/containers/json?filters=null") and get(daemon, '/images/json?filters={"label":null}')
    for body in (b"", b"null\n"):
        call(daemon, "POST", f"/containers/{running}/update", body)
    call(daemon, "POST", f"/containers/{running}/exec", {"Cmd": ["true"], "ConsoleSize": [], "Env": None})
    daemon.docker("volume", "rm", call(daemon, "POST", "/volumes/create", b"null")["Name"])
    call(daemon, "POST", "/v1.41/networks/create", {"Name": name, "CheckDuplicate": True, "IPAM": None})
    daemon.docker("network", "rm", name)
    for platform in ("linux", get(daemon, "/version")["Arch"]):
        daemon.docker("rm", call(daemon, "POST", f"/containers/create?platform={platform}", SLEEP)["Id"])


def test_older_parameters_of_images(daemon):
    call(daemon, "POST", f"/images/{IMAGE}/tag?repo=localhost:5000/other:old&tag=new")
    old, new = (get(daemon, f"/v{v}/images/json?filter=localhost:5000/other")[0]["RepoTags"] for v in ("1.40", "1.41"))
    assert old == ["localhost:5000/other:new"] and len(new) == 2
    daemon.docker("rmi", "localhost:5000/other:new")


# ---- Images ----

def test_a_tag_cannot_look_like_an_id(daemon):
    assert "ambiguous" in daemon.run("tag", IMAGE, "sha256:6").stderr


def test_an_empty_import_is_an_image_that_can_be_saved_and_loaded(daemon):
    image = call(daemon, "POST", "/images/create?fromSrc=-&repo=empty", b"")["status"]
    archive = imagelib.saved(daemon, "empty")
    daemon.docker("rmi", "empty")
    assert "Loaded image: empty" in call(daemon, "POST", "/images/load", archive)["stream"]
    assert imagelib.image_id(daemon, "empty") == image
    daemon.docker("rmi", "empty")


def test_load_reports_a_name_that_moves(daemon):
    def load(data):
        return request(daemon, "POST", "/images/load", imagelib.image("moves:1", data)).data.decode()

    assert "already exists" not in load(b"1") + load(b"1")
    first = imagelib.image_id(daemon, "moves:1")
    assert f"The image moves:1 already exists, renaming the old one with ID {first} to empty string" in load(b"2")
    daemon.docker("rmi", "moves:1", first)


@pytest.mark.slow
def test_a_committed_image_names_its_parent_while_that_exists(daemon, name):
    call(daemon, "POST", "/images/load", imagelib.image("base:1", b"base"))
    container = create(daemon, "1.51", name, Image="base:1")[1]
    daemon.docker("commit", name, "child")
    child = get(daemon, "/v1.44/images/child/json")
    assert (child["Parent"], child["Container"]) == (container["Image"], container["Id"])
    assert child["ContainerConfig"] == container["Config"] and child["DockerVersion"]
    daemon.docker("commit", daemon.docker("create", "--name", name + "2", "child"), "grandchild")
    below = get(daemon, "/images/grandchild/history")[1]
    assert (below["Id"], below["Tags"]) == (child["Id"], ["child:latest"])
    daemon.docker("rm", name, name + "2")
    daemon.docker("rmi", "base:1", "grandchild")
    assert get(daemon, "/images/child/json")["Parent"] == ""
    daemon.docker("rmi", "child")


@pytest.mark.slow
def test_the_newest_docker_cli(swarm, running, service):
    program = outside.conda_program("docker-cli", "docker")

    def docker(*args):
        return subprocess.run([program, "-H", f"unix://{swarm.sock}", *args], env={"HOME": str(swarm.root)},
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=True).stdout

    assert float(docker("version", "-f", "{{.Client.APIVersion}}")) > 1.52
    assert docker("run", "--rm", IMAGE, "echo", "hello") == docker("exec", running, "echo", "hello") == "hello\n"
    assert "starting" in docker("ps", "--format", "{{json .}}") and IMAGE in docker("images")
    assert docker("system", "df", "--format", "{{.Type}} {{.TotalCount}} {{.Active}}").startswith("Images 1 1\n")
    assert running in docker("system", "df", "-v") and running in docker("stats", "--no-stream")
    assert "container start" in docker("events", "--since", "1", "--until", f"{time.time():.6f}")
    assert "IPsInUse" in docker("network", "inspect", "bridge") and "bridge" in docker("network", "ls")
    for command in (f"inspect {running} {IMAGE} used", f"logs {running}", "info", "node inspect --pretty self"):
        docker(*command.split())
    docker("service", "create", "-d", "--no-resolve-image", "--name", "web", "--limit-memory", "64m", "--memory-swap",
           "8m", "--memory-swappiness", "5", "--stop-signal", "KILL", IMAGE, "sleep", "1000")
    resources = running_task(swarm)["Spec"]["Resources"]
    assert (resources["SwapBytes"], resources["MemorySwappiness"]) == (8 * MB, 5)
    assert "web" in docker("service", "ls") and "Running" in docker("service", "ps", "web")
