"""A mock identity provider for people, and `shoal login --sso` as a process."""

import base64
import contextlib
import hashlib
import json
import re
import secrets
import subprocess
from urllib.parse import parse_qsl, quote, urlencode, urlsplit

from oidclib import DISCOVERY, Handler, Issuer, encode

CLIENT, SECRET = "shoal", "s3cret:/+ %of-the-client"
CALLBACK = "http://127.0.0.1:8250/callback"
REDIRECT = f"{CALLBACK}/127.0.0.1"
ANN = {"sub": "ann-1", "email": "ann@example.com", "email_verified": True, "groups": ["staff", "shop"]}


def challenge(verifier):
    return encode(hashlib.sha256(verifier.encode()).digest())


class ProviderHandler(Handler):
    def reply(self, status, document):
        body = json.dumps(document).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        if self.path != "/userinfo":
            return super().do_GET()
        if self.server.userinfo_failure:
            return self.reply(*self.server.userinfo_failure)
        return self.reply(200, self.server.userinfo[self.headers["Authorization"].split()[1]])

    def do_POST(self):
        """Ignores PKCE, as some providers do, so that the tests show what Shoal checks itself."""
        provider = self.server
        provider.requests.append(self.path)
        form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        basic = "Basic " + base64.b64encode(f"{CLIENT}:{quote(SECRET, safe='')}".encode()).decode()
        if self.headers["Authorization"] != basic and form.get("client_id") != "public":
            return self.reply(401, {"error": "invalid_client"})
        if not (token := provider.codes.pop(form["code"], None)):
            return self.reply(400, {"error": "invalid_grant"})
        return self.reply(200, {"id_token": token, "access_token": form["code"]})


class Provider(Issuer):
    def __init__(self, listener, ca):
        super().__init__(listener, ca)
        self.RequestHandlerClass, self.codes, self.userinfo = ProviderHandler, {}, {}
        self.userinfo_failure = None  # a status and a document
        self.client_scopes = None  # Keycloak and GitLab refuse all others
        self.pages[DISCOVERY].update(authorization_endpoint=f"{self.url}/auth", token_endpoint=f"{self.url}/token",
                                     userinfo_endpoint=f"{self.url}/userinfo", scopes_supported=["groups", "phone"])

    def rule(self, **changes):
        return super().rule(**{"Audience": "", "ClientID": CLIENT, "ClientSecret": SECRET, "Claims": ["groups=shop"],
                               **changes})

    def approve(self, link, person=ANN, userinfo=None, key=None, **changes):
        """Signs a person in at the link, and returns the address to which the browser would be sent."""
        request, code = dict(parse_qsl(urlsplit(link).query)), secrets.token_hex()
        if self.client_scopes and not set(request["scope"].split()) <= self.client_scopes:
            return f"{request['redirect_uri']}?{urlencode({'error': 'invalid_scope', 'state': request['state']})}"
        claims = self.claims(person, **{"aud": request["client_id"], "nonce": request["nonce"], **changes})
        self.codes[code], self.userinfo[code] = (key or self.key).sign(claims), userinfo or person
        return f"{request['redirect_uri']}?{urlencode({'code': code, 'state': request['state'], 'iss': self.url})}"

    def login_path(self, get, verifier, redirect=REDIRECT):
        """Returns the path that finishes a sign-in. `get` returns the body of a manager's response to a path."""
        query = {"issuer": self.url, "redirect_uri": redirect}
        link = get("/oidc/login/url?" + urlencode({**query, "state": "s" * 43, "code_challenge": challenge(verifier)}))
        code = dict(parse_qsl(urlsplit(self.approve(json.loads(link)["URL"])).query))["code"]
        return "/oidc/login?" + urlencode({**query, "code": code})


@contextlib.contextmanager
def cli_login(argv, env, *options):
    """Yields the process and the link that it has printed."""
    with subprocess.Popen([*argv, "login", "--sso", *options], env=env, text=True, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        try:
            printed = ""
            while "Paste that here" not in printed:
                line = process.stderr.readline()
                assert line, printed
                printed += line
            yield process, re.search(r"https://\S+", printed)[0]
        finally:
            process.kill()
