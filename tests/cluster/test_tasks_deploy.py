"""Runs the pages of docs/tasks on deploying as they are printed. test_ci_page.py has the page on CI."""

import functools
import re

import pytest
import tasklib
from followlib import NO_PROXY
from gitlib import GitRepository, HttpsServer
from provisionlib import Hosts
from trafficlib import HUB, host
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.peers]
task = tasklib.task
NGINX = "nginx:1.27"


def variables(task, service):
    return dict(line.split("=", 1) for line in task.prepare(f"shoal exec {service}.1 env").splitlines())


def test_set_environment_variables(task):
    task.start("set-environment-variables", images=[NGINX], proxy=True)
    task.run_next("LOG_LEVEL=debug")
    found = variables(task, "shop_web")
    assert found["APP_LOG_LEVEL"] == "debug" and not {"DOMAIN", "LOG_LEVEL"} & set(found)
    assert "https://shell.example.com" in task.prepare("DOMAIN=shell.example.com shoal stack config")
    task.follow()
    assert variables(task, "shop-staging_web")["APP_URL"] == "https://staging.example.com"
    assert variables(task, "shop_web")["APP_URL"] == "https://shop.example.com"
    for site in "shop", "staging":
        task.check(f"curl -s https://{site}.example.com/", "<h1>Welcome to nginx!</h1>\n")

    examples = re.findall(r"^\| `(A=.*?)` \|", (tasklib.TASKS / "set-environment-variables.md").read_text(), re.M)
    task.write("web.env", "".join(f"A{number}{line[1:]}\n" for number, line in enumerate(examples)))
    task.prepare("shoal stack deploy --detach")
    spec = task.swarm.get("m1", "/services/shop_web")["Spec"]["TaskTemplate"]["ContainerSpec"]
    assert {"A0=two words", "A1=pa$$word #1", "A2=one\ntwo", "A3=none", "APP_LOG_LEVEL=info"} <= set(spec["Env"])


def test_use_secrets(task):
    task.start("use-secrets", images=[NGINX, "postgres:17"])
    task.follow("ALTER USER")
    login = "shoal exec -e PGPASSWORD='{}' shop_db.1 psql -h tasks.db -U postgres -Atc 'select 1'"
    wait_for("the login", lambda: task.type(login.format("correct horse")).stdout == "1\n", 120)
    assert "authentication failed" in task.type(login.format("wrong")).stdout
    task.follow()
    wait_for("the new password", lambda: task.type(login.format("battery staple")).stdout == "1\n", 120)
    assert "authentication failed" in task.type(login.format("correct horse")).stdout
    assert task.prepare("shoal exec shop_web.1 cat /run/secrets/db_password") == "battery staple"
    assert not re.search("correct horse|battery staple|second-key",
                         task.prepare("shoal service inspect shop_db shop_web"))

    file = (task.checkout / "compose.yaml").read_text()
    task.write("compose.yaml", file.replace("api_key]", "api_key, smtp_password]").replace(
        "\nsecrets:\n", "\nsecrets:\n  smtp_password: {external: true}\n"))
    task.prepare("shoal stack deploy; printf new | shoal secret update smtp_password -; shoal stack deploy")
    assert task.prepare("shoal exec shop_web.1 cat /run/secrets/smtp_password") == "new"

    fixed = "services: {web: {image: %s, secrets: [key]}}\nsecrets: {key: {file: key.txt}}\n" % NGINX
    task.write("fixed.yaml", fixed)
    deploy = "shoal stack deploy -c fixed.yaml fixed"
    task.prepare(f"printf first >key.txt; {deploy}")
    refused = task.type(f"printf other >key.txt; {deploy}")
    assert refused.returncode and "shoal.rotate" in refused.stdout, refused.stdout
    task.write("fixed.yaml", fixed.replace("key.txt", "key.txt, labels: {shoal.rotate: 'true'}"))
    task.prepare(deploy)
    assert task.prepare("shoal exec fixed_web.1 cat /run/secrets/key") == "other"


def test_mount_config_files(task):
    swarm = task.start("mount-config-files", 1, 1, images=[NGINX])
    task.follow("sed")
    assert len({replica["NodeID"] for replica in swarm.tasks("m1", "shop_web")}) == 2
    task.run_next("sed")
    for replica in 1, 2:
        assert "version 1" in task.prepare(f"shoal exec shop_web.{replica} cat /etc/nginx/conf.d/default.conf")
    task.follow()
    assert "version 2" in (task.checkout / "site.conf").read_text()


def test_deploy_from_a_laptop(task):
    task.make_cluster = functools.partial(task.make_cluster, kind=Hosts)
    hosts = task.start("deploy-from-a-laptop", images=[NGINX])
    hosts.use_sshd()
    task.env["PATH"] = f"{hosts.base}/client:{task.env['PATH']}"
    task.replacements.append(("admin@", "root@"))
    task.follow("shop.env")
    task.prepare("git init -q; git add .; git -c user.name=A -c user.email=a@example.test commit -qm Add")
    task.write("index.html", "not committed")
    task.follow()
    assert f"commit {task.prepare('git rev-parse HEAD')[:8]}" in task.prepare("shoal stack history shop")


def test_deploy_from_git(task, tmp_path):
    swarm = task.start("deploy-from-git", 1, 0, NO_PROXY, images=[NGINX])
    task.follow("secret create")
    file = (task.checkout / "compose.yaml").read_text()
    repository = GitRepository(tmp_path / "shop.git")
    first = repository.commit({"compose.yaml": file}, "Add the shop")
    with HttpsServer(repository, host(swarm, "hub"), HUB) as server:
        task.write("token.txt", server.credential)
        task.replacements += [("https://git.example.com/team/shop.git", server.url), ("4f2a91c0", first[:8])]
        task.follow("stack poll")
        second = repository.commit({"compose.yaml": file + "    deploy: {replicas: 2}\n"}, "Run two replicas")
        task.replacements.append(("9b03d7e2", second[:8]))
        task.follow()
        assert len(swarm.tasks("m1", "shop_web")) == 2
