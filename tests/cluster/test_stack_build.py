"""`stack deploy --build` takes source directories to services on every node, without a registry."""

import json
import os
import shutil
from pathlib import Path

import pytest
from buildlib import write_tree
from swarmimages import LONG_S, shoal
from waiting import wait_for

pytestmark = [pytest.mark.swarm(3, 2), pytest.mark.usefixtures("mended")]

LIMIT_CLIENT_BUILDS = 8
SLEEPS = {"command": ["/busybox", "sleep", "100000"], "stop_grace_period": "0s"}
UPDATE = {"parallelism": 0, "monitor": "100ms"}


def deploy(swarm, directory, services, via="m1", **more):
    (directory / "stack.yml").write_text(json.dumps({"services": services, **more}))
    return shoal(swarm, via, "stack", "deploy", "-d", "--build", "-c", directory / "stack.yml", "Shop")


def versions(swarm, service):
    """Maps the service's running tasks to the content of their file /version."""
    found = {}
    for task in swarm.tasks("m1", service):
        try:
            found[task["ID"]] = Path(f"/proc/{task['Status']['ContainerStatus']['PID']}/root/version").read_text()
        except OSError:
            found[task["ID"]] = None
    return found


def wait_version(swarm, service, version, count):
    def settled():
        found = versions(swarm, service)
        return found if list(found.values()) == [version] * count else None

    return wait_for(f"{service} runs {version}", settled, LONG_S, show=lambda: swarm.tasks("m1", service, False))


def test_every_node_runs_the_build_and_only_changed_services_roll(swarm, tmp_path):
    write_tree(tmp_path, {"web/busybox": Path(shutil.which("busybox")).read_bytes(), "web/version": "one",
                          "web/Dockerfile": "FROM scratch AS base\nCOPY --chmod=755 busybox /\n"
                                            "FROM base\nCOPY version /\n", "token": "hidden"})
    services = {
        "api": {"image": "api:1", **SLEEPS, "deploy": {"update_config": UPDATE}, "build": {
            "dockerfile_inline": 'FROM base\nARG V\nRUN --mount=type=secret,id=token ["/busybox", "sh", "-c", '
                                 '"/busybox test -s /run/secrets/token && echo -n $$V >/version"]\n',
            "additional_contexts": {"base": "service:base"}, "args": ["V=api"], "secrets": ["token"],
            "network": "none", "labels": {"a": "b"}, "tags": ["api:also"]}},
        "base": {"build": {"context": "web", "target": "base"}, **SLEEPS, "deploy": {"replicas": 0}},
        "web": {"build": "web", **SLEEPS, "deploy": {"mode": "global", "update_config": UPDATE}},
        "worker": {"image": "shop_web", **SLEEPS, "deploy": {"update_config": UPDATE}}}
    secrets = {"token": {"file": "token"}}

    deploy(swarm, tmp_path, services, secrets=secrets)
    web, api = wait_version(swarm, "Shop_web", "one", 5), wait_version(swarm, "Shop_api", "api", 1)
    assert swarm.get("m1", "/secrets") == []
    assert swarm.get("m1", "/images/api:also/json")["Config"]["Labels"] == {"a": "b"}
    deploy(swarm, tmp_path, services, secrets=secrets)
    assert versions(swarm, "Shop_web") == web

    # The second change returns to an image that is older than the running one. Both have one size and date.
    for version in ("two", "one"):
        os.utime(write_tree(tmp_path, {"web/version": version}) / "web/version", (1, 1))
        deploy(swarm, tmp_path, services, secrets=secrets)
        wait_version(swarm, "Shop_web", version, 5)
        wait_version(swarm, "Shop_worker", version, 1)
        assert versions(swarm, "Shop_api") == api
    write_tree(tmp_path, {"web/version": "three"})
    deploy(swarm, tmp_path, services, "m2", secrets=secrets)
    wait_version(swarm, "Shop_web", "three", 5)


@pytest.mark.slow
def test_nothing_is_deployed_unless_every_build_succeeds(swarm, tmp_path):
    def failure(services, via="m1"):
        with pytest.raises(AssertionError) as caught:
            deploy(swarm, tmp_path, services, via)
        assert swarm.get("m1", "/services") == []
        return str(caught.value)

    def service(text, **build):
        return {"build": {"dockerfile_inline": f"FROM scratch\n{text}\n", **build}, "deploy": {"replicas": 0}}

    good = {f"s{n}": service(f"LABEL n={n}") for n in range(LIMIT_CLIENT_BUILDS + 1)}
    assert "failed to build bad: " in failure({**good, "bad": service("COPY missing /")})
    assert "not a swarm manager" in failure(good, "w1")
    assert "form a cycle" in failure({"a": service("", additional_contexts={"x": "service:a"})})
    assert "has no build section" in failure({"a": service("", additional_contexts={"x": "service:b"})})
    deploy(swarm, tmp_path, good)
    assert len(swarm.get("m1", "/services")) == len(good)
