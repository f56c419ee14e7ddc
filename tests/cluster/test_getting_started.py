"""
Runs the commands of README.md and of the pages on installing and the local cluster as they are printed, and
compares their output. test_tutorial.py runs those of docs/guide.
"""

import re

import manuallib
import pytest
from guidelib import CLUSTER, INSTALLATION, OFFLINE, OPTIONS, UPGRADE, section_steps
from guidelib import PAGES as GUIDE
from manuallib import HOST_COMMANDS, blocks, cgroup_of, matches, steps
from swarmlib import TOOL, TOP

README = TOP / "README.md"
LOCAL_CLUSTER = TOP / "docs/reference/local-cluster.md"
reader = manuallib.reader
host = manuallib.host


def test_every_command_is_covered():
    assert sorted((TOP / "docs/guide").iterdir()) == sorted(GUIDE)
    pages = [README, INSTALLATION, LOCAL_CLUSTER, UPGRADE, OFFLINE, *GUIDE]
    for page in pages:
        languages = re.findall(r"^ *```(.*)", page.read_text(), re.M)[::2]
        assert steps(page) and set(languages) <= {"console", "yaml"}, page
        assert len(steps(page)) == len(re.findall(r"^ *\$ ", page.read_text(), re.M)), page
    shown = {command for page in pages for command, _ in steps(page)}
    for command, (file, text) in HOST_COMMANDS.items():
        assert command in shown, f"no page shows `{command}`"
        assert text in (TOP / file).read_text(), f"{file} no longer runs `{command}`"
    run = section_steps(INSTALLATION, "Quick start", *OPTIONS)
    assert [step for step in steps(INSTALLATION) if step not in run and step[0] not in HOST_COMMANDS] == []


def test_the_guide_runs_each_of_its_six_commands_once_and_in_order():
    six = re.findall(r"^\| \d\. `(shoal .*?)` \|", CLUSTER.read_text(), re.M)
    run = [" ".join(command.split()[1:4]) for page in GUIDE[1:3] for command, _ in section_steps(page)
           if command.startswith("sudo shoal ")]
    assert len(six) == 6 and run[:6] == six


def test_the_text_of_the_guide_names_only_commands_that_it_runs():
    run = [command for page in GUIDE for command, _ in steps(page)]
    for page in GUIDE:
        for command in re.findall(r"`(?:sudo )?(shoal [^`]+)`", page.read_text()):
            assert any(" ".join(command.split()) in line for line in run), f"{page.name} names `{command}`"


def test_the_guide_shows_the_stack_file_of_the_example():
    example = (TOP / "examples/guestbook/compose.yaml").read_text()
    assert blocks(TOP / "docs/guide/first-application.md", "yaml") == [example.partition("\n")[2]]


def test_each_page_of_the_guide_ends_with_a_link_to_the_next():
    for page, following in zip(GUIDE, GUIDE[1:]):
        assert page.read_text().endswith(f"]({following.name}).\n"), page


def test_output_is_compared_loosely():
    assert matches("e2vzwab5delg  web  3/3\n...\n", "d1lzreo53h5c web 3/3\nmore\nlines\n")
    assert not matches("e2vzwab5delg  web  3/3\n", "d1lzreo53h5c web 2/3\n")
    assert not matches("", "a warning\n")


@pytest.mark.slow
def test_quick_start(host):
    # Cgroups are shared with the real host, where `--down` must not kill the containers of a real quick start.
    script = host.checkout / "deploy/quickstart"
    text, replaced = re.subn(r"^CGROUP=.*", f"CGROUP={cgroup_of(host)[1:]}/quickstart", script.read_text(), flags=re.M)
    assert replaced == 1
    script.write_text(text)
    host.prepare(f"{TOOL} stop m1")
    host.enter += ["env", "-u", "SHOAL_HOST", "-u", "DOCKER_HOST"]
    host.follow(README)
    for command, expected in section_steps(INSTALLATION, "Quick start"):
        host.check(command, expected)


@pytest.mark.slow
def test_local_cluster(reader):
    reader.follow(LOCAL_CLUSTER)
