"""A name filter that reaches a limit fails its request, so that no list is silently incomplete."""

import needs
import pytest
from enginelib import IMAGE

pytestmark = [*needs.ENGINE, pytest.mark.slow]

NAME = "a" * 40
TOO_SLOW = "name=(a|a)*[bc]|a$"  # matches NAME, but only after 2^40 attempts
MESSAGE = "the name filters take too long to match"
RUN = ("run", "-d", "--network=none", "--name", NAME, IMAGE, "sleep", "600")


@pytest.mark.parametrize(("kind", "create", "flags", "message"), [
    ("container", RUN, [], MESSAGE),
    ("container", RUN, ["--all"], MESSAGE),
    ("volume", ("create", NAME), [], MESSAGE),
    ("network", ("create", NAME), [], MESSAGE),
    ("network", ("create", "--driver=overlay", NAME), [], "EOF"),
], ids=["running", "all", "volume", "bridge", "overlay"])
def test_a_name_that_cannot_be_matched_fails_the_list(swarm, kind, create, flags, message):
    swarm.docker(kind, *create)
    try:
        result = swarm.run(kind, "ls", *flags, "--filter", TOO_SLOW)
        assert result.returncode == 1
        assert message in result.stderr
        assert NAME in swarm.docker(kind, "ls", *flags, "--filter", "name=^a+$")
    finally:
        swarm.docker(kind, "rm", "--force", NAME)


def test_the_limit_covers_the_whole_list(swarm):
    slow = "name=(z|z){12}[xy]|0$"  # about half of LIMIT_PATTERN_STEPS for each name
    names = [f"{'z' * 30}{number}" for number in range(300)]
    api = swarm.client().api
    api.create_volume(names[0])
    assert swarm.docker("volume", "ls", "-q", "--filter", slow) == names[0]
    for name in names[1:]:
        api.create_volume(name)
    assert MESSAGE in swarm.run("volume", "ls", "--filter", slow).stderr
    assert len(swarm.docker("volume", "ls", "-q", *(f"--filter=name=^{name}$" for name in names)).split()) == len(names)


def test_the_limit_is_renewed_for_each_batch_of_containers(swarm):
    slow = "name=(z|z){8}[xy]|z0$"  # LIMIT_PATTERN_LIST_STEPS suffice for one batch, but not for two
    names = [f"{'z' * 30}{number}" for number in range(2 * 500)]  # LIMIT_CONTAINER_VISITS
    api = swarm.client().api
    for name in names:
        api.create_container(IMAGE, "true", name=name)
    assert swarm.docker("ps", "--all", "--format={{.Names}}", "--filter", slow) == names[0]
    api.prune_containers()
