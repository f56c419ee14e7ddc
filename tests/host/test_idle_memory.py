"""The memory of an idle daemon, and the libraries that the programs load when they start."""

import re
import ssl
import subprocess
from pathlib import Path

import needs
import pytest
import sanitizers
from enginelib import BUILD, IMAGE
from waiting import wait_for

pytestmark = needs.ENGINE

# Each library costs memory and startup time, and so do those that it links. Load a rarely used one on first use
# instead of adding it here, as base/libcurl.h does.
LIBRARIES = {
    "shoald": "bz2 c crypto isal jansson lz4 lzma m microhttpd mnl nghttp2 pcre2-8 seccomp sqlite3 ssl uv "
              "yaml-0 z zstd",
    "shoal": "c crypto jansson nghttp2 yaml-0",
}
OPENSSL_KB = 650 if ssl.OPENSSL_VERSION_INFO >= (3, 5) else 0  # what Debian 13's needs more than Debian 12's
IDLE_KB = 3750 + OPENSSL_KB  # anonymous memory; a manager has about 3,500
USED_KB = 4500 + OPENSSL_KB  # after it has run containers; about 4,050


def own_kb(daemon):
    """Adds up the anonymous memory outside the program's own mappings."""
    total, program = 0, False
    for line in Path(f"/proc/{daemon.process.pid}/smaps").read_text().splitlines():
        key, *words = line.split()
        if not key.endswith(":"):
            program = line.endswith("/shoald")
        elif key == "Anonymous:" and not program:
            total += int(words[0])
    return total


def wait_for_at_most(daemon, kb):
    if sanitizers.skips(sanitizers.MEMORY):
        return
    wait_for(f"the daemon uses at most {kb} KB", lambda: own_kb(daemon) <= kb, show=lambda: f"{own_kb(daemon)} KB")


def has_libcurl(daemon):
    return "/libcurl.so" in Path(f"/proc/{daemon.process.pid}/maps").read_text()


@pytest.mark.parametrize("program", LIBRARIES)
def test_no_further_library_is_linked(program):
    dynamic = subprocess.check_output(["readelf", "--dynamic", BUILD / "bin" / program], text=True)
    linked = set(re.findall(r"\(NEEDED\).*\[lib(.+)\.so", dynamic)) - {"asan", "ubsan", "tsan"}
    assert "c" in linked and linked - set(LIBRARIES[program].split()) == set()


@pytest.mark.fresh
def test_an_idle_manager_is_small_and_returns_what_work_has_used(swarm):
    wait_for_at_most(swarm, IDLE_KB)
    assert not has_libcurl(swarm)
    for _ in range(4):
        swarm.docker("run", "--rm", "-p", "8080:80", IMAGE, "true")
    wait_for_at_most(swarm, USED_KB)


@pytest.mark.destructive
def test_a_pull_reports_an_unusable_libcurl_and_the_next_tries_again(daemon, tmp_path, monkeypatch):
    broken = tmp_path / "libcurl.so.4"
    broken.touch()
    daemon.stop()
    with monkeypatch.context() as patch:
        patch.setenv("LD_LIBRARY_PATH", str(tmp_path))
        daemon.start()
    for command in (["pull", "127.0.0.1:9/none:1"], ["login", "-u", "a", "-p", "b", "127.0.0.1:9"]):
        assert f"cannot load libcurl: {broken}" in daemon.run(*command).stderr
    broken.unlink()
    refused = daemon.run("pull", "127.0.0.1:9/none:1")
    assert "registry 127.0.0.1:9: " in refused.stderr and has_libcurl(daemon)
