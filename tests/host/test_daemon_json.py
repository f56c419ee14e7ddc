"""dockerd's daemon.json files: each key is carried out, ignored with a warning, or refused with advice."""

import json
import subprocess

import needs
import pytest
from shoaldlib import SHOALD, Daemon

pytestmark = needs.SHOALD

# The keys of dockerd 26.1 to 29 on Linux.
DOCKERD_KEYS = """
allow-direct-routing allow-nondistributable-artifacts api-cors-header apparmor-profile authorization-plugins bip bip6
bridge bridge-accept-fwmark builder cdi-spec-dirs cgroup-parent containerd containerd-namespace
containerd-plugin-namespace containerd-plugins-namespace cpu-rt-period cpu-rt-runtime cri-containerd data-root debug
default-address-pools default-cgroupns-mode default-gateway default-gateway-v6 default-init default-ipc-mode
default-network-opts default-runtime default-shm-size default-stop-timeout default-ulimits deprecated-key-path dns
dns-opts dns-search exec-opts exec-root experimental extensions features firewall-backend fixed-cidr fixed-cidr-v6 group
host-gateway-ip host-gateway-ips hosts http-proxy https-proxy icc init init-path insecure-registries ip ip-forward
ip-forward-no-drop ip-masq ip6tables iptables ipv6 labels live-restore log-driver log-format log-level log-opts
max-concurrent-downloads max-concurrent-uploads max-download-attempts metrics-addr min-api-version mtu
network-control-plane-mtu network-diagnostic-port no-new-privileges no-proxy node-generic-resources nri-opts
oom-score-adjust pidfile proxies raw-logs registry-mirrors resolv-conf rootless runtimes seccomp-profile selinux-enabled
shutdown-timeout storage-driver storage-opts swarm-default-advertise-addr swarm-raft-election-tick
swarm-raft-heartbeat-tick tls tlscacert tlscert tlskey tlsverify userland-proxy userland-proxy-path userns-remap
""".split()


def validate(tmp_path, settings, *flags):
    file = tmp_path / "daemon.json"
    file.write_text(json.dumps(settings))
    return subprocess.run([SHOALD, "--validate", "--config-file", file, *flags], capture_output=True, text=True,
                          timeout=30, check=False)


@pytest.mark.parametrize("empty", [None, "", [], {}], ids=repr)
def test_every_key_of_dockerd_may_be_empty(tmp_path, empty):
    done = validate(tmp_path, dict.fromkeys(DOCKERD_KEYS, empty))
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.parametrize("settings", [
    {"log-driver": "json-file", "log-opts": {"max-size": "10m", "max-file": 3, "tag": None}},
    {"log-driver": "none", "log-level": "trace"},
    {"default-ulimits": {"memlock": {"name": "memlock", "soft": -1, "hard": -1}}},
    {"default-shm-size": 1 << 30},
    {"default-address-pools": [{"Base": "10.10.0.0/16", "Size": 24}]},
    {"host-gateway-ip": "10.1.1.1"},
    {"runtimes": {"nvidia": {"path": "nvidia-container-runtime", "args": []}}, "default-runtime": "nvidia"},
    *({"metrics-addr": address} for address in ("127.0.0.1:9323", ":9323", "[fe80::1%eth0]:9323", "node-1.lan:9323")),
    {"default-runtime": "runc", "seccomp-profile": "unconfined"},
    {"exec-opts": ["native.cgroupdriver=systemd"], "cgroup-parent": "limited.slice"},
], ids=json.dumps)
def test_accepted(tmp_path, settings):
    done = validate(tmp_path, settings)
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.parametrize("settings, warning", [
    ({"storage-driver": "btrfs"}, "always uses overlayfs"),
    ({"live-restore": False}, "always keep running"),
    ({"runtimes": {"kata": {"runtimeType": "io.containerd.kata.v2"}}}, "ignoring the runtime kata"),
], ids=json.dumps)
def test_ignored_with_a_warning(tmp_path, settings, warning):
    done = validate(tmp_path, settings)
    assert done.returncode == 0 and warning in done.stderr


@pytest.mark.parametrize("settings, advice", [
    ({"iptables": False}, "add your rules in a separate table"),
    ({"userns-remap": "no-such-user"}, "/etc/subuid"),
    ({"graph": "/srv"}, "write data-root instead"),
    ({"log-driver": "awslogs"}, "awslogs"),
    ({"log-opts": {"max-size": "much"}}, "max-size"),
    ({"log-opts": {"tag": "{{"}}, "log-opts"),
    ({"log-opts": {"labels": ["a"]}}, "log-opts"),
    ({"default-ulimits": {"nofile": {"Soft": 2, "Hard": 1}}}, "exceeds its hard limit"),
    ({"default-ulimits": {"nofile": 1024}}, "needs a soft and a hard limit"),
    ({"default-ulimits": {"files": {"Soft": 1, "Hard": 1}}}, "unknown limit"),
    ({"default-shm-size": -1}, "a size such as"),
    ({"default-stop-timeout": -1}, "a number of seconds"),
    ({"default-ipc-mode": "host"}, "private or shareable"),
    ({"seccomp-profile": "/missing.json"}, "cannot read /missing.json"),
    ({"seccomp-profile": "/dev/null"}, "seccomp-profile /dev/null"),
    ({"host-gateway-ip": "here"}, "takes an IP address"),
    ({"host-gateway-ip": "10.0.0.1", "host-gateway-ips": ["10.0.0.2"]}, "at most one IPv4"),
    ({"runtimes": {"runc": {"path": "/bin/runc"}}}, "is taken"),
    ({"runtimes": {"a": {}}}, "needs a name and a path"),
    ({"default-runtime": "nvidia"}, "add it to runtimes"),
    ({"ipv6": True, "fixed-cidr-v6": "ff00:1::/64"}, "multicast"),
    ({"default-address-pools": [{"base": "230.0.0.0/16", "size": 24}]}, "multicast"),
    ({"default-gateway": "10.0.0.2"}, "set --bip"),
    ({"bip": "10.0.0.1/24", "default-gateway": "10.1.0.2"}, "not within the subnet"),
    *(({"metrics-addr": address}, "is not HOST:PORT") for address in (
        "9323", "localhost", "localhost:", ":65536", ":93x", "tcp://127.0.0.1:9323", "::1:9323", "[::1:9323", "a b:1")),
    ({"ui": True}, "--ui needs TLS"),
    ({"cgroup-parent": "a--b.slice"}, "not a valid name of a systemd slice"),
], ids=json.dumps)
def test_refused_with_advice(tmp_path, settings, advice):
    done = validate(tmp_path, settings)
    assert done.returncode == 1 and advice in done.stderr


@pytest.mark.parametrize("key, mark", [("data-root", "network/files/local-kv.db"), ("exec-root", "libnetwork")])
def test_dockers_directories_are_refused(tmp_path, key, mark):
    (tmp_path / mark).parent.mkdir(parents=True, exist_ok=True)
    (tmp_path / mark).touch()
    assert "belongs to Docker" in validate(tmp_path, {key: str(tmp_path)}).stderr


def test_a_metrics_port_that_is_taken_stops_the_start(tmp_path):
    daemon = Daemon(tmp_path)
    try:
        message = daemon.refused("--host", "tcp://0.0.0.0:9323", "--tls-swarm", "--metrics-addr", ":9323")
    finally:
        daemon.end()
    assert "--metrics-addr :9323" in message and "already in use" in message


def test_flags_and_completed_values_appear_in_info(tmp_path):
    file = tmp_path / "daemon.json"
    file.write_text(json.dumps({"registry-mirrors": ["mirror.example:5000"], "cdi-spec-dirs": []}))
    daemon = Daemon(tmp_path)
    try:
        daemon.start("--config-file", str(file), "--add-runtime", "a=/bin/a", "--default-runtime", "a")
        info = json.loads(daemon.get("/info")[1])
    finally:
        daemon.end()
    assert info["RegistryConfig"]["Mirrors"][0].startswith("https://mirror.example:5000")
    assert (info["Runtimes"]["a"], info["DefaultRuntime"], info["CDISpecDirs"]) == ({"path": "/bin/a"}, "a", [])
