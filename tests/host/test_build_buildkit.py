"""BuildKit's protocol as buildx and Compose speak it: build, bake, the builder's commands, and clients that leave."""

import contextlib
import json
import os
import re
import select
import signal
import socket
import socketserver
import tarfile
import threading
import uuid
from pathlib import Path

import apilib
import needs
import outside
import pytest
from buildlib import build, command, inspect, output_of, start, write_tree
from enginelib import IMAGE
from waiting import wait_for

pytestmark = needs.ENGINE

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
SETTINGS = bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])


@pytest.fixture(params=[pytest.param(name, marks=pytest.mark.peers) for name in ("buildx", "buildx-newest")])
def client(request):
    return request.param


@pytest.fixture
def unique():
    return uuid.uuid4().hex


def read_head(reader):
    head = b""
    while not head.endswith(b"\r\n\r\n"):
        line = reader.readline()
        assert line, head
        head += line
    return head.decode()


def post(daemon, path, *headers, early=b""):
    """Returns the head of the response, and a reader for what follows."""
    with socket.socket(socket.AF_UNIX) as s:
        s.settimeout(30)
        s.connect(str(daemon.sock))
        s.sendall("\r\n".join([f"POST {path} HTTP/1.1", "Host: ", "Content-Length: 0", *headers, "\r\n"]).encode()
                  + early)
        reader = s.makefile("rb")
    return read_head(reader), reader


def test_connections_are_upgraded_to_http2(daemon):
    upgrade = ("Connection: Upgrade", "Upgrade: h2c")
    head, reader = post(daemon, "/grpc", *upgrade, early=PREFACE + SETTINGS)
    with reader:
        assert head.startswith("HTTP/1.1 101") and "Upgrade: h2c\r\n" in head
        assert reader.read(9)[3] == SETTINGS[3]
    head, reader = post(daemon, "/v1.41/session", *upgrade, "X-Docker-Expose-Session-Uuid: one")
    with reader:
        assert head.startswith("HTTP/1.1 101") and reader.read(len(PREFACE)) == PREFACE


@pytest.mark.parametrize("path, headers", [
    ("/grpc", []), ("/grpc", ["Connection: Upgrade", "Upgrade: websocket"]),
    ("/session", ["Connection: Upgrade", "Upgrade: h2c"])])
def test_an_incomplete_upgrade_is_refused(daemon, path, headers):
    head, reader = post(daemon, path, *headers)
    reader.close()
    assert head.startswith("HTTP/1.1 400")


def test_a_client_that_does_not_speak_http2_is_disconnected(daemon):
    _, reader = post(daemon, "/grpc", "Connection: Upgrade", "Upgrade: h2c", early=b"x" * 100)
    with reader:
        reader.read()


def test_the_builder_is_listed(daemon, client):
    assert re.search(r"default +running +\S+ +linux/", command(daemon, client, "buildx", "ls"))
    assert "worker.snapshotter" in command(daemon, client, "buildx", "inspect")


def test_the_image_id_is_reported(daemon, client, tmp_path, unique):
    context = write_tree(tmp_path / "app", {"Dockerfile": f"FROM {IMAGE}\nCOPY id /\n", "id": unique})
    quiet = build(daemon, context, "-q", client=client, env={"BUILDKIT_PROGRESS": "auto"}).strip()
    assert output_of(daemon, quiet, "cat", "/id") == unique
    build(daemon, context, "-t", "reported", "--iidfile", tmp_path / "iid", "--metadata-file", tmp_path / "meta",
          client=client)
    metadata = json.loads((tmp_path / "meta").read_text())
    assert quiet == (tmp_path / "iid").read_text() == inspect(daemon, "reported")["Id"]
    assert metadata["image.name"].startswith("docker.io/library/reported") and metadata["containerimage.digest"]


def test_options_reach_the_build(daemon, client, tmp_path, unique):
    write_tree(tmp_path, {"app/other": f"FROM {IMAGE} AS wanted\nARG A\nCOPY --from=extra file /\n"
                                       "RUN --mount=type=secret,id=s { echo $A; hostname; ulimit -n; cat /file "
                                       "/run/secrets/s; grep -c 'named$' /etc/hosts; } >/out\nFROM absent\n",
                          "extra/file": "extra\n", "secret": "secret\n"})
    build(daemon, tmp_path / "app", "-t", "options", "-f", tmp_path / "app/other", "--target", "wanted",
          "--build-arg", f"A={unique}", "--build-arg", "BUILDKIT_SANDBOX_HOSTNAME=box", "--label", "l=a,b",
          "--build-context", f"extra={tmp_path}/extra", "--secret", f"id=s,src={tmp_path}/secret",
          "--ulimit", "nofile=777:777", "--add-host", "named:host-gateway", client=client)
    assert output_of(daemon, "options", "cat", "/out").split() == [unique, "box", "777", "extra", "secret", "1"]
    assert inspect(daemon, "options")["Config"]["Labels"]["l"] == "a,b"


def test_standard_input_holds_the_dockerfile_or_the_context(daemon, client, tmp_path, unique):
    dockerfile = f"FROM {IMAGE}\nCOPY id /\n"
    context = write_tree(tmp_path / "app", {"Dockerfile": dockerfile, "id": unique, "large": bytes(3 << 20)})
    with tarfile.open(tmp_path / "app.tar", "w", format=tarfile.GNU_FORMAT) as archive:
        archive.add(context, ".")
    build(daemon, "-", "-t", "archive", data=(tmp_path / "app.tar").read_bytes(), client=client)
    build(daemon, context, "-t", "file", "-f", "-", data=dockerfile.encode(), client=client)
    build(daemon, "-", "-t", "alone", data=f"FROM {IMAGE}\nRUN echo {unique} >/id\n".encode(), client=client)
    assert [output_of(daemon, image, "cat", "/id") for image in ("archive", "file", "alone")] == [unique] * 3


def test_a_url_holds_the_context(daemon, client, tmp_path, unique):
    context = write_tree(tmp_path / "app", {"Dockerfile": f"FROM {IMAGE}\nCOPY id /\n", "id": unique})
    with tarfile.open(tmp_path / "app.tar", "w") as archive:
        archive.add(context, ".")
    server = daemon.docker("run", "-d", "--network", "host", "-v", f"{tmp_path}:/www:ro", IMAGE, "sh", "-c",
                           "httpd -p 127.0.0.1:8080 -h /www && echo ready && exec sleep 1000")
    try:
        wait_for("the server listens", lambda: daemon.docker("logs", server))
        build(daemon, "http://127.0.0.1:8080/app.tar", "-t", "url", client=client)
        # buildx downloads these itself, through LLB.
        assert "raw LLB" in build(daemon, context, "-f", "http://127.0.0.1:8080/app/Dockerfile", client=client,
                                  fails=True)
        assert "raw LLB" in command(daemon, client, "buildx", "bake", "http://127.0.0.1:8080/app.tar", fails=True)
    finally:
        daemon.docker("rm", "-f", server)
    assert output_of(daemon, "url", "cat", "/id") == unique


@pytest.mark.peers
def test_a_policy_file_is_not_ignored(daemon, tmp_path):
    write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE}\n", "Dockerfile.rego": "package docker\n"})
    assert "source policies" in build(daemon, tmp_path, client="buildx-newest", fails=True)
    build(daemon, tmp_path, "--policy", "disabled=true", client="buildx-newest")


@pytest.mark.peers
def test_a_policy_for_a_remote_context_is_not_ignored(daemon, tmp_path):
    context = write_tree(tmp_path / "app", {"Dockerfile": f"FROM {IMAGE}\n", "own.rego": "package docker\n"})

    def build_archive(*flags, **options):
        with tarfile.open(tmp_path / "app.tar", "w", format=tarfile.GNU_FORMAT) as archive:
            archive.add(context, ".")
        return build(daemon, "-", *flags, data=(tmp_path / "app.tar").read_bytes(), client="buildx-newest", cwd=context,
                     **options)

    build_archive()
    assert "source policies" in build_archive("--policy", "filename=cwd://own.rego", fails=True)
    (context / "own.rego").rename(context / "Dockerfile.rego")
    assert "source policies" in build_archive(fails=True)
    build_archive("--policy", "disabled=true")


def test_outputs_go_to_their_own_destinations(daemon, client, tmp_path, unique):
    context = write_tree(tmp_path / "app", {"Dockerfile": "FROM scratch\nCOPY id large /\n", "id": unique,
                                            "large": bytes(9 << 20)})
    build(daemon, context, "-o", f"type=local,dest={tmp_path}/dir", "-o", f"type=tar,dest={tmp_path}/files.tar",
          client=client)
    assert (tmp_path / "dir/id").read_text() == unique
    with tarfile.open(tmp_path / "files.tar") as archive:
        assert archive.getmember("large").size == 9 << 20


def test_a_failure_shows_its_line_and_its_output(daemon, client, tmp_path):
    padding = "# A Dockerfile of this size does not fit in a header.\n" * 2000
    write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE}\n{padding}RUN printf 'caf\\351 why' >&2; exit 3\n"})
    output = build(daemon, tmp_path, client=client, fails=True)
    assert "Dockerfile:2002" in output and re.search(r"2002 \| >>> RUN printf", output), output
    assert "did not complete successfully: exit code: 3" in output and re.search(r"\d caf. why", output), output


@pytest.mark.parametrize("flags, named", [
    (["--build-arg", "BUILDKIT_SYNTAX=example/frontend"], "example/frontend"),
    (["--provenance=true"], "Attestations are not supported"), (["--print=outline"], "frontend.outline")])
def test_missing_features_are_named(daemon, client, tmp_path, flags, named):
    write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE}\n"})
    assert named in build(daemon, tmp_path, *flags, client=client, fails=True, env={"BUILDX_EXPERIMENTAL": "1"})


@pytest.mark.parametrize("platforms", [[], ["linux/amd64", "linux/arm64"]])
def test_bake_passes_one_target_to_another(daemon, client, tmp_path, unique, platforms):
    targets = {"base": {"dockerfile": "base", "platforms": platforms},
               **{name: {"contexts": {"parent": "target:base"}, "platforms": platforms, "output": [f"out/{name}"]}
                  for name in ("a", "b")}}
    write_tree(tmp_path, {"base": "FROM scratch\nARG TARGETARCH\nENV ARCH=$TARGETARCH\nCOPY id /base-$ARCH\n",
                          "Dockerfile": "FROM parent\nCOPY id /env-$ARCH\n", "id": unique,
                          "docker-bake.json": json.dumps({"target": targets})})
    assert "error" not in command(daemon, client, "buildx", "bake", "a", "b", cwd=tmp_path)
    directories = [f"b/{platform.replace('/', '_')}" for platform in platforms] or ["a"]
    for directory, platform in zip(directories, platforms or [inspect(daemon, IMAGE)["Architecture"]]):
        architecture = platform.split("/")[-1]
        found = {path.name: path.read_text() for path in (tmp_path / "out" / directory).iterdir()}
        assert found == {f"base-{architecture}": unique, f"env-{architecture}": unique}


@pytest.mark.peers
def test_a_session_is_tunneled_through_the_control_connection(daemon, tmp_path, unique):
    """The remote driver speaks plain gRPC, here to a socket that leads to POST /grpc."""
    context = write_tree(tmp_path / "app", {"Dockerfile": "FROM scratch\nCOPY . /\n", "id": unique,
                                            "large": os.urandom(5 << 20)})

    class Upgrader(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.socket(socket.AF_UNIX) as s, contextlib.suppress(ConnectionError):
                s.connect(str(daemon.sock))
                s.sendall(b"POST /grpc HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n")
                read_head(s.makefile("rb", 0))
                while data := (source := select.select([s, self.request], [], [])[0][0]).recv(1 << 16):
                    (self.request if source is s else s).sendall(data)

    with socketserver.ThreadingUnixStreamServer(str(tmp_path / "grpc"), Upgrader) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            command(daemon, "buildx", "buildx", "create", "--name", "remote", "--driver", "remote",
                    f"unix://{tmp_path}/grpc")
            build(daemon, context, "--builder", "remote", "-o", tmp_path / "out", client="buildx")
            command(daemon, "buildx", "buildx", "rm", "remote")
        finally:
            server.shutdown()
    assert (tmp_path / "out/large").read_bytes() == (context / "large").read_bytes()


def test_a_warning_is_shown(daemon, client, tmp_path):
    write_tree(tmp_path, {"Dockerfile": "FROM scratch\nENV A=1 \\\n\n  B=2\n"})
    assert "NoEmptyContinuation" in build(daemon, tmp_path, client=client)


def test_a_failing_target_stops_the_others(daemon, client, tmp_path):
    write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE} AS slow\nRUN sleep 1000\nFROM {IMAGE} AS bad\nRUN exit 7\n",
                          "docker-bake.json": json.dumps({"target": {t: {"target": t} for t in ("slow", "bad")}})})
    assert "exit code: 7" in command(daemon, client, "buildx", "bake", "slow", "bad", cwd=tmp_path, fails=True)


def write_project(directory, text):
    services = {name: {"build": {"context": ".", "args": {"NAME": name}}, "command": "cat /out", "network_mode": "none"}
                for name in ("web", "db")}
    write_tree(directory, {"Dockerfile": f"FROM {IMAGE}\nARG NAME\nCOPY id /\nRUN echo $NAME-$(cat /id) >/out\n",
                           "id": text, "compose.yaml": json.dumps({"name": "shop", "services": services})})


def test_compose_builds_and_recreates_its_services(daemon, client, tmp_path, unique):
    write_project(tmp_path, "old")

    def compose(*args):
        return command(daemon, client, "compose", *args, cwd=tmp_path)

    try:
        compose("build")
        assert output_of(daemon, "shop-db", "cat", "/out") == "db-old"
        assert "web-old" in compose("up")
        write_tree(tmp_path, {"id": unique})
        output = compose("up", "--build")
        assert f"web-{unique}" in output and f"db-{unique}" in output
        assert "Recreate" not in compose("up", "--build")
    finally:
        compose("down")


def test_the_cache_is_listed_and_pruned(daemon, client, tmp_path, unique):
    write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE}\nRUN echo {unique} >/id\n"})
    build(daemon, tmp_path, "-o", "type=cacheonly", client=client)

    def listed():
        return unique in command(daemon, client, "buildx", "du", "--verbose")

    assert listed()
    command(daemon, client, "buildx", "prune", "-f", "--filter", "until=1h")
    command(daemon, client, "buildx", "prune", "-f", "--filter", "type=exec.cachemount")
    assert listed()
    assert unique in command(daemon, client, "builder", "prune", "-f", "--verbose")
    assert not listed()


@pytest.mark.peers
def test_buildx_prunes_to_a_size(daemon, tmp_path, unique):
    def prune(limit):
        return command(daemon, "buildx-newest", "builder", "prune", "-f", "--verbose", limit)

    write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE}\nRUN echo {unique} >/id\n"})
    build(daemon, tmp_path, "-o", "type=cacheonly")
    assert unique not in prune("--min-free-space=1") + prune("--max-used-space=1TB")
    assert unique in prune("--max-used-space=1")


@pytest.mark.parametrize("how", ["interrupted", "killed", "daemon stops"])
def test_a_build_ends_with_its_client_or_the_daemon(daemon, client, tmp_path, unique, how):
    write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE}\nRUN echo started-$((1+1)); sleep 1000; : {unique}\n"})

    def running():
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if unique.encode() in Path(f"/proc/{pid}/cmdline").read_bytes():
                    return True
        return False

    with start(daemon, client, "build", tmp_path, start_new_session=True) as process:
        try:
            assert any(b"started-2" in line for line in process.stdout) and running()
            if how == "daemon stops":
                daemon.stop()
                daemon.start()
            else:
                os.killpg(process.pid, signal.SIGINT if how == "interrupted" else signal.SIGKILL)
            output = process.communicate(timeout=60)[0].decode()
        finally:
            process.kill()
    assert process.returncode != 0
    assert {"interrupted": "CANCELED", "killed": "", "daemon stops": "shutting down"}[how] in output, output
    wait_for("the step has ended", lambda: not running())


def progress(output):
    """Returns the steps of a plain progress display with their lines, without digests, sizes and times."""
    steps = {}
    for number, line in re.findall(r"^#(\d+) (.*)$", output, re.M):
        line = re.sub(r"@?sha256:\w+|:latest| ?\b[\d.]+(s|B|kB)\b|^\d+\.\d+ ", "", line)
        if line == "DONE":  # BuildKit may also show it before a transfer, once it has the step's cache key.
            steps[number].pop(line, None)
        if line.endswith(" done") or not line.startswith(("...", "transferring", "exporting l", "writing", "naming")):
            steps.setdefault(number, {})[line] = None
    return {next(iter(lines)): list(lines)[1:] for lines in steps.values()}


@pytest.mark.peers
def test_progress_looks_like_dockers(daemon, tmp_path, unique):
    context = write_tree(tmp_path / "app", {"id": unique, "Dockerfile": (
        f"FROM {IMAGE} AS first\nWORKDIR /{unique}\nCOPY id .\nRUN echo hello\n"
        f"FROM scratch\nENV A=1\nCOPY --from=first /{unique} /\n")})
    (tmp_path / "docker").mkdir()
    dockerd = apilib.Dockerd(tmp_path / "docker", outside.docker_26())
    dockerd.start()
    try:
        daemon.docker("save", "-o", str(tmp_path / "base.tar"), IMAGE)
        dockerd.docker("load", "-i", str(tmp_path / "base.tar"))
        for _ in ("cold", "cached"):
            ours, theirs = (progress(build(d, context, "-t", "shown", client="buildx")) for d in (daemon, dockerd))
            assert ours.keys() == theirs.keys()
            for name in ours:
                assert "FROM" in name or ours[name] == theirs[name], name
    finally:
        dockerd.close()
