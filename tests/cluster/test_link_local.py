"""Containers, tasks and build steps reach link-local addresses only for DNS and time, unless they are allowed to."""

import concurrent.futures
import functools
import http.server
import json
import shutil
import subprocess
import threading
from pathlib import Path

import outside
import pytest
from linklocallib import DNS_AND_TIME, MOCK, OTHERS, answers, mock_servers
from recoverylib import running, shoal, succeed
from swarmlib import BIN, IMAGE
from tokenlib import LISTEN, Client, token
from trafficlib import HUB, TCP, host, inside, run, socket_in
from waiting import wait_for

slow = pytest.mark.slow
LABEL, STACK = "shoal.allow-link-local", "com.docker.stack.namespace"
RELEASE = "1d3b3e51"
FETCH = f"nc -w 2 {MOCK} 80 </dev/null"
NO_PROXY = f"--no-proxy={HUB},{MOCK},::ffff:{MOCK}"
PATIENT = 30  # seconds for a connection that must succeed


@pytest.fixture(scope="module", name="swarm")
def fixture_swarm(make_shared_cluster):
    cluster = make_shared_cluster(1, 0, LISTEN, "--tls-swarm", NO_PROXY)
    succeed(cluster, "m1", "network", "create", "--driver=overlay", "net")
    return cluster


@pytest.fixture(name="mock")
def fixture_mock(swarm):
    with mock_servers(swarm) as clients:
        yield clients


class Redirector(http.server.SimpleHTTPRequestHandler):
    """Serves a directory, and redirects the paths below /moved to the mock."""

    def do_GET(self):
        if not self.path.startswith("/moved"):
            return super().do_GET()
        self.send_response(302)
        self.send_header("Location", f"http://{MOCK}{self.path}")
        return self.end_headers()


@pytest.fixture(name="web")
def fixture_web(swarm, tmp_path):
    """Serves the repository r.git, whose submodule is at the mock's address, in the hub. Yields the server's URL."""
    def git(*args):
        subprocess.run(["git", "-C", tmp_path / "r", "-c", "user.name=a", "-c", "user.email=a@a.test", *args],
                       check=True)

    (tmp_path / "r").mkdir()
    (tmp_path / "r/.gitmodules").write_text(f'[submodule "lib"]\npath = lib\nurl = http://{MOCK}/lib.git\n')
    git("init", "-q")
    git("update-index", "--add", "--cacheinfo", f"160000,{'1' * 40},lib", ".gitmodules")
    git("commit", "-qm", "A commit")
    git("update-server-info")
    (tmp_path / "r/.git").rename(tmp_path / "r.git")
    server = http.server.HTTPServer((HUB, 0), functools.partial(Redirector, directory=tmp_path),
                                    bind_and_activate=False)
    server.socket.close()
    with socket_in(host(swarm, "hub"), TCP) as server.socket:
        server.socket.bind((HUB, 0))
        server.socket.listen()
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield f"http://{HUB}:{server.socket.getsockname()[1]}"
        server.shutdown()
        thread.join()


def container(swarm, name, *flags, image=IMAGE):
    """Starts a container on m1 and returns its network namespace."""
    succeed(swarm, "m1", "run", "-d", "--stop-timeout=0", f"--name={name}", *flags, image, "sleep", "1000")
    return Path(f"/proc/{swarm.get('m1', f'/containers/{name}/json')['State']['Pid']}/ns/net")


def service(swarm, name, *flags):
    succeed(swarm, "m1", "service", "create", "-d", "--no-resolve-image", "--stop-grace-period=0s", f"--name={name}",
            *flags, IMAGE, "sleep", "1000")
    return inside(swarm.wait_running("m1", name, 1)[0])


def update(swarm, name, *flags):
    succeed(swarm, "m1", "service", "update", "-d", *flags, name)


def is_open(network):
    return answers(network, seconds=PATIENT)


def wait_closed(network):
    wait_for("the mock is out of reach", lambda: not answers(network) and answers(network, 53, seconds=PATIENT))


def job_output(swarm, name):
    return succeed(swarm, "m1", "service", "run", name, "sh", "-c", f"{FETCH}; echo ended").split()


@pytest.mark.usefixtures("mock")
def test_only_dns_and_time_pass_without_the_label(swarm):
    plain, allowed = container(swarm, "plain"), container(swarm, "allowed", f"--label={LABEL}=true")
    task = service(swarm, "web", "--network=net")
    assert all(answers(allowed, *port, PATIENT) for port in OTHERS)
    for client in plain, task:
        assert all(answers(client, *port, PATIENT) for port in DNS_AND_TIME)
        assert not any(answers(client, *port, 0.15) for port in OTHERS)
    update(swarm, "web", "--allow-link-local")
    wait_for("the running task has access", lambda: answers(task))
    update(swarm, "web", f"--label-rm={LABEL}")
    wait_closed(task)


@slow
def test_a_link_local_address_of_the_host_is_closed_too(swarm):
    with mock_servers(swarm, "m1"):
        assert is_open(container(swarm, "agent-client", f"--label={LABEL}=True"))
        assert not answers(container(swarm, "agent-stranger"))


@slow
@pytest.mark.usefixtures("mock")
def test_access_ends_with_its_container_and_survives_a_flush_and_a_restart(swarm):
    succeed(swarm, "m1", "network", "create", "--subnet=172.30.9.0/24", "own")
    place = "--network=own", "--ip=172.30.9.9"
    assert is_open(container(swarm, "first", f"--label={LABEL}=true", *place))
    succeed(swarm, "m1", "rm", "-f", "first")
    heir = container(swarm, "heir", *place)
    assert not answers(heir)
    allowed = container(swarm, "lasting", f"--label={LABEL}=true")
    run(host(swarm, "m1"), "nft", "flush", "ruleset")
    wait_for("the rules are back", lambda: "link_local_check" in run(host(swarm, "m1"), "nft", "list", "chains"))
    wait_closed(heir)
    assert is_open(allowed)
    swarm.tool("stop", "m1")
    assert is_open(allowed) and not answers(heir)
    swarm.tool("start", "m1")
    swarm.leader()
    assert is_open(allowed) and not answers(heir)


@slow
@pytest.mark.usefixtures("mock")
def test_a_build_step_and_an_image_get_no_access(swarm, tmp_path):
    (tmp_path / "Dockerfile").write_text(f"FROM {IMAGE}\nLABEL {LABEL}=true\nRUN echo got-$({FETCH})- >/got\n")
    for network, got in ("host", "got-mock-"), ("default", "got--"):
        succeed(swarm, "m1", "build", "--no-cache", f"--network={network}", "-t", "built", str(tmp_path))
        output = succeed(swarm, "m1", "run", "--rm", "built", "cat", "/got")
        assert got in output.split()
    assert not answers(container(swarm, "claims", image="built"))
    assert LABEL not in swarm.get("m1", "/containers/claims/json")["Config"]["Labels"]
    refused = shoal(swarm, "m1", "create", f"--label={LABEL}=maybe", IMAGE)
    assert refused.returncode and "use true or false" in refused.stdout
    assert "no effect" not in succeed(swarm, "m1", "create", f"--label={LABEL}=true", IMAGE)


def test_a_trace_names_the_filter_and_the_label(swarm):
    def trace(port):
        return shoal(swarm, "m1", "network", "trace", "--from=traced", f"{MOCK}:{port}").stdout

    service(swarm, "traced", "--network=net")
    for port in "80", "123":
        assert "the link-local filter drops it" in (output := trace(port)) and f"{LABEL}=true" in output, output
    assert not any("FAILED" in trace(port) for port in ("53", "53/udp", "123/udp"))
    update(swarm, "traced", "--allow-link-local")
    wait_for("the trace finds no filter", lambda: "FAILED" not in trace("80"))


def build_from(swarm, directory, source, *flags):
    (directory / "Dockerfile").write_text(f"FROM scratch\nADD {source} /got\n")
    return shoal(swarm, "m1", "build", "--no-cache", *flags, str(directory)).stdout


@pytest.mark.parametrize("source", [
    "http://{mock}/file", "http://[::ffff:{mock}]/file", "{web}/moved/file", "http://{mock}/r.git",
    "git://{mock}:80/r.git",
    "ssh://git@{mock}:80/r.git", "{web}/moved/r.git", "{web}/r.git"])
def test_a_source_of_a_build_needs_the_host_network(swarm, mock, web, tmp_path, source):
    if source.startswith("ssh") and not shutil.which("ssh"):
        pytest.skip("ssh is not installed")
    source = source.format(mock=MOCK, web=web)
    output = build_from(swarm, tmp_path, source)
    assert not mock and f"{MOCK} is a link-local address" in output, output
    output = build_from(swarm, tmp_path, source, "--network=host")
    assert mock, output


@slow
def test_a_daemon_that_denies_the_host_network_keeps_sources_closed(make_cluster, tmp_path):
    swarm = make_cluster(1, 0, "--build-deny=network.host", NO_PROXY)
    with mock_servers(swarm) as clients:
        output = build_from(swarm, tmp_path, f"http://{MOCK}/file", "--network=host")
        assert not clients and "is a link-local address" in output, output


@slow
@pytest.mark.usefixtures("mock")
def test_a_policy_opens_only_a_link_local_address_that_it_names(swarm):
    task = service(swarm, "named", "--network=net", f"--allow-to={MOCK}:80,{MOCK}:53")
    assert is_open(task) and not answers(task, 123)
    assert "mock" in job_output(swarm, "named")
    update(swarm, "named", f"--allow-to=0.0.0.0/0,{MOCK}:53")
    wait_closed(task)
    assert "mock" not in job_output(swarm, "named")


@slow
@pytest.mark.usefixtures("mock")
def test_a_scoped_token_keeps_access_but_cannot_gain_it(swarm):
    def send(path, labels):
        spec = {"Name": "team_app", "Labels": {STACK: "team", **labels}, "TaskTemplate": {"ContainerSpec": {
            "Image": IMAGE, "Command": ["sleep", "1000"], "StopGracePeriod": 0}}}
        return client.ask("m1", "POST", path, spec)

    def change(labels, query=""):
        version = swarm.get("m1", "/services/team_app")["Version"]["Index"]
        return send(f"/services/team_app/update?version={version}{query}", labels).status

    client = Client(swarm, token(swarm, "team", "deploy", Stacks=["team"], Grants=["exec"]))
    client.wait_status("m1", 200)
    refused = send("/services/create", {LABEL: "true"})
    assert refused.status == 403 and "--allow-link-local team_app" in refused.body
    assert send("/services/create", {}).status == 201
    assert change({LABEL: "true"}) == 403
    update(swarm, "team_app", "--allow-link-local")
    assert change({LABEL: "true", "release": "2"}) == 200
    assert is_open(inside(swarm.wait_running("m1", "team_app", 1)[0]))
    job = client.ask("m1", "POST", "/services/team_app/run", {})
    assert job.status == 201, job.body
    (task,) = wait_for("the job runs", lambda: [
        t for t in swarm.tasks("m1", json.loads(job.body)["ID"], running=False) if t["Status"]["State"] == "running"])
    assert is_open(inside(task))
    assert change({LABEL: "false"}) == 200
    assert change({}, "&rollback=previous") == 403


@slow
@pytest.mark.peers
@pytest.mark.parametrize("order", [("w1", "m1"), ("m1", "w1")], ids="-".join)
def test_the_upgrade_keeps_access_until_it_is_turned_off(make_cluster, tmp_path, order):
    def deploy():
        succeed(swarm, "m1", "stack", "deploy", "--detach=false", "--resolve-image=never", "-c", file, "shop")

    def tasks():
        return [inside(task) for task in swarm.wait_running("m1", "shop_web", 2)]

    def watch(clients):
        # timing: the pace of the loop; a dropped SYN is repeated after a second, but a datagram is lost
        while not over.wait(0.01):
            assert all(answers(client, *port, PATIENT) for client in clients for port in OTHERS)

    programs, file, over = tmp_path / "bin", tmp_path / "compose.json", threading.Event()
    shutil.copytree(outside.release_programs(RELEASE), programs)
    swarm = make_cluster(1, 1, shoald=programs / "shoald")
    file.write_text(json.dumps({"services": {"web": {
        "image": IMAGE, "stop_grace_period": "0s",
        "deploy": {"mode": "global", "update_config": {"monitor": "1ms"}}}}}))
    deploy()
    old, before = container(swarm, "old"), running(swarm, "m1", "w1")
    spec = swarm.get("m1", "/services/shop_web")["Spec"]
    shutil.rmtree(programs)
    shutil.copytree(BIN, programs)
    with mock_servers(swarm), concurrent.futures.ThreadPoolExecutor() as pool:
        watcher = pool.submit(watch, [old, *tasks()])
        try:
            for node in order:
                swarm.tool("stop", node)
                swarm.tool("start", node)
                swarm.leader()
                name = f"after-{node}"  # It shows that w1 has a session, and which version decides.
                network = service(swarm, name, "--constraint=node.hostname==w1")
                assert is_open(network) if node == order[0] else not answers(network)
                succeed(swarm, "m1", "service", "rm", name)
            assert swarm.get("m1", "/services/shop_web")["Spec"] == spec
            assert ": no changes" in succeed(swarm, "m1", "stack", "plan", "--resolve-image=never", "-c", file, "shop")
            deploy()
            wait_for("only the first tasks run", lambda: running(swarm, "m1", "w1") == before)
        finally:
            over.set()
        watcher.result()

        assert swarm.get("m1", "/services/shop_web")["KeepsLinkLocalAccess"]
        assert "Link-local:" in succeed(swarm, "m1", "service", "inspect", "--pretty", "shop_web")
        succeed(swarm, "m1", "service", "update", "--quiet", "--force", "shop_web")
        assert all(map(is_open, tasks())) and "mock" in job_output(swarm, "shop_web")
        assert not answers(container(swarm, "new"))

        update(swarm, "shop_web", "--allow-link-local=false")
        deploy()
        assert "KeepsLinkLocalAccess" not in swarm.get("m1", "/services/shop_web")
        for task in tasks():
            wait_closed(task)


def old_swarm(make_cluster, tmp_path, *upgraded):
    """Returns a swarm in which 0.4.0 has created the service shop_web, after the upgrade of these nodes."""
    programs = tmp_path / "bin"
    shutil.copytree(outside.release_programs(RELEASE), programs)
    swarm = make_cluster(1, 1, LISTEN, "--tls-swarm", shoald=programs / "shoald")
    service(swarm, "shop_web", f"--label={STACK}=shop", "--constraint=node.role==manager")
    before = swarm.get("m1", "/nodes/m1")["Description"]["Engine"]["EngineVersion"]
    shutil.rmtree(programs)
    shutil.copytree(BIN, programs)
    for node in upgraded:
        swarm.tool("stop", node)
        swarm.tool("start", node)
        swarm.leader()
    wait_for("the upgraded nodes have reported their version", lambda: all(
        swarm.get("m1", f"/nodes/{node}")["Description"]["Engine"]["EngineVersion"] != before for node in upgraded))
    return swarm


@slow
@pytest.mark.peers
def test_access_cannot_be_turned_off_while_a_node_filters_nothing(make_cluster, tmp_path):
    swarm = old_swarm(make_cluster, tmp_path, "m1")
    update(swarm, "shop_web", "--allow-link-local")
    refused = shoal(swarm, "m1", "service", "update", "-d", "--allow-link-local=false", "shop_web")
    assert refused.returncode and f"{LABEL}=false requires a newer version of Shoal on 1 node" in refused.stdout
    service(swarm, "team_app", f"--label={STACK}=team")
    client = Client(swarm, token(swarm, "team", "deploy", Stacks=["team"], Grants=["exec"]))
    client.wait_status("m1", 200)
    job = client.ask("m1", "POST", "/services/team_app/run", {})
    assert job.status == 201, job.body


@slow
@pytest.mark.peers
def test_removing_the_label_ends_kept_access_but_a_rollback_does_not(make_cluster, tmp_path):
    swarm = old_swarm(make_cluster, tmp_path, "w1", "m1")
    update(swarm, "shop_web", "--allow-link-local")
    succeed(swarm, "m1", "service", "rollback", "-d", "shop_web")
    assert swarm.get("m1", "/services/shop_web")["KeepsLinkLocalAccess"]
    task = inside(swarm.wait_running("m1", "shop_web", 1)[0])
    with mock_servers(swarm):
        update(swarm, "shop_web", "--allow-link-local")
        assert is_open(task)
        update(swarm, "shop_web", f"--label-rm={LABEL}")
        assert "KeepsLinkLocalAccess" not in swarm.get("m1", "/services/shop_web")
        wait_closed(task)


@slow
@pytest.mark.peers
def test_a_generated_stack_file_has_the_label_for_kept_access(make_cluster, tmp_path):
    swarm = old_swarm(make_cluster, tmp_path, "w1", "m1")
    service(swarm, "shop_new", f"--label={STACK}=shop")
    exported = succeed(swarm, "m1", "stack", "export", "shop")
    assert exported.count(LABEL) == 1 and f'{LABEL}: "true"' in exported.partition("web:")[2], exported
