"""
The main job on a plain Debian, by a user's own commands: Shoal is installed by its package, started by systemd,
and runs containers and a swarm. What is made here is still there when check_package.py replaces the package, and
when check_debian_again.py looks at it after the machine has booted again.
"""

import json
import pathlib
import subprocess
import urllib.request

from guestlib import CGROUP, PLAIN, keys, read, wait_for

MB = 1 << 20
IMAGE = "vm:1"  # vmlib.py has put it there
DATA = pathlib.Path("/var/lib/shoal")
SERVE = "mkdir -p /srv; hostname > /srv/index.html; exec httpd -f -h /srv"
ECHOES = 2


def run(*argv, code=0, seconds=100, **kw):
    kw.setdefault("stdin", subprocess.DEVNULL)
    r = subprocess.run([str(a) for a in argv], capture_output=True, text=True, timeout=seconds,
                       check=False, env=PLAIN, **kw)
    assert r.returncode == code, (argv, r.returncode, r.stdout, r.stderr)
    return r.stdout.strip()


def shoal(*argv, **kw):
    return run("shoal", *argv, **kw)


def install(package):
    """As apt does it, which takes an emulated machine much longer. All that the package needs is there."""
    run("dpkg", "--install", "/shoal/" + package, seconds=200)


def container(name):
    return json.loads(shoal("inspect", name))[0]


def group(name):
    return CGROUP / "shoal.slice/containers" / container(name)["Id"]


def address():
    """The one of this machine's network card."""
    links = json.loads(run("ip", "-json", "-4", "address", "show", "scope", "global"))
    return next(link["addr_info"][0]["local"] for link in links if link["ifname"].startswith("en"))


def page(host, port):
    with urllib.request.urlopen("http://%s:%d/" % (host, port), timeout=30) as r:
        return r.read().decode().strip()


def published():
    """web's page by its port, from this host and from another one behind a cable."""
    assert page("127.0.0.1", 8080) == page(address(), 8080) == container("web")["Id"][:12]
    run("ip", "netns", "add", "other")
    try:
        run("ip", "link", "add", "cable", "type", "veth", "peer", "cable", "netns", "other")
        run("ip", "address", "add", "10.89.0.1/24", "dev", "cable")
        run("ip", "link", "set", "cable", "up")
        run("ip", "-n", "other", "address", "add", "10.89.0.2/24", "dev", "cable")
        run("ip", "-n", "other", "link", "set", "cable", "up")
        run("ip", "-n", "other", "route", "add", "default", "via", "10.89.0.1")
        code = "import check_debian; print(check_debian.page('%s', 8080))" % address()
        assert run("ip", "netns", "exec", "other", "python3", "-c", code) == page("127.0.0.1", 8080)
    finally:
        run("ip", "netns", "delete", "other")


def echoes():
    """The running containers of the service, once they are all there and nothing else of it is."""
    found = []

    def there():
        found[:] = shoal("ps", "-q", "--filter", "label=com.docker.swarm.service.name=echo").split()
        return len(found) == ECHOES
    wait_for(there, 100)
    return found


def reach_each_other():
    """Each task of the service reaches every one by its name, and some by the service's."""
    hosts = {one[:12] for one in echoes()}
    for one in hosts:
        def ask(name, one=one):
            return shoal("exec", one, "sh", "-c",
                         "printf 'GET / HTTP/1.0\\r\\n\\r\\n' | nc -w 5 %s 80 | tail -n 1" % name)
        wait_for(lambda ask=ask: {ask("echo.%d" % (i + 1)) for i in range(ECHOES)} == hosts, 60)
        assert ask("echo") in hosts


def nothing_failed():
    """systemd's own view, once it is through with the start."""
    def state():
        return subprocess.run(["systemctl", "is-system-running"], stdout=subprocess.PIPE, text=True,
                              env=PLAIN, timeout=100, check=False).stdout.strip()
    wait_for(lambda: state() not in ("", "initializing", "starting"), 100)
    failed = run("systemctl", "list-units", "--failed", "--plain", "--no-legend")
    assert (state(), failed) == ("running", "")


def check_a_plain_debian():
    """Control groups v2 alone and AppArmor at work, as Debian has them; nothing has failed so far."""
    assert read("/proc/1/comm") == "systemd" and (CGROUP / "cgroup.controllers").exists()
    assert read("/sys/module/apparmor/parameters/enabled") == "Y"
    nothing_failed()


def check_install():
    install("shoal.deb")
    assert run("systemctl", "is-active", "shoald.socket", "shoald").split() == ["active"] * 2
    with open("/shoal/image.tar", "rb") as image:
        shoal("load", stdin=image)
    info = json.loads(shoal("info", "--format", "json"))
    assert (info["CgroupVersion"], info["Warnings"] or []) == ("2", []), info


check_install.seconds = 300


def check_limits():
    shoal("run", "-d", "--name", "limited", "--restart", "unless-stopped", "--memory", "64m", "--cpus",
          "0.5", "--pids-limit", "40", "--stop-timeout", "1", IMAGE, "sleep", "100000")
    limits = {"memory.max": str(64 * MB), "cpu.max": "50000 100000", "pids.max": "40"}
    assert {name: read(group("limited") / name) for name in limits} == limits
    assert keys(group("limited") / "cgroup.events")["populated"] == "1"
    assert shoal("exec", "limited", "cat", "/sys/fs/cgroup/memory.max") == str(64 * MB)


def check_the_slice():
    """Containers run in it; limits of all together hold, and neither they nor a reload cost a container its own."""
    run("systemctl", "set-property", "shoal.slice", "MemoryMax=900M")
    run("systemctl", "daemon-reload")
    assert read(CGROUP / "shoal.slice/memory.max") == str(900 * MB)
    assert read(group("limited") / "cpu.max") == "50000 100000"
    assert shoal("inspect", "-f", "{{.State.Status}}", "limited") == "running"


def check_a_volume():
    """It gets what the image has at its place, and keeps what was written."""
    shoal("run", "--rm", "-v", "tools:/bin", IMAGE, "sh", "-c", "echo kept > /bin/note")
    assert shoal("run", "--rm", "-v", "tools:/v", IMAGE, "sh", "-c", "/v/cat /v/note") == "kept"
    assert read(DATA / "volumes/tools/_data/note") == "kept"


def check_a_build():
    """A step runs under AppArmor, and the image has its result."""
    shoal("build", "-t", "built", "-", stdin=None, input=f"FROM {IMAGE}\nRUN cat /proc/self/attr/current >/profile\n")
    assert shoal("run", "--rm", "built", "cat", "/profile") == "docker-default (enforce)"


def check_a_published_port():
    shoal("run", "-d", "--name", "web", "--restart", "always", "--stop-timeout", "1", "-p", "8080:80", IMAGE,
          "sh", "-c", SERVE)
    wait_for(lambda: "httpd" in shoal("top", "web"))
    published()


def check_containers_that_end():
    """One by itself, two when the machine goes down: one that is polite and one that has to be killed."""
    shoal("run", "--name", "ended", IMAGE, "sh", "-c", "exit 7", code=7)
    wait = "echo ready; while :; do sleep 0.2; done"
    shoal("run", "-d", "--name", "polite", IMAGE, "sh", "-c", "trap 'exit 5' TERM; " + wait)
    shoal("run", "-d", "--name", "stubborn", "--restart", "on-failure", "--stop-timeout", "4", IMAGE, "sh",
          "-c", "trap '' TERM; " + wait)
    for name in ("polite", "stubborn"):
        wait_for(lambda name=name: "ready" in shoal("logs", name))


def check_a_swarm():
    shoal("swarm", "init")
    shoal("network", "create", "-d", "overlay", "sea")
    shoal("service", "create", "-d", "--name", "echo", "--network", "sea", "--replicas", ECHOES,
          "--stop-grace-period", "1s", IMAGE, "sh", "-c", SERVE)
    reach_each_other()


def check_another_address():
    """What the next boot finds: the machine has moved."""
    settings = pathlib.Path("/etc/systemd/network/uplink.network")
    text = settings.read_text(encoding="ascii")
    assert address() == "10.88.0.11"
    settings.write_text(text.replace("10.88.0.11", "10.88.0.12"), encoding="ascii")
    nothing_failed()
