"""`shoal stack deploy` through PUT /stacks/{name}, and `stack history`, `rollback` and `export`."""

import http.server
import json
import os
import socketserver
import subprocess
import threading

import clilib
import needs
import pytest
from clilib import IMAGE, SHOAL

pytestmark = needs.SHOALD
daemon = clilib.daemon
shoal = clilib.shoal

WEB = f"services:\n  web:\n    image: {IMAGE}\n    scale: 0\n"
FILES = {
    "stack.yml": WEB + """\
    environment: [A, B=$B]
    build: {args: {T: $TOKEN}}
    volumes: [./data:/data]
    secrets: [pw]
    configs: [logo]
secrets: {pw: {file: pw}}
configs: {logo: {file: conf/logo}}
""", ".env": "B=$C\nUNUSED=private\nA=private\n", "pw": "hunter2", "conf/logo": "\0\1", "unused": "private"}
ENV = {"A": "1", "C": "it's", "TOKEN": "private", "OTHER": "private"}


@pytest.fixture(scope="module")
def swarm(shoal):
    shoal("swarm", "init", "--advertise-addr", "127.0.0.1")
    return shoal


@pytest.fixture
def project(tmp_path):
    (tmp_path / "conf").mkdir()
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    return tmp_path


def deploy(host, directory, name, code=0, **env):
    done = subprocess.run([SHOAL, "-H", host, "stack", "deploy", "--resolve-image=never", "-dc", "stack.yml", name],
                          cwd=directory, env={k: v for k, v in {**os.environ, **ENV, **env}.items() if v is not None},
                          capture_output=True, text=True, timeout=60)
    assert done.returncode == code, done.stderr
    return done


def container(swarm, service):
    return json.loads(swarm("service", "inspect", service))[0]["Spec"]["TaskTemplate"]["ContainerSpec"]


def test_the_request_has_only_the_files_and_variables_that_are_used(project):
    bodies = []

    class Recorder(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            status = b"404 Not Found" if self.path.endswith("/stacks/app") else b"200 OK"
            self.wfile.write(b"HTTP/1.1 %s\r\nConnection: close\r\nContent-Length: 2\r\n\r\n[]" % status)

        def do_PUT(self):
            bodies.append(self.rfile.read(int(self.headers["Content-Length"])))
            self.wfile.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}")

    with socketserver.UnixStreamServer(str(project / "s"), Recorder) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        deploy(f"unix://{project}/s", project, "app")
        server.shutdown()
    body, = bodies
    assert b"private" not in body
    assert json.loads(body)["Files"] == {"stack.yml": FILES["stack.yml"], ".env": "B=$C\n", "pw": "hunter2"}


def test_a_stack_has_versions_until_it_is_removed(swarm, project):
    first = deploy(swarm.host, project, "app")
    assert first.stdout.splitlines()[:4] == ["Creating network app_default", "Creating secret app_pw",
                                             "Creating config app_logo", "Creating service app_web"]
    assert first.stderr.count("build is ignored") == 1
    before = container(swarm, "app_web")
    assert before["Env"] == ["A=1", "B=it's"] and before["Mounts"][0]["Source"] == "app_data-3a6eb079"
    for line in "Updating service app_web (id: ", "Service app_web has unchanged settings\n":
        assert deploy(swarm.host, project, "app", A="2").stdout.startswith(line)
    assert swarm("stack", "rollback", "-d", "app").splitlines()[1].startswith("Updating service app_web")
    assert container(swarm, "app_web") == before
    assert swarm.lines("stack", "history", "app", "--format", "{{.Version}}{{.Note}}") == ["3rollback to 1", "2", "1"]
    assert json.loads(swarm("stack", "export", "app", "--version=2", "--format=json"))["Variables"]["A"] == "2"
    assert "9" in swarm("stack", "rollback", "--to=9", "app", code=1)
    swarm("stack", "rm", "app")
    assert "app" in swarm("stack", "history", "app", code=1)


def test_an_exported_stack_deploys_again_and_keeps_its_secret(swarm, project):
    deploy(swarm.host, project, "copy")
    before, out = container(swarm, "copy_web"), project / "out"
    assert swarm("stack", "export", "copy") == FILES["stack.yml"]
    printed = swarm("stack", "export", "-o", str(out), "copy")
    assert "C='it'\\''s'" in printed and printed.endswith("shoal stack deploy -c stack.yml copy\n")
    assert (out / "conf/logo").read_text() == "\0\1" and "hunter2" not in (out / "pw").read_text()
    assert "exists" in swarm("stack", "export", "-o", str(out), "copy", code=1)
    deploy(swarm.host, out, "copy")
    assert container(swarm, "copy_web")["Secrets"] == before["Secrets"]
    assert "stack.yml:10:" in deploy(swarm.host, out, "fresh", code=1).stderr
    assert "it's" in swarm("stack", "export", "--generate", "copy")


def test_export_writes_nothing_outside_its_directory(swarm, project):
    (project / "conf/stack.yml").write_text(WEB + "configs: {c: {file: ../unused}}")
    deploy(swarm.host, project / "conf", "outside")
    assert "outside the stack's directory" in swarm("stack", "export", "-o", str(project / "out"), "outside", code=1)
    assert not (project / "out").exists()


def test_the_managers_errors_have_positions_and_nothing_is_created(swarm):
    text = WEB + f"""\
    deploy:
      labels:
        a: b
        shoal.autoscale.max: many
  db:
    image: {IMAGE}
    secrets: [absent]
secrets: {{absent: {{external: true}}}}
"""
    errors = swarm("stack", "deploy", "-d", "-c", "-", "bad", stdin=text, code=1)
    assert "<stdin>:8:" in errors and "<stdin>:11:" in errors, errors
    assert "bad_" not in swarm("network", "ls")


@pytest.mark.slow
def test_a_rollback_waits_for_the_tasks(swarm, project):
    (project / "stack.yml").write_text(WEB.replace("scale: 0", "stop_grace_period: 0s") + """\
    environment: [A]
    deploy: {update_config: {monitor: 100ms}}
""")
    for value in "12":
        deploy(swarm.host, project, "waits", A=value)
    assert "converged" in swarm("stack", "rollback", "--to=1", "waits")
    swarm("stack", "rm", "-d", "waits")
    swarm("stack", "history", "waits", code=1)


@pytest.mark.slow
@pytest.mark.parametrize("count", [5, 12])
def test_a_stack_that_exceeds_one_request_is_deployed_in_steps(swarm, project, count):
    for i in range(count):
        (project / str(i)).write_text("x" * 450000)
    (project / "stack.yml").write_text(WEB + "configs:\n" + "".join(f"  c{i}: {{file: ./{i}}}\n" for i in range(count)))
    done = deploy(swarm.host, project, f"large{count}")
    assert "too large" in done.stderr and "Creating service" in done.stdout


@pytest.mark.slow
def test_a_variable_that_json_would_alter_is_deployed_in_steps(swarm, project):
    (project / "stack.yml").write_text(WEB + "configs: {c: {environment: A}}")
    assert "not UTF-8" in deploy(swarm.host, project, "latin", A=os.fsdecode(b"\xe9")).stderr
    assert json.loads(swarm("config", "inspect", "latin_c"))[0]["Spec"]["Data"] == "6Q=="


def test_a_deployment_in_steps_refuses_a_changed_network(swarm, project):
    file, latin = WEB + "configs: {c: {environment: A}}\n", os.fsdecode(b"\xe9")
    (project / "stack.yml").write_text(file)
    for _ in range(2):
        deploy(swarm.host, project, "steps", A=latin)
    (project / "stack.yml").write_text(file + "networks: {default: {internal: true}}")
    assert "cannot change internal" in deploy(swarm.host, project, "steps", 1, A=latin).stderr


def test_a_tilde_without_home_is_refused(daemon, swarm, tmp_path):
    (tmp_path / "stack.yml").write_text(WEB + "    volumes: ['~/data:/data']\n")
    assert deploy(f"unix://{daemon.socket}", tmp_path, "tilde", 1, HOME=None).stderr.count("HOME is not set") == 1
