"""
What a deploy token may put into its stack, through the API of a real daemon and with real clients.

tests/unit/manager/access/test_policy_fields.c tries every field. This file shows that the checks are reached
from HTTP, that what clients send by default passes them, and that nodes verify volumes.
"""

import contextlib
import uuid

import accesslib
import needs
import pluginlib
import pytest
import scopelib
from enginelib import BUILD, IMAGE
from fakeregistry import FakeRegistry
from waiting import wait_for

pytestmark = needs.ENGINE

LABEL = "com.docker.stack.namespace"
STACK_FILE = """
version: "3.9"
services:
  web:
    image: {image}
    command: [sh, -c, "echo {mark} >>/data/log; exec sleep 1000"]
    environment: {{A: b}}
    hostname: web
    user: "0:0"
    init: true
    read_only: true
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE]
    stop_grace_period: 1s
    healthcheck: {{test: [CMD, "true"], interval: 100ms}}
    labels: {{team: shop}}
    logging: {{driver: json-file, options: {{max-size: 1m, max-file: "2"}}}}
    volumes: ["data:/data", /anonymous, {{type: tmpfs, target: /tmp, tmpfs: {{size: 65536}}}}]
    networks: {{default: {{aliases: [www]}}, proxy: {{}}}}
    secrets: [key]
    configs: [conf]
    deploy:
      labels: {{traefik.enable: "true"}}
      resources: {{limits: {{memory: 64M}}, reservations: {{cpus: "0.01"}}}}
      update_config: {{failure_action: rollback, monitor: 100ms}}
      placement: {{constraints: [node.role == manager]}}
volumes: {{data: {{}}}}
networks: {{proxy: {{external: true}}}}
secrets: {{key: {{file: stack.yml.data}}}}
configs: {{conf: {{file: stack.yml.data}}}}
"""
DATABASE_FILE = """
version: "3.9"
services:
  db:
    image: {image}
    command: [sleep, "1000"]
    environment: {{POSTGRES_PASSWORD_FILE: /run/secrets/password}}
    secrets: [{{source: password, uid: "999", mode: 0400}}]
    volumes: ["data:/var/lib/postgresql/data", {{type: tmpfs, target: /dev/shm}}]
    ulimits: {{nproc: 4096, nofile: {{soft: 1024, hard: 4096}}}}
    healthcheck: {{test: "test -s /run/secrets/password", interval: 100ms}}
    stop_grace_period: 0s
    deploy: {{endpoint_mode: dnsrr, update_config: {{monitor: 1ms}}}}
  web:
    image: {image}
    command: [sleep, "1000"]
    depends_on: [db]
    ports: ["{port}:80"]
    networks: [default, proxy]
    secrets: [foreign]
    extra_hosts: ["host.docker.internal:host-gateway"]
    stop_grace_period: 0s
    deploy: {{labels: ["traefik.http.routers.shop.rule=Host(`shop.example`)"], update_config: {{order: start-first}}}}
volumes: {{data: {{}}}}
networks: {{proxy: {{external: true}}}}
secrets:
  password: {{file: password, labels: {{shoal.rotate: "true"}}}}
  foreign: {{external: true}}
"""


@pytest.fixture(scope="module", name="d")
def daemon_fixture(tmp_path_factory):
    with accesslib.tls_daemon(tmp_path_factory.mktemp("permissions")) as daemon:
        daemon.docker("network", "create", "-d", "overlay", "proxy")
        daemon.docker("secret", "create", "foreign", "-", text="1")
        yield daemon


@pytest.fixture(scope="module", name="loaded_image")
def loaded_image_fixture(d):
    """Names an image that the daemon has and its registry lacks, so that clients which resolve it only warn."""
    with contextlib.ExitStack() as ends:
        name = f"{FakeRegistry(scopelib.Host(d, None, ends), 5000).name}/shop:1"
        d.docker("tag", IMAGE, name)
        yield name


@pytest.fixture(name="stack")
def stack_fixture(d):
    name = "s" + uuid.uuid4().hex[:8]
    yield name
    d.local("DELETE", f"/services/{name}_web")


def client(d, stack, *grants):
    return d.remote(d.token("t" + uuid.uuid4().hex[:8], "deploy", [stack], grants))


def spec_of(stack, replicas=0, container=None, task=None, **service):
    container = {"Image": IMAGE, "Command": ["sleep", "1000"], "StopGracePeriod": 0, **(container or {})}
    return {"Name": f"{stack}_web", "Labels": {LABEL: stack}, "Mode": {"Replicated": {"Replicas": replicas}},
            "TaskTemplate": {"ContainerSpec": container, "RestartPolicy": {"Condition": "none"}, **(task or {})},
            **service}


def volume(name, **options):
    return {"Mounts": [{"Type": "volume", "Source": name, "Target": "/data", "VolumeOptions": options}]}


def update(d, send, spec, query=""):
    version = d.local("GET", f"/services/{spec['Name']}").json["Version"]["Index"]
    return send("POST", f"/services/{spec['Name']}/update?version={version}{query}", spec)


def wait_task(d, stack, state, other_than=None):
    def found():
        service = d.local("GET", f"/services/{stack}_web").json["ID"]
        return next((t for t in d.local("GET", "/tasks").json if t["ServiceID"] == service and
                     t["Status"]["State"] == state and t["ID"] != other_than), None)

    return wait_for(f"a task is {state}", found, show=lambda: d.run("service", "ps", "--no-trunc", f"{stack}_web"))


DANGEROUS = {
    "bind=/srv": ("Mounts[0].Source", {"container": {"Mounts": [{"Type": "bind", "Source": "/srv", "Target": "/m"}]}}),
    "volume=other_data": ("Mounts[0].Source", {"container": volume("other_data")}),
    "volume-driver=local": ("DriverConfig.Options", {"container": volume(
        "", DriverConfig={"Options": {"type": "none", "o": "bind", "device": "/srv"}})}),
    "capability=SYS_ADMIN": ("CapabilityAdd", {"container": {"CapabilityAdd": ["CAP_SYS_ADMIN"]}}),
    "unconfined": ("Seccomp", {"container": {"Privileges": {"Seccomp": {"Mode": "unconfined"}}}}),
    "privileged": ("shoal.privileged", {"container": {"Labels": {"shoal.privileged": "true"}}}),
    "device=/dev/fuse": ("shoal.devices", {"container": {"Labels": {"shoal.devices": "/dev/fuse"}}}),
    "sysctl=net.core.somaxconn": ("Sysctls", {"container": {"Sysctls": {"net.core.somaxconn": "9"}}}),
    "ulimit=rtprio": ("Ulimits[0]", {"container": {"Ulimits": [{"Name": "rtprio", "Soft": 99, "Hard": 99}]}}),
    "log-driver=journald": ("LogDriver.Name", {"task": {"LogDriver": {"Name": "journald"}}}),
    "resource=GPU": ("GenericResources[0]", {"task": {"Resources": {"Reservations": {"GenericResources": [
        {"DiscreteResourceSpec": {"Kind": "GPU", "Value": 1}}]}}}}),
    "network=host": ("Networks[0].Target", {"task": {"Networks": [{"Target": "host"}]}}),
    "network=bridge": ("Networks[0].Target", {"Networks": [{"Target": "bridge"}]}),
    "publish=8080": ("PublishedPort", {"EndpointSpec": {"Ports": [{"TargetPort": 80, "PublishedPort": 8080}]}}),
}


@pytest.mark.parametrize("grant", DANGEROUS)
def test_a_dangerous_field_needs_its_grant(d, stack, grant):
    field, members = DANGEROUS[grant]
    ci, granted = client(d, stack).request, client(d, stack, grant).request
    plain, spec = spec_of(stack), spec_of(stack, **members)
    spec["Labels"]["shoal.placement.sticky"] = "false"  # Nobody may rebalance a service with data.

    def refused(response):
        assert response.status == 403, response.body
        assert field in response.json["message"] and f"needs the grant {grant}" in response.json["message"]

    refused(ci("POST", "/services/create", spec))
    refused(ci("POST", "/services/plan", spec))
    refused(ci("POST", "/plan", {"Services": [spec]}))
    assert granted("POST", "/services/create", spec).status == 201
    refused(update(d, ci, spec))
    refused(ci("POST", f"/services/{stack}_web/rebalance"))
    assert update(d, ci, plain).status == 200
    refused(update(d, ci, spec))
    refused(update(d, ci, plain, "&rollback=previous"))
    assert update(d, granted, plain, "&rollback=previous").status == 200
    assert update(d, granted, spec).status == 200


def test_a_foreign_secret_looks_like_a_missing_one(d, stack):
    def attempt(secret_id, *grants):
        reference = {"SecretID": secret_id, "SecretName": "foreign", "File": {"Name": "f"}}
        spec = spec_of(stack, container={"Secrets": [reference]})
        return d.remote(d.token(stack, "deploy", [stack], grants)).request("POST", "/services/create", spec)

    real = d.local("GET", "/secrets/foreign").json["ID"]
    answers = []
    for secret_id in real, "0" * 25:
        answers.append(attempt(secret_id)[:2])
        assert d.local("DELETE", f"/tokens/{stack}").status == 204
    assert answers[0] == answers[1] and answers[0][0] == 403
    assert attempt(real, "secret=foreign").status == 201


@pytest.mark.parametrize("program", ["docker", "shoal"])
def test_a_stack_moves_from_an_admin_to_a_token(d, stack, tmp_path, program):
    ci, admin = client(d, stack, "network=proxy", "exec"), d.remote(d.token(stack, "admin"))
    (tmp_path / "stack.yml.data").write_text("1")

    def deploy(who, mark):
        (tmp_path / "stack.yml").write_text(STACK_FILE.format(image=IMAGE, mark=mark))
        flags = ["-d"] if program == "shoal" else []  # docker does not wait, and 20.10 has no such flag.
        getattr(who, program)("stack", "deploy", *flags, "--resolve-image=never", "-c", tmp_path / "stack.yml", stack)
        return d.local("GET", f"/services/{stack}_web").json

    def exec_create(task):
        return ci.request("POST", f"/tasks/{task['ID']}/exec", {"Cmd": ["true"]})

    before = deploy(admin, "admin")
    first = wait_task(d, stack, "running")
    after = deploy(ci, "admin")
    assert after["Spec"] == before["Spec"]
    assert "does not have a previous spec" in d.run("service", "rollback", "-d", f"{stack}_web").stderr
    assert exec_create(first).status == 403 and "--force" in exec_create(first).json["message"]

    deploy(ci, "token")
    second = wait_task(d, stack, "running", other_than=first["ID"])
    container = second["Status"]["ContainerStatus"]["ContainerID"]
    wait_for("both tasks have written", lambda: d.docker("exec", container, "cat", "/data/log") == "admin\ntoken")
    assert exec_create(second).status == 201

    getattr(ci, program)("stack", "rm", stack)
    wait_for("the stack is gone", lambda: stack not in d.docker("network", "ls") + d.docker("secret", "ls"))
    deploy(ci, "anew")  # the token creates the network, the secret and the config too


@pytest.mark.parametrize("program, port", [pytest.param("docker", 8081, marks=pytest.mark.docker_cli(26)),
                                           ("shoal", 8082)])
def test_an_ordinary_deployment_causes_no_refusal(d, stack, loaded_image, tmp_path, program, port):
    token = d.token(stack, "deploy", [stack], ["network=proxy", "secret=foreign", f"publish={port}"])
    run = getattr(d.remote(token), program)
    (tmp_path / "stack.yml").write_text(DATABASE_FILE.format(image=loaded_image, port=port))

    def password():
        ids = d.docker("ps", "-q", "-f", f"name={stack}_db", "-f", "health=healthy")
        return ids and d.run("exec", ids.split()[0], "cat", "/run/secrets/password").stdout

    for text in "one", "two":
        (tmp_path / "password").write_text(text)
        run("stack", "deploy", "--prune", "--detach", "-c", tmp_path / "stack.yml", stack)
        wait_for(f"the password is {text}", lambda text=text: password() == text,
                 show=lambda: d.run("stack", "ps", "--no-trunc", stack))
    wait_task(d, stack, "running")
    for command in "ps", "services", "rm":
        run("stack", command, stack)
    records = [r for r in d.local("GET", "/audit").json if r["Caller"].get("Name") == stack]
    assert records and not [r for r in records if r["Status"] in (401, 403)]


def test_exec_finds_a_task_by_its_slot(d, stack):
    ci = client(d, stack, "exec")
    assert ci.request("POST", "/services/create", spec_of(stack, 1)).status == 201
    wait_task(d, stack, "running")
    assert ci.shoal("exec", f"{stack}_web.1", "echo", "ran") == "ran"
    assert "needs the grant exec" in client(d, stack).run(BUILD / "bin/shoal", "exec", f"{stack}_web.1", "true").stderr


@pytest.mark.slow
def test_a_token_logs_in_to_the_registries_of_its_images(d, stack):
    def login(server, *grants):
        return client(d, stack, *grants).request(
            "POST", "/auth", {"username": "ci", "password": "right", "serveraddress": server})

    with contextlib.ExitStack() as ends:
        registry = FakeRegistry(scopelib.Host(d, None, ends), 5001)
        answer = [200]
        registry.rules.append(lambda request, *_: request.answer(answer[0], b"internal text") or True)
        assert login(registry.name, "image=127.0.0.1:500", "image=nginx").status == 403
        assert login(f"127.0.0.1:500@{registry.name}", "image=127.0.0.1:500").status == 400
        assert not registry.asked
        assert login(registry.name).status == 200
        assert login(f"https://{registry.name}/v2/", f"image={registry.name}/shop/").status == 200
        client(d, stack).docker("login", "-u", "ci", "--password-stdin", registry.name, input="right")
        answer[0] = 404
        failed = login(registry.name)
    assert failed.status == 401 and failed[:2] == login(registry.name)[:2]  # the port is closed now


def test_creating_a_token_warns_of_grants_that_give_root(d, stack):
    done = d.remote(d.token(stack, "admin")).run(
        BUILD / "bin/shoal", "token", "create", f"{stack}-ci", "--role=deploy", f"--stack={stack}", "--grant=bind=/srv",
        "--grant=bind-ro=/")
    assert done.stdout.startswith("SHLTKN-") and len(done.stdout.splitlines()) == 1
    assert done.stderr.startswith("WARNING: the grant bind-ro=/ can give root") and "/srv" not in done.stderr


def test_a_token_sees_no_image_of_the_host(d, stack):
    assert d.local("GET", f"/images/{IMAGE}/json").status == 200
    assert client(d, stack).request("GET", f"/images/{IMAGE}/json").status == 404


@pytest.mark.parametrize("kind", ["another stack", "no label", "device"])
def test_the_node_refuses_a_volume_that_is_not_the_stacks(d, stack, tmp_path, kind):
    name = f"{stack}_x_data"
    device = ["-o", "type=none", "-o", "o=bind", "-o", f"device={tmp_path}", "--label", f"{LABEL}={stack}"]
    d.docker("volume", "create", *{"another stack": ["--label", f"{LABEL}={stack}_x"], "no label": [],
                                   "device": device}[kind], name)
    spec = spec_of(stack, 1, volume(name, Labels={LABEL: stack}))
    assert client(d, stack).request("POST", "/services/create", spec).status == 201
    first = wait_task(d, stack, "rejected")
    assert f"the grant volume={name}" in first["Status"]["Err"]

    spec["TaskTemplate"]["ForceUpdate"] = 1  # an admin's update does not lift the check
    assert update(d, d.local, spec).status == 200
    wait_task(d, stack, "rejected", other_than=first["ID"])

    assert update(d, client(d, stack, f"volume={name}").request, spec).status == 200
    wait_task(d, stack, "running")


def test_a_new_volume_gets_the_stacks_label(d, stack):
    client(d, stack).docker("service", "create", "--detach", "--no-resolve-image", f"--name={stack}_web",
                            f"--label={LABEL}={stack}", f"--mount=src={stack}_{{{{.Task.Slot}}}},dst=/data",
                            "--stop-grace-period=0s", "--entrypoint=sleep", IMAGE, "1000")
    wait_task(d, stack, "running")
    assert d.local("GET", f"/volumes/{stack}_1").json["Labels"] == {LABEL: stack}


@pytest.mark.parametrize("program", ["docker", "shoal"])
def test_what_clients_send_by_default_needs_no_grant(d, stack, program):
    run, name = getattr(client(d, stack), program), f"{stack}_web"
    run("network", "create", "-d", "overlay", f"--label={LABEL}={stack}", f"{stack}_net")
    run("service", "create", "-d", "--no-resolve-image", f"--name={name}", f"--label={LABEL}={stack}", "--replicas=0",
        f"--network={stack}_net", IMAGE)
    run("service", "update", "-d", "--force", "--env-add=A=b", name)
    run("service", "scale", "-d", f"{name}=0")
    run("service", "rollback", "-d", name)
    run("service", "rm", name)
    run("network", "rm", f"{stack}_net")


def test_a_plugins_volume_is_reached_only_through_its_driver(d, stack, tmp_path):
    address = pluginlib.plugin_root(d.root / "exec") / "run/docker/plugins/shared.sock"
    plugin = pluginlib.Plugin(address, tmp_path).start()
    try:
        d.docker("volume", "create", "-d", "shared", "--label", f"{LABEL}={stack}_x", f"{stack}_x_data")
        ci = client(d, stack, "volume-driver=shared").request
        assert ci("POST", "/services/create", spec_of(stack, 1, volume(f"{stack}_x_data"))).status == 201
        first = wait_task(d, stack, "rejected")
        driver = {"DriverConfig": {"Name": "shared"}}
        assert update(d, ci, spec_of(stack, 1, volume(f"{stack}_x_data", **driver))).status == 200
        assert "without the label" in wait_task(d, stack, "rejected", other_than=first["ID"])["Status"]["Err"]
        assert update(d, ci, spec_of(stack, 1, volume(f"{stack}_/../{stack}_x_data", **driver))).status == 200
        wait_for("the path is refused", lambda: "could lead outside" in d.docker("service", "ps", "--no-trunc",
                                                                                 f"{stack}_web"))
        assert not plugin.called("Mount")

        own, running = spec_of(stack, 1, volume(f"{stack}_data", **driver)), {"ID": None}
        for attempt in range(2):  # the second task finds the volume
            own["TaskTemplate"]["ForceUpdate"] = attempt
            assert update(d, ci, own).status == 200
            running = wait_task(d, stack, "running", other_than=running["ID"])
        assert ci("DELETE", f"/services/{stack}_web").status == 200
        wait_for("the volume is unmounted", lambda: len(plugin.called("Unmount")) == len(plugin.called("Mount")))
    finally:
        plugin.stop()


@pytest.mark.parametrize("key, grant", [
    ("privileged: true", "privileged"),
    ("devices: [/dev/null:/dev/other]", "device=/dev/null"),
    ("security_opt: [seccomp=unconfined]", "unconfined"),
    ("security_opt: [seccomp=profile.json]", "unconfined"),
    ("security_opt: [apparmor=unconfined]", "unconfined"),
    ("label_file: labels", "privileged"),
    ("secrets: [foreign], labels: {shoal.secret-env: A=foreign}", "secret=foreign"),
])
def test_translated_keys_need_the_grants_of_their_equivalents(d, stack, tmp_path, key, grant):
    def deploy(*grants):
        client(d, stack, "network=proxy", *grants).shoal("stack", "deploy", "-d", "--resolve-image=never", "-c",
                                                         tmp_path / "stack.yml", stack)

    (tmp_path / "profile.json").write_text('{"defaultAction": "SCMP_ACT_ALLOW"}')
    (tmp_path / "labels").write_text("shoal.privileged=true")
    (tmp_path / "stack.yml").write_text("include: [web.yml]\nnetworks: {proxy: {external: true}}\n"
                                        "secrets: {foreign: {external: true}}")
    (tmp_path / "web.yml").write_text(f"services: {{web: {{image: '{IMAGE}', scale: 0, networks: [proxy], {key}}}}}")
    with pytest.raises(AssertionError, match=f"needs the grant {grant}|secret not found"):
        deploy()
    deploy(grant)
