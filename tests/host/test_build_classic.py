"""POST /build, with the docker CLI without buildx, the SDKs and Compose."""

import base64
import http.client
import io
import json
import re
import shutil
import socket
import subprocess
import tarfile
import urllib.parse
import uuid
from pathlib import Path

import cgrouplib
import needs
import outside
import pytest
from buildlib import build, cached_steps, client_environment, command, inspect, output_of, write_tree
from enginelib import IMAGE, Daemon, docker_sdk
from registrylib import PASSWORD, USER, Host, Registry, htpasswd, make_image
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.slow]

LIMIT_CLASSIC_QUIET_OUTPUT = 1 << 20
LIMIT_CLASSIC_UPLOAD_MS = 10000
APP = {"Dockerfile": f"FROM {IMAGE}\nARG WORD=none\nCOPY file /\nRUN echo $WORD | tee -a /file\n", "file": "text\n"}


def tar_of(files, compression=""):
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode=f"w:{compression}") as archive:
        for name, text in files.items():
            member = tarfile.TarInfo(name)
            member.size, member.uid = len(text), 1000
            archive.addfile(member, io.BytesIO(text.encode()))
    return data.getvalue()


def steps(*lines):
    return tar_of({"Dockerfile": "\n".join([f"FROM {IMAGE}", *lines, ""])})


def request(daemon, body, headers=None, **query):
    """Sends POST /build, and returns the connection."""
    connection = http.client.HTTPConnection("localhost", timeout=60)
    connection.sock = socket.socket(socket.AF_UNIX)
    connection.sock.settimeout(60)
    connection.sock.connect(str(daemon.sock))
    connection.request("POST", f"/build?{urllib.parse.urlencode(query, doseq=True)}", body, headers or {})
    return connection


def post(daemon, body, **query):
    """Returns the status and the messages of a build."""
    with request(daemon, body, **query).getresponse() as response:
        return response.status, [json.loads(line) for line in response]


def text_of(messages):
    return "".join(message.get("stream", "") for message in messages)


def is_running(marker):
    return subprocess.run(["pgrep", "-f", f"sleep 600; echo {marker}"], capture_output=True).returncode == 0


def test_the_docker_cli(daemon, tmp_path):
    context = write_tree(tmp_path / "context", APP)
    flags = ["-t", "app", "-t", "example.com/app:2", "--build-arg", "WORD=one", "--build-arg", "UNSET",
             "--label", "a=b", "--iidfile", tmp_path / "id"]
    output = build(daemon, context, *flags, client="classic")
    image = inspect(daemon, "app")
    assert re.sub(r"> [0-9a-f]{12}\n", "> ID\n", output[output.index("Step 1/"):]).splitlines() == [
        f"Step 1/5 : FROM {IMAGE}", " ---> ID", "Step 2/5 : ARG WORD=none", " ---> ID",
        "Step 3/5 : COPY file /", " ---> ID", "Step 4/5 : RUN echo $WORD | tee -a /file", "one", " ---> ID",
        "Step 5/5 : LABEL a=b", " ---> ID", f"Successfully built {image['Id'][7:19]}",
        "Successfully tagged app:latest", "Successfully tagged example.com/app:2"]
    assert (tmp_path / "id").read_text() == image["Id"] and image["Config"]["Labels"] == {"a": "b"}
    assert output_of(daemon, "example.com/app:2", "cat", "/file") == "text\none"
    assert len(cached_steps(build(daemon, context, *flags, client="classic"))) >= 2
    assert build(daemon, context, "-q", *flags, client="classic").splitlines()[-1] == image["Id"]
    assert cached_steps(build(daemon, context, "--no-cache", "--compress", client="classic")) == set()
    assert daemon.docker("ps", "-aq") == ""


def test_dockerfiles_from_elsewhere_and_ignore_files(daemon, tmp_path):
    text = f"FROM {IMAGE} AS first\nCOPY . /c\nFROM first\nRUN false\n"
    context = write_tree(tmp_path, {"sub/Other": text, "kept": "", "ignored": "",
                                    ".dockerignore": "\ufeffignored\r\nsub\r\n.dockerignore\r\n"})
    for name, data in ((context / "sub/Other", None), ("-", text.encode())):
        build(daemon, context, "-f", name, "--target", "first", "-t", "other", client="classic", data=data)
        assert output_of(daemon, "other", "find", "/c", "-type", "f") == "/c/kept"


def test_a_failed_command_sets_the_exit_code(daemon, tmp_path):
    write_tree(tmp_path, {"Dockerfile": f'FROM {IMAGE}\nRUN echo "why" >&2; exit 42\n'})
    for flags in ([], ["-q"]):
        done = subprocess.run(["docker", "build", *flags, tmp_path], env=client_environment(daemon, "classic"),
                              capture_output=True, text=True, timeout=60, check=False)
        assert done.returncode == 42 and "\x1b[91mwhy\n\x1b[0m" in done.stdout + done.stderr
        assert """The command '/bin/sh -c echo "why" >&2; exit 42' returned a non-zero code: 42\n""" in done.stderr


def test_the_python_sdk(daemon, tmp_path):
    images = daemon.client().images
    image, log = images.build(path=str(write_tree(tmp_path, APP)), tag="sdk", buildargs={"WORD": "two"}, gzip=True)
    assert image.tags == ["sdk:latest"] and {"aux": {"ID": image.id}} in list(log)
    assert images.build(path=str(tmp_path), buildargs={"WORD": "two"}, quiet=True)[0].id == image.id
    assert images.build(fileobj=io.BytesIO(f"FROM {IMAGE}\nENV A=1".encode()), rm=True, forcerm=True)[0].id
    for text, reason in ((f"FROM {IMAGE}\nRUN exit 3", "non-zero code: 3"), (f"FROM {IMAGE}\nCOPY x /", "not found"),
                         ("FROM 127.0.0.1:9/missing", "127.0.0.1:9")):
        with pytest.raises(docker_sdk.errors.BuildError, match=reason):
            images.build(fileobj=io.BytesIO(text.encode()))
    with pytest.raises(docker_sdk.errors.APIError, match="400 .*unknown instruction"):
        images.build(fileobj=io.BytesIO(f"FROM {IMAGE}\nRUM true".encode()))


def test_files_of_the_context_belong_to_root(daemon):
    post(daemon, tar_of(APP), t="owners")
    assert output_of(daemon, "owners", "stat", "-c", "%u", "/file") == "0"


def test_settings_of_the_steps(daemon):
    script = "RUN grep added /etc/hosts; ulimit -Sn; ulimit -Hn; df -k /dev/shm; grep Cpus_allowed_l /proc/self/status"
    status, messages = post(daemon, steps(script, "RUN echo links $(ls /sys/class/net) >/a", "RUN cat /a >/b; cat /b"),
                            extrahosts=["added:10.1.2.3", "added6:fd00::1"], shmsize=3 << 20, cpusetcpus="0",
                            ulimits='[{"Name":"nofile","Soft":123,"Hard":456}]', networkmode="none",
                            memswap=-1, squash=1, t="settings")
    for expected in (r"10\.1\.2\.3\s+added\n", r"fd00::1\s+added6\n", r"123\n456\n", r" 3072 ", r"list:\s0\n",
                     r"\nlinks lo\n"):
        assert status == 200 and re.search(expected, text_of(messages)), messages
    assert len(inspect(daemon, "settings")["RootFS"]["Layers"]) == len(inspect(daemon, IMAGE)["RootFS"]["Layers"]) + 1


def test_resource_limits_of_the_steps(daemon):
    marker, parent = uuid.uuid4().hex, f"{daemon.cgroup}/parent"
    connection = request(daemon, steps(f"RUN sleep 600; echo {marker}"), cgroupparent=parent, memory=64 << 20,
                         memswap=96 << 20, cpushares=512, cpuperiod=50000, cpuquota=40000, cpusetmems="0")
    try:
        wait_for("the step runs", lambda: is_running(marker))
        group, = {f"{parent}/{found.name}" for found in cgrouplib.find(f"{parent}/*")}
        assert [int(cgrouplib.read(group, name)) for name in ("memory", "period", "quota")] == [64 << 20, 50000, 40000]
        assert cgrouplib.read(group, "shares") in cgrouplib.shares_shown(512)
        assert not cgrouplib.file(group, "swap").exists() or int(cgrouplib.read(group, "swap")) == 96 << 20
    finally:
        connection.close()
        wait_for("the step has ended", lambda: not cgrouplib.find(f"{parent}/*"))
        cgrouplib.remove(parent)
    # Every step may use node 0, so only a node that the host lacks shows that the parameter arrives.
    assert "1023" in post(daemon, steps(f"RUN echo {marker}"), cpusetmems="1023")[1][-1]["error"]


@pytest.mark.parametrize("compression", ["gz", "bz2", "xz"])
def test_compressed_contexts(daemon, compression):
    assert "Successfully built" in text_of(post(daemon, iter([tar_of(APP, compression)]))[1])


@pytest.mark.parametrize("query, status, words", [
    ({"t": "Upper"}, 400, "lowercase"), ({"t": "a,b"}, 400, "invalid reference"),
    ({"t": "a@sha256:" + "0" * 64}, 400, "digest"), ({"buildargs": "[]"}, 400, "buildargs"),
    ({"labels": '{"a":1}'}, 400, "labels"), ({"cachefrom": "[1]"}, 400, "cachefrom"), ({"memory": "x"}, 400, "memory"),
    ({"ulimits": "[1]"}, 400, "ulimits"), ({"version": "3"}, 400, "version"), ({"platform": "linux/"}, 400, "linux/"),
    ({"isolation": "hyperv"}, 400, "isolation"), ({"outputs": "[{}]"}, 400, "outputs"),
    ({"remote": "client-session"}, 400, "session"), ({"remote": "upload-request"}, 400, "buildid"),
    ({"dockerfile": "Missing"}, 400, "Missing"),
], ids=lambda value: next(iter(value)) if isinstance(value, dict) else "")
def test_invalid_requests(daemon, query, status, words):
    found, messages = post(daemon, tar_of({"Dockerfile": "FROM scratch\nENV A=1\n"}), **query)
    assert found == status and words in messages[0]["message"], messages


def test_broken_uploads(daemon):
    body = tar_of({**APP, "large": "x" * 100000})
    for broken in (b"", body[:50000]):
        assert post(daemon, broken)[0] in (400, 500)
    request(daemon, body[:50000], {"Content-Length": len(body)}).close()
    assert "Successfully built" in text_of(post(daemon, body)[1])


def test_a_quiet_failure_shows_the_latest_output(daemon):
    _, messages = post(daemon, steps(f"RUN yes | head -c {2 * LIMIT_CLASSIC_QUIET_OUTPUT}; echo last; false"), q=1)
    text = text_of(messages)
    assert text.endswith("last\n") and LIMIT_CLASSIC_QUIET_OUTPUT // 8 < len(text) < LIMIT_CLASSIC_QUIET_OUTPUT
    assert messages[-1]["errorDetail"] == {"code": 1, "message": messages[-1]["error"]}


@pytest.mark.parametrize("query", [{}, {"q": 1}, {"version": 2}], ids=["plain", "quiet", "version-2"])
def test_a_disconnect_cancels_a_silent_step(daemon, query):
    marker = uuid.uuid4().hex
    connection = request(daemon, steps(f"RUN sleep 600; echo {marker}"), t="cancelled", **query)
    wait_for("the step runs", lambda: is_running(marker))
    connection.close()
    wait_for("the step has ended", lambda: not is_running(marker))
    assert daemon.docker("images", "-q", "cancelled") == ""


def test_a_shutdown_ends_builds_and_uploads(daemon):
    marker = uuid.uuid4().hex
    uploading = request(daemon, b"", {"Content-Length": 1 << 20})
    running = request(daemon, steps(f"RUN sleep 600; echo {marker}"))
    wait_for("the step runs", lambda: is_running(marker))
    daemon.stop()
    daemon.start()
    try:
        assert b"shutting down" in running.getresponse().read()
    except http.client.IncompleteRead:
        pass  # the server stopped first; a response that is cut off is an error to every client
    assert not is_running(marker)
    uploading.close()


def test_version_2(daemon):
    status, messages = post(daemon, tar_of(APP), version=2, t="v2", buildargs='{"WORD":"three"}')
    traces = b"".join(base64.b64decode(m["aux"]) for m in messages if m["id"] == "moby.buildkit.trace")
    assert status == 200 and b"COPY file /" in traces and b"three\n" in traces
    assert messages[-1] == {"id": "moby.image.id", "aux": {"ID": inspect(daemon, "v2")["Id"]}}
    post(daemon, tar_of(APP), version=2, outputs='[{"Type":"image","Attrs":{"name":"named"}}]')
    assert output_of(daemon, "named", "cat", "/file") == "text\nnone"


def test_a_context_in_a_second_request(daemon):
    requests = [(None, {"remote": "upload-request", "buildid": "one"}),
                (tar_of(APP), {"buildid": "upload-request:one"})]
    for order in (requests, reversed(requests)):
        connections = [request(daemon, body, version=2, **query) for body, query in order]
        responses = [connection.getresponse() for connection in connections]
        assert [response.status for response in responses] == [200, 200]
        assert b"moby.image.id" in b"".join(response.read() for response in responses)


def test_a_build_and_its_context_do_not_wait_forever(daemon):
    for connection in [request(daemon, None, version=2, remote="upload-request", buildid="one"),
                       request(daemon, tar_of(APP), version=2, buildid="upload-request:two")]:
        assert f"did not arrive within {LIMIT_CLASSIC_UPLOAD_MS // 1000} s" in connection.getresponse().read().decode()


def test_cache_from_an_image_of_another_daemon(daemon, tmp_path):
    body = steps("RUN cat /proc/sys/kernel/random/uuid >/id")
    post(daemon, body, t="earlier")
    daemon.docker("save", "-o", str(tmp_path / "images.tar"), IMAGE, "earlier")
    (tmp_path / "daemon.json").write_text("{}")
    other = Daemon(tmp_path)
    other.start()
    try:
        other.docker("load", "-i", str(tmp_path / "images.tar"))
        assert "Using cache" in text_of(post(other, body, t="later", cachefrom='["earlier"]')[1])
        assert output_of(other, "later", "cat", "/id") == output_of(daemon, "earlier", "cat", "/id")
    finally:
        other.close()


@pytest.mark.skipif(not shutil.which("docker-registry") or not shutil.which("skopeo"),
                    reason="needs docker-registry and skopeo")
def test_credentials_pull_and_remote_contexts(tmp_path):
    host = Host(tmp_path)
    try:
        registry = Registry(host, tmp_path / "registry", auth=htpasswd(tmp_path))
        registry.push(make_image(tmp_path, "base:1", "true"), "base:1", f"--dest-creds={USER}:{PASSWORD}")
        body = tar_of({"Dockerfile": f"FROM {registry.name}/base:1\nRUN true\n"})
        logins = {f"https://{registry.name}/v1/": {"Username": USER, "Password": PASSWORD}, "other": {}}
        headers = {"X-Registry-Config": base64.urlsafe_b64encode(json.dumps(logins).encode())}
        assert "error" in post(host, body)[1][-1]
        messages = post(host, body, headers=headers)[1]
        assert "Successfully built" in text_of(messages)
        assert "Download complete" in [message.get("status") for message in messages]
        assert "Successfully built" in text_of(post(host, body)[1])
        assert "error" in post(host, body, pull=1)[1][-1]
        with host.listen("127.0.0.1", 8080) as server:
            connection = request(host, None, remote="http://127.0.0.1:8080/context.tar")
            server.settimeout(60)
            with server.accept()[0] as peer:
                peer.recv(65536)
                peer.sendall(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
            assert b"Successfully built" in connection.getresponse().read()
    finally:
        host.close()


@pytest.mark.peers
@pytest.mark.parametrize("version", ["1", "2"])
def test_dockerode(daemon, tmp_path, version):
    env = {"NODE_PATH": str(outside.npm_modules("dockerode")), "DOCKER_HOST": f"unix://{daemon.sock}"}
    done = subprocess.run([outside.conda_program("nodejs", "bin/node"), Path(__file__).with_name("dockerode_build.js"),
                           write_tree(tmp_path, APP), version], env=env, capture_output=True, text=True, timeout=120,
                          check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    image = inspect(daemon, "from-node")
    assert {"ID": image["Id"]} in [message.get("aux") for message in json.loads(done.stdout)]
    assert image["Config"]["Labels"] == {"by": "dockerode"}
    assert output_of(daemon, "from-node", "cat", "/file") == "text\nnode"
    daemon.docker("rmi", "from-node")


@pytest.mark.peers
def test_compose_without_buildkit(daemon, tmp_path):
    service = {"build": {"context": ".", "args": {"WORD": "four"}}, "network_mode": "none"}
    write_tree(tmp_path, {**APP, "compose.yaml": json.dumps({"name": "old", "services": {"app": service}})})
    output = command(daemon, "buildx", "compose", "build", cwd=tmp_path, env={"DOCKER_BUILDKIT": "0"})
    assert "Successfully tagged old-app:latest" in output
    assert output_of(daemon, "old-app", "cat", "/file") == "text\nfour"
