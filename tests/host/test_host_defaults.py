"""The daemon's defaults for containers and tasks, and its version and request limits as tools see them."""

import json
import re
import subprocess

import cgrouplib
import needs
import pytest
from enginelib import IMAGE, SHOALD
from shoaldlib import CGROUP, Daemon
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow]

NO_MKDIR = {"defaultAction": "SCMP_ACT_ALLOW",
            "syscalls": [{"names": ["mkdir", "mkdirat"], "action": "SCMP_ACT_ERRNO"}]}
SETTINGS = {
    "log-opts": {"cache-max-file": "3", "max-size": "10k", "max-file": "2"},
    "default-ulimits": {"nofile": {"Name": "nofile", "Soft": 500, "Hard": 600}},
    "default-shm-size": "8M",
    "default-stop-timeout": 0,
    "default-ipc-mode": "shareable",
    "default-cgroupns-mode": "host",
    "no-new-privileges": True,
    "host-gateway-ips": ["192.0.2.7", "2001:db8::7"],
    "runtimes": {"other": {"path": "/usr/bin/other", "runtimeArgs": ["--debug"]}},
    "default-network-opts": {"overlay": {"com.docker.network.driver.mtu": "1350"}},
    "cdi-spec-dirs": ["/opt/cdi"],
}
PROBE = ("ulimit -Sn; ulimit -Hn; df -k /dev/shm | awk 'END { print $2 }'; "
         "awk '/NoNewPrivs/ { print $2 }' /proc/self/status; mkdir /made 2>/dev/null; echo $?")
DEFAULTS = ["500", "600", "8192", "1", "1"]


@pytest.fixture(scope="module", autouse=True)
def configured(daemon):
    profile = daemon.root / "profile.json"
    profile.write_text(json.dumps(NO_MKDIR))
    (daemon.root / "daemon.json").write_text(json.dumps({**SETTINGS, "seccomp-profile": str(profile)}))
    daemon.stop()
    daemon.start()


def test_a_container_gets_the_defaults(daemon, name):
    assert daemon.docker("run", "--name", name, IMAGE, "sh", "-c", PROBE).split() == DEFAULTS
    found = daemon.client().api.inspect_container(name)
    assert found["Config"]["StopTimeout"] == 0
    assert (found["HostConfig"]["IpcMode"], found["HostConfig"]["CgroupnsMode"]) == ("shareable", "host")


def test_a_containers_own_settings_win(daemon):
    said = daemon.docker("run", "--rm", "--ulimit", "nofile=700:800", "--shm-size", "4m", "--security-opt",
                         "no-new-privileges=false", "--security-opt", "seccomp=unconfined", IMAGE, "sh", "-c", PROBE)
    assert said.split() == ["700", "800", "4096", "0", "0"]


def test_a_task_gets_the_defaults(swarm):
    swarm.docker("service", "create", "-d", "--name", "probe", "--no-resolve-image", "--restart-condition", "none",
                 IMAGE, "sh", "-c", PROBE)
    wait_for("the task's output", lambda: swarm.docker("service", "logs", "--raw", "probe").split() == DEFAULTS)
    swarm.docker("service", "rm", "probe")


def test_an_overlay_gets_the_default_options(swarm):
    swarm.docker("network", "create", "-d", "overlay", "small")
    assert swarm.client().api.inspect_network("small")["Options"]["com.docker.network.driver.mtu"] == "1350"


def test_the_default_log_options_rotate_the_log(daemon, name):
    daemon.docker("run", "--name", name, IMAGE, "seq", "5000")
    lines = daemon.docker("logs", name).split()
    assert lines[-1] == "5000" and len(lines) < 1000


@pytest.mark.parametrize("flags, expected", [
    (["--log-opt", "max-file=5"], {"Type": "json-file", "Config":
                                   {"cache-max-file": "3", "max-size": "10k", "max-file": "5"}}),
    (["--log-driver", "none"], {"Type": "none", "Config": {"cache-max-file": "3"}}),
    (["--log-driver", "syslog"], {"Type": "syslog", "Config": {"cache-max-file": "3"}}),
])
def test_log_options_of_other_drivers_get_only_the_cache_defaults(daemon, name, flags, expected):
    daemon.docker("create", "--name", name, *flags, IMAGE, "true")
    assert daemon.client().api.inspect_container(name)["HostConfig"]["LogConfig"] == expected


def test_host_gateway_is_replaced_only_in_the_hosts_file(daemon, name):
    hosts = daemon.docker("run", "--name", name, "--add-host", "up:host-gateway", IMAGE, "cat", "/etc/hosts")
    assert re.findall(r"(\S+)\tup$", hosts, re.M) == SETTINGS["host-gateway-ips"]
    assert daemon.client().api.inspect_container(name)["HostConfig"]["ExtraHosts"] == ["up:host-gateway"]


def test_a_query_may_repeat_a_large_request(daemon, name):
    """dockerode sends each option in both the body and the query string."""
    api = daemon.client().api
    body = {"name": name, "Image": IMAGE, "Env": [f"V{i}={'x' * (i // 5)}" for i in range(2000)]}
    assert api.post(api.base_url + "/containers/create", params=body, json=body).status_code == 201
    answer = api.get(api.base_url + "/_ping", params={"a": "x" * (1 << 20)})
    assert answer.status_code == 431 and "1 MiB" in answer.json()["message"]


def test_a_slice_as_the_cgroup_parent(daemon, tmp_path):
    other, top = Daemon(tmp_path), CGROUP.replace("-", "")
    client = ["docker", "-H", f"unix://{other.socket}"]
    try:
        other.start("--config-file", "/dev/null", "--cgroup-parent", f"{top}-a.slice")
        subprocess.run([*client, "load", "-qi", daemon.root / "image.tar"], check=True, timeout=60)
        groups = subprocess.check_output([*client, "run", "--rm", "--network", "none", "--cgroupns", "host", IMAGE,
                                          "cat", "/proc/self/cgroup"], text=True, timeout=60)
        assert f"/{top}.slice/{top}-a.slice/containers/" in groups
    finally:
        other.end()
        cgrouplib.remove_tree(f"{top}.slice")


def test_info_shows_the_defaults(daemon):
    info = daemon.client().info()
    assert info["Runtimes"]["other"] == SETTINGS["runtimes"]["other"]
    assert (info["DefaultRuntime"], info["LoggingDriver"], info["CDISpecDirs"]) == ("shoal", "json-file", ["/opt/cdi"])
    assert {"name=seccomp,profile=custom", "name=no-new-privileges"} <= set(info["SecurityOptions"])


def test_the_version_passes_the_checks_of_tools_and_names_shoal(daemon):
    version, info = daemon.client().version(), daemon.client().info()
    assert version["Version"] == info["ServerVersion"]
    assert int(version["Version"].split(".")[0]) >= 24  # Coolify
    assert len(re.findall(r"\d+\.\d+\.\d+", version["Version"])) == 1  # cAdvisor
    assert "shoal" in version["Version"] and version["Platform"]["Name"] == "Shoal"
    own = subprocess.run([SHOALD, "--version"], capture_output=True, text=True, check=True).stdout.split()[1]
    assert {c["Name"]: c["Version"] for c in version["Components"]} == {"Engine": version["Version"], "Shoal": own}
