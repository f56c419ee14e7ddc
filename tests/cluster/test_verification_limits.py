"""
A verification of a backup ends at its time limits.
"""

import pytest
from repositorylib import Repository, fails, ok
from swarmlib import IMAGE

# One hour then takes 7.2 s, and one minute 120 ms.
pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 0), pytest.mark.timers("verification=2ms")]


@pytest.fixture(scope="module")
def repository(shared_swarm):
    return Repository(shared_swarm.base).create().enable(shared_swarm)


def verification_error(swarm, name, *flags):
    """Backs up a service whose running task alone has the file /live, and returns why its verification fails."""
    ok(swarm, "m1", "service", "create", "--quiet", "--no-resolve-image", f"--name={name}", "--stop-signal=KILL",
       "--label=shoal.backup=@yearly", f"--mount=source={name},target=/data", *flags, IMAGE,
       "sh", "-c", "[ -e /data/value ] || touch /live; touch /data/value; exec sleep 1000000")
    ok(swarm, "m1", "exec", f"{name}.1", "sh", "-c", "until [ -e /data/value ]; do sleep 0.1; done")
    ok(swarm, "m1", "backup", "run", name)
    error = fails(swarm, "m1", "backup", "verify", name)
    assert not ok(swarm, "m1", "ps", "-aq", "--filter=name=shoal-verify-")
    return error


def test_a_container_that_stays_in_its_start_period_fails_after_an_hour(swarm, repository):
    error = verification_error(swarm, "starting", "--health-cmd=test -e /live", "--health-interval=200ms",
                               "--health-start-interval=200ms", "--health-start-period=1000h")
    assert "the container was not healthy within 60 minutes" in error


def test_a_command_without_a_probe_is_given_up_after_a_minute(swarm, repository):
    error = verification_error(swarm, "command", "--label=shoal.backup.verify.command=test -e /live")
    assert "exited with status 1" in error
