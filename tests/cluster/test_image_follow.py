"""
A service with the label shoal.image.follow follows its tag in Debian's docker-registry, whose log shows what the leader
sends. tests/unit/mocked/test_image_follower.c has the rules that need a clock.
"""

import base64
import contextlib
import json
import shutil

import pytest
from fakeregistry import INDEX, MANIFEST, FakeRegistry, digest
from gitlib import GitRepository, HttpsServer
from hubregistry import REGISTRY, serving
from registrylib import PASSWORD, USER
from repositorylib import Repository, fails, ok
from swarmimages import HUB, LONG_S, NUMBERS, PORT, Hub
from swarmlib import BIN, IMAGE
from tokenlib import LISTEN, Client, answer_of, shoal, token
from trafficlib import host
from waiting import wait_for

FAST = ["--image-follow-interval=1s", "--stop-grace-period=0s", "--update-monitor=3s", "--rollback-monitor=100ms"]
STACK = """
services:
  web:
    image: {image}
    stop_grace_period: 0s
    deploy:
      labels: {{shoal.image.follow: update, shoal.image.follow.interval: 1s}}
      update_config: {{monitor: 100ms}}
      rollback_config: {{monitor: 100ms}}
"""

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("mended"),
              pytest.mark.swarm(3, 0, f"--insecure-registry={HUB}/32", f"--no-proxy={HUB}", LISTEN, "--tls-swarm"),
              pytest.mark.skipif(not shutil.which("docker-registry"), reason="needs docker-registry")]


@pytest.fixture
def registry(swarm, tmp_path):
    with serving(swarm, tmp_path) as made:
        yield made


@pytest.fixture
def image():
    return f"{REGISTRY}/x:t{next(NUMBERS)}"


def create(registry, image, mode, *flags):
    name = f"s{next(NUMBERS)}"
    registry.run("service", "create", "-d", "--with-registry-auth", f"--name={name}", f"--image-follow={mode}", *FAST,
                 *flags, image)
    return name


def history(swarm, service):
    """Returns the image and the result of each version, oldest first."""
    versions = swarm.get("m1", f"/services/{service}/history?consistent=1")["Versions"]
    return [(v["Image"], v.get("Result")) for v in reversed(versions)]


def wait_history(swarm, service, *versions):
    wait_for(f"the versions {versions}", lambda: history(swarm, service)[-len(versions):] == list(versions), LONG_S,
             show=lambda: (history(swarm, service), swarm.get("m1", "/problems")))


def wait_runs(swarm, service, reference):
    wait_history(swarm, service, (reference, "succeeded"))
    assert [t["Spec"]["ContainerSpec"]["Image"] for t in swarm.wait_running("m1", service, 1)] == [reference]


def problems(swarm, service):
    return {p["Code"]: p for p in swarm.get("m1", "/problems")["Problems"]
            if p.get("Name") == service and p["Code"].startswith("image-")}


def wait_problem(swarm, service, code):
    return wait_for(code, lambda: problems(swarm, service).get(code), LONG_S, show=lambda: swarm.get("m1", "/problems"))


def raft_version(swarm):
    """Makes one write, and returns its index."""
    made = swarm.ask("m1", "POST", "/configs/create", {"Name": f"c{next(NUMBERS)}", "Data": "eA=="})
    return swarm.get("m1", f"/configs/{made['ID']}")["Version"]["Index"]


def test_notify_names_the_digest_and_its_command_closes_the_problem(swarm, registry, image):
    old = registry.push(image)
    service = create(registry, image, "notify")
    wait_runs(swarm, service, old)
    new = registry.push(image)
    problem = wait_problem(swarm, service, "image-outdated")
    assert new.partition("@")[2] in problem["Message"]
    registry.wait_polls(image, 2)
    assert history(swarm, service) == [(old, "succeeded")]
    registry.run(*problem["Advice"].split("`")[1].split()[1:])
    assert not problems(swarm, service)
    wait_runs(swarm, service, new)


def test_services_share_head_requests_and_an_idle_poll_writes_nothing(swarm, registry, image):
    pinned = registry.push(image)
    services = [create(registry, pinned, "update", "--replicas=0") for _ in range(20)]

    def is_idle():
        before = raft_version(swarm)
        seen = registry.wait_polls(image)
        assert {method for method, _ in seen} == {"HEAD"}
        return raft_version(swarm) == before + 1 and seen.count(("HEAD", "200")) < len(services)

    wait_for("three polls without a write", is_idle, LONG_S)


def test_a_service_without_credentials_learns_nothing_from_one_that_has_them(swarm, registry, image):
    pinned = registry.push(image)
    owner = create(registry, pinned, "notify", "--replicas=0")
    shoal(swarm, "m1", "service", "create", "-d", "--name=other", "--replicas=0", "--no-resolve-image",
          "--image-follow=notify", *FAST, pinned)
    registry.push(image)
    wait_problem(swarm, owner, "image-outdated")
    assert "refuses the service's credentials" in wait_problem(swarm, "other", "image-follow-failing")["Message"]
    assert list(problems(swarm, "other")) == ["image-follow-failing"]


def test_a_failed_digest_is_deployed_once_whoever_leads(swarm, registry, image):
    good = registry.push(image)
    service = create(registry, image, "update", "--no-resolve-image", "--update-failure-action=rollback")
    wait_runs(swarm, service, image)
    assert good.partition("@")[2] in shoal(swarm, "m1", "service", "history", "--no-trunc", service)
    bad = registry.push(image, "false")
    versions = [(image, "succeeded"), (bad, "rolled-back"), (image, "succeeded")]
    wait_history(swarm, service, *versions)
    assert bad.partition("@")[2] in wait_problem(swarm, service, "image-skipped")["Message"]

    leader = swarm.leader()
    swarm.tool("stop", leader)
    wait_for("another leader", lambda: swarm.leader() != leader, LONG_S)
    swarm.tool("start", leader)
    registry.wait_polls(image)
    wait_history(swarm, service, *versions)
    assert len(history(swarm, service)) == len(versions)

    fixed = registry.push(image)
    wait_runs(swarm, service, fixed)
    assert not problems(swarm, service)
    assert "followed tag, as uid 0" in shoal(swarm, "m1", "service", "history", service)
    records = [r for r in swarm.get("m1", "/audit")
               if r["Caller"].get("Operation") == "ServiceImageFollow" and r["Object"] == service]
    assert sorted(r["Detail"] for r in records) == sorted([f"image {bad}", f"image {fixed}"])


@pytest.mark.parametrize("program", [BIN / "shoal", "docker"], ids=["shoal", "docker"])
def test_an_unchanged_stack_keeps_the_new_digest_and_a_rollback_stays(swarm, registry, image, program):
    stack, file = f"s{next(NUMBERS)}", registry.root / "compose.yaml"
    service = f"{stack}_web"

    def deploy(resolve):
        registry.run("stack", "deploy", "-d", "--with-registry-auth", f"--resolve-image={resolve}", "-c", file, stack,
                     program=program)

    old = registry.push(image)
    file.write_text('version: "3.8"' + STACK.format(image=image))
    deploy("always")
    wait_runs(swarm, service, old)
    new = registry.push(image)
    wait_runs(swarm, service, new)
    tasks = [t["ID"] for t in swarm.tasks("m1", service)]
    for resolve in ("never", "changed", "always"):
        deploy(resolve)
        assert history(swarm, service)[-1][0] == new
    assert [t["ID"] for t in swarm.tasks("m1", service)] == tasks

    registry.run("service", "rollback", "-d", "--to=1", service)
    wait_runs(swarm, service, old)
    wait_problem(swarm, service, "image-skipped")
    deploy("changed" if program == "docker" else "always")
    registry.wait_polls(image)
    assert history(swarm, service)[-1][0] == old


@pytest.mark.parametrize("resolve", ["always", "never"])
def test_a_commit_does_not_bring_a_failed_digest_back(swarm, registry, image, resolve):
    stack, file = f"s{next(NUMBERS)}", registry.root / "compose.yaml"
    service = f"{stack}_web"
    text = STACK.format(image=image).replace("{monitor: 100ms}", "{monitor: 3s, failure_action: rollback}", 1)
    good = registry.push(image)
    first = good if resolve == "always" else image
    file.write_text(text)
    registry.run("stack", "deploy", "-d", "--with-registry-auth", f"--resolve-image={resolve}", "-c", file, stack)
    wait_runs(swarm, service, first)
    bad = registry.push(image, "false")
    wait_history(swarm, service, (bad, "rolled-back"), (first, "succeeded"))

    with HttpsServer(GitRepository(registry.root / "shop.git"), host(swarm, "hub"), HUB) as server:
        swarm.ask("m1", "POST", "/secrets/create",
                  {"Name": stack, "Data": base64.b64encode(server.credential.encode()).decode()})
        server.repository.commit({"compose.yaml": text + "    environment: [CHANGED=1]\n"})
        registry.run("stack", "follow", f"--credential={stack}", stack, server.url)
        registry.run("stack", "unfollow", stack)
    wait_history(swarm, service, (bad, "rolled-back"), (first, "succeeded"), (first, "succeeded"))
    [task] = swarm.wait_running("m1", service, 1)
    assert task["Spec"]["ContainerSpec"]["Env"] == ["CHANGED=1"]
    assert bad.partition("@")[2] in wait_problem(swarm, service, "image-skipped")["Message"]


def test_a_digest_runs_its_migration_first_and_replaces_a_paused_update(swarm, registry, image):
    stack, file = f"s{next(NUMBERS)}", registry.root / "compose.yaml"
    web, migrate = f"{stack}_web", f"{stack}_migrate"
    file.write_text(STACK.format(image=image).replace("{monitor: 100ms}", "{monitor: 3s}", 1) + f"""
    depends_on: {{migrate: {{condition: service_completed_successfully}}}}
  migrate:
    image: {image}
    command: [/busybox, sh, -c, "exit $$STATUS"]
""")
    first = registry.push(image)
    registry.run("stack", "deploy", "-d", "--with-registry-auth", "-c", file, stack)
    wait_runs(swarm, web, first)

    unmigrated = registry.push(image, status=1)
    assert f"migration {migrate} has failed" in wait_problem(swarm, web, "image-skipped")["Message"]
    assert history(swarm, web) == [(first, "succeeded")]

    crashing = registry.push(image, "false")
    wait_history(swarm, web, (crashing, "failed"))
    fixed = registry.push(image)
    wait_runs(swarm, web, fixed)
    assert history(swarm, migrate) == [(first, "succeeded"), (unmigrated, "failed"), (crashing, "succeeded"),
                                       (fixed, "succeeded")]
    assert not problems(swarm, web)


def test_updates_end_with_the_token_that_asked_for_them(swarm, registry, image):
    client = Client(swarm, token(swarm, "shop", "deploy", Stacks=["shop"], Grants=[f"image={REGISTRY}/x"],
                                 ExpiresIn=3600 * 10**9))
    client.wait_status("m1", 200)
    login = base64.urlsafe_b64encode(json.dumps({"username": USER, "password": PASSWORD,
                                                 "serveraddress": REGISTRY}).encode()).decode()

    def deploy(reference):
        body = {"Files": {"compose.yaml": STACK.format(image=reference)}}
        with client.connect("m1") as sock:
            client.send(sock, "PUT", "/stacks/shop", body, **{"X-Registry-Auth": login})
            return answer_of(sock)

    assert deploy(f"{REGISTRY}/other:1").status == 403
    registry.push(image)
    answer = deploy(image)
    assert answer.status == 201 and "only until token shop expires" in answer.body
    allowed = registry.push(image)
    wait_runs(swarm, "shop_web", allowed)
    swarm.ask("m1", "DELETE", "/tokens/shop")
    registry.run("service", "update", "-d", "--label-add=note=admin", "shop_web")
    refused = registry.push(image)
    problem = wait_problem(swarm, "shop_web", "image-follow-failing")
    assert "token shop, which set the label, was revoked" in problem["Message"] and "stack deploy" in str(problem)
    assert history(swarm, "shop_web")[-1][0] == allowed
    for mode in ("notify", "update"):
        registry.run("service", "update", "-d", f"--image-follow={mode}", "shop_web")
    wait_runs(swarm, "shop_web", refused)
    assert not problems(swarm, "shop_web")


def test_a_deployment_of_the_same_files_takes_over_only_from_a_dead_token(swarm, registry, image):
    login = base64.urlsafe_b64encode(json.dumps({"username": USER, "password": PASSWORD,
                                                 "serveraddress": REGISTRY}).encode()).decode()

    def deploy_as(name):
        client = Client(swarm, token(swarm, name, "deploy", Stacks=["heir"], Grants=[f"image={REGISTRY}/x"]))
        client.wait_status("m1", 200)
        with client.connect("m1") as sock:
            client.send(sock, "PUT", "/stacks/heir?resolve-image=changed",
                        {"Files": {"compose.yaml": STACK.format(image=image)}}, **{"X-Registry-Auth": login})
            assert answer_of(sock).status < 300

    first = registry.push(image)
    deploy_as("first")
    wait_runs(swarm, "heir_web", first)
    deploy_as("second")
    swarm.ask("m1", "DELETE", "/tokens/first")
    refused = registry.push(image)
    assert "token first" in wait_problem(swarm, "heir_web", "image-follow-failing")["Message"]
    deploy_as("third")
    wait_runs(swarm, "heir_web", refused)
    assert not problems(swarm, "heir_web")


def test_a_rate_limit_is_a_problem_while_it_lasts_and_causes_no_get(swarm):
    with contextlib.ExitStack() as ends:
        limited = FakeRegistry(Hub(swarm, ends), PORT + 1)
        pinned = f"{HUB}:{PORT + 1}/x:1@{limited.document({'layers': []}, MANIFEST, '1')['digest']}"
        limited.rules.append(lambda request, *_: request.answer(429, Retry_After=1) or True)
        shoal(swarm, "m1", "service", "create", "-d", "--name=limited", "--replicas=0", "--no-resolve-image",
              "--image-follow=notify", *FAST, pinned)
        assert "limits the rate" in wait_problem(swarm, "limited", "image-follow-failing")["Message"]
        assert len(limited.asked) >= 3
        limited.rules.clear()
        wait_for("the problem closes", lambda: not problems(swarm, "limited"), LONG_S)
        assert {method for method, *_ in limited.asked} == {"HEAD"}


def test_a_verification_fails_once_the_registry_has_lost_the_pinned_image(swarm, registry, image):
    pinned = registry.push(image).rpartition(":")[2]
    Repository(swarm.base).create().enable(swarm)
    registry.run("service", "create", "--quiet", "--with-registry-auth", "--name=lost", "--stop-signal=KILL",
                 "--label=shoal.backup=@yearly", "--mount=source=lost,target=/data", image)
    ok(swarm, "m1", "exec", "lost.1", "/busybox", "touch", "/data/file")
    ok(swarm, "m1", "backup", "run", "lost")
    registry.push(image)
    ok(swarm, "m1", "backup", "verify", "lost")
    shutil.rmtree(registry.root / "data/docker/registry/v2/repositories/x/_manifests/revisions/sha256" / pinned)
    assert f"no longer has image {REGISTRY}/x@sha256:{pinned}" in fails(swarm, "m1", "backup", "verify", "lost")
    ok(swarm, "m1", "service", "rm", "lost")
    ok(swarm, "m1", "backup", "disable")


def test_a_verification_follows_the_index_and_reports_a_denial(swarm):
    with contextlib.ExitStack() as ends:
        fake = FakeRegistry(Hub(swarm, ends), PORT + 2)
        ok(swarm, "m1", "tag", IMAGE, pushed := f"{HUB}:{PORT + 2}/x:child")
        ok(swarm, "m1", "push", pushed)
        media_type, data = fake.documents["child"]
        platform = {"os": "linux", "architecture": swarm.get("m1", "/version")["Arch"]}
        child = {"mediaType": media_type, "digest": digest(data), "size": len(data), "platform": platform}
        index = fake.document({"manifests": [child]}, INDEX, "1")["digest"]
        (directory := swarm.base / "indexed").mkdir()
        Repository(directory).create().enable(swarm)
        ok(swarm, "m1", "service", "create", "--quiet", "--name=indexed", "--stop-signal=KILL",
           "--mount=source=indexed,target=/data", "--label=shoal.backup=@yearly", f"{HUB}:{PORT + 2}/x:1@{index}",
           "sleep", "1000000")
        ok(swarm, "m1", "exec", "indexed.1", "touch", "/data/file")
        ok(swarm, "m1", "backup", "run", "indexed")
        del fake.documents[child["digest"]]
        assert "no longer has image" in fails(swarm, "m1", "backup", "verify", "indexed")
        fake.rules.append(lambda request, *_: request.answer(401) or True)
        assert "denies access to image" in fails(swarm, "m1", "backup", "verify", "indexed")
        ok(swarm, "m1", "service", "rm", "indexed")
        ok(swarm, "m1", "backup", "disable")
