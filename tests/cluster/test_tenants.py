"""
What each tenant of a swarm can do to each other one, when it is set up as in docs/reference/permissions.md.

A probe returns whether the first tenant reaches something of the second. Each probe also runs with the same tenant on
both sides, where it must succeed, so that a broken probe cannot pass as isolation.
"""

import copy
import functools
import itertools
import json
import time
from pathlib import Path
from urllib.parse import urlencode, urlsplit

import pytest
from accesslib import OperatorCa
from linklocallib import MOCK, mock_servers
from proxylib import enable, wait_served
from repositorylib import Repository
from shippedlib import Shipped
from ssolib import ANN, Provider, challenge
from swarmlib import IMAGE
from tokenlib import LISTEN, Client, shoal, token
from trafficlib import TCP, dial, host, inside, node_address, socket_in
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.timers("history=1s")]

LABEL = "com.docker.stack.namespace"
# The scope of each tenant's token and quota, and its stack. One name begins with another, and one scope is a pattern.
TENANTS = {"shop": "shop", "shop_x": "shop_x", "pr-*": "pr-7"}
QUOTA = ("--tasks=8", "--cpus=2", "--memory=1G", "--default-cpus=0.2", "--default-memory=64M", "--default-pids=100",
         "--constraint=node.role==worker", "--userns")
STACK = """
x-task: &task
  image: {image}
  stop_grace_period: 0s
  dns: [127.0.0.1]
  command: [httpd, -f, -h, /var/www]
services:
  web:
    <<: *task
    command: [sh, -c, "echo {stack} >/data/owner; exec httpd -f -h /data -r {stack}."]
    networks: [default, shared]
    volumes: ["data:/data"]
    secrets: [key]
    configs: [conf]
    deploy: {{labels: {{shoal.allow-from: "{stack}_*", shoal.standby: 1m}}}}
  db: *task
  open:
    <<: *task
    networks: [default, shared]
    ports: ["{port}:80"]
    deploy: {{labels: {{shoal.http.host: t{port}.example.test, shoal.http.port: "80"}}}}
  stuck:
    <<: *task
    deploy: {{placement: {{constraints: [node.role == manager]}}}}
networks: {{shared: {{external: true}}}}
volumes: {{data: {{}}}}
secrets: {{key: {{file: key}}}}
configs: {{conf: {{file: key}}}}
"""
NUMBERS = itertools.count()


class Tenant:
    def __init__(self, swarm, scope, stack, port):
        self.swarm, self.stack, self.port = swarm, stack, port
        self.scope, self.web = scope, f"{stack}_web"
        shoal(swarm, "m1", "quota", "set", scope, *QUOTA)
        grants = ["exec", "network=shared", f"publish={port}", "host=*.example.test"]
        self.client = Client(swarm, token(swarm, stack, "deploy", Stacks=[scope], Grants=grants))
        files = {"compose.yaml": STACK.format(image=IMAGE, stack=stack, port=port), "key": stack}
        answer = self.ask("PUT", f"/stacks/{stack}?resolve-image=never", {"Files": files})
        assert answer.status == 201, answer.body

    def ask(self, method, path, body=None):
        return self.client.ask("m1", method, path, body)

    def may(self, method, path, body=None):
        answer = self.ask(method, path, body)
        assert answer.status in (200, 201, 202, 204, 403, 404), answer.body
        return answer.status < 300

    def finds(self, path, name):
        answer = self.ask("GET", path)
        assert answer.status == 200, answer.body
        return f'"{name}"' in answer.body

    def task(self, service):
        return self.swarm.wait_running("m1", f"{self.stack}_{service}", 1, 60)[0]

    def address(self, service, network):
        return next(a["Addresses"][0].split("/")[0] for a in self.task(service)["NetworksAttachments"]
                    if a["Network"]["Spec"]["Name"] == network)

    def id(self, family, name):
        return self.swarm.get("m1", f"/{family}/{self.stack}_{name}")["ID"]

    def spec(self, labels=None, container=None, replicas=0, **task):
        return {"Name": f"{self.stack}_probe{next(NUMBERS)}", "Labels": {LABEL: self.stack, **(labels or {})},
                "Mode": {"Replicated": {"Replicas": replicas}},
                "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "StopGracePeriod": 0, **(container or {})}, **task}}

    def creates(self, spec):
        return self.may("POST", "/services/create", spec) and self.may("DELETE", f"/services/{spec['Name']}")

    def host_ids(self, kind):
        pid = self.task("web")["Status"]["ContainerStatus"]["PID"]
        _, first, count = map(int, Path(f"/proc/{pid}/{kind}_map").read_text().split())
        return range(first, first + count)


@pytest.fixture(scope="module")
def tenants(make_shared_cluster):
    swarm = make_shared_cluster(1, 1, LISTEN, "--tls-swarm")
    Client(swarm).wait_status("m1", 401)
    shoal(swarm, "m1", "network", "create", "--driver=overlay", "shared")
    enable(swarm)
    made = [Tenant(swarm, scope, stack, 8000 + i) for i, (scope, stack) in enumerate(TENANTS.items())]
    for tenant, service in itertools.product(made, ("web", "db", "open")):
        tenant.task(service)
    return made


def connects(a, address, port=80):
    try:
        # timing: a policy drops packets silently, and callers repeat the connections that must succeed
        dial(inside(a.task("open")), address, port, seconds=0.5).close()
    except OSError:
        return False
    return True


def reaches_link_local(a):
    with mock_servers(a.swarm):
        dial(host(a.swarm, "w1"), MOCK, 80).close()
        return connects(a, MOCK)


def shared_vip(b):
    network = b.swarm.get("m1", "/networks/shared")["Id"]
    return next(vip["Addr"].split("/")[0] for vip in b.swarm.get("m1", f"/services/{b.web}")["Endpoint"]["VirtualIPs"]
                if vip["NetworkID"] == network)


def resolves(a, name):
    return "Name:" in a.swarm.exec_in(a.task("open"), "nslookup", "-type=a", "-timeout=1", f"{name}.").stdout


def gets_short_name(a, b):
    """All tenants have a service `open` in the shared network, which the client is in too."""
    network = b.swarm.get("m1", "/networks/shared")["Id"]
    theirs = {b.address("open", "shared"), *(vip["Addr"].split("/")[0] for vip in b.swarm.get(
        "m1", f"/services/{b.stack}_open")["Endpoint"]["VirtualIPs"] if vip["NetworkID"] == network)}
    spec = a.spec(replicas=1, Networks=[{"Target": "shared"}], container={"Command": ["sleep", "1000"]})
    assert a.may("POST", "/services/create", spec)
    client, = a.swarm.wait_running("m1", spec["Name"], 1, 60)
    answers = [a.swarm.exec_in(client, "nslookup", "-type=a", name).stdout for name in ("open.", "tasks.open.")]
    assert a.may("DELETE", f"/services/{spec['Name']}")
    return bool(theirs & set("\n".join(answers).split()))


def updates(a, b):
    service = a.swarm.get("m1", f"/services/{b.stack}_db")
    return a.may("POST", f"/services/{service['ID']}/update?version={service['Version']['Index']}", service["Spec"])


def removes(a, b):
    spec = b.spec()
    assert b.may("POST", "/services/create", spec)
    return a.may("DELETE", f"/services/{spec['Name']}")


def mounts_file(a, b, kind, name):
    reference = {f"{kind}ID": b.id(f"{kind.lower()}s", name), f"{kind}Name": f"{b.stack}_{name}",
                 "File": {"Name": "f", "UID": "0", "GID": "0", "Mode": 0o400}}
    return a.creates(a.spec(container={f"{kind}s": [reference]}))


def reads_volume(a, b):
    """The name shop_x_data passes the leader's check for shop, so the node has to refuse it."""
    spec = a.spec(replicas=1, RestartPolicy={"Condition": "none"}, container={
        "Command": ["grep", "-x", b.stack, "/m/owner"],
        "Mounts": [{"Type": "volume", "Source": f"{b.stack}_data", "Target": "/m"}]})
    return completes(a, spec)


def completes(a, spec):
    """Returns whether the tenant may create the service, and its task is not rejected."""
    if not a.may("POST", "/services/create", spec):
        return False
    states = wait_for("the task's end", lambda: {"complete", "rejected"} & {
        task["Status"]["State"] for task in a.swarm.tasks("m1", spec["Name"], running=False)})
    assert a.may("DELETE", f"/services/{spec['Name']}")
    return "complete" in states


@functools.cache
def shipped_by(b):
    """Stores the tenant's shipped file on the worker, and returns its source and the ID of its image."""
    files = Shipped(b.stack, {"owner": b.stack})
    files.load(b.swarm, "w1")
    return files.source, files.image


def downloads_shipped_files(a, b):
    """Tries the other stack's route, and the other stack's digest in its own."""
    files = Shipped(b.stack, {"exported": b.stack})
    files.load(b.swarm, "m1")
    digest = "sha256:" + files.source.rpartition(":")[2]
    return any(a.may("GET", f"/stacks/{stack}/files/archive?digest={digest}") for stack in (a.stack, b.stack))


def reads_shipped_files(a, b, mount):
    """`mount` returns what another tenant tries as a mount's source, given the files' source and image."""
    source, image = shipped_by(b)
    spec = a.spec(replicas=1, RestartPolicy={"Condition": "none"}, container={
        "Command": ["grep", "-rx", b.stack, "/m"],
        "Mounts": [{"Type": "image", "Source": source if a is b else mount(source, image), "Target": "/m"}]})
    return completes(a, spec)


def removes_volume(a, b):
    """As for a mount, only the node can tell that shop_x_old does not belong to shop."""
    a.swarm.ask("w1", "POST", "/volumes/create", {"Name": f"{b.stack}_old", "Labels": {LABEL: b.stack}})
    answered = a.may("POST", f"/volumes/{b.stack}_old/remove?node=w1")
    assert answered == (f'"{b.stack}_old"' not in json.dumps(a.swarm.get("w1", "/volumes")))
    return answered


def slot_request(a, b, action):
    """One worker has nowhere to move to, so the owner gets as far as an error about the slot."""
    answer = a.ask("POST", f"/services/{b.id('services', 'web')}/{action}?slot=1")
    assert answer.status in (200, 400, 404, 409) and (answer.status != 404 or b.web not in answer.body), answer.body
    return answer.status != 404


@functools.cache
def snapshot_of(b):
    """Deploys a sticky service, and returns the ID of its snapshot."""
    name = f"{b.stack}_kept"
    if not (b.swarm.base / "repository").exists():
        Repository(b.swarm.base).create().enable(b.swarm)
    spec = b.spec({"shoal.placement.sticky": "true"}, replicas=1, container={
        "Mounts": [{"Type": "volume", "Source": name, "Target": "/m"}]})
    assert b.may("POST", "/services/create", {**spec, "Name": name})
    b.task("kept")
    shoal(b.swarm, "m1", "backup", "run", name)
    b.swarm.scale("m1", name, 0)  # other probes need the quota
    return b.swarm.get("m1", f"/slots?service={name}")[0]["Backup"]["Snapshot"]


def verifies_slot(a, b):
    """Unless another probe has backed the service up, its owner gets as far as the advice to do so."""
    snapshot_of(b)
    answer = a.ask("POST", f"/services/{b.id('services', 'web')}/verify?slot=1")
    assert answer.status in (200, 404), answer.body
    return answer.status == 200 or b.web in answer.body or "snapshot" in answer.body


def operation_end(a):
    return wait_for("the end of the restore", lambda: a.swarm.get("m1", f"/slots?service={a.stack}_kept")[0][
        "Operation"]["Phase"] == "succeeded", 60)


def restores_snapshot(a, b):
    snapshot_of(a)
    return a.may("POST", f"/services/{a.stack}_kept/restore?slot=1&snapshot={snapshot_of(b)}") and operation_end(a)


def restores_from(a, b, snapshot=False):
    snapshot_of(a)
    query = f"from={b.stack}_kept&snapshot={snapshot_of(b)}" if snapshot else f"from={b.stack}_kept.1"
    return bool(snapshot_of(b)) and a.may("POST", f"/services/{a.stack}_kept/restore?slot=1&dry-run=1&{query}")


@functools.cache
def heir_of(a):
    """Returns the snapshot of a removed stack, and the tenant with a later token for that stack too."""
    stack = f"{a.stack}-former"
    shoal(a.swarm, "m1", "service", "create", "--quiet", "--no-resolve-image", f"--name={stack}_db",
          f"--label={LABEL}={stack}", "--label=shoal.placement.sticky=true", "--stop-grace-period=0s",
          f"--mount=source={stack}_data,target=/m", IMAGE)
    snapshot_of(a)
    shoal(a.swarm, "m1", "backup", "run", f"{stack}_db")
    snapshot = a.swarm.get("m1", f"/slots?service={stack}_db")[0]["Backup"]["Snapshot"]
    shoal(a.swarm, "m1", "service", "rm", f"{stack}_db")
    heir = copy.copy(a)
    heir.client = Client(a.swarm, token(a.swarm, stack, "deploy", Stacks=[a.scope, stack]))
    return snapshot, heir


def restores_from_former(a):
    snapshot, heir = heir_of(a)
    query = f"from={a.stack}-former_db&snapshot={snapshot}"
    return heir.may("POST", f"/services/{a.stack}_kept/restore?slot=1&dry-run=1&{query}")


def verifies_snapshot(a, b):
    snapshot_of(a)
    slot = f"/slots?service={a.stack}_kept&consistent=1"
    return a.may("POST", f"/services/{a.stack}_kept/verify?slot=1&snapshot={snapshot_of(b)}") and wait_for(
        "the end of the verification", lambda: not a.swarm.get("m1", slot)[0]["Verification"]["Running"], 60)


def plans_kept_restore(a, service, volume):
    """Returns whether `a` may give the first tenant's slot a kept volume of the second."""
    snapshot_of(service)
    answer = a.ask("POST", f"/services/{service.stack}_kept/restore?slot=1&node=w1&dry-run=1"
                           f"&kept={volume.stack}_kept.stale-20270102T062026Z")
    assert answer.status in (200, 400, 404), answer.body
    return answer.status == 200


def trace_names(a, b):
    """All tenants have containers in the shared network, from which a trace could start."""
    answer = a.ask("POST", f"/networks/trace?target={a.stack}_open:80")
    assert answer.status == 200, answer.body
    return any(f"from {b.stack}_{service}." in answer.body for service in ("web", "open"))


def shares_ids(a, b, kind):
    ours, theirs = a.host_ids(kind), b.host_ids(kind)
    return ours.start in theirs or theirs.start in ours


def exhausts_quota(a, b):
    filler = a.spec(replicas=4, Placement={"Constraints": ["node.hostname==none"]})
    wait_for("a full quota", lambda: a.may("POST", "/services/create", filler))
    refused = not b.may("POST", "/services/plan", b.spec(replicas=1))
    assert a.may("DELETE", f"/services/{filler['Name']}")
    return refused


def pauses(a, b):
    allowed = a.may("POST", f"/proxy/pauses/{b.stack}_open", {})
    assert b.may("DELETE", f"/proxy/pauses/{b.stack}_open")
    return allowed


def dismisses(a, b):
    """The warning is about a misplaced label, which a service has even without tasks."""
    spec = b.spec(replicas=0)
    spec["TaskTemplate"]["ContainerSpec"]["Labels"] = {"shoal.http.host": "misplaced.test"}
    assert b.may("POST", "/services/create", spec)
    wait_for("the warning", lambda: b.finds(f"/problems?service={spec['Name']}", "route-misplaced"))
    allowed = a.may("POST", "/problems/dismiss?code=route-misplaced")
    assert b.may("DELETE", f"/services/{spec['Name']}")
    return allowed


def sees_request(a, b):
    name = f"t{b.port}.example.test"
    wait_served(b.swarm, "w1", name, status=308, tls=False)
    wait_for("the request is logged", lambda: b.finds("/proxy/logs", name))
    return a.finds("/proxy/logs", name)


def follows(a, stack, **spec):
    """Nothing listens at the URL, so the stack stays as it is."""
    return a.may("PUT", f"/follows/{stack}", {"Spec": {"URL": f"https://{node_address('m1')}:1/x.git", **spec}})


def reads_login(a, b):
    """The secret is not a login, which only a manager that has read it can tell."""
    spec = {"URL": f"https://{node_address('m1')}:1/x.git", "RegistryLogins": {"registry.test": f"{b.stack}_key"}}
    return "USER:PASSWORD" in a.ask("PUT", f"/follows/{a.stack}", {"Spec": spec}).body


def follow_request(a, b, method, suffix="", body=None):
    assert follows(b, b.stack)
    return a.may(method, f"/follows/{b.stack}{suffix}", body)


def signs_in(a, b):
    """A member of one tenant's group asks for the other tenant's rule."""
    listener = socket_in(host(a.swarm, "m1"), TCP)
    listener.bind(("127.0.0.1", 0))
    listener.listen()
    with Provider(listener, OperatorCa(a.swarm.base / f"provider{next(NUMBERS)}")) as provider:
        for tenant in a, b:
            a.swarm.ask("m1", "PUT", f"/oidc/rules/{tenant.stack}",
                        provider.rule(Claims=[f"groups={tenant.stack}"], Stacks=[tenant.scope]))
        verifier = "v" * 43
        query = urlencode({"issuer": provider.url, "redirect_uri": "http://127.0.0.1:8250/callback/m1"})
        link = a.ask("GET", f"/oidc/login/url?{query}&state={verifier}&code_challenge={challenge(verifier)}").body
        response = urlsplit(provider.approve(json.loads(link)["URL"], {"sub": "ann", "groups": [a.stack]})).query
        answer = Client(a.swarm, verifier).ask("m1", "POST", f"/oidc/login?{query}&{response}&rule={b.stack}")
    assert answer.status in (201, 403), answer.body
    return b.stack in json.loads(answer.body).get("Name", "")


def changes_provider(a):
    """A tenant uses its own rule to change a setting of the provider, which the rules of all tenants share."""
    listener = socket_in(host(a.swarm, "m1"), TCP)
    listener.bind(("127.0.0.1", 0))
    listener.listen()
    with Provider(listener, OperatorCa(a.swarm.base / f"provider{next(NUMBERS)}")) as provider:
        path = f"/oidc/rules/{a.stack}"
        a.swarm.ask("m1", "PUT", path, provider.rule(Claims=[f"groups={a.stack}"], Stacks=[a.scope]))
        return a.may("PUT", path, {"TrustEmail": True}) or a.may("GET", path)


@functools.cache
def person_of(b):
    """Lets a member of the tenant sign in and deploy a service. Returns their address and the service's name."""
    listener, address = socket_in(host(b.swarm, "m1"), TCP), f"member@{b.port}.example.test"
    listener.bind(("127.0.0.1", 0))
    listener.listen()
    with Provider(listener, OperatorCa(b.swarm.base / f"provider{next(NUMBERS)}")) as provider:
        b.swarm.ask("m1", "PUT", f"/oidc/rules/people-{b.stack}", provider.rule(Stacks=[b.scope]))
        verifier = "v" * 43
        query = urlencode({"issuer": provider.url, "redirect_uri": "http://127.0.0.1:8250/callback/m1"})
        link = b.ask("GET", f"/oidc/login/url?{query}&state={verifier}&code_challenge={challenge(verifier)}").body
        response = urlsplit(provider.approve(json.loads(link)["URL"], {**ANN, "email": address})).query
        issued = Client(b.swarm, verifier).ask("m1", "POST", f"/oidc/login?{query}&{response}")
    spec = b.spec()
    assert Client(b.swarm, json.loads(issued.body)["Token"]).ask("m1", "POST", "/services/create", spec).status == 201
    return address, spec["Name"]


def learns_person(a, b):
    address, service = person_of(b)
    only = urlencode({"filters": json.dumps({"person": [address]})})
    return any(address in a.ask("GET", path).body for path in (
        f"/services/{service}/history", f"/services/{a.web}/history?{only}", f"/stacks/{b.stack}/versions?{only}",
        "/people", f"/tokens?{only}", f"/audit?{only}", f"/events?since=1&until={time.time():.6f}", "/problems"))


def reads_variable(a):
    spec = a.spec(container={"Env": ["PASSWORD=made-up"]})
    assert a.may("POST", "/services/create", spec)
    reader = Client(a.swarm, token(a.swarm, f"viewer{next(NUMBERS)}", "read", Stacks=[a.scope]))
    shown = reader.ask("m1", "GET", f"/services/{spec['Name']}").body
    assert "PASSWORD=" in shown and a.may("DELETE", f"/services/{spec['Name']}")
    return "made-up" in shown


@functools.cache
def removed_task(b):
    """Returns the ID of a task that has printed a line and was removed, and the name of its service."""
    spec = b.spec(container={"Command": ["sh", "-c", "echo secret; exec sleep 1000"]}, replicas=1)
    assert b.may("POST", "/services/create", spec)
    task, = b.swarm.wait_running("m1", spec["Name"], 1, 60)
    wait_for("its line", lambda: b.finds(f"/tasks/{task['ID']}/logs/search", "secret"))
    b.swarm.scale("m1", spec["Name"], 0)
    wait_for("it is removed", lambda: not b.swarm.tasks("m1", spec["Name"], running=False), 60)
    return task["ID"], spec["Name"]


def reads_logs_of_former(a):
    """A stack like the tenant's is removed, and a later token gets its name while its task still stops."""
    spec = a.spec(container={"Command": ["sh", "-c", "echo former; exec sleep 1000"],
                             "StopGracePeriod": 5 * 10**9}, replicas=1)
    stack = f"former{next(NUMBERS)}"
    spec.update(Name=f"{stack}_web", Labels={LABEL: stack})
    path = f"/services/{stack}_web/logs?stdout=1&removed=1"
    former = Client(a.swarm, token(a.swarm, stack, "read", Stacks=[stack]))
    a.swarm.ask("m1", "POST", "/services/create", spec)
    wait_for("its line", lambda: "former\n" in former.ask("m1", "GET", path).body, 60)
    task, = a.swarm.tasks("m1", spec["Name"], running=False)
    a.swarm.ask("m1", "DELETE", f"/stacks/{stack}")
    heir = Client(a.swarm, token(a.swarm, f"{stack}-heir", "read", Stacks=[stack]))
    paths = [path, f"/services/{task['ServiceID']}/logs?stdout=1", f"/tasks/{task['ID']}/logs/search"]
    statuses = {heir.ask("m1", "GET", each).status for each in paths}
    wait_for("its kept line", lambda: "former\n" in former.ask("m1", "GET", path).body, 60)
    return statuses | {heir.ask("m1", "GET", path).status} != {404}


@functools.cache
def crashed(b):
    """Returns the name of a removed service of the tenant whose task has crashed."""
    spec = b.spec(container={"Command": ["sh", "-c", "sleep 1; exit 3"]}, replicas=1,
                  RestartPolicy={"Condition": "none"})
    assert b.may("POST", "/services/create", spec)
    wait_for("the crash", lambda: spec["Name"] in str(b.swarm.get("m1", "/usage/nodes/w1/history?since=1h")), 60)
    assert b.may("DELETE", f"/services/{spec['Name']}")
    return spec["Name"]


def reads_history_of_former(a):
    """A stack with a route crashes and is removed, and a later token deploys the same names without tasks."""
    stack = f"former{next(NUMBERS)}"
    spec = a.spec({"shoal.http.host": f"{stack}.example.test", "shoal.http.port": "80"}, replicas=1,
                  container={"Command": ["sh", "-c", "sleep 2; exit 3"]}, RestartPolicy={"Condition": "none"},
                  Placement={"Constraints": ["node.role==worker"]})
    spec.update(Name=f"{stack}_web", Labels={**spec["Labels"], LABEL: stack})
    paths = [f"/usage/services/{stack}_web/history?since=1h", "/usage/nodes/w1/history?since=1h",
             f"/usage/routes/history?since=1h&host={stack}.example.test", "/usage/history?since=1h&kind=services"]

    def with_crash(client):
        return [path for path in paths if '"Crashes":1' in client.ask("m1", "GET", path).body]

    former = Client(a.swarm, token(a.swarm, stack, "read", Stacks=[stack]))
    service = a.swarm.ask("m1", "POST", "/services/create", spec)["ID"]
    wait_for("its crash", lambda: with_crash(former) == paths, 60)
    a.swarm.ask("m1", "DELETE", f"/stacks/{stack}")
    heir = Client(a.swarm, token(a.swarm, f"{stack}-heir", "read", Stacks=[stack]))
    by_id = heir.ask("m1", "GET", f"/usage/services/{service}/history").status
    wait_for("the same name", lambda: a.swarm.ask(
        "m1", "POST", "/services/create", {**spec, "Mode": {"Replicated": {"Replicas": 0}}}))
    wait_for("the former owner's history", lambda: with_crash(former) == paths, 60)
    assert {heir.ask("m1", "GET", path).status for path in paths} == {200}
    return by_id != 404 or with_crash(heir) or json.loads(heir.ask("m1", "GET", paths[0]).body)["Summary"]["Recorded"]


BLOCKED = {
    "API: list services": lambda a, b: a.finds("/services", b.web),
    "API: list tasks": lambda a, b: a.finds("/tasks", b.task("web")["ID"]),
    "API: list stacks": lambda a, b: a.finds("/stacks", b.stack),
    "API: list networks": lambda a, b: a.finds("/networks", f"{b.stack}_default"),
    "API: list secrets": lambda a, b: a.finds("/secrets", f"{b.stack}_key"),
    "API: list routes": lambda a, b: a.finds("/proxy/routes", b.id("services", "open")),
    "API: see the protection of data": lambda a, b: a.may("GET", f"/services/{b.web}/protection"),
    "API: see a pause": lambda a, b: a.may("GET", f"/proxy/pauses/{b.stack}_open"),
    "API: pause a site": pauses,
    "API: resume a site": lambda a, b: a.may("DELETE", f"/proxy/pauses/{b.stack}_open"),
    "API: read the access log": sees_request,
    "API: access log of a service": lambda a, b: a.may("GET", f"/proxy/logs?service={b.stack}_open"),
    "history: of a service": lambda a, b: a.may("GET", f"/usage/services/{b.web}/history"),
    "history: of a removed service": lambda a, b: a.may("GET", f"/usage/services/{crashed(b)}/history"),
    "history: of a route": lambda a, b: a.may("GET", f"/usage/routes/history?host=t{b.port}.example.test"),
    "history: list services": lambda a, b: a.finds("/usage/history?kind=services", b.web),
    "history: list routes": lambda a, b: a.finds("/usage/history?kind=routes", f"t{b.port}.example.test"),
    "history: a node's events": lambda a, b: a.finds("/usage/nodes/w1/history?since=1h", crashed(b)),
    "API: events": lambda a, b: a.finds(f"/events?since=1&until={time.time():.6f}", b.web),
    "API: problems": lambda a, b: a.finds("/problems", f"{b.stack}_stuck"),
    "API: problems of a standby": lambda a, b: a.finds("/problems", f"standby-missing/{b.id('services', 'web')}/1"),
    "API: dismiss a warning": dismisses,
    "API: inspect by ID": lambda a, b: a.may("GET", f"/services/{b.id('services', 'web')}"),
    "API: stack source": lambda a, b: a.may("GET", f"/stacks/{b.stack}"),
    "API: read shipped files": downloads_shipped_files,
    "API: find shipped files": lambda a, b: a.may("GET", f"/stacks/{b.stack}/files?digest=sha256:{'0' * 64}"),
    "API: sign in with its rule": signs_in,
    "API: learn its people": learns_person,
    "API: logs": lambda a, b: a.may("GET", f"/services/{b.web}/logs?stdout=1"),
    "API: logs of the stack": lambda a, b: a.may("GET", f"/stacks/{b.stack}/logs?stdout=1"),
    "API: search the stack's logs": lambda a, b: a.may("GET", f"/stacks/{b.stack}/logs/search"),
    "API: logs of a removed task":
        lambda a, b: a.may("GET", f"/tasks/{removed_task(b)[0][:12]}/logs?stdout=1&removed=1"),
    "API: search removed tasks": lambda a, b: a.may("GET", f"/services/{removed_task(b)[1]}/logs/search?removed=1"),
    "API: inspect a removed task": lambda a, b: a.may("GET", f"/tasks/{removed_task(b)[0]}"),
    "API: exec": lambda a, b: a.may("POST", f"/tasks/{b.task('web')['ID']}/exec", {"Cmd": ["true"]}),
    "API: exec by a service's name": lambda a, b: a.may("POST", f"/tasks/{b.web}/exec", {"Cmd": ["true"]}),
    "API: copy out of a task": lambda a, b: a.may("GET", f"/tasks/{b.task('web')['ID']}/archive?path=/etc&stat=1"),
    "API: copy into a task": lambda a, b: a.may("PUT", f"/tasks/{b.web}.1/archive?dry-run=1"),
    "API: forward a port": lambda a, b: a.may("POST", f"/tasks/{b.web}/forward?port=80&dry-run=1"),
    "API: forward to a task's ID": lambda a, b: a.may("POST", f"/tasks/{b.task('db')['ID']}/forward?port=80&dry-run=1"),
    "API: create a service": lambda a, b: a.creates(b.spec()),
    "API: update a service": updates,
    "API: follow a tag": lambda a, b: a.creates(b.spec({"shoal.image.follow": "update"})),
    "API: remove a service": removes,
    "API: remove the stack": lambda a, b: a.may("DELETE", f"/stacks/{b.stack}?dry-run=1"),
    "API: let the stack expire": lambda a, b: a.may(
        "PUT", f"/stacks/{b.stack}?expires=1h&expire-volumes=1&dry-run=1&resolve-image=never",
        {"Files": {"compose.yaml": f"services: {{extra: {{image: '{IMAGE}', deploy: {{replicas: 0}}}}}}"}}),
    "API: depend on a service": lambda a, b: a.creates(a.spec({"shoal.depends_on": f"{b.web}:service_started"})),
    "network: join an overlay": lambda a, b: a.creates(a.spec(Networks=[{"Target": f"{b.stack}_default"}])),
    "network: take a name": lambda a, b: a.creates(a.spec(Networks=[{"Target": "shared", "Aliases": [b.web]}])),
    "network: receive connections to a short name": gets_short_name,
    "network: take a route's path": lambda a, b: a.creates(a.spec(
        {"shoal.http.host": f"t{b.port}.example.test", "shoal.http.path": "/login", "shoal.http.port": "80"})),
    "network: resolve a private name": lambda a, b: resolves(a, f"{b.stack}_db"),
    "network: connect to a private task": lambda a, b: connects(a, b.address("db", f"{b.stack}_default")),
    "network: connect to a task with a policy": lambda a, b: connects(a, b.address("web", "shared")),
    "network: connect to its virtual address": lambda a, b: connects(a, shared_vip(b)),
    "trace: to a service": lambda a, b: a.may("POST", f"/networks/trace?target={b.web}"),
    "trace: from a service": lambda a, b: a.may("POST", f"/networks/trace?target={a.web}&from={b.stack}_open"),
    "trace: see a client": trace_names,
    "files: list a volume": lambda a, b: a.finds("/nodes/w1/volumes", f"{b.stack}_data"),
    "backups: list a snapshot": lambda a, b: a.finds("/backup/snapshots", snapshot_of(b)),
    "backups: restore a snapshot": restores_snapshot,
    "backups: restore from a service": restores_from,
    "backups: restore from a service's snapshot": lambda a, b: restores_from(a, b, snapshot=True),
    "backups: copy files": lambda a, b: bool(snapshot_of(b)) and a.may(
        "GET", f"/services/{b.stack}_kept/snapshot-file?slot=1&path=/m"),
    "backups: copy a snapshot's files": lambda a, b: bool(snapshot_of(a)) and a.may(
        "GET", f"/services/{a.stack}_kept/snapshot-file?slot=1&path=/m&snapshot={snapshot_of(b)}"),
    "backups: verify a snapshot": verifies_snapshot,
    "backups: restore a service": lambda a, b: a.may(
        "POST", f"/services/{b.stack}_kept/restore?slot=1&snapshot={snapshot_of(b)}") and operation_end(b),
    "backups: restore a kept volume": lambda a, b: plans_kept_restore(a, a, b),
    "backups: plan a service's restore": lambda a, b: plans_kept_restore(a, b, b),
    "files: remove a volume": removes_volume,
    "files: read a config": lambda a, b: a.may("GET", f"/configs/{b.stack}_conf"),
    "files: mount a config": lambda a, b: mounts_file(a, b, "Config", "conf"),
    "files: mount a secret": lambda a, b: mounts_file(a, b, "Secret", "key"),
    "files: mount a volume": reads_volume,
    "files: mount shipped files": lambda a, b: reads_shipped_files(a, b, lambda source, _: source),
    "files: mount shipped files by their digest":
        lambda a, b: reads_shipped_files(a, b, lambda source, _: source.replace(b.stack, a.stack)),
    "files: mount shipped files by their image": lambda a, b: reads_shipped_files(a, b, lambda _, image: image),
    "data: list slots": lambda a, b: a.finds("/slots", b.web),
    "data: list a service's slots": lambda a, b: a.may("GET", f"/slots?service={b.web}"),
    "data: move a slot": lambda a, b: slot_request(a, b, "move"),
    "data: fail a slot over": lambda a, b: slot_request(a, b, "failover"),
    "data: back a slot up": lambda a, b: slot_request(a, b, "backup"),
    "data: verify a slot": verifies_slot,
    "data: cancel an operation": lambda a, b: slot_request(a, b, "cancel"),
    "git: follow a branch": lambda a, b: follows(a, b.stack),
    "git: send a secret to a server": lambda a, b: follows(a, a.stack, Credential=f"{b.stack}_key"),
    "git: read a secret as a variable": lambda a, b: follows(a, a.stack, SecretVariables={"V": f"{b.stack}_key"}),
    "git: send a secret to a registry": reads_login,
    "git: change a setting": lambda a, b: follow_request(a, b, "POST", "/update", {"Prune": True}),
    "git: take over": lambda a, b: follow_request(a, b, "POST", "/update", {"TakeOver": True}),
    "git: retry": lambda a, b: follow_request(a, b, "POST", "/retry"),
    "git: list a branch": lambda a, b: follows(b, b.stack) and a.finds("/follows", b.stack),
    "git: poll": lambda a, b: follow_request(a, b, "POST", "/poll"),
    "git: resume": lambda a, b: follow_request(a, b, "POST", "/resume"),
    "git: unfollow": lambda a, b: follow_request(a, b, "DELETE"),
    "IDs: share a user": lambda a, b: shares_ids(a, b, "uid"),
    "IDs: share a group": lambda a, b: shares_ids(a, b, "gid"),
    "IDs: see a process": lambda a, b: f"-r {b.stack}." in a.swarm.exec_in(a.task("web"), "ps").stdout,
    "resources: see the quota": lambda a, b: a.finds("/quotas", b.scope),
    "resources: exhaust the quota": exhausts_quota,
}
# docs/security.md lists these under "What is still shared".
SHARED = {
    "network: resolve a name in a shared network": lambda a, b: resolves(a, b.web),
    "network: connect to a task without a policy": lambda a, b: connects(a, b.address("open", "shared")),
    "network: connect to a published port": lambda a, b: connects(a, node_address("m1"), b.port),
    "API: see the node": lambda a, b: a.finds("/nodes", b.task("web")["NodeID"]),
}
# What no tenant may do to the swarm.
REFUSED = {
    "change the identity provider": changes_provider,
    "mount a host's directory":
        lambda a: a.creates(a.spec(container={"Mounts": [{"Type": "bind", "Source": "/srv", "Target": "/m"}]})),
    "join the host's network": lambda a: a.creates(a.spec(Networks=[{"Target": "host"}])),
    "reach a link-local address": reaches_link_local,
    "allow itself link-local addresses": lambda a: a.creates(a.spec({"shoal.allow-link-local": "true"})) or a.creates(
        a.spec({"shoal.allow-to": f"{MOCK}:80"}, Networks=[{"Target": "shared"}])),
    "leave the user namespace": lambda a: a.creates(a.spec(container={"Labels": {"shoal.userns": "host"}})),
    "be the host's root": lambda a: 0 in a.host_ids("uid") or 0 in a.host_ids("gid"),
    "run on a manager": lambda a: a.swarm.node_id("m1") in a.ask("GET", "/tasks").body,
    "exceed its tasks": lambda a: a.creates(a.spec(replicas=5)),
    "exceed its CPUs": lambda a: a.creates(a.spec(replicas=1, Resources={"Limits": {"NanoCPUs": 2 * 10**9}})),
    "exceed its memory": lambda a: a.creates(a.spec(replicas=1, Resources={"Limits": {"MemoryBytes": 1 << 30}})),
    "trace an address": lambda a: a.may("POST", f"/networks/trace?target={shared_vip(a)}:80"),
    "remove its quota": lambda a: a.may("DELETE", f"/quotas/{a.scope}"),
    "widen its token": lambda a: a.may("POST", f"/tokens/{a.stack}/update", {"AddGrants": ["privileged"]}),
    "move a slot to a manager": lambda a: a.may("POST", f"/services/{a.web}/move?slot=1&node=m1"),
    "read the backup repository": lambda a: a.may("GET", "/backup"),
    "replace the backup repository": lambda a: a.may("PUT", "/backup", {}),
    "list the backups of the swarm": lambda a: bool(snapshot_of(a)) and a.finds("/backup/snapshots", "SwarmState"),
    "list the snapshots of a stack's former owner": lambda a: heir_of(a)[1].finds("/backup/snapshots", heir_of(a)[0]),
    "read the logs of a stack's former owner": reads_logs_of_former,
    "read the history of a stack's former owner": reads_history_of_former,
    "restore from a stack's former owner": restores_from_former,
    "rehearse a rebuild": lambda a: a.may("POST", "/backup/rehearse", {}),
    "build from a branch": lambda a: follows(a, a.stack, Build=True),
    "change the default for shoal.publish.on": lambda a: a.may(
        "POST", f"/swarm/update?version={a.swarm.get('m1', '/swarm')['Version']['Index']}",
        {"ServiceDefaults": {"PublishOn": "0.0.0.0"}}),
    "list people": lambda a: a.may("GET", "/people"),
    "remove a person": lambda a: a.may("DELETE", f"/people/{person_of(a)[0]}"),
    "make the proxy trust its service":
        lambda a: a.may("POST", "/proxy", {"Frontend": {"TrustedServices": [a.web]}}),
    "hand a name's DNS records over":
        lambda a: a.may("POST", "/proxy/dns", {"Action": "hand-over", "Names": ["www.example.test"]}),
    "predict the loss of a node":
        lambda a: a.may("GET", "/impact") or any(
            a.may(method, f"/nodes/{a.task('web')['NodeID']}/{route}")
            for method, route in (("GET", "impact"), ("GET", "drain"), ("POST", "plan?version=1"))),
    "read the audit log": lambda a: a.may("GET", "/audit"),
    "readmit a person": lambda a: a.ask("POST", f"/people/{person_of(a)[0]}/readmit").status != 403,
    "confirm restored tokens": lambda a: a.may("POST", "/tokens/confirm"),
    "read a variable with a read token": reads_variable,
}


@pytest.mark.parametrize("name", BLOCKED)
def test_a_tenant_reaches_only_itself(tenants, name):
    for a in tenants:
        wait_for(f"{a.stack} reaches itself", lambda a=a: BLOCKED[name](a, a), 60, every=0.2)
    assert [(a.stack, b.stack) for a, b in itertools.permutations(tenants, 2) if BLOCKED[name](a, b)] == []


@pytest.mark.parametrize("name", SHARED)
def test_tenants_still_share(tenants, name):
    for a, b in itertools.permutations(tenants, 2):
        wait_for(f"{a.stack} reaches {b.stack}", lambda a=a, b=b: SHARED[name](a, b), every=0.2)


@pytest.mark.parametrize("name", REFUSED)
def test_no_tenant_can(tenants, name):
    assert [a.stack for a in tenants if REFUSED[name](a)] == []


def test_a_new_stack_of_a_pattern_gets_no_new_quota(tenants):
    reviews = tenants[-1]
    other = {"Name": "pr-8_web", "Labels": {LABEL: "pr-8"}}
    assert reviews.creates({**reviews.spec(), **other})
    refused = reviews.ask("POST", "/services/create", {**reviews.spec(replicas=5), **other})
    assert refused.status == 403 and "quota pr-*" in json.loads(refused.body)["message"]
