"""The rules in which Docker's classic builder differs from BuildKit. The peers test requires the same of dockerd."""

import subprocess

import needs
import outside
import pytest
from apilib import Dockerd
from buildlib import build, inspect, write_tree
from enginelib import IMAGE, TOP

pytestmark = needs.ENGINE + needs.SHOAL + [pytest.mark.slow]

FILES = {"a.txt": "a", "b.txt": "b", "rootfs/link/sub/f": "1", "rootfs/file/f": "2", "rootfs/dangling/f": "3"}
LINKS = "RUN mkdir -m 700 /real && ln -s real /link && ln -s nowhere /dangling && : >/file"
# Each of these builds with the classic API, and fails with BuildKit.
CLASSIC_ONLY = {
    "variables": 'ENV V=env\nARG V\nARG PATH=/nowhere\nWORKDIR /$V\nRUN test "$V $PWD" = "env /env" && sleep 0',
    "volumes": "VOLUME /data /var/x/y\nUSER 7\nRUN test $(stat -c %u:%a /data) = 0:755\nUSER 0\nRUN chown 5 /var/x/y",
    "empty": "RUN []",
    "marker": "RUN test -f /.dockerenv",
    "links": f"{LINKS}\nCOPY rootfs /\nRUN test $(cat /link/sub/f /file/f /dangling/f) = 123",
    "group": "RUN echo web:x:7:8::/: >>/etc/passwd && echo web:x:9: >>/etc/group\nCOPY --chown=web a.txt /\n"
             "RUN test $(stat -c %u:%g /a.txt) = 7:9",
    "replace": "RUN mkdir -p /file/f/sub /to/a.txt/sub\nCOPY rootfs /\nCOPY a.txt /to/\n"
               "RUN test $(cat /file/f /to/a.txt) = 2a",
}
# Each of these builds with BuildKit, and fails with the classic API.
BUILDKIT_ONLY = {
    "COPY *.jar /app.jar": "no source files were specified",
    "ADD *.jar *.war /app/": "no source files were specified",
    "COPY *.txt /one": "the destination must be a directory and end with a /",
}


def context_of(tmp_path, steps):
    return write_tree(tmp_path, {**FILES, "Dockerfile": f"FROM {IMAGE} AS first\n{steps}\n"})


@pytest.mark.parametrize("case", CLASSIC_ONLY)
def test_what_only_the_classic_builder_accepts(daemon, tmp_path, case):
    context = context_of(tmp_path, CLASSIC_ONLY[case])
    build(daemon, context, "--build-arg", "V=arg", client="classic")
    build(daemon, context, "--build-arg", "V=arg", fails=True)


@pytest.mark.parametrize("steps", BUILDKIT_ONLY)
def test_what_the_classic_builder_refuses_even_if_buildkit_has_cached_it(daemon, tmp_path, steps):
    context = context_of(tmp_path, steps)
    build(daemon, context)
    assert BUILDKIT_ONLY[steps] in build(daemon, context, client="classic", fails=True)


def check_metadata(engine, directory):
    write_tree(directory, {"Dockerfile": f"ARG BASE={IMAGE}\nFROM $BASE\nWORKDIR /x/y/../z/\n"})
    for flags in ([], [], ["--no-cache"]):
        output = build(engine, directory, "-t", "metadata", *flags, client="classic")
        assert f"ARG BASE={IMAGE}\nStep 2/3" in output
    assert inspect(engine, "metadata")["Config"]["WorkingDir"] == "/x/z"


def test_a_global_argument_has_no_result_and_the_working_directory_is_clean(daemon, tmp_path):
    check_metadata(daemon, tmp_path)


def test_an_owner_without_a_group_of_its_name_gets_its_primary_group(daemon, tmp_path):
    """dockerd fails."""
    build(daemon, context_of(tmp_path, "RUN echo web:x:7:8::/: >>/etc/passwd\nCOPY --chown=web a.txt /\n"
                                       "RUN test $(stat -c %u:%g /a.txt) = 7:8"), client="classic")


def test_metadata_has_the_time_of_its_first_build(daemon, tmp_path):
    def built(*flags):
        build(daemon, context_of(tmp_path, "LABEL dated=1"), "-t", "dated", *flags, client="classic")
        return inspect(daemon, "dated")

    first = built()
    assert first["Created"] != inspect(daemon, IMAGE)["Created"] and built()["Id"] == first["Id"]
    daemon.client().api.prune_builds()
    assert built("--cache-from", "dated")["Id"] == first["Id"]
    assert built("--no-cache")["Created"] != first["Created"]


def test_the_base_image_is_an_ancestor(daemon, tmp_path):
    build(daemon, context_of(tmp_path, "ENV A=1\nENV B=2"), "-t", "child", client="classic")
    api = daemon.client().api
    child = api.create_container("child", "true")["Id"]
    committed = api.commit(child)["Id"]
    grandchild = api.create_container(committed, "true")["Id"]
    for image, expected in ((IMAGE, {child, grandchild}), (committed, {grandchild})):
        assert {c["Id"] for c in api.containers(all=True, filters={"ancestor": image})} == expected
    assert [step["Id"] for step in api.history(committed)][:4] == [
        committed, inspect(daemon, "child")["Id"], "<missing>", inspect(daemon, IMAGE)["Id"]]


def test_scratch_has_no_working_directory(daemon, tmp_path):
    build(daemon, context_of(tmp_path, "FROM scratch\nENV A=1\nCOPY a.txt ."), "-t", "bare", client="classic")
    assert not inspect(daemon, "bare")["Config"].get("WorkingDir")


def test_links_and_the_changes_to_volumes_are_kept(daemon, tmp_path):
    """dockerd replaces the link, and discards the changes."""
    build(daemon, context_of(tmp_path, f"""{LINKS}
        COPY rootfs /
        COPY a.txt *.jar /copied
        VOLUME /data /empty
        RUN chown 5 /data
        FROM {IMAGE}
        COPY --from=first / /all
        RUN cd /all && test -L link -a -f real/sub/f -a -d empty -a -f copied
        RUN test "$(stat -c %u:%a /all/real /all/data | xargs)" = "0:700 5:755"
        """), client="classic")


@pytest.mark.peers
def test_dockerd_has_the_same_rules(tmp_path):
    (tmp_path / "peer").mkdir()
    peer = Dockerd(tmp_path / "peer", outside.docker_26())
    subprocess.run([TOP / "deploy/mkimage", IMAGE, peer.root / "image.tar"], check=True, timeout=60)
    peer.start()
    try:
        peer.docker("load", "-i", str(peer.root / "image.tar"))
        for steps in CLASSIC_ONLY.values():
            build(peer, context_of(tmp_path / "context", steps), "--build-arg", "V=arg", client="classic")
        for steps, message in BUILDKIT_ONLY.items():
            assert message in build(peer, context_of(tmp_path / "context", steps), client="classic", fails=True)
        check_metadata(peer, tmp_path / "context")
    finally:
        peer.run("system", "prune", "-af", timeout=300)
        peer.close()
