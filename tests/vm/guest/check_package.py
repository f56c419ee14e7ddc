"""
What happens to the Debian package after check_debian.py has installed it: an upgrade, its removal and return, and
a purge. The containers are those that are there by then.
"""

import json
import pathlib

from check_debian import (CGROUP, DATA, container, install, nothing_failed, published, read, run, shoal, wait_for)

SETTINGS = pathlib.Path("/etc/shoal/daemon.json")
STRANGER = "shoal:another:bridge:1"  # the alias of a link that another daemon on this host has made
# Not looked at for files: what is none, the checks' own, and what tells of the past or what an operator has set.
APART = ["/proc", "/sys", "/dev", "/shoal", "/run/systemd", "/run/log", "/var/log", "/etc/systemd/system.control",
         "/run/shoal-install.lock"]


def daemon():
    return int(run("systemctl", "show", "--property=MainPID", "--value", "shoald"))


def running():
    """Their names, by their first processes."""
    found = {}
    for c in map(container, shoal("ps", "-q").split()):
        found[c["State"]["Pid"]] = c["Name"]
    return found


def at_work():
    """Processes, mounts, links, rules and control groups: nothing, once the package is not installed."""
    programs = run("ps", "-e", "-o", "comm=").splitlines()
    mounts = [line.split()[4] for line in read("/proc/self/mountinfo").splitlines()]
    links = [link.get("ifalias", "") for link in json.loads(run("ip", "-json", "link", "show"))]
    return ([p for p in programs if p.startswith("shoal")]
            + [m for m in mounts if m.startswith(("/run/shoal", str(DATA)))]
            + [a for a in links if a.startswith("shoal:") and a != STRANGER]
            + [r for r in run("nft", "list", "ruleset").splitlines() if "shoal" in r or "devgroup" in r]
            + [str(g) for g in CGROUP.glob("**/*shoal*/")])


def files():
    apart = [word for path in APART for word in ("-path", path, "-prune", "-o")]
    return run("find", "/", *apart, "-iname", "*shoal*", "-print").splitlines()


def volumes_delete():
    """Deletes the volumes that a purge has left, and the data root, which must have nothing else."""
    if DATA.exists():
        run("rm", "-r", str(DATA / "volumes"))
        DATA.rmdir()


def check_an_upgrade():
    """The daemon is a new one and has an operator's settings; its containers have not noticed."""
    SETTINGS.write_text('{"labels": ["place=cellar"]}\n', encoding="ascii")
    old, before = daemon(), running()
    install("next.deb")
    assert run("dpkg-query", "-W", "-f", "${Version}", "shoal").endswith("+next")
    assert daemon() not in (0, old) and running() == before
    assert json.loads(shoal("info", "--format", "json"))["Labels"] == ["place=cellar"]
    published()
    nothing_failed()


check_an_upgrade.seconds = 300


def check_a_removal():
    """Nothing runs, and all is there again with the package: containers by their policies, volumes, settings."""
    run("ip", "link", "add", "stranger", "type", "bridge")
    run("ip", "link", "set", "stranger", "alias", STRANGER)
    run("dpkg", "--remove", "shoal", seconds=200)
    assert at_work() == []
    assert run("ip", "link", "show", "stranger")
    assert read(DATA / "volumes/tools/_data/note") == "kept"
    nothing_failed()
    install("next.deb")
    wait_for(lambda: {"/web", "/limited"} <= set(running().values()), 100)
    assert "cellar" in read(SETTINGS)
    wait_for(lambda: "httpd" in shoal("top", "web"))
    published()


check_a_removal.seconds = 500


def check_a_purge():
    """With volumes, containers that run, and the node's part in its swarm, if it is in one."""
    run("dpkg", "--purge", "shoal", seconds=200)
    assert read(DATA / "volumes/tools/_data/note") == "kept"
    volumes_delete()
    assert (at_work(), files()) == ([], [])
    assert "shoal" not in read("/etc/group")
    nothing_failed()


check_a_purge.seconds = 300
