"""What the leader does with one commit of a followed branch: its files, builds, images and failures."""

import base64
import contextlib
import itertools
import json
import os
import shutil
import signal
from pathlib import Path

import pytest
from deploylib import service, shoal, succeeds
from fakeregistry import FakeRegistry
from faultlib import paused
from followlib import processes
from gitlib import Executable, GitRepository, HttpsServer, Link
from swarmimages import HUB, LONG_S, PORT, Hub, Image
from swarmlib import IMAGE, Refused
from trafficlib import host
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(3, 1, f"--insecure-registry={HUB}:{PORT}", f"--no-proxy={HUB}"),
              pytest.mark.timers("disk-check=100ms"), pytest.mark.usefixtures("mended")]

LIMIT_COMMIT_READINGS = 100
LIMIT_COMMIT_WARNINGS = 2000
NUMBERS = itertools.count()
BUSYBOX = Path(shutil.which("busybox")).read_bytes()
SLEEPS = {"command": ["/busybox", "sleep", "100000"], "stop_grace_period": "0s",
          "deploy": {"update_config": {"parallelism": 0, "monitor": "100ms"}}}
BASE = "FROM scratch\nCOPY --chmod=755 busybox /\n"


def compose(services, **sections):
    return json.dumps({"services": services, **sections}, indent=1)


def run(script, options=""):
    return f"RUN {options} {json.dumps(['/busybox', 'sh', '-c', script])}\n"


class Stack:
    """A stack with a repository of its own."""

    nodes = ("m1", "m2", "m3", "w1")

    def __init__(self, swarm, server):
        self.swarm, self.server, self.name = swarm, server, f"s{next(NUMBERS)}"
        swarm.ask("m1", "POST", "/secrets/create",
                  {"Name": f"git-{self.name}", "Data": base64.b64encode(server.credential.encode()).decode()})

    def push(self, files, *flags):
        """Commits the files, and follows the branch anew, which polls it at once."""
        self.commit = self.server.repository.commit(files)
        return shoal(self.swarm, "stack", "follow", f"--credential=git-{self.name}", *flags, self.name, self.server.url)

    def failure(self, files, *flags):
        """Returns the error that the swarm has recorded for a commit that must fail."""
        done = self.push(files, *flags)
        last = self.state()["Commits"][0]
        assert done.returncode == 1 and (last["Commit"]["ID"], last["Result"]) == (self.commit, "failed"), done.stderr
        return last["Message"]

    def state(self):
        return self.swarm.get("m1", f"/follows?stack={self.name}")[0]

    def spec(self, name):
        return self.swarm.get("m1", f"/services/{self.name}_{name}?consistent=1")["Spec"]["TaskTemplate"]

    def template(self, name):
        """Returns what changes whenever the service's tasks are replaced."""
        return self.spec(name), [t["ID"] for t in self.swarm.tasks("m1", f"{self.name}_{name}", False)]

    def wait_file(self, name, path, content):
        """Waits until the service's only task has this file, and returns the task's root directory."""
        def found():
            tasks = self.swarm.tasks("m1", f"{self.name}_{name}")
            root = len(tasks) == 1 and Path(f"/proc/{tasks[0]['Status']['ContainerStatus']['PID']}/root")
            return root and (root / path).read_text() == content and root

        return wait_for(f"{name} has {content} in {path}", found, LONG_S, passing=(OSError, Refused),
                        show=lambda: self.swarm.tasks("m1", f"{self.name}_{name}", False))

    def tags(self):
        """Maps the stack's tags on all nodes to their image IDs."""
        return {(node, tag): image["Id"] for node in self.nodes
                for image in self.swarm.get(node, "/images/json")
                for tag in image["RepoTags"] or () if tag.startswith(f"{self.name}_")}


@pytest.fixture
def stack(swarm, tmp_path):
    with HttpsServer(GitRepository(tmp_path / "shop.git"), host(swarm, "hub"), HUB) as server:
        made = Stack(swarm, server)
        yield made
        shoal(swarm, "stack", "unfollow", made.name)


@pytest.fixture
def registry(swarm):
    with contextlib.ExitStack() as ends:
        yield FakeRegistry(Hub(swarm, ends), PORT)


def test_files_come_from_the_commit_and_a_changed_config_is_deployed(swarm, stack, tmp_path):
    web = service(configs=["site"], secrets=["key"], env_file="web.env", environment={"FROM_DOT_ENV": "$COLOUR"})
    text = compose({"web": web}, include=["../db/compose.yaml"], configs={"site": {"file": "site.conf"}},
                   secrets={"key": {"file": "key"}})
    flags = ["--file=deploy/stack.yml"]
    succeeds(stack.push({  # as editors on Windows save them
        "deploy/stack.yml": "\ufeff" + text.replace("\n", "\r\n"), "deploy/web.env": "A=é\r\n".encode("utf-16"),
        "deploy/.env": Link("../production.env"), "production.env": "\ufeffCOLOUR=blue\r\n",
        "deploy/site.conf": "one", "deploy/key": "hidden-one", "db/base.yml": compose({"base": service()}),
        "db/compose.yaml": compose({"db": {"extends": {"file": "base.yml", "service": "base"}}})}, *flags))
    stack.wait_file("web", "site", "one")
    swarm.wait_running("m1", f"{stack.name}_db", 1, LONG_S)
    assert sorted(stack.spec("web")["ContainerSpec"]["Env"]) == ["A=é", "FROM_DOT_ENV=blue"]
    before = stack.template("web"), stack.template("db")

    assert "does not change the stack" in succeeds(stack.push({"README": "text"}, *flags)).stdout
    assert (stack.template("web"), stack.template("db")) == before
    succeeds(stack.push({"deploy/site.conf": "two", "deploy/key": "hidden-two"}, *flags))
    assert (stack.wait_file("web", "site", "two") / "run/secrets/key").read_text() == "hidden-two"
    assert stack.template("db") == before[1]

    succeeds(shoal(swarm, "stack", "export", "-o", tmp_path / "out", stack.name))
    assert (tmp_path / "out/deploy/site.conf").read_text() == "two"
    assert "hidden" not in (tmp_path / "out/deploy/key").read_text()
    exported = stack.spec("web"), stack.spec("db")
    succeeds(shoal(swarm, "stack", "deploy", "-d", "-c", tmp_path / "out/deploy/stack.yml", stack.name))
    assert (stack.spec("web"), stack.spec("db")) == exported
    succeeds(shoal(swarm, "stack", "rollback", "--detach", "--to=1", stack.name))
    stack.wait_file("web", "site", "one")


def test_no_file_outside_the_checkout_is_read(swarm, stack):
    outside = swarm.base / "outside"
    outside.mkdir(exist_ok=True)
    for name, text in {"file": "A=private", "Dockerfile": "FROM scratch\nCOPY file /", "c.yml": compose({})}.items():
        (outside / name).write_text(text)
    assert swarm.inside(swarm.leader(), "cat", str(outside / "file")) == "A=private"
    climb = "../" * 20 + str(outside)[1:]
    stack.server.repository.commit({"absolute": Link(str(outside)), "relative": Link(climb), "file": "A=1",
                                    "Dockerfile": "FROM scratch\nCOPY --from=more file /",
                                    "linked/Dockerfile": Link(str(outside / "Dockerfile")),
                                    "copies/Dockerfile": "FROM scratch\nCOPY link /",
                                    "copies/link": Link(str(outside / "file")), "copies/dir": Link(climb),
                                    "ignores/.dockerignore": Link(str(outside / "file")), "ignores/A=private": "",
                                    "env/.env": Link(str(outside / "file")), "env/c.yml": compose({})})

    places = [str(outside), climb, "absolute", "relative"]
    message = stack.failure({"compose.yaml": compose(
        {f"s{n}": service(env_file=f"{place}/file") for n, place in enumerate(places)},
        configs={f"c{n}": {"file": f"{place}/file"} for n, place in enumerate(places)})})
    assert message.startswith("compose.yaml:") and message.count("it is outside the repository") == 2 * len(places)
    assert "outside the repository" in stack.failure({"compose.yaml": compose({}, include=["absolute/c.yml"])})
    assert "outside the repository" in stack.failure({"README": "a"}, "--file=relative/c.yml")
    assert "outside the repository" in stack.failure({"README": "b"}, "--file=env/c.yml")
    for keys in [{"extends": {"file": "relative/c.yml", "service": "a"}}, {"label_file": "absolute/file"},
                 {"security_opt": ["seccomp=absolute/file"]}, {"env_file": "~/file"},
                 {"env_file": [{"path": "relative/file", "required": False}]}]:
        message = stack.failure({"compose.yaml": compose({"web": service(**keys)}), ".env": f"HOME={outside}"})
        assert "outside the repository" in message, keys
    for keys in [{"env_file": "absolute/file", "path": "env/c.yml"},
                 {"project_directory": "relative", "path": "uses.yml"}]:
        assert "outside the repository" in stack.failure({"compose.yaml": compose({}, include=[keys]),
                                                          "uses.yml": compose({"web": service(env_file="file")})})

    def inline(step, **keys):
        return {"dockerfile_inline": f"FROM scratch\n{step}", **keys}

    for build, why in [(inline(f"COPY {climb}/file /"), "not found"), (inline(f"ADD {outside}/file /"), "not found"),
                       (inline("COPY dir/file /", context="copies"), "not found"),
                       (inline(f"ADD file://{outside}/file /"), "not found"),
                       (inline('RUN --mount=source=absolute/file,target=/f ["/f"]'), "not found"),
                       (inline(f'RUN --mount=type=secret,id={outside}/file,required ["/f"]'), "not found"),
                       (inline('RUN --security=insecure ["/f"]'), "security.insecure"),
                       (inline("COPY A=private /\nCOPY last /", context="ignores"), '/last": not found'),
                       ({"additional_contexts": {"more": f"local:/{outside}"}}, "out of the repository"),
                       ({"additional_contexts": {"more": f"oci-layout://{outside}"}}, "is not supported"),
                       ({"additional_contexts": {"more": f"file://{outside}"}}, "is not supported"),
                       ({"context": "absolute", "dockerfile_inline": "FROM scratch\nCOPY file /"}, "out of the repo"),
                       ({"additional_contexts": {"more": "relative"}}, "out of the repository"),
                       ({"secrets": ["s"]}, "outside the repository"),
                       ({"dockerfile": "absolute/Dockerfile"}, "failed to read dockerfile"),
                       ("linked", "failed to read dockerfile"), ("copies", "not found"),
                       (f"file://{outside}/Dockerfile", "cannot build the service web")]:
        secrets = {"s": {"file": "absolute/file"}} if "secrets" in build else {}
        assert why in stack.failure({"compose.yaml": compose({"web": {"build": build}}, secrets=secrets)}, "--build")
    assert swarm.get("m1", "/services") == [] and not stack.tags()


def test_too_many_or_too_large_files_fail_the_commit(stack):
    names = [f"{n}.yml" for n in range(LIMIT_COMMIT_READINGS)]
    files = {**dict.fromkeys(names, "{}"), "compose.yaml": compose({"web": service()}, include=names)}
    assert "merge some" in stack.failure(files)
    configs = {name: {"file": name} for name in "ab"}
    assert "split the stack" in stack.failure({**dict.fromkeys(configs, "x" * (3 << 20)),
                                               "compose.yaml": compose({"web": service()}, configs=configs)})


def test_a_changed_context_is_built_and_only_its_services_roll(swarm, stack):
    name = stack.name
    services = {
        "web": {"build": "web", **SLEEPS}, "worker": {"image": f"{name}_web", **SLEEPS},
        "base": {"build": {"dockerfile_inline": BASE, "context": "web"}, "deploy": {"replicas": 0}},
        "api": {**SLEEPS, "build": {
            "additional_contexts": {"base": "service:base", "docs": "docs"}, "args": ["V=api"], "secrets": ["token"],
            "dockerfile": "docker/api", "network": "none", "extra_hosts": ["db=10.0.0.9", "gate=host-gateway"]}}}
    succeeds(stack.push({
        "docker-compose.yml": compose(services, secrets={"token": {"file": "token"}}), "token": "hidden",
        "web/busybox": BUSYBOX, "web/version": "one", "web/script": Executable("true"), "web/ignored": "",
        "web/Dockerfile": BASE + "COPY . /app\n", "web/.dockerignore": "ignored\r\n", "docs/page": "text",
        "docker/api": "FROM base\nARG V\nCOPY --from=docs page /\n" + run(
            "/busybox grep -q hidden /run/secrets/token && /busybox grep -q 10.0.0.9 /etc/hosts && "
            "/busybox grep -q '[0-9].gate' /etc/hosts && echo -n $V >/version", "--mount=type=secret,id=token")},
        "--build"))
    root = stack.wait_file("web", "app/version", "one")
    assert {f.name: (f.stat().st_uid, f.stat().st_mode & 0o777) for f in (root / "app").glob("[isv]*")} == {
        "script": (0, 0o755), "version": (0, 0o644)}
    assert (stack.wait_file("api", "version", "api") / "page").read_text() == "text"
    stack.wait_file("worker", "app/version", "one")
    web, api = stack.template("web"), stack.template("api")

    assert "does not change the stack" in succeeds(stack.push({"README": "a", "web/ignored": "b"}, "--build")).stdout
    assert (stack.template("web"), stack.template("api")) == (web, api)
    succeeds(stack.push({"web/version": "two"}, "--build"))
    stack.wait_file("web", "app/version", "two")
    stack.wait_file("worker", "app/version", "two")
    assert stack.template("api") == api
    succeeds(shoal(swarm, "stack", "rollback", "--detach", "--to=1", name))
    stack.wait_file("web", "app/version", "one")


def test_the_commit_is_a_variable_and_its_context_lacks_the_git_directory(swarm, stack):
    web = {"image": stack.name + "_web:${SHOAL_GIT_COMMIT}", "build": {"args": ["SHOAL_GIT_COMMIT"]}, **SLEEPS,
           "environment": {"OF_THE_DAEMON": "${PATH:-unset}"}}
    succeeds(stack.push({
        "compose.yaml": compose({"web": web}), "busybox": BUSYBOX, ".env": "SHOAL_GIT_COMMIT=local",
        "dockerfile": BASE + "COPY . /app\nARG SHOAL_GIT_COMMIT\n" + run("echo -n $SHOAL_GIT_COMMIT >/id")}, "--build"))
    root = stack.wait_file("web", "id", stack.commit)
    assert sorted(os.listdir(root / "app")) == [".env", "busybox", "compose.yaml", "dockerfile"]
    assert stack.spec("web")["ContainerSpec"]["Image"] == f"{stack.name}_web:{stack.commit}"
    assert stack.spec("web")["ContainerSpec"]["Env"] == ["OF_THE_DAEMON=unset"]
    source = json.loads(succeeds(shoal(swarm, "stack", "export", "--format=json", stack.name)).stdout)
    assert source["Variables"] == {"SHOAL_GIT_COMMIT": stack.commit}


def test_a_failed_build_or_a_refused_request_moves_no_tag(stack):
    services = {"a": {"build": ".", **SLEEPS}, "b": {"build": {"dockerfile": "second"}, "deploy": {"replicas": 0}}}
    succeeds(stack.push({"compose.yaml": compose(services), "busybox": BUSYBOX, "version": "one", "second": BASE,
                         "Dockerfile": BASE + "COPY version /\n"}, "--build"))
    stack.wait_file("a", "version", "one")
    before = stack.tags(), stack.template("a")
    assert {tag for _, tag in before[0]} == {f"{stack.name}_{name}:latest" for name in services}

    message = stack.failure({"version": "two", "second": BASE + run("/busybox seq 5000; exit 3")}, "--build")
    assert message.startswith("cannot build the service b: second:3: ") and "exit code: 3" in message
    assert "] RUN " in message and message.endswith("\n4999\n5000")
    assert (stack.tags(), stack.template("a")) == before
    assert "second:2: " in stack.failure({"second": "FROM scratch\nCOPPY a b\n"}, "--build")
    refused = compose({**services, "c": service(secrets=["gone"])}, secrets={"gone": {"external": True}})
    message = stack.failure({"second": BASE, "compose.yaml": refused}, "--build")
    assert message.startswith("compose.yaml:") and "secret not found: gone" in message
    assert (stack.tags(), stack.template("a")) == before
    succeeds(stack.push({"compose.yaml": compose(services)}, "--build"))
    stack.wait_file("a", "version", "two")


def test_a_request_that_becomes_invalid_during_the_build_moves_no_tag(swarm, stack):
    secret = f"{stack.name}-key"
    waits = f"until [ -e /go ]; do /busybox sleep 0.1; done # {os.getpid()}"
    succeeds(stack.push({"compose.yaml": compose({"web": {"build": ".", **SLEEPS}}), "busybox": BUSYBOX,
                         "version": "one", "Dockerfile": BASE + "COPY version /\n"}, "--build"))
    stack.wait_file("web", "version", "one")
    before = stack.tags()
    swarm.ask("m1", "POST", "/secrets/create", {"Name": secret, "Data": "YQ=="})
    text = compose({"web": {"build": ".", "secrets": [secret], **SLEEPS}}, secrets={secret: {"external": True}})
    succeeds(stack.push({"compose.yaml": text, "version": "two", "Dockerfile": BASE + "COPY version /\n" + run(waits)},
                        "--build", "--detach"))
    step = min(wait_for("the step runs", lambda: processes("/busybox", "sh", "-c", waits), LONG_S),
               key=lambda process: int(process.name))
    swarm.ask("m1", "DELETE", f"/secrets/{secret}")
    (step / "root/go").touch()
    wait_for("the commit fails", lambda: "secret not found" in stack.state()["Commits"][0].get("Message", ""), LONG_S)
    assert stack.tags() == before
    succeeds(shoal(swarm, "service", "update", "--force", f"{stack.name}_web"))
    stack.wait_file("web", "version", "one")


def test_a_commit_deploys_a_build_that_was_rolled_back_and_says_so(swarm, stack):
    def deploy(files, version):
        done = succeeds(stack.push(files, "--build"))
        stack.wait_file("web", "version", version)
        wait_for("the commit succeeds", lambda: stack.state()["Commits"][0]["Result"] == "succeeded", LONG_S,
                 show=stack.state)
        return done.stderr

    def roll_back():
        succeeds(shoal(swarm, "service", "rollback", f"{stack.name}_web"))
        stack.wait_file("web", "version", "one")

    deploy({"compose.yaml": compose({"web": {"build": ".", **SLEEPS}}), "busybox": BUSYBOX, "version": "one",
            "Dockerfile": BASE + "COPY version /\n"}, "one")
    assert deploy({"version": "two"}, "two") == ""
    roll_back()
    stack.server.repository.commit({"README": "unrelated"})
    assert "does not change the stack" in succeeds(shoal(swarm, "stack", "poll", stack.name)).stdout
    stack.wait_file("web", "version", "one")
    assert "which was rolled back" in deploy({"README": "requested"}, "two")
    roll_back()
    tasks = stack.template("web")
    assert deploy({"version": "one"}, "one") == "" and stack.template("web") == tasks
    assert "which was rolled back" in deploy({"version": "two"}, "two")
    succeeds(shoal(swarm, "service", "update", "--force", f"{stack.name}_web"))
    stack.wait_file("web", "version", "two")


def test_a_build_does_not_depend_on_its_tag(swarm, stack):
    """The tag is as a leader leaves it that dies after the commit's entry."""
    succeeds(stack.push({"compose.yaml": compose({"web": {"build": {"no_cache": True}, **SLEEPS}}), "busybox": BUSYBOX,
                         "version": stack.name, "Dockerfile": BASE + "COPY version /\n"}, "--build"))
    pinned = swarm.get("m1", f"/services/{stack.name}_web?consistent=1")["Images"]
    leader, tag = swarm.leader(), f"{stack.name}_web:latest"
    assert [pin["ID"] for pin in pinned] == [stack.tags()[leader, tag]]
    stack.wait_file("web", "version", stack.name)
    swarm.ask(leader, "POST", f"/images/{tag}/tag?repo=kept-{stack.name}")
    swarm.ask(leader, "DELETE", f"/images/{tag}")
    succeeds(shoal(swarm, "service", "update", "--force", f"{stack.name}_web"))
    stack.wait_file("web", "version", stack.name)


def test_the_warnings_of_a_commit_are_shown_and_bounded(swarm, stack):
    web = service(mem_swappiness=1, labels={"shoal.redy.http": "80"})
    shown = succeeds(stack.push({"compose.yaml": compose({"web": web})})).stderr
    assert "mem_swappiness" in shown and "shoal.redy.http" in shown and "\ncompose.yaml:" in shown
    assert succeeds(shoal(swarm, "stack", "following", stack.name)).stderr == shown
    others = {f"s{n}": service(mem_swappiness=1, deploy={"replicas": 0}) for n in range(40)}
    shown = succeeds(stack.push({"compose.yaml": compose({"web": web, **others})})).stderr
    assert "shoal.redy.http" in shown and " more; " in shown and len(shown) < LIMIT_COMMIT_WARNINGS + 100
    files = {"compose.yaml": compose({"web": service()})}
    _, pruned = succeeds(stack.push(files, "--prune")).stderr.splitlines()
    assert pruned.startswith("the commit removes") and pruned.endswith(" and others")
    assert succeeds(stack.push({**files, "README": "1"}, "--prune")).stderr == ""
    message = stack.failure({"compose.yaml": compose({"web": {"mem_swappiness": 1}})})
    assert "mem_swappiness" in message.split("Warnings:")[1]


def test_the_images_of_commits_are_collected_on_all_nodes_once_no_version_needs_them(swarm, stack):
    def collect(nodes, settings='{"image-gc-min-age": "0s", "image-gc-max-age": "1s"}'):
        for node in nodes:
            (swarm.dir / node / "daemon.json").write_text(settings)
            os.kill(swarm.daemon(node), signal.SIGHUP)

    web = {"image": stack.name + "_web:${SHOAL_GIT_COMMIT}", "build": ".", **SLEEPS}
    web["deploy"] = {**web["deploy"], "placement": {"constraints": ["node.role==worker"]}}
    for version in ("one", "two", "three"):
        succeeds(stack.push({"compose.yaml": compose({"web": web}), "busybox": BUSYBOX, "version": version,
                             "Dockerfile": BASE + f"COPY version /\nLABEL only={stack.name}\n"}, "--build"))
        stack.wait_file("web", "version", version)
    before = stack.tags()
    assert len(before) == 6
    try:
        collect(stack.nodes[:3])
        assert_stays("the versions keep their images", lambda: stack.tags() == before, 3)
        succeeds(shoal(swarm, "stack", "rm", stack.name))
        wait_for("the originals go", lambda: {node for node, _ in stack.tags()} == {"w1"}, LONG_S, show=stack.tags)
        collect(["w1"])
        wait_for("the copies go", lambda: not stack.tags(), LONG_S, show=stack.tags)
    finally:
        collect(stack.nodes, "{}")


def test_the_next_commit_replaces_a_build_that_was_lost_with_its_leader(swarm, stack):
    web = {"build": ".", **SLEEPS, "deploy": {"replicas": 0}}
    succeeds(stack.push({"compose.yaml": compose({"web": web}), "busybox": BUSYBOX, "version": "one",
                         "Dockerfile": BASE + f"COPY version /\nLABEL only={stack.name}\n"}, "--build"))
    leader = swarm.leader()
    swarm.tool("stop", leader)
    assert swarm.leader() != leader
    swarm.tool("start", leader)
    swarm.ask(leader, "DELETE", f"/images/{stack.name}_web?force=1")
    web["deploy"]["replicas"] = 1
    wait_for("m1 responds", stack.state, LONG_S)
    swarm.scale("m1", f"{stack.name}_web", 1)
    wait_for("the task says why it cannot start", lambda: any(
        "cannot get image" in t["Status"].get("Err", "") for t in swarm.tasks("m1", f"{stack.name}_web", False)),
        LONG_S, show=lambda: swarm.tasks("m1", f"{stack.name}_web", False))
    succeeds(stack.push({"compose.yaml": compose({"web": web})}, "--build"))
    stack.wait_file("web", "version", "one")


def test_a_build_is_retried_while_the_registry_fails(stack, registry):
    base = Image()
    base.push(registry, with_config=True)
    registry.rules.append(lambda request, kind, name: request.answer(503) or True)
    done = stack.push({"compose.yaml": compose({"web": {"build": ".", **SLEEPS}}), "version": "one",
                       "Dockerfile": f"FROM {base.name}\nCOPY version /\n"}, "--build")
    assert "keep trying" in done.stderr and stack.state()["Commits"] == []
    registry.forget()
    stack.wait_file("web", "version", "one")


def test_a_service_keeps_its_digest_until_a_commit_changes_its_image(stack, registry):
    first = Image()
    pinned = first.push(registry)
    succeeds(stack.push({"compose.yaml": compose({"web": {"image": first.name, "deploy": {"replicas": 0}}})}))
    assert stack.spec("web")["ContainerSpec"]["Image"] == pinned
    Image(first.name).push(registry)
    registry.forget()
    assert "does not change the stack" in succeeds(stack.push({"README": "a"})).stdout
    assert stack.spec("web")["ContainerSpec"]["Image"] == pinned and not registry.asked


def test_a_service_keeps_its_registry_credentials(swarm, stack, registry):
    login = base64.b64encode(b"user:password").decode()
    first, second = Image(), Image()
    first.push(registry), second.push(registry)
    registry.rules.append(lambda request, kind, name: request.headers["Authorization"] != f"Basic {login}" and (
        request.answer(401, WWW_Authenticate='Basic realm="x"') or True))
    auth = base64.urlsafe_b64encode(json.dumps({"username": "user", "password": "password"}).encode()).decode()
    swarm.ask("m1", "PUT", f"/stacks/{stack.name}", {
        "Files": {"compose.yaml": compose({"web": {"image": first.name, **SLEEPS}})},
        "RegistryAuth": {f"{HUB}:{PORT}": auth}})
    first.assert_runs(swarm, f"{stack.name}_web", 1)
    succeeds(stack.push({"compose.yaml": compose({"web": {"image": second.name, **SLEEPS}})}))

    def runs():
        tasks = swarm.tasks("m1", f"{stack.name}_web")
        return len(tasks) == 1 and tasks[0]["Spec"]["ContainerSpec"]["Image"].startswith(second.name)

    wait_for("the second image runs", runs, LONG_S, show=lambda: swarm.tasks("m1", f"{stack.name}_web", False))
    second.assert_runs(swarm, f"{stack.name}_web", 1)


def test_a_build_ends_with_the_leadership_the_daemon_and_the_following(swarm, stack):
    seconds = str(10 ** 8 + os.getpid())

    def steps():
        return processes("/busybox", "sleep", seconds)

    def next_step(old):
        return wait_for("only a new step runs", lambda: (now := steps()) and not now & old and now, LONG_S)

    succeeds(stack.push({"compose.yaml": compose({"web": {"build": "."}, "db": {"image": IMAGE}}), "busybox": BUSYBOX,
                         "Dockerfile": BASE + f'RUN ["/busybox", "sleep", "{seconds}"]\n'}, "--build", "--detach"))
    step, leader = next_step(set()), swarm.leader()
    with paused(swarm.daemon(leader)):
        wait_for("the next leader builds too", lambda: steps() - step, LONG_S)
    step, leader = next_step(step), swarm.leader()
    swarm.tool("stop", leader)
    swarm.tool("start", leader)
    next_step(step)
    wait_for("m1 responds", lambda: stack.state()["Commits"] == [], LONG_S)
    succeeds(shoal(swarm, "stack", "unfollow", stack.name))
    wait_for("no step runs", lambda: not steps(), LONG_S)
    assert swarm.get("m1", "/services") == [] and not stack.tags()
