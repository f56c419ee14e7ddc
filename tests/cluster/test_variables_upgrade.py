"""Stacks and backup repositories whose files of variables release 0.4.0 read by other rules than Compose's."""

import json
import shutil
import subprocess

import outside
import pytest
from repositorylib import fails, ok, shoal
from swarmlib import BIN, IMAGE

RELEASE = "1d3b3e51"
pytestmark = [pytest.mark.slow, pytest.mark.peers]


def test_a_stored_source_is_read_as_it_was_deployed(make_cluster, tmp_path):
    def environment():
        return swarm.get("m1", "/services/shop_web")["Spec"]["TaskTemplate"]["ContainerSpec"]["Env"]

    def put(source):
        return swarm.ask("m1", "PUT", "/stacks/shop?resolve-image=never&progress=0", source)

    programs = tmp_path / "bin"
    shutil.copytree(outside.release_programs(RELEASE), programs)
    swarm = make_cluster(1, 0, shoald=programs / "shoald")
    web = {"image": IMAGE, "deploy": {"replicas": 0}, "env_file": "web.env", "environment": {"A": "$HASH$UNSET"}}
    put({"Files": {"compose.yaml": json.dumps({"services": {"web": web}}), ".env": "HASH=#k7\n",
                   "web.env": "B='it'\\''s'\nC=\"a\\$UNSET\"\n"}})
    assert environment() == ["A=", "B=it", "C=a\\"]
    shutil.rmtree(programs)
    shutil.copytree(BIN, programs)
    swarm.tool("stop", "m1")
    swarm.tool("start", "m1")
    swarm.leader()

    for _ in range(2):
        source = swarm.get("m1", "/stacks/shop")["Source"]
        assert source["EarlierSyntax"]
        assert {warning["File"] for warning in put(source)["Warnings"]} >= {".env", "web.env"}
        assert environment() == ["A=", "B=it", "C=a\\"]

    # Once the files mean the same by both rules, later changes are read as Compose reads them.
    source["Files"].update({".env": "HASH='#k7'\nUNSET=\n", "web.env": "B=\"it's\"\n"})
    put(source)
    source = swarm.get("m1", "/stacks/shop")["Source"]
    source["Files"]["web.env"] += "C=#ff6600\n"
    put(source)
    assert "EarlierSyntax" not in source and environment() == ["A=#k7", "B=it's", "C=#ff6600"]


@pytest.mark.parametrize("line, password", [("export RESTIC_PASSWORD='it'\\''s-a-long-secret'", "it"),
                                            ('RESTIC_PASSWORD="OFFICE\\secret"', "OFFICEsecret")])
def test_a_repository_opens_with_the_file_that_created_it(make_cluster, tmp_path, line, password):
    swarm, file = make_cluster(2, 0, formed=False), tmp_path / "restic.env"
    flags = ("--repository", swarm.base / "repository", "--env-file", file)
    file.write_text(line + "\n")
    ok(swarm, "m1", "swarm", "init")
    if password == "it":
        assert "restic.env:1: text follows the closing quote" in fails(swarm, "m1", "backup", "enable", *flags)
        assert not (swarm.base / "repository/config").exists()
    subprocess.run([outside.release_programs(RELEASE) / "shoal", "-H", f"unix://{swarm.socket('m1')}", "backup",
                    "enable", *flags], check=True)
    subprocess.run(["restic", "--no-cache", "--no-lock", "--repo", flags[1], "cat", "config"], check=True,
                   env={"PATH": outside.ENVIRONMENT["PATH"], "RESTIC_PASSWORD": password})
    for node, command in ("m1", "enable"), ("m2", "rebuild"):
        done = shoal(swarm, node, "backup", command, *flags)
        assert done.returncode == 0 and "opens only with the values that release 0.4.0 read" in done.stderr, done
        if command == "enable":
            swarm.tool("crash", "m1")
    file.write_text("RESTIC_PASSWORD=#another\n")
    assert "the password is wrong" in fails(swarm, "m2", "backup", "enable", *flags)
