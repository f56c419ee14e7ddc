"""The exchange of identity tokens on one manager, with issuers that the tests run."""

import contextlib
import hmac
import http.client
import itertools
import json
import re
import shlex
import socket
import time
from concurrent.futures import ThreadPoolExecutor

import accesslib
import needs
import pytest
from enginelib import BUILD, IMAGE
from netnslib import network_of
from oidclib import DISCOVERY, IDENTITY, Issuer, Key, encode
from referencelib import DOCS, needs_yaml, operations, resolved
from waiting import wait_for

pytestmark = [*needs.ENGINE, needs_yaml]
slow = pytest.mark.slow
SHOAL = BUILD / "bin" / "shoal"
PORTS, SOURCES = itertools.count(9000), itertools.count(2)


@pytest.fixture(scope="module")
def manager(tmp_path_factory):
    with accesslib.tls_daemon(tmp_path_factory.mktemp("oidc"), image=False) as made:
        yield made


@pytest.fixture
def own(request, tmp_path, monkeypatch):
    """A manager with the operator's certificate, whose timers are 500 times as fast unless the test sets them."""
    monkeypatch.setenv("SHOAL_TEST_TIMERS", getattr(request, "param", "oidc=10ms"))
    with accesslib.tls_daemon(tmp_path, image=False, operator=True) as made:
        yield made


@pytest.fixture
def trusted(tmp_path):
    """Returns a function that starts an issuer and sets a rule for it."""
    ca = accesslib.OperatorCa(tmp_path / "issuer")
    with contextlib.ExitStack() as stack:
        def start(d, name="ci", **changes):
            with network_of(d.host.pid):
                listener = socket.create_server(("127.0.0.1", next(PORTS)))
            issuer = stack.enter_context(Issuer(listener, ca))
            set_rule(d, issuer, name, **changes)
            return issuer

        yield start


def set_rule(d, issuer, name="ci", **changes):
    r = d.local("PUT", f"/oidc/rules/{name}", issuer.rule(**changes))
    assert r.status == 200, r.body


def connect(d, source=None):
    """Connects from a new loopback address by default, so that the limits for one address do not apply."""
    remote, n = d.remote(), next(SOURCES)
    c = http.client.HTTPConnection(remote.address)
    c.sock = remote.context.wrap_socket(remote.tcp(source or f"127.1.{n // 250}.{n % 250 + 1}"),
                                        server_hostname=remote.address)
    c.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return c


def exchange(d, token, rule="ci", body=None, source=None):
    with contextlib.closing(connect(d, source)) as c:
        return accesslib.exchange(c, "POST", f"/oidc/rules/{rule}/token", body, {"Authorization": f"Bearer {token}"})


def admin(d, *args):
    return d.remote().shoal("-H", f"unix://{d.sock}", *args)


def ping(d, token):
    return d.remote(token).request("GET", "/_ping").status


def test_a_job_gets_a_scoped_token_that_ends_with_its_rule(manager, trusted):
    issuer = trusted(manager)
    token = manager.remote("stale").shoal("oidc", "login", "ci", input=json.dumps({"value": issuer.token()}))
    job = manager.remote(token)
    for stack, status in ("shop", 201), ("bank", 403):
        config = {"Name": f"{stack}_a", "Data": "YQ==", "Labels": {"com.docker.stack.namespace": stack}}
        assert job.request("POST", "/configs/create", config).status == status
    records = manager.local("GET", "/audit?tail=all").json
    assert {(r["Caller"]["Operation"], r["Status"]) for r in records if r["Caller"].get("Identity") == IDENTITY} >= {
        ("OIDCExchange", 201), ("ConfigCreate", 201), ("ConfigCreate", 403)}
    assert IDENTITY in admin(manager, "audit", "--filter", "caller=ci", "--format", "{{.Identity}}")
    assert issuer.url in admin(manager, "oidc", "ls")
    assert admin(manager, "oidc", "inspect", "-f", "{{.Spec.ExpiresIn}}", "ci") == str(900 * 10**9)
    with job.stream("/events") as events:
        assert admin(manager, "oidc", "rm", "ci") == "ci"
        with contextlib.suppress(http.client.IncompleteRead, ConnectionError):
            events.read()
    assert ping(manager, token) == 401


@slow
def test_every_algorithm_is_verified(manager, trusted):
    issuer = trusted(manager)
    rsa = Key(issuer.ca, "rsa", 2048)
    keys = {f"{family}{bits}": rsa for family in ("RS", "PS") for bits in (256, 384, 512)}
    keys.update(ES256=issuer.key, ES384=Key(issuer.ca, "b", "P-384"), ES512=Key(issuer.ca, "c", "P-521"))
    issuer.publish(*set(keys.values()))
    for algorithm, key in keys.items():
        token = key.sign(issuer.claims(), alg=algorithm)
        assert exchange(manager, token).status == 201, algorithm
        header, _, signature = token.split(".")
        assert exchange(manager, f"{header}.{encode(issuer.claims(actor='bob'))}.{signature}").status == 401
    assert exchange(manager, rsa.sign(issuer.claims(), kid=None)).status == 201


@slow
def test_bad_identity_tokens_get_the_same_401(own, trusted):
    issuer, other = trusted(own), trusted(own, "other")
    rsa, weak, cipher = Key(issuer.ca, "rsa", 2048), Key(issuer.ca, "weak", 1024), Key(issuer.ca, "cipher")
    rsa.jwk["alg"], cipher.jwk["use"] = "RS256", "enc"
    issuer.publish(issuer.key, rsa, weak, cipher)
    claims, kid = issuer.claims(), issuer.key.jwk["kid"]
    shared = f"{encode({'alg': 'HS256', 'kid': 'rsa'})}.{encode(claims)}"
    public = issuer.ca.run("pkey", "-in", rsa.file, "-pubout")
    bad = {
        "has expired": issuer.token(exp=int(time.time()) - 1),
        "audience is not": issuer.token(aud="other"),
        "issuer is not": other.token(),
        "claim ref does not match: it is refs/heads/fix": issuer.token(ref="refs/heads/fix"),
        "not signed": f"{encode({'alg': 'none'})}.{encode(claims)}.",
        "algorithm is neither": f"{shared}.{encode(hmac.digest(public, shared.encode(), 'sha256'))}",
        "key ID for ES256": other.key.sign(claims, jku=f"{other.url}/keys", jwk=other.key.jwk),
        "key ID for PS256": rsa.sign(claims, alg="PS256"),
        "key ID for RS256": rsa.sign(claims, kid=kid),
        "has no key": cipher.sign(claims),
        "signature is wrong": other.key.sign(claims, kid=kid),
        "RSA key outside": weak.sign(claims),
        "unsupported extension": issuer.key.sign(claims, crit=["b64"]),
        "larger than 12288": issuer.token(padding="x" * 10000),  # LIMIT_OIDC_JWT
        "not a JSON Web Token": own.token("root", "admin"),
    }
    refusal = exchange(own, issuer.token(), "missing")
    for reason, token in bad.items():
        assert exchange(own, token)[:2] == (401, refusal.body), reason
        assert reason in admin(own, "audit", "--no-trunc", "--filter", "operation=OIDCExchange").splitlines()[-1]
    assert other.requests == []
    assert ping(own, issuer.token()) == 401
    assert exchange(own, issuer.token()).status == 201


@slow
def test_a_failed_login_leaves_no_token_and_no_files(manager, trusted, tmp_path):
    issuer = trusted(manager, "body")
    for body, status in ({"CSR": "x"}, 400), ({"Stacks": ["bank"]}, 400), ({"CSR": "x" * 8192}, 413):  # LIMIT_OIDC_BODY
        assert exchange(manager, issuer.token(), "body", body).status == status
    for flags, text, message in [([], "", "has no identity token"), ([], "a\nb: c", "has no identity token"),
                                 (["--tlsverify=false"], issuer.token(), "without verified TLS"),
                                 ([], issuer.token(aud="other"), "was not accepted")]:
        done = manager.remote().run(SHOAL, *flags, "oidc", "login", "--cert-dir", tmp_path / "c", "body", input=text)
        assert done.returncode == 1 and message in done.stderr and "SHOAL_TOKEN" not in done.stderr
    assert "body:" not in admin(manager, "token", "ls") and not list((tmp_path / "c").iterdir())
    assert manager.local("PUT", "/oidc/rules/body", issuer.rule(Stack=["a"])).status == 400


@slow
def test_a_certificate_works_until_the_token_expires_and_is_collected(own, trusted, tmp_path):
    issuer = trusted(own)
    name = own.remote().shoal("oidc", "login", "--cert-dir", tmp_path / "c", "ci", input=issuer.token())
    own.remote().docker("service", "ls", env={"DOCKER_CERT_PATH": str(tmp_path / "c")})
    assert admin(own, "token", "inspect", "-f", "{{.Identity}}", name) == IDENTITY
    assert own.local("POST", f"/tokens/{name}/update", {"ExpiresIn": 0}).status == 400
    set_rule(own, issuer, ExpiresIn=2 * 10**9)
    assert own.remote(cert_dir=tmp_path / "c").request("GET", "/_ping").status == 401
    result = exchange(own, issuer.token(), body={"CSR": (issuer.ca.root / "issuer.csr").read_text()}).json
    described = operations()["OIDCExchange"][2]["responses"]["201"]["content"]["application/json"]["schema"]
    assert set(result) == set(resolved(described)["properties"]) - {"Person"}  # a job is no person
    wait_for("the token is collected", lambda: own.local("GET", "/tokens").json == [])
    assert ping(own, result["Token"]) == 401


@slow
def test_a_rotation_is_followed_with_few_fetches(manager, trusted):
    issuer = trusted(manager)
    old = issuer.token()
    assert [exchange(manager, old).status for _ in range(3)] == [201] * 3
    assert issuer.requests == [DISCOVERY, "/keys"]
    issuer.publish(Key(issuer.ca, "next"))
    new = issuer.token()
    wait_for("the new key works", lambda: exchange(manager, new).status == 201)
    started = time.monotonic()
    assert {exchange(manager, old).status for _ in range(20)} == {401}
    allowed = 3 + (time.monotonic() - started) // 5  # LIMIT_OIDC_REFETCH_MS
    assert issuer.requests.count("/keys") <= allowed


@slow
def test_cached_keys_expire_later_while_the_issuer_is_down(own, trusted):
    issuer = trusted(own, ExpiresIn=2 * 10**9)
    old = issuer.token()
    assert exchange(own, old).status == 201
    issuer.publish(Key(issuer.ca, "next"))
    new = issuer.token()
    wait_for("the withdrawn key is refused", lambda: exchange(own, old).status == 401)  # LIMIT_OIDC_FRESH_MS
    issuer.status = 500
    wait_for("a fetch fails", lambda: exchange(own, old).status == 503)
    assert exchange(own, new).status == 201
    wait_for("the keys expire", lambda: exchange(own, new).status == 503)  # LIMIT_OIDC_STALE_MS
    assert own.log.read_text().count("got status 500") == 1
    issuer.status = 200
    wait_for("the issuer is used again", lambda: exchange(own, new).status == 201)


@slow
def test_an_issuer_that_hangs_affects_no_other_credential(own, trusted):
    issuer, other = trusted(own), trusted(own, "other")
    issuer.responsive.clear()
    token = issuer.token()
    with ThreadPoolExecutor(40) as pool:
        calls = [pool.submit(exchange, own, token) for _ in range(40)]
        wait_for("those beyond LIMIT_OIDC_WAITERS are refused", lambda: sum(c.done() for c in calls) >= 8)
        assert ping(own, own.token("plain", "read")) == 200
        assert ping(own, exchange(own, other.token(), "other").json["Token"]) == 200
        assert issuer.requests == [DISCOVERY] and sum(c.done() for c in calls) == 8
        assert {c.result().status for c in calls} == {503}  # LIMIT_OIDC_FETCH_MS


@slow
def test_a_waiting_exchange_ends_with_its_rule_its_client_or_the_daemon(own, trusted):
    def waiting():
        issuer, c = trusted(own), connect(own)
        issuer.responsive.clear()
        c.request("POST", "/oidc/rules/ci/token", headers={"Authorization": f"Bearer {issuer.token()}"})
        wait_for("the fetch starts", lambda: issuer.requests)
        return issuer, c

    issuer, c = waiting()
    admin(own, "oidc", "rm", "ci")
    issuer.responsive.set()
    with c.getresponse() as response:
        assert response.status == 401
    issuer, c = waiting()
    c.close()
    issuer.responsive.set()
    assert exchange(own, issuer.token()).status == 201
    with contextlib.closing(waiting()[1]):
        own.stop()
    assert own.process.returncode == 0
    own.start()
    wait_for("the rule is back", lambda: own.local("GET", "/oidc/rules/ci").status == 200)
    with contextlib.closing(waiting()[1]) as c:
        own.docker("swarm", "leave", "--force")
        with c.getresponse() as response:
            assert response.status == 503


@slow
def test_keys_come_only_from_a_verified_host_that_the_rule_names(manager, trusted):
    other = trusted(manager, "other")
    faults = {
        "certificate": lambda i: set_rule(manager, i, IssuerCA=""),
        "got status 302": lambda i: setattr(i, "status", 302),
        "for another issuer": lambda i: i.pages[DISCOVERY].update(issuer=other.url),
        "larger than 131072": lambda i: i.pages["/keys"].update(x="x" * 131072),  # LIMIT_OIDC_DOCUMENT
        "no list of keys": lambda i: i.pages["/keys"].update(keys=1),
        "--keys-url": lambda i: i.pages[DISCOVERY].update(jwks_uri=f"{other.url}/keys"),
    }
    for reason, inject in faults.items():
        issuer = trusted(manager)
        inject(issuer)
        assert exchange(manager, issuer.token()).status == 503, reason
        assert re.search(f"keys of {issuer.url}: .*{reason}", manager.log.read_text())
        assert "/moved" not in issuer.requests and other.requests == []
    set_rule(manager, issuer, KeysURL=f"{other.url}/keys")
    assert exchange(manager, other.key.sign(issuer.claims())).status == 201


@slow
@pytest.mark.parametrize("own", ["oidc=1000h"], indirect=True)
def test_a_burst_gets_429(own, trusted):
    """The timer slows LIMIT_OIDC_SOURCE_RATE and LIMIT_OIDC_VERIFY_RATE, so that only LIMIT_OIDC_BURST remains."""
    issuer = trusted(own)
    wrong = issuer.token(ref="x")
    assert {exchange(own, wrong, source="127.2.0.1").status for _ in range(99)} == {401}
    assert [exchange(own, "x", source="127.2.0.1").status for _ in range(2)] == [401, 429]
    assert [exchange(own, wrong).status for _ in range(100)] == [401] * 99 + [429]
    assert ping(own, own.token("plain", "read")) == 200


@slow
@pytest.mark.parametrize("own", ["oidc=1000h"], indirect=True)
def test_addresses_that_fail_do_not_lock_out_others(own, trusted):
    issuer = trusted(own)
    valid, wrong = issuer.token(), issuer.token(ref="x")
    assert [exchange(own, wrong, source=f"127.2.0.{1 + i % 25}").status for i in range(150)][-25:] == [429] * 25
    assert [exchange(own, valid, source="127.3.0.1").status for _ in range(3)] == [201] * 3
    for _ in range(1024):  # LIMIT_OIDC_SOURCES
        assert exchange(own, "x").status == 401
    assert exchange(own, valid).status == 201


@slow
def test_the_tokens_of_a_rule_have_one_share_of_the_connections(own, trusted):
    issuer = trusted(own)
    first, second = (exchange(own, issuer.token()).json["Token"] for _ in range(2))
    with contextlib.ExitStack() as stack:
        job = own.remote(first)
        while stack.enter_context(job.stream("/events")).status == 200:
            pass
        assert ping(own, second) == 503
        assert ping(own, own.token("plain", "read")) == 200


@slow
@pytest.mark.parametrize("system", ["GitHub Actions", "GitLab"])
def test_the_manuals_recipe_deploys_a_stack(manager, trusted, tmp_path, system):
    issuer = trusted(manager)
    issuer.publish(Key(issuer.ca, "rsa", 2048))
    text = (DOCS / "oidc.md").read_text().split(f"## {system}\n")[1].replace("\\\n", "")
    text = text.replace("swarm.example.com:2376", "127.0.0.1:2376")
    command = shlex.split(re.search(r"\$ shoal (.*)", text)[1])
    command[command.index("--issuer") + 1] = issuer.url
    assert admin(manager, *command, "--issuer-ca", issuer.ca.pem) == "shop"
    pipeline = pytest.importorskip("yaml").safe_load(re.search("```yaml(.*?)```", text, re.S)[1])
    (tmp_path / "compose.yaml").write_text(json.dumps({"version": "3.8", "services": {
        "web": {"image": f"127.0.0.1:{issuer.socket.getsockname()[1]}/{IMAGE}", "deploy": {"replicas": 0}}}}))
    (tmp_path / "env").touch()
    env = {"PATH": f"{SHOAL.parent}:{manager.remote().env()['PATH']}", "SHOAL_CA": admin(manager, "token", "ca"),
           "TMPDIR": tmp_path, "DOCKER_HOST": f"unix://{tmp_path}/unset", "DOCKER_TLS_VERIFY": "",
           "DOCKER_CERT_PATH": ""}
    if system == "GitLab":
        job = {"sub": "project_path:acme/shop:ref_type:branch:ref:main", "project_id": "20", "job_id": "302",
               "ref_path": "refs/heads/main", "ref_protected": "true"}
        env.update({name: issuer.token(job=job, **claims) for name, claims in pipeline["deploy"]["id_tokens"].items()})
        scripts = ["\n".join([*pipeline["deploy"]["script"], "docker service ls"])]
    else:
        env.update(ACTIONS_ID_TOKEN_REQUEST_URL=f"{issuer.url}/runner?api-version=2.0", RUNNER_TEMP=tmp_path,
                   ACTIONS_ID_TOKEN_REQUEST_TOKEN="runner", GITHUB_ENV=tmp_path / "env", CURL_CA_BUNDLE=issuer.ca.pem)
        scripts = [step["run"] for step in pipeline["jobs"]["deploy"]["steps"] if "run" in step]
    for script in scripts:
        assert "SHLTKN" not in manager.remote().output("bash", "-eo", "pipefail", "-c", script, env=env, cwd=tmp_path)
        env.update(line.split("=", 1) for line in (tmp_path / "env").read_text().splitlines())
    assert manager.docker("service", "rm", "shop_web") == "shop_web"
