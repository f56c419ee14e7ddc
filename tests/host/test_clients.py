"""
What docker's clients and the files of their users rely on, where a daemon could do something else without anybody
being told: restarts, limits of time, framing, what is given as nothing, what a name means by now.
"""

import json
import re
import socket
import subprocess
import textwrap
import threading
import time

import needs
import pytest
from enginelib import IMAGE, SHOALD, TOP
from waiting import check_latency, wait_for

pytestmark = needs.ENGINE + [pytest.mark.slow]

STUBBORN = ("sh", "-c", "trap 'echo asked' TERM; echo ready; while :; do sleep 0.1; done")


def inspect(daemon, ref, what="."):
    return json.loads(daemon.docker("inspect", "-f", "{{json %s}}" % what, ref))


def call(daemon, method, path, body=None):
    """The status and the JSON (or the text) of one request."""
    with socket.socket(socket.AF_UNIX) as s:
        s.settimeout(60)
        s.connect(str(daemon.sock))
        text = body if isinstance(body, str) else json.dumps(body) if body is not None else ""
        s.sendall((f"{method} {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Type: application/json\r\n"
                   f"Content-Length: {len(text)}\r\n\r\n{text}").encode())
        got = b""
        while piece := s.recv(65536):
            got += piece
    head, _, rest = got.partition(b"\r\n\r\n")
    return int(head.split()[1]), rest.decode()


def make(daemon, name, **config):
    host = config.pop("HostConfig", {})
    status, text = call(daemon, "POST", f"/containers/create?name={name}",
                        {"Image": IMAGE, "Cmd": ["sleep", "1000"], **config,
                         "HostConfig": {"NetworkMode": "none", **host}})
    assert status == 201, text
    return json.loads(text[text.index("{"):text.rindex("}") + 1])


# Restarts and stops


def test_a_restart_keeps_what_goes_at_its_end(daemon, name):
    daemon.docker("run", "-d", "--rm", "--name", name, IMAGE, "sh", "-c", "date +%N >> /log; exec sleep 1000")
    daemon.docker("restart", "-t", "0", name)
    assert inspect(daemon, name, ".State.Running")
    assert wait_for("two lives", lambda: len(daemon.docker("exec", name, "cat", "/log").split()) == 2)
    daemon.docker("stop", "-t", "0", name)
    wait_for("its removal", lambda: daemon.run("inspect", name).returncode != 0)


def test_a_restart_outlives_the_daemon(daemon, name):
    """Killed between the end and the start: whoever comes next does what was asked for."""
    daemon.docker("run", "-d", "--rm", "--name", name, IMAGE, *STUBBORN)
    wait_for("it", lambda: "ready" in daemon.docker("logs", name))
    started = inspect(daemon, name, ".State.StartedAt")
    client = threading.Thread(target=daemon.run, args=("restart", "-t", "100", name))
    client.start()
    wait_for("the stop", lambda: "asked" in daemon.docker("logs", name))
    pid = inspect(daemon, name, ".State.Pid")
    daemon.process.kill()
    daemon.process.wait()
    client.join(30)
    subprocess.run(["kill", "-9", str(pid)], check=True)
    daemon.start()
    wait_for("its second life", lambda: inspect(daemon, name, ".State.Running") and
             inspect(daemon, name, ".State.StartedAt") != started)


def test_a_stop_that_waits_for_ever(daemon, name):
    daemon.docker("run", "-d", "--stop-timeout", "-1", "--name", name, IMAGE, *STUBBORN)
    wait_for("it", lambda: "ready" in daemon.docker("logs", name))
    stops = [threading.Thread(target=daemon.run, args=("stop", *t, name)) for t in ((), ("-t", "-1"))]
    for stop in stops:
        stop.start()
    # timing: expected to expire
    stops[0].join(11)  # longer than the usual ten seconds
    assert stops[0].is_alive() and inspect(daemon, name, ".State.Running")
    # Who is more in a hurry does not stand behind them.
    begun = time.monotonic()
    daemon.docker("stop", "-t", "1", name)
    check_latency("stop_beside_endless_stop", time.monotonic() - begun, 8)
    assert inspect(daemon, name, ".State.ExitCode") == 137
    for stop in stops:
        stop.join(30)
        assert not stop.is_alive()


def test_a_removal_does_not_wait_for_a_stop(daemon, name):
    daemon.docker("run", "-d", "--name", name, IMAGE, *STUBBORN)
    wait_for("it", lambda: "ready" in daemon.docker("logs", name))
    stop = threading.Thread(target=daemon.run, args=("stop", "-t", "100", name))
    stop.start()
    wait_for("the stop", lambda: "asked" in daemon.docker("logs", name))
    daemon.docker("rm", "-f", name, timeout=30)
    stop.join(30)
    assert not stop.is_alive()


# Nothing, and less than nothing


@pytest.mark.parametrize("paths, masked", [(None, True), ([], False), (["/proc/version"], False)])
def test_paths_that_are_hidden(daemon, name, paths, masked):
    host = {} if paths is None else {"MaskedPaths": paths, "ReadonlyPaths": paths}
    make(daemon, name, HostConfig=host)
    daemon.docker("start", name)
    mounts = daemon.docker("exec", name, "cat", "/proc/mounts")
    assert (" /proc/timer_list " in mounts or " /proc/keys " in mounts) == masked
    assert (" /proc/sys " in mounts) == masked
    assert (" /proc/version " in mounts) == (paths == ["/proc/version"])
    shown = inspect(daemon, name, ".HostConfig.MaskedPaths")
    assert shown == paths or (paths is None and "/proc/keys" in shown)


@pytest.mark.parametrize("options", [
    ("--userns", "host"), ("--isolation", "default"), ("--security-opt", "systempaths=unconfined"),
    ("--security-opt", "apparmor=docker-default"), ("--log-opt", "max-file=3"), ("--log-opt", "tag={{.Name}}/{{.ID}}"),
    ("--log-opt", "labels=a,b"), ("--log-opt", "env-regex=^A"), ("--log-opt", "mode=non-blocking"),
    ("--log-opt", "compress=true", "--log-opt", "max-size=1m", "--log-opt", "max-file=2"),
    *(("-v", "/tmp:/x:" + mode)
      for mode in ("cached", "delegated", "consistent", "ro,cached", "z", "Z,rw", "ro,rslave")),
    ("-v", "t-cached:/x:cached"),
])
def test_harmless_options(daemon, options):
    assert daemon.docker("run", "--rm", *options, IMAGE, "echo", "runs") == "runs"


@pytest.mark.parametrize("options, words", [
    (("-v", "/tmp:/x:ro,rw"), "invalid mode: ro,rw"),
    (("-v", "/tmp:/x:cached,delegated"), "invalid mode"),
    (("--log-opt", "no-such=1"), "unknown log opt 'no-such'"),
    (("--log-opt", "tag={{.Nothing}}"), "{{.Name}}"),
    (("--log-opt", "compress=true"), "max-file"),
    (("--log-opt", "labels=a", "-l", "a=" + 16384 * "x"), "more than 16 KiB"),  # LIMIT_LOG_ATTRIBUTES
    (("--log-opt", "env-regex=^v", *(f"--env=v{number}=" for number in range(3000))), "more than 16 KiB"),
])
def test_refused(daemon, options, words):
    r = daemon.run("create", *options, IMAGE)
    assert r.returncode != 0 and words in r.stderr, r


def test_a_setting_of_the_host(daemon):
    status, text = call(daemon, "POST", "/containers/create",
                        {"Image": IMAGE, "HostConfig": {"Sysctls": {"vm.swappiness": "1"}}})
    assert status == 400 and "vm.swappiness cannot be set because it would affect the whole host" in text


def test_log_options_are_in_each_line(daemon, name):
    daemon.docker("run", "--name", name, "-l", "tier=web site", "-l", "other=1", "-e", "APP=x",
                  "--log-opt", "labels=tier", "--log-opt", "env-regex=^AP", "--log-opt", "tag={{.Name}}",
                  IMAGE, "echo", "hello")
    assert daemon.docker("logs", "--details", name) == f"APP=x,tag={name},tier=web+site hello"
    assert daemon.docker("logs", name) == "hello"
    with open(inspect(daemon, name, ".LogPath"), encoding="utf-8") as log:
        line = json.loads(log.readline())
    assert line["attrs"] == {"APP": "x", "tag": name, "tier": "web site"}


@pytest.mark.parametrize("options, words", [
    (("--network", "host", "-p", "80:80"), "discarded when using host network"),
    (("-p", "[::]:80:80"), "relayed by the daemon"),
    (("-p", "[::]:80:80/sctp"), "not published over IPv6"),
    (("-p", "80:80", "-p", "0.0.0.0:81:80"), None),
    (("--log-opt", "compress=true", "--log-opt", "max-size=1m", "--log-opt", "max-file=2"), None),
])
def test_warnings_instead_of_silence(daemon, name, options, words):
    r = daemon.run("create", "--name", name, *options, IMAGE)
    assert r.returncode == 0 and (words in r.stderr if words else r.stderr == "")


@pytest.mark.parametrize("size, shown", [([40, 123], "40 123"), ([0, 0], "stty: standard input")])
def test_a_terminal_has_its_size_from_the_start(daemon, name, size, shown):
    make(daemon, name, Tty=True, Cmd=["stty", "size"], HostConfig={"ConsoleSize": size})
    daemon.docker("start", "-a", name)
    assert daemon.docker("logs", name) == shown


# Names


def test_a_network_that_is_not_there(daemon, name):
    r = daemon.run("run", "--name", name, "--network", "typo-" + name, IMAGE, "true")
    assert r.returncode == 125 and f"network typo-{name} not found" in r.stderr
    assert "Unable to find image" not in r.stderr
    # It may come later.
    daemon.docker("network", "create", "--internal", "typo-" + name)
    try:
        daemon.docker("start", "-a", name)
        assert f"typo-{name}" in inspect(daemon, name, ".NetworkSettings.Networks")
    finally:
        daemon.docker("rm", "-f", name)
        daemon.docker("network", "rm", "typo-" + name)


def test_a_tag_that_has_moved(daemon, name):
    tar = daemon.root / "moved.tar"
    subprocess.run([TOP / "deploy" / "mkimage", "moved:1", tar, "true"], check=True, timeout=60)
    daemon.docker("load", "-i", str(tar))
    daemon.docker("tag", "moved:1", name + ":1")
    daemon.docker("create", "--name", name, name + ":1")
    shown = ("ps", "-a", "--filter", "name=" + name, "--format", "{{.Image}}")
    assert daemon.docker(*shown) == name + ":1"
    daemon.docker("tag", IMAGE, name + ":1")
    assert daemon.docker(*shown) == inspect(daemon, name, ".Image").removeprefix("sha256:")[:12]
    daemon.docker("rm", name)
    daemon.docker("rmi", name + ":1", "moved:1")


def test_an_image_in_use_loses_its_name(daemon, name):
    tar = daemon.root / "used.tar"
    subprocess.run([TOP / "deploy" / "mkimage", "used:1", tar, "sleep", "100"], check=True, timeout=60)
    daemon.docker("load", "-i", str(tar))
    daemon.docker("run", "-d", "--name", name, "used:1")
    image = inspect(daemon, name, ".Image")
    assert "conflict" in daemon.run("rmi", "used:1").stderr
    assert daemon.docker("rmi", "-f", "used:1") == "Untagged: used:1"
    assert "cannot be forced" in daemon.run("rmi", "-f", image).stderr
    daemon.docker("restart", "-t", "0", name)
    daemon.docker("rm", "-f", name)
    daemon.docker("rmi", image)


def test_filters_of_ports(daemon, name):
    make(daemon, name, ExposedPorts={"8080/tcp": {}, "53/udp": {}})
    daemon.docker("start", name)
    for value, found in (("8080", True), ("8000-8100/tcp", True), ("53", False), ("53/udp", True), ("80", False)):
        assert (daemon.docker("ps", "-q", "--filter", "name=" + name, "--filter", "expose=" + value) != "") == found
    assert daemon.docker("ps", "-q", "--filter", "name=" + name, "--filter", "publish=8080") == ""
    assert daemon.docker("ps", "-q", "--filter", "name=" + name, "--filter", "isolation=default") != ""
    assert "invalid filter 'publish=x'" in daemon.run("ps", "--filter", "publish=x").stderr


def test_a_port_has_one_name(daemon, name):
    make(daemon, name, ExposedPorts={"80": {}, "80/tcp": {}})
    assert list(inspect(daemon, name, ".Config.ExposedPorts")) == ["80/tcp"]


# Streams


def test_input_that_is_left(daemon, name):
    daemon.docker("run", "-d", "--name", name, IMAGE, "sleep", "1000")
    for command in (("exec", "-i", name), ("run", "--rm", "-i", IMAGE)):
        for _ in range(5):
            with open("/dev/zero", "rb") as zero:
                r = subprocess.run(["docker", "-H", f"unix://{daemon.sock}", *command, "sh", "-c", "echo out; exit 3"],
                                   stdin=zero, capture_output=True, timeout=60, check=False)
            assert (r.stdout, r.stderr, r.returncode) == (b"out\n", b"", 3)


@pytest.mark.parametrize("own, asked, raw", [(True, True, True), (True, False, False), (False, False, False),
                                             (False, True, False)])
def test_frames_of_an_exec(daemon, name, own, asked, raw):
    make(daemon, name)
    daemon.docker("start", name)
    ident = daemon.client().api.exec_create(name, ["echo", "hi"], tty=own)["Id"]
    s, got = daemon.hijack(f"/exec/{ident}/start", {"Tty": asked})
    while piece := s.recv(4096):
        got += piece
    s.close()
    text = b"hi\r\n" if own else b"hi\n"
    assert got == (text if raw else b"\1\0\0\0\0\0\0" + bytes([len(text)]) + text)


@pytest.mark.parametrize("query, keys", [("", b"\x10\x11"), ("&detachKeys=ctrl-a,d", b"\x01d")])
def test_keys_that_leave(daemon, name, query, keys):
    make(daemon, name, Tty=True, OpenStdin=True, Cmd=["cat"])
    daemon.docker("start", name)
    s, got = daemon.hijack(f"/containers/{name}/attach?stream=1&stdin=1&stdout=1{query}")
    s.sendall(b"typed\n" + keys)
    while piece := s.recv(4096):
        got += piece
    s.close()
    assert inspect(daemon, name, ".State.Running")
    assert wait_for("its log", lambda: re.findall("typed", daemon.docker("logs", name)))
    assert call(daemon, "POST", f"/containers/{name}/attach?stream=1&detachKeys=nonsense")[0] == 400


def test_an_archive_that_is_none(daemon):
    status, text = call(daemon, "POST", "/images/load", "this is no archive")
    assert status == 200 and "errorDetail" in text
    r = daemon.run("load", text="this is no archive")
    assert r.returncode != 0


def test_a_failed_start_is_told_once(daemon):
    r = daemon.run("run", "--rm", IMAGE, "no-such-program")
    assert r.returncode == 127 and r.stderr.count("no-such-program") == 1, r.stderr


# What a container has


def test_ports_and_ping_are_for_all_users(daemon, name):
    daemon.docker("run", "-d", "--name", name, "--network", "none", "-u", "1000", "--cap-drop", "ALL", IMAGE,
                  "sleep", "1000")
    read = ("exec", name, "cat")
    assert daemon.docker(*read, "/proc/sys/net/ipv4/ip_unprivileged_port_start") == "0"
    assert daemon.docker(*read, "/proc/sys/net/ipv4/ping_group_range").split() == ["0", "2147483647"]
    own = daemon.docker("run", "--rm", "--sysctl", "net.ipv4.ip_unprivileged_port_start=1024", IMAGE, "cat",
                        "/proc/sys/net/ipv4/ip_unprivileged_port_start")
    assert own == "1024"


def test_hosts(daemon):
    hosts = daemon.docker("run", "--rm", "--hostname", "a.b.c", "--network", "none", IMAGE, "cat", "/etc/hosts")
    assert "::1\tlocalhost ip6-localhost ip6-loopback" in hosts
    off = daemon.docker("run", "--rm", "--sysctl", "net.ipv6.conf.all.disable_ipv6=1", IMAGE, "cat", "/etc/hosts")
    assert "::1" not in off


def test_killed_for_memory_while_it_runs(daemon, name):
    daemon.docker("run", "-d", "--name", name, "-m", "20m", "--memory-swap", "20m", IMAGE, "sleep", "1000")
    assert not inspect(daemon, name, ".State.OOMKilled")
    assert daemon.run("exec", name, "tail", "-c", "60000000", "/dev/zero").returncode == 137
    wait_for("the flag", lambda: inspect(daemon, name, ".State.OOMKilled"))
    assert inspect(daemon, name, ".State.Running")
    daemon.stop()
    daemon.start()
    assert inspect(daemon, name, ".State.OOMKilled")
    daemon.docker("restart", "-t", "0", name)
    assert not inspect(daemon, name, ".State.OOMKilled")


def test_its_network_namespace_can_be_entered(daemon, name):
    daemon.docker("run", "-d", "--name", name, "--network", "none", IMAGE, "sleep", "1000")
    key = inspect(daemon, name, ".NetworkSettings.SandboxKey")
    names = subprocess.run(["nsenter", "--net=" + key, "ip", "-o", "link"], check=True, capture_output=True, text=True)
    assert len(names.stdout.splitlines()) == 1 and inspect(daemon, name, ".NetworkSettings.SandboxID")
    daemon.docker("stop", "-t", "0", name)
    assert inspect(daemon, name, ".NetworkSettings.SandboxKey") == ""


def test_names_that_older_clients_see(daemon, name):
    daemon.docker("network", "create", "--internal", name)
    try:
        daemon.docker("create", "--name", name, "--network", name, "--network-alias", "web", IMAGE)
        own = json.loads(call(daemon, "GET", f"/v1.45/containers/{name}/json")[1])
        old = json.loads(call(daemon, "GET", f"/v1.44/containers/{name}/json")[1])
        assert own["NetworkSettings"]["Networks"][name]["Aliases"] == ["web"]
        assert old["NetworkSettings"]["Networks"][name]["Aliases"] == ["web", own["Id"][:12]]
    finally:
        daemon.docker("rm", "-f", name)
        daemon.docker("network", "rm", name)


# Words


def test_an_ordinary_user_is_told_to_be_root(tmp_path):
    with open(SHOALD, "rb") as program:  # That user may have no access to the checkout.
        r = subprocess.run([f"/proc/self/fd/{program.fileno()}", "--data-root", tmp_path / "d", "--exec-root",
                            tmp_path / "e"], user=65534, group=65534, pass_fds=[program.fileno()],
                           capture_output=True, text=True, timeout=30, check=False)
    assert r.returncode == 1 and "as root" in r.stderr


# While the daemon is away


def keep_connecting(daemon):
    """Connects to port 8080 of the host from that host, at least 11 times and until its input ends; what went wrong."""
    gateway = daemon.docker("network", "inspect", "bridge", "-f", "{{(index .IPAM.Config 0).Gateway}}")
    code = textwrap.dedent(f"""
        import select, socket, sys, time
        n, errors = 0, []
        print("begun", flush=True)
        while not select.select([sys.stdin], [], [], 0.002)[0] or n <= 10:
            try:
                socket.create_connection(("{gateway}", 8080), timeout=5).close()
            except OSError as e:
                errors.append((time.time(), e))
            n += 1
        for error in errors:
            print(*error)
        print("tries", n)
        """)
    # pylint: disable-next=consider-using-with
    return subprocess.Popen(["nsenter", f"--net=/proc/{daemon.host.pid}/ns/net", "--", "/usr/bin/python3", "-c", code],
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def test_published_ports_stay_open(daemon, name):
    daemon.docker("run", "-d", "--name", name, "-p", "8080:80", IMAGE, "httpd", "-f", "-p", "80")
    assert "8080" in daemon.docker("port", name)
    wait_for("the server", lambda: "refused" not in keep_connecting(daemon).communicate(timeout=30)[0])
    client = keep_connecting(daemon)
    assert client.stdout.readline() == "begun\n"
    for kill in (False, True, False):
        if kill:
            daemon.process.kill()
            daemon.process.wait()
        else:
            daemon.stop()
        daemon.start()
    said = client.communicate(timeout=30)[0].splitlines()
    assert len(said) == 1 and int(said[0].split()[1]) > 10, said
    daemon.docker("rm", "-f", name)
    said = keep_connecting(daemon).communicate(timeout=30)[0]
    assert "refused" in said


def test_names_without_a_daemon(daemon, name):
    """A look-up ends at once, instead of after the patience of its resolver."""
    daemon.docker("network", "create", "--internal", name)
    daemon.docker("run", "-d", "--name", name, "--network", name, IMAGE, "sh", "-c",
                  f"while :; do nslookup {name} >/dev/null; echo $?; sleep 0.1; done")
    path = inspect(daemon, name, ".LogPath")

    def answers():
        with open(path, encoding="utf-8") as log:
            return [json.loads(line)["log"].strip() for line in log]

    wait_for("an answer", lambda: "0" in answers())
    daemon.stop()
    try:
        known = len(answers())
        # Eleven look-ups that each wait 5 s for the resolver's timeout would miss this deadline.
        wait_for("failures", lambda: answers()[known:].count("1") > 10, 30)
    finally:
        daemon.start()
    known = len(answers())
    wait_for("an answer again", lambda: "0" in answers()[known:])
    daemon.docker("rm", "-f", name)
    daemon.docker("network", "rm", name)
