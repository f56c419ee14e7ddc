"""`shoal build` and `shoal builder`. The tests that take `engine` also run against dockerd, in the full tier."""

import contextlib
import fcntl
import io
import json
import os
import pty
import re
import signal
import socket
import struct
import subprocess
import tarfile
import termios
import uuid

import buildlib
import cgrouplib
import needs
import outside
import pytest
import registrylib
from apilib import Dockerd
from buildlib import build, build_image, cached_steps, command, inspect, output_of, write_tree
from enginelib import BUILD, IMAGE, TOP, kill

pytestmark = [*needs.ENGINE, pytest.mark.slow]

LIMIT_CLIENT_DOCKERFILE = 16 << 20
LIMIT_CLIENT_LOG_TAIL = 10
LIMIT_CLIENT_SECRET = 500 << 10


@pytest.fixture(scope="module")
def dockerd(tmp_path_factory):
    peer = Dockerd(tmp_path_factory.mktemp("peer"), outside.docker_26())
    subprocess.run([TOP / "deploy/mkimage", IMAGE, peer.root / "image.tar"], check=True, timeout=60)
    peer.start()
    try:
        peer.docker("load", "-i", str(peer.root / "image.tar"))
        yield peer
    finally:
        peer.run("system", "prune", "-af", timeout=300)
        peer.stop()
        cgrouplib.remove_tree(f"{peer.cgroup}/buildkit")
        peer.close()


@pytest.fixture(params=["daemon", pytest.param("dockerd", marks=pytest.mark.peers)])
def engine(request):
    return request.getfixturevalue(request.param)


class Neighbour:
    """What a Registry needs to run in the network namespace of `daemon`."""

    connect = registrylib.Host.connect

    def __init__(self, daemon):
        self.host, self.ends = daemon.host, contextlib.ExitStack()


def dockerfile(*lines):
    """Returns a Dockerfile that shares no cache with other tests."""
    return "\n".join([f"FROM {IMAGE} AS main", f"ENV TEST={uuid.uuid4().hex}", *lines, ""])


def archive_of(files, mode):
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode=mode) as archive:
        for name, text in files.items():
            info = tarfile.TarInfo(name)
            info.size = len(text)
            archive.addfile(info, io.BytesIO(text.encode()))
    return data.getvalue()


def test_flags_reach_the_build(engine, tmp_path):
    write_tree(tmp_path, {"other/file": "named\n", "context/kept": "", "context/ignored": "",
                          "Other.dockerignore": "ignored\n", "Other": dockerfile(
                              "ARG GIVEN COPIED UNSET=default", "COPY . /context", "COPY --from=dockerfile file /",
                              "RUN (echo $GIVEN $COPIED $UNSET; ulimit -n; cat /file /etc/hosts; ls /context; "
                              "df -k /dev/shm) >/out", "FROM main", "RUN false")})
    build(engine, tmp_path / "context", "-f", tmp_path / "Other", "-t", "flags:1", "-t", "flags:2", "--target=main",
          "--build-arg=GIVEN=a=b", "--build-arg=COPIED", "--build-arg=UNSET", "--label=key=value",
          f"--build-context=dockerfile={tmp_path}/other", "--add-host=db:192.0.2.7", "--add-host=v6=[2001:db8::1]",
          "--add-host=gate:host-gateway", "--ulimit=nofile=777", "--shm-size=3m", "--provenance=false",
          "--iidfile", tmp_path / "id", "--metadata-file", tmp_path / "meta", env={"COPIED": "copied"})
    out = output_of(engine, "flags:2", "cat", "/out")
    assert out.startswith("a=b copied default\n777\nnamed\n")
    for pattern in (r"192\.0\.2\.7\s+db", r"2001:db8::1\s+v6", r"\d\s+gate", r"\nkept\n", r"\s3072\s"):
        assert re.search(pattern, out), out
    assert "ignored" not in out
    image = inspect(engine, "flags:1")
    assert image["Config"]["Labels"] == {"key": "value"}
    assert (tmp_path / "id").read_text() == image["Id"]
    assert "docker.io/library/flags:1" in json.loads((tmp_path / "meta").read_text())["image.name"]


def test_proxies_of_the_configuration_become_arguments(daemon, tmp_path):
    def variables(proxies, *flags):
        write_tree(tmp_path, {"config.json": json.dumps({"proxies": proxies}),
                              "Dockerfile": dockerfile("RUN env | grep -i _proxy= || true")})
        output = build(daemon, tmp_path, "--network=none", *flags, env={"DOCKER_CONFIG": str(tmp_path)})
        return dict(re.findall(r"^#\d+ [\d.]+ (\w+)=(.*)$", output, re.M))

    default = {"default": {"httpProxy": "http://proxy.test", "noProxy": "a.test"}}
    assert variables(default, "--build-arg=NO_PROXY=own", "--build-arg=no_proxy=own") == {
        "HTTP_PROXY": "http://proxy.test", "http_proxy": "http://proxy.test", "NO_PROXY": "own", "no_proxy": "own"}
    assert variables({**default, f"unix://{daemon.sock}": {"allProxy": "b"}}) == {"ALL_PROXY": "b", "all_proxy": "b"}


def test_plain_progress_and_the_cache(engine, tmp_path):
    step = r"RUN printf 'one\n\033[31mred\033[0m \033c\n10%%\r100%%\nopen'"
    write_tree(tmp_path, {"dockerfile": dockerfile(step)})
    output = build(engine, tmp_path, "--network=none")
    assert re.match(r"#1 \[internal\] load build definition from dockerfile\n", output), output
    assert re.findall(r"^#\d+ \d+\.\d{3} (.*)$", output, re.M) == ["one", r"red \x1bc", "100%", "open"]
    assert "\x1b" not in output and re.search(r"^#\d+ DONE \d+\.\ds\n\Z", output, re.M)
    for flags, cached in [([], True), (["--no-cache"], False), (["--no-cache-filter=main"], False)]:
        output = build(engine, tmp_path, "--network=none", *flags)
        assert any(name.startswith("RUN") for name in cached_steps(output)) == cached
    assert re.fullmatch(r"sha256:[0-9a-f]{64}\n", build(engine, tmp_path, "--network=none", "-q"))


def test_an_unknown_stage_in_the_cache_filter_is_a_warning(daemon, tmp_path):
    write_tree(tmp_path, {"Dockerfile": "FROM scratch AS main\nLABEL a=b\n"})
    output = build(daemon, tmp_path, "--no-cache-filter=Main,mian")
    assert set(re.findall(r'--no-cache-filter is ignored for "(\w+)"', output)) == {"mian"}


def test_a_failure_shows_the_output_and_the_lines(engine, tmp_path):
    write_tree(tmp_path, {"Dockerfile": dockerfile("RUN seq 20; \\", "  exit 3", "# after"), "id": "stale"})
    output = build(engine, tmp_path, "--network=none", "--iidfile", tmp_path / "id", fails=True)
    tail = output.partition("------\n > ")[2]
    assert re.findall(r"^\d\.\d{3} (\d+)$", tail, re.M) == [str(n) for n in range(1, 21)][-LIMIT_CLIENT_LOG_TAIL:]
    assert "Dockerfile:3\n" in tail and "   3 | >>> RUN seq 20; \\\n   4 | >>>   exit 3\n   5 |     # after\n" in tail
    assert re.search(r"^ERROR: failed to build: failed to solve: process .* exit code: 3\n\Z", tail, re.M)
    assert not (tmp_path / "id").exists()


def test_progress_on_a_terminal(engine, tmp_path):
    write_tree(tmp_path, {"Dockerfile": dockerfile(r"RUN printf '\033]0;title\007\033[2Jwaiting'; sleep 1000")})
    ours, theirs = pty.openpty()
    fcntl.ioctl(ours, termios.TIOCSWINSZ, struct.pack("4H", 6, 60, 0, 0))
    seen = b""
    with buildlib.start(engine, "shoal", "build", "--network=none", tmp_path, stderr=theirs,
                        env={"BUILDKIT_PROGRESS": "auto", "TMPDIR": str(tmp_path)}) as client:
        os.close(theirs)
        while b"=> => # waiting" not in seen:
            seen += os.read(ours, 65536)
        client.send_signal(signal.SIGINT)
        running = seen
        while b"ERROR: failed to build: Canceled" not in seen:
            seen += os.read(ours, 65536)
        assert client.wait(60) == 130
    os.close(ours)
    assert b"[+] Building " in running and re.search(rb" => CANCELED \[(main )?2/2\] RUN", seen)
    assert b"\x1b]" not in seen and b"\x1b[2J" not in seen
    assert max(frame.count(b"\n") for frame in running.split(b"\x1b[?25l")) == 5
    assert os.listdir(tmp_path) == ["Dockerfile"]


def test_a_daemon_that_dies_is_reported(daemon, tmp_path):
    write_tree(tmp_path, {"Dockerfile": dockerfile("RUN echo started; sleep 1000")})
    with buildlib.start(daemon, "shoal", "build", "--network=none", tmp_path) as client:
        assert any(line.endswith(b" started\n") for line in client.stdout)
        kill(daemon)
        output = client.communicate(timeout=60)[0].decode()
    daemon.start()
    assert client.returncode == 1 and f"lost the connection to the daemon at unix://{daemon.sock}" in output


def test_standard_input(engine, tmp_path):
    text = dockerfile("COPY file /")
    write_tree(tmp_path, {"file": "local"})
    build(engine, tmp_path, "-f", "-", "-t", "piped", data=text.encode())
    assert output_of(engine, "piped", "cat", "/file") == "local"
    for mode in ("w", "w:gz"):
        build(engine, "-", "-f", "sub/Own", "-t", "piped", data=archive_of({"sub/Own": text, "file": mode}, mode))
        assert output_of(engine, "piped", "cat", "/file") == mode
    assert "not found" in build(engine, "-", data=text.encode(), cwd=tmp_path, fails=True)


def test_secrets_and_ssh_agents(engine, tmp_path):
    write_tree(tmp_path, {"secret": "s" * LIMIT_CLIENT_SECRET})
    image = build_image(engine, tmp_path / "context", {"Dockerfile": dockerfile(
        "RUN --mount=type=secret,id=file --mount=type=secret,id=env --mount=type=secret,id=BARE "
        "--mount=type=secret,id=HOME cd /run/secrets && (wc -c <file; cat env BARE; ls HOME 2>&1; true) >/out")},
        "--network=none", f"--secret=id=file,src={tmp_path}/secret", "--secret=id=env,env=A", "--secret=id=BARE",
        env={"A": "a", "BARE": "b"})
    assert re.match(f"{LIMIT_CLIENT_SECRET}\nabls: HOME: No such", output_of(engine, image, "cat", "/out"))
    write_tree(tmp_path, {"Dockerfile": dockerfile("RUN --mount=type=ssh,required test -S $SSH_AUTH_SOCK")})
    assert "default" in build(engine, tmp_path, "--network=none", fails=True).splitlines()[-1]
    with socket.socket(socket.AF_UNIX) as agent:
        agent.bind(str(tmp_path / "agent"))
        agent.listen()
        build(engine, tmp_path, "--network=none", "--ssh=default", env={"SSH_AUTH_SOCK": str(tmp_path / "agent")})


def test_outputs(engine, tmp_path):
    context = write_tree(tmp_path / "context", {"Dockerfile": "FROM scratch\nCOPY dir /dir\n", "dir/file": "text"})
    build(engine, context, "-o", tmp_path / "new/out", "-o", f"type=tar,dest={tmp_path}/out.tar", "--load", "-t", "all")
    assert (tmp_path / "new/out/dir/file").read_text() == "text" and inspect(engine, "all")
    with buildlib.start(engine, "shoal", "build", "-qo", "-", context, stderr=None) as client:
        piped = client.stdout.read()
    for data in (piped, (tmp_path / "out.tar").read_bytes()):
        with tarfile.open(fileobj=io.BytesIO(data)) as archive:
            assert archive.extractfile("dir/file").read() == b"text"
    assert "exporting" not in build(engine, context, "-o", "type=cacheonly")
    (context / "dir/file").unlink()
    (context / "dir").rmdir()
    build(engine, context, "-o", f"type=tar,dest={tmp_path}/out.tar", fails=True)
    assert sorted(os.listdir(tmp_path)) == ["context", "new", "out.tar"]
    assert (tmp_path / "out.tar").read_bytes() == data


def test_push_and_pull_with_credentials(daemon, tmp_path):
    registrylib.needs("docker-registry")
    neighbour = Neighbour(daemon)
    with neighbour.ends:
        registry = registrylib.Registry(neighbour, tmp_path / "registry", auth=registrylib.htpasswd(tmp_path))
        name = f"{registry.name}/pushed"
        context = write_tree(tmp_path / "context", {"Dockerfile": dockerfile("COPY Dockerfile /")})
        build(daemon, context, "--push", "-t", name, fails=True)
        command(daemon, "shoal", "login", "-u", registrylib.USER, "--password-stdin", registry.name,
                data=registrylib.PASSWORD.encode())
        build(daemon, context, "--push", "-t", name, "--cache-to=type=inline")
        daemon.docker("rmi", name)
        command(daemon, "shoal", "builder", "prune", "-af")
        assert "COPY Dockerfile /" in cached_steps(build(daemon, context, "--cache-from", name))
        build(daemon, "-", "--pull", data=f"FROM {name}\nCOPY . /empty".encode())


@pytest.mark.peers
def test_a_daemon_that_would_not_push_is_refused(dockerd, tmp_path):
    assert "cannot push during a build" in build(dockerd, tmp_path, "--push", "-t", "127.0.0.1:9/x", fails=True)


def test_annotations_reach_an_oci_archive(daemon, tmp_path):
    write_tree(tmp_path, {"Dockerfile": "FROM scratch\nCOPY Dockerfile /\n"})
    build(daemon, tmp_path, "-o", f"type=oci,dest={tmp_path}/oci.tar", "--annotation=a=b:c",
          "--annotation=manifest,manifest-descriptor:both=1")
    with tarfile.open(tmp_path / "oci.tar") as archive:
        descriptor = json.load(archive.extractfile("index.json"))["manifests"][0]
        manifest = json.load(archive.extractfile("blobs/" + descriptor["digest"].replace(":", "/")))
    assert manifest["annotations"] == {"a": "b:c", "both": "1"} and descriptor["annotations"]["both"] == "1"


def test_disk_usage_and_prune(daemon, tmp_path):
    def shoal(*args, **options):
        return command(daemon, "shoal", *args, **options)

    def fill():
        write_tree(tmp_path, {"Dockerfile": dockerfile("RUN head -c 5000000 /dev/urandom >/big")})
        build(daemon, tmp_path, "--network=none", "-o", "type=cacheonly")

    def listed():
        return re.search(r"^\w+ +true +5(\.\d+)?MB .* ago +\S", shoal("builder", "du"), re.M)

    fill()
    assert listed() and re.search(r"^Total: +\d", shoal("builder", "du"), re.M)
    assert re.search(r"^Build Cache +[1-9]\d* +\d+ +[\d.]+MB", shoal("system", "df"), re.M)
    assert re.search(r"Build cache usage: [\d.]+MB\n\nCACHE ID.*\n\w+ ", shoal("system", "df", "-v"))
    assert "cancelled" in shoal("builder", "prune", data=b"n\n", fails=True)
    assert "value is unknown: use regular" in shoal("builder", "prune", "-f", "--filter=type=nosuch")
    assert "unknown" not in shoal("builder", "prune", "-f", "--filter=type=exec.cachemount")
    shoal("builder", "prune", "-f", "--filter=until=1h")
    shoal("builder", "prune", "-f", "--keep-storage=1g")
    shoal("system", "prune", "-f", "--filter=label=other")
    assert listed()
    assert re.search(r"Total reclaimed space: [\d.]+MB", shoal("builder", "prune", "-f")) and not listed()
    fill()
    assert "Deleted build cache objects:" in shoal("system", "prune", "-f") and not listed()


@pytest.mark.parametrize("flags,text", [
    ("-f missing", "failed to read dockerfile: open missing: no such file"),
    ("-f large", "large is larger than 16 MiB"),
    ("--build-context a=missing", 'unable to prepare context: path "missing" not found'),
    ("--build-context a=oci-layout://x", "oci-layout:// is not supported"),
    ("--secret id=a,src=secret", "a is larger than 500 KiB"),
    ("--secret id=a,source=missing", "cannot read missing"),
    ("--secret id=a,colour=red", "it must be id=NAME"),
    ("--ssh default", "SSH_AUTH_SOCK is not set"),
    ("--ssh default=secret", "key files are not supported"),
    ("--add-host a:b", "invalid host a:b"),
    ("--cache-to type=local,src=x", "the type local needs dest=DIRECTORY"),
    ("--cache-from type=local,dest=x", "the type local needs src=DIRECTORY"),
    ("-o type=local", "needs dest=DIRECTORY"),
    ("-o type=oci,dest=x,tar=false", "tar=false is not supported"),
    ("-o type=zip", "the type must be local, tar"),
    ("-o - -o type=oci", "another output has the same destination"),
    ("-o x --iidfile y", "--iidfile needs an output that is an image"),
    ("--push", "tag is needed when pushing"),
    ("-t UPPER", "lowercase"),
    ("--annotation layer:a=b", "invalid annotation"),
    ("--sbom true", "--sbom is not supported"),
    ("--progress tty", "needs a terminal"),
    ("--progress rawjson", "rawjson is not supported"),
])
def test_mistakes_are_named(daemon, tmp_path, flags, text):
    write_tree(tmp_path, {"Dockerfile": "FROM scratch\n", "large": "", "secret": ""})
    os.truncate(tmp_path / "large", LIMIT_CLIENT_DOCKERFILE + 1)
    os.truncate(tmp_path / "secret", LIMIT_CLIENT_SECRET + 1)
    assert text in build(daemon, ".", *flags.split(), cwd=tmp_path, fails=True)
    assert sorted(os.listdir(tmp_path)) == ["Dockerfile", "large", "secret"]


def test_a_build_over_ssh(daemon, tmp_path):
    relay = f"#!/bin/sh\nexec {BUILD}/bin/shoal -H unix://{daemon.sock} system dial-stdio\n"
    write_tree(tmp_path, {"bin/ssh": relay, "Dockerfile": dockerfile("COPY Dockerfile /")})
    command(daemon, "shoal", "-H", "ssh://mock", "build", "-t", "relayed", tmp_path, env={"PATH": f"{tmp_path}/bin"})
    assert inspect(daemon, "relayed")
