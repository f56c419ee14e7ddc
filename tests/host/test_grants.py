"""Finding the grants that a stack needs, and adding them to a token."""

import re
import subprocess

import accesslib
import needs
import pytest
from enginelib import BUILD, IMAGE

pytestmark = needs.ENGINE

SHOAL = BUILD / "bin/shoal"
STACK = """
services:
  web:
    image: shop/web
    ports: ["8000-8002:80-82"]
    networks: {default: {aliases: [private]}, proxy: {aliases: [www]}}
    secrets: [own, tls]
    deploy: {replicas: 0, labels: {shoal.http.host: shop.example.test, shoal.http.port: "80"}}
  db:
    image: shop/db
    cap_add: [SYS_ADMIN]
    volumes: ["data:/data", "old:/old", "/srv:/srv:ro"]
    deploy: {replicas: 0}
networks:
  default: {ipam: {config: [subnet: 10.99.0.0/24]}}
  proxy: {external: true}
volumes: {data: {}, old: {external: true}}
secrets: {own: {file: stack.yml}, tls: {external: true}}
"""
NEEDED = {"publish=8000-8002", "network=proxy", "alias=www", "secret=tls", "host=shop.example.test", "volume=old",
          "capability=SYS_ADMIN", "bind-ro=/srv", "subnet=10.99.0.0/24"}


@pytest.fixture(scope="module")
def d(tmp_path_factory):
    with accesslib.tls_daemon(tmp_path_factory.mktemp("grants"), image=False) as daemon:
        assert daemon.local("POST", "/networks/create", {"Name": "proxy", "Driver": "overlay"}).status == 201
        assert daemon.local("POST", "/secrets/create", {"Name": "tls", "Data": "eA=="}).status == 201
        yield daemon


@pytest.fixture
def file(tmp_path):
    (tmp_path / "stack.yml").write_text(STACK)
    return tmp_path / "stack.yml"


def admin(d, *argv, status=0):
    done = subprocess.run([SHOAL, "-H", f"unix://{d.sock}", *argv], capture_output=True, text=True, timeout=60,
                          check=False)
    assert done.returncode == status, done.stderr
    return done


def test_the_listed_grants_suffice_and_each_is_needed(d, file):
    ci = d.remote(d.token("ci", "deploy", ["pr-*"]))
    listing = ("stack", "grants", "-qc", file, "pr-1")
    deploy = ("stack", "deploy", "-d", "--resolve-image=never", "-c", file)
    listed = admin(d, *listing)
    assert sorted(listed.stdout.split()) == sorted(ci.shoal(*listing).split()) == sorted(NEEDED)
    assert listed.stderr == "WARNING: the grant capability=SYS_ADMIN can give root on the nodes\n"
    assert "can give root" in admin(d, "token", "update", "ci", *(f"--grant-add={grant}" for grant in NEEDED)).stderr
    assert admin(d, *listing, "--for=ci").stdout == ""
    for grant in NEEDED:
        admin(d, "token", "update", "ci", "--grant-rm", grant)
        assert admin(d, *listing, "--for=ci").stdout.split() == [grant]
        assert ci.run(SHOAL, *deploy, "pr-1").returncode == 1
        admin(d, "token", "update", "ci", "--grant-add", grant)
    ci.shoal(*deploy, "pr-1")
    assert ci.shoal("stack", "ls", "--format={{.Name}}") == "pr-1"
    ci.shoal("stack", "rm", "pr-1")


@pytest.mark.slow
@pytest.mark.parametrize("name, command, variable", [("plan", "plan", "a"), ("whole", "deploy", "a"),
                                                     ("steps", "deploy", "\udcff")])
def test_a_refused_stack_names_every_grant_and_changes_nothing(d, file, name, command, variable):
    """A variable that is not UTF-8 makes the client deploy one object at a time."""
    file.write_text(STACK.replace("shop/db", "shop/db${V:+2}"))
    client = d.remote(d.token(name, "deploy", [name]))
    done = client.run(SHOAL, "stack", command, "--resolve-image=never", "-c", file, name, env={"V": variable})
    named = set(re.findall(r"needs the grant (\S+)", done.stderr))
    assert done.returncode == 1 and ("one object at a time" in done.stderr) == (name == "steps")
    assert named in (NEEDED, NEEDED - {"publish=8000-8002"} | {"publish=8000", "publish=8001", "publish=8002"})
    assert [client.request("GET", path).json for path in ("/services", "/networks", "/secrets")] == [[], [], []]


def test_a_plan_over_http_names_the_grants_of_all_services(d):
    services = [{"Name": f"http_{i}", "Labels": {"com.docker.stack.namespace": "http"},
                 "TaskTemplate": {"ContainerSpec": {"Image": "a", "CapabilityAdd": ["SYS_NICE", capability]}}}
                for i, capability in enumerate(("SYS_TIME", "IPC_LOCK"))]
    refused = d.remote(d.token("http", "deploy", ["http"])).request("POST", "/plan", {"Services": services})
    assert refused.json["message"].endswith(
        "SYS_NICE; all missing grants: capability=SYS_NICE, capability=SYS_TIME, capability=IPC_LOCK")


@pytest.mark.slow
def test_only_an_admin_learns_about_other_tokens_and_taken_names(d, file):
    file.write_text("services: {taken: {image: a, networks: [proxy]}}\nnetworks: {proxy: {external: true}}\n")
    admin(d, "service", "create", "--detach", "--no-resolve-image", "--replicas=0", "--name=taken", "a")
    client, listing = d.remote(d.token("blog", "deploy", ["blog"])), ("stack", "grants", "-qc", file, "blog")
    assert admin(d, *listing).stdout.split() == ["network=proxy", "alias=taken"]
    assert client.shoal(*listing) == "network=proxy"
    assert "needs the role admin" in client.run(SHOAL, *listing, "--for=blog").stderr


@pytest.mark.slow
def test_exec_and_cp_with_a_grant_leave_no_refusal_in_the_audit_log(d, tmp_path):
    d.load_image()
    admin(d, "service", "create", "--quiet", "--no-resolve-image", "--name=shell_web", "--stop-grace-period=0s",
          "--label=com.docker.stack.namespace=shell", IMAGE, "sleep", "1000")
    try:
        client = d.remote(d.token("shell", "deploy", ["shell"]))
        admin(d, "token", "update", "shell", "--grant-add=exec")
        for name in "shell_web", "shell_web.1":
            client.shoal("exec", name, "touch", "/tmp/mark")
            client.shoal("cp", f"{name}:/tmp/mark", tmp_path)
        log = admin(d, "audit", "--filter=caller=shell").stdout
        assert "TaskExec" in log and "refused" not in log, log
    finally:
        admin(d, "service", "rm", "shell_web")


def test_what_no_grant_permits_is_an_error(d, file):
    file.write_text("services: {web: {image: a, ports: ['80:80'], labels: {com.docker.swarm.x: y}}}\n")
    done = admin(d, "stack", "grants", "-qc", file, "shop", status=1)
    assert done.stdout == "publish=80\n" and done.stderr.count("only an admin may set") == 1
    assert "nothing to update" in admin(d, "token", "update", "ci", status=1).stderr


def test_a_quota_is_suggested_until_there_is_one(d):
    advice = admin(d, "token", "create", "first", "--role=deploy", "--stack=team-*").stderr
    admin(d, *re.search(r"shoal (quota set 'team-\*' .*--userns)", advice)[1].replace("'", "").split())
    assert admin(d, "token", "create", "second", "--role=deploy", "--stack=team-*", "--stack=team-a").stderr == ""
    assert "quota set 'te*' " in admin(d, "token", "update", "second", "--stack-add=te*").stderr
    assert admin(d, "token", "create", "third", "--role=read", "--stack=other").stderr == ""
