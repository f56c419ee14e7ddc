"""Containers and tasks with shoal.userns=auto."""

import json
import os
import signal
import struct
import subprocess

import needs
import pytest
from enginelib import BUILD, IMAGE, docker_sdk, kill, shims, state
from usernslib import AUTO, IDS, SUPPORTED, archive, empty, host_root, inside, members, refusal, running, sh, sleeper
from waiting import wait_for

pytestmark = [*needs.ENGINE, SUPPORTED]
slow = pytest.mark.slow

ACL = struct.pack("<I" + "HHi" * 6, 2, 1, 6, -1, 2, 4, 12, 4, 4, -1, 8, 4, 13, 16, 4, -1, 32, 4, -1)
CAPABILITY = struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0)
MAP_BINDS = "--label=shoal.userns.map-binds=true"


@pytest.fixture(scope="module")
def daemon(tmp_path_factory):
    with running(tmp_path_factory.mktemp("userns")) as made:
        yield made


@pytest.fixture(autouse=True)
def emptied(daemon):
    yield
    empty(daemon)


def shoal(daemon, *words):
    return subprocess.check_output([BUILD / "bin/shoal", "-H", f"unix://{daemon.sock}", *words], text=True, timeout=60)


def test_two_ranges_share_an_image_and_a_volume(daemon):
    first, second = (sleeper(daemon, AUTO, "-v", "shared:/v") for _ in range(2))
    owners = [os.stat(f"/proc/{state(daemon, c)['Pid']}").st_uid for c in (first, second)]
    assert min(owners) >= IDS and abs(owners[0] - owners[1]) >= IDS
    inside(daemon, first, "touch /v/f /root/f; chown 7:8 /v/f; echo >>/etc/passwd; echo >>/etc/hosts; rm /bin/vi")
    assert inside(daemon, second, "stat -c %u:%g /v/f / /bin/busybox") == ["7:8", "0:0", "0:0"]
    assert (daemon.root / "data/volumes/shared/_data/f").stat().st_uid == 7


@slow
@pytest.mark.parametrize("options", [[], ["-t"], ["--init", "-i"], ["--read-only", "--uts=host"]], ids=str)
def test_a_user_has_its_streams_and_file_systems(daemon, options):
    script = "touch /dev/shm/f /t/f /dev/mqueue/q; : </dev/stdin >/dev/stderr; stat -c %u /t /t/f >/dev/stdout"
    assert sh(daemon, script, AUTO, "-u", "7:8", "--tmpfs", "/t", "-w", "/new", *options) == ["0", "7"]


@slow
@pytest.mark.parametrize("cgroupns", ["private", "host"])
def test_cgroups_limit_and_show_it(daemon, cgroupns):
    c = sleeper(daemon, AUTO, "--pids-limit=40", "--memory=64m", f"--cgroupns={cgroupns}")
    daemon.docker("update", "--pids-limit=41", c)
    assert inside(daemon, c, "cd /sys/fs/cgroup; cat pids.max || cat pids/pids.max") == ["41"]
    assert "sleep 1000" in daemon.docker("top", c)
    assert "64MiB" in daemon.docker("stats", "--no-stream", c)
    daemon.docker("pause", c)
    daemon.docker("unpause", c)


@slow
def test_execs_and_health_checks_join_it(daemon):
    c = sleeper(daemon, AUTO, f"--health-cmd=grep {IDS} /proc/self/uid_map", "--health-interval=100ms")
    for options in ([], ["-t"], ["--privileged"]):
        assert inside(daemon, c, "id -u >/dev/stdout", "-u", "nobody", *options) == ["65534"]
    wait_for("healthy", lambda: state(daemon, c)["Health"]["Status"] == "healthy")


@slow
def test_devices_and_sysctls_apply(daemon):
    script = "stat -c %u /dev/other; head -c 3 /dev/other | wc -c; cd /proc/sys/net; cat ipv4/*_ttl ipv4/ping_gr*"
    assert sh(daemon, script, AUTO, "--device=/dev/zero:/dev/other", "--sysctl=net.ipv4.ip_default_ttl=99") == [
        "0", "3", "99", "0", "65535"]


@slow
def test_layers_keep_the_owners_of_the_container(daemon):
    c = sleeper(daemon, AUTO)
    inside(daemon, c, "mkdir -p /d/sub; touch /d/sub/f; chown -R 7:8 /d; rm -r /var /bin/vi; mkdir /var")
    assert {"A /d/sub/f", "D /bin/vi"} <= set(daemon.docker("diff", c).splitlines())
    exported = members(daemon.client().api.export(c))
    assert {(m.uid, m.gid) for m in exported.values()} == {(0, 0), (7, 8)}
    daemon.docker("commit", c, "committed")
    script = "stat -c %u:%g /d/sub/f; ls /var"
    assert sh(daemon, script + "; cat /proc/self/uid_map", image="committed")[:3] == ["7:8", "0", "0"]
    assert sh(daemon, script, AUTO, "-v", "filled:/d", image="committed") == ["7:8"]
    api = daemon.client().api
    mounts = [{"Type": "volume", "Source": "filled", "Target": "/a", "VolumeOptions": {"Subpath": "sub"}},
              {"Type": "image", "Source": "committed", "Target": "/b"},
              {"Type": "image", "Source": IMAGE, "Target": "/c"}]
    c = api.create_container(IMAGE, "stat -c %u /a/f /b/d /c/bin", host_config={"Mounts": mounts, "UsernsMode": "auto"})
    assert daemon.docker("start", "-a", c["Id"]).split() == ["7", "7", "0"]


@slow
@pytest.mark.parametrize("status, directory", [("running", "/root"), ("running", "/v"), ("running", "/dev/shm"),
                                               ("created", "/root"), ("created", "/v")])
def test_cp_translates_owners(daemon, status, directory):
    api = daemon.client().api
    c = daemon.docker("create", AUTO, "-v", "/v", "-w", "/new", IMAGE, "sleep", "1000")
    if status == "running":
        api.start(c)
    xattrs = {"security.capability": CAPABILITY, "system.posix_acl_access": ACL}
    api.put_archive(c, directory, archive("d/f", 7, 8, xattrs))
    back = members(api.get_archive(c, f"{directory}/d")[0])
    assert [(m.uid, m.gid) for m in back.values()] == [(0, 0), (7, 8)]
    assert back["d/f"].pax_headers["SCHILY.xattr.security.capability"].encode() == CAPABILITY
    with pytest.raises(docker_sdk.errors.APIError, match="outside the container's user namespace"):
        api.put_archive(c, directory, archive("high", IDS, 0))
    api.start(c)
    assert inside(daemon, c, f"stat -c %u:%g {directory}/d/f") == ["7:8"]
    if directory == "/v":
        stored = api.inspect_container(c)["Mounts"][0]["Source"] + "/d/f"
        assert {key: os.getxattr(stored, key) for key in xattrs} == xattrs


@slow
def test_owners_beyond_the_range_appear_as_nobody(daemon):
    c = sleeper(daemon)
    inside(daemon, c, f"echo text >/high; chown {IDS}:{IDS} /high")
    daemon.docker("commit", c, "high")
    assert sh(daemon, "stat -c %u /high; cat /high", AUTO, image="high") == ["65534", "text"]
    assert "user namespace has no such ID" in refusal(daemon, "run", AUTO, "-u", str(IDS), IMAGE, "true")


@slow
def test_bind_mounts_are_mapped_only_on_request(daemon):
    bind = f"--volume={daemon.root}/data/bound:/b"
    text = refusal(daemon, "run", AUTO, bind, IMAGE, "touch", "/b/f")
    assert "Permission denied" in text and "shoal.userns.map-binds=true" in text
    sh(daemon, "touch /b/f", AUTO, MAP_BINDS, bind)
    assert (daemon.root / "data/bound/f").stat().st_uid == 0


@slow
def test_what_cannot_be_mapped_is_refused_by_name(daemon):
    daemon.docker("volume", "create", "-o", "type=ramfs", "-o", "device=ramfs", "unmappable")
    host = daemon.docker("network", "inspect", "-f", "{{.Id}}", "host")
    for option, text in {"--privileged": "privileged mode", "--network=host": "network namespace",
                         f"--network={host}": "network namespace", "--pid=host": "PID", "--ipc=host": "IPC",
                         "--userns=host": "conflicting", "--label=shoal.userns=yes": "auto",
                         f"--pid=container:{sleeper(daemon)}": "it has none",
                         "--volume=unmappable:/v": "unmappable/_data on /v in a user namespace"}.items():
        assert text in refusal(daemon, "run", AUTO, option, IMAGE, "true")


@slow
def test_a_container_joins_the_user_namespace_of_its_donor(daemon):
    early = daemon.docker("create", AUTO, "--network=container:donor", IMAGE, "stat", "-c", "%u", "/bin")
    donor, script = sleeper(daemon, AUTO, "--ipc=shareable", "--name=donor"), "readlink /proc/self/ns/user"
    modes = [f"--{kind}=container:{donor}" for kind in ("network", "pid", "ipc")]
    wanted = inside(daemon, donor, script)
    for options in (*([mode] for mode in modes), [AUTO, *modes]):
        assert sh(daemon, f"touch /f /dev/shm/f; {script}", *options) == wanted
    assert daemon.docker("start", "-a", early) == "0"
    assert sh(daemon, script, "--privileged", *modes) == [os.readlink("/proc/self/ns/user")]
    other = f"--pid=container:{sleeper(daemon, AUTO)}"
    assert "another user namespace" in refusal(daemon, "run", modes[0], other, IMAGE, "true")


@slow
@pytest.mark.parametrize("options", [[], ["--cap-add=NET_ADMIN"]], ids=str)
def test_names_resolve_also_after_a_restart_of_the_daemon(daemon, name, options):
    daemon.docker("network", "create", "--ipv6", name)
    c = sleeper(daemon, AUTO, f"--network={name}", "--name=me", *options)
    script = "nslookup -type=a me. 127.0.0.11; nc 127.0.0.11 53 -e true"
    assert "Name:" in inside(daemon, c, script)
    kill(daemon)
    daemon.start()
    wait_for("an answer", lambda: daemon.run("exec", c, "sh", "-ec", script).returncode == 0)


@slow
def test_a_published_port_can_have_the_proxy_protocol(daemon):
    c = daemon.docker("run", "-d", AUTO, "--label=shoal.publish.proxy=true", "-p", "8081:80", IMAGE,
                      "nc", "-ll", "-p", "80", "-e", "dd", "of=/header", "bs=12", "count=1")

    def received():
        daemon.run("run", "--rm", "--network=host", IMAGE, "sh", "-c", "echo text | nc -w 2 127.0.0.1 8081")
        return "QUIT" in daemon.run("exec", c, "cat", "/header").stdout

    wait_for("the header", received)


@slow
def test_the_range_survives_restarts(daemon):
    c = sleeper(daemon, AUTO, MAP_BINDS, "--restart=always", f"--volume={daemon.sock}:/api.sock")
    before, pid = host_root(daemon, c), state(daemon, c)["Pid"]
    kill(daemon)
    daemon.start()
    wait_for("the new socket", lambda: daemon.run("exec", c, "stat", "-c", "%u %h", "/api.sock").stdout == "0 1\n")
    kill(daemon)
    for shim in shims(daemon):
        if os.path.exists(f"/proc/{shim}"):
            os.kill(shim, signal.SIGKILL)
    daemon.start()
    wait_for("the restart", lambda: state(daemon, c)["Pid"] not in (0, pid))
    assert host_root(daemon, c) == before


@slow
def test_a_stack_has_its_secrets_networks_and_ports(swarm, tmp_path):
    (tmp_path / "word").write_text("sesame")
    (tmp_path / "stack.yml").write_text(json.dumps({
        "services": {"web": {
            "image": IMAGE, "userns_mode": "auto", "user": "7", "init": True, "ports": ["8080:80"],
            "command": "httpd -f -h /run/secrets", "configs": ["word"], "healthcheck": {"interval": "100ms"},
            "labels": {"shoal.health.http": "80/word", "shoal.secret-env": "WORD=word"},
            "deploy": {"labels": {"shoal.allow-to": "web"}},
            "secrets": [{"source": "word", "uid": "7", "gid": "8", "mode": 0o400}]}},
        "secrets": {"word": {"file": "word"}}, "configs": {"word": {"file": "word"}}}))
    shoal(swarm, "stack", "deploy", "-d", "--resolve-image=never", "-c", tmp_path / "stack.yml", "shop")
    c = wait_for("a healthy task", lambda: swarm.docker("ps", "-q", "-f", "health=healthy"),
                 show=lambda: swarm.docker("service", "ps", "--no-trunc", "shop_web"))
    assert host_root(swarm, c) >= IDS
    assert inside(swarm, c, "stat -c %u:%g /run/secrets/word /word; echo $WORD") == ["7:8", "0:0", "sesame"]
    wait_for("the virtual IP", lambda: swarm.run("exec", c, "wget", "-qO-", "http://web/word").stdout == "sesame")
    fetch = ["run", "--rm", "--network=host", IMAGE, "wget", "-qO-", "http://127.0.0.1:8080/word"]
    wait_for("the published port", lambda: swarm.run(*fetch).stdout == "sesame")
    assert str(IDS) in shoal(swarm, "service", "run", "shop_web", "cat", "/proc/self/uid_map").split()
    assert "privileged mode" in refusal(swarm, "service", "update", "-d", "--container-label-add=shoal.privileged=true",
                                        "shop_web")
    shoal(swarm, "stack", "rm", "shop")


@slow
def test_userns_mode_host_in_a_stack_exempts_the_service(swarm, tmp_path):
    (tmp_path / "stack.yml").write_text(json.dumps({"services": {"web": {"image": IMAGE, "userns_mode": "host"}}}))
    done = subprocess.run([BUILD / "bin/shoal", "-H", f"unix://{swarm.sock}", "stack", "deploy", "-d",
                           "--resolve-image=never", "-c", tmp_path / "stack.yml", "old"],
                          capture_output=True, text=True, check=True, timeout=60)
    assert "userns" not in done.stderr and '"shoal.userns": "host"' in swarm.docker("service", "inspect", "old_web")
    shoal(swarm, "stack", "rm", "old")
