"""A request for one of Shoal's own routes is applied as it is written, or the response says why not."""

import base64
import itertools
import json
import re
import subprocess

import needs
import pytest
import scopelib
from enginelib import BUILD, IMAGE
from referencelib import DOCS, needs_yaml, operations, resolved, routes
from waiting import wait_for

pytestmark = needs.ENGINE
NAMES = (f"shop{i}" for i in itertools.count())
WITHHELD = "__SHOAL_SECRET_WITHHELD__"
IDLE = {"image": IMAGE, "deploy": {"replicas": 0}}
RUNNING = {"image": IMAGE, "command": "sleep 1000", "stop_grace_period": "0s"}


class Stack:
    def __init__(self, host):
        self.host, self.caller, self.name = host, scopelib.Caller(host, path=host.sock), next(NAMES)
        self.path = f"/stacks/{self.name}"

    def put(self, file, status=200, query="", **members):
        got, text = self.caller.ask("PUT", f"{self.path}?resolve-image=never&{query}",
                                    {"Files": {"compose.yaml": json.dumps(file)}, **members})
        assert got == status, text
        return json.loads(text)

    def warnings(self, *args, **members):
        return "\n".join(warning["Message"] for warning in self.put(*args, **members)["Warnings"])

    def refusal(self, file, **members):
        return "\n".join(error["Message"] for error in self.put(file, 400, **members)["Errors"])

    def spec(self, service):
        return self.caller.get(f"/services/{self.name}_{service}")["Spec"]

    def shoal(self, *args, cwd=None, status=0):
        done = subprocess.run([BUILD / "bin/shoal", "-H", f"unix://{self.host.sock}", *args, self.name], cwd=cwd,
                              env={"HOME": str(self.host.root)}, capture_output=True, text=True, check=False)
        assert done.returncode == status, done
        return done.stdout + done.stderr

    def plan(self, file, status=0):
        path = self.host.root / f"{self.name}.yaml"
        path.write_text(json.dumps(file))
        return self.shoal("stack", "plan", "--resolve-image=never", "-c", path, status=status)

    def drift(self):
        return self.caller.get(self.path)["Drift"]


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    with scopelib.manager(tmp_path_factory.mktemp("requests")) as made:
        yield made


@pytest.fixture
def stack(host):
    made = Stack(host)
    yield made
    made.caller.ask("DELETE", made.path)


def send(stack, method, path, body=None):
    """Returns the status and the headers Warning."""
    with stack.caller.open(method, path, body) as response:
        return response.status, " ".join(response.headers.get_all("Warning", []))


def test_warnings_and_errors_reach_the_terminal_escaped(host, tmp_path):
    odd, escaped = "a\x1b[2J\nb", r"a\x1b[2J\nb"
    (tmp_path / "compose.yaml").write_text(json.dumps({"services": {"web": {**IDLE, "ports": [odd], odd: 1}}}))
    for args in (["service", "create", "-d", "--no-resolve-image", "--replicas=0", f"--label=shoal.{odd}=1", IMAGE],
                 ["stack", "config", "-c", "compose.yaml"]):
        said = subprocess.run([BUILD / "bin/shoal", "-H", f"unix://{host.sock}", *args], cwd=tmp_path, env={},
                              capture_output=True, text=True, check=False).stderr
        assert escaped in said and "\x1b" not in said and "\nb" not in said


def test_unset_variables_are_all_listed_and_nothing_is_deployed(host, tmp_path):
    stack = Stack(host)
    web = {**IDLE, "env_file": "web.env", "environment": {"A": "$IN_YAML", "B": "${OPTIONAL:-}"}}
    files = {"compose.yaml": json.dumps({"services": {"web": web}}), ".env": "\nA=x$IN_DOTENV", "web.env": "C=$IN_FILE"}
    expected = [(".env", 2, "A"), ("compose.yaml", 1, "IN_YAML"), ("web.env", 1, "C")]
    named = re.compile(r"the (?:variable|value of) (\w+) (?:uses a variable that )?is not set")
    for query in "", "dry-run=1":
        errors = stack.put({}, 400, query, Files=files)["Errors"]
        assert [(error["File"], error["Line"], named.match(error["Message"])[1]) for error in errors] == expected
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    for command in ["deploy", stack.name], ["plan", stack.name], ["config"]:
        done = subprocess.run([BUILD / "bin/shoal", "-H", f"unix://{host.sock}", "stack", *command, "-c",
                               "compose.yaml"], cwd=tmp_path, env={}, capture_output=True, text=True, check=False)
        assert done.returncode == 1
        assert named.findall(done.stderr) == [name for _, _, name in expected]
        assert "IN_DOTENV" not in done.stderr and "IN_FILE" not in done.stderr  # Each could be a part of a password.
    assert stack.caller.ask("GET", stack.path)[0] == 404
    stack.put({}, 201, Files=files, Variables=dict.fromkeys(["IN_DOTENV", "IN_YAML", "IN_FILE"], ""))


def test_an_unclear_request_changes_no_stack(stack):
    stack.put({"services": {"a": IDLE, "b": IDLE}}, 201)
    one = {"services": {"a": IDLE}}
    for query in "prune=off", "prune=undefined", "prune=null", "prune=", "check=", "dry-run=maybe":
        assert query.split("=")[0] in stack.put(one, 400, query)["message"]
    assert "DryRun" in stack.put(one, 400, DryRun=True)["message"]
    assert send(stack, "POST", f"{stack.path}/rollback?version=")[0] == 400
    assert stack.caller.get(stack.path)["Version"] == 1
    assert "ignored: Env" in stack.warnings(one, query="dry-run=True", Env={"A": "1"}, Images={})
    assert f"service {stack.name}_b keeps running" in stack.warnings(one, query="prune=false", DryRun=None)
    assert stack.warnings(one, query="prune=0") == ""
    assert "remove" in [o["Action"] for o in stack.put(one, query="prune")["Objects"]]


def test_other_routes_refuse_a_false_dry_run_and_warn_about_what_they_ignore(stack):
    stack.put({"services": {"a": IDLE}}, 201)
    service, quota = f"/services/{stack.name}_a", f"/quotas/{stack.name}"
    for method, path, body in (("PUT", f"{quota}?dry-run=1", {}), ("POST", f"{service}/run", {"dry_run": True}),
                               ("POST", f"{service}/rebalance?stop=undefined", None),
                               ("POST", "/swarm/restore?dryRun", None)):
        status, text = stack.caller.ask(method, path, body)
        assert status == 400 and ("dry run" in text or "true or false" in text), (path, text)
    assert send(stack, "GET", quota) == (404, "")
    for method, path, body, warning in (
            ("GET", "/problems?servce=a", None, "unknown query parameter servce"),
            ("GET", "/problems?%0d%22=1", None, "parameter ?? is"),
            ("GET", f"{stack.path}?generate=off", None, "taken as true"),
            ("GET", f"{stack.path}?format=json&format=yaml", None, "first value of format"),
            ("POST", f"{service}/rebalance", {"Stop": True}, "body is ignored"),
            ("POST", "/proxy", {"Enabled": False, "ACME": {"Mail": "a@example.test"}}, "ignored: Mail"),
            ("POST", "/plan/check?dry-run=1", {"Indx": 1}, "ignored: Indx")):
        status, warnings = send(stack, method, path, body)
        assert status < 300 and warning in warnings, (path, status, warnings)
    assert send(stack, "GET", "/services?unknown=1") == (200, "")
    assert stack.caller.ask("POST", "/services/create?check=", {"TaskTemplate": {"ContainerSpec": IDLE}})[0] == 400


def test_dockers_routes_refuse_a_dry_run(stack):
    stack.put({"services": {"a": IDLE}}, 201)
    path = f"/services/{stack.name}_a"
    before = stack.caller.get(path)
    update, spec = f"{path}/update?version={before['Version']['Index']}", {**before["Spec"], "Labels": {"dry-run": "1"}}
    for method, target, body in (("POST", f"/v1.45{update}&dry-run=1", spec),
                                 ("POST", update, {**spec, "DryRun": True}),
                                 ("DELETE", f"{path}?dryRun=All", None), ("DELETE", path, {"dry_run": 1}),
                                 ("DELETE", stack.path, {"DryRun": True}), ("POST", "/images/prune?dry-run", None),
                                 ("POST", "/services/create?dry-run=1", {**spec, "Name": "other"}),
                                 ("POST", "/containers/create", {"Image": IMAGE, "Cmd": ["true"], "dryRun": True}),
                                 ("POST", "/swarm/recover", {"dry_run": True})):
        status, text = stack.caller.ask(method, target, body)
        assert status == 400 and "would not be a dry run" in text, (target, text)
    assert stack.caller.get(f"{path}?dry-run=1")["Spec"] == before["Spec"]
    assert "would not be" not in stack.caller.ask("POST", "/swarm/recover", {"DryRun": True})[1]
    assert send(stack, "POST", f"{update}&dry-run=0", {**spec, "DryRun": False}) == (200, "")
    assert send(stack, "DELETE", path, {"DryRun": False}) == (200, "")


def test_misspelt_names_cause_warnings(stack):
    file = {"services": {"a": IDLE, "b": {**IDLE, "profiles": ["debug"]}}}
    assert stack.warnings(file, 201, "profile=debug&profile=*") == ""
    assert "no service has the profile debgu" in stack.warnings(file, query="profile=debgu")
    file["services"]["a"] = {**IDLE, "deploy": {"replicas": 0, "labels": {"Shoal.Allow-From": "none"}}}
    assert re.search("Shoal.Allow-From is unknown .* shoal.allow-from", stack.plan(file))
    assert "parameter version is ignored" in send(stack, "GET", f"{stack.path}?version=7")[1]
    stack.host.docker("volume", "create", stack.name)
    with stack.caller.open("POST", f"/volumes/{stack.name}/export") as response:
        archive = response.read()
    status, warnings = send(stack, "POST", f"/volumes/{stack.name}-copy/import?stak=x", archive)
    assert status == 204 and "parameter stak is ignored" in warnings


@needs_yaml
def test_the_documented_parameters_are_known(stack):
    only_with_tls = {"OIDCExchange", "OIDCLogin", "OIDCLoginURL", "OIDCProviderList"}
    extensions = {route[2] for route in routes(DOCS / "api-coverage.md", "Shoal's routes")} - {"UIFile", *only_with_tls}
    for name in sorted(extensions):
        method, path, operation = operations()[name]
        known = [resolved(p)["name"] for p in operation.get("parameters", []) if resolved(p)["in"] == "query"]
        query = "".join(f"{parameter}=0&" for parameter in known) + "last=1&Dry_Run=1"  # no write gets to run
        with stack.caller.open(method, f"{path.format(id='none', name='none')}?{query}") as response:
            text = response.headers.get("Warning") or json.load(response)["message"]
        assert re.findall(r'unknown query parameter "?([\w-]+)', text)[:1] == ["last"], (name, text)


def test_a_changed_network_is_refused_in_plans_and_deployments(stack):
    file = {"services": {"a": IDLE},
            "networks": {"default": {"labels": {"a": "b"}, "ipam": {"config": [{"subnet": "10.87.0.0/24"}]}}}}
    stack.put(file, 201)
    for settings, keys in (({"internal": True, "driver_opts": {"encrypted": ""}}, "internal, driver_opts"),
                           ({"ipam": {"config": [{"subnet": "10.86.0.0/24"}]}, "labels": {"a": "c"}}, "ipam, labels")):
        changed = {"services": {"a": IDLE, "b": IDLE}, "networks": {"default": settings}}
        for text in stack.plan(changed, 1), stack.refusal(changed, query="dry-run"), stack.refusal(changed):
            assert f"cannot change {keys} of the existing network {stack.name}_default" in text
    assert stack.caller.ask("GET", f"/services/{stack.name}_b")[0] == 404 and stack.drift() == []
    file["networks"] = {"default": {"driver": "overlay", "enable_ipv4": True, "ipam": {"driver": "default"}}}
    assert stack.warnings(file) == ""
    drift, = stack.drift()
    assert drift["Network"] == f"{stack.name}_default" and "Labels.a" in [c["Field"] for c in drift["Changes"]]
    assert f"network {stack.name}_default has other settings" in stack.shoal("stack", "export")


def test_a_plain_bridge_becomes_an_overlay_network_unless_it_exists(host, stack):
    host.docker("network", "create", "--scope=swarm", "--driver=bridge", f"{stack.name}_old",
                f"--label=com.docker.stack.namespace={stack.name}")
    networks = {"new": {"driver": "bridge"}, "old": {"driver": "bridge"},
                "local": {"driver": "bridge", "driver_opts": {"com.docker.network.bridge.enable_icc": "true"}}}
    file = {"services": {"a": {**IDLE, "networks": list(networks)}}, "networks": networks}
    assert stack.warnings(file) == stack.warnings(file) == ""
    drivers = [stack.caller.get(f"/networks/{stack.name}_{name}")["Driver"] for name in networks]
    assert drivers == ["overlay", "bridge", "bridge"]
    networks["old"] = {}
    assert "cannot change driver of the existing network" in stack.refusal(file)


def test_a_stack_of_docker_has_the_networks_of_its_file(host, stack, tmp_path):
    file = {"version": "3.9", "services": {"a": IDLE}, "networks": {"default": {
        "internal": True, "labels": {"a": "b"}, "ipam": {"config": [{"subnet": "10.88.0.0/24"}]}}}}
    (tmp_path / "stack.yml").write_text(json.dumps(file))
    host.docker("stack", "deploy", "--resolve-image=never", "-c", str(tmp_path / "stack.yml"), stack.name)
    assert stack.warnings(file) == "" and stack.drift() == []


def test_other_options_of_a_volume_are_refused_until_it_is_removed(host, stack, tmp_path):
    def file(size):
        return {"services": {"a": {**IDLE, "volumes": ["data:/data"]}},
                "volumes": {"data": {"driver_opts": {"type": "tmpfs", "device": "tmpfs", "o": f"size={size}"}}}}

    def status(size):
        return stack.caller.ask("PUT", f"{stack.path}?resolve-image=never&dry-run",
                                {"Files": {"compose.yaml": json.dumps(file(size))}})[0]

    def create():
        host.docker("volume", "create", "-o", "type=tmpfs", "-o", "device=tmpfs", "-o", "o=size=1m", volume)

    volume = f"{stack.name}_data"
    create()
    wait_for("the node's report", lambda: status("2m") == 400)
    assert stack.warnings(file("1m"), 201) == "" and stack.drift() == []
    (tmp_path / "stack.yml").write_text(json.dumps({"version": "3.9", **file("2m")}))
    by_docker = subprocess.run(["docker", "-H", f"unix://{host.sock}", "stack", "deploy", "--resolve-image=never", "-c",
                                tmp_path / "stack.yml", stack.name], capture_output=True, text=True, check=False)
    for text in stack.plan(file("2m"), 1), stack.refusal(file("2m")), by_docker.stderr:
        assert f"cannot change driver_opts of volume {volume}, which exists on node" in text
    assert "cannot change driver_opts" in stack.refusal({**file("1m"), "volumes": {"data": {}}})
    host.docker("volume", "rm", volume)
    wait_for("the node's report", lambda: status("2m") == 200)
    stack.put(file("2m"))
    create()
    wait_for("drift", lambda: stack.drift() == [{"Service": "", "Volume": volume, "State": "changed"}])
    assert f"volume {volume} exists with other driver_opts on node" in stack.warnings(file("2m"))
    host.docker("service", "scale", "--detach", f"{stack.name}_a=0")


def test_another_driver_for_the_volume_of_a_plugin_is_refused(stack):
    def file(**volume):
        return {"services": {"a": {**IDLE, "volumes": ["data:/data"]}}, "volumes": {"data": volume}}

    stack.put(file(driver="one"), 201)
    assert "cannot change driver of volume" in stack.refusal(file(driver="two"))
    assert "cannot change driver_opts of volume" in stack.refusal(file(driver="one", driver_opts={"a": "b"}))
    stack.put(file(driver="two", name="other"))


def test_an_external_volume_that_no_node_has_is_a_warning(host, stack):
    file = {"services": {"a": {**IDLE, "volumes": ["data:/data", "own:/own"]}},
            "volumes": {"data": {"external": True, "name": stack.name}, "own": {}}}
    for text in stack.plan(file), stack.warnings(file, 201):
        assert re.findall(r"no node reports the external volume (\w+)", text) == [stack.name]
    status, text = host.caller("deploy", "guest").ask("PUT", "/stacks/guest?resolve-image=never",
                                                      {"Files": {"compose.yaml": json.dumps(file)}})
    assert status == 403 and "no node reports" not in text
    host.docker("volume", "create", stack.name)
    wait_for("the node's report", lambda: "no node reports" not in stack.warnings(file, query="dry-run"))


def policy(rules):
    return {**IDLE, "deploy": {"replicas": 0, "labels": {"shoal.allow-from": rules}}}


def test_rules_are_checked_against_the_whole_stack(host, stack):
    file = {"services": {"db": policy("api_server:80,web,./*,./web,db"), "web": {**IDLE, "depends_on": ["db"]},
                         "api_server": {**IDLE, "depends_on": ["db"]}}}
    assert "rule" not in stack.plan(file) + stack.warnings(file, 201)
    assert stack.spec("db")["Labels"]["shoal.allow-from"].startswith(f"{stack.name}/api_server:80, web")
    file["services"]["db"] = policy("wbe, blling_*, api_sever")
    for text in stack.plan(file), stack.warnings(file):
        assert "rule wbe in shoal.allow-from matches no service" in text and "rule blling_* in" in text
        assert "means the service sever of the stack api" in text


def test_a_generated_file_keeps_a_peer_of_another_stack(host, stack, tmp_path):
    rules = {label: "eu_web:80/tcp, us_web, db" for label in ("shoal.allow-from", "shoal.allow-to")}
    path = tmp_path / "stack.yml"
    path.write_text(json.dumps({"version": "3.9", "services": {
        "db": {**IDLE, "deploy": {"replicas": 0, "labels": rules}}, "eu_web": IDLE}}))
    host.docker("stack", "deploy", "--resolve-image=never", "-c", str(path), stack.name)
    stack.shoal("stack", "export", "--generate", "-o", tmp_path / "out")
    stack.shoal("stack", "deploy", "-d", "--resolve-image=never", "-c", tmp_path / "out/compose.yaml")
    assert {stack.spec("db")["Labels"][label] for label in rules} == {"eu/web:80/tcp, us_web, db"}


def test_a_loopback_rule_is_a_warning(stack):
    for rule in "127.0.0.1:80", "[::1]:80", "127.0.0.0/8":
        assert f"rule {rule} in shoal.allow-from matches no client" in stack.plan({"services": {"a": policy(rule)}})
    assert "rule" not in stack.plan({"services": {"a": policy("0.0.0.0/0, [::/0]:80, ./*")}})


def test_a_token_learns_the_commands_that_it_may_use(host, stack):
    caller = host.caller("deploy", stack.name)
    for method, path, advice in (("GET", "/volumes", "volume ls --all-nodes"), ("DELETE", "/volumes/a", "--node"),
                                 ("POST", "/containers/a/exec", "shoal exec SERVICE.SLOT")):
        status, text = caller.ask(method, path)
        assert status == 403 and advice in text


def test_a_token_learns_where_a_label_belongs(host, stack):
    stack.caller = host.caller("deploy", stack.name)
    refusal = stack.put({"services": {"a": {**IDLE, "labels": {"shoal.allow-from": "none"}}}}, 403)
    assert "use deploy.labels" in refusal["message"]


def test_the_placeholder_never_becomes_a_secret(host, stack, tmp_path):
    (tmp_path / "password").write_text("real")
    (tmp_path / "compose.yaml").write_text(json.dumps({
        "version": "3.9", "services": {"a": {**IDLE, "secrets": ["s"]}},
        "secrets": {"s": {"file": "password", "labels": {"shoal.rotate": "true"}}}}))
    stack.shoal("stack", "deploy", "-d", "--resolve-image=never", "-c", "compose.yaml", cwd=tmp_path)
    before = stack.caller.get(f"/secrets/{stack.name}_s")
    assert "A secret is withheld from password" in stack.shoal("stack", "export", "-o", tmp_path / "out")
    for name in stack.name, "copy":
        done = host.daemon.run("stack", "deploy", "--resolve-image=never", "-c", f"{tmp_path}/out/compose.yaml", name)
        assert done.returncode and WITHHELD in done.stderr, done
    data = base64.b64encode(f"A={WITHHELD}\n".encode()).decode()
    assert stack.caller.ask("POST", "/secrets/create", {"Name": "other", "Data": data})[0] == 400
    assert stack.caller.get("/secrets", name=[stack.name, "copy", "other"]) == [before]


@pytest.mark.slow
def test_a_withheld_secret_keeps_the_value_that_a_rollback_restored(host, stack, tmp_path):
    def value():
        task, = stack.caller.get("/tasks", service=[f"{stack.name}_a"], **{"desired-state": ["running"]})
        return host.docker("exec", task["Status"]["ContainerStatus"]["ContainerID"], "cat", "/run/secrets/s")

    service = {**RUNNING, "secrets": ["s"], "deploy": {"update_config": {"monitor": "100ms"}}}
    for content, status in ("right", 201), ("wrong", 200):
        file = {"services": {"a": service}, "secrets": {"s": {"content": content, "labels": {"shoal.rotate": "true"}}}}
        stack.put(file, status, "wait&progress=0")
    stack.caller.post(f"{stack.path}/rollback?wait&progress=0&restore-secrets", None)
    stack.shoal("stack", "export", "-o", tmp_path / "out")
    assert "Secrets" not in stack.shoal("stack", "plan", "--resolve-image=never", "-c", tmp_path / "out/compose.yaml")
    source = stack.caller.get(stack.path)["Source"]
    assert "keeps an earlier value" in stack.warnings(None, query="wait&progress=0", **source)
    assert value() == "right"
    stack.put(file, query="wait&progress=0")
    assert value() == "wrong"


def test_a_superseded_wait_has_not_failed(stack):
    stuck = {**RUNNING, "deploy": {"placement": {"constraints": ["node.labels.absent==1"]}}}
    body = {"Files": {"compose.yaml": json.dumps({"services": {"a": stuck}})}}
    with stack.caller.open("PUT", f"{stack.path}?wait&resolve-image=never", body) as response:
        response.readline(), response.readline()
        stack.put({"services": {"a": {**stuck, "user": "7"}}})
        assert json.loads(response.readlines()[-1])["State"] == "superseded"


def test_a_completed_job_needs_no_tasks(stack):
    def counts():
        return [(s["RunningTasks"], s["DesiredTasks"]) for s in stack.caller.get("/stacks") if s["Name"] == stack.name]

    stack.put({"services": {"a": RUNNING, "job": {"image": IMAGE, "command": "true",
                                                  "deploy": {"mode": "replicated-job"}}}}, 201)
    wait_for("one of one task", lambda: counts() == [(1, 1)])
