"""The daemon's settings userns-remap and userns-pool, and hosts without user namespaces."""

import json
import re
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import needs
import pytest
from buildlib import client_environment, write_tree
from enginelib import BUILD, IMAGE, SHOALD, docker_sdk, kill
from usernslib import AUTO, IDS, SUPPORTED, host_root, inside, refusal, running, sh, sleeper, with_etc
from waiting import wait_for

pytestmark = [*needs.ENGINE, SUPPORTED, pytest.mark.slow]

FILE_BYTES = 4 << 20  # LIMIT_SUBORDINATE_FILE
ETC = {"passwd": "ann:x:4321:4321::/:/bin/sh\n", "group": "staff:x:50:\n",
       "subuid": "# ranges\nann:4321:1\nbob:9:1\n4321:300000:100000\nbad:0:9\n", "subgid": "ann:500000:100000\n"}


@pytest.fixture(scope="module")
def daemon(tmp_path_factory):
    root = tmp_path_factory.mktemp("remap")
    with running(root, '{"userns-remap": "ann"}', with_etc(root, **ETC)) as made:
        yield made


def test_the_users_ranges_are_the_default(daemon, tmp_path):
    assert "name=userns" in daemon.client().info()["SecurityOptions"]
    assert sh(daemon, "touch /b/f; cat /proc/self/uid_map /proc/self/gid_map", "-v", f"{tmp_path}/new:/b") == (
        "0 4321 1 1 300000 100000 0 500000 100000".split())
    assert (tmp_path / "new/f").stat().st_uid == 4321
    assert sh(daemon, "id -u", "-u", "70000") == ["70000"]
    assert host_root(daemon, sleeper(daemon, AUTO)) > 1 << 30


def test_only_the_request_can_opt_out(daemon):
    assert "--userns=host" in refusal(daemon, "run", "--privileged", IMAGE, "true")
    assert host_root(daemon, sleeper(daemon, "--privileged", "--userns=host")) == 0
    labelled = sleeper(daemon, "--label=shoal.userns=host")
    assert host_root(daemon, labelled) == 0
    daemon.docker("commit", labelled, "labelled")
    assert sh(daemon, "cat /proc/self/uid_map", image="labelled")[1] == "4321"


@pytest.fixture
def agent(tmp_path_factory):
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path_factory.mktemp("ssh") / "agent"))
        listener.listen()
        yield listener.getsockname()


@pytest.mark.parametrize("network", ["default", "host"])
@pytest.mark.parametrize("client", ["shoal", "classic"])
def test_build_steps_are_remapped_and_their_layers_are_not(daemon, tmp_path, agent, client, network):
    text = f"FROM {IMAGE} AS a\nRUN grep 4321 /proc/self/uid_map && touch /f && chown 7:8 /f && rm /bin/vi\n"
    program, options = "docker", []
    if client == "shoal":
        program, options = BUILD / "bin/shoal", [f"--secret=id=s,src={tmp_path}/key", f"--ssh=default={agent}"]
        text += ("FROM a\nRUN --mount=type=cache,target=/c --mount=type=secret,id=s --mount=type=ssh --mount=target=/x "
                 "--mount=type=cache,id=/c,source=part,target=/p "
                 "--mount=from=a,target=/a,rw touch /c/f /a/g /p/f && test -O /c/part/f && "
                 "test $(stat -c %u /run/secrets/s $SSH_AUTH_SOCK /x/key /etc/hosts /a/f | tr -d '\\n') = 00007\n")
    write_tree(tmp_path, {"Dockerfile": text, "key": "secret"})
    subprocess.run([program, "-H", f"unix://{daemon.sock}", "build", "--no-cache", f"--network={network}", *options,
                    "-t", "built", tmp_path], env=client_environment(daemon, client), check=True, timeout=60)
    assert sh(daemon, "stat -c %u:%g /f /bin; test ! -e /bin/vi", "--userns=host", image="built") == ["7:8", "0:0"]


def validate(root, flag, **files):
    (root / "daemon.json").write_text("{}")
    return subprocess.run([*with_etc(root, **{**ETC, **files}), SHOALD, "--validate", "--config-file",
                           root / "daemon.json", flag], capture_output=True, text=True, check=False)


def test_the_settings_are_validated(tmp_path):
    for value in ("default", "ann", "ann:staff", "4321", "4321:50", "ann:50", "4321:staff", ""):
        assert validate(tmp_path, f"--userns-remap={value}").returncode == 0, value
    for value, text in {"bob": "subgid has no range", "bad": "includes ID 0", "ann:none": "no group none",
                        "a:b:c": "USER:GROUP", ":50": "USER:GROUP"}.items():
        assert text in validate(tmp_path, f"--userns-remap={value}").stderr
    assert "another user" in validate(tmp_path, "--userns-remap=default", subuid=f"bob:{1 << 30}:1").stderr
    assert "cannot read" in validate(tmp_path, "--userns-remap=ann", subuid="#" * (FILE_BYTES + 1)).stderr
    for value in ("0:65536", "1000:65536", "100000:65535", "4294901760:65536", "100000", "100000:-1"):
        assert "START:COUNT" in validate(tmp_path, f"--userns-pool={value}").stderr


def test_the_pool_skips_foreign_ranges_and_reuses_released_ones(tmp_path):
    start = 1 << 30  # the first range is that of userns-remap, and bob has an ID in the second
    config = json.dumps({"userns-pool": f"{start}:{4 * IDS}", "userns-remap": "default"})
    etc = with_etc(tmp_path, subuid=f"shoal:{start}:{4 * IDS}\n", subgid=f"bob:{start + IDS + 9}:1\n")
    with running(tmp_path, config, etc) as daemon:
        assert host_root(daemon, sleeper(daemon)) == start
        first, second = sleeper(daemon, AUTO), sleeper(daemon, AUTO)
        released = host_root(daemon, first)
        assert {released, host_root(daemon, second)} == {start + 2 * IDS, start + 3 * IDS}
        guest = sleeper(daemon, f"--network=container:{first}")
        daemon.docker("rm", "-f", first)
        daemon.docker("stop", second)
        kill(daemon)
        daemon.start()
        assert "all 4 ranges of userns-pool" in refusal(daemon, "create", AUTO, IMAGE)
        daemon.docker("rm", "-f", guest)
        assert host_root(daemon, sleeper(daemon, AUTO)) == released


def mounting(options, directory):
    return ["unshare", "--mount", "sh", "-ec", f'mkdir -p "$0"; mount {options} "$0" "$0"; exec "$@"', directory]


def test_layers_may_be_on_several_mounts(tmp_path):
    with running(tmp_path, wrapper=mounting("--bind", tmp_path / "data/init-layer")) as daemon:
        assert sh(daemon, "touch /bin/f; stat -c %u /bin/f /bin/busybox", AUTO) == ["0", "0"]


def test_a_ulimit_may_exceed_that_of_the_daemon(tmp_path):
    with running(tmp_path, wrapper=["prlimit", "--sigpending=500"]) as daemon:
        # Where root lacks CAP_SYS_RESOURCE, no container can exceed it.
        limit = "400" if daemon.run("run", "--ulimit=sigpending=600", IMAGE, "true").returncode else "600"
        assert inside(daemon, sleeper(daemon, AUTO, f"--ulimit=sigpending={limit}"), "ulimit -i") == [limit]


def test_a_host_without_support_refuses_containers_and_gets_no_tasks(tmp_path):
    with running(tmp_path, wrapper=mounting("-t ramfs", tmp_path / "data/containers")) as daemon:
        assert "a data root that supports ID-mapped mounts" in refusal(daemon, "create", AUTO, IMAGE)
        daemon.docker("swarm", "init", "--advertise-addr", "127.0.0.1")
        for mode in ("replicated", "global"):
            daemon.docker("service", "create", "-d", "--no-resolve-image", "--container-label=shoal.userns=auto",
                          f"--mode={mode}", f"--name={mode}", IMAGE)
        wait_for("the reasons", lambda: daemon.docker("service", "ps", "--no-trunc", "replicated", "global").count(
            "user namespaces not supported on 1 node") == 2)
        daemon.docker("swarm", "leave", "--force")


def test_the_host_check_reports_support(daemon, tmp_path):
    def level(root, *flags, wrapper=()):
        done = subprocess.run([*wrapper, SHOALD, "--check", "--config-file", tmp_path / "daemon.json", "--data-root",
                               root, *flags], capture_output=True, text=True, check=False, timeout=60)
        return re.search(r"^(\w+) +user namespaces", done.stdout, re.M)[1]

    (tmp_path / "daemon.json").write_text("{}")
    sleeper(daemon)
    assert level(daemon.root / "data") == level(daemon.root / "data/not/yet") == "ok"
    ramfs = mounting("-t ramfs", tmp_path / "data")
    assert level(tmp_path / "data", wrapper=ramfs) == "warning"
    assert level(tmp_path / "data", "--userns-remap=default", wrapper=ramfs) == "error"


def test_external_runtimes_and_hooks_are_refused(tmp_path):
    (tmp_path / "cdi").mkdir()
    (tmp_path / "cdi/thing.json").write_text(json.dumps({"cdiVersion": "0.7.0", "kind": "test.org/thing", "devices": [
        {"name": "one", "containerEdits": {"hooks": [{"hookName": "createRuntime", "path": "/bin/true"}]}}]}))
    config = {"cdi-spec-dirs": [str(tmp_path / "cdi")], "runtimes": {"other": {"path": "/bin/true"}}}
    with running(tmp_path, json.dumps(config)) as daemon:
        assert "cannot use an external runtime" in refusal(daemon, "run", AUTO, "--runtime=other", IMAGE, "true")
        api = daemon.client().api
        with pytest.raises(docker_sdk.errors.APIError, match="cannot use devices that need hooks"):
            api.start(api.create_container(IMAGE, "true", host_config={
                "UsernsMode": "auto", "DeviceRequests": [{"Driver": "cdi", "DeviceIDs": ["test.org/thing=one"]}]}))


def test_concurrent_containers_get_different_ranges(tmp_path):
    def run(_):
        return daemon.run("run", AUTO, "--network=none", IMAGE, "cat", "/proc/self/uid_map").stdout

    config = json.dumps({"userns-pool": f"{1 << 30}:{4 * IDS}"})
    with running(tmp_path, config) as daemon, ThreadPoolExecutor(8) as pool:
        refusal(daemon, "create", AUTO, "--privileged", IMAGE)  # it must release its range
        maps = list(filter(None, pool.map(run, range(8))))
        assert len(maps) == len(set(maps)) == 4
