"""Archives of images, written and read, and what a daemon says of its images."""

import hashlib
import io
import json
import subprocess
import tarfile
import time

from enginelib import BUILD


def member(tar, name, data):
    info = tarfile.TarInfo(name)
    info.size = len(data)
    tar.addfile(info, io.BytesIO(data))


def image(name, data):
    """An archive as `docker save` makes it, with one layer that has one file."""
    layer, whole = io.BytesIO(), io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as tar:
        member(tar, "file", data)
    digest = hashlib.sha256(layer.getvalue()).hexdigest()
    config = json.dumps({"architecture": "amd64", "os": "linux", "config": {},
                         "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]}}).encode()
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    with tarfile.open(fileobj=whole, mode="w") as tar:
        member(tar, "config.json", config)
        member(tar, "layer.tar", layer.getvalue())
        member(tar, "manifest.json", json.dumps(manifest).encode())
    return whole.getvalue()


def get(daemon, path):
    api = daemon.client().api
    answer = api._get(api.base_url + path)
    assert answer.status_code == 200, answer.text
    return answer.content


def saved(daemon, *names):
    return b"".join(daemon.client().api.get_image(names[0])) if len(names) == 1 else get(
        daemon, "/images/get?" + "&".join(f"names={n}" for n in names))


def files(data):
    with tarfile.open(fileobj=io.BytesIO(data)) as tar:
        return {m.name: tar.extractfile(m).read() for m in tar if m.isfile()}


def image_id(daemon, name):
    return daemon.docker("inspect", "-f", "{{.Id}}", name)


def events(daemon, since):
    """What happened to images since then."""
    text = daemon.docker("events", "--since", f"{since:.6f}", "--until", f"{time.time():.6f}", "--filter", "type=image",
                         "--format", "{{json .}}")
    return [(e["Action"], e["Actor"]["ID"], e["Actor"]["Attributes"].get("name"))
            for e in map(json.loads, text.splitlines())]


def shoal(daemon, *args, **kwargs):
    return subprocess.run([BUILD / "bin/shoal", "-H", f"unix://{daemon.sock}", *args], capture_output=True, timeout=60,
                          check=False, **kwargs)
