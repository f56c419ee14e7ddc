"""Building images through each client, and reading what an image contains."""

import io
import json
import os
import re
import shlex
import subprocess
import tarfile
import uuid

import outside
import pytest
from enginelib import BUILD

# `shoal` and `buildx` speak BuildKit's protocol; `classic` is the docker CLI without buildx.
CLIENTS = ["shoal", "classic", pytest.param("buildx", marks=pytest.mark.peers),
           pytest.param("buildx-newest", marks=pytest.mark.peers)]
TIMEOUT_S = 300


def write_tree(directory, files):
    """Creates `files`, which maps paths to text or bytes, and returns `directory`. Scripts become executable."""
    directory.mkdir(parents=True, exist_ok=True)
    for name, content in files.items():
        path = directory / name
        data = content.encode() if isinstance(content, str) else content
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(data)
        path.chmod(0o755 if data.startswith(b"#!") else 0o644)
    return directory


def plugin_install(path, name, newest):
    """Creates the CLI plugin `path`. conda-forge's buildx reports the version 0.0.0, which Compose refuses to use."""
    program = outside.docker_plugin(name, newest)
    if name != "buildx" or not newest:
        path.symlink_to(program)
        return
    package = json.loads(next(program.parents[1].glob("conda-meta/docker-buildx-*.json")).read_text())
    quoted = shlex.quote(str(program))
    write_tree(path.parent, {path.name: f"""#!/bin/sh
[ "$1" = docker-cli-plugin-metadata ] || exec {quoted} "$@"
{quoted} "$@" | sed 's/"v0.0.0[^"]*"/"v{package["version"]}"/'
"""})


def client_environment(daemon, client):
    """Returns the environment in which `client` talks to the daemon. The buildx clients also have Compose."""
    config = daemon.root / f"config-{client}"
    plugins = config / "cli-plugins"
    plugins.mkdir(parents=True, exist_ok=True)
    if client.startswith("buildx"):
        for name in ("buildx", "compose"):
            if not (plugins / f"docker-{name}").exists():
                plugin_install(plugins / f"docker-{name}", name, client == "buildx-newest")
    return {"PATH": os.environ["PATH"], "HOME": str(daemon.root), "DOCKER_CONFIG": str(config),
            "DOCKER_HOST": f"unix://{daemon.sock}", "DOCKER_BUILDKIT": "0" if client == "classic" else "1",
            "BUILDKIT_PROGRESS": "plain", "HTTP_PROXY": "http://127.0.0.1:9", "HTTPS_PROXY": "http://127.0.0.1:9",
            "LD_LIBRARY_PATH": os.environ.get("LD_LIBRARY_PATH", "")}


def start(daemon, client, *args, env=None, **options):
    """Starts a command of the client, such as "build", and returns its Popen. Both outputs go to its stdout."""
    program = [BUILD / "bin/shoal", "-H", f"unix://{daemon.sock}"] if client == "shoal" else ["docker"]
    options = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, **options}
    return subprocess.Popen([*program, *map(str, args)], env={**client_environment(daemon, client), **(env or {})},
                            **options)


def command(daemon, client, *args, fails=False, data=None, timeout=TIMEOUT_S, **options):
    """Runs a command of the client with `data` as its input, checks whether it `fails`, and returns its output."""
    with start(daemon, client, *args, stdin=subprocess.PIPE, **options) as process:
        try:
            output = process.communicate(data, timeout)[0].decode(errors="replace")
        finally:
            process.kill()
    assert (process.returncode != 0) == fails, (args, process.returncode, output)
    return output


def build(daemon, context, *flags, client="shoal", **options):
    """Builds the directory or URL `context`, and returns the client's output. The options are command()'s."""
    return command(daemon, client, "build", *flags, context, **options)


def build_image(daemon, directory, files, *flags, **options):
    """Writes `files` to `directory`, builds it under a new name, and returns that name."""
    name = f"built-{uuid.uuid4().hex[:8]}"
    build(daemon, write_tree(directory, files), "-t", name, *flags, **options)
    return name


def cached_steps(output):
    """Returns the instructions that a plain progress display or a classic build shows as cached."""
    names = dict(re.findall(r"^#(\d+) \[[^\]]*\] (.*)$", output, re.M))
    return {*(names[number] for number in re.findall(r"^#(\d+) CACHED$", output, re.M) if number in names),
            *re.findall(r"^Step \d+/\d+ : (.*)\n ---> Using cache$", output, re.M)}


def inspect(daemon, image):
    return json.loads(daemon.docker("image", "inspect", image))[0]


def output_of(daemon, image, *argv):
    """Runs a command in the image, without a network, and returns its output."""
    return daemon.docker("run", "--rm", "--network", "none", image, *argv)


def image_files(daemon, image):
    """Maps each path of the image to its TarInfo, which has a regular file's content in `pax_headers["content"]`."""
    api = daemon.client().api
    container = api.create_container(image, ["none"])["Id"]
    try:
        with tarfile.open(fileobj=io.BytesIO(b"".join(api.export(container)))) as archive:
            members = {member.name: member for member in archive}
            for member in members.values():
                if member.isreg() or member.islnk():
                    member.pax_headers["content"] = archive.extractfile(member).read()
            return members
    finally:
        api.remove_container(container, v=True)
