"""Debian's docker-registry in a cluster's hub, with images that contain only busybox."""

import base64
import contextlib
import http.client
import json
import os
import re
import shutil
import subprocess
from pathlib import Path

from fakeregistry import CONFIG, MANIFEST, digest, layer_tar
from registrylib import HTPASSWD, PASSWORD, USER
from swarmimages import HUB, LONG_S, NUMBERS, PORT
from swarmlib import BIN
from trafficlib import dial, host
from waiting import wait_for

REGISTRY = f"{HUB}:{PORT}"
BASIC = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()


class Registry:
    """A docker-registry in the hub, which requires a login. With `tls`, push() does not work."""

    def __init__(self, swarm, root, **tls):
        self.swarm, self.root = swarm, root
        self.layer = layer_tar("busybox", Path(shutil.which("busybox")).read_bytes())
        (root / "htpasswd").write_text(HTPASSWD)
        (root / "config.json").write_text(json.dumps({"auths": {REGISTRY: {"auth": BASIC}}}))
        (root / "config.yml").write_text(json.dumps({
            "version": 0.1, "log": {"level": "error"}, "http": {"addr": REGISTRY, **tls},
            "storage": {"filesystem": {"rootdirectory": str(root / "data")}},
            "auth": {"htpasswd": {"realm": "test", "path": str(root / "htpasswd")}}}))
        with open(root / "log", "wb") as log:
            self.process = subprocess.Popen(["nsenter", f"--net={host(swarm, 'hub')}", "docker-registry", "serve",
                                             root / "config.yml"], stdout=log, stderr=log)

    def request(self, method, path, body=b"", media_type="application/octet-stream"):
        with contextlib.closing(http.client.HTTPConnection(HUB, PORT)) as connection:
            connection.sock = dial(host(self.swarm, "hub"), HUB, PORT)
            connection.request(method, path, body, {"Authorization": f"Basic {BASIC}", "Content-Type": media_type})
            response = connection.getresponse()
            assert response.status < 300, response.read()
            return response

    def blob(self, data, media_type):
        location = self.request("POST", "/v2/x/blobs/uploads/").headers["Location"]
        self.request("PUT", f"{location}&digest={digest(data)}", data)
        return {"mediaType": media_type, "digest": digest(data), "size": len(data)}

    def push(self, image, command="sleep 100000", status=0):
        """Moves the tag to a new image, and returns the reference with its digest."""
        config = {"architecture": "amd64", "os": "linux",
                  "rootfs": {"type": "layers", "diff_ids": [digest(self.layer)]},
                  "config": {"Cmd": ["/busybox", *command.split()],
                             "Env": [f"BUILD={next(NUMBERS)}", f"STATUS={status}"]}}
        manifest = json.dumps({"schemaVersion": 2, "mediaType": MANIFEST,
                               "config": self.blob(json.dumps(config).encode(), CONFIG),
                               "layers": [self.blob(self.layer, "application/vnd.oci.image.layer.v1.tar")]}).encode()
        self.request("PUT", f"/v2/x/manifests/{image.rpartition(':')[2]}", manifest, MANIFEST)
        return f"{image}@{digest(manifest)}"

    def requests(self, image):
        """Returns the method and status of each request for the tag."""
        return re.findall(rf'"(\w+) /v2/x/manifests/{image.rpartition(":")[2]} HTTP/1.1" (\d+)',
                          (self.root / "log").read_text())

    def wait_polls(self, image, count=3):
        """Returns the requests that have arrived meanwhile."""
        start = len(self.requests(image))
        wait_for(f"{count} polls", lambda: self.requests(image)[start:].count(("HEAD", "200")) >= count, LONG_S)
        return self.requests(image)[start:]

    def run(self, *argv, program=BIN / "shoal"):
        """Runs a client that is logged in."""
        done = subprocess.run([program, "-H", f"unix://{self.swarm.socket('m1')}", *map(str, argv)], text=True,
                              env={"PATH": os.environ["PATH"], "DOCKER_CONFIG": str(self.root)},
                              stdin=subprocess.DEVNULL, capture_output=True, timeout=LONG_S, check=False)
        assert done.returncode == 0, done.stderr


@contextlib.contextmanager
def serving(swarm, root, **tls):
    made = Registry(swarm, root, **tls)
    try:
        wait_for("the registry listens", lambda: dial(host(swarm, "hub"), HUB, PORT), passing=(OSError,)).close()
        yield made
    finally:
        made.process.terminate()
        made.process.wait(30)
