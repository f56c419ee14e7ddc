"""Routes from the command line and from stack files, through the managers to a worker's proxy."""

import base64
import contextlib
import json
import subprocess

import pytest
from proxylib import SERVE, connect, enable, fetch, haproxy_pids, wait_served, web_service
from swarmlib import BIN, IMAGE
from tokenlib import token
from waiting import wait_for

pytestmark = [pytest.mark.swarm(1, 1), pytest.mark.slow]

HASH = "$5$salt$kpa26zwgX83BPSR8d7w93OIXbFt/d3UOTZaAu5vsTM6"  # of "secret"


@pytest.fixture(autouse=True)
def proxy(swarm):
    enable(swarm, "--constraint=node.role==worker")


def run(swarm, *argv, client=BIN / "shoal", status=0):
    done = subprocess.run([client, "-H", f"unix://{swarm.socket('m1')}", *map(str, argv)], text=True, timeout=90,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    assert done.returncode == status, done.stdout
    return done.stdout


def service(**labels):
    return {"image": IMAGE, "command": ["sh", "-c", SERVE], "hostname": "{{.Service.Name}}", "init": True,
            "deploy": {"labels": {f"shoal.http.{key}": value for key, value in {"port": "80", **labels}.items()}}}


def deploy(swarm, directory, stack, content, *flags, **how):
    file = directory / "stack.yml"
    file.write_text(json.dumps({"version": "3.8", **content}))
    return run(swarm, "stack", "deploy", "-d", "--resolve-image=never", *flags, "-c", file, stack, **how)


def login(user):
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:secret".encode()).decode()}


def wait_page(swarm, name, text):
    wait_for(f"{name} shows {text}", lambda: wait_served(swarm, "w1", name).text == text)


def test_flags_change_a_route_without_replacing_its_task(swarm):
    task = web_service(swarm, "web", "old.localhost")[0]["ID"]
    run(swarm, "service", "update", "--http-host=New.localhost.", "--http-path=/app/", "--http-strip-path",
        "--http-timeout=90s", "web")
    assert wait_served(swarm, "w1", "new.localhost", "/app/").text == task
    wait_served(swarm, "w1", "old.localhost", status=404, tls=False)
    assert "new.localhost/app belongs to service web" in run(
        swarm, "service", "create", "--no-resolve-image", "--label=shoal.http.host=new.localhost",
        "--label=shoal.http.path=/app", IMAGE, client="docker", status=1)
    assert "copy" in run(swarm, "service", "run", "--entrypoint=echo", "web", "copy")
    run(swarm, "service", "rollback", "web")
    wait_page(swarm, "old.localhost", task)
    run(swarm, "service", "update", "--http-host=", "web")
    wait_served(swarm, "w1", "old.localhost", status=404, tls=False)


def test_a_swarm_update_keeps_the_settings(swarm):
    before = swarm.get("m1", "/proxy")
    run(swarm, "swarm", "update", "--task-history-limit=3", client="docker")
    assert swarm.get("m1", "/proxy") == before


def test_a_stack_swaps_hosts_and_rolls_back(swarm, tmp_path):
    deploy(swarm, tmp_path, "swap", {"services": {"a": service(host="a.localhost"), "b": service(host="b.localhost")}})
    deploy(swarm, tmp_path, "swap", {"services": {"a": service(host="b.localhost"), "b": service(host="a.localhost")}})
    wait_page(swarm, "a.localhost", "swap_b")
    run(swarm, "stack", "rollback", "--to=1", "swap")
    wait_page(swarm, "a.localhost", "swap_a")
    misplaced = {**service(), "deploy": {"replicas": 0}, "labels": {"shoal.http.host": "c.localhost"}}
    assert "deploy.labels" in deploy(swarm, tmp_path, "swap", {"services": {"c": misplaced}})


@pytest.mark.parametrize("stack", ["shoal", "docker"])
def test_a_stack_rotates_users_that_its_tasks_never_get(swarm, tmp_path, stack):
    name, tasks = f"{stack}.localhost", set()
    content = {"services": {"web": service(host=name, auth="users")},
               "secrets": {"users": {"file": "users", "labels": {"shoal.rotate": "true"}}}}
    for user, other in ("ann", "bob"), ("bob", "ann"):
        (tmp_path / "users").write_text(f"{user}:{HASH}\n")
        deploy(swarm, tmp_path, stack, content, client="docker" if stack == "docker" else BIN / "shoal")
        wait_served(swarm, "w1", name, headers=login(user))
        assert fetch(swarm, "w1", name, headers=login(other)).status == 401
        task = swarm.wait_running("m1", f"{stack}_web", 1)[0]
        assert not task["Spec"]["ContainerSpec"].get("Secrets")
        tasks.add(task["ID"])
    assert len(tasks) == 1
    assert f"{stack}_web" in run(swarm, "secret", "rm", f"{stack}_users", status=1)
    run(swarm, "stack", "rm", stack)
    assert not swarm.get("m1", "/secrets", name=stack)


def test_a_rollback_keeps_a_password_and_its_secret(swarm, tmp_path):
    name, public = "guarded.localhost", {"services": {"web": service(host="guarded.localhost")}}
    guarded = {"services": {"web": service(host=name, auth="users")}, "secrets": {"users": {"file": "users"}}}
    (tmp_path / "users").write_text(f"ann:{HASH}\n")

    def assert_guarded():
        spec = swarm.get("m1", "/services/guarded_web")["Spec"]
        assert spec["Labels"]["shoal.http.auth"] == "guarded_users"
        assert spec["TaskTemplate"]["ContainerSpec"]["Args"][0] == "sh"
        wait_served(swarm, "w1", name, status=401)
        wait_served(swarm, "w1", name, headers=login("ann"))

    deploy(swarm, tmp_path, "guarded", public, "--detach=false")
    deploy(swarm, tmp_path, "guarded", guarded, "--detach=false")
    assert "stays restricted by shoal.http.auth" in run(swarm, "stack", "rollback", "--to=1", "guarded")
    assert_guarded()
    guarded["services"]["web"]["command"] = ["false"]
    for action, flags in ("pause", ["--rollback-on-failure"]), ("rollback", []):
        deploy(swarm, tmp_path, "guarded", public, "--detach=false")
        wait_served(swarm, "w1", name)
        guarded["services"]["web"]["deploy"]["update_config"] = {"failure_action": action}
        deploy(swarm, tmp_path, "guarded", guarded, "--detach=false", *flags, status=1)
        assert_guarded()


def test_an_automatic_rollback_leaves_a_host_with_its_new_owner(swarm, tmp_path):
    deploy(swarm, tmp_path, "auto", {"services": {"a": service(host="moved.localhost")}}, "--detach=false")
    broken = {**service(host="kept.localhost"), "command": ["false"]}
    broken["deploy"]["update_config"] = {"failure_action": "rollback"}
    deploy(swarm, tmp_path, "auto", {"services": {"a": broken, "b": service(host="moved.localhost")}},
           "--detach=false", status=1)
    wait_page(swarm, "kept.localhost", "auto_a")
    wait_page(swarm, "moved.localhost", "auto_b")
    assert "the HTTP route stays" in json.dumps(swarm.get("m1", "/services/auto_a"))


def test_a_token_gets_only_the_requests_of_its_grants(swarm):
    enable(swarm, "--ui-host=ui.apps.localhost")
    wait_served(swarm, "w1", "ui.apps.localhost", "/ui/")
    grants = {"shop": "host=*.apps.localhost", "blog": "host=blog.localhost/posts"}
    tokens = {stack: token(swarm, stack, "deploy", Stacks=[stack], Grants=[grant]) for stack, grant in grants.items()}

    def submit(stack, **labels):
        """Creates or updates the stack's service with its token, and returns the status and the body."""
        old = swarm.get("m1", "/services", name=f"{stack}_web")
        path = f"{old[0]['ID']}/update?version={old[0]['Version']['Index']}" if old else "create"
        spec = {"Name": f"{stack}_web",
                "Labels": {"com.docker.stack.namespace": stack, **service(**labels)["deploy"]["labels"]},
                "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "Command": ["sh", "-c", SERVE], "Hostname": stack,
                                                   "Init": True}}}
        with contextlib.closing(connect(swarm, "w1", "ui.apps.localhost")) as client:
            client.request("POST", f"/services/{path}", json.dumps(spec),
                           {"Authorization": f"Bearer {tokens[stack]}", "Content-Type": "application/json"})
            response = client.getresponse()
            return f"{response.status} {response.read().decode()}"

    posts = {"host": "blog.localhost", "path": "/posts", "strip-path": "true"}
    assert submit("blog", **posts).startswith("201")
    assert wait_served(swarm, "w1", "blog.localhost", "/posts/").text == "blog"
    for change in {"path": "/"}, {"path": "/posts2"}, {"host": "b.localhost"}, {"redirect-from": "b.localhost"}:
        refusal = submit("blog", **{**posts, **change})
        assert refusal.startswith("403") and "host=" in refusal
    assert submit("shop", host="blog.localhost").startswith("403")
    assert "belongs to the web UI" in submit("shop", host="ui.apps.localhost", path="/ui")
    assert submit("shop", host="*.apps.localhost").startswith("201")
    wait_page(swarm, "bank.apps.localhost", "shop")

    web_service(swarm, "bank", "bank.apps.localhost", 0, {"shoal.http.path": "/api"})
    assert "No route" in wait_served(swarm, "w1", "bank.apps.localhost", status=404).text
    assert "in use outside" in submit("shop", host="bank.apps.localhost")
    wait_page(swarm, "other.apps.localhost", "shop")


@pytest.mark.destructive
def test_the_proxy_follows_a_node_label_with_a_thousand_routes(swarm):
    for i in range(1000):
        web_service(swarm, f"many{i}", f"h{i}.localhost", replicas=0)
    enable(swarm, "--constraint=node.labels.edge==yes", "--detach")
    wait_for("no node runs HAProxy", lambda: not any(haproxy_pids(swarm, node) for node in swarm.nodes))
    run(swarm, "node", "update", "--label-add=edge=yes", "w1")
    for i in range(0, 1000, 37):
        wait_served(swarm, "w1", f"h{i}.localhost", status=503)
    assert not haproxy_pids(swarm, "m1")
    run(swarm, "node", "update", "--label-rm=edge", "w1")
    wait_for("HAProxy has exited", lambda: not haproxy_pids(swarm, "w1"))
