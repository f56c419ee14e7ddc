"""Docker's routes name misspelt members in their warnings, but none that Docker's clients send."""

import json
import os
import subprocess
from pathlib import Path

import docker
import needs
import outside
import pytest
from apilib import call, get
from clilib import SHOAL
from enginelib import IMAGE

pytestmark = needs.ENGINE
IGNORED = "unknown members of the body are ignored: "
COMPOSE_FILE = f"""
services:
  a:
    image: {IMAGE}
    command: sleep 100
    ports: ["8080:80"]
    volumes: ["data:/v", {{type: tmpfs, target: /t}}]
    healthcheck: {{test: "true"}}
    networks: {{net: {{aliases: [b]}}}}
    deploy: {{replicas: 1, resources: {{limits: {{memory: 64M}}}}, update_config: {{order: start-first}}}}
networks: {{net: {{}}}}
volumes: {{data: {{}}}}
"""


def service_spec(name, **more):
    return {"Name": name, "TaskTemplate": {"ContainerSpec": {"Image": IMAGE}}, "Mode": {"Replicated": {"Replicas": 0}},
            **more}


@pytest.mark.parametrize(("members", "named"), [
    ({"Mode": {"Replicated": {"Replica": 3}}}, "Replica"),
    ({"Mode": {"Replicated": {"Replica": 0}}}, "Replica"),
    ({"Lables": {"a": "b"}, "EndpointSpec": {"Ports": [{"TargetPort": 80, "Public": 81}]}}, "Lables, Public"),
    ({"labels": {"Any": "key"}, "Future": {"Count": 0, "List": []}, "Lables": None}, None),
])
def test_a_service_is_written_with_a_warning(swarm, name, members, named):
    expected = named and [IGNORED + named]
    assert call(swarm, "POST", "/services/create", service_spec(name, **members))["Warnings"] == expected
    version = get(swarm, f"/services/{name}")["Version"]["Index"]
    path = f"/services/{name}/update?version={version}"
    assert call(swarm, "POST", path, service_spec(name, **members))["Warnings"] == expected
    call(swarm, "DELETE", f"/services/{name}")


def test_a_container_is_written_with_a_warning(daemon, name):
    body = {"Image": IMAGE, "Cmd": ["true"], "name": name, "Evn": ["A=b"], "HostConfig": {"ReadOnlyRoot": True},
            "NetworkingConfig": {"EndpointsConfig": {"bridge": {"Alias": ["a"]}}}}
    created = call(daemon, "POST", f"/containers/create?name={name}", body)
    assert created["Warnings"] == [IGNORED + "Evn, ReadOnlyRoot, Alias"]
    updated = call(daemon, "POST", f"/containers/{name}/update", {"Memroy": 1 << 26, "DiskQuota": 0})
    assert updated["Warnings"] == [IGNORED + "Memroy"]


@pytest.mark.parametrize(("version", "warnings"), [("1.45", []), ("1.46", [IGNORED + "CpuShares"])])
def test_host_settings_at_the_top_level_warn_once_they_are_ignored(daemon, name, version, warnings):
    body = {"Image": IMAGE, "Cmd": ["true"], "CpuShares": 512}
    assert call(daemon, "POST", f"/v{version}/containers/create?name={name}", body)["Warnings"] == warnings


@pytest.mark.parametrize("driver", ["bridge", "overlay"])
def test_a_network_is_created_with_a_warning(swarm, name, driver):
    body = {"Name": name, "Driver": driver, "CheckDuplicate": True, "Internl": True}
    assert call(swarm, "POST", "/networks/create", body)["Warning"] == IGNORED + "Internl"
    call(swarm, "DELETE", f"/networks/{name}")


def test_the_warning_about_many_members_is_bounded(daemon, name):
    body = {"Image": IMAGE, "Cmd": ["true"], **{f"Member{i}": 1 for i in range(5000)}}
    [warning] = call(daemon, "POST", f"/containers/create?name={name}", body)["Warnings"]
    assert warning.startswith(IGNORED + "Member0, ") and len(warning) < 2000


def run_quietly(daemon, *argv):
    env = {"PATH": os.environ["PATH"], "HOME": str(daemon.root), "DOCKER_HOST": f"unix://{daemon.sock}"}
    done = subprocess.run(argv, env=env, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0 and IGNORED not in done.stdout + done.stderr, (argv, done.stdout, done.stderr)


@pytest.mark.slow
@pytest.mark.parametrize("client", ["docker", SHOAL], ids=["docker", "shoal"])
def test_command_line_clients_get_no_warning(swarm, name, tmp_path, client):
    (tmp_path / "c.yml").write_text('version: "3.8"' + COMPOSE_FILE.replace("replicas: 1", "replicas: 0"))
    for line in (
        f"create --name {name} -p 80 -m 64m --mount type=volume,dst=/v --health-cmd true "
        f"--ulimit nofile=9 {IMAGE} true",
        f"update --cpu-shares 512 --restart always {name}",
        f"service create -d --no-resolve-image --name {name} --replicas 0 -p 80 --limit-memory 64m --dns 10.0.0.1 "
        f"--mount type=tmpfs,dst=/t --health-cmd true --update-delay 1s --placement-pref spread=node.labels.a {IMAGE}",
        f"service update -d --no-resolve-image --env-add A=b {name}",
        f"service rm {name}",
        *[f"stack deploy -d --resolve-image never -c {tmp_path}/c.yml {name}"] * 2,
        f"stack rm {name}",
    ):
        run_quietly(swarm, client, *line.split())


@pytest.mark.peers
@pytest.mark.parametrize("newest", [False, True])
def test_compose_gets_no_warning(daemon, name, tmp_path, newest):
    (tmp_path / "c.yml").write_text(COMPOSE_FILE)
    for command in ("create", "down"):
        run_quietly(daemon, outside.docker_plugin("compose", newest), "-p", name, "-f", tmp_path / "c.yml", command)


@pytest.mark.parametrize("version", ["1.30", "1.41", "1.51"])
def test_docker_py_gets_no_warning(swarm, name, version):
    api, types = swarm.client(version=version).api, docker.types
    host = api.create_host_config(mem_limit="64m", port_bindings={80: None}, lxc_conf={"a": "b"})
    assert not api.create_container(IMAGE, "true", name=name, runtime="runc", host_config=host, ports=[80])["Warnings"]
    assert not api.update_container(name, cpu_shares=512)["Warnings"]
    assert not api.create_network(name, check_duplicate=True, ipam=types.IPAMConfig())["Warning"]
    task = types.TaskTemplate(types.ContainerSpec(IMAGE, mounts=["/tmp:/v:ro"]), restart_policy=types.RestartPolicy())
    assert not api.create_service(task, name, mode=types.ServiceMode("replicated", 0),
                                  update_config=types.UpdateConfig())["Warnings"]
    index = api.inspect_service(name)["Version"]["Index"]
    assert not api.update_service(name, index, labels={"a": "b"}, fetch_current_spec=True)["Warnings"]
    api.remove_service(name)
    api.remove_network(name)


@pytest.mark.peers
def test_dockerode_gets_no_warning(swarm):
    env = {"NODE_PATH": str(outside.npm_modules("dockerode")), "DOCKER_HOST": f"unix://{swarm.sock}"}
    argv = [outside.conda_program("nodejs", "bin/node"), Path(__file__).with_name("dockerode_members.js"), IMAGE]
    done = subprocess.run(argv, env=env, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    assert [warnings or None for warnings in json.loads(done.stdout)] == [None] * 5
