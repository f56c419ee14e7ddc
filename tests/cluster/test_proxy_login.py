"""The example of a login in front of a route, with oauth2-proxy and a mock of an OpenID Connect provider."""

import base64
import hashlib
import json
import secrets
from urllib.parse import parse_qsl, urlencode, urlsplit

import oidclib
import outside
import pytest
from accesslib import OperatorCa
from proxylib import enable, fetch, wait_served
from swarmlib import BIN, TOP
from trafficlib import HUB, host, socket_in

pytestmark = [pytest.mark.slow, pytest.mark.peers]
SHOAL, SITE, CLIENT, CLIENT_SECRET = str(BIN / "shoal"), "app.localhost", "shop", "s3cret"
PAGE = '#!/bin/sh\necho Content-Type: text/plain; echo; echo "$HTTP_X_FORWARDED_EMAIL"\n'


class TokenEndpoint(oidclib.Handler):
    """Redeems a code once (OpenID Connect Core, section 3.1.3), for the client that asked for it (RFC 7636)."""

    def do_POST(self):
        form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        basic = "Basic " + base64.b64encode(f"{CLIENT}:{CLIENT_SECRET}".encode()).decode()
        assert self.headers["Authorization"] == basic or form["client_secret"] == CLIENT_SECRET
        asked, email = self.server.codes.pop(form["code"])
        assert oidclib.encode(hashlib.sha256(form["code_verifier"].encode()).digest()) == asked["code_challenge"]
        token = self.server.token(job={"sub": email, "email": email, "email_verified": True}, aud=CLIENT,
                                  nonce=asked.get("nonce", ""))
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps({"access_token": "a", "token_type": "Bearer", "expires_in": 600,
                                     "id_token": token}).encode())


def cookies(response):
    return {"Cookie": "; ".join(line.split(";")[0] for line in response.headers.get_all("Set-Cookie", []))}


def log_in(swarm, issuer, email):
    """Does what a browser and the provider's login page do, and returns the response to the callback."""
    start = fetch(swarm, "m1", SITE, "/cgi-bin/page")
    assert start.status == 302 and start.headers["Location"].startswith(f"{issuer.url}/authorize?")
    asked, code = dict(parse_qsl(urlsplit(start.headers["Location"]).query)), secrets.token_hex(8)
    assert (asked["client_id"], asked["redirect_uri"]) == (CLIENT, f"https://{SITE}/oauth2/callback")
    issuer.codes[code] = asked, email
    return fetch(swarm, "m1", SITE, "/oauth2/callback?" + urlencode({"code": code, "state": asked["state"]}),
                 cookies(start))


def test_only_users_of_the_domain_reach_the_application(make_cluster, tmp_path):
    program = outside.conda_program("oauth2-proxy", "oauth2-proxy")
    swarm, ca = make_cluster(1, 0), OperatorCa(tmp_path / "ca")
    root = outside.root_archive(swarm.base / "root.tar", [program, "/usr/bin/env"], files={
        "etc/ssl/certs/ca-certificates.crt": ca.pem.read_text(), "www/cgi-bin/page": PAGE})
    for image, command in ("login:1", "oauth2-proxy"), ("app:1", "httpd -f -h /www"):
        swarm.inside("m1", SHOAL, "import", "-c", f"CMD {json.dumps(command.split())}", str(root), image)
    for name, text in ("login-client", CLIENT_SECRET), ("login-cookie", secrets.token_hex(16)):
        swarm.ask("m1", "POST", "/secrets/create", {"Name": name, "Data": base64.b64encode(text.encode()).decode()})
    enable(swarm)
    listener = socket_in(host(swarm, "hub"))
    listener.bind((HUB, 0))
    listener.listen()
    with oidclib.Issuer(listener, ca) as issuer:
        issuer.RequestHandlerClass, issuer.codes = TokenEndpoint, {}
        issuer.pages[oidclib.DISCOVERY].update(
            authorization_endpoint=f"{issuer.url}/authorize", token_endpoint=f"{issuer.url}/token",
            id_token_signing_alg_values_supported=["ES256"])
        swarm.inside("m1", "env", "LOGIN_IMAGE=login:1", "APP_IMAGE=app:1", f"SITE={SITE}", f"ISSUER={issuer.url}",
                     f"CLIENT_ID={CLIENT}", "EMAIL_DOMAIN=example.com", SHOAL, "stack", "deploy", "-d",
                     "--compose-file", str(TOP / "examples/login/stack.yml"), "site")
        wait_served(swarm, "m1", SITE, status=302)
        forged = {"X-Forwarded-Email": "boss@example.com"}
        assert fetch(swarm, "m1", SITE, "/cgi-bin/page", forged).status == 302
        assert log_in(swarm, issuer, "eve@example.org").status == 403
        done = log_in(swarm, issuer, "ann@example.com")
        assert (done.status, done.headers["Location"]) == (302, "/cgi-bin/page")
        page = wait_served(swarm, "m1", SITE, "/cgi-bin/page", headers={**cookies(done), **forged})
        assert page.text == "ann@example.com"
