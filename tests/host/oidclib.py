"""An OIDC issuer that a test runs itself, in a network namespace of the test."""

import base64
import json
import re
import ssl
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

AUDIENCE = "swarm.example.com"
DISCOVERY = "/.well-known/openid-configuration"
JOB = {"sub": "repo:acme/shop:ref:refs/heads/main", "repository": "acme/shop", "repository_id": "456789",
       "ref": "refs/heads/main", "event_name": "push", "run_id": "7", "actor": "ann"}
IDENTITY = "repo:acme/shop:ref:refs/heads/main run_id=7 actor=ann"
COORDINATES = {"P-256": 32, "P-384": 48, "P-521": 66}


def encode(value):
    data = value if isinstance(value, bytes) else json.dumps(value).encode()
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Key:
    """A signing key in the directory of an OperatorCa. `kind` is a curve, or the bits of an RSA key."""

    def __init__(self, ca, name, kind="P-256"):
        self.openssl, self.file, self.size = ca.run, f"{name}.signing", COORDINATES.get(kind)
        if self.size:
            ca.run("genpkey", "-algorithm", "EC", "-pkeyopt", f"ec_paramgen_curve:{kind}", "-out", self.file)
            point = ca.run("pkey", "-in", self.file, "-pubout", "-outform", "DER")[-2 * self.size:]
            self.jwk = {"kty": "EC", "crv": kind, "x": encode(point[:self.size]), "y": encode(point[self.size:])}
        else:
            ca.run("genrsa", "-out", self.file, str(kind))
            modulus = ca.run("rsa", "-in", self.file, "-noout", "-modulus").decode().split("=")[1]
            self.jwk = {"kty": "RSA", "n": encode(bytes.fromhex(modulus)), "e": "AQAB"}
        self.jwk["kid"] = name

    def sign(self, claims, **header):
        header = {"alg": "ES256" if self.size else "RS256", "kid": self.jwk["kid"], **header}
        text = f"{encode({k: v for k, v in header.items() if v})}.{encode(claims)}"
        pss = ["-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:digest"] * (header["alg"][0] == "P")
        signature = self.openssl("dgst", f"-sha{header['alg'][2:]}", "-sign", self.file, *pss, input=text.encode())
        if self.size:
            numbers = re.findall(rb"INTEGER +:(\w+)", self.openssl("asn1parse", "-inform", "DER", input=signature))
            signature = b"".join(int(number, 16).to_bytes(self.size, "big") for number in numbers)
        return f"{text}.{encode(signature)}"


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        issuer, url = self.server, urlsplit(self.path)
        issuer.requests.append(url.path)
        issuer.responsive.wait()
        page = issuer.pages.get(url.path)
        if url.path == "/runner" and self.headers["Authorization"] == "bearer runner":
            page = {"value": issuer.token(aud=parse_qs(url.query)["audience"][0])}
        self.send_response(issuer.status if page else 404)
        body = json.dumps(page).encode()
        self.send_header("Location", f"{issuer.url}/moved")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args):
        pass


class Issuer(ThreadingHTTPServer):
    """Serves `pages` with `status` while `responsive` is set. /runner issues tokens as GitHub does to its runners."""

    def __init__(self, listener, ca):
        super().__init__(("", 0), Handler, bind_and_activate=False)
        address, port = listener.getsockname()
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*ca.sign("issuer", f"subjectAltName=IP:{address}"))
        self.socket.close()
        self.socket = context.wrap_socket(listener, server_side=True)
        self.ca, self.url, self.status, self.requests = ca, f"https://{address}:{port}", 200, []
        self.pages = {DISCOVERY: {"issuer": self.url, "jwks_uri": f"{self.url}/keys"}}
        self.publish(Key(ca, f"key{port}"))
        self.responsive = threading.Event()
        self.responsive.set()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *args):
        self.responsive.set()
        self.shutdown()
        self.server_close()

    def publish(self, *keys):
        """Replaces the keys. The first one signs."""
        self.key = keys[0]
        self.pages["/keys"] = {"keys": [key.jwk for key in keys]}

    def claims(self, job=JOB, **changes):
        now = int(time.time())
        return {"iss": self.url, "aud": AUDIENCE, "iat": now, "nbf": now - 5, "exp": now + 600, **job, **changes}

    def token(self, **changes):
        return self.key.sign(self.claims(**changes))

    def rule(self, **changes):
        return {"Issuer": self.url, "IssuerCA": self.ca.pem.read_text(), "Audience": AUDIENCE, "Role": "deploy",
                "Claims": ["repository=acme/shop", "ref=refs/heads/main"], "Stacks": ["shop"], **changes}
