"""Devices through the Container Device Interface, and --gpus, with specifications that the tests write."""

import json

import needs
import pytest
from enginelib import IMAGE, docker_sdk

pytestmark = needs.ENGINE + [pytest.mark.docker_cli(26)]

# In the style of nvidia-ctk. /dev/zero and /dev/full stand in for the GPUs.
NVIDIA = """\
---
cdiVersion: 0.7.0
kind: nvidia.com/gpu
containerEdits:
  env: [NVIDIA_VISIBLE_DEVICES=void]
  deviceNodes:
  - {path: /dev/nvidiactl, hostPath: /dev/null}
devices:
- name: "0"
  containerEdits:
    deviceNodes:
    - &first {path: /dev/nvidia0, hostPath: /dev/zero}
- name: 1
  containerEdits:
    additionalGids: [0, 44]
    deviceNodes:
    - &second {path: /dev/nvidia1, type: c, major: 1, minor: 7, fileMode: 0660, gid: 44}
- name: all
  containerEdits:
    deviceNodes: [*first, *second]
"""


@pytest.fixture(scope="module", autouse=True)
def configured(daemon):
    (daemon.root / "daemon.json").write_text(json.dumps({"cdi-spec-dirs": [str(daemon.root / d) for d in "ab"]}))
    daemon.stop()
    daemon.start()


@pytest.fixture(name="write")
def specifications(daemon):
    """Writes a specification: a text, or the edits of the device test.org/thing=one."""
    written = []

    def write(content, path="a/thing.json"):
        if isinstance(content, dict):
            content = json.dumps({"cdiVersion": "0.7.0", "kind": "test.org/thing",
                                  "devices": [{"name": "one", "containerEdits": content}]})
        written.append(daemon.root / path)
        written[-1].parent.mkdir(exist_ok=True)
        written[-1].write_text(content)

    yield write
    for path in written:
        path.unlink(missing_ok=True)


def run(daemon, script, *flags):
    flags = flags or ["--device", "test.org/thing=one"]
    result = daemon.run("run", "--rm", "--network", "none", *flags, IMAGE, "sh", "-c", script)
    return (result.stdout + result.stderr).strip()


def test_edits_are_applied(daemon, write, tmp_path):
    (tmp_path / "library").write_text("driver")
    write({"env": ["A=device", "B=device"], "additionalGids": [77],
           "deviceNodes": [{"path": "/dev/sub/thing", "hostPath": "/dev/zero", "uid": 5, "fileMode": 0o640},
                           {"path": "/dev/closed", "type": "c", "major": 1, "minor": 11, "permissions": "none"},
                           {"path": "/dev/open", "type": "c", "major": 10, "minor": 200},
                           {"path": "/dev/pipe", "type": "p"}],
           "mounts": [{"hostPath": str(tmp_path / "library"), "containerPath": "/lib/thing.so",
                       "options": ["ro", "nosuid", "bind"]}]})
    script = ("echo $A $B; id -G; stat -c '%t:%T %a %u' /dev/sub/thing; stat -c %F /dev/pipe; cat /lib/thing.so; echo; "
              "for d in open closed; do (: </dev/$d) 2>&1 | grep -c 'not permitted'; done")
    assert run(daemon, script, "--device", "test.org/thing=one", "-e", "A=user", "--tmpfs", "/lib").splitlines() == [
        "device device", "0 77", "1:5 640 5", "fifo", "driver", "0", "1"]


def test_hooks_get_the_state_and_can_find_the_root(daemon, write, tmp_path, name):
    hook = tmp_path / "hook"
    hook.write_text(f"""#!/usr/bin/python3
import json, os, sys
state = json.load(sys.stdin)
root = json.load(open(state["bundle"] + "/config.json"))["root"]["path"]
if sys.argv[1] == "createContainer":
    open(root + "/from-hook", "w").write(os.environ["GIVEN"])
print(sys.argv[1], state["id"], state["status"], file=open("{tmp_path}/calls", "a"))
""")
    hook.chmod(0o755)
    stages = {"prestart": "creating", "createRuntime": "creating", "createContainer": "creating",
              "poststart": "running", "poststop": "stopped"}
    write({"hooks": [*({"hookName": s, "path": str(hook), "args": ["hook", s], "env": ["GIVEN=yes"]} for s in stages),
                     {"hookName": "startContainer", "path": "/bin/touch", "args": ["touch", "/inside"]}]})
    ident = daemon.docker("run", "-d", "--name", name, "--device", "test.org/thing=one", IMAGE, "sleep", "1000")
    assert daemon.docker("exec", name, "cat", "/from-hook", "/inside") == "yes"
    daemon.docker("kill", name)
    daemon.docker("wait", name)
    assert (tmp_path / "calls").read_text().splitlines() == [f"{s} {ident} {status}" for s, status in stages.items()]


def test_a_failing_hook_fails_the_start(daemon, write):
    hook = {"hookName": "createContainer", "path": "/bin/sh", "args": ["sh", "-c", "echo no driver; exit 3"]}
    write({"hooks": [hook]})
    assert "exited with status 3: no driver" in run(daemon, "true")


def test_the_later_directory_wins_and_a_conflict_is_refused(daemon, write):
    write({"env": ["A=first"]})
    write("{", "a/broken.json")
    assert run(daemon, "echo $A") == "first"
    write({"env": ["A=rival"]}, "a/rival.json")
    assert "define it; remove one" in run(daemon, "echo $A")
    write({"env": ["A=second"]}, "b/thing.json")
    assert run(daemon, "echo $A") == "second"


@pytest.mark.parametrize("flag, devices", [
    ("all", "0 1"), ("1", "0"), ("2", "0 1"), ("device=1", "1"), ('"device=all,0"', "0 1"),
    ('driver=nvidia,"capabilities=compute,utility"', "0"),
])
def test_gpus_are_cdi_devices(daemon, write, flag, devices):
    write(NVIDIA, "a/nvidia.yaml")
    shown = run(daemon, "cd /dev; echo $NVIDIA_VISIBLE_DEVICES nvidia*", "--gpus", flag)
    assert shown.split() == ["void", *(f"nvidia{n}" for n in devices.split()), "nvidiactl"]


def test_yaml_numbers_and_another_vendor(daemon, write):
    write(NVIDIA.replace("nvidia.com", "amd.com"), "a/amd.yaml")
    assert run(daemon, "stat -c '%t:%T %a %g' /dev/nvidia1; id -G", "-u", "7:7", "--gpus", "2") == "1:7 660 44\n7 44"
    assert 'could not select device driver "nvidia"' in run(daemon, "true", "--gpus", "driver=nvidia")


THING = {"Driver": "cdi", "DeviceIDs": ["test.org/thing=one"]}
GPU = {"Capabilities": [["gpu"]]}
ALIASES = "a0: &a0 [x, x]\n" + "".join(f"a{n + 1}: &a{n + 1} [{f'*a{n}, ' * 10}]\n" for n in range(6))


@pytest.mark.parametrize("content, request_, status, text", [
    ({}, {**GPU, "Count": -1}, 400, 'could not select device driver "" with capabilities: [[gpu]]'),
    (NVIDIA, {"Capabilities": [["gpu", "tpu"]]}, 400, "with capabilities: [[gpu tpu]]"),
    (NVIDIA, {**GPU, "Count": 3}, 400, "unresolvable CDI devices nvidia.com/gpu=2"),
    (NVIDIA, {**GPU, "Count": 1025}, 400, "at most 1024 GPUs"),  # LIMIT_GPU_COUNT
    (NVIDIA, {**GPU, "Count": 1, "DeviceIDs": ["0"]}, 400, "both Count and DeviceIDs"),
    ({}, {**THING, "Options": {"a": "b"}}, 501, "DeviceRequests.Options"),
    ({"intelRdt": {"closID": "a"}}, THING, 501, "intelRdt"),
    ({"netDevices": [{"name": "a"}]}, THING, 501, "netDevices"),
    ({"env": ["A"]}, THING, 400, "invalid environment variable"),
    ({"additionalGids": ["a"]}, THING, 400, "list of group IDs"),
    ({"hooks": [{"hookName": "later", "path": "/a"}]}, THING, 400, "invalid hook name"),
    ({"deviceNodes": [{"path": "/dev/missing"}]}, THING, 400, "cannot find the device /dev/missing"),
    ({"deviceNodes": [{"path": "/dev/null", "type": "b"}]}, THING, 400, "expected type"),
    ({"mounts": [{"hostPath": "/a"}]}, THING, 400, "containerPath"),
    ("a: [", THING, 400, "thing.yaml was skipped: line 2"),
    ("a: &a [*a]", THING, 400, "16 levels"),  # LIMIT_CDI_DEPTH
    (ALIASES, THING, 400, "200000 values"),  # LIMIT_CDI_VALUES
    ("#" * (4 << 20) + "\n", THING, 400, "larger than 4 MiB"),  # LIMIT_CDI_FILE
], ids=lambda value: value[:30] if isinstance(value, str) else "")
def test_bad_requests_and_specifications_are_refused(daemon, write, content, request_, status, text):
    write(content, "a/thing.yaml")
    with pytest.raises(docker_sdk.errors.APIError) as caught:
        daemon.client().api.create_container(IMAGE, host_config={"DeviceRequests": [request_]})
    assert caught.value.status_code == status and text in caught.value.explanation


def test_a_missing_program_gives_127_with_hooks(daemon, write, name):
    write({"hooks": [{"hookName": "createRuntime", "path": "/bin/true"}]})
    assert daemon.run("run", "--name", name, "--device", "test.org/thing=one", IMAGE, "no-such").returncode == 127
    assert daemon.docker("inspect", "-f", "{{.State.ExitCode}}", name) == "127"


def test_info_lists_each_device_once(daemon, write):
    assert "DiscoveredDevices" not in daemon.client(version="1.50").api.info()
    write({}, "a/thing.json")
    write({}, "b/thing.json")
    write("{", "b/broken.json")
    listed = daemon.client(version="1.50").api.info()["DiscoveredDevices"]
    assert listed == [{"Source": "cdi", "ID": "test.org/thing=one"}]
    assert "DiscoveredDevices" not in daemon.client(version="1.49").api.info()
