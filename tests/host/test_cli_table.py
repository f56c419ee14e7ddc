"""
The two command lines' tables side by side: every command of docker's, and every flag of it, is there
with the same letter and the same want of a value; or `shoal` says what to do instead. What it says
is the list of the known rest.
"""

import functools
import re
import subprocess

import needs
import pytest
from fakedaemon import SHOAL

pytestmark = needs.SHOAL + needs.DOCKER + [pytest.mark.slow]
# Both are taken and change nothing: there is nothing to verify and nothing more to tell.
QUIETLY = {"disable-content-trust", "debug", "log-level", "help"}
# One word a line, with what docker's help has there.
COMMAND = re.compile(r"^  ([a-z][a-z-]*)\*?  +\S", re.M)
FLAG = re.compile(r"^  (?:-(\w), |    )--([a-z0-9-]+)( \S+)?(?:  |$)", re.M)


def output(program, *args):
    done = subprocess.run([program, *args], capture_output=True, text=True, timeout=30, check=False)
    return done.stdout + done.stderr


def section(text, title):
    """The lines below the titles that end in the word."""
    return "\n".join(part.split("\n\n")[0] for part in re.split(rf"^.*{title}:\n", text, flags=re.M)[1:])


@functools.cache
def commands():
    """The paths of docker's commands, and what their help says."""
    found, left = {}, [()]
    while left:
        path = left.pop()
        text = output("docker", *path, "--help")
        inner = COMMAND.findall(section(text, "Commands"))
        left += [(*path, name) for name in inner]
        if not inner or not path:
            found[path] = text
    return found


def flags(text):
    return {name: (letter, bool(value)) for letter, name, value in FLAG.findall(section(text, "Options"))}


@pytest.mark.docker_cli(28, 28)
def test_each_of_dockers_commands_and_flags_is_answered():
    missing = []
    assert len(commands()) > 150
    for path, theirs in commands().items():
        ours = output(SHOAL, *path, "--help")
        if " is not supported: " in ours:
            continue
        if not ours.startswith("Usage:"):
            missing.append((path, ours))
            continue
        known = flags(ours)
        for name, (letter, value) in flags(theirs).items():
            if name in QUIETLY or known.get(name) == (letter, value):
                continue
            said = output(SHOAL, *path, f"--{name}") if name not in known else "another letter or value"
            if f"--{name} is not supported: " not in said:
                missing.append((path, name, letter, value, said.split("\n")[0]))
    assert not missing, "\n".join(map(str, missing))


def test_each_of_dockers_other_names_is_known():
    names = {name for text in commands().values() if "Aliases:" in text
             for name in re.search(r"Aliases:\n  (.*)", text)[1].split(", ")}
    assert len(names) > 50
    for name in names:
        text = output(SHOAL, *name.split()[1:], "--help")
        assert text.startswith("Usage:") or " is not supported: " in text, name


def test_help_offers_what_is_served():
    text = output(SHOAL, "--help")
    titles = re.findall(r"^(\S.*):$", text, re.M)
    assert titles == ["Common Commands", "Management Commands", "Swarm Commands", "Commands", "Global Options"]
    offered = COMMAND.findall(section(text, "Commands"))
    assert len(offered) == len(set(offered))
    for name in offered:
        group = output(SHOAL, name, "--help")
        assert group.startswith(f"Usage:  shoal {name}"), name
        for inner in COMMAND.findall(section(group, "Commands")):
            assert output(SHOAL, name, inner, "--help").startswith("Usage:  shoal "), (name, inner)
    assert output(SHOAL, "help") == text
    assert output(SHOAL, "help", "container", "ls") == output(SHOAL, "ps", "--help")
    assert "not supported" not in text


def test_help_marks_unsupported_flags():
    text = output(SHOAL, "run", "--help")
    assert "storage-opt" not in flags(text) and "--storage-opt" in section(text, "Unsupported Docker Flags").split()
    assert re.search(r"--driver string +Not supported: ", output(SHOAL, "secret", "create", "--help"))
    assert re.search(r"--ingress +Create ", output(SHOAL, "network", "create", "--help"))


@pytest.mark.parametrize("args", [["ps", "--bogus"], ["network", "create", "--bogus"], ["run", "-Z"], ["--bogus"],
                                  ["service", "ls", "-f"], ["rm"], ["network", "create"], ["bogus"],
                                  ["network", "bogus"], ["ps", "x"], ["ps", "--last", "x"], ["kill"]], ids=" ".join)
def test_misuse_ends_as_dockers(args):
    status = [subprocess.run([program, *args], capture_output=True, timeout=30, check=False).returncode
              for program in (SHOAL, "docker")]
    assert status[0] == status[1] != 0
