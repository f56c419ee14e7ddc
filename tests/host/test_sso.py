"""Signing in people on one manager, with a mock provider. tests/cluster/test_sso_browser.py has a real one."""

import contextlib
import itertools
import json
import os
import re
import secrets
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import parse_qsl, urlencode, urlsplit

import accesslib
import needs
import pytest
from enginelib import BUILD
from netnslib import network_of
from oidclib import DISCOVERY, Key
from ssolib import ANN, CALLBACK, CLIENT, REDIRECT, SECRET, Provider, challenge, cli_login
from waiting import assert_stays, wait_for

pytestmark = needs.ENGINE
slow = pytest.mark.slow
SHOAL = BUILD / "bin" / "shoal"
PORTS, SOURCES = itertools.count(9000), itertools.count(2)


@pytest.fixture(scope="module")
def manager(tmp_path_factory):
    with accesslib.tls_daemon(tmp_path_factory.mktemp("sso"), image=False) as made:
        yield made


@pytest.fixture
def start(manager, tmp_path):
    """Returns a function that starts a provider and sets a rule for it. All rules are removed afterwards."""
    ca = accesslib.OperatorCa(tmp_path / "provider")
    with contextlib.ExitStack() as stack:
        def started(name="shop", **changes):
            with network_of(manager.host.pid):
                made = stack.enter_context(Provider(socket.create_server(("127.0.0.1", next(PORTS))), ca))
            set_rule(manager, name, made.rule(**changes))
            made.requests.clear()  # of the provider's test
            return made

        yield started
    for rule in manager.local("GET", "/oidc/rules").json:
        manager.local("DELETE", f"/oidc/rules/{rule['ID']}")


def set_rule(d, name, spec):
    r = d.local("PUT", f"/oidc/rules/{name}", spec)
    assert r.status == 200, r.body
    return " ".join(r.json.get("Warnings") or [])


def connect(d, source=None):
    """Connects from a new loopback address by default, so that the limits for one address do not apply."""
    remote, n = d.remote(), next(SOURCES)
    return remote.context.wrap_socket(remote.tcp(source or f"127.1.{n // 250}.{n % 250 + 1}"),
                                      server_hostname=remote.address)


def url_path(provider, verifier="v" * 43, **changes):
    return "/oidc/login/url?" + urlencode({"issuer": provider.url, "redirect_uri": REDIRECT, "state": "s" * 43,
                                           "code_challenge": challenge(verifier), **changes})


def begin(d, provider, person=ANN, **changes):
    """Returns the verifier and the query with which a client would finish the sign-in."""
    verifier = secrets.token_hex()
    link = d.remote().request("GET", url_path(provider, verifier)).json["URL"]
    response = dict(parse_qsl(urlsplit(provider.approve(link, person, **changes)).query))
    return verifier, {"issuer": provider.url, "redirect_uri": REDIRECT, "code": response["code"], "iss": provider.url}


def finish(d, verifier, query, **changes):
    return d.remote(verifier).request("POST", "/oidc/login?" + urlencode({**query, **changes}))


def sign_in(d, provider, person=ANN, **changes):
    return finish(d, *begin(d, provider, person, **changes))


def assert_refused(r, status, reason):
    assert (r.status, reason in r.json.get("message", "")) == (status, True), r.body


def ping(d, token):
    return d.remote(token).request("GET", "/_ping").status


def browse(d, address):
    """Returns the status with which the CLI's loopback port answers."""
    url = urlsplit(address)
    with network_of(d.host.pid), socket.create_connection((url.hostname, url.port), 30) as s:
        s.sendall(f"GET {url.path}?{url.query} HTTP/1.1\r\nHost: {url.netloc}\r\n\r\n".encode())
        return int(s.makefile().readline().split()[1])


def cli_sign_in(user, provider, env=None):
    """Returns the directory of the stored sign-in."""
    with cli_login([*user.enter, SHOAL], {**user.env(), **(env or {})}) as (process, link):
        out, errors = process.communicate(provider.approve(link) + "\n", timeout=60)
    assert process.returncode == 0 and "WARNING" not in errors, errors
    return Path(re.search("DOCKER_CERT_PATH=(.*)", out)[1])


def assert_advises_signing_in(done):
    assert "shoal login --sso" in done.stderr and "shoal logout --sso" in done.stderr, done
    assert "DOCKER_CERT_PATH" not in done.stderr, done


def test_a_person_signs_in_with_the_cli_and_is_named_in_the_records(manager, start, tmp_path):
    provider, user = start(), manager.remote()
    with cli_login([*user.enter, SHOAL], user.env()) as (process, link):
        assert dict(parse_qsl(urlsplit(link).query))["scope"] == "openid email profile groups"
        address = provider.approve(link)
        assert browse(manager, provider.approve(link, {**ANN, "sub": "eve"}).replace("state=", "state=0")) == 400
        assert browse(manager, address) == 200
        out, errors = process.communicate(timeout=60)
    assert out.startswith("Signed in as ann@example.com with the rule shop (deploy) until 20"), errors
    directory = Path(re.search("DOCKER_CERT_PATH=(.*)", out)[1])
    assert {path.stat().st_mode & 0o77 for path in (directory, *directory.iterdir())} == {0}
    stack = '{"services": {"web": {"image": "web", "deploy": {"replicas": 0}}}}'
    user.shoal("stack", "deploy", "-d", "--resolve-image", "never", "-c", "-", "shop", input=stack)
    identity = f"ann@example.com sub=ann-1 iss={provider.url}"
    for path in "/stacks/shop/versions", "/services/shop_web/history":
        assert identity in manager.local("GET", path).body.decode()
    token = (directory / "token").read_text()
    assert manager.remote(token).request("GET", "/access/self").json["Stacks"] == ["shop"]
    assert manager.remote(cert_dir=directory).request("GET", "/access/self").json["Identity"] == identity
    assert user.shoal("logout", "--sso").startswith("Signed out")
    assert (ping(manager, token), [path.name for path in directory.iterdir()]) == (401, ["ca.pem"])
    records = manager.local("GET", "/audit?tail=all").json
    assert {r["Caller"]["Operation"] for r in records if r["Caller"].get("Identity") == identity} >= {
        "OIDCLogin", "StackDeploy", "OIDCLogout"}
    for text in json.dumps(records), manager.local("GET", "/oidc/rules").body.decode(), manager.log.read_text(), link:
        assert "s3cret" not in text


def test_an_id_token_for_another_party_or_sign_in_is_refused(manager, start):
    provider = start()
    forged = Key(provider.ca, "forged")
    forged.jwk["kid"] = provider.key.jwk["kid"]
    for reason, changes in [("audience", {"aud": "other"}), ("azp", {"azp": "other"}),
                            ("azp", {"aud": [CLIENT, "other"]}), ("issuer", {"iss": "https://other.test"}),
                            ("expired", {"exp": int(time.time()) - 1}), ("nonce", {"nonce": None}),
                            ("signature", {"key": forged})]:
        assert_refused(sign_in(manager, provider, **changes), 502, reason)
    assert_refused(finish(manager, "x" * 43, begin(manager, provider)[1]), 502, "nonce")  # a stolen code
    attempt = begin(manager, provider, aud=[CLIENT, "other"], azp=CLIENT)
    assert finish(manager, *attempt).status == 201
    assert_refused(finish(manager, *attempt), 400, "refused the code")


@slow
def test_the_cli_takes_a_pasted_address_and_reports_a_refusal(manager, start):
    provider, user = start(), manager.remote()
    argv, secret = [*user.enter, SHOAL], manager.root / "secret"
    secret.write_text(SECRET + "\n")
    user.shoal("-H", f"unix://{manager.sock}", "oidc", "set", "ops", "--issuer", provider.url, "--issuer-ca",
               provider.ca.pem, "--client-id", CLIENT, "--client-secret-file", secret, "--claim", "sub=ann-1", "--role",
               "admin")
    for options, rule in ((), "ops (admin)"), (("--rule", "shop", "--port", "0"), "shop (deploy)"):
        with cli_login(argv, user.env(), *options) as (process, link):
            out, errors = process.communicate(f"nonsense\n{provider.approve(link)}\n", timeout=60)
        assert rule in out and "You can choose with --rule" in out and "not the address" in errors, errors
    with cli_login(argv, user.env()) as (process, link):
        errors = process.communicate(provider.approve(link) + "&error=denied&error_description=%1B[2J\n", 60)[1]
    assert process.returncode == 1 and "refused the sign-in: denied" in errors and "\x1b" not in errors
    user.shoal("service", "ls")
    assert user.run(SHOAL, "-H", "tcp://localhost:2376", "service", "ls").returncode == 1  # another address
    manager.local("DELETE", "/oidc/rules/shop")
    assert_advises_signing_in(user.run(SHOAL, "service", "ls"))
    assert user.shoal("logout", "--sso").startswith("Signed out")
    for args, reason in [(["login", "--rule", "x"], "needs --sso"), (["login", "--sso", "-u", "x"], "cannot be used"),
                         (["login", "--sso", "registry.test"], "takes no registry"),
                         (["--tlsverify=false", "login", "--sso"], "needs verified TLS")]:
        assert reason in user.run(SHOAL, *args).stderr


@slow
def test_a_stored_sign_in_yields_to_other_credentials_and_goes_only_to_its_swarm(manager, start, tmp_path):
    provider, user = start(), manager.remote()
    token, certs = manager.token("viewer", "read"), manager.cert_dir("viewer")
    header = {"DOCKER_CUSTOM_HEADERS": f"Authorization=Bearer {token}"}
    for env in {}, {"SHOAL_TOKEN": token}, header, {"DOCKER_CERT_PATH": str(certs)}:
        with cli_login([*user.enter, SHOAL], {**user.env(), **env}) as (process, link):
            out, errors = process.communicate(provider.approve(link) + "\n", timeout=60)
        assert (process.returncode, "override this sign-in" in errors) == (0, bool(env)), errors
        refusal = user.run(SHOAL, "token", "ls", env=env).stderr
        assert ("token viewer " if env else "(rule shop) ") in refusal, env
    # Another swarm can have the same address, for example at the end of a tunnel. This one trusts a further CA.
    (tmp_path / "ca.pem").write_text(provider.ca.pem.read_text() + user.ca.read_text())
    other = {"DOCKER_CERT_PATH": str(tmp_path)}
    assert "authentication required" in user.run(SHOAL, "service", "ls", env=other).stderr
    assert user.shoal("logout", "--sso", env=other).startswith("Not signed in")
    own = {"DOCKER_CERT_PATH": re.search("DOCKER_CERT_PATH=(.*)", out)[1]}
    manager.local("DELETE", "/oidc/rules/shop")
    user.shoal("service", "ls", env={"DOCKER_CERT_PATH": str(certs)})  # although the stored token is revoked
    assert user.shoal("logout", "--sso", env=own).startswith("Signed out")


@slow
def test_a_sign_in_revokes_the_one_that_it_replaces(manager, start):
    provider, user = start(), manager.remote()
    directory = cli_sign_in(user, provider)
    for env in {}, {"DOCKER_CERT_PATH": str(directory)}:
        previous = (directory / "token").read_text()
        cli_sign_in(user, provider, env)
        assert [ping(manager, token) for token in (previous, (directory / "token").read_text())] == [401, 200]


@slow
def test_an_expired_sign_in_says_how_to_renew_it(manager, start):
    provider, user = start(ExpiresIn=2 * 10**9), manager.remote()
    directory = cli_sign_in(user, provider)
    own = {"DOCKER_CERT_PATH": str(directory)}
    wait_for("the token expires", lambda: ping(manager, (directory / "token").read_text()) == 401)
    stack = '{"services": {"web": {"image": "web"}}}'
    for env in {}, own:
        for args in ["service", "ls"], ["stack", "deploy", "-c", "-", "shop"]:
            assert_advises_signing_in(user.run(SHOAL, *args, env=env, input=stack))
    set_rule(manager, "shop", provider.rule())
    cli_sign_in(user, provider, own)
    user.shoal("service", "ls", env=own)


@slow
def test_signing_out_without_the_manager_says_how_to_revoke_the_token(manager, start):
    user = manager.remote()
    token = (cli_sign_in(user, start()) / "token").read_text()
    manager.stop()
    done = user.run(SHOAL, "logout", "--sso")
    manager.start()
    manager.await_swarm_certificate()
    wait_for("the token works", lambda: ping(manager, token) == 200)
    assert done.returncode == 1 and token.rpartition("-")[2] not in done.stderr
    user.shoal("-H", f"unix://{manager.sock}", *re.search("`shoal (token rm .*?)`", done.stderr)[1].split())
    assert ping(manager, token) == 401


@slow
def test_an_admin_gets_the_response_when_changing_their_own_rule(manager, start):
    provider = start(Role="admin", Stacks=[])
    changed = provider.rule(Role="admin", Stacks=[], Claims=["groups=staff"])
    for method, body, status in ("PUT", changed, 200), ("DELETE", None, 204):
        token = sign_in(manager, provider).json["Token"]
        assert manager.remote(token).request(method, "/oidc/rules/shop", body).status == status
        assert ping(manager, token) == 401


@slow
def test_following_ends_with_its_own_token_and_an_expiry_does_not(manager, start):
    provider = start(Stacks=["shop", "preview"])
    person = manager.remote(sign_in(manager, provider).json["Token"])
    stack = '{"services": {"web": {"image": "web", "deploy": {"replicas": 0}}}}'
    person.shoal("stack", "deploy", "-d", "--resolve-image", "never", "--expires", "10s", "-c", "-", "preview",
                 input=stack)
    r = person.request("PUT", "/follows/shop", {"Spec": {"URL": f"{provider.url}/shop.git"}})
    assert r.status == 200 and "Warnings" not in r.json, r.body
    assert person.request("POST", "/oidc/logout").status == 204
    follow, = (t for t in manager.local("GET", "/tokens").json if t["Spec"]["Name"].startswith("shop:follow-"))
    assert manager.local("DELETE", f"/tokens/{follow['ID']}").status == 204
    wait_for("the problem appears", lambda: b"(rule shop), which have ended" in manager.local("GET", "/problems").body)
    wait_for("the stack expires", lambda: manager.local("GET", "/services/preview_web").status == 404, 90)
    assert manager.local("DELETE", "/follows/shop").status == 204


@slow
def test_the_history_names_a_job_by_its_token_alone(manager, start):
    provider = start("ci", ClientID="", ClientSecret="", Audience="swarm", Claims=["repository=acme/shop"],
                     Stacks=["job"])
    issued = manager.remote(provider.token(aud="swarm")).request("POST", "/oidc/rules/ci/token").json
    manager.remote(issued["Token"]).shoal("stack", "deploy", "-d", "--resolve-image", "never", "-c", "-", "job",
                                          input='{"services": {"web": {"image": "web", "deploy": {"replicas": 0}}}}')
    for path in "/stacks/job/versions", "/services/job_web/history":
        assert f'"token {issued["Name"]}"' in manager.local("GET", path).body.decode()


@slow
def test_a_link_that_other_users_can_see_works_only_for_its_own_user(manager, start, tmp_path):
    provider, user, opener = start(), manager.remote(), tmp_path / "xdg-open"
    opener.write_text(f'#!/bin/sh\nprintf %s "$1" >{tmp_path}/link\n')
    opener.chmod(0o755)
    env = {**user.env(), "DISPLAY": ":0", "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    with cli_login([*user.enter, SHOAL], env) as (process, link):
        wait_for("the browser starts", lambda: (tmp_path / "link").read_text() == link, passing=(FileNotFoundError,))
        foreign = user.run("setpriv", "--reuid=65534", "busybox", "wget", "-Y", "off", "-O-", provider.approve(link))
        assert "400 Bad Request" in foreign.stderr
        with network_of(manager.host.pid), socket.create_connection(("127.0.0.1", 8250), 30) as idle:
            assert (browse(manager, provider.approve(link)), idle.recv(1)) == (200, b"")
        assert process.wait(60) == 0


@slow
def test_a_refusal_names_the_claim_but_no_rule(manager, start):
    provider = start("team-bank", Claims=["groups=hidden-group"])
    r = sign_in(manager, provider)
    assert_refused(r, 403, 'the claim groups does not match: it is ["staff","shop"]')
    assert_refused(sign_in(manager, provider, {**ANN, "groups": None}), 403, "the provider has sent no groups")
    assert b"team-bank" not in r.body and b"hidden-group" not in r.body
    assert any(r["Status"] == 403 and "sub=ann-1" in r["Caller"].get("Identity", "")
               for r in manager.local("GET", "/audit?tail=all").json)
    set_rule(manager, "shop", provider.rule())
    assert len({finish(manager, *begin(manager, provider), rule=name).body for name in ("team-bank", "none")}) == 1


@slow
def test_an_address_counts_only_if_it_is_verified(manager, start):
    provider, bare = start(Claims=["email=*@example.com"]), {"sub": "ann-1"}
    unverified = {**bare, "email": ANN["email"]}
    for person, userinfo in [({**ANN, "email_verified": False}, ANN), (unverified, unverified),
                             (unverified, {**ANN, "email": "eve@evil.test"}),
                             ({**bare, "email_verified": True}, unverified)]:
        assert_refused(sign_in(manager, provider, person, userinfo=userinfo), 403, "email_verified")
    assert_refused(sign_in(manager, provider, bare, userinfo={**ANN, "sub": "bob"}), 502, "another subject")
    assert sign_in(manager, provider, bare, userinfo=ANN).status == 201
    set_rule(manager, "shop", provider.rule())
    person = {**ANN, "email_verified": False, "name": "x sub=root\n"}
    assert sign_in(manager, provider, person).json["Identity"] == f"name=x+sub=root? sub=ann-1 iss={provider.url}"


def cli_attempt(user, provider, person=ANN, *options):
    """Returns the exit status and all output of a sign-in."""
    with cli_login([*user.enter, SHOAL], user.env(), *options) as (process, link):
        out, errors = process.communicate(provider.approve(link, person) + "\n", timeout=60)
    return process.returncode, out + errors


@slow
def test_keycloak_gets_only_the_scopes_of_its_client_and_nests_roles(manager, start):
    provider, user = start(), manager.remote()
    provider.client_scopes = {"openid", "email", "profile", "roles"}
    assert "invalid_scope" in cli_attempt(user, provider)[1]
    set_rule(manager, "shop", provider.rule(Scopes=["email", "profile"]))
    assert cli_attempt(user, provider)[0] == 0
    set_rule(manager, "shop", provider.rule(Scopes=["roles"], Claims=["realm_access.roles=shop"]))
    person = {"sub": "1", "name": "Jörg Müller\u202e"}
    r = sign_in(manager, provider, person, userinfo={**person, "realm_access": {"roles": ["user", "shop"]}})
    assert r.json["Identity"].startswith("name=Jörg+Müller? sub=1 "), r.body
    assert 'cannot sign in "Jörg Müller?"' in cli_attempt(user, provider, person)[1]
    person["realm_access"] = {"roles": ["shop"]}
    assert 'Signed in as "Jörg Müller?"' in cli_attempt(user, provider, person)[1]
    assert_refused(manager.local("PUT", "/oidc/rules/shop", provider.rule(Scopes=["a b"])), 400, "repeat --scope")


@slow
def test_entra_has_unverified_addresses_and_a_group_overage(manager, start):
    provider = start(Claims=["email=*@example.com"], Role="read")
    carl = {"sub": "1", "email": "Carl@Example.com", "_claim_names": {"groups": "src1"}}
    assert_refused(sign_in(manager, provider, carl), 403, "--trust-email")
    set_rule(manager, "team", provider.rule(TrustEmail=True, Callbacks=["http://localhost:8251/callback"]))
    status, output = cli_attempt(manager.remote(), provider, carl)
    assert status == 0 and "as Carl@Example.com with the rule shop" in output, output
    assert re.search("WARNING: .*overage", output)
    manager.local("DELETE", "/oidc/rules/shop")
    assert "above 200 groups (overage)" in cli_attempt(manager.remote(), provider, carl)[1]


@slow
def test_a_failure_of_userinfo_matters_only_to_the_rules_that_need_it(manager, start):
    provider, person = start(), {"sub": "1", "email": "ann@example.com", "groups": ["shop"]}
    for provider.userinfo_failure in (401, {"error": "invalid_token"}), (200, "a.signed.response"), (200, {"sub": "2"}):
        status, output = cli_attempt(manager.remote(), provider, person)
        assert status == 0 and "WARNING" not in output, output
    provider.userinfo_failure = 503, {}
    set_rule(manager, "ops", provider.rule(Claims=["roles=ops"], Role="admin", Stacks=[]))
    output = cli_attempt(manager.remote(), provider, person)[1]
    assert "with the rule shop" in output and re.search("WARNING: .*userinfo.*503", output), output
    assert "WARNING" not in cli_attempt(manager.remote(), provider, person, "--rule", "shop")[1]
    for rule in "ops", "none":
        assert_refused(finish(manager, *begin(manager, provider, person), rule=rule), 502, "userinfo")
    assert "invalid_token; check the client" not in manager.log.read_text()


@slow
def test_the_cli_takes_a_code_only_at_the_callback_of_the_host_that_it_has_verified(manager, start):
    user = manager.remote()
    own, other = f"{CALLBACK}/{user.address}", f"{CALLBACK}/other.example.com"
    provider = start()
    with cli_login([*user.enter, SHOAL], user.env()) as (process, link):
        address = provider.approve(link)
        assert address.startswith(own + "?")
        assert [browse(manager, address.replace(own, uri)) for uri in (other, CALLBACK, own + "/")] == [400] * 3
        out, errors = process.communicate(f"{address.replace(own, other)}\n{address.removeprefix('http://')}\n", 60)
    assert out.startswith("Signed in") and errors.count("not the address") == 1, errors
    assert_refused(user.request("GET", url_path(provider, redirect_uri=CALLBACK)), 400, "upgrade the shoal command")
    assert_refused(finish(manager, *begin(manager, provider), redirect_uri=CALLBACK), 400, "another swarm could")
    set_rule(manager, "shop", provider.rule(Callbacks=[other]))
    assert_refused(finish(manager, "v" * 43, {"issuer": provider.url, "redirect_uri": own, "code": "c"}), 400,
                   "not one of the provider's callbacks")
    assert "registered for other.example.com" in user.run(SHOAL, "login", "--sso").stderr
    set_rule(manager, "shop", provider.rule(Callbacks=[other, CALLBACK]))
    with cli_login([*user.enter, SHOAL], user.env()) as (process, link):
        address = provider.approve(link)
        assert [browse(manager, address.replace(own, uri)) for uri in (other, CALLBACK, own)] == [400, 400, 200]
        assert process.wait(60) == 0


@slow
def test_a_client_can_ask_the_provider_to_prompt_for_the_account(manager, start):
    provider, stranger = start(), manager.remote()
    assert "prompt" not in stranger.request("GET", url_path(provider)).json["URL"]
    assert stranger.request("GET", url_path(provider, prompt="login")).json["URL"].endswith("&prompt=login")
    assert_refused(stranger.request("GET", url_path(provider, prompt="none")), 400, "prompt must be login")


@slow
def test_rules_for_people_and_for_jobs_do_not_mix(manager, start):
    provider = start()
    bare = manager.remote(provider.key.sign(provider.claims(ANN, aud=CLIENT)))
    assert bare.request("POST", "/oidc/rules/shop/token").status == 401
    job = provider.rule(ClientID="", ClientSecret="", Audience="swarm", Claims=["sub=bob"])
    set_rule(manager, "ci", job)
    assert_refused(finish(manager, *begin(manager, provider, {"sub": "bob"}), rule="ci"), 403, "no OIDC rule admits")
    assert_refused(manager.local("PUT", "/oidc/rules/ci", {**job, "Audience": CLIENT}), 400, "must differ")
    assert_refused(manager.remote(manager.token("plain", "read")).request("POST", "/oidc/logout"), 400, "token rm")


@slow
def test_a_code_goes_only_to_the_provider_that_issued_it(manager, start):
    first = start()
    assert finish(manager, *begin(manager, first), iss="").status == 201
    first.pages[DISCOVERY]["authorization_response_iss_parameter_supported"] = True
    assert_refused(finish(manager, *begin(manager, first), iss=""), 400, "lacks")
    second = start("second", ClientID="public", ClientSecret="", Claims=["sub=ann-1"], Role="admin", Stacks=[])
    assert_refused(finish(manager, *begin(manager, first), issuer=second.url), 400, "another provider")
    assert_refused(finish(manager, *begin(manager, first), issuer=second.url, iss=""), 400, "several providers")
    assert "/token" not in second.requests
    assert [sign_in(manager, provider).json["Role"] for provider in (first, second)] == ["deploy", "admin"]
    errors, = {manager.remote().run(SHOAL, "login", "--sso", "--rule", name).stderr for name in ("shop", "none")}
    assert "--rule applies only after" in errors and "--issuer" in errors and second.url in errors


@slow
def test_an_issuer_without_its_trailing_slash_is_explained(manager, start):
    provider = start()
    provider.pages[DISCOVERY]["issuer"] = provider.url + "/"
    errors = manager.remote().run(SHOAL, "login", "--sso").stderr
    assert f'it has "{provider.url}/", and the rule has "{provider.url}"' in errors and "trailing slash" in errors


@slow
def test_setting_a_rule_gives_its_client_settings_to_the_provider(manager, start):
    provider = start()
    token = sign_in(manager, provider).json["Token"]
    assert "such as shop" in set_rule(manager, "other", provider.rule(ClientSecret="wrong"))
    r = sign_in(manager, provider)
    assert_refused(r, 502, "invalid_client")
    assert b"other" not in r.body and re.search("invalid_client.* OIDC rule other", manager.log.read_text())
    assert ping(manager, token) == 200
    assert "such as other" in set_rule(manager, "shop", provider.rule())
    assert sign_in(manager, provider).status == 201
    assert "no client secret" in set_rule(manager, "other", provider.rule(ClientSecret="", IssuerCA=""))
    set_rule(manager, "newest", provider.rule())
    assert "have changed" not in set_rule(manager, "shop", provider.rule())
    for name in "newest", "shop":
        assert manager.local("DELETE", f"/oidc/rules/{name}").status == 204
    assert "s3cret" not in manager.local("GET", "/audit?tail=all").body.decode()
    manager.stop()
    manager.start()
    manager.await_swarm_certificate()
    assert sign_in(manager, provider).status == 201


@slow
def test_a_person_cannot_use_up_the_tokens_of_a_rule(manager, start):
    provider = start()
    others = sign_in(manager, provider, {**ANN, "sub": "ann-10"}).json["Token"]
    tokens = [sign_in(manager, provider, {**ANN, "email": f"{n}@example.com"}).json["Token"] for n in range(9)]
    assert [ping(manager, token) for token in (others, *tokens)] == [200, 401] + [200] * 8


@slow
def test_a_rule_that_is_removed_during_a_sign_in_issues_no_token(manager, start):
    provider = start()
    attempt, seen = begin(manager, provider), len(provider.requests)
    provider.responsive.clear()
    with ThreadPoolExecutor() as pool:
        result = pool.submit(finish, manager, *attempt)
        wait_for("the sign-in waits for the provider", lambda: len(provider.requests) > seen)
        manager.local("DELETE", "/oidc/rules/shop")
        provider.responsive.set()
    assert_refused(result.result(), 400, "removed")


@slow
def test_strangers_are_refused_and_cause_no_record(manager, start):
    provider, stranger = start(), manager.remote()

    def records():
        return [r for r in manager.local("GET", "/audit?tail=all").json if "OIDCLogin" in str(r["Caller"])]

    before = records()
    for uri in "http://evil.test/callback", "http://127.0.0.1:1@evil.test/callback", "https://a.test/ui/../x", "":
        assert_refused(stranger.request("GET", url_path(provider, redirect_uri=uri)), 400, "redirect URI")
    assert_refused(stranger.request("GET", url_path(provider, issuer="https://a.test")), 400, "no OIDC rule")
    assert_refused(finish(manager, *begin(manager, provider), code="guess"), 400, "refused the code")
    assert_refused(finish(manager, *begin(manager, provider), code="x" * 12289), 400, "longer than")
    assert stranger.request("POST", "/oidc/login", headers={"Sec-Fetch-Site": "cross-site"}).status == 403
    assert_stays("nothing is recorded", lambda: len(records()) == len(before), 1)
    provider.pages[DISCOVERY]["authorization_endpoint"] = "javascript:alert(1)"
    assert_refused(stranger.request("GET", url_path(provider)), 502, "HTTPS endpoints")


def statuses_while_hanging(d, provider, sources):
    """Starts a sign-in from each address. The provider responds when all are either waiting for it or refused."""
    seen = len(provider.requests)
    provider.responsive.clear()
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(len(sources)) as pool:
        responses = []
        for source in sources:
            s = stack.enter_context(connect(d, source))
            s.sendall(f"GET {url_path(provider)} HTTP/1.1\r\nHost: m\r\n\r\n".encode())
            responses.append(pool.submit(s.recv, 12))
        wait_for("each request waits or has ended",
                 lambda: len(provider.requests) - seen + sum(r.done() for r in responses) >= len(sources))
        provider.responsive.set()
        return [int(r.result().split()[1]) for r in responses]


@slow
@pytest.mark.parametrize("source, limit", [("127.2.0.1", 8), (None, 32)])
def test_sign_ins_that_wait_for_the_provider_are_limited(manager, start, source, limit):
    provider = start()
    for _ in range(10):
        statuses = statuses_while_hanging(manager, provider, [source] * (limit + 1))
        # On a loaded host, a request can exceed LIMIT_OIDC_FETCH_MS and free its slot before the last one arrives.
        if 429 in statuses or 502 not in statuses:
            break
    assert statuses.count(429) == 1 and set(statuses) <= {200, 429, 502}, statuses
    wait_for("the slots are free", lambda: manager.remote().request("GET", url_path(provider)).status == 200)


@slow
def test_each_person_of_a_rule_has_one_share_of_the_connections(manager, start):
    provider = start()
    first, second, colleague = (sign_in(manager, provider, person).json["Token"]
                                for person in (ANN, ANN, {**ANN, "sub": "bob-1", "email": "bob@example.com"}))
    with contextlib.ExitStack() as stack:
        busy = manager.remote(first)
        while stack.enter_context(busy.stream("/events")).status == 200:
            pass
        assert (ping(manager, second), ping(manager, colleague)) == (503, 200)
