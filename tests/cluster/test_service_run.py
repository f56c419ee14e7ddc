"""`shoal service run`, with a service whose task is on a worker."""

import json
import signal
import subprocess

import pytest
from deploylib import IDLE, deploy, finish, service, shoal, start, succeeds
from swarmlib import IMAGE, TOP
from tokenlib import LISTEN, Client, token
from waiting import wait_for

pytestmark = pytest.mark.swarm(1, 1, LISTEN, "--tls-swarm")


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


def jobs(swarm):
    return [s for s in swarm.get("m1", "/services") if "OneOff" in s]


def started(swarm, script):
    client = start(swarm, "service", "run", "shop_web", "sh", "-c", f"echo started; {script}")
    assert client.stdout.readline() == "started\n"
    return client, jobs(swarm)[0]


def test_the_command_has_the_settings_of_the_service(swarm):
    done = run(swarm, "echo $A $B $WHO; cat /data/file /run/secrets/password; echo bad >&2; exit 7", "-e", "B=3")
    assert (done.returncode, done.stdout, done.stderr) == (7, "1 3 shop_web\nstored\nhunter2", "bad\n")
    assert not jobs(swarm)


@pytest.mark.slow
def test_the_output_is_complete(swarm):
    done = succeeds(run(swarm, "seq 50000; printf '%040000d' 1"))
    assert done.stdout == "".join(f"{i + 1}\n" for i in range(50000)) + "1".zfill(40000)
    done = run(swarm, r"printf 'a\377\0\r\n'", text=False)
    assert done.stdout.decode() == "a\ufffd\0\r\n" and b"not UTF-8" in done.stderr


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
def test_the_task_outlives_a_killed_client(swarm):
    client, job = started(swarm, "until [ -e /data/killed ]; do sleep 0.1; done; echo finished")
    client.kill()
    finish(client)
    succeeds(run(swarm, "touch /data/killed"))
    wait_for("the job has ended", lambda: "EndedAt" in jobs(swarm)[0]["OneOff"])
    assert shoal(swarm, "service", "logs", "--raw", job["ID"]).stdout == "started\nfinished\n"
    succeeds(shoal(swarm, "service", "rm", job["ID"]))


@pytest.mark.slow
@pytest.mark.parametrize("node", ["m1", "w1"])
def test_a_daemon_crash_repeats_neither_the_task_nor_its_output(swarm, node):
    client, _ = started(swarm, f"until [ -e /data/{node} ]; do sleep 0.1; done; echo finished; exit 3")
    swarm.kill_now(node)
    swarm.wait_ended(node)
    swarm.tool("start", node)
    swarm.exec_in(swarm.wait_running("m1", "shop_web", 1)[0], "touch", f"/data/{node}")
    done = finish(client)
    assert (done.returncode, done.stdout) == (3, "finished\n"), done.stderr


@pytest.mark.slow
@pytest.mark.parametrize("args, status, text", [
    (["shop_web", "/missing"], 127, "/missing"),
    (["--timeout=1s", "shop_web", "sleep", "1000"], 125, "exceeded its timeout"),
    (["--timeout=0s", "shop_web"], 125, "positive"),
    (["--image=", "shop_web"], 125, "--image is empty"),
    (["--image=NOT VALID", "--no-resolve-image", "shop_web", "true"], 125, "Image"),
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
