"""Caches in a directory of the client, and the cache options that Shoal lacks."""

import fcntl
import hashlib
import json
import os
import re

import needs
import pytest
from buildlib import CLIENTS, build, cached_steps, command, write_tree
from enginelib import IMAGE

pytestmark = needs.ENGINE + needs.SHOAL + [pytest.mark.slow]

BUILDKIT_CLIENTS = [client for client in CLIENTS if client != "classic"]
LIMIT_CLIENT_CACHE_LOCK_MS = 10000
RANDOM = "cat /proc/sys/kernel/random/uuid"
# The tool is larger than what the daemon sends ahead of the client's acknowledgements.
TOOL, COPY = f"RUN {RANDOM} >/tool && head -c 6000000 /dev/urandom >/large", "COPY --from=tools /tool /"


def context_of(tmp_path, copy=COPY):
    return write_tree(tmp_path / "context", {
        "Dockerfile": f"FROM {IMAGE} AS tools\nENV TEST={tmp_path.name}\n{TOOL}\nFROM scratch\n{copy}\n"})


def build_anew(daemon, tmp_path, *flags, copy=COPY, **options):
    """Builds with an empty cache in the daemon. Returns the content of the resulting file, and the output."""
    command(daemon, "shoal", "builder", "prune", "-af")
    (tmp_path / "out/tool").unlink(missing_ok=True)
    output = build(daemon, context_of(tmp_path, copy), "-o", "out", *flags, cwd=tmp_path, **options)
    return (tmp_path / "out/tool").read_text(), output


def tags(directory):
    return [entry["annotations"]["org.opencontainers.image.ref.name"]
            for entry in json.loads((directory / "index.json").read_text())["manifests"]]


def blobs(directory):
    found = list(directory.glob("blobs/sha256/*"))
    assert all(hashlib.sha256(path.read_bytes()).hexdigest() == path.name for path in found)
    return found


@pytest.mark.parametrize("client", BUILDKIT_CLIENTS)
def test_a_directory_restores_the_steps_of_all_stages(daemon, tmp_path, client):
    flags = ("--cache-from", "type=local,src=my cache@1", "--cache-to", "type=local,dest=my cache@1,mode=max")
    first, output = build_anew(daemon, tmp_path, *flags, client=client)
    assert re.search("local cache .*my cache@1.* (is skipped|skipped|not found)", output), output
    for reader in (client, "shoal"):
        again, output = build_anew(daemon, tmp_path, *flags, client=reader)
        assert again == first and COPY in cached_steps(output), output
    assert build_anew(daemon, tmp_path, *flags, client=client, copy="COPY --from=tools /too? /")[0] == first
    assert tags(tmp_path / "my cache@1") == ["latest"] and blobs(tmp_path / "my cache@1")


def test_tags_are_separate_and_a_reset_removes_only_unused_blobs(daemon, tmp_path):
    kept, _ = build_anew(daemon, tmp_path, "--cache-to", "type=local,dest=cache,tag=kept")
    assert "is skipped" in build_anew(daemon, tmp_path, "--cache-from", "type=local,src=cache",
                                      "--cache-to", "type=local,dest=cache")[1]
    before = blobs(tmp_path / "cache")
    latest, _ = build_anew(daemon, tmp_path, "--cache-to", "type=local,dest=cache,reset=true")
    assert len(blobs(tmp_path / "cache")) == len(before) and tags(tmp_path / "cache") == ["kept", "latest"]
    assert build_anew(daemon, tmp_path, "--cache-from", "type=local,src=cache,tag=kept")[0] == kept
    assert build_anew(daemon, tmp_path, "--cache-from", "type=local,src=cache")[0] == latest


@pytest.mark.parametrize("damage", ["index", "manifest", "layer", "missing"])
def test_a_damaged_directory_is_a_miss_and_is_written_again(daemon, tmp_path, damage):
    flags = ("--cache-from", "type=local,src=cache", "--cache-to", "type=local,dest=cache")
    first, _ = build_anew(daemon, tmp_path, *flags)
    for path in blobs(tmp_path / "cache"):
        data = path.read_bytes()
        if data.startswith(b"{") == (damage == "manifest") and damage != "index":
            path.unlink()
            if damage != "missing":
                path.write_bytes(data[:-1] + b"?")
    if damage == "index":
        (tmp_path / "cache/index.json").write_text("{")
    second, output = build_anew(daemon, tmp_path, *flags)
    assert second != first and ("is skipped" if damage == "index" else "cannot read blob") in output
    assert build_anew(daemon, tmp_path, *flags)[0] == second


def test_a_failed_export_fails_the_build_unless_that_is_ignored(daemon, tmp_path):
    context = write_tree(tmp_path, {"Dockerfile": "FROM scratch\nCOPY file /\n", "file": ""})
    to = f"type=local,dest={tmp_path}/file/cache"
    assert "cannot write the cache to" in build(daemon, context, "--cache-to", to, fails=True)
    assert "cannot write the cache to" in build(daemon, context, "--cache-to", to + ",ignore-error=true")


def test_a_locked_index_is_not_awaited_forever(daemon, tmp_path):
    """This takes LIMIT_CLIENT_CACHE_LOCK_MS."""
    context = write_tree(tmp_path, {"Dockerfile": "FROM scratch\nCOPY Dockerfile /\n", "cache/index.json.lock": ""})
    with open(tmp_path / "cache/index.json.lock", "rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert "cannot update" in build(daemon, context, "--cache-to", f"type=local,dest={tmp_path}/cache", fails=True)
    assert sorted(os.listdir(tmp_path / "cache")) == ["blobs", "index.json.lock"]


@pytest.mark.parametrize("client", BUILDKIT_CLIENTS)
def test_unsupported_caches_and_attributes_give_warnings(daemon, tmp_path, client):
    context = write_tree(tmp_path, {"Dockerfile": "FROM scratch\nCOPY Dockerfile /\n"})
    caches = {"gha": ",url=http://127.0.0.1:9/,token=s3cret", "azblob": ",name=x", "other": "",
              "s3": ",region=x,bucket=x,access_key_id=x,secret_access_key=s3cret,session_token=x"}
    flags = [f"--cache-{way}=type={kind}{attrs}" for kind, attrs in caches.items() for way in ("from", "to")]
    output = build(daemon, context, "-t", "warned", *flags, "--cache-to=type=inline,mode=max", client=client,
                   env={"AWS_EC2_METADATA_DISABLED": "true"})  # buildx must not look for credentials
    for kind in caches:
        for way in ("imported", "exported"):
            assert f'"{kind}" is not supported, so this cache is not {way}' in output
    assert "an inline cache cannot have mode=max" in output and "preparing layers for inline cache" in output
    assert "s3cret" not in output
