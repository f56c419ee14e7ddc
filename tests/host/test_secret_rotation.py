"""Editing a stack's secret or config and deploying again, with the docker CLI and with shoal."""

import subprocess

import clilib
import needs
import pytest
from clilib import IMAGE, SHOAL
from waiting import wait_for

pytestmark = needs.SHOALD
daemon = clilib.daemon
shoal = clilib.shoal

STACK = """
services:
  web:
    image: {image}
    stop_grace_period: 0s
    secrets: [password]
    configs: [{{source: site, target: /site}}]
    deploy:
      update_config: {{monitor: 1ms}}
      rollback_config: {{monitor: 1ms}}
secrets:
  password: {{file: ./password, labels: {{shoal.rotate: "{rotate}"}}}}
configs:
  site: {{file: ./site, labels: {{shoal.rotate: "{rotate}"}}}}
"""


@pytest.fixture(scope="module")
def swarm(shoal):
    shoal("swarm", "init", "--advertise-addr", "127.0.0.1")
    return shoal


@pytest.mark.parametrize("name", [pytest.param("docker", marks=pytest.mark.docker_cli(26)), "shoal"])
def test_deploying_again_rolls_and_a_rollback_restores(swarm, tmp_path, name):
    program = "docker" if name == "docker" else str(SHOAL)
    service = f"{name}_web"

    def client(*argv, code=0):
        done = subprocess.run([program, "-H", swarm.host, *argv], cwd=tmp_path, timeout=90,
                              capture_output=True, text=True, check=False)
        assert done.returncode == code, (argv, done.stdout, done.stderr)
        return done.stderr if code else done.stdout

    def deploy(version, rotate="true", code=0):
        (tmp_path / "password").write_text(f"secret-{version} ")
        (tmp_path / "site").write_text(f"config-{version}")
        (tmp_path / "stack.yml").write_text(STACK.format(image=IMAGE, rotate=rotate))
        return client("stack", "deploy", "--resolve-image", "never", "--detach", "-c", "stack.yml", name, code=code)

    def serves(version, secret=None):
        def content():
            return subprocess.run([str(SHOAL), "-H", swarm.host, "exec", f"{service}.1", "cat", "/run/secrets/password",
                                   "/site"], timeout=60, capture_output=True, text=True, check=False).stdout
        expected = f"secret-{secret or version} config-{version}"
        wait_for(expected, lambda: content() == expected)

    def spec():
        return swarm("service", "inspect", service, "--format", "{{json .Spec.TaskTemplate}}")

    def stored(identifier):
        return subprocess.run([str(SHOAL), "-H", swarm.host, "secret", "inspect", identifier], timeout=60,
                              capture_output=True, check=False).returncode == 0

    deploy(1, rotate="false")
    serves(1)
    first = swarm("secret", "ls", "-q").strip()
    assert "shoal.rotate=true" in deploy(2, rotate="false", code=1)

    deploy(2)
    serves(2)
    for kind, short in (("secret", "password"), ("config", "site")):
        assert client(kind, "ls", "--format", "{{.Name}}") == f"{name}_{short}\n"
    before = spec()
    deploy(2)
    assert spec() == before

    deploy(3)
    serves(3)
    wait_for("the first version to be deleted", lambda: not stored(first))
    client("service", "rollback", "--detach", service)
    serves(2, secret=3)
    client("service", "update", "--detach", "--no-resolve-image", "--env-add", "A=1", service)

    used = swarm("service", "inspect", service, "--format",
                 "{{range .Spec.TaskTemplate.ContainerSpec.Secrets}}{{.SecretID}}{{end}}").strip()
    assert stored(used)
    client("stack", "rm", name)
    assert not stored(used)
    assert client("secret", "ls", "-q") + client("config", "ls", "-q") == ""


@pytest.mark.parametrize("kind, path", [("secret", "/run/secrets/key"), ("config", "/key")])
def test_the_update_command_replaces_only_the_content(swarm, kind, path):
    def run(*argv, text="", code=0):
        done = subprocess.run([str(SHOAL), "-H", swarm.host, *argv], input=text, timeout=90, capture_output=True,
                              text=True, check=False)
        assert code is None or done.returncode == code, done
        return done.stderr if code else done.stdout

    def serves(text):
        wait_for(text, lambda: run("exec", f"{kind}.1", "cat", path, code=None) == text)

    run(kind, "create", "fixed", "-", text="one")
    assert "lacks the label shoal.rotate=true" in run(kind, "update", "fixed", "-", text="two", code=1)
    assert "not found" in run(kind, "update", "absent", "-", text="two", code=1)
    first = run(kind, "create", "-l", "shoal.rotate=true", "-l", "a=b", "--template-driver=golang", "key", "-",
                text="one")
    assert "is empty" in run(kind, "update", "key", "-", code=1)
    assert run(kind, "update", "key", "-", text="one") == first
    run("service", "create", "-d", f"--name={kind}", f"--{kind}=key", "--stop-grace-period=0s", IMAGE)
    serves("one")

    second = run(kind, "update", first.strip(), "-", text="two {{.Service.Name}}")
    assert first != second == run(kind, "inspect", "key", "--format={{.ID}}")
    assert run(kind, "inspect", "key", "--format={{.Spec.Labels.a}}") == "b\n"
    run("service", "update", "-d", f"--{kind}-rm=key", f"--{kind}-add=key", kind)
    serves(f"two {kind}")
