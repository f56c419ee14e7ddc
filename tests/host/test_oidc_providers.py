"""The settings that a provider's rules share, and the test of the provider in `shoal oidc set`."""

import itertools
import json
import socket
from urllib.parse import parse_qsl, urlsplit

import accesslib
import needs
import pytest
from enginelib import BUILD
from netnslib import network_of
from oidclib import DISCOVERY
from ssolib import CLIENT, SECRET, Provider
from waiting import assert_stays, wait_for

pytestmark = needs.ENGINE
slow = pytest.mark.slow
PORTS, VERIFIER = itertools.count(9000), "v" * 43
SHOP = "--claim", "groups=shop", "--role", "deploy", "--stack", "shop"


@pytest.fixture(scope="module")
def manager(tmp_path_factory):
    with accesslib.tls_daemon(tmp_path_factory.mktemp("providers"), image=False) as made:
        yield made


@pytest.fixture
def provider(manager, tmp_path):
    """Yields a provider with the rule shop. All rules are removed afterwards."""
    with network_of(manager.host.pid):
        listener = socket.create_server(("127.0.0.1", next(PORTS)))
    with Provider(listener, accesslib.OperatorCa(tmp_path / "provider")) as made:
        assert oidc_set(manager, "shop", "--issuer", made.url, "--issuer-ca", made.ca.pem, "--client-id", CLIENT,
                        *SHOP, secret=SECRET) == ""
        yield made
    for rule in manager.local("GET", "/oidc/rules").json:
        manager.local("DELETE", f"/oidc/rules/{rule['ID']}")


def oidc_set(d, *args, secret=None, status=0):
    """Returns the error, or the warnings other than the advice to set a quota."""
    done = d.remote().run(BUILD / "bin" / "shoal", "-H", f"unix://{d.sock}", "oidc", "set", *args,
                          *["--client-secret-file", "-"] * bool(secret), input=secret or "")
    assert done.returncode == status, done.stderr
    return "".join(line for line in done.stderr.splitlines(True) if "quota" not in line)


def sign_in(d, provider):
    path = provider.login_path(lambda path: d.remote().request("GET", path).body, VERIFIER)
    return d.remote(VERIFIER).request("POST", path)


def spec(d, name="shop"):
    return d.local("GET", f"/oidc/rules/{name}").json["Spec"]


def last_changes(d):
    records = [r for r in d.local("GET", "/audit?tail=all").json if r["Caller"].get("Operation") == "OIDCRuleSet"]
    return records[-1]["Object"], records[-1].get("Changes")


def test_a_second_rule_keeps_the_settings_of_the_provider(manager, provider):
    assert oidc_set(manager, "qa", "--issuer", provider.url, "--claim", "groups=qa", "--role", "read") == ""
    assert sign_in(manager, provider).status == 201
    assert (spec(manager, "qa")["ClientID"], spec(manager, "qa")["IssuerCA"]) == (CLIENT, provider.ca.pem.read_text())
    assert [rule["Spec"]["ClientID"] for rule in manager.local("GET", "/oidc/rules").json] == [CLIENT] * 2
    assert manager.local("DELETE", "/oidc/rules/qa").status == 204
    assert sign_in(manager, provider).status == 201


@slow
def test_a_new_secret_ends_no_sign_in_and_no_following(manager, provider):
    person = manager.remote(sign_in(manager, provider).json["Token"])
    assert person.request("PUT", "/follows/shop", {"Spec": {"URL": f"{provider.url}/shop.git"}}).status < 300
    tokens = {t["ID"] for t in manager.local("GET", "/tokens").json}
    assert "refuses the client shoal with this secret" in oidc_set(manager, "shop", secret="wr0ng")
    assert last_changes(manager) == ("shop", ["~client-secret"])
    assert sign_in(manager, provider).status == 502
    assert "without a secret" in oidc_set(manager, "shop", "--clear", "client-secret")
    assert oidc_set(manager, "shop", "--issuer", provider.url, *SHOP, secret=SECRET) == ""
    assert manager.local("PUT", "/oidc/rules/shop", spec(manager)).status == 200
    assert {t["ID"] for t in manager.local("GET", "/tokens").json} == tokens and len(tokens) == 2
    assert (person.request("GET", "/_ping").status, sign_in(manager, provider).status) == (200, 201)
    for text in manager.local("GET", "/audit?tail=all").body.decode(), manager.log.read_text(), str(spec(manager)):
        assert "s3cret" not in text and "wr0ng" not in text
    assert manager.local("DELETE", "/follows/shop").status == 204


@slow
def test_settings_are_recorded_and_can_be_cleared(manager, provider):
    callback, before = "http://127.0.0.1:8250/callback", spec(manager)
    oidc_set(manager, "shop", "--scope", "groups", "--callback", callback, "--trust-email", "--keys-url",
             f"{provider.url}/keys")
    assert last_changes(manager)[1] == [f"+callback={callback}", f"+keys-url={provider.url}/keys", "+scope=groups",
                                        "+trust-email"]
    oidc_set(manager, "ops", "--issuer", provider.url, "--claim", "sub=1", "--role", "admin")
    shown = spec(manager, "ops")
    assert [shown[key] for key in ("Scopes", "Callbacks", "TrustEmail")] == [["groups"], [callback], True]
    link = manager.remote().request("GET", f"/oidc/login/url?issuer={provider.url}&redirect_uri={callback}/a.test"
                                    f"&state={VERIFIER}&code_challenge={VERIFIER}").json["URL"]
    assert dict(parse_qsl(urlsplit(link).query))["scope"] == "openid groups"
    assert "such as shop" in oidc_set(manager, "ops", "--clear", "scope", "--clear", "callback", "--clear", "keys-url",
                                      "--trust-email=false")
    assert spec(manager) == before
    for args, reason in [(["shop", "--clear", "client-id"], "invalid argument"), (["absent"], "needs --issuer"),
                         (["shop", "--clear", "scope", "--scope", "a"], "cannot be used with"),
                         (["shop", "--claim", "groups=a"], "needs --role"),
                         (["shop", "--grant", "exec"], "replaces the whole rule"),
                         (["new", "--issuer", provider.url + DISCOVERY, "--client-id", "a", *SHOP], "remove /.well"),
                         (["new", "--issuer", provider.url, "--client-id", "other", *SHOP], "another client ID")]:
        assert reason in oidc_set(manager, *args, status=1)
    assert "cannot test the provider" in oidc_set(manager, "shop", "--clear", "issuer-ca")


@slow
def test_the_test_of_the_provider_names_each_fault(manager, provider):
    document, elsewhere = provider.pages[DISCOVERY], provider.url.replace("127.0.0.1", "127.0.0.2") + "/keys"
    for changes, warning in [({"issuer": provider.url + "/\x1b"}, f'it has "{provider.url}/?"'),
                             ({"token_endpoint": None}, "lacks HTTPS endpoints"),
                             ({"jwks_uri": elsewhere}, f"--keys-url {elsewhere}"),
                             ({"jwks_uri": f"{provider.url}/absent"}, "status 404"),
                             ({"code_challenge_methods_supported": ["plain"]}, "S256"),
                             ({"claims_supported": ["sub"], "scopes_supported": []}, "does not list the claim groups")]:
        provider.pages[DISCOVERY] = {**document, **changes}
        said = oidc_set(manager, "shop")
        assert warning in said and said.count("WARNING") == 1, said
    assert sign_in(manager, provider).status == 201
    assert oidc_set(manager, "shop") == ""  # The sign-in has shown that the claim exists.
    assert "can never match" in oidc_set(manager, "shop", "--claim", "email=@example.com", "--role", "read")


@slow
def test_a_rule_is_set_while_the_provider_hangs(manager, provider):
    admin = provider.rule(Role="admin", Stacks=[])
    manager.local("PUT", "/oidc/rules/shop", admin)
    person, seen = manager.remote(sign_in(manager, provider).json["Token"]), len(provider.requests)
    provider.responsive.clear()
    body = json.dumps(admin)
    with socket.socket(socket.AF_UNIX) as s:  # This client disconnects during the test.
        s.connect(str(manager.sock))
        s.sendall(f"PUT /oidc/rules/gone HTTP/1.1\r\nHost: m\r\nContent-Type: application/json\r\n"
                  f"Content-Length: {len(body)}\r\n\r\n{body}".encode())
        wait_for("the test waits for the provider", lambda: len(provider.requests) > seen)
    # This waits for LIMIT_OIDC_TEST_MS, and then revokes the caller's own token.
    r = person.request("PUT", "/oidc/rules/shop", {**admin, "Claims": ["groups=staff"]})
    assert r.status == 200 and "cannot test the provider" in r.json["Warnings"][0]
    assert spec(manager)["Claims"] == ["groups=staff"]


@slow
def test_a_rule_for_jobs_and_an_invalid_rule_cause_no_request(manager, provider):
    seen = len(provider.requests)
    assert not oidc_set(manager, "ci", "--issuer", provider.url, "--audience=a", "--claim=sub=1", "--role=read")
    assert "would admit" in oidc_set(manager, "all", "--issuer", provider.url, "--role", "read", status=1)
    assert_stays("the provider gets no request", lambda: len(provider.requests) == seen, 0.5)
    assert "IssuerCA" not in spec(manager, "ci")
