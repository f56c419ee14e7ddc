"""Seeing, filtering and removing the people who have signed in, on one manager with a mock provider."""

import contextlib
import http.client
import json
import secrets
import socket
import ssl
from urllib.parse import parse_qsl, urlencode, urlsplit

import accesslib
import needs
import pytest
from enginelib import BUILD
from netnslib import network_of
from ssolib import REDIRECT, Provider, challenge

pytestmark = needs.ENGINE
SHOAL = BUILD / "bin" / "shoal"
UI = "https://shoal.example.com/ui/"
PERSON_TOKENS = 8  # LIMIT_SSO_PERSON_TOKENS


@pytest.fixture(scope="module")
def manager(tmp_path_factory):
    with accesslib.tls_daemon(tmp_path_factory.mktemp("people"), image=False) as made:
        yield made


@pytest.fixture(scope="module")
def sign_in(manager, tmp_path_factory):
    """Yields a function that signs a member of the group shop or ops in, and returns their client."""
    ca = accesslib.OperatorCa(tmp_path_factory.mktemp("people") / "provider")
    with network_of(manager.host.pid):
        listener = socket.create_server(("127.0.0.1", 0))

    def signed_in(subject, address=None, group="shop", redirect=REDIRECT, refusal=None, **claims):
        verifier, query = secrets.token_hex(), {"issuer": provider.url, "redirect_uri": redirect}
        link = manager.remote().request("GET", "/oidc/login/url?" + urlencode(
            {**query, "state": "s" * 43, "code_challenge": challenge(verifier)})).json["URL"]
        person = {"sub": subject, "email": address or "", "email_verified": bool(address), "groups": [group], **claims}
        code = dict(parse_qsl(urlsplit(provider.approve(link, person)).query))["code"]
        issued = manager.remote(verifier).request("POST", "/oidc/login?" + urlencode({**query, "code": code}))
        assert issued.status == (403 if refusal else 201) and (refusal or "") in issued.body.decode(), issued.body
        return manager.remote(issued.json.get("Token"))

    with Provider(listener, ca) as provider:
        for name, rule in ("shop", provider.rule(Stacks=["shop", "site"])), (
                "ops", provider.rule(Claims=["groups=ops"], Role="admin", Stacks=[])):
            assert manager.local("PUT", f"/oidc/rules/{name}", rule).status == 200
        signed_in.provider = provider
        yield signed_in


@pytest.fixture(scope="module")
def admin(manager):
    return manager.remote(manager.token("operator", "admin"))


def is_valid(client):
    return client.request("GET", "/_ping").status == 200


def deploy(client, stack, **service):
    text = json.dumps({"services": {"web": {"image": "web", "deploy": {"replicas": 0}, **service}}})
    client.shoal("stack", "deploy", "-d", "--resolve-image", "never", "-c", "-", stack, input=text)


def column(client, field, *argv):
    return client.shoal(*argv, "--format", f"{{{{.{field}}}}}").splitlines()


def status(admin, name):
    return dict(zip(column(admin, "Name", "person", "ls"), column(admin, "Status", "person", "ls"))).get(name)


def test_a_person_is_shown_filtered_and_removed(manager, sign_in, admin):
    before, bob = sign_in("ann", "ann@old.example.com"), sign_in("bob", "bob@example.com")
    deploy(before, "shop", user="1")
    deploy(bob, "shop", user="2")
    ann = sign_in("ann", "ann@example.com", redirect=UI)
    published = json.dumps({"services": {"web": {"image": "web", "ports": ["80:80"]}}})
    for command in "plan", "deploy":
        done = bob.run(SHOAL, "stack", command, "--resolve-image", "never", "-c", "-", "shop", input=published)
        assert "not permitted for bob@example.com (rule shop)" in done.stderr, done
    only_ann = "--filter", "person=Ann@example.com"
    for history in ("stack", "history", "shop"), ("service", "history", "shop_web"):
        assert column(bob, "Person", *history) == ["bob@example.com", "ann@old.example.com"]
        assert "bob@example.com, token shop:" in bob.shoal(*history)
        assert column(admin, "Version", *history, *only_ann) == column(ann, "Version", *history, *only_ann) == ["1"]
    assert sorted(column(admin, "Person", "token", "ls", *only_ann)) == ["ann@example.com", "ann@old.example.com"]
    for command in ("token", "ls"), ("audit",):
        assert "whole address" in admin.run(SHOAL, *command, "--filter", "person=bob").stderr
    assert "StackDeploy" in column(admin, "Operation", "audit", *only_ann)
    assert len(set(column(admin, "PersonID", "audit", *only_ann))) == 1
    assert "ann@example.com, oidc shop" in admin.shoal("audit") and "bob@example.com" in admin.shoal("token", "ls")

    assert before.request("PUT", "/follows/site", {"Spec": {"URL": f"{sign_in.provider.url}/site.git"}}).status == 200
    assert ann.request("POST", "/follows/site/update", {"Prune": True}).status == 200
    listed, = (p for p in admin.request("GET", "/people").json if p["Subject"] == "ann")
    assert (listed["Name"], listed["Rules"], listed["FollowedStacks"]) == ("ann@example.com", ["shop"], ["site"])
    assert sorted(session["Client"] for session in listed["Sessions"]) == ["browser", "cli"]
    assert [bob.request(*request).status for request in (("GET", "/people"), ("DELETE", "/people/ann"))] == [403, 403]

    with ann.stream("/events") as events:
        done = admin.run(SHOAL, "person", "rm", "ann@example.com")
        with contextlib.suppress(http.client.IncompleteRead, ConnectionError, ssl.SSLError):
            events.read()
    assert done.stdout == "ann@example.com\n"
    assert "can sign in again" not in done.stderr and "no more commits: site" in done.stderr, done
    assert [is_valid(client) for client in (before, ann, bob)] == [False, False, True]
    assert not admin.shoal("token", "ls", "-q", *only_ann) and status(admin, "ann@example.com") == "removed"
    assert column(admin, "Object", "audit", "--filter", "operation=PersonDelete", "--filter", "result=ok") == [
        "ann@example.com"]
    assert admin.shoal("person", "rm", "ann@example.com") == "ann@example.com"
    assert bob.request("POST", "/follows/site/update", {"TakeOver": True}).status == 200
    assert bob.request("GET", "/follows?stack=site").json[0]["Person"]["Name"] == "bob@example.com"
    sign_in("ann", "ann@example.com", refusal=f"`shoal person readmit {listed['ID'][:12]}`")
    sign_in("ann", "ann@new.example.com", "ops", UI, refusal="an admin has removed")
    assert bob.request("POST", "/people/ann@example.com/readmit").status == 403
    assert "no such person was removed" in admin.run(SHOAL, "person", "readmit", "bob@example.com").stderr
    assert admin.shoal("person", "readmit", "ann@example.com") == "ann@example.com"
    assert is_valid(sign_in("ann", "ann@example.com")) and not is_valid(ann)
    assert status(admin, "ann@example.com") == "admitted"
    assert column(admin, "Object", "audit", "--filter", "operation=PersonReadmit", "--filter", "result=ok") == [
        "ann@example.com"]


def test_a_person_who_has_signed_out_can_be_removed(sign_in, admin):
    assert sign_in("fay", "fay@example.com").request("POST", "/oidc/logout").status == 204
    assert status(admin, "fay@example.com") is None
    admin.shoal("person", "rm", "fay@example.com")
    sign_in("fay", "fay@example.com", refusal="an admin has removed")


def test_a_chosen_name_selects_nobody_else(sign_in, admin):
    carl = sign_in("carl", "carl@example.com")
    short = carl.request("GET", "/access/self").json["Person"]["ID"][:12]
    posers = [sign_in(f"poser{i}", preferred_username=name)
              for i, name in enumerate(("carl@example.com", short, "x sub=carl"))]
    person = posers[0].request("GET", "/access/self").json["Person"]
    assert person["Name"] == f'"carl@example.com" ({person["ID"][:12]})'
    for ref in "carl@example.com", short:
        assert column(admin, "Person", "token", "ls", "--filter", f"person={ref}") == ["carl@example.com"]
    heir = sign_in("heir", "carl@example.com")
    assert "several people" in admin.run(SHOAL, "person", "rm", "carl@example.com").stderr
    admin.shoal("person", "rm", short)
    assert not is_valid(carl) and all(map(is_valid, [heir, *posers]))


def test_browsers_and_the_cli_do_not_sign_each_other_out(sign_in):
    cli = sign_in("dora")
    browsers = [sign_in("dora", redirect=UI) for _ in range(PERSON_TOKENS + 1)]
    assert [is_valid(client) for client in (cli, *browsers[:2])] == [True, False, True]


def test_the_tokens_that_a_removed_admin_created_can_be_found(manager, sign_in, admin):
    root = sign_in("root", "root@example.com", "ops")
    first = manager.remote(root.shoal("token", "create", "--role", "admin", "first"))
    first.shoal("token", "create", "--role", "read", "second")
    image = f"{urlsplit(sign_in.provider.url).netloc}/web:1"
    deploy(root, "tags", image=image, deploy={"replicas": 0, "labels": {"shoal.image.follow": "update"}})
    removed = root.request("DELETE", "/people/root@example.com")
    assert removed.status == 200 and "first" in removed.json["Warnings"][-1] and not is_valid(root)
    assert "no more images: tags_web" in removed.json["Warnings"][0]
    assert column(admin, "Name", "token", "ls", "--filter", "creator=root@example.com") == ["first", "second"]
    assert "created by root@example.com" in admin.shoal("token", "ls") and "root@" in admin.shoal("person", "ls")
    admin.shoal("token", "rm", "first", "second")
    admin.shoal("person", "readmit", "root@example.com")
    assert "root@" not in admin.shoal("person", "ls")


def test_removing_somebody_unknown_fails_and_explains_why(admin):
    done = admin.run(SHOAL, "person", "rm", "nobody@example.com")
    assert done.returncode == 1 and "not found" in done.stderr and "disable the account" in done.stderr, done


def test_removing_a_rule_warns_about_its_sessions_and_followed_stacks(manager, sign_in, admin):
    for name in "blog", "unused":
        rule = sign_in.provider.rule(Claims=[f"groups={name}"], Stacks=["blog"])
        assert manager.local("PUT", f"/oidc/rules/{name}", rule).status == 200
    eve = sign_in("eve", "eve@example.com", "blog")
    assert eve.request("PUT", "/follows/blog", {"Spec": {"URL": f"{sign_in.provider.url}/blog.git"}}).status == 200
    assert not admin.run(SHOAL, "oidc", "rm", "unused").stderr
    done = admin.run(SHOAL, "oidc", "rm", "blog")
    assert done.stdout == "blog\n" and not is_valid(eve)
    assert "ended 1 session;" in done.stderr and "no more commits: blog;" in done.stderr, done
