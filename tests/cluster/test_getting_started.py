"""Runs the commands of README.md and docs/getting-started as they are printed, and compares their output."""

import re
import shutil

import manuallib
import pytest
from manuallib import HOST_COMMANDS, blocks, matches, steps
from swarmlib import TOOL, TOP
from waiting import wait_for

PAGES = TOP / "docs/getting-started"
README = TOP / "README.md"
TUTORIAL = [command for command, _ in steps(TOP / "examples/guestbook/README.md")]  # test_tutorial.py runs these
reader = manuallib.reader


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


def test_every_command_is_covered():
    pages = sorted(PAGES.iterdir())
    assert [page.stem for page in pages] == ["first-service", "install", "local-cluster", "migrating-from-swarm"]
    for page in (README, *pages):
        languages = re.findall(r"^```(.*)", page.read_text(), re.M)[::2]
        assert steps(page) and set(languages) <= {"console", "yaml"}, page
    shown = {command for page in (README, *pages) for command, _ in steps(page)}
    for command, (file, text) in HOST_COMMANDS.items():
        assert command in shown, f"no page shows `{command}`"
        assert text in (TOP / file).read_text(), f"{file} no longer runs `{command}`"


def test_the_readme_opens_with_the_tutorial_s_five_commands():
    assert [command for command, _ in steps(README)][:5] == TUTORIAL[:5] and "stack deploy" in TUTORIAL[4]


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
    host.follow(README, skip=TUTORIAL)
    host.follow(PAGES / "install.md")


@pytest.mark.slow
def test_first_service(host):
    host.follow(PAGES / "first-service.md")


@pytest.mark.slow
def test_local_cluster(reader):
    reader.follow(PAGES / "local-cluster.md")


@pytest.mark.slow
@pytest.mark.peers
@pytest.mark.skipif(not (shutil.which("dockerd") and shutil.which("docker")), reason="needs dockerd")
def test_migrating_from_swarm(host):
    page = PAGES / "migrating-from-swarm.md"
    (host.checkout / "stack.yml").write_text(blocks(page, "yaml")[0])
    host.enter += ["env", "DOCKER_HOST=unix:///run/docker.sock"]
    host.prepare(f"""
        echo '{{}}' >dockerd.json
        setsid dockerd --config-file dockerd.json --host "$DOCKER_HOST" --cgroup-parent {cgroup_of(host)}/docker \\
            --exec-opt native.cgroupdriver=cgroupfs >dockerd.log 2>&1 &""")
    wait_for("dockerd", lambda: host.type("docker version").returncode == 0, 90,
             show=(host.checkout / "dockerd.log").read_text)
    host.prepare("""
        deploy/mkimage shop/web:1 web.tar sh -c 'trap exit TERM; httpd -f -h /var/www & wait'
        docker load --input web.tar
        docker swarm init --advertise-addr eth0
        printf s3cret | docker secret create db_password -
        printf 'a\\nb' | docker config create site_config -
        docker stack deploy --resolve-image never --compose-file stack.yml shop""")
    write = "docker exec $(docker ps --quiet) sh -c 'echo Welcome to the shop >/var/www/index.html'"
    wait_for("Docker's task", lambda: host.type(write).returncode == 0, 90, every=0.5,
             show=lambda: host.type("docker service ps --no-trunc shop_web").stdout)
    host.follow(page)
    assert host.prepare("shoal exec shop_web.1 cat /run/secrets/db_password /site_config") == "s3creta\nb"
