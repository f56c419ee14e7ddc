"""Runs the manual's pages on access, logs and monitoring as they are printed."""

import contextlib
import functools
import json
import os
import re
import select
import subprocess
from datetime import datetime, timedelta, timezone

import manuallib
import outside
import pytest
import tasklib
from accesslib import OperatorCa
from guidelib import CHAT_PORT, chat_server
from provisionlib import Hosts
from registrylib import listen_in
from ssolib import SECRET, Provider, cli_login
from swarmlib import TOP
from tokenlib import Client
from trafficlib import HUB, host, node_address
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.peers, pytest.mark.timers("history=1s")]
task = tasklib.task

NGINX, REDIS = "nginx:alpine", "redis:7"
NO_PROXY = f"--no-proxy={HUB}"
REFERENCE = TOP / "docs/reference"
FILL_REDIS = "for i = 1, 200 do redis.call('set', i, string.rep('x', 1000000)) end"


def start_with_tls(task, name, workers=0, **needs):
    """Starts the cluster with the flags that correspond to the daemon.json in give-access.md."""
    settings = json.loads(manuallib.blocks(tasklib.TASKS / "give-access.md", "json")[0])
    assert settings["tls-swarm"] and settings["tls-sans"] == ["swarm.example.com"]
    swarm = task.start(name, 1, workers, f"--host={settings['hosts'][1]}", "--tls-swarm", NO_PROXY, **needs)
    task.replacements.append((r"swarm\.example\.com", node_address("m1")))
    Client(swarm).wait_status("m1", 401)
    return swarm


def exported_shell(task):
    """Takes the page's next `export`. Returns the prefix of commands that have its variables and no local socket."""
    task.follow("export ")
    variables = task.localized(task.left.pop(0)[1]).replace("$PWD", str(task.checkout)).split()[1:]
    return [*task.enter, "env", "-u", "SHOAL_HOST", *variables]


@contextlib.contextmanager
def typing_in(task, shell):
    previous, task.enter = task.enter, shell
    try:
        yield
    finally:
        task.enter = previous


@contextlib.contextmanager
def on_terminal(task, command, prompt):
    """Runs a command on a terminal. Yields the process, the terminal and the output once it matches `prompt`."""
    master, terminal = os.openpty()
    output = bytearray()

    def prompted():
        if select.select([master], [], [], 0)[0]:
            output.extend(os.read(master, 4096))
        return re.search(prompt, output.decode())

    with (open(master, "wb", 0) as keyboard, open(terminal) as screen,
          subprocess.Popen([*task.enter, "bash", "-c", command], env=task.env, stdin=screen, stdout=screen,
                           stderr=screen) as process):
        try:
            wait_for(f"the output of `{command}`", prompted, 60, show=output.decode)
            yield process, keyboard, output.decode()
        finally:
            process.kill()


def test_read_logs(task):
    task.start("read-logs", 1, 1, images=[NGINX, REDIS], proxy=True)
    task.replacements += [(r"shop_web\.2\.", "shop_web...."), (r"@[mw]1\b", "@..."),
                          (r"^\S+Z (?=203)|283B 15ms", "... ")]
    for shown, hours in ("22:00:00Z", -1), ("23:00:00Z", 1):
        time = datetime.now(timezone.utc) + timedelta(hours=hours)
        task.replacements.append((f"2027-01-08T{shown}", f"{time:%FT%TZ}"))
    task.follow("exec -it")
    assert not task.prepare("shoal service logs --since 2020-01-08 --until 2020-01-09 shop_web")
    _, command, shown = task.left.pop(0)
    with on_terminal(task, command, " # ") as (process, keyboard, _):
        keyboard.write(shown.partition(" # ")[2].encode())
        assert process.wait(60) == 0
    task.follow()
    assert (task.checkout / "nginx.conf").read_text() == tasklib.NGINX_FILES["etc/nginx/nginx.conf"]


def test_monitor_and_alert(task):
    task.make_cluster = functools.partial(task.make_cluster, kind=Hosts)
    hosts = task.start("monitor-and-alert", 1, 0, NO_PROXY, images=[NGINX, REDIS], proxy=True)
    task.replacements += [
        (r"https://hooks\.slack\.com(.*)", rf"http://{HUB}:{CHAT_PORT}\1 --format slack"),  # chosen by the host name
        (r"(?m)^2027.* (1 OOM kill)$", r"...\1..."), (r"(?m)^2027.*$", "..."),
        (r"\b\d+(\.\d+)?(%|[MG]iB|ms)", "..."), (" 82 ", " 2 ")]
    with chat_server(hosts) as chat:
        task.run_next("webhook set")
        wait_for("the site", lambda: "Welcome" in task.type("curl -s https://shop.example.com/").stdout, 60)
        task.prepare("curl -s https://shop.example.com/absent")
        assert task.type(f'shoal exec shop_redis redis-cli eval "{FILL_REDIS}" 0').returncode
        shown = task.localized(manuallib.blocks(tasklib.TASKS / "monitor-and-alert.md", "text")[0])
        wait_for("the alert", lambda: any(manuallib.matches(shown, json.loads(message)["text"]) for message in chat),
                 90, show=lambda: chat)
        task.follow("ssh ")
        task.check("shoal status", "No problems.\n")

        task.check(*manuallib.steps(REFERENCE / "monitoring.md")[0])

    task.use_ssh()
    task.enter = ["nsenter", f"--net={host(hosts, 'hub')}"]
    _, command, shown = task.left.pop(0)
    with on_terminal(task, task.localized(command), r"#login=.*\n") as (_, _, output):
        assert manuallib.matches(shown, output), output
        assert "<html" in task.prepare("curl -qsf --noproxy '*' http://127.0.0.1:8000/ui/")


def test_connect_to_a_database(task):
    task.make_cluster = functools.partial(task.make_cluster, kind=Hosts)
    hosts = task.start("connect-to-a-database", 1, 1, images=["postgres:17"])
    task.prepare("shoal node update --availability pause m1")  # The database runs on another server than `shoal`.
    task.follow("ssh ")
    task.use_ssh()
    task.env["PATH"] += f":{outside.conda_program('postgresql@17', 'bin/postgres').parent}"
    task.enter = ["nsenter", f"--net={host(hosts, 'hub')}"]
    over_ssh, (_, query, result), with_client = task.left
    task.left = []
    for _, command, shown in over_ssh, with_client:
        with on_terminal(task, task.localized(command), r"Forwarding .*\n") as (process, keyboard, output):
            assert manuallib.matches(shown, output), output
            task.check(query, result)
            if command.startswith("ssh"):
                keyboard.write(b"\x03")  # ssh passes Ctrl-C to the manager's terminal.
            else:
                process.terminate()
            process.wait(60)
        assert "Connection refused" in task.type(query).stdout


def test_the_metrics_are_served_as_the_reference_shows(task):
    page = REFERENCE / "monitoring.md"
    swarm = task.start("../reference/monitoring")
    task.left = task.left[1:]  # test_monitor_and_alert() has a webhook to update.
    (swarm.dir / "m1/daemon.json").write_text(task.localized(manuallib.blocks(page, "json")[1]))
    (task.home / ".curlrc").write_text('noproxy = "*"\n')
    assert task.left.pop(0)[1] == "systemctl restart shoald"
    for verb in "stop", "start":
        swarm.tool(verb, "m1")
    task.follow()


def test_give_access(task):
    swarm = start_with_tls(task, "give-access", images=[NGINX], proxy=True)
    assert task.left.pop(0)[1] == "systemctl restart shoald"
    task.prepare(f"shoal service create --detach --name blog_web --label com.docker.stack.namespace=blog {NGINX}")
    ann = exported_shell(task)
    with typing_in(task, ann):
        task.follow("token update")
        assert task.type("shoal service rm blog_web").returncode
        task.prepare("shoal exec shop_web true")
    task.run_next("token update")
    with typing_in(task, ann):
        task.prepare("shoal service update --detach --publish-add 8080:80 shop_web")
    task.run_next("token rm")
    with typing_in(task, ann):
        assert task.type("shoal stack ls").returncode
    task.replacements += [(r":350\d\d", ":..."), ("(is not ...\n)", r"\1...\n")]  # The test has made further requests.
    task.follow()
    assert {service["Spec"]["Name"] for service in swarm.get("m1", "/services")} == {"blog_web", "shop_web"}


def test_a_team_with_grants_and_a_quota_deploys_and_leaves(task):
    swarm = start_with_tls(task, "../reference/permissions", workers=1, images=[NGINX])
    task.follow("stack deploy")
    with typing_in(task, [*task.enter, "env", "-u", "SHOAL_HOST", f"DOCKER_HOST=tcp://{node_address('m1')}:2376",
                          "DOCKER_TLS_VERIFY=1", "DOCKER_CERT_PATH=shop"]):
        task.step()
    assert task.prepare("shoal service ps --format '{{.Node}}' --filter desired-state=running shop_web") == "w1\nw1"
    task.run_next("service scale", status=1)
    task.follow()
    assert "StackDeploy" in task.prepare("shoal audit --filter caller=shop")
    assert not swarm.get("m1", "/services")
    assert "node.role==worker --userns" in task.prepare("shoal token create blog --role deploy --stack blog")


def test_a_person_signs_in_and_is_removed(task, tmp_path):
    swarm = start_with_tls(task, "../reference/sso")
    with Provider(listen_in(host(swarm, "hub"), HUB, 8443), OperatorCa(tmp_path / "provider")) as provider:
        task.write("secret.txt", SECRET)
        task.replacements.append((r"https://id\.example\.com", f"{provider.url} --issuer-ca {provider.ca.pem}"))
        ann = exported_shell(task)
        task.prepare("mkdir ~/.docker; cp ca.pem ~/.docker")
        _, command, shown = task.left.pop(0)
        assert command == "shoal login --sso"
        with cli_login([*ann, "shoal"], task.env, "--no-open") as (process, link):
            assert "callback%2F" + node_address("m1") in link
            output, errors = process.communicate(provider.approve(link) + "\n", timeout=60)
        assert manuallib.matches(shown, output), output + errors
        with typing_in(task, ann):
            task.run_next("stack ls")
        task.replacements.append(("3 minutes ago", "..."))
        task.follow()
        with typing_in(task, ann):
            assert task.type("shoal stack ls").returncode
