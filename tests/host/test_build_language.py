"""
The Dockerfile language on a real shoald. In the full tier, dockerd 26.1 builds the same files, and the configurations,
histories, step names and files must be equal.
"""

import re
import subprocess
import uuid

import cgrouplib
import needs
import outside
import pytest
from apilib import Dockerd
from buildlib import build, build_image, image_files, inspect, output_of, write_tree
from enginelib import IMAGE, TOP

pytestmark = [*needs.ENGINE, pytest.mark.slow]

# Each leaves its results in /out. They use only what Docker 26.1 has without a newer frontend.
SAMPLES = {
    "configuration": rf"""
        FROM {IMAGE}
        MAINTAINER Some One <one@example.test>
        ENV A=1 B="two words" PORTS="80 53/UDP"
        ENV LEGACY a  "b" $A
        ENV A=2 C=$A
        LABEL a=$A "b c"='$A' d=\$A
        EXPOSE 9-11 $PORTS 8080:81
        VOLUME /v1 /v$A
        VOLUME ["/v 3"]
        WORKDIR /
        WORKDIR /out/
        WORKDIR sub/../$A
        USER 0:$A
        STOPSIGNAL SIGINT
        HEALTHCHECK --interval=90s --start-period=1.5s --retries=10 CMD test -e "/a"
        HEALTHCHECK CMD ["true", "é\t"]
        HEALTHCHECK NONE
        SHELL ["/bin/sh", "-ec"]
        CMD a "b" \\ c
        ENTRYPOINT ["/e", "<&>"]
        ONBUILD RUN make
        """,
    "entrypoint": f"FROM {IMAGE}\nENTRYPOINT run it\n",
    "scratch": "FROM scratch\nCOPY a.txt out/\n",
    "arguments": rf"""
        ARG BASE={IMAGE} GLOBAL=g HIDDEN=h
        FROM $BASE AS first
        ARG GLOBAL UNSET
        ARG GIVEN=default TARGETOS
        ENV BOTH=env
        ARG BOTH=arg
        RUN mkdir /out && env | grep -v '^HOSTNAME=' | sort >/out/first; echo "$GLOBAL" '$GLOBAL' ${{NONE}}
        FROM first
        ENV D=${{UNSET:-d}}${{GLOBAL:+p}}${{UNSET-u}}${{GIVEN:?}}
        RUN env | grep -v '^HOSTNAME=' | sort >/out/second
        """,
    "heredocs": f"""
        FROM {IMAGE}
        ARG V=v
        RUN mkdir /out
        COPY --chmod=600 <<ONE <<-"TWO" /out/
        '$V' "$V" \\$V a\\b
        ONE
        \t$V
        \tTWO
        RUN <<EOF
        echo $V >/out/script
        # a comment
        EOF
        RUN <<EOF
        #!/bin/sh
        echo $0 >/out/shebang
        EOF
        RUN cat <<A >/out/a && cat <<'B' >/out/b
        $V
        A
        $V
        B
        """,
    "stages": rf"""
        FROM missing.test/unused AS unused
        FROM {IMAGE} AS Tools
        RUN echo tool \
            # a comment inside
            >/tool
        FROM {IMAGE}
        WORKDIR /out
        COPY --from=tools --chown=1:2 /tool .
        COPY --from=1 /tool by-number
        COPY --from={IMAGE} /etc/passwd ./
        COPY ["a.txt", "with space"]
        ADD *.txt sub/
        RUN --mount=from=tools,target=/t --mount=type=cache,target=/c --network=none cp /t/tool mounted
        RUN ["cp", "tool", "$exec"]
        """,
}
# Docker 26.1 numbers the steps of triggers wrongly, so their names are not compared.
TRIGGERS = f"""
    FROM {IMAGE} AS parent
    ONBUILD ENV T=1
    ONBUILD COPY a.txt /out/
    ONBUILD RUN echo $T >/out/trigger
    FROM parent
    RUN echo own >>/out/trigger
    """
FLAGS = ("--build-arg", "GIVEN=given", "--build-arg", "no_proxy=example.test", "--label", "a=flag")


def context_of(text):
    return {"Dockerfile": re.sub(r"(?m)^ {1,8}", "", text), "a.txt": "a\n"}


@pytest.mark.parametrize("client", ["shoal", "classic"])
def test_arguments_reach_only_their_scope(daemon, tmp_path, client):
    image = build_image(daemon, tmp_path, context_of(SAMPLES["arguments"]), *FLAGS, client=client)
    seen = dict(line.split("=", 1) for line in output_of(daemon, image, "cat", "/out/first").splitlines())
    assert {name: seen.get(name) for name in ("GLOBAL", "GIVEN", "TARGETOS", "NO_PROXY", "HIDDEN", "UNSET")} == {
        "GLOBAL": "g", "GIVEN": "given", "TARGETOS": "linux", "NO_PROXY": "example.test", "HIDDEN": None, "UNSET": None}
    config = inspect(daemon, image)["Config"]
    assert config["Env"][-2:] == ["BOTH=env", "D=dpugiven"] and config["Labels"]["a"] == "flag"
    assert "example.test" not in daemon.docker("history", "--no-trunc", image)


def test_heredocs_are_files_and_scripts(daemon, tmp_path):
    image = build_image(daemon, tmp_path, context_of(SAMPLES["heredocs"]))
    assert output_of(daemon, image, "sh", "-c", "cd /out; cat ONE TWO script shebang a b").splitlines() == [
        "'v' \"v\" $V ab", "$V", "v", "/dev/pipes/EOF", "v", "$V"]


def test_the_triggers_of_an_image_run_once(daemon, tmp_path):
    parent = build_image(daemon, tmp_path, context_of(
        f"FROM {IMAGE}\nONBUILD COPY --from=tools /tool /\nONBUILD RUN --mount=target=/c cat /c/a.txt >>/tool\n"))
    child = build_image(daemon, tmp_path, context_of(
        f"FROM {parent} AS child\nFROM scratch AS tools\nARG F=tool.sh\nCOPY <<E /${{F%.*}}\ntool\nE\nFROM child\n"))
    assert output_of(daemon, child, "cat", "/tool").splitlines() == ["tool", "a"]
    assert not inspect(daemon, child)["Config"].get("OnBuild")


def test_named_contexts_replace_images_and_stages(daemon, tmp_path):
    files = write_tree(tmp_path / "files", {"f": "named\n"})
    text = ("FROM files AS copied\nFROM missing.test/a AS stage\n"
            "FROM base\nCOPY --from=copied f /1\nCOPY --from=stage f /2\nCOPY --from=context f /3\n")
    image = build_image(daemon, tmp_path / "main", {"Dockerfile": text}, "--build-context", f"files={files}",
                        "--build-context", f"stage={files}", "--build-context", f"base=docker-image://{IMAGE}",
                        "--build-context", f"context={files}")
    assert output_of(daemon, image, "cat", "/1", "/2", "/3").splitlines() == ["named"] * 3


@pytest.mark.parametrize("client", ["shoal", "classic"])
def test_the_way_a_file_is_saved_does_not_change_the_image(daemon, tmp_path, client):
    plain = f"FROM {IMAGE}\nENV A=1 \\\n B=2\nCOPY <<E /f\nx\nE\nRUN touch /g\n"
    untidy = f"from {IMAGE}\n  env A=1 \\ \n  # comment\n B=2\n\ncopy <<E /f\nx\nE\nrun touch /g"
    windows = plain.replace("\n", "\r\n")
    saved = (plain, untidy, windows.encode("utf-8-sig"), windows.encode("utf-16"))
    images = [build_image(daemon, tmp_path, {"Dockerfile": text}, client=client) for text in saved]
    assert len({inspect(daemon, image)["Id"] for image in images}) == 1


@pytest.mark.parametrize("client", ["shoal", "classic"])
@pytest.mark.parametrize("text, message", [
    (f"FROM {IMAGE}\n\nCPOY a b", "dockerfile parse error on line 3: unknown instruction: CPOY; did you mean COPY?"),
    (f"FROM {IMAGE} AS a\nCOPY --from=b / /\nFROM a AS b", "circular dependency detected on stage"),
    ("# syntax=example.test/other\nname: value", "frontend example.test/other"),
    ("FROM scratch\n" + "LABEL a=b c=d e=fgh\n" * 500_000, "the file has more than"),
], ids=["typo", "circular", "frontend", "10MB"])
def test_errors_reach_the_client(daemon, tmp_path, client, text, message):
    assert message in build(daemon, write_tree(tmp_path, {"Dockerfile": text}), client=client, fails=True)


def test_warnings_reach_the_client(daemon, tmp_path):
    write_tree(tmp_path, {"Dockerfile": f"ARG A\nFROM {IMAGE}\nENV DB_PASSWORD=x\n"})
    assert "ENV DB_PASSWORD may hold a secret" in build(daemon, tmp_path)
    output = build(daemon, tmp_path, "--build-arg", "A=1", "--build-arg", "B=2", client="classic")
    assert "Step 1/3 : ARG A" in output and "[Warning] One or more build-args [B] were not consumed" in output


@pytest.fixture(scope="module")
def dockerd(tmp_path_factory):
    peer = Dockerd(tmp_path_factory.mktemp("peer"), outside.docker_26())
    subprocess.run([TOP / "deploy/mkimage", IMAGE, peer.root / "image.tar"], check=True, timeout=60)
    peer.start()
    try:
        peer.docker("load", "-i", str(peer.root / "image.tar"))
        yield peer
    finally:
        cgrouplib.remove_tree(f"{peer.cgroup}/buildkit")
        peer.close()


def built_by(engine, context):
    """Builds the context with buildx, and returns all that should not depend on the engine."""
    image = f"built-{uuid.uuid4().hex[:8]}"
    output = build(engine, context, "-t", image, *FLAGS, client="buildx")
    details = inspect(engine, image)
    return {
        "config": {key: value for key, value in details["Config"].items() if value},
        "about": [details[key] for key in ("Author", "Os", "Architecture")],
        "history": [(entry["CreatedBy"], entry["Comment"]) for entry in engine.client().api.history(image)],
        # Which of the stages with the same base shows its FROM line is a matter of timing.
        "names": {re.sub(r"^(\[.*?\] )?(FROM [^@]*).*", r"\2", name)
                  for name in re.findall(r"^#\d+ (\[[^\]]*\d/\d+\] .*|FROM .*)$", output, re.M)},
        "files": {name: (m.mode, m.uid, m.gid, m.pax_headers.get("content"))
                  for name, m in image_files(engine, image).items() if name.startswith("out")},
    }


@pytest.mark.peers
@pytest.mark.parametrize("sample", [*SAMPLES, "triggers"])
def test_dockerd_builds_the_same(daemon, dockerd, tmp_path, sample):
    context = write_tree(tmp_path, context_of(SAMPLES.get(sample, TRIGGERS)))
    ours, theirs = built_by(daemon, context), built_by(dockerd, context)
    for part in ours.keys() - ({"names"} if sample == "triggers" else set()):
        assert ours[part] == theirs[part], part
