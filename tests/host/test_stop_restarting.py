"""
Whoever stops or kills a container that its restart policy starts again and again has stopped it, in whatever moment of
its circle.
"""

import random
import threading

import needs
import pytest
from enginelib import IMAGE, docker_sdk
from waiting import chosen_seed, let_pass, wait_for

pytestmark = needs.ENGINE + [pytest.mark.slow]

ROUNDS, VICTIMS = 12, 4
SETTLED_S = 0.5  # longer than the pause before the first restarts


def circle(daemon, name, chance, wrong):
    try:
        stop_again_and_again(daemon, name, chance, wrong)
    except (AssertionError, docker_sdk.errors.APIError) as error:
        wrong.append(error)


def stop_again_and_again(daemon, name, chance, wrong):
    api = daemon.client().api
    for i in range(ROUNDS):
        api.start(name)
        let_pass(chance.uniform(0, 0.15), "the moment of the stop")
        if i % 3:
            api.stop(name, timeout=0)
        else:
            api.kill(name)  # a start that is on its way comes first, and is ended then
            let_pass(SETTLED_S / 2, "such a start would show within it")
            wait_for("its end", lambda: api.inspect_container(name)["State"]["Status"] == "exited")
        began = api.inspect_container(name)["State"]["StartedAt"]
        let_pass(SETTLED_S, "a restart would come within it")
        state = api.inspect_container(name)["State"]
        if (state["Status"], state["StartedAt"]) != ("exited", began):
            wrong.append((i, began, state))


def test_it_stays_stopped(daemon, name):
    names, wrong = [f"{name}-{i}" for i in range(VICTIMS)], []
    for victim in names:
        daemon.docker("create", "--name", victim, "--restart", "always", IMAGE, "sh", "-c", "exit 1")
    circles = [
        threading.Thread(target=circle, args=(daemon, n, random.Random(chosen_seed() + i), wrong))
        for i, n in enumerate(names)
    ]
    for thread in circles:
        thread.start()
    for thread in circles:
        thread.join()
    daemon.docker("rm", "-f", *names)
    assert not wrong, f"{len(wrong)} of {ROUNDS * VICTIMS}: {wrong[:3]}"
