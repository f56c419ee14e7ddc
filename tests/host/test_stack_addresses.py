"""A stack's new network is large enough for its services, and a stack that cannot fit is refused."""

import json

import needs
import pytest
import scopelib
from enginelib import IMAGE
from stackdirlib import Stack
from waiting import wait_for

pytestmark = needs.ENGINE


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    with scopelib.manager(tmp_path_factory.mktemp("addresses")) as made:
        yield made


@pytest.fixture
def stack(host, tmp_path):
    made = Stack(host, tmp_path)
    yield made
    made.admin.ask("DELETE", made.path)


def deploy(stack, replicas, status, **network):
    """Deploys tasks that take addresses, but fit on no node. Returns the response's text."""
    web = {"image": IMAGE, "deploy": {"replicas": replicas, "placement": {"constraints": ["node.id==none"]}}}
    files = {"compose.yaml": json.dumps({"services": {"web": web}, "networks": {"default": network}})}
    got, text = stack.admin.ask("PUT", f"{stack.path}?resolve-image=never", {"Files": files})
    assert got == status, text
    return text


def prefix_length(stack, name):
    config = wait_for("the subnet", lambda: stack.admin.get(f"/networks/{name}")["IPAM"].get("Config"))
    return int(config[0]["Subnet"].partition("/")[2])


def test_a_stack_that_outgrows_its_network_is_refused_until_it_gets_a_new_one(stack):
    deploy(stack, 1, 201)
    assert prefix_length(stack, f"{stack.name}_default") == 24
    assert "has 253 addresses, but the stack needs 254" in deploy(stack, 253, 400)
    assert stack.admin.get(stack.path)["Version"] == 1
    deploy(stack, 253, 200, name=f"{stack.name}_larger")
    assert prefix_length(stack, f"{stack.name}_larger") == 23
    deploy(stack, 253, 200, name=f"{stack.name}_larger")


@pytest.mark.parametrize("subnet", ["10.77.0.0/29", "0.0.0.0/29"])
def test_a_subnet_that_the_file_gives_must_fit(stack, subnet):
    ipam = {"config": [{"subnet": subnet}]}
    assert "has 5 addresses, but the stack needs 6" in deploy(stack, 5, 400, ipam=ipam)
    deploy(stack, 4, 201, ipam=ipam)
