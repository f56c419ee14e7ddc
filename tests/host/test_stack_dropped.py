"""A deployment removes the services that its own files have dropped, and no others."""

import json
import subprocess

import needs
import pytest
import scopelib
from enginelib import IMAGE
from stackdirlib import SHOAL, Stack

pytestmark = needs.ENGINE


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    with scopelib.manager(tmp_path_factory.mktemp("dropped")) as made:
        yield made


@pytest.fixture
def stack(host, tmp_path):
    made = Stack(host, tmp_path)
    yield made
    made.admin.ask("DELETE", made.path)


def compose(*names, **keys):
    """Returns a file with the services in `names`, and with those in `keys`, which have further keys."""
    services = {**dict.fromkeys(names, {}), **keys}
    return json.dumps({"services": {name: {"image": IMAGE, "deploy": {"replicas": 0}, **more}
                                    for name, more in services.items()}})


def run(stack, files, *flags, command="deploy"):
    stack.write(files)
    paths = [f"--compose-file={stack.directory / name}" for name in files]
    return stack.shoal("stack", command, "--resolve-image=never", *["-d"] * (command == "deploy"), *paths, *flags,
                       stack.name)


def services(stack):
    listed = stack.admin.get("/services", label=[f"com.docker.stack.namespace={stack.name}"])
    return sorted(s["Spec"]["Name"].removeprefix(f"{stack.name}_") for s in listed)


def test_a_dropped_service_is_removed_and_frees_its_port(stack):
    run(stack, {"a.yml": compose(old={"ports": ["18461:80"]})})
    renamed = {"a.yml": compose(new={"ports": ["18461:80"]})}
    plan = json.loads(run(stack, renamed, "--format=json", command="plan"))
    assert sorted(s["Action"] for s in plan["Services"]) == ["create", "remove"]
    output = run(stack, renamed, f"--check-index={plan['Index']}")
    assert f"Removing service {stack.name}_old" in output and "keeps running" not in output
    assert services(stack) == ["new"]


def test_prune_false_keeps_a_dropped_service_for_that_deployment(stack):
    run(stack, {"a.yml": compose("web", "old")})
    assert "_old" not in run(stack, {"a.yml": compose("web")}, "--prune=false", command="plan")
    assert f"{stack.name}_old keeps running" in run(stack, {"a.yml": compose("web")}, "--prune=false")
    assert services(stack) == ["old", "web"]
    run(stack, {"a.yml": compose("web")})
    assert services(stack) == ["web"]


def test_a_file_in_another_directory_removes_services_only_if_it_has_most_of_them(stack):
    run(stack, {"ci/1/a.yml": compose("web", "db", "old")})
    run(stack, {"ci/2/a.yml": compose("web", "db")})
    assert services(stack) == ["db", "web"]
    assert f"{stack.name}_db keeps running" in run(stack, {"other/a.yml": compose("web")})
    assert services(stack) == ["db", "web"]


@pytest.mark.parametrize("paths", [["-"], ["/dev/stdin"], ["/dev/fd/0"], ["/proc/self/fd/0"], ["sub/a.yml", "-"]])
def test_input_without_a_name_removes_nothing(stack, paths):
    def piped(text, *command):
        done = subprocess.run([SHOAL, "-H", f"unix://{stack.host.sock}", "stack", *command, "--resolve-image=never",
                               *(f"--compose-file={path}" for path in paths), stack.name], input=text, text=True,
                              cwd=stack.directory, capture_output=True, timeout=120, check=True)
        return done.stdout + done.stderr

    stack.write({"sub/a.yml": compose("web")})
    piped(compose("web", "cache", "db"), "deploy", "-d")
    assert "_db" not in piped(compose("web", "cache"), "plan")
    assert f"{stack.name}_db keeps running" in piped(compose("web", "cache"), "deploy", "-d")
    piped(compose("mon"), "deploy", "-d")
    assert services(stack) == ["cache", "db", "mon", "web"]


def test_the_services_of_other_files_stay(stack):
    run(stack, {"a.yml": compose("web", "moved", "old"), "extra.yml": compose("extra")})
    run(stack, {"b.yml": compose("moved", "db")})
    run(stack, {"other/b.yml": compose("mail")})
    run(stack, {"a.yml": compose("web")})
    assert services(stack) == ["db", "extra", "mail", "moved", "old", "web"]
    run(stack, {"a.yml": compose("web"), "extra.yml": compose("extra")})
    assert services(stack) == ["db", "extra", "mail", "moved", "web"]
    run(stack, {"a.yml": compose("web")}, "--prune")
    assert services(stack) == ["web"]


def test_a_service_of_an_inactive_profile_stays_until_the_file_drops_it(stack):
    files = {"a.yml": compose("web", debug={"profiles": ["debug"]})}
    run(stack, files, "--profile=debug")
    run(stack, files)
    assert services(stack) == ["debug", "web"]
    run(stack, {"a.yml": compose("web")})
    assert services(stack) == ["web"]


def test_a_service_of_another_client_stays_even_with_a_dropped_name(stack):
    run(stack, {"a.yml": compose("web", "old")})
    run(stack, {"a.yml": compose("web")})
    for name in "old", "added":
        stack.shoal("service", "create", "-d", "--no-resolve-image", "--replicas=0", f"--name={stack.name}_{name}",
                    f"--label=com.docker.stack.namespace={stack.name}", IMAGE)
    run(stack, {"a.yml": compose("web", "new")})
    assert services(stack) == ["added", "new", "old", "web"]


def test_a_request_removes_dropped_services_if_it_has_most_of_the_others(stack):
    stack.put({"Files": {"compose.yaml": compose("web", "db", "old")}}, 201)
    stack.put({"Files": {"compose.yaml": compose("mail")}})
    stack.put({"Files": {"compose.yaml": compose("web", "db")}})
    assert services(stack) == ["db", "mail", "web"]
