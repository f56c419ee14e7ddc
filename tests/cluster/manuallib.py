"""
Runs the commands of a manual page as they are printed, and compares their output with the page.

A page shows commands in `console` blocks: "$ " starts a command, and the lines up to the next one are its output, in
which "..." stands for anything. IDs, addresses and times may differ. Commands that change the real host are not run
here; HOST_COMMANDS says where other tests run them.
"""

import contextlib
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from faultlib import skip_unless_possible
from swarmlib import BIN, TOOL, TOP
from waiting import wait_for

# For each command: a file that tests run, and the text in it that is the command. The virtual machines run the
# steps of deploy/setup.sh.
HOST_COMMANDS = {
    "sudo ./deploy/test": (".ci/run", "./deploy/test "),
    "sudo ./deploy/deps": ("tests/deploy/test_deps.py", '"/mnt/deploy/deps"'),
    "./deploy/build": ("tests/runner/plan.py", "deploy/build"),
    "./deploy/package": ("tests/vm/vmdisk.py", '"deploy/package"'),
    "sudo ./deploy/deps --for release": ("tests/deploy/test_deps.py", '"/mnt/deploy/deps"'),
    "./deploy/release": ("tests/vm/vmrelease.py", '"deploy/release"'),
    "sudo cmake --install build --prefix /usr/local":
        ("tests/deploy/test_package.py", '"cmake", "--install", BUILD, "--prefix"'),
    "sudo ufw allow 80,443/tcp": ("tests/cluster/test_proxy_firewall.py", 'ufw("allow", "80,443/tcp")'),
    "sudo reboot": ("tests/vm/vmsite.py", "systemctl reboot"),
    "systemctl is-active shoald.socket shoald":
        ("tests/vm/guest/check_debian.py", '"systemctl", "is-active", "shoald.socket", "shoald"'),
    "sudo dpkg --remove shoal": ("tests/vm/guest/check_package.py", '"dpkg", "--remove", "shoal"'),
    "sudo dpkg --purge shoal": ("tests/vm/guest/check_package.py", '"dpkg", "--purge", "shoal"'),
    "tar -xzf shoal-VERSION-linux-amd64.tar.gz": ("tests/vm/guest/check_tarball.py", '"tar", "-xzf"'),
    "sudo shoal-VERSION-linux-amd64/install.sh": ("tests/vm/guest/check_tarball.py", 'run(TREE / "install.sh"'),
    "sudo shoal-VERSION-linux-amd64/install.sh --no-start": ("tests/deploy/test_install.py", "--no-start;"),
    "sudo /opt/shoal/current/install.sh --uninstall":
        ("tests/vm/guest/check_tarball.py", '"/opt/shoal/current/install.sh", "--uninstall"'),
    "sudo apt install ./shoal_*.deb": ("tests/deploy/test_package_upgrade.py", "apt install ./shoal_*.deb"),
    "sudo rpm --upgrade shoal-*.rpm": ("tests/deploy/test_install.py", "rpm --upgrade"),
    "sudo systemctl restart shoald": ("tests/vm/guest/check_unit.py", "systemctl restart shoald.service"),
    "sudo journalctl -u shoald": ("tests/vm/guest/check_debian_again.py", '"journalctl", "-b", "-1", "-u", "shoald"'),
    "sudo groupadd --system shoal": ("deploy/setup.sh", "groupadd --system shoal"),
    "sudo systemctl daemon-reload": ("deploy/setup.sh", "systemctl daemon-reload"),
    "sudo systemctl enable shoald.socket shoald.service": ("deploy/setup.sh", "enable shoald.socket shoald.service"),
    "sudo systemctl start shoald.socket shoald.service": ("deploy/setup.sh", "systemctl start shoald.socket"),
}

# These commands change nothing, so they are repeated until the swarm has reached the state that the page shows.
QUERY = re.compile(r"curl |(sudo )?(deploy/cluster in \w+ )?\S*(shoal|docker) (\w+ )?"
                   r"(ls|ps|logs|services|data|status|stats|history|impact|autoscale|dns$)\b")

VARYING = [
    (r"\+git\d{14}(\.[0-9a-z]+)+", ""),  # the build's part of a version
    (r"\b([0-9a-z]{25}|[0-9a-z]{12})\b", "ID"),
    (r"(^|snapshot )[0-9a-f]{8}\b", r"\1ID"),
    (r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d [+-]\d{4} \w+|[\d-]{8,10}T[\d:]{6,8}Z", "TIME"),
    (r"\([\d.]+[kMGT]?B\)", "(SIZE)"),
    (r"(a recovery takes|\(restore|, start) [\d.ms]+", r"\1 DURATION"),
    (r"\b(\d+m)?\d+s\b", "AGE"),
    (r"(downtime was|failover took|restore took) \S+", r"\1 DURATION"),
    (r"\b\d+\.\d+\.\d+\.\d+\b", "ADDRESS"),
    (r"\b\d+\.\d+\.\d+\b", "VERSION"),
    (r"\b(has|needs|up to) [\d.]+[kMGT]?B\b", r"\1 SIZE"),
    (r"([Ll]ess than a|[Aa]bout a|\d+) (second|minute)s? ago", "AGO"),
    (r"running \d+ hub \S+", "running PID hub SOCKET"),
    (r"\b(Leader|Reachable)\b", "MANAGER"),  # any manager may win an election
    (r":latest [mw]\d ", ":latest NODE "),
    (r"^web\.\d\.ID@", "web.SLOT.ID@"),  # the tasks' log lines come in any order
]


def blocks(page, language):
    return re.findall(rf"^```{language}\n(.*?)^```$", page.read_text(), re.M | re.S)


def commands_of(block):
    """Returns (command, expected output) pairs. A command continues after a backslash or a pipe."""
    return re.findall(r"^\$ ((?:.*[\\|]\n)*.*)\n((?:(?!\$ ).*\n)*)", block, re.M)


def steps(page):
    return [step for block in blocks(page, "console") for step in commands_of(block)]


def normalized(text):
    text = "".join(" ".join(line.split()) + "\n" for line in text.splitlines() if line.strip())
    for pattern, replacement in VARYING:
        text = re.sub(pattern, replacement, text, flags=re.M)
    return text


def matches(expected, output):
    """The pages show a kernel that can encrypt, which this one need not be."""
    output = output.replace("Traffic between the nodes of this swarm is not encrypted.\n", "")
    pattern = "".join(r"(?:.*\n)*" if line == "..." else re.escape(line).replace(r"\.\.\.", ".*") + "\n"
                      for line in normalized(expected).splitlines())
    # A client that sees a crash before the verdict prints the task's log then, instead of after the verdict.
    early = re.search(r"^\S+: task \w+ has ended: .*\n(  Last log lines:\n(?:    \| .*\n)+)", output, re.M)
    return any(re.fullmatch(pattern, normalized(text)) for text in (output, output + early[1] if early else output))


class Reader:
    """Someone who types the commands of a page into a shell, in a checkout that is already built."""

    def __init__(self, base):
        self.checkout = base / "shoal"
        self.enter = []
        shutil.copytree(TOP / "deploy", self.checkout / "deploy")
        (self.checkout / "build/bin").mkdir(parents=True)
        for program in ("shoal", "shoald", "shoal-shim", "shoal-init", "shoal-log", "shoal-compose", "shoal-unpack"):
            shutil.copy(BIN / program, self.checkout / "build/bin")
        self.script("deploy/deps", "")
        self.script("deploy/build", "")
        self.script("build/bin/sudo", 'exec env "$@"')  # the test is root already
        self.env = {"PATH": f"{self.checkout}/build/bin:{os.environ['PATH']}", "HOME": str(base),
                    "SHOAL_CLUSTER_DIR": str(base / "c"),
                    **{name: os.environ[name] for name in ("HTTP_PROXY", "HTTPS_PROXY")}}

    def script(self, name, text):
        (self.checkout / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.checkout / name).chmod(0o755)

    def type(self, command):
        return subprocess.run([*self.enter, "bash", "-eo", "pipefail", "-c", f"cd {self.checkout}\n{command}"],
                              env=self.env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=300, check=False)

    def prepare(self, command):
        done = self.type(command)
        assert done.returncode == 0, f"{command}\n{done.stdout}"
        return done.stdout.strip()

    def check(self, command, expected, status=0):
        outputs, fails = [], bool(status) or expected.startswith("Error")

        def as_shown():
            done = self.type(command)
            outputs.append(f"exit status {done.returncode}:\n{done.stdout}")
            return bool(done.returncode) == fails and matches(expected, done.stdout)

        if QUERY.match(command):
            wait_for(f"the output of `{command}`", as_shown, 90, every=0.2, show=lambda: outputs[-1])
        else:
            assert as_shown(), f"$ {command}\nThe page shows:\n{expected}but it printed, with {outputs[-1]}"

    def follow(self, page, skip=()):
        for command, expected in steps(page):
            if command not in HOST_COMMANDS and command not in skip:
                self.check(command, expected)


@contextlib.contextmanager
def reader_home():
    skip_unless_possible()
    base = Path(tempfile.mkdtemp(prefix="shoal-manual-", dir="/var/tmp"))
    try:
        yield base
    finally:
        subprocess.run([TOOL, "--dir", base / "c", "down"], capture_output=True, timeout=300, check=False)
        shutil.rmtree(base)


@pytest.fixture
def reader():
    with reader_home() as base:
        yield Reader(base)


@pytest.fixture
def host(reader):
    """A reader on the host node1, which has its own network, /run and /var/lib, and a daemon outside any swarm."""
    reader.prepare("""
        deploy/cluster up --no-swarm
        deploy/cluster stop m1
        mkdir "$HOME/lib"
        deploy/cluster in m1 sh -ec 'hostname node1; mount -t tmpfs run /run; mount --bind "$HOME/lib" /var/lib'
        deploy/cluster start m1""")
    reader.enter = [str(TOOL), "in", "m1"]
    return reader


def cgroup_of(host):
    """Returns the cgroup that `deploy/cluster down` empties and removes."""
    return host.prepare(r"""tr '\0' '\n' </proc/$(cat "$SHOAL_CLUSTER_DIR/m1/shoald.pid")/cmdline | tail -n 1""")
