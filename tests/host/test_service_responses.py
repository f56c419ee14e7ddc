"""Details of services that tools rely on. Each test with `engine` also runs on dockerd 26.1."""

import docker
import needs
import pytest
from enginelib import IMAGE
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow]


@pytest.fixture(scope="module", params=["swarm", pytest.param("dockerd", marks=pytest.mark.peers)])
def engine(request):
    chosen = request.getfixturevalue(request.param)
    if request.param == "dockerd":
        chosen.docker("swarm", "init", "--advertise-addr", "127.0.0.1", "--listen-addr", "127.0.0.1:2377")
    return chosen


def create(engine, name, *flags, script="true"):
    return engine.docker("service", "create", "-dq", "--no-resolve-image", "--restart-condition=none", "--name", name,
                         *flags, IMAGE, "sh", "-c", script)


def output(engine, name, *flags):
    return wait_for("the output", lambda: engine.run("service", "logs", "--raw", *flags, name).stdout.strip(),
                    show=lambda: engine.docker("service", "ps", "--no-trunc", name))


def update(engine, name, value):
    engine.docker("service", "update", "-d", "--no-resolve-image", f"--label-add=v={value}", name)
    return engine.client(version="1.41").api.inspect_service(name)


def test_log_details_have_the_attributes(engine):
    create(engine, "details", "--env=A=b c", "--container-label=z=1", "--log-driver=json-file", "--log-opt=env=A",
           "--log-opt=labels=z", "--log-opt=tag=t", script="echo hello")
    pairs = output(engine, "details", "--details").split()[0].split(",")
    assert pairs[:1] + pairs[4:] == ["A=b+c", "tag=t", "z=1"]


def test_every_update_sets_the_previous_spec(engine):
    create(engine, "same", "--replicas=0", "--label=v=1")
    assert [update(engine, "same", value)["PreviousSpec"]["Labels"]["v"] for value in "11223"] == list("11122")


def test_a_rollback_skips_updates_that_changed_nothing(swarm):
    create(swarm, "back", "--replicas=0", "--label=v=1")
    assert "RollbackSpec" not in update(swarm, "back", 2)
    assert update(swarm, "back", 2)["RollbackSpec"]["Labels"] == {"v": "1"}
    swarm.docker("service", "rollback", "-d", "back")
    assert swarm.docker("service", "inspect", "-f", "{{.Spec.Labels.v}}{{.PreviousSpec.Labels.v}}", "back") == "12"


def test_a_secrets_target_can_have_dots(engine):
    engine.docker("secret", "create", "s", "-", text="x")
    create(engine, "dots", *(f"--secret=src=s,target={target}" for target in ("../a", "./b", "../../../../c")),
           script="echo $(cat /run/a /run/secrets/b /c)")
    assert output(engine, "dots") == "xxx"


def test_a_removed_service_is_unknown_while_its_task_stops(engine):
    api = engine.client(version="1.41").api
    service = create(engine, "removed", "--stop-grace-period=5m", script="echo up; exec sleep 1000")
    output(engine, "removed")
    container = engine.docker("ps", "-qf", "name=removed")
    api.remove_service(service)
    try:
        with pytest.raises(docker.errors.NotFound):
            api.tasks({"service": service})
        assert service in [task["ServiceID"] for task in api.tasks()]
    finally:
        engine.run("kill", container)


def test_a_nul_character_in_a_specification_is_named(swarm):
    with pytest.raises(docker.errors.APIError, match="a string contains a NUL character"):
        swarm.client(version="1.41").services.create(IMAGE, env=["A=\0"])


def test_a_volume_label_that_fails_to_expand_fails_the_task(swarm):
    create(swarm, "label", "--mount=src=v,dst=/v,volume-label=a={{slice .Task.Slot 9}}")
    wait_for("the reason", lambda: "cannot expand" in swarm.docker("service", "ps", "--no-trunc", "label"))
