"""Which version of a base image a build uses, and options that must not fail a build."""

import contextlib
import json
import platform

import fakeregistry
import needs
import pytest
from buildlib import build, image_files, inspect, write_tree
from enginelib import IMAGE
from registrylib import Host

pytestmark = needs.ENGINE + needs.SHOAL

NATIVE = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
OCI_INDEX = "application/vnd.oci.image.index.v1+json"


@pytest.fixture(scope="module", name="host")
def host_with_registry(tmp_path_factory):
    with contextlib.closing(Host(tmp_path_factory.mktemp("base"))) as host:
        host.fake = fakeregistry.FakeRegistry(host, 5002)
        yield host


def test_each_platform_of_a_local_image_is_a_base(host, tmp_path):
    name = f"{host.fake.name}/x:platforms"
    published = [{**host.fake.image(layers=(2001,), architecture=architecture),
                  "platform": {"os": "linux", "architecture": architecture}} for architecture in ("s390x", "ppc64le")]
    host.fake.document({"manifests": published}, OCI_INDEX, "platforms")
    platforms = f"--platform=linux/{NATIVE},linux/s390x,linux/arm/v6,linux/arm/v7"
    base = "FROM scratch\nARG TARGETARCH TARGETVARIANT\nCOPY <<EOF /file-0\n$TARGETARCH$TARGETVARIANT\nEOF\n"
    build(host, write_tree(tmp_path / "base", {"Dockerfile": base}), platforms, "-t", name)
    host.shoal("builder", "prune", "-af")
    context = write_tree(tmp_path / "context", {"Dockerfile": f"FROM {name}\n"})
    assert "warning" not in build(host, context, platforms, "-o", tmp_path / "out")
    assert {path.parent.name: path.read_text() for path in tmp_path.glob("out/*/file-0")} == {
        f"linux_{NATIVE}": f"{NATIVE}\n", "linux_s390x": "s390x\n", "linux_arm_v6": "armv6\n",
        "linux_arm_v7": "armv7\n"}
    assert "linux/ppc64le comes from the registry" in build(host, context, "--platform=linux/ppc64le")


@pytest.mark.slow
@pytest.mark.parametrize("tagged", [True, False])
def test_a_classic_build_keeps_the_base_that_it_pulled(host, tmp_path, tagged):
    tag = f"classic-{tagged}"
    name = f"{host.fake.name}/x:{tag}"
    context = write_tree(tmp_path, {"Dockerfile": f"FROM {name}\n"})

    def base_size(*flags):
        build(host, context, "-t", "app", *flags, client="classic")
        return image_files(host, "app")["file-0"].size

    host.fake.image(tag, layers=(2001,), architecture=NATIVE)
    if tagged:
        host.docker("pull", name)
    assert base_size() == 2001
    host.fake.image(tag, layers=(2002,), architecture=NATIVE)
    assert [base_size(), base_size("--pull"), base_size()] == [2001, 2002, 2002]
    if tagged:
        assert inspect(host, name)["RootFS"] == inspect(host, "app")["RootFS"]


@pytest.mark.parametrize("commands", ["pull NAME; rmi NAME", *(pytest.param(text, marks=pytest.mark.slow) for text in (
    "rmi NAME", "image prune -af", "tag app NAME; rmi NAME", "pull NAME; image prune -af --filter=label!=keep"))])
def test_a_classic_build_pulls_a_removed_base_again(host, tmp_path, commands):
    name = f"{host.fake.name}/x:{tmp_path.name}"

    def base_size():
        build(host, write_tree(tmp_path, {"Dockerfile": f"FROM {name}\n"}), "-t", "app", client="classic")
        return image_files(host, "app")["file-0"].size

    host.fake.image(tmp_path.name, layers=(2001,), architecture=NATIVE)
    assert base_size() == 2001
    host.fake.image(tmp_path.name, layers=(2002,), architecture=NATIVE)
    for unrelated in (["rmi", name[:-1]], ["image", "prune", "-f"], ["image", "prune", "-af", "--filter=label=a"]):
        host.run(*unrelated)
    assert base_size() == 2001
    for command in commands.split(";"):
        host.run(*command.replace("NAME", name).split())
    assert base_size() == 2002


def test_registry_insecure_gives_a_warning_unless_the_daemon_agrees(host, tmp_path):
    context = write_tree(tmp_path, {"Dockerfile": "FROM scratch\nCOPY Dockerfile /\n"})
    name = f"{host.fake.name}/x:insecure"
    assert "warning" not in build(host, context, "-o", f"type=registry,name={name},registry.insecure=true",
                                  "--cache-to", f"type=registry,ref={name}-cache,registry.insecure=true")
    assert "registry.insecure=true is ignored for registry.invalid" in build(
        host, context, "-o", "type=image,name=registry.invalid/x,registry.insecure=true")


@pytest.mark.slow
def test_an_image_that_exposes_port_zero_publishes_its_other_ports(daemon, tmp_path):
    build(daemon, write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE}\nEXPOSE 0 80\n"}), "-t", "zero")
    assert set(inspect(daemon, "zero")["Config"]["ExposedPorts"]) == {"0/tcp", "80/tcp"}
    container = daemon.docker("run", "-d", "-P", "zero", "sleep", "600").strip()
    ports = json.loads(daemon.docker("inspect", "-f", "{{json .NetworkSettings.Ports}}", container))
    daemon.docker("rm", "-f", container)
    assert [port for port, bindings in ports.items() if bindings] == ["80/tcp"]
