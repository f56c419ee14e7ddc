"""
A registry that does as a test tells it: it has images in memory, writes down what it is asked, and lets a rule answer
instead of itself. Used by test_registry_wild.py.
"""

import gzip
import hashlib
import io
import json
import tarfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from registrylib import random_bytes

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
INDEX = "application/vnd.oci.image.index.v1+json"
LAYER = "application/vnd.oci.image.layer.v1.tar+gzip"
CONFIG = "application/vnd.oci.image.config.v1+json"


def digest(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


def layer_tar(name, content):
    """One file in a tar."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        info = tarfile.TarInfo(name)
        info.size, info.mode = len(content), 0o755
        tar.addfile(info, io.BytesIO(content))
    return out.getvalue()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *args):
        pass

    def handle(self):
        try:
            super().handle()
        except OSError:  # the daemon has left
            pass

    def answer(self, status, body=b"", **headers):
        """A whole answer; `_` in a header's name is `-`."""
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name.replace("_", "-"), str(value))
        if "Content_Length" not in headers:
            self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.give(body)

    def give(self, data, piece=65536):
        for at in range(0, len(data), piece):
            self.wfile.write(data[at:at + piece])
            self.server.registry.sent += len(data[at:at + piece])

    def part(self):
        """Where the daemon wants to go on, by its Range."""
        return int(self.headers.get("Range", "bytes=0-")[6:].partition("-")[0])

    def hang_up(self):
        self.wfile.flush()
        self.close_connection = True

    def do_GET(self):
        registry = self.server.registry
        kind, _, name = self.path.partition("/v2/x/")[2].partition("/")
        with registry.lock:
            registry.asked.append((self.command, kind, name, dict(self.headers)))
        for rule in list(registry.rules):
            if rule(self, kind, name):
                return
        registry.serve(self, kind, name)

    do_HEAD = do_POST = do_PUT = do_PATCH = do_GET

    def body(self, most=None):
        """What was sent, or the first `most` bytes of it."""
        length = int(self.headers.get("Content-Length", 0))
        return self.rfile.read(length if most is None else min(most, length))


class FakeRegistry:
    """`rules` are called with the request, "manifests" or "blobs", and the name; True: it was answered."""

    def __init__(self, host, port):
        self.name = f"127.0.0.1:{port}"
        self.blobs, self.documents = {}, {}
        self.lock = threading.Lock()
        self.forget()
        self.server = ThreadingHTTPServer(("", 0), Handler, bind_and_activate=False)
        self.server.socket.close()
        self.server.socket = host.listen("127.0.0.1", port)
        self.server.registry = self
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        host.ends.callback(self.close)

    def forget(self):
        """What was told and asked."""
        self.rules, self.asked, self.sent, self.uploads = [], [], 0, {}

    def close(self):
        self.server.shutdown()
        self.server.server_close()

    def upload(self, request):
        """POST begins one, PATCH adds to it, GET tells how much there is, PUT ends it."""
        place, _, query = request.path.partition("?")
        if request.command == "POST":
            with self.lock:
                place = f"/v2/x/blobs/uploads/{len(self.uploads)}"
                self.uploads[place] = b""
        elif request.command in ("PATCH", "PUT"):
            self.uploads[place] += request.body()
        data = self.uploads[place]
        if request.command == "PUT":
            self.blobs[digest(data)] = data
            request.answer(201 if query.endswith(digest(data)) else 400)
        else:
            request.answer(204 if request.command == "GET" else 202, Location=place,
                           Range=f"0-{max(len(data) - 1, 0)}")

    def serve(self, request, kind, name):
        if name.startswith("uploads/"):
            self.upload(request)
            return
        if request.command == "PUT":
            data = request.body()
            if len(data) < int(request.headers.get("Content-Length", 1)):  # the daemon has left
                return
            self.documents[name] = self.documents[digest(data)] = (request.headers["Content-Type"], data)
            request.answer(201)
            return
        if kind == "manifests" and name in self.documents:
            media_type, data = self.documents[name]
            request.answer(200, data, Content_Type=media_type, Docker_Content_Digest=digest(data))
        elif kind == "blobs" and name in self.blobs:
            data, at = self.blobs[name], request.part()
            if at:
                request.answer(206, data[at:], Content_Range=f"bytes {at}-{len(data) - 1}/{len(data)}")
            else:
                request.answer(200, data)
        elif kind:
            request.answer(404, b'{"errors":[{"code":"MANIFEST_UNKNOWN","message":"manifest unknown"}]}')
        else:
            request.answer(200, b"{}")

    # Making images

    def blob(self, data, media_type=None, **members):
        self.blobs[digest(data)] = data
        return {"mediaType": media_type, "digest": digest(data), "size": len(data), **members}

    def document(self, body, media_type, *tags):
        data = json.dumps({"schemaVersion": 2, "mediaType": media_type, **body}).encode()
        for name in (digest(data), *tags):
            self.documents[name] = (media_type, data)
        return {"mediaType": media_type, "digest": digest(data), "size": len(data)}

    def image(self, *tags, layers=(1000,), architecture="amd64", change=None):
        """An image with a layer for each size (or for each tar); `change` may spoil its manifest."""
        tars = [tar if isinstance(tar, bytes) else layer_tar(f"file-{i}", random_bytes(tar, tar))
                for i, tar in enumerate(layers)]
        config = json.dumps({"architecture": architecture, "os": "linux", "config": {"Cmd": ["/file-0"]},
                             "rootfs": {"type": "layers", "diff_ids": [digest(tar) for tar in tars]}}).encode()
        body = {"config": self.blob(config, CONFIG),
                "layers": [self.blob(gzip.compress(tar, 1, mtime=0), LAYER) for tar in tars]}
        if change:
            change(body)
        return self.document(body, MANIFEST, *tags)

    def asked_for(self, kind, method="GET"):
        return [name for how, what, name, _ in self.asked if (how, what) == (method, kind)]
