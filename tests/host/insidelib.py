"""A script that prints what a container sees from inside, and the parser of its output."""

import re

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
