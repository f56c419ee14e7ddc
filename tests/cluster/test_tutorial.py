"""
Runs the tutorial in examples/guestbook as it is printed, with pebble as the CA and Chromium as the visitor.
SeaweedFS is the S3 provider.

The hosts have no registry or mirror, so the two base images are made from Debian's packages, and loaded on both.
"""

import shutil

import manuallib
import outside
import pytest
from acmelib import Pebble
from browserlib import ENTER, Browser, in_hub
from manuallib import HOST_COMMANDS, steps
from storagelib import SECRET, s3_server
from swarmimages import shoal
from swarmlib import BIN, TOOL, TOP
from trafficlib import HUB, node_address

pytestmark = [pytest.mark.slow, pytest.mark.peers]
reader = manuallib.reader
EXAMPLE = TOP / "examples/guestbook"
NAME = "guestbook.example.com"

# The packages are installed already, so apt needs no source. PostgreSQL requires the password, as its real image does.
IMAGES = {
    "debian:12-slim": "FROM debian-root\nRUN : >/etc/apt/sources.list",
    "postgres:17": "FROM postgres-root\nCMD /start\nRUN sed -i 's/--auth=trust/--auth-host=scram-sha-256 "
                   "--pwfile=$POSTGRES_PASSWORD_FILE/; s/all trust/all scram-sha-256/' /start",
}


def build_base_images(swarm, directory):
    shoal(swarm, "m1", "import", outside.debian_archive("gunicorn", "python3-flask", "python3-psycopg2"), "debian-root")
    shoal(swarm, "m1", "import", outside.postgres_archive(swarm.base / "postgres.tar"), "postgres-root")
    for tag, text in IMAGES.items():
        (directory / "Dockerfile").write_text(text)
        shoal(swarm, "m1", "build", "--tag", tag, directory)
    shoal(swarm, "m1", "save", "--output", swarm.base / "base.tar", *IMAGES)
    shoal(swarm, "m2", "load", "--input", swarm.base / "base.tar")


def localized(text):
    return (text.replace("https://s3.example.com", f"http://{HUB}:8333").replace("YOUR_KEY", "user-of-s3")
            .replace("YOUR_SECRET", SECRET))


def problems(swarm, node):
    return [p for p in swarm.get(node, "/problems")["Problems"] if p["Code"] != "node-warning"]


def test_the_tutorial_works_as_printed(make_cluster, reader, tmp_path, tmp_path_factory):
    shoald = outside.shoald_with_haproxy("release", BIN, tmp_path_factory.mktemp("release"))  # as in the package
    swarm = make_cluster(2, 0, formed=False, shoald=shoald)
    build_base_images(swarm, tmp_path)
    (bucket := swarm.base / "s3").mkdir()
    shutil.copytree(EXAMPLE, reader.checkout, dirs_exist_ok=True)
    reader.enter = [str(TOOL), "--dir", str(swarm.dir), "in", "m1"]
    commands = [tuple(map(localized, step)) for step in steps(EXAMPLE / "README.md")]
    loss = max(i for i, (command, _) in enumerate(commands) if command in HOST_COMMANDS)  # the second installation

    def follow(part):
        for command, expected in part:
            if command not in HOST_COMMANDS:
                reader.check(" ".join([command, *ca.flags]) if "proxy enable" in command else command, expected)

    with (Pebble(swarm) as ca, s3_server(swarm, bucket), in_hub(swarm),
          Browser(tmp_path, {NAME: node_address("m1")}) as page):
        ca.point(NAME, node_address("m1"))
        reader.env.update(CURL_CA_BUNDLE=str(ca.root), NO_PROXY=NAME)
        follow(commands[:5])
        database = swarm.tasks("m1", "guestbook_db")[0]["ID"]
        page.driver.get(f"http://{NAME}/")
        page.type("[name=body]", "Ada was here" + ENTER)
        page.sees("Hello", "Ada was here")
        assert page.driver.current_url == f"https://{NAME}/"
        assert page.run("return performance.getEntriesByType('navigation')[0].nextHopProtocol") == "h2"
        follow(commands[5:loss])
        page.driver.refresh()
        page.sees("Ahoy", "Ada was here")
        assert ca.orders() == [NAME] and swarm.tasks("m1", "guestbook_db")[0]["ID"] == database
        assert problems(swarm, "m1") == []

        swarm.tool("crash", "m1")
        ca.point(NAME, node_address("m2"))
        reader.enter[-1] = "m2"
        follow(commands[loss:])
        assert "Ada was here" in reader.prepare(f"curl -s https://{NAME}")
        assert ca.orders() == [NAME]
        assert problems(swarm, "m2") == []
