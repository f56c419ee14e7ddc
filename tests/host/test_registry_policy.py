"""
Endpoints, TLS settings, credentials, proxies and retries, as runtime/registry/policy/README.md describes them.
"""

import json
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest
import registrylib
from fakeregistry import layer_tar
from registrysite import ADDRESS, BASIC, Server, Site, basic, bearer, redirect, relay, tokens, tunnel
from waiting import let_pass, wait_for

pytestmark = registrylib.pytestmark
R = "reg.corp.test"
HUB_LOGIN = "https://index.docker.io/v1/"
LIMIT_UPSTREAM_AGENT = 256
MIRROR = "mirror.corp.test:5443"


@pytest.fixture(scope="module", name="shared")
def a_site(tmp_path_factory):
    site = Site(tmp_path_factory.mktemp("policy"))
    yield site
    site.close()


@pytest.fixture(name="site")
def clean_site(shared):
    yield shared
    shared.reset()


@pytest.fixture(name="token")
def a_token():
    return uuid.uuid4().hex


def image(server, *tags, size=100, layers=1):
    """Adds an image that no daemon has. Returns the digest of its last layer."""
    server.image(*tags or ["1"], layers=[layer_tar("f", uuid.uuid4().bytes + registrylib.random_bytes(1, size))
                                         for _ in range(layers)])
    return json.loads(server.documents[(tags or "1")[0]][1])["layers"][-1]["digest"]


def error(site, *args, **kwargs):
    result = site.shoal(*args, check=False, **kwargs)
    assert result.returncode != 0, result.stdout
    return result.stderr


def pulled(site, server, name, **kwargs):
    """Pulls a new image, and then empties the registry for a push."""
    image(server, **kwargs)
    site.shoal("pull", name)
    server.blobs.clear()
    server.documents.clear()
    server.asked.clear()


def hub(site):
    site.trust("docker.io")
    return Server(site, 443)


# TLS


def test_certificates_apply_to_token_server_and_storage(site, token):
    registry, auth, storage = (Server(site, port, mutual=True) for port in (5050, 443, 9000))
    registry.rules = [bearer("https://auth.corp.test/token", token), redirect("https://cdn.corp.test:9000", "/blobs/")]
    auth.rules, storage.blobs = [tokens(token)], registry.blobs
    image(registry)
    site.trust(f"{R}:5050")
    assert "put a valid client.cert and client.key in" in error(site, "pull", f"{R}:5050/x:1")
    site.trust(f"{R}:5050", client=True)
    site.shoal("login", "-u", "me", "-p", "secret", f"{R}:5050")
    site.shoal("pull", f"{R}:5050/x:1")
    assert storage.asked and not storage.authorizations()


def test_unusable_client_certificates_are_named(site):
    image(Server(site, 443, mutual=True))
    site.trust(f"{R}:443", client=True)
    key = site.root / "certs.d" / f"{R}:443" / "client.key"
    site.shoal("pull", f"{R}/x:1")
    key.write_text("garbage")
    assert "cannot use the certificates for reg.corp.test" in error(site, "pull", f"{R}/x:1")
    key.unlink()
    assert f"missing key {key}" in error(site, "pull", f"{R}/x:1")


def test_unusable_files_that_are_not_needed_are_skipped(site):
    image(Server(site, 443))
    site.trust(R)
    directory = site.root / "certs.d" / R
    (directory / "ca.key").write_text("unused")
    (directory / "old.cert").write_text("unused")
    (directory / "gone.crt").symlink_to("nowhere")
    site.shoal("pull", f"{R}/x:1")


def test_docker_hub_can_be_listed_as_insecure(site):
    image(Server(site, 443))
    assert "is not trusted" in error(site, "pull", "x:1")
    site.reload(insecure_registries=["docker.io"])
    site.shoal("pull", "x:1")


def test_a_name_in_an_insecure_subnet(site):
    image(Server(site, 5000, tls=False))
    image(Server(site, 5443))
    assert "must be listed in insecure-registries" in error(site, "pull", f"{R}:5000/x:1")
    assert "is not trusted" in error(site, "pull", f"{R}:5443/x:1")
    site.shoal("pull", "local.test:5000/x:1")
    site.reload(insecure_registries=[ADDRESS + "/24"])
    site.shoal("pull", f"{R}:5000/x:1")
    site.shoal("pull", f"{R}:5443/x:1")


def test_https_is_tried_again_for_each_operation(site):
    registry = Server(site, 5000, tls=False)
    registry.rules = [basic]
    site.log_in("localhost:5000")
    for tls in (True, False, True):
        pulled(site, registry, "localhost:5000/x:1")
        registry.close()
        registry.start(tls)


@pytest.mark.slow
def test_http_is_used_if_https_never_answers(site):
    """The handshake is given up after LIMIT_REGISTRY_CONNECT_S."""
    site.reload(insecure_registries=[R])
    image(Server(site, 80, tls=False), layers=3)
    with site.listen("0.0.0.0", 443) as silent:
        site.shoal("pull", f"{R}/x:1")
        silent.setblocking(False)
        silent.accept()[0].close()
        with pytest.raises(BlockingIOError):  # the layers do not wait again
            silent.accept()


# Credentials


def test_no_password_over_http_to_a_registry_with_https(site):
    site.reload(insecure_registries=[R], max_download_attempts=1)
    site.log_in(R)
    secure, plain = Server(site, 443), Server(site, 80, tls=False)
    secure.rules = plain.rules = [basic]
    pulled(site, secure, f"{R}/x:1")
    for rule in (lambda request, *_: request.hang_up() or True, lambda request, *_: request.refuse(500, "down")):
        secure.rules = [rule]
        error(site, "pull", f"{R}/x:1")
    assert not plain.asked
    secure.rules = [bearer(f"http://{R}/token", "none")]
    assert "refusing to send credentials" in error(site, "pull", f"{R}/x:1")
    secure.rules = [basic, redirect(f"http://{R}")]
    assert "because the registry uses HTTPS" in error(site, "push", f"{R}/x:1")
    secure.close()
    assert "because the registry uses HTTPS" in error(site, "pull", f"{R}/x:1")
    error(site, "login", "-u", "me", "-p", "secret", R)
    assert plain.asked and not plain.authorizations()


@pytest.mark.parametrize("status", [401, 403, 404])
def test_the_challenge_comes_from_the_base_url(site, token, status):
    registry = Server(site, 5000 + status)
    name = f"{R}:{registry.port}"
    registry.rules = [tokens(token),
                      lambda request, kind, _: kind and "Authorization" not in request.headers
                      and request.refuse(status, "hidden"),
                      bearer(f"https://{name}/token", token)]
    site.trust(name)
    site.log_in(name)
    pulled(site, registry, f"{name}/x:1")


def test_another_registry_gets_an_anonymous_token(site, token):
    front, back = Server(site, 443), Server(site, 8443)
    front.rules = [basic, redirect("https://cdn.corp.test:8443")]
    back.rules = [tokens(token, public=True), bearer("https://cdn.corp.test:8443/token", token)]
    image(back)
    site.trust(R)
    site.log_in(R)
    site.shoal("pull", f"{R}/x:1")
    assert back.authorizations() == {f"Bearer {token}"}


def test_a_denial_has_dockers_phrases(site):
    Server(site, 443).rules = [basic]
    site.trust(R)
    assert "no basic auth credentials" in error(site, "pull", f"{R}/x:1")
    wrong = error(site, "login", "-u", "a", "-p", "wrong", R)
    assert "401 Unauthorized" in wrong and "no basic auth" not in wrong


def test_the_registry_learns_the_clients_user_agent(site):
    registry = Server(site, 443)
    site.trust(R)
    image(registry, "1")
    for agent, sent in (("tool/1 (a; b)", r"tool/1 \(a\; b\)"), ("(" * 999, r"\(" * LIMIT_UPSTREAM_AGENT)):
        registry.asked.clear()
        site.client(user_agent=agent).images.pull(f"{R}/x:1")
        assert {headers["User-Agent"].split(" ", 1)[1] for *_, headers in registry.asked} == {f"UpstreamClient({sent})"}


def test_redirects_of_the_token_server(site, token):
    registry, other = Server(site, 443), Server(site, 8443)
    site.trust(R)
    site.log_in(R)
    other.rules = [tokens(token)]

    def moved(to):
        return [lambda request, *_: request.path.startswith("/old") and not request.answer(301, Location=to),
                tokens(token), bearer(f"https://{R}/old", token)]
    registry.rules = moved("https://auth.corp.test:8443/token")
    assert "unauthorized: unknown user" in error(site, "pull", f"{R}/x:1")
    assert other.asked and not other.authorizations()
    registry.rules = moved("/token")
    pulled(site, registry, f"{R}/x:1")


@pytest.mark.parametrize("name, location", [(R, f"{R.upper()}:443"), (f"{R}:443", R)])
def test_a_default_port_is_the_same_origin(site, name, location):
    registry = Server(site, 443)
    registry.rules = [basic, absolute_locations(f"https://{location}")]
    site.trust(R)
    site.log_in(name)
    pulled(site, registry, f"{name}/x:1")
    site.shoal("push", f"{name}/x:1")


def absolute_locations(origin):
    def rule(request, *_):
        def answer(status, body=b"", **headers):
            if "Location" in headers:
                headers["Location"] = origin + headers["Location"]
            type(request).answer(request, status, body, **headers)
        request.answer = answer
    return rule


def test_only_blobs_may_be_redirected_to_http(site):
    registry, storage = Server(site, 443), Server(site, 9000, tls=False)
    storage.blobs, storage.documents = registry.blobs, registry.documents
    image(registry)
    site.trust(R)
    registry.rules = [redirect("http://cdn.corp.test:9000")]
    assert "refusing a redirect from HTTPS" in error(site, "pull", f"{R}/x:1")
    registry.rules = [redirect("http://cdn.corp.test:9000", "/blobs/")]
    site.shoal("pull", f"{R}/x:1")


@pytest.mark.parametrize("difference", ["credentials", "repository"])
def test_a_pull_does_not_fail_with_another_pull_of_the_same_layer(site, difference):
    registry, waiting, go = Server(site, 5000, tls=False), threading.Event(), threading.Event()
    layer, name = image(registry), "localhost:5000"
    api = site.client().api

    def deny_the_first(request, _kind, blob):
        if request.path.startswith("/v2/y/"):
            registry.serve(request, *request.path.split("/")[3:])
            return True
        if blob != layer or request.headers.get("Authorization") == "Bearer second":
            return False
        waiting.set()
        go.wait(60)
        return request.refuse(403, "not for you")
    registry.rules = [deny_the_first]
    second = ("x", "second") if difference == "credentials" else ("y", "first")
    with ThreadPoolExecutor() as pool:
        first = pool.submit(site.client().api.pull, f"{name}/x", "1", auth_config={"registrytoken": "first"})
        assert waiting.wait(30)
        lines = []
        for line in api.pull(f"{name}/{second[0]}", "1", auth_config={"registrytoken": second[1]}, stream=True,
                             decode=True):
            lines.append(line)
            if line.get("id") == layer[7:19]:
                go.set()
        go.set()
        assert "Downloaded newer image" in lines[-1].get("status", ""), lines
        first.result()


# Mirrors


def test_a_mirror_gets_the_login_only_if_it_needs_it_and_is_verified(site, token):
    origin, mirror, plain = hub(site), Server(site, 5443, mutual=True), Server(site, 5000, tls=False)
    site.reload(registry_mirrors=["http://mirror.corp.test:5000", f"https://{MIRROR}"])
    site.trust(MIRROR, client=True)
    site.log_in(HUB_LOGIN)
    plain.rules = [basic]
    mirror.rules = [tokens(token, public=True), bearer(f"https://{MIRROR}/token", token)]
    image(mirror)
    site.shoal("pull", "x:1")
    assert BASIC not in mirror.authorizations()
    for rules in ([tokens(token + "2"), bearer(f"https://{MIRROR}/token", token + "2")], [basic]):
        mirror.rules = rules
        pulled(site, mirror, "x:1")
    assert plain.asked and not plain.authorizations() and not origin.asked
    assert "credentials are not sent to http://mirror.corp.test:5000" in site.log.read_text()


@pytest.mark.slow
def test_the_token_server_of_a_local_mirror_must_be_verified(site, token):
    site.reload(registry_mirrors=["https://localhost:5443"])
    site.log_in(HUB_LOGIN)
    mirror, auth = Server(site, 5443), Server(site, 9000)
    mirror.rules = [bearer("https://auth.corp.test:9000/token", token)]
    auth.rules = [lambda request, *_: request.refuse(401, "log in")]
    error(site, "pull", "x:1")
    assert auth.asked and not auth.authorizations()


def test_a_broken_mirror_is_asked_once(site):
    origin, mirror = hub(site), Server(site, 5443)
    site.reload(registry_mirrors=[f"https://{MIRROR}"])
    site.trust(MIRROR)
    mirror.rules = [lambda request, *_: request.refuse(502, "no upstream")]
    pulled(site, origin, "x:1", layers=4)
    assert len(mirror.asked) == 1


@pytest.mark.slow
def test_a_mirror_is_retried_if_the_registry_is_unreachable(site):
    mirror, failed = Server(site, 5443), set()
    site.reload(registry_mirrors=[f"https://{MIRROR}"])
    site.trust(MIRROR)
    assert f"mirror {MIRROR}: manifest unknown" in error(site, "pull", "x:1")
    mirror.rules = [lambda request, _, name: name not in failed and not failed.add(name)
                    and request.refuse(503, "busy", Retry_After=0)]
    pulled(site, mirror, "x:1", layers=2)


# Proxies


@pytest.mark.parametrize("port", [80, 1080])
def test_a_proxy_without_a_port(site, port):
    """The proxy answers as the registry, whose own port is closed."""
    site.reload(insecure_registries=[R], proxies={"http-proxy": ADDRESS})
    proxy = Server(site, port, tls=False)
    proxy.rules = [lambda request, *_: request.refuse(412, "seen by the proxy")]
    assert "seen by the proxy" in error(site, "pull", f"{R}:5001/x:1")


@pytest.mark.slow
def test_a_proxy_that_requires_a_login(site):
    registry, proxy = Server(site, 5443), Server(site, 80, tls=False)
    proxy.rules = [tunnel(registry)]
    site.trust(R)
    site.reload(proxies={"https-proxy": f"http://me:wrong@{ADDRESS}"})
    text = error(site, "pull", f"{R}/x:1")
    assert "Proxy Authentication Required" in text and "wrong" not in text and len(proxy.asked) == 1
    site.reload(proxies={"https-proxy": f"bogus://me:secret@{ADDRESS}"})
    assert "secret" not in error(site, "pull", f"{R}/x:1")
    site.reload(proxies={"https-proxy": f"me:secret@{ADDRESS}"})
    pulled(site, registry, f"{R}/x:1")
    site.shoal("push", f"{R}/x:1")
    assert not [headers for *_, headers in registry.asked if "Proxy-Authorization" in headers]


def test_no_proxy_applies_to_pulls_and_builds(site, tmp_path):
    server, proxy = Server(site, 5000, tls=False), Server(site, 3128, tls=False)
    proxy.rules = [lambda request, *_: request.refuse(403, "blocked")]
    url = f"http://{ADDRESS}:3128"
    image(server)
    for bypass, direct in (("*.corp.test", True), (f"a.test, {R}:5000", True), (f"{R}:5001,.{R}", False)):
        site.reload(insecure_registries=[R], proxies={"http-proxy": url, "https-proxy": url, "no-proxy": bypass})
        for source in (None, "file", "repository.git"):
            server.asked.clear()
            proxy.asked.clear()
            (tmp_path / "Dockerfile").write_text(f"FROM scratch\nADD http://{R}:5000/{source} /\n")
            site.shoal(*("build", tmp_path) if source else ("pull", f"{R}:5000/x:1"), check=False)
            assert (bool(server.asked), bool(proxy.asked)) == (direct, not direct), (bypass, source)


# Retries and errors


def test_errors_have_the_servers_text_and_are_not_retried(site):
    registry = Server(site, 443)
    site.trust(R)
    for status, body, words in ((400, b'{"errors":[{"code":"X","message":"bad\\u001b[2J name"}]}', "bad [2J name"),
                                (403, b'{"details":"the token has expired"}', "the token has expired"),
                                (404, b"no such realm\n", "HTTP status 404: no such realm")):
        registry.forget()
        registry.rules = [lambda request, *_, s=status, b=body: request.path.startswith("/token")
                          and not request.answer(s, b), bearer(f"https://{R}/token", "none")]
        assert words in error(site, "pull", f"{R}/x:1")
        assert len(registry.asked) == 2


@pytest.mark.parametrize("wait", [21600, "Fri, 01 Jan 2100 00:00:00 GMT"])
def test_a_long_retry_after_fails_at_once(site, wait):
    registry = Server(site, 5000, tls=False)
    layer = image(registry)
    registry.rules = [lambda request, _, name: name == layer and request.refuse(429, "quota", Retry_After=wait)]
    assert "toomanyrequests: quota; it asks to retry after" in error(site, "pull", "localhost:5000/x:1")
    assert registry.asked_for("blobs").count(layer) == 1


@pytest.mark.slow
@pytest.mark.parametrize("step, method, forgets", [
    ("pull", "GET", False), ("push", "PATCH", False),
    pytest.param("push", "PATCH", True, marks=pytest.mark.slow),
    pytest.param("push", "PUT", True, marks=pytest.mark.slow)])
def test_a_restart_of_the_registry_is_waited_for(site, step, method, forgets):
    """The outage outlasts the three attempts that the daemon is configured for."""
    site.reload(insecure_registries=[R])
    registry, stopped, name = Server(site, 5443), threading.Event(), f"{R}:5443/x:1"
    if step == "push":
        pulled(site, registry, name, size=200_000)
    layer = image(registry, size=200_000) if step == "pull" else None

    def stop(request, _kind, blob):
        if request.command != method or (layer and blob != layer):
            return False
        if layer:
            request.answer(200, registry.blobs[layer][:100_000], Content_Length=len(registry.blobs[layer]))
        elif not forgets:
            registry.uploads[request.path] += request.body(100_000)
        lost = request.path.partition("?")[0] if forgets else "none"
        registry.rules = [lambda later, *_: later.path.startswith(lost) and later.refuse(404, "upload unknown")]
        registry.close()
        stopped.set()
        return True
    registry.rules = [stop]
    with ThreadPoolExecutor() as pool:
        client = pool.submit(site.shoal, step, name)
        wait_for("the registry stops", stopped.is_set)
        let_pass(2.2, "the outage")
        registry.start()
        client.result()
    if method == "PATCH" and not forgets:
        first, second = [int(headers["Content-Length"]) for how, *_, headers in registry.asked if how == "PATCH"]
        assert second == first - 100_000


@pytest.mark.slow
@pytest.mark.parametrize("cut_after", [8_000, 3_000_000])
def test_a_cut_upload_to_a_real_registry(site, tmp_path, cut_after):
    tls = {"certificate": str(site.ca.root / "server.cert"), "key": str(site.ca.root / "server.key")}
    registrylib.Registry(site, tmp_path / "real", 5001, http={"tls": tls})
    pulled(site, Server(site, 5000, tls=False), "localhost:5000/x:1", size=6_000_000)
    cuts = relay(site, 5443, 5001, cut_after)
    site.shoal("tag", "localhost:5000/x:1", "localhost:5443/x:1")
    site.shoal("push", "localhost:5443/x:1")
    assert cuts
    site.shoal("image", "prune", "--all", "--force")
    site.shoal("pull", "localhost:5443/x:1")


def test_a_known_registry_may_refuse_the_first_connection(site):
    site.reload(max_download_attempts=8)
    registry = Server(site, 5000, tls=False)
    pulled(site, registry, "localhost:5000/x:1")
    image(registry)
    registry.close()
    with ThreadPoolExecutor() as pool:
        client = pool.submit(site.shoal, "pull", "localhost:5000/x:1")
        let_pass(1, "the outage")
        registry.start(False)
        client.result()


@pytest.mark.slow
def test_inspection_gives_up_on_a_silent_registry(site):
    registry, done = Server(site, 5000, tls=False), threading.Event()
    registry.rules = [lambda *_: done.wait(100)]
    try:
        reply = site.inside("curl", "-sm", "55", "--unix-socket", site.sock,
                            "http://localhost/distribution/localhost:5000/x:1/json")
    finally:
        done.set()
    assert b"no data for 30 seconds" in reply


@pytest.mark.slow
def test_a_cache_may_take_long_to_respond(site):
    registry = Server(site, 5000, tls=False)
    image(registry)
    registry.rules = [lambda request, *_: request.command == "HEAD" and let_pass(35, "the cache fills")]
    site.shoal("pull", "localhost:5000/x:1", timeout=120)
    assert registry.asked_for("manifests", "HEAD") == ["1"]
