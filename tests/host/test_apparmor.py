"""AppArmor profiles. tests/vm/test_host_tests.py runs this file on a kernel with AppArmor."""

import contextlib
import os
import shutil
import subprocess
from pathlib import Path

import needs
import pytest
from enginelib import IMAGE, Daemon, docker_sdk
from waiting import wait_for

pytestmark = needs.ENGINE

PARSER = shutil.which("apparmor_parser", path=os.environ["PATH"] + ":/usr/sbin:/sbin")
ENABLED = bool(PARSER) and Path("/sys/kernel/security/apparmor/profiles").exists() and "container" not in os.environ
with_apparmor = pytest.mark.skipif(not ENABLED, reason="this host has no AppArmor")
LABEL = "cat /proc/self/attr/apparmor/current"


def start(daemon, script, **host):
    api = daemon.client().api
    ident = api.create_container(IMAGE, ["sh", "-c", script], host_config={"NetworkMode": "none", **host})["Id"]
    api.start(ident)
    return ident


def output(daemon, script, **host):
    api, ident = daemon.client().api, start(daemon, script, **host)
    api.wait(ident)
    return api.logs(ident, stderr=False).decode().strip()


def test_info_and_inspect_report_the_profile(daemon):
    api = daemon.client().api
    assert ("name=apparmor" in api.info()["SecurityOptions"]) == ENABLED
    for host, profile in ({}, "docker-default"), ({"Privileged": True}, "unconfined"), \
            ({"SecurityOpt": ["apparmor=unconfined"]}, "unconfined"):
        ident = start(daemon, LABEL, **host)
        api.wait(ident)
        assert api.inspect_container(ident)["AppArmorProfile"] == (profile if ENABLED else "")
        assert not ENABLED or api.logs(ident).decode().split()[0] == profile


def test_a_profile_that_is_not_loaded_is_refused(daemon):
    with pytest.raises(docker_sdk.errors.APIError) as caught:
        start(daemon, "true", SecurityOpt=["apparmor=missing"])
    assert ("missing is not loaded" if ENABLED else "apparmor=missing is not supported") in caught.value.explanation


def test_each_start_replaces_a_loaded_default_profile(tmp_path):
    """The daemon sees a mock of the kernel's files, and a parser that records its input."""
    loaded, parser = tmp_path / "loaded", tmp_path / "apparmor_parser"
    parser.write_text(f'#!/bin/sh\n(echo "$1"; cat) >{loaded}.new && mv {loaded}.new {loaded}\n')
    parser.chmod(0o755)
    mock = """mount -t tmpfs none /sys/module; mount -t tmpfs none /sys/kernel
        mkdir -p /sys/module/apparmor/parameters /sys/kernel/security/apparmor
        echo Y >/sys/module/apparmor/parameters/enabled
        echo 'docker-default (enforce)' >/sys/kernel/security/apparmor/profiles
        exec env -u container PATH="$0:$PATH" "$@" """
    (tmp_path / "daemon.json").write_text("{}")
    with contextlib.closing(Daemon(tmp_path)) as own:
        own.wrapper = ["unshare", "--mount", "sh", "-ec", mock, tmp_path]
        for _ in range(2):
            own.start()
            wait_for("the profile is loaded", loaded.exists)
            assert {"--replace", "  deny network alg,", "  deny network vsock,"} <= set(loaded.read_text().splitlines())
            own.stop()
            loaded.rename(tmp_path / "profile")


@with_apparmor
def test_the_default_profile_protects_the_host(daemon):
    # Opening a file for writing changes nothing, and shows what the profile permits.
    script = ("mount -t tmpfs none /tmp && echo mount; for f in sys/kernel/shmmax sys/kernel/hostname "
              "sys/fs/mqueue/msg_max sysrq-trigger self/oom_score_adj; do (: >>/proc/$f) && echo $f; done")
    host = {"CapAdd": ["SYS_ADMIN"], "MaskedPaths": [], "ReadonlyPaths": []}
    assert output(daemon, script, **host).split() == ["sys/kernel/shmmax", "self/oom_score_adj"]
    assert len(output(daemon, script, SecurityOpt=["apparmor=unconfined"], **host).split()) == 6


@with_apparmor
def test_execs_are_confined_and_signals_arrive(daemon):
    api = daemon.client().api
    ident = start(daemon, "sleep 1000", Init=True, SecurityOpt=["no-new-privileges"])
    script = LABEL + "; sleep 1000 & kill $! && readlink /proc/1/exe"
    shown = api.exec_start(api.exec_create(ident, ["sh", "-c", script])).decode()
    assert shown.splitlines() == ["docker-default (enforce)", "/sbin/docker-init"]
    api.stop(ident, timeout=50)
    assert api.wait(ident)["StatusCode"] == 143


@with_apparmor
def test_a_custom_profile(daemon, name):
    text = f"profile {name} flags=(attach_disconnected) {{ file, signal, deny /tmp/closed w, }}"
    subprocess.run([PARSER, "--replace", "--skip-cache"], input=text, text=True, check=True, timeout=60)
    try:
        assert output(daemon, "touch /tmp/open /tmp/closed; ls /tmp", SecurityOpt=[f"apparmor={name}"]) == "open"
    finally:
        subprocess.run([PARSER, "--remove"], input=text, text=True, check=True, timeout=60)
