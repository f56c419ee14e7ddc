"""RUN steps: their container, mounts and networks, and how they end when something goes wrong."""

import contextlib
import io
import json
import os
import re
import shutil
import signal
import struct
import subprocess
import tarfile
import time
import uuid
from pathlib import Path

import cgrouplib
import needs
import outside
import pytest
from buildlib import build, build_image, output_of, start, write_tree
from enginelib import IMAGE, TOP, kill
from registrylib import host_in_memory
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.slow]
FROM = f"FROM {IMAGE}\n"
LIMIT_BUILD_MOUNTS = 256
LIMIT_BUILD_PIDS = 16384
LIMIT_BUILD_PIDS_PART = 8
LIMIT_BUILD_SECRET_ENV = 1 << 20
LIMIT_BUILD_SPARE_INODES = 64


def run(daemon, directory, dockerfile, *flags, files=None, **options):
    """Builds a Dockerfile that starts from the test image, and returns the client's output."""
    return build(daemon, write_tree(directory, {"Dockerfile": FROM + dockerfile, **(files or {})}), *flags, **options)


def image_of(daemon, directory, dockerfile, *flags, files=None, **options):
    return build_image(daemon, directory, {"Dockerfile": FROM + dockerfile, **(files or {})}, *flags, **options)


def top_layer(daemon, image):
    """Maps the paths in the image's last layer to their TarInfo."""
    with tarfile.open(fileobj=io.BytesIO(b"".join(daemon.client().api.get_image(image)))) as saved:
        layer = json.load(saved.extractfile("manifest.json"))[0]["Layers"][-1]
        with tarfile.open(fileobj=saved.extractfile(layer)) as archive:
            return {member.name: member for member in archive}


def unique():
    return uuid.uuid4().hex


@contextlib.contextmanager
def running_step(daemon, directory, *flags, options="", script="sleep 1000 & sleep 1000", client="shoal", **more):
    """Yields the client of a build whose step has begun its script."""
    write_tree(directory, {"Dockerfile": f"{FROM}RUN {options} echo be''gun {unique()}; {script}\n"})
    with start(daemon, client, "build", *flags, directory, **more) as process:
        try:
            assert any(b"begun" in line for line in process.stdout)
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def host_with_image(root, size, **settings):
    """Yields another daemon, which has the test image on a small disk of its own."""
    with host_in_memory(root, size, **settings) as host:
        subprocess.run([TOP / "deploy/mkimage", IMAGE, root / "image.tar"], check=True)
        host.docker("load", "-i", str(root / "image.tar"))
        yield host


def step_cgroups(daemon):
    return cgrouplib.find(f"{daemon.cgroup}/*")


def leaks(daemon):
    links = subprocess.run(["nsenter", f"--net=/proc/{daemon.host.pid}/ns/net", "ip", "-o", "link", "show", "type",
                            "veth"], capture_output=True, text=True, check=True).stdout.splitlines()
    mounts = [line for line in Path("/proc/mounts").read_text().splitlines() if f"{daemon.root}/exec/build" in line]
    addresses = json.loads(daemon.docker("network", "inspect", "bridge"))[0]["Containers"]
    return [*step_cgroups(daemon), *daemon.root.glob("exec/build/*"), *links, *mounts, *addresses]


def assert_clean(daemon):
    wait_for("nothing is left of the step", lambda: not leaks(daemon), show=lambda: leaks(daemon))


# ---- The container ----

def test_a_step_is_confined_and_looks_like_buildkit(daemon, tmp_path):
    output = run(daemon, tmp_path, "RUN hostname; env; grep -E 'Seccomp:|CapEff' /proc/self/status; "
                                   "hostname -i >/dev/null; touch /etc/hosts || echo read''-only\n")
    for expected in ("buildkitsandbox", "HOME=/root", "Seccomp:\t2", "00000000a80425fb", "read-only"):
        assert expected in output
    assert "HOSTNAME" not in output


def test_a_classic_step_has_the_files_of_a_container(daemon, tmp_path):
    image = image_of(daemon, tmp_path, "RUN echo 10.1.2.3 x >>/etc/hosts && "
                                       "[ $(cat /etc/hostname) = $HOSTNAME ] && touch /done\n", client="classic")
    assert set(top_layer(daemon, image)) == {"done"}


def test_a_step_is_not_a_container_and_has_no_events(daemon, tmp_path):
    since = f"{time.time():.6f}"
    with running_step(daemon, tmp_path):
        assert daemon.docker("ps", "-aq") == ""
        daemon.docker("network", "inspect", "bridge")
    assert_clean(daemon)
    image = image_of(daemon, tmp_path, "LABEL a=b\nRUN true\n")
    events = daemon.docker("events", "--since", since, "--until", f"{time.time():.6f}", "--format",
                           "{{.Type}} {{.Action}} {{.Actor.Attributes.name}} {{.Actor.Attributes.a}}").splitlines()
    assert f"image tag {image}:latest b" in events
    assert all(event.startswith("image ") for event in events)


def test_the_user_comes_from_the_image(daemon, tmp_path):
    output = run(daemon, tmp_path, "RUN echo app:x:7:8::/srv:/bin/sh >>/etc/passwd\n"
                                   "RUN echo extra:x:9:app,root >>/etc/group\n"
                                   "RUN echo root=$(id -G)\n"
                                   "USER app\nRUN echo $(id -u):$(id -g):$(id -G):$HOME\n"
                                   "USER ghost\nRUN true\n", fails=True)
    assert "7:8:8 9:/srv" in output and "root=0 9" in output
    assert "did not complete successfully: " in output
    assert "unable to find user ghost: no matching entries in passwd file" in output


def test_a_missing_working_directory_is_created_for_the_user(daemon, tmp_path):
    image = image_of(daemon, tmp_path, "WORKDIR /a/b\nRUN rm -r /a\n"
                                       "USER nobody\nRUN --mount=type=tmpfs,target=m true\n")
    assert {name: member.uid for name, member in top_layer(daemon, image).items()} == {"a": 65534, "a/b": 65534}


@pytest.mark.parametrize("step, message", [
    ('RUN echo "a" && exit 3',
     r'process "/bin/sh -c echo \"a\" && exit 3" did not complete successfully: exit code: 3'),
    (f"RUN exit 4 {'long ' * 500}", '..." did not complete successfully: exit code: 4'),
    ('RUN ["absent"]', 'exit code: 127: exec: "absent": executable file not found in $PATH'),
    ("RUN --network=host true", "network.host is not allowed"),
    ("RUN --security=insecure true", "security.insecure is not allowed"),
    ("RUN --mount=type=secret,id=key,required true", "secret key: not found"),
    ("RUN --mount=type=ssh,required true", 'no SSH key "default" forwarded from the client'),
    ("RUN --mount=source=absent,target=/m true", 'absent": not found'),
], ids=lambda text: text[:24])
def test_failures_are_explained(daemon, tmp_path, step, message):
    assert message in run(daemon, tmp_path, step + "\n", fails=True)


def test_a_script_in_a_here_document_is_executed(daemon, tmp_path):
    image = image_of(daemon, tmp_path, 'RUN <<EOF\n#!/bin/awk -f\nBEGIN { print "awk" >"/out" }\nEOF\n')
    assert set(top_layer(daemon, image)) == {"out"}


def test_limits_apply(daemon, tmp_path):
    output = run(daemon, tmp_path, "RUN echo files=$(ulimit -n)/$(ulimit -Hn); grep /dev/shm /proc/mounts\n",
                 "--ulimit", "nofile=100:200", "--shm-size", "3m")
    assert "files=100/200" in output and "size=3072k" in output


def test_resource_options_reach_the_cgroup(daemon, tmp_path):
    parent = f"{daemon.cgroup}/steps"
    cpu = str(min(os.sched_getaffinity(0)))
    with running_step(daemon, tmp_path, "--cgroup-parent", parent, "--memory", "64m", "--cpu-shares", "512",
                      "--cpu-period", "50000", "--cpu-quota", "40000", "--cpuset-cpus", cpu, client="classic"):
        group = f"{parent}/{cgrouplib.find(parent + '/*')[0].name}"
        settings = [cgrouplib.read(group, name) for name in ("memory", "period", "quota", "cpus", "shares")]
    wait_for("the step has ended", lambda: not cgrouplib.find(parent + "/*"))
    cgrouplib.remove(parent)
    assert settings == [str(64 << 20), "50000", "40000", cpu, *cgrouplib.shares_shown(512)]


def test_common_changes_to_lower_layers(daemon, tmp_path):
    image = image_of(daemon, tmp_path, "RUN mkdir -p /old/sub && echo kept >/old/sub/f\n"
                                       "RUN mv /old /new && chmod 700 / && chown 5 /\n"
                                       "USER nobody\nRUN cat /new/sub/f >/dev/stdout && echo >/dev/stderr\n")
    assert output_of(daemon, image, "sh", "-c", "stat -c %u:%a /; cat /new/sub/f; ls -d /old 2>&-; true") \
        == "0:755\nkept"


@pytest.mark.parametrize("command, message", [("mknod /etc/passwd c 1 3", "Permission denied"),
                                              ("mkfifo /etc/passwd", "not a regular file")], ids=["device", "fifo"])
def test_the_daemon_opens_no_device_and_waits_for_no_fifo(daemon, tmp_path, command, message):
    """No device cgroup confines the daemon, and merely opening some devices has an effect."""
    assert message in run(daemon, tmp_path, f"RUN rm /etc/passwd && {command}\nCOPY --chown=nobody Dockerfile /\n",
                          fails=True, timeout=60)


def test_an_insecure_step_is_privileged(daemon, tmp_path):
    run(daemon, tmp_path, "RUN --security=insecure mount -t tmpfs none /tmp\n", "--allow", "security.insecure")


@pytest.mark.parametrize("settings, denied", [
    ({"build-deny": ["network.host"]}, {"network.host"}),
    ({"builder": {"entitlements": {"network-host": True, "security-insecure": False}}}, {"security.insecure"}),
    ({"builder": {"Entitlements": {"network-host": False}}, "build-deny": ["security.insecure"]},
     {"network.host", "security.insecure"}),
], ids=["own", "dockerd", "both"])
def test_the_daemon_can_deny_entitlements(tmp_path, settings, denied):
    with host_with_image(tmp_path, "64m", **settings) as host:
        for entitlement, option, flags in (("network.host", "--network=host", ()),
                                           ("network.host", "", ("--network", "host")),
                                           ("security.insecure", "--security=insecure", ())):
            output = run(host, tmp_path / "context", f"RUN {option} echo {unique()}\n", "--allow", entitlement, *flags,
                         fails=entitlement in denied)
            assert (f"{entitlement} is not allowed by the daemon" in output) == (entitlement in denied)


def test_a_foreign_program_without_an_emulator_is_explained(daemon, tmp_path):
    header = b"\x7fELF\x02\x02\x01" + bytes(9) + struct.pack(">HHI", 2, 22, 1) + bytes(104)
    if Path("/proc/sys/fs/binfmt_misc/qemu-s390x").exists():
        pytest.skip("this host emulates s390x")
    write_tree(tmp_path, {"Dockerfile": 'FROM scratch\nCOPY --chmod=755 program /\nRUN ["/program"]\n',
                          "program": header})
    output = build(daemon, tmp_path, "--platform", "linux/s390x", fails=True)
    assert "this host has no emulator for linux/s390x" in output


# ---- Mounts ----

def test_mount_points_stay_out_of_the_layer(daemon, tmp_path):
    base = image_of(daemon, tmp_path, "RUN mkdir -m 750 /real && chown 5:6 /real && ln -s /real /link && "
                                      "echo x >/real/old && touch -d @1000 /real /etc\n")
    mounts = ("--mount=type=cache,target=/link/deep/cache --mount=type=tmpfs,target=/new/tmp "
              "--mount=source=Dockerfile,target=/etc/file --mount=type=secret,id=s")
    script = "echo y >>/real/old && chown 1 /link/deep /new"
    image = build_image(daemon, tmp_path, {"Dockerfile": f"FROM {base}\nRUN {mounts} {script}\n"},
                        "--secret", "id=s,env=HOME")
    layer = top_layer(daemon, image)
    assert set(layer) == {"real", "real/old"}
    assert (layer["real"].mtime, layer["real"].mode, layer["real"].uid, layer["real"].gid) == (1000, 0o750, 5, 6)


def test_a_step_on_scratch_adds_only_its_own_files(daemon, tmp_path):
    image = image_of(daemon, tmp_path, f"FROM scratch\nRUN --mount=from={IMAGE},source=/bin,target=/bin echo >/only\n")
    assert set(top_layer(daemon, image)) == {"only"}


def test_bind_mounts(daemon, tmp_path):
    image = image_of(daemon, tmp_path, f"""
RUN mkdir /d && echo stage >/d/f && ln -s /d /link && ln -s ../../../etc/passwd /d/up
{FROM}
RUN --mount=target=/c --mount=from=0,source=/link/f,target=/f --mount=from=0,source=/d/up,target=/p \\
    cat /c/file /f >/out && ! touch /c/new /f && cmp /p /etc/passwd
RUN --mount=target=/c,rw --mount=from=0,source=/d/f,target=/f,rw \\
    echo changed | tee /f /c/new >/c/file && cat /f /c/file >>/out
RUN --mount=target=/c --mount=from=0,source=/d,target=/d cat /c/file /d/f >>/out && [ ! -e /c/new ]
""", files={"file": "context\n"})
    assert output_of(daemon, image, "cat", "/out").split() == ["context", "stage", "changed", "changed", "context",
                                                               "stage"]


def test_the_number_of_mounts_is_limited(daemon, tmp_path):
    def step(n):
        return "RUN " + "".join(f"--mount=type=tmpfs,target=/m/{i} " for i in range(n)) + "true\n"

    output = run(daemon, tmp_path, step(LIMIT_BUILD_MOUNTS) + step(LIMIT_BUILD_MOUNTS + 1), fails=True)
    assert f"RUN has {LIMIT_BUILD_MOUNTS + 1} mounts" in output


def test_a_tmpfs_has_its_size_and_can_hold_programs(daemon, tmp_path):
    run(daemon, tmp_path, "USER nobody\nRUN --mount=type=tmpfs,target=/new,size=4m cd /new && "
                          "cp /bin/busybox . && ./busybox true && ! head -c 5000000 /dev/zero >big\n")


def test_a_cache_persists_until_a_build_without_the_cache(daemon, tmp_path):
    step = f"RUN --mount=type=cache,id={unique()},target=/c echo {{}} >>/c/log; echo log=$(cat /c/log)\n"
    assert "log=1 2\n" in run(daemon, tmp_path, step.format(1) + step.format(2))
    assert "log=1 2 3\n" in run(daemon, tmp_path, step.format(3))
    assert "log=4 5\n" in run(daemon, tmp_path, step.format(4) + step.format(5), "--no-cache")


def test_a_new_cache_has_its_owner_mode_and_first_content(daemon, tmp_path):
    output = run(daemon, tmp_path, f"RUN mkdir /seed && echo first >/seed/f\n{FROM}"
                                   f"RUN --mount=type=cache,id={unique()},target=/c,uid=5,gid=6,mode=0710 "
                                   f"--mount=type=cache,id={unique()},target=/s,from=0,source=/seed "
                                   "echo $(stat -c %u:%g:%a /c) $(cat /s/f)\n")
    assert "5:6:710 first" in output


def test_a_cache_takes_the_owner_and_mode_that_are_not_given_from_its_source(daemon, tmp_path):
    mount = f"--mount=type=cache,id={unique()},from=0,source="
    output = run(daemon, tmp_path, f"RUN mkdir -m 750 /a /b && chown 7:8 /a /b\n{FROM}USER 7\n"
                                   f"RUN {mount}/a,target=/a {mount}/b,target=/b {mount}/a,target=/c,gid=9,mode=0711 "
                                   "touch /a/new && echo $(stat -c %u:%g:%a /a /c) b=$(ls /b).\n")
    assert "7:8:750 7:9:711 b=." in output


def test_the_source_of_a_cache_without_from_is_a_path_in_it(daemon, tmp_path):
    mount = f"--mount=type=cache,id={unique()},uid=7,target=/c"
    output = run(daemon, tmp_path, f"""USER 7
        RUN {mount} mkdir /c/a && echo text >/c/a/file && ln -s /a /c/link
        RUN {mount},source=a touch /c/written
        RUN {mount},source=new/dir touch /c/created
        RUN {mount},source=link,ro ! touch /c/refused && echo link=$(ls /c)
        RUN {mount},source=a/file echo file=$(cat /c)
        RUN {mount} echo all=$(find /c -type f | sort)""")
    assert "link=file written\n" in output and "file=text\n" in output
    assert "all=/c/a/file /c/a/written /c/new/dir/created\n" in output


def test_stages_run_in_parallel_and_share_a_cache(daemon, tmp_path):
    meet = f"RUN --mount=type=cache,id={unique()},target=/c touch /c/{{}} /done; " \
           "until [ -e /c/{} ]; do sleep .01; done\n"
    run(daemon, tmp_path, meet.format("a", "b") + FROM + meet.format("b", "a") + "COPY --from=0 /done /other\n",
        timeout=60)


def test_locked_caches_exclude_each_other_in_any_order(daemon, tmp_path):
    key = unique()

    def stage(n, order):
        mounts = " ".join(f"--mount=type=cache,id={key}{c},target=/{c}{i},sharing=locked" for i, c in enumerate(order))
        return f"RUN {mounts} mkdir /{order[0]}0/held && sleep .05 && rmdir /{order[0]}0/held && touch /{n}\n{FROM}"

    run(daemon, tmp_path, "".join(stage(n, order) for n, order in enumerate(["ab", "ba", "aba", "bab"]))
        + "".join(f"COPY --from={n} /{n} /\n" for n in range(4)), timeout=60)


def test_a_private_cache_is_not_shared_while_it_is_in_use(daemon, tmp_path):
    mount = f"--mount=type=cache,id={unique()},target=/c,sharing=private"
    with running_step(daemon, tmp_path / "first", options=mount + " touch /c/first;"):
        run(daemon, tmp_path / "second", f"RUN {mount} [ ! -e /c/first ]\n")


def files_with(text, *roots):
    """Returns the files below `roots` that contain `text`, except on other file systems."""
    return subprocess.run(["find", *roots, "-xdev", "-type", "f", "-exec", "grep", "-lF", text, "{}", "+"],
                          capture_output=True, text=True, check=False).stdout.split()


def test_secrets_reach_the_step_and_nothing_else(daemon, tmp_path):
    secret = unique()
    flags, options = ("--secret", "id=key,env=VALUE"), {"env": {"VALUE": secret}}
    mounts = "--mount=type=secret,id=key,uid=5,mode=0440 --mount=type=secret,id=key,env=KEY"
    with running_step(daemon, tmp_path, *flags, options=mounts, **options):
        assert not files_with(secret, daemon.root)
    image = image_of(daemon, tmp_path, f"ENV KEY=plain\nRUN {mounts} --mount=type=secret,id=absent "
                     "[ $KEY = $(cat /run/secrets/key) ] && ! touch /run/secrets/key && "
                     "echo ${#KEY} $(stat -c %u:%a /run/secrets/*) >/out\n", *flags, **options)
    assert output_of(daemon, image, "cat", "/out") == "32 5:440"
    assert set(top_layer(daemon, image)) == {"out"}
    assert secret not in daemon.docker("history", "--no-trunc", image) + daemon.docker("inspect", image)
    assert_clean(daemon)
    assert not files_with(secret, daemon.root)


@pytest.mark.parametrize("value, message", [(b"a\0b", "has a NUL byte"),
                                            (b"x" * (LIMIT_BUILD_SECRET_ENV // 3), "exceed 1024 KiB")],
                         ids=["binary", "large"])
def test_some_secrets_cannot_be_variables(daemon, tmp_path, value, message):
    (tmp_path / "value").write_bytes(value)
    mounts = " ".join(f"--mount=type=secret,id=s,env={name}" for name in "ABC")
    assert message in run(daemon, tmp_path / "context", f"RUN {mounts} true\n", "--secret",
                          f"id=s,src={tmp_path}/value", fails=True)


def test_the_ssh_agent_is_forwarded(daemon, tmp_path):
    if not (ssh_add := shutil.which("ssh-add")):
        pytest.skip("needs openssh-client")
    daemon.docker("import", outside.root_archive(tmp_path / "ssh.tar", [ssh_add]), "with-ssh")
    write_tree(tmp_path / "context", {
        "Dockerfile": "FROM with-ssh\nUSER nobody\nRUN --mount=type=ssh,uid=65534 ssh-add -l || echo $SSH_AUTH_SOCK\n"})
    with subprocess.Popen(["ssh-agent", "-D", "-a", tmp_path / "agent"], stdout=subprocess.PIPE) as agent:
        try:
            agent.stdout.readline()
            output = build(daemon, tmp_path / "context", "--ssh", f"default={tmp_path}/agent")
        finally:
            agent.terminate()
    assert "The agent has no identities" in output and "/run/buildkit/ssh_agent.0" in output


# ---- Networks ----

def test_network_modes(daemon, tmp_path):
    show = "echo {}=$(ls /sys/class/net).\n"
    output = run(daemon, tmp_path, "RUN " + show.format("default") + "RUN --network=none " + show.format("none")
                 + "RUN --network=host readlink /proc/self/ns/net\nRUN grep extra /etc/hosts\n",
                 "--allow", "network.host", "--add-host", "extra:10.9.8.7")
    assert re.search(r"default=.*eth0", output) and not re.search(r"none=.*eth0", output)
    assert os.readlink(f"/proc/{daemon.host.pid}/ns/net") in output
    assert "10.9.8.7\textra" in output


def test_a_named_network_and_that_of_a_container(daemon, tmp_path, name):
    daemon.docker("network", "create", name)
    daemon.docker("run", "-d", "--name", name, "--network", name, IMAGE, "httpd", "-f", "-h", "/etc")
    for network, server in ((name, name), (f"container:{name}", "127.0.0.1")):
        run(daemon, tmp_path, f"RUN until wget -qO- http://{server}/group; do sleep .05; done\n", "--network", network,
            client="classic", timeout=60)
    daemon.docker("rm", "-f", name)
    daemon.docker("network", "rm", name)
    assert f"network {name} not found" in run(daemon, tmp_path, f"RUN echo {name}\n", "--network", name,
                                              client="classic", fails=True)


@pytest.mark.destructive
def test_an_attachable_overlay(daemon, swarm, tmp_path, name):
    daemon.docker("network", "create", "-d", "overlay", "--attachable", name)
    daemon.docker("run", "-d", "--name", name, "--network", name, IMAGE, "httpd", "-f", "-h", "/etc")
    run(daemon, tmp_path, f"RUN until wget -qO- http://{name}/group; do sleep .05; done\n" * 2, "--network", name,
        client="classic", timeout=60)


# ---- Faults ----

def test_background_processes_end_with_the_step(daemon, tmp_path):
    run(daemon, tmp_path, "RUN setsid sleep 1000 & sleep 1000 & true\n", timeout=60)
    assert not step_cgroups(daemon)


def test_output_waits_for_a_slow_client(daemon, tmp_path):
    with running_step(daemon, tmp_path, script="yes $(seq -s '' 400) | head -n 2000; echo en''ded") as client:
        rest = client.stdout.read()
        assert client.wait() == 0
    assert rest.count(b"399400\n") == 2000 and b"ended" in rest


def test_a_step_is_killed_when_its_client_leaves(daemon, tmp_path):
    with running_step(daemon, tmp_path, script="trap '' TERM; yes"):
        pass
    assert_clean(daemon)


def test_running_out_of_memory_is_reported(daemon, tmp_path):
    output = run(daemon, tmp_path, "RUN head -c 200000000 /dev/zero | tail\n", "--memory", "16m",
                 "--memory-swap", "16m", client="classic", fails=True)
    assert "ran out of memory" in output and "non-zero code: 137" in output


def test_a_step_has_a_share_of_the_pids(daemon, tmp_path):
    host = min(int(Path("/proc/sys/kernel", name).read_text()) for name in ("pid_max", "threads-max"))
    output = run(daemon, tmp_path, f"RUN echo limit=$(cat {cgrouplib.file('/', 'pids')})\n")
    assert f"limit={min(host // LIMIT_BUILD_PIDS_PART, LIMIT_BUILD_PIDS)}\n" in output


def test_a_fork_loop_is_killed(daemon, tmp_path):
    """The test lowers the step's limit, which spares the host thousands of processes."""
    loop = "until [ $(cat {}) = 50 ]; do sleep .01; done; while :; do sh -c 'while :; do sleep 1000 & done'; done"
    script = "(" + loop.format(cgrouplib.file("/", "pids")) + ") & exec sleep 1000"
    with running_step(daemon, tmp_path, script=script) as client:
        cgrouplib.file(f"{daemon.cgroup}/{step_cgroups(daemon)[0].name}", "pids").write_text("50")
        assert b"the step reached its limit of" in client.communicate(timeout=60)[0]
    assert_clean(daemon)


@pytest.mark.parametrize("client, script", [
    ("shoal", "cat /dev/zero >/big"),
    ("shoal", f"mkdir /many && cd /many && seq $(($(stat -fc %d /) - {LIMIT_BUILD_SPARE_INODES // 2})) | xargs touch"),
    ("classic", "head -c 70000000 /dev/zero >>/etc/hosts"),
], ids=["bytes", "inodes", "hosts"])
def test_a_step_that_fills_the_disk_is_killed(tmp_path, client, script):
    with host_with_image(tmp_path, "64m,nr_inodes=2000") as host:
        output = run(host, tmp_path / "context", f"RUN {script}; sleep 1000\n", client=client, fails=True, timeout=60)
        assert "the disk of the data root is full" in output
        run(host, tmp_path / "context", "RUN head -c 20000000 /dev/urandom >/fits\n")


def step_shim(daemon):
    return int(next(daemon.root.glob("exec/build/*/shim.pid")).read_text())


def test_a_step_fails_if_its_shim_dies(daemon, tmp_path):
    with running_step(daemon, tmp_path) as client:
        os.kill(step_shim(daemon), signal.SIGKILL)
        assert b"lost the connection to the step's shim" in client.communicate(timeout=60)[0]
    assert_clean(daemon)


def test_a_step_ends_even_if_its_shim_hangs(daemon, tmp_path):
    """It takes LIMIT_BUILD_SHIM_MS."""
    with running_step(daemon, tmp_path):
        shim = step_shim(daemon)
        os.kill(shim, signal.SIGSTOP)
    try:
        wait_for("the step is given up", lambda: not list(daemon.root.glob("exec/build/*")), 180)
    finally:
        os.kill(shim, signal.SIGCONT)
    assert_clean(daemon)


@pytest.mark.parametrize("end", ["stopped", "killed", "killed with the shim"])
def test_a_step_does_not_outlive_the_daemon(daemon, tmp_path, end):
    with running_step(daemon, tmp_path, "--secret", "id=s,env=HOME",
                      options="--mount=target=/c,rw --mount=type=secret,id=s") as client:
        if end == "killed with the shim":
            daemon.process.send_signal(signal.SIGSTOP)
            os.kill(step_shim(daemon), signal.SIGKILL)
        if end == "stopped":
            daemon.stop()
            assert not list(daemon.root.glob("exec/build/*"))
        else:
            kill(daemon)
        assert client.wait(60) != 0
    if end != "killed with the shim":
        wait_for("the step has ended", lambda: not step_cgroups(daemon))
    daemon.start()
    assert_clean(daemon)
    run(daemon, tmp_path, f"RUN echo {unique()}\n")
