"""
Compares what a container or a task sees from inside, on Shoal and on dockerd 26.1.

One script prints the same facts in both. Each fact has a name, such as `mount./dev/shm`, and the manual's page of
differences lists the names whose values may differ.
"""

import needs
import pytest
from differences import unexplained
from enginelib import IMAGE
from insidelib import PROBE, facts
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.peers]


@pytest.fixture(scope="module")
def engines(daemon, dockerd):
    for engine in daemon, dockerd:
        engine.docker("swarm", "init", "--advertise-addr", "127.0.0.1", "--listen-addr", "127.0.0.1:2377")
        engine.docker("network", "create", "local")
        engine.docker("network", "create", "--internal", "internal")
        engine.docker("network", "create", "-d", "overlay", "overlay")
        for kind in "secret", "config":
            engine.docker(kind, "create", kind, "-", text="content")
    yield daemon, dockerd
    daemon.docker("swarm", "leave", "--force")


def compare(kind, ours, theirs):
    found = [(f"{kind}.{name}", ours.get(name), theirs.get(name)) for name in sorted({*ours, *theirs})
             if ours.get(name) != theirs.get(name)]
    assert len(theirs) > 60
    lines = unexplained("Inside a container", found)
    assert not lines, "\n".join(lines)


CONTAINERS = {
    "default": "",
    "none": "--network none",
    "host": "--network host",
    "user-network": "--network local --dns 192.0.2.1 --dns-search example.test --add-host a:192.0.2.2 "
                    "--hostname h --domainname d",
    "internal": "--network internal",
    "read-only": "--read-only --tmpfs /x --shm-size 1m",
    "user": "--user 12:34 --group-add 56 --cap-drop ALL --cap-add KILL --security-opt no-new-privileges -w /x",
    "limits": "--memory 64m --pids-limit 50 --cpus 0.5 --ulimit nofile=100:200 --oom-score-adj 10 --init",
    "volume": "-v /x --mount type=tmpfs,dst=/y --device /dev/null:/dev/other --ipc none",
}


@pytest.mark.parametrize("kind", CONTAINERS)
def test_a_container_sees_the_same(engines, kind):
    flags = CONTAINERS[kind].split()
    compare(kind, *(facts(engine.docker("run", "--rm", *flags, IMAGE, "sh", "-c", PROBE)) for engine in engines))


TASKS = {
    "task": "",
    "task-files": "--secret secret --config src=config,target=/x,mode=0555 --read-only --user 12 --host a:192.0.2.2",
    "task-overlay": "--network overlay --endpoint-mode dnsrr --hostname {{.Service.Name}} --env SLOT={{.Task.Slot}}",
}


@pytest.mark.parametrize("kind", TASKS)
def test_a_task_sees_the_same(engines, kind):
    def run(engine):
        def log():
            text = engine.run("service", "logs", "--raw", kind).stdout.strip()
            return text.endswith("end") and text

        engine.docker("service", "create", "-d", "--no-resolve-image", "--name", kind, "--restart-condition", "none",
                      *TASKS[kind].split(), IMAGE, "sh", "-c", PROBE)
        return facts(wait_for("the output", log, show=lambda: engine.docker("service", "ps", "--no-trunc", kind)))

    compare(kind, *map(run, engines))
