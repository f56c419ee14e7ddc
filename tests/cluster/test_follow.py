"""A stack follows a branch on a real git server."""

import json
import re

import pytest
from deploylib import service
from followlib import NEVER, NO_PROXY, compose, secret_create, served
from gitlib import HttpsServer, SshServer
from swarmlib import IMAGE
from tokenlib import LISTEN, Client, token
from waiting import assert_stays, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 0, LISTEN, "--tls-swarm", NO_PROXY),
              pytest.mark.timers("follow=20ms")]
DOWN = (503, {}, b"")


@pytest.fixture
def shop(swarm, tmp_path, request):
    Client(swarm).wait_status("m1", 401)
    with served(swarm, tmp_path, getattr(request, "param", HttpsServer)) as made:
        yield made
        made.shoal("stack", "rm", made.name)
        assert not made.state()


def scoped_client(shop, **fields):
    return Client(shop.swarm, token(shop.swarm, shop.name, "deploy", Stacks=[shop.name], **fields))


def audited(shop, operation):
    return [line for line in shop.shoal("audit", "--format=json").splitlines()
            if operation in line and f'"{shop.name}"' in line]


@pytest.mark.parametrize("shop", [HttpsServer, SshServer], indirect=True)
def test_each_new_commit_is_deployed_and_shown(shop):
    first = shop.repository.tip()
    assert shop.follow("--interval=1m", "--quiet") == f"Commit {first[:8]} (Add the shop) is version 1 of the stack.\n"
    second = shop.repository.commit(compose(2, replicas=1), "Start it")
    shop.swarm.wait_running("m1", f"{shop.name}_web", 1, 120)
    wait_for("the result", lambda: shop.state()["Commits"][0]["Result"] == "succeeded", 60, show=shop.state)
    third, said = shop.push({"README.md": "text"}, "Explain it")
    assert said == f"Commit {third[:8]} (Explain it) does not change the stack.\n"
    history = shop.shoal("stack", "history", "--format={{.Version}} {{.Commit}} {{.Note}}", shop.name)
    assert history.splitlines() == [f" {third} commit {third[:8]}: Explain it",
                                    f"2 {second} commit {second[:8]}: Start it",
                                    f"1 {first} commit {first[:8]}: Add the shop"]
    assert re.search(rf"{shop.name} +{shop.server.url} +\(default\) +following +{third[:8]} +unchanged +.* ago",
                     shop.shoal("stack", "following"))
    assert not shop.problems()


def test_the_branch_and_file_are_chosen_and_dropped_services_are_removed(shop):
    def push(*services):
        shop.repository.commit({"ops/live.yaml": compose("live", *services)["compose.yaml"]}, branch="live")

    def services():
        return [name.removeprefix(f"{shop.name}_")
                for name in shop.shoal("stack", "services", "--format={{.Name}}", shop.name).split()]

    push("old", "kept")
    shop.follow(NEVER, "--branch=live", "--file=ops/live.yaml", "--prune=false")
    push("old")
    shop.shoal("stack", "poll", shop.name)
    assert services() == ["kept", "old", "web"]
    assert "no longer apply: --prune=false" in shop.follow(NEVER, "--branch=live", "--file=ops/live.yaml")
    push()
    assert f"no longer have: {shop.name}_old" in shop.shoal("stack", "poll", shop.name)
    assert shop.value() == "live" and services() == ["kept", "web"]
    shop.follow(NEVER, "--branch=live", "--file=ops/live.yaml", "--prune")
    assert services() == ["web"]


def test_an_unreadable_commit_is_a_problem_and_is_not_tried_again(shop):
    shop.follow(NEVER)
    broken, said = shop.push({"compose.yaml": "services: ["}, "Break it", status=1)
    assert f"Commit {broken[:8]} of stack {shop.name} has failed: " in said and "compose.yaml" in said
    assert broken[:8] in shop.problems()["commit-failed"]["Title"]
    assert f"failed {broken}" in shop.shoal("stack", "history", "--format={{.Result}} {{.Commit}}", shop.name)
    assert broken in audited(shop, "StackDeploy")[-1]
    fetches = []
    shop.server.intercept = lambda handler, request: fetches.append(1) if b"want " in request else None
    shop.shoal("stack", "poll", shop.name, status=1)
    assert not fetches and shop.value() == "1"
    shop.push(compose(2))
    assert fetches and shop.value() == "2" and not shop.problems()


def test_a_reader_sees_that_a_commit_has_failed_but_no_quote_of_its_files(shop):
    def seen_by(role, **fields):
        client = Client(shop.swarm, token(shop.swarm, f"{shop.name}-{role}{len(fields)}", role, **fields))
        return "".join(str(client.ask("m1", "GET", path).body) for path in (
            "/follows", "/problems", f"/stacks/{shop.name}", f"/stacks/{shop.name}/versions"))

    shop.follow(NEVER)
    warned = json.dumps({**json.loads(compose(2)["compose.yaml"]), "networks": {"hunter3": {"internal": True}}})
    assert "hunter3 is not created" in shop.push({"compose.yaml": warned})[1]
    broken, said = shop.push(compose(2, stop_grace_period="hunter2"), status=1)
    assert "hunter2" in said and "hunter2" in seen_by("deploy", Stacks=[shop.name])
    for seen in seen_by("read"), seen_by("read", Stacks=[shop.name]):
        assert broken in seen and "commit-failed" in seen and "hunter" not in seen


def test_a_forced_push_returns_to_an_older_commit(shop):
    shop.follow(NEVER)
    first = shop.repository.tip()
    for files, status, outcome in (compose(2), 0, "is version 3"), ({"compose.yaml": "["}, 1, "does not change"):
        shop.push(files, status=status)
        shop.repository.reset(first)
        assert outcome in shop.shoal("stack", "poll", shop.name)
        assert shop.value() == "1" and shop.commits()[-1] == first and not shop.problems()


@pytest.mark.parametrize("state, deploy", [("holding", {"labels": {"shoal.canary": "1"}}),
                                           ("progressing", {"update_config": {"monitor": "1h"}})])
def test_a_commit_supersedes_an_unfinished_one(shop, state, deploy):
    def files(value, **settings):
        web = service(environment={"V": str(value)}, deploy={"update_config": {"monitor": "1s"}, **settings})
        return {"compose.yaml": json.dumps({"services": {"web": web}})}

    def wait_deployment(wanted):
        wait_for(wanted, lambda: shop.swarm.get("m1", f"/services/{shop.name}_web")["Deployment"]["State"] == wanted,
                 120, show=shop.state)

    def running():
        return sorted(task["Spec"]["ContainerSpec"]["Env"][0] for task in shop.swarm.tasks("m1", f"{shop.name}_web"))

    shop.repository.commit(files(1))
    shop.follow(NEVER)
    wait_deployment("succeeded")
    for value in 2, 3:
        commit = shop.repository.commit(files(value, **deploy))
        shop.shoal("stack", "poll", f"--detach={str(state == 'progressing').lower()}", shop.name)
        shop.wait_commit(commit)
        expected = ["V=1"] * (state == "holding") + [f"V={value}"]
        wait_for("its task", lambda: running() == expected, 120, show=running)
        wait_deployment(state)
    assert "does not change" in shop.push({"README.md": "text"})[1]
    wait_deployment(state)
    assert running() == expected
    assert [c["Result"] for c in shop.state()["Commits"]] == ["unchanged", state, "superseded", "succeeded"]
    assert not shop.problems()


def test_a_failed_rollout_is_a_problem_of_its_commit(shop):
    shop.repository.commit(compose(1, replicas=1))
    shop.follow(NEVER)
    shop.swarm.wait_running("m1", f"{shop.name}_web", 1, 120)
    crashing = shop.repository.commit(compose(2, replicas=1, script="exit 3"))
    shop.shoal("stack", "poll", "--detach", shop.name)
    problem = wait_for("the problem", lambda: shop.problems().get("commit-failed"), 120, show=shop.state)
    assert crashing[:8] in problem["Title"] and f"{shop.name}_web" in problem["Message"]
    assert shop.state()["Commits"][0]["Result"] == "failed"


def test_a_lasting_fault_is_a_problem_and_its_commit_is_deployed_afterwards(shop):
    shop.follow("--interval=1m")
    shop.server.intercept = lambda handler, request: DOWN if b"want " in request else None
    commit, said = shop.push(compose(2), status=1)
    assert "keep trying" in said
    wait_for("the problem", lambda: "follow-failing" in shop.problems(), 120, show=shop.state)
    assert commit not in shop.commits()
    shop.server.intercept = lambda handler, request: None
    shop.wait_commit(commit)
    assert shop.value() == "2" and not shop.problems()


def test_a_rollback_suspends_following_even_during_a_deployment(shop):
    shop.follow(NEVER)
    shop.push(compose(2))
    with shop.server.holding(b"want ") as fetching:
        shop.repository.commit(compose(3))
        shop.shoal("stack", "poll", "--detach", shop.name)
        fetching()
        assert "shoal stack resume" in shop.shoal("stack", "rollback", "--detach", "--to=1", shop.name)
    assert "rolled back to version 1" in shop.shoal("stack", "poll", shop.name, status=1)
    assert list(shop.problems()) == ["follow-suspended"] and shop.state()["State"] == "suspended"
    assert_stays("the rollback", lambda: shop.value() == "1", 1)
    shop.shoal("stack", "resume", shop.name)
    shop.wait_commit(shop.repository.tip())
    assert shop.value() == "3" and not shop.problems()


def test_changes_by_hand_stay_until_a_commit_changes_the_stack(shop, tmp_path):
    shop.follow(NEVER)
    (tmp_path / "own.yaml").write_text(compose("own")["compose.yaml"])
    assert "next commit replaces" in shop.shoal("stack", "deploy", "-d", "--resolve-image=never", "-c",
                                                tmp_path / "own.yaml", shop.name)
    shop.shoal("stack", "poll", shop.name)
    shop.push({"README.md": "text"})
    assert shop.value() == "own"
    shop.push(compose(1, "more"))
    assert shop.value() == "1"


@pytest.mark.parametrize("client", ["shoal", "docker", "API"])
def test_a_removed_stack_is_not_revived(shop, client):
    shop.follow(NEVER)
    assert "git credential" in shop.shoal("secret", "rm", shop.credential, status=1)
    with shop.server.holding(b"want ") as fetching:
        shop.repository.commit(compose(2))
        shop.shoal("stack", "poll", "--detach", shop.name)
        fetching()
        if client == "API":
            assert not shop.swarm.ask("m1", "DELETE", f"/stacks/{shop.name}").get("Warnings")
        else:
            shop.shoal("stack", "rm", shop.name, **({"program": "docker"} if client == "docker" else {}))
    assert not shop.state()
    assert_stays("the stack is gone", lambda: shop.name not in shop.shoal("stack", "ls", "-q").split(), 1)


def test_commits_leave_an_expiry_alone_and_it_ends_following(shop, tmp_path):
    def expire_in(lifetime):
        shop.shoal("stack", "deploy", "-d", "--resolve-image=never", f"--expires={lifetime}", "-c", own, shop.name)

    def expiry():
        return shop.swarm.get("m1", f"/stacks/{shop.name}")["Expiry"]

    own = tmp_path / "own.yaml"
    own.write_text(compose("own")["compose.yaml"])
    expire_in("3d")
    before = expiry()
    assert "still expires at" in shop.follow(NEVER, "--detach")
    shop.push(compose(2, "more"))
    shop.push({"README.md": "text"})
    assert expiry() == before
    with shop.server.holding(b"want ") as fetching:
        shop.repository.commit(compose(3))
        shop.shoal("stack", "poll", "--detach", shop.name)
        fetching()
        expire_in("2s")
        wait_for("following ends", lambda: not shop.state(), 120)
    assert_stays("the stack is gone", lambda: shop.name not in shop.shoal("stack", "ls", "-q").split(), 1)


def test_a_new_value_of_the_credential_takes_effect(shop, tmp_path):
    shop.follow(NEVER)
    shop.server.token = "another-token"
    assert "keep trying" in shop.push(compose(2), status=1)[1]
    (tmp_path / "credential").write_text(f"another-token\n{shop.server.certificate}")
    shop.shoal("secret", "update", shop.credential, tmp_path / "credential")
    shop.shoal("stack", "poll", shop.name)
    assert shop.value() == "2"


def test_a_credential_outlasts_its_own_stack_and_is_checked_before_each_poll(shop):
    owner, name = f"{shop.name}-keys", f"{shop.name}-keys_git"
    secret_create(shop.swarm, name, shop.server.credential, **{"com.docker.stack.namespace": owner})
    client = scoped_client(shop, Grants=[f"secret={name}"])
    assert client.ask("m1", "PUT", f"/follows/{shop.name}", {"Spec": shop.spec(Credential=name)}).status == 200
    shop.wait_commit(shop.repository.tip())
    assert "git credential" in str(shop.swarm.ask("m1", "DELETE", f"/stacks/{owner}")["Warnings"])
    shop.push(compose(2))
    shop.shoal("token", "update", shop.name, f"--grant-rm=secret={name}")
    shop.server.requests.clear()
    assert f"secret={name}" in shop.push(compose(3), status=1)[1] and not shop.server.requests
    shop.shoal("token", "update", shop.name, f"--grant-add=secret={name}")
    shop.shoal("stack", "poll", shop.name)
    assert shop.value() == "3"


def test_a_new_token_of_the_same_name_does_not_revive_following(shop):
    assert scoped_client(shop).ask("m1", "PUT", f"/follows/{shop.name}", {"Spec": shop.spec()}).status == 200
    shop.wait_commit(shop.repository.tip())
    shop.shoal("token", "rm", shop.name)
    scoped_client(shop)
    assert "revoked" in shop.push(compose(2), status=1)[1]


def test_commits_have_the_current_rights_of_the_token(shop):
    client = scoped_client(shop, ExpiresIn=3600 * 10**9)
    answer = client.ask("m1", "PUT", f"/follows/{shop.name}", {"Spec": shop.spec()})
    assert answer.status == 200 and "expires in" in json.loads(answer.body)["Warnings"][0]
    shop.wait_commit(shop.repository.tip())
    record = audited(shop, "StackDeploy")[-1]
    assert f"commit {shop.repository.tip()}" in record and "token" in record
    assert shop.state()["Author"] == f"token {shop.name}"
    assert "/srv" in shop.push(compose(2, volumes=["/srv:/m"]), status=1)[1]
    shop.shoal("token", "rm", shop.name)
    shop.server.requests.clear()
    assert "revoked" in shop.push(compose(3), status=1)[1]
    assert "follow-blocked" in shop.problems() and not shop.server.requests and shop.value() == "1"
    shop.follow(NEVER)
    assert shop.value() == "3" and not shop.problems()


def test_a_commit_waits_for_rights_that_are_lost_during_its_checkout(shop):
    client = scoped_client(shop)
    shop.shoal("token", "update", shop.name, "--stack-add", "other")
    assert client.ask("m1", "PUT", f"/follows/{shop.name}", {"Spec": shop.spec()}).status == 200
    shop.wait_commit(shop.repository.tip())
    with shop.server.holding(b"want ") as fetching:
        commit = shop.repository.commit(compose(2))
        shop.shoal("stack", "poll", "--detach", shop.name)
        fetching()
        shop.shoal("token", "update", shop.name, "--stack-rm", shop.name)
    assert "not one of the stacks" in shop.shoal("stack", "poll", shop.name, status=1)
    wait_for("the deployment ends", lambda: not shop.state().get("Deploying"), 120)
    assert commit not in shop.commits() and shop.value() == "1"
    shop.shoal("token", "update", shop.name, "--stack-add", shop.name)
    shop.shoal("stack", "poll", shop.name)
    assert shop.value() == "2"


def test_a_token_that_changes_the_source_inherits_nothing(shop):
    secret_create(shop.swarm, f"admins-{shop.name}", shop.server.credential)
    shop.repository.commit(compose(1, volumes=["/srv:/m"]))
    shop.swarm.ask("m1", "PUT", f"/follows/{shop.name}", {"Spec": shop.spec(Credential=f"admins-{shop.name}")})
    shop.wait_commit(shop.repository.tip())
    client, path = scoped_client(shop), f"/follows/{shop.name}"
    assert client.ask("m1", "PUT", path, {"Spec": shop.spec(Credential=f"admins-{shop.name}")}).status == 403
    commit = shop.repository.commit(compose(2, volumes=["/srv:/m"]), branch="own")
    assert client.ask("m1", "PUT", path, {"Spec": shop.spec(Branch="own")}).status == 200
    shop.wait_commit(commit)
    assert shop.value() == "1" and "commit-failed" in shop.problems()


def test_a_commit_that_changes_only_the_build_context_is_a_new_version(shop):
    files = {"compose.yaml": json.dumps({"services": {"web": {"build": ".", "stop_grace_period": "0s"}}}),
             "Dockerfile": f"FROM {IMAGE}\nCOPY page /page\n"}

    def page():
        task = shop.swarm.wait_running("m1", f"{shop.name}_web", 1, 120)[0]
        return shop.swarm.exec_in(task, "cat", "/page").stdout

    shop.repository.commit({**files, "page": "one"})
    shop.follow(NEVER, "--build")
    assert page() == "one"
    assert "is version 2" in shop.push({"page": "two"})[1]
    wait_for("the new page", lambda: page() == "two", 120, passing=(AssertionError,))
    assert "has failed" in shop.push({"Dockerfile": f"FROM {IMAGE}\nRUN false\n"}, status=1)[1]
