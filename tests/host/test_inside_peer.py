"""
Compares what a container or a task sees from inside, on Shoal and on dockerd 26.1.

One script prints the same facts in both. Each fact has a name, such as `mount./dev/shm`, and the manual's page of
differences lists the names whose values may differ.
"""

import re

import needs
import pytest
from differences import unexplained
from enginelib import IMAGE
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.peers]

# Each line of the output is "NAME VALUE".
PROBE = r"""
awk '{for (i = 7; $i != "-"; i++); print "mount." $5, $6, $(i + 1)}' /proc/self/mountinfo
for path in /dev /dev/shm /etc/hosts /etc/hostname /etc/resolv.conf /.dockerenv /dev/* /run/secrets \
            /run/secrets/* /x; do
    [ -e $path ] && stat -c "file.%n %F %a %u:%g %t,%T" $path
done
df -k /dev /dev/shm | awk 'NR > 1 {print "size." $6, $2}'
for file in hosts resolv.conf; do grep -v '^#' /etc/$file | awk -v f=$file 'NF {$1 = $1; print f "." $1, $0}'; done
tr '\0' '\n' </proc/$$/environ | sed 's/^/env./; s/=/ /'
grep -E '^(Umask|Uid|Gid|Groups|Cap|NoNewPrivs|Seccomp:|SigBlk)' /proc/$$/status | sed 's/^/status./; s/:/ /'
awk 'NR > 1 {name = substr($0, 5, 21); sub(/ +$/, "", name); gsub(/ /, "_", name)
             print "limit." name, substr($0, 27, 41)}' /proc/$$/limits
awk -F: '{print "cgroup." $2, $3}' /proc/$$/cgroup
for kind in tcp udp; do
    awk -v k=$kind 'NR > 1 {print "socket." k, substr($2, 1, 8), $2 ~ /:0035/ ? 53 : "other"}' /proc/net/$kind
done
awk 'NR > 1 {print "route." ($2 == "00000000" ? "default" : $1), $1, $8}' /proc/net/route
for link in /sys/class/net/*; do [ -e $link/mtu ] && echo link.${link##*/} $(cat $link/mtu $link/flags); done
for key in ipv4/ip_unprivileged_port_start ipv4/ping_group_range ipv4/ip_forward \
           ipv6/conf/lo/disable_ipv6 ipv6/conf/eth0/disable_ipv6; do
    echo sysctl.$key $(cat /proc/sys/net/$key 2>/dev/null)
done
echo process.oom $(cat /proc/$$/oom_score_adj)
echo process.pid $(($$ == 1))
echo process.cwd $(pwd)
echo process.descriptors $(ls /proc/self/fd)
echo process.hostname $(hostname)
echo end
"""


def facts(output):
    found = {}
    assert output.endswith("end"), output
    output = re.sub(r"\b[0-9a-f]{64}\b|\b[0-9a-f]{12}\b|shoal-test-\w+", "ID", output)
    for line in re.sub(r"\b(172|10)\.\d+\.\d+\.\d+\b", "IP", output).splitlines():
        name, *words = line.split()
        found.setdefault(name, []).append(" ".join(words))
    return {name: sorted(values) for name, values in found.items()}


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
