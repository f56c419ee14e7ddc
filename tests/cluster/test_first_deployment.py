"""A first deployment reports a cause while it waits, gives up only if waiting cannot help, and prints its URLs."""

import select

import pytest
from deploylib import IDLE, deploy, finish, service, shoal, start_deploy, succeeds
from proxylib import enable
from swarmlib import IMAGE
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 0), pytest.mark.usefixtures("mended")]

RETRIES = {"restart_policy": {"delay": "200ms"}}
SERVER = "httpd -p 80 -h /etc; " + IDLE


def read_until(process, text):
    """Returns what the running command has written to stderr, once that contains `text`."""
    seen = bytearray()

    def arrived():
        if select.select([process.stderr], [], [], 0)[0]:
            seen.extend(process.stderr.buffer.read1())
        return text.encode() in seen

    wait_for(text, arrived, 60, show=seen.decode)
    assert process.poll() is None
    return seen.decode()


def wait_failures(swarm, name, count):
    failed = set()

    def enough():
        failed.update(task["ID"] for task in swarm.tasks("m1", name, False) if task["Status"].get("Err"))
        return len(failed) >= count

    wait_for(f"{count} tasks of {name} have failed", enough, 60)


def test_a_crash_is_printed_once_and_the_deployment_still_succeeds(swarm, tmp_path):
    script = f"[ -e /state/up ] || {{ printf 'no \\033[1mdatabase\\n'; exit 3; }}; {IDLE}"
    process = start_deploy(swarm, "shop", {"web": service(script, deploy=RETRIES, volumes=[f"{tmp_path}:/state"])})
    early = read_until(process, "database\n")
    assert "shop_web: task " in early and "non-zero exit (3)" in early and "\033" not in early
    wait_failures(swarm, "shop_web", 5)
    (tmp_path / "up").touch()
    done = succeeds(finish(process))
    assert "database" not in done.stderr + done.stdout
    assert "\nshop_web: overall progress: 1 out of 1 tasks\n" in done.stdout


def test_a_crash_loop_without_mounts_is_not_given_up(swarm):
    process = start_deploy(swarm, "loop", {"web": service("exit 127", deploy=RETRIES, init=True)})
    wait_failures(swarm, "loop_web", 40)
    assert process.poll() is None
    assert swarm.get("m1", "/services/loop_web")["Deployment"]["State"] == "progressing"
    process.kill()
    finish(process)


def test_the_output_of_a_failing_probe_is_printed(swarm):
    web = service(SERVER, labels={"shoal.ready.http": "3000/"}, healthcheck={"interval": "200ms"})
    process = start_deploy(swarm, "probed", {"web": web})
    assert "has not passed its probe yet" in read_until(process, "3000")
    process.kill()
    finish(process)


@pytest.mark.parametrize("init", [False, True])
def test_a_missing_program_fails_without_the_deadline(swarm, init):
    done = deploy(swarm, "typo", {"web": {**service(deploy=RETRIES, init=init), "command": ["absent"]}})
    assert done.returncode == 1
    assert "typo_web: service has not converged: its command cannot be executed" in done.stderr
    assert "Check that the command or entrypoint exists" in done.stderr


def test_init_finds_a_program_in_a_relative_directory(swarm):
    web = service(init=True, working_dir="/bin", environment={"PATH": "/absent:."})
    succeeds(deploy(swarm, "relative", {"web": web}))


def test_a_program_may_appear_in_a_mount(swarm, tmp_path):
    web = {**service(deploy=RETRIES, volumes=[f"{tmp_path}:/app"]), "command": ["/app/run"]}
    process = start_deploy(swarm, "late", {"web": web})
    wait_failures(swarm, "late_web", 40)
    (tmp_path / "new").write_text(f"#!/bin/sh\n{IDLE}")
    (tmp_path / "new").chmod(0o755)
    (tmp_path / "new").rename(tmp_path / "run")
    succeeds(finish(process))


def test_a_success_prints_the_urls_on_stderr(swarm):
    labels = {"shoal.http.host": "shop.test", "shoal.http.port": "80", "shoal.http.redirect-from": "www.shop.test"}
    services = {"web": service(SERVER, deploy={"labels": labels}), "db": service()}
    assert "https://" not in succeeds(deploy(swarm, "site", services)).stderr
    enable(swarm)
    done = succeeds(deploy(swarm, "site", services))
    assert [line for line in done.stderr.splitlines() if "https://" in line] == ["site_web: https://shop.test/"]
    assert "https://" not in done.stdout

    done = succeeds(shoal(swarm, "service", "create", "--no-resolve-image", "--name=api", "--update-monitor=100ms",
                          "--label=shoal.http.host=api.test", "--label=shoal.http.port=80", IMAGE, "sh", "-c", SERVER))
    assert done.stderr.endswith("api: https://api.test/\n") and "shop.test" not in done.stderr
    lines = done.stdout.splitlines()
    assert lines[-1] == f"verify: Service {lines[0]} converged"
    assert "api: https://api.test/" in succeeds(shoal(swarm, "service", "update", "--env-add=A=1", "api")).stderr
    assert "https://" not in succeeds(shoal(swarm, "service", "update", "-q", "--env-add=A=2", "api")).stderr
    succeeds(shoal(swarm, "proxy", "disable"))


def test_a_missing_bind_source_fails_without_the_deadline(swarm):
    done = deploy(swarm, "lacks", {"web": service(deploy=RETRIES, volumes=["./absent.conf:/a.conf:ro"])})
    assert done.returncode == 1 and "a mount is missing or invalid" in done.stderr and "absent.conf" in done.stderr


def test_a_route_without_a_port_fails_at_once_and_is_forgotten_once_it_has_one(swarm):
    def site(**labels):
        labels = {"shoal.http.host": "git.test", "shoal.http.https": "off", **labels}
        return {"web": {**service(SERVER, deploy={**RETRIES, "labels": labels}), "image": "localhost/two-ports"}}

    succeeds(shoal(swarm, "create", "--name=base", IMAGE))
    succeeds(shoal(swarm, "commit", "--change=EXPOSE 22 80 53/udp", "base", "localhost/two-ports"))
    enable(swarm)
    done = deploy(swarm, "git", site())
    assert done.returncode == 1 and "ports (22, 80)" in done.stderr and "set shoal.http.port" in done.stderr
    wait_failures(swarm, "git_web", 5)
    succeeds(deploy(swarm, "git", site(**{"shoal.http.port": "80"})))
    assert not swarm.get("m1", "/problems?service=git_web")["Problems"]


def test_a_started_dependency_has_a_name_before_it_is_ready(swarm):
    web = service(healthcheck={"test": "false", "interval": "1h"})
    front = service(f"nslookup -type=a web. | grep -q ^Name: || exit 1; echo found; {IDLE}", depends_on=["web"])
    succeeds(deploy(swarm, "named", {"web": web, "front": front}, "--detach"))
    wait_for("the front end's lookup", lambda: "found" in shoal(swarm, "service", "logs", "named_front").stdout)
    assert len(swarm.tasks("m1", "named_front", False)) == 1
