"""
After the machine of check_debian.py has booted again, with another address: all that was to last is there,
and what was to run runs, though nobody has done anything.
"""

import json

from check_debian import (DATA, IMAGE, MB, address, container, group, nothing_failed, published,
                          reach_each_other, read, run, shoal, wait_for)


def state(name):
    s = container(name)["State"]
    return s["Status"], s["ExitCode"]


def check_the_start():
    """multi-user.target, after which the checks run, waits for neither the address nor the daemon."""
    wait_for(lambda: run("systemctl", "show", "--value", "-p", "ActiveState", "shoald") == "active", 90)
    assert address() == "10.88.0.12"
    nothing_failed()


def check_only_the_shutdown_withdrew_the_tasks():
    """And not the upgrade's restart of the daemon."""
    assert run("journalctl", "-b", "-1", "-u", "shoald").count("as the host goes down") == 1


def check_containers():
    """By their restart policies, and by how each has ended."""
    for name in ("limited", "web", "stubborn"):
        wait_for(lambda name=name: state(name) == ("running", 0), 200)
    assert read(group("limited") / "memory.max") == str(64 * MB)
    ends = state("ended"), state("polite")
    assert ends == (("exited", 7), ("exited", 5)), (ends, container("polite")["State"])


check_containers.seconds = 300


def check_the_volume():
    assert shoal("run", "--rm", "-v", "tools:/v", IMAGE, "sh", "-c", "/v/cat /v/note") == "kept"
    assert read(DATA / "volumes/tools/_data/note") == "kept"


def check_the_port():
    wait_for(lambda: "httpd" in shoal("top", "web"))
    published()


def check_the_swarm():
    """The node is its manager again, by its new address, and the service's tasks find each other."""
    def ready():
        info = json.loads(shoal("info", "--format", "json"))["Swarm"]
        return info["ControlAvailable"] and not info["Error"] and info["NodeAddr"] == address()
    wait_for(ready, 60)
    reach_each_other()
    assert "2/2" in shoal("service", "ls")
