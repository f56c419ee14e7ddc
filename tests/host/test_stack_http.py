"""The routes below /stacks, on a real daemon."""

import base64
import concurrent.futures
import http.client
import itertools
import json
import threading

import needs
import pytest
import scopelib
from enginelib import IMAGE
from fakeregistry import FakeRegistry
from waiting import assert_stays, wait_for

pytestmark = needs.ENGINE
NAMES = (f"stack{i}" for i in itertools.count())
LIMIT_STACK_LOOKUPS = 8
LIMIT_STACK_ADOPTED_CONFIGS = 256 << 10


def compose(*services, image=IMAGE, more=""):
    return "services:\n" + "".join(f"  {service}:\n    image: {image}\n    deploy: {{replicas: 0}}\n{more}"
                                   for service in services)


def running(command, deploy=""):
    return (f"services:\n  web:\n    image: {IMAGE}\n    command: {command}\n    stop_grace_period: 0s\n"
            f"    deploy: {{update_config: {{monitor: 200ms}}, {deploy}}}\n")


class Stack:
    def __init__(self, caller, name):
        self.caller, self.name, self.path = caller, name, f"/stacks/{name}"

    def call(self, method, suffix="", body=None, status=200, headers=None):
        """Returns the response's JSON, or for a stream the list of its lines."""
        if isinstance(body, str):
            body, headers = body.encode(), {"Content-Type": "application/yaml", **(headers or {})}
        got, text = self.caller.ask(method, self.path + suffix, body, headers)
        assert got == status, text
        lines = [json.loads(line) for line in text.split("\n") if line]
        return lines if len(lines) > 1 else lines[0]

    def put(self, body, status=200, query="", headers=None, resolve="never"):
        return self.call("PUT", f"?resolve-image={resolve}&{query}", body, status, headers)

    def get(self, suffix="", status=200):
        return self.call("GET", suffix, status=status)

    def task(self, service):
        return self.caller.get(f"/services/{self.name}_{service}")["Spec"]["TaskTemplate"]


def actions(result):
    return {o["Name"].partition("_")[2]: o["Action"] for o in result["Objects"] if o["Action"] != "none"}


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    with scopelib.manager(tmp_path_factory.mktemp("stacks")) as made:
        yield made


@pytest.fixture
def stack(host):
    made = Stack(scopelib.Caller(host, path=host.sock), next(NAMES))
    yield made
    made.caller.ask("DELETE", made.path)


def test_a_stack_is_deployed_pruned_rolled_back_and_removed(stack):
    assert actions(stack.put(compose("a", "b"), 201)) == {"default": "create", "a": "create", "b": "create"}
    assert stack.caller.text(f"{stack.path}?format=yaml") == compose("a", "b")
    assert [(s["Version"], s["Services"]) for s in stack.caller.get("/stacks") if s["Name"] == stack.name] == [(1, 2)]
    assert actions(stack.put(compose("a"), query="prune=1")) == {"b": "remove"}
    stack.call("POST", "/rollback", {"Version": 1}, 400)
    assert actions(stack.call("POST", "/rollback")) == {"b": "create"}
    assert [(v["Version"], v.get("RollbackOf")) for v in stack.get("/versions")] == [(3, 1), (2, None), (1, None)]
    assert stack.get("/versions?version=2")[0]["Source"]["Files"] == {"compose.yaml": compose("a")}
    stack.get("/versions?version=4", 404)
    assert actions(stack.call("DELETE", "?dry-run=1")) == actions(stack.call("DELETE"))
    stack.get(status=404)
    stack.call("DELETE", status=404)


def test_an_unchanged_stack_writes_nothing(host, stack):
    def repeats_without_a_write():
        before = host.daemon.local("GET", "/stacks").headers["X-Shoal-Version"]
        assert not stack.put(running("sleep 1000"))["Changed"]
        return host.daemon.local("GET", "/stacks").headers["X-Shoal-Version"] == before

    stack.put(running("sleep 1000"), query="wait=1")
    wait_for("a repeated deploy writes nothing", repeats_without_a_write)


def test_a_dry_run_shows_the_changed_fields(stack):
    text = compose("a", more="    environment: [A=$A]\n")
    assert stack.put(text, query="dry-run&var=A=1")["Version"] == 0
    first = stack.put(text, 201, "var=A=1")
    plan = stack.put(text, query="dry-run=1&var=A=2")
    assert plan["Plan"]["Services"][0]["Changes"] == [
        {"Field": "TaskTemplate.ContainerSpec.Env.A", "From": "1", "To": "2"}]
    assert plan["ETag"] == first["ETag"] == stack.get()["ETag"]


def test_preconditions_prevent_lost_updates(stack):
    stack.put(compose("a"), 412, headers={"If-Match": "*"})
    old = {"If-Match": stack.put(compose("a"), 201, headers={"If-None-Match": "*"})["ETag"]}
    stack.put(compose("b"), 412, headers={"If-None-Match": "*"})
    stack.put(compose("b"), headers=old)
    stack.put(compose("c"), 412, headers=old)
    stack.put(compose("c"), 400, headers={"If-Match": ""})
    stack.call("POST", "/rollback", status=412, headers=old)
    stack.call("DELETE", status=412, headers=old)


def test_invalid_requests_change_nothing(stack):
    for query in "dryRun=1", "var=A", "progress-timeout=soon":
        stack.put(compose("a"), 400, query)
    for body in "", "a: [", {"services": {}}, {"Files": 1}, compose("a") + "secrets: {s: {content: ''}}\n":
        stack.put(body, 400)
    stack.put({"Files": {"compose.yaml": compose("a", "b")}, "Images": {IMAGE: "x" * 2**20}}, 413)
    for more in "    port: 1\n", "    working_dir: relative\n":
        errors = stack.put(compose("a", "b", more=more), 400)["Errors"]
        assert [(e["File"], (e["Line"] - 2) // 4) for e in errors] == [("compose.yaml", 0), ("compose.yaml", 1)]
    stack.get(status=404)


def test_all_missing_grants_are_reported_at_their_lines(host, stack):
    own = Stack(host.caller("deploy", stack.name), stack.name)
    refusal = own.put(compose("a", "b", more="    ports: ['8080:80']\n    volumes: ['/srv/data:/data']\n"), 403)
    assert sorted(e["Line"] for e in refusal["Errors"]) == [5, 6, 10, 11], refusal
    own.put(compose("a"), 201)


def test_a_scoped_token_reaches_only_its_own_stacks(host, stack):
    def responses():
        return [other.get(status=404), other.get("/versions", 404), other.caller.get("/stacks"),
                other.put(compose("a"), 403), other.put(compose("a"), 403, "dry-run=1"),
                other.call("POST", "/rollback", status=403), other.call("DELETE", status=403)]

    other = Stack(host.caller("deploy", "other", grants=[f"network={stack.name}_default"]), stack.name)
    absent = responses()
    stack.put(compose("a"), 201)
    assert responses() == absent


def test_sources_have_no_secret_values_and_readers_get_generated_ones(host, stack):
    text = compose("a", more="    secrets: [s]  # private remark\n") + "secrets: {s: {file: s.txt}}\n"
    stack.put({"Files": {"compose.yaml": text, "s.txt": "hunter2"}}, 201)
    assert not stack.put(stack.get()["Source"])["Changed"]
    for caller, stored in ((stack.caller, True), (host.caller("deploy", stack.name), True),
                           (host.caller("read"), False), (scopelib.Caller(host, path=host.read_only), False)):
        for suffix in "", "?format=yaml", "/versions?version=1":
            shown = caller.text(stack.path + suffix)
            assert "hunter2" not in shown and ("private remark" in shown) == stored


def test_drift_lists_changed_missing_and_extra_services(host, stack):
    stack.put(compose("c"), 201)
    assert stack.get()["Drift"] == []
    stack.put(compose("a", "b"))
    stack.caller.ask("DELETE", f"/services/{stack.name}_b")
    host.docker("service", "update", "-d", "--no-resolve-image", "--env-add", "A=1", f"{stack.name}_a")
    drift = stack.get()["Drift"]
    assert [d["State"] for d in drift] == ["changed", "missing", "extra"]
    assert drift[0]["Changes"] == [{"Field": "TaskTemplate.ContainerSpec.Env.A", "To": "1"}]


def test_waiting_ends_with_the_verdict(stack):
    lines = stack.put(running("sleep 1000"), query="wait=1")
    assert lines[0]["Result"]["Version"] == 1 and lines[-2]["Ready"] == 1
    assert lines[-1] == {"Type": "verdict", "State": "succeeded"}
    assert "/missing" in stack.put(running("/missing"), 424, "wait=1&progress=0")["Verdict"]["Message"]


@pytest.mark.slow
def test_waiting_reports_canaries_stalls_and_removals(stack):
    stack.put(running("sleep 1000"), query="wait=1")
    assert stack.put(running("sleep 1000"), query="wait=1")[-1]["State"] == "succeeded"
    assert stack.put(running("sleep 999", "labels: [shoal.canary=1]"), query="wait=1")[-1]["State"] == "held"
    stack.call("DELETE")
    stuck = running("sleep 1000", "placement: {constraints: [node.labels.absent==1]}")
    assert "no suitable node" in stack.put(stuck, query="wait=1&progress-timeout=1")[-1]["Message"]
    request = ("PUT", f"{stack.path}?wait=1&resolve-image=never", {"Files": {"compose.yaml": stuck}})
    with stack.caller.open(*request) as abandoned:
        abandoned.readline()
    with stack.caller.open(*request) as response:
        stack.call("DELETE")
        assert b"was removed" in response.readlines()[-1]


@pytest.mark.slow
def test_a_stopping_daemon_cuts_the_stream_and_keeps_the_stack(host, stack):
    source = {"Files": {"compose.yaml": running("sleep 1000", "placement: {constraints: [node.id==x]}")}}
    with stack.caller.open("PUT", f"{stack.path}?wait=1&resolve-image=never", source) as response:
        etag = json.loads(response.readline())["Result"]["ETag"]
        host.daemon.stop()
        with pytest.raises((http.client.IncompleteRead, ConnectionError)):
            response.read()
    host.daemon.start()
    host.daemon.await_swarm_certificate()
    assert stack.get()["ETag"] == etag


@pytest.mark.slow
def test_images_are_pinned_with_the_credentials_of_their_own_registry(host, stack):
    def challenge(request, *_):
        if "Authorization" not in request.headers:
            request.answer(401, **{"WWW-Authenticate": 'Basic realm="test"'})
        return "Authorization" not in request.headers

    private, other = FakeRegistry(host, 5000), FakeRegistry(host, 5001)
    for registry in private, other:
        registry.image("1")
        registry.rules.append(challenge)
    login = base64.b64encode(json.dumps({"username": "u", "password": "p", "serveraddress": private.name}).encode())
    text = compose("a", image=f"{private.name}/x:1") + compose("b", image=f"{other.name}/x:1").partition("\n")[2]
    body = {"Files": {"compose.yaml": text}, "RegistryAuth": {private.name: login.decode()}}
    assert [w["Line"] for w in stack.put(body, 201, resolve="always")["Warnings"]] == [6]
    pinned = stack.task("a")
    assert "/x:1@sha256:" in pinned["ContainerSpec"]["Image"] and pinned["Placement"]["Platforms"]
    assert login.decode() not in stack.caller.text(stack.path)
    private.image("1", layers=(2000,))
    assert actions(stack.put(body, resolve="changed")) == {}
    assert actions(stack.put(text, resolve="always", headers={"X-Registry-Auth": login})) == {"a": "update"}
    stack.call("POST", "/rollback")
    assert stack.task("a") == pinned
    assert not any("Authorization" in headers for *_, headers in other.asked)


@pytest.mark.slow
def test_a_rate_limit_spares_an_unchanged_tag_and_fails_a_moved_one(host, stack):
    registry = FakeRegistry(host, 5004)
    text = json.dumps({"services": {"a": {"image": f"{registry.name}/x:1", "deploy": {"replicas": 0}}}})
    registry.image("1")
    stack.put(text, 201, resolve="always")
    pinned = stack.task("a")
    registry.rules.append(lambda request, *_: request.command == "GET" and (request.answer(429) or True))
    assert not stack.put(text, resolve="always")["Warnings"]
    moved = registry.image("1", layers=[2000])["digest"]
    assert f"service {stack.name}_a would keep its old one" in stack.put(text, 503, resolve="always")["message"]
    stack.put(text, resolve="changed")
    assert stack.task("a") == pinned
    registry.forget()
    stack.put(text, resolve="always")
    assert stack.task("a")["ContainerSpec"]["Image"].endswith(moved)


@pytest.mark.slow
def test_image_lookups_are_limited_and_need_the_grant(host, stack):
    def tags():
        return {name for _, kind, name, _ in registry.asked if kind == "manifests"}

    registry, release = FakeRegistry(host, 5002), threading.Event()
    registry.rules.append(lambda _, kind, name: kind == "manifests" and not release.wait(60))
    text = json.dumps({"services": {f"s{i}": {"image": f"{registry.name}/x:{i}"} for i in range(10)}})
    Stack(host.caller("deploy", stack.name, grants=["image=127.0.0.1:5003/y"]), stack.name).put(
        text, 403, resolve="always")
    assert not registry.asked
    with concurrent.futures.ThreadPoolExecutor() as pool:
        result = pool.submit(stack.put, text, query="dry-run=1", resolve="always")
        wait_for("the lookups have started", lambda: len(tags()) >= LIMIT_STACK_LOOKUPS)
        assert_stays("no more start", lambda: len(tags()) == LIMIT_STACK_LOOKUPS, 0.3)
        release.set()
    assert len(result.result()["Warnings"]) == 10


RICH = r"""
version: "3.9"
services:
  plain: {image: IMAGE, deploy: {replicas: 0}}
  everywhere: {image: IMAGE, networks: [outside], deploy: {mode: global, placement: {constraints: [node.id==x]}}}
  rich:
    image: IMAGE
    entrypoint: [sh, -c]
    command: ["echo $$HOME \"a: b\" #c\\", ""]
    environment: {A: "yes", A1: "010", B: "", C: "two\n lines\n", D: "\u00e9\u2028\x7f\t", E: "null", "F.g": "~"}
    hostname: "{{.Task.Slot}}"
    working_dir: /tmp
    user: "1:1"
    init: false
    tty: true
    stdin_open: true
    read_only: true
    stop_signal: SIGINT
    stop_grace_period: 1m1.5s
    labels: {a.b: c}
    sysctls: {net.core.somaxconn: 100}
    cap_add: [NET_ADMIN]
    cap_drop: [CHOWN]
    dns: [192.0.2.1]
    dns_search: [example.test]
    extra_hosts: ["one:192.0.2.2", "two:2001:db8::1"]
    ulimits: {nofile: {soft: 10, hard: 20}, nproc: 30}
    logging: {driver: json-file, options: {max-size: 1m}}
    healthcheck: {test: "true", interval: 1s, timeout: 1500ms, retries: 2, start_period: 1h}
    ports: ["8081:80", "53/udp", {target: 82, published: 8082, mode: host}]
    networks: {default: {}, back: {aliases: [other]}}
    secrets: [s, {source: t, target: x, uid: "1", mode: 0400}]
    configs: [{source: c, target: /etc/c}]
    volumes:
      - data:/data
      - kept:/kept:nocopy
      - shared:/shared
      - /anonymous
      - /srv:/srv:ro,rslave
      - {type: tmpfs, target: /t, tmpfs: {size: 1000}}
    deploy:
      replicas: 0
      labels: {x: "1"}
      placement: {constraints: [node.role == manager], preferences: [spread: node.labels.z], max_replicas_per_node: 2}
      resources:
        limits: {cpus: "0.25", memory: 64M, pids: 10}
        reservations: {memory: "10000001", generic_resources: [discrete_resource_spec: {kind: gpu, value: 1}]}
      restart_policy: {condition: on-failure, delay: 0s, max_attempts: 3, window: 1m}
      update_config: {parallelism: 0, order: stop-first, max_failure_ratio: 0.1}
      rollback_config: {monitor: 2s, delay: 1s, failure_action: continue}
networks:
  back: {internal: true, attachable: true, labels: {"n": m}, ipam: {config: [subnet: 10.77.0.0/24]}}
  outside: {external: true, name: host}
volumes:
  data: {}
  kept: {name: kept, driver: local, driver_opts: {type: tmpfs, device: tmpfs}, labels: {v: w}}
  shared: {external: true}
secrets: {s: {file: ./content}, t: {file: ./content}}
configs: {c: {file: ./content, labels: {k: l}}}
"""


def test_deploying_a_generated_source_changes_nothing(host, stack, tmp_path):
    (tmp_path / "content").write_text("server {\n\troot $dir;\n\n  # remark\n}\n")
    (tmp_path / "stack.yml").write_text(RICH.replace("IMAGE", IMAGE))
    host.docker("stack", "deploy", "--resolve-image=never", "-c", str(tmp_path / "stack.yml"), stack.name)
    host.docker("service", "update", "-d", "--no-resolve-image", "--force", "--dns-rm", "192.0.2.1",
                "--limit-memory", "1g", f"{stack.name}_plain")
    shown = stack.get()
    assert (shown["Generated"], shown["Version"], shown["Unexpressed"]) == (True, 0, [])
    plan = stack.put(shown["Source"], query="dry-run=1")["Plan"]
    assert actions(stack.put(shown["Source"], query="prune=1")) == {}, json.dumps(plan)


@pytest.mark.slow
@pytest.mark.parametrize("size, restored", [(10, True), (LIMIT_STACK_ADOPTED_CONFIGS + 1, False)])
def test_the_first_deployment_over_a_stack_of_docker_is_rolled_back(host, stack, tmp_path, size, restored):
    (tmp_path / "content").write_text("x" * size)
    (tmp_path / "stack.yml").write_text(RICH.replace("IMAGE", IMAGE))
    host.docker("stack", "deploy", "--resolve-image=never", "-c", str(tmp_path / "stack.yml"), stack.name)
    before = stack.get()["Source"]
    assert stack.put(compose("plain", "new", more="    user: '7'\n"), query="prune=1")["Version"] == 2
    host.docker("config", "rm", f"{stack.name}_c")
    host.docker("network", "rm", f"{stack.name}_back")
    result = stack.call("POST", "/rollback?version=1", status=200 if restored else 400)
    assert stack.get()["Source"] == before if restored else "config not found" in result["message"]


def test_a_generated_source_names_what_it_lacks(stack):
    stack.put(compose("a", more="    security_opt: [no-new-privileges]\n    shm_size: 1g\n    group_add: [5]\n"), 201)
    assert actions(stack.put(stack.get("?generate=1")["Source"])) == {}
    stack.put(compose("a", more="    tmpfs: ['/t:exec']\n"))
    assert stack.get("?generate=1")["Unexpressed"] == [
        f"{stack.name}_a: TaskTemplate.ContainerSpec.Mounts.TmpfsOptions.Options"]


def test_a_stack_expires_with_its_volume(stack):
    def volumes():
        return [v["Name"] for v in stack.caller.get("/volumes")["Volumes"] if v["Name"].startswith(f"{stack.name}_")]

    text = running("sleep 1000") + "    volumes: ['data:/data']\nvolumes: {data: {}}\n"
    stack.put(text, 201, "expires=3d&expire-volumes")
    assert stack.get()["Expiry"]["Volumes"]
    wait_for("the volume is created", volumes)
    stack.put(text, query="expires=1ms&expire-volumes")
    wait_for("the volume is deleted", lambda: not volumes(), 60)
    stack.get(status=404)


@pytest.mark.slow
def test_a_repeated_deployment_fails_while_the_tasks_keep_crashing(stack):
    text = running("[sh, -c, 'sleep 4; exit 1']", "restart_policy: {delay: 100ms}")
    stack.put(text, 201, "wait&progress=0")
    wait_for("the crash loop", lambda: "tasks-failing" in stack.caller.text(f"/problems?service={stack.name}_web"),
             seconds=90)
    assert "its tasks keep failing" in stack.put(text, 424, "wait&progress=0")["Verdict"]["Message"]
