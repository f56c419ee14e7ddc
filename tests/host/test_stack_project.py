"""`shoal stack deploy` in a project's directory: its defaults, its output, and several stacks from one file."""

import json
import os
import subprocess

import clilib
import needs
import pytest
from buildlib import write_tree
from clilib import IMAGE, SHOAL

pytestmark = needs.SHOALD
daemon = clilib.daemon
shoal = clilib.shoal

IDLE = {"image": IMAGE, "scale": 0}
RUNNING = {"stop_grace_period": "0s", "deploy": {"update_config": {"monitor": "100ms"}}}


@pytest.fixture(scope="module")
def swarm(shoal):
    shoal("swarm", "init", "--advertise-addr", "127.0.0.1")
    return shoal


class Project:
    def __init__(self, swarm, directory):
        self.swarm, self.directory, self.name = swarm, directory, directory.name
        directory.mkdir(parents=True)

    def write(self, files=None, **services):
        write_tree(self.directory, {**({"compose.yaml": json.dumps({"services": services})} if services else {}),
                                    **(files or {})})

    def run(self, *argv, code=0, command="deploy", **env):
        done = subprocess.run([SHOAL, "-H", self.swarm.host, "stack", command, "--resolve-image=never", *argv],
                              cwd=self.directory, env={**os.environ, **env}, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=60, check=False)
        assert done.returncode == code, done.stdout
        return done.stdout

    def container(self, stack=None):
        service = json.loads(self.swarm("service", "inspect", f"{stack or self.name}_web"))[0]
        return service["Spec"]["TaskTemplate"]["ContainerSpec"]


@pytest.fixture
def project(swarm, tmp_path):
    return Project(swarm, tmp_path / f"shop{len(swarm.lines('stack', 'ls', '-q'))}")


def test_one_file_serves_staging_and_production(project):
    name, staging = project.name, project.name + "-staging"
    project.write({".env": "PASSWORD=production", ".env.staging": "PASSWORD=staging"}, web={**IDLE, "env_file": ".env"})
    assert project.run().startswith(f"Stack {name} from compose.yaml; variables from .env\n")
    project.run("--env-file=.env.staging", staging)
    for command in "plan", "deploy":
        assert "add a name to the command" in project.run("--env-file=.env.staging", command=command, code=1)
        for argv in [staging], ["-c", "compose.yaml", staging]:
            assert "was deployed with --env-file .env.staging; repeat" in project.run(*argv, command=command, code=1)
    assert "Unchanged" in project.run(COMPOSE_ENV_FILES=".env.staging", COMPOSE_PROJECT_NAME=staging)
    assert project.container()["Env"] == ["PASSWORD=production"]
    assert project.container(staging)["Env"] == ["PASSWORD=staging"]
    assert "=production" not in project.swarm("stack", "export", "--format=json", staging)

    printed = project.swarm("stack", "export", "-o", str(project.directory / "out"), staging)
    assert (project.directory / "out/.env").read_text().strip() == "PASSWORD=staging"
    assert f" --env-file .env {staging}\n" in printed
    project.run("--env-file=.env", staging)
    assert "Unchanged" in project.run(staging)


@pytest.mark.slow
@pytest.mark.parametrize("production", [[], ["--env-file=.env.production"]])
def test_an_env_file_that_names_another_stack_replaces_no_variables(project, production):
    name = project.name
    project.write({".env": "A=production", ".env.production": "A=production",
                   ".env.staging": f"A=staging\nCOMPOSE_PROJECT_NAME={name}-staging"}, web={**IDLE, "user": "$A"})
    project.run(*production)
    for files in [], ["-c", "compose.yaml"]:
        assert f"are for stack {name}-staging;" in project.run(*files, "--env-file=.env.staging", name, code=1)
    assert project.container()["User"] == "production"
    for _ in range(2):  # a further stack may share the file
        project.run("--env-file=.env.staging", name + "-preview")


def test_a_build_cannot_copy_the_replaced_env_file(project):
    project.write({".env": "A=1", "staging": "A=2", "Dockerfile": f"FROM {IMAGE}\nCOPY . /app\n"},
                  web={"build": ".", "scale": 0})
    for files in {}, {".dockerignore": ".env*", "Dockerfile.dockerignore": "other"}:
        project.write(files)
        assert "list .env and all other env files" in project.run("--env-file=staging", code=1)
    subprocess.run(["tar", "-cf", "../a.tar", "."], cwd=project.directory, check=True)
    assert "list .env and " in project.run("--archive=../a.tar", "--env-file=staging", project.name, code=1)
    (project.directory / "Dockerfile.dockerignore").unlink()
    assert "list staging and " in project.run("--env-file=staging", code=1)
    project.write({".dockerignore": ".env\nstaging"})
    project.run("--env-file=staging")


@pytest.mark.slow
@pytest.mark.parametrize("keys", [{"env_file": ".env"}, {"environment": ["PASSWORD", "TEXT"]}])
def test_an_overridden_value_is_not_stored(project, keys):
    project.write({".env": "PASSWORD=production # was production\nexport LINE='a\nb'\nTEXT=$LINE",
                   "staging": "PASSWORD=staging\nLINE=c"}, web={**IDLE, **keys})
    project.run("--env-file=.env", "--env-file=staging")
    variables = dict(pair.split("=") for pair in project.container()["Env"])
    # An env_file is evaluated with the project's final variables.
    assert (variables["PASSWORD"], variables["TEXT"]) == ("staging", "c" if "env_file" in keys else "a\nb")
    assert "production" not in project.swarm("stack", "export", "--format=json", project.name)


@pytest.mark.slow
def test_the_env_file_of_a_subdirectory_needs_its_own_stack(project):
    project.write({".env": "A=production"}, web={**IDLE, "user": "$A"})
    project.run()
    below = Project(project.swarm, project.directory / "staging")
    assert "Unchanged" in below.run()
    below.write({".env": "A=staging"})
    for argv in [], [project.name]:
        assert f"run the command in {project.directory}," in below.run(*argv, code=1)
    below.write({".env": f"A=staging\nCOMPOSE_PROJECT_NAME={project.name}-staging"})
    below.run()
    assert [project.container(project.name + end)["User"] for end in ("", "-staging")] == ["production", "staging"]


@pytest.mark.slow
@pytest.mark.parametrize("keys", [{"environment": ["A=${A:-laptop}"]},
                                  {"env_file": [{"path": ".env", "required": False}]}])
def test_a_missing_env_file_does_not_reset_the_variables(project, keys):
    project.write({".env": "A=production"}, web={**IDLE, **keys})
    project.run()
    (project.directory / ".env").unlink()
    subprocess.run(["tar", "-cf", "../a.tar", "."], cwd=project.directory, check=True)
    for argv in [], ["--archive=../a.tar", "-c", "compose.yaml", project.name]:
        assert "has A from a .env, which is missing now" in project.run(*argv, code=1)
    assert project.container()["Env"] == ["A=production"]
    project.run("--env-file=/dev/null")
    assert "Unchanged" in project.run()


def test_the_managers_do_not_read_a_disabled_env_file(project):
    project.write({".env": "A=1"}, web={**IDLE, "env_file": ".env", "user": "${A:-2}"})
    project.run(COMPOSE_DISABLE_ENV_FILE="true")
    assert (project.container()["Env"], project.container()["User"]) == (["A=1"], "2")


def test_a_directory_does_not_replace_the_stack_of_its_namesake(project, tmp_path):
    other = Project(project.swarm, tmp_path / "other" / project.name)
    project.write(web={**IDLE, "user": "1"})
    other.write(web={**IDLE, "user": "2"})
    project.run()
    assert f"was deployed from {project.directory};" in other.run(code=1)
    assert project.container()["User"] == "1"
    other.run(project.name)
    assert "Unchanged" in other.run()


def test_a_directory_does_not_replace_a_stack_without_a_source(project):
    project.swarm("service", "create", "-d", "--no-resolve-image", "--replicas=0", f"--name={project.name}_web",
                  f"--label=com.docker.stack.namespace={project.name}", IMAGE)
    project.write(web=IDLE)
    assert "was deployed from elsewhere" in project.run(code=1)


def test_default_files_do_not_replace_those_that_were_named(project):
    project.write({"compose.override.yaml": "services: {web: {user: laptop}}",
                   "prod.yaml": "services: {web: {user: server}}"}, web=IDLE)
    project.run("-c", "compose.yaml", "-c", "prod.yaml")
    assert "was deployed with `-c compose.yaml -c prod.yaml`" in project.run(code=1)
    project.write({".env": "COMPOSE_FILE=compose.yaml:prod.yaml"})
    assert "Unchanged" in project.run()
    assert project.container()["User"] == "server"


def test_only_commands_that_read_find_the_name_in_the_directory(project, tmp_path):
    def run(command, directory=project.directory):
        return subprocess.run([SHOAL, "-H", project.swarm.host, "stack", command], cwd=directory, text=True,
                              capture_output=True, timeout=60, check=False)

    project.write(web=IDLE)
    project.run("-d")
    for command in "history", "ps", "logs":
        done = run(command)
        assert done.returncode == 0 and done.stderr.startswith(f"Stack {project.name} from compose.yaml\n"), done
        done = run(command, tmp_path)
        assert done.returncode == 1 and "name the stack" in done.stderr, done
    assert "uid 0" in run("history").stdout
    for command in "rm", "rollback":
        assert "requires" in run(command).stderr


def test_a_stack_keeps_shipping_its_files(project):
    web = {**IDLE, "volumes": ["./html:/www", "./data:/data"]}
    project.write({"html/index": "1"}, web=web)
    project.run("--ship-files")
    first = project.container()["Mounts"]
    assert "Unchanged" in project.run()
    project.write({"html/index": "2", "new/file": ""}, web={**web, "volumes": [*web["volumes"], "./new:/new"]})
    project.run()
    mounts = {mount["Target"]: mount for mount in project.container()["Mounts"]}
    assert {target: mount["Type"] for target, mount in mounts.items()} == {
        "/www": "image", "/data": "volume", "/new": "bind"}
    assert mounts["/www"] not in first
    project.write(web={**web, "volumes": ["./html:/www:rw"]})
    project.run()
    assert project.container()["Mounts"][0]["Type"] == "bind"


def test_the_output_names_what_has_changed(project):
    name = project.name
    web = {"image": IMAGE, **RUNNING}
    project.write(web={**web, "ports": ["8123:80"]}, db=IDLE, cache=IDLE)
    for _ in range(2):
        assert project.run().endswith(f"{name}_web: published on *:8123->80/tcp\n")
    project.write(web={**web, "environment": {"A": "hidden"}}, db=IDLE,
                  cache={**IDLE, "environment": dict.fromkeys("ABCDEFGHI", "hidden")})
    printed = project.run()
    assert f"Updating service {name}_db" not in printed and "hidden" not in printed
    assert f"Changed {name}_web: EndpointSpec.Ports, Env.A\n" in printed, printed
    assert "Env.H and 1 more\n" in printed
    assert printed.endswith(f"Unchanged: {name}_db\n")
    assert "Updating" not in project.run("-d")
    assert project.run("-q") == ""


@pytest.mark.parametrize("build, message", [
    ({"sbom": True}, "sbom is not supported"), ({"dockerfil": "x"}, "unknown key dockerfil"),
    ({"additional_contexts": {"base": "service:web"}}, "form a cycle")])
def test_a_plan_refuses_the_build_that_a_deployment_refuses(project, build, message):
    project.write(web={"build": build})
    for command in "plan", "deploy":
        assert message in project.run(command=command, code=1)
    config = subprocess.run([SHOAL, "stack", "config"], cwd=project.directory, capture_output=True, text=True,
                            timeout=60, check=False)
    assert "additional_contexts" in build or (config.returncode == 1 and message in config.stderr)


@pytest.mark.slow
def test_a_release_builds_what_has_no_image(project):
    name, build = project.name, {"build": {"context": ".", "network": "none"}}
    project.write({"Dockerfile": f"FROM {IMAGE}\nCOPY version /\n", "version": "1"},
                  migrate={**build, "entrypoint": "true"},
                  web={**build, **RUNNING, "depends_on": {"migrate": {"condition": "service_completed_successfully"}}},
                  named={**build, **RUNNING, "image": "named", "pull_policy": "build"},
                  pulled={**IDLE, "build": "absent"})
    assert "deploy with --build" in project.run("--build=false", code=1)
    project.run()
    assert "Changed" not in project.run()
    project.write({"version": "2"})
    assert "The plan does not build web" in project.run(command="plan")
    printed = project.run()
    assert all(f"Changed {name}_{service}: Image\n" in printed for service in ("migrate", "web", "named")), printed
    assert f"Unchanged: {name}_pulled\n" in printed and "Detected task failure" not in printed
    dockerfile = f"FROM {IMAGE}\nCOPY version /v\n"
    project.write({"Dockerfile": dockerfile}, web={**build, **RUNNING, "user": "1"})
    assert f"Changed {name}_web: Image, " in project.run()
