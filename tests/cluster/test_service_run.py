"""`shoal service run`, with a service whose task is on a worker."""

import fcntl
import json
import os
import random
import re
import shlex
import signal
import struct
import subprocess
import termios

import pytest
from deploylib import IDLE, deploy, finish, service, shoal, succeeds
from swarmlib import BIN, IMAGE, TOP
from tokenlib import LISTEN, Client, token
from waiting import wait_for

pytestmark = pytest.mark.swarm(1, 1, LISTEN, "--tls-swarm")
HANGS_UP = ("env", "--default-signal=HUP")  # The tests themselves may run under nohup.


@pytest.fixture(scope="module", autouse=True)
def shop(shared_swarm):
    secret = shared_swarm.base / "password"
    secret.write_text("hunter2")
    web = service(f"echo stored >/data/file; httpd; {IDLE}", {"monitor": "100ms"},
                  {"placement": {"constraints": ["node.role==worker"]}, "labels": {"traefik.enable": "true"}},
                  environment={"A": "1", "B": "2", "WHO": "{{.Service.Name}}"}, secrets=["password"], hostname="front",
                  volumes=["data:/data"], labels={"traefik.enable": "true"}, logging={"driver": "none"}, tty=True)
    succeeds(deploy(shared_swarm, "shop", {"web": web}, secrets={"password": {"file": str(secret)}},
                    volumes={"data": {"name": "shop_{{.Service.Name}}-{{.Task.Slot}}"}}))


def run(swarm, script, *flags, name="shop_web", text=True):
    return shoal(swarm, "service", "run", *flags, name, "sh", "-c", script, text=text)


def command(swarm, *flags):
    return [str(BIN / "shoal"), "-H", f"unix://{swarm.socket('m1')}", "service", "run", *flags, "shop_web"]


def in_shell(swarm, script, **how):
    """Runs a shell script in which `run` is `shoal service run shop_web`."""
    return subprocess.run(["sh", "-c", f'run() {{ {shlex.join(command(swarm))} "$@"; }}; {script}'],
                          capture_output=True, timeout=180, check=False, cwd=swarm.base, **how)


def jobs(swarm):
    return [s for s in swarm.get("m1", "/services") if "OneOff" in s]


def started(swarm, script, stdin=subprocess.DEVNULL, first=":"):
    client = subprocess.Popen([*command(swarm), "sh", "-c", f"{first}; echo started; {script}"], text=True,
                              stdin=stdin, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert client.stdout.readline() == "started\n"
    return client, jobs(swarm)[0]


def crash(swarm, node, mark):
    """Kills and restarts a daemon, and then creates the file `mark` in the service's volume."""
    swarm.kill_now(node)
    swarm.wait_ended(node)
    swarm.tool("start", node)
    swarm.exec_in(swarm.wait_running("m1", "shop_web", 1)[0], "touch", f"/data/{mark}")


def test_the_command_has_the_settings_of_the_service(swarm):
    done = run(swarm, "echo $A $B $WHO; cat /data/file /run/secrets/password; echo bad >&2; exit 7", "-e", "B=3")
    assert (done.returncode, done.stdout, done.stderr) == (7, "1 3 shop_web\nstored\nhunter2", "bad\n")
    assert not jobs(swarm)


@pytest.mark.slow
@pytest.mark.parametrize("script", ["run cat <dump", "cat dump | run cat", "run cat <dump | (sleep 3; cat)"])
def test_binary_input_and_output_arrive_unchanged(swarm, script):
    dump = random.Random(1).randbytes(8_000_001)
    (swarm.base / "dump").write_bytes(dump)
    done = in_shell(swarm, script)
    assert (done.returncode, done.stderr) == (0, b"") and done.stdout == dump


@pytest.mark.slow
@pytest.mark.parametrize("loop", ["cat list | while read -r x; do run echo $x; done",
                                  "while read -r x; do run echo $x; done <list"])
def test_a_command_that_reads_no_input_leaves_it_to_the_script(swarm, loop):
    (swarm.base / "list").write_text("a\nb\nc\n")
    done = in_shell(swarm, loop)
    assert (done.returncode, done.stdout) == (0, b"a\nb\nc\n"), done.stderr


@pytest.mark.slow
def test_input_is_consumed_once_and_its_failure_is_reported(swarm):
    assert in_shell(swarm, "run cat; echo then; cat", input=b"a\n").stdout == b"a\nthen\n"
    assert in_shell(swarm, "run cat", input=b"").returncode == 0
    unread = subprocess.run([*command(swarm, "-i=false"), "cat"], input=b"a", capture_output=True, check=True)
    assert unread.stdout == b""
    done = in_shell(swarm, "run cat <.")
    assert done.returncode == 125 and b"cannot read the standard input" in done.stderr and not jobs(swarm)
    done = in_shell(swarm, "run seq 100000 >/dev/full", input=b"")
    assert done.returncode == 125 and b"cannot write the container's output" in done.stderr


@pytest.mark.slow
def test_a_failed_output_stops_the_task(swarm):
    done = in_shell(swarm, "{ run yes; echo status $? >&2; } | head -1", stdin=subprocess.DEVNULL)
    assert done.stdout == b"y\n" and b"stopping the task" in done.stderr and done.stderr.endswith(b"status 125\n")
    assert not jobs(swarm)


@pytest.mark.slow
def test_a_failed_output_does_not_end_the_input_early(swarm):
    (swarm.base / "dump").write_bytes(bytes(100_000))
    done = in_shell(swarm, "run sh -c 'echo restoring; cat >/dev/null; touch /data/restored' <dump >/dev/full")
    assert done.returncode == 125 and b"stopping the task" in done.stderr, done.stderr
    succeeds(run(swarm, "test ! -e /data/restored"))


@pytest.mark.slow
def test_an_open_pipe_without_data_does_not_delay_the_end(swarm):
    with subprocess.Popen([*command(swarm), "echo", "ran"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as client:
        assert (client.wait(180), client.stdout.read()) == (0, b"ran\n")


@pytest.mark.slow
def test_a_terminal_has_its_size_and_its_command_ends_with_the_client(swarm):
    def shell(script):
        return subprocess.Popen([*command(swarm, "-it"), "sh", "-c", script], stdin=terminal, stdout=terminal)

    master, terminal = os.openpty()
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("4H", 31, 97, 0, 0))
    with open(master, "r+b", buffering=0) as screen, open(terminal, "rb"):
        client = shell("stty size; read code; exit $code")
        assert screen.readline().strip() == b"31 97"
        screen.write(b"9\r")
        assert (screen.readline().strip(), client.wait(180)) == (b"9", 9)
        client = shell("echo ready; sleep 9999")
        assert screen.readline().strip() == b"ready"
        client.kill()
        client.wait()
        wait_for("the job has ended", lambda: "EndedAt" in jobs(swarm)[0]["OneOff"])
    succeeds(shoal(swarm, "service", "rm", jobs(swarm)[0]["ID"]))


@pytest.mark.slow
def test_a_detached_command_has_a_log(swarm):
    job = succeeds(run(swarm, "echo kept", "--detach")).stdout.strip()
    wait_for("the job has ended", lambda: "EndedAt" in jobs(swarm)[0]["OneOff"])
    assert shoal(swarm, "service", "logs", "--raw", job).stdout == "kept\n"
    succeeds(shoal(swarm, "service", "rm", job))


@pytest.mark.slow
def test_a_command_does_not_run_without_its_client(swarm):
    job = swarm.ask("m1", "POST", "/services/shop_web/run/attached", {"Command": ["touch", "/data/ran"]})["ID"]
    wait_for("the job has ended", lambda: "EndedAt" in jobs(swarm)[0]["OneOff"], 150)
    assert "no client attached within 60 seconds" in swarm.tasks("m1", job, False)[0]["Status"]["Err"]
    succeeds(shoal(swarm, "service", "rm", job))
    succeeds(run(swarm, "test ! -e /data/ran"))


@pytest.mark.slow
def test_the_task_gets_no_traffic_and_stops_at_an_interrupt(swarm):
    client, job = started(swarm, IDLE)
    assert "traefik" not in json.dumps(job) and not job["Endpoint"].get("Ports")
    address = {name: swarm.tasks("m1", name, False)[0]["NetworksAttachments"][0]["Addresses"][0].split("/")[0]
               for name in ("shop_web", job["ID"])}
    found = run(swarm, "for n in web tasks.web tasks.shop_web front; do nslookup -type=a $n.; done").stdout.split()
    assert address["shop_web"] in found and address[job["ID"]] not in found
    assert "one-off job" in shoal(swarm, "service", "update", "--force", job["ID"]).stderr
    client.send_signal(signal.SIGINT)
    assert finish(client).returncode == 130
    assert not jobs(swarm) and not swarm.held("w1", job["Spec"]["Name"])


@pytest.mark.slow
def test_the_task_outlives_a_killed_client_and_logs_nothing(swarm):
    client, job = started(swarm, "until [ -e /data/killed ]; do sleep 0.1; done; echo finished")
    client.kill()
    finish(client)
    succeeds(run(swarm, "touch /data/killed"))
    wait_for("the job has ended", lambda: "EndedAt" in jobs(swarm)[0]["OneOff"])
    assert swarm.tasks("m1", job["ID"], False)[0]["Status"]["State"] == "complete"
    assert succeeds(shoal(swarm, "service", "logs", "--raw", job["ID"])).stdout == ""
    succeeds(shoal(swarm, "service", "rm", job["ID"]))


@pytest.mark.slow
@pytest.mark.parametrize("node", ["m1", "w1"])
def test_a_daemon_crash_fails_the_client_but_not_the_command(swarm, node):
    with open(__file__, "rb") as unread:
        client, _ = started(swarm, f"until [ -e /data/{node} ]; do sleep 0.1; done; echo finished", unread)
    crash(swarm, node, node)
    done = finish(client)
    assert (done.returncode, done.stdout) == (125, ""), done.stderr
    assert "exited with status 0, but its output is incomplete" in done.stderr


@pytest.mark.slow
@pytest.mark.parametrize("node, first", [("m1", "head -c 5000"), ("w1", "head -c 5000"), ("w1", ":")])
def test_a_daemon_crash_stops_a_command_that_reads_incomplete_input(swarm, tmp_path, node, first):
    mark = tmp_path.name
    (tmp_path / "dump").write_bytes(bytes(50_000_000))
    script = f"until [ -e /data/{mark} ]; do sleep 0.1; done; cat >/dev/null; touch /data/{mark}.restored"
    with open(tmp_path / "dump", "rb") as dump:
        client, _ = started(swarm, script, dump, f"{first} >/dev/null")
    crash(swarm, node, mark)
    done = finish(client)
    succeeds(run(swarm, f"test ! -e /data/{mark}.restored"))
    assert done.returncode == 125 and re.search("its streams ha(ve|d) failed", done.stderr), done.stderr
    assert not jobs(swarm)


def importing(swarm, mark, wrapper=HANGS_UP):
    """Starts a pipeline whose command has read a part of its input. Returns the writer and the client."""
    writer = subprocess.Popen([*HANGS_UP, "sh", "-c", "echo started; exec sleep 999"], stdout=subprocess.PIPE,
                              process_group=0)
    with writer.stdout:
        client = subprocess.Popen([*wrapper, *command(swarm), "sh", "-c", f"cat && touch /data/{mark}"], text=True,
                                  stdin=writer.stdout, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                  process_group=writer.pid)
    assert client.stdout.readline() == "started\n"
    return writer, client


@pytest.mark.slow
@pytest.mark.parametrize("cause, status", [("m1", 125), ("w1", 125), ("hangup", 129), ("kill", -signal.SIGKILL)])
def test_an_interruption_is_not_the_end_of_the_input(swarm, cause, status):
    writer, client = importing(swarm, f"imported-{cause}")
    with writer:
        try:
            if cause == "hangup":
                for _ in range(2):  # from the shell, and from the kernel
                    os.killpg(writer.pid, signal.SIGHUP)
            elif cause == "kill":
                client.kill()
                wait_for("the job has ended", lambda: "EndedAt" in jobs(swarm)[0]["OneOff"])
                succeeds(shoal(swarm, "service", "rm", jobs(swarm)[0]["ID"]))
            else:
                swarm.tool("stop", cause)
                swarm.tool("start", cause)
            done = finish(client)
        finally:
            writer.kill()
    assert done.returncode == status and not jobs(swarm), done.stderr
    assert done.stderr.count("may still be running") <= 1 and "see its logs" not in done.stderr
    succeeds(run(swarm, f"test ! -e /data/imported-{cause}"))


@pytest.mark.slow
def test_nohup_keeps_the_task_running(swarm):
    writer, client = importing(swarm, "nohup", ["nohup"])
    with writer:
        client.send_signal(signal.SIGHUP)
        writer.kill()
    succeeds(finish(client))


@pytest.mark.slow
@pytest.mark.parametrize("script, runs, warnings", [
    ("$run -d shop_web true <list", 0, 0),
    ("$run -d -i=false shop_web true <list", 1, 0),
    ("$run -d shop_web true </dev/null", 1, 0),
    ("$run -d shop_web true", 1, 1),
    ("while read -r x; do $run -d shop_web true; done", 2, 1),
    ("while read -r x; do $run -d shop_web true; done <list", 2, 1),
])
def test_a_detached_command_reports_unused_input(swarm, script, runs, warnings):
    (swarm.base / "list").write_text("a\nb\n")
    done = in_shell(swarm, script.replace("$run", shlex.join(command(swarm)[:-1])), input=b"a\nb\n")
    created = [job["ID"] for job in jobs(swarm)]
    if created:
        succeeds(shoal(swarm, "service", "rm", *created))
    assert (len(created), done.stderr.count(b"warning: the standard input has data")) == (runs, warnings)
    assert (done.returncode, b"cannot read the file" in done.stderr) == ((0, False) if runs else (125, True))


@pytest.mark.slow
@pytest.mark.parametrize("args, status, text", [
    (["shop_web", "/missing"], 127, "/missing"),
    (["--timeout=1s", "shop_web", "sleep", "1000"], 125, "exceeded its timeout"),
    (["--timeout=0s", "shop_web"], 125, "positive"),
    (["--image=", "shop_web"], 125, "--image is empty"),
    (["--image=NOT VALID", "--no-resolve-image", "shop_web", "true"], 125, "Image"),
    (["-d", "-i", "shop_web"], 125, "--detach cannot be combined"),
    (["-it", "shop_web"], 125, "not a TTY"),
    (["absent"], 125, "not found"),
])
def test_a_failure_names_its_cause(swarm, args, status, text):
    done = shoal(swarm, "service", "run", *args)
    assert done.returncode == status and text in done.stderr, done
    assert not jobs(swarm)


@pytest.mark.slow
def test_the_pinned_image_runs_unless_one_is_named(swarm):
    def build(version):
        tar = swarm.base / f"{version}.tar"
        subprocess.run([TOP / "deploy/mkimage", "app:latest", tar, "sh", "-c", f"echo {version}; $STAY"], check=True)
        swarm.tool("load", str(tar))

    build("old")
    app = service(image="app:latest", environment={"STAY": "sleep 999"})
    del app["command"]
    succeeds(deploy(swarm, "pin", {"app": app}))
    build("new")
    assert shoal(swarm, "service", "run", "-e", "STAY=", "pin_app").stdout == "old\n"
    assert shoal(swarm, "service", "run", "-e", "STAY=", "--image=app:latest", "pin_app").stdout == "new\n"


@pytest.mark.slow
def test_a_token_runs_only_what_it_could_deploy(swarm):
    succeeds(deploy(swarm, "own", {"plain": service(), "bound": service(volumes=[f"{swarm.base}:/host:ro"])}))
    ci = Client(swarm, token(swarm, "ci", "deploy", Stacks=["own"], Grants=[f"image={IMAGE.split(':')[0]}"]))
    for name, body, status in [("shop_web", {}, 404), ("own_bound", {}, 403), ("own_plain", {"Image": "other:1"}, 403),
                               ("own_plain", {"Timeout": -1}, 400), ("own_plain", {"Args": ["true"]}, 201)]:
        assert ci.ask("m1", "POST", f"/services/{name}/run", body)[0] == status, (name, body)
    (job,) = jobs(swarm)
    succeeds(deploy(swarm, "own", {"plain": service()}, "--prune"))
    assert ci.ask("m1", "DELETE", f"/services/{job['ID']}")[0] == 200


@pytest.mark.slow
def test_only_the_token_that_created_a_job_attaches_to_it(swarm):
    def waiting(job):
        return wait_for("the task waits", lambda: [t["ID"] for t in swarm.tasks("m1", job, False)
                                                   if t["Status"]["State"] == "starting"])[0]

    succeeds(deploy(swarm, "team", {"app": service()}))
    image = f"image={IMAGE.split(':')[0]}"
    own = Client(swarm, token(swarm, "own", "deploy", Stacks=["team"], Grants=[image]))
    other = Client(swarm, token(swarm, "other", "deploy", Stacks=["team"], Grants=[image, "exec"]))
    path, body = "/services/team_app/run/attached", {"Command": ["echo", "ran"]}
    created = [json.loads(own.ask("m1", "POST", path, body).body)["ID"], swarm.ask("m1", "POST", path, body)["ID"]]
    task, admins = map(waiting, created)
    for client, target, config in (other, task, {}), (own, admins, {}), (own, task, {"Cmd": ["sh"]}):
        assert client.ask("m1", "POST", f"/tasks/{target}/exec", config).status == 403
    assert own.ask("m1", "POST", "/tasks/team_app.1/exec", {}).status == 403
    made = json.loads(own.ask("m1", "POST", f"/tasks/{task}/exec", {}).body)["Id"]
    with own.stream("m1", "POST", f"/exec/{made}/start", {}, Connection="Upgrade", Upgrade="tcp") as sock:
        assert sock.makefile("rb").read() == b"\1\0\0\0\0\0\0\4ran\n\1" + bytes(7)
    succeeds(shoal(swarm, "service", "rm", *created))
